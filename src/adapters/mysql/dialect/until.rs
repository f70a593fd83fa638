//! The `UNTIL` clause of an applier, from a row of `SHOW REPLICA STATUS` or `SHOW SLAVE STATUS`.

use crate::adapters::mysql::reply::Named;

/// `None`: the applier was started without one. The row keeps the clause after the applier has reached it.
/// **Source:** MySQL manual, "SHOW REPLICA STATUS Statement"; MariaDB, "START REPLICA".
pub(super) fn read(row: &Named<'_>) -> Option<String> {
    let text = |column| row.text(column).unwrap_or_default();
    Some(match text("Until_Condition").as_str() {
        "" | "None" => return None,
        log @ ("Source" | "Master" | "Relay") => {
            let (log, file) = (log.to_uppercase(), text("Until_Log_File"));
            format!("{log}_LOG_FILE = '{file}', {log}_LOG_POS = {}", text("Until_Log_Pos"))
        }
        "Gtid" => "master_gtid_pos".into(),
        "DONE" => "SQL_AFTER_MTS_GAPS".into(),
        other => other.into(),
    })
}
