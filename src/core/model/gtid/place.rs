//! Servers that give their transactions no GTIDs are compared by places in binary logs.
//!
//! All that a log holds before a place is one run of numbers from 1 on. So what one server has of
//! another one's log, and a third one lacks, comes out by the same arithmetic as with GTIDs:
//!
//! ```text
//!   UUID@binlog.000003:500                        everything before that place
//!   UUID@binlog.000003:300..binlog.000004:158     what is between two places
//! ```
//! A new primary has a log of its own, which the others follow from then on: a [`PositionMapping`] says where
//! the two logs meet.

use std::{collections::BTreeMap, fmt};

use serde::{Deserialize, Serialize};

use super::{GtidSet, Interval, Origin};
use crate::model::LogPoint;

/// Bits of an offset: 64 GB, more than a server puts into one file.
const OFFSET: u32 = 36;

/// File numbers are below this, so that all places fit.
const FILES: u64 = 1 << 26;

/// Where the log of a new primary goes on from that of the old one.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PositionMapping {
    /// What the new primary had executed when it took over.
    pub before: GtidSet,
    /// What its own log held then: the same transactions.
    pub after: GtidSet,
    /// It had executed nothing beyond `before`, so that whoever has that has all of `after`.
    pub is_exact: bool,
}

/// What is agreed about the binary logs of a cluster's servers, for those that do not tell all they have.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Logs {
    /// Where the logs of its primaries meet.
    pub mappings: Vec<PositionMapping>,
    /// Whose log is behind an address: a replica that was sent there does not know it before it connects.
    pub owners: BTreeMap<(String, u16), String>,
    /// How far each server's own log went, by identity: one that was made anew numbers its files anew, and the
    /// same places would mean something else.
    pub ends: BTreeMap<String, LogPoint>,
    /// Of MariaDB: what the primary had when it took over.
    pub history: GtidSet,
    /// See [`crate::state::ClusterState::accepted`].
    pub accepted: GtidSet,
    /// The primary's identity, once its own binary log is the one that replicas are compared with. It may have a
    /// source all the same: in a master-master pair, or by policy `keep_source`.
    pub head: Option<String>,
}

impl GtidSet {
    /// All that a server's log holds before that place; `None`: it is no place in a log file.
    pub fn before(uuid: &str, place: &LogPoint) -> Option<Self> {
        let (base, last) = number(place)?;
        let mut set = Self::empty();
        set.insert(
            Origin::Log { uuid: uuid.to_ascii_lowercase(), base },
            Interval { first: 1, last },
        );
        Some(set)
    }

    /// Whether it tells places in logs, and no transactions.
    pub fn is_of_places(&self) -> bool {
        self.origins.keys().any(|origin| matches!(origin, Origin::Log { .. }))
    }

    /// The place in that server's log before which all of it is in here; `None`: there is none, or
    /// that log has had two names.
    pub fn place_in(&self, uuid: &str) -> Option<LogPoint> {
        let (base, runs) = self.log_of(uuid)?;
        runs.first().filter(|run| run.first == 1).map(|run| point(base, run.last))
    }

    /// Where the first of what is in here of that server's log begins, and where the last ends.
    pub fn ends_in(&self, uuid: &str) -> Option<(LogPoint, LogPoint)> {
        let (base, runs) = self.log_of(uuid)?;
        Some((point(base, runs.first()?.first - 1), point(base, runs.last()?.last)))
    }

    /// The same of the only server's log that it tells of.
    pub fn ends(&self) -> Option<(LogPoint, LogPoint)> {
        let mut origins = self.origins.keys();
        match (origins.next()?, origins.next()) {
            (Origin::Log { uuid, .. }, None) => self.ends_in(uuid),
            (_, _) => None,
        }
    }

    fn log_of(&self, uuid: &str) -> Option<(&str, &[Interval])> {
        let mut logs = self.origins.iter().filter_map(|(origin, runs)| match origin {
            Origin::Log { uuid: of, base } => (of == uuid).then_some((base.as_str(), &runs[..])),
            Origin::Uuid { .. } | Origin::Domain { .. } => None,
        });
        let log = logs.next();
        log.filter(|_| logs.next().is_none())
    }

