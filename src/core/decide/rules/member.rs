//! Facts about one server that many rules need: its identity, and the transactions that it has or lacks.

use crate::{
    decide::case::Case,
    model::{GtidSet, Mono, ServerFacts, ServerName},
    state::{ClusterState, Member, Standing},
};

/// A server younger than this was restarted: a primary that is read-only, if nobody saw it before;
/// a replica whose threads are off.
pub(super) const YOUNG_SECONDS: u64 = 600;

/// The identity that a member was first seen with.
pub fn known_uuid<'a>(cluster: &'a ClusterState, server: &ServerName) -> Option<&'a str> {
    cluster.members.get(server).and_then(|member: &Member| member.uuid.as_deref())
}

/// Whether what was found is the server that was first seen under this name; as long as none was,
/// whether it is no other member.
pub fn is_itself(cluster: &ClusterState, server: &ServerName, found: &ServerFacts) -> bool {
    match known_uuid(cluster, server) {
        Some(known) => known == found.uuid,
        None => namesake(cluster, server, &found.uuid).is_none(),
    }
}

/// Another member with that identity.
pub fn namesake<'a>(
    cluster: &'a ClusterState,
    server: &ServerName,
    uuid: &str,
) -> Option<&'a ServerName> {
    let mut others = cluster.members.keys().filter(|other| *other != server);
    others.find(|other| known_uuid(cluster, other) == Some(uuid))
}

/// What a server has and its primary lacks. The two looks are of different moments: what the primary
/// itself wrote in between is not errant.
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

/// A primary that takes no writes lacks what a reached server has from it, or what it had itself when
/// it was established: its disk lost it, or it was put back to an older copy. Opened, it would
/// number new transactions like those that it lost.
pub fn has_lost(case: Case<'_>, facts: &ServerFacts) -> bool {
    // Places say nothing once its transactions have GTIDs.
    let base = case.cluster.regime().map(|regime| &regime.base);
    let base = base.filter(|base| base.is_of_places() == facts.has_no_gtids());
    base.is_some_and(|base| !base.is_subset(&facts.executed)) || has_lost_its_own(case, facts)
}

/// A server lacks transactions that it numbered itself and a reached server has. It takes none with
/// its own server id from others.
/// **Source:** MySQL manual, option `replicate-same-server-id`.
pub fn has_lost_its_own(case: Case<'_>, facts: &ServerFacts) -> bool {
    let others = case.cluster.definition.servers.iter().map(|server| &server.name);
    let others = others.filter_map(|name| case.facts(name));
    let others = others.filter(|other| other.has_no_gtids() == facts.has_no_gtids());
    let mut theirs = others.map(|other| other.received().of_origins(&[&facts.uuid]));
    theirs.any(|set| !set.is_subset(&facts.executed))
}

/// A primary found read-only that nobody made so: it restarted after it was last seen writable, or
/// it is so young that it restarted in any case.
pub fn is_restarted(facts: &ServerFacts, seen_writable: Option<Mono>, now: Mono) -> bool {
    if facts.is_writable() || facts.offline || facts.replica_is_running() {
        return false;
    }
    match seen_writable {
        Some(at) => facts.uptime_seconds <= now.since(at).0 / 1_000_000 + 1,
        None => facts.uptime_seconds < YOUNG_SECONDS,
    }
}

/// It is neither kept out nor drained.
pub fn is_member(cluster: &ClusterState, server: &ServerName) -> bool {
    let member = cluster.members.get(server);
    member.is_some_and(|it| it.standing == Standing::Member && it.left_out.is_none())
}
