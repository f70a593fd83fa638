//! Finds transactions in a server's binary log over SQL, and commits empty transactions.

use conclave_core::{
    model::{GtidSet, Mono, gtid::Origin},
    ports::{Place, PortError, Trouble},
};

use super::{
    MysqlPort,
    dialect::{Dialect, errant},
    fault::Fault,
    reply::{Named, Odd},
    wire::Wire,
};

/// Statements that are kept of one transaction, and characters of one statement.
pub(super) const STATEMENTS: usize = 20;
const CHARACTERS: usize = 500;
/// Empty transactions that are sent at once.
const BATCH: usize = 100;

/// A transaction in a binary log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LoggedTransaction {
    /// Its GTID.
    pub gtid: String,
    /// The file that holds it.
    pub file: String,
    /// The position of its first event.
    pub position: u64,
    /// Its first statements. Row events are named with their table.
    pub statements: Vec<String>,
}

/// Collects the wanted transactions from the rows of `SHOW BINLOG EVENTS`.
struct Collector<'a> {
    wanted: &'a GtidSet,
    most: usize,
    found: Vec<LoggedTransaction>,
    /// The GTIDs of `found`. One of MariaDB's stands for the lower numbers of its server too.
    read: GtidSet,
    /// The events that come now belong to the last of `found`.
    is_inside: bool,
    /// The tables that row events name by number.
    tables: Vec<(String, String)>,
}

impl<'a> Collector<'a> {
    fn new(wanted: &'a GtidSet, most: usize) -> Self {
        let (found, read, tables) = Default::default();
        Self { wanted, most, found, read, is_inside: false, tables }
    }

    fn add(&mut self, file: &str, position: u64, kind: &str, info: &str) {
        let table_id = || info.split_whitespace().nth(1).unwrap_or_default().to_owned();
        let statement = match kind {
            "Gtid" | "Gtid_tagged" | "Gtid_tagged_log" | "Anonymous_Gtid" => {
                let (gtid, own, with_lower) = named_in(info).unwrap_or_default();
                let is_wanted = !own.is_empty() && own.is_subset(self.wanted);
                self.is_inside = is_wanted && self.found.len() < self.most;
                if self.is_inside {
                    self.read = self.read.union(&with_lower);
                }
                self.tables.clear();
                let (gtid, file) = (gtid.to_owned(), file.to_owned());
                self.found.extend(self.is_inside.then(|| LoggedTransaction {
                    gtid,
                    file,
                    position,
                    statements: Vec::new(),
                }));
                return;
            }
            _ if !self.is_inside => return,
            "Table_map" => {
                let name =
                    info.split_once('(').map_or(info, |(_, name)| name.trim_end_matches(')'));
                self.tables.push((table_id(), name.to_owned()));
                return;
            }
            "Query" | "Query_compressed" | "Rows_query" | "Annotate_rows"
            | "Execute_load_query"
                if !["BEGIN", "COMMIT"].contains(&info) =>
            {
                printable(info)
            }
            _ if kind.contains("_rows") => {
                let table = self.tables.iter().find(|(id, _)| *id == table_id());
                printable(&format!(
                    "{kind} on {}",
                    table.map_or("an unknown table", |(_, name)| name)
                ))
            }
            _ => return,
        };
        let last = self.found.last_mut().map(|last| &mut last.statements);
        if let Some(all) =
            last.filter(|all| all.len() < STATEMENTS && all.last() != Some(&statement))
        {
            all.push(statement);
        }
    }

    fn is_done(&self) -> bool {
        !self.is_inside && (self.found.len() >= self.most || self.wanted.is_subset(&self.read))
    }
}

/// The GTID of an event: its text, its set, and that set with the lower numbers that a GTID of MariaDB implies.
fn named_in(info: &str) -> Option<(&str, GtidSet, GtidSet)> {
    if info.starts_with("SET ") {
        let gtid = info.split('\'').nth(1)?;
        let set: GtidSet = gtid.parse().ok()?;
        return Some((gtid, set.clone(), set));
    }
    let gtid = info.rsplit_once("GTID ")?.1.split(' ').next()?;
    let mut parts = gtid.split('-');
    let origin =
        Origin::Domain { domain: parts.next()?.parse().ok()?, server: parts.next()?.parse().ok()? };
    let number: u64 = parts.next()?.parse().ok().filter(|it| *it > 0)?;
    let all = GtidSet::up_to(origin.clone(), number);
    let own = if number > 1 { all.minus(&GtidSet::up_to(origin, number - 1)) } else { all.clone() };
    Some((gtid, own, all))
}

