//! A proxy in status and in the dry run of a switchover.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// One `conclave proxy`, by its newest report.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct ProxyDocument {
    /// Its name.
    pub name: String,
    /// The version of its program.
    pub version: String,
    /// The primary that it knows.
    pub primary: Option<String>,
    /// The sessions on its writer port.
    pub writers: u64,
    /// The sessions on its reader port.
    pub readers: u64,
    /// The writers with an open transaction.
    pub transactions: u64,
    /// The writers that a switchover would close, by the state that keeps them on their server.
    pub unmovable: BTreeMap<String, u64>,
    /// The first few of those writers. The proxy's own route `/sessions` lists all.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub unmovable_sessions: Vec<String>,
    /// The further writers that have called a stored program or set a user variable. A switchover closes those whose state cannot be copied.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub uncertain: Option<u64>,
    /// The first few accounts, each with a driver, that use no TLS and have not sent their password. A new primary may refuse them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub cached_logins: Vec<String>,
    /// How long it has not reported; missing: it reports. A switchover does not wait for a silent proxy.
    pub silent_s: Option<u64>,
}
