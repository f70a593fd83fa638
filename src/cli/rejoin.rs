//! `conclave rejoin`.

use std::{
    io::{IsTerminal, stdin},
    time::Duration,
};

use conclave_core::{
    decide::rules::repair::rejoin::NOT_SAVED_YET,
    model::{Discard, routine::Kind},
};
use tonic::transport::Channel;

use super::job::{self, Job};
use super::{
    Done, Failure,
    failover::ask_for_name,
    print::{self, Paint},
    reach::{Managers, Reach, caller, read, tell},
};
use crate::api::{
    document::{RejoinDocument, SavedDocument, StatusDocument},
    kind::{Reason, Role},
    pb::{RejoinRequest, StatusRequest, admin_client::AdminClient},
    text::safe,
};

/// Pause between two looks at how it goes.
const LOOK: Duration = Duration::from_secs(1);

/// After so many of them without progress, the command stops waiting.
const IDLE_LOOKS: u32 = 10;

/// So many of them wait for the managers to save the errant transactions.
const SAVING_LOOKS: u32 = 20;

/// Return a former primary to the cluster, or rebuild an errant or empty server
///
/// A former primary that is down is rewound and started: the commits that no client saw are saved to
/// files, and are cut from its binary log. A server without errant transactions becomes a replica of
/// the primary. A server with errant transactions is rebuilt from a healthy server, with the clone
/// plugin, mariadb-backup or the policy's rebuild_hook. That discards the errant transactions, so the
/// managers first save them to files: on the server's host, or on the leader if the server has no ssh
/// login. The server's old data stays on its host too. Without room or without SSH, only --discard-all
/// overwrites it.
#[derive(Debug, clap::Args)]
#[command(
    verbatim_doc_comment,
    after_help = "\
Examples:
  conclave rejoin app1 db1 --dry-run             show the errant transactions and the steps
  conclave rejoin app1 db1                       rewind and start db1; copy nothing
  conclave rejoin app1 db1 --discard-proved      copy db1 if no client saw its errant transactions
  conclave rejoin app1 db1 --discard-all         copy a replica in any case; your name is recorded"
)]
pub struct Args {
    /// Cluster name
    cluster: String,
    /// Server name
    server: String,
    /// Discard the errant transactions only if no client saw any of them as committed
    #[arg(long, conflicts_with = "discard_all")]
    discard_proved: bool,
    /// Replace a replica's data by a copy, and discard errant transactions even if clients may have seen them as committed
    #[arg(long)]
    discard_all: bool,
    /// Show the errant transactions and the planned steps; change nothing
    #[arg(long)]
    dry_run: bool,
    /// Do not ask for confirmation
    #[arg(short, long)]
    yes: bool,
}

pub(super) async fn run(reach: &Reach, args: Args) -> Done {
    let (managers, mut approved) = (reach.managers()?, None);
    loop {
        if let Some(exit_code) = request((reach, &managers), &args, &mut approved).await? {
            return Ok(exit_code);
        }
    }
}

/// Asks for the rejoin, and follows it. `None`: the server is quarantined now, so its plan has changed. `approved` holds the
/// transactions that the operator has agreed to discard.
async fn request(
    (reach, managers): (&Reach, &Managers),
    args: &Args,
    approved: &mut Option<String>,
) -> Result<Option<u8>, Failure> {
    let mut ask = RejoinRequest {
        caller: caller(),
        cluster: args.cluster.clone(),
        server: args.server.clone(),
        discard_proved: args.discard_proved,
        discard_all: args.discard_all,
        dry_run: true,
        extra: String::new(),
    };
    let question = |mut there: AdminClient<Channel>| {
        let ask = ask.clone();
        async move { there.rejoin(ask).await }
    };
    let mut plan: RejoinDocument = read(&managers.ask(question).await?)?;
    // A server that has just started is still being examined.
    for _ in 0..SAVING_LOOKS {
        if args.dry_run || !plan.refusals.iter().any(|it| it == NOT_SAVED_YET) {
            break;
        }
        tokio::time::sleep(LOOK).await;
        plan = read(&managers.ask(question).await?)?;
    }
    print!("{}", print::rejoin(&plan, Paint::of_stdout()));
    if args.dry_run || !plan.refusals.is_empty() {
        return Ok(Some(u8::from(!plan.refusals.is_empty())));
    }
    let is_saved = plan.extra.as_ref().map(|it| it.saved.is_some());
    let mut saved = plan.extra.as_ref().and_then(|it| it.saved.clone());
    let extra = plan.extra.map(|extra| extra.gtids.set);
    if (extra.is_some() && extra != *approved
        || extra.is_none() && plan.rebuilds && stdin().is_terminal())
        && !args.yes
    {
        if !stdin().is_terminal() {
            let text = "standard input is not a terminal, so confirm with --yes; nothing was done";
            return Err(Failure::usage(text));
        }
        let act = match extra {
            Some(_) => "discard the errant transactions and rebuild",
            None => "replace all data of",
        };
        ask_for_name(&args.server, act)?;
    }
    ask.dry_run = false;
    approved.clone_from(&extra);
    ask.extra = extra.unwrap_or_default();
    if plan.rebuilds {
        let discard = if args.discard_all { Discard::All } else { Discard::Proved };
        let kind = Kind::Rebuild {
            server: args.server.as_str().into(),
            discard,
            extra: ask.extra.parse().map_err(Failure::refused)?,
        };
        println!("the rejoin has started; it continues even if you stop this command");
        let argument = job::argument(&kind)?;
        // The transactions of a running replica are saved only during the routine.
        let watch = async {
            while saved.is_none() && is_saved.is_some() {
                tokio::time::sleep(LOOK / 4).await;
                saved = saved_copy(managers, args).await;
            }
            std::future::pending::<()>().await;
        };
        tokio::select! {
            done = Job::routine(reach, &args.cluster, &argument).run(job::say) => drop(done?),
            () = watch => {}
        }
        if let Some(saved) = saved {
            println!("its discarded transactions are saved {}", safe(&saved.place()));
        }
        println!("{} is a replica again", args.server);
        return Ok(Some(0));
    }
    let there = managers.any().await?;
    let done: RejoinDocument = read(&tell(there, ask, AdminClient::rejoin).await?)?;
    if !done.refusals.is_empty() {
        print!("{}", print::rejoin(&done, Paint::of_stdout()));
        return Ok(Some(1));
    }
    match is_saved {
        Some(false) => println!(
            "{} is quarantined; its rebuild starts once its errant transactions are saved",
            args.server
        ),
        Some(true) | None => {
            println!("the rejoin has started; it continues even if you stop this command")
        }
    }
    Ok(follow(managers, args, is_saved).await?.then_some(0))
}

