//! May an operator have a server back, and how? (safety invariant 11.)
//!
//! A server without errant transactions becomes a replica. A former primary that is down is rewound and started first. A server
//! with errant transactions is rebuilt from a copy once these are saved.

use super::rewind;
use crate::{
    decide::{
        case::Case,
        rules::{
            routing::vip_placement,
            server::{
                ackers, check,
                copy::{cannot_keep, only_on_request, unfit_donor},
                crash,
                fitness::{self, Purpose, Unfit},
                identity, member, owner,
                saving::{self, Saving},
                traits,
            },
        },
        view::View,
    },
    model::{
        Attempt, ClusterName, Copier, Discard, GtidSet, MissingRows, ServerFacts, ServerName,
        StepKind, rewind::RewindTask,
    },
    state::{ClusterState, Member, Planned, Standing},
};

/// The refusal that ends by itself, usually within seconds.
pub const NOT_SAVED_YET: &str =
    "its errant transactions are not saved yet; conclave status shows why";

/// What would be done, and every reason why not.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Plan {
    /// Each as one sentence; empty: it would be done.
    pub refusals: Vec<String>,
    /// What would be discarded.
    pub extra: GtidSet,
    /// The steps.
    pub steps: Vec<Planned>,
    /// Why the copy would overwrite the server's data; `None`: the managers know no such cause.
    pub overwrites: Option<String>,
    /// Whether the copy would overwrite that data for a cause that only the host knows.
    pub may_overwrite: bool,
}

impl Plan {
    /// Whether the server's data would be replaced.
    pub fn rebuilds(&self) -> bool {
        self.steps.iter().any(|it| matches!(it.goal, StepKind::Rebuild { .. }))
    }
}

