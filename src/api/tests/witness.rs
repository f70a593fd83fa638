//! Witnesses in status and in reports.

use conclave_core::model::{
    Holding, LogPiece, Rescue, Stage, StepEvidence, StepKind, StepOutcome, WitnessTask,
};
use serde_json::json;

use super::*;
use crate::api::{document::ClusterDocument, kind::Reason, scene, sentence};

/// w1 is level, w2 is two transactions behind, and w3 does not answer.
fn status_with_a_lost_witness() -> StatusDocument {
    let mut seen = healthy();
    seen.witnesses = BTreeMap::from([
        ("w1".into(), scene::probe(Ok(scene::witness("w1", to(5012))))),
        ("w2".into(), scene::probe(Ok(scene::witness("w2", to(5010))))),
        ("w3".into(), scene::probe(Err("connection refused".into()))),
    ]);
    status(&Story::witnessed().seen(seen))
}

pub(in crate::api) fn cluster_with_a_lost_witness() -> ClusterDocument {
    status_with_a_lost_witness().clusters.remove(0)
}

#[test]
fn document_has_the_position_lag_and_disk_use_of_each_witness_that_answers() {
    let cluster = cluster_with_a_lost_witness();
    let wanted = json!([
        {"name": "w2", "address": "192.0.2.12:7310", "state": "acknowledging", "position": "binlog.000003:4711",
         "lag_transactions": 2, "disk_bytes": 3 << 20, "free_bytes": 20_u64 << 30, "version": "1.2.3"},
        {"name": "w3", "address": "192.0.2.13:7310", "state": "unreachable", "position": null,
         "lag_transactions": null, "disk_bytes": null, "free_bytes": null, "version": null},
    ]);
    assert_eq!(json!(cluster.witnesses[1..]), wanted);
    let down = cluster.problems.iter().filter(|it| it.reason.is(Reason::WitnessDown));
    assert_eq!(down.map(|it| it.reason.server.as_deref()).collect::<Vec<_>>(), [Some("w3")]);
    let without = json!(status(&Story::adopted().seen(healthy())).clusters[0]);
    assert_eq!(without.get("witnesses"), None);
}

#[test]
fn status_has_a_row_for_each_witness_and_names_versions_that_differ() {
    let mut status = status_with_a_lost_witness();
    status.clusters[0].witnesses[1].version = Some("1.2.4".into());
    let text = print::status(&status, Paint::Plain);
    let rows: Vec<&str> =
        text.lines().skip_while(|it| !it.starts_with("  WITNESS")).take(5).collect();
    let wanted = [
        "  WITNESS  ADDRESS          STATE          POSITION            LAG    DISK   FREE",
        "  w1       192.0.2.11:7310  acknowledging  binlog.000003:4711  0 trx  3 MiB  20.0 GiB",
        "  w2       192.0.2.12:7310  acknowledging  binlog.000003:4711  2 trx  3 MiB  20.0 GiB",
        "  w3       192.0.2.13:7310  unreachable    -                   -      -      -",
        "  the witnesses' versions differ: 1.2.3 on w1, 1.2.4 on w2",
    ];
    assert_eq!(rows, wanted);
}

#[test]
fn witnesses_are_advised_only_for_two_servers() {
    let is_advised = |servers: usize| {
        let story = Story::adopted_with(|definition| {
            definition.mode = Mode::Fenced;
            definition.servers.truncate(servers);
        });
        print::status(&status(&story.seen(healthy())), Paint::Plain).contains("two-servers.md")
    };
    assert_eq!([2, 3].map(is_advised), [true, false]);
}

