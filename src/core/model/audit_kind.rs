//! The kinds of audit, and how long the evidence of each one counts.

use super::Micros;

/// One of the audits that a manager repeats on each server.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum AuditKind {
    /// Locks and hanging commits.
    Activity,
    /// Variables, accounts and events.
    Setup,
    /// The engines of the tables.
    Data,
    /// The host, over SSH.
    Host,
    /// The logins and privileges of a failover, over new connections.
    Logins,
}

impl AuditKind {
    /// The last result expires once the audits have failed for this long. A shorter fault changes no status.
    pub fn patience(self) -> Micros {
        match self {
            Self::Activity | Self::Setup | Self::Data | Self::Logins => Micros(20_000_000),
            Self::Host => Micros(60_000_000),
        }
    }

    /// The last result expires at this age, even if no audit has failed. It is above the longest pause of a large group.
    /// `None`: a busy leader leaves this audit out, so only its failures count.
    pub(crate) fn lifetime(self) -> Micros {
        let minutes: u64 = match self {
            Self::Activity => 2,
            Self::Setup => 10,
            Self::Host => 30,
            Self::Data => 180,
            Self::Logins => 60,
        };
        Micros(minutes * 60_000_000)
    }
}
