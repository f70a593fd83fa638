//! One manager's place in the group: start it, propose to it, watch what is agreed.

mod canvass;
mod current;

use std::{
    collections::BTreeMap,
    path::PathBuf,
    pin::pin,
    sync::{Arc, Mutex, OnceLock},
    time::Duration,
};

use futures::future::select;
use openraft::{
    Config, ReadPolicy, SnapshotPolicy,
    async_runtime::WatchReceiver,
    errors::{
        ClientWriteError, Fatal as CoreFatal, ForwardReason, ForwardToLeader,
        LinearizableReadError, RaftError,
    },
    storage::RaftLogStorage,
};
use tokio::{sync::watch, task::JoinHandle, time::timeout};
use tonic::transport::ClientTlsConfig;

use super::{
    COMMAND_MAX,
    change::Change,
    fatal::Fatal,
    form::{FormError, Forming},
    group::GroupId,
    machine::Machine,
    network::{self, Peers, Wire},
    pace::Pace,
    service::{Heard, RaftServer, Service},
    status::{Leader, Role, Status, metrics},
    store::{self, Ledger, StoreError, engine::Kind, record},
    types::{Command, ENTRIES_PER_MESSAGE, MemberNode, Raft, Reply, State, TypeConfig},
};

/// How long a follower may take to install a snapshot.
const SNAPSHOT_TTL_MS: u64 = 20_000;

/// The pace of the group. All its managers should have the same.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Timings {
    /// How often a leader says that it is there. Default 50 ms.
    pub heartbeat: Duration,
    /// A follower that hears nothing stands for election after a time between these.
    /// Default 150 to 300 ms.
    pub election_min: Duration,
    pub election_max: Duration,
    /// How long a proposal may take until its outcome counts as unknown. Default 3 s; slow disks lengthen it.
    pub propose: Duration,
}

impl Default for Timings {
    fn default() -> Self {
        Self {
            heartbeat: Duration::from_millis(50),
            election_min: Duration::from_millis(150),
            election_max: Duration::from_millis(300),
            propose: Duration::from_secs(3),
        }
    }
}

/// How much log is kept, in entries. This bounds the disk use.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Compaction {
    /// A snapshot is made after this many entries. Default 1000.
    pub snapshot_after: u64,
    /// This many entries before the snapshot are kept for followers that lag. Default 200.
    pub keep: u64,
}

impl Default for Compaction {
    fn default() -> Self {
        Self { snapshot_after: 1000, keep: 200 }
    }
}

/// Pause between two looks for a manager of the same identity.
const DOUBLES: Duration = Duration::from_secs(1);

/// A follower that has not heard its leader for so long, and then for an election, knows none: as
/// nobody can be elected without a majority, it may go on waiting for ever.
const FORSAKEN: Duration = Duration::from_secs(1);

/// What a manager needs to know to take part.
#[derive(Clone, Debug)]
pub struct NodeOptions {
    /// This manager's id, for ever; never 0, and never that of another one.
    pub id: u64,
    /// The directory of its log; only this manager's.
    pub dir: PathBuf,
    /// Which library keeps it; `None`: as the directory has it.
    pub engine: Option<Kind>,
    pub timings: Timings,
    pub compaction: Compaction,
    /// For calls to the others; `None`: plain text.
    pub tls: Option<ClientTlsConfig>,
}

/// What a node is put together from.
pub(super) struct Parts<L> {
    pub id: u64,
    pub timings: Timings,
    /// Made of the same timings.
    pub config: Arc<Config>,
    pub log: L,
    pub machine: Machine,
    /// That of `log` and `machine`.
    pub fatal: Fatal,
    pub tls: Option<ClientTlsConfig>,
    pub wire: Wire,
    /// The newest format of the log that it says to read.
    pub format: u32,
}

