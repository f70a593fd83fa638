//! Tells which [`Next`] a problem belongs to.

use super::server::{of_host, of_last_acker, of_next, of_refusing, of_request};
use crate::{
    decide::{
        case::Case,
        rules::{
            failover::gate,
            repair::tasks::{self, aftercare},
            server::{
                ackers, check, hold, hosts,
                next::{Awaited, Cause, Next},
                reach, start,
            },
        },
        view::View,
    },
    model::{
        ClusterName, Micros, Mode, Note, Observation, Problem, Route, ServerName,
        advice::{Action, Advice, Goal, chosen, now, wait},
        replacement::Replacement,
        routine::{Item, Kind},
    },
};

/// The remedy of a problem in the cluster's present state.
pub fn of_problem(view: &View, name: &ClusterName, problem: &Problem) -> Advice {
    let own = || problem.remedy().on(problem.server());
    let Some(case) = Case::of(view, name) else { return own() };
    let server = problem.server().or(case.cluster.primary());
    let advice = server.and_then(|it| Some(advice(case, it, problem)?.on(it))).unwrap_or_else(own);
    let replaced = problem.server().filter(|it| is_replaced(case, it));
    if replaced.is_some_and(|it| advice.has_command() || case.facts(it).is_none()) {
        let words = "The managers are replacing the host of SERVER. No command is needed.";
        return now(Action::Wait(Goal::Repair), words).on(replaced);
    }
    advice.then(of_lost_host(case, problem).unwrap_or_default().on(problem.server()))
}

/// Whether `conclave host replace` is at work on the server. Only a person starts a mysqld without a service.
fn is_replaced(case: Case<'_>, name: &ServerName) -> bool {
    let Some(routine) = case.cluster.running_routine() else { return false };
    let Kind::Replace { request, .. } = &routine.kind else { return false };
    let Some(server) = case.cluster.definition.server(name) else { return false };
    let places = |item: &Item| matches!(item, Item::Substitute(it) if it.server.name == *name);
    if !routine.done.iter().any(|(item, _)| places(item)) {
        return request.concerns(server);
    }
    let is_awaited = routine.item() == Some(&Item::Answers(name.clone()));
    (is_awaited || case.facts(name).is_some()) && !case.cluster.is_primary(name)
}

/// The replacement of the host on which the problem's server or witness has stayed silent.
fn of_lost_host(case: Case<'_>, problem: &Problem) -> Option<Advice> {
    use Problem::*;
    let Case { view, cluster, seen } = case;
    let name = problem.server().filter(|it| !cluster.is_primary(it))?;
    let (host, route) = match problem {
        _ if cluster.attempt.is_some() || cluster.running_routine().is_some() => return None,
        WitnessDown { .. } => {
            (&cluster.definition.witness(name)?.host, Route::Witness(name.clone()))
        }
        ServerUnreachable { .. } | Former { .. } | Errant { .. } | Unreplicated { .. } => {
            let server = cluster.definition.server(name)?;
            let is_silent = match server.ssh {
                // A new installation at that address answers with an error, and refuses the login.
                Some(_) => {
                    hosts::is_silent(case, name) || matches!(seen.logins.get(name), Some(Err(_)))
                }
                None => {
                    !reach::refuses_managers(case, name) && !reach::answers_with_error(case, name)
                }
            };
            (is_silent.then_some(&server.host)?, Route::Server(name.clone()))
        }
        _ => return None,
    };
    // A server that answers there shows that only the witness's process is down.
    let mut neighbours = cluster.definition.servers.iter().filter(|it| it.host == *host);
    if neighbours.any(|it| case.facts(&it.name).is_some() || cluster.is_primary(&it.name)) {
        return None;
    }
    Some(Replacement::advice(host, view.now.since(*seen.lost.get(&route)?)))
}

/// The remedy of a note; empty if it needs no operator.
pub fn of_note(view: &View, name: &ClusterName, note: &Note) -> Advice {
    let advice = Case::of(view, name).and_then(|case| match note {
        Note::RowsInDoubt { server, .. } => {
            of_next(case, server, &aftercare::of_doubt(case, server))
        }
        _ => None,
    });
    let own = || if note.needs_operator() { note.remedy() } else { Advice::default() };
    advice.unwrap_or_else(own).on(note.server())
}

