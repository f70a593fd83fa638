//! Servers that give their transactions no GTIDs (`gtid_mode = OFF`): what is where in their binary
//! logs, and how far a replica has come with its source's.
//!
//! ```text
//!   binlog.000001  158 |trx|trx|trx| 458    mysqld ended     binlog.000002  158 |trx| ...
//! ```
//! The model knows each transaction all the same, so that it sees what no such server does: one that is
//! executed twice, and one that is left out ([`crate::invariant`]).

use std::collections::VecDeque;

use conclave_core::model::{Applier, GtidSet, LogPoint, ServerFacts};

use crate::{
    gtids::Gtids,
    server::{Link, Server, Trx},
};

/// Where the first transaction of a file begins.
const HEAD: u64 = 158;

/// Bytes of each.
const LENGTH: u64 = 100;

/// Executed events whose relay logs are still there. [`relay_log_purge` spares the newest file.]
const KEPT: usize = 40;

/// A transaction in a log, or the end of one of its files.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LogEvent {
    /// `None`: it says that the log goes on in the next file.
    pub trx: Option<Trx>,
    /// Where it begins; nowhere in a world with GTIDs.
    pub from: LogPoint,
    /// Where it ends.
    pub to: LogPoint,
}

impl From<Trx> for LogEvent {
    fn from(trx: Trx) -> Self {
        Self { trx: Some(trx), ..Self::default() }
    }
}

/// How far a replica has come with its source's log.
#[derive(Debug)]
pub struct Track {
    /// All that is before it is received.
    pub read_to: LogPoint,
    /// So is the beginning of what comes next.
    pub has_half: bool,
    /// All that is before it is executed.
    pub applied_to: LogPoint,
    /// What is told of that: with several workers it lags behind, and after a crash, too (measured).
    pub shown: LogPoint,
    /// Received and not executed.
    pub queue: VecDeque<LogEvent>,
    /// Executed, and still in its relay logs.
    kept: VecDeque<LogEvent>,
    /// The applier stops there (`START REPLICA UNTIL`).
    pub until: Option<LogPoint>,
}

impl Track {
    /// At that place, with nothing received.
    pub fn new(at: LogPoint) -> Self {
        Self {
            read_to: at.clone(),
            has_half: false,
            applied_to: at.clone(),
            shown: at,
            queue: VecDeque::new(),
            kept: VecDeque::new(),
            until: None,
        }
    }

    /// Into the relay log.
    pub fn receive(&mut self, event: LogEvent) {
        (self.read_to, self.has_half) = (event.to.clone(), false);
        self.queue.push_back(event);
    }

    /// The next event to execute; `None`: there is none, or it may go no further.
    fn next(&mut self) -> Option<LogEvent> {
        let event = self.queue.pop_front()?;
        self.applied_to = event.to.clone();
        if self.queue.is_empty() || self.applied_to.position.is_multiple_of(4) {
            self.shown = self.applied_to.clone();
        }
        self.kept.push_back(event.clone());
        self.kept.drain(..self.kept.len().saturating_sub(KEPT));
        Some(event)
    }

    /// There is something to execute, or the end is reached that it was told.
    pub fn has_work(&self) -> bool {
        !self.queue.is_empty() || self.is_at_its_end()
    }

    fn is_at_its_end(&self) -> bool {
        self.until.as_ref().is_some_and(|until| !until.is_beyond(&self.applied_to))
    }

    /// `relay_log_recovery`: what was received and not executed is fetched again.
    pub fn forget(&mut self) {
        *self = Self::new(self.applied_to.clone());
    }

    /// What its relay logs hold between two places; `None`: they do not reach so far.
    pub fn between(&self, from: &LogPoint, to: &LogPoint) -> Option<Vec<LogEvent>> {
        let all: Vec<&LogEvent> = self.kept.iter().chain(&self.queue).collect();
        let begin = all.iter().position(|event| event.from == *from)?;
        let end = all.iter().rposition(|event| event.to == *to)?;
        let part = all.get(begin..=end)?;
        Some(
            part.iter().filter(|event| event.trx.is_some()).map(|event| (*event).clone()).collect(),
        )
    }
}

