//! What one manager saw of one server, and how old it is. Unknown is a value.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
};

use serde::{Deserialize, Serialize};

use super::{Channel, GtidSet, Logs, Mono, ServerName, Syntax, gtid::Origin};

/// State of the thread that receives events (MySQL's old name: I/O thread).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Receiver {
    /// Connected to its source, as far as it knows.
    On,
    /// Trying to connect.
    Connecting,
    /// Stopped.
    Off,
}

/// State of the threads that apply events (MySQL's old name: SQL thread).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Applier {
    /// Running.
    On,
    /// Stopped, without an error.
    Off,
    /// Stopped by an error.
    Broken {
        /// The server's error number.
        code: u32,
        /// The server's text.
        text: String,
    },
}

impl Applier {
    /// MariaDB's error for a sequence number that its binlog has already.
    pub(crate) const OUT_OF_ORDER: u32 = 1950;

    /// How it is said that an applier has stopped with an error.
    pub const STOPPED: &str = "its applier stopped with error";

    /// It was stopped by force while it waited for the rest of a transaction, of which its relay log has only
    /// the beginning: nothing is wrong with it. So say MySQL (verified on a real server), MySQL before 8.0, and the coordinator of 5.6.
    pub fn is_cut_short(&self) -> bool {
        matches!(self, Applier::Broken { code: 13121 | 1594 | 1756, .. })
    }

    /// It has stopped at something that it cannot execute.
    pub fn has_failed(&self) -> bool {
        matches!(self, Applier::Broken { .. }) && !self.is_cut_short()
    }

    /// Whether it has stopped at a transaction that a person may then skip. The managers repair a lost position (1872, 13124)
    /// and a repeated sequence number without a skip, and 1053 is a shutdown.
    pub fn invites_skip(&self) -> bool {
        self.has_failed()
            && !matches!(
                self,
                Applier::Broken { code: 1053 | 1872 | 13124 | Self::OUT_OF_ORDER, .. }
            )
    }
}

/// A kind of server, where decisions depend on it: the two replicate from each other in no way that
/// is watched here.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Family {
    /// MySQL, and what speaks as it does.
    Mysql,
    /// MariaDB: GTIDs by domains, no `super_read_only`, no `offline_mode`; a relay log that is thrown
    /// away whenever replication is started after both of its threads had stopped (verified on a real server).
    MariaDb,
}

impl fmt::Display for Family {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Family::Mysql => "MySQL",
            Family::MariaDb => "MariaDB",
        })
    }
}

/// Options of a replication link that outlive a change of source.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LinkOptions {
    /// `SOURCE_SSL`.
    pub tls: bool,
    /// `SOURCE_SSL_VERIFY_SERVER_CERT`.
    pub tls_verify: bool,
    /// `SOURCE_SSL_CA`; empty: none.
    pub tls_ca: String,
    /// Those of [`LinkOptions::SECURITY`] that are set: the replica's own certificate, ciphers and the like.
    #[serde(rename = "tls_files", default, skip_serializing_if = "BTreeMap::is_empty")]
    pub security: BTreeMap<String, String>,
    /// `GET_SOURCE_PUBLIC_KEY`.
    pub get_public_key: bool,
    /// `SOURCE_CONNECT_RETRY`, in seconds.
    pub connect_retry_s: u32,
    /// `SOURCE_RETRY_COUNT`.
    pub retry_count: u32,
    /// `SOURCE_HEARTBEAT_PERIOD`, in milliseconds; zero: none.
    pub heartbeat_ms: u64,
    /// `FOR CHANNEL`; empty: the default channel.
    pub channel: String,
}

impl LinkOptions {
    /// As a change of source names them behind `SOURCE_` or `MASTER_`, in the order in which MySQL got them.
    /// **Source:** MySQL manual, "CHANGE REPLICATION SOURCE TO Statement".
    pub const SECURITY: [&str; 9] = [
        "SSL_CAPATH",
        "SSL_CERT",
        "SSL_KEY",
        "SSL_CIPHER",
        "SSL_CRL",
        "SSL_CRLPATH",
        "TLS_VERSION",
        "PUBLIC_KEY_PATH",
        "TLS_CIPHERSUITES",
    ];

    /// Further entries of [`LinkOptions::security`], for MySQL 8.0.26 and newer: the channel's compression,
    /// and the checks that its applier makes.
    pub const CHECKS: [&str; 4] = [
        "COMPRESSION_ALGORITHMS",
        "PRIVILEGE_CHECKS_USER",
        "REQUIRE_ROW_FORMAT",
        "REQUIRE_TABLE_PRIMARY_KEY_CHECK",
    ];

    const DELAY: &str = "DELAY";

