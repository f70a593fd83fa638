//! `conclave uninstall`.

use super::{Hosts, files::Request, host_of};
use crate::{
    api::{pb::JobKind, text::safe},
    cli::{
        Done, cluster,
        job::{self, Job},
        reach::Reach,
        rebuild,
    },
};

/// Remove Conclave from every cluster and from the managers' hosts
///
/// It runs conclave cluster remove --purge for each cluster. It then stops each manager over your own
/// SSH login, and deletes its configuration, keys and data. Replication and the applications keep
/// running, without failover. The command lists everything that stays.
///
/// Remove the witnesses from each cluster first. The command then stops their processes too.
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub struct Args {
    /// Show the steps and any reasons to refuse; change nothing
    #[arg(long)]
    dry_run: bool,
    /// Do not ask for confirmation
    #[arg(short, long)]
    yes: bool,
    #[command(flatten)]
    hosts: Hosts,
}

pub(in crate::cli) async fn run(reach: &Reach, args: Args) -> Done {
    let (export, _) = rebuild::fetch(reach).await?;
    for name in export.state.clusters.keys() {
        Job::new(reach, name.as_str(), JobKind::Purge).show().await?;
    }
    for (id, manager) in &export.managers {
        args.hosts.pack(reach, &manager.addr)?;
        println!(
            "would: stop manager {id} on {}, and delete its configuration, keys and data",
            host_of(&manager.addr)
        );
    }
    if args.dry_run {
        return Ok(0);
    }
    job::confirm(args.yes, "conclave", "end all failover and uninstall")?;
    println!();
    for name in export.state.clusters.keys() {
        cluster::purge(reach, name.as_str()).await?;
    }
    let mut failures = Vec::new();
    for (id, manager) in &export.managers {
        match args.hosts.ask(&manager.addr, &Request::Remove) {
            Ok(said) => {
                println!("manager {id} is stopped, and its files are deleted");
                said.lines().for_each(|line| {
                    println!("note: on {}, {}", host_of(&manager.addr), safe(line))
                });
            }
            Err(failure) => failures.push(failure.text),
        }
    }
    println!(
        "Now remove the package from each host (apt-get purge conclave). Delete your backups and the folders of conclave init."
    );
    if failures.is_empty() { Ok(0) } else { Err(crate::cli::Failure::refused(failures.join("\n"))) }
}
