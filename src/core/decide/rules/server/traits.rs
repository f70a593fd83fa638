//! Combines the sources of a server's traits. The freshest source wins, and an unknown value never erases a known one.

use super::variables;
use crate::{
    decide::{case::Case, view::ClusterView},
    model::{Boot, Copier, Family, GtidSet, Micros, Mono, ServerFacts, ServerName, Traits},
    state::ClusterState,
};

/// An older audit may be out of date: another leader may have recorded newer traits since.
const RECENT: Micros = Micros(60_000_000);

/// The best knowledge of a server's traits.
pub fn of(case: Case<'_>, server: &ServerName) -> Traits {
    known(case.cluster, case.seen, server, case.view.now)
}

/// [`of`], for a caller without a [`Case`].
pub fn known(cluster: &ClusterState, seen: &ClusterView, server: &ServerName, now: Mono) -> Traits {
    let unknown = Traits::default();
    let recorded = cluster.members.get(server).map_or(&unknown, |member| &member.traits);
    let audit = seen.audits.get(server);
    let weigh = |at: Mono, found: Traits| match now.since(at) < RECENT {
        true => found,
        false => recorded.clone().or(&found),
    };
    let host = audit.and_then(|it| Some(weigh(it.host_at, it.host.as_ref()?.traits.clone())));
    let data = audit.and_then(|it| it.data.clone()).map(|(at, data)| {
        weigh(at, Traits { tables: data.tables, harmless: data.harmless, ..Traits::default() })
    });
    let privileged = audit.and_then(|it| it.setup.as_ref()?.1.privileged.as_ref());
    let privileged =
        privileged.map(|all| all.iter().take(super::size::ACCOUNTS).cloned().collect());
    let facts = seen.last_answer(server);
    let sources = [
        facts.map(persisted),
        Some(Traits { privileged, ..Traits::default() }),
        data,
        host,
        facts.map(reported),
    ];
    let best = sources.into_iter().flatten().fold(Traits::default(), |best, next| best.or(&next));
    let mut best = best.or(recorded);
    // A server that has lost a GTID, for example in a rebuild, gives that number to another transaction.
    if let Some((harmless, facts)) = best.harmless.as_mut().zip(facts) {
        *harmless = harmless.common(&facts.executed);
    }
    best
}

/// [`of`], with the findings that only a manager which has never seen the server running takes from the record.
pub(crate) fn to_record(case: Case<'_>, server: &ServerName) -> Traits {
    let Case { cluster, seen, .. } = case;
    let known = of(case, server);
    let setup = seen.audits.get(server).and_then(|it| it.setup.as_ref()).map(|(_, it)| it);
    let primary =
        case.facts(server).filter(|it| cluster.primary() == Some(server) && it.is_writable());
    let lacked = primary.map(|facts| {
        let of_witnesses = cluster.witnesses.keys().filter_map(|it| seen.surplus.get(it));
        GtidSet::union_of(of_witnesses.chain([&seen.dropped]).chain(&known.lacked))
            .minus(&facts.executed)
    });
    // A copy has its donor's channel for a moment.
    let link = case
        .facts(server)
        .and_then(|it| it.replica.as_ref())
        .filter(|_| cluster.members.get(server).is_some_and(|it| it.rejoin.is_none()));
    let delay = primary.map(|_| 0).or(link.map(|it| it.delay_seconds));
    // An audit from the time as a follower may show a setting whose doubt has ended since.
    let audited = seen.audits.get(server).and_then(|it| it.setup.as_ref());
    let is_outdated = audited.is_some_and(|(at, _)| *at < case.view.leads_since);
    let is_inexact = link.is_some() && variables::INEXACT_APPLIER.on(case, server).is_some();
    // An empty finding is stored only in place of an earlier one.
    let found = Traits {
        harmful: setup
            .and_then(variables::harmful)
            .filter(|it| !it.is_empty() || known.harmful.is_some()),
        binlog_filters: setup
            .map(|it| it.binlog_filters.clone())
            .filter(|it| !it.is_empty() || known.binlog_filters.is_some()),
        lacked: lacked.filter(|it| !it.is_empty() || known.lacked.is_some()),
        delay_seconds: delay.filter(|it| *it > 0 || known.delay_seconds.is_some()),
        writable_start: primary.and_then(|it| it.conditions.started_at),
        waits_since: primary.and_then(|it| waits_since(case, it, known.waits_since)),
        had_filters: link.is_some_and(|it| !it.filters.is_empty()) && !cluster.is_primary(server),
        was_inexact: is_inexact && !is_outdated,
        server_id: case
            .facts(server)
            .filter(|it| it.family() == Family::Mysql)
            .map(|it| it.server_id),
        ..Traits::default()
    };
    found.or(&known)
}

/// The new value of [`Traits::waits_since`] for the running primary. `None`: the known one stays.
fn waits_since(case: Case<'_>, facts: &ServerFacts, known: Option<u64>) -> Option<u64> {
    let acks = case.cluster.primary_term().map(|it| it.acks).filter(|it| *it > 0)?;
    let started_at = facts.conditions.started_at?;
    let waits = facts.semi_sync.as_ref().is_some_and(|it| it.is_armed(acks));
    match waits && case.seen.unarmed.is_none() {
        true => (known <= Some(started_at)).then_some(started_at + facts.uptime_seconds.max(1)),
        false => known.map(|_| 0),
    }
}

/// Whether the server is known to take writes after its next start.
pub(crate) fn may_boot_writable(case: Case<'_>, server: &ServerName) -> bool {
    case.seen.start_open.contains(server) || of(case, server).boot == Boot::Open
}

/// The tool that rebuilds `server`. The release of a server that has never answered is taken from the primary.
pub(crate) fn copier(case: Case<'_>, server: &ServerName) -> Result<Copier, String> {
    let Case { cluster, seen, .. } = case;
    let facts = [Some(server), cluster.primary()].into_iter().find_map(|it| seen.last_answer(it?));
    let (defined, facts) = cluster
        .definition
        .server(server)
        .or_else(|| Some(&cluster.guest(server)?.server))
        .zip(facts)
        .ok_or_else(|| format!("{server} does not answer"))?;
    Copier::of(&cluster.definition, defined, facts)
}

/// The traits that a server reports over SQL. They show its option files as they were at its last start.
pub fn reported(facts: &ServerFacts) -> Traits {
    let skips_replica_start = facts.has_persist().then_some(facts.skips_replica_start);
    Traits { boot: facts.boot, skips_replica_start, ..Traits::default() }
}

/// A persisted value overrides the option files.
pub(crate) fn persisted(facts: &ServerFacts) -> Traits {
    Traits {
        boot: if facts.conditions.is_boot_persisted { facts.boot } else { Boot::Unknown },
        skips_replica_start: facts
            .conditions
            .is_skip_persisted
            .then_some(facts.skips_replica_start),
        ..Traits::default()
    }
}
