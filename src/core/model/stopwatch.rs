//! One manager's own timing of the last-failover intervals.

use std::{collections::BTreeMap, sync::Arc};

use super::{ClusterName, Epoch, Mono};

/// At `at`, at least `passed_ms` had passed since the failover of that epoch.
#[derive(Clone, Copy, Debug)]
struct Stopwatch {
    epoch: Epoch,
    passed_ms: u64,
    at: Mono,
}

/// A stopwatch for each cluster whose interval is on record. A copy is cheap.
#[derive(Clone, Debug, Default)]
pub struct Stopwatches(Arc<BTreeMap<ClusterName, Stopwatch>>);

impl Stopwatches {
    /// Takes the recorded failover of a cluster, and the recorded time since then. A stopwatch never goes back.
    pub fn follow(&mut self, cluster: &ClusterName, recorded: Option<(Epoch, u64)>, now: Mono) {
        match recorded {
            Some((epoch, passed_ms)) if self.passed_ms(cluster, epoch, now) < Some(passed_ms) => {
                let stopwatch = Stopwatch { epoch, passed_ms, at: now };
                Arc::make_mut(&mut self.0).insert(cluster.clone(), stopwatch);
            }
            None if self.0.contains_key(cluster) => _ = Arc::make_mut(&mut self.0).remove(cluster),
            Some(_) | None => {}
        }
    }

    /// The time that has certainly passed since that failover. `None`: this manager has not seen it.
    pub fn passed_ms(&self, cluster: &ClusterName, epoch: Epoch, now: Mono) -> Option<u64> {
        let own = self.0.get(cluster).filter(|it| it.epoch == epoch)?;
        Some(own.passed_ms.saturating_add(now.since(own.at).0 / 1000))
    }
}
