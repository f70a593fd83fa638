//! A planned switchover: each check that fails, and the way through its stages.

use super::{parts, seen, short};
use crate::{
    decide::{
        LastWrites, Move, OperatorRequest, StepOrder, View,
        case::Case,
        rules::failover::{progress, request::refusals, stage},
        tick,
    },
    fixture::*,
    model::{
        Answer, Applier, Blockage, Busy, Cause, Closing, ClusterDefinition, Epoch, GtidSet,
        HookDefinition, Lock, LockKind, MhaHook, MhaScript, Micros, Millis, Mode, Mono, Policy,
        PromotionRule, ProxyReport, Refusal, Route, ServerFacts, StepEvidence, StepKind,
        StepOutcome, Survey, Switchover, Term, Work,
    },
    state::{Command, LastFailover, Planned, Reply},
};

fn plan() -> Switchover {
    Switchover { deadline_ms: Switchover::DEADLINE, leaves_old: false, cuts: false, long_s: None }
}

fn request() -> OperatorRequest {
    OperatorRequest {
        actor: ann(),
        wanted: None,
        asserted_dead: false,
        interval_waived: false,
        leaves_read_only: false,
        switchover: Some(plan()),
        accepts_loss: false,
    }
}

/// A leader's view of three servers that are well, with nobody busy on the primary.
fn well(group: &Group) -> View {
    let mut view = view(group, healthy());
    let epoch = group.cluster().epoch;
    seen(&mut view).tally = Some(tally(epoch, [Answer::Up, Answer::Up, Answer::Up]));
    seen(&mut view).survey = Some((NOW, Ok(Survey::default())));
    seen(&mut view).request = Some(request());
    view
}

fn all(view: &View) -> Vec<Refusal> {
    refusals(view, &"app1".into(), Some(&request()))
}

fn codes(view: &View, request: &OperatorRequest) -> Vec<&'static str> {
    refusals(view, &"app1".into(), Some(request)).iter().map(Refusal::code).collect()
}

/// Changes what a server was seen to be.
fn change(view: &mut View, server: u64, change: impl FnOnce(&mut ServerFacts)) {
    let look = seen(view).observations.get_mut(&name(server)).expect("it was looked at");
    change(look.seen.as_mut().expect("it was reached"));
}

#[test]
fn three_servers_that_are_well_are_refused_by_nothing_whatever_the_interval_and_a_pause_say() {
    let mut group = Group::adopted();
    assert_eq!(all(&well(&group)), []);
    group.cluster_mut().definition.policy.last_failover_minutes = 480;
    group.cluster_mut().last_failover = Some(LastFailover::begun(Epoch(0), 0));
    group.apply(Command::Pause { cluster: "app1".into(), actor: ann(), reason: String::new() });
    assert_eq!(all(&well(&group)), []);
    let moves = tick(&well(&group));
    let [Move::Propose { command }] = &moves[..] else { panic!("{:?}", short(&moves)) };
    let Command::OpenAttempt { opening, .. } = &**command else { panic!("{command}") };
    assert!(opening.interval_waived, "and the record says so");
    assert_eq!(opening.wanted, Some(name(2)));
}

/// The request came 50 ms ago, and the probes are 100 ms old.
fn just_requested() -> View {
    let mut view = well(&Group::adopted());
    seen(&mut view).asked_at = Some(NOW.minus(Millis(50)));
    view
}

fn probe_again(view: &mut View) {
    seen(view).observations.values_mut().for_each(|look| look.at = NOW);
}

fn is_refused(view: &View) -> bool {
    tick(view).iter().any(|it| matches!(it, Move::Say { answers_request: true, .. }))
}

#[test]
fn refusal_waits_for_probes_that_began_after_the_request_and_a_start_does_not() {
    let mut view = just_requested();
    assert_eq!(short(&tick(&view)), ["propose open_attempt"]);
    change(&mut view, 1, |facts| facts.read_only = true);
    assert!(!is_refused(&view));
    let mut late = view.clone();
    seen(&mut late).asked_at = Some(NOW.minus(Millis(1500)));
    seen(&mut late).observations.values_mut().for_each(|look| look.at = NOW.minus(Millis(1600)));
    assert!(is_refused(&late), "the wait is limited");
    probe_again(&mut view);
    assert!(is_refused(&view));
}

#[test]
fn refusal_for_a_lock_waits_for_an_audit_that_began_after_the_request() {
    let mut view = just_requested();
    probe_again(&mut view);
    let audit = |view: &mut View, at: Mono| {
        for server in [2, 3] {
            let lock = Lock { kind: LockKind::GlobalRead, holder: None };
            let audit = seen(view).audits.entry(name(server)).or_default();
            audit.record(at, [Blockage::Locked { lock }]);
        }
    };
    audit(&mut view, NOW.minus(Millis(100)));
    assert_eq!(codes(&view, &request()), ["gate.not_ready"]);
    assert!(!is_refused(&view));
    audit(&mut view, NOW);
    assert!(is_refused(&view));
}

