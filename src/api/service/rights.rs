//! The role that each call needs. The manager that takes a call checks it, whatever the transport.

use std::sync::atomic::{AtomicU64, Ordering};

use conclave_core::model::routine::Kind;
use conclave_core::state::Role;

use super::{
    Service,
    call::{Asker, Call, asker},
    error::{ApiError, ErrorKind},
};
use crate::{
    api::{
        handle::ManagerHandle,
        pb::{CheckWhat, JobKind},
    },
    clock::{utc, wall_s},
    tls::{Holder, Rights, sha256},
};

/// How many calls this manager has refused.
#[derive(Debug, Default)]
pub struct Denials {
    /// The caller showed no valid token or certificate.
    pub unauthenticated: AtomicU64,
    /// The caller's role was too low.
    pub forbidden: AtomicU64,
}

impl Call {
    fn needs(&self) -> Role {
        match self {
            // This check logs in to the hosts and runs the hooks' own checks.
            Self::Check(ask) if ask.what() == CheckWhat::Hosts => Role::Operator,
            // It shows the statements of errant transactions, which may hold data.
            Self::Errant(ask) if ask.inject.is_empty() => Role::Operator,
            Self::Rejoin(ask) if ask.dry_run => Role::Viewer,
            Self::Job(ask) => match (ask.kind(), super::job::kind_of(ask)) {
                (JobKind::Drain | JobKind::Try | JobKind::Show, _) => Role::Viewer,
                (_, Some(Kind::Restart { .. })) if ask.dry_run => Role::Viewer,
                // A report has keys of the applications' rows.
                (JobKind::Verify | JobKind::VerifyShow | JobKind::VerifyCancel, _) => {
                    Role::Operator
                }
                (JobKind::Cancel | JobKind::WorkDone | JobKind::WorkFailed, _)
                | (_, Some(Kind::Restart { .. } | Kind::Rebuild { .. } | Kind::Drill { .. })) => {
                    Role::Operator
                }
                (_, _) => Role::Admin,
            },
            Self::ClusterHarden(ask) if !ask.apply => Role::Operator,
            Self::Status(_)
            | Self::Explain(_)
            | Self::Report(_)
            | Self::Check(_)
            | Self::ClusterList(_)
            | Self::ClusterShow(_)
            | Self::FailoverPlan(_)
            | Self::SwitchoverPlan(_)
            | Self::Audit(_) => Role::Viewer,
            Self::Failover(_)
            | Self::Switchover(_)
            | Self::Pause(_)
            | Self::Resume(_)
            | Self::Drain(_)
            | Self::Intervene(_)
            | Self::Rejoin(_) => Role::Operator,
            Self::ClusterApply(_)
            | Self::ClusterHarden(_)
            | Self::TryAccount(_)
            | Self::ClusterRemove(_)
            | Self::ClusterTakeOver(_)
            | Self::Lease(_)
            | Self::GroupInit(_)
            | Self::GroupChange(_)
            | Self::GroupExport(_)
            | Self::Errant(_)
            | Self::Secrets(_)
            | Self::Proxy(_)
            | Self::Access(_) => Role::Admin,
        }
    }

    /// A guard without its lease closes a healthy primary, and a proxy without its routing misses a failover. These
    /// calls therefore outlast a certificate on an open connection, as the calls between the managers do.
    fn outlasts_expiry(&self) -> bool {
        matches!(self, Self::Lease(_) | Self::Proxy(_))
    }

    fn is_allowed_with(&self, rights: &Rights) -> bool {
        match (rights, self) {
            (Rights::Manager, _) => true,
            (Rights::Role(role), _) => *role >= self.needs(),
            (Rights::Guard { cluster, server }, Self::Lease(ask)) => {
                ask.cluster == *cluster && ask.server == *server
            }
            (Rights::Proxy { cluster }, Self::Proxy(ask)) => ask.cluster == *cluster,
            (Rights::Guard { .. } | Rights::Proxy { .. } | Rights::Unknown, _) => false,
        }
    }
}

