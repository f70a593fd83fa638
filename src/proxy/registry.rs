//! The open sessions: their ids, their server connections, and whether a switchover must wait for them.

mod locks;

use std::{
    collections::HashMap,
    sync::{Arc, Mutex, MutexGuard, PoisonError, atomic::AtomicBool},
    time::Duration,
};

use conclave_core::model::{Epoch, Listed, ProxyReport, ServerName};
use tokio::{sync::Notify, time::Instant};

pub(crate) use self::locks::Client;
use crate::{route::Port, sql::Unmovable, trial::Account};

/// The proxy's connection ids lie far above a server's, so a `KILL` shows which kind it names. Some drivers read them as
/// signed numbers.
const IDS: std::ops::Range<u32> = 0x6000_0000..0x7fff_ffff;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Activity {
    /// The session sends nothing before it has read the route again.
    #[default]
    Waiting,
    Active,
    Transaction,
    Unmovable(Unmovable),
}

#[derive(Default)]
struct Status {
    activity: Activity,
    /// The server, and the connection's id there.
    connection: Option<(Listed, u32)>,
    /// The results of `CONNECTION_ID()` that the client has seen.
    told: Vec<(ServerName, u32)>,
    client: Client,
    /// See [`Client::key`].
    key: u32,
    /// The server of the present connection, or of the last one.
    last_server: Option<ServerName>,
    /// `None`: a dry run cannot try the login.
    account: Option<Arc<Account>>,
    /// Why the candidate of a dry run would not take the session, and the time of that trial.
    refusal: Option<(Unmovable, Instant)>,
    /// Only a capture shows whether the session can move.
    is_uncertain: bool,
    /// Another proxy reports a lock of the client.
    has_foreign_lock: bool,
    /// When the session has lost its connection without a capture.
    crashed_at: Option<Instant>,
    /// When another session of the client has ended with a lock.
    lock_lost_at: Option<Instant>,
    /// See [`Entry::end_client`].
    is_ended: bool,
    /// The last switchover for which the session has prepared.
    prepared: Option<Epoch>,
    /// Ends a session that has no server connection.
    killed: Arc<Notify>,
    /// The start of the running command, or of the open transaction.
    busy_since: Option<Instant>,
    /// A `KILL` has named the session since its last command arrived.
    is_cancelled: bool,
}

/// A manager accepts a report of 4 KiB.
const NAMED: usize = 10;

/// The result of a dry run's logins counts for this long.
const TRIED: Duration = Duration::from_secs(10);

/// One entry of `/sessions`.
#[derive(serde::Serialize)]
pub(crate) struct Row {
    id: u32,
    port: &'static str,
    user: String,
    client: String,
    server: Option<ServerName>,
    connection_id: Option<u32>,
    state: &'static str,
    cannot_move: Option<&'static str>,
}

/// The session that a `KILL` names.
pub(crate) enum Victim {
    /// The server, and the connection's id there.
    Connected(Listed, u32),
    /// A session of the same user, between two servers.
    Detached(Arc<Notify>),
    /// A session had this id on a server that it has left, or on another server than the killing session's.
    Moved,
}

impl Status {
    fn refusal(&self) -> Option<Unmovable> {
        self.refusal.filter(|(_, at)| at.elapsed() < TRIED).map(|(why, _)| why)
    }

    fn row(&self, id: u32, port: Port, holders: &[Client]) -> Row {
        let (server, connection_id) =
            self.connection.as_ref().map(|(server, id)| (server.name.clone(), *id)).unzip();
        let cannot_move =
            self.obstacle(if port == Port::Writer { holders } else { &[] }).map(Unmovable::words);
        let state = match self.activity {
            Activity::Waiting => "waiting",
            Activity::Active => "open",
            Activity::Transaction => "transaction",
            Activity::Unmovable(_) => "unmovable",
        };
        let user = printable(&self.client.user);
        let (port, client) = (
            if port == Port::Writer { "writer" } else { "reader" },
            self.client.peer.map(|it| it.to_string()).unwrap_or_default(),
        );
        Row { id, port, user, client, server, connection_id, state, cannot_move }
    }
}

/// A client's own text, fit for status.
pub(crate) fn printable(text: &[u8]) -> String {
    String::from_utf8_lossy(text).chars().filter(|it| !it.is_control()).take(32).collect()
}

type Sessions = HashMap<u32, (Port, Arc<Mutex<Status>>)>;

