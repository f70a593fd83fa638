//! The cluster's clients. Each write adds a row to `app.t`, so the rows of that table show a lost write.

use std::{ops::Range, time::Duration};

use conclave_lab::{History, Lab, Op, Outcome, Writer, WriterSpec, now_us};

use super::LIMIT;

/// The connections of the application's pool.
pub const POOL: u32 = 1000;

/// A longer time between two acknowledged writes counts as a time without writes.
const GAP_US: u64 = 500_000;

/// The writer that measures the time without writes, the pool, and the heavy writer.
pub struct Application([Writer; 3]);

impl Application {
    pub fn start(lab: &Lab) -> Self {
        let second = Duration::from_secs(1);
        let light = WriterSpec {
            connections: 4,
            interval: second / 10,
            op_deadline: 2 * second,
            connect_deadline: second,
            retry_pause: second / 10,
            ..WriterSpec::default()
        };
        let pool = WriterSpec {
            connections: POOL,
            interval: 10 * second,
            op_deadline: 10 * second,
            connect_deadline: 5 * second,
            retry_pause: 3 * second,
            ..light.clone()
        };
        let heavy =
            WriterSpec { connections: 2, op_deadline: 5 * second, is_heavy: true, ..light.clone() };
        Self([light, pool, heavy].map(|it| lab.write(&it).unwrap()))
    }

    /// Waits for a further acknowledged write of each client, and returns the row of the last one.
    pub fn await_writes(&mut self) -> u64 {
        let now = now_us();
        let ops = self.0.iter_mut().map(|it| it.wait_ok_after(now, LIMIT).unwrap());
        ops.max_by_key(|it| it.completed_us).unwrap().id
    }

    /// The spans without an acknowledged write.
    pub fn pauses(&mut self) -> Vec<Range<u64>> {
        let acknowledged = self.0[0].ops().unwrap().iter().filter(|it| it.outcome == Outcome::Ok);
        let times: Vec<u64> = acknowledged.map(|it| it.completed_us).collect();
        times.windows(2).filter(|it| it[1] - it[0] > GAP_US).map(|it| it[0]..it[1]).collect()
    }

    /// A write that these rows contradict: they lack it although it was acknowledged before that time, or have it although it was refused.
    pub fn contradicted(&mut self, rows: &str, before_us: u64) -> Option<Op> {
        let mut rows: Vec<u64> = rows.lines().map(|it| it.parse().unwrap()).collect();
        rows.sort_unstable();
        let has = |op: &Op| rows.binary_search(&op.id).is_ok();
        let is_wrong = |op: &&Op| match op.outcome {
            Outcome::Ok => op.completed_us < before_us && !has(op),
            Outcome::Fail => has(op),
            Outcome::Unknown => false,
        };
        self.0.iter_mut().flat_map(|it| it.ops().unwrap()).find(is_wrong).cloned()
    }

    pub fn stop(self) -> [History; 3] {
        self.0.map(|it| it.stop().unwrap())
    }
}
