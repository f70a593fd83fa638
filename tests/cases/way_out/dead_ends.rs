//! The managers reach a safe primary by themselves, and an operator can end any attempt.

use std::time::Duration;

use conclave_lab::{LabSpec, WriterSpec};

use super::{follow, follow_status, hold_promotion, say, server, stand, wait_member, wait_reason};
use crate::cases::stand::SOON;

#[test]
fn former_primary_acknowledges_for_the_survivor_when_the_candidate_is_lost_for_good() {
    let lab = stand::lab();
    let group = stand::group(&lab, &[]);
    let history = stand::nothing_lost(&lab, stand::writer(&lab), "db1");
    let (candidate, other) = hold_promotion(&lab, &group);
    candidate.power_off().unwrap();
    lab.heal().unwrap();
    server(&lab, "db1").start_mysqld().unwrap();
    assert_eq!(stand::new_primary(&group, &candidate.name()), other.name());
    let later = stand::nothing_lost(&lab, stand::writer(&lab), &other.name());
    stand::wait("db1 to apply the new writes", || {
        conclave_lab::lost_acked(&later, &server(&lab, "db1")).unwrap().is_empty()
    });
    assert!(conclave_lab::lost_acked(&history, &other).unwrap().is_empty());
    wait_member(&group, "db1");
}

#[test]
fn former_primary_is_promoted_when_the_survivor_may_not_be() {
    let lab = stand::lab();
    let group = stand::group(&lab, &[]);
    super::super::fence::redefine(&group, |text| {
        text.replace("name = \"db3\"\n", "name = \"db3\"\npromotion = \"never\"\n")
    });
    group.wait_healthy(SOON).unwrap();
    let history = stand::nothing_lost(&lab, stand::writer(&lab), "db1");
    hold_promotion(&lab, &group).0.power_off().unwrap();
    lab.heal().unwrap();
    server(&lab, "db1").start_mysqld().unwrap();
    assert_eq!(stand::new_primary(&group, "db2"), "db1");
    stand::nothing_lost(&lab, stand::writer(&lab), "db1");
    assert!(conclave_lab::lost_acked(&history, &server(&lab, "db1")).unwrap().is_empty());
}

#[test]
fn operator_abandons_a_stuck_promotion_and_resumes_the_cluster() {
    let lab = stand::lab();
    let group = stand::group(&lab, &[]);
    assert!(say(&group, &["abandon", "app1"]).1.contains("nothing was done"));
    let mut writer = stand::slow_writer(&lab);
    let (candidate, _) = hold_promotion(&lab, &group);
    follow(
        &group,
        &super::named(&say(&group, &["cluster", "remove", "app1", "--yes"]).1, "abandon app1"),
    );
    let cluster = group.cluster().unwrap();
    assert!(cluster["attempt"].is_null() && cluster["primary"] == candidate.name(), "{cluster}");
    assert!(stand::report(&group)["outcome_sentence"].to_string().contains("abandoned by"));
    assert!(group.expect("client", &["audit"]).unwrap().contains("abandon"));
    lab.heal().unwrap();
    follow_status(&group, "gate.paused", "resume");
    stand::writes_again(&mut writer, stand::now());
    assert_eq!(stand::reached_writable(&lab), [candidate.name()]);
    stand::nothing_lost(&lab, writer, &candidate.name());
}

#[test]
fn operators_word_supersedes_an_automatic_failover_that_cannot_fence() {
    let lab = stand::lab_of(LabSpec { servers: 2, ..LabSpec::default() });
    server(&lab, "db1").sql("SET GLOBAL rpl_semi_sync_source_enabled = OFF").unwrap();
    let group = stand::group_in(&lab, "fenced", &[]);
    let command = super::wait_command(&group, "gate.no_fence", "--old-primary-is-dead");
    server(&lab, "db1").power_off().unwrap();
    group
        .wait_cluster("waiting for the automatic failover", SOON, |it| it["attempt"].is_object())
        .unwrap();
    follow(&group, &command);
    assert_eq!(stand::report(&group)["epoch"], 2);
    stand::nothing_lost(&lab, stand::writer(&lab), "db2");
}

/// The replica that is not quarantined, if the other one is.
fn acker_beside_quarantine(cluster: &serde_json::Value) -> Option<&'static str> {
    match ["db2", "db3"].map(|name| stand::role(cluster, name) == "quarantined") {
        [true, false] => Some("db3"),
        [false, true] => Some("db2"),
        _ => None,
    }
}

