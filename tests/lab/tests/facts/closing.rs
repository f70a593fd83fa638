//! What does `super_read_only` show while the statement that switches it on still waits for a commit?
//! (docs/internals/safety-argument.md, a planned switchover.)

use std::time::{Duration, Instant};

use conclave_lab::{Lab, LabSpec, Result};

use crate::SOON;
use crate::killed::HANGS;

/// db1 acknowledges nothing, as its replicas receive nothing; a commit and then the switch wait.
#[test]
fn super_read_only_is_seen_on_before_commits_under_way_have_ended() -> Result<()> {
    let lab = Lab::up_replicated(LabSpec::default())?;
    let db1 = lab.host("db1")?;
    for replica in lab.servers().iter().skip(1) {
        replica.sql("STOP REPLICA IO_THREAD")?;
    }
    let (mut writer, mut closer) = (db1.session()?, db1.session()?);
    let insert = "INSERT INTO app.w (id, v) VALUES (1, 'under way')";
    assert!(writer.sql(HANGS, insert).is_err(), "nobody acknowledges it");
    assert!(
        closer.sql(HANGS, "SET GLOBAL super_read_only = ON").is_err(),
        "the commit holds it up"
    );
    let shown = db1.sql_value("SELECT @@global.super_read_only")?;
    let before = db1.sql_value("SELECT @@global.gtid_executed")?;
    println!("while the switch waits for a commit, super_read_only shows {shown}");
    for replica in lab.servers().iter().skip(1) {
        replica.sql("START REPLICA IO_THREAD")?;
    }
    let ended = Instant::now();
    while db1.sql_value("SELECT @@global.gtid_executed")? == before {
        assert!(ended.elapsed() < SOON, "the commit under way never ended");
        std::thread::sleep(Duration::from_millis(20));
    }
    assert_eq!(shown, "1", "it is seen by others too early");
    Ok(())
}

/// So the return of a switchover's own statement proves that writes have ended, whatever another session has begun.
#[test]
fn second_statement_that_sets_super_read_only_waits_for_the_commits_too() -> Result<()> {
    let lab = Lab::up_replicated(LabSpec::default())?;
    let db1 = lab.host("db1")?;
    for replica in lab.servers().iter().skip(1) {
        replica.sql("STOP REPLICA IO_THREAD")?;
    }
    let (mut writer, mut other) = (db1.session()?, db1.session()?);
    let insert = "INSERT INTO app.w (id, v) VALUES (1, 'under way')";
    assert!(writer.sql(HANGS, insert).is_err(), "nobody acknowledges it");
    assert!(other.sql(HANGS, "SET GLOBAL super_read_only = ON").is_err(), "the commit holds it up");
    assert_eq!(db1.sql_value("SELECT @@global.super_read_only")?, "1");
    // A session of the lab returns only the error of a batch's first statement.
    let mut own = db1.session()?;
    own.sql(SOON, "SET SESSION lock_wait_timeout = 1")?;
    let answer = own.sql(SOON, "SET GLOBAL super_read_only = ON");
    let error = answer.expect_err("it has not waited for the commit");
    assert!(error.to_string().contains("Lock wait timeout"), "{error}");
    Ok(())
}
