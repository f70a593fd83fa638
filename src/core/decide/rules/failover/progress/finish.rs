//! The last stages of an attempt: repointing the other replicas, or undoing every change.

use super::{Driver, recover};
use crate::{
    decide::{
        rules::failover::{
            order::{TRIES, failures},
            stage,
        },
        view::Move,
    },
    model::{HookEvent, Micros, ServerName, StepKind, StepRecord},
    state::Command,
};

/// A fence waits up to five seconds for systemd to reload its units.
const FENCE_WAIT: Micros = Micros(8_000_000);

impl Driver<'_> {
    pub(super) fn repoint(&self, candidate: &ServerName) -> Vec<Move> {
        let followers = || self.steps(|goal| matches!(goal, StepKind::Follow { .. }));
        // A replica without GTIDs gets the rest of the old primary's binlog before it is repointed.
        let rescues = || {
            let of_replicas = self.steps(|goal| matches!(goal, StepKind::Rescue { .. }));
            of_replicas.filter(move |step| {
                step.target != *candidate && step.met().is_none() && !recover::is_tried_out(step)
            })
        };
        let duties = || self.steps(|goal| matches!(goal, StepKind::TakeDuties { .. }));
        let is_settled = followers().chain(duties()).all(|step| step.met().is_some() || step.has_failed())
            && rescues().next().is_none()
            && self.drops().chain(self.cuts()).all(|step| step.met().is_some())
            && self.is_told(&[HookEvent::Opened, HookEvent::Published])
            // A repair task makes a restarted new primary writable. No hook may do that.
            && (self.is_told(&[HookEvent::Promoting]) || self.is_still_ready() == Some(false));
        if is_settled && self.is_told(&[HookEvent::Finished]) && !self.is_fence_at_work() {
            return self.close();
        }
        let fences = self.steps(|goal| matches!(goal, StepKind::Fence { .. }));
        let ready = followers().filter(|step| {
            self.may_follow(step, false) && !rescues().any(|rescue| rescue.target == step.target)
        });
        let wanted = ready
            .chain(rescues())
            .chain(duties())
            .chain(fences)
            .chain(self.drops())
            .chain(self.cuts());
        let mut moves: Vec<Move> = wanted.filter_map(|step| self.run(step)).collect();
        let events = [HookEvent::Opened, HookEvent::Published];
        moves.extend(events.into_iter().flat_map(|event| self.call(event)));
        moves.extend(self.call_promoting());
        moves.extend(self.call(HookEvent::Finished).filter(|_| is_settled));
        moves
    }

    pub(super) fn undo(&self) -> Vec<Move> {
        let resumes = || {
            self.steps(|goal| match goal {
                StepKind::Follow { source, .. } => *source == self.attempt.old_primary,
                goal => {
                    goal.admits_witness()
                        || matches!(
                            goal,
                            StepKind::ResumeReceiver | StepKind::Reopen { .. } | StepKind::Unfence
                        )
                }
            })
        };
        if self.is_fence_at_work() {
            return Vec::new();
        }
        let wakes = || self.steps(|goal| *goal == StepKind::Wake);
        let is_over = |step: &StepRecord| step.met().is_some() || failures(step) >= TRIES;
        if resumes().any(|step| !is_over(step)) {
            return resumes().filter(|s| !is_over(s)).filter_map(|s| self.run(s)).collect();
        }
        if let Some(step) = wakes().find(|step| !is_over(step)) {
            return self.run(step).into_iter().collect();
        }
        // Wait for hooks that were called at the start of the attempt, so that their end is recorded.
        let is_running = |step: &StepRecord| self.seen.running.contains_key(&step.id);
        let early = [HookEvent::Opened, HookEvent::Closing];
        let is_busy = early.into_iter().flat_map(|event| self.calls(event)).any(is_running);
        if !self.is_told(&[HookEvent::Undone]) || is_busy {
            // An MHA script that takes the primary out of service must end before a script puts the primary back.
            let puts_back = |step: &StepRecord| step.goal.hook().is_some_and(|it| it.mha.is_some());
            let may_call = !is_busy || !self.calls(HookEvent::Undone).any(puts_back);
            return self.call(HookEvent::Undone).filter(|_| may_call).collect();
        }
        self.close()
    }

    /// Whether a fence still runs on a host that answers. It may kill its server or hold its unit at any moment, so
    /// no repair and no release may begin there yet.
    fn is_fence_at_work(&self) -> bool {
        self.attempt.fences().any(|step| {
            let began = self.seen.running.get(&step.id);
            began.is_some_and(|began| self.view.now.since(*began) < FENCE_WAIT)
                && !self.seen.silent_hosts.contains_key(&step.target)
                && self.seen.logins.get(&step.target) == Some(&Ok(()))
        })
    }

    fn close(&self) -> Vec<Move> {
        let close = |outcome| {
            Move::propose(Command::CloseAttempt {
                cluster: self.attempt.cluster().clone(),
                epoch: self.attempt.epoch(),
                outcome,
                at_us: self.at(),
            })
        };
        stage::outcome(self.cluster, self.attempt).map(close).into_iter().collect()
    }
}
