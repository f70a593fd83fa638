//! `conclave cluster`: its subcommands, and `apply`, `list`, `show` and `remove` themselves.

use std::path::{Path, PathBuf};

use clap::Subcommand;

use super::{
    Done, Failure, Output, import,
    job::{self, Job},
    print::{self, Paint},
    reach::{Reach, caller, print_json, read, tell},
    stored::{self, has_cluster, send_with},
};
use crate::{
    api::{
        advice,
        document::{ClusterListDocument, ClusterShowDocument},
        pb::{
            ClusterApplyRequest, ClusterListRequest, ClusterRequest, JobKind,
            admin_client::AdminClient,
        },
    },
    config,
};

#[derive(Debug, Subcommand)]
pub enum Command {
    /// Add a cluster, or change its configuration
    ///
    /// The command checks the whole file first, and lists all its mistakes. Applying a file never
    /// changes the primary. The managers refuse a change that would make a failover unsafe, such as
    /// removing the primary or a semi-sync replica that they rely on.
    ///
    /// The command prints each difference. The changes of other commands, such as conclave set,
    /// cluster harden and server add, stay unless you have edited the same key in the file.
    #[command(
        verbatim_doc_comment,
        after_help = "\
Examples:
  conclave cluster apply app1.toml
  conclave cluster apply app1.toml --dry-run     show the differences; change nothing
  conclave cluster apply app1.toml --check       check the file; contact no manager
  conclave cluster apply app1.toml --replaces 3  apply only if the current version is 3
  conclave cluster apply --conf /etc/masterha/app1.cnf
                                                 read MHA's file and compare the modes
  conclave cluster apply --conf /etc/masterha/app1.cnf --mode best_effort --check

A file begins like this; the sample app1.toml shows every key:
  name = \"app1\"
  mode = \"quorum\"            # or \"fenced\" or \"best_effort\"; omit it for an explanation
  admin_account = \"conclave\""
    )]
    Apply {
        /// The cluster's configuration file
        #[arg(required_unless_present = "conf")]
        file: Option<PathBuf>,
        /// Check the file, and change nothing
        #[arg(long)]
        check: bool,
        /// Show the differences from the current configuration, and change nothing
        #[arg(long)]
        dry_run: bool,
        /// Also undo the changes that other commands have made, if the file lacks them
        #[arg(long, conflicts_with = "conf")]
        overwrite: bool,
        /// Refuse unless this is the current version of the configuration
        #[arg(long, value_name = "VERSION")]
        replaces: Option<u64>,
        #[command(flatten)]
        import: import::Args,
    },
    /// List the clusters
    List {
        /// Output format
        #[arg(short, long, value_enum, default_value_t)]
        output: Output,
    },
    /// Print a cluster's current configuration, in the format that apply reads
    Show {
        /// The cluster
        cluster: String,
        /// Output format
        #[arg(short, long, value_enum, default_value_t)]
        output: Output,
    },
    Harden(super::harden::Args),
    Protect(super::init::ProtectArgs),
    Adopt(super::intervene::AdoptArgs),
    Restart(super::rolling::Args),
    RotatePasswords(super::passwords::Args),
    TakeOver(super::takeover::Args),
    EndInterval(super::intervene::EndIntervalArgs),
    /// Stop managing a cluster
    ///
    /// Without --purge, its servers are not changed. With --purge, the leader also undoes Conclave's
    /// changes on the servers and hosts. Replication keeps running. A proxy needs the managers, so
    /// --purge is refused while one runs.
    #[command(verbatim_doc_comment)]
    Remove {
        /// The cluster
        cluster: String,
        /// Also remove the managers' account, schema, settings, files and SSH key
        #[arg(long)]
        purge: bool,
        /// Show the steps; change nothing
        #[arg(long)]
        dry_run: bool,
        /// Do not ask for confirmation
        #[arg(short, long)]
        yes: bool,
    },
}

pub(super) async fn run(reach: &Reach, command: Command) -> Done {
    match command {
        Command::Apply { file: Some(file), check, dry_run, overwrite, replaces, import: _ } => {
            let terms = ClusterApplyRequest {
                replaces,
                overwrite,
                based_on: shown_version(&file),
                is_file: true,
                ..Default::default()
            };
            apply(reach, &file, (check, dry_run), terms).await
        }
        Command::Apply { file: None, check, dry_run, replaces, import, .. } => {
            let Some(made) = import::run(&import, check || dry_run).await? else { return Ok(0) };
            let terms = ClusterApplyRequest { replaces, is_file: true, ..Default::default() };
            send_with(reach, &made.definition, terms).await?;
            print!("{}", made.then);
            Ok(0)
        }
        Command::List { output } => list(reach, output).await,
        Command::Show { cluster, output } => show(reach, cluster, output).await,
        Command::Harden(args) => super::harden::run(reach, args).await,
        Command::Protect(args) => super::init::protect(reach, args).await,
        Command::Adopt(args) => super::intervene::adopt(reach, args).await,
        Command::TakeOver(args) => super::takeover::run(reach, args).await,
        Command::EndInterval(args) => super::intervene::end_interval(reach, args).await,
        Command::Restart(args) => super::rolling::restart(reach, args).await,
        Command::RotatePasswords(args) => super::passwords::run(reach, args).await,
        Command::Remove { cluster, purge: false, dry_run, yes } => {
            remove(reach, cluster, dry_run, yes).await
        }
        Command::Remove { cluster, purge: true, dry_run, yes } => {
            if dry_run || !yes {
                Job::new(reach, &cluster, JobKind::Purge).show().await?;
            }
            if !dry_run {
                job::confirm(yes, &cluster, "remove Conclave from")?;
                purge(reach, &cluster).await?;
            }
            Ok(0)
        }
    }
}

