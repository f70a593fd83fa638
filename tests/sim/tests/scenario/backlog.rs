//! A candidate applies a large backlog with less flushing. The invariant `establish` checks each opening.

use conclave_sim::{run::Run, setup::Setup};

use super::{closed, problems};

/// The primary is dead, and db2 has applied some of its backlog without flushing.
fn catching_up() -> Run {
    catching_up_after(|_| {})
}

fn catching_up_after(change: fn(&mut Run)) -> Run {
    let mut setup = Setup::quorum().aged().prefer(1).traced();
    (setup.write_every_us, setup.relay_log_recovery) = (2_000, false);
    let mut run = Run::new(&setup);
    change(&mut run);
    run.world(|world| (1..3).for_each(|ix| world.servers[ix].apply_us = 8_000));
    run.until(20_000, "a backlog", |world| {
        world.servers[1..].iter().all(|it| it.link.as_ref().is_some_and(|it| it.queue.len() > 700))
    });
    run.world(|world| world.kill_server(0));
    run.until(5_000, "db2 to relax", |world| world.servers[1].has_unflushed);
    run
}

fn ends_with(mut run: Run, primary: &str) -> Run {
    run.until(120_000, "a writable primary", |world| {
        world.primary() != 0 && !world.is_failing_over()
    });
    run.world(|world| world.servers.iter_mut().for_each(|server| server.apply_us = 100));
    run.settle(30_000);
    assert_eq!(run.primary(), primary);
    run
}

#[test]
fn candidate_is_flushed_before_it_is_opened() {
    let mut run = catching_up();
    closed(&mut run, 10_000, 1);
    let state = run.state();
    let codes: Vec<&str> = state.history[0].steps.iter().map(|step| step.goal.code()).collect();
    let wanted = ["relax_flushing", "apply", "flush_logs", "restore_flushing", "detach"];
    assert_eq!(codes.into_iter().filter(|it| wanted.contains(it)).collect::<Vec<_>>(), wanted);
    ends_with(run, "db2");
}

#[test]
fn next_leader_flushes_the_candidate_that_a_dead_leader_relaxed() {
    let run = catching_up();
    let leader = run.leader();
    run.world(|world| world.kill_manager(leader));
    ends_with(run, "db2");
}

#[test]
fn candidate_that_lost_power_unflushed_is_passed_over_and_named() {
    let mut run = catching_up();
    run.world(|world| world.power_off(1));
    run.pass(1_000);
    run.world(|world| world.power_on(1));
    let run = ends_with(run, "db3");
    assert!(problems(&run).contains(&"problem.rows_may_be_lost"), "{:?}", problems(&run));
}

#[test]
fn report_names_the_false_premise_after_a_change_of_the_candidate() {
    let mut run = catching_up_after(|run| {
        run.world(|world| world.servers[0].sync_binlog = 0);
        run.pass(10_000);
    });
    run.world(|world| world.power_off(1));
    run.pass(1_000);
    run.world(|world| world.power_on(1));
    let state = ends_with(run, "db3").state();
    let loss = &state.history[0].election().unwrap().loss;
    assert!(loss.starts_with("not ruled out"), "{loss}");
}
