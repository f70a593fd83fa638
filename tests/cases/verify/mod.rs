//! `conclave verify` on real servers.

mod course;
mod definitions;
mod doubt;
mod judgement;
mod keys;
mod planted;
mod results;
mod schema;

use std::collections::BTreeSet;

use conclave_lab::{Group, Host, Lab};
use serde_json::Value;

use super::stand::{self, SOON};

fn sql(server: &Host, statements: &str) {
    server.sql_within(SOON * 2, &format!("SET NAMES utf8mb4; {statements}")).unwrap();
}

fn is_mariadb(server: &Host) -> bool {
    server.sql_value("SELECT @@version").unwrap().contains("MariaDB")
}

/// Changes one replica alone.
fn drift(replica: &Host, statements: &str) {
    let set = |value| {
        if is_mariadb(replica) {
            "DO 0".into()
        } else {
            format!("SET GLOBAL super_read_only = {value}")
        }
    };
    sql(
        replica,
        &format!("SET sql_log_bin = 0, sql_mode = ''; {}; {statements}; {}", set("OFF"), set("ON")),
    );
}

/// Waits until each replica has the present transactions of db1.
fn level(lab: &Lab) {
    let db1 = lab.host("db1").unwrap();
    let (own, wait) = match is_mariadb(&db1) {
        true => ("gtid_binlog_pos", "MASTER_GTID_WAIT"),
        false => ("gtid_executed", "WAIT_FOR_EXECUTED_GTID_SET"),
    };
    let position = db1.sql_value(&format!("SELECT @@global.{own}")).unwrap();
    lab.servers()[1..].iter().for_each(|it| sql(it, &format!("DO {wait}('{position}')")));
}

/// The exit code and the report.
fn verify(group: &Group<'_>, options: &[&str]) -> (i32, Value) {
    let said = group.cli("client", &[&["verify", "app1", "-o", "json"], options].concat()).unwrap();
    (
        said.status.code().unwrap(),
        serde_json::from_slice(&said.stdout).unwrap_or_else(|_| panic!("{said:?}")),
    )
}

/// "server object code" for each entry of the lists with this name.
fn listed(report: &Value, list: &str) -> BTreeSet<String> {
    let of = |server: &Value| {
        let text = |it: &Value| it.as_str().unwrap().to_owned();
        let entry = |it: &Value| [&server["name"], &it["object"], &it["code"]].map(text).join(" ");
        server[list].as_array().unwrap().iter().map(entry).collect::<Vec<_>>()
    };
    report["servers"].as_array().unwrap().iter().flat_map(of).collect()
}

/// A pass without a rate limit that compares everything, and finds no difference.
fn clean(group: &Group<'_>) -> Value {
    let (code, report) = verify(group, &["--rate", "0"]);
    assert_eq!((code, listed(&report, "not_compared")), (0, BTreeSet::new()), "{report:#}");
    report
}

/// The numbers from 1 to `last`, as the column `n`.
fn numbers(last: u32) -> String {
    let digits = format!(
        "(SELECT {})",
        (0..10).map(|it| format!("{it} d")).collect::<Vec<_>>().join(" UNION SELECT ")
    );
    let places = 0..=last.ilog10();
    let sum: Vec<String> =
        places.clone().map(|it| format!("p{it}.d * {}", 10_u32.pow(it))).collect();
    let from: Vec<String> = places.map(|it| format!("{digits} p{it}")).collect();
    format!(
        "(SELECT {} n FROM {} HAVING n BETWEEN 1 AND {last} ORDER BY n) numbers",
        sum.join(" + "),
        from.join(", ")
    )
}
