//! The writer VIP during a failover in `quorum` mode.

use conclave_core::model::Mode;
use conclave_sim::{network::Node, run::Run, setup::Setup, world::World};

use super::closed;

fn healthy(servers: usize) -> Run {
    let mut run = Run::new(&Setup::new(Mode::Quorum, servers, 1).aged().traced());
    run.pass(5_000);
    run
}

fn has_old_host_dropped_it(world: &World) -> bool {
    world.hosts[0].vips.is_empty()
}

/// Checks every millisecond, because the steps of a failover follow each other closely.
fn the_moment(run: &mut Run, what: &str, is_so: impl Fn(&World) -> bool) {
    let has_come = (0..5_000).any(|_| {
        run.pass(1);
        run.world(|world| is_so(world))
    });
    assert!(has_come, "waited for {what}");
}

fn until_vip_leaves_db1(run: &mut Run) {
    the_moment(run, "the VIP to move", |world| world.answers_at_writer(Node::Client) != Some(0));
}

#[test]
fn host_of_a_killed_primary_keeps_the_vip_until_the_new_primary_has_it() {
    let mut run = healthy(3);
    run.world(|world| world.kill_server(0));
    until_vip_leaves_db1(&mut run);
    let holder = run.world(|world| world.answers_at_writer(Node::Client));
    assert_eq!(holder, Some(run.primary_ix()));
    closed(&mut run, 5_000, 1);
    assert!(run.world(|world| has_old_host_dropped_it(world)));
}

#[test]
fn next_leader_fences_the_old_primary_if_the_leader_dies_while_two_hosts_have_the_vip() {
    let mut run = healthy(3);
    let leader = run.leader();
    run.world(|world| world.kill_server(0));
    until_vip_leaves_db1(&mut run);
    assert!(!run.world(|world| has_old_host_dropped_it(world)));
    run.world(|world| world.kill_manager(leader));
    closed(&mut run, 10_000, 1);
    assert!(run.world(|world| has_old_host_dropped_it(world)));
}

#[test]
fn hanging_primary_is_fenced_before_the_new_primary_is_writable() {
    let mut run = healthy(3);
    run.world(|world| world.hang_server(0));
    let is_replaced = |world: &World| world.servers[1..].iter().any(|it| !it.super_read_only);
    run.until(10_000, "a new primary", is_replaced);
    assert!(run.world(|world| !world.servers[0].is_running && has_old_host_dropped_it(world)));
    closed(&mut run, 5_000, 1);
}

#[test]
fn old_host_drops_the_vip_if_the_leader_and_the_candidate_die_before_the_fence() {
    let mut run = healthy(5);
    let leader = run.leader();
    run.world(|world| world.kill_server(0));
    the_moment(&mut run, "the point of no return", |world| world.primary() != 0);
    run.world(|world| {
        world.kill_manager(leader);
        world.kill_server(world.primary());
    });
    let is_promoted = |world: &World| world.epoch() > 1 && !world.is_failing_over();
    run.until(60_000, "the second failover", is_promoted);
    assert!(run.world(|world| has_old_host_dropped_it(world)));
    assert_eq!(run.world(|world| world.answers_at_writer(Node::Client)), Some(run.primary_ix()));
}
