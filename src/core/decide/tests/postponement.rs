//! The fence of a dead mysqld in `quorum` mode waits for the move of the writer VIP.

use super::{bereft_view, freezing, parts, seen, short};
use crate::{
    decide::{Move, View, case::Case, rules::failover::progress},
    fixture::*,
    model::{Evidence, HookDefinition, HookEvent, Micros, Millis, Mode, ServerFacts, Term},
    state::GroupState,
};

/// The first `managers` votes of the attempt say that db1 refuses connections.
fn refusing(mut group: Group, managers: usize) -> Group {
    group.state.format = GroupState::FORMAT;
    let attempt = group.cluster_mut().attempt.as_mut().unwrap();
    for vote in attempt.opening.tally.ballots.values_mut().take(managers) {
        vote.ballot.evidence = Evidence::Refused { times: 3, span: Micros(60_000) };
    }
    group
}

/// The attempt began `age` milliseconds ago, and 60 ms after the first failed ping.
fn view_at(group: &Group, age: u64) -> View {
    let mut view = bereft_view(group);
    seen(&mut view).opened_at = Some(NOW.minus(Millis(age)));
    view
}

fn next(view: &View) -> Vec<Move> {
    let (cluster, seen) = parts(view);
    progress::next(Case { view, cluster, seen }, cluster.attempt.as_ref().unwrap(), Term(TERM))
}

fn fences(view: &View) -> bool {
    short(&next(view)).contains(&"run fence db1".to_owned())
}

fn unfenced(mut group: Group) -> Group {
    let steps = &mut group.cluster_mut().attempt.as_mut().unwrap().steps;
    steps.iter_mut().filter(|it| it.goal.code() == "fence").for_each(|it| it.runs.clear());
    group
}

/// db2 is ready to become writable, and the fence has not begun.
fn connected() -> Group {
    let mut group = unfenced(refusing(Group::passed(), 2));
    ["detach", "follow"].into_iter().for_each(|code| group.meet(code, &run(1, 9)));
    group
}

fn promoting_view(group: &Group, age: u64) -> View {
    let mut view = view_at(group, age);
    seen(&mut view).observations.insert(name(3), look(3, replica_facts(3, 2, run(1, 9))));
    view
}

#[test]
fn fence_waits_for_half_a_second_from_the_first_failed_ping_at_most() {
    let group = refusing(freezing(), 2);
    let stops = ["run stop_receiver db2", "run stop_receiver db3"];
    assert_eq!(short(&next(&view_at(&group, 439))), stops);
    assert!(fences(&view_at(&group, 440)));
}

#[test]
fn fence_waits_for_the_point_of_no_return_unless_a_majority_was_refused_a_connection() {
    assert!(!fences(&view_at(&refusing(freezing(), 1), 5_000)));
    assert!(!fences(&view_at(&unfenced(refusing(Group::elected(), 1)), 5_000)));
    assert!(fences(&view_at(&unfenced(refusing(Group::passed(), 1)), 0)));
}

#[test]
fn fence_does_not_wait_in_a_cluster_that_needs_the_usual_order_or_gains_nothing() {
    let changes: [fn(&mut Group); 4] = [
        |group| group.cluster_mut().attempt.as_mut().unwrap().mode = Mode::Fenced,
        |group| group.cluster_mut().definition.writer = None,
        |group| group.cluster_mut().definition.servers[1].ssh = None,
        |group| {
            let servers = &mut group.cluster_mut().definition.servers;
            servers[1].ssh = servers[0].ssh.clone();
        },
    ];
    for (number, change) in changes.into_iter().enumerate() {
        let mut group = refusing(freezing(), 2);
        change(&mut group);
        assert!(fences(&view_at(&group, 0)), "change {number}");
    }
    for patience in [0, 301] {
        let mut group = refusing(freezing(), 2);
        group.cluster_mut().definition.policy.fence_patience_ms = Millis(patience);
        assert!(!fences(&view_at(&group, 0)), "fence_patience_ms = {patience}");
    }
}

#[test]
fn fence_does_not_wait_in_a_cluster_with_a_promoting_hook() {
    let fences_with = |event: HookEvent| {
        let mut group = refusing(freezing(), 2);
        group.cluster_mut().definition.hooks.push(HookDefinition {
            name: "notify".into(),
            on: vec![event],
            deadline_ms: HookDefinition::DEADLINE,
            required: false,
            mha: None,
        });
        fences(&view_at(&group, 0))
    };
    assert!(fences_with(HookEvent::Promoting));
    assert!(!fences_with(HookEvent::Published));
}