/// Why a manager did not start.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// The data directory cannot be used.
    #[error(transparent)]
    Store(#[from] StoreError),
    /// The timings do not fit each other.
    #[error(
        "heartbeat interval {} ms and election timeout {} to {} ms do not fit together: {cause}",
        .timings.heartbeat.as_millis(),
        .timings.election_min.as_millis(),
        .timings.election_max.as_millis()
    )]
    Timings { timings: Timings, cause: String },
    /// openraft did not accept what is stored.
    #[error("cannot start Raft: {0}")]
    Core(String),
}

/// Who leads, as far as this manager knows. Only [`Node::confirm_leadership`] proves it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Leadership {
    pub term: u64,
    pub leader: Option<Leader>,
    pub is_me: bool,
}

/// Why a proposal was not answered.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ProposeError {
    /// Not done: another manager leads.
    #[error("this manager is not the leader{}", whom(.leader))]
    NotLeader { leader: Option<Leader> },
    /// Not done: this manager leads, but hears no majority.
    #[error("a majority of the managers is unreachable, so no failover or change is possible")]
    NoQuorum,
    /// Not done: too large.
    #[error("the request has {bytes} bytes, and the limit is {}", COMMAND_MAX)]
    TooLarge { bytes: usize },
    /// It may have been done, or may still be: read the state before saying it again.
    #[error("the outcome is unknown: {why}")]
    Unknown { why: String },
    /// This manager has stopped; it may have been done.
    #[error("this manager has stopped: {why}")]
    Fatal { why: String },
}

/// Why leadership was not confirmed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ConfirmError {
    #[error("this manager is not the leader{}", whom(.leader))]
    NotLeader { leader: Option<Leader> },
    #[error("no majority of the managers confirmed this leader within {} ms", .within.as_millis())]
    NoQuorum { within: Duration },
    #[error("this manager has stopped: {why}")]
    Fatal { why: String },
}

/// Why leadership was not handed over.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum TransferError {
    #[error("this manager is not the leader{}", whom(.leader))]
    NotLeader { leader: Option<Leader> },
    #[error("manager {to} is not a voting member of the group (voters: {})", crate::change::list(.voters))]
    NotAVoter { to: u64, voters: Vec<u64> },
    #[error(
        "manager {to} did not become the leader within {} ms; current leader: {}",
        .within.as_millis(),
        now(.leader)
    )]
    NotTaken { to: u64, within: Duration, leader: Option<Leader> },
    #[error("this manager has stopped: {why}")]
    Fatal { why: String },
}

fn whom(leader: &Option<Leader>) -> String {
    match leader {
        Some(Leader { id, addr }) => format!("; the leader is manager {id} at {addr}"),
        None => "; no leader is known".to_owned(),
    }
}

fn now(leader: &Option<Leader>) -> String {
    leader.as_ref().map_or("none".to_owned(), |leader| format!("manager {}", leader.id))
}

/// A running member of the group. Cheap to clone; [`Node::shutdown`] ends it for all clones.
#[derive(Clone)]
pub struct Node {
    inner: Arc<Inner>,
}

struct Inner {
    id: u64,
    raft: Raft,
    log: Arc<dyn Ledger>,
    group: Arc<OnceLock<GroupId>>,
    peers: Peers,
    forming: Arc<Forming>,
    leadership: watch::Receiver<Leadership>,
    state: watch::Receiver<Arc<State>>,
    timings: Timings,
    fatal: Fatal,
    heard: Heard,
    format: u32,
    watcher: Mutex<Option<JoinHandle<()>>>,
}

impl Node {
    /// Opens the data directory and takes part. An empty manager waits until it is adopted.
    ///
    /// The service must be served before the others can reach this one: [`Self::service`].
    ///
    /// # Errors
    /// See [`StartError`]. Nothing runs.
    pub async fn start(options: NodeOptions) -> Result<Self, StartError> {
        Self::start_as(options, State::FORMAT).await
    }

    /// As a program would that reads the log up to this format.
    pub(super) async fn start_as(options: NodeOptions, format: u32) -> Result<Self, StartError> {
        let NodeOptions { id, dir, engine, timings, compaction, tls } = options;
        let config = config(&timings, &compaction)?;
        let fatal = Fatal::default();
        let opened = {
            let fatal = fatal.clone();
            let open = tokio::task::spawn_blocking(move || store::open(&dir, id, engine, &fatal));
            open.await.map_err(|e| StartError::Core(e.to_string()))??
        };
        let (log, machine, wire) = (opened.log, opened.machine, network::over_tcp());
        let parts = Parts { id, timings, config, log, machine, fatal, tls, wire, format };
        Self::assemble(parts).await
    }

