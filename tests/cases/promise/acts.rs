//! The managers' own acts answer OK to no waiting commit, and kill no primary too early.

use std::thread;

use super::{super::fence::redefine, SOON, count, semi_sync_status, stand};

#[test]
fn waiting_commits_of_root_and_of_the_managers_account_get_an_error_when_their_server_is_demoted() {
    let lab = stand::prepared_lab();
    let group = stand::group(&lab, &[]);
    let db1 = lab.host("db1").unwrap();
    let client = lab.install().prefix().join("bin/mysql").display().to_string();
    lab.isolate("db1").unwrap();
    thread::scope(|scope| {
        let root =
            scope.spawn(|| db1.sql_within(SOON, "INSERT INTO app.t VALUES (1, 'root', NOW())"));
        stand::wait("the commit to wait", || semi_sync_status(&db1, "wait_sessions") == "1");
        let login = ["--no-defaults", "-h127.0.0.1", "-uconclave", "-plab-admin-pw", "-e"];
        let args = [&login[..], &["BEGIN; INSERT INTO app.t VALUES (2, 'script', NOW()); COMMIT"]]
            .concat();
        let (host, client) = (&db1, &client);
        let script = scope.spawn(move || host.run_within(SOON, client, &args, b"").unwrap());
        let primary = stand::new_primary(&group, "db1");
        lab.heal().unwrap();
        assert!(root.join().unwrap().is_err(), "root got OK");
        let script = script.join().unwrap();
        assert!(String::from_utf8_lossy(&script.stderr).contains("Lost connection"), "{script:?}");
        assert_eq!(count(&lab.host(&primary).unwrap(), "app.t"), "0");
    });
    assert_eq!(stand::examined(&group, "db1")["is_examined"], true);
    assert_eq!(db1.sql_value("SELECT @@super_read_only").unwrap(), "1");
}

/// Pauses db1 until `is_over`, and expects the same process to take writes afterwards.
fn paused_primary_goes_on(lab: &conclave_lab::Lab, is_over: impl FnMut() -> bool) {
    let db1 = lab.host("db1").unwrap();
    let (pid, mut writer) = (db1.mysqld_pid().unwrap(), stand::slow_writer(lab));
    db1.stop_mysqld().unwrap();
    stand::wait("the managers' verdict", is_over);
    assert_eq!(db1.mysqld_pid().unwrap(), pid, "the paused primary was killed");
    db1.cont_mysqld().unwrap();
    stand::writes_again(&mut writer, stand::now());
    assert_eq!(db1.mysqld_pid().unwrap(), pid, "the primary was killed");
    stand::nothing_lost(lab, writer, "db1");
}

#[test]
fn paused_primary_is_not_killed_while_its_only_successor_is_locked() {
    let lab = stand::lab();
    let group = stand::group_in(&lab, "fenced", &[]);
    redefine(&group, |text| {
        text.replace("name = \"db3\"\n", "name = \"db3\"\npromotion = \"never\"\n")
    });
    let mut backup = lab.host("db2").unwrap().session().unwrap();
    backup.sql(SOON, "FLUSH TABLES WITH READ LOCK").unwrap();
    stand::wait_problem(&group, "problem.not_ready");
    let mut verdicts = 0;
    paused_primary_goes_on(&lab, || {
        verdicts += usize::from(
            stand::problems(&group.cluster().unwrap()).contains(&"problem.primary_down".into()),
        );
        verdicts > 5
    });
}

#[test]
fn primary_that_answers_while_the_candidate_catches_up_is_not_killed() {
    let lab = stand::lab();
    let group = stand::group(&lab, &[]);
    let db1 = lab.host("db1").unwrap();
    // A statement that is slow on the replicas stands in for a long backlog.
    db1.sql("SET binlog_format = STATEMENT; INSERT INTO app.t SELECT 1, SLEEP(IF(@@read_only, 25, 0)), NOW()").unwrap();
    paused_primary_goes_on(&lab, || group.cluster().unwrap()["attempt"]["stage"] == "recover");
    group
        .wait_cluster("waiting for the end of the undo", SOON, |it| it["attempt"].is_null())
        .unwrap();
    assert!(stand::report(&group).to_string().contains("the primary answers again"));
}

#[test]
fn guard_keeps_clients_off_an_isolated_primary_in_quorum_mode_and_releases_no_commit() {
    let lab = stand::lab();
    let mut group = stand::group(&lab, &[]);
    let db1 = lab.host("db1").unwrap();
    let _guard = group.guard("db1", &["--lease", "10", "--state-dir", "/srv/guard"]).unwrap();
    let log = group.guard_log("db1");
    stand::wait("a lease", || {
        std::fs::read_to_string(&log).unwrap_or_default().contains("the lease is granted")
    });
    let is_offline = || db1.sql_value("SELECT @@offline_mode").is_ok_and(|it| it == "1");

    // An outage of the managers alone stops nothing. It outlasts the guard's 10 s.
    let mut writer = stand::slow_writer(&lab);
    group.names().iter().for_each(|name| group.kill(name).unwrap());
    db1.sql_within(SOON, "DO SLEEP(14)").unwrap();
    stand::writes_again(&mut writer, stand::now());
    group.names().iter().for_each(|name| group.start(name).unwrap());
    group.wait_healthy(SOON).unwrap();

    lab.isolate("db1").unwrap();
    assert!(
        db1.sql_within(SOON, "INSERT INTO app.t VALUES (1, 'root', NOW())").is_err(),
        "root got OK"
    );
    assert!(is_offline());
    assert_eq!(db1.sql_value("SELECT @@rpl_semi_sync_source_enabled").unwrap(), "1");
    stand::wait("the VIP to leave db1", || !db1.has_address(conclave_lab::WRITER_VIP).unwrap());
    let primary = stand::new_primary(&group, "db1");
    stand::nothing_lost(&lab, writer, &primary);
}