/// What an operator's request for a server would lead to now.
pub fn plan(view: &View, name: &ClusterName, server: &ServerName, discard: Discard) -> Plan {
    let Some(case) = Case::of(view, name) else {
        return Plan { refusals: vec![format!("there is no cluster {name}")], ..Plan::default() };
    };
    let Case { cluster, seen, .. } = case;
    let mut out = Plan::default();
    let Some(member) = cluster.members.get(server) else {
        out.refusals.push(format!("cluster {name} has no server {server}"));
        return out;
    };
    if let Some(open) = &cluster.attempt {
        out.refusals.push(format!("failover or switchover {} is still running", open.id));
    }
    if cluster.primary().is_none() || cluster.primary() == Some(server) {
        out.refusals.push(format!("{server} is the primary, or the cluster has no primary"));
        return out;
    }
    if case.facts(server).is_some_and(|it| !member::is_itself(cluster, server, it)) {
        out.refusals.push(format!(
            "{server} has a new identity; run `conclave server accept {name} {server}` first"
        ));
        return out;
    }
    out.refusals.extend(standstill(case, server));
    let hold = crate::decide::rules::server::hold::of(cluster, seen, server);
    out.refusals.extend(
        hold.filter(|_| discard == Discard::Proved)
            .map(|it| format!("{server} may have the only copy of some rows: {}", it.sentence())),
    );
    // A request ends a drain. The errant transactions of a drained server are not examined before that.
    let is_examined = matches!(member.standing, Standing::Quarantined { saved: Some(_), .. })
        || matches!(member.standing, Standing::Former { .. })
        || member.standing == Standing::Member && errant_of(case, server).is_empty();
    if member.left_out.is_some() && !is_examined {
        out.refusals.push(format!("{server} is drained, so the managers leave it alone; run `conclave undrain {name} {server}` first"));
        return out;
    }
    let mut goals: Vec<StepKind> = Vec::new();
    if case.facts(server).is_none() {
        let is_former = matches!(member.standing, Standing::Former { .. });
        // An interrupted rebuild leaves its server fenced.
        match (is_former || member.rejoin.is_some() || is_copied_on_request(case, server, discard))
            && cluster.definition.server(server).is_some_and(member::can_start)
        {
            true => {
                let rewinds =
                    rewind::applies(case, server).filter(|_| member.way_back.rewind.is_none());
                goals.extend(rewinds.map(|it| StepKind::Rewind {
                    task: RewindTask::Prepare { received: it.received, up_to: it.up_to },
                }));
                goals.push(StepKind::StartServer);
            }
            false => {
                out.refusals.push(format!("{server} does not answer: start its mysqld first"));
            }
        }
    }
    if matches!(member.standing, Standing::Former { .. })
        && discard != Discard::All
        && may_hold_replaced_rows(case, server)
    {
        out.refusals.push(format!(
            "the primary was promoted with errant transactions, and {server} would replay them; it may hold \
             the only copy of the rows that they change. Back up {server}, then run `conclave rejoin {name} {server} --discard-all`"
        ));
    }
    let primary = cluster.primary().filter(|it| !is_down(case, it)).into_iter();
    let follow = primary.map(|primary| {
        let acker = cluster.definition.ackers_of(primary).contains(server);
        crate::decide::rules::failover::stage::follow(cluster, seen, (server, primary), acker)
    });
    let needs_copy = is_copied_on_request(case, server, discard)
        || case.facts(server).is_some_and(|it| {
            needs_copy(case, (server, it), discard)
                && (member.standing != Standing::Member || errant_of(case, server).is_empty())
        });
    // An interrupted hook may have deleted the transactions of a quarantine, so none is left to save.
    let is_wiped = fitness::of(case, server).has(Unfit::Rows(MissingRows::HalfRebuilt))
        && needs_copy
        && errant_of(case, server).is_empty();
    let standing =
        if is_wiped { &Standing::Former { vips_dropped: true } } else { &member.standing };
    match standing {
        Standing::Member if !needs_copy && member.left_out.is_some() => {
            out.refusals.push(format!(
                "{server} needs no rejoin; `conclave undrain {name} {server}` returns it to service"
            ));
        }
        Standing::Member if !needs_copy => match of_member(case, server, discard) {
            Ok((errant, goal)) => {
                out.extra = errant;
                goals.push(goal);
            }
            Err(why) => out.refusals.push(why),
        },
        Standing::Former { .. } if !needs_copy => {}
        Standing::Member | Standing::Former { .. } if discard == Discard::Nothing => out.refusals.push(format!(
            "{server} lacks data that replication cannot return; --discard-all replaces its data by a clone"
        )),
        Standing::Member if case.facts(server).is_some_and(|it| has_drifted(it) || it.replica_is_running()) && ackers::is_indispensable(case, server) => out.refusals.push(format!(
            "the primary's commits need the acknowledgements of {server}; repair another replica first"
        )),
        Standing::Member | Standing::Former { .. } => match rebuild(case, server, &GtidSet::empty()) {
            Ok(goal) => goals.push(goal),
            Err(why) => out.refusals.push(why),
        },
        Standing::Quarantined { errant, .. } if errant.is_of_places() => {
            out.extra = errant.clone();
            out.refusals.push(format!(
                "without GTIDs Conclave cannot rebuild {server}; restore it from a backup of the \
                 primary, and start replication at the backup's binlog position; it then rejoins \
                 automatically"
            ));
        }
        Standing::Quarantined { errant, findings, saved } => {
            out.extra = errant.clone();
            let saving = saving::of(case, server, errant, saved.as_ref());
            // No flag of the request helps, so the operator's way is the only refusal.
            if let Saving::Impossible(why) = saving {
                out.refusals.push(why);
                return out;
            }
            out.refusals.extend(unfit(server, errant, discard, findings.as_ref()));
            out.refusals.extend((saving != Saving::Done).then(|| NOT_SAVED_YET.into()));
            match rebuild(case, server, errant) {
                Ok(goal) => goals.push(goal),
                Err(why) => out.refusals.push(why),
            }
        }
    }
    if let Some(at) = goals.iter().position(|it| matches!(it, StepKind::Rebuild { .. })) {
        goals.splice(at..at, identity::before_copy(case, server, &out.extra));
    }
    if !goals.is_empty() || matches!(member.standing, Standing::Former { .. }) {
        out.refusals.extend(identity::against_rejoin(case, server, &out.extra));
    }
    out.overwrites = goals.iter().find_map(|it| match it {
        StepKind::Rebuild { donor, .. } => cannot_keep(case, server, donor),
        _ => None,
    });
    let copies = goals.iter().any(|it| matches!(it, StepKind::Rebuild { .. }));
    out.may_overwrite =
        copies && discard == Discard::All && traits::copier(case, server) != Ok(Copier::Backup);
    out.refusals.extend(match discard {
        Discard::All => privileged_writers(case, server).filter(|_| copies),
        Discard::Nothing | Discard::Proved => {
            out.overwrites.as_ref().map(|why| only_on_request(name, server, why))
        }
    });
    goals.extend(follow);
    out.steps = goals.into_iter().map(|goal| Planned { target: server.clone(), goal }).collect();
    // A server that is down shows only after its start that it needs a copy.
    let may_rebuild = out.rebuilds() || discard == Discard::Proved && case.facts(server).is_none();
    let doubt = only_copy(case, server).filter(|_| may_rebuild && discard != Discard::All);
    out.refusals.extend(doubt.map(|why| {
        format!(
            "{why}, and {server} may hold their only copy. Back up {server}, then run \
             `conclave rejoin {name} {server} --discard-all`"
        )
    }));
    out
}

