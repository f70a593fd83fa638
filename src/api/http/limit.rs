//! Limits on connections and on the rate of requests, for each client address.

use crate::contain::Unpoisoned;
use std::{
    collections::HashMap,
    net::IpAddr,
    sync::{
        Mutex, MutexGuard,
        atomic::{AtomicU64, Ordering},
    },
    time::{Duration, Instant},
};

/// The most open connections, in all and from one address.
const CONNECTIONS: usize = 512;
const CONNECTIONS_PER_CLIENT: usize = 256;

/// An address may save up its unused requests for this long.
const BURST: Duration = Duration::from_secs(4);

/// Each address has two budgets, so that its API calls cannot make its load balancer's checks fail.
#[derive(Clone, Copy)]
pub(super) enum Rate {
    Api,
    Checks,
}

impl Rate {
    pub(super) fn per_second(self) -> u32 {
        match self {
            Self::Api => 100,
            Self::Checks => 5000,
        }
    }
}

/// The most reads and dry runs under way at once, apart from the shared status. Further ones wait.
pub(super) const READS: usize = 4;

/// The largest request body, and the largest request head.
pub(super) const BYTES: usize = 16 << 10;

/// A client that sends or reads nothing for this long is disconnected.
pub(super) const PATIENCE: Duration = Duration::from_secs(10);

#[derive(Default)]
pub(super) struct Limits {
    clients: Mutex<HashMap<IpAddr, Client>>,
    /// The connections and requests that were turned away.
    pub(super) exceeded: AtomicU64,
}

struct Client {
    connections: usize,
    /// When the client's requests so far would have been made at the allowed rate, for each [`Rate`].
    paid_until: [Instant; 2],
}

impl Limits {
    /// `true`: the connection is counted until [`Limits::disconnect`].
    pub(super) fn connect(&self, ip: IpAddr, now: Instant) -> bool {
        let mut clients = self.clients();
        clients
            .retain(|_, it| it.connections > 0 || it.paid_until.iter().any(|until| *until > now));
        let all: usize = clients.values().map(|it| it.connections).sum();
        let client = clients.entry(ip).or_insert(Client { connections: 0, paid_until: [now; 2] });
        let is_allowed = all < CONNECTIONS && client.connections < CONNECTIONS_PER_CLIENT;
        client.connections += usize::from(is_allowed);
        self.count(is_allowed)
    }

    pub(super) fn disconnect(&self, ip: IpAddr) {
        self.clients().entry(ip).and_modify(|it| it.connections -= 1);
    }

    /// Whether a connected client may make a request now.
    pub(super) fn request(&self, ip: IpAddr, rate: Rate, now: Instant) -> bool {
        let mut clients = self.clients();
        let until = clients.get_mut(&ip).map(|it| &mut it.paid_until[rate as usize]);
        let paid = until.filter(|until| **until < now + BURST).map(|until| {
            *until = now.max(*until) + Duration::from_secs(1) / rate.per_second();
        });
        self.count(paid.is_some())
    }

    fn count(&self, is_allowed: bool) -> bool {
        self.exceeded.fetch_add(u64::from(!is_allowed), Ordering::Relaxed);
        is_allowed
    }

    fn clients(&self) -> MutexGuard<'_, HashMap<IpAddr, Client>> {
        self.clients.lock().unpoisoned()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ip(last: u8) -> IpAddr {
        [192, 0, 2, last].into()
    }

    #[test]
    fn one_client_cannot_take_all_connections() {
        let (limits, now) = (Limits::default(), Instant::now());
        let opened = |last| (0..600).filter(|_| limits.connect(ip(last), now)).count();
        assert_eq!([opened(1), opened(2), opened(3)], [256, 256, 0]);
        limits.disconnect(ip(1));
        assert_eq!(opened(3), 1);
    }

    #[test]
    fn rate_is_limited_for_each_client_and_reconnecting_does_not_reset_it() {
        let (limits, now) = (Limits::default(), Instant::now());
        let made = |last, at| (0..1000).filter(|_| limits.request(ip(last), Rate::Api, at)).count();
        assert!(limits.connect(ip(1), now) && limits.connect(ip(2), now));
        assert_eq!([made(1, now), made(2, now)], [400, 400]);
        limits.disconnect(ip(1));
        assert!(limits.connect(ip(1), now));
        assert_eq!([made(1, now), made(1, now + Duration::from_secs(1))], [0, 100]);
    }

    #[test]
    fn checks_pass_after_the_same_address_has_used_up_its_api_calls() {
        let (limits, now) = (Limits::default(), Instant::now());
        let made = |rate| (0..30_000).filter(|_| limits.request(ip(1), rate, now)).count();
        assert!(limits.connect(ip(1), now));
        assert_eq!([made(Rate::Api), made(Rate::Checks)], [400, 20_000]);
    }
}
