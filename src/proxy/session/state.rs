//! The state of one session, as its statements and the server's reports show it. Nothing here sends a packet.

use super::snapshot::{Snapshot, Value, canonical};
use crate::{
    fault::Refusal,
    protocol::{
        ok::{Change, OkPacket},
        status::{AUTOCOMMIT, IN_TRANSACTION, NO_BACKSLASH_ESCAPES},
    },
    sql::{self, Effects, MOST_VARIABLES, Unmovable},
};

/// Makes the server report changes of the session in its OK packets.
pub(super) const TRACK: &[u8] =
    b"SET session_track_system_variables = '*', session_track_schema = ON, \
    session_track_state_change = ON, session_track_transaction_info = CHARACTERISTICS";

/// Variables that [`TRACK`] sets, or that the server changes itself.
const NOT_COPIED: [&[u8]; 10] = [
    b"session_track_system_variables",
    b"session_track_schema",
    b"session_track_state_change",
    b"session_track_transaction_info",
    b"statement_id",
    b"last_gtid",
    b"in_transaction",
    b"redirect_url",
    b"last_insert_id",
    b"identity",
];

/// Variables whose reported value means something else when it is assigned again.
const NOT_COPYABLE: [&[u8]; 7] = [
    b"timestamp",
    b"insert_id",
    b"gtid_next",
    b"gtid_seq_no",
    b"rand_seed1",
    b"rand_seed2",
    b"pseudo_thread_id",
];

/// `USE` changes these variables, and the next connection gets them from its default database.
const OF_DATABASE: [&str; 2] = ["character_set_database", "collation_database"];

/// The variables that decide how the server parses a statement.
const PARSING: [&str; 3] = ["sql_mode", "character_set_client", "collation_connection"];

#[derive(Default)]
pub(super) struct State {
    pub(super) known: Snapshot,
    status: u16,
    /// `autocommit` is known to be 0. MySQL's status flag says 1 if that is the global value (bug 66884).
    is_manual: bool,
    is_unlogged: bool,
    pub(super) unmovable: Option<Unmovable>,
    named_locks: i32,
    has_table_locks: bool,
    /// The session has taken a lock whose end the proxy does not see, such as that of a backup.
    has_other_lock: bool,
    has_row_locks: bool,
    /// A stored procedure or a `GET_LOCK` has run since the last capture. A later `RELEASE_LOCK` may name another lock.
    may_have_locked: bool,
    has_characteristics: bool,
    /// A savepoint that is set before the first statement of a transaction does not show in the status.
    has_savepoint: bool,
    /// `SET ROLE` outlasts a reset of the connection.
    has_role: bool,
    /// Since the last capture, the session may have got a lock or a variable without the proxy's knowledge.
    may_hide_state: bool,
    /// Since the last search for a lock, a statement has named a stored program or `GET_LOCK`.
    pub(super) has_called: bool,
    /// The server runs `init_connect`, so the next connection may begin with user variables.
    has_init_connect: bool,
    /// `init_connect` calls a stored program. Its definer may write despite `read_only`, so the proxy avoids a login on a candidate.
    pub(super) calls_at_login: bool,
    /// Since the last capture, a stored program may have changed any state.
    has_run_unseen: bool,
    /// The server has also reported a change that no statement explains.
    pub(super) has_unexplained: bool,
    /// For so many commands, the server's reports may be about a change for one statement.
    passing: u8,
    /// The session may have read or written rows.
    pub(super) has_worked: bool,
    has_warnings: bool,
    /// The last reply was an error, which carries no status.
    has_failed: bool,
    /// The last reply has ended with an EOF packet, which carries no changes.
    may_have_unreported: bool,
    /// The next command may read the warnings or the row count of the last one.
    pub(super) expects_reader: bool,
    reads_previous: bool,
    /// The client has asked for session tracking of its own.
    pub(super) tracks: bool,
    /// [`State::known`] was read from the server, and no command has run since.
    is_captured: bool,
    forgotten: Forgotten,
}

