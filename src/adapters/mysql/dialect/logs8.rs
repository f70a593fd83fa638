//! A server's own logs, in the words of MySQL 8.4 and 9: its binary log files, and the lines of its
//! error log that tell of its life.

use conclave_core::model::{GtidSet, LogMark};
use mysql_async::Row;

use super::terms::quote;
use crate::adapters::mysql::reply::{Named, Odd};

/// The files with their sizes; then where they are, and whether the error log can be read.
pub(super) const LIST: &str = "SHOW BINARY LOGS; SELECT @@log_bin_basename AS base, \
    @@performance_schema AS readable";

/// The table holds what was in the file when the server started, too [ran]. Rows come in the order
/// of the file; the time in them is a wall clock's. `CONCAT` keeps the optimizer from using the index on `ERROR_CODE`,
/// which would sort the rows of a longer log by their codes.
/// **Source:** MySQL manual, "The error_log Table"; error reference for the codes.
pub(super) const MARKS: &str = "SELECT ERROR_CODE AS code, FLOOR(UNIX_TIMESTAMP(LOGGED)) AS logged \
    FROM performance_schema.error_log WHERE CONCAT(ERROR_CODE) IN ('MY-010116', 'MY-010931', 'MY-013172', 'MY-011153')";

/// A binary log file as it is listed.
#[derive(Debug, PartialEq, Eq)]
pub(in crate::adapters::mysql) struct Listed {
    /// Its name.
    pub(in crate::adapters::mysql) name: String,
    /// Its size in bytes.
    pub(in crate::adapters::mysql) size: u64,
    /// Its full path.
    pub(in crate::adapters::mysql) path: String,
}

/// The first two events of a file: its format, and what was logged before it.
pub(super) fn head(file: &str) -> String {
    format!("SHOW BINLOG EVENTS IN {} LIMIT 2", quote(file))
}

/// The event at a place in a file. There is an error if none begins there [ran].
pub(super) fn event_at(file: &str, at: u64) -> String {
    format!("SHOW BINLOG EVENTS IN {} FROM {at} LIMIT 1", quote(file))
}

pub(super) fn listed(sets: &[Vec<Row>]) -> Result<(Vec<Listed>, bool), Odd> {
    let [files, settings] = sets else {
        return Err(Odd(format!("expected 2 result sets about binary logs, found {}", sets.len())));
    };
    let settings = settings.first().map(Named);
    let settings = settings.ok_or_else(|| Odd("the server returned no settings".into()))?;
    let base = settings.text("base")?;
    let dir = base.rsplit_once('/').map_or("", |(dir, _)| dir);
    let of_row = |row: &Row| {
        let row = Named(row);
        let name = row.text("Log_name")?;
        let path = format!("{dir}/{name}");
        Ok(Listed { size: row.value("File_size")?, path, name })
    };
    let files = files.iter().map(of_row).collect::<Result<_, Odd>>()?;
    Ok((files, settings.flag("readable")?))
}

/// What was logged before a file, from its first events.
pub(super) fn previous(sets: &[Vec<Row>]) -> Result<GtidSet, Odd> {
    for row in sets.first().into_iter().flatten().map(Named) {
        if row.text("Event_type")? == "Previous_gtids" {
            return row.value("Info");
        }
    }
    Err(Odd("a binary log file does not list the GTIDs that precede it".into()))
}

/// The kind of the event and its description, if it is the last one of a file of that size.
pub(super) fn last_event(sets: &[Vec<Row>], size: u64) -> Result<Option<[String; 2]>, Odd> {
    let Some(row) = sets.first().and_then(|rows| rows.first()).map(Named) else { return Ok(None) };
    let is_last = row.value::<u64>("End_log_pos")? == size;
    let event = [row.text("Event_type")?, row.text("Info").unwrap_or_default()];
    Ok(is_last.then_some(event))
}

pub(super) fn marks(sets: &[Vec<Row>]) -> Result<Vec<LogMark>, Odd> {
    let of_row = |row: &Row| match Named(row).text("code")?.as_str() {
        "MY-010116" => Ok(LogMark::Starting),
        "MY-010931" => Ok(LogMark::Ready),
        "MY-013172" => Ok(LogMark::ShutdownAsked),
        "MY-011153" => Ok(LogMark::TimedOut),
        other => {
            Err(Odd(format!("the error log query asked for four error codes and returned {other}")))
        }
    };
    sets.first().into_iter().flatten().map(of_row).collect()
}

/// The time of the last semi-sync timeout in the same reply.
pub(super) fn timed_out_at(sets: &[Vec<Row>]) -> Option<u64> {
    let mut rows = sets.first().into_iter().flatten().map(Named);
    let last = rows.rfind(|it| it.text("code").is_ok_and(|code| code == "MY-011153"))?;
    last.text("logged").ok()?.parse().ok()
}
