//! Backups hold locks on replicas while the primary dies.

use conclave_lab::{APP_PASSWORD, APP_USER, Lab, WRITER_VIP};

use super::{fail_over, health, hold, profile, sql, wait_told};
use crate::cases::stand;

const BACKUP: &str = "LOCK INSTANCE FOR BACKUP";
const READ_LOCK: &str = "FLUSH TABLES WITH READ LOCK";

#[test]
fn primary_under_sysbench_is_replaced_while_a_replica_holds_the_backup_lock() {
    let lab = profile::lab();
    let group = profile::group(&lab, "quorum");
    let sysbench = format!(
        "exec sysbench oltp_write_only --mysql-host={WRITER_VIP} --mysql-user={APP_USER} \
         --mysql-password={APP_PASSWORD} --mysql-db=app --tables=2 --table-size=1000"
    );
    let client = lab.host("client").unwrap();
    profile::shell(&client, &format!("{sysbench} prepare"));
    profile::wait_applied(&lab);
    let load = format!("{sysbench} --threads=4 --rate=100 --time=300 run");
    let _load = client.spawn("sh", &["-c", &load], &[], &group.dir().join("sysbench.log")).unwrap();
    let updates = "SELECT COUNT_UPDATE >= 100 FROM performance_schema.table_io_waits_summary_by_table \
                   WHERE OBJECT_NAME = 'sbtest1'";
    stand::wait("sysbench to write", || sql(&lab, "db1", updates) == "1");

    let _backup = hold(&lab, "db2", BACKUP);
    wait_told(&group, "problem.not_ready", "LOCK INSTANCE FOR BACKUP");
    assert_eq!(health(&group), Some(1));
    assert_eq!(
        fail_over(&lab, &group),
        "db3",
        "the preferred replica ranks last during its backup"
    );
    profile::shell(&client, &format!("{sysbench} --threads=2 --events=20 run"));
}

#[test]
fn primary_is_replaced_while_both_replicas_hold_the_backup_lock() {
    let lab = profile::lab();
    let group = profile::group(&lab, "quorum");
    let backups = [hold(&lab, "db2", BACKUP), hold(&lab, "db3", BACKUP)];
    let primary = fail_over(&lab, &group);
    drop(backups);
    let channels = "SELECT COUNT(*) FROM performance_schema.replication_connection_configuration";
    stand::wait("the new primary to forget its source", || sql(&lab, &primary, channels) == "0");
}

#[test]
fn candidate_under_a_global_read_lock_is_replaced_in_the_next_epoch() {
    let lab = profile::lab();
    let group = profile::group(&lab, "quorum");
    let mut writer = stand::slow_writer(&lab);
    // With both replicas locked, no server can take writes.
    let (_kept, released) = (hold(&lab, "db2", READ_LOCK), hold(&lab, "db3", READ_LOCK));
    let is_refused = |cluster: &serde_json::Value| {
        cluster["forecasts"][0]["refusals"].to_string().contains("gate.not_ready")
    };
    group.wait_cluster("waiting for the forecast", stand::SOON, is_refused).unwrap();
    assert_ne!(health(&group), Some(0));

    lab.host("db1").unwrap().kill_mysqld().unwrap();
    let killed = stand::now();
    let stuck = wait_told(&group, "problem.attempt_stuck", READ_LOCK);
    assert_eq!((&stuck["attempt"]["candidate"], health(&group)), (&"db2".into(), Some(2)));

    drop(released);
    stand::writes_again(&mut writer, killed);
    assert_eq!(stand::new_primary(&group, "db1"), "db3");
    assert_eq!(stand::report(&group)["epoch"], 2);
    assert_eq!(stand::reached_writable(&lab), ["db3"]);
    stand::nothing_lost(&lab, writer, "db3");
}

#[test]
fn operator_chooses_another_candidate_while_a_table_lock_holds_the_first() {
    // The candidate runs another step if it lacks transactions that db3 has received.
    replace_locked_candidate(|_| {});
    replace_locked_candidate(make_db2_miss_transactions);
}

/// db1 refuses the login of db2's receiver, and db3 receives more transactions.
fn make_db2_miss_transactions(lab: &Lab) {
    sql(lab, "db1", "SET sql_log_bin = 0; ALTER USER repl_db2 ACCOUNT LOCK");
    sql(lab, "db2", "STOP REPLICA IO_THREAD; START REPLICA IO_THREAD");
    let written = sql(lab, "db1", "SELECT @@gtid_executed");
    let has_more = format!("SELECT NOT GTID_SUBSET(@@gtid_executed, '{written}')");
    stand::wait("db3 to get ahead of db2", || sql(lab, "db3", &has_more) == "1");
}

fn replace_locked_candidate(before_the_kill: fn(&Lab)) {
    let lab = profile::lab();
    let group = profile::group_with(&lab, "quorum", |text| text + "automatic = false\n");
    profile::wait_ready(&group);
    let mut writer = stand::slow_writer(&lab);
    let _dump = hold(&lab, "db2", "LOCK TABLES app.t READ, app.w READ");
    stand::wait_held(&lab.host("db2").unwrap());
    before_the_kill(&lab);
    lab.host("db1").unwrap().kill_mysqld().unwrap();
    let killed = stand::now();
    stand::wait_problem(&group, "problem.primary_down");

    let _first = group.start_cli("m1", &["failover", "app1", "--to", "db2", "--yes"]).unwrap();
    wait_told(&group, "problem.attempt_stuck", "Waiting for table metadata lock");
    let second = stand::say(&group, "client", &["failover", "app1", "--to", "db3", "--yes"]);
    assert!(second.status.success(), "{second:?}");
    stand::writes_again(&mut writer, killed);
    stand::nothing_lost(&lab, writer, "db3");
}
