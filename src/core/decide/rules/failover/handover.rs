//! Should another manager lead?
//!
//! The leader acts over its own routes. One that is cut off from what must be acted on refuses, or
//! waits, for as long as it leads, although others may reach everything. Every ballot tells what its
//! manager reaches, and leadership goes to the one that lacks least of what counts:
//!
//! * soon, where a dead primary is not replaced for want of a route, or an attempt stands still: what
//!   these need counts;
//! * after a while, where nothing goes on: everything counts, and the next failover, and its forecast,
//!   have a leader that is able to make it.
//!
//! Each hand-over leaves less lacking than there was, so it does not go to and fro; and as wires may
//! change, a manager hands over once in a while only.

use std::{cmp::Reverse, collections::BTreeSet};

use super::gate;
use crate::{
    decide::{
        case::Case,
        view::{ClusterView, Move, View},
    },
    model::{
        Attempt, ClusterName, ManagerId, Micros, Mono, Refusal, Route, ServerName, Stage, StepKind,
    },
    state::ClusterState,
};

/// Shortest time between two hand-overs by one manager, whatever came of the first.
const PAUSE: Micros = Micros(10_000_000);

/// A way that was lost so long ago counts as lacking while something waits for it: others need a moment
/// to notice if its end is dead.
const URGENT: Micros = Micros(1_000_000);

/// The same while nothing waits.
const CALM: Micros = Micros(10_000_000);

/// An attempt in which nothing has moved for so long stands still.
const STILL: Micros = Micros(1_500_000);

/// What counts, by cluster: one leader looks after all of them.
type Ways = BTreeSet<(ClusterName, Route)>;

/// Leadership is handed over, if another manager is better placed.
pub fn next(view: &View) -> Option<Move> {
    let is_whole =
        !view.clusters.values().any(|seen| is_reached_by_others(view.me, seen, view.now));
    let is_recent = view.handed_at.is_some_and(|at| view.now.since(at) < PAUSE);
    // Whoever waits for an answer gets it from here.
    let is_asked = view.clusters.values().any(|seen| seen.request.is_some());
    if is_whole || is_recent || is_asked || !gate::own_doubts(view).is_empty() {
        return None;
    }
    let (ways, patience) = wanted(view)?;
    let is_lost = |(cluster, route): &&(ClusterName, Route)| {
        let Some(case) = Case::of(view, cluster) else { return false };
        let since = case.seen.lost.get(route);
        since
            .is_some_and(|since| view.now.since(*since) >= patience.max(grace(case, route, *since)))
    };
    let here: Ways = ways.iter().filter(is_lost).cloned().collect();
    let others = view.voters.iter().filter(|manager| **manager != view.me);
    let others = others.map(|manager| (lacking(view, *manager, &ways), *manager));
    let (there, to) = others.max_by_key(|(lacks, id)| (Reverse(weight(lacks)), Reverse(*id)))?;
    let won: Vec<String> = here.difference(&there).map(|(_, route)| told(route)).collect();
    let why = format!("the new leader can reach {}, and this manager cannot", won.join(", "));
    (weight(&there) < weight(&here)).then_some(Move::HandOver { to, why })
}

/// For how long a candidate that was lost at `since` may only be busy. The commit of a large transaction delays every
/// manager's probes, and the others' votes still list the server for seconds. A new leader would begin the step again.
/// The wait is as long as the failover had run until then, so a short failover stays short.
fn grace(case: Case<'_>, route: &Route, since: Mono) -> Micros {
    let is_catching_up = case.cluster.attempt.as_ref().is_some_and(|attempt| {
        matches!(&attempt.stage, Stage::Recover { election } if *route == Route::Server(election.candidate.clone()))
            && attempt.opening.cause.switchover().is_none()
    });
    let began = case.seen.opened_at.unwrap_or(case.view.leads_since);
    // Another leader must have time left before this one undoes the attempt.
    let budget = Micros::from(case.cluster.definition.policy.progress_budget_ms);
    match is_catching_up {
        true => since.since(began).min(CALM).min(Micros(budget.0 / 3)),
        false => Micros(0),
    }
}

