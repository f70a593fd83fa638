//! How fast a replica receives its source's binary log while it is behind another replica.

use super::{LogPoint, Micros, Millis, Mono};

/// A shorter observation gives no estimate.
const ENOUGH: Micros = Micros(1_000_000);

/// Older progress counts half after this time.
const WINDOW: Micros = Micros(8_000_000);

/// The progress of one receiver since it fell behind.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ReceiveRate {
    /// The time of the last probe, and the position that the receiver had reached.
    last: Option<(Mono, LogPoint)>,
    /// The position that another replica had reached before that probe.
    goal: LogPoint,
    bytes: u64,
    span: Micros,
    behind_for: Micros,
    /// For how long the position has not moved.
    still_for: Micros,
}

impl ReceiveRate {
    /// Takes a probe into account. The measurement ends when the receiver has reached `goal`.
    pub(crate) fn record(&mut self, at: Mono, read_to: &LogPoint, goal: &LogPoint) {
        if !goal.is_beyond(read_to) {
            *self = Self::default();
            return;
        }
        self.goal = goal.clone();
        if let Some((then, before)) = self.last.replace((at, read_to.clone())) {
            if self.span > WINDOW {
                (self.bytes, self.span) = (self.bytes / 2, Micros(self.span.0 / 2));
            }
            self.bytes += bytes_between(&before, read_to);
            self.span = self.span.plus(at.since(then));
            self.behind_for = self.behind_for.plus(at.since(then));
            self.still_for = match before == *read_to {
                true => self.still_for.plus(at.since(then)),
                false => Micros(0),
            };
        }
    }

    /// Whether the receiver still moves, so that its rate tells how fast it can receive.
    pub(crate) fn is_moving(&self) -> bool {
        self.still_for < ENOUGH
    }

    /// The time until the receiver has caught up. The sizes of earlier files are unknown, so a receiver in an earlier file
    /// is expected to need at least as long as it has been behind. So is a receiver that does not move.
    pub(crate) fn time_left(&self) -> Millis {
        let Some((_, read_to)) = self.last.as_ref().filter(|_| self.span >= ENOUGH) else {
            return Millis(0);
        };
        let so_far = self.behind_for.0 / 1_000;
        let left = bytes_between(read_to, &self.goal).saturating_mul(self.span.0 / 1_000);
        Millis(match left.checked_div(self.bytes) {
            Some(ms) if read_to.file == self.goal.file => ms,
            Some(ms) => ms.max(so_far),
            None => so_far,
        })
    }
}

/// The bytes that are known to lie between two positions.
fn bytes_between(from: &LogPoint, to: &LogPoint) -> u64 {
    to.position.saturating_sub(if from.file == to.file { from.position } else { 0 })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(file: u32, position: u64) -> LogPoint {
        LogPoint { file: format!("binlog.{file:06}"), position }
    }

    fn after(probes: &[LogPoint], goal: &LogPoint) -> Millis {
        let mut rate = ReceiveRate::default();
        for (second, read_to) in (0..).zip(probes) {
            rate.record(Mono(second * 1_000_000), read_to, goal);
        }
        rate.time_left()
    }

    #[test]
    fn the_time_left_is_the_missing_bytes_at_the_measured_rate() {
        assert_eq!(after(&[at(1, 1_000), at(1, 2_000)], &at(1, 32_000)), Millis(30_000));
    }

    #[test]
    fn one_probe_or_a_receiver_that_has_caught_up_gives_no_time() {
        assert_eq!(after(&[at(1, 1_000)], &at(1, 32_000)), Millis(0));
        assert_eq!(after(&[at(1, 1), at(1, 2), at(1, 9)], &at(1, 9)), Millis(0));
    }

    #[test]
    fn a_receiver_that_stands_still_or_reads_an_earlier_file_needs_as_long_as_it_has_been_behind() {
        assert_eq!(after(&[at(1, 5), at(1, 5), at(1, 5)], &at(1, 9)), Millis(2_000));
        assert_eq!(after(&[at(1, 0), at(1, 1_000), at(1, 2_000)], &at(2, 4)), Millis(2_000));
    }
}
