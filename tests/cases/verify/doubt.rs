//! The signs that put a replica's rows in doubt, and the leader's own pass.

use conclave_lab::{Group, Host, Lab, LabSpec, mariadb};
use serde_json::Value;

use super::{SOON, drift, level, sql, stand};

fn db2(cluster: &Value) -> &Value {
    cluster["servers"].as_array().unwrap().iter().find(|it| it["name"] == "db2").unwrap()
}

fn wait_doubt(group: &Group<'_>, reason: &str) -> Value {
    let is_there = |it: &Value| {
        db2(it)["missing_rows"].to_string().contains(reason)
            && it["notes"].to_string().contains("the rows of db2 are in doubt")
    };
    group.wait_cluster(reason, SOON, is_there).unwrap()
}

/// The applier fails at its next transaction. One session starts it and skips that transaction, faster than a probe follows.
fn skip_quickly(primary: &Host, replica: &Host) {
    sql(replica, "STOP REPLICA SQL_THREAD");
    let next = "SET gtid_next = '12121212-1212-1212-1212-121212121212:1'";
    sql(primary, &format!("{next}; INSERT INTO app.orders VALUES (1), (2)"));
    let skip = format!("{next}; BEGIN; COMMIT; SET gtid_next = AUTOMATIC");
    sql(replica, &format!("START REPLICA; DO SLEEP(0.1); STOP REPLICA; {skip}; START REPLICA"));
}

fn orders(lab: &Lab) -> [Host; 2] {
    let [db1, db2] = ["db1", "db2"].map(|it| lab.host(it).unwrap());
    sql(&db1, "CREATE TABLE app.orders (id INT PRIMARY KEY)");
    level(lab);
    drift(&db2, "INSERT INTO app.orders VALUES (1)");
    [db1, db2]
}

#[test]
fn leader_compares_a_replica_after_each_sign_and_a_quick_skip_is_not_promoted() {
    let lab = stand::lab();
    let group = stand::group(&lab, &[]);
    let [db1, replica] = orders(&lab);
    drift(&replica, "ALTER TABLE app.orders ENGINE = BLACKHOLE");
    assert_eq!(wait_doubt(&group, "blackhole")["forecasts"][0]["to"], "db3");
    drift(&replica, "ALTER TABLE app.orders ENGINE = InnoDB");
    let is_trusted =
        |it: &Value| db2(it)["missing_rows"].is_null() && db2(it)["last_pass"]["result"] == "equal";
    group.wait_cluster("the leader's pass", SOON, is_trusted).unwrap();

    drift(&replica, "INSERT INTO app.orders VALUES (1)");
    skip_quickly(&db1, &replica);
    wait_doubt(&group, "skipped");
    stand::wait_problem(&group, "problem.rows_differ");
    db1.kill_mysqld().unwrap();
    assert_eq!(stand::new_primary(&group, "db1"), "db3");
    assert_eq!(stand::report(&group)["is_loss_ruled_out"], true);
}

#[test]
#[ignore = "needs MariaDB: run it by hand"]
fn mariadb_that_skips_between_two_probes_is_in_doubt_and_its_promotion_says_so() {
    let lab = mariadb::up_semi_sync(LabSpec::default()).unwrap();
    let group = stand::group(&lab, &[]);
    let [db1, replica] = orders(&lab);
    let mut session = replica.session().unwrap();
    let skip = "DO SLEEP(0.1); SET GLOBAL sql_slave_skip_counter = 1; START SLAVE";
    sql(&db1, "INSERT INTO app.orders VALUES (1), (2)");
    session.sql(SOON, skip).unwrap();
    wait_doubt(&group, "skipped");
    stand::wait_problem(&group, "problem.rows_differ");
    group.expect("client", &["pause", "app1"]).unwrap();
    db1.kill_mysqld().unwrap();
    stand::wait("the failover", || {
        let said = stand::say(&group, "client", &["failover", "app1", "--to", "db2", "--yes"]);
        said.status.success()
    });
    let loss = stand::report(&group)["loss"].to_string();
    assert!(loss.contains("may have skipped a transaction"), "{loss}");
}
