//! The managers make the requests that an operator would make with `conclave rejoin`: always for a living primary that they
//! have killed, and with the policy `heal` for any former primary.
//!
//! They never discard a transaction that may have been acknowledged (safety invariant 11).

use super::{ackers, check, crash, fitness, order, postponement, rejoin, verdict, verify};
use crate::{
    decide::{case::Case, view::Move},
    model::{
        Actor, Applier, Attempt, Boot, Cause, Discard, GtidSet, OrderlyStop, Problem, Receiver,
        Rejoin, ReplicaFacts, Route, ServerFacts, ServerName, StepKind, StepRecord,
        comparison::{Pass, PassChange, Scope, Verdict},
        rewind::WayOut,
    },
    state::{Command, GroupState, Member, Standing},
};

/// The next request to take a server back.
pub fn next(case: Case<'_>) -> Option<Move> {
    start(case).or_else(|| copy(case))
}

/// The servers that the managers may take back by themselves.
fn waiting(case: Case<'_>) -> impl Iterator<Item = (&ServerName, &Member)> {
    let Case { cluster, .. } = case;
    cluster.members.iter().filter(move |(server, member)| {
        cluster.pause.is_none()
            && member.left_out.is_none()
            && !cluster.is_primary(server)
            && !fitness::recorded(cluster, server).is_half_copied()
    })
}

fn request(case: Case<'_>, server: &ServerName, rejoin: Rejoin) -> Move {
    let (cluster, epoch) = (case.cluster.definition.name.clone(), case.cluster.epoch);
    Move::propose(Command::Rejoin { cluster, epoch, server: server.clone(), rejoin })
}

/// The request to start a former primary. It needs no running primary, because the next failover may need that server.
pub(super) fn start(case: Case<'_>) -> Option<Move> {
    let (server, _) = waiting(case).find(|(server, member)| {
        matches!(member.standing, Standing::Former { .. })
            && member.rejoin.is_none()
            && may_be_started(case, server)
            && !rejoin::may_hold_replaced_rows(case, server)
    })?;
    let (actor, discard, extra) = (Actor::Group, Discard::Nothing, GtidSet::empty());
    Some(request(case, server, Rejoin { actor, discard, extra, is_started: false }))
}

/// The request to rebuild a running server.
fn copy(case: Case<'_>) -> Option<Move> {
    let Case { cluster, .. } = case;
    if !cluster.definition.policy.heal
        || verdict::is_in_doubt(case)
        || case.facts(cluster.primary()?).is_none()
    {
        return None;
    }
    waiting(case).find_map(|(server, member)| {
        let allows_proved = || {
            let plan = rejoin::plan(case.view, &cluster.definition.name, server, Discard::Proved);
            plan.refusals.is_empty().then_some((Discard::Proved, plan.extra))
        };
        let is_stranded = is_stranded(case, server, member) || is_in_doubt(case, server, member);
        let (discard, extra) = match (&member.standing, &member.rejoin) {
            (_, Some(it))
                if !is_stranded || it.actor != Actor::Group || it.discard != Discard::Nothing =>
            {
                None
            }
            _ if is_stranded => allows_proved().filter(|it| it.1.is_empty()),
            (Standing::Member | Standing::Former { .. }, _) => None,
            _ if rejoin::may_hold_replaced_rows(case, server) => None,
            (Standing::Quarantined { errant, .. }, _) => {
                allows_proved().filter(|_| !errant.is_subset(&super::errant::inert(case, server)))
            }
        }?;
        let rejoin = Rejoin { actor: Actor::Group, discard, extra, is_started: is_stranded };
        Some(request(case, server, rejoin))
    })
}

