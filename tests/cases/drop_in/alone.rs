//! MHA's commands as one process.

use std::fs;

use conclave_lab::{Lab, LabSpec, REPL_PASSWORD, change_source};

use super::{
    ALIVE, DEAD, SWITCH, conf, count, edit, expect, hosts, insert, source, threads, wait_rows,
    write_errant,
};
use crate::cases::{
    names, places,
    stand::{self, SOON},
};

#[test]
fn slave_may_know_its_master_by_another_name_than_the_file() {
    let lab = names::lab();
    let [_, db2, _] = hosts(&lab);
    db2.sql("STOP REPLICA; CHANGE REPLICATION SOURCE TO SOURCE_HOST = 'db1'; START REPLICA")
        .unwrap();
    stand::wait("db2 to connect", || threads(&db2) == "ON ON");
    expect(
        &lab,
        ("masterha_check_repl", &conf(&lab, "")),
        &[],
        0,
        &["MySQL Replication Health is OK."],
    );
}

#[test]
fn manager_changes_nothing_and_after_its_restart_replaces_a_dead_master_among_errant_slaves() {
    let lab = names::lab();
    let [db1, db2, db3] = hosts(&lab);
    let file = conf(&lab, "");
    edit(&file, &format!("repl_password={REPL_PASSWORD}\n"), "");
    [&db2, &db3].into_iter().for_each(write_errant);
    db2.sql("STOP REPLICA IO_THREAD").unwrap();
    db3.sql("STOP REPLICA SQL_THREAD; SET GLOBAL read_only = OFF").unwrap();
    insert(&db1, 1);
    let args = ["masterha_manager", &format!("--conf={}", file.display())];
    let screen = file.with_file_name("screen.log");
    let mut manager = lab.host("m1").unwrap().spawn(crate::program(), &args, &[], &screen).unwrap();
    let health = file.with_file_name("app1.master_status.health");
    let mut pings = std::collections::BTreeSet::new();
    stand::wait("three good pings", || {
        let is_ok = fs::read_to_string(&health).is_ok_and(|text| text.contains("PING_OK"));
        pings.extend(fs::metadata(&health).and_then(|it| it.modified()).ok().filter(|_| is_ok));
        pings.len() >= 3
    });
    assert_eq!([threads(&db2), threads(&db3)], ["OFF ON", "ON OFF"]);
    assert_eq!(stand::writable(&lab), ["db1", "db3"]);
    manager.signal(conclave_lab::Signal::SIGTERM).unwrap();
    manager.wait(SOON).unwrap();
    expect(&lab, (SWITCH, &file), &ALIVE, 1, &["Every slave must replicate"]);

    // Only db3 has received the row.
    db1.kill_mysqld().unwrap();
    db1.run("sh", &["-c", "rm /srv/data/binlog.*"], b"").unwrap();
    expect(&lab, ("masterha_manager", &file), &[], 0, &["WARNING: It has errant transactions"]);
    assert_eq!(
        (stand::reached_writable(&lab), count(&db2)),
        (vec!["db2".to_owned()], "1".to_owned())
    );
    insert(&db2, 2);
    wait_rows(&[&db3], "2");
}

#[test]
fn manager_fails_over_after_a_clean_up_has_removed_its_workdir() {
    let lab = names::lab();
    let [db1, db2, db3] = hosts(&lab);
    let [workdir, calls, script] = ["work", "calls", "move.sh"].map(|it| lab.root().join(it));
    fs::write(&script, format!("echo \"$1\" >>{}\n", calls.display())).unwrap();
    let file = conf(&lab, &format!("master_ip_failover_script=sh {}", script.display()));
    // An earlier process has left this token, and a clean-up has removed its own record.
    let token = "mkdir -p /run/conclave; echo 5 1 1 >/run/conclave/turnstile.app1";
    assert!(db1.run("sh", &["-ec", token], b"").unwrap().status.success());
    // Its current directory is removed too.
    let start = "mkdir -p \"$1/start\"; cd \"$1/start\"; exec \"$0\" masterha_manager --workdir=\"$1\" --conf=\"$2\"";
    let args = ["-ec", start, crate::program(), workdir.to_str().unwrap(), file.to_str().unwrap()];
    let screen = file.with_file_name("screen.log");
    let mut manager = lab.host("m1").unwrap().spawn("sh", &args, &[], &screen).unwrap();
    let is_watching = || {
        let health = fs::read_to_string(workdir.join("app1.master_status.health"));
        health.is_ok_and(|it| it.contains("PING_OK"))
            && workdir.join("app1.conclave/epoch").exists()
    };
    stand::wait("a good ping", is_watching);
    // The manager may write a file into a directory that is being removed.
    stand::wait("the clean-up", || fs::remove_dir_all(&workdir).is_ok());
    stand::wait("its files to be back", is_watching);

    // Only a command that the old master's host accepts can bring this row.
    for replica in [&db2, &db3] {
        replica.sql("STOP REPLICA IO_THREAD").unwrap();
    }
    insert(&db1, 1);
    db1.kill_mysqld().unwrap();
    let ended = manager.wait(SOON).unwrap();
    let log = fs::read_to_string(file.with_file_name("manager.log")).unwrap();
    assert_eq!(ended.code(), Some(0), "{log}");
    assert!(fs::read_to_string(calls).unwrap().contains("--command=start"), "{log}");
    assert!(workdir.join("app1.failover.complete").exists());
    wait_rows(&[&db2, &db3], "1");
}

