//! Accounts, passwords and privileges that differ from the managers' expectations.

use conclave_lab::{Group, Lab};

use super::{fail_over, fail_over_to, health, profile, sql, unlogged, wait_gone, wait_told};
use crate::cases::stand;

#[test]
fn each_revoked_privilege_of_conclave_grants_is_named_by_status() {
    let lab = profile::lab();
    let group = profile::group(&lab, "quorum");
    revoke_each(&lab, &group, &profile::grants(), unlogged);
}

/// Revokes each privilege in `text` on db3, and waits for status to name it. `unlogged` wraps a statement.
pub(super) fn revoke_each(lab: &Lab, group: &Group<'_>, text: &str, unlogged: fn(&str) -> String) {
    let mut revoked = 0;
    for line in text.lines().filter_map(|line| line.strip_prefix("GRANT ")) {
        let (names, rest) = line.split_once(" ON ").unwrap();
        let (object, _) = rest.split_once(" TO ").unwrap();
        // Only a server without GTIDs needs that table, and only an event without its definer needs that privilege.
        let is_needed = |name: &&str| {
            object != "mysql.slave_relay_log_info" && *name != "ALLOW_NONEXISTENT_DEFINER"
        };
        for name in names.split(", ").filter(is_needed) {
            let grant = format!("{name} ON {object}");
            // A session keeps the global privileges of its login.
            let sessions = "SELECT id FROM information_schema.processlist WHERE user = 'conclave'";
            let db3 = lab.host("db3").unwrap();
            db3.sql(&unlogged(&format!("REVOKE {grant} FROM conclave"))).unwrap();
            for id in db3.sql(sessions).unwrap().into_iter().flatten() {
                let _ended_already = db3.sql(&format!("KILL {id}"));
            }
            let words = if object == "*.*" { name } else { &grant };
            let is_named =
                |cluster: &serde_json::Value| cluster["problems"].to_string().contains(words);
            group.wait_cluster(&format!("waiting for {grant}"), stand::SOON, is_named).unwrap();
            db3.sql(&unlogged(&format!("GRANT {grant} TO conclave"))).unwrap();
            revoked += 1;
        }
    }
    assert!(revoked > 10, "{text}");
}

#[test]
fn candidate_that_a_replica_could_not_log_in_to_is_named_and_ranks_last() {
    let lab = profile::lab();
    let group = profile::group(&lab, "quorum");
    sql(&lab, "db2", &unlogged("ALTER USER repl_db3 ACCOUNT LOCK"));
    wait_told(&group, "problem.not_ready", "repl_db3 is locked");
    sql(&lab, "db2", &unlogged("ALTER USER repl_db3 ACCOUNT UNLOCK"));
    wait_gone(&group, "problem.not_ready");
    sql(&lab, "db2", &unlogged("ALTER USER repl_db3 IDENTIFIED BY 'stale'"));
    wait_told(&group, "problem.not_ready", "different password");
    assert_eq!(health(&group), Some(1));
    fail_over_to(&lab, &group, "db3");
}

#[test]
fn failover_keeps_a_rotated_password_and_logs_in_with_an_empty_login_cache() {
    let lab = profile::lab();
    sql(&lab, "db1", "ALTER USER repl_db2 IDENTIFIED BY 'new', repl_db3 IDENTIFIED BY 'new'");
    profile::wait_applied(&lab);
    let threads = "SELECT service_state FROM performance_schema.replication_connection_status";
    for replica in ["db2", "db3"] {
        profile::relink(&lab, replica, "SOURCE_PASSWORD = 'new'");
        stand::wait("the replica to log in", || sql(&lab, replica, threads) == "ON");
        // From now on it logs in only to a server that has its account in the cache.
        profile::relink(&lab, replica, "SOURCE_SSL = 0, GET_SOURCE_PUBLIC_KEY = 0");
    }
    let group = profile::group(&lab, "quorum");
    assert_eq!(fail_over(&lab, &group), "db2");
    assert_eq!(sql(&lab, "db3", threads), "ON");
}

#[test]
fn connected_application_with_all_privileges_is_named_although_the_managers_have_few() {
    let lab = profile::lab();
    sql(&lab, "db1", "GRANT ALL ON *.* TO app");
    let group = profile::group(&lab, "quorum");
    let _client = stand::slow_writer(&lab);
    wait_told(&group, "problem.requirement", "connected with these privileges: app");
}
