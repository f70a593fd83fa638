//! The lease of a guarded server (docs/internals/fence-proofs.md): how long it may take writes without a word from the
//! group, and when it surely takes none any more.
//!
//! ```text
//!   asked for    2/5           3/5           4/5           5/5
//!      |----------|-------------|-------------|-------------|
//!        it holds   the server    mysqld is     the watchdog has reset the host, also if the guard
//!                   is closed     killed        was killed and thereby fed it once more
//! ```
//! The guard counts from the moment in which it asked, the managers from one in which they may have
//! granted it: theirs is never earlier.

use serde::{Deserialize, Serialize};

use super::{ClusterName, Micros, Millis, ServerDefinition, Vip};

/// How long a server takes writes at most after its guard last asked a group that granted it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Lease(pub Millis);

/// The guard of a server, as it last made itself known.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Guard {
    /// Tells it from others on the same host, before or after it.
    pub run: String,
    /// The same for all of its run.
    pub lease: Lease,
    /// What resets the host if the guard itself stops.
    pub backing: Backing,
    /// It has closed the server because its lease had run out: nobody else did.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_closed: bool,
    /// It can close a primary without ending its waits for acknowledgements. Mode `quorum` grants a lease to no other
    /// guard.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub keeps_waits: bool,
}

/// What a guard is told to look after.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Charge {
    /// The cluster.
    pub cluster: ClusterName,
    /// Account for closing the server; the guard has a password of its own for it.
    pub admin_account: String,
    /// The server on its host.
    pub server: ServerDefinition,
    /// Its identity: another one may answer at its address. `None`: it was never seen.
    pub uuid: Option<String>,
    /// The key that it must show before it gets the password.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tls_key: Option<super::ServerKey>,
    /// The address that follows the primary.
    pub writer: Option<Vip>,
    /// Those for reading.
    pub readers: Vec<Vip>,
    /// The cluster is in `quorum` mode, so the guard must leave semi-sync enabled.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub keeps_waits: bool,
    /// The replication accounts of the servers and witnesses that may acknowledge this server's commits.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub ackers: Vec<String>,
}

/// What stands behind a guard.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Backing {
    /// A watchdog, and its server starts read-only: a lease that has run out is a proof.
    Watchdog {
        /// Its name, for people.
        name: String,
    },
    /// Nothing: a guard that is killed closes no server. It is a help, not a proof.
    Nothing {
        /// Why.
        why: String,
    },
}

impl Lease {
    /// Shortest and longest one, in seconds: a watchdog counts in seconds, and has a fifth of it.
    pub const SECONDS: std::ops::RangeInclusive<u64> = 5..=120;

    /// Two clocks go at different rates, and may be slewed against each other: 1 percent.
    const SLEW: u64 = 100;

    /// How long the server may take writes.
    pub fn holds(self) -> Micros {
        self.fifths(2)
    }

    /// When a server that could not be closed is killed.
    pub fn is_patient(self) -> Micros {
        self.fifths(3)
    }

    /// After how many seconds without a sign of life the watchdog resets the host; at least 1.
    pub fn watchdog_seconds(self) -> u32 {
        u32::try_from(self.0.0 / 5000).unwrap_or(u32::MAX).max(1)
    }

    /// When the managers may rely on it, by their own clocks.
    pub fn is_over(self) -> Micros {
        let whole = Micros::from(self.0).0;
        Micros(whole + whole / Self::SLEW)
    }

    fn fifths(self, count: u64) -> Micros {
        Micros(Micros::from(self.0).0 / 5 * count)
    }
}

impl Guard {
    /// A lease of its that has run out proves that its server takes no writes.
    pub fn is_proof(&self) -> bool {
        matches!(self.backing, Backing::Watchdog { .. })
    }
}
