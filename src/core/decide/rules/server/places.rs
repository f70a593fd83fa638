//! Servers that give their transactions no GTIDs: who may be compared with whom, and what is brought to
//! those that lack something of the dead primary's log?
//!
//! All that one lacks comes from the dead primary's disk. If that cannot be read, it comes from the relay logs
//! of a replica that has most, to the candidate and to the others side by side. These go once that one changes its
//! source, so that comes first.

use std::collections::BTreeSet;

use super::{member, no_log_updates};
use crate::{
    decide::{case::Case, rules::failover::rescue::recent, view::ClusterView},
    model::{
        Attempt, DiskLog, Election, GtidSet, Policy, Rescue, ServerFacts, ServerName, Stage,
        StepEvidence, StepKind, StepRecord,
    },
    state::{ClusterState, Standing},
};

/// Why mode `quorum` is refused without GTIDs.
pub const NO_QUORUM: &str =
    "mode quorum needs GTIDs (gtid_mode = ON) to tell which acknowledged transactions a server has";

/// Why a planned switchover is refused where some servers have GTIDs and others have none.
pub const MIXED: &str = "it does not have gtid_mode = ON while other servers use GTIDs, so \
     their transactions cannot be compared";

/// Servers of the cluster that are reached, as they were seen last.
fn reached<'a>(case: Case<'a>) -> impl Iterator<Item = &'a ServerFacts> {
    let servers = case.cluster.definition.servers.iter();
    servers.filter_map(move |server| case.facts(&server.name))
}

/// All servers that are reached go by place, so that they can be compared.
pub fn are_all(case: Case<'_>) -> bool {
    let mut servers = reached(case).peekable();
    servers.peek().is_some() && servers.all(ServerFacts::goes_by_place)
}

/// Whether a server without GTIDs is out of place: others have them, or the mode needs them.
pub fn is_odd(case: Case<'_>, facts: &ServerFacts) -> bool {
    facts.has_no_gtids() && (case.cluster.definition.mode.counts_acks() || !are_all(case))
}

/// What was received by those who can be compared: sets of places say nothing where others have GTIDs, and
/// those of a server that is kept out may be of a log that nobody has any more.
pub fn comparable<'a>(
    cluster: &ClusterState,
    sets: impl Iterator<Item = (&'a ServerName, &'a GtidSet)> + Clone,
) -> impl Iterator<Item = (ServerName, GtidSet)> {
    let has_numbers = |set: &GtidSet| !set.is_empty() && !set.is_of_places();
    let by_number =
        cluster.definition.mode.counts_acks() || sets.clone().any(|(_, set)| has_numbers(set));
    sets.map(move |(name, set)| {
        let is_other = set.is_of_places() && (by_number || is_apart(cluster, name, set));
        (name.clone(), if is_other { GtidSet::empty() } else { set.clone() })
    })
}

/// It is left out, or has what it was kept out for: then it was not made anew yet.
fn is_apart(cluster: &ClusterState, server: &ServerName, has: &GtidSet) -> bool {
    let Some(member) = cluster.members.get(server) else { return true };
    let is_astray = match &member.standing {
        Standing::Quarantined { errant, .. } => !errant.common(has).is_empty(),
        Standing::Member | Standing::Former { .. } => false,
    };
    is_astray || member.left_out.is_some()
}

/// The newest primary that can have taken writes, with what was read of its log. A candidate is replaced only if it has
/// taken none.
fn source<'a>(
    cluster: &ClusterState,
    attempt: &'a Attempt,
) -> Option<(&'a ServerName, &'a DiskLog)> {
    let mut primary_terms = attempt.revokes.iter().rev();
    let primary_term =
        primary_terms.find(|it| it.may_be_open && !cluster.was_replaced(&it.primary))?;
    attempt.logs().remove_entry(&primary_term.primary)
}

/// All that the dead primary's log holds and one server at least lacks, up to `target`; each takes from
/// it what it lacks when it comes to that. `None`: there is nothing, or it was not read.
fn piece(cluster: &ClusterState, attempt: &Attempt, target: &GtidSet) -> Option<Rescue> {
    let (from, log) = source(cluster, attempt)?;
    let uuid = cluster.members.get(from)?.uuid.as_ref()?;
    let begin = log.read_from.as_ref()?;
    let (_, end) = target.ends_in(uuid)?;
    let gtids = GtidSet::before(uuid, &end)?.minus(&GtidSet::before(uuid, begin)?);
    let all = Rescue { from: from.clone(), gtids, pieces: log.pieces.clone(), is_needed: false };
    (!all.gtids.is_empty()).then(|| all.between(begin, &end))
}

