//! The text output takes its facts from the fields of a document, so it stays right when a sentence is reworded.

use conclave_core::model::{Blocker, Problem, Refusal};

use super::*;
use crate::api::kind::Milestone;

#[test]
fn server_row_does_not_repeat_an_error_that_a_problem_gives() {
    let mut seen = healthy();
    let down = looks(vec![("db3", Err("connection refused".into()))]);
    seen.observations.extend(down.observations);
    let mut status = status(&Story::adopted().seen(seen));
    let problems = &mut status.clusters[0].problems;
    let problem = problems.iter_mut().find(|it| it.reason.code == "problem.server_unreachable");
    let reason = &mut problem.unwrap().reason;
    assert_eq!(reason.server.as_deref(), Some("db3"));
    reason.sentence = "unlike db2, db3 gives: connection refused".into();

    let text = print::status(&status, Paint::Plain);
    assert_eq!(text.matches("connection refused").count(), 1, "{text}");
    assert!(text.lines().any(|line| line.contains("db3") && line.contains(" unreachable ")));
}

#[test]
fn refusal_refers_to_a_problem_only_if_both_have_the_same_finding() {
    let text = |blocker: Blocker| {
        let snapshot = Story::adopted().seen(healthy());
        let mut findings = Findings::of(&snapshot.view, &app1());
        findings.problems = vec![Problem::NotReady { server: "db2".into(), blocker }];
        let mut status = build::status(&snapshot, &BTreeMap::from([(app1(), findings)]), "");
        let refusal = Refusal::NotReady { server: "db2".into(), blocker: Blocker::Offline };
        for forecast in &mut status.clusters[0].forecasts {
            forecast.to = None;
            forecast.refusals = vec![crate::api::sentence::refusal(&refusal)];
        }
        let text = print::status(&status, Paint::Plain);
        text.split_whitespace().collect::<Vec<_>>().join(" ")
    };
    let same = text(Blocker::Offline);
    assert!(same.contains("to become the primary (see problem.not_ready above)"), "{same}");
    let other = text(Blocker::SameServerId { replica: "db3".into() });
    assert!(!other.contains("above)") && other.contains("offline_mode"), "{other}");
}

#[test]
fn every_recorded_stage_is_a_known_milestone() {
    use Milestone::*;
    let milestones = |story: &Story| -> Vec<_> {
        closed(story).marks.iter().map(|mark| Milestone::of(&mark.what).unwrap()).collect()
    };
    assert_eq!(milestones(&succeeded()), [Opened, Recover, Promote, Repoint, Finished]);
    let mut story = Story::adopted();
    story.opened(Actor::Group, Cause::PrimaryDown);
    story.aborted();
    assert_eq!(milestones(&story), [Opened, Undo, Undone]);
}
