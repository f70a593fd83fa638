//! The proxy's own queries leave nothing behind, and a dry run counts the sessions that the candidate would not take.

use conclave_lab::{Lab, LabSpec, mariadb};

use super::{error, limits::mysql, server, session, session_of, value};
use crate::cases::{
    stand::{self, SOON},
    switchover::switched,
};

const LOCKS: &str = "SELECT COUNT(*) FROM performance_schema.metadata_locks \
    WHERE OBJECT_SCHEMA = 'mysql' AND OBJECT_NAME = 'user'";

#[test]
fn login_leaves_no_lock_and_a_session_moves_unless_the_dry_run_has_counted_it() {
    let spec = LabSpec { performance_schema: true, ..LabSpec::default() };
    let lab = Lab::up_replicated(spec).unwrap();
    let group = stand::group(&lab, &[]);
    let _proxy = group.proxy(&[]).unwrap();
    let [db1, db2] = ["db1", "db2"].map(|it| lab.host(it).unwrap());
    let init = |sql: &str| format!("SET GLOBAL init_connect = '{sql}'");
    for (sql, autocommit) in [
        ("SET autocommit = 0", "0"),
        ("START TRANSACTION", "1"),
        ("SET autocommit = 0; INSERT INTO app.t (id) VALUES (CONNECTION_ID())", "0"),
    ] {
        db1.sql(&init(sql)).unwrap();
        let mut idle = session(&lab, &[]);
        assert_eq!(db1.sql_value(LOCKS).unwrap(), "0", "{sql}");
        assert_eq!(value(&mut idle, "SELECT @@autocommit"), autocommit);
        let rows = value(&mut idle, "SELECT COUNT(*) FROM t WHERE id = CONNECTION_ID()");
        assert_eq!(rows == "1", sql.contains("INSERT"), "{sql}");
    }
    // MySQL's status flag then still says that autocommit is on.
    db1.sql(&format!("{}; SET GLOBAL autocommit = OFF", init(""))).unwrap();
    let mut manual = session(&lab, &[]);
    assert_eq!(db1.sql_value(LOCKS).unwrap(), "0");
    assert_eq!(value(&mut manual, "SELECT @@autocommit"), "0");
    db1.sql("SET GLOBAL autocommit = ON").unwrap();
    db1.sql(&init("SET TRANSACTION READ ONLY")).unwrap();
    let said = error(&mut session(&lab, &[]), "INSERT INTO t (id) VALUES (1)");
    assert!(said.contains("READ ONLY"), "{said}");

    db1.sql(&init("SET sql_notes = 0, @tenant = 7, @cleared = 1")).unwrap();
    db2.sql(&init("SET @cleared = 1; START TRANSACTION")).unwrap();
    let mut initialised = session(&lab, &["SET @cleared = NULL"]);
    db1.sql(&init("")).unwrap();
    db1.sql(
        "CREATE ROLE clerk; CREATE USER changed IDENTIFIED BY 'pw', expired IDENTIFIED BY 'pw'; \
         CREATE USER limited IDENTIFIED BY 'pw'; CREATE USER demoted IDENTIFIED BY 'pw' DEFAULT ROLE clerk",
    )
    .unwrap();
    let mut refused = ["changed", "expired"].map(|it| session_of(&lab, it, &[]));
    let mut limited = [(); 2].map(|()| session_of(&lab, "limited", &[]));
    let mut demoted = session_of(&lab, "demoted", &[]);
    db1.sql(
        "ALTER USER changed IDENTIFIED BY 'new' FAILED_LOGIN_ATTEMPTS 3 PASSWORD_LOCK_TIME 1; \
         ALTER USER expired PASSWORD EXPIRE; ALTER USER limited WITH MAX_USER_CONNECTIONS 1; \
         SET DEFAULT ROLE NONE TO demoted",
    )
    .unwrap();
    db1.sql(
        "SET sql_log_bin = 0; INSERT INTO mysql.time_zone VALUES (9999, 'N'); \
         INSERT INTO mysql.time_zone_name VALUES ('Only/Here', 9999); \
         INSERT INTO mysql.time_zone_transition_type VALUES (9999, 0, 3600, 0, 'OH')",
    )
    .unwrap();
    let mut zoned = session(&lab, &["SET time_zone = 'Only/Here'"]);
    let dry_run = || {
        let args = ["switchover", "app1", "--to", "db2", "--dry-run"];
        let said = String::from_utf8(group.cli("client", &args).unwrap().stdout).unwrap();
        said.split_whitespace().collect::<Vec<_>>().join(" ")
    };
    let counted = "closes 2 with a password, account or database that the candidate refuses, \
                   1 with a variable or role that the candidate refuses, \
                   1 with no free connection on the candidate";
    stand::wait("the dry run to count the sessions", || dry_run().contains(counted));
    for said in [(); 3].map(|()| dry_run()) {
        assert!(said.contains(counted), "{said}");
    }

    switched(&group, &["--to", "db2"]);
    let state = initialised.sql(SOON, "SELECT @@sql_notes, @tenant, @cleared IS NULL").unwrap();
    assert_eq!(state, [["0", "7", "1"]]);
    initialised.sql(SOON, "INSERT INTO t (id) VALUES (1)").unwrap();
    assert_eq!(db2.sql_value("SELECT COUNT(*) FROM app.t").unwrap(), "1");
    assert_eq!(value(&mut demoted, "SELECT CURRENT_ROLE()"), "`clerk`@`%`");
    assert_eq!(server(&mut limited[0]), "db2");
    refused.iter_mut().chain(&mut limited[1..]).for_each(|it| drop(error(it, "DO 1")));
    error(&mut zoned, "DO 1");
    // The dry runs have not locked the account.
    assert_eq!(mysql(&lab, &["-uchanged", "-pnew"], "SELECT 1"), "1");
}

#[test]
#[ignore = "needs MariaDB: run it by hand"]
fn dry_run_lets_no_procedure_of_init_connect_write_on_a_mariadb_candidate() {
    let lab = mariadb::up_semi_sync(LabSpec::default()).unwrap();
    let group = stand::group(&lab, &[]);
    let _proxy = group.proxy(&[]).unwrap();
    let [db1, db2] = ["db1", "db2"].map(|it| lab.host(it).unwrap());
    db1.sql("CREATE PROCEDURE app.audit() INSERT INTO app.t (id) VALUES (UUID_SHORT())").unwrap();
    for server in [&db1, &db2] {
        server.sql("SET GLOBAL init_connect = 'CALL app.audit()'").unwrap();
    }
    let _audited = session(&lab, &[]);
    let rows = || db2.sql_value("SELECT COUNT(*) FROM app.t").unwrap();
    stand::wait("the login's row on the candidate", || rows() == "1");
    stand::wait("the dry run to count the session", || {
        let args = ["switchover", "app1", "--to", "db2", "--dry-run"];
        let said = group.cli("client", &args).unwrap().stdout;
        String::from_utf8_lossy(&said).contains("may close 1")
    });
    assert_eq!(rows(), "1");
}
