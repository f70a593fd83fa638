//! The commands that begin, advance and cancel a routine.

use serde::{Deserialize, Serialize};

use super::{ClusterState, Reply, Standing, apply::Applied};
use crate::model::{
    Rejection, ServerName, StepEvidence, StepKind,
    routine::{Ending, Guest, Item, Kind, Routine},
};

/// A change of a cluster's routine.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum RoutineChange {
    Begin(Box<Routine>),
    /// The present entry of routine `id` has ended. `turn` entries had ended before.
    Advance {
        id: u64,
        turn: usize,
        ending: Ending,
    },
    Cancel {
        id: u64,
        why: String,
    },
    /// A member that replication cannot refill waits for readmission from now on.
    SetAside(ServerName),
}

impl RoutineChange {
    /// Whether the change begins a routine that format 22 lacks.
    pub(super) fn replaces_host(&self) -> bool {
        matches!(self, Self::Begin(routine) if matches!(routine.kind, Kind::Replace { .. }))
    }
}

fn not_now<T>(why: impl Into<String>) -> Result<T, Rejection> {
    Err(Rejection::NotNow { why: why.into() })
}

impl ClusterState {
    /// The routine that has not ended.
    pub fn running_routine(&self) -> Option<&Routine> {
        self.routine.as_deref().filter(|it| it.item().is_some())
    }

    /// Whether a purge has passed [`Item::Leave`].
    pub fn is_leaving(&self) -> bool {
        self.running_routine().is_some_and(|it| it.done.contains(&(Item::Leave, Ending::Done)))
    }

    pub(crate) fn guest(&self, name: &ServerName) -> Option<&Guest> {
        self.running_routine()?.guest.as_ref().filter(|it| it.server.name == *name)
    }

    /// # Errors
    /// A routine is running.
    pub fn no_routine(&self) -> Result<(), Rejection> {
        let name = &self.definition.name;
        self.running_routine().map_or(Ok(()), |it| not_now(format!(
            "the routine {} is running; `conclave routine show {name}` shows it, and `conclave routine cancel {name}` ends it", it.kind.code())))
    }

    pub(super) fn change_routine(&mut self, change: RoutineChange, wall_ms: u64) -> Applied {
        let running = self.running_routine().map(|it| (it.id, it.done.len(), it.error.is_some()));
        match (change, running) {
            (RoutineChange::Begin(routine), _) => {
                self.no_routine()?;
                self.same_epoch(routine.epoch)?;
                self.no_attempt("a routine")?;
                self.is_own()?;
                self.routine = Some((*routine).into());
            }
            (RoutineChange::Advance { id, turn, ending }, Some(it))
                if (it.0, it.1) == (id, turn) =>
            {
                let routine = self.running_routine().filter(|_| ending == Ending::Done);
                if let Some((Item::Substitute(successor), actor)) =
                    routine.and_then(|it| Some((it.item()?.clone(), it.actor.clone())))
                {
                    self.substitute(&successor, actor)?;
                }
                self.end_entry(ending, wall_ms)
            }
            (RoutineChange::Cancel { .. }, _) if self.is_leaving() => {
                return not_now("the removal is nearly complete");
            }
            // On the way back, a cancellation ends only a wait for a server.
            (RoutineChange::Cancel { why, .. }, Some((_, _, true))) => {
                let waits = |it: &Routine| {
                    matches!(
                        (it.item(), &it.kind),
                        (Some(Item::Rejoin { .. } | Item::InService { .. }), _)
                            | (Some(Item::Resume), Kind::Purge)
                    )
                };
                if self.running_routine().is_some_and(waits) {
                    self.end_entry(Ending::Failed(why), wall_ms);
                }
            }
            (RoutineChange::Cancel { id, why }, Some(it)) if it.0 == id => {
                self.end_entry(Ending::Stopped(why), wall_ms)
            }
            (RoutineChange::SetAside(server), Some(_)) if !self.is_primary(&server) => {
                self.no_attempt("a rebuild")?;
                self.member_mut(&server)?.standing = Standing::Former { vips_dropped: false };
            }
            (_, _) => return not_now("the routine has ended or gone on meanwhile"),
        }
        Ok(Reply::Ok)
    }

    fn end_entry(&mut self, mut ending: Ending, wall_ms: u64) {
        let is_cancelled = matches!(ending, Ending::Stopped(_));
        let primary = self.primary().cloned();
        let Some(routine) = self.routine.as_deref_mut() else { return };
        self.repairs.retain(|target, step| !routine.owns(target, &step.goal));
        let Some(entry) = routine.todo.pop_front() else { return };
        let mut skipped = Vec::new();
        match (&mut ending, &entry.item, entry.skips) {
            (Ending::Done, Item::WayBack(items), _) => routine.way_back.clone_from(items),
            (Ending::Done, Item::Prove, _) => {
                if let Some(member) = primary.and_then(|it| self.members.get_mut(&it)) {
                    member.proved_ms = Some(wall_ms);
                }
            }
            (Ending::Planned(entries), _, skips) => {
                for (later, mut it) in entries.drain(..).rev().enumerate() {
                    it.skips = it.skips.or(skips.map(|count| count + later));
                    routine.todo.push_front(it);
                }
            }
            (Ending::Failed(why), _, Some(count)) => {
                if matches!(routine.kind, Kind::Remove { .. } | Kind::Purge) {
                    routine.error.get_or_insert_with(|| {
                        format!("the removal has left something behind: {why}")
                    });
                }
                skipped.extend(routine.todo.drain(..count.min(routine.todo.len())))
            }
            (Ending::Failed(why) | Ending::Stopped(why), item, _) => {
                // A server on which the operator's own work has failed stays drained.
                let stays = matches!(item, Item::Operator(_)) && !is_cancelled;
                routine.todo =
                    routine.way_back.drain(..).filter(|_| !stays).map(Item::optional).collect();
                routine.error = Some(why.clone());
                if let (Kind::Rebuild { server, .. }, _)
                | (Kind::Replace { .. }, Item::Rejoin { server, .. }) = (&routine.kind, item)
                    && self.members.get_mut(server).and_then(|it| it.rejoin.take()).is_some()
                {
                    self.repairs.remove(server);
                }
            }
            (Ending::Done | Ending::Skipped, _, _) => {}
        }
        // The next entry gives way to a failover that came during the operator's command.
        if !matches!(entry.item, Item::Operator(_)) {
            routine.epoch = self.epoch;
        }
        routine.done.push((entry.item, ending));
        routine.done.extend(skipped.into_iter().map(|it| (it.item, Ending::Skipped)));
        (routine.since_ms, routine.has_stepped) = (wall_ms, false);
    }

    /// Notes the success of a step outside an attempt, if the routine has planned it.
    pub(super) fn note_routines_step(
        &mut self,
        target: &ServerName,
        goal: &StepKind,
        evidence: Option<&StepEvidence>,
    ) {
        let Some(routine) = self.routine.as_mut().filter(|it| it.owns(target, goal)) else {
            return;
        };
        routine.has_stepped = true;
        if let (StepKind::Task { .. }, Some(StepEvidence::Host { text })) = (goal, evidence) {
            routine.notes.extend(text.lines().map(str::to_owned));
        }
    }
}
