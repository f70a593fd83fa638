//! Copies chosen transactions from a running MySQL server into one binlog file, and reads such a file.
//!
//! A leader saves the errant transactions of a server without an `ssh` login this way.

use std::{
    fs::File,
    io::{self, BufReader, BufWriter, Read, Seek, SeekFrom, Write},
    path::Path,
    time::Duration,
};

use conclave_binlog::{Checksum, Format, Gtid, Header};
use conclave_core::model::GtidSet;
use conclave_proxy::link::Upstream;
use tokio::{task::spawn_blocking, time::timeout};

use crate::{
    events::{self, Events, HEADER, Role},
    session,
    stream::{Broken, Sink, Stream},
};

/// The server sends a heartbeat each second while it skips other transactions.
const SILENCE: Duration = Duration::from_secs(60);

/// The file shares its disk with the Raft log. It is synced after so many bytes, so that no sync of that log waits for long.
const SYNC: u64 = 4 << 20;

/// The file's own size must stay free on that disk, within these bounds.
const RESERVE: (u64, u64) = (64 << 20, 1 << 30);

/// The bytes of an event that [`read`] hands on.
const START: usize = 4096;

const MAGIC: [u8; 4] = *b"\xfebin";

/// Writes the transactions `wanted` of the server with this `server_uuid` to `file`, and syncs it. The caller verifies the file.
pub async fn fetch(
    mut upstream: Upstream,
    uuid: &str,
    wanted: &GtidSet,
    file: File,
) -> Result<(), String> {
    let silent = |_| format!("the server has sent nothing for {} s", SILENCE.as_secs());
    timeout(SILENCE, request(&mut upstream, uuid, wanted)).await.map_err(silent)??;
    let mut state = (Stream::new(false), Chosen::new(file, wanted));
    while !wanted.is_subset(&state.1.found) {
        let received = timeout(SILENCE, upstream.receive()).await.map_err(silent)?;
        let bytes = received.map_err(|it| it.to_string())?.to_vec();
        let write = move || {
            let pushed = state.0.push(&bytes, &mut state.1);
            (state, pushed)
        };
        let (next, pushed) = spawn_blocking(write).await.map_err(|it| it.to_string())?;
        state = next;
        match pushed {
            Ok(()) => {}
            Err(Broken::End | Broken::NotSemiSync) => break,
            Err(Broken::Disk(error)) => return Err(error.to_string()),
            Err(Broken::Link(error)) => return Err(error.to_string()),
        }
    }
    let chosen = state.1;
    let finished = spawn_blocking(move || chosen.finish()).await.map_err(|it| it.to_string())?;
    finished.map_err(|it| it.to_string())
}

/// The request has the `server_id` 0, like that of `mysqlbinlog`. So it ends no replica's connection, and acknowledges nothing.
async fn request(upstream: &mut Upstream, uuid: &str, wanted: &GtidSet) -> Result<(), String> {
    let ask = "SELECT @@GLOBAL.server_uuid, @@GLOBAL.gtid_executed";
    let row = upstream.query(ask).await.map_err(|it| it.to_string())?;
    let executed = match &row[..] {
        [found, executed] if found.eq_ignore_ascii_case(uuid) => executed.parse::<GtidSet>(),
        _ => return Err("another server answers at its address".into()),
    };
    let others = executed.map_err(|it| it.to_string())?.minus(wanted);
    let settings = ["master", "source"].map(|it| {
        format!(
            "@{it}_binlog_checksum = @@GLOBAL.binlog_checksum, @{it}_heartbeat_period = 1000000000"
        )
    });
    upstream.query(&format!("SET {}", settings.join(", "))).await.map_err(|it| it.to_string())?;
    let packet = session::dump_by_gtid(session::NON_BLOCKING, [0; 4], &others);
    upstream.send(&packet).await.map_err(|it| it.to_string())
}

/// A binlog file that keeps only the wanted transactions of a stream.
struct Chosen {
    file: BufWriter<File>,
    wanted: GtidSet,
    found: GtidSet,
    /// The server's version and the kind of checksum in the last format description.
    format: Option<(String, Checksum)>,
    len: u64,
    /// The length without an unfinished transaction.
    whole: u64,
    /// The length at which the file is synced next, and the free space is checked.
    due: u64,
}

