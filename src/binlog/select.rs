//! Which bytes of which files hold the transactions that are wanted?
//!
//! Files say what all files before them hold. So the newest are looked at first, by their heads
//! alone, back to the one before which nothing wanted can be; from there on transactions are read.

use std::collections::BTreeMap;

use conclave_core::model::{GtidSet, Rescue};

use super::{
    chain::{Chain, Files, Head, Previous, Scan, advance, head, read_head},
    fault::{Fault, FileFault},
    format::Format,
    gtid::Gtid,
    mariadb::{MariaGtid, MariaPosition},
    transaction::{Span, Tracker, Transaction, join},
    walk::{Body, Ending, FIRST},
};

/// What is wanted.
#[derive(Clone, Copy, Debug)]
pub enum Wanted<'a> {
    /// All.
    All,
    /// These.
    Only(&'a GtidSet),
    /// All but these; nameless ones, too. Of MariaDB's also all but what is before one of these in its domain:
    /// numbers only rise there, and whoever has one has followed the log up to it.
    Beyond(&'a GtidSet),
    /// All of MariaDB's that are further than this.
    MariaBeyond(&'a MariaPosition),
}

/// The end of a transaction behind which a long log may be cut: see [`Rescue::PART`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Mark {
    /// Number of the file.
    pub file: usize,
    /// Offset in it.
    pub end: u64,
    /// What was found since the last mark.
    pub gtids: GtidSet,
    /// Bytes of that.
    pub bytes: u64,
}

/// What was found.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Selection {
    /// Where it is, in the order of the files.
    pub spans: Vec<Span>,
    /// The spans' formats.
    pub formats: Vec<Format>,
    /// How many transactions.
    pub transactions: u64,
    /// Those of them that have a GTID.
    pub gtids: GtidSet,
    /// Where the spans may be cut, in their order.
    pub marks: Vec<Mark>,
    /// Bytes behind the last mark.
    pub behind: u64,
    /// Temporary tables are in it, which end with the channel that made them: it has no marks.
    pub has_temporary: bool,
    /// Number of the file from which on the chain was read.
    pub from: usize,
    /// Files whose end is no whole event, with the offset and why: number in the chain. One that is
    /// not the newest lacks nothing that was committed if its server has started again since.
    pub torn: Vec<(usize, u64, String)>,
    /// The transaction that has begun and not ended: it is not part of the spans.
    pub unfinished: Option<(Gtid, Span)>,
}

impl Selection {
    /// Bytes of all spans.
    pub fn bytes(&self) -> u64 {
        self.spans.iter().map(|span| span.end - span.begin).sum()
    }

    /// Adds a transaction that a scan found.
    pub fn add(&mut self, found: Transaction) {
        self.transactions += 1;
        match found.gtid {
            Gtid::MySql { origin, number } => self.gtids.insert_one(origin, number),
            Gtid::MariaDb(gtid) => self.gtids.insert_one(gtid.origin(), gtid.number),
            Gtid::Anonymous => {}
        }
        for span in found.spans {
            self.behind += span.end - span.begin;
            join(&mut self.spans, span);
        }
        self.has_temporary |= found.is_thread_specific;
        if self.has_temporary {
            self.marks.clear();
            return;
        }
        let before: u64 = self.marks.iter().map(|mark| mark.bytes).sum();
        if self.behind >= Rescue::part_after(before)
            && let Some(Span { file, end, .. }) = self.spans.last().copied()
        {
            let (gtids, bytes) = (self.unmarked(), std::mem::take(&mut self.behind));
            self.marks.push(Mark { file, end, gtids, bytes });
        }
    }

    /// What was found behind the last mark.
    pub fn unmarked(&self) -> GtidSet {
        self.marks.iter().fold(self.gtids.clone(), |left, mark| left.minus(&mark.gtids))
    }

    /// The last ones of MariaDB's.
    pub fn position(&self) -> MariaPosition {
        MariaPosition::from(&self.gtids)
    }

    /// Adds what only the scan itself knows, once it is over.
    #[must_use]
    pub fn of<F: Files>(self, scan: &Scan<'_, F>) -> Self {
        let torn = scan.endings().iter().filter_map(|(file, ending)| match ending {
            Ending::Clean => None,
            Ending::Torn { at, why } => Some((*file, *at, why.clone())),
        });
        Self {
            formats: scan.formats().to_vec(),
            unfinished: scan.unfinished().map(|(gtid, span)| (gtid.clone(), span)),
            torn: torn.collect(),
            ..self
        }
    }
}

