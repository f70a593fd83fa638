//! Servers of MariaDB under our managers: watched, failed over, taken back; and what is refused. By hand
//! only, as the server is fetched first: `cargo test -p conclave --test main mariadb -- --ignored
//! --test-threads=1`.

use std::time::Duration;

use conclave_lab::{Host, Lab, LabSpec, Writer, WriterSpec, lost_acked, mariadb};

use super::{
    modes,
    stand::{self, SOON},
    switchover::{candidate_hangs, equal, leaders_are_killed, signal, struck, switched},
};

fn lab() -> Lab {
    mariadb::up_replicated(LabSpec::default()).expect("bring the lab up")
}

/// What a replica's link is like, but for its source: TLS with the certificate's file and whether it is
/// checked, connect retry, heartbeats.
pub fn link(replica: &Host) -> Vec<String> {
    const COLUMNS: [usize; 4] = [4, 26, 27, 33];
    let status = replica.sql("SHOW SLAVE STATUS").expect("ask it").remove(0);
    let mut out: Vec<String> = COLUMNS.iter().map(|column| status[*column].clone()).collect();
    let period = replica.sql("SHOW STATUS LIKE 'Slave_heartbeat_period'").expect("ask it");
    out.push(period[0][1].clone());
    out
}

#[test]
#[ignore = "needs MariaDB: run it by hand"]
fn fenced_mariadb_that_was_killed_is_replaced_and_rejoins() {
    let lab = lab();
    for replica in ["db2", "db3"].map(|name| lab.host(name).unwrap()) {
        let change = "STOP SLAVE; CHANGE MASTER TO MASTER_SSL = 1, MASTER_CONNECT_RETRY = 3, \
                      MASTER_HEARTBEAT_PERIOD = 0.45; START SLAVE";
        replica.sql(change).unwrap();
        assert_eq!(link(&replica), ["3", "Yes", "", "No", "0.450"]);
    }
    modes::killed_primary_is_replaced_and_rejoins(&lab, "fenced", link);
}

#[test]
#[ignore = "needs MariaDB: run it by hand"]
fn best_effort_mariadb_that_was_killed_is_replaced_and_rejoins() {
    modes::killed_primary_is_replaced_and_rejoins(&lab(), "best_effort", link);
}

#[test]
#[ignore = "needs MariaDB: run it by hand"]
fn fenced_mariadb_killed_under_writes_is_judged_when_it_is_back() {
    modes::primary_killed_under_writes_comes_back_as_a_replica_or_quarantined(&lab(), "fenced");
}

#[test]
#[ignore = "needs MariaDB: run it by hand"]
fn fenced_mariadb_whose_host_lost_its_power_waits_for_an_operators_word() {
    modes::powered_off_host_is_replaced_only_on_an_operators_word(&lab());
}

#[test]
#[ignore = "needs MariaDB: run it by hand"]
fn best_effort_mariadb_whose_host_lost_its_power_is_replaced_after_the_tries() {
    modes::powered_off_host_is_replaced_after_the_tries(&lab());
}

/// db2 is left as by a crash in `XA COMMIT`: it has every GTID, and the transaction is still prepared.
#[test]
#[ignore = "needs MariaDB: run it by hand"]
fn restarted_mariadb_with_an_unfinished_xa_commit_is_promoted_only_once_that_has_ended() {
    let lab = lab();
    let group = stand::group_in(&lab, "fenced", &[]);
    let [db1, db2, db3] = ["db1", "db2", "db3"].map(|name| lab.host(name).unwrap());
    group.expect("client", &["drain", "app1", "db3"]).unwrap();
    db1.sql("XA START 'pay'; INSERT INTO app.w VALUES (1, 'paid', NOW(6)); XA END 'pay'; XA PREPARE 'pay'")
        .unwrap();
    equal(&lab, "db1");
    let commit = "SET sql_log_bin = 0; XA COMMIT 'pay'";
    for server in [&db1, &db3] {
        stand::wait("the commit", || server.sql(commit).is_ok());
    }
    db2.kill_mysqld().unwrap();
    db1.kill_mysqld().unwrap();
    db2.start_mysqld().unwrap();
    stand::wait("the refusal", || {
        let said = group.cli("client", &["failover", "app1", "--dry-run"]).unwrap();
        let text = super::switchover::text(&said).split_whitespace().collect::<Vec<_>>().join(" ");
        text.contains("gate.no_candidate") && text.contains("XA RECOVER lists a transaction")
    });
    assert_eq!(db2.sql_value("SELECT @@read_only").unwrap(), "1");
    db2.sql(commit).unwrap();
    assert_eq!(stand::new_primary(&group, "db1"), "db2");
    assert_eq!(db2.sql_value("SELECT v FROM app.w WHERE id = 1").unwrap(), "paid");
}

