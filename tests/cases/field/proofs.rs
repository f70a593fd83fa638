//! A fence and semi-sync prove something only about the right server, in its present state.

use super::{health, profile, sql, wait_told};
use crate::cases::stand::{self, SOON};

#[test]
fn hung_primary_is_killed_although_data_dir_names_a_leftover_copy() {
    let lab = profile::lab();
    profile::quicken_heartbeats(&lab);
    let db1 = lab.host("db1").unwrap();
    profile::shell(&db1, "mkdir /srv/old; cp /srv/data/auto.cnf /srv/old");
    let stale =
        |text: String| text.replace("[defaults]\n", "[defaults]\ndata_dir = \"/srv/old\"\n");
    let group = profile::group_with(&lab, "fenced", stale);
    profile::wait_ready(&group);
    let mut writer = stand::slow_writer(&lab);
    db1.stop_mysqld().unwrap();
    assert_eq!(stand::new_primary(&group, "db1"), "db2");
    assert_eq!(db1.mysqld_pid().unwrap(), None);
    stand::writes_again(&mut writer, stand::now());
}

#[test]
fn ssh_entry_that_leads_to_another_host_is_named_and_proves_no_fence() {
    let lab = profile::lab();
    profile::quicken_heartbeats(&lab);
    let astray = |text: String| {
        text.replace(
            "host = \"db1\"\n",
            "host = \"db1\"\nssh = { user = \"dba\", host = \"db3\" }\n",
        )
    };
    let group = profile::group_with(&lab, "fenced", astray);
    let words = "does not run this mysqld";
    wait_told(&group, "problem.not_ready", words);
    stand::wait("check ssh to name the host", || {
        let check = group.cli("client", &["check", "ssh", "app1", "-o", "json"]).unwrap();
        !check.status.success() && String::from_utf8_lossy(&check.stdout).contains(words)
    });

    lab.host("db1").unwrap().stop_mysqld().unwrap();
    stand::wait_problem(&group, "problem.primary_down");
    let asked = group.cli("client", &["failover", "app1", "--yes"]).unwrap();
    assert!(!asked.status.success(), "{asked:?}");
    for replica in ["db2", "db3"] {
        assert_eq!(
            sql(&lab, replica, "SELECT @@read_only"),
            "1",
            "{replica} runs and is read-only"
        );
    }
}

#[test]
fn semi_sync_that_has_timed_out_is_reported_and_refuses_the_failover() {
    let lab = profile::lab();
    profile::quicken_heartbeats(&lab);
    let group = profile::group(&lab, "quorum");
    for replica in ["db2", "db3"] {
        lab.split("db1", replica).unwrap();
    }
    let alone = "SET GLOBAL rpl_semi_sync_source_timeout = 2; INSERT INTO app.t VALUES (1, 'alone', NOW()); \
                 SET GLOBAL rpl_semi_sync_source_timeout = 4294967295";
    sql(&lab, "db1", alone);
    let is_refused = |cluster: &serde_json::Value| {
        cluster["forecasts"][0]["refusals"].to_string().contains("asynchronous")
    };
    group.wait_cluster("waiting for a refusal", SOON, is_refused).unwrap();
    assert_ne!(health(&group), Some(0));
    lab.host("db1").unwrap().kill_mysqld().unwrap();
    stand::wait_problem(&group, "problem.primary_down");
    let asked = group.cli("client", &["failover", "app1", "--yes"]).unwrap();
    assert!(!asked.status.success(), "{asked:?}");
    assert_eq!(stand::reached_writable(&lab), [""; 0]);
}

#[test]
fn stale_dump_thread_of_an_acker_is_not_taken_for_an_unknown_semi_sync_client() {
    let lab = profile::lab();
    profile::relink(&lab, "db3", "SOURCE_HEARTBEAT_PERIOD = 0");
    let clients = || {
        lab.host("db1").unwrap().sql("SHOW STATUS LIKE 'Rpl_semi_sync_source_clients'").unwrap()[0]
            [1]
        .parse::<u32>()
        .unwrap()
    };
    let is_on = "SELECT COUNT(*) FROM performance_schema.replication_connection_status WHERE source_uuid <> '' AND service_state = 'ON'";
    stand::wait("db3 to connect", || sql(&lab, "db3", is_on) == "1" && clients() >= 2);
    // The source finds a replica's old dump thread by its UUID, so with a new one the old thread stays.
    let db3 = lab.host("db3").unwrap();
    db3.kill_mysqld().unwrap();
    std::fs::remove_file(db3.srv().join("data/auto.cnf")).unwrap();
    db3.start_mysqld().unwrap();
    db3.sql("SET GLOBAL rpl_semi_sync_replica_enabled = ON; START REPLICA").unwrap();
    stand::wait("the third client", || clients() >= 3);

    let group = profile::group(&lab, "quorum");
    assert!(clients() >= 3);
    lab.host("db1").unwrap().kill_mysqld().unwrap();
    assert_eq!(stand::new_primary(&group, "db1"), "db2");
}
