//! The service of `proto/admin.proto`. Any manager answers; what only the leader can do or know
//! whole is passed on to it, once, in the name of the operator who asked.

mod caller;
mod follow;
mod lease;
mod seat;

use std::{collections::BTreeMap, pin::Pin, sync::Arc, time::Duration};

use conclave_core::{
    decide::{
        Wish, harden,
        harden::{Admission, Hardening},
        rejoin,
    },
    model::{
        Actor, ClusterDefinition, ClusterName, Discard, Epoch, GtidSet, Millis, Refusal, Rejoin,
        ServerName, Switchover, gtid::ParseError,
    },
    ports::ProposeError,
    state::{Command, GroupState, Planned, Reply},
};
use futures::{Stream, stream};
use serde::Serialize;
use tokio::time::Instant;
use tonic::{Code, Request, Response, Status, transport::ClientTlsConfig};

use self::{caller::Asker, follow::Follow, seat::Seat};
use super::{
    advice, build, check,
    client::{self, is_lost},
    desk::{Desk, Findings, Snapshot, Told, rehearse},
    document::FORMAT,
    export::Export,
    pb::{
        CheckRequest, CheckWhat, ClusterApplyReply, ClusterApplyRequest, ClusterListRequest,
        ClusterRequest, Document, Done, DrainRequest, FailoverRequest, GroupChangeReply,
        GroupChangeRequest, GroupExportRequest, GroupInitReply, GroupInitRequest, GroupMember,
        HardenRequest, HelloReply, HelloRequest, LeaseReply, LeaseRequest, PauseRequest, Progress,
        RejoinRequest, ReportRequest, StatusRequest, SwitchoverRequest, TakeOverReply,
        TakeOverRequest, TryAccountReply, TryAccountRequest, WatchRequest,
        admin_server::{self, AdminServer},
        try_account_reply::Found,
    },
    report,
};
use crate::raft::{Change, FormError, MemberNode};

type Answer<T> = Result<Response<T>, Status>;

/// Answers on their way to an operator.
pub type Stream1<T> = Pin<Box<dyn Stream<Item = Result<T, Status>> + Send>>;

/// Longest time for another manager to log in to a server.
const TRIED: Duration = Duration::from_secs(10);

/// The service over a running manager.
pub struct Admin<D> {
    desk: Arc<D>,
    /// For calls to the leader; `None`: plain text.
    tls: Option<ClientTlsConfig>,
}

impl<D> Clone for Admin<D> {
    fn clone(&self) -> Self {
        Self { desk: self.desk.clone(), tls: self.tls.clone() }
    }
}

/// The service, to be added to a server. `tls` is what this manager calls others with; with it,
/// operators without a certificate are turned away.
pub fn service<D: Desk>(desk: Arc<D>, tls: Option<ClientTlsConfig>) -> AdminServer<Admin<D>> {
    AdminServer::new(Admin { desk, tls })
}

impl<D: Desk> Admin<D> {
    fn local_status(&self, ask: &StatusRequest, notice: &str) -> Result<Document, Status> {
        let snapshot = self.desk.snapshot();
        let wanted = (!ask.cluster.is_empty()).then(|| ClusterName::from(ask.cluster.as_str()));
        if let Some(name) = &wanted {
            self.known(name)?;
        }
        let names = snapshot.view.group.clusters.keys();
        let names = names.filter(|name| wanted.as_ref().is_none_or(|wanted| wanted == *name));
        let findings: BTreeMap<ClusterName, Findings> =
            names.map(|name| (name.clone(), Findings::of(&snapshot.view, name))).collect();
        let status = build::status(&snapshot, &findings, notice);
        document(&status, status.exit_code)
    }