#[test]
fn binlog_server_stands_in_for_a_master_that_was_lost_before_the_command() {
    let lab = names::lab();
    let [db1, db2, db3] = hosts(&lab);
    let file = conf(&lab, "");
    let block =
        format!("[binlog1]\nhostname={}\nmaster_binlog_dir=/srv/copies\n[server1]", db3.ip());
    edit(&file, "[server1]", &block);
    expect(&lab, ("masterha_check_repl", &file), &[], 1, &["[binlog1] cannot be read", "NOT OK"]);
    let base = db1.sql_value("SELECT @@log_bin_basename").unwrap();
    let [newest, _] = stand::log_status(&db1);
    let path = format!("{}/{newest}", base.rsplit_once('/').unwrap().0);
    let read = || db1.run("cat", &[&path], b"").unwrap().stdout;
    let store = format!(
        "mkdir /srv/copies; cd /srv/copies; cat >{newest}; touch -d '1 minute ago' {newest}"
    );
    db3.run("sh", &["-c", &store], &read()).unwrap();
    expect(&lab, ("masterha_check_repl", &file), &[], 0, &["the copy has stopped"]);
    db3.run("rm", &["-r", "/srv/copies"], b"").unwrap();
    for replica in [&db2, &db3] {
        replica.sql("STOP REPLICA IO_THREAD").unwrap();
    }
    (1..=2).for_each(|id| insert(&db1, id));
    let copy = read();
    db1.power_off().unwrap();
    expect(&lab, (SWITCH, &file), &DEAD, 1, &["No binlog server can be read"]);
    // The master's death has ended mysqlbinlog, and the operator gives the command a minute later.
    db3.run("sh", &["-c", &store], &copy).unwrap();
    expect(&lab, (SWITCH, &file), &DEAD, 0, &[]);
    wait_rows(&[&db2, &db3], "2");
}

#[test]
fn online_switch_makes_mhas_checks_and_shows_all_that_a_failing_script_prints() {
    let lab = names::lab();
    let [db1, db2, _] = hosts(&lab);
    let script = lab.root().join("change.sh");
    fs::write(&script, "echo \"first $1\"; seq 300; echo \"$@\"; exit 1\n").unwrap();
    let file = conf(&lab, &format!("master_ip_online_change_script=sh {}", script.display()));
    let refused = |more: &[&str], words: &[&str]| {
        expect(&lab, (SWITCH, &file), &[&ALIVE[..], more].concat(), 1, words)
    };

    db1.sql("CHANGE REPLICATION FILTER REPLICATE_DO_TABLE = (app.t)").unwrap();
    refused(&[], &["other replication filters (Replicate_Do_Table: app.t)"]);
    db1.sql("CHANGE REPLICATION FILTER REPLICATE_DO_TABLE = ()").unwrap();

    let is_old = "SELECT COALESCE(MAX(ID), 0) FROM information_schema.processlist WHERE STATE = 'User sleep' AND TIME >= 2";
    let beside = |host: &conclave_lab::Host, statement: &str, check: &dyn Fn()| {
        std::thread::scope(|scope| {
            scope.spawn(|| host.sql_within(SOON, statement).ok());
            stand::wait("a long statement", || host.sql_value(is_old).unwrap() != "0");
            check();
            host.sql(&format!("KILL {}", host.sql_value(is_old).unwrap())).unwrap();
        });
    };
    beside(&db2, "SELECT SLEEP(50)", &|| {
        drop(refused(&["--running_seconds_limit=2"], &["runs queries"]))
    });
    beside(&db1, "DO SLEEP(50)", &|| drop(refused(&[], &["--running_updates_limit=1"])));
    let only_check = [&ALIVE[..], &["--check_only"]].concat();
    beside(&db1, "SELECT SLEEP(50)", &|| drop(expect(&lab, (SWITCH, &file), &only_check, 0, &[])));

    let screen = refused(&[], &[]);
    for said in [screen, fs::read_to_string(file.with_file_name("manager.log")).unwrap()] {
        assert!(said.contains(": first --command=stop\n") && said.contains(": 250\n"), "{said}");
        assert!(!said.contains(conclave_lab::ADMIN_PASSWORD), "{said}");
    }
    assert_eq!(stand::writable(&lab), ["db1"]);
}

