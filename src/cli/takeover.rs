//! `conclave cluster take-over`.

use std::io::{IsTerminal, stdin};

use super::{
    Done, Failure,
    failover::ask_for_name,
    reach::{Reach, caller, tell},
};
use crate::api::pb::{TakeOverRequest, admin_client::AdminClient};

/// Go on with a cluster whose former managers are lost for good
///
/// Servers and hosts refuse whoever acts in an older epoch than they have seen, and a new group counts
/// from the beginning. This asks them for the newest, goes on above it, and tells them, so that the former
/// managers are refused should they come back. conclave group rebuild does it for every cluster.
#[derive(Debug, clap::Args)]
#[command(
    verbatim_doc_comment,
    after_help = "\
Example:
  conclave cluster take-over app1

Who cannot be asked is named, and nothing is done. With --anyway it goes on without them: should the
former managers come back as a majority, they could still act there until these have done so."
)]
pub struct Args {
    /// The cluster
    cluster: String,
    /// Also if a server or a host cannot be asked
    #[arg(long)]
    anyway: bool,
    /// Do not ask
    #[arg(short, long)]
    yes: bool,
}

pub(super) async fn run(reach: &Reach, args: Args) -> Done {
    let Args { cluster, anyway, yes } = args;
    if !yes {
        if !stdin().is_terminal() {
            return Err(Failure::usage("wanted --yes, since nobody can be asked here"));
        }
        ask_for_name(&cluster, "take over")?;
    }
    take_over(reach, &cluster, 0, anyway).await?;
    Ok(0)
}

/// No epoch up to `above` is used again.
pub(super) async fn take_over(
    reach: &Reach,
    cluster: &str,
    above: u64,
    anyway: bool,
) -> Result<(), Failure> {
    let there = reach.managers()?.any().await?;
    let ask = TakeOverRequest { caller: caller(), cluster: cluster.to_owned(), above, anyway };
    let reply = tell(there, ask, AdminClient::cluster_take_over).await?;
    for missed in reply.missed {
        println!("note: {}", crate::api::text::safe(&missed));
    }
    println!("cluster {cluster} is taken over: it goes on in epoch {}", reply.epoch);
    Ok(())
}
