//! One line of `conclave events`.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// One change of the status.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ChangeDocument {
    /// When the change was seen, in milliseconds since 1970.
    pub wall_ms: u64,
    /// The cluster; null: the change is about the managers.
    pub cluster: Option<String>,
    /// The server or the witness; null: none, or more than one.
    pub server: Option<String>,
    /// A stable code, such as `primary.changed`.
    pub code: String,
    /// The change, for people.
    pub sentence: String,
}
