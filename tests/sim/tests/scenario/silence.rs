//! The adaptive deadline for a silent primary.

use conclave_sim::{run::Run, setup::Setup};

use super::{closed, cut_managers_from};

/// The managers have timed enough pings.
fn adaptive(seed: u64, writers: u32) -> Run {
    let mut setup = Setup { writers, ..Setup::quorum().aged().seed(seed).traced() };
    setup.definition.policy.adaptive_silence = true;
    let mut run = Run::new(&setup);
    run.pass(3_000 + seed * 130);
    run
}

#[test]
fn host_loss_opens_an_attempt_well_before_silence_ms() {
    for seed in 1..=4 {
        let mut run = adaptive(seed, 2);
        run.world(|world| world.power_off(0));
        run.until(1_500, "an attempt", |world| world.state().is_some_and(|it| it.epoch.0 == 1));
        closed(&mut run, 4_000, 1);
        run.settle(10_000);
    }
}

#[test]
fn primary_that_pauses_for_half_a_second_is_left_alone_with_and_without_writes() {
    for (seed, writers) in (1..=4).flat_map(|seed| [(seed, 0), (seed, 2)]) {
        let mut run = adaptive(seed, writers);
        run.world(|world| world.hang_server(0));
        run.pass(500);
        run.world(|world| world.resume_server(0));
        run.pass(2_000);
        assert_eq!(run.state().epoch.0, 0, "seed {seed}, {writers} writers");
        run.settle(5_000);
    }
}

#[test]
fn heartbeats_alone_protect_an_idle_primary_that_no_manager_reaches() {
    let mut run = adaptive(1, 0);
    cut_managers_from(&run, 0);
    run.pass(10_000);
    assert_eq!(run.state().epoch.0, 0);
    run.world(|world| world.network.heal());
    run.settle(5_000);
}
