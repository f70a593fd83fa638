//! Chains of replicas. A relay is a replica that another server names as its `source`.
//!
//! A replica follows its nearest declared relay that works, or else the primary. It leaves a relay soon after the relay
//! has failed, and returns only when the relay has been healthy for a while.

use super::check::unfit_relay;
use super::member;
use crate::{
    decide::{case::Case, view::ClusterView},
    model::{Applier, Hearing, Micros, Receiver, Route, ServerDefinition, ServerFacts, ServerName},
    state::ClusterState,
};

/// How long a relay must have answered before its replicas return to it.
const STEADY: Micros = Micros(5_000_000);

/// The greatest lag of a relay at which its replicas return to it.
const LAG_SECONDS: u64 = 2;

/// The rule for the source of a replica, in attempts and in repair tasks: its nearest declared relay that is `usable`.
/// `None`: it replicates from `primary`.
fn wanted_relay<'a>(
    cluster: &'a ClusterState,
    primary: &ServerName,
    (server, facts): (&ServerName, &ServerFacts),
    usable: impl FnMut(&&'a ServerDefinition) -> bool,
) -> Option<&'a ServerDefinition> {
    // An acker first stops acknowledging, which it does as a replica of the primary.
    if is_acker(cluster, server) || facts.goes_by_place() {
        return None;
    }
    cluster.definition.relays_of(server, primary).into_iter().find(usable)
}

/// The server that `server` should replicate from now. `None`: `server` is the primary.
pub fn source<'a>(
    case: Case<'a>,
    primary: &ServerName,
    (server, facts): (&ServerName, &ServerFacts),
) -> Option<&'a ServerDefinition> {
    let direct = case.cluster.definition.server(primary).filter(|_| server != primary)?;
    let works = |relay: &&ServerDefinition| match follows(facts, relay) {
        true => !has_failed(case, &relay.name),
        false => can_take(case, &relay.name, (server, facts)),
    };
    Some(wanted_relay(case.cluster, primary, (server, facts), works).unwrap_or(direct))
}

/// The declared relay that `server` replicates from.
pub fn relay_in_use<'a>(
    cluster: &'a ClusterState,
    primary: &ServerName,
    (server, facts): (&ServerName, &ServerFacts),
) -> Option<&'a ServerDefinition> {
    let relays = cluster.definition.relays_of(server, primary);
    relays.into_iter().find(|relay| follows(facts, relay))
}

/// The relays through which `server` is configured to replicate now, the nearest one first.
pub fn relays_in_use<'a>(
    cluster: &'a ClusterState,
    seen: &ClusterView,
    server: &ServerName,
) -> Vec<&'a ServerName> {
    let above = |name: &ServerName| {
        Some(&relay_in_use(cluster, cluster.primary()?, (name, seen.last_answer(name)?))?.name)
    };
    std::iter::successors(above(server), |relay| above(relay)).collect()
}

/// The relay behind which `server` stays while `candidate` is promoted.
pub fn kept_relay<'a>(
    cluster: &'a ClusterState,
    seen: &ClusterView,
    (server, candidate): (&ServerName, &ServerName),
) -> Option<&'a ServerName> {
    let facts = seen.answer_if_up(server)?;
    // An attempt moves no replica to a relay.
    let takes_part = |relay: &&ServerDefinition| {
        follows(facts, relay)
            && member_relays(cluster, server).any(|it| it.name == relay.name)
            && seen.answer_if_up(&relay.name).is_some()
    };
    wanted_relay(cluster, candidate, (server, facts), takes_part).map(|relay| &relay.name)
}

/// The declared relays of `server` that are full members, and are not being replaced as primary.
pub fn member_relays<'a>(
    cluster: &'a ClusterState,
    server: &ServerName,
) -> impl Iterator<Item = &'a ServerDefinition> + use<'a> {
    let ancestors = cluster.definition.policy.layout.ancestors(server);
    let members = ancestors.filter(|it| member::is_member(cluster, it) && !cluster.is_primary(it));
    members.filter_map(|name| cluster.definition.server(name))
}