/// Its applier is late when the primary dies: what it had received is applied before it is opened.
#[test]
#[ignore = "needs MariaDB: run it by hand"]
fn mariadb_whose_applier_was_stopped_applies_what_it_received_before_it_is_opened() {
    let lab = lab();
    let group = stand::group_in(&lab, "fenced", &["rejoin = false", "start_appliers = true"]);
    let replicas = ["db2", "db3"].map(|name| lab.host(name).unwrap());
    replicas.iter().for_each(|it| drop(it.sql("STOP SLAVE SQL_THREAD").unwrap()));
    let history = stand::writer(&lab).stop().unwrap();
    let has = lab.host("db1").unwrap().sql_value("SELECT @@global.gtid_binlog_pos").unwrap();
    for replica in &replicas {
        stand::wait("the replicas to have received it all", || {
            replica.sql("SHOW SLAVE STATUS").unwrap()[0].contains(&has)
        });
    }
    lab.host("db1").unwrap().kill_mysqld().unwrap();
    let primary = stand::new_primary(&group, "db1");
    let lost = lost_acked(&history, &lab.host(&primary).unwrap()).unwrap();
    assert_eq!(lost.len(), 0, "of {}", history.acked().count());
}

/// A primary that was restarted writable, and is none any more: made read-only, its clients cut.
#[test]
#[ignore = "needs MariaDB: run it by hand"]
fn mariadb_that_comes_back_open_is_made_read_only_and_its_clients_are_cut() {
    let lab = lab();
    let group = stand::group_in(&lab, "fenced", &[]);
    let db1 = lab.host("db1").unwrap();
    db1.kill_mysqld().unwrap();
    let primary = stand::new_primary(&group, "db1");
    db1.start_mysqld().unwrap();
    group.wait_healthy(SOON).expect("db1 rejoins");
    let mut client = db1.session().unwrap();
    client.sql(SOON, "SELECT 1").unwrap();
    db1.sql("STOP SLAVE; SET GLOBAL read_only = OFF").unwrap();
    stand::wait("db1 to be read-only", || stand::reached_writable(&lab) == [&*primary]);
    stand::wait("its client to be cut", || client.sql(SOON, "SELECT 1").is_err());
}

/// Nobody tells what a replica has received that follows by file and position. The one that has it all is
/// late with it, the other has less, and the primary is out of reach with its disk.
#[test]
#[ignore = "needs MariaDB: run it by hand"]
fn mariadb_by_position_that_received_the_most_applies_it_before_anybody_is_chosen() {
    let lab = lab();
    let group = stand::group_in(&lab, "best_effort", &[]);
    for replica in ["db2", "db3"].map(|name| lab.host(name).unwrap()) {
        replica.sql("STOP SLAVE; CHANGE MASTER TO MASTER_USE_GTID = no; START SLAVE").unwrap();
    }
    stand::wait_problem(&group, "problem.requirement");
    let (db1, db3) = (lab.host("db1").unwrap(), lab.host("db3").unwrap());
    // db2 would be chosen of two equal ones.
    lab.split("db1", "db2").unwrap();
    let lock = stand::hold(&db3, "app.w");
    let rows = |n: u32| format!("INSERT INTO app.w (id, v) VALUES ({n}, 'late'); ");
    db1.sql(&(1..=50).map(rows).collect::<String>()).unwrap();
    let position =
        |host: &Host, column: usize| host.sql("SHOW SLAVE STATUS").unwrap()[0][column].clone();
    let end = db1.sql("SHOW MASTER STATUS").unwrap()[0][1].clone();
    stand::wait("db3 to have received it all", || position(&db3, 6) == end);
    lab.isolate("db1").unwrap();
    let is_stopped = |cluster: &serde_json::Value| {
        let steps = cluster["attempt"]["steps"].as_array().into_iter().flatten();
        let mut stops = steps.filter(|step| step["goal"] == "stop_receiver");
        stops.any(|step| step["target"] == "db2" && step["state"] == "done")
    };
    group.wait_cluster("waiting for db2 to be stopped", SOON, is_stopped).unwrap();
    drop(lock);
    let primary = stand::new_primary(&group, "db1");
    let found = lab.host(&primary).unwrap().sql_value("SELECT COUNT(*) FROM app.w").unwrap();
    assert_eq!((&*primary, &*found), ("db3", "50"));
}