#[derive(Default)]
pub(crate) struct Registry {
    sessions: Mutex<Sessions>,
    /// The writers that hold a lock, each with its server.
    holders: Mutex<HashMap<u32, (Client, Listed)>>,
    /// When each client has last lost a lock on a server. The other proxies must learn of that.
    lost_locks: Mutex<HashMap<(ServerName, u32), Instant>>,
    /// When each client has last lost a session with unknown state. The short keys bound the map.
    lost_states: Mutex<HashMap<u16, Instant>>,
    has_foreign_locks: AtomicBool,
    /// A switchover no longer waits for some session, or a session has ended.
    pub(crate) settled: Notify,
}

/// A session's entry. Dropping it removes the entry.
pub(crate) struct Entry {
    pub(crate) id: u32,
    port: Port,
    has_lock: bool,
    is_uncertain: bool,
    status: Arc<Mutex<Status>>,
    registry: Arc<Registry>,
}

pub(crate) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Registry {
    /// `None`: `limit` sessions are open.
    pub(crate) fn enter(self: &Arc<Self>, port: Port, limit: usize) -> Option<Entry> {
        let mut sessions = lock(&self.sessions);
        if sessions.len() >= limit {
            return None;
        }
        // Random ids keep a `KILL` that reaches another proxy from hitting a session there.
        let id = std::iter::repeat_with(|| rand::random_range(IDS))
            .find(|id| !sessions.contains_key(id))?;
        let status = Arc::<Mutex<Status>>::default();
        sessions.insert(id, (port, status.clone()));
        let registry = self.clone();
        Some(Entry { id, port, has_lock: false, is_uncertain: false, status, registry })
    }

    pub(crate) fn is_empty(&self) -> bool {
        lock(&self.sessions).is_empty()
    }

    /// Whether a command or a transaction from before this moment still runs.
    pub(crate) fn is_busy_since(&self, moment: Instant) -> bool {
        lock(&self.sessions)
            .values()
            .any(|(_, it)| lock(it).busy_since.is_some_and(|since| since <= moment))
    }

    pub(crate) fn list(&self) -> Vec<Row> {
        let sessions = lock(&self.sessions);
        let holders = self.lasting_holders(&sessions);
        let mut rows: Vec<Row> =
            sessions.iter().map(|(id, (port, it))| lock(it).row(*id, *port, &holders)).collect();
        rows.sort_by_key(|it| (it.cannot_move.is_none(), it.id));
        rows
    }

    /// Keeps a waiting command of the same user from being sent. No server knows of that command.
    pub(crate) fn cancel(&self, id: u32, user: &[u8]) {
        if let Some((_, status)) = lock(&self.sessions).get(&id) {
            let mut status = lock(status);
            status.is_cancelled |= status.client.user == user;
        }
    }

    /// `None`: the id is for the server to interpret.
    pub(crate) fn victim(&self, id: u32, user: &[u8], here: Option<&ServerName>) -> Option<Victim> {
        let sessions = lock(&self.sessions);
        let Some((_, status)) = sessions.get(&id) else {
            let has_left = |it: &Status| {
                it.told.iter().any(|told| {
                    told.1 == id
                        && it.connection.as_ref().is_none_or(|(server, own)| {
                            (&server.name, *own) != (&told.0, id) || here != Some(&told.0)
                        })
                })
            };
            return sessions.values().any(|(_, it)| has_left(&lock(it))).then_some(Victim::Moved);
        };
        let status = lock(status);
        match status.connection.clone() {
            Some((server, id)) => Some(Victim::Connected(server, id)),
            None => (status.client.user == user).then(|| Victim::Detached(status.killed.clone())),
        }
    }

    /// Whether no movable writer may be sending a command, or has a transaction open.
    pub(crate) fn is_settled(&self) -> bool {
        let sessions = lock(&self.sessions);
        let mut writers = sessions.values().filter(|(port, _)| *port == Port::Writer);
        writers.all(|(_, status)| {
            matches!(lock(status).activity, Activity::Waiting | Activity::Unmovable(_))
        })
    }

    /// Whether no idle writer has yet to leave the primary for this switchover.
    pub(crate) fn is_prepared(&self, epoch: Epoch) -> bool {
        let is_due = |it: &Status| {
            it.activity == Activity::Active
                && it.connection.is_some()
                && it.busy_since.is_none()
                && it.prepared != Some(epoch)
        };
        !lock(&self.sessions).values().any(|(port, it)| *port == Port::Writer && is_due(&lock(it)))
    }

    /// The movable writers, each with its login.
    pub(crate) fn accounts(&self) -> Vec<(u32, Arc<Account>)> {
        let sessions = lock(&self.sessions);
        let writers = sessions.iter().filter(|(_, (port, _))| *port == Port::Writer);
        let accounts = writers.filter_map(|(id, (_, status))| {
            let status = lock(status);
            let is_movable = !matches!(status.activity, Activity::Unmovable(_));
            Some((*id, status.account.clone().filter(|_| is_movable)?))
        });
        accounts.collect()
    }

    /// Replaces the result of the last dry run.
    pub(crate) fn note_refusals(&self, refusals: &HashMap<u32, Unmovable>) {
        let now = Instant::now();
        for (id, (_, status)) in lock(&self.sessions).iter() {
            lock(status).refusal = refusals.get(id).map(|why| (*why, now));
        }
    }

    /// A report with the counts of the sessions.
    pub(crate) fn report(&self) -> ProxyReport {
        let (mut report, sessions) = (ProxyReport::default(), lock(&self.sessions));
        let holders = self.lasting_holders(&sessions);
        report.locks = self.reported_locks(&sessions);
        for (id, (port, status)) in sessions.iter() {
            if *port == Port::Reader {
                report.readers += 1;
                continue;
            }
            report.writers += 1;
            let status = lock(status);
            report.transactions += u64::from(status.activity == Activity::Transaction);
            let Some(why) = status.obstacle(&holders) else {
                report.uncertain += u64::from(status.is_uncertain);
                continue;
            };
            *report.unmovable.entry(why.words().into()).or_default() += 1;
            // A whole pool must not crowd out the session that holds its lock.
            if report.unmovable_sessions.len() < NAMED
                && (matches!(status.activity, Activity::Unmovable(_))
                    || status.refusal() == Some(why))
            {
                let Row { user, client, connection_id, .. } = status.row(*id, *port, &[]);
                let user = if user.is_empty() { user } else { format!(" of {user}") };
                let id = connection_id.unwrap_or(*id);
                report
                    .unmovable_sessions
                    .push(format!("connection {id}{user} from {client} has {}", why.words()));
            }
        }
        report
    }
}

