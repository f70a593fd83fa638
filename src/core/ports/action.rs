//! A [`SqlAction`] in words, for the report of a step that failed.

use std::fmt;

use super::SqlAction;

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
            Self::StopScheduler => "stop the event scheduler",
            Self::EnableEvents { .. } => "enable the scheduled events",
            Self::SetLogSync { change } => change.describe(),
            Self::Persist { .. } => "persist a setting",
        })
    }
}