/// The version in the first line of a file that `conclave cluster show` has written. A pipe can be read only once.
fn shown_version(file: &Path) -> Option<u64> {
    let text = file
        .is_file()
        .then(|| crate::input::read_text(file, crate::input::Limit::Config).ok())??;
    text.lines().next()?.strip_prefix("# version ")?.trim().parse().ok()
}

async fn apply(
    reach: &Reach,
    file: &Path,
    (check, dry_run): (bool, bool),
    terms: ClusterApplyRequest,
) -> Done {
    let loaded = config::load_with_notes(file, config::cluster::parse);
    let (definition, notes) = loaded.map_err(Failure::refused)?;
    notes.iter().for_each(|note| println!("note: {note}"));
    let name = &definition.name;
    if check {
        for warning in advice::on_definition(&definition) {
            println!("note: {}", crate::api::text::safe(&warning));
        }
        println!(
            "{} is a valid configuration of cluster {name}; nothing was applied",
            file.display()
        );
        return Ok(0);
    }
    let known = if terms.overwrite { u64::MAX } else { terms.based_on.unwrap_or(0) };
    let argument = &serde_json::to_string(&(&definition, known)).map_err(Failure::refused)?;
    let plan = Job { argument, ..Job::new(reach, name.as_str(), JobKind::Apply) }.plan().await;
    plan.iter()
        .flat_map(|it| &it.lines)
        .for_each(|line| println!("  {}", crate::api::text::safe(line)));
    if !dry_run {
        return send_with(reach, &definition, terms).await;
    }
    match plan {
        Ok(plan) => {
            plan.notes.iter().for_each(|note| println!("note: {}", crate::api::text::safe(note)));
            println!("cluster {name}: {} difference(s); nothing was applied", plan.lines.len());
        }
        Err(failure) if has_cluster(reach, name.as_str()).await? => return Err(failure),
        Err(_) => {
            stored::need_majority(reach).await?;
            println!("cluster {name} would be added; nothing was applied");
        }
    }
    Ok(0)
}

async fn list(reach: &Reach, output: Output) -> Done {
    let document = reach
        .managers()?
        .ask(|mut there| async move {
            there.cluster_list(ClusterListRequest { caller: caller() }).await
        })
        .await?;
    match output {
        Output::Json => print_json(&document),
        Output::Table => {
            let list: ClusterListDocument = read(&document)?;
            print!("{}", print::list(&list, Paint::of_stdout()));
        }
    }
    Ok(0)
}

async fn show(reach: &Reach, cluster: String, output: Output) -> Done {
    let ask = ClusterRequest { caller: caller(), cluster };
    let document = reach
        .managers()?
        .ask(|mut there| {
            let ask = ask.clone();
            async move { there.cluster_show(ask).await }
        })
        .await?;
    match output {
        Output::Json => print_json(&document),
        Output::Table => {
            let shown: ClusterShowDocument = read(&document)?;
            println!("# version {}", shown.version);
            print!(
                "{}",
                crate::api::text::safe_lines(&config::cluster::to_toml(&shown.definition))
            );
        }
    }
    Ok(0)
}

pub(super) async fn purge(reach: &Reach, cluster: &str) -> Result<(), Failure> {
    Job::new(reach, cluster, JobKind::Purge).run(job::say).await?;
    println!(
        "Conclave is removed from the servers of {cluster}, apart from any failed step above."
    );
    Ok(())
}

async fn remove(reach: &Reach, cluster: String, dry_run: bool, yes: bool) -> Done {
    let managers = reach.managers()?;
    let mut stays = "The managers' account, schema, SSH key and settings stay on the servers. After conclave cluster harden, each server \
        boots read-only, and commits wait without a limit for a replica. --purge undoes all that.".to_owned();
    let found = stored::configuration(reach, &cluster).await;
    if found.as_ref().is_ok_and(|it| !it.definition.policy.witnesses.is_empty()) {
        stays += " The witnesses keep their copies of the binlog, and commits keep waiting for them. To end that, first \
            remove them from the cluster file.";
    }
    let proxies =
        stored::status(&managers, &cluster).await.map(|it| it.proxies).unwrap_or_default();
    if !proxies.is_empty() {
        let names: Vec<&str> = proxies.iter().map(|it| it.name.as_str()).collect();
        let sessions: u64 = proxies.iter().map(|it| it.writers + it.readers).sum();
        stays += &format!(
            " The proxies {} lose their managers, and may then end their {sessions} session(s). Point their applications at the primary first.",
            crate::api::text::safe(&names.join(", "))
        );
    }
    if dry_run {
        found?;
        stored::need_majority(reach).await?;
        println!(
            "would: stop managing {cluster}; no failover would happen from then on\nnote: {stays}"
        );
        return Ok(0);
    }
    println!("note: {stays}");
    job::confirm(yes, &cluster, "stop managing")?;
    let there = managers.any().await?;
    let ask = ClusterRequest { caller: caller(), cluster: cluster.clone() };
    tell(there, ask, AdminClient::cluster_remove).await?;
    println!(
        "cluster {cluster} is removed. Its servers keep running, without monitoring or failover"
    );
    Ok(0)
}
