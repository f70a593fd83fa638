//! An operator's stop of mysqld, as the fence has found it in systemd.

use super::{Attempt, StepEvidence};

/// The request that systemd had for the old primary's unit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OrderlyStop {
    /// mysqld is to stay down.
    Stop,
    /// mysqld is to start again.
    Restart,
}

impl OrderlyStop {
    /// The line that the fence prints.
    pub const fn token(self) -> &'static str {
        match self {
            Self::Stop => "systemd-request=stop",
            Self::Restart => "systemd-request=restart",
        }
    }
}

impl Attempt {
    /// The host keeps the finding of the fence's first run, and each later run repeats it.
    pub fn orderly_stop(&self) -> Option<OrderlyStop> {
        let fence = self.fences().find(|step| step.target == self.old_primary)?;
        let outcomes = fence.runs.iter().filter_map(|run| run.outcome.as_ref());
        // A fence proves nothing while an operator moves the data directory, but its output still has the token.
        let texts = outcomes.filter_map(|outcome| match outcome.evidence() {
            Some(StepEvidence::Host { text }) => Some(text.as_str()),
            _ => outcome.why(),
        });
        texts.flat_map(str::lines).find_map(|line| {
            [OrderlyStop::Stop, OrderlyStop::Restart].into_iter().find(|it| it.token() == line)
        })
    }
}
