//! Refusals, rejections and problems as values. Each has the same code and sentence in commands, logs and reports.

mod codes;
mod note;
mod problem;
mod refusal;

use serde::{Deserialize, Serialize};

pub use self::{note::Note, problem::Problem, refusal::Refusal};
use super::Epoch;

/// Why the state machine did not take a command. Nothing was changed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[serde(tag = "code", rename_all = "snake_case")]
pub enum Rejection {
    /// No such cluster.
    #[error("there is no cluster {cluster}")]
    NoSuchCluster { cluster: String },
    /// The command was made for another epoch.
    #[error("the request was made for epoch {wanted}, but the cluster is now in epoch {found}")]
    WrongEpoch { wanted: Epoch, found: Epoch },
    /// The command needs an open attempt, or another stage of it.
    #[error("the failover or switchover is in the wrong stage for this request: {why}")]
    WrongStage { why: String },
    /// No such step, or it may not begin or end now.
    #[error("step {step}: {why}")]
    WrongStep { step: String, why: String },
    /// A newer leader has begun this step.
    #[error("a newer leader (term {newest}) has taken over from the leader of term {found}")]
    StaleTerm { found: u64, newest: u64 },
    /// The gate's rules that the state alone can check.
    #[error("{}", .refusal.sentence())]
    Refused { refusal: Refusal },
    /// The definition breaks rules.
    #[error("the cluster configuration has errors: {}", .mistakes.join("; "))]
    BadDefinition { mistakes: Vec<String> },
    /// The change would not be safe now.
    #[error("{why}")]
    NotNow { why: String },
}

/// A time to wait, in seconds, as people count it: `45 s`, `12 min`, `7 h 12 min`. Never less than
/// it is.
pub fn left(seconds: u64) -> String {
    let minutes = seconds.div_ceil(60);
    match (seconds, minutes) {
        (0..120, _) => format!("{seconds} s"),
        (120.., 0..60) => format!("{minutes} min"),
        (120.., 60..) => format!("{} h {} min", minutes / 60, minutes % 60),
    }
}
