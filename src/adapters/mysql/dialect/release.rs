//! The releases whose SQL differs.

/// One way of speaking.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::adapters::mysql) enum Dialect {
    /// MySQL 8.0.26 and newer: `REPLICA` and `SOURCE`.
    Mysql8 {
        /// `SHOW BINARY LOG STATUS`, since 8.2; before it is called `SHOW MASTER STATUS`.
        has_log_status: bool,
    },
    /// MySQL before that: `SLAVE` and `MASTER`.
    Older(Age),
    /// MariaDB.
    MariaDb,
}

/// How old.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::adapters::mysql) enum Age {
    /// 5.5: as 5.6 without GTIDs, and without a uuid.
    Five5,
    /// 5.6: no `super_read_only`, no `offline_mode`, one lock for a session, no channels.
    Five6,
    /// 5.7: channels, and replication tables of the performance schema.
    Five7,
    /// 8.0 to 8.0.25: `caching_sha2_password`, so that links may ask for public keys.
    Eight0,
}
