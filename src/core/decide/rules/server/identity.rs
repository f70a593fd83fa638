//! Decides when a server gets a new identity, so that no GTID gets a second meaning (docs/internals/rewind.md).

use super::{errant::MOST_INJECTED, fault::Fault, member, traits, tries, witness};
use crate::{
    decide::case::Case,
    model::{
        GtidSet, Origin, ServerFacts, ServerName, StepKind, Task,
        gtid::server_identity,
        identity::{self, Renewal},
        rewind::RewindTask,
    },
    state::{ClusterState, Command, GroupState},
};

/// A repair that nothing waits for is given up after so many failed runs. Status then names the fault.
const TRIES: usize = 3;

/// The identity that follows the recorded one.
pub(crate) fn next(case: Case<'_>, server: &ServerName) -> Option<String> {
    identity::successor(member::known_uuid(case.cluster, server)?, case.view.group.format)
}

/// Whether the managers may try to change the identity in the server's files. The step proves its own result.
fn is_settable(case: Case<'_>, server: &ServerName) -> bool {
    let Case { cluster, .. } = case;
    let is_mariadb = member::known_uuid(cluster, server).and_then(identity::server_id).is_some();
    cluster.definition.server(server).is_some_and(|it| it.ssh.is_some())
        && !(is_mariadb && traits::of(case, server).takes_server_id == Some(false))
}

fn write(uuid: String) -> StepKind {
    StepKind::Rewind { task: RewindTask::RenewIdentity { uuid } }
}

/// The step that writes the server's next identity. `None`: the managers cannot change it.
pub(crate) fn renewal(case: Case<'_>, server: &ServerName) -> Option<StepKind> {
    next(case, server).filter(|_| is_settable(case, server)).map(write)
}

fn is_written(case: Case<'_>, server: &ServerName) -> bool {
    case.cluster.members.get(server).is_some_and(|it| it.renewal == Some(Renewal::Written))
}

/// Whether the server lacks transactions of its present identity that the primary has.
fn has_lost(case: Case<'_>, server: &ServerName) -> bool {
    let Case { cluster, .. } = case;
    let both = cluster.primary().and_then(|it| case.facts(it)).zip(case.facts(server));
    both.is_some_and(|(primary, facts)| {
        let has = facts.executed.union(&facts.conditions.committing);
        !primary.executed.of_origins(&[&facts.uuid]).is_subset(&has)
    }) && cluster.members.get(server).is_some_and(|it| !it.way_back.is_copying)
}

/// Whether a former primary has lost the end of its history. Nobody knows how many GTIDs it had used.
pub(crate) fn has_lost_tail(case: Case<'_>, server: &ServerName) -> bool {
    case.cluster.may_have_tail(server)
        && case.facts(server).is_some_and(|it| !it.has_no_gtids())
        && has_lost(case, server)
        && !is_written(case, server)
}

fn would_repeat(case: Case<'_>, server: &ServerName) -> bool {
    case.facts(server).is_some_and(|it| case.cluster.would_repeat_gtids(server, it))
}

fn own(case: Case<'_>, server: &ServerName, set: &GtidSet) -> GtidSet {
    set.of_origins(&[member::known_uuid(case.cluster, server).unwrap_or_default()])
}

/// [`renewal`], if a copy is about to discard `extra`, and the server could then number other transactions with GTIDs that it has
/// used before. The restart after the copy makes the new identity effective.
pub(crate) fn before_copy(
    case: Case<'_>,
    server: &ServerName,
    extra: &GtidSet,
) -> Option<StepKind> {
    case.facts(server)?;
    let is_due = !own(case, server, extra).is_empty()
        || would_repeat(case, server)
        || has_lost_tail(case, server)
        || has_lost(case, server) && case.seen.logins.get(server) == Some(&Ok(()));
    renewal(case, server).filter(|_| is_due && !is_written(case, server))
}

/// The reasons against a rejoin that discards `extra`, on a server whose identity the managers cannot change.
pub(crate) fn against_rejoin(case: Case<'_>, server: &ServerName, extra: &GtidSet) -> Vec<String> {
    if renewal(case, server).is_some() || is_written(case, server) {
        return Vec::new();
    }
    let own = own(case, server, extra);
    let is_harmless = own.is_empty() || is_spendable(case, &own);
    if is_harmless && !has_lost_tail(case, server) {
        return holders(case, server, &own);
    }
    vec![format!(
        "as a later primary {server} would use GTIDs again that a reader may have, and the managers cannot change its identity; {}",
        by_hand(case, server)
    )]
}

/// Whether empty transactions on the primary can take these GTIDs. On MariaDB a reader would skip every transaction before them.
fn is_spendable(case: Case<'_>, set: &GtidSet) -> bool {
    set.is_exact()
        && set.count() <= MOST_INJECTED
        && case.view.group.format >= GroupState::OUTLASTS_QUIET
}

