//! Finds the primary of a cluster that has none on record, and the identity of each server.

use std::collections::BTreeMap;

use crate::{
    decide::{
        case::Case,
        rules::server::{chain, mariadb, member, places},
        view::{ClusterView, FRESH, Move, View},
    },
    model::{GtidSet, ServerDefinition, ServerFacts, ServerName},
    state::Command,
};

/// Finds the primary: the only writable server, from which every other reachable server replicates.
pub fn discover(case: Case<'_>) -> Result<ServerName, String> {
    let Case { cluster, .. } = case;
    if let Some(who) = &case.seen.rival {
        return Err(format!("another manager monitors the cluster: {who}"));
    }
    if let Some(why) = cluster.missing_take_over() {
        return Err(why);
    }
    if let Some(dead) = dead_primary(case) {
        return Ok(dead.clone());
    }
    // A group that has taken the cluster over knows that its servers were one cluster.
    let is_restored = cluster.epoch.generation() > 0;
    let mut writable = Vec::new();
    for server in &cluster.definition.servers {
        match case.facts(&server.name) {
            None if is_restored && is_down(case, &server.name) => {}
            None => return Err(format!("the managers have not reached {} yet", server.name)),
            // A guard without managers leaves its primary in `offline_mode`. A repair task ends that.
            Some(facts)
                if (facts.is_writable() || !facts.read_only && facts.replica.is_none())
                    && is_head(case, (server, facts)) =>
            {
                writable.push(server);
            }
            Some(_) => {}
        }
    }
    let known = |name| Some((name, &case.facts(name)?.uuid));
    let names = || cluster.definition.servers.iter().map(|server| &server.name);
    let known: Vec<_> = names().filter_map(known).collect();
    for (at, (name, uuid)) in known.iter().enumerate() {
        if let Some((other, _)) = known[..at].iter().find(|(_, other)| other == uuid) {
            return Err(format!("{other} and {name} are one and the same server: {uuid}"));
        }
    }
    of_one_family(case)?;
    // In `quorum` mode the gate refuses a failover until `harden` has switched GTIDs on, and `harden` needs a primary.
    let without = names().find(|name| case.facts(name).is_some_and(ServerFacts::has_no_gtids));
    if let Some(name) = without.filter(|_| !places::are_all(case)) {
        return Err(format!(
            "{name} runs without gtid_mode = ON, so the managers cannot tell which transactions it has"
        ));
    }
    let primary = match &writable[..] {
        [one] => *one,
        [] => return Err(closed(case)),
        many => {
            let names: Vec<&str> = many.iter().map(|server| server.name.as_str()).collect();
            return Err(format!("several servers are writable: {}", names.join(", ")));
        }
    };
    let is_source = case.facts(&primary.name).is_some_and(|facts| {
        let follows = |it: &ServerFacts| it.replica.as_ref().is_some_and(|it| it.follows(primary));
        facts.semi_sync.as_ref().is_some_and(|it| it.source_enabled)
            || names().filter_map(|it| case.facts(it)).any(follows)
    });
    for server in cluster.definition.servers.iter().filter(|s| s.name != primary.name) {
        let facts = case.facts(&server.name);
        if is_restored && is_source && facts.is_none_or(|it| !it.replica_is_running()) {
            continue;
        }
        let source = facts.and_then(|facts| facts.replica.as_ref());
        let source = source.map(|replica| (replica.source_host.as_str(), replica.source_port));
        let relay =
            facts.and_then(|it| chain::relay_in_use(cluster, &primary.name, (&server.name, it)));
        if source != Some((&*primary.host, primary.port)) && relay.is_none() {
            let found = source.map_or("nobody".into(), |(host, port)| format!("{host}:{port}"));
            return Err(format!(
                "{} is writable, but {} replicates from {found} instead of {}:{}",
                primary.name, server.name, primary.host, primary.port
            ));
        }
    }
    Ok(primary.name.clone())
}

/// A probe that has not ended is no evidence.
fn is_down(case: Case<'_>, server: &ServerName) -> bool {
    case.seen.observations.get(server).is_some_and(|look| look.seen.is_err())
}

/// In `best_effort` mode a dead server can be adopted as primary: it is the only server that does not answer, and all
/// others name it as their source. MHA finds a master that died before its manager started in the same way.
fn dead_primary<'c>(case: Case<'c>) -> Option<&'c ServerName> {
    let Case { cluster, seen, .. } = case;
    let facts = |server: &ServerDefinition| case.facts(&server.name);
    let servers = &cluster.definition.servers;
    let mut silent = servers.iter().filter(|server| facts(server).is_none());
    let (Some(dead), None) = (silent.next(), silent.next()) else { return None };
    let is_tried = is_down(case, &dead.name);
    let follows = |server: &ServerDefinition| {
        let link = facts(server).and_then(|facts| facts.replica.as_ref());
        let relays = cluster.definition.relays_of(&server.name, &dead.name);
        link.is_some_and(|link| relays.into_iter().chain([dead]).any(|it| link.follows(it)))
    };
    // Without GTIDs the replicas are compared by their positions in the dead server's binlog, so its UUID must be
    // known.
    let is_comparable = servers.iter().filter_map(facts).all(|facts| !facts.has_no_gtids())
        || source_of_all(case.view, seen).is_some();
    let is_followed = servers.iter().filter(|server| server.name != dead.name).all(follows);
    let is_allowed = !cluster.definition.mode.keeps_one_primary();
    (is_allowed && is_tried && is_followed && is_comparable).then_some(&dead.name)
}

