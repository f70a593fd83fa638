//! Conditions from the bug reports of other failover managers. Each test names its report. "After" marks a test that
//! varies the reported condition.

mod channels;
mod mariadb;
mod settings;
mod switchovers;

use conclave_lab::{Group, Lab};

use super::{profile, sql};
use crate::cases::stand;

/// Kills db1 while no client writes, and returns the new primary's name once that server commits.
fn kill_idle_primary(lab: &Lab, group: &Group<'_>) -> String {
    lab.host("db1").unwrap().kill_mysqld().unwrap();
    let primary = stand::new_primary(group, "db1");
    let insert = "INSERT INTO app.t (id) VALUES (UUID_SHORT())";
    lab.host(&primary).unwrap().sql_within(stand::SOON, insert).unwrap();
    primary
}

/// Waits until `replica` has executed a new transaction of `primary`.
fn wait_following(lab: &Lab, replica: &str, primary: &str) {
    sql(lab, primary, "CREATE TABLE app.later (id INT PRIMARY KEY)");
    let host = lab.host(replica).unwrap();
    stand::wait("the replica to follow", || host.sql("SELECT * FROM app.later").is_ok());
}

/// The output of a switchover that must be refused.
fn refusal(group: &Group<'_>, to: &str) -> String {
    let output = stand::say(group, "client", &["switchover", "app1", "--to", to, "--yes"]);
    assert!(!output.status.success(), "{output:?}");
    String::from_utf8_lossy(&[output.stdout, output.stderr].concat())
        .split_whitespace()
        .collect::<Vec<_>>()
        .join(" ")
}

/// The profile with a group that is ready, after `prepare` has changed the servers.
fn with_group(mode: &str, prepare: impl FnOnce(&Lab), play: impl FnOnce(&Lab, &Group<'_>)) {
    let lab = profile::lab();
    prepare(&lab);
    play(&lab, &profile::group(&lab, mode));
}
