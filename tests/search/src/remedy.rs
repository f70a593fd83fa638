//! Reads a printed remedy as an operator does.

use std::collections::BTreeSet;

/// How far the operator is willing to go. The operator tries the mildest remedies first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Resolve {
    /// The printed commands that lose nothing.
    Commands,
    /// Also work on hosts, servers and the network.
    Repairs,
    /// Also abandoning an attempt, and accepting a loss.
    LastResort,
}

/// One thing that a remedy asks for.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Task {
    RepairNetwork,
    /// Start every server and manager that can return.
    Start,
    /// Start every witness, with a new host or more disk space if it needs that.
    RepairWitnesses,
    /// Repair this server; `None`: the replicas.
    Repair(Option<String>),
    /// Give the lost primary as their source to the servers that have none.
    GiveSource,
    /// Run a statement on a server.
    Sql(String, &'static str),
    /// Let commits go on without ackers.
    LowerAcks,
    /// Run `conclave`.
    Command(Vec<String>),
}

const NETWORK: [&str; 4] =
    ["epair the network", "heck the network", "network link", "and to the other witnesses"];
const REPAIR_WITNESSES: [&str; 2] = ["Start `conclave-witness`", "Free space on the disk of w"];
const START: [&str; 6] = [
    "Start mysqld",
    "Start or repair",
    "Start the",
    "Bring back the",
    "start mysqld",
    "Start or rebuild",
];
const REPAIR_REPLICAS: [&str; 2] = ["Start or repair", "Repair a replica"];
const REPAIR_SERVER: [&str; 11] = [
    "Put the new password",
    "Repair replication on",
    "Remove the cause on",
    "Check sshd",
    "Check the firewall",
    "KILL its connection",
    "Find the blocking session",
    "raise max_connections",
    "catch up",
    "PASSWORD EXPIRE NEVER",
    "Compare SHOW CREATE USER",
];
const STATEMENTS: [&str; 2] = ["SET GLOBAL read_only = OFF", "SET GLOBAL offline_mode = OFF"];
const CLOSE: &str = "SET GLOBAL read_only = ON";
const ACTING: [&str; 6] = ["failover", "resume", "rejoin", "server accept", "undrain", "abandon"];

/// The tasks that a remedy names, and whose stated conditions hold. `server` is the server that it is about.
pub(crate) fn read(
    remedy: &str,
    server: Option<&str>,
    is_primary_down: bool,
    resolve: Resolve,
) -> BTreeSet<Task> {
    let mut tasks = BTreeSet::new();
    let remedy = remedy.split_whitespace().collect::<Vec<_>>().join(" ");
    for sentence in remedy.split(". ") {
        let has = |phrases: &[&str]| phrases.iter().any(|it| sentence.contains(it));
        if resolve >= Resolve::Repairs {
            tasks.extend(has(&NETWORK).then_some(Task::RepairNetwork));
            tasks.extend(has(&START).then_some(Task::Start));
            tasks.extend(has(&["the lost primary as its source"]).then_some(Task::GiveSource));
            tasks.extend(has(&REPAIR_WITNESSES).then_some(Task::RepairWitnesses));
            tasks.extend(has(&REPAIR_REPLICAS).then_some(Task::Repair(None)));
            tasks.extend(has(&REPAIR_SERVER).then(|| Task::Repair(server.map(Into::into))));
            let closed = sentence
                .split_once(&format!("{CLOSE} on "))
                .map(|(_, at)| at.trim_end_matches(['.', ' ']));
            tasks.extend(closed.map(|at| Task::Sql(at.into(), CLOSE)));
            let statement = STATEMENTS.into_iter().find(|it| sentence.contains(it));
            tasks.extend(server.zip(statement).map(|(at, it)| Task::Sql(at.into(), it)));
        }
        tasks.extend(
            (resolve == Resolve::LastResort && has(&["set last_acker = \"lower\""]))
                .then_some(Task::LowerAcks),
        );
        let needs_death = has(&["is down", "permanently lost", "--old-primary-is-dead"]);
        let is_last_resort = has(&["--accept-loss", "--discard-all", "conclave abandon"]);
        if needs_death && !is_primary_down || is_last_resort && resolve < Resolve::LastResort {
            continue;
        }
        let commands = sentence.split('`').filter_map(|it| it.strip_prefix("conclave "));
        let acting = commands.filter(|it| {
            ACTING.iter().any(|verb| it.starts_with(verb))
                || is_last_resort && it.starts_with("drain")
        });
        let acting = acting.filter(|it| !it.contains("--dry-run") && !has(&["with --to"]));
        tasks.extend(acting.map(|it| Task::Command(it.split(' ').map(Into::into).collect())));
    }
    tasks
}

/// The failover that a refusal's sentence offers, as in `db2: errant transactions ... (--to overrides this)`.
pub(crate) fn offered(sentence: &str) -> Option<Task> {
    let (before, flags) = sentence.split_once("(--to ")?;
    let server =
        before.split(' ').filter_map(|it| it.strip_suffix(':')).rfind(|it| it.starts_with("db"))?;
    let loss = flags.starts_with("with --accept-loss").then_some("--accept-loss");
    Some(Task::Command(
        ["failover", "app1"]
            .into_iter()
            .chain(loss)
            .chain(["--to", server])
            .map(Into::into)
            .collect(),
    ))
}

/// Joins the requests for a failover into one with all their flags, which comes last.
pub(crate) fn in_order(tasks: BTreeSet<Task>) -> Vec<Task> {
    let (mut out, mut failover) = (Vec::new(), Vec::new());
    for task in tasks {
        match task {
            Task::Command(words) if words[0] == "failover" => {
                let has_target = failover.contains(&"--to".to_owned());
                for word in words.into_iter().take_while(|it| !has_target || it != "--to") {
                    failover.extend((!failover.contains(&word)).then_some(word));
                }
            }
            task => out.push(task),
        }
    }
    out.extend((!failover.is_empty()).then_some(Task::Command(failover)));
    out
}
