//! Old managers and old clusters decide as young ones do.

use conclave_core::{
    model::{Actor, Mode, Outcome, comparison::PassChange},
    state::{ClusterState, Command, Reply},
};
use conclave_sim::{
    age::{HOUR, MINUTE, SECOND, WEEK, YEAR},
    clock::Micros,
    run::Run,
    setup::Setup,
};

use super::{closed, outcomes, refusals};

const INTERVAL: &str = "gate.last_failover_interval";

fn with_interval(minutes: u64) -> Run {
    let setup = Setup::quorum().aged().policy(|it| it.last_failover_minutes = minutes);
    let mut run = Run::new(&setup.traced());
    run.pass(3_000);
    run
}

fn age(run: &mut Run, span: Micros) {
    assert!(run.age(span), "the cluster did not become quiet");
}

/// Ages the cluster until that time on the world's clock, and then gives the managers their few seconds.
fn age_until(run: &mut Run, at: Micros) {
    let span = at - run.world(|world| world.clock());
    age(run, span);
}

/// Kills the primary, and lets it rejoin. Returns the time of the end of the failover.
fn fail_over(run: &mut Run) -> Micros {
    let (primary, epoch) = run.world(|world| (world.primary(), world.epoch()));
    run.world(|world| world.kill_server(primary));
    closed(run, 10_000, epoch + 1);
    let ended = run.world(|world| world.clock());
    run.world(|world| world.unmask(primary));
    run.pass(15_000);
    run.settle(10_000);
    ended
}

fn is_held_up(run: &Run) -> bool {
    refusals(run).contains(&INTERVAL)
}

fn replace_leader(run: &mut Run) {
    let leader = run.leader();
    run.world(|world| world.kill_manager(leader));
    run.pass(3_000);
    run.world(|world| world.start_manager(leader));
    run.pass(3_000);
}

#[test]
fn quiet_year_changes_nothing_and_the_next_failover_succeeds() {
    let fenced = Setup::new(Mode::Fenced, 3, 1);
    let witnessed = Setup::new(Mode::Quorum, 2, 1).witnessed();
    for setup in [Setup::quorum().published(), fenced, witnessed] {
        let mut run = Run::new(&setup.clone().traced());
        if setup.definition.mode == Mode::Fenced {
            run.world(|world| world.guard_all());
        }
        run.pass(20_000);
        let look = |run: &Run| run.world(|world| (world.consensus.entries(), world.problems()));
        let before = look(&run);
        age(&mut run, YEAR);
        // The slower audits follow the stall.
        run.pass(10_000);
        assert_eq!(look(&run), before);
        let uptime = run.world(|world| world.servers[0].facts(world.sim.now()).uptime_seconds);
        assert!(uptime > YEAR / SECOND, "{uptime}");
        fail_over(&mut run);
    }
}

#[test]
fn old_leader_keeps_the_whole_interval_and_no_more() {
    for (minutes, in_office) in [(1, 2 * MINUTE), (60, WEEK), (480, YEAR)] {
        let mut run = with_interval(minutes);
        age(&mut run, in_office);
        let end = fail_over(&mut run) + minutes * MINUTE;
        age_until(&mut run, end - 15 * SECOND);
        run.world(|world| world.kill_server(world.primary()));
        run.pass(10_000);
        assert_eq!((run.state().epoch.0, refusals(&run)), (1, vec![INTERVAL]), "{minutes}");
        closed(&mut run, 7_000, 2);
        run.check();
    }
}

#[test]
fn each_change_of_the_leader_adds_at_most_a_minute_to_the_interval() {
    let mut run = with_interval(60);
    age(&mut run, WEEK);
    let end = fail_over(&mut run) + HOUR;
    for _ in 0..4 {
        age(&mut run, 10 * MINUTE);
        run.pass(50_000);
        replace_leader(&mut run);
    }
    age_until(&mut run, end - 10 * SECOND);
    assert!(is_held_up(&run));
    age_until(&mut run, end + 4 * MINUTE);
    assert!(!is_held_up(&run));
    fail_over(&mut run);
}

#[test]
fn interval_outlasts_restarts_of_the_managers_in_the_previous_format() {
    let mut setup = Setup::quorum().aged().policy(|it| it.last_failover_minutes = 60).traced();
    setup.format = 22;
    let mut run = Run::new(&setup);
    age(&mut run, WEEK);
    let end = fail_over(&mut run) + HOUR;
    age(&mut run, 30 * MINUTE);
    run.pass(10_000);
    for id in 1..=3 {
        run.world(|world| world.kill_manager(id));
        run.pass(3_000);
        run.world(|world| world.start_manager(id));
        run.pass(3_000);
    }
    age_until(&mut run, end - 10 * SECOND);
    assert!(is_held_up(&run));
    // That format records no progress, so each restart has lost the first half hour.
    age_until(&mut run, end + 32 * MINUTE);
    assert!(!is_held_up(&run));
    run.check();
}

