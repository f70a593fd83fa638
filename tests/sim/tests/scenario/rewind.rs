//! The rewind of a crashed primary.

use conclave_core::{model::rewind::Rewind, state::Standing};
use conclave_sim::{ambush::Ambush, network::Node, run::Run, setup::Setup, world::World};

use super::{closed, problems};

fn healing(setup: Setup) -> Run {
    let mut setup = setup.policy(|policy| policy.heal = true).traced();
    setup.definition.servers.iter_mut().for_each(|it| it.service = Some("mysql".into()));
    let run = Run::new(&setup);
    run.world(|world| world.knows_hosts = true);
    run
}

/// Strikes the primary while it has a commit that no acker has received. Returns its place.
fn strike(run: &mut Run, blow: impl FnOnce(&mut World, usize)) -> usize {
    let ix = run.primary_ix();
    run.until(30_000, "the delay of the start", |world| world.hosts[ix].delays_start);
    run.pass(3_000);
    run.world(|world| {
        for other in (0..world.hosts.len()).filter(|other| *other != ix) {
            world.network.part(Node::Host(ix), Node::Host(other));
        }
    });
    run.pass(200);
    run.world(|world| {
        assert!(!world.servers[ix].waits.is_empty(), "no commit waits");
        blow(world, ix);
    });
    ix
}

fn kill(world: &mut World, ix: usize) {
    world.kill_server(ix);
    world.network.heal();
}

fn await_replica(run: &mut Run, ix: usize) {
    run.until(60_000, "the old primary to acknowledge", |world| world.servers[ix].is_acker());
    run.settle(10_000);
}

pub(super) fn crash(ambush: Ambush) -> Run {
    let mut run = healing(Setup::quorum());
    strike(&mut run, kill);
    run.world(|world| world.ambush = Some(ambush));
    run
}

#[test]
fn ten_kills_in_a_row_copy_nothing() {
    let mut run = healing(Setup::quorum());
    for epoch in 1..=10 {
        let old = strike(&mut run, kill);
        closed(&mut run, 10_000, epoch);
        await_replica(&mut run, old);
    }
    run.pass(2_000);
    assert!(run.world(|world| world.servers.iter().all(|it| !it.is_copy)));
    assert_eq!(problems(&run), [""; 0]);
}

#[test]
fn rebooted_and_isolated_primaries_are_rewound() {
    let mut run = healing(Setup::quorum());
    let old = strike(&mut run, World::power_off);
    closed(&mut run, 20_000, 1);
    run.world(|world| {
        world.network.heal();
        world.power_on(old);
    });
    await_replica(&mut run, old);

    let old = strike(&mut run, |world, ix| {
        (1..=3).for_each(|it| world.network.part(Node::Manager(it), Node::Host(ix)))
    });
    closed(&mut run, 30_000, 2);
    run.world(|world| world.network.heal());
    await_replica(&mut run, old);
    assert!(run.world(|world| world.servers.iter().all(|it| !it.is_copy)));
}

#[test]
fn commits_that_an_interrupted_shutdown_has_released_keep_their_rows_and_wait_for_an_operator() {
    let mut run = healing(Setup::quorum());
    let old = strike(&mut run, |world, ix| {
        world.servers[ix].shut_down();
        // The shutdown is killed before it closes the binlog, and the error log is lost.
        world.servers[ix].ends.last_mut().unwrap().1 = false;
        world.network.heal();
    });
    closed(&mut run, 10_000, 1);
    run.pass(60_000);
    let member = run.state().members[&"db1".into()].clone();
    assert!(matches!(member.way_back.rewind, Some(Rewind::Kept { .. })), "{member:?}");
    assert!(matches!(member.standing, Standing::Quarantined { saved: Some(_), .. }), "{member:?}");
    assert!(member.rejoin.is_none() && !run.world(|world| world.servers[old].is_copy));
}

#[test]
fn cluster_without_automatic_failover_lets_its_crashed_primary_start_and_cuts_nothing() {
    let mut run = healing(Setup::quorum().policy(|policy| policy.automatic = false));
    let old = strike(&mut run, kill);
    run.until(3_000, "the end of the wait", |world| !world.hosts[old].delays_start);
    assert_eq!(run.state().members[&"db1".into()].way_back.rewind, None);
}

#[test]
fn old_primary_that_a_person_has_rebuilt_numbers_no_gtid_of_its_tail_again() {
    let mut run = healing(Setup::quorum());
    let old = strike(&mut run, |world, ix| {
        world.servers[ix].cut_clients();
        world.servers[ix].shut_down();
        world.servers[ix].ends.last_mut().unwrap().1 = false;
        world.network.heal();
    });
    closed(&mut run, 10_000, 1);
    let is_quarantined = |world: &World| {
        let standing = world.state().map(|it| it.members[&"db1".into()].standing.clone());
        matches!(standing, Some(Standing::Quarantined { saved: Some(_), .. }))
    };
    run.until(60_000, "the quarantine", |world| is_quarantined(world));
    // The server has its second identity now, and a privileged session writes under it.
    let (before, primary) = (run.world(|world| world.servers[old].uuid.clone()), run.primary_ix());
    run.world(|world| _ = world.servers[old].commit(None));
    run.pass(5_000);
    run.world(|world| {
        let (executed, binlog, _) = world.servers[primary].copy();
        world.servers[old].replace_data(executed, binlog, None);
        world.start_server(old);
    });
    run.until(30_000, "a new auto.cnf", |world| world.servers[old].next_uuid.is_some());
    run.pass(1_000);
    assert!(problems(&run).contains(&"problem.awaits_restart"));
    run.world(|world| {
        world.kill_server(old);
        world.start_server(old);
    });
    await_replica(&mut run, old);
    assert_ne!(run.world(|world| world.servers[old].uuid.clone()), before);
    assert!(!problems(&run).contains(&"problem.awaits_restart"));
}

pub(super) fn adoption(ambush: Ambush) -> Run {
    let run = healing(Setup::quorum());
    run.world(|world| world.ambush = Some(ambush));
    run
}

#[test]
fn server_whose_binlog_cannot_be_read_starts_without_a_cut_and_is_rebuilt() {
    let mut run = healing(Setup::quorum());
    let old = strike(&mut run, kill);
    run.until(10_000, "the failover", |world| world.is_failing_over());
    run.world(|world| world.hosts[old].has_disk = false);
    await_replica(&mut run, old);
    assert!(run.world(|world| world.servers[old].is_copy));
}

fn crash_with_relaxed_flushing(run: &mut Run) -> usize {
    let ix = run.primary_ix();
    run.world(|world| world.servers[ix].flush_log = 0);
    run.pass(3_000);
    run.world(|world| {
        world.kill_server(ix);
        world.start_server(ix);
    });
    ix
}

#[test]
fn primary_in_doubt_hands_over_during_the_last_failover_interval() {
    let mut run = healing(Setup::quorum().policy(|policy| policy.last_failover_minutes = 480));
    let first = strike(&mut run, kill);
    await_replica(&mut run, first);
    let second = crash_with_relaxed_flushing(&mut run);
    closed(&mut run, 20_000, 2);
    assert_ne!(run.primary_ix(), second);
}

#[test]
fn primary_in_doubt_does_not_wait_for_a_failover_that_cannot_come() {
    let mut run = healing(Setup::quorum());
    run.pass(3_000);
    run.world(|world| world.power_off(2));
    crash_with_relaxed_flushing(&mut run);
    run.until(20_000, "db1 to be writable", |world| !world.servers[0].read_only);
    assert!(problems(&run).contains(&"problem.rows_may_be_lost"));
}