#[test]
fn primary_that_is_not_up_or_takes_no_writes() {
    let mut view = well(&Group::adopted());
    let refused = |why: &str| vec![Refusal::PrimaryNotWell { server: name(1), why: why.into() }];
    change(&mut view, 1, |facts| facts.read_only = true);
    assert_eq!(all(&view), refused("is not writable"));
    seen(&mut view).tally = Some(tally(Epoch(0), [Answer::Up, Answer::Down, Answer::Unknown]));
    assert_eq!(all(&view), refused("is reachable from only 1 managers, and 2 are needed"));
}

#[test]
fn server_asked_for_that_is_the_primary_unknown_or_unfit() {
    let view = well(&Group::adopted());
    let asked = |server| OperatorRequest { wanted: Some(name(server)), ..request() };
    let why = |server| match &refusals(&view, &"app1".into(), Some(&asked(server)))[..] {
        [Refusal::CandidateRefused { why, .. }] => why.clone(),
        other => panic!("{other:?}"),
    };
    assert_eq!(why(1), "it is already the primary");
    assert_eq!(why(9), "it is not a replica of this cluster");
    let mut group = Group::adopted();
    group.cluster_mut().members.get_mut(&name(3)).expect("db3").left_out = Some(ann());
    let view = well(&group);
    let left = refusals(&view, &"app1".into(), Some(&asked(3)));
    assert!(left[0].sentence().contains("drained by an operator"), "{left:?}");
}

#[test]
fn candidate_that_is_behind_broken_or_follows_somebody_else() {
    let asked = OperatorRequest { wanted: Some(name(2)), ..request() };
    let with = |of: &dyn Fn(&mut ServerFacts)| {
        let mut view = well(&Group::adopted());
        change(&mut view, 2, |facts| of(facts));
        codes(&view, &asked)
    };
    assert_eq!(with(&|_| {}), Vec::<&str>::new());
    assert_eq!(with(&|facts| link(facts).applier = Applier::Off), ["gate.candidate_refused"]);
    let elsewhere = |facts: &mut ServerFacts| link(facts).source_host = "10.0.0.3".into();
    assert_eq!(with(&elsewhere), ["gate.candidate_refused"]);
    let late = |facts: &mut ServerFacts| {
        facts.executed = run(1, 5);
        link(facts).lag_seconds = Some(90);
    };
    assert_eq!(with(&late), ["gate.lagging"]);
    let own = |facts: &mut ServerFacts| facts.executed = run(1, 9).union(&run(2, 1));
    assert!(with(&own).contains(&"gate.candidate_refused"));
}

#[test]
fn filters_versions_and_settings_of_the_new_set() {
    let mut view = well(&Group::adopted());
    for replica in [2, 3] {
        change(&mut view, replica, |facts| facts.version = "9.8.0".into());
    }
    change(&mut view, 2, |facts| facts.sync_binlog = 0);
    change(&mut view, 3, |facts| link(facts).filters = "Replicate_Do_DB: app".into());
    let asked = OperatorRequest { wanted: Some(name(2)), ..request() };
    let found = codes(&view, &asked);
    assert_eq!(found, ["gate.filters", "gate.requirement", "gate.older_version"]);
    // The old primary may stay out of it; a replica that is older may not.
    let left = Switchover { leaves_old: true, ..plan() };
    let found = codes(&view, &OperatorRequest { switchover: Some(left), ..asked.clone() });
    assert_eq!(found.iter().filter(|code| **code == "gate.older_version").count(), 0);
    change(&mut view, 3, |facts| facts.version = "9.7.4".into());
    assert_eq!(codes(&view, &asked)[0], "gate.candidate_refused");
}

#[test]
fn servers_that_would_refuse_the_managers_steps() {
    for server in [1, 2, 3] {
        let mut view = well(&Group::adopted());
        change(&mut view, server, |facts| {
            let lacking = ["SYSTEM_VARIABLES_ADMIN".to_owned()].into();
            facts.inbound.get_or_insert_default().lacking = lacking;
        });
        assert_eq!(codes(&view, &request()), ["gate.requirement"], "db{server}");
    }
}

/// A lock on all tables stands in for it.
#[test]
fn servers_without_super_read_only_are_handed_over_too() {
    for version in ["11.8.6-MariaDB", "5.6.24-log"] {
        let group = Group::with(ClusterDefinition { mode: Mode::Fenced, ..definition(3) });
        let mut view = well(&group);
        for server in 1..=3 {
            change(&mut view, server, |facts| facts.version = version.into());
        }
        assert_eq!(all(&view), [], "{version}");
    }
}

#[test]
fn acker_that_is_not_reached_leaves_the_primary_unrevoked() {
    let mut view = well(&Group::adopted());
    seen(&mut view).observations.insert(name(3), no_look(3));
    assert_eq!(codes(&view, &request()), ["gate.no_coverage"]);
}

