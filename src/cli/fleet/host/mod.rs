//! `conclave host replace`.
//!
//! The command does what needs the operator's own SSH login or the CA's key, and skips each part that is done. A routine of each
//! cluster does the rest, and goes on without the command.

mod manager;
mod request;
mod witness;

use std::{path::PathBuf, time::Duration};

use conclave_core::{
    decide::rules::repair::routine::lost_servers,
    model::{
        ServerDefinition,
        replacement::Replacement,
        routine::{Kind, Routine},
    },
    ports::Place,
    state::ClusterState,
};
use tokio::time::{Instant, sleep};

use super::{Hosts, authority_dir, new_server, or_without_ssh};
use crate::{
    api::{document::job::JobDocument, text::safe},
    cli::{
        Done, Failure, init,
        job::{self, Job},
        reach::Reach,
        rebuild, stored,
        waits::POLL,
    },
};

/// The time in which the managers must log in to a new server that has their account and their SSH key.
const FIRST_LOGIN: Duration = Duration::from_secs(60);

#[derive(Debug, clap::Subcommand)]
pub enum Command {
    Replace(Args),
}

/// Replace a lost host, with its server, its manager, its witness and its guard
///
/// Install the package conclave on the new host. If the lost host had a server, also start an empty
/// mysqld of the primary's release there, with a binary log, GTIDs and a new server_id. Run the command
/// in the directory in which you ran conclave init, because it needs the CA's key. It uses your own
/// SSH login to the new host and to one manager's host.
///
/// The command refuses a host that answers, and copies data only to an empty server. In quorum mode it
/// locks the lost host's replication accounts. The managers go on if the command is stopped. Run it
/// again to finish the rest.
#[derive(Debug, clap::Args)]
#[command(
    verbatim_doc_comment,
    after_help = "\
Examples:
  conclave host replace db3                 the new host has the same name
  conclave host replace db3 --with db4"
)]
pub struct Args {
    /// The lost host, or the name of a server on it
    #[arg(value_name = "HOST")]
    lost: String,
    /// The new host [default: it has the lost host's name and address]
    #[arg(long, value_name = "HOST", value_parser = init::host)]
    with: Option<String>,
    /// The new server's name [default: the lost server's, or the new host's if that server was named after its host]
    #[arg(long, value_name = "SERVER")]
    name: Option<String>,
    /// The new host's failure domain [default: the lost host's]
    #[arg(long, value_parser = clap::builder::NonEmptyStringValueParser::new())]
    rack: Option<String>,
    /// Go on although the lost host may hold the only copy of acknowledged writes, or may take writes if it returns
    #[arg(long)]
    anyway: bool,
    /// The CA's folder [default: tls, or the one of conclave init]
    #[arg(long, default_value = "tls", hide_default_value = true)]
    dir: PathBuf,
    /// Show the steps and any reasons to refuse; change nothing
    #[arg(long)]
    dry_run: bool,
    /// Do not ask for confirmation
    #[arg(short, long)]
    yes: bool,
    #[command(flatten)]
    hosts: Hosts,
}

/// The work in one cluster.
struct Work<'a> {
    cluster: &'a ClusterState,
    /// The routine's request.
    argument: String,
    plan: JobDocument,
    /// The servers on the new host that the routine is yet to take.
    servers: Vec<Place>,
}

impl Work<'_> {
    fn job<'a>(&'a self, reach: &'a Reach) -> Job<'a> {
        Job::routine(reach, self.cluster.definition.name.as_str(), &self.argument)
    }
}

fn place(cluster: &ClusterState, server: ServerDefinition) -> Place {
    let admin_account = cluster.definition.admin_account_on(&server).clone();
    Place { cluster: cluster.definition.name.clone(), admin_account, server }
}

/// The cluster's last routine, if it had this request.
fn earlier<'a>(cluster: &'a ClusterState, request: &Replacement) -> Option<&'a Routine> {
    let last = cluster.routine.as_deref();
    last.filter(
        |it| matches!(&it.kind, Kind::Replace { request: it, .. } if it.has_hosts_of(request)),
    )
}

/// `None`: the lost host has no part in this cluster.
async fn plan<'a>(
    reach: &Reach,
    cluster: &'a ClusterState,
    (request, anyway): (&Replacement, bool),
) -> Result<Option<Work<'a>>, Failure> {
    let (lost, earlier) = (lost_servers(cluster, request), earlier(cluster, request));
    let mut witnesses = cluster.definition.policy.witnesses.iter();
    let has_witness = witnesses.any(|it| request.addresses.contains(&it.host));
    if lost.is_empty() && !has_witness && earlier.is_none() {
        return Ok(None);
    }
    let running = earlier.filter(|it| it.item().is_some());
    let new = || Kind::Replace { request: Box::new(request.clone()), anyway };
    let argument = job::argument(&running.map_or_else(new, |it| it.kind.clone()))?;
    let name = cluster.definition.name.as_str();
    let plan = job::end(Job::routine(reach, name, &argument).plan().await?, |_| {})?;
    let is_due = running.is_none() && !plan.lines.is_empty();
    let servers = lost.into_iter().filter(|_| is_due).map(|it| place(cluster, request.moved(it)));
    Ok(Some(Work { cluster, argument, servers: servers.collect(), plan }))
}

