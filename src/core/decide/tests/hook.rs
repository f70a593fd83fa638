//! When scripts are called, what waits for them, and what does not.

use super::{bereft_view, seen, short};
use crate::{
    decide::{
        Move,
        case::Case,
        rules::failover::{progress, stage},
    },
    fixture::*,
    model::{
        ClusterDefinition, Election, Epoch, GtidSet, HookDefinition, HookEvent, MhaHook, MhaScript,
        Millis, Mode, ServerFacts, Stage, StepEvidence, StepKind, StepOutcome, Term,
    },
    state::{Command, Planned},
};

fn hook(name: &str, on: &[HookEvent], required: bool) -> HookDefinition {
    let deadline_ms = HookDefinition::DEADLINE;
    HookDefinition { name: name.into(), on: on.to_vec(), deadline_ms, required, mha: None }
}

/// A script that was written for MHA.
fn mha(script: MhaScript, is_trusted: bool) -> HookDefinition {
    let mha = Some(MhaHook { script, is_trusted, hides_passwords: false, needs_loader: false });
    let required = script != MhaScript::Report;
    HookDefinition { mha, ..hook(script.as_str(), &[], required) }
}

fn group(hooks: Vec<HookDefinition>) -> Group {
    let mut group = Group::with(ClusterDefinition { hooks, ..definition(3) });
    group.open();
    group
}

fn moves(group: &Group) -> Vec<String> {
    let mut view = bereft_view(group);
    // Long enough after any failure for another try.
    let ended: Vec<_> = group.attempt().steps.iter().map(|step| step.id).collect();
    let ago = |step| (step, NOW.minus(Millis(60_000)));
    seen(&mut view).ended = ended.into_iter().map(ago).collect();
    let (cluster, seen) = super::parts(&view);
    let moves: Vec<Move> = progress::next(
        Case { view: &view, cluster, seen },
        cluster.attempt.as_ref().unwrap(),
        Term(TERM),
    );
    short(&moves)
}

fn printed() -> StepOutcome {
    ended(0)
}

fn ended(status: u8) -> StepOutcome {
    StepOutcome::Done { evidence: StepEvidence::Hook { text: "told".into(), status } }
}

/// Calls every script of that moment once, to that end.
fn call(group: &mut Group, event: HookEvent, outcome: &StepOutcome) {
    let steps = group.attempt().steps.iter();
    let of = steps.filter(|step| step.goal.hook().is_some_and(|call| call.event == event));
    let ids: Vec<_> = of.map(|step| step.id).collect();
    for id in ids {
        group.begin(id);
        group.end(id, outcome.clone());
    }
}

fn freeze(group: &mut Group) {
    group.meet("stop_receiver", &run(1, 9));
    group.meet("fence", &GtidSet::empty());
}

#[test]
fn scripts_called_at_the_opening_run_beside_the_freeze_and_hold_nothing_up() {
    let mut group = group(vec![hook("page", &[HookEvent::Opened], false)]);
    let expected = ["run hook db1", "run stop_receiver db2", "run stop_receiver db3"];
    assert_eq!(moves(&group), expected);
    freeze(&mut group);
    assert_eq!(moves(&group), ["propose elect"]);
}

#[test]
fn required_script_is_waited_for_before_the_election() {
    let mut group = group(vec![hook("cut_power", &[HookEvent::Opened], true)]);
    freeze(&mut group);
    assert_eq!(moves(&group), ["run hook db1"]);
    call(&mut group, HookEvent::Opened, &failed());
    assert_eq!(moves(&group), ["run hook db1"]);
    call(&mut group, HookEvent::Opened, &printed());
    assert_eq!(moves(&group), ["propose elect"]);
}

#[test]
fn attempt_is_undone_when_a_required_script_failed_three_times() {
    let mut group = group(vec![hook("cut_power", &[HookEvent::Opened], true)]);
    freeze(&mut group);
    for _ in 0..3 {
        assert_eq!(moves(&group), ["run hook db1"]);
        call(&mut group, HookEvent::Opened, &failed());
    }
    assert_eq!(moves(&group), ["propose undo"]);
}

/// Past the point of no return, with the candidate open.
fn repointing(hooks: Vec<HookDefinition>) -> Group {
    let mut group = group(hooks);
    freeze(&mut group);
    group.elect();
    group.pass();
    for code in ["detach", "follow", "open_for_writes", "take_vip"] {
        group.meet(code, &run(1, 9));
    }
    let view = bereft_view(&group);
    let steps = stage::repoint(group.cluster(), super::parts(&view).1, &election());
    let (cluster, epoch) = ("app1".into(), Epoch(1));
    group.apply(Command::EnterRepoint { cluster, epoch, steps, at_us: None });
    group
}

