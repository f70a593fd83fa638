//! `FLUSH BINARY LOGS` makes the binary log durable, whatever `sync_binlog` is.

use std::fs;
use std::path::Path;

use conclave_lab::lossy::Disk;
use conclave_lab::{Lab, LabSpec, Result};

#[test]
fn flush_binary_logs_syncs_the_file_that_it_closes() -> Result<()> {
    // The lab's disk keeps no modification times, so the server would purge the file as expired.
    let my_cnf =
        ["log_bin=/run/logs/binlog", "sync_binlog=1000000007", "binlog_expire_logs_seconds=0"];
    let my_cnf = my_cnf.map(Into::into).into();
    let spec =
        LabSpec { servers: 1, managers: 0, start_mysqld: false, my_cnf, ..LabSpec::default() };
    let lab = Lab::up(spec)?;
    let db1 = lab.host("db1")?;
    let disk = Disk::of_host(&db1, Path::new("/run/logs"))?;
    db1.start_mysqld()?;
    db1.run("sync", &["/run/logs"], b"")?;
    let insert = |id: u32| format!("INSERT INTO app.w (id) VALUES ({id}); ");
    db1.sql(&format!("SET GLOBAL read_only = OFF; {}", (1..=200).map(insert).collect::<String>()))?;
    let survives = |seed: u64| -> Result<bool> {
        let written = db1.run("cat", &["/run/logs/binlog.000001"], b"")?.stdout;
        assert!(written.len() > 50_000, "the file has only {} bytes", written.len());
        let left = disk.cut(&lab.root().join(format!("left{seed}")), seed)?;
        let left = fs::read(left.path().join("binlog.000001")).expect("its name was synced");
        let differs = |at: &usize| left.get(*at) != written.get(*at);
        let lost: Vec<usize> = (0..written.len()).filter(differs).collect();
        println!(
            "{} of {} bytes are lost, the first at {:?}",
            lost.len(),
            written.len(),
            lost.first()
        );
        Ok(lost.is_empty())
    };
    assert!(!survives(1)?);
    db1.sql("SET GLOBAL super_read_only = ON; FLUSH NO_WRITE_TO_BINLOG ENGINE LOGS, BINARY LOGS")?;
    assert!(survives(2)?);
    Ok(())
}
