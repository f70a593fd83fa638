//! Whether the managers' votes still say that the primary of an open failover is dead.

use super::Driver;
use crate::{
    decide::rules::{lease, verdict},
    model::{Attempt, Cause, Hearing, MhaScript, Stage, StepKind, StepRecord, Term},
};

/// What fresh ballots say of an attempt that is open already.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Confirmation {
    Dead,
    Alive,
    Unclear,
}

/// Opened on ballots and not begun by this leader. The entry that opened it, or those of its first
/// steps, may have waited in a log for long, so the ballots it was opened on may be no evidence any
/// more (SAFETY invariant 3). As a rule those that the leader holds are still young when it sees
/// the attempt open. A primary that was fenced is dead whatever ballots say.
pub(super) fn is_unconfirmed(attempt: &Attempt, term: Term) -> bool {
    let is_mine = |step: &StepRecord| step.runs.iter().any(|run| run.term == term);
    wants_ballots(attempt) && !attempt.steps.iter().any(is_mine)
}

/// Whether ballots still matter to an open attempt: until the old primary is fenced or revoked, it
/// may answer again.
pub fn wants_ballots(attempt: &Attempt) -> bool {
    let is_fenced =
        |step: &StepRecord| matches!(step.goal, StepKind::Fence { .. }) && step.met().is_some();
    is_of_ballots(attempt) && attempt.stage == Stage::Freeze && !attempt.steps.iter().any(is_fenced)
}

/// Nobody vouches for the death of the old primary but the ballots.
fn is_of_ballots(attempt: &Attempt) -> bool {
    match attempt.opening.cause {
        Cause::PrimaryDown | Cause::CandidateLost { .. } => true,
        Cause::Manual => !attempt.opening.asserted_dead,
        Cause::PrimaryRestarted
        | Cause::PrimaryStalled
        | Cause::CandidateReplaced { .. }
        | Cause::AckersLost
        | Cause::Switchover { .. } => false,
    }
}

impl Driver<'_> {
    /// Whether fresh ballots still say what the attempt was opened on.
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

    /// The old primary's lease is over: it takes no writes, even if a replica hears it.
    fn is_lapsed(&self) -> bool {
        let old = &self.attempt.old_primary;
        self.attempt.lapsed.contains(old) || lease::is_over(self.case(), old)
    }

    /// This leader's own loop stalled since it saw the attempt open, and nothing but ballots says
    /// that the primary is dead: those that it had are void, however far the freeze has come.
    pub(super) fn has_stalled(&self) -> bool {
        let opened = self.seen.opened_at.unwrap_or_default();
        wants_ballots(self.attempt) && self.view.stalled.is_some_and(|(at, _)| at >= opened)
    }

    /// The count of fresh ballots. Those of the epoch before are about the same primary, asked for
    /// until the attempt was seen open.
    fn verdict(&self) -> Option<verdict::Verdict> {
        let primary = self.cluster.primary()?;
        let tally = self.seen.tally.as_ref().filter(|tally| tally.primary == *primary)?;
        let epoch = match tally.epoch == self.attempt.opening.tally.epoch {
            true => tally.epoch,
            false => self.cluster.epoch,
        };
        Some(verdict::count(tally, epoch, &self.cluster.definition.policy))
    }

    /// Begun long ago perhaps, and meanwhile a majority reaches the primary that was declared dead
    /// by ballots; no fence has struck or is about to. Replicas that were stopped say nothing.
    pub(super) fn is_answering_unfenced(&self) -> bool {
        is_of_ballots(self.attempt)
            && !self.attempt.steps.iter().any(|step| self.strikes(step))
            && self.verdict().is_some_and(|verdict| verdict.up >= verdict.needed)
    }

    /// It has killed the old primary, or is about to.
    fn strikes(&self, step: &StepRecord) -> bool {
        let script = step.goal.hook().and_then(|call| call.mha).map(|mha| mha.script);
        let kills =
            matches!(step.goal, StepKind::Fence { .. }) || script == Some(MhaScript::Shutdown);
        kills && (step.met().is_some() || self.seen.running.contains_key(&step.id))
    }

    /// A replica came to hear the primary again, while a fence was tried in vain or before anything was
    /// begun: as none was stopped, what they say counts as it did when the attempt was opened.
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
