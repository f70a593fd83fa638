//! The repairs of a replica work for a witness too.

use std::time::Duration;

use conclave_lab::WriterSpec;

use super::{Release, SOON, stand, two};

#[test]
fn needed_witness_gets_in_when_waiting_commits_hold_every_connection() {
    let lab = Release::Mysql.lab(two());
    let mut group = Release::Mysql.group(&lab, &[]);
    lab.host("db1").unwrap().sql("SET GLOBAL max_connections = 60").unwrap();
    let spec = WriterSpec {
        connections: 20,
        interval: Duration::from_millis(100),
        ..WriterSpec::default()
    };
    let mut writer = lab.write(&spec).unwrap();
    stand::writes_again(&mut writer, 0);
    lab.host("db2").unwrap().kill_mysqld().unwrap();
    ["w2", "w3"].iter().for_each(|it| group.witness(it).unwrap().kill().unwrap());
    stand::wait_full(&lab.host("db1").unwrap());
    stand::wait_problem(&group, "problem.last_acker_lost");
    group.start_witness("w3").unwrap();
    stand::writes_again(&mut writer, stand::now());
}

#[test]
fn parallel_applier_recovers_across_rotations_of_the_primarys_binlog() {
    let lab = Release::Mysql.lab(two());
    let group = Release::Mysql.group(&lab, &[]);
    let [db1, db2] = &lab.servers()[..] else { panic!("two servers") };
    lab.split("db1", "db2").unwrap();
    db1.sql("INSERT INTO app.t VALUES (1, '', NOW())").unwrap();
    let append = "UPDATE app.t SET v = CONCAT(v, 'x');";
    db1.sql(&format!("{append} {append} FLUSH BINARY LOGS;").repeat(6)).unwrap();
    db1.power_off().unwrap();
    assert_eq!(stand::new_primary(&group, "db1"), "db2");
    assert_eq!(db2.sql_value("SELECT v FROM app.t").unwrap(), "x".repeat(12));
    let log = std::fs::read_to_string(db2.srv().join("error.log")).unwrap();
    assert!(!log.contains("sequence_number") && !log.contains("MY-001755"), "{log}");
}

#[test]
fn promotion_ends_although_the_new_primary_has_purged_the_binlog_behind_a_returning_witness() {
    let lab = Release::Mysql.lab(two());
    let mut group = Release::Mysql.group(&lab, &[]);
    let [db1, db2] = &lab.servers()[..] else { panic!("two servers") };
    group.witness("w3").unwrap().kill().unwrap();
    let mut writer = stand::slow_writer(&lab);
    stand::wait("db2 to apply a row", || db2.sql_value("SELECT id FROM app.t").is_ok());
    purge(db2);
    group.witness("w1").unwrap().kill().unwrap();
    db1.power_off().unwrap();
    group.start_witness("w3").unwrap();
    let shown = stand::wait_problem(&group, "problem.attempt_stuck");
    assert!(shown["problems"].to_string().contains("waits for the acker w3"), "{shown}");
    stand::writes_again(&mut writer, stand::now());
    stand::nothing_lost(&lab, writer, "db2");
}

/// Leaves the server only a new binlog file.
fn purge(server: &conclave_lab::Host) {
    server.sql("FLUSH NO_WRITE_TO_BINLOG BINARY LOGS").unwrap();
    let sql = format!("PURGE BINARY LOGS TO '{}'; SHOW BINARY LOGS", stand::log_status(server)[0]);
    stand::wait("the purge", || server.sql(&sql).is_ok_and(|files| files.len() == 1));
}

#[test]
#[ignore = "needs MariaDB"]
fn wiped_witness_of_mariadb_gets_a_copy_while_commits_wait_and_the_replica_is_down() {
    let lab = Release::MariaDb.lab(two());
    let mut group = Release::MariaDb.group(&lab, &[]);
    let [db1, db2] = &lab.servers()[..] else { panic!("two servers") };
    db2.kill_mysqld().unwrap();
    let mut writer = super::patient_writer(&lab, db1);
    purge(db1);
    let file = stand::log_status(db1)[0].clone();
    let is_in_file =
        |it: &serde_json::Value| it["witnesses"].to_string().matches(&file).count() == 3;
    group.wait_cluster("the witnesses to reach the new file", SOON, is_in_file).unwrap();
    group.witness("w2").unwrap().kill().unwrap();
    group.wipe_witness("w3").unwrap();
    stand::writes_again(&mut writer, stand::now());
}