/// The same for a server whose place is on record, and nothing that it has.
fn lacking(
    cluster: &ClusterState,
    attempt: &Attempt,
    server: &ServerName,
    target: &GtidSet,
) -> Option<Rescue> {
    let all = piece(cluster, attempt, target)?;
    let Some(StepEvidence::Server { executed, .. }) = attempt.frozen().remove(server) else {
        return Some(all);
    };
    let gtids = all.gtids.minus(executed);
    let uuid = cluster.members.get(&all.from)?.uuid.as_ref()?;
    let (from, to) = gtids.ends_in(uuid)?;
    Some(Rescue { gtids, ..all }.between(&from, &to))
}

/// What the candidate is to be given before it is promoted.
pub fn rescue(
    cluster: &ClusterState,
    attempt: &Attempt,
    candidate: &ServerName,
    target: &GtidSet,
) -> Option<Rescue> {
    let (_, log) = source(cluster, attempt)?;
    let all = target.union(&log.only_here);
    let mut rescue = lacking(cluster, attempt, candidate, &all)?;
    rescue.is_needed = lacks(attempt, candidate, target).is_some()
        || exceeds(&cluster.definition.policy, log, &rescue);
    Some(rescue)
}

/// Lost, it may be more than the policy allows. Transactions were counted from where the replica stands that has least.
fn exceeds(policy: &Policy, log: &DiskLog, rescue: &Rescue) -> bool {
    let are_more = |most| log.transactions.is_none_or(|counted| counted > most);
    policy.max_loss_transactions.is_some_and(are_more) && rescue.bytes() > 0
        || policy.max_loss_bytes.is_some_and(|most| rescue.bytes() > most)
}

/// What a stopped server lacks of `target`.
fn lacks(attempt: &Attempt, server: &ServerName, target: &GtidSet) -> Option<GtidSet> {
    let Some(StepEvidence::Server { received, .. }) = attempt.frozen().remove(server) else {
        return None;
    };
    Some(target.beyond(received)).filter(|lacks| !lacks.is_empty())
}

/// Why a server that was stopped cannot be promoted: it lacks what others have, and nobody can bring it.
pub fn is_short(cluster: &ClusterState, server: &ServerName, target: &GtidSet) -> Option<String> {
    let attempt = cluster.attempt.as_ref().filter(|attempt| attempt.stage == Stage::Freeze)?;
    let lacks = lacks(attempt, server, target).filter(GtidSet::is_of_places)?;
    if has_own_writes(cluster, &lacks) {
        return Some(format!("it lacks {lacks}, which only the replaced candidate has"));
    }
    let why = "which other replicas have; the dead primary's binary log was not read, and no relay \
         logs can be read";
    let has_way = piece(cluster, attempt, target).is_some()
        || donor(cluster, attempt, server, target).is_some();
    (!has_way).then(|| format!("it lacks {lacks}, {why}"))
}

/// Whether `set` reaches into the binlog of the newest primary beyond the position at which it took over, and that
/// primary is a replaced candidate. The binlog of a running server is not read from its disk.
pub(crate) fn has_own_writes(cluster: &ClusterState, set: &GtidSet) -> bool {
    let replaced = cluster.primary().filter(|primary| cluster.was_replaced(primary));
    let uuid = replaced.and_then(|name| cluster.members.get(name)?.uuid.as_deref());
    let own = set.of_origins(uuid.as_slice());
    let is_joined =
        cluster.mappings.last().is_some_and(|it| it.is_exact && own.is_subset(&it.after));
    own.is_of_places() && !is_joined
}

/// Whose relay logs are to give a server what it lacks of `target`: one that followed the same log and has all of it.
/// `None`: it lacks nothing, the old primary has it, or nobody can.
pub fn donor(
    cluster: &ClusterState,
    attempt: &Attempt,
    server: &ServerName,
    target: &GtidSet,
) -> Option<ServerName> {
    best_donor(cluster, attempt, server, target, &BTreeSet::new())
}

/// The servers that purge their relay logs once they have applied them.
pub(crate) fn purging(seen: &ClusterView) -> BTreeSet<ServerName> {
    let purges = |name: &&ServerName| {
        seen.last_answer(name).is_some_and(|facts| facts.settings.purges_relay_logs)
    };
    seen.observations.keys().filter(purges).cloned().collect()
}

