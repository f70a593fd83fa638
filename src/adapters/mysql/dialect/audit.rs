//! The statements of an audit, and the statements that enable events. All releases understand them.

use std::cmp::Reverse;

use conclave_core::{
    decide::rules::server::check::variable_names,
    model::{Blockage, Event, Lock, LockKind},
};
use mysql_async::Row;

use super::terms::quote;
use crate::adapters::mysql::reply::{Named, Odd};

/// Reads the process list once. Each row has the settings that say which further questions to ask, and counts a group of sessions.
/// `State` and `Time` are set only for sessions that wait for a lock, for disk space or in a commit.
pub(in crate::adapters::mysql) fn ask_activity() -> String {
    const WAITS: &str = "STATE LIKE 'Waiting for%lock' OR STATE LIKE 'Waiting for disk space%' \
        OR STATE IN ('waiting for handler commit', 'query end', 'Commit')";
    format!(
        "SELECT IF(USER IN ('system user', 'event_scheduler'), USER, '') AS User, IF({WAITS}, STATE, '') AS State, \
         IF({WAITS}, TIME, 0) AS Time, MIN(ID) AS Id, COUNT(*) AS sessions, @@performance_schema AS is_instrumented, \
         @@GLOBAL.read_only AS read_only, @@GLOBAL.max_connections AS most \
         FROM information_schema.processlist GROUP BY 1, 2, 3 ORDER BY 3 DESC, 4"
    )
}

/// The number of connections in the reply to [`ask_activity`] that count for `max_connections`.
pub(in crate::adapters::mysql) fn connections(rows: &[Row]) -> Result<u64, Odd> {
    rows.iter().map(Named).try_fold(0_u64, |sum, row| {
        Ok(sum.saturating_add(if row.text("User")?.is_empty() {
            row.value("sessions")?
        } else {
            0
        }))
    })
}

const COMMIT_STATES: [&str; 3] = ["waiting for handler commit", "query end", "Commit"];

/// Every session. Unlike `information_schema.processlist` it needs no temporary table, so it works on a full disk.
pub(in crate::adapters::mysql) const ASK_SESSIONS: &str = "SHOW PROCESSLIST";

/// The holders of locks on the whole server. Before MySQL 8.0 the table is empty or missing.
pub(in crate::adapters::mysql) const ASK_LOCKS: &str = "SELECT m.OBJECT_TYPE AS kind, t.PROCESSLIST_ID AS id, t.PROCESSLIST_USER AS account \
     FROM performance_schema.metadata_locks m JOIN performance_schema.threads t ON t.THREAD_ID = m.OWNER_THREAD_ID \
     WHERE m.OBJECT_TYPE IN ('GLOBAL', 'BACKUP LOCK') AND m.LOCK_TYPE = 'SHARED' AND m.LOCK_STATUS = 'GRANTED'";

/// An applier that waits for a row lock. The process list does not show that.
pub(in crate::adapters::mysql) const ASK_ROW_LOCKS: &str = "SELECT t.trx_id FROM information_schema.innodb_trx t JOIN information_schema.processlist p \
     ON p.ID = t.trx_mysql_thread_id WHERE t.trx_state = 'LOCK WAIT' AND p.USER = 'system user' \
     AND t.trx_wait_started < NOW() - INTERVAL 1 SECOND";

/// The events, and the scheduler.
pub(in crate::adapters::mysql) const ASK_EVENTS: &str = "SELECT EVENT_SCHEMA AS db, EVENT_NAME AS name, DEFINER AS definer, STATUS AS status, \
     CHARACTER_SET_CLIENT AS client_set, COLLATION_CONNECTION AS text_order FROM information_schema.events WHERE STATUS <> 'DISABLED'; SELECT @@GLOBAL.event_scheduler AS scheduler";

/// Settings that a replica needs in order to follow or to lead. `SHOW VARIABLES` leaves out a name that a release lacks.
pub(in crate::adapters::mysql) fn ask_settings() -> String {
    let names: Vec<String> = ["binlog_format", "event_scheduler"]
        .into_iter()
        .chain(variable_names())
        .map(quote)
        .collect();
    format!("SHOW GLOBAL VARIABLES WHERE Variable_name IN ({})", names.join(", "))
}

/// `ALTER INSTANCE DISABLE INNODB REDO_LOG` and the end of the certificate show in no variable.
pub(in crate::adapters::mysql) const ASK_STATES: &str =
    "SHOW GLOBAL STATUS WHERE Variable_name IN ('Innodb_redo_log_enabled', 'Ssl_server_not_after')";

