//! The forecast before a single fault names the new primary and the report's line on loss.

use conclave_core::{
    decide::rules::status::forecast,
    model::{Mode, PromotionRule},
};
use conclave_sim::{run::Run, setup::Setup, world::World};

/// `fault` is an index into the forecasts. Returns whether the forecast named a failover, and a possible loss.
fn play(mut setup: Setup, boots_writable: bool, fault: usize) -> (bool, bool) {
    // Among equal replicas, the last transactions decide.
    setup.definition.servers[1].promotion = PromotionRule::Prefer;
    let mut run = Run::new(&setup.aged().traced());
    run.world(|world| {
        (world.knows_hosts, world.servers[0].boots_read_only) = (true, !boots_writable)
    });
    run.pass(8_000);
    let leader = run.leader();
    let forecast = run
        .world(|world| forecast::list(&world.managers[&leader].view, &world.cluster).remove(fault));
    run.world(|world| {
        match forecast.code.as_str() {
            "host" => world.power_off(0),
            _ => world.kill_server(0),
        }
        if forecast.code == "process_and_leader" {
            world.kill_manager(leader);
        }
    });
    let is_replaced =
        |world: &World| world.state().is_some() && world.primary() != 0 && !world.is_failing_over();
    let promoted = run.comes(20_000, is_replaced).then(|| run.primary());
    assert_eq!(promoted, forecast.to.as_ref().map(ToString::to_string), "{forecast:?}");
    if let Some(attempt) = run.state().last_closed().filter(|_| promoted.is_some()) {
        let loss = attempt.loss();
        let is_denied = ["no acknowledged write", "nothing"].iter().any(|it| loss.starts_with(it))
            || forecast.code == "host" && attempt.loss_form().code() == "not_examined";
        assert_eq!(
            is_denied,
            forecast.possible_loss.is_none(),
            "{:?}: {forecast:?}: {loss}",
            attempt.mode
        );
    }
    (promoted.is_some(), forecast.possible_loss.is_some())
}

#[test]
fn forecast_names_the_outcome_and_the_loss_of_each_single_fault() {
    let setups = [
        Setup::quorum(),
        Setup::quorum().mariadb(),
        Setup::quorum_of_five(),
        Setup::new(Mode::Quorum, 2, 1).witnessed(),
        Setup::new(Mode::Fenced, 3, 1),
        Setup::new(Mode::Fenced, 2, 1).by_place(),
        Setup::new(Mode::BestEffort, 3, 1),
    ];
    let mut seen = std::collections::BTreeSet::new();
    for setup in setups {
        for boots_writable in [false, true] {
            seen.extend((0..3).map(|fault| play(setup.clone(), boots_writable, fault)));
        }
    }
    assert_eq!(Vec::from_iter(seen), [(false, false), (true, false), (true, true)]);
}
