//! `conclave switchover`.

use std::io::{IsTerminal, stdin};

use super::{
    Done, Failure,
    failover::{ask_for_name, follow},
    print::{self, Paint},
    reach::{Reach, caller, read, tell},
    rolling,
    waits::announced,
};
use crate::api::{
    document::PlanDocument,
    pb::{SwitchoverRequest, admin_client::AdminClient},
    text::safe,
};

/// Replace a running primary, with no data loss and a short pause in writes
///
/// All checks run first. If any fails, the command lists the failures and changes nothing. The
/// candidate then catches up, the old primary becomes read-only, and the candidate becomes writable.
/// If a step fails or the deadline passes before the promotion, the switchover is undone and the old
/// primary becomes writable again.
#[derive(Debug, clap::Args)]
#[command(
    verbatim_doc_comment,
    after_help = "\
Examples:
  conclave switchover app1 --dry-run        show the steps and any reasons to refuse
  conclave switchover app1                  ask for confirmation, then switch over
  conclave switchover app1 --to db3 --yes
  conclave switchover app1 --leave-old --yes
        the old primary stays read-only and drained for maintenance;
        conclave undrain app1 db1 returns it to service
  conclave switchover app1 --rolling
        drain one server at a time and wait for you to finish its maintenance;
        the primary comes last

The command prints each step. If it loses its connection, the switchover continues. Follow it with
conclave status and conclave report."
)]
pub struct Args {
    /// Cluster name
    pub(super) cluster: String,
    /// Promote this replica instead of the best candidate
    #[arg(long, value_name = "SERVER", conflicts_with = "rolling")]
    to: Option<String>,
    /// Show the planned steps and any reasons to refuse; change nothing
    #[arg(long)]
    dry_run: bool,
    /// Undo the switchover if the promotion has not started by then: 500ms to 600s
    #[arg(long, value_name = "TIME", default_value = "5s", value_parser = millis)]
    pub(super) deadline: u64,
    /// Keep the old primary read-only and drained
    #[arg(long, conflicts_with = "rolling")]
    leave_old: bool,
    /// Kill long transactions, long statements and LOCK TABLES sessions instead of refusing
    #[arg(long)]
    pub(super) cut: bool,
    /// Drain each server in turn for maintenance, the primary last
    #[arg(long)]
    rolling: bool,
    /// Do not ask for confirmation
    #[arg(short, long)]
    yes: bool,
}

/// `5s`, `1500ms` or `1.5s`.
fn millis(text: &str) -> Result<u64, String> {
    let wrong = || format!("expected a time such as 5s or 1500ms, found \"{}\"", safe(text));
    let millis = match (text.strip_suffix("ms"), text.strip_suffix('s')) {
        (Some(number), _) => number.parse::<f64>().map_err(|_| wrong())?,
        (None, Some(number)) => number.parse::<f64>().map_err(|_| wrong())? * 1000.0,
        (None, None) => return Err(wrong()),
    };
    match (500.0..=600_000.0).contains(&millis) {
        true => Ok(millis.round() as u64),
        false => Err(format!("expected a deadline of 500ms to 600s, found {text}")),
    }
}

pub(super) async fn run(reach: &Reach, args: Args) -> Done {
    if args.rolling {
        return rolling::by_hand(reach, &args.cluster, (args.deadline, args.cut), args.dry_run)
            .await;
    }
    let ask = SwitchoverRequest {
        caller: caller(),
        cluster: args.cluster.clone(),
        to: args.to.clone().unwrap_or_default(),
        deadline_ms: args.deadline,
        leave_old: args.leave_old,
        cut: args.cut,
        long_s: None,
    };
    if args.dry_run {
        return announced(
            "Checking the servers, their hosts and their sessions",
            rehearse(reach, ask),
        )
        .await;
    }
    if !args.yes {
        if !stdin().is_terminal() {
            let text = "standard input is not a terminal, so confirm with --yes; --dry-run shows the \
                 planned steps";
            return Err(Failure::usage(text));
        }
        ask_for_name(&args.cluster, "switch over")?;
    }
    carry_out(reach, ask).await
}

async fn rehearse(reach: &Reach, ask: SwitchoverRequest) -> Done {
    let document = reach
        .managers()?
        .ask(|mut there| {
            let ask = ask.clone();
            async move { there.switchover_plan(ask).await }
        })
        .await?;
    let plan: PlanDocument = read(&document)?;
    print!("{}", print::plan(&plan, Paint::of_stdout()));
    Ok(u8::from(!plan.refusals.is_empty()))
}

/// Asks for it and tells what happens until it is over.
pub(super) async fn carry_out(reach: &Reach, ask: SwitchoverRequest) -> Done {
    let cluster = ask.cluster.clone();
    let there = reach.managers()?.any().await?;
    let progress = tell(there, ask, AdminClient::switchover).await?;
    follow(progress, &cluster).await
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn deadlines_are_read_with_their_unit_and_checked() {
        assert_eq!(millis("5s"), Ok(5_000));
        assert_eq!(millis("1.5s"), Ok(1_500));
        assert_eq!(millis("500ms"), Ok(500));
        for wrong in ["5", "s", "-1s", "NaNs", "5 min"] {
            assert!(millis(wrong).is_err(), "{wrong}");
        }
        assert!(millis("499ms").is_err_and(|why| why.contains("500ms to 600s")));
        assert!(millis("601s").is_err());
    }
}