/// One line, without control characters, and without the part that may hold a password or its hash.
pub(super) fn printable(statement: &str) -> String {
    let upper = statement.to_ascii_uppercase();
    let secret = ["IDENTIFIED", "PASSWORD"]
        .into_iter()
        .filter_map(|word| Some(upper.find(word)? + word.len()))
        .min()
        .filter(|_| !conclave_core::decide::rules::server::errant::is_inert_on_mariadb(statement));
    let shown =
        secret.map_or_else(|| statement.to_owned(), |end| format!("{} ***", &statement[..end]));
    let mut line: String =
        shown.chars().map(|c| if c.is_control() { ' ' } else { c }).take(CHARACTERS).collect();
    if shown.chars().count() > CHARACTERS {
        line += "...";
    }
    line
}

fn odd(odd: Odd) -> Fault {
    Fault::Odd(odd.0)
}

/// Reads the files that hold some of the wanted transactions, oldest first. Returns whether none of them is purged.
async fn collect(
    wire: &mut Wire,
    collector: &mut Collector<'_>,
    deadline: Mono,
) -> Result<bool, Fault> {
    let dialect = Dialect::of(wire.version()).map_err(Fault::Local)?;
    let sets = wire.run(dialect.list_logs(), deadline).await?;
    let (files, _) = dialect.listed_logs(&sets).map_err(odd)?;
    let mut holders = Vec::new();
    let mut until_end = collector.wanted.clone();
    for file in files.iter().rev() {
        if until_end.is_empty() {
            break;
        }
        let sets = wire.run(&dialect.log_head(&file.name), deadline).await?;
        let before = dialect.previous(&sets).map_err(odd)?.common(collector.wanted);
        holders.extend((before != until_end).then_some(&file.name));
        until_end = before;
    }
    for file in holders.into_iter().rev() {
        let mut from = 4;
        while !collector.is_done() {
            let sets = wire.run(&errant::events(file, from), deadline).await?;
            let rows: Vec<Named<'_>> = sets.iter().flatten().map(Named).collect();
            // The events inside a compressed transaction share its position, so a page ends before its last position.
            let last: u64 = rows.last().map_or(Ok(from), |row| row.value("Pos")).map_err(odd)?;
            let is_last_page = rows.len() < errant::PAGE;
            for row in &rows {
                let position = row.value("Pos").map_err(odd)?;
                if is_last_page || position < last || last == from {
                    let info = String::from_utf8_lossy(&row.bytes("Info")).into_owned();
                    collector.add(file, position, &row.text("Event_type").map_err(odd)?, &info);
                }
            }
            match rows.last().filter(|_| !is_last_page) {
                Some(row) if last == from => from = row.value("End_log_pos").map_err(odd)?,
                Some(_) => from = last,
                None => break,
            }
        }
    }
    Ok(until_end.is_empty())
}

impl MysqlPort {
    /// The first `most` of the `wanted` transactions that a server's binary log still holds.
    ///
    /// # Errors
    /// The server was not reached, the account lacks `REPLICATION SLAVE`, or the files were not read in time.
    pub async fn transactions(
        &self,
        place: &Place,
        (wanted, most): (&GtidSet, usize),
        deadline: Mono,
    ) -> Result<Vec<LoggedTransaction>, PortError> {
        Ok(self.read_transactions(place, (wanted, most), deadline).await?.0)
    }

    /// [`MysqlPort::transactions`], and whether these are all of the wanted ones.
    pub(super) async fn read_transactions(
        &self,
        place: &Place,
        (wanted, most): (&GtidSet, usize),
        deadline: Mono,
    ) -> Result<(Vec<LoggedTransaction>, bool), PortError> {
        let target = self.shared.target(place)?;
        let fail =
            |fault: Fault| fault.not_done(&format!("read the binary log of {}", target.label));
        let mut wire = Wire::open(&target, deadline).await.map_err(fail)?;
        let mut collector = Collector::new(wanted, most);
        let has_all = collect(&mut wire, &mut collector, deadline).await.map_err(fail)?;
        wire.close(deadline).await;
        Ok((collector.found, has_all && wanted.is_subset(&collector.read)))
    }

