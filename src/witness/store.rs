//! The files of one cluster's copy.
//!
//! ```text
//!   copy.json        the directory's identity, the last order, the login, and the list of binlog files;
//!                    `envelope` adds a version and a checksum
//!   seal             the token of the last seal; it is overwritten in place, so a full disk can still store it
//!   synced           a recent durable length of the newest file; damage before it is not a torn end
//!   binlog.NNNNNN    a format description, and complete transactions; the newest file may end in zeros
//! ```

use std::{
    fs::{self, File},
    io::{self, BufRead, BufReader, Seek, SeekFrom, Write},
    ops::Range,
    os::unix::fs::{DirBuilderExt, FileExt, OpenOptionsExt},
    path::{Path, PathBuf},
    sync::atomic::{AtomicU64, Ordering},
    time::{Duration, Instant},
};

use conclave_binlog::{Format, Gtid};
use conclave_core::model::{Epoch, GtidSet, Holding, Term, Token, WitnessDuty, WitnessSource};
use conclave_durable::Draft;
use serde::{Deserialize, Serialize};

use crate::{
    Login,
    directory::{RECORD, SEAL, discard, set_aside, unless_missing},
    envelope,
    events::{self, Events, Role},
    stream::Sink,
    tail::{BUFFER, Tail},
};

const SYNCED: &str = "synced";
const SEAL_BYTES: usize = 28;
const NOTE_BYTES: usize = 20;
const MAGIC: u64 = 4;
const LARGEST_FILE: u64 = 64 << 20;
/// The distance between two [`Segment::marks`].
const MARK: u64 = 1 << 20;
/// How many of the newest files keep their marks. A candidate that needs an older file has far more to fetch than to search.
const MARKED_FILES: usize = 2;
/// A replica may lose its last commits in a power cut, so a file stays for this long after every replica has executed it.
const GRACE: Duration = Duration::from_secs(60);

/// The contents of `copy.json`.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct Record {
    pub(crate) directory: String,
    pub(crate) id: String,
    /// The token of the last order other than a seal.
    pub(crate) token: Token,
    pub(crate) acknowledges: bool,
    pub(crate) source: WitnessSource,
    /// The newest login, and the one before it.
    pub(crate) logins: Vec<Login>,
    /// The TLS keys that the servers must show, for a start without the managers.
    #[serde(default, skip_serializing_if = "std::collections::BTreeMap::is_empty")]
    pub(crate) tls_keys: conclave_core::model::ServerKeys,
    pub(crate) is_complete: bool,
    pub(crate) is_mariadb: bool,
    pub(crate) has_tls: bool,
    /// The transactions that the copy leaves out.
    pub(crate) from: GtidSet,
    pub(crate) segments: Vec<Segment>,
}

/// One binlog file.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct Segment {
    number: u64,
    /// The transactions before it.
    pub(crate) previous: GtidSet,
    /// Its final length. The newest file has none, and neither has a file that version 1 of the record listed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    closed_at: Option<u64>,
    /// Its durable length.
    #[serde(skip)]
    pub(crate) bytes: u64,
    /// Offsets between transactions, each with this file's transactions before it.
    #[serde(skip)]
    pub(crate) marks: Vec<(u64, GtidSet)>,
    #[serde(skip)]
    spare_since: Option<Instant>,
}

impl Segment {
    pub(crate) fn path(&self, dir: &Path) -> PathBuf {
        dir.join(format!("binlog.{:06}", self.number))
    }

    /// The last known offset before which a server with these transactions lacks nothing.
    pub(crate) fn start_for(&self, has: &GtidSet) -> u64 {
        let is_held = |set: &GtidSet| set.beyond(has).is_empty();
        let mark = self.marks.iter().rfind(|(_, before)| is_held(before));
        mark.filter(|_| is_held(&self.previous)).map_or(0, |(at, _)| *at)
    }
}

pub(crate) struct Store {
    pub(crate) dir: PathBuf,
    pub(crate) record: Record,
    seal: Option<Token>,
    /// The durable transactions.
    pub(crate) received: GtidSet,
    tail: Option<Tail>,
    /// The bytes that were appended since the free space was last checked.
    unchecked: u64,
    /// The size at which the newest file is closed. Small disks get small files, because only whole files are deleted.
    largest_file: u64,
    /// The contents of the file `synced`.
    noted: [u64; 2],
}

fn damaged(why: impl Into<String>) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, why.into())
}

