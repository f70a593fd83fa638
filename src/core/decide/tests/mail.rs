//! When a failover is reported by mail, and that nothing waits for it.

use super::{bereft_view, parts, short};
use crate::{
    decide::{
        case::Case,
        rules::failover::{mail, progress, stage},
    },
    fixture::*,
    model::{
        ClusterDefinition, Epoch, GtidSet, MailDefinition, MailTls, Millis, Outcome, StepEvidence,
        StepId, StepOutcome, Term,
    },
    state::{Command, Reply},
};

fn letter() -> MailDefinition {
    MailDefinition {
        to: vec!["dba@example.com".into()],
        from: "conclave@example.com".into(),
        host: "smtp.example.com".into(),
        port: MailDefinition::PORT,
        tls: MailTls::Starttls,
        user: Some("conclave".into()),
        deadline_ms: MailDefinition::DEADLINE,
    }
}

fn group() -> Group {
    let mut group = Group::with(ClusterDefinition { mail: Some(letter()), ..definition(3) });
    group.open();
    group.meet("stop_receiver", &run(1, 9));
    group.meet("fence", &GtidSet::empty());
    group
}

/// Closes the open attempt as its next move would.
fn close(group: &mut Group) {
    let view = bereft_view(group);
    let (cluster, seen) = parts(&view);
    let moves = progress::next(Case { view: &view, cluster, seen }, group.attempt(), Term(TERM));
    assert_eq!(short(&moves), ["propose close_attempt"]);
    let outcome = stage::outcome(group.cluster(), group.attempt()).expect("it can end");
    let (cluster, epoch) = ("app1".into(), group.cluster().epoch);
    group.apply(Command::CloseAttempt { cluster, epoch, outcome, at_us: None });
    assert!(group.cluster().attempt.is_none());
}

/// What is done about the newest closed attempt's mail, long after any other try.
fn next(group: &Group) -> Option<String> {
    let view = bereft_view(group);
    let (cluster, seen) = parts(&view);
    let found = mail::next(Case { view: &view, cluster, seen }, Term(TERM));
    found.map(|found| short(&[found]).concat())
}

/// Its mails.
fn mails(group: &Group) -> Vec<StepId> {
    let closed = group.cluster().last_closed().expect("a closed attempt");
    closed.steps.iter().filter(|step| step.goal.is_mail()).map(|step| step.id).collect()
}

fn sent() -> StepOutcome {
    StepOutcome::Done { evidence: StepEvidence::Hook { text: "queued".into(), status: 0 } }
}

#[test]
fn mail_is_sent_once_the_attempt_is_closed_and_one_that_fails_is_left_at_that() {
    for (outcome, is_met) in [(sent(), true), (failed(), false)] {
        let mut group = group();
        group.elect();
        group.pass();
        for code in ["detach", "follow", "open_for_writes", "take_vip"] {
            group.meet(code, &run(1, 9));
        }
        let view = bereft_view(&group);
        let steps = stage::repoint(group.cluster(), parts(&view).1, &election());
        assert!(matches!(&steps[..], [only] if only.goal.is_mail()), "{steps:?}");
        let (cluster, epoch) = ("app1".into(), Epoch(1));
        group.apply(Command::EnterRepoint { cluster, epoch, steps, at_us: None });
        assert_eq!(next(&group), None, "it is still open");
        close(&mut group);
        assert_eq!(next(&group).as_deref(), Some("run mail db2"));
        let [mail] = mails(&group)[..] else { panic!("one mail") };
        // Its leader may be lost; the next one sends it.
        assert_eq!(group.begin(mail), Reply::Ok);
        assert_eq!(next(&group).as_deref(), Some("run mail db2"));
        assert_eq!(group.end(mail, outcome), Reply::Ok);
        assert_eq!(next(&group), None);
        let step = group.cluster().step(mail).expect("it is on record");
        assert_eq!(step.met().is_some(), is_met);
    }
}

/// Undoes the open attempt for a reason, and closes it.
fn undo_for(group: &mut Group, why: &str) {
    let steps = stage::undo(group.cluster(), group.attempt(), why);
    let (cluster, epoch, why) = ("app1".into(), group.cluster().epoch, why.to_owned());
    group.apply(Command::Undo { cluster, epoch, why, steps, at_us: None });
    for code in ["resume_receiver", "wake"] {
        group.meet(code, &run(1, 9));
    }
    close(group);
}

#[test]
fn attempts_that_are_undone_for_one_reason_are_mailed_once_until_an_hour_has_passed() {
    let mut group = group();
    undo_for(&mut group, "no server is eligible");
    let [mail] = mails(&group)[..] else { panic!("one mail") };
    undo_without_candidate(&mut group, "no server is eligible");
    assert_eq!(mails(&group).len(), 1, "the first one was not sent yet");
    assert_eq!(group.begin(mails(&group)[0]), Reply::Ok);
    assert_eq!(group.end(mails(&group)[0], sent()), Reply::Ok);
    undo_without_candidate(&mut group, "the same cause in other words");
    assert_eq!(mails(&group), []);
    group.open();
    undo_for(&mut group, "no fence could be proved");
    assert_eq!(mails(&group).len(), 1);
    for attempt in &mut group.cluster_mut().history {
        attempt.opening.wall_ms -= 3_600_000;
    }
    undo_without_candidate(&mut group, "no server is eligible");
    assert_eq!(mails(&group).len(), 1);
    assert!(group.cluster().step(mail).is_some(), "older ones stay on record");
}

/// Opens an attempt whose freeze succeeds, and undoes it.
fn undo_without_candidate(group: &mut Group, why: &str) {
    group.open();
    group.meet("stop_receiver", &run(1, 9));
    group.meet("fence", &GtidSet::empty());
    undo_for(group, why);
}

#[test]
fn outcome_is_known_only_in_the_stages_that_end_an_attempt() {
    let mut group = group();
    assert_eq!(stage::outcome(group.cluster(), group.attempt()), None);
    group.apply(undo(stage::undo(group.cluster(), group.attempt(), "a test")));
    let found = stage::outcome(group.cluster(), group.attempt());
    let unfinished = ["resume_receiver on db2", "resume_receiver on db3", "wake on db1"];
    let unfinished = unfinished.map(str::to_owned).to_vec();
    assert_eq!(found, Some(Outcome::Aborted { why: "a test".into(), unfinished }));
}

#[test]
fn mistakes_in_a_mail_are_told() {
    assert_eq!(letter().mistakes(), [""; 0]);
    let odd = MailDefinition { to: vec!["a@b\r\nBcc: c@d".into()], ..letter() };
    assert!(odd.mistakes()[0].starts_with("mail: expected an address"));
    let open = MailDefinition { tls: MailTls::None, ..letter() };
    assert!(open.mistakes()[0].contains("in plain text"));
    assert_eq!(MailDefinition { host: "127.0.0.1".into(), ..open }.mistakes(), [""; 0]);
    let endless = MailDefinition { deadline_ms: Millis(600_001), to: Vec::new(), ..letter() };
    assert_eq!(endless.mistakes().len(), 2);
}
