//! The statements that show errant transactions of MySQL, and that commit empty ones in their place.

use super::terms::quote;

/// Events that one statement reads.
pub(in crate::adapters::mysql) const PAGE: usize = 5000;

/// Reads the next events of a binary log file.
pub(in crate::adapters::mysql) fn events(file: &str, from: u64) -> String {
    format!("SHOW BINLOG EVENTS IN {} FROM {from} LIMIT {PAGE}", quote(file))
}

/// Asks whether the server is read-only. Privileged accounts may commit empty transactions there.
pub(in crate::adapters::mysql) const ASK_READ_ONLY: &str = "SELECT @@GLOBAL.read_only AS read_only";

/// Commits an empty transaction for each GTID. The server passes over those that it has.
pub(in crate::adapters::mysql) fn commit_empty(gtids: &[String]) -> String {
    let each = gtids.iter().map(|gtid| format!("SET gtid_next = {}; BEGIN; COMMIT; ", quote(gtid)));
    each.chain(["SET gtid_next = 'AUTOMATIC'".to_owned()]).collect()
}
