//! What only the disk of a dead primary holds: when is its log read, what is to be brought to the
//! candidate, and may the attempt go on without?

use std::collections::BTreeMap;

use crate::{
    decide::{rules::server::filter, view::ClusterView},
    model::{
        Attempt, DiskLog, GtidSet, Obstacle, Outcome, Policy, PrimaryTerm, Rescue, Retry,
        ServerName, Stage, StepKind, StepRecord,
    },
    state::{ClusterState, Planned},
};

/// What became of an earlier attempt counts for so long, in replicated milliseconds.
const RECENT_MS: u64 = 600_000;

/// The logs that may have to be read: of every server that is or was primary and is reached over
/// SSH. One that an earlier attempt has revoked may hold what its successor was given. Copies of the primary's
/// log come last.
pub fn reads(cluster: &ClusterState) -> impl Iterator<Item = Planned> {
    let primaries = cluster.primary_terms.iter().map(|primary_term| &primary_term.primary);
    let is_there = |name: &&ServerName| {
        cluster.definition.server(name).is_some_and(|server| server.ssh.is_some())
    };
    let reads = primaries.filter(is_there).chain(cluster.definition.log_keepers());
    reads.map(|name| Planned { target: name.clone(), goal: StepKind::ReadLog })
}

/// Its mysqld was seen dead, in this attempt or in one that has revoked it for good (reading makes sure
/// itself that none runs); or there is none.
pub fn is_readable(cluster: &ClusterState, attempt: &Attempt, server: &ServerName) -> bool {
    let is_closed = |primary_term: &PrimaryTerm| {
        primary_term.primary == *server && primary_term.closed_with.is_some()
    };
    attempt.is_fenced(server)
        || attempt.revokes.iter().any(is_closed)
        || cluster.definition.keeps_log(server)
}

/// All that is held by somebody who is reached: received by the stopped servers, or on a disk.
pub fn held(received: &GtidSet, logs: &BTreeMap<&ServerName, &DiskLog>) -> GtidSet {
    let on_disks = GtidSet::union_of(logs.values().map(|log| &log.only_here));
    let all = received.union(&on_disks);
    // On MariaDB an errant transaction can have the number of a purged one, and hide that gap.
    match logs.values().all(|log| log.purged.is_within(&all)) {
        true => received.continued_by(&on_disks),
        false => all,
    }
}

/// Whether a dead primary's own log stands in for its ackers: all that it ever acknowledged was in
/// it first, it was read to its end, and mysqld was killed (docs/internals/safety-argument.md, "Covered by the
/// disk").
pub fn is_covered_by_log(
    attempt: &Attempt,
    primary_term: &PrimaryTerm,
    logs: &BTreeMap<&ServerName, &DiskLog>,
    held: &GtidSet,
) -> bool {
    let is_held = match &primary_term.closed_with {
        // Its log was read by an earlier attempt, or was not needed.
        Some(closed_with) => closed_with.is_subset(held),
        None => {
            let log = logs.get(&primary_term.primary);
            log.is_some_and(|log| log.purged.is_subset(held)) && primary_term.base.is_subset(held)
        }
    };
    is_held && attempt.is_fenced(&primary_term.primary)
}

/// What the candidate is to be given beside `target`, from the newest primary's disk on. `is_needed`:
/// the stopped servers alone would not do.
pub fn plan(
    cluster: &ClusterState,
    attempt: &Attempt,
    target: &GtidSet,
    is_needed: bool,
) -> Vec<Rescue> {
    let logs = attempt.logs();
    let received = attempt.received();
    let mut known = target.clone();
    let mut out = Vec::new();
    let primaries = attempt.revokes.iter().rev().map(|primary_term| &primary_term.primary);
    for from in primaries.chain(cluster.definition.log_keepers()) {
        let Some(log) = logs.get(from) else { continue };
        let gtids = log.only_here.minus(&known);
        if gtids.is_empty() {
            continue;
        }
        known = known.union(&gtids);
        let from = from.clone();
        let pieces = log.pieces.clone();
        // What a living replica has is never given up.
        let is_needed = is_needed && !attempt.opening.accepts_loss
            || received.values().any(|has| !has.common(&gtids).is_empty());
        out.push(Rescue { from, gtids, pieces, is_needed });
    }
    let policy = &cluster.definition.policy;
    if !attempt.mode.keeps_every_write() && !attempt.opening.accepts_loss && exceeds(policy, &out) {
        out.iter_mut().for_each(|rescue| rescue.is_needed = true);
    }
    out
}

