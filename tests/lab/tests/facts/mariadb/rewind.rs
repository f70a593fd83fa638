//! The facts about MariaDB's truncating crash recovery on which a rewind rests (docs/internals/rewind.md).

use std::{path::Path, thread};

use conclave_lab::{Host, Lab, LabSpec, Result, lossy::Disk, mariadb};

use super::{follow, status, until, up_replicated};
use crate::{
    SOON,
    rewind::{end, has_creation_time, is_in_use, shell},
};

const WAITERS: &str =
    "SELECT id FROM information_schema.processlist WHERE state LIKE 'Waiting for semi-sync ACK%'";

fn spec() -> LabSpec {
    LabSpec {
        managers: 0,
        servers: 1,
        my_cnf: vec!["binlog_format=ROW".into()],
        ..LabSpec::default()
    }
}

/// The rows and the GTIDs.
fn contents(server: &Host) -> String {
    let ask = "SELECT CONCAT_WS(' ', (SELECT GROUP_CONCAT(id ORDER BY id) FROM app.t), @@gtid_binlog_state)";
    server.sql_value(ask).unwrap()
}

fn insert(id: u32) -> String {
    format!("INSERT INTO app.t (id) VALUES ({id})")
}

/// Commits the row `first`, lets the statements wait for an acknowledgement that never comes, and strikes. Returns the
/// contents before the statements.
fn strike(server: &Host, first: u32, statements: &[&str], blow: impl FnOnce()) -> String {
    let semi_sync = "SET GLOBAL read_only = OFF, rpl_semi_sync_master_enabled =";
    let flush = "FLUSH LOCAL ENGINE LOGS";
    server.sql(&format!("{semi_sync} OFF; {}; {flush}; {semi_sync} ON", insert(first))).unwrap();
    let (before, (file, _)) = (contents(server), end(server));
    let length = || shell(server, &format!("stat -c %s {file}"));
    thread::scope(|scope| {
        for statement in statements {
            let before = length();
            scope.spawn(|| server.sql_within(SOON, statement));
            until("the commit to reach the binlog", || Ok(length() != before)).unwrap();
        }
        until("a commit to wait", || Ok(!server.sql(WAITERS)?.is_empty())).unwrap();
        blow();
    });
    before
}

/// Runs the recovery as a rewind does, and then starts the server. Returns whether the recovery has succeeded.
fn recover_and_start(server: &Host) -> bool {
    let program = mariadb::bin().unwrap().with_file_name("usr/sbin/mysqld");
    let command = "--defaults-file=/srv/my.cnf --init-rpl-role=SLAVE --skip-networking --socket= --init-file=/srv/shutdown.sql";
    shell(server, "echo 'SHUTDOWN;' >/srv/shutdown.sql");
    let code = shell(server, &format!("{} {command}; echo $?", program.display()));
    server.start_mysqld().unwrap();
    assert_eq!(server.sql("SHOW STATUS LIKE 'Rpl_status'").unwrap()[0][1], "AUTH_MASTER");
    code == "0"
}

#[test]
#[ignore = "needs MariaDB: run it by hand"]
fn mariadb_recovery_rolls_waiting_commits_back_and_keeps_released_ones_with_their_gtids()
-> Result<()> {
    let lab = mariadb::up(spec())?;
    let db1 = &lab.host("db1")?;
    let (kill, (first, _)) = (|| db1.kill_mysqld().unwrap(), end(db1));
    db1.sql("FLUSH LOCAL BINARY LOGS")?;
    let (second, _) = end(db1);
    assert_eq!([&first, &second].map(|it| has_creation_time(db1, it)), [true, false]);
    let before = strike(db1, 10, &[&insert(11), &insert(12)], kill);
    assert!(is_in_use(db1, &second));
    assert!(recover_and_start(db1) && !is_in_use(db1, &second));
    assert_eq!(contents(db1), before);

    let mut released = String::new();
    strike(db1, 20, &[&insert(21)], || {
        db1.sql(&format!("KILL QUERY {}", db1.sql_value(WAITERS).unwrap())).unwrap();
        until("the commit", || Ok(contents(db1).contains(",21 "))).unwrap();
        db1.sql("FLUSH LOCAL ENGINE LOGS").unwrap();
        released = contents(db1);
        kill();
    });
    assert!(recover_and_start(db1));
    assert_eq!(contents(db1), released);

    // The recovery refuses to cut a statement without an XID. A usual start then commits the whole tail.
    strike(db1, 30, &[&insert(31), "CREATE DATABASE late"], kill);
    assert!(!recover_and_start(db1));
    assert_eq!(contents(db1), "10,20,21,30,31 0-1-6");
    lab.down()
}

#[test]
#[ignore = "needs MariaDB: run it by hand"]
fn mariadb_recovery_rolls_waiting_commits_back_after_a_power_cut_that_drops_unsynced_writes()
-> Result<()> {
    let lab = mariadb::up(spec())?;
    let db1 = &lab.host("db1")?;
    db1.kill_mysqld()?;
    shell(db1, "mv /srv/data /srv/before; mkdir /srv/data");
    let mut disk = Disk::of_host(db1, Path::new("/srv/data"))?;
    shell(db1, "cp -r /srv/before/. /srv/data && find /srv/data -exec sync {} +");
    db1.start_mysqld()?;
    for seed in 1..=3 {
        // On ext4 and XFS the sync of a new file also makes its name durable. This disk needs a sync of the folder.
        shell(db1, "find /srv/data -type d -exec sync {} +");
        let tail = [insert(seed * 10 + 1), insert(seed * 10 + 2)];
        let before = strike(db1, seed * 10, &[&tail[0], &tail[1]], || db1.power_off().unwrap());
        db1.power_on(false)?;
        disk = disk.boot(db1, seed.into())?;
        assert!(recover_and_start(db1));
        assert_eq!(contents(db1), before, "seed {seed}");
    }
    lab.down()
}

/// db2 stands for an outside replica, and has a transaction that db1 has lost.
fn reader_of_a_lost_tail() -> Result<Lab> {
    let lab = up_replicated(spec(), false)?;
    let (db1, db2) = (lab.host("db1")?, lab.host("db2")?);
    db1.sql(&insert(1))?;
    follow(&lab)?;
    db2.sql("STOP SLAVE; SET GLOBAL gtid_slave_pos = '0-1-2'")?;
    db1.sql(&format!("SET server_id = 3; {}", insert(2)))?;
    Ok(lab)
}

#[test]
#[ignore = "needs MariaDB: run it by hand"]
fn mariadb_reader_of_a_tail_is_refused_until_the_old_server_id_writes_and_then_skips_transactions()
-> Result<()> {
    let lab = reader_of_a_lost_tail()?;
    let (db1, db2) = (lab.host("db1")?, lab.host("db2")?);
    db1.sql(&format!("SET server_id = 7919001; {}", insert(3)))?;
    db2.sql("START SLAVE")?;
    until("the source to refuse", || Ok(status(&db2, "Slave_IO_Running")? == "No"))?;

    db1.sql(&insert(4))?;
    db2.sql("STOP SLAVE; START SLAVE")?;
    assert_eq!(db2.sql_value("SELECT MASTER_GTID_WAIT('0-1-4', 50)")?, "0");
    assert_eq!(db2.sql_value("SELECT GROUP_CONCAT(id ORDER BY id) FROM app.t")?, "1,4");
    lab.down()
}
