//! The log, the vote and the markers, behind openraft's storage trait.
//!
//! All is in one ordered map, so that one flush orders it. Writes go to its `engine` where openraft calls
//! us, which makes them readable; the `sync` thread makes them durable and then answers.

use std::{
    fmt::Debug,
    fs::{self, File},
    io,
    ops::{Bound, RangeBounds},
    path::{Path, PathBuf},
    sync::{Arc, Mutex, Once, OnceLock, PoisonError, mpsc},
    thread,
};

use futures::future::BoxFuture;
use openraft::{
    OptionalSend, RaftLogReader,
    storage::{IOFlushed, LogState, RaftLogStorage},
};
use serde::{Deserialize, Serialize};
use tokio::sync::oneshot;

use super::{
    Ledger, Points, REMEDY, StoreError, disk,
    engine::{Change, Engine, Kind},
    high_water::{Ballot, HighWater, HighWaterFile, Point},
    meter::Meter,
    record::{self, Assembler, Flaw, log_key, name_key},
    sync::{Done, Effect, Job, Syncer},
};
use crate::{
    fatal::Fatal,
    group::GroupId,
    types::{Entry, LogId, TypeConfig, Vote},
};

const DIR: &str = "log";
const FORMAT: &str = "format";
const IDENTITY: &str = "identity";
const VOTE: &str = "vote";
const PURGED: &str = "purged";
const COMMITTED: &str = "committed";

/// How many bytes of records one read for replication returns; at least one entry.
const READ_MAX: usize = 16 << 20;

/// Whose log this is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Identity {
    pub manager: u64,
    /// The group, and the manager that minted its id; `None`: an empty manager.
    pub group: Option<(GroupId, u64)>,
}

/// The durable log of one manager. Cheap to clone.
#[derive(Clone)]
pub struct LogStore {
    inner: Arc<Inner>,
}

/// The lock goes last: the engine's file is closed by then.
struct Inner {
    engine: Arc<dyn Engine>,
    path: PathBuf,
    manager: u64,
    group: OnceLock<(GroupId, u64)>,
    points: Mutex<Points>,
    jobs: mpsc::Sender<Job>,
    meter: Meter,
    fatal: Fatal,
    _lock: Arc<File>,
}

impl LogStore {
    /// Opens or creates the log under `dir` and checks all of it against its high-water mark.
    pub(super) fn open(
        dir: &Path,
        manager: u64,
        wanted: Option<Kind>,
        fatal: &Fatal,
        lock: Arc<File>,
    ) -> Result<Self, StoreError> {
        let path = dir.join(DIR);
        let found = Kind::ALL.into_iter().find(|kind| path.join(kind.file()).exists());
        let kind = wanted.or(found).unwrap_or_default();
        if let Some(found) = found.filter(|found| *found != kind) {
            return Err(StoreError::OtherEngine { dir: dir.into(), found, wanted: kind });
        }
        let data = path.join(kind.file());
        let high_water = match (HighWaterFile::open(dir)?, data.exists()) {
            (Some(high_water), true) => high_water,
            (Some(high_water), false) if high_water.high_water.is_untouched() => high_water,
            (Some(high_water), false) => {
                return Err(below(dir, &high_water.high_water, "no log at all"));
            }
            (None, false) => HighWaterFile::create(dir, manager)?,
            (None, true) => {
                let flaw = Flaw::new(
                    "the high-water mark file",
                    "the file is missing, although a Raft log exists",
                );
                return Err(StoreError::Damaged { path: super::high_water::path(dir), flaw });
            }
        };
        guard(&path, kind, || {
            let unreadable = |e| unreadable(&path, e);
            let engine: Arc<dyn Engine> = kind.open(&path).map_err(unreadable)?.into();
            let mut records = engine.scan(&[], &[u8::MAX]).map_err(unreadable)?;
            if records.next().is_none() && high_water.high_water.is_untouched() {
                let written = prepare(&*engine, manager);
                written.map_err(|e| StoreError::io("write", &path, e))?;
            }
            drop(records);
            make_directories_durable(dir, &path)?;
            let (identity, points) = check(dir, &*engine, manager, &high_water.high_water)?;
            let (jobs, queue) = mpsc::channel();
            let meter = Meter::default();
            let syncer = Syncer {
                engine: engine.clone(),
                path: data,
                high_water,
                meter: meter.clone(),
                fatal: fatal.clone(),
                _lock: lock.clone(),
            };
            let thread = thread::Builder::new().name("raft-sync".into());
            let spawned = thread.spawn(move || syncer.run(&queue));
            spawned.map_err(|e| StoreError::io("start a thread for", &path, e))?;
            let inner = Inner {
                engine,
                path: path.clone(),
                manager,
                group: identity.group.map_or_else(OnceLock::new, OnceLock::from),
                points: Mutex::new(points),
                jobs,
                meter,
                fatal: fatal.clone(),
                _lock: lock,
            };
            Ok(Self { inner: Arc::new(inner) })
        })
    }

