//! A lie of each kind is planted in a made-up run that is else well: the checker that is meant for
//! it finds it, by what it says.

use std::collections::BTreeSet;

use conclave_lab::{Op, Outcome};

use super::{Finding, Verdict, check, verdict};
use crate::bank::{ACCOUNTS, BALANCE, Bank, Books, Read, Transfer};
use crate::record::{
    Action, Aim, Client, Deed, Ending, Expect, Quarantined, Reading, Record, Rows, Sighting, Stall,
};

/// The moment at which db1 is killed, in microseconds.
const KILLED: u64 = 10_000_000;
/// The moment at which the attempt is opened.
const OPENED: u64 = 10_200_000;
/// The moment at which the point of no return is proposed.
const PROMOTED: u64 = 10_400_000;
/// What the wall clock is ahead of the monotonic one.
const WALL: u64 = 1_700_000_000_000_000;

fn op(id: u64, server_id: u32, invoked_us: u64, outcome: Outcome) -> Op {
    let completed_us = invoked_us + 5_000;
    Op { id, conn: 0, invoked_us, completed_us, outcome, error: None, server_id }
}

fn sighting(manager: &str, seen_us: u64) -> Sighting {
    Sighting {
        manager: manager.into(),
        seen_us,
        id: "app1-1".into(),
        epoch: 1,
        opened_wall_ms: (WALL + OPENED) / 1000,
        old_primary: "db1".into(),
        new_primary: Some("db2".into()),
        promoted_after_us: Some(PROMOTED - OPENED),
        outcome: "promoted".into(),
        cause: "a majority said down".into(),
        is_asked_for: false,
    }
}

const TOTAL: i64 = BALANCE * ACCOUNTS as i64;

fn read(server_id: u32, invoked_us: u64, last: u64) -> Read {
    Read { is_at_writer: true, invoked_us, server_id, total: TOTAL, last: vec![last] }
}

/// Each of four transfers moves 10. The first and the last one are committed.
fn bank() -> Bank {
    let transfer = |number, server_id, completed_us, outcome| Transfer {
        teller: 0,
        number,
        from: 0,
        to: 1,
        amount: 10,
        completed_us,
        outcome,
        server_id,
    };
    let mut balances = vec![BALANCE; ACCOUNTS];
    (balances[0], balances[1]) = (BALANCE - 20, BALANCE + 20);
    let books = |server: &str| Books {
        server: server.into(),
        balances: balances.clone(),
        transfers: vec![(0, 1), (0, 4)],
    };
    Bank {
        transfers: vec![
            transfer(1, 1, 5_000_000, Outcome::Ok),
            transfer(2, 1, KILLED, Outcome::Unknown),
            transfer(3, 2, 10_500_000, Outcome::Fail),
            transfer(4, 2, 11_000_000, Outcome::Ok),
        ],
        reads: vec![
            read(1, 4_000_000, 0),
            read(1, 6_000_000, 1),
            read(2, 12_000_000, 4),
            Read { is_at_writer: false, ..read(3, 12_000_000, 1) },
        ],
        books: vec![books("db2"), books("db1"), books("db3")],
    }
}

/// db1 is killed and db2 takes over; nothing is wrong.
fn sound() -> Record {
    let names = |names: [&str; 3]| names.map(str::to_owned).to_vec();
    let address = vec![
        op(1, 1, 5_000_000, Outcome::Ok),
        op(2, 1, KILLED - 1_000, Outcome::Unknown),
        op(3, 2, 10_600_000, Outcome::Ok),
        op(4, 2, 10_700_000, Outcome::Fail),
    ];
    let watcher = vec![op(11, 1, 6_000_000, Outcome::Ok), op(12, 1, 11_000_000, Outcome::Fail)];
    let watched = Aim::Server { server: "db1".into() };
    let rows = |server: &str| Rows { server: server.into(), t: vec![1, 3], w: vec![11] };
    Record {
        nemesis: "kill".into(),
        variant: "quorum".into(),
        bank: Some(bank()),
        leaders: vec![(0, "m1".into()), (KILLED, "m3".into())],
        unhealed: Vec::new(),
        seed: 1,
        expects: Expect::Failover,
        may_lose: false,
        servers: names(["db1", "db2", "db3"]),
        managers: names(["m1", "m2", "m3"]),
        began_us: 1_000_000,
        clocks: vec![Reading { us: 1_000_000, wall_us: WALL + 1_000_000 }],
        clients: vec![
            Client { aim: Aim::Address, ops: address },
            Client { aim: watched, ops: watcher },
        ],
        actions: vec![action(KILLED, Deed::KillServer { server: "db1".into() })],
        stalls: Vec::new(),
        sightings: vec![sighting("m1", 12_000_000), sighting("m2", 30_000_000)],
        ending: Ending {
            healed_us: 20_000_000,
            settled_us: Some(21_000_000),
            unsettled: None,
            quarantined: Vec::new(),
            healthy_us: Some(22_000_000),
            unhealthy: None,
            primary: Some("db2".into()),
            epoch: Some(1),
            rows: vec![rows("db2"), rows("db1"), rows("db3")],
        },
        failures: Vec::new(),
    }
}

