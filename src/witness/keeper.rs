//! The thread of one cluster. It alone writes the copy, acknowledges and takes orders, so no acknowledgement can pass a seal.

mod follow;

use std::{
    future::pending,
    io,
    path::PathBuf,
    sync::{Arc, Mutex},
    time::{Duration, Instant},
};

use conclave_core::model::{
    GtidSet, LogPoint, ServerKeys, Token, WitnessChange, WitnessCommand, WitnessCopy, WitnessDuty,
    WitnessFacts, WitnessFault, WitnessFaultKind, WitnessTask,
};
use tokio::{
    runtime::Handle,
    sync::{mpsc, oneshot, watch},
};

use self::follow::Link;
use crate::{
    Answer, Contain, Error, Login, Order, Peers, Probe, directory, lock, random,
    routes::Routes,
    saving,
    serve::Shelf,
    store::{self, Record, Store},
};

const TICK: Duration = Duration::from_secs(1);
/// A keeper that has not published its state for this long is waiting for its disk.
const STALL: Duration = Duration::from_secs(3);

/// A keeper's state, as other threads see it.
#[derive(Clone, Default)]
pub(crate) struct State {
    pub(crate) answer: Answer,
    /// `None`: the copy is not opened yet.
    published: Option<Instant>,
    /// It has caught up with the primary, or has no connection to wait for.
    pub(crate) is_settled: bool,
    /// The files of a sealed copy.
    pub(crate) shelf: Option<Arc<Shelf>>,
}

type Request = (Order, oneshot::Sender<Result<Answer, Error>>);

pub(crate) struct Keeper {
    pub(crate) state: watch::Receiver<State>,
    orders: mpsc::Sender<Request>,
    executed_by_all: Arc<Mutex<Option<GtidSet>>>,
    tls_keys: Arc<Mutex<Option<ServerKeys>>>,
    routes: Routes,
}

impl Keeper {
    pub(crate) fn start(
        cluster: &str,
        dir: PathBuf,
        peers: Arc<dyn Peers>,
        contain: Contain,
    ) -> Result<Self, Error> {
        let failed = |error: io::Error| Error::Failed(format!("start a thread: {error}"));
        let ((publisher, state), (orders, mut requests)) =
            (watch::channel(State::default()), mpsc::channel(8));
        let executed_by_all = Arc::default();
        let tls_keys = Arc::default();
        let routes = Routes::default();
        let context = Context {
            cluster: cluster.to_owned(),
            dir,
            peers,
            runtime: Handle::current(),
            publisher,
            executed_by_all: Arc::clone(&executed_by_all),
            tls_keys: Arc::clone(&tls_keys),
            routes: routes.clone(),
        };
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .max_blocking_threads(1)
            .build()
            .map_err(failed)?;
        // After a panic the copy is opened again from its files. The other clusters go on meanwhile.
        let work = move || {
            while let Err(panic) =
                contain(&mut || runtime.block_on(Work::open(&context).run(&mut requests)))
            {
                tracing::error!(cluster = context.cluster, "{panic}");
                std::thread::sleep(TICK);
            }
        };
        std::thread::Builder::new().name(cluster.to_owned()).spawn(work).map_err(failed)?;
        Ok(Self { state, orders, executed_by_all, tls_keys, routes })
    }

    pub(crate) async fn probe(&self, probe: Probe) -> Result<Answer, Error> {
        if probe.executed_by_all.is_some() {
            *lock(&self.executed_by_all) = probe.executed_by_all;
        }
        if probe.tls_keys.is_some() {
            *lock(&self.tls_keys) = probe.tls_keys;
        }
        probe.candidates.into_iter().for_each(|it| self.routes.want(it));
        let mut state = self.state.clone();
        let state = state.wait_for(|it| it.published.is_some()).await.map_err(|_| stopped())?;
        let mut answer = state.answer.clone();
        answer.facts.unreachable = self.routes.unreachable();
        answer.facts.refusals = self.routes.refusals();
        if let Some(copy) = &mut answer.facts.copy {
            copy.moved_bytes += state.shelf.as_ref().map_or(0, |it| it.sent());
            if let Some(span) = state.published.map(|at| at.elapsed()).filter(|it| *it >= STALL) {
                let why = format!(
                    "its disk has not answered for {} s or more",
                    span.min(STALL).as_secs()
                );
                (copy.is_connected, copy.fault) =
                    (false, Some(WitnessFault { kind: WitnessFaultKind::Disk, why }));
            }
        }
        Ok(answer)
    }