#[test]
fn raised_setting_does_not_bring_back_an_interval_that_has_ended() {
    for (minutes, quiet) in [(0, SECOND), (5, 6 * MINUTE), (5, 12 * WEEK)] {
        let mut run = with_interval(minutes);
        fail_over(&mut run);
        age(&mut run, quiet);
        run.pass(5_000);
        run.world(|world| world.set_interval(480));
        run.pass(3_000);
        assert_eq!(run.state().definition.policy.last_failover_minutes, 480);
        assert!(!is_held_up(&run), "{minutes}");
        fail_over(&mut run);
    }
}

#[test]
fn running_interval_follows_its_setting() {
    let mut run = with_interval(5);
    fail_over(&mut run);
    run.world(|world| world.set_interval(480));
    run.pass(1_000);
    age(&mut run, HOUR);
    assert!(is_held_up(&run));
    run.world(|world| world.set_interval(30));
    run.pass(3_000);
    assert!(!is_held_up(&run));
    fail_over(&mut run);
}

/// The leader's wall clock; manager 2 must not lead, because its wall clock runs backwards.
fn wall_ms(run: &mut Run) -> u64 {
    if run.leader() == 2 {
        replace_leader(run);
    }
    let leader = run.leader();
    run.world(|world| world.managers[&leader].view.wall_ms)
}

#[test]
fn pause_ends_on_time_in_a_cluster_at_rest() {
    let mut run = with_interval(0);
    let at_wall_ms = wall_ms(&mut run) + 2 * HOUR / 1000;
    let actor = Actor::Operator { name: "ann".into() };
    let pause = Command::Pause { cluster: "app1".into(), actor, reason: String::new() };
    for command in [pause, Command::Expire { cluster: "app1".into(), server: None, at_wall_ms }] {
        assert_eq!(run.operate(command), Ok(Reply::Ok));
    }
    age(&mut run, 2 * HOUR - MINUTE);
    assert!(run.state().pause.is_some());
    run.pass(60_000);
    assert!(run.state().pause.is_none());
    run.check();
}

/// The simulator has no reader of rows, so the test stops the pass.
#[test]
fn verify_without_a_verdict_is_repeated_after_an_hour_in_a_cluster_at_rest() {
    let mut run = Run::new(&Setup::quorum().policy(|it| it.heal = true).with_units().traced());
    run.pass(3_000);
    wall_ms(&mut run);
    run.world(|world| {
        world.power_off(2);
        world.servers[0].flush_log = 0;
    });
    run.pass(3_000);
    run.world(|world| {
        world.kill_server(0);
        world.start_server(0);
    });
    run.until(20_000, "db1 to be writable", |world| !world.servers[0].read_only);
    run.world(|world| world.power_on(2));
    let is_comparing = |world: &conclave_sim::world::World| {
        world.state().is_some_and(|it| it.running_pass().is_some())
    };
    run.until(60_000, "the first pass", is_comparing);
    let id = run.state().running_pass().unwrap().id;
    let (change, wall_ms) = (PassChange::Stop { id, why: "no answer".into() }, wall_ms(&mut run));
    let stop = Command::Verify { cluster: "app1".into(), change, wall_ms };
    assert_eq!(run.operate(stop), Ok(Reply::Ok));
    age(&mut run, HOUR - MINUTE);
    assert!(!run.comes(50_000, is_comparing));
    run.until(15_000, "the second pass", is_comparing);
    run.check();
}

#[test]
fn server_that_never_was_primary_is_promoted_beside_a_lost_former_primary_after_any_history() {
    for is_full in [false, true] {
        let mut run = Run::new(&Setup::new(Mode::Quorum, 5, 1).aged().traced());
        run.pass(3_000);
        if is_full {
            run.fill_history();
            assert_eq!(run.state().history.len(), ClusterState::HISTORY);
        }
        for _ in 0..2 {
            let (primary, epoch) = run.world(|world| (world.primary(), world.epoch()));
            run.pass(15_000);
            run.world(|world| world.power_off(primary));
            closed(&mut run, 20_000, epoch + 1);
            assert_ne!(run.primary_ix(), primary);
        }
        run.settle(10_000);
    }
}

#[test]
fn undone_failover_is_no_recent_attempt_at_an_outage_weeks_later() {
    for (quiet, recent) in [(SECOND, 2), (WEEK, 1)] {
        let mut run = with_interval(480);
        let leader = run.leader();
        run.undo_a_failover();
        // The managers' wall clocks are hours apart, so the same manager must open both attempts.
        run.ctx.let_lead(run.leader(), leader);
        run.pass(1_000);
        assert_eq!(run.leader(), leader);
        assert!(matches!(outcomes(&run)[..], [Some(Outcome::Aborted { .. })]));
        age(&mut run, quiet);
        run.world(|world| world.kill_server(0));
        run.until(30_000, "the next failover", |world| world.is_failing_over());
        assert_eq!(
            conclave_core::decide::rules::failover::rescue::recent(&run.state()).count(),
            recent
        );
        run.check();
    }
}
