//! The items that replace the primary, and those that verify its successor.

use super::turn::{Turn, Verdict};
use crate::{
    decide::{
        case::Case,
        rules::{
            failover::switchover,
            routing::{publisher, vip},
            server::check,
            status::forecast,
        },
        view::OperatorRequest,
    },
    model::{
        Actor, Attempt, Outcome, Problem, ServerName, StepKind, Switchover, Task, routine::Item,
    },
    state::Command,
};

/// The time for which a refused switchover is asked for again, and the time that the routes get to follow it, in seconds.
const PATIENCE_S: u64 = 20;

pub(super) fn request(
    actor: &Actor,
    to: Option<&ServerName>,
    plan: &Switchover,
) -> OperatorRequest {
    OperatorRequest {
        actor: actor.clone(),
        wanted: to.cloned(),
        asserted_dead: false,
        interval_waived: false,
        leaves_read_only: false,
        accepts_loss: false,
        switchover: Some(plan.clone()),
    }
}

pub(super) fn switch<'a>(
    turn: Turn<'a>,
    to: Option<&ServerName>,
    plan: &Switchover,
) -> Verdict<'a> {
    let Turn { case, routine, primary } = turn;
    let is_own = |it: &Attempt| {
        it.opening.cause.switchover() == Some(plan) && it.opening.actor == routine.actor
    };
    let is_foreign =
        |it: &Attempt| !is_own(it) && !routine.has_tried(&Item::task(&it.old_primary, Task::Crash));
    match case.cluster.last_closed().filter(|_| turn.has_new_epoch()) {
        _ if to == Some(primary) => Verdict::DONE,
        _ if routine.error.is_some() && case.cluster.last_closed().is_some_and(is_foreign) => {
            Verdict::failed(format!(
                "{primary} stays the primary, because this routine has not promoted it"
            ))
        }
        Some(Attempt { id, outcome: Some(Outcome::Aborted { why, .. }), .. }) => {
            Verdict::failed(format!("{id} was undone: {why}"))
        }
        Some(attempt) if to.is_none() && is_own(attempt) => Verdict::DONE,
        Some(attempt) => Verdict::failed(format!("it gave way to {}", attempt.id)),
        None => {
            let request = request(&routine.actor, to, plan);
            let refusals = switchover::refusals(case, &request, plan)
                .into_iter()
                .filter(|_| turn.waited_ms() > 2_000);
            match turn
                .wait(PATIENCE_S, refusals.map(|it| it.sentence()).collect::<Vec<_>>().join("; "))
            {
                Verdict::Wait(why) if turn.is_current() => Verdict::Switch(request, why),
                other => other,
            }
        }
    }
}

/// The faults of the VIPs and of the publishers.
pub(super) fn route_faults(case: Case<'_>) -> impl Iterator<Item = String> {
    let is_repaired = |it: &Problem| {
        matches!(it, Problem::Publisher { fault: crate::model::PublisherFault::Drift, .. })
    };
    vip::problems(case)
        .into_iter()
        .chain(publisher::problems(case))
        .filter(move |it| !is_repaired(it))
        .map(|it| it.sentence())
}

/// A step that routes clients is a finding if it has failed, even if a repair makes up for it.
pub(super) fn verify(turn: Turn<'_>) -> Verdict<'_> {
    let Turn { case, primary, .. } = turn;
    let Case { view, cluster, seen } = case;
    let routes = |goal: &StepKind| {
        matches!(goal, StepKind::TakeVip { .. } | StepKind::Hook { .. }) && !goal.is_mail()
    };
    let steps = cluster
        .last_closed()
        .into_iter()
        .flat_map(|it| &it.steps)
        .filter(|it| routes(&it.goal) && it.target == *primary);
    if let Some((step, why)) = steps.filter_map(|it| Some((it, it.outcome()?.why()?))).next() {
        return Verdict::failed(format!(
            "step {} on {primary} has failed: {why}",
            step.goal.code()
        ));
    }
    let vips = cluster
        .vips()
        .into_iter()
        .filter(|it| !seen.vips.contains_key(&it.address))
        .map(|_| String::new());
    let is_shown = |name: &String| {
        seen.publishers
            .get(name)
            .and_then(|it| it.shown.as_ref())
            .is_some_and(|(_, it)| it.primary.name == *primary)
    };
    let publishers = cluster
        .definition
        .destinations()
        .filter(|it| !is_shown(&it.name))
        .map(|it| format!("{} does not list {primary} as the primary", it.name));
    let proxies = seen
        .proxies
        .live(view.now)
        .filter(|it| it.primary.as_ref() != Some(primary))
        .map(|it| format!("proxy {} does not route to {primary}", it.name));
    turn.until(PATIENCE_S, route_faults(case).chain(publishers).chain(proxies).chain(vips).next())
}

/// Why a killed primary might not be replaced without a loss.
pub(super) fn unprotected(case: Case<'_>) -> Option<String> {
    let forecasts = forecast::list(case.view, &case.cluster.definition.name);
    let refusal =
        forecasts.iter().take(2).flat_map(|it| &it.refusals).map(|it| it.sentence()).next();
    let is_lossy = forecasts.first().is_none_or(|it| it.to.is_none() || it.possible_loss.is_some())
        || !check::risks(case).is_empty();
    refusal
        .or(is_lossy.then(|| "a failover could lose writes".into()))
        .map(|why| format!("a drill needs a failover without a loss: {why}"))
}

/// The primary is killed at most once, and only while the cluster is protected.
pub(super) fn crash<'a>(turn: Turn<'a>, server: &ServerName, goal: &StepKind) -> Verdict<'a> {
    let step =
        turn.case.cluster.repairs.get(server).filter(|it| it.goal == *goal && !it.runs.is_empty());
    match step {
        _ if turn.routine.has_stepped || turn.has_new_epoch() => Verdict::DONE,
        Some(step) if turn.case.seen.running.contains_key(&step.id) => Verdict::Wait(String::new()),
        Some(step) => step
            .outcome()
            .and_then(|it| it.why())
            .filter(|_| turn.is_writable())
            .map_or(Verdict::DONE, Verdict::failed),
        None => unprotected(turn.case)
            .map_or_else(|| turn.step(server, goal), |why| turn.wait(PATIENCE_S, why)),
    }
}

/// Only the failover of the killed primary is the drill's own.
pub(super) fn end_interval(turn: Turn<'_>) -> Verdict<'_> {
    let cluster = turn.case.cluster;
    let last = cluster.last_failover.as_ref().and_then(|it| cluster.attempt_of(it.epoch));
    match last.is_some_and(|it| turn.routine.has_tried(&Item::task(&it.old_primary, Task::Crash))) {
        true => Verdict::command(Command::EndInterval { cluster: turn.name() }),
        false => Verdict::DONE,
    }
}

/// On the way back, a killed primary that no failover has replaced is started again.
pub(super) fn replaced<'a>(turn: Turn<'a>, old: &ServerName) -> Verdict<'a> {
    match turn.routine.error.as_ref().filter(|_| old == turn.primary) {
        Some(_) if turn.waited_ms() > 2_000 && turn.is_writable() => Verdict::DONE,
        Some(_) if turn.waited_ms() / 1000 >= PATIENCE_S => {
            Verdict::planned([Item::Step(old.clone(), StepKind::StartServer)])
        }
        Some(_) => Verdict::Wait(String::new()),
        None => turn
            .until(PATIENCE_S, (old == turn.primary).then(|| format!("{old} is not replaced yet"))),
    }
}