/// Another manager reaches a server or a host that this one has lost. Without such a cluster, leadership stays here.
pub fn is_reached_by_others(me: ManagerId, seen: &ClusterView, now: Mono) -> bool {
    let ballots = seen.tally.iter().flat_map(|tally| &tally.ballots);
    let others = ballots.filter(|(manager, _)| **manager != me);
    let mut reached = others.flat_map(|(_, counted)| &counted.ballot.routes);
    reached.any(|route| seen.lost.get(route).is_some_and(|since| now.since(*since) >= URGENT))
}

/// Servers and witnesses weigh more than hosts.
fn weight(lacking: &Ways) -> (usize, usize) {
    let servers = lacking
        .iter()
        .filter(|(_, route)| !matches!(route, Route::Host(_) | Route::Power(_)))
        .count();
    (servers, lacking.len() - servers)
}

fn told(route: &Route) -> String {
    match route {
        Route::Server(server) => server.to_string(),
        Route::Host(server) => format!("the host of {server}"),
        Route::Witness(name) => format!("witness {name}"),
        Route::Power(server) => format!("the power switch of {server}"),
    }
}

/// What a manager has not told a moment ago that it reaches.
fn lacking(view: &View, manager: ManagerId, ways: &Ways) -> Ways {
    let reaches = |cluster: &ClusterName, route: &Route| {
        let (state, seen) = view.cluster(cluster)?;
        let counted = seen.tally.as_ref()?.ballots.get(&manager)?;
        let is_fresh = counted.age <= Micros::from(state.definition.policy.ballot_age_ms);
        Some(is_fresh && counted.ballot.routes.contains(route))
    };
    let is_lacking =
        |(cluster, route): &&(ClusterName, Route)| reaches(cluster, route) != Some(true);
    ways.iter().filter(is_lacking).cloned().collect()
}

/// The ways that count now, and how long ago one was lost that is taken for lacking; `None`: what goes
/// on gets on.
fn wanted(view: &View) -> Option<(Ways, Micros)> {
    let (mut ways, mut is_held_up, mut is_calm) = (Ways::new(), false, true);
    for name in view.group.clusters.keys() {
        let Some(case) = Case::of(view, name) else { continue };
        let Case { cluster, seen, .. } = case;
        let refused = refused(case);
        is_held_up |= !runs_hook(case) && (!refused.is_empty() || stands_still(case));
        is_calm &= cluster.attempt.is_none() && seen.doubt.is_none_or(|doubt| doubt >= CALM);
        let steps = cluster.attempt.iter().flat_map(to_do).map(|route| match route {
            Route::Server(name) | Route::Host(name) if cluster.witnesses.contains_key(&name) => {
                Route::Witness(name)
            }
            route => route,
        });
        ways.extend(steps.chain(refused).map(|route| (name.clone(), route)));
    }
    match (is_held_up, is_calm) {
        (true, _) => Some((ways, URGENT)),
        (false, true) => Some((all(view), CALM)),
        (false, false) => None,
    }
}

fn all(view: &View) -> Ways {
    let of = |(name, cluster): (&ClusterName, &ClusterState)| {
        let hosts = cluster.definition.servers.iter().filter(|server| server.ssh.is_some());
        let hosts = hosts.map(|server| Route::Host(server.name.clone()));
        let switches = cluster.definition.servers.iter().filter_map(|it| power(cluster, &it.name));
        let ways: Vec<_> =
            servers(cluster).chain(hosts).chain(switches).map(|way| (name.clone(), way)).collect();
        ways
    };
    view.group.iter().flat_map(of).collect()
}

fn power(cluster: &ClusterState, server: &ServerName) -> Option<Route> {
    cluster.definition.fence_agent(server).map(|_| Route::Power(server.clone()))
}

fn servers(cluster: &ClusterState) -> impl Iterator<Item = Route> {
    let witnesses = cluster.witnesses.keys().cloned().map(Route::Witness);
    cluster
        .definition
        .servers
        .iter()
        .map(|server| Route::Server(server.name.clone()))
        .chain(witnesses)
}

/// The next leader would call a running hook again.
fn runs_hook(case: Case<'_>) -> bool {
    let mut steps = case.cluster.attempt.iter().flat_map(|it| &it.steps);
    steps.any(|step| step.goal.hook().is_some() && case.seen.running.contains_key(&step.id))
}

fn stands_still(case: Case<'_>) -> bool {
    case.cluster.attempt.is_some() && case.view.now.since(case.seen.progress_at) >= STILL
}