#[test]
fn sessions_that_have_been_busy_for_long_are_asked_for_unless_they_may_be_cut() {
    let mut view = well(&Group::adopted());
    let busy = |what, seconds| Busy {
        id: 42,
        account: "app".into(),
        host: "10.0.0.9".into(),
        what,
        seconds,
    };
    let with = |view: &mut View, busy: Busy| {
        seen(view).survey = Some((NOW, Ok(Survey { busy: vec![busy], ..Survey::default() })));
    };
    with(&mut view, busy(Work::Transaction, 2));
    assert_eq!(all(&view), []);
    let strict = Switchover { long_s: Some(2), ..plan() };
    let strict = OperatorRequest { switchover: Some(strict), ..request() };
    assert_eq!(codes(&view, &strict), ["gate.sessions_in_the_way"]);
    for work in [busy(Work::Transaction, 9), busy(Work::Statement, 9), busy(Work::Locks, 0)] {
        with(&mut view, work.clone());
        let sessions = vec![work.to_string()];
        assert_eq!(all(&view), [Refusal::SessionsInTheWay { server: name(1), sessions }]);
        let cuts =
            OperatorRequest { switchover: Some(Switchover { cuts: true, ..plan() }), ..request() };
        assert_eq!(codes(&view, &cuts), Vec::<&str>::new());
    }
    let binlog_filters = "binlog_ignore_db = test".to_owned();
    let filtered = Survey { binlog_filters: binlog_filters.clone(), ..Survey::default() };
    seen(&mut view).survey = Some((NOW, Ok(filtered)));
    assert_eq!(all(&view), [Refusal::Filters { server: name(1), what: binlog_filters }]);
    seen(&mut view).survey = Some((Mono(NOW.0 - 2_000_000), Ok(Survey::default())));
    assert_eq!(codes(&view, &request()), ["gate.not_surveyed"]);
}

#[test]
fn who_cannot_be_seen_is_not_taken_for_nobody_unless_everybody_may_be_cut() {
    let mut view = well(&Group::adopted());
    let hidden = "nothing tells who holds tables locked".to_owned();
    let survey = Survey { hidden: hidden.clone(), ..Survey::default() };
    seen(&mut view).survey = Some((NOW, Ok(survey)));
    assert_eq!(all(&view), [Refusal::NotSurveyed { server: name(1), why: hidden }]);
    let cuts =
        OperatorRequest { switchover: Some(Switchover { cuts: true, ..plan() }), ..request() };
    assert_eq!(codes(&view, &cuts), Vec::<&str>::new());
}

#[test]
fn whoever_rehearses_it_has_managers_asked_at_once_and_is_told_first_who_holds_locks() {
    let mut view = well(&Group::adopted());
    (seen(&mut view).request, seen(&mut view).last_ask) = (None, Some(NOW.minus(Millis(500))));
    assert!(!short(&tick(&view)).iter().any(|told| told.starts_with("ask")));
    seen(&mut view).is_survey_wanted = true;
    assert!(short(&tick(&view)).iter().any(|told| told.starts_with("ask")));
    let at = |id, what, seconds| Busy {
        id,
        account: "app".into(),
        host: "10.0.0.9".into(),
        what,
        seconds,
    };
    let busy = [at(1, Work::Statement, 6), at(2, Work::Transaction, 9), at(3, Work::Locks, 7)];
    let sessions = [2, 1, 0].map(|n: usize| busy[n].to_string()).to_vec();
    let survey = Survey { busy: busy.to_vec(), ..Survey::default() };
    seen(&mut view).survey = Some((NOW, Ok(survey)));
    assert_eq!(all(&view), [Refusal::SessionsInTheWay { server: name(1), sessions }]);
}

#[test]
fn open_attempt_or_an_unknown_primary_refuses_at_once() {
    let mut group = Group::adopted();
    group.open();
    assert_eq!(codes(&well(&group), &request()), ["gate.attempt_open"]);
}

#[test]
fn all_that_stands_against_it_is_listed_together_also_if_the_candidate_is_unfit() {
    let mut group = Group::adopted();
    for server in &mut group.cluster_mut().definition.servers {
        server.promotion = PromotionRule::Never;
    }
    let mut view = well(&group);
    change(&mut view, 2, |facts| {
        facts.executed = run(1, 5);
        link(facts).lag_seconds = Some(90);
        link(facts).filters = "Replicate_Do_DB: app".into();
    });
    change(&mut view, 3, |facts| facts.sync_relay_log = 0);
    let locks = Busy {
        id: 42,
        account: "app".into(),
        host: "10.0.0.9".into(),
        what: Work::Locks,
        seconds: 0,
    };
    seen(&mut view).survey = Some((NOW, Ok(Survey { busy: vec![locks], ..Survey::default() })));
    let rest = ["gate.filters", "gate.requirement", "gate.sessions_in_the_way"];
    let asked = OperatorRequest { wanted: Some(name(2)), ..request() };
    let expected = [&["gate.candidate_refused", "gate.lagging"], &rest[..]].concat();
    assert_eq!(codes(&view, &asked), expected);
    assert_eq!(codes(&view, &request()), [&["gate.no_candidate"], &rest[..]].concat());
    // What is held against it is said once.
    let broken = |facts: &mut ServerFacts| {
        link(facts).applier = Applier::Broken { code: 1062, text: "duplicate".into() };
    };
    let mut view = well(&Group::adopted());
    change(&mut view, 2, broken);
    assert_eq!(codes(&view, &asked), ["gate.candidate_refused"]);
}