    /// Takes part with what was opened.
    pub(super) async fn assemble<L>(parts: Parts<L>) -> Result<Self, StartError>
    where
        L: RaftLogStorage<TypeConfig> + Ledger + Clone + 'static,
    {
        let Parts { id, timings, config, log, machine, fatal, tls, wire, format } = parts;
        let group = Arc::new(log.group().map_or_else(OnceLock::new, |(id, _)| OnceLock::from(id)));
        let pace = Pace::new(timings, log.meter().clone());
        let peers = Peers::new(id, group.clone(), tls, wire, pace.clone());
        let state = machine.watch();
        let raft = Raft::new(id, config, peers.clone(), log.clone(), machine).await;
        let raft = raft.map_err(|e| StartError::Core(e.to_string()))?;
        let log: Arc<dyn Ledger> = Arc::new(log);
        let forming = Arc::new(Forming::new(id, log.clone(), group.clone()));
        let (told, leadership) = watch::channel(Leadership::default());
        let watching = watch_core(raft.clone(), fatal.clone(), pace, told);
        let canvassing =
            canvass::run(raft.clone(), log.clone(), peers.clone(), timings.election_min);
        let watcher = tokio::spawn(async {
            select(pin!(watching), pin!(canvassing)).await;
        });
        let watcher = Mutex::new(Some(watcher));
        let inner = Inner {
            id,
            raft,
            log,
            group,
            peers,
            forming,
            leadership,
            state,
            timings,
            fatal,
            heard: Heard::new(),
            format,
            watcher,
        };
        Ok(Self { inner: Arc::new(inner) })
    }

    /// The service that the other managers call.
    #[must_use]
    pub fn service(&self) -> RaftServer {
        let Inner { id, raft, log, forming, fatal, heard, format, peers, .. } = &*self.inner;
        let refused = Mutex::default();
        let (raft, log, forming) = (raft.clone(), log.clone(), forming.clone());
        let (fatal, heard) = (fatal.clone(), heard.clone());
        let (pace, format) = (peers.pace.clone(), *format);
        Service { me: *id, raft, log, forming, fatal, heard, pace, format, refused }.into_server()
    }

    /// The TLS settings for new connections to other managers.
    #[must_use]
    pub fn tls(&self) -> Option<ClientTlsConfig> {
        self.inner.peers.tls().clone()
    }

    /// Makes new connections with a renewed certificate.
    pub fn renew_tls(&self, tls: ClientTlsConfig) {
        self.inner.peers.renew_tls(tls);
    }

    /// This manager's id.
    #[must_use]
    pub fn id(&self) -> u64 {
        self.inner.id
    }

    /// The group this manager belongs to; `None` for an empty one.
    #[must_use]
    pub fn group(&self) -> Option<GroupId> {
        self.inner.group.get().copied()
    }

    /// Why this manager must stop, once it must: then the process is to exit, not with 0.
    #[must_use]
    pub fn fatal(&self) -> &Fatal {
        &self.inner.fatal
    }

    /// Who leads, and a notice of each change.
    #[must_use]
    pub fn leadership(&self) -> watch::Receiver<Leadership> {
        self.inner.leadership.clone()
    }

    /// Who leads, unless that is somebody who has been silent for long.
    #[must_use]
    pub fn leader(&self) -> Option<Leader> {
        let known = self.inner.leadership.borrow().clone();
        known.leader.filter(|_| known.is_me || !self.is_forsaken())
    }

    fn is_forsaken(&self) -> bool {
        self.inner.heard.age() > FORSAKEN + self.inner.timings.election_max
    }

    /// What is agreed, and a notice of each change.
    #[must_use]
    pub fn state(&self) -> watch::Receiver<Arc<State>> {
        self.inner.state.clone()
    }