    async fn whole_status(&self, asker: &Asker, ask: StatusRequest) -> Result<Document, Status> {
        let notice = match self.leader(asker).await {
            Ok(Seat::Mine) => String::new(),
            Ok(Seat::Other(mut there)) => match there.status(ask.clone()).await {
                Ok(answer) => return Ok(answer.into_inner()),
                Err(status) if is_lost(&status) => self.partial("the leader does not answer"),
                Err(status) => return Err(status),
            },
            Err(status) => self.partial(status.message()),
        };
        self.local_status(&ask, &notice)
    }

    fn partial(&self, why: &str) -> String {
        format!("{why}; this is only what manager {} sees by itself", self.desk.me())
    }

    fn known(&self, name: &ClusterName) -> Result<(), Status> {
        let group = self.desk.group();
        if group.clusters.contains_key(name) {
            return Ok(());
        }
        let names: Vec<&str> = group.clusters.keys().map(ClusterName::as_str).collect();
        let known = match names.is_empty() {
            true => "none is defined yet: conclave cluster apply FILE".to_owned(),
            false => format!("known: {}", names.join(", ")),
        };
        Err(Status::not_found(format!("there is no cluster {name}; {known}")))
    }

    fn local_report(&self, what: &str) -> Result<Document, Status> {
        let group = self.desk.group();
        let attempt = report::find(&group, what).map_err(Status::not_found)?;
        let cluster = group.cluster(attempt.cluster());
        let cluster = cluster.map_err(|error| Status::not_found(error.to_string()))?;
        document(&report::document(cluster, attempt), 0)
    }

    /// Has it agreed on. A leader that heard no majority for a moment, as on a loaded machine, has done
    /// nothing, and is asked again for a while.
    async fn propose(&self, command: Command) -> Result<Reply, Status> {
        let until = Instant::now() + seat::PATIENCE;
        // Agreed on as soon as the leader has heard which version each manager has.
        while !self.desk.group().is_known_to_all(&command) && Instant::now() < until {
            tokio::time::sleep(seat::PAUSE).await;
        }
        let mut answer = self.desk.propose(command.clone()).await;
        while answer == Err(ProposeError::NoQuorum) && Instant::now() < until {
            tokio::time::sleep(seat::PAUSE).await;
            answer = self.desk.propose(command.clone()).await;
        }
        match answer {
            Ok(reply) => Ok(reply),
            Err(ProposeError::Rejected(rejection)) => {
                Err(Status::failed_precondition(advice::rejection(&rejection)))
            }
            Err(ProposeError::NotLeader) => {
                Err(Status::aborted("leadership moved to another manager; say it again"))
            }
            Err(error @ ProposeError::NoQuorum) => Err(Status::unavailable(error.to_string())),
            Err(ProposeError::Unknown(why)) => Err(Status::unknown(format!(
                "it may or may not have been done: {why}; look at conclave status before you say \
                 it again"
            ))),
        }
    }

    /// What every server lacks, with what only its host or another manager can tell.
    async fn lacking(&self, asker: &Asker, name: &ClusterName) -> Vec<Hardening> {
        let signals = self.desk.kill_signals(name).await;
        let mut list = harden::list(&self.desk.snapshot().view, name);
        for each in &mut list {
            let view = self.desk.snapshot().view;
            let cluster = view.group.clusters.get(name);
            let defined = cluster.and_then(|cluster| cluster.definition.server(&each.server));
            let unit = defined.and_then(|server| server.service.as_ref());
            let lacks = unit.zip(signals.get(&each.server));
            each.needs.extend(lacks.and_then(|(unit, found)| harden::of_unit(unit, found)));
            if let Some(account) = each.account() {
                let tried = self.try_everywhere(asker, name, account).await;
                each.try_out(name, &tried);
            }
        }
        list
    }