/// An attempt for a switchover to db2.
fn opened() -> Group {
    opened_with(plan())
}

/// The same, once db3 follows db2.
pub(super) fn moved() -> Group {
    let mut group = opened();
    group.meet("level", &run(1, 9));
    group.meet("follow", &run(1, 9));
    group
}

fn opened_with(plan: Switchover) -> Group {
    opened_in(Group::adopted(), plan)
}

fn opened_in(mut group: Group, plan: Switchover) -> Group {
    let mut view = well(&group);
    seen(&mut view).request = Some(OperatorRequest { switchover: Some(plan), ..request() });
    let moves = tick(&view);
    let [Move::Propose { command }] = &moves[..] else { panic!("{:?}", short(&moves)) };
    assert!(matches!(group.apply((**command).clone()), Reply::Opened { .. }));
    group
}

/// The same in the middle of it: db3 has gone behind db2.
fn at_work(group: &Group) -> View {
    let mut view = well(group);
    change(&mut view, 3, |facts| link(facts).source_host = "10.0.0.2".into());
    seen(&mut view).request = None;
    seen(&mut view).opened_at = Some(NOW);
    view
}

fn next(view: &View) -> Vec<Move> {
    let (cluster, seen) = parts(view);
    let attempt = cluster.attempt.as_ref().expect("an attempt is open");
    progress::next(Case { view, cluster, seen }, attempt, Term(TERM))
}

fn moves(group: &Group) -> Vec<String> {
    short(&next(&at_work(group)))
}

/// db1 is closed with these executed.
fn close(group: &mut Group, executed: &GtidSet) {
    let step = group.steps("close_for_writes")[0];
    assert_eq!(group.begin(step), Reply::Ok);
    let StepOutcome::Done { evidence: StepEvidence::Server { received, .. } } = met(executed)
    else {
        panic!("it is a server's");
    };
    let evidence = StepEvidence::Server {
        executed: executed.clone(),
        received,
        read_only: true,
        uptime_seconds: None,
        waited_for: None,
        closing: Some(Closing { cut: Vec::new(), took_us: Micros(4_000) }),
        applied: None,
    };
    assert_eq!(group.end(step, StepOutcome::Done { evidence }), Reply::Ok);
}

#[test]
fn proxies_get_their_time_to_prepare_after_a_slow_first_step() {
    let with_proxy = |mut view: View| {
        let report = ProxyReport { prepared: Some(Epoch(0)), ..Default::default() };
        seen(&mut view).proxies.note(report, NOW);
        view
    };
    let mut group = Group::adopted();
    group.state.format = crate::state::GroupState::FORMAT;
    let opening = tick(&with_proxy(well(&group)));
    let [Move::Propose { command }] = &opening[..] else { panic!("{:?}", short(&opening)) };
    group.apply((**command).clone());
    group.meet("level", &run(1, 9));
    group.meet("follow", &run(1, 9));
    // The first steps have taken 2 s of the 4 s that the hold leaves.
    for (waited, expected) in [(999, &[][..]), (1000, &["run hold db1"])] {
        let mut view = with_proxy(at_work(&group));
        seen(&mut view).opened_at = Some(NOW.minus(Millis(2000 + waited)));
        for step in ["level", "follow"] {
            seen(&mut view).ended.insert(group.steps(step)[0], NOW.minus(Millis(waited)));
        }
        assert_eq!(short(&next(&view)), expected);
    }
}

