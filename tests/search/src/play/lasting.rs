//! Judges a fault that stays: no lost host returns, and the operator gives at most one command.

use super::Play;
use crate::{
    Operation, Statement,
    remedy::{Resolve, Task},
};

/// A crashed primary's unit waits for up to 30 s, and a repair task may pause before its next try.
const RETURN_MS: u64 = 45_000;

/// After this time without writes the operator reads status.
const CALL_MS: u64 = 20_000;

impl Play<'_> {
    /// Returns whether writes are back.
    pub(super) fn judge_lasting(&mut self, struck: u64) -> Result<bool, String> {
        // The operator's own work has stopped a server, and the operator ends that work.
        self.do_job(usize::MAX)?;
        if self.writes_return(struck, CALL_MS) {
            return Ok(true);
        }
        let tasks = self.tasks("", Resolve::Commands, false);
        if let Some(task) = tasks.into_iter().rfind(|it| matches!(it, Task::Command(_))) {
            self.outcome.remedies.push(format!("{task:?}"));
            self.work(task)?;
        }
        let is_back = self.writes_return(struck, RETURN_MS);
        let codes: Vec<String> = self.status().reasons.into_iter().map(|it| it.code).collect();
        if !is_back && self.are_hosts_enough() && !self.is_limit(&codes) {
            let how =
                format!("no writes after {:?}; status shows {codes:?}", self.outcome.remedies);
            self.broken(Statement::OneCommand, how);
        }
        Ok(is_back)
    }

    /// The cases of docs/reference/limits.md in which the managers cannot prove that no write is missing.
    fn is_limit(&self, codes: &[String]) -> bool {
        let has = |code: &str| codes.iter().any(|it| it == code);
        let has_restarted_acker = self.story.job.is_some() && has("gate.no_coverage");
        // The unit of a new primary waits for the managers only a moment after its promotion.
        let has_missed_rewind = matches!(self.story.operation, Some((Operation::Switchover, ..)))
            && (has("gate.too_few_ackers") || has("problem.errant"))
            && !has("gate.no_coverage");
        let has_older_format =
            self.story.cluster.is_upgrading && has("problem.former") && has("gate.no_coverage");
        !self.lost.is_empty() && (has_restarted_acker || has_missed_rewind || has_older_format)
    }

    /// Whether the hosts that are not lost have the servers that the mode needs. No trigger takes an acknowledged write from them.
    pub(super) fn are_hosts_enough(&self) -> bool {
        let cluster = self.story.cluster;
        cluster.servers - self.lost.len() >= if cluster.has_witnesses { 1 } else { 2 }
    }
}
