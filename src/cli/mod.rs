//! The command line: one file per subcommand, [`mod@print`] for what people read.
//!
//! Exit codes: `status` and `check` 0 ok, 1 warning, 2 critical, 3 no manager could be asked; all
//! others 0 done, 1 refused or failed, 2 wrong usage, 3 no manager could be asked.

mod assess;
mod bar;
mod beacon;
mod check;
mod cluster;
mod compat;
mod convention;
mod drain;
mod errant;
mod events;
mod expiry;
mod explain;
mod failover;
mod fleet;
mod grants;
mod group;
mod guard;
mod harden;
mod help;
mod history;
mod import;
mod init;
mod intervene;
mod job;
mod known_managers;
mod manager;
mod manual;
mod members;
mod node;
mod nss;
mod passwords;
mod pause;
pub mod print;
mod proxy;
mod reach;
mod rebuild;
mod rejoin;
mod report;
mod rolling;
mod routine;
mod server;
mod set;
mod ssl;
mod status;
mod stored;
mod switchover;
mod takeover;
mod tls;
mod token;
mod turnstile;
mod verify;
mod waits;
mod witness;

use std::{fmt, future::Future, pin::Pin, process::ExitCode};

use clap::{CommandFactory, FromArgMatches, Parser, Subcommand, ValueEnum};

use crate::config::{ConfigError, ManagerConfig};

/// What a manager process runs.
pub type Start = fn(ManagerConfig) -> Pin<Box<dyn Future<Output = anyhow::Result<()>>>>;

/// Failover for MySQL replication, decided by a majority of managers.
#[derive(Debug, Parser)]
#[command(
    name = "conclave",
    version,
    about,
    after_help = "\
First steps, with replication already running:
  conclave init                           find the servers, and write one bundle per manager
  conclave join m1.bundle                 on each manager's host, with its own bundle
  conclave cluster harden app1 --apply    set the servers up for a failover
  conclave status

Any manager answers a command. The managers' addresses come from --managers, CONCLAVE_MANAGERS or
/etc/conclave/client.toml.

Exit codes: status 0 ok, 1 warning, 2 critical, 3 no manager answered;
            others 0 done, 1 refused or failed, 2 wrong usage, 3 no manager answered.

MHA's commands are in the package conclave-mha, or run conclave install-mha-names."
)]
pub struct Cli {
    #[command(flatten)]
    reach: reach::Reach,
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
#[allow(clippy::large_enum_variant, reason = "there is one, for the life of the program")]
enum Command {
    Status(status::Args),
    Explain(explain::Args),
    Switchover(switchover::Args),
    Failover(failover::Args),
    Abandon(intervene::AbandonArgs),
    Report(report::Args),
    History(history::Args),
    Events(events::Args),
    Set(set::Args),
    Drill(routine::DrillArgs),
    /// Show or cancel the running routine, such as a rolling restart
    #[command(subcommand)]
    Routine(routine::Command),
    /// Check in advance whether a failover would work
    #[command(subcommand)]
    Check(check::Command),
    Verify(verify::Args),
    Rejoin(rejoin::Args),
    Errant(errant::Args),
    Drain(drain::DrainArgs),
    Undrain(drain::UndrainArgs),
    Pause(pause::PauseArgs),
    Resume(pause::ResumeArgs),
    Init(init::Args),
    Join(init::JoinArgs),
    Uninstall(fleet::uninstall::Args),
    /// Harden, restart, configure, list and remove database clusters
    #[command(subcommand)]
    Cluster(cluster::Command),
    /// Add or remove a replica, or accept a restored one
    #[command(subcommand)]
    Server(server::Command),
    /// Replace a lost host
    #[command(subcommand)]
    Host(fleet::host::Command),
    /// Form the group of managers, and change its members
    #[command(subcommand)]
    Group(group::Command),
    /// Make certificates
    #[command(subcommand)]
    Tls(tls::Command),
    /// Make, renew and revoke tokens for the HTTP API and the web page
    #[command(subcommand)]
    Token(token::Command),
    Audit(token::AuditArgs),
    Grants(grants::Args),
    Manager(manager::Args),
    Guard(guard::Args),
    Proxy(proxy::Args),
    Beacon(beacon::Args),
    Witness(witness::Args),
    /// Save, apply and purge logs on a database host, by hand or from cron
    #[command(subcommand)]
    Node(node::Command),
    InstallMhaNames(compat::LinksArgs),
    Completions(manual::CompletionsArgs),
    ManPages(manual::ManPagesArgs),
    #[command(hide = true)]
    Turnstile(turnstile::Args),
    #[command(hide = true)]
    ManagerFiles(fleet::files::Args),
    /// Print the version
    Version,
}

/// How a document is printed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
enum Output {
    /// Text for a terminal
    #[default]
    Table,
    /// JSON for scripts; its structure is versioned
    Json,
}

/// Why a command did not do what was asked.
#[derive(Debug)]
pub struct Failure {
    exit_code: u8,
    text: String,
    /// A signal told the process to stop.
    is_signal: bool,
}

impl Failure {
    /// What is told.
    fn text(&self) -> &str {
        &self.text
    }

    /// Refused, or tried and failed.
    fn refused(text: impl fmt::Display) -> Self {
        Self { exit_code: 1, text: text.to_string(), is_signal: false }
    }