#[test]
fn steps_follow_one_another_and_writes_end_last() {
    let mut group = opened();
    assert_eq!(moves(&group), ["run level db2"]);
    group.meet("level", &run(1, 9));
    assert_eq!(moves(&group), ["run follow db3"], "the primary can spare it");
    group.meet("follow", &run(1, 9));
    // The stop is begun beside the end of writes, and takes in the last of them by itself.
    assert_eq!(moves(&group), ["run close_for_writes db1", "run stop_receiver db2"]);
    let closing = group.steps("close_for_writes")[0];
    assert_eq!(stop(&group).last_writes, Some(LastWrites { closing, executed: true }));
    close(&mut group, &run(1, 12));
    assert_eq!(moves(&group), ["run stop_receiver db2"]);
    assert_eq!(stop(&group).last_writes, None, "they are where they are needed");
    group.meet("stop_receiver", &run(1, 12));
    // Clients wait: the point of no return does not wait for the election to be agreed, and is nothing without it.
    assert_eq!(moves(&group), ["propose elect, pass_point_of_no_return"]);
    let [Move::ProposeInTurn { commands }] = &next(&at_work(&group))[..] else { panic!("two") };
    assert!(matches!(group.apply(commands[1].clone()), Reply::Rejected { .. }));
    for command in commands {
        assert!(matches!(group.apply(command.clone()), Reply::Opened { .. }), "{command}");
    }
    // The address leads on before the new one is open; the old primary comes along after that.
    assert_eq!(group.cluster().last_failover, None, "it holds up no failover");
    let found = moves(&group);
    assert_eq!(
        found,
        ["run open_for_writes db2", "run take_vip db2"],
        "who is cut has where to go"
    );
    group.meet("open_for_writes", &run(1, 12));
    assert_eq!(moves(&group), ["run detach db2", "run cut_clients db1", "run take_vip db2"]);
    group.meet("take_vip", &run(1, 12));
    assert_eq!(
        moves(&group),
        ["run detach db2", "run cut_clients db1"],
        "they are on record before the address goes"
    );
    let (cut, mut view) = (group.steps("cut_clients")[0], at_work(&group));
    seen(&mut view).running.insert(cut, NOW.minus(Millis(99)));
    assert_eq!(short(&next(&view)), ["run detach db2"]);
    seen(&mut view).running.insert(cut, NOW.minus(Millis(100)));
    assert_eq!(
        short(&next(&view)),
        ["run detach db2", "run drop_vips db1"],
        "somebody may hang there"
    );
    group.meet("cut_clients", &run(1, 12));
    assert_eq!(moves(&group), ["run detach db2", "run drop_vips db1"]);
    // While it becomes a replica it would let them wait.
    group.meet("drop_vips", &run(1, 12));
    assert_eq!(moves(&group), ["run detach db2", "run follow db1"]);
}

/// The order to stop the candidate's receiver.
fn stop(group: &Group) -> StepOrder {
    let moves = next(&at_work(group)).into_iter();
    let mut orders = moves.filter_map(|each| match each {
        Move::Run { order } => Some(*order),
        Move::Ask { .. }
        | Move::Survey { .. }
        | Move::AskHost { .. }
        | Move::Propose { .. }
        | Move::ProposeInTurn { .. }
        | Move::Say { .. }
        | Move::HandOver { .. } => None,
    });
    orders.find(|order| order.record.goal == StepKind::StopReceiver).expect("it is to be run")
}

#[test]
fn receiver_that_was_to_be_stopped_long_before_writes_ended_is_waited_for_from_then_on() {
    let mut group = opened();
    group.meet("level", &run(1, 9));
    group.meet("follow", &run(1, 9));
    let stop = group.steps("stop_receiver")[0];
    group.begin(stop);
    close(&mut group, &run(1, 12));
    let mut view = at_work(&group);
    let ago = |ms: u64| NOW.minus(Micros(ms * 1000));
    seen(&mut view).running.insert(stop, ago(2_300));
    assert_eq!(short(&next(&view)), Vec::<String>::new(), "it is agreed, and not seen to end yet");
    let closed = group.steps("close_for_writes")[0];
    seen(&mut view).ended.insert(closed, ago(900));
    assert_eq!(short(&next(&view)), Vec::<String>::new());
    seen(&mut view).ended.insert(closed, ago(1_000));
    assert_eq!(short(&next(&view)), ["propose undo"]);
}

#[test]
fn candidate_without_the_last_write_is_not_elected() {
    let mut group = opened();
    group.meet("level", &run(1, 9));
    group.meet("follow", &run(1, 9));
    close(&mut group, &run(1, 12));
    group.meet("stop_receiver", &run(1, 11));
    assert_eq!(moves(&group), ["propose undo"]);
}

#[test]
fn step_that_fails_or_a_deadline_that_is_over_undoes_all_that_was_begun() {
    let mut group = opened();
    group.meet("level", &run(1, 9));
    group.meet("follow", &run(1, 9));
    let step = group.steps("close_for_writes")[0];
    group.begin(step);
    group.end(step, failed());
    let view = at_work(&group);
    let [Move::Propose { command }] = &next(&view)[..] else { panic!("{:?}", moves(&group)) };
    let Command::Undo { steps, why, .. } = &**command else { panic!("{command}") };
    assert!(why.contains("close_for_writes on db1 failed"), "{why}");
    let planned = |it: &Planned| format!("{} {}", it.goal.code(), it.target);
    let steps: Vec<String> = steps.iter().map(planned).collect();
    assert_eq!(steps, ["reopen db1", "follow db3", "wake db1"]);
    let mut late = at_work(&opened());
    seen(&mut late).opened_at = Some(NOW.minus(Switchover::DEADLINE));
    let [Move::Propose { command }] = &next(&late)[..] else { panic!("it goes on") };
    let Command::Undo { steps, why, .. } = &**command else { panic!("{command}") };
    assert!(why.contains("deadline of 5000 ms"), "{why}");
    let steps: Vec<String> = steps.iter().map(planned).collect();
    assert_eq!(steps, ["wake db1"], "nothing was begun");
}

