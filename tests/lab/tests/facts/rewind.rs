//! The facts about crash recovery on which a rewind rests (docs/internals/rewind.md).

use std::{
    path::Path,
    thread,
    time::{Duration, Instant},
};

use conclave_lab::{Host, Lab, LabSpec, Result, lossy::Disk};

use crate::SOON;

pub(crate) fn shell(server: &Host, script: &str) -> String {
    let output = server.run_within(SOON, "sh", &["-c", script], b"").unwrap();
    assert!(output.status.success(), "{script}: {output:?}");
    String::from_utf8_lossy(&output.stdout).trim().to_owned()
}

fn until(what: &str, is_so: impl Fn() -> bool) {
    let end = Instant::now() + SOON;
    while !is_so() {
        assert!(Instant::now() < end, "waited in vain for {what}");
        thread::sleep(Duration::from_millis(10));
    }
}

/// The path and the length of the newest binlog file.
pub(crate) fn end(server: &Host) -> (String, String) {
    let last = server.sql("SHOW BINARY LOGS").unwrap().pop().unwrap();
    (format!("/srv/data/{}", last[0]), last[1].clone())
}

pub(crate) fn is_in_use(server: &Host, file: &str) -> bool {
    shell(server, &format!("od -An -j21 -N1 -tu1 {file}")) == "1"
}

pub(crate) fn has_creation_time(server: &Host, file: &str) -> bool {
    shell(server, &format!("od -An -j75 -N4 -tu4 {file}")) != "0"
}

/// The rows and the GTIDs.
fn contents(server: &Host) -> String {
    server.sql_value("SELECT CONCAT_WS(' ', (SELECT GROUP_CONCAT(id ORDER BY id) FROM app.t), @@gtid_executed)").unwrap()
}

/// Lets two commits wait for an acknowledgement that never comes, and strikes. Returns the binlog's end before them.
fn strike(server: &Host, first: u32, blow: impl FnOnce()) -> (String, String) {
    server.sql("SET GLOBAL read_only = OFF, rpl_semi_sync_source_enabled = OFF").unwrap();
    server
        .sql(&format!(
            "INSERT INTO app.t (id) VALUES ({first}); SET GLOBAL rpl_semi_sync_source_enabled = ON"
        ))
        .unwrap();
    let before = end(server);
    thread::scope(|scope| {
        for id in [first + 1, first + 2] {
            let length = shell(server, &format!("stat -c %s {}", before.0));
            scope.spawn(move || {
                server.sql_within(SOON, &format!("INSERT INTO app.t (id) VALUES ({id})"))
            });
            until("the commit to reach the binlog", || {
                shell(server, &format!("stat -c %s {}", before.0)) != length
            });
        }
        let waiting = "SHOW GLOBAL STATUS LIKE 'Rpl_semi_sync_source_wait_sessions'";
        until("a commit to wait", || server.sql(waiting).unwrap()[0][1] != "0");
        blow();
    });
    before
}

fn cut_and_start(server: &Host, (file, length): &(String, String)) {
    assert!(is_in_use(server, file));
    shell(server, &format!("truncate -s {length} {file} && sync {file}"));
    server.start_mysqld().unwrap();
    assert!(!is_in_use(server, file), "crash recovery clears the flag");
}

fn lone_server() -> Result<Lab> {
    Lab::up(LabSpec { managers: 0, servers: 1, ..LabSpec::default() })
}

#[test]
fn cut_rolls_waiting_commits_back_and_leaves_committed_ones_with_their_gtids() -> Result<()> {
    let lab = lone_server()?;
    let db1 = &lab.host("db1")?;
    let mut before = String::new();
    let tail = strike(db1, 10, || {
        before = contents(db1);
        db1.kill_mysqld().unwrap();
    });
    cut_and_start(db1, &tail);
    assert!(before.starts_with("10 ") && contents(db1) == before, "{before}");

    // Without a cut, crash recovery commits them.
    strike(db1, 20, || db1.kill_mysqld().unwrap());
    db1.start_mysqld()?;
    assert!(contents(db1).starts_with("10,20,21"), "{}", contents(db1));

    let tail = strike(db1, 30, || {
        db1.sql("SET GLOBAL rpl_semi_sync_source_enabled = OFF").unwrap();
        until("the commits", || contents(db1).contains("31,32 "));
        db1.sql("FLUSH LOCAL ENGINE LOGS").unwrap();
        before = contents(db1);
        db1.kill_mysqld().unwrap();
    });
    cut_and_start(db1, &tail);
    assert_eq!(contents(db1), before);

    let (first, _) = end(db1);
    db1.sql("FLUSH LOCAL BINARY LOGS")?;
    let (second, _) = end(db1);
    assert_eq!([&first, &second].map(|it| has_creation_time(db1, it)), [true, false]);
    assert_eq!([&first, &second].map(|it| is_in_use(db1, it)), [false, true]);
    // MySQL 8 may close the connection before the client has the answer.
    drop(db1.sql("SHUTDOWN"));
    until("the shutdown to close the binlog", || !is_in_use(db1, &second));
    lab.down()
}

