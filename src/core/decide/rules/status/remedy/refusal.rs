//! The action for a refusal of the gate.

use std::slice::from_ref;

use super::{
    command::failover,
    server::{of_next, of_refusing},
};
use crate::{
    decide::{
        case::Case,
        rules::{
            detection::verdict,
            failover::gate,
            repair::tasks,
            server::{
                fault::Fault,
                hold, hosts,
                next::{Awaited, Cause, Next},
                reach,
            },
            status::{pending_probes, problem::is_voted_down},
        },
        view::View,
    },
    model::{
        Blocker, ClusterName, Hearing, Refusal, ServerName,
        advice::{Action, Advice, Failover, Goal, chosen, now},
    },
};

/// The remedy of a refusal in the cluster's present state.
pub fn of_refusal(view: &View, name: &ClusterName, refusal: &Refusal) -> Advice {
    let advice = Case::of(view, name).and_then(|case| advice(case, refusal));
    advice.unwrap_or_else(|| refusal.remedy()).on(refusal.server())
}

/// [`of_refusal`] for a forecast. The managers' present work may end that refusal, or the need for a failover.
pub fn of_forecast(view: &View, name: &ClusterName, refusal: &Refusal) -> Advice {
    let advice = of_refusal(view, name, refusal);
    let work =
        |goal| now(Action::Wait(goal), "The managers check this again after their present work.");
    let milder = Case::of(view, name).and_then(|case| match refusal {
        // One manager's failed probe is no reason to replace the primary.
        Refusal::LastFailoverInterval { .. } if !is_voted_down(case) => of_interval(case),
        // The replicas of that refusal may only await their confirmation.
        _ if !advice.has_command() && !matches!(refusal, Refusal::NoCoverage { .. }) => None,
        // Only an operator ends these.
        Refusal::Paused { .. } | Refusal::WatchOnly | Refusal::OtherManager { .. } => None,
        _ if pending_probes::are_refusals(case, from_ref(refusal)) => Some(work(Goal::Check)),
        _ => tasks::work(case).filter(|_| advice.has_command()).map(work),
    });
    milder.unwrap_or(advice)
}

/// What ends the last-failover interval while the primary runs.
pub(crate) fn of_interval(case: Case<'_>) -> Option<Advice> {
    let (primary, next) = (case.cluster.primary()?, tasks::aftercare::of_interval(case));
    Some(of_next(case, primary, &next)?.on(next.goal().map(|_| primary)))
}

/// `None`: the refusal's own remedy.
fn advice(case: Case<'_>, refusal: &Refusal) -> Option<Advice> {
    if let Some(server) = helpful_undrain(case, refusal) {
        return of_next(case, server, &Next::NeedsOperator(Cause::Drained)).map(|it| it.on(server));
    }
    if let Some(advice) = end_of_hold(case, refusal) {
        return Some(advice);
    }
    if let (Refusal::StillHeard { .. }, Some(primary)) = (refusal, case.cluster.primary())
        && reach::refuses_managers(case, primary)
    {
        return Some(of_refusing(primary).on(primary));
    }
    let is_of_interval = matches!(refusal, Refusal::LastFailoverInterval { .. });
    if !is_primary_down(case) {
        return None;
    }
    if let Refusal::NoCandidate { .. } = refusal {
        let mut all = case.cluster.members.keys();
        let (server, options) = all.find_map(|it| Some((it, failover(case, Some(it))?)))?;
        let words = "Or promote SERVER in spite of the reason against it: {}.";
        return Some(refusal.remedy().or(Action::Promote(options), words).on(server));
    }
    let is_waived =
        is_of_interval || matches!(refusal, Refusal::NotAutomatic | Refusal::NoFence { .. });
    let advice = match refusal.last_resort() {
        Some(last) if server_to_start(case).is_none() => refusal.remedy().then(last),
        None if is_of_interval => {
            chosen(Action::Failover(Failover::PLAIN), "To replace the primary before that, run {}.")
        }
        None if is_waived => refusal.remedy(),
        Some(_) | None => return None,
    };
    Some(match failover(case, None) {
        // The command that names a lost primary is accepted although the gate knows no primary.
        None if matches!(refusal, Refusal::NoPrimary { .. }) => advice,
        Some(Failover { accepts_loss: true, .. }) | None if is_waived => {
            "Remove the other reasons first.".into()
        }
        None => return None,
        Some(it) => advice.with_options(Action::Failover(it)),
    })
}

