//! Rules that several goals share for a replication channel and its applier.

use super::next::{Next, Run};
use crate::{
    decide::{LastWrites, StepOrder},
    model::{Applier, Family, Micros, ReplicaFacts, ServerFacts},
    ports::SqlAction,
};

/// How long a receiver may wait for the last writes of a read-only primary. A replica that lags far behind is not
/// needed for those writes, but it must stop reading. The candidate's receiver waits without this limit.
const LAST_WRITES: Micros = Micros(2_000_000);

/// An applier that has reported no work for this long is idle, and has not merely just started.
const IDLE: Micros = Micros(500_000);

/// Whether the replica has the last writes of a primary that is being made read-only, or need not wait for them.
pub(in crate::step) fn has_last_writes(order: &StepOrder, facts: &ServerFacts, run: &Run) -> bool {
    let is_in = |last: &LastWrites| {
        let mine = if last.executed { facts.executed.clone() } else { facts.received() };
        let is_vain = |since: Micros| !last.executed && since >= LAST_WRITES;
        let closed_with = run.closed_with.as_ref();
        closed_with.is_some_and(|(all, since)| all.is_subset(&mine) || is_vain(*since))
    };
    order.last_writes.as_ref().is_none_or(is_in)
}

/// Waits for the applier, or starts it.
pub(super) fn applying(replica: &ReplicaFacts) -> Next {
    match &replica.applier {
        Applier::On => Next::Wait,
        Applier::Off => Next::Act(SqlAction::StartApplier),
        Applier::Broken { code, text } => {
            Next::Impossible(format!("{} {code}: {text}", Applier::STOPPED))
        }
    }
}

/// Waits while a server with a single channel executes recovered transactions on that channel. `None`: this run copied
/// none, or all are executed.
pub(in crate::step) fn on_its_channel(facts: &ServerFacts, run: &Run) -> Option<Next> {
    let is_brought = matches!(run.last, Some(SqlAction::ApplyRescued { .. }));
    let replica = facts.replica.as_ref().filter(|_| is_brought && facts.has_one_channel())?;
    match &replica.applier {
        // The applier does not execute the events after the last transaction.
        Applier::On if facts.goes_by_place() && !replica.is_untold && run.waited >= IDLE => None,
        Applier::On => Some(Next::Wait),
        Applier::Broken { code, text } => {
            Some(Next::Impossible(format!("{} {code}: {text}", Applier::STOPPED)))
        }
        Applier::Off => None,
    }
}

/// Whether every complete transaction in the relay log is executed. MySQL 5.6 also counts a partial transaction as
/// received, and shows that no work is left only while its applier runs. So does MariaDB with file and position. These
/// servers count as caught up once this run has stopped the idle applier.
pub(super) fn is_level(replica: &ReplicaFacts, facts: &ServerFacts, run: &Run) -> bool {
    let is_vague = match facts.family() {
        Family::Mysql => facts.release() < (5, 7),
        Family::MariaDb => !replica.auto_position,
    };
    replica.is_applied(&facts.executed) || is_vague && run.last == Some(SqlAction::StopApplier)
}
