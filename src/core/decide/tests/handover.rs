//! Whether another manager should lead: each reason, and everything that speaks against it.

use super::{bereft_view, seen, short};
use crate::{
    decide::{OperatorRequest, View, rules::failover::handover},
    fixture::*,
    model::{ClusterDefinition, ManagerId, Micros, Millis, Mode, Route},
};

fn server(number: u64) -> Route {
    Route::Server(name(number))
}

/// What a manager tells that it reaches.
fn tells(view: &mut View, manager: u64, routes: &[Route]) {
    let tally = seen(view).tally.as_mut().expect("ballots");
    let counted = tally.ballots.get_mut(&ManagerId(manager)).expect("a ballot");
    counted.ballot.routes = routes.iter().cloned().collect();
}

fn lose(view: &mut View, route: Route, ago: u64) {
    seen(view).lost.insert(route, NOW.minus(Millis(ago)));
}

fn next(view: &View) -> Vec<String> {
    short(&handover::next(view).into_iter().collect::<Vec<_>>())
}

/// db1 is dead, and this manager lost db3, too, so long ago; the second one reaches both replicas.
fn cut_off(group: &Group, ago: u64) -> View {
    let mut view = bereft_view(group);
    seen(&mut view).observations.insert(name(3), no_look(3));
    lose(&mut view, server(3), ago);
    lose(&mut view, server(1), ago);
    tells(&mut view, 2, &[server(2), server(3)]);
    view
}

const OVER: &str = "hand over to 2: the new leader can reach db3, and this manager cannot";

#[test]
fn leader_that_lacks_an_acker_of_the_dead_primary_hands_over_to_one_that_does_not() {
    let view = cut_off(&Group::adopted(), 1_000);
    assert_eq!(next(&view), [OVER]);
    assert_eq!(next(&cut_off(&Group::adopted(), 999)), [""; 0]);
}

#[test]
fn the_one_that_lacks_least_leads() {
    let mut view = cut_off(&Group::adopted(), 1_000);
    tells(&mut view, 2, &[server(3)]);
    assert_eq!(next(&view), [""; 0], "it lacks as much as this one");
    tells(&mut view, 3, &[server(2), server(3)]);
    let why = "the new leader can reach db3, and this manager cannot";
    assert_eq!(next(&view), [format!("hand over to 3: {why}")]);
}

#[test]
fn nobody_who_does_not_tell_or_told_long_ago_is_given_the_lead() {
    let mut view = cut_off(&Group::adopted(), 1_000);
    let mut silent = view.clone();
    tells(&mut silent, 2, &[]);
    assert_eq!(next(&silent), [""; 0]);
    let tally = seen(&mut view).tally.as_mut().expect("ballots");
    tally.ballots.get_mut(&ManagerId(2)).expect("a ballot").age = Micros(1_000_001);
    assert_eq!(next(&view), [""; 0]);
}

#[test]
fn lead_is_handed_over_once_in_a_while_and_not_while_an_operator_waits() {
    let mut view = cut_off(&Group::adopted(), 1_000);
    view.handed_at = Some(NOW.minus(Millis(9_999)));
    assert_eq!(next(&view), [""; 0]);
    view.handed_at = Some(NOW.minus(Millis(10_000)));
    assert_eq!(next(&view), [OVER]);
    seen(&mut view).request = Some(OperatorRequest {
        actor: ann(),
        wanted: None,
        asserted_dead: false,
        interval_waived: false,
        leaves_read_only: false,
        switchover: None,
        accepts_loss: false,
    });
    assert_eq!(next(&view), [""; 0]);
}

#[test]
fn whatever_else_stands_against_a_failover_would_stand_against_the_next_leaders() {
    let mut view = cut_off(&Group::adopted(), 1_000);
    // A dead primary that a replica still hears, and a doubt that is young.
    let tally = seen(&mut view).tally.as_mut().expect("ballots");
    for counted in tally.ballots.values_mut() {
        let hears = crate::model::Hearing::Hears { age: Micros(1) };
        counted.ballot.hearing.insert(name(2), hears);
    }
    assert_eq!(next(&view), [""; 0]);
}

