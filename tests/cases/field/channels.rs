//! Channels and threads that are not the managers' to change.

use conclave_lab::{Lab, LabSpec, change_source};

use super::{fail_over, profile, sql, wait_told};
use crate::cases::stand;

/// The profile's three servers, and db4 as the primary of another cluster.
fn lab_with_outsider() -> Lab {
    let lab = profile::lab_of(LabSpec { servers: 4, ..LabSpec::default() });
    let leave = "STOP REPLICA; RESET REPLICA ALL; SET GLOBAL read_only = OFF; \
                 CREATE DATABASE other; CREATE TABLE other.t (id INT PRIMARY KEY)";
    sql(&lab, "db4", leave);
    // Its dump thread would linger on db1 until the next heartbeat.
    let dump =
        sql(&lab, "db1", "SELECT id FROM information_schema.processlist WHERE user = 'repl_db4'");
    let _ended_already = lab.host("db1").unwrap().sql(&format!("KILL {dump}"));
    lab
}

fn add_channel(lab: &Lab, replica: &str, source: &str, channel: &str) {
    let change = change_source(replica, lab.host(source).unwrap().ip());
    sql(
        lab,
        replica,
        &format!("{change} FOR CHANNEL '{channel}'; START REPLICA FOR CHANNEL '{channel}'"),
    );
}

/// Inserts a row on db4 and waits for it on `replica`.
fn wait_fed(lab: &Lab, replica: &str, id: u32) {
    sql(lab, "db4", &format!("INSERT INTO other.t VALUES ({id})"));
    let (host, count) =
        (lab.host(replica).unwrap(), format!("SELECT COUNT(*) FROM other.t WHERE id = {id}"));
    stand::wait("a row from outside", || host.sql_value(&count).is_ok_and(|it| it == "1"));
}

#[test]
fn replica_keeps_its_channel_from_another_cluster_through_a_failover() {
    let lab = lab_with_outsider();
    sql(&lab, "db3", "STOP REPLICA; RESET REPLICA ALL");
    add_channel(&lab, "db3", "db1", "shop");
    let group = profile::group(&lab, "fenced");
    add_channel(&lab, "db3", "db4", "billing");
    wait_fed(&lab, "db3", 1);
    assert_eq!(fail_over(&lab, &group), "db2");
    wait_fed(&lab, "db3", 2);
    sql(&lab, "db2", "CREATE TABLE app.later (id INT PRIMARY KEY)");
    let db3 = lab.host("db3").unwrap();
    stand::wait("db3 to follow db2", || db3.sql("SELECT * FROM app.later").is_ok());
    let names = "SELECT GROUP_CONCAT(channel_name ORDER BY 1) \
                 FROM performance_schema.replication_connection_configuration";
    assert_eq!(sql(&lab, "db3", names), "billing,shop");
}

#[test]
fn channel_of_the_primary_from_outside_runs_on_and_is_named_in_status_and_in_the_report() {
    let lab = lab_with_outsider();
    let group = profile::group(&lab, "quorum");
    add_channel(&lab, "db1", "db4", "feed");
    wait_told(&group, "problem.outside_channel", "feed");
    stand::wait("the channel to be learnt", || {
        profile::state(&group)["duties"].to_string().contains("feed")
    });
    wait_fed(&lab, "db3", 1);
    fail_over(&lab, &group);
    let report = group.expect("client", &["report", "app1"]).unwrap();
    assert!(report.contains("feed"), "{report}");
}

#[test]
fn replica_that_missed_a_failover_is_repointed_after_the_former_primary_was_removed() {
    let lab = profile::lab();
    let group = profile::group(&lab, "fenced");
    let db3 = lab.host("db3").unwrap();
    db3.kill_mysqld().unwrap();
    assert_eq!(fail_over(&lab, &group), "db2");
    let file = group.dir().join("app1.toml");
    let text = std::fs::read_to_string(&file).unwrap();
    let kept: Vec<&str> = text.split("[[server]]").filter(|it| !it.contains("db1")).collect();
    std::fs::write(&file, kept.join("[[server]]")).unwrap();
    group.expect("m1", &["cluster", "apply", file.to_str().unwrap()]).unwrap();

    db3.start_mysqld().unwrap();
    let sources =
        "SELECT GROUP_CONCAT(host) FROM performance_schema.replication_connection_configuration";
    stand::wait("db3 to follow db2 alone", || db3.sql_value(sources).unwrap() == "db2");
}

