//! Which errant transactions a failover or switchover tolerates.
//!
//! A clean replica is always promoted first. Without one, a replica with errant transactions is promoted, and its
//! replicas execute them. In mode `quorum` that needs an operator's request, unless these transactions change no row.
//! Such a replica acknowledges commits there only if the clean ones are too few.
//! That keeps the promise: coverage counts the transactions that an acker has received, whatever else it has.

use std::collections::{BTreeMap, BTreeSet};

use super::{ackers, fitness, member, traits};
use crate::{
    decide::case::Case,
    model::{ErrantPolicy, GtidSet, Mode, ServerFacts, ServerName, StepKind, Task, gtid::Origin},
    state::{ClusterState, GroupState, Member, Standing},
};

/// Errant transactions by server.
pub type Errant = BTreeMap<ServerName, GtidSet>;

/// Whether these errant transactions may stay on a replica of the new primary. Binlog positions name no single
/// transaction, so they never may. MariaDB numbers a local transaction in the primary's own sequence, so it may stay only
/// once replication has overtaken it.
pub(super) fn is_tolerable(case: Case<'_>, set: &GtidSet) -> bool {
    case.cluster.definition.policy.errant == ErrantPolicy::Tolerate
        && case.view.group.format >= GroupState::TOLERATES_ERRANT
        && !set.is_of_places()
        && (set.is_exact()
            || case
                .seen
                .observations
                .values()
                .filter_map(|look| look.seen.as_ref().ok())
                .any(|facts| is_overtaken(facts, set)))
}

/// Whether these are local transactions of a MariaDB server that has gone on replicating since.
#[doc(hidden)]
pub fn is_overtaken(facts: &ServerFacts, set: &GtidSet) -> bool {
    set.is_subset(&facts.executed.of_origins(&[&facts.uuid]))
        && set.is_overtaken_in(&facts.executed)
}

/// Whether a replica must not be quarantined for these local transactions, because no commit could be acknowledged
/// without it, or no other replica is left. The writes of a replaced primary never qualify.
pub(super) fn is_of_needed_replica(
    case: Case<'_>,
    (server, facts): (&ServerName, &ServerFacts),
    errant: &GtidSet,
) -> bool {
    let Case { view, cluster, .. } = case;
    let is_replica = |member: &Member| match member.standing {
        Standing::Member => true,
        Standing::Quarantined { .. } => !has_writes_of_a_primary(cluster, server),
        Standing::Former { .. } => false,
    };
    let mut others =
        cluster.members.iter().filter(|(name, _)| *name != server && !cluster.is_primary(name));
    let is_last = member::is_member(cluster, server)
        && others.all(|(_, it)| matches!(it.standing, Standing::Quarantined { .. }));
    view.group.format >= GroupState::HAS_INTERVENTIONS
        && cluster.members.get(server).is_some_and(|it| is_replica(it) && it.rejoin.is_none())
        && !fitness::of(case, server).is_half_copied()
        && is_tolerable(case, errant)
        && errant.of_origins(&[&facts.uuid]) == *errant
        && (is_last || ackers::is_indispensable(case, server))
}

/// Whether a statement from a binary log is sure to change no row of an application.
#[doc(hidden)]
pub fn changes_no_row(statement: &str) -> bool {
    const HARMLESS: [&str; 15] = [
        "FLUSH ",
        "ANALYZE ",
        "OPTIMIZE ",
        "GRANT ",
        "REVOKE ",
        "SET PASSWORD",
        "ALTER USER ",
        "DROP USER ",
        "CREATE USER ",
        "CREATE ROLE ",
        "CREATE DATABASE ",
        "CREATE SCHEMA ",
        "CREATE TABLE ",
        "CREATE INDEX ",
        "CREATE UNIQUE INDEX ",
    ];
    begins_with(statement, &HARMLESS)
}

/// Whether a statement from a binary log leaves a server as it was. An empty transaction can take its place.
#[doc(hidden)]
pub fn is_inert(statement: &str) -> bool {
    begins_with(statement, &["FLUSH ", "ANALYZE ", "OPTIMIZE "])
}

