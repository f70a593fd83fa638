//! What happened, in the lines that MHA's users look for. From the replicated record, so that it reads the
//! same whoever acted.

use conclave_core::model::{GtidSet, HookEvent, Obstacle};

use super::{faces::Faces, journal::Journal};
use crate::{
    api::{
        document::{BallotDocument, MailDocument, ReportDocument, StepDocument},
        kind::{Ending, Goal, Milestone, Role, StepState},
        pb::ReportRequest,
    },
    cli::{
        Failure,
        reach::{Managers, caller, read},
    },
};

/// The record of an attempt.
pub(super) async fn report(managers: &Managers, what: &str) -> Result<ReportDocument, Failure> {
    let ask = ReportRequest { caller: caller(), what: what.to_owned(), all: false };
    let document = managers
        .ask(|mut there| {
            let ask = ask.clone();
            async move { there.report(ask).await }
        })
        .await?;
    read(&document)
}

/// Exit code of a failover or switch: 0 all is well, 10 the new master is up and a slave is not behind
/// it or its address does not lead there, 1 there is none.
pub(super) fn exit_code(report: &ReportDocument) -> u8 {
    // MHA also exits with 0 if it cannot read the dead master's binlog.
    let obstacle = failed_recovery(report).and_then(|it| it.runs.last()?.obstacle);
    let is_whole = report.left_behind.is_empty()
        && address_trouble(report).is_none()
        && !obstacle.is_some_and(|it| it.is_its_own());
    match (report.ending(), is_whole) {
        (Some(Ending::Promoted), true) => 0,
        (Some(Ending::Promoted), false) => 10,
        _ => 1,
    }
}

/// The script that was to put the new master into service, and failed.
fn address_trouble(report: &ReportDocument) -> Option<&StepDocument> {
    report
        .steps
        .iter()
        .find(|step| step.required_on == Some(HookEvent::Promoting) && has_failed(step))
}

/// The step in which the new master could not execute the dead master's last transactions.
fn failed_recovery(report: &ReportDocument) -> Option<&StepDocument> {
    let mut steps =
        report.steps.iter().filter(|it| Some(&it.target) == report.new_primary.as_ref());
    steps.find(|step| step.is(Goal::Rescue) && has_failed(step))
}

fn has_failed(step: &StepDocument) -> bool {
    matches!(step.step_state(), Some(StepState::Failed | StepState::Unknown))
}

/// How often the dead master refused a connection, by the manager that counted most; `None`: it was
/// silent.
pub(super) fn refusals(ballots: &[BallotDocument]) -> Option<u32> {
    ballots.iter().filter_map(|ballot| ballot.refused_connections).max()
}

/// Whether the dead master's host let a manager in; `None`: nobody tried, or it did and failed at
/// something else.
fn is_let_in(report: &ReportDocument) -> Option<bool> {
    let mut fences = report.steps.iter().filter(|step| step.is(Goal::Fence));
    let fence = fences.find(|step| step.target == report.old_primary)?;
    match fence.step_state() {
        Some(StepState::Done | StepState::FoundDone) => Some(true),
        _ => {
            // It is tried again and again, also when all is over.
            let ended = fence.runs.iter().rfind(|run| run.took_us.is_some())?;
            (ended.obstacle == Some(Obstacle::Host)).then_some(false)
        }
    }
}

const GTIDS: &str = "GTID failover mode = 1";

/// Its servers run without GTIDs.
fn goes_by_place(report: &ReportDocument, faces: &Faces<'_>) -> bool {
    let target = report.election.iter().map(|election| &election.target);
    let executed = faces.cluster.servers.iter().filter_map(|server| server.executed.as_ref());
    target.chain(executed).any(|set| set.parse().is_ok_and(|set: GtidSet| set.is_of_places()))
}

