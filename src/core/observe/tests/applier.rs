//! The errors of an applier, also between two probes.

use super::*;
use crate::{
    model::{Applier, ApplierError, MissingRows},
    state::Command,
};

fn probe(manager: &mut Manager, applier: Applier, (thread, rollbacks): (u64, u64)) -> bool {
    let mut facts = replica_facts(2, 1, run(1, 9));
    crate::fixture::link(&mut facts).applier = applier;
    (facts.conditions.applier_ids, facts.conditions.rollbacks) = (vec![thread], Some(rollbacks));
    manager.pass(500);
    manager.probe(2, facts);
    manager.observer.seen(&manager.cluster()).unwrap().applier_errors.contains_key(&name(2))
}

#[test]
fn manager_keeps_an_error_until_a_leader_has_recorded_it() {
    let mut manager = Manager::new();
    assert!(!probe(&mut manager, Applier::On, (7, 0)));
    let broken = Applier::Broken { code: 1062, text: "Duplicate entry".into() };
    assert!(probe(&mut manager, broken, (7, 0)));
    assert!(probe(&mut manager, Applier::On, (7, 0)) && probe(&mut manager, Applier::On, (7, 0)));
    manager.group.apply(Command::DoubtRows {
        cluster: "app1".into(),
        server: name(2),
        reason: MissingRows::Skipped,
        error: Some(ApplierError::default()),
    });
    assert!(!probe(&mut manager, Applier::On, (7, 0)));
}

#[test]
fn new_sql_thread_after_a_rollback_is_an_error_unless_a_step_or_a_seen_stop_explains_it() {
    let found = |meanwhile: fn(&mut Manager), later| {
        let mut manager = Manager::new();
        probe(&mut manager, Applier::On, (7, 0));
        meanwhile(&mut manager);
        probe(&mut manager, Applier::On, later)
    };
    assert!(found(|_| {}, (8, 1)));
    assert!(!found(|_| {}, (8, 0)) && !found(|_| {}, (7, 1)));
    assert!(!found(|it| it.group.cluster_mut().next_seq += 1, (8, 1)));
    assert!(!found(|it| _ = probe(it, Applier::Off, (7, 0)), (8, 1)));
}
