//! The tasks that a problem or a refusal gives an operator. They follow from its code, and from the actions of its remedy.

use std::collections::BTreeSet;

use crate::{Action, Reason};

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
    /// Make the survivors read-only, and give the lost primary as their source to those that have none.
    GiveSource,
    /// Run a statement on a server.
    Sql(String, &'static str),
    /// Let commits go on without ackers.
    LowerAcks,
    /// Run `conclave`.
    Command(Vec<String>),
}

const STATEMENTS: [&str; 3] = ["SET GLOBAL read_only = OFF", CLOSE, GO_ONLINE];
pub(crate) const CLOSE: &str = "SET GLOBAL read_only = ON";
pub(crate) const GO_ONLINE: &str = "SET GLOBAL offline_mode = OFF";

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

/// The tasks of one reason.
pub(crate) fn read(reason: &Reason, is_primary_down: bool, resolve: Resolve) -> BTreeSet<Task> {
    let (mut tasks, code) = (BTreeSet::new(), &*reason.code);
    let (is_last_resort, do_commits_hang) =
        (resolve == Resolve::LastResort, code == "problem.last_acker_lost");
    if resolve >= Resolve::Repairs {
        tasks.extend(repairs(code, reason.server.as_deref()));
        tasks.extend(reason.remedy.iter().filter_map(|action| {
            let statement = STATEMENTS.into_iter().find(|it| action.command == *it)?;
            Some(Task::Sql(action.server.clone()?, statement))
        }));
    }
    tasks.extend((is_last_resort && do_commits_hang).then_some(Task::LowerAcks));
    let applies = |action: &&Action| {
        let has = |flag: &str| action.args.iter().any(|it| it == flag);
        let is_due = match &*action.kind {
            "failover" if code == "problem.attempt_stuck" => false,
            "failover" if has("--to") => action.when == "now" || is_last_resort,
            "failover" => is_primary_down || do_commits_hang,
            "resume" | "rejoin" | "undrain" | "accept" => true,
            "abandon" => is_last_resort,
            "drain" => is_last_resort && action.when == "lost",
            _ => false,
        };
        is_due && (is_last_resort || !has("--accept-loss") && !has("--discard-all"))
    };
    tasks.extend(reason.remedy.iter().filter(applies).map(|it| Task::Command(it.args.clone())));
    tasks
}

/// The repairs for the codes in the output of refused commands.
pub(crate) fn read_output(text: &str, resolve: Resolve) -> BTreeSet<Task> {
    let codes =
        text.split_whitespace().filter(|it| it.starts_with("gate.") && resolve >= Resolve::Repairs);
    codes.flat_map(|it| repairs(it.trim_end_matches([':', '.']), None)).collect()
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
