//! The managers make the requests that an operator would make with `conclave rejoin`: always for a living primary that they
//! have killed, and with the policy `heal` for any former primary.
//!
//! They never discard a transaction that may have been acknowledged (safety invariant 11).

use super::rejoin;
use crate::{
    decide::{
        case::Case,
        rules::{
            detection::verdict,
            failover::postponement,
            server::{
                ackers, check, crash, errant, fitness, member,
                next::{self, Awaited, Next},
                traits,
            },
        },
        view::Move,
    },
    model::{
        Actor, Attempt, Boot, Cause, Discard, GtidSet, OrderlyStop, Rejoin, ReplicaFacts, Route,
        ServerFacts, ServerName, StepKind, advice::Goal,
    },
    state::{Command, Member, Standing},
};

pub(crate) fn request(case: Case<'_>, server: &ServerName, rejoin: Rejoin) -> Move {
    let (cluster, epoch) = (case.cluster.definition.name.clone(), case.cluster.epoch);
    Move::propose(Command::Rejoin { cluster, epoch, server: server.clone(), rejoin })
}

/// The start of a former primary that is down. It needs no running primary, because the next failover may need that server.
pub(crate) fn start(case: Case<'_>, server: &ServerName) -> Next {
    let Case { cluster, seen, .. } = case;
    if was_stopped(case, server) && cluster.definition.policy.heal {
        return Next::NeedsOperator(next::Cause::Stopped);
    }
    if !is_start_wanted(case, server)
        || traits::may_boot_writable(case, server)
        || fitness::recorded(cluster, server).is_half_copied()
        || rejoin::may_hold_replaced_rows(case, server)
    {
        return Next::NeedsOperator(next::Cause::NoRequest);
    }
    if cluster.pause.is_some() {
        return Next::NeedsOperator(next::Cause::Paused);
    }
    if matches!(seen.logins.get(server), Some(Err(_))) {
        return Next::Wait(Awaited::Host, Goal::Start);
    }
    if seen.observations.get(server).is_none_or(|look| look.seen.is_ok()) {
        return Next::Wait(Awaited::Probe, Goal::Start);
    }
    let (actor, discard, extra) = (Actor::Group, Discard::Nothing, GtidSet::empty());
    Next::Ask(Rejoin { actor, discard, extra, is_started: false })
}

/// The request to rebuild a running server, or the reason why that request is not made yet. `None`: healing wants no copy.
pub(crate) fn copy(case: Case<'_>, (server, member): (&ServerName, &Member)) -> Option<Next> {
    let Case { view, cluster, .. } = case;
    if !cluster.definition.policy.heal
        || member.left_out.is_some()
        || crate::decide::rules::server::hold::of(cluster, case.seen, server).is_some()
        || cluster.is_primary(server)
        || case.facts(server).is_none()
        || case.facts(cluster.primary()?).is_none()
        || fitness::recorded(cluster, server).is_half_copied()
    {
        return None;
    }
    let is_stranded = is_stranded(case, server, member);
    let has_no_errant = is_stranded || is_in_doubt(case, server, member);
    let is_proved = matches!(&member.standing, Standing::Quarantined { errant, findings: Some(found), saved: Some(_) }
        if found.is_all_proved()
            && !errant.is_subset(&errant::inert(case, server))
            && !rejoin::may_hold_replaced_rows(case, server));
    let is_due = match &member.rejoin {
        Some(request) => {
            has_no_errant && request.actor == Actor::Group && request.discard == Discard::Nothing
        }
        None => has_no_errant || is_proved,
    };
    if !is_due {
        return None;
    }
    let plan = rejoin::plan(view, &cluster.definition.name, server, Discard::Proved);
    let idle = if cluster.pause.is_some() {
        Next::NeedsOperator(next::Cause::Paused)
    } else if verdict::is_in_doubt(case) {
        Next::Wait(Awaited::Primary, Goal::Copy)
    } else if !plan.refusals.is_empty() || has_no_errant && !plan.extra.is_empty() {
        Next::NeedsOperator(next::Cause::CopyRefused)
    } else {
        let (actor, discard) = (Actor::Group, Discard::Proved);
        return Some(Next::Ask(Rejoin {
            actor,
            discard,
            extra: plan.extra,
            is_started: has_no_errant,
        }));
    };
    // A server in doubt replicates meanwhile, and so does a quarantined one whose transactions the primary has got.
    let is_errant = || {
        let both = case.facts(server).zip(cluster.primary().and_then(|it| case.facts(it)));
        both.is_some_and(|(facts, primary)| {
            !crate::decide::rules::server::member::errant(primary, facts).is_empty()
        })
    };
    (is_stranded || is_proved && is_errant()).then_some(idle)
}

