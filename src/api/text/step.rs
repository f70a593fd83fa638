//! A step of a failover or a repair, on one line.

use super::safe::safe;
use crate::api::{
    document::{ProgressDocument, StepDocument},
    kind::{ProgressUnit, StepState},
};

/// The state of a step, for people. A step that needed no change is done too.
pub(super) fn state(code: &str) -> &str {
    match StepState::of(code) {
        Some(StepState::FoundDone) => StepState::Done.code(),
        _ => code,
    }
}

/// A step in one line.
pub fn one_step(step: &StepDocument) -> String {
    let last = step.runs.last();
    let more = match (step.step_state(), last) {
        (Some(StepState::Failed | StepState::Unknown), Some(run)) => format!(" ({})", run.evidence),
        _ => String::new(),
    };
    let progress = step.progress.as_ref().map_or_else(String::new, progress);
    safe(&format!(
        "{} {}: {}{progress}{more}",
        step.id,
        state(&step.state),
        super::layout::abridged(&step.sentence)
    ))
}

/// ` (412 MB of 1024 MB copied, about 20 s left)`.
fn progress(progress: &ProgressDocument) -> String {
    let megabytes = |bytes: u64| format!("{} MB", bytes.div_ceil(1 << 20));
    let of = |count: fn(u64) -> String| {
        progress.of.map_or_else(String::new, |of| format!(" of {}", count(of)))
    };
    let done = match ProgressUnit::of(&progress.unit) {
        Some(ProgressUnit::Transactions) => {
            format!("{}{} transactions applied", progress.done, of(|count| count.to_string()))
        }
        Some(ProgressUnit::BytesRead) => format!("{} read", megabytes(progress.done)),
        Some(ProgressUnit::BytesExecuted) => {
            format!("{}{} applied", megabytes(progress.done), of(megabytes))
        }
        Some(ProgressUnit::BytesCopied) | None => {
            format!("{}{} copied", megabytes(progress.done), of(megabytes))
        }
    };
    let left = progress.left_s.filter(|_| progress.of != Some(progress.done));
    let left = left.map_or_else(String::new, |left_s| {
        format!(", about {} left", conclave_core::model::reason::left(left_s))
    });
    format!(" ({done}{left})")
}
