//! Publishers get each new primary, never a stale one, and hold nothing up.

use conclave_core::model::{Millis, Outcome, StepKind, StepRecord, Switchover};
use conclave_sim::{
    ambush::{Ambush, Blow, Moment},
    publisher::Condition,
    run::Run,
    setup::Setup,
    world::World,
};

use super::{closed, outcomes, problems};

const ALL: [&str; 3] = ["consul", "proxysql@a", "proxysql@b"];

fn published() -> Run {
    let mut run = Run::new(&Setup::quorum().published().traced());
    run.pass(3_000);
    assert!(run.world(|world| all_hold(world, "db1")));
    run
}

fn all_hold(world: &World, primary: &str) -> bool {
    ALL.iter().all(|name| world.stores[*name].primary() == Some(primary))
}

fn steps(run: &Run, code: &str) -> Vec<StepRecord> {
    let steps = run.state().last_closed().unwrap().steps.clone();
    steps.into_iter().filter(|step| step.goal.code() == code).collect()
}

fn switch(run: &mut Run, deadline_ms: Millis) {
    let plan = Switchover { deadline_ms, leaves_old: false, cuts: false, long_s: None };
    run.submit("ann", |request| {
        (request.wanted, request.switchover) = (Some("db2".into()), Some(plan))
    });
}

#[test]
fn failover_publishes_the_open_primary_in_a_step_and_keeps_readers_on_replicas() {
    let mut run = published();
    run.world(|world| world.kill_server(0));
    closed(&mut run, 5_000, 1);
    run.pass(3_000);
    assert!(steps(&run, "publish").iter().map(|step| step.met().is_some()).eq([true; 3]));
    let writes = run.world(|world| world.store("consul").writes.clone());
    let readers =
        |at: usize| Vec::from_iter(writes[at].listing.readers.iter().map(|it| it.name.as_str()));
    assert_eq!((writes.len(), readers(0), readers(1)), (2, vec!["db2", "db3"], vec!["db3"]));
    assert!(run.world(|world| all_hold(world, "db2")));
    assert!(!problems(&run).contains(&"problem.publisher_drift"));
    run.world(|world| world.kill_server(2));
    run.until(5_000, "the primary to take the reads", |world| {
        world.stores["consul"].readers() == "db2"
    });
    run.check();
}

#[test]
fn broken_publisher_is_named_beforehand_holds_nothing_up_and_catches_up() {
    for (condition, code) in [
        (Condition::Down, "problem.publisher_unreachable"),
        (Condition::Denying, "problem.publisher_denied"),
        (Condition::Slow(20_000_000), "problem.publisher_slow"),
    ] {
        let mut run = published();
        run.world(|world| world.store("proxysql@a").condition = condition);
        run.pass(4_000);
        assert_eq!(problems(&run), [code]);
        run.world(|world| world.kill_server(0));
        // The deadline of one read is two seconds.
        closed(&mut run, 1_000, 1);
        run.pass(50);
        let held =
            run.world(|world| ALL.map(|name| world.stores[name].primary().map(str::to_owned)));
        assert_eq!(held.map(Option::unwrap), ["db2", "db1", "db2"]);
        run.pass(3_000);
        assert_eq!(problems(&run)[0], code, "a publisher with a former primary is critical");
        assert!(steps(&run, "publish").iter().map(StepRecord::has_failed).eq([false, true, false]));
        run.world(|world| world.store("proxysql@a").condition = Condition::Well);
        run.until(5_000, "the publisher to catch up", |world| all_hold(world, "db2"));
        run.check();
    }
}

#[test]
fn value_changed_by_another_client_is_repaired_and_shown_for_a_minute() {
    let mut run = published();
    run.world(|world| {
        world.store("consul").overwrite(&"db3".into());
        world.store("proxysql@b").wipe();
    });
    run.until(2_000, "the repairs", |world| all_hold(world, "db1"));
    run.pass(30_000);
    assert_eq!(problems(&run), ["problem.publisher_drift"; 2]);
    run.pass(31_000);
    assert_eq!(problems(&run), [""; 0]);
    run.check();
}

/// Stops the leader inside a repair that names db1, and lets the next leader fail over.
fn stopped_in_a_repair(moment: Moment) -> Run {
    let mut run = published();
    run.world(|world| {
        world.store("consul").stall = Some((moment, 8_000_000));
        world.store("consul").overwrite(&"db3".into());
    });
    run.until(2_000, "the leader to be stopped", |world| world.stores["consul"].stall.is_none());
    run.world(|world| world.kill_server(0));
    run.until(6_000, "the next leader's primary", |world| all_hold(world, "db2"));
    run
}

#[test]
fn write_of_a_leader_that_was_stopped_before_sending_it_is_refused() {
    let mut run = stopped_in_a_repair(Moment::BeforeAct);
    run.pass(9_000);
    assert_eq!(run.world(|world| world.store("consul").conflicts), 1);
    run.check();
}

#[test]
fn leader_that_was_stopped_before_its_read_does_not_fill_an_emptied_publisher() {
    let mut run = stopped_in_a_repair(Moment::BeforeLock);
    for _ in 0..900 {
        run.world(|world| world.store("consul").wipe());
        run.pass(10);
    }
    run.until(2_000, "the repair", |world| all_hold(world, "db2"));
    run.check();
}

#[test]
fn leader_lost_at_any_moment_of_publishing_leaves_the_new_primary_everywhere() {
    for moment in Moment::ALL {
        for blow in [Blow::Kill, Blow::Stall(4_000_000)] {
            let mut run = published();
            run.world(|world| {
                world.ambush = Some(Ambush { step: Some("publish"), moment, skip: 0, blow });
                world.kill_server(0);
            });
            run.pass(6_000);
            assert!(
                run.world(|world| world.ambush.is_none() && all_hold(world, "db2")),
                "{moment:?}"
            );
            assert!(steps(&run, "publish").iter().all(|step| step.met().is_some()), "{moment:?}");
            run.check();
        }
    }
}

#[test]
fn switchover_drains_each_working_proxy_before_it_blocks_writes() {
    let mut run = published();
    run.world(|world| world.store("proxysql@b").condition = Condition::Down);
    run.pass(1_500);
    run.world(|world| world.store("proxysql@a").busy_until = u64::MAX);
    switch(&mut run, Switchover::DEADLINE);
    run.until(2_000, "the drain", |world| world.stores["proxysql@a"].primary().is_none());
    run.pass(300);
    assert!(run.world(|world| world.servers[0].is_writable()), "a transaction is still running");
    closed(&mut run, 2_000, 1);
    let drains = steps(&run, "drain");
    let goal = StepKind::Drain { destination: "proxysql@a".into() };
    assert!(
        matches!(&drains[..], [one] if one.goal == goal && one.has_failed() && one.runs.len() == 1)
    );
    assert_eq!(
        run.world(|world| world.store("proxysql@a").primary().map(str::to_owned)).unwrap(),
        "db2"
    );
    run.check();
}

#[test]
fn undone_switchover_puts_the_primary_back_into_the_proxies() {
    let mut run = published();
    run.world(|world| world.store("proxysql@a").busy_until = u64::MAX);
    switch(&mut run, Millis(300));
    closed(&mut run, 3_000, 1);
    run.pass(50);
    assert!(matches!(outcomes(&run)[..], [Some(Outcome::Aborted { .. })]));
    assert!(steps(&run, "drain").iter().all(StepRecord::may_have_acted));
    assert!(steps(&run, "publish").iter().map(|step| step.met().is_some()).eq([true; 2]));
    assert!(run.world(|world| all_hold(world, "db1")));
    run.settle(10_000);
}
