//! The conditions of production servers on MariaDB, with the privileges of `conclave grants --server mariadb`.

use conclave_lab::{ADMIN_USER, Group, Lab, LabSpec, mariadb, production};
use serde_json::Value;

use super::{fail_over, fail_over_to, health, hold, profile, sql, wait_gone, wait_told};
use crate::cases::{stand, switchover::switched};

fn lab_of(spec: LabSpec) -> Lab {
    let lab = mariadb::up_replicated(production::spec(spec)).unwrap();
    let least = format!(
        "SET sql_log_bin = 0; REVOKE ALL, GRANT OPTION FROM {ADMIN_USER};\n{}",
        profile::grants_for("mariadb")
    );
    for server in lab.servers() {
        profile::shell(&server, production::SET_UP);
        server.sql(&least).unwrap();
    }
    lab
}

fn lab() -> Lab {
    lab_of(LabSpec::default())
}

fn group(lab: &Lab) -> Group<'_> {
    let group = profile::managers(lab, "fenced", |definition| definition);
    profile::wait_ready(&group);
    group
}

#[test]
#[ignore = "needs MariaDB: run it by hand"]
fn mariadb_primary_without_free_connections_or_under_a_read_lock_is_critical() {
    let lab = lab();
    let (group, code) = (group(&lab), "problem.cannot_commit");
    let lock = hold(&lab, "db1", "FLUSH TABLES WITH READ LOCK");
    wait_told(&group, code, "FLUSH TABLES WITH READ LOCK");
    assert_eq!(health(&group), Some(2));
    drop(lock);
    wait_gone(&group, code);

    // MariaDB's least value is 10.
    let sessions: Vec<_> = (0..10).map(|_| hold(&lab, "db1", "DO 0")).collect();
    let mut root = hold(&lab, "db1", "SET GLOBAL max_connections = 10");
    wait_told(&group, code, "max_connections");
    root.sql(stand::SOON, "SET GLOBAL max_connections = 151").unwrap();
    drop(sessions);
    wait_gone(&group, code);
    assert_eq!(group.cluster().unwrap()["epoch"], 0);
}

#[test]
#[ignore = "needs MariaDB: run it by hand"]
fn each_revoked_privilege_on_mariadb_is_named_by_status() {
    let lab = lab();
    let group = group(&lab);
    super::accounts::revoke_each(&lab, &group, &profile::grants_for("mariadb"), |statement| {
        format!("SET sql_log_bin = 0; {statement}")
    });
}

#[test]
#[ignore = "needs MariaDB: run it by hand"]
fn mariadb_that_a_replica_could_not_log_in_to_is_named_and_ranks_last() {
    let lab = lab();
    let group = group(&lab);
    sql(&lab, "db2", "SET sql_log_bin = 0; ALTER USER repl_db3 ACCOUNT LOCK");
    wait_told(&group, "problem.not_ready", "repl_db3 is locked");
    sql(&lab, "db2", "SET sql_log_bin = 0; ALTER USER repl_db3 ACCOUNT UNLOCK");
    wait_gone(&group, "problem.not_ready");
    sql(&lab, "db2", "SET sql_log_bin = 0; ALTER USER repl_db3 IDENTIFIED BY 'stale'");
    wait_told(&group, "problem.not_ready", "different password");
    fail_over_to(&lab, &group, "db3");
}

/// mariadb-backup goes through these stages.
#[test]
#[ignore = "needs MariaDB: run it by hand"]
fn mariadb_is_replaced_while_a_backup_blocks_commits_on_one_replica_and_ddl_on_the_other() {
    let lab = lab();
    let group = profile::managers(&lab, "fenced", |text| text + "last_failover_minutes = 0\n");
    profile::wait_ready(&group);
    let backups = [("db2", "BLOCK_COMMIT"), ("db3", "BLOCK_DDL")].map(|(name, stage)| {
        hold(&lab, name, &format!("BACKUP STAGE START; BACKUP STAGE {stage}"))
    });
    // MariaDB starts no applier during BLOCK_DDL, so db3 could not get a missing transaction.
    fail_over_to(&lab, &group, "db3");
    drop(backups);
    stand::wait_fit(&group, "db2");

    // A binlog recovery needs a new applier, so it waits for the end of the backup.
    let [db2, db3] = ["db2", "db3"].map(|name| lab.host(name).unwrap());
    db2.sql("STOP SLAVE IO_THREAD").unwrap();
    let backup = hold(&lab, "db2", "BACKUP STAGE START; BACKUP STAGE BLOCK_DDL");
    db3.sql("INSERT INTO app.w (id) VALUES (1)").unwrap();
    db3.kill_mysqld().unwrap();
    wait_told(&group, "problem.attempt_stuck", "Waiting for backup lock");
    drop(backup);
    assert_eq!(stand::new_primary(&group, "db3"), "db2");
    assert_eq!(db2.sql_value("SELECT COUNT(*) FROM app.w").unwrap(), "1");
}

#[test]
#[ignore = "needs MariaDB: run it by hand"]
fn unusual_session_defaults_of_mariadb_hinder_no_switchover_and_no_failover() {
    let lab = lab();
    for server in lab.servers() {
        // The lab's client relies on autocommit. Privileged accounts skip init_connect.
        let defaults = "SET GLOBAL autocommit = OFF, GLOBAL init_connect = 'SET autocommit = 1', \
            GLOBAL time_zone = '+08:00', GLOBAL sql_mode = 'ORACLE,NO_BACKSLASH_ESCAPES', \
            GLOBAL sql_safe_updates = ON, GLOBAL max_connect_errors = 3";
        server.sql(defaults).unwrap();
    }
    let group = group(&lab);
    for to in ["db3", "db1"] {
        switched(&group, &["--to", to]);
    }
    stand::wait_fit(&group, "db2");
    assert_eq!(fail_over(&lab, &group), "db2");
}

#[test]
#[ignore = "needs MariaDB: run it by hand"]
fn mariadb_replica_keeps_its_connection_to_another_cluster_through_a_failover() {
    let lab = lab_of(LabSpec { servers: 4, ..LabSpec::default() });
    let leave =
        "STOP SLAVE; RESET SLAVE ALL; SET GLOBAL read_only = OFF, GLOBAL gtid_domain_id = 7";
    sql(&lab, "db4", leave);
    let group = group(&lab);
    let change = mariadb::change_source("db3", &lab.host("db4").unwrap());
    let change = change.replace("CHANGE MASTER", "CHANGE MASTER 'billing'");
    sql(&lab, "db3", &format!("{change}, DO_DOMAIN_IDS = (7); START SLAVE 'billing'"));
    let db3 = lab.host("db3").unwrap();
    let is_fed = |database: &str| {
        sql(&lab, "db4", &format!("CREATE DATABASE {database}"));
        stand::wait("a database from outside", || db3.sql(&format!("USE {database}")).is_ok());
    };
    is_fed("before_failover");
    assert_eq!(fail_over(&lab, &group), "db2");
    is_fed("after_failover");
    sql(&lab, "db2", "CREATE TABLE app.later (id INT PRIMARY KEY)");
    stand::wait("db3 to follow db2", || db3.sql("SELECT * FROM app.later").is_ok());
    let is_replica = |cluster: &Value| stand::role(cluster, "db3") == "replica";
    group.wait_cluster("waiting for db3 to be a replica", stand::SOON, is_replica).unwrap();
}