/// As [`donor`]. A replica that keeps its relay logs is asked before those that are `purging` them.
pub(crate) fn best_donor(
    cluster: &ClusterState,
    attempt: &Attempt,
    server: &ServerName,
    target: &GtidSet,
    purging: &BTreeSet<ServerName>,
) -> Option<ServerName> {
    let has_ssh =
        |name: &ServerName| cluster.definition.server(name).is_some_and(|it| it.ssh.is_some());
    let missing = lacks(attempt, server, target)?;
    // GTIDs mean the same in every log.
    let (on_disk, log) = match missing.is_of_places() {
        true => (piece(cluster, attempt, target), Some(source_of(attempt, server)?)),
        false if !no_log_updates::needs_donor(cluster, attempt, server, target) => return None,
        false => (no_log_updates::on_a_disk(attempt, missing), None),
    };
    // In a switchover the old primary lives.
    if attempt.opening.cause.switchover().is_some() || on_disk.is_some() || !has_ssh(server) {
        return None;
    }
    let has_it = |name: &ServerName| {
        has_ssh(name)
            && member::is_member(cluster, name)
            && (log.is_none() || source_of(attempt, name) == log)
            && lacks(attempt, name, target).is_none()
    };
    let donors = attempt.received().into_keys().filter(has_it);
    donors.min_by_key(|name| (doubts(cluster, name), purging.contains(name)))
}

/// How often a replica's relay logs were of no use lately, or were begun anew as it was brought level itself.
pub fn doubts(cluster: &ClusterState, replica: &ServerName) -> usize {
    let is_against = |step: &&StepRecord| {
        let StepKind::CatchUp { donor, .. } = &step.goal else { return false };
        step.target == *replica || donor == replica && step.has_failed()
    };
    recent(cluster).flat_map(|it| &it.steps).filter(is_against).count()
}

/// Nobody has said that a failover may go on without this replica.
pub fn must_come_along(cluster: &ClusterState, server: &ServerName) -> bool {
    member::is_member(cluster, server)
        && cluster.definition.server(server).is_some_and(|it| !it.may_be_left_behind)
}

/// Whose log a stopped server followed.
fn source_of<'a>(attempt: &'a Attempt, server: &ServerName) -> Option<&'a str> {
    match attempt.frozen().remove(server)? {
        StepEvidence::Server { applied, .. } => applied.as_ref().map(|it| it.source.as_str()),
        StepEvidence::Host { .. }
        | StepEvidence::Log { .. }
        | StepEvidence::Examined { .. }
        | StepEvidence::Hook { .. }
        | StepEvidence::Sealed { .. }
        | StepEvidence::Rewind { .. }
        | StepEvidence::Ended { .. }
        | StepEvidence::Succession { .. } => None,
    }
}

/// Replicas beside the candidate that are to be brought level from relay logs, each with its donor.
pub fn behind<'a>(
    cluster: &'a ClusterState,
    attempt: &'a Attempt,
    election: &'a Election,
) -> impl Iterator<Item = (&'a ServerName, ServerName)> {
    behind_with(cluster, attempt, election, BTreeSet::new())
}

/// As [`behind`], with the donors of [`best_donor`].
pub(crate) fn behind_with<'a>(
    cluster: &'a ClusterState,
    attempt: &'a Attempt,
    election: &'a Election,
    purging: BTreeSet<ServerName>,
) -> impl Iterator<Item = (&'a ServerName, ServerName)> {
    let is_other =
        |name: &&ServerName| **name != election.candidate && member::is_member(cluster, name);
    let is_due = election.levels_all || election.target.is_of_places();
    let others = election.recruits.iter().filter(move |_| is_due).filter(is_other);
    others.filter_map(move |name| {
        Some((name, best_donor(cluster, attempt, name, &election.target, &purging)?))
    })
}

/// What a replica is to be given before it can follow the new primary, which stands at the last position mapping.
pub fn rescue_of_replica(cluster: &ClusterState, replica: &ServerName) -> Option<Rescue> {
    let attempt = cluster.attempt.as_ref()?;
    lacking(cluster, attempt, replica, &cluster.mappings.last()?.before)
}

/// Replicas that were still busy with what they had received when the new primary was chosen: they
/// come along all the same, as nobody can bring them back later.
pub fn late(cluster: &ClusterState, election: &Election) -> Vec<ServerName> {
    let is_due = election.levels_all || !cluster.mappings.is_empty();
    if is_due { still_applying(cluster, election) } else { Vec::new() }
}

/// Replicas whose receivers were still being stopped when the new primary was chosen.
pub(crate) fn still_applying(cluster: &ClusterState, election: &Election) -> Vec<ServerName> {
    let Some(attempt) = &cluster.attempt else {
        return Vec::new();
    };
    let is_late = |step: &&StepRecord| {
        step.goal == StepKind::StopReceiver
            && !step.runs.is_empty()
            && !step.has_failed()
            && member::is_member(cluster, &step.target)
            && !election.recruits.contains(&step.target)
    };
    attempt.steps.iter().filter(is_late).map(|step| step.target.clone()).collect()
}
