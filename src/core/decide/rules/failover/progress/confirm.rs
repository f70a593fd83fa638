//! Checks that the managers' votes still say that the primary of an open failover is dead.

use super::Driver;
use crate::{
    decide::rules::{
        detection::verdict::{self, is_of_ballots, wants_ballots},
        server::lease,
    },
    model::{Attempt, Cause, Hearing, MhaScript, StepKind, StepRecord, Term},
};

/// The verdict of fresh votes on an attempt that is already open.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Confirmation {
    Dead,
    Alive,
    Unclear,
}

/// Whether the attempt rests on votes, and this leader has run none of its steps. The entries that started the attempt
/// or its first steps may have waited in a log for a long time, so its votes may be out of date (safety invariant 3).
/// Usually the leader's own votes are still fresh when it sees the attempt begin. A fenced primary is dead whatever the
/// votes say.
pub(super) fn is_unconfirmed(attempt: &Attempt, term: Term) -> bool {
    let is_mine = |step: &StepRecord| step.runs.iter().any(|run| run.term == term);
    wants_ballots(attempt) && !attempt.steps.iter().any(is_mine)
}

impl Driver<'_> {
    /// Whether fresh votes confirm the verdict that started the attempt.
    pub(super) fn confirmation(&self) -> Confirmation {
        let Some(verdict) = self.verdict() else { return Confirmation::Unclear };
        match verdict.outcome {
            verdict::Outcome::Down => Confirmation::Dead,
            verdict::Outcome::Unreachable if self.is_lapsed() => Confirmation::Dead,
            verdict::Outcome::Unreachable => Confirmation::Alive,
            verdict::Outcome::NotDown if verdict.up >= verdict.needed => Confirmation::Alive,
            verdict::Outcome::NotDown | verdict::Outcome::Unconfirmed => Confirmation::Unclear,
        }
    }

    /// Whether the old primary's lease has expired. It then takes no writes, even if a replica still receives from it.
    fn is_lapsed(&self) -> bool {
        let old = &self.attempt.old_primary;
        self.attempt.lapsed.contains(old) || lease::is_over(self.case(), old)
    }

    /// Whether this leader's loop has stalled since it saw the attempt begin, while only votes say that the primary is
    /// dead. The earlier votes then no longer count, however far the freeze stage has come.
    pub(super) fn has_stalled(&self) -> bool {
        let opened = self.seen.opened_at.unwrap_or_default();
        wants_ballots(self.attempt) && self.view.stalled.is_some_and(|(at, _)| at >= opened)
    }

    /// Counts the fresh votes. Votes of the previous epoch count too: they are about the same primary, and the leader
    /// asked for them until it saw the attempt begin.
    fn verdict(&self) -> Option<verdict::Verdict> {
        let primary = self.cluster.primary()?;
        let tally = self.seen.tally.as_ref().filter(|tally| tally.primary == *primary)?;
        let epoch = match tally.epoch == self.attempt.opening.tally.epoch {
            true => tally.epoch,
            false => self.cluster.epoch,
        };
        Some(verdict::count(tally, epoch, &self.cluster.definition.policy))
    }

    /// Whether a majority now reaches the primary that the votes declared dead, and no fence has killed it or is about
    /// to. The attempt may have begun long ago. Replicas whose receivers were stopped give no evidence.
    pub(super) fn is_answering_unfenced(&self) -> bool {
        is_of_ballots(self.attempt)
            && !self.attempt.steps.iter().any(|step| self.strikes(step))
            && self.verdict().is_some_and(|verdict| verdict.up >= verdict.needed)
    }

    /// Whether the step has killed the old primary, or is about to.
    fn strikes(&self, step: &StepRecord) -> bool {
        let script = step.goal.hook().and_then(|call| call.mha).map(|mha| mha.script);
        let kills = matches!(step.goal, StepKind::Fence { .. })
            || script == Some(MhaScript::Shutdown)
            || step.goal.powers_off();
        kills && (step.met().is_some() || self.seen.running.contains_key(&step.id))
    }

    /// Whether a replica receives from the primary again, after a failed fence or before any step began. No receiver
    /// was stopped yet, so the replicas' evidence counts as it did when the attempt began.
    pub(super) fn replica_receives_again(&self) -> bool {
        let stops =
            |step: &StepRecord| step.goal == StepKind::StopReceiver && step.may_have_acted();
        let is_heard = match self.attempt.opening.cause {
            Cause::PrimaryDown | Cause::CandidateLost { .. } | Cause::Manual => {
                let outcome = self.verdict().map(|verdict| verdict.outcome);
                let is_heard = outcome == Some(verdict::Outcome::Unreachable);
                is_heard && is_of_ballots(self.attempt) && !self.is_lapsed()
            }
            Cause::AckersLost => {
                let hears = |hearing: &Hearing| matches!(hearing, Hearing::Hears { .. });
                self.seen.hearing.values().any(hears)
            }
            Cause::PrimaryRestarted
            | Cause::PrimaryStalled
            | Cause::CandidateReplaced { .. }
            | Cause::Switchover { .. } => false,
        };
        is_heard && !self.attempt.steps.iter().any(|step| self.strikes(step) || stops(step))
    }
}
