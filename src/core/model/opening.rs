//! Why an attempt was started, by which operator, and on which votes.

use serde::{Deserialize, Serialize};

use super::{FailoverId, Micros, ServerName, Switchover, Tally};

/// The originator of a change, as the record names it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "kind", rename_all = "snake_case")]
pub enum Actor {
    /// The group itself.
    Group,
    /// A person, by the name of the certificate or login they used.
    Operator {
        /// That name.
        name: String,
    },
}

impl Actor {
    /// The words after "by".
    pub fn words(&self) -> String {
        match self {
            Self::Group => "the group".into(),
            Self::Operator { name } => format!("operator {name}"),
        }
    }
}

/// Why an attempt was started.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "kind", rename_all = "snake_case")]
pub enum Cause {
    /// A majority voted that the primary is down, and no replica received from it.
    PrimaryDown,
    /// The primary restarted and the policy says to fail over.
    PrimaryRestarted,
    /// The managers reach the primary, but too few of its ackers do, so no write is acknowledged.
    AckersLost,
    /// The candidate of an attempt was lost after the point of no return.
    CandidateLost {
        /// The superseded attempt.
        superseded: FailoverId,
    },
    /// The candidate of an open attempt is running, but its promotion was stuck. It continues as a replica.
    CandidateReplaced {
        /// The superseded attempt.
        superseded: FailoverId,
        /// Its candidate.
        server: ServerName,
        /// Why its promotion was stuck, as a sentence.
        why: String,
    },
    /// A majority voted that the primary answers but cannot commit.
    PrimaryStalled,
    /// An operator asked for it.
    Manual,
    /// An operator asked to replace a healthy primary.
    Switchover {
        /// The switchover's options.
        plan: Switchover,
    },
}

impl Cause {
    /// The switchover's options, if the attempt is a switchover.
    pub fn switchover(&self) -> Option<&Switchover> {
        let Cause::Switchover { plan } = self else { return None };
        Some(plan)
    }
}

/// The cause, the evidence and the options with which an attempt began.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Opening {
    /// The cause.
    pub cause: Cause,
    /// The group or the operator that started the attempt.
    pub actor: Actor,
    /// The health votes.
    pub tally: Tally,
    /// Candidate that an operator asked for.
    pub wanted: Option<ServerName>,
    /// An operator asserts that the old primary is dead. This counts as a confirmed fence.
    pub asserted_dead: bool,
    /// The last-failover interval was waived by an operator.
    pub interval_waived: bool,
    /// The new primary is left read-only, and the cluster paused until its operators resume it.
    #[serde(default, skip_serializing_if = "super::is_no")]
    pub leaves_read_only: bool,
    /// An operator accepts that the failover may lose acknowledged writes.
    #[serde(default, skip_serializing_if = "super::is_no")]
    pub accepts_loss: bool,
    /// From the first unanswered ping to the start of the attempt, as the leader measured it.
    pub detected_us: Micros,
    /// From the leader's first request for votes on this suspicion to the start of the attempt. Part of `detected_us`.
    pub verdict_us: Micros,
    /// [`crate::state::GroupState::clock_ms`] when the attempt began. No rule reads it.
    pub at_ms: u64,
    /// The leader's wall clock when the attempt began, in milliseconds since 1970.
    pub wall_ms: u64,
}
