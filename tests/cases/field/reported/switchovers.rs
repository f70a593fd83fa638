//! Switchovers of primaries with unusual settings or load.

use conclave_lab::{Lab, WriterSpec, change_source};

use super::{refusal, with_group};
use crate::cases::{
    field::sql,
    stand,
    switchover::{equal, switched},
};

/// After replication-manager 138.
#[test]
fn switchover_is_refused_while_the_primary_alone_has_a_replication_filter() {
    with_group(
        "fenced",
        |_| {},
        |lab, group| {
            sql(lab, "db1", "CHANGE REPLICATION FILTER REPLICATE_WILD_IGNORE_TABLE = ('app.%')");
            let said = refusal(group, "db2");
            assert!(said.contains("Replicate_Wild_Ignore_Table: app.%"), "{said}");
            sql(lab, "db1", "CHANGE REPLICATION FILTER REPLICATE_WILD_IGNORE_TABLE = ()");
            switched(group, &["--to", "db2"]);
            stand::slow_writer(lab).stop().unwrap();
            equal(lab, "db2");
        },
    );
}

/// mysync 132.
#[test]
fn switchover_under_a_hundred_clients_that_reconnect_loses_no_write() {
    with_group(
        "quorum",
        |_| {},
        |lab, group| {
            let interval = std::time::Duration::from_millis(400);
            let mut writer = lab
                .write(&WriterSpec { connections: 100, interval, ..WriterSpec::default() })
                .unwrap();
            stand::wait("the clients to write", || writer.acked().unwrap().len() > 200);
            switched(group, &["--to", "db2"]);
            stand::writes_again(&mut writer, stand::now());
            stand::nothing_lost(lab, writer, "db2");
        },
    );
}

/// MOCO 926, orchestrator 1352.
#[test]
fn primary_with_a_stale_channel_is_switched_over() {
    let stale =
        |lab: &Lab| drop(sql(lab, "db1", &change_source("db1", lab.host("db3").unwrap().ip())));
    with_group("quorum", stale, |lab, group| {
        switched(group, &["--to", "db2"]);
        stand::slow_writer(lab).stop().unwrap();
        equal(lab, "db2");
    });
}

/// MOCO 813, orchestrator 1127.
#[test]
fn switchover_is_refused_while_commits_wait_for_stopped_ackers() {
    with_group(
        "quorum",
        |_| {},
        |lab, group| {
            let replicas = ["db2", "db3"];
            replicas.iter().for_each(|it| drop(sql(lab, it, "STOP REPLICA IO_THREAD")));
            std::thread::scope(|scope| {
                let db1 = lab.host("db1").unwrap();
                let commit = scope.spawn(move || {
                    db1.sql_within(stand::SOON, "INSERT INTO app.t (id) VALUES (1)")
                });
                let waiting = "SELECT variable_value FROM performance_schema.global_status \
                           WHERE variable_name = 'Rpl_semi_sync_source_wait_sessions'";
                stand::wait("the commit to wait", || sql(lab, "db1", waiting) == "1");
                stand::wait_problem(group, "problem.replica_broken");
                let said = refusal(group, "db2");
                assert!(said.contains("nothing was done") && !commit.is_finished(), "{said}");
                replicas.iter().for_each(|it| drop(sql(lab, it, "START REPLICA IO_THREAD")));
                commit.join().unwrap().unwrap();
            });
            assert_eq!(stand::writable(lab), ["db1"]);
        },
    );
}
