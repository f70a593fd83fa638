//! The rewind of a crashed primary: its unacknowledged commits are cut from its binlog before mysqld starts, and crash
//! recovery rolls them back (docs/internals/rewind.md).

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use super::{Epoch, GtidSet, LogPoint, Micros, Saved, ServerName, StepKind};

/// The beginning of the line with which a host reports that mysqld has given its start up. The first error of that start follows.
pub const NO_START: &str = "mysqld does not start: ";

/// The facts about a failover that the way back of its old primary needs. They outlast the history of failovers.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Succession {
    /// The failover.
    pub epoch: Epoch,
    /// Its beginning, in milliseconds since 1970.
    pub wall_ms: u64,
    /// The transactions of the stopped ackers, and of the new primary at its promotion.
    pub received: GtidSet,
    /// The acknowledgements that a commit needed.
    pub acks: u32,
    /// The stopped replicas and sealed witnesses that had no further transaction.  No rule reads it, but the stored records have it.
    pub level: BTreeSet<ServerName>,
    /// A position in the old primary's binlog that a replica had executed.
    pub up_to: Option<LogPoint>,
    /// A digest of the new primary's table names. Only a manager of 0.2.3 writes and reads it.
    pub tables: Option<String>,
}

/// The end of a binlog file that holds only unacknowledged commits.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Tail {
    /// Those commits.
    pub gtids: GtidSet,
    /// The full path of the file.
    pub file: String,
    /// The offset of the first commit.
    pub at: u64,
    /// The length of the file.
    pub len: u64,
}

/// Why a server starts without a cut.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Miss {
    /// The new primary has every whole transaction of the binlog.
    NothingToCut,
    Started,
    ShutDown,
    /// The error log shows a semi-sync timeout.
    TimedOut,
    /// Crash recovery may not undo a transaction completely, or another server has numbered it.
    NotPlain,
    /// The transactions are not the end of the binlog of the process that was the primary.
    NotAtEnd,
    /// A command on the host has failed with this error.
    Failed(String),
}

/// The state of a server's rewind.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "state", rename_all = "snake_case")]
pub enum Rewind {
    /// No log shows a release of the tail, and the tail is saved.
    Prepared {
        tail: Tail,
        saved: Saved,
    },
    /// The tail is cut from the binlog.
    Cut {
        tail: Tail,
        saved: Saved,
    },
    /// The tail was cut, and InnoDB has kept some of its transactions, because they were committed.
    Kept {
        tail: Tail,
        saved: Saved,
    },
    Missed {
        why: Miss,
    },
}

/// The steps of a rewind, in their order.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "task", rename_all = "snake_case")]
pub enum RewindTask {
    /// After a crash, the primary's unit waits for the managers before it starts mysqld.
    DelayStart {
        /// `log_bin_basename`.
        log_bin: String,
    },
    /// The new primary's tables are listed, and the succession of `server` is recorded.
    NoteSuccession { server: ServerName, succession: Box<Succession> },
    /// The unit is held, and the tail of the binlog is found, proved and saved. The server's files do not change.
    Prepare { received: GtidSet, up_to: Option<LogPoint> },
    /// The server's files have its next identity, and the binlog ends before the tail.
    Cut { tail: Tail, saved: Saved },
    /// The server's files have this identity. A running mysqld reads it at its next start.
    RenewIdentity { uuid: String },
}

impl StepKind {
    /// Whether the step runs MariaDB's truncating crash recovery. An interrupted one can leave GTIDs without their rows.
    pub(crate) fn truncates_by_recovery(&self) -> bool {
        matches!(self, Self::Rewind { task: RewindTask::Cut { tail, .. } } if !tail.gtids.is_exact())
    }
}

/// A replaced primary that has not rejoined, and whose data no copy has replaced.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct OpenTail {
    /// The last attempt that has revoked it.
    pub epoch: Epoch,
    /// Its identity then.
    pub uuid: String,
    /// That attempt saw its commits wait until its mysqld ended. The field outlasts a correction of the attempt.
    #[serde(default, skip_serializing_if = "super::is_no")]
    pub has_ended_waiting: bool,
}

