//! Prepares the fault `backlog`: both replicas have received transactions that they have not applied.

use std::{thread::available_parallelism, time::Duration};

use anyhow::{Context, ensure};
use conclave_core::model::GtidSet;
use conclave_lab::{Host, Lab, Table, WriterSpec};

use crate::SOON;

/// Writes until each replica lacks `count` transactions, and lets the appliers go on. Returns the smaller backlog.
///
/// A table lock holds the appliers, because the managers of ac65961 would start a stopped applier again.
pub fn build(lab: &Lab, primary: &str, count: u64, shares_cores: bool) -> anyhow::Result<u64> {
    let source = lab.host(primary)?;
    let mut replicas = lab.servers();
    replicas.retain(|server| server.name() != primary);
    let mut locks = Vec::new();
    for replica in &replicas {
        let mut lock = replica.session()?;
        let wait = format!("DO WAIT_FOR_EXECUTED_GTID_SET('{}')", executed(&source)?);
        lock.sql(SOON, &format!("{wait}; LOCK TABLES app.w READ"))?;
        locks.push(lock);
    }
    let backlog = || {
        let all = executed(&source)?;
        let lacks = |replica| Ok(all.minus(&executed(replica)?).count());
        let counts = replicas.iter().map(lacks).collect::<anyhow::Result<Vec<u64>>>()?;
        counts.into_iter().min().context("a replica")
    };
    let spec = WriterSpec { connections: 16, interval: Duration::ZERO, ..WriterSpec::default() };
    let burst = lab.write(&WriterSpec { table: Table::W, ..spec })?;
    let is_built = || backlog().is_ok_and(|found| found >= count);
    conclave_lab::wait("a backlog", SOON, Duration::from_millis(20), is_built);
    burst.stop()?;
    if !shares_cores {
        replicas.iter().enumerate().try_for_each(|(number, replica)| pin(replica, number))?;
    }
    let found = backlog()?;
    for lock in &mut locks {
        lock.sql(SOON, "UNLOCK TABLES")?;
    }
    Ok(found)
}

fn executed(server: &Host) -> anyhow::Result<GtidSet> {
    Ok(server.sql_value("SELECT @@global.gtid_executed")?.parse()?)
}

/// Binds a server to one core. An applier's coordinator spins while its workers are busy, and would otherwise take
/// processor time from the other replica.
fn pin(server: &Host, number: usize) -> anyhow::Result<()> {
    let core = (number % available_parallelism()?.get()).to_string();
    let pid = server.mysqld_pid()?.context("mysqld runs")?.to_string();
    let done = server.run("taskset", &["--all-tasks", "--cpu-list", "--pid", &core, &pid], b"")?;
    ensure!(done.status.success(), "bind mysqld on {} to a core: {done:?}", server.name());
    Ok(())
}