fn action(at_us: u64, deed: Deed) -> Action {
    Action { at_us, done_us: at_us + 1_000, deed, proof: Some("seen".into()) }
}

/// Changes the sound run and returns the one finding that is not valid.
fn found(plant: impl FnOnce(&mut Record)) -> Finding {
    let mut record = sound();
    plant(&mut record);
    let all = check(&record);
    let bad: Vec<Finding> =
        all.iter().filter(|finding| finding.verdict != Verdict::Valid).cloned().collect();
    assert_eq!(bad.len(), 1, "one checker is to speak up: {all:#?}");
    assert_eq!(verdict(&all), bad[0].verdict);
    bad[0].clone()
}

fn is_violation(finding: &Finding, checker: &str, says: &str) {
    assert_eq!((finding.checker.as_str(), finding.verdict), (checker, Verdict::Violation));
    assert!(finding.because[0].contains(says), "{finding:#?}");
}

#[test]
fn sound_run_is_valid() {
    let findings = check(&sound());
    assert_eq!(verdict(&findings), Verdict::Valid, "{findings:#?}");
    assert_eq!(findings.len(), 9);
    let names: BTreeSet<&str> = findings.iter().map(|finding| finding.checker.as_str()).collect();
    assert_eq!(names.len(), 9);
}

#[test]
fn row_that_waited_for_nobody_may_be_lost_shortly_before_the_failover_only() {
    let lose = |id: u64, at_us: u64| {
        let mut record = sound();
        record.may_lose = true;
        record.clients[0].ops.push(op(id, 1, at_us, Outcome::Ok));
        verdict(&check(&record))
    };
    assert_eq!(lose(7, KILLED - 1_000), Verdict::Valid);
    let mut late = sound();
    late.may_lose = true;
    late.sightings.iter_mut().for_each(|seen| seen.opened_wall_ms += 60_000);
    late.ending.rows.iter_mut().for_each(|rows| rows.t = vec![3]);
    let findings = check(&late);
    let lost = findings.iter().find(|finding| finding.checker == "acknowledged");
    assert_eq!(lost.map(|finding| finding.verdict), Some(Verdict::Violation));
}

#[test]
fn acknowledged_row_that_the_final_primary_lacks_is_a_violation() {
    let lost = found(|record| record.ending.rows.iter_mut().for_each(|rows| rows.t = vec![3]));
    is_violation(&lost, "acknowledged", "row 1 of app.t was acknowledged, and db2 has it not");
}

#[test]
fn row_that_a_watcher_was_told_of_is_as_good_as_any() {
    let lost = found(|record| record.ending.rows.iter_mut().for_each(|rows| rows.w.clear()));
    is_violation(&lost, "acknowledged", "row 11 of app.w was acknowledged");
}

#[test]
fn row_of_unknown_outcome_may_be_there() {
    let mut record = sound();
    record.ending.rows.iter_mut().for_each(|rows| rows.t = vec![1, 2, 3]);
    assert_eq!(verdict(&check(&record)), Verdict::Valid);
}

#[test]
fn row_that_was_refused_and_is_there_is_a_violation() {
    let found =
        found(|record| record.ending.rows.iter_mut().for_each(|rows| rows.t = vec![1, 3, 4]));
    is_violation(&found, "acknowledged", "row 4 of app.t was refused and is there");
}

#[test]
fn row_that_nobody_asked_for_is_a_violation() {
    let found =
        found(|record| record.ending.rows.iter_mut().for_each(|rows| rows.t = vec![1, 3, 99]));
    is_violation(&found, "acknowledged", "row 99 of app.t is there, and no client's");
}

#[test]
fn replica_that_differs_from_its_primary_is_a_violation() {
    let found = found(|record| record.ending.rows[2].t = vec![1]);
    is_violation(&found, "acknowledged", "1 rows of app.t are on one of db2 and db3 only");
}

