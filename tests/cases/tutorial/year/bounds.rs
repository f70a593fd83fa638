//! The most seconds without writes that an event may cost. Each bound includes the clients' reconnection.

/// The event does not touch the primary. The bound leaves room for the stalls of a machine that runs all hosts.
pub const NONE: u64 = 3;

/// One or two switchovers.
pub const SWITCHOVER: u64 = 8;

/// The detection of a silent host, and one failover.
pub const FAILOVER: u64 = 12;

/// No failover is possible, so writes wait for the end of a short fault, or for the start of a mysqld.
pub const RESTART: u64 = 40;

/// A mysqld that has met a full disk tries again after a minute.
pub const FULL_DISK: u64 = 75;
