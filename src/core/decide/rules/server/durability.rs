//! When a candidate applies its backlog with less flushing, and how the flushing is restored.
//! [`crate::model::Durability`] explains the order of the steps.

use crate::{
    decide::case::Case,
    model::{Durability, Election, GtidSet, ServerFacts, ServerName, StepKind},
    state::{ClusterState, Planned},
};

/// With a smaller backlog the additional steps take longer than they save.
const WORTH_IT: u64 = 500;

/// Puts the steps that relax and restore the candidate's flushing around its `recovery`. The candidate has `executed`.
pub fn around(
    case: Case<'_>,
    (election, executed): (&Election, &GtidSet),
    recovery: Vec<Planned>,
) -> Vec<Planned> {
    let Case { cluster, seen, .. } = case;
    let candidate = &election.candidate;
    let facts = seen.answer_if_up(candidate);
    let rescued = election.rescues.iter().map(|rescue| &rescue.gtids);
    let backlog = rescued.fold(election.target.clone(), |all, set| all.union(set)).minus(executed);
    let is_marked = facts.is_some_and(|facts| facts.sync_binlog == Durability::MARK);
    // Older servers do not keep their GTIDs in InnoDB, and MariaDB needs SUPER for these settings.
    let can_relax = |facts: &ServerFacts| {
        facts.has_persist() && !facts.has_no_gtids() && (facts.is_flushed_at_commit() || is_marked)
    };
    let is_failover = cluster.attempt.iter().all(|it| it.opening.cause.switchover().is_none());
    let relaxes = cluster.definition.policy.fast_catch_up
        && is_failover
        && facts.is_some_and(can_relax)
        && backlog.count() >= WORTH_IT;
    let restores = relaxes || is_marked || cluster.is_unflushed(candidate);
    let step = |level| Planned { target: candidate.clone(), goal: StepKind::Durability { level } };
    let after = [Durability::Flushed, Durability::Full].into_iter().filter(|_| restores).map(step);
    relaxes.then(|| step(Durability::Relaxed)).into_iter().chain(recovery).chain(after).collect()
}

/// The repair task for a server that an attempt has left with less flushing.
pub fn goal(cluster: &ClusterState, server: &ServerName, facts: &ServerFacts) -> Option<StepKind> {
    let is_flushed = !cluster.is_unflushed(server) && facts.flush_log == 1;
    let level = if is_flushed { Durability::Full } else { Durability::Flushed };
    (facts.sync_binlog == Durability::MARK).then_some(StepKind::Durability { level })
}