/// A member's record of its way back.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct WayBack {
    /// [`RewindTask::DelayStart`] has succeeded, and no step has ended that delay since.
    #[serde(default, skip_serializing_if = "super::is_no")]
    pub delays_start: bool,
    /// The failover that has replaced the server, until the server is a member again.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub succession: Option<Box<Succession>>,
    /// The failover whose line on loss the server's return corrects.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tail: Option<OpenTail>,
    /// The last rewind. It stays for the report until the server is a primary again.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rewind: Option<Rewind>,
    /// MariaDB's truncating recovery has begun, and no step has seen its end. A failover cancels that step, but not the recovery.
    #[serde(default, skip_serializing_if = "super::is_no")]
    pub is_recovering: bool,
    /// The managers have replaced the server's data since it was the primary.
    #[serde(default, skip_serializing_if = "super::is_no")]
    pub was_copied: bool,
    /// A rebuild has begun, and has not ended. After its restart, the copy still has the donor's replication channel.
    #[serde(default, skip_serializing_if = "super::is_no")]
    pub is_copying: bool,
    /// The server has followed a primary since its rewind.
    #[serde(default, skip_serializing_if = "super::is_no")]
    pub has_rejoined: bool,
    /// A person has replaced the server as the primary. No earlier failover says anything about its last commits.
    #[serde(default, skip_serializing_if = "super::is_no")]
    pub was_replaced_by_hand: bool,
    /// The server was a replica in good standing when its last quarantine began.
    #[serde(default, skip_serializing_if = "super::is_no")]
    pub was_replica: bool,
    /// The server's host has lost power while `sync_binlog` was not 1. That explains missing GTIDs of its own.
    #[serde(default, skip_serializing_if = "super::is_no")]
    pub may_lack_binlog: bool,
    /// An operator's request has taken the server out of service for a copy, and no copy has ended since.
    #[serde(default, skip_serializing_if = "super::is_no")]
    pub awaits_copy: bool,
    /// The server was out of service when the archive of attempts began, and has followed no primary since.
    #[serde(default, skip_serializing_if = "super::is_no")]
    pub may_have_left_unrecorded: bool,
    /// The record is from before a restore or a take-over. The server may have been the primary since then.
    #[serde(default, skip_serializing_if = "super::is_no")]
    pub is_inherited: bool,
    /// A doubt after a crash rests on such a record, so the managers compare the server and do not copy it.
    #[serde(default, skip_serializing_if = "super::is_no")]
    pub has_inherited_doubt: bool,
}

impl WayBack {
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }
}

impl Miss {
    /// A clause about the server.
    pub fn sentence(&self) -> String {
        match self {
            Self::NothingToCut => "the new primary has every transaction of its binary log",
            Self::Started => "its mysqld had started first",
            Self::ShutDown => "a shutdown of its mysqld had begun, which returns OK to waiting commits",
            Self::TimedOut => "its error log shows a semi-sync timeout, which returns OK to waiting commits",
            Self::NotPlain => "one of its last transactions cannot be cut: an XA transaction, a statement such as CREATE DATABASE, on MariaDB any statement that is not in row format, or another server's",
            Self::NotAtEnd => "its last transactions are not at the end of the binary log that it wrote as the primary",
            Self::Failed(why) => why,
        }
        .into()
    }
}

impl Tail {
    /// The words with which the host reports a cut, and a mysqld that has started first.
    pub const CUT: &str = "rewind: cut";
    pub const STARTED: &str = "rewind: mysqld has started";
    /// The words with which the host reports that MariaDB's recovery still runs, and the beginning of the line about its failure.
    pub const RECOVERING: &str = "rewind: the recovery is running";
    pub const UNRECOVERED: &str = "its truncating crash recovery has failed";
    /// The beginning of the line with which the host reports that the saved files would not fit.
    pub const NO_ROOM: &str = "no room to save its transactions";

    /// The longest time for copying the tail, or for reading the copy: ten minutes, and a second for each MB.
    pub fn patience(&self) -> Micros {
        Micros(self.len.saturating_sub(self.at).saturating_add(600_000_000))
    }
}

/// The operator's action if healing cannot go on.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum WayOut {
    /// Accept that a copy replaces rows which may exist nowhere else.
    DiscardAll,
    /// Remove the cause; healing then goes on.
    Cause,
}