/// Lets the managers log in to the new servers and to their host.
async fn admit(
    reach: &Reach,
    (hosts, managers): (&Hosts, &[String]),
    work: &Work<'_>,
    is_dry: bool,
) -> Result<(), Failure> {
    for new in &work.servers {
        if work.plan.unseen.is_none() {
            init::admit_to_host(reach, new, is_dry).await?;
            continue;
        }
        let password = match new_server::local_password(reach, None, new).await? {
            Some(password) => password,
            None => {
                let way =
                    "create the managers' account on the new server, and repeat this command.";
                hosts.login(reach, managers, new).map_err(or_without_ssh(way))?.password.into()
            }
        };
        init::admit(reach, new, &password, is_dry).await?;
    }
    let until = Instant::now() + FIRST_LOGIN;
    let mut unseen = work.plan.unseen.clone().filter(|_| !is_dry);
    while let Some(why) = unseen {
        if Instant::now() > until {
            return Err(Failure::refused(format!(
                "the managers cannot log in to the new server: {why}"
            )));
        }
        sleep(POLL * 4).await;
        unseen = job::end(work.job(reach).plan().await?, |_| {})?.unseen;
    }
    Ok(())
}

pub(in crate::cli) async fn run(reach: &Reach, Command::Replace(args): Command) -> Done {
    let group = stored::group_status(&reach.managers()?, "").await?.group;
    if group.leader.is_none() {
        return Err(Failure::refused(
            "nothing was changed: the managers have no majority; start them, or see conclave group restore --help",
        ));
    }
    let (export, _) = rebuild::fetch(reach).await?;
    let (hosts, certificates) = (&args.hosts, &authority_dir(args.dir.clone()));
    let request = &request::of(&args, &export)?;
    let change = manager::Change::of(reach, (&group, &export.state), request).await?;
    let mut works = Vec::new();
    for cluster in export.state.clusters.values() {
        works.extend(plan(reach, cluster, (request, args.anyway)).await?);
    }
    let is_begun = works.iter().any(|it| earlier(it.cluster, request).is_some());
    if change.is_none() && !is_begun && works.iter().all(|it| it.plan.lines.is_empty()) {
        return Err(Failure::refused(format!(
            "nothing was changed: {} has no lost server, manager or witness; conclave status lists them",
            safe(&args.lost)
        )));
    }
    let managers = &manager::addresses(&group, change.as_ref());
    let clusters: Vec<&ClusterState> = works.iter().map(|it| it.cluster).collect();
    let witness = witness::Start::of(&clusters, request, managers).await;

    // Every check comes before the first change.
    let files = match &change {
        Some(change) => change.check(
            reach,
            hosts,
            (managers, certificates),
            witness.as_ref().map(|it| it.port),
        )?,
        None => None,
    };
    witness.iter().try_for_each(|it| it.check(reach, hosts, certificates))?;
    for work in &works {
        admit(reach, (hosts, managers), work, true).await?;
    }
    if args.dry_run || !args.yes {
        let mut lines = Vec::from_iter(change.iter().map(manager::Change::sentence));
        for Place { server, admin_account, .. } in works.iter().flat_map(|it| &it.servers) {
            lines.push(format!(
                "let the managers log in to {} and to its mysqld, as {admin_account}",
                server.host
            ));
        }
        lines.extend(witness.iter().map(|it| format!("start the witness on {}", it.host)));
        for Work { cluster, plan, .. } in &works {
            lines.extend(plan.lines.iter().map(|it| format!("{}: {it}", cluster.definition.name)));
        }
        for Work { cluster, servers, .. } in &works {
            let guarded =
                servers.iter().filter(|it| new_server::needs_guard(cluster, &it.server, managers));
            lines.extend(guarded.map(|it| format!("start the guard on {}", it.server.host)));
        }
        lines.iter().for_each(|it| println!("would: {}", safe(it)));
        works.iter().flat_map(|it| &it.plan.notes).for_each(|it| println!("note: {}", safe(it)));
    }
    if args.dry_run {
        return Ok(0);
    }
    job::confirm(args.yes, &args.lost, "replace")?;

    let replaced = async {
        for work in &works {
            admit(reach, (hosts, managers), work, false).await?;
        }
        if let Some(change) = &change {
            change.make(reach, hosts, files, (managers, certificates)).await?;
        }
        // A witness that ran before its routine began would look like the lost one.
        let mut begun = Vec::new();
        for work in &works {
            let progress = work.job(reach).start().await?;
            begun.push(if progress.is_over { job::end(progress, |_| {})? } else { progress });
        }
        witness.iter().try_for_each(|it| it.make(reach, hosts, certificates))?;
        for (work, progress) in works.iter().zip(begun) {
            job::end(work.job(reach).follow(progress, job::say, |_| None).await?, job::say)?;
        }
        Ok(())
    };
    replaced.await.map_err(|it: Failure| Failure {
        text: format!(
            "{}\nRemove the cause, and run this command again. It skips what is done.",
            it.text
        ),
        ..it
    })?;

    let (after, _) = rebuild::fetch(reach).await?;
    for Work { cluster, .. } in &works {
        let now = after.state.get(&cluster.definition.name).into_iter();
        let is_new = |it: &&ServerDefinition| {
            request.host.as_ref().map_or_else(|| request.concerns(it), |host| *host == it.host)
        };
        for server in now.flat_map(|it| &it.definition.servers).filter(is_new) {
            if new_server::needs_guard(cluster, server, managers) {
                hosts
                    .start_guard(reach, &place(cluster, server.clone()), (managers, certificates))
                    .await;
            }
        }
    }
    println!(
        "{} is replaced. Make a new backup with conclave group backup. The lost host's disk holds passwords and keys, so wipe it if it returns.",
        safe(&args.lost)
    );
    Ok(0)
}