/// Whether only a copy can fill the server, because binlogs have expired or it would skip transactions, and it has no row of its
/// own. A delay or a filter keeps other rows on purpose, and an operator may be restoring a replica that has no error.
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
    let would_skip = crate::decide::rules::server::member::is_from_old_backup(case, server, facts);
    let is_stranded = match member.standing {
        Standing::Member => is_refused,
        Standing::Former { .. } => is_refused || would_skip || was_primary(case, server),
        Standing::Quarantined { .. } => false,
    };
    is_stranded
        && (would_skip || rejoin::has_missed_binlogs(case, facts))
        && crate::decide::rules::server::history::skip(case, server, facts).is_none()
        && !case
            .cluster
            .repairs
            .get(server)
            .is_some_and(|it| matches!(it.goal, StepKind::Task { .. }) && !it.has_failed())
        && crate::decide::rules::server::member::errant(primary, facts).is_empty()
        && link.is_none_or(|it| {
            it.delay_seconds == 0 && it.filters.is_empty() && !it.applier.has_failed()
        })
}

/// Whether a copy would end the doubt that a crash has left. A server whose acknowledgements the commits need rejoins first.
pub(crate) fn is_in_doubt(case: Case<'_>, server: &ServerName, member: &Member) -> bool {
    let both = case.facts(server).zip(case.cluster.primary().and_then(|it| case.facts(it)));
    both.is_some_and(|(facts, primary)| {
        let is_plain = |it: &ReplicaFacts| it.delay_seconds == 0 && it.filters.is_empty();
        crash::needs_copy(case, server, facts)
            && !member.way_back.has_inherited_doubt
            && !matches!(member.standing, Standing::Quarantined { .. })
            && primary.is_writable()
            && !ackers::are_too_few(case)
            // Two copies at once could take the last acker.
            && case.cluster.members.iter().all(|(name, it)| {
                name == server || it.rejoin.as_ref().is_none_or(|request| request.discard == Discard::Nothing)
            })
            && crate::decide::rules::server::member::errant(primary, facts).is_empty()
            && facts.replica.as_ref().is_none_or(is_plain)
    })
}

/// Whether the server has not been a member since a failover replaced it. An operator may have stopped a replica that missed one.
fn was_primary(case: Case<'_>, server: &ServerName) -> bool {
    let last = case.cluster.closed().rev().find(|it| it.stage.point_of_no_return().is_some());
    let is_last = last
        .is_some_and(|it| it.revokes.iter().any(|primary_term| primary_term.primary == *server));
    let way_back = case.cluster.members.get(server).map(|it| &it.way_back);
    way_back.is_some_and(|it| !it.is_inherited && (is_last || it.succession.is_some()))
}

/// The start of an isolated primary finds its old mysqld running. A fence is about to kill that one, so the start is due again.
pub(crate) fn start_again(case: Case<'_>, server: &ServerName) -> Option<Move> {
    let Case { cluster, seen, .. } = case;
    let member =
        cluster.members.get(server).filter(|it| matches!(it.standing, Standing::Former { .. }))?;
    let rejoin = member.rejoin.clone().filter(|it| it.is_started && it.extra.is_empty())?;
    let boots_closed =
        traits::of(case, server).boot == Boot::ReadOnly && !seen.start_open.contains(server);
    boots_closed.then(|| request(case, server, Rejoin { is_started: false, ..rejoin }))
}

/// Whether the policy has the managers start this server. Only a former primary is started.
fn is_start_wanted(case: Case<'_>, server: &ServerName) -> bool {
    let Case { cluster, .. } = case;
    let last = cluster.closed().rev().find(|attempt| attempt.stage.point_of_no_return().is_some());
    let Some((last, defined)) = last.zip(cluster.definition.server(server)) else { return false };
    let (policy, boot) = (&cluster.definition.policy, traits::of(case, server).boot);
    let is_wanted = policy.heal && member::can_start(defined)
        || policy.rejoin
            && policy.repair
            && boot == Boot::ReadOnly
            && stops_every_application(case, server)
            && defined.ssh.is_some()
            && last.revokes.iter().any(|primary_term| primary_term.primary == *server)
            && (was_killed_alive(case, last, server)
                || last.orderly_stop() == Some(OrderlyStop::Restart));
    is_wanted && !was_stopped(case, server) && was_primary(case, server)
}

/// Whether an operator has stopped the unit of this former primary. It stays down until its next start, which the fence turns into a request.
fn was_stopped(case: Case<'_>, server: &ServerName) -> bool {
    let last = case.cluster.replacement_of(server);
    last.is_some_and(|it| it.orderly_stop() == Some(OrderlyStop::Stop))
        && !(case.cluster.definition.policy.heal && case.seen.skipped_starts.contains(server))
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
