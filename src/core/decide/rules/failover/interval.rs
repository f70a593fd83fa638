//! Measures each last-failover interval, records its progress, and ends it (safety invariant 12).
//!
//! Every manager times each interval on its own monotonic clock, from the moment at which it sees the failover. That is never before
//! the failover, so no interval is too short. A new leader has timed the interval as a follower. A manager that starts takes the
//! recorded progress.

use crate::{
    decide::view::{Move, View},
    state::{ClusterState, Command},
};

/// The leader records an interval's progress this often. A manager that starts loses less than this.
const RECORD_EVERY_MS: u64 = 45_000;

/// The time that has certainly passed since the cluster's last failover. `None`: no interval is on record.
fn passed_ms(view: &View, cluster: &ClusterState) -> Option<u64> {
    let last = cluster.last_failover.as_ref()?;
    let own = view.intervals.passed_ms(&cluster.definition.name, last.epoch, view.now);
    Some(own.unwrap_or(0).max(last.passed_ms(view.group.clock_ms)))
}

/// The rest of the interval, in milliseconds. It is 0 only once the replicated state allows a failover too.
pub fn left_ms(view: &View, cluster: &ClusterState) -> u64 {
    let passed =
        passed_ms(view, cluster).filter(|_| cluster.interval_left_ms(view.group.clock_ms) > 0);
    passed.map_or(0, |passed| cluster.interval_ms().saturating_sub(passed).max(1))
}

/// The command that ends the cluster's interval, or that records its progress.
pub(crate) fn next(view: &View, cluster: &ClusterState) -> Option<Move> {
    let (last, passed_ms) = (cluster.last_failover.as_ref()?, passed_ms(view, cluster)?);
    let name = || cluster.definition.name.clone();
    let command = if passed_ms >= cluster.interval_ms() {
        // An open failover may be about to begin the next interval. A switchover begins none.
        let may_end =
            cluster.attempt.as_ref().is_none_or(|it| it.opening.cause.switchover().is_some());
        may_end.then(|| Command::EndInterval { cluster: name() })
    } else {
        let is_due = passed_ms - last.passed_ms(view.group.clock_ms) >= RECORD_EVERY_MS;
        is_due.then(|| Command::NoteInterval { cluster: name(), epoch: last.epoch, passed_ms })
    };
    command.map(Move::propose)
}
