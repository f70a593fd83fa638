//! When is a write durable? One thread makes all writes durable, as many at once as there are.
//!
//! ```text
//!   append, vote ──jobs──> [ the engine's flush ] ──> callbacks ──> high-water mark, at most 5 ms later
//! ```
//!
//! A vote waits for the high-water mark too, since a lost vote can elect two leaders; an append does not, so it
//! costs one fdatasync, not two. A log at rest writes its high-water mark again now and then, which keeps the
//! [`Meter`] current.

use std::{
    fs::File,
    io,
    path::PathBuf,
    sync::{
        Arc,
        mpsc::{Receiver, RecvTimeoutError},
    },
    time::{Duration, Instant},
};

use super::{
    disk,
    engine::Engine,
    high_water::{Ballot, HighWaterFile, Point},
    meter::Meter,
};
use crate::{fatal::Fatal, group::GroupId};

/// The longest time that the high-water mark may trail what was acknowledged, while the disk keeps up.
const HIGH_WATER_LAG: Duration = Duration::from_millis(5);

/// The pause between two writes of the high-water mark at rest, and the same after a slow flush.
const REST: Duration = Duration::from_secs(5);
const SHORT_REST: Duration = Duration::from_secs(1);

/// Called once the job is durable, or can never be.
pub type Done = Box<dyn FnOnce(io::Result<()>) + Send>;

/// What the high-water mark states once the writes before it are durable.
pub enum Effect {
    /// The log ends here.
    Last(Point),
    /// The log is about to be cut and will end here. To be waited for before it is cut.
    Cut(Option<Point>),
    /// A vote was saved.
    Vote(Ballot),
    /// The manager belongs to this group.
    Group(GroupId),
}

impl Effect {
    /// True if the high-water mark must be durable before the job is done.
    fn waits_for_high_water(&self) -> bool {
        match self {
            Self::Last(_) => false,
            Self::Cut(_) | Self::Vote(_) | Self::Group(_) => true,
        }
    }
}

/// One write that was handed to the engine and shall become durable.
pub struct Job {
    pub effect: Effect,
    pub done: Done,
}

/// The thread's belongings. The lock goes last: the engine's file is closed by then.
pub struct Syncer {
    pub engine: Arc<dyn Engine>,
    /// The engine's file.
    pub path: PathBuf,
    pub high_water: HighWaterFile,
    pub meter: Meter,
    pub fatal: Fatal,
    pub _lock: Arc<File>,
}

impl Syncer {
    /// Runs until all senders are gone.
    pub fn run(mut self, jobs: &Receiver<Job>) {
        let mut due = self.after_rest();
        loop {
            match jobs.recv_timeout(due.saturating_duration_since(Instant::now())) {
                Ok(first) => {
                    let batch = std::iter::once(first).chain(jobs.try_iter()).collect();
                    // On a slow disk the next batch goes first, so no two batches in a row wait for the high-water mark.
                    due = match self.commit(batch) {
                        true => due.min(
                            Instant::now() + self.meter.slow_flush().unwrap_or(HIGH_WATER_LAG),
                        ),
                        false => self.after_rest(),
                    };
                }
                Err(RecvTimeoutError::Timeout) => {}
                Err(RecvTimeoutError::Disconnected) => {
                    // What nobody waited for: entries that were cut off, and how far all is committed.
                    // Lost, it would be told again.
                    if self.fatal.check().is_ok() && self.engine.flush().is_ok() {
                        self.write_high_water();
                    }
                    return;
                }
            }
            if due <= Instant::now() {
                self.write_high_water();
                due = self.after_rest();
            }
        }
    }

    fn after_rest(&self) -> Instant {
        Instant::now() + if self.meter.is_suspect() { SHORT_REST } else { REST }
    }

    fn flush_log(&self) -> io::Result<()> {
        let _flushing = self.meter.flushing();
        self.engine.flush()
    }

    fn flush_high_water(&mut self) -> io::Result<()> {
        let _flushing = self.meter.flushing();
        self.high_water.write()
    }

    /// Makes a batch durable and answers it; true if the high-water mark is to be written soon.
    fn commit(&mut self, batch: Vec<Job>) -> bool {
        let mut result = self.fatal.check().and_then(|()| self.flush_log());
        let waits = batch.iter().any(|job| job.effect.waits_for_high_water());
        for job in &batch {
            self.note(&job.effect);
        }
        if result.is_ok() && waits {
            result = self.flush_high_water();
        }
        if let Err(e) = &result {
            let (path, why) = (self.path.display(), disk(e));
            self.fatal.raise(&format!("write {path}: {why}"));
        }
        for job in batch {
            (job.done)(result.as_ref().copied().map_err(again));
        }
        result.is_ok() && !waits
    }

    fn note(&mut self, effect: &Effect) {
        let high_water = &mut self.high_water.high_water;
        match effect {
            Effect::Last(point) => high_water.last = Some(*point),
            Effect::Cut(point) => high_water.last = *point,
            Effect::Vote(vote) => high_water.vote = Some(*vote),
            Effect::Group(group) => high_water.group = Some(*group),
        }
    }

    fn write_high_water(&mut self) {
        // After a failed flush the noted high-water mark is not durable: it must not be written.
        if self.fatal.check().is_err() {
            return;
        }
        if let Err(e) = self.flush_high_water() {
            let (path, why) = (self.path.display(), disk(&e));
            self.fatal.raise(&format!("write the high-water mark file beside {path}: {why}"));
        }
    }
}

/// The same error once more, for another one who waits.
pub fn again(e: &io::Error) -> io::Error {
    io::Error::new(e.kind(), e.to_string())
}