#[test]
fn attempt_is_closed_once_all_scripts_were_told_in_their_order() {
    let mut group =
        repointing(vec![hook("dns", &[HookEvent::Finished, HookEvent::Published], false)]);
    assert_eq!(moves(&group), ["run hook db2"]);
    call(&mut group, HookEvent::Published, &printed());
    assert_eq!(moves(&group), ["run hook db2"]);
    call(&mut group, HookEvent::Finished, &printed());
    assert_eq!(moves(&group), ["propose close_attempt"]);
}

#[test]
fn failing_script_past_the_point_of_no_return_is_tried_once_or_three_times_and_blocks_nothing() {
    for (required, tries) in [(false, 1), (true, 3)] {
        let mut group = repointing(vec![hook("dns", &[HookEvent::Published], required)]);
        for _ in 0..tries {
            assert_eq!(moves(&group), ["run hook db2"]);
            call(&mut group, HookEvent::Published, &failed());
        }
        assert_eq!(moves(&group), ["propose close_attempt"]);
    }
}

#[test]
fn undoing_tells_the_scripts_why_at_the_end() {
    let mut group = group(vec![hook("page", &[HookEvent::Undone, HookEvent::Opened], false)]);
    let steps = stage::undo(group.cluster(), group.attempt(), "nobody is eligible");
    let call_of = steps.iter().find_map(|planned| planned.goal.hook()).unwrap();
    assert_eq!((&*call_of.note, &call_of.new), ("nobody is eligible", &None));
    group.apply(undo(steps));
    assert!(matches!(group.attempt().stage, Stage::Undo { .. }));
    assert_eq!(moves(&group), ["run wake db1"]);
    group.meet("wake", &run(1, 9));
    assert_eq!(moves(&group), ["run hook db1"]);
    call(&mut group, HookEvent::Undone, &printed());
    assert_eq!(moves(&group), ["propose close_attempt"]);
}

#[test]
fn script_that_was_running_when_its_leader_was_lost_is_called_again_by_the_same_key() {
    let mut group = repointing(vec![hook("dns", &[HookEvent::Published], false)]);
    let id = group.steps("hook")[0];
    group.begin(id);
    assert_eq!(moves(&group), ["run hook db2"]);
    assert_eq!(group.steps("hook"), [id]);
}

#[test]
fn mistakes_in_hooks_are_told() {
    let mistakes = |hook: HookDefinition| {
        ClusterDefinition { hooks: vec![hook], ..definition(3) }.mistakes().join("\n")
    };
    let good = hook("notify.sh", &HookEvent::ALL, false);
    assert_eq!(mistakes(good.clone()), "");
    for name in ["../../bin/sh", ".hidden", "", "a b"] {
        assert!(
            mistakes(HookDefinition { name: name.into(), ..good.clone() }).contains("file name")
        );
    }
    assert!(mistakes(HookDefinition { on: Vec::new(), ..good.clone() }).contains("never called"));
    let endless = HookDefinition { deadline_ms: Millis(600_001), ..good.clone() };
    assert!(mistakes(endless).contains("expected 100 to 600000"));
    let slow = HookDefinition { deadline_ms: Millis(30_000), required: true, ..good };
    assert!(mistakes(slow).contains("below policy"));
}

/// What is called, and between whom, in the order in which it may run.
fn called(group: &Group) -> Vec<String> {
    let calls = group.attempt().steps.iter().filter_map(|step| step.goal.hook());
    let named = calls.map(|call| {
        let new = call.new.as_ref().map_or("nobody", |new| new.as_str());
        format!("{} {} {} {new}", call.name, call.event.as_str(), call.old)
    });
    named.collect()
}

fn scripts(mode: Mode, is_trusted: bool) -> Group {
    let hooks =
        MhaScript::ALL.map(|script| mha(script, is_trusted && script == MhaScript::Shutdown));
    let mut group = Group::with(ClusterDefinition { mode, hooks: hooks.into(), ..definition(3) });
    group.open();
    group
}

