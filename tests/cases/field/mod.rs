//! Failovers under the conditions of production servers, on the profile in [`profile`].

mod accounts;
mod channels;
mod defaults;
mod duties;
mod locks;
mod mariadb;
mod profile;
mod proofs;
mod reported;
mod stalls;
pub(super) mod transport;

use conclave_lab::{Group, Lab, Session, lost_acked};
use serde_json::Value;

use super::stand::{self, SOON};

/// Holds the lock that `statement` takes on a server, until the session is dropped.
fn hold(lab: &Lab, server: &str, statement: &str) -> Session {
    let mut session = lab.host(server).unwrap().session().unwrap();
    session.sql(SOON, statement).unwrap();
    session
}

/// Runs statements on a server; returns the first value of their result, or an empty string.
fn sql(lab: &Lab, server: &str, statements: &str) -> String {
    let rows = lab.host(server).unwrap().sql(statements).unwrap();
    rows.into_iter().flatten().next().unwrap_or_default()
}

/// Runs a statement on one replica alone.
pub(super) fn unlogged(statement: &str) -> String {
    format!(
        "SET sql_log_bin = 0; SET GLOBAL super_read_only = OFF; {statement}; SET GLOBAL super_read_only = ON"
    )
}

/// Waits for a problem with this code whose sentence has these words; returns the cluster's status.
fn wait_told(group: &Group<'_>, code: &str, words: &str) -> Value {
    let is_it = |it: &Value| it["code"] == code && it["sentence"].as_str().unwrap().contains(words);
    let shows = |cluster: &Value| cluster["problems"].as_array().unwrap().iter().any(is_it);
    group.wait_cluster(&format!("waiting for {code}: {words}"), SOON, shows).unwrap()
}

/// Waits until status no longer shows a problem with this code.
fn wait_gone(group: &Group<'_>, code: &str) {
    let is_gone = |cluster: &Value| !stand::problems(cluster).iter().any(|found| found == code);
    group.wait_cluster(&format!("waiting for the end of {code}"), SOON, is_gone).unwrap();
}

/// The exit status of `conclave status`.
fn health(group: &Group<'_>) -> Option<i32> {
    group.cli("client", &["status", "app1"]).unwrap().status.code()
}

/// Kills db1 under a client. Expects writes to come back, and every acknowledged row on the new primary.
/// Returns the new primary's name.
fn fail_over(lab: &Lab, group: &Group<'_>) -> String {
    let mut writer = stand::slow_writer(lab);
    let forecast = stand::Forecast::before(group, "process");
    lab.host("db1").unwrap().kill_mysqld().unwrap();
    stand::writes_again(&mut writer, stand::now());
    let primary = forecast.comes_true(group, "db1");
    let history = stand::nothing_lost(lab, writer, &primary);
    println!("longest pause of writes: {:?}", history.longest_gap());
    primary
}

/// Kills db1 once `candidate` has applied every write, and expects that server to take the next writes. This is for
/// a candidate that could not get a missing transaction from the other replica.
fn fail_over_to(lab: &Lab, group: &Group<'_>, candidate: &str) {
    let history = stand::slow_writer(lab).stop().unwrap();
    let host = lab.host(candidate).unwrap();
    let has_all = || lost_acked(&history, &host).unwrap().is_empty();
    stand::wait("the candidate to apply every write", has_all);
    lab.host("db1").unwrap().kill_mysqld().unwrap();
    assert_eq!(stand::new_primary(group, "db1"), candidate);
    assert!(has_all());
    stand::nothing_lost(lab, stand::slow_writer(lab), candidate);
}