/// `None`: the managers do nothing about the problem, and its own remedy applies.
fn advice(case: Case<'_>, server: &ServerName, problem: &Problem) -> Option<Advice> {
    use Problem::*;
    let Case { cluster, .. } = case;
    let (next, is_primary) = (tasks::of_server(case, server), cluster.is_primary(server));
    let of = |next: &Next| of_next(case, server, next);
    match problem {
        ServerUnreachable { .. } if is_primary && gate::seems_deserted(case, Micros(0)) => {
            of_last_acker(case)
        }
        PrimaryDoubtful { .. } if reach::refuses_managers(case, server) => {
            Some(of_refusing(server))
        }
        // That manager is late with its next probe.
        ManagerCutOff { manager, .. }
            if *manager == case.view.me.0 && case.seen.answer_if_up(server).is_some() =>
        {
            Some(wait(Goal::Check))
        }
        ManagerCutOff { why, .. } if why.contains(Observation::REFUSED) => Some(Advice::from(
            "The host of SERVER refuses that manager's connections. Check bind_address, and the firewall rules for that manager's host.",
        )),
        StartFailed { .. } if start::is_by_managers(case, server) => Some(
            "Remove the cause of that error. The managers then start mysqld on SERVER again."
                .into(),
        ),
        PrimaryDown { .. } | ServerUnreachable { .. } | PrimaryRestarted { .. } if is_primary => {
            match tasks::of_primary(case) {
                Next::Run(_) | Next::Retry(_) if ackers::are_too_few(case) => of_last_acker(case),
                next => of(&next),
            }
        }
        LastAckerLost { .. } => of_last_acker(case),
        AcksLost { .. } if ackers::resist_waking(case) => of(&Next::NeedsOperator(Cause::Rotation)),
        AttemptStuck { .. } => of(&tasks::of_attempt(case)),
        RowsMayBeLost { .. } => of(&aftercare::of_doubt(case, server)),
        PrimaryReadOnly { .. } if next.goal() == Some(Goal::Open) => of(&next),
        TwoWritable { .. }
            if next.goal().is_some() || next == Next::NeedsOperator(Cause::Unfenced) =>
        {
            of(&next)
        }
        VipMisplaced { .. } => of(&tasks::of_vips(case)),
        MovedByHand { .. } if cluster.definition.policy.watch_only => Some(
            chosen(
                Action::RemoveCluster,
                "If SERVER is the right primary, run {}, and apply the cluster file again.",
            )
            .or(Action::Repair, "Otherwise make SERVER read-only."),
        ),
        Errant { .. } | Unreplicated { .. } => match aftercare::of_errant(case, server) {
            // Their own remedies begin with a look at the transactions.
            Next::NeedsOperator(Cause::NoRequest | Cause::CopyRefused) => {
                of_request(case, server, Some(problem))
            }
            Next::NeedsOperator(Cause::Paused | Cause::Down | Cause::Mute | Cause::HostLost) => {
                of(&next)
            }
            Next::NeedsOperator(_) => None,
            next => of(&next),
        },
        CannotFollow { .. } | Rewindable { .. } => match next {
            Next::InService | Next::Retry(_) | Next::NeedsOperator(Cause::NoRequest) => {
                of_request(case, server, Some(problem))
            }
            _ => of(&next),
        },
        Former { .. } | ReplicaBroken { .. } | ServerUnreachable { .. } => of(&next),
        HostUnreachable { .. } if hosts::is_silent(case, server) => Some(of_host(
            case,
            server,
            "Bring the host of SERVER back. If it runs, check its sshd, and [ssh] in each manager's secrets file.",
        )),
        Requirement { what, .. } => of_requirement(case, (server, &next), what),
        NoGtids { .. } if hold::of(cluster, case.seen, server).is_some() => {
            of(&Next::NeedsOperator(Cause::Held))
        }
        // The work on a server may end these, and an operator's command would disturb that work.
        NotReady { .. }
        | NoGtids { .. }
        | AwaitsRestart { .. }
        | UnloggedImport { .. }
        | WrongIdentity { .. }
        | EventsNotMoved { .. }
            if is_at_work(&next, matches!(problem, NotReady { .. })) =>
        {
            Some(now(Action::Wait(next.goal()?), AT_WORK))
        }
        NotReady { .. } => {
            let grants = Action::Grants(Some(cluster.definition.admin_account.clone()));
            Some(problem.remedy().with_options(grants))
        }
        UnloggedImport { .. } | RowsDiffer { doubted: None, .. }
            if case.facts(server).is_some_and(|it| it.replica_is_running())
                && ackers::is_indispensable(case, server) =>
        {
            Some(Advice::from(
                "The primary's commits need the acknowledgements of SERVER, so no copy can replace its data now. Status names \
                 the command once another replica acknowledges.",
            ))
        }
        _ => None,
    }
}

const AT_WORK: &str = "The managers are working on SERVER, and check this again afterwards.";

/// An unmet requirement may tell of a connection or an audit that is under way, and of no setting.
fn of_requirement(
    case: Case<'_>,
    (server, next): (&ServerName, &Next),
    what: &str,
) -> Option<Advice> {
    let definition = &case.cluster.definition;
    let both = definition.server(server).zip(case.facts(server));
    let all = both.map(|it| check::warnings(check::Subject::of(case, it.0, it.1)));
    let found = all.into_iter().flatten().find(|it| it.need.what == what);
    let (code, is_certain) =
        found.as_ref().map_or(("", true), |it| (it.check.code, it.need.is_certain));
    let is_closed = || case.facts(server).is_some_and(|it| !it.is_writable());
    Some(match code {
        "acknowledging" if *next != Next::InService => return of_next(case, server, next),
        "acknowledging" => wait(Goal::Check),
        "known_ackers" | "semi_sync_active" if tasks::work(case).is_some() => wait(Goal::Check),
        "semi_sync_enabled" if is_closed() && tasks::of_primary(case).goal().is_some() => {
            wait(Goal::Check)
        }
        _ if !is_certain && found.as_ref().is_some_and(|it| it.is_awaited) => wait(Goal::Check),
        _ if !is_certain && code.starts_with("known_") => {
            "The managers repeat that check. If it fails again, remove the cause.".into()
        }
        _ if is_at_work(next, false) => now(Action::Wait(next.goal()?), AT_WORK),
        // `conclave cluster harden` checks nothing in the other modes.
        _ if definition.mode != Mode::Quorum => "Change this setting on SERVER.".into(),
        _ => return None,
    })
}

/// A failover may wait for the end of a blocker, and the primary may stay away.
fn is_at_work(next: &Next, is_blocker: bool) -> bool {
    match next {
        Next::Wait(Awaited::Attempt, _) => !is_blocker,
        Next::Wait(Awaited::Primary, _) | Next::Retry(_) => false,
        _ => next.goal().is_some(),
    }
}
