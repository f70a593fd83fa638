//! Decides the next moves of an open attempt from its record alone. A new leader finds the same record and makes the
//! same decision, so there is no other resume code.
//!
//! A step that has not begun is run. A step whose leader was lost is run again, and ends at once if its goal is met. A
//! failed step is retried. An attempt without progress is undone before the point of no return. After that point it can
//! only continue, or be superseded by the next epoch.

mod confirm;
mod finish;
mod freeze;
mod hooks;
mod promote;
mod proof;
mod recover;
mod switch;
mod tail;

use crate::{
    decide::{
        case::Case,
        rules::failover::{
            fence::{self, Fence},
            order::{self, step_order},
            postponement, stage,
        },
        view::{ClusterView, Move, View},
    },
    model::{
        Attempt, Election, GtidSet, Micros, Mono, ServerName, Stage, StepEvidence, StepKind,
        StepRecord, Term,
    },
    state::{ClusterState, Command},
};

/// Pause before a failed step is tried again.
const RETRY: Micros = Micros(200_000);

/// Drives one open attempt. Each stage has its rules in a file of its own.
struct Driver<'a> {
    view: &'a View,
    cluster: &'a ClusterState,
    seen: &'a ClusterView,
    attempt: &'a Attempt,
    term: Term,
}

/// The next moves for the open attempt of a cluster.
pub fn next(case: Case<'_>, attempt: &Attempt, term: Term) -> Vec<Move> {
    let Case { view, cluster, seen } = case;
    let driver = Driver { attempt, term, seen, cluster, view };
    match &attempt.stage {
        Stage::Freeze => match attempt.opening.cause.switchover() {
            Some(plan) => driver.switch(plan),
            None => driver.freeze(),
        },
        Stage::Recover { election } => driver.recover(election),
        Stage::Promote { entry } => driver.promote(&entry.election),
        Stage::Repoint { entry } => driver.repoint(&entry.election.candidate),
        Stage::Undo { .. } => driver.undo(),
    }
}

impl<'a> Driver<'a> {
    fn case(&self) -> Case<'a> {
        Case { view: self.view, cluster: self.cluster, seen: self.seen }
    }

    /// The transactions that a server is known to have applied: after its last recovery step, or else when its receiver
    /// was stopped.
    fn applied_by(&self, server: &ServerName) -> GtidSet {
        let applies =
            self.steps(|goal| matches!(goal, StepKind::Apply { .. } | StepKind::Rescue { .. }));
        let mut met = applies.filter(|step| step.target == *server).filter_map(StepRecord::met);
        let applied = met.next_back();
        match applied.or_else(|| self.attempt.frozen().remove(server)) {
            Some(StepEvidence::Server { executed, .. }) => executed.clone(),
            Some(
                StepEvidence::Host { .. }
                | StepEvidence::Log { .. }
                | StepEvidence::Examined { .. }
                | StepEvidence::Hook { .. }
                | StepEvidence::Sealed { .. }
                | StepEvidence::Rewind { .. }
                | StepEvidence::Ended { .. }
                | StepEvidence::Succession { .. },
            )
            | None => GtidSet::empty(),
        }
    }

    fn pass(&self, election: &Election) -> Command {
        Command::PassPointOfNoReturn {
            cluster: self.attempt.cluster().clone(),
            epoch: self.attempt.epoch(),
            executed: self.applied_by(&election.candidate),
            steps: stage::promote(self.cluster, self.seen, election),
            at_us: self.at(),
        }
    }

    fn steps(
        &self,
        is_wanted: impl Fn(&StepKind) -> bool,
    ) -> impl DoubleEndedIterator<Item = &StepRecord> {
        self.attempt.steps.iter().filter(move |step| is_wanted(&step.goal))
    }

    /// An order to run this step now, unless it is met, running, or failed a moment ago.
    fn run(&self, step: &StepRecord) -> Option<Move> {
        order::due(self.case(), step, self.term, RETRY)
    }

    /// An order to repeat a step whose goal was met and no longer holds.
    fn run_again(&self, step: &StepRecord) -> Option<Move> {
        let is_running = self.seen.running.contains_key(&step.id);
        let order = || step_order(self.case(), step, self.term);
        (!is_running).then(order).flatten()
    }

    fn fence(&self) -> Fence {
        fence::judge(self.case(), self.attempt)
    }

    fn is_fence_postponed(&self) -> bool {
        postponement::is_in_effect(self.case(), self.attempt)
    }

    fn is_fence_withheld(&self) -> bool {
        postponement::is_withheld(self.cluster, self.attempt)
            && self.attempt.fences().all(|step| !self.seen.running.contains_key(&step.id))
    }

    /// The fences over SSH, unless they wait for the point of no return or for the move of the writer VIP.
    fn due_fences(&self) -> impl Iterator<Item = &StepRecord> {
        let is_due = !self.is_fence_withheld() && !self.is_fence_postponed();
        self.steps(move |goal| is_due && matches!(goal, StepKind::Fence { .. }))
    }

    fn is_stuck(&self) -> bool {
        self.is_stuck_since(self.seen.progress_at)
    }

    fn is_stuck_since(&self, since: Mono) -> bool {
        self.view.now.since(since) >= self.cluster.definition.policy.progress_budget_ms.into()
    }

    fn give_up(&self, why: String) -> Move {
        let why = match super::power_off::left_off(self.attempt) {
            Some(more) => format!("{why}; {more}"),
            None => why,
        };
        Move::propose(Command::Undo {
            cluster: self.attempt.cluster().clone(),
            epoch: self.attempt.epoch(),
            steps: stage::undo(self.cluster, self.attempt, &why),
            why,
            at_us: self.at(),
        })
    }

    fn at(&self) -> Option<Micros> {
        self.seen.opened_at.map(|opened| self.view.now.since(opened))
    }
}
