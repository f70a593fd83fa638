//! `conclave status`.

use std::{
    io::{IsTerminal, stdout},
    pin::pin,
    time::Duration,
};

use tonic::transport::Channel;

use super::{
    Done, Failure, Output,
    print::{self, Paint},
    reach::{Managers, Reach, caller, print_json, read},
};
use crate::api::{
    document::{Health, StatusDocument},
    pb::{Document, StatusRequest, admin_client::AdminClient},
    text::safe_lines,
};

/// `--watch` withdraws the last status if the next one takes longer. A manager waits 2 s for an election.
const OVERDUE: Duration = Duration::from_secs(3);

/// Show whether the clusters are protected
///
/// The first line says whether a failover would work now. The details follow: problems with their
/// remedies, the replication tree, and the managers.
/// With several clusters, each gets one line. Name a cluster to see its details.
#[derive(Debug, clap::Args)]
#[command(
    verbatim_doc_comment,
    after_help = "\
Examples:
  conclave status                   all clusters
  conclave status app1              one cluster
  conclave status --watch           refresh every 2 seconds
  conclave status -o json | jq .clusters[].problems
  conclave status app1 >/dev/null; echo $?      for monitoring

Exit codes: 0 ok, 1 warning, 2 critical, 3 no manager answered."
)]
pub struct Args {
    /// Show the details of this cluster
    cluster: Option<String>,
    /// Output format
    #[arg(short, long, value_enum, default_value_t)]
    output: Output,
    /// Refresh at this interval
    #[arg(long, value_name = "SECONDS", num_args = 0..=1, default_missing_value = "2")]
    #[arg(value_parser = clap::value_parser!(u32).range(1..=3600))]
    watch: Option<u32>,
    /// Add each fault's forecast, the votes, the witnesses' positions, and Raft's terms and epochs
    #[arg(short, long)]
    verbose: bool,
}

pub(super) async fn run(reach: &Reach, args: Args) -> Done {
    // Monitoring reads 1 and 2 as the state of a cluster, which was not found out.
    let unknown = |failure| Failure { exit_code: Health::Unknown.exit_code(), ..failure };
    let managers = reach.managers().map_err(unknown)?;
    let Some(seconds) = args.watch else {
        let document = look(&managers, args.cluster.as_deref()).await.map_err(unknown)?;
        return show(&document, &args).map_err(unknown);
    };
    let pause = Duration::from_secs(seconds.into());
    let mut shows_verdict = false;
    loop {
        let mut asked = pin!(look(&managers, args.cluster.as_deref()));
        let answer = async {
            if let Ok(seen) = tokio::time::timeout(OVERDUE, &mut asked).await {
                return seen;
            }
            if shows_verdict && args.output == Output::Table {
                clear(&args);
                println!(
                    "UNKNOWN: the leading manager has not answered for {} s; still asking",
                    OVERDUE.as_secs()
                );
            }
            asked.await
        };
        let seen = tokio::select! {
            seen = answer => seen,
            _ = tokio::signal::ctrl_c() => return Ok(0),
        };
        clear(&args);
        shows_verdict = seen.as_ref().is_ok_and(is_whole);
        match seen {
            Ok(document) => {
                show(&document, &args)?;
            }
            Err(failure) => println!("{}", safe_lines(&failure.text)),
        }
        tokio::select! {
            () = tokio::time::sleep(pause) => {}
            _ = tokio::signal::ctrl_c() => return Ok(0),
        }
    }
}

/// A manager that is cut off from the leader sees only its own part; another may see all.
fn is_whole(document: &Document) -> bool {
    read::<StatusDocument>(document).is_ok_and(|seen| seen.is_complete)
}

fn clear(args: &Args) {
    if stdout().is_terminal() && args.output == Output::Table {
        print!("\x1b[H\x1b[2J");
    }
}

pub(super) async fn look(managers: &Managers, cluster: Option<&str>) -> Result<Document, Failure> {
    let cluster = cluster.unwrap_or_default().to_owned();
    let ask = StatusRequest { caller: caller(), cluster };
    let question = |mut there: AdminClient<Channel>| {
        let ask = ask.clone();
        async move { there.status(ask).await }
    };
    managers.ask_for(question, is_whole).await
}

fn show(document: &Document, args: &Args) -> Done {
    let status: StatusDocument = read(document)?;
    match args.output {
        Output::Json => print_json(document),
        Output::Table if !args.verbose => print!("{}", print::glance(&status, Paint::of_stdout())),
        Output::Table => print!("{}", print::status(&status, Paint::of_stdout())),
    }
    Ok(status.exit_code)
}
