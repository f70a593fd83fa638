//! The recovery of a tail whose commits may have been released, although the stopped servers cover the old primary.

use super::Driver;
use crate::{
    decide::rules::failover::{
        loss,
        order::{TRIES, failures},
        tail::{self, Plan},
    },
    model::{Election, HookEvent, Micros, StepKind, StepRecord, loss::TailFate},
};

/// How long the failover waits for the fence of a mysqld that may only hang. A frozen disk keeps the process from ending.
const FENCE_WAIT: Micros = Micros(3_000_000);

impl Driver<'_> {
    /// Whether the fence runs now, so that the binlog can be read. A mysqld that may be alive is killed only for a successor.
    pub(super) fn fences_for(&self, tail: &Plan) -> bool {
        let has_successor = || {
            self.missed_call(HookEvent::Opened).is_none()
                && self.elected(true).is_some_and(|it| self.blocked_successor(&it).is_none())
        };
        matches!(tail, Plan::Recover { .. }) && (!self.is_fence_withheld() || has_successor())
    }

    /// The step that reads the old primary's binlog, while the choice of the candidate waits for it.
    pub(super) fn unread_tail(&self, tail: &Plan) -> Option<&StepRecord> {
        let Plan::Recover { is_needed } = *tail else { return None };
        let budget = Micros::from(self.cluster.definition.policy.progress_budget_ms);
        let (tries, patience) =
            if is_needed { (TRIES, Micros(budget.0 / 2)) } else { (1, FENCE_WAIT) };
        let old = &self.attempt.old_primary;
        let fence = self.attempt.fences().find(|it| it.target == *old)?;
        let is_late = self.view.now.since(self.seen.progress_at) >= patience
            && self.seen.running.contains_key(&fence.id);
        let may_be_read = fence.met().is_some() || failures(fence) < tries && !is_late;
        let read = self.steps(|goal| *goal == StepKind::ReadLog).find(|it| it.target == *old)?;
        (may_be_read && read.met().is_none() && failures(read) < tries).then_some(read)
    }

    /// Adds what is known of the tails. The candidate must get the tail of a primary whose shutdown has begun.
    pub(super) fn account_for_tails(&self, election: &mut Election) {
        election.tails = tail::fates(self.case(), self.attempt);
        if tail::plan(self.case(), self.attempt) == (Plan::Recover { is_needed: true }) {
            let own = election.rescues.iter_mut().filter(|it| it.from == self.attempt.old_primary);
            own.for_each(|it| it.is_needed = true);
        }
    }

    /// The reason to undo the attempt if the old primary still runs, and may have released commits since the choice.
    pub(super) fn released_since(&self, election: &Election) -> Option<String> {
        let old = &self.attempt.old_primary;
        let has_released = || {
            !loss::missing(self.case(), election).is_empty()
                || matches!(tail::plan(self.case(), self.attempt), Plan::Recover { .. })
                    && self.is_fence_withheld()
        };
        let is_watched = election.tails.get(old) == Some(&TailFate::Waiting)
            && !self.attempt.opening.accepts_loss;
        (is_watched && has_released()).then(|| {
            format!("{old} may have released its waiting commits since the candidate was chosen")
        })
    }
}