/// Lost altogether, it would be more than the policy allows.
fn exceeds(policy: &Policy, rescues: &[Rescue]) -> bool {
    let transactions: u64 = rescues.iter().map(|rescue| rescue.gtids.count()).sum();
    let bytes: u64 = rescues.iter().map(Rescue::bytes).sum();
    policy.max_loss_transactions.is_some_and(|most| transactions > most)
        || policy.max_loss_bytes.is_some_and(|most| bytes > most)
}

/// The last attempt was undone for that, a short while before this time.
pub fn is_to_be_repeated(cluster: &ClusterState, wall_ms: u64) -> bool {
    cluster.last_closed().is_some_and(|last| {
        matches!(&last.outcome, Some(Outcome::Aborted { why, .. }) if Retry::of(why).is_some())
            && last.was_undone_within(RECENT_MS, wall_ms)
    })
}

/// The open attempt, and those that were undone in the last minutes before it.
pub fn recent(cluster: &ClusterState) -> impl Iterator<Item = &Attempt> {
    cluster.attempt.iter().flat_map(|open| {
        let mut next_ms = open.opening.wall_ms;
        let is_of_this = move |it: &&Attempt| {
            it.was_undone_within(RECENT_MS, std::mem::replace(&mut next_ms, it.opening.wall_ms))
        };
        cluster.closed().rev().take_while(is_of_this).chain([open])
    })
}

/// In how many of these a server could not get what it lacked, where another one might: it could not execute what was
/// rescued, or got nothing from the relay logs of a replica that has more.
pub fn failures_on(cluster: &ClusterState, server: &ServerName) -> usize {
    let has_failed = |step: &StepRecord| {
        let is_rescue = matches!(step.goal, StepKind::Rescue { .. });
        let is_by_place =
            matches!(&step.goal, StepKind::CatchUp { target, .. } if target.is_of_places());
        step.target == *server
            && (is_rescue && step.obstacle().is_some_and(Obstacle::is_its_own)
                || is_by_place && step.has_failed()
                || step.obstacle() == Some(Obstacle::Purged))
    };
    recent(cluster).filter(|attempt| attempt.steps.iter().any(has_failed)).count()
}

/// The candidate of the last attempt and its donor, if that attempt was undone because the donor's logs could not pass on
/// its transactions. Only the donor's own promotion keeps them.
pub(crate) fn sole_holder(cluster: &ClusterState) -> Option<(&ServerName, &ServerName)> {
    let is_undone = |it: &&Attempt| matches!(it.stage, Stage::Undo { .. });
    let open = cluster.attempt.iter().filter(is_undone);
    let mut undone =
        open.chain(cluster.closed().rev().take_while(is_undone)).flat_map(|it| &it.steps);
    undone.find_map(|step| match &step.goal {
        StepKind::CatchUp { donor, .. } if step.obstacle() == Some(Obstacle::Purged) => {
            Some((&step.target, donor))
        }
        _ => None,
    })
}

/// The primaries whose logs could not be read to the end, each with the reason: nobody knows what is
/// lost with them.
pub fn unknown(attempt: &Attempt) -> Vec<(&ServerName, String)> {
    let logs = attempt.logs();
    let open = attempt.revokes.iter().filter(|primary_term| primary_term.closed_with.is_none());
    let open =
        open.filter(|it| attempt.shut(&it.primary).or(attempt.stood_down(&it.primary)).is_none());
    let lacking = open.map(|primary_term| &primary_term.primary).filter_map(|name| {
        let why = match logs.get(name) {
            Some(log) if log.purged.is_empty() => return None,
            Some(log) => format!("its binary log does not hold {} any more", log.purged),
            None => unread(attempt, name),
        };
        Some((name, why))
    });
    lacking.collect()
}

/// Why a dead primary's disk does not help, for the end of a sentence.
pub fn why_not_read(attempt: &Attempt) -> String {
    let whys = unknown(attempt).into_iter();
    whys.map(|(server, why)| format!(", and the binary log of {server} was not read: {why}"))
        .collect()
}

fn unread(attempt: &Attempt, server: &ServerName) -> String {
    let mut reads = attempt.steps.iter().filter(|step| step.goal == StepKind::ReadLog);
    let Some(step) = reads.find(|step| step.target == *server) else {
        return "the server has no ssh login in the cluster configuration".into();
    };
    match step.runs.iter().rev().find_map(|run| run.outcome.as_ref()) {
        Some(outcome) => outcome.why().unwrap_or_default().to_owned(),
        None if attempt.is_fenced(server) => "no time was left".into(),
        None => "the managers could not confirm over SSH that its mysqld is dead".into(),
    }
}

