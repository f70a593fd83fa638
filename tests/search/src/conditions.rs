//! The standing conditions. A new condition is one entry of [`CONDITIONS`].
//!
//! **Source:** MySQL manual, "Replication Features and Issues" and "Semisynchronous Replication"; MariaDB manual,
//! "Replication Filters", "Global Transaction ID" and "Semisynchronous Replication".

use crate::{
    act::{
        Act::*,
        At::{All, Here, Primary},
        Client as Kind, Fate, Peer, Reach, Steps,
    },
    story::{Cluster, Mode},
};

/// Something that has been slightly wrong for weeks.
#[derive(Clone, Copy, Debug)]
pub struct Condition {
    /// Its name in a story.
    pub name: &'static str,
    /// The sites that can perform it.
    pub reach: Reach,
    pub(crate) tells: &'static str,
    pub(crate) on: On,
    pub(crate) steps: Steps,
    /// How an administrator repairs it, if a remedy asks for that.
    pub(crate) repair: Steps,
    /// By itself it can keep its server from acknowledging commits. On the primary it can stop them.
    pub(crate) stops_acks: bool,
    applies: fn(Cluster) -> bool,
}

/// The servers that a condition can befall.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum On {
    Primary,
    /// One replica, or all replicas.
    Replica,
    /// One server, or all servers.
    Any,
}

const fn on(on: On, name: &'static str, tells: &'static str, steps: Steps) -> Condition {
    let (reach, repair) = (Reach::Both, &[]);
    Condition { name, reach, tells, on, steps, repair, stops_acks: false, applies: |_| true }
}

const fn primary(name: &'static str, tells: &'static str, steps: Steps) -> Condition {
    on(On::Primary, name, tells, steps)
}

const fn replica(name: &'static str, tells: &'static str, steps: Steps) -> Condition {
    on(On::Replica, name, tells, steps)
}

const fn any(name: &'static str, tells: &'static str, steps: Steps) -> Condition {
    on(On::Any, name, tells, steps)
}

impl Condition {
    const fn repair(self, repair: Steps) -> Self {
        Self { repair, ..self }
    }

    const fn stops_acks(self) -> Self {
        Self { stops_acks: true, ..self }
    }

    const fn only(self, applies: fn(Cluster) -> bool) -> Self {
        Self { applies, ..self }
    }

    const fn not_simulated(self) -> Self {
        Self { reach: Reach::Servers, ..self }
    }

    const fn of_witnesses(self) -> Self {
        Self { applies: |it| it.has_witnesses, ..self }
    }

    /// Whether such a cluster can have this condition.
    pub fn applies(&self, cluster: Cluster) -> bool {
        (self.applies)(cluster)
    }
}

const MYSQL: fn(Cluster) -> bool = |it| !it.is_mariadb;
const MARIADB: fn(Cluster) -> bool = |it| it.is_mariadb;
const QUORUM: fn(Cluster) -> bool = |it| it.mode == Mode::Quorum;

/// The ids of the rows that no binlog has.
pub const UNLOGGED_ROWS: std::ops::Range<u64> = 90..100;