    /// The `SOURCE_DELAY` of a new channel. Probes leave it out, so no server takes it from another one.
    pub fn delay_seconds(&self) -> Option<u64> {
        self.security.get(Self::DELAY)?.parse().ok()
    }

    pub(crate) fn with_delay(mut self, seconds: Option<u64>) -> Self {
        self.security
            .extend(seconds.filter(|it| *it > 0).map(|it| (Self::DELAY.into(), it.to_string())));
        self
    }

    /// Those that are set, of values in the order of [`LinkOptions::SECURITY`].
    pub fn security_of(values: impl IntoIterator<Item = String>) -> BTreeMap<String, String> {
        let all = Self::SECURITY.map(str::to_owned).into_iter().zip(values);
        all.filter(|(_, value)| !value.is_empty()).collect()
    }

    /// Names and values, for a server that knows none behind the one named `newest`.
    pub fn security(&self, newest: &str) -> impl Iterator<Item = (&'static str, &String)> {
        let known = Self::SECURITY.iter().take_while(|name| **name != newest).count() + 1;
        Self::SECURITY
            .into_iter()
            .take(known)
            .filter_map(|name| Some((name, self.security.get(name)?)))
    }
}

impl Default for LinkOptions {
    fn default() -> Self {
        Self {
            tls: true,
            tls_verify: false,
            tls_ca: String::new(),
            security: BTreeMap::new(),
            get_public_key: true,
            connect_retry_s: 1,
            retry_count: 86_400,
            heartbeat_ms: 500,
            channel: String::new(),
        }
    }
}

/// A place in a server's binary log: all that is before it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LogPoint {
    /// The file's name, without its directory; empty: nowhere yet.
    pub file: String,
    /// Offset in it.
    pub position: u64,
}

impl LogPoint {
    /// The number of its file; `None`: it has none.
    pub fn file_number(&self) -> Option<u32> {
        self.file.rsplit_once('.')?.1.parse().ok()
    }

    /// Whether this one is further on in the same server's log. (The number in a file's name gets a
    /// digit more when it has to.)
    pub fn is_beyond(&self, other: &Self) -> bool {
        let key = |point: &Self| (point.file.len(), point.file.clone(), point.position);
        key(self) > key(other)
    }
}

/// A server's replication from its source.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReplicaFacts {
    /// `Source_User`: the account that it logs in with.
    pub account: String,
    /// `Source_Host`.
    pub source_host: String,
    /// `Source_Port`.
    pub source_port: u16,
    /// The source's identity (`Source_UUID`); empty before the first connection.
    pub source_uuid: String,
    /// The receiver.
    pub receiver: Receiver,
    /// `Last_IO_Error` with its number, if any.
    pub receiver_error: Option<(u32, String)>,
    /// The applier.
    pub applier: Applier,
    /// `Retrieved_Gtid_Set`: complete transactions in the relay log. On MariaDB `Gtid_IO_Pos`, which
    /// names the newest of each domain alone; empty where the relay log is as good as thrown away.
    pub retrieved: GtidSet,
    /// `Source_Log_File` and `Read_Source_Log_Pos`: moves with each event, also in the middle of a
    /// transaction.
    pub read_to: LogPoint,
    /// `Relay_Source_Log_File` and `Exec_Source_Log_Pos`: all that is before it is executed, and no
    /// transaction is cut by it.
    pub applied_to: LogPoint,
    /// Its applier has not been through its relay log, and `retrieved` does not tell what is in there:
    /// on MariaDB, where it follows by file and position, and on MySQL with `gtid_mode=OFF`.
    pub is_untold: bool,
    /// `Seconds_Behind_Source`, if the server knows.
    pub lag_seconds: Option<u64>,
    /// `SQL_Delay`: how long it is told to wait before it applies what it has received, in seconds.
    #[serde(default)]
    pub delay_seconds: u64,
    /// The applier's `UNTIL` clause, as far as the server shows it: no server shows the GTIDs.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub until: Option<String>,
    /// Heartbeats counted since the receiver started; moves while the source is heard.
    pub heartbeats: u64,
    /// `Auto_Position`; on MariaDB `Using_Gtid`.
    pub auto_position: bool,
    /// What it leaves out (`Replicate_Do_DB` and the like), as `Replicate_Do_DB: app`; empty:
    /// nothing.
    pub filters: String,
    /// Options of the link.
    pub options: LinkOptions,
}