pub(in crate::adapters::mysql) const ASK_NAMED_ZONES: &str =
    "SELECT CONVERT_TZ('2020-01-01', '+00:00', 'Europe/Berlin') IS NOT NULL";

/// See [`conclave_core::model::Setup::users`].
pub(in crate::adapters::mysql) const ASK_USERS: &str =
    "SELECT DISTINCT User FROM mysql.user WHERE Host NOT IN ('localhost', '127.0.0.1', '::1')";

/// The options of MySQL 8's channels that checks need. A primary's channels lead out of the cluster.
pub(in crate::adapters::mysql) const ASK_CHANNEL_OPTIONS: &str = "SELECT NETWORK_INTERFACE AS SOURCE_BIND, NETWORK_NAMESPACE, \
     SOURCE_CONNECTION_AUTO_FAILOVER, \
     IF(ASSIGN_GTIDS_TO_ANONYMOUS_TRANSACTIONS_TYPE = 'OFF', '', ASSIGN_GTIDS_TO_ANONYMOUS_TRANSACTIONS_TYPE) \
     AS ASSIGN_GTIDS_TO_ANONYMOUS_TRANSACTIONS FROM performance_schema.replication_connection_configuration \
     JOIN performance_schema.replication_applier_configuration USING (CHANNEL_NAME) WHERE @@GLOBAL.read_only";

/// See [`conclave_core::model::Setup::unloaded_plugins`].
pub(in crate::adapters::mysql) const ASK_UNLOADED_PLUGINS: &str = "SELECT DISTINCT plugin FROM mysql.user WHERE LENGTH(plugin) > 0 AND \
     CAST(LOWER(plugin) AS BINARY) NOT IN (SELECT CAST(LOWER(PLUGIN_NAME) AS BINARY) FROM information_schema.plugins WHERE PLUGIN_STATUS = 'ACTIVE')";

/// See [`conclave_core::model::Setup::privileged_clients`]. An account can activate each role that it has.
pub(in crate::adapters::mysql) const ASK_PRIVILEGED_CLIENTS: &str = "WITH RECURSIVE p (account, host) AS (\
     SELECT User, Host FROM mysql.user WHERE Super_priv = 'Y' UNION SELECT USER, HOST FROM mysql.global_grants WHERE PRIV = 'CONNECTION_ADMIN' \
     UNION SELECT e.TO_USER, e.TO_HOST FROM mysql.role_edges e JOIN p ON e.FROM_USER = p.account AND e.FROM_HOST = p.host) \
     SELECT DISTINCT p.account FROM p JOIN information_schema.processlist l ON CAST(l.USER AS BINARY) = CAST(p.account AS BINARY) \
     WHERE p.host NOT IN ('localhost', '127.0.0.1', '::1') AND l.HOST NOT LIKE 'localhost%' AND l.HOST <> '' AND l.COMMAND NOT LIKE 'Binlog Dump%' AND NOT @@GLOBAL.read_only";

pub(in crate::adapters::mysql) const STOP_SCHEDULER: &str = "SET GLOBAL event_scheduler = OFF";

pub(in crate::adapters::mysql) const START_SCHEDULER: &str = "SET GLOBAL event_scheduler = ON";

/// The server's files, its port, and this connection's address as the server sees it. `SHOW VARIABLES` leaves
/// out a name that a release lacks.
pub(in crate::adapters::mysql) const ASK_FILES: &str = "SHOW GLOBAL VARIABLES WHERE Variable_name IN ('datadir', 'init_file', 'log_bin_basename', 'pid_file', 'port', 'server_uuid'); \
     SELECT HOST AS peer FROM information_schema.processlist WHERE ID = CONNECTION_ID()";

/// The rows of these accounts. Each release has other columns.
pub(in crate::adapters::mysql) fn ask_accounts<'a>(
    accounts: impl Iterator<Item = &'a str>,
) -> String {
    let names: Vec<String> = accounts.map(quote).collect();
    format!("SELECT * FROM mysql.user WHERE User IN ({})", names.join(", "))
}

/// MariaDB's `mysql.user` does not show whether an account is locked.
pub(in crate::adapters::mysql) const ASK_LOCKED_ON_MARIADB: &str = "SELECT User, Host FROM mysql.global_priv \
     WHERE JSON_VALUE(Priv, '$.account_locked') IN ('true', '1')";

