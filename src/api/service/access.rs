//! API tokens and revoked certificates, and the warnings before a certificate or a token expires.

use std::{collections::BTreeMap, sync::Mutex};

use conclave_core::state::{AccessChange, Command};

use super::{
    Service,
    call::{Answer, Asker},
    document,
    error::ApiError,
};
use crate::{
    api::{
        document::{AccessDocument, FORMAT, Health, RevokedLine, StatusDocument, TokenLine},
        handle::ManagerHandle,
        pb::{AccessRequest, Document},
    },
    clock::wall_s,
    contain::Unpoisoned,
    tls::{RENEW_MANAGER, WARNING_S, expiry_phrase},
};

/// A guard that has not asked for its lease for this long is forgotten.
const GONE_S: u64 = 600;

/// The certificates of the guards that ask this manager for their leases: by cluster and server, the expiry and the
/// time of the last request.
#[derive(Default)]
pub(super) struct GuardCertificates(Mutex<BTreeMap<(String, String), (u64, u64)>>);

impl GuardCertificates {
    pub(super) fn record(&self, guard: (String, String), asker: &Asker) {
        if let Some(certificate) = asker.certificate.as_ref().filter(|_| !asker.is_forwarded) {
            let mut all = self.0.lock().unpoisoned();
            all.insert(guard, (certificate.expires_s, wall_s()));
        }
    }

    fn expiries(&self) -> Vec<((String, String), u64)> {
        let mut all = self.0.lock().unpoisoned();
        all.retain(|_, (_, asked_s)| *asked_s + GONE_S > wall_s());
        all.iter().map(|(guard, (expires_s, _))| (guard.clone(), *expires_s)).collect()
    }

    fn warnings(&self) -> Vec<String> {
        let expiring = self.expiries().into_iter().filter(|(_, expires_s)| is_soon(*expires_s));
        let warning = |((cluster, server), expires_s): ((String, String), u64)| {
            format!(
                "the certificate of the guard of {server} in {cluster} {}; replace it (conclave tls renew guard-{cluster}-{server}) and restart the guard",
                expiry_phrase(expires_s, wall_s())
            )
        };
        expiring.map(warning).collect()
    }
}

fn is_soon(expires_s: u64) -> bool {
    expires_s <= wall_s() + WARNING_S
}

pub(super) fn warn(status: &mut StatusDocument, warning: String) {
    status.group.warnings.push(warning);
    status.group.health = status.group.health.max(Health::Warning);
    status.health = status.health.max(Health::Warning);
    status.exit_code = status.health.exit_code();
}

impl<D: ManagerHandle> Service<D> {
    pub(super) async fn access(&self, ask: AccessRequest) -> Result<Document, ApiError> {
        if !ask.change.is_empty() {
            let change = serde_json::from_str(&ask.change).map_err(|error| {
                ApiError::invalid_argument(format!(
                    "this manager's version cannot read the requested change: {error}"
                ))
            })?;
            self.check_change(&change)?;
            if ask.of_manager {
                self.know_all_certificates()?;
            }
            self.propose(Command::Access { change }).await?;
        }
        let access = &self.handle.group().access;
        let tokens = access.tokens.iter().map(|(name, token)| TokenLine {
            name: name.clone(),
            role: token.role.as_str().into(),
            expires_s: token.expires_s,
        });
        let revoked = access
            .revoked
            .iter()
            .map(|(sha256, name)| RevokedLine { name: name.clone(), sha256: sha256.clone() });
        document(
            &AccessDocument {
                format: FORMAT,
                tokens: tokens.collect(),
                revoked: revoked.collect(),
            },
            0,
        )
    }

    /// When the certificate of each guard that calls this manager expires, by cluster and server.
    pub(in crate::api) fn guard_expiries(&self) -> Vec<((String, String), u64)> {
        self.guards.expiries()
    }

    /// A revocation cannot be taken back, and a manager with a revoked certificate is cut off.
    fn know_all_certificates(&self) -> Result<(), ApiError> {
        let (raft, known) = (self.handle.raft(), self.handle.certificates());
        match raft.voters.keys().chain(raft.learners.keys()).find(|id| !known.contains_key(id)) {
            Some(id) => Err(ApiError::failed_precondition(format!(
                "manager {id} has not told the leader which certificate it uses; start it and try again, or remove it from the group first"
            ))),
            None => Ok(()),
        }
    }

    fn check_change(&self, change: &AccessChange) -> Result<(), ApiError> {
        match change {
            AccessChange::Record { .. } | AccessChange::RecordFailure { .. } => {
                Err(ApiError::invalid_argument("only the managers write the audit log"))
            }
            AccessChange::RevokeCertificate { sha256, .. } => {
                match self.handle.certificates().into_iter().find(|(_, it)| it.sha256 == *sha256) {
                    Some((id, _)) => Err(ApiError::failed_precondition(format!(
                        "manager {id} uses this certificate; give it a new one and send it SIGHUP, or remove the manager first"
                    ))),
                    None => Ok(()),
                }
            }
            AccessChange::CreateToken { .. }
            | AccessChange::RenewToken { .. }
            | AccessChange::RevokeToken { .. } => Ok(()),
        }
    }

    /// Adds the expiry of the managers' and the guards' certificates, and of the tokens.
    pub(super) fn add_expiries(&self, status: &mut StatusDocument) {
        let certificates = self.handle.certificates();
        for manager in &mut status.group.managers {
            manager.certificate_expires_s = certificates.get(&manager.id).map(|it| it.expires_s);
        }
        for (id, certificate) in certificates.iter().filter(|(_, it)| is_soon(it.expires_s)) {
            let expires = expiry_phrase(certificate.expires_s, wall_s());
            warn(
                status,
                format!(
                    "the certificate of manager {id}, or its authority, {expires}; {RENEW_MANAGER}"
                ),
            );
        }
        self.guards.warnings().into_iter().for_each(|warning| warn(status, warning));
        for (name, token) in &self.handle.group().access.tokens {
            // A token that was made for a short time is meant to expire.
            let is_lasting = token.expires_s.saturating_sub(token.issued_s) > WARNING_S;
            if is_lasting && is_soon(token.expires_s) {
                let expires = expiry_phrase(token.expires_s, wall_s());
                warn(
                    status,
                    format!(
                        "token {name} {expires}; run conclave token renew {name}, or conclave token revoke {name}"
                    ),
                );
            }
        }
    }
}

/// Adds the expiry of the caller's own certificate to a status. Only the manager that was called has seen it.
pub(super) fn add_own_expiry(asker: &Asker, answer: Answer) -> Result<Answer, ApiError> {
    let own = asker.certificate.as_ref().filter(|it| !asker.is_forwarded && is_soon(it.expires_s));
    let Some(own) = own else { return Ok(answer) };
    let status = serde_json::from_slice(answer.document()?.json.as_bytes());
    let mut status: StatusDocument =
        status.map_err(|error| ApiError::internal(error.to_string()))?;
    warn(
        &mut status,
        format!(
            "your certificate {}; an admin replaces it with: conclave tls renew {}",
            expiry_phrase(own.expires_s, wall_s()),
            own.name
        ),
    );
    document(&status, status.exit_code).map(Answer::Document)
}
