//! One manager, running: the loops that carry values between the core, the log and the world.
//! They decide nothing.
//!
//! ```text
//!   probe ---> live <--- ballot (other managers)
//!                |
//!             leader: view -> decide::tick -> moves -> log, steps, questions
//! ```

// Loops rest and look at the clock; decisions get the time as a value.
#![allow(clippy::disallowed_methods)]

mod agenda;
mod alerts;
mod apart;
mod audit;
pub mod ballot;
mod certificates;
mod changed_back;
mod changes;
pub mod handle;
mod inspect;
pub mod leader;
pub mod live;
mod load;
mod logins;
pub mod mail;
pub mod notify;
pub mod pace;
mod pages;
mod ping;
mod poll;
pub mod ports;
mod power;
pub mod probe;
mod publish;
mod rehearsal;
mod rejected;
mod reload;
mod relogin;
mod rivals;
mod routes;
mod serve;
mod server_keys;
pub mod stock;
pub mod takeover;
mod task;
mod verify;
mod witness;
mod witness_poll;

use std::{pin::Pin, sync::Arc, time::Duration};

use anyhow::Context;
use conclave_core::{
    model::{ManagerId, Micros},
    ports::{Clock, HookOrder, Place},
};
use conclave_raft::{Node, NodeOptions, Timings};
use nix::sys::resource::{Resource, getrlimit, setrlimit};
use tokio::{
    signal::unix::{SignalKind, signal},
    sync::watch,
    task::JoinSet,
};

use crate::{
    adapters::{
        hook::HookPort,
        mysql::MysqlPort,
        publisher::PublisherPort,
        secrets::Secrets,
        ssh::{SshPort, SshPortOptions},
        witness::WitnessPort,
    },
    api::{self, service::Service},
    clock::SystemClock,
    config::{ManagerConfig, Security},
    contain,
    tls::Keyring,
};

pub(crate) use self::witness::witness;

/// How long opening a session to a host may take.
const WARM: Micros = Micros(3_000_000);

/// This many sessions are checked at once, with this pause in between.
const WARM_BATCH: usize = 32;
const WARM_PAUSE: Duration = Duration::from_millis(20);

/// The limit on open files that a manager asks for. It is enough for the most clusters of a group.
const FILES: u64 = 65_536;

/// Runs a manager until it is told to stop or must stop.
///
/// # Errors
/// It could not start, or its storage failed: one sentence with what to do.
pub fn manager(config: ManagerConfig) -> Pin<Box<dyn Future<Output = anyhow::Result<()>>>> {
    // The crate that boxes a future compiles its code. In `main.rs` that takes minutes more.
    Box::pin(run_manager(config))
}