/// Whether only a copy can fill the server, because binlogs have expired, and it has no row of its own. A delay or a filter
/// keeps other rows on purpose, and an operator may be restoring a replica that has no error.
fn is_stranded(case: Case<'_>, server: &ServerName, member: &Member) -> bool {
    let Some((facts, primary)) =
        case.facts(server).zip(case.cluster.primary().and_then(|it| case.facts(it)))
    else {
        return false;
    };
    let link = facts.replica.as_ref();
    let is_refused = link
        .and_then(|it| it.receiver_error.as_ref())
        .is_some_and(|it| ReplicaFacts::is_fatal(it.0));
    case.view.group.format >= GroupState::HEALS_IN_PLACE
        && match member.standing {
            Standing::Member => is_refused,
            Standing::Former { .. } => is_refused || was_primary(case, server),
            Standing::Quarantined { .. } => false,
        }
        && rejoin::has_missed_binlogs(case, facts)
        && super::history::skip(case, server, facts).is_none()
        && !case
            .cluster
            .chores
            .get(server)
            .is_some_and(|it| matches!(it.goal, StepKind::Task { .. }) && !it.has_failed())
        && super::member::errant(primary, facts).is_empty()
        && link.is_none_or(|it| {
            it.delay_seconds == 0 && it.filters.is_empty() && !it.applier.has_failed()
        })
}

/// Whether a copy would end the doubt that a crash has left. A server whose acknowledgements the commits need rejoins first.
fn is_in_doubt(case: Case<'_>, server: &ServerName, member: &Member) -> bool {
    let both = case.facts(server).zip(case.cluster.primary().and_then(|it| case.facts(it)));
    both.is_some_and(|(facts, primary)| {
        let is_plain = |it: &ReplicaFacts| it.delay_seconds == 0 && it.filters.is_empty();
        crash::needs_copy(case, server, facts)
            && !matches!(member.standing, Standing::Quarantined { .. })
            && primary.is_writable()
            && !ackers::are_too_few(case)
            && super::member::errant(primary, facts).is_empty()
            && facts.replica.as_ref().is_none_or(is_plain)
    })
}

/// The managers repeat a pass that has ended without a verdict after this time.
const PASS_PAUSE_MS: u64 = 3_600_000;

/// Begins a pass of `conclave verify` for the doubts that no copy ends: that of the primary, and that of a replica which the
/// cluster cannot spare or the managers cannot copy.
pub(super) fn compare(case: Case<'_>) -> Option<Move> {
    let Case { view, cluster, .. } = case;
    let is_doubted = |it: &Member| {
        it.has_crashed_unflushed && it.standing == Standing::Member && it.compared.last.is_none()
    };
    let is_recent = |it: &Pass| {
        let has_verdict =
            it.error.is_none() && it.replicas.values().all(|it| it.verdict() == Verdict::Equal);
        it.ended_ms.is_none_or(|at| {
            it.actor == Actor::Group && !has_verdict && view.wall_ms < at + PASS_PAUSE_MS
        })
    };
    let is_due = cluster.definition.policy.heal
        && cluster.members.values().any(is_doubted)
        && cluster.members.values().all(|it| !it.compared.differs() && it.rejoin.is_none())
        && cluster.pause.is_none()
        && cluster.chores.is_empty()
        && !cluster.pass.as_deref().is_some_and(is_recent)
        && is_healed(case)
        && next(case).is_none();
    let name = &cluster.definition.name;
    let pass =
        is_due.then(|| verify::plan(view, name, Scope::default(), Pass::RATE, Actor::Group))?;
    let change = PassChange::Begin(Box::new(pass.ok()?));
    Some(Move::propose(Command::Verify { cluster: name.clone(), change, wall_ms: view.wall_ms }))
}

/// Whether the server has not been a member since a failover replaced it. An operator may have stopped a replica that missed one.
fn was_primary(case: Case<'_>, server: &ServerName) -> bool {
    let last = case.cluster.closed().rev().find(|it| it.stage.point_of_no_return().is_some());
    last.is_some_and(|it| it.revokes.iter().any(|regime| regime.primary == *server))
        || case.cluster.members.get(server).is_some_and(|it| it.way_back.succession.is_some())
}

