//! Failovers and switchovers while two quarantined servers hold the same errant transactions.

use conclave_core::{
    model::{Mode, Outcome, Switchover},
    state::Standing,
};
use conclave_sim::{network::Node, run::Run, setup::Setup};

use super::{closed, outcomes};

/// Only db5 receives the last writes of db1. Both hosts miss the failover, return, and are quarantined.
fn two_quarantined() -> Run {
    let mut run = Run::new(&Setup::new(Mode::BestEffort, 5, 0).traced());
    run.pass(3_000);
    run.world(|world| (1..4).for_each(|ix| world.network.part(Node::Host(0), Node::Host(ix))));
    run.pass(200);
    run.world(|world| [0, 4].into_iter().for_each(|ix| world.power_off(ix)));
    closed(&mut run, 60_000, 1);
    run.pass(5_000);
    run.world(|world| {
        world.network.heal();
        [0, 4].into_iter().for_each(|ix| world.power_on(ix));
    });
    run.until(60_000, "db1 and db5 to be quarantined", |world| {
        let standings = world.state().into_iter().flat_map(|state| state.members.into_values());
        standings.filter(|it| matches!(it.standing, Standing::Quarantined { .. })).count() == 2
    });
    run.settle(30_000);
    run
}

fn promotes_without_the_errant_transactions(mut run: Run) {
    closed(&mut run, 60_000, 2);
    assert!(matches!(outcomes(&run)[1], Some(Outcome::Promoted { .. })), "{:?}", outcomes(&run));
    let primary = run.primary_ix();
    run.world(|world| {
        assert!(!world.servers[0].executed().is_subset(&world.servers[primary].executed()));
    });
    run.check();
}

#[test]
fn failover_does_not_wait_for_transactions_that_only_quarantined_servers_have() {
    let run = two_quarantined();
    let primary = run.primary_ix();
    run.world(|world| world.kill_server(primary));
    promotes_without_the_errant_transactions(run);
}

#[test]
fn switchover_does_not_wait_for_transactions_that_only_quarantined_servers_have() {
    let mut run = two_quarantined();
    let plan = Switchover {
        deadline_ms: Switchover::DEADLINE,
        leaves_old: false,
        cuts: false,
        long_s: None,
    };
    run.submit("ann", |request| request.switchover = Some(plan));
    promotes_without_the_errant_transactions(run);
}
