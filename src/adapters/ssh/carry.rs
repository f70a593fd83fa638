//! Parts of a dead server's log, or of a replica's relay logs, on their way to the host of the server that is to
//! execute them.
//!
//! ```text
//!   Bringing   a task of its own: dropped, it ends, and what has come is removed
//!     located  which bytes of which files
//!     Taking   reads them, each part behind the description of its format
//!     Upload   puts them on the other host's disk, and reads them back (see [`super::upload`])
//! ```

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use conclave_binlog::{
    Chain, Fault, FileFault, LogFile, Selection, SourcePoint, Span, Wanted, head, index,
    relay::{self, Found},
    relay_shares, select, select_from,
};
use conclave_core::{
    model::{Family, LogPiece, LogPoint, Micros, Obstacle, Rescue, SshTarget},
    ports::{NotBrought, PortError, RescueOrder},
};
use tokio::{runtime::Handle, task::JoinHandle, time::timeout};

use super::{
    Shared,
    files::{Mysqld, Names, answered, by_path, seconds, unreadable},
    reader::Reader,
    session, target,
    upload::{self, MAGIC, Upload},
};

/// Pause between two reports of how much has come.
const REPORT: Duration = Duration::from_millis(200);

/// A file on its way to another host. Dropped before anybody uses it, it is removed there: its server may be promoted
/// all the same, and needs the room.
pub(super) struct UploadedFile {
    shared: Arc<Shared>,
    on: SshTarget,
    /// Where it is.
    pub(super) path: String,
    /// It has got another name.
    pub(super) is_used: bool,
}

impl Drop for UploadedFile {
    fn drop(&mut self) {
        let Ok(runtime) = Handle::try_current() else { return };
        if !self.is_used {
            let (shared, on) = (Arc::clone(&self.shared), self.on.clone());
            let path = std::mem::take(&mut self.path);
            runtime.spawn(async move { drop(shared.remove(&on, &path).await) });
        }
    }
}

/// What lies on the other host now.
pub(super) struct Arrived {
    /// The file.
    pub(super) upload: UploadedFile,
    /// Its length.
    pub(super) bytes: u64,
    /// Bytes of its beginning that are to follow it once more.
    pub(super) repeated: u64,
    /// What it is to be called while it is kept.
    pub(super) kept: String,
}

/// A part on its way. `None` comes of it if no transaction is between the places that were asked for.
pub struct Bringing {
    pub(super) pieces: Vec<LogPiece>,
    done: Arc<AtomicU64>,
    task: JoinHandle<Result<Option<Arrived>, NotBrought>>,
}

impl Drop for Bringing {
    fn drop(&mut self) {
        self.task.abort();
    }
}

impl Bringing {
    pub(super) fn begin(
        shared: &Arc<Shared>,
        order: RescueOrder,
        patience: Micros,
    ) -> Result<Self, NotBrought> {
        let names = Names::of(&order).map_err(NotBrought::at_host)?;
        let (shared, on) =
            (Arc::clone(shared), target(&order.to).map_err(NotBrought::at_host)?.clone());
        let done = Arc::new(AtomicU64::new(0));
        let (pieces, told) = (order.rescue.pieces.clone(), Arc::clone(&done));
        let task = tokio::spawn(async move {
            let told = |bytes| told.store(bytes, Ordering::Relaxed);
            let path = names.upload.clone();
            let upload = UploadedFile { shared: Arc::clone(&shared), on, path, is_used: false };
            shared.bring(&order, (&names, upload), patience, &told).await
        });
        Ok(Self { pieces, done, task })
    }

    /// Waits until all of it lies there.
    pub(super) async fn arrive(
        mut self,
        told: &(dyn Fn(u64) + Send + Sync),
    ) -> Result<Option<Arrived>, NotBrought> {
        let mut before = 0;
        loop {
            let ended = timeout(REPORT, &mut self.task).await;
            let done = self.done.load(Ordering::Relaxed);
            if done > before {
                told(done);
                before = done;
            }
            if let Ok(ended) = ended {
                return ended.unwrap_or_else(|error| {
                    let why = format!("transfer a binary log: the task ended: {error}");
                    Err(NotBrought { obstacle: Obstacle::Origin, why })
                });
            }
        }
    }
}

/// What follows, asked for before its time.
pub(super) fn next(order: &RescueOrder) -> RescueOrder {
    let pieces = order.next.clone();
    let bytes: u64 = pieces.iter().map(LogPiece::bytes).sum();
    let gtids = LogPiece::gtids_of(&pieces);
    RescueOrder {
        to_come: order.to_come.saturating_sub(bytes),
        executed: order.executed.union(&order.rescue.gtids),
        rescue: Rescue { pieces, gtids, ..order.rescue.clone() },
        next: Vec::new(),
        ..order.clone()
    }
}