    /// Has every manager log in to the primary with an account, each with its own password.
    async fn try_everywhere(
        &self,
        asker: &Asker,
        name: &ClusterName,
        account: &str,
    ) -> BTreeMap<String, Admission> {
        let raft = self.desk.snapshot().raft;
        let managers = raft.voters.iter().chain(&raft.learners);
        let asked = managers.map(|(id, manager)| async move {
            let found = match *id == self.desk.me() {
                true => self.desk.try_account(name, account).await,
                false => self.try_at(asker, &manager.addr, name, account).await,
            };
            (format!("manager {id}"), found)
        });
        futures::future::join_all(asked).await.into_iter().collect()
    }

    async fn try_at(
        &self,
        asker: &Asker,
        address: &str,
        cluster: &ClusterName,
        account: &str,
    ) -> Admission {
        let unknown = |why: String| Admission::Unknown { why };
        let mut there = match client::connect(address, self.tls.as_ref()).await {
            Ok(there) => there,
            Err(error) => return unknown(error.to_string()),
        };
        let caller = Some(asker.passed_on());
        let ask = TryAccountRequest { caller, cluster: cluster.0.clone(), account: account.into() };
        let Ok(answer) = tokio::time::timeout(TRIED, there.try_account(ask)).await else {
            return unknown(format!("no answer within {} s", TRIED.as_secs()));
        };
        match answer.map(Response::into_inner) {
            Ok(answer) => match answer.found() {
                Found::LetIn => Admission::LetIn,
                Found::NoPassword => Admission::NoPassword,
                Found::Refused => Admission::Refused,
                Found::Unknown => unknown(answer.why),
            },
            Err(status) => unknown(status.message().to_owned()),
        }
    }

    /// Plans what sets what is missing, one step per server at a time.
    async fn plan_hardening(
        &self,
        asker: &Asker,
        name: &ClusterName,
        list: &[Hardening],
    ) -> Result<Vec<Planned>, Status> {
        let view = self.desk.snapshot().view;
        let Some((cluster, _)) = view.cluster(name) else { return Ok(Vec::new()) };
        let all = harden::plans(list, cluster, &asker.actor());
        for planned in all.clone() {
            let (cluster, epoch) = (name.clone(), cluster.epoch);
            self.propose(Command::PlanChore { cluster, epoch, planned }).await?;
        }
        Ok(all)
    }

    fn wish(&self, asker: &Asker, ask: &FailoverRequest) -> Result<(ClusterName, Wish), Status> {
        let (name, wanted) = self.wanted(&ask.cluster, &ask.to)?;
        if ask.leave_read_only && self.desk.group().format < GroupState::LEAVES_READ_ONLY {
            return Err(Status::failed_precondition(
                "some manager runs an older version, which would open the new primary for writes: \
                 nothing was begun",
            ));
        }
        let wish = Wish {
            actor: asker.actor(),
            wanted,
            asserted_dead: ask.old_primary_is_dead,
            interval_waived: ask.ignore_last_failover,
            leaves_read_only: ask.leave_read_only,
            switchover: None,
        };
        Ok((name, wish))
    }

    fn switch(
        &self,
        asker: &Asker,
        ask: &SwitchoverRequest,
    ) -> Result<(ClusterName, Wish), Status> {
        let (name, wanted) = self.wanted(&ask.cluster, &ask.to)?;
        let deadline_ms = match ask.deadline_ms {
            0 => Switchover::DEADLINE,
            some @ 500..=600_000 => Millis(some),
            other => {
                let text = format!("wanted a deadline of 500 ms to 600 s, found {other} ms");
                return Err(Status::invalid_argument(text));
            }
        };
        let plan = Switchover {
            deadline_ms,
            leaves_old: ask.leave_old,
            cuts: ask.cut,
            long_s: ask.long_s,
        };
        let wish = Wish {
            actor: asker.actor(),
            wanted,
            asserted_dead: false,
            interval_waived: false,
            leaves_read_only: false,
            switchover: Some(plan),
        };
        Ok((name, wish))
    }

