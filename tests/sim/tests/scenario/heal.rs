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
fn commit_that_a_shutdown_released_waits_for_an_operator() {
    let mut run = healing();
    let old = end_with_a_waiting_commit(&mut run, World::shut_down_server);
    closed(&mut run, 10_000, 1);
    run.pass(60_000);
    let member = run.state().members[&"db1".into()].clone();
    assert!(matches!(member.standing, Standing::Quarantined { saved: Some(_), .. }), "{member:?}");
    assert!(member.rejoin.is_none() && !run.world(|world| world.servers[old].is_copy));
}