/// MariaDB executes what it is given, or ends with an error at what it has: that is left out. In one domain, pieces
/// whose transactions were counted tell whether they hold anything of that kind.
fn must_choose(order: &RescueOrder) -> bool {
    let Rescue { gtids, pieces, .. } = &order.rescue;
    let domains: BTreeSet<u32> = gtids.newest().map(|(domain, _, _)| domain).collect();
    let is_new =
        |it: &LogPiece| !it.gtids.is_empty() && it.gtids.common(&order.executed).is_empty();
    order.family == Family::MariaDb && (domains.len() > 1 || !pieces.iter().all(is_new))
}

/// What is taken from a host.
struct Taking<'a> {
    reader: Reader<'a>,
    chain: Chain,
    selection: Selection,
    /// They are relay logs, and the server has no GTIDs: it has to be told where in the source's log they are.
    is_of_places: bool,
}

impl Taking<'_> {
    /// The parts of the log as one file. Each stands behind the description of its format, as a relay log
    /// may change that in the middle [ran]. Returns [`Arrived::repeated`].
    async fn copy(&self, order: &RescueOrder, upload: &mut Upload<'_>) -> Result<u64, FileFault> {
        let is_read_for_gtids = order.family == Family::Mysql
            && !order.has_one_channel
            && !order.rescue.gtids.is_of_places();
        let shares = relay_shares(&self.selection, &self.chain);
        let mut repeated = 0;
        for (number, mut share) in shares.into_iter().enumerate() {
            if let Some(first) = share.spans.first().filter(|_| self.is_of_places)
                && let Some(at) = relay::begin(&self.reader, &self.chain, first).await?
            {
                share = share.of_place(&at.file, at.position);
            }
            if number == 0 && is_read_for_gtids {
                share = share.first_of_channel();
                if self.selection.bytes() >= Rescue::PART {
                    repeated = share.repeatable(&self.reader, &self.chain).await?;
                }
            }
            upload.skip = if number == 0 { 0 } else { MAGIC };
            share.copy(&self.reader, &self.chain, upload).await?;
        }
        Ok(repeated)
    }
}

impl Shared {
    /// Reads what was ordered, and puts it on the disk of the other host.
    async fn bring(
        &self,
        order: &RescueOrder,
        (names, file): (&Names, UploadedFile),
        patience: Micros,
        told: &(dyn Fn(u64) + Send + Sync),
    ) -> Result<Option<Arrived>, NotBrought> {
        let from = target(&order.from).map_err(NotBrought::at_origin)?;
        let to = target(&order.to).map_err(NotBrought::at_host)?;
        // What counts is what has come to the other side.
        let silent = |_: u64| {};
        let taking = match &order.received_in {
            Some(base) => self.received(order, base, patience, &silent).await,
            None => self.recorded(order, patience, &silent).await.map(Some),
        };
        let taking = taking.map_err(NotBrought::at_origin)?.ok_or_else(|| {
            let (from, wanted) = (session::label(from), &order.rescue.gtids);
            let why =
                format!("read the relay logs on {from}: they no longer contain all of {wanted}");
            NotBrought { obstacle: Obstacle::Purged, why }
        })?;
        if taking.is_of_places && taking.selection.spans.is_empty() {
            return Ok(None);
        }
        let bytes = taking.selection.bytes() + order.to_come;
        let script = upload::script(names, &order.to.server.data_dir, bytes);
        let channel = self.start(to, &script, patience).await.map_err(NotBrought::at_host)?;
        let mut upload = Upload::new(channel, seconds(patience), told);
        let refused = |why| {
            let why = format!("transfer a log to {}: {why}", session::label(to));
            NotBrought { obstacle: Obstacle::Host, why }
        };
        match taking.copy(order, &mut upload).await {
            Ok(repeated) => {
                let (bytes, sum) = upload.finish().await.map_err(refused)?;
                let kept = format!("{}.{}", names.prefix, &sum[..12]);
                Ok(Some(Arrived { upload: file, bytes, repeated, kept }))
            }
            Err(FileFault { fault: Fault::Write { why }, .. }) => Err(refused(why)),
            Err(fault) => Err(NotBrought::at_origin(unreadable(&session::label(from), &fault))),
        }
    }

