//! Puts a [`Next`] into words.

use crate::{
    decide::{
        case::Case,
        rules::{
            failover::gate,
            repair::{rejoin, tasks},
            server::{
                ackers, hold, hosts, member,
                next::{Awaited, Cause, Next},
                reach, start,
            },
            status::problem::rejoin_refusal,
        },
    },
    model::{
        Discard, Micros, Problem, ServerName,
        advice::{Action, Advice, Goal, chosen, now, wait},
        process::Life,
    },
};

/// `None`: the remedy is that of the server's problem.
pub(crate) fn of_next(case: Case<'_>, server: &ServerName, next: &Next) -> Option<Advice> {
    if let Next::NeedsOperator(cause) = next {
        return of_cause(case, server, *cause);
    }
    let goal = match next.goal()? {
        Goal::Replicate if !member::is_member(case.cluster, server) => Goal::Rejoin,
        goal => goal,
    };
    let words = |event: &str| format!("The managers {} once {event}.", goal.row().2);
    let once = |event: &str| now(Action::Wait(goal), words(event));
    Some(match next {
        Next::Wait(Awaited::Attempt, _) => once("the new primary is in place"),
        Next::Wait(Awaited::Routine, _) => once("the running routine allows it"),
        Next::Wait(Awaited::Verdict, _) => of_refusing(server),
        Next::Wait(Awaited::Votes, _) => now(Action::Wait(goal), "The managers fail over if a majority confirms that SERVER is down.")
            .or(Action::Repair, "If it runs, check the network, max_connections, and the managers' MySQL account and password."),
        _ if goal == Goal::Failover => wait(goal),
        Next::Wait(Awaited::Primary, Goal::MoveVip | Goal::Compare) => once("the primary takes writes"),
        Next::Wait(Awaited::Healing, _) => once("every server replicates or is drained").say("No command is needed."),
        _ if hosts::is_silent(case, server) => of_host(case, server, "Bring the host of SERVER back.")
            .and(Action::Wait(Goal::Check), "The managers then take SERVER back without a command."),
        Next::Retry(_) if rejoin::awaits_consent(case, server) => of_request(case, server, None)?,
        Next::Retry(_) => "Remove the cause of the failed repair task on SERVER.".into(),
        Next::Wait(Awaited::Primary, _) => once("the primary takes writes"),
        Next::Wait(Awaited::OtherServer, _) => once("another server answers"),
        Next::Wait(Awaited::Start, _) => now(
            Action::Wait(goal),
            "mysqld is starting on SERVER, and its crash recovery can take long. No command is needed. If this lasts, read its error log.",
        ),
        // An SSH session outlasts its host by some seconds. Until the host has answered, the managers can only check.
        _ if case.facts(server).is_none() && !matches!(goal, Goal::Check | Goal::Copy) => {
            let has_answered = start::life(case, server, None).is_some_and(|it| it != Life::Unknown);
            let present = if has_answered { goal } else { Goal::Check };
            now(Action::Wait(present), words("its host answers")).say("No command is needed.")
        }
        _ => wait(goal),
    })
}

/// `words` ask for the return of the server's host. A host that denies the login has returned.
pub(crate) fn of_host(case: Case<'_>, server: &ServerName, words: &'static str) -> Advice {
    match case.seen.denied_logins.contains(server) {
        true => Advice::from(
            "The host of SERVER answers, but the managers cannot log in there. Check its host key, [ssh] in each manager's \
             secrets file, and its mysqld.",
        ),
        false => now(Action::BringHostBack, words),
    }
}

/// The primary refuses connections, and the managers await the verdict.
pub(super) fn of_refusing(primary: &ServerName) -> Advice {
    Problem::PrimaryRefuses { primary: primary.clone(), by: Vec::new() }.remedy()
}

