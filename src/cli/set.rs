//! `conclave set`.

use super::{Done, Failure, job::Job, reach::Reach, stored};
use crate::{
    api::{pb::JobKind, text::safe},
    config::{difference, setting},
};

/// Change one setting of a cluster
///
/// The keys are those of conclave cluster show. A key of [policy] needs no prefix, and a server's key
/// is server.NAME.KEY. An empty value restores the default. The managers check the change as in
/// conclave cluster apply. A later apply of an older cluster file keeps the change.
#[derive(Debug, clap::Args)]
#[command(
    verbatim_doc_comment,
    after_help = "\
Examples:
  conclave set app1 heal=true
  conclave set app1 server.db3.promotion=never --dry-run
  conclave set app1 last_failover_minutes="
)]
pub struct Args {
    /// Cluster name
    cluster: String,
    /// The key and its new value; several change together
    #[arg(value_name = "KEY=VALUE", required = true)]
    settings: Vec<String>,
    /// Show the differences; change nothing
    #[arg(long)]
    dry_run: bool,
}

pub(super) async fn run(reach: &Reach, args: Args) -> Done {
    let shown = stored::configuration(reach, &args.cluster).await?;
    let changed = setting::change(&shown.definition, &args.settings)
        .map_err(|why| Failure::usage(format!("nothing was changed: {why}")))?;
    let lines = difference::between(&shown.definition, &changed);
    lines.iter().for_each(|line| println!("  {}", safe(line)));
    if lines.is_empty() {
        println!("cluster {} has this setting already", args.cluster);
        return Ok(0);
    }
    if !args.dry_run {
        return stored::send(reach, &changed, Some(shown.version)).await;
    }
    let argument = &serde_json::to_string(&(&changed, shown.version)).map_err(Failure::refused)?;
    let plan = Job { argument, ..Job::new(reach, &args.cluster, JobKind::Apply) }.plan().await?;
    plan.notes.iter().for_each(|note| println!("note: {}", safe(note)));
    println!("nothing was changed");
    Ok(0)
}
