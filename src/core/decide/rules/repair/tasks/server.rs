//! Decides what happens next to one server, in the order of urgency:
//!
//! 1. its identity
//! 2. its demotion, if it is writable beside the primary
//! 3. a person's work on it
//! 4. its start
//! 5. its copy
//! 6. its replication

use super::{
    local_statements,
    primary::primary_goal,
    replica::{drain, repair},
    returning::{down, former, quarantined, second_clone},
};
use crate::{
    decide::{
        case::Case,
        rules::{
            detection::successor,
            failover::order,
            repair::{heal, rewind},
            routing::{vip, vip_placement},
            server::{
                ackers, aside, crash, durability, errant, history, hold, identity, mariadb, member,
                next::{Awaited, Cause, Next},
                owner,
            },
        },
        view::ClusterView,
    },
    model::{Discard, HostFault, ServerFacts, ServerName, StepKind, StepRecord, advice::Goal},
    state::{ClusterState, Member, Standing},
};

/// What happens next to the server.
pub(crate) fn of_server(case: Case<'_>, server: &ServerName) -> Next {
    let is_fresh = is_seen_as_it_is(case.cluster, case.seen, server);
    match decide(case, server, is_fresh) {
        Next::Wait(Awaited::Probe, Goal::Check) if !is_fresh => {
            decide(case, server, true).after_probe()
        }
        // A routine ends its own drains.
        Next::NeedsOperator(Cause::Drained) if case.cluster.running_routine().is_some() => {
            Next::Wait(Awaited::Routine, Goal::Check)
        }
        next => next,
    }
}

/// `is_fresh`: the server's last probe counts.
fn decide(case: Case<'_>, server: &ServerName, is_fresh: bool) -> Next {
    let Case { cluster, seen, .. } = case;
    let Some((primary, member)) = cluster.primary().zip(cluster.members.get(server)) else {
        return Next::NeedsOperator(Cause::ByHand);
    };
    if cluster.attempt.is_some() {
        return Next::Wait(Awaited::Attempt, Goal::Check);
    }
    if !owner::is_own(cluster, seen) {
        return Next::NeedsOperator(Cause::NotOwn);
    }
    if !owner::may_repair(cluster, seen) && case.facts(server).is_some() {
        return Next::Wait(Awaited::Probe, Goal::Check);
    }
    let repair = with_vip(case, server, repair_of(case, primary, (server, member), is_fresh));
    let next = match repair {
        Next::Run(ref goal) if is_urgent(goal) || matches!(goal, StepKind::ExamineCrash { .. }) => {
            repair
        }
        Next::Wait(Awaited::Probe | Awaited::Step, _) => repair,
        _ => heal::copy(case, (server, member)).unwrap_or(repair),
    };
    match (within_hold(case, server, next), cluster.repairs.get(server)) {
        (Next::Run(goal), Some(task)) if task.goal == goal && is_failing(case, task) => {
            Next::Retry(goal)
        }
        (next, _) => next,
    }
}

/// On a held replica the managers look after the receiver alone. No copy replaces its rows, and status advises none.
fn within_hold(case: Case<'_>, server: &ServerName, next: Next) -> Next {
    let Case { cluster, seen, .. } = case;
    let held = hold::of(cluster, seen, server).and(case.facts(server));
    let Some(facts) = held else { return next };
    let can_follow = |source: &ServerName| {
        let link = facts.replica.as_ref().zip(cluster.definition.server(source));
        link.is_some_and(|(link, it)| link.follows(it) && link.auto_position)
            || cluster.is_primary(source)
                && case.facts(source).is_some_and(|it| hold::can_move(facts, it))
            || link.is_some_and(|(link, it)| link.follows(it)) && facts.goes_by_place()
    };
    let is_barred = match &next {
        Next::Run(StepKind::Follow { source, .. }) => !can_follow(source),
        Next::Ask(request) => request.discard != Discard::Nothing,
        Next::InService
        | Next::Run(StepKind::Rebuild { .. })
        | Next::NeedsOperator(
            Cause::ThreadsStopped
            | Cause::ApplierError
            | Cause::RelayLog
            | Cause::NoRequest
            | Cause::CopyRefused,
        ) => true,
        _ => false,
    };
    if is_barred { Next::NeedsOperator(Cause::Held) } else { next }
}

