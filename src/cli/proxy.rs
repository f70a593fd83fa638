//! `conclave proxy`.

use std::{net::SocketAddr, path::PathBuf, sync::Mutex, time::Duration};

use conclave_core::model::{ProxyAnswer, ProxyReport, Routing, ServerName, UserVariables};
use conclave_proxy::{Managers, Proxy, Settings};
use nix::sys::resource::{Resource, getrlimit, setrlimit};
use tokio::signal::unix::{SignalKind, signal};
use tonic::transport::Channel;

use super::{
    Done, Failure,
    manager::log,
    reach::{Reach, caller, read},
};
use crate::{
    api::{
        client,
        pb::{ProxyRequest, admin_client::AdminClient},
    },
    config::manager::LogFormat,
    contain::Unpoisoned,
    run::notify,
};

/// Relay MySQL clients to the primary, and move their sessions in a switchover
///
/// Run the proxy beside your applications, or on shared hosts. It needs no VIP and no SSH. In a
/// switchover it lets transactions finish, holds new commands, and restores each session on the new
/// primary. After a crash, only idle sessions that have used no table move, and all others get an
/// error. It never repeats a statement.
///
/// MySQL decides every login. The proxy keeps the clients' passwords in memory, to log in again.
/// With --relay it sees no password, and moves no session.
///
/// The proxy reads the managers' addresses and its certificate from /etc/conclave/client.toml, or
/// from the options under "Reaching the managers". conclave tls add --proxy makes that certificate.
#[derive(Debug, clap::Args)]
#[command(
    verbatim_doc_comment,
    after_help = "\
Example:
  conclave proxy app1 --writer 127.0.0.1:3306 --reader 127.0.0.1:3307 --http 127.0.0.1:7390

SIGHUP reads --tls-cert again. After SIGTERM, open transactions may finish for the time of --wait.
A second proxy with the same cluster and --writer takes the ports over, and the first one stops."
)]
pub struct Args {
    /// Cluster name
    cluster: String,
    /// The address for clients of the primary
    #[arg(long, value_name = "IP:PORT", default_value = "127.0.0.1:3306")]
    writer: SocketAddr,
    /// The address for clients of the replicas
    #[arg(long, value_name = "IP:PORT")]
    reader: Option<SocketAddr>,
    /// The address for /health, /metrics and /sessions, without TLS
    #[arg(long, value_name = "IP:PORT")]
    http: Option<SocketAddr>,
    /// The proxy's name in status; each proxy needs its own [default: HOSTNAME:PORT]
    #[arg(long)]
    name: Option<String>,
    /// The certificate that MySQL clients see [default: a self-signed one]
    #[arg(long, value_name = "FILE", requires = "tls_key")]
    tls_cert: Option<PathBuf>,
    /// The key of that certificate
    #[arg(long, value_name = "FILE", requires = "tls_cert")]
    tls_key: Option<PathBuf>,
    /// Refuse MySQL clients without TLS
    #[arg(long)]
    require_tls: bool,
    /// Only relay bytes; a change of the primary closes all sessions
    #[arg(long, conflicts_with_all = ["tls_cert", "require_tls", "max_packet"])]
    relay: bool,
    /// The most client connections
    #[arg(long, value_name = "COUNT", default_value_t = 10_000, value_parser = clap::value_parser!(u32).range(1..=500_000))]
    max_connections: u32,
    /// The largest command: 1 to 1024
    #[arg(long, value_name = "MIB", default_value_t = 64, value_parser = clap::value_parser!(u32).range(1..=1024))]
    max_packet: u32,
    /// The longest time for which a login or a command waits for a server: 1 to 600
    #[arg(long, value_name = "SECONDS", default_value_t = 10, value_parser = clap::value_parser!(u64).range(1..=600))]
    wait: u64,
    /// The memory for all commands above 32 KiB, and all unfinished logins and prepared statements above 4 KiB [default: 256, or twice --max-packet if that is more]
    #[arg(long, value_name = "MIB", value_parser = clap::value_parser!(u32).range(1..=1_000_000))]
    max_memory: Option<u32>,
    /// A Unix socket for clients of the primary
    #[arg(long, value_name = "FILE")]
    socket: Option<PathBuf>,
    /// The networks of load balancers that send the PROXY protocol, such as 192.0.2.0/24
    #[arg(long, value_name = "CIDR,...", value_delimiter = ',')]
    proxy_protocol: Vec<conclave_proxy::IpNet>,
    /// Move a session even to a server that may lack rows which the session has read or written
    #[arg(long)]
    allow_stale_moves: bool,
    /// Ask every client for its password, so that its session can move; a client that refuses cannot log in
    #[arg(long, conflicts_with = "relay")]
    ask_passwords: bool,
    /// The folder for the stored route [default: that of --client-config, or else of the CA's certificate]
    #[arg(long, value_name = "DIR", env = "STATE_DIRECTORY", hide_env_values = true)]
    state_dir: Option<PathBuf>,
    /// Only check the options, the certificates, and that the managers answer
    #[arg(long)]
    check: bool,
}

