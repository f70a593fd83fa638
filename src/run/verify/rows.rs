//! Compares the rows of one table: a hash for each chunk, then a hash for each key of a chunk that does not match.

use std::time::Duration;

use conclave_core::model::comparison::Omission;
use futures::{future::join_all, join};
use tokio::time::Instant;

use super::{
    book::Halt,
    servers::{Job, Servers},
    settle::suspects,
    suspects::{BATCH, Suspects},
};
use crate::adapters::mysql::compare::{Digest, Key, Range, Table, Trouble, TroubleKind};

/// The aims for one chunk.
const CHUNK_TIME: Duration = Duration::from_millis(60);
const CHUNK_BYTES: u64 = 4_000_000;
const CHUNK_ROWS: u64 = 20_000;

/// A larger table without an index is not tried in one short statement.
const KEYLESS_ROWS: u64 = 1_000_000;

/// One chunk, as the servers have read it.
struct Chunk {
    until: Key,
    primary: Digest,
    took: Duration,
}

fn is_slow<T>(result: &Result<T, Halt>) -> bool {
    matches!(result, Err(Halt::Trouble(Trouble { kind: TroubleKind::Slow, .. })))
}

impl Servers<'_> {
    pub async fn rows(&mut self, job: &mut Job, table: &Table) -> Result<(), Halt> {
        if !table.has_own_rows {
            self.omit(job, None, &Omission::Engine);
            return Ok(());
        }
        if !table.has_key() {
            return self.whole(job, table).await;
        }
        let walked = self.chunks(job, table.clone()).await;
        if is_slow(&walked) {
            job.chunk = (job.chunk / 8).max(1);
        }
        walked
    }

    async fn whole(&mut self, job: &mut Job, table: &Table) -> Result<(), Halt> {
        let (all, cost) = (Key::new(), 2 * table.rows * table.row_bytes);
        job.rows.clear();
        if table.rows <= KEYLESS_ROWS && job.chunk == 0 {
            let summed = self.sum(job, table, cost).await;
            if !is_slow(&summed) {
                return summed;
            }
            job.chunk = 1;
        }
        self.stream(job, table, (&all, &all)).await
    }

    async fn sum(&mut self, job: &mut Job, table: &Table, cost: u64) -> Result<(), Halt> {
        let probe = table.rows_of(&[]);
        let (ours, theirs) = self.on_all(job, |it| Box::pin(it.read(&probe, 1))).await;
        let (ours, mut pending) = (ours?, Suspects::new());
        self.rest(cost).await?;
        for (at, sample) in theirs {
            pending.extend((sample? != ours).then(|| (at, [Key::new()].into())));
        }
        self.rule(job, (table, cost), pending).await
    }

    /// Such a read names no row, so it cannot tell a dump's rounding from a change.
    async fn stream(&mut self, job: &mut Job, table: &Table, range: Range<'_>) -> Result<(), Halt> {
        if !table.is_innodb {
            self.omit(job, None, &Omission::NoKey);
            return Ok(());
        }
        let mut table = table.clone();
        table.is_rounded = table.can_be_rounded;
        let cost = if range.1.is_empty() { table.rows * table.row_bytes } else { CHUNK_BYTES };
        self.rule_on_groups(job, &table.streamed(range), cost).await
    }

    /// One wait for a replica settles the suspects of many chunks.
    async fn chunks(&mut self, job: &mut Job, mut table: Table) -> Result<(), Halt> {
        if job.chunk == 0 {
            job.chunk = (CHUNK_BYTES / table.row_bytes.max(1)).clamp(1, 1000);
        }
        let (mut after, mut rows, mut row_bytes) = (job.cursor.after.clone(), 0, 0);
        let mut pending = Suspects::new();
        while !job.open.is_empty() {
            table.is_rounded = job.is_rounded;
            let chunk = self.chunk(job, &table, &after, &mut pending).await;
            // The index cannot divide these rows any further.
            let is_streamed = is_slow(&chunk)
                && job.chunk == 1
                && after == job.cursor.after
                && (!table.is_unique || table.has_prefix());
            if is_streamed {
                let until = if table.has_prefix() {
                    Key::new()
                } else {
                    self.primary.bound(&table, &after, 1).await?
                };
                self.stream(job, &table, (&after, &until)).await?;
                pending.clear();
                after = until;
            } else {
                let Chunk { until, primary, took } = chunk?;
                row_bytes = primary.bytes.checked_div(primary.rows).unwrap_or(row_bytes);
                (after, rows) = (until, rows + primary.rows);
                job.chunk = resized(job.chunk, took, primary.bytes);
            }
            let is_due = after.is_empty()
                || job.chunk == 1
                || self.book.is_checkpoint_due()
                || pending.values().any(|it| it.len() as u64 >= BATCH);
            if is_due {
                self.rule(job, (&table, row_bytes), std::mem::take(&mut pending)).await?;
                self.book.tally.rows += rows;
                job.cursor.rows += std::mem::take(&mut rows);
                if after.is_empty() {
                    break;
                }
                job.cursor.after.clone_from(&after);
                job.cursor.servers.clone_from(&job.open);
                let share = u128::from(job.cursor.rows) * u128::from(job.bytes)
                    / u128::from(table.rows.max(job.cursor.rows + 1));
                self.book.tally.done_bytes = job.begins_at + u64::try_from(share).unwrap_or(0);
                if self.book.is_checkpoint_due() {
                    self.book.advance(Some(job.cursor.clone())).await?;
                }
            }
        }
        Ok(())
    }

    /// Adds the next chunk's suspects. The primary bounds the chunk, and a replica with far more rows there bounds it anew.
    async fn chunk(
        &mut self,
        job: &Job,
        table: &Table,
        after: &Key,
        pending: &mut Suspects,
    ) -> Result<Chunk, Halt> {
        let mut until = self.primary.bound(table, after, job.chunk).await?;
        let mut guides = Vec::new();
        loop {
            let (began, primary, range) =
                (Instant::now(), self.primary.server.clone(), (after, &until));
            let (ours, theirs) = self
                .on_all(job, |it| {
                    let is_weighed = it.server == primary;
                    Box::pin(it.digest(table, range, is_weighed))
                })
                .await;
            let (ours, took) = (ours?, began.elapsed());
            let is_crowded = |digest: &Result<Digest, Trouble>| match digest {
                Ok(it) => it.rows >= most(job.chunk) && it.rows > ours.rows,
                Err(trouble) => trouble.kind == TroubleKind::Slow,
            };
            if let Some((at, _)) =
                theirs.iter().find(|it| !guides.contains(&it.0) && is_crowded(&it.1))
            {
                guides.push(*at);
                until = self.sides[*at].reader.bound(table, after, job.chunk).await?;
                continue;
            }
            let mut unequal = Vec::new();
            for (at, digest) in theirs {
                let digest = digest?;
                let is_equal =
                    digest.hash.is_some() && (digest.rows, &digest.hash) == (ours.rows, &ours.hash);
                unequal.extend((!is_equal).then_some(at));
            }
            self.rest(ours.bytes).await?;
            if !unequal.is_empty() {
                self.list(table, (range, most(job.chunk)), &unequal, pending).await?;
                self.rest(3 * ours.bytes).await?;
            }
            return Ok(Chunk { until, primary: ours, took });
        }
    }

    /// Adds the keys of a chunk that do not match. A server with `most` keys there makes the chunk too slow.
    async fn list(
        &mut self,
        table: &Table,
        (range, most): (Range<'_>, u64),
        unequal: &[usize],
        pending: &mut Suspects,
    ) -> Result<(), Halt> {
        let probe = table.rows_in(range, most);
        let sides = self.sides.iter_mut().enumerate().filter(|it| unequal.contains(&it.0));
        let reads: Vec<_> = sides.map(|(_, side)| side.reader.read(&probe, 1)).collect();
        let (ours, theirs) = join!(self.primary.read(&probe, 1), join_all(reads));
        let ours = ours?.pop().unwrap_or_default();
        for (at, sample) in unequal.iter().zip(theirs) {
            let sample = sample?.pop().unwrap_or_default();
            if ours.len().max(sample.len()) as u64 >= most {
                let server = self.sides[*at].replica.name.clone();
                return Err(Trouble { server, kind: TroubleKind::Slow }.into());
            }
            pending.entry(*at).or_default().extend(suspects(&ours, &sample));
        }
        Ok(())
    }
}

/// The most keys that the manager takes from one server for a chunk of this many rows.
fn most(chunk: u64) -> u64 {
    2 * chunk + 1000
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
