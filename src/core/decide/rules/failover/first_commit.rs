//! Records when a new primary's commits are first acknowledged. An acker acknowledges nothing until it has received every
//! earlier transaction, so a writable primary may still keep its clients waiting.

use crate::{
    decide::{ClusterView, Move, case::Case},
    model::{Attempt, FirstCommit, Micros, Mono, StepKind},
    state::{ClusterState, Command},
};

/// Ackers that are still behind within this window after the primary became writable count as a delay.
const WINDOW: (Micros, Micros) = (Micros(300_000), Micros(5_000_000));

/// The attempt that promoted the primary, and when it began, if this manager saw that.
fn promotion<'a>(cluster: &'a ClusterState, seen: &ClusterView) -> Option<(&'a Attempt, Mono)> {
    let (epoch, opened) = seen.last_opened?;
    cluster
        .primary_term()
        .filter(|primary_term| primary_term.epoch == epoch && primary_term.acks > 0)?;
    Some((cluster.attempt_of(epoch)?, opened))
}

/// Whether this manager has yet to see the ackers of a new primary catch up.
pub(crate) fn is_awaited(cluster: &ClusterState, seen: &ClusterView) -> bool {
    promotion(cluster, seen).is_some_and(|(attempt, _)| attempt.awaits_first_commit())
}

/// The next mark for the time line.
pub(crate) fn next(case: Case<'_>) -> Option<Move> {
    let Case { cluster, seen, .. } = case;
    let ((attempt, opened), primary_term) = promotion(cluster, seen).zip(cluster.primary_term())?;
    let opens = attempt.steps.iter().find(|it| matches!(it.goal, StepKind::OpenForWrites { .. }));
    let writable = opened.plus(opens.filter(|it| it.met().is_some())?.runs.last()?.ended_at_us?);
    let probes = |is_level: bool| {
        let looks = primary_term.ackers.iter().filter_map(|name| seen.observations.get(name));
        let looks = looks.filter(move |look| {
            let lacks = look.seen.as_ref().map(|facts| primary_term.base.beyond(&facts.received()));
            lacks.is_ok_and(|lacks| lacks.is_empty() == is_level)
        });
        looks.map(|look| look.at)
    };
    let acks = primary_term.acks as usize;
    let (state, at) = if attempt.awaits_first_commit() {
        let mut level: Vec<Mono> = probes(true).collect();
        level.sort();
        (FirstCommit::Acknowledged, *level.get(acks - 1)?)
    } else {
        let window = writable.plus(WINDOW.0)..writable.plus(WINDOW.1);
        let behind: Vec<Mono> = probes(false).filter(|at| window.contains(at)).collect();
        let is_new = attempt.first_commit(FirstCommit::Waits).is_none();
        (
            FirstCommit::Waits,
            *behind
                .first()
                .filter(|_| is_new && behind.len() + acks > primary_term.ackers.len())?,
        )
    };
    let (cluster, epoch) = (cluster.definition.name.clone(), attempt.epoch());
    Some(Move::propose(Command::NoteFirstCommit { cluster, epoch, state, at_us: at.since(opened) }))
}
