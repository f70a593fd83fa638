//! The events that end a commit's wait for an acknowledgement on MariaDB, and the signs that the managers read.

use std::thread;

use conclave_lab::{Host, LabSpec, Result};

use super::{until, up_replicated};
use crate::SOON;

const WAITING: &str =
    "SELECT ID FROM information_schema.processlist WHERE STATE LIKE 'Waiting for semi-sync ACK%'";

/// Whether a commit gets OK without an acknowledgement, if `act` is applied to it and the server is killed afterwards.
fn gets_ok(statements: &str, act: fn(&Host, &str) -> Result<()>) -> Result<bool> {
    let lab = up_replicated(LabSpec { managers: 0, ..LabSpec::default() }, true)?;
    let db1 = lab.host("db1")?;
    lab.host("db2")?.sql_within(SOON, "STOP SLAVE IO_THREAD")?;
    let insert = statements.replace("INSERT", "INSERT INTO app.w (id) VALUES (1)");
    thread::scope(|scope| {
        let client = scope.spawn(|| db1.sql_within(SOON, &insert));
        until("the commit to wait", || Ok(!db1.sql(WAITING)?.is_empty()))?;
        act(&db1, &db1.sql_value(WAITING)?)?;
        db1.sql("DO SLEEP(1)")?;
        db1.kill_mysqld()?;
        Ok(client.join().expect("a client does not panic").is_ok())
    })
}

#[test]
#[ignore = "needs MariaDB: run it by hand"]
fn mariadb_commit_waits_without_ackers_and_beyond_max_statement_time() -> Result<()> {
    assert!(!gets_ok("SET STATEMENT max_statement_time = 0.3 FOR INSERT", |_, _| Ok(()))?);
    assert!(!gets_ok("BEGIN; INSERT; SET max_statement_time = 0.3; COMMIT", |_, _| Ok(()))?);
    Ok(())
}

#[test]
#[ignore = "needs MariaDB: run it by hand"]
fn mariadb_commit_gets_ok_without_an_acknowledgement_after_kill_query() -> Result<()> {
    assert!(gets_ok("INSERT", |db1, id| db1.sql(&format!("KILL QUERY {id}")).map(drop))?);
    Ok(())
}

#[test]
#[ignore = "needs MariaDB: run it by hand"]
fn mariadb_shows_a_restarted_applier_and_init_rpl_role() -> Result<()> {
    let my_cnf = vec!["init_rpl_role=SLAVE".into()];
    let lab = up_replicated(LabSpec { managers: 0, my_cnf, ..LabSpec::default() }, true)?;
    let db2 = lab.host("db2")?;
    let applier = "SELECT ID FROM information_schema.processlist WHERE COMMAND = 'Slave_SQL'";
    let first = db2.sql_value(applier)?;
    db2.sql_within(SOON, "STOP SLAVE IO_THREAD; START SLAVE IO_THREAD")?;
    assert_eq!(db2.sql_value(applier)?, first);
    db2.sql_within(SOON, "STOP SLAVE; START SLAVE")?;
    until("another applier", || Ok(db2.sql_value(applier).is_ok_and(|id| id != first)))?;
    for server in lab.servers() {
        assert_ne!(server.sql("SHOW STATUS LIKE 'Rpl_status'")?[0][1], "AUTH_MASTER");
    }
    Ok(())
}

#[test]
#[ignore = "needs MariaDB: run it by hand"]
fn mariadb_turns_read_only_on_only_after_the_waiting_commits() -> Result<()> {
    for statements in ["INSERT", "BEGIN; INSERT; COMMIT"] {
        assert!(!gets_ok(statements, |db1, _| {
            let set = db1.sql_within(SOON, "SET lock_wait_timeout = 2; SET GLOBAL read_only = ON");
            assert!(set.is_err_and(|it| it.to_string().contains("1205")));
            assert!(["0", "OFF"].contains(&db1.sql_value("SELECT @@read_only")?.as_str()));
            Ok(())
        })?);
    }
    Ok(())
}
