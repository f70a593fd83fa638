//! Repair tasks outside attempts: for returning servers, a restarted primary, and misplaced VIPs. Each server has at
//! most one repair task at a time, and the task is recorded like any other step.

mod discover;
mod memory_tables;
mod primary;
mod replica;
mod returning;

pub use self::{
    discover::{adoption, adoption_of_lost, discover},
    replica::has_no_place,
};

pub use primary::for_ackers;

use self::{
    discover::{adopt, identify},
    primary::primary_goal,
    replica::{Wanted, drain, repair},
    returning::{former, quarantined, rebuild, second_clone, start},
};
use crate::{
    decide::{
        case::Case,
        rules::{
            ackers, aside, crash, durability, errant, harden, heal, history, identity, lease,
            mariadb, member, order, owner, publish, rewind, successor, traits, verdict, vip,
            witness,
        },
        view::{ClusterView, Move},
    },
    model::{
        ClusterName, Copier, HostFault, Micros, ServerFacts, ServerName, StepKind, StepRecord, Term,
    },
    state::{ClusterState, Command, GroupState, Planned, Standing},
};

/// Pause before a failed repair task is tried again.
const RETRY: Micros = Micros(3_000_000);

/// The same for a task that waiting commits depend on.
const URGENT_RETRY: Micros = Micros(200_000);

/// The same for a task on a witness, which changes no server.
const WITNESS_RETRY: Micros = Micros(500_000);

/// Moves for a cluster without an open attempt.
pub fn next(case: Case<'_>, term: Term) -> Vec<Move> {
    let Case { cluster, .. } = case;
    let mut moves = Vec::new();
    match cluster.primary() {
        None => moves.extend(adopt(case)),
        Some(_) if !owner::is_own(cluster, case.seen) => moves.extend(owner::cede(case)),
        Some(primary) if !owner::may_repair(cluster, case.seen) => {
            let down = cluster.members.keys().filter(|it| case.facts(it).is_none());
            moves.extend(down.filter_map(|server| chore(case, primary, server, term)));
            moves.extend(heal::start(case));
        }
        Some(primary) => {
            moves.extend(identify(case));
            moves.extend(lease::withdraw(case));
            moves.extend(aside::recall(case).map(Move::propose));
            for server in cluster.definition.servers.iter().map(|server| &server.name) {
                moves.extend(chore(case, primary, server, term));
            }
            moves.extend(
                cluster.witnesses.keys().filter_map(|name| witness_chore(case, name, term)),
            );
            moves.extend(memory_tables::accept(case));
            moves.extend(heal::next(case));
            moves.extend(heal::compare(case));
            moves.extend(heal::end_interval(case));
            moves.extend(discover::adopt_gtids(case));
        }
    }
    moves
}

/// The commands that keep each server's record true. They change no server, so they also run during an attempt.
pub(in crate::decide) fn records(case: Case<'_>) -> impl Iterator<Item = Move> {
    let servers = case.cluster.members.keys();
    servers
        .flat_map(move |it| {
            let of_data = identity::record(case, it).or_else(|| crash::record(case, it));
            of_data.into_iter().chain(super::entrant::record(case, it))
        })
        .map(Move::propose)
}

