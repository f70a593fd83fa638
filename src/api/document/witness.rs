//! A binlog witness in status.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// One binlog witness, by its newest answer.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct WitnessDocument {
    /// Its name.
    pub name: String,
    /// `host:port`.
    pub address: String,
    /// `acknowledging`, `copying`, `sealed`, `stopped`, `unreachable` or `leaving`.
    pub state: String,
    /// The durable end of its copy in the primary's binlog, as `file:position`; missing: it does not answer, or has no copy.
    pub position: Option<String>,
    /// The primary's transactions that it lacks; missing: not known.
    pub lag_transactions: Option<u64>,
    /// The size of its files of this cluster; missing: it does not answer.
    pub disk_bytes: Option<u64>,
    /// The free space on its disk, which all its clusters share; missing: it does not answer.
    pub free_bytes: Option<u64>,
    /// The version of its program; missing: it does not answer.
    pub version: Option<String>,
}