/// Semi-synchronous replication, both sides.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SemiSync {
    /// The plugin for the source's side is there: it could wait for acknowledgements as primary.
    pub has_source: bool,
    /// The plugin for the replica's side is there: it could acknowledge.
    pub has_replica: bool,
    /// `rpl_semi_sync_source_enabled`.
    pub source_enabled: bool,
    /// `rpl_semi_sync_replica_enabled`.
    pub replica_enabled: bool,
    /// `Rpl_semi_sync_replica_status`: this server acknowledges.
    pub replica_active: bool,
    /// `Rpl_semi_sync_source_clients`. Stale after a partition.
    pub clients: u32,
    /// `rpl_semi_sync_source_wait_for_replica_count`.
    pub acks: u32,
    /// `rpl_semi_sync_source_timeout`, in milliseconds.
    pub timeout_ms: u64,
    /// `rpl_semi_sync_source_wait_point` is `AFTER_SYNC`.
    pub after_sync: bool,
    /// `rpl_semi_sync_source_wait_no_replica`.
    pub wait_no_replica: bool,
    /// `Rpl_semi_sync_source_wait_sessions`: sessions waiting for acknowledgements right now.
    pub waiting: u32,
    /// It is enabled and `Rpl_semi_sync_source_status` is OFF: a wait has timed out, and commits
    /// are acknowledged without a replica until one has caught up.
    #[serde(default)]
    pub has_fallen_back: bool,
    /// MySQL 8.0.26 and newer: the plugins' variables are called `master` and `slave`.
    #[serde(default, skip_serializing_if = "super::is_no")]
    pub has_old_names: bool,
    /// The identities of all connected replicas, semi-sync or not. Only a poll of a server with semi-sync clients asks
    /// for them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub connected: Option<BTreeSet<String>>,
}

/// A condition under which every commit waits for its acknowledgements.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Wait {
    Enabled,
    Count,
    AfterSync,
    WithoutReplicas,
    Active,
    Long,
}

impl Wait {
    const ALL: [Wait; 6] = [
        Wait::Enabled,
        Wait::Count,
        Wait::AfterSync,
        Wait::WithoutReplicas,
        Wait::Active,
        Wait::Long,
    ];
}

impl SemiSync {
    /// Whether the timeout is another than that of `quorum` mode.
    pub(crate) fn has_own_timeout(&self) -> bool {
        self.timeout_ms != Self::LONGEST_MS
    }

    /// The least `rpl_semi_sync_source_timeout` that counts as waiting for ever: a day.
    pub const LONG_MS: u64 = 86_400_000;

    /// The greatest `rpl_semi_sync_source_timeout`, 49 days. A promotion sets it.
    pub const LONGEST_MS: u64 = 4_294_967_295;

    /// Why commits here do not wait for so many acknowledgements, by setting; empty: they do.
    pub fn slack(&self, acks: u32) -> Vec<String> {
        self.slack_in(Syntax::default(), acks)
    }

    /// [`SemiSync::slack`], with the names of a server's release.
    pub(crate) fn slack_in(&self, syntax: Syntax, acks: u32) -> Vec<String> {
        Wait::ALL.into_iter().filter_map(|wait| self.breach(wait, syntax, acks)).collect()
    }

    /// How these settings break one condition of the wait for `acks` acknowledgements.
    pub(crate) fn breach(&self, wait: Wait, syntax: Syntax, acks: u32) -> Option<String> {
        let is = |name, value: &str| format!("{} is {value}", syntax.name(name));
        match wait {
            Wait::Enabled => {
                (!self.source_enabled).then(|| is("rpl_semi_sync_source_enabled", "OFF"))
            }
            Wait::Count => (self.acks < acks).then(|| is(Syntax::ACKS, &self.acks.to_string())),
            Wait::AfterSync => {
                (!self.after_sync).then(|| is("rpl_semi_sync_source_wait_point", "not AFTER_SYNC"))
            }
            Wait::WithoutReplicas => {
                (!self.wait_no_replica).then(|| is("rpl_semi_sync_source_wait_no_replica", "OFF"))
            }
            Wait::Active => self.has_fallen_back.then(|| {
                let why = "OFF: semi-sync has timed out and fallen back to asynchronous";
                is("Rpl_semi_sync_source_status", why)
            }),
            Wait::Long => (self.timeout_ms < Self::LONG_MS)
                .then(|| is("rpl_semi_sync_source_timeout", &format!("{} ms", self.timeout_ms))),
        }
    }

    /// Commits here wait for so many acknowledgements, however long it takes.
    pub fn is_armed(&self, acks: u32) -> bool {
        self.slack(acks).is_empty()
    }
}

/// Whether a server that is started anew takes writes, as far as it tells by itself: its
/// configuration file is not to be seen over SQL once a setting was changed at run time.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Boot {
    /// `super_read_only` is persisted as ON, or is ON and comes from a file or the command line.
    ReadOnly,
    /// It will not be ON.
    Open,
    /// It was changed at run time and is not persisted.
    #[default]
    Unknown,
}

