//! Two stopped ackers of MariaDB together hold every acknowledged write, and their source acknowledges no other.

use std::collections::BTreeSet;
use std::thread;
use std::time::Duration;

use conclave_lab::{Host, Lab, LabSpec, Result, WriterSpec, lost_acked, mariadb};

use super::{status, until};
use crate::SOON;

/// Stops the receiver, and returns the position that the server reports as received.
fn stop_receiver(acker: &Host) -> Result<String> {
    acker.sql_within(SOON, "STOP SLAVE IO_THREAD")?;
    status(acker, "Gtid_IO_Pos")
}

/// Returns the acknowledged writes, and how many of them only one acker has.
fn round(strike: fn(&Lab) -> Result<()>) -> Result<(usize, usize)> {
    let lab = mariadb::up_semi_sync(LabSpec { managers: 0, ..LabSpec::default() })?;
    let [db1, db2, db3] = &lab.servers()[..] else { panic!("three servers were asked for") };
    let mut writer = lab.write(&WriterSpec {
        host: "db1".into(),
        address: db1.ip(),
        connections: 24,
        interval: Duration::ZERO,
        op_deadline: Duration::from_secs(2),
        ..WriterSpec::default()
    })?;
    until("the clients to write", || Ok(writer.acked()?.len() >= 1_000))?;
    let received = thread::scope(|scope| {
        let first = scope.spawn(|| stop_receiver(db2));
        strike(&lab)?;
        let second = stop_receiver(db3)?;
        first.join().expect("a stop does not panic").map(|first| [first, second])
    })?;
    // Late acknowledgements may reach the source now.
    lab.heal()?;
    if db1.mysqld_pid()?.is_some() {
        db1.cont_mysqld()?;
    }
    let history = writer.stop()?;
    let mut missing = Vec::new();
    for (acker, received) in [db2, db3].into_iter().zip(received) {
        until("the applier", || Ok(acker.sql_value("SELECT @@gtid_slave_pos")? == received))?;
        missing.push(BTreeSet::from_iter(lost_acked(&history, acker)?));
    }
    assert_eq!(missing[0].intersection(&missing[1]).count(), 0);
    Ok((history.acked().count(), missing[0].len() + missing[1].len()))
}

#[test]
#[ignore = "needs MariaDB: run it by hand"]
fn mariadb_stopped_ackers_hold_every_acknowledged_write() -> Result<()> {
    let strikes: [fn(&Lab) -> Result<()>; 6] = [
        |lab| lab.host("db1")?.kill_mysqld(),
        |lab| lab.host("db1")?.stop_mysqld(),
        |lab| lab.isolate("db1"),
        |lab| lab.cut("db2", "db1").and_then(|()| lab.cut("db3", "db1")),
        |lab| lab.cut("db1", "db2").and_then(|()| lab.cut("db1", "db3")),
        |lab| lab.split("db1", "db2"),
    ];
    let rounds = strikes.into_iter().map(round).collect::<Result<Vec<_>>>()?;
    println!("acknowledged, and held by one acker only: {rounds:?}");
    assert!(rounds.iter().any(|(_, by_one)| *by_one > 0), "no round told one acker from two");
    Ok(())
}