    /// The same, told by the logs of all who were primary, too.
    #[must_use]
    pub fn joined(&self, mappings: &[PositionMapping]) -> Self {
        let mut all = self.clone();
        // What one adds may be what the next one asks for.
        for mapping in mappings.iter().flat_map(|_| mappings) {
            if mapping.after.is_subset(&all) {
                all = all.union(&mapping.before);
            } else if mapping.is_exact && mapping.before.is_subset(&all) {
                all = all.union(&mapping.after);
            }
        }
        all
    }

    /// Bytes between its places, as far as that can be told: who goes beyond a file's end knows
    /// nothing of that file's length.
    pub(super) fn bytes(&self) -> String {
        let (mut bytes, mut is_least) = (0_u64, false);
        for run in self.origins.values().flatten() {
            let (from, to) = (run.first - 1, run.last);
            let is_one_file = from >> OFFSET == to >> OFFSET;
            is_least |= !is_one_file;
            bytes = bytes.saturating_add(if is_one_file { to - from } else { offset(to) });
        }
        format!("{}{bytes} bytes", if is_least { "more than " } else { "" })
    }
}

fn offset(number: u64) -> u64 {
    number & ((1 << OFFSET) - 1)
}

fn point(base: &str, number: u64) -> LogPoint {
    LogPoint { file: format!("{base}.{:06}", number >> OFFSET), position: offset(number) }
}

/// The base of a place's file, and the place as a number.
fn number(place: &LogPoint) -> Option<(String, u64)> {
    let (base, digits) = place.file.rsplit_once('.')?;
    let is_plain = |c: char| c.is_ascii_alphanumeric() || "-_.".contains(c);
    let is_name = !base.is_empty() && base.chars().all(is_plain) && !base.contains("..");
    let is_number = !digits.is_empty() && digits.bytes().all(|byte| byte.is_ascii_digit());
    let file: u64 = digits.parse().ok().filter(|_| is_name && is_number)?;
    let fits = file < FILES && place.position < 1 << OFFSET;
    let number = file << OFFSET | place.position;
    (fits && number > 0).then(|| (base.to_owned(), number))
}

/// Runs of numbers as places.
pub(super) struct Places<'a>(pub(super) &'a str, pub(super) &'a [Interval]);

impl fmt::Display for Places<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (at, run) in self.1.iter().enumerate() {
            let plus = if at == 0 { "" } else { "+" };
            let said = |number: u64| {
                let LogPoint { file, position } = point(self.0, number);
                format!("{file}:{position}")
            };
            match run.first {
                1 => write!(f, "{plus}{}", said(run.last))?,
                first => write!(f, "{plus}{}..{}", said(first - 1), said(run.last))?,
            }
        }
        Ok(())
    }
}

/// What [`Places`] prints, behind a uuid.
pub(super) fn parse(uuid: &str, text: &str) -> Option<(Origin, Vec<Interval>)> {
    let place = |text: &str| {
        let (file, position) = text.split_once(':')?;
        number(&LogPoint { file: file.into(), position: position.parse().ok()? })
    };
    let mut found: Option<String> = None;
    let mut runs = Vec::new();
    for part in text.split('+') {
        let (from, to) = match part.split_once("..") {
            Some((from, to)) => (Some(place(from)?), place(to)?),
            None => (None, place(part)?),
        };
        let is_same = |base: &String| *base == to.0;
        if !found.as_ref().is_none_or(is_same) || !from.iter().all(|from| is_same(&from.0)) {
            return None;
        }
        let first = from.map_or(1, |from| from.1 + 1);
        if first > to.1 {
            return None;
        }
        runs.push(Interval { first, last: to.1 });
        found = Some(to.0);
    }
    let uuid = uuid.to_ascii_lowercase();
    Some((Origin::Log { uuid: super::is_uuid(&uuid).then_some(uuid)?, base: found? }, runs))
}

#[cfg(test)]
mod tests {
    use super::*;

