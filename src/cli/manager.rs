//! `conclave manager`.

mod check;

use std::path::{Path, PathBuf};

use tracing_subscriber::EnvFilter;

use super::{Done, Failure, Start};
use crate::{
    config::{self, ManagerConfig, manager::LogFormat},
    input::visible,
};

/// Run a manager on this host
///
/// Run one manager on each manager host. It logs to standard error, stops on SIGTERM, and reads its
/// secrets and certificates again on SIGHUP. Killing it loses no data. A new manager does nothing
/// until you run conclave group init or add it to a group.
#[derive(Debug, clap::Args)]
#[command(
    verbatim_doc_comment,
    after_help = "\
Examples:
  conclave manager --config /etc/conclave/manager.toml
  conclave manager --config /etc/conclave/manager.toml --check

The sample manager.toml shows every key."
)]
pub struct Args {
    /// This manager's configuration file
    #[arg(long, value_name = "FILE")]
    config: PathBuf,
    /// Check the configuration, secrets, certificates, ports and data directory; do not start
    #[arg(long)]
    check: bool,
}

pub(super) async fn run(args: Args, start: Start) -> Done {
    let loaded = config::load_with_notes(&args.config, ManagerConfig::parse);
    let (config, notes) = loaded.map_err(Failure::refused)?;
    if args.check {
        return report(&args.config, &config, &notes);
    }
    log(&config.log_level, config.log_format)?;
    notes.iter().for_each(|note| tracing::warn!("{note}"));
    start(config).await.map_err(|error| Failure::refused(format!("{error:#}")))?;
    Ok(0)
}

fn report(file: &Path, config: &ManagerConfig, notes: &[String]) -> Done {
    let found = check::run(config);
    notes.iter().chain(&found.notes).for_each(|note| println!("note: {}", visible(note)));
    let (id, file) = (config.id.0, file.display());
    if found.faults.is_empty() {
        println!("manager {id} can start with {file}");
        return Ok(0);
    }
    let faults: String = found.faults.iter().map(|it| format!("\n  {}", visible(it))).collect();
    Err(Failure::refused(format!("manager {id} cannot start with {file}:{faults}")))
}

/// Begins the log of a process that goes on until it is told to stop.
pub(super) fn log(level: &str, format: LogFormat) -> Result<(), Failure> {
    // The libraries' own logs are for their developers; whoever wants one names it.
    let quiet = ["openraft", "sled"].into_iter().filter(|name| !level.contains(name));
    let quiet: String = quiet.map(|name| format!(",{name}=off")).collect();
    let level = format!("{level}{quiet}");
    let filter = EnvFilter::try_new(level).map_err(Failure::refused)?;
    let log = tracing_subscriber::fmt()
        .with_env_filter(filter)
        .with_writer(|| crate::api::text::SafeLog(std::io::stderr()))
        .with_ansi(false);
    let started = match format {
        LogFormat::Text => log.with_ansi(false).try_init(),
        LogFormat::Json => log.json().try_init(),
    };
    started.map_err(|error| Failure::refused(format!("start the log: {error}")))
}
