//! What the admin services ask of the running manager.

use std::{collections::BTreeMap, sync::Arc};

use conclave_core::{
    balancer::CutOff,
    decide::{
        ClusterView, OperatorRequest,
        rules::{failover::request::awaits_probes, server::harden::Admission},
        view::place,
    },
    model::{ClusterName, Epoch, Mono, ProxyReport, Refusal, ServerName, Term},
    observe::Frame,
    ports::{Clock, ProposeError, Trouble},
    state::{Command, GroupState, Reply, Word},
};
use conclave_raft::{Change, FormError, Leader, MemberNode, Node};
use futures::{future::join_all, join};
use tokio::sync::{Mutex, mpsc, oneshot};

use super::{
    certificates::Certificates,
    inspect::Inspector,
    live::{self, Live},
    logins::Logins,
    pages::Pages,
    ports,
    takeover::Takeover,
};
use crate::{
    adapters::{hook::HookPort, mysql::MysqlPort, ssh::SshPort},
    api::{
        admission::{self, Entries},
        handle::{ManagerCertificate, ManagerHandle, Pacing, ProxyPort, Snapshot, Told, Tried},
    },
    clock::SystemClock,
    config::manager::CUT_OFF,
};

/// How long a dry run waits for the list of the primary's sessions, and for new votes and probes.
const SURVEYED: std::time::Duration = std::time::Duration::from_millis(1_500);

/// How long a host or a server may take for a question that somebody waits for.
const ASKED: std::time::Duration = std::time::Duration::from_secs(3);

/// How long a majority may take to confirm a leader that a lease is asked of.
const CONFIRMED: std::time::Duration = std::time::Duration::from_millis(500);

/// The handle of a running manager.
pub struct Office {
    node: Node,
    live: Live,
    mysql: Arc<MysqlPort>,
    remote: Arc<SshPort>,
    hooks: HookPort,
    certificates: Certificates,
    pages: Pages,
    cut_off: Option<CutOff>,
    /// When the last round of confirmations began that ended well.
    confirmed: Mutex<Option<Mono>>,
}

/// Ends the survey also when the client of a dry run disconnects.
struct DryRun<'a>(&'a Live, &'a ClusterName);

impl Drop for DryRun<'_> {
    fn drop(&mut self) {
        self.0.surveyed_enough(self.1);
    }
}

impl Office {
    /// Over these.
    pub fn new(
        node: Node,
        live: Live,
        mysql: Arc<MysqlPort>,
        remote: Arc<SshPort>,
        hooks: HookPort,
    ) -> Self {
        Self {
            node,
            live,
            mysql,
            remote,
            hooks,
            certificates: Certificates::default(),
            pages: Pages::default(),
            cut_off: None,
            confirmed: Mutex::default(),
        }
    }

    pub(super) fn with_certificates(self, certificates: Certificates) -> Self {
        Self { certificates, ..self }
    }

    pub(super) fn with_pages(self, pages: Pages) -> Self {
        Self { pages, ..self }
    }

    /// Proxies follow the same policy as the checks of load balancers.
    pub(super) fn with_cut_off(self, cut_off: Option<CutOff>) -> Self {
        Self { cut_off, ..self }
    }

    fn frame(&self, raft: &conclave_raft::Status) -> Frame {
        live::frame(raft, self.group())
    }

    /// A majority has confirmed this leader since then. Whoever asks while a round goes on shares the next.
    async fn confirmed(&self, since: Mono) -> Result<(), String> {
        let mut last = self.confirmed.lock().await;
        if last.is_none_or(|began| began < since) {
            let began = SystemClock.now();
            let confirmed = self.node.confirm_leadership(CONFIRMED).await;
            confirmed.map_err(|error| error.to_string())?;
            *last = Some(began);
        }
        Ok(())
    }
}

impl ManagerHandle for Office {
    fn snapshot(&self) -> Snapshot {
        let raft = self.node.status();
        Snapshot { view: self.live.view(self.frame(&raft)), raft }
    }

    fn snapshot_of(&self, cluster: &ClusterName) -> Snapshot {
        let raft = self.node.status();
        Snapshot { view: self.live.view_of(self.frame(&raft), std::slice::from_ref(cluster)), raft }
    }

    fn pacing(&self) -> BTreeMap<u64, Pacing> {
        self.live.pacing(SystemClock.now())
    }

    fn raft(&self) -> conclave_raft::Status {
        self.node.status()
    }

    fn pages(&self) -> BTreeMap<u64, String> {
        self.pages.all()
    }

    fn certificates(&self) -> BTreeMap<u64, ManagerCertificate> {
        self.certificates.all(self.node.id())
    }

