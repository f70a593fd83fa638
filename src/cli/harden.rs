//! `conclave cluster harden`.

use std::time::Duration;

use super::{
    Done, Failure, Output,
    job::Job,
    print::{self, Paint},
    reach::{Reach, caller, print_json, read, tell},
};
use crate::{
    api::{
        document::HardenDocument,
        kind::Reason,
        pb::{Document, HardenRequest, JobKind, admin_client::AdminClient},
        text::safe,
    },
    cli::waits::POLL,
};

/// Most looks at them.
const ROUNDS: usize = 300;

/// One look takes no longer, or is taken again: whoever was asked may have stopped meanwhile.
const ANSWER: Duration = Duration::from_secs(20);

/// So many requests in a row wait for a server that is not reached. A new leader has not probed it yet, and a
/// change may have made one probe fail.
const FIRST_ROUNDS: usize = 10;

/// After its changes, the command reports a missing setting only if so many further requests still find it.
const LAST_ROUNDS: usize = 12;

/// Check and apply the server settings that the cluster's mode requires
///
/// Without --apply, it lists the missing settings of each server and changes nothing. conclave status
/// reports the same findings as problem.requirement.
///
/// With --apply, the leading manager makes the changes. It restarts no server and kills no client.
///   * It switches GTIDs on online, in quorum mode or with --gtids.
///   * It installs the plugins and persists the variables. On MariaDB it writes them to the option file
///     zz-conclave.cnf.
///   * It creates a replication account for each replica and witness, with a password that the managers store.
///   * It sets the heartbeat periods. Each receiver stops briefly, while other replicas acknowledge.
///   * In quorum mode it adds a systemd drop-in that stops mysqld with SIGKILL. An orderly shutdown
///     would answer OK to commits that no replica has received.
#[derive(Debug, clap::Args)]
#[command(
    verbatim_doc_comment,
    after_help = "\
Examples:
  conclave cluster harden app1             list the missing settings; change nothing
  conclave cluster harden app1 --apply     apply the settings marked with *
  conclave cluster harden app1 -o json     for scripts: \"missing\" counts the missing settings

Exit codes: 0 nothing is missing, 1 a setting is missing or a server is unreachable,
            3 no manager answered."
)]
pub struct Args {
    /// Cluster name
    cluster: String,
    /// Make the changes
    #[arg(long)]
    apply: bool,
    /// Switch GTIDs on, although the mode does not need them
    #[arg(long)]
    gtids: bool,
    /// Also print the lines for each server's option file and unit, for configuration management
    #[arg(long)]
    files: bool,
    /// Output format
    #[arg(short, long, value_enum, default_value_t)]
    output: Output,
}

pub(super) async fn run(reach: &Reach, args: Args) -> Done {
    let say = |line: &str| match args.output {
        Output::Table => println!("{line}"),
        Output::Json => eprintln!("{line}"),
    };
    let (mut answer, mut found) = settled(reach, &args, false).await?;
    let mut jobs = vec![JobKind::Prepare];
    jobs.splice(0..0, (args.gtids || found.is_quorum()).then_some(JobKind::Gtids));
    let mut is_complete = true;
    for kind in jobs {
        let job = Job::new(reach, &args.cluster, kind);
        let plan = job.plan_if_offered().await?;
        match (args.apply, plan.error) {
            (_, None) if plan.lines.is_empty() => {}
            (true, _) => drop(job.run(say).await?),
            (false, error) if kind == JobKind::Gtids => {
                is_complete = false;
                plan.lines.iter().for_each(|line| say(&format!("--apply would: {}", safe(line))));
                error
                    .iter()
                    .for_each(|why| say(&format!("--apply cannot switch GTIDs on: {}", safe(why))));
            }
            (false, _) => {}
        }
    }
    if args.apply {
        let may_change = is_progress_possible(&found);
        (answer, found) = settled(reach, &args, true).await?;
        // The primary counts a replica twice for a moment after the change of its account, and a probe may predate a step.
        for _ in 0..LAST_ROUNDS {
            if !may_change || found.is_all_there() {
                break;
            }
            tokio::time::sleep(POLL).await;
            let Ok(Ok(later)) = tokio::time::timeout(ANSWER, ask(reach, &args, false)).await else {
                break;
            };
            let document: HardenDocument = read(&later)?;
            if document.is_all_there() {
                (answer, found) = (later, document);
            }
        }
        if found.is_all_there() {
            // The changes are complete, so a failed request for the status must not fail the command.
            drop(await_probes(reach, &args.cluster).await);
        }
    }
    match args.output {
        Output::Json => print_json(&answer),
        Output::Table => {
            print!("{}", print::harden(&found, args.apply, Paint::of_stdout()));
            if args.files {
                print!("{}", crate::api::text::harden_files(&found));
            }
        }
    }
    Ok(u8::from(!found.is_all_there() || !is_complete))
}

/// Asks until the servers are known, the steps have ended, and those that had to wait for them, too.
async fn settled(
    reach: &Reach,
    args: &Args,
    applies: bool,
) -> Result<(Document, HardenDocument), Failure> {
    let (mut apply, mut misses, mut printed) = (applies, 0, Vec::new());
    for _ in 0..ROUNDS {
        let Ok(answer) = tokio::time::timeout(ANSWER, ask(reach, args, apply)).await else {
            continue;
        };
        let answer = answer?;
        let found: HardenDocument = read(&answer)?;
        // A step is planned again until an audit has seen its result.
        if matches!(args.output, Output::Table)
            && !found.planned.is_empty()
            && found.planned != printed
        {
            found.planned.iter().for_each(|sentence| println!("planned: {}", safe(sentence)));
            printed.clone_from(&found.planned);
        }
        misses = if found.unreached().next().is_some() { misses + 1 } else { 0 };
        let is_unknown = (1..=FIRST_ROUNDS).contains(&misses);
        let is_under_way = found.servers.iter().any(|server| server.is_under_way);
        let is_awaited = applies && (is_under_way || is_progress_possible(&found));
        if !is_unknown && !is_awaited {
            return Ok((answer, found));
        }
        tokio::time::sleep(POLL).await;
        apply = applies && !is_under_way;
    }
    Err(Failure::refused(format!(
        "the changes did not finish in time; `conclave status {}` shows their progress",
        args.cluster
    )))
}

/// Waits a few seconds at most for the managers to see the new settings. The primary also counts a restarted receiver twice for a moment.
async fn await_probes(reach: &Reach, cluster: &str) -> Result<(), Failure> {
    let managers = reach.managers()?;
    for _ in 0..ROUNDS / 10 {
        let status = super::server::status(&managers, cluster).await?;
        if !status.forecasts.iter().flat_map(|it| &it.refusals).any(|it| it.is(Reason::Requirement))
        {
            break;
        }
        tokio::time::sleep(POLL).await;
    }
    Ok(())
}

/// Something applicable is left on a server whose last step has not failed for good.
fn is_progress_possible(found: &HardenDocument) -> bool {
    found.servers.iter().any(|server| {
        server.step.is_none()
            && server.missing.iter().any(|need| need.is_applicable && !need.is_on_host)
    })
}

async fn ask(reach: &Reach, args: &Args, apply: bool) -> Result<Document, Failure> {
    let there = reach.managers()?.any().await?;
    let ask = HardenRequest { caller: caller(), cluster: args.cluster.clone(), apply };
    tell(there, ask, AdminClient::cluster_harden).await
}