#[test]
fn primary_that_its_guard_set_offline_takes_writes_again_while_a_received_commit_waits() {
    let lab = stand::lab();
    let mut group = stand::group(&lab, &[]);
    let [db1, db2] = ["db1", "db2"].map(|name| lab.host(name).unwrap());
    let _guard = group.guard("db1", &["--lease", "10", "--state-dir", "/srv/guard"]).unwrap();
    let log = group.guard_log("db1");
    stand::wait("a lease", || {
        std::fs::read_to_string(&log).unwrap_or_default().contains("the lease is granted")
    });

    // The replicas receive the commit, and their acknowledgements are lost.
    group.names().iter().for_each(|name| group.kill(name).unwrap());
    ["db2", "db3"].iter().for_each(|name| lab.cut(name, "db1").unwrap());
    assert!(db1.sql_within(SOON, "INSERT INTO app.t VALUES (1, 'root', NOW())").is_err());
    assert_eq!(db1.sql_value("SELECT @@offline_mode").unwrap(), "1");
    stand::wait("db2 to apply the commit", || count(&db2, "app.t") == "1");
    assert_eq!(count(&db1, "app.t"), "0");
    lab.heal().unwrap();

    group.names().iter().for_each(|name| group.start(name).unwrap());
    stand::wait("db1 to finish the commit", || count(&db1, "app.t") == "1");
    group.wait_healthy(SOON).unwrap();
    assert_eq!(stand::writable(&lab), ["db1"]);
    db1.sql("INSERT INTO app.t VALUES (2, 'root', NOW())").unwrap();
}

#[test]
#[ignore = "needs MariaDB: run it by hand"]
fn mariadb_guard_in_quorum_mode_answers_no_waiting_commit_and_ends_the_isolated_primary() {
    let lab = conclave_lab::mariadb::up_semi_sync(conclave_lab::LabSpec::default()).unwrap();
    let group = stand::group(&lab, &[]);
    let db1 = lab.host("db1").unwrap();
    db1.sql("SET GLOBAL binlog_commit_wait_count = 4").unwrap();
    let _guard = group.guard("db1", &["--lease", "5", "--state-dir", "/srv/guard"]).unwrap();
    let log = group.guard_log("db1");
    stand::wait("a lease", || {
        std::fs::read_to_string(&log).unwrap_or_default().contains("the lease is granted")
    });
    lab.isolate("db1").unwrap();
    std::thread::scope(|scope| {
        for id in 1..=8 {
            let db1 = &db1;
            scope.spawn(move || {
                let insert = format!("INSERT INTO app.t VALUES ({id}, 'root', NOW())");
                assert!(db1.sql_within(SOON, &insert).is_err(), "commit {id} got OK");
            });
        }
    });
    stand::wait("the guard to end mysqld", || db1.mysqld_pid().unwrap().is_none());
}

#[test]
#[ignore = "needs MariaDB: run it by hand"]
fn mariadb_guard_refuses_clients_of_an_idle_primary_without_ackers_and_lets_them_in_again() {
    let lab = conclave_lab::mariadb::up_semi_sync(conclave_lab::LabSpec::default()).unwrap();
    let mut group = stand::group(&lab, &[]);
    let [db1, client] = ["db1", "client"].map(|name| lab.host(name).unwrap());
    db1.sql("SET GLOBAL init_connect = 'SET @own = 1'").unwrap();
    let _guard = group.guard("db1", &["--state-dir", "/srv/guard"]).unwrap();
    let log = group.guard_log("db1");
    stand::wait("a lease", || {
        std::fs::read_to_string(&log).unwrap_or_default().contains("the lease is granted")
    });
    let reads = |address| {
        client.application(address, SOON).is_ok_and(|mut it| it.sql(SOON, "SELECT 1").is_ok())
    };
    let mut open = client.application(db1.ip(), SOON).unwrap();

    group.names().iter().for_each(|name| group.kill(name).unwrap());
    ["db2", "db3"].iter().for_each(|name| lab.split(name, "db1").unwrap());
    stand::wait("the guard to disconnect a client", || open.sql(SOON, "SELECT 1").is_err());
    assert!(!reads(db1.ip()) && !db1.has_address(conclave_lab::WRITER_VIP).unwrap());

    lab.heal().unwrap();
    group.names().iter().for_each(|name| group.start(name).unwrap());
    stand::wait("the guard to restore init_connect", || {
        db1.sql_value("SELECT @@GLOBAL.init_connect").unwrap() == "SET @own = 1"
    });
    group.wait_healthy(SOON).unwrap();
    assert_eq!(stand::writable(&lab), ["db1"]);
    assert!(reads(conclave_lab::WRITER_VIP));
}