pub(crate) fn create(path: &Path) -> io::Result<File> {
    File::options().read(true).write(true).create(true).truncate(true).mode(0o600).open(path)
}

/// The free bytes of a disk, and the part of them that a witness leaves to other programs.
pub(crate) fn space(dir: &Path) -> io::Result<(u64, u64)> {
    let found = rustix::fs::statvfs(dir)?;
    // An order needs a new file. A file system without a limit on inodes reports none.
    let blocks = if found.f_files > 0 && found.f_favail < 4 { 0 } else { found.f_bavail };
    Ok((blocks * found.f_frsize, (found.f_blocks * found.f_frsize / 20).min(512 << 20)))
}

/// Reads the transactions of a file from an offset on, and calls `found` with each one's GTID and end. Returns the file's
/// format. The first incomplete or damaged transaction ends the reading. `read` counts the bytes.
pub(crate) fn scan(
    path: &Path,
    from: u64,
    read: &AtomicU64,
    mut found: impl FnMut(Gtid, u64),
) -> io::Result<(Format, u64)> {
    let mut reader = BufReader::with_capacity(BUFFER, File::open(path)?);
    let (mut events, mut at) = (Events::default(), reader.seek(SeekFrom::Start(MAGIC))?);
    let mut head = None;
    while let bytes @ [_, ..] = reader.fill_buf()? {
        let Ok((taken, seen)) = events.push(bytes) else { break };
        reader.consume(taken);
        at += taken as u64;
        read.fetch_add(taken as u64, Ordering::Relaxed);
        match (seen.map(|it| it.role), events.format()) {
            (Some(Role::Format), Some(format)) if head.is_none() => {
                head = Some((format.clone(), at));
                if from > at {
                    (events, at) =
                        (Events::within(format.clone()), reader.seek(SeekFrom::Start(from))?);
                }
            }
            (Some(Role::Commit(gtid)), _) => found(gtid, at),
            (Some(Role::Inside) | None, _) => {}
            (Some(_), _) => break,
        }
    }
    head.ok_or_else(|| damaged(format!("{} has no format description", path.display())))
}

/// The file's format, and the ranges of the transactions that are not in `has`. Their checksums are verified.
pub(crate) fn missing(
    path: &Path,
    part: Range<u64>,
    has: &GtidSet,
    read: &AtomicU64,
) -> io::Result<(Format, Vec<Range<u64>>)> {
    let (mut ranges, mut begin) = (Vec::<Range<u64>>::new(), part.start);
    let (format, head) = scan(path, part.start, read, |gtid, end| {
        match ranges.last_mut() {
            _ if events::has(has, &gtid) || end > part.end => {}
            Some(last) if last.end == begin => last.end = end,
            _ => ranges.push(begin..end),
        }
        begin = end;
    })?;
    ranges.iter_mut().for_each(|range| range.start = range.start.max(head));
    match begin.max(head) < part.end {
        true => {
            Err(io::Error::other(format!("{} is damaged after offset {begin}", path.display())))
        }
        false => Ok((format, ranges)),
    }
}

impl Store {
    /// Replaces any earlier copy by an empty one.
    pub(crate) fn begin(dir: &Path, record: Record) -> io::Result<Self> {
        discard(dir)?;
        fs::DirBuilder::new().mode(0o700).create(dir)?;
        File::open(dir.parent().unwrap_or(dir))?.sync_all()?;
        let mut seal = create(&dir.join(SEAL))?;
        seal.write_all(&[0; SEAL_BYTES])?;
        seal.sync_all()?;
        let mut store = Self {
            dir: dir.to_owned(),
            received: record.from.clone(),
            record,
            seal: None,
            tail: None,
            unchecked: 0,
            largest_file: LARGEST_FILE,
            noted: [0; 2],
        };
        store.change(|_| {})?;
        Ok(store)
    }

