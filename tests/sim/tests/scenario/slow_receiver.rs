//! A replica whose receiver is seconds behind neither hides a dead primary nor exposes a living one.

use conclave_core::model::Outcome;
use conclave_sim::{network::Node, run::Run, setup::Setup, world::World};

use super::{closed, cut_managers_from, outcomes};

/// The transactions that db3 has not received.
fn backlog(world: &World) -> usize {
    let read = world.servers[2].link.as_ref().map_or(0, |link| link.read);
    world.servers[0].binlog.len().saturating_sub(read)
}

/// db3 needs ten seconds for the transactions in its socket.
fn lagging(seed: u64) -> Run {
    let setup = Setup { write_every_us: 10_000, ..Setup::quorum().aged().seed(seed).traced() };
    let mut run = Run::new(&setup);
    run.pass(5_000);
    run.world(|world| {
        let config = &mut world.servers[2].config;
        (config.receive_delay, config.has_large_socket_buffer) = (50_000, true);
    });
    run.until(20_000, "a backlog", |world| backlog(world) > 200);
    run
}

fn recover(run: &Run) {
    run.world(|world| {
        let config = &mut world.servers[2].config;
        (config.receive_delay, config.has_large_socket_buffer) = (0, false);
        world.network.heal();
    });
}

#[test]
fn replica_that_reads_a_dead_connection_delays_neither_the_vote_nor_the_choice() {
    for seed in 0..5 {
        let mut run = lagging(seed);
        run.world(|world| world.kill_server(0));
        run.until(1_000, "the point of no return", |world| world.primary() == 1);
        recover(&run);
        closed(&mut run, 10_000, 1);
        assert!(matches!(outcomes(&run)[..], [Some(Outcome::Promoted { .. })]), "seed {seed}");
        run.world(|world| world.unmask(0));
        run.settle(30_000);
    }
}

#[test]
fn primary_that_only_the_managers_have_lost_is_protected_also_by_a_slow_replica_alone() {
    for is_alone in [false, true] {
        let mut run = lagging(1);
        if is_alone {
            run.world(|world| world.network.part(Node::Host(0), Node::Host(1)));
            run.pass(5_000);
        }
        cut_managers_from(&run, 0);
        run.pass(6_000);
        assert_eq!(run.state().epoch.0, 0, "alone: {is_alone}");
        recover(&run);
        run.settle(30_000);
    }
}
