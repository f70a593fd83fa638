//! A pass beside a lost leader, a lagging replica, DDL statements, a switchover and a failover.

use conclave_lab::Group;
use serde_json::Value;

use super::{SOON, drift, level, listed, numbers, sql, stand, verify};

const ROWS: u32 = 60_000;

fn wait_pass(group: &Group<'_>, what: &str, is_so: impl Fn(&Value) -> bool) -> Value {
    group.wait_cluster(what, SOON, |it| is_so(&it["verify"])).unwrap()["verify"].clone()
}

fn rows(pass: &Value) -> u64 {
    pass["rows"].as_u64().unwrap_or(0)
}

/// Begins a slow pass. The end of the command does not end it.
fn begin(group: &Group<'_>) -> Value {
    let _command =
        group.start_cli("m1", &["verify", "app1", "--schema", "shop", "--rate", "1"]).unwrap();
    wait_pass(group, "the first rows", |it| rows(it) > 0)
}

#[test]
fn pass_goes_on_under_a_new_leader_and_a_new_primary_and_gives_way_to_lag_and_ddl_and_a_failover() {
    let lab = stand::lab();
    let mut group = stand::group(&lab, &[]);
    let [db1, db2, db3] = ["db1", "db2", "db3"].map(|it| lab.host(it).unwrap());
    sql(&db1, &format!(
        "CREATE DATABASE shop; CREATE TABLE shop.orders (id INT PRIMARY KEY, item VARCHAR(999));
         INSERT INTO shop.orders SELECT n, REPEAT('x', 900) FROM {}; ANALYZE TABLE shop.orders; CREATE TABLE shop.stock (id INT PRIMARY KEY)",
        numbers(ROWS)
    ));
    level(&lab);
    drift(&db3, &format!("UPDATE shop.orders SET item = '' WHERE id IN (1, {ROWS})"));
    let mut writer = stand::slow_writer(&lab);
    let first = begin(&group);
    assert!(first["left_s"].as_u64() > Some(10), "{first}");

    let leader = group.leader().unwrap().unwrap();
    group.kill(&leader).unwrap();
    let next = wait_pass(&group, "the next leader's progress", |it| rows(it) > rows(&first));
    assert_eq!(next["began_wall_ms"], first["began_wall_ms"]);
    group.start(&leader).unwrap();

    let held = stand::hold(&db2, "app.t");
    let paused = wait_pass(&group, "the wait for db2", |it| it["waits_for"] == "db2 lags");
    drop(held);
    wait_pass(&group, "the end of the wait", |it| rows(it) > rows(&paused));

    stand::wait_fit(&group, "db2");
    group.expect("client", &["switchover", "app1", "--to", "db2", "--yes"]).unwrap();
    let (code, report) = verify(&group, &["--schema", "shop", "--rate", "0"]);
    assert_eq!(
        (code, &report["primary"], &report["progress"]["began_wall_ms"]),
        (4, &"db2".into(), &first["began_wall_ms"]),
        "{report:#}"
    );
    assert_eq!(listed(&report, "differences"), ["db3 shop.orders rows".to_owned()].into());
    assert_eq!(
        report["servers"][1]["differences"][0]["keys"],
        serde_json::json!(["id = 1", format!("id = {ROWS}")])
    );
    drift(&db3, &format!("UPDATE shop.orders SET item = REPEAT('x', 900) WHERE id IN (1, {ROWS})"));

    // Each statement fails if it waits for more than a second.
    begin(&group);
    for statement in [
        "ALTER TABLE shop.orders ADD note INT",
        "ALTER TABLE shop.orders RENAME COLUMN item TO article",
        "RENAME TABLE shop.stock TO shop.archive",
        "CREATE TABLE shop.returns (id INT PRIMARY KEY)",
    ] {
        sql(&db2, &format!("SET lock_wait_timeout = 1; {statement}"));
    }
    let (code, report) = verify(&group, &["--schema", "shop", "--rate", "0"]);
    assert_eq!((code, &report["progress"]["done_tables"]), (0, &3.into()), "{report:#}");
    group.wait_healthy(SOON).unwrap();

    // A differing table takes the name of one that the pass has done.
    drift(&db3, "INSERT INTO shop.returns VALUES (1)");
    begin(&group);
    sql(&db2, "USE shop; RENAME TABLE archive TO spare, returns TO archive, spare TO returns");
    let (_, report) = verify(&group, &["--schema", "shop", "--rate", "0"]);
    assert_eq!(listed(&report, "differences"), ["db3 shop.archive rows".to_owned()].into());
    drift(&db3, "DELETE FROM shop.archive");

    // The pass neither waits for a locked row nor sees its uncommitted change.
    let mut open = db2.session().unwrap();
    open.sql(SOON, "BEGIN; INSERT INTO shop.archive VALUES (7)").unwrap();
    assert_eq!(verify(&group, &["--table", "shop.archive"]).0, 0);
    drop(open);
    group.wait_healthy(SOON).unwrap();

    begin(&group);
    assert_eq!(verify(&group, &["--cancel"]).1["result"], "stopped");
    begin(&group);
    db2.kill_mysqld().unwrap();
    let primary = stand::new_primary(&group, "db2");
    stand::writes_again(&mut writer, stand::now());
    let (code, report) = verify(&group, &["--schema", "shop", "--rate", "0"]);
    assert_eq!((code, listed(&report, "differences").len()), (5, 0), "{report:#}");
    stand::nothing_lost(&lab, writer, &primary);
}

