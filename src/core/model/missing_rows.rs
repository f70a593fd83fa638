//! The recorded reasons why a server may lack rows although it has their GTIDs.

/// One such reason. A rebuild, a clean pass of `conclave verify`, or `conclave server accept` clears all of them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[doc(hidden)]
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
}

impl MissingRows {
    /// Every reason.
    pub const ALL: [Self; 9] = [
        Self::HalfStatement,
        Self::Unflushed,
        Self::HalfRebuilt,
        Self::Filtered,
        Self::InexactApplier,
        Self::HistoryReplaced,
        Self::Unlogged,
        Self::OtherRows,
        Self::Crashed,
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
        }
    }

    /// Whether `conclave undrain` clears this reason too.
    pub fn ends_with_drain(self) -> bool {
        matches!(self, Self::HalfStatement | Self::Unflushed)
    }
}