/// The blockages in the reply to [`ask_activity`], or in the reply to [`ASK_SESSIONS`].
pub(in crate::adapters::mysql) fn waits(rows: &[Row]) -> Result<Vec<Blockage>, Odd> {
    let (mut applier, mut commits) = (None, Vec::new());
    for row in rows.iter().map(Named) {
        let state = row.maybe("State")?.unwrap_or_default();
        let is_for_lock = state.starts_with("Waiting for") && state.ends_with("lock");
        let is_for_disk = state.starts_with("Waiting for disk space");
        let is_commit = COMMIT_STATES.iter().any(|it| it.eq_ignore_ascii_case(&state));
        // The time of a replication thread is its lag, so it does not tell how long the thread has waited.
        if row.text("User")? == "system user" {
            applier =
                applier.or((is_for_lock || is_for_disk).then_some(Blockage::Applier { state }));
        } else if is_commit || is_for_disk {
            commits.push((Reverse(row.value::<i64>("Time")?), row.value::<u64>("Id")?, state));
        }
    }
    let oldest = commits.into_iter().min().filter(|(Reverse(seconds), ..)| *seconds >= 1);
    let commit = oldest.map(|(_, connection, state)| Blockage::Commit { connection, state });
    Ok(applier.into_iter().chain(commit).collect())
}

/// What the reply to [`ASK_LOCKS`] shows.
pub(in crate::adapters::mysql) fn locks(rows: &[Row]) -> Result<Vec<Blockage>, Odd> {
    let lock = |row: Named<'_>| {
        let kind =
            if row.text("kind")? == "GLOBAL" { LockKind::GlobalRead } else { LockKind::Backup };
        let holder = row.value("id").ok().zip(row.maybe("account")?);
        Ok(Blockage::Locked { lock: Lock { kind, holder } })
    };
    rows.iter().map(Named).map(lock).collect()
}

/// An event of the first reply to [`ASK_EVENTS`].
pub(in crate::adapters::mysql) struct Listed {
    pub(in crate::adapters::mysql) event: Event,
    /// Otherwise replication has disabled it.
    pub(in crate::adapters::mysql) is_enabled: bool,
    definer: String,
    /// The character set and the collation of the session that has created it.
    context: (String, String),
}

pub(in crate::adapters::mysql) fn events(rows: &[Row]) -> Result<Vec<Listed>, Odd> {
    let listed = |row: Named<'_>| {
        let event = Event { schema: row.text("db")?, name: row.text("name")? };
        Ok(Listed {
            event,
            is_enabled: row.text("status")? == "ENABLED",
            definer: row.text("definer")?,
            context: (row.text("client_set")?, row.text("text_order")?),
        })
    };
    rows.iter().map(Named).map(listed).collect()
}

impl Listed {
    /// `ALTER EVENT` stores these settings of its session, and the event then runs with them.
    pub(in crate::adapters::mysql) fn set_context(&self) -> String {
        let client = if self.enable().is_ascii() { &self.context.0 } else { "utf8mb4" };
        format!(
            "SET character_set_client = {}, collation_connection = {}",
            quote(client),
            quote(&self.context.1)
        )
    }

    /// Without `DEFINER` the event would run with the privileges of the managers' account.
    pub(in crate::adapters::mysql) fn enable(&self) -> String {
        self.alter("ENABLE")
    }

    /// Disables it on this server alone.
    pub(in crate::adapters::mysql) fn set_aside(&self) -> String {
        format!("SET sql_log_bin = 0; {}; SET sql_log_bin = 1", self.alter("DISABLE"))
    }

    fn alter(&self, state: &str) -> String {
        let (user, host) = self.definer.rsplit_once('@').unwrap_or((&self.definer, ""));
        let name = |name: &str| format!("`{}`", name.replace('`', "``"));
        let (schema, event) = (name(&self.event.schema), name(&self.event.name));
        format!("ALTER DEFINER = {}@{} EVENT {schema}.{event} {state}", quote(user), quote(host))
    }
}

/// How many replication threads execute a transaction and wait for no lock. Idle and blocked threads have states
/// that begin with "Waiting"; a wait for a row lock shows only in `innodb_trx`.
pub(in crate::adapters::mysql) const COUNT_BUSY_APPLIERS: &str = "SELECT COUNT(*) AS busy FROM information_schema.processlist \
     WHERE USER = 'system user' AND STATE <> '' AND STATE NOT LIKE 'Waiting%' AND STATE NOT LIKE '%has read all relay log%' \
     AND STATE NOT LIKE '%onnecting%' AND NOT EXISTS (SELECT 1 FROM information_schema.innodb_trx t \
     JOIN information_schema.processlist p ON p.ID = t.trx_mysql_thread_id \
     WHERE t.trx_state = 'LOCK WAIT' AND p.USER = 'system user')";
