//! Decides which signs put a server's rows in doubt although it has their GTIDs, and which reasons a comparison can end.
//!
//! A sign may persist, as a filter does. A pass of `conclave verify` ends a reason only if it has begun after the last sign.

use super::{chain, errant, filter, fitness, member, no_log_updates, variables};
use crate::{
    decide::{case::Case, view::View},
    model::{
        ApplierError, ClusterName, GtidSet,
        MissingRows::{self, *},
        ServerFacts, ServerName,
    },
    state::{ClusterState, Command, Member, Standing},
};

/// Whether the sign is still there, by the last probes and audits.
pub(crate) fn persists(case: Case<'_>, server: &ServerName, reason: MissingRows) -> bool {
    let Case { cluster, seen, .. } = case;
    let facts = seen.last_answer(server);
    match reason {
        Skipped => facts.is_some_and(ServerFacts::invites_skip),
        // A server shows its filters only with a replication channel.
        Filtered => {
            facts.and_then(|it| it.replica.as_ref()).is_none_or(|it| !it.filters.is_empty())
        }
        InexactApplier => variables::INEXACT_APPLIER.on(case, server).is_some(),
        ErrantRows => errant::may_change_rows(case, server, &errant_of(case, server)),
        Blackhole => keepers(case, server).next().is_some(),
        LeftBehind => facts.is_some_and(|it| no_log_updates::is_stranded(case, it).is_some()),
        Withheld => sources(case, server).any(|it| withholds(case, it)),
        HistoryReplaced => fitness::has_forgotten_gtids(cluster, seen, server),
        HalfStatement | Unflushed | HalfRebuilt | Unlogged | OtherRows | Crashed | Relayed => false,
    }
}

/// Whether a running replica shows the sign, and no stale probe or audit can be its cause.
fn shows(
    case: Case<'_>,
    (server, facts): (&ServerName, &ServerFacts),
    reason: MissingRows,
) -> bool {
    let Case { view, cluster, seen } = case;
    let data = |name: &ServerName| seen.audits.get(name)?.data.as_ref();
    // An audit from the time as a follower may show a setting whose doubt has ended since.
    let is_audited = |name: &ServerName| {
        let setup = seen.audits.get(name).and_then(|it| it.setup.as_ref());
        setup.is_some_and(|(at, _)| *at >= view.leads_since)
    };
    let is_settled = || {
        cluster.attempt.is_none()
            && cluster.primary().and_then(|it| case.facts(it)).is_some_and(ServerFacts::is_writable)
    };
    let is_sure = || match reason {
        InexactApplier => is_audited(server),
        Withheld => sources(case, server).all(is_audited),
        ErrantRows => {
            let read = data(server).map(|(_, it)| it.examined.common(&errant_of(case, server)));
            is_settled() && errant::may_change_rows(case, server, &read.unwrap_or_default())
        }
        // The primary's older list would lack a table that it has created since.
        Blackhole => {
            let listed = |name: &ServerName| data(name).map(|it| it.0);
            is_settled() && keepers(case, server).any(|it| listed(it) > listed(server))
        }
        LeftBehind => {
            is_settled()
                && member::is_member(cluster, server)
                && seen.observations.get(server).is_some_and(|it| it.at >= seen.progress_at)
        }
        _ => true,
    };
    facts.replica.is_some() && persists(case, server, reason) && is_sure()
}

fn errant_of(case: Case<'_>, server: &ServerName) -> GtidSet {
    let primary = case.cluster.primary().and_then(|it| case.seen.last_answer(it));
    let both = primary.zip(case.seen.last_answer(server)).filter(|it| !it.1.goes_by_place());
    let found = both.map(|(primary, facts)| {
        errant::lasting(case, primary, (server, facts)).minus(&facts.received_from_outside())
    });
    found.unwrap_or_default()
}

/// The servers that keep the rows of a table which is `BLACKHOLE` on this one. A replica is compared with the primary.
fn keepers<'a>(case: Case<'a>, server: &'a ServerName) -> impl Iterator<Item = &'a ServerName> {
    let Case { cluster, seen, .. } = case;
    let tables =
        move |name: &ServerName| seen.audits.get(name)?.data.as_ref()?.1.blackholes.as_ref();
    cluster.members.keys().filter(move |other| {
        (cluster.is_primary(server) || cluster.is_primary(other))
            && tables(server).zip(tables(other)).is_some_and(|(own, theirs)| !own.is_subset(theirs))
    })
}

/// The primary, and the server's relays.
fn sources<'a>(
    case: Case<'a>,
    server: &ServerName,
) -> impl Iterator<Item = &'a ServerName> + use<'a> {
    chain::relays_in_use(case.cluster, case.seen, server).into_iter().chain(case.cluster.primary())
}

fn withholds(case: Case<'_>, source: &ServerName) -> bool {
    let Case { cluster, seen, .. } = case;
    match cluster.is_primary(source) {
        true => {
            filter::of_primary(cluster, seen).is_some()
                || variables::UNLOGGED_ROWS.on(case, source).is_some()
        }
        false => {
            seen.last_answer(source).is_some_and(|it| !it.settings.binlog_filters.is_empty())
                || filter::own(seen, source).is_some()
                || [InexactApplier, Blackhole].into_iter().any(|it| persists(case, source, it))
        }
    }
}

