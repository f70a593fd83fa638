//! `conclave cluster restart` and `conclave switchover --rolling`: maintenance on one server at a time, the primary last. The
//! managers run the routine, and this command does only the operator's own work.

use std::io::{Write, stdin, stdout};

use conclave_core::model::{ClusterDefinition, Millis, Switchover, routine::Kind};

use super::{
    Done, Failure,
    job::{self, Job},
    reach::Reach,
    stored,
};
use crate::api::pb::JobKind;

/// Restart or patch every server in turn, with a command of yours
///
/// For each replica: drain it, run the command, and wait until it has caught up. Then switch over, and
/// do the same for the old primary. The command runs on this host in sh, with the variables
/// CONCLAVE_CLUSTER, CONCLAVE_SERVER, CONCLAVE_HOST and CONCLAVE_PORT. It must leave mysqld running.
/// If it fails, that server stays drained, and no other server is touched.
///
/// In quorum mode systemctl stop kills MySQL before 8.0.27, and a newer release may refuse data that needs
/// crash recovery. Before a package upgrade of such a server, the command must run mysqladmin shutdown.
#[derive(Debug, clap::Args)]
#[command(
    verbatim_doc_comment,
    after_help = "\
Examples:
  conclave cluster restart app1 --command 'ssh root@$CONCLAVE_HOST systemctl restart mysql' --dry-run
  conclave cluster restart app1 --command ./patch-host.sh --yes"
)]
pub struct Args {
    /// Cluster name
    cluster: String,
    /// The command for each server
    #[arg(long)]
    command: String,
    /// The longest wait for a server to catch up after the command
    #[arg(long, value_name = "SECONDS", default_value_t = 1800)]
    wait: u64,
    /// Kill long transactions and statements in the switchover, instead of refusing it
    #[arg(long)]
    cut: bool,
    /// Go on with a restart whose terminal was closed; its command must have ended
    #[arg(long, conflicts_with = "dry_run")]
    resume: bool,
    /// Show the order and the consequences; change nothing
    #[arg(long)]
    dry_run: bool,
    /// Do not ask for confirmation
    #[arg(short, long)]
    yes: bool,
}

fn request(deadline_ms: Millis, cuts: bool, wait_s: u64) -> Result<String, Failure> {
    job::argument(&Kind::Restart {
        switchover: Switchover { deadline_ms, leaves_old: true, cuts, long_s: None },
        wait_s,
    })
}

pub(super) async fn restart(reach: &Reach, args: Args) -> Done {
    let argument = request(Switchover::DEADLINE, args.cut, args.wait)?;
    let job = match args.resume {
        true => Job::new(reach, &args.cluster, JobKind::Show),
        false => Job::routine(reach, &args.cluster, &argument),
    };
    if args.dry_run {
        return job.show().await.map(|_| 0);
    }
    if !args.yes && !args.resume {
        job.show().await?;
    }
    job::confirm(args.yes, &args.cluster, "restart every server of")?;
    let definition = stored::configuration(reach, &args.cluster).await?.definition;
    run(job, |name| run_command(&args.command, &definition, name)).await
}

/// The operator works on each server by hand.
pub(super) async fn by_hand(
    reach: &Reach,
    cluster: &str,
    (deadline_ms, cuts): (u64, bool),
    is_dry: bool,
) -> Done {
    let argument = request(Millis(deadline_ms), cuts, u64::MAX)?;
    let job = Job::routine(reach, cluster, &argument);
    if is_dry { job.show().await.map(|_| 0) } else { run(job, hand_over).await }
}

async fn run(job: Job<'_>, work: impl Fn(&str) -> bool) -> Done {
    let first = job.start().await?;
    if job.kind == JobKind::Show
        && (first.is_over || first.routine.as_ref().is_none_or(|it| it.kind != "cluster_restart"))
    {
        return Err(Failure::refused(format!(
            "no restart of {} is running; leave --resume out",
            job.cluster
        )));
    }
    let last = job.follow(job::end(first, job::say)?, job::say, |name| Some(work(name))).await?;
    job::end(last, |_| ())?;
    println!("{}: maintenance is complete on all servers", job.cluster);
    Ok(0)
}

/// Whether the user's command has succeeded.
fn run_command(command: &str, definition: &ClusterDefinition, name: &str) -> bool {
    let Some(server) = definition.server(&name.into()) else { return false };
    let variables = [
        ("CLUSTER", definition.name.as_str()),
        ("SERVER", name),
        ("HOST", &server.host),
        ("PORT", &server.port.to_string()),
    ];
    println!("{name}: running the command");
    match std::process::Command::new("sh")
        .args(["-c", command])
        .envs(variables.map(|(key, value)| (format!("CONCLAVE_{key}"), value)))
        .status()
    {
        Ok(status) if status.success() => return true,
        Ok(status) => println!("{name}: the command has failed ({status})"),
        Err(error) => println!("{name}: cannot run sh: {error}"),
    }
    false
}

/// Whether the operator wants to go on.
fn hand_over(name: &str) -> bool {
    print!(
        "{name} is drained. Do your maintenance, then press Enter when mysqld is running (q stops here): "
    );
    let mut line = String::new();
    let read = stdout().flush().and_then(|()| stdin().read_line(&mut line));
    read.is_ok_and(|it| it > 0) && !line.trim().eq_ignore_ascii_case("q")
}
