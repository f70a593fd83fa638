//! The rules that only a switchover has: its freeze stage, the reasons to undo it, and its living old primary.

use super::{Driver, hooks::hook_name};
use crate::{
    decide::{
        rules::failover::order::{TRIES, failures, is_called_out},
        view::Move,
    },
    model::{
        Election, HookEvent, Micros, Millis, Publication, Route, StepKind, StepOutcome, StepRecord,
        Switchover,
    },
};

impl Driver<'_> {
    /// The freeze stage of a switchover. Its phases run in order, and the first failure undoes the switchover. The
    /// steps that stop the receivers wait for the last writes themselves. They begin together with the step that blocks
    /// writes, so that no time is lost after it.
    pub(super) fn switch(&self, plan: &Switchover) -> Vec<Move> {
        if let Some(why) = self.obstacle(plan) {
            return vec![self.give_up(why)];
        }
        let mut moves: Vec<Move> = self.call(HookEvent::Opened).collect();
        if self.missed_call(HookEvent::Opened).is_some() {
            return moves;
        }
        let phases: [fn(&StepKind) -> bool; 6] = [
            |goal| matches!(goal, StepKind::Level { .. }),
            |goal| matches!(goal, StepKind::Follow { .. }),
            StepKind::pauses_clients,
            |goal| goal.hook().is_some_and(|call| call.event == HookEvent::Closing),
            |goal| matches!(goal, StepKind::CloseForWrites { .. } | StepKind::StopReceiver),
            // The last commits need the witnesses' acknowledgements.
            StepKind::seals,
        ];
        let closed = self.steps(|goal| matches!(goal, StepKind::CloseForWrites { .. })).next();
        // The record may show the step as met before this manager sees the step end.
        let ended = |step: &StepRecord| self.seen.ended.get(&step.id).copied();
        let closed = closed.filter(|step| step.met().is_some());
        let closed_at = closed.map(|step| ended(step).unwrap_or(self.view.now));
        let is_over = |step: &StepRecord| match step.goal {
            StepKind::StopReceiver => self.is_settled(step, closed_at),
            StepKind::Hook { .. } | StepKind::Drain { .. } | StepKind::Hold { .. } => {
                is_called_out(step)
            }
            StepKind::Witness { .. } => self.is_seal_settled(step),
            _ => step.met().is_some(),
        };
        let open = |phase: &&fn(&StepKind) -> bool| self.steps(**phase).any(|step| !is_over(step));
        if let Some(phase) = phases.iter().find(open) {
            let steps = self.steps(*phase).filter(|step| step.goal.hook().is_none());
            let steps = steps.filter(|step| {
                !step.goal.pauses_clients() || !is_over(step) && !self.awaits_proxies(plan)
            });
            moves.extend(steps.filter_map(|step| self.run(step)));
            let is_call = self.steps(*phase).any(|step| step.goal.hook().is_some());
            moves.extend(self.call(HookEvent::Closing).filter(|_| is_call));
            return moves;
        }
        // A replica that already acknowledges the candidate's commits must be recorded as its acker.
        let acknowledges =
            |step: &StepRecord| matches!(step.goal, StepKind::Follow { acker: true, .. });
        let is_as_planned = |it: &Election| {
            let mut ahead = self.attempt.steps.iter().filter(|step| acknowledges(step));
            Some(&it.candidate) == self.attempt.opening.wanted.as_ref()
                && ahead.all(|step| it.ackers.contains(&step.target))
        };
        match self.elected(true).filter(is_as_planned) {
            Some(election) => vec![self.elect_and_pass(election)],
            None => vec![self.give_up(self.why_not_elected())],
        }
    }

    /// Whether the proxies still read their idle sessions, which would lengthen the clients' pause. They get half of the time
    /// that the earlier steps and the hold leave of the deadline.
    fn awaits_proxies(&self, plan: &Switchover) -> bool {
        let (now, hold) = (self.view.now, self.cluster.definition.policy.proxy_hold_ms);
        let Some(opened) = self.seen.opened_at else { return false };
        let due = opened.plus(Millis(plan.deadline_ms.0.saturating_sub(hold.0)));
        let earlier = self.steps(StepKind::precedes_hold);
        let ends = earlier.map(|it| self.seen.ended.get(&it.id).copied().unwrap_or(now));
        now.since(ends.max().unwrap_or(opened)) < due.since(now)
            && self.steps(StepKind::pauses_clients).all(|it| it.runs.is_empty())
            && self.seen.proxies.are_preparing(self.attempt.epoch(), self.view.now)
    }

    /// The reason to undo the switchover now, before the point of no return.
    fn obstacle(&self, plan: &Switchover) -> Option<String> {
        let failed = self.attempt.steps.iter().find(|step| {
            let may_fail = matches!(step.goal, StepKind::StopReceiver | StepKind::Hook { .. })
                || step.goal.pauses_clients()
                || step.goal.seals();
            step.has_failed() && !may_fail && !self.may_be_dying(step)
        });
        if let Some(step) = failed {
            let why = match step.outcome() {
                Some(StepOutcome::Failed { why, .. } | StepOutcome::Unknown { why }) => {
                    why.as_str()
                }
                Some(StepOutcome::Done { .. } | StepOutcome::FoundDone { .. }) | None => "",
            };
            return Some(format!("{} on {} failed: {why}", step.goal.code(), step.target));
        }
        let early = [HookEvent::Opened, HookEvent::Closing];
        let mut missed = early.into_iter().filter_map(|event| self.missed_call(event));
        if let Some(step) = missed.find(|step| is_called_out(step)) {
            return Some(format!("required {} failed", hook_name(step)));
        }
        self.lost_candidate().or_else(|| self.overdue(plan))
    }

    /// Whether the step failed on a primary that may be dying. The votes decide whether the switchover becomes a
    /// failover. They need a moment, and an undo would only delay that failover.
    fn may_be_dying(&self, failed: &StepRecord) -> bool {
        let policy = &self.cluster.definition.policy;
        let notice = Micros(Micros::from(policy.ping_interval_ms).0 * 2);
        let ended = self.seen.ended.get(&failed.id);
        failed.target == self.attempt.old_primary
            && (ended.is_some_and(|ended| self.view.now.since(*ended) < notice)
                || self.seen.doubt.is_some_and(|age| age < policy.silence_ms.into()))
    }

    /// The reason to undo if the candidate is unreachable. No step that waits for it can succeed, and clients may be
    /// waiting.
    fn lost_candidate(&self) -> Option<String> {
        let candidate = self.attempt.opening.wanted.as_ref()?;
        let since = *self.seen.lost.get(&Route::Server(candidate.clone()))?;
        let silent = self.view.now.since(since);
        (silent >= Micros::from(self.cluster.definition.policy.silence_ms)).then(|| {
            format!("{candidate}, the new primary, has not answered for {} ms", silent.0 / 1_000)
        })
    }

    /// The reason to undo if the operator's deadline has passed. A leader that did not see the switchover begin cannot
    /// measure the deadline. It gives up, because clients may be waiting.
    pub(super) fn overdue(&self, plan: &Switchover) -> Option<String> {
        let limit = plan.deadline_ms;
        let Some(opened) = self.seen.opened_at else {
            return Some(format!(
                "the time left of the deadline of {} ms is unknown, because the leader changed \
                 after the switchover began",
                limit.0
            ));
        };
        let mut open = self.attempt.steps.iter().filter(|step| step.met().is_none());
        let waited_for = open.next().map(|step| format!("{} on {}", step.goal.code(), step.target));
        (self.view.now.since(opened) >= Micros::from(limit)).then(|| {
            let waited_for = waited_for.unwrap_or_else(|| "the decision".into());
            format!("the deadline of {} ms expired while waiting for {waited_for}", limit.0)
        })
    }

    /// The steps that disconnect the clients of the old primary of a switchover.
    pub(super) fn cuts(&self) -> impl Iterator<Item = &StepRecord> {
        let cuts = self.steps(|goal| *goal == StepKind::CutClients);
        cuts.filter(|step| failures(step) < TRIES)
    }

    /// Whether this server may be repointed now. The old primary of a switchover must first have disconnected its
    /// clients. It must also have dropped the VIP, unless its acknowledgements are needed: it blocks logins for up to a
    /// second while it disables semi-sync (verified on a real server).
    pub(super) fn may_follow(&self, step: &StepRecord, is_needed: bool) -> bool {
        let is_left = || is_needed || self.drops().all(|drop| drop.met().is_some());
        step.target != self.attempt.old_primary
            || self.cuts().all(|cut| cut.met().is_some()) && is_left()
    }

    /// The steps that drop the VIP on the old primary of a switchover.
    pub(super) fn drops(&self) -> impl Iterator<Item = &StepRecord> {
        let drops = self.steps(|goal| matches!(goal.publication(), Some(Publication::Withdraw(_))));
        drops.filter(|step| failures(step) < TRIES)
    }
}