/// Whether two replicas get the primary's transactions through the same server. A transaction that is written on a
/// relay reaches the replicas of that relay, and is still errant.
pub fn share_a_branch(cluster: &ClusterState, one: &ServerName, other: &ServerName) -> bool {
    let layout = &cluster.definition.policy.layout;
    let top = |server| {
        let relays = cluster.primary().and_then(|primary| layout.relays(server, primary).pop());
        relays.unwrap_or(server)
    };
    top(one) == top(other)
}

/// The relays through which `server` receives the primary's transactions now. `None`: replication is not running on
/// one of the servers, or does not lead to the primary.
pub fn path<'a>(case: Case<'a>, server: &ServerName) -> Option<Vec<&'a ServerName>> {
    let definition = &case.cluster.definition;
    let mut relays: Vec<&ServerName> = Vec::new();
    while relays.len() < definition.servers.len() {
        let link = case.facts(relays.last().copied().unwrap_or(server))?.replica.as_ref()?;
        if link.receiver != Receiver::On || link.applier != Applier::On {
            return None;
        }
        let source = &definition.server_at(&link.source_host, link.source_port)?.name;
        if case.cluster.primary() == Some(source) {
            return Some(relays);
        }
        relays.push(source);
    }
    None
}

/// How many seconds a replica is behind the primary; `None`: that is not known. MySQL shows 0 while a replica has applied
/// all that has arrived, even if its link is silent, or if a relay above it has stopped or lags.
pub fn lag(case: Case<'_>, server: &ServerName) -> Option<u64> {
    let own = |name: &ServerName| {
        let is_silent = matches!(case.seen.hearing.get(name), Some(Hearing::Silent { .. }));
        case.facts(name)?.replica.as_ref()?.lag_seconds.filter(|_| !is_silent)
    };
    match path(case, server) {
        Some(relays) => {
            relays.into_iter().try_fold(own(server)?, |most, it| Some(most.max(own(it)?)))
        }
        None => own(server).filter(|lag| *lag > 0),
    }
}

/// The relay of `server` that filters rows out. `server` then has the GTIDs of those rows, but not the rows.
pub fn filtering_relay<'a>(case: Case<'a>, server: &ServerName) -> Option<&'a ServerName> {
    let filters = |facts: &ServerFacts| {
        !facts.settings.binlog_filters.is_empty()
            || facts.replica.as_ref().is_some_and(|link| !link.filters.is_empty())
    };
    let mut relays = member_relays(case.cluster, server).map(|relay| &relay.name);
    relays.find(|relay| case.facts(relay).is_some_and(filters))
}

fn follows(facts: &ServerFacts, source: &ServerDefinition) -> bool {
    facts.replica.as_ref().is_some_and(|link| link.follows(source))
}

fn is_acker(cluster: &ClusterState, server: &ServerName) -> bool {
    cluster.primary_terms.iter().any(|primary_term| primary_term.ackers.contains(server))
}

/// A relay that only this manager cannot reach counts as failed too. Moving its replicas loses nothing.
fn has_failed(case: Case<'_>, relay: &ServerName) -> bool {
    let Case { view, cluster, seen } = case;
    let silence = Micros::from(cluster.definition.policy.silence_ms);
    let lost = seen.lost.get(&Route::Server(relay.clone()));
    let is_useless = |facts: &ServerFacts| {
        !member::is_itself(cluster, relay, facts) || facts.not_logging().is_some()
    };
    !member::is_member(cluster, relay)
        || lost.is_some_and(|since| view.now.since(*since) >= silence)
        || case.facts(relay).is_some_and(is_useless)
}

fn can_take(
    case: Case<'_>,
    relay: &ServerName,
    (server, facts): (&ServerName, &ServerFacts),
) -> bool {
    let Some(theirs) = case.facts(relay) else { return false };
    let contact = case.seen.contacts.get(relay);
    let lag = theirs.replica.as_ref().and_then(|link| link.lag_seconds);
    !has_failed(case, relay)
        && contact.is_some_and(|contact| case.view.now.since(contact.since) >= STEADY)
        && theirs.read_only
        && unfit_relay(theirs).is_none()
        && lag.is_some_and(|seconds| seconds <= LAG_SECONDS)
        && path(case, relay).is_some_and(|path| !path.contains(&server))
        && theirs.purged.is_subset(&facts.received())
}