/// Who replicates from a server, and who may not: by account, as that is what is locked.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Inbound {
    /// Accounts of the connections that are sent the binary log, one entry for each.
    pub dumps: Vec<String>,
    /// Accounts with any connection at all.
    pub connected: BTreeSet<String>,
    /// Locked accounts.
    pub locked: BTreeSet<String>,
    /// Accounts that are logged in from elsewhere and that `read_only` and `offline_mode` do not stop
    /// (`SUPER`, `CONNECTION_ADMIN`); as of some seconds ago.
    pub privileged: BTreeSet<String>,
    /// Privileges that steps need and the managers' own account lacks; as of some seconds ago. Empty
    /// where it is not asked.
    #[serde(default)]
    pub lacking: BTreeSet<String>,
}

/// Settings that matter when replicas are brought level, as of some seconds ago.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReplicaSettings {
    /// The file that lists its relay logs, by its full path.
    pub relay_index: String,
    /// `@@relay_log_purge`: relay logs go once they are applied.
    pub purges_relay_logs: bool,
    /// It has several workers, which may commit in another order than the source did.
    pub commits_out_of_order: bool,
    /// What it keeps out of its binary log, as `binlog_ignore_db = app`; empty: nothing, or it is a step's look at
    /// its own server, which does not ask.
    pub binlog_filters: String,
}

/// What people and other programs have done to a server.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Conditions {
    /// Channels other than the cluster's own. No step changes them.
    pub outside_channels: Vec<Channel>,
    /// The cluster's channel has another address than the definition has for its source. The facts show the definition's.
    #[serde(default, skip_serializing_if = "super::is_no")]
    pub has_source_alias: bool,
    /// A session has started or stopped replication since mysqld started. So a thread that is off
    /// now was not left off by the restart.
    pub were_threads_switched: bool,
    /// A session holds the global read lock, so no transaction can commit. Only a step asks this,
    /// and only of a writable server.
    pub is_read_locked: bool,
    /// MariaDB: the connection ids of its SQL threads. A thread that is started again gets a new id.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub applier_ids: Vec<u64>,
    /// MariaDB: `Handler_rollback`. A row event that fails raises it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rollbacks: Option<u64>,
    /// MySQL 8: the time of the newest entry in its error log for which [`Applier::invites_skip`] holds, in microseconds since
    /// 1970. Only a poll of a replica asks for it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub applier_failed_at: Option<u64>,
    /// MariaDB: it runs with `init_rpl_role = SLAVE`, so crash recovery truncates its binary log.
    #[serde(default, skip_serializing_if = "super::is_no")]
    pub truncates_binlog: bool,
    /// MariaDB: the source has refused the replica's position, because its binlogs of that time have expired.
    #[serde(default, skip_serializing_if = "super::is_no")]
    pub is_past_expiry: bool,
    /// MariaDB: `gtid_binlog_state` is empty beside a set `gtid_slave_pos`, although the server logs its replicated transactions.
    /// A restored backup looks like that, and its position is the one that the backup's server has had as a replica.
    #[serde(default, skip_serializing_if = "super::is_no")]
    pub looks_restored: bool,
    /// MariaDB: the binlog ends behind `gtid_slave_pos`, with transactions of an earlier `server_id`. `gtid_current_pos` omits them.
    #[serde(default, skip_serializing_if = "super::is_no")]
    pub has_stale_position: bool,
    /// [`ServerFacts::boot`] comes from a persisted value, which overrides the option files.
    #[serde(default, skip_serializing_if = "super::is_no")]
    pub is_boot_persisted: bool,
    /// The same for [`ServerFacts::skips_replica_start`].
    #[serde(default, skip_serializing_if = "super::is_no")]
    pub is_skip_persisted: bool,
    /// MariaDB: `Com_kill`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub kills: Option<u64>,
    /// MySQL 5.7 and newer: an applier has begun a transaction that is not wholly received.
    #[serde(default, skip_serializing_if = "super::is_no")]
    pub has_partial_transaction: bool,
    /// MySQL 5.7 without GTIDs, with its replication state in tables. Under `super_read_only` it does not store its
    /// receiver's position, and executes transactions again after a restart.
    #[serde(default, skip_serializing_if = "super::is_no")]
    pub repeats_under_super_read_only: bool,
    /// MariaDB: the transactions in `gtid_slave_pos` that its binary log lacks.
    #[serde(default, skip_serializing_if = "GtidSet::is_empty")]
    pub unlogged: GtidSet,
    /// MariaDB: the applier of its default connection has temporary tables, which no other connection sees.
    #[serde(default, skip_serializing_if = "super::is_no")]
    pub has_temporary_tables: bool,
    /// MariaDB: [`ServerFacts::rescue`] runs on the default connection, which no longer has a source.
    #[serde(default, skip_serializing_if = "super::is_no")]
    pub rescues_on_own_channel: bool,
    /// When mysqld started, in seconds since 1970 by its own clock. Only a poll asks for it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub started_at: Option<u64>,
    /// A clone has deleted its binlog and its tables, and has not completed.
    #[serde(default, skip_serializing_if = "super::is_no")]
    pub is_emptied: bool,
    /// The error that hides [`Self::is_emptied`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub clone_error: Option<String>,
    /// The account may read no table, so the probe lacks the channel's options and the start-up settings.
    #[serde(default, skip_serializing_if = "super::is_no")]
    pub is_tableless: bool,
    /// The server wrote its first binary log file when `gtid_purged` last changed. No purge does that.
    #[serde(default, skip_serializing_if = "super::is_no")]
    pub purged_in_first_binlog: bool,
    /// MySQL: its own transactions that are in the binlog and wait for an acknowledgement. `gtid_executed` lacks them.
    /// A probe asks only a server that takes no writes.
    #[serde(default, skip_serializing_if = "GtidSet::is_empty")]
    pub committing: GtidSet,
}

