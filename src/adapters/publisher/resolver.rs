//! Finds the IP addresses of database servers. Results are kept, so that a failover does not wait for a resolver.

use std::{collections::BTreeMap, net::IpAddr, sync::Mutex, time::Duration};

use conclave_core::{
    model::{Micros, Mono},
    ports::Clock,
};

use super::lock;
use crate::adapters::clock::SystemClock;

/// A name is looked up again after this time.
const KEPT: Micros = Micros(5_000_000);
/// The longest wait for a name that has never resolved, and for one whose last result can stand in.
const FIRST_WAIT: Duration = Duration::from_millis(1000);
const LATER_WAIT: Duration = Duration::from_millis(50);

#[derive(Default)]
pub(super) struct Resolver {
    known: std::sync::Arc<Mutex<BTreeMap<String, Known>>>,
}

/// When the last lookup of a name began, and the last addresses that were found.
type Known = (Mono, Vec<IpAddr>);

impl Resolver {
    /// The sorted addresses of a host; empty: its name has never resolved.
    pub(super) async fn addresses(&self, host: &str) -> Vec<IpAddr> {
        if let Ok(address) = host.parse() {
            return vec![address];
        }
        let now = SystemClock.now();
        let wait = {
            let mut known = lock(&self.known);
            let (at, addresses) = known.entry(host.to_owned()).or_default();
            if addresses.is_empty() {
                FIRST_WAIT
            } else if now.since(*at) < KEPT {
                return addresses.clone();
            } else {
                *at = now;
                LATER_WAIT
            }
        };
        // The lookup outlives the wait, so that the next call has the result of a slow resolver.
        let (known, name) = (self.known.clone(), host.to_owned());
        let lookup = tokio::spawn(async move {
            let Ok(found) = tokio::net::lookup_host((name.as_str(), 0)).await else { return };
            let mut found: Vec<IpAddr> = found.map(|address| address.ip()).collect();
            found.sort();
            found.dedup();
            lock(&known).insert(name.clone(), (now, found));
        });
        drop(tokio::time::timeout(wait, lookup).await);
        lock(&self.known).get(host).map(|(_, addresses)| addresses.clone()).unwrap_or_default()
    }
}