    fn leader(&self) -> Option<Leader> {
        self.node.leader()
    }

    fn me(&self) -> u64 {
        self.node.id()
    }

    fn group(&self) -> Arc<GroupState> {
        self.node.state().borrow().clone()
    }

    async fn catch_up(&self, within: std::time::Duration) -> bool {
        self.node.catch_up(within).await
    }

    fn with_probes<T>(&self, cluster: &ClusterName, read: impl FnOnce(&ClusterView) -> T) -> T {
        self.live.with_probes(cluster, read)
    }

    fn is_taken_over(&self, cluster: &ClusterName) -> bool {
        self.live.is_taken_over(cluster)
            || self.group().get(cluster).is_some_and(|it| it.ceded_to.is_some())
    }

    async fn propose(&self, command: Command) -> Result<Reply, ProposeError> {
        ports::propose(&self.node, command).await
    }

    fn submit(
        &self,
        cluster: &ClusterName,
        request: OperatorRequest,
    ) -> Result<mpsc::UnboundedReceiver<String>, String> {
        self.request(cluster, request, oneshot::channel().0)
    }

    fn request(
        &self,
        cluster: &ClusterName,
        request: OperatorRequest,
        refusals: oneshot::Sender<Vec<Refusal>>,
    ) -> Result<mpsc::UnboundedReceiver<String>, String> {
        let (answers, told) = mpsc::unbounded_channel();
        self.live.request(cluster, request, (answers, refusals), SystemClock.now())?;
        Ok(told)
    }

    async fn survey(&self, cluster: &ClusterName) {
        let since = SystemClock.now();
        self.live.want_survey(cluster);
        let _waiting = DryRun(&self.live, cluster);
        let until = SystemClock.after(SURVEYED);
        let is_answered = || {
            self.live.has_survey(cluster, since)
                && !awaits_probes(&self.snapshot_of(cluster).view, cluster, since)
        };
        while !is_answered() && SystemClock.now() < until {
            tokio::time::sleep(std::time::Duration::from_millis(10)).await;
        }
    }

    async fn grant(&self, cluster: &ClusterName, server: &ServerName) -> Result<Word, String> {
        let asked = SystemClock.now();
        // Before anything is looked up: whoever finds the lease refused from then on has to see this.
        self.live.may_grant(cluster, server, asked);
        self.confirmed(asked).await?;
        let group = self.group();
        let agreed = group.cluster(cluster).map_err(|error| error.to_string())?;
        Ok(agreed.lease_of(server))
    }

    async fn try_account(&self, cluster: &ClusterName, account: &str) -> Admission {
        let group = self.group();
        let at = group.clusters.get(cluster).and_then(|it| place(it, it.primary()?));
        let Some(at) = at else { return Admission::Unknown { why: "no primary is known".into() } };
        if !self.mysql.has_password(cluster, account) {
            return Admission::NoPassword;
        }
        // A login to a missing account would raise the server's counters of failed logins.
        let entries = self.mysql.entries(&at, &[account].into(), SystemClock.after(ASKED)).await;
        if entries.is_ok_and(|it| it.is_empty()) {
            return Admission::Refused;
        }
        match self.mysql.try_account(&at, account, SystemClock.after(ASKED)).await {
            Ok(()) => Admission::LetIn,
            Err(error) if error.trouble == Trouble::Denied => Admission::Refused,
            Err(error) => Admission::Unknown { why: error.to_string() },
        }
    }

    async fn audit_now(&self, cluster: &ClusterName) {
        let group = self.group();
        let Some(cluster) = group.clusters.get(cluster) else { return };
        let inspector = &Inspector { live: &self.live, mysql: &self.mysql, remote: &self.remote };
        let audits = cluster.members.keys().map(|server| async move {
            inspector.setup(cluster, server).await;
            inspector.data(cluster, server, &mut Default::default()).await;
            inspector.host(cluster, server).await
        });
        drop(tokio::time::timeout(ASKED, join_all(audits)).await);
    }

    async fn audit_vip_hosts(&self, name: &ClusterName) {
        let group = self.group();
        let Some(cluster) = group.clusters.get(name).filter(|it| it.definition.writer.is_some())
        else {
            return;
        };
        let inspector = &Inspector { live: &self.live, mysql: &self.mysql, remote: &self.remote };
        let answers = |server: &&ServerName| {
            self.live.uptime(name, server).is_some()
                && self
                    .live
                    .with_probes(name, |seen| !matches!(seen.logins.get(*server), Some(Err(_))))
        };
        let replicas = cluster.members.keys().filter(|it| !cluster.is_primary(it)).filter(answers);
        let audits = replicas.map(|server| inspector.host(cluster, server));
        drop(tokio::time::timeout(ASKED, join_all(audits)).await);
    }