#[test]
fn step_that_fails_on_a_primary_that_may_be_dying_waits_for_what_the_ballots_say() {
    let mut group = opened();
    group.meet("level", &run(1, 9));
    group.meet("follow", &run(1, 9));
    let step = group.steps("close_for_writes")[0];
    group.begin(step);
    group.end(step, failed());
    let told = |ended, doubt: Option<u64>| {
        let mut view = at_work(&group);
        let seen = seen(&mut view);
        seen.ended = [(step, NOW.minus(Millis(ended)))].into();
        seen.doubt = doubt.map(|ms| Millis(ms).into());
        short(&next(&view))
    };
    assert!(!told(199, None).contains(&"propose undo".into()));
    assert_eq!(told(200, None), ["propose undo"], "nobody doubts it");
    assert!(told(200, Some(150)).contains(&"run close_for_writes db1".into()), "it is tried again");
    assert_eq!(told(2_000, Some(2_000)), ["propose undo"], "long enough to be found dead");
}

#[test]
fn candidate_that_has_fallen_silent_undoes_the_switchover_long_before_its_deadline() {
    let mut view = at_work(&opened());
    let mut lost = |server, ago| {
        seen(&mut view).lost = [(Route::Server(name(server)), NOW.minus(Millis(ago)))].into();
        next(&view)
    };
    let silence = Policy::default().silence_ms.0;
    assert_eq!(short(&lost(2, silence - 1)), short(&next(&at_work(&opened()))));
    assert_eq!(short(&lost(3, silence)), short(&next(&at_work(&opened()))), "another replica");
    let [Move::Propose { command }] = &lost(2, silence)[..] else { panic!("it goes on") };
    let Command::Undo { why, .. } = &**command else { panic!("{command}") };
    assert_eq!(why, &format!("db2, the new primary, has not answered for {silence} ms"));
}

#[test]
fn deadline_holds_until_the_point_of_no_return_and_for_leaders_that_did_not_see_it_begin() {
    let mut group = opened();
    group.meet("level", &run(1, 9));
    group.meet("follow", &run(1, 9));
    close(&mut group, &run(1, 9));
    group.meet("stop_receiver", &run(1, 9));
    // Both are proposed in turn; here the leader is lost between the two.
    let moves = next(&at_work(&group));
    let [Move::ProposeInTurn { commands }] = &moves[..] else { panic!("{:?}", short(&moves)) };
    assert!(matches!(group.apply(commands[0].clone()), Reply::Opened { .. }));
    let why = |opened_at| {
        let mut view = at_work(&group);
        seen(&mut view).opened_at = opened_at;
        match &next(&view)[..] {
            [Move::Propose { command }] => match &**command {
                Command::Undo { why, .. } => why.clone(),
                other => other.code().to_owned(),
            },
            other => panic!("{:?}", short(other)),
        }
    };
    assert_eq!(why(Some(NOW.minus(Millis(4_999)))), "pass_point_of_no_return");
    let late = "the deadline of 5000 ms expired while waiting for the decision";
    assert_eq!(why(Some(NOW.minus(Millis(5_000)))), late);
    let unknown = "the time left of the deadline of 5000 ms is unknown, because the leader changed \
         after the switchover began";
    assert_eq!(why(None), unknown);
}

#[test]
fn replica_that_is_moved_keeps_the_options_of_its_own_link() {
    let mut view = well(&Group::adopted());
    let ca = |server: u64| format!("/etc/db{server}/ca.pem");
    for server in [2, 3] {
        change(&mut view, server, |facts| link(facts).options.tls_ca = ca(server));
    }
    let (cluster, seen) = parts(&view);
    let of = |server: u64| match stage::follow(cluster, seen, (&name(server), &name(2)), true) {
        StepKind::Follow { options, .. } => options.tls_ca,
        other => panic!("{other:?}"),
    };
    assert_eq!(of(3), ca(3));
    assert_eq!(of(1), ca(2), "it has none: what its peers have");
}

