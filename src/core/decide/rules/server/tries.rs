//! Counts the failed runs of a step.

use crate::model::StepRecord;

/// Failed runs at the end of a step's record, whether or not another one is under way.
pub(crate) fn failures(step: &StepRecord) -> usize {
    let failed = |run: &&crate::model::StepRun| {
        run.outcome.as_ref().is_some_and(|outcome| outcome.evidence().is_none())
    };
    let is_under_way = |run: &&crate::model::StepRun| run.outcome.is_none();
    step.runs.iter().rev().skip_while(is_under_way).take_while(failed).count()
}
