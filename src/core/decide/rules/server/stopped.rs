//! Tells the replication threads that an operator has stopped from those that a step has stopped. An attempt repoints
//! such a replica, and starts its receiver only if the new primary needs its acknowledgements.

use crate::{
    decide::view::ClusterView,
    model::{Attempt, Outcome, ServerFacts, ServerName, StepKind, StepOutcome},
    state::ClusterState,
};

/// Whether no step of the managers can have stopped the server's receiver, and policy respects an operator's stop.
pub(crate) fn is_not_ours(cluster: &ClusterState, server: &ServerName) -> bool {
    let was_stopped = has_acted(cluster, server, |attempt, goal| {
        matches!(goal, StepKind::StopReceiver | StepKind::CatchUp { .. })
            || attempt.moves_ahead(goal)
    });
    let outcomes = cluster.closed().rev().filter_map(|attempt| attempt.outcome.as_ref());
    let is_undo_unfinished = outcomes
        .take_while(|outcome| !matches!(outcome, Outcome::Promoted { .. }))
        .any(|outcome| matches!(outcome, Outcome::Aborted { unfinished, .. } if !unfinished.is_empty()));
    let is_half_linked = cluster.members.get(server).is_some_and(|member| member.is_half_linked);
    !(cluster.definition.policy.start_appliers
        || was_stopped
        || is_undo_unfinished
        || is_half_linked)
}

/// Whether an operator has stopped the server's receiver.
pub(crate) fn by_operator(cluster: &ClusterState, seen: &ClusterView, server: &ServerName) -> bool {
    seen.answer_if_up(server).is_some_and(ServerFacts::has_receiver_stopped_on_request)
        && is_not_ours(cluster, server)
}

/// Whether a transfer of transactions to the server may have stopped its applier.
pub(crate) fn is_applier_ours(cluster: &ClusterState, server: &ServerName) -> bool {
    has_acted(cluster, server, |_, goal| {
        matches!(goal, StepKind::Rescue { .. } | StepKind::CatchUp { .. })
    })
}

/// Whether the last run that needed the server's applier has failed at a person's hold. While a step may stop that applier, only
/// its run can tell a person's stop from its own.
pub(crate) fn was_found_held(cluster: &ClusterState, server: &ServerName) -> bool {
    let steps = attempts(cluster).flat_map(|it| &it.steps).filter(|it| {
        it.target == *server
            && matches!(
                it.goal,
                StepKind::Rescue { .. } | StepKind::CatchUp { .. } | StepKind::Apply { .. }
            )
    });
    let last = steps.filter_map(|it| it.runs.last()).max_by_key(|it| it.begun);
    matches!(
        last.and_then(|it| it.outcome.as_ref()),
        Some(StepOutcome::Failed { is_held: true, .. })
    )
}

/// The open attempt, and those that it supersedes.
fn attempts(cluster: &ClusterState) -> impl Iterator<Item = &Attempt> {
    let is_superseded = |it: &&Attempt| matches!(it.outcome, Some(Outcome::Superseded { .. }));
    cluster.attempt.iter().chain(cluster.closed().rev().take_while(is_superseded))
}

/// Whether such a step may have changed the server, in the open attempt or in one that it supersedes.
fn has_acted(
    cluster: &ClusterState,
    server: &ServerName,
    is_it: impl Fn(&Attempt, &StepKind) -> bool,
) -> bool {
    attempts(cluster).any(|attempt| {
        let mut own = attempt.steps.iter().filter(|step| step.target == *server);
        own.any(|step| is_it(attempt, &step.goal) && step.may_have_acted())
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        decide::rules::failover::order,
        fixture::*,
        model::{Applier, Cause, LinkOptions, Receiver, Switchover, Term},
        step::goal::is_receiver_held,
    };

    fn follow(source: u64) -> StepKind {
        StepKind::Follow { source: name(source), acker: false, options: LinkOptions::default() }
    }

    /// An open attempt whose first step on db3 has this goal.
    fn planning(goal: StepKind) -> Group {
        let mut group = Group::adopted();
        group.open();
        let attempt = group.cluster_mut().attempt.as_mut().unwrap();
        attempt.steps.iter_mut().find(|step| step.target == name(3)).unwrap().goal = goal;
        group
    }

    #[test]
    fn receiver_that_a_step_may_have_stopped_is_not_taken_for_an_operators() {
        let mut failover = planning(StepKind::StopReceiver);
        assert!(is_not_ours(failover.cluster(), &name(3)));
        failover.meet("stop_receiver", &run(1, 9));
        assert!(!is_not_ours(failover.cluster(), &name(3)));

        let mut switchover = planning(follow(2));
        let opening = &mut switchover.cluster_mut().attempt.as_mut().unwrap().opening;
        let deadline_ms = Switchover::DEADLINE;
        let plan = Switchover { deadline_ms, leaves_old: false, cuts: false, long_s: None };
        (opening.cause, opening.wanted) = (Cause::Switchover { plan }, Some(name(2)));
        switchover.begin(switchover.steps("follow")[0]);
        assert!(!is_not_ours(switchover.cluster(), &name(3)));
    }

    #[test]
    fn run_that_fails_at_a_hold_binds_the_next_run_and_a_lost_run_does_not() {
        let mut group = Group::elected();
        let step = group.steps("apply")[0];
        group.begin(step);
        assert!(!was_found_held(group.cluster(), &name(2)));
        group.end(step, StepOutcome::failed("a person holds its applier".into()));
        assert!(!was_found_held(group.cluster(), &name(2)), "words are no evidence");
        group.begin(step);
        group.end(step, failed().at_hold());
        assert!(was_found_held(group.cluster(), &name(2)));
        assert!(!was_found_held(group.cluster(), &name(3)));
        group.begin(step);
        assert!(!was_found_held(group.cluster(), &name(2)));
    }

    #[test]
    fn unfinished_undo_counts_until_the_next_promotion() {
        let mut group = planning(StepKind::StopReceiver);
        let mut after = |outcome: Outcome| {
            let closed = Attempt { outcome: Some(outcome), ..group.attempt().clone() };
            group.cluster_mut().remember(closed);
            is_not_ours(group.cluster(), &name(3))
        };
        let undone = |unfinished| Outcome::Aborted { why: String::new(), unfinished };
        assert!(after(undone(Vec::new())));
        assert!(!after(undone(vec!["resume_receiver on db3".into()])));
        assert!(!after(undone(Vec::new())));
        assert!(after(Outcome::Promoted { left_behind: Default::default() }));
    }

    #[test]
    fn stopped_channel_that_a_former_primary_has_kept_is_started() {
        let group = planning(follow(2));
        let view = view(&group, healthy());
        let (cluster, seen) = view.cluster(&"app1".into()).unwrap();
        let step = cluster.step(group.steps("follow")[0]).unwrap();
        let Some(crate::decide::Move::Run { mut order }) = order::step_order(
            crate::decide::case::Case { view: &view, cluster, seen },
            step,
            Term(TERM),
        ) else {
            panic!("wanted an order");
        };
        let mut facts = replica_facts(3, 2, run(1, 9));
        facts.conditions.were_threads_switched = true;
        (link(&mut facts).receiver, link(&mut facts).applier) = (Receiver::Off, Applier::Off);
        assert!(is_receiver_held(&order, &facts));
        order.revoked.insert(name(3));
        assert!(!is_receiver_held(&order, &facts));
    }
}
