//! A replica that a person holds before a bad `DELETE` keeps its rows, whatever the managers do.

use conclave_lab::{Lab, LabSpec, mariadb};
use serde_json::Value;

use super::stand::{self, SOON};

fn held(cluster: &Value) -> Value {
    let mut servers = cluster["servers"].as_array().into_iter().flatten();
    servers.find(|it| it["name"] == "db3").cloned().unwrap_or_default()
}

/// `until` gives the `UNTIL` clause from the primary's transactions before the `DELETE`.
fn keeps_its_rows(lab: &Lab, executed: &str, until: fn(&str) -> String, shown: &str) {
    let mut group = stand::group(lab, &[]);
    let [db1, db2, db3] = &lab.servers()[..] else { panic!("three servers") };
    let rows = || db3.sql_value("SELECT COUNT(*) FROM app.kept").unwrap_or_default();
    db1.sql("CREATE TABLE app.kept (id INT PRIMARY KEY); INSERT INTO app.kept VALUES (1)").unwrap();
    stand::wait("the first row", || rows() == "1");
    db3.sql("STOP REPLICA").unwrap();
    db1.sql("INSERT INTO app.kept VALUES (2)").unwrap();
    let before = db1.sql_value(executed).unwrap();
    db1.sql("DELETE FROM app.kept").unwrap();
    db3.sql(&format!("START REPLICA UNTIL {}", until(&before))).unwrap();
    stand::wait("the second row", || rows() == "2");
    stand::wait_recorded(&group, "until");

    db3.kill_mysqld().unwrap();
    stand::restart(&mut group);
    db3.start_mysqld().unwrap();
    let state = format!("applier held (UNTIL {shown})");
    let acknowledges = |it: &Value| {
        let server = held(it);
        server["state"] == *state && server["semi_sync"] == "replica"
    };
    let cluster = group.wait_cluster("the receiver alone to start", SOON, acknowledges).unwrap();
    assert!(!cluster.to_string().contains("START REPLICA"), "{cluster}");
    let restart = ["cluster", "restart", "app1", "--dry-run", "--command", "true"];
    assert!(group.expect("client", &restart).unwrap_err().to_string().contains("holds"));

    stand::wait_fit(&group, "db2");
    assert!(stand::say(&group, "client", &["switchover", "app1", "--yes"]).status.success());
    let is_ready = |it: &Value| acknowledges(it) && it["forecasts"][0]["to"] == "db1";
    group.wait_cluster("a forecast without db3", SOON, is_ready).unwrap();
    let mut writer = stand::slow_writer(lab);
    db2.kill_mysqld().unwrap();
    assert_eq!(stand::new_primary(&group, "db2"), "db1");
    stand::writes_again(&mut writer, stand::now());
    stand::nothing_lost(lab, writer, "db1");
    assert_eq!(rows(), "2");

    db3.sql("START REPLICA SQL_THREAD").unwrap();
    let has_ended = |it: &Value| held(it)["state"] == "replicates";
    group.wait_cluster("the end of the hold", SOON, has_ended).unwrap();
    stand::wait("the DELETE", || rows() == "0");
}

#[test]
fn held_replica_keeps_its_rows_through_restarts_a_switchover_and_a_failover() {
    let until = |before: &str| format!("SQL_AFTER_GTIDS = '{before}'");
    let executed = "SELECT REPLACE(@@gtid_executed, '\\n', '')";
    keeps_its_rows(&stand::lab(), executed, until, "SQL_AFTER_GTIDS");
}

#[test]
#[ignore = "needs MariaDB: run it by hand"]
fn held_mariadb_replica_keeps_its_rows_through_restarts_a_switchover_and_a_failover() {
    let lab = mariadb::up_semi_sync(LabSpec::default()).unwrap();
    let until = |before: &str| format!("master_gtid_pos = '{before}'");
    keeps_its_rows(&lab, "SELECT @@gtid_binlog_pos", until, "master_gtid_pos");
}
