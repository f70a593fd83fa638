//! The expected time to writable, and the flushing of a candidate that has a backlog.

use super::{facts_of, ranking, repairs, seen, short};
use crate::{
    decide::{
        View,
        rules::status::{forecast, problem},
    },
    fixture::*,
    model::{Durability, Epoch, Millis, Observation, Problem},
    state::{Command, Reply},
};

/// Both replicas have received 10,000 transactions. db2 has executed `by_db2` of them, and db3 `by_db3`.
fn lagging(group: &Group, [by_db2, by_db3]: [u64; 2]) -> View {
    let mut view = view(group, healthy());
    facts_of(&mut view, 1).executed = run(1, 10_000);
    for (server, executed) in [(2, by_db2), (3, by_db3)] {
        let facts = facts_of(&mut view, server);
        facts.executed = run(1, executed);
        link(facts).retrieved = run(1, 10_000);
    }
    view
}

#[test]
fn replica_with_the_shorter_backlog_is_promoted_and_status_has_the_estimate() {
    let mut group = Group::adopted();
    let first = |view: &View| forecast::list(view, &"app1".into()).remove(0);
    let found = first(&lagging(&group, [2_000, 7_000]));
    assert_eq!((found.to, found.catch_up_ms), (Some(name(3)), Millis(3_000)));
    assert_eq!(first(&lagging(&group, [9_900, 9_990])).to, Some(name(2)), "too close to tell");
    group.cluster_mut().definition.policy.fast_catch_up = false;
    assert_eq!(first(&lagging(&group, [2_000, 7_000])).to, Some(name(2)));
}

#[test]
fn measured_speed_counts_for_more_than_the_size_of_the_backlog() {
    let mut view = lagging(&Group::adopted(), [2_000, 7_000]);
    for (server, before) in [(2, 1_000), (3, 6_950)] {
        let now = seen(&mut view).observations[&name(server)].clone();
        let mut facts = now.seen.clone().unwrap();
        facts.executed = run(1, before);
        let earlier = Observation { at: now.at.minus(Millis(500)), ..look(server, facts) };
        [earlier, now].into_iter().for_each(|look| seen(&mut view).observe(look, NOW));
    }
    let found = forecast::list(&view, &"app1".into()).remove(0);
    assert_eq!((found.to, found.catch_up_ms), (Some(name(2)), Millis(4_000)));
}

fn unflushed(mut group: Group) -> Group {
    group.cluster_mut().members.get_mut(&name(2)).unwrap().is_unflushed = true;
    group
}

#[test]
fn server_that_an_attempt_left_relaxed_is_flushed_and_then_restored() {
    let next = |group: &Group, flush_log| {
        let mut view = view(group, healthy());
        let facts = facts_of(&mut view, 2);
        (facts.sync_binlog, facts.flush_log) = (Durability::MARK, flush_log);
        short(&repairs(&view))
    };
    assert_eq!(next(&unflushed(Group::adopted()), 2), ["plan flush_logs db2"]);
    assert_eq!(next(&unflushed(Group::adopted()), 1), ["plan flush_logs db2"]);
    assert_eq!(next(&Group::adopted(), 1), ["plan restore_flushing db2"]);
}

#[test]
fn server_that_restarted_unflushed_is_not_promoted_until_an_operator_undrains_it() {
    let mut group = unflushed(Group::adopted());
    let restarted = view(&group, healthy());
    assert_eq!(
        problem::list(&restarted, &"app1".into()),
        [Problem::RowsMayBeLost { server: name(2) }]
    );
    let db2 = ranking(&restarted, Some(2)).pop().unwrap();
    assert!(db2.against[0].ends_with("may have lost rows"), "{db2:?}");
    group.apply(Command::LeaveOut { cluster: "app1".into(), server: name(2), by: None });
    assert_eq!(problem::list(&view(&group, healthy()), &"app1".into()), []);
}

#[test]
fn state_refuses_the_point_of_no_return_for_an_unflushed_candidate() {
    let pass = Command::PassPointOfNoReturn {
        cluster: "app1".into(),
        epoch: Epoch(1),
        executed: run(1, 9),
        steps: Vec::new(),
        at_us: None,
    };
    assert!(matches!(Group::elected().apply(pass.clone()), Reply::Opened { .. }));
    assert!(matches!(unflushed(Group::elected()).apply(pass), Reply::Rejected { .. }));
}

#[test]
fn sync_relay_log_is_a_requirement_only_by_policy() {
    let problems = |needs_sync_relay_log| {
        let mut group = Group::adopted();
        group.cluster_mut().definition.policy.needs_sync_relay_log = needs_sync_relay_log;
        let mut view = view(&group, healthy());
        facts_of(&mut view, 2).sync_relay_log = 10_000;
        problem::list(&view, &"app1".into()).len()
    };
    assert_eq!([problems(true), problems(false)], [1, 0]);
}

#[test]
fn reported_lag_counts_only_for_as_long_as_the_backlog_was_seen() {
    let estimate = |seen_for: Millis| {
        let mut view = lagging(&Group::adopted(), [9_993, 9_993]);
        for server in [2, 3] {
            link(facts_of(&mut view, server)).lag_seconds = Some(752);
            let now = seen(&mut view).observations[&name(server)].clone();
            let earlier = Observation { at: now.at.minus(seen_for), ..now.clone() };
            [earlier, now].into_iter().for_each(|look| seen(&mut view).observe(look, NOW));
        }
        forecast::list(&view, &"app1".into()).remove(0).catch_up_ms
    };
    assert_eq!([Millis(0), Millis(30_000)].map(estimate), [Millis(7), Millis(30_000)]);
}
