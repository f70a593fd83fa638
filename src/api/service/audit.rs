//! Records each change in the replicated audit log before the change is made.

use conclave_core::state::{AccessChange, AuditEntry, Command, GroupState, Reply};
use futures::TryStreamExt;

use super::{
    Service,
    bounds::{NOTE, shortened},
    call::{Answer, Asker, Call},
    document,
    error::ApiError,
};
use crate::{
    api::{
        document::{AuditDocument, AuditLine, FORMAT},
        handle::ManagerHandle,
        pb::{Document, End, GroupMember, Intervention, JobKind},
    },
    clock::wall_ms,
};

const REFUSED: &str = "the managers refused the request";

/// Joins the arguments that are set.
fn details<const N: usize>(parts: [(bool, String); N]) -> String {
    parts
        .into_iter()
        .filter_map(|(is_set, part)| is_set.then_some(part))
        .collect::<Vec<_>>()
        .join(", ")
}

fn managers(verb: &str, members: &[GroupMember]) -> (bool, String) {
    let named: Vec<String> = members.iter().map(|it| format!("{}={}", it.id, it.address)).collect();
    (!named.is_empty(), format!("{verb} {}", named.join(" ")))
}

impl Call {
    /// The action, the cluster and the arguments of a call that changes something.
    pub(super) fn change(&self) -> Option<(&'static str, String, String)> {
        let to = |server: &str| (!server.is_empty(), format!("to {server}"));
        Some(match self {
            Self::Failover(ask) => (
                "failover",
                ask.cluster.clone(),
                details([
                    to(&ask.to),
                    (ask.old_primary_is_dead, "old primary declared dead".into()),
                    (ask.ignore_last_failover, "last-failover interval ignored".into()),
                    (ask.leave_read_only, "left read-only".into()),
                    (ask.accept_loss, "possible loss of acknowledged writes accepted".into()),
                ]),
            ),
            Self::Switchover(ask) => (
                "switchover",
                ask.cluster.clone(),
                details([
                    to(&ask.to),
                    (ask.cut, "long sessions killed".into()),
                    (ask.leave_old, "old primary left out".into()),
                ]),
            ),
            Self::Intervene(ask) => {
                let action = match ask.what() {
                    Intervention::Unspecified => return None,
                    Intervention::Abandon => "abandon",
                    Intervention::EndInterval => "end_interval",
                    Intervention::AcceptIdentity => "accept_identity",
                    Intervention::AcceptKey => "accept_key",
                    Intervention::Expire => "expire",
                    Intervention::AdoptPrimary => "adopt_primary",
                };
                (action, ask.cluster.clone(), ask.server.clone())
            }
            Self::Pause(ask) => ("pause", ask.cluster.clone(), ask.reason.clone()),
            Self::Resume(ask) => ("resume", ask.cluster.clone(), String::new()),
            Self::Drain(ask) => (
                if ask.is_over { "undrain" } else { "drain" },
                ask.cluster.clone(),
                ask.server.clone(),
            ),
            Self::Rejoin(ask) if !ask.dry_run => (
                "rejoin",
                ask.cluster.clone(),
                details([
                    (true, ask.server.clone()),
                    (ask.discard_all, "discard all".into()),
                    (ask.discard_proved, "discard proved".into()),
                    (!ask.extra.is_empty(), ask.extra.clone()),
                ]),
            ),
            Self::ClusterApply(ask) => {
                let definition: serde_json::Value =
                    serde_json::from_str(&ask.definition).unwrap_or_default();
                let text = |key: &str| definition[key].as_str().unwrap_or_default().to_owned();
                ("cluster_apply", text("name"), format!("mode {}", text("mode")))
            }
            Self::ClusterHarden(ask) if ask.apply => {
                ("cluster_harden", ask.cluster.clone(), String::new())
            }
            Self::Errant(ask) if !ask.inject.is_empty() => {
                ("errant_inject", ask.cluster.clone(), ask.inject.clone())
            }
            Self::Job(ask) if !ask.dry_run && ask.kind() == JobKind::Cancel => {
                ("routine_cancel", ask.cluster.clone(), String::new())
            }
            Self::Job(ask) if !ask.dry_run && ask.kind() == JobKind::Verify => {
                ("verify", ask.cluster.clone(), ask.argument.clone())
            }
            Self::Job(ask) if !ask.dry_run && ask.kind() == JobKind::VerifyCancel => {
                ("verify_cancel", ask.cluster.clone(), String::new())
            }
            Self::Job(ask) if !ask.dry_run && ask.id == 0 => {
                (super::job::kind_of(ask)?.code(), ask.cluster.clone(), String::new())
            }
            Self::ClusterRemove(ask) => ("cluster_remove", ask.cluster.clone(), String::new()),
            Self::ClusterTakeOver(ask) => ("cluster_take_over", ask.cluster.clone(), String::new()),
            Self::GroupChange(ask) => {
                let removed: Vec<String> = ask.removed.iter().map(u64::to_string).collect();
                (
                    "group_change",
                    String::new(),
                    details([
                        managers("add", &ask.added),
                        managers("move", &ask.moved),
                        (!removed.is_empty(), format!("remove {}", removed.join(" "))),
                    ]),
                )
            }
            Self::Access(ask) => {
                let (action, details) = match serde_json::from_str(&ask.change).ok()? {
                    AccessChange::CreateToken { name, token } => {
                        ("token_create", format!("{name}, {}", token.role.as_str()))
                    }
                    AccessChange::RenewToken { name, token } => {
                        ("token_renew", format!("{name}, {}", token.role.as_str()))
                    }
                    AccessChange::RevokeToken { name } => ("token_revoke", name),
                    AccessChange::RevokeCertificate { name, sha256 } => {
                        ("certificate_revoke", format!("{name}, {sha256}"))
                    }
                    AccessChange::Record { .. } | AccessChange::RecordFailure { .. } => {
                        return None;
                    }
                };
                (action, String::new(), details)
            }
            // There is no log before the group exists, and guards and proxies are no operators.
            Self::GroupInit(_) | Self::Lease(_) | Self::Proxy(_) => return None,
            // Only the leader writes the audit log, and each manager stores its own secrets.
            Self::Secrets(_) | Self::Job(_) => return None,
            Self::Status(_)
            | Self::Explain(_)
            | Self::Report(_)
            | Self::Check(_)
            | Self::ClusterList(_)
            | Self::ClusterShow(_)
            | Self::ClusterHarden(_)
            | Self::TryAccount(_)
            | Self::FailoverPlan(_)
            | Self::SwitchoverPlan(_)
            | Self::Rejoin(_)
            | Self::GroupExport(_)
            | Self::Errant(_)
            | Self::Audit(_) => return None,
        })
    }
}

