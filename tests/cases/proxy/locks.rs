//! A client holds a lock on one connection, and works on another one, as a Rails migration does.

use super::{assert_closed, error, server, session};
use crate::cases::{stand, switchover::switched};

#[test]
fn no_session_works_on_after_a_change_of_the_primary_has_ended_its_clients_lock() {
    let lab = stand::lab();
    let group = stand::group(&lab, &["last_failover_minutes = 0"]);
    let _proxy = group.proxy(&["--wait", "60"]).unwrap();
    let function = "CREATE FUNCTION app.locker() RETURNS INT NO SQL RETURN GET_LOCK('b', 0)";
    lab.host("db1").unwrap().sql(function).unwrap();
    let play = |lock: &[&str], change: &dyn Fn()| {
        let (mut holder, mut worker) = (session(&lab, lock), session(&lab, &[]));
        change();
        assert_closed(&group, &mut worker, "INSERT INTO t (id) VALUES (1)", "has lost a lock");
        error(&mut holder, "DO 1");
        assert_eq!(super::value(&mut session(&lab, &[]), "SELECT COUNT(*) FROM t"), "0");
    };
    play(&["DO GET_LOCK('a', 0)"], &|| {
        stand::wait("status to count the working session", || {
            group.cluster().unwrap()["proxies"][0]["unmovable"]["a lock on another connection of its client"]
                == 1
        });
        switched(&group, &["--to", "db2"]);
    });
    play(&["DO locker()"], &|| drop(switched(&group, &["--to", "db3"])));

    // A client that has closed its own connection knows that the lock has ended.
    let mut worker = session(&lab, &[]);
    drop(session(&lab, &["DO GET_LOCK('a', 0)"]));
    let mut rival = lab.host("db3").unwrap().session().unwrap();
    rival.sql(stand::SOON, "DO GET_LOCK('taken', 0)").unwrap();
    assert_eq!(super::value(&mut worker, "SELECT GET_LOCK('taken', 0)"), "0");
    super::await_metric(&lab, "unmovable_sessions 0");
    switched(&group, &["--to", "db1"]);
    assert_eq!(server(&mut worker), "db1");

    group.wait_healthy(stand::SOON).unwrap();
    play(&["BEGIN", "SELECT * FROM w FOR UPDATE"], &|| {
        lab.host("db1").unwrap().kill_mysqld().unwrap();
        stand::new_primary(&group, "db1");
    });
}

#[test]
fn replaced_proxy_ends_the_transaction_of_a_client_whose_procedure_has_taken_a_lock() {
    let lab = stand::lab();
    let group = stand::group(&lab, &[]);
    let _old = group.proxy(&["--wait", "60"]).unwrap();
    let primary = lab.host("db1").unwrap();
    primary.sql("CREATE PROCEDURE app.take() DO GET_LOCK('a', 0)").unwrap();
    let _holder = session(&lab, &["CALL take()"]);
    let mut worker = session(&lab, &["BEGIN", "INSERT INTO t (id) VALUES (1)"]);
    let _new = group.start_proxy(&[]).unwrap();
    stand::wait("the end of the lock", || {
        primary.sql_value("SELECT IS_FREE_LOCK('a')").unwrap() == "1"
    });
    error(&mut worker, "COMMIT");
    assert_eq!(primary.sql_value("SELECT COUNT(*) FROM app.t").unwrap(), "0");
}