#[test]
fn last_acker_replicates_despite_errant_transactions_and_a_quarantined_one_replaces_it() {
    let lab = stand::lab();
    let group = stand::group(&lab, &[]);
    let mut writer = stand::slow_writer(&lab);
    for name in ["db2", "db3"] {
        let replica = server(&lab, name);
        replica.sql("SET GLOBAL super_read_only = OFF; INSERT INTO app.w (id) VALUES (1); SET GLOBAL super_read_only = ON").unwrap();
        stand::restart_with(&replica, "");
        group
            .wait_cluster("waiting for the quarantine", SOON, |it| {
                acker_beside_quarantine(it).is_some()
            })
            .unwrap();
        stand::writes_again(&mut writer, stand::now());
    }
    // The two swap their roles if the restart of db3 takes long.
    let settled = group
        .wait_cluster("waiting for one acker", SOON, |it| acker_beside_quarantine(it).is_some());
    let acker = acker_beside_quarantine(&settled.unwrap()).unwrap();
    server(&lab, acker).power_off().unwrap();
    stand::writes_again(&mut writer, stand::now() + 100_000);
    stand::nothing_lost(&lab, writer, "db1");
    server(&lab, acker).power_on(true).unwrap();
    stand::wait("the acker to be asked", || {
        say(&group, &["errant", "app1"]).1.contains(&format!("{acker} has"))
    });
    follow_status(&group, "problem.errant", "--inject-empty");
    // The GTIDs are equal now, and the leader's pass finds the row.
    let is_found = |it: &serde_json::Value| {
        let problems = stand::problems(it);
        !problems.is_empty() && problems.iter().all(|it| it == "problem.rows_differ")
    };
    group.wait_cluster("waiting for the leader's pass", SOON, is_found).unwrap();
}

#[test]
fn ackers_get_in_when_waiting_commits_hold_every_connection() {
    let lab = stand::lab();
    let db1 = server(&lab, "db1");
    db1.sql("SET GLOBAL max_connections = 60").unwrap();
    // The default pause between two tries of a receiver.
    for name in ["db2", "db3"] {
        server(&lab, name).sql("STOP REPLICA; CHANGE REPLICATION SOURCE TO SOURCE_CONNECT_RETRY = 60; START REPLICA").unwrap();
    }
    let group = stand::group(&lab, &[]);
    let spec = WriterSpec {
        connections: 20,
        interval: Duration::from_millis(100),
        ..WriterSpec::default()
    };
    let mut writer = lab.write(&spec).unwrap();
    stand::writes_again(&mut writer, 0);
    lab.split("db1", "db2").unwrap();
    lab.split("db1", "db3").unwrap();
    stand::wait_full(&db1);
    wait_reason(&group, "problem.last_acker_lost", "db2 and db3 receive nothing");
    lab.heal().unwrap();
    stand::writes_again(&mut writer, stand::now());
    stand::nothing_lost(&lab, writer, "db1");
    stand::wait("max_connections to be set back", || {
        db1.sql_value("SELECT @@max_connections").is_ok_and(|it| it == "60")
    });
    assert_eq!(group.wait_healthy(SOON).unwrap()["primary"], "db1");
}

#[test]
fn manager_without_a_route_to_the_primary_stops_no_repair() {
    let lab = stand::lab();
    let group = stand::group(&lab, &[]);
    let leader = group.leader().unwrap().unwrap();
    lab.split(group.names().iter().find(|name| **name != leader).unwrap(), "db1").unwrap();
    stand::wait_problem(&group, "problem.primary_doubtful");
    for name in ["db2", "db3"] {
        stand::restart_with(&server(&lab, name), "");
    }
    stand::nothing_lost(&lab, stand::writer(&lab), "db1");
}

#[test]
fn restored_replica_is_accepted_under_its_new_identity_and_protects_the_cluster_again() {
    let lab = stand::lab();
    let group = stand::group(&lab, &[]);
    let (db3, mut writer) = (server(&lab, "db3"), stand::slow_writer(&lab));
    db3.kill_mysqld().unwrap();
    std::fs::remove_file(db3.srv().join("data/auto.cnf")).unwrap();
    db3.start_mysqld().unwrap();
    follow_status(&group, "problem.wrong_identity", "accept");
    group.wait_healthy(SOON).unwrap();
    server(&lab, "db1").kill_mysqld().unwrap();
    let primary = stand::new_primary(&group, "db1");
    stand::writes_again(&mut writer, stand::now());
    stand::nothing_lost(&lab, writer, &primary);
}