impl<D: ManagerHandle> Service<D> {
    /// The holder of an API token.
    ///
    /// # Errors
    /// The token is unknown, revoked or expired.
    pub fn token_holder(&self, token: &str) -> Result<Asker, ApiError> {
        match self.handle.group().access.token(&sha256(token.as_bytes()), wall_s()) {
            Some((name, role)) => Ok(asker(&format!("token:{name}"), false, Rights::Role(role))),
            None => Err(self.unauthenticated("the token is unknown, revoked or expired; an admin makes one with: conclave token create NAME --role viewer")),
        }
    }

    /// Counts a caller without a valid token or certificate, and returns the error for them.
    pub fn unauthenticated(&self, message: &str) -> ApiError {
        self.denials.unauthenticated.fetch_add(1, Ordering::Relaxed);
        ApiError::new(ErrorKind::Unauthenticated, message)
    }

    /// The calls that this manager has refused.
    pub fn denials(&self) -> &Denials {
        &self.denials
    }

    fn is_revoked(&self, certificate: &Holder) -> bool {
        self.handle.group().access.revoked.contains_key(&certificate.sha256)
    }

    /// Whether the certificate of an earlier call has neither expired nor been revoked since.
    pub(in crate::api) fn is_still_valid(&self, asker: &Asker) -> bool {
        asker.certificate.as_ref().is_none_or(|it| !self.is_revoked(it) && !it.is_expired(wall_s()))
    }

    /// Checks that the caller may make the call. TLS checks a certificate's dates only in a full handshake, and not
    /// on an open connection or in a resumed session.
    ///
    /// # Errors
    /// The caller's certificate is revoked or has expired, or their role is too low.
    pub fn authorize(&self, asker: &Asker, call: &Call) -> Result<(), ApiError> {
        if let Some(certificate) = &asker.certificate {
            if self.is_revoked(certificate) {
                return Err(self.unauthenticated(
                    "this certificate is revoked; an admin makes a new one with conclave tls renew",
                ));
            }
            if certificate.is_expired(wall_s()) && !call.outlasts_expiry() {
                return Err(self.unauthenticated(&format!(
                    "this certificate expired on {}; an admin makes a new one with: conclave tls renew {}",
                    utc(certificate.expires_s * 1000),
                    certificate.name
                )));
            }
        }
        if call.is_allowed_with(&asker.rights) {
            return Ok(());
        }
        self.denials.forbidden.fetch_add(1, Ordering::Relaxed);
        let message = format!(
            "{} has {}, and this call needs the role {}; nothing was done",
            asker.name,
            asker.rights,
            call.needs().as_str()
        );
        Err(ApiError::new(ErrorKind::PermissionDenied, message))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::api::pb::{LeaseRequest, StatusRequest};

    #[test]
    fn guard_may_ask_for_its_own_lease_and_nothing_else() {
        let guard = Rights::Guard { cluster: "app1".into(), server: "db1".into() };
        let lease = |cluster: &str, server: &str| {
            Call::Lease(LeaseRequest {
                cluster: cluster.into(),
                server: server.into(),
                ..Default::default()
            })
        };
        let calls = [
            lease("app1", "db1"),
            lease("app1", "db2"),
            lease("app2", "db1"),
            Call::Status(StatusRequest::default()),
        ];
        assert_eq!(
            calls.each_ref().map(|call| call.is_allowed_with(&guard)),
            [true, false, false, false]
        );
        assert!(!calls[0].is_allowed_with(&Rights::Role(Role::Operator)));
        assert!(!calls[3].is_allowed_with(&Rights::Unknown));
    }

    #[test]
    fn proxy_may_follow_its_own_cluster_and_nothing_else() {
        let follow = |cluster: &str| {
            Call::Proxy(crate::api::pb::ProxyRequest {
                cluster: cluster.into(),
                ..Default::default()
            })
        };
        let calls = [follow("app1"), follow("app2"), Call::Status(StatusRequest::default())];
        let proxy = Rights::Proxy { cluster: "app1".into() };
        assert_eq!(calls.each_ref().map(|call| call.is_allowed_with(&proxy)), [true, false, false]);
        assert!(!calls[0].is_allowed_with(&Rights::Role(Role::Operator)));
    }
}
