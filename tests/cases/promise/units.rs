//! The fence against systemd.

use std::cell::Cell;

use conclave_lab::{Group, GroupSpec, Lab, Process};
use serde_json::Value;

use super::{
    super::{fence::redefine, modes},
    SOON, say, stand, wait_risk,
};

const FOLDER: &str = "units/mysql.service.d";

/// A `fenced` cluster whose primary runs as the unit `mysql`. The unit sleeps before it starts mysqld, as a wrapper does.
fn under_systemd<'a>(lab: &'a Lab, policy: &str) -> (Process, Group<'a>) {
    let db1 = lab.host("db1").unwrap();
    let systemd = db1.move_to_systemd().unwrap();
    std::fs::create_dir_all(db1.srv().join(FOLDER)).unwrap();
    std::fs::write(
        db1.srv().join(FOLDER).join("slow.conf"),
        "[Service]\nRestartSec=0\nExecStartPre=/bin/sleep 2\n",
    )
    .unwrap();
    db1.systemctl(&["daemon-reload"]).unwrap();
    db1.sql("SET GLOBAL read_only = OFF").unwrap();
    let group = Group::form(lab, GroupSpec { mode: "fenced".into(), ..stand::spec() }).unwrap();
    redefine(&group, |text| {
        text.replace("name = \"db1\"\n", "name = \"db1\"\nservice = \"mysql\"\n")
            .replace("[policy]\n", &format!("[policy]\n{policy}\n"))
    });
    group.wait_healthy(SOON).unwrap();
    (systemd, group)
}

#[test]
fn fence_stops_a_unit_whose_restart_is_under_way_and_a_leftover_fence_is_removed() {
    let lab = modes::lab();
    let (_systemd, group) = under_systemd(&lab, "");
    let db1 = lab.host("db1").unwrap();
    db1.systemctl(&["kill", "--signal=KILL", "mysql"]).unwrap();
    stand::new_primary(&group, "db1");
    let state = db1.systemctl(&["is-active", "mysql"]).unwrap();
    assert!(["inactive", "failed"].contains(&state.as_str()), "the unit is {state}");

    let file = db1.srv().join(FOLDER).join("fenced-by-conclave.conf");
    let fence = std::fs::read(&file).unwrap();
    assert_eq!(say(&group, &["rejoin", "app1", "db1", "--yes"]).0, Some(0));
    std::fs::write(&file, fence).unwrap();
    stand::wait("the managers to remove the fence", || !file.exists());
    group.wait_healthy(SOON).unwrap();
}

#[test]
fn undone_failover_starts_the_primary_that_its_fence_has_killed() {
    let lab = modes::lab();
    let (_systemd, group) = under_systemd(
        &lab,
        "progress_budget_ms = 5000\nstep_deadline_ms = 2000\nretry_pause_ms = 60000",
    );
    let db1 = lab.host("db1").unwrap();
    // Both replicas fail on the next statement, but only after the fence has run.
    for replica in &lab.servers()[1..] {
        replica
            .sql(&super::super::field::unlogged(
                "INSERT INTO app.t VALUES (1, 'in the way', NOW())",
            ))
            .unwrap();
    }
    let slow = "INSERT INTO app.t SELECT 1, SLEEP(IF(@@read_only, 6, 0)), NOW()";
    db1.sql(&format!("SET binlog_format = STATEMENT; {slow}")).unwrap();
    db1.systemctl(&["kill", "--signal=STOP", "mysql"]).unwrap();
    let is_undone =
        |it: &serde_json::Value| it["last_attempt"]["outcome"].to_string().contains("undone");
    group.wait_cluster("waiting for the undo", SOON, is_undone).unwrap();
    stand::wait("db1 to take writes", || {
        db1.sql_value("SELECT @@read_only").is_ok_and(|it| it == "0")
    });
}

#[test]
fn unit_that_stops_mysqld_with_sigterm_is_a_risk_in_quorum_mode() {
    let lab = stand::lab();
    let group = stand::group(&lab, &[]);
    let db2 = lab.host("db2").unwrap();
    let _systemd = db2.move_to_systemd().unwrap();
    let said = wait_risk(&group, "kill_signal");
    assert!(
        said.contains("could lose writes, but leaves one primary")
            && said.contains("mysql.service"),
        "{said}"
    );
    db2.stop_unit_with_sigkill().unwrap();
    group.wait_healthy(SOON).unwrap();
}

#[test]
fn status_advises_a_start_only_if_systemd_does_not_start_mysqld() {
    let lab = modes::lab();
    let (_systemd, group) = under_systemd(&lab, "automatic = false");
    let db1 = lab.host("db1").unwrap();
    let actions = |cluster: &Value| {
        let reasons =
            cluster["problems"].as_array().into_iter().flatten().chain([&cluster["headline"]]);
        reasons.filter_map(|it| it["actions"].as_array()).flatten().cloned().collect::<Vec<Value>>()
    };
    let slow = "[Service]\nRestartSec=0\nExecStartPre=/bin/sleep 5\n";
    std::fs::write(db1.srv().join(FOLDER).join("slow.conf"), slow).unwrap();
    db1.systemctl(&["daemon-reload"]).unwrap();
    db1.systemctl(&["kill", "--signal=KILL", "mysql"]).unwrap();
    let has_awaited_start = Cell::new(false);
    let is_over = |cluster: &Value| {
        let all = actions(cluster);
        assert!(all.iter().all(|it| it["is_command"] == false), "{cluster:#}");
        has_awaited_start
            .set(has_awaited_start.get() || all.iter().any(|it| it["goal"] == "start"));
        has_awaited_start.get() && cluster["problems"][0].is_null()
    };
    group.wait_cluster("waiting for systemd's start", SOON, is_over).unwrap();

    db1.systemctl(&["stop", "mysql"]).unwrap();
    let is_advised = |it: &Value| it["headline"]["actions"][0]["kind"] == "start_mysqld";
    group.wait_cluster("waiting for the advice to start mysqld", SOON, is_advised).unwrap();
}
