//! The calls of the service and their answers. `proto/admin.proto` describes each of them.

use conclave_core::model::Actor;
use futures::stream::BoxStream;

use super::error::ApiError;
use crate::{
    api::{
        document::FORMAT,
        pb::{
            AccessRequest, AuditRequest, Caller, CheckRequest, CheckWhat, ClusterApplyReply,
            ClusterApplyRequest, ClusterListRequest, ClusterRequest, Document, Done, DrainRequest,
            ErrantRequest, FailoverRequest, GroupChangeReply, GroupChangeRequest,
            GroupExportRequest, GroupInitReply, GroupInitRequest, HardenRequest, InterveneRequest,
            JobRequest, LeaseReply, LeaseRequest, PauseRequest, Progress, ProxyRequest,
            RejoinRequest, ReportRequest, SecretsRequest, StatusRequest, SwitchoverRequest,
            TakeOverReply, TakeOverRequest, TryAccountReply, TryAccountRequest,
        },
    },
    tls::{Holder, Rights},
};

/// One call.
#[derive(Clone, Debug)]
pub enum Call {
    Status(StatusRequest),
    Explain(ClusterRequest),
    Report(ReportRequest),
    Check(CheckRequest),
    ClusterApply(ClusterApplyRequest),
    ClusterList(ClusterListRequest),
    ClusterShow(ClusterRequest),
    ClusterHarden(HardenRequest),
    TryAccount(TryAccountRequest),
    ClusterRemove(ClusterRequest),
    ClusterTakeOver(TakeOverRequest),
    Pause(PauseRequest),
    Resume(ClusterRequest),
    FailoverPlan(FailoverRequest),
    SwitchoverPlan(SwitchoverRequest),
    Drain(DrainRequest),
    Intervene(InterveneRequest),
    Rejoin(RejoinRequest),
    Errant(ErrantRequest),
    Lease(LeaseRequest),
    GroupInit(GroupInitRequest),
    GroupChange(GroupChangeRequest),
    GroupExport(GroupExportRequest),
    Access(AccessRequest),
    Audit(AuditRequest),
    Failover(FailoverRequest),
    Switchover(SwitchoverRequest),
    Job(JobRequest),
    Secrets(SecretsRequest),
    Proxy(ProxyRequest),
}

/// The answer to a [`Call`].
pub enum Answer {
    Document(Document),
    Done(Done),
    Applied(ClusterApplyReply),
    Tried(TryAccountReply),
    TakenOver(TakeOverReply),
    Lease(LeaseReply),
    Formed(GroupInitReply),
    Changed(GroupChangeReply),
    /// The progress of an attempt, until it ends.
    Progress(Updates),
}

/// The progress of an attempt.
pub type Updates = BoxStream<'static, Result<Progress, ApiError>>;

/// The manager that answers a call.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Route {
    /// The manager that was asked.
    Here,
    /// The leader.
    Leader,
    /// The leader. Without one, the manager that was asked answers from its own probes, and says so.
    LeaderOrOwnProbes,
    /// The leader. If it gives no answer, the manager that was asked answers from its copy of the replicated state.
    LeaderOrOwnState,
}

impl Call {
    pub(super) fn route(&self) -> Route {
        match self {
            Self::Secrets(ask) if !super::secrets::changed_by(ask).is_empty() => Route::Leader,
            Self::TryAccount(_) | Self::GroupInit(_) | Self::Secrets(_) | Self::Proxy(_) => {
                Route::Here
            }
            Self::Check(ask) if ask.what() == CheckWhat::Hosts => Route::Here,
            Self::Status(_) | Self::Explain(_) => Route::LeaderOrOwnProbes,
            Self::Report(_)
            | Self::ClusterList(_)
            | Self::ClusterShow(_)
            | Self::Audit(_)
            | Self::GroupExport(_) => Route::LeaderOrOwnState,
            Self::Check(_)
            | Self::ClusterApply(_)
            | Self::ClusterHarden(_)
            | Self::ClusterRemove(_)
            | Self::ClusterTakeOver(_)
            | Self::Pause(_)
            | Self::Resume(_)
            | Self::FailoverPlan(_)
            | Self::SwitchoverPlan(_)
            | Self::Drain(_)
            | Self::Intervene(_)
            | Self::Rejoin(_)
            | Self::Errant(_)
            | Self::Lease(_)
            | Self::GroupChange(_)
            | Self::Access(_)
            | Self::Failover(_)
            | Self::Job(_)
            | Self::Switchover(_) => Route::Leader,
        }
    }

