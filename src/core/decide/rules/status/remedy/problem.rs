//! The action for a problem. It follows from the server's [`Next`], on which the leader acts too.

use super::fill;
use crate::{
    decide::{
        case::Case,
        rules::{
            failover::gate,
            repair::{rejoin, tasks},
            server::{
                ackers, crash, errant, hosts, member,
                next::{Awaited, Cause, Next},
            },
        },
        view::View,
    },
    model::{
        ClusterName, Discard, Family, Hearing, Micros, Problem, Receiver, ServerName, StepKind,
    },
    state::Standing,
};

/// The remedy of a problem in the cluster's present state.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Advice {
    /// The problem's own remedy.
    Own,
    /// No command is needed.
    Automatic(String),
    Operator(String),
}

impl Advice {
    /// The sentences, with the names filled in.
    pub(crate) fn text(&self, case: Case<'_>, problem: &Problem) -> String {
        let text = match self {
            Self::Own => problem.remedy(),
            Self::Automatic(text) | Self::Operator(text) => text,
        };
        fill(text, &case.cluster.definition.name, problem.server())
    }
}

fn automatic(text: &str) -> Advice {
    Advice::Automatic(format!("{text} No command is needed."))
}

fn operator(text: &str) -> Advice {
    Advice::Operator(text.into())
}

/// The text in place of a problem's own remedy.
pub fn of_problem(view: &View, name: &ClusterName, problem: &Problem) -> Option<String> {
    match advice(Case::of(view, name)?, problem) {
        Advice::Own => None,
        Advice::Automatic(text) | Advice::Operator(text) => Some(text),
    }
}

pub(crate) fn advice(case: Case<'_>, problem: &Problem) -> Advice {
    let Case { cluster, .. } = case;
    let Some(server) = problem.server() else { return Advice::Own };
    match problem {
        Problem::MovedByHand { .. } if cluster.definition.policy.watch_only => operator(
            "If SERVER is the right primary, run `conclave cluster remove CLUSTER`, and apply the cluster file again. Otherwise \
             make SERVER read-only.",
        ),
        Problem::AttemptStuck { .. } if is_dead_end(case) => operator(
            "The new primary is down too, and no server can replace it while this failover runs. Run `conclave abandon CLUSTER`, \
             and then follow status.",
        ),
        Problem::PrimaryRestarted { .. } => of_restart(case, server),
        Problem::LastAckerLost { .. } => of_last_acker(case),
        Problem::AcksLost { .. } if ackers::resist_waking(case) => operator(
            "The managers' own transaction has not released the sessions, and no replica has received anything for 30 s. A \
             rotation of the binlog blocks them. Kill mysqld on SERVER with SIGKILL, and the managers fail over.",
        ),
        Problem::RowsMayBeLost { .. } => of_doubt(case, server),
        Problem::ServerUnreachable { .. } if cluster.is_primary(server) => of_silent_primary(case),
        Problem::Errant { .. } if is_being_resolved(case, server) => {
            automatic("They change no data, and the managers resolve them.")
        }
        Problem::UnloggedImport { .. } | Problem::RowsDiffer { doubted: None, .. }
            if case.facts(server).is_some_and(|it| it.replica_is_running())
                && ackers::is_indispensable(case, server) =>
        {
            operator(
                "The primary's commits need the acknowledgements of SERVER, so no copy can replace its data now. Status names \
                 the command once another replica acknowledges.",
            )
        }
        Problem::Former { .. }
        | Problem::Rewindable { .. }
        | Problem::Errant { .. }
        | Problem::Unreplicated { .. }
        | Problem::CannotFollow { .. }
        | Problem::ReplicaBroken { .. }
        | Problem::ServerUnreachable { .. } => of_server(case, server, Some(problem)),
        _ => Advice::Own,
    }
}

