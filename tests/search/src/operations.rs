//! Conclave's own commands. A trigger strikes at a random moment while one of them runs.

use crate::{Cluster, Reach};

/// A command that runs in an operator's terminal.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Operation {
    /// `switchover --to SERVER`.
    Switchover,
    /// `cluster restart`, with a command that restarts mysqld.
    Restart,
    /// `drill`.
    Drill,
    /// `cluster rotate-passwords`.
    Passwords,
    /// `cluster harden --apply`.
    Harden,
    /// `server remove SERVER`.
    Remove,
    /// `server add`, for a restored server.
    Add,
    /// `rejoin SERVER --discard-all`, after an errant transaction.
    Rebuild,
}

impl Operation {
    pub(crate) const ALL: [Self; 8] = [
        Self::Switchover,
        Self::Restart,
        Self::Drill,
        Self::Passwords,
        Self::Harden,
        Self::Remove,
        Self::Add,
        Self::Rebuild,
    ];

    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Switchover => "switchover",
            Self::Restart => "restart",
            Self::Drill => "drill",
            Self::Passwords => "rotate_passwords",
            Self::Harden => "harden",
            Self::Remove => "server_remove",
            Self::Add => "server_add",
            Self::Rebuild => "rebuild",
        }
    }

    /// About the time that it takes, in milliseconds.
    pub(crate) fn millis(self) -> usize {
        match self {
            Self::Switchover => 800,
            Self::Passwords | Self::Harden | Self::Remove | Self::Add => 4_000,
            Self::Restart | Self::Drill | Self::Rebuild => 12_000,
        }
    }

    pub(crate) fn reach(self) -> Reach {
        if matches!(self, Self::Add | Self::Rebuild) { Reach::Servers } else { Reach::Both }
    }

    pub(crate) fn applies(self, cluster: Cluster) -> bool {
        match self {
            Self::Remove => cluster.servers + usize::from(cluster.has_witnesses) > 3,
            Self::Rebuild => !cluster.is_mariadb,
            _ => true,
        }
    }

    /// Whether it takes a server out of service for a time, so that the forecast from before it does not hold.
    pub(crate) fn changes_forecast(self, cluster: Cluster) -> bool {
        match self {
            Self::Harden | Self::Add => false,
            // MariaDB discards the relay log when a channel's password changes.
            Self::Passwords => cluster.is_mariadb && cluster.mode == crate::Mode::Quorum,
            _ => true,
        }
    }
}
