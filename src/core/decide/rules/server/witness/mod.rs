//! Which witnesses count in a failover, and which transactions a candidate gets from them (docs/internals/witnesses.md).

pub(crate) mod beside;
pub mod plaintext;

use std::collections::{BTreeMap, BTreeSet};

use super::{fault::Fault, hosts};
use crate::{
    decide::{ClusterView, case::Case},
    model::{
        Attempt, GtidSet, Holding, Mono, Rescue, ServerName, StepKind, WitnessCopy, WitnessDuty,
        WitnessFaultKind, WitnessSource, WitnessTask,
    },
    state::{ClusterState, Planned},
};

pub(crate) type Holdings = BTreeMap<ServerName, Holding>;

/// The copy that a witness has reported to a recent probe, whether or not it is on record.
pub(crate) fn copy<'a>(case: Case<'a>, name: &ServerName) -> Option<&'a WitnessCopy> {
    case.seen.witness(name, case.view.now)?.copy.as_ref()
}

/// The same, if it is the copy that counts.
pub(crate) fn admitted<'a>(case: Case<'a>, name: &ServerName) -> Option<&'a WitnessCopy> {
    let id = case.cluster.witnesses.get(name)?.admitted()?;
    copy(case, name).filter(|it| it.id == *id)
}

/// The transactions that no binlog of this server has, and that the copy lacks. A dump with `SET gtid_purged` brings those.
/// The server would refuse the witness's next connection.
pub(crate) fn imported(server: &crate::model::ServerFacts, copy: &WitnessCopy) -> GtidSet {
    if copy.is_paired || !server.log_replica_updates {
        return GtidSet::empty();
    }
    let lacks = server.purged.minus(&copy.holding.received);
    lacks.minus(&lacks.of_origins(&[&server.uuid, &copy.source.identity]))
}

/// Whether the witness's copy lacks transactions that the primary has [`imported`].
pub(crate) fn lacks_import(
    cluster: &ClusterState,
    seen: &ClusterView,
    name: &ServerName,
    now: Mono,
) -> bool {
    let copy = seen.witness(name, now).and_then(|it| it.copy.as_ref()).filter(|it| it.is_connected);
    cluster
        .primary()
        .and_then(|it| seen.answer_if_up(it))
        .zip(copy)
        .is_some_and(|(primary, copy)| !imported(primary, copy).is_empty())
}

/// Whether a defined witness acknowledges with the admitted copy, on the wanted terms.
pub(crate) fn is_in_place(
    cluster: &ClusterState,
    seen: &ClusterView,
    name: &ServerName,
    now: Mono,
) -> bool {
    let id = cluster
        .definition
        .witness(name)
        .and(cluster.witnesses.get(name))
        .and_then(|it| it.admitted());
    let copy =
        seen.witness(name, now).and_then(|it| it.copy.as_ref()).filter(|it| Some(&it.id) == id);
    copy.is_some_and(|it| {
        it.duty == WitnessDuty::Acknowledge
            && !it.has_other_password
            && source(cluster, name).as_ref() == Some(&it.source)
    })
}

/// The witnesses that a failover could seal after this fault, with their transactions.
pub(crate) fn holdings(case: Case<'_>, fault: Fault) -> Holdings {
    let Case { cluster, .. } = case;
    let lost = cluster.primary().filter(|_| fault == Fault::Host);
    let left = cluster
        .witnesses
        .keys()
        .filter(|name| !lost.is_some_and(|it| hosts::is_lost_with(case, it, name)));
    left.filter_map(|name| Some((name.clone(), admitted(case, name)?.holding.clone()))).collect()
}

/// The witnesses that would acknowledge a new primary's commits, as things are now.
pub(crate) fn standing(case: Case<'_>) -> BTreeSet<ServerName> {
    holdings(case, Fault::Present).into_keys().filter(|it| !has_disk_fault(case, it)).collect()
}

/// Such a witness can be sealed, and its copy counts. It cannot acknowledge the commits of any primary.
pub(crate) fn has_disk_fault(case: Case<'_>, name: &ServerName) -> bool {
    copy(case, name).is_some_and(|it| it.has_fault(WitnessFaultKind::Disk))
}

