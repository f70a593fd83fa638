//! A cluster's routine in status.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// An operator's request that takes several steps.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct RoutineDocument {
    /// `cluster_harden`, `cluster_restart`, `cluster_purge`, `rotate_passwords`, `server_add`, `server_remove`, `host_replace`, `rejoin` or `drill`.
    pub kind: String,
    /// The operator.
    pub by: String,
    /// The time of the request, in milliseconds since 1970.
    pub began_wall_ms: u64,
    /// The routine has ended.
    pub is_over: bool,
    /// The present step, as a sentence.
    pub step: Option<String>,
    /// The cause of its wait.
    pub waits_for: Option<String>,
    /// The drained server on which the operator's command is due.
    pub handed_over: Option<String>,
    /// Why the routine has failed, or was cancelled.
    pub error: Option<String>,
}
