//! Rules beside a replica that is delayed, drained or stopped.

use super::{facts_of, parts, seen};
use crate::{
    decide::{View, rules},
    fixture::*,
    model::*,
};

#[test]
fn replica_that_has_long_received_nothing_gets_no_readers_in_an_outage() {
    for (stopped_ms, readers) in [(2_000, 2), (40_000, 1)] {
        let mut view = view(&Group::adopted(), bereft());
        link(facts_of(&mut view, 3)).receiver = Receiver::Off;
        seen(&mut view).seen_writable = Some(NOW);
        seen(&mut view).stale_since.insert(name(3), NOW.minus(Millis(stopped_ms)));
        let (cluster, seen) = parts(&view);
        assert_eq!(
            rules::routing::listing::listing(cluster, seen, true).unwrap().readers.len(),
            readers
        );
    }
}

#[test]
fn rejoin_of_a_drained_server_is_refused() {
    let mut group = Group::adopted();
    group.cluster_mut().members.get_mut(&name(3)).unwrap().left_out = Some(ann());
    let plan = rules::repair::rejoin::plan(
        &view(&group, healthy()),
        &"app1".into(),
        &name(3),
        Discard::Proved,
    );
    assert!(plan.refusals[0].contains("conclave undrain app1 db3"), "{:?}", plan.refusals);
}

#[test]
fn delayed_replica_does_not_stand_in_for_a_drained_candidate() {
    let mut view = view(&Group::adopted(), healthy());
    link(facts_of(&mut view, 3)).delay_seconds = 3600;
    let why = rules::repair::routine::drain_ends_protection(&view, &"app1".into(), &name(2));
    assert_eq!(why.unwrap(), "no other replica can be promoted");
}

/// Records an audit of a MariaDB server that has begun `age_ms` ago.
fn audit_xa(view: &mut View, server: u64, (age_ms, started_at): (u64, u64), has_it: bool) {
    let setup = Setup {
        started_at: Some(started_at),
        prepared: has_it.then(|| b"pay".to_vec()).into_iter().collect(),
        variables: [("sql_mode".into(), String::new())].into(),
        ..Setup::default()
    };
    let audit = seen(view).audits.entry(name(server)).or_default();
    audit.record_setup(NOW.minus(Millis(age_ms)), setup);
}

/// The primary is dead. db2 has restarted 5 s ago, and was audited before that.
fn after_restart_of_db2() -> View {
    let mut view = view(&Group::adopted(), bereft());
    audit_xa(&mut view, 2, (9_000, 100), false);
    let facts = facts_of(&mut view, 2);
    (facts.conditions.started_at, facts.uptime_seconds) = (Some(200), 5);
    view
}

fn is_db2_barred(view: &View) -> bool {
    let case = crate::decide::case::Case::of(view, &"app1".into()).unwrap();
    let received = [2, 3].map(|it| (name(it), case.facts(&name(it)).unwrap().received())).into();
    let ranking = rules::failover::candidate::rank(case, &received, None).ranking;
    let against = &ranking.iter().find(|it| it.server == name(2)).unwrap().against;
    against.iter().any(|it| it.contains("XA RECOVER"))
}

#[test]
fn restarted_mariadb_is_no_candidate_until_its_xa_recover_is_read() {
    let mut view = after_restart_of_db2();
    assert!(is_db2_barred(&view) && seen(&mut view).is_setup_outdated(&name(2)));
    audit_xa(&mut view, 2, (1_000, 200), false);
    assert!(!is_db2_barred(&view) && !seen(&mut view).is_setup_outdated(&name(2)));
    // This transaction was prepared after the restart, so no crash has interrupted its commit.
    audit_xa(&mut view, 2, (0, 200), true);
    assert!(!is_db2_barred(&view));
}

#[test]
fn xa_transaction_from_before_a_restart_bars_a_server_unless_the_primary_had_it_prepared_since() {
    for (age_ms, on_primary, is_barred) in
        [(2_000, true, false), (2_000, false, true), (8_000, true, true)]
    {
        let mut view = after_restart_of_db2();
        audit_xa(&mut view, 1, (age_ms, 100), on_primary);
        audit_xa(&mut view, 2, (1_000, 200), true);
        assert_eq!(is_db2_barred(&view), is_barred, "{age_ms} {on_primary}");
        audit_xa(&mut view, 2, (0, 200), false);
        assert!(!is_db2_barred(&view));
    }
}

#[test]
fn status_names_the_unfinished_promotion_after_its_replacement_was_undone() {
    let mut group = Group::passed();
    let cluster = group.cluster_mut();
    let mut first = cluster.attempt.take().unwrap();
    let mut second = first.clone();
    first.outcome = Some(Outcome::Superseded { by: Epoch(2) });
    second.id.epoch = Epoch(2);
    second.outcome = Some(Outcome::Aborted { why: "no acker".into(), unfinished: Vec::new() });
    cluster.history.extend([first.into(), second.into()]);
    let view = view(&group, [no_look(1), look(2, replica_facts(2, 1, run(1, 9)))]);
    let problems = rules::status::problem::list(&view, &"app1".into());
    assert!(problems.iter().any(|it| it.code() == "problem.promotion_unfinished"), "{problems:?}");
}
