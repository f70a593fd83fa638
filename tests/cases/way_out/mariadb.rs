//! MariaDB's GTID positions differ for harmless reasons.

use conclave_lab::{Host, Lab, LabSpec, mariadb};

use super::{follow_status, say, server, stand};
use crate::cases::stand::SOON;

fn lab(my_cnf: &[&str]) -> Lab {
    let my_cnf = my_cnf.iter().map(|line| (*line).to_owned()).collect();
    mariadb::up_semi_sync(LabSpec { my_cnf, ..LabSpec::default() }).unwrap()
}

/// A group whose cluster may have warnings.
fn fenced_group(lab: &Lab) -> conclave_lab::Group<'_> {
    let spec = conclave_lab::GroupSpec { mode: "fenced".into(), ..stand::spec() };
    let group = conclave_lab::Group::form(lab, spec).unwrap();
    super::super::fence::redefine(&group, str::to_owned);
    group
        .wait_cluster("waiting for a forecast", SOON, |it| it["forecasts"][1]["to"].is_string())
        .unwrap();
    group
}

fn insert(host: &Host, table: &str, id: u32) {
    host.sql(&format!("INSERT INTO {table} (id) VALUES ({id})")).unwrap();
}

fn wait_level(replica: &Host, source: &Host) {
    let position = source.sql_value("SELECT @@gtid_binlog_pos").unwrap();
    stand::wait("a replica", || replica.sql_value("SELECT @@gtid_slave_pos").unwrap() == position);
}

fn rows(host: &Host) -> String {
    host.sql_value("SELECT GROUP_CONCAT(id ORDER BY id) FROM app.t").unwrap()
}

/// db3 stands at a filtered transaction. db2 has further filtered ones, and with `is_followed` a logged one after them.
fn fails_over_after_filtered_transactions(is_followed: bool) {
    let lab = lab(&["replicate_wild_ignore_table=scratch.%"]);
    let [db1, db2, db3] = ["db1", "db2", "db3"].map(|name| server(&lab, name));
    db1.sql("CREATE DATABASE scratch; CREATE TABLE scratch.s (id INT PRIMARY KEY)").unwrap();
    let group = conclave_lab::Group::form(&lab, stand::spec()).unwrap();
    super::super::fence::redefine(&group, str::to_owned);
    insert(&db1, "app.t", 1);
    insert(&db1, "scratch.s", 1);
    wait_level(&db3, &db1);
    group
        .wait_cluster("waiting for protection", SOON, |it| it["forecasts"][1]["to"].is_string())
        .unwrap();
    lab.cut("db1", "db3").unwrap();
    insert(&db1, "scratch.s", 2);
    is_followed.then(|| insert(&db1, "app.t", 2));
    wait_level(&db2, &db1);
    db1.kill_mysqld().unwrap();
    assert_eq!(stand::new_primary(&group, "db1"), "db2");
    insert(&db2, "app.t", 3);
    wait_level(&db3, &db2);
    assert_eq!(rows(&db3), if is_followed { "1,2,3" } else { "1,3" });
    assert_eq!(db3.sql_value("SELECT @@gtid_strict_mode").unwrap(), "1");
}

#[test]
#[ignore = "needs MariaDB: run it by hand"]
fn replica_at_a_filtered_last_transaction_follows_the_new_primary() {
    fails_over_after_filtered_transactions(false);
}

#[test]
#[ignore = "needs MariaDB: run it by hand"]
fn replica_at_a_filtered_earlier_transaction_follows_the_new_primary() {
    fails_over_after_filtered_transactions(true);
}

#[test]
#[ignore = "needs MariaDB: run it by hand"]
fn local_statements_are_resolved_without_a_rebuild_and_block_no_switchover_or_failover() {
    let lab = lab(&[]);
    let group = stand::group(&lab, &[]);
    let [db1, db2, db3] = ["db1", "db2", "db3"].map(|name| server(&lab, name));
    db2.sql("CREATE USER backup").unwrap();
    db3.sql("CREATE USER monitor").unwrap();
    let shown = say(&group, &["errant", "app1"]).1;
    assert!(
        shown.contains("CREATE USER backup") && shown.contains("CREATE USER monitor"),
        "{shown}"
    );
    let remedy = say(&group, &["errant", "app1", "--inject-empty", "--yes"]).1;
    assert!(remedy.contains("run SET GLOBAL gtid_strict_mode = OFF and START SLAVE"), "{remedy}");
    insert(&db1, "app.t", 1);
    for replica in [&db2, &db3] {
        replica.sql("SET GLOBAL gtid_strict_mode = OFF; START SLAVE").unwrap();
        stand::wait("the replica", || replica.sql("START SLAVE").is_ok() && rows(replica) == "1");
        replica.sql("SET GLOBAL gtid_strict_mode = ON").unwrap();
    }
    follow_status(&group, "problem.errant", "--inject-empty");
    group.wait_healthy(SOON).unwrap();
    let is_compared = |it: &serde_json::Value| !it["notes"].to_string().contains("rows_in_doubt");
    group.wait_cluster("waiting for the leader's pass", SOON, is_compared).unwrap();
    group.expect("client", &["switchover", "app1", "--to", "db2", "--yes"]).unwrap();
    insert(&db2, "app.t", 2);
    group.wait_healthy(SOON).unwrap();
    db2.kill_mysqld().unwrap();
    let primary = server(&lab, &stand::new_primary(&group, "db2"));
    insert(&primary, "app.t", 3);
    stand::wait("both servers", || rows(&db1) == "1,2,3" && rows(&db3) == "1,2,3");
}

