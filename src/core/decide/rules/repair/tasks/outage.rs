//! The [`Next`] of a primary that takes no writes, by the gate that the leader asks before a failover.

use super::of_server;
use crate::{
    decide::{
        case::Case,
        rules::{
            detection::verdict,
            failover::{gate, request},
            server::{
                crash,
                next::{Awaited, Cause, Next},
                reach,
            },
        },
    },
    model::{Hearing, Refusal, RestartPolicy, ServerFacts, advice::Goal},
};

/// Whether a refusal of the gate stays until something else happens.
pub(crate) fn is_lasting(refusal: &Refusal) -> bool {
    !refusal.is_passing()
        && !matches!(
            refusal,
            Refusal::NotDown { .. } | Refusal::RetryPause { .. } | Refusal::PrimaryAlive { .. }
        )
}

/// What happens to a primary that does not answer, or has restarted.
pub(crate) fn of_primary(case: Case<'_>) -> Next {
    let Case { view, cluster, seen } = case;
    let failover = |awaited| Next::Wait(awaited, Goal::Failover);
    let Some(primary) = cluster.primary().filter(|_| cluster.attempt.is_none()) else {
        return failover(Awaited::Step);
    };
    let own = of_server(case, primary);
    if case.facts(primary).is_some() {
        let is_replaced = cluster.definition.policy.primary_restarted == RestartPolicy::Failover
            || crash::is_to_be_replaced(case);
        return match own {
            _ if cluster.pause.is_some() => Next::NeedsOperator(Cause::Paused),
            Next::InService if is_replaced && !gate::without_keys(case).iter().any(is_lasting) => {
                failover(Awaited::Probe)
            }
            // The votes are older than its answer.
            Next::InService
                if case
                    .facts(primary)
                    .is_some_and(|it| it.is_writable() || gate::has_just_started(it)) =>
            {
                Next::Wait(Awaited::Probe, Goal::Check)
            }
            _ => own,
        };
    }
    let refusals = request::refusals(view, &cluster.definition.name, None);
    let lacks_votes = refusals.iter().any(|it| matches!(it, Refusal::NotDown { .. }));
    let is_heard = refusals.iter().any(|it| matches!(it, Refusal::StillHeard { .. }))
        || lacks_votes && seen.hearing.values().any(|it| matches!(it, Hearing::Hears { .. }));
    if reach::refuses_managers(case, primary) && (is_heard || lacks_votes) {
        return Next::Wait(Awaited::Verdict, Goal::Check);
    }
    if is_heard {
        return Next::NeedsOperator(Cause::Unheard);
    }
    if lacks_votes {
        return Next::Wait(Awaited::Votes, Goal::Check);
    }
    if refusals.iter().any(is_lasting) { own } else { failover(Awaited::Probe) }
}

/// What happens to an attempt that makes no progress. It is a dead end if its candidate is dead, and the gate refuses another one.
pub(crate) fn of_attempt(case: Case<'_>) -> Next {
    let is_chosen =
        case.cluster.attempt.as_ref().is_some_and(|it| it.stage.point_of_no_return().is_some());
    if !is_chosen || !gate::dead(case, None).is_empty() {
        return Next::NeedsOperator(Cause::ByHand);
    }
    match gate::superseding(case).iter().any(|it| !it.is_passing()) {
        true => Next::NeedsOperator(Cause::DeadEnd),
        false => Next::Wait(Awaited::Probe, Goal::Failover),
    }
}

/// What happens to a VIP that is not where it belongs. It follows the primary.
pub(crate) fn of_vips(case: Case<'_>) -> Next {
    let Case { cluster, .. } = case;
    if !cluster.primary().and_then(|it| case.facts(it)).is_some_and(ServerFacts::is_writable) {
        return Next::Wait(Awaited::Primary, Goal::MoveVip);
    }
    let is_moving = |next: &Next| {
        matches!(next, Next::Run(_) | Next::Wait(..))
            && matches!(next.goal(), Some(Goal::MoveVip | Goal::Check))
    };
    match cluster.members.keys().map(|it| of_server(case, it)).any(|it| is_moving(&it)) {
        true => Next::Wait(Awaited::Step, Goal::MoveVip),
        false => Next::NeedsOperator(Cause::ByHand),
    }
}

/// The goal of work that the managers are doing now, and that waits for no host or server to return.
pub(crate) fn work(case: Case<'_>) -> Option<Goal> {
    case.cluster.members.keys().find_map(|server| {
        let next = if case.cluster.is_primary(server) {
            of_primary(case)
        } else {
            of_server(case, server)
        };
        let stands_still = matches!(
            next,
            Next::Retry(_)
                | Next::Wait(
                    Awaited::Host | Awaited::Primary | Awaited::OtherServer | Awaited::Routine,
                    _
                )
        );
        let is_well = case.facts(server).is_some_and(ServerFacts::is_writable)
            && !verdict::is_in_doubt(case)
            && of_server(case, server) == Next::InService;
        next.goal().filter(|_| !stands_still && !is_well)
    })
}
