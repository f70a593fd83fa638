//! Tables without a unique key.

use super::{drift, level, listed, numbers, sql, stand, verify};

/// Each has 100,000 rows.
const PARTS: u32 = 12;

#[test]
fn table_without_a_unique_key_gets_a_verdict_and_its_long_read_gives_way_to_ddl() {
    let lab = stand::lab();
    let group = stand::group(&lab, &[]);
    let [db1, db2] = ["db1", "db2"].map(|it| lab.host(it).unwrap());
    sql(&db1, &format!(
        "CREATE DATABASE shop; USE shop; CREATE TABLE log (n INT, at DATETIME(6), KEY (at));
         INSERT INTO log SELECT n, IF(n % 3, '2026-01-01' + INTERVAL n DIV 5 SECOND, NULL) FROM {};
         CREATE TABLE pages (n INT, url TEXT, KEY (url(20))); INSERT INTO pages SELECT n, n FROM log",
        numbers(9000)
    ));
    level(&lab);
    drift(&db2, "USE shop; DELETE FROM log WHERE n IN (3, 77); DELETE FROM pages WHERE n = 77");
    sql(
        &db1,
        "SET GLOBAL event_scheduler = ON; CREATE EVENT app.fill ON SCHEDULE EVERY 1 SECOND DO INSERT INTO shop.log VALUES (0, NOW(6))",
    );
    let (_, report) = verify(&group, &["--schema", "shop", "--rate", "0"]);
    let found = ["db2 shop.log rows", "db2 shop.pages rows"].map(String::from).into();
    assert_eq!(
        (listed(&report, "differences"), listed(&report, "not_compared").len()),
        (found, 0),
        "{report:#}"
    );
    assert_eq!(
        report["servers"][0]["differences"][0]["keys"],
        serde_json::json!(["at = '2026-01-01 00:00:15.000000'", "at = NULL"])
    );

    // No statement of 0.8 s can read the rows of the one state.
    sql(
        &db1,
        "DROP EVENT app.fill; CREATE TABLE app.states (n INT, state INT NOT NULL, KEY (state))",
    );
    level(&lab);
    for (part, server) in
        (0..PARTS).flat_map(|part| lab.servers().into_iter().take(2).map(move |it| (part, it)))
    {
        let insert = format!(
            "INSERT INTO app.states SELECT {part} * 100000 + n, 1 FROM {}",
            numbers(99_999)
        );
        match server.name() == "db1" {
            true => sql(&server, &format!("SET sql_log_bin = 0; {insert}")),
            false => drift(&server, &insert),
        }
    }
    drift(&db2, "DELETE FROM app.states WHERE n = 77");
    let options = ["--table", "app.states", "--server", "db2", "--rate", "0"];
    let _command = group.start_cli("m1", &[&["verify", "app1"], &options[..]].concat()).unwrap();
    let long_reads =
        "SELECT COUNT(*) FROM information_schema.processlist WHERE info LIKE 'SELECT CAST(CONV(%'";
    stand::wait("the long read", || db1.sql_value(long_reads).unwrap() != "0");
    sql(&db1, "SET lock_wait_timeout = 1; ALTER TABLE app.states COMMENT 'changed'");
    let (_, report) = verify(&group, &options);
    assert_eq!(
        listed(&report, "differences"),
        ["db2 app.states rows".to_owned()].into(),
        "{report:#}"
    );
}
