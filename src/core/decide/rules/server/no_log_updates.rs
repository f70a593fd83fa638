//! A MariaDB without `log_slave_updates` is to be promoted: how do the others come level, as nobody gets from it what
//! it has replicated?
//!
//! As servers without GTIDs do (see [`super::places`]): from the dead primary's disk, which is read from where the
//! replica stands that has least; or else from a replica that has most, before the promotion. One that missed this
//! reads on from a former primary that is back.

use super::member;
use crate::{
    decide::{case::Case, rules::failover::rescue, view::ClusterView},
    model::{
        Attempt, GtidSet, LogPoint, PromotionRule, Rescue, ServerFacts, ServerName, Stage,
        StepEvidence,
    },
    state::ClusterState,
};

/// What a replica has executed at least: one that is still busy with its relay log has not been read back.
fn executed<'a>(
    attempt: &'a Attempt,
    seen: &'a ClusterView,
    name: &ServerName,
) -> Option<&'a GtidSet> {
    match attempt.frozen().remove(name) {
        Some(StepEvidence::Server { executed, .. }) => Some(executed),
        Some(_) | None => Some(&seen.answer_if_up(name)?.executed),
    }
}

/// Whether a replica without `log_slave_updates` may be promoted.
pub(crate) fn may_be_promoted(cluster: &ClusterState, seen: &ClusterView) -> bool {
    cluster.definition.servers.iter().any(|server| {
        server.promotion != PromotionRule::Never
            && !cluster.is_primary(&server.name)
            && seen.answer_if_up(&server.name).is_some_and(|it| it.log_bin && it.logs_no_updates())
    })
}

/// What all replicas have executed, and a place in the log of the server of that `identity` that all its followers are
/// past. Nobody waits while hours of it are read for one that is broken, or told to lag.
pub(crate) fn least(
    cluster: &ClusterState,
    seen: &ClusterView,
    identity: Option<&String>,
) -> Option<(GtidSet, Option<LogPoint>)> {
    let attempt = cluster.attempt.as_ref()?;
    let link = |name: &ServerName| seen.answer_if_up(name)?.replica.as_ref();
    let replicas = cluster.members.keys().filter(|name| {
        !cluster.is_primary(name)
            && member::is_member(cluster, name)
            && link(name).is_none_or(|link| link.delay_seconds == 0 && !link.applier.has_failed())
    });
    let sets = replicas.clone().filter_map(|name| executed(attempt, seen, name)).cloned();
    // Of the same look as the set: its applier may have gone on since.
    let place = |name| match attempt.frozen().remove(name) {
        Some(StepEvidence::Server { applied, .. }) => {
            applied.as_ref().map(|it| (&it.source, &it.to))
        }
        Some(_) | None => link(name).map(|it| (&it.source_uuid, &it.applied_to)),
    };
    let places = replicas.filter_map(place).filter(|(source, _)| Some(*source) == identity);
    let oldest =
        places.map(|(_, at)| at).reduce(|one, it| if one.is_beyond(it) { it } else { one });
    Some((sets.reduce(|all, set| all.common(&set))?, oldest.cloned()))
}

/// All of that from one log that was read; `None`: it is nothing, or there would be a gap.
pub(crate) fn on_a_disk(attempt: &Attempt, gtids: GtidSet) -> Option<Rescue> {
    let mut logs = attempt.logs().into_iter().filter(|_| !gtids.is_empty());
    let (from, log) = logs.find(|(_, log)| gtids.is_subset(&log.only_here))?;
    let mut pieces = log.pieces.clone();
    // The new primary did not get to the end of them. Uncounted, they are gone through for what is wanted.
    if !log.only_here.beyond(&gtids).is_empty() {
        pieces.iter_mut().for_each(|piece| piece.gtids = GtidSet::empty());
    }
    Some(Rescue { from: from.clone(), gtids, pieces, is_needed: false })
}

/// What a replica is to be given before it can follow the new primary; nothing, if it has what that one lacks.
pub(crate) fn rescue_of_replica(
    cluster: &ClusterState,
    seen: &ClusterView,
    replica: &ServerName,
) -> Option<Rescue> {
    let attempt = cluster.attempt.as_ref()?;
    let (all, has) = (attempt.taken_over()?, executed(attempt, seen, replica)?);
    let logs = attempt.logs();
    let on_disks = GtidSet::union_of(logs.values().map(|log| &log.only_here));
    // The numbers below a server's first transaction in a log stand for no transaction that the replica lacks.
    let needless = rescue::held(has, &logs).minus(&on_disks);
    on_a_disk(attempt, all.beyond(has).minus(&needless)).filter(|_| has.is_subset(&all))
}

/// What such a primary had when it took over, and is not in `has`. Its own log does not tell that anything is
/// missing before it.
fn missed(cluster: &ClusterState, has: &GtidSet) -> GtidSet {
    match cluster.election().is_some_and(|election| election.levels_all) {
        true => cluster.logs().history.beyond(has),
        false => GtidSet::empty(),
    }
}

/// Why a server that `has` that is not promoted: there would be a gap in what it has, which neither those who have `all`
/// nor a disk can fill.
pub(crate) fn gap(cluster: &ClusterState, has: &GtidSet, all: &GtidSet) -> Option<String> {
    let logs = match &cluster.attempt {
        // The one that supersedes it will read more disks.
        Some(attempt) if attempt.stage != Stage::Freeze => return None,
        attempt => attempt.as_ref().map(Attempt::logs).unwrap_or_default(),
    };
    let gap = missed(cluster, has).minus(&rescue::held(all, &logs));
    (!gap.is_empty())
        .then(|| format!("an earlier failover left it behind, and no reachable server has {gap}"))
}

/// Whether the promotion is to wait while a replica is brought to `target` by another one. Not if the dead primary's log
/// is there to be had later; nor for one that was left behind before, or has numbered transactions itself, so that its
/// numbers do not tell what it lacks.
pub(crate) fn needs_donor(
    cluster: &ClusterState,
    attempt: &Attempt,
    name: &ServerName,
    target: &GtidSet,
) -> bool {
    let identity = cluster.members.get(name).and_then(|member| member.uuid.as_deref());
    let received = attempt.received().remove(name).unwrap_or_default();
    !attempt.logs().contains_key(&attempt.old_primary)
        && missed(cluster, &received).is_empty()
        && received.of_origins(identity.as_slice()).is_subset(target)
}

/// Why a replica cannot be put behind the primary; `None`: it can, if need be once it has read on from its source.
pub(crate) fn is_stranded(case: Case<'_>, facts: &ServerFacts) -> Option<String> {
    let Case { cluster, .. } = case;
    let primary = cluster.primary().filter(|_| cluster.attempt.is_none())?;
    let theirs = case.facts(primary)?;
    let lacks = theirs.withheld_from(facts);
    if lacks.is_empty() || !member::errant(theirs, facts).is_empty() {
        return None;
    }
    let link = facts.replica.as_ref();
    let source = link.and_then(|it| cluster.definition.server_at(&it.source_host, it.source_port));
    let has_it = |source: &ServerFacts| {
        source.read_only
            && member::errant(theirs, source).is_empty()
            && lacks.is_subset(&source.executed.minus(&source.withheld_from(facts)))
    };
    let source = source.and_then(|it| case.facts(&it.name));
    (!source.is_some_and(has_it)).then(|| {
        format!(
            "it lacks {lacks}, which {primary} has not logged (log_slave_updates is off); bring \
             its former source back, or rebuild it from a backup of {primary}"
        )
    })
}
