//! Lists and removes MariaDB's replication connections.
//!
//! MariaDB 11.8 crashes if `RESET SLAVE 'name' ALL` removes a connection during `SHOW ALL SLAVES STATUS`
//! (docs/internals/mysql-facts.md). All managers therefore run both statements under one user lock.

use std::sync::LazyLock;

/// The user lock. No cluster's lock has this name, because those begin with `conclave.`.
const LOCK: &str = "'conclave_slave_status'";

/// `SHOW ALL SLAVES STATUS`.
pub(super) fn list() -> &'static str {
    static LIST: LazyLock<String> = LazyLock::new(|| locked("SHOW ALL SLAVES STATUS"));
    &LIST
}

/// `RESET SLAVE ALL` for a connection. The default connection has no name; the server only empties that one.
pub(super) fn remove(name: &str) -> String {
    match name.is_empty() {
        true => "RESET SLAVE ALL".into(),
        false => locked(&format!("RESET SLAVE {} ALL", super::terms::quote(name))),
    }
}

/// One compound statement, so that neither an error nor a paused manager keeps the lock.
///
/// It waits for a holder that runs a statement, because a removal may take long. It does not wait for an idle holder,
/// which could otherwise block a failover. `KILL QUERY` skips the release, and the server counts how often a session
/// has taken a lock, so the session's next statement releases it in a loop.
fn locked(statement: &str) -> String {
    let release = format!("WHILE RELEASE_LOCK({LOCK}) DO DO 0; END WHILE");
    format!(
        "BEGIN NOT ATOMIC DECLARE EXIT HANDLER FOR SQLEXCEPTION BEGIN {release}; RESIGNAL; END; \
         busy: WHILE GET_LOCK({LOCK}, 0.05) = 0 DO \
         IF EXISTS (SELECT 1 FROM information_schema.processlist \
         WHERE ID = IS_USED_LOCK({LOCK}) AND COMMAND = 'Sleep') THEN LEAVE busy; END IF; END WHILE; \
         {statement}; {release}; END"
    )
}
