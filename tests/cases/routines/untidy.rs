//! Drains, switchovers and restarts beside a replica that an operator or an error has left untidy.

use conclave_lab::{Group, Lab};

use crate::cases::stand;

const THREADS: &str = "SELECT CONCAT(c.service_state, ' ', a.service_state) \
    FROM performance_schema.replication_connection_status c, performance_schema.replication_applier_status a";

fn run(group: &Group<'_>, line: &str) {
    group.expect("client", &line.split(' ').collect::<Vec<_>>()).unwrap();
}

fn sql(lab: &Lab, server: &str, statements: &str) -> String {
    lab.host(server).unwrap().sql(statements).unwrap().concat().concat()
}

fn locally(lab: &Lab, server: &str, statements: &str) {
    sql(
        lab,
        server,
        &format!("SET GLOBAL super_read_only = OFF; {statements}; SET GLOBAL super_read_only = ON"),
    );
}

fn wait_role(group: &Group<'_>, server: &str, role: &str) {
    stand::wait(role, || stand::role(&group.cluster().unwrap(), server) == role);
}

fn switch_to(group: &Group<'_>, server: &str) {
    stand::wait_fit(group, server);
    run(group, &format!("switchover app1 --yes --to {server}"));
}

#[test]
fn switchover_and_drain_start_no_applier_and_a_drain_outlasts_a_switchover() {
    let lab = stand::lab();
    let group = stand::group(&lab, &[]);
    sql(&lab, "db3", "STOP REPLICA SQL_THREAD");
    switch_to(&group, "db2");
    assert_eq!(sql(&lab, "db3", THREADS), "ON OFF");
    run(&group, "drain app1 db3 --yes");
    wait_role(&group, "db3", "drained");
    assert_eq!(sql(&lab, "db3", THREADS), "ON OFF");

    lab.host("db3").unwrap().kill_mysqld().unwrap();
    stand::wait("db3 to be missed", || {
        stand::member(&group.cluster().unwrap(), "db3")["read_only"].is_null()
    });
    switch_to(&group, "db1");
    assert_eq!(stand::role(&group.cluster().unwrap(), "db3"), "drained");
}

#[test]
fn switchover_and_drain_work_beside_a_failed_applier() {
    let lab = stand::lab();
    let group = stand::group(&lab, &[]);
    locally(&lab, "db3", "SET sql_log_bin = 0; INSERT INTO app.t (id) VALUES (1)");
    sql(&lab, "db1", "INSERT INTO app.t (id) VALUES (1)");
    stand::wait_problem(&group, "problem.replica_broken");
    switch_to(&group, "db2");
    run(&group, "drain app1 db3 --yes");
    wait_role(&group, "db3", "drained");
    assert_eq!(sql(&lab, "db3", THREADS), "ON OFF");
}

#[test]
fn rolling_restart_is_refused_beside_an_errant_replica() {
    let lab = stand::lab();
    let group = stand::group(&lab, &[]);
    locally(&lab, "db2", "INSERT INTO app.t (id) VALUES (1)");
    stand::wait_problem(&group, "problem.errant");
    let refusal = group
        .expect("client", &["cluster", "restart", "app1", "--dry-run", "--command", "true"])
        .unwrap_err()
        .to_string();
    assert!(refusal.contains("db2 has errant"), "{refusal}");
}

#[test]
fn harden_starts_no_stopped_replica_and_keeps_the_relay_log_of_a_delayed_one() {
    let lab = stand::lab();
    let group = stand::group_in(&lab, "best_effort", &[]);
    sql(
        &lab,
        "db3",
        "STOP REPLICA; CHANGE REPLICATION SOURCE TO SOURCE_HEARTBEAT_PERIOD = 30, SOURCE_DELAY = 3600",
    );
    sql(&lab, "db1", "INSERT INTO app.t (id) VALUES (1)");
    stand::wait_problem(&group, "problem.replica_broken");
    let harden = || stand::say(&group, "client", &["cluster", "harden", "app1", "--apply"]);
    harden();
    assert_eq!(sql(&lab, "db3", THREADS), "OFF OFF");
    sql(&lab, "db3", "START REPLICA");
    stand::wait("the receiver", || sql(&lab, "db3", THREADS) == "ON ON");
    harden();
    assert_eq!(
        sql(
            &lab,
            "db3",
            "SELECT heartbeat_interval < 30 FROM performance_schema.replication_connection_configuration"
        ),
        "1"
    );
    assert_eq!(
        [sql(&lab, "db3", THREADS), sql(&lab, "db3", "SELECT COUNT(*) FROM app.t")],
        ["ON ON", "0"]
    );
}

#[test]
fn stopped_acker_is_drained_and_stays_stopped() {
    let lab = stand::lab();
    let group = stand::group(&lab, &[]);
    sql(&lab, "db3", "STOP REPLICA");
    run(&group, "drain app1 db3 --yes");
    wait_role(&group, "db3", "drained");
    assert_eq!(sql(&lab, "db3", THREADS), "OFF OFF");
}

#[test]
fn rebuilt_replica_keeps_its_delay() {
    let lab = stand::lab();
    let group = stand::group(&lab, &[]);
    stand::delay(&lab.host("db3").unwrap(), 3600);
    stand::wait_recorded(&group, "delay_seconds");
    lab.host("db3").unwrap().restart_after(Some(std::time::Duration::from_millis(500))).unwrap();
    locally(&lab, "db3", "INSERT INTO app.t (id) VALUES (1)");
    stand::wait_problem(&group, "problem.errant");
    run(&group, "rejoin app1 db3 --discard-all --yes");
    assert_eq!(
        sql(
            &lab,
            "db3",
            "SELECT desired_delay FROM performance_schema.replication_applier_configuration"
        ),
        "3600"
    );
}
