//! The connections of a pass, and the state of its comparison of one object.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use conclave_core::model::{
    ServerName,
    comparison::{Cursor, Differences, Finding, Found, Object, Omission, Pass},
};
use futures::{
    future::{BoxFuture, join_all, try_join_all},
    join,
};
use tokio::time::Instant;

use super::{
    book::{Book, Halt},
    settle::Side,
};
use crate::adapters::mysql::compare::{Reader, Trouble};

/// The shortest time between two looks at the servers' load.
const WEIGH: Duration = Duration::from_millis(100);

pub(super) struct Servers<'a> {
    pub book: &'a mut Book,
    pub primary: Reader,
    pub sides: Vec<Side>,
    /// The time of the next look at the servers' load.
    pub weighs_at: Instant,
}

/// The comparison of one object on some replicas.
pub(super) struct Job {
    /// Each row up to this place has a ruling.
    pub cursor: Cursor,
    /// The progress of the pass before this object, and the object's size.
    pub begins_at: u64,
    pub bytes: u64,
    /// The replicas that get their result from this job.
    pub replicas: BTreeSet<ServerName>,
    /// Those of them that are still read.
    pub open: BTreeSet<ServerName>,
    /// Those of them on which rows could not be compared.
    pub gaps: BTreeSet<ServerName>,
    /// The differing rows of each replica up to the cursor.
    pub rows: BTreeMap<ServerName, Differences>,
    /// A dump has rounded values of the table.
    pub is_rounded: bool,
    /// The rows in one chunk; zero before the first one.
    pub chunk: u64,
}

impl Job {
    pub fn new(
        object: &Object,
        replicas: BTreeSet<ServerName>,
        (begins_at, bytes): (u64, u64),
    ) -> Self {
        let cursor = Cursor {
            object: object.clone(),
            after: Vec::new(),
            rows: 0,
            shape: 0,
            servers: BTreeSet::new(),
        };
        let (open, gaps, rows) = (replicas.clone(), BTreeSet::new(), BTreeMap::new());
        Self { cursor, begins_at, bytes, replicas, open, gaps, rows, is_rounded: false, chunk: 0 }
    }

    /// Goes on from the pass's recorded place, with the replicas that have reached it.
    pub fn resume(&mut self, pass: &Pass) {
        let is_usable = |it: &&Cursor| {
            it.object == self.cursor.object && !it.servers.is_disjoint(&self.replicas)
        };
        let Some(cursor) = pass.cursor.as_ref().filter(is_usable) else { return };
        self.keep(|it| cursor.servers.contains(it));
        let known = pass
            .findings
            .iter()
            .filter(|it| it.object == cursor.object && self.replicas.contains(&it.server));
        for finding in known {
            self.rows.extend(finding.found.rows().map(|it| (finding.server.clone(), it.clone())));
            self.gaps.extend(finding.is_gap().then(|| finding.server.clone()));
        }
        self.cursor = cursor.clone();
    }

    /// Leaves the other open replicas to a later job.
    pub fn keep(&mut self, is_kept: impl Fn(&ServerName) -> bool) {
        self.replicas.retain(|it| is_kept(it) || !self.open.contains(it));
        self.open.retain(is_kept);
    }
}

impl Servers<'_> {
    pub fn report(&mut self, job: &mut Job, at: usize, found: Found) {
        let server = self.sides[at].replica.name.clone();
        let goes_on = matches!(
            found,
            Found::OtherRows(_)
                | Found::OtherParts { .. }
                | Found::Omitted(
                    Omission::KeepsChanging | Omission::Rounded(_) | Omission::Columns(_)
                )
        );
        if !goes_on {
            job.open.remove(&server);
        }
        let finding = Finding { server, object: job.cursor.object.clone(), found };
        job.gaps.extend(finding.is_gap().then(|| finding.server.clone()));
        self.book.note(finding);
    }

    /// Gives the object up on the replica that has failed, or else on all of them.
    pub fn omit(&mut self, job: &mut Job, failed: Option<&ServerName>, omission: &Omission) {
        for at in self.open(job) {
            let name = self.sides[at].replica.name.clone();
            if failed.is_none_or(|it| *it == name || *it == self.primary.server) {
                job.open.remove(&name);
                self.report(job, at, Found::Omitted(omission.clone()));
            }
        }
    }

    /// The indexes of the replicas that the job still reads.
    pub fn open(&self, job: &Job) -> Vec<usize> {
        (0..self.sides.len())
            .filter(|at| job.open.contains(&self.sides[*at].replica.name))
            .collect()
    }

    /// Looks at the servers' load, and then pauses for the work since the last pause.
    pub async fn rest(&mut self, bytes: u64) -> Result<(), Halt> {
        let began = Instant::now();
        if began >= self.weighs_at && self.book.pass().is_some_and(|it| it.follows_load) {
            let readers = self.sides.iter_mut().map(|it| &mut it.reader).chain([&mut self.primary]);
            self.book.load.note(try_join_all(readers.map(Reader::load)).await?);
            // A look reads every connection of a server, so it must stay a small share of the work.
            self.weighs_at = began + WEIGH.max(began.elapsed() * 20);
        }
        self.book.rest(bytes).await
    }

    /// Reads on the primary and on each open replica at once. Each replica's answer has its index.
    pub async fn on_all<'s, T>(
        &'s mut self,
        job: &Job,
        read: impl Fn(&'s mut Reader) -> BoxFuture<'s, Result<T, Trouble>>,
    ) -> (Result<T, Trouble>, Vec<(usize, Result<T, Trouble>)>) {
        let open =
            self.sides.iter_mut().enumerate().filter(|it| job.open.contains(&it.1.replica.name));
        let (places, reads): (Vec<_>, Vec<_>) =
            open.map(|(at, side)| (at, read(&mut side.reader))).unzip();
        let (ours, theirs) = join!(read(&mut self.primary), join_all(reads));
        (ours, places.into_iter().zip(theirs).collect())
    }
}
