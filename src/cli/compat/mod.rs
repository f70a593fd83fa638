//! MHA's commands: this program, called as `masterha_manager` and so on.
//!
//! ```text
//!   masterha_check_status --conf=app1.cnf
//!     managers are known (environment, managers= in the file, client.toml)  ->  the group is asked
//!     none are                     ->  one process, as MHA did: alone.rs, and files of this host
//! ```
//! MHA's names, options, prompts, exit codes and log lines are an interface, because users' tools depend on them.
//!
//! This is the map of all code for MHA. The paths are under `src/`.
//!
//! | subject | place |
//! | --- | --- |
//! | the `masterha_*` commands | this folder; `manual.rs` lists each command with its options |
//! | the node tools, such as `purge_relay_logs` | `node.rs` here has their names, `cli/node` their options, and `node` their work |
//! | `app1.cnf` and `masterha_default.cnf` | `config/mha`: `ini.rs` parses, `parameter.rs` lists the keys, `edit.rs` adds and deletes a server |
//! | a `.cnf` file as a cluster | `config/mha/translate.rs`; `cli/import.rs` is `conclave cluster apply --conf` |
//! | the files in `manager_workdir` | `files.rs`, `health.rs` and `folder.rs` here |
//! | scripts, such as `master_ip_failover_script` | `MhaScript` in `core/model/hook.rs`; `adapters/hook/mha.rs` builds their arguments |
//! | the escapes in a script's password | `core/model/escape.rs` |
//! | the log's lines and the failover report | `story.rs` and `journal.rs` here; `api/mha.rs` |
//! | MHA's locks on the servers | `adapters/mysql/sentry.rs`; `run/rivals.rs` looks for a running MHA |

mod alone;
mod check;
mod conf_host;
mod faces;
mod files;
mod folder;
mod health;
mod host_keys;
mod journal;
mod links;
mod look;
mod manager;
mod manual;
mod node;
mod online;
mod options;
mod post;
mod secondary;
mod signals;
mod site;
mod status;
mod stop;
mod story;
mod switch;
mod talk;

use std::{path::Path, process::ExitCode};

use conclave_core::state::ClusterState;

pub(super) use links::Args as LinksArgs;
pub(super) use links::run as make_links;

use self::{journal::Journal, manual::Manual, options::Given};
use super::{Done, Failure, Start};
use crate::{adapters::mysql::MysqlPort, config::mha::Application};

/// MHA's version that this behaves as: others ask for it and want 0.54 or newer.
const VERSION: &str = "0.58";

/// A command of MHA's.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Name {
    Manager,
    MasterMonitor,
    MasterSwitch,
    CheckSsh,
    CheckRepl,
    CheckStatus,
    Stop,
    ConfHost,
    SecondaryCheck,
    SaveBinaryLogs,
    ApplyDiffRelayLogs,
    PurgeRelayLogs,
    FilterMysqlbinlog,
}

impl Name {
    const ALL: [Self; 13] = [
        Self::Manager,
        Self::MasterMonitor,
        Self::MasterSwitch,
        Self::CheckSsh,
        Self::CheckRepl,
        Self::CheckStatus,
        Self::Stop,
        Self::ConfHost,
        Self::SecondaryCheck,
        Self::SaveBinaryLogs,
        Self::ApplyDiffRelayLogs,
        Self::PurgeRelayLogs,
        Self::FilterMysqlbinlog,
    ];

    fn as_str(self) -> &'static str {
        match self {
            Self::Manager => "masterha_manager",
            Self::MasterMonitor => "masterha_master_monitor",
            Self::MasterSwitch => "masterha_master_switch",
            Self::CheckSsh => "masterha_check_ssh",
            Self::CheckRepl => "masterha_check_repl",
            Self::CheckStatus => "masterha_check_status",
            Self::Stop => "masterha_stop",
            Self::ConfHost => "masterha_conf_host",
            Self::SecondaryCheck => "masterha_secondary_check",
            Self::SaveBinaryLogs => "save_binary_logs",
            Self::ApplyDiffRelayLogs => "apply_diff_relay_logs",
            Self::PurgeRelayLogs => "purge_relay_logs",
            Self::FilterMysqlbinlog => "filter_mysqlbinlog",
        }
    }

    /// By a program's path.
    fn of(program: &str) -> Option<Self> {
        let file = program.rsplit('/').next()?;
        Self::ALL.into_iter().find(|name| name.as_str() == file)
    }
}