/// A server beside the primary whose mysqld is down on a host that answers, or is starting. Its return may end a refusal.
pub(crate) fn server_to_start(case: Case<'_>) -> Option<&ServerName> {
    case.cluster.members.keys().find(|it| {
        !case.cluster.is_primary(it)
            && case.cluster.members[*it].left_out.is_none()
            && case.facts(it).is_none()
            && case.seen.logins.get(*it) == Some(&Ok(()))
            && !hosts::is_silent(case, it)
            && !matches!(
                tasks::of_server(case, it),
                Next::Retry(_)
                    | Next::Wait(Awaited::Attempt | Awaited::Primary | Awaited::OtherServer, _)
            )
    })
}

/// Whether the managers would accept an operator's word that the primary is dead.
fn is_primary_down(case: Case<'_>) -> bool {
    let Case { cluster, seen, .. } = case;
    let Some(primary) = cluster.primary() else {
        let links = || cluster.members.keys().filter_map(|it| case.facts(it)?.replica.as_ref());
        return cluster.definition.servers.iter().any(|server| {
            seen.observations.get(&server.name).is_some_and(|it| it.seen.is_err())
                && links().any(|it| it.follows(server))
        });
    };
    let tally = seen.tally.as_ref().filter(|it| it.primary == *primary);
    let votes = tally.map(|it| verdict::count(it, cluster.epoch, &cluster.definition.policy));
    seen.observations.get(primary).is_some_and(|it| it.seen.is_err())
        && !seen.hearing.values().any(|it| matches!(it, Hearing::Hears { .. }))
        && votes.is_none_or(|it| it.up == 0 && it.heard_by.is_empty())
}

/// A drained server without which the refusal would not apply. An undrain that also vouches for rows is not offered.
pub(crate) fn helpful_undrain<'a>(case: Case<'a>, refusal: &Refusal) -> Option<&'a ServerName> {
    let is_of_servers =
        matches!(refusal, Refusal::TooFewAckers { .. } | Refusal::NoCandidate { .. });
    let drained = case.cluster.members.iter().filter(|(name, it)| {
        is_of_servers
            && it.left_out.is_some()
            && it.missing_rows().all(|it| !it.ends_with_drain())
            && case.facts(name).is_some_and(|it| it.read_only)
            && (case.cluster.running_routine().is_none() || is_primary_down(case))
    });
    let drained: Vec<&ServerName> = drained.map(|(name, _)| name).collect();
    let helps = |servers: &[&ServerName]| {
        let mut cluster = case.cluster.clone();
        let returning = cluster.members.iter_mut().filter(|(name, _)| servers.contains(name));
        returning.for_each(|(_, it)| (it.left_out, it.aside) = (None, None));
        let left = gate::feasible(Case { cluster: &cluster, ..case }, Fault::Present, None);
        left.iter().all(|it| it.code() != refusal.code())
    };
    let alone = drained.iter().find(|it| helps(&[it]));
    alone.or_else(|| drained.first().filter(|_| helps(&drained))).copied()
}

/// The way out of a refusal that would not apply without a person's hold.
pub(crate) fn end_of_hold(case: Case<'_>, refusal: &Refusal) -> Option<Advice> {
    let is_cause = |server: &&ServerName| match refusal {
        Refusal::NotReady { blocker: Blocker::DonorHeld { donor }, .. } => donor == *server,
        Refusal::TooFewAckers { .. } | Refusal::NoCandidate { .. } => {
            let (mut cluster, mut seen) = (case.cluster.clone(), case.seen.clone());
            cluster.members.entry((*server).clone()).and_modify(|it| it.hold = None);
            seen.holds.remove(*server);
            let free = Case { cluster: &cluster, seen: &seen, ..case };
            gate::feasible(free, Fault::Present, None).iter().all(|it| it.code() != refusal.code())
        }
        _ => false,
    };
    let all = case.cluster.members.keys();
    let server =
        all.filter(|it| hold::binds_attempts(case.cluster, case.seen, it)).find(is_cause)?;
    let words = "A failover needs the applier of SERVER, which a person holds. Save the rows that it keeps, and then start it \
        without UNTIL.";
    Some(chosen(Action::Repair, words).on(server))
}