    /// The cluster, which has a primary, and its server of that name; empty: none is asked for.
    fn wanted(&self, cluster: &str, to: &str) -> Result<(ClusterName, Option<ServerName>), Status> {
        let name = ClusterName::from(cluster);
        self.known(&name)?;
        let wanted = (!to.is_empty()).then(|| ServerName::from(to));
        let group = self.desk.group();
        let cluster = group.clusters.get(&name);
        if cluster.is_some_and(|cluster| cluster.primary().is_none()) {
            return Err(Status::failed_precondition(advice::refusal(&Refusal::NoPrimary {
                why: "none was adopted yet".into(),
            })));
        }
        let definition = cluster.map(|cluster| &cluster.definition);
        if let (Some(wanted), Some(definition)) = (&wanted, definition)
            && definition.server(wanted).is_none()
        {
            let names: Vec<&str> = definition.servers.iter().map(|s| s.name.as_str()).collect();
            let known = names.join(", ");
            let text = format!("cluster {name} has no server {wanted}; its servers: {known}");
            return Err(Status::not_found(text));
        }
        Ok((name, wanted))
    }
}

/// A document as it is sent.
fn document(value: &impl Serialize, exit_code: u8) -> Result<Document, Status> {
    let json = serde_json::to_string(value);
    let json = json.map_err(|error| Status::internal(format!("write the document: {error}")))?;
    Ok(Document { format: FORMAT, json, exit_code: exit_code.into() })
}

#[tonic::async_trait]
impl<D: Desk> admin_server::Admin for Admin<D> {
    type WatchStream = Stream1<Document>;
    type FailoverStream = Stream1<Progress>;
    type SwitchoverStream = Stream1<Progress>;

    async fn hello(&self, _request: Request<HelloRequest>) -> Answer<HelloReply> {
        let version = env!("CARGO_PKG_VERSION").to_owned();
        let has_group = self.desk.snapshot().raft.group.is_some();
        Ok(Response::new(HelloReply { manager: self.desk.me(), version, has_group }))
    }

    async fn status(&self, request: Request<StatusRequest>) -> Answer<Document> {
        let (asker, ask) = self.identify(request)?;
        Ok(Response::new(self.whole_status(&asker, ask).await?))
    }

    async fn watch(&self, request: Request<WatchRequest>) -> Answer<Self::WatchStream> {
        let (asker, ask) = self.identify(request)?;
        let pause = Duration::from_millis(u64::from(ask.every_ms).max(200));
        let admin = self.clone();
        let look = move |is_first: bool| {
            let (admin, asker) = (admin.clone(), asker.clone());
            let ask = StatusRequest { caller: ask.caller.clone(), cluster: ask.cluster.clone() };
            async move {
                if !is_first {
                    tokio::time::sleep(pause).await;
                }
                Some((admin.whole_status(&asker, ask).await, false))
            }
        };
        Ok(Response::new(Box::pin(stream::unfold(true, look))))
    }

    async fn explain(&self, request: Request<ClusterRequest>) -> Answer<Document> {
        let (asker, ask) = self.identify(request)?;
        let notice = match self.leader(&asker).await {
            Ok(Seat::Mine) => String::new(),
            Ok(Seat::Other(mut there)) => match there.explain(ask.clone()).await {
                Err(status) if is_lost(&status) => self.partial("the leader does not answer"),
                answer => return answer,
            },
            Err(status) => self.partial(status.message()),
        };
        let name = ClusterName::from(ask.cluster.as_str());
        self.known(&name)?;
        let snapshot = self.desk.snapshot();
        let findings = Findings::of(&snapshot.view, &name);
        let explained = build::explain(&snapshot, &name, &findings, &notice);
        let explained = explained.ok_or_else(|| Status::not_found("the cluster was removed"))?;
        Ok(Response::new(document(&explained, 0)?))
    }

    async fn report(&self, request: Request<ReportRequest>) -> Answer<Document> {
        let (asker, ask) = self.identify(request)?;
        if let Ok(Seat::Other(mut there)) = self.leader(&asker).await
            && let Ok(answer) = there.report(ask.clone()).await
        {
            return Ok(answer);
        }
        Ok(Response::new(self.local_report(&ask.what)?))
    }

