//! Witnesses are turned on, restarted, watched and turned off while clients write.

use conclave_lab::{
    Group, LabSpec, Outcome, Signal, Writer,
    witness::{DATA_DIR, NAMES, status},
};

use super::{
    super::fence::redefine, Release, SOON, patient_writer, semi_sync, settled, stand, two,
    wait_log, writes_more,
};

fn no_write_has_failed(writer: Writer) {
    let history = writer.stop().unwrap();
    println!("longest pause: {:?}", history.longest_gap());
    let failed: Vec<_> = history.ops.iter().filter(|it| it.outcome != Outcome::Ok).collect();
    assert!(failed.is_empty(), "{failed:?}");
}

/// Waits for a condition, and expects that a failover is possible in every status until then.
fn stays_protected(group: &Group<'_>, what: &str, is_so: impl Fn(&serde_json::Value) -> bool) {
    let is_so = |it: &serde_json::Value| {
        assert!(it["acks"].as_u64() >= Some(1), "{it:#}");
        // A probe may fail on a loaded machine.
        let are_reached =
            it["servers"].as_array().unwrap().iter().all(|it| it["is_reached"] == true);
        let forecast = &it["forecasts"][0];
        assert!(!are_reached || forecast["to"].is_string(), "{what}: {forecast}\n{it:#}");
        is_so(it)
    };
    group.wait_cluster(what, SOON, is_so).unwrap();
}

#[test]
fn witnesses_are_turned_on_and_off_under_writes() {
    let lab = stand::lab();
    let mut group = stand::group(&lab, &[]);
    let db1 = lab.host("db1").unwrap();
    let mut writer = patient_writer(&lab, &db1);
    NAMES.iter().for_each(|name| group.start_witness(name).unwrap());
    let sections = group.witness_sections().unwrap();
    redefine(&group, |text| format!("{text}{sections}"));
    stand::wait_problem(&group, "problem.witness_down");
    println!(
        "{}",
        String::from_utf8_lossy(&group.cli("client", &["status", "app1"]).unwrap().stdout)
    );
    println!("{}", group.expect("client", &["cluster", "harden", "app1", "--apply"]).unwrap());
    stays_protected(&group, "two acknowledgements", |it| {
        it["acks"] == 2 && NAMES.iter().all(|name| status(it, name)["state"] == "acknowledging")
    });
    assert_eq!(semi_sync(&db1, "clients"), "5");
    writes_more(&mut writer, 50);
    group.wait_healthy(SOON).unwrap();
    println!("{}", group.expect("client", &["status", "app1"]).unwrap());

    redefine(&group, str::to_owned);
    stays_protected(&group, "the witnesses to leave", |it| {
        it["acks"] == 1 && it["witnesses"].is_null()
    });
    for name in NAMES {
        assert_eq!(group.on_witness_host(name, &format!("ls {DATA_DIR}")).unwrap(), "");
    }
    writes_more(&mut writer, 50);
    assert_eq!(semi_sync(&db1, "no_tx"), "0");
    no_write_has_failed(writer);
    group.wait_healthy(SOON).unwrap();
}

#[test]
fn two_servers_change_from_fenced_mode_to_witnesses_and_back() {
    let lab = Release::Mysql.lab(two());
    let mut group = stand::group_in(&lab, "fenced", &[]);
    let mut writer = patient_writer(&lab, &lab.host("db1").unwrap());
    NAMES.iter().for_each(|name| group.start_witness(name).unwrap());
    let sections = group.witness_sections().unwrap();
    redefine(&group, |text| format!("{}{sections}", text.replace("\"fenced\"", "\"quorum\"")));
    group.expect("client", &["cluster", "harden", "app1", "--apply"]).unwrap();
    settled(&group);
    writes_more(&mut writer, 50);
    redefine(&group, str::to_owned);
    group.wait_cluster("the witnesses to leave", SOON, |it| it["witnesses"].is_null()).unwrap();
    writes_more(&mut writer, 50);
    no_write_has_failed(writer);
    group.wait_healthy(SOON).unwrap();
}

fn restarts_without_managers(release: Release) {
    let lab = release.lab(two());
    let mut group = release.group(&lab, &[]);
    let [db1, db2] = &lab.servers()[..] else { panic!("two servers") };
    let mut writer = patient_writer(&lab, db1);
    group.names().iter().for_each(|name| group.kill(name).unwrap());
    db2.kill_mysqld().unwrap();
    for name in NAMES {
        group.witness(name).unwrap().signal(Signal::SIGTERM).unwrap();
        assert!(group.witness(name).unwrap().wait(SOON).unwrap().success());
        writes_more(&mut writer, 20);
        group.start_witness(name).unwrap();
        wait_log(&group, name, "running", 2);
    }
    // Commits wait while two witnesses are away, and complete when one is back.
    ["w1", "w2"].iter().for_each(|name| group.witness(name).unwrap().kill().unwrap());
    let before = writer.acked().unwrap().len();
    stand::wait("a commit to wait", || {
        db1.sql_value("SELECT COUNT(*) FROM information_schema.processlist WHERE state LIKE '%semi-sync ACK%' AND time > 1").unwrap() != "0"
    });
    assert!(writer.acked().unwrap().len() <= before + 8);
    group.start_witness("w1").unwrap();
    writes_more(&mut writer, 20);
    no_write_has_failed(writer);
    assert_eq!(group.on_witness_host("w3", &format!("find {DATA_DIR} -perm /077")).unwrap(), "");
    assert!(!group.last_words().contains(conclave_lab::REPL_PASSWORD));
}

