//! Sends a sealed copy to the candidate of a failover, which connects as a replica.

use std::{
    collections::VecDeque,
    io::{self, SeekFrom},
    ops::Range,
    path::PathBuf,
    sync::{
        Arc, Mutex, Weak,
        atomic::{AtomicU64, Ordering},
    },
    time::{Duration, SystemTime},
};

use conclave_binlog::{Checksum, Family, Format, Header, Kind, previous_gtids};
use conclave_core::model::{GtidSet, ServerName, Ticket, WitnessDefinition};
use conclave_proxy::link::{Door, Downstream, Key, LinkError};
use tokio::{
    io::{AsyncBufReadExt, AsyncReadExt, AsyncSeekExt, BufReader},
    net::{TcpListener, TcpStream},
    sync::Semaphore,
    time::timeout,
};

use crate::{
    Error, Witness,
    events::HEADER,
    keeper::Keeper,
    lock, random,
    session::{DUMP, DUMP_BY_GTID},
    store::{self, Segment, Store},
};

const LOGIN: Duration = Duration::from_secs(5);
/// A failover drops its channel long before this time.
const SESSION: Duration = Duration::from_secs(24 * 3600);
const SIGN_OF_LIFE: Duration = Duration::from_millis(500);
const CONNECTIONS: usize = 1024;
const TICKETS: usize = 4096;
/// The largest command, which is a GTID set.
const COMMAND: usize = 8 << 20;
const CHUNK: usize = 256 << 10;
/// The version in a greeting while the candidates differ. MariaDB uses GTIDs only with a source of version 10 or later.
const ANY_VERSION: &str = "10.11.9-conclave-witness";
const QUERY: u8 = 0x03;
const QUIT: u8 = 0x01;

/// The files of a sealed copy. It is dropped when the seal ends, and its tickets end with it.
pub(crate) struct Shelf {
    witness: ServerName,
    dir: PathBuf,
    segments: Vec<Segment>,
    format: Format,
    has_tls: bool,
    /// The bytes that were searched or sent.
    sent: AtomicU64,
}

impl Shelf {
    pub(crate) fn of(store: &Store) -> Option<Self> {
        Some(Self {
            witness: store.record.source.witness.clone(),
            dir: store.dir.clone(),
            segments: store.record.segments.clone(),
            format: store.format()?.clone(),
            has_tls: store.record.has_tls,
            sent: AtomicU64::new(0),
        })
    }

    pub(crate) fn sent(&self) -> u64 {
        self.sent.load(Ordering::Relaxed)
    }
}

pub(crate) struct Tickets {
    issued: Mutex<VecDeque<(Ticket, Weak<Shelf>)>>,
    door: Door,
}

impl Tickets {
    pub(crate) fn new() -> Result<Self, String> {
        Ok(Self { issued: Mutex::default(), door: Door::new()? })
    }

    pub(crate) fn issue(
        &self,
        keeper: &Keeper,
        names: Option<Vec<String>>,
    ) -> Result<Ticket, Error> {
        let shelf = keeper
            .state
            .borrow()
            .shelf
            .clone()
            .ok_or_else(|| Error::Failed("its copy is not sealed".into()))?;
        let authority = names.filter(|_| shelf.has_tls).map(|it| self.door.certify(it));
        let ticket = Ticket {
            user: format!("conclave_{}", &random()[..16]),
            password: random(),
            has_tls: shelf.has_tls,
            authority: authority.transpose().map_err(Error::Failed)?,
        };
        let mut all = lock(&self.issued);
        all.retain(|(_, shelf)| shelf.strong_count() > 0);
        all.push_front((ticket.clone(), Arc::downgrade(&shelf)));
        all.truncate(TICKETS);
        Ok(ticket)
    }

    /// The greeting comes before the client's name, so it fits one release only if all tickets do.
    fn version(&self) -> String {
        let all = lock(&self.issued);
        let mut versions = all
            .iter()
            .filter_map(|(_, shelf)| Some(shelf.upgrade()?.format.server_version.clone()));
        versions
            .next()
            .filter(|first| versions.all(|it| it == *first))
            .unwrap_or_else(|| ANY_VERSION.into())
    }

