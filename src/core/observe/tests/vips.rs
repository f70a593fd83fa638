//! The findings about the writer VIP across its repairs.

use super::*;
use crate::{
    decide::rules::status::problem,
    fixture::{failed, healthy, uuid, view, vip},
    model::{Epoch, StepKind, rewind::RewindTask},
    state::{Command, Planned},
};

/// Probes the VIP, and ends a step. Returns each problem's code, and whether it is critical.
fn probe_and_repair(
    manager: &mut Manager,
    holder: Result<String, String>,
) -> Vec<(&'static str, bool)> {
    let cluster = manager.cluster();
    manager.pass(2_000);
    manager.probe(1, primary_facts(1, run(1, 9)));
    manager.observer.saw_vip(&cluster, &vip().address, manager.now, holder);
    manager.pass(10);
    let histories = &mut manager.observer.seen_mut(&cluster).unwrap().vip_histories;
    histories.get_mut(&vip().address).unwrap().note_repair(manager.now);
    manager.observer.step_ended(&cluster, StepId { epoch: Epoch(0), seq: 1 }, manager.now);
    let (mut view, found) =
        (view(&manager.group, healthy()), manager.observer.seen(&cluster).unwrap());
    let seen = view.clusters.get_mut(&cluster).unwrap();
    (seen.vips, seen.vip_histories) = (found.vips.clone(), found.vip_histories.clone());
    problem::list(&view, &cluster).iter().map(|it| (it.code(), it.is_critical())).collect()
}

#[test]
fn dead_writer_vip_stays_a_problem_until_a_probe_reaches_the_primary() {
    let mut manager = Manager::new();
    for is_critical in [false, true, true] {
        assert_eq!(
            probe_and_repair(&mut manager, Err("no answer".into())),
            [("problem.vip_misplaced", is_critical)]
        );
    }
    assert_eq!(probe_and_repair(&mut manager, Ok(uuid(1))), []);
}

#[test]
fn server_that_takes_the_writer_vip_back_is_named_for_a_minute() {
    let mut manager = Manager::new();
    probe_and_repair(&mut manager, Ok(uuid(2)));
    assert_eq!(probe_and_repair(&mut manager, Ok(uuid(1))), []);
    probe_and_repair(&mut manager, Ok(uuid(2)));
    assert_eq!(probe_and_repair(&mut manager, Ok(uuid(1))), [("problem.vip_contested", true)]);
    manager.pass(60_000);
    assert_eq!(probe_and_repair(&mut manager, Ok(uuid(1))), []);
}

/// Runs a repair task on db3 that has failed so many times, and probes the VIP meanwhile.
fn probe_during(goal: StepKind, failures: usize) -> (Manager, StepId) {
    let mut manager = Manager::new();
    let (cluster, planned) = (manager.cluster(), Planned { target: name(3), goal });
    manager.group.apply(Command::PlanRepair { cluster: cluster.clone(), epoch: Epoch(0), planned });
    let step = manager.group.cluster().repairs[&name(3)].id;
    for _ in 0..failures {
        manager.group.begin(step);
        manager.group.end(step, failed());
    }
    manager.group.begin(step);
    manager.observer.agreed(&manager.group.state, manager.now);
    manager.observer.seen_mut(&cluster).unwrap().running.insert(step, manager.now);
    manager.pass(2_000);
    manager.observer.saw_vip(&cluster, &vip().address, manager.now, Err("no answer".into()));
    (manager, step)
}

fn knows_vip(manager: &Manager) -> bool {
    !manager.observer.seen(&manager.cluster()).unwrap().vips.is_empty()
}

fn probe_outlasts(goal: StepKind, failures: usize) -> bool {
    let (mut manager, step) = probe_during(goal, failures);
    let cluster = manager.cluster();
    manager.group.apply(Command::DropRepair { cluster: cluster.clone(), step });
    manager.observer.agreed(&manager.group.state, manager.now);
    manager.observer.step_ended(&cluster, step, manager.now);
    knows_vip(&manager)
}

#[test]
fn writer_vip_is_probed_while_a_replica_is_repaired_and_not_while_a_step_moves_it() {
    let is_known = |goal| knows_vip(&probe_during(goal, 0).0);
    assert!(is_known(StepKind::Follow {
        source: name(1),
        acker: true,
        options: Default::default()
    }));
    assert!(!is_known(StepKind::DropVips { vips: vec![vip()] }));
}

#[test]
fn probe_of_the_writer_vip_outlasts_a_task_of_harden() {
    let harden = StepKind::Harden { settings: Default::default(), by: crate::fixture::ann() };
    assert!(probe_outlasts(harden, 0));
    assert!(!probe_outlasts(StepKind::StartServer, 0));
}

#[test]
fn probe_of_the_writer_vip_outlasts_the_further_tries_of_a_rewind_and_no_move_of_a_vip() {
    let task = RewindTask::Prepare { received: run(1, 9), up_to: None };
    let outlasts = |failures| probe_outlasts(StepKind::Rewind { task: task.clone() }, failures);
    assert_eq!([0, 1, 2].map(outlasts), [false, true, true]);
    assert!(!probe_outlasts(StepKind::TakeVip { vip: vip() }, 2));
}

#[test]
fn manager_reports_a_writer_vip_that_has_missed_two_probes() {
    let mut manager = Manager::new();
    for misses_vip in [false, true] {
        probe_and_repair(&mut manager, Err("no answer".into()));
        assert_eq!(manager.vote(1, Nonce(1)).misses_vip, misses_vip);
    }
}