    fn insert<T: Serialize>(&self, name: &str, value: &T) -> io::Result<()> {
        self.apply(vec![sealed(name, value)])
    }

    fn apply(&self, batch: Vec<Change>) -> io::Result<()> {
        self.inner.fatal.check()?;
        self.inner.engine.write(batch).map_err(|e| self.failed("write", &disk(&e)))
    }

    fn submit(&self, effect: Effect, done: Done) {
        if let Err(mpsc::SendError(job)) = self.inner.jobs.send(Job { effect, done }) {
            let reason = "the thread that syncs the Raft log has stopped";
            self.inner.fatal.raise(reason);
            (job.done)(Err(io::Error::other(reason)));
        }
    }

    async fn durable(&self, effect: Effect) -> io::Result<()> {
        let (tx, rx) = oneshot::channel();
        // Nobody waits any more if the receiver is gone.
        self.submit(effect, Box::new(move |result| drop(tx.send(result))));
        rx.await.map_err(io::Error::other)?
    }

    fn failed(&self, what: &str, cause: &dyn std::fmt::Display) -> io::Error {
        let reason = format!("{what} {}: {cause}", self.inner.path.display());
        self.inner.fatal.raise(&reason);
        io::Error::other(reason)
    }

    fn damaged(&self, flaw: Flaw) -> io::Error {
        let e = StoreError::flawed(&self.inner.path, flaw).to_string();
        self.inner.fatal.raise(&e);
        io::Error::new(io::ErrorKind::InvalidData, e)
    }

    fn change<R>(&self, change: impl FnOnce(&mut Points) -> R) -> R {
        change(&mut self.inner.points.lock().expect("no panic while held"))
    }

    /// The entries in `range`, up to about `max` bytes of records.
    fn read(&self, range: &impl RangeBounds<u64>, max: usize) -> io::Result<Vec<Entry>> {
        let from = match range.start_bound() {
            Bound::Included(at) => *at,
            Bound::Excluded(at) => at + 1,
            Bound::Unbounded => 0,
        };
        let (mut assembler, mut entries, mut bytes) = (Assembler::default(), vec![], 0);
        let records = self.inner.engine.scan(&log_key(from, 0), &log_key(u64::MAX, u16::MAX));
        for pair in records.map_err(|e| self.failed("read", &e))? {
            let (key, value) = pair.map_err(|e| self.failed("read", &e))?;
            let index = key.get(1..9).and_then(|b| b.try_into().ok()).map(u64::from_be_bytes);
            if index.is_some_and(|index| !range.contains(&index)) {
                break;
            }
            bytes += value.len();
            let whole = assembler.push(&key, &value).map_err(|flaw| self.damaged(flaw))?;
            entries.extend(whole);
            if bytes >= max && !entries.is_empty() {
                return Ok(entries);
            }
        }
        assembler.finish().map_err(|flaw| self.damaged(flaw))?;
        Ok(entries)
    }

    /// Appends what removes the entries from `from` to `to`.
    fn remove(&self, batch: &mut Vec<Change>, from: u64, to: u64) -> io::Result<()> {
        let records = self.inner.engine.scan(&log_key(from, 0), &log_key(to, u16::MAX));
        for pair in records.map_err(|e| self.failed("read", &e))? {
            let (key, _) = pair.map_err(|e| self.failed("read", &e))?;
            batch.push(Change::Remove(key));
        }
        Ok(())
    }
}

