//! When a failover in `quorum` mode leaves a tail behind, and what its report says of that tail.

use super::{bereft_view, parts, seen, short};
use crate::{
    decide::{
        Move, View,
        case::Case,
        rules::{
            failover::{mail, progress},
            repair::classify::by_record,
        },
        tick,
    },
    fixture::*,
    model::{
        ClusterDefinition, DiskLog, Doubt, Election, Evidence, Findings, GtidSet, MailDefinition,
        MailTls, Micros, Millis, Saved, StepEvidence, StepKind, StepOutcome, Term,
        loss::LossForm,
        process::{Process, ProcessWatch},
        rewind::{Rewind, Tail},
    },
    state::{Command, GroupState, Planned, Reply},
};

fn tail() -> GtidSet {
    GtidSet::run(&uuid(1), 10, 12)
}

/// A failover whose receivers are stopped.
fn frozen() -> Group {
    let mail = MailDefinition {
        to: vec!["dba@example.com".into()],
        from: "conclave@example.com".into(),
        host: "localhost".into(),
        port: 25,
        tls: MailTls::None,
        user: None,
        deadline_ms: MailDefinition::DEADLINE,
    };
    let mut group = Group::with(ClusterDefinition { mail: Some(mail), ..definition(3) });
    group.apply(Command::Upgrade { format: GroupState::OUTLASTS_QUIET });
    group.open();
    group.meet("stop_receiver", &run(1, 9));
    group
}

/// `None`: the host has not answered the first question, which is so old.
fn hearing(group: &Group, answer: Option<Process>, age: Millis) -> View {
    let mut view = bereft_view(group);
    let asking = || ProcessWatch::new(name(1), NOW.minus(age));
    seen(&mut view).process = Some(answer.map_or_else(asking, |it| host_says(&name(1), it)));
    view
}

fn next(view: &View) -> Vec<Move> {
    let (cluster, seen) = parts(view);
    progress::next(Case { view, cluster, seen }, cluster.attempt.as_ref().unwrap(), Term(TERM))
}

fn moves(group: &Group, answer: Process) -> Vec<String> {
    short(&next(&hearing(group, Some(answer), Millis(0))))
}

fn election(view: &View) -> Election {
    match &next(view)[..] {
        [Move::Propose { command }] => match &**command {
            Command::Elect { election, .. } => (**election).clone(),
            other => panic!("{other}"),
        },
        other => panic!("{:?}", short(other)),
    }
}

/// Ends the failover with every step met.
fn finish(group: &mut Group, election: Election) {
    let (cluster, epoch) = (group.cluster().definition.name.clone(), group.cluster().epoch);
    let promotion = crate::decide::rules::failover::stage::promote(
        group.cluster(),
        &Default::default(),
        &election,
    );
    let mail = mail::plan(group.cluster(), group.attempt(), Some(&name(2)), "");
    let election = Box::new(election);
    group.apply(Command::Elect {
        cluster: cluster.clone(),
        epoch,
        election,
        steps: Vec::new(),
        at_us: None,
    });
    group.apply(Command::PassPointOfNoReturn {
        cluster: cluster.clone(),
        epoch,
        executed: run(1, 9),
        steps: promotion,
        at_us: None,
    });
    for code in ["detach", "follow", "open_for_writes", "take_vip"] {
        group.meet(code, &run(1, 9));
    }
    group.apply(Command::EnterRepoint {
        cluster: cluster.clone(),
        epoch,
        steps: Vec::from_iter(mail),
        at_us: None,
    });
    group.meet("mail", &run(1, 9));
    let outcome = crate::model::Outcome::Promoted { left_behind: Default::default() };
    assert_eq!(
        group.apply(Command::CloseAttempt { cluster, epoch, outcome, at_us: None }),
        Reply::Ok
    );
}

fn replaced(answer: Option<Process>) -> Group {
    let mut group = frozen();
    let election = election(&hearing(&group, answer, Millis(5000)));
    finish(&mut group, election);
    group
}

fn repair(group: &mut Group, goal: StepKind, outcome: StepOutcome) {
    let (cluster, epoch) = ("app1".into(), group.cluster().epoch);
    group.apply(Command::PlanRepair { cluster, epoch, planned: Planned { target: name(1), goal } });
    let step = group.cluster().repairs[&name(1)].id;
    assert_eq!((group.begin(step), group.end(step, outcome)), (Reply::Ok, Reply::Ok));
}

fn follow(group: &mut Group) {
    let goal = crate::decide::rules::failover::stage::follow(
        group.cluster(),
        &Default::default(),
        (&name(1), &name(2)),
        true,
    );
    repair(group, goal, met(&run(1, 9)));
}

fn examine(group: &mut Group, findings: Findings) {
    let (cluster, epoch) = ("app1".into(), group.cluster().epoch);
    assert_eq!(
        group.apply(Command::Quarantine { cluster, epoch, server: name(1), errant: tail() }),
        Reply::Ok
    );
    let goal = StepKind::Examine { extra: tail(), suspicion: Default::default() };
    repair(group, goal, StepOutcome::Done { evidence: StepEvidence::Examined { findings } });
}

fn line(group: &Group) -> (LossForm, String) {
    let attempt = group.cluster().last_closed().unwrap();
    (attempt.loss_form(), attempt.loss())
}

#[test]
fn leader_asks_the_host_as_soon_as_it_suspects_the_primary() {
    let mut view = bereft_view(&Group::adopted());
    seen(&mut view).tally = None;
    assert!(!short(&tick(&view)).contains(&"ask the host of db1".into()));
    seen(&mut view).process = None;
    assert!(short(&tick(&view)).contains(&"ask the host of db1".into()));
}