    async fn cluster_apply(
        &self,
        request: Request<ClusterApplyRequest>,
    ) -> Answer<ClusterApplyReply> {
        let (asker, ask) = self.identify(request)?;
        if let Seat::Other(mut there) = self.leader(&asker).await? {
            return seat::passed(there.cluster_apply(ask).await);
        }
        let parsed: Result<ClusterDefinition, _> = serde_json::from_str(&ask.definition);
        let definition = parsed.map_err(|error| {
            let text = format!("the definition is not one of this version: {error}");
            Status::invalid_argument(text)
        })?;
        let warnings = advice::on_definition(&definition);
        let command = Command::ApplyDefinition {
            definition: Box::new(definition),
            replaces: ask.replaces,
            actor: asker.actor(),
        };
        match self.propose(command).await? {
            Reply::Version { version } => {
                Ok(Response::new(ClusterApplyReply { version, warnings }))
            }
            other @ (Reply::Ok | Reply::Opened { .. } | Reply::Rejected { .. }) => {
                Err(Status::internal(format!("wanted a version, the state answered {other}")))
            }
        }
    }

    async fn cluster_list(&self, request: Request<ClusterListRequest>) -> Answer<Document> {
        let (asker, ask) = self.identify(request)?;
        if let Ok(Seat::Other(mut there)) = self.leader(&asker).await
            && let Ok(answer) = there.cluster_list(ask).await
        {
            return Ok(answer);
        }
        Ok(Response::new(document(&build::list(&self.desk.group()), 0)?))
    }

    async fn cluster_show(&self, request: Request<ClusterRequest>) -> Answer<Document> {
        let (asker, ask) = self.identify(request)?;
        if let Ok(Seat::Other(mut there)) = self.leader(&asker).await
            && let Ok(answer) = there.cluster_show(ask.clone()).await
        {
            return Ok(answer);
        }
        let name = ClusterName::from(ask.cluster.as_str());
        self.known(&name)?;
        let group = self.desk.group();
        let cluster = group.cluster(&name).map_err(|error| Status::not_found(error.to_string()))?;
        Ok(Response::new(document(&build::show(cluster), 0)?))
    }

    async fn cluster_harden(&self, request: Request<HardenRequest>) -> Answer<Document> {
        let (asker, ask) = self.identify(request)?;
        if let Seat::Other(mut there) = self.leader(&asker).await? {
            return seat::passed(there.cluster_harden(ask).await);
        }
        let name = ClusterName::from(ask.cluster.as_str());
        self.known(&name)?;
        let mut list = self.lacking(&asker, &name).await;
        let planned = match ask.apply {
            true => self.plan_hardening(&asker, &name, &list).await?,
            false => Vec::new(),
        };
        let view = self.desk.snapshot().view;
        list.iter_mut().for_each(|each| each.see_step(&view, &name));
        let found = build::harden(&view, &name, &list, &planned);
        Ok(Response::new(document(&found, u8::from(found.missing > 0))?))
    }

    async fn try_account(&self, request: Request<TryAccountRequest>) -> Answer<TryAccountReply> {
        let (_, ask) = self.identify(request)?;
        let name = ClusterName::from(ask.cluster.as_str());
        self.known(&name)?;
        let (found, why) = match self.desk.try_account(&name, &ask.account).await {
            Admission::LetIn => (Found::LetIn, String::new()),
            Admission::NoPassword => (Found::NoPassword, String::new()),
            Admission::Refused => (Found::Refused, String::new()),
            Admission::Unknown { why } => (Found::Unknown, why),
        };
        Ok(Response::new(TryAccountReply { found: found.into(), why }))
    }

