//! Files to hand to a server: a head, then ranges of a server's logs as they are.
//!
//! ```text
//!   magic | format description | transaction | transaction | ..
//! ```
//! What has to be put right is in the head alone ([`Format::file_head`]): it is not in use, nobody
//! started a server there, nothing was made up for a reader. The events keep their bytes, and with
//! them their checksums; the end positions in them are those of the file they come from, which
//! readers of files do not mind. Rotations, stops and what earlier files hold are left out, and so
//! is what has begun and not ended. Transactions whose formats differ (another version, checksums
//! switched on or off) cannot stand behind one description: they become files of their own.

use std::future::Future;

use futures::future::join;

use super::{
    chain::{Chain, Files, Scan},
    fault::{Fault, FileFault},
    format::{Format, MAGIC},
    select::Selection,
    transaction::Span,
    verify::Verify,
    walk::Need,
};

/// Bytes that are read at once while copying.
const PIECE: u64 = 1 << 20;

/// One file to make.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Share {
    /// The format of all of its events.
    pub format: Format,
    /// What it begins with.
    pub head: Vec<u8>,
    /// What follows, from the files of the chain.
    pub spans: Vec<Span>,
}

/// Whoever takes the bytes of a file that is made.
pub trait Sink: Send {
    /// Takes the next bytes.
    ///
    /// # Errors
    /// One sentence: why it cannot.
    fn write(&mut self, bytes: &[u8]) -> impl Future<Output = Result<(), String>> + Send;
}

/// The files that a selection becomes, in the order in which they have to be applied.
pub fn shares(selection: &Selection) -> Vec<Share> {
    let mut shares: Vec<Share> = Vec::new();
    for span in &selection.spans {
        let format = &selection.formats[span.format];
        match shares.last_mut() {
            Some(share) if share.format.is_like(format) => share.spans.push(*span),
            Some(_) | None => {
                shares.push(Share {
                    format: format.clone(),
                    head: format.file_head(),
                    spans: vec![*span],
                });
            }
        }
    }
    shares
}

/// The same for a relay log: before each file's part it is said of which file it is, as a receiver would.
/// Servers number their transactions anew with each file, and appliers that work in parallel take that for
/// an error unless they are told (error 1755, measured on MySQL 8.0 and 8.4). And without GTIDs they have to know
/// where they are.
pub fn relay_shares(selection: &Selection, chain: &Chain) -> Vec<Share> {
    let mut out = Vec::new();
    for (number, file) in chain.files.iter().enumerate() {
        let spans = selection.spans.iter().filter(|span| span.file == number);
        let formats = selection.formats.clone();
        let of_file =
            Selection { spans: spans.copied().collect(), formats, ..Selection::default() };
        let name = file.name.rsplit('/').next().unwrap_or_default();
        out.extend(shares(&of_file).into_iter().map(|share| {
            let position = share.spans.first().map_or(0, |span| span.begin);
            share.of_place(name, position)
        }));
    }
    out
}

impl Share {
    /// A part of a relay log that says of itself where in the source's log it begins.
    #[must_use]
    pub fn of_place(mut self, file: &str, position: u64) -> Self {
        self.head = self.format.placeless_head();
        self.head.extend(self.format.rotate_to(file, position));
        self
    }

    /// The beginning of a channel's first relay log on MySQL with GTIDs. Unless `relay_log_recovery` is on, the server
    /// reads it for what was received, and refuses one that does not say what came before (error 1866, measured).
    #[must_use]
    pub fn first_of_channel(mut self) -> Self {
        self.head.extend(self.format.no_previous_gtids());
        self
    }

    /// Bytes of the head and the first transaction, if that is short and has a GTID of MySQL's; else zero.
    ///
    /// For what was received the server reads only from the newest relay log on that holds a GTID, and takes seconds for
    /// a long one (measured). These bytes make a short one to stand behind it, whose transaction is passed over as executed.
    ///
    /// # Errors
    /// The file cannot be read.
    pub async fn repeatable<F: Files>(&self, files: &F, chain: &Chain) -> Result<u64, FileFault> {
        let Some(span) = self.spans.first() else { return Ok(0) };
        let mut near = Chain::default();
        near.files.push(chain.files[span.file].clone());
        near.files[0].len = span.end.min(span.begin + PIECE);
        let first =
            Scan::from(files, &near, 0, span.begin).of_format(self.format.clone()).next().await?;
        let first = first.filter(|it| it.gtid.as_set().is_some());
        let end = first.and_then(|it| Some(it.spans.last()?.end));
        Ok(end.map_or(0, |end| self.head.len() as u64 + end - span.begin))
    }

