//! A leader that does not reach what must be acted on, where another manager does.

use conclave_core::model::{Mode, Outcome, Route};
use conclave_sim::{
    ambush::{Ambush, Blow, Moment},
    network::Node,
    run::Run,
    setup::Setup,
};

use super::closed;

/// Cuts a manager from a host, both ways.
fn cut(run: &Run, manager: u64, ix: usize) {
    run.world(|world| world.network.part(Node::Manager(manager), Node::Host(ix)));
}

#[test]
fn leader_cut_off_from_a_replica_lets_another_replace_the_dead_primary() {
    for seed in 0..5 {
        let mut run = Run::new(&Setup::quorum().seed(seed).aged().traced());
        run.pass(5_000);
        let leader = run.leader();
        cut(&run, leader, 2);
        run.pass(3_000);
        assert_eq!(run.leader(), leader, "seed {seed}: nothing has waited for db3 yet");
        run.world(|world| world.kill_server(0));
        closed(&mut run, 6_000, 1);
        assert!(matches!(super::outcomes(&run)[..], [Some(Outcome::Promoted { .. })]));
        assert_ne!(run.leader(), leader, "seed {seed}: whoever reaches db3 leads");
        run.world(|world| {
            world.network.heal();
            world.unmask(0);
        });
        run.settle(30_000);
    }
}

#[test]
fn leader_without_a_way_to_the_dead_primarys_host_lets_another_fence_it() {
    let mut run = Run::new(&Setup::new(Mode::Fenced, 3, 0).aged().traced());
    run.world(|world| world.knows_hosts = true);
    run.pass(5_000);
    let leader = run.leader();
    cut(&run, leader, 0);
    run.pass(3_000);
    run.world(|world| world.kill_server(0));
    closed(&mut run, 8_000, 1);
    assert!(matches!(super::outcomes(&run)[..], [Some(Outcome::Promoted { .. })]));
    assert_ne!(run.leader(), leader);
    run.world(|world| {
        world.network.heal();
        world.unmask(0);
    });
    run.settle(30_000);
}

/// The point of no return is passed, and nobody else may be promoted any more.
#[test]
fn leader_that_loses_its_way_to_the_candidate_in_the_middle_lets_another_finish() {
    for step in ["detach", "open_for_writes"] {
        let mut run = Run::new(&Setup::quorum().aged().prefer(1).traced());
        run.pass(5_000);
        run.world(|world| {
            // Long enough to be quicker than it, and not for a stall.
            let (moment, blow) = (Moment::BeforeCommit, Blow::Stall(60_000));
            world.ambush = Some(Ambush { step: Some(step), moment, skip: 0, blow });
            world.kill_server(0);
        });
        run.until(5_000, step, |world| world.ambush.is_none());
        let leader = run.leader();
        cut(&run, leader, 1);
        closed(&mut run, 12_000, 1);
        assert!(matches!(super::outcomes(&run)[..], [Some(Outcome::Promoted { .. })]), "{step}");
        assert_eq!(run.primary(), "db2", "{step}");
        assert_ne!(run.leader(), leader, "{step}");
        run.world(|world| {
            world.network.heal();
            world.unmask(0);
        });
        run.settle(30_000);
    }
}

#[test]
fn leader_cut_off_from_a_server_for_long_hands_over_once_and_the_next_one_stays() {
    let mut run = Run::new(&Setup::quorum().aged().traced());
    run.pass(5_000);
    let (first, elections) = (run.leader(), run.world(|world| world.consensus.elections));
    cut(&run, first, 0);
    run.pass(30_000);
    let next = run.leader();
    assert_ne!(next, first);
    assert_eq!(run.world(|world| world.consensus.elections), elections + 1);
    // It lacks as much as the first one now, and there is nobody to gain by.
    cut(&run, next, 1);
    cut(&run, 6 - first - next, 2);
    run.pass(60_000);
    assert_eq!(run.leader(), next);
    // Not even for a while: leadership that went to and fro may end where it was.
    assert_eq!(run.world(|world| world.consensus.elections), elections + 1);
    assert_eq!(run.state().epoch.0, 0, "the primary was well all the time");
    run.world(|world| world.network.heal());
    run.settle(10_000);
}

#[test]
fn leader_stays_where_nobody_reaches_more_than_it_does() {
    let mut run = Run::new(&Setup::quorum().aged().traced());
    run.pass(5_000);
    let leader = run.leader();
    run.world(|world| {
        world.power_off(2);
        world.kill_server(0);
    });
    run.pass(60_000);
    assert_eq!(run.leader(), leader);
    let lost = run.world(|world| {
        let seen = &world.managers[&leader].view.clusters[&world.cluster];
        seen.lost.contains_key(&Route::Server("db3".into()))
    });
    assert!(lost);
    run.world(|world| {
        world.power_on(2);
        (0..3).for_each(|ix| world.unmask(ix));
    });
    run.settle(60_000);
}
