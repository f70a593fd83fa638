//! Tells the cause of an event from its symptoms, so that status has one entry for each server.

use super::{Headline, Situation};
use crate::{
    decide::{
        case::Case,
        rules::{
            repair::rejoin,
            server::{check, hosts},
        },
    },
    model::{Applier, Problem, Receiver, WitnessFaultKind},
};

/// The order of the problems that keep a server out of service. The lowest one is the server's entry.
pub(super) fn rank(problem: &Problem) -> Option<u8> {
    Some(match problem {
        Problem::WrongIdentity { .. } | Problem::SameServer { .. } => 0,
        Problem::SetAside { .. } => 1,
        Problem::StartFailed { .. } | Problem::Unhealed { .. } => 2,
        Problem::UnloggedImport { .. } => 3,
        Problem::CannotFollow { .. } => 4,
        Problem::Errant { .. } | Problem::Unreplicated { .. } => 5,
        Problem::ReplicaBroken { .. } => 6,
        Problem::Former { .. } | Problem::Rewindable { .. } | Problem::Stopped { .. } => 7,
        Problem::ServerUnreachable { .. } => 8,
        _ => return None,
    })
}

/// Whether another problem has the cause of this one.
pub(super) fn of_another(case: Case<'_>, all: &[Problem], problem: &Problem) -> bool {
    let has = |is_it: fn(&Problem) -> bool| all.iter().any(is_it);
    let is_of_waiting = matches!(
        problem,
        Problem::AcksLost { .. } | Problem::LastAckerLost { .. } | Problem::ReplicaBroken { .. }
    );
    if is_of_waiting && has(|it| matches!(it, Problem::HistoryReset { .. })) {
        return true;
    }
    let Some(server) = problem.server() else { return false };
    if case.cluster.is_primary(server) {
        // Hanging commits keep their connections.
        if matches!(problem, Problem::ManagerCutOff { why, .. } if why.contains("error 1040")) {
            return has(|it| matches!(it, Problem::LastAckerLost { .. }));
        }
        if let Problem::ServerUnreachable { .. } = problem {
            return has(|it| {
                matches!(it, Problem::LastAckerLost { .. } | Problem::PrimaryRefuses { .. })
            });
        }
        // A restart also switches semi-sync off.
        return matches!(problem, Problem::Requirement { .. })
            && has(|it| matches!(it, Problem::PrimaryRestarted { .. }));
    }
    if let Problem::WitnessDown { fault: None, .. } = problem {
        return case
            .cluster
            .members
            .keys()
            .any(|it| hosts::is_silent(case, it) && hosts::is_lost_with(case, it, server));
    }
    // The applier's error is the cause, and a copy is only its last remedy.
    let has_drifted = case.facts(server).is_some_and(rejoin::has_drifted);
    let place = |it: &Problem| match it {
        Problem::CannotFollow { .. } if has_drifted => Some(6 * 2 + 1),
        _ => rank(it).map(|it| it * 2),
    };
    let first = all.iter().filter(|it| it.server() == Some(server)).filter_map(place).min();
    // A member with errant transactions may replicate, so its other problems have causes of their own.
    let is_out = all.iter().any(|it| {
        it.server() == Some(server) && rank(it).is_some() && !matches!(it, Problem::Errant { .. })
    });
    match (place(problem), problem) {
        _ if problem.is_critical() => false,
        (_, Problem::ReplicaBroken { .. }) if has_drifted => false,
        // A false premise outlasts the server's return.
        (_, Problem::Requirement { what, .. })
            if check::risks(case)
                .iter()
                .any(|it| it.server == *server && it.need.what == *what) =>
        {
            false
        }
        (Some(own), _) => first < Some(own),
        (
            None,
            Problem::Requirement { .. }
            | Problem::SlowFailover { .. }
            | Problem::RelayBypassed { .. },
        ) => is_out,
        (None, Problem::HostUnreachable { .. }) => is_out && case.facts(server).is_none(),
        (None, _) => false,
    }
}

/// Whether the headline's cause explains this problem, and its remedy ends it.
pub(super) fn of_headline(
    case: Case<'_>,
    headline: &Headline,
    all: &[Problem],
    problem: &Problem,
) -> bool {
    let Case { cluster, seen, .. } = case;
    if let Some(server) = &headline.healed {
        return problem.server() == Some(server) && rank(problem).is_some();
    }
    let is_down = all.iter().any(|it| matches!(it, Problem::PrimaryDown { .. }));
    match problem {
        Problem::Requirement { .. }
        | Problem::NoGtids { .. }
        | Problem::WitnessDown { fault: Some(WitnessFaultKind::Login), .. } => {
            headline.situation == Situation::Setup
        }
        Problem::PrimaryDown { .. }
        | Problem::VipMisplaced { .. }
        | Problem::SlowFailover { .. } => is_down,
        Problem::ServerUnreachable { server, .. } | Problem::HostUnreachable { server, .. } => {
            is_down && cluster.primary() == Some(server)
        }
        Problem::ReplicaBroken { server, .. } => {
            let link = seen.last_answer(server).and_then(|it| it.replica.as_ref());
            let primary = cluster.primary().and_then(|it| cluster.definition.server(it));
            link.zip(primary).is_some_and(|(link, primary)| {
                is_down
                    && link.follows(primary)
                    && (link.receiver == Receiver::Connecting || link.receiver_error.is_some())
                    && link.applier == Applier::On
            })
        }
        _ => false,
    }
}