/// Replicas keep up with these: they apply one transaction after the other.
fn writer(lab: &Lab) -> Writer {
    let spec = WriterSpec {
        connections: 4,
        interval: Duration::from_millis(40),
        retry_pause: Duration::from_millis(2),
        ..WriterSpec::default()
    };
    let mut writer = lab.write(&spec).unwrap();
    writer.wait_ok_after(0, SOON).unwrap();
    writer
}

/// `read_only` keeps no privileged session from writing there: a lock on all tables does, until they are sent
/// to the new primary.
#[test]
#[ignore = "needs MariaDB: run it by hand"]
fn mariadb_is_handed_over_and_back_under_writes_of_a_privileged_account_and_loses_nothing() {
    handed_over_and_back(&lab());
}

#[test]
#[ignore = "needs MariaDB: run it by hand"]
fn mariadb_that_does_not_log_what_it_replicates_is_handed_over_and_back_and_loses_nothing() {
    let spec = LabSpec { my_cnf: vec!["log_slave_updates=OFF".into()], ..LabSpec::default() };
    handed_over_and_back(&mariadb::up_replicated(spec).unwrap());
}

pub fn handed_over_and_back(lab: &Lab) {
    let group = stand::group_in(lab, "fenced", &["administrators = [\"app\"]"]);
    for server in lab.servers() {
        server.sql("SET SESSION sql_log_bin = 0; GRANT ALL ON *.* TO app").unwrap();
    }
    let mut writer = writer(lab);
    for primary in ["db2", "db3", "db1", "db2"] {
        group.wait_healthy(SOON).unwrap();
        let at = stand::now();
        switched(&group, &["--to", primary]);
        stand::writes_again(&mut writer, at);
        assert_eq!(stand::writable(lab), [primary]);
    }
    group.wait_healthy(SOON).unwrap();
    stand::nothing_lost(lab, writer, "db2");
    equal(lab, "db2");
}

#[test]
#[ignore = "needs MariaDB: run it by hand"]
fn leader_killed_in_any_step_of_a_switchover_leaves_one_mariadb_that_takes_writes() {
    let lab = lab();
    leaders_are_killed(&lab, &mut stand::group_in(&lab, "fenced", &[]));
}

/// Its writes had ended, or were about to.
#[test]
#[ignore = "needs MariaDB: run it by hand"]
fn mariadb_takes_writes_again_if_the_candidate_hangs_or_the_leader_stands_still() {
    let lab = lab();
    let mut group = stand::group_in(&lab, "fenced", &[]);
    candidate_hangs(&lab, &mut group, "close_for_writes");
    let mut writer = writer(&lab);
    let mut stopped = 0;
    struck(&mut group, "close_for_writes", |_, pid| {
        stopped = pid;
        std::thread::sleep(Duration::from_millis(60)); // the lock on its tables is held by then, mostly
        signal(pid, "-STOP");
    });
    stand::writes_again(&mut writer, stand::now());
    signal(stopped, "-CONT");
    let primary = group.wait_healthy(SOON).unwrap()["primary"].as_str().unwrap().to_owned();
    assert_eq!(stand::writable(&lab), [&*primary]);
    stand::nothing_lost(&lab, writer, &primary);
}