fn begins_with(statement: &str, verbs: &[&str]) -> bool {
    let upper = statement.to_ascii_uppercase();
    let in_schema = upper.strip_prefix("USE `").and_then(|rest| rest.split_once("`; "));
    let mut statement = in_schema.map_or(upper.as_str(), |(_, statement)| statement);
    // Graphical clients begin a statement with a comment. The server executes a comment that has no space there.
    while let Some((_, rest)) = statement.strip_prefix("/* ").and_then(|it| it.split_once("*/")) {
        statement = rest.trim_start();
    }
    verbs.iter().any(|verb| statement.starts_with(verb))
}

/// Whether some of a server's errant transactions were not read as harmless.
pub(super) fn may_change_rows(case: Case<'_>, server: &ServerName, errant: &GtidSet) -> bool {
    !errant.is_empty() && !errant.is_subset(&traits::of(case, server).harmless.unwrap_or_default())
}

/// The errant transactions of a server that were read as [inert](is_inert).
pub(super) fn inert(case: Case<'_>, server: &ServerName) -> GtidSet {
    let report = case.seen.audits.get(server).and_then(|it| it.data.as_ref());
    report.map(|(_, it)| it.inert.clone()).unwrap_or_default()
}

/// Whether these errant transactions are no reason for a quarantine, because they change no row. On a replaced primary even a
/// new table or account may be a client's work, so only inert ones count there.
pub(super) fn is_harmless(
    case: Case<'_>,
    (server, facts): (&ServerName, &ServerFacts),
    errant: &GtidSet,
) -> bool {
    let Case { view, cluster, .. } = case;
    let is_read = cluster.members.get(server).filter(|it| it.rejoin.is_none()).is_some_and(|it| {
        match it.standing {
            Standing::Member => !may_change_rows(case, server, errant),
            Standing::Quarantined { .. } => errant.is_subset(&inert(case, server)),
            Standing::Former { .. } => false,
        }
    });
    is_read
        && view.group.format >= GroupState::HAS_INTERVENTIONS
        && errant.is_exact()
        && is_tolerable(case, errant)
        && errant.of_origins(&[&facts.uuid]) == *errant
        && !fitness::of(case, server).is_half_copied()
}

/// With `heal`: the step that resolves the replicas' inert errant transactions.
pub(super) fn injection(case: Case<'_>, primary: &ServerFacts) -> Option<StepKind> {
    let Case { view, cluster, .. } = case;
    let is_due = cluster.definition.policy.heal
        && view.group.format >= GroupState::HEALS_IN_PLACE
        && cluster.pause.is_none()
        && cluster.running_routine().is_none()
        && case.seen.stuck.is_none();
    let replicas = cluster.members.keys().filter(|it| is_due && member::is_member(cluster, it));
    let all = GtidSet::union_of(replicas.filter_map(|server| {
        let facts = case.facts(server).filter(|it| member::is_itself(cluster, server, it))?;
        let own = of(primary, facts).of_origins(&[&facts.uuid]).common(&inert(case, server));
        Some(own).filter(|it| it.is_exact() && no_injection(cluster, primary, server, it).is_none())
    }));
    let goal = (!all.is_empty()).then_some(StepKind::Task { task: Task::CommitEmpty(all) })?;
    // Another task stays on record for its operator, and so does this one after its last try.
    let is_free = cluster.chores.get(cluster.primary()?).is_none_or(|it| {
        matches!(it.goal, StepKind::Task { task: Task::CommitEmpty(_) })
            && (it.goal != goal || super::tries::failures(it) < INJECTION_TRIES)
    });
    is_free.then_some(goal)
}

const INJECTION_TRIES: usize = 3;