    /// The source of a copy that is not sealed.
    pub(crate) async fn followed(&self) -> Option<conclave_core::model::WitnessSource> {
        let mut state = self.state.clone();
        let state = state.wait_for(|it| it.published.is_some()).await.ok()?;
        state
            .answer
            .facts
            .copy
            .as_ref()
            .filter(|it| it.duty != WitnessDuty::Sealed)
            .map(|it| it.source.clone())
    }

    pub(crate) async fn command(&self, order: Order) -> Result<Answer, Error> {
        let (sender, answer) = oneshot::channel();
        self.orders.send((order, sender)).await.map_err(|_| stopped())?;
        answer.await.map_err(|_| stopped())?
    }
}

fn stopped() -> Error {
    Error::Failed("its thread for the cluster has stopped".into())
}

struct Context {
    cluster: String,
    dir: PathBuf,
    peers: Arc<dyn Peers>,
    /// The runtime on which calls to the peers run.
    runtime: Handle,
    publisher: watch::Sender<State>,
    executed_by_all: Arc<Mutex<Option<GtidSet>>>,
    /// The servers' TLS keys, once a leader has sent them to this process.
    tls_keys: Arc<Mutex<Option<ServerKeys>>>,
    routes: Routes,
}

impl Context {
    fn tls_keys(&self, record: &Record) -> ServerKeys {
        lock(&self.tls_keys).clone().unwrap_or_else(|| record.tls_keys.clone())
    }
}

struct Work<'a> {
    context: &'a Context,
    /// The directory's identity. It is stored with the first copy.
    directory: String,
    store: Option<Store>,
    /// Why the directory's copy does not open.
    damage: Option<io::Error>,
    link: Link,
    fault: Option<WitnessFault>,
    position: LogPoint,
    moved_bytes: u64,
    free_bytes: u64,
    login: Option<String>,
    shelf: Option<Arc<Shelf>>,
}

impl<'a> Work<'a> {
    fn open(context: &'a Context) -> Self {
        let (link, position) = Default::default();
        let mut work = Self {
            context,
            directory: random(),
            store: None,
            damage: None,
            link,
            fault: None,
            position,
            moved_bytes: 0,
            free_bytes: 0,
            login: None,
            shelf: None,
        };
        work.read();
        work
    }

    /// A copy that does not open is reported as damaged. Its fencing token is not known, so the directory keeps a new identity.
    fn read(&mut self) {
        let dir = &self.context.dir;
        let was_damaged = self.damage.take().is_some();
        match directory::exists(dir).then(|| Store::open(dir)) {
            Some(Ok(store)) => {
                (self.directory, self.store) = (store.record.directory.clone(), Some(store))
            }
            Some(Err(error)) => {
                if !was_damaged {
                    tracing::error!(cluster = self.context.cluster, "the copy is damaged: {error}");
                }
                self.damage = Some(error);
            }
            None => {}
        }
        self.take_stock();
    }

    async fn run(mut self, requests: &mut mpsc::Receiver<Request>) {
        let mut ticks = tokio::time::interval(TICK);
        ticks.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
        loop {
            self.connect();
            self.publish();
            let Self { link, store, .. } = &mut self;
            let news = async {
                match store {
                    Some(store) => link.next(store).await,
                    None => pending().await,
                }
            };
            tokio::select! {
                biased;
                request = requests.recv() => {
                    let Some((order, answer)) = request else { return };
                    let result = self.obey(order);
                    self.take_stock();
                    self.publish();
                    drop(answer.send(result.map(|()| self.answer())));
                }
                _ = ticks.tick() => self.tidy(),
                news = news => self.take(news).await,
            }
        }
    }

