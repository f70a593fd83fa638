//! The cluster's clients. Each write adds a row to `app.t`, so the rows of that table show a lost write.

use std::{ops::Range, time::Duration};

use conclave_lab::{History, Op, Outcome, Writer, WriterSpec, now_us};

use super::{LIMIT, hosts::Hosts};

pub const ROWS: &str = "SELECT id FROM app.t";

/// A longer time between two acknowledged writes counts as a time without writes.
const GAP_US: u64 = 500_000;

pub struct Application {
    /// The writer that measures the time without writes, the pool, and the heavy writer.
    clients: [Writer; 3],
    /// One writer for each server's own address. They show a second primary that lacks the VIP.
    direct: Vec<Writer>,
}

/// A write that these rows contradict. They must lack each refused write, and have each write that was acknowledged
/// before that time or before the start of their newest write.
pub fn contradicted(ops: &[&Op], rows: &str, before_us: u64) -> Option<Op> {
    let mut rows: Vec<u64> = rows.lines().map(|it| it.parse().unwrap()).collect();
    rows.sort_unstable();
    let (present, absent): (Vec<&Op>, Vec<&Op>) =
        ops.iter().partition(|it| rows.binary_search(&it.id).is_ok());
    let due = present.iter().map(|it| it.invoked_us).fold(before_us, u64::max);
    let lost = absent.into_iter().find(|it| it.outcome == Outcome::Ok && it.completed_us < due);
    lost.or(present.into_iter().find(|it| it.outcome == Outcome::Fail)).cloned()
}

impl Application {
    pub fn start(hosts: &Hosts) -> Self {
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
            connections: hosts.load.pool,
            interval: 10 * second,
            op_deadline: 10 * second,
            connect_deadline: 5 * second,
            retry_pause: 3 * second,
            ..light.clone()
        };
        let heavy = WriterSpec {
            connections: 2,
            interval: hosts.load.heavy_interval,
            op_deadline: 5 * second,
            is_heavy: true,
            ..light.clone()
        };
        let start = |spec: WriterSpec| hosts.lab.write(&spec).unwrap();
        let direct = hosts.servers.iter().map(|it| {
            start(WriterSpec {
                address: it.ip(),
                connections: 1,
                interval: second / 5,
                ..light.clone()
            })
        });
        Self {
            direct: direct.collect(),
            clients: [WriterSpec { is_apart: true, ..light.clone() }, pool, heavy].map(start),
        }
    }

    /// Waits for a further acknowledged write of each client, and returns the row of the last one.
    pub fn await_writes(&mut self) -> u64 {
        let now = now_us();
        let ops = self.clients.iter_mut().map(|it| it.wait_ok_after(now, LIMIT).unwrap());
        ops.max_by_key(|it| it.completed_us).unwrap().id
    }

    /// The spans without an acknowledged write.
    pub fn pauses(&mut self) -> Vec<Range<u64>> {
        let acknowledged =
            self.clients[0].ops().unwrap().iter().filter(|it| it.outcome == Outcome::Ok);
        let times: Vec<u64> = acknowledged.map(|it| it.completed_us).collect();
        times.windows(2).filter(|it| it[1] - it[0] > GAP_US).map(|it| it[0]..it[1]).collect()
    }

    pub fn ops(&mut self) -> Vec<&Op> {
        self.clients.iter_mut().chain(&mut self.direct).flat_map(|it| it.ops().unwrap()).collect()
    }

    pub fn stop(self) -> Vec<History> {
        self.clients.into_iter().chain(self.direct).map(|it| it.stop().unwrap()).collect()
    }
}