    async fn cluster_remove(&self, request: Request<ClusterRequest>) -> Answer<Done> {
        let (asker, ask) = self.identify(request)?;
        if let Seat::Other(mut there) = self.leader(&asker).await? {
            return seat::passed(there.cluster_remove(ask).await);
        }
        let cluster = ClusterName::from(ask.cluster.as_str());
        self.known(&cluster)?;
        self.propose(Command::RemoveCluster { cluster }).await?;
        Ok(Response::new(Done {}))
    }

    async fn pause(&self, request: Request<PauseRequest>) -> Answer<Done> {
        let (asker, ask) = self.identify(request)?;
        if let Seat::Other(mut there) = self.leader(&asker).await? {
            return seat::passed(there.pause(ask).await);
        }
        let cluster = ClusterName::from(ask.cluster.as_str());
        self.known(&cluster)?;
        let command = Command::Pause { cluster, actor: asker.actor(), reason: ask.reason };
        self.propose(command).await?;
        Ok(Response::new(Done {}))
    }

    async fn resume(&self, request: Request<ClusterRequest>) -> Answer<Done> {
        let (asker, ask) = self.identify(request)?;
        if let Seat::Other(mut there) = self.leader(&asker).await? {
            return seat::passed(there.resume(ask).await);
        }
        let cluster = ClusterName::from(ask.cluster.as_str());
        self.known(&cluster)?;
        self.propose(Command::Resume { cluster }).await?;
        Ok(Response::new(Done {}))
    }

    async fn failover(&self, request: Request<FailoverRequest>) -> Answer<Self::FailoverStream> {
        let (asker, ask) = self.identify(request)?;
        let follow = match self.leader(&asker).await? {
            Seat::Other(mut there) => {
                let relayed = seat::passed(there.failover(ask.clone()).await)?.into_inner();
                Follow::relay(self.desk.clone(), ask.cluster.as_str().into(), relayed)
            }
            Seat::Mine => {
                let (name, wish) = self.wish(&asker, &ask)?;
                Follow::wish(self.desk.clone(), name, wish)?
            }
        };
        Ok(Response::new(Box::pin(stream::unfold(follow, Follow::next))))
    }

    async fn failover_plan(&self, request: Request<FailoverRequest>) -> Answer<Document> {
        let (asker, ask) = self.identify(request)?;
        if let Seat::Other(mut there) = self.leader(&asker).await? {
            return seat::passed(there.failover_plan(ask).await);
        }
        let (name, wish) = self.wish(&asker, &ask)?;
        // What a rehearsal finds is as old as the view: no ballots are asked for.
        let run = rehearse(&self.desk.snapshot().view, &name, &wish);
        let exit_code = u8::from(!run.refusals.is_empty());
        Ok(Response::new(document(&build::plan(&name, &run), exit_code)?))
    }

    async fn switchover(
        &self,
        request: Request<SwitchoverRequest>,
    ) -> Answer<Self::SwitchoverStream> {
        let (asker, ask) = self.identify(request)?;
        let follow = match self.leader(&asker).await? {
            Seat::Other(mut there) => {
                let relayed = seat::passed(there.switchover(ask.clone()).await)?.into_inner();
                Follow::relay(self.desk.clone(), ask.cluster.as_str().into(), relayed)
            }
            Seat::Mine => {
                let (name, wish) = self.switch(&asker, &ask)?;
                Follow::wish(self.desk.clone(), name, wish)?
            }
        };
        Ok(Response::new(Box::pin(stream::unfold(follow, Follow::next))))
    }

    async fn switchover_plan(&self, request: Request<SwitchoverRequest>) -> Answer<Document> {
        let (asker, ask) = self.identify(request)?;
        if let Seat::Other(mut there) = self.leader(&asker).await? {
            return seat::passed(there.switchover_plan(ask).await);
        }
        let (name, wish) = self.switch(&asker, &ask)?;
        self.desk.survey(&name).await;
        let run = rehearse(&self.desk.snapshot().view, &name, &wish);
        let exit_code = u8::from(!run.refusals.is_empty());
        Ok(Response::new(document(&build::plan(&name, &run), exit_code)?))
    }