/// Runs the command of MHA's that this process was called as: by its own name, or by its first
/// argument (`conclave masterha_stop ...`). `None`: it was called as none.
pub(super) fn main(start: Start) -> Option<ExitCode> {
    let args: Vec<String> = std::env::args_os()
        .map(|arg| crate::adapters::hook::restored(arg.to_string_lossy().into_owned()))
        .collect();
    let (name, rest) = match &args[..] {
        [program, rest @ ..] if Name::of(program).is_some() => (Name::of(program)?, rest),
        [_, first, rest @ ..] if !first.contains('/') => (Name::of(first)?, rest),
        [..] => return None,
    };
    Some(ExitCode::from(run(name, rest, start)))
}

fn run(name: Name, args: &[String], start: Start) -> u8 {
    let ended = match Manual::of(name) {
        Some(manual) => conduct(&manual, args, start),
        None => node::run(name, args),
    };
    ended.unwrap_or_else(|failure| {
        if !failure.text.is_empty() {
            eprintln!("{}", crate::api::text::safe_lines(&failure.text));
        }
        failure.exit_code
    })
}

/// Reads the options, answers what needs no more, and runs the command.
fn conduct(manual: &Manual, args: &[String], start: Start) -> Done {
    let name = manual.name;
    let given = options::parse(&manual.options, args).map_err(|wrong| {
        Failure::refused(format!("{}\n{} --help tells more", wrong.join("\n"), name.as_str()))
    })?;
    if given.has("help") {
        print!("{}", manual.text());
        return Ok(0);
    }
    if given.has("version") {
        println!("{} version {VERSION}.", name.as_str());
        return Ok(0);
    }
    if manual.is_strict(&given) && !given.unknown.is_empty() {
        return Err(Failure::refused(format!("Unknown options: {}", given.unknown.join(" "))));
    }
    let mut runtime = tokio::runtime::Builder::new_multi_thread();
    let runtime = runtime.worker_threads(2).enable_all().build();
    let runtime = runtime.map_err(|error| Failure::refused(format!("start: {error}")))?;
    let ended = runtime.block_on(act(name, given, start));
    // A manager of our own is not waited for: it loses nothing.
    runtime.shutdown_background();
    // All that is wrong here is 1 with MHA.
    ended.map_err(|failure| Failure::refused(failure.text))
}

async fn act(name: Name, given: Given, start: Start) -> Done {
    match name {
        Name::Manager => manager::run(&given, start, manager::Part::Whole).await,
        Name::MasterMonitor => manager::run(&given, start, manager::Part::Monitor).await,
        Name::MasterSwitch => switch::run(&given, start).await,
        Name::CheckSsh => check::ssh(&given).await,
        Name::CheckRepl => check::replication(&given).await,
        Name::CheckStatus => status::run(&given).await,
        Name::Stop => stop::run(&given).await,
        Name::ConfHost => conf_host::run(&given).await,
        Name::SecondaryCheck => secondary::run(&given).await,
        Name::SaveBinaryLogs
        | Name::ApplyDiffRelayLogs
        | Name::PurgeRelayLogs
        | Name::FilterMysqlbinlog => Ok(0),
    }
}

/// The cluster of an MHA file as it is now, and a connection with the file's passwords.
pub(super) async fn cluster_of(
    conf: &Path,
    global: Option<&Path>,
) -> Result<(MysqlPort, ClusterState), Failure> {
    let application = Application::load(conf, global)?;
    let look = look::look(&application, false).await?;
    let cluster =
        look.view.group.get(&look.made.definition.name).filter(|_| look.primary().is_some());
    let why = look.trouble.as_deref().unwrap_or_default();
    let cluster = cluster.ok_or_else(|| Failure::refused(format!("no master was found: {why}")))?;
    Ok((look::connect(&look.made)?, cluster.clone()))
}

/// Says which options were given in vain.
fn tell_idle(manual: &Manual, given: &Given, journal: &Journal) {
    for opt in manual.options.iter().filter(|opt| given.has(opt.names[0])) {
        if opt.is_idle {
            journal.warning(format!("--{} has {}", opt.names[0], opt.effect()));
        }
    }
}
