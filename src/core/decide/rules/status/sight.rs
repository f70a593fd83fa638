//! Which servers each manager can monitor, and on whose host it runs. Only status asks; no decision rests on it.

use std::{collections::BTreeSet, net::Ipv4Addr};

use crate::{
    decide::{
        case::Case,
        view::{CURRENT_VOTE, ClusterView, FRESH},
    },
    model::{
        CountedBallot, ManagerId, Micros, Mono, Problem, Refusal, Route, ServerFacts, ServerName,
        Sight, majority,
    },
};

/// Two managers notice the same start or crash of a server within this time.
const SKEW: Micros = Micros(1_000_000);

/// A primary that has missed its pings for this long has outdated its last probe.
const UNANSWERED: Micros = Micros(500_000);

/// The longest error in a vote, in characters.
const ERROR_LENGTH: usize = 400;

/// Why a server has no current answer, if no probe has failed.
pub(super) const LATE: &str = "no probe finished in time";

/// What a manager adds to its vote.
pub(crate) fn own(seen: &ClusterView, now: Mono) -> Sight {
    let failures = seen.observations.iter().filter_map(|(server, look)| {
        let why = look.seen.as_ref().err()?.chars().take(ERROR_LENGTH).collect();
        let since = *seen.lost.get(&Route::Server(server.clone()))?;
        (now.since(since) >= FRESH).then(|| (server.clone(), (now.since(look.at), why)))
    });
    let local = seen.resolved.iter().filter(|it| it.1.contains(&Ipv4Addr::LOCALHOST.into()));
    let returned = seen.contacts.iter().filter(|it| now.since(it.1.since) < FRESH);
    Sight {
        failures: failures.collect(),
        local: local.map(|it| it.0.clone()).collect(),
        returned: returned.map(|it| it.0.clone()).collect(),
    }
}

/// [`Case::facts`], unless the server is the primary and has missed its pings since that probe.
pub fn current_facts<'a>(case: Case<'a>, server: &ServerName) -> Option<&'a ServerFacts> {
    let age = case.view.now.since(case.seen.observations.get(server)?.at);
    let is_outdated = case.cluster.is_primary(server)
        && case.seen.doubt.is_some_and(|doubt| UNANSWERED <= doubt && doubt < age);
    case.facts(server).filter(|_| !is_outdated)
}

/// The other managers that have voted lately.
fn others(case: Case<'_>) -> Vec<(ManagerId, &CountedBallot)> {
    let Case { view, seen, .. } = case;
    let votes = seen.tally.iter().flat_map(|tally| &tally.ballots);
    let current = votes.filter(|(manager, counted)| {
        **manager != view.me && view.voters.contains(*manager) && counted.age <= CURRENT_VOTE
    });
    current.map(|(manager, counted)| (*manager, counted)).collect()
}

/// The servers whose probes by another manager have failed while they answered this one, each with the error.
fn missed_by(case: Case<'_>, manager: ManagerId, vote_age: Micros) -> Vec<(&ServerName, &String)> {
    let Case { view, seen, .. } = case;
    let failures = seen.sights.get(&manager).into_iter().flat_map(|it| &it.failures);
    let missed = failures.filter_map(|(server, (age, why))| {
        let answers_for = view.now.since(seen.contacts.get(server)?.since);
        (current_facts(case, server).is_some() && answers_for >= vote_age.plus(*age).plus(SKEW))
            .then_some((server, why))
    });
    missed.collect()
}

/// Names each manager that cannot monitor a server which answers another manager.
pub(super) fn problems(case: Case<'_>) -> Vec<Problem> {
    let (Case { view, seen, .. }, others) = (case, others(case));
    let problem = |manager: ManagerId, server: &ServerName, why: &str| Problem::ManagerCutOff {
        manager: manager.0,
        server: server.clone(),
        why: why.into(),
    };
    let own = seen.observations.iter().filter_map(|(server, look)| {
        let is_late = view.now.since(look.at) > FRESH;
        let lost = seen.lost.get(&Route::Server(server.clone()));
        let (why, fails_for) = match &look.seen {
            Err(why) => (why.as_str(), view.now.since(*lost?)),
            Ok(_) if is_late => (LATE, Micros::MAX),
            Ok(_) => return None,
        };
        let is_reached = others.iter().any(|(manager, counted)| {
            fails_for >= counted.age.plus(FRESH).plus(SKEW)
                && counted.ballot.reached().any(|it| it == server)
                && (is_late
                    || seen.sights.get(manager).is_none_or(|it| !it.returned.contains(server)))
        });
        is_reached.then(|| problem(view.me, server, why))
    });
    let mut out: Vec<Problem> = own.collect();
    for (manager, counted) in &others {
        let missed = missed_by(case, *manager, counted.age).into_iter();
        out.extend(missed.map(|(server, why)| problem(*manager, server, why)));
    }
    out
}

/// The managers on the host of this server. If none is known to run there, one that does not tell its host may.
pub(super) fn managers_on(case: Case<'_>, server: &ServerName) -> BTreeSet<ManagerId> {
    let Case { view, seen, .. } = case;
    let is_there = |manager: &ManagerId| match *manager == view.me {
        true => own(seen, view.now).local.contains(server),
        false => seen.sights.get(manager).is_some_and(|it| it.local.contains(server)),
    };
    let mut found: BTreeSet<ManagerId> = view.voters.iter().copied().filter(is_there).collect();
    if found.is_empty() {
        found.extend(
            others(case).into_iter().map(|it| it.0).find(|it| !seen.sights.contains_key(it)),
        );
    }
    found
}

/// The refusal if the managers that have voted lately could not decide without the `lost` ones.
pub(super) fn no_majority(case: Case<'_>, lost: &BTreeSet<ManagerId>) -> Option<Refusal> {
    let alive = others(case).into_iter().map(|it| it.0).chain([case.view.me]);
    let (left, voters) = (alive.filter(|it| !lost.contains(it)).count(), case.view.voters.len());
    let needed = majority(voters);
    (left < needed).then_some(Refusal::NoMajority { left, needed, voters })
}

/// The replicas that the next leader could not monitor. Leadership moves to the manager that misses the fewest.
pub(super) fn missed_by_next_leader<'a>(
    case: Case<'a>,
    lost: &BTreeSet<ManagerId>,
) -> BTreeSet<&'a ServerName> {
    let left = others(case).into_iter().filter(|it| !lost.contains(&it.0));
    let missed = left.map(|(manager, counted)| {
        let servers = missed_by(case, manager, counted.age).into_iter().map(|it| it.0);
        servers.filter(|it| !case.cluster.is_primary(it)).collect::<BTreeSet<_>>()
    });
    missed.min_by_key(BTreeSet::len).unwrap_or_default()
}