/// The advice for a server that is out of service.
fn of_server(case: Case<'_>, server: &ServerName, problem: Option<&Problem>) -> Advice {
    let Case { cluster, .. } = case;
    let Some(member) = cluster.members.get(server) else { return Advice::Own };
    let is_member = member.standing == Standing::Member;
    let is_host_silent = hosts::is_silent(case, server);
    let awaits_request = member.rejoin.is_none()
        && matches!(member.standing, Standing::Quarantined { saved: Some(_), .. })
        && matches!(problem, Some(Problem::Errant { .. } | Problem::Unreplicated { .. }));
    let next = tasks::of_server(case, server);
    let at_work = || automatic("The managers are taking SERVER back.");
    match next {
        Next::Ask(_) => at_work(),
        Next::NeedsOperator(cause) => of_cause(case, server, problem, cause),
        _ if is_member => of_replica(case, server, problem, &next),
        // These come before the question whether the server is wanted back.
        Next::Run(StepKind::DropVips { .. }) | Next::Wait(Awaited::Primary | Awaited::Probe)
            if matches!(member.standing, Standing::Former { .. })
                && member.rejoin.is_none() && !cluster.definition.policy.rejoin && !cluster.definition.policy.heal =>
        {
            of_request(case, server, problem)
        }
        _ if (rejoin::awaits_consent(case, server) || awaits_request) && !cluster.definition.policy.heal => {
            of_request(case, server, problem)
        }
        Next::Run(_) | Next::Retry(_) | Next::Wait(Awaited::Host) if is_host_silent => {
            Advice::Automatic("Bring the host of SERVER back. The managers then take SERVER back without a command.".into())
        }
        Next::Retry(_) if member.rejoin.is_some() => operator("Remove the cause of the failed repair task on SERVER."),
        Next::Retry(_) => of_request(case, server, problem),
        Next::Quarantine(_) | Next::Run(StepKind::Examine { .. } | StepKind::SaveExtra { .. }) => Advice::Automatic(
            "The managers are examining the transactions of SERVER. No command is needed yet.".into(),
        ),
        Next::Wait(Awaited::Start) => Advice::Automatic(
            "The managers have started mysqld on SERVER, and its crash recovery can take long. No command is needed. If that \
             mysqld has ended, read its error log, and then run `conclave rejoin CLUSTER SERVER`."
                .into(),
        ),
        Next::Wait(Awaited::OtherServer) => Advice::Automatic(
            "The managers rewind SERVER once another server answers. If none will return, run `conclave rejoin CLUSTER SERVER`, \
             which starts SERVER with all its transactions."
                .into(),
        ),
        Next::Wait(Awaited::Primary) => {
            Advice::Automatic("The managers go on with SERVER once the primary takes writes.".into())
        }
        Next::Wait(Awaited::Attempt) => {
            Advice::Automatic("The managers go on with SERVER once the new primary is in place.".into())
        }
        Next::InService | Next::Run(_) | Next::Tolerate(_) | Next::Wait(_) => at_work(),
    }
}

/// A member that is not held up by an operator's decision.
fn of_replica(
    case: Case<'_>,
    server: &ServerName,
    problem: Option<&Problem>,
    next: &Next,
) -> Advice {
    if matches!(problem, Some(Problem::CannotFollow { .. })) {
        return of_request(case, server, problem);
    }
    let link = case.facts(server).and_then(|it| it.replica.as_ref());
    let is_cut_off = link.is_some_and(|it| {
        it.receiver == Receiver::Connecting
            && it.receiver_error.as_ref().is_none_or(|it| ackers::NETWORK.contains(&it.0))
    }) || matches!(case.seen.hearing.get(server), Some(Hearing::Silent { .. }));
    match next {
        _ if matches!(
            problem,
            Some(Problem::Errant { .. } | Problem::ServerUnreachable { .. })
        ) =>
        {
            Advice::Own
        }
        Next::Run(StepKind::Follow { .. }) => {
            automatic("The managers are starting replication on SERVER.")
        }
        Next::InService if is_cut_off => {
            operator("Repair the network between SERVER and its source.")
        }
        _ => Advice::Own,
    }
}

fn of_cause(
    case: Case<'_>,
    server: &ServerName,
    problem: Option<&Problem>,
    cause: Cause,
) -> Advice {
    let Case { cluster, .. } = case;
    let is_of_errant = matches!(problem, Some(Problem::Errant { .. }));
    match cause {
        Cause::Paused => operator(
            "The managers wait while the cluster is paused. Run `conclave resume CLUSTER`.",
        ),
        Cause::Drained if !is_of_errant => {
            operator("When SERVER may return to service, run `conclave undrain CLUSTER SERVER`.")
        }
        Cause::Stopped => operator(
            "When your work on SERVER is done, run `conclave rejoin CLUSTER SERVER`. It starts mysqld.",
        ),
        Cause::Down if hosts::is_silent(case, server) => operator(
            "The host of SERVER does not answer either. Bring that host back, and start mysqld on SERVER.",
        ),
        Cause::Down
            if cluster.members.get(server).is_some_and(|it| it.standing != Standing::Member) =>
        {
            operator("Start mysqld on SERVER.")
        }
        Cause::ThreadsStopped if !is_of_errant => operator("Run `START REPLICA` on SERVER."),
        Cause::ThreadError if !is_of_errant => of_thread_error(case, server, problem),
        Cause::NoRequest | Cause::CopyRefused => of_request(case, server, problem),
        _ => Advice::Own,
    }
}