/// The part of `errant` that is tolerated. Transactions from an outside channel never are. Neither are those of a server
/// that has not rejoined since an earlier failover: they may be writes of applications that the cluster has given up.
/// `chosen` is an operator's exception to that.
pub(super) fn tolerated(case: Case<'_>, errant: &Errant, chosen: Option<&ServerName>) -> Errant {
    let is_member = |name: &ServerName| {
        case.cluster.members.get(name).is_some_and(|it| it.standing == Standing::Member)
    };
    let is_own = |name: &ServerName, set: &GtidSet| {
        let facts = case.seen.last_answer(name);
        facts.is_some_and(|facts| facts.received_from_outside().common(set).is_empty())
    };
    let kept = errant.iter().filter(|(name, set)| {
        (is_member(name) && is_tolerable(case, set) || Some(*name) == chosen) && is_own(name, set)
    });
    kept.map(|(name, set)| (name.clone(), set.clone())).collect()
}

/// The errant transactions that an election puts on record. Mode `quorum` records only harmless ones if it can do
/// with clean servers: the others are then quarantined.
pub(super) fn recorded(
    mode: Mode,
    (tolerated, harmless): (&Errant, &BTreeSet<ServerName>),
    candidate: &ServerName,
    ackers: &BTreeSet<ServerName>,
) -> Errant {
    let is_needed = ackers.iter().chain([candidate]).any(|name| tolerated.contains_key(name));
    let mut recorded = tolerated.clone();
    recorded.retain(|name, _| !mode.keeps_every_write() || is_needed || harmless.contains(name));
    recorded
}

/// Empty transactions that one command commits at most.
pub const MOST_INJECTED: u64 = 100_000;

/// Why a server's errant transactions cannot be resolved by empty transactions on the primary.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NoInjection {
    /// A failover or switchover is in progress.
    AttemptOpen,
    /// The primary is read-only.
    ReadOnly,
    /// They are MariaDB's, and are not local transactions that replication has overtaken.
    NotMysqlGtids,
    /// The server is a replaced primary: they are writes of applications.
    FormerPrimary,
    /// They are more than [`MOST_INJECTED`].
    TooMany,
}

/// The transactions that a server has and its primary lacks. The primary must have been probed last.
pub fn of(primary: &ServerFacts, server: &ServerFacts) -> GtidSet {
    match primary.goes_by_place() || server.goes_by_place() {
        true => GtidSet::empty(),
        false => member::errant(primary, server),
    }
}

/// The part of a member's transactions `set` that it has received from a primary. A client may have committed them under any
/// UUID, and this replica may be the only server that has acknowledged them.
///
/// `set` may be newer than the replica's last probe. So a transaction counts unless there is evidence of another source.
pub(super) fn from_primary(case: Case<'_>, server: &ServerName, set: &GtidSet) -> GtidSet {
    let Case { cluster, seen, .. } = case;
    let is_member = cluster.members.get(server).is_some_and(|it| it.standing == Standing::Member);
    let facts = seen.last_answer(server).filter(|it| is_member && !it.has_no_gtids());
    let link = facts.and_then(|it| it.replica.as_ref()).filter(|link| {
        cluster
            .regimes
            .iter()
            .any(|it| member::known_uuid(cluster, &it.primary) == Some(&link.source_uuid))
    });
    let Some((facts, link)) = facts.zip(link) else { return GtidSet::empty() };
    let outside = facts.conditions.outside_channels.iter().map(|it| it.source_uuid.as_str());
    let local = set.of_origins(&Vec::from_iter(outside.chain([facts.uuid.as_str()])));
    set.minus(&GtidSet::union_of([
        // MariaDB reports only the end of its relay log.
        if set.is_exact() {
            local.minus(&link.retrieved)
        } else {
            local.union(&passed_over(case, set))
        },
        facts.executed.beyond(&link.retrieved),
        facts.received_from_outside().minus(&link.retrieved),
        // A relay log can outlast a change of the source.
        allowed(cluster, server),
        seen.surplus.get(server).cloned().unwrap_or_default(),
    ]))
}

