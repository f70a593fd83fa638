//! A network outage ends while the managers still vote the primary down.

use conclave_core::model::{Mode, Outcome};
use conclave_sim::{run::Run, setup::Setup};

use super::{closed, isolate, outcomes};

/// Isolates the first `hosts` database hosts for `outage_ms`, during which no failover is possible.
fn outage(setup: Setup, hosts: usize, outage_ms: u64) -> Run {
    let mut run = Run::new(&setup.aged().traced());
    run.world(|world| world.knows_hosts = true);
    run.pass(5_000);
    (0..hosts).for_each(|ix| isolate(&run, ix));
    run.pass(outage_ms);
    assert!(outcomes(&run).is_empty(), "{:?}", outcomes(&run));
    run
}

fn assert_primary_stays(mut run: Run, outage_ms: u64) {
    run.world(|world| world.network.heal());
    run.pass(10_000);
    assert!(outcomes(&run).is_empty(), "after {outage_ms} ms: {:?}", outcomes(&run));
    assert!(run.world(|world| world.servers[0].is_writable()), "after {outage_ms} ms");
}

#[test]
fn running_primary_is_not_replaced_when_its_host_becomes_reachable_again() {
    for outage_ms in (10_000..12_000).step_by(130) {
        assert_primary_stays(outage(Setup::new(Mode::Fenced, 3, 0), 1, outage_ms), outage_ms);
    }
}

#[test]
fn running_primary_is_not_replaced_when_all_servers_become_reachable_again() {
    for outage_ms in (10_000..12_000).step_by(130) {
        let run = outage(Setup::quorum(), 3, outage_ms);
        // Without new logins to the hosts, only the regained servers can make the leader wait.
        run.world(|world| world.knows_hosts = false);
        assert_primary_stays(run, outage_ms);
    }
}

#[test]
fn dead_primary_is_replaced_when_its_host_becomes_reachable_again() {
    let mut run = outage(Setup::new(Mode::Fenced, 3, 0), 1, 10_000);
    run.world(|world| {
        world.kill_server(0);
        world.network.heal();
    });
    closed(&mut run, 5_000, 1);
    assert!(matches!(outcomes(&run)[..], [Some(Outcome::Promoted { .. })]), "{:?}", outcomes(&run));
}