fn of_thread_error(case: Case<'_>, server: &ServerName, problem: Option<&Problem>) -> Advice {
    let primary = case.cluster.primary().and_then(|it| case.facts(it));
    let Some((facts, link)) = case.facts(server).and_then(|it| Some((it, it.replica.as_ref()?)))
    else {
        return Advice::Own;
    };
    if facts.family() == Family::Mysql
        && link.auto_position
        && link.applier.is_cut_short()
        && primary.is_some_and(|it| it.purged.is_subset(&facts.executed))
    {
        return operator(
            "If a crash has damaged the relay log, run `STOP REPLICA; RESET REPLICA; START REPLICA` on SERVER. It then \
             fetches those transactions again.",
        );
    }
    if !link.applier.has_failed() {
        return if matches!(problem, Some(Problem::CannotFollow { .. })) {
            of_request(case, server, problem)
        } else {
            Advice::Own
        };
    }
    let repair = "Remove the cause of the applier's error, and run `START REPLICA` on SERVER.";
    match refusal(case, server, Discard::All) {
        Some(_) => operator(repair),
        None => Advice::Operator(format!(
            "{repair} If its rows differ from the primary's, `conclave rejoin CLUSTER SERVER --discard-all` replaces its data \
             with a copy of a healthy server."
        )),
    }
}

fn refusal(case: Case<'_>, server: &ServerName, discard: Discard) -> Option<String> {
    rejoin::plan(case.view, &case.cluster.definition.name, server, discard)
        .refusals
        .into_iter()
        .next()
}

/// The mildest `conclave rejoin` that the managers would accept.
fn of_request(case: Case<'_>, server: &ServerName, problem: Option<&Problem>) -> Advice {
    let Case { cluster, .. } = case;
    let is_down = case.facts(server).is_none();
    if is_down && !cluster.definition.server(server).is_some_and(member::can_start) {
        return operator(
            match cluster.definition.policy.rejoin && cluster.definition.policy.repair {
                true => "Start mysqld on SERVER. The managers then take it back.",
                false => "Start mysqld on SERVER, then run `conclave rejoin CLUSTER SERVER`.",
            },
        );
    }
    if hosts::is_silent(case, server) {
        return operator("When the host of SERVER answers, run `conclave rejoin CLUSTER SERVER`.");
    }
    let mut discards = [Discard::Nothing, Discard::Proved, Discard::All].into_iter();
    match (discards.find(|it| refusal(case, server, *it).is_none()), problem) {
        // Their own remedies begin with a look at the transactions.
        (_, Some(Problem::Errant { .. }))
        | (Some(Discard::Nothing), Some(Problem::Rewindable { .. }))
        | (Some(Discard::Proved), Some(Problem::Unreplicated { is_proved: true, .. }))
        | (Some(Discard::All), Some(Problem::Unreplicated { is_proved: false, .. }))
        | (Some(_), Some(Problem::CannotFollow { .. })) => Advice::Own,
        (Some(Discard::Nothing), _) if is_down => {
            operator("Run `conclave rejoin CLUSTER SERVER`. It starts mysqld.")
        }
        (Some(Discard::Nothing), _) => operator("Run `conclave rejoin CLUSTER SERVER`."),
        (Some(Discard::Proved), _) => operator(
            "Run `conclave rejoin CLUSTER SERVER --discard-proved`. It replaces the data of SERVER with a copy, and discards no \
             acknowledged write.",
        ),
        (Some(Discard::All), _) => {
            operator("Back SERVER up, then run `conclave rejoin CLUSTER SERVER --discard-all`.")
        }
        (None, _) => Advice::Operator(format!(
            "Remove the reason against `conclave rejoin` first: {}.",
            refusal(case, server, Discard::All).unwrap_or_default()
        )),
    }
}

/// Whether the candidate of the open attempt is dead, and the gate refuses another one.
fn is_dead_end(case: Case<'_>) -> bool {
    case.cluster.attempt.as_ref().is_some_and(|it| it.stage.point_of_no_return().is_some())
        && gate::dead(case, None).is_empty()
        && gate::superseding(case).iter().any(|it| !it.is_passing())
}