/// Whether this request replaces the data of a replica without errant transactions. The operator needs no reason for that.
pub(crate) fn is_copied_on_request(case: Case<'_>, server: &ServerName, discard: Discard) -> bool {
    discard == Discard::All
        && case.cluster.members.get(server).is_some_and(|it| it.standing == Standing::Member)
        && !case.seen.last_answer(server).is_some_and(ServerFacts::has_no_gtids)
        && errant_of(case, server).is_empty()
}

fn is_down(case: Case<'_>, server: &ServerName) -> bool {
    case.seen.observations.get(server).is_some_and(|it| it.seen.is_err())
}

/// Why the managers could not begin to work on a request for the server.
fn standstill(case: Case<'_>, server: &ServerName) -> Option<String> {
    let Case { cluster, seen, .. } = case;
    let (name, primary) = (&cluster.definition.name, cluster.primary()?);
    if !owner::is_own(cluster, seen) {
        return Some(match owner::rival(case) {
            Some(who) => format!("another manager monitors the cluster: {who}"),
            None => {
                format!("the managers only watch {name}; remove watch_only from [policy] first")
            }
        });
    }
    // The other replicas would keep the old transactions under GTIDs that the primary uses again.
    if crate::decide::rules::server::history::is_reset(case) {
        return Some(format!(
            "the GTID history of the primary {primary} was reset, and a copy does not mend that; `conclave status {name}` shows \
             how to restore writes"
        ));
    }
    match (case.facts(server), seen.logins.get(server)) {
        (None, Some(Err(why))) => Some(format!(
            "{server} does not answer, and the managers cannot log in to its host: {why}"
        )),
        (Some(_), _) if is_down(case, primary) => Some(format!(
            "{server} runs, and the primary {primary} does not answer; `conclave status {name}` shows how to restore writes"
        )),
        (_, _) => None,
    }
}

/// The errant transactions of a running replica, and the step that discards them. The replica is quarantined first, so
/// that the managers save them.
fn of_member(
    case: Case<'_>,
    server: &ServerName,
    discard: Discard,
) -> Result<(GtidSet, StepKind), String> {
    let errant = errant_of(case, server);
    if errant.is_empty() && case.facts(server).is_some_and(has_drifted) {
        return Err(format!(
            "the applier of {server} has failed, so its rows may differ from the primary's; only --discard-all replaces them"
        ));
    }
    if errant.is_empty() || errant.is_of_places() {
        return Err(format!("{server} is already part of the cluster"));
    }
    if let Saving::Impossible(why) = saving::of(case, server, &errant, None) {
        return Err(why);
    }
    let others =
        || case.cluster.members.keys().filter(|it| *it != server && !case.cluster.is_primary(it));
    let faults = [
        (discard != Discard::All, "only --discard-all discards its errant transactions"),
        (
            ackers::is_indispensable(case, server),
            "the primary's commits need its acknowledgements; repair another replica first",
        ),
        (
            !others().any(|it| member::is_member(case.cluster, it))
                && case.cluster.witnesses.is_empty(),
            "it is the only replica; add another one first",
        ),
    ];
    let fault = faults
        .into_iter()
        .find_map(|(is_so, why)| is_so.then(|| format!("{server} is a running replica: {why}")));
    match fault {
        Some(why) => Err(why),
        None => rebuild(case, server, &errant).map(|goal| (errant, goal)),
    }
}