#[test]
fn cut_rolls_waiting_commits_back_after_a_power_cut_that_drops_unsynced_writes() -> Result<()> {
    let lab = lone_server()?;
    let db1 = &lab.host("db1")?;
    db1.kill_mysqld()?;
    // The files of this disk are dated 1970, so mysqld would purge every binlog file at its start.
    shell(db1, "printf '[mysqld]\\nbinlog_expire_logs_seconds = 0\\n' >> /srv/my.cnf");
    shell(db1, "mv /srv/data /srv/before; mkdir /srv/data");
    let mut disk = Disk::of_host(db1, Path::new("/srv/data"))?;
    shell(db1, "cp -r /srv/before/. /srv/data && find /srv/data -exec sync {} +");
    db1.start_mysqld()?;
    for seed in 1..=3 {
        // On ext4 and XFS the sync of a new file also makes its name durable. This disk needs a sync of the folder.
        shell(db1, "find /srv/data -type d -exec sync {} +");
        // MySQL 8.0.33 does not start if a power cut has dropped the header of its newest redo log file.
        let synced = shell(db1, "cd /srv/data/#innodb_redo; ls; sync *");
        let mut before = String::new();
        let tail = strike(db1, seed * 10, || {
            before = contents(db1);
            shell(
                db1,
                &format!("cd /srv/data/#innodb_redo; ls | grep -vxF '{synced}' | xargs -r sync"),
            );
            db1.power_off().unwrap();
        });
        db1.power_on(false)?;
        disk = disk.boot(db1, seed.into())?;
        cut_and_start(db1, &tail);
        assert_eq!(contents(db1), before, "seed {seed}");
    }
    lab.down()
}

/// The definitions, the accounts, the files and the rows.
fn objects(server: &Host) -> String {
    let dump = server.sql(
        "SELECT table_name, column_name FROM information_schema.columns WHERE table_schema = 'app' ORDER BY 1, 2; \
         SELECT table_name, index_name FROM information_schema.statistics WHERE table_schema = 'app' ORDER BY 1, 2; \
         SELECT table_name, partition_name FROM information_schema.partitions WHERE table_schema = 'app' ORDER BY 1, 2; \
         SELECT trigger_name FROM information_schema.triggers WHERE trigger_schema = 'app'; \
         SELECT routine_name, routine_comment FROM information_schema.routines WHERE routine_schema = 'app' ORDER BY 1; \
         SELECT event_name, event_comment FROM information_schema.events; \
         SELECT user, select_priv, account_locked FROM mysql.user ORDER BY 1; SELECT @@gtid_executed; SELECT id FROM app.s",
    );
    format!("{:?} {}", dump.unwrap(), shell(server, "ls /srv/data/app"))
}

#[test]
fn cut_rolls_a_waiting_atomic_ddl_statement_back_and_leaves_a_committed_one_with_its_gtid()
-> Result<()> {
    let lab = lone_server()?;
    let db1 = &lab.host("db1")?;
    db1.sql(
        "SET GLOBAL read_only = OFF, rpl_semi_sync_source_enabled = OFF; USE app; CREATE TABLE s (id INT PRIMARY KEY); \
         INSERT INTO s VALUES (1); CREATE TABLE p (id INT) PARTITION BY LIST (id) (PARTITION p1 VALUES IN (1), PARTITION p2 VALUES IN (2))",
    )?;
    let strike = |statement: &str, blow: &dyn Fn()| {
        db1.sql("SET GLOBAL read_only = OFF, rpl_semi_sync_source_enabled = ON").unwrap();
        let before = end(db1);
        thread::scope(|scope| {
            scope.spawn(|| db1.sql_within(SOON, &format!("USE app; {statement}")));
            let waiting = "SHOW GLOBAL STATUS LIKE 'Rpl_semi_sync_source_wait_sessions'";
            // A waiting statement about accounts blocks every login.
            until(statement, || match statement.ends_with(" u") {
                true => shell(db1, &format!("stat -c %s {}", before.0)).trim() != before.1,
                false => db1.sql(waiting).unwrap()[0][1] != "0",
            });
            blow();
            db1.kill_mysqld().unwrap();
        });
        cut_and_start(db1, &before);
        db1.sql("SET GLOBAL read_only = OFF, rpl_semi_sync_source_enabled = OFF").unwrap();
    };
    for statement in [
        "CREATE TABLE n (id INT PRIMARY KEY)",
        "ALTER TABLE s ADD a INT, ALGORITHM = INSTANT",
        "ALTER TABLE s ADD b INT, ALGORITHM = INPLACE",
        "ALTER TABLE s ADD c INT, ALGORITHM = COPY",
        "ALTER TABLE p DROP PARTITION p2",
        "CREATE INDEX i ON s (a)",
        "RENAME TABLE n TO m",
        "DROP TABLE m",
        "CREATE VIEW v AS SELECT id FROM s",
        "CREATE TRIGGER g BEFORE INSERT ON s FOR EACH ROW SET NEW.a = 1",
        "CREATE PROCEDURE r () DO 1",
        "CREATE FUNCTION f () RETURNS INT DETERMINISTIC RETURN 1",
        "CREATE EVENT e ON SCHEDULE EVERY 1 YEAR DISABLE DO DO 1",
        "CREATE USER u",
        "GRANT SELECT ON *.* TO u",
        "REVOKE SELECT ON *.* FROM u",
        "TRUNCATE s",
    ] {
        let before = objects(db1);
        strike(statement, &|| {});
        assert_eq!(objects(db1), before, "{statement}");
        db1.sql(&format!("USE app; {statement}"))?;
        assert_ne!(objects(db1), before, "{statement}");
    }

    let before = contents(db1);
    strike("CREATE TABLE kept (id INT PRIMARY KEY)", &|| {
        db1.sql("SET GLOBAL rpl_semi_sync_source_enabled = OFF; SELECT * FROM app.kept; FLUSH LOCAL ENGINE LOGS").unwrap();
    });
    db1.sql("SELECT * FROM app.kept")?;
    assert_ne!(contents(db1), before);
    lab.down()
}
