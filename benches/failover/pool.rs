//! Gives the primary a large, warm buffer pool. Its next start has the lab's small one again.

use std::{thread, time::Duration};

use anyhow::Context;
use conclave_lab::{Host, Session, sizes};

use crate::SOON;

/// Temporary tables fill the pool, so the replicas get none of the rows. The tables last as long as the returned sessions.
pub fn warm(primary: &Host, gigabytes: u64) -> anyhow::Result<Vec<Session>> {
    // InnoDB must not write the tables to the disk, which all servers share.
    primary.sql(&format!(
        "SET GLOBAL innodb_extend_and_initialize = OFF, GLOBAL innodb_idle_flush_pct = 0, \
         GLOBAL innodb_max_dirty_pages_pct_lwm = 0, GLOBAL innodb_max_dirty_pages_pct = 99; \
         SET GLOBAL innodb_buffer_pool_size = {}",
        gigabytes << 30
    ))?;
    conclave_lab::wait("the pool to grow", SOON, Duration::from_millis(100), || {
        let status = primary.sql("SHOW GLOBAL STATUS LIKE 'Innodb_buffer_pool_resize_status'");
        status.is_ok_and(|rows| rows.iter().flatten().any(|it| it.contains("Completed")))
    });
    let fill_half = || -> anyhow::Result<Session> {
        let mut session = primary.session()?;
        session.sql(SOON, "CREATE TEMPORARY TABLE app.warm (body LONGBLOB) ENGINE = InnoDB")?;
        for _ in 0..gigabytes * 128 {
            session.sql(SOON, "INSERT INTO app.warm VALUES (REPEAT('x', 4000000))")?;
        }
        Ok(session)
    };
    let sessions = thread::scope(|scope| {
        let other = scope.spawn(fill_half);
        anyhow::Ok(vec![fill_half()?, other.join().ok().context("fill the pool")??])
    })?;
    let filled = sizes::counter(primary, "Innodb_buffer_pool_bytes_data")?;
    eprintln!("     the pool of {} holds {} MB", primary.name(), filled >> 20);
    Ok(sessions)
}
