//! What proves that an old primary takes no writes, and what becomes of a fence that was not needed.

use super::{bereft_view, parts, seen, short};
use crate::{
    decide::{
        View,
        case::Case,
        rules::{
            failover::{gate, progress, stage},
            server::fault::Fault,
        },
    },
    fixture::*,
    model::{ClusterDefinition, GtidSet, Millis, Mode, Refusal, StepOutcome, Term},
    state::Command,
};

/// An attempt in mode `fenced`; db1 may have no ssh login.
fn fenced(has_ssh: bool) -> Group {
    let mut definition = ClusterDefinition { mode: Mode::Fenced, ..definition(3) };
    if !has_ssh {
        definition.servers[0].ssh = None;
    }
    let mut group = Group::with(definition);
    group.open();
    group
}

/// Dead by two of three ballots, and this leader reaches it all the same.
fn answering(group: &Group) -> View {
    let mut view = bereft_view(group);
    seen(&mut view).observations.insert(name(1), look(1, primary_facts(1, run(1, 9))));
    view
}

fn next(view: &View) -> Vec<crate::decide::Move> {
    let (cluster, seen) = parts(view);
    progress::next(Case { view, cluster, seen }, cluster.attempt.as_ref().unwrap(), Term(TERM))
}

#[test]
fn stalled_primary_is_closed_before_any_receiver_is_stopped_even_in_best_effort_mode() {
    let mut definition = ClusterDefinition { mode: Mode::BestEffort, ..definition(3) };
    definition.servers[0].ssh = None;
    let mut group = Group::with(definition);
    group.open();
    group.cluster_mut().attempt.as_mut().unwrap().opening.cause =
        crate::model::Cause::PrimaryStalled;
    assert_eq!(short(&next(&answering(&group))), ["run make_read_only db1"]);
}

#[test]
fn old_primary_that_answers_is_closed_over_sql_where_ssh_does_not_help() {
    let mut group = fenced(true);
    assert_eq!(short(&next(&answering(&group))), ["run fence db1"]);
    let fence = group.steps("fence")[0];
    group.begin(fence);
    group.end(fence, failed());
    let expected = ["run fence db1", "run make_read_only db1"];
    assert_eq!(short(&next(&answering(&group))), expected);
    assert_eq!(short(&next(&bereft_view(&group))), ["run fence db1"], "nobody answers");
    let mut group = fenced(false);
    assert_eq!(short(&next(&answering(&group))), ["run make_read_only db1"]);
    group.meet("make_read_only", &run(1, 9));
    assert_eq!(short(&next(&answering(&group))), ["run harden db1"], "it may start writable");
    group.meet("harden", &run(1, 9));
    let stops = ["run stop_receiver db2", "run stop_receiver db3"];
    assert_eq!(short(&next(&answering(&group))), stops);
    group.meet("stop_receiver", &run(1, 9));
    assert_eq!(short(&next(&answering(&group))), ["propose elect"]);
}

#[test]
fn last_writes_of_a_primary_that_was_closed_over_sql_are_waited_for_or_counted_as_lost() {
    let mut group = fenced(false);
    group.meet("make_read_only", &run(1, 12));
    group.meet("harden", &run(1, 12));
    let closing = group.steps("make_read_only")[0];
    let after = |ms: u64| {
        let mut view = answering(&group);
        seen(&mut view).ended.insert(closing, NOW.minus(Millis(ms)));
        short(&next(&view))
    };
    assert_eq!(after(1_999), [""; 0]);
    assert_eq!(after(2_000), ["run stop_receiver db2", "run stop_receiver db3"]);
    group.meet("stop_receiver", &run(1, 9));
    let moves = next(&answering(&group));
    let [crate::decide::Move::Propose { command }] = &moves[..] else { panic!("{moves:?}") };
    let Command::Elect { election, .. } = &**command else { panic!("{command}") };
    let left = GtidSet::run(&uuid(1), 10, 12);
    let expected =
        format!("3 transaction(s) stay on db1, which is fenced and still running: {left}");
    assert_eq!(election.loss, expected);
    group.cluster_mut().definition.policy.max_loss_transactions = Some(2);
    assert_eq!(short(&next(&answering(&group))), ["propose undo"]);
    group.cluster_mut().definition.policy.max_loss_transactions = Some(3);
    assert_eq!(short(&next(&answering(&group))), ["propose elect"]);
}

