//! The statements that disable semi-sync without an OK to a waiting commit.

pub(in crate::adapters::mysql) const BLOCK_WRITES: &str = "SET GLOBAL super_read_only = ON";

/// The condition on a release without `super_read_only`. On MariaDB a `KILL` would itself end the wait.
pub(in crate::adapters::mysql) const NO_CLIENT_WAITS: &str = "NOT EXISTS (SELECT 1 FROM \
    information_schema.processlist WHERE STATE LIKE 'Waiting for semi-sync ACK%' AND USER <> 'system user' \
    AND (COMMAND <> 'Killed' OR @@version LIKE '%MariaDB%'))";

/// The condition that `holder` has the cluster's lock, and that its request for `super_read_only` holds new writes up.
pub(in crate::adapters::mysql) fn are_writes_blocked(lock: &str, holder: u32) -> String {
    format!(
        "(IS_USED_LOCK('{lock}') = {holder} AND (@@GLOBAL.super_read_only OR EXISTS (SELECT 1 FROM \
         information_schema.processlist WHERE ID = {holder} AND STATE LIKE 'Waiting for%lock')))"
    )
}

/// The sessions of every account, the managers' too: a script may use the same one.
pub(in crate::adapters::mysql) fn list_sessions(holder: u32) -> String {
    format!(
        "SELECT ID AS id, COMMAND = 'Sleep' AND ID NOT IN (SELECT trx_mysql_thread_id FROM \
         information_schema.innodb_trx) AS is_idle FROM information_schema.processlist \
         WHERE ID NOT IN (CONNECTION_ID(), {holder}) AND COMMAND NOT IN ('Daemon', 'Killed') \
         AND USER NOT IN ('system user', 'event_scheduler', 'unauthenticated user')"
    )
}

pub(in crate::adapters::mysql) fn disable_if(variable: &str, condition: &str) -> String {
    format!(
        "SET @holds = {condition}; SET @disable = IF(@holds, 'SET GLOBAL {variable} = OFF', 'DO 0'); \
         PREPARE disable_semi_sync FROM @disable; EXECUTE disable_semi_sync; SELECT @holds AS holds"
    )
}
