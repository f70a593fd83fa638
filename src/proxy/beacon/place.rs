//! Checks that the beacon's server is on this host. A copied unit file would otherwise make two hosts pass as the primary.

use std::{net::IpAddr, sync::Arc, time::Duration};

use tokio::{
    net::lookup_host,
    time::{Instant, sleep, timeout},
};

use super::{Shared, verdict::Place};
use crate::registry::lock;

/// The longest time for a name's resolution, and the pause before another one.
const RESOLUTION: Duration = Duration::from_secs(2);

/// The pause between two looks at the server's entry.
const PAUSE: Duration = Duration::from_millis(50);

/// Checks each new address of the server, until it is found on this host. That result is final, so a later fault of the
/// name server cannot take a healthy primary out.
pub(super) async fn watch(shared: Arc<Shared>, checks_address: bool) {
    let mut checked_at = Instant::now();
    loop {
        sleep(PAUSE).await;
        let (host, before) = {
            let known = lock(&shared.known);
            let Some(entry) = known.entry(&shared.server) else { continue };
            let before = known.place.as_ref().filter(|(host, _)| *host == entry.host);
            (entry.host.clone(), before.map(|(_, place)| *place))
        };
        if before.is_some_and(|it| it == Place::ThisHost || checked_at.elapsed() < RESOLUTION) {
            continue;
        }
        let found = if checks_address { locate(&host).await } else { Place::ThisHost };
        if found == Place::Unknown && before.is_none() {
            tracing::warn!("cannot resolve {host}; the beacon assumes that it names this host");
        }
        let place = before.filter(|_| found == Place::Unknown).unwrap_or(found);
        lock(&shared.known).place = Some((host, place));
        checked_at = Instant::now();
    }
}

/// A successful `bind` would prove nothing, because `ip_nonlocal_bind` allows any address.
fn own_addresses() -> nix::Result<Vec<IpAddr>> {
    let all = nix::ifaddrs::getifaddrs()?.filter_map(|it| it.address);
    let ip = |it: nix::sys::socket::SockaddrStorage| {
        it.as_sockaddr_in()
            .map(|v4| v4.ip().into())
            .or_else(|| it.as_sockaddr_in6().map(|v6| v6.ip().into()))
    };
    Ok(all.filter_map(ip).collect())
}

/// Whether a name or an address leads to this host; `None`: the name does not resolve.
pub async fn is_this_host(host: &str) -> Option<bool> {
    let mut addresses = timeout(RESOLUTION, lookup_host((host, 0))).await.ok()?.ok()?;
    let own = own_addresses().ok()?;
    Some(addresses.any(|it| it.ip().is_loopback() || own.contains(&it.ip())))
}

async fn locate(host: &str) -> Place {
    match is_this_host(host).await {
        Some(true) => Place::ThisHost,
        Some(false) => Place::OtherHost,
        None => Place::Unknown,
    }
}