#[test]
fn undo_that_forgets_to_open_the_primary_or_to_put_a_replica_back_is_refused() {
    let mut group = opened();
    group.meet("level", &run(1, 9));
    group.meet("follow", &run(1, 9));
    close(&mut group, &run(1, 9));
    let all = stage::undo(group.cluster(), group.attempt(), "");
    for forgotten in ["reopen", "follow"] {
        let mut steps = all.clone();
        steps.retain(|planned| planned.goal.code() != forgotten);
        let reply = group.apply(undo(steps));
        assert!(matches!(reply, Reply::Rejected { .. }), "{forgotten}: {reply}");
    }
    assert!(matches!(group.apply(undo(all)), Reply::Opened { .. }));
    // A stale hand neither closes it again nor moves a replica ahead.
    let steps = group.attempt().steps.clone();
    for step in &steps {
        let is_ahead = matches!(&step.goal, StepKind::Follow { source, .. } if *source == name(2));
        let closes = matches!(step.goal, StepKind::CloseForWrites { .. });
        if is_ahead || closes {
            let reply = group.begin(step.id);
            assert!(matches!(reply, Reply::Rejected { .. }), "{}: {reply}", step.goal.code());
        }
    }
    let back = ["run follow db3", "run reopen db1"];
    let mut found = moves(&group);
    found.sort_unstable();
    assert_eq!(found, back);
}

/// A switchover before its point of no return, whose primary is voted down.
pub(super) fn lost_primary() -> (Group, View) {
    let mut group = opened();
    group.meet("level", &run(1, 9));
    let mut view = view(&group, bereft());
    seen(&mut view).tally = Some(tally(Epoch(1), [Answer::Down, Answer::Down, Answer::Up]));
    seen(&mut view).doubt = Some(Micros(60_000));
    (group, view)
}

#[test]
fn primary_found_dead_before_the_point_of_no_return_is_failed_over_by_the_next_epoch() {
    let (mut group, mut view) = lost_primary();
    let opens = |view: &View| {
        let moves = tick(view);
        let commands = moves.iter().filter_map(|each| match each {
            Move::Propose { command } => Some((**command).clone()),
            Move::Ask { .. }
            | Move::Survey { .. }
            | Move::AskHost { .. }
            | Move::ProposeInTurn { .. }
            | Move::Run { .. }
            | Move::Say { .. }
            | Move::HandOver { .. } => None,
        });
        commands.into_iter().find(|it| matches!(it, Command::OpenAttempt { .. }))
    };
    let command = opens(&view).expect("it is opened");
    let Command::OpenAttempt { opening, .. } = &command else { panic!("{command}") };
    assert_eq!(opening.cause, Cause::PrimaryDown);
    assert!(matches!(group.apply(command.clone()), Reply::Opened { .. }));
    assert_eq!((group.cluster().epoch, group.cluster().history.len()), (Epoch(2), 1));
    // An ordinary attempt is not taken over like that, and a paused cluster is left alone.
    seen(&mut view).tally = Some(tally(Epoch(2), [Answer::Down, Answer::Down, Answer::Up]));
    view.group = std::sync::Arc::new(group.state.clone());
    assert_eq!(opens(&view), None);
    let mut paused = opened();
    paused.apply(Command::Pause { cluster: "app1".into(), actor: ann(), reason: String::new() });
    let mut view = crate::fixture::view(&paused, bereft());
    seen(&mut view).tally = Some(tally(Epoch(1), [Answer::Down, Answer::Down, Answer::Up]));
    assert_eq!(opens(&view), None);
}

#[test]
fn old_primary_is_a_member_at_the_end_or_left_out_as_asked() {
    for leaves_old in [false, true] {
        let mut group = opened_with(Switchover { leaves_old, ..plan() });
        group.meet("level", &run(1, 9));
        group.meet("follow", &run(1, 9));
        close(&mut group, &run(1, 9));
        group.meet("stop_receiver", &run(1, 9));
        let mut is_over = false;
        for _ in 0..12 {
            for move_ in next(&at_work(&group)) {
                match move_ {
                    Move::Propose { command } => {
                        let reply = group.apply(*command);
                        assert!(!matches!(reply, Reply::Rejected { .. }), "{reply}");
                    }
                    Move::ProposeInTurn { commands } => {
                        for command in commands {
                            let reply = group.apply(command);
                            assert!(!matches!(reply, Reply::Rejected { .. }), "{reply}");
                        }
                    }
                    Move::Run { order } => {
                        group.begin(order.record.id);
                        group.end(order.record.id, met(&run(1, 9)));
                    }
                    Move::Ask { .. }
                    | Move::Survey { .. }
                    | Move::AskHost { .. }
                    | Move::Say { .. }
                    | Move::HandOver { .. } => {}
                }
                is_over = group.cluster().attempt.is_none();
                if is_over {
                    break;
                }
            }
            if is_over {
                break;
            }
        }
        assert!(is_over, "leaves_old {leaves_old}: {:?}", group.attempt().stage.code());
        assert_eq!(group.cluster().primary(), Some(&name(2)));
        let old = &group.cluster().members[&name(1)];
        assert_eq!(old.left_out.is_some(), leaves_old);
        assert_eq!(group.cluster().formers().contains(&name(1)), leaves_old);
        let ackers = &group.cluster().primary_term().expect("a primary").ackers;
        assert_eq!(ackers.contains(&name(1)), !leaves_old);
    }
}

