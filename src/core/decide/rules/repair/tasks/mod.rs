//! Repair tasks outside attempts: for returning servers, a restarted primary, and misplaced VIPs. Each server has at
//! most one repair task at a time, and the task is recorded like any other step.

pub(crate) mod aftercare;
mod discover;
mod local_statements;
mod outage;
mod primary;
mod replica;
mod returning;
mod server;
pub(crate) mod witness;

pub use self::{
    discover::{adoption, adoption_of_lost, discover},
    replica::has_no_place,
};

pub use primary::for_ackers;

use self::{
    discover::{adopt, identify},
    server::{is_seen_as_it_is, keeps_a_fence},
};
pub(crate) use self::{
    outage::{is_lasting, of_attempt, of_primary, of_vips, work},
    server::of_server,
};
use crate::{
    decide::{
        case::Case,
        rules::{
            detection::verdict,
            failover::order,
            repair::heal,
            server::{
                ackers, aside, crash, doubt, harden, hold, identity, lease, next::Next, owner,
                start,
            },
        },
        view::Move,
    },
    model::{ClusterName, Micros, ServerFacts, ServerName, StepKind, StepRecord, Term},
    state::{ClusterState, Command, Planned, Standing},
};

/// Pause before a failed repair task is tried again.
const RETRY: Micros = Micros(3_000_000);

/// The same for a task that waiting commits depend on.
const URGENT_RETRY: Micros = Micros(200_000);

/// The same for a start that mysqld has given up. The pause grows to 12 s, and an operator waits for the next try.
const START_RETRY: Micros = Micros(750_000);

/// The same for a task on a witness, which changes no server.
const WITNESS_RETRY: Micros = Micros(500_000);

/// Moves for a cluster without an open attempt.
pub fn next(case: Case<'_>, term: Term) -> Vec<Move> {
    let Case { cluster, .. } = case;
    let mut moves = Vec::new();
    match cluster.primary() {
        None => moves.extend(adopt(case)),
        Some(_) if !owner::is_own(cluster, case.seen) => moves.extend(owner::cede(case)),
        Some(_) if !owner::may_repair(cluster, case.seen) => {
            let down = cluster.members.keys().filter(|it| case.facts(it).is_none());
            moves.extend(repairs(case, down, term));
        }
        Some(_) => {
            moves.extend(identify(case));
            moves.extend(lease::withdraw(case));
            moves.extend(aside::recall(case).map(Move::propose));
            moves.extend(repairs(case, cluster.definition.servers.iter().map(|it| &it.name), term));
            moves.extend(
                cluster.witnesses.keys().filter_map(|name| witness_repair(case, name, term)),
            );
            moves.extend(local_statements::accept(case));
            let pass =
                cluster.members.keys().find_map(|it| aftercare::comparison(case, it).proposal());
            moves.extend(
                pass.into_iter().chain(aftercare::of_interval(case).proposal()).map(Move::propose),
            );
            moves.extend(discover::adopt_gtids(case));
        }
    }
    moves
}

/// The commands that keep each server's record true. They change no server, so they also run during an attempt.
pub(crate) fn records(case: Case<'_>) -> impl Iterator<Item = Move> {
    let servers = case.cluster.members.keys();
    servers
        .flat_map(move |it| {
            let of_data = identity::record(case, it).or_else(|| crash::record(case, it));
            of_data
                .into_iter()
                .chain(doubt::record(case, it))
                .chain(hold::record(case, it))
                .chain(crate::decide::rules::server::new_acker::record(case, it))
        })
        .map(Move::propose)
}

fn is_request(each: &Move) -> bool {
    matches!(each, Move::Propose { command } if matches!(**command, Command::Rejoin { .. }))
}

/// The moves for these servers. The checks of a request to rejoin must see the previous one, so a tick makes only one.
fn repairs<'a>(
    case: Case<'_>,
    servers: impl Iterator<Item = &'a ServerName>,
    term: Term,
) -> Vec<Move> {
    let (requests, mut moves): (Vec<Move>, Vec<Move>) =
        servers.filter_map(|it| repair(case, it, term)).partition(is_request);
    moves.extend(requests.into_iter().take(1));
    moves
}