async fn run_manager(config: ManagerConfig) -> anyhow::Result<()> {
    allow_many_files();
    let is_part = config.part.is_some();
    let secrets = Arc::new(match &config.part {
        Some(part) => Secrets::load_text(&part.secrets)?,
        None => Secrets::load(Some(&config.secrets))?,
    });
    let keyring = match &config.security {
        Security::Insecure => None,
        Security::Tls(files) => Some(Keyring::open(files)?),
    };
    let listener = conclave_raft::listen(config.listen)?;
    let http = config.http.as_ref().map(api::http::listen).transpose()?;
    // A manager inside another command leaves the signals to that command.
    let hangups = (!is_part).then(|| signal(SignalKind::hangup()));
    let hangups = hangups.transpose().context("listen for SIGHUP")?;
    let node = Node::start(NodeOptions {
        id: config.id.0,
        dir: config.data_dir.clone(),
        engine: config.data_engine,
        timings: Timings {
            heartbeat: config.raft.heartbeat,
            election_min: config.raft.election_min,
            election_max: config.raft.election_max,
            ..Timings::default()
        },
        compaction: conclave_raft::Compaction::default(),
        tls: keyring.as_ref().map(Keyring::client),
    })
    .await?;
    secrets.stored().open(&config.data_dir).map_err(anyhow::Error::msg)?;
    let mysql_tls = config.mysql();
    let mysql = Arc::new(MysqlPort::with_tls(secrets.clone(), &mysql_tls)?);
    let remote = Arc::new(SshPort::new(secrets.clone(), &SshPortOptions::default()));
    server_keys::prepare(&node, &mysql, remote.clone());
    let state = node.state();
    let reporter = Arc::new(move |order: &HookOrder| mail::write(&state.borrow(), order));
    let hooks = HookPort::new(config.hooks_dir, secrets.clone(), reporter);
    let state = node.state();
    let hooks = hooks.with_variables(Arc::new(move |order| {
        crate::adapters::hook::orchestrator::variables(&state.borrow(), order)
    }));
    let hooks = match config.part {
        Some(part) => hooks.with_commands(part.hooks).with_environment(),
        None => hooks,
    };
    let live = live::Live::new(ManagerId(node.id()), SystemClock.now());
    let booths = ballot::Booths::new(node.clone(), node.tls());
    let world =
        ports::World::new(mysql.clone(), remote.clone(), hooks.clone(), node.clone(), live.clone());
    let port = PublisherPort::new(secrets.clone());
    let witnesses = WitnessPort::new(keyring.clone(), secrets.clone(), mysql.clone());
    let world = world.with_publishers(port.clone()).with_witnesses(witnesses.clone());
    let world = world.with_data_dir(config.data_dir.clone());

    let certificates = certificates::Certificates::new(keyring.clone());
    let handle = handle::Office::new(
        node.clone(),
        live.clone(),
        mysql.clone(),
        remote.clone(),
        hooks.clone(),
    );
    let handle = handle
        .with_cut_off(config.http.as_ref().filter(|it| it.is_cut_off_set).map(|it| it.cut_off));
    let caller = node.clone();
    let peers = Arc::new(api::grpc::GrpcPeers::new(move || caller.tls()));
    let pages = pages::Pages::default();
    let handle = Arc::new(handle.with_certificates(certificates.clone()).with_pages(pages.clone()));
    let service = Service::new(handle.clone(), peers);
    let world = world.with_performer(task::performer(service.clone()));
    let (stopper, stop) = watch::channel(false);
    let leader = leader::Loop::new(node.clone(), live.clone(), booths.clone(), world);
    let me = ManagerId(node.id());
    let stock =
        stock::Stock { secrets: secrets.clone(), mysql: mysql.clone(), hooks: hooks.clone() };
    let probes = probe::Supervisor {
        live: live.clone(),
        mysql: mysql.clone(),
        remote: remote.clone(),
        booths: booths.clone(),
        me,
        hooks: hooks.clone(),
        node: node.clone(),
        pace: pace::Pace::default(),
        witnesses,
    };
    let leader = tokio::spawn(leader.run(stop.clone()));
    let apart = apart::Apart::start("probes").context("start the threads for probes")?;
    let probes = apart.spawn(probes.run(node.state(), stop.clone()));
    let stock = tokio::spawn(stock.watch(node.state(), live.clone(), stop.clone()));
    let logins = logins::Logins { remote, node: node.clone(), live: live.clone() };
    let warmer = tokio::spawn(warm(logins.clone(), stop.clone()));
    let pulse = tokio::spawn(pulse(live.clone(), stop.clone()));
    let identity = tokio::spawn(guard_identity(node.clone(), stop.clone()));

    // These tasks end when the set is dropped.
    let mut background = JoinSet::new();
    background.spawn(certificates.clone().collect(node.clone(), booths.clone()));
    background.spawn(pages.collect(node.clone(), booths.clone()));
    background.spawn(certificates::log_expiry(keyring.clone()));
    // MHA's manager reports only its one failover.
    if !is_part {
        let (service, hooks, port) = (service.clone(), hooks.clone(), port.clone());
        background.spawn(alerts::Alerts { service, hooks, port }.run());
    }
    background.spawn(publish::Publishers { port, node: node.clone(), live: live.clone() }.run());
    background.spawn(relogin::run(logins.clone()));
    background.spawn(logins.run());
    background.spawn(server_keys::run(node.clone(), live.clone(), mysql.clone()));
    background.spawn(verify::run(node.clone(), handle));
    if let Some(hangups) = hangups {
        let (keyring, node, mysql) = (keyring.clone(), node.clone(), mysql.clone());
        background.spawn(
            reload::Reloader { secrets, keyring, node, booths, mysql, mysql_tls }.run(hangups),
        );
    }

    background.spawn(service.clone().follow_secrets());
    if let Some(http) = http {
        http.serve(service.clone(), keyring.clone(), stop.clone())?;
    }
    let page = pages::listener(config.http.as_ref(), keyring.is_some());
    let serving =
        tokio::spawn(serve::grpc(listener, keyring, (node.clone(), live, page), service, stop));
    tracing::info!(manager = node.id(), rack = %config.rack, listen = %config.listen, "running");

    let unit = notify::Service::ready();
    let end = until_told(&node, is_part).await;
    unit.stopping();
    tracing::info!("stopping");
    stopper.send_replace(true);
    for task in [leader, probes, stock, warmer, pulse, identity] {
        task.await.context("join a loop of the manager")?;
    }
    node.shutdown().await;
    // Standing calls of other managers would hold an orderly end up for ever.
    let served = tokio::time::timeout(Duration::from_secs(1), serving).await;
    if let Ok(result) = served {
        result.context("join the server")?.context("serve")?;
    }
    end
}

