//! The managers try each server's login to its next source, from that server's own host.

use conclave_lab::{Group, Lab, LabSpec, mariadb};

use super::{filter_input, server, stand, wait_reason};
use crate::cases::{fence::redefine, stand::SOON};

fn spec() -> LabSpec {
    LabSpec {
        performance_schema: true,
        my_cnf: vec!["loose_log_error_verbosity=3".into()],
        ..LabSpec::default()
    }
}

fn names_a_refusal_and_a_firewall(lab: &Lab, group: &Group<'_>) {
    let [db1, db2, db3] = ["db1", "db2", "db3"].map(|name| server(lab, name));
    let logins = format!(
        "SELECT COUNT(*) FROM performance_schema.accounts WHERE (USER, HOST) IN (('repl_db1', '{}'), ('repl_db3', '{}'))",
        db1.ip(),
        db3.ip()
    );
    stand::wait("the logins from db1 and db3", || db2.sql_value(&logins).unwrap() == "2");
    let log = std::fs::read_to_string(db2.srv().join("error.log")).unwrap();
    assert!(!log.contains("Access denied"), "{log}");

    // The open connection of db3 stays, and no table shows that this network excludes its host.
    let tied = "repl_db3@'10.77.9.0/255.255.255.0'";
    db1.sql(&format!("RENAME USER repl_db3 TO {tied}")).unwrap();
    wait_reason(group, "problem.not_ready", "a login as repl_db3 fails:");
    let problems = group.cluster().unwrap()["problems"].to_string();
    let refusals = ["repl_db3 fails: error", "repl_db3 fails: the account does not exist"];
    assert!(refusals.iter().any(|it| problems.contains(*it)), "{problems}");
    assert_eq!(group.cluster().unwrap()["forecasts"][0]["to"], "db3");
    db1.sql(&format!("RENAME USER {tied} TO repl_db3")).unwrap();
    group.wait_healthy(SOON).unwrap();

    filter_input(&db2, &format!("ip saddr {} tcp dport 3306 drop", db1.ip()));
    redefine(group, |text| text.to_owned() + "skip_checks = [\"tables\"]\n");
    wait_reason(
        group,
        "problem.requirement",
        "a login to db2 as repl_db1 from its own host (no answer)",
    );
    redefine(group, |text| text.to_owned() + "skip_checks = [\"routes\"]\n");
    group.wait_healthy(SOON).unwrap();
}

#[test]
fn each_host_logs_in_to_each_replica_and_status_names_a_refusal_and_a_firewall() {
    let lab = Lab::up_replicated(spec()).unwrap();
    names_a_refusal_and_a_firewall(&lab, &stand::group(&lab, &[]));
}

#[test]
#[ignore = "needs MariaDB: run it by hand"]
fn mariadb_has_the_same_check_of_the_routes() {
    let lab = mariadb::up_semi_sync(spec()).unwrap();
    names_a_refusal_and_a_firewall(&lab, &stand::group(&lab, &[]));
}