    async fn drain(&self, request: Request<DrainRequest>) -> Answer<Done> {
        let (asker, ask) = self.identify(request)?;
        if let Seat::Other(mut there) = self.leader(&asker).await? {
            return seat::passed(there.drain(ask).await);
        }
        let (cluster, server) = self.wanted(&ask.cluster, &ask.server)?;
        let Some(server) = server else {
            return Err(Status::invalid_argument("wanted the name of a server, found none"));
        };
        let by = (!ask.is_over).then(|| asker.actor());
        self.propose(Command::LeaveOut { cluster, server, by }).await?;
        Ok(Response::new(Done {}))
    }

    async fn rejoin(&self, request: Request<RejoinRequest>) -> Answer<Document> {
        let (asker, ask) = self.identify(request)?;
        if let Seat::Other(mut there) = self.leader(&asker).await? {
            return seat::passed(there.rejoin(ask).await);
        }
        let (name, server) =
            (ClusterName::from(ask.cluster.as_str()), ServerName::from(ask.server.as_str()));
        self.known(&name)?;
        let discard = match (ask.discard_proved, ask.discard_all) {
            (_, true) => Discard::All,
            (true, false) => Discard::Proved,
            (false, false) => Discard::Nothing,
        };
        let view = self.desk.snapshot().view;
        let plan = rejoin::plan(&view, &name, &server, discard);
        let cluster = view.group.cluster(&name);
        let cluster = cluster.map_err(|error| Status::not_found(error.to_string()))?;
        if plan.refusals.is_empty() && !ask.dry_run {
            let extra: GtidSet = ask.extra.parse().map_err(|error: ParseError| {
                Status::invalid_argument(format!("what is to be discarded: {error}"))
            })?;
            let rejoin = Rejoin { actor: asker.actor(), discard, extra, is_started: false };
            let (cluster, epoch) = (name.clone(), cluster.epoch);
            let server = server.clone();
            self.propose(Command::Rejoin { cluster, epoch, server, rejoin }).await?;
        }
        let exit_code = u8::from(!plan.refusals.is_empty());
        Ok(Response::new(document(&build::extra::rejoin(cluster, &server, &plan), exit_code)?))
    }

    async fn lease(&self, request: Request<LeaseRequest>) -> Answer<LeaseReply> {
        let (asker, ask) = self.identify(request)?;
        if let Seat::Other(mut there) = self.leader(&asker).await? {
            let mut answer = seat::passed(there.lease(ask).await);
            answer.iter_mut().for_each(|answer| answer.get_mut().passed_on = true);
            return answer;
        }
        Ok(Response::new(self.lend(ask).await?))
    }

    async fn check(&self, request: Request<CheckRequest>) -> Answer<Document> {
        let (asker, ask) = self.identify(request)?;
        let name = ClusterName::from(ask.cluster.as_str());
        let found = match ask.what() {
            CheckWhat::Hosts => {
                self.known(&name)?;
                let tried = self.desk.try_out(&name).await;
                check::audited_hosts(&self.desk.snapshot().view, &name, &tried)
            }
            CheckWhat::Replication => {
                if let Seat::Other(mut there) = self.leader(&asker).await? {
                    return seat::passed(there.check(ask).await);
                }
                self.known(&name)?;
                let entries = self.desk.entries(&name).await;
                check::replication(&self.desk.snapshot().view, &name, ask.lag_s.into(), &entries)
            }
        };
        Ok(Response::new(document(&found, found.health.exit_code())?))
    }

    async fn group_init(&self, request: Request<GroupInitRequest>) -> Answer<GroupInitReply> {
        let (_, ask) = self.identify(request)?;
        let members = members(ask.members)?;
        let warnings = advice::on_managers(&members);
        let group = self.desk.init_group(members).await;
        let group = group.map_err(|why| Status::new(Code::FailedPrecondition, why))?;
        Ok(Response::new(GroupInitReply { group, warnings }))
    }

