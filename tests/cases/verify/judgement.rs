//! The differences that count against a server, and the report's help in deciding which server is right.

use std::collections::BTreeSet;

use conclave_lab::Group;
use serde_json::{Value, json};

use super::{SOON, drift, level, listed, numbers, sql, stand, verify};

fn said(group: &Group<'_>, command: &[&str]) -> String {
    let output = group.cli("client", command).unwrap();
    let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    println!("{text}");
    text.split_whitespace().collect::<Vec<_>>().join(" ")
}

fn set<const N: usize>(entries: [&str; N]) -> BTreeSet<String> {
    entries.map(String::from).into()
}

fn finding<'a>(report: &'a Value, server: usize, code: &str) -> &'a Value {
    let all = report["servers"][server]["differences"].as_array().unwrap();
    all.iter().find(|it| it["code"] == code).unwrap_or_else(|| panic!("no {code} in {report:#}"))
}

#[test]
fn other_definitions_and_a_dumps_rounding_count_against_no_server() {
    let lab = stand::lab();
    let group = stand::group(&lab, &["verify_exclude = ['shop.scratch_*']"]);
    let [db1, db2, db3] = ["db1", "db2", "db3"].map(|it| lab.host(it).unwrap());
    let person = "CREATE TABLE shop.person (id INT PRIMARY KEY, a VARCHAR(9) CHECK (a <> 'x'), name VARCHAR(19) AS (CONCAT(a, ' '))) CHARSET latin1";
    let visit = |time: &str| {
        format!(
            "CREATE TABLE shop.visit (id INT PRIMARY KEY, at TIMESTAMP NOT NULL DEFAULT '2000-01-01 {time}')"
        )
    };
    sql(&db1, &format!(
        "CREATE DATABASE shop; USE shop; {person}; SET time_zone = '+08:00'; {}; CREATE PROCEDURE chore () DO /* one */ 1;
         CREATE TABLE place (id INT PRIMARY KEY, latitude FLOAT, doc JSON);
         INSERT INTO place SELECT n, 52.520008 + n, JSON_OBJECT('price', 19.90) FROM {};
         CREATE TABLE scratch_1 (id INT PRIMARY KEY);
         CREATE TABLE orders (id INT PRIMARY KEY, item VARCHAR(9) CHARSET latin1, price DECIMAL(6, 2), at DATETIME, old INT);
         INSERT INTO orders SELECT n, 'é', n, '2027-01-01', n FROM {}",
        visit("08:00:00"), numbers(3000), numbers(50)
    ));
    level(&lab);
    drift(&db2, &format!(
        "USE shop; UPDATE place SET latitude = CONCAT(latitude), doc = CONCAT(doc); INSERT INTO scratch_1 VALUES (1);
         DROP TABLE person, visit; DROP PROCEDURE chore; SET NAMES utf8mb3, time_zone = '+00:00'; {person}; {};
         SET sql_mode = DEFAULT; CREATE PROCEDURE chore () DO 1",
        visit("00:00:00")
    ));
    let (code, report) = verify(&group, &[]);
    assert_eq!(
        (code, listed(&report, "not_compared")),
        (0, set(["db2 shop.place rounded"])),
        "{report:#}"
    );

    drift(&db2, "CREATE USER backup@localhost");
    drift(&db3, "ALTER TABLE shop.orders MODIFY id BIGINT, MODIFY item TEXT CHARSET utf8mb4, MODIFY price DECIMAL(9, 4),
        MODIFY at DATETIME(6), DROP old, ADD note INT, ADD KEY (note)");
    let (code, report) = verify(&group, &[]);
    let definitions = set(["db2 the accounts definition", "db3 shop.orders columns"]);
    assert_eq!((code, listed(&report, "differences")), (4, definitions), "{report:#}");
    assert_eq!(report["servers"][1]["not_compared"][0]["keys"], json!(["old"]), "{report:#}");
    assert!(!said(&group, &["verify", "app1", "--show"]).contains("rejoin"));
    assert!(said(&group, &["status"]).contains("note.definitions_differ"));
    group.wait_healthy(SOON).unwrap();
    let plan = said(&group, &["rejoin", "app1", "db2", "--discard-all", "--dry-run"]);
    assert!(plan.contains("only this server has (account backup@localhost)"), "{plan}");
    group.expect("client", &["switchover", "app1", "--to", "db3", "--dry-run"]).unwrap();

    // db2 is compared on the column that db3 lacks.
    drift(&db2, "UPDATE shop.orders SET old = 0 WHERE id = 7");
    drift(&db3, "UPDATE shop.orders SET item = 'e' WHERE id = 8");
    let (_, report) = verify(&group, &["--table", "shop.orders"]);
    let changed =
        |key: &str, column: &str| json!([{"key": key, "holder": "both", "columns": [column]}]);
    assert_eq!(finding(&report, 0, "rows")["details"], changed("id = 7", "old"));
    assert_eq!(finding(&report, 1, "rows")["details"], changed("id = 8", "item"));
}

#[test]
fn report_counts_each_sides_rows_and_advises_no_rebuild_if_the_replicas_agree() {
    let lab = stand::lab();
    let group = stand::group(&lab, &[]);
    let [db1, db2] = ["db1", "db2"].map(|it| lab.host(it).unwrap());
    let insert = |rest: &str| {
        format!("INSERT INTO app.orders SELECT n, 'paid' FROM {} {rest}", numbers(9000))
    };
    sql(&db1, &format!("CREATE TABLE app.orders (id INT PRIMARY KEY, item TEXT); {}", insert("")));
    level(&lab);
    sql(&db1, "SET sql_log_bin = 0; DELETE FROM app.orders WHERE id > 1000");
    let text = said(&group, &["verify", "app1"]);
    assert!(
        text.contains("the replicas agree against db1 in app.orders")
            && text.contains("8000 only on db3")
            && !text.contains("--discard-all"),
        "{text}"
    );
    let status = said(&group, &["status"]);
    assert!(
        status.contains("agree against the primary db1") && !status.contains("--discard-all"),
        "{status}"
    );
    group.expect("client", &["switchover", "app1", "--to", "db2", "--dry-run"]).unwrap();
    let plan = said(&group, &["rejoin", "app1", "db2", "--discard-all", "--dry-run"]);
    assert!(plan.contains("8000 row(s) that only this server has (id = 1001;"), "{plan}");

    sql(&db1, &format!("SET sql_log_bin = 0; {}", insert("WHERE n > 1000")));
    assert_eq!(verify(&group, &["--table", "app.orders"]).0, 0);
    group.wait_healthy(SOON).unwrap();

    drift(
        &db2,
        "USE app; DELETE FROM orders WHERE id % 3 = 0; UPDATE orders SET item = NULL WHERE id % 3 = 1; INSERT INTO orders VALUES (9999, '')",
    );
    let (_, report) = verify(&group, &[]);
    let rows = finding(&report, 0, "rows");
    let counts =
        ["only_on_primary", "only_on_replica", "changed"].map(|it| rows[it].as_u64().unwrap());
    assert_eq!((counts, &rows["replicas_agree"]), ([3000, 1, 3000], &json!(false)), "{rows:#}");
    assert!(rows["keys"].to_string().contains("id = 9999"), "{rows:#}");
    said(&group, &["verify", "app1", "--show"]);
}

#[test]
fn manuals_repair_with_pt_table_sync_makes_the_rows_equal() {
    let lab = stand::lab();
    let group = stand::group(&lab, &[]);
    let [db1, db2] = ["db1", "db2"].map(|it| lab.host(it).unwrap());
    sql(&db1, &format!(
        "CREATE DATABASE shop; CREATE TABLE shop.orders (id INT PRIMARY KEY, item TEXT, price INT);
         INSERT INTO shop.orders SELECT n, 'paid', 1 FROM {}; CREATE USER dba; GRANT SELECT ON shop.* TO dba",
        numbers(99)
    ));
    level(&lab);
    drift(
        &db2,
        "DELETE FROM shop.orders WHERE id = 7; UPDATE shop.orders SET item = '', price = 2 WHERE id = 8",
    );
    let manual = include_str!("../../../docs/operating/verify.md");
    let example = manual.split("```").find_map(|it| it.strip_prefix("text")).unwrap();
    let report = said(&group, &["verify", "app1"]);
    assert!(example.lines().all(|it| report.contains(it.trim())), "{report}");

    let command = manual.lines().find_map(|it| it.strip_suffix(" >repair.sql")).unwrap();
    let printed = db1
        .run_within(SOON, "sh", &["-c", &format!("{command} --user dba --no-version-check")], b"")
        .unwrap();
    let statements = String::from_utf8_lossy(&printed.stdout);
    assert_eq!(statements.lines().count(), 2, "{printed:?}");
    group.expect("client", &["drain", "app1", "db2"]).unwrap();
    sql(
        &db2,
        &format!(
            "SET GLOBAL read_only = OFF; SET sql_log_bin = 0; {statements} SET GLOBAL super_read_only = ON"
        ),
    );
    group.expect("client", &["undrain", "app1", "db2"]).unwrap();
    assert_eq!(verify(&group, &["--table", "shop.orders"]).0, 0);
    group.wait_healthy(SOON).unwrap();
}
