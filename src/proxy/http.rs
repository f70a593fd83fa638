//! The proxy's health check, metrics and list of sessions.

use std::{
    io,
    net::SocketAddr,
    sync::{Arc, atomic::Ordering},
};

use axum::{
    Router,
    extract::State,
    http::{StatusCode, header::CONTENT_TYPE},
    response::IntoResponse,
    routing::get,
    serve::Listener,
};
use prometheus_client::{
    encoding::text::encode,
    metrics::{
        family::Family,
        gauge::{ConstGauge, Gauge},
    },
    registry::Registry,
};

use tokio::{
    net::{TcpListener, TcpStream},
    task::JoinSet,
    time::timeout,
};

use crate::{
    accept::{HEADER, Peer},
    route::Port,
    shared::Shared,
};

pub(crate) async fn serve(listener: TcpListener, shared: Arc<Shared>) {
    let router = router(shared.clone());
    drop(axum::serve(Checks { listener, shared, opening: JoinSet::new() }, router).await);
}

/// Accepts a load balancer's health checks with and without a header of the PROXY protocol.
struct Checks {
    listener: TcpListener,
    shared: Arc<Shared>,
    opening: JoinSet<Option<(TcpStream, SocketAddr)>>,
}

impl Listener for Checks {
    type Io = TcpStream;
    type Addr = SocketAddr;

    async fn accept(&mut self) -> (TcpStream, SocketAddr) {
        loop {
            tokio::select! {
                accepted = Listener::accept(&mut self.listener) => drop(self.opening.spawn(skip_header(self.shared.clone(), accepted))),
                Some(opened) = self.opening.join_next() => if let Ok(Some(opened)) = opened { return opened },
            }
        }
    }

    fn local_addr(&self) -> io::Result<SocketAddr> {
        self.listener.local_addr()
    }
}

async fn skip_header(
    shared: Arc<Shared>,
    (mut stream, address): (TcpStream, SocketAddr),
) -> Option<(TcpStream, SocketAddr)> {
    let (mut peer, mut first) = (Peer::Tcp(address), [0]);
    if peer.is_balancer(&shared.settings) {
        timeout(HEADER, stream.peek(&mut first)).await.ok()?.ok()?;
    }
    // These are the first bytes of the two versions. The routes take only GET and HEAD.
    if matches!(first, [b'P' | b'\r']) {
        peer.read_header(&shared.settings, &mut stream).await.ok()?;
    }
    Some((stream, address))
}

fn router(shared: Arc<Shared>) -> Router {
    Router::new()
        .route("/health", get(health))
        .route("/metrics", get(metrics))
        .route("/sessions", get(sessions))
        .with_state(shared)
}

/// A change of the primary is no fault of this proxy: its clients wait.
fn trouble(shared: &Shared) -> Option<&'static str> {
    let route = shared.route(&mut shared.routes.subscribe());
    let is_lost = route.routing.is_none() || route.is_cut_off;
    shared
        .is_draining
        .load(Ordering::Relaxed)
        .then_some("the proxy is stopping")
        .or(is_lost.then(|| route.obstacle()))
}

async fn health(State(shared): State<Arc<Shared>>) -> (StatusCode, String) {
    match trouble(&shared) {
        None => (StatusCode::OK, "ok\n".into()),
        Some(why) => (StatusCode::SERVICE_UNAVAILABLE, format!("{why}\n")),
    }
}

async fn metrics(State(shared): State<Arc<Shared>>) -> impl IntoResponse {
    let (mut registry, report, counters) =
        (Registry::with_prefix("conclave_proxy"), shared.registry.report(), &shared.counters);
    let sessions = Family::<[(&str, &str); 1], Gauge>::default();
    for (port, count) in [("writer", report.writers), ("reader", report.readers)] {
        sessions.get_or_create(&[("port", port)]).set(count as i64);
    }
    registry.register("sessions", "Open client connections", sessions);
    let route = shared.routes.borrow().clone();
    let is_confirmed = route.routing.is_some() && !route.is_unconfirmed;
    let takes_writes =
        !shared.route(&mut shared.routes.subscribe()).targets(Port::Writer).is_empty();
    for (name, help, value) in [
        ("healthy", "1 while the health check passes", u64::from(trouble(&shared).is_none())),
        ("takes_writes", "1 while commands go to a primary", u64::from(takes_writes)),
        (
            "route_confirmed",
            "1 while a majority of the managers confirms the route",
            u64::from(is_confirmed),
        ),
        ("transactions", "Writer sessions with an open transaction", report.transactions),
        (
            "unmovable_sessions",
            "Writer sessions that a switchover would close",
            report.unmovable.values().sum(),
        ),
        (
            "max_connections",
            "The limit on client connections",
            shared.settings.max_connections as u64,
        ),
    ] {
        registry.register(name, help, ConstGauge::new(value as i64));
    }
    for (name, help, counter) in [
        ("connections", "Accepted client connections", &counters.connections),
        ("refused_connections", "Connections beyond the limit", &counters.refused),
        ("moves", "Sessions that were restored on a new server connection", &counters.moved),
        (
            "lost_sessions",
            "Sessions that were closed because their server failed or was replaced",
            &counters.lost,
        ),
    ] {
        registry.register(name, help, counter.clone());
    }
    let mut text = String::new();
    encode(&mut text, &registry).expect("a string takes any text");
    ([(CONTENT_TYPE, "application/openmetrics-text; version=1.0.0; charset=utf-8")], text)
}

async fn sessions(State(shared): State<Arc<Shared>>) -> impl IntoResponse {
    (
        [(CONTENT_TYPE, "application/json")],
        serde_json::to_string_pretty(&shared.registry.list()).unwrap_or_default() + "\n",
    )
}
