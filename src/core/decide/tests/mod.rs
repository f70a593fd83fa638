//! Tests of the decisions, one file per question.

mod ackers;
mod advice;
mod backlog;
mod candidate;
mod chain;
mod check;
mod choices;
mod classify;
mod errant;
mod fence;
mod fitness;
mod forecast;
mod gate;
mod handover;
mod harden;
mod heal;
mod hear;
mod hold;
mod hook;
mod identity;
mod interval;
mod interventions;
mod lease;
mod lost_host;
mod mail;
mod mariadb;
mod no_log_updates;
mod note;
mod old_cluster;
mod people;
mod places;
mod postponement;
mod preflight;
mod problem;
mod progress;
mod readiness;
mod reconnect;
mod recovery;
mod rejoin;
mod replace;
mod rescue;
mod routine;
mod sight;
mod switchover;
mod tail;
mod tasks;
mod tick;
mod trials;
mod untidy;
mod verdict;
mod verify;
mod vip;
mod witness;
mod yielding;

use crate::{
    decide::{ClusterView, Move, View, case::Case},
    fixture::*,
    model::{Answer, Epoch, Mono},
    state::{ClusterState, Command},
};

/// The one cluster of a view, and what is seen of it.
fn parts(view: &View) -> (&ClusterState, &ClusterView) {
    view.cluster(&"app1".into()).expect("app1 is defined")
}

/// What is seen, to be changed.
fn seen(view: &mut View) -> &mut ClusterView {
    view.clusters.get_mut(&"app1".into()).expect("app1 is defined")
}

/// A leader's view of a group whose primary is dead by two of three ballots.
fn bereft_view(group: &Group) -> View {
    let mut view = view(group, bereft());
    let epoch = group.cluster().epoch;
    let seen = seen(&mut view);
    seen.tally = Some(tally(epoch, [Answer::Down, Answer::Down, Answer::Unknown]));
    seen.doubt = Some(crate::model::Micros(60_000));
    seen.asked_at = Some(Mono(NOW.0 - 1_000));
    view
}

/// Moves in short: what is proposed or run, and on which server.
fn short(moves: &[Move]) -> Vec<String> {
    let short = |each: &Move| match each {
        Move::Ask { primary, .. } => format!("ask {primary}"),
        Move::Propose { command } => match &**command {
            Command::PlanRepair { planned, .. } => {
                format!("plan {} {}", planned.goal.code(), planned.target)
            }
            Command::Quarantine { server, errant, .. } => format!("quarantine {server} {errant}"),
            other => format!("propose {other}"),
        },
        Move::ProposeInTurn { commands } => {
            let commands: Vec<String> = commands.iter().map(ToString::to_string).collect();
            format!("propose {}", commands.join(", "))
        }
        Move::Run { order } => format!("run {} {}", order.record.goal.code(), order.record.target),
        Move::AskHost { place } => format!("ask the host of {}", place.server.name),
        Move::Survey { place } => format!("survey {}", place.server.name),
        Move::Say { sentence, .. } => format!("say {sentence}"),
        Move::HandOver { to, why } => format!("hand over to {to}: {why}"),
    };
    moves.iter().map(short).collect()
}

/// The moves of the leader outside an attempt.
fn repairs(view: &View) -> Vec<Move> {
    let (cluster, seen) = parts(view);
    crate::decide::rules::repair::tasks::next(
        Case { view, cluster, seen },
        crate::model::Term(TERM),
    )
}

/// The state of a server in a view, to be changed.
fn facts_of(view: &mut View, server: u64) -> &mut crate::model::ServerFacts {
    let look = seen(view).observations.get_mut(&name(server)).expect("it was probed");
    look.seen.as_mut().expect("it answered")
}

/// The candidates of a view, the best one first.
fn ranking(view: &View, wanted: Option<u64>) -> Vec<crate::model::Ranked> {
    let field = crate::decide::rules::status::forecast::rank(
        view,
        &"app1".into(),
        wanted.map(name).as_ref(),
    );
    field.expect("app1 is defined").ranking
}

/// An attempt in stage Freeze, opened in this term.
fn freezing() -> Group {
    let mut group = Group::adopted();
    group.open();
    assert_eq!(group.cluster().epoch, Epoch(1));
    group
}