    /// Opens a copy, and cuts off an incomplete transaction. Everything that it then holds is durable.
    pub(crate) fn open(dir: &Path) -> io::Result<Self> {
        // A process that was killed may have left its last changes in the page cache.
        for path in [dir.join(RECORD), dir.join(SEAL), dir.to_owned()] {
            let named =
                |it: io::Error| io::Error::new(it.kind(), format!("{}: {it}", path.display()));
            File::open(&path).and_then(|it| it.sync_all()).map_err(named)?;
        }
        let record = envelope::decode(&fs::read(dir.join(RECORD))?);
        let mut record: Record = record.map_err(|fault| damaged(format!("{RECORD} {fault}")))?;
        let seal = decode(&fs::read(dir.join(SEAL))?)?;
        for segment in &mut record.segments {
            let path = segment.path(dir);
            segment.bytes =
                unless_missing(File::open(&path).and_then(|it| Ok(it.metadata()?.len())))?;
            if let Some(wanted) = segment.closed_at.filter(|it| ![0, *it].contains(&segment.bytes))
            {
                return Err(damaged(format!(
                    "{} has {} of {wanted} bytes",
                    path.display(),
                    segment.bytes
                )));
            }
        }
        // The copy has no gap, so it begins after the last missing file. A power cut during `trim` may leave older ones.
        let first = record.segments.iter().rposition(|it| it.bytes == 0).map_or(0, |at| at + 1);
        let before_gap: Vec<Segment> = record.segments.drain(..first).collect();
        if first > 0 && record.segments.is_empty() {
            return Err(damaged("its newest binlog file is missing"));
        }
        let (mut received, mut tail) = (record.from.clone(), None);
        if let Some(last) = record.segments.last_mut() {
            received = last.previous.clone();
            let mut end = 0;
            let (format, head) = scan(&last.path(dir), 0, &AtomicU64::default(), |gtid, at| {
                events::add(&mut received, &gtid);
                end = at;
            })?;
            let length = std::mem::replace(&mut last.bytes, end.max(head));
            // An altered note cannot show that the rest of the file is only a torn end.
            let noted = read_note(dir)
                .or_else(|it| if last.bytes < length { Err(it) } else { Ok(None) })?;
            if noted.is_some_and(|[number, bytes]| number == last.number && bytes > last.bytes) {
                return Err(damaged(format!(
                    "{} is damaged after offset {}",
                    last.path(dir).display(),
                    last.bytes
                )));
            }
            let file = File::options().read(true).write(true).open(last.path(dir))?;
            file.set_len(last.bytes)?;
            file.sync_all()?;
            tail = Some(Tail::new(file, format, last.bytes));
        }
        let stranded: Vec<PathBuf> =
            before_gap.iter().filter(|it| it.bytes > 0).map(|it| it.path(dir)).collect();
        set_aside(dir, &stranded, &record.id)?;
        Ok(Self {
            dir: dir.to_owned(),
            record,
            seal,
            received,
            tail,
            unchecked: 0,
            largest_file: LARGEST_FILE,
            noted: [0; 2],
        })
    }

    /// Changes the record durably. After an error the disk may hold either version.
    pub(crate) fn change(&mut self, change: impl FnOnce(&mut Record)) -> io::Result<()> {
        let mut record = self.record.clone();
        change(&mut record);
        Draft::new(&self.dir.join(RECORD), 0o600)?.with(&envelope::encode(&record)?)?.commit()?;
        self.record = record;
        Ok(())
    }

    /// The seal holds from now on, even if it cannot be stored.
    pub(crate) fn seal(&mut self, token: Token) -> io::Result<()> {
        self.seal = Some(token);
        let file = File::options().write(true).open(self.dir.join(SEAL))?;
        file.write_all_at(&pack([token.epoch.0, token.term.0, token.seq]), 0)?;
        file.sync_data()
    }

    pub(crate) fn token(&self) -> Token {
        self.seal.map_or(self.record.token, |seal| seal.max(self.record.token))
    }

    pub(crate) fn duty(&self) -> WitnessDuty {
        match (self.seal >= Some(self.record.token), self.record.acknowledges) {
            (true, _) => WitnessDuty::Sealed,
            (false, true) => WitnessDuty::Acknowledge,
            (false, false) => WitnessDuty::Copy,
        }
    }

    pub(crate) fn holding(&self) -> Holding {
        let purged = self.record.segments.first().map_or(&self.record.from, |it| &it.previous);
        Holding { received: self.received.clone(), purged: purged.clone() }
    }

    pub(crate) fn bytes(&self) -> u64 {
        self.record.segments.iter().map(|it| it.bytes).sum()
    }

    pub(crate) fn format(&self) -> Option<&Format> {
        self.tail.as_ref().map(|it| &it.format)
    }

