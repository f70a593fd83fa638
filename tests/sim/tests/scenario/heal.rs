//! The policy `heal`.

use conclave_core::state::Standing;
use conclave_sim::{network::Node, run::Run, setup::Setup, world::World};

use super::{closed, problems, refusals};

fn healing() -> Run {
    Run::new(&Setup::quorum().policy(|policy| policy.heal = true).traced())
}

/// Ends the primary while it has a commit that no replica has received. Returns its place.
fn end_with_a_waiting_commit(run: &mut Run, end: fn(&mut World, usize)) -> usize {
    run.pass(3_000);
    let ix = run.primary_ix();
    run.world(|world| {
        for other in (0..3).filter(|other| *other != ix) {
            world.network.part(Node::Host(ix), Node::Host(other));
        }
    });
    run.pass(200);
    run.world(|world| {
        assert!(!world.servers[ix].waits.is_empty(), "no commit waits");
        end(world, ix);
        world.network.heal();
    });
    ix
}

#[test]
fn twenty_kills_in_a_row_need_no_operator() {
    let mut run = healing();
    for epoch in 1..=20 {
        let old = end_with_a_waiting_commit(&mut run, World::kill_server);
        closed(&mut run, 10_000, epoch);
        run.until(60_000, "the old primary to acknowledge", |world| world.servers[old].is_acker());
        run.settle(10_000);
    }
    run.pass(2_000);
    assert_eq!((problems(&run), refusals(&run)), (vec![], vec!["gate.not_down"]));
}

#[test]
fn commit_that_a_shutdown_released_on_a_silent_host_waits_for_an_operator() {
    let mut run = healing();
    let old = end_with_a_waiting_commit(&mut run, |world, ix| {
        world.hosts[ix].has_ssh = false;
        world.shut_down_server(ix);
    });
    closed(&mut run, 10_000, 1);
    run.world(|world| world.hosts[old].has_ssh = true);
    run.pass(60_000);
    let member = run.state().members[&"db1".into()].clone();
    assert!(matches!(member.standing, Standing::Quarantined { saved: Some(_), .. }), "{member:?}");
    assert!(member.rejoin.is_none() && !run.world(|world| world.servers[old].is_copy));
}

#[test]
fn healing_keeps_the_old_data_and_waits_without_room_for_it() {
    let mut run = healing();
    run.world(|world| world.hosts[0].shelf.is_full = true);
    let old = end_with_a_waiting_commit(&mut run, World::kill_server);
    closed(&mut run, 10_000, 1);
    run.pass(30_000);
    assert!(problems(&run).contains(&"problem.unhealed"), "{:?}", problems(&run));
    let rows = run.world(|world| {
        assert!(!world.servers[old].is_copy);
        world.hosts[old].shelf.is_full = false;
        world.rows(old)
    });
    run.until(90_000, "the old primary to acknowledge", |world| world.servers[old].is_acker());
    run.world(|world| assert_eq!(world.hosts[old].shelf.kept[0].rows, rows));
}

#[test]
fn server_that_does_not_start_on_its_copy_runs_on_its_old_data_again() {
    let mut run = healing();
    run.world(|world| world.hosts[0].shelf.spoils_copies = true);
    let old = end_with_a_waiting_commit(&mut run, World::kill_server);
    closed(&mut run, 10_000, 1);
    run.until(60_000, "the swap back", |world| world.hosts[old].shelf.has_failed_copy);
    run.pass(10_000);
    let member = run.state().members[&"db1".into()].clone();
    let Standing::Quarantined { errant, .. } = member.standing else { panic!("{member:?}") };
    run.world(|world| {
        assert!(world.servers[old].is_running && errant.is_subset(&world.servers[old].executed()));
        let shelf = &mut world.hosts[old].shelf;
        (shelf.spoils_copies, shelf.has_failed_copy) = (false, false);
    });
    run.until(90_000, "the old primary to acknowledge", |world| world.servers[old].is_acker());
}
