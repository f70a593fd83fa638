//! The effect of a pass on status and on failovers, and the objects that it leaves out.

use std::collections::BTreeSet;

use conclave_lab::healing;
use serde_json::Value;

use super::{SOON, clean, drift, level, listed, numbers, sql, stand, verify};

const ORDERS: &str = "CREATE TABLE app.orders (id INT PRIMARY KEY, item TEXT)";

fn has(cluster: &Value, list: &str, code: &str) -> bool {
    cluster[list].as_array().is_some_and(|all| all.iter().any(|it| it["code"] == code))
}

#[test]
fn replica_that_has_skipped_a_transaction_is_not_promoted_and_its_rebuild_ends_the_doubt() {
    let (lab, _systemds) = healing::lab(&stand::spec()).unwrap();
    let group = healing::group(&lab, stand::spec(), &[]).unwrap();
    let [db1, db2, db3] = ["db1", "db2", "db3"].map(|it| lab.host(it).unwrap());
    sql(&db1, ORDERS);
    level(&lab);
    sql(&db2, "STOP REPLICA");
    let uuid = "12121212-1212-1212-1212-121212121212";
    let gtid = format!("{uuid}:1");
    sql(
        &db1,
        &format!(
            "SET gtid_next = '{gtid}'; INSERT INTO app.orders VALUES (1, 'paid'), (2, 'paid')"
        ),
    );
    sql(
        &db2,
        &format!(
            "SET gtid_next = '{gtid}'; BEGIN; COMMIT; SET gtid_next = AUTOMATIC; START REPLICA"
        ),
    );
    // A pass leaves out a replica whose receiver was still connecting at the last probe.
    sql(&db1, &format!("SET gtid_next = '{uuid}:2'; BEGIN; COMMIT"));
    let both = format!("{uuid}:1-2");
    let has_both = |it: &Value| it["executed"].as_str().is_some_and(|set| set.contains(&both));
    let is_level = |it: &Value| it["servers"].as_array().unwrap().iter().all(has_both);
    group.wait_cluster("a probe of the running replica", SOON, is_level).unwrap();
    assert!(has(&healing::wait_protected(&group).unwrap(), "notes", "note.never_verified"));

    let said = group.cli("client", &["verify", "app1"]).unwrap();
    let text = String::from_utf8_lossy(&said.stdout);
    println!("{}{text}", String::from_utf8_lossy(&said.stderr));
    assert!(
        said.status.code() == Some(4)
            && text.contains("app.orders: rows differ: 2 only on db1\n      id = 1: only on db1")
            && !text.contains("paid")
    );
    println!("{}", String::from_utf8_lossy(&group.cli("client", &["status"]).unwrap().stdout));
    let cluster = stand::wait_problem(&group, "problem.rows_differ");
    assert!(
        cluster["forecasts"][0]["to"] == "db3" && !has(&cluster, "notes", "note.never_verified"),
        "{cluster:#}"
    );
    let refused = group.cli("client", &["switchover", "app1", "--to", "db2", "--yes"]).unwrap();
    assert!(String::from_utf8_lossy(&refused.stdout).contains("its rows differ"), "{refused:?}");

    drift(&db3, "DELETE FROM app.orders WHERE id = 1");
    assert_eq!(verify(&group, &["--server", "db3", "--table", "app.orders"]).0, 4);
    println!("{}", String::from_utf8_lossy(&group.cli("client", &["status"]).unwrap().stdout));
    let is_refused = |it: &Value| {
        let forecast = &it["forecasts"][0];
        forecast["to"].is_null() && forecast.to_string().contains("its rows differ")
    };
    group.wait_cluster("the forecast of a refusal", SOON, is_refused).unwrap();
    drift(&db3, "INSERT INTO app.orders VALUES (1, 'paid')");
    assert_eq!(verify(&group, &["--table", "app.orders", "--server", "db3"]).0, 0);

    let writer = stand::slow_writer(&lab);
    db1.systemctl(&["kill", "--signal=KILL", "mysql"]).unwrap();
    assert_eq!(stand::new_primary(&group, "db1"), "db3");
    // The managers refuse to rebuild db2 until they have confirmed db1 as an acker.
    let is_back = |it: &Value| {
        stand::problems(it) == ["problem.rows_differ"] && it["protection"]["level"] == "full"
    };
    group.wait_cluster("db1's return", SOON * 2, is_back).unwrap();
    group.expect("m1", &["rejoin", "app1", "db2", "--discard-all", "--yes"]).unwrap();
    healing::wait_protected(&group).unwrap();
    clean(&group);
    println!("{}", group.expect("client", &["status"]).unwrap());
    let cluster = group.cluster().unwrap();
    assert!(
        cluster["servers"]
            .as_array()
            .unwrap()
            .iter()
            .all(|it| it["last_pass"]["result"] == "equal"),
        "{cluster:#}"
    );
    stand::nothing_lost(&lab, writer, "db3");
    healing::wait_healed(&lab, &group).unwrap();
}

