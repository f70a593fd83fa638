//! Keeps the routine probes of a large group within what the machine can do.
//!
//! Two mechanisms work together. The pauses of probes that can wait are stretched by the number of servers per core.
//! And routine probes start in batches, which shrink when this manager's own timers are late, or when many pings are
//! slow at once. Raft, votes and steps then queue behind one small batch at most.
//!
//! A suspicion calls for more probes. On a congested manager these probes wait for a batch too, unless the primary has
//! refused a connection. [`Grace`] keeps the congestion itself from raising suspicions.

use std::{
    num::NonZero,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
    time::Duration,
};

use conclave_core::observe::schedule::Rank;
use tokio::{sync::Semaphore, time::Instant};

use crate::{api::handle::Pacing, grace::Grace};

/// Up to this many servers, probes are neither stretched nor batched: that would save nothing.
const FEW: u64 = 60;

/// The servers per core that are probed at the configured intervals.
const SERVERS_PER_CORE: u64 = 150;

/// The time between two batches.
const SLOT: Duration = Duration::from_millis(10);

/// The most probes in a batch, per core, and the fewest in all.
const BATCH_PER_CORE: u64 = 60;
const LEAST_BATCH: u64 = 4;

/// A batch that starts later than this makes the next one smaller.
const LATE: Duration = Duration::from_millis(10);

/// So do this many slow pings in one slot: their cause is this machine or its network, and not their servers.
const SLOW_PINGS: u64 = 2;

/// So does one unanswered slow ping for this many servers. With three servers each, that is an eighth of the primaries.
const SERVERS_PER_HANGING: u64 = 24;

/// While many failovers begin, spare probes wait for this long after the last of them, in microseconds.
const ROOM: u64 = 2_500_000;

/// Spare probes get a batch of their own, which is this many times smaller.
const SPARE_SHARE: u64 = 3;

/// Counts a slow ping as unanswered, until it is dropped.
pub(super) struct Hanging<'a>(&'a AtomicU64);

impl Drop for Hanging<'_> {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Relaxed);
    }
}

/// The manager is overloaded if its routine probes are this late on average, in microseconds.
const OVERLOAD: u64 = 100_000;

/// Each slot counts for one of so many in that average.
const WEIGHT: u64 = 128;

/// The load of one manager.
#[derive(Debug)]
pub(super) struct Load {
    cores: u64,
    start: Instant,
    servers: AtomicU64,
    /// The longest delay of a probe in this slot, and the average of those, in microseconds.
    worst: AtomicU64,
    delay: AtomicU64,
    batch: AtomicU64,
    /// The pings that became slow in this slot.
    slow: AtomicU64,
    /// The slow pings that are still unanswered.
    hanging: AtomicU64,
    /// Spare probes wait until this many microseconds after the start.
    room_until: AtomicU64,
    /// The free places in this slot's batches, by [`Rank`].
    admitted: [Semaphore; 3],
    /// Each slot of a large group is one turn of this clock.
    pub(super) grace: Arc<Grace>,
}

impl Default for Load {
    fn default() -> Self {
        Self::on(std::thread::available_parallelism().map_or(1, NonZero::get) as u64)
    }
}

impl Load {
    fn on(cores: u64) -> Self {
        Self {
            cores,
            start: Instant::now(),
            servers: AtomicU64::new(0),
            worst: AtomicU64::new(0),
            delay: AtomicU64::new(0),
            batch: AtomicU64::new(LEAST_BATCH),
            slow: AtomicU64::new(0),
            hanging: AtomicU64::new(0),
            room_until: AtomicU64::new(0),
            admitted: [0; 3].map(Semaphore::new),
            grace: Arc::default(),
        }
    }

    pub(super) fn set_servers(&self, count: usize) {
        self.servers.store(count as u64, Relaxed);
    }

    pub(super) fn is_large(&self) -> bool {
        self.servers.load(Relaxed) > FEW
    }

    /// A ping is slow. Returns whether there is room for extra polls of its cluster.
    pub(super) fn note_slow(&self) -> bool {
        let is_alone = self.slow.fetch_add(1, Relaxed) + 1 < SLOW_PINGS;
        !self.is_large() || is_alone && !self.is_congested()
    }