/// Takes what is wanted from what goes by.
struct Choice<'a> {
    wanted: Wanted<'a>,
    chosen: Selection,
    /// Of MariaDB's, by domain: what is wanted unless something known comes behind it.
    domains: BTreeMap<u32, Selection>,
}

impl<'a> Choice<'a> {
    fn new(wanted: Wanted<'a>, from: usize) -> Self {
        let chosen = Selection { from, ..Selection::default() };
        Self { wanted, chosen, domains: BTreeMap::new() }
    }

    fn take(&mut self, found: Transaction) {
        match (self.wanted, &found.gtid) {
            (Wanted::Beyond(set), Gtid::MariaDb(gtid)) => {
                match set.contains(&gtid.origin(), gtid.number) {
                    true => drop(self.domains.remove(&gtid.domain)),
                    false => self.domains.entry(gtid.domain).or_default().add(found),
                }
            }
            (wanted, gtid) if wanted.has(gtid) => self.chosen.add(found),
            (_, _) => {}
        }
    }

    async fn all<F: Files>(mut self, mut scan: Scan<'_, F>) -> Result<Selection, FileFault> {
        while let Some(found) = scan.next().await? {
            self.take(found);
        }
        // Among those of several domains a mark of one means nothing.
        if self.domains.len() == 1 && self.chosen.spans.is_empty() {
            let only = self.domains.into_values().next().unwrap_or_default();
            return Ok(Selection { from: self.chosen.from, ..only }.of(&scan));
        }
        let mut spans = std::mem::take(&mut self.chosen.spans);
        for part in self.domains.into_values() {
            self.chosen.transactions += part.transactions;
            self.chosen.gtids = self.chosen.gtids.union(&part.gtids);
            spans.extend(part.spans);
        }
        spans.sort_by_key(|span| (span.file, span.begin));
        spans.into_iter().for_each(|span| join(&mut self.chosen.spans, span));
        Ok(self.chosen.of(&scan))
    }
}

impl Wanted<'_> {
    fn has(&self, gtid: &Gtid) -> bool {
        match (self, gtid) {
            (Self::All, _) => true,
            (Self::Only(set), Gtid::MySql { origin, number }) => set.contains(origin, *number),
            (Self::Only(set), Gtid::MariaDb(gtid)) => set.contains(&gtid.origin(), gtid.number),
            (Self::Only(_), Gtid::Anonymous) => false,
            (Self::Beyond(set), Gtid::MySql { origin, number }) => !set.contains(origin, *number),
            (Self::Beyond(set), Gtid::MariaDb(gtid)) => !set.contains(&gtid.origin(), gtid.number),
            (Self::Beyond(_), Gtid::Anonymous) => true,
            (Self::MariaBeyond(position), Gtid::MariaDb(gtid)) => !position.is_past(gtid),
            (Self::MariaBeyond(_), Gtid::MySql { .. } | Gtid::Anonymous) => true,
        }
    }

    /// Whether a file holds nothing of it, as the next one's head tells. Relay logs are not passed
    /// over: a transaction may begin in one and end in the next.
    fn passes_over(&self, this: &Head, next: &Head) -> bool {
        let (Previous::MySql(before), Previous::MySql(after)) = (&this.previous, &next.previous)
        else {
            return false;
        };
        let held = after.minus(before);
        let has_any = match self {
            Self::Only(set) => !held.common(set).is_empty(),
            // Nameless ones may be among them.
            Self::All | Self::Beyond(_) | Self::MariaBeyond(_) => true,
        };
        !this.is_relay && !has_any
    }

    /// Whether files before one with such a head may hold some of it.
    fn may_be_before(&self, previous: &Previous) -> bool {
        match (self, previous) {
            (Self::Only(set), Previous::MySql(before)) => !before.common(set).is_empty(),
            (Self::Beyond(set), Previous::MySql(before)) => !before.is_subset(set),
            (Self::Only(set), Previous::MariaDb(list)) => list
                .iter()
                .any(|gtid| !GtidSet::up_to(gtid.origin(), gtid.number).common(set).is_empty()),
            (Self::Beyond(set), Previous::MariaDb(list)) => lacks(set, list).next().is_some(),
            (Self::MariaBeyond(position), Previous::MariaDb(list)) => {
                list.iter().any(|gtid| !position.is_past(gtid))
            }
            (Self::All, _)
            | (Self::Only(_) | Self::Beyond(_), Previous::Unsaid)
            | (Self::MariaBeyond(_), Previous::Unsaid | Previous::MySql(_)) => true,
        }
    }
}