impl Server {
    /// Where the files of its log begin.
    fn files(&self) -> impl Iterator<Item = usize> {
        std::iter::once(0).chain(self.ends.iter().map(|(at, _)| *at))
    }

    /// The number of a place's file, and how many transactions are before it; `None`: it is none.
    pub fn find(&self, place: &LogPoint) -> Option<(usize, usize)> {
        let number = place.file_number()? as usize;
        let number = number.checked_sub(self.older_files).filter(|it| *it > 1 || !self.is_copy)?;
        let begin = self.files().nth(number.checked_sub(1)?)?;
        let offset = place.position.checked_sub(HEAD)?;
        let index = begin + (offset / LENGTH) as usize;
        let end = self.files().nth(number).unwrap_or(self.binlog.len());
        (offset.is_multiple_of(LENGTH) && index <= end).then_some((number, index))
    }

    fn place(&self, number: usize, index: usize) -> LogPoint {
        let begin = self.files().nth(number - 1).unwrap_or_default();
        let position = HEAD + (index - begin) as u64 * LENGTH;
        let number = number + self.older_files;
        LogPoint { file: format!("binlog.{number:06}"), position }
    }

    /// Where its next transaction will be. (`SHOW BINARY LOG STATUS`)
    pub fn log_end(&self) -> LogPoint {
        self.place(self.files().count(), self.binlog.len())
    }