    const A: &str = "3e11fa47-71ca-11e1-9e33-c80aa9429562";
    const B: &str = "4e11fa47-71ca-11e1-9e33-c80aa9429562";

    fn at(file: &str, position: u64) -> LogPoint {
        LogPoint { file: file.into(), position }
    }

    fn before(uuid: &str, file: &str, position: u64) -> GtidSet {
        GtidSet::before(uuid, &at(file, position)).expect("it is a place")
    }

    #[test]
    fn what_is_between_two_places_is_told_as_such_and_read_again() {
        let (less, more) = (before(A, "binlog.000009", 300), before(A, "binlog.000010", 158));
        assert!(less.is_subset(&more) && !more.is_subset(&less) && less.is_of_places());
        let lacks = more.minus(&less);
        assert_eq!(lacks.to_string(), format!("{A}@binlog.000009:300..binlog.000010:158"));
        assert_eq!(lacks.ends_in(A), Some((at("binlog.000009", 300), at("binlog.000010", 158))));
        assert_eq!(lacks.ends(), lacks.ends_in(A));
        assert_eq!(lacks.union(&before(B, "binlog.000001", 158)).ends(), None);
        assert_eq!((lacks.place_in(A), lacks.place_in(B)), (None, None));
        assert_eq!(more.place_in(A), Some(at("binlog.000010", 158)));
        assert_eq!(lacks.counted(), "more than 158 bytes");
        assert_eq!(
            before(A, "b.000001", 500).minus(&before(A, "b.000001", 300)).amount(),
            "200 bytes"
        );
        let parts =
            less.union(&before(A, "binlog.000012", 9).minus(&before(A, "binlog.000012", 4)));
        let all = parts.union(&before(B, "a.b-c.1000000", 4)).union(&GtidSet::run(A, 1, 3));
        for set in [less, lacks, parts, all] {
            assert_eq!(set.to_string().parse(), Ok(set));
        }
    }

    #[test]
    fn texts_that_name_no_places_are_refused() {
        let texts =
            ["binlog:4", "binlog.1:", "binlog.x:4", "b.1:4..c.1:5", "b.1:9..b.1:4", "", "a..b.1:4"];
        for text in texts.map(|text| format!("{A}@{text}")).iter().chain([&"x@b.1:4".to_owned()]) {
            assert!(text.parse::<GtidSet>().is_err(), "{text}");
        }
        assert_eq!(GtidSet::before(A, &at("", 4)), None, "a server that has received nothing yet");
        assert_eq!(GtidSet::before(A, &at("two words.000001", 4)), None);
    }

    /// db1's log up to 300 is db2's up to 700, and db2's up to 900 is db3's up to 200.
    #[test]
    fn whoever_has_the_one_side_of_a_mapping_has_the_other() {
        let mapping = |before: GtidSet, after| PositionMapping { before, after, is_exact: true };
        let (a, b, c) = ("a.000001", "b.000001", "c.000001");
        let third = "5e11fa47-71ca-11e1-9e33-c80aa9429562";
        let mappings = [
            mapping(before(A, a, 300), before(B, b, 700)),
            mapping(before(B, b, 900), before(third, c, 200)),
        ];
        let of = |set: GtidSet| {
            let all = set.joined(&mappings);
            [A, B, third].map(|uuid| all.place_in(uuid).map(|place| place.position))
        };
        assert_eq!(of(before(A, a, 299)), [Some(299), None, None]);
        assert_eq!(of(before(A, a, 300)), [Some(300), Some(700), None]);
        assert_eq!(of(before(A, a, 350)), [Some(350), Some(700), None], "it has 50 bytes more");
        assert_eq!(of(before(B, b, 700)), [Some(300), Some(700), None]);
        assert_eq!(of(before(third, c, 500)), [Some(300), Some(900), Some(500)]);
        let vague = [PositionMapping { is_exact: false, ..mappings[0].clone() }];
        let all = before(A, a, 300).joined(&vague);
        assert_eq!(all.place_in(B), None, "db2 may have had more of db1's log");
        assert!(before(A, a, 300).is_subset(&before(B, b, 700).joined(&vague)));
    }
}
