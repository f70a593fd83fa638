//! The evidence behind "protected": its expiry, and its agreement with the first look.

use std::{collections::BTreeSet, fs, time::Duration};

use conclave_lab::{ADMIN_PASSWORD, Group};
use serde_json::Value;

use super::stand::{self, SOON};

fn is_protected(cluster: &Value) -> bool {
    cluster["protection"]["level"] == "full"
}

#[test]
fn brief_failure_of_an_audit_changes_nothing_and_a_long_one_ends_the_protection_but_no_failover() {
    let lab = stand::lab();
    let group = stand::group(&lab, &[]);
    group.wait_cluster("protection", SOON, is_protected).unwrap();
    let db3 = lab.host("db3").unwrap();
    let mut session = db3.session().unwrap();
    let lock = "SET GLOBAL super_read_only = OFF; LOCK TABLES mysql.role_edges WRITE";
    let waiting =
        "SELECT ID FROM information_schema.PROCESSLIST WHERE STATE LIKE 'Waiting for table%'";

    // The audit that waits for the lock fails, and a second one begins to wait.
    session.sql(Duration::from_secs(5), lock).unwrap();
    let mut audits = BTreeSet::new();
    stand::wait("a failed audit", || {
        let cluster = group.cluster().unwrap();
        // A starved machine may miss a probe, which has another reason.
        assert!(
            !["unchecked", "risk"].contains(&cluster["protection"]["reason"].as_str().unwrap()),
            "{cluster:#}"
        );
        audits.extend(db3.sql(waiting).unwrap().concat());
        audits.len() > 1
    });

    let cluster = group
        .wait_cluster("the end of the protection", SOON, |it| it["protection"]["reason"] == "risk")
        .unwrap();
    let mut findings = cluster["findings"].as_array().into_iter().flatten();
    assert!(findings.any(|it| it["state"] == "not_known" && it["server"] == "db3"), "{cluster:#}");

    let mut writer = stand::writer(&lab);
    lab.host("db1").unwrap().kill_mysqld().unwrap();
    let primary = stand::new_primary(&group, "db1");
    session.sql(Duration::from_secs(5), "UNLOCK TABLES").unwrap();
    stand::writes_again(&mut writer, stand::now());
    stand::nothing_lost(&lab, writer, &primary);
}

/// The checks that fail, with their servers.
fn failed(findings: &Value) -> BTreeSet<String> {
    let failed = findings.as_array().into_iter().flatten().filter(|it| it["state"] == "failed");
    failed.map(|it| format!("{} {}", it["check"], it["server"]).replace('"', "")).collect()
}

#[test]
fn first_look_and_first_status_name_the_same_checks() {
    let lab = stand::prepared_lab();
    let (client, db1, db2) =
        (lab.host("client").unwrap(), lab.host("db1").unwrap(), lab.host("db2").unwrap());
    db1.sql("SET GLOBAL rpl_semi_sync_source_timeout = 10000, sync_binlog = 0; CREATE TABLE app.old (id INT) ENGINE = MyISAM").unwrap();
    stand::restart_with(&db2, "replica_skip_errors = 1062");
    db2.sql("START REPLICA").unwrap();
    stand::wait("db1 to drop the old connection of db2", || {
        db1.sql("SHOW STATUS LIKE 'Rpl_semi_sync_source_clients'").unwrap()[0][1] == "1"
    });
    fs::write(client.srv().join("admin"), ADMIN_PASSWORD).unwrap();
    let args = ["init", "db1", "--check", "--password-file", "/srv/admin", "-o", "json"];
    let output = client.run(crate::program(), &args, b"").unwrap();
    let look: Value = serde_json::from_slice(&output.stdout).unwrap();
    let wanted = failed(&look["findings"]["quorum"]);
    for check in
        ["wait_timeout db1", "sync_binlog db1", "transactional_tables db1", "exact_applier db2"]
    {
        assert!(wanted.contains(check), "{wanted:?}");
    }

    let group = Group::form(&lab, stand::spec()).unwrap();
    let file = group.write_cluster("", &["watch_only = true"]).unwrap();
    group.expect("client", &["cluster", "apply", file.to_str().unwrap()]).unwrap();
    group
        .wait_cluster(&format!("{wanted:?}"), SOON, |it| failed(&it["findings"]) == wanted)
        .unwrap();
}
