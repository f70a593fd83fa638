//! The input and the answer of every item's rule.

use crate::{
    decide::{
        case::Case,
        rules::{repair::tasks, server::harden::RUNS},
        view::OperatorRequest,
    },
    model::{
        ClusterName, Mono, ServerFacts, ServerName, StepKind, StepRecord,
        routine::{Ending, Entry, Routine},
    },
    state::{Command, Planned, RoutineChange},
};

/// The usual limit of a wait, in seconds.
pub(super) const PATIENCE_S: u64 = 60;

pub(super) enum Verdict<'a> {
    /// The cause, for the operator. It is empty for a wait that needs no explanation.
    Wait(String),
    Run(&'a StepRecord),
    Propose(Vec<Command>),
    /// A switchover, and the present reasons against it.
    Switch(OperatorRequest, String),
    End(Ending),
}

impl Verdict<'_> {
    pub const DONE: Self = Self::End(Ending::Done);

    pub fn failed(why: impl Into<String>) -> Self {
        Self::End(Ending::Failed(why.into()))
    }

    pub fn planned(entries: impl IntoIterator<Item = impl Into<Entry>>) -> Self {
        Self::End(Ending::Planned(entries.into_iter().map(Into::into).collect()))
    }

    pub fn command(command: Command) -> Self {
        Self::Propose(vec![command])
    }
}

/// A running routine in a cluster without an open attempt.
#[derive(Clone, Copy)]
pub(super) struct Turn<'a> {
    pub case: Case<'a>,
    pub routine: &'a Routine,
    pub primary: &'a ServerName,
}

impl<'a> Turn<'a> {
    pub fn of(case: Case<'a>) -> Option<Self> {
        let routine = case.cluster.running_routine().filter(|_| case.cluster.attempt.is_none())?;
        Some(Self { case, routine, primary: case.cluster.primary()? })
    }

    pub fn name(self) -> ClusterName {
        self.case.cluster.definition.name.clone()
    }

    pub fn change(self, change: RoutineChange) -> Command {
        Command::Routine { cluster: self.name(), change, wall_ms: self.case.view.wall_ms }
    }

    /// The time in the present entry. It starts again under a new leader, whose clock may differ.
    pub fn waited_ms(self) -> u64 {
        let view = self.case.view;
        view.wall_ms.abs_diff(self.routine.since_ms).min(view.now.since(view.leads_since).0 / 1000)
    }

    pub fn wait(self, limit_s: u64, why: impl Into<String>) -> Verdict<'a> {
        match (self.waited_ms() / 1000 < limit_s, why.into()) {
            (true, why) => Verdict::Wait(why),
            (false, why) if why.is_empty() => {
                Verdict::failed(format!("the servers have not answered for {limit_s} s"))
            }
            (false, why) => Verdict::failed(format!("after {limit_s} s, {why}")),
        }
    }

    /// The item is done once current probes show no obstacle.
    pub fn until(self, limit_s: u64, obstacle: Option<String>) -> Verdict<'a> {
        obstacle
            .or((!self.is_current()).then(String::new))
            .map_or(Verdict::DONE, |why| self.wait(limit_s, why))
    }

    /// Whether no step and no change of the leader has come after this time.
    pub fn is_after_changes(self, at: Mono) -> bool {
        let seen = self.case.seen;
        seen.running.keys().all(|it| self.case.cluster.step(*it).is_some())
            && seen.ended.values().chain([&seen.progress_at]).all(|it| *it <= at)
    }

    pub fn is_current(self) -> bool {
        let mut probes =
            self.case.cluster.members.keys().map(|it| self.case.seen.observations.get(it));
        probes.all(|it| it.is_some_and(|it| it.seen.is_err() || self.is_after_changes(it.at)))
    }

    pub fn is_writable(self) -> bool {
        self.case.facts(self.primary).is_some_and(ServerFacts::is_writable)
    }

    /// Whether an attempt has begun during the present entry.
    pub fn has_new_epoch(self) -> bool {
        self.case.cluster.epoch != self.routine.epoch
    }

    pub fn plan(self, target: &ServerName, goal: StepKind) -> Verdict<'a> {
        let planned = Planned { target: target.clone(), goal };
        Verdict::command(Command::PlanRepair {
            cluster: self.name(),
            epoch: self.case.cluster.epoch,
            planned,
        })
    }

    pub fn step(self, target: &ServerName, goal: &StepKind) -> Verdict<'a> {
        let Case { cluster, seen, .. } = self.case;
        let present = cluster.repairs.get(target);
        let is_running = present.is_some_and(|it| seen.running.contains_key(&it.id));
        match present.filter(|it| it.goal == *goal) {
            _ if self.routine.has_stepped => Verdict::DONE,
            Some(step) if is_running => Verdict::Run(step),
            Some(step) if step.runs.len() >= RUNS => Verdict::failed(
                step.outcome()
                    .and_then(|it| it.why())
                    .unwrap_or("the step was interrupted again and again"),
            ),
            _ if is_running || !cluster.is_leaving() && tasks::needs_repair(self.case, target) => {
                self.wait(PATIENCE_S, format!("the managers are repairing {target}"))
            }
            Some(step) => Verdict::Run(step),
            None => self.plan(target, goal.clone()),
        }
    }
}
