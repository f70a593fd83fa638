//! Failovers that only witnesses make possible.

use conclave_lab::{Group, LabSpec, Signal, WriterSpec, healing, lost_acked, witness::NAMES};

use super::{
    super::{
        fence::redefine,
        field::transport::encrypt_logs,
        switchover::{equal, switched},
    },
    Release, SOON, hold_failovers, patient_writer, power_off, semi_sync, settled, stand, two,
    wait_log, writes_more,
};

/// A failover without one witness needs a replica that the managers have seen caught up since its restart. In the lab no witness
/// shares the primary's host, so the forecast shows that only while the witness is down.
fn wait_until_w1_can_be_spared(group: &mut Group<'_>) {
    group.witness("w1").unwrap().kill().unwrap();
    group.wait_witness("w1", "unreachable", SOON).unwrap();
    group
        .wait_cluster("a forecast without w1", SOON, |it| it["forecasts"][1]["to"].is_string())
        .unwrap();
    group.start_witness("w1").unwrap();
    settled(group);
}

/// A switchover, a killed primary that rejoins, and a lost host whose replica lacks acknowledged transactions.
fn life_of_two_servers(release: Release, spec: LabSpec) {
    let lab = release.lab(spec);
    let mut group = release.group(&lab, &["last_failover_minutes = 0"]);
    let [db1, db2] = &lab.servers()[..] else { panic!("two servers") };
    let mut writer = stand::slow_writer(&lab);
    switched(&group, &["--to", "db2"]);
    settled(&group);
    writes_more(&mut writer, 10);

    // An idle primary has no unacknowledged commit, so it rejoins without a rebuild.
    let history = writer.stop().unwrap();
    db2.kill_mysqld().unwrap();
    assert_eq!(stand::new_primary(&group, "db2"), "db1");
    assert_eq!(lost_acked(&history, db1).unwrap(), [0; 0]);
    let mut writer = stand::slow_writer(&lab);
    db2.start_mysqld().unwrap();
    settled(&group);
    wait_until_w1_can_be_spared(&mut group);

    lab.split("db1", "db2").unwrap();
    writes_more(&mut writer, 50);
    db1.power_off().unwrap();
    power_off(&lab, &mut group, "w1");
    assert_eq!(stand::new_primary(&group, "db1"), "db2");
    stand::writes_again(&mut writer, stand::now());
    assert_eq!(
        [semi_sync(db2, "status"), semi_sync(db2, "no_tx"), semi_sync(db2, "clients")],
        ["ON", "0", "2"]
    );
    stand::nothing_lost(&lab, writer, "db2");
    println!("{}", group.expect("client", &["report", "app1"]).unwrap());
}

#[test]
fn two_servers_survive_a_switchover_a_kill_and_the_loss_of_a_host_with_its_manager_and_witness() {
    life_of_two_servers(Release::Mysql, two());
}

#[test]
#[ignore = "needs MySQL 5.7: run it by hand"]
fn two_servers_of_five_seven_survive_the_same() {
    life_of_two_servers(Release::FiveSeven, two());
}

#[test]
#[ignore = "needs MariaDB: run it by hand"]
fn two_servers_of_mariadb_survive_the_same() {
    life_of_two_servers(Release::MariaDb, two());
}

#[test]
fn replica_gets_compressed_transactions_of_an_encrypted_binlog_from_a_witness_without_ssh() {
    let lab = Release::Mysql.lab(two());
    let [db1, db2] = &lab.servers()[..] else { panic!("two servers") };
    encrypt_logs(&lab);
    db1.sql("SET GLOBAL binlog_transaction_compression = ON").unwrap();
    let group = Group::form(&lab, Release::Mysql.spec(&["witness_plaintext = true"])).unwrap();
    redefine(&group, |text| {
        let (head, rest) = text.split_once("[vip.writer]").unwrap();
        format!(
            "{}{}",
            head.replace("ssh = { user = \"root\" }\n", ""),
            &rest[rest.find("[policy]").unwrap()..]
        )
    });
    for name in NAMES {
        group.wait_witness(name, "acknowledging", SOON).unwrap();
    }
    group.wait_cluster("waiting for two acknowledgements", SOON, |it| it["acks"] == 2).unwrap();
    assert!(db1.sql("SHOW BINARY LOGS").unwrap().last().unwrap()[2] == "Yes");
    let mut writer = patient_writer(&lab, db1);
    lab.split("db1", "db2").unwrap();
    db1.sql("FLUSH BINARY LOGS; CREATE TABLE app.copied (PRIMARY KEY (n)) SELECT 7 AS n; XA START 'x'; INSERT INTO app.copied VALUES (8); XA END 'x'; XA PREPARE 'x'; XA COMMIT 'x'").unwrap();
    writes_more(&mut writer, 100);
    db1.power_off().unwrap();
    assert_eq!(stand::new_primary(&group, "db1"), "db2");
    stand::nothing_lost(&lab, writer, "db2");
    assert_eq!(
        db2.sql_value("INSERT INTO app.copied VALUES (9); SELECT SUM(n) FROM app.copied").unwrap(),
        "24"
    );
}