/// State that a move has lost. A statement that would read it gets an error, and no wrong result.
#[derive(Default)]
struct Forgotten {
    previous: bool,
    found_rows: bool,
    warnings: bool,
    /// After a move: the only sequences whose last values the server knows.
    sequences: Option<Vec<Vec<u8>>>,
}

/// Whether the proxy copies this variable, and tells a client of its change.
pub(super) fn is_copied(name: &[u8]) -> bool {
    !NOT_COPIED.contains(&name)
}

impl State {
    pub(super) fn new(database: Vec<u8>) -> Self {
        let mut state = Self::default();
        state.known.database = database;
        state
    }

    /// Notes a `COM_RESET_CONNECTION`.
    pub(super) fn reset(&mut self) {
        let (has_role, database) = (self.has_role, std::mem::take(&mut self.known.database));
        *self = Self {
            has_role,
            has_init_connect: self.has_init_connect,
            calls_at_login: self.calls_at_login,
            unmovable: has_role
                .then_some(Unmovable::Role)
                .or(self.unmovable.filter(|it| *it == Unmovable::Login)),
            ..Self::new(database)
        };
    }

    /// The settings under which a statement is prepared now.
    pub(super) fn parsing(&self) -> Vec<u8> {
        PARSING.map(|it| self.known.get(it)).join(&0)
    }

    pub(super) fn scan(&self, text: &[u8]) -> Effects {
        let charset = if text.is_ascii() { &[] } else { self.known.get("character_set_client") };
        sql::scan(&sql::without_trail_bytes(text, charset), self.status & NO_BACKSLASH_ESCAPES == 0)
    }

    /// Whether only the server's lists can show which state the session has.
    pub(super) fn is_in_doubt(&self) -> bool {
        self.has_run_unseen
    }

    /// Whether a stored program may have left state that the server has not reported.
    pub(super) fn may_hide_state(&self) -> bool {
        self.may_hide_state
    }

    /// Whether a capture may find state that keeps the session on its server.
    pub(super) fn may_prove_unmovable(&self) -> bool {
        self.has_run_unseen
            || self.calls_at_login
            || !self.is_captured && !self.known.user.is_empty()
    }

    pub(super) fn status(&self) -> u16 {
        self.status
    }

    pub(super) fn unmovable(&self) -> Option<Unmovable> {
        self.unmovable
            .or((self.named_locks > 0 || self.has_table_locks).then_some(Unmovable::Lock))
            .or(self.is_unlogged.then_some(Unmovable::Unlogged))
    }

    /// Whether the client has asked for a lock that may guard its work on other connections.
    pub(super) fn holds_lock(&self) -> bool {
        self.named_locks > 0 || self.has_table_locks || self.has_other_lock || self.has_row_locks
    }

    /// Whether only a capture can show that the session holds no lock. That capture would release it.
    pub(super) fn may_hide_lock(&self) -> bool {
        self.may_have_locked && self.unmovable().is_none()
    }

    /// Notes that a `GET_LOCK` has returned 0.
    pub(super) fn miss_lock(&mut self) {
        self.named_locks = (self.named_locks - 1).max(0);
    }

    pub(super) fn softened(&self, text: &[u8]) -> Vec<u8> {
        let masked = sql::without_trail_bytes(text, self.known.get("character_set_client"));
        sql::softened(text, &masked, self.status & NO_BACKSLASH_ESCAPES == 0)
    }

    pub(super) fn would_begin_transaction(&self, effects: &Effects) -> bool {
        effects.begins_transaction || self.status & AUTOCOMMIT == 0
    }

    pub(super) fn is_in_transaction(&self) -> bool {
        self.status & IN_TRANSACTION != 0
            || self.has_characteristics
            || (self.has_failed || self.has_savepoint) && self.status & AUTOCOMMIT == 0
    }