#[test]
fn undone_attempt_opens_the_primary_that_it_has_closed_over_sql() {
    let mut group = fenced(false);
    group.meet("make_read_only", &run(1, 9));
    let steps = stage::undo(group.cluster(), group.attempt(), "a test");
    let codes: Vec<_> = steps.iter().map(|step| step.goal.code()).collect();
    assert_eq!(codes, ["reopen"]);
    let undo = |steps| Command::Undo {
        cluster: "app1".into(),
        epoch: group.cluster().epoch,
        steps,
        why: "a test".into(),
        at_us: None,
    };
    let (no_log_updates, whole) = (undo(Vec::new()), undo(steps));
    assert!(matches!(group.apply(no_log_updates), crate::state::Reply::Rejected { .. }));
    assert!(!matches!(group.apply(whole), crate::state::Reply::Rejected { .. }));
}

#[test]
fn refusal_names_each_rung_with_its_reason_and_what_is_left_to_do() {
    let mut group = fenced(true);
    let fence = group.steps("fence")[0];
    for _ in 0..3 {
        group.begin(fence);
        group.end(fence, StepOutcome::failed("no answer from 10.0.0.1".into()));
    }
    let moves = next(&bereft_view(&group));
    let [crate::decide::Move::Propose { command }] = &moves[..] else { panic!("{moves:?}") };
    let Command::Undo { why, .. } = &**command else { panic!("{command}") };
    assert_eq!(
        why,
        "no fence of db1 could be confirmed: by a power switch: no fence agent or trusted shutdown script is \
         configured; over SSH: no answer from 10.0.0.1; over SQL: its mysqld does not answer this \
         manager; by its lease: no guard on its host holds a lease; if you know that the server \
         is dead, run: conclave failover app1 --old-primary-is-dead"
    );
}

#[test]
fn primary_that_answers_now_can_be_closed_and_a_dead_one_could_not() {
    let mut group = Group::with(ClusterDefinition { mode: Mode::Fenced, ..definition(3) });
    group.cluster_mut().definition.servers[0].ssh = None;
    let refuses = |view: &View, fault: Fault| {
        let (cluster, seen) = parts(view);
        !gate::feasible(Case { view, cluster, seen }, fault, None).is_empty()
    };
    let view = answering(&group);
    assert_eq!([Fault::Present, Fault::Process].map(|fault| refuses(&view, fault)), [false, true]);
    assert!(refuses(&bereft_view(&group), Fault::Present));
    let mut old = answering(&group);
    let mut facts = primary_facts(1, run(1, 9));
    facts.version = "5.7.44".into();
    seen(&mut old).observations.insert(name(1), look(1, facts));
    assert!(refuses(&old, Fault::Present), "it could start writable");
}

#[test]
fn killing_a_primary_that_would_come_back_writable_is_no_proof_unless_its_service_is_held() {
    let refuses = |service: Option<&str>, is_open: bool| {
        let mut group = Group::with(ClusterDefinition { mode: Mode::Fenced, ..definition(3) });
        group.cluster_mut().definition.servers[0].service = service.map(Into::into);
        let mut view = bereft_view(&group);
        seen(&mut view).start_open.extend(is_open.then(|| name(1)));
        let (cluster, seen) = parts(&view);
        let mut refusals =
            gate::feasible(Case { view: &view, cluster, seen }, Fault::Process, None).into_iter();
        refusals
            .any(|it| matches!(it, Refusal::NoFence { why, .. } if why.contains("set its service")))
    };
    assert!(refuses(None, true));
    assert!(!refuses(Some("mysql"), true) && !refuses(None, false));
}

/// What an undo of the open attempt would do about db1's service.
fn unfences(group: &Group) -> bool {
    let steps = stage::undo(group.cluster(), group.attempt(), "a test");
    steps.iter().any(|step| step.goal.code() == "unfence" && step.target == name(1))
}

#[test]
fn undone_attempt_lets_the_primary_that_it_has_fenced_be_started() {
    let mut definition = definition(3);
    definition.servers[0].service = Some("mysql".into());
    let opened = || {
        let mut group = Group::with(definition.clone());
        group.open();
        group
    };
    let ended = |outcome: StepOutcome| {
        let mut group = opened();
        let fence = group.steps("fence")[0];
        group.begin(fence);
        group.end(fence, outcome);
        unfences(&group)
    };
    assert!(!unfences(&opened()), "it was not begun");
    assert!(!ended(failed_at(crate::model::Obstacle::Host)), "the host was not reached");
    assert!(ended(failed()), "it may have written its file before it failed");
    assert!(ended(StepOutcome::Unknown { why: "no answer".into() }));
    assert!(ended(met(&GtidSet::empty())));
    let mut unnamed = super::freezing();
    unnamed.meet("fence", &GtidSet::empty());
    assert!(!unfences(&unnamed), "nothing holds it");
}