    /// How the group is, as seen from here.
    #[must_use]
    pub fn status(&self) -> Status {
        let inner = &*self.inner;
        let metrics = metrics(&inner.raft);
        let status = Status::new(&metrics, self.group(), &inner.peers.pace);
        let is_known = status.role == Role::Leader || !self.is_forsaken();
        let mut formats = inner.peers.formats();
        formats.insert(inner.id, inner.format);
        formats.retain(|id, _| status.voters.contains_key(id) || status.learners.contains_key(id));
        Status {
            leader: status.leader.filter(|_| is_known),
            refusals: inner.peers.refusals(),
            formats,
            fatal: inner.fatal.reason().map(|reason| reason.to_string()),
            ..status
        }
    }

    /// Agrees on a command; answers when a majority holds it durably and it is applied here.
    ///
    /// # Errors
    /// See [`ProposeError`], which says for each case whether it may have been done.
    pub async fn propose(&self, command: Command) -> Result<Reply, ProposeError> {
        let bytes = record::json(&command).len();
        if bytes > COMMAND_MAX {
            return Err(ProposeError::TooLarge { bytes });
        }
        let within = self.inner.timings.propose + self.inner.peers.pace.allowance();
        let write = timeout(within, self.inner.raft.client_write(command)).await;
        let unknown = |why: String| ProposeError::Unknown { why };
        let result = write.map_err(|_| {
            unknown(format!("no majority confirmed the request within {} ms", within.as_millis()))
        })?;
        let forward = |to: &ForwardToLeader<TypeConfig>| match to.reason {
            ForwardReason::NotLeader | ForwardReason::LeadershipTransfer => {
                ProposeError::NotLeader { leader: leader(to) }
            }
            ForwardReason::LeaseExpired => ProposeError::NoQuorum,
        };
        match result {
            Ok(written) => written.data.ok_or_else(|| unknown("no reply was given".to_owned())),
            Err(RaftError::APIError(ClientWriteError::ForwardToLeader(to))) => Err(forward(&to)),
            Err(RaftError::APIError(
                e @ (ClientWriteError::LogEntryDiscarded(_)
                | ClientWriteError::ChangeMembershipError(_)
                | ClientWriteError::PreconditionFailed(_)),
            )) => Err(unknown(e.to_string())),
            Err(RaftError::Fatal(e)) => Err(ProposeError::Fatal { why: self.why(&e) }),
        }
    }

    /// Proves that this manager leads now: a majority says so, after this was called. Returns the
    /// term; [`Self::state`] then holds all that was agreed before.
    ///
    /// # Errors
    /// It does not lead, or that cannot be shown within the time.
    pub async fn confirm_leadership(&self, within: Duration) -> Result<u64, ConfirmError> {
        self.confirm_by(ReadPolicy::ReadIndex, within).await
    }

    /// With another policy than `ReadIndex` it is no proof.
    pub(super) async fn confirm_by(
        &self,
        policy: ReadPolicy,
        within: Duration,
    ) -> Result<u64, ConfirmError> {
        let read = self.inner.raft.ensure_linearizable(policy);
        match timeout(within, read).await {
            Err(_) => Err(ConfirmError::NoQuorum { within }),
            Ok(Ok(read)) => Ok(read.log_id().leader_id.term),
            Ok(Err(RaftError::APIError(LinearizableReadError::ForwardToLeader(to)))) => {
                match to.reason {
                    ForwardReason::NotLeader | ForwardReason::LeadershipTransfer => {
                        Err(ConfirmError::NotLeader { leader: leader(&to) })
                    }
                    ForwardReason::LeaseExpired => Err(ConfirmError::NoQuorum { within }),
                }
            }
            Ok(Err(RaftError::APIError(LinearizableReadError::QuorumNotEnough(_)))) => {
                Err(ConfirmError::NoQuorum { within })
            }
            Ok(Err(RaftError::Fatal(e))) => Err(ConfirmError::Fatal { why: self.why(&e) }),
        }
    }

