//! The fence ladder of mode `fenced` on real servers, rung by rung. A trusted power switch is in
//! `mha.rs`, an operator's word in `modes.rs`.

use conclave_lab::{Group, GroupSpec, Host, Lab, WriterSpec};

use super::{
    modes::{lab, report, write_and_settle},
    stand::{self, SOON},
};

/// What systemctl says on that host.
fn said(host: &Host, args: &[&str]) -> String {
    host.systemctl(args).expect("run systemctl")
}

/// Takes writes, or is asked in vain.
fn answers(host: &Host) -> bool {
    host.sql("SELECT 1").is_ok()
}

/// What the report says of the first attempt, on one line.
fn told(group: &Group<'_>) -> String {
    report(group, "app1-1").split_whitespace().collect::<Vec<_>>().join(" ")
}

/// The definition, changed by `change`, is applied.
pub fn redefine(group: &Group<'_>, change: impl Fn(&str) -> String) {
    let file = group.write_cluster("", &[]).expect("write the definition");
    let text = std::fs::read_to_string(&file).unwrap();
    std::fs::write(&file, change(&text)).unwrap();
    group.expect("m1", &["cluster", "apply", &file.display().to_string()]).expect("apply it");
}

/// It would come back writable: its configuration says so, and its service manager starts it at once and
/// at boot.
#[test]
fn fenced_primary_stays_down_over_a_reboot_of_its_host_until_it_is_wanted_back() {
    let lab = super::modes::without_semi_sync(stand::prepared_lab());
    let db1 = lab.host("db1").unwrap();
    let program = db1.mysqld_program().unwrap();
    let boots = |from: &str, to: &str| {
        let cnf = db1.srv().join("my.cnf");
        let text = std::fs::read_to_string(&cnf).unwrap();
        assert!(text.contains(from), "{text}");
        std::fs::write(&cnf, text.replace(from, to)).unwrap();
    };
    boots("read_only=ON\nsuper_read_only=ON", "read_only=OFF\nsuper_read_only=OFF");
    db1.kill_mysqld().unwrap();
    let mut systemd = db1.boot_systemd(&program).unwrap();
    stand::wait("systemd to start mysqld", || answers(&db1));
    let policy = vec!["last_failover_minutes = 0".to_owned()];
    let group = GroupSpec { mode: "fenced".into(), policy, ..stand::spec() };
    let group = Group::form(&lab, group).expect("form the group");
    // Without that it would not be healthy: nothing would keep the primary down.
    redefine(&group, |text| text.replace("[defaults]\n", "[defaults]\nservice = \"mysql\"\n"));
    group.wait_healthy(SOON).expect("db1 is adopted");
    write_and_settle(&lab, "db1");
    let shown = group.cli("m1", &["cluster", "harden", "app1"]).unwrap();
    let shown = String::from_utf8_lossy(&shown.stdout).into_owned();
    assert!(
        !shown.contains("KillSignal"),
        "only the waiting commits of quorum mode need it: {shown}"
    );

    // It hangs, so that only the fence ends it.
    let at = stand::now();
    said(&db1, &["kill", "--signal=STOP", "mysql"]);
    let mut writer = lab.write(&WriterSpec::default()).unwrap();
    stand::writes_again(&mut writer, at);
    let primary = stand::new_primary(&group, "db1");
    let told = told(&group);
    assert!(told.contains("mysql.service cannot start while"), "{told}");
    let is_held = || {
        assert!(!answers(&db1), "it was started again");
        said(&db1, &["status", "mysql"]).contains("fenced-by-conclave.conf was not met")
    };
    assert_ne!(said(&db1, &["is-active", "mysql"]).trim(), "active");
    said(&db1, &["start", "mysql"]);
    stand::wait("systemd to refuse to start it again", is_held);

    // A child of this test: without its end the host would not be gone.
    systemd.kill().unwrap();
    db1.power_off().unwrap();
    db1.power_on(false).unwrap();
    let _systemd = db1.boot_systemd(&program).unwrap();
    stand::wait("systemd to refuse to start it at boot", is_held);
    assert_eq!(stand::reached_writable(&lab), [&*primary]);

    boots("read_only=OFF\nsuper_read_only=OFF", "read_only=ON\nsuper_read_only=ON");
    group.expect("m1", &["rejoin", "app1", "db1", "--yes"]).expect("it is started");
    let healthy = group.wait_healthy(SOON).expect("db1 rejoins");
    assert_eq!(stand::role(&healthy, "db1"), "replica");
    assert_eq!(stand::writable(&lab), [&*primary]);
    stand::nothing_lost(&lab, writer, &primary);
}

/// Nobody logs in to its host, and one manager alone reaches its mysqld.
#[test]
fn primary_that_one_manager_reaches_over_sql_alone_is_closed_for_good_and_replaced() {
    let lab = super::modes::without_semi_sync(stand::prepared_lab());
    // Without SSH the managers cannot read the primary's option files.
    let group = stand::group_in(&lab, "fenced", &["assume = [\"read_only_boot\"]"]);
    let no_login = "name = \"db1\"\nssh = { user = \"root\", port = 1 }\n";
    redefine(&group, |text| text.replace("name = \"db1\"\n", no_login));
    stand::wait_problem(&group, "problem.host_unreachable");
    write_and_settle(&lab, "db1");
    for other in ["m2", "m3", "db2", "db3"] {
        lab.split(other, "db1").unwrap();
    }
    let primary = stand::new_primary(&group, "db1");
    assert_eq!(stand::writable(&lab), [&*primary], "db1 runs on");
    let db1 = lab.host("db1").unwrap();
    let persisted = "SELECT VARIABLE_VALUE FROM performance_schema.persisted_variables \
                     WHERE VARIABLE_NAME = 'super_read_only'";
    assert_eq!(db1.sql_value(persisted).unwrap(), "ON");
    let told = told(&group);
    for line in [
        "on db1 and make it read-only",
        "persist read_only, super_read_only on db1",
        "lost nothing: the old primary was made read-only",
    ] {
        assert!(told.contains(line), "{line} is not in {told}");
    }
    lab.heal().unwrap();
    let is_back = |cluster: &serde_json::Value| stand::role(cluster, "db1") == "replica";
    group.wait_cluster("waiting for db1 to rejoin", SOON, is_back).unwrap();
    let writer = stand::writer(&lab);
    stand::nothing_lost(&lab, writer, &primary);
}

/// The leader has lost its way to it, and the others have not.
#[test]
fn dead_primary_is_fenced_by_a_manager_that_reaches_its_host() {
    let lab: Lab = lab();
    let group = stand::group_in(&lab, "fenced", &[]);
    write_and_settle(&lab, "db1");
    let leader = group.leader().unwrap().expect("somebody leads");
    lab.split(&leader, "db1").unwrap();
    lab.host("db1").unwrap().kill_mysqld().unwrap();
    let primary = stand::new_primary(&group, "db1");
    let told = told(&group);
    assert!(told.contains("fence: gone"), "{told}");
    assert_ne!(group.leader().unwrap(), Some(leader));
    let writer = stand::writer(&lab);
    stand::nothing_lost(&lab, writer, &primary);
}
