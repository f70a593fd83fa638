//! When is a failover reported by mail? Once its attempt is closed: nobody waits for that, and it tells
//! how all ended. Its step is planned with the others, so that the next leader sends what this one did
//! not, and its end is on record.

use std::collections::BTreeSet;

use super::order;
use crate::{
    decide::{case::Case, view::Move},
    model::{Attempt, HookCall, HookEvent, Micros, ServerName, Stage, StepKind, StepRecord, Term},
    state::{ClusterState, Planned},
};

/// One that is undone again and again for one reason is reported so often, in wall-clock time.
const AGAIN_MS: u64 = 3_600_000;

/// Pause before a mail is sent again whose end the log did not take.
const REST: Micros = Micros(1_000_000);

/// The step that reports an attempt which comes to its end: `new` took over, or it is undone for `why`.
/// A planned switchover has somebody in front of it.
pub fn plan(
    cluster: &ClusterState,
    attempt: &Attempt,
    new: Option<&ServerName>,
    why: &str,
) -> Option<Planned> {
    let mail = cluster.definition.mail.clone()?;
    let is_news = new.is_some() || !cluster.closed().any(|it| has_told(it, attempt));
    if attempt.opening.cause.switchover().is_some() || !is_news {
        return None;
    }
    let old = &attempt.old_primary;
    let call = HookCall {
        name: "mail".into(),
        event: if new.is_some() { HookEvent::Finished } else { HookEvent::Undone },
        deadline_ms: mail.deadline_ms,
        required: false,
        old: old.clone(),
        new: new.cloned(),
        note: why.to_owned(),
        mha: None,
        old_follows: false,
        mail: Some(Box::new(mail)),
        fence_agent: None,
    };
    Some(Planned { target: new.unwrap_or(old).clone(), goal: StepKind::Hook { call } })
}

/// A recent attempt was undone at the same steps, and its mail was sent.
fn has_told(before: &Attempt, attempt: &Attempt) -> bool {
    let is_told = |step: &StepRecord| step.goal.is_mail() && step.met().is_some();
    before.was_undone_within(AGAIN_MS, attempt.opening.wall_ms)
        && stopped_at(before) == stopped_at(attempt)
        && before.old_primary == attempt.old_primary
        && before.steps.iter().any(is_told)
}

/// The server and the kind of each step that was meant to bring the attempt forward and did not meet its goal.
fn stopped_at(attempt: &Attempt) -> BTreeSet<(&ServerName, &'static str)> {
    let undo = Stage::Undo { why: String::new() };
    let unmet =
        attempt.steps.iter().filter(|step| step.met().is_none() && !undo.allows(&step.goal));
    unmet.map(|step| (&step.target, step.goal.code())).collect()
}

/// The mail about a closed attempt, until it was sent or has failed.
pub fn next(case: Case<'_>, term: Term) -> Option<Move> {
    order::due(case, pending_step(case.cluster)?, term, REST)
}

/// The step of that mail. Only a step of the present epoch can begin.
pub fn pending_step(cluster: &ClusterState) -> Option<&StepRecord> {
    let closed = cluster.history.iter().filter(|_| cluster.attempt.is_none());
    let mut steps =
        closed.flat_map(|it| it.steps.iter().rev().take_while(|it| it.id.epoch == cluster.epoch));
    steps.find(|step| step.goal.is_mail() && !order::is_called_out(step))
}