/// Whether a repair task has failed repeatedly. A copy that runs has passed the checks that refused it before.
pub(super) fn is_failing(case: Case<'_>, task: &StepRecord) -> bool {
    let is_copying =
        matches!(task.goal, StepKind::Rebuild { .. }) && case.seen.amounts.contains_key(&task.id);
    order::failures(task) >= order::TRIES && !is_copying
}

/// Why healing does not go on with a server, if no other problem says so.
pub(super) fn obstacle(case: Case<'_>, server: &ServerName) -> Option<Problem> {
    let Case { view, cluster, .. } = case;
    let member = cluster.members.get(server).filter(|it| {
        it.standing != Standing::Member && it.left_out.is_none() && cluster.attempt.is_none()
    })?;
    let problem = |why: String, way| Some(Problem::Unhealed { server: server.clone(), why, way });
    if member.rejoin.is_some() {
        // A host that does not answer is a problem of its own.
        let is_reached =
            !matches!(case.seen.logins.get(server), Some(Err(_))) || case.facts(server).is_some();
        let failing = cluster.chores.get(server).filter(|it| is_reached && is_failing(case, it));
        let why =
            failing.and_then(|it| it.runs.iter().rev().find_map(|run| run.outcome.as_ref()?.why()));
        if let Some(why) = why {
            return problem(why.into(), WayOut::Cause);
        }
    }
    let is_proved = matches!(&member.standing, Standing::Quarantined { findings: Some(it), saved: Some(_), .. } if it.is_all_proved());
    let needs_copy = case.facts(server).is_some_and(|it| rejoin::has_missed_binlogs(case, it));
    let is_busy = cluster
        .chores
        .get(server)
        .is_some_and(|it| matches!(it.goal, StepKind::Rebuild { .. } | StepKind::StartServer));
    let is_due = cluster.definition.policy.heal && (is_proved || needs_copy) && !is_busy;
    let refusal = |discard| {
        rejoin::plan(view, &cluster.definition.name, server, discard).refusals.into_iter().next()
    };
    let why = is_due.then(|| refusal(Discard::Proved))??;
    match refusal(Discard::All) {
        None => problem(why, WayOut::DiscardAll),
        Some(why) => problem(why, WayOut::Cause),
    }
}

/// The start of an isolated primary finds its old mysqld running. A fence is about to kill that one, so the start is due again.
pub(super) fn start_again(case: Case<'_>, server: &ServerName) -> Option<Move> {
    let Case { cluster, seen, .. } = case;
    let member =
        cluster.members.get(server).filter(|it| matches!(it.standing, Standing::Former { .. }))?;
    let rejoin = member.rejoin.clone().filter(|it| it.is_started && it.extra.is_empty())?;
    let boots_closed =
        super::traits::of(case, server).boot == Boot::ReadOnly && !seen.start_open.contains(server);
    boots_closed.then(|| request(case, server, Rejoin { is_started: false, ..rejoin }))
}

/// The last-failover interval stops a chain of crashes. An operator's stop or restart of the primary is no crash. The policy may also trust
/// a cluster that has healed.
pub(super) fn end_interval(case: Case<'_>) -> Option<Move> {
    let Case { cluster, .. } = case;
    let last = cluster.attempt_of(cluster.last_failover.as_ref()?.epoch)?;
    let is_due = last.orderly_stop().is_some()
        || cluster.definition.policy.end_interval_when_healed && is_healed(case);
    is_due.then(|| Move::propose(Command::EndInterval { cluster: cluster.definition.name.clone() }))
}

/// Whether the primary is writable, and every other server replicates or is drained.
fn is_healed(case: Case<'_>) -> bool {
    let replicates = |it: &ServerFacts| {
        it.replica
            .as_ref()
            .is_some_and(|link| link.receiver == Receiver::On && link.applier == Applier::On)
    };
    let mut members = case.cluster.members.iter().filter(|(_, it)| it.left_out.is_none());
    members.all(|(name, member)| {
        member.standing == Standing::Member
            && case.facts(name).is_some_and(|it| {
                if case.cluster.is_primary(name) { it.is_writable() } else { replicates(it) }
            })
    })
}

