//! Chooses the rules that answer a request for a failover or a switchover.

use super::{gate, prospect, replace, switchover};
use crate::{
    decide::{
        case::Case,
        rules::server::fault::Fault,
        view::{OperatorRequest, View},
    },
    model::{Answer, Cause, ClusterName, Evidence, Micros, Mono, Refusal, Stage},
};

/// The reasons not to start an attempt on the current votes, either automatically or on an operator's request.
pub fn refusals(
    view: &View,
    name: &ClusterName,
    request: Option<&OperatorRequest>,
) -> Vec<Refusal> {
    let Some(case) = Case::of(view, name) else {
        return vec![Refusal::NoPrimary { why: format!("there is no cluster {name}") }];
    };
    let Case { cluster, .. } = case;
    if let Some(who) =
        crate::decide::rules::server::owner::replaced(case).and(case.seen.rival.clone())
    {
        return vec![Refusal::Replaced { who }];
    }
    if let Some(successor) = crate::decide::rules::detection::successor::find(case) {
        return vec![successor.refusal()];
    }
    if let Some((request, plan)) =
        request.and_then(|request| Some((request, request.switchover.as_ref()?)))
    {
        return switchover::refusals(case, request, plan);
    }
    let replaced = request
        .and_then(|request| replace::decide(case, Some(request)))
        .map(|it| it.err().unwrap_or_default());
    let superseded = request
        .and_then(|request| superseding(case, request))
        .map(|(_, request)| gate::overriding(case, &request));
    if let Some(refusals) = replaced.into_iter().chain(superseded).min_by_key(|it| !it.is_empty()) {
        return refusals;
    }
    let mut out = gate::own_doubts(view);
    let mut alive = gate::dead(case, request);
    if alive.is_empty() && request.is_none() {
        alive.extend(gate::returned(case));
    }
    out.extend(alive);
    out.extend(gate::agreed(case, request));
    if cluster.primary().is_some() {
        out.extend(gate::feasible(case, Fault::Present, request));
    }
    if out.is_empty() && request.is_none() {
        out.extend(prospect::too_early(case));
    }
    out
}

/// An attempt without progress for this long yields to an operator's failover.
const STANDSTILL: Micros = Micros(5_000_000);

/// The cause with which an operator's failover may supersede the open one, and the request as it applies. `None`: the
/// open failover may still succeed, or only `conclave abandon` can end it.
pub(crate) fn superseding(
    case: Case<'_>,
    request: &OperatorRequest,
) -> Option<(Cause, OperatorRequest)> {
    let Case { view, cluster, seen } = case;
    let open = cluster.attempt.as_ref().filter(|_| request.switchover.is_none())?;
    // The operator may speak of the first primary, and not of a candidate that has become one.
    let request = OperatorRequest {
        asserted_dead: request.asserted_dead && cluster.primary_terms.len() == 1,
        ..request.clone()
    };
    let stands_still = view.now.since(seen.progress_at) >= STANDSTILL;
    let adds_a_word = request.asserted_dead && !open.opening.asserted_dead
        || request.accepts_loss && !open.opening.accepts_loss;
    let cannot_succeed = match &open.stage {
        Stage::Promote { entry } | Stage::Repoint { entry } => {
            let is_lost = stands_still && case.facts(&entry.election.candidate).is_none();
            return is_lost
                .then(|| (Cause::CandidateLost { superseded: open.id.clone() }, request));
        }
        Stage::Freeze => stands_still || adds_a_word,
        Stage::Recover { .. } => stands_still,
        Stage::Undo { .. } => true,
    };
    // Only the open attempt's steps show which servers a switchover has repointed.
    let is_failover = open.opening.cause.switchover().is_none() && cluster.stepped_down().is_none();
    (cannot_succeed && is_failover).then_some((Cause::Manual, request))
}

/// Whether a refusal could rest on a probe or an audit that began before `since`. The operator may have removed its
/// cause just before the request, or the previous switchover may have just ended.
pub fn awaits_probes(view: &View, name: &ClusterName, since: Mono) -> bool {
    Case::of(view, name).is_some_and(|case| {
        // The managers begin to ping a new primary only after its promotion.
        let mut votes =
            case.seen.tally.iter().flat_map(|it| it.ballots.values()).map(|it| &it.ballot);
        votes.any(|it| it.answer == Answer::Unknown && it.evidence == Evidence::NotProbed)
            || case.reached().iter().any(|server| {
                case.seen.observations[server].at < since
                    || is_hindered_by_audit_before(case, server, since)
            })
    })
}

/// Whether a replica has a blocker that can refuse a request, and the audit that found it began before `since`.
fn is_hindered_by_audit_before(
    case: Case<'_>,
    name: &crate::model::ServerName,
    since: crate::model::Mono,
) -> bool {
    let Some(audit) = case.seen.audits.get(name) else { return false };
    let is_older = |blocker: &crate::model::Blocker| {
        let has_older_setup = audit.setup.as_ref().is_some_and(|(at, _)| *at < since);
        matches!(blocker, crate::model::Blocker::Blocked { .. }) && audit.began() < since
            || matches!(
                blocker,
                crate::model::Blocker::Login { .. } | crate::model::Blocker::Setting { .. }
            ) && has_older_setup
    };
    !case.cluster.is_primary(name)
        && crate::decide::rules::server::check::blockers(case, name).iter().any(is_older)
}
