//! Decides whether a failover in `quorum` mode may leave the old primary's tail behind (docs/internals/safety-argument.md,
//! "The tail"). The leader asks the primary's host during the detection, so a crash does not wait for the answer.

use std::collections::BTreeMap;

use super::{postponement, rescue};
use crate::{
    decide::{
        case::Case,
        rules::server::owner,
        view::{Move, place},
    },
    model::{
        Attempt, Micros, ServerName, Stage,
        loss::TailFate,
        process::{Finding, ProcessWatch},
    },
};

/// The deadline of a question to the host.
pub const DEADLINE: Micros = Micros(3_000_000);

/// The pause between the beginnings of two questions.
const AGAIN: Micros = Micros(500_000);

/// A host that has sent nothing for so long is silent.
const SILENT: Micros = Micros(300_000);

/// What a failover does about the tail of the present primary.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Plan {
    /// Its host is about to answer.
    Await,
    /// The failover does not read its binlog for this.
    Leave(TailFate),
    /// The failover fences it, and recovers the tail. `is_needed`: a shutdown has begun, so the failover cannot do without.
    Recover { is_needed: bool },
}

/// Whether this manager has probed the primary since any suspicion began.
fn answers(case: Case<'_>, primary: &ServerName) -> bool {
    let Case { view, seen, .. } = case;
    let age = seen.answered_at.get(primary).map(|at| view.now.since(*at));
    case.facts(primary).is_some() && age.zip(seen.doubt).is_none_or(|(age, doubt)| age < doubt)
}

fn watch<'a>(case: Case<'a>, primary: &ServerName) -> Option<&'a ProcessWatch> {
    case.seen.process.as_ref().filter(|it| it.server == *primary)
}

fn can_ask(case: Case<'_>, primary: &ServerName) -> bool {
    case.cluster.definition.server(primary).is_some_and(|it| it.ssh.is_some())
        && !matches!(case.seen.logins.get(primary), Some(Err(_)))
}

/// The next question to the host of a primary that a failover may replace.
pub fn question(case: Case<'_>) -> Option<Move> {
    let Case { view, cluster, seen } = case;
    let primary = cluster.primary_term().filter(|it| it.may_be_open).map(|it| &it.primary)?;
    let is_failing_over = cluster.attempt.as_ref().is_some_and(|it| {
        it.opening.cause.switchover().is_none()
            && matches!(it.stage, Stage::Freeze | Stage::Recover { .. })
    });
    let is_due = (seen.doubt.is_some() || is_failing_over)
        && cluster.definition.mode.counts_acks()
        && owner::is_own(cluster, seen)
        && can_ask(case, primary)
        && !answers(case, primary)
        && watch(case, primary).is_none_or(|it| {
            !it.is_final() && !it.is_asking && view.now.since(it.asked_at) >= AGAIN
        });
    is_due.then(|| place(cluster, primary))?.map(|place| Move::AskHost { place: Box::new(place) })
}

pub(crate) fn plan(case: Case<'_>, attempt: &Attempt) -> Plan {
    let Case { view, cluster, seen } = case;
    let primary = &attempt.old_primary;
    let has_tail = attempt.mode.counts_acks()
        && attempt.opening.cause.switchover().is_none()
        && cluster.primary_term().is_some_and(|it| it.may_be_open)
        && !cluster.was_replaced(primary)
        && attempt.stood_down(primary).is_none();
    if !has_tail {
        return Plan::Leave(TailFate::Read);
    }
    // The new primary gets every transaction that a manager has seen committed.
    if answers(case, primary) {
        return Plan::Leave(TailFate::Waiting);
    }
    let watch = watch(case, primary);
    let asked_for = watch.filter(|it| it.is_asking).map(|it| view.now.since(it.asked_at));
    let finding = watch.and_then(|it| it.finding);
    // A host that has answered, or that refuses connections, was alive a moment ago.
    let is_alive =
        finding.is_some() || postponement::is_refusing_a_majority(&attempt.opening.tally);
    let unanswered = asked_for.max(seen.silent_hosts.get(primary).map(|it| view.now.since(*it)));
    let is_silent =
        !can_ask(case, primary) || unanswered >= Some(if is_alive { DEADLINE } else { SILENT });
    match finding {
        Some(Finding::Crashed) => Plan::Leave(TailFate::Crashed),
        _ if is_silent => Plan::Leave(TailFate::Unexamined),
        Some(Finding::Stopped) => Plan::Leave(TailFate::Waiting),
        Some(Finding::Releasing) => Plan::Recover { is_needed: !attempt.opening.accepts_loss },
        Some(Finding::Running | Finding::Unwatched) => Plan::Recover { is_needed: false },
        // Only the first question is awaited.
        None if watch.is_none_or(|it| it.is_asking && it.asked_at == it.since) => Plan::Await,
        None => Plan::Leave(TailFate::Unexamined),
    }
}

/// What is known of the tail of each primary that the attempt revokes, when it chooses its candidate.
pub(crate) fn fates(case: Case<'_>, attempt: &Attempt) -> BTreeMap<ServerName, TailFate> {
    let unread = rescue::unknown(attempt);
    let fate = |server: &ServerName, is_closed: bool| match plan(case, attempt) {
        _ if is_closed => case
            .cluster
            .closed()
            .rev()
            .find_map(|it| it.tail(server))
            .unwrap_or(TailFate::Unexamined),
        _ if !unread.iter().any(|it| it.0 == server) => TailFate::Read,
        Plan::Leave(fate) if attempt.mode.counts_acks() && *server == attempt.old_primary => fate,
        Plan::Leave(_) | Plan::Await | Plan::Recover { .. } => TailFate::Unexamined,
    };
    let opened = attempt.revokes.iter().filter(|it| it.may_be_open);
    opened.map(|it| (it.primary.clone(), fate(&it.primary, it.closed_with.is_some()))).collect()
}
