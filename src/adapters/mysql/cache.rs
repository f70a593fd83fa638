//! A server's start-up settings, privileges and relay log settings, which rarely change. All of one manager's
//! connections to the server share the newest reply, so that a change of connection does not bring an older one back.

use std::sync::{Mutex, MutexGuard};

use conclave_core::{
    model::{Inbound, Mono},
    observe::schedule::Size,
};
use mysql_async::Row;

use super::reply::Seldom;
use crate::contain::Unpoisoned;

/// The cached replies of one server.
#[derive(Default)]
pub(super) struct Cache {
    /// The start-up settings and the privileges.
    pub(super) seldom: Newest<Seldom>,
    /// A replica's relay log settings.
    pub(super) settings: Newest<Vec<Vec<Row>>>,
    /// Whether an unfinished clone has deleted the server's data.
    pub(super) is_emptied: Newest<bool>,
    /// The accounts that are connected.
    pub(super) inbound: Newest<Inbound>,
    size: Mutex<Size>,
}

impl Cache {
    pub(super) fn size(&self) -> MutexGuard<'_, Size> {
        self.size.lock().unpoisoned()
    }
}

/// The reply to the latest query of one kind.
#[derive(Default)]
pub(super) struct Newest<T>(Mutex<Entry<T>>);

#[derive(Default)]
struct Entry<T> {
    /// When the query was sent, or when the reply was discarded.
    at: Mono,
    reply: Option<T>,
}

impl<T: Clone> Newest<T> {
    /// The reply, if its query was sent at `earliest` or later.
    pub(super) fn since(&self, earliest: Mono) -> Option<T> {
        let entry = self.entry();
        entry.reply.as_ref().filter(|_| entry.at >= earliest).cloned()
    }

    /// Keeps the reply to a query that was sent at `at`, unless a later query or a later change is known.
    pub(super) fn keep(&self, at: Mono, reply: T) {
        let mut entry = self.entry();
        if at >= entry.at {
            *entry = Entry { at, reply: Some(reply) };
        }
    }

    /// Discards the reply after a change on the server, and also the replies to queries that are still running.
    pub(super) fn discard(&self, now: Mono) {
        *self.entry() = Entry { at: now, reply: None };
    }

    fn entry(&self) -> MutexGuard<'_, Entry<T>> {
        self.0.lock().unpoisoned()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn late_reply_does_not_replace_the_reply_to_a_later_query() {
        let newest = Newest::default();
        newest.keep(Mono(20), "new");
        newest.keep(Mono(10), "old");
        assert_eq!(newest.since(Mono(20)), Some("new"));
        assert_eq!(newest.since(Mono(21)), None);
    }

    #[test]
    fn reply_to_a_query_from_before_a_change_is_not_kept() {
        let newest = Newest::default();
        newest.keep(Mono(10), "old");
        newest.discard(Mono(30));
        newest.keep(Mono(20), "old");
        assert_eq!(newest.since(Mono(0)), None);
        newest.keep(Mono(40), "new");
        assert_eq!(newest.since(Mono(0)), Some("new"));
    }
}
