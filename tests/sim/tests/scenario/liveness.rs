//! No attempt is stuck in silence: the primary dies while one server never completes one kind of statement.
//!
//! Within five seconds of the crash, either writes are acknowledged again, or status is CRITICAL and names
//! the stuck step. The cluster recovers completely once the server completes the statement.

use conclave_core::{
    decide::rules::status::{forecast, problem},
    model::{Attempt, Millis, Mode, Outcome, Problem, PromotionRule},
    ports::SqlAction,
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
    // Without GTIDs, a replica that is left behind with a gap needs a rebuild by an operator.
    run.until(5_000, "replicas without GTIDs to be level", |world| {
        let [primary, replicas @ ..] = &world.servers[..] else { return false };
        !primary.goes_by_place || replicas.iter().all(|it| it.received() == primary.received())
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

#[test]
fn no_attempt_outlasts_a_lasting_unknown_error() {
    for setup in [Setup::quorum(), Setup::new(Mode::Quorum, 2, 1).witnessed()] {
        let setup =
            setup.policy(|it| (it.step_deadline_ms.0, it.progress_budget_ms.0) = (2_000, 6_000));
        for obstacle in obstacles(&setup, Way::Fails) {
            let (mut run, _) = crash(&setup, Some(obstacle.clone()));
            // A candidate may be replaced once, and an undone attempt is followed by another.
            let has_ended = |it: &Attempt| !matches!(it.outcome, Some(Outcome::Superseded { .. }));
            run.until(40_000, &format!("an attempt to end despite {obstacle:?}"), |world| {
                world.state().is_some_and(|it| it.closed().any(has_ended))
            });
            run.world(|world| world.obstacle = None);
            run.settle(120_000);
        }
    }
}

#[test]
fn former_primary_acknowledges_for_a_replica_with_a_lasting_error_and_the_hooks_are_called() {
    let mut setup = Setup::quorum().hooked(false).policy(|it| it.heal = true);
    setup.definition.servers[2].promotion = PromotionRule::Never;
    let obstacle = Obstacle { server: 2, statement: SqlAction::StartReplica, way: Way::Fails };
    let (mut run, _) = crash(&setup, Some(obstacle));
    closed(&mut run, 40_000, 1);
    let (ended, calls) = (run.executor.sim().now(), run.world(|world| world.calls.len()));
    let owed = run.state().owed_calls.len();
    run.until(60_000, "the hooks' calls", |world| {
        world.state().is_some_and(|it| it.owed_calls.is_empty())
    });
    run.pass(5_000);
    assert!(owed > 0 && run.acknowledged_since(ended) > 0);
    assert_eq!(run.world(|world| world.calls.len()), calls + owed);
    run.check();
}

#[test]
fn witnesses_with_a_lasting_unknown_error_get_new_copies() {
    for sound in 0..3 {
        let (mut run, _) = crash(&Setup::new(Mode::Quorum, 2, 1).witnessed(), None);
        run.world(|world| {
            for (_, it) in world.witnesses.iter_mut().enumerate().filter(|(n, _)| *n != sound) {
                it.failing_copy = it.copy.as_ref().map(|copy| copy.id.clone());
            }
        });
        run.pass(LIMIT_MS);
        assert!(stuck(&run).is_some_and(|why| why.contains(Obstacle::ERROR)), "{:?}", stuck(&run));
        run.settle(120_000);
    }
}

#[test]
fn candidate_that_stays_read_only_beyond_the_budget_is_not_undone() {
    let mut setup =
        Setup::new(Mode::Fenced, 3, 0).policy(|it| it.progress_budget_ms = Millis(6_000));
    // With GTIDs, the leader would leave this promotion to a repair task.
    setup.goes_by_place = true;
    setup.definition.servers[2].promotion = PromotionRule::Never;
    let obstacle = Obstacle { server: 1, statement: SqlAction::SetWritable, way: Way::Fails };
    let (mut run, _) = crash(&setup, Some(obstacle));
    run.pass(20_000);
    run.check();
    let state = run.state();
    assert_eq!((state.epoch.0, state.attempt.map(|it| it.stage.code())), (1, Some("promote")));
    run.world(|world| world.obstacle = None);
    run.settle(60_000);
    assert_eq!(run.primary(), "db2");
}