    /// Whether only a new OK packet shows that the session has no transaction.
    pub(super) fn is_uncertain(&self) -> bool {
        self.has_failed
            || self.may_have_unreported
                && self.has_characteristics
                && self.status & IN_TRANSACTION == 0
    }

    pub(super) fn is_captured(&self) -> bool {
        self.is_captured
    }

    /// Checks a command before it is sent.
    pub(super) fn admit(&self, effects: &Effects) -> Result<(), Refusal> {
        let Forgotten { previous, found_rows, warnings, ref sequences } = self.forgotten;
        let reasons = [
            (
                sequences.as_ref().is_some_and(|known| {
                    effects.read_sequences.iter().any(|it| !known.contains(it))
                }),
                "the last values of its sequences",
            ),
            (
                previous && effects.reads_previous
                    || found_rows && effects.reads_found_rows
                    || warnings && effects.reads_warnings,
                "the row count and the warnings of its last statement",
            ),
        ];
        reasons
            .into_iter()
            .find(|(is_so, _)| *is_so)
            .map_or(Ok(()), |(_, words)| Err(Refusal::Forgotten(words)))
    }

    /// Adds a user variable, as it is written. The bytes of a name outside ASCII depend on the character set.
    pub(super) fn add_user_variable(&mut self, name: &[u8]) {
        match name.is_ascii() && self.known.user.len() <= MOST_VARIABLES {
            true => {
                _ = self.known.user.entry(String::from_utf8_lossy(name).to_lowercase()).or_default()
            }
            false => self.unmovable = Some(Unmovable::Variable),
        }
    }

    /// Notes that the session has its own value for a system variable.
    pub(super) fn set(&mut self, name: &str, value: Value) {
        match canonical(name) {
            name if !is_copied(name.as_bytes()) || OF_DATABASE.contains(&name) => {}
            name if NOT_COPYABLE.contains(&name.as_bytes())
                || !sql::is_plain(name.as_bytes())
                || self.known.system.len() > MOST_VARIABLES =>
            {
                self.unmovable = Some(Unmovable::Variable)
            }
            "character_set_connection" => self.set("collation_connection", Value::Unknown),
            name => _ = self.known.system.insert(name.into(), value),
        }
        self.is_unlogged = self.known.get("sql_log_bin") == b"0";
    }

    /// Notes that statements are sent. They may take effect in part, even if they fail.
    pub(super) fn begin(&mut self, effects: &Effects) {
        (self.is_captured, self.forgotten.previous) = (false, false);
        self.has_failed = false;
        self.has_worked |= effects.works || !effects.user_variables.is_empty();
        self.passing = if effects.is_passing { 2 } else { self.passing };
        self.has_warnings &= !effects.uses_table;
        self.forgotten.warnings &= !effects.uses_table;
        self.is_manual &= effects.assigned.iter().all(|it| it != "autocommit");
        for name in effects.assigned.iter().filter(|it| *it != "autocommit") {
            self.set(name, Value::Unknown);
            // A character set and its collation change each other, and so do these two.
            let other = match name.as_str() {
                "character_set_server" => "collation_server",
                "collation_server" => "character_set_server",
                "max_join_size" => "sql_big_selects",
                name if OF_DATABASE.contains(&name) => {
                    self.unmovable = Some(Unmovable::Variable);
                    continue;
                }
                _ => continue,
            };
            self.set(other, Value::Unknown);
        }
        self.unmovable = self.unmovable.or(effects.unmovable);
        self.named_locks = self.named_locks.saturating_add(effects.locks.max(0));
        self.may_hide_state |= effects.takes_lock
            || effects.may_run_program()
            || effects.uses_insert_id
            || effects.sets_insert_id
            || effects.changes_tracking && (effects.works || effects.uses_database);
        self.has_run_unseen |= effects.calls || effects.calls_function;
        self.has_called |= effects.calls || effects.calls_function || effects.takes_lock;
        self.may_have_locked |= effects.calls || effects.takes_lock;
        self.has_other_lock |= effects.unmovable == Some(Unmovable::Lock);
        self.has_role |= effects.unmovable == Some(Unmovable::Role);
        self.has_savepoint |= effects.has_savepoint == Some(true);
        self.tracks |= effects.changes_tracking;
        self.reads_previous |= effects.reads_previous;
        self.expects_reader = effects.counts_rows || self.reads_previous;
        effects.user_variables.iter().for_each(|it| self.add_user_variable(it));
    }