#[test]
fn filters_and_delays_are_no_differences_and_an_unread_table_is_never_equal() {
    let lab = stand::lab();
    let group = stand::group(&lab, &[]);
    let [db1, db2, db3] = ["db1", "db2", "db3"].map(|it| lab.host(it).unwrap());
    let refusal = |options: &[&str]| {
        let said = group.cli("client", &[&["verify", "app1"], options].concat()).unwrap();
        let text = String::from_utf8_lossy(&[said.stdout, said.stderr].concat())
            .split_whitespace()
            .collect::<Vec<_>>()
            .join(" ");
        (said.status.code().unwrap(), text)
    };
    for (options, code, words) in [
        (&["--table", "app.typo"][..], 1, "no table app.typo"),
        (&["--table", "orders"], 2, "SCHEMA.orders"),
        (&["--server", "db1"], 1, "is the primary"),
        (&["--server", "db9"], 1, "has no server db9"),
        (&["--cancel"], 1, "no pass"),
    ] {
        let said = refusal(options);
        assert!(said.0 == code && said.1.contains(words), "{said:?}");
    }

    let account = "conclave@'10.77.%'";
    drift(&db2, &format!("REVOKE TRIGGER ON *.* FROM {account}"));
    let said = refusal(&["--schema", "app"]);
    assert!(
        said.0 == 5
            && said.1.contains("db2: not compared")
            && said.1.contains("conclave grants --verify"),
        "{said:?}"
    );
    drift(
        &db2,
        &group
            .expect("client", &["grants", "--verify", "--host", "10.77.%"])
            .unwrap()
            .replace(';', ""),
    );

    for server in lab.servers() {
        let own = "CREATE USER monitor IDENTIFIED BY 'monitor-pw'";
        if server.name() == "db1" {
            sql(&server, &format!("SET sql_log_bin = 0; {own}"))
        } else {
            drift(&server, own)
        }
    }
    let (code, report) = verify(&group, &["--server", "db2"]);
    assert_eq!(
        (code, listed(&report, "not_compared")),
        (0, ["db2 the accounts salted".to_owned()].into()),
        "{report:#}"
    );
    sql(&db1, "DROP USER monitor");

    sql(&db1, &format!("{ORDERS}; CREATE TABLE app.log (v INT)"));
    level(&lab);
    sql(
        &db2,
        "STOP REPLICA SQL_THREAD; CHANGE REPLICATION FILTER REPLICATE_WILD_IGNORE_TABLE = ('app.ord%'); START REPLICA SQL_THREAD",
    );
    stand::delay(&db3, 3600);
    sql(&db1, "INSERT INTO app.orders VALUES (1, 'paid')");
    stand::wait("the managers to see the filter", || {
        group.cluster().unwrap().to_string().contains(r#"["filtered"]"#)
    });
    let (code, report) = verify(&group, &[]);
    let omitted =
        BTreeSet::from(["db2 app.orders filtered", "db3 app.orders delayed"].map(String::from));
    assert_eq!((code, listed(&report, "not_compared")), (0, omitted), "{report:#}");
    stand::delay(&db3, 0);

    sql(&db1, "CREATE TABLE app.damaged (id INT PRIMARY KEY)");
    level(&lab);
    drift(&db3, "ALTER TABLE app.damaged DISCARD TABLESPACE");
    for server in [&db2, &db3] {
        drift(server, &format!("INSERT INTO app.log SELECT n FROM {}", numbers(9)));
    }
    let (code, report) = verify(&group, &["--server", "db3", "--table", "app.damaged"]);
    assert_eq!(
        (code, listed(&report, "not_compared")),
        (5, ["db3 app.damaged error".to_owned()].into()),
        "{report:#}"
    );
    assert_eq!(listed(&verify(&group, &["--table", "app.log"]).1, "differences").len(), 2);

    sql(&db1, "CREATE TABLE app.hollow (id INT PRIMARY KEY) ENGINE = BLACKHOLE");
    let (code, report) = verify(&group, &["--server", "db3", "--table", "app.hollow"]);
    let omitted = ["db3 app.hollow engine".to_owned()].into();
    assert_eq!((code, listed(&report, "not_compared")), (0, omitted), "{report:#}");
}

#[test]
fn pass_over_a_memory_table_of_a_restarted_replica_writes_no_binlog() {
    let lab = stand::lab();
    let group = stand::group(&lab, &[]);
    let [db1, db2] = ["db1", "db2"].map(|it| lab.host(it).unwrap());
    sql(&db1, "CREATE TABLE app.scratch (id INT PRIMARY KEY) ENGINE = MEMORY");
    level(&lab);
    db2.kill_mysqld().unwrap();
    db2.start_mysqld().unwrap();
    stand::wait("a pass over db2", || {
        let said = group.cli("client", &["verify", "app1", "--server", "db2"]).unwrap();
        said.status.success()
    });
    assert_eq!(db2.sql_value("SELECT LOCATE(@@server_uuid, @@gtid_executed)").unwrap(), "0");
}
