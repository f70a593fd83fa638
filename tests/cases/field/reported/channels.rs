//! Replicas whose channels are broken, reset, delayed or unusual when the primary dies.

use conclave_lab::LabSpec;

use super::{kill_idle_primary, wait_following, with_group};
use crate::cases::{
    field::{fail_over, profile, sql, unlogged, wait_told},
    stand,
};

/// After Vitess 21092.
#[test]
fn only_acker_with_a_broken_applier_acknowledges_for_the_new_primary() {
    with_group(
        "quorum",
        |_| {},
        |lab, group| {
            sql(lab, "db1", "INSERT INTO app.t (id) VALUES (1)");
            profile::wait_applied(lab);
            sql(lab, "db3", &unlogged("DELETE FROM app.t WHERE id = 1"));
            sql(lab, "db1", "UPDATE app.t SET v = 'changed' WHERE id = 1");
            wait_told(group, "problem.replica_broken", "db3");
            assert_eq!(fail_over(lab, group), "db2");
            sql(lab, "db3", &unlogged("INSERT INTO app.t (id) VALUES (1)"));
            sql(lab, "db3", "START REPLICA");
            wait_following(lab, "db3", "db2");
            assert_eq!(sql(lab, "db3", "SELECT v FROM app.t WHERE id = 1"), "changed");
        },
    );
}

/// MOCO 731.
#[test]
fn replica_keeps_the_relay_log_whose_transactions_the_candidate_has_purged() {
    with_group(
        "quorum",
        |_| {},
        |lab, group| {
            sql(lab, "db3", "STOP REPLICA SQL_THREAD");
            sql(lab, "db1", "INSERT INTO app.t (id) VALUES (1)");
            stand::wait("db2 to apply", || sql(lab, "db2", "SELECT COUNT(*) FROM app.t") == "1");
            sql(lab, "db2", "FLUSH LOCAL BINARY LOGS");
            let [newest, _] = stand::log_status(&lab.host("db2").unwrap());
            sql(lab, "db2", &format!("PURGE BINARY LOGS TO '{newest}'"));
            lab.host("db1").unwrap().kill_mysqld().unwrap();
            let names_way_out = |it: &serde_json::Value| {
                it["headline"]["remedy"].to_string().contains("needs the applier of db3")
            };
            group.wait_cluster("the refusal", stand::SOON, names_way_out).unwrap();
            assert_eq!(sql(lab, "db3", "SELECT COUNT(*) FROM app.t WHERE id = 1"), "0");
            sql(lab, "db3", "START REPLICA SQL_THREAD");
            stand::new_primary(group, "db1");
            stand::wait("the row", || sql(lab, "db3", "SELECT COUNT(*) FROM app.t") == "1");
        },
    );
}

/// Vitess 19785.
#[test]
fn failover_among_delayed_replicas_is_refused_without_a_change_and_works_once_the_delay_is_removed()
{
    with_group(
        "quorum",
        |_| {},
        |lab, group| {
            let replicas = &lab.servers()[1..];
            replicas.iter().for_each(|replica| stand::delay(replica, 3600));
            let history = stand::slow_writer(lab).stop().unwrap();
            let is_refused = |cluster: &serde_json::Value| cluster["forecasts"][0]["to"].is_null();
            group.wait_cluster("waiting for a refusal", stand::SOON, is_refused).unwrap();
            lab.host("db1").unwrap().kill_mysqld().unwrap();
            assert_eq!(stand::wait_problem(group, "problem.primary_down")["epoch"], 0);
            replicas.iter().for_each(|replica| stand::delay(replica, 0));
            let primary = lab.host(&stand::new_primary(group, "db1")).unwrap();
            assert_eq!(conclave_lab::lost_acked(&history, &primary).unwrap(), [0; 0]);
        },
    );
}

/// Vitess 19261, orchestrator 508.
#[test]
fn replica_without_auto_positioning_follows_the_new_primary() {
    let by_position =
        "STOP REPLICA; CHANGE REPLICATION SOURCE TO SOURCE_AUTO_POSITION = 0; START REPLICA";
    with_group(
        "fenced",
        |lab| drop(sql(lab, "db3", by_position)),
        |lab, group| {
            assert_eq!(fail_over(lab, group), "db2");
            wait_following(lab, "db3", "db2");
        },
    );
}

/// Vitess 5067 and 19612: `START REPLICA` fails with error 1872.
#[test]
fn replica_that_cannot_open_its_relay_log_after_a_restart_is_repaired_and_acknowledges() {
    let lab = profile::lab_of(LabSpec { relay_log_recovery: false, ..LabSpec::default() });
    let group = profile::group(&lab, "quorum");
    stand::restart_with(&lab.host("db3").unwrap(), "relay_log=other");
    wait_following(&lab, "db3", "db1");
    profile::wait_ready(&group);
    assert_eq!(fail_over(&lab, &group), "db2");
}

