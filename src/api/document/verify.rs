//! The documents of `conclave verify`.

use conclave_core::model::comparison::Instance;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The argument of a request for a pass.
#[derive(Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct VerifyRequest {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub server: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub schema: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub table: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rate: Option<u32>,
}

/// The progress of a pass of `conclave verify`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct PassDocument {
    /// The operator.
    pub by: String,
    /// The time of the request, in milliseconds since 1970.
    pub began_wall_ms: u64,
    /// The most megabytes per second that the pass reads on each server; 0: no limit.
    pub rate: u32,
    /// The pass has no fixed rate, and pauses as the servers' load demands.
    #[serde(default)]
    pub follows_load: bool,
    /// The share of the work that is done.
    pub percent: u64,
    /// The estimate of the remaining time; missing: there is none yet.
    pub left_s: Option<u64>,
    /// The tables that are done.
    pub done_tables: u64,
    /// All tables of the pass.
    pub all_tables: u64,
    /// The rows of tables with a key that were compared.
    pub rows: u64,
    /// The object that the pass has reached.
    pub at: Option<String>,
    /// The cause of its wait.
    pub waits_for: Option<String>,
}

/// A server's last pass over all schemas.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct LastPassDocument {
    /// Its end, in milliseconds since 1970.
    pub ended_wall_ms: u64,
    /// `equal`, `differs` or `incomplete`.
    pub result: String,
}

/// The output of `conclave verify -o json`. docs/operating/verify.md describes it.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct VerifyDocument {
    pub format: u32,
    pub cluster: String,
    pub primary: String,
    pub schema: Option<String>,
    pub table: Option<String>,
    pub result: VerifyResult,
    pub exit_code: u8,
    /// The entries of `verify_exclude` that apply.
    #[serde(default)]
    pub excluded: Vec<String>,
    /// The kinds of things that a pass leaves out on every server.
    #[serde(default)]
    pub not_compared: Vec<LeftOut>,
    /// The primary may lack rows that another server has.
    pub is_primary_in_doubt: bool,
    pub progress: PassDocument,
    pub ended_wall_ms: Option<u64>,
    pub error: Option<String>,
    pub servers: Vec<VerifiedServer>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct LeftOut {
    pub code: String,
    pub sentence: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum VerifyResult {
    Running,
    /// No difference was found, and no replicated row was left out.
    Equal,
    Differs,
    Incomplete,
    Stopped,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct VerifiedServer {
    pub name: String,
    pub result: VerifyResult,
    /// A difference concerns rows, and so counts against the server.
    #[serde(default)]
    pub rows_differ: bool,
    /// The reason why it was not compared to the end.
    pub absence: Option<String>,
    pub differences: Vec<VerifyFinding>,
    pub not_compared: Vec<VerifyFinding>,
    /// The findings that the two lists have no room for.
    pub unlisted: u64,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct VerifyFinding {
    /// The object's kind and name in one text.
    pub object: String,
    pub kind: String,
    pub schema: String,
    pub name: String,
    pub code: String,
    pub sentence: String,
    /// Some keys of differing rows, or the differing parts of a definition.
    pub keys: Vec<String>,
    /// The numbers of differing rows or parts, and the details of `keys`.
    #[serde(flatten)]
    pub counted: Option<Counted>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Counted {
    pub only_on_primary: u64,
    pub only_on_replica: u64,
    pub changed: u64,
    /// No unique key names the rows, so more of them may differ.
    pub is_lower_bound: bool,
    /// All compared replicas, and at least two, differ from the primary in this way.
    pub replicas_agree: bool,
    pub details: Vec<Instance>,
}