impl<D: ManagerHandle> Service<D> {
    /// Answers a call on this manager. A change whose audit entry cannot be committed is not made.
    pub(super) async fn answer_audited(
        &self,
        asker: &Asker,
        call: Call,
        notice: &str,
    ) -> Result<Answer, ApiError> {
        let Some((action, cluster, details)) = call.change() else {
            return self.answer(asker, call, notice).await;
        };
        // A request with a mistyped name must not push real entries out of the log.
        if !matches!(call, Call::ClusterApply(_) | Call::GroupChange(_) | Call::Access(_)) {
            self.known(&cluster.as_str().into())?;
        }
        let (cluster, details) = (shortened(&cluster, NOTE), shortened(&details, NOTE));
        tracing::info!(by = ?asker.name, action, ?cluster, ?details, "an operator asks for a change");
        // A group in an older format can still change its members. The line in the leader's log is then the only record.
        if matches!(call, Call::GroupChange(_)) && !self.has_format(GroupState::SUPPORTED).await {
            return self.answer(asker, call, notice).await;
        }
        let entry = AuditEntry {
            wall_ms: wall_ms(),
            by: asker.name.clone(),
            action: action.into(),
            cluster,
            details,
            error: None,
        };
        let Reply::Version { version: number } =
            self.propose(Command::Access { change: AccessChange::Record { entry } }).await?
        else {
            return Err(ApiError::mismatch());
        };
        let answer = self.answer(asker, call, notice).await;
        let failure = match &answer {
            Err(error) => Some(error.message.clone()),
            Ok(Answer::Document(document)) if action == "rejoin" && document.exit_code != 0 => {
                Some(REFUSED.into())
            }
            Ok(_) => None,
        };
        self.record_failure(number, failure).await;
        let Ok(Answer::Progress(updates)) = answer else { return answer };
        let service = self.clone();
        Ok(Answer::Progress(Box::pin(updates.and_then(move |update| {
            let service = service.clone();
            async move {
                let failure = match update.end() {
                    End::Refused => Some(REFUSED.into()),
                    End::Aborted | End::Unrouted => Some(update.sentence.clone()),
                    End::Unspecified | End::Promoted | End::Superseded => None,
                };
                service.record_failure(number, failure).await;
                Ok(update)
            }
        }))))
    }

    async fn record_failure(&self, number: u64, error: Option<String>) {
        let Some(error) = error else { return };
        let change = AccessChange::RecordFailure { number, error: shortened(&error, NOTE) };
        if let Err(cause) = self.handle.propose(Command::Access { change }).await {
            tracing::warn!(number, %cause, "the audit log lacks the failure of this call");
        }
    }

    pub(super) fn audit(&self) -> Result<Document, ApiError> {
        let line = |(number, entry): &(u64, AuditEntry)| {
            let AuditEntry { wall_ms, by, action, cluster, details, error } = entry.clone();
            AuditLine { number: *number, wall_ms, by, action, cluster, details, error }
        };
        let entries = self.handle.group().access.audit.iter().map(line).collect();
        document(&AuditDocument { format: FORMAT, entries }, 0)
    }
}
