//! The core's ports, bundled for the step runner.

use conclave_raft::Node;
use futures::future::BoxFuture;
use std::{path::PathBuf, sync::Arc};

use conclave_core::model::{
    Known, Micros, Trail,
    rewind::{Miss, Tail},
};
use conclave_core::{
    decide::rules::routing::vip_placement::may_leave_clients_hanging,
    model::{Amount, ClusterName, Endpoint, GtidSet, Mono, ProxyReport, Rejection, StepId, Token},
    ports::{
        Clock, Consensus, Destinations, Place, PortError, Ports, ProposeError, Publisher,
        VipPublisher, Witnesses,
    },
    state::{Command, Reply},
};
use conclave_core::{model::Task, ports::Trouble};

use super::live::Live;
use crate::adapters::mysql::MysqlSession;
use crate::{
    adapters::{
        hook::HookPort, mysql::MysqlPort, publisher::PublisherPort, ssh::SshPort,
        witness::WitnessPort,
    },
    clock::SystemClock,
};

/// The Raft log, as the step runner sees it.
#[derive(Clone)]
pub struct Log {
    node: Node,
    live: Live,
}

impl Consensus for Log {
    async fn propose(&self, command: Command) -> Result<Reply, ProposeError> {
        if let Command::EndStep { cluster, step, .. } = &command {
            self.live.step_acted(cluster, *step);
        }
        propose_for(&self.node, &self.live, command).await
    }
}

/// Proposes, and takes a rejection by the state machine for the error that it is.
///
/// # Errors
/// See [`ProposeError`].
pub async fn propose(node: &Node, command: Command) -> Result<Reply, ProposeError> {
    propose_with(node, command, drop).await
}

/// [`propose`] for the leader's own commands. No operator reads their errors, so a command that is too large becomes a problem.
pub(super) async fn propose_for(
    node: &Node,
    live: &Live,
    command: Command,
) -> Result<Reply, ProposeError> {
    let (cluster, code) = (command.cluster().cloned(), command.code());
    let note = |why: String| {
        if let Some(cluster) = &cluster {
            let found = (SystemClock.now(), format!("{code}: {why}"));
            live.with(cluster, |seen| seen.oversized = Some(found));
        }
    };
    propose_with(node, command, note).await
}

async fn propose_with(
    node: &Node,
    command: Command,
    too_large: impl FnOnce(String),
) -> Result<Reply, ProposeError> {
    if !node.state().borrow().is_known_to_all(&command) {
        let why =
            "a manager runs an older version that does not support this request; upgrade all \
             managers first"
                .into();
        return Err(Rejection::NotNow { why }.into());
    }
    match node.propose(command).await {
        Ok(Reply::Rejected { rejection }) => Err(ProposeError::Rejected(rejection)),
        Ok(reply) => Ok(reply),
        Err(conclave_raft::ProposeError::NotLeader { .. }) => Err(ProposeError::NotLeader),
        Err(conclave_raft::ProposeError::NoQuorum) => Err(ProposeError::NoQuorum),
        Err(error @ conclave_raft::ProposeError::TooLarge { .. }) => {
            too_large(error.to_string());
            Err(Rejection::NotNow { why: error.to_string() }.into())
        }
        Err(
            error @ (conclave_raft::ProposeError::Unknown { .. }
            | conclave_raft::ProposeError::Fatal { .. }),
        ) => Err(ProposeError::Unknown(error.to_string())),
    }
}

/// Everything a step needs, for real.
#[derive(Clone)]
pub struct World {
    mysql: Arc<MysqlPort>,
    remote: Arc<SshPort>,
    hooks: HookPort,
    publishers: PublisherPort,
    log: Log,
    witnesses: WitnessPort,
    live: Live,
    performer: Option<Performer>,
    data_dir: Option<PathBuf>,
}

/// Makes the changes of routines. See [`Ports::perform`].
pub(super) type Performer = Arc<
    dyn Fn(
            (Place, Token),
            Task,
            Option<MysqlSession>,
        ) -> BoxFuture<'static, Result<Vec<String>, PortError>>
        + Send
        + Sync,
>;

impl World {
    /// Bundles the adapters.
    pub fn new(
        mysql: Arc<MysqlPort>,
        remote: Arc<SshPort>,
        hooks: HookPort,
        node: Node,
        live: Live,
    ) -> Self {
        let (publishers, witnesses) = Default::default();
        Self {
            mysql,
            remote,
            hooks,
            publishers,
            witnesses,
            log: Log { node, live: live.clone() },
            performer: None,
            data_dir: None,
            live,
        }
    }

    /// Uses these adapters for publishers. The default ones have no secrets.
    #[must_use]
    pub fn with_publishers(self, publishers: PublisherPort) -> Self {
        Self { publishers, ..self }
    }

    pub(super) fn with_performer(self, performer: Performer) -> Self {
        Self { performer: Some(performer), ..self }
    }

    /// The manager saves errant transactions below this directory.
    pub(super) fn with_data_dir(self, data_dir: PathBuf) -> Self {
        Self { data_dir: Some(data_dir), ..self }
    }

    pub(super) fn with_witnesses(self, witnesses: WitnessPort) -> Self {
        Self { witnesses, ..self }
    }
}

/// Moves a VIP, and then wakes the clients of its former host. No step waits for that.
struct Waking<'a>(&'a World);