    /// Commits an empty transaction for each of these GTIDs on a writable server. Repeating it is harmless.
    ///
    /// # Errors
    /// The server is read-only, or a statement failed. The transactions before that one stay committed.
    pub async fn commit_empty(
        &self,
        place: &Place,
        gtids: &[String],
        deadline: Mono,
    ) -> Result<(), PortError> {
        let target = self.shared.target(place)?;
        let what = format!("commit empty transactions on {}", target.label);
        let fail = |fault: Fault| PortError {
            trouble: fault.trouble(),
            certainty: fault.certainty(),
            why: format!("{what}: {}", fault.found()),
        };
        let mut wire = Wire::open(&target, deadline).await.map_err(fail)?;
        for batch in gtids.chunks(BATCH) {
            let sets = wire.run(errant::ASK_READ_ONLY, deadline).await.map_err(fail)?;
            if !sets.iter().flatten().any(|row| Named(row).flag("read_only").is_ok_and(|on| !on)) {
                return Err(PortError::not_done(
                    Trouble::Answered,
                    format!("{what}: the server is read-only"),
                ));
            }
            wire.run(&errant::commit_empty(batch), deadline).await.map_err(fail)?;
        }
        wire.close(deadline).await;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const A: &str = "3e11fa47-71ca-11e1-9e33-c80aa9429562";

    #[test]
    fn only_wanted_transactions_are_collected_and_row_events_name_their_table() {
        let wanted = GtidSet::run(A, 2, 2);
        let mut collector = Collector::new(&wanted, 5);
        let gtid = |number: u8| format!("SET @@SESSION.GTID_NEXT= '{A}:{number}'");
        let events = [
            ("Gtid", &*gtid(1)),
            ("Query", "DROP TABLE a"),
            ("Gtid", &*gtid(2)),
            ("Query", "BEGIN"),
            ("Table_map", "table_id: 9 (app.w)"),
            ("Write_rows", "table_id: 9"),
            ("Write_rows", "table_id: 9 flags: STMT_END_F"),
            ("Xid", "COMMIT /* xid=4 */"),
            ("Gtid", &*gtid(3)),
            ("Query", "DROP TABLE b"),
        ];
        (0..)
            .zip(events)
            .for_each(|(at, (kind, info))| collector.add("bin.000001", at, kind, info));
        let statements = vec!["Write_rows on app.w".to_owned()];
        let expected = LoggedTransaction {
            gtid: format!("{A}:2"),
            file: "bin.000001".into(),
            position: 2,
            statements,
        };
        assert!(collector.is_done());
        assert_eq!(collector.found, [expected]);
    }

    #[test]
    fn transactions_of_mariadb_are_collected_up_to_the_last_wanted_number() {
        let wanted = "0-2-17".parse::<GtidSet>().unwrap().minus(&"0-2-5".parse().unwrap());
        let mut collector = Collector::new(&wanted, 5);
        let events = [
            ("Gtid", "GTID 0-2-5"),
            ("Query", "DROP TABLE a"),
            ("Gtid", "GTID 0-2-9"),
            ("Query", "flush privileges"),
            ("Gtid", "BEGIN GTID 0-1-10 cid=4"),
            ("Query", "DELETE FROM b"),
            ("Gtid", "BEGIN GTID 0-2-17"),
            ("Annotate_rows", "ANALYZE UPDATE w SET n = 1"),
            ("Table_map", "table_id: 9 (app.w)"),
            ("Update_rows_v1", "table_id: 9 flags: STMT_END_F"),
            ("Gtid", "BEGIN GTID 0-1-18"),
        ];
        for (kind, info) in events {
            assert!(!collector.is_done());
            collector.add("bin.000001", 4, kind, info);
        }
        assert!(collector.is_done());
        let statements: Vec<&str> =
            collector.found.iter().flat_map(|it| &it.statements).map(|it| &**it).collect();
        assert_eq!(
            statements,
            ["flush privileges", "ANALYZE UPDATE w SET n = 1", "Update_rows_v1 on app.w"]
        );
        let is_inert = conclave_core::decide::rules::server::errant::is_inert_on_mariadb;
        assert!(is_inert(statements[0]) && !is_inert(statements[1]));
    }

    #[test]
    fn statement_is_shown_without_password_or_control_characters() {
        assert_eq!(printable("create user a identified by 'hush'"), "create user a identified ***");
        assert_eq!(printable("ANALYZE TABLE passwords"), "ANALYZE TABLE passwords");
        assert_eq!(printable("SET PASSWORD FOR a = '*AB'"), "SET PASSWORD ***");
        assert_eq!(printable("DO\n'\x1b[2J'"), "DO ' [2J'");
    }
}