impl Conditions {
    /// [`Self::is_emptied`], as a clause.
    pub(crate) const EMPTIED: &str = "an unfinished clone has deleted its data";
}

/// Everything looked at on one server, at one moment.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ServerFacts {
    /// The server's identity, whatever its address: `@@server_uuid`, or on MariaDB, which has none,
    /// [`super::gtid::server_identity`].
    pub uuid: String,
    /// `@@version`.
    pub version: String,
    /// `@@server_id`.
    pub server_id: u32,
    /// `Uptime`, in seconds.
    pub uptime_seconds: u64,
    /// `@@read_only`.
    pub read_only: bool,
    /// `@@super_read_only`; `@@read_only` of a server that has no other.
    pub super_read_only: bool,
    /// `@@offline_mode`; never, of a server that has none.
    pub offline: bool,
    /// `@@gtid_mode` is `ON`; on MariaDB, which always has them, `@@gtid_strict_mode`.
    pub gtid_mode: bool,
    /// `@@log_bin`.
    pub log_bin: bool,
    /// `@@log_replica_updates`.
    pub log_replica_updates: bool,
    /// `@@sync_binlog`.
    pub sync_binlog: u32,
    /// `@@innodb_flush_log_at_trx_commit`.
    pub flush_log: u32,
    /// `@@sync_relay_log`.
    pub sync_relay_log: u32,
    /// `@@rpl_stop_replica_timeout`, in seconds; `None`: it has none, or was not asked.
    pub stop_timeout_s: Option<u32>,
    /// `skip_replica_start` will be ON at the next start.
    pub skips_replica_start: bool,
    /// How it comes up when it is started anew.
    pub boot: Boot,
    /// Who replicates from it; `None`: the managers' account may not look.
    pub inbound: Option<Inbound>,
    /// `@@gtid_executed`; on MariaDB `@@gtid_binlog_state` with `@@gtid_slave_pos`. With
    /// `gtid_mode=OFF` how far it has executed its source's binary log, or written its own if it has no
    /// source: see [`ServerFacts::goes_by_place`].
    pub executed: GtidSet,
    /// `@@gtid_purged`; empty on MariaDB, which does not tell.
    pub purged: GtidSet,
    /// Its replication; `None`: it has no source configured.
    pub replica: Option<ReplicaFacts>,
    /// The applier of what was rescued from a dead server's disk, which has a channel of its own;
    /// `None`: there is no such channel. One that has nothing left to execute counts as stopped.
    pub rescue: Option<Applier>,
    /// With `gtid_mode=OFF`: how far that channel has come with the log that its server follows.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rescued_to: Option<LogPoint>,
    /// With `gtid_mode=OFF`: where its own binary log goes on.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub log_end: Option<LogPoint>,
    /// `@@relay_log_basename`: where its relay logs are, and how their names begin.
    pub relay_log: String,
    /// Asked only of a server that has a source.
    #[serde(default)]
    pub settings: ReplicaSettings,
    /// Semi-synchronous replication; `None`: the plugins are not there.
    pub semi_sync: Option<SemiSync>,
    /// What people and other programs have done to it.
    #[serde(default)]
    pub conditions: Conditions,
}

impl ReplicaFacts {
    /// The error of a receiver whose login the source has denied.
    pub(crate) const ACCESS_DENIED: u32 = 1045;

    /// The channel's source is this server.
    pub fn follows(&self, server: &super::ServerDefinition) -> bool {
        self.source_host == server.host && self.source_port == server.port
    }