    fn find(&self, user: &str) -> Option<(Key, Weak<Shelf>)> {
        let (ticket, shelf) = lock(&self.issued).iter().find(|(it, _)| it.user == user)?.clone();
        let format = &shelf.upgrade()?.format;
        let is_sha2 = format.family == Family::MySql && format.version()[0] >= 8;
        Some((Key { password: ticket.password, is_sha2, needs_tls: ticket.has_tls }, shelf))
    }
}

impl Witness {
    /// Answers candidates for as long as the process runs.
    pub async fn serve(self: Arc<Self>, listener: TcpListener) -> Result<(), String> {
        let room = Arc::new(Semaphore::new(CONNECTIONS));
        loop {
            let place = room.clone().acquire_owned().await.map_err(|it| it.to_string())?;
            let Ok((stream, peer)) = listener.accept().await else {
                tokio::time::sleep(Duration::from_millis(100)).await;
                continue;
            };
            let witness = self.clone();
            tokio::spawn(async move {
                if let Ok(Err(error)) = timeout(SESSION, witness.session(stream)).await {
                    tracing::debug!(%peer, "a candidate's connection has ended: {error}");
                }
                drop(place);
            });
        }
    }

    async fn session(&self, stream: TcpStream) -> Result<(), LinkError> {
        let (door, version) = (&self.tickets.door, self.tickets.version());
        let admitted =
            timeout(LOGIN, door.admit(stream, &version, |user| self.tickets.find(user))).await;
        let (mut client, shelf) = admitted.map_err(io::Error::from)??;
        let mut position = GtidSet::empty();
        loop {
            let command = client.command(COMMAND).await?;
            let shelf =
                shelf.upgrade().ok_or_else(|| LinkError::Other("the seal has ended".into()))?;
            let has = match command.split_first() {
                Some((&QUERY, text)) => {
                    answer(
                        &mut client,
                        &shelf,
                        &String::from_utf8_lossy(text).to_lowercase(),
                        &mut position,
                    )
                    .await?;
                    continue;
                }
                Some((&DUMP_BY_GTID, request)) => requested_set(request),
                Some((&DUMP, _)) if shelf.format.family == Family::MariaDb => {
                    Some(position.clone())
                }
                Some((&QUIT, _)) | None => return Ok(()),
                Some((&DUMP, _)) => None,
                Some(_) => {
                    client.ok().await?;
                    continue;
                }
            };
            let sent = match has {
                Some(has) => send(&mut client, &shelf, has).await,
                None => Err(LinkError::Other("a witness needs a request by GTID".into())),
            };
            if let Err(error) = sent {
                tracing::warn!("send the copy to a candidate: {error}");
                return client.error(1236, &format!("witness {}: {error}", shelf.witness)).await;
            }
        }
    }
}

/// Answers the questions that a replica asks before its request. `position` takes MariaDB's GTID position.
async fn answer(
    client: &mut Downstream,
    shelf: &Shelf,
    sql: &str,
    position: &mut GtidSet,
) -> Result<(), LinkError> {
    if sql.starts_with("set ") {
        if let Some(text) =
            sql.strip_prefix("set @slave_connect_state").and_then(|it| it.split('\'').nth(1))
        {
            *position = text.parse().map_err(|error| LinkError::Other(format!("{error}")))?;
        }
        return client.ok().await;
    }
    let now = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default().as_secs();
    let known = [
        ("unix_timestamp", now.to_string()),
        ("server_id", WitnessDefinition::server_id(&shelf.witness).to_string()),
        ("server_uuid", WitnessDefinition::uuid(&shelf.witness)),
        (
            "binlog_checksum",
            if shelf.format.checksum == Checksum::Crc32 { "CRC32" } else { "NONE" }.into(),
        ),
        ("gtid_mode", "ON".into()),
        ("gtid_domain_id", "0".into()),
    ];
    match (known.iter().find(|(name, _)| sql.contains(name)), sql.starts_with("show ")) {
        (Some((name, value)), true) => client.result(2, Some(&[name, value])).await,
        (None, true) => client.result(2, None).await,
        (Some((_, value)), false) => client.result(1, Some(&[value])).await,
        (None, false) => client.error(1193, "Unknown system variable").await,
    }
}

