//! The headline while the primary is down, and no failover starts. The act that loses nothing comes first.

use super::{Assessment, Headline, Situation, advised, commanded};
use crate::{
    decide::{
        case::Case,
        rules::{
            repair::tasks,
            server::{
                next::{Cause, Next},
                start,
            },
            status::remedy,
        },
    },
    model::{
        Refusal, ServerName,
        advice::{Action, Advice, now},
    },
};

pub(super) fn of(case: Case<'_>, primary: &ServerName, found: Assessment<'_>) -> Option<Headline> {
    let Case { view, cluster, seen } = case;
    let name = &cluster.definition.name;
    // A refusal that no mild flag overrides is the real obstacle.
    let is_mild = |it: &Refusal| {
        matches!(
            it,
            Refusal::Paused { .. }
                | Refusal::NotAutomatic
                | Refusal::LastFailoverInterval { .. }
                | Refusal::NoFence { .. }
        )
    };
    let first =
        found.refusals.iter().filter(|it| tasks::is_lasting(it)).min_by_key(|it| is_mild(it))?;
    let cause = format!("{primary} is down, and no failover starts: {}", first.sentence());
    let next = tasks::of_primary(case);
    if next.goal().is_some() {
        let advice = remedy::of_next(case, primary, &next)?;
        return Some(advised(Situation::Outage, cause, advice.on(primary)));
    }
    let is_host_up = seen.logins.get(primary) == Some(&Ok(()))
        && !seen.silent_hosts.contains_key(primary)
        && next != Next::NeedsOperator(Cause::HostLost);
    let start = match is_host_up {
        true if next == Next::NeedsOperator(Cause::Mute) => remedy::of_next(case, primary, &next)?,
        true if start::failure(case, primary).is_some() => now(
            Action::StartMysqld,
            "Remove the cause of its failed start, and start mysqld on SERVER.",
        ),
        true => now(Action::StartMysqld, "Start mysqld on SERVER."),
        false => Advice::default(),
    };
    let start = start.on(primary);
    let back = remedy::of_host(case, primary, "Bring back the host of SERVER, with its mysqld.")
        .on(primary);
    let failover = remedy::failover(case, None);
    if let Some(it) = failover.filter(|it| !it.accepts_loss) {
        let action = Action::Failover(it);
        let advice = match (is_host_up, it.asserts_death) {
            (true, false) => start.or(action, "To replace SERVER instead, run {}."),
            (true, true) => {
                start.or(action, "To replace it instead, make sure that it is off, then run {}.")
            }
            (false, true) => now(action, "Make sure that SERVER is off, then run {}."),
            (false, false) => now(action, "Run {}."),
        };
        return Some(commanded(Situation::Outage, cause, advice.on(primary)));
    }
    if let Some(server) = remedy::helpful_undrain(case, first) {
        let words = "SERVER is out of service, and would be enough for a failover. Run {}.";
        let advice = start.and(Action::Undrain, words).on(server);
        return Some(commanded(Situation::Outage, cause, advice));
    }
    if let Some(way_out) = remedy::end_of_hold(case, first) {
        let first = if is_host_up { start } else { back };
        return Some(advised(Situation::Outage, cause, first.then(way_out)));
    }
    let entry = remedy::server_to_start(case).and_then(|server| {
        let of_server = found.problems.iter().filter(|it| it.server() == Some(server));
        of_server.filter_map(|it| Some((super::consequence::rank(it)?, it))).min_by_key(|it| it.0)
    });
    let loss = match first {
        Refusal::TooFewAckers { .. } => {
            "Commits then wait for fewer replicas or for none, so acknowledged writes can be lost."
        }
        _ => "That can lose acknowledged writes.",
    };
    let last_resort = |advice: Advice, words: &'static str| match failover {
        None => advice,
        Some(it) => advice.last(Action::Failover(it), words).say(loss),
    };
    let advice = match (is_host_up, entry) {
        (true, Some(_)) => start,
        (true, None) => last_resort(start, "Only if it cannot start, run {}."),
        (false, Some((_, problem))) => remedy::of_problem(view, name, problem),
        (false, None) => {
            let advice = match first {
                Refusal::NoCoverage { restarted, .. } if !restarted.is_empty() => back,
                Refusal::NoCoverage { .. } | Refusal::WritesMissing { .. } => {
                    back.or(Action::Repair, "Or bring back the missing semi-sync replica.")
                }
                _ => back.say("Or do this for a failover:").then(first.remedy().on(first.server())),
            };
            last_resort(
                advice,
                "Only if the host of SERVER is permanently lost, and nothing else helps, run {}.",
            )
        }
    };
    Some(advised(Situation::Outage, cause, advice.on(primary)))
}