/// The UUID of the one source that all reachable servers report, if they replicate without GTIDs.
fn source_of_all(view: &View, seen: &ClusterView) -> Option<String> {
    let reached = seen.observations.keys().filter_map(|name| seen.facts(name, view.now, FRESH));
    let mut sources = reached.map(|facts| {
        let link = facts.replica.as_ref().filter(|_| facts.goes_by_place());
        link.map(|link| link.source_uuid.as_str()).unwrap_or_default()
    });
    let first = sources.next().filter(|uuid| !uuid.is_empty())?;
    sources.all(|uuid| uuid == first).then(|| first.to_owned())
}

/// The identity that the replicas give their source, if they agree. A replica that never connected gives none.
fn named_source(case: Case<'_>) -> Option<String> {
    let sources = &case.cluster.definition.policy.layout.sources;
    let direct = case.seen.observations.keys().filter(|name| !sources.contains_key(*name));
    let links = direct.filter_map(|name| case.facts(name)?.replica.as_ref());
    let mut named = links.map(|link| &link.source_uuid).filter(|uuid| !uuid.is_empty());
    let first = named.next()?;
    named.all(|uuid| uuid == first).then(|| first.clone())
}

/// Whether the server has no source, or is the active server of a primary-primary pair: its source is read-only and
/// replicates from it.
fn is_head(case: Case<'_>, (server, facts): (&ServerDefinition, &ServerFacts)) -> bool {
    let Some(link) = &facts.replica else { return true };
    let other = case.cluster.definition.server_at(&link.source_host, link.source_port);
    let theirs = other.and_then(|other| case.facts(&other.name));
    let follows = |theirs: &ServerFacts| {
        let link = theirs.replica.as_ref();
        link.is_some_and(|it| it.follows(server))
    };
    theirs.is_some_and(|it| !it.is_writable() && follows(it))
}

/// Explains why no server qualifies as primary, and names the server that the others replicate from.
fn closed(case: Case<'_>) -> String {
    let servers = &case.cluster.definition.servers;
    let open = servers.iter().find_map(|server| {
        let facts = case.facts(&server.name).filter(|it| it.is_writable())?;
        Some((&server.name, facts.replica.as_ref()?))
    });
    if let Some((name, link)) = open {
        return format!(
            "{name} is writable and replicates from {}:{}, but a primary must have no source. If \
             it needs none, run STOP REPLICA; RESET REPLICA ALL there (STOP SLAVE; RESET SLAVE \
             ALL)",
            link.source_host, link.source_port
        );
    }
    let links = servers.iter().filter_map(|server| {
        let facts = case.facts(&server.name)?;
        Some((server, facts.replica.as_ref()))
    });
    let mut heads = links.clone().filter(|(_, link)| link.is_none()).map(|(server, _)| server);
    let follows = |head: &ServerDefinition| {
        let sources = links.clone().filter_map(|(_, link)| link);
        sources.into_iter().all(|link| link.follows(head))
    };
    match (heads.next(), heads.next()) {
        (Some(head), None) if follows(head) => format!(
            "no server is writable: the other servers replicate from {name}, which is read-only. \
             If it should be the primary, run SET GLOBAL read_only = OFF there",
            name = head.name
        ),
        (_, _) => "no server is writable".into(),
    }
}

/// Checks that all reachable servers are of one family, MySQL or MariaDB, and that the mode supports that family.
fn of_one_family(case: Case<'_>) -> Result<(), String> {
    let Case { cluster, .. } = case;
    let servers = cluster.definition.servers.iter().map(|server| &server.name);
    let mut known = servers.filter_map(|name| Some((name, case.facts(name)?)));
    let Some((first, facts)) = known.next() else { return Ok(()) };
    let family = facts.family();
    if let Some((other, theirs)) = known.find(|(_, theirs)| theirs.family() != family) {
        let (ours, theirs) = (facts.product(), theirs.product());
        return Err(format!(
            "{first} runs {ours} and {other} {theirs}: a cluster cannot mix MySQL and MariaDB"
        ));
    }
    let refusal = cluster.definition.servers.iter().find_map(|server| {
        let why = mariadb::no_quorum(&cluster.definition, case.facts(&server.name)?)?;
        Some(format!("{}: {why}", server.name))
    });
    refusal.map_or(Ok(()), Err)
}

pub(super) fn adopt(case: Case<'_>) -> Option<Move> {
    adoption(case).ok().map(Move::propose)
}