/// Flags 2, server id 4, the length of a file name 4, that name, a position 8, the length of the set 4, the set.
fn requested_set(request: &[u8]) -> Option<GtidSet> {
    let name = u32::from_le_bytes(*request.get(6..)?.first_chunk()?) as usize;
    previous_gtids(request.get(name.checked_add(22)?..)?)
}

/// Sends the transactions that the candidate lacks. The connection then stays open and silent.
async fn send(client: &mut Downstream, shelf: &Arc<Shelf>, has: GtidSet) -> Result<(), LinkError> {
    let is_held = |set: &GtidSet| set.beyond(&has).is_empty();
    let first = shelf.segments.iter().rposition(|it| is_held(&it.previous));
    let first = first.ok_or_else(|| {
        LinkError::Other("its copy begins after transactions that the candidate lacks".into())
    })?;
    let (mut format, mut queued) = (shelf.format.clone(), 0);
    for segment in &shelf.segments[first..] {
        let (path, length, has) = (segment.path(&shelf.dir), segment.bytes, has.clone());
        let from = segment.start_for(&has);
        let file = tokio::fs::File::open(&path).await?;
        let name = path.file_name().unwrap_or_default().to_string_lossy().into_owned();
        let counted = shelf.clone();
        let mut search = tokio::task::spawn_blocking(move || {
            store::missing(&path, from..length, &has, &counted.sent)
        });
        // A replica gives up a silent connection, and a large file takes long to search.
        let (next, ranges) = loop {
            if let Ok(found) = timeout(SIGN_OF_LIFE, &mut search).await {
                break found.map_err(io::Error::from)??;
            }
            begin_file(client, &name, &format, &format);
            client.flush().await?;
        };
        begin_file(client, &name, &format, &next);
        format = next;
        let reader = BufReader::with_capacity(CHUNK, file);
        let mut sending = Sending { reader, name: &name, format: &format, end: None };
        for range in ranges {
            send_range(client, shelf, &mut sending, range, &mut queued).await?;
        }
    }
    client.flush().await
}

/// The first event has the format of the events before it.
fn begin_file(client: &mut Downstream, name: &str, before: &Format, next: &Format) {
    for event in [&before.rotate_to(name, 4)[..], &next.placeless_head()[4..]] {
        client.queue((0, event.len() + 1), &[&[0], event].concat());
    }
}

/// One file of the copy on its way to a candidate.
struct Sending<'a> {
    reader: BufReader<tokio::fs::File>,
    name: &'a str,
    format: &'a Format,
    /// The end of the last sent event in the primary's binlog.
    end: Option<u32>,
}

async fn send_range(
    client: &mut Downstream,
    shelf: &Shelf,
    Sending { reader, name, format, end }: &mut Sending<'_>,
    range: Range<u64>,
    queued: &mut usize,
) -> Result<(), LinkError> {
    let mut at = reader.seek(SeekFrom::Start(range.start)).await?;
    while at < range.end {
        let mut start = [0; 1 + HEADER];
        reader.read_exact(&mut start[1..]).await?;
        let [_, header @ ..] = &start;
        let header = Header::parse(header);
        // MySQL's logical clock restarts in each file of the primary. A parallel applier needs a rotate event there.
        let has_jumped =
            end.replace(header.end).is_some_and(|it| it.wrapping_add(header.len) != header.end);
        if has_jumped && matches!(header.kind(), Kind::Gtid | Kind::TaggedGtid) {
            begin_file(client, name, format, format);
        }
        let total = 1 + (header.len as usize).max(HEADER);
        client.queue((0, total), &start);
        let mut done = start.len();
        at += HEADER as u64;
        while done < total {
            let bytes = reader.fill_buf().await?;
            let count = Some(bytes.len().min(total - done))
                .filter(|it| *it > 0)
                .ok_or(io::Error::from(io::ErrorKind::UnexpectedEof))?;
            client.queue((done, total), &bytes[..count]);
            reader.consume(count);
            (done, at) = (done + count, at + count as u64);
            *queued += count;
            if *queued >= CHUNK {
                client.flush().await?;
                shelf.sent.fetch_add(std::mem::take(queued) as u64, Ordering::Relaxed);
            }
        }
    }
    Ok(())
}