    /// A receiver error that no retry cures: the source has purged the binary log, or has less than the replica.
    /// **Source:** MySQL error reference, 1236 and 13114.
    pub fn is_fatal(code: u32) -> bool {
        matches!(code, 1236 | 13114)
    }

    /// Whether the receiver tries to connect, or has given up, and its last error has this number.
    pub(crate) fn is_refused_with(&self, code: u32) -> bool {
        self.receiver != Receiver::On
            && self.receiver_error.as_ref().is_some_and(|(found, _)| *found == code)
    }

    /// Whether an error has ended the receiver while the applier runs. By default MySQL gives up after ten tries to connect.
    pub(crate) fn has_given_up(&self) -> bool {
        self.receiver == Receiver::Off
            && self.receiver_error.is_some()
            && self.applier == Applier::On
    }

    /// Whether every whole transaction in its relay log is among those executed.
    pub fn is_applied(&self, executed: &GtidSet) -> bool {
        !self.is_untold && self.retrieved.is_subset(executed)
    }
}

impl ServerFacts {
    /// Whether the receiver has failed to connect to an address that the definition does not have for its source.
    pub(crate) fn fails_at_alias(&self) -> bool {
        let has_failed =
            |it: &ReplicaFacts| it.receiver != Receiver::On && it.receiver_error.is_some();
        self.conditions.has_source_alias && self.replica.as_ref().is_some_and(has_failed)
    }

    /// Its receiver runs or tries to connect.
    pub fn replica_is_running(&self) -> bool {
        self.replica.as_ref().is_some_and(|replica| replica.receiver != Receiver::Off)
    }

    /// See [`Applier::invites_skip`].
    pub fn invites_skip(&self) -> bool {
        self.replica.as_ref().is_some_and(|link| link.applier.invites_skip())
    }

    /// What kind of server it is.
    pub fn family(&self) -> Family {
        match self.version.contains("MariaDB") {
            true => Family::MariaDb,
            false => Family::Mysql,
        }
    }

    /// `MySQL 9.7.4`, for sentences.
    pub fn product(&self) -> String {
        format!("{} {}", self.family(), self.version.split('-').next().unwrap_or_default())
    }

    /// Major and minor version: a release, from whose successors it does not replicate. Unknown text
    /// sorts first.
    pub fn release(&self) -> (u32, u32) {
        let (major, minor, _) = self.numbers();
        (major, minor)
    }

    /// Major, minor and patch version.
    pub fn numbers(&self) -> (u32, u32, u32) {
        let mut parts = self.version.split(['.', '-']).map(|part| part.parse().unwrap_or(0));
        let mut next = || parts.next().unwrap_or(0);
        (next(), next(), next())
    }

    /// It has one replication channel, as MySQL before 5.7: what is rescued is executed on that, as if its
    /// receiver had brought it.
    pub fn has_one_channel(&self) -> bool {
        self.family() == Family::Mysql && self.release() < (5, 7)
    }