impl Entry {
    /// Returns the previous activity.
    pub(crate) fn set(&self, activity: Activity) -> Activity {
        let before = std::mem::replace(&mut lock(&self.status).activity, activity);
        if before != activity && matches!(activity, Activity::Waiting | Activity::Unmovable(_)) {
            self.registry.settled.notify_waiters();
        }
        before
    }

    pub(crate) fn introduce(&self, client: Client) {
        let key = client.key();
        let mut status = lock(&self.status);
        (status.client, status.key, status.told) = (client, key, Vec::new());
    }

    pub(crate) fn set_account(&self, account: Option<Arc<Account>>) {
        lock(&self.status).account = account;
    }

    pub(crate) fn set_uncertain(&mut self, is_uncertain: bool) {
        if std::mem::replace(&mut self.is_uncertain, is_uncertain) != is_uncertain {
            lock(&self.status).is_uncertain = is_uncertain;
        }
    }

    pub(crate) fn set_prepared(&self, epoch: Epoch) {
        lock(&self.status).prepared = Some(epoch);
    }

    /// Notes that the client has read the id of its server connection.
    pub(crate) fn tell_id(&self) {
        let mut status = lock(&self.status);
        let present = status.connection.as_ref().map(|(server, id)| (server.name.clone(), *id));
        status.told.extend(present);
        status.told.dedup();
    }

    pub(crate) fn set_busy(&self, is_busy: bool) {
        let mut status = lock(&self.status);
        status.is_cancelled = false;
        status.busy_since = is_busy.then(|| status.busy_since.unwrap_or_else(Instant::now));
    }

    pub(crate) fn is_cancelled(&self) -> bool {
        lock(&self.status).is_cancelled
    }

    pub(crate) async fn killed(&self) {
        let killed = lock(&self.status).killed.clone();
        killed.notified().await;
    }

    /// Marks the session as active if a hold still waits for a transaction, and so is not confirmed yet.
    pub(crate) fn pass_hold(&self) -> bool {
        let sessions = lock(&self.registry.sessions);
        let is_open = sessions
            .values()
            .any(|(port, it)| *port == Port::Writer && lock(it).activity == Activity::Transaction);
        if is_open {
            self.set(Activity::Active);
        }
        is_open
    }

    pub(crate) fn connect(&self, connection: Option<(Listed, u32)>) {
        let mut status = lock(&self.status);
        if let Some((server, _)) = &connection {
            (status.last_server, status.crashed_at) = (Some(server.name.clone()), None);
        }
        (status.lock_lost_at, status.connection) = (status.lost_lock(), connection);
    }
}

impl Drop for Entry {
    fn drop(&mut self) {
        self.lose_lock();
        lock(&self.registry.sessions).remove(&self.id);
        self.registry.settled.notify_waiters();
    }
}
