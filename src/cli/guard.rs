//! `conclave guard`.

use std::{
    path::{Path, PathBuf},
    sync::Arc,
};

use conclave_core::model::{ClusterName, Lease, Millis, ServerName};

use super::{Done, Failure, manager::log, reach::Reach, ssl::Ssl};
use crate::{
    adapters::{mysql::MysqlPort, secrets::Secrets},
    config::{self, ManagerConfig, manager::LogFormat},
    guard::{self, Connector, Group, Settings},
};

/// The name of the packaged unit.
pub(super) const UNIT: &str = "conclave-guard";

/// The file that names the server of that unit. Such a guard may stop writes outside `quorum` mode, so only its operator or
/// its own bundle starts it.
pub(super) const ENV: &str = "guard.env";

/// Run on a database host, and fence its server if the managers become unreachable
///
/// In quorum mode the guard acts if its host has reached no majority of the managers for 10 s, and
/// the primary lacks its ackers. It then removes the cluster's VIPs and disconnects the clients. That
/// is undone if the server is still the primary. Without CLUSTER and SERVER, it guards this host's
/// servers in all quorum clusters, with the files of the manager on this host.
///
/// In the other modes, use it on hosts without remote power control. The guard holds a lease that the
/// managers renew. After two fifths of the lease without a renewal, the guard kills the client
/// connections, makes the server read-only and removes the cluster's VIPs. If the server is still
/// writable after three fifths, the guard kills mysqld.
///
/// With --watchdog, the kernel resets the host if the guard itself stops. The managers can then rely
/// on the expired lease, and fail over even if they cannot reach the host. Quorum mode uses no watchdog.
///
/// The guard reads the managers' addresses and its certificate from /etc/conclave/client.toml, or
/// from the options under "Reaching the managers".
#[derive(Debug, clap::Args)]
#[command(
    verbatim_doc_comment,
    after_help = "\
Example, as root on the host of db1:
  conclave guard app1 db1 --watchdog /dev/watchdog --secrets /etc/conclave/secrets.toml

Stop the guard with SIGTERM; the managers then stop relying on it. If it is killed, it must restart
within a fifth of its lease, or the watchdog resets the host. The systemd unit
conclave-guard.service restarts it."
)]
pub struct Args {
    /// Cluster name
    #[arg(requires = "server")]
    cluster: Option<String>,
    /// Name of the server on this host
    server: Option<String>,
    /// Without CLUSTER and SERVER: the manager's file, which leads to its passwords and its TLS settings
    #[arg(long, value_name = "FILE", default_value = "/etc/conclave/manager.toml")]
    manager_config: PathBuf,
    /// Length of the lease: 5 to 120. Without contact to the managers, the guard makes the server
    /// read-only after two fifths of it
    #[arg(long, value_name = "SECONDS", default_value_t = 15, value_parser = seconds)]
    lease: u64,
    /// Watchdog device; without one, the managers do not count an expired lease as a fence
    #[arg(long, value_name = "DEVICE")]
    watchdog: Option<PathBuf>,
    /// Secrets file with the password of the managers' MySQL account
    #[arg(long, value_name = "FILE")]
    secrets: Option<PathBuf>,
    /// Directory that keeps the lease across a restart of the guard
    #[arg(long, value_name = "DIR", default_value = "/run/conclave")]
    state_dir: PathBuf,
    #[command(flatten)]
    ssl: Ssl,
}

fn seconds(text: &str) -> Result<u64, String> {
    let found = text.parse().ok().filter(|found| Lease::SECONDS.contains(found));
    let (least, most) = (Lease::SECONDS.start(), Lease::SECONDS.end());
    found.ok_or_else(|| format!("expected {least} to {most} seconds"))
}

pub(super) async fn run(reach: &Reach, args: Args) -> Done {
    let reach = reach.following(Some(args.state_dir.clone()));
    let first = reach.managers()?.into_parts();
    log("info", LogFormat::Text)?;
    let renewed = move || Some(reach.managers().ok()?.into_parts());
    let lease = Lease(Millis(args.lease * 1000));
    let ended = match args.cluster.zip(args.server) {
        Some((cluster, server)) => {
            let memory = args.state_dir.join(format!("guard.{cluster}.{server}.json"));
            let server = (ClusterName::from(&*cluster), ServerName::from(&*server));
            let (cluster, ssl, secrets) = (server.0.clone(), args.ssl, args.secrets);
            let mysql: Connector = Arc::new(move || {
                let secrets = Secrets::load(secrets.as_deref()).map_err(|it| it.to_string())?;
                ssl.port(&cluster, ssl.mode(), secrets).map(Arc::new).map_err(|it| it.to_string())
            });
            mysql().map_err(Failure::refused)?;
            let group = Group::new(server, first, renewed);
            guard::run(Settings { group, mysql, lease, watchdog: args.watchdog, memory }).await
        }
        None => {
            let file = args.manager_config;
            let mysql: Connector = Arc::new(move || {
                port_of_manager(&file).map(Arc::new).map_err(|error| error.to_string())
            });
            mysql().map_err(Failure::refused)?;
            let group = Group::new(("".into(), "".into()), first, renewed);
            guard::host::run(group, mysql, lease, &args.state_dir).await
        }
    };
    ended.map(|()| 0).map_err(|error| Failure::refused(format!("{error:#}")))
}

/// Connects as the manager with this file would. It only reads that manager's files.
fn port_of_manager(file: &Path) -> anyhow::Result<MysqlPort> {
    let manager = config::load_with_notes(file, ManagerConfig::parse)?.0;
    let secrets = Secrets::load(Some(&manager.secrets))?;
    secrets.stored().open(&manager.data_dir).map_err(anyhow::Error::msg)?;
    Ok(MysqlPort::with_tls(Arc::new(secrets), &manager.mysql())?)
}
