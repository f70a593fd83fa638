//! The actions of a remedy, for programs.

use conclave_core::model::{
    ClusterName,
    advice::{Action, Advice, Step},
};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// One action of a remedy.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ActionDocument {
    /// Without a command: `wait`, `repair`, `repair_network` or `bring_host_back`. On a server or its host: `start_mysqld`,
    /// `stop_mysqld`, `kill_mysqld`, `restart_mysqld`, `sql` or `shell`. `look` is a `conclave` command that changes nothing. Any other
    /// kind is a `conclave` command, such as `rejoin`.
    pub kind: String,
    /// `now`; `chosen`, if it needs the judgement that the remedy describes; or `lost`, for a last resort that can lose writes.
    pub when: String,
    /// An operator would type something.
    pub is_command: bool,
    /// The server that it is about.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub server: Option<String>,
    /// The exact text of the command or of the statements.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub command: Option<String>,
    /// The arguments of a `conclave` command.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub args: Vec<String>,
    /// For `wait`, the work of the managers, such as `failover`, `start`, `rejoin`, `copy`, `compare` or `end_interval`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub goal: Option<String>,
}

impl ActionDocument {
    /// The actions of a remedy, in the order of its text.
    pub fn list(advice: &Advice, cluster: &ClusterName) -> Vec<Self> {
        let document = |step: Step| Self {
            kind: step.action.code().into(),
            when: step.when.code().into(),
            is_command: step.action.is_command(),
            server: step.server.as_ref().map(ToString::to_string),
            command: step.command(),
            goal: if let Action::Wait(goal) = step.action {
                Some(goal.row().0.into())
            } else {
                None
            },
            args: step.arguments,
        };
        advice.steps(cluster).into_iter().map(document).collect()
    }
}