/// The move for the server's [`Next`].
fn repair(case: Case<'_>, server: &ServerName, term: Term) -> Option<Move> {
    let Case { cluster, seen, .. } = case;
    let (present, primary) = (cluster.repairs.get(server), cluster.primary()?);
    let next = of_server(case, server);
    if !next.is_action() {
        if present
            .zip(cluster.running_routine())
            .is_some_and(|(step, it)| it.owns(server, &step.goal))
        {
            return None;
        }
        if let Some(step) = present.filter(|step| is_left_over(case, step)) {
            return Some(Move::propose(Command::DropRepair {
                cluster: name(cluster),
                step: step.id,
            }));
        }
        // A task that an operator requested comes last, and has a limited number of tries.
        let asked = present.filter(|step| harden::is_asked_for(&step.goal));
        let asked = asked.filter(|step| step.runs.len() < harden::RUNS);
        let asked = asked.filter(|step| harden::is_next(cluster, seen, step));
        return asked.and_then(|step| order::due(case, step, term, RETRY));
    }
    match (present, next) {
        (_, Next::InService | Next::Wait(..) | Next::NeedsOperator(_)) => None,
        (_, Next::Propose(_, command)) => Some(Move::Propose { command }),
        (_, Next::Ask(rejoin)) => Some(heal::request(case, server, rejoin)),
        // A rebuild hook may log statements. A new quarantine would end it with half of the data.
        (Some(step), _)
            if matches!(step.goal, StepKind::Rebuild { .. })
                && seen.running.contains_key(&step.id) =>
        {
            None
        }
        // An older poll of the primary may lack transactions that a step has given to it.
        (_, Next::Quarantine(_) | Next::Tolerate(_))
            if !is_seen_as_it_is(cluster, seen, primary) =>
        {
            None
        }
        (_, Next::Tolerate(errant)) => Some(Move::propose(Command::Tolerate {
            cluster: name(cluster),
            epoch: cluster.epoch,
            server: server.clone(),
            errant,
        })),
        (_, Next::Quarantine(errant)) => Some(Move::propose(Command::Quarantine {
            cluster: name(cluster),
            epoch: cluster.epoch,
            server: server.clone(),
            errant,
        })),
        (Some(step), Next::Run(goal) | Next::Retry(goal)) if step.goal == goal => {
            let frees_commits =
                matches!(goal, StepKind::MakeRoom | StepKind::Follow { acker: true, .. })
                    && case.seen.stuck.is_some();
            // The unit of a crashed primary waits for only 30 s.
            let is_awaited = matches!(goal, StepKind::Rewind { .. } | StepKind::Unfence)
                && case.facts(server).is_none();
            let pause = match step.runs.last().and_then(start::error_of) {
                Some(_) => START_RETRY,
                None if frees_commits || is_awaited => URGENT_RETRY,
                None => RETRY,
            };
            let again = order::due(case, step, term, pause);
            let is_overtaken = again.is_some() && is_overtaken(case, step);
            if is_overtaken { Some(plan(cluster, server, goal)) } else { again }
        }
        (Some(step), Next::Run(_) | Next::Retry(_)) if seen.running.contains_key(&step.id) => None,
        // These tasks and the removal of a VIP take turns while they fail. A new task has no pause of its own.
        (Some(step), Next::Run(StepKind::Rewind { .. } | StepKind::StartServer))
            if matches!(step.goal, StepKind::DropVips { .. })
                && step.has_failed()
                && seen.ended.get(&step.id).is_some_and(|at| case.view.now.since(*at) < RETRY) =>
        {
            None
        }
        (
            _,
            Next::Run(goal @ StepKind::Fence { .. }) | Next::Retry(goal @ StepKind::Fence { .. }),
        ) => heal::start_again(case, server).or(Some(plan(cluster, server, goal))),
        (_, Next::Run(goal) | Next::Retry(goal)) => Some(plan(cluster, server, goal)),
    }
}