/// A cluster of three servers takes up to a dozen file descriptors, and the usual soft limit is 1,024.
fn allow_many_files() {
    let raised = getrlimit(Resource::RLIMIT_NOFILE).and_then(|(soft, hard)| {
        setrlimit(Resource::RLIMIT_NOFILE, hard.min(FILES).max(soft), hard)
    });
    if let Err(error) = raised {
        tracing::warn!(%error, "cannot raise the limit on open files");
    }
}

/// Waits for a signal, or for the log to fail.
async fn until_told(node: &Node, is_part: bool) -> anyhow::Result<()> {
    if is_part {
        let why = node.fatal().raised().await;
        return Err(anyhow::anyhow!("{why}"));
    }
    let mut terminate = signal(SignalKind::terminate()).context("listen for SIGTERM")?;
    let mut interrupt = signal(SignalKind::interrupt()).context("listen for SIGINT")?;
    tokio::select! {
        _ = terminate.recv() => Ok(()),
        _ = interrupt.recv() => Ok(()),
        why = node.fatal().raised() => Err(anyhow::anyhow!("{why}")),
    }
}

/// Beats, so that a stall of this process is noticed by the gap.
async fn pulse(live: live::Live, mut stop: watch::Receiver<bool>) {
    let beat = || live.beat(SystemClock.now());
    loop {
        beat();
        tokio::select! {
            () = SystemClock.sleep(Micros(conclave_core::observe::PULSE.0)) => {}
            _ = stop.changed() => return,
        }
    }
}

async fn guard_identity(node: Node, mut stop: watch::Receiver<bool>) {
    tokio::select! {
        () = node.guard_identity() => {}
        _ = stop.changed() => {}
    }
}

/// Keeps sessions to the hosts open, so that a failover finds them open, and tells in advance where
/// it would not.
async fn warm(logins: logins::Logins, mut stop: watch::Receiver<bool>) {
    let mut warming = JoinSet::new();
    loop {
        let group = logins.node.state().borrow().clone();
        for cluster in group.clusters.values().filter(|it| !it.is_leaving()) {
            for host in cluster.definition.hosts() {
                let at = conclave_core::decide::view::place(cluster, host);
                if let Some(at) = at {
                    let logins = logins.clone();
                    let delay = WARM_PAUSE * (warming.len() / WARM_BATCH) as u32;
                    warming.spawn(async move {
                        tokio::time::sleep(delay).await;
                        let warmed = Box::pin(warm_host(&logins, &at));
                        if let Err(panic) = contain::future(warmed).await {
                            logins.live.panicked(&at.cluster, Some(&at.server.name), &panic);
                        }
                    });
                }
            }
        }
        let all_warm = async {
            while warming.join_next().await.is_some() {}
            tokio::time::sleep(Duration::from_secs(5)).await;
        };
        tokio::select! {
            () = all_warm => {}
            _ = stop.changed() => return,
        }
    }
}

/// The pause between two checks of a binlog server. Its `mysqlbinlog` ends with each lost connection.
const COPY_CHECK: Micros = Micros(4_000_000);

/// Logs in to one host, and checks the prerequisites of binlog recovery there if that is due.
async fn warm_host(logins: &logins::Logins, at: &Place) {
    let logins::Logins { remote, live, .. } = logins;
    let (cluster, server) = (&at.cluster, &at.server.name);
    let login = remote.warm(at, SystemClock.now().plus(WARM)).await;
    if let Err(error) = &login {
        tracing::debug!(%server, %error, "no ssh session");
    }
    let is_in = login.is_ok();
    live.saw_host(cluster, server, login, SystemClock.now());
    logins.report(at);
    let is_located = at.server.is_copy() || !at.server.data_dir.is_empty();
    let is_due = || match at.server.is_copy() {
        true => {
            live.is_inspection_due(cluster, server, (COPY_CHECK, COPY_CHECK), SystemClock.now())
        }
        false => live.wants_inspection(cluster, server, SystemClock.now()),
    };
    if is_in && is_located && is_due() {
        let found = match at.server.is_copy() {
            true => remote.check_copying(at, WARM).await,
            false => remote.inspect(at, WARM).await,
        };
        let found = found.map_err(|error| error.to_string());
        live.inspected(cluster, server, found, SystemClock.now());
    }
}