#[test]
fn fence_does_not_wait_if_ssh_fails_or_the_primary_answers_again() {
    let group = refusing(freezing(), 2);
    let mut view = view_at(&group, 0);
    seen(&mut view).logins.insert(name(1), Err("no route".into()));
    assert!(fences(&view));
    let mut view = view_at(&group, 400);
    seen(&mut view).observations.insert(name(1), look(1, primary_facts(1, run(1, 9))));
    assert!(fences(&view));
}

#[test]
fn fence_begins_when_a_step_fails() {
    let mut group = refusing(freezing(), 2);
    let stop = group.steps("stop_receiver")[0];
    group.begin(stop);
    group.end(stop, failed());
    assert!(fences(&view_at(&group, 0)));
}

#[test]
fn fence_begins_when_the_old_primarys_binlog_is_needed() {
    let mut group = refusing(freezing(), 2);
    let votes = &mut group.cluster_mut().attempt.as_mut().unwrap().opening.tally.ballots;
    votes.values_mut().for_each(|vote| vote.ballot.vouched.clear());
    group.meet("stop_receiver", &run(1, 9));
    let mut view = view_at(&group, 0);
    seen(&mut view).vouched.clear();
    assert!(fences(&view));
}

#[test]
fn fence_follows_the_vip_and_the_repoint_stage_follows_the_fence() {
    let mut group = connected();
    let moves = |group: &Group| short(&next(&promoting_view(group, 350)));
    assert_eq!(moves(&group), ["run open_for_writes db2", "run take_vip db2"]);
    group.meet("open_for_writes", &run(1, 9));
    assert_eq!(moves(&group), ["run take_vip db2"]);
    let Move::Run { order } = &next(&promoting_view(&group, 350))[0] else { panic!("no step") };
    assert!(
        order.step_options.are_vips_released,
        "the old host must not be reported as a duplicate"
    );
    group.meet("take_vip", &run(1, 9));
    assert_eq!(moves(&group), ["run fence db1"]);
    group.meet("fence", &run(1, 9));
    assert!(matches!(&next(&promoting_view(&group, 350))[..], [Move::Propose { .. }]));
}

#[test]
fn vip_moves_after_the_ackers_login_and_the_fence_waits_for_the_opening() {
    let mut group = unfenced(refusing(Group::passed(), 2));
    let moves = |group: &Group| short(&next(&promoting_view(group, 350)));
    assert_eq!(moves(&group), ["run detach db2", "run follow db3"]);
    group.meet("detach", &run(1, 9));
    assert_eq!(moves(&group), ["run follow db3"]);
    ["follow", "take_vip"].into_iter().for_each(|code| group.meet(code, &run(1, 9)));
    assert_eq!(moves(&group), ["run open_for_writes db2"]);
    group.meet("open_for_writes", &run(1, 9));
    assert_eq!(moves(&group), ["run fence db1"]);
}

#[test]
fn vip_waits_for_the_opening_where_a_client_could_write_before_it() {
    let group = connected();
    let takes_vip = |facts| {
        let mut view = promoting_view(&group, 350);
        seen(&mut view).observations.insert(name(2), look(2, facts));
        short(&next(&view)).contains(&"run take_vip db2".to_owned())
    };
    let candidate = || replica_facts(2, 1, run(1, 9));
    assert!(takes_vip(candidate()));
    assert!(!takes_vip(of_mariadb(candidate())));
    assert!(!takes_vip(ServerFacts { super_read_only: false, ..candidate() }));
}

#[test]
fn slow_failover_waits_for_the_fence_from_the_start_of_that_step() {
    let group = connected();
    assert_eq!(short(&next(&promoting_view(&group, 5_000))), ["run fence db1"]);
    let moves_after = |running: u64| {
        let mut view = promoting_view(&group, 5_000);
        seen(&mut view).running.insert(group.steps("fence")[0], NOW.minus(Millis(running)));
        short(&next(&view))
    };
    assert!(moves_after(299).is_empty());
    assert_eq!(moves_after(300), ["run open_for_writes db2"]);
}

#[test]
fn next_leader_tries_the_fence_even_if_it_has_no_login_to_the_host() {
    let mut group = connected();
    ["open_for_writes", "take_vip"].into_iter().for_each(|code| group.meet(code, &run(1, 9)));
    let mut view = promoting_view(&group, 5_000);
    seen(&mut view).logins.insert(name(1), Err("no route".into()));
    assert_eq!(short(&next(&view)), ["run fence db1"]);
}