    /// Whether the answer says that a change would work. A majority must confirm the leader for that, as for the change.
    pub(super) fn is_dry_run(&self) -> bool {
        match self {
            Self::FailoverPlan(_) | Self::SwitchoverPlan(_) => true,
            Self::Check(ask) => ask.what() == CheckWhat::Replication,
            Self::Rejoin(ask) => ask.dry_run,
            Self::Job(ask) => ask.dry_run,
            _ => false,
        }
    }

    /// The field that names the operator.
    pub fn caller(&mut self) -> &mut Option<Caller> {
        match self {
            Self::Access(ask) => &mut ask.caller,
            Self::Audit(ask) => &mut ask.caller,
            Self::Job(ask) => &mut ask.caller,
            Self::Secrets(ask) => &mut ask.caller,
            Self::Proxy(ask) => &mut ask.caller,
            Self::Status(ask) => &mut ask.caller,
            Self::Explain(ask)
            | Self::ClusterShow(ask)
            | Self::ClusterRemove(ask)
            | Self::Resume(ask) => &mut ask.caller,
            Self::Report(ask) => &mut ask.caller,
            Self::Check(ask) => &mut ask.caller,
            Self::ClusterApply(ask) => &mut ask.caller,
            Self::ClusterList(ask) => &mut ask.caller,
            Self::ClusterHarden(ask) => &mut ask.caller,
            Self::TryAccount(ask) => &mut ask.caller,
            Self::ClusterTakeOver(ask) => &mut ask.caller,
            Self::Pause(ask) => &mut ask.caller,
            Self::FailoverPlan(ask) | Self::Failover(ask) => &mut ask.caller,
            Self::SwitchoverPlan(ask) | Self::Switchover(ask) => &mut ask.caller,
            Self::Drain(ask) => &mut ask.caller,
            Self::Intervene(ask) => &mut ask.caller,
            Self::Rejoin(ask) => &mut ask.caller,
            Self::Errant(ask) => &mut ask.caller,
            Self::Lease(ask) => &mut ask.caller,
            Self::GroupInit(ask) => &mut ask.caller,
            Self::GroupChange(ask) => &mut ask.caller,
            Self::GroupExport(ask) => &mut ask.caller,
        }
    }
}

/// The person behind a call.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Asker {
    /// Their name.
    pub name: String,
    /// Another manager forwarded the call. It is not forwarded again.
    pub is_forwarded: bool,
    /// The caller's rights.
    pub rights: Rights,
    /// The certificate that they showed.
    pub certificate: Option<Holder>,
}

impl Asker {
    /// The operator as the record names them.
    pub fn actor(&self) -> Actor {
        Actor::Operator { name: self.name.clone() }
    }

    /// The caller field for a call that is forwarded in this person's name.
    pub fn passed_on(&self) -> Caller {
        let on_behalf_of = self.name.clone();
        Caller { login: String::new(), on_behalf_of, forwarded: true, format: FORMAT }
    }
}

/// Names end up in the record: bounded, and without control characters.
pub(crate) fn asker(name: &str, is_forwarded: bool, rights: Rights) -> Asker {
    let clean: String = name.chars().filter(|c| !c.is_control()).take(64).collect();
    let name = if clean.is_empty() { "unknown".to_owned() } else { clean };
    Asker { name, is_forwarded, rights, certificate: None }
}

impl Answer {
    /// The document that answers the call.
    ///
    /// # Errors
    /// The call has another kind of answer.
    pub fn document(self) -> Result<Document, ApiError> {
        let Self::Document(document) = self else { return Err(ApiError::mismatch()) };
        Ok(document)
    }
}