impl Chosen {
    fn new(file: File, wanted: &GtidSet) -> Self {
        let (file, wanted, found) = (BufWriter::new(file), wanted.clone(), GtidSet::empty());
        Self { file, wanted, found, format: None, len: 0, whole: 0, due: 0 }
    }

    fn cut(&mut self, len: u64) -> io::Result<()> {
        self.len = self.file.seek(SeekFrom::Start(len))?;
        self.file.get_ref().set_len(len)
    }

    fn finish(mut self) -> io::Result<()> {
        self.cut(self.whole)?;
        self.file.get_ref().sync_all()
    }

    fn check_room(&self) -> io::Result<()> {
        let disk = rustix::fs::fstatvfs(self.file.get_ref())?;
        let (free, needed) = (disk.f_bavail * disk.f_frsize, self.len.clamp(RESERVE.0, RESERVE.1));
        match free < needed {
            true => Err(io::Error::other(format!(
                "the leader's data directory has {} MB of free space, and {} MB must stay free",
                free >> 20,
                needed >> 20
            ))),
            false => Ok(()),
        }
    }
}

impl Sink for Chosen {
    fn append(&mut self, bytes: &[u8]) -> io::Result<()> {
        if self.len >= self.due {
            self.file.get_ref().sync_data()?;
            self.check_room()?;
            self.due = self.len + SYNC;
        }
        self.len += bytes.len() as u64;
        self.file.write_all(bytes)
    }

    fn take_back(&mut self, bytes: u64) -> io::Result<()> {
        self.cut(self.len - bytes)
    }

    fn commit(&mut self, gtid: Gtid) -> io::Result<()> {
        if !events::has(&self.wanted, &gtid) || events::has(&self.found, &gtid) {
            return self.cut(self.whole);
        }
        events::add(&mut self.found, &gtid);
        self.whole = self.len;
        Ok(())
    }

    fn use_format(&mut self, format: &Format) -> io::Result<()> {
        let next = Some((format.server_version.clone(), format.checksum));
        if self.format != next {
            let skipped = if self.format.is_some() { MAGIC.len() } else { 0 };
            self.append(&format.file_head()[skipped..])?;
            (self.format, self.whole) = (next, self.len);
        }
        Ok(())
    }
}

/// One event of a file.
pub struct Shown<'a> {
    pub position: u64,
    pub header: Header,
    /// The first bytes after the header, without the checksum.
    pub body: &'a [u8],
    /// The transaction that this event completes.
    pub ends: Option<&'a Gtid>,
}

/// Reads a binlog file to its end, and verifies the checksum of each event. Returns the GTIDs of its transactions.
pub fn read(path: &Path, mut show: impl FnMut(Shown<'_>)) -> io::Result<GtidSet> {
    let file = File::open(path)?;
    let (size, mut file, mut magic) = (file.metadata()?.len(), BufReader::new(file), [0; 4]);
    if file.read_exact(&mut magic).is_err() || magic != MAGIC {
        return Err(io::Error::other("it is not a binlog file"));
    }
    let (mut events, mut found) = (Events::default(), GtidSet::empty());
    let (mut position, mut part) = (MAGIC.len() as u64, vec![0; 1 << 16]);
    while position < size {
        let damaged = |why: String| io::Error::other(format!("it is damaged at {position}: {why}"));
        let mut head = [0; HEADER];
        file.read_exact(&mut head).map_err(|it| damaged(it.to_string()))?;
        let (header, mut body) = (Header::parse(&head), Vec::new());
        let mut seen = events.push(&head).map_err(damaged)?.1;
        let length = (header.len as usize).saturating_sub(HEADER);
        let mut left = length;
        while left > 0 {
            let count = left.min(part.len());
            file.read_exact(&mut part[..count]).map_err(|it| damaged(it.to_string()))?;
            body.extend(part[..count].iter().take(START - body.len()));
            (seen, left) = (events.push(&part[..count]).map_err(damaged)?.1, left - count);
        }
        body.truncate(length.saturating_sub(events.format().map_or(0, Format::trailer) as usize));
        let ends = match seen.map(|it| it.role) {
            Some(Role::Commit(gtid)) => Some(gtid),
            _ => None,
        };
        ends.iter().for_each(|gtid| events::add(&mut found, gtid));
        show(Shown { position, header, body: &body, ends: ends.as_ref() });
        position += u64::from(header.len);
    }
    match events.is_inside_transaction() {
        true => Err(io::Error::other("it ends inside a transaction")),
        false => Ok(found),
    }
}
