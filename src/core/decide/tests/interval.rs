//! The last-failover interval, under managers of any age.

use crate::{
    decide::{Move, rules::failover::interval, tick_group},
    fixture::*,
    model::{ClusterDefinition, Epoch, ManagerId, Millis, Mono, Outcome, Term},
    observe::Observer,
    state::{Command, GroupState, LastFailover, Reply},
};

const YEAR_S: u64 = 365 * 86_400;

fn at(seconds: u64) -> Mono {
    NOW.plus(Millis(seconds * 1000))
}

fn define(group: &mut Group, definition: ClusterDefinition, minutes: u64) {
    let mut definition = Box::new(definition);
    definition.policy.last_failover_minutes = minutes;
    let reply = group.apply(Command::ApplyDefinition { definition, replaces: None, actor: ann() });
    assert!(matches!(reply, Reply::Version { .. }), "{reply}");
}

/// A group in that format, whose failover has just ended.
fn failed_over(format: u32, minutes: u64) -> Group {
    let mut group = Group::repointing();
    let outcome = Outcome::Promoted { left_behind: Default::default() };
    group.apply(Command::CloseAttempt {
        cluster: "app1".into(),
        epoch: Epoch(1),
        outcome,
        at_us: None,
    });
    group.cluster_mut().definition.policy.last_failover_minutes = minutes;
    group.apply(Command::Upgrade { format });
    group
}

fn leader(since: Mono) -> Observer {
    let mut observer = Observer::new(ManagerId(1), since);
    observer.lead(Some(Term(TERM)), since);
    observer
}

/// Commits the leader's proposals at that second. Returns their number.
fn tick(group: &mut Group, leader: &mut Observer, second: u64) -> usize {
    leader.agreed(&group.state, at(second));
    let moves = tick_group(&leader.view(frame(group, at(second))));
    for each in &moves {
        let Move::Propose { command } = each else { panic!("{each:?}") };
        assert_eq!(group.apply((**command).clone()), Reply::Ok);
    }
    moves.len()
}

/// The first of these seconds at which the cluster has no interval on record.
fn end(
    group: &mut Group,
    leader: &mut Observer,
    name: &str,
    seconds: std::ops::Range<u64>,
) -> Option<u64> {
    seconds.into_iter().find(|second| {
        tick(group, leader, *second);
        group.state.clusters[&name.into()].last_failover.is_none()
    })
}

#[test]
fn interval_lasts_its_time_under_a_leader_of_any_age() {
    for format in [GroupState::OUTLASTS_QUIET - 1, GroupState::FORMAT] {
        for age in [0, 70, YEAR_S] {
            let (mut group, mut leader) = (failed_over(format, 10), leader(at(0)));
            assert_eq!(end(&mut group, &mut leader, "app1", age..age + 700), Some(age + 600));
            assert_eq!(
                tick(&mut group, &mut leader, age + YEAR_S),
                0,
                "an idle group writes nothing"
            );
        }
    }
}

#[test]
fn failover_of_another_cluster_changes_no_interval() {
    let (mut group, mut leader) = (failed_over(GroupState::FORMAT, 10), leader(at(0)));
    define(&mut group, ClusterDefinition { name: "app2".into(), ..definition(3) }, 10);
    assert_eq!(end(&mut group, &mut leader, "app1", 0..40), None);
    let second = group.state.clusters.get_mut(&"app2".into()).unwrap();
    second.last_failover = Some(LastFailover::begun(Epoch(1), 0));
    assert_eq!(end(&mut group, &mut leader, "app1", 40..700), Some(600));
    assert_eq!(end(&mut group, &mut leader, "app2", 600..700), Some(640));
}

#[test]
fn former_follower_loses_no_time_and_a_started_manager_less_than_a_minute() {
    let (mut group, mut first) = (failed_over(GroupState::FORMAT, 10), leader(at(0)));
    let mut follower = Observer::new(ManagerId(2), at(0));
    follower.agreed(&group.state, at(0));
    assert_eq!(end(&mut group, &mut first, "app1", 0..134), None);
    let mut after_restart =
        Group { state: group.state.clone(), index: group.index, log: Vec::new() };
    follower.lead(Some(Term(TERM + 1)), at(300));
    assert_eq!(end(&mut group, &mut follower, "app1", 300..700), Some(600));
    assert_eq!(end(&mut after_restart, &mut leader(at(134)), "app1", 134..700), Some(644));
}

#[test]
fn rest_of_the_interval_counts_down_between_two_records() {
    let (group, mut leader) = (failed_over(GroupState::FORMAT, 10), leader(at(0)));
    leader.agreed(&group.state, at(0));
    let mut left =
        |second| interval::left_ms(&leader.view(frame(&group, at(second))), group.cluster());
    assert_eq!([left(0), left(7), left(601)], [600_000, 593_000, 1]);
}

#[test]
fn higher_setting_brings_no_interval_back() {
    let (mut group, mut leader) = (failed_over(GroupState::FORMAT, 1), leader(at(0)));
    assert_eq!(end(&mut group, &mut leader, "app1", 0..70), Some(60));
    for mut group in [group, failed_over(GroupState::FORMAT, 0)] {
        define(&mut group, definition(3), 480);
        assert_eq!(group.cluster().interval_left_ms(group.state.clock_ms), 0);
    }
}

#[test]
fn progress_that_is_recorded_twice_or_for_another_failover_adds_nothing() {
    let mut group = failed_over(GroupState::FORMAT, 10);
    for (epoch, passed_ms) in [(1, 50_000), (1, 50_000), (1, 45_000), (0, 90_000)] {
        group.apply(Command::NoteInterval {
            cluster: "app1".into(),
            epoch: Epoch(epoch),
            passed_ms,
        });
    }
    assert_eq!(group.cluster().interval_left_ms(0), 550_000);
}
