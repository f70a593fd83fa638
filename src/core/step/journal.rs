//! Commits the beginning and the end of a step, and builds the messages for its failures.

use crate::{
    decide::StepOrder,
    model::{Mono, Obstacle, ServerFacts, StepKind, StepOutcome, identity::is_successor},
    ports::{Certainty, Clock, Consensus, PortError, Ports, ProposeError, SqlAction},
    state::Command,
};

/// The record keeps this many characters of the reason for a failure.
const LONGEST_REASON: usize = 4000;

/// The result of running a step.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum End {
    /// The step's end is in the log.
    Recorded(StepOutcome),
    /// The beginning was not committed. Nothing was done.
    NotBegun(ProposeError),
    /// The end was not committed. The next leader probes the server again.
    NotRecorded(StepOutcome, ProposeError),
}

pub(super) async fn begin<P: Ports>(ports: &P, order: &StepOrder) -> Result<(), ProposeError> {
    let command =
        Command::BeginStep { cluster: order.place.cluster.clone(), step: order.record.id };
    ports.consensus().propose(command).await.map(drop)
}

pub(super) async fn end<P: Ports>(
    ports: &P,
    order: &StepOrder,
    began: Mono,
    mut outcome: StepOutcome,
) -> End {
    let now = ports.clock().now();
    // A reason may quote GTID sets, names and a server's error.
    if let StepOutcome::Failed { why, .. } | StepOutcome::Unknown { why } = &mut outcome
        && let Some((at, _)) = why.char_indices().nth(LONGEST_REASON)
    {
        why.replace_range(at.., "...");
    }
    let command = Command::EndStep {
        cluster: order.place.cluster.clone(),
        step: order.record.id,
        begun_in: order.token.term,
        outcome: outcome.clone(),
        took_us: now.since(began),
        at_us: order.opened_at.map(|opened| now.since(opened)),
    };
    match ports.consensus().propose(command).await {
        Ok(_) => End::Recorded(outcome),
        Err(error) => End::NotRecorded(outcome, error),
    }
}

/// A failed outcome. Only steps that fetch transactions or a copy record the obstacle.
pub(super) fn failed_at(order: &StepOrder, obstacle: Obstacle, why: String) -> StepOutcome {
    let gets = matches!(
        order.record.goal,
        StepKind::Rescue { .. } | StepKind::CatchUp { .. } | StepKind::Apply { .. }
    );
    let is_restarting =
        obstacle == Obstacle::Down && matches!(order.record.goal, StepKind::Rebuild { .. });
    StepOutcome::failed_at((gets || is_restarting).then_some(obstacle), why)
}

/// Whether this manager has stalled during one of the first steps of a failover. These steps rest on fresh probes, so
/// after a stall the leader must probe again (safety invariant 3).
pub(super) fn is_void<P: Ports>(ports: &P, order: &StepOrder, began: Mono) -> bool {
    let is_first = matches!(order.record.goal, StepKind::StopReceiver | StepKind::Fence { .. })
        || (order.record.goal.shuts() || order.record.goal.seals()) && !order.is_repair;
    is_first && ports.has_stalled_since(began)
}

pub(super) fn stalled() -> StepOutcome {
    let why =
        "this manager stalled before it could act, so its view of the server is out of date".into();
    StepOutcome::failed(why)
}

/// The outcome after a failed probe. Earlier actions of the run may or may not have taken effect.
pub(super) fn broken(acts: usize, error: &PortError) -> StepOutcome {
    match acts {
        0 => StepOutcome::failed(error.to_string()),
        1.. => StepOutcome::Unknown {
            why: format!("the statement was sent, but its result could not be checked: {error}"),
        },
    }
}

/// The error if another server answers at the address, for example after a DNS change. The step must not act on it.
pub(super) fn wrong_identity(order: &StepOrder, facts: &ServerFacts) -> Option<String> {
    let wanted = order.uuid.as_ref().filter(|uuid| **uuid != facts.uuid)?;
    // A rebuild hook restarts mysqld within the step.
    if matches!(order.record.goal, StepKind::Rebuild { .. }) && is_successor(&facts.uuid, wanted) {
        return None;
    }
    let (name, found) = (&order.place.server.name, &facts.uuid);
    Some(format!("expected {name} ({wanted}) at its address, found {found}"))
}

/// The record keeps the last kilobyte of a host's output.
pub(super) fn bounded(text: &str) -> String {
    let text = text.trim();
    let from = text.len().saturating_sub(1024);
    let from = (from..=text.len()).find(|at| text.is_char_boundary(*at)).unwrap_or(text.len());
    text[from..].to_owned()
}

pub(super) fn broken_act(action: &SqlAction, error: &PortError) -> StepOutcome {
    let why = format!("{action}: {error}");
    match error.certainty {
        Certainty::NotDone | Certainty::Done => StepOutcome::failed(why),
        Certainty::Unknown => StepOutcome::Unknown { why },
    }
}