    /// Makes the complete transactions durable.
    pub(crate) fn sync(&mut self) -> io::Result<()> {
        let (Some(tail), Some(segment)) = (&mut self.tail, self.record.segments.last_mut()) else {
            return Ok(());
        };
        let synced = tail.sync()?;
        if synced.is_empty() {
            return Ok(());
        }
        synced.iter().for_each(|gtid| events::add(&mut self.received, gtid));
        segment.bytes = tail.committed;
        if segment.bytes >= segment.marks.last().map_or(0, |(at, _)| *at) + MARK {
            let own = self.received.minus(&segment.previous);
            segment.marks.push((segment.bytes, own));
        }
        Ok(())
    }

    /// Whether another process has deleted the record, the seal, or the first or the last binlog file.
    pub(crate) fn has_lost_files(&self) -> bool {
        let ends = [self.record.segments.first(), self.record.segments.last()]
            .into_iter()
            .flatten()
            .map(|it| it.path(&self.dir));
        ends.chain([RECORD, SEAL].map(|it| self.dir.join(it)))
            .any(|it| it.try_exists().is_ok_and(|exists| !exists))
    }

    /// The note needs no sync: each earlier one is true as well.
    pub(crate) fn note_synced(&mut self) -> io::Result<()> {
        let Some(now) = self
            .record
            .segments
            .last()
            .map(|it| [it.number, it.bytes])
            .filter(|it| *it != self.noted)
        else {
            return Ok(());
        };
        let file = File::options()
            .write(true)
            .create(true)
            .truncate(false)
            .mode(0o600)
            .open(self.dir.join(SYNCED))?;
        file.write_all_at(&pack(now), 0).map(|()| self.noted = now)
    }

    /// Drops everything that is not durable.
    pub(crate) fn rewind(&mut self) -> io::Result<()> {
        let (Some(tail), Some(segment)) = (&mut self.tail, self.record.segments.last()) else {
            return Ok(());
        };
        tail.cut(segment.bytes)
    }

    /// Fails if the witness must leave the rest of the disk to other programs.
    pub(crate) fn check_space(&self) -> io::Result<()> {
        match space(&self.dir)? {
            (free, reserve) if free < reserve => {
                Err(io::Error::other(format!("only {} MiB are free", free >> 20)))
            }
            _ => Ok(()),
        }
    }

    /// Deletes the oldest files while the disk is nearly full, although a replica may need them. Only new transactions call for this:
    /// once the primary is dead, these files may be the only copy. They also stay if their space would not be enough.
    pub(crate) fn make_room(&mut self) -> io::Result<()> {
        let (free, reserve) = space(&self.dir)?;
        self.make_room_with(free, reserve)
    }

    /// [`Self::make_room`] on a disk with this [`space`].
    pub(crate) fn make_room_with(&mut self, mut free: u64, reserve: u64) -> io::Result<()> {
        self.largest_file = (reserve * 2).clamp(MARK, LARGEST_FILE);
        // The file before the newest one has the last transactions, so it stays until every replica has executed them.
        // `trim` may never see this disk full, because a failed write frees the space of its transaction.
        let is_spare =
            self.record.segments.iter().nth_back(1).is_some_and(|it| it.spare_since.is_some());
        let kept = if is_spare { 1 } else { 2 };
        let deletable: u64 = self.record.segments.iter().rev().skip(kept).map(|it| it.bytes).sum();
        if free + deletable < reserve {
            return Ok(());
        }
        let before = self.record.segments.len();
        while self.record.segments.len() > kept && free < reserve + 2 * MARK {
            unless_missing(fs::remove_file(self.record.segments[0].path(&self.dir)))?;
            free += self.record.segments.remove(0).bytes;
        }
        if self.record.segments.len() < before { self.change(|_| {}) } else { Ok(()) }
    }

    /// Deletes the files that every replica has executed, and the oldest files beyond the limit.
    pub(crate) fn trim(&mut self, executed_by_all: Option<&GtidSet>) -> io::Result<()> {
        let (now, is_full) = (Instant::now(), self.check_space().is_err());
        let segments = &mut self.record.segments;
        for at in 1..segments.len() {
            let is_spare =
                executed_by_all.is_some_and(|all| segments[at].previous.beyond(all).is_empty());
            segments[at - 1].spare_since =
                is_spare.then(|| segments[at - 1].spare_since.unwrap_or(now));
        }
        let before = segments.len();
        while let [oldest, _, rest @ ..] = &self.record.segments[..] {
            let is_spare = oldest.spare_since.is_some_and(|since| is_full || now - since >= GRACE);
            // The file before the newest one has the last transactions, however large it is.
            if !is_spare && (self.bytes() <= self.record.source.limit_bytes || rest.is_empty()) {
                break;
            }
            unless_missing(fs::remove_file(oldest.path(&self.dir)))?;
            self.record.segments.remove(0);
        }
        if self.record.segments.len() < before { self.change(|_| {}) } else { Ok(()) }
    }