/// The calls to the managers, over one connection to each.
pub(super) struct Calls {
    reach: Reach,
    cluster: String,
    /// The list only grows, so each manager keeps its place.
    lines: Mutex<Vec<Line>>,
}

#[derive(Clone)]
struct Line {
    address: String,
    is_member: bool,
    open: Option<AdminClient<Channel>>,
}

impl Calls {
    pub(super) fn new(reach: &Reach, cluster: &str) -> Result<Self, Failure> {
        let calls = Self { reach: reach.clone(), cluster: cluster.into(), lines: Mutex::default() };
        calls.follow_group()?;
        Ok(calls)
    }

    fn follow_group(&self) -> Result<(), Failure> {
        let (members, _) = self.reach.managers()?.into_parts();
        let mut lines = self.lines.lock().unpoisoned();
        lines.iter_mut().for_each(|it| it.is_member = members.contains(&it.address));
        for address in members {
            if lines.iter().all(|it| it.address != address) {
                lines.push(Line { address, is_member: true, open: None });
            }
        }
        Ok(())
    }

    fn line(&self, manager: usize) -> Line {
        self.lines.lock().unpoisoned()[manager].clone()
    }
}

impl Managers for Calls {
    fn count(&self) -> usize {
        // The files may be unreadable for a moment.
        self.follow_group().ok();
        self.lines.lock().unpoisoned().len()
    }

    async fn ask(
        &self,
        manager: usize,
        report: &ProxyReport,
        known: Option<&Routing>,
    ) -> Result<ProxyAnswer, String> {
        let report = serde_json::to_string(report).map_err(|error| error.to_string())?;
        // No routing is known after a failed call, whose connection may lead nowhere.
        let reconnects = known.is_none();
        let known = serde_json::to_string(&known).map_err(|error| error.to_string())?;
        self.call(manager, reconnects, ProxyRequest { report, known, ..Default::default() }).await
    }

    async fn user_variables(
        &self,
        manager: usize,
        server: &ServerName,
    ) -> Result<UserVariables, String> {
        self.call(
            manager,
            false,
            ProxyRequest { variables_on: server.to_string(), ..Default::default() },
        )
        .await
    }
}

impl Calls {
    async fn call<T: serde::de::DeserializeOwned>(
        &self,
        manager: usize,
        reconnects: bool,
        request: ProxyRequest,
    ) -> Result<T, String> {
        let Line { address, is_member, open } = self.line(manager);
        if !is_member {
            return Err(format!("the manager at {address} has left the group"));
        }
        let mut there = match open.filter(|_| !reconnects) {
            Some(there) => there,
            // Each new connection reads the certificate again, which may have been renewed.
            None => {
                let (_, tls) = self.reach.managers().map_err(|failure| failure.text)?.into_parts();
                client::connect(&address, tls.as_ref()).await.map_err(|error| error.to_string())?
            }
        };
        self.lines.lock().unpoisoned()[manager].open = Some(there.clone());
        let answer = there
            .proxy(ProxyRequest { caller: caller(), cluster: self.cluster.clone(), ..request })
            .await;
        let answer =
            answer.map_err(|status| format!("manager at {address}: {}", status.message()))?;
        read(answer.get_ref()).map_err(|failure| failure.text)
    }
}

