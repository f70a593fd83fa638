//! The orders that steps give to witnesses.

use crate::{
    decide::{
        ClusterView,
        case::Case,
        rules::server::{ackers, member, readiness, tries::failures, witness},
    },
    model::{
        GtidSet, Holding, PromotionRule, Receiver, ServerDefinition, ServerFacts, ServerName,
        StepKind, StepRecord, WitnessCommand, WitnessFaultKind, WitnessTask,
    },
    state::ClusterState,
};

/// `None`: the step is not on a witness, or cannot be run now.
pub(crate) fn command(case: Case<'_>, step: &StepRecord) -> Option<WitnessCommand> {
    let StepKind::Witness { task } = &step.goal else { return None };
    let source = || witness::source(case.cluster, &step.target);
    Some(match task {
        WitnessTask::Copy { directory } => WitnessCommand::Copy {
            directory: directory.clone(),
            from: start(case, step)?,
            saves_beyond: superseded(case, &step.target),
            source: source()?,
        },
        WitnessTask::Acknowledge { copy, .. } => {
            let base = case.cluster.primary_term()?.base.clone();
            WitnessCommand::Acknowledge { copy: copy.clone(), source: source()?, base }
        }
        WitnessTask::Seal { .. } => WitnessCommand::Seal,
        WitnessTask::Forget => WitnessCommand::Forget,
    })
}

/// The primary's transactions, if the witness's old copy may have others. It may be their only copy.
fn superseded(case: Case<'_>, name: &ServerName) -> Option<GtidSet> {
    let (primary_term, copy) = (case.cluster.primary_term()?, witness::copy(case, name)?);
    let is_followed = member::known_uuid(case.cluster, &primary_term.primary)
        == Some(&copy.source.identity)
        && !copy.has_fault(WitnessFaultKind::Refused)
        && !case.seen.surplus.contains_key(name);
    let executed =
        case.facts(&primary_term.primary).map(|it| &it.executed).filter(|it| it.is_exact());
    (!is_followed).then(|| executed.unwrap_or(&primary_term.base).clone())
}

/// The transactions that a new copy leaves out. They must be committed, because the witness's acknowledgements will cover
/// them. The copy includes the backlog of the running candidates, unless commits are waiting for it.
fn start(case: Case<'_>, step: &StepRecord) -> Option<GtidSet> {
    let primary_term = case.cluster.primary_term()?;
    let primary = case.facts(&primary_term.primary)?;
    let is_running =
        |it: &&ServerFacts| it.replica.as_ref().is_some_and(|link| link.receiver == Receiver::On);
    let replicas: Vec<&ServerFacts> = promotable(case.cluster, case.seen)
        .filter_map(|it| case.facts(&it.name))
        .filter(is_running)
        .collect();
    // MariaDB shows a transaction as executed while its commit still waits.
    let may_wait = !primary.executed.is_exact()
        && primary.semi_sync.as_ref().is_some_and(|it| it.source_enabled);
    let committed = match (may_wait, GtidSet::union_of(replicas.iter().map(|it| it.received()))) {
        (false, _) => primary.executed.clone(),
        (true, received) => primary.executed.common(&GtidSet::union_of([
            &received,
            &primary_term.base,
            &acknowledged(case),
        ])),
    };
    let is_hurried = failures(step) > 0
        || match primary_term.acks {
            0 => ackers::waited_for(case, primary) > 0,
            1.. => ackers::are_too_few(case),
        };
    let backlogs = replicas.iter().filter(|_| !is_hurried);
    Some(backlogs.fold(committed, |from, it| from.common(&it.executed)).union(&primary.purged))
}

/// On MariaDB: the transactions that this manager has seen on an acker, on two witnesses, or on the primary while no commit waited.
fn acknowledged(case: Case<'_>) -> GtidSet {
    let primary = case.cluster.primary().and_then(|it| case.facts(it));
    let idle = primary.filter(|it| {
        it.semi_sync.as_ref().is_some_and(|it| it.waiting == 0) && case.seen.stuck.is_none()
    });
    GtidSet::union_of(
        idle.map(|it| &it.executed).into_iter().chain([&case.seen.committed, &case.seen.paired]),
    )
}

/// The replicas that a failover may promote.
pub(crate) fn promotable<'a>(
    cluster: &'a ClusterState,
    seen: &'a ClusterView,
) -> impl Iterator<Item = &'a ServerDefinition> {
    let link = move |name| seen.last_answer(name).and_then(|it| it.replica.as_ref());
    cluster.definition.servers.iter().filter(move |it| {
        !cluster.is_primary(&it.name)
            && it.promotion != PromotionRule::Never
            && link(&it.name).is_none_or(|link| link.delay_seconds == 0)
    })
}

/// The witness from which this run of a recovery fetches. After a failed run it is another one that holds the same.
pub(crate) fn holder(case: Case<'_>, step: &StepRecord) -> Option<ServerName> {
    let StepKind::Rescue { rescue } = &step.goal else { return None };
    let sealed = case.cluster.attempt.as_ref()?.sealed();
    sealed.get(&rescue.from)?;
    let diverged = witness::diverged(case.cluster, case.seen);
    let holds = |it: &Holding| {
        rescue.gtids.is_subset(&it.received) && rescue.gtids.common(&it.purged).is_empty()
    };
    let holders = sealed
        .iter()
        .filter(|(name, it)| **name == rescue.from || holds(it) && !diverged.contains(*name));
    let mut holders: Vec<&ServerName> = holders.map(|(name, _)| name).collect();
    holders.sort_by_key(|name| {
        (
            readiness::lacks_route(case.seen, &step.target, name),
            !crate::decide::rules::server::hosts::is_lost_with(case, &step.target, name),
            **name != rescue.from,
        )
    });
    Some(holders[failures(step) % holders.len()].clone())
}