    /// Notes the server's `init_connect`, which has run before the server reported any change.
    pub(super) fn note_init_connect(&mut self, effects: &Effects) {
        // A move gives the session its roles again.
        let unmovable = effects.unmovable.filter(|it| *it != Unmovable::Role);
        self.begin(&Effects { unmovable, ..effects.clone() });
        self.has_unexplained = self.has_run_unseen || unmovable != effects.unmovable;
        // Otherwise a switchover would read every session inside its hold.
        self.may_have_locked = effects.takes_lock;
        self.calls_at_login = effects.calls || effects.calls_function;
        (self.has_init_connect, self.has_worked) = (true, false);
    }

    /// Notes the end of the statements.
    pub(super) fn end(&mut self, effects: &Effects, has_failed: bool) {
        self.has_failed = has_failed;
        self.has_warnings |= has_failed;
        self.has_row_locks = (self.has_row_locks || effects.locks_rows) && self.is_in_transaction();
        self.forgotten.warnings &= !self.has_warnings;
        if !has_failed {
            self.passing = self.passing.saturating_sub((!self.may_have_unreported).into());
            self.forgotten.found_rows &= !effects.selects;
            if let Some(known) = &mut self.forgotten.sequences {
                for name in &effects.advanced {
                    known.extend((!known.contains(name)).then(|| name.clone()));
                }
            }
            let left = if effects.releases_all_locks {
                effects.locks
            } else {
                self.named_locks.saturating_add(effects.locks.min(0))
            };
            self.named_locks = left.max(0);
            self.has_savepoint &= effects.has_savepoint != Some(false)
                && self.status & (AUTOCOMMIT | IN_TRANSACTION) == 0;
        }
    }

    /// Notes an OK packet for statements with these effects.
    pub(super) fn note(&mut self, ok: &OkPacket<'_>, effects: &Effects) {
        let follows_failed_call = self.has_failed && effects.calls;
        (self.status, self.has_failed, self.may_have_unreported) = (ok.status, false, ok.is_eof);
        self.expects_reader |= ok.warnings > 0;
        self.has_warnings |= ok.warnings > 0;

        for (change, _) in &ok.changes {
            match *change {
                Change::Variable { name, value } if is_copied(name) => {
                    if name == b"autocommit" {
                        self.is_manual = value == b"OFF";
                    }
                    self.note_variable(&String::from_utf8_lossy(name), value, effects)
                }
                Change::Database(name) => self.known.database = name.to_vec(),
                Change::Something if follows_failed_call => {
                    _ = self.unmovable.get_or_insert(Unmovable::UnknownState)
                }
                Change::Something if effects.calls || effects.works => {
                    // The report for a passing change looks like that for a stored function's variable.
                    (self.has_run_unseen, self.has_unexplained, self.may_hide_state) =
                        (true, true, true);
                }
                Change::Characteristics(has_some) => self.has_characteristics = has_some,
                Change::TablesLocked(has_some) => self.has_table_locks = has_some,
                Change::Variable { .. } | Change::Something | Change::Other => {}
            }
        }
        self.correct_status();
    }

    fn correct_status(&mut self) {
        if self.is_manual {
            self.status &= !AUTOCOMMIT;
        }
    }