    /// Asked for in a wrong way.
    fn usage(text: impl fmt::Display) -> Self {
        Self { exit_code: 2, text: text.to_string(), is_signal: false }
    }

    /// No manager could be asked.
    fn unreachable(text: impl fmt::Display) -> Self {
        Self { exit_code: 3, text: text.to_string(), is_signal: false }
    }
}

impl From<ConfigError> for Failure {
    fn from(error: ConfigError) -> Self {
        Self::usage(error)
    }
}

/// The exit code, once all is printed.
type Done = Result<u8, Failure>;

/// Runs the command line of this process. `start` is what `conclave manager` runs.
pub fn main(start: Start) -> ExitCode {
    nss::use_built_in_services();
    crate::tls::use_ring();
    if let Some(ended) = crate::adapters::hook::run_as_agent_tool().or_else(|| compat::main(start))
    {
        return ended;
    }
    if std::env::args_os().skip(1).eq(["help", "all"]) {
        let printed = help::grouped(command(), help::Extent::All).print_help();
        return ExitCode::from(u8::from(printed.is_err()));
    }
    let matches = command().try_get_matches().unwrap_or_else(|error| {
        conclave_proxy::close_kept_ports();
        error.exit()
    });
    let cli = Cli::from_arg_matches(&matches).unwrap_or_else(|error| error.exit());
    match run(cli, convention::DryRun::of(&command(), &matches), start) {
        Ok(code) => ExitCode::from(code),
        Err(failure) => {
            eprintln!("conclave: {}", crate::api::text::safe_lines(&failure.text));
            ExitCode::from(failure.exit_code)
        }
    }
}

/// The whole command line, with the flags of the [`convention`].
fn command() -> clap::Command {
    help::grouped(convention::complete(Cli::command(), ""), help::Extent::Daily)
}

fn run(cli: Cli, dry_run: Option<convention::DryRun>, start: Start) -> Done {
    let is_server =
        matches!(cli.command, Command::Manager(_) | Command::Proxy(_) | Command::Witness(_));
    let mut runtime = match is_server {
        true => tokio::runtime::Builder::new_multi_thread(),
        false => tokio::runtime::Builder::new_current_thread(),
    };
    let runtime = runtime.enable_all().build();
    let runtime = runtime.map_err(|error| Failure::refused(format!("start: {error}")))?;
    let reach = cli.reach;
    runtime.block_on(async move {
        if let Some(dry_run) = dry_run {
            return dry_run.run(&reach).await;
        }
        match cli.command {
            Command::Status(args) => status::run(&reach, args).await,
            Command::Explain(args) => explain::run(&reach, args).await,
            Command::Switchover(args) => switchover::run(&reach, args).await,
            Command::Failover(args) => failover::run(&reach, args).await,
            Command::Abandon(args) => intervene::abandon(&reach, args).await,
            Command::Drill(args) => routine::drill(&reach, args).await,
            Command::Routine(command) => routine::run(&reach, command).await,
            Command::Report(args) => report::run(&reach, args).await,
            Command::History(args) => history::run(&reach, args).await,
            Command::Events(args) => events::run(&reach, args).await,
            Command::Set(args) => set::run(&reach, args).await,
            Command::Check(command) => check::run(&reach, command).await,
            Command::Verify(args) => verify::run(&reach, args).await,
            Command::Rejoin(args) => rejoin::run(&reach, args).await,
            Command::Errant(args) => errant::run(&reach, args).await,
            Command::Drain(args) => drain::drain(&reach, args).await,
            Command::Undrain(args) => drain::undrain(&reach, args).await,
            Command::Pause(args) => pause::pause(&reach, args).await,
            Command::Resume(args) => pause::resume(&reach, args).await,
            Command::Init(args) => init::run(&reach, args).await,
            Command::Uninstall(args) => fleet::uninstall::run(&reach, args).await,
            Command::ManagerFiles(args) => fleet::files::run(&args),
            Command::Join(args) => init::join(args).await,
            Command::Cluster(command) => cluster::run(&reach, command).await,
            Command::Server(command) => server::run(&reach, command).await,
            Command::Host(command) => Box::pin(fleet::host::run(&reach, command)).await,
            Command::Group(command) => group::run(&reach, command).await,
            Command::Grants(args) => grants::run(&args),
            Command::Tls(command) => tls::run(&reach, command).await,
            Command::Token(command) => token::run(&reach, command).await,
            Command::Audit(args) => token::audit(&reach, args).await,
            Command::Manager(args) => manager::run(args, start).await,
            Command::Guard(args) => guard::run(&reach, args).await,
            Command::Proxy(args) => {
                proxy::run(&reach, args).await.inspect_err(|_| conclave_proxy::close_kept_ports())
            }
            Command::Beacon(args) => beacon::run(&reach, args).await,
            Command::Witness(args) => witness::run(args).await,
            Command::Node(command) => node::run(command).await,
            Command::InstallMhaNames(args) => compat::make_links(&args),
            Command::Completions(args) => manual::completions(&args),
            Command::ManPages(args) => manual::man_pages(&args),
            Command::Turnstile(args) => turnstile::run(args),
            Command::Version => {
                println!("conclave {}", env!("CARGO_PKG_VERSION"));
                Ok(0)
            }
        }
    })
}

#[cfg(test)]
pub(crate) mod tests;