    fn obey(&mut self, Order { token, command, login, tls_keys }: Order) -> Result<(), Error> {
        let change = self.answer().facts.judge(token, &command)?;
        if tls_keys.is_some() {
            lock(&self.context.tls_keys).clone_from(&tls_keys);
        }
        if change != WitnessChange::None {
            tracing::info!(cluster = self.context.cluster, %token, "order: {change:?}");
        }
        let discards = matches!(change, WitnessChange::Begin | WitnessChange::Forget);
        if discards && self.damage.is_some() {
            let dir = &self.context.dir;
            directory::binlog_files(dir)
                .and_then(|files| directory::set_aside(dir, &files, &self.directory))
                .map_err(|error| {
                    Error::Failed(format!("save the files of its damaged copy: {error}"))
                })?;
        }
        let done = match (change, command) {
            (WitnessChange::Begin, WitnessCommand::Copy { from, saves_beyond, source, .. }) => {
                if let Some((store, has)) = self.store.as_mut().zip(saves_beyond) {
                    self.link = Link::default();
                    saving::save(store, &has).map_err(|error| {
                        Error::Failed(format!("save transactions that the primary lacks: {error}"))
                    })?;
                }
                self.drop_copy();
                let record = Record {
                    directory: self.directory.clone(),
                    id: WitnessTask::copy_id(&self.directory, token.seq),
                    token,
                    acknowledges: false,
                    source,
                    logins: login.into_iter().collect(),
                    tls_keys: tls_keys.unwrap_or_default(),
                    is_complete: false,
                    is_mariadb: false,
                    has_tls: false,
                    from,
                    segments: Vec::new(),
                };
                Store::begin(&self.context.dir, record).map(|store| self.store = Some(store))
            }
            (WitnessChange::Acknowledge, WitnessCommand::Acknowledge { source, .. }) => {
                self.acknowledge(token, source, login)
            }
            (WitnessChange::Seal, _) => self.seal(token),
            (WitnessChange::Forget, _) => {
                self.drop_copy();
                directory::discard(&self.context.dir)
            }
            (_, _) => Ok(()),
        };
        // Without a stored token, only a new identity keeps an older order out.
        if self.store.is_none() && discards {
            self.directory = random();
        }
        done.map_err(|error| Error::Failed(format!("write to its disk: {error}")))
    }

    fn drop_copy(&mut self) {
        (self.link, self.store, self.damage, self.fault, self.position) = Default::default();
    }

    fn acknowledge(
        &mut self,
        token: Token,
        source: conclave_core::model::WitnessSource,
        login: Option<Login>,
    ) -> io::Result<()> {
        let Some(store) = &mut self.store else { return Ok(()) };
        let old = &store.record.source;
        let is_same = store.duty() == WitnessDuty::Acknowledge
            && (old.epoch, &old.host, old.port, old.heartbeat_ms)
                == (source.epoch, &source.host, source.port, source.heartbeat_ms);
        store.change(|record| {
            (record.token, record.acknowledges, record.source) = (token, true, source);
            if let Some(login) = login.filter(|it| record.logins.first() != Some(it)) {
                record.logins.insert(0, login);
                record.logins.truncate(2);
            }
        })?;
        if is_same && self.link.is_streaming() {
            self.pair();
        } else {
            (self.link, self.fault) =
                (Link::default(), self.fault.take().filter(|it| it.kind == WitnessFaultKind::Disk));
        }
        Ok(())
    }

    /// The connection is closed first. Every transaction that was acknowledged over it is durable already.
    fn seal(&mut self, token: Token) -> io::Result<()> {
        self.link = Link::default();
        self.fault.take_if(|it| it.kind != WitnessFaultKind::Disk);
        let Some(store) = &mut self.store else { return Ok(()) };
        if let Err(error) = store.rewind() {
            tracing::warn!(
                cluster = self.context.cluster,
                "cut off an incomplete transaction: {error}"
            );
        }
        store.seal(token)
    }

