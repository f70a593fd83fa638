//! MariaDB with events, GTID domains and purged binary logs.

use conclave_lab::{Group, Lab, LabSpec, mariadb};

use crate::cases::{
    field::{profile, sql},
    stand::{self, SOON},
    switchover::{equal, switched},
};

fn lab() -> Lab {
    mariadb::up_replicated(LabSpec::default()).unwrap()
}

fn switch_to(group: &Group<'_>, server: &str) {
    switched(group, &["--to", server]);
    group.wait_healthy(SOON).unwrap();
}

/// replication-manager 103.
#[test]
#[ignore = "needs MariaDB: run it by hand"]
fn event_runs_only_on_the_new_mariadb_primary_after_a_switchover() {
    let lab = lab();
    let event = "SET GLOBAL event_scheduler = ON; CREATE EVENT app.ticker ON SCHEDULE EVERY 1 SECOND \
                 DO INSERT INTO app.t (id, v) VALUES (UUID_SHORT(), @@server_id)";
    sql(&lab, "db1", event);
    let group = stand::group_in(&lab, "fenced", &[]);
    stand::wait("the event to be recorded", || {
        profile::state(&group)["duties"].to_string().contains("ticker")
    });
    switch_to(&group, "db2");
    assert_eq!(sql(&lab, "db1", "SELECT @@event_scheduler"), "OFF");
    stand::wait("the event to run on db2", || {
        sql(&lab, "db1", "SELECT COUNT(*) > 0 FROM app.t WHERE v = '2'") == "1"
    });
}

/// replication-manager 512.
#[test]
#[ignore = "needs MariaDB: run it by hand"]
fn former_mariadb_primary_gets_the_domain_filter_of_the_other_replicas() {
    let lab = lab();
    for replica in ["db2", "db3"] {
        sql(&lab, replica, "STOP SLAVE; CHANGE MASTER TO IGNORE_DOMAIN_IDS = (8, 9); START SLAVE");
    }
    let group =
        Group::form(&lab, conclave_lab::GroupSpec { mode: "fenced".into(), ..stand::spec() })
            .unwrap();
    group.apply_with("").unwrap();
    stand::wait_fit(&group, "db2");
    switched(&group, &["--to", "db2"]);
    let status = lab.host("db1").unwrap().sql("SHOW SLAVE STATUS").unwrap().remove(0);
    assert!(status.contains(&"8, 9".to_owned()), "{status:?}");
    stand::wait_fit(&group, "db1");
}

/// replication-manager 266.
#[test]
#[ignore = "needs MariaDB: run it by hand"]
fn mariadb_servers_with_their_own_gtid_domains_are_switched_in_turn_and_failed_over() {
    let lab = lab();
    for server in lab.servers() {
        server.sql("SET GLOBAL gtid_domain_id = @@server_id").unwrap();
    }
    let group = stand::group_in(&lab, "fenced", &[]);
    let mut writer = stand::slow_writer(&lab);
    for server in ["db2", "db3", "db1"] {
        switch_to(&group, server);
        stand::writes_again(&mut writer, stand::now());
    }
    lab.host("db1").unwrap().kill_mysqld().unwrap();
    stand::writes_again(&mut writer, stand::now());
    stand::nothing_lost(&lab, writer, &stand::new_primary(&group, "db1"));
}

/// Orchestrator 1031.
#[test]
#[ignore = "needs MariaDB: run it by hand"]
fn mariadb_primary_whose_old_replica_position_is_purged_follows_after_a_switchover() {
    let lab = lab();
    let group = stand::group_in(&lab, "fenced", &[]);
    stand::slow_writer(&lab).stop().unwrap();
    switch_to(&group, "db2");
    stand::slow_writer(&lab).stop().unwrap();
    equal(&lab, "db2");
    let db1 = lab.host("db1").unwrap();
    // MariaDB 11 keeps each file until a replica has read it.
    let _unknown_before_11 = db1.sql("SET GLOBAL slave_connections_needed_for_purge = 0");
    db1.sql("FLUSH LOCAL BINARY LOGS").unwrap();
    let [newest, _] = stand::log_status(&db1);
    stand::wait("the purge", || {
        db1.sql(&format!("PURGE BINARY LOGS TO '{newest}'; SHOW BINARY LOGS")).unwrap().len() == 1
    });
    switch_to(&group, "db1");
    stand::slow_writer(&lab).stop().unwrap();
    equal(&lab, "db1");
}

/// replication-manager 378.
#[test]
#[ignore = "needs MariaDB: run it by hand"]
fn switchover_names_a_leftover_domain_of_the_mariadb_primary_and_works_once_it_is_removed() {
    let lab = lab();
    let group = stand::group_in(&lab, "fenced", &[]);
    stand::slow_writer(&lab).stop().unwrap();
    sql(&lab, "db1", "SET GLOBAL gtid_slave_pos = CONCAT(@@gtid_binlog_pos, ',9-99-5')");
    stand::wait("the refusal", || {
        let said = group.cli("client", &["switchover", "app1", "--dry-run"]).unwrap();
        !said.status.success() && String::from_utf8_lossy(&said.stdout).contains("9-99-5")
    });
    sql(&lab, "db1", "SET GLOBAL gtid_slave_pos = @@gtid_binlog_pos");
    stand::wait_fit(&group, "db2");
    switch_to(&group, "db2");
}
