//! The state of a publisher in status.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// One destination of a publisher, as the leader last found it.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct PublisherDocument {
    /// The publisher's name, or `NAME@ADDRESS` if it has several independent addresses.
    pub name: String,
    /// `consul`, `etcd`, `dns`, `webhook` or `proxysql`.
    pub kind: String,
    /// Whether the last comparison or repair succeeded; missing: there was none yet.
    pub is_working: Option<bool>,
    /// The primary that was last read back; missing: none was.
    pub primary: Option<String>,
    /// The readers that were last read back; empty: the publisher holds no readers.
    pub readers: Vec<String>,
    /// How often this leader has repaired another client's change.
    pub drifts: u64,
}
