//! `conclave abandon`, `conclave cluster end-interval`, `conclave cluster adopt` and `conclave server accept`.

use super::{
    Done,
    reach::{Reach, caller, ensure, tell},
};
use crate::api::pb::{InterveneRequest, Intervention, admin_client::AdminClient};

/// End a running failover or switchover, and pause the cluster
///
/// Before the point of no return, the attempt is undone. After that point, its candidate stays the
/// primary on record, even if it is read-only or down. The cluster is paused, so that the same
/// attempt does not start again. The audit log records your name.
#[derive(Debug, clap::Args)]
#[command(
    verbatim_doc_comment,
    after_help = "\
Example:
  conclave abandon app1
  conclave status app1       shows the primary on record
  conclave resume app1       the managers repair the cluster, or fail over again"
)]
pub struct AbandonArgs {
    /// Cluster name
    cluster: String,
}

/// End the last-failover interval, so that the next failover can be automatic
///
/// The managers allow one automatic failover per last_failover_minutes. Run this command when you
/// know the cause of the last failover. The next failover starts a new interval.
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub struct EndIntervalArgs {
    /// Cluster name
    cluster: String,
}

/// Take the server that you have promoted by hand as the primary
///
/// The managers do this by themselves if the other servers replicate from it, and it has all transactions
/// of the old primary. Otherwise conclave status names the obstacle, and they change no server. After this
/// command they repoint the other servers. They quarantine a server with transactions that the new primary lacks.
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub struct AdoptArgs {
    /// Cluster name
    cluster: String,
}

/// Accept the new identity of a replica that was restored or rebuilt
///
/// The managers ignore a server whose server_uuid (on MariaDB: server_id) has changed. After this
/// command they check it for errant transactions, and make it a replica of the primary.
///
/// For a server whose identity is unchanged, the command says that you have checked its rows. That ends
/// every warning that it may lack rows, such as after a reload from a dump or a removed replication filter.
/// conclave verify does that check for you.
///
/// With --tls-key, the command accepts only the server's new TLS key. conclave status prints that command
/// if the managers cannot confirm the key over SSH.
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub struct AcceptArgs {
    /// Cluster name
    cluster: String,
    /// Server name
    server: String,
    /// The server's new TLS key, as SHA256:HEX. "none" forgets the recorded key, for a server that has no TLS any more
    #[arg(long, value_name = "KEY")]
    tls_key: Option<String>,
}

fn request(cluster: &str, what: Intervention, server: &str) -> InterveneRequest {
    InterveneRequest {
        seconds: 0,
        tls_key: String::new(),
        caller: caller(),
        cluster: cluster.into(),
        what: what.into(),
        server: server.into(),
    }
}

pub(super) async fn abandon(reach: &Reach, AbandonArgs { cluster }: AbandonArgs) -> Done {
    let ask = request(&cluster, Intervention::Abandon, "");
    tell(reach.managers()?.any().await?, ask, AdminClient::intervene).await?;
    println!(
        "the attempt has ended, and {cluster} is paused; check `conclave status {cluster}`, then run \
         `conclave resume {cluster}`"
    );
    Ok(0)
}

pub(super) async fn end_interval(
    reach: &Reach,
    EndIntervalArgs { cluster }: EndIntervalArgs,
) -> Done {
    let ask = request(&cluster, Intervention::EndInterval, "");
    ensure(&reach.managers()?, ask, AdminClient::intervene).await?;
    println!(
        "the last-failover interval of {cluster} has ended; `conclave status {cluster}` shows whether it is protected"
    );
    Ok(0)
}

pub(super) async fn accept(
    reach: &Reach,
    AcceptArgs { cluster, server, tls_key }: AcceptArgs,
) -> Done {
    if let Some(tls_key) = tls_key {
        let ask =
            InterveneRequest { tls_key, ..request(&cluster, Intervention::AcceptKey, &server) };
        ensure(&reach.managers()?, ask, AdminClient::intervene).await?;
        println!("the TLS key of {server} is changed; `conclave status {cluster}` shows its state");
        return Ok(0);
    }
    let ask = request(&cluster, Intervention::AcceptIdentity, &server);
    ensure(&reach.managers()?, ask, AdminClient::intervene).await?;
    println!("{server} is accepted; `conclave status {cluster}` shows its state");
    Ok(0)
}

pub(super) async fn adopt(reach: &Reach, AdoptArgs { cluster }: AdoptArgs) -> Done {
    let ask = request(&cluster, Intervention::AdoptPrimary, "");
    tell(reach.managers()?.any().await?, ask, AdminClient::intervene).await?;
    println!(
        "the managers have adopted the new primary; `conclave status {cluster}` shows the other servers"
    );
    Ok(0)
}