/// The step that clones a donor over `server`. The step repeats these checks before it changes the server.
fn rebuild(case: Case<'_>, server: &ServerName, extra: &GtidSet) -> Result<StepKind, String> {
    let donor = donor(case, server).ok_or("no healthy server is available to clone from")?;
    let copier = traits::copier(case, server)?;
    if let Some(unfit) = unfit_donor(case, server, &donor) {
        return Err(unfit.to_string());
    }
    match traits::of(case, &donor)
        .tables
        .into_iter()
        .flatten()
        .find(|(engine, _)| copier.loses_rows_of(engine))
    {
        Some((engine, table)) => Err(crate::model::not_cloned(donor.as_str(), &table, &engine)),
        None => Ok(StepKind::Rebuild { donor, extra: extra.clone() }),
    }
}

/// A clone that overwrites needs `super_read_only` off, so a privileged application could get OK for a write that it then erases.
fn privileged_writers(case: Case<'_>, server: &ServerName) -> Option<String> {
    traits::copier(case, server).ok().filter(|it| *it == Copier::Clone)?;
    let connected = &case.facts(server)?.inbound.as_ref()?.privileged;
    let accounts = check::application_accounts(&case.cluster.definition, connected).join(", ");
    (!accounts.is_empty()).then(|| {
        format!(
            "privileged accounts are connected to {server} ({accounts}), and a clone would erase their writes; disconnect \
             them, or list an administrator's account under administrators in [policy]"
        )
    })
}

/// Whether the server looks newly installed. The binlog may be younger than some tables, so only a copy fills it. After a failover
/// of a cluster without any transaction, its former primary looks the same.
pub(crate) fn is_blank(case: Case<'_>, server: &ServerName, facts: &ServerFacts) -> bool {
    let primary = case.cluster.primary().and_then(|it| case.facts(it));
    facts.replica.is_none()
        && !facts.has_no_gtids()
        && primary.is_some_and(|it| facts.has_nothing_of(it))
        && case
            .cluster
            .replacement_of(server)
            .and_then(Attempt::election)
            .is_none_or(|it| !it.target.is_empty())
}

/// Whether replication cannot fill the server. A server without any of the primary's transactions may lack tables that are older
/// than the binlog, so it is copied if the operator allows that.
pub(crate) fn needs_copy(
    case: Case<'_>,
    (server, facts): (&ServerName, &ServerFacts),
    discard: Discard,
) -> bool {
    let primary =
        case.cluster.primary().and_then(|it| case.facts(it)).filter(|_| !facts.has_no_gtids());
    fitness::of(case, server).is_half_copied()
        || facts.has_clone() && !facts.has_no_gtids() && member::has_lost_its_own(case, facts)
        || is_blank(case, server, facts)
        || case.cluster.members.get(server).is_some_and(Member::awaits_copy)
        || discard != Discard::Nothing && crash::needs_copy(case, server, facts)
        || discard == Discard::All && (has_drifted(facts) || is_in_doubt(case, server))
        || primary.is_some_and(|it| {
            lacks_purged(it, facts) || discard == Discard::All && facts.has_nothing_of(it)
        })
}

/// Whether a server that is asked back needs a copy, which that request does not allow.
pub(crate) fn awaits_consent(case: Case<'_>, server: &ServerName) -> bool {
    let request = case.cluster.members.get(server).and_then(|it| it.rejoin.as_ref());
    request.is_some_and(|it| it.discard == Discard::Nothing)
        && case.facts(server).is_some_and(|it| needs_copy(case, (server, it), Discard::Nothing))
}

/// Whether the server may lack rows although it has their GTIDs, or cannot get rows that no binlog has.
fn is_in_doubt(case: Case<'_>, server: &ServerName) -> bool {
    let marks = fitness::of(case, server);
    marks.has(Unfit::Rows(MissingRows::HistoryReplaced))
        || marks.has_other_rows()
        || crate::decide::rules::server::history::lacks_rows(case, server)
}

