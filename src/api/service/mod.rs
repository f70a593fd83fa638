//! The managers' service, free of any transport. Any manager takes a [`Call`]. It passes the call on to the leader
//! where that is needed, once, in the name of the operator.

mod access;
mod alerts;
mod audit;
mod bounds;
mod call;
mod cluster;
mod contact;
mod errant;
mod error;
mod follow;
mod group;
mod harden;
mod intervene;
mod job;
mod lease;
mod proxy;
mod read;
mod request;
mod rights;
mod route;
mod secrets;
mod upgrade;

use std::sync::Arc;

use conclave_core::{
    model::ClusterName,
    ports::ProposeError,
    state::{Command, Reply},
};
use futures::future::BoxFuture;
use serde::Serialize;
use tokio::time::Instant;

use self::{follow::Follow, route::Routed};
use crate::api::{
    advice,
    document::FORMAT,
    handle::ManagerHandle,
    pb::{Document, HelloReply},
};

pub(crate) use self::{bounds::shortened, call::asker, secrets::Whom};
pub use self::{
    call::{Answer, Asker, Call, Updates},
    error::{ApiError, ErrorKind},
    rights::Denials,
    route::{PeerError, Peers},
};

/// The service of one manager.
pub struct Service<D> {
    handle: Arc<D>,
    peers: Arc<dyn Peers>,
    denials: Arc<Denials>,
    guards: Arc<access::GuardCertificates>,

    contact: contact::Contact,
}

impl<D> Clone for Service<D> {
    fn clone(&self) -> Self {
        Self {
            handle: self.handle.clone(),
            peers: self.peers.clone(),
            denials: self.denials.clone(),
            guards: self.guards.clone(),

            contact: self.contact.clone(),
        }
    }
}

impl<D: ManagerHandle> Service<D> {
    /// The service of the manager behind `handle`.
    pub fn new(handle: Arc<D>, peers: Arc<dyn Peers>) -> Self {
        Self {
            handle,
            peers,
            denials: Arc::default(),
            guards: Arc::default(),

            contact: Default::default(),
        }
    }

    /// The manager behind the service.
    pub fn handle(&self) -> &D {
        &self.handle
    }

    /// Answers a call.
    ///
    /// # Errors
    /// Nothing was changed, unless the kind is [`ErrorKind::Unknown`].
    pub async fn call(&self, asker: &Asker, call: Call) -> Result<Answer, ApiError> {
        // Without the box, the compiler checks the futures of all calls again for each HTTP and gRPC handler.
        let answer: BoxFuture<'_, _> = Box::pin(self.authorize_and_answer(asker, call));
        crate::contain::future(answer).await.unwrap_or_else(|panic| {
            let message =
                format!("the manager has an internal error ({panic}); report it as a bug");
            Err(ApiError::new(ErrorKind::Unknown, message))
        })
    }

    async fn authorize_and_answer(
        &self,
        asker: &Asker,
        mut call: Call,
    ) -> Result<Answer, ApiError> {
        self.authorize(asker, &call)?;
        call.check_lengths()?;
        // A pause protects the cluster, so a long reason does not refuse it.
        if let Call::Pause(ask) = &mut call
            && !asker.is_forwarded
        {
            ask.reason = shortened(&ask.reason, bounds::NOTE);
        }
        *call.caller() = Some(asker.passed_on());
        let is_status = matches!(call, Call::Status(_));
        let answer = match self.route(asker, &call).await? {
            Routed::Answered(answer) => answer,
            Routed::Here { notice } => {
                self.check_format(&call).await?;
                if call.is_dry_run() {
                    self.catch_up().await?;
                }
                self.answer_audited(asker, call, &notice).await?
            }
        };
        if is_status {
            access::add_own_expiry(asker, self.add_old_format(answer)?)
        } else {
            Ok(answer)
        }
    }

    /// The manager's id and version. It is the one call that needs no caller.
    pub fn hello(&self) -> HelloReply {
        let version = env!("CARGO_PKG_VERSION").to_owned();
        let raft = self.handle.raft();
        HelloReply {
            manager: self.handle.me(),
            version,
            has_group: raft.group.is_some(),
            lacks_leader: raft.leader.is_none(),
            group: raft.group.map(|it| it.to_string()).unwrap_or_default(),
            is_listed: raft.voters.contains_key(&raft.id),
            managers: raft.voters.into_values().map(|it| it.addr).collect(),
            managers_since: raft.members_since,
        }
    }

