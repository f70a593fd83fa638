//! Every command that changes something takes `--dry-run` and `--yes`. A command without a plan or a question of its own gets
//! them here.

use clap::{Arg, ArgAction, ArgMatches, Command};

use super::{Done, Failure, job::Job, reach::Reach, stored};
use crate::api::pb::JobKind;

/// The commands that only read or print, and the daemons. Every other command counts as changing.
const UNCHANGING: [&str; 24] = [
    "status",
    "history",
    "events",
    "explain",
    "report",
    "check ssh",
    "check replication",
    "cluster list",
    "cluster show",
    "routine show",
    "token list",
    "audit",
    "grants",
    "completions",
    "version",
    "node filter-mysqlbinlog",
    "manager",
    "guard",
    "proxy",
    "beacon",
    "witness",
    "turnstile",
    "manager-files",
    "help",
];

/// The commands whose dry run the leader tries on a copy of the replicated state.
const TRIED: [&str; 5] =
    ["abandon", "cluster adopt", "cluster end-interval", "server accept", "undrain"];

const DRY_RUN: &str = "plain_dry_run";

/// Adds the missing flags to `command`, whose words after `conclave` are `path`.
pub(super) fn complete(mut command: Command, path: &str) -> Command {
    if command.has_subcommands() {
        return command.mut_subcommands(|it| {
            let path = format!("{path} {}", it.get_name());
            complete(it, path.trim_start())
        });
    }
    let flag = |id: &'static str, long: &'static str| {
        Arg::new(id).long(long).action(ArgAction::SetTrue).help_heading(None)
    };
    let flags = [
        flag(DRY_RUN, "dry-run").help("Change nothing"),
        flag("yes", "yes")
            .short('y')
            .help("Accepted for scripts; this command needs no confirmation"),
    ];
    for flag in flags.into_iter().filter(|_| !UNCHANGING.contains(&path)) {
        let is_it = |it: &Arg| {
            it.get_long_and_visible_aliases()
                .unwrap_or_default()
                .into_iter()
                .any(|it| Some(it) == flag.get_long())
        };
        if !command.get_arguments().any(is_it) {
            command = command.arg(flag);
        }
    }
    command
}

/// The dry run of a command without a plan of its own. The command itself does not run.
pub(super) struct DryRun {
    /// The command's words after `conclave`.
    path: String,
    about: String,
    cluster: Option<String>,
    server: Option<String>,
    /// `server accept --tls-key` does not accept an identity, so the leader has nothing to try.
    is_of_key: bool,
}

impl DryRun {
    pub fn of(command: &Command, matches: &ArgMatches) -> Option<Self> {
        if let Some((name, matches)) = matches.subcommand() {
            let found = Self::of(command.find_subcommand(name)?, matches)?;
            return Some(Self {
                path: format!("{name} {}", found.path).trim_end().into(),
                ..found
            });
        }
        let text = |id: &str| matches.try_get_one::<String>(id).ok()?.cloned();
        let about = command.get_about().map(ToString::to_string).unwrap_or_default();
        matches!(matches.try_get_one(DRY_RUN), Ok(Some(true))).then(|| Self {
            path: String::new(),
            about,
            cluster: text("cluster"),
            server: text("server"),
            is_of_key: text("tls_key").is_some(),
        })
    }

    pub async fn run(self, reach: &Reach) -> Done {
        if let Some(name) = &self.cluster {
            let definition = stored::configuration(reach, name).await?.definition;
            if let Some(server) =
                self.server.as_ref().filter(|it| definition.server(&it.as_str().into()).is_none())
            {
                return Err(Failure::refused(format!("cluster {name} has no server {server}")));
            }
            if TRIED.contains(&self.path.as_str()) && !self.is_of_key {
                let argument =
                    serde_json::json!([self.path, self.server.unwrap_or_default()]).to_string();
                let job = Job { argument: &argument, ..Job::new(reach, name, JobKind::Try) };
                if let Some(plan) = job.offered_plan().await? {
                    plan.error.map_or(Ok(()), |why| Err(Failure::refused(why)))?;
                    println!("would: {}\nnothing was changed", self.about);
                    return Ok(0);
                }
            }
        }
        println!(
            "this dry run checks only the arguments, so the real run may be refused\nwould: {}\nnothing was changed",
            self.about
        );
        Ok(0)
    }
}