/// For want of these a dead primary is not replaced, and for nothing else.
fn refused(case: Case<'_>) -> BTreeSet<Route> {
    let Case { cluster, seen, .. } = case;
    if seen.doubt.is_none() || !gate::dead(case, None).is_empty() {
        return BTreeSet::new();
    }
    let refusals = gate::superseding(case);
    let cures: Option<Vec<_>> = refusals.iter().map(|refusal| cure(cluster, refusal)).collect();
    // A dead one is reached by nobody; one that somebody reaches can be closed over SQL.
    let dead = cluster.primary().map(|primary| Route::Server(primary.clone()));
    let mut told = seen.tally.iter().flat_map(|tally| tally.ballots.values());
    let is_dead =
        dead.as_ref().is_some_and(|dead| !told.any(|counted| counted.ballot.routes.contains(dead)));
    let ways = cures.into_iter().flatten().flatten();
    ways.filter(|way| !is_dead || Some(way) != dead.as_ref()).collect()
}

/// The ways that might make a refusal go away; `None`: whoever leads would refuse as well.
fn cure(cluster: &ClusterState, refusal: &Refusal) -> Option<Vec<Route>> {
    let is_dead = |route: &Route| {
        let primary = cluster.primary();
        matches!(route, Route::Server(server) if Some(server) == primary)
    };
    match refusal {
        Refusal::NoFence { server, .. } => {
            let has_ssh = cluster.definition.server(server).is_some_and(|it| it.ssh.is_some());
            let host = has_ssh.then(|| Route::Host(server.clone()));
            Some(
                [Route::Server(server.clone())]
                    .into_iter()
                    .chain(host)
                    .chain(power(cluster, server))
                    .collect(),
            )
        }
        Refusal::NoCoverage { .. }
        | Refusal::NoCandidate { .. }
        | Refusal::WritesMissing { .. }
        | Refusal::WitnessGap { .. }
        | Refusal::WitnessDiverged { .. }
        | Refusal::TooFewAckers { .. }
        | Refusal::ReplicaNeeded { .. }
        | Refusal::CandidateRefused { .. } => {
            Some(servers(cluster).filter(|route| !is_dead(route)).collect())
        }
        Refusal::Paused { .. }
        | Refusal::OtherManager { .. }
        | Refusal::NotAutomatic
        | Refusal::WatchOnly
        | Refusal::MovedByHand { .. }
        | Refusal::Replaced { .. }
        | Refusal::AttemptOpen { .. }
        | Refusal::LastFailoverInterval { .. }
        | Refusal::RetryPause { .. }
        | Refusal::NotDown { .. }
        | Refusal::NoMajority { .. }
        | Refusal::NoQuorum
        | Refusal::StillHeard { .. }
        | Refusal::NoReplicaReached
        | Refusal::LeaderStalled { .. }
        | Refusal::NoPrimary { .. }
        | Refusal::PrimaryAlive { .. }
        | Refusal::Requirement { .. }
        | Refusal::PrimaryNotWell { .. }
        | Refusal::Lagging { .. }
        | Refusal::SessionsInTheWay { .. }
        | Refusal::Filters { .. }
        | Refusal::OlderVersion { .. }
        | Refusal::NotSurveyed { .. }
        | Refusal::NotReady { .. }
        | Refusal::Unsupported { .. } => None,
    }
}

/// What the steps need that an attempt has still to make.
fn to_do(attempt: &Attempt) -> BTreeSet<Route> {
    let open = |goal: &StepKind| attempt.allows(goal) && goal.hook().is_none();
    let steps = attempt.steps.iter().filter(|step| step.met().is_none() && open(&step.goal));
    steps.flat_map(|step| ways(&step.goal, &step.target)).collect()
}

fn ways(goal: &StepKind, target: &ServerName) -> Vec<Route> {
    let server = || Route::Server(target.clone());
    let host = || Route::Host(target.clone());
    if let StepKind::OpenForWrites { ackers, recruits, .. }
    | StepKind::MakeReady { ackers, recruits, .. } = goal
    {
        let looked_at = ackers.union(recruits).cloned().map(Route::Server);
        return looked_at.chain([server()]).collect();
    }
    if let StepKind::Rescue { rescue } = goal {
        return vec![server(), host(), Route::Host(rescue.from.clone())];
    }
    let is_of_host = goal.is_remote() || *goal == StepKind::ReadLog;
    vec![if is_of_host { host() } else { server() }]
}
