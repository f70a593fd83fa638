//! The signs that put a server's rows in doubt, the effects of that doubt, and the leader's pass that ends it.

use super::{super::repairs, *};
use crate::{
    decide::{
        Move,
        rules::{
            failover::loss,
            server::doubt,
            status::forecast::{self, PossibleLoss},
        },
    },
    model::{ApplierError, DataReport, Election, GtidSet, MissingRows, Mono, Setup},
};

fn group() -> Group {
    let mut group = Group::adopted();
    group.apply(Command::Upgrade { format: GroupState::FORMAT });
    group
}

fn case(view: &View) -> Case<'_> {
    Case::of(view, &"app1".into()).unwrap()
}

/// The view of a healthy cluster with this sign, after the leader has recorded it.
fn shown(group: &mut Group, sign: fn(&mut View)) -> View {
    for _ in 0..4 {
        let mut view = view(group, healthy());
        sign(&mut view);
        match (1..=3).find_map(|it| doubt::record(case(&view), &name(it))) {
            Some(command) => assert_eq!(group.apply(command), Reply::Ok),
            None => return view,
        }
    }
    panic!("the leader records the same sign again and again")
}

fn fail(view: &mut View, code: u32) {
    link(facts_of(view, 2)).applier = Applier::Broken { code, text: "a test".into() };
}

fn skipped() -> Group {
    let mut group = group();
    shown(&mut group, |it| fail(it, 1062));
    group
}

fn audit_setup(view: &mut View, server: u64, setup: Setup) {
    seen(view).audits.entry(name(server)).or_default().setup = Some((NOW, setup));
}

fn audit_data(view: &mut View, server: u64, at: Mono, report: DataReport) {
    seen(view).audits.entry(name(server)).or_default().data = Some((at, report));
}

fn list_blackholes(view: &mut View, of_primary: &[&str], listed: Mono) {
    let report = |tables: &[&str]| DataReport {
        blackholes: Some(tables.iter().map(|it| (*it).to_owned()).collect()),
        ..DataReport::default()
    };
    audit_data(view, 1, listed, report(of_primary));
    audit_data(view, 2, Mono(NOW.0 - 5), report(&["shop.orders"]));
}

fn add_errant(view: &mut View, server: u64, harmless: Option<GtidSet>) {
    facts_of(view, server).executed = run(1, 9).union(&run(server, 1));
    let report = DataReport { harmless, examined: run(server, 1), ..DataReport::default() };
    audit_data(view, server, NOW, report);
}

/// The pass that the leader begins.
fn own_pass(view: &View) -> Option<Pass> {
    repairs(view).into_iter().find_map(|each| {
        let Move::Propose { command } = each else { return None };
        let Command::Verify { change: PassChange::Begin(pass), .. } = *command else { return None };
        Some(*pass)
    })
}

fn begin_own(group: &mut Group) {
    let pass = own_pass(&view(group, healthy())).unwrap();
    assert_eq!(change(group, PassChange::Begin(Box::new(pass))), Reply::Ok);
}

fn told(view: &View) -> Vec<String> {
    let notes = note::list(view, &"app1".into()).into_iter();
    notes.filter(|it| it.code() == "note.rows_in_doubt").map(|it| it.sentence()).collect()
}

#[test]
fn each_sign_leaves_a_doubt_that_the_leader_compares_once_the_sign_has_ended() {
    type Sign = fn(&mut View);
    let signs: [(&str, Sign); 7] = [
        ("skipped", |it| fail(it, 1032)),
        ("filtered", |it| link(facts_of(it, 2)).filters = "Replicate_Ignore_DB: shop".into()),
        ("errant_rows", |it| add_errant(it, 2, None)),
        ("blackhole", |it| list_blackholes(it, &[], NOW)),
        ("inexact_applier", |it| {
            let variables = [("ASSIGN_GTIDS_TO_ANONYMOUS_TRANSACTIONS".into(), "LOCAL".into())];
            audit_setup(it, 2, Setup { variables: variables.into(), ..Setup::default() });
        }),
        ("withheld", |it| {
            let binlog_filters = "binlog_ignore_db = shop".into();
            audit_setup(it, 1, Setup { binlog_filters, ..Setup::default() });
        }),
        ("left_behind", |it| {
            let primary = facts_of(it, 1);
            (primary.version, primary.log_replica_updates) = ("11.8.6-MariaDB".into(), false);
            primary.executed = run(1, 9).union(&run(7, 1));
            seen(it).progress_at = Mono(0);
        }),
    ];
    for (code, sign) in signs {
        let mut group = group();
        assert_eq!(own_pass(&shown(&mut group, sign)), None, "{code}");
        assert_eq!(doubts(&group), [code]);
        assert!(told(&view(&group, healthy()))[0].starts_with("the rows of db2 are in doubt"));
        begin_own(&mut group);
        end(&mut group, &[]);
        assert_eq!(doubts(&group), [""; 0], "{code}");
    }
}

#[test]
fn everyday_events_raise_no_doubt() {
    let events: [fn(&mut View); 7] = [
        |_| {},
        |it| link(facts_of(it, 2)).applier = Applier::Off,
        |it| fail(it, 13121),
        |it| fail(it, 1950),
        |it| add_errant(it, 2, Some(run(2, 1))),
        |it| list_blackholes(it, &["shop.orders"], NOW),
        |it| list_blackholes(it, &[], Mono(NOW.0 - 9)),
    ];
    for (number, event) in events.into_iter().enumerate() {
        let mut group = group();
        let view = shown(&mut group, event);
        assert!(doubts(&group).is_empty() && told(&view).is_empty(), "event {number}");
        assert_eq!(own_pass(&view), None, "event {number}");
    }
}

