//! Replaces a new primary whose host cannot take the writer VIP.
//!
//! No check proves that a cloud lets a host move an address, and an interface may fail after its check. The new primary is writable by then, and may have
//! taken writes at its own address. So the managers replace it by a switchover, with all of a switchover's checks.

use super::{
    order::{TRIES, failures},
    prospect, switchover,
};
use crate::{
    decide::{case::Case, rules::server::readiness, view::OperatorRequest},
    model::{Actor, Attempt, Obstacle, ServerName, StepKind, StepRecord, VipHistory},
};

/// The switchover that the managers ask for themselves. Each server is tried once.
pub fn request(case: Case<'_>) -> Option<OperatorRequest> {
    let Case { cluster, seen, .. } = case;
    let writer = cluster.definition.writer.as_ref()?;
    let goal = StepKind::TakeVip { vip: writer.clone() };
    let is_refused = |step: &StepRecord| {
        step.goal == goal
            && step.met().is_none()
            && failures(step) >= TRIES
            && step.runs.iter().all(|run| run.obstacle() != Some(Obstacle::Host))
    };
    let lacks_address = |attempt: &Attempt| attempt.steps.iter().any(is_refused);
    let primary_term = cluster.primary_term()?;
    let is_due = cluster.definition.policy.automatic
        && cluster.pause.is_none()
        && seen.request.is_none()
        && lacks_address(cluster.attempt_of(primary_term.epoch)?)
        && is_refused(cluster.repairs.get(&primary_term.primary)?)
        && seen.vip_histories.get(&writer.address).is_some_and(VipHistory::has_never_arrived)
        && case.facts(&primary_term.primary)?.is_writable()
        && readiness::cannot_commit(seen, &primary_term.primary, case.view.now).is_none()
        && seen.stuck.is_none()
        && seen.doubt.is_none();
    if !is_due {
        return None;
    }
    let earlier =
        cluster.closed().rev().take_while(|it| lacks_address(it) || it.election().is_none());
    let tried: Vec<&ServerName> = earlier
        .filter_map(|it| it.election().map(|it| &it.candidate).or(it.opening.wanted.as_ref()))
        .collect();
    let to = |server: ServerName| OperatorRequest::switchover(Actor::Group, Some(server));
    // A named candidate passes rules that only an operator may waive, so the server must also be eligible without a name.
    let ranking = prospect::field(case, Default::default()).ranking.into_iter();
    let eligible = ranking.filter(|it| it.against.is_empty() && !tried.contains(&&it.server));
    eligible.map(|it| to(it.server)).find(|request| switchover::candidate(case, request).is_some())
}
