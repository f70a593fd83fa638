//! Chains of replicas, and zones.

use super::{facts_of, ranking, repairs, seen};
use crate::{
    decide::{
        Move, View,
        case::Case,
        rules::{routing::vip_placement, status::problem},
        view::Contact,
    },
    fixture::*,
    model::{
        Applier, ClusterDefinition, Micros, Millis, Problem, Receiver, Route, SemiSync, ServerName,
        StepKind,
    },
    state::Command,
};

/// db5 replicates from db4, and db4 from db3.
fn chained() -> ClusterDefinition {
    let mut definition = definition(5);
    definition.policy.layout.sources = [(name(4), name(3)), (name(5), name(4))].into();
    definition.servers[3..].iter_mut().for_each(|server| server.acker = false);
    definition
}

/// All servers are healthy. db5 replicates from `source`.
fn view_with(source: u64) -> View {
    let mut looks = healthy();
    for (server, source) in [(4, 3), (5, source)] {
        let mut facts = replica_facts(server, source, run(1, 9));
        facts.semi_sync = facts.semi_sync.map(|it| SemiSync {
            replica_enabled: false,
            replica_active: false,
            ..it
        });
        looks.push(look(server, facts));
    }
    let mut view = view(&Group::with(chained()), looks);
    let contact = Contact { since: NOW.minus(Millis(60_000)), took: Micros(1_000) };
    seen(&mut view).contacts = (1..=5).map(|server| (name(server), contact)).collect();
    view
}

fn lose(view: &mut View, server: u64, for_ms: u64) {
    seen(view).observations.insert(name(server), no_look(server));
    seen(view).lost.insert(Route::Server(name(server)), NOW.minus(Millis(for_ms)));
}

/// The planned changes of source, as replica and new source.
fn moves(view: &View) -> Vec<(ServerName, ServerName)> {
    let of = |each: Move| {
        let Move::Propose { command } = each else { return None };
        let Command::PlanRepair { planned, .. } = *command else { return None };
        let StepKind::Follow { source, .. } = planned.goal else { return None };
        Some((planned.target, source))
    };
    repairs(view).into_iter().filter_map(of).collect()
}

#[test]
fn replica_leaves_a_dead_relay_for_the_nearest_one_that_works() {
    let mut view = view_with(4);
    assert_eq!((moves(&view), problem::list(&view, &"app1".into())), (vec![], vec![]));
    lose(&mut view, 4, 1_900);
    assert_eq!(moves(&view), []);
    lose(&mut view, 4, 2_000);
    assert_eq!(moves(&view), [(name(5), name(3))]);
    lose(&mut view, 3, 2_000);
    assert_eq!(moves(&view), [(name(5), name(1))]);
}

#[test]
fn replica_returns_only_to_a_relay_that_is_steady_and_has_caught_up() {
    let view = view_with(3);
    assert_eq!(moves(&view), [(name(5), name(4))]);
    let bypassed = Problem::RelayBypassed { server: name(5), relay: name(4), source: name(3) };
    assert_eq!(problem::list(&view, &"app1".into()), [bypassed]);
    let faults: [fn(&mut View); 5] = [
        |view| seen(view).contacts.get_mut(&name(4)).unwrap().since = NOW.minus(Millis(4_000)),
        |view| link(facts_of(view, 4)).lag_seconds = Some(3),
        |view| link(facts_of(view, 4)).receiver = Receiver::Connecting,
        |view| link(facts_of(view, 4)).source_host = "10.0.0.5".into(),
        |view| facts_of(view, 4).purged = run(1, 10),
    ];
    for (number, fault) in faults.into_iter().enumerate() {
        let mut view = view_with(3);
        fault(&mut view);
        assert!(!moves(&view).contains(&(name(5), name(4))), "fault {number}");
    }
}

#[test]
fn replica_that_an_operator_stopped_is_not_moved_when_its_relay_dies() {
    let mut view = view_with(4);
    lose(&mut view, 4, 9_000);
    facts_of(&mut view, 5).conditions.were_threads_switched = true;
    link(facts_of(&mut view, 5)).applier = Applier::Off;
    assert_eq!(moves(&view), []);
}

#[test]
fn transaction_written_on_a_relay_is_errant_although_its_replicas_have_it() {
    let mut view = view_with(4);
    for server in [4, 5] {
        facts_of(&mut view, server).executed = run(1, 9).union(&run(4, 1));
    }
    let field = crate::decide::rules::status::forecast::rank(&view, &"app1".into(), None).unwrap();
    assert_eq!((field.target, field.errant.into_keys().collect()), (run(1, 9), names(&[4, 5])));
}

#[test]
fn replica_of_a_relay_with_filters_is_not_promoted() {
    let mut view = view_with(4);
    link(facts_of(&mut view, 4)).filters = "Replicate_Do_DB: app".into();
    let db5 = ranking(&view, Some(5)).into_iter().find(|it| it.server == name(5)).unwrap();
    assert_eq!(db5.against, ["its relay db4 has replication or binlog filters"]);
}

#[test]
fn promotion_stays_in_the_zone_unless_an_operator_names_a_server() {
    let best = |stay_in_zone, is_db3_up: bool, wanted| {
        let mut definition = definition(3);
        definition.policy.stay_in_zone = stay_in_zone;
        let zones = [(1, "east"), (2, "west"), (3, "east")];
        definition.policy.layout.zones = zones.map(|(n, zone)| (name(n), zone.into())).into();
        let mut view = view(&Group::with(definition), healthy());
        if !is_db3_up {
            lose(&mut view, 3, 0);
        }
        ranking(&view, wanted).into_iter().find(|it| it.against.is_empty()).map(|it| it.server)
    };
    assert_eq!([best(false, true, None), best(false, false, None)], [3, 2].map(|n| Some(name(n))));
    assert_eq!([best(true, false, None), best(true, false, Some(2))], [None, Some(name(2))]);
}

#[test]
fn unknown_source_circle_chained_acker_and_missing_zone_are_mistakes() {
    let first = |change: fn(&mut ClusterDefinition)| {
        let mut definition = chained();
        change(&mut definition);
        definition.mistakes().into_iter().next().unwrap_or_default()
    };
    assert_eq!(first(|_| {}), "");
    let unknown = first(|it| drop(it.policy.layout.sources.insert(name(5), name(9))));
    assert!(unknown.starts_with("server db5: source \"db9\" is not"), "{unknown}");
    let circle = first(|it| drop(it.policy.layout.sources.insert(name(4), name(5))));
    assert!(circle.contains("leads back to db4"), "{circle}");
    assert!(first(|it| it.servers[4].acker = true).ends_with("set acker = false"));
    assert!(first(|it| it.policy.stay_in_zone = true).ends_with("a zone for each server"));
}

#[test]
fn replica_of_a_relay_that_has_stopped_gets_no_readers() {
    let readers = |view: &View| {
        let (cluster, seen) = (view.group.clusters.values().next(), view.clusters.values().next());
        let case = Case { view, cluster: cluster.unwrap(), seen: seen.unwrap() };
        vip_placement::reader_homes(case).into_iter().cloned().collect::<Vec<_>>()
    };
    let mut view = view_with(4);
    assert_eq!(readers(&view), [2, 3, 4, 5].map(name));
    facts_of(&mut view, 3).replica.as_mut().unwrap().applier = Applier::Off;
    assert_eq!(readers(&view), [name(2)]);
}