fn of_cause(case: Case<'_>, server: &ServerName, cause: Cause) -> Option<Advice> {
    let start_replica = || Action::Sql("START REPLICA".into());
    Some(match cause {
        Cause::NoRequest | Cause::CopyRefused => return of_request(case, server, None),
        Cause::Paused => {
            now(Action::Resume, "The managers wait while the cluster is paused. Run {}.")
        }
        Cause::Drained => now(Action::Undrain, "When SERVER may return to service, run {}."),
        Cause::Stopped => Problem::Stopped { server: server.clone() }.remedy(),
        Cause::Down if hosts::is_silent(case, server) => return of_cause(case, server, Cause::HostLost),
        Cause::HostLost => of_host(case, server, "The host of SERVER does not answer either. Bring that host back, with its mysqld."),
        Cause::Down | Cause::Mute if reach::answers_with_error(case, server) => {
            "mysqld runs on SERVER, and answers the managers with an error. Remove its cause.".into()
        }
        Cause::Mute => "mysqld runs on SERVER, and does not answer the managers. Read its error log, and check the network.".into(),
        Cause::Down if reach::refuses_managers(case, server) => now(Action::StartMysqld, "Start mysqld on SERVER."),
        Cause::Down => Problem::ServerUnreachable { server: server.clone(), why: String::new() }.remedy(),
        Cause::Unheard => Advice::from(
            "A replica receives from SERVER, so its mysqld runs. Check the network, max_connections, and the managers' MySQL \
             account and password.",
        ),
        Cause::CutOff if case.facts(server).is_some_and(reach::is_receiver_refused) => {
            REFUSED.into()
        }
        Cause::Held => of_hold(case, server),
        Cause::CutOff => {
            now(Action::RepairNetwork, "Repair the network between SERVER and its source.")
        }
        Cause::ThreadsStopped => now(start_replica(), "Run {} on SERVER."),
        Cause::RelayLog => chosen(
            Action::Sql("STOP REPLICA; RESET REPLICA; START REPLICA".into()),
            "If a crash has damaged the relay log, run {} on SERVER. It then fetches those transactions again.",
        ),
        Cause::ApplierError => {
            let repair = now(
                start_replica(),
                "Remove the cause of the applier's error, and run {} on SERVER.",
            );
            match rejoin_refusal(case, server, Discard::All) {
                Some(_) => repair,
                None => repair.or(
                    Action::Rejoin(Discard::All),
                    "If its rows differ from the primary's, {} replaces its data with a copy of a healthy server.",
                ),
            }
        }
        Cause::Rotation => now(
            Action::KillMysqld,
            "The managers' own transaction has not released the sessions, and no replica has received anything for 30 s. A \
             rotation of the binlog blocks them. Kill mysqld on SERVER with SIGKILL, and the managers fail over.",
        ),
        Cause::Unfenced => now(
            Action::KillMysqld,
            "Commits may wait on SERVER, and the managers have no ssh login there. Kill its mysqld with SIGKILL, so that their \
             clients get no OK, and start it again.",
        ),
        Cause::DeadEnd => now(
            Action::Abandon,
            "The new primary is down too, and no server can replace it while this failover runs. Run {}, and then follow status.",
        ),
        Cause::Uncompared if case.cluster.is_primary(server) => now(Action::Verify, "Run {}.")
            .or(Action::Repair, "If the rows differ, switch over to a server that has not crashed.")
            .or(Action::Accept, "If you have checked the rows yourself, run {}."),
        Cause::Uncompared | Cause::NotOwn | Cause::ByHand => return None,
        Cause::Interval => {
            now(Action::EndInterval, "If you know why the last primary failed, run {}.")
        }
    })
}

const REFUSED: &str = "The source refuses the connections of SERVER. Check that its mysqld runs and listens at that address, and \
    that no firewall rule rejects them.";

/// The person knows when the hold has served its purpose, so no statement for the applier is printed.
fn of_hold(case: Case<'_>, server: &ServerName) -> Advice {
    let facts = case.facts(server);
    let is_awaited = ackers::are_too_few(case)
        && member::is_member(case.cluster, server)
        && facts.is_some_and(|it| it.replica.is_some() && it.is_receiver_off());
    if is_awaited {
        let receiver = Action::Sql("START REPLICA IO_THREAD".into());
        return now(
            receiver,
            "Run {} on SERVER. It then acknowledges commits, and its applier stays stopped.",
        );
    }
    let advice = Advice::from(match hold::binds_attempts(case.cluster, case.seen, server) {
        true => "The managers do not start this applier, and do not promote SERVER.",
        false => {
            "Only a failover or a switchover starts this applier, because the policy has start_appliers = true."
        }
    });
    let advice = match facts.is_some_and(|it| it.has_persist() && !it.skips_replica_start) {
        true => {
            advice.say("A restart of mysqld would start it, because skip_replica_start is off.")
        }
        false => advice,
    };
    advice.say(match facts.is_some_and(|it| it.replica.is_none()) {
        true => "When you no longer need the present rows of SERVER, point it at the primary, and start the applier. That ends the hold.",
        false => "When you no longer need the present rows of SERVER, start the applier without UNTIL. That ends the hold.",
    })
}

