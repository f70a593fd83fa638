//! Runs a routine's own step. As for every step, the server's lock is held before the beginning is committed.

use super::journal::{End, begin, bounded, end, stalled};
use crate::{
    decide::StepOrder,
    model::{Mono, StepEvidence, StepOutcome, Task},
    ports::{Mysql, Ports},
};

pub(super) async fn run<P: Ports>(
    ports: &P,
    order: &StepOrder,
    task: &Task,
    (began, deadline): (Mono, Mono),
) -> End {
    let session = match task.needs_lock() {
        true => ports.mysql().lock(&order.place, order.token, deadline).await.map(Some),
        false => Ok(None),
    };
    if let Err(error) = begin(ports, order).await {
        return End::NotBegun(error);
    }
    let outcome = match session {
        Err(error) => StepOutcome::failed(error.why),
        Ok(_) if order.step_options.is_held && *task == Task::UseGtid => {
            StepOutcome::failed(super::goal::hold::HELD.to_owned()).at_hold()
        }
        Ok(_) if ports.has_stalled_since(began) => stalled(),
        Ok(session) => match ports.perform((&order.place, order.token), task, session).await {
            Ok(notes) => StepOutcome::Done {
                evidence: StepEvidence::Host { text: bounded(&notes.join("\n")) },
            },
            Err(error) => StepOutcome::failed(error.why),
        },
    };
    end(ports, order, began, outcome).await
}