fn command(
    cluster: &ClusterState,
    server: &ServerName,
    reason: MissingRows,
    error: Option<ApplierError>,
) -> Command {
    Command::DoubtRows {
        cluster: cluster.definition.name.clone(),
        server: server.clone(),
        reason,
        error,
    }
}

/// The command for a sign that the record lacks.
pub(crate) fn record(case: Case<'_>, server: &ServerName) -> Option<Command> {
    let Case { cluster, seen, .. } = case;
    let member = cluster.members.get(server).filter(|_| cluster.archive.is_some())?;
    if fitness::has_unrecorded_error(cluster, seen, server) {
        let facts = seen.last_answer(server)?;
        let (logged_at, received) = (facts.conditions.applier_failed_at, facts.received());
        return Some(command(cluster, server, Skipped, Some(ApplierError { logged_at, received })));
    }
    if is_given_doubtful(case, server) && !cluster.allows_for_doubt(server, Relayed) {
        return Some(command(cluster, server, Relayed, None));
    }
    // The writes of a replaced primary are saved and discarded, and a copy has its donor's channel for a moment.
    let is_replica = !cluster.is_primary(server)
        && member.rejoin.is_none()
        && !matches!(member.standing, Standing::Former { .. })
        && !errant::has_writes_of_a_primary(cluster, server);
    let facts =
        case.facts(server).filter(|it| is_replica && member::is_itself(cluster, server, it))?;
    let mut reasons =
        [Filtered, InexactApplier, ErrantRows, Blackhole, LeftBehind, Withheld].into_iter();
    let reason = reasons
        .find(|it| !cluster.allows_for_doubt(server, *it) && shows(case, (server, facts), *it))?;
    Some(command(cluster, server, reason, None))
}

/// The command for `conclave errant --inject-empty`, which may come before the audit has read these transactions.
pub fn of_injection(
    view: &View,
    name: &ClusterName,
    server: &ServerName,
    errant: &GtidSet,
) -> Option<Command> {
    let case = Case::of(view, name).filter(|it| it.cluster.archive.is_some())?;
    errant::may_change_rows(case, server, errant)
        .then(|| command(case.cluster, server, ErrantRows, None))
}

/// Why the donor's binlog may have empty transactions in place of those that a server with `received` lacks.
pub(crate) fn of_donor(
    case: Case<'_>,
    donor: &ServerName,
    received: &GtidSet,
) -> Option<MissingRows> {
    let Case { cluster, seen, .. } = case;
    let skipped = &cluster.members.get(donor)?.doubt.last_error.received;
    fitness::of(case, donor).doubt().find(|reason| match reason {
        Skipped => {
            fitness::has_unrecorded_error(cluster, seen, donor)
                || !skipped.beyond(received).is_empty()
        }
        // A donor that still has its filters gives its relay logs.
        Filtered => !persists(case, donor, Filtered),
        InexactApplier | Blackhole | Relayed => true,
        _ => false,
    })
}

/// [`of_donor`] for the candidate of the open attempt, by the transactions that it had when its receiver was stopped.
pub(crate) fn of_catch_up(
    case: Case<'_>,
    candidate: &ServerName,
    donor: &ServerName,
) -> Option<MissingRows> {
    let received = case.cluster.attempt.as_ref().and_then(|it| it.received().remove(candidate));
    of_donor(case, donor, &received.unwrap_or_default())
}

fn is_given_doubtful(case: Case<'_>, server: &ServerName) -> bool {
    let election = case.cluster.attempt.as_ref().and_then(|it| it.election());
    let donor = election.filter(|it| it.candidate == *server).and_then(|it| it.donor.as_ref());
    donor.is_some_and(|it| of_catch_up(case, server, it).is_some())
}

/// The reasons of the server's doubt that only the doubt tells of. A check names a filter, a setting or an errant transaction
/// while it is there, and [`MissingRows::OtherRows`] is no mere doubt.
pub(crate) fn of(case: Case<'_>, server: &ServerName) -> Vec<MissingRows> {
    let is_told = |reason: &MissingRows| match reason {
        Filtered | InexactApplier | ErrantRows | Withheld => persists(case, server, *reason),
        _ => *reason == OtherRows,
    };
    fitness::of(case, server).doubt().filter(|it| !is_told(it)).collect()
}

/// One clause about the server.
pub(crate) fn words(reasons: &[MissingRows]) -> String {
    reasons.iter().map(|it| it.sentence()).collect::<Vec<_>>().join(", and ")
}

/// The reasons for which the leader has yet to compare the server's rows.
pub(crate) fn uncompared(member: &Member) -> impl Iterator<Item = MissingRows> {
    let is_comparable = member.is_in_service() && !member.compared.differs_in_rows();
    member.missing_rows().filter(move |reason| match reason {
        _ if !is_comparable => false,
        Unflushed | HalfRebuilt => false,
        Crashed => member.compared.last.is_none(),
        _ => !member.doubt.compared.contains(reason),
    })
}

/// Whether the leader may begin a pass after a pause. A filter or a setting may stay for years, and its removal is a change.
pub fn awaits_pass(cluster: &ClusterState) -> bool {
    let mut reasons = cluster.members.values().flat_map(uncompared);
    reasons.any(|it| !matches!(it, Filtered | InexactApplier | Blackhole | Withheld))
}
