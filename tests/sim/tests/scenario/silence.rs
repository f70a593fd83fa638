//! Silence as evidence: the adaptive deadline for a primary, and managers that do not vote.

use conclave_sim::{network::Node, run::Run, setup::Setup, world::World};

use super::{closed, cut_managers_from};

/// The managers have timed enough pings.
fn adaptive(seed: u64, writers: u32) -> Run {
    let mut setup = Setup { writers, ..Setup::quorum().aged().seed(seed).traced() };
    setup.definition.policy.adaptive_silence = true;
    let mut run = Run::new(&setup);
    run.pass(3_000 + seed * 130);
    run
}

#[test]
fn host_loss_opens_an_attempt_well_before_silence_ms() {
    for seed in 1..=4 {
        let mut run = adaptive(seed, 2);
        run.world(|world| world.power_off(0));
        run.until(1_500, "an attempt", |world| world.state().is_some_and(|it| it.epoch.0 == 1));
        closed(&mut run, 4_000, 1);
        run.settle(10_000);
    }
}

#[test]
fn primary_that_pauses_for_half_a_second_is_left_alone_with_and_without_writes() {
    for (seed, writers) in (1..=4).flat_map(|seed| [(seed, 0), (seed, 2)]) {
        let mut run = adaptive(seed, writers);
        run.world(|world| world.hang_server(0));
        run.pass(500);
        run.world(|world| world.resume_server(0));
        run.pass(2_000);
        assert_eq!(run.state().epoch.0, 0, "seed {seed}, {writers} writers");
        run.settle(5_000);
    }
}

#[test]
fn heartbeats_alone_protect_an_idle_primary_that_no_manager_reaches() {
    let mut run = adaptive(1, 0);
    cut_managers_from(&run, 0);
    run.pass(10_000);
    assert_eq!(run.state().epoch.0, 0);
    run.world(|world| world.network.heal());
    run.settle(5_000);
}

#[test]
fn failed_pings_of_the_old_primary_do_not_count_against_the_new_one() {
    // Every manager's pings fail long before the attempt.
    let mut run = Run::new(&Setup::quorum().policy(|policy| policy.refusals = 100).traced());
    run.pass(3_000);
    let follower = run.leader() % 3 + 1;
    run.world(|world| {
        world.network.part(Node::Manager(follower), Node::Host(1));
        world.kill_server(0);
    });
    run.until(30_000, "an attempt", |world| world.state().is_some_and(|it| it.epoch.0 == 1));
    let opened = run.executor.sim().now();
    let since =
        |world: &World| world.managers[&follower].suspects_since(&world.cluster, &"db2".into());
    run.until(10_000, "a failed ping of db2", |world| since(world).is_some());
    assert!(run.world(|world| since(world)) >= Some(opened - 10_000));
    run.world(|world| world.network.heal());
    run.settle(10_000);
}

#[test]
fn leader_waits_for_the_votes_of_managers_that_are_silent_for_a_moment() {
    let mut run = Run::new(&Setup::quorum().traced());
    run.pass(3_000);
    let leader = run.leader();
    run.world(|world| {
        for other in (1..=3).filter(|other| *other != leader) {
            world.network.part(Node::Manager(leader), Node::Manager(other));
        }
        world.kill_server(0);
    });
    // The leader's own vote is ready, and it has not yet lost its lead.
    run.pass(280);
    run.world(|world| world.network.heal());
    closed(&mut run, 10_000, 1);
    let state = run.state();
    let tally = &state.last_closed().expect("an attempt").opening.tally;
    assert!(tally.ballots.len() >= 2, "{tally:?}");
    run.settle(10_000);
}