#[test]
fn pair_with_a_lower_tier_is_switched_and_its_new_master_keeps_its_source() {
    let lab = names::lab();
    let [db1, db2, db3] = hosts(&lab);
    db1.sql(&format!("{}; START REPLICA", change_source("db1", db2.ip()))).unwrap();
    db3.sql(&format!(
        "STOP REPLICA; {}; START REPLICA; SET GLOBAL read_only = OFF",
        change_source("db3", db2.ip())
    ))
    .unwrap();
    stand::wait("the servers to replicate", || [threads(&db1), threads(&db3)] == ["ON ON"; 2]);
    expect(&lab, (SWITCH, &conf(&lab, "")), &ALIVE, 1, &["Set multi_tier_slave=1"]);
    let file = conf(&lab, "multi_tier_slave=1\nskip_reset_slave=1");
    expect(&lab, (SWITCH, &file), &ALIVE, 0, &[]);
    assert_eq!((source(&db2), threads(&db2)), (db1.ip().to_string(), "OFF OFF".into()));
    assert_eq!(stand::writable(&lab), ["db2", "db3"], "the lower tier is left alone");
    insert(&db2, 1);
    wait_rows(&[&db1, &db3], "1");
}

#[test]
fn failover_is_given_up_if_the_candidate_has_a_conflicting_row() {
    let lab = names::lab();
    let [db1, db2, db3] = hosts(&lab);
    db2.sql("STOP REPLICA IO_THREAD; SET GLOBAL super_read_only = OFF; SET sql_log_bin = 0; INSERT INTO app.t (id) VALUES (1)").unwrap();
    insert(&db1, 1);
    wait_rows(&[&db3], "1");
    db1.kill_mysqld().unwrap();
    expect(&lab, (SWITCH, &conf(&lab, "")), &DEAD, 1, &["1062"]);
    assert_eq!(stand::reached_writable(&lab), [""; 0]);
}

fn lab_without_gtids() -> Lab {
    places::lab_with(LabSpec { managers: 1, ..LabSpec::default() })
}

#[test]
fn without_gtids_a_reset_slave_stops_the_manager_and_skip_change_master_repoints_no_slave() {
    let lab = lab_without_gtids();
    let [db1, db2, db3] = hosts(&lab);
    let file = conf(&lab, "");
    insert(&db1, 1);
    wait_rows(&[&db2, &db3], "1");
    let [log, position] = stand::log_status(&db1);
    db3.sql("STOP REPLICA; RESET REPLICA").unwrap();
    expect(&lab, ("masterha_manager", &file), &[], 1, &["RESET SLAVE has erased its position"]);
    assert_eq!(threads(&db3), "OFF OFF");
    db3.sql(&format!("CHANGE REPLICATION SOURCE TO SOURCE_LOG_FILE = '{log}', SOURCE_LOG_POS = {position}; START REPLICA")).unwrap();
    insert(&db1, 2);
    wait_rows(&[&db2, &db3], "2");
    db3.sql("STOP REPLICA IO_THREAD").unwrap();
    insert(&db1, 3);
    db1.kill_mysqld().unwrap();
    let args = [&DEAD[..], &["--skip_change_master"]].concat();
    expect(&lab, (SWITCH, &file), &args, 0, &["Slaves start replicating from"]);
    assert_eq!([count(&db2), count(&db3)], ["3"; 2]);
    assert_eq!([source(&db2), source(&db3)], [db1.ip().to_string(), db1.ip().to_string()]);
    assert_eq!(stand::reached_writable(&lab), ["db2"]);
}

#[test]
fn without_gtids_a_pair_is_switched_and_the_third_server_follows() {
    let lab = lab_without_gtids();
    let [db1, db2, db3] = hosts(&lab);
    let [log, position] = stand::log_status(&db2);
    let at = format!("SOURCE_LOG_FILE='{log}', SOURCE_LOG_POS={position}");
    let change = change_source("db1", db2.ip()).replace("SOURCE_AUTO_POSITION=1", &at);
    db1.sql(&format!("{change}; START REPLICA")).unwrap();
    insert(&db1, 1);
    wait_rows(&[&db2, &db3], "1");
    expect(&lab, (SWITCH, &conf(&lab, "")), &ALIVE, 0, &[]);
    insert(&db2, 2);
    wait_rows(&[&db1, &db3], "2");
    assert_eq!(source(&db3), db2.ip().to_string());
}

#[test]
fn errant_transactions_are_resolved_with_an_mha_file_and_no_manager() {
    let lab = names::lab();
    let [_, db2, _] = hosts(&lab);
    let file = conf(&lab, "");
    write_errant(&db2);
    expect(&lab, ("errant", &file), &[], 1, &["CREATE USER 'local_db2'"]);
    expect(&lab, ("errant", &file), &["--inject-empty", "--yes"], 0, &["Committed empty"]);
    expect(&lab, ("errant", &file), &[], 0, &["No errant transactions"]);
}
