//! `conclave uninstall`.

use std::{fs, path::PathBuf};

use conclave_core::model::ClusterName;

use super::{
    Hosts,
    files::{self, Request},
    host_of,
};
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
/// SSH login, and deletes its configuration, keys and data. Replication keeps running, without
/// failover. A proxy needs the managers, so the command is refused while one runs. The command also deletes
/// this group's files of conclave init in the present directory. It lists everything that stays.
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
        args.hosts.pack(reach, &manager.addr).map_err(super::or_without_ssh(
            "run `conclave cluster remove NAME --purge` for each cluster. Then stop the managers, and delete their files. Keep the \
             folder errant in their data directories if you need its transactions.",
        ))?;
        println!(
            "would: stop manager {id} on {}, and delete its configuration, keys and data",
            host_of(&manager.addr)
        );
    }
    let folders = init_folders(reach, export.state.clusters.keys());
    for (folder, _) in &folders {
        println!(
            "would: delete the keys, the bundles and the cluster file in {}",
            folder.display()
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
    for (folder, files) in folders.iter().filter(|_| failures.is_empty()) {
        files.iter().for_each(|it| drop(fs::remove_file(it)));
        if fs::remove_dir(folder.join("tls")).and(fs::remove_dir(folder)).is_err() {
            println!("note: {} stays, because it has other files too", folder.display());
        }
    }
    println!(
        "Now remove the package from each host (apt-get purge conclave). Delete your backups, and any other folder of conclave init."
    );
    if failures.is_empty() { Ok(0) } else { Err(crate::cli::Failure::refused(failures.join("\n"))) }
}

/// The folders of `conclave init` in the present directory that have this group's CA, each with the files that init has written.
/// A later `conclave init` refuses such a folder.
fn init_folders<'a>(
    reach: &Reach,
    clusters: impl Iterator<Item = &'a ClusterName>,
) -> Vec<(PathBuf, Vec<PathBuf>)> {
    let ours = reach.managers().ok().and_then(|it| fs::read(it.ca?).ok());
    let of_cluster = |name: &ClusterName| {
        let folder = PathBuf::from(format!("conclave-{name}"));
        let theirs = fs::read(folder.join("tls/ca.pem")).ok();
        theirs.filter(|it| Some(it) == ours.as_ref())?;
        let named = [
            &format!("{name}.toml"),
            "client.toml",
            "admin.toml",
            "id_ed25519",
            "id_ed25519.pub",
            "id_ecdsa",
            "id_ecdsa.pub",
        ]
        .map(|it| folder.join(it));
        let mut all = files::walk(&folder);
        all.retain(|it| {
            named.contains(it)
                || it.starts_with(folder.join("tls"))
                || it.extension().is_some_and(|end| end == "bundle")
        });
        Some((folder, all))
    };
    clusters.filter_map(of_cluster).collect()
}
