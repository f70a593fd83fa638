//! The times, comments and modes in definitions, the time zones, and the history of system-versioned tables.

use std::collections::BTreeSet;

use conclave_lab::{Lab, LabSpec, mariadb};

use super::{clean, drift, is_mariadb, level, listed, sql, stand, verify};

const OBJECTS: &str = "CREATE DATABASE shop; USE shop;
    CREATE TABLE offers (id INT PRIMARY KEY, ends TIMESTAMP(1) NOT NULL DEFAULT '2030-01-01 00:00:00.5');
    CREATE TABLE gone LIKE offers; CREATE TABLE notes (id INT PRIMARY KEY COMMENT 'one'); CREATE TABLE tags (id INT) COMMENT 'one';
    CREATE EVENT billing ON SCHEDULE EVERY 1 DAY STARTS '2035-01-01 01:00:00' DO DO 1;
    CREATE EVENT hourly ON SCHEDULE EVERY 1 HOUR ENDS '2036-01-01' DO DO 1;
    CREATE EVENT once ON SCHEDULE AT NOW() + INTERVAL 1 YEAR DO DO 1;
    CREATE PROCEDURE chore () DO 1; CREATE TRIGGER audit BEFORE INSERT ON notes FOR EACH ROW SET @n = 1;
    SET time_zone = '-03:00'; CREATE TABLE visits (at TIMESTAMP NULL DEFAULT '2030-01-01 00:00:00');
    CREATE EVENT zoned ON SCHEDULE EVERY 1 DAY DO DO 1;
    INSERT INTO mysql.time_zone VALUES (9001, 'N'); INSERT INTO mysql.time_zone_name VALUES ('Test/Zone', 9001);
    INSERT INTO mysql.time_zone_transition VALUES (9001, 1000, 0); INSERT INTO mysql.time_zone_transition_type VALUES (9001, 0, 3600, 0, 'T')";

/// A change of db2, and its finding.
const CHANGES: [(&str, &str); 9] = [
    ("ALTER TABLE offers ALTER ends SET DEFAULT '2020-01-01 00:00:00.5'", "shop.offers definition"),
    ("DROP TABLE gone", "shop.gone missing"),
    ("ALTER TABLE notes MODIFY id INT COMMENT 'two'", "shop.notes definition"),
    ("ALTER TABLE tags COMMENT 'two'", "shop.tags definition"),
    (
        "ALTER EVENT billing ON SCHEDULE EVERY 1 DAY STARTS '2036-01-01'",
        "event shop.billing definition",
    ),
    ("ALTER EVENT once ON SCHEDULE AT '2036-01-01'", "event shop.once definition"),
    ("DROP PROCEDURE chore; CREATE PROCEDURE chore () DO 1", "routine shop.chore definition"),
    (
        "UPDATE mysql.time_zone_transition SET Transition_time = 2000 WHERE Time_zone_id = 9001",
        "mysql.time_zone definition",
    ),
    (
        "SET time_zone = '+01:00'; ALTER TABLE visits MODIFY at TIMESTAMP NULL DEFAULT '2030-01-01 00:00:00'",
        "shop.visits definition",
    ),
];

/// Each kind of period, in each format of the binlog.
fn history() -> Vec<(String, String)> {
    let period = |kind| {
        format!(", a {kind} AS ROW START, z {kind} AS ROW END, PERIOD FOR SYSTEM_TIME (a, z)")
    };
    let periods = [String::new(), period("TIMESTAMP(6)"), period("BIGINT UNSIGNED")];
    let table = |format: &str, (at, period): (usize, &String)| {
        let name = format!("shop.{}_{at}", format.to_lowercase());
        let statements = format!(
            "SET binlog_format = {format}; CREATE TABLE {name} (id INT PRIMARY KEY, v INT{period}) WITH SYSTEM VERSIONING;
             INSERT INTO {name} (id, v) VALUES (1, 1), (2, 2), (3, 3); UPDATE {name} SET v = v + 1; DELETE FROM {name} WHERE id = 2;
             BEGIN; UPDATE {name} SET v = 7; UPDATE {name} SET v = 8; COMMIT; REPLACE INTO {name} (id, v) VALUES (3, 9);
             INSERT INTO {name} (id, v) VALUES (1, 0) ON DUPLICATE KEY UPDATE v = 5; UPDATE {name} SET id = 4 WHERE id = 3"
        );
        (name, statements)
    };
    let of = |format| periods.iter().enumerate().map(move |it| table(format, it));
    of("ROW").chain(of("MIXED")).collect()
}

fn play(lab: &Lab) {
    let [db1, db2, db3] = ["db1", "db2", "db3"].map(|it| lab.host(it).unwrap());
    let group = stand::group(lab, &[]);
    let versioned = if is_mariadb(&db1) { history() } else { Vec::new() };
    // Each host has its own mounts.
    let moved =
        db3.run("mount", &["--bind", "/usr/share/zoneinfo/Asia/Tokyo", "/etc/localtime"], b"");
    assert!(moved.unwrap().status.success());
    db3.kill_mysqld().unwrap();
    db3.start_mysqld().unwrap();
    assert_eq!(db3.sql_value("SELECT @@system_time_zone").unwrap(), "JST");
    stand::wait("db3 to replicate", || db3.sql("START REPLICA").is_ok());
    sql(&db2, "SET GLOBAL time_zone = '+05:00'");
    sql(&db1, OBJECTS);
    versioned.iter().for_each(|it| sql(&db1, &it.1));
    level(lab);
    let report = clean(&group);
    assert!(report["not_compared"].to_string().contains("AUTO_INCREMENT"), "{report:#}");

    let mut planted = BTreeSet::new();
    for (change, found) in CHANGES {
        drift(&db2, &format!("USE shop; {change}"));
        planted.insert(format!("db2 {found}"));
    }
    for (table, _) in &versioned {
        drift(&db3, &format!("DELETE HISTORY FROM {table}"));
        planted.insert(format!("db3 {table} rows"));
    }
    let (code, report) = verify(&group, &["--rate", "0"]);
    assert_eq!((code, listed(&report, "differences")), (4, planted), "{report:#}");
    assert_eq!(listed(&report, "not_compared"), BTreeSet::new());
}

#[test]
fn other_times_comments_modes_and_time_zones_are_found() {
    play(&stand::lab());
}

#[test]
#[ignore = "needs MariaDB: run it by hand"]
fn other_history_times_comments_modes_and_time_zones_are_found_on_mariadb() {
    play(&mariadb::up_semi_sync(LabSpec::default()).unwrap());
}
