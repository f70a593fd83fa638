//! The step runner: lock, commit, act, read back, commit (safety invariants 2 and 6).
//!
//! The order matters and was model-checked: the lock is held *before* the beginning is committed, and the statements go
//! over that same connection. Once a newer leader holds the lock, no pending statement of an older leader can reach the
//! server.

pub mod copy;
mod examine;
pub mod goal;
mod hold;
mod host;
mod join;
mod journal;
mod look;
mod pause;
mod place;
pub mod publish;
mod pursue;
mod rescue;
mod rewind;
mod task;
#[cfg(test)]
mod tests;
mod witness;

pub use self::journal::End;

use self::{
    host::{run_hook, run_remote},
    join::both,
    journal::{begin, end, failed_at},
    look::glance,
};
use crate::{
    decide::StepOrder,
    model::{Micros, Mono, Obstacle, StepKind, StepOutcome},
    ports::{Clock, Mysql, PortError, Ports, Trouble},
};

/// Longest wait for a connection and the lock.
const LOCK: Micros = Micros(3_000_000);

/// Runs one step to its end and records it.
pub async fn run<P: Ports>(ports: &P, order: &StepOrder) -> End {
    let began = ports.clock().now();
    if order.record.goal.is_remote() || matches!(order.record.goal, StepKind::Rewind { .. }) {
        return run_remote(ports, order, began).await;
    }
    if let Some(call) = order.record.goal.hook() {
        return run_hook(ports, order, call, began).await;
    }
    if order.record.goal.destination().is_some() {
        return publish::run(ports, order, began).await;
    }
    if let StepKind::Hold { limit_ms } = order.record.goal {
        return hold::run(ports, order, limit_ms, began).await;
    }
    if let StepKind::Witness { task } = &order.record.goal {
        return witness::run(ports, order, task, began).await;
    }
    let deadline = began.plus(LOCK);
    if let StepKind::Task { task } = &order.record.goal {
        return task::run(ports, order, task, (began, deadline)).await;
    }
    if order.record.goal == StepKind::ReadLog {
        return match rescue::read(ports, order).await {
            Ok(outcome) => end(ports, order, began, outcome).await,
            Err(error) => End::NotBegun(error),
        };
    }
    let mut session = ports.mysql().lock(&order.place, order.token, deadline).await;
    let glance = glance(ports, order, session.as_mut().ok());
    let (begun, first) = both(begin(ports, order), glance).await;
    if let Err(error) = begun {
        return End::NotBegun(error);
    }
    let outcome = match session {
        Ok(session) => match &order.record.goal {
            StepKind::Examine { extra, suspicion } => {
                examine::run(ports, order, session, (extra, suspicion)).await
            }
            StepKind::ExamineCrash { relaxed } => {
                examine::crash(ports, order, session, *relaxed).await
            }
            _ => pursue::pursue(ports, order, session, (began, first)).await,
        },
        Err(error) => not_there(order, &error),
    };
    end(ports, order, began, outcome).await
}

/// Records that a run, which began at `began`, has ended with an unknown effect. It counts as a failed try.
pub async fn abandon<P: Ports>(ports: &P, order: &StepOrder, began: Mono, why: String) -> End {
    end(ports, order, began, StepOutcome::Unknown { why }).await
}

/// The outcome of a step that could not connect to its server or take the lock.
fn not_there(order: &StepOrder, error: &PortError) -> StepOutcome {
    match matches!(error.trouble, Trouble::Refused | Trouble::Silent) {
        true => failed_at(order, Obstacle::Down, error.to_string()),
        false => StepOutcome::failed(error.to_string()),
    }
}