    /// What is in its log at that place; `None`: nothing yet.
    ///
    /// # Errors
    /// There is no such place.
    pub fn event_at(&self, from: &LogPoint) -> Result<Option<LogEvent>, &'static str> {
        let why = "error 1236: could not find next log: there is no such place";
        let (number, index) = self.find(from).ok_or(why)?;
        let next = self.files().nth(number);
        let (trx, to) = match next {
            Some(end) if end == index => (None, self.place(number + 1, index)),
            None if self.binlog.len() == index => return Ok(None),
            Some(_) | None => (Some(self.binlog[index]), self.place(number, index + 1)),
        };
        Ok(Some(LogEvent { trx, from: from.clone(), to }))
    }

    /// [RESET BINARY LOGS AND GTIDS TO: the next file has that number.]
    pub fn renumber(&mut self, to: usize) {
        self.ends = vec![(self.binlog.len(), true)];
        (self.older_files, self.is_copy) = (to.saturating_sub(2), true);
    }

    /// Where its last transaction ends.
    pub fn last_end(&self) -> Option<LogPoint> {
        let begins: Vec<usize> = self.files().collect();
        let number = begins.iter().rposition(|begin| *begin < self.binlog.len())?;
        Some(self.place(number + 1, self.binlog.len()))
    }

    /// All transactions between two places.
    pub fn events(&self, from: &LogPoint, to: &LogPoint) -> Option<Vec<LogEvent>> {
        let (end, mut at, mut out) = (self.find(to)?.1, from.clone(), Vec::new());
        while self.find(&at)?.1 < end {
            let event = self.event_at(&at).ok()??;
            at = event.to.clone();
            out.extend(event.trx.is_some().then_some(event));
        }
        Some(out)
    }

    /// What another server lacks of its log, up to where that set of places goes.
    pub fn missing_before(&self, places: &GtidSet, other: &Server) -> GtidSet {
        let end = places.place_in(&self.uuid).and_then(|place| self.find(&place));
        let before = self.binlog[..end.map_or(0, |(_, index)| index)].iter();
        let mut missing = Gtids::default();
        before.filter(|trx| !other.executed.has(**trx)).for_each(|trx| missing.add(*trx));
        missing.set(&other.uuids)
    }

    /// Executes the next event of its relay log; what it has executed already would break it, and is
    /// remembered.
    pub(crate) fn follow_track(&mut self) {
        let Some(track) = self.link.as_mut().and_then(|link| link.track.as_mut()) else { return };
        let next = if track.is_at_its_end() { None } else { track.next() };
        if track.is_at_its_end() {
            self.link.iter_mut().for_each(Link::stop_applier);
        }
        if let Some(trx) = next.and_then(|event| event.trx) {
            self.execute_anew(trx);
        }
        self.changed();
    }

    /// Nobody here knows that it has it already.
    pub(crate) fn execute_anew(&mut self, trx: Trx) {
        if self.executed.has(trx) {
            self.twice.push(trx);
        }
        self.apply(trx);
    }

    /// Puts places where others have GTIDs, as the product's adapter does.
    pub(crate) fn tell_places(&self, facts: &mut ServerFacts) {
        let before = |uuid: &str, at: &LogPoint| match uuid {
            "" => GtidSet::empty(),
            uuid => GtidSet::before(uuid, at).unwrap_or_default(),
        };
        (facts.gtid_mode, facts.purged) = (false, GtidSet::empty());
        facts.log_end = Some(self.log_end());
        let track = self.link.as_ref().and_then(|link| link.track.as_ref());
        let (Some(replica), Some(track)) = (&mut facts.replica, track) else {
            facts.executed = before(&self.uuid, &self.log_end());
            return;
        };
        let rescue = self.rescue.as_ref().map(|channel| (&channel.applier, channel.is_through()));
        let both = [Some((&replica.applier, track.queue.is_empty())), rescue];
        let mut running =
            both.into_iter().flatten().filter(|(applier, _)| **applier == Applier::On).peekable();
        let is_through = running.peek().is_some() && running.all(|(_, is_through)| is_through);
        replica.retrieved = GtidSet::empty();
        replica.auto_position = false;
        (replica.read_to, replica.applied_to) = (track.read_to.clone(), track.shown.clone());
        if track.has_half {
            replica.read_to.position += LENGTH / 2;
        }
        replica.is_untold = replica.applied_to != replica.read_to && !is_through;
        facts.executed = before(&replica.source_uuid, &track.shown);
        if let Some(channel) = &self.rescue {
            facts.rescued_to = Some(channel.shown.clone());
            facts.executed = facts.executed.union(&before(&replica.source_uuid, &channel.shown));
            let is_done = channel.applier == Applier::On && is_through;
            facts.rescue = Some(if is_done { Applier::Off } else { channel.applier.clone() });
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(file: u64, position: u64) -> LogPoint {
        LogPoint { file: format!("binlog.{file:06}"), position }
    }

    /// Two transactions, a crash, one more.
    fn server() -> Server {
        let uuid = "00000000-0000-0000-0000-000000000001".to_owned();
        let mut server = Server::new(0, vec![uuid], ("db1".into(), 3306));
        server.commit(None);
        server.commit(None);
        server.crash();
        server.start(0);
        server.commit(None);
        server
    }

    #[test]
    fn log_is_read_over_the_end_of_a_file() {
        let server = server();
        let (mut place, mut seen) = (at(1, 158), Vec::new());
        while let Some(event) = server.event_at(&place).unwrap() {
            seen.push((event.trx.map(|trx| trx.number), event.to.clone()));
            place = event.to;
        }
        let wanted = [
            (Some(1), at(1, 258)),
            (Some(2), at(1, 358)),
            (None, at(2, 158)),
            (Some(3), at(2, 258)),
        ];
        assert_eq!(seen, wanted);
        assert_eq!((server.log_end(), server.last_end()), (place, Some(at(2, 258))));
        assert_eq!(server.events(&at(1, 258), &at(2, 258)).map(|all| all.len()), Some(2));
        for nowhere in [at(3, 158), at(1, 458), at(1, 200), at(0, 158)] {
            assert_eq!(server.find(&nowhere), None, "{nowhere:?}");
        }
    }

    #[test]
    fn relay_logs_are_read_between_two_places_as_long_as_they_are_there() {
        let server = server();
        let mut track = Track::new(at(1, 158));
        while let Some(event) = server.event_at(&track.read_to).unwrap() {
            track.receive(event);
        }
        while track.next().is_some() {}
        let count = |from, to| track.between(&from, &to).map(|all| all.len());
        assert_eq!(count(at(1, 258), at(2, 258)), Some(2));
        assert_eq!(count(at(1, 358), at(2, 158)), Some(0), "only the end of a file");
        assert_eq!(count(at(1, 258), at(2, 358)), None);
    }
}
