//! Says whether the mysqld of a server that does not answer is starting, and why it does not start, in its own words.

use super::{
    member,
    next::{Awaited, Cause, Next},
    reach,
};
use crate::{
    decide::case::Case,
    model::{
        Micros, Mono, Route, ServerName, StepRun, advice::Goal, process::Life, rewind::NO_START,
    },
};

/// Pause between a step and the repetition of a start that has failed after that step.
const REPEAT: Micros = Micros(5_000_000);

/// A start that runs for longer is past the failure of an earlier one.
const EARLY: Micros = Micros(10_000_000);

/// Without SSH nothing shows a supervisor's restart of a replica's mysqld, so it gets this long.
const RESTART: Micros = Micros(10_000_000);

/// The host's answer about a mysqld that does not answer, unless it is older than the outage or than `since`.
pub(crate) fn life(case: Case<'_>, server: &ServerName, since: Option<&Mono>) -> Option<Life> {
    let Case { view, seen, .. } = case;
    let routes = [
        seen.lost.get(&Route::Server(server.clone())),
        seen.regained.get(&Route::Host(server.clone())),
    ];
    let oldest = routes.into_iter().flatten().chain(since).chain([&view.leads_since]).max()?;
    seen.lives.get(server).filter(|it| it.0 >= *oldest).map(|it| it.1)
}

/// What happens to a mysqld that the managers do not start. Its host may start it, so only the host's word calls for an operator.
pub(crate) fn by_host(case: Case<'_>, server: &ServerName, cause: Cause) -> Next {
    let has_ssh = case.cluster.definition.server(server).is_some_and(|it| it.ssh.is_some());
    let lost = case.seen.lost.get(&Route::Server(server.clone()));
    let is_recent = lost.is_some_and(|since| case.view.now.since(*since) < RESTART);
    if !has_ssh && is_recent && !case.cluster.is_primary(server) {
        return Next::Wait(Awaited::Probe, Goal::Check);
    }
    if !has_ssh || matches!(case.seen.logins.get(server), Some(Err(_))) {
        return Next::NeedsOperator(cause);
    }
    match life(case, server, None) {
        None => Next::Wait(Awaited::Probe, Goal::Check),
        Some(Life::Starting) => Next::Wait(Awaited::Start, Goal::Start),
        Some(Life::Running) => Next::NeedsOperator(Cause::Mute),
        Some(Life::Unknown) if !reach::refuses_managers(case, server) => {
            Next::NeedsOperator(Cause::HostLost)
        }
        Some(Life::Ended | Life::Unknown) => Next::NeedsOperator(cause),
    }
}

/// The first error of the last start of a server that does not answer, if that start has failed.
pub fn failure<'a>(case: Case<'a>, server: &ServerName) -> Option<&'a str> {
    let Case { view, cluster, seen } = case;
    let task = cluster.repairs.get(server).filter(|task| {
        seen.running.get(&task.id).is_none_or(|began| view.now.since(*began) < EARLY)
    });
    let of_task = task.and_then(|it| it.runs.iter().rfind(|run| run.outcome.is_some()));
    let of_host = || seen.failed_starts.get(server).map(|(_, why)| why.as_str());
    of_task.and_then(error_of).or_else(of_host).filter(|_| case.facts(server).is_none())
}

/// The error of a run that could not start mysqld.
pub(crate) fn error_of(run: &StepRun) -> Option<&str> {
    run.outcome.as_ref()?.why()?.strip_prefix(NO_START)
}

/// Whether the managers go on starting the server.
pub(crate) fn is_by_managers(case: Case<'_>, server: &ServerName) -> bool {
    case.cluster.members.get(server).is_some_and(|it| it.rejoin.is_some())
        && case.cluster.definition.server(server).is_some_and(member::can_start)
}

/// Whether a start has failed after its step had ended, as on a unit of `Type=simple` or in a long crash recovery.
pub(crate) fn is_to_be_repeated(case: Case<'_>, server: &ServerName) -> bool {
    let Case { seen, .. } = case;
    let failed = seen.failed_starts.get(server);
    is_by_managers(case, server)
        && failed.is_some_and(|(at, _)| seen.ended.values().all(|ended| ended.plus(REPEAT) <= *at))
}