#[test]
fn applier_that_a_person_stopped_on_a_young_server_stays_stopped_through_a_failover() {
    let lab = profile::lab();
    let group = profile::group(&lab, "fenced");
    sql(&lab, "db3", "STOP REPLICA SQL_THREAD");
    sql(&lab, "db1", "CREATE TABLE app.later (id INT PRIMARY KEY)");
    assert_eq!(fail_over(&lab, &group), "db2");
    let applier = "SELECT service_state FROM performance_schema.replication_applier_status";
    assert_eq!(sql(&lab, "db3", applier), "OFF");
    assert_eq!(sql(&lab, "db3", "SHOW TABLES FROM app LIKE 'later'"), "");
}

#[test]
fn stopped_receiver_of_an_acker_is_started_only_if_the_new_primary_needs_it() {
    let lab = Lab::up_replicated(LabSpec { servers: 4, ..LabSpec::default() }).unwrap();
    let group = stand::group(&lab, &["last_failover_minutes = 0"]);
    let receiver = "SELECT service_state FROM performance_schema.replication_connection_status";
    sql(&lab, "db4", "STOP REPLICA");
    assert_eq!(fail_over(&lab, &group), "db2");
    assert_eq!(sql(&lab, "db4", receiver), "OFF");

    stand::wait_fit(&group, "db3");
    let mut writer = stand::slow_writer(&lab);
    lab.host("db2").unwrap().kill_mysqld().unwrap();
    stand::writes_again(&mut writer, stand::now());
    assert_eq!(stand::new_primary(&group, "db2"), "db3");
    assert_eq!(sql(&lab, "db4", receiver), "ON");
    stand::nothing_lost(&lab, writer, "db3");
}

#[test]
fn declared_channel_of_the_primary_moves_in_a_switchover_and_in_a_failover() {
    let lab = lab_with_outsider();
    let declare = |text| text + "moved_channels = [\"feed\"]\nlast_failover_minutes = 0\n";
    let group = profile::group_with(&lab, "quorum", declare);
    profile::wait_ready(&group);
    add_channel(&lab, "db1", "db4", "feed");
    let wait_recorded_on = |server: &str| {
        stand::wait("the channel to be recorded", || {
            let held = &profile::state(&group)["duties"];
            held["server"] == server && held["duties"]["moved"][0]["is_started"] == true
        });
    };
    wait_recorded_on("db1");
    wait_fed(&lab, "db2", 1);

    let said = crate::cases::switchover::switched(&group, &["--to", "db3"]);
    assert!(said.contains("move channel 'feed'"), "{said}");
    wait_fed(&lab, "db1", 2);
    let names = "SELECT GROUP_CONCAT(channel_name) \
                 FROM performance_schema.replication_connection_configuration";
    stand::wait("db1 to lose the channel", || sql(&lab, "db1", names).is_empty());
    assert_eq!(sql(&lab, "db3", names), "feed");
    assert_eq!(sql(&lab, "db3", "SELECT @@rpl_semi_sync_replica_enabled"), "0");

    wait_recorded_on("db3");
    profile::wait_ready(&group);
    lab.host("db3").unwrap().kill_mysqld().unwrap();
    assert_eq!(stand::new_primary(&group, "db3"), "db2");
    wait_fed(&lab, "db1", 3);
    assert_eq!(sql(&lab, "db2", "SELECT COUNT(*) FROM other.t"), "3");

    sql(&lab, "db2", "INSERT INTO other.t VALUES (4)");
    sql(&lab, "db4", "INSERT INTO other.t VALUES (4)");
    wait_told(&group, "problem.channel_broken", "feed");
}
