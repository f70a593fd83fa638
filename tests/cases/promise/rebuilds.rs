//! A clone destroys no only copy.

use std::time::Duration;

use conclave_lab::{Group, Lab};

use super::{SOON, count, say, stand};

/// db1 dies with one transaction that no replica has received, and restarts.
fn die_with(lab: &Lab, group: &Group<'_>, statement: &str) {
    let db1 = lab.host("db1").unwrap();
    db1.restart_after(Some(Duration::from_secs(1))).unwrap();
    lab.split("db1", "db2").unwrap();
    lab.split("db1", "db3").unwrap();
    assert!(db1.sql_within(Duration::from_secs(1), statement).is_err(), "the commit did not wait");
    db1.kill_mysqld().unwrap();
    stand::new_primary(group, "db1");
    lab.heal().unwrap();
}

#[test]
fn heal_does_not_clone_a_replica_that_lacks_transactions_of_the_old_primary() {
    let lab = stand::lab();
    let group = stand::group(&lab, &["heal = true", "end_interval_when_healed = true"]);
    let [db1, _, db3] = &lab.servers()[..] else { panic!("three servers") };
    let report = stand::hold(db3, "app.t");
    db1.sql("INSERT INTO app.t VALUES (1, 'a', NOW())").unwrap();
    die_with(&lab, &group, "INSERT INTO app.t VALUES (2, 'b', NOW())");
    group.wait_cluster("waiting for db1", SOON, |it| stand::role(it, "db1") == "replica").unwrap();
    assert_eq!(count(db1, "app.t"), "1");
    drop(report);
    conclave_lab::healing::wait_healed(&lab, &group).unwrap();
}

#[test]
fn rejoin_refuses_to_clone_a_myisam_table_and_keeps_a_table_that_only_the_server_has() {
    let lab = stand::lab();
    lab.servers()[0].sql("GRANT REFERENCES ON *.* TO conclave@'10.77.%'").unwrap();
    let group = stand::group(&lab, &[]);
    let db1 = lab.host("db1").unwrap();
    db1.sql("CREATE TABLE app.old (id INT) ENGINE = MyISAM; INSERT INTO app.old VALUES (1); FLUSH LOCAL TABLES").unwrap();
    db1.sql("SET sql_log_bin = 0; CREATE TABLE app.notes (id INT)").unwrap();
    // This command audits the tables at once.
    say(&group, &["cluster", "harden", "app1"]);
    super::wait_risk(&group, "transactional_tables");
    die_with(&lab, &group, "CREATE TABLE app.stray (id INT)");
    stand::examined(&group, "db1");
    stand::wait("status to name the table", || {
        let said = say(&group, &["status", "app1"]).1;
        assert!(!said.contains("--inject-empty"), "{said}");
        said.contains("the reason against a rejoin: table app.old on")
    });
    let rejoin = ["rejoin", "app1", "db1", "--discard-all", "--yes"];
    let refusal = || say(&group, &[&rejoin[..4], &["--dry-run"]].concat()).1;
    stand::wait("the refusal", || refusal().contains("app.old on"));

    let primary = lab.host(group.cluster().unwrap()["primary"].as_str().unwrap()).unwrap();
    primary.sql("ALTER TABLE app.old ENGINE = InnoDB").unwrap();
    // On a busy machine, minutes can pass between two periodic audits of the tables.
    stand::wait("the end of the refusal", || {
        !say(&group, &["cluster", "harden", "app1"]).1.contains("MyISAM")
            && !refusal().contains("MyISAM")
    });
    group.expect("m1", &rejoin).unwrap();
    let kept =
        db1.run("sh", &["-c", "ls /srv/data.extra/data-*/old/data/app/notes.ibd"], b"").unwrap();
    assert!(kept.status.success(), "{kept:?}");
    group.wait_healthy(SOON).unwrap();
    assert_eq!(count(&db1, "app.old"), "1");
}

#[test]
fn next_leader_repeats_an_interrupted_clone() {
    let lab = stand::lab();
    let (db1, db3) = (lab.host("db1").unwrap(), lab.host("db3").unwrap());
    let mut group = stand::group(&lab, &[]);
    db1.sql("INSERT INTO app.t VALUES (1, 'a', NOW())").unwrap();
    stand::wait("db3 to apply the row", || count(&db3, "app.t") == "1");
    db3.sql("SET GLOBAL super_read_only = OFF; DELETE FROM app.t; SET GLOBAL super_read_only = ON, GLOBAL clone_max_data_bandwidth = 1").unwrap();
    db3.restart_after(Some(Duration::from_millis(500))).unwrap();
    stand::wait_problem(&group, "problem.errant");
    let _command =
        group.start_cli("m1", &["rejoin", "app1", "db3", "--discard-all", "--yes"]).unwrap();
    let stage = "SELECT STATE FROM performance_schema.clone_progress WHERE STAGE = 'FILE COPY'";
    stand::wait("the copy to begin", || db3.sql_value(stage).is_ok_and(|it| it == "In Progress"));

    stand::restart(&mut group);
    db3.kill_mysqld().unwrap();
    group.wait_healthy(SOON * 2).unwrap();
    assert_eq!(count(&db3, "app.t"), "1");
}