    fn note_rotation(&self, cluster: &ClusterName, account: &str) {
        self.live.with(cluster, |seen| seen.account_changes.rotated(account, SystemClock.now()));
    }

    async fn kill_signals(
        &self,
        cluster: &ClusterName,
    ) -> BTreeMap<ServerName, Result<String, String>> {
        let group = self.group();
        let Some(cluster) = group.clusters.get(cluster) else { return BTreeMap::new() };
        let servers = cluster.definition.servers.iter();
        let asked = servers.filter(|server| server.ssh.is_some()).filter_map(|server| {
            let (at, unit) = (place(cluster, &server.name)?, server.service.clone()?);
            Some(async move {
                let found = self.remote.kill_signal(&at, &unit, SystemClock.after(ASKED)).await;
                (at.server.name, found.map_err(|error| error.to_string()))
            })
        });
        join_all(asked).await.into_iter().collect()
    }

    fn mysql(&self) -> Option<&MysqlPort> {
        Some(&self.mysql)
    }

    fn hosts(&self) -> Option<(&SshPort, &HookPort)> {
        Some((&self.remote, &self.hooks))
    }

    fn proxy_port(&self, cluster: &ClusterName, report: ProxyReport) -> Option<ProxyPort> {
        let is_taken = self.live.saw_proxy(cluster, report, SystemClock.now());
        is_taken.then(|| ProxyPort {
            state: self.node.state(),
            cut_off: self.cut_off.unwrap_or(CUT_OFF),
            is_cut_off_set: self.cut_off.is_some(),
        })
    }

    async fn try_proxy_logins(&self, cluster: &ClusterName, server: conclave_core::model::Listed) {
        self.live.begin_proxy_trial(cluster, server, SystemClock.now());
        while self.live.with_probes(cluster, |seen| seen.proxies.are_trying(SystemClock.now())) {
            tokio::time::sleep(std::time::Duration::from_millis(10)).await;
        }
    }

    async fn entries(&self, cluster: &ClusterName) -> Entries {
        let group = self.group();
        let Some(cluster) = group.clusters.get(cluster) else { return Entries::new() };
        admission::ask(&self.mysql, cluster, SystemClock.after(ASKED)).await
    }

    async fn try_out(&self, cluster: &ClusterName) -> Tried {
        let group = self.group();
        let Some(cluster) = group.clusters.get(cluster) else { return Tried::default() };
        let places = cluster.definition.hosts().filter_map(|host| place(cluster, host));
        let (remote, node, live) = (self.remote.clone(), self.node.clone(), self.live.clone());
        let logins = &Logins { remote, node, live };
        let tries = places.map(|place| async move {
            let trial = logins.try_out(&place).await;
            (place.server.name, trial)
        });
        let hooks = cluster.definition.hooks.iter();
        let primary = cluster.primary().and_then(|name| place(cluster, name));
        let primary = primary.as_ref();
        let calls = hooks.map(|hook| async move {
            (hook.name.clone(), self.hooks.try_out(hook, primary).await)
        });
        let mail = self.hooks.try_mail(&cluster.definition);
        let (logins, hooks, mail) = join!(join_all(tries), join_all(calls), mail);
        Tried { logins, hooks, mute: mail.err() }
    }

    async fn take_over(
        &self,
        cluster: &ClusterName,
        above: Epoch,
        anyway: bool,
    ) -> Result<Told, String> {
        let (group, raft) = (self.group(), self.node.status());
        let agreed = group.cluster(cluster).map_err(|error| error.to_string())?;
        if let Some(open) = &agreed.attempt {
            return Err(format!(
                "nothing was done: failover or switchover {} is still running",
                open.id
            ));
        }
        let id = raft.group.ok_or("this manager is not part of a group")?;
        let takeover = Takeover {
            cluster: agreed,
            group: id.to_string(),
            term: Term(raft.term),
            above,
            mysql: &self.mysql,
            remote: &self.remote,
        };
        takeover.run(anyway).await
    }

    async fn init_group(&self, members: BTreeMap<u64, MemberNode>) -> Result<String, String> {
        let formed = self.node.init_group(members).await;
        formed.map(|id| id.to_string()).map_err(|error| error.to_string())
    }

    async fn change_group(&self, change: Change) -> Result<BTreeMap<u64, MemberNode>, FormError> {
        self.node.change_group(change).await
    }
}
