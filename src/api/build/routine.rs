//! The documents of a routine.

use conclave_core::{
    decide::{View, rules::repair::routine::waits_for},
    model::{
        ClusterName,
        routine::{Ending, Item, Routine},
    },
};

use crate::api::{
    document::{RoutineDocument, job::JobDocument},
    sentence::{self, routine::item},
};

pub(super) fn summary(view: &View, name: &ClusterName, routine: &Routine) -> RoutineDocument {
    let repairs = view.group.get(name).into_iter().flat_map(|it| it.repairs.values());
    let is_rejoining =
        |target| matches!(routine.item(), Some(Item::Rejoin { server, .. }) if server == target);
    let step = repairs
        .filter(|it| routine.owns(&it.target, &it.goal) || is_rejoining(&it.target))
        .map(|it| Item::Step(it.target.clone(), it.goal.clone()))
        .next();
    RoutineDocument {
        kind: routine.kind.code().into(),
        by: sentence::actor(&routine.actor).to_string(),
        began_wall_ms: routine.id,
        is_over: routine.item().is_none(),
        step: step.as_ref().or(routine.item()).and_then(|it| item(routine, it)),
        waits_for: crate::contain::call(|| waits_for(view, name)).unwrap_or_default(),
        handed_over: routine.item().and_then(|it| {
            if let Item::Operator(server) = it { Some(server.to_string()) } else { None }
        }),
        error: routine.error.clone(),
    }
}

/// The answer to a dry run.
pub(in crate::api) fn plan(routine: &Routine) -> JobDocument {
    // The document of `conclave cluster harden` lists these changes with each server.
    let is_listed = |it: &Item| {
        use conclave_core::model::{StepKind, Task, routine::Kind};
        matches!(routine.kind, Kind::Harden { .. })
            && matches!(
                it,
                Item::Step(
                    _,
                    StepKind::Task {
                        task: Task::Options { .. } | Task::DropIn { only_updates: false, .. }
                    }
                )
            )
    };
    let items = routine.todo.iter().map(|it| &it.item).filter(|it| !is_listed(it));
    let mut lines: Vec<String> = items.filter_map(|it| item(routine, it)).collect();
    lines.dedup();
    JobDocument { lines, notes: routine.notes.clone(), is_over: true, ..Default::default() }
}

/// A later document of the same routine only has further lines.
pub(in crate::api) fn progress(view: &View, name: &ClusterName, routine: &Routine) -> JobDocument {
    let mut lines = Vec::new();
    for (done, ending) in routine.done.iter().filter(|(_, it)| *it != Ending::Skipped) {
        lines.extend(item(routine, done));
        lines.extend(match (done, ending) {
            (_, Ending::Failed(why)) => Some(format!("  failed: {why}")),
            (_, Ending::Stopped(why)) => Some(format!("  stopped: {why}")),
            (Item::InService { server, .. }, _) if routine.guest.is_none() => {
                Some(format!("{server}: back in service"))
            }
            (Item::Prove, _) => Some("  verified".into()),
            (_, _) => None,
        });
    }
    lines.extend(routine.item().and_then(|it| item(routine, it)));
    lines.dedup();
    JobDocument {
        id: routine.id,
        lines,
        notes: routine.notes.clone(),
        is_over: routine.item().is_none(),
        error: routine.error.clone(),
        routine: Some(summary(view, name, routine)),
        ..Default::default()
    }
}
