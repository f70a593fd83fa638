//! No attempt is stuck in silence: the primary dies while one server never completes one kind of statement.
//!
//! Within five seconds of the crash, either writes are acknowledged again, or status is CRITICAL and names
//! the stuck step. The cluster recovers completely once the server completes the statement.

use conclave_core::{
    decide::{forecast, problem},
    model::{Mode, Problem},
};
use conclave_sim::{
    obstacle::{Obstacle, Way},
    run::Run,
    setup::Setup,
};

use super::closed;

const LIMIT_MS: u64 = 5_000;

/// Kills the primary of a cluster that has run for a while; returns the time of the crash too.
fn crash(setup: &Setup, obstacle: Option<Obstacle>) -> (Run, u64) {
    let mut run = Run::new(&setup.clone().traced());
    run.pass(1_000);
    run.until(5_000, "status to promise a failover", |world| {
        let leader = world.consensus.leader().map(|id| &world.managers[&id]);
        let forecasts = leader.map(|it| forecast::list(&it.view, &world.cluster));
        forecasts.is_some_and(|all| all.first().is_some_and(|it| it.to.is_some()))
    });
    run.world(|world| {
        (world.obstacle, world.statements) = (obstacle, Some(Vec::new()));
        world.kill_server(0);
    });
    let now = run.executor.sim().now();
    (run, now)
}

/// An obstacle for each kind of statement that an undisturbed failover sends to each replica.
fn obstacles(setup: &Setup, way: Way) -> Vec<Obstacle> {
    let (mut run, _) = crash(setup, None);
    closed(&mut run, 10_000, 1);
    let mut out: Vec<Obstacle> = Vec::new();
    for (server, statement) in run.world(|world| world.statements.take()).unwrap() {
        if server != 0 && !out.iter().any(|known| known.stops(server, &statement)) {
            out.push(Obstacle { server, statement, way });
        }
    }
    assert!(out.len() >= 5, "{out:?}");
    out
}

/// The stuck step's cause, as the leader's status gives it.
fn stuck(run: &Run) -> Option<String> {
    run.world(|world| {
        let leader = &world.managers[&world.consensus.leader()?];
        let problems = problem::list(&leader.view, &world.cluster);
        problems.into_iter().filter(Problem::is_critical).find_map(|problem| match problem {
            Problem::AttemptStuck { why, .. } => Some(why),
            _ => None,
        })
    })
}

/// Plays every obstacle. Where `must_write` says so, a CRITICAL status is not enough.
fn play(setup: &Setup, must_write: impl Fn(&Obstacle) -> bool) {
    let mut broken = Vec::new();
    for obstacle in [Way::Fails, Way::Blocks].into_iter().flat_map(|way| obstacles(setup, way)) {
        let (mut run, crashed) = crash(setup, Some(obstacle.clone()));
        run.pass(LIMIT_MS);
        let is_told = |why: &String| obstacle.way == Way::Blocks || why.contains(Obstacle::ERROR);
        let why = stuck(&run);
        let may_wait = !must_write(&obstacle) && why.as_ref().is_some_and(is_told);
        if run.acknowledged_since(crashed) == 0 && !may_wait {
            run.print();
            broken.push(format!("{obstacle:?}: no writes; {why:?}; {:?}", super::problems(&run)));
        }
        run.world(|world| world.obstacle = None);
        run.settle(120_000);
    }
    assert!(broken.is_empty(), "{}", broken.join("\n"));
}

#[test]
fn quorum_cluster_of_three_writes_or_names_the_stuck_step() {
    play(&Setup::quorum(), |_| false);
}

#[test]
fn quorum_cluster_with_a_spare_replica_writes_or_names_the_stuck_step() {
    play(&Setup::new(Mode::Quorum, 4, 1), |_| true);
}

#[test]
fn fenced_cluster_writes_whichever_statement_is_stuck() {
    play(&Setup::new(Mode::Fenced, 3, 0), |_| true);
}

#[test]
fn fenced_cluster_without_gtids_writes_whichever_statement_is_stuck() {
    play(&Setup::new(Mode::Fenced, 3, 0).by_place(), |_| true);
}