impl Publisher for Waking<'_> {
    async fn publish(
        &self,
        endpoint: Endpoint<'_>,
        to: &Place,
        token: Token,
        is_handover: bool,
        deadline: Mono,
    ) -> Result<String, PortError> {
        let (World { remote, live, log, .. }, Endpoint::Vip(vip)) = (self.0, endpoint);
        let said =
            VipPublisher(&**remote).publish(endpoint, to, token, is_handover, deadline).await?;
        let (group, clients) =
            (log.node.state().borrow().clone(), live.clients(&to.cluster, &vip.address));
        if let Some(cluster) = group
            .get(&to.cluster)
            .filter(|it| it.definition.policy.wake_clients && !clients.is_empty())
        {
            let sweeps =
                live.with_probes(&to.cluster, |seen| may_leave_clients_hanging(cluster, seen));
            let (remote, to, vip) = (remote.clone(), to.clone(), vip.clone());
            tokio::spawn(async move {
                if let Err(error) = remote.wake_clients(&to, &vip, clients, sweeps).await {
                    tracing::warn!(cluster = %to.cluster, "{error}");
                }
            });
        }
        Ok(said)
    }

    async fn withdraw(
        &self,
        endpoint: Endpoint<'_>,
        from: &Place,
        token: Token,
        deadline: Mono,
    ) -> Result<String, PortError> {
        VipPublisher(&*self.0.remote).withdraw(endpoint, from, token, deadline).await
    }
}

impl Ports for World {
    type Mysql = MysqlPort;
    type Remote = SshPort;
    type Logs = SshPort;
    type Hooks = HookPort;
    type Consensus = Log;
    type Clock = SystemClock;

    fn mysql(&self) -> &MysqlPort {
        &self.mysql
    }

    fn remote(&self) -> &SshPort {
        &self.remote
    }

    fn logs(&self) -> &SshPort {
        &self.remote
    }

    fn hooks(&self) -> &HookPort {
        &self.hooks
    }

    fn consensus(&self) -> &Log {
        &self.log
    }

    fn clock(&self) -> &SystemClock {
        &SystemClock
    }

    fn destinations(&self) -> impl Destinations {
        &self.publishers
    }

    fn witnesses(&self) -> &impl Witnesses {
        &self.witnesses
    }

    fn publisher(&self) -> impl Publisher {
        Waking(self)
    }

    fn proxies(&self, cluster: &ClusterName) -> Vec<ProxyReport> {
        self.live
            .with_probes(cluster, |seen| seen.proxies.live(SystemClock.now()).cloned().collect())
    }

    async fn log_marks(
        &self,
        place: &Place,
        since_ms: Option<u64>,
        deadline: Mono,
    ) -> Option<Trail> {
        self.remote.log_marks(place, since_ms, deadline).await.ok().filter(|it| it.marks.is_some())
    }

    async fn logged_by_recovery(&self, place: &Place, path: &str, patience: Micros) -> GtidSet {
        self.remote.logged_by_recovery(place, path, patience).await.unwrap_or_default()
    }

    async fn booted_at(&self, place: &Place, deadline: Mono) -> Option<u64> {
        self.remote.booted_at(place, deadline).await
    }

    async fn read_tail(
        &self,
        place: &Place,
        known: &Known,
        patience: Micros,
    ) -> Result<Result<(Tail, Trail), Miss>, PortError> {
        self.remote.read_tail(place, known, patience).await
    }

    async fn save_errant(
        &self,
        from: (&Place, &str),
        wanted: &GtidSet,
    ) -> Result<String, PortError> {
        let missing = || PortError::not_done(Trouble::Local, "this manager has no data directory");
        let data_dir = self.data_dir.as_ref().ok_or_else(missing)?;
        let saved = Box::pin(self.mysql.save_errant(from, wanted, data_dir)).await?;
        let (cluster, server) = (&from.0.cluster, &from.0.server.name);
        tracing::info!(%cluster, "the errant transactions of {server} are saved in {}", saved.path);
        Ok(saved.line_of(conclave_core::model::ManagerId(self.log.node.id())))
    }

    async fn cloned(&self, place: &Place, deadline: Mono) -> Option<(u64, u64)> {
        self.mysql.clone_progress(place, deadline).await.ok().map(|it| (it.done, it.total))
    }

    async fn perform(
        &self,
        (place, token): (&Place, Token),
        task: &Task,
        session: Option<MysqlSession>,
    ) -> Result<Vec<String>, PortError> {
        let performer = self
            .performer
            .as_ref()
            .ok_or_else(|| PortError::not_done(Trouble::Local, "routines cannot run here"))?;
        performer((place.clone(), token), task.clone(), session).await
    }

    fn progressed(&self, cluster: &ClusterName) {
        self.live.progressed(cluster, SystemClock.now());
    }

    fn moved(&self, cluster: &ClusterName, step: StepId, amount: Amount) {
        self.live.moved(cluster, step, amount, SystemClock.now());
    }

    fn closed(&self, cluster: &ClusterName, step: StepId, executed: &GtidSet) {
        self.live.closed(cluster, step, executed);
    }

    fn closed_with(&self, cluster: &ClusterName, step: StepId) -> Option<GtidSet> {
        self.live.closed_with(cluster, step)
    }

    async fn until_closed(&self, cluster: &ClusterName, step: StepId) {
        self.live.until_closed(cluster, step).await;
    }

    fn has_stalled_since(&self, since: Mono) -> bool {
        self.live.has_stalled_since(since, SystemClock.now())
    }
}
