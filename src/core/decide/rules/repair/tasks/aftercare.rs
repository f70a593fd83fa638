//! The [`Next`] of the healing that needs no repair task on a server: a comparison of rows, the end of the last-failover interval,
//! and errant transactions that change no data.

use super::{local_statements, of_server};
use crate::{
    decide::{
        case::Case,
        rules::{
            detection::verdict,
            repair::{heal, verify},
            server::{
                doubt, errant, fitness,
                next::{Awaited, Cause, Next},
            },
        },
    },
    model::{
        Actor, Applier, MissingRows, Receiver, ServerFacts, ServerName,
        advice::Goal,
        comparison::{Pass, PassChange, Scope},
    },
    state::{Command, Member, Standing},
};

/// The managers repeat a pass that has ended without a verdict after this time.
const PASS_PAUSE_MS: u64 = 3_600_000;

/// The command that waits for a pass needs this time to fetch its report, which the next pass replaces.
const REPORT_MS: u64 = 5_000;

/// Between two of their passes, the managers pause this many times as long as the first one has worked.
const PASS_SHARE: u64 = 4;

/// What ends the doubt about a server's rows. A copy comes before a comparison.
pub(crate) fn of_doubt(case: Case<'_>, server: &ServerName) -> Next {
    let (own, comparison) = (of_server(case, server), comparison(case, server));
    let is_out = case.cluster.members.get(server).is_some_and(|it| !it.is_in_service());
    let is_busy = own.goal().is_some() && comparison.goal().is_none();
    if own.goal() == Some(Goal::Copy) || is_out || is_busy { own } else { comparison }
}

/// The reasons of a server's doubt that await a pass, because their signs have ended.
fn ended(case: Case<'_>, (server, member): (&ServerName, &Member)) -> Vec<MissingRows> {
    doubt::uncompared(member).filter(|it| !doubt::persists(case, server, *it)).collect()
}

/// The servers that a pass could clear now.
fn comparable<'a>(case: Case<'a>, primary: &ServerName) -> Vec<&'a ServerName> {
    let Case { cluster, .. } = case;
    // Only a pass over all servers can end the doubt about the primary.
    let is_whole = || {
        cluster.members.values().all(|it| !it.compared.differs_in_rows() && it.rejoin.is_none())
            && cluster.repairs.is_empty()
            && is_healed(case)
    };
    let is_ready = |(server, member): &(&ServerName, &Member)| {
        let needs_all = |reason: MissingRows| {
            *server == primary
                || reason == MissingRows::Crashed && cluster.definition.policy.heal
                || fitness::of(case, primary).may_have_lost_rows()
        };
        ended(case, (server, member)).into_iter().any(|it| !needs_all(it) || is_whole())
            && member.rejoin.is_none()
            && (*server == primary || verify::is_readable(case, server))
    };
    cluster.members.iter().filter(is_ready).map(|it| it.0).collect()
}

/// The pass of `conclave verify` for a server in doubt, also without the policy `heal`. With that policy, a copy comes first after
/// a crash.
pub(super) fn comparison(case: Case<'_>, server: &ServerName) -> Next {
    let Case { view, cluster, seen } = case;
    let (wait, by_hand) =
        (|it| Next::Wait(it, Goal::Compare), Next::NeedsOperator(Cause::Uncompared));
    let primary = cluster.primary().and_then(|it| cluster.members.get_key_value(it));
    let Some(((name, primary), member)) = primary.zip(cluster.members.get(server)) else {
        return wait(Awaited::Primary);
    };
    if cluster.running_pass().is_some() {
        return wait(Awaited::Step);
    }
    if ended(case, (server, member)).is_empty() || primary.compared.differs_in_rows() {
        return by_hand;
    }
    if cluster.pause.is_some() {
        return Next::NeedsOperator(Cause::Paused);
    }
    if !case.facts(name).is_some_and(ServerFacts::is_writable) || verdict::is_in_doubt(case) {
        return wait(Awaited::Primary);
    }
    let ready = comparable(case, name);
    if !ready.contains(&server) {
        return wait(Awaited::Healing);
    }
    let has_verdict = |pass: &Pass| {
        pass.error.is_none()
            && ready.iter().filter_map(|it| pass.replicas.get(*it)).all(|it| it.absence.is_none())
    };
    let is_within = |pass: &Pass, pause: u64| {
        let pause = if pass.actor == Actor::Group { pause.max(REPORT_MS) } else { REPORT_MS };
        pass.ended_ms.is_none_or(|at| view.wall_ms.abs_diff(at) < pause)
    };
    match cluster.pass.as_deref() {
        Some(it)
            if !has_verdict(it) && it.actor == Actor::Group && is_within(it, PASS_PAUSE_MS) =>
        {
            return by_hand;
        }
        Some(it) if is_within(it, it.tally.worked_ms.saturating_mul(PASS_SHARE)) => {
            return wait(Awaited::Pause);
        }
        Some(_) | None => {}
    }
    if !seen.running.is_empty()
        || cluster.members.iter().any(|it| matches!(heal::copy(case, it), Some(Next::Ask(_))))
    {
        return wait(Awaited::Healing);
    }
    let only = (ready.len() == 1 && server != name).then(|| server.clone());
    let (name, scope) = (&cluster.definition.name, Scope { server: only, ..Scope::default() });
    verify::plan(view, name, scope, None, Actor::Group).map_or(by_hand, |pass| {
        let change = PassChange::Begin(Box::new(pass));
        let command = Command::Verify { cluster: name.clone(), change, wall_ms: view.wall_ms };
        Next::Propose(Goal::Compare, Box::new(command))
    })
}

/// The last-failover interval stops a chain of crashes. An operator's stop or restart of the primary is no crash. The policy may also trust
/// a cluster that has healed.
pub(crate) fn of_interval(case: Case<'_>) -> Next {
    let Case { cluster, .. } = case;
    let Some(last) = &cluster.last_failover else { return Next::InService };
    let trusts_healing = cluster.definition.policy.end_interval_when_healed;
    match cluster.attempt_of(last.epoch) {
        _ if cluster.attempt.is_some() => Next::Wait(Awaited::Attempt, Goal::Check),
        Some(it) if it.orderly_stop().is_some() || trusts_healing && is_healed(case) => {
            let command = Command::EndInterval { cluster: cluster.definition.name.clone() };
            Next::Propose(Goal::EndInterval, Box::new(command))
        }
        Some(_) if trusts_healing => Next::Wait(Awaited::Healing, Goal::EndInterval),
        Some(_) | None => Next::NeedsOperator(Cause::Interval),
    }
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

/// What happens to a server's errant transactions. A task on the primary resolves those that change no data.
pub(crate) fn of_errant(case: Case<'_>, server: &ServerName) -> Next {
    let is_injected = || {
        let name = case.cluster.primary()?;
        let (primary, facts) = case.facts(name).zip(case.facts(server))?;
        errant::injection(case, primary)?;
        let is_inert = errant::of(primary, facts).is_subset(&errant::inert(case, server));
        Some(
            is_inert
                && matches!(of_server(case, name), Next::Run(_) | Next::Wait(Awaited::Probe, _)),
        )
    };
    match local_statements::are_passed(case, server) || is_injected() == Some(true) {
        true => Next::Wait(Awaited::Step, Goal::Resolve),
        false => of_server(case, server),
    }
}