/// Plans or runs the repair task that one server needs.
fn chore(case: Case<'_>, primary: &ServerName, server: &ServerName, term: Term) -> Option<Move> {
    let Case { cluster, seen, .. } = case;
    let present = cluster.chores.get(server);
    let Some(wanted) = wanted(case, primary, server) else {
        if present
            .zip(cluster.running_routine())
            .is_some_and(|(step, it)| it.owns(server, &step.goal))
        {
            return None;
        }
        if let Some(step) = present.filter(|step| is_left_over(case, step)) {
            return Some(Move::propose(Command::DropChore {
                cluster: name(cluster),
                step: step.id,
            }));
        }
        // A task that an operator requested comes last, and has a limited number of tries.
        let asked = present.filter(|step| harden::is_asked_for(&step.goal));
        let asked = asked.filter(|step| step.runs.len() < harden::RUNS);
        let asked = asked.filter(|step| harden::is_next(cluster, seen, step));
        return asked.and_then(|step| order::due(case, step, term, RETRY));
    };
    match (present, wanted) {
        // A rebuild hook may log statements. A new quarantine would end it with half of the data.
        (Some(step), _)
            if matches!(step.goal, StepKind::Rebuild { .. })
                && seen.running.contains_key(&step.id) =>
        {
            None
        }
        // An older poll of the primary may lack transactions that a step has given to it.
        (_, Wanted::Quarantine(_) | Wanted::Tolerate(_))
            if !is_seen_as_it_is(cluster, seen, primary) =>
        {
            None
        }
        (_, Wanted::Tolerate(errant)) => Some(Move::propose(Command::Tolerate {
            cluster: name(cluster),
            epoch: cluster.epoch,
            server: server.clone(),
            errant,
        })),
        (_, Wanted::Quarantine(errant)) => Some(Move::propose(Command::Quarantine {
            cluster: name(cluster),
            epoch: cluster.epoch,
            server: server.clone(),
            errant,
        })),
        (Some(step), Wanted::Step(goal)) if step.goal == goal => {
            let frees_commits =
                matches!(goal, StepKind::MakeRoom | StepKind::Follow { acker: true, .. })
                    && case.seen.stuck.is_some();
            // The unit of a crashed primary waits for only 30 s.
            let is_awaited = matches!(goal, StepKind::Rewind { .. } | StepKind::Unfence)
                && case.facts(server).is_none();
            let again = order::due(
                case,
                step,
                term,
                if frees_commits || is_awaited { URGENT_RETRY } else { RETRY },
            );
            let is_overtaken = again.is_some() && is_overtaken(case, step);
            if is_overtaken { Some(plan(cluster, server, goal)) } else { again }
        }
        (Some(step), Wanted::Step(_)) if seen.running.contains_key(&step.id) => None,
        (_, Wanted::Step(goal @ StepKind::Fence { .. })) => {
            heal::start_again(case, server).or(Some(plan(cluster, server, goal)))
        }
        (_, Wanted::Step(goal)) => Some(plan(cluster, server, goal)),
    }
}

/// Whether the server needs a repair task, which comes before a routine's step.
pub(super) fn needs_repair(case: Case<'_>, server: &ServerName) -> bool {
    case.cluster.primary().is_some_and(|primary| wanted(case, primary, server).is_some())
}

/// Plans or runs the repair task that one witness needs. A task whose goal has been met otherwise is dropped.
fn witness_chore(case: Case<'_>, witness: &ServerName, term: Term) -> Option<Move> {
    let Case { cluster, seen, .. } = case;
    let present = cluster.chores.get(witness);
    // A task leaves the record a moment before its run ends.
    let is_busy = |step: &_| cluster.step(*step).is_none_or(|it| it.target == *witness);
    if seen.running.keys().any(is_busy) {
        return None;
    }
    match (present, witness::upkeep::goal(case, witness)) {
        (Some(step), Some(goal)) if step.goal == goal => order::due(
            case,
            step,
            term,
            if seen.stuck.is_some() { URGENT_RETRY } else { WITNESS_RETRY },
        ),
        (_, Some(goal)) => Some(plan(cluster, witness, goal)),
        (Some(step), None) if ackers::acknowledges(case, witness) && !step.runs.is_empty() => {
            Some(Move::propose(Command::DropChore { cluster: name(cluster), step: step.id }))
        }
        (_, None) => None,
    }
}

fn plan(cluster: &ClusterState, server: &ServerName, goal: StepKind) -> Move {
    let planned = Planned { target: server.clone(), goal };
    Move::propose(Command::PlanChore { cluster: name(cluster), epoch: cluster.epoch, planned })
}