    /// Why what it replicates is not in a binary log of its own; `None`: it is.
    pub fn not_logging(&self) -> Option<&'static str> {
        match (self.log_bin, self.log_replica_updates) {
            (false, _) => Some("log_bin is off"),
            (true, false) => Some("log_replica_updates is off"),
            (true, true) => None,
        }
    }

    /// Whether replicas could go on behind it if it were promoted. Without GTIDs, and on MariaDB, they can be brought
    /// level before, and need only what it writes from then on.
    pub fn can_be_followed(&self) -> bool {
        self.log_bin && (self.log_replica_updates || self.goes_by_place() || self.logs_no_updates())
    }

    /// A MariaDB that does not log what it replicates, as by default: of each domain it keeps the last GTID alone.
    /// A replica may begin behind it right there, and nowhere before (verified on a real server).
    pub fn logs_no_updates(&self) -> bool {
        self.family() == Family::MariaDb && self.not_logging().is_some()
    }

    /// What it has, `replica` lacks, and would never get by following it.
    pub fn withheld_from(&self, replica: &Self) -> GtidSet {
        if !self.logs_no_updates() {
            return GtidSet::empty();
        }
        let own = self.executed.of_origins(&[&self.uuid]);
        self.executed.minus(&own).beyond(&replica.received())
    }

    /// The transactions that `replica` lacks and that replication filters kept out of this server's binary log. The
    /// replica must have filters too, and both binary logs must end with the same transaction of each origin concerned. The
    /// replica may then skip these, and can never get them.
    pub(crate) fn filtered_ahead_of(&self, replica: &Self) -> GtidSet {
        let logs_all =
            |it: &Self| it.not_logging().is_none() && it.settings.binlog_filters.is_empty();
        let has_filters = replica.replica.as_ref().is_some_and(|link| !link.filters.is_empty());
        let unlogged = &self.conditions.unlogged;
        let ends_alike = unlogged.newest().all(|(domain, server, last)| {
            let all = GtidSet::up_to(Origin::Domain { domain, server }, last);
            let logged = all.minus(unlogged);
            !logged.is_empty()
                && logged == all.common(&replica.executed).minus(&replica.conditions.unlogged)
        });
        let is_at_filtered = has_filters && !replica.conditions.unlogged.is_empty();
        match logs_all(self) && logs_all(replica) && is_at_filtered && ends_alike {
            true => unlogged.beyond(&replica.executed),
            false => GtidSet::empty(),
        }
    }

    /// Whether replication can return transactions that originated on this server. A semi-sync replica of MariaDB accepts
    /// its own `server_id` in strict mode.
    /// **Source:** MariaDB, MDEV-21117.
    pub(crate) fn can_fetch_its_own(&self) -> bool {
        self.family() == Family::MariaDb && self.gtid_mode && self.not_logging().is_none()
    }

    /// It gives its transactions no numbers at all; MariaDB always does.
    pub fn has_no_gtids(&self) -> bool {
        self.family() == Family::Mysql && !self.gtid_mode
    }

    /// It does not know how far it had applied its relay log, and reads nothing, as one that was killed
    /// while it changed its source (verified on a real server): nothing but forgetting source and relay log helps.
    /// **Source:** MySQL error reference, 1872 and 13124.
    pub fn has_lost_its_place(&self) -> bool {
        let is_lost = |link: &ReplicaFacts| {
            link.receiver == Receiver::Off
                && matches!(link.applier, Applier::Broken { code: 1872 | 13124, .. })
        };
        self.family() == Family::Mysql
            && !self.goes_by_place()
            && self.replica.as_ref().is_some_and(is_lost)
    }

    /// Whether a power cut has damaged the relay log, and `source` can send its transactions again. The limit on the
    /// uptime ends the repairs if the error has another cause.
    /// **Source:** MySQL manual, "Handling an Unexpected Halt of a Replica".
    pub(crate) fn has_torn_relay_log(&self, source: &Self) -> bool {
        let is_torn = |link: &ReplicaFacts| {
            link.applier.is_cut_short() && link.auto_position && link.filters.is_empty()
        };
        self.family() == Family::Mysql
            && self.uptime_seconds < 600
            && self.replica.as_ref().is_some_and(is_torn)
            && source.purged.is_subset(&self.executed)
    }

    /// What it has is told by places in binary logs, as with `gtid_mode=OFF` there is nothing else.
    pub fn goes_by_place(&self) -> bool {
        self.has_no_gtids() && (self.executed.is_empty() || self.executed.is_of_places())
    }

    /// All of its own binary log, for a server without GTIDs that has a source: `executed` then describes the
    /// source's log.
    pub fn own_log(&self) -> Option<GtidSet> {
        let end = self.log_end.as_ref().filter(|_| self.goes_by_place() && self.replica.is_some());
        GtidSet::before(&self.uuid, end?)
    }

    /// Tells what it has by the logs of all who were primary, too.
    pub fn join(&mut self, logs: &Logs) {
        if !logs.accepted.is_empty() {
            self.executed = self.executed.union(&logs.accepted);
        }
        if self.logs_no_updates() {
            self.executed = self.executed.with_past(&logs.history);
        } else if !logs.history.is_subset(&self.executed) {
            let replicated = self.executed.minus(&logs.accepted);
            self.executed =
                self.executed.union(&replicated.with_restored_past(&logs.history, self.server_id));
        }
        if logs.head.as_ref() == Some(&self.uuid)
            && let Some(own) = self.own_log()
        {
            self.executed = own.joined(&logs.mappings);
            return;
        }
        if logs.mappings.is_empty() || !self.goes_by_place() {
            return;
        }
        // 5.5 names its former source until it has connected to the new one.
        let may_err = self.release() < (5, 6);
        if let Some(replica) =
            self.replica.as_mut().filter(|it| may_err || it.source_uuid.is_empty())
            && let Some(owner) =
                logs.owners.get(&(replica.source_host.clone(), replica.source_port))
        {
            replica.source_uuid.clone_from(owner);
            self.executed = GtidSet::empty();
            for place in [&replica.applied_to].into_iter().chain(&self.rescued_to) {
                let before = GtidSet::before(owner, place).unwrap_or_default();
                self.executed = self.executed.union(&before);
            }
        }
        self.executed = self.executed.joined(&logs.mappings);
    }

    /// Whether it can cut clients and keep them out (`offline_mode`, since MySQL 5.7).
    pub fn has_offline_mode(&self) -> bool {
        self.family() == Family::Mysql && self.release() >= (5, 7)
    }

    /// Whether it can keep privileged sessions from writing (`super_read_only`, since MySQL 5.7).
    pub fn has_super_read_only(&self) -> bool {
        self.family() == Family::Mysql && self.release() >= (5, 7)
    }

    /// Whether its link can be changed while it applies, and its relay logs stay (since MySQL 5.7.4).
    /// **Source:** MySQL manual, "CHANGE MASTER TO".
    pub fn changes_links(&self) -> bool {
        self.family() == Family::Mysql && self.release() >= (5, 7)
    }

    /// Whether the managers can change the account and the heartbeat period of its channel.
    pub(crate) fn can_relink(&self) -> bool {
        self.changes_links() || self.family() == Family::MariaDb
    }

    /// Whether a change of its channel stops the receiver for seconds at most. MariaDB must first apply its relay log.
    pub(crate) fn can_relink_soon(&self) -> bool {
        self.changes_links() || self.replica.as_ref().is_none_or(|it| it.delay_seconds <= 5)
    }

    /// Whether it can be rebuilt as a copy of another server (clone plugin, since MySQL 8.0.17).
    pub fn has_clone(&self) -> bool {
        self.family() == Family::Mysql && self.numbers() >= (8, 0, 17)
    }

    /// Whether it tells how it starts, and can be told so over SQL (`SET PERSIST`; since MySQL 8.0.26 for
    /// replication, too).
    pub fn has_persist(&self) -> bool {
        self.family() == Family::Mysql && self.numbers() >= (8, 0, 26)
    }

    /// Each commit is flushed to the binary log and to the redo log.
    pub fn is_flushed_at_commit(&self) -> bool {
        self.sync_binlog == 1 && self.flush_log == 1
    }

    /// Whether `other` has transactions, and this server has none of them.
    pub(crate) fn has_nothing_of(&self, other: &Self) -> bool {
        !other.executed.is_empty() && self.executed.common(&other.executed).is_empty()
    }

    /// An application could commit here.
    pub fn is_writable(&self) -> bool {
        !self.read_only && !self.offline
    }

    /// Executed, or in the relay log and complete.
    pub fn received(&self) -> GtidSet {
        match &self.replica {
            Some(replica) => self.executed.union(&replica.retrieved),
            None => self.executed.clone(),
        }
    }

    /// Its receiver is connected to the server at that address, and it acknowledges. (The status
    /// variable alone stays ON while the receiver tries to connect again (verified on a real server).)
    pub fn acknowledges_to(&self, (host, port): (&str, u16)) -> bool {
        let is_on = self.replica.as_ref().is_some_and(|replica| {
            replica.receiver == Receiver::On
                && (&*replica.source_host, replica.source_port) == (host, port)
        });
        is_on && self.semi_sync.as_ref().is_some_and(|semi_sync| semi_sync.replica_active)
    }

    /// Whether both servers have the plugins that this one needs to acknowledge the commits of `source`.
    pub fn has_plugins_to_acknowledge(&self, source: &ServerFacts) -> bool {
        self.semi_sync.as_ref().is_some_and(|it| it.has_replica)
            && source.semi_sync.as_ref().is_some_and(|it| it.has_source)
    }

    /// The transactions that it has from the sources of its outside channels.
    pub fn received_from_outside(&self) -> GtidSet {
        let channels = self.conditions.outside_channels.iter();
        channels.fold(GtidSet::empty(), |all, channel| {
            all.union(&channel.retrieved).union(&self.executed.of_origins(&[&channel.source_uuid]))
        })
    }

    /// Whether its receiver is not running, or it has none.
    pub fn is_receiver_off(&self) -> bool {
        self.replica.as_ref().is_none_or(|replica| replica.receiver == Receiver::Off)
    }

    /// Whether a statement has stopped the receiver of a channel with GTID auto-positioning, and no error or restart.
    pub fn has_receiver_stopped_on_request(&self) -> bool {
        self.conditions.were_threads_switched
            && self.replica.as_ref().is_some_and(|link| {
                link.receiver == Receiver::Off
                    && link.receiver_error.is_none()
                    && link.auto_position
            })
    }
}

/// One manager's newest look at one server.
#[derive(Clone, Debug, PartialEq)]
pub struct Observation {
    /// The server.
    pub server: ServerName,
    /// When the look began, on the observer's clock.
    pub at: Mono,
    /// What was seen, or why nothing was.
    pub seen: Result<ServerFacts, String>,
}

impl Observation {
    /// The words in the error of a probe whose connection the host has refused.
    pub const REFUSED: &str = "connection refused";
}
