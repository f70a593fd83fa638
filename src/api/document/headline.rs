//! The first two lines of a cluster's status.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// How far a cluster is protected against the failure of its primary.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ProtectionDocument {
    /// `full`, `checking`, `partial`, `at_risk`, `changing`, `unknown` or `missing`. Only `full` means "protected".
    pub level: String,
    /// The level in the words that follow "app1 is".
    pub words: String,
    /// The reason as a code: `fails_over`, `awaits_probes`, `rejoin`, `loss`, `publisher`, `rows_in_doubt`, `set_aside`, `refused`, `unchecked`, `too_large`, `risk`, `primary_silent`, `outage`,
    /// `no_failover`, `commits_hang`, `primary_down`, `no_primary`, `attempt`, `leader_silent` or `no_quorum`.
    pub reason: String,
    /// The reason as a clause.
    pub why: String,
}

/// The one cause that an operator must know first.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Headline {
    /// The kind of cause.
    pub situation: Situation,
    /// The cause, as a clause.
    pub cause: String,
    /// The operator's next action, in sentences.
    pub remedy: String,
    /// The actions in that remedy, in its order.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub actions: Vec<super::ActionDocument>,
    /// The command in that remedy; absent if the remedy needs a repair or a choice.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub command: Option<String>,
}

/// The kinds of [`Headline`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum Situation {
    /// The cluster has a critical problem.
    Outage,
    /// An operator has paused the cluster or drained a server.
    Maintenance,
    /// The servers lack the settings of the mode.
    Setup,
    /// Only the last-failover interval stands against a failover.
    Interval,
    /// The managers are taking a former primary or a quarantined server back.
    Healing = 5,
    /// Such a server returns only after an operator's act.
    Rejoin = 6,
    /// A kind that a later version has added.
    #[serde(other)]
    Other = 4,
}

/// The way on which a crashed primary becomes a replica again.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct WayBackDocument {
    /// The server.
    pub server: String,
    /// `rewind`, `copy` or `person`. A report has `start` for a start without a rewind, and never `person`.
    pub way: String,
    /// The size of a forecast copy; missing: no copy, or the size is not known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bytes: Option<u64>,
    /// The way and its reason, as a clause about the server.
    pub why: String,
}