/// Sent to db1 by its own watcher after db2 acknowledged; on both servers at the end, so that only
/// its time tells.
fn second_primary(record: &mut Record, invoked_us: u64) {
    record.clients[1].ops.push(op(13, 1, invoked_us, Outcome::Ok));
    record.ending.rows.iter_mut().for_each(|rows| rows.w = vec![11, 13]);
}

#[test]
fn old_primary_that_acknowledges_after_the_point_of_no_return_is_a_violation() {
    let found = found(|record| second_primary(record, 10_700_000));
    is_violation(&found, "revoked", "db1 acknowledged row 13");
}

#[test]
fn late_answer_to_an_insert_that_was_sent_before_the_point_of_no_return_is_none() {
    let mut record = sound();
    second_primary(&mut record, PROMOTED - 1_000);
    record.clients[1].ops.last_mut().unwrap().completed_us = 15_000_000;
    assert_eq!(verdict(&check(&record)), Verdict::Valid);
}

#[test]
fn read_of_the_record_tells_of_the_point_of_no_return_where_the_new_primary_acknowledged_nothing_yet()
 {
    let mut record = sound();
    record.clients[0].ops.retain(|op| op.id < 3);
    record.ending.rows.iter_mut().for_each(|rows| rows.t = vec![1]);
    second_primary(&mut record, 11_000_000);
    assert_eq!(
        verdict(&check(&record)),
        Verdict::Valid,
        "nobody knew of the point of no return by then"
    );
    record.clients[1].ops.last_mut().unwrap().invoked_us = 12_000_001;
    record.clients[1].ops.last_mut().unwrap().completed_us = 12_000_002;
    assert_eq!(verdict(&check(&record)), Verdict::Violation);
}

#[test]
fn server_that_reigns_again_may_acknowledge_again() {
    let mut record = sound();
    let again = Sighting {
        id: "app1-2".into(),
        epoch: 2,
        opened_wall_ms: (WALL + 14_000_000) / 1000,
        old_primary: "db2".into(),
        new_primary: Some("db1".into()),
        promoted_after_us: Some(100_000),
        ..sighting("m1", 16_000_000)
    };
    record.sightings.push(again);
    record.actions.push(action(13_500_000, Deed::KillServer { server: "db2".into() }));
    record.ending.epoch = Some(2);
    second_primary(&mut record, 15_000_000);
    assert_eq!(verdict(&check(&record)), Verdict::Valid, "{:#?}", check(&record));
    record.clients[1].ops.last_mut().unwrap().invoked_us = 13_000_000;
    record.clients[1].ops.last_mut().unwrap().completed_us = 13_001_000;
    assert_eq!(verdict(&check(&record)), Verdict::Violation);
}

#[test]
fn two_attempts_in_one_epoch_are_a_violation() {
    let found = found(|record| record.sightings[1].opened_wall_ms += 100);
    is_violation(&found, "attempts", "on record for an epoch");
}

#[test]
fn two_candidates_in_one_epoch_are_a_violation() {
    // The newer sighting is m2's, so db3 reigns for the other checkers: it answered the clients.
    let found = found(|record| {
        record.sightings[1].new_primary = Some("db3".into());
        record.clients[0].ops.iter_mut().filter(|op| op.id > 2).for_each(|op| op.server_id = 3);
    });
    is_violation(&found, "attempts", "epoch 1 made Some(\"db2\") the primary by m1");
}

#[test]
fn attempt_undone_after_the_point_of_no_return_is_a_violation() {
    let mut record = sound();
    record.sightings.iter_mut().for_each(|seen| seen.outcome = "aborted".into());
    let all = check(&record);
    let attempts = all.iter().find(|finding| finding.checker == "attempts").unwrap();
    is_violation(attempts, "attempts", "is aborted");
}

#[test]
fn epoch_that_nobody_told_of_is_unknown() {
    let found = found(|record| record.ending.epoch = Some(2));
    assert_eq!((found.checker.as_str(), found.verdict), ("attempts", Verdict::Unknown));
}

#[test]
fn attempt_without_a_fault_is_a_violation() {
    let replica = Deed::KillServer { server: "db3".into() };
    let plant = |record: &mut Record| record.actions = vec![action(KILLED, replica)];
    is_violation(&found(plant), "reason", "app1-1 replaces db1");
}

