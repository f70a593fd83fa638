//! The record of a cluster's last-failover interval. [`crate::decide::rules::failover::interval`] measures it.

use serde::{Deserialize, Serialize};

use super::{ClusterState, Reply, apply::Applied};
use crate::model::{Epoch, Rejection};

/// The failover that has begun the running interval.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LastFailover {
    /// Its epoch.
    pub epoch: Epoch,
    /// [`super::GroupState::clock_ms`] at its point of no return.
    pub at_ms: u64,
    /// The time since then that leaders have recorded for this cluster alone.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub noted_ms: u64,
}

fn is_zero(ms: &u64) -> bool {
    *ms == 0
}

impl LastFailover {
    /// A failover that passes its point of no return now.
    pub fn begun(epoch: Epoch, clock_ms: u64) -> Self {
        Self { epoch, at_ms: clock_ms, noted_ms: 0 }
    }

    /// The time since the failover, as far as it is on record.
    pub fn passed_ms(&self, clock_ms: u64) -> u64 {
        clock_ms.saturating_sub(self.at_ms).saturating_add(self.noted_ms)
    }
}

impl ClusterState {
    /// The length of a whole interval.
    pub fn interval_ms(&self) -> u64 {
        self.definition.policy.last_failover_minutes.saturating_mul(60_000)
    }

    /// The rest of the interval by the record, which lags behind the real time. Zero: the interval is over.
    pub fn interval_left_ms(&self, clock_ms: u64) -> u64 {
        let left =
            |last: &LastFailover| self.interval_ms().saturating_sub(last.passed_ms(clock_ms));
        self.last_failover.as_ref().map_or(0, left)
    }

    /// A command that has waited in a log, or that comes twice, adds nothing.
    pub(super) fn note_interval(&mut self, epoch: Epoch, passed_ms: u64, clock_ms: u64) -> Applied {
        let Some(last) = self.last_failover.as_mut().filter(|it| it.epoch == epoch) else {
            let why = format!("the last-failover interval of epoch {epoch} has ended");
            return Err(Rejection::NotNow { why });
        };
        last.noted_ms += passed_ms.saturating_sub(last.passed_ms(clock_ms));
        Ok(Reply::Ok)
    }
}
