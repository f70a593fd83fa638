//! The statements that a story must not break, and the checks that need only the clients' answers and the rows.

use std::{collections::BTreeSet, fmt};

use crate::Write;

/// A statement that Conclave makes to its users.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Statement {
    /// If status said "protected", no acknowledged row is lost.
    NoLoss,
    /// If status said "protected", one server at most takes writes.
    OneWriter,
    /// If status said "protected", writes are back within the forecast time and a margin.
    InTime,
    /// The report's line on loss is true.
    TrueReport,
    /// After a single fault, the report denies a loss if the forecast named none.
    TrueForecast,
    /// The managers destroy no data: no only copy, and no row that a replica should keep.
    NothingDestroyed,
    /// If writes are not back, the printed remedies bring them back.
    WayOut,
    /// If the running hosts hold every acknowledged write and are enough for the mode, writes return. That takes at most one
    /// printed command, which accepts no loss.
    OneCommand,
    /// Obeying status loses no acknowledged write that a running host has, and stops no working writes. It ends in protection if
    /// enough hosts run.
    Obeying,
    /// If an event ends without a person, status has printed no command at any moment of it.
    NoCommand,
    /// The managers never stop a healthy primary's commits, and never prolong a pause.
    NoHarm,
    /// The simulator's invariants hold.
    Invariant,
}

/// A broken statement.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Violation {
    /// The statement.
    pub statement: Statement,
    /// What the judge saw.
    pub how: String,
}

impl fmt::Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?}: {}", self.statement, self.how)
    }
}

/// The writes that were sent to a server after a later primary had acknowledged one. `succession` has the primaries in order.
pub(crate) fn stray_writes<'a>(writes: &'a [Write], succession: &[&str]) -> Vec<&'a Write> {
    let mut by_sending: Vec<&Write> = writes.iter().collect();
    by_sending.sort_by_key(|it| it.sent);
    // The first answer of each primary.
    let mut began: Vec<Option<u64>> = vec![None; succession.len()];
    by_sending.retain(|write| {
        let newest = began.iter().rposition(|at| at.is_some_and(|at| at < write.sent)).unwrap_or(0);
        let own = (newest..succession.len()).find(|at| succession[*at] == write.server);
        if let Some(own) = own {
            began[own] = Some(began[own].map_or(write.answered, |at| at.min(write.answered)));
        }
        own.is_none()
    });
    by_sending
}

/// The longest time without an answer in the window, in milliseconds.
pub(crate) fn longest_gap(writes: &[Write], (from, to): (u64, u64)) -> u64 {
    let answers = writes.iter().map(|it| it.answered).filter(|at| (from..to).contains(at));
    let times: BTreeSet<u64> = answers.chain([from, to]).collect();
    times.iter().zip(times.iter().skip(1)).map(|(a, b)| (b - a) / 1000).max().unwrap_or(0)
}

/// `3 row(s), such as 17`; `None`: there is none.
pub(crate) fn some_rows(rows: impl IntoIterator<Item = u64>) -> Option<String> {
    let mut rows = rows.into_iter();
    let first = rows.next()?;
    Some(format!("{} row(s), such as {first}", 1 + rows.count()))
}
