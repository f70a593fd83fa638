//! API tokens, revoked certificates, and the audit log. The state holds a hash of each token, never the token.

use std::collections::{BTreeMap, VecDeque};

use serde::{Deserialize, Serialize};

use super::Reply;
use crate::model::Rejection;

/// What a certificate or a token may do. Each role includes the ones before it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Role {
    /// Reads status, reports and metrics, and makes dry runs.
    Viewer,
    /// Switches over, fails over, pauses, drains and rejoins.
    Operator,
    /// Changes definitions, managers, tokens and certificates.
    Admin,
}

impl Role {
    /// From the least to the most.
    pub const ALL: [Self; 3] = [Self::Viewer, Self::Operator, Self::Admin];

    /// The name in files and on the command line.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Viewer => "viewer",
            Self::Operator => "operator",
            Self::Admin => "admin",
        }
    }

    /// The role of that name.
    pub fn of(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|role| role.as_str() == name)
    }
}

/// A token for the HTTP API.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ApiToken {
    /// Its role.
    pub role: Role,
    /// SHA-256 of the token, in hexadecimal digits.
    pub sha256: String,
    /// When it was made, in seconds since 1970.
    pub issued_s: u64,
    /// When it expires, in seconds since 1970.
    pub expires_s: u64,
}

/// One change that an operator asked for. It is recorded before the change is made.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AuditEntry {
    /// The leader's wall clock, in milliseconds since 1970.
    pub wall_ms: u64,
    /// The name in the certificate, or of the token.
    pub by: String,
    /// The code of the call, such as `switchover`.
    pub action: String,
    /// The cluster; empty: the change is about the group.
    pub cluster: String,
    /// The arguments, for people.
    pub details: String,
    /// Why the call failed; `None`: no failure is on record.
    pub error: Option<String>,
}

/// A change of [`Access`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "kind", rename_all = "snake_case", deny_unknown_fields)]
pub enum AccessChange {
    /// Adds a token.
    CreateToken { name: String, token: ApiToken },
    /// Replaces a token. The old one stops working.
    RenewToken { name: String, token: ApiToken },
    /// Removes a token.
    RevokeToken { name: String },
    /// Refuses the certificate with this SHA-256 fingerprint from now on.
    RevokeCertificate { name: String, sha256: String },
    /// Appends to the audit log. The reply has the entry's number as its version.
    Record { entry: AuditEntry },
    /// Notes that the call of an audit entry has failed.
    RecordFailure { number: u64, error: String },
}

/// The group's tokens, revocations and audit log.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Access {
    /// The tokens, by name.
    pub tokens: BTreeMap<String, ApiToken>,
    /// The owners of revoked certificates, by fingerprint.
    pub revoked: BTreeMap<String, String>,
    /// The newest [`Access::AUDIT_ENTRIES`] entries with their numbers, oldest first.
    pub audit: VecDeque<(u64, AuditEntry)>,
}

impl Access {
    /// The most tokens, and the most revoked certificates.
    pub const CREDENTIALS: usize = 1000;

    /// The length of the audit log.
    pub const AUDIT_ENTRIES: usize = 1000;

    /// The most characters in a text of the audit log.
    pub const TEXT: usize = 300;

    /// The token with this hash that has not expired, and its name.
    pub fn token(&self, sha256: &str, now_s: u64) -> Option<(&str, Role)> {
        let mut tokens = self.tokens.iter();
        let (name, token) = tokens.find(|(_, it)| it.sha256 == sha256 && now_s < it.expires_s)?;
        Some((name, token.role))
    }

    pub(super) fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    pub(super) fn apply(&mut self, change: AccessChange) -> Result<Reply, Rejection> {
        if let Some(why) = self.fault_of(&change) {
            return Err(Rejection::NotNow { why });
        }
        match change {
            AccessChange::CreateToken { name, token }
            | AccessChange::RenewToken { name, token } => _ = self.tokens.insert(name, token),
            AccessChange::RevokeToken { name } => _ = self.tokens.remove(&name),
            AccessChange::RevokeCertificate { name, sha256 } => {
                _ = self.revoked.insert(sha256, Self::cut(&name))
            }
            AccessChange::Record { entry } => return Ok(self.record(entry)),
            AccessChange::RecordFailure { number, error } => {
                if let Some((_, entry)) = self.audit.iter_mut().find(|(it, _)| *it == number) {
                    entry.error = Some(Self::cut(&error));
                }
            }
        }
        Ok(Reply::Ok)
    }