/// The lines of one stage of ours, in MHA's phases.
fn heading(stage: Option<Milestone>) -> &'static [&'static str] {
    match stage {
        Some(Milestone::Opened) => &[
            "* Phase 1: Configuration Check Phase..",
            GTIDS,
            "** Phase 1: Configuration Check Phase completed.",
            "* Phase 2: Dead Master Shutdown Phase..",
        ],
        Some(Milestone::Recover) => &[
            "* Phase 2: Dead Master Shutdown Phase completed.",
            "* Phase 3: Master Recovery Phase..",
            "* Phase 3.1: Getting Latest Slaves Phase..",
            "* Phase 3.2: Determining New Master Phase..",
        ],
        Some(Milestone::Promote) => &["* Phase 3.3: New Master Recovery Phase.."],
        Some(Milestone::Repoint) => {
            &["* Phase 3: Master Recovery Phase completed.", "* Phase 4: Slaves Recovery Phase.."]
        }
        Some(Milestone::Finished) => &["* Phase 5: New master cleanup phase.."],
        _ => &[],
    }
}

/// Tells a failover from its opening to its end.
pub(super) fn failover(report: &ReportDocument, faces: &Faces<'_>, journal: &Journal) {
    match is_let_in(report) {
        Some(true) => journal.info("SSH is reachable."),
        Some(false) => journal.warning("SSH is NOT reachable."),
        None => {}
    }
    journal.info("Starting master failover.");
    let new = report.election.as_ref().map(|election| election.candidate.as_str());
    for moment in report.timeline.iter().filter(|moment| moment.at_us.is_none_or(|us| us >= 0)) {
        let Some(stage) = moment.stage.as_deref().map(Milestone::of) else {
            journal.info(at(moment.at_us, &moment.what));
            continue;
        };
        if let (Some(Milestone::Repoint), Some(new)) = (stage, new) {
            let is_opened = report.steps.iter().any(|step| step.is(Goal::OpenForWrites));
            let access = match is_opened {
                true => "it takes writes",
                false => "it is left read_only, as asked for",
            };
            journal.info(format!("{}: OK: {access}.", faces.full(new)));
            if failed_recovery(report).is_none() {
                journal.info("** Finished master recovery successfully.");
            }
        }
        for line in heading(stage) {
            match *line {
                GTIDS if goes_by_place(report, faces) => journal.info("GTID failover mode = 0"),
                line => journal.info(line),
            }
        }
        if let (Some(Milestone::Recover), Some(new)) = (stage, new) {
            journal.info(format!("New master is {}", faces.full(new)));
            journal.info("Starting master failover..");
            journal.plain(from_to(report, faces, new));
        }
    }
    ending(report, faces, journal);
}

/// The last lines, and the report.
fn ending(report: &ReportDocument, faces: &Faces<'_>, journal: &Journal) {
    if let (Some(new), Some(step)) = (&report.new_primary, address_trouble(report)) {
        let why = step.runs.last().map_or("", |run| run.evidence.as_str());
        let new = faces.full(new);
        journal.error(format!("Failed to activate master IP address for {new}: {why}"));
    }
    match (&report.new_primary, exit_code(report)) {
        (Some(new), 0 | 10)
            if failed_recovery(report).is_some() && report.left_behind.is_empty() =>
        {
            journal.error(format!(
                "Master failover to {} done, but applying logs failed.",
                faces.full(new)
            ))
        }
        (Some(new), 0) => {
            journal.info(format!("Master failover to {} completed successfully.", faces.full(new)))
        }
        (Some(new), 10) => journal.warning(format!(
            "Master failover to {} done, but recovery on slave partially failed.",
            faces.full(new)
        )),
        (Some(_) | None, _) => journal.error(format!(
            "Got Error so couldn't continue failover from here: {}",
            report.outcome_sentence
        )),
    }
    if let Some(MailDocument { subject, body }) = &report.mail {
        journal.plain(format!("\n----- Failover Report -----\n\n{subject}\n\n{body}\n"));
    }
}

