//! Measures how long the disk of the Raft log takes for a flush and for a vote.

use std::{
    sync::{Arc, Mutex, MutexGuard},
    time::Duration,
};

use tokio::{sync::Notify, time::Instant};

/// A flush is slow from this duration on. A failover waits for dozens of flushes in turn.
const SLOW: Duration = Duration::from_millis(50);

/// A flush that has not ended counts once it has taken this long.
const HUNG: Duration = Duration::from_secs(1);

/// The readings of one disk. Cheap to clone.
#[derive(Clone, Default)]
pub struct Meter {
    readings: Arc<Mutex<Readings>>,
    vote_begins: Arc<Notify>,
}

#[derive(Default)]
struct Readings {
    /// The last flushes, oldest first.
    flushes: [Duration; 3],
    /// When the flush in progress began.
    flushing: Option<Instant>,
    is_voting: bool,
    vote: Option<SavedVote>,
}

/// The last time that a vote was made durable.
#[derive(Clone, Copy)]
pub(crate) struct SavedVote {
    pub ended: Instant,
    pub took: Duration,
}

/// A flush in progress. It ends when this is dropped.
pub(crate) struct Flushing<'a>(&'a Meter);

impl Drop for Flushing<'_> {
    fn drop(&mut self) {
        let mut readings = self.0.readings();
        let [_, second, third] = readings.flushes;
        let took = readings.flushing.take().map(|began| began.elapsed());
        readings.flushes = [second, third, took.unwrap_or_default()];
    }
}

impl Meter {
    fn readings(&self) -> MutexGuard<'_, Readings> {
        self.readings.lock().expect("no panic while held")
    }

    /// Times a flush. The store makes one at a time.
    pub(crate) fn flushing(&self) -> Flushing<'_> {
        self.readings().flushing = Some(Instant::now());
        Flushing(self)
    }

    /// Times the saving of a vote.
    pub(crate) async fn vote<T>(&self, save: impl Future<Output = T>) -> T {
        let began = Instant::now();
        self.readings().is_voting = true;
        self.vote_begins.notify_one();
        let result = save.await;
        let mut readings = self.readings();
        readings.is_voting = false;
        readings.vote = Some(SavedVote { ended: Instant::now(), took: began.elapsed() });
        result
    }

    /// Waits until the store has begun to save another vote.
    pub(crate) async fn vote_begins(&self) {
        self.vote_begins.notified().await;
    }

    /// Whether a vote waits for the disk.
    pub(crate) fn is_voting(&self) -> bool {
        self.readings().is_voting
    }

    pub(crate) fn last_vote(&self) -> Option<SavedVote> {
        self.readings().vote
    }

    /// How long a flush takes, if the disk is slow. That is the median, so one late flush makes no slow disk.
    pub(crate) fn slow_flush(&self) -> Option<Duration> {
        let Readings { mut flushes, flushing, .. } = *self.readings();
        flushes.sort_unstable();
        let hung = flushing.map(|began| began.elapsed()).filter(|age| *age >= HUNG);
        Some(flushes[1]).filter(|median| *median >= SLOW).max(hung)
    }

    /// Whether any of the last flushes was slow.
    pub(crate) fn is_suspect(&self) -> bool {
        self.readings().flushes.iter().any(|took| *took >= SLOW)
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::sleep;

    use super::*;

    const fn ms(ms: u64) -> Duration {
        Duration::from_millis(ms)
    }

    #[tokio::test(start_paused = true)]
    async fn disk_is_slow_while_two_of_the_last_three_flushes_are() {
        let meter = Meter::default();
        let script = [(900, None), (49, None), (1, None), (100, None), (120, Some(100))];
        for (took, slow) in script.into_iter().chain([(1, Some(100)), (1, None)]) {
            let flushing = meter.flushing();
            sleep(ms(took)).await;
            drop(flushing);
            assert_eq!(meter.slow_flush(), slow.map(ms), "after {took} ms");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn flush_that_hangs_counts_before_it_ends() {
        let meter = Meter::default();
        let _flushing = meter.flushing();
        sleep(ms(999)).await;
        assert_eq!(meter.slow_flush(), None);
        sleep(ms(6_001)).await;
        assert_eq!(meter.slow_flush(), Some(ms(7_000)));
    }
}
