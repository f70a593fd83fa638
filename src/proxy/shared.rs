//! The settings, and the values that all tasks of a proxy share.

use std::{
    net::SocketAddr,
    path::PathBuf,
    sync::{
        Arc, Mutex,
        atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering},
    },
    time::Duration,
};

use conclave_core::model::{Epoch, Listed, LoginTrial};
use prometheus_client::metrics::counter::Counter;
use tokio::{
    sync::{Semaphore, mpsc, watch},
    time::Instant,
};
use tokio_rustls::TlsAcceptor;

use crate::{
    drivers::Drivers,
    inquiry::Inquiry,
    memory::Memory,
    passwords::Passwords,
    protocol::handshake::Greeting,
    registry::Registry,
    released::Counts,
    route::{Port, Route},
    tls::ToServers,
    wire::Wire,
};

#[derive(Clone, Debug)]
pub struct Settings {
    pub cluster: String,
    /// The proxy's name in status.
    pub name: String,
    pub writer: SocketAddr,
    pub reader: Option<SocketAddr>,
    /// The address for the health check and the metrics.
    pub http: Option<SocketAddr>,
    /// The certificate and the key for clients; `None`: a self-signed certificate.
    pub certificate: Option<(PathBuf, PathBuf)>,
    pub requires_tls: bool,
    /// The proxy only relays bytes.
    pub relays: bool,
    pub max_connections: usize,
    /// The largest command, in bytes.
    pub max_packet: usize,
    /// The longest time for which a login or a command waits for a server.
    pub wait: Duration,
    /// The bytes of all large commands and unfinished logins together.
    pub max_memory: usize,
    /// A Unix socket beside `writer`.
    pub socket: Option<PathBuf>,
    /// Connections from these networks begin with the PROXY protocol.
    pub balancers: Vec<ipnet::IpNet>,
    pub allows_stale_moves: bool,
    pub asks_passwords: bool,
    /// The folder for the stored route.
    pub state_dir: Option<PathBuf>,
}

#[derive(Default)]
pub(crate) struct Counters {
    pub(crate) connections: Counter,
    pub(crate) refused: Counter,
    pub(crate) moved: Counter,
    pub(crate) lost: Counter,
}

/// So many idle sessions are read at a time, which leaves the primary to the working ones.
const PREPARING: usize = 8;

/// The proxy's part in the last switchover.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Progress {
    /// The switchover for which the idle writers have left the primary.
    pub(crate) prepared: Option<Epoch>,
    /// The switchover for which all writers wait.
    pub(crate) holds: Option<Epoch>,
    /// The last dry run whose logins the proxy has tried.
    pub(crate) tried: u64,
}

pub(crate) struct Shared {
    pub(crate) settings: Settings,
    pub(crate) started: Instant,
    pub(crate) routes: watch::Sender<Arc<Route>>,
    /// The microseconds after `started` until which the route is confirmed.
    valid_us: AtomicU64,
    pub(crate) progress: watch::Sender<Progress>,
    /// One permit for each session that may prepare for a switchover now.
    pub(crate) preparing: Semaphore,
    pub(crate) held_since: Mutex<Instant>,
    /// A successor has taken the ports.
    pub(crate) is_replaced: watch::Sender<bool>,
    /// The proxy is to stop, and still accepts clients.
    pub(crate) is_draining: AtomicBool,
    pub(crate) inquiries: mpsc::UnboundedSender<Inquiry>,
    /// The last request of a dry run.
    pub(crate) trial: watch::Sender<Option<LoginTrial>>,
    pub(crate) memory: Arc<Memory>,
    pub(crate) commit_counts: Counts,
    /// The SHA-256 of the first certificate for clients.
    pub(crate) fingerprint: [u8; 32],
    /// Held while a session fetches the first greeting.
    pub(crate) first_greeting: tokio::sync::Mutex<()>,
    /// The connection that has brought that greeting. The next login finishes its handshake.
    pub(crate) parked: Mutex<Option<(Listed, Instant, Wire, Greeting)>>,
    pub(crate) registry: Arc<Registry>,
    pub(crate) passwords: Passwords,
    pub(crate) drivers: Drivers,
    pub(crate) to_clients: Mutex<TlsAcceptor>,
    pub(crate) to_servers: Mutex<Option<Arc<ToServers>>>,
    /// The last greeting of a server behind each port.
    pub(crate) greetings: [Mutex<Option<Greeting>>; 2],

