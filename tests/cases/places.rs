//! Servers without GTIDs, which follow by file and position: failed over as MHA did, with what only the dead
//! primary's disk holds, and with replicas that are behind by different amounts.

use conclave_lab::{Host, Lab, LabSpec, WRITER_VIP, change_source};
use serde_json::{Value, json};

use super::{
    data::{insert, state},
    names,
    stand::{self, SOON},
    switchover::{struck_with, switched, text},
};

/// db1 takes writes, the others follow it from the place where they all began.
fn lab() -> Lab {
    lab_with(LabSpec::default())
}

pub fn lab_with(spec: LabSpec) -> Lab {
    let lines = ["gtid_mode=OFF", "enforce_gtid_consistency=OFF"];
    let my_cnf = lines.map(Into::into).into_iter().chain(spec.my_cnf).collect();
    let lab = Lab::up(LabSpec { my_cnf, ..spec }).expect("bring the lab up");
    let db1 = lab.host("db1").unwrap();
    for replica in &lab.servers()[1..] {
        follow(replica, &db1);
    }
    db1.sql("SET GLOBAL read_only = OFF").unwrap();
    lab.move_vip(WRITER_VIP, "db1").unwrap();
    lab
}

/// From where the other one stands now.
fn follow(replica: &Host, source: &Host) {
    let [file, position] = stand::log_status(source);
    let at = format!("SOURCE_LOG_FILE='{file}', SOURCE_LOG_POS={position}");
    let change = change_source(&replica.name(), source.ip());
    let change = change.replace("SOURCE_AUTO_POSITION=1", &at);
    replica.sql(&format!("STOP REPLICA; {change}; START REPLICA")).unwrap();
}

fn count(host: &Host) -> String {
    host.sql_value("SELECT COUNT(*) FROM app.t").unwrap_or_default()
}

/// Twice in a row, so that the last one follows a log that it has never seen before; then a former primary
/// is made anew by hand.
#[test]
fn killed_primary_without_gtids_is_replaced_and_kept_out_until_it_is_made_anew() {
    let lab = lab();
    let group = stand::group_in(&lab, "fenced", &["last_failover_minutes = 0"]);
    let db1 = lab.host("db1").unwrap();
    insert(&db1, 0..100);
    db1.sql("FLUSH BINARY LOGS").unwrap();
    insert(&db1, 100..200);
    let level = |host: &Host, rows: &str| {
        stand::wait("the replicas to be level", || count(host) == rows);
    };
    lab.servers().iter().for_each(|host| level(host, "200"));
    let file = |host: &Host| {
        let rows = host.sql("SHOW BINARY LOG STATUS").or_else(|_| host.sql("SHOW MASTER STATUS"));
        rows.unwrap()[0][0].clone()
    };
    let last = file(&db1);
    db1.kill_mysqld().unwrap();
    let second = stand::new_primary(&group, "db1");
    let second = lab.host(&second).unwrap();
    insert(&second, 200..300);
    let third =
        lab.servers().into_iter().find(|it| ![db1.name(), second.name()].contains(&it.name()));
    let third = third.unwrap();
    level(&third, "300");
    db1.start_mysqld().unwrap();
    let is_out = |cluster: &Value| stand::role(cluster, "db1") == "quarantined";
    group.wait_cluster("waiting for db1 to be kept out", SOON, is_out).unwrap();
    let refused = group.cli("m1", &["rejoin", "app1", "db1", "--discard-all"]).unwrap();
    let said = String::from_utf8_lossy(&refused.stdout).into_owned();
    assert!(!refused.status.success() && said.contains("without GTIDs"), "{refused:?}");
    assert_eq!(stand::writable(&lab), [second.name()]);
    second.kill_mysqld().unwrap();
    assert_eq!(stand::new_primary(&group, &second.name()), third.name());
    insert(&third, 300..400);
    assert_eq!(count(&third), "400");
    db1.rebuild_mysqld(&third).unwrap();
    follow(&db1, &third);
    insert(&third, 400..500);
    level(&db1, "500");
    let is_back = |cluster: &Value| stand::role(cluster, "db1") == "replica";
    group.wait_cluster("waiting for db1 to be taken in", SOON, is_back).unwrap();
    let next = file(&db1);
    assert!(next > last, "its log goes on behind the old one: {next}, {last}");
}

/// As MHA's users do it by hand: one process, begun when all is over. What it says.
fn replace_dead(lab: &Lab, conf: &std::path::Path, master: &Host) -> String {
    let conf = format!("--conf={}", conf.display());
    let dead = format!("--dead_master_host={}", master.ip());
    let switch = [&*conf, "--master_state=dead", "--interactive=0", &dead];
    let (code, said) = names::run(&lab.host("m1").unwrap(), "masterha_master_switch", &switch);
    assert_eq!(code, Some(0), "{said}");
    said
}

#[test]
fn master_without_gtids_that_was_dead_before_the_command_is_replaced_and_its_last_rows_are_saved() {
    let lab = lab();
    let [db1, db2, db3] = ["db1", "db2", "db3"].map(|name| lab.host(name).unwrap());
    insert(&db1, 0..50);
    for host in [&db2, &db3] {
        stand::wait("the replicas to be level", || count(host) == "50");
    }
    lab.split("db1", "db2").unwrap();
    lab.split("db1", "db3").unwrap();
    insert(&db1, 50..100);
    db1.kill_mysqld().unwrap();
    let said = replace_dead(&lab, &names::conf(&lab, ""), &db1);
    assert_eq!(stand::reached_writable(&lab).len(), 1, "{said}");
    assert_eq!([count(&db2), count(&db3)], ["100", "100"], "{said}");
}

