//! `conclave cluster take-over`.

use std::io::{IsTerminal, stdin};

use super::{
    Done, Failure,
    failover::ask_for_name,
    reach::{Reach, caller, tell},
};
use crate::api::pb::{TakeOverRequest, admin_client::AdminClient};

/// Take over a cluster whose former managers are permanently lost
///
/// Servers and hosts refuse managers with an older epoch than the last one they have seen, and a new
/// group starts at epoch 0. This command reads the highest epoch from the servers and hosts, and
/// stores a higher one there. They then refuse the former managers, should those come back.
/// conclave group rebuild does this for every cluster.
#[derive(Debug, clap::Args)]
#[command(
    verbatim_doc_comment,
    after_help = "\
Example:
  conclave cluster take-over app1

If a server or host is unreachable, the command names it and changes nothing. --anyway skips it.
A majority of the former managers could then still act on it, until the new managers have done so."
)]
pub struct Args {
    /// The cluster
    cluster: String,
    /// Go on even if a server or host is unreachable
    #[arg(long)]
    anyway: bool,
    /// Do not ask for confirmation
    #[arg(short, long)]
    yes: bool,
}

pub(super) async fn run(reach: &Reach, args: Args) -> Done {
    let Args { cluster, anyway, yes } = args;
    if !yes {
        if !stdin().is_terminal() {
            return Err(Failure::usage("there is no terminal to ask for confirmation; pass --yes"));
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
    println!("cluster {cluster} is taken over; its epoch is now {}", reply.epoch);
    Ok(())
}
