//! `conclave drain` and `conclave undrain`.

use super::{
    Done,
    reach::{Reach, caller, ensure},
};
use crate::api::pb::{DrainRequest, admin_client::AdminClient};

/// Take a replica out of service for maintenance
///
/// The replica stops acknowledging semi-sync commits once enough other replicas acknowledge them.
/// Its reader VIP moves to another server.
/// The managers do not promote or repair it until you run conclave undrain. It keeps replicating.
/// To drain the primary, use conclave switchover --leave-old. To drain every server in turn, use
/// conclave switchover --rolling.
#[derive(Debug, clap::Args)]
#[command(
    verbatim_doc_comment,
    after_help = "\
Example:
  conclave drain app1 db3        wait until conclave status app1 shows db3 as drained
  conclave undrain app1 db3      after the maintenance, when mysqld is running"
)]
pub struct DrainArgs {
    /// Cluster name
    cluster: String,
    /// Server name
    server: String,
}

/// Return a drained server to service
#[derive(Debug, clap::Args)]
pub struct UndrainArgs {
    /// Cluster name
    cluster: String,
    /// Server name
    server: String,
}

pub(super) async fn drain(reach: &Reach, args: DrainArgs) -> Done {
    ask(reach, &args.cluster, &args.server, false).await?;
    println!(
        "draining {0}: reader VIPs and semi-sync move to other replicas; wait until `conclave \
         status {1}` shows {0} as drained",
        args.server, args.cluster
    );
    Ok(0)
}

pub(super) async fn undrain(reach: &Reach, args: UndrainArgs) -> Done {
    ask(reach, &args.cluster, &args.server, true).await?;
    println!(
        "{} returns to service: the managers make it a replica of the primary as soon as it \
         answers",
        args.server
    );
    Ok(0)
}

/// Says so to the leader.
pub(super) async fn ask(reach: &Reach, cluster: &str, server: &str, is_over: bool) -> Done {
    let (cluster, server) = (cluster.to_owned(), server.to_owned());
    let ask = DrainRequest { caller: caller(), cluster, server, is_over };
    ensure(&reach.managers()?, ask, AdminClient::drain).await?;
    Ok(0)
}