#[test]
fn attempt_long_after_the_repair_is_a_violation() {
    let plant = |record: &mut Record| {
        record.actions = vec![
            action(1_000_000, Deed::KillServer { server: "db1".into() }),
            action(2_000_000, Deed::StartServer { server: "db1".into() }),
        ];
        let late = 16_000_000;
        record.sightings.iter_mut().for_each(|seen| seen.opened_wall_ms += late / 1000);
        record.clients[0].ops.iter_mut().filter(|op| op.id > 2).for_each(|op| {
            op.invoked_us += late;
            op.completed_us += late;
        });
    };
    is_violation(&found(plant), "reason", "app1-1 replaces db1");
}

#[test]
fn attempt_without_a_fault_while_the_machine_stalled_is_unknown() {
    let found = found(|record| {
        let replica = Deed::KillServer { server: "db3".into() };
        record.actions = vec![action(KILLED, replica)];
        record.stalls.push(Stall { from_us: OPENED - 3_000_000, to_us: OPENED - 1_000_000 });
    });
    assert_eq!((found.checker.as_str(), found.verdict), ("reason", Verdict::Unknown));
}

#[test]
fn second_attempt_after_an_undone_one_that_fenced_has_its_reason() {
    let mut record = sound();
    record.actions = vec![
        action(1_000_000, Deed::Isolate { host: "db1".into() }),
        action(2_000_000, Deed::HealNetwork),
    ];
    let undone = Sighting {
        opened_wall_ms: (WALL + 1_500_000) / 1000,
        new_primary: None,
        promoted_after_us: None,
        outcome: "aborted".into(),
        ..sighting("m1", 3_000_000)
    };
    record.sightings.iter_mut().for_each(|seen| (seen.epoch, seen.id) = (2, "app1-2".into()));
    // Later than the aftermath of the fault itself.
    let later = 20_000_000;
    record.sightings.iter_mut().for_each(|seen| seen.opened_wall_ms += later / 1000);
    record.clients[0].ops.iter_mut().filter(|op| op.id > 2).for_each(|op| {
        op.invoked_us += later;
        op.completed_us += later;
    });
    record.sightings.push(undone);
    record.ending.epoch = Some(2);
    let findings = check(&record);
    assert_eq!(verdict(&findings), Verdict::Valid, "{findings:#?}");
    // Somebody started it in between: then it was well.
    record.actions.push(action(4_000_000, Deed::StartServer { server: "db1".into() }));
    assert_eq!(verdict(&check(&record)), Verdict::Violation);
}

#[test]
fn what_does_not_come_right_is_a_violation() {
    let found = found(|record| record.ending.unhealthy = Some("db3 is broken".into()));
    is_violation(&found, "converged", "not healthy: db3 is broken");
}

#[test]
fn server_in_quarantine_for_nothing_or_in_secret_is_a_violation() {
    let kept = |errant: &str, is_shown| Quarantined {
        server: "db1".into(),
        errant: errant.into(),
        is_shown,
    };
    let nothing = found(|record| record.ending.quarantined.push(kept("", true)));
    is_violation(&nothing, "converged", "the primary has all that it has");
    let secret = found(|record| record.ending.quarantined.push(kept("uuid:7", false)));
    is_violation(&secret, "converged", "no problem in status names it");
    let mut record = sound();
    record.ending.quarantined.push(kept("uuid:7", true));
    assert_eq!(verdict(&check(&record)), Verdict::Valid);
}

#[test]
fn run_whose_nemesis_did_not_bite_is_invalid() {
    let found = found(|record| record.actions[0].proof = None);
    assert_eq!((found.checker.as_str(), found.verdict), ("bite", Verdict::Invalid));
    assert_eq!(found.verdict.exit_code(), 2);
    let found = self::found(|record| record.nemesis = "switchover".into());
    assert_eq!(found.because, ["no planned switchover came through"]);
}

#[test]
fn run_that_is_to_lead_to_a_failover_and_does_not_is_invalid() {
    let mut record = sound();
    record.sightings.clear();
    record.ending.epoch = Some(0);
    record.clients[0].ops.retain(|op| op.id < 3);
    record.ending.rows.iter_mut().for_each(|rows| rows.t = vec![1]);
    assert_eq!(verdict(&check(&record)), Verdict::Invalid);
}

#[test]
fn failure_of_the_harness_is_unknown_and_hides_no_violation() {
    let failure = |record: &mut Record| record.failures.push("no disk space".into());
    let found = found(failure);
    assert_eq!((found.checker.as_str(), found.verdict), ("harness", Verdict::Unknown));
    let mut record = sound();
    failure(&mut record);
    second_primary(&mut record, 10_700_000);
    assert_eq!(verdict(&check(&record)), Verdict::Violation);
    assert_eq!(verdict(&check(&record)).exit_code(), 1);
}