#[test]
fn replica_that_is_down_is_waited_for_by_nobody_and_the_others_acknowledge_in_its_place() {
    let group = Group::with(ClusterDefinition { acks: 2, ..definition(5) });
    let looks = [2, 3, 4].map(|n| look(n, replica_facts(n, 1, run(1, 9))));
    let view =
        view(&group, looks.into_iter().chain([look(1, primary_facts(1, run(1, 9))), no_look(5)]));
    let (cluster, seen) = parts(&view);
    let steps = stage::switch(cluster, seen, &name(2), &plan());
    let said = steps.iter().map(|it| format!("{} {}", it.goal.code(), it.target));
    let wanted = [
        "level db2",
        "follow db4",
        "close_for_writes db1",
        "stop_receiver db2",
        "stop_receiver db3",
    ];
    assert_eq!(said.collect::<Vec<_>>(), wanted);
}

#[test]
fn five_servers_keep_as_many_ackers_on_the_old_primary_as_its_commits_need() {
    let group = Group::with(ClusterDefinition { acks: 2, ..definition(5) });
    let mut view = view(&group, Vec::new());
    let looks = (1..=5).map(|n| match n {
        1 => look(1, primary_facts(1, run(1, 9))),
        n => look(n, replica_facts(n, 1, run(1, 9))),
    });
    seen(&mut view).observations = looks.map(|look| (look.server.clone(), look)).collect();
    let (cluster, seen) = parts(&view);
    let steps = stage::switch(cluster, seen, &name(2), &plan());
    let count = |code: &str| steps.iter().filter(|step| step.goal.code() == code).count();
    assert_eq!((count("follow"), count("stop_receiver"), count("close_for_writes")), (2, 2, 1));
    let closes = steps.iter().find(|step| step.goal.code() == "close_for_writes").expect("one");
    let StepKind::CloseForWrites { candidate, ackers, acks } = &closes.goal else { panic!() };
    assert_eq!((candidate, ackers, *acks), (&name(2), &names(&[1, 3, 4, 5]), 2));
}

#[test]
fn script_takes_the_primary_out_of_service_right_before_writes_end_and_may_stop_it_all() {
    let script = MhaScript::MasterIpOnlineChange;
    let hook = HookDefinition {
        name: "address".into(),
        on: Vec::new(),
        deadline_ms: HookDefinition::DEADLINE,
        required: true,
        mha: Some(MhaHook {
            script,
            is_trusted: false,
            hides_passwords: false,
            needs_loader: false,
        }),
    };
    let hooked = ClusterDefinition { hooks: vec![hook], ..definition(3) };
    let mut group = opened_in(Group::with(hooked), plan());
    assert_eq!(moves(&group), ["run level db2"]);
    group.meet("level", &run(1, 9));
    group.meet("follow", &run(1, 9));
    assert_eq!(moves(&group), ["run hook db2"]);
    let hook = group.steps("hook")[0];
    let told = StepEvidence::Hook { text: String::new(), status: 0 };
    let mut other = opened_in(Group::with(group.cluster().definition.clone()), plan());
    group.begin(hook);
    group.end(hook, StepOutcome::Done { evidence: told });
    assert_eq!(moves(&group), ["run close_for_writes db1", "run stop_receiver db2"]);
    other.meet("level", &run(1, 9));
    other.meet("follow", &run(1, 9));
    for _ in 0..3 {
        other.begin(hook);
        other.end(hook, failed());
    }
    let view = at_work(&other);
    let [Move::Propose { command }] = &next(&view)[..] else { panic!("{:?}", moves(&other)) };
    let Command::Undo { steps, .. } = &**command else { panic!("{command}") };
    let codes: Vec<&str> = steps.iter().map(|planned| planned.goal.code()).collect();
    assert_eq!(codes, ["reopen", "follow", "wake", "hook"], "a script may have closed it");
}

#[test]
fn missing_route_of_a_replica_that_is_set_aside_does_not_refuse_a_switchover() {
    let mut group = Group::adopted();
    group.state.format = crate::state::GroupState::FORMAT;
    let change = Some(crate::model::Interference::ChannelRemoved);
    let set_aside = Command::SetAside {
        cluster: "app1".into(),
        epoch: Epoch(0),
        server: name(3),
        seen: change,
    };
    assert_eq!(group.apply(set_aside), Reply::Ok);
    let mut view = well(&group);
    super::facts_of(&mut view, 3).replica = None;
    let host = crate::model::HostReport { unreachable: [name(2)].into(), ..Default::default() };
    seen(&mut view).audits.entry(name(3)).or_default().host = Some(host);
    assert_eq!(all(&view), []);
}
