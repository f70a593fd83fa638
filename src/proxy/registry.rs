//! The open sessions: their ids, their server connections, and whether a switchover must wait for them.

use std::{
    collections::HashMap,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

use conclave_core::model::{Listed, ProxyReport};
use tokio::sync::Notify;

use crate::{route::Port, sql::Unmovable};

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
}

type Sessions = HashMap<u32, (Port, Arc<Mutex<Status>>)>;

#[derive(Default)]
pub(crate) struct Registry {
    sessions: Mutex<Sessions>,
    /// A switchover no longer waits for some session, or a session has ended.
    pub(crate) settled: Notify,
}

/// A session's entry. Dropping it removes the entry.
pub(crate) struct Entry {
    pub(crate) id: u32,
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
        Some(Entry { id, status, registry: self.clone() })
    }

    pub(crate) fn count(&self, port: Port) -> usize {
        lock(&self.sessions).values().filter(|(it, _)| *it == port).count()
    }

    /// The server connection of the session with this id.
    pub(crate) fn connection(&self, id: u32) -> Option<(Listed, u32)> {
        lock(&lock(&self.sessions).get(&id)?.1).connection.clone()
    }

    /// Whether no movable writer may be sending a command, or has a transaction open.
    pub(crate) fn is_settled(&self) -> bool {
        let sessions = lock(&self.sessions);
        let mut writers = sessions.values().filter(|(port, _)| *port == Port::Writer);
        writers.all(|(_, status)| {
            matches!(lock(status).activity, Activity::Waiting | Activity::Unmovable(_))
        })
    }

    /// A report with the counts of the sessions.
    pub(crate) fn report(&self) -> ProxyReport {
        let mut report = ProxyReport::default();
        for (port, status) in lock(&self.sessions).values() {
            if *port == Port::Reader {
                report.readers += 1;
                continue;
            }
            report.writers += 1;
            match lock(status).activity {
                Activity::Transaction => report.transactions += 1,
                Activity::Unmovable(why) => {
                    *report.unmovable.entry(why.words().into()).or_default() += 1
                }
                Activity::Waiting | Activity::Active => {}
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

    pub(crate) fn connect(&self, connection: Option<(Listed, u32)>) {
        lock(&self.status).connection = connection;
    }
}

impl Drop for Entry {
    fn drop(&mut self) {
        lock(&self.registry.sessions).remove(&self.id);
        self.registry.settled.notify_waiters();
    }
}
