//! The primary answers, and applications cannot write to it.

use conclave_lab::{Group, Lab, LabSpec, freeze::Frozen};

use super::{health, hold, profile, wait_gone, wait_told};
use crate::cases::stand;

const CODE: &str = "problem.cannot_commit";

#[test]
fn primary_without_free_connections_or_under_a_read_lock_is_critical_and_stays_the_primary() {
    let lab = profile::lab();
    let group = profile::group(&lab, "quorum");
    let lock = hold(&lab, "db1", "FLUSH TABLES WITH READ LOCK");
    wait_told(&group, CODE, "FLUSH TABLES WITH READ LOCK");
    assert_eq!(health(&group), Some(2));
    drop(lock);
    wait_gone(&group, CODE);

    let mut root = hold(&lab, "db1", "SET GLOBAL max_connections = 3");
    wait_told(&group, CODE, "max_connections");
    assert_eq!(health(&group), Some(2));
    root.sql(stand::SOON, "SET GLOBAL max_connections = 151").unwrap();
    wait_gone(&group, CODE);
    assert_eq!(group.cluster().unwrap()["epoch"], 0);
}

fn group_that_replaces(lab: &Lab) -> Group<'_> {
    let policy = "stalled_primary = \"failover\"\nstalled_primary_ms = 4000\n";
    let group = profile::group_with(lab, "quorum", |text| text + policy);
    profile::wait_ready(&group);
    group
}

#[test]
fn primary_whose_fsync_hangs_is_critical_and_is_failed_over_by_policy() {
    let lab = profile::lab();
    let group = group_that_replaces(&lab);
    let mut writer = stand::slow_writer(&lab);
    let db1 = lab.host("db1").unwrap();
    let _disk = Frozen::while_it_syncs(&db1, "processlist_user = 'app'", 0).unwrap();
    wait_told(&group, CODE, "stalled disk");
    let stalled = stand::now();
    stand::writes_again(&mut writer, stalled);
    assert_eq!(group.cluster().unwrap()["primary"], "db2");
    stand::nothing_lost(&lab, writer, "db2");
}

/// mysqld either waits for space or aborts, depending on the file that grows first.
#[test]
fn primary_with_a_full_disk_is_failed_over_by_policy() {
    let lab = profile::lab_of(LabSpec { srv_mb: Some(300), ..LabSpec::default() });
    let group = group_that_replaces(&lab);
    let mut writer = stand::writer(&lab);
    lab.host("db1").unwrap().fill_disk().unwrap();
    assert_eq!(stand::new_primary(&group, "db1"), "db2");
    stand::writes_again(&mut writer, stand::now());
    stand::nothing_lost(&lab, writer, "db2");
}

#[test]
fn hanging_commit_is_critical_although_the_full_disk_fails_the_managers_queries() {
    let lab = profile::lab_of(LabSpec { srv_mb: Some(300), ..LabSpec::default() });
    let mut group = profile::group(&lab, "quorum");
    let _writer = stand::slow_writer(&lab);
    let db1 = lab.host("db1").unwrap();
    group.names().iter().for_each(|name| group.kill(name).unwrap());
    let _disk = Frozen::while_it_syncs(&db1, "processlist_user = 'app'", 0).unwrap();
    db1.fill_disk().unwrap();
    // Each session takes one of the temporary tablespaces that the server has made in advance.
    let mut sessions = Vec::new();
    let has_failed = (0..100).any(|_| {
        sessions.push(db1.session().unwrap());
        let query = "SELECT COUNT(*) FROM information_schema.processlist";
        sessions.last_mut().unwrap().sql(stand::SOON, query).is_err()
    });
    assert!(has_failed, "the server still has temporary tablespaces");
    group.names().iter().for_each(|name| group.start(name).unwrap());
    wait_told(&group, CODE, "stalled disk");
    assert_eq!(health(&group), Some(2));
}
