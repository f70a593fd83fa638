//! `conclave beacon`: answers a load balancer's probes on a database host.
//!
//! A beacon asks the managers as a proxy does, and turns their answers into the same route. `verdict` says whether that
//! route leads to the beacon's server. `place` checks that the server is on this host, and `serve` answers the probes.

pub mod place;
mod serve;
mod verdict;

use std::{
    net::SocketAddr,
    sync::{Arc, Mutex},
};

use conclave_core::model::{ProxyReport, ServerName};
use tokio::{sync::watch, task::JoinSet, time::Instant};

use self::verdict::{Down, Knowledge};
use crate::{
    follow::{Managers, for_each, keep_asking},
    listen::{StartError, bind, listen},
    registry::lock,
    route::Port,
};

#[derive(Clone, Debug)]
pub struct Settings {
    /// The server on this host.
    pub server: ServerName,
    /// The address for probes by HTTP.
    pub http: SocketAddr,
    /// The address that accepts connections only while the server is the primary.
    pub primary_tcp: Option<SocketAddr>,
    /// The address that accepts connections only while the server takes readers.
    pub reader_tcp: Option<SocketAddr>,
    /// The server's address in the cluster configuration must belong to this host.
    pub checks_address: bool,
}

/// The values that all tasks of a beacon share.
struct Shared {
    server: ServerName,
    known: Mutex<Knowledge>,
}

impl Shared {
    /// Each probe reads the clock, so a beacon that was paused gives no answer from an old route.
    fn verdict(&self, port: Port) -> Result<(), Down> {
        lock(&self.known).verdict(&self.server, port, Instant::now())
    }
}

/// A running beacon. It stops when it is dropped.
pub struct Beacon {
    _tasks: JoinSet<()>,
}

impl Beacon {
    /// Listens, and begins to follow the managers.
    ///
    /// # Errors
    /// An address cannot be used.
    pub fn start(settings: Settings, managers: impl Managers) -> Result<Self, StartError> {
        let http = listen(settings.http)?;
        let ports = [(Port::Writer, settings.primary_tcp), (Port::Reader, settings.reader_tcp)];
        // A wrong address must show now, and not when the server becomes the primary.
        for address in ports.iter().filter_map(|(_, address)| *address) {
            bind(address).map_err(|error| StartError::Listen(address, error))?;
        }
        let shared = Arc::new(Shared { server: settings.server, known: Mutex::default() });
        let (managers, mut tasks) = (Arc::new(managers), JoinSet::new());
        let it = shared.clone();
        tasks.spawn(async move {
            for_each(&*managers, |manager| follow(it.clone(), managers.clone(), manager)).await
        });
        tasks.spawn(place::watch(shared.clone(), settings.checks_address));
        for (port, address) in ports {
            tasks.spawn(serve::show(shared.clone(), port, address));
        }
        tasks.spawn(serve::http(shared, http));
        Ok(Self { _tasks: tasks })
    }
}

async fn follow(shared: Arc<Shared>, managers: Arc<impl Managers>, manager: usize) {
    // A beacon holds no sessions, so a switchover must not wait for it.
    let report = || ProxyReport {
        name: format!("beacon of {}", shared.server),
        has_stopped: true,
        ..ProxyReport::default()
    };
    let note = |sent, answer| lock(&shared.known).answers.note(manager, sent, answer);
    let (_no_switchover, progress) = watch::channel(Default::default());
    keep_asking((&*managers, manager), progress, report, note).await;
}