    /// Stops this manager if another one answers in its name where the group calls it. Looks before the
    /// first election can begin, and again and again; returns once there is a reason to stop.
    pub async fn guard_identity(&self) {
        while self.inner.fatal.reason().is_none() {
            if let Some(addr) = self.double().await {
                let id = self.inner.id;
                self.inner.fatal.raise(&format!(
                    "manager {id} runs twice: another process answers with this ID at {addr}. \
                     This process runs on a copy of that manager's disk or machine, and must not \
                     vote. Give it an unused ID and an empty data directory, then run `conclave \
                     group add`"
                ));
            }
            tokio::time::sleep(DOUBLES).await;
        }
    }

    /// Where another process answers in this manager's name.
    pub(super) async fn double(&self) -> Option<String> {
        let inner = &*self.inner;
        let metrics = metrics(&inner.raft);
        let addr = metrics.membership_config.membership().get_node(&inner.id)?.addr.clone();
        inner.forming.has_double(&inner.peers, &addr).await.then_some(addr)
    }

    /// Makes empty managers a group, this one among them. Said once, by a person.
    ///
    /// # Errors
    /// See [`FormError`]. After an error it can be said again, on the same manager.
    pub async fn init_group(
        &self,
        members: BTreeMap<u64, MemberNode>,
    ) -> Result<GroupId, FormError> {
        let inner = &*self.inner;
        inner.forming.form(&inner.raft, &inner.peers, members).await
    }

    /// Adds, removes, replaces or moves managers, and returns the voters afterwards. To be said on the
    /// leader; one that is to be removed hands leadership over, and it is to be said to the next one.
    ///
    /// # Errors
    /// See [`FormError`]. After an error it can be said again.
    pub async fn change_group(
        &self,
        change: Change,
    ) -> Result<BTreeMap<u64, MemberNode>, FormError> {
        let inner = &*self.inner;
        let outcome = inner.forming.change(&inner.raft, &inner.peers, change).await;
        match &outcome {
            Err(FormError::LeaderLeaves { heirs }) => self.leave_to(heirs.iter()).await,
            // All who stay are new.
            Ok(after) if !after.contains_key(&inner.id) => self.leave_to(after.keys()).await,
            Ok(_) | Err(_) => {}
        }
        outcome
    }

    /// Hands leadership to another voter and waits until it has it.
    ///
    /// # Errors
    /// See [`TransferError`]. Some manager leads soon in any case.
    pub async fn transfer_leadership(&self, to: u64) -> Result<(), TransferError> {
        let metrics = metrics(&self.inner.raft);
        let leader = Leader::of(&metrics);
        if leader.as_ref().is_none_or(|leader| leader.id != self.inner.id) {
            return Err(TransferError::NotLeader { leader });
        }
        let voters: Vec<u64> = metrics.membership_config.membership().voter_ids().collect();
        if !voters.contains(&to) {
            return Err(TransferError::NotAVoter { to, voters });
        }
        let asked = self.inner.raft.trigger().transfer_leader(to).await;
        asked.map_err(|e| TransferError::Fatal { why: self.why(&e) })?;
        // The election saves its votes in six flushes.
        let within = self.inner.timings.election_max * 3 + self.inner.peers.pace.allowance() * 2;
        let mut watch = self.leadership();
        let taken = watch.wait_for(|seen| seen.leader.as_ref().is_some_and(|l| l.id == to));
        let is_taken = matches!(timeout(within, taken).await, Ok(Ok(_)));
        let leader = self.inner.leadership.borrow().leader.clone();
        if is_taken { Ok(()) } else { Err(TransferError::NotTaken { to, within, leader }) }
    }

    /// Hands leadership to the first of these that has answered.
    async fn leave_to(&self, others: impl Iterator<Item = &u64>) {
        let followers = self.status().followers;
        let heard = |id: &&u64| followers.get(id).is_some_and(|seen| seen.last_ack.is_some());
        if let Some(to) = { others }.find(heard) {
            let error = self.transfer_leadership(*to).await.err().map(|error| error.to_string());
            tracing::info!(to, error, "this manager leaves the group, and hands leadership over");
        }
    }

