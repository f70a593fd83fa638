//! The rules take a past event from a record or from the server's own evidence, however long ago it was.

use super::{facts_of, repairs, seen, short};
use crate::{fixture::*, model::*};

#[test]
fn receiver_that_has_given_up_is_started_unless_its_error_is_fatal_or_an_operator_has_stopped_the_applier()
 {
    let repaired = |error: Option<u32>, applier| {
        let mut view = view(&Group::adopted(), healthy());
        facts_of(&mut view, 3).conditions.were_threads_switched = true;
        let link = link(facts_of(&mut view, 3));
        (link.receiver, link.applier) = (Receiver::Off, applier);
        link.receiver_error = error.map(|code| (code, "a test".into()));
        short(&repairs(&view))
    };
    assert_eq!(repaired(Some(2003), Applier::On), ["plan follow db3"]);
    assert_eq!(repaired(Some(2003), Applier::Off), [""; 0]);
    assert_eq!(repaired(Some(13114), Applier::On), [""; 0]);
    assert_eq!(repaired(Some(1045), Applier::On), [""; 0]);
    assert_eq!(repaired(None, Applier::On), [""; 0]);
}

#[test]
fn recorded_start_time_tells_a_restart_from_an_operators_read_only_at_any_uptime() {
    let mut group = Group::adopted();
    group.cluster_mut().members.get_mut(&name(1)).unwrap().traits.writable_start = Some(7);
    for (uptime, seen_writable) in
        [(2, None), (7 * 86_400, None), (2, Some(NOW)), (3600, Some(NOW))]
    {
        let repaired = |start| {
            let mut view = view(&group, healthy());
            seen(&mut view).seen_writable = seen_writable;
            let facts = facts_of(&mut view, 1);
            (facts.read_only, facts.uptime_seconds, facts.conditions.started_at) =
                (true, uptime, Some(start));
            short(&repairs(&view))
        };
        assert_eq!(repaired(8), ["plan open_for_writes db1"]);
        assert_eq!(repaired(7), [""; 0]);
    }
}

#[test]
fn replica_that_a_restart_left_stopped_a_week_ago_is_started() {
    let mut view = view(&Group::adopted(), healthy());
    let facts = facts_of(&mut view, 3);
    (facts.uptime_seconds, link(facts).receiver) = (7 * 86_400, Receiver::Off);
    assert_eq!(short(&repairs(&view)), ["plan follow db3"]);
}

#[test]
fn server_that_a_clone_has_emptied_is_no_candidate_no_donor_and_no_reader() {
    use crate::decide::{
        case::Case,
        rules::{repair::rejoin, routing::vip_placement},
    };
    let mut view = view(&Group::adopted(), healthy());
    facts_of(&mut view, 2).conditions.is_emptied = true;
    let case = Case::of(&view, &"app1".into()).unwrap();
    assert_eq!(super::ranking(&view, Some(2)).pop().unwrap().against, [Conditions::EMPTIED]);
    assert_eq!(rejoin::donor(case, &name(3)), Some(name(1)));
    assert_eq!(vip_placement::reader_homes(case), [&name(3)]);
}

#[test]
fn primary_that_its_guard_has_left_in_offline_mode_is_discovered() {
    let mut view = view(&Group::adopted(), healthy());
    facts_of(&mut view, 1).offline = true;
    let case = crate::decide::case::Case::of(&view, &"app1".into()).unwrap();
    assert_eq!(crate::decide::rules::repair::tasks::discover(case), Ok(name(1)));
}

#[test]
fn spare_acker_is_reconnected_before_its_own_retry_unless_its_login_is_denied() {
    let repaired = |error: Option<u32>, absent_s: u64| {
        let mut view = view(&Group::adopted(), healthy());
        seen(&mut view).absent.insert(name(3), NOW.minus(Micros(absent_s * 1_000_000)));
        let link = link(facts_of(&mut view, 3));
        (link.receiver, link.options.connect_retry_s) = (Receiver::Connecting, 60);
        link.receiver_error = error.map(|code| (code, "a test".into()));
        short(&repairs(&view))
    };
    assert_eq!(repaired(Some(3032), 3), ["plan follow db3"]);
    assert_eq!(repaired(None, 3), ["plan follow db3"]);
    assert_eq!(repaired(None, 1), [""; 0]);
    assert_eq!(repaired(Some(1045), 3), [""; 0]);
}

#[test]
fn replica_with_a_torn_relay_log_is_repaired_while_the_primary_has_its_transactions() {
    let repaired = |uptime_seconds, purged| {
        let mut view = view(&Group::adopted(), healthy());
        facts_of(&mut view, 1).purged = purged;
        let facts = facts_of(&mut view, 3);
        (facts.uptime_seconds, facts.executed) = (uptime_seconds, run(1, 5));
        facts.conditions.were_threads_switched = true;
        link(facts).applier = Applier::Broken { code: 13121, text: "a test".into() };
        short(&repairs(&view))
    };
    assert_eq!(repaired(5, run(1, 5)), ["plan follow db3"]);
    assert_eq!(repaired(5, run(1, 6)), [""; 0]);
    assert_eq!(repaired(3600, run(1, 5)), [""; 0]);
}

#[test]
fn replica_whose_gtids_were_reset_while_it_was_connected_is_no_candidate_and_needs_a_copy() {
    let mut view = view(&Group::adopted(), healthy());
    let facts = facts_of(&mut view, 2);
    facts.executed = GtidSet::run(&uuid(1), 8, 9);
    link(facts).retrieved = GtidSet::run(&uuid(1), 8, 9);
    let problems = crate::decide::rules::status::problem::list(&view, &"app1".into());
    assert!(problems.iter().any(|it| it.code() == "problem.cannot_follow"), "{problems:?}");
    let against = super::ranking(&view, Some(2)).pop().unwrap().against;
    assert!(against.contains(&MissingRows::HistoryReplaced.sentence().into()), "{against:?}");
}

#[test]
fn hole_that_a_reset_leaves_in_a_replicas_gtids_differs_from_a_gap_of_its_parallel_applier() {
    let needs_copy = |primary: &str, replica: &str, was_reset_seen| {
        let set = |runs: &str| format!("{}:{runs}", uuid(1)).parse::<GtidSet>().unwrap();
        let mut group = Group::adopted();
        group.cluster_mut().members.get_mut(&name(2)).unwrap().has_new_history = was_reset_seen;
        let mut view = view(&group, healthy());
        facts_of(&mut view, 1).executed = set(primary);
        let facts = facts_of(&mut view, 2);
        facts.executed = set(replica);
        link(facts).retrieved = set(primary);
        let problems = crate::decide::rules::status::problem::list(&view, &"app1".into());
        problems.iter().any(|it| it.code() == "problem.cannot_follow")
    };
    for (primary, replica, was_reset_seen, expected) in [
        ("1-900", "8-500", true, true),
        ("1-900", "8-512", false, false),
        ("1-900", "8-513", false, true),
        ("1-900", "800-900", false, true),
        ("1-900", "1-900", true, false),
        // A DBA has set gtid_purged to an older value after the reset.
        ("1-900", "1-100:200-900", false, true),
        ("1-900", "1-500:600-900", true, false),
        // The primary fills a hole of its own, and the replica lags.
        ("1-110:200-900", "1-100:200-900", false, false),
    ] {
        assert_eq!(
            needs_copy(primary, replica, was_reset_seen),
            expected,
            "{replica} of {primary}"
        );
    }
}
