//! The replacement of a candidate whose promotion is stuck.

use super::{bereft_view, parts, seen, tick::request};
use crate::{
    decide::{
        OperatorRequest, View,
        case::Case,
        rules::failover::{replace, stuck},
        view::Contact,
    },
    fixture::*,
    model::{Blockage, GtidSet, Micros, Millis, ServerFacts, StepKind, gtid::Origin},
};

/// db2 is the candidate, and its step has run for this long without progress.
fn standing_still(ms: u64) -> View {
    standing_still_in(Group::passed(), "detach", ms)
}

fn standing_still_in(mut group: Group, goal: &str, ms: u64) -> View {
    let step = group.steps(goal)[0];
    group.begin(step);
    let mut view = bereft_view(&group);
    std::sync::Arc::make_mut(&mut view.group).format = crate::state::GroupState::FORMAT;
    let began = NOW.minus(Millis(ms));
    seen(&mut view).running.insert(step, began);
    seen(&mut view).progress_at = began;
    view
}

/// Whether status reports a stuck step, and whether an operator's request counts as one for another candidate.
fn stuck_and_heard(view: &View) -> (bool, bool) {
    let (cluster, seen) = parts(view);
    let request = OperatorRequest { wanted: Some(name(3)), ..request() };
    (
        stuck::find(view, seen, cluster.attempt.as_ref().unwrap()).is_some(),
        replace::decide(Case { view, cluster, seen }, Some(&request)).is_some(),
    )
}

#[test]
fn slow_probe_or_pause_of_the_leader_does_not_refuse_the_request_that_status_advised() {
    assert_eq!(stuck_and_heard(&standing_still(1_900)), (false, false));
    assert_eq!(stuck_and_heard(&standing_still(2_100)), (true, true));

    let mut slow = standing_still(2_100);
    let contact = Contact { since: NOW.minus(Millis(5_000)), took: Micros(50_000) };
    seen(&mut slow).contacts.insert(name(3), contact);
    assert_eq!(stuck_and_heard(&slow), (false, true));

    let mut paused = standing_still(2_100);
    paused.stalled = Some((NOW.minus(Millis(100)), Micros(600_000)));
    assert_eq!(stuck_and_heard(&paused), (false, true));
}

/// The reason for the stuck step of `server`. Its applier waits for a lock, and its receiver has an error from `source`.
fn reason(mut view: View, server: u64, source: u64) -> String {
    let mut facts = replica_facts(server, source, run(1, 9));
    link(&mut facts).receiver_error = Some((2003, "cannot connect".into()));
    seen(&mut view).observations.insert(name(server), look(server, facts));
    let audit = seen(&mut view).audits.entry(name(server)).or_default();
    for at in [NOW.minus(Millis(2_000)), NOW] {
        audit.record(at, [Blockage::Applier { state: "Waiting for table metadata lock".into() }]);
    }
    let (cluster, seen) = parts(&view);
    stuck::find(&view, seen, cluster.attempt.as_ref().unwrap()).unwrap().why
}

#[test]
fn receiver_error_is_the_reason_for_a_stuck_step_only_if_it_comes_from_the_new_source() {
    let catching_up = || {
        let mut group = Group::elected();
        let steps = &mut group.cluster_mut().attempt.as_mut().unwrap().steps;
        let step = steps.iter_mut().find(|step| step.goal.code() == "apply").unwrap();
        step.goal = StepKind::CatchUp { donor: name(3), target: run(1, 10) };
        standing_still_in(group, "catch_up", 2_100)
    };
    let following = || {
        let mut group = Group::passed();
        group.meet("detach", &run(1, 9));
        standing_still_in(group, "follow", 2_100)
    };
    assert!(reason(catching_up(), 2, 1).contains("metadata lock"));
    assert!(reason(catching_up(), 2, 3).contains("error 2003"));
    assert!(reason(following(), 3, 1).contains("metadata lock"));
    assert!(reason(following(), 3, 2).contains("error 2003"));
}

/// Whether an operator's request for another candidate is considered, after this change to db2.
fn may_be_replaced(mut view: View, change: impl FnOnce(&mut ServerFacts)) -> bool {
    change(seen(&mut view).observations.get_mut(&name(2)).unwrap().seen.as_mut().unwrap());
    stuck_and_heard(&view).1
}

#[test]
fn candidate_without_gtids_is_not_replaced_once_its_own_binlog_has_grown() {
    let log_of = |server| {
        let log = Origin::Log { uuid: uuid(server), base: "binlog".into() };
        move |facts: &mut ServerFacts| facts.executed = GtidSet::up_to(log, 900)
    };
    assert!(may_be_replaced(standing_still(2_100), log_of(1)));
    assert!(!may_be_replaced(standing_still(2_100), log_of(2)));
}

#[test]
fn candidate_without_super_read_only_is_not_replaced_once_clients_may_have_found_it() {
    let opening = |has_vip: bool| {
        let mut group = Group::passed();
        ["detach", "follow"].into_iter().for_each(|goal| group.meet(goal, &run(1, 9)));
        if has_vip {
            group.meet("take_vip", &run(1, 9));
        }
        standing_still_in(group, "open_for_writes", 2_100)
    };
    let five_six = |read_only| {
        move |facts: &mut ServerFacts| {
            (facts.version, facts.read_only) = ("5.6.51".into(), read_only);
        }
    };
    assert!(may_be_replaced(opening(true), |_| {}));
    assert!(may_be_replaced(opening(false), five_six(true)));
    assert!(!may_be_replaced(opening(true), five_six(true)));
    assert!(!may_be_replaced(opening(false), five_six(false)));
}
