//! How long a candidate would need to apply the transactions that it has not executed.

use crate::{
    decide::case::Case,
    model::{GtidSet, Millis, ReceiveRate, ServerFacts, ServerName},
};
use std::collections::BTreeSet;

/// Transactions per second that are assumed for a replica whose speed was not measured.
const USUAL_RATE: u64 = 1_000;

/// Bytes per millisecond that are assumed for a fetch from a witness. A loaded machine fetched and applied 2 GB in 100 s.
const FETCH_RATE: u64 = 20_000;

/// Smaller differences between two estimates do not decide between candidates.
pub const PRECISION: Millis = Millis(250);

/// The time until `server` has executed `all`. Zero without GTIDs, where transactions cannot be counted.
pub fn estimate(case: Case<'_>, server: &ServerName, all: &GtidSet) -> Millis {
    let Some(facts) = case.facts(server).filter(|facts| !facts.goes_by_place()) else {
        return Millis(0);
    };
    let lacks = all.beyond(&facts.received());
    // A donor sends only the transactions that it has executed, unless its relay logs can be read over SSH.
    let donors = case.cluster.definition.servers.iter().filter(|donor| {
        !case.cluster.is_primary(&donor.name)
            && case.facts(&donor.name).is_some_and(|theirs| lacks.is_subset(&theirs.received()))
    });
    let waits = donors.map(|donor| {
        let has_executed = case.facts(&donor.name).is_some_and(|it| lacks.is_subset(&it.executed));
        if has_executed || donor.ssh.is_some() { Millis(0) } else { own(case, &donor.name, all) }
    });
    own(case, server, all).max(waits.min().unwrap_or(Millis(0)))
}

fn own(case: Case<'_>, server: &ServerName, all: &GtidSet) -> Millis {
    let backlog = case.facts(server).map_or(0, |facts| all.beyond(&facts.executed).about());
    let rate = case.seen.apply_rates.get(server).and_then(|rate| rate.per_second());
    Millis(backlog.saturating_mul(1_000) / rate.unwrap_or(USUAL_RATE))
}

/// [`estimate`], for people. A few large transactions give no rate, so the applier's lag stands in for their work.
pub(crate) fn of_applier(case: Case<'_>, server: &ServerName, all: &GtidSet) -> Millis {
    let has_rate = case.seen.apply_rates.get(server).is_some_and(|it| it.per_second().is_some());
    let lag = case.facts(server).filter(|_| !has_rate).and_then(|facts| {
        let link = facts.replica.as_ref().filter(|link| link.delay_seconds == 0)?;
        let is_behind = !link.is_applied(&facts.executed) || facts.goes_by_place();
        link.lag_seconds.filter(|_| is_behind)
    });
    // The server computes its lag from the primary's clock, which may have been stepped.
    let seen = case.seen.apply_rates.get(server).and_then(|it| it.delay());
    let lag = lag.unwrap_or(0).saturating_mul(1_000).min(seen.map_or(u64::MAX, |it| it.0 / 1_000));
    estimate(case, server, all).max(Millis(lag))
}

/// Whether the applier works on one long transaction or DDL statement. No server tells the rest of that work.
pub(crate) fn is_at_long_work(case: Case<'_>, server: &ServerName) -> bool {
    let link = case.facts(server).and_then(|it| it.replica.as_ref());
    link.is_some_and(|it| it.applier == crate::model::Applier::On && it.delay_seconds == 0)
        && case.seen.apply_rates.get(server).is_some_and(|it| it.standstill().0 >= 900_000)
}

/// The time that a candidate's receiver needs for the part of `all` that only other replicas have.
pub(crate) fn of_receiver(case: Case<'_>, server: &ServerName, all: &GtidSet) -> Millis {
    let lacks = case.facts(server).is_some_and(|it| !all.is_subset(&it.received()));
    case.seen
        .receive_rates
        .get(server)
        .filter(|_| lacks)
        .map(ReceiveRate::time_left)
        .unwrap_or_default()
}

/// The time that a candidate needs to fetch its missing transactions from a witness. A receiver that stands still tells
/// nothing about that, and one that moves may be slower than the assumed rate.
pub(crate) fn of_fetch(case: Case<'_>, server: &ServerName, all: &GtidSet) -> Millis {
    let Some(facts) = case.facts(server) else { return Millis(0) };
    let copies = case
        .cluster
        .witnesses
        .keys()
        .filter_map(|it| case.seen.witness(it, case.view.now)?.copy.as_ref());
    let needed = copies.filter(|it| it.holding.received.beyond(all).is_empty());
    let by_size = Millis(needed.map(|it| it.bytes_beyond(facts)).max().unwrap_or(0) / FETCH_RATE);
    match case.seen.receive_rates.get(server).is_some_and(ReceiveRate::is_moving) {
        true => by_size.max(of_receiver(case, server, all)),
        false => by_size,
    }
}

/// The last of `acks` ackers to catch up with a new primary, the time that it needs for that, and whether its applier
/// takes most of it. A release that cannot be repointed while it applies must apply its relay log first.
pub(crate) fn of_ackers(
    case: Case<'_>,
    ackers: BTreeSet<ServerName>,
    acks: u32,
) -> Option<(Millis, ServerName, bool)> {
    let time = |name: ServerName| {
        let receiver =
            case.seen.receive_rates.get(&name).map(ReceiveRate::time_left).unwrap_or_default();
        let applies_first = |it: &&ServerFacts| {
            !it.changes_links() && it.replica.as_ref().is_some_and(|it| it.delay_seconds == 0)
        };
        let applier = case
            .facts(&name)
            .filter(applies_first)
            .map(|it| of_applier(case, &name, &it.received()))
            .unwrap_or_default();
        (Millis(receiver.0 + applier.0), name, applier > receiver)
    };
    let mut times: Vec<_> = ackers.into_iter().map(time).collect();
    times.sort();
    times.into_iter().nth((acks as usize).checked_sub(1)?)
}

/// An estimate for a sentence: `3.5 s`.
pub fn in_words(estimate: Millis) -> String {
    format!("{}.{} s", estimate.0 / 1_000, estimate.0 % 1_000 / 100)
}