/// Whether a step on a host has failed, and later steps were numbered since. One of them may have reached the same host
/// to drop a VIP. The host then refuses every lower step number (safety invariant 6).
fn is_overtaken(case: Case<'_>, step: &StepRecord) -> bool {
    // A manager of an older format would drop the runs of a rebuild that gets a new number.
    let swaps_data = matches!(step.goal, StepKind::Rebuild { .. })
        && case.view.group.format >= GroupState::HEALS_IN_PLACE
        && traits::copier(case, &step.target) == Ok(Copier::Backup);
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

/// Whether no step has changed the server since its last probe.
fn is_seen_as_it_is(cluster: &ClusterState, seen: &ClusterView, server: &ServerName) -> bool {
    let is_ending = seen.running.keys().any(|step| cluster.step(*step).is_none());
    let look = seen.observations.get(server);
    !is_ending && look.is_some_and(|look| seen.ended.values().all(|ended| look.at >= *ended))
}

/// A VIP that was left behind comes before each repair that may take long. It waits for a demotion, and for a copy or a start that
/// has begun. After a failure it comes last.
fn wanted(case: Case<'_>, primary: &ServerName, server: &ServerName) -> Option<Wanted> {
    use StepKind::{DropVips, Fence, MakeReadOnly, Rebuild, Rewind, StartServer};
    let repair = of_server(case, primary, server);
    let leftover = vip::left_behind(case, server).map(Wanted::Step);
    let is_urgent =
        matches!(repair, Some(Wanted::Step(MakeReadOnly | Fence { .. } | DropVips { .. })));
    let waits = case.cluster.chores.get(server).is_some_and(|it| match it.goal {
        DropVips { .. } => it.has_failed(),
        StartServer | Rewind { .. } => !it.has_failed(),
        _ => false,
    });
    if matches!(case.cluster.chores.get(server), Some(StepRecord { goal: Rebuild { .. }, .. })) {
        return repair;
    }
    if is_urgent || waits { repair.or(leftover) } else { leftover.or(repair) }
}

fn of_server(case: Case<'_>, primary: &ServerName, server: &ServerName) -> Option<Wanted> {
    let Case { cluster, seen, .. } = case;
    let is_asked_back = cluster.members.get(server).is_some_and(|member| member.rejoin.is_some());
    let examination = || {
        let facts = case.facts(server).filter(|it| member::is_itself(cluster, server, it))?;
        crash::examination(case, server, facts).filter(|_| is_seen_as_it_is(cluster, seen, server))
    };
    if !cluster.definition.policy.repair && !is_asked_back {
        return rewind::release(case, server).or_else(examination).map(Wanted::Step);
    }
    let Some(facts) = case.facts(server) else {
        return start(case, server).or_else(|| rewind::release(case, server).map(Wanted::Step));
    };
    if !is_seen_as_it_is(cluster, seen, server) || successor::may_be_hidden(case, primary) {
        return None;
    }
    let member = cluster.members.get(server)?;
    if !member::is_itself(cluster, server, facts) {
        return None; // another server behind this address: a person must look
    }
    if keeps_a_fence(case, server) {
        return Some(Wanted::Step(StepKind::Unfence));
    }
    if server == primary {
        let goal = examination().or_else(|| primary_goal(case, facts));
        let goal = goal.or_else(|| memory_tables::primary_goal(case, facts));
        let goal = goal.or_else(|| publish::reader_goal(case, server));
        let goal = goal.or_else(|| rewind::on_primary(case, server, facts));
        return goal.or_else(|| errant::injection(case, facts)).map(Wanted::Step);
    }
    if aside::may_be_promoted(case, server) {
        return None;
    }
    if aside::may_stay_writable(case, server, facts) {
        return publish::reader_goal(case, server).map(Wanted::Step);
    }
    if mariadb::must_be_fenced(cluster, server, facts)
        || resists_demotion(cluster, server, facts)
        || rewind::needs_kill(case, server, facts)
    {
        // Without SSH its commits go on waiting, and status reports two writable servers.
        cluster.definition.server(server)?.ssh.as_ref()?;
        return Some(Wanted::Step(StepKind::Fence { vips: cluster.vips() }));
    }
    // An unfinished demotion may have left the server in `offline_mode`, so it is finished first.
    let is_half_harmless = cluster.chores.get(server).is_some_and(|chore| {
        chore.goal == StepKind::MakeReadOnly && !chore.runs.is_empty() && facts.offline
    });
    // A guard in `quorum` mode leaves a former primary in `offline_mode`, with its commits still waiting.
    let is_only_offline = !facts.read_only && member.standing != Standing::Member;
    // Behind a running primary, the step that repoints a former primary finishes its demotion.
    let is_half_demoted = matches!(member.standing, Standing::Former { .. })
        && member.left_out.is_none()
        && case.facts(primary).is_none()
        && (facts.offline || facts.semi_sync.as_ref().is_some_and(|it| it.source_enabled));
    if facts.is_writable() || is_half_harmless || is_only_offline || is_half_demoted {
        return Some(Wanted::Step(StepKind::MakeReadOnly));
    }
    if aside::unrecorded(case, server).is_some() {
        return None;
    }
    if let Some(goal) = examination()
        .or_else(|| durability::goal(cluster, server, facts))
        .or_else(|| memory_tables::replica_goal(case, server))
    {
        return Some(Wanted::Step(goal));
    }
    if member.left_out.is_some() {
        return drain(case, primary, (server, facts))
            .or_else(|| rewind::release(case, server))
            .map(Wanted::Step);
    }
    match &member.standing {
        Standing::Member => {
            let astray = history::skip(case, server, facts)
                .map(Wanted::Step)
                .or_else(|| repair(case, primary, (server, facts)));
            let goal = || {
                let locked = ackers::let_in(case, server, facts);
                locked
                    .or_else(|| publish::reader_goal(case, server))
                    .or_else(|| rewind::release(case, server))
                    .or_else(|| identity::unfinished(case, server))
                    .map(Wanted::Step)
            };
            astray.or_else(goal)
        }
        Standing::Quarantined { errant, findings, saved } => {
            let rebuild = || rebuild(case, server);
            let Some(may) = former(case, primary, (server, facts), true) else {
                return second_clone(case, server, facts);
            };
            let copy = saved.as_ref();
            quarantined(case, server, (errant, findings.as_ref(), copy), may)
                .or_else(|| rebuild().map(Wanted::Step))
        }
        Standing::Former { vips_dropped } => second_clone(case, server, facts)
            .or_else(|| former(case, primary, (server, facts), *vips_dropped)),
    }
}

/// Whether a former primary's commits still wait after every try to disconnect its clients has failed. Only SIGKILL
/// then ends the waits unheard.
fn resists_demotion(cluster: &ClusterState, server: &ServerName, facts: &ServerFacts) -> bool {
    let has_failed = cluster.chores.get(server).is_some_and(|chore| match chore.goal {
        StepKind::MakeReadOnly => order::failures(chore) >= order::TRIES,
        StepKind::Fence { .. } => true,
        _ => false,
    });
    has_failed
        && cluster.formers().contains(server)
        && cluster.definition.server(server).is_some_and(|it| it.ssh.is_some())
        && facts.semi_sync.as_ref().is_some_and(|it| it.source_enabled && it.waiting > 0)
}

/// Whether a running member's host still has a fence's file, by a check that is newer than every step. The removal comes
/// after any other task, and a failed one is not repeated before the next check.
fn keeps_a_fence(case: Case<'_>, server: &ServerName) -> bool {
    let Case { cluster, seen, .. } = case;
    let audit =
        seen.audits.get(server).filter(|it| seen.ended.values().all(|ended| *ended <= it.host_at));
    let mut faults = audit.iter().flat_map(|it| &it.host).flat_map(|host| &host.faults);
    faults.any(|fault| matches!(fault, HostFault::Fenced { .. }))
        && cluster.members.get(server).is_some_and(|member| member.standing == Standing::Member)
        && cluster.chores.get(server).is_none_or(|chore| chore.goal == StepKind::Unfence)
}

fn name(cluster: &ClusterState) -> ClusterName {
    cluster.definition.name.clone()
}