    /// The same as a part of a file behind another share: its head is the description alone.
    #[must_use]
    pub fn without_magic(mut self) -> Self {
        self.head.drain(..MAGIC.len());
        self
    }

    /// Bytes of the file.
    pub fn len(&self) -> u64 {
        let spans = self.spans.iter().map(|span| span.end - span.begin);
        self.head.len() as u64 + spans.sum::<u64>()
    }

    /// Whether it holds no event but the head.
    pub fn is_empty(&self) -> bool {
        self.spans.is_empty()
    }

    /// Reads the ranges, sees that their events are whole and fit their checksums, and hands the
    /// file on, a piece at a time. Returns how many events it has.
    ///
    /// # Errors
    /// A range cannot be read or written, or is damaged: what was written so far is worth nothing.
    pub async fn copy<F: Files, S: Sink>(
        &self,
        files: &F,
        chain: &Chain,
        sink: &mut S,
    ) -> Result<u64, FileFault> {
        let mut events = 0;
        let first = self.spans.first().map_or("", |span| &chain.files[span.file].name);
        let to_sink = |why| Fault::Write { why }.of(first);
        let read = async |(span, need): (&Span, Need)| {
            let file = &chain.files[span.file].name;
            let bytes = files.read(file, need).await;
            let bytes = bytes.map_err(|why| Fault::Read { why }.of(file))?;
            let (at, wanted, found) = (need.at, need.len as u64, bytes.len() as u64);
            match wanted == found {
                true => Ok(bytes),
                false => Err(Fault::Short { at, wanted, found }.of(file)),
            }
        };
        let mut pieces = self.spans.iter().flat_map(|span| {
            let starts = (span.begin..span.end).step_by(PIECE as usize);
            starts.map(move |at| (span, Need { at, len: PIECE.min(span.end - at) as usize }))
        });
        sink.write(&self.head).await.map_err(to_sink)?;
        let mut verify = Verify::events_of(self.format.checksum);
        let mut next = pieces.next();
        let mut bytes = match next {
            Some(first) => read(first).await?,
            None => Vec::new(),
        };
        while let Some((span, need)) = next {
            let of_file = |fault: Fault| fault.beyond(span.begin).of(&chain.files[span.file].name);
            verify.push(&bytes).map_err(of_file)?;
            if need.at + need.len as u64 == span.end {
                verify.finish().map_err(of_file)?;
                events += verify.events();
                verify = Verify::events_of(self.format.checksum);
            }
            // The next piece is on its way here while this one leaves.
            next = pieces.next();
            let following = async {
                match next {
                    Some(next) => read(next).await,
                    None => Ok(Vec::new()),
                }
            };
            let (written, following) = join(sink.write(&bytes), following).await;
            written.map_err(to_sink)?;
            bytes = following?;
        }
        Ok(events)
    }
}

impl Fault {
    /// The same, where offsets are counted from another offset on.
    fn beyond(self, begin: u64) -> Self {
        match self {
            Self::Damaged { at, why } => Self::Damaged { at: begin + at, why },
            Self::BadChecksum { at, wanted, found } => {
                Self::BadChecksum { at: begin + at, wanted, found }
            }
            same @ (Self::NotALog { .. }
            | Self::Encrypted
            | Self::EncryptedEvents { .. }
            | Self::NoFormat { .. }
            | Self::OldFormat { .. }
            | Self::NoHead { .. }
            | Self::TooLarge { .. }
            | Self::NoEventAt { .. }
            | Self::WithinTransaction { .. }
            | Self::Short { .. }
            | Self::NoSuchFile { .. }
            | Self::NextIsMissing
            | Self::Read { .. }
            | Self::Write { .. }) => same,
        }
    }
}
