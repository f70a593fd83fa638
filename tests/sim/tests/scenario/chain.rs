//! db5 replicates from db4, and db4 from db3.

use conclave_core::model::{Mode, Outcome, Switchover};
use conclave_sim::{
    random::{self, Kind},
    run::Run,
    setup::Setup,
};

use super::{closed, cut_managers_from, outcomes, problems, refusals};

fn chained(mode: Mode) -> Run {
    let mut run = Run::new(&Setup::new(mode, 5, 1).chained().aged().traced());
    run.pass(6_000);
    assert_eq!(problems(&run), [""; 0]);
    run
}

/// The number of each server's source, or 0.
fn sources(run: &Run) -> Vec<usize> {
    run.world(|world| {
        let number = |address| world.servers.iter().position(|it| it.address == address);
        let links = world.servers.iter().map(|it| it.link.as_ref());
        links
            .map(|link| link.and_then(|it| number(it.source.clone())).map_or(0, |ix| ix + 1))
            .collect()
    })
}

#[test]
fn replicas_of_a_dead_relay_are_moved_and_come_back_with_it() {
    let mut run = chained(Mode::Quorum);
    run.world(|world| world.power_off(3));
    run.settle(10_000);
    run.pass(1_000);
    assert_eq!(sources(&run)[4], 3);
    assert!(problems(&run).contains(&"problem.relay_bypassed"));
    run.world(|world| world.power_on(3));
    run.settle(20_000);
    assert_eq!(sources(&run), [0, 1, 1, 3, 4]);
}

#[test]
fn failover_keeps_the_chain() {
    let mut run = chained(Mode::Quorum);
    run.world(|world| world.kill_server(0));
    closed(&mut run, 5_000, 1);
    assert_eq!((&*run.primary(), &sources(&run)[3..]), ("db2", &[3, 4][..]));
    assert_eq!(outcomes(&run), [Some(Outcome::Promoted { left_behind: [].into() })]);
    run.settle(5_000);
}

#[test]
fn switchover_to_each_server_of_the_chain_and_back_keeps_the_declared_sources() {
    let mut run = chained(Mode::Quorum);
    let plan = Switchover {
        deadline_ms: Switchover::DEADLINE,
        leaves_old: false,
        cuts: false,
        long_s: None,
    };
    for (epoch, to) in (1..).zip(["db2", "db5", "db3", "db4", "db1"]) {
        run.submit("ann", |request| {
            (request.wanted, request.switchover) = (Some(to.into()), Some(plan.clone()))
        });
        closed(&mut run, 10_000, epoch);
        assert_eq!(outcomes(&run).pop(), Some(Some(Outcome::Promoted { left_behind: [].into() })));
        assert_eq!(run.primary(), to);
        run.settle(20_000);
        run.pass(1_000);
    }
    assert_eq!(sources(&run), [0, 1, 1, 3, 4]);
}

#[test]
fn replica_of_a_relay_is_no_witness_of_the_primary_s_death() {
    let mut run = chained(Mode::BestEffort);
    (0..3).for_each(|ix| cut_managers_from(&run, ix));
    run.pass(10_000);
    assert_eq!(run.state().epoch.0, 0);
    assert!(refusals(&run).contains(&"gate.no_replica_reached"), "{:?}", refusals(&run));
}

#[test]
fn undone_failover_restarts_the_receivers_in_the_chain() {
    let mut run = chained(Mode::Quorum);
    run.world(|world| {
        world.hosts[0].has_ssh = false;
        world.hang_server(0);
    });
    run.until(10_000, "a failover", |world| world.is_failing_over());
    run.world(|world| (1..3).for_each(|ix| world.hang_server(ix)));
    run.until(5_000, "db5 to be stopped", |world| {
        world.servers[4].link.as_ref().is_some_and(|link| link.wire.is_none())
    });
    run.world(|world| world.resume_server(0));
    run.until(60_000, "the undo", |world| {
        world.state().and_then(|it| it.attempt).is_none_or(|it| it.stage.code() == "undo")
    });
    run.world(|world| (1..3).for_each(|ix| world.resume_server(ix)));
    closed(&mut run, 60_000, 1);
    assert!(matches!(outcomes(&run)[..], [Some(Outcome::Aborted { .. })]), "{:?}", outcomes(&run));
    run.settle(10_000);
}

#[test]
fn seeds_of_random_faults_with_a_chain_and_healing_come_right() {
    for seed in 0..12 {
        assert_eq!(random::play(seed, Kind::Chained, false).0.violations, [""; 0], "seed {seed}");
    }
}
