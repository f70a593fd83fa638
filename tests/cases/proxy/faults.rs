//! Sessions when a server, the managers or the proxy fail.

use std::thread;

use conclave_lab::{Group, Host, Lab, LabSpec, Signal, haproxy, mariadb};

use super::{
    assert_closed, await_metric, await_sleepers, error, get, server, session, session_of, value,
};
use crate::cases::{
    stand::{self, SOON},
    switchover::switched,
};

/// Returns the new primary.
fn fail_over(lab: &Lab, group: &Group<'_>, old: &str, fault: impl Fn(&Host)) -> String {
    let mut idle = session_of(lab, "idle", &["SET time_zone = '+02:00'"]);
    let mut unknown = [
        "SET @a = 1",
        "BEGIN",
        "INSERT INTO serial VALUES ()",
        "DO claim()",
        "SELECT * FROM claims",
    ]
    .map(|sql| session(lab, &[sql]));
    let mut unused = session(lab, &[]);
    let mut busy = [(); 2].map(|()| session(lab, &[]));
    thread::scope(|scope| {
        let statements = ["INSERT INTO t (id) SELECT SLEEP(600)", "SELECT SLEEP(600) FROM claims"];
        let busy: Vec<_> = busy
            .iter_mut()
            .zip(statements)
            .map(|(it, sql)| scope.spawn(move || error(it, sql)))
            .collect();
        await_sleepers(lab, old, 2);
        fault(&lab.host(old).unwrap());
        assert_ne!(
            server(&mut session(lab, &[])),
            old,
            "a new connection waits for the new primary"
        );
        for said in busy.into_iter().map(|it| it.join().unwrap()) {
            assert!(said.contains("may or may not have been committed"), "{said}");
        }
    });
    let new = stand::new_primary(group, old);
    assert_eq!(
        (server(&mut idle), value(&mut idle, "SELECT @@time_zone")),
        (new.clone(), "+02:00".into())
    );
    unknown.iter_mut().for_each(|it| drop(error(it, "DO 1")));
    assert_closed(group, &mut unused, "DO 1", "has lost a lock");
    await_sleepers(lab, &new, 0);
    new
}

#[test]
#[ignore = "needs MariaDB: run it by hand"]
fn kill_through_the_proxy_ends_a_statement_and_gives_no_waiting_commit_of_mariadb_an_ok() {
    let lab = mariadb::up_semi_sync(LabSpec::default()).unwrap();
    let group = stand::group(&lab, &[]);
    let _proxy = group.proxy(&["--wait", "60"]).unwrap();
    let db1 = lab.host("db1").unwrap();
    let (mut victim, mut killer) = (session(&lab, &[]), session(&lab, &[]));
    let id = victim.with(SOON, async |link| Ok(link.id())).unwrap();
    thread::scope(|scope| {
        let sleep = scope.spawn(|| error(&mut victim, "INSERT INTO t (id) SELECT SLEEP(600)"));
        await_sleepers(&lab, "db1", 1);
        killer.sql(SOON, &format!("KILL QUERY {id}")).unwrap();
        assert!(sleep.join().unwrap().contains("interrupted"));
    });

    // A `KILL` of another session costs a slow write nothing.
    thread::scope(|scope| {
        let slow =
            scope.spawn(|| victim.sql(SOON, "INSERT INTO t (id) SELECT 2 + SLEEP(2)").unwrap());
        await_sleepers(&lab, "db1", 1);
        db1.sql(&format!("KILL QUERY {}", value(&mut killer, "SELECT CONNECTION_ID()"))).unwrap();
        slow.join().unwrap();
    });

    let own_id = value(&mut victim, "SELECT CONNECTION_ID()");
    let waiting = "SELECT COUNT(*) FROM information_schema.processlist \
                   WHERE STATE LIKE 'Waiting for semi-sync ACK%'";
    lab.cut("db1", "db2").unwrap();
    lab.cut("db1", "db3").unwrap();
    thread::scope(|scope| {
        let commit = scope.spawn(|| error(&mut victim, "INSERT INTO t (id) VALUES (1)"));
        stand::wait("the commit to wait", || db1.sql_value(waiting).unwrap() == "1");
        for kill in [format!("KILL QUERY {id}"), format!("KILL HARD QUERY {own_id}")] {
            killer.sql(SOON, &kill).unwrap();
            assert_eq!(value(&mut killer, "SELECT COUNT(*) FROM t WHERE id = 1"), "0", "{kill}");
        }
        let hard = format!("EXECUTE IMMEDIATE 'KILL QUERY {own_id}'");
        let lasted = format!("{waiting} AND TIME_MS > 5000");
        stand::wait("the commit to wait long", || db1.sql_value(&lasted).unwrap() == "1");
        // The server now refuses new connections of the proxy, as a full one does.
        db1.sql("SET sql_log_bin = 0; ALTER USER app ACCOUNT LOCK").unwrap();
        killer.sql(SOON, &hard).unwrap();
        let said = commit.join().unwrap();
        assert!(said.contains("a KILL may have ended the commit's wait"), "{said}");
    });
}

