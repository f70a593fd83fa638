//! Leases: when a group may rely on them.

use super::{bereft_view, parts, seen, short};
use crate::{
    decide::{
        View,
        case::Case,
        rules::{
            failover::{gate, progress},
            repair::tasks,
            server::{fault::Fault, lease::left},
            status::problem,
        },
    },
    fixture::*,
    model::{
        ClusterDefinition, Epoch, Guard, Lease, Micros, Millis, Mode, Mono, Problem, Refusal,
        StepKind, StepOutcome, Term,
    },
    state::{Command, Planned, Reply},
};

const LEASE: Lease = Lease(Millis(15_000));

/// db1 has no login, and a guard; it was adopted in that mode.
fn guarded(guard: Option<Guard>) -> Group {
    let mut definition = ClusterDefinition { mode: Mode::Fenced, ..definition(3) };
    definition.servers[0].ssh = None;
    let mut group = Group::with(definition);
    let told = Command::Guard { cluster: "app1".into(), server: name(1), guard, stopped: None };
    assert_eq!(group.apply(told), Reply::Ok);
    group
}

fn refusals(view: &View, fault: Fault) -> Vec<Refusal> {
    let (cluster, seen) = parts(view);
    gate::feasible(Case { view, cluster, seen }, fault, None)
}

#[test]
fn lost_host_is_failed_over_in_fenced_mode_only_if_its_guard_has_a_watchdog() {
    for fault in [Fault::Present, Fault::Process, Fault::Host] {
        assert_eq!(refusals(&bereft_view(&guarded(Some(guard(true)))), fault), []);
        let found = refusals(&bereft_view(&guarded(Some(guard(false)))), fault);
        let [Refusal::NoFence { why, .. }] = &found[..] else { panic!("{found:?}") };
        assert!(why.ends_with("by its lease: its guard has no watchdog"), "{why}");
        assert!(!refusals(&bereft_view(&guarded(None)), fault).is_empty());
    }
}

/// The next moves of an open attempt, so long after a lease was granted and after this manager began to lead.
fn after(group: &Group, granted: u64, led: u64) -> Vec<String> {
    let mut view = bereft_view(group);
    view.now = Mono(1_000_000_000);
    let ago = |ms: u64| view.now.minus(Millis(ms));
    let (granted, led) = (ago(granted), ago(led));
    let looks = seen(&mut view).observations.clone();
    for (name, mut look) in looks {
        look.at = Mono(1_000_000_000);
        seen(&mut view).observations.insert(name, look);
    }
    seen(&mut view).granted.insert(name(1), granted);
    (view.leads_since, seen(&mut view).progress_at) = (led, Mono(1_000_000_000));
    let (cluster, seen) = parts(&view);
    let attempt = cluster.attempt.as_ref().expect("it is open");
    short(&progress::next(Case { view: &view, cluster, seen }, attempt, Term(TERM)))
}

#[test]
fn attempt_waits_until_the_lease_has_surely_run_out_and_goes_on_without_another_fence() {
    let mut group = guarded(Some(guard(true)));
    group.open();
    assert_eq!(after(&group, 15_149, 60_000), [""; 0]);
    assert_eq!(after(&group, 60_000, 15_149), [""; 0], "another leader may have granted one");
    assert_eq!(after(&group, 15_150, 15_150), ["propose lapse"]);
    let (cluster, epoch) = ("app1".into(), Epoch(1));
    let lapse = Command::Lapse { cluster, epoch, server: name(1), at_us: None };
    assert_eq!(group.apply(lapse), Reply::Ok);
    assert_eq!(after(&group, 0, 0), ["run stop_receiver db2", "run stop_receiver db3"]);
}

/// The managers reach the server, but its guard reaches none of them.
#[test]
fn primary_that_its_guard_keeps_closed_is_told_from_one_that_somebody_made_read_only() {
    let group = guarded(Some(guard(false)));
    let problems = |led: u64| {
        let mut view = view(&group, healthy());
        let mut facts = primary_facts(1, run(1, 9));
        facts.read_only = true;
        seen(&mut view).observations.insert(name(1), look(1, facts));
        // As status has it: it is made for one look.
        (view.leads_since, seen(&mut view).progress_at) = (NOW, NOW.minus(Millis(led)));
        problem::list(&view, &"app1".into())
    };
    let primary = name(1);
    assert!(problems(15_149).contains(&Problem::PrimaryReadOnly { primary: primary.clone() }));
    assert!(problems(15_150).contains(&Problem::GuardCutOff { primary }));
}