    /// `notice` says why this manager answers instead of the leader.
    async fn answer(&self, asker: &Asker, call: Call, notice: &str) -> Result<Answer, ApiError> {
        match call {
            Call::Status(ask) => self.local_status(&ask, notice).map(Answer::Document),
            Call::Explain(ask) => self.explain(ask, notice).map(Answer::Document),
            Call::Report(ask) if ask.all => self.history(&ask.what).map(Answer::Document),
            Call::Report(ask) => self.local_report(&ask.what).map(Answer::Document),
            Call::Check(ask) => self.check(ask).await.map(Answer::Document),
            Call::ClusterApply(ask) => self.cluster_apply(asker, ask).await.map(Answer::Applied),
            Call::ClusterList(_) => self.cluster_list().map(Answer::Document),
            Call::ClusterShow(ask) => self.cluster_show(ask).map(Answer::Document),
            Call::ClusterHarden(ask) => self.cluster_harden(asker, ask).await.map(Answer::Document),
            Call::TryAccount(ask) => self.try_account(ask).await.map(Answer::Tried),
            Call::ClusterRemove(ask) => self.cluster_remove(ask).await.map(Answer::Done),
            Call::ClusterTakeOver(ask) => {
                self.cluster_take_over(asker, ask).await.map(Answer::TakenOver)
            }
            Call::Pause(ask) => self.pause(asker, ask).await.map(Answer::Done),
            Call::Resume(ask) => self.resume(ask).await.map(Answer::Done),
            Call::FailoverPlan(ask) => self.failover_plan(asker, ask).map(Answer::Document),
            Call::SwitchoverPlan(ask) => {
                self.switchover_plan(asker, ask).await.map(Answer::Document)
            }
            Call::Drain(ask) => self.drain(asker, ask).await.map(Answer::Done),
            Call::Intervene(ask) => self.intervene(asker, ask).await.map(Answer::Done),
            Call::Rejoin(ask) => self.rejoin(asker, ask).await.map(Answer::Document),
            Call::Errant(ask) => self.errant(asker, ask).await.map(Answer::Document),
            Call::Lease(ask) if ask.cluster.is_empty() => self.charges(&ask).map(Answer::Lease),
            Call::Lease(ask) if ask.of_host => self.answer_host(ask).await.map(Answer::Lease),
            Call::Lease(ask) => {
                let guard = (ask.cluster.clone(), ask.server.clone());
                let reply = self.lend(ask).await?;
                self.guards.record(guard, asker);
                Ok(Answer::Lease(reply))
            }
            Call::GroupInit(ask) => self.group_init(ask).await.map(Answer::Formed),
            Call::GroupChange(ask) => self.group_change(asker, ask).await.map(Answer::Changed),
            Call::GroupExport(_) => self.group_export().map(Answer::Document),
            Call::Access(ask) => self.access(ask).await.map(Answer::Document),
            Call::Job(ask) => self.job(asker, ask).await.map(Answer::Document),
            Call::Secrets(ask) => self.secrets(asker, ask).await.map(Answer::Document),
            Call::Proxy(ask) => self.proxy(ask).await.map(Answer::Document),
            Call::Audit(_) => self.audit().map(Answer::Document),
            Call::Failover(ask) => {
                let request = self.submit(asker, &ask)?;
                if let Some(adoption) = self.lost_primary(&request.0)? {
                    self.propose(adoption).await?;
                }
                Follow::request(self.handle.clone(), request)
            }
            Call::Switchover(ask) => {
                let request = self.switch(asker, &ask)?;
                self.handle.audit_vip_hosts(&request.0).await;
                Follow::request(self.handle.clone(), request)
            }
        }
    }

    pub(in crate::api) fn known(&self, name: &ClusterName) -> Result<(), ApiError> {
        let group = self.handle.group();
        if group.clusters.contains_key(name) {
            return Ok(());
        }
        let names: Vec<&str> = group.clusters.keys().map(ClusterName::as_str).collect();
        let known = match names.is_empty() {
            true => {
                "no cluster is configured yet; add one with: conclave cluster apply FILE".to_owned()
            }
            false => format!("known: {}", names.join(", ")),
        };
        Err(ApiError::not_found(format!("there is no cluster {name}; {known}")))
    }

    /// Commits a command. A leader that briefly reached no majority, as on a loaded machine, has changed nothing, so
    /// the command is retried for a while.
    pub(super) async fn propose(&self, command: Command) -> Result<Reply, ApiError> {
        let until = Instant::now() + route::PATIENCE;
        // The group adopts a new log format as soon as the leader knows each manager's version.
        while !self.handle.group().is_known_to_all(&command) && Instant::now() < until {
            tokio::time::sleep(route::PAUSE).await;
        }
        let mut answer = self.handle.propose(command.clone()).await;
        while answer == Err(ProposeError::NoQuorum) && Instant::now() < until {
            tokio::time::sleep(route::PAUSE).await;
            answer = self.handle.propose(command.clone()).await;
        }
        match answer {
            Ok(reply) => Ok(reply),
            Err(ProposeError::Rejected(rejection)) => {
                Err(ApiError::failed_precondition(match command.cluster() {
                    Some(cluster) => advice::rejection_in(cluster, &rejection),
                    None => advice::rejection(&rejection),
                }))
            }
            Err(ProposeError::NotLeader) => {
                Err(ApiError::aborted("leadership moved to another manager; run the command again"))
            }
            Err(error @ ProposeError::NoQuorum) => Err(ApiError::unavailable(error.to_string())),
            Err(ProposeError::Unknown(why)) => Err(ApiError::unknown(format!(
                "the request may or may not have been carried out: {why}; check conclave status \
                 before you run the command again"
            ))),
        }
    }
}

/// A document as it is sent.
fn document(value: &impl Serialize, exit_code: u8) -> Result<Document, ApiError> {
    let json = serde_json::to_string(value);
    let json = json.map_err(|error| ApiError::internal(format!("write the document: {error}")))?;
    Ok(Document { format: FORMAT, json, exit_code: exit_code.into() })
}