/// Who was the master and who is, as MHA draws it.
pub(super) fn from_to(report: &ReportDocument, faces: &Faces<'_>, new: &str) -> String {
    let old = report.old_primary.as_str();
    let without = if report.left_behind.iter().any(|name| name == old) { "" } else { old };
    let is_replica = faces.cluster.servers.iter().any(|it| it.name == old && it.is(Role::Replica));
    let gone = if is_replica { "" } else { without };
    format!(
        "\nFrom:\n{}\nTo:\n{}",
        faces.drawing(old, "current master", &[]),
        faces.drawing(new, "new master", &[gone])
    )
}

fn at(us: Option<i64>, what: &str) -> String {
    match us {
        Some(us) => format!("{what} ({} ms after the opening)", us / 1000),
        None => what.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use conclave_core::{
        decide::ClusterView,
        model::{Actor, Cause},
    };

    use super::*;
    use crate::{
        api::{build, handle::Findings, report, scene},
        config::mha::{Application, LogLevel},
    };

    #[test]
    fn a_failover_reads_as_mhas_users_know_it() {
        let dir = tempfile::tempdir().unwrap();
        let conf = dir.path().join("app1.cnf");
        let server = |number: u8| {
            format!("[server{number}]\nhostname=host{number}\nip=198.51.100.1{number}\n")
        };
        std::fs::write(&conf, (1..=3).map(server).collect::<String>()).unwrap();
        let application =
            Application::load(&conf, Some(dir.path().join("none").as_path())).unwrap();
        let mut story = scene::Story::adopted();
        story.opened(Actor::Group, Cause::PrimaryDown);
        story.frozen();
        story.elected();
        story.promoted();
        let name = scene::app1();
        let view = story.seen(ClusterView::default()).view;
        let cluster = build::cluster(&view, &name, &Findings::of(&view, &name)).unwrap();
        let state = &view.group.clusters[&name];
        let attempt = state.last_closed().or(state.attempt.as_ref()).unwrap();
        let report = report::document(state, attempt);
        let log = dir.path().join("manager.log");
        let journal = Journal::new(Some(log.clone()), LogLevel::Info);
        failover(&report, &Faces { application: &application, cluster: &cluster }, &journal);
        assert_eq!(refusals(&report.ballots), Some(3), "{:?}", report.ballots);
        assert_eq!(is_let_in(&report), Some(true));
        let mut lost = report.clone();
        let fence = lost.steps.iter_mut().find(|step| step.is(Goal::Fence)).unwrap();
        fence.state = "failed".into();
        assert_eq!(is_let_in(&lost), None);
        let fence = lost.steps.iter_mut().find(|step| step.is(Goal::Fence)).unwrap();
        fence.runs[0].obstacle = Some(Obstacle::Host);
        assert_eq!(is_let_in(&lost), Some(false));
        let text = std::fs::read_to_string(log).unwrap();
        let plain = |line: &str| match line.get(24..27) {
            Some(" - ") => format!("TIME{}\n", &line[24..]),
            Some(_) | None => format!("{line}\n"),
        };
        let text: String = text.lines().map(plain).collect();
        crate::golden::check("compat/failover.txt", &text);

        let (goal, target, state) = ("rescue".into(), "db2".into(), "failed".into());
        lost.steps.push(StepDocument { goal, target, state, ..report.steps[0].clone() });
        lost.mail = None;
        let log = dir.path().join("failed.log");
        let journal = Journal::new(Some(log.clone()), LogLevel::Info);
        failover(&lost, &Faces { application: &application, cluster: &cluster }, &journal);
        let text = std::fs::read_to_string(log).unwrap();
        assert!(text.contains("applying logs failed") && !text.contains("successfully"), "{text}");
        use conclave_core::model::Obstacle;
        for (obstacle, code) in [(Obstacle::Origin, 0), (Obstacle::Applier, 10)] {
            lost.steps.last_mut().unwrap().runs.last_mut().unwrap().obstacle = Some(obstacle);
            assert_eq!(exit_code(&lost), code);
        }
    }
}
