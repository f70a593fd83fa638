//! The documents about tokens, revoked certificates and the audit log.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The API tokens and the revoked certificates. `conclave token list`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct AccessDocument {
    /// The version of the documents.
    pub format: u32,
    /// The tokens, by name.
    pub tokens: Vec<TokenLine>,
    /// The revoked certificates.
    pub revoked: Vec<RevokedLine>,
}

/// One API token.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct TokenLine {
    /// Its name.
    pub name: String,
    /// `viewer`, `operator` or `admin`.
    pub role: String,
    /// When it expires, in seconds since 1970.
    pub expires_s: u64,
}

/// One revoked certificate.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct RevokedLine {
    /// Its holder.
    pub name: String,
    /// Its fingerprint.
    pub sha256: String,
}

/// The newest changes. `conclave audit`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct AuditDocument {
    /// The version of the documents.
    pub format: u32,
    /// Oldest first.
    pub entries: Vec<AuditLine>,
}

/// One change that an operator asked for.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct AuditLine {
    /// Counts up from 1.
    pub number: u64,
    /// Milliseconds since 1970, by the leader's clock.
    pub wall_ms: u64,
    /// The name in the certificate, or `token:NAME`.
    pub by: String,
    /// A code, such as `switchover` or `cluster_apply`.
    pub action: String,
    /// The cluster; empty: the change is about the group.
    pub cluster: String,
    /// The arguments, for people.
    pub details: String,
    /// Why the call failed; null: no failure is on record.
    pub error: Option<String>,
}