    async fn cluster_take_over(&self, request: Request<TakeOverRequest>) -> Answer<TakeOverReply> {
        let (asker, ask) = self.identify(request)?;
        if let Seat::Other(mut there) = self.leader(&asker).await? {
            return seat::passed(there.cluster_take_over(ask).await);
        }
        let cluster = ClusterName::from(ask.cluster.as_str());
        self.known(&cluster)?;
        tracing::warn!(who = asker.name, %cluster, "the cluster is taken over from its former managers");
        let told = self.desk.take_over(&cluster, Epoch(ask.above), ask.anyway).await;
        let Told { epoch, missed } = told.map_err(Status::failed_precondition)?;
        self.propose(Command::TakeOver { cluster, epoch }).await?;
        Ok(Response::new(TakeOverReply { epoch: epoch.0, missed }))
    }

    async fn group_export(&self, request: Request<GroupExportRequest>) -> Answer<Document> {
        let (asker, ask) = self.identify(request)?;
        // The leader's is the newest; without one this manager's is better than none.
        if let Ok(Seat::Other(mut there)) = self.leader(&asker).await
            && let Ok(answer) = there.group_export(ask).await
        {
            return Ok(answer);
        }
        let Snapshot { view, raft } = self.desk.snapshot();
        let group = raft.group.ok_or_else(|| {
            Status::failed_precondition("this manager is empty: it is not part of a group")
        })?;
        let export = Export {
            format: Export::FORMAT,
            group: group.to_string(),
            manager: raft.id,
            wall_ms: view.wall_ms,
            managers: raft.voters,
            state: (*view.group).clone(),
        };
        Ok(Response::new(document(&export, 0)?))
    }

    async fn group_change(&self, request: Request<GroupChangeRequest>) -> Answer<GroupChangeReply> {
        let (asker, ask) = self.identify(request)?;
        if let Seat::Other(mut there) = self.leader(&asker).await? {
            return seat::passed(there.group_change(ask).await);
        }
        let change = Change {
            added: members(ask.added)?,
            removed: ask.removed.into_iter().collect(),
            moved: members(ask.moved)?,
            is_resumed: ask.resumed,
        };
        let who = &asker.name;
        tracing::info!(who, ?change, "the managers of the group are to be changed");
        let after = self.desk.change_group(change).await;
        let after = after.map_err(|error| {
            let code = match error {
                FormError::LeaderLeaves { .. } => Code::Aborted,
                FormError::Unfinished(_) => Code::Unknown,
                FormError::Members(_)
                | FormError::AlreadyFormed { .. }
                | FormError::BegunElsewhere { .. }
                | FormError::Peers(_)
                | FormError::Storage(_) => Code::FailedPrecondition,
            };
            Status::new(code, error.to_string())
        })?;
        let warnings = advice::on_managers(&after);
        let member = |(id, node): (u64, MemberNode)| {
            let MemberNode { addr: address, rack } = node;
            GroupMember { id, address, rack }
        };
        let members = after.into_iter().map(member).collect();
        Ok(Response::new(GroupChangeReply { members, warnings }))
    }
}

/// Managers by their ids.
fn members(named: Vec<GroupMember>) -> Result<BTreeMap<u64, MemberNode>, Status> {
    let mut members = BTreeMap::new();
    for GroupMember { id, address: addr, rack } in named {
        if members.insert(id, MemberNode { addr, rack }).is_some() {
            let text = format!("manager {id} is named twice; nothing was done");
            return Err(Status::invalid_argument(text));
        }
    }
    Ok(members)
}

impl Asker {
    fn actor(&self) -> Actor {
        Actor::Operator { name: self.name.clone() }
    }
}

#[cfg(test)]
mod tests;
