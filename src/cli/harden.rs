//! `conclave cluster harden`.

use std::io::{IsTerminal, stdin};

use conclave_core::decide::rules::status::protection::Reason as Cause;
use conclave_core::model::routine::Kind;

use super::{
    Done, Failure, Output,
    job::{self, Job},
    print::{self, Paint},
    reach::{Reach, caller, ensure, print_json, read},
};
use crate::{
    api::{
        document::HardenDocument,
        kind::Reason,
        pb::{Document, HardenRequest, JobKind, admin_client::AdminClient},
        text::safe,
    },
    cli::waits::{POLL, announced},
};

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
///   * It switches GTIDs on online, in quorum mode or with --gtids. It switches auto-positioning on.
///   * It installs the plugins and persists the variables. On MariaDB it writes them to the option file
///     zz-conclave.cnf.
///   * It creates a replication account for each replica and witness, with a password that the managers store.
///   * It installs the clone plugin, and on hosts with apt it adds files for package upgrades.
///     These keep the database packages out of unattended-upgrades.
///   * It sets the heartbeat periods. Each receiver stops briefly, while other replicas acknowledge.
///   * In quorum mode it adds a systemd drop-in that stops a primary with SIGKILL. An orderly shutdown
///     would answer OK to commits that no replica has received.
///   * In quorum mode it enables the unit conclave-guard on each database host that has a manager.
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
    /// Change nothing, even with --apply
    #[arg(long)]
    dry_run: bool,
    /// Do not ask for confirmation on a terminal
    #[arg(short, long)]
    yes: bool,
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

/// `conclave cluster harden --apply`, for an operator who has agreed already.
pub(super) async fn apply(reach: &Reach, cluster: &str) -> Done {
    let (cluster, output) = (cluster.into(), Output::Table);
    run(
        reach,
        Args {
            cluster,
            apply: true,
            dry_run: false,
            yes: true,
            gtids: false,
            files: false,
            output,
        },
    )
    .await
}

pub(super) async fn run(reach: &Reach, args: Args) -> Done {
    let say = |line: &str| match args.output {
        Output::Table => println!("{line}"),
        Output::Json => eprintln!("{line}"),
    };
    let first = look(reach, &args.cluster, FIRST_ROUNDS, |it| {
        it.unreached().next().is_none() && it.servers.iter().any(|it| it.is_primary)
    });
    let (mut answer, mut found) = announced("Checking the servers and their hosts", first).await?;
    let (applies, gtids) = (args.apply && !args.dry_run, args.gtids || found.is_quorum());
    let asks = applies && !args.yes && args.output == Output::Table && stdin().is_terminal();
    let mut is_complete = true;
    let argument = job::argument(&Kind::Harden { gtids })?;
    let job = Job::routine(reach, &args.cluster, &argument);
    if asks || !applies {
        let plan = job.plan_if_offered().await?;
        plan.lines.iter().for_each(|line| say(&format!("--apply would: {}", safe(line))));
        plan.error.iter().for_each(|why| say(&format!("--apply would be refused: {}", safe(why))));
    }
    if gtids && (asks || !applies) {
        let plan = Job::new(reach, &args.cluster, JobKind::Gtids).plan_if_offered().await?;
        is_complete = plan.lines.is_empty() && plan.error.is_none();
    }
    let notes = match applies {
        true => super::stored::status(&reach.managers()?, &args.cluster).await.map(|it| it.notes),
        false => Ok(Vec::new()),
    };
    let is_of_route = |it: &&crate::api::document::ReasonDocument| {
        it.code == conclave_core::model::Note::NoClientRoute.code()
    };
    if let Some(note) = notes.iter().flatten().find(is_of_route) {
        say(&format!("warning: {}. {}", safe(&note.sentence), safe(&note.remedy)));
    }
    if asks && !(is_complete && found.is_all_there()) {
        print!("{}", crate::api::text::harden_needs(&found, Paint::of_stdout()));
        job::confirm(false, &args.cluster, "make these changes on")?;
    }
    if applies {
        let started = announced("Planning the changes", job.start()).await?;
        let last = job.follow(job::end(started, say)?, say, |_| None).await?;
        is_complete = last.error.is_none();
        // The primary counts a replica twice for a moment after the change of its account.
        let rounds = if is_complete && found.applicable > 0 { LAST_ROUNDS } else { 0 };
        let again = look(reach, &args.cluster, rounds, HardenDocument::is_all_there);
        (answer, found) = announced("Checking the result", again).await?;
        if found.is_all_there() {
            // The changes are complete, so a failed request for the status must not fail the command.
            let probed = await_probes(reach, &args.cluster);
            drop(announced("Waiting until the managers have tried the new settings", probed).await);
        }
    }
    match args.output {
        Output::Json => print_json(&answer),
        Output::Table => {
            print!("{}", print::harden(&found, applies, Paint::of_stdout()));
            if args.files {
                print!("{}", crate::api::text::harden_files(&found));
            }
        }
    }
    Ok(u8::from(!found.is_all_there() || !is_complete))
}

/// Asks for the missing settings, and repeats that at most `rounds` times until the answer `is_final`.
async fn look(
    reach: &Reach,
    cluster: &str,
    mut rounds: usize,
    is_final: fn(&HardenDocument) -> bool,
) -> Result<(Document, HardenDocument), Failure> {
    loop {
        let ask = HardenRequest { caller: caller(), cluster: cluster.into(), apply: false };
        let answer = ensure(&reach.managers()?, ask, AdminClient::cluster_harden).await?;
        let found: HardenDocument = read(&answer)?;
        if rounds == 0 || is_final(&found) {
            return Ok((answer, found));
        }
        rounds -= 1;
        tokio::time::sleep(POLL).await;
    }
}

/// Waits a few seconds at most for the managers to see the new settings. The primary also counts a restarted receiver twice for a moment.
async fn await_probes(reach: &Reach, cluster: &str) -> Result<(), Failure> {
    let managers = reach.managers()?;
    for _ in 0..FIRST_ROUNDS * 3 {
        let status = super::stored::status(&managers, cluster).await?;
        // A route with a new account has not been tried yet.
        let is_untried = status.protection.as_ref().is_some_and(|it| {
            [Cause::AwaitsProbes, Cause::Unchecked].iter().any(|cause| cause.row().1 == it.reason)
        });
        if !is_untried
            && !status
                .forecasts
                .iter()
                .flat_map(|it| &it.refusals)
                .any(|it| it.is(Reason::Requirement))
        {
            break;
        }
        tokio::time::sleep(POLL).await;
    }
    Ok(())
}