/// The witnesses whose copies have transactions that the running primary was seen to lack. A candidate would fetch those too,
/// and could replay an old change over a newer one.
pub(crate) fn diverged(cluster: &ClusterState, seen: &ClusterView) -> BTreeSet<ServerName> {
    let probed = seen.surplus.keys().filter(|name| cluster.witnesses.contains_key(*name));
    let sealed =
        cluster.attempt.iter().filter(|_| !seen.dropped.is_empty()).flat_map(Attempt::sealed);
    let sealed = sealed.filter(|(_, it)| !it.received.common(&seen.dropped).is_empty());
    probed.cloned().chain(sealed.map(|(name, _)| name)).collect()
}

/// The witnesses from which a server could get everything that they have acknowledged.
pub(crate) struct Reach {
    /// In an order in which each copy continues the ones before it.
    pub(crate) usable: Vec<ServerName>,
    /// The server's transactions, and those of these witnesses.
    pub(crate) held: GtidSet,
}

/// `own` are the transactions that the server has without any witness. It gets none from a [`diverged`] witness.
pub(crate) fn reach(holdings: &Holdings, diverged: &BTreeSet<ServerName>, own: &GtidSet) -> Reach {
    let mut found = Reach { usable: Vec::new(), held: own.clone() };
    loop {
        let is_next = |(name, it): &(&ServerName, &Holding)| {
            !found.usable.contains(name)
                && !diverged.contains(*name)
                && it.purged.beyond(&found.held).is_empty()
        };
        let next = holdings.iter().filter(is_next).max_by_key(|(_, it)| it.received.count());
        let Some((name, holding)) = next else { return found };
        let shared = found.held.common(&holding.received);
        found.held = found.held.union(&shared.continued_by(&holding.received.beyond(&found.held)));
        found.usable.push(name.clone());
    }
}

/// The recoveries that give a server with `known` the transactions of these witnesses.
pub(crate) fn rescues(attempt: &Attempt, usable: &[ServerName], known: &GtidSet) -> Vec<Rescue> {
    let (sealed, mut known) = (attempt.sealed(), known.clone());
    let rescue = |from: &ServerName| {
        let gtids = Some(sealed.get(from)?.received.beyond(&known)).filter(|it| !it.is_empty())?;
        known = known.union(&gtids);
        let is_needed = !attempt.opening.accepts_loss;
        Some(Rescue { from: from.clone(), gtids, pieces: Vec::new(), is_needed })
    };
    usable.iter().filter_map(rescue).collect()
}

/// Those of these witnesses that would acknowledge the commits of `candidate`. A paired witness is of no use alone.
pub(crate) fn ackers_for(
    cluster: &ClusterState,
    candidate: &ServerName,
    able: &BTreeSet<ServerName>,
) -> Vec<ServerName> {
    let is_locked =
        |name: &ServerName| cluster.locks.get(candidate).is_some_and(|it| it.contains(name));
    let defined = cluster.definition.policy.witnesses.iter().map(|it| it.name.clone());
    let found: Vec<ServerName> =
        defined.filter(|name| able.contains(name) && !is_locked(name)).collect();
    match &found[..] {
        [lone] if is_paired(cluster, lone) => Vec::new(),
        _ => found,
    }
}

/// The defined witnesses that answer, and could acknowledge after they have got a new copy.
pub(crate) fn spare(case: Case<'_>) -> impl Iterator<Item = &ServerName> {
    let defined = case.cluster.definition.policy.witnesses.iter().map(|it| &it.name);
    defined.filter(move |it| {
        case.seen.witness(it, case.view.now).is_some()
            && admitted(case, it).is_none_or(|copy| copy.has_fault(WitnessFaultKind::Refused))
            && !has_disk_fault(case, it)
    })
}

/// The witnesses that may acknowledge a new primary's first commits alone, because a second witness answers and can get a new
/// copy only from that primary. They are on other hosts than `candidate`.
pub(crate) fn stand_ins(case: Case<'_>, candidate: &ServerName) -> Vec<ServerName> {
    let Case { cluster, .. } = case;
    let is_due = cluster.definition.policy.repair
        && cluster.primary().is_some_and(|it| case.facts(it).is_none())
        && spare(case).any(|it| admitted(case, it).is_none());
    let names = cluster.witnesses.keys().filter(|_| is_due);
    names.filter(|it| !hosts::is_lost_with(case, candidate, it)).cloned().collect()
}