/// The mildest `conclave rejoin` that the managers would accept. `None`: the problem's own remedy has it, and says more.
pub(super) fn of_request(
    case: Case<'_>,
    server: &ServerName,
    problem: Option<&Problem>,
) -> Option<Advice> {
    let is_down = case.facts(server).is_none();
    // A start by hand may cost a copy.
    if hosts::is_silent(case, server) {
        let back = of_host(case, server, "Bring the host of SERVER back.");
        return Some(back.and(Action::Wait(Goal::Check), "Status then names the next step."));
    }
    if is_down && !case.cluster.definition.server(server).is_some_and(member::can_start) {
        return of_cause(case, server, Cause::Down);
    }
    let mut discards = [Discard::Nothing, Discard::Proved, Discard::All].into_iter();
    let Some(discard) = discards.find(|it| rejoin_refusal(case, server, *it).is_none()) else {
        let why = rejoin_refusal(case, server, Discard::All)?;
        let advice = Advice::from("First remove the reason against a rejoin:").quote(why + ".");
        return Some(advice).filter(|_| !matches!(problem, Some(Problem::Errant { .. })));
    };
    let action = Action::Rejoin(discard);
    let says_more = |it: &Problem| {
        matches!(it, Problem::Errant { .. }) || it.remedy().actions().any(|it| *it == action)
    };
    let words = match discard {
        _ if problem.is_some_and(says_more) => return None,
        Discard::Nothing if is_down => "Run {}. It starts mysqld.",
        Discard::Nothing => "Run {}.",
        Discard::Proved => {
            "Run {}. It replaces the data of SERVER with a copy, and discards no acknowledged write."
        }
        Discard::All => "Back SERVER up, then run {}.",
    };
    Some(now(action, words))
}

/// Commits wait, so the advice is that for the acker which can return soonest. Giving up semi-sync is offered only without one.
pub(super) fn of_last_acker(case: Case<'_>) -> Option<Advice> {
    let primary = case.cluster.primary()?;
    if reach::refuses_managers(case, primary) {
        return Some(of_refusing(primary));
    }
    if ackers::are_cut_off(case, Micros(0)) {
        let cut_off = ackers::cut_off(case, Micros(0));
        let refused =
            cut_off.iter().find(|it| case.facts(it).is_some_and(reach::is_receiver_refused));
        let repair = match refused {
            Some(server) => Advice::from(REFUSED).on(server),
            None => {
                now(Action::RepairNetwork, "Repair the network between SERVER and its replicas.")
            }
        };
        // The gate takes a few seconds to accept this reason for a failover.
        // The ackers of a primary that has just started are about to connect.
        let is_due = gate::seems_deserted(case, gate::DESERTED)
            && !case.facts(primary).is_some_and(gate::has_just_started);
        let failover = is_due.then(|| super::command::failover(case, None));
        let failover = failover.flatten().filter(|it| !it.accepts_loss);
        return Some(match failover {
            Some(it) => {
                repair.or(Action::Failover(it), "To restore the writes without that, run {}.")
            }
            None => repair,
        });
    }
    let of_acker = |server: &ServerName| {
        let next = tasks::of_server(case, server);
        let advice = of_next(case, server, &next).filter(|_| !hosts::is_silent(case, server))?;
        let rank = match next {
            Next::Retry(_) | Next::Wait(Awaited::Primary | Awaited::OtherServer, _) => return None,
            Next::NeedsOperator(Cause::NoRequest | Cause::CopyRefused) => {
                advice.has_command().then_some(2)?
            }
            Next::NeedsOperator(_) => 1,
            _ => 0,
        };
        Some((rank, advice.on(server)))
    };
    let ackers = case.cluster.definition.ackers_of(primary);
    let missing = ackers.iter().filter(|it| !ackers::acknowledges(case, it));
    missing.filter_map(of_acker).min_by_key(|it| it.0).map(|it| it.1)
}
