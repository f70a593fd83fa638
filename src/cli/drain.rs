//! `conclave drain` and `conclave undrain`.

use std::io::{IsTerminal, stdin};

use conclave_core::model::MissingRows;

use super::{
    Done, Failure,
    expiry::Expiry,
    job::{self, Job},
    reach::{Reach, caller, ensure},
    stored,
};
use crate::api::{
    pb::{self, DrainRequest, JobKind, admin_client::AdminClient},
    text::safe,
};

/// Take a replica out of service for maintenance
///
/// The replica stops acknowledging semi-sync commits once enough other replicas acknowledge them.
/// Its reader VIP moves to another server.
/// The managers do not promote or repair it until you run conclave undrain. It keeps replicating.
/// To drain the primary, use conclave switchover --leave-old. To drain every server in turn, use
/// conclave cluster restart. If the drain ends automatic failover, the command says so first, and asks
/// on a terminal.
#[derive(Debug, clap::Args)]
#[command(
    verbatim_doc_comment,
    after_help = "\
Example:
  conclave drain app1 db3 --reason 'new disk'    wait until status shows db3 as drained
  conclave undrain app1 db3                      after the maintenance, when mysqld is running"
)]
pub struct DrainArgs {
    /// Cluster name
    cluster: String,
    /// Server name
    server: String,
    /// Why; shown in status and in the audit log
    #[arg(long, default_value = "", hide_default_value = true)]
    reason: String,
    /// End the drain after this time, such as 30m or 2h
    #[arg(long = "for", value_name = "TIME")]
    expiry: Option<Expiry>,
    /// Show the consequences; change nothing
    #[arg(long)]
    dry_run: bool,
    /// Do not ask for confirmation
    #[arg(short, long)]
    yes: bool,
}

/// Return a drained server to service
///
/// It also returns a server that the managers have set aside after a change by hand.
/// The command also says that you have checked the server's rows, if the server has kept half of a
/// statement or has unflushed logs. It prints each such warning that it ends.
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub struct UndrainArgs {
    /// Cluster name
    cluster: String,
    /// Server name
    server: String,
}

pub(super) async fn drain(reach: &Reach, args: DrainArgs) -> Done {
    let warnings = warnings(reach, &args.cluster, &args.server).await;
    if args.dry_run {
        warnings?.iter().for_each(|it| println!("warning: {}", safe(it)));
        println!("{} can be drained; nothing was changed", args.server);
        return Ok(0);
    }
    let warnings = warnings?;
    warnings.iter().for_each(|it| println!("warning: {}", safe(it)));
    if !warnings.is_empty() {
        job::confirm(args.yes || !stdin().is_terminal(), &args.server, "drain")?;
    }
    ask(reach, &args.cluster, &args.server, Some(args.reason)).await?;
    println!(
        "draining {0}: reader VIPs and semi-sync move to other replicas; wait until `conclave \
         status {1}` shows {0} as drained",
        args.server, args.cluster
    );
    if let Some(expiry) = args.expiry {
        expiry.set(reach, &args.cluster, &args.server).await?;
    }
    Ok(0)
}

/// The consequences of draining a replica. A refusal is an error.
pub(super) async fn warnings(
    reach: &Reach,
    cluster: &str,
    server: &str,
) -> Result<Vec<String>, Failure> {
    let plan = Job { argument: server, ..Job::new(reach, cluster, JobKind::Drain) }
        .plan_if_offered()
        .await?;
    plan.error.map_or(Ok(plan.notes), |why| Err(Failure::refused(why)))
}

pub(super) async fn undrain(reach: &Reach, args: UndrainArgs) -> Done {
    // The undrain itself reports a cluster or a leader that is missing.
    let before = stored::status(&reach.managers()?, &args.cluster)
        .await
        .map(|it| it.servers)
        .unwrap_or_default();
    let marks = before
        .into_iter()
        .filter(|it| it.name == args.server)
        .flat_map(|it| it.missing_rows)
        .collect::<Vec<_>>();
    if ask(reach, &args.cluster, &args.server, None).await?.is_unchanged {
        println!("{} is not drained", args.server);
        return Ok(0);
    }
    for reason in MissingRows::ALL
        .into_iter()
        .filter(|it| it.ends_with_drain() && marks.iter().any(|code| code == it.code()))
    {
        println!(
            "the managers trust the rows of {} again, although {}",
            args.server,
            reason.sentence()
        );
    }
    println!(
        "{} returns to service: the managers make it a replica of the primary as soon as it \
         answers",
        args.server
    );
    Ok(0)
}

/// Drains the server with this reason. `None` ends its drain.
async fn ask(
    reach: &Reach,
    cluster: &str,
    server: &str,
    reason: Option<String>,
) -> Result<pb::Done, Failure> {
    let (cluster, server) = (cluster.to_owned(), server.to_owned());
    let (is_over, reason) = (reason.is_none(), reason.unwrap_or_default());
    let ask = DrainRequest { caller: caller(), cluster, server, is_over, reason };
    ensure(&reach.managers()?, ask, AdminClient::drain).await
}
