//! Each variable and bundled plugin of a real server has a verdict in the tables of this folder (docs/testing.md).

use std::collections::BTreeSet;

use conclave_core::{
    decide::rules::{server::check::TABLE, status::note},
    model::Family,
};
use conclave_lab::{
    Lab, LabSpec, mariadb,
    mysql5::{self, Five},
};

fn one_server() -> LabSpec {
    LabSpec { servers: 1, managers: 0, performance_schema: true, ..LabSpec::default() }
}

/// The names in a table. Each name must have one verdict, and a verdict may name only a check that exists.
fn names(table: &str) -> BTreeSet<&str> {
    let mut all = BTreeSet::new();
    for block in table.split("\n\n") {
        let (head, names) = block.split_once('\n').unwrap();
        let (verdict, _reason) = head.split_once(": ").unwrap();
        let is_known = match verdict.strip_prefix("check ") {
            Some(code) => {
                TABLE.iter().any(|it| it.code == code)
                    || conclave::api::catalogue::find(code).is_some()
            }
            None => ["harmless", "handled", "limit"].contains(&verdict),
        };
        assert!(is_known, "{head}");
        for name in names.split_whitespace() {
            assert!(all.insert(name), "{name} has two verdicts");
        }
    }
    all
}

fn has_verdicts(lab: &Lab) {
    let server = lab.host("db1").unwrap();
    let version = server.sql_value("SELECT @@version").unwrap();
    let numbers: Vec<u32> = version.split('.').map_while(|it| it.parse().ok()).collect();
    let family = if version.contains("MariaDB") { Family::MariaDb } else { Family::Mysql };
    assert!(
        (numbers[0], numbers[1]) <= note::newest_reviewed(family),
        "review {version}, and raise that release"
    );
    let (variables, plugins) =
        (names(include_str!("variables.txt")), names(include_str!("plugins.txt")));
    let rows =
        ["GLOBAL", "SESSION"].map(|scope| server.sql(&format!("SHOW {scope} VARIABLES")).unwrap());
    let mut missing: BTreeSet<String> =
        rows.concat().iter().map(|row| row[0].to_lowercase()).collect();
    assert!(missing.contains("sync_binlog"), "{missing:?}");
    missing.retain(|it| !variables.contains(it.as_str()));
    // The lab's MySQL 5.6 comes without a folder of plugins.
    let files = std::fs::read_dir(server.sql_value("SELECT @@plugin_dir").unwrap());
    assert!(files.is_ok() || version.starts_with("5.6."), "{files:?}");
    let files = files
        .into_iter()
        .flatten()
        .map(|it| it.unwrap().file_name().to_string_lossy().to_lowercase());
    missing
        .extend(files.filter(|it| it.strip_suffix(".so").is_some_and(|it| !plugins.contains(it))));
    assert!(
        missing.is_empty(),
        "read the manual on these names, and give each a verdict: {missing:?}"
    );
}

#[test]
fn each_setting_of_mysql_has_a_verdict() {
    assert!(names(include_str!("channel-options.txt")).contains("source_delay"));
    has_verdicts(&Lab::up(one_server()).unwrap());
}

#[test]
#[ignore = "needs MariaDB: run it by hand"]
fn each_setting_of_mariadb_has_a_verdict() {
    has_verdicts(&mariadb::up(one_server()).unwrap());
}

#[test]
#[ignore = "needs MySQL 5: run it by hand"]
fn each_setting_of_five_six_and_five_seven_has_a_verdict() {
    for five in [Five::Six, Five::Seven] {
        has_verdicts(&mysql5::up_replicated(five, one_server()).unwrap());
    }
}