#[test]
fn crash_and_stopped_process_need_no_binlog() {
    for answer in [Process::Killed, Process::Stopped] {
        assert_eq!(moves(&frozen(), answer), ["propose elect"], "{answer:?}");
    }
}

#[test]
fn any_other_end_is_fenced_and_its_tail_is_recovered_and_a_shutdown_needs_that() {
    for (answer, is_needed) in
        [(Process::ShutDown, true), (Process::Running, false), (Process::Gone, false)]
    {
        let mut group = frozen();
        assert_eq!(moves(&group, answer), ["run fence db1"], "{answer:?}");
        group.meet("fence", &GtidSet::empty());
        assert_eq!(moves(&group, answer), ["run read_log db1"], "{answer:?}");
        let (step, log) =
            (group.steps("read_log")[0], DiskLog { only_here: tail(), ..DiskLog::default() });
        group.begin(step);
        group.end(step, StepOutcome::Done { evidence: StepEvidence::Log { log } });
        let election = election(&hearing(&group, Some(answer), Millis(0)));
        let rescues =
            Vec::from_iter(election.rescues.iter().map(|it| (it.gtids.clone(), it.is_needed)));
        assert_eq!(rescues, [(tail(), is_needed)], "{answer:?}");
    }
}

#[test]
fn host_that_refuses_connections_is_awaited_and_a_silent_one_is_not() {
    let with = |evidence: Evidence| {
        let mut group = frozen();
        let ballots =
            group.cluster_mut().attempt.as_mut().unwrap().opening.tally.ballots.values_mut();
        ballots.for_each(|it| it.ballot.evidence = evidence.clone());
        short(&next(&hearing(&group, None, Millis(700))))
    };
    assert_eq!(with(Evidence::Refused { times: 3, span: Micros(700_000) }), [""; 0]);
    assert_eq!(with(Evidence::Silent { span: Micros(700_000) }), ["propose elect"]);
}

#[test]
fn only_a_watched_crash_proves_that_a_tail_was_never_acknowledged() {
    let is_proof =
        |answer| by_record(replaced(answer).cluster(), &name(1), &tail()).was_seen_waiting;
    // The stopped process has no fence on record.
    assert_eq!(
        [Some(Process::Killed), Some(Process::Stopped), None].map(is_proof),
        [true, false, false]
    );
}

#[test]
fn line_of_a_silent_host_is_open_until_the_server_returns_and_the_mail_follows() {
    let mut group = replaced(None);
    assert!(
        matches!(line(&group), (LossForm::Unexamined, it) if it.starts_with("not yet examined: ")),
        "{:?}",
        line(&group)
    );
    assert!(!group.cluster().last_closed().unwrap().may_have_lost());
    assert_eq!(mail::pending_step(group.cluster()), None);
    follow(&mut group);
    let none = "no acknowledged write: db1 has returned without a further transaction";
    assert_eq!(line(&group), (LossForm::None, none.into()));
    assert!(mail::pending_step(group.cluster()).is_some());

    // The errant transactions of a replica are no loss of that failover.
    examine(
        &mut group,
        Findings {
            doubts: vec![Doubt { set: tail(), why: "a test".into() }],
            ..Findings::default()
        },
    );
    assert_eq!(line(&group), (LossForm::None, none.into()));
}

#[test]
fn line_names_a_released_tail_and_keeps_it_after_a_restore_by_hand() {
    let mut group = replaced(Some(Process::Killed));
    assert_eq!(line(&group).0, LossForm::None);
    examine(
        &mut group,
        Findings {
            doubts: vec![Doubt { set: tail(), why: "a test".into() }],
            ..Findings::default()
        },
    );
    let lost = format!(
        "these transactions of db1, for which clients may have got OK (a test): {}",
        tail()
    );
    assert_eq!(line(&group), (LossForm::Lost, lost.clone()));
    assert!(mail::pending_step(group.cluster()).is_some());
    follow(&mut group);
    assert_eq!(line(&group), (LossForm::Lost, lost));
}

#[test]
fn proved_tail_changes_the_reason_and_sends_no_mail() {
    let mut group = replaced(Some(Process::Killed));
    examine(&mut group, Findings { proved: tail(), ..Findings::default() });
    assert!(matches!(line(&group), (LossForm::None, it) if it.contains(&tail().to_string())));
    assert_eq!(mail::pending_step(group.cluster()), None);
    assert!(by_record(group.cluster(), &name(1), &tail()).was_seen_waiting);
}

#[test]
fn server_that_returns_with_an_older_backup_shows_nothing_of_its_tail() {
    let mut group = replaced(None);
    let goal = crate::decide::rules::failover::stage::follow(
        group.cluster(),
        &Default::default(),
        (&name(1), &name(2)),
        true,
    );
    repair(&mut group, goal, met(&run(1, 7)));
    assert_eq!(line(&group).0, LossForm::Unexamined);
}

#[test]
fn commits_that_innodb_has_kept_in_a_rewind_are_never_proved_afterwards() {
    let mut group = replaced(Some(Process::Killed));
    let tail = Tail { gtids: tail(), file: "binlog.000001".into(), at: 4, len: 9 };
    let saved = Saved { path: "/data.extra/1".into(), sha256: String::new() };
    let way_back = &mut group.cluster_mut().members.get_mut(&name(1)).unwrap().way_back;
    way_back.rewind = Some(Rewind::Kept { tail: tail.clone(), saved });
    assert!(!by_record(group.cluster(), &name(1), &tail.gtids).was_seen_waiting);
}