#[test]
fn leader_that_cannot_log_in_to_the_dead_primarys_host_hands_over_to_one_that_can() {
    let group = Group::with(ClusterDefinition { mode: Mode::Fenced, ..definition(3) });
    let mut view = bereft_view(&group);
    let host = Route::Host(name(1));
    seen(&mut view).logins.insert(name(1), Err("no route".into()));
    lose(&mut view, host.clone(), 1_000);
    assert_eq!(next(&view), [""; 0]);
    tells(&mut view, 2, &[host]);
    let why = "the new leader can reach the host of db1, and this manager cannot";
    assert_eq!(next(&view), [format!("hand over to 2: {why}")]);
}

/// It can be closed over SQL where nobody logs in to its host.
#[test]
fn leader_that_could_not_fence_the_primary_hands_over_to_one_that_its_mysqld_answers() {
    let group = Group::with(ClusterDefinition { mode: Mode::Fenced, ..definition(3) });
    let mut view = bereft_view(&group);
    seen(&mut view).logins.insert(name(1), Err("no route".into()));
    lose(&mut view, Route::Host(name(1)), 1_000);
    lose(&mut view, server(1), 1_000);
    assert_eq!(next(&view), [""; 0]);
    tells(&mut view, 2, &[server(1)]);
    let why = "the new leader can reach db1, and this manager cannot";
    assert_eq!(next(&view), [format!("hand over to 2: {why}")]);
}

#[test]
fn attempt_that_stands_still_for_want_of_a_way_is_handed_over_with_the_lead() {
    let group = Group::passed();
    let mut view = view(&group, bereft());
    seen(&mut view).tally = Some(tally(group.cluster().epoch, [crate::model::Answer::Up; 3]));
    lose(&mut view, server(2), 1_000);
    tells(&mut view, 3, &[server(2), server(3)]);
    assert_eq!(next(&view), [""; 0], "it has just moved");
    seen(&mut view).progress_at = NOW.minus(Millis(1_500));
    let why = "the new leader can reach db2, and this manager cannot";
    assert_eq!(next(&view), [format!("hand over to 3: {why}")]);
}

#[test]
fn candidate_that_pauses_in_a_long_recovery_is_no_reason_to_hand_over() {
    let hands_over = |worked: u64, lost: u64| {
        let group = Group::elected();
        let mut view = view(&group, bereft());
        seen(&mut view).tally = Some(tally(group.cluster().epoch, [crate::model::Answer::Down; 3]));
        seen(&mut view).opened_at = Some(NOW.minus(Millis(worked + lost)));
        seen(&mut view).progress_at = NOW.minus(Millis(lost));
        lose(&mut view, server(2), lost);
        tells(&mut view, 3, &[server(2), server(3)]);
        handover::next(&view).is_some()
    };
    assert!(!hands_over(60_000, 9_999));
    assert!(hands_over(60_000, 10_000));
    assert!(hands_over(100, 1_500));
}

#[test]
fn while_all_is_calm_a_way_has_to_be_lost_for_long() {
    let mut view = view(&Group::adopted(), healthy());
    seen(&mut view).tally = Some(tally(crate::model::Epoch(0), [crate::model::Answer::Up; 3]));
    tells(&mut view, 2, &[server(1), server(2), server(3)]);
    lose(&mut view, server(1), 9_999);
    assert_eq!(next(&view), [""; 0]);
    lose(&mut view, server(1), 10_000);
    let why = "the new leader can reach db1, and this manager cannot";
    assert_eq!(next(&view), [format!("hand over to 2: {why}")]);
    seen(&mut view).doubt = Some(Micros(1));
    assert_eq!(next(&view), [""; 0], "something has just begun");
}
