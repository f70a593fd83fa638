//! The one cause that an operator must know first, and the one thing to do about it.

mod consequence;
mod outage;

use super::{forecast::Forecast, remedy};
use crate::{
    decide::{
        case::Case,
        rules::{
            repair::tasks,
            server::{
                hosts,
                next::{Awaited, Next},
            },
        },
        view::View,
    },
    model::{
        ClusterName, Problem, Refusal, ServerName,
        advice::{Action, Advice, Goal, chosen, now},
        routine::{Item, Kind, Routine},
    },
    state::{ClusterState, Standing},
};

/// The results of the rules that status rests on.
#[derive(Clone, Copy, Debug)]
pub struct Assessment<'a> {
    pub problems: &'a [Problem],
    pub forecasts: &'a [Forecast],
    /// The gate's refusals of this moment.
    pub refusals: &'a [Refusal],
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Situation {
    Outage,
    /// An operator has paused the cluster, drained or changed a server, or begun a routine.
    Maintenance,
    /// The managers are taking a server back.
    Healing,
    /// A server returns only after an operator's act.
    Rejoin,
    Setup,
    Interval,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Headline {
    pub situation: Situation,
    /// A clause.
    pub cause: String,
    /// The end of an announced maintenance, in milliseconds since 1970.
    pub until_ms: Option<u64>,
    pub remedy: Advice,
    /// The remedy's last command needs no repair and no choice first.
    pub has_command: bool,
    /// The server that the managers are taking back.
    healed: Option<ServerName>,
}

/// The top of a cluster's status.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Account {
    /// `None`: the cluster needs no operator, or only the warnings in its list of problems do.
    pub headline: Option<Headline>,
    /// For each problem, whether the headline or another problem has its cause and its remedy.
    pub is_consequence: Vec<bool>,
}

/// The headline, and the problems that follow from another one.
pub fn of(view: &View, name: &ClusterName, found: Assessment<'_>) -> Account {
    let Some(case) = Case::of(view, name) else { return Account::default() };
    let mut is_consequence: Vec<bool> =
        found.problems.iter().map(|it| consequence::of_another(case, found.problems, it)).collect();
    let entries: Vec<&Problem> =
        found.problems.iter().zip(&is_consequence).filter(|it| !it.1).map(|it| it.0).collect();
    let headline = headline(case, found, &entries);
    if let Some(headline) = &headline {
        for (problem, is_folded) in found.problems.iter().zip(&mut is_consequence) {
            *is_folded |= consequence::of_headline(case, headline, found.problems, problem);
        }
    }
    Account { headline, is_consequence }
}

fn headline(case: Case<'_>, found: Assessment<'_>, entries: &[&Problem]) -> Option<Headline> {
    let Case { cluster, .. } = case;
    let critical = |is_wanted: fn(&Problem) -> bool| {
        entries.iter().copied().find(|it| it.is_critical() && is_wanted(it))
    };
    let of_problem = |problem: &Problem| {
        let advice = remedy::of_problem(case.view, &cluster.definition.name, problem);
        Some(advised(Situation::Outage, problem.sentence(), advice))
    };
    if let Some(problem) =
        critical(|it| matches!(it, Problem::AttemptStuck { .. } | Problem::SoleHolder { .. }))
    {
        return of_problem(problem);
    }
    if cluster.attempt.is_some() {
        return None;
    }
    match critical(|it| matches!(it, Problem::PrimaryDown { .. })).or(critical(|_| true)) {
        Some(Problem::PrimaryDown { primary }) => outage::of(case, primary, found),
        Some(problem) => of_problem(problem),
        None => maintenance(cluster)
            .or_else(|| absent(case, entries))
            .or_else(|| unprotected(case, found)),
    }
}

fn advised(situation: Situation, cause: String, remedy: Advice) -> Headline {
    Headline { situation, cause, until_ms: None, has_command: false, remedy, healed: None }
}

fn commanded(situation: Situation, cause: String, remedy: Advice) -> Headline {
    Headline { has_command: true, ..advised(situation, cause, remedy) }
}

/// A former primary or a quarantined server. One that needs an operator comes first.
fn absent(case: Case<'_>, entries: &[&Problem]) -> Option<Headline> {
    let Case { cluster, .. } = case;
    let of_absent = entries.iter().filter_map(|problem| {
        let server = problem.server().filter(|_| consequence::rank(problem).is_some())?;
        cluster.members.get(server).filter(|it| it.standing != Standing::Member)?;
        let advice = remedy::of_problem(case.view, &cluster.definition.name, problem);
        let is_healing = advice.actions().any(|it| matches!(it, Action::Wait(_)))
            && !matches!(tasks::of_server(case, server), Next::NeedsOperator(_));
        Some((*problem, server, advice, is_healing))
    });
    let (problem, server, advice, is_healing) = of_absent.min_by_key(|it| it.3)?;
    if !is_healing {
        return Some(advised(Situation::Rejoin, problem.sentence(), advice));
    }
    let cause = match tasks::of_server(case, server) {
        _ if hosts::is_silent(case, server) => format!("the host of {server} does not answer"),
        next if next.goal() == Some(Goal::Copy) => {
            format!("{server} is getting a copy of the data")
        }
        Next::Wait(Awaited::Start, _) => format!("{server} is starting"),
        _ if case.facts(server).is_none() => format!("{server} is down"),
        _ => format!("{server} is rejoining"),
    };
    Some(Headline { healed: Some(server.clone()), ..advised(Situation::Healing, cause, advice) })
}