/// The command that records the discovered primary.
///
/// # Errors
/// As [`discover`].
pub fn adoption(case: Case<'_>) -> Result<Command, String> {
    Ok(record(case, discover(case)?))
}

/// The command that records a lost server as the primary, on an operator's word that the primary is dead. A group that was
/// rebuilt after a disaster has never seen its primary.
///
/// # Errors
/// A server is writable, or the servers that answer do not replicate from one server that does not.
pub fn adoption_of_lost(case: Case<'_>) -> Result<Command, String> {
    let definition = &case.cluster.definition;
    let reached = || definition.servers.iter().filter_map(|it| Some((it, case.facts(&it.name)?)));
    if let Some((server, _)) = reached().find(|(_, facts)| facts.is_writable()) {
        let name = &server.name;
        return Err(format!(
            "{name} is writable. If it is a replica, run SET GLOBAL read_only = ON on {name}"
        ));
    }
    of_one_family(case)
        .map_err(|why| format!("{why}. Repair a replica that does not meet this"))?;
    // A restored server has no source yet. It is ignored unless it has transactions that the replicas lack.
    let replicas = || reached().filter(|(_, facts)| facts.replica.is_some());
    let known = replicas().fold(GtidSet::empty(), |all, (_, facts)| all.union(&facts.received()));
    let is_spare =
        |facts: &ServerFacts| facts.replica.is_none() && facts.executed.is_subset(&known);
    let is_source_of_all = |lost: &&ServerDefinition| {
        is_down(case, &lost.name)
            && replicas().next().is_some()
            && reached().filter(|(_, facts)| !is_spare(facts)).all(|(server, facts)| {
                let mut sources =
                    definition.relays_of(&server.name, &lost.name).into_iter().chain([*lost]);
                facts.replica.as_ref().is_some_and(|link| sources.any(|it| link.follows(it)))
            })
    };
    let lost = definition.servers.iter().filter(is_source_of_all);
    let lost = lost.min_by_key(|it| definition.policy.layout.sources.contains_key(&it.name));
    let why = "the servers that answer do not all replicate from one server that is down. Give each of them the lost \
               primary as its source, or stop its mysqld";
    Ok(record(case, lost.ok_or(why)?.name.clone()))
}

fn record(case: Case<'_>, primary: ServerName) -> Command {
    let Case { cluster, seen, .. } = case;
    let uuids = seen
        .observations
        .iter()
        .filter_map(|(name, look)| Some((name.clone(), look.seen.as_ref().ok()?.uuid.clone())));
    // A dead primary's transactions are unknown. The failover reads them from its disk if it can.
    let executed = case.facts(&primary).map(|facts| {
        // Without GTIDs, one server of a primary-primary pair reports its position in the other's binlog. That channel
        // is about to be removed, so use the position in its own binlog.
        let own = facts.log_end.as_ref().filter(|_| facts.replica.is_some());
        own.and_then(|end| GtidSet::before(&facts.uuid, end))
            .unwrap_or_else(|| facts.executed.clone())
    });
    let mut uuids: BTreeMap<_, _> = uuids.collect();
    let named = source_of_all(case.view, seen).or_else(|| named_source(case));
    if let Some(source) =
        named.filter(|uuid| executed.is_none() && !uuids.values().any(|it| it == uuid))
    {
        uuids.insert(primary.clone(), source);
    }
    let cluster = cluster.definition.name.clone();
    Command::Adopt { cluster, primary, executed: executed.unwrap_or_default(), uuids }
}

pub(super) fn identify(case: Case<'_>) -> Option<Move> {
    let Case { cluster, .. } = case;
    let unknown = cluster.members.iter().filter(|(_, member)| member.uuid.is_none());
    // One member at a time: if two names lead to the same server, the first name gets the UUID.
    let uuids: BTreeMap<_, _> = unknown
        .filter_map(|(name, _)| Some((name, case.facts(name)?)))
        .filter(|(name, facts)| member::is_itself(cluster, name, facts))
        .map(|(name, facts)| (name.clone(), facts.uuid.clone()))
        .take(1)
        .collect();
    (!uuids.is_empty()).then(|| {
        Move::propose(Command::Identify { cluster: cluster.definition.name.clone(), uuids })
    })
}

/// Once every MySQL server has GTIDs, the record of the primary must not hold positions any more.
pub(super) fn adopt_gtids(case: Case<'_>) -> Option<Move> {
    let Case { cluster, .. } = case;
    let primary_term = cluster
        .primary_term()
        .filter(|it| it.base.is_of_places() || !cluster.mappings.is_empty())?;
    let has_gtids = |name| {
        case.facts(name)
            .is_some_and(|it| it.family() == crate::model::Family::Mysql && it.gtid_mode)
    };
    let executed = case
        .facts(&primary_term.primary)
        .filter(|_| cluster.members.keys().all(has_gtids))?
        .executed
        .clone();
    Some(Move::propose(Command::AdoptGtids {
        cluster: cluster.definition.name.clone(),
        epoch: cluster.epoch,
        executed,
    }))
}
