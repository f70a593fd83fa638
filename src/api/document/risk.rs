//! The premises that a cluster does not meet.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// A premise of a guarantee that is false, or that the managers could not check.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[non_exhaustive]
pub struct RiskDocument {
    /// The code of the check, such as `read_only_boot`.
    pub check: String,
    /// The server.
    pub server: String,
    /// Whether the premise is known to be false.
    pub is_certain: bool,
}