/// The other servers and the witnesses that have, or may have, some of these transactions of `server`. Once their GTIDs are used
/// again, nothing shows that such a holder has other rows.
fn holders(case: Case<'_>, server: &ServerName, own: &GtidSet) -> Vec<String> {
    let Case { cluster, .. } = case;
    if own.is_empty() {
        return Vec::new();
    }
    let has = |other: &ServerName, received: &GtidSet, way: &str| {
        let has = received.common(own);
        (!has.is_empty())
            .then(|| format!("{other} has some of the transactions to be discarded: {has}{way}"))
    };
    let others = cluster.definition.servers.iter().map(|it| &it.name).filter(|it| *it != server);
    let servers = others.filter_map(|other| match case.facts(other) {
        None => Some(format!(
            "{other} does not answer, and may have some of the transactions to be discarded"
        )),
        Some(facts) if member::is_member(cluster, other) => has(other, &facts.received(), ""),
        Some(facts) => {
            let name = &cluster.definition.name;
            let way = format!(
                "; first back up {other}, and run `conclave rejoin {name} {other} --discard-all`"
            );
            has(other, &facts.received(), &way)
        }
    });
    let witnesses = witness::holdings(case, Fault::Present);
    servers.chain(witnesses.iter().filter_map(|(name, it)| has(name, &it.received, ""))).collect()
}

/// How an operator gives the server a new identity. The managers take the next `server_id` for their own change.
pub(crate) fn by_hand(case: Case<'_>, server: &ServerName) -> String {
    let Case { cluster, .. } = case;
    let accept = format!("run `conclave server accept {} {server}`", cluster.definition.name);
    let next = next(case, server).filter(|it| cluster.retired_by(it).is_none());
    match member::known_uuid(cluster, server).and_then(identity::server_id) {
        None => format!("remove auto.cnf on {server}, restart its mysqld, and {accept}"),
        Some(_) => match next.as_deref().and_then(identity::server_id) {
            Some(id) => format!(
                "set server_id = {id} in the option files of {server}, and restart its mysqld"
            ),
            None => format!(
                "give {server} a server_id that no server has had, restart its mysqld, and {accept}"
            ),
        },
    }
}

/// The repair of a replica's files. They may have either identity after an interrupted step, a person may have replaced the
/// server's data, or the line with its `server_id` may be lost.
pub(crate) fn on_replica(case: Case<'_>, server: &ServerName) -> Option<StepKind> {
    let Case { cluster, .. } = case;
    let (member, facts) = cluster.members.get(server).zip(case.facts(server))?;
    // Replication returns the GTIDs for which the primary has committed empty transactions.
    let is_lasting = || {
        let primary = cluster.primary().and_then(|it| case.facts(it));
        cluster.retired_by(&facts.uuid).is_some()
            || primary.is_some_and(|it| !member.vacated(facts).is_subset(&it.executed))
    };
    let is_due = match member.renewal {
        Some(Renewal::Begun) => true,
        Some(Renewal::Written) => false,
        None => {
            would_repeat(case, server)
                && is_lasting()
                && next(case, server).is_some_and(|it| cluster.retired_by(&it).is_none())
        }
    };
    is_due.then(|| renewal(case, server)).flatten().or_else(|| restoration(case, server))
}

/// The repair of the primary's files, or the empty transactions for GTIDs that a replica has lost and would use again.
pub(crate) fn on_primary(
    case: Case<'_>,
    server: &ServerName,
    facts: &ServerFacts,
) -> Option<StepKind> {
    let Case { cluster, seen, .. } = case;
    let is_due = facts.is_writable()
        && cluster.pause.is_none()
        && cluster.running_routine().is_none()
        && seen.stuck.is_none();
    let mut replicas = cluster.members.iter().filter(|(name, _)| {
        is_due && *name != server && member::is_member(cluster, name) && would_repeat(case, name)
    });
    let spending = replicas.find_map(|(name, member)| {
        let set = member.vacated(case.facts(name)?).minus(&facts.executed);
        let is_due = !set.is_empty()
            && is_spendable(case, &set)
            && renewal(case, name).is_none()
            && holders(case, name, &set).is_empty();
        is_due.then_some(StepKind::Task { task: Task::CommitEmpty(set) })
    });
    spending.filter(|it| has_room(case, server, it)).or_else(|| restoration(case, server))
}

/// Another task stays on record for its operator, and so does this one after its last try.
fn has_room(case: Case<'_>, server: &ServerName, goal: &StepKind) -> bool {
    case.cluster
        .repairs
        .get(server)
        .is_none_or(|it| it.goal == *goal && tries::failures(it) < TRIES)
}

/// The replaced `server_id` with which a MariaDB server would start, because an option file has lost a line.
pub(crate) fn relapse(case: Case<'_>, server: &ServerName) -> Option<u32> {
    let Case { view, cluster, seen } = case;
    let (facts, audit) = case.facts(server).zip(seen.audits.get(server))?;
    let id = audit.host.as_ref()?.boot_server_id?;
    let is_lost = identity::server_id(&facts.uuid).is_some_and(|it| it != id)
        && member::known_uuid(cluster, server) == Some(&facts.uuid)
        && view.now.since(audit.host_at).0 / 1_000_000 < facts.uptime_seconds
        && owner(cluster, server, &server_identity(id)).is_some();
    is_lost.then_some(id)
}