async fn saved_copy(managers: &Managers, args: &Args) -> Option<SavedDocument> {
    let cluster = super::stored::status(managers, &args.cluster).await.ok()?;
    cluster.servers.into_iter().find(|it| it.name == args.server)?.extra?.saved
}

/// Prints each change. Returns whether the server has become a replica. Otherwise it is quarantined, and needs a new request.
/// `is_saved` is about the errant transactions at the time of the request; `None`: none were known.
async fn follow(managers: &Managers, args: &Args, is_saved: Option<bool>) -> Result<bool, Failure> {
    let (mut told, mut idle, mut stuck) = (String::new(), 0, 0);
    loop {
        let ask = StatusRequest { caller: caller(), cluster: args.cluster.clone() };
        let question = |mut there: AdminClient<Channel>| {
            let ask = ask.clone();
            async move { there.status(ask).await }
        };
        let seen: StatusDocument = read(&managers.ask(question).await?)?;
        let cluster = seen.clusters.first();
        let servers = cluster.map(|cluster| &cluster.servers[..]).unwrap_or_default();
        let server = servers.iter().find(|server| server.name == args.server);
        let Some((cluster, server)) = cluster.zip(server) else {
            return Err(Failure::refused(format!(
                "{} is no longer in the cluster configuration",
                args.server
            )));
        };
        let steps = cluster.repairs.iter().filter(|step| step.target == args.server);
        let steps: Vec<String> = steps.map(print::step).collect();
        let now = format!(
            "{} (role {}, {}): {}",
            server.name,
            server.role,
            server.state,
            steps.join("; ")
        );
        if now != told {
            println!("{}", safe(now.trim_end_matches([':', ' '])));
            told = now;
        }
        let is_busy =
            cluster.repairs.iter().any(|it| it.target == args.server && it.state == "running");
        let allows_copy = args.discard_proved || args.discard_all;
        let obstacle = cluster
            .problems
            .iter()
            .map(|it| &it.reason)
            .find(|it| it.is(Reason::CannotFollow) && it.server.as_ref() == Some(&args.server));
        if let Some(obstacle) = obstacle.filter(|_| !allows_copy && !is_busy) {
            return Err(Failure::refused(format!("{}\n{}", obstacle.sentence, obstacle.remedy)));
        }
        let problem = |code, about: Option<&String>| {
            let mut all = cluster.problems.iter().map(|it| &it.reason);
            all.find(|it| it.is(code) && it.server.as_ref() == about)
        };
        let is_started = problem(Reason::ServerUnreachable, Some(&args.server)).is_none();
        let of_host =
            || problem(Reason::HostUnreachable, Some(&args.server)).filter(|_| !is_started);
        let standstill =
            problem(Reason::Unhealed, Some(&args.server)).or_else(of_host).or_else(|| {
                let is_awaited = is_started && cluster.attempt.is_none();
                problem(Reason::PrimaryDown, cluster.primary.as_ref()).filter(|_| is_awaited)
            });
        stuck = if standstill.is_some() { stuck + 1 } else { 0 };
        if let Some(it) = standstill.filter(|_| stuck > IDLE_LOOKS) {
            return Err(Failure::refused(format!(
                "{} is not a replica yet: {}\n{}\nThe managers keep the request, and go on when they can.",
                args.server, it.sentence, it.remedy
            )));
        }
        idle = if is_busy || server.is(Role::Former) { 0 } else { idle + 1 };
        let is_examined =
            server.extra.as_ref().is_some_and(|it| it.saved.is_some() || idle > IDLE_LOOKS);
        if is_examined && is_saved != Some(true) {
            return Ok(false);
        }
        if server.is(Role::Replica) && is_saved != Some(false) {
            return Ok(true);
        }
        if server.is(Role::Replica) && idle > IDLE_LOOKS {
            return Err(Failure::refused(format!(
                "{} is a replica again, and was not rebuilt; see conclave status",
                args.server
            )));
        }
        tokio::time::sleep(LOOK).await;
    }
}
