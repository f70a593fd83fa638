//! The wait for newer votes after a network outage.

use super::{
    bereft_view, seen, short,
    switchover::lost_primary,
    tick::{lost_candidate, request},
};
use crate::{
    decide::{View, tick},
    fixture::*,
    model::{Millis, Route},
};

/// The primary is voted down since `suspected_ms`. An outage of `route` lasted `outage_ms` and ended `ago_ms` ago.
fn view(route: Route, outage_ms: u64, ago_ms: u64, suspected_ms: u64) -> View {
    after_outage(bereft_view(&Group::adopted()), route, outage_ms, ago_ms, suspected_ms)
}

fn after_outage(
    mut view: View,
    route: Route,
    outage_ms: u64,
    ago_ms: u64,
    suspected_ms: u64,
) -> View {
    seen(&mut view).doubt = Some(Millis(suspected_ms).into());
    seen(&mut view).tried(route.clone(), false, NOW.minus(Millis(outage_ms + ago_ms)));
    seen(&mut view).tried(route, true, NOW.minus(Millis(ago_ms)));
    view
}

fn fails_over(view: &View) -> bool {
    short(&tick(view)).contains(&"propose open_attempt".to_owned())
}

#[test]
fn automatic_failover_waits_after_a_server_or_the_primarys_host_becomes_reachable() {
    for route in [Route::Host(name(1)), Route::Server(name(2))] {
        let early = view(route.clone(), 2_500, 2_499, 12_000);
        assert!(!fails_over(&early), "{route:?}");
        let moves = short(&tick(&early));
        assert!(moves.iter().any(|it| it.contains("waits for newer votes")), "{moves:?}");
        assert!(fails_over(&view(route, 2_500, 2_500, 12_000)));
    }
}

#[test]
fn failover_also_waits_when_the_leaders_own_suspicion_has_ended() {
    let mut view = view(Route::Server(name(2)), 3_000, 10, 12_000);
    seen(&mut view).doubt = None;
    assert!(!fails_over(&view));
}

#[test]
fn failover_from_a_lost_candidate_or_during_a_switchover_also_waits() {
    for (group, view) in [lost_candidate(), lost_primary()] {
        let cause = &group.attempt().opening.cause;
        let ended =
            |ago_ms| after_outage(view.clone(), Route::Server(name(3)), 3_000, ago_ms, 12_000);
        assert!(!fails_over(&ended(2_499)), "{cause:?}");
        assert!(fails_over(&ended(2_500)), "{cause:?}");
    }
}

#[test]
fn short_outage_does_not_delay_a_failover() {
    assert!(fails_over(&view(Route::Server(name(2)), 2_499, 0, 12_000)));
}

#[test]
fn outage_that_ended_before_the_suspicion_does_not_delay_a_failover() {
    assert!(fails_over(&view(Route::Server(name(2)), 3_000, 100, 60)));
}

#[test]
fn login_to_a_replicas_host_does_not_delay_a_failover() {
    assert!(fails_over(&view(Route::Host(name(2)), 3_000, 0, 12_000)));
}

#[test]
fn operators_failover_does_not_wait_after_an_outage() {
    let mut view = view(Route::Host(name(1)), 3_000, 0, 12_000);
    seen(&mut view).request = Some(request());
    assert!(fails_over(&view));
}
