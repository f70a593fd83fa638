//! The leader stopped, or the target lost, at each moment of each step of a failover. The leader killed in
//! every kind of step: `step.rs`.

use conclave_core::model::{Millis, Mode, Outcome, Stage, StepKind};
use conclave_sim::{
    ambush::{Ambush, Blow, Moment},
    network::Node,
    run::Run,
    setup::Setup,
};

/// The steps of a failover in `quorum` mode, one that needs catching up included.
const STEPS: [&str; 8] = [
    "stop_receiver",
    "fence",
    "catch_up",
    "apply",
    "detach",
    "follow",
    "open_for_writes",
    "take_vip",
];

/// A failover with a candidate that lacks transactions, struck once.
fn struck(step: &'static str, moment: Moment, blow: Blow, seed: u64) -> Run {
    let mut run = Run::new(&Setup::quorum().seed(seed).prefer(1).traced());
    run.pass(2_000);
    run.world(|world| world.network.part(Node::Host(0), Node::Host(1)));
    run.pass(1_000);
    run.world(|world| {
        world.ambush = Some(Ambush { step: Some(step), moment, skip: 0, blow });
        world.kill_server(0);
    });
    run.pass(1_500);
    run.world(|world| world.network.heal());
    run.pass(20_000);
    run
}

#[test]
fn leader_stopped_at_any_moment_of_any_step_changes_nothing_when_it_goes_on() {
    for (seed, step) in STEPS.into_iter().enumerate() {
        for moment in Moment::ALL {
            for span in [1_000_000, 8_000_000] {
                let blow = Blow::Stall(span);
                let mut run = struck(step, moment, blow, seed as u64);
                run.world(|world| world.unmask(0));
                run.settle(30_000);
                assert_eq!(run.primary(), "db2", "{step} {moment:?} {span}");
            }
        }
    }
}

/// Nobody tells it that another one leads, and has brought all to its end.
#[test]
fn leader_that_stood_still_and_is_cut_off_from_the_others_changes_nothing_when_it_goes_on() {
    for moment in Moment::ALL {
        let mut run = Run::new(&Setup::quorum().traced());
        run.pass(3_000);
        let leader = run.leader();
        run.world(|world| {
            let (step, blow) = (Some("stop_receiver"), Blow::Stall(2_500_000));
            world.ambush = Some(Ambush { step, moment, skip: 0, blow });
            world.kill_server(0);
        });
        run.until(10_000, "the freeze", |world| world.ambush.is_none());
        run.world(|world| {
            let others = (1..=3).filter(|other| *other != leader);
            others.for_each(|it| world.network.part(Node::Manager(leader), Node::Manager(it)));
        });
        run.pass(5_000);
        run.check();
        run.world(|world| {
            world.network.heal();
            world.unmask(0);
        });
        run.settle(30_000);
        assert_eq!(run.state().epoch.0, 1, "{moment:?}");
    }
}

#[test]
fn target_killed_at_any_moment_of_any_step_ends_in_one_primary() {
    for (seed, step) in STEPS.into_iter().enumerate() {
        for moment in Moment::ALL {
            let mut run = struck(step, moment, Blow::KillTarget, seed as u64);
            run.world(|world| (0..3).for_each(|ix| world.unmask(ix)));
            run.pass(1_000);
            run.settle(120_000);
        }
    }
}

#[test]
fn fence_of_a_stopped_leader_does_not_strike_a_primary_that_is_well_again() {
    for stall in [3_000_000, 5_000_000, 9_000_000] {
        let mut run = Run::new(&Setup::new(Mode::Fenced, 3, 0).traced());
        run.pass(3_000);
        run.world(|world| {
            let (moment, blow) = (Moment::BeforeAct, Blow::Stall(stall));
            world.ambush = Some(Ambush { step: Some("fence"), moment, skip: 0, blow });
            world.kill_server(0);
        });
        run.until(2_000, "the fence to begin", |world| world.ambush.is_none());
        // Its service manager is quick; nobody but the stopped leader has come by at its host.
        run.world(|world| world.start_server(0));
        run.pass(15_000);
        run.check();
        assert_eq!(run.primary(), "db1", "after {stall} us");
        run.settle(10_000);
    }
}