/// Whether the server needs a repair task, which comes before a routine's step.
pub(crate) fn needs_repair(case: Case<'_>, server: &ServerName) -> bool {
    of_server(case, server).is_action()
}

/// Plans or runs the repair task that one witness needs. A task whose goal has been met otherwise is dropped.
fn witness_repair(case: Case<'_>, witness: &ServerName, term: Term) -> Option<Move> {
    let Case { cluster, seen, .. } = case;
    let present = cluster.repairs.get(witness);
    // A task leaves the record a moment before its run ends.
    let is_busy = |step: &_| cluster.step(*step).is_none_or(|it| it.target == *witness);
    if seen.running.keys().any(is_busy) {
        return None;
    }
    match (present, witness::goal(case, witness)) {
        (Some(step), Some(goal)) if step.goal == goal => order::due(
            case,
            step,
            term,
            if seen.stuck.is_some() { URGENT_RETRY } else { WITNESS_RETRY },
        ),
        (_, Some(goal)) => Some(plan(cluster, witness, goal)),
        (Some(step), None) if ackers::acknowledges(case, witness) && !step.runs.is_empty() => {
            Some(Move::propose(Command::DropRepair { cluster: name(cluster), step: step.id }))
        }
        (_, None) => None,
    }
}

fn plan(cluster: &ClusterState, server: &ServerName, goal: StepKind) -> Move {
    let planned = Planned { target: server.clone(), goal };
    Move::propose(Command::PlanRepair { cluster: name(cluster), epoch: cluster.epoch, planned })
}

/// Whether a step on a host has failed, and later steps were numbered since. One of them may have reached the same host
/// to drop a VIP. The host then refuses every lower step number (safety invariant 6).
fn is_overtaken(case: Case<'_>, step: &StepRecord) -> bool {
    let swaps_data = matches!(step.goal, StepKind::Rebuild { .. })
        && case.cluster.definition.server(&step.target).is_some_and(|it| it.ssh.is_some());
    (step.goal.is_remote() || swaps_data)
        && step.has_failed()
        && case.cluster.next_seq > step.id.seq + 1
}

/// Whether a repair task is obsolete: its leader was lost during the run, or the VIP that it could not take is now on
/// another host. Left on record, the task would seem to be running, and would block an operator's request.
fn is_left_over(case: Case<'_>, step: &StepRecord) -> bool {
    let Case { cluster, seen, .. } = case;
    let is_open = step.runs.last().is_none_or(|run| run.outcome.is_none());
    // Left on record, a reopen would undo an operator's later `SET read_only`. It is dropped during a pause too.
    let is_reopened = matches!(step.goal, StepKind::Reopen { .. })
        && case.facts(&step.target).is_some_and(ServerFacts::is_writable);
    let is_over = match &step.goal {
        StepKind::TakeVip { vip } => seen.vips.contains_key(&vip.address),
        // The server runs, so its start is not delayed.
        StepKind::Unfence
            if cluster.is_primary(&step.target) && !keeps_a_fence(case, &step.target) =>
        {
            true
        }
        // Any other failed task stays on record, so that an operator can see why it failed.
        goal => is_open && !harden::is_asked_for(goal),
    };
    let member = cluster.members.get(&step.target);
    let is_calm = !verdict::is_in_doubt(case) && cluster.pause.is_none();
    let is_reached = case.facts(&step.target).is_some();
    (is_reopened || is_over && is_calm)
        && member.is_some_and(|member| member.standing == Standing::Member)
        && (is_reached && is_seen_as_it_is(cluster, seen, &step.target))
        && !seen.running.contains_key(&step.id)
}

fn name(cluster: &ClusterState) -> ClusterName {
    cluster.definition.name.clone()
}