/// The step that writes that line again. An audit of the host follows each step.
fn restoration(case: Case<'_>, server: &ServerName) -> Option<StepKind> {
    let Case { cluster, seen, .. } = case;
    relapse(case, server)?;
    let (member, audit) = cluster.members.get(server).zip(seen.audits.get(server))?;
    let goal = write(member.uuid.clone()?);
    let is_due = member.renewal.is_none()
        && is_settable(case, server)
        && seen.ended.values().all(|ended| *ended <= audit.host_at)
        && has_room(case, server, &goal);
    is_due.then_some(goal)
}

/// Whether the server answers with the UUID that the managers have given to it, and the record still has the former one.
fn has_started_with_next(case: Case<'_>, server: &ServerName) -> bool {
    let both = member::known_uuid(case.cluster, server).zip(case.facts(server));
    let format = case.view.group.format;
    both.is_some_and(|(known, facts)| identity::is_successor_in(format, &facts.uuid, known))
        && !case.cluster.is_primary(server)
}

/// The command that records such a UUID.
pub(crate) fn record(case: Case<'_>, server: &ServerName) -> Option<Command> {
    let Case { cluster, .. } = case;
    let facts = case.facts(server).filter(|_| has_started_with_next(case, server))?;
    Some(Command::RenewIdentity {
        cluster: cluster.definition.name.clone(),
        server: server.clone(),
        uuid: facts.uuid.clone(),
    })
}

/// The server in whose history `uuid` has been replaced or retired, so that `server` must not take it.
fn owner(cluster: &ClusterState, server: &ServerName, uuid: &str) -> Option<String> {
    let mut members = cluster.members.iter().filter(|(name, it)| {
        it.uuid.as_ref().is_some_and(|known| {
            identity::precedes(uuid, known) || *name != server && identity::precedes(known, uuid)
        })
    });
    let recorded = members.next().map(|(name, _)| name).or_else(|| cluster.retired_by(uuid));
    // The GTIDs also show the servers that have left before the managers kept a record.
    let is_later = |(origin, _): (&Origin, _)| match origin {
        Origin::Uuid { uuid: later, .. } => identity::precedes(uuid, later),
        Origin::Domain { server, .. } => identity::precedes(uuid, &server_identity(*server)),
        Origin::Log { .. } => false,
    };
    let has_successor =
        || cluster.primary_term().is_some_and(|it| it.base.intervals().any(is_later));
    recorded.map(ToString::to_string).or_else(|| has_successor().then(|| EARLIER.into()))
}

const EARLIER: &str = "an earlier primary";

fn taken(cluster: &ClusterState, server: &ServerName, uuid: &str, owner: &str) -> String {
    let known = member::known_uuid(cluster, server).filter(|it| identity::precedes(uuid, it));
    let remedy = match (identity::server_id(uuid), known.and_then(identity::server_id)) {
        (Some(_), Some(id)) => {
            format!("set server_id = {id} in the option files of {server} again")
        }
        (Some(_), None) => format!("give {server} a server_id that no server has had"),
        (None, _) => format!("remove auto.cnf on {server}"),
    };
    format!(
        "{server} has the {}, which belongs to the history of {owner}, so its GTIDs could repeat; {remedy}, and restart its \
         mysqld",
        identity::as_variable(uuid)
    )
}

/// Why an operator may not accept `uuid` as the new identity of a restored server.
pub fn refusal(cluster: &ClusterState, server: &ServerName, uuid: &str) -> Option<String> {
    let is_new = member::known_uuid(cluster, server) != Some(uuid);
    owner(cluster, server, uuid).filter(|_| is_new).map(|it| taken(cluster, server, uuid, &it))
}

/// Why an operator may not add this server. `has_data`: it would join without a copy.
pub(crate) fn against_newcomer(
    case: Case<'_>,
    (server, facts): (&ServerName, &ServerFacts),
    primary: &ServerFacts,
    has_data: bool,
) -> Option<String> {
    let (cluster, uuid) = (case.cluster, facts.uuid.as_str());
    if cluster.members.values().any(|it| it.uuid.as_deref() == Some(uuid)) {
        return None;
    }
    if let Some(why) = refusal(cluster, server, uuid) {
        return Some(why);
    }
    if facts.has_no_gtids() {
        return None;
    }
    // Without a record, nothing shows that the earlier server has left no transaction behind.
    let is_unrecorded =
        !cluster.identities.contains_key(uuid) && !primary.executed.of_origins(&[uuid]).is_empty();
    if is_unrecorded && !has_data {
        return Some(taken(cluster, server, uuid, EARLIER));
    }
    let lacked = member::originated_on(case, facts, &primary.executed).minus(&facts.received());
    (has_data && !lacked.is_empty() && !facts.can_fetch_its_own()).then(|| {
        format!(
            "{server} lacks transactions that have its server_id {}, and a replica skips those: {lacked}; give {server} a \
             server_id that no server has had, or restore a newer backup",
            facts.server_id
        )
    })
}
