//! Commits that wait on the old primary, and that an operator releases.

use conclave_lab::{Group, Lab, Signal};

use super::{returning::waiting_alone, stand};

const SEMI_SYNC: &str = "SET GLOBAL rpl_semi_sync_source_enabled";

fn signal_managers(group: &mut Group<'_>, signal: Signal) {
    group.names().iter().for_each(|it| group.manager(it).unwrap().signal(signal).unwrap());
}

fn wait_told_ok(lab: &Lab) {
    stand::wait("the client's OK", || {
        std::fs::read_to_string(lab.root().join("alone.log")).unwrap().contains("told OK")
    });
}

fn assert_recovered(lab: &Lab, group: &Group<'_>) {
    let primary = lab.host(&stand::new_primary(group, "db1")).unwrap();
    assert_eq!(primary.sql_value("SELECT COUNT(*) FROM app.w WHERE id = 9000001").unwrap(), "1");
    let report = stand::report(group);
    assert!(
        report["loss_form"] == "none" && report["loss"].to_string().contains("binary log of db1"),
        "{report}"
    );
}

#[test]
fn commit_of_a_shutdown_that_the_managers_have_missed_is_on_the_new_primary() {
    let lab = stand::lab();
    let mut group = stand::group(&lab, &[]);
    let db1 = lab.host("db1").unwrap();
    let _client = waiting_alone(&lab);
    signal_managers(&mut group, Signal::SIGSTOP);
    db1.signal_mysqld(Signal::SIGTERM).unwrap();
    stand::wait("the shutdown", || db1.mysqld_pid().unwrap().is_none());
    signal_managers(&mut group, Signal::SIGCONT);
    assert_recovered(&lab, &group);
}

#[test]
fn commit_that_was_released_behind_a_blocked_port_is_on_the_new_primary() {
    let lab = stand::lab();
    let group = stand::group(&lab, &[]);
    let db1 = lab.host("db1").unwrap();
    let _client = waiting_alone(&lab);
    let rule = "table inet port { chain input { type filter hook input priority 0; tcp dport 3306 drop; }; }\n";
    assert!(db1.run("nft", &["-f", "-"], rule.as_bytes()).unwrap().status.success());
    db1.sql(&format!("{SEMI_SYNC} = OFF")).unwrap();
    wait_told_ok(&lab);
    assert_recovered(&lab, &group);
}

#[test]
fn commit_that_was_released_on_an_isolated_primary_is_not_proved_and_corrects_the_report() {
    for is_killed in [true, false] {
        let lab = stand::lab();
        let group = stand::group(&lab, &[]);
        let db1 = lab.host("db1").unwrap();
        db1.sql("INSERT INTO app.w (id, v) VALUES (1, 'acknowledged')").unwrap();
        lab.isolate("db1").unwrap();
        let _client = waiting_alone(&lab);
        stand::new_primary(&group, "db1");
        assert_eq!(stand::report(&group)["loss_form"], "not_examined");
        db1.sql(&format!("{SEMI_SYNC} = OFF")).unwrap();
        wait_told_ok(&lab);
        let executed = db1.sql_value("SELECT @@gtid_executed").unwrap();
        let uuid = db1.sql_value("SELECT @@server_uuid").unwrap();
        let last = format!("{uuid}:2");
        assert!(executed.contains(&format!("{uuid}:1-2")), "{executed}");
        if is_killed {
            db1.kill_mysqld().unwrap();
            db1.start_mysqld().unwrap();
        } else {
            db1.sql(&format!("{SEMI_SYNC} = ON")).unwrap();
        }
        lab.heal().unwrap();
        let extra = stand::examined(&group, "db1");
        assert!(
            extra["proved"]["count"] == 0
                && extra["doubts"].to_string().contains("wait for acknowledgements"),
            "{extra}"
        );
        stand::wait("the correction", || stand::report(&group)["loss_form"] == "lost");
        assert!(stand::report(&group)["loss"].to_string().contains(&last), "{last}");
        assert!(group.expect("m1", &["history", "app1"]).unwrap().contains("named in report"));
        let status = stand::say(&group, "m1", &["status", "app1"]);
        assert!(
            String::from_utf8_lossy(&status.stdout).contains("may have lost writes"),
            "{status:?}"
        );
    }
}
