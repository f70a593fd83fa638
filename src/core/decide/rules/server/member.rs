//! Facts about one server that many rules need: its identity, and the transactions that it has or lacks.

use crate::{
    decide::{case::Case, view::ClusterView},
    model::{GtidSet, Mono, ServerFacts, ServerName, identity::are_related},
    state::{ClusterState, Member, Standing},
};

/// Without a recorded start time, a read-only primary with less uptime than this counts as restarted.
const YOUNG_SECONDS: u64 = 600;

/// The identity that a member was first seen with.
pub fn known_uuid<'a>(cluster: &'a ClusterState, server: &ServerName) -> Option<&'a str> {
    cluster.members.get(server).and_then(|member: &Member| member.uuid.as_deref())
}

/// Whether the probed server is the one that was first seen under this name. If none was seen yet: whether the probed
/// server is not another member.
pub fn is_itself(cluster: &ClusterState, server: &ServerName, found: &ServerFacts) -> bool {
    match known_uuid(cluster, server) {
        Some(known) => known == found.uuid,
        None => namesake(cluster, server, &found.uuid).is_none(),
    }
}

/// Another member that has or had that identity.
pub fn namesake<'a>(
    cluster: &'a ClusterState,
    server: &ServerName,
    uuid: &str,
) -> Option<&'a ServerName> {
    let mut others = cluster.members.keys().filter(|other| *other != server);
    others.find(|other| known_uuid(cluster, other).is_some_and(|it| are_related(it, uuid)))
}

/// The transactions that a server has and its primary lacks. The two probes are taken at different times, so
/// transactions that originated on the primary never count as errant.
pub fn errant(primary: &ServerFacts, server: &ServerFacts) -> GtidSet {
    let extra = server.received().minus(&primary.executed);
    let extra = extra.minus(&extra.of_origins(&[&primary.uuid]));
    // An outside source that feeds this server alone is no part of the cluster's data.
    let outside = server.received_from_outside();
    match outside.common(&primary.executed).is_empty() && server.replica.is_some() {
        true => extra.minus(&outside),
        false => extra,
    }
}

/// Whether a read-only primary has lost transactions: its own that a reachable server has, or those that it had when it
/// became primary. Its disk lost them, or it was restored from an older backup. If it became writable, it would reuse
/// their numbers for new transactions.
pub fn has_lost(case: Case<'_>, facts: &ServerFacts) -> bool {
    lacks_base(case, facts) || has_lost_its_own(case, facts)
}

/// Whether the primary lacks transactions that it had when it became primary.
pub(crate) fn lacks_base(case: Case<'_>, facts: &ServerFacts) -> bool {
    // Binlog positions cannot be compared once the server uses GTIDs.
    let base = case.cluster.primary_term().map(|primary_term| &primary_term.base);
    let base = base.filter(|base| base.is_of_places() == facts.has_no_gtids());
    base.is_some_and(|base| lacks(facts, base))
}

/// A commit that waits for an acknowledgement is in the server's binlog, so the server does not lack it.
fn lacks(facts: &ServerFacts, set: &GtidSet) -> bool {
    !set.is_subset(&facts.executed.union(&facts.conditions.committing))
}

/// Whether a server lacks transactions that originated on it and that a reachable server has. Replication cannot return
/// them, because a server skips events with its own server id.
/// **Source:** MySQL manual, option `replicate-same-server-id`.
pub fn has_lost_its_own(case: Case<'_>, facts: &ServerFacts) -> bool {
    let others = case.cluster.definition.servers.iter().map(|server| &server.name);
    let others = others.filter_map(|name| case.facts(name));
    let others = others.filter(|other| other.has_no_gtids() == facts.has_no_gtids());
    let mut theirs = others.map(|other| originated_on(case, facts, &other.received()));
    let witnesses = super::witness::holdings(case, super::fault::Fault::Present).into_values();
    let mut witnessed = witnesses.map(|it| originated_on(case, facts, &it.received));
    theirs.any(|set| lacks(facts, &set)) || witnessed.any(|set| lacks(facts, &set))
}

/// The transactions in `set` that have this server's `server_id`, and that the cluster needs. Those of an earlier `server_uuid`
/// count only if the primary had them at its promotion. The others were discarded, and an operator may have executed them again.
pub(crate) fn originated_on(case: Case<'_>, facts: &ServerFacts, set: &GtidSet) -> GtidSet {
    let members = case.cluster.members.values();
    let base = case.cluster.primary_term().map(|it| it.base.of_server(&facts.uuid));
    let earlier = base.unwrap_or_default().union(&case.cluster.skipped_by(facts));
    let own = set.of_origins(&[&facts.uuid]).union(&set.common(&earlier));
    members.fold(own, |own, it| own.minus(&it.injected))
}

/// Whether a server that has not rejoined was restored from a backup which lacks transactions of its former `server_uuid`.
pub(crate) fn is_from_old_backup(case: Case<'_>, server: &ServerName, facts: &ServerFacts) -> bool {
    let Case { cluster, .. } = case;
    cluster.members.get(server).is_some_and(|it| matches!(it.standing, Standing::Former { .. }))
        && !cluster.skipped_by(facts).is_subset(&facts.received())
        && is_itself(cluster, server, facts)
        && facts.has_clone()
        && cluster
            .primary()
            .and_then(|it| case.facts(it))
            .is_some_and(|it| !facts.has_nothing_of(it))
}

/// Whether the primary is read-only because of a restart: its mysqld is not the one that was last seen writable.
pub(crate) fn is_closed_by_restart(
    (cluster, seen): (&ClusterState, &ClusterView),
    facts: &ServerFacts,
    now: Mono,
) -> bool {
    let opened = cluster.primary_term().filter(|it| it.is_open);
    let recorded = opened.and_then(|it| cluster.members.get(&it.primary)?.traits.writable_start);
    // Either the record or this manager's own probe may be the newer one.
    let known = [recorded, seen.writable_start];
    match facts.conditions.started_at {
        Some(start) if known != [None; 2] => is_as_booted(facts) && !known.contains(&Some(start)),
        Some(_) | None => is_restarted(facts, seen.seen_writable, now),
    }
}

fn is_as_booted(facts: &ServerFacts) -> bool {
    facts.read_only && !facts.offline && !facts.replica_is_running()
}

/// Whether a primary is read-only because of a restart, by one manager's probes alone: it restarted after it was last seen
/// writable. If it was never seen writable, a short uptime counts as a restart.
pub fn is_restarted(facts: &ServerFacts, seen_writable: Option<Mono>, now: Mono) -> bool {
    if !is_as_booted(facts) {
        return false;
    }
    match seen_writable {
        Some(at) => facts.uptime_seconds <= now.since(at).0 / 1_000_000 + 1,
        None => facts.uptime_seconds < YOUNG_SECONDS,
    }
}

/// Whether the server is a full member: not a former primary, not quarantined, and not drained.
pub fn is_member(cluster: &ClusterState, server: &ServerName) -> bool {
    let member = cluster.members.get(server);
    member.is_some_and(|it| it.standing == Standing::Member && it.left_out.is_none())
}

/// Its mysqld can be started from here, whatever fence holds it.
pub fn can_start(server: &crate::model::ServerDefinition) -> bool {
    server.ssh.is_some() && server.service.is_some()
}
