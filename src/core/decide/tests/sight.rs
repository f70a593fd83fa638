//! Status says no more than the managers know.

use std::net::Ipv4Addr;

use super::{bereft_view, seen};
use crate::{
    decide::{
        View,
        case::Case,
        rules::{
            failover::request,
            status::{forecast, problem, sight},
        },
        view::Contact,
    },
    fixture::*,
    model::*,
};

/// All is well, and has been for a minute.
fn calm() -> View {
    let mut view = view(&Group::adopted(), healthy());
    let before = NOW.minus(Millis(60_000));
    view.leads_since = before;
    let seen = seen(&mut view);
    (seen.tally, seen.progress_at) = (Some(tally(Epoch(0), [Answer::Up; 3])), before);
    let contact = Contact { since: before, took: Micros(1_000) };
    seen.contacts = (1..=3).map(|server| (name(server), contact)).collect();
    view
}

fn sight_of(view: &mut View, manager: u64) -> &mut Sight {
    seen(view).sights.entry(ManagerId(manager)).or_default()
}

fn deny(view: &mut View, manager: u64, server: u64) {
    sight_of(view, manager).failures.insert(name(server), (Micros(200_000), "denied".into()));
}

fn silence(view: &mut View, manager: u64) {
    seen(view).tally.as_mut().unwrap().ballots.remove(&ManagerId(manager));
}

fn put_leader_on_db1(view: &mut View) {
    seen(view).resolved.insert(name(1), [Ipv4Addr::LOCALHOST.into()].into());
}

fn fails_over(view: &View) -> Vec<bool> {
    forecast::list(view, &"app1".into()).iter().map(|it| it.to.is_some()).collect()
}

fn cut_off(view: &View) -> Vec<Problem> {
    let mut all = problem::list(view, &"app1".into());
    all.retain(|it| matches!(it, Problem::ManagerCutOff { .. }));
    all
}

#[test]
fn follower_that_cannot_monitor_a_running_server_is_named_with_its_error() {
    let mut view = calm();
    deny(&mut view, 2, 3);
    assert_eq!(
        cut_off(&view),
        [Problem::ManagerCutOff { manager: 2, server: name(3), why: "denied".into() }]
    );
    // The follower's probe may be older than the server's start.
    seen(&mut view).contacts.get_mut(&name(3)).unwrap().since = NOW.minus(Millis(500));
    assert_eq!(cut_off(&view), []);
}

#[test]
fn leader_is_named_only_once_the_others_would_have_noticed_a_crash() {
    let named_after = |ms| {
        let mut view = calm();
        let (seen, route) = (seen(&mut view), Route::Server(name(3)));
        seen.observe(no_look(3), NOW.minus(Millis(ms)));
        let votes = &mut seen.tally.as_mut().unwrap().ballots;
        votes.get_mut(&ManagerId(2)).unwrap().ballot.routes.insert(route);
        cut_off(&view)
    };
    assert_eq!(named_after(2_000), []);
    let why = "connection refused".into();
    assert_eq!(named_after(4_000), [Problem::ManagerCutOff { manager: 1, server: name(3), why }]);
}

#[test]
fn loss_of_a_host_takes_its_manager_along() {
    let mut view = calm();
    sight_of(&mut view, 2).local.insert(name(1));
    assert_eq!(fails_over(&view), [true; 3]);
    silence(&mut view, 3);
    let host = forecast::list(&view, &"app1".into()).remove(2);
    assert_eq!(host.refusals, [Refusal::NoMajority { left: 1, needed: 2, voters: 3 }]);

    // A manager of an older release does not tell its host.
    let mut view = calm();
    silence(&mut view, 3);
    assert_eq!(fails_over(&view), [true, false, false]);
    sight_of(&mut view, 2).local.insert(name(2));
    assert_eq!(fails_over(&view), [true, false, true]);

    // The manager that is down anyway costs no further vote.
    let mut view = calm();
    sight_of(&mut view, 3).local.insert(name(1));
    silence(&mut view, 3);
    assert_eq!(fails_over(&view), [true, false, true]);
}

#[test]
fn loss_of_the_leaders_host_is_no_better_than_the_loss_of_the_leader() {
    let mut view = calm();
    deny(&mut view, 2, 2);
    assert_eq!(fails_over(&view), [true; 3], "manager 3 can lead");
    deny(&mut view, 3, 3);
    assert_eq!(fails_over(&view), [true, false, true]);
    put_leader_on_db1(&mut view);
    assert_eq!(fails_over(&view), [true, false, false]);

    let mut view = calm();
    put_leader_on_db1(&mut view);
    assert_eq!(fails_over(&view), [true; 3]);
}

#[test]
fn further_fault_is_no_reason_against_the_present_failover() {
    let mut group = Group::adopted();
    group.cluster_mut().definition.policy.automatic = false;
    let (mut view, cluster) = (bereft_view(&group), "app1".into());
    silence(&mut view, 3);
    let present = request::refusals(&view, &cluster, None);
    for it in forecast::of_outage(forecast::list(&view, &cluster), &present) {
        assert_eq!(it.refusals, [Refusal::NotAutomatic], "{}", it.fault);
    }
}

#[test]
fn probe_of_the_primary_counts_only_until_it_misses_its_pings() {
    let is_current = |doubt_ms: u64, probe_ms| {
        let mut view = calm();
        seen(&mut view).doubt = Some(Millis(doubt_ms).into());
        seen(&mut view).observations.get_mut(&name(1)).unwrap().at = NOW.minus(Millis(probe_ms));
        sight::current_facts(Case::of(&view, &"app1".into()).unwrap(), &name(1)).is_some()
    };
    assert!(!is_current(600, 900));
    assert!(is_current(100, 900), "one late ping");
    assert!(is_current(5_000, 900), "another manager's suspicion");
}

#[test]
fn group_that_has_never_managed_the_cluster_was_not_replaced() {
    let mut view = calm();
    (seen(&mut view).rival, seen(&mut view).is_taken_over) = (Some("group b7".into()), true);
    let mut group = Group::empty();
    let definition = Box::new(definition(3));
    group.apply(crate::state::Command::ApplyDefinition {
        definition,
        replaces: None,
        actor: ann(),
    });
    view.group = std::sync::Arc::new(group.state);
    let found = problem::list(&view, &"app1".into());
    assert!(matches!(found[..], [Problem::NoPrimary { .. }, ..]), "{found:?}");
}

#[test]
fn server_that_answers_another_manager_is_not_unreachable_by_an_old_probe() {
    for (mut probe, why) in
        [(no_look(3), "connection refused"), (healthy().remove(2), "no probe finished in time")]
    {
        let (mut view, began) = (calm(), NOW.minus(Millis(4_000)));
        probe.at = began;
        seen(&mut view).observe(probe, began);
        let votes = &mut seen(&mut view).tally.as_mut().unwrap().ballots;
        votes.get_mut(&ManagerId(2)).unwrap().ballot.routes.insert(Route::Server(name(3)));
        sight_of(&mut view, 2).returned.insert(name(3));
        let mut found = problem::list(&view, &"app1".into());
        found.retain(|it| it.server() == Some(&name(3)));
        assert_eq!(
            found,
            [Problem::ManagerCutOff { manager: 1, server: name(3), why: why.into() }]
        );
    }
}
