//! When the hooks of an open attempt are called, and which of them the attempt waits for.

use super::Driver;
use crate::{
    decide::{
        rules::failover::order::{failures, is_called_out},
        view::{FRESH, Move},
    },
    model::{HookCall, HookEvent, Micros, Mono, StepKind, StepRecord},
};

/// How long the new primary stays read-only for an optional hook that does not end.
const OPTIONAL_HOOK_WAIT: Micros = Micros(3_000_000);

pub(super) fn hook_name(step: &StepRecord) -> String {
    let call = step.goal.hook();
    call.map_or_else(String::new, |call| format!("hook {} on {}", call.name, call.event.as_str()))
}

impl Driver<'_> {
    /// Orders to call the hooks of this event that have not finally ended. MHA's scripts are called one at a time.
    pub(super) fn call(&self, event: HookEvent) -> impl Iterator<Item = Move> {
        let calls = self.calls(event).filter(|step| !is_called_out(step));
        let mut is_first = true;
        let calls = calls.filter(move |step| {
            let is_mha = step.goal.hook().is_some_and(|call| call.mha.is_some());
            !is_mha || std::mem::take(&mut is_first)
        });
        calls.filter_map(|step| self.run(step))
    }

    /// A required hook of this event that has not succeeded. The attempt cannot continue until it has.
    pub(super) fn missed_call(&self, event: HookEvent) -> Option<&StepRecord> {
        let is_required = |step: &&StepRecord| step.goal.hook().is_some_and(|call| call.required);
        self.calls(event).filter(is_required).find(|step| step.met().is_none())
    }

    pub(super) fn calls(&self, event: HookEvent) -> impl Iterator<Item = &StepRecord> {
        let is_due = move |call: &HookCall| {
            call.event == event && call.mail.is_none() && call.fence_agent.is_none()
        };
        self.steps(move |goal| goal.hook().is_some_and(is_due))
    }

    /// Whether every hook of these events has succeeded or finally failed.
    pub(super) fn is_told(&self, events: &[HookEvent]) -> bool {
        events.iter().flat_map(|event| self.calls(*event)).all(is_called_out)
    }

    /// Whether clients have waited long enough for this hook: it has succeeded, has failed once, or is optional and
    /// slow. Retries run while the clients write.
    pub(super) fn has_had_its_time(&self, step: &StepRecord) -> bool {
        let is_required = step.goal.hook().is_some_and(|call| call.required);
        let began = self.seen.running.get(&step.id);
        let is_slow = began.is_some_and(|began| self.view.now.since(*began) >= OPTIONAL_HOOK_WAIT);
        step.met().is_some() || failures(step) > 0 || !is_required && is_slow
    }

    /// A hook may make the new primary writable, so these hooks are called only while its commits wait for ackers.
    pub(super) fn call_promoting(&self) -> impl Iterator<Item = Move> {
        self.call(HookEvent::Promoting).filter(|_| self.is_still_ready() == Some(true))
    }

    /// Whether the new primary's commits still wait for acknowledgements. A restart switches that off. `None`: this
    /// leader needs a new probe to tell.
    pub(super) fn is_still_ready(&self) -> Option<bool> {
        let stalled = self.view.stalled.map(|(at, _)| at);
        let is_current =
            |at: Mono| self.view.now.since(at) <= FRESH && stalled.is_none_or(|it| it <= at);
        // A step reads the server back before its end is committed, and a stall may lie in between.
        let is_read_back =
            |at: &Mono| is_current(*at) && stalled.is_none_or(|it| at.since(it) > FRESH);
        let is_armed = |step: &StepRecord| {
            let StepKind::MakeReady { acks, .. } = step.goal else { return Some(true) };
            let ended = self.seen.ended.get(&step.id).copied();
            let look = self.seen.observations.get(&step.target);
            match look.filter(|look| look.at >= ended.unwrap_or_default()) {
                None => ended.filter(is_read_back).and(step.met()).map(|_| true),
                Some(look) if !is_current(look.at) => None,
                Some(look) => look.seen.as_ref().ok().map(|facts| {
                    facts.semi_sync.as_ref().is_some_and(|semi_sync| semi_sync.is_armed(acks))
                }),
            }
        };
        let mut steps = self.steps(|goal| matches!(goal, StepKind::MakeReady { .. }));
        steps.next().map_or(Some(true), is_armed)
    }
}