/// MOCO 322, orchestrator 765.
#[test]
fn replica_that_crashed_while_it_applied_out_of_order_follows_the_new_primary() {
    let parallel = "STOP REPLICA; SET PERSIST replica_parallel_workers = 8, replica_preserve_commit_order = OFF; \
                    START REPLICA";
    with_group(
        "fenced",
        |lab| drop(sql(lab, "db3", parallel)),
        |lab, group| {
            let spec = conclave_lab::WriterSpec { connections: 8, ..Default::default() };
            let mut writer = lab.write(&spec).unwrap();
            stand::wait("a hundred writes", || writer.acked().unwrap().len() > 100);
            let db3 = lab.host("db3").unwrap();
            db3.kill_mysqld().unwrap();
            let history = writer.stop().unwrap();
            db3.start_mysqld().unwrap();
            assert_eq!(kill_idle_primary(lab, group), "db2");
            wait_following(lab, "db3", "db2");
            stand::wait("db3 to have every row", || {
                conclave_lab::lost_acked(&history, &db3).unwrap().is_empty()
            });
        },
    );
}

/// MOCO 370.
#[test]
fn replicas_with_an_empty_retrieved_gtid_set_are_candidates() {
    let reset = |lab: &conclave_lab::Lab| {
        for replica in ["db2", "db3"] {
            sql(lab, replica, "STOP REPLICA; RESET REPLICA; START REPLICA");
        }
    };
    with_group("quorum", reset, |lab, group| assert_eq!(kill_idle_primary(lab, group), "db2"));
}

/// MOCO 494.
#[test]
fn cluster_without_any_transaction_is_failed_over() {
    let reset = |lab: &conclave_lab::Lab| {
        sql(lab, "db2", "STOP REPLICA");
        sql(lab, "db3", "STOP REPLICA");
        for server in lab.servers() {
            server
                .sql("RESET BINARY LOGS AND GTIDS")
                .or_else(|_| server.sql("RESET MASTER"))
                .unwrap();
        }
        sql(lab, "db2", "RESET REPLICA; START REPLICA");
        sql(lab, "db3", "RESET REPLICA; START REPLICA");
    };
    with_group("quorum", reset, |lab, group| {
        assert_eq!(sql(lab, "db1", "SELECT @@gtid_executed"), "");
        assert_eq!(kill_idle_primary(lab, group), "db2");
    });
}

/// Vitess 5125.
#[test]
fn replica_without_a_channel_does_not_hinder_the_failover() {
    with_group(
        "fenced",
        |_| {},
        |lab, group| {
            group.expect("client", &["pause", "app1", "--reason", "reset"]).unwrap();
            sql(lab, "db2", "STOP REPLICA; RESET REPLICA ALL");
            let history = stand::slow_writer(lab).stop().unwrap();
            lab.host("db1").unwrap().kill_mysqld().unwrap();
            stand::wait_problem(group, "problem.primary_down");
            group.expect("client", &["resume", "app1"]).unwrap();
            assert_eq!(stand::new_primary(group, "db1"), "db3");
            stand::wait_problem(group, "problem.set_aside");
            group.expect("client", &["undrain", "app1", "db2"]).unwrap();
            // A probe between the stop and the reset has made the stop a hold.
            let db2 = lab.host("db2").unwrap();
            stand::wait("db2 to have a channel", || db2.sql("START REPLICA SQL_THREAD").is_ok());
            wait_following(lab, "db2", "db3");
            for server in &lab.servers()[1..] {
                assert_eq!(conclave_lab::lost_acked(&history, server).unwrap(), [0; 0]);
            }
        },
    );
}

/// Orchestrator 1308. A row lock keeps the applier inside the transaction.
#[test]
fn only_acker_acknowledges_while_its_applier_is_inside_a_transaction() {
    with_group(
        "quorum",
        |_| {},
        |lab, group| {
            sql(lab, "db1", "INSERT INTO app.t (id) VALUES (1), (2)");
            profile::wait_applied(lab);
            let lock = crate::cases::field::hold(
                lab,
                "db3",
                "BEGIN; SELECT * FROM app.t WHERE id = 2 FOR SHARE",
            );
            sql(lab, "db1", "UPDATE app.t SET v = 'changed'");
            assert_eq!(fail_over(lab, group), "db2");
            assert_eq!(sql(lab, "db3", "SELECT COUNT(*) FROM app.t WHERE v = 'changed'"), "0");
            drop(lock);
            wait_following(lab, "db3", "db2");
        },
    );
}