    pub(super) fn hanging(&self) -> Hanging<'_> {
        self.hanging.fetch_add(1, Relaxed);
        Hanging(&self.hanging)
    }

    /// Many clusters have just become suspected.
    pub(super) fn make_room(&self) {
        self.room_until.store(self.start.elapsed().as_micros() as u64 + ROOM, Relaxed);
    }

    pub(super) fn is_making_room(&self) -> bool {
        (self.start.elapsed().as_micros() as u64) < self.room_until.load(Relaxed)
    }

    /// The batches have shrunk, so a slow ping says little about its server.
    pub(super) fn is_congested(&self) -> bool {
        self.is_large() && self.batch.load(Relaxed) < BATCH_PER_CORE * self.cores / 2
    }

    /// Delays stretch the pauses further, so that the probes that can wait make room for the others.
    pub(super) fn pacing(&self) -> Pacing {
        if !self.is_large() {
            return Pacing::default();
        }
        let planned = (self.servers.load(Relaxed) * 100 / (SERVERS_PER_CORE * self.cores)).max(100);
        let delay_us = Some(self.delay.load(Relaxed)).filter(|it| *it >= OVERLOAD).unwrap_or(0);
        let percent = planned * (1 + delay_us / OVERLOAD).min(10);
        Pacing { stretch_percent: u32::try_from(percent / 10 * 10 - 100).unwrap_or(0), delay_us }
    }

    /// Waits for the slot in which `span` ends, and then for a place in a batch. The pause is shortened at random by up
    /// to a slot, so that probes which began together drift apart.
    pub(super) async fn wait(&self, span: Duration, rank: Rank) {
        let now = self.start.elapsed();
        let random = u64::from(now.subsec_nanos()).wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 63;
        let slot = ((now + span).as_micros() / SLOT.as_micros()) as u64;
        let slot = slot.saturating_sub(if span >= SLOT * 20 { random } else { 0 });
        let due = self.start + Duration::from_micros(slot * SLOT.as_micros() as u64);
        tokio::time::sleep_until(due).await;
        self.enter(rank).await;
        if rank == Rank::Needed {
            self.worst.fetch_max(due.elapsed().as_micros() as u64, Relaxed);
        }
    }

    /// Waits for a place in a batch.
    pub(super) async fn enter(&self, rank: Rank) {
        if let Ok(place) = self.admitted[rank as usize].acquire().await {
            place.forget();
        }
    }

    /// Waits for the next slot, and admits its batch. A slot that was missed is not made up for.
    pub(super) async fn admit(&self) {
        let into_slot = (self.start.elapsed().as_micros() % SLOT.as_micros()) as u64;
        let pause = if self.is_large() { SLOT } else { SLOT * 10 };
        let due = Instant::now() + pause - Duration::from_micros(into_slot);
        tokio::time::sleep_until(due).await;
        self.open_slot(due.elapsed());
    }

    fn open_slot(&self, late: Duration) {
        let many_hang =
            self.hanging.load(Relaxed) * SERVERS_PER_HANGING > self.servers.load(Relaxed);
        let is_busy = self.slow.swap(0, Relaxed) >= SLOW_PINGS || many_hang || late > LATE;
        let batch = match (self.batch.load(Relaxed), is_busy) {
            (batch, true) => (batch * 3 / 4).max(LEAST_BATCH),
            (batch, false) => (batch + 2 * self.cores).min(BATCH_PER_CORE * self.cores),
        };
        self.batch.store(batch, Relaxed);
        match self.is_large() {
            true => self.grace.turn(self.is_congested()),
            false => self.grace.suspend(),
        }
        let spare = if self.is_making_room() { 1 } else { batch / SPARE_SHARE };
        for (places, wanted) in self.admitted.iter().zip([batch, spare, batch]) {
            places.add_permits((wanted as usize).saturating_sub(places.available_permits()));
        }
        let (before, worst) = (self.delay.load(Relaxed), self.worst.swap(0, Relaxed));
        self.delay.store(before - before / WEIGHT + worst / WEIGHT, Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use futures::{FutureExt, StreamExt, stream::FuturesUnordered};

    use super::*;

    fn with(cores: u64, servers: usize) -> Load {
        let load = Load::on(cores);
        load.set_servers(servers);
        load
    }

    #[test]
    fn pauses_are_stretched_by_the_servers_per_core() {
        let stretch = |cores, servers| with(cores, servers).pacing().stretch_percent;
        assert_eq!([stretch(2, 3), stretch(2, 300), stretch(20, 3000)], [0; 3]);
        assert_eq!([stretch(2, 450), stretch(2, 3000)], [50, 900]);
    }

    #[test]
    fn lasting_delay_stretches_a_large_group_further_and_is_reported() {
        let after = |servers, slots| {
            let load = with(2, servers);
            for _ in 0..slots {
                load.worst.store(250_000, Relaxed);
                load.open_slot(Duration::ZERO);
            }
            load.pacing()
        };
        assert_eq!([after(300, 10), after(3, 1000)], [Pacing::default(); 2]);
        let late = after(300, 1000);
        assert!(late.stretch_percent == 200 && late.delay_us > 240_000, "{late:?}");
    }

    #[tokio::test(start_paused = true)]
    async fn audits_make_room_for_many_failovers_and_polls_do_not() {
        let load = with(2, 3000);
        let places = || {
            load.admitted.iter().for_each(|places| _ = places.forget_permits(usize::MAX));
            load.open_slot(Duration::ZERO);
            load.admitted.each_ref().map(Semaphore::available_permits)
        };
        (0..100).for_each(|_| load.open_slot(Duration::ZERO));
        assert_eq!(places(), [120, 40, 120]);
        load.make_room();
        assert_eq!(places(), [120, 1, 120]);
        tokio::time::sleep(Duration::from_micros(ROOM)).await;
        assert_eq!(places(), [120, 40, 120]);
    }

    #[tokio::test(start_paused = true)]
    async fn late_manager_starts_few_routine_probes_at_a_time() {
        let load = with(2, 3000);
        let mut probes: FuturesUnordered<_> =
            (0..1000).map(|_| load.wait(Duration::ZERO, Rank::Needed)).collect();
        let mut started = async |late, slots| {
            let mut count = 0;
            for _ in 0..slots {
                load.open_slot(late);
            }
            for _ in 0..100 {
                tokio::time::sleep(Duration::from_millis(1)).await;
                while let Some(Some(())) = probes.next().now_or_never() {
                    count += 1;
                }
            }
            count
        };
        assert_eq!(started(Duration::ZERO, 100).await, 120);
        assert_eq!(started(LATE * 2, 1).await, 90);
        assert_eq!([load.note_slow(), load.note_slow()], [true, false]);
        assert_eq!(started(Duration::ZERO, 1).await, 67);
    }
}
