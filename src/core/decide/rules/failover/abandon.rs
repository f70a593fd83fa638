//! Ends an attempt that cannot succeed, for an operator or for the group.

use super::{fence, gate, replace, stage, stuck};
use crate::{
    decide::{case::Case, rules::server::witness, view::View},
    model::{Attempt, ClusterName, Election, Refusal, ServerName, Stage},
    state::Command,
};

/// The next command that ends the cluster's open attempt; `None`: no attempt is open. Before the point of no return that
/// command begins the undo, and the next one closes the attempt without waiting for the undo's steps.
pub fn command(view: &View, name: &ClusterName, why: String) -> Option<Command> {
    let Case { cluster: state, seen, .. } = Case::of(view, name)?;
    let attempt = state.attempt.as_ref()?;
    let (cluster, epoch) = (name.clone(), attempt.epoch());
    let at_us = seen.opened_at.map(|opened| view.now.since(opened));
    Some(match &attempt.stage {
        Stage::Freeze | Stage::Recover { .. } => {
            Command::Undo { cluster, epoch, steps: stage::undo(state, attempt, &why), why, at_us }
        }
        Stage::Promote { entry } => {
            let calls = stage::calls_to_come(state, attempt, &entry.election.candidate);
            Command::Abandon { cluster, epoch, why, at_us, calls }
        }
        Stage::Repoint { .. } | Stage::Undo { .. } => Command::CloseAttempt {
            cluster,
            epoch,
            outcome: stage::outcome(state, attempt)?,
            at_us,
        },
    })
}

/// Abandons a promotion whose candidate is dead, if no attempt can supersede it without the revoked primary.
/// That server answers. Once the attempt has ended, it is demoted, and can serve in the next failover.
pub(crate) fn for_former_primary(case: Case<'_>) -> Option<Command> {
    let Case { view, cluster, .. } = case;
    let attempt =
        cluster.attempt.as_ref().filter(|it| matches!(it.stage, Stage::Promote { .. }))?;
    let candidate = cluster
        .primary_term()
        .filter(|primary_term| !primary_term.is_open)
        .map(|primary_term| &primary_term.primary)?;
    let mut revoked = attempt.revokes.iter().map(|primary_term| &primary_term.primary);
    // The old primary of a switchover is no candidate of a superseding attempt.
    let is_needed = |it: &ServerName| {
        cluster.is_set_apart(it)
            || cluster.stepped_down() == Some(it)
                && gate::superseding(case)
                    .iter()
                    .any(|it| matches!(it, Refusal::NoCandidate { .. }))
    };
    let former =
        revoked.find(|it| *it != candidate && case.facts(it).is_some() && is_needed(it))?;
    let is_followed = cluster.definition.policy.automatic
        && cluster.pause.is_none()
        && !attempt.opening.leaves_read_only;
    let is_dead_end = is_followed
        && gate::own_doubts(view).is_empty()
        && gate::dead(case, None).is_empty()
        && !gate::superseding(case).is_empty();
    let why = format!("{candidate} is down, and the next failover needs {former}");
    is_dead_end.then(|| command(view, &cluster.definition.name, why))?
}

/// Ends a promotion that makes no progress, whatever the error. Repair tasks then bring further ackers, give witnesses new copies,
/// and make the candidate writable. The other stages end by their own limits.
pub(crate) fn for_repairs(case: Case<'_>) -> Option<Command> {
    let Case { view, cluster, seen } = case;
    let attempt =
        cluster.attempt.as_ref().filter(|it| matches!(it.stage, Stage::Promote { .. }))?;
    let stuck::Stuck { step, why } = stuck::find(view, seen, attempt)?;
    let is_overdue =
        view.now.since(seen.progress_at) >= cluster.definition.policy.progress_budget_ms.into();
    let is_due = is_overdue || step.has_failed() && needs_new_copy(case, attempt.election()?);
    let why = format!("step {} on {} makes no progress: {why}", step.goal.code(), step.target);
    (is_due && may_be_left_to_repairs(case, attempt))
        .then(|| command(view, &cluster.definition.name, why))?
}

/// A repair task neither waits for a fence nor checks the stopped replicas. It cannot copy relay logs between replicas either.
fn may_be_left_to_repairs(case: Case<'_>, attempt: &Attempt) -> bool {
    let Case { view, cluster, seen } = case;
    let is_plain = |it: &Election| {
        case.facts(&it.candidate).is_some() && !it.target.is_of_places() && !it.levels_all
    };
    attempt.election().is_some_and(is_plain)
        && cluster.definition.policy.repair
        && cluster.pause.is_none()
        && !attempt.opening.leaves_read_only
        && gate::own_doubts(view).is_empty()
        && fence::judge(case, attempt).is_enough
        && !replace::is_held_by_a_person(cluster, seen, attempt)
}

/// Whether the elected ackers are too few, and a witness could help at once.
fn needs_new_copy(case: Case<'_>, election: &Election) -> bool {
    let spare: Vec<&ServerName> = witness::spare(case).collect();
    let may_acknowledge = |name: &&ServerName| {
        case.facts(name).is_some()
            || witness::standing(case).contains(*name) && !spare.contains(name)
    };
    !spare.is_empty()
        && election.ackers.iter().filter(may_acknowledge).count() < election.acks as usize
}