    /// The pieces of a dead server's binary log.
    async fn recorded<'a>(
        &self,
        order: &RescueOrder,
        patience: Micros,
        told: &'a (dyn Fn(u64) + Send + Sync),
    ) -> Result<Taking<'a>, PortError> {
        let mysqld = if order.from.server.is_copy() { Mysqld::Any } else { Mysqld::Gone };
        let files = by_path(&self.list(&order.from, mysqld, patience).await?);
        let stay = if order.from.server.is_copy() { &[][..] } else { &files };
        let reader = self.reader(&order.from, ("", stay), patience, told).await?;
        let label = session::label(target(&order.from)?);
        let found = located(&reader, &files, order).await;
        let (chain, selection) = found.map_err(|fault| unreadable(&label, &fault))?;
        Ok(Taking { reader, chain, selection, is_of_places: false })
    }

    /// Transactions in the relay logs of a living replica, whose receiver is stopped; `None`: some are purged.
    async fn received<'a>(
        &self,
        order: &RescueOrder,
        base: &str,
        patience: Micros,
        told: &'a (dyn Fn(u64) + Send + Sync),
    ) -> Result<Option<Taking<'a>>, PortError> {
        let mut place = order.from.clone();
        place.server.log_bin = Some(base.to_owned());
        let label = session::label(target(&place)?);
        let refused = |why: String| answered(format!("read the relay logs on {label}: {why}"));
        let logs = self.list(&place, Mysqld::Any, patience).await?;
        let log = logs.first().ok_or_else(|| refused(format!("there are no files {base}.*")))?;
        let (chain, _) = index::reconcile(&log.lines, &log.files);
        let reader = self.reader(&place, (&log.dir, &[]), patience, told).await?;
        let wanted = &order.rescue.gtids;
        if let Some(ends) = wanted.ends() {
            let found = between(&reader, &chain, ends).await;
            let found = found.map_err(|fault| refused(fault.to_string()))?;
            return Ok(found.map(|selection| Taking {
                reader,
                chain,
                selection,
                is_of_places: true,
            }));
        }
        let selection = select(&reader, &chain, Wanted::Only(wanted)).await;
        let selection = selection.map_err(|fault| refused(fault.to_string()))?;
        // It applies them all the time, and throws away what it has applied.
        let is_whole = wanted.is_subset(&selection.gtids);
        Ok(is_whole.then_some(Taking { reader, chain, selection, is_of_places: false }))
    }
}

/// What relay logs hold between two places in the log of their source; `None`: they do not reach so far.
async fn between(
    reader: &Reader<'_>,
    chain: &Chain,
    ends: (LogPoint, LogPoint),
) -> Result<Option<Selection>, FileFault> {
    let point = |LogPoint { file, position }| SourcePoint { file, position };
    let (begin, end) = (point(ends.0), point(ends.1));
    let Found::At(from) = relay::find(reader, chain, &begin).await? else { return Ok(None) };
    let Found::At(to) = relay::find_behind(reader, chain, (&from, &begin), &end).await? else {
        return Ok(None);
    };
    chain.check_whole(from.file)?;
    match relay::is_between(reader, chain, &from).await? {
        true => relay::between(reader, chain, &from, Some(&to)).await.map(Some),
        false => Ok(None),
    }
}

/// The pieces with the formats in force there.
async fn located(
    reader: &Reader<'_>,
    there: &[LogFile],
    order: &RescueOrder,
) -> Result<(Chain, Selection), FileFault> {
    let mut chain = Chain::default();
    let mut numbers: BTreeMap<&str, usize> = BTreeMap::new();
    let mut selection = Selection::default();
    for piece in &order.rescue.pieces {
        let number = match numbers.get(piece.path.as_str()) {
            Some(number) => *number,
            None => {
                // What comes behind the last piece is of no interest now.
                let those = order.rescue.pieces.iter().filter(|other| other.path == piece.path);
                let end = those.map(|other| other.to).max().unwrap_or_default();
                let file = there.iter().find(|file| file.name == piece.path);
                let len = file.map_or(0, |file| file.len.min(end));
                let file = LogFile { name: piece.path.clone(), len };
                let format = head(reader, &file).await?.format;
                chain.files.push(file);
                selection.formats.push(format);
                numbers.insert(&piece.path, chain.files.len() - 1);
                chain.files.len() - 1
            }
        };
        let (begin, end) = (piece.from, piece.to);
        selection.spans.push(Span { file: number, format: number, begin, end });
    }
    if let Some(first) = order.rescue.pieces.first().filter(|_| must_choose(order)) {
        let lacks = order.rescue.gtids.minus(&order.executed);
        let wanted = Wanted::Only(&lacks);
        selection = select_from(reader, &chain, &first.path, first.from, wanted).await?;
    }
    Ok((chain, selection))
}