/// What an old primary that was closed over SQL had executed, and no stopped server that `counts` has received.
fn left(attempt: &Attempt, counts: impl Fn(&ServerName) -> bool) -> Option<(&ServerName, GtidSet)> {
    let old = &attempt.old_primary;
    let received = attempt.received().into_iter().filter(|(name, _)| counts(name));
    let received = received.fold(GtidSet::empty(), |sum, (_, set)| sum.union(&set));
    let left = attempt.shut(old)?.minus(&received);
    (!left.is_empty()).then_some((old, left))
}

/// Why no binlog server could stand in for a dead primary's unread disk. `None` if one could, or none was needed.
fn no_copy(cluster: &ClusterState, attempt: &Attempt) -> Option<String> {
    let is_read = cluster.definition.log_keepers().any(|host| attempt.logs().contains_key(host));
    let has_gtids = !attempt.received().values().any(GtidSet::is_of_places);
    let is_needed = !attempt.mode.keeps_every_write() && has_gtids && !unknown(attempt).is_empty();
    let whys: Vec<String> = cluster
        .definition
        .log_keepers()
        .map(|host| format!("{host}: {}", unread(attempt, host)))
        .collect();
    (is_needed && !is_read && !whys.is_empty()).then(|| format!(
"neither the binary log of {} nor a binlog server could be read ({}); to go on without them, set \
needs_binlog_server = false (with MHA's commands: --ignore_binlog_server_error)", attempt.old_primary, whys.join("; ")))
}

/// Why the policy forbids to go on although nobody knows what is lost.
pub fn refused(cluster: &ClusterState, seen: &ClusterView, attempt: &Attempt) -> Option<String> {
    if attempt.opening.accepts_loss {
        return None;
    }
    let policy = &cluster.definition.policy;
    if let Some(why) = no_copy(cluster, attempt).filter(|_| policy.needs_binlog_server) {
        return Some(why);
    }
    let has_limit = policy.max_loss_transactions.is_some() || policy.max_loss_bytes.is_some();
    if attempt.mode.keeps_every_write() || !has_limit {
        return None;
    }
    let gives = |name: &ServerName| !filter::keeps_to_itself(cluster, seen, name);
    if let Some((server, left)) = left(attempt, gives)
        && (policy.max_loss_bytes.is_some()
            || policy.max_loss_transactions.is_some_and(|most| left.count() > most))
    {
        return Some(format!(
            "only {server} has {} transaction(s), and [policy] sets max_loss_transactions or max_loss_bytes: {left}",
            left.counted()
        ));
    }
    let (server, why) = unknown(attempt).into_iter().next()?;
    Some(format!(
        "the managers cannot tell which transactions would be lost with {server}, and [policy] sets \
         max_loss_transactions or max_loss_bytes: {why}"
    ))
}

/// What is or may be lost although the attempt goes on, and its candidate gets `target` and what is on disks; empty:
/// nothing.
pub fn loss(cluster: &ClusterState, attempt: &Attempt, target: &GtidSet) -> String {
    if attempt.opening.cause.switchover().is_some() {
        return String::new();
    }
    if attempt.mode.keeps_every_write() {
        return format!(
            "{}: the surviving replicas have all of them",
            crate::model::Election::NO_LOSS
        );
    }
    let logs = attempt.logs();
    let held = held(target, &logs);
    let keepers = logs.into_keys().filter(|name| cluster.definition.keeps_log(name));
    let copies: String = keepers.map(|it| format!(" or {it}")).collect();
    let beyond = if held.is_empty() {
        String::new()
    } else {
        format!("; this affects only transactions beyond {held}")
    };
    let unknown = unknown(attempt).into_iter().map(|(server, why)| {
        format!(
            "any transactions that {server} committed and no stopped replica{copies} received are \
             lost or still on its disk: {why}{beyond}"
        )
    });
    let left = left(attempt, |_| true).map(|(server, left)| {
        format!(
            "{} transaction(s) stay on {server}, which is fenced and still running: {left}",
            left.counted()
        )
    });
    let drained = attempt.received().into_iter().filter_map(|(server, has)| {
        cluster.members.get(&server)?.left_out.as_ref()?;
        let left = Some(has.beyond(&held)).filter(|it| !it.is_empty() && !it.is_of_places())?;
        Some(format!(
            "{} transaction(s) stay on {server}, which is drained: {left}",
            left.counted()
        ))
    });
    // What the first primary took with it stays lost under another candidate.
    let is_replacement =
        matches!(attempt.opening.cause, crate::model::Cause::CandidateReplaced { .. });
    let before = cluster
        .last_closed()
        .filter(|_| is_replacement)
        .and_then(|it| it.stage.point_of_no_return());
    let before = before.map(|entry| entry.election.loss.clone()).filter(|loss| !loss.is_empty());
    before.into_iter().chain(unknown).chain(left).chain(drained).collect::<Vec<_>>().join("; ")
}
