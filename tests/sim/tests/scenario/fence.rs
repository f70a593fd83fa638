//! The fence ladder of mode `fenced`: what it leaves behind, and what stands in where ssh does not help.

use conclave_core::{
    model::{Actor, Discard, Epoch, GtidSet, Mode, Outcome, Rejoin},
    state::Command,
};
use conclave_sim::{network::Node, run::Run, setup::Setup};

use super::{closed, outcomes};

fn fenced() -> Run {
    let mut run = Run::new(&Setup::new(Mode::Fenced, 3, 0).aged().traced());
    run.pass(5_000);
    run
}

#[test]
fn fenced_primary_stays_down_over_a_restart_of_its_host_until_an_operator_wants_it_back() {
    let mut run = fenced();
    run.world(|world| world.servers[0].boots_read_only = false);
    run.world(|world| world.kill_server(0));
    closed(&mut run, 5_000, 1);
    run.world(|world| world.power_off(0));
    run.pass(1_000);
    run.world(|world| world.power_on(0));
    run.pass(5_000);
    assert!(!run.world(|world| world.servers[0].is_running), "it would take writes");
    run.world(|world| world.servers[0].boots_read_only = true);
    let extra = GtidSet::empty();
    let rejoin =
        Rejoin { actor: Actor::Group, discard: Discard::Nothing, extra, is_started: false };
    let (cluster, epoch) = ("app1".into(), Epoch(1));
    let request = Command::Rejoin { cluster, epoch, server: "db1".into(), rejoin };
    run.operate(request).expect("it is agreed on");
    run.until(10_000, "it to be started", |world| world.servers[0].is_running);
    run.settle(30_000);
}

/// A majority of the managers and all replicas are cut off from the primary; who is left reaches its
/// mysqld, and nobody logs in to its host.
fn reached_by_one(run: &mut Run) {
    if run.leader() != 1 {
        run.ctx.let_lead(run.leader(), 1);
        run.pass(3_000);
    }
    run.world(|world| {
        world.hosts[0].has_ssh = false;
        world.hosts[0].vips.clear();
        for other in [Node::Manager(2), Node::Manager(3), Node::Host(1), Node::Host(2)] {
            world.network.part(other, Node::Host(0));
        }
    });
}

#[test]
fn primary_that_one_manager_reaches_over_sql_alone_is_closed_and_replaced() {
    let mut run = fenced();
    run.world(|world| world.servers[0].boots_read_only = false);
    reached_by_one(&mut run);
    closed(&mut run, 60_000, 1);
    assert!(matches!(outcomes(&run)[..], [Some(Outcome::Promoted { .. })]), "{:?}", outcomes(&run));
    run.world(|world| {
        let old = &world.servers[0];
        assert!(old.is_running && old.super_read_only, "it runs, closed");
        world.kill_server(0);
        world.start_server(0);
    });
    run.pass(5_000);
    run.world(|world| {
        assert!(world.servers[0].super_read_only, "it has started as it was told to");
        world.network.heal();
        world.hosts[0].has_ssh = true;
    });
    run.settle(60_000);
}

#[test]
fn primary_that_was_closed_over_sql_is_opened_again_if_a_majority_reaches_it_before_the_election() {
    let mut run = fenced();
    reached_by_one(&mut run);
    run.until(60_000, "db1 to be closed", |world| world.servers[0].super_read_only);
    run.world(|world| world.network.heal());
    closed(&mut run, 20_000, 1);
    run.world(|world| world.hosts[0].has_ssh = true);
    run.settle(60_000);
    let is_undone = matches!(outcomes(&run)[..], [Some(Outcome::Aborted { .. })]);
    assert!(is_undone && run.primary() == "db1", "{:?}", outcomes(&run));
}