/// db2 is a `candidate_master` without a binary log, and db3 follows db4.
#[test]
fn slave_without_a_log_is_passed_over_and_a_slave_of_a_slave_is_left_where_it_is() {
    let lab = lab_with(LabSpec { servers: 4, ..LabSpec::default() });
    let [db1, db2, db3, db4] = ["db1", "db2", "db3", "db4"].map(|name| lab.host(name).unwrap());
    follow(&db3, &db4);
    stand::restart_with(&db2, "skip_log_bin\nlog_replica_updates=OFF");
    follow(&db2, &db1);
    let file = names::conf(&lab, "multi_tier_slave=1\n");
    let text = std::fs::read_to_string(&file).unwrap();
    std::fs::write(&file, text.replace("[server2]", "[server2]\ncandidate_master=1")).unwrap();
    insert(&db1, 0..50);
    stand::wait("the replicas to be level", || [&db2, &db3].map(count) == ["50"; 2]);
    ["db2", "db4"].iter().for_each(|replica| lab.split("db1", replica).unwrap());
    insert(&db1, 50..100);
    db1.kill_mysqld().unwrap();
    replace_dead(&lab, &file, &db1);
    assert_eq!(stand::reached_writable(&lab), ["db4"]);
    insert(&db4, 100..150);
    assert_eq!(count(&db4), "150");
    stand::wait("the servers to be equal", || {
        [&db2, &db3].iter().all(|it| state(it) == state(&db4))
    });
}

/// The one that has more has purged its own, as servers do with what they have applied.
#[test]
fn without_the_disk_and_relay_logs_the_replica_that_has_less_is_left_behind_if_it_may_be() {
    let lab = lab();
    let group = stand::group_in(&lab, "best_effort", &[]);
    let [db1, db3] = ["db1", "db3"].map(|name| lab.host(name).unwrap());
    let file = group.write_cluster("", &[]).unwrap();
    let text = std::fs::read_to_string(&file).unwrap();
    std::fs::write(&file, text.replace("[defaults]", "[defaults]\nmay_be_left_behind = true"))
        .unwrap();
    group.expect("m1", &["cluster", "apply", &file.display().to_string()]).unwrap();
    // db2 would be chosen of two equal ones.
    lab.split("db1", "db2").unwrap();
    insert(&db1, 0..100);
    stand::wait("db3 to have it all", || count(&db3) == "100");
    // Told where it stands, it begins new ones.
    follow(&db3, &db1);
    lab.isolate("db1").unwrap();
    assert_eq!(stand::new_primary(&group, "db1"), "db3");
    assert_eq!(count(&db3), "100");
    let says = |cluster: &Value| cluster.to_string().contains("rebuild it from a backup");
    group.wait_cluster("waiting for what is to be done about db2", SOON, says).unwrap();
    let db2 = lab.host("db2").unwrap();
    assert_eq!(count(&db2), "0");
    // Back, the old primary is a source again for who needs one.
    lab.heal().unwrap();
    let is_back = |cluster: &Value| stand::role(cluster, "db2") == "replica" && !says(cluster);
    group.wait_cluster("waiting for db2 to be back", SOON, is_back).unwrap();
    insert(&db3, 100..200);
    stand::wait("db2 to have it all", || count(&db2) == "200");
}

/// db3 hears nothing of db1 any more when writes end there, and takes itself for connected.
#[test]
fn replica_that_lacks_the_last_writes_of_a_handover_without_gtids_gets_them_from_the_old_primary() {
    let lab = lab();
    let mut group = stand::group_in(&lab, "fenced", &[]);
    let mut writer = stand::slow_writer(&lab);
    let told =
        struck_with(&mut group, &["--to", "db2"], "level", |_, _| lab.split("db1", "db3").unwrap());
    assert!(told.status.success(), "{}", text(&told));
    let healthy = |cluster: &Value| {
        let names = ["db1", "db2", "db3"];
        let replicate = names.iter().filter(|name| stand::role(cluster, name) == "replica").count();
        cluster["primary"] == "db2" && replicate == 2 && cluster["problems"] == json!([])
    };
    let status = group.cluster().unwrap();
    assert!(!healthy(&status), "db3 was not left behind: {status}");
    lab.heal().unwrap();
    stand::writes_again(&mut writer, stand::now());
    group.wait_cluster("waiting for db3 to be back", SOON, healthy).unwrap();
    stand::nothing_lost(&lab, writer, "db2");
    let all = state(&lab.host("db2").unwrap());
    for server in lab.servers() {
        stand::wait("the servers to be equal", || state(&server) == all);
    }
}

/// Under writes, and without a way back that rests on GTIDs.
#[test]
fn servers_without_gtids_are_handed_over_and_back_and_lose_nothing() {
    let lab = lab();
    let group = stand::group_in(&lab, "fenced", &[]);
    let mut writer = stand::slow_writer(&lab);
    for primary in ["db2", "db3", "db1"] {
        group.wait_healthy(SOON).unwrap();
        let at = stand::now();
        switched(&group, &["--to", primary]);
        stand::writes_again(&mut writer, at);
        assert_eq!(stand::writable(&lab), [primary]);
    }
    group.wait_healthy(SOON).unwrap();
    stand::nothing_lost(&lab, writer, "db1");
    let all = state(&lab.host("db1").unwrap());
    for server in lab.servers() {
        stand::wait("the servers to be equal", || state(&server) == all);
    }
}