/// Of the last ones of each domain and server those that a set lacks, but for domains whose very last one is
/// in it.
pub fn lacks<'a>(
    set: &'a GtidSet,
    list: &'a [MariaGtid],
) -> impl Iterator<Item = &'a MariaGtid> + 'a {
    let has = |gtid: &MariaGtid| set.contains(&gtid.origin(), gtid.number);
    let newest = |domain: u32| {
        let those = list.iter().filter(move |gtid| gtid.domain == domain);
        those.max_by_key(|gtid| gtid.number)
    };
    list.iter().filter(move |gtid| !has(gtid) && !newest(gtid.domain).is_some_and(has))
}

/// Finds transactions.
///
/// # Errors
/// A file that has to be read is no log, is encrypted, or cannot be read.
pub async fn select<F: Files>(
    files: &F,
    chain: &Chain,
    wanted: Wanted<'_>,
) -> Result<Selection, FileFault> {
    let mut first = chain.files.len();
    // What stands at the beginning of the files from `first` on, the newest first.
    let mut heads: Vec<Head> = Vec::new();
    while first > 0 {
        first -= 1;
        let head = head(files, &chain.files[first]).await?;
        let is_enough = !wanted.may_be_before(&head.previous);
        heads.push(head);
        if is_enough {
            break;
        }
    }
    let passed = heads
        .windows(2)
        .enumerate()
        .filter(|(_, pair)| matches!(pair, [next, this] if wanted.passes_over(this, next)))
        .map(|(i, _)| chain.files.len() - 2 - i)
        .collect();
    let scan = Scan::new(files, chain, first).passing_over(passed);
    Choice::new(wanted, first).all(scan).await
}

/// Everything of a server's binary logs from a position on, across rotations.
///
/// # Errors
/// As [`select`], or there is no such file, no event begins there, or it is within a transaction.
pub async fn from_position<F: Files>(
    files: &F,
    chain: &Chain,
    file: &str,
    position: u64,
) -> Result<Selection, FileFault> {
    select_from(files, chain, file, position, Wanted::All).await
}

/// What is wanted of that. Where a replica says how far it has received, only what is behind that
/// has to be looked at, however large the file is.
///
/// # Errors
/// As [`from_position`].
pub async fn select_from<F: Files>(
    files: &F,
    chain: &Chain,
    file: &str,
    position: u64,
    wanted: Wanted<'_>,
) -> Result<Selection, FileFault> {
    let number = chain.index_of(file)?;
    if position > FIRST {
        check_boundary(files, chain, number, position).await?;
    }
    Choice::new(wanted, number).all(Scan::from(files, chain, number, position)).await
}

/// Sees that a transaction may begin at a position.
async fn check_boundary<F: Files>(
    files: &F,
    chain: &Chain,
    number: usize,
    position: u64,
) -> Result<(), FileFault> {
    let file = &chain.files[number];
    let (head, mut walk) = read_head(files, file).await?;
    let no_event = || Fault::NoEventAt { position, len: file.len }.of(&file.name);
    if position == file.len || position == head.end {
        return Ok(());
    }
    if position > file.len {
        return Err(no_event());
    }
    let first = walk.at();
    walk.skip_to(position);
    let event = match advance(files, &file.name, &mut walk).await? {
        Ok(event) if [0, event.end() as u32].contains(&event.header.end) => event,
        Ok(_) | Err(_) => return Err(no_event()),
    };
    if event.kind().is_between() {
        return Ok(());
    }
    // Without GTIDs only what is before can tell.
    walk.skip_to(first);
    let mut tracker = Tracker::default();
    while walk.at() < position {
        let Ok(event) = advance(files, &file.name, &mut walk).await? else { break };
        let span = Span { file: number, format: 0, begin: event.at, end: event.end() };
        tracker.take(&event, span, false);
        if matches!(event.body, Body::Format(_)) {
            break;
        }
    }
    if walk.at() != position {
        return Err(no_event());
    }
    match tracker.unfinished() {
        Some((_, span)) => {
            Err(Fault::WithinTransaction { position, begin: span.begin }.of(&file.name))
        }
        None => Ok(()),
    }
}
