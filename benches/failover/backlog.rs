//! Prepares the fault `backlog`: both replicas have received transactions that they have not applied.

use std::time::Duration;

use anyhow::Context;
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
    // An applier's coordinator spins while its workers are busy, which takes processor time from the other replica.
    if !shares_cores {
        replicas.iter().enumerate().try_for_each(|(core, replica)| replica.bind_mysqld(core))?;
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
