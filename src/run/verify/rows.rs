//! Compares the rows of one table: a hash for each chunk, then a hash for each row of a chunk that does not match.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use conclave_core::model::{
    ServerName,
    comparison::{Cursor, Finding, Found, Object, Omission, Pass},
};
use futures::{
    future::{BoxFuture, join_all},
    join,
};
use tokio::time::Instant;

use super::{
    book::{Book, Halt},
    settle::{Settled, Side, settle, suspects},
};
use crate::adapters::mysql::compare::{Key, Range, Reader, Table, Trouble, TroubleKind};

/// The aims for one chunk.
const CHUNK_TIME: Duration = Duration::from_millis(60);
const CHUNK_BYTES: u64 = 4_000_000;
const CHUNK_ROWS: u64 = 20_000;

/// The most keys in one statement.
const BATCH: u64 = 500;

/// A larger table without a key is not tried.
const KEYLESS_ROWS: u64 = 3_000_000;

/// The connections of a walk.
pub(super) struct Servers<'a> {
    pub book: &'a mut Book,
    pub primary: Reader,
    pub sides: Vec<Side>,
    pub recorded: Option<Cursor>,
}

/// The comparison of one object.
pub(super) struct Job {
    /// Each row up to this place has a ruling.
    pub cursor: Cursor,
    /// The progress of the pass before this object, and the object's size.
    pub begins_at: u64,
    bytes: u64,
    /// The replicas that need no further comparison of it.
    closed: BTreeSet<ServerName>,
    /// The keys that differ on each replica.
    keys: BTreeMap<ServerName, Vec<String>>,
    /// The rows in one chunk; zero before the first one.
    chunk: u64,
}

impl Job {
    /// `resumes`: the recorded place holds for this object.
    pub fn new(
        (pass, resumes): (&Pass, bool),
        object: &Object,
        (begins_at, bytes): (u64, u64),
    ) -> Self {
        let start = Cursor { object: object.clone(), after: Vec::new(), rows: 0, shape: 0 };
        let known =
            pass.findings.iter().filter(|it| it.object == *object).filter_map(|it| {
                match &it.found {
                    Found::Rows(keys) => Some((it.server.clone(), keys.clone())),
                    _ => None,
                }
            });
        let cursor =
            pass.cursor.clone().filter(|it| resumes && it.object == *object).unwrap_or(start);
        Self { cursor, begins_at, bytes, closed: BTreeSet::new(), keys: known.collect(), chunk: 0 }
    }
}

