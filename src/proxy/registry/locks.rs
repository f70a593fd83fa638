//! A client can hold a lock on one connection, and work on another one. A lost server ends both connections of a direct client,
//! so the working session must not outlive the lock by a move.

use std::{
    net::IpAddr,
    sync::{LazyLock, atomic::Ordering},
    time::Duration,
};

use conclave_core::model::{ClientLocks, Listed, Routing, ServerName, Writes};
use sha2::{Digest, Sha256};
use tokio::time::Instant;

use super::{Activity, Entry, Registry, Sessions, Status, lock};
use crate::{accept::Peer, route::Port, sql::Unmovable};

/// If a session is still connected this long after the loss of a lock, a `KILL` or `wait_timeout` has ended that lock. A direct
/// connection would have gone on too.
const OUTLIVED: Duration = Duration::from_secs(10);

/// A report names the locks of so many clients.
const REPORTED: usize = 48;

static HOST_NAME: LazyLock<String> =
    LazyLock::new(|| std::fs::read_to_string("/proc/sys/kernel/hostname").unwrap_or_default());

/// The origin of a session.
#[derive(Clone, Debug, Default)]
pub(crate) struct Client {
    pub(crate) peer: Option<Peer>,
    pub(crate) user: Vec<u8>,
    /// The connection attribute `_pid`, which some drivers do not send.
    pub(crate) process: Vec<u8>,
}

impl Client {
    /// `None` is the proxy's own host.
    fn host(&self) -> Option<IpAddr> {
        let Some(Peer::Tcp(address)) = self.peer else { return None };
        Some(address.ip().to_canonical()).filter(|it| !it.is_loopback())
    }

    /// A hash of the host and the account. Every proxy computes the same one.
    pub(super) fn key(&self) -> u32 {
        let host = self.host().map_or_else(|| HOST_NAME.clone(), |it| it.to_string());
        let digest = Sha256::digest([host.as_bytes(), &[0], &self.user].concat());
        u32::from_le_bytes([digest[0], digest[1], digest[2], digest[3]])
    }

    /// A lock may also guard the work of a child process, so the account alone is enough.
    fn may_be(&self, other: &Self) -> bool {
        self.host() == other.host()
            && (self.user == other.user
                || !self.process.is_empty() && self.process == other.process)
    }
}

impl Status {
    /// The reason why a switchover would close this writer. `holders` are [`Registry::lasting_holders`].
    pub(super) fn obstacle(&self, holders: &[Client]) -> Option<Unmovable> {
        match self.activity {
            Activity::Unmovable(why) => Some(why),
            _ if self.lost_lock().is_some() => Some(Unmovable::LostLock),
            _ if holders.iter().any(|it| it.may_be(&self.client)) => Some(Unmovable::OtherLock),
            _ if self.has_foreign_lock => Some(Unmovable::ForeignLock),
            _ => self.refusal(),
        }
    }

    /// The time of a loss that counts against a move.
    pub(super) fn lost_lock(&self) -> Option<Instant> {
        self.lock_lost_at.filter(|at| self.connection.is_none() || at.elapsed() < OUTLIVED)
    }
}

impl Registry {
    /// The clients with a lock for whose end a switchover does not wait.
    pub(super) fn lasting_holders(&self, sessions: &Sessions) -> Vec<Client> {
        let is_unmovable = |id: &u32| {
            sessions
                .get(id)
                .is_some_and(|(_, it)| matches!(lock(it).activity, Activity::Unmovable(_)))
        };
        lock(&self.holders)
            .iter()
            .filter(|it| is_unmovable(it.0))
            .map(|(_, it)| it.0.clone())
            .collect()
    }

    /// The lasting locks and the lost ones, for the other proxies.
    pub(super) fn reported_locks(&self, sessions: &Sessions) -> ClientLocks {
        let mut all: Vec<(ServerName, u32)> = Vec::new();
        for (id, (_, server)) in lock(&self.holders).iter() {
            let status = sessions.get(id).map(|(_, it)| lock(it));
            let lasting = status.filter(|it| matches!(it.activity, Activity::Unmovable(_)));
            all.extend(lasting.map(|it| (server.name.clone(), it.key)));
        }
        let mut lost = lock(&self.lost_locks);
        lost.retain(|_, at| at.elapsed() < OUTLIVED);
        all.extend(lost.keys().cloned());
        all.sort();
        all.dedup();
        let mut out = ClientLocks::new();
        for (server, key) in all.into_iter().take(REPORTED) {
            out.entry(server).or_default().insert(key);
        }
        out
    }

    /// Notes the locks that the other proxies report. A lock has ended if its server no longer takes writes.
    pub(crate) fn note_foreign_locks(&self, locks: &ClientLocks, routing: &Routing) {
        let has_some = !locks.is_empty();
        if !self.has_foreign_locks.swap(has_some, Ordering::Relaxed) && !has_some {
            return;
        }
        let primary = routing.primary.as_ref().filter(|_| routing.writes != Writes::Closed);
        for (_, status) in lock(&self.sessions).values().filter(|it| it.0 == Port::Writer) {
            let mut status = lock(status);
            let server = status.last_server.as_ref();
            let is_held =
                server.and_then(|it| locks.get(it)).is_some_and(|it| it.contains(&status.key));
            if is_held && server != primary.map(|it| &it.name) {
                status.lock_lost_at = Some(Instant::now());
            }
            status.has_foreign_lock = is_held;
        }
    }
}

