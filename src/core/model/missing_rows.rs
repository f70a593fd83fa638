//! The doubt about a server: the recorded reasons why it may lack rows although it has their GTIDs.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use super::GtidSet;

/// The part of a server's doubt that formats before 23 have no field for.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct RowsDoubt {
    pub reasons: BTreeSet<MissingRows>,
    /// The reasons that a pass of `conclave verify` could not end. The leader begins no further pass for them.
    pub compared: BTreeSet<MissingRows>,
    /// The number of recorded applier errors. It tells a follower that the leader has recorded the error that it has seen.
    pub errors: u32,
    /// The last of them. It outlasts the doubt.
    pub last_error: ApplierError,
}

/// An applier's error after which a person may have skipped a transaction.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ApplierError {
    /// See [`super::Conditions::applier_failed_at`].
    pub logged_at: Option<u64>,
    /// The server's transactions at that time. Each skipped transaction is among them.
    pub received: GtidSet,
}

impl RowsDoubt {
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }
}

/// One such reason. A rebuild, a clean pass of `conclave verify`, or `conclave server accept` clears all of them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum MissingRows {
    /// The server has committed a part of a transaction under that transaction's GTID.
    HalfStatement,
    /// A failover has relaxed the server's flushing, and has not restored it.
    Unflushed,
    /// A rebuild hook has begun on the server, and has not succeeded.
    HalfRebuilt,
    /// The server has replicated with filters.
    Filtered,
    /// The server has had a setting with which its rows can differ from the primary's.
    InexactApplier,
    /// A person has reset or replaced the server's GTID history.
    HistoryReplaced,
    /// The server has skipped transactions that the primary has only in `gtid_purged`.
    Unlogged,
    /// `conclave verify` has found other rows than on the primary.
    OtherRows,
    /// The server has crashed while it did not flush its redo log at each commit, or during the recovery of a rewind.
    Crashed,
    /// The server's applier has stopped with an error. The usual repairs skip the transaction, or change rows by hand.
    Skipped,
    /// The server has had errant transactions that may change rows.
    ErrantRows,
    /// The server has had a `BLACKHOLE` table whose rows another server keeps.
    Blackhole,
    /// The server has lacked transactions that its primary had in no binlog.
    LeftBehind,
    /// The server's primary or relay has had a filter or a setting that keeps rows out of its binlog.
    Withheld,
    /// The server has got transactions from a replica whose binlog may have empty ones in their place.
    Relayed,
}

impl MissingRows {
    /// Every reason.
    pub const ALL: [Self; 15] = [
        Self::HalfStatement,
        Self::Unflushed,
        Self::HalfRebuilt,
        Self::Filtered,
        Self::InexactApplier,
        Self::HistoryReplaced,
        Self::Unlogged,
        Self::OtherRows,
        Self::Crashed,
        Self::Skipped,
        Self::ErrantRows,
        Self::Blackhole,
        Self::LeftBehind,
        Self::Withheld,
        Self::Relayed,
    ];

    /// Whether `conclave rejoin --discard-all` copies a server for this reason alone.
    pub fn needs_copy(self) -> bool {
        matches!(self, Self::HistoryReplaced | Self::Unlogged | Self::OtherRows | Self::Crashed)
    }

    /// The stable name in the status document.
    pub fn code(self) -> &'static str {
        match self {
            Self::HalfStatement => "half_statement",
            Self::Unflushed => "unflushed",
            Self::HalfRebuilt => "half_rebuilt",
            Self::Filtered => "filtered",
            Self::InexactApplier => "inexact_applier",
            Self::HistoryReplaced => "history_replaced",
            Self::Unlogged => "unlogged",
            Self::OtherRows => "other_rows",
            Self::Crashed => "crashed",
            Self::Skipped => "skipped",
            Self::ErrantRows => "errant_rows",
            Self::Blackhole => "blackhole",
            Self::LeftBehind => "left_behind",
            Self::Withheld => "withheld",
            Self::Relayed => "relayed",
        }
    }

    /// One clause about the server.
    pub fn sentence(self) -> &'static str {
        match self {
            Self::HalfStatement => {
                "it has kept half of a statement on a table that cannot roll back"
            }
            Self::Unflushed => "an earlier attempt could not flush its logs",
            Self::HalfRebuilt => "its rebuild hook has not finished, so it may lack rows",
            Self::HistoryReplaced => {
                "its GTID history was reset or replaced, so it may have GTIDs without their rows"
            }
            Self::Unlogged => "it lacks data that was loaded into a primary without the binary log",
            Self::OtherRows => "conclave verify has found that its rows differ",
            Self::Crashed => {
                "it has crashed with relaxed flushing or during a rewind, and may lack rows"
            }
            Self::Filtered => "it has replicated with filters",
            Self::InexactApplier => {
                "it has had a setting with which its rows can differ from the primary's"
            }
            Self::Skipped => "it may have skipped a transaction after an error of its applier",
            Self::ErrantRows => "errant transactions may have changed its rows",
            Self::Blackhole => "it has had a BLACKHOLE table whose rows another server keeps",
            Self::LeftBehind => "it has missed transactions that its primary had in no binlog",
            Self::Withheld => {
                "its source has had a filter or a setting that keeps rows out of the binlog"
            }
            Self::Relayed => "it has got transactions from a replica that may have skipped them",
        }
    }

    /// Whether `conclave undrain` clears this reason too.
    pub fn ends_with_drain(self) -> bool {
        matches!(self, Self::HalfStatement | Self::Unflushed)
    }
}
