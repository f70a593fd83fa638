//! Limits on connections and on the rate of requests, for each client address.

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

/// Each address may make this many requests in a second, and save up for [`BURST`].
pub(super) const REQUESTS_PER_SECOND: u32 = 100;
const BURST: Duration = Duration::from_secs(4);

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
    /// When the client's requests so far would have been made at the allowed rate.
    paid_until: Instant,
}

impl Limits {
    /// `true`: the connection is counted until [`Limits::disconnect`].
    pub(super) fn connect(&self, ip: IpAddr, now: Instant) -> bool {
        let mut clients = self.clients();
        clients.retain(|_, it| it.connections > 0 || it.paid_until > now);
        let all: usize = clients.values().map(|it| it.connections).sum();
        let client = clients.entry(ip).or_insert(Client { connections: 0, paid_until: now });
        let is_allowed = all < CONNECTIONS && client.connections < CONNECTIONS_PER_CLIENT;
        client.connections += usize::from(is_allowed);
        self.count(is_allowed)
    }

    pub(super) fn disconnect(&self, ip: IpAddr) {
        self.clients().entry(ip).and_modify(|it| it.connections -= 1);
    }

    /// Whether a connected client may make a request now.
    pub(super) fn request(&self, ip: IpAddr, now: Instant) -> bool {
        let mut clients = self.clients();
        let client = clients.get_mut(&ip).filter(|it| it.paid_until < now + BURST);
        let paid = client.map(|it| {
            it.paid_until = it.paid_until.max(now) + Duration::from_secs(1) / REQUESTS_PER_SECOND
        });
        self.count(paid.is_some())
    }

    fn count(&self, is_allowed: bool) -> bool {
        self.exceeded.fetch_add(u64::from(!is_allowed), Ordering::Relaxed);
        is_allowed
    }

    fn clients(&self) -> MutexGuard<'_, HashMap<IpAddr, Client>> {
        self.clients.lock().expect("no panic while held")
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
        let made = |last, at| (0..1000).filter(|_| limits.request(ip(last), at)).count();
        assert!(limits.connect(ip(1), now) && limits.connect(ip(2), now));
        assert_eq!([made(1, now), made(2, now)], [400, 400]);
        limits.disconnect(ip(1));
        assert!(limits.connect(ip(1), now));
        assert_eq!([made(1, now), made(1, now + Duration::from_secs(1))], [0, 100]);
    }
}
