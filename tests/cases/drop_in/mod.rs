//! Sites as MHA's users have them, with one process and with a group of three managers.

mod alone;
mod group;

use std::{
    fs,
    path::{Path, PathBuf},
};

use conclave_lab::{Host, Lab};

use super::{names, stand};

fn hosts<const N: usize>(lab: &Lab) -> [Host; N] {
    std::array::from_fn(|at| lab.host(&format!("db{}", at + 1)).unwrap())
}

fn count(host: &Host) -> String {
    host.sql_value("SELECT COUNT(*) FROM app.t").unwrap_or_default()
}

fn insert(host: &Host, id: u32) {
    host.sql(&format!("INSERT INTO app.t VALUES ({id}, 'row', NOW(6))")).unwrap();
}

fn wait_rows(hosts: &[&Host], rows: &str) {
    stand::wait(&format!("{rows} rows on each server"), || {
        hosts.iter().all(|host| count(host) == rows)
    });
}

/// The states of the receiver and of the applier.
fn threads(host: &Host) -> String {
    let ask = "SELECT CONCAT(c.SERVICE_STATE, ' ', a.SERVICE_STATE) FROM performance_schema.replication_connection_status c, \
               performance_schema.replication_applier_status a";
    host.sql_value(ask).unwrap_or_default()
}

/// The address of a server's source; empty if it has none.
fn source(host: &Host) -> String {
    host.sql_value("SELECT HOST FROM performance_schema.replication_connection_configuration")
        .unwrap_or_default()
}

/// Gives a replica an errant transaction: an account of its own, with a password.
fn write_errant(replica: &Host) {
    let account = format!("local_{}", replica.name());
    replica.sql(&format!("SET GLOBAL super_read_only = OFF; CREATE USER {account} IDENTIFIED BY 'hush-hush'; SET GLOBAL super_read_only = ON")).unwrap();
}

/// MHA's file with these defaults, and with db2 as its `candidate_master`.
fn conf(lab: &Lab, defaults: &str) -> PathBuf {
    let file = names::conf(lab, defaults);
    edit(&file, "[server2]\n", "[server2]\ncandidate_master=1\n");
    file
}

fn edit(file: &Path, from: &str, to: &str) {
    let text = fs::read_to_string(file).unwrap();
    assert!(text.contains(from), "{text}");
    fs::write(file, text.replace(from, to)).unwrap();
}

/// Runs a command with the file. Expects that exit code, and these words on the screen or in its new log lines.
fn expect(
    lab: &Lab,
    (name, file): (&str, &Path),
    args: &[&str],
    code: i32,
    words: &[&str],
) -> String {
    let log = || fs::read_to_string(file.with_file_name("manager.log")).unwrap_or_default();
    let (before, conf) = (log().len(), format!("--conf={}", file.display()));
    let (found, screen) = names::run(&lab.host("m1").unwrap(), name, &[&[&*conf], args].concat());
    let said = screen.clone() + &log()[before..];
    assert_eq!(found, Some(code), "{said}");
    for word in words {
        assert!(said.contains(word), "{word:?} is not in {said}");
    }
    screen
}

const SWITCH: &str = "masterha_master_switch";
const ALIVE: [&str; 3] = ["--master_state=alive", "--interactive=0", "--orig_master_is_new_slave"];
/// The manual failover from db1.
const DEAD: [&str; 3] = ["--master_state=dead", "--interactive=0", "--dead_master_host=10.77.1.11"];