impl Entry {
    /// Notes the primary on which this session holds a lock.
    pub(crate) fn set_lock(&mut self, server: Option<&Listed>) {
        let server = server.filter(|_| self.port == Port::Writer);
        if std::mem::replace(&mut self.has_lock, server.is_some()) == self.has_lock {
            return;
        }
        let client = lock(&self.status).client.clone();
        match server {
            Some(server) => lock(&self.registry.holders).insert(self.id, (client, server.clone())),
            None => lock(&self.registry.holders).remove(&self.id),
        };
    }

    /// Notes that the session ends although its client may still count on its lock.
    pub(super) fn lose_lock(&mut self) {
        if self.has_lock {
            let now = Instant::now();
            self.mark_client(|it| it.lock_lost_at = Some(now));
            self.report_lost_lock();
            self.set_lock(None);
        }
    }

    fn report_lost_lock(&self) {
        let status = lock(&self.status);
        let lost = status.last_server.clone().map(|server| ((server, status.key), Instant::now()));
        drop(status);
        lock(&self.registry.lost_locks).extend(lost);
    }

    /// Notes the end of a session that may have had a stored program's lock, or the row locks of a write.
    pub(crate) fn lose_unknown_state(&self) {
        if self.port == Port::Writer {
            let key = lock(&self.status).key as u16;
            lock(&self.registry.lost_states).insert(key, Instant::now());
        }
    }

    /// Notes that the session goes on after a loss of its connection. No capture has read the client's other sessions.
    pub(crate) fn survive_crash(&self) {
        lock(&self.status).crashed_at = Some(Instant::now());
    }

    /// Lets the client's writers send no further command, because the proxy itself has released a lock.
    pub(crate) fn end_client(&self) {
        if self.port == Port::Writer {
            self.mark_client(|it| it.is_ended = true);
            self.report_lost_lock();
        }
    }

    pub(crate) fn is_ended(&self) -> bool {
        lock(&self.status).is_ended
    }

    fn mark_client(&self, mark: impl Fn(&mut Status)) {
        let own = lock(&self.status).client.clone();
        for (port, status) in lock(&self.registry.sessions).values() {
            let mut status = lock(status);
            if *port == Port::Writer && status.client.may_be(&own) {
                mark(&mut status);
            }
        }
    }

    /// Whether another session of the client has a lock that outlasts transactions.
    pub(crate) fn shares_lock(&self) -> bool {
        let holders = self.registry.lasting_holders(&lock(&self.registry.sessions));
        lock(&self.status).obstacle(&holders) == Some(Unmovable::OtherLock)
    }

    /// Whether a move to this server would leave a lock of the client behind.
    pub(crate) fn would_outlive_lock(&self, server: &Listed) -> bool {
        let own = lock(&self.status).client.clone();
        // A holder marks its client before it leaves the list, so this order misses no lock.
        let is_held =
            lock(&self.registry.holders).values().any(|(it, on)| on != server && it.may_be(&own));
        let status = lock(&self.status);
        let (key, crashed_at, is_lost) =
            (status.key as u16, status.crashed_at, status.lock_lost_at.is_some());
        drop(status);
        let lost_at = lock(&self.registry.lost_states).get(&key).copied();
        let may_be_lost = lost_at.zip(crashed_at).is_some_and(|(lost, own)| lost + OUTLIVED > own);
        self.port == Port::Writer && (is_held || is_lost || may_be_lost)
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;
    use crate::route::tests::{answer, server};

    #[test]
    fn lock_binds_the_sessions_of_its_host_that_share_its_account_or_its_process() {
        let registry = Arc::new(Registry::default());
        let enter = |(host, user, process): (u8, &str, &str)| {
            let entry = registry.enter(Port::Writer, 9).unwrap();
            let peer = Some(Peer::Tcp(([192, 0, 2, host], 1).into()));
            entry.introduce(Client { peer, user: user.into(), process: process.into() });
            entry
        };
        let mut holder = enter((1, "app", "7"));
        let others =
            [(1, "app", "8"), (1, "admin", "7"), (1, "admin", "8"), (2, "app", "7")].map(enter);
        let bound = |to| others.each_ref().map(|it| it.would_outlive_lock(&server(to)));
        holder.set_lock(Some(&server("db1")));
        assert_eq!([bound("db1"), bound("db2")], [[false; 4], [true, true, false, false]]);
        drop(holder);
        assert_eq!(bound("db1"), [true, true, false, false]);
        assert!(!enter((1, "app", "7")).would_outlive_lock(&server("db2")));
    }

    #[test]
    fn lock_behind_one_proxy_binds_the_clients_sessions_behind_another_one() {
        let [first, second] = [(); 2].map(|()| Arc::new(Registry::default()));
        let enter = |registry: &Arc<Registry>, user: &str| {
            let entry = registry.enter(Port::Writer, 9).unwrap();
            entry.introduce(Client { user: user.into(), ..Client::default() });
            entry.connect(Some((server("db1"), 7)));
            entry
        };
        let mut holder = enter(&first, "app");
        let others = ["app", "other"].map(|it| enter(&second, it));
        let tell = |primary| {
            let routing = answer(1, primary, Writes::Open, None).routing;
            second.note_foreign_locks(&first.report().locks, &routing);
            others.each_ref().map(|it| it.would_outlive_lock(&server(primary)))
        };
        holder.set_lock(Some(&server("db1")));
        holder.set(Activity::Unmovable(Unmovable::Lock));
        assert_eq!(tell("db1"), [false; 2]);
        assert_eq!(second.report().unmovable[Unmovable::ForeignLock.words()], 1);
        drop(holder);
        assert_eq!(tell("db2"), [true, false]);
    }
}
