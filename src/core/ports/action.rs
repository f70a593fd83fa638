//! A [`SqlAction`] in words, for the report of a step that failed.

use std::fmt;

use super::SqlAction;
use crate::model::{GtidSet, Ticket};

/// A change that removes an obstacle to replication.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Adjustment {
    /// Raise `max_connections`.
    RaiseConnections,
    /// Set `max_connections` back to its value before this session first raised it.
    RestoreConnections,
    /// Begin a new binary log file. This only saves time, so a failure is ignored.
    RotateLog,
    /// Store an account and the manager's password for it in the channel. The receiver is stopped.
    RenewPassword {
        /// The account.
        account: String,
    },
    /// MariaDB: start the receiver at a position that the source's filters may have kept out of its binary log. A receiver
    /// in strict mode refuses that, so `gtid_strict_mode` is off until it has connected.
    StartAtFiltered,
    /// MariaDB: [`SqlAction::ApplyRescued`] on the default connection, which has the source's temporary tables. That
    /// connection loses its source.
    RescueWithTemporaryTables {
        /// `relay_log_basename`.
        relay_log: String,
    },
    /// MariaDB: move `gtid_slave_pos` forward to the end of the server's own binary log. A copy of a primary needs that.
    ResumeAtBinlog,
    /// MariaDB: stop replication, and set `gtid_slave_pos` behind these transactions.
    SkipFiltered {
        /// The transactions that the server has, and those that its filters would drop.
        to: GtidSet,
    },
    /// Replicate from a sealed witness, on the channel for recovered transactions. The server's own channel is stopped.
    Fetch {
        /// The witness's host.
        host: String,
        /// Its port for MySQL's protocol.
        port: u16,
        /// The login.
        ticket: Ticket,
    },
    /// MariaDB: start replication, with `gtid_strict_mode` off until the applier has reached the newest number in the binlog.
    Overtake {
        /// The present value of that variable.
        is_strict: bool,
    },
    /// Lock an account through the binlog if it exists, and end its connections.
    LockEverywhere {
        /// The account's name.
        account: String,
    },
    /// Enables the source's side of semi-sync, with the server's own settings.
    EnableSemiSync,
}

impl Adjustment {
    /// The change, for sentences.
    pub fn describe(&self) -> &'static str {
        match self {
            Self::RaiseConnections => "raise max_connections",
            Self::RestoreConnections => "set max_connections back",
            Self::Overtake { .. } => "replicate past a local statement",
            Self::RotateLog => "rotate the binary log",
            Self::RenewPassword { .. } => "store the replication password",
            Self::EnableSemiSync => "enable semi-sync",
            Self::StartAtFiltered => "start the receiver at a filtered transaction",
            Self::RescueWithTemporaryTables { .. } => {
                "apply the recovered transactions on the default connection"
            }
            Self::ResumeAtBinlog => "set the replication position of the copy",
            Self::SkipFiltered { .. } => "skip filtered transactions",
            Self::Fetch { .. } => "fetch transactions from a witness",
            Self::LockEverywhere { .. } => "lock the account of a removed witness",
        }
    }
}

impl From<Adjustment> for SqlAction {
    fn from(change: Adjustment) -> Self {
        Self::Adjust { change }
    }
}

impl fmt::Display for SqlAction {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::StopReceiver => "stop the receiver",
            Self::StartReceiver => "start the receiver",
            Self::StartApplier => "start the applier",
            Self::StopReplica => "stop replication",
            Self::StopApplier => "stop the applier",
            Self::StartReplica => "start replication",
            Self::ForgetSource => "remove the replication settings",
            Self::SetWritable => "switch read_only off",
            Self::SetReadOnly => "switch read_only on",
            Self::CutClients => "disconnect the clients",
            Self::AllowRebuild => "switch super_read_only off",
            Self::StartRescued => "start applying the recovered transactions",
            Self::StopRescued => "stop applying the recovered transactions",
            Self::DropRescued => "remove the channel for recovered transactions",
            Self::Renumber { .. } => "renumber the binary log",
            Self::ChangeSource { .. } => "change the replication source",
            Self::RepointReceiver { .. } => "change the receiver's source",
            Self::SkipTo { .. } => "set the replication position",
            Self::ReadUntil { .. } => "replicate up to a position",
            Self::ChangeLink { .. } => "change the replication settings",
            Self::SetSemiSyncReplica { .. } => "change semi-sync on the replica",
            Self::EndWaits => "disconnect the clients and disable semi-sync",
            Self::SetSemiSyncSource { .. } => "change semi-sync on the source",
            Self::CloseForWrites { .. } => "block writes",
            Self::SetOffline { .. } => "change offline_mode",
            Self::Clone { .. } => "clone the donor",
            Self::WriteMarker { .. } => "commit a marker transaction",
            Self::MakeAccount { .. } => "create the replication account",
            Self::LockAccount { .. } => "lock the replication account",
            Self::UnlockAccount { .. } => "unlock the replication account",
            Self::ApplyRescued { .. } => "apply the recovered transactions",
            Self::ChangeChannel { .. } => "move an outside channel",
            Self::Adjust { change } => change.describe(),
            Self::StopScheduler => "stop the event scheduler",
            Self::EnableEvents { .. } => "enable the scheduled events",
            Self::SetLogSync { change } => change.describe(),
            Self::Persist { .. } => "persist a setting",
        })
    }
}
