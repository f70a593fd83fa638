//! Rules that several goals share for a replication channel and its applier.

use super::next::{Next, Run};
use crate::{
    decide::{LastWrites, StepOrder},
    model::{Applier, Family, Micros, ReplicaFacts, ServerFacts},
    ports::SqlAction,
};

/// How long a receiver may go on waiting for the last writes of a primary that is closed: one that lags
/// far behind is not needed for them, but must not read on. The candidate's waits as long as it takes.
const LAST_WRITES: Micros = Micros(2_000_000);

/// An applier that has said for so long that it has nothing to do has not just been started.
const IDLE: Micros = Micros(500_000);

/// Whether it has the last writes of a primary that is being closed, or nobody waits for them.
pub(in crate::step) fn has_last_writes(order: &StepOrder, facts: &ServerFacts, run: &Run) -> bool {
    let is_in = |last: &LastWrites| {
        let mine = if last.executed { facts.executed.clone() } else { facts.received() };
        let is_vain = |since: Micros| !last.executed && since >= LAST_WRITES;
        let closed_with = run.closed_with.as_ref();
        closed_with.is_some_and(|(all, since)| all.is_subset(&mine) || is_vain(*since))
    };
    order.last_writes.as_ref().is_none_or(is_in)
}

/// Waiting for the applier, or starting it.
pub(super) fn applying(replica: &ReplicaFacts) -> Next {
    match &replica.applier {
        Applier::On => Next::Wait,
        Applier::Off => Next::Act(SqlAction::StartApplier),
        Applier::Broken { code, text } => {
            Next::Impossible(format!("{} {code}: {text}", Applier::STOPPED))
        }
    }
}

/// What was brought to a server with one channel is executed there; `None`: nothing was in this run, or all of
/// it is.
pub(in crate::step) fn on_its_channel(facts: &ServerFacts, run: &Run) -> Option<Next> {
    let is_brought = matches!(run.last, Some(SqlAction::ApplyRescued { .. }));
    let replica = facts.replica.as_ref().filter(|_| is_brought && facts.has_one_channel())?;
    match &replica.applier {
        // What comes behind the last transaction it does not execute.
        Applier::On if facts.goes_by_place() && !replica.is_untold && run.waited >= IDLE => None,
        Applier::On => Some(Next::Wait),
        Applier::Broken { code, text } => {
            Some(Next::Impossible(format!("{} {code}: {text}", Applier::STOPPED)))
        }
        Applier::Off => None,
    }
}

/// Every whole transaction in its relay log is executed. MySQL 5.6 counts half a one, too, and tells only
/// while its applier runs that nothing is left for that, as MariaDB does by file and position: it is stopped when
/// it is through.
pub(super) fn is_level(replica: &ReplicaFacts, facts: &ServerFacts, run: &Run) -> bool {
    let is_vague = match facts.family() {
        Family::Mysql => facts.release() < (5, 7),
        Family::MariaDb => !replica.auto_position,
    };
    replica.is_applied(&facts.executed) || is_vague && run.last == Some(SqlAction::StopApplier)
}