#[test]
fn stopped_applier_a_new_partition_and_a_cancellation_cost_at_most_one_table() {
    let lab = stand::lab();
    let group = stand::group(&lab, &[]);
    let [db1, db2, db3] = ["db1", "db2", "db3"].map(|it| lab.host(it).unwrap());
    sql(&db1, &format!(
        "CREATE DATABASE shop; USE shop; CREATE TABLE a (id INT PRIMARY KEY); INSERT INTO a VALUES (1);
         CREATE TABLE orders (id INT PRIMARY KEY, item VARCHAR(999)) PARTITION BY RANGE (id) (PARTITION p0 VALUES LESS THAN (100000));
         INSERT INTO orders SELECT n, REPEAT('x', 900) FROM {}; ANALYZE TABLE orders",
        numbers(ROWS)
    ));
    level(&lab);
    drift(&db2, "DELETE FROM shop.a");
    let begin = || {
        let _command = group.start_cli("m1", &["verify", "app1", "--rate", "1"]).unwrap();
        wait_pass(&group, "the large table", |it| it["at"] == "shop.orders" && rows(it) > 1)
    };
    begin();
    stand::wait_problem(&group, "problem.rows_differ");
    assert!(verify(&group, &["--cancel"]).1["error"].is_string());
    assert_eq!(begin()["done_tables"], 0, "the table with the oldest result comes first");

    drift(&db2, "INSERT INTO shop.a VALUES (1)");
    assert_eq!(verify(&group, &["--table", "shop.a"]).0, 0);
    let cluster = group.cluster().unwrap();
    assert!(stand::problems(&cluster).is_empty() && cluster["verify"].is_object(), "{cluster:#}");

    sql(&db1, "ALTER TABLE shop.orders ADD PARTITION (PARTITION p1 VALUES LESS THAN (200000))");
    level(&lab);
    sql(&db3, "STOP REPLICA SQL_THREAD");
    let is_absent = || verify(&group, &["--show"]).1["servers"][1]["absence"].is_string();
    stand::wait("the pass to go on without db3", is_absent);
    let without = wait_pass(&group, "the pass", Value::is_object);
    wait_pass(&group, "further rows of db2", |it| rows(it) > rows(&without));
    wait_pass(&group, "the end of db2's tables", |it| {
        it["waits_for"].is_string() && it["at"].is_null()
    });
    sql(&db3, "START REPLICA SQL_THREAD");
    stand::wait("db3's return", || !is_absent());
    let (code, report) = verify(&group, &["--rate", "0"]);
    // The large table was read once with db2, and once more for db3.
    let passes = rows(&report["progress"]) / u64::from(ROWS);
    assert_eq!((code, &report["result"], passes), (0, &"equal".into(), 2), "{report:#}");
}

#[test]
fn table_that_takes_a_done_name_during_the_second_sweep_is_compared() {
    let lab = stand::lab();
    let group = stand::group(&lab, &[]);
    let [db1, db2] = ["db1", "db2"].map(|it| lab.host(it).unwrap());
    sql(&db1, &format!(
        "CREATE DATABASE shop; CREATE TABLE shop.orders (id INT PRIMARY KEY, item VARCHAR(999));
         INSERT INTO shop.orders SELECT n, REPEAT('x', 900) FROM {}; ANALYZE TABLE shop.orders;
         CREATE TABLE app.later LIKE shop.orders; INSERT INTO app.later SELECT * FROM shop.orders; CREATE TABLE app.odd (id INT)",
        numbers(9000)
    ));
    level(&lab);
    drift(&db2, "INSERT INTO app.odd VALUES (1)");
    begin(&group);
    sql(&db1, "RENAME TABLE app.later TO shop.later");
    wait_pass(&group, "the second sweep", |it| it["at"] == "shop.later");
    sql(&db1, "RENAME TABLE app.odd TO shop.odd");
    let (_, report) = verify(&group, &["--schema", "shop", "--rate", "0"]);
    assert_eq!(listed(&report, "differences"), ["db2 shop.odd rows".to_owned()].into());
}
