//! The primary's answer to a request for its binlog. Nothing here reads or writes a connection.
//!
//! ```text
//!   frame    length 3 | sequence 1 | payload          a full frame is continued by the next one
//!   packet   0x00 | 0xef | wants an acknowledgement 1 | event      the middle two only with semi-sync
//! ```

use conclave_binlog::{Format, Gtid};
use conclave_core::model::LogPoint;
use conclave_proxy::link::LinkError;

use crate::events::{Events, Role, Seen};

const FULL_FRAME: usize = 0xff_ffff;
const SEMI_SYNC: u8 = 0xef;
/// The most bytes of an error packet that are kept.
const ERROR: usize = 1024;
const ARTIFICIAL: u16 = 0x20;

/// Takes the events of a stream.
pub(crate) trait Sink {
    fn append(&mut self, bytes: &[u8]) -> std::io::Result<()>;
    /// Takes back the last bytes, which belong to no transaction.
    fn take_back(&mut self, bytes: u64) -> std::io::Result<()>;
    /// The bytes so far complete this transaction.
    fn commit(&mut self, gtid: Gtid) -> std::io::Result<()>;
    fn use_format(&mut self, format: &Format) -> std::io::Result<()>;
}

#[derive(Debug)]
pub(crate) enum Broken {
    Disk(std::io::Error),
    Link(LinkError),
    /// The primary has sent the end of its binlog.
    End,
    /// The primary has no semi-sync plugin.
    NotSemiSync,
}

impl From<std::io::Error> for Broken {
    fn from(error: std::io::Error) -> Self {
        Self::Disk(error)
    }
}

fn malformed(why: impl std::fmt::Display) -> Broken {
    Broken::Link(LinkError::Other(format!("its binlog is malformed: {why}")))
}

#[derive(Default)]
pub(crate) struct Stream {
    is_semi_sync: bool,
    frame_header: Vec<u8>,
    /// The missing bytes of the current frame, and whether it is the last of its packet.
    frame: Option<(usize, bool)>,
    /// The bytes before the packet's event, or the start of another packet.
    prefix: Vec<u8>,
    has_event: bool,
    events: Events,
    /// The end of the last event in the primary's binlog.
    at: LogPoint,
    /// The sink has everything before this position that the request did not exclude.
    pub(crate) complete: LogPoint,
    /// The primary has asked for an acknowledgement, and the caller has not reset this since.
    pub(crate) is_asked: bool,
    /// The primary has sent a heartbeat between two transactions.
    pub(crate) is_idle: bool,
}

impl Stream {
    pub(crate) fn new(is_semi_sync: bool) -> Self {
        Self { is_semi_sync, ..Self::default() }
    }

    /// The primary has accepted the request.
    pub(crate) fn has_begun(&self) -> bool {
        self.events.format().is_some()
    }

    pub(crate) fn push(&mut self, mut bytes: &[u8], sink: &mut impl Sink) -> Result<(), Broken> {
        while !bytes.is_empty() {
            match &mut self.frame {
                None => {
                    self.frame_header.extend(bytes.split_off_first());
                    if let [low, middle, high, _] = self.frame_header[..] {
                        let length = u32::from_le_bytes([low, middle, high, 0]) as usize;
                        self.frame = Some((length, length < FULL_FRAME));
                        self.frame_header.clear();
                    }
                }
                Some((left, _)) => {
                    let (payload, rest) = bytes.split_at(bytes.len().min(*left));
                    (*left, bytes) = (*left - payload.len(), rest);
                    self.payload(payload, sink)?;
                }
            }
            if let Some((_, true)) = self.frame.take_if(|(left, _)| *left == 0) {
                self.end_packet()?;
            }
        }
        Ok(())
    }

    fn payload(&mut self, mut bytes: &[u8], sink: &mut impl Sink) -> Result<(), Broken> {
        while let Some(first) =
            self.prefix.first().or(bytes.first()).copied().filter(|_| !bytes.is_empty())
        {
            if first != 0 {
                self.prefix.extend(bytes.iter().take(ERROR - self.prefix.len()));
                return Ok(());
            }
            if self.prefix.len() < if self.is_semi_sync { 3 } else { 1 } {
                self.prefix.extend(bytes.split_off_first());
                if self.prefix.get(1).is_some_and(|it| *it != SEMI_SYNC) {
                    return Err(Broken::NotSemiSync);
                }
                continue;
            }
            if self.has_event {
                return Err(malformed("a packet is longer than its event"));
            }
            let (taken, seen) = self.events.push(bytes).map_err(malformed)?;
            sink.append(&bytes[..taken])?;
            bytes = &bytes[taken..];
            if let Some(seen) = seen {
                self.has_event = true;
                self.event(seen, sink)?;
            }
        }
        Ok(())
    }

    fn end_packet(&mut self) -> Result<(), Broken> {
        let ended = match self.prefix.first() {
            Some(0) if self.has_event && !self.events.is_inside_event() => Ok(()),
            Some(0xfe) => Err(Broken::End),
            Some(0xff) => Err(Broken::Link(LinkError::of_packet(&self.prefix))),
            _ => Err(malformed("a packet is shorter than its event")),
        };
        self.prefix.clear();
        self.has_event = false;
        ended
    }

    fn event(&mut self, Seen { header, role }: Seen, sink: &mut impl Sink) -> Result<(), Broken> {
        let is_stored = matches!(role, Role::Inside | Role::Commit(_));
        if !is_stored {
            sink.take_back(header.len.into())?;
        }
        // A header has 32 bits of the position, and MariaDB 11.4 leaves them zero inside a transaction. After skipped events
        // the result may be too low, which acknowledges less.
        if is_stored
            || matches!(role, Role::Aside) && header.flags & ARTIFICIAL == 0 && header.end != 0
        {
            let next = self.at.position + u64::from(header.len);
            self.at.position =
                if header.end == 0 || next as u32 == header.end { next } else { header.end.into() };
        }
        self.is_asked |= self.prefix.get(2) == Some(&1);
        match role {
            Role::Inside => return Ok(()),
            Role::Commit(gtid) => sink.commit(gtid)?,
            Role::Format => {
                return Ok(self.events.format().map_or(Ok(()), |it| sink.use_format(it))?);
            }
            Role::Rotate { file, position } => {
                self.at = LogPoint { file, position };
                return Ok(());
            }
            Role::Heartbeat(file)
                if file == self.at.file.as_bytes() && !self.events.is_inside_transaction() =>
            {
                self.at.position = self.at.position.max(header.end.into());
                self.is_idle = true;
            }
            Role::Aside
                if !self.events.is_inside_transaction() && self.prefix.get(2) == Some(&1) => {}
            Role::Heartbeat(_) | Role::Aside => return Ok(()),
        }
        self.complete.clone_from(&self.at);
        Ok(())
    }

    /// The packet that acknowledges everything before a position.
    pub(crate) fn acknowledgement(point: &LogPoint) -> Vec<u8> {
        [&[SEMI_SYNC], &point.position.to_le_bytes()[..], point.file.as_bytes()].concat()
    }
}
