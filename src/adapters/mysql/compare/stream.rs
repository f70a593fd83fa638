//! Reads rows that no index divides into chunks, in one long statement that gives way to DDL.

use std::{pin::pin, time::Duration};

use super::{ANSWER, Reader, SESSION, Sample, Trouble, TroubleKind, kind_of, number};
use crate::{
    adapters::mysql::{fault::Fault, wire::Wire},
    clock::SystemClock,
};

/// A longer statement would keep too many old row versions from being purged.
const LONGEST: Duration = Duration::from_secs(1800);

const WATCH: Duration = Duration::from_millis(200);

/// A write to one group of rows leaves the other groups comparable.
const GROUPS: u64 = 4096;

const ASK_WAITING: &str = "SELECT 1 FROM information_schema.processlist \
    WHERE state IN ('Waiting for table metadata lock', 'Waiting for table flush') LIMIT 1";

impl Reader {
    /// Adds up the hashes that `sql` returns. The statement sends rows all the time, so it ends when its connection is closed.
    pub(super) async fn stream(&mut self, sql: &str) -> Result<Sample, Trouble> {
        let target = self.wire.target().clone();
        let unlimited = if self.is_mariadb() { "max_statement_time" } else { "max_execution_time" };
        let set_up = format!("{SESSION}; SET SESSION {unlimited} = 0, net_write_timeout = 3");
        let mut read = pin!(async {
            let mut wire = Wire::open(&target, SystemClock.after(ANSWER)).await?;
            wire.run_unkilled(&set_up, SystemClock.after(ANSWER)).await?;
            let mut sums = vec![0_u64; GROUPS as usize];
            let add = |row| {
                let hash = number(&row, 0);
                let sum = &mut sums[(hash % GROUPS) as usize];
                *sum = sum.wrapping_add(hash);
            };
            wire.for_each(sql, add, SystemClock.after(LONGEST)).await.map(|()| sums)
        });
        // A statement of this connection that is dropped halfway would break the connection, so each look runs to its end.
        let mut ended = None;
        while ended.is_none() {
            ended = tokio::time::timeout(WATCH, &mut read).await.ok();
            if ended.is_some() {
                break;
            }
            let mut look = pin!(self.run(ASK_WAITING));
            let waiting = tokio::select! {
                waiting = &mut look => waiting,
                sums = &mut read => {
                    ended = Some(sums);
                    look.await
                }
            };
            if waiting?.iter().any(|it| !it.is_empty()) {
                break;
            }
        }
        let sums = match ended {
            None | Some(Err(Fault::Late)) => Err(TroubleKind::Slow),
            Some(sums) => sums.map_err(|it| kind_of(&it)),
        };
        let groups = sums.map_err(|it| self.trouble(it))?.into_iter().enumerate();
        Ok(groups.map(|(at, sum)| (vec![at.to_string()], sum)).collect())
    }
}