fn is_being_resolved(case: Case<'_>, server: &ServerName) -> bool {
    let Some((primary, name)) = case.cluster.primary().and_then(|it| Some((case.facts(it)?, it)))
    else {
        return false;
    };
    let is_inert = case
        .facts(server)
        .is_some_and(|it| errant::of(primary, it).is_subset(&errant::inert(case, server)));
    is_inert
        && errant::injection(case, primary).is_some()
        && matches!(tasks::of_server(case, name), Next::Run(_) | Next::Wait(Awaited::Probe))
}

fn of_restart(case: Case<'_>, primary: &ServerName) -> Advice {
    if case.cluster.pause.is_some() {
        return operator(
            "The managers wait while the cluster is paused. Run `conclave resume CLUSTER`.",
        );
    }
    if crash::is_to_be_replaced(case) {
        return operator(
            "SERVER may lack rows, so the managers keep it read-only and promote a replica. If they cannot, they make SERVER \
             writable. If neither happens within a minute, run `conclave failover CLUSTER --ignore-last-failover`.",
        );
    }
    match tasks::of_server(case, primary) {
        Next::Run(_) | Next::Retry(_) if ackers::are_too_few(case) => of_last_acker(case),
        Next::Run(_) => automatic("The managers are making SERVER writable."),
        _ => Advice::Own,
    }
}

/// Commits wait, so the advice is that for the acker which can return soonest. Giving up semi-sync is offered only without one.
fn of_last_acker(case: Case<'_>) -> Advice {
    let Case { cluster, .. } = case;
    let Some(primary) = cluster.primary() else { return Advice::Own };
    if ackers::are_cut_off(case, Micros(0)) {
        return operator(
            "Repair the network between SERVER and its replicas. If that takes too long, run `conclave failover CLUSTER`.",
        );
    }
    let ackers = cluster.definition.ackers_of(primary);
    let missing = ackers.iter().filter(|it| !ackers::acknowledges(case, it));
    let of_acker = |server: &ServerName| {
        let is_host_silent = hosts::is_silent(case, server);
        let named = |text: &str| text.replace("SERVER", server.as_str());
        let is_prompt = match tasks::of_server(case, server) {
            Next::NeedsOperator(Cause::Down) if !is_host_silent => {
                return Some(Advice::Operator(named(
                    "Start mysqld on SERVER, and the commits continue.",
                )));
            }
            Next::NeedsOperator(cause) => matches!(
                cause,
                Cause::Paused
                    | Cause::Stopped
                    | Cause::ThreadsStopped
                    | Cause::Drained
                    | Cause::ThreadError
            ),
            Next::Run(_) | Next::Ask(_) | Next::Wait(Awaited::Start) => !is_host_silent,
            _ => false,
        };
        match of_server(case, server, None) {
            Advice::Automatic(text) if is_prompt => Some(Advice::Automatic(named(&text))),
            Advice::Operator(text) if is_prompt => Some(Advice::Operator(named(&text))),
            _ => None,
        }
    };
    missing
        .filter_map(of_acker)
        .min_by_key(|it| matches!(it, Advice::Operator(_)))
        .unwrap_or(Advice::Own)
}

fn of_silent_primary(case: Case<'_>) -> Advice {
    if case.cluster.attempt.is_some() {
        return automatic("The managers are replacing SERVER.");
    }
    match case.seen.hearing.values().any(|it| matches!(it, Hearing::Hears { .. })) {
        true => operator(
            "A replica receives from SERVER, so its mysqld runs. Check the network, max_connections, and the managers' MySQL \
             account and password.",
        ),
        false => Advice::Own,
    }
}

/// A server that a crash may have cost rows.
fn of_doubt(case: Case<'_>, server: &ServerName) -> Advice {
    let Case { cluster, .. } = case;
    let request = cluster.members.get(server).and_then(|it| it.rejoin.as_ref());
    let is_copied = match tasks::of_server(case, server) {
        Next::Ask(_) => true,
        Next::Run(_) | Next::Wait(_) => request.is_some_and(|it| it.discard != Discard::Nothing),
        _ => false,
    };
    if is_copied {
        automatic("The managers are replacing its data with a copy.")
    } else if cluster.running_pass().is_some() {
        Advice::Automatic(
            "A pass of conclave verify is comparing its rows. Equal rows end this doubt.".into(),
        )
    } else if cluster.is_primary(server) {
        operator(
            "Run `conclave verify CLUSTER`. If the rows differ, switch over to a server that has not crashed. If you have checked \
             the rows yourself, run `conclave server accept CLUSTER SERVER`.",
        )
    } else {
        Advice::Own
    }
}