fn maintenance(cluster: &ClusterState) -> Option<Headline> {
    if let Some(routine) = cluster.running_routine() {
        return of_routine(cluster, routine);
    }
    let aside = cluster.members.iter().find_map(|(server, it)| Some((server, it.set_aside_for()?)));
    if let Some((server, seen)) = aside.filter(|_| cluster.pause.is_none()) {
        let problem = Problem::SetAside { server: server.clone(), seen };
        let advice = problem.remedy().on(server);
        return Some(commanded(Situation::Maintenance, problem.sentence(), advice));
    }
    let end = |action| now(action, "To end the maintenance, run {}.");
    let (cause, until_ms, advice) = match &cluster.pause {
        Some(pause) => {
            (format!("paused by {}", pause.by()), cluster.pause_ends_ms, end(Action::Resume))
        }
        None => cluster.members.iter().find_map(|(server, member)| {
            let mut cause = format!("{server} is drained by {}", member.left_out.as_ref()?.words());
            if member.drained_by().is_some() && !member.drain_reason.is_empty() {
                cause += &format!(" ({})", member.drain_reason);
            }
            Some((cause, member.drain_ends_ms, end(Action::Undrain).on(server)))
        })?,
    };
    Some(Headline { until_ms, ..commanded(Situation::Maintenance, cause, advice) })
}

/// A routine ends its own pause and its own drains. An operator's `resume` or `undrain` would break it.
fn of_routine(cluster: &ClusterState, routine: &Routine) -> Option<Headline> {
    let drained = cluster.members.iter().find(|(_, it)| it.left_out.is_some()).map(|(it, _)| it);
    let state = match (drained, &cluster.pause) {
        (Some(server), _) => format!("{server} is drained"),
        (None, pause) => pause.as_ref().map(|_| "failover is paused".to_owned())?,
    };
    let cause = format!("{state} during {} by {}", routine.kind.code(), routine.actor.words());
    let remedy = match (&routine.kind, routine.item()) {
        (Kind::Restart { .. }, Some(Item::Operator(_))) => chosen(
            Action::Restart,
            "If its terminal was closed, repeat {} with its --command, and add --resume.",
        ),
        (_, _) => now(Action::Wait(Goal::Repair), "The managers go on. No command is needed."),
    };
    Some(advised(Situation::Maintenance, cause, remedy))
}

/// The cluster works, and no failure of its primary would lead to a failover.
fn unprotected(case: Case<'_>, findings: Assessment<'_>) -> Option<Headline> {
    let Case { cluster, .. } = case;
    if cluster.definition.policy.watch_only {
        let refusal = Refusal::WatchOnly;
        return Some(commanded(Situation::Setup, refusal.sentence(), refusal.remedy()));
    }
    let refusals = &findings
        .forecasts
        .first()
        .filter(|_| findings.forecasts.iter().all(|it| !it.refusals.is_empty()))?
        .refusals;
    let is_unmet = |it: &Problem| {
        matches!(it, Problem::Requirement { .. } | Problem::NoGtids { .. })
            && !remedy::of_problem(case.view, &cluster.definition.name, it).is_wait()
    };
    let unmet = findings.problems.iter().filter(|it| is_unmet(it)).count();
    let of_setup = refusals
        .iter()
        .find(|it| matches!(it, Refusal::Requirement { .. } | Refusal::Unsupported { .. }));
    let awaits_witnesses =
        !cluster.witnesses.is_empty() && cluster.primary_term().is_some_and(|it| it.acks == 0);
    if unmet > 0 && (awaits_witnesses || of_setup.is_some()) {
        let cause = match of_setup {
            Some(refusal) if unmet == 1 && !awaits_witnesses => refusal.sentence(),
            _ => {
                format!("its servers are not set up for {} mode", cluster.definition.mode.as_str())
            }
        };
        return Some(commanded(Situation::Setup, cause, now(Action::Harden, "Run {}.")));
    }
    let [interval @ Refusal::LastFailoverInterval { .. }] = &refusals[..] else { return None };
    Some(commanded(Situation::Interval, interval.sentence(), remedy::of_interval(case)?))
}