#[test]
fn primary_that_takes_writes_without_a_lease_is_relied_on_no_more() {
    let group = guarded(Some(guard(true)));
    let repairs = |granted_ago: u64, is_open: bool| {
        let mut view = view(&group, healthy());
        if !is_open {
            let mut facts = primary_facts(1, run(1, 9));
            facts.read_only = true;
            seen(&mut view).observations.insert(name(1), look(1, facts));
        }
        view.leads_since = NOW.minus(Millis(granted_ago));
        let (cluster, seen) = parts(&view);
        let moves = short(&tasks::next(Case { view: &view, cluster, seen }, Term(TERM)));
        moves.into_iter().filter(|it| it == "propose guard").count()
    };
    assert_eq!(repairs(15_000, true), 0);
    assert_eq!(repairs(16_000, true), 1);
    assert_eq!(repairs(16_000, false), 0);
}

#[test]
fn primary_that_its_guard_has_closed_is_opened_once_the_group_is_there_again() {
    let closing = Guard { has_closed: true, ..guard(true) };
    for (guard, expected) in [(closing, 1), (guard(true), 0)] {
        let group = guarded(Some(guard));
        let mut facts = primary_facts(1, run(1, 9));
        (facts.read_only, facts.super_read_only) = (true, true);
        let mut view = view(&group, healthy());
        seen(&mut view).observations.insert(name(1), look(1, facts));
        let (cluster, seen) = parts(&view);
        let moves = short(&tasks::next(Case { view: &view, cluster, seen }, Term(TERM)));
        let opened = moves.iter().filter(|it| *it == "plan reopen db1").count();
        assert_eq!(opened, expected, "{moves:?}");
        assert_eq!(left(Case { view: &view, cluster, seen }, &name(1)), Some(LEASE.is_over()));
    }
}

#[test]
fn waiting_commit_that_a_replica_has_received_does_not_keep_the_primary_offline() {
    let group = guarded(Some(Guard { has_closed: true, ..guard(true) }));
    let is_reopened = |committing| {
        let mut facts = primary_facts(1, run(1, 8));
        (facts.offline, facts.conditions.committing) = (true, committing);
        let mut view = view(&group, healthy());
        seen(&mut view).observations.insert(name(1), look(1, facts));
        let (cluster, seen) = parts(&view);
        short(&tasks::next(Case { view: &view, cluster, seen }, Term(TERM)))
            .contains(&"plan reopen db1".into())
    };
    assert!(is_reopened(run(1, 9).minus(&run(1, 8))));
    assert!(!is_reopened(Default::default()), "the primary has lost its ninth transaction");
}

/// The guard has stopped since, and is no longer on record.
#[test]
fn planned_reopen_outlasts_the_guard_and_ends_once_the_primary_is_writable() {
    let mut group = guarded(None);
    let planned = Planned { target: name(1), goal: StepKind::Reopen { acks: 0 } };
    let (cluster, epoch) = ("app1".into(), group.cluster().epoch);
    assert_eq!(group.apply(Command::PlanRepair { cluster, epoch, planned }), Reply::Ok);
    let moves = |group: &Group, is_read_only: bool| {
        let mut facts = primary_facts(1, run(1, 9));
        (facts.read_only, facts.super_read_only) = (is_read_only, is_read_only);
        let mut view = view(group, healthy());
        seen(&mut view).observations.insert(name(1), look(1, facts));
        let (cluster, seen) = parts(&view);
        let mut moves = short(&tasks::next(Case { view: &view, cluster, seen }, Term(TERM)));
        moves.retain(|it| it.contains("reopen") || it.contains("drop_chore"));
        moves
    };
    assert_eq!(moves(&group, true), ["run reopen db1"]);
    assert_eq!(moves(&group, false), ["propose drop_chore"]);

    let (cluster, step) =
        (group.cluster().definition.name.clone(), group.cluster().repairs[&name(1)].id);
    assert_eq!(group.apply(Command::BeginStep { cluster: cluster.clone(), step }), Reply::Ok);
    let outcome = StepOutcome::failed("no answer".to_owned());
    let (begun_in, took_us) = (Term(TERM), Micros(0));
    let end = Command::EndStep { cluster, step, begun_in, outcome, took_us, at_us: None };
    assert_eq!(group.apply(end), Reply::Ok);
    assert_eq!(moves(&group, true), ["run reopen db1"]);
    assert_eq!(moves(&group, false), ["propose drop_chore"]);

    // An operator makes the primary writable during a pause.
    group.apply(Command::Pause { cluster: "app1".into(), actor: ann(), reason: String::new() });
    assert!(moves(&group, true).is_empty());
    assert_eq!(moves(&group, false), ["propose drop_chore"]);
}
