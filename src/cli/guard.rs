//! `conclave guard`.

use std::{path::PathBuf, sync::Arc};

use conclave_core::model::{ClusterName, Lease, Millis, ServerName};

use super::{Done, Failure, manager::log, reach::Reach, ssl::Ssl};
use crate::{
    adapters::secrets::Secrets,
    config::manager::LogFormat,
    guard::{self, Group, Settings},
};

/// Run on a database host, and fence its server if the managers become unreachable
///
/// Use this in fenced mode on hosts without remote power control. The guard holds a lease that the
/// managers renew. After two fifths of the lease without a renewal, the guard kills the client
/// connections, makes the server read-only and removes the cluster's VIPs. If the server is still
/// writable after three fifths, the guard kills mysqld.
///
/// With --watchdog, the kernel resets the host if the guard itself stops. The managers can then rely
/// on the expired lease, and fail over even if they cannot reach the host.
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
    cluster: String,
    /// Name of the server on this host
    server: String,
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
    let (addresses, tls) = reach.managers()?.into_parts();
    log("info", LogFormat::Text)?;
    let secrets = Secrets::load(args.secrets.as_deref()).map_err(Failure::refused)?;
    let server = (ClusterName::from(&*args.cluster), ServerName::from(&*args.server));
    let mysql = args.ssl.port(&server.0, args.ssl.mode(), secrets);
    let reach = reach.clone();
    let renewed = move || reach.managers().ok()?.into_parts().1;
    let memory = args.state_dir.join(format!("guard.{}.{}.json", args.cluster, args.server));
    let settings = Settings {
        group: Group::new(server, addresses, tls).renewing(renewed),
        mysql: Arc::new(mysql.map_err(Failure::refused)?),
        lease: Lease(Millis(args.lease * 1000)),
        watchdog: args.watchdog,
        memory,
    };
    guard::run(settings).await.map_err(|error| Failure::refused(format!("{error:#}")))?;
    Ok(0)
}
