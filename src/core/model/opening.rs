//! Why an attempt was started, by which operator, and on which votes.

use serde::{Deserialize, Serialize};

use super::{FailoverId, Micros, ServerName, Switchover, Tally};

/// Who caused something, as the record names them.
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

/// Why an attempt was opened.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "kind", rename_all = "snake_case")]
pub enum Cause {
    /// A majority of ballots said Down and no replica heard the primary.
    PrimaryDown,
    /// The primary restarted and the policy says to fail over.
    PrimaryRestarted,
    /// Managers reach the primary, and too few of its ackers do: nothing that is written there is
    /// acknowledged.
    AckersLost,
    /// The candidate of an attempt past entry 9 was lost.
    CandidateLost {
        /// The superseded attempt.
        superseded: FailoverId,
    },
    /// The candidate of an open attempt runs, but its promotion was stuck. It goes on as a replica.
    CandidateReplaced {
        /// The superseded attempt.
        superseded: FailoverId,
        /// Its candidate.
        server: ServerName,
        /// What its promotion was stuck at, for people.
        why: String,
    },
    /// A majority of ballots said that the primary answers and cannot commit.
    PrimaryStalled,
    /// An operator asked for it.
    Manual,
    /// An operator asked for another primary while this one is well.
    Switchover {
        /// What was asked for.
        plan: Switchover,
    },
}

impl Cause {
    /// What was asked for, if it is a planned switchover.
    pub fn switchover(&self) -> Option<&Switchover> {
        let Cause::Switchover { plan } = self else { return None };
        Some(plan)
    }
}

/// What was known and asked for when an attempt was opened.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Opening {
    /// Why.
    pub cause: Cause,
    /// By whom.
    pub actor: Actor,
    /// The ballots.
    pub tally: Tally,
    /// Candidate that an operator asked for.
    pub wanted: Option<ServerName>,
    /// An operator vouches that the old primary is dead; counts as a confirmed fence.
    pub asserted_dead: bool,
    /// The last-failover interval was waived by an operator.
    pub interval_waived: bool,
    /// The new primary is left read-only, and the cluster paused until its operators resume it.
    #[serde(default, skip_serializing_if = "super::is_no")]
    pub leaves_read_only: bool,
    /// From the first unanswered ping to the opening, as the leader measured it.
    pub detected_us: Micros,
    /// From the leader's first question in this doubt to the opening, part of `detected_us`.
    pub verdict_us: Micros,
    /// Group time when opened.
    pub at_ms: u64,
    /// Leader's wall clock when opened, milliseconds since 1970; for people only.
    pub wall_ms: u64,
}