    turn: AtomicUsize,
    pub(crate) servers: crate::servers::Servers,
    pub(crate) counters: Counters,
}

impl Shared {
    pub(crate) fn new(
        settings: Settings,
        (to_clients, fingerprint): (TlsAcceptor, [u8; 32]),
        inquiries: mpsc::UnboundedSender<Inquiry>,
    ) -> Self {
        Self {
            trial: watch::Sender::default(),
            memory: Memory::new(settings.max_memory),
            commit_counts: Counts::default(),
            held_since: Instant::now().into(),
            is_replaced: watch::Sender::default(),
            is_draining: AtomicBool::default(),
            inquiries,
            fingerprint,
            first_greeting: Default::default(),
            parked: Mutex::default(),
            settings,
            started: Instant::now(),
            routes: watch::Sender::default(),
            valid_us: AtomicU64::default(),
            progress: watch::Sender::default(),
            preparing: Semaphore::new(PREPARING),
            registry: Arc::default(),
            passwords: Passwords::default(),
            drivers: Drivers::default(),
            to_clients: Mutex::new(to_clients),
            to_servers: Mutex::default(),
            greetings: Default::default(),

            turn: AtomicUsize::default(),
            servers: Default::default(),
            counters: Counters::default(),
        }
    }

    pub(crate) fn set_valid_until(&self, end: Instant) {
        self.valid_us.store((end - self.started).as_micros() as u64, Ordering::SeqCst);
    }

    pub(crate) fn is_cut_off(&self) -> bool {
        self.started.elapsed().as_micros() as u64 >= self.valid_us.load(Ordering::SeqCst)
    }

    /// The present route. It reads the clock itself, because the task that publishes routes may be late after a pause.
    pub(crate) fn route(&self, routes: &mut watch::Receiver<Arc<Route>>) -> Arc<Route> {
        self.checked(|| routes.borrow_and_update().clone())
    }

    /// [`Shared::route`], from another copy of the route.
    pub(crate) fn checked(&self, read: impl FnOnce() -> Arc<Route>) -> Arc<Route> {
        let is_cut_off = self.is_cut_off();
        let route = read();
        if is_cut_off && !route.is_cut_off {
            Arc::new(Route { is_cut_off, ..(*route).clone() })
        } else {
            route
        }
    }

    /// The round for [`crate::login::Credentials::log_in_again`] that lasts until the next promotion.
    pub(crate) fn round(&self) -> String {
        format!("{:?}", self.routes.borrow().routing.as_ref().map(|it| it.version.epoch))
    }

    /// The server for a new connection. The replicas take turns.
    pub(crate) fn target<'a>(&self, route: &'a Route, port: Port) -> Option<&'a Listed> {
        match route.targets(port) {
            few @ ([] | [_]) => few.first(),
            many => {
                let turn = self.turn.fetch_add(1, Ordering::Relaxed);
                let good: Vec<&Listed> =
                    many.iter().filter(|it| !self.servers.is_avoided(it)).collect();
                good.get(turn % good.len().max(1)).copied().or(many.get(turn % many.len()))
            }
        }
    }

    /// Runs `work`, unless the route meets `is_over` first.
    pub(crate) async fn unless<T>(
        &self,
        is_over: impl Fn(&Route) -> bool,
        work: impl Future<Output = T>,
    ) -> Option<T> {
        let over = async { self.routes.subscribe().wait_for(|route| is_over(route)).await.is_ok() };
        tokio::select! {
            biased;
            done = work => Some(done),
            true = over => None,
        }
    }
}
