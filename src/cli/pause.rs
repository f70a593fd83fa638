//! `conclave pause` and `conclave resume`.

use super::{
    Done,
    expiry::Expiry,
    reach::{Reach, caller, ensure},
};
use crate::api::pb::{ClusterRequest, PauseRequest, admin_client::AdminClient};

/// Pause automatic failover of a cluster
///
/// The managers keep monitoring, and conclave failover still works. Until you run conclave resume,
/// they do not make a restarted primary writable and do not repoint misconfigured replicas.
/// conclave status shows your name and the reason.
#[derive(Debug, clap::Args)]
#[command(
    verbatim_doc_comment,
    after_help = "\
Example:
  conclave pause app1 --for 2h --reason \"kernel upgrade on db1\""
)]
pub struct PauseArgs {
    /// Cluster name
    cluster: String,
    /// Reason to show in conclave status
    #[arg(long, default_value = "")]
    reason: String,
    /// End the pause after this time, such as 30m or 2h
    #[arg(long = "for", value_name = "TIME")]
    expiry: Option<Expiry>,
    /// Show the consequences; change nothing
    #[arg(long)]
    dry_run: bool,
}

/// Resume automatic failover of a paused cluster
#[derive(Debug, clap::Args)]
pub struct ResumeArgs {
    /// Cluster name
    cluster: String,
}

pub(super) async fn pause(reach: &Reach, args: PauseArgs) -> Done {
    if args.dry_run {
        super::stored::configuration(reach, &args.cluster).await?;
        super::stored::need_majority(reach).await?;
        println!(
            "{} would have no automatic failover and no repairs; nothing was changed",
            args.cluster
        );
        return Ok(0);
    }
    let cluster = args.cluster.clone();
    let ask = PauseRequest { caller: caller(), cluster, reason: args.reason };
    ensure(&reach.managers()?, ask, AdminClient::pause).await?;
    println!(
        "{0} is paused: no automatic failover until you run `conclave resume {0}`",
        args.cluster
    );
    if let Some(expiry) = args.expiry {
        expiry.set(reach, &args.cluster, "").await?;
    }
    Ok(0)
}

pub(super) async fn resume(reach: &Reach, args: ResumeArgs) -> Done {
    let ask = ClusterRequest { caller: caller(), cluster: args.cluster.clone() };
    ensure(&reach.managers()?, ask, AdminClient::resume).await?;
    println!("{0} is resumed; `conclave status {0}` shows whether it is protected", args.cluster);
    Ok(0)
}
