//! Sessions in a switchover.

use std::thread;

use conclave_lab::{Application, Lab, LabSpec, mariadb, proxy};
use mysql_async::prelude::Queryable;

use super::{await_metric, connect, error, server, session, value};
use crate::cases::stand::{self, SOON};

const STATE: &str = "SELECT DATABASE(), @@time_zone, @@sql_mode, @@collation_connection, @@autocommit, @@max_sort_length, \
    LAST_INSERT_ID(), @i, @d, @f / 3, @s, COLLATION(@s), HEX(@b), CHARSET(@b), @hidden, @n IS NULL";

fn prepared(session: &mut Application) -> Option<(String, u64)> {
    session
        .with(SOON, async |link| {
            link.exec_first("SELECT CONCAT(?, '!'), COUNT(*) FROM serial", ("a",)).await
        })
        .unwrap()
}

fn switchover_moves_sessions(lab: &Lab) {
    let group = stand::group(lab, &["proxy_hold_ms = 60000"]);
    let _proxy = group.proxy(&["--wait", "60"]).unwrap();
    let db1 = lab.host("db1").unwrap();
    db1.sql("CREATE TABLE app.serial (id SERIAL) AUTO_INCREMENT = 41").unwrap();
    let mut rich = session(
        lab,
        &[
            "SET NAMES utf8mb4 COLLATE utf8mb4_bin",
            "SET time_zone = '-03:00', sql_mode = '', max_sort_length = 777, session_track_system_variables = ''",
            "SET @i = -5, @d = 1.50, @f = 1e3, @s = 'é''', @b = x'00ff', @n = NULL",
            "SELECT 7 INTO @hidden",
            "INSERT INTO serial VALUES ()",
            "SET autocommit = 0",
        ],
    );
    let before = (rich.sql(SOON, STATE).unwrap(), prepared(&mut rich));
    rich.sql(SOON, "COMMIT").unwrap();
    let mut reset = session(lab, &["CREATE TEMPORARY TABLE gone (a INT)"]);
    reset.with(SOON, async |link| link.reset().await).unwrap();
    let mut unlocked = session(
        lab,
        &["DO GET_LOCK('c', 0)", "DO RELEASE_LOCK('c')", "LOCK TABLES w READ", "UNLOCK TABLES"],
    );
    let mut unmovable = ["CREATE TEMPORARY TABLE mine (a INT)", "PREPARE mine FROM 'DO 1'"]
        .map(|sql| session(lab, &[sql]));
    db1.sql("CREATE PROCEDURE app.fails() BEGIN CREATE TEMPORARY TABLE app.hidden (a INT); SIGNAL SQLSTATE '45000'; END").unwrap();
    let mut called = session(lab, &[]);
    error(&mut called, "CALL fails()");
    called.sql(SOON, "SET time_zone = '+01:00'").unwrap();
    let mut large = session(lab, &["SET @large = REPEAT('x', 8 << 20)"]);
    let mut saved = session(lab, &["SET autocommit = 0", "SAVEPOINT first"]);
    let mut reader = connect(lab, proxy::READER).unwrap();
    let next = server(&mut reader);
    let mut open = session(lab, &["BEGIN", "INSERT INTO t (id) VALUES (1)"]);
    stand::wait("the dry run to count the sessions", || {
        let said =
            group.cli("client", &["switchover", "app1", "--dry-run", "--cut"]).unwrap().stdout;
        let said =
            String::from_utf8(said).unwrap().split_whitespace().collect::<Vec<_>>().join(" ");
        said.contains("(2 in a transaction), 1 reading; a switchover closes 1 with a statement from PREPARE, 1 with a temporary table, 1 with state that")
    });

    // The open transaction outlasts the deadline, so the switchover is undone.
    let switch = |deadline| {
        stand::say(
            &group,
            "client",
            &["switchover", "app1", "--to", &next, "--yes", "--cut", "--deadline", deadline],
        )
    };
    thread::scope(|scope| {
        let undone = scope.spawn(|| switch("12s"));
        await_metric(lab, "takes_writes 0");
        assert_eq!(server(&mut unlocked), "db1");
        assert!(!undone.join().unwrap().status.success());
    });
    assert_eq!(unmovable.each_mut().map(server), ["db1"; 2]);
    assert_eq!(server(&mut large), "db1");

    stand::wait_fit_with(&group, &next, &["--cut"]);
    thread::scope(|scope| {
        let done = scope.spawn(|| switch("60s"));
        await_metric(lab, "takes_writes 0");
        let held = scope.spawn(|| (server(&mut unlocked), server(&mut session(lab, &[]))));
        assert_eq!(server(&mut unmovable[0]), "db1", "a session that cannot move is relayed");
        open.sql(SOON, "INSERT INTO t (id) VALUES (2)").unwrap();
        open.sql(SOON, "COMMIT").unwrap();
        saved.sql(SOON, "INSERT INTO t (id) VALUES (3); ROLLBACK TO first; COMMIT").unwrap();
        let done = done.join().unwrap();
        println!("{}", String::from_utf8_lossy(&done.stdout));
        assert!(done.status.success());
        assert_eq!(held.join().unwrap(), (next.clone(), next.clone()));
    });
    assert_eq!((rich.sql(SOON, STATE).unwrap(), prepared(&mut rich)), before);
    assert_eq!([&mut rich, &mut reset, &mut open].map(server), [&*next; 3]);
    assert_eq!(value(&mut open, "SELECT COUNT(*) FROM t"), "2");
    for closed in unmovable.iter_mut().chain([&mut called, &mut large]) {
        println!("{}", error(closed, "DO 1"));
    }
    stand::wait("the reader to leave the new primary", || server(&mut reader) != next);
    println!(
        "{}",
        String::from_utf8_lossy(&group.cli("client", &["status", "app1"]).unwrap().stdout)
    );
}

#[test]
fn switchover_moves_sessions_with_their_state_and_closes_only_the_unmovable_ones() {
    switchover_moves_sessions(&stand::lab());
}

#[test]
#[ignore = "needs MariaDB: run it by hand"]
fn switchover_moves_mariadb_sessions_with_their_state() {
    switchover_moves_sessions(&mariadb::up_semi_sync(LabSpec::default()).unwrap());
}