impl Servers<'_> {
    pub fn is_any_open(&self, job: &Job) -> bool {
        self.sides.iter().any(|it| !job.closed.contains(&it.replica.name))
    }

    pub fn report(&mut self, job: &mut Job, at: usize, found: Found) {
        let server = self.sides[at].replica.name.clone();
        let goes_on = match &found {
            Found::Rows(keys) => (1..Pass::KEYS).contains(&keys.len()),
            Found::Definition(_) | Found::Omitted(Omission::KeepsChanging) => true,
            _ => false,
        };
        if !goes_on {
            job.closed.insert(server.clone());
        }
        self.book.findings.push(Finding { server, object: job.cursor.object.clone(), found });
    }

    /// Gives the object up on the replica that has failed, or else on all of them.
    pub fn omit(&mut self, job: &mut Job, failed: Option<&ServerName>, omission: &Omission) {
        for at in 0..self.sides.len() {
            let name = self.sides[at].replica.name.clone();
            if failed.is_none_or(|it| *it == name || *it == self.primary.server)
                && job.closed.insert(name)
            {
                self.report(job, at, Found::Omitted(omission.clone()));
            }
        }
    }

    /// The recorded place never moves back to an object of the second sweep.
    pub async fn checkpoint(&mut self, cursor: &Cursor) -> Result<(), Halt> {
        self.recorded.take_if(|it| it.object <= cursor.object);
        let cursor = self.recorded.get_or_insert_with(|| cursor.clone()).clone();
        self.book.advance(Some(cursor)).await
    }

    /// Reads on the primary and on each open replica at once. Each replica's answer has its index.
    pub async fn on_all<'s, T>(
        &'s mut self,
        job: &Job,
        read: impl Fn(&'s mut Reader) -> BoxFuture<'s, Result<T, Trouble>>,
    ) -> (Result<T, Trouble>, Vec<(usize, Result<T, Trouble>)>) {
        let open =
            self.sides.iter_mut().enumerate().filter(|it| !job.closed.contains(&it.1.replica.name));
        let (places, reads): (Vec<_>, Vec<_>) =
            open.map(|(at, side)| (at, read(&mut side.reader))).unzip();
        let (ours, theirs) = join!(read(&mut self.primary), join_all(reads));
        (ours, places.into_iter().zip(theirs).collect())
    }

    pub async fn rows(&mut self, job: &mut Job, table: &Table) -> Result<(), Halt> {
        match table.index {
            _ if !table.has_own_rows => self.omit(job, None, &Omission::Engine),
            None if table.rows > KEYLESS_ROWS => self.omit(job, None, &Omission::NoKey),
            None => match self.whole(job, table).await {
                Err(Halt::Trouble(Trouble { kind: TroubleKind::Slow, .. })) if job.chunk >= 2 => {
                    self.omit(job, None, &Omission::NoKey)
                }
                other => return other.inspect_err(|_| job.chunk += 1),
            },
            Some(_) => {
                let walked = self.chunks(job, table).await;
                if let Err(Halt::Trouble(Trouble { kind: TroubleKind::Slow, .. })) = walked {
                    job.chunk = (job.chunk / 8).max(1);
                }
                return walked;
            }
        }
        Ok(())
    }

    async fn whole(&mut self, job: &mut Job, table: &Table) -> Result<(), Halt> {
        let (probe, cost) = (table.whole(), 2 * table.rows * table.row_bytes);
        let (ours, theirs) = self.on_all(job, |it| Box::pin(it.read(&probe, 1))).await;
        let ours = ours?;
        self.book.rest(cost).await?;
        for (at, sample) in theirs {
            if sample? != ours {
                let settled = settle(
                    (self.book, &mut self.primary, &mut self.sides[at]),
                    [Key::new()],
                    |_| probe.clone(),
                    cost,
                )
                .await?;
                self.note(job, (table, at), settled);
            }
        }
        Ok(())
    }

    /// One wait for a replica settles the suspects of many chunks.
    async fn chunks(&mut self, job: &mut Job, table: &Table) -> Result<(), Halt> {
        if job.chunk == 0 {
            job.chunk = (CHUNK_BYTES / table.row_bytes.max(1)).clamp(1, 1000);
        }
        let (mut after, mut rows, mut row_bytes) = (job.cursor.after.clone(), 0, 0);
        let mut pending: BTreeMap<usize, BTreeSet<Key>> = BTreeMap::new();
        while self.is_any_open(job) {
            let until = self.primary.bound(table, &after, job.chunk).await?;
            let (began, primary) = (Instant::now(), self.primary.server.clone());
            let range = (&after, &until);
            let (ours, theirs) = self
                .on_all(job, |it| {
                    let is_weighed = it.server == primary;
                    Box::pin(it.digest(table, range, is_weighed))
                })
                .await;
            let (ours, took) = (ours?, began.elapsed());
            self.book.rest(ours.bytes).await?;
            let mut unequal = Vec::new();
            for (at, digest) in theirs {
                match digest {
                    Ok(it)
                        if it.hash.is_some() && (it.rows, &it.hash) == (ours.rows, &ours.hash) => {}
                    // The replica may have far more rows in this range.
                    Ok(_) | Err(Trouble { kind: TroubleKind::Slow, .. }) => unequal.push(at),
                    Err(trouble) => return Err(trouble.into()),
                }
            }
            let mut is_cut = false;
            if !unequal.is_empty() {
                is_cut =
                    self.list(table, (range, 2 * job.chunk + 1000), &unequal, &mut pending).await?;
                self.book.rest(3 * ours.bytes).await?;
            }
            row_bytes = ours.bytes.checked_div(ours.rows).unwrap_or(row_bytes);
            let is_due = is_cut
                || until.is_empty()
                || self.book.is_checkpoint_due()
                || pending.values().any(|it| it.len() as u64 >= BATCH);
            if is_due {
                self.settle_all(job, (table, row_bytes), std::mem::take(&mut pending)).await?;
            }
            // The rest of a cut list has not been compared.
            if is_cut
                && unequal.iter().any(|it| !job.closed.contains(&self.sides[*it].replica.name))
            {
                return Err(Trouble { server: primary, kind: TroubleKind::Slow }.into());
            }
            (after, rows) = (until, rows + ours.rows);
            job.chunk = resized(job.chunk, took, ours.bytes);
            if is_due {
                self.book.tally.rows += rows;
                job.cursor.rows += std::mem::take(&mut rows);
                if after.is_empty() {
                    break;
                }
                job.cursor.after.clone_from(&after);
                let share = u128::from(job.cursor.rows) * u128::from(job.bytes)
                    / u128::from(table.rows.max(job.cursor.rows + 1));
                self.book.tally.done_bytes = job.begins_at + u64::try_from(share).unwrap_or(0);
                if self.book.is_checkpoint_due() {
                    self.checkpoint(&job.cursor).await?;
                }
            }
        }
        Ok(())
    }

    /// Adds the keys of a chunk that do not match. Returns whether a server has more than `most` rows there.
    async fn list(
        &mut self,
        table: &Table,
        (range, most): (Range<'_>, u64),
        unequal: &[usize],
        pending: &mut BTreeMap<usize, BTreeSet<Key>>,
    ) -> Result<bool, Halt> {
        let probe = table.rows_in(range, most);
        let sides = self.sides.iter_mut().enumerate().filter(|it| unequal.contains(&it.0));
        let reads: Vec<_> = sides.map(|(_, side)| side.reader.read(&probe, 1)).collect();
        let (ours, theirs) = join!(self.primary.read(&probe, 1), join_all(reads));
        let ours = ours?.pop().unwrap_or_default();
        let mut longest = ours.len();
        for (at, sample) in unequal.iter().zip(theirs) {
            let sample = sample?.pop().unwrap_or_default();
            longest = longest.max(sample.len());
            pending.entry(*at).or_default().extend(suspects(&ours, &sample));
        }
        Ok(longest as u64 >= most)
    }

    async fn settle_all(
        &mut self,
        job: &mut Job,
        (table, row_bytes): (&Table, u64),
        pending: BTreeMap<usize, BTreeSet<Key>>,
    ) -> Result<(), Halt> {
        for (at, keys) in pending {
            let keys: Vec<Key> = keys.into_iter().collect();
            for batch in keys.chunks(job.chunk.min(BATCH) as usize) {
                if job.closed.contains(&self.sides[at].replica.name) {
                    break;
                }
                let ends = (&mut *self.book, &mut self.primary, &mut self.sides[at]);
                let settled =
                    settle(ends, batch.to_vec(), |keys| table.rows_of(keys), 3 * row_bytes).await?;
                self.note(job, (table, at), settled);
            }
        }
        Ok(())
    }

    fn note(&mut self, job: &mut Job, (table, at): (&Table, usize), settled: Settled) {
        if !settled.differing.is_empty() {
            let keys = job.keys.entry(self.sides[at].replica.name.clone()).or_default();
            for key in
                settled.differing.iter().filter(|it| !it.0.is_empty()).map(|it| table.shown(&it.0))
            {
                keys.extend((keys.len() < Pass::KEYS && !keys.contains(&key)).then_some(key));
            }
            let found = Found::Rows(keys.clone());
            self.report(job, at, found);
        }
        if let Some(omission) = settled.omission {
            self.report(job, at, Found::Omitted(omission));
        }
    }
}

/// The next chunk's rows, from the last one's duration and size.
fn resized(rows: u64, took: Duration, bytes: u64) -> u64 {
    let by_time = u128::from(rows) * CHUNK_TIME.as_micros() / took.as_micros().max(1);
    let by_size = rows * CHUNK_BYTES / bytes.max(1);
    // On a distant server, the round trip alone takes a chunk's time.
    let least = if took < CHUNK_TIME * 4 { rows.min(1000) } else { 1 };
    u64::try_from(by_time)
        .unwrap_or(CHUNK_ROWS)
        .max(least)
        .min(by_size)
        .min(rows * 4)
        .clamp(1, CHUNK_ROWS)
}
