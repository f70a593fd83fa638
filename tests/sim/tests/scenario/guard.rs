//! Leases in mode `fenced`: an isolated primary is closed by its own guard, and never early or late.

use conclave_core::model::{Mode, Outcome};
use conclave_sim::{network::Node, run::Run, setup::Setup};

use super::{closed, outcomes};

fn guarded() -> Run {
    let mut run = Run::new(&Setup::new(Mode::Fenced, 3, 0).aged().traced());
    run.world(|world| world.guard_all());
    run.pass(5_000);
    run
}

/// db1's host reaches nobody but its clients.
fn isolate(run: &mut Run) {
    run.world(|world| {
        let managers = (1..=3).map(Node::Manager);
        for other in managers.chain([Node::Host(1), Node::Host(2)]) {
            world.network.part(other, Node::Host(0));
        }
    });
}

fn is_closed(run: &Run) -> bool {
    run.world(|world| world.servers[0].super_read_only)
}

#[test]
fn isolated_primary_is_replaced_once_its_lease_is_over_and_comes_back() {
    let mut run = guarded();
    isolate(&mut run);
    closed(&mut run, 60_000, 1);
    assert!(matches!(outcomes(&run)[..], [Some(Outcome::Promoted { .. })]), "{:?}", outcomes(&run));
    assert!(is_closed(&run));
    run.world(|world| world.network.heal());
    run.settle(60_000);
}

#[test]
fn primary_that_the_managers_alone_are_cut_from_is_replaced_only_once_it_has_closed_itself() {
    let mut run = guarded();
    run.world(|world| {
        (1..=3).for_each(|id| world.network.part(Node::Manager(id), Node::Host(0)));
    });
    closed(&mut run, 60_000, 1);
    assert!(matches!(outcomes(&run)[..], [Some(Outcome::Promoted { .. })]), "{:?}", outcomes(&run));
    run.world(|world| world.network.heal());
    run.settle(60_000);
}

#[test]
fn isolated_primary_whose_guard_is_killed_or_which_hangs_is_reset_or_killed_in_time() {
    for hangs in [true, false] {
        let mut run = guarded();
        isolate(&mut run);
        run.pass(1_500);
        run.world(|world| if hangs { world.hang_server(0) } else { world.kill_guard(0) });
        closed(&mut run, 60_000, 1);
        run.world(|world| world.resume_server(0));
        run.pass(1_000);
        run.check();
    }
}

#[test]
fn leader_that_is_lost_after_it_granted_a_lease_leaves_a_successor_that_waits_for_its_end() {
    let mut run = guarded();
    let leader = run.leader();
    isolate(&mut run);
    // It hangs, too: its guard cannot close it, and takes its time until it kills it.
    run.world(|world| {
        world.hang_server(0);
        world.kill_manager(leader);
    });
    closed(&mut run, 60_000, 1);
    run.check();
    assert!(!run.world(|world| world.servers[0].is_running));
}

#[test]
fn primary_that_was_closed_while_no_majority_led_is_opened_again() {
    let mut run = guarded();
    run.world(|world| {
        for (one, other) in [(1, 2), (2, 3), (1, 3)] {
            world.network.part(Node::Manager(one), Node::Manager(other));
        }
    });
    run.until(10_000, "db1 to be closed", |world| world.servers[0].super_read_only);
    run.world(|world| world.network.heal());
    run.settle(30_000);
    assert_eq!(run.primary(), "db1");
}

#[test]
fn hung_primary_is_killed_by_its_guard_once_it_is_told_that_it_is_being_replaced() {
    let mut run = guarded();
    run.world(|world| {
        world.hosts[0].has_ssh = false;
        world.hang_server(0);
    });
    closed(&mut run, 60_000, 1);
    run.check();
    run.world(|world| assert!(!world.servers[0].is_running && world.hosts[0].is_up));
    let state = run.state();
    let attempt = state.last_closed().expect("it is closed");
    assert!(attempt.lapsed.contains(&"db1".into()), "its guard has said so");
}

/// The managers count on the lease that is on record.
#[test]
fn guard_that_is_started_again_and_told_of_a_longer_lease_closes_its_server_as_early_as_before() {
    let mut run = guarded();
    run.world(|world| world.restart_guard(0));
    run.pass(2_000);
    isolate(&mut run);
    closed(&mut run, 60_000, 1);
    run.check();
    assert!(matches!(outcomes(&run)[..], [Some(Outcome::Promoted { .. })]), "{:?}", outcomes(&run));
    assert!(is_closed(&run));
}

#[test]
fn server_whose_guard_has_stopped_in_order_is_neither_closed_nor_replaced_when_it_is_isolated() {
    let mut run = guarded();
    run.world(|world| world.stop_guard(0));
    run.pass(700);
    isolate(&mut run);
    run.pass(30_000);
    run.check();
    let outcomes = outcomes(&run);
    let is_undone = |it: &Option<Outcome>| matches!(it, None | Some(Outcome::Aborted { .. }));
    assert!(!is_closed(&run) && outcomes.iter().all(is_undone), "{outcomes:?}");
}

/// Each guard process dies before it has waited for the managers' answer, so none makes the server read-only.
#[test]
fn isolated_primary_whose_guard_dies_after_each_start_is_reset_before_its_lease_ends() {
    let mut run = guarded();
    isolate(&mut run);
    while run.world(|world| world.hosts[0].is_up) && run.primary() == "db1" {
        run.world(|world| world.restart_guard_after(0, 100, 101));
        run.pass(400);
    }
    closed(&mut run, 60_000, 1);
    run.check();
}
