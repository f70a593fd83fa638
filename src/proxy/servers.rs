//! The proxy's own experience with each server. The managers' routes may differ from the proxy's.

use std::{
    collections::HashMap,
    sync::{Arc, Mutex},
    time::Duration,
};

use conclave_core::model::{Listed, ServerName};
use tokio::{
    sync::{OwnedSemaphorePermit, Semaphore},
    time::Instant,
};

use crate::registry::lock;

/// After a failed connection, new sessions prefer the other servers for this long.
const AVOIDED: Duration = Duration::from_secs(10);
/// A server blocks the proxy's host after 100 broken handshakes in a row, by default. A stall can break all open ones.
const HANDSHAKES: usize = 32;
/// The reports to the managers name a server with an unknown TLS key for this long.
const REPORTED: Duration = Duration::from_secs(1);

#[derive(Default)]
pub(crate) struct Servers {
    failed_at: Mutex<HashMap<ServerName, Instant>>,
    unknown_key_at: Mutex<HashMap<ServerName, Instant>>,
    handshakes: Mutex<HashMap<ServerName, Arc<Semaphore>>>,
}

impl Servers {
    /// Notes a failed connection. Returns whether one of `targets` has had none lately.
    pub(crate) fn avoid(&self, server: &Listed, targets: &[Listed]) -> bool {
        lock(&self.failed_at).insert(server.name.clone(), Instant::now());
        targets.iter().any(|it| !self.is_avoided(it))
    }

    pub(crate) fn is_avoided(&self, server: &Listed) -> bool {
        lock(&self.failed_at).get(&server.name).is_some_and(|it| it.elapsed() < AVOIDED)
    }

    pub(crate) fn note_unknown_key(&self, server: &Listed) {
        lock(&self.unknown_key_at).insert(server.name.clone(), Instant::now());
    }

    /// The servers that the managers should check for a new TLS key.
    pub(crate) fn unknown_keys(&self) -> Vec<ServerName> {
        let mut all = lock(&self.unknown_key_at);
        all.retain(|_, at| at.elapsed() < REPORTED);
        all.keys().cloned().collect()
    }

    /// Waits for the right to begin a handshake.
    pub(crate) async fn handshake(&self, server: &Listed) -> Option<OwnedSemaphorePermit> {
        let free = lock(&self.handshakes)
            .entry(server.name.clone())
            .or_insert_with(|| Semaphore::new(HANDSHAKES).into())
            .clone();
        let permit = free.acquire_owned().await.ok();
        // The caller checks the route first, whose change may have freed this permit.
        tokio::task::yield_now().await;
        permit
    }
}