/// Whether a repair task has failed repeatedly. A copy that runs has passed the checks that refused it before.
fn is_failing(case: Case<'_>, task: &StepRecord) -> bool {
    let is_copying =
        matches!(task.goal, StepKind::Rebuild { .. }) && case.seen.amounts.contains_key(&task.id);
    order::failures(task) >= order::TRIES && !is_copying
}

fn is_urgent(goal: &StepKind) -> bool {
    matches!(goal, StepKind::MakeReadOnly | StepKind::Fence { .. } | StepKind::DropVips { .. })
}

/// A VIP that was left behind comes before each repair that may take long. It waits for a demotion, and for a copy or a start that
/// has begun. After a failure it comes last.
fn with_vip(case: Case<'_>, server: &ServerName, repair: Next) -> Next {
    use StepKind::{DropVips, Rebuild, Rewind, StartServer};
    let waits = match case.cluster.repairs.get(server) {
        Some(StepRecord { goal: Rebuild { .. }, .. }) => return repair,
        Some(task @ StepRecord { goal: DropVips { .. }, .. }) => task.has_failed(),
        Some(task @ StepRecord { goal: StartServer | Rewind { .. }, .. }) => !task.has_failed(),
        Some(_) | None => false,
    };
    let leftover = vip::left_behind(case, server);
    if waits
        || matches!(&repair, Next::Run(goal) if is_urgent(goal))
        || matches!(repair, Next::Ask(_))
    {
        return repair.or_run(|| leftover);
    }
    leftover.map_or(repair, Next::Run)
}

fn repair_of(
    case: Case<'_>,
    primary: &ServerName,
    (server, member): (&ServerName, &Member),
    is_fresh: bool,
) -> Next {
    let Case { cluster, .. } = case;
    let Some(facts) = case.facts(server) else {
        return down(case, (server, member)).or_run(|| rewind::release(case, server));
    };
    let is_itself = member::is_itself(cluster, server, facts);
    let examination = || crash::examination(case, server, facts).filter(|_| is_itself && is_fresh);
    if !cluster.definition.policy.repair && member.rejoin.is_none() {
        let cause =
            if member.standing == Standing::Member { Cause::ByHand } else { Cause::NoRequest };
        return Next::NeedsOperator(cause)
            .or_run(|| rewind::release(case, server).or_else(examination));
    }
    if !is_fresh || !is_itself && identity::record(case, server).is_some() {
        return Next::Wait(Awaited::Probe, Goal::Check);
    }
    if !is_itself {
        return Next::NeedsOperator(Cause::ByHand);
    }
    if successor::may_be_hidden(case, primary) {
        return Next::Wait(Awaited::Primary, Goal::Check);
    }
    if keeps_a_fence(case, server) {
        return Next::Run(StepKind::Unfence);
    }
    if server == primary {
        return Next::InService
            .or_run(examination)
            .or_run(|| primary_goal(case, facts))
            .or_run(|| local_statements::primary_goal(case, facts))
            .or_run(|| vip_placement::reader_goal(case, server))
            .or_run(|| rewind::on_primary(case, server, facts))
            .or_run(|| identity::on_primary(case, server, facts))
            .or_run(|| errant::injection(case, facts));
    }
    if aside::may_be_promoted(case, server) {
        return Next::Wait(Awaited::Primary, Goal::Check);
    }
    if aside::may_stay_writable(case, server, facts) {
        return Next::NeedsOperator(Cause::Drained)
            .or_run(|| vip_placement::reader_goal(case, server));
    }
    if let Some(next) = demotion(case, primary, (server, member), facts) {
        return next;
    }
    if aside::unrecorded(case, server).is_some() {
        return Next::Wait(Awaited::Probe, Goal::Check);
    }
    if let Some(goal) = examination()
        .or_else(|| durability::goal(cluster, server, facts))
        .or_else(|| local_statements::replica_goal(case, server))
    {
        return Next::Run(goal);
    }
    if member.left_out.is_some() {
        return Next::NeedsOperator(Cause::Drained)
            .or_run(|| drain(case, primary, (server, facts)))
            .or_run(|| rewind::release(case, server));
    }
    match &member.standing {
        Standing::Member => history::skip(case, server, facts)
            .map_or_else(|| repair(case, primary, (server, facts)), Next::Run)
            .or_run(|| ackers::let_in(case, server, facts))
            .or_run(|| vip_placement::reader_goal(case, server))
            .or_run(|| rewind::release(case, server))
            .or_run(|| identity::on_replica(case, server)),
        Standing::Quarantined { errant, findings, saved } => {
            let rejoining = former(case, primary, (server, facts), true);
            if !rejoining.is_action() {
                return second_clone(case, server, facts).unwrap_or(rejoining);
            }
            quarantined(case, server, (errant, findings.as_ref(), saved.as_ref()), rejoining)
        }
        Standing::Former { vips_dropped } => {
            let rejoining = || former(case, primary, (server, facts), *vips_dropped);
            second_clone(case, server, facts).map_or_else(rejoining, |copy| copy.or(rejoining))
        }
    }
}

