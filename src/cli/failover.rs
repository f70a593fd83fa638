//! `conclave failover`.

use std::io::{IsTerminal, Write, stdin, stdout};

use tonic::{Status, Streaming};

use super::{
    Done, Failure,
    print::{self, Paint},
    reach::{Managers, Reach, caller, read, refusal, tell},
};
use crate::api::{
    client::is_lost,
    document::PlanDocument,
    pb::{End, FailoverRequest, Progress, admin_client::AdminClient},
    text::safe,
};

/// Replace a dead primary now
///
/// The rules of an automatic failover apply: a majority of the managers must report the primary as
/// down, and all safety checks must pass. To replace a running primary, use conclave switchover.
#[derive(Debug, clap::Args)]
#[command(
    verbatim_doc_comment,
    after_help = "\
Examples:
  conclave failover app1 --dry-run          show the steps and any reasons to refuse
  conclave failover app1                    ask for confirmation, then fail over
  conclave failover app1 --to db3 --yes
  conclave failover app1 --old-primary-is-dead --yes
        use this if the managers cannot fence the old primary and you know that it is down, for
        example because it is powered off. The report records your name.
  conclave failover app1 --old-primary-is-dead --accept-loss
        use this after a disaster, if the managers cannot rule out the loss of acknowledged writes.
        The command states that loss before it asks for confirmation.

The command prints each step. If it loses its connection, the failover continues. Follow it with
conclave status and conclave report."
)]
pub struct Args {
    /// Cluster name
    cluster: String,
    /// Promote this replica instead of the best candidate
    #[arg(long, value_name = "SERVER")]
    to: Option<String>,
    /// Show the planned steps and any reasons to refuse; change nothing
    #[arg(long)]
    dry_run: bool,
    /// Assert that the old primary is down and cannot accept writes
    #[arg(long)]
    old_primary_is_dead: bool,
    /// Promote the best survivor even if acknowledged writes may be lost
    #[arg(long)]
    accept_loss: bool,
    /// Fail over even within last_failover_minutes of the last failover
    #[arg(long)]
    ignore_last_failover: bool,
    /// Keep the new primary read-only and the cluster paused until conclave resume
    #[arg(long)]
    leave_read_only: bool,
    /// Do not ask for confirmation
    #[arg(short, long)]
    yes: bool,
}

pub(super) async fn run(reach: &Reach, args: Args) -> Done {
    let managers = reach.managers()?;
    let ask = FailoverRequest {
        caller: caller(),
        cluster: args.cluster.clone(),
        to: args.to.clone().unwrap_or_default(),
        old_primary_is_dead: args.old_primary_is_dead,
        ignore_last_failover: args.ignore_last_failover,
        leave_read_only: args.leave_read_only,
        accept_loss: args.accept_loss,
    };
    if args.accept_loss {
        let strict = plan(&managers, FailoverRequest { accept_loss: false, ..ask.clone() }).await?;
        let left = plan(&managers, ask.clone()).await?.refusals;
        for waived in strict.refusals.iter().filter(|it| !left.contains(it)) {
            println!("--accept-loss overrides {}: {}", waived.code, safe(&waived.sentence));
        }
    }
    if args.dry_run {
        let plan = plan(&managers, ask).await?;
        print!("{}", print::plan(&plan, Paint::of_stdout()));
        return Ok(u8::from(!plan.refusals.is_empty()));
    }
    if !args.yes {
        confirm(&args)?;
    }
    let there = managers.any().await?;
    let progress = tell(there, ask, AdminClient::failover).await?;
    follow(progress, &args.cluster).await
}

async fn plan(managers: &Managers, ask: FailoverRequest) -> Result<PlanDocument, Failure> {
    let document = managers.ask(|mut there| {
        let ask = ask.clone();
        async move { there.failover_plan(ask).await }
    });
    read(&document.await?)
}

fn confirm(args: &Args) -> Result<(), Failure> {
    if !stdin().is_terminal() {
        let text = "standard input is not a terminal, so confirm with --yes; --dry-run shows the planned \
             steps";
        return Err(Failure::usage(text));
    }
    if args.old_primary_is_dead {
        println!("You assert that the old primary of {} cannot accept writes.", args.cluster);
        println!("If it can, the cluster will have two primaries. The report records your name.");
    }
    if args.accept_loss {
        println!("You accept that the new primary may lack writes that clients saw committed.");
    }
    ask_for_name(&args.cluster, "fail over")
}

/// Asks for the cluster's name, as a yes that is not typed by accident.
pub(super) fn ask_for_name(cluster: &str, what: &str) -> Result<(), Failure> {
    print!("To {what} {cluster}, type its name: ");
    let mut line = String::new();
    let asked = stdout().flush().and_then(|()| stdin().read_line(&mut line));
    asked.map_err(|error| Failure::refused(format!("cannot read your answer: {error}")))?;
    match line.trim() == cluster {
        true => Ok(()),
        false => Err(Failure::refused("nothing was done: the name does not match")),
    }
}

pub(super) async fn follow(mut progress: Streaming<Progress>, cluster: &str) -> Done {
    let paint = Paint::of_stdout();
    let mut failover = String::new();
    let mut starting = Vec::new();
    loop {
        let Ok(message) = tokio::time::timeout(SLOW_STEP, progress.message()).await else {
            starting.drain(..).for_each(|step: String| {
                println!("{}", print::progress(&step, None, End::Unspecified, paint))
            });
            continue;
        };
        let news = match message {
            Ok(Some(news)) => news,
            Ok(None) => return Err(lost(None, cluster)),
            Err(status) => return Err(lost(Some(&status), cluster)),
        };
        if !news.failover.is_empty() {
            failover.clone_from(&news.failover);
        }
        // A step gets one line, at its end. A slow one is announced, so that the operator sees the wait.
        starting.retain(|step: &String| !news.sentence.starts_with(step.trim_end_matches(" ...")));
        if news.at_us.is_none() && news.sentence.ends_with(" ...") {
            starting.push(news.sentence.clone());
        } else if !news.sentence.is_empty() {
            println!("{}", print::progress(&news.sentence, news.at_us, news.end(), paint));
        }
        let exit_code = match news.end() {
            End::Unspecified => continue,
            End::Promoted => 0,
            End::Refused | End::Aborted | End::Superseded | End::Unrouted => 1,
        };
        if !failover.is_empty() {
            println!("For details, run `conclave report {failover}`.");
        }
        return Ok(exit_code);
    }
}

/// The running steps are printed after this time without news.
const SLOW_STEP: std::time::Duration = std::time::Duration::from_millis(500);

fn lost(status: Option<&Status>, cluster: &str) -> Failure {
    match status {
        Some(status) if !is_lost(status) => refusal(status),
        Some(_) | None => Failure::refused(format!(
            "the connection to the manager was lost, but the operation may still be running; \
             check `conclave status {cluster}` and `conclave report {cluster}`"
        )),
    }
}
