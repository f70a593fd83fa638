//! The documents of routine jobs and of stored secrets. They pass only between `conclave` and the managers.

use serde::{Deserialize, Serialize};

use crate::adapters::secrets::stored::Entries;

/// The progress of a job.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct JobDocument {
    pub id: u64,
    /// A sentence for each change so far, or for each planned change.
    pub lines: Vec<String>,
    /// The facts that the operator must know, such as the things that a removal leaves.
    pub notes: Vec<String>,
    pub is_over: bool,
    /// The reason why the job was refused or has failed.
    pub error: Option<String>,
    /// The routine as status shows it.
    pub routine: Option<super::RoutineDocument>,
    /// The bytes that a running clone has copied, and all its bytes.
    pub copied: Option<(u64, u64)>,
    /// A server has answered late, so the refusal may pass. The caller asks again.
    #[serde(default)]
    pub is_passing: bool,
    /// In a dry run: why the managers cannot log in to the new server yet.
    #[serde(default)]
    pub unseen: Option<String>,
}

/// The answer to a request about stored secrets.
#[derive(Default, Serialize, Deserialize)]
pub(crate) struct SecretsDocument {
    pub entries: Entries,
    /// The public SSH keys of each manager that was asked.
    pub public_keys: Vec<Vec<String>>,
}
