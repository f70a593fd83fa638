//! How often a candidate flushes its logs while it applies a backlog.
//!
//! A server that loses power with `innodb_flush_log_at_trx_commit = 2` can count a GTID as executed whose rows are
//! gone. The managers must therefore notice a restart in that time. They set `sync_binlog` to [`Durability::MARK`]
//! first, record that, and only then relax the redo log. A restart removes the mark.

use serde::{Deserialize, Serialize};

/// The goal of [`super::StepKind::Durability`]. A candidate reaches the three goals in this order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Durability {
    /// `sync_binlog` has the mark. Once that is on record, the steps that apply transactions relax the redo log.
    Relaxed,
    /// Each commit flushes the redo log again, and both logs are on disk. `sync_binlog` still has the mark.
    Flushed,
    /// `sync_binlog` is 1 again.
    Full,
}

impl Durability {
    /// The value of `sync_binlog` during a catch-up. No operator is expected to choose it.
    pub const MARK: u32 = 1_000_000_007;
}

/// One change of how a server flushes its logs. None of them is persisted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LogSync {
    /// Sets `sync_binlog` to [`Durability::MARK`].
    DeferBinlog,
    /// Sets `innodb_flush_log_at_trx_commit` to 2.
    DeferRedoLog,
    /// Sets `innodb_flush_log_at_trx_commit` to 1, and flushes the redo log and the binary log.
    Flush,
    /// Sets `sync_binlog` to 1.
    Restore,
}

impl LogSync {
    /// The change in words, for the report of a step that failed.
    pub fn describe(self) -> &'static str {
        match self {
            Self::DeferBinlog => "relax sync_binlog",
            Self::DeferRedoLog => "relax innodb_flush_log_at_trx_commit",
            Self::Flush => "flush the redo log and the binary log",
            Self::Restore => "set sync_binlog back to 1",
        }
    }
}