#[test]
fn scripts_of_mha_are_called_one_after_the_other_before_the_election() {
    let mut group = scripts(Mode::Quorum, false);
    freeze(&mut group);
    assert_eq!(
        called(&group),
        ["master_ip_failover opened db1 nobody", "shutdown opened db1 nobody"]
    );
    let [address, power] = group.steps("hook")[..] else { panic!("{:?}", called(&group)) };
    assert_eq!(moves(&group), ["run hook db1"]);
    group.begin(address);
    group.end(address, ended(10));
    assert_eq!(moves(&group), ["run hook db1"], "and now the other one");
    group.begin(power);
    group.end(power, printed());
    assert_eq!(moves(&group), ["propose elect"]);
}

/// The fence was tried as often as it is tried, and nobody reached the host.
fn fence_in_vain(group: &mut Group) {
    let fence = group.steps("fence")[0];
    for _ in 0..3 {
        group.begin(fence);
        group.end(fence, failed());
    }
}

#[test]
fn power_switch_stands_in_for_the_fence_only_if_it_is_trusted_and_says_that_there_is_no_power() {
    for (is_trusted, status, wanted) in [
        (true, 0, &["run stop_receiver db2", "run stop_receiver db3"][..]),
        (true, 10, &["propose undo"]),
        (false, 0, &["propose undo"]),
    ] {
        let mut group = scripts(Mode::Fenced, is_trusted);
        let [address, power] = group.steps("hook")[..] else { panic!("{:?}", called(&group)) };
        group.begin(address);
        group.end(address, printed());
        fence_in_vain(&mut group);
        if is_trusted {
            assert_eq!(moves(&group), ["run fence db1", "run hook db1"], "it is waited for");
        }
        group.begin(power);
        group.end(power, ended(status));
        let found = moves(&group);
        let found: Vec<&str> =
            found.iter().map(String::as_str).filter(|it| !it.contains("fence")).collect();
        assert_eq!(found, wanted, "{is_trusted} {status}");
    }
}

#[test]
fn address_is_given_to_the_new_primary_before_it_is_open_and_once_its_commits_will_wait() {
    let start = "master_ip_failover promoting db1 db2";
    let mut group = scripts(Mode::Fenced, false);
    call(&mut group, HookEvent::Opened, &printed());
    freeze(&mut group);
    let asynchronous = Election { acks: 0, ackers: names(&[]), ..election() };
    let view = bereft_view(&group);
    let (cluster, seen) = super::parts(&view);
    let named = |steps: Vec<Planned>| -> Vec<String> {
        let code = |it: &Planned| {
            it.goal.hook().map_or(it.goal.code().into(), |call| {
                format!(
                    "{} {} {} {}",
                    call.name,
                    call.event.as_str(),
                    call.old,
                    call.new.as_ref().unwrap()
                )
            })
        };
        steps.iter().map(code).collect()
    };
    let promote = named(stage::promote(cluster, seen, &asynchronous));
    assert_eq!(promote, ["detach", start, "open_for_writes", "take_vip"]);
    let repoint = named(stage::repoint(cluster, seen, &asynchronous));
    assert_eq!(repoint, ["follow", "report finished db1 db2"]);
    let promote = named(stage::promote(cluster, seen, &election()));
    let steps = ["detach", "follow", "make_ready", start, "open_for_writes", "take_vip"];
    assert_eq!(promote, steps);
}

/// Passes the point of no return as a leader would.
fn pass(group: &mut Group) {
    let view = bereft_view(group);
    let (cluster, seen) = super::parts(&view);
    let next = progress::next(Case { view: &view, cluster, seen }, group.attempt(), Term(TERM));
    let [Move::Propose { command }] = &next[..] else { panic!("{:?}", short(&next)) };
    assert!(matches!(**command, Command::PassPointOfNoReturn { .. }), "{command:?}");
    group.apply((**command).clone());
}

/// A failover with scripts, just past the point of no return.
fn promoting() -> Group {
    let mut group = scripts(Mode::Quorum, false);
    call(&mut group, HookEvent::Opened, &printed());
    freeze(&mut group);
    group.elect();
    group.meet("apply", &run(1, 9));
    pass(&mut group);
    group
}

