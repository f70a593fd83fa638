//! The premises that a cluster does not meet.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// A premise of a guarantee that is false, or that the managers could not check.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct RiskDocument {
    /// The code of the check, such as `read_only_boot`.
    pub check: String,
    /// The server.
    pub server: String,
    /// Whether the premise is known to be false.
    pub is_certain: bool,
}

/// A check that a server fails, or whose result is not known. A check without a finding is true.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct CheckFinding {
    /// The code of the check; `conclave explain CODE` describes it.
    pub check: String,
    /// The server.
    pub server: String,
    /// `failed`, `not_known`, `note`, or `awaited` while the first audit of the server runs.
    pub state: String,
    /// The requirement or the fault, with the value or the error that the managers have found.
    pub evidence: String,
    /// The age of that evidence in seconds; missing: the answering manager has none of its own.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub age_s: Option<u64>,
    /// The operator's next action; empty: none.
    pub remedy: String,
}

impl CheckFinding {
    pub(crate) const FAILED: &str = "failed";
    pub(crate) const NOT_KNOWN: &str = "not_known";
    pub(crate) const AWAITED: &str = "awaited";
}