    fn fault_of(&self, change: &AccessChange) -> Option<String> {
        let is_hash = |text: &str| {
            text.len() == 64 && text.bytes().all(|it| matches!(it, b'0'..=b'9' | b'a'..=b'f'))
        };
        let is_name = |text: &str| {
            (1..=50).contains(&text.len())
                && text.bytes().all(|it| it.is_ascii_alphanumeric() || b"-_.".contains(&it))
        };
        let most = Self::CREDENTIALS;
        Some(match change {
            AccessChange::CreateToken { token: ApiToken { sha256, .. }, .. }
            | AccessChange::RenewToken { token: ApiToken { sha256, .. }, .. }
            | AccessChange::RevokeCertificate { sha256, .. }
                if !is_hash(sha256) =>
            {
                "a SHA-256 hash has 64 lower-case hexadecimal digits".into()
            }
            AccessChange::CreateToken { name, .. } if !is_name(name) => {
                "a token's name has 1 to 50 letters, digits, '-', '_' or '.'".into()
            }
            // A client repeats its call when it did not get the answer.
            AccessChange::CreateToken { name, token }
                if self.tokens.get(name).is_some_and(|it| it != token) =>
            {
                format!("token {name} exists; replace it with: conclave token renew {name}")
            }
            AccessChange::CreateToken { .. } if self.tokens.len() >= most => {
                format!("the group has {most} tokens, which is the limit; revoke one first")
            }
            AccessChange::RenewToken { name, .. } | AccessChange::RevokeToken { name }
                if !self.tokens.contains_key(name) =>
            {
                format!("there is no token {name}; conclave token list shows the tokens")
            }
            AccessChange::RevokeCertificate { .. } if self.revoked.len() >= most => {
                format!("the group has revoked {most} certificates, which is the limit")
            }
            _ => return None,
        })
    }

    fn record(&mut self, entry: AuditEntry) -> Reply {
        let number = self.audit.back().map_or(1, |(last, _)| last + 1);
        let (cluster, details) = (Self::cut(&entry.cluster), Self::cut(&entry.details));
        self.audit.push_back((number, AuditEntry { cluster, details, ..entry }));
        if self.audit.len() > Self::AUDIT_ENTRIES {
            self.audit.pop_front();
        }
        Reply::Version { version: number }
    }

    fn cut(text: &str) -> String {
        text.chars().take(Self::TEXT).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn token(digit: &str) -> ApiToken {
        ApiToken { role: Role::Viewer, sha256: digit.repeat(64), issued_s: 0, expires_s: 100 }
    }

    #[test]
    fn token_works_until_it_expires_or_is_renewed_or_revoked() {
        let (mut access, name) = (Access::default(), || "grafana".to_owned());
        access.apply(AccessChange::CreateToken { name: name(), token: token("a") }).unwrap();
        assert_eq!(access.token(&"a".repeat(64), 99), Some(("grafana", Role::Viewer)));
        assert_eq!(access.token(&"a".repeat(64), 100), None);
        access.apply(AccessChange::CreateToken { name: name(), token: token("b") }).unwrap_err();
        access.apply(AccessChange::RenewToken { name: name(), token: token("b") }).unwrap();
        assert_eq!(access.token(&"a".repeat(64), 0), None);
        assert!(access.token(&"b".repeat(64), 0).is_some());
        access.apply(AccessChange::RevokeToken { name: name() }).unwrap();
        assert_eq!(access, Access::default());
    }

    #[test]
    fn audit_log_keeps_its_newest_entries_and_cuts_long_texts() {
        let mut access = Access::default();
        let entry = AuditEntry {
            wall_ms: 1,
            by: "ann".into(),
            action: "pause".into(),
            cluster: "app1".into(),
            details: "x".repeat(400),
            error: None,
        };
        for _ in 0..Access::AUDIT_ENTRIES + 5 {
            access.apply(AccessChange::Record { entry: entry.clone() }).unwrap();
        }
        let (number, oldest) = &access.audit[0];
        assert_eq!((access.audit.len(), *number, oldest.details.len()), (1000, 6, 300));
    }
}
