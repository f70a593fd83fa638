//! Keeps every goal from starting an applier that a person holds, and from changing that replica's rows in another way.

use super::next::Next;
use crate::{
    decide::StepOrder,
    model::{Applier, ServerFacts, StepKind},
    ports::{Adjustment, SqlAction},
};

/// Why a step cannot reach its goal.
pub(in crate::step) const HELD: &str = "a person holds its applier";

/// Whether this probe shows a hold that the leader did not know when it gave the order. `was_applying`: the applier ran at the
/// run's last probe, or an earlier run has found it held, and this run has sent no statement since.
pub(in crate::step) fn is_shown(
    order: &StepOrder,
    facts: &ServerFacts,
    was_applying: bool,
) -> bool {
    let is_off = facts.replica.as_ref().is_some_and(|link| link.applier == Applier::Off);
    // On the other servers a step's own statement may set a limit, at which the applier stops by itself.
    let has_no_own_limit = !facts.goes_by_place() && !facts.has_one_channel();
    has_no_own_limit
        && !matches!(order.record.goal, StepKind::Rebuild { .. })
        && (facts.until().is_some()
            || was_applying
                && is_off
                && facts.rescue.is_none()
                && (order.is_repair || !order.step_options.overrides_stop))
}

/// What remains of a goal's next action on a held replica. Its receiver may run, and may get another source.
pub(super) fn limit(order: &StepOrder, facts: &ServerFacts, next: Next) -> Next {
    let needs_applier = matches!(
        order.record.goal,
        StepKind::CatchUp { .. }
            | StepKind::Apply { .. }
            | StepKind::Rescue { .. }
            | StepKind::Overtake
            | StepKind::Relink { .. }
            | StepKind::Rebuild { .. }
    );
    match next {
        Next::Met => next,
        _ if needs_applier => Next::Held,
        Next::Act(SqlAction::StartReplica) if facts.is_receiver_off() => {
            Next::Act(SqlAction::StartReceiver)
        }
        Next::Act(
            SqlAction::StartReplica
            | SqlAction::StartApplier
            | SqlAction::ReadUntil { .. }
            | SqlAction::StartRescued
            | SqlAction::Adjust { change: Adjustment::StartAtFiltered },
        ) => Next::Held,
        next => next,
    }
}