/// The next leader has found the primary well and left no trace on its host, where it could not log in.
#[test]
fn fence_agreed_on_while_its_leader_stood_still_does_not_strike_a_primary_that_is_well_again() {
    for seed in 0..3 {
        let mut run = Run::new(&Setup::new(Mode::Fenced, 3, 0).seed(seed).traced());
        run.pass(3_000);
        let owner = run.world(|world| {
            let (moment, blow) = (Moment::BeforeCommit, Blow::Stall(20_000));
            world.ambush = Some(Ambush { step: Some("fence"), moment, skip: 0, blow });
            world.kill_server(0);
            world.consensus.leader().map(|leader| (leader, world.managers[&leader].owner))
        });
        let (leader, owner) = owner.expect("a leader");
        run.until(2_000, "the fence to begin", |world| world.ambush.is_none());
        run.world(|world| world.start_server(0));
        let step = |run: &mut Run, micros: u64| {
            let now = run.executor.sim().now();
            run.executor.run_until(now + micros);
        };
        while run.executor.sim().is_stopped(owner) {
            step(&mut run, 50);
        }
        // What it proposes now is on its way when it stands still again, for longer.
        step(&mut run, 200);
        run.world(|world| {
            world.stall_manager(leader, owner, 4_000_000);
            world.hosts[0].has_ssh = false;
        });
        run.pass(3_900);
        run.world(|world| world.hosts[0].has_ssh = true);
        run.pass(16_100);
        run.check();
        assert_eq!((run.primary(), run.state().epoch.0), ("db1".into(), 1), "seed {seed}");
        let begun = run.state().history[0]
            .steps
            .iter()
            .any(|step| matches!(step.goal, StepKind::Fence { .. }) && !step.runs.is_empty());
        assert!(begun, "seed {seed}: it was agreed on");
        run.settle(10_000);
    }
}

#[test]
fn freeze_of_a_leader_that_stalled_is_given_up_if_the_primary_is_well_again() {
    use Moment::{BeforeCommit, BeforeLock};
    let stop = "stop_receiver";
    for (step, moment) in [(stop, BeforeLock), (stop, BeforeCommit)] {
        let mut run = Run::new(&Setup::quorum().traced());
        run.pass(3_000);
        let dead = run.leader() % 3 + 1;
        run.world(|world| {
            // So nobody can take over from the one that stalls.
            world.kill_manager(dead);
            let blow = Blow::Stall(6_000_000);
            world.ambush = Some(Ambush { step: Some(step), moment, skip: 0, blow });
            world.power_off(0);
        });
        run.until(5_000, "the freeze to begin", |world| world.ambush.is_none());
        run.world(|world| world.power_on(0));
        super::closed(&mut run, 20_000, 1);
        run.check();
        let outcomes = super::outcomes(&run);
        let is_undone = matches!(&outcomes[..], [Some(Outcome::Aborted { .. })]);
        assert!(is_undone, "{step} {moment:?}: {outcomes:?}");
        assert_eq!(run.primary(), "db1", "{step} {moment:?}");
        run.world(|world| world.start_manager(dead));
        run.settle(30_000);
    }
}

#[test]
fn candidate_lost_for_good_past_the_point_of_no_return_is_superseded() {
    for step in ["detach", "follow", "open_for_writes", "take_vip"] {
        let mut run = Run::new(&Setup::quorum_of_five().traced());
        // Of a server that has just booted a restart could not be told.
        run.pass(15_000);
        run.world(|world| {
            let (moment, blow) = (Moment::BeforeCommit, Blow::Stall(0));
            world.ambush = Some(Ambush { step: Some(step), moment, skip: 0, blow });
            world.kill_server(0);
        });
        run.until(5_000, step, |world| world.ambush.is_none());
        let lost = run.primary_ix();
        assert_ne!(lost, 0, "{step}: past the point of no return");
        run.world(|world| world.power_off(lost));
        super::closed(&mut run, 30_000, 2);
        assert!(![0, lost].contains(&run.primary_ix()), "{step}");
        run.world(|world| (0..5).for_each(|ix| world.unmask(ix)));
        run.settle(60_000);
    }
}

/// The budget limits lack of progress, not time; and what another leader saw move counts for the next.
#[test]
fn backlog_that_takes_longer_than_the_budget_is_applied_to_its_end_whoever_leads() {
    for leader_is_lost in [false, true] {
        let setup =
            Setup::quorum().aged().policy(|policy| policy.progress_budget_ms = Millis(6_000));
        let mut run = Run::new(&setup.traced());
        run.world(|world| (1..3).for_each(|ix| world.servers[ix].apply_us = 1_000_000));
        run.pass(5_000);
        run.world(|world| {
            // Each of some hundred transactions takes its time.
            (1..3).for_each(|ix| world.servers[ix].apply_us = 50_000);
            world.kill_server(0);
        });
        run.until(5_000, "the recovery", |world| {
            let stage = world.state().and_then(|state| state.attempt).map(|open| open.stage);
            matches!(stage, Some(Stage::Recover { .. }))
        });
        run.pass(8_000);
        if leader_is_lost {
            let leader = run.leader();
            run.world(|world| world.kill_manager(leader));
            run.pass(5_000);
            run.world(|world| world.start_manager(leader));
        }
        super::closed(&mut run, 60_000, 1);
        assert!(matches!(super::outcomes(&run)[..], [Some(Outcome::Promoted { .. })]));
        run.world(|world| world.unmask(0));
        run.settle(60_000);
    }
}