impl Ledger for LogStore {
    fn points(&self) -> Points {
        *self.inner.points.lock().expect("no panic while held")
    }

    fn meter(&self) -> &Meter {
        &self.inner.meter
    }

    fn group(&self) -> Option<(GroupId, u64)> {
        self.inner.group.get().copied()
    }

    fn join(&self, group: GroupId, minter: u64) -> BoxFuture<'_, io::Result<()>> {
        Box::pin(async move {
            if self.group().is_some_and(|(held, _)| held != group) {
                return Err(io::Error::other("this manager is already part of another group"));
            }
            let identity = Identity { manager: self.inner.manager, group: Some((group, minter)) };
            self.insert(IDENTITY, &identity)?;
            self.durable(Effect::Group(group)).await?;
            // A second join of the same group finds the cell filled, which is as well.
            let _ = self.inner.group.set((group, minter));
            Ok(())
        })
    }
}

impl RaftLogReader<TypeConfig> for LogStore {
    async fn try_get_log_entries<RB>(&mut self, range: RB) -> io::Result<Vec<Entry>>
    where
        RB: RangeBounds<u64> + Clone + Debug + OptionalSend,
    {
        self.read(&range, usize::MAX)
    }

    async fn limited_get_log_entries(&mut self, start: u64, end: u64) -> io::Result<Vec<Entry>> {
        self.read(&(start..end), READ_MAX)
    }

    async fn read_vote(&mut self) -> io::Result<Option<Vote>> {
        Ok(self.points().vote)
    }
}

impl RaftLogStorage<TypeConfig> for LogStore {
    type LogReader = Self;

    async fn get_log_state(&mut self) -> io::Result<LogState<TypeConfig>> {
        let Points { vote: _, last, purged } = self.points();
        Ok(LogState { last_purged_log_id: purged, last_log_id: last })
    }

    async fn get_log_reader(&mut self) -> Self {
        self.clone()
    }

    async fn save_vote(&mut self, vote: &Vote) -> io::Result<()> {
        self.insert(VOTE, vote)?;
        self.change(|points| points.vote = Some(*vote));
        self.inner.meter.vote(self.durable(Effect::Vote(Ballot::from(*vote)))).await
    }

    async fn save_committed(&mut self, committed: Option<LogId>) -> io::Result<()> {
        // Not waited for: after a crash the leader tells it again.
        self.insert(COMMITTED, &committed)
    }

    async fn read_committed(&mut self) -> io::Result<Option<LogId>> {
        let read = self.inner.engine.get(&name_key(COMMITTED));
        let record = read.map_err(|e| self.failed("read", &e))?;
        let key = name_key(COMMITTED);
        let value = record.map(|record| record::unseal_json(&key, &record)).transpose();
        value.map(Option::flatten).map_err(|flaw| self.damaged(flaw))
    }

    async fn append<I>(&mut self, entries: I, callback: IOFlushed<TypeConfig>) -> io::Result<()>
    where
        I: IntoIterator<Item = Entry> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        let (mut batch, mut last) = (vec![], None);
        for entry in entries {
            let records =
                record::entry_records(&entry).map_err(|e| self.failed("append to", &e))?;
            batch.extend(records.into_iter().map(|(key, value)| Change::Put(key.into(), value)));
            last = Some(entry.log_id);
        }
        let Some(last) = last else {
            callback.io_completed(Ok(()));
            return Ok(());
        };
        self.apply(batch)?;
        self.change(|points| points.last = Some(last));
        let done = Box::new(move |result| callback.io_completed(result));
        self.submit(Effect::Last(Point::from(last)), done);
        Ok(())
    }

    async fn truncate_after(&mut self, last: Option<LogId>) -> io::Result<()> {
        let points = self.points();
        if last >= points.last {
            return Ok(());
        }
        let end = last.max(points.purged);
        // The high-water mark first: else a crash in between would look like a loss.
        self.durable(Effect::Cut(end.map(Point::from))).await?;
        let mut batch = vec![];
        self.remove(&mut batch, last.map_or(0, |last| last.index + 1), u64::MAX)?;
        self.apply(batch)?;
        self.change(|points| points.last = end);
        Ok(())
    }

    async fn purge(&mut self, upto: LogId) -> io::Result<()> {
        let mut batch = vec![sealed(PURGED, &upto)];
        self.remove(&mut batch, 0, upto.index)?;
        self.apply(batch)?;
        let last = self.change(|points| {
            points.purged = points.purged.max(Some(upto));
            points.last = points.last.max(Some(upto));
            points.last
        });
        if let Some(last) = last {
            self.submit(Effect::Last(Point::from(last)), Box::new(|_| {}));
        }
        Ok(())
    }
}

