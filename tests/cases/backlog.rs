//! A candidate applies a large backlog with less flushing, and is durable again before it takes writes.

use std::{fs, time::Duration};

use conclave_lab::{Group, History, Host, Lab, Session, WriterSpec, lost_acked};
use serde_json::Value;

use super::stand::{self, SOON};

/// The cases make a backlog by stopping the appliers.
const STARTS_APPLIERS: &str = "start_appliers = true";

/// A group that prefers db2. Otherwise the replica with the faster applier would be the candidate.
fn group(lab: &Lab) -> Group<'_> {
    let group = stand::group(lab, &[STARTS_APPLIERS]);
    let file = group.write_cluster("", &[]).unwrap();
    let name = "name = \"db2\"\n";
    let text = fs::read_to_string(&file).unwrap();
    fs::write(&file, text.replace(name, &format!("{name}promotion = \"prefer\"\n"))).unwrap();
    group.expect("m1", &["cluster", "apply", &file.display().to_string()]).unwrap();
    group.wait_healthy(SOON).unwrap();
    group
}

/// Stops both appliers, and writes a backlog whose last transaction changes `app.w`.
fn backlog(lab: &Lab) -> History {
    for replica in &lab.servers()[1..] {
        replica.sql("STOP REPLICA SQL_THREAD").unwrap();
    }
    let spec = WriterSpec { connections: 8, interval: Duration::ZERO, ..WriterSpec::default() };
    let mut writer = lab.write(&spec).unwrap();
    stand::wait("a backlog", || writer.acked().unwrap().len() >= 700);
    let history = writer.stop().unwrap();
    lab.host("db1").unwrap().sql("INSERT INTO app.w (id) VALUES (1)").unwrap();
    history
}

/// `sync_binlog` and `innodb_flush_log_at_trx_commit`.
fn flushing(server: &Host) -> Vec<String> {
    server.sql("SELECT @@sync_binlog, @@innodb_flush_log_at_trx_commit").unwrap().remove(0)
}

/// Kills the primary, and holds db2 in its catch-up until the result is dropped.
fn held_in_catch_up(lab: &Lab) -> Session {
    let db2 = lab.host("db2").unwrap();
    let lock = stand::hold(&db2, "app.w");
    lab.host("db1").unwrap().kill_mysqld().unwrap();
    stand::wait_quickly("db2 to relax its flushing", || flushing(&db2)[1] == "2");
    lock
}

/// Waits for the failover. The new primary must be durable and complete; the other replica must become durable.
fn ends_durable(lab: &Lab, group: &Group<'_>, history: &History) -> String {
    let primary = stand::new_primary(group, "db1");
    let host = lab.host(&primary).unwrap();
    assert_eq!(flushing(&host), ["1", "1"]);
    assert_eq!(lost_acked(history, &host).unwrap(), [0; 0]);
    stand::wait("both servers to be durable", || {
        lab.servers()[1..].iter().all(|it| flushing(it) == ["1", "1"])
    });
    primary
}

#[test]
fn status_estimates_the_backlog_and_the_next_leader_flushes_the_relaxed_candidate() {
    let lab = stand::lab();
    let mut group = group(&lab);
    let history = backlog(&lab);
    let has_estimate =
        |cluster: &Value| cluster["forecasts"][1]["catch_up_ms"].as_u64() >= Some(500);
    group.wait_cluster("waiting for an estimate", SOON, has_estimate).unwrap();
    stand::wait("the estimate in the first line", || {
        let status = group.cli("client", &["status", "app1"]).unwrap().stdout;
        String::from_utf8_lossy(&status).contains("s of backlog)")
    });
    let leader = group.leader().unwrap().unwrap();
    let lock = held_in_catch_up(&lab);
    group.kill(&leader).unwrap();
    drop(lock);
    ends_durable(&lab, &group, &history);
}

#[test]
fn relaxed_candidate_that_is_replaced_becomes_durable_again() {
    let lab = stand::lab();
    let group = group(&lab);
    let history = backlog(&lab);
    let _lock = held_in_catch_up(&lab);
    assert_eq!(ends_durable(&lab, &group, &history), "db3");
}

#[test]
fn candidate_that_restarts_unflushed_is_passed_over_until_its_rows_are_compared() {
    let lab = stand::lab();
    let group = group(&lab);
    let history = backlog(&lab);
    let _lock = held_in_catch_up(&lab);
    let db2 = lab.host("db2").unwrap();
    db2.kill_mysqld().unwrap();
    db2.start_mysqld().unwrap();
    assert_eq!(ends_durable(&lab, &group, &history), "db3");
    let is_compared = |cluster: &Value| {
        let mut servers = cluster["servers"].as_array().into_iter().flatten();
        servers.any(|it| it["name"] == "db2" && it["last_pass"]["result"] == "equal")
    };
    group.wait_cluster("waiting for the leader's pass", SOON, is_compared).unwrap();
    let is_gone = |cluster: &Value| !cluster["problems"].to_string().contains("rows_may_be_lost");
    group.wait_cluster("waiting for the problem to end", SOON, is_gone).unwrap();
}
