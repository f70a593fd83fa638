//! The tasks that a problem or a refusal gives an operator. They follow from its code, and from the commands and SQL
//! statements in its remedy.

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
    /// Restart this server's mysqld.
    Restart(String),
    /// Give the lost primary as their source to the servers that have none.
    GiveSource,
    /// Run a statement on a server.
    Sql(String, &'static str),
    /// Let commits go on without ackers.
    LowerAcks,
    /// Run `conclave`.
    Command(Vec<String>),
}

const STATEMENTS: [&str; 2] = ["SET GLOBAL read_only = OFF", GO_ONLINE];
pub(crate) const GO_ONLINE: &str = "SET GLOBAL offline_mode = OFF";
const CLOSE: &str = "SET GLOBAL read_only = ON";

/// The work on hosts, servers and the network that docs/reference/codes.md asks for.
fn repairs(code: &str, server: Option<&str>) -> Vec<Task> {
    use Task::*;
    let this = Repair(server.map(Into::into));
    match code {
        "problem.primary_doubtful" | "problem.primary_unreachable" | "gate.still_heard" => {
            vec![RepairNetwork]
        }
        "problem.server_unreachable" | "gate.no_replica_reached" => vec![RepairNetwork, Start],
        "problem.slow_failover"
        | "problem.not_ready"
        | "gate.not_ready"
        | "problem.replica_broken" => vec![RepairNetwork, this],
        "problem.witness_down" => vec![RepairNetwork, RepairWitnesses],
        "problem.awaits_restart" => Vec::from_iter(server.map(|it| Restart(it.into()))),
        "problem.witness_space" => vec![RepairWitnesses],
        "problem.acker_dropped"
        | "problem.former"
        | "gate.no_coverage"
        | "gate.no_majority"
        | "gate.writes_missing" => vec![Start],
        "problem.acks_lowered" | "problem.last_acker_lost" | "gate.too_few_ackers" => {
            vec![Start, Repair(None)]
        }
        "gate.candidate_refused" | "gate.no_candidate" => vec![Repair(None)],
        "problem.attempt_stuck"
        | "problem.cannot_commit"
        | "problem.host_unreachable"
        | "gate.witness_gap" => vec![this],
        "gate.no_primary" => vec![GiveSource, Repair(None)],
        _ => Vec::new(),
    }
}

/// The tasks of one reason. `server` is the server that it is about.
pub(crate) fn read(
    (code, remedy): (&str, &str),
    server: Option<&str>,
    is_primary_down: bool,
    resolve: Resolve,
) -> BTreeSet<Task> {
    let (mut tasks, remedy) =
        (BTreeSet::new(), remedy.split_whitespace().collect::<Vec<_>>().join(" "));
    let (is_last_resort, do_commits_hang) =
        (resolve == Resolve::LastResort, code == "problem.last_acker_lost");
    if resolve >= Resolve::Repairs {
        tasks.extend(repairs(code, server));
        let closed = remedy
            .split(CLOSE)
            .skip(1)
            .filter_map(|it| it.split([' ', '.']).find(|it| it.starts_with("db")));
        tasks.extend(closed.map(|at| Task::Sql(at.into(), CLOSE)));
        let statements = STATEMENTS.into_iter().filter(|it| remedy.contains(it));
        tasks.extend(statements.filter_map(|it| Some(Task::Sql(server?.into(), it))));
    }
    tasks.extend((is_last_resort && do_commits_hang).then_some(Task::LowerAcks));
    for command in remedy.split('`').filter_map(|it| it.strip_prefix("conclave ")) {
        let words: Vec<&str> = command.split(' ').collect();
        let has = |flag| words.contains(&flag);
        let applies = match words[..] {
            ["failover", ..] if code == "problem.attempt_stuck" => false,
            ["failover", ..] => is_primary_down || do_commits_hang || has("--to"),
            ["resume" | "rejoin" | "undrain", ..]
            | ["server", "accept", ..]
            | ["routine", "cancel", ..] => true,
            ["abandon", ..] => is_last_resort,
            ["drain", ..] => is_last_resort && remedy.contains("--accept-loss"),
            _ => false,
        };
        if applies
            && !has("--dry-run")
            && (is_last_resort || !has("--accept-loss") && !has("--discard-all"))
        {
            tasks.insert(Task::Command(words.into_iter().map(Into::into).collect()));
        }
    }
    tasks
}

/// The tasks in the output of refused commands.
pub(crate) fn read_output(text: &str, is_primary_down: bool, resolve: Resolve) -> BTreeSet<Task> {
    let codes = text
        .split_whitespace()
        .filter(|it| it.starts_with("gate."))
        .map(|it| (it.trim_end_matches([':', '.']), ""));
    codes.chain([("", text)]).flat_map(|it| read(it, None, is_primary_down, resolve)).collect()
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