#[test]
fn three_servers_fail_over_while_one_replica_is_drained_and_again_while_one_is_down() {
    let lab = stand::lab();
    let group = Release::Mysql.group(&lab, &["last_failover_minutes = 0"]);
    let [db1, db2, db3] = &lab.servers()[..] else { panic!("three servers") };
    let mut writer = stand::slow_writer(&lab);
    group.expect("client", &["drain", "app1", "db3"]).unwrap();
    db3.kill_mysqld().unwrap();
    writes_more(&mut writer, 20);
    db1.power_off().unwrap();
    assert_eq!(stand::new_primary(&group, "db1"), "db2");
    writes_more(&mut writer, 20);

    db3.start_mysqld().unwrap();
    group.expect("client", &["undrain", "app1", "db3"]).unwrap();
    stand::wait_fit(&group, "db3");
    db2.kill_mysqld().unwrap();
    assert_eq!(stand::new_primary(&group, "db2"), "db3");
    writes_more(&mut writer, 20);
    stand::nothing_lost(&lab, writer, "db3");
}

#[test]
fn three_servers_fail_over_while_an_acknowledging_replica_is_down() {
    let lab = stand::lab();
    let group = Release::Mysql.group(&lab, &[]);
    let mut writer = stand::slow_writer(&lab);
    lab.host("db3").unwrap().power_off().unwrap();
    writes_more(&mut writer, 10);
    lab.host("db1").unwrap().power_off().unwrap();
    assert_eq!(stand::new_primary(&group, "db1"), "db2");
    writes_more(&mut writer, 10);
    stand::nothing_lost(&lab, writer, "db2");
}

/// The witness of the primary's rack cannot be sealed, and its acknowledgement alone must complete no commit.
fn rack_is_cut_off(release: Release) {
    let lab = release.lab(two());
    let group = release.group(&lab, &[]);
    let db1 = lab.host("db1").unwrap();
    let spec = WriterSpec {
        host: "db1".into(),
        address: db1.ip(),
        connections: 8,
        op_deadline: SOON,
        interval: std::time::Duration::from_millis(20),
        ..WriterSpec::default()
    };
    let mut writer = lab.write(&spec).unwrap();
    writes_more(&mut writer, 20);
    for (inside, outside) in ["db1", "m1"]
        .into_iter()
        .flat_map(|it| ["db2", "m2", "m3", "client"].map(|other| (it, other)))
    {
        lab.split(inside, outside).unwrap();
    }
    assert_eq!(stand::new_primary(&group, "db1"), "db2");
    lab.heal().unwrap();
    stand::wait("db1 to be stopped or quarantined", || {
        db1.mysqld_pid().unwrap().is_none()
            || stand::role(&group.cluster().unwrap(), "db1") == "quarantined"
    });
    stand::nothing_lost(&lab, writer, "db2");
    // Its copy has transactions that the new primary lacks, so it gets a new one.
    group.wait_witness("w1", "acknowledging", SOON).unwrap();
}

#[test]
fn primary_that_is_cut_off_with_one_witness_acknowledges_nothing() {
    rack_is_cut_off(Release::Mysql);
}

#[test]
#[ignore = "needs MariaDB: run it by hand"]
fn mariadb_that_is_cut_off_with_one_witness_acknowledges_nothing() {
    rack_is_cut_off(Release::MariaDb);
}

/// MariaDB takes the start of a request for the binlog as an acknowledgement.
#[test]
#[ignore = "needs MariaDB: run it by hand"]
fn mariadb_commit_waits_while_its_only_witness_reconnects() {
    let lab = Release::MariaDb.lab(two());
    let mut group = Release::MariaDb.group(&lab, &[]);
    let db1 = lab.host("db1").unwrap();
    db1.sql("CREATE TABLE app.long (v TEXT); SET GLOBAL max_binlog_size = 4096").unwrap();
    group.names().iter().for_each(|name| group.kill(name).unwrap());
    ["m2", "m3"].iter().for_each(|host| lab.split("db1", host).unwrap());
    std::thread::scope(|scope| {
        let commit = scope.spawn(|| {
            db1.sql_within(SOON, &format!("INSERT INTO app.long VALUES ('{}')", "x".repeat(8000)))
        });
        let has_row =
            || group.on_witness_host("w1", "grep -q xxxxxxxx /srv/witness/app1/binlog.*").is_ok();
        stand::wait("w1 to store the row", has_row);
        group.witness("w1").unwrap().kill().unwrap();
        group.start_witness("w1").unwrap();
        wait_log(&group, "w1", "running", 2);
        // The primary still has the connections that these two have given up.
        ["w2", "w3"].iter().for_each(|name| {
            stand::wait("the connection to end", || {
                group
                    .on_witness_host(name, "ss -Htn state established dport 3306")
                    .unwrap()
                    .is_empty()
            })
        });
        assert!(!commit.is_finished());
        let healed = std::time::Instant::now();
        lab.heal().unwrap();
        commit.join().unwrap().unwrap();
        println!("the commit ended {:?} after the network had healed", healed.elapsed());
    });
}