/// Every condition. The rows that they insert have ids below 100, and each id stands in one table only.
#[rustfmt::skip]
pub static CONDITIONS: &[Condition] = &[
    any("follower_without_route", "a follower has no route to SERVER", &[(Here, Unroute(Peer::Follower))]),
    any("leader_without_route", "the leader has no route to SERVER", &[(Here, Unroute(Peer::Leader))]),
    replica("no_route_to_primary", "SERVER has no route to the primary", &[(Here, Unroute(Peer::Primary))]).stops_acks(),
    replica("no_route_to_replicas", "SERVER has no route to the other replicas", &[(Here, Unroute(Peer::Replicas))])
        .only(|it| it.servers > 2),
    any("no_ssh", "the host of SERVER refuses SSH", &[(Here, Ssh(false))]).repair(&[(Here, Ssh(true))]),
    replica("no_new_connections", "SERVER takes no new connections", &[(Here, NewConnections(false))])
        .repair(&[(Here, NewConnections(true))]),
    replica("stopped_receiver", "the receiver of SERVER is stopped", &[(Here, Sql("STOP REPLICA IO_THREAD"))]).stops_acks(),
    replica("stopped_applier", "the applier of SERVER is stopped", &[(Here, Sql("STOP REPLICA SQL_THREAD"))])
        .repair(&[(Here, Sql("START REPLICA SQL_THREAD"))]),
    replica("broken_applier", "the applier of SERVER has stopped at a duplicate key", &[
        (Here, Sql("START REPLICA SQL_THREAD")),
        (Here, Local("SET sql_log_bin = 0; INSERT INTO app.t (id) VALUES (1SERVER_ID)")),
        (Primary, Sql("INSERT INTO app.t (id) VALUES (1SERVER_ID)")),
    ]).repair(&[(Here, Local("SET sql_log_bin = 0; DELETE FROM app.t WHERE id = 1SERVER_ID"))]).stops_acks(),
    replica("skipped_transaction", "a transaction was skipped on SERVER after a duplicate key", &[
        (Here, Local("SET sql_log_bin = 0; INSERT INTO app.t (id) VALUES (7SERVER_ID)")),
        (Primary, Sql("INSERT INTO app.t (id) VALUES (7SERVER_ID), (8SERVER_ID)")),
        (Here, Wait(1500)),
        (Here, Skip),
    ]).only(|it| !it.is_upgrading),
    replica("unlogged_row_on_replica", "a row was inserted on SERVER without the binlog",
        &[(Here, Local("SET sql_log_bin = 0; INSERT INTO app.t (id) VALUES (9SERVER_ID)"))]),
    primary("unlogged_row", "a row was inserted on SERVER without the binlog",
        &[(Here, Sql("SET sql_log_bin = 0; INSERT INTO app.t (id) VALUES (90)"))]),
    primary("compared_unlogged_row", "conclave verify has run since a row was inserted on SERVER without the binlog",
        &[(Here, Sql("SET sql_log_bin = 0; INSERT INTO app.t (id) VALUES (99)")), (Here, Conclave("verify app1"))]),
    replica("lagging_applier", "SERVER applies more slowly than the primary commits",
        &[(Here, Sql("SET GLOBAL binlog_group_commit_sync_delay = 250000"))])
        .repair(&[(Here, Sql("SET GLOBAL binlog_group_commit_sync_delay = 0"))]),
    replica("lagging_receiver", "SERVER receives slowly, and is behind", &[(Here, SlowReceiver(true)), (Primary, Burst)])
        .repair(&[(Here, SlowReceiver(false))]).stops_acks(),
    replica("delayed_replica", "SERVER applies with a delay of an hour",
        &[(Here, Sql("STOP REPLICA; CHANGE REPLICATION SOURCE TO SOURCE_DELAY = 3600; START REPLICA"))])
        .repair(&[(Here, Sql("STOP REPLICA; CHANGE REPLICATION SOURCE TO SOURCE_DELAY = 0; START REPLICA"))]),
    replica("slow_reconnect", "SERVER waits a minute between two tries to connect",
        &[(Here, Sql("STOP REPLICA; CHANGE REPLICATION SOURCE TO SOURCE_CONNECT_RETRY = 60; START REPLICA"))]),
    any("boots_writable", "SERVER boots writable", &[(Here, OptionFile("read_only = OFF\nloose_super_read_only = OFF"))]),
    any("replicates_at_boot", "SERVER starts replication at boot", &[(Here, OptionFile("skip_replica_start = OFF"))]),
    any("keeps_relay_log", "SERVER keeps its relay log over a restart", &[(Here, OptionFile("relay_log_recovery = OFF"))]),
    replica("logs_no_updates", "SERVER does not log the transactions that it applies",
        &[(Here, OptionFile("log_replica_updates = OFF")), (Here, Kill), (Here, Start)])
        .repair(&[(Here, OptionFile("log_replica_updates = ON")), (Here, Kill), (Here, Start)]).stops_acks(),
    any("unflushed_commits", "SERVER does not flush its logs at each commit",
        &[(Here, Sql("SET GLOBAL sync_binlog = 0, GLOBAL innodb_flush_log_at_trx_commit = 2"))]),
    replica("purged_binlogs", "SERVER has purged its binary logs",
        &[(Here, Sql("FLUSH NO_WRITE_TO_BINLOG BINARY LOGS; PURGE BINARY LOGS BEFORE NOW() + INTERVAL 1 DAY"))]),
    replica("large_binlog", "the current binary log file of SERVER is large", &[(Here, LargeBinlog)]),
    replica("offline_replica", "SERVER is in offline_mode", &[(Here, Sql("SET GLOBAL offline_mode = ON"))]).only(MYSQL),
    primary("unknown_acker", "an unknown server acknowledges the commits of SERVER", &[(Here, UnknownAcker(true))]).only(QUORUM),
    primary("short_semi_sync_timeout", "semi-sync on SERVER falls back to asynchronous after a second",
        &[(Here, Sql("SET GLOBAL rpl_semi_sync_source_timeout = 1000"))]).only(QUORUM),
    primary("no_wait_without_replicas", "commits on SERVER do not wait while no replica is connected",
        &[(Here, Sql("SET GLOBAL rpl_semi_sync_source_wait_no_replica = OFF"))]).only(QUORUM),
    primary("few_connections", "SERVER has few connections to spare", &[(Here, Sql("SET GLOBAL max_connections = 35"))])
        .repair(&[(Here, Sql("SET GLOBAL max_connections = 500"))]),
    replica("filter", "SERVER filters a table out", &[(Here, Sql(
        "STOP REPLICA; CHANGE REPLICATION FILTER REPLICATE_IGNORE_TABLE = (app.w); START REPLICA"))]),
    any("lax_gtids", "SERVER runs without gtid_strict_mode", &[(Here, Sql("SET GLOBAL gtid_strict_mode = OFF"))]).only(MARIADB),
    primary("myisam_table", "a table uses MyISAM",
        &[(Here, Sql("CREATE TABLE app.myisam (id BIGINT PRIMARY KEY) ENGINE = MyISAM; INSERT INTO app.myisam VALUES (20)"))]),
    primary("memory_table", "a table uses MEMORY",
        &[(Here, Sql("CREATE TABLE app.memory (id BIGINT PRIMARY KEY) ENGINE = MEMORY; INSERT INTO app.memory VALUES (21)"))]),
    replica("errant_insert", "a row was inserted on SERVER alone",
        &[(Here, Local("INSERT INTO app.t (id) VALUES (3SERVER_ID)"))]).only(MYSQL),
    replica("errant_delete", "a row was deleted on SERVER alone", &[
        (Primary, Sql("INSERT INTO app.t (id) VALUES (4SERVER_ID)")),
        (Here, Wait(500)),
        (Here, Local("DELETE FROM app.t WHERE id = 4SERVER_ID")),
    ]).only(MYSQL),
    replica("errant_flush", "FLUSH PRIVILEGES ran on SERVER alone", &[(Here, Local("FLUSH PRIVILEGES"))]).only(MYSQL),
    replica("overtaken_flush", "FLUSH PRIVILEGES ran on SERVER alone, and replication has gone on since", &[
        (Here, Sql("SET GLOBAL gtid_strict_mode = OFF")),
        (Here, Local("FLUSH PRIVILEGES")),
        (Here, Wait(1500)),
        (Here, Sql("SET GLOBAL gtid_strict_mode = ON")),
    ]).repair(&[(Here, Sql("SET GLOBAL gtid_strict_mode = OFF"))]).only(MARIADB),
    primary("privileged_client", "an application with all privileges writes to SERVER", &[(Here, Client(Kind::Privileged))]),
    primary("local_client", "a script of root's writes on SERVER", &[(Here, Client(Kind::Local))]),
    replica("expired_password", "the replication password of SERVER has expired by its age", &[(Primary, Sql(
        "SET timestamp = UNIX_TIMESTAMP() - 91 * 86400; \
         ALTER USER repl_SERVER IDENTIFIED BY 'lab-repl-pw' PASSWORD EXPIRE INTERVAL 90 DAY"))])
        .repair(&[(All, Local("SET sql_log_bin = 0; ALTER USER repl_SERVER PASSWORD EXPIRE NEVER"))]).stops_acks(),
    any("supervisor", "a supervisor restarts mysqld on SERVER", &[(Here, Supervisor)]),
    primary("systemd_as_shipped", "systemd restarts mysqld on SERVER, and stops it with SIGTERM", &[(Here, Systemd)]),
    replica("never_promoted", "SERVER may not be promoted", &[(Here, Define("promotion = \"never\""))]).repair(&[(Here, Define(""))]),
    any("stopped_witness", "the witness beside SERVER is stopped", &[(Here, Witness(Fate::Kill))]).of_witnesses(),
    any("paused_witness", "the witness beside SERVER stands still", &[(Here, Witness(Fate::Pause))]).of_witnesses(),
    any("full_witness", "the disk of the witness beside SERVER is full", &[(Here, Witness(Fate::Fill))]).of_witnesses(),
    any("lost_witness", "the host of the witness beside SERVER is lost", &[(Here, Witness(Fate::Lose))]).of_witnesses(),
    any("wiped_witness", "the witness beside SERVER has run with a new directory", &[(Here, Witness(Fate::Wipe))]).of_witnesses(),
    any("no_route_to_witness", "SERVER has no route to the witness beside it", &[(Here, Witness(Fate::Unroute))]).of_witnesses(),
    replica("no_route_to_witnesses", "SERVER has no route to any witness", &[(Here, Witnesses(Fate::Unroute))]).of_witnesses(),
    primary("no_primary_key", "a table has no primary key", &[(Here, Sql(
        "CREATE TABLE app.keyless (id BIGINT); INSERT INTO app.keyless VALUES (50), (51); UPDATE app.keyless SET id = id + 2"))])
        .not_simulated(),
    primary("scheduled_event", "a scheduled event updates a row every second", &[(Here, Sql(
        "SET GLOBAL event_scheduler = ON; INSERT INTO app.t (id) VALUES (60); \
         CREATE EVENT app.tick ON SCHEDULE EVERY 1 SECOND DO UPDATE app.t SET at = NOW(6) WHERE id = 60"))])
        .not_simulated(),
    primary("prepared_xa", "an XA transaction is prepared, and not committed",
        &[(Here, Sql("XA START 'x'; INSERT INTO app.t (id) VALUES (61); XA END 'x'; XA PREPARE 'x'"))]).not_simulated(),
    primary("open_transaction", "a session on SERVER has an open transaction",
        &[(Here, Hold("BEGIN; INSERT INTO app.t (id) VALUES (62)"))]).repair(&[(Here, Release)]).not_simulated(),
    primary("temporary_table", "a session in STATEMENT format has a temporary table", &[(Here, Hold(
        "SET binlog_format = STATEMENT; CREATE TEMPORARY TABLE app.staged (id BIGINT); INSERT INTO app.staged VALUES (63); \
         INSERT INTO app.t (id) SELECT id FROM app.staged"))]).not_simulated(),
    any("session_defaults", "SERVER has unusual defaults for sessions",
        &[(Here, Sql("SET GLOBAL sql_mode = 'ANSI,NO_BACKSLASH_ESCAPES', GLOBAL time_zone = '+09:00', GLOBAL group_concat_max_len = 4"))]).not_simulated(),
    any("short_wait_timeout", "SERVER closes idle connections after three seconds",
        &[(Here, Sql("SET GLOBAL wait_timeout = 3"))]).not_simulated(),
    any("compressed_transactions", "SERVER compresses its binary log",
        &[(Here, Sql("SET GLOBAL binlog_transaction_compression = ON"))]).not_simulated(),
    any("tiny_binlogs", "SERVER rotates its binary log every few transactions",
        &[(Here, Sql("SET GLOBAL max_binlog_size = 4096"))]).not_simulated(),
    any("minimal_rows", "SERVER logs minimal row images",
        &[(Here, Sql("SET GLOBAL binlog_row_image = MINIMAL"))]).not_simulated(),
    any("cold_login_cache", "SERVER has forgotten its cached logins",
        &[(Here, Sql("FLUSH NO_WRITE_TO_BINLOG PRIVILEGES"))]).not_simulated(),
    any("few_connect_errors", "SERVER blocks a host after ten broken handshakes",
        &[(Here, Sql("SET GLOBAL max_connect_errors = 10"))]).not_simulated(),
    primary("persisted_writable", "SERVER was opened with SET PERSIST",
        &[(Here, Sql("SET PERSIST super_read_only = OFF, PERSIST read_only = OFF"))]).only(MYSQL).not_simulated(),
    primary("foreign_gtid", "a row was committed under another server's UUID",
        &[(Here, Sql("SET gtid_next = '22222222-0000-0000-0000-000000000000:7'; INSERT INTO app.t (id) VALUES (64); SET gtid_next = AUTOMATIC"))]).only(MYSQL).not_simulated(),
    primary("old_gtids", "all servers have purged GTIDs of a retired server",
        &[(All, Sql("SET GLOBAL gtid_purged = '+33333333-0000-0000-0000-000000000000:1-9:20-30'"))]).only(MYSQL).not_simulated(),
    primary("second_domain", "a row was committed in another GTID domain",
        &[(Here, Sql("SET gtid_domain_id = 7; INSERT INTO app.t (id) VALUES (65)"))]).only(MARIADB).not_simulated(),
    primary("purged_history", "SERVER has purged its binary logs",
        &[(Here, Sql("FLUSH NO_WRITE_TO_BINLOG BINARY LOGS")), (Here, Wait(1000)), (Here, Sql("PURGE BINARY LOGS BEFORE NOW() + INTERVAL 1 DAY"))]).not_simulated(),
    replica("replication_role", "the account of SERVER has its privilege through a role",
        &[(Primary, Sql("CREATE ROLE r_SERVER; GRANT REPLICATION SLAVE ON *.* TO r_SERVER; GRANT r_SERVER TO repl_SERVER ; \
            SET DEFAULT ROLE ALL TO repl_SERVER ; REVOKE REPLICATION SLAVE ON *.* FROM repl_SERVER "))]).only(MYSQL).not_simulated(),
    replica("receiver_gives_up", "SERVER gives up after two tries to connect",
        &[(Here, Sql("STOP REPLICA; CHANGE REPLICATION SOURCE TO SOURCE_RETRY_COUNT = 2; START REPLICA"))]).only(MYSQL).not_simulated(),
    replica("leftover_channel", "SERVER has a stopped channel from a migration",
        &[(Here, Sql("CHANGE REPLICATION SOURCE TO SOURCE_HOST = '127.0.0.1', SOURCE_PORT = 1 FOR CHANNEL 'old'"))]).only(MYSQL).not_simulated(),
    replica("parallel_applier", "SERVER applies with eight threads",
        &[(Here, Sql("STOP REPLICA; SET GLOBAL slave_parallel_threads = 8; START REPLICA"))]).only(MARIADB).not_simulated(),
    any("compressed_protocol", "SERVER compresses its replication connections",
        &[(Here, Sql("SET GLOBAL slave_compressed_protocol = ON"))]).only(MARIADB).not_simulated(),
    primary("disabled_event", "an event that deletes rows is disabled", &[(Here, Sql(
        "SET GLOBAL event_scheduler = ON; CREATE EVENT app.sweep ON SCHEDULE EVERY 1 SECOND DISABLE DO DELETE FROM app.t"))])
        .not_simulated(),
    replica("account_needs_tls", "the account of SERVER requires TLS",
        &[(Primary, Sql("ALTER USER repl_SERVER REQUIRE SSL"))]).only(MYSQL).not_simulated(),
    any("logged_scans", "SERVER logs each query that uses no index",
        &[(Here, Sql("SET GLOBAL slow_query_log = ON, GLOBAL log_queries_not_using_indexes = ON"))]).not_simulated(),
    replica("slow_heartbeat", "SERVER has MySQL's own heartbeat period",
        &[(Here, Sql("STOP REPLICA IO_THREAD; CHANGE REPLICATION SOURCE TO SOURCE_HEARTBEAT_PERIOD = 30; START REPLICA IO_THREAD"))]).only(MYSQL).not_simulated(),
    replica("instance_lock", "a backup holds the instance lock on SERVER",
        &[(Here, Hold("LOCK INSTANCE FOR BACKUP"))]).repair(&[(Here, Release)]).only(MYSQL).not_simulated(),
    replica("report_blocks_ddl", "a report on SERVER blocks a replicated ALTER TABLE",
        &[(Here, Hold("BEGIN; SELECT COUNT(*) FROM app.w")), (Primary, Sql("ALTER TABLE app.w COMMENT 'SERVER'"))])
        .repair(&[(Here, Release)]).not_simulated(),
];