/// The report's sentence for one recovery, in a failover that has sealed three witnesses with `sealed` transactions.
fn recovery(from: &str, pieces: Vec<LogPiece>, sealed: u64) -> String {
    let story = succeeded();
    let mut attempt = closed(&story).clone();
    let gtids = GtidSet::run(UUIDS[0], 5013, 5015);
    let rescue = Rescue { from: from.into(), gtids, pieces, is_needed: false };
    let done = attempt.steps[0].clone();
    let mut step = done.clone();
    (step.target, step.goal) = ("db2".into(), StepKind::Rescue { rescue: rescue.clone() });
    attempt.steps.push(step);
    for name in ["w1", "w2", "w3"] {
        let mut step = done.clone();
        let task = WitnessTask::Seal { copy: name.into() };
        (step.target, step.goal) = (name.into(), StepKind::Witness { task });
        let holding = Holding { received: to(sealed), purged: GtidSet::empty() };
        step.runs[0].outcome =
            Some(StepOutcome::Done { evidence: StepEvidence::Sealed { holding } });
        attempt.steps.push(step);
        attempt.revokes[0].ackers.insert(name.into());
    }
    attempt.revokes[0].acks = 2;
    let Stage::Repoint { entry } = &mut attempt.stage else { panic!("{:?}", attempt.stage) };
    entry.election.rescues = vec![rescue];
    report::document(&story.group.clusters[&app1()], &attempt).rescued.concat()
}

#[test]
fn mail_names_the_transactions_of_a_failed_recovery() {
    let story = succeeded();
    let mut attempt = closed(&story).clone();
    let gtids = GtidSet::run(UUIDS[0], 9001, 9003);
    let rescue = Rescue { from: "db1".into(), gtids, pieces: Vec::new(), is_needed: false };
    let mut step = attempt.steps[0].clone();
    (step.target, step.goal) = ("db2".into(), StepKind::Rescue { rescue: rescue.clone() });
    step.runs[0].outcome = Some(StepOutcome::failed("the disk is full".to_owned()));
    attempt.steps.push(step);
    let Stage::Repoint { entry } = &mut attempt.stage else { panic!("{:?}", attempt.stage) };
    entry.election.rescues = vec![rescue];
    let mail = report::document(&story.group.clusters[&app1()], &attempt).mail.unwrap();
    assert!(!mail.subject.contains("succeeded"), "{}", mail.subject);
    assert!(mail.body.contains("9001-9003; the disk is full"), "{}", mail.body);
    assert!(!mail.body.contains("Applying all logs succeeded"), "{}", mail.body);
}

#[test]
fn transactions_from_a_witness_are_not_called_unacknowledged() {
    let wanted = format!(
        "from witness w1: 3 transaction(s), {}:5013-5015; clients may have seen these as committed",
        UUIDS[0]
    );
    assert_eq!(recovery("w1", Vec::new(), 5015), wanted);
    let gtids = GtidSet::run(UUIDS[0], 7, 8);
    let rescue = Rescue { from: "w1".into(), gtids, pieces: Vec::new(), is_needed: true };
    assert_eq!(
        sentence::goal(&"db2".into(), &StepKind::Rescue { rescue }),
        "fetch the missing transactions from witness w1 to db2: 2 transaction(s), 3e11fa47..:7-8"
    );
}

#[test]
fn transactions_from_a_disk_are_called_unacknowledged_only_if_the_witnesses_lack_them() {
    let end = |sealed| {
        let piece =
            LogPiece { path: "/binlog.000003".into(), from: 4, to: 900, gtids: GtidSet::empty() };
        recovery("db1", vec![piece], sealed).split_once("; ").unwrap().1.to_owned()
    };
    assert_eq!(end(5012), "no client saw these as committed, unless db1 was shut down cleanly");
    assert_eq!(end(5014), "w1, w2, w3 may have acknowledged these");
}

#[test]
fn witnesses_on_one_host_and_a_single_acknowledgement_get_a_note() {
    let notes = |change: fn(&mut conclave_core::model::ClusterDefinition)| {
        let mut definition = Story::witnessed().group.clusters[&app1()].definition.clone();
        change(&mut definition);
        crate::api::advice::on_definition(&definition).len()
    };
    assert_eq!(notes(|_| {}), 0);
    assert_eq!(notes(|it| it.policy.witnesses[0].host = "192.0.2.13".into()), 1);
    assert_eq!(notes(|it| it.acks = 1), 1);
    let as_on_mariadb = |it: &mut conclave_core::model::ClusterDefinition| {
        it.acks = 1;
        it.servers.iter_mut().for_each(|server| server.acker = false);
    };
    assert_eq!(notes(as_on_mariadb), 0);
}