pub(super) async fn run(reach: &Reach, args: Args) -> Done {
    let calls = Calls::new(&reach.following(args.state_dir.clone()), &args.cluster)?;
    log("info", LogFormat::Text)?;
    allow_files(args.max_connections);
    let host = std::fs::read_to_string("/proc/sys/kernel/hostname").unwrap_or_default();
    let max_memory = args.max_memory.unwrap_or(args.max_packet.saturating_mul(2).max(256));
    if max_memory < args.max_packet {
        return Err(Failure::usage(
            "--max-memory is below --max-packet; raise the first, or lower the second",
        ));
    }
    let neighbour = reach.client_config.clone().or(reach.managers()?.ca);
    let settings = Settings {
        cluster: args.cluster.clone(),
        socket: args.socket,
        balancers: args.proxy_protocol,
        allows_stale_moves: args.allow_stale_moves,
        asks_passwords: args.ask_passwords,
        state_dir: args.state_dir.or_else(|| Some(neighbour?.parent()?.to_owned())),
        max_memory: (max_memory as usize) << 20,
        name: args.name.unwrap_or_else(|| format!("{}:{}", host.trim(), args.writer.port())),
        writer: args.writer,
        reader: args.reader,
        http: args.http,
        certificate: args.tls_cert.zip(args.tls_key),
        requires_tls: args.require_tls,
        relays: args.relay,
        max_connections: args.max_connections as usize,
        max_packet: (args.max_packet as usize) << 20,
        wait: Duration::from_secs(args.wait),
    };
    if args.check {
        return check(&settings, &calls).await;
    }
    let listen = |kind| {
        signal(kind).map_err(|error| Failure::refused(format!("listen for signals: {error}")))
    };
    let (mut hangup, mut terminate, mut interrupt) = (
        listen(SignalKind::hangup())?,
        listen(SignalKind::terminate())?,
        listen(SignalKind::interrupt())?,
    );
    let proxy = Proxy::start(settings, calls).map_err(Failure::refused)?;
    tracing::info!(cluster = args.cluster, writer = %args.writer, "running");
    let unit = notify::Service::ready();
    loop {
        tokio::select! {
            _ = hangup.recv() => match proxy.reload() {
                Ok(()) => tracing::info!("the certificate was read again"),
                Err(error) => tracing::warn!("{error}; the previous certificate stays in use"),
            },
            _ = terminate.recv() => break,
            () = proxy.replaced() => break,
            _ = interrupt.recv() => break,
        }
    }
    unit.stopping();
    proxy.stop().await;
    Ok(0)
}

/// A session takes two file descriptors, and a third during a switchover.
fn allow_files(connections: u32) {
    let wanted = 3 * u64::from(connections) + 100;
    let (soft, hard) = getrlimit(Resource::RLIMIT_NOFILE).unwrap_or_default();
    if soft < wanted
        && (setrlimit(Resource::RLIMIT_NOFILE, wanted.min(hard), hard).is_err() || hard < wanted)
    {
        tracing::warn!(
            "--max-connections needs {wanted} open files, and the limit is {hard}; raise LimitNOFILE or ulimit -n"
        );
    }
}

async fn check(settings: &Settings, calls: &Calls) -> Done {
    settings.check().map_err(Failure::refused)?;
    let report = ProxyReport {
        name: format!("{} (check)", settings.name),
        has_stopped: true,
        ..Default::default()
    };
    calls.reach.managers()?.learn().await;
    let members: Vec<usize> = (0..calls.count()).filter(|it| calls.line(*it).is_member).collect();
    for manager in members.iter().copied() {
        let answer = tokio::time::timeout(settings.wait, calls.ask(manager, &report, None)).await;
        answer
            .unwrap_or_else(|_| {
                Err(format!("manager at {} does not answer", calls.line(manager).address))
            })
            .map_err(Failure::unreachable)?;
    }
    println!("the options are valid, and all {} managers answer", members.len());
    Ok(0)
}