/// MariaDB: the origins in `set` whose last number another server has reached without getting that transaction. The primary's
/// binlog cannot have it.
fn passed_over(case: Case<'_>, set: &GtidSet) -> GtidSet {
    let answers = case.cluster.members.keys().filter(|it| member::is_member(case.cluster, it));
    let others: Vec<GtidSet> =
        answers.filter_map(|it| Some(case.seen.last_answer(it)?.executed.clone())).collect();
    let origins = set
        .newest()
        .map(|(domain, server, last)| GtidSet::up_to(Origin::Domain { domain, server }, last));
    GtidSet::union_of(
        origins
            .filter(|all| others.iter().any(|it| all.beyond(it).is_empty() && !all.is_subset(it))),
    )
}

/// A server's errant transactions, by two probes in any order.
pub(super) fn lasting(
    case: Case<'_>,
    primary: &ServerFacts,
    (server, facts): (&ServerName, &ServerFacts),
) -> GtidSet {
    let extra = member::errant(primary, facts);
    // A read-only primary has no commit under way.
    if extra.is_empty() || !primary.is_writable() {
        return extra;
    }
    extra.minus(&from_primary(case, server, &extra))
}

/// Whether a server's errant transactions may be clients' commits from its time as the primary. That ends when it rejoins.
pub(super) fn has_writes_of_a_primary(cluster: &ClusterState, server: &ServerName) -> bool {
    let is_out = cluster.members.get(server).is_some_and(|it| match it.standing {
        Standing::Member => false,
        Standing::Quarantined { .. } => !it.way_back.was_replica,
        Standing::Former { .. } => true,
    });
    is_out && cluster.closed().any(|it| it.old_primary == *server)
}

/// Why empty transactions on the primary may not take the place of `errant` on `server`; `None`: they may.
pub fn no_injection(
    cluster: &ClusterState,
    primary: &ServerFacts,
    server: &ServerName,
    errant: &GtidSet,
) -> Option<NoInjection> {
    let reasons = [
        (cluster.attempt.is_some(), NoInjection::AttemptOpen),
        (!primary.is_writable(), NoInjection::ReadOnly),
        (
            !errant.is_exact() && !errant.is_overtaken_in(&primary.executed),
            NoInjection::NotMysqlGtids,
        ),
        (has_writes_of_a_primary(cluster, server), NoInjection::FormerPrimary),
        (errant.is_exact() && errant.count() > MOST_INJECTED, NoInjection::TooMany),
    ];
    reasons.into_iter().find_map(|(is_so, reason)| is_so.then_some(reason))
}

/// Each GTID of a set of MySQL's, as `gtid_next` takes it.
pub fn each(set: &GtidSet) -> Vec<String> {
    let mut out = Vec::new();
    for part in set.to_string().split(',') {
        let mut words = part.trim().split(':');
        let uuid = words.next().unwrap_or_default();
        let mut origin = uuid.to_owned();
        for word in words {
            let (first, last) = word.split_once('-').unwrap_or((word, word));
            match first.parse::<u64>().ok().zip(last.parse().ok()) {
                Some((first, last)) => {
                    out.extend((first..=last).map(|number| format!("{origin}:{number}")))
                }
                None => origin = format!("{uuid}:{word}"),
            }
        }
    }
    out
}

/// The errant transactions that `server` may keep as a replica of the present primary.
pub(super) fn allowed(cluster: &ClusterState, server: &ServerName) -> GtidSet {
    let member = cluster
        .members
        .get(server)
        .filter(|it| !matches!(it.standing, Standing::Quarantined { .. }));
    let Some(member) = member else { return GtidSet::empty() };
    let elected = cluster.election().and_then(|election| election.errant.get(server));
    GtidSet::union_of(elected.into_iter().chain([&member.tolerated]))
}

/// The part of [`allowed`] with which `server` can replicate from `source`. A relay that was rebuilt has lost its own
/// errant transactions, and refuses a replica that still has them (error 1236).
pub(super) fn allowed_behind(case: Case<'_>, server: &ServerName, source: &ServerName) -> GtidSet {
    let allowed = allowed(case.cluster, server);
    let lost = case.facts(source).map(|it| allowed.of_origins(&[&it.uuid]).minus(&it.executed));
    allowed.minus(&lost.unwrap_or_default())
}