#[test]
fn promotion_ends_by_itself_after_two_sealed_witnesses_are_wiped() {
    let lab = Release::Mysql.lab(two());
    let mut group = Release::Mysql.group(&lab, &[]);
    let release = hold_failovers(&group);
    let history = stand::slow_writer(&lab).stop().unwrap();
    equal(&lab, "db1");
    lab.host("db1").unwrap().power_off().unwrap();
    NAMES.iter().for_each(|name| drop(group.wait_witness(name, "sealed", SOON).unwrap()));
    ["w1", "w2"].iter().for_each(|name| group.wipe_witness(name).unwrap());
    std::fs::write(release, "").unwrap();
    stand::slow_writer(&lab);
    assert_eq!(lost_acked(&history, &lab.host("db2").unwrap()).unwrap(), [0; 0]);
}

#[test]
fn witness_saves_the_writes_that_an_operator_has_given_up() {
    let lab = Release::Mysql.lab(two());
    let mut group = Release::Mysql.group(&lab, &[]);
    let db1 = lab.host("db1").unwrap();
    lab.split("db1", "db2").unwrap();
    db1.sql("CREATE TABLE app.given_up (n INT)").unwrap();
    NAMES.iter().for_each(|name| group.witness(name).unwrap().kill().unwrap());
    db1.power_off().unwrap();
    let args = ["failover", "app1", "--old-primary-is-dead", "--accept-loss", "--yes"];
    stand::wait_problem(&group, "problem.primary_down");
    println!("{:?}", stand::say(&group, "client", &args));
    assert_eq!(stand::new_primary(&group, "db1"), "db2");
    NAMES.iter().for_each(|name| group.start_witness(name).unwrap());
    NAMES.iter().for_each(|name| drop(group.wait_witness(name, "acknowledging", SOON).unwrap()));
    let read = format!(
        "{}/bin/mysqlbinlog /srv/witness/app1.saved/* | grep given_up",
        lab.install().prefix().display()
    );
    assert!(NAMES.iter().filter(|name| group.on_witness_host(name, &read).is_ok()).count() >= 2);
}

#[test]
fn wiped_witness_does_not_count_and_the_failover_waits_for_the_other_holder() {
    let lab = Release::Mysql.lab(two());
    let mut group = Release::Mysql.group(&lab, &[]);
    let mut writer = stand::slow_writer(&lab);
    lab.split("db1", "db2").unwrap();
    group.witness("w3").unwrap().kill().unwrap();
    writes_more(&mut writer, 20);
    // Only w1 and w2 hold the last writes.
    group.witness("w2").unwrap().signal(Signal::SIGSTOP).unwrap();
    lab.host("db1").unwrap().power_off().unwrap();
    group.wipe_witness("w1").unwrap();
    group.start_witness("w3").unwrap();
    group.wait_witness("w1", "stopped", SOON).unwrap();
    let refused = stand::say(&group, "client", &["failover", "app1", "--yes"]);
    assert!(!refused.status.success(), "{refused:?}");
    assert_eq!(stand::reached_writable(&lab), [""; 0]);
    group.witness("w2").unwrap().signal(Signal::SIGCONT).unwrap();
    assert_eq!(stand::new_primary(&group, "db1"), "db2");
    writes_more(&mut writer, 10);
    stand::nothing_lost(&lab, writer, "db2");
    group.wait_witness("w1", "acknowledging", SOON).unwrap();
}

#[test]
fn lagging_replicas_are_equal_after_a_recovery_from_a_witness() {
    let lab = stand::lab();
    let group = Release::Mysql.group(&lab, &[]);
    let mut writer = stand::slow_writer(&lab);
    for replica in ["db2", "db3"] {
        lab.split("db1", replica).unwrap();
        writes_more(&mut writer, 20);
    }
    let history = writer.stop().unwrap();
    let db1 = lab.host("db1").unwrap();
    db1.kill_mysqld().unwrap();
    let primary = stand::new_primary(&group, "db1");
    assert_eq!(lost_acked(&history, &lab.host(&primary).unwrap()).unwrap(), [0; 0]);
    lab.heal().unwrap();
    db1.start_mysqld().unwrap();
    settled(&group);
    equal(&lab, &primary);
}

fn crashes(count: usize) {
    let played = healing::play(Release::Mysql.spec(&[]), count).unwrap();
    println!("{played:?}");
    assert!(played.acknowledged > 0 && played.lost == 0, "{played:?}");
}

#[test]
fn two_servers_heal_after_three_crashes() {
    crashes(3);
}

#[test]
#[ignore = "takes ten minutes: run it by hand"]
fn two_servers_heal_after_twenty_crashes() {
    crashes(20);
}