    /// Stops taking part; what was acknowledged is durable already.
    pub async fn shutdown(&self) {
        // The watcher first: to it, a core that ends is a reason to stop.
        let watcher = self.inner.watcher.lock().expect("no panic while held").take();
        if let Some(watcher) = watcher {
            watcher.abort();
            // Aborted: there is nothing to learn from it.
            let _ = watcher.await;
        }
        if let Err(e) = self.inner.raft.shutdown().await {
            tracing::warn!(error = %e, "Raft did not shut down cleanly");
        }
    }

    /// Our own reason says more than openraft's.
    fn why(&self, e: &CoreFatal<TypeConfig>) -> String {
        self.inner.fatal.reason().map_or_else(|| e.to_string(), |reason| reason.to_string())
    }
}

/// openraft's settings.
pub(super) fn config(
    timings: &Timings,
    compaction: &Compaction,
) -> Result<Arc<Config>, StartError> {
    let ms = |d: Duration| u64::try_from(d.as_millis()).unwrap_or(u64::MAX);
    let config = Config {
        cluster_name: "conclave".to_owned(),
        heartbeat_interval: ms(timings.heartbeat),
        election_timeout_min: ms(timings.election_min),
        election_timeout_max: ms(timings.election_max),
        install_snapshot_timeout: SNAPSHOT_TTL_MS,
        max_payload_entries: ENTRIES_PER_MESSAGE,
        snapshot_policy: SnapshotPolicy::LogsSinceLast(compaction.snapshot_after),
        max_in_snapshot_log_to_keep: compaction.keep,
        // A manager that cannot win must not disturb the leader.
        enable_pre_vote: Some(true),
        // A restarted leader must be elected again.
        enable_leader_restore: Some(false),
        broadcast_submitted_on_append: Some(true),
        ..Config::default()
    };
    let checked = config.validate().map(Arc::new);
    checked.map_err(|e| StartError::Timings { timings: *timings, cause: e.to_string() })
}

fn leader(to: &ForwardToLeader<TypeConfig>) -> Option<Leader> {
    let addr = to.leader_node.as_ref().map(|node| node.addr.clone()).unwrap_or_default();
    to.leader_id.map(|id| Leader { id, addr })
}

/// Tells who leads, until the core stops; says why it did, and stops it when it must.
async fn watch_core(raft: Raft, fatal: Fatal, pace: Pace, told: watch::Sender<Leadership>) {
    let mut changes = raft.metrics();
    loop {
        let seen = changes.borrow_watched().clone();
        pace.note_metrics(&seen);
        match &seen.running_state {
            Ok(()) | Err(CoreFatal::Stopped) => {}
            Err(e @ (CoreFatal::StorageError(_) | CoreFatal::Panicked)) => {
                fatal.raise(&format!("Raft stopped: {e}"));
            }
        }
        let leader = if seen.running_state.is_ok() { Leader::of(&seen) } else { None };
        let is_me = leader.as_ref().is_some_and(|leader| leader.id == seen.id);
        let now = Leadership { term: seen.current_term, leader, is_me };
        told.send_if_modified(|held| {
            let is_new = *held != now;
            *held = now;
            is_new
        });
        tokio::select! {
            changed = changes.changed() => if changed.is_err() {
                fatal.raise("Raft stopped without an error message");
                break;
            },
            _ = fatal.raised() => break,
        }
    }
    told.send_replace(Leadership::default());
    // As a task of its own, because this one may be aborted before the shutdown has ended.
    let ending = tokio::spawn(async move { raft.shutdown().await });
    if let Ok(Err(e)) = ending.await {
        tracing::warn!(error = %e, "Raft did not shut down cleanly");
    }
}

#[cfg(test)]
impl Node {
    /// Calls another manager with an empty message; what it says.
    pub(super) async fn dial(&self, addr: &str, id: u64) -> String {
        let peer = self.inner.peers.peer(id, addr);
        peer.greet().await.err().map(|status| status.message().to_owned()).unwrap_or_default()
    }
}
