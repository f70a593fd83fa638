//! The polls of replicas pause while the steps of a quick failover run, and while a candidate applies a backlog.

use super::{bereft_view, facts_of, freezing, parts, seen};
use crate::{
    decide::View,
    fixture::*,
    model::{Applier, Micros, Millis, Mode, Receiver, StepKind},
    observe::yielding::{audits_yield, checks_yield, polls_yield},
};

fn just_opened(group: &Group) -> View {
    let mut view = bereft_view(group);
    seen(&mut view).opened_at = Some(NOW);
    seen(&mut view).observations.values_mut().for_each(|look| look.at = NOW);
    view
}

/// Whether the leader and a follower leave the server alone.
fn pauses(view: &View, server: u64) -> [bool; 2] {
    let (cluster, seen) = parts(view);
    [true, false].map(|is_leader| polls_yield(cluster, seen, (&name(server), is_leader), NOW))
}

#[test]
fn leader_polls_between_the_steps_of_the_freeze_and_every_manager_polls_a_receiving_replica() {
    let group = freezing();
    let mut view = just_opened(&group);
    assert_eq!(pauses(&view, 2), [false, true]);
    for (ago, expected) in [(14, true), (15, false)] {
        seen(&mut view).ended.insert(group.steps("stop_receiver")[1], NOW.minus(Millis(ago)));
        assert_eq!(pauses(&view, 2), [expected, true]);
    }
    seen(&mut view).running.insert(group.steps("stop_receiver")[0], NOW);
    assert_eq!(pauses(&view, 2), [true, true]);
    link(facts_of(&mut view, 2)).receiver = Receiver::On;
    assert_eq!(pauses(&view, 2), [false, false]);
}

#[test]
fn mariadb_is_polled_during_the_freeze_because_only_a_later_poll_proves_its_relay_log() {
    let group = freezing();
    let mut view = just_opened(&group);
    seen(&mut view).running.insert(group.steps("fence")[0], NOW);
    let facts = facts_of(&mut view, 2);
    *facts = of_mariadb(facts.clone());
    assert_eq!(pauses(&view, 2), [false; 2]);
}

#[test]
fn polls_resume_300_ms_after_the_start_of_the_attempt_or_after_the_last_poll() {
    for (age, expected) in [(299, [true; 2]), (300, [false; 2])] {
        let mut view = just_opened(&Group::passed());
        seen(&mut view).observations.get_mut(&name(2)).unwrap().at = NOW.minus(Millis(age));
        assert_eq!(pauses(&view, 2), expected);
        seen(&mut view).opened_at = Some(NOW.minus(Millis(age)));
        assert_eq!(pauses(&view, 3), expected);
    }
}

#[test]
fn old_primary_and_an_unreachable_replica_are_always_polled() {
    let mut view = just_opened(&Group::passed());
    let looks = [look(1, primary_facts(1, run(1, 9))), no_look(3)];
    seen(&mut view).observations.extend(looks.map(|it| (it.server.clone(), it)));
    assert_eq!([pauses(&view, 1), pauses(&view, 3)], [[false; 2]; 2]);
}

#[test]
fn polls_go_on_after_a_failed_step_in_later_stages_and_in_other_modes() {
    let (mut failing, mut fenced) = (Group::passed(), Group::passed());
    let detach = failing.steps("detach")[0];
    failing.begin(detach);
    failing.end(detach, failed());
    fenced.cluster_mut().attempt.as_mut().unwrap().mode = Mode::Fenced;
    for group in [failing, fenced, Group::repointing(), Group::undoing()] {
        assert_eq!(pauses(&just_opened(&group), 2), [false; 2]);
    }
}

#[test]
fn audits_pause_only_in_a_quick_promotion_and_checks_in_the_whole_quick_failover() {
    let mut failing = Group::passed();
    let detach = failing.steps("detach")[0];
    failing.begin(detach);
    failing.end(detach, failed());
    for (group, age, expected) in [
        (freezing(), 0, [false, true]),
        (Group::elected(), 0, [false, true]),
        (Group::passed(), 299, [true; 2]),
        (Group::passed(), 300, [false; 2]),
        (failing, 0, [false; 2]),
    ] {
        let mut view = just_opened(&group);
        seen(&mut view).opened_at = Some(NOW.minus(Millis(age)));
        let (cluster, seen) = parts(&view);
        let found = [audits_yield(cluster, seen, NOW), checks_yield(cluster, seen, None, NOW)];
        assert_eq!(found, expected);
    }
}

#[test]
fn checks_pause_for_300_ms_when_the_primary_begins_to_refuse_connections() {
    let (group, seen) = (Group::adopted(), crate::decide::ClusterView::default());
    let pauses = |age| checks_yield(group.cluster(), &seen, age, NOW);
    let ages = [None, Some(Micros(299_000)), Some(Micros(300_000))];
    assert_eq!(ages.map(pauses), [false, true, false]);
}

/// db2 is the candidate of an older attempt, and has `left` transactions to apply.
fn applying(left: u64, change: impl FnOnce(&mut Group)) -> View {
    let mut group = Group::elected();
    let steps = &mut group.cluster_mut().attempt.as_mut().unwrap().steps;
    let apply = steps.iter_mut().find(|step| step.goal.code() == "apply").unwrap();
    apply.goal = StepKind::Apply { target: run(1, 9 + left) };
    change(&mut group);
    let mut view = just_opened(&group);
    seen(&mut view).opened_at = Some(NOW.minus(Millis(300)));
    facts_of(&mut view, 2).executed = run(1, 9);
    view
}

#[test]
fn replicas_are_polled_at_the_usual_interval_while_the_candidate_applies_a_large_backlog() {
    for (left, age, expected) in [(500, 499, true), (500, 500, false), (499, 0, false)] {
        let mut view = applying(left, |_| {});
        seen(&mut view).observations.values_mut().for_each(|it| it.at = NOW.minus(Millis(age)));
        assert_eq!([pauses(&view, 2), pauses(&view, 3)], [[expected; 2]; 2], "{left}, {age} ms");
    }
}

#[test]
fn backlog_does_not_slow_the_polls_once_its_applier_or_its_step_has_failed() {
    let mut stopped = applying(500, |_| {});
    link(facts_of(&mut stopped, 2)).applier = Applier::Off;
    let interrupted = applying(500, |group| {
        let apply = group.steps("apply")[0];
        group.begin(apply);
        group.end(apply, failed());
    });
    let mut unreachable = applying(500, |_| {});
    seen(&mut unreachable).observations.insert(name(2), no_look(2));
    for view in [stopped, interrupted, unreachable] {
        assert_eq!([pauses(&view, 2), pauses(&view, 3)], [[false; 2]; 2]);
    }
}