/// Only a former primary is started. A server that is known to boot writable stays fenced.
fn may_be_started(case: Case<'_>, server: &ServerName) -> bool {
    let Case { cluster, seen, .. } = case;
    let last = cluster.closed().rev().find(|attempt| attempt.stage.point_of_no_return().is_some());
    let Some((last, defined)) = last.zip(cluster.definition.server(server)) else { return false };
    let (policy, boot) = (&cluster.definition.policy, super::traits::of(case, server).boot);
    let is_wanted = policy.heal && rejoin::can_start(defined)
        || policy.rejoin
            && policy.repair
            && boot == Boot::ReadOnly
            && stops_every_application(case, server)
            && defined.ssh.is_some()
            && last.revokes.iter().any(|regime| regime.primary == *server)
            && (was_killed_alive(case, last, server)
                || last.orderly_stop() == Some(OrderlyStop::Restart));
    is_wanted
        && !was_stopped(case, server)
        && was_primary(case, server)
        && seen.observations.get(server).is_some_and(|look| look.seen.is_err())
        && !matches!(seen.logins.get(server), Some(Err(_)))
        && !super::traits::may_boot_writable(case, server)
}

/// Whether an operator has stopped the unit of this former primary. It stays down until an operator starts it.
pub(super) fn was_stopped(case: Case<'_>, server: &ServerName) -> bool {
    let last = case
        .cluster
        .closed()
        .rev()
        .find(|it| it.old_primary == *server && it.stage.point_of_no_return().is_some());
    last.is_some_and(|it| it.orderly_stop() == Some(OrderlyStop::Stop))
}

/// Whether healing will start or rebuild the server without a request, at the latest when its host answers.
pub(super) fn is_due(case: Case<'_>, server: &ServerName) -> bool {
    let Case { cluster, .. } = case;
    let is_awaited = cluster.definition.policy.heal
        && cluster.formers().contains(server)
        && case.facts(server).is_none()
        && cluster.definition.server(server).is_some_and(rejoin::can_start)
        && !super::traits::may_boot_writable(case, server)
        && was_primary(case, server)
        && !was_stopped(case, server)
        && !rejoin::may_hold_replaced_rows(case, server);
    let is_next = matches!(next(case), Some(Move::Propose { command })
        if matches!(&*command, Command::Rejoin { server: it, .. } if it == server));
    is_awaited || is_next
}

/// `read_only` alone does not stop a privileged account.
fn stops_every_application(case: Case<'_>, server: &ServerName) -> bool {
    let is_privileged = |it: &check::Finding| it.check.code == check::UNPRIVILEGED_APPLICATIONS;
    case.seen.last_answer(server).is_some_and(ServerFacts::has_super_read_only)
        || case.cluster.definition.mode.keeps_one_primary()
            && !check::risks(case).iter().any(is_privileged)
}

/// Whether a fence has killed a mysqld that had only been silent or cut off. Either the attempt fenced it on a host that
/// answered, or the server was still writable after the attempt and a repair task fenced it.
fn was_killed_alive(case: Case<'_>, attempt: &Attempt, server: &ServerName) -> bool {
    let Case { seen, .. } = case;
    let was_silent = matches!(attempt.opening.cause, Cause::PrimaryDown | Cause::AckersLost)
        && !postponement::is_refusing_a_majority(&attempt.opening.tally);
    let is_lost_later = seen
        .lost
        .get(&Route::Server(server.clone()))
        .is_some_and(|since| *since > seen.progress_at);
    let was_writable = seen.last_answers.get(server).is_some_and(ServerFacts::is_writable);
    was_silent && (attempt.is_fenced(server) || is_lost_later && was_writable)
}
