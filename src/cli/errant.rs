//! `conclave errant`.

use std::path::PathBuf;

use super::{
    Done, Failure, Output, compat,
    reach::{Reach, caller, read, tell},
};
use crate::api::{
    errant::{self, ErrantDocument, ErrantServer},
    pb::{ErrantRequest, admin_client::AdminClient},
};
use conclave_core::model::GtidSet;

/// Show errant transactions with their statements, and resolve them
///
/// An errant transaction was executed on a replica and is missing on the primary.
/// --inject-empty commits an empty transaction with each errant GTID on the primary. The GTID sets
/// are then equal, and the replica keeps the data that those transactions changed.
/// MariaDB has no empty transactions. There the managers record the GTIDs as accepted instead.
///
/// Exit codes: 0 none are left, or the dry run would work; 1 some are left, or a replica was not asked.
#[derive(Debug, clap::Args)]
#[command(
    verbatim_doc_comment,
    after_help = "\
Examples:
  conclave errant app1                              list them
  conclave errant app1 --inject-empty               dry run
  conclave errant app1 --server db3 --inject-empty --yes
  conclave errant --conf /etc/app1.cnf              with an MHA file, and without managers
  conclave errant --saved FOLDER                    on a manager: read a copy that it has saved"
)]
pub struct Args {
    /// The cluster
    #[arg(required_unless_present_any = ["conf", "saved"], conflicts_with = "conf")]
    cluster: Option<String>,
    /// Ask the servers of this MHA file directly
    #[arg(long, value_name = "FILE")]
    conf: Option<PathBuf>,
    /// MHA's global file [default: /etc/masterha_default.cnf]
    #[arg(long, value_name = "FILE", requires = "conf")]
    global_conf: Option<PathBuf>,
    /// List the transactions in a folder that a manager has saved; ask no server
    #[arg(long, value_name = "FOLDER", conflicts_with_all = ["cluster", "conf", "server", "inject_empty"])]
    saved: Option<PathBuf>,
    /// Only this replica
    #[arg(long)]
    server: Option<String>,
    /// Commit empty transactions on the primary; a dry run without --yes
    #[arg(long)]
    inject_empty: bool,
    /// Change nothing, even with --yes
    #[arg(long)]
    dry_run: bool,
    /// Commit them
    #[arg(short, long, requires = "inject_empty")]
    yes: bool,
    /// How to print the result
    #[arg(long, short, value_enum, default_value_t)]
    output: Output,
}

pub(super) async fn run(reach: &Reach, mut args: Args) -> Done {
    args.yes &= !args.dry_run;
    if let Some(path) = &args.saved {
        return show_saved(&errant::of_saved(path).map_err(Failure::refused)?, args.output);
    }
    let direct = match &args.conf {
        Some(conf) => Some(compat::cluster_of(conf, args.global_conf.as_deref()).await?),
        None => None,
    };
    let ask = async |inject: String| -> Result<ErrantDocument, Failure> {
        let (cluster, server) =
            (args.cluster.clone().unwrap_or_default(), args.server.clone().unwrap_or_default());
        let ask = ErrantRequest { caller: caller(), cluster, server, inject };
        match &direct {
            Some((mysql, cluster)) => {
                errant::answer(mysql, cluster, &ask).await.map_err(Failure::refused)
            }
            None => read(&tell(reach.managers()?.any().await?, ask, AdminClient::errant).await?),
        }
    };
    let mut found = ask(String::new()).await?;
    if direct.is_some() && args.inject_empty && is_of_mariadb(&found) {
        found.refusals.push("on MariaDB only the managers can record them as accepted".into());
    }
    if args.yes && !found.gtids.is_empty() && found.refusals.is_empty() {
        let done = ask(found.gtids.clone()).await?;
        found = if done.is_injected { ErrantDocument { is_injected: true, ..found } } else { done };
    }
    match args.output {
        Output::Json => {
            println!("{}", serde_json::to_string_pretty(&found).map_err(Failure::refused)?)
        }
        Output::Table => print!("{}", text(&found, args.inject_empty)),
    }
    let is_resolved = found.gtids.is_empty() || args.inject_empty && found.refusals.is_empty();
    let are_all_asked = found.servers.iter().all(|server| server.count > 0);
    Ok(u8::from(!is_resolved || !are_all_asked))
}

fn show_saved(saved: &ErrantServer, output: Output) -> Done {
    match output {
        Output::Json => {
            println!("{}", serde_json::to_string_pretty(saved).map_err(Failure::refused)?)
        }
        Output::Table => {
            println!("{} has {} transaction(s): {}", saved.name, saved.count, saved.gtids);
            transactions(saved).iter().for_each(|line| println!("{line}"));
        }
    }
    Ok(0)
}

fn transactions(server: &ErrantServer) -> Vec<String> {
    let mut lines = Vec::new();
    for it in &server.transactions {
        lines.push(format!("  {} at {}:{}", it.gtid, it.file, it.position));
        lines.extend(it.statements.iter().map(|statement| format!("    {statement}")));
    }
    lines
}

fn is_of_mariadb(found: &ErrantDocument) -> bool {
    found.gtids.parse::<GtidSet>().is_ok_and(|set| !set.is_exact())
}

fn text(found: &ErrantDocument, is_asked: bool) -> String {
    let mut lines = Vec::new();
    for server in &found.servers {
        lines.push(match server.count {
            0 => format!("{} was not asked", server.name),
            _ if is_of_mariadb(found) => {
                format!("{} has errant transactions: {}", server.name, server.gtids)
            }
            count => format!("{} has {count} errant transaction(s): {}", server.name, server.gtids),
        });
        lines.extend(transactions(server));
        lines.extend(server.saved.iter().map(|it| format!("  saved {}", it.place())));
        lines.extend(
            (!server.purged.is_empty())
                .then(|| format!("  purged from its binary log: {}", server.purged)),
        );
        lines.extend(server.trouble.iter().map(|why| format!("  {why}")));
    }
    let (primary, gtids) = (&found.primary, &found.gtids);
    lines.extend(
        found.refusals.iter().map(|why| format!("Empty transactions cannot be injected: {why}.")),
    );
    lines.extend(match () {
        () if !found.refusals.is_empty() => None,
        () if gtids.is_empty() => Some(format!("No errant transactions were found in {}.", found.cluster)),
        () if found.is_injected && is_of_mariadb(found) => Some(format!("Recorded as accepted: {gtids}")),
        () if is_asked && is_of_mariadb(found) => Some(format!("Dry run: --yes would record these transactions as accepted: {gtids}\nThe replicas keep the data that these transactions changed.")),
        () if found.is_injected => Some(format!("Committed empty transactions on {primary}: {gtids}")),
        () if is_asked => Some(format!("Dry run: --yes would commit empty transactions on {primary}: {gtids}\nThe replicas keep the data that these transactions changed.")),
        () => Some("To resolve them, run this command with --inject-empty.".to_owned()),
    });
    lines.join("\n") + "\n"
}
