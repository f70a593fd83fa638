//! Mode `quorum` on MariaDB.

use std::time::Duration;

use conclave_lab::{Group, Lab, LabSpec, WriterSpec, lost_acked, mariadb};
use serde_json::Value;

use super::{
    hooks,
    stand::{self, SOON},
    switchover::{equal, switched},
};

fn lab() -> Lab {
    mariadb::up_semi_sync(LabSpec::default()).unwrap()
}

#[test]
#[ignore = "needs MariaDB: run it by hand"]
fn mariadb_is_handed_over_and_then_loses_its_host_and_no_acknowledged_write_is_lost() {
    let lab = lab();
    let group = stand::group(&lab, &[]);
    let mut writer = stand::slow_writer(&lab);
    switched(&group, &["--to", "db2"]);
    group.wait_healthy(SOON).unwrap();
    stand::writes_again(&mut writer, stand::now());
    lab.host("db2").unwrap().power_off().unwrap();
    stand::writes_again(&mut writer, stand::now());
    let primary = stand::new_primary(&group, "db2");
    let waits = lab.host(&primary).unwrap().sql("SHOW STATUS LIKE 'Rpl_semi_sync_master_status'");
    assert_eq!(waits.unwrap()[0][1], "ON");
    stand::nothing_lost(&lab, writer, &primary);
}

/// A slow hook holds the switchover after it has moved db3 behind db2.
#[test]
#[ignore = "needs MariaDB: run it by hand"]
fn mariadb_host_that_is_lost_in_a_switchover_is_replaced_without_a_loss() {
    let lab = lab();
    let group = stand::group(&lab, &[]);
    hooks::script(&group, "slow", "sleep 8");
    hooks::hook(&group, "[[hook]]\nname = \"slow\"\non = [\"closing\"]\nrequired = false\n");
    let mut writer = stand::slow_writer(&lab);
    let db2 = lab.host("db2").unwrap();
    let words = ["switchover", "app1", "--to", "db2", "--deadline", "60s", "--yes"];
    std::thread::scope(|scope| {
        scope.spawn(|| group.cli("client", &words));
        stand::wait("db3 to follow db2", || db2.sql("SHOW SLAVE HOSTS").unwrap().len() == 1);
        assert_eq!(db2.sql_value("SELECT @@read_only IN (1, 'ON')").unwrap(), "1");
        lab.host("db1").unwrap().power_off().unwrap();
    });
    let primary = stand::new_primary(&group, "db1");
    stand::writes_again(&mut writer, stand::now());
    stand::nothing_lost(&lab, writer, &primary);
}

#[test]
#[ignore = "needs MariaDB: run it by hand"]
fn killed_mariadb_is_replaced_twice_and_rejoins_as_an_acker() {
    let lab = lab();
    let group = stand::group(&lab, &["last_failover_minutes = 0"]);
    let mut primary = "db1".to_owned();
    for _ in 0..2 {
        let history = stand::nothing_lost(&lab, stand::writer(&lab), &primary);
        let old = lab.host(&primary).unwrap();
        old.kill_mysqld().unwrap();
        primary = stand::new_primary(&group, &primary);
        assert_eq!(lost_acked(&history, &lab.host(&primary).unwrap()).unwrap(), [0; 0]);
        old.start_mysqld().unwrap();
        group.wait_healthy(SOON).unwrap();
    }
    equal(&lab, &primary);
}

/// Its clients run on its own host, and wait as long as it takes.
#[test]
#[ignore = "needs MariaDB: run it by hand"]
fn isolated_mariadb_acknowledges_nothing_and_is_fenced_when_the_network_is_back() {
    let lab = lab();
    let group = stand::group(&lab, &[]);
    let db1 = lab.host("db1").unwrap();
    let (host, address) = ("db1".into(), db1.ip());
    let spec =
        WriterSpec { host, address, connections: 8, op_deadline: SOON, ..WriterSpec::default() };
    let mut writer =
        lab.write(&WriterSpec { interval: Duration::from_millis(20), ..spec }).unwrap();
    writer.wait_ok_after(0, SOON).unwrap();
    lab.isolate("db1").unwrap();
    let primary = stand::new_primary(&group, "db1");
    lab.heal().unwrap();
    stand::wait("db1 to be fenced", || db1.mysqld_pid().unwrap().is_none());
    stand::nothing_lost(&lab, writer, &primary);
}

/// The acknowledged writes are in the relay logs, which `STOP SLAVE; START SLAVE` discards.
#[test]
#[ignore = "needs MariaDB: run it by hand"]
fn mariadb_ackers_that_discarded_their_relay_logs_refuse_the_failover() {
    let lab = lab();
    let group = stand::group(&lab, &[]);
    let [db1, ackers @ ..] = &lab.servers()[..] else { panic!("no servers") };
    for acker in ackers {
        acker.sql("STOP SLAVE SQL_THREAD").unwrap();
    }
    let history = stand::writer(&lab).stop().unwrap();
    db1.power_off().unwrap();
    for acker in ackers {
        acker.sql_within(SOON, "STOP SLAVE; START SLAVE").unwrap();
        assert_ne!(lost_acked(&history, acker).unwrap(), [0; 0]);
    }
    wait_refusal(&group, "gate.no_coverage");
    assert_eq!(stand::reached_writable(&lab), [""; 0]);

    // The managers read the missing writes from the old primary's disk.
    db1.power_on(false).unwrap();
    stand::wait("a writable server", || !stand::reached_writable(&lab).is_empty());
    let primary = lab.host(&stand::reached_writable(&lab)[0]).unwrap();
    assert_eq!(lost_acked(&history, &primary).unwrap(), [0; 0]);
}

fn wait_refusal(group: &Group<'_>, code: &str) {
    let is_refused = |cluster: &Value| {
        cluster["forecasts"][0]["refusals"].to_string().contains(code)
            && stand::problems(cluster).contains(&"problem.primary_down".into())
    };
    group.wait_cluster(&format!("waiting for {code}"), SOON, is_refused).unwrap();
}

#[test]
#[ignore = "needs MariaDB: run it by hand"]
fn mariadb_that_does_not_wait_is_refused_and_the_printed_statements_correct_it() {
    let lab = lab();
    let group = stand::group(&lab, &[]);
    let db1 = lab.host("db1").unwrap();
    db1.sql("SET GLOBAL rpl_semi_sync_master_enabled = OFF, rpl_semi_sync_master_timeout = 10")
        .unwrap();
    stand::wait_problem(&group, "problem.requirement");
    let shown = group.cli("client", &["cluster", "harden", "app1"]).unwrap().stdout;
    let shown = String::from_utf8_lossy(&shown);
    println!("{shown}");
    for statement in shown.lines().map(str::trim).filter(|line| line.starts_with("SET GLOBAL")) {
        db1.sql(statement).unwrap();
    }
    group.wait_healthy(SOON).unwrap();
}