/// The step that ends the writes of a server beside the primary. `None`: it takes none.
fn demotion(
    case: Case<'_>,
    primary: &ServerName,
    (server, member): (&ServerName, &Member),
    facts: &ServerFacts,
) -> Option<Next> {
    let Case { cluster, .. } = case;
    if mariadb::must_be_fenced(cluster, server, facts)
        || resists_demotion(cluster, server, facts)
        || rewind::needs_kill(case, server, facts)
    {
        // Without SSH its commits go on waiting, and status reports two writable servers.
        return Some(match cluster.definition.server(server).and_then(|it| it.ssh.as_ref()) {
            Some(_) => Next::Run(StepKind::Fence { vips: cluster.vips() }),
            None => Next::NeedsOperator(Cause::Unfenced),
        });
    }
    if rewind::awaits_login(case, server, facts) {
        return Some(Next::Wait(Awaited::Probe, Goal::Close));
    }
    // An unfinished demotion may have left the server in `offline_mode`, so it is finished first.
    let is_half_read_only = cluster.repairs.get(server).is_some_and(|repair| {
        repair.goal == StepKind::MakeReadOnly && !repair.runs.is_empty() && facts.offline
    });
    // A guard in `quorum` mode leaves a former primary in `offline_mode`, with its commits still waiting.
    let is_only_offline = !facts.read_only && member.standing != Standing::Member;
    // Behind a running primary, the step that repoints a former primary finishes its demotion.
    let is_half_demoted = matches!(member.standing, Standing::Former { .. })
        && member.left_out.is_none()
        && case.facts(primary).is_none()
        && (facts.offline || facts.semi_sync.as_ref().is_some_and(|it| it.source_enabled));
    if facts.is_writable() || is_half_read_only || is_only_offline || is_half_demoted {
        return Some(Next::Run(StepKind::MakeReadOnly));
    }
    None
}

/// Whether no step has changed the server since its last probe.
pub(super) fn is_seen_as_it_is(
    cluster: &ClusterState,
    seen: &ClusterView,
    server: &ServerName,
) -> bool {
    let is_ending = seen.running.keys().any(|step| cluster.step(*step).is_none());
    let look = seen.observations.get(server);
    !is_ending && look.is_some_and(|look| seen.ended.values().all(|ended| look.at >= *ended))
}

/// Whether a former primary's commits still wait after every try to disconnect its clients has failed. Only SIGKILL
/// then ends the waits unheard.
fn resists_demotion(cluster: &ClusterState, server: &ServerName, facts: &ServerFacts) -> bool {
    let has_failed = cluster.repairs.get(server).is_some_and(|repair| match repair.goal {
        StepKind::MakeReadOnly => order::failures(repair) >= order::TRIES,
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
pub(super) fn keeps_a_fence(case: Case<'_>, server: &ServerName) -> bool {
    let Case { cluster, seen, .. } = case;
    let audit =
        seen.audits.get(server).filter(|it| seen.ended.values().all(|ended| *ended <= it.host_at));
    let mut faults = audit.iter().flat_map(|it| &it.host).flat_map(|host| &host.faults);
    faults.any(|fault| matches!(fault, HostFault::Fenced { .. }))
        && cluster.members.get(server).is_some_and(|member| member.standing == Standing::Member)
        && cluster.repairs.get(server).is_none_or(|repair| repair.goal == StepKind::Unfence)
}
