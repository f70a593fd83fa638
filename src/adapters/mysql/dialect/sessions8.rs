//! Who is connected to a MySQL 8.4 or 9, what they are at, and how they are cut.

use std::collections::{BTreeMap, BTreeSet};

use conclave_core::model::{Busy, GtidSet, Survey, Work};
use mysql_async::Row;

use super::{
    super::reply::{Named, Odd},
    terms::quote,
};

/// The sessions of all accounts but the managers' own, replicas' left out. The lists of
/// transactions and of locked tables are of a moment later each. With the performance schema off
/// the last of them is empty: see [`ASK_LOCKING`]. A `SHOW CREATE USER` locks `mysql.user` as `LOCK TABLES ... READ` does.
pub(super) fn list(admin: &str) -> String {
    format!(
        "SELECT p.ID AS id, p.USER AS account, p.HOST AS host, p.COMMAND AS command, \
         p.TIME AS seconds FROM information_schema.processlist p WHERE p.ID <> CONNECTION_ID() \
         AND p.USER NOT IN ('system user', 'event_scheduler', 'unauthenticated user', {}) \
         AND p.COMMAND NOT LIKE 'Binlog Dump%' AND p.COMMAND NOT IN ('Daemon', 'Killed'); \
         SELECT trx_mysql_thread_id AS id, TIMESTAMPDIFF(SECOND, trx_started, NOW()) AS seconds \
         FROM information_schema.innodb_trx WHERE trx_mysql_thread_id > 0; \
         SELECT DISTINCT t.PROCESSLIST_ID AS id FROM performance_schema.metadata_locks m \
         JOIN performance_schema.threads t ON t.THREAD_ID = m.OWNER_THREAD_ID \
         WHERE m.OBJECT_TYPE = 'TABLE' AND m.LOCK_STATUS = 'GRANTED' \
         AND (m.LOCK_TYPE = 'SHARED_NO_READ_WRITE' OR m.LOCK_TYPE = 'SHARED_READ_ONLY' AND m.OBJECT_SCHEMA <> 'mysql') \
         AND t.PROCESSLIST_ID IS NOT NULL",
        quote(admin)
    )
}

/// With the performance schema off only InnoDB's report tells that somebody holds tables locked (its own
/// tables, and against writers only as well), and not who [ran]. A statement looks the same for a moment
/// as it begins and ends, and a client that never pauses does now and then in two reports: hence five.
pub(super) const ASK_LOCKING: &str = "SELECT @@performance_schema AS is_told; \
    SHOW ENGINE INNODB STATUS; DO IF(@@performance_schema, 0, SLEEP(0.031)); \
    SHOW ENGINE INNODB STATUS; DO IF(@@performance_schema, 0, SLEEP(0.017)); \
    SHOW ENGINE INNODB STATUS; DO IF(@@performance_schema, 0, SLEEP(0.023)); \
    SHOW ENGINE INNODB STATUS; DO IF(@@performance_schema, 0, SLEEP(0.029)); \
    SHOW ENGINE INNODB STATUS";

/// What stands for the sessions that have tables locked between two statements, by all of these reports;
/// `None`: one is not whole.
fn locking(reports: &[String]) -> Option<BTreeSet<&str>> {
    let all = reports.iter().map(|report| holders(report));
    all.reduce(|some, more| Some(&some? & &more?)).flatten()
}

fn holders(report: &str) -> Option<BTreeSet<&str>> {
    let (_, list) = report.split_once("LIST OF TRANSACTIONS FOR EACH SESSION:")?;
    let is_whole =
        list.contains("END OF INNODB MONITOR OUTPUT") && !list.contains("... truncated...");
    is_whole.then(|| list.split("---TRANSACTION ").skip(1).filter_map(holder).collect())
}