#[test]
fn group_in_format_22_records_and_shows_no_new_reason() {
    let mut group = Group::adopted();
    assert!(told(&shown(&mut group, |it| fail(it, 1062))).is_empty());
    assert_eq!(doubts(&passed(group, &[(2, rows())])), ["other_rows"]);
}

#[test]
fn entry_of_the_error_log_raises_the_doubt_only_once() {
    let logged: fn(&mut View) = |it| facts_of(it, 2).conditions.applier_failed_at = Some(5);
    let mut group = group();
    let mut unrecorded = bereft_view(&group);
    logged(&mut unrecorded);
    assert_eq!(ranking(&unrecorded, None)[0].server, name(3));
    shown(&mut group, logged);
    assert_eq!(doubts(&group), ["skipped"]);
    let mut group = passed(group, &[]);
    shown(&mut group, logged);
    assert_eq!(doubts(&group), [""; 0]);
    shown(&mut group, |it| facts_of(it, 2).conditions.applier_failed_at = Some(6));
    assert_eq!(doubts(&group), ["skipped"]);
}

#[test]
fn server_in_doubt_ranks_behind_one_that_has_less_and_one_with_a_harmless_errant_transaction() {
    let weaknesses: [fn(&mut View); 2] =
        [|it| facts_of(it, 3).executed = run(1, 6), |it| add_errant(it, 3, Some(run(3, 1)))];
    for weaken in weaknesses {
        let first = |group: Group| {
            let mut view = bereft_view(&group);
            weaken(&mut view);
            ranking(&view, None).remove(0).server
        };
        assert_eq!([first(group()), first(skipped())], [name(2), name(3)]);
    }
}

#[test]
fn line_on_loss_names_the_doubt_of_the_candidate_and_of_a_donor_that_passes_the_skip_on() {
    let line = |candidate, donor: Option<u64>, received| {
        let mut group = skipped();
        group.open();
        group.meet("stop_receiver", &run(1, received));
        let view = bereft_view(&group);
        let election =
            Election { candidate: name(candidate), donor: donor.map(name), ..election() };
        let line = loss::describe(case(&view), group.attempt(), &election, false);
        let is_named = line.contains(MissingRows::Skipped.sentence());
        assert_eq!(loss::may_lack_rows(case(&view), &election), is_named, "{line}");
        is_named
    };
    assert!(line(2, None, 9) && line(3, Some(2), 8));
    assert!(!line(3, None, 9) && !line(3, Some(2), 9));
}

#[test]
fn forecast_names_a_loss_only_if_the_failover_needs_the_server_in_doubt() {
    let may_lose = |received| {
        let mut view = view(&skipped(), healthy());
        facts_of(&mut view, 3).executed = run(1, received);
        forecast::list(&view, &"app1".into())[0].possible_loss == Some(PossibleLoss::DoubtedRows)
    };
    assert_eq!([9, 8].map(may_lose), [false, true]);
}

#[test]
fn error_in_the_candidates_backlog_corrects_the_line_on_loss() {
    let mut group = Group::elected();
    group.apply(Command::Upgrade { format: GroupState::FORMAT });
    assert!(group.attempt().rules_loss_out());
    let (reason, error) = (MissingRows::Skipped, Some(ApplierError::default()));
    group.apply(Command::DoubtRows { cluster: "app1".into(), server: name(2), reason, error });
    assert!(
        !group.attempt().rules_loss_out() && group.attempt().loss().contains(reason.sentence())
    );
}

#[test]
fn pass_that_finds_a_difference_or_has_a_gap_is_not_repeated() {
    for found in [rows(), Found::Omitted(Omission::NoKey)] {
        let mut group = skipped();
        begin_own(&mut group);
        assert_eq!(group.cluster().running_pass().unwrap().scope.server, Some(name(2)));
        end(&mut group, &[(2, found)]);
        let calm = view(&group, healthy());
        assert_eq!((own_pass(&calm), told(&calm).len()), (None, 1));
        assert!(!doubt::awaits_pass(group.cluster()));
        assert_eq!(ranking(&bereft_view(&group), None)[0].server, name(3));
    }
}

#[test]
fn error_during_a_pass_needs_another_pass() {
    let mut group = skipped();
    begin_own(&mut group);
    shown(&mut group, |it| fail(it, 1062));
    end(&mut group, &[]);
    assert_eq!(doubts(&group), ["skipped"]);
    assert!(own_pass(&view(&group, healthy())).is_some());
}

#[test]
fn replica_is_compared_while_another_one_is_down() {
    let mut view = view(&skipped(), healthy());
    seen(&mut view).observations.insert(name(3), no_look(3));
    assert!(own_pass(&view).is_some());
}

#[test]
fn equal_rows_end_no_doubt_that_the_primary_shares() {
    let mut group = skipped();
    let (reason, cluster) = (MissingRows::Skipped, "app1".into());
    group.apply(Command::DoubtRows { cluster, server: name(1), reason, error: None });
    let group = passed(group, &[(3, Found::Omitted(Omission::NoKey))]);
    assert_eq!(doubts(&group), ["skipped"]);
    let group = passed(group, &[]);
    assert!(group.cluster().members.values().all(|it| it.missing_rows().next().is_none()));
}
