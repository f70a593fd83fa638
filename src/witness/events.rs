//! Splits a stream of binlog events, and finds the ends of transactions. An event of any size takes bounded memory.

use conclave_binlog::{Body, Event, Format, Gtid, Header, Kind, Span, Tracker, Verify};
use conclave_core::model::{GtidSet, Interval};

pub(crate) const HEADER: usize = 19;

/// A complete event.
#[derive(Debug)]
pub(crate) struct Seen {
    pub(crate) header: Header,
    pub(crate) role: Role,
}

#[derive(Debug)]
pub(crate) enum Role {
    /// It belongs to a transaction that goes on.
    Inside,
    /// It ends this transaction.
    Commit(Gtid),
    /// The events that follow have another format.
    Format,
    Rotate {
        file: String,
        position: u64,
    },
    /// A heartbeat, with the name of the source's binlog file.
    Heartbeat(Vec<u8>),
    /// It belongs to no transaction.
    Aside,
}

#[derive(Default)]
pub(crate) struct Events {
    format: Option<Format>,
    /// The first bytes of the current event.
    start: Vec<u8>,
    /// Its header, its missing bytes, and the check of its checksum.
    current: Option<(Header, u64, Option<Verify>)>,
    /// The open transaction, and its missing bytes if its first event has told its length.
    open: Option<(Gtid, Option<u64>)>,
    tracker: Tracker,
}

impl Events {
    /// Begins between two transactions of a file.
    pub(crate) fn within(format: Format) -> Self {
        Self { format: Some(format), ..Self::default() }
    }

    pub(crate) fn format(&self) -> Option<&Format> {
        self.format.as_ref()
    }

    pub(crate) fn is_inside_event(&self) -> bool {
        !self.start.is_empty()
    }

    pub(crate) fn is_inside_transaction(&self) -> bool {
        self.open.is_some()
    }

    /// Takes bytes up to the end of the current event. Returns their number, and the event once it is complete. The error
    /// describes a malformed event.
    pub(crate) fn push(&mut self, bytes: &[u8]) -> Result<(usize, Option<Seen>), String> {
        let wanted =
            self.current.as_ref().map_or(HEADER - self.start.len().min(HEADER), |(_, left, _)| {
                usize::try_from(*left).unwrap_or(usize::MAX)
            });
        let bytes = &bytes[..bytes.len().min(wanted)];
        self.start.extend_from_slice(&bytes[..bytes.len().min(Event::START - self.start.len())]);
        match &mut self.current {
            Some((_, left, verify)) => {
                *left -= bytes.len() as u64;
                verify.iter_mut().try_for_each(|it| it.push(bytes)).map_err(|it| it.to_string())?;
            }
            None if self.start.len() == HEADER => self.begin()?,
            None => {}
        }
        let ended = self.current.take_if(|(_, left, _)| *left == 0);
        let seen = ended
            .map(|(header, ..)| self.role(header).map(|role| Seen { header, role }))
            .transpose()?;
        Ok((bytes.len(), seen))
    }

    fn begin(&mut self) -> Result<(), String> {
        let header = Header::parse(self.start.first_chunk().ok_or("an event without a header")?);
        let left = u64::from(header.len).checked_sub(HEADER as u64);
        let left = left.ok_or_else(|| format!("an event of {} bytes", header.len))?;
        // The source makes up the other events for this connection, with checksums by other rules.
        let format = self.format.as_ref().filter(|_| is_of_transaction(header.kind()));
        let mut verify = format.map(|it| Verify::events_of(it.checksum));
        verify.iter_mut().try_for_each(|it| it.push(&self.start)).map_err(|it| it.to_string())?;
        self.current = Some((header, left, verify));
        Ok(())
    }

    fn role(&mut self, header: Header) -> Result<Role, String> {
        let start = std::mem::take(&mut self.start);
        let body = start.get(HEADER..).unwrap_or_default();
        match header.kind() {
            Kind::Format | Kind::Rotate if self.open.is_some() => {
                Err("a new binlog file begins inside a transaction".into())
            }
            Kind::Format => {
                self.format = Some(Format::parse(0, &start).map_err(|it| it.to_string())?);
                Ok(Role::Format)
            }
            Kind::Rotate => {
                let (position, name) =
                    body.split_first_chunk().ok_or("a truncated rotate event")?;
                let file = String::from_utf8_lossy(without_checksum(&start, name)).into_owned();
                Ok(Role::Rotate { file, position: u64::from_le_bytes(*position) })
            }
            Kind::Aside if header.code == HEARTBEAT => {
                Ok(Role::Heartbeat(without_checksum(&start, body).to_vec()))
            }
            kind if is_of_transaction(kind) => self.take(header, start),
            _ => Ok(Role::Aside),
        }
    }

    fn take(&mut self, header: Header, start: Vec<u8>) -> Result<Role, String> {
        let event = Event::of_start(
            self.format.as_ref().ok_or("an event before the format description")?,
            header.len,
            start,
        )?;
        if let Body::Begin { gtid, length, .. } = &event.body {
            if *gtid == Gtid::Anonymous {
                return Err("a transaction without a GTID; witnesses need gtid_mode = ON".into());
            }
            if let Some((open, _)) = self.open.replace((gtid.clone(), *length)) {
                return Err(format!("transaction {gtid} begins inside {open}"));
            }
        }
        let Some((_, left)) = &mut self.open else { return Ok(Role::Aside) };
        // The length also covers transactions that begin without BEGIN, such as CREATE TABLE ... SELECT.
        let is_end = match left {
            Some(left) => {
                *left = left
                    .checked_sub(header.len.into())
                    .ok_or("a transaction is longer than its first event says")?;
                *left == 0
            }
            None => self
                .tracker
                .take(&event, Span { file: 0, format: 0, begin: 0, end: 0 }, false)
                .is_some(),
        };
        Ok(self.open.take_if(|_| is_end).map_or(Role::Inside, |(gtid, _)| Role::Commit(gtid)))
    }
}

const HEARTBEAT: u8 = 27;

fn is_of_transaction(kind: Kind) -> bool {
    !matches!(
        kind,
        Kind::Format
            | Kind::Rotate
            | Kind::Stop
            | Kind::PreviousGtids
            | Kind::MariaGtidList
            | Kind::StartEncryption
            | Kind::Aside
    )
}

/// The end of an event that may have a checksum. The first rotate event comes before any format description.
fn without_checksum<'a>(event: &[u8], end: &'a [u8]) -> &'a [u8] {
    match event.split_last_chunk::<4>() {
        Some((rest, sum)) if end.len() >= 4 && crc32fast::hash(rest).to_le_bytes() == *sum => {
            &end[..end.len() - 4]
        }
        _ => end,
    }
}

/// Adds a transaction. On MariaDB a GTID stands for all earlier ones of its server and domain too.
pub(crate) fn add(set: &mut GtidSet, gtid: &Gtid) {
    match gtid {
        Gtid::MySql { origin, number } => set.insert_one(origin.clone(), *number),
        Gtid::MariaDb(gtid) => {
            set.insert(gtid.origin(), Interval { first: 1, last: gtid.number.max(1) })
        }
        Gtid::Anonymous => {}
    }
}

/// Whether a server with these transactions must not be sent this one.
pub(crate) fn has(set: &GtidSet, gtid: &Gtid) -> bool {
    match gtid {
        Gtid::MySql { origin, number } => set.contains(origin, *number),
        Gtid::MariaDb(gtid) => {
            set.newest().any(|(domain, _, last)| domain == gtid.domain && last >= gtid.number)
        }
        Gtid::Anonymous => false,
    }
}
