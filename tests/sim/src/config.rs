//! The settings and circumstances of a model server that an administrator can get wrong.

use crate::clock::Micros;

/// The default is a server as the manual sets it up.
#[derive(Clone, Debug, Default)]
pub struct Config {
    /// It is MariaDB 11.4 instead of MySQL 9.7. See [`crate::mariadb`].
    pub is_mariadb: bool,
    /// MariaDB: `gtid_strict_mode = OFF`.
    pub is_lax: bool,
    /// The option file has changed since mysqld started, so the server does not report its boot values.
    pub has_new_options: bool,
    /// `skip_replica_start = OFF`.
    pub replicates_at_boot: bool,
    /// `log_replica_updates = OFF`.
    pub logs_no_updates: bool,
    /// Its replication filter drops the row of every third transaction.
    pub has_filter: bool,
    /// `SOURCE_DELAY` is longer than any run.
    pub is_delayed: bool,
    /// Its applier stops at a duplicate key.
    pub has_conflict: bool,
    /// The further time for applying one transaction.
    pub apply_delay: Micros,
    /// The time for receiving one transaction; zero: no limit.
    pub receive_delay: Micros,
    /// Its socket holds all that a dead source has logged, and its receiver notices the death only after that.
    pub has_large_socket_buffer: bool,
    /// Its next transaction reaches no replica before this time.
    pub sends_large_until: Micros,
    /// The time that its next start takes.
    pub next_start_ms: u64,
    /// Its mysqld is in crash recovery until this time.
    pub recovers_until: Micros,
    /// The bytes that it has received of unfinished transactions.
    pub partial_bytes: u64,
    /// A replica that connects waits while the server searches its binary log file.
    pub has_large_binlog: bool,
    /// So many of the first transactions in its binary log are purged.
    pub purged: usize,
    /// `rpl_semi_sync_source_timeout` is one second.
    pub has_short_timeout: bool,
    /// `rpl_semi_sync_source_wait_no_replica = OFF`.
    pub waits_only_with_replicas: bool,
    /// So many waiting commits take all connections.
    pub spare_connections: Option<usize>,
    /// A firewall drops new connections.
    pub takes_no_connections: bool,
    /// A session holds the global read lock.
    pub is_read_locked: bool,
    /// A session has started or stopped replication since mysqld started.
    pub were_threads_switched: bool,
    /// The version of the replication password that its channel has stored.
    pub stored_password: u32,
    /// Its replication account has expired, on every server.
    pub has_expired_password: bool,
    /// An application's account has all privileges.
    pub has_privileged_account: bool,
    /// A service manager starts mysqld whenever it ends.
    pub is_supervised: bool,
    /// That is systemd, whose unit stops mysqld with SIGTERM.
    pub has_shipped_unit: bool,
    /// An operator has stopped the service.
    pub is_stopped: bool,
}

impl Config {
    /// Ends the circumstances that a restart ends.
    pub(crate) fn restart(&mut self) {
        *self = Self {
            has_new_options: false,
            has_large_binlog: false,
            has_short_timeout: false,
            waits_only_with_replicas: false,
            spare_connections: None,
            is_read_locked: false,
            were_threads_switched: false,
            is_stopped: false,
            ..self.clone()
        };
    }
}