fn unreadable(path: &Path, e: io::Error) -> StoreError {
    match e.kind() {
        io::ErrorKind::InvalidData => {
            let flaw = Flaw::new("the log", e.to_string());
            StoreError::Damaged { path: path.to_owned(), flaw }
        }
        _ => StoreError::io("open", path, e),
    }
}

/// The change that gives a named record this value.
fn sealed<T: Serialize>(name: &str, value: &T) -> Change {
    let key = name_key(name);
    let value = record::seal_json(&key, value);
    Change::Put(key, value)
}

/// Writes what every log begins with.
fn prepare(engine: &dyn Engine, manager: u64) -> io::Result<()> {
    let identity = Identity { manager, group: None };
    engine.write(vec![sealed(FORMAT, &record::FORMAT), sealed(IDENTITY, &identity)])?;
    engine.flush()
}

fn make_directories_durable(dir: &Path, path: &Path) -> Result<(), StoreError> {
    let all = || -> io::Result<()> {
        for file in fs::read_dir(path)? {
            File::open(file?.path())?.sync_all()?;
        }
        for dir in [Some(path), Some(dir), dir.parent()].into_iter().flatten() {
            let dir = if dir.as_os_str().is_empty() { Path::new(".") } else { dir };
            File::open(dir)?.sync_all()?;
        }
        Ok(())
    };
    all().map_err(|e| StoreError::io("fsync", path, e))
}

/// Reads everything once and compares it with the high-water mark.
fn check(
    dir: &Path,
    engine: &dyn Engine,
    manager: u64,
    high_water: &HighWater,
) -> Result<(Identity, Points), StoreError> {
    let path = dir.join(DIR);
    let damaged = |flaw| StoreError::flawed(&path, flaw);
    let get = |name| engine.get(&name_key(name)).map_err(|e| unreadable(&path, e));
    let read = |name| Ok::<_, StoreError>((name_key(name), get(name)?));
    let (key, format) = read(FORMAT)?;
    let Some(format) = format else {
        return Err(below(dir, high_water, "a log without its first record"));
    };
    let format: u32 = record::unseal_json(&key, &format).map_err(damaged)?;
    if format != record::FORMAT {
        return Err(StoreError::Version { path, found: format, known: record::FORMAT });
    }
    let (key, identity) = read(IDENTITY)?;
    let missing = || damaged(Flaw::new("record \"identity\"", "it is missing"));
    let identity: Identity =
        record::unseal_json(&key, &identity.ok_or_else(missing)?).map_err(damaged)?;
    for stored in [identity.manager, high_water.manager] {
        if stored != manager {
            return Err(StoreError::WrongManager { dir: dir.into(), stored, wanted: manager });
        }
    }
    let (key, vote) = read(VOTE)?;
    let vote = vote.map(|r| record::unseal_json(&key, &r)).transpose().map_err(damaged)?;
    let (key, purged) = read(PURGED)?;
    let purged = purged.map(|r| record::unseal_json(&key, &r)).transpose().map_err(damaged)?;
    let last = scan(engine, &path, purged)?;
    let points = Points { vote, last, purged };
    compare(dir, high_water, &identity, &points)?;
    Ok((identity, points))
}