#[test]
#[ignore = "needs MariaDB: run it by hand"]
fn flush_and_analyze_on_each_replica_are_resolved_without_a_command() {
    let lab = lab(&[]);
    let group = stand::group(&lab, &[]);
    let [db1, db2, db3] = ["db1", "db2", "db3"].map(|name| server(&lab, name));
    db2.sql("FLUSH PRIVILEGES; FLUSH BINARY LOGS").unwrap();
    db3.sql("FLUSH PRIVILEGES; ANALYZE TABLE app.t").unwrap();
    insert(&db1, "app.t", 1);
    stand::wait("both replicas", || rows(&db2) == "1" && rows(&db3) == "1");
    group.wait_healthy(SOON).unwrap();
    group.expect("client", &["switchover", "app1", "--to", "db3", "--yes"]).unwrap();
    insert(&db3, "app.t", 2);
    stand::wait("both servers", || rows(&db1) == "1,2" && rows(&db2) == "1,2");
}

#[test]
#[ignore = "needs MariaDB: run it by hand"]
fn former_primary_fetches_the_transactions_that_its_crash_recovery_has_truncated() {
    let lab = lab(&["init_rpl_role=SLAVE"]);
    let group = fenced_group(&lab);
    super::wait_reason(&group, "problem.requirement", "init_rpl_role");
    let db1 = server(&lab, "db1");
    insert(&db1, "app.t", 1);
    lab.cut("db2", "db1").unwrap();
    lab.cut("db3", "db1").unwrap();
    std::thread::scope(|scope| {
        scope.spawn(|| db1.sql("INSERT INTO app.t (id) VALUES (2)").unwrap_err());
        let waiting = "SELECT COUNT(*) FROM information_schema.processlist WHERE STATE LIKE 'Waiting for semi-sync%'";
        stand::wait("the commit to wait", || db1.sql_value(waiting).unwrap() == "1");
        db1.kill_mysqld().unwrap();
    });
    lab.heal().unwrap();
    assert_eq!(rows(&server(&lab, &stand::new_primary(&group, "db1"))), "1,2");
    db1.start_mysqld().unwrap();
    assert!(
        std::fs::read_to_string(db1.srv().join("error.log")).unwrap().contains("truncated binlog")
    );
    // The lab's option file has no `!includedir` line, so the managers cannot change the server_id.
    super::wait_reason(&group, "problem.unhealed", "set server_id = 7936001");
    stand::restart_with(&db1, "server_id = 7936001");
    group.wait_cluster("waiting for db1", SOON, |it| stand::role(it, "db1") == "replica").unwrap();
    assert_eq!(rows(&db1), "1,2");
}

#[test]
#[ignore = "needs MariaDB: run it by hand"]
fn recovered_transactions_find_the_temporary_table_that_was_replicated_earlier() {
    let lab = mariadb::up_replicated(LabSpec::default()).unwrap();
    let group = fenced_group(&lab);
    let [db1, db2, db3] = ["db1", "db2", "db3"].map(|name| server(&lab, name));
    let mut session = db1.session().unwrap();
    session
        .sql(SOON, "CREATE TEMPORARY TABLE app.work (id INT); INSERT INTO app.work VALUES (1)")
        .unwrap();
    for replica in [&db2, &db3] {
        wait_level(replica, &db1);
        lab.cut("db1", &replica.name()).unwrap();
    }
    session.sql(SOON, "INSERT INTO app.t (id) SELECT id FROM app.work").unwrap();
    insert(&db1, "app.t", 2);
    db1.kill_mysqld().unwrap();
    insert(&server(&lab, &stand::new_primary(&group, "db1")), "app.t", 3);
    stand::wait("both servers", || rows(&db2) == "1,2,3" && rows(&db3) == "1,2,3");
}

#[test]
#[ignore = "needs MariaDB"]
fn replicas_that_empty_a_memory_table_after_their_restarts_stay_candidates() {
    let lab = lab(&[]);
    let db1 = lab.host("db1").unwrap();
    db1.sql("CREATE TABLE app.seen (id INT PRIMARY KEY) ENGINE = MEMORY").unwrap();
    let group = fenced_group(&lab);
    for (id, replica) in lab.servers()[1..].iter().enumerate() {
        db1.sql("SET GLOBAL rpl_semi_sync_master_enabled = OFF").unwrap();
        stand::restart_with(replica, "");
        replica.sql("SELECT * FROM app.seen").unwrap();
        db1.sql(&format!("INSERT INTO app.t (id) VALUES ({id})")).unwrap();
        let ask = format!("SELECT COUNT(*) AND @@gtid_strict_mode FROM app.t WHERE id = {id}");
        stand::wait("the row", || replica.sql_value(&ask).unwrap() == "1");
        stand::wait_fit(&group, &replica.name());
    }
    db1.kill_mysqld().unwrap();
    let primary = lab.host(&stand::new_primary(&group, "db1")).unwrap();
    assert_eq!(primary.sql_value("SELECT COUNT(*) FROM app.t").unwrap(), "2");
}