#[test]
fn clocks_that_drifted_apart_leave_times_without_a_meaning() {
    let found = found(|record| {
        record.clocks.push(Reading { us: 2_000_000, wall_us: WALL + 2_150_000 });
    });
    assert_eq!((found.checker.as_str(), found.verdict), ("revoked", Verdict::Unknown));
}

#[test]
fn saved_record_is_judged_as_the_fresh_one() {
    let record = sound();
    let text = serde_json::to_string(&record).unwrap();
    assert_eq!(serde_json::from_str::<Record>(&text).unwrap(), record);
}

fn in_bank(plant: impl FnOnce(&mut Bank)) -> Finding {
    found(|record| plant(record.bank.as_mut().unwrap()))
}

#[test]
fn half_a_transfer_is_found_in_a_read_and_in_the_final_balances() {
    is_violation(&in_bank(|bank| bank.reads[3].total -= 10), "bank", "total of 7990");
    let half = |bank: &mut Bank| bank.books.iter_mut().for_each(|it| it.balances[0] -= 10);
    is_violation(&in_bank(half), "bank", "its transfers give");
    is_violation(&in_bank(|bank| bank.books[2].balances.swap(0, 1)), "bank", "on db3 differ");
}

#[test]
fn lost_uncommitted_and_invented_transfers_are_found() {
    let add = |number| {
        move |bank: &mut Bank| bank.books.iter_mut().for_each(|it| it.transfers.push((0, number)))
    };
    is_violation(
        &in_bank(|bank| bank.transfers[1].outcome = Outcome::Ok),
        "bank",
        "transfer 2 of teller 0 was acknowledged",
    );
    is_violation(&in_bank(add(3)), "bank", "was never committed");
    is_violation(&in_bank(add(9)), "bank", "never sent transfer 9");
}

#[test]
fn stale_read_on_the_primary_or_on_a_replica_behind_the_writer_vip_is_found() {
    is_violation(
        &in_bank(|bank| bank.reads.push(read(2, 11_000_001, 1))),
        "reads",
        "lacks transfer 4",
    );
    is_violation(
        &in_bank(|bank| bank.reads.push(read(2, 10_900_000, 0))),
        "reads",
        "lacks transfer 1",
    );
    is_violation(&in_bank(|bank| bank.reads.push(read(3, 11_000_001, 1))), "reads", "on db3");
    is_violation(
        &in_bank(|bank| bank.reads.push(read(2, 10_900_000, 3))),
        "reads",
        "never committed",
    );
}

#[test]
fn replaced_primary_may_serve_stale_reads_only_briefly_or_while_the_managers_are_hindered() {
    let verdict_of = |invoked_us, faults: &[Action]| {
        let mut record = sound();
        record.actions.extend_from_slice(faults);
        record.bank.as_mut().unwrap().reads.push(read(1, invoked_us, 1));
        verdict(&check(&record))
    };
    let faults = [
        action(KILLED + 1, Deed::Isolate { host: "db1".into() }),
        action(40_000_000, Deed::HealNetwork),
    ];
    assert_eq!(
        [verdict_of(15_000_000, &[]), verdict_of(17_000_000, &[])],
        [Verdict::Valid, Verdict::Violation]
    );
    assert_eq!(
        [30, 50, 60].map(|s| verdict_of(s * 1_000_000, &faults)),
        [Verdict::Valid, Verdict::Valid, Verdict::Violation]
    );
}

#[test]
fn server_that_was_not_healed_is_found() {
    is_violation(
        &found(|record| record.unhealed.push("db1".into())),
        "converged",
        "db1 was not healed",
    );
}

#[test]
fn picture_shows_the_fault_the_outage_and_each_primary_and_leader() {
    let mut record = sound();
    record.actions.push(action(10_500_000, Deed::Split { a: "m1".into(), b: "m2".into() }));
    let svg = crate::picture::time_line(&record, "a run");
    for tooltip in
        ["kill-server db1", "down", "5.6 s", "db1", "db2", "m1", "m3", "split m1 &lt;-&gt; m2"]
    {
        assert!(svg.contains(&format!("<title>{tooltip}</title>")), "{tooltip}: {svg}");
    }
    assert!(!svg.contains("<title>db3</title>") && !svg.contains("NaN"), "{svg}");
}