/// Checks every entry; the id of the last one.
fn scan(
    engine: &dyn Engine,
    path: &Path,
    purged: Option<LogId>,
) -> Result<Option<LogId>, StoreError> {
    let damaged = |flaw| StoreError::flawed(path, flaw);
    let (mut assembler, mut last) = (Assembler::default(), purged);
    let records = engine.scan(&log_key(0, 0), &[u8::MAX]);
    for pair in records.map_err(|e| unreadable(path, e))? {
        let (key, value) = pair.map_err(|e| unreadable(path, e))?;
        let Some(entry) = assembler.push(&key, &value).map_err(damaged)? else { continue };
        let wanted = last.map_or(0, |last| last.index + 1);
        if entry.log_id.index != wanted {
            let what = format!("the log has a gap: expected entry {wanted}");
            return Err(damaged(Flaw::new(format!("log entry {}", entry.log_id.index), what)));
        }
        last = Some(entry.log_id);
    }
    assembler.finish().map_err(damaged)?;
    Ok(last)
}

fn compare(
    dir: &Path,
    high_water: &HighWater,
    identity: &Identity,
    points: &Points,
) -> Result<(), StoreError> {
    let group = identity.group.map(|(group, _)| group);
    if high_water.group.is_some() && high_water.group != group {
        return Err(below(dir, high_water, &group_text(group)));
    }
    let vote = points.vote.map(Ballot::from);
    let is_same_vote = vote == high_water.vote;
    let is_later_vote =
        vote.map(|v| (v.term, v.committed)) > high_water.vote.map(|v| (v.term, v.committed));
    if !is_same_vote && !is_later_vote {
        return Err(below(dir, high_water, &vote_text(vote)));
    }
    let last = points.last.map(Point::from);
    let index = |point: Option<Point>| point.map(|p| p.index);
    if last < high_water.last || index(last) < index(high_water.last) {
        return Err(below(dir, high_water, &last_text(last)));
    }
    Ok(())
}

fn below(dir: &Path, high_water: &HighWater, found: &str) -> StoreError {
    let HighWater { group, vote, last, .. } = high_water;
    let wanted = [group_text(*group), vote_text(*vote), last_text(*last)].join(", ");
    StoreError::BelowHighWater { dir: dir.to_owned(), wanted, found: found.to_owned() }
}

fn group_text(group: Option<GroupId>) -> String {
    group.map_or_else(|| "no group".into(), |group| format!("group {group}"))
}

fn vote_text(vote: Option<Ballot>) -> String {
    let Some(Ballot { term, committed, manager }) = vote else { return "no vote".into() };
    let state = if committed { "confirmed" } else { "unconfirmed" };
    format!("{state} vote for manager {manager} in term {term}")
}

fn last_text(last: Option<Point>) -> String {
    let Some(Point { term, index }) = last else { return "an empty log".into() };
    format!("log entry {index} of term {term}")
}

/// sled panics on some damage, and redb might: say what that means, whether panics unwind or abort.
fn guard<T>(
    path: &Path,
    kind: Kind,
    open: impl FnOnce() -> Result<T, StoreError>,
) -> Result<T, StoreError> {
    const CRATES: [&str; 2] = ["sled-0.34", "redb-4"];
    static HOOK: Once = Once::new();
    static OPENING: Mutex<Vec<PathBuf>> = Mutex::new(vec![]);
    let opening = || OPENING.lock().unwrap_or_else(PoisonError::into_inner);
    let damaged = |what: String| StoreError::Damaged {
        path: path.to_owned(),
        flaw: Flaw::new("the log", format!("{kind} cannot read it: {what}")),
    };
    HOOK.call_once(|| {
        let previous = std::panic::take_hook();
        std::panic::set_hook(Box::new(move |info| {
            let is_theirs = info
                .location()
                .is_some_and(|at| CRATES.iter().any(|name| at.file().contains(name)));
            for path in opening().iter().filter(|_| is_theirs) {
                eprintln!("while opening {}: it may be damaged; {}", path.display(), REMEDY);
            }
            previous(info);
        }));
    });
    opening().push(path.to_owned());
    let result = std::panic::catch_unwind(std::panic::AssertUnwindSafe(open));
    opening().retain(|held| held != path);
    result.unwrap_or_else(|panic| {
        let text = panic.downcast_ref::<String>().map(String::as_str);
        let text = text.or_else(|| panic.downcast_ref::<&str>().copied());
        Err(damaged(text.unwrap_or("no error message").to_owned()))
    })
}
