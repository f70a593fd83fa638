//! The checks before a routine and a drain.

use std::collections::BTreeSet;

use crate::{
    decide::{
        case::Case,
        rules::{
            failover::candidate,
            server::{ackers, hold, member, witness},
        },
        view::View,
    },
    model::{Applier, ClusterName, Receiver, ServerFacts, ServerName},
};

/// The reasons against a routine that changes every server.
pub fn unsettled(view: &View, name: &ClusterName) -> Vec<String> {
    let Some(case) = Case::of(view, name) else {
        return vec![format!("there is no cluster {name}")];
    };
    let Case { cluster, .. } = case;
    let Some(primary) = cluster.primary() else { return vec!["no primary is known".into()] };
    let of_server = |server: &ServerName| {
        if let Some(hold) = hold::of(cluster, case.seen, server) {
            return Some(format!("{server} does not replicate: {}", hold.sentence()));
        }
        let Some(facts) = case.facts(server) else {
            return Some(format!("{server} does not answer"));
        };
        let runs = facts
            .replica
            .as_ref()
            .is_some_and(|it| it.receiver == Receiver::On && it.applier == Applier::On);
        match server == primary {
            true => (!facts.is_writable()).then(|| format!("the primary {server} is read-only")),
            false => (!runs || !member::is_member(cluster, server))
                .then(|| format!("{server} does not replicate")),
        }
    };
    let attempt =
        cluster.attempt.iter().map(|it| format!("failover or switchover {} is running", it.id));
    let stuck = ackers::are_too_few(case) && case.seen.stuck.is_some();
    let stuck = stuck.then(|| format!("commits on {primary} wait for an acknowledgement"));
    attempt.chain(stuck).chain(cluster.members.keys().filter_map(of_server)).collect()
}

/// The accounts with which servers outside the cluster replicate from its members.
pub fn foreign_replicas(view: &View, name: &ClusterName) -> BTreeSet<String> {
    let all = || facts(view, name).map(|(_, facts)| facts);
    let mut dumps: Vec<&String> =
        all().filter_map(|it| it.inbound.as_ref()).flat_map(|it| &it.dumps).collect();
    let witnesses = view.group.get(name).into_iter().flat_map(|it| it.witnesses.values());
    witnesses.for_each(|witness| dumps.retain(|it| **it != witness.definition.replication_account));
    for link in all().filter_map(|it| it.replica.as_ref()) {
        dumps.iter().position(|it| **it == link.account).map(|at| dumps.swap_remove(at));
    }
    dumps.into_iter().cloned().collect()
}

/// The servers that answer, with their last probes.
pub fn facts<'a>(
    view: &'a View,
    name: &ClusterName,
) -> impl Iterator<Item = (&'a ServerName, &'a ServerFacts)> + use<'a> {
    let case = Case::of(view, name);
    case.into_iter().flat_map(|case| {
        case.cluster.members.keys().filter_map(move |it| Some((it, case.facts(it)?)))
    })
}

/// The reasons why the managers cannot switch GTIDs on. **Source:** MySQL manual, "Enabling GTID Transactions Online".
pub fn against_gtids(view: &View, name: &ClusterName) -> Vec<String> {
    let of_server = |(server, facts): (&ServerName, &ServerFacts)| {
        let faults = [
            (
                !facts.has_persist(),
                "is older than MySQL 8.0.26; conclave explain problem.no_gtids has the steps by hand",
            ),
            (facts.replica.as_ref().is_some_and(|it| it.delay_seconds > 0), "is a delayed replica"),
            (
                !facts.conditions.outside_channels.is_empty(),
                "replicates from a server outside the cluster",
            ),
        ];
        faults.into_iter().find_map(|(is_so, why)| is_so.then(|| format!("{server} {why}")))
    };
    let foreign = foreign_replicas(view, name).into_iter();
    let foreign = foreign.map(|it| {
        format!(
            "a replica outside the cluster uses the account {it}, and would stop at the first GTID"
        )
    });
    unsettled(view, name)
        .into_iter()
        .chain(facts(view, name).filter_map(of_server))
        .chain(foreign)
        .collect()
}

/// Why no automatic failover is possible while `server` is drained. `None`: enough servers remain.
pub fn drain_ends_protection(
    view: &View,
    name: &ClusterName,
    server: &ServerName,
) -> Option<String> {
    let case = Case::of(view, name)?;
    let Case { cluster, .. } = case;
    let stays = |it: &&crate::model::ServerDefinition| {
        let is_drained = cluster.members.get(&it.name).is_some_and(|it| it.left_out.is_some());
        it.name != *server
            && !cluster.is_primary(&it.name)
            && !is_drained
            && member::is_member(cluster, &it.name)
            && case.facts(&it.name).is_some()
    };
    let others = || cluster.definition.servers.iter().filter(stays);
    let acks =
        if cluster.definition.mode.counts_acks() { cluster.definition.acks as usize } else { 0 };
    let acks = acks.saturating_sub(witness::standing(case).len());
    let received = others()
        .filter_map(|it| Some((it.name.clone(), case.facts(&it.name)?.received())))
        .collect();
    let ranking = candidate::rank(case, &received, None).ranking;
    let mut candidates = others()
        .filter(|new| ranking.iter().any(|it| it.server == new.name && it.against.is_empty()))
        .peekable();
    if candidates.peek().is_none() {
        return Some("no other replica can be promoted".into());
    }
    let has_ackers =
        candidates.any(|new| others().filter(|it| it.acker && it.name != new.name).count() >= acks);
    (!has_ackers).then(|| "a new primary would have too few semi-sync replicas".into())
}