    /// A report gives a value only if the statement names that variable. MariaDB reports some changes under another name.
    fn note_variable(&mut self, name: &str, value: &[u8], effects: &Effects) {
        let (name, value) = (canonical(name), Value::Text(value.into()));
        let is_named = |name: &str| effects.assigned.iter().any(|it| canonical(it) == name);
        let is_known = name == "autocommit"
            || self.known.system.get(name).is_some_and(|it| it.is(&value))
            || name == "character_set_connection" && is_named("collation_connection");
        if is_named(name) {
            self.set(name, value);
        } else if !is_known && self.passing == 0 && !effects.changes_tracking {
            self.set(name, Value::Unknown);
        }
    }

    /// Takes the values of a connection that is new, or was reset.
    pub(super) fn start(&mut self, known: Snapshot, status: u16) {
        (self.is_unlogged, self.known, self.status) =
            (known.get("sql_log_bin") == b"0", known, status);
        self.is_manual = self.known.get("autocommit") == b"0";
        self.correct_status();
    }

    /// Notes a query of the proxy's own, or a move.
    pub(super) fn forget_results(&mut self) {
        (self.forgotten.previous, self.forgotten.found_rows) = (true, true);
        self.forgotten.warnings |= std::mem::take(&mut self.has_warnings);
    }

    /// Takes the values that were read for a move.
    pub(super) fn capture(&mut self, known: Snapshot) {
        (self.has_unexplained, self.may_have_locked) = (false, false);
        self.start(known, self.status);
        self.known.user.retain(|_, literal| self.has_init_connect || literal != "NULL");
        (self.is_captured, self.may_hide_state, self.has_run_unseen) =
            (!self.is_unlogged, false, false);
    }

