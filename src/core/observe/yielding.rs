//! Decides when polls, audits and routine checks pause for a failover.
//!
//! A poll takes locks of the replication channel that a step's statements need too. It also takes the idle connection
//! that the step would use. The steps probe their own servers, so a quick failover needs no polls. While the candidate
//! applies a large backlog, frequent polls would take processor time from its applier.

use crate::{
    decide::ClusterView,
    model::{
        Applier, Attempt, Cause, Family, Micros, Mono, Receiver, ServerName, Stage, StepKind,
        StepRecord,
    },
    state::ClusterState,
};

/// Polls pause only in this time after the start of an attempt, and only while the last poll is younger than this.
const LONGEST: Micros = Micros(300_000);

/// The leader commits its decisions in this time after a step, and then starts the next steps.
const BETWEEN_STEPS: Micros = Micros(15_000);

/// While the candidate has at least this many transactions to apply, the replicas are polled only this often.
const LARGE_BACKLOG: u64 = 500;
const DURING_BACKLOG: Micros = Micros(500_000);

/// Whether the next poll of `server` has to wait.
pub fn polls_yield(
    cluster: &ClusterState,
    seen: &ClusterView,
    (server, is_leader): (&ServerName, bool),
    now: Mono,
) -> bool {
    let Some((attempt, opened)) = cluster.attempt.as_ref().zip(seen.opened_at) else {
        return false;
    };
    let Some(look) = seen.observations.get(server) else { return false };
    let Ok(facts) = &look.seen else { return false };
    if *server == attempt.old_primary || attempt.steps.iter().any(StepRecord::has_failed) {
        return false;
    }
    let usual = DURING_BACKLOG.min(cluster.definition.policy.watch_interval_ms.into());
    if now.since(look.at) < usual && applies_large_backlog(attempt, seen) {
        return true;
    }
    let is_unneeded = match attempt.stage {
        // A MariaDB acker counts only after a poll that is newer than the stop of its receiver.
        Stage::Freeze if facts.family() == Family::MariaDb => false,
        Stage::Freeze | Stage::Recover { .. } => {
            // A vote must not go on reporting a receiver that has lost its source.
            let receives = facts.replica.as_ref().is_some_and(|it| it.receiver == Receiver::On);
            // A leader without a running step may be waiting for this poll.
            let is_idle = seen.running.is_empty()
                && seen.ended.values().all(|ended| now.since(*ended) >= BETWEEN_STEPS);
            !(receives || is_leader && is_idle)
        }
        Stage::Promote { .. } => true,
        Stage::Repoint { .. } | Stage::Undo { .. } => false,
    };
    is_unneeded
        && attempt.mode.counts_acks()
        && attempt.opening.cause == Cause::PrimaryDown
        && now.since(opened.min(look.at)) < LONGEST
}

/// Whether the next audit of a server has to wait. Audits rank the candidates, so they go on until the point of no return.
pub fn audits_yield(cluster: &ClusterState, seen: &ClusterView, now: Mono) -> bool {
    quick_failover(cluster, seen, now).is_some_and(|it| matches!(it.stage, Stage::Promote { .. }))
}

/// Whether the next check of a host or of a VIP has to wait. `refused_for`: the age of the suspicion, if the primary
/// refuses connections.
pub fn checks_yield(
    cluster: &ClusterState,
    seen: &ClusterView,
    refused_for: Option<Micros>,
    now: Mono,
) -> bool {
    refused_for.is_some_and(|age| age < LONGEST) || quick_failover(cluster, seen, now).is_some()
}

/// The open attempt, if it has just begun to replace a dead primary and none of its steps has failed.
fn quick_failover<'a>(
    cluster: &'a ClusterState,
    seen: &ClusterView,
    now: Mono,
) -> Option<&'a Attempt> {
    cluster.attempt.as_ref().filter(|attempt| {
        attempt.opening.cause == Cause::PrimaryDown
            && seen.opened_at.is_some_and(|opened| now.since(opened) < LONGEST)
            && !attempt.steps.iter().any(StepRecord::has_failed)
    })
}

/// Whether the candidate of a failover answered its last poll, and its applier was running and far from its target.
fn applies_large_backlog(attempt: &Attempt, seen: &ClusterView) -> bool {
    let Stage::Recover { election } = &attempt.stage else { return false };
    let look = seen.observations.get(&election.candidate);
    let Some(Ok(facts)) = look.map(|look| &look.seen) else { return false };
    let is_far = |step: &StepRecord| {
        step.target == election.candidate
            && step.met().is_none()
            && matches!(&step.goal, StepKind::Apply { target } if target.beyond(&facts.executed).about() >= LARGE_BACKLOG)
    };
    attempt.opening.cause.switchover().is_none()
        && facts.replica.as_ref().is_some_and(|link| link.applier == Applier::On)
        && attempt.steps.iter().any(is_far)
}
