//! `conclave beacon`.

use std::net::SocketAddr;

use clap::builder::NonEmptyStringValueParser;
use conclave_proxy::beacon::{Beacon, Settings};
use tokio::signal::unix::{SignalKind, signal};

use super::{Done, Failure, manager::log, proxy::Calls, reach::Reach};
use crate::{config::manager::LogFormat, run::notify};

/// Run on a database host, and tell a load balancer whether its server is the primary
///
/// Use this with a load balancer that probes the database hosts themselves, as those of AWS, Google
/// and Azure do. The path /primary answers 200 on the primary's host alone. /reader answers 200 on
/// the hosts of healthy replicas, or on the primary's if there is none. Otherwise the answer is 503.
///
/// The beacon only asks the managers. It needs no MySQL account and no root. It reads the managers'
/// addresses and its certificate from /etc/conclave/client.toml, or from the options under "Reaching
/// the managers". conclave tls add --proxy makes that certificate.
#[derive(Debug, clap::Args)]
#[command(
    verbatim_doc_comment,
    after_help = "\
Example, on the host of db1:
  conclave beacon app1 db1
  curl http://127.0.0.1:7391/primary"
)]
pub struct Args {
    /// Cluster name
    cluster: String,
    /// Name of the server on this host
    #[arg(value_parser = NonEmptyStringValueParser::new())]
    server: String,
    /// The address for /primary and /reader, without TLS
    #[arg(long, value_name = "IP:PORT", default_value = "0.0.0.0:7391")]
    http: SocketAddr,
    /// For probes by TCP: an address that accepts connections only while /primary answers 200
    #[arg(long, value_name = "IP:PORT")]
    primary_tcp: Option<SocketAddr>,
    /// For probes by TCP: an address that accepts connections only while /reader answers 200
    #[arg(long, value_name = "IP:PORT")]
    reader_tcp: Option<SocketAddr>,
    /// Answer although the server's address does not belong to this host, as behind NAT
    #[arg(long)]
    no_address_check: bool,
}

pub(super) async fn run(reach: &Reach, args: Args) -> Done {
    if let Some(address) =
        args.primary_tcp.filter(|it| args.reader_tcp.is_some_and(|other| other.port() == it.port()))
    {
        return Err(Failure::usage(format!(
            "--primary-tcp and --reader-tcp both have port {}; give each its own port",
            address.port()
        )));
    }
    let calls = Calls::new(&reach.following(None), &args.cluster)?;
    log("info", LogFormat::Text)?;
    let listen = |kind| {
        signal(kind).map_err(|error| Failure::refused(format!("listen for signals: {error}")))
    };
    let (mut terminate, mut interrupt) =
        (listen(SignalKind::terminate())?, listen(SignalKind::interrupt())?);
    let settings = Settings {
        server: args.server.as_str().into(),
        http: args.http,
        primary_tcp: args.primary_tcp,
        reader_tcp: args.reader_tcp,
        checks_address: !args.no_address_check,
    };
    let _beacon = Beacon::start(settings, calls).map_err(Failure::refused)?;
    tracing::info!(cluster = args.cluster, server = args.server, http = %args.http, "running");
    let unit = notify::Service::ready();
    tokio::select! {
        _ = terminate.recv() => {}
        _ = interrupt.recv() => {}
    }
    unit.stopping();
    Ok(0)
}