#[test]
fn commits_go_on_without_managers_and_replica_while_witnesses_restart_in_turn() {
    restarts_without_managers(Release::Mysql);
}

#[test]
#[ignore = "needs MariaDB: run it by hand"]
fn commits_on_mariadb_go_on_while_witnesses_restart_in_turn() {
    restarts_without_managers(Release::MariaDb);
}

fn lost_witness_is_removed(release: Release) {
    let lab = release.lab(LabSpec::default());
    let mut group = release.group(&lab, &[]);
    let mut writer = patient_writer(&lab, &lab.host("db1").unwrap());
    group.witness("w3").unwrap().kill().unwrap();
    let sections = group.witness_sections().unwrap();
    redefine(&group, |text| text.replace(&sections, "").replace("acker = false\n", ""));
    group.wait_cluster("the witnesses to leave", SOON, |it| it["witnesses"].is_null()).unwrap();
    for server in lab.servers() {
        stand::wait("the lock", || {
            server.sql_value("SHOW CREATE USER repl_w3").unwrap().contains("ACCOUNT LOCK")
        });
    }
    writes_more(&mut writer, 20);
    no_write_has_failed(writer);
    group.wait_healthy(SOON).unwrap();
}

#[test]
fn removed_witness_that_does_not_answer_is_locked_out_of_every_server() {
    lost_witness_is_removed(Release::Mysql);
}

#[test]
#[ignore = "needs MariaDB: run it by hand"]
fn removed_witness_of_mariadb_is_locked_out_of_every_server() {
    lost_witness_is_removed(Release::MariaDb);
}

#[test]
fn commits_stay_semi_synchronous_while_a_cluster_with_witnesses_is_adopted_again() {
    let lab = Release::Mysql.lab(two());
    let group = Release::Mysql.group(&lab, &["last_acker = \"lower\""]);
    let db1 = lab.host("db1").unwrap();
    let mut writer = patient_writer(&lab, &db1);
    let switched_off = semi_sync(&db1, "no_times");
    group.expect("client", &["cluster", "remove", "app1", "--yes"]).unwrap();
    redefine(&group, str::to_owned);
    group.wait_cluster("two acknowledgements", SOON, |it| it["acks"] == 2).unwrap();
    settled(&group);
    writes_more(&mut writer, 20);
    assert_eq!([semi_sync(&db1, "no_times"), semi_sync(&db1, "no_tx")], [switched_off, "0".into()]);
    no_write_has_failed(writer);
}

#[test]
fn commits_complete_after_all_witnesses_are_wiped() {
    let lab = Release::Mysql.lab(two());
    let mut group = Release::Mysql.group(&lab, &[]);
    let db1 = lab.host("db1").unwrap();
    let mut writer = patient_writer(&lab, &db1);
    NAMES.iter().for_each(|name| group.witness(name).unwrap().kill().unwrap());
    stand::wait_problem(&group, "problem.last_acker_lost");
    println!(
        "{}",
        String::from_utf8_lossy(&group.cli("client", &["status", "app1"]).unwrap().stdout)
    );
    NAMES.iter().for_each(|name| group.wipe_witness(name).unwrap());
    writes_more(&mut writer, 20);
    settled(&group);
    db1.kill_mysqld().unwrap();
    stand::new_primary(&group, "db1");
    stand::nothing_lost(&lab, writer, "db2");
}

#[test]
fn witnesses_keep_acknowledging_through_a_rotation_of_the_passwords() {
    let lab = conclave_lab::Lab::up_replicated(two()).unwrap();
    let mut group = Release::Mysql.group(&lab, &[]);
    let db1 = lab.host("db1").unwrap();
    let mut writer = patient_writer(&lab, &db1);
    db1.sql("ALTER USER repl_w1 REQUIRE SSL").unwrap();
    group.expect("client", &["cluster", "rotate-passwords", "app1"]).unwrap();
    settled(&group);
    for name in NAMES {
        group.witness(name).unwrap().kill().unwrap();
        group.wait_witness(name, "unreachable", SOON).unwrap();
        group.start_witness(name).unwrap();
        group.wait_witness(name, "acknowledging", SOON).unwrap();
    }
    writes_more(&mut writer, 20);
    no_write_has_failed(writer);
}

#[test]
fn damaged_copy_is_named_by_status_and_is_replaced_and_its_binlog_files_stay() {
    let lab = Release::Mysql.lab(two());
    let mut group = Release::Mysql.group(&lab, &[]);
    let mut writer = patient_writer(&lab, &lab.host("db1").unwrap());
    group.expect("client", &["pause", "app1", "--reason", "test"]).unwrap();
    group.witness("w2").unwrap().kill().unwrap();
    group
        .on_witness_host("w2", &format!("sed -i s/:3306,/:3307,/ {DATA_DIR}/app1/copy.json"))
        .unwrap();
    group.start_witness("w2").unwrap();
    let sentence =
        "witness w2 does not count: its copy is damaged: copy.json does not match its checksum";
    group.wait_cluster(sentence, SOON, |it| it["problems"].to_string().contains(sentence)).unwrap();
    wait_log(&group, "m1", "the copy of witness w2 is damaged", 1);

    group.expect("client", &["resume", "app1"]).unwrap();
    settled(&group);
    let mysqlbinlog = lab.install().program("mysqlbinlog");
    let read = format!("{} {DATA_DIR}/app1.saved/damaged-*", mysqlbinlog.display());
    assert!(group.on_witness_host("w2", &read).unwrap().contains("Write_rows"));
    writes_more(&mut writer, 20);
    no_write_has_failed(writer);
}
