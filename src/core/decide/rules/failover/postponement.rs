//! Decides when a fence waits. The fence of a mysqld that may be alive is withheld until the point of no return. The fence
//! of a dead mysqld is postponed until the new primary has the writer VIP and is writable.
//!
//! The fence removes the VIP from the old primary's host. While no host has the VIP, a connection attempt gets no answer,
//! and Linux repeats it only after a second. A host that keeps the VIP refuses the attempt at once. In `quorum` mode the
//! stopped receivers prevent commits on the old primary, so the fence may wait for a moment.

use std::collections::BTreeSet;

use crate::{
    decide::{case::Case, view::ClusterView},
    model::{
        Attempt, Cause, ClusterDefinition, Evidence, HookEvent, Micros, Outcome, ServerName,
        StepKind, StepRecord, Tally,
    },
    state::ClusterState,
};

/// The longest postponement, from the first failed ping. A restart of mysqld usually takes longer.
const LONGEST: Micros = Micros(500_000);

/// Whether the fence of this attempt may be postponed. Every leader gives the same answer, because only the agreed state
/// counts.
pub fn is_possible(cluster: &ClusterState, attempt: &Attempt) -> bool {
    let definition = &cluster.definition;
    // A `promoting` hook may rely on the usual order.
    let is_order_free =
        !definition.hooks.iter().any(|it| it.is_called(HookEvent::Promoting, false));
    attempt.mode.counts_acks()
        && attempt.opening.cause == Cause::PrimaryDown
        && definition.writer.is_some()
        && is_order_free
        && is_refusing_a_majority(&attempt.opening.tally)
        && has_separate_hosts(definition)
}

/// Whether a failover of this cluster can leave the old primary running until the point of no return. The stopped
/// receivers must be the proof, and no earlier step may act on the primary's host.
pub fn can_withhold(definition: &ClusterDefinition, old: &ServerName) -> bool {
    definition.mode.counts_acks()
        && !definition.servers.iter().any(|it| definition.share_a_host(old, &it.name))
}

/// Whether the fence of this attempt begins only at the point of no return, unless the binlog must be read.
pub fn waits_for_successor(cluster: &ClusterState, attempt: &Attempt) -> bool {
    can_withhold(&cluster.definition, &attempt.old_primary)
        && attempt.opening.cause.switchover().is_none()
        && !attempt.opening.asserted_dead
        && !is_refusing_a_majority(&attempt.opening.tally)
}

/// Whether the fence waits for the point of no return now.
pub fn is_withheld(cluster: &ClusterState, attempt: &Attempt) -> bool {
    attempt.stage.point_of_no_return().is_none()
        && waits_for_successor(cluster, attempt)
        && attempt.fences().all(|step| step.runs.is_empty())
}

/// Whether the fence of this attempt may begin later than the attempt.
pub fn may_be_late(cluster: &ClusterState, attempt: &Attempt) -> bool {
    is_possible(cluster, attempt) || waits_for_successor(cluster, attempt)
}

/// Whether the fence has to wait now. The first sign of a slow or unusual failover ends the wait.
pub fn is_in_effect(case: Case<'_>, attempt: &Attempt) -> bool {
    let Case { view, cluster, seen } = case;
    let Some(opened) = seen.opened_at else { return false };
    let look = seen.observations.get(&attempt.old_primary);
    let answers = look.is_some_and(|look| look.at >= opened && look.seen.is_ok());
    let is_opening = |step: &&StepRecord| matches!(step.goal, StepKind::OpenForWrites { .. });
    let is_open = attempt.steps.iter().filter(is_opening).all(|step| step.met().is_some());
    let ends_it = |step: &StepRecord| match step.goal {
        StepKind::Fence { .. } => !step.runs.is_empty() || seen.running.contains_key(&step.id),
        StepKind::TakeVip { .. } if is_open => step.outcome().is_some(),
        _ => step.has_failed(),
    };
    view.now.since(opened).plus(attempt.opening.detected_us) < LONGEST
        && is_fence_to_come(cluster, seen, attempt)
        && !answers
        && !attempt.steps.iter().any(ends_it)
}

/// Whether the fence may be postponed, and is expected to succeed.
pub fn is_fence_to_come(cluster: &ClusterState, seen: &ClusterView, attempt: &Attempt) -> bool {
    is_possible(cluster, attempt)
        && seen.logins.get(&attempt.old_primary).is_none_or(Result::is_ok)
        && !attempt.fences().any(StepRecord::has_failed)
}

/// The former primaries whose postponed fence had not ended when a later attempt superseded theirs. The open attempt has
/// no fence for them, so their hosts may still have the VIP.
pub fn left_unfenced(cluster: &ClusterState) -> impl Iterator<Item = &ServerName> {
    let is_superseded = |it: &&Attempt| matches!(it.outcome, Some(Outcome::Superseded { .. }));
    let earlier = cluster.closed().rev().take_while(is_superseded);
    let postponed =
        earlier.filter(|attempt| may_be_late(cluster, attempt)).flat_map(Attempt::fences);
    let is_planned_again = |name: &&ServerName| {
        cluster.attempt.iter().flat_map(Attempt::fences).any(|step| step.target == **name)
    };
    let unended = postponed.filter(|step| step.outcome().is_none());
    unended.map(|step| &step.target).filter(move |name| !is_planned_again(name))
}

/// A host refuses the fence after a step with a higher number, so the new primary must be on another host.
fn has_separate_hosts(definition: &ClusterDefinition) -> bool {
    let logins = definition.servers.iter().filter_map(|server| server.ssh.as_ref());
    let hosts: BTreeSet<_> = logins.map(|ssh| (&ssh.host, ssh.port)).collect();
    hosts.len() == definition.servers.len()
}

/// A host that refuses connections is up, and its mysqld is most likely dead.
pub fn is_refusing_a_majority(tally: &Tally) -> bool {
    tally.majority_says(Micros::MAX, |ballot| matches!(ballot.evidence, Evidence::Refused { .. }))
}