    /// Notes the end of the server connection. The error names the state that a new connection would lack.
    pub(super) fn detach(&mut self) -> Result<(), &'static str> {
        let is_hidden = !self.is_captured
            && (self.may_hide_state || !self.known.user.is_empty() || !self.known.is_complete());
        match self.unmovable() {
            Some(unmovable) => return Err(unmovable.words()),
            None if self.is_in_transaction() => return Err("an open transaction"),
            None if is_hidden => {
                return Err("variables or locks that only the lost server knows");
            }
            None => {}
        }
        self.forget_results();
        self.forgotten.sequences = Some(Vec::new());
        if !self.is_captured {
            self.set(
                "autocommit",
                Value::Text(if self.status & AUTOCOMMIT == 0 { "0" } else { "1" }.into()),
            );
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sql::scan;

    const OK: &[u8] = b"\0\0\0\x02\0\0\0";

    fn after(commands: &[(&str, &[u8])]) -> State {
        let mut state = State::default();
        state.known.system.values_mut().for_each(|it| *it = Value::Text("1".into()));
        for (sql, ok) in commands {
            let effects = scan(sql.as_bytes(), true);
            state.begin(&effects);
            state.note(&OkPacket::parse(ok).unwrap(), &effects);
            state.end(&effects, false);
        }
        state
    }

    #[test]
    fn session_survives_a_crash_only_if_all_its_state_is_known() {
        assert!(after(&[("SELECT 1, NOW()", OK), ("ROLLBACK", OK)]).detach().is_ok());
        let changed = b"\0\0\0\x02\x40\0\0\0\x03\x02\x011";
        for command in [
            ("BEGIN", &b"\0\0\0\x03\0\0\0"[..]),
            ("SET @a = 1", changed),
            ("CALL p()", OK),
            ("SELECT f()", OK),
            ("SELECT * FROM maybe_a_view", OK),
            ("INSERT INTO maybe_with_a_trigger VALUES (1)", OK),
            ("DO LAST_INSERT_ID(7)", OK),
        ] {
            assert!(after(&[command]).detach().is_err(), "{command:?}");
        }
        let mut released = after(&[("DO GET_LOCK('a', 0)", OK), ("DO RELEASE_LOCK('b')", OK)]);
        assert!(released.unmovable().is_none() && released.detach().is_err());
        assert!(released.may_hide_lock());
    }

    #[test]
    fn failed_first_statement_without_autocommit_may_have_begun_a_transaction() {
        let mut state = after(&[("SET autocommit = 0", b"\0\0\0\0\0\0\0")]);
        assert!(!state.is_in_transaction());
        state.end(&Effects::default(), true);
        assert!(state.is_in_transaction() && state.is_uncertain());
    }

    #[test]
    fn state_from_init_connect_counts_like_that_from_a_statement() {
        for (sql, why) in [
            ("CREATE TEMPORARY TABLE t (a INT)", Some(Unmovable::TemporaryTable)),
            ("DO GET_LOCK(UUID(), 0)", Some(Unmovable::Lock)),
            ("SET ROLE ALL; SET @tenant = 7", None),
        ] {
            let mut state = after(&[]);
            state.note_init_connect(&scan(sql.as_bytes(), true));
            assert_eq!(state.unmovable(), why);
            assert!(state.detach().is_err(), "{sql}");
        }
    }

    #[test]
    fn stored_program_in_init_connect_is_remembered_across_a_reset() {
        for (sql, calls) in
            [("CALL audit()", true), ("DO audit()", true), ("INSERT INTO t VALUES (NOW())", false)]
        {
            let mut state = after(&[]);
            state.note_init_connect(&scan(sql.as_bytes(), true));
            state.reset();
            assert_eq!([state.calls_at_login, state.may_prove_unmovable()], [calls; 2], "{sql}");
        }
    }

    #[test]
    fn savepoint_before_the_first_statement_counts_as_a_transaction() {
        let manual = &b"\0\0\0\0\0\0\0"[..];
        assert!(after(&[("SAVEPOINT a", manual), ("ROLLBACK TO a", manual)]).is_in_transaction());
        assert!(!after(&[("SAVEPOINT a", manual), ("ROLLBACK", manual)]).is_in_transaction());
    }

    /// An OK packet without autocommit that reports `unique_checks = OFF`.
    const REPORT: &[u8] = b"\0\0\0\0\x40\0\0\0\x14\0\x12\x0dunique_checks\x03OFF";

    #[test]
    fn report_under_another_name_gives_no_value() {
        let first = ("SET unique_checks = 0", REPORT);
        assert!(after(&[first, ("SET foreign_key_checks = 0", REPORT)]).detach().is_err());
        let mut state = after(&[first, ("SET autocommit = 0", REPORT)]);
        state.detach().unwrap();
        assert_eq!(["unique_checks", "autocommit"].map(|it| state.known.get(it)), [b"0"; 2]);
    }

    #[test]
    fn global_autocommit_off_outlasts_a_crash_although_the_status_flag_denies_it() {
        let mut state = after(&[]);
        state.set("autocommit", Value::Text("0".into()));
        state.start(state.known.clone(), AUTOCOMMIT);
        state.note(&OkPacket::parse(OK).unwrap(), &Effects::default());
        state.detach().unwrap();
        assert_eq!(state.known.get("autocommit"), b"0");
    }

    #[test]
    fn change_for_one_statement_is_not_kept() {
        let mut state = after(&[("SELECT /*+ SET_VAR(unique_checks = OFF) */ 1", REPORT)]);
        state.detach().unwrap();
        assert_eq!(state.known.get("unique_checks"), b"1");
    }

    #[test]
    fn found_rows_stays_lost_until_the_next_select() {
        let (mut state, read) = (after(&[]), scan(b"SELECT FOUND_ROWS()", true));
        state.detach().unwrap();
        for (sql, is_known) in [("COMMIT", false), ("SELECT 1", true)] {
            let effects = state.scan(sql.as_bytes());
            state.begin(&effects);
            state.end(&effects, false);
            assert_eq!(state.admit(&read).is_ok(), is_known);
        }
    }

    #[test]
    fn role_outlasts_a_reset() {
        let mut state = after(&[("CREATE TEMPORARY TABLE t (a INT)", OK), ("SET ROLE NONE", OK)]);
        state.reset();
        assert_eq!(state.unmovable(), Some(Unmovable::Role));
    }
}