    /// A sealed copy does not change, because the managers have recorded its transactions.
    fn tidy(&mut self) {
        // An error of the disk or of a permission may pass. Wrong or missing contents do not.
        let may_pass = |it: &io::Error| {
            !matches!(it.kind(), io::ErrorKind::InvalidData | io::ErrorKind::NotFound)
        };
        if self.damage.as_ref().is_some_and(may_pass) {
            self.read();
        }
        // An open file outlives its deletion, but no restart and no candidate could read it.
        if self.store.as_ref().is_some_and(Store::has_lost_files) {
            self.drop_copy();
            self.directory = random();
            self.read();
        }
        if let Some(store) = self.store.as_mut().filter(|it| it.duty() != WitnessDuty::Sealed) {
            let keys = self.context.tls_keys(&store.record);
            if keys != store.record.tls_keys
                && let Err(error) = store.change(|record| record.tls_keys = keys)
            {
                tracing::warn!(
                    cluster = self.context.cluster,
                    "store the servers' TLS keys: {error}"
                );
            }
        }
        if let Some(store) = self.store.as_ref().filter(|_| self.link.is_streaming()) {
            self.context.routes.try_due(&store.record, &self.context.runtime);
        }
        // A missing note only makes the next start check less.
        drop(self.store.as_mut().map(Store::note_synced));
        let executed_by_all = lock(&self.context.executed_by_all).clone();
        let store = self.store.as_mut().filter(|it| it.duty() != WitnessDuty::Sealed);
        if let Some(Err(error)) = store.map(|it| it.trim(executed_by_all.as_ref())) {
            tracing::warn!(cluster = self.context.cluster, "delete old binlog files: {error}");
        }
        self.note_space();
        self.note_silence();
    }

    fn note_space(&mut self) {
        self.free_bytes = self
            .context
            .dir
            .parent()
            .and_then(|it| store::space(it).ok())
            .map_or(0, |(free, _)| free);
    }

    /// Computes the parts of the state that only an order changes.
    fn take_stock(&mut self) {
        self.note_space();
        self.login = self
            .store
            .as_ref()
            .and_then(|it| it.record.logins.first())
            .map(|it| it.digest(&self.directory));
        let sealed = self.store.as_ref().filter(|it| it.duty() == WitnessDuty::Sealed);
        self.shelf =
            sealed.and_then(|store| self.shelf.take().or_else(|| Shelf::of(store).map(Arc::new)));
    }

    fn answer(&self) -> Answer {
        let copy = self.store.as_ref().map(|store| WitnessCopy {
            id: store.record.id.clone(),
            source: store.record.source.clone(),
            duty: store.duty(),
            is_complete: store.record.is_complete,
            is_connected: self.link.is_streaming() && self.fault.is_none(),
            is_paired: store.record.is_mariadb,
            has_peer: self.link.has_peer(),
            fault: self.fault.clone(),
            holding: store.holding(),
            position: self.position.clone(),
            bytes: store.bytes(),
            moved_bytes: self.moved_bytes,
            has_other_password: false,
        });
        let facts = WitnessFacts {
            version: env!("CARGO_PKG_VERSION").into(),
            directory: self.directory.clone(),
            token: self.store.as_ref().map(Store::token),
            copy,
            damage: self.damage.as_ref().map(ToString::to_string),
            free_bytes: self.free_bytes,
            unreachable: Vec::new(),
            refusals: Vec::new(),
            silent_peers: self.link.silent_peers(),
        };
        Answer { facts, login: self.login.clone() }
    }

    fn publish(&self) {
        let awaited = self
            .store
            .as_ref()
            .filter(|it| it.duty() == WitnessDuty::Acknowledge && self.fault.is_none());
        let is_settled = awaited.is_none_or(|store| self.link.has_caught_up(store));
        let state = State {
            answer: self.answer(),
            published: Some(Instant::now()),
            is_settled,
            shelf: self.shelf.clone(),
        };
        self.context.publisher.send_replace(state);
    }
}