fn holder(transaction: &str) -> Option<&str> {
    let (head, tables) = transaction.split_once("\nmysql tables in use ")?;
    let (_, locked) = tables.split_once(", locked ")?;
    head.strip_suffix(", not started").filter(|_| !locked.starts_with('0'))
}

/// Why somebody may hold tables locked who is not in the list; empty: nobody does.
fn hidden(sets: &[Vec<Row>]) -> Result<String, Odd> {
    let [is_told, reports @ ..] = sets else { return Ok(String::new()) };
    let text = |rows: &Vec<Row>, column| match rows.first() {
        Some(row) => Named(row).text(column),
        None => Err(Odd(format!("the server's reply lacks column {column}"))),
    };
    if text(is_told, "is_told")? == "1" {
        return Ok(String::new());
    }
    let reports: Vec<String> =
        reports.iter().map(|report| text(report, "Status")).collect::<Result<_, _>>()?;
    let why = match locking(&reports) {
        Some(locking) if locking.is_empty() => return Ok(String::new()),
        Some(_) => "a session holds LOCK TABLES, and performance_schema = OFF hides which session",
        None => {
            "with performance_schema = OFF the server does not show which sessions hold table \
             locks"
        }
    };
    Ok(why.into())
}

/// A session, and what it is at if it is at anything.
pub(in crate::adapters::mysql) struct Client {
    /// Its number.
    pub(in crate::adapters::mysql) id: u64,
    /// Its account.
    pub(in crate::adapters::mysql) account: String,
    /// What it is at.
    pub(in crate::adapters::mysql) busy: Option<Busy>,
}

/// The replies to [`list`].
pub(super) fn clients(sets: &[Vec<Row>]) -> Result<Vec<Client>, Odd> {
    let [sessions, transactions, locks, ..] = sets else {
        return Err(Odd(format!("expected 3 result sets about sessions, found {}", sets.len())));
    };
    let mut open = BTreeMap::new();
    for row in transactions.iter().map(Named) {
        let seconds: Option<String> = row.maybe("seconds")?;
        open.insert(row.value::<u64>("id")?, seconds.and_then(|text| text.parse().ok()));
    }
    let locking = ids(Some(locks))?;
    let mut out = Vec::new();
    for row in sessions.iter().map(Named) {
        let id: u64 = row.value("id")?;
        let seconds: i64 = row.value("seconds")?;
        let seconds = u64::try_from(seconds).unwrap_or(0);
        let (account, host) = (row.text("account")?, row.maybe("host")?.unwrap_or_default());
        let host = host.rsplit_once(':').map_or(host.clone(), |(name, _)| name.to_owned());
        let work = match (locking.contains(&id), open.get(&id), &*row.text("command")?) {
            (true, _, _) => Some((Work::Locks, seconds)),
            (false, Some(since), _) => Some((Work::Transaction, since.unwrap_or(seconds))),
            (false, None, "Sleep") => None,
            (false, None, _) => Some((Work::Statement, seconds)),
        };
        let busy = |(what, seconds)| Busy { id, account: account.clone(), host, what, seconds };
        let busy = work.map(busy);
        out.push(Client { id, account, busy });
    }
    Ok(out)
}

/// Who runs a statement that writes, commits, or holds tables locked against readers: each holds one of
/// these two while it does. An open transaction between two statements holds neither [ran].
pub(super) const ASK_WRITERS: &str = "SELECT DISTINCT t.PROCESSLIST_ID AS id \
    FROM performance_schema.metadata_locks m \
    JOIN performance_schema.threads t ON t.THREAD_ID = m.OWNER_THREAD_ID \
    WHERE m.OBJECT_TYPE IN ('GLOBAL', 'COMMIT') AND m.LOCK_STATUS = 'GRANTED' \
    AND t.PROCESSLIST_ID IS NOT NULL";

/// Sessions by their numbers.
pub(super) fn ids(rows: Option<&Vec<Row>>) -> Result<BTreeSet<u64>, Odd> {
    rows.into_iter().flatten().map(|row| Named(row).value("id")).collect()
}