pub(crate) fn is_paired(cluster: &ClusterState, name: &ServerName) -> bool {
    cluster.primary_term().is_some_and(|primary_term| primary_term.paired.contains(name))
}

/// Whether the cluster has witnesses, and fewer of them are admitted than a commit is to wait for. Commits then keep
/// waiting for the earlier number of acknowledgements.
pub(crate) fn are_awaited(cluster: &ClusterState) -> bool {
    are_awaited_with(cluster, 0)
}

/// [`are_awaited`], if `more` witnesses were admitted.
pub(crate) fn are_awaited_with(cluster: &ClusterState, more: usize) -> bool {
    let defined = &cluster.definition.policy.witnesses;
    let is_admitted = |name| cluster.witnesses.get(name).is_some_and(|it| it.is_admitted);
    !defined.is_empty() && defined.iter().filter(|it| is_admitted(&it.name)).count() + more < 2
}

/// The steps that seal every admitted witness.
pub(crate) fn seals(cluster: &ClusterState) -> impl Iterator<Item = Planned> {
    let all = cluster.witnesses.iter().filter(|_| cluster.definition.mode.counts_acks());
    all.filter_map(|(name, witness)| {
        let task = WitnessTask::Seal { copy: witness.admitted()?.clone() };
        Some(Planned { target: name.clone(), goal: StepKind::Witness { task } })
    })
}

/// The step that makes a witness acknowledge the primary's commits with this copy.
pub(crate) fn admission(cluster: &ClusterState, name: &ServerName, copy: &str) -> Planned {
    let task =
        WitnessTask::Acknowledge { copy: copy.to_owned(), is_paired: is_paired(cluster, name) };
    Planned { target: name.clone(), goal: StepKind::Witness { task } }
}

/// The steps that undo the seals of these attempts.
pub(crate) fn unseals<'a>(
    cluster: &ClusterState,
    attempts: impl Iterator<Item = &'a Attempt>,
) -> Vec<Planned> {
    let seals = attempts.flat_map(|it| &it.steps).filter(|it| it.may_have_acted());
    let copies: BTreeMap<&ServerName, &String> = seals
        .filter_map(|step| match &step.goal {
            StepKind::Witness { task: WitnessTask::Seal { copy } } => Some((&step.target, copy)),
            _ => None,
        })
        .collect();
    copies.into_iter().map(|(name, copy)| admission(cluster, name, copy)).collect()
}

/// The terms on which a witness is to follow the primary in force.
pub(crate) fn source(cluster: &ClusterState, name: &ServerName) -> Option<WitnessSource> {
    let (primary_term, policy) = (cluster.primary_term()?, &cluster.definition.policy);
    let primary = cluster.definition.server(&primary_term.primary)?;
    let peers = cluster.witnesses.values().map(|it| &it.definition).filter(|it| it.name != *name);
    Some(WitnessSource {
        witness: name.clone(),
        primary: primary.name.clone(),
        host: primary.host.clone(),
        port: primary.port,
        identity: cluster.members.get(&primary.name)?.uuid.clone()?,
        epoch: primary_term.epoch,
        account: cluster.account_of(name)?.clone(),
        heartbeat_ms: policy.heartbeat_ms,
        limit_bytes: policy.witness_limit_mb << 20,
        peers: peers.map(|it| (it.host.clone(), it.port)).collect(),
    })
}

/// Whether a witness that the managers have locked out would connect again.
pub(crate) fn is_back(case: Case<'_>, name: &ServerName) -> bool {
    let is_refused =
        |it: &WitnessCopy| it.has_fault(WitnessFaultKind::Login) || it.duty == WitnessDuty::Sealed;
    let follows = |it: &&WitnessCopy| {
        case.cluster
            .primary_term()
            .is_some_and(|primary_term| primary_term.epoch == it.source.epoch)
    };
    case.cluster.definition.witness(name).is_some()
        && case.seen.witness(name, case.view.now).is_some()
        && copy(case, name).filter(follows).is_none_or(is_refused)
}
