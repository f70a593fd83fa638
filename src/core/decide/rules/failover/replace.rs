//! Replaces a candidate whose promotion is stuck, by an attempt in the next epoch.
//!
//! The candidate runs, so it is not killed. The new attempt takes its lock, reads it back as read-only, and
//! goes on with it as a replica (safety invariant 9). Without GTIDs it is replaced only if it has taken no write.

use super::{gate, prospect, stage, stuck};
use crate::{
    decide::{
        case::Case,
        rules::server::{fault::Fault, places},
        view::{ClusterView, OperatorRequest},
    },
    model::{
        Actor, Attempt, Cause, HookEvent, Micros, Nonce, Obstacle, Opening, Publication, Receiver,
        Refusal, Tally,
    },
    state::{ClusterState, Command},
};

/// The command that replaces the candidate, for the group or for an operator's `request`; or the reasons against it.
/// `None` if no attempt is stuck in a way that another candidate could end.
pub fn decide(
    case: Case<'_>,
    request: Option<&OperatorRequest>,
) -> Option<Result<Command, Vec<Refusal>>> {
    let Case { view, cluster, seen } = case;
    let attempt = cluster.attempt.as_ref()?;
    let candidate = attempt.replaceable_candidate()?;
    // One that does not answer is a matter for the ballots.
    let facts = case.facts(candidate)?;
    // `read_only` alone does not stop a privileged client that has found the candidate open.
    let may_be_open =
        cluster.primary_term().is_some_and(|it| it.primary == *candidate && it.may_be_open);
    if may_be_open && !facts.has_super_read_only() && (!facts.read_only || is_announced(attempt)) {
        return None;
    }
    let stuck = match request {
        Some(_) => stuck::find_for_operator(view, seen, attempt),
        None => stuck::find(view, seen, attempt),
    }?;
    let was_asked_for =
        attempt.opening.wanted.is_some() && attempt.stage.point_of_no_return().is_none();
    let ends_in_conflict = cluster.definition.policy.stop_on_conflict
        && stuck.step.runs.iter().any(|run| run.obstacle() == Some(Obstacle::Applier));
    let is_automatic = !was_asked_for
        && !cluster.was_replaced(candidate)
        && stuck::has_had_its_chance(view, seen, stuck.step, cluster.members.keys())
        && !ends_in_conflict
        && !is_held_by_a_person(cluster, seen, attempt);
    if !request.map_or(is_automatic, |request| request.switchover.is_none()) {
        return None;
    }
    let why = format!("{} on {}: {}", stuck.step.goal.code(), stuck.step.target, stuck.why);
    let cause =
        Cause::CandidateReplaced { superseded: attempt.id.clone(), server: candidate.clone(), why };
    let opening = opening(case, (attempt, cause), request);
    // The rules for a failover are asked about the state as it would be.
    let mut next = cluster.clone();
    next.open(cluster.epoch, opening.clone(), Vec::new(), view.group.clock_ms, view.term?).ok()?;
    if places::has_own_writes(&next, &facts.executed) {
        return None;
    }
    let after = Case { cluster: &next, ..case };
    let asked = OperatorRequest {
        actor: opening.actor.clone(),
        wanted: opening.wanted.clone(),
        asserted_dead: opening.asserted_dead,
        interval_waived: true,
        leaves_read_only: opening.leaves_read_only,
        accepts_loss: opening.accepts_loss,
        switchover: None,
    };
    let mut refusals = gate::own_doubts(view);
    refusals.extend(gate::feasible(after, Fault::Present, Some(&asked)));
    let field = prospect::field(after, (&asked).into());
    if let Some(best) = &field.best {
        if best == candidate || request.is_none() && next.was_replaced(best) {
            let why =
                format!("its promotion is stuck ({}); choose another server with --to", stuck.why);
            refusals.push(Refusal::CandidateRefused { server: best.clone(), why });
        }
        refusals.extend(prospect::not_ready(after, &field).filter(|_| request.is_none()));
    }
    Some(match refusals.is_empty() {
        false => Err(refusals),
        true => Ok(Command::OpenAttempt {
            cluster: cluster.definition.name.clone(),
            expected: cluster.epoch,
            opening: Box::new(opening),
            steps: stage::freeze(&next),
        }),
    })
}

/// A person has started a stopped receiver of a revoked primary. That keeps any candidate closed, and the
/// managers do not work against the person.
pub(crate) fn is_held_by_a_person(
    cluster: &ClusterState,
    seen: &ClusterView,
    attempt: &Attempt,
) -> bool {
    let revoked = attempt.revokes.iter().filter_map(|it| cluster.definition.server(&it.primary));
    let revoked: Vec<(&str, u16)> = revoked.map(|server| (&*server.host, server.port)).collect();
    let frozen = attempt.frozen().into_keys();
    let mut links = frozen.filter_map(|name| seen.answer_if_up(&name)?.replica.as_ref());
    attempt.stage.point_of_no_return().is_some()
        && links.any(|link| {
            link.receiver != Receiver::Off
                && revoked.contains(&(&*link.source_host, link.source_port))
        })
}

/// Whether a hook or the VIP may have sent clients to the candidate.
fn is_announced(attempt: &Attempt) -> bool {
    attempt.steps.iter().filter(|step| !step.runs.is_empty()).any(|step| {
        step.goal.hook().is_some_and(|call| call.event == HookEvent::Promoting)
            || matches!(step.goal.publication(), Some(Publication::Publish(_)))
    })
}

fn opening(
    case: Case<'_>,
    (attempt, cause): (&Attempt, Cause),
    request: Option<&OperatorRequest>,
) -> Opening {
    let Case { view, cluster, .. } = case;
    let primary = cluster.primary().unwrap_or(&attempt.old_primary);
    let no_ballots = || Tally {
        primary: primary.clone(),
        epoch: cluster.epoch,
        nonce: Nonce(0),
        voters: view.voters.clone(),
        ballots: Default::default(),
    };
    Opening {
        cause,
        actor: request.map_or(Actor::Group, |request| request.actor.clone()),
        tally: case
            .seen
            .tally
            .clone()
            .filter(|tally| tally.primary == *primary)
            .unwrap_or_else(no_ballots),
        wanted: request.and_then(|request| request.wanted.clone()),
        // The operator spoke of the first primary, and not of a candidate that has become one.
        asserted_dead: attempt.opening.asserted_dead
            && attempt.stage.point_of_no_return().is_none(),
        accepts_loss: attempt.opening.accepts_loss && attempt.stage.point_of_no_return().is_none()
            || request.is_some_and(|request| request.accepts_loss),
        interval_waived: attempt.opening.interval_waived,
        leaves_read_only: attempt.opening.leaves_read_only,
        detected_us: Micros(0),
        verdict_us: Micros(0),
        at_ms: view.group.clock_ms,
        wall_ms: view.wall_ms,
    }
}