/// The replies to [`list`], to the question for what the binary log leaves out, and to [`ASK_LOCKING`].
pub(super) fn surveyed(sets: &[Vec<Row>]) -> Result<Survey, Odd> {
    let busy = clients(sets)?.into_iter().filter_map(|client| client.busy).collect();
    let binlog_filters = super::settings::binlog_filters(sets.get(3))?;
    let hidden = hidden(sets.get(4..).unwrap_or_default())?;
    Ok(Survey { busy, binlog_filters, hidden, ..Survey::default() })
}

/// Writes end. Whoever waits behind this waits for as long, so it gives up soon; a second is the
/// least that can be said. Read back at once: what is executed then is all there will be.
pub(super) const CLOSE: &str = "SET SESSION lock_wait_timeout = 1; \
    SET GLOBAL super_read_only = ON; \
    SELECT @@GLOBAL.super_read_only AS closed, @@GLOBAL.gtid_executed AS executed";

/// What was executed by then, if it says that it is closed. Without GTIDs the next look tells.
pub(super) fn closed(sets: &[Vec<Row>]) -> Result<Option<GtidSet>, Odd> {
    let Some(row) = sets.last().and_then(|rows| rows.first()).map(Named) else { return Ok(None) };
    let executed = row.flag("closed")?.then(|| row.value("executed")).transpose()?;
    Ok(executed.filter(|executed: &GtidSet| !executed.is_empty()))
}

/// Runs a `KILL` statement, if that connection holds the lock when the server comes to it.
pub(super) fn kill(statement: &str, lock: &str, holder: u32) -> String {
    format!(
        "SET @kill = IF(IS_USED_LOCK('{lock}') = {holder}, '{statement}', 'DO 0'); \
         PREPARE kill_session FROM @kill; EXECUTE kill_session"
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    /// As MySQL 9.7.4 prints it, shortened.
    const REPORT: &str = "\
------------
TRANSACTIONS
------------
LIST OF TRANSACTIONS FOR EACH SESSION:
---TRANSACTION 421, not started
0 lock struct(s), heap size 1128, 0 row lock(s)
---TRANSACTION 422, not started
mysql tables in use 1, locked 1
0 lock struct(s), heap size 1128, 0 row lock(s)
---TRANSACTION 423, not started
mysql tables in use 1, locked 0
0 lock struct(s), heap size 1128, 0 row lock(s)
---TRANSACTION 5012, ACTIVE (PREPARED) 0 sec
mysql tables in use 1, locked 1
1 lock struct(s), heap size 1128, 0 row lock(s), undo log entries 1
MySQL thread id 14, OS thread handle 139, query id 40 localhost root
--------
FILE I/O
--------
END OF INNODB MONITOR OUTPUT
============================
";

    #[test]
    fn locked_tables_between_two_statements_are_told_by_a_whole_report_only() {
        assert_eq!(holders(REPORT), Some(["422"].into()));
        assert_eq!(holders(&REPORT.replace("END OF", "")), None);
        assert_eq!(holders(&REPORT.replace("FILE I/O", "... truncated...")), None);
        assert_eq!(holders(""), None);
    }

    #[test]
    fn session_that_is_met_between_two_statements_in_some_reports_only_holds_no_tables_locked() {
        let idle = REPORT.replace("in use 1, locked 1", "in use 1, locked 0");
        let reports = |all: &[&str]| all.iter().map(|text| (*text).to_owned()).collect::<Vec<_>>();
        assert_eq!(locking(&reports(&[REPORT; 5])), Some(["422"].into()));
        assert_eq!(locking(&reports(&[REPORT, REPORT, &idle, REPORT, REPORT])), Some([].into()));
        assert_eq!(locking(&reports(&[REPORT, "", REPORT])), None);
        assert_eq!(locking(&[]), None);
    }
}