/// Whether the applier has stopped with an error, for example on a row that differs or on a damaged table.
pub(crate) fn has_drifted(facts: &ServerFacts) -> bool {
    !facts.has_no_gtids() && facts.replica.as_ref().is_some_and(|it| it.applier.has_failed())
}

/// Whether the primary has purged transactions that the server lacks. An emptied server does not count.
pub(crate) fn has_missed_binlogs(case: Case<'_>, facts: &ServerFacts) -> bool {
    let primary =
        case.cluster.primary().and_then(|it| case.facts(it)).filter(|_| !facts.has_no_gtids());
    primary.is_some_and(|it| lacks_purged(it, facts) && !facts.has_nothing_of(it))
}

fn lacks_purged(primary: &ServerFacts, facts: &ServerFacts) -> bool {
    let is_refused = facts.conditions.is_past_expiry
        && facts.replica.as_ref().is_some_and(|it| it.source_uuid == primary.uuid);
    (is_refused || !primary.purged.is_subset(&facts.received())) && !facts.replica_is_running()
}

fn errant_of(case: Case<'_>, server: &ServerName) -> GtidSet {
    let both = case.cluster.primary().and_then(|it| case.facts(it)).zip(case.facts(server));
    both.map(|(primary, facts)| member::errant(primary, facts)).unwrap_or_default()
}

/// Whether a member still needs a rebuild.
pub(crate) fn is_unfit_member(case: Case<'_>, server: &ServerName) -> bool {
    !errant_of(case, server).is_empty()
        || case.facts(server).is_none_or(|it| needs_copy(case, (server, it), Discard::All))
}

/// What may not be discarded, by what is known of it.
fn unfit(
    server: &ServerName,
    errant: &GtidSet,
    discard: Discard,
    findings: Option<&crate::model::Findings>,
) -> Vec<String> {
    let count = errant.counted();
    match (discard, findings) {
        (_, None) => {
            vec![format!(
                "the errant transactions on {server} have not been examined yet; conclave status \
                 shows why"
            )]
        }
        (Discard::All, Some(_)) => Vec::new(),
        (Discard::Proved, Some(found)) => {
            let doubts = found.doubts.iter();
            doubts
                .map(|doubt| {
                    let (count, why) = (doubt.set.counted(), &doubt.why);
                    format!("{count} may have been acknowledged ({why}): {}", doubt.set)
                })
                .collect()
        }
        (Discard::Nothing, Some(found)) => vec![match found.is_all_proved() {
            true => format!(
                "{server} has {count} transaction(s) that the primary lacks, all proved never \
                 acknowledged; --discard-proved discards them"
            ),
            false => format!(
                "{server} has {count} transaction(s) that the primary lacks, and some may have \
                 been acknowledged; only --discard-all discards them"
            ),
        }],
    }
}

/// A healthy replica, so that the primary is not burdened; else the primary, also one that restarted
/// and may wait for this very server to acknowledge before it is opened again.
pub fn donor(case: Case<'_>, server: &ServerName) -> Option<ServerName> {
    donor_among(case, server, |_| true)
}

/// Whether a read-only primary may need a returning server's acknowledgements before it becomes writable. Either it has
/// restarted, or a failover has left it read-only and the managers try to make it writable.
pub(crate) fn may_await_ackers(cluster: &ClusterState) -> bool {
    let repair = cluster.primary().and_then(|primary| cluster.repairs.get(primary));
    cluster.primary_term().is_some_and(|primary_term| primary_term.is_open)
        || cluster.primary_terms.len() == 1
            && repair.is_some_and(|it| matches!(it.goal, StepKind::OpenForWrites { acks: 1.., .. }))
}

