//! Witnesses that acknowledge today, and would be of no use to the next primary.

use conclave_lab::{Lab, LabSpec, group::witness::DATA_DIR};

use super::{Release, settled, two, wait_log};
use crate::cases::stand;

fn sql(lab: &Lab, server: &str, statements: &str) -> String {
    lab.host(server).unwrap().sql(statements).unwrap().concat().concat()
}

#[test]
fn witnesses_get_new_copies_after_an_import_of_gtids_and_after_a_deletion_of_files() {
    let lab = Release::Mysql.lab(two());
    let group = Release::Mysql.group(&lab, &[]);
    for server in ["db2", "db1"] {
        sql(&lab, server, "SET GLOBAL gtid_purged = '+3e11fa47-71ca-11e1-9e33-c80aa9429562:1-9'");
    }
    group.witness_names().iter().for_each(|it| wait_log(&group, it, "order: Begin", 2));
    // The import has given db2 GTIDs without their rows, so the leader compares it.
    let is_compared = |it: &serde_json::Value| it["servers"][1]["last_pass"]["result"] == "equal";
    group.wait_cluster("the pass over db2", stand::SOON, is_compared).unwrap();
    settled(&group);
    group.on_witness_host("w3", &format!("rm -r {DATA_DIR}/app1")).unwrap();
    wait_log(&group, "w3", "order: Begin", 3);
    settled(&group);
    lab.host("db1").unwrap().kill_mysqld().unwrap();
    assert_eq!(stand::new_primary(&group, "db1"), "db2");
}

#[test]
fn status_promises_no_failover_to_a_replica_that_the_witnesses_cannot_reach() {
    let lab = Release::Mysql.lab(LabSpec { managers: 6, ..two() });
    let group = Release::Mysql.group(&lab, &[]);
    let deny = format!(
        "nft 'add table inet t; add chain inet t o {{ type filter hook output priority 0; }}; \
        add rule inet t o ip daddr {} tcp dport 3306 reject with tcp reset'",
        lab.host("db2").unwrap().ip()
    );
    for name in ["w2", "w3"] {
        group.on_witness_host(name, &deny).unwrap();
    }
    stand::wait("the refusal", || {
        group.cluster().unwrap()["forecasts"][0]["refusals"][0]["code"] == "gate.not_ready"
    });
}

#[test]
fn candidate_with_a_compressed_protocol_fetches_from_a_witness_instead_of_a_filtered_replica() {
    let lab = Release::Mysql.lab(LabSpec { servers: 3, ..two() });
    let group = Release::Mysql.group(&lab, &[]);
    sql(&lab, "db2", "SET GLOBAL replica_compressed_protocol = ON");
    sql(
        &lab,
        "db3",
        "STOP REPLICA SQL_THREAD; CHANGE REPLICATION FILTER REPLICATE_IGNORE_TABLE = (app.t); START REPLICA",
    );
    lab.split("db1", "db2").unwrap();
    sql(&lab, "db1", "INSERT INTO app.t (id) VALUES (1); INSERT INTO app.w (id) VALUES (1)");
    stand::wait("db3 to apply", || sql(&lab, "db3", "SELECT COUNT(*) FROM app.w") == "1");
    sql(&lab, "db3", "FLUSH NO_WRITE_TO_BINLOG RELAY LOGS; FLUSH NO_WRITE_TO_BINLOG RELAY LOGS");
    lab.host("db1").unwrap().power_off().unwrap();
    assert_eq!(stand::new_primary(&group, "db1"), "db2");
    assert_eq!(sql(&lab, "db2", "SELECT COUNT(*) FROM app.t"), "1");
    assert!(stand::report(&group)["election"]["donor"].is_null());
}

#[test]
fn status_promises_no_failover_while_mariadb_replicates_a_temporary_table() {
    let lab = Release::MariaDb.lab(two());
    let group = Release::MariaDb.group(&lab, &[]);
    let mut session = lab.host("db1").unwrap().session().unwrap();
    session
        .sql(
            stand::SOON,
            "SET binlog_format = STATEMENT; CREATE TEMPORARY TABLE app.staged (id INT)",
        )
        .unwrap();
    stand::wait("the refusal", || {
        group.cluster().unwrap()["forecasts"][2]["refusals"][0]["code"] == "gate.not_ready"
    });
    drop(session);
    settled(&group);
}

#[test]
fn status_promises_no_failover_while_the_accounts_of_connected_witnesses_are_locked() {
    let lab = Release::Mysql.lab(two());
    let group = Release::Mysql.group(&lab, &[]);
    let accounts = sql(
        &lab,
        "db1",
        "SELECT GROUP_CONCAT(User, '@', QUOTE(Host)) FROM mysql.user WHERE User LIKE 'repl_w_'",
    );
    sql(&lab, "db1", &format!("ALTER USER {accounts} ACCOUNT LOCK"));
    stand::wait("the refusal", || {
        group.cluster().unwrap()["forecasts"][0]["refusals"][0]["code"] == "gate.not_ready"
    });
}

#[test]
fn neither_a_renamed_witness_nor_a_renamed_cluster_gets_a_second_copy() {
    let lab = Release::Mysql.lab(two());
    let group = Release::Mysql.group(&lab, &[]);
    let (text, file) = (
        group.expect("client", &["cluster", "show", "app1"]).unwrap(),
        group.dir().join("renamed.toml"),
    );
    let apply = |old, new| {
        std::fs::write(&file, text.replace(old, new)).unwrap();
        group.expect("client", &["cluster", "apply", file.to_str().unwrap()])
    };
    let refusal = apply("w3\"", "x3\"").unwrap_err().to_string();
    assert!(refusal.contains("can have its address"), "{refusal}");
    group.expect("client", &["cluster", "remove", "app1", "--yes"]).unwrap();
    apply("\"app1\"", "\"shop\"").unwrap();
    stand::wait("the refusal", || {
        group.status().unwrap().to_string().contains("for the cluster app1")
    });
    sql(&lab, "db1", "INSERT INTO app.t (id) VALUES (1)");
}