    /// Continues in a new file. No transaction is open.
    fn rotate(&mut self, format: Format) -> io::Result<()> {
        self.sync()?;
        self.rewind()?;
        let (head, number) =
            (format.file_head(), self.record.segments.last().map_or(1, |it| it.number + 1));
        let bytes = head.len() as u64;
        let segment = Segment {
            number,
            previous: self.received.clone(),
            closed_at: None,
            bytes,
            marks: Vec::new(),
            spare_since: None,
        };
        let mut file = create(&segment.path(&self.dir))?;
        file.write_all(&head)?;
        file.sync_all()?;
        File::open(&self.dir)?.sync_all()?;
        self.change(|record| {
            if let Some(last) = record.segments.last_mut() {
                last.closed_at = Some(last.bytes);
            }
            record.segments.push(segment);
            if let Some(older) = record.segments.iter_mut().nth_back(MARKED_FILES) {
                older.marks = Vec::new();
            }
        })?;
        self.tail = Some(Tail::new(file, format, bytes));
        Ok(())
    }

    /// Prepares for a new connection. After a failed change the disk may name another newest file than this process does.
    pub(crate) fn recover(&mut self) -> io::Result<()> {
        self.rewind()?;
        self.check_space()?;
        self.change(|_| {})
    }
}

impl Sink for Store {
    fn append(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.unchecked += bytes.len() as u64;
        if self.unchecked >= MARK {
            self.unchecked = 0;
            self.make_room()?;
            self.check_space()?;
        }
        // The events before the first format description belong to no transaction.
        self.tail.as_mut().map_or(Ok(()), |it| it.append(bytes))
    }

    fn take_back(&mut self, bytes: u64) -> io::Result<()> {
        self.tail.as_mut().map_or(Ok(()), |it| it.take_back(bytes))
    }

    fn commit(&mut self, gtid: Gtid) -> io::Result<()> {
        let tail = self
            .tail
            .as_mut()
            .ok_or_else(|| damaged("a transaction before the format description"))?;
        tail.commit(gtid);
        let is_full = tail.committed >= (self.record.source.limit_bytes / 4).min(self.largest_file);
        is_full.then(|| tail.format.clone()).map_or(Ok(()), |format| self.rotate(format))
    }

    fn use_format(&mut self, format: &Format) -> io::Result<()> {
        if self.format().is_some_and(|it| it.is_like(format)) {
            Ok(())
        } else {
            self.rotate(format.clone())
        }
    }
}

/// Numbers with a checksum.
fn pack<const N: usize>(numbers: [u64; N]) -> Vec<u8> {
    let mut bytes = numbers.map(u64::to_le_bytes).concat();
    bytes.extend(crc32fast::hash(&bytes).to_le_bytes());
    bytes
}

fn unpack<const N: usize>(bytes: &[u8]) -> Option<[u64; N]> {
    let numbers = <[[u8; 8]; N]>::try_from(bytes.as_chunks().0).ok()?.map(u64::from_le_bytes);
    (pack(numbers) == bytes).then_some(numbers)
}

/// The number and the synced length of a file. A power cut may leave the first note short or zeroed.
fn read_note(dir: &Path) -> io::Result<Option<[u64; 2]>> {
    let bytes = unless_missing(fs::read(dir.join(SYNCED)))?;
    match unpack(&bytes) {
        None if bytes.len() >= NOTE_BYTES && bytes.iter().any(|byte| *byte != 0) => {
            Err(damaged(format!("its file {SYNCED} does not match its checksum")))
        }
        note => Ok(note),
    }
}

/// `None`: the copy was never sealed.
fn decode(bytes: &[u8]) -> io::Result<Option<Token>> {
    match unpack(bytes) {
        Some([epoch, term, seq]) => Ok(Some(Token { epoch: Epoch(epoch), term: Term(term), seq })),
        None if bytes == [0; SEAL_BYTES] => Ok(None),
        None => Err(damaged("its seal is damaged")),
    }
}