#[test]
fn idle_sessions_outlive_a_crash_and_a_lost_host_and_busy_ones_get_an_error() {
    let lab = stand::lab();
    let group = stand::group(&lab, &["last_failover_minutes = 0"]);
    let _proxy = group.proxy(&["--wait", "60"]).unwrap();
    let db1 = lab.host("db1").unwrap();
    db1.sql(
        "CREATE TABLE app.serial (id SERIAL); CREATE USER idle IDENTIFIED BY 'pw'; \
         CREATE FUNCTION app.claim() RETURNS INT NO SQL RETURN GET_LOCK('a', 0); \
         CREATE VIEW app.claims AS SELECT app.claim()",
    )
    .unwrap();

    let (mut victim, mut killer) = (session(&lab, &[]), session(&lab, &[]));
    let id = victim.with(SOON, async |link| Ok(link.id())).unwrap();
    thread::scope(|scope| {
        let sleep = scope.spawn(|| value(&mut victim, "SELECT SLEEP(600)"));
        await_sleepers(&lab, "db1", 1);
        killer.sql(SOON, &format!("KILL QUERY {id}")).unwrap();
        assert_eq!(sleep.join().unwrap(), "1");
    });
    db1.sql(&format!("KILL {}", value(&mut victim, "SELECT CONNECTION_ID()"))).unwrap();
    await_metric(&lab, "sessions{port=\"writer\"} 1");

    let second = fail_over(&lab, &group, "db1", |it| it.kill_mysqld().unwrap());
    db1.start_mysqld().unwrap();
    group.wait_healthy(SOON).unwrap();
    fail_over(&lab, &group, &second, |it| it.power_off().unwrap());
}

#[test]
fn proxy_without_managers_keeps_its_route_until_it_loses_the_ackers_too() {
    let lab = stand::lab();
    let group = stand::group(&lab, &[]);
    let _proxy = group.proxy(&["--wait", "2"]).unwrap();
    let mut reader = session(&lab, &[]);
    group.names().iter().for_each(|name| lab.split("client", name).unwrap());
    // The statement outlasts the proxy's 10 s without a majority.
    reader.sql(SOON, "DO SLEEP(17)").unwrap();
    assert_eq!(server(&mut reader), "db1");
    let broken = format!(
        "SELECT COUNT_HANDSHAKE_ERRORS FROM performance_schema.host_cache WHERE IP = '{}'",
        lab.host("client").unwrap().ip()
    );
    assert_eq!(lab.host("db2").unwrap().sql_value(&broken).unwrap(), "0");

    ["db2", "db3"].iter().for_each(|name| lab.split("client", name).unwrap());
    await_metric(&lab, "healthy 0");
    assert_closed(&group, &mut reader, "SELECT 1", "nothing was sent");
    lab.heal().unwrap();
    await_metric(&lab, "healthy 1");
    assert_eq!(server(&mut session(&lab, &[])), "db1");
}

#[test]
fn proxy_without_managers_follows_cut_off_and_a_paused_one_delays_a_switchover_only_by_its_deadline()
 {
    let lab = stand::lab();
    let mut group = stand::group(&lab, &[]);
    for name in group.names() {
        haproxy::serve_http(&mut group, &name, "cut_off = \"stop\"\n").unwrap();
    }
    group.wait_healthy(SOON).unwrap();
    let mut proxy = group.proxy(&["--wait", "2"]).unwrap();
    let cut = |group: &Group<'_>| {
        group.names().iter().for_each(|name| lab.split("client", name).unwrap())
    };
    let (mut refused, mut patient) = (session(&lab, &[]), session(&lab, &[]));
    cut(&group);
    await_metric(&lab, "healthy 0");
    assert_eq!(get(&lab, "health"), "the proxy reaches no majority of the managers\n");
    assert_closed(&group, &mut refused, "INSERT INTO t (id) VALUES (1)", "nothing was sent");
    lab.heal().unwrap();
    await_metric(&lab, "healthy 1");
    assert_eq!(value(&mut session(&lab, &[]), "SELECT COUNT(*) FROM t"), "0");
    // A paused proxy cannot read its sessions, so only one with a known state moves.
    assert_eq!(server(&mut patient), "db1");

    group.wait_healthy(SOON).unwrap();
    proxy.signal(Signal::SIGSTOP).unwrap();
    switched(&group, &["--to", "db2"]);
    group.wait_cluster("a silent proxy", SOON, |it| it["proxies"][0]["silent_s"].is_u64()).unwrap();
    thread::scope(|scope| {
        let waiting = scope.spawn(|| patient.sql(SOON, "SELECT @@server_id"));
        proxy.signal(Signal::SIGCONT).unwrap();
        assert_eq!(waiting.join().unwrap().unwrap(), [["2"]]);
    });

    for name in group.names() {
        haproxy::serve_http(&mut group, &name, "cut_off = \"keep\"\n").unwrap();
    }
    group.wait_healthy(SOON).unwrap();
    cut(&group);
    // The statement outlasts `cut_off_ms`.
    patient.sql(SOON, "DO SLEEP(5)").unwrap();
    assert_eq!((server(&mut patient), get(&lab, "health")), ("db2".into(), "ok\n".into()));
    lab.heal().unwrap();

    group
        .wait_cluster("a proxy that reports", SOON, |it| it["proxies"][0]["silent_s"].is_null())
        .unwrap();
    patient.sql(SOON, "BEGIN").unwrap();
    proxy.signal(Signal::SIGTERM).unwrap();
    patient.sql(SOON, "INSERT INTO t (id) VALUES (1); COMMIT").unwrap();
    assert!(proxy.wait(SOON).unwrap().success());
    assert!(group.cluster().unwrap()["proxies"].is_null());
}