#[test]
fn script_is_told_of_the_new_primary_once_its_commits_will_wait_and_it_is_opened_after_that() {
    let mut group = promoting();
    group.meet("detach", &run(1, 9));
    group.meet("follow", &run(1, 9));
    let moves_as = |group: &Group, is_its_leader: bool, now: Option<ServerFacts>| {
        let mut view = bereft_view(group);
        let seen = seen(&mut view);
        seen.observations.insert(name(3), look(3, replica_facts(3, 2, run(1, 9))));
        let mut steps = group.attempt().steps.iter();
        let ready = steps.find(|step| matches!(step.goal, StepKind::MakeReady { .. })).unwrap();
        seen.ended.extend(is_its_leader.then_some((ready.id, NOW.minus(Millis(200)))));
        match now {
            Some(facts) => seen.observations.insert(name(2), look(2, facts)),
            None => seen.observations.remove(&name(2)),
        };
        let (cluster, seen) = super::parts(&view);
        short(&progress::next(Case { view: &view, cluster, seen }, group.attempt(), Term(TERM)))
    };
    let moves = |group: &Group| moves_as(group, true, None);
    assert_eq!(moves(&group), ["run make_ready db2"]);
    group.meet("make_ready", &run(1, 9));
    assert_eq!(moves(&group), ["run hook db2"]);
    assert_eq!(moves_as(&group, false, None), [""; 0], "the next leader looks first");
    let (waits, restarted) = (primary_facts(2, run(1, 9)), replica_facts(2, 1, run(1, 9)));
    assert_eq!(moves_as(&group, false, Some(waits)), ["run hook db2"]);
    assert_eq!(moves_as(&group, true, Some(restarted)), ["run make_ready db2"]);
    call(&mut group, HookEvent::Promoting, &failed());
    assert_eq!(moves(&group), ["run open_for_writes db2", "run hook db2"], "it had its chance");
    call(&mut group, HookEvent::Promoting, &printed());
    assert_eq!(moves(&group), ["run open_for_writes db2"]);
}

/// The new primary may have restarted meanwhile, and the script would make it writable without semi-sync.
#[test]
fn script_is_not_called_on_an_old_probe_or_after_a_failure_to_enable_semi_sync() {
    use crate::model::{Micros, Millis};
    let mut group = promoting();
    for code in ["detach", "follow", "make_ready", "open_for_writes", "take_vip"] {
        group.meet(code, &run(1, 9));
    }
    let (cluster, epoch) = ("app1".into(), group.cluster().epoch);
    let ready = group.steps("make_ready")[0];
    group.apply(Command::EnterRepoint { cluster, epoch, steps: Vec::new(), at_us: None });
    // The times are in milliseconds before now.
    let is_called = |group: &Group, ended: u64, probed: u64, stalled: Option<u64>| {
        let mut view = bereft_view(group);
        view.stalled = stalled.map(|ago| (NOW.minus(Millis(ago)), Micros(1_000_000)));
        let mut probe = look(2, primary_facts(2, run(1, 9)));
        probe.at = NOW.minus(Millis(probed));
        super::seen(&mut view).observations.insert(name(2), probe);
        super::seen(&mut view).ended.insert(ready, NOW.minus(Millis(ended)));
        let (cluster, seen) = super::parts(&view);
        let moves = short(&progress::next(
            Case { view: &view, cluster, seen },
            group.attempt(),
            Term(TERM),
        ));
        moves.contains(&"run hook db2".to_owned())
    };
    assert!(is_called(&group, 10, 20, None) && is_called(&group, 30, 10, Some(20)));
    let old = [(9_000, 8_000, None), (8_000, 9_000, None), (30, 20, Some(10)), (10, 30, Some(20))];
    let after_old = old.map(|(ended, probed, stalled)| is_called(&group, ended, probed, stalled));
    let steps = &mut group.cluster_mut().attempt.as_mut().unwrap().steps;
    steps.iter_mut().find(|step| step.id == ready).unwrap().runs[0].outcome = Some(failed());
    assert_eq!((after_old, is_called(&group, 10, 20, None)), ([false; 4], false));
}

#[test]
fn undoing_puts_the_old_primary_into_service_again_if_a_script_may_have_taken_it_out() {
    let mut group = scripts(Mode::Quorum, false);
    let back = |group: &Group| {
        let steps = stage::undo(group.cluster(), group.attempt(), "a test");
        let calls = steps.iter().filter_map(|planned| match &planned.goal {
            StepKind::Hook { call } => Some((call.name.clone(), call.new.clone(), call.required)),
            _ => None,
        });
        calls.collect::<Vec<_>>()
    };
    let report = ("report".to_owned(), None, false);
    assert_eq!(back(&group), std::slice::from_ref(&report));
    let address = group.steps("hook")[0];
    group.begin(address);
    assert_eq!(back(&group), [("master_ip_failover".to_owned(), Some(name(1)), false), report]);
}
