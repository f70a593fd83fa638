//! A person's stop of an applier, and the stops that are none.

use super::*;
use crate::{
    fixture::link,
    model::{Applier, Hold},
};

fn replica(applier: Applier, were_threads_switched: bool) -> ServerFacts {
    let mut facts = replica_facts(2, 1, run(1, 9));
    link(&mut facts).applier = applier;
    facts.conditions.were_threads_switched = were_threads_switched;
    facts
}

fn found(manager: &mut Manager, probes: &[ServerFacts]) -> Option<Hold> {
    for facts in probes {
        manager.pass(500);
        manager.probe(2, facts.clone());
    }
    manager.observer.seen(&manager.cluster()).unwrap().holds.get(&name(2)).cloned()
}

#[test]
fn hold_and_its_condition_outlast_a_restart_and_end_with_a_plain_start() {
    let mut manager = Manager::new();
    let mut limited = replica(Applier::On, true);
    link(&mut limited).until = Some("SQL_BEFORE_GTIDS".into());
    let hold = found(&mut manager, &[limited, replica(Applier::Off, false)]);
    assert_eq!(hold.unwrap().until.as_deref(), Some("SQL_BEFORE_GTIDS"));
    assert_eq!(found(&mut manager, &[replica(Applier::On, true)]), None);
}

#[test]
fn only_a_stop_without_an_error_a_restart_or_a_step_is_a_hold() {
    let (runs, stopped) = (replica(Applier::On, true), replica(Applier::Off, true));
    let is_held = |probes: &[ServerFacts]| found(&mut Manager::new(), probes).is_some();
    assert!(is_held(&[runs.clone(), stopped.clone()]));
    assert!(is_held(std::slice::from_ref(&stopped)), "it was stopped before this manager started");
    assert!(!is_held(&[runs.clone(), replica(Applier::Off, false)]));
    let broken = replica(Applier::Broken { code: 1062, text: "Duplicate entry".into() }, true);
    assert!(!is_held(&[runs.clone(), broken, stopped.clone(), stopped.clone()]));

    let mut manager = Manager::new();
    manager.group.cluster_mut().members.get_mut(&name(2)).unwrap().is_half_linked = true;
    assert_eq!(found(&mut manager, std::slice::from_ref(&stopped)), None);
    assert!(found(&mut manager, &[runs, stopped]).is_some());
}

#[test]
fn hold_outlasts_the_removal_of_the_channel() {
    let (mut manager, stopped) = (Manager::new(), replica(Applier::Off, true));
    let removed = ServerFacts { replica: None, ..stopped.clone() };
    assert!(found(&mut manager, &[stopped, removed]).is_some());
    assert_eq!(found(&mut manager, &[replica(Applier::On, true)]), None);
}

#[test]
fn hold_outlasts_a_failover_that_follows_the_stop_at_once() {
    let (mut manager, stopped) = (Manager::new(), [replica(Applier::Off, true)]);
    assert!(found(&mut manager, &stopped).is_some());
    manager.group.cluster_mut().primary_terms[0].primary = name(3);
    assert!(found(&mut manager, &stopped).is_some());
}

#[test]
fn stop_during_a_catch_up_is_a_hold_if_the_run_says_so_or_the_step_has_ended() {
    use crate::{
        fixture::met,
        model::{StepKind, StepOutcome},
    };
    let (runs, stopped) = (replica(Applier::On, true), replica(Applier::Off, true));
    let is_held = |outcome: Option<StepOutcome>, probes: &[ServerFacts]| {
        let mut manager = Manager::new();
        manager.group = Group::elected();
        let step = manager.group.steps("apply")[0];
        let attempt = manager.group.cluster_mut().attempt.as_mut().unwrap();
        attempt.steps.iter_mut().find(|it| it.id == step).unwrap().goal =
            StepKind::CatchUp { donor: name(3), target: run(1, 12) };
        manager.group.begin(step);
        found(&mut manager, std::slice::from_ref(&runs));
        if let Some(outcome) = outcome {
            manager.group.end(step, outcome);
        }
        found(&mut manager, probes).is_some()
    };
    let late = [runs.clone(), runs.clone(), stopped];
    assert!(!is_held(None, &late), "the step may have stopped it");
    assert!(is_held(Some(crate::fixture::failed().at_hold()), &late[2..]));
    assert!(is_held(Some(met(&run(1, 12))), &late));
    assert!(
        !is_held(Some(met(&run(1, 12))), &late[1..]),
        "the first probe may be older than the step's stop"
    );
}