/// [`donor`], with a further condition. No other rule chooses a donor.
pub(crate) fn donor_among(
    case: Case<'_>,
    server: &ServerName,
    is_allowed: impl Fn(&ServerName) -> bool,
) -> Option<ServerName> {
    let homes = vip_placement::reader_homes(case);
    // A donor with filters, a lag or errant transactions would give the server other data than the primary's.
    let is_whole = |name: &ServerName| {
        let Some((facts, primary)) =
            case.facts(name).zip(case.cluster.primary().and_then(|it| case.facts(it)))
        else {
            return false;
        };
        let kept = case.facts(server).map(|it| {
            let own = primary.executed.of_server(&it.uuid).union(&case.cluster.skipped_by(it));
            it.executed.common(&primary.executed).union(&own)
        });
        // `mariadb-backup` takes the copy's position from the donor's binary log.
        let has_ssh = case.cluster.definition.server(name).is_some_and(|it| it.ssh.is_some());
        (traits::copier(case, server) != Ok(Copier::Backup)
            || has_ssh && facts.not_logging().is_none())
            && facts
                .replica
                .as_ref()
                .is_none_or(|replica| replica.filters.is_empty() && replica.delay_seconds == 0)
            && !facts.has_nothing_of(primary)
            && primary.purged.is_subset(&facts.executed)
            && kept.is_none_or(|kept| kept.is_subset(&facts.executed))
            && member::errant(primary, facts).is_empty()
            && crate::decide::rules::server::variables::INEXACT_APPLIER.on(case, name).is_none()
            && unfit_donor(case, server, name).is_none()
            && fitness::of(case, name).allows(Purpose::Donor)
    };
    let home = homes
        .into_iter()
        .find(|home| *home != server && is_whole(home) && is_allowed(home))
        .cloned();
    let waiting = || {
        let primary_term = case.cluster.primary_term().filter(|primary_term| {
            may_await_ackers(case.cluster) && is_allowed(&primary_term.primary)
        })?;
        let facts = case.facts(&primary_term.primary)?;
        // Under writes, a replica's newer probe has transactions that the primary's probe lacks.
        let has_lost = if facts.is_writable() {
            member::lacks_base(case, facts)
        } else {
            member::has_lost(case, facts)
        };
        let is_whole = !has_lost && !fitness::of(case, &primary_term.primary).may_have_lost_rows();
        is_whole.then(|| primary_term.primary.clone())
    };
    home.or_else(waiting)
}

/// Whether a primary was promoted with errant transactions that may change rows, and this server is not known to have them.
/// It may then hold the only copy of those rows, so it rejoins or is rebuilt only with `--discard-all`.
pub(crate) fn may_hold_replaced_rows(case: Case<'_>, server: &ServerName) -> bool {
    let executed = case.seen.last_answer(server).map(|it| it.executed.clone()).unwrap_or_default();
    let has_promoted = |attempt: &&Attempt| attempt.stage.point_of_no_return().is_some();
    let mut promotions =
        case.cluster.closed().rev().filter(has_promoted).scan(true, |is_out, attempt| {
            std::mem::replace(is_out, *is_out && attempt.old_primary != *server).then_some(attempt)
        });
    promotions.any(|attempt| {
        attempt.election().is_some_and(|it| {
            let errant =
                it.errant.get(&it.candidate).map(|own| own.minus(&executed)).unwrap_or_default();
            crate::decide::rules::server::errant::may_change_rows(case, &it.candidate, &errant)
        })
    })
}

/// The reason why the server may have rows that its donor lacks, although their GTIDs do not show that.
pub(crate) fn only_copy(case: Case<'_>, server: &ServerName) -> Option<String> {
    let mut sides = case.cluster.primary().into_iter().chain([server]);
    let differs = sides.any(|it| fitness::of(case, it).has_other_rows());
    let primary = case.cluster.primary().and_then(|it| case.cluster.members.get(it));
    let narrower = primary.and_then(|it| it.compared.lacks_columns());
    promoted_without_rows(case, server)
        .map(|it| format!("{it} was promoted although it may have lacked rows"))
        .or(differs.then(|| "conclave verify has found differing rows".into()))
        .or(narrower.map(|it| format!("the primary was promoted without some columns of {it}")))
}

/// Another server that was promoted while it may have lacked rows. The GTIDs of a donor do not show that gap.
fn promoted_without_rows<'a>(case: Case<'a>, server: &ServerName) -> Option<&'a ServerName> {
    let equal_in = case.cluster.members.get(server).and_then(|it| it.compared.equal_in);
    let since = case.cluster.closed().filter(|it| Some(it.epoch()) > equal_in);
    since
        .filter_map(|it| it.stage.point_of_no_return())
        .map(|it| &it.election)
        .filter(|it| it.may_lack_rows)
        .map(|it| &it.candidate)
        .find(|it| *it != server)
}
