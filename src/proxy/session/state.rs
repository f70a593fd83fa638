//! The state of one session on its server, and the SQL that copies it to another server. Nothing here sends a packet.

use crate::{
    backend::Found,
    fault::Refusal,
    protocol::{
        Malformed, Reader,
        ok::{Change, OkPacket},
        status::{AUTOCOMMIT, IN_TRANSACTION, NO_BACKSLASH_ESCAPES},
    },
    sql::{Effects, MOST_VARIABLES, Unmovable},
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

/// The most bytes in the user variables of a movable session.
const MOST_BYTES: usize = 1 << 20;

/// The variables that decide how the server parses a statement.
const PARSING: [&[u8]; 4] =
    [b"sql_mode", b"character_set_client", b"character_set_connection", b"collation_connection"];

#[derive(Default)]
pub(super) struct State {
    pub(super) database: Vec<u8>,
    status: u16,
    /// The system variables, in the order of their last assignments.
    variables: Vec<(Vec<u8>, Vec<u8>)>,
    user_variables: Vec<Vec<u8>>,
    pub(super) unmovable: Option<Unmovable>,
    named_locks: i32,
    has_table_locks: bool,
    has_characteristics: bool,
    /// A savepoint that is set before the first statement of a transaction does not show in the status.
    has_savepoint: bool,
    /// `SET ROLE` outlasts a reset of the connection.
    has_role: bool,
    /// Since the last capture, the session may have got a lock or a variable without the proxy's knowledge.
    may_hide_state: bool,
    has_called: bool,
    has_insert_id: bool,
    /// The last reply was an error, which carries no status.
    has_failed: bool,
    /// The last reply has ended with an EOF packet, which carries no changes.
    may_have_unreported: bool,
    /// The next command may read the warnings or the row count of the last one.
    pub(super) expects_reader: bool,
    reads_previous: bool,
    /// The client has asked for session tracking of its own.
    pub(super) tracks: bool,
    /// The assignments from [`State::capture`], while no command has run since.
    captured: Option<Vec<u8>>,
    forgotten: Forgotten,
}

/// State that a move has lost. A statement that would read it gets an error, and no wrong result.
#[derive(Default)]
struct Forgotten {
    previous: bool,
    insert_id: bool,
    procedure_variables: bool,
    sequences: bool,
}

/// Whether the proxy copies this variable, and tells a client of its change.
pub(super) fn is_copied(name: &[u8]) -> bool {
    !NOT_COPIED.contains(&name)
}

impl State {
    pub(super) fn new(database: Vec<u8>) -> Self {
        Self { database, ..Self::default() }
    }

    /// Notes a `COM_RESET_CONNECTION`.
    pub(super) fn reset(&mut self) {
        let (has_role, database) = (self.has_role, std::mem::take(&mut self.database));
        *self = Self {
            has_role,
            unmovable: has_role.then_some(Unmovable::Role),
            ..Self::new(database)
        };
    }

    /// The settings under which a statement is prepared now.
    pub(super) fn parsing(&self) -> Vec<u8> {
        let value = |name: &&[u8]| {
            self.variables.iter().find(|it| it.0 == **name).map_or(&b"?"[..], |it| &it.1)
        };
        PARSING.iter().map(value).collect::<Vec<_>>().join(&0)
    }

    /// Whether a crash has lost `LAST_INSERT_ID()`, and no later value is known.
    pub(super) fn lacks_insert_id(&self) -> bool {
        self.forgotten.insert_id
    }

    pub(super) fn regain_insert_id(&mut self) {
        self.forgotten.insert_id = false;
    }

    pub(super) fn has_escapes(&self) -> bool {
        self.status & NO_BACKSLASH_ESCAPES == 0
    }

    pub(super) fn unmovable(&self) -> Option<Unmovable> {
        self.unmovable.or((self.named_locks > 0 || self.has_table_locks).then_some(Unmovable::Lock))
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
        self.captured.is_some()
    }

    /// Checks a command before it is sent.
    pub(super) fn admit(&self, effects: &Effects) -> Result<(), Refusal> {
        let reads_unknown =
            effects.read_variables.iter().any(|at| !self.knows(&effects.user_variables[*at]));
        let reasons = [
            (
                self.forgotten.sequences && effects.reads_sequence && !effects.advances_sequence,
                "the last values of its sequences",
            ),
            (
                self.forgotten.previous && effects.reads_previous,
                "the row count and the warnings of its last statement",
            ),
            (self.forgotten.insert_id && effects.uses_insert_id, "its LAST_INSERT_ID()"),
            (
                self.forgotten.procedure_variables && reads_unknown,
                "the variables that its stored procedures have set",
            ),
        ];
        reasons
            .into_iter()
            .find(|(is_so, _)| *is_so)
            .map_or(Ok(()), |(_, words)| Err(Refusal::Forgotten(words)))
    }

    fn knows(&self, user_variable: &[u8]) -> bool {
        self.user_variables.iter().any(|it| it.eq_ignore_ascii_case(user_variable))
    }

    /// Notes that statements are sent. They may take effect in part, even if they fail.
    pub(super) fn begin(&mut self, effects: &Effects) {
        (self.captured, self.forgotten.previous) = (None, false);
        self.unmovable = self.unmovable.or(effects.unmovable);
        self.named_locks = self.named_locks.saturating_add(effects.locks.max(0));
        self.may_hide_state |= effects.takes_lock || effects.calls;
        self.has_called |= effects.calls;
        self.has_role |= effects.unmovable == Some(Unmovable::Role);
        self.has_savepoint |= effects.has_savepoint == Some(true);
        self.forgotten.sequences &= !effects.advances_sequence;
        self.has_insert_id |= effects.uses_insert_id;
        self.tracks |= effects.changes_tracking;
        self.reads_previous |= effects.reads_previous;
        self.expects_reader = effects.counts_rows || self.reads_previous;
        for name in &effects.user_variables {
            match self.user_variables.len() < MOST_VARIABLES {
                _ if self.knows(name) => {}
                true => self.user_variables.push(name.clone()),
                false => self.unmovable = Some(Unmovable::Variable),
            }
        }
    }

    /// Notes the end of the statements.
    pub(super) fn end(&mut self, effects: &Effects, has_failed: bool) {
        self.has_failed = has_failed;
        if !has_failed {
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
        (self.status, self.has_failed, self.may_have_unreported) = (ok.status, false, ok.is_eof);
        self.expects_reader |= ok.warnings > 0;
        self.has_insert_id |= ok.insert_id != 0;
        // A new character set brings its own collation.
        for (change, _) in &ok.changes {
            if let Change::Variable { name, .. } = change
                && let Some(subject) = name.strip_prefix(b"character_set_")
            {
                self.variables
                    .retain(|(known, _)| known.strip_prefix(b"collation_") != Some(subject));
            }
        }
        let names_database = ok.changes.iter().any(|(it, _)| matches!(it, Change::Database(_)));
        let is_explained = !effects.calls
            && (!effects.works || names_database || !effects.user_variables.is_empty());
        for (change, _) in &ok.changes {
            match *change {
                Change::Variable { name, .. } if NOT_COPYABLE.contains(&name) => {
                    self.unmovable = Some(Unmovable::Variable)
                }
                Change::Variable { name, value } if is_copied(name) => {
                    self.variables.retain(|(known, _)| known != name);
                    self.variables.push((name.to_vec(), value.to_vec()));
                }
                Change::Database(name) => self.database = name.to_vec(),
                Change::Something if !is_explained => {
                    self.unmovable = self.unmovable.or(Some(Unmovable::UnknownState))
                }
                Change::Characteristics(has_some) => self.has_characteristics = has_some,
                Change::TablesLocked(has_some) => self.has_table_locks = has_some,
                Change::Variable { .. } | Change::Something | Change::Other => {}
            }
        }
    }

    /// Notes the reply to [`Self::restoration`]. The variables stay as they are, because MariaDB reports another selection of them.
    pub(super) fn note_restoration(&mut self, ok: &OkPacket<'_>) {
        let variables = std::mem::take(&mut self.variables);
        self.note(ok, &Effects::default());
        self.variables = variables;
    }

    /// The query whether the user variables are too large to copy; `None`: the session has none.
    pub(super) fn size_query(&self) -> Option<Vec<u8>> {
        let sizes: Vec<_> = self
            .user_variables
            .iter()
            .map(|name| [b"COALESCE(LENGTH(", &name[..], b"), 0)"].concat())
            .collect();
        (!sizes.is_empty()).then(|| {
            [b"SELECT ", &sizes.join(&b'+')[..], format!(" > {MOST_BYTES} LIMIT 1").as_bytes()]
                .concat()
        })
    }

    /// The query for the state that the server does not report. Only `RELEASE_ALL_LOCKS` shows an ordinary account the
    /// locks that its stored programs have taken.
    pub(super) fn capture_query(&self) -> Vec<u8> {
        let mut sql = b"SELECT RELEASE_ALL_LOCKS(), LAST_INSERT_ID()".to_vec();
        for name in &self.user_variables {
            for function in ["", "HEX", "CHARSET", "COLLATION"] {
                sql.extend([b", ", function.as_bytes(), b"(", name, b")"].concat());
            }
        }
        [&sql[..], b" LIMIT 1"].concat()
    }

    /// Takes the result of [`State::capture_query`]. Returns whether the query has released a lock.
    pub(super) fn capture(&mut self, found: &Found) -> Result<bool, Malformed> {
        let mut row = Reader(&found.row);
        let (locks, insert_id) = (plain(row.value()?)?, plain(row.value()?)?);
        let mut sql = format!(", last_insert_id = {insert_id}").into_bytes();
        for (name, column) in
            self.user_variables.iter().zip(found.columns.iter().skip(2).step_by(4))
        {
            let (value, hex, charset, collation) =
                (row.value()?, row.value()?, row.value()?, row.value()?);
            // The type is the sixth byte from the end of a column's definition.
            let literal = match column.iter().nth_back(5) {
                _ if value.is_none() => continue,
                Some(0x04 | 0x05) if !plain(value)?.contains('e') => format!("{}e0", plain(value)?),
                Some(0x00..=0x05 | 0x08 | 0x09 | 0xf6) => plain(value)?.to_owned(),
                _ => format!(
                    "_{} x'{}' COLLATE `{}`",
                    plain(charset)?,
                    plain(hex)?,
                    plain(collation)?
                ),
            };
            sql.extend([b", ", &name[..], b" = ", literal.as_bytes()].concat());
        }
        (self.captured, self.may_hide_state, self.forgotten.previous) = (Some(sql), false, true);
        Ok(locks != "0")
    }

    /// Notes the end of the server connection. The error names the state that a new connection would lack.
    pub(super) fn detach(&mut self) -> Result<(), &'static str> {
        let is_hidden =
            self.captured.is_none() && (self.may_hide_state || !self.user_variables.is_empty());
        match self.unmovable() {
            Some(unmovable) => return Err(unmovable.words()),
            None if self.is_in_transaction() => return Err("an open transaction"),
            None if is_hidden => {
                return Err("user variables or locks that only the lost server knows");
            }
            None => {}
        }
        (self.forgotten.previous, self.forgotten.sequences) = (true, true);
        self.forgotten.insert_id |= self.captured.is_none() && self.has_insert_id;
        self.forgotten.procedure_variables |= self.has_called;
        Ok(())
    }

    /// The statement that gives a new connection this state.
    pub(super) fn restoration(&self) -> Vec<u8> {
        let mut sql = TRACK.to_vec();
        // The new connection has the login's character set, in which the names of the user variables were written.
        sql.extend(self.captured.iter().flatten());
        let mut variables: Vec<_> = self.variables.iter().collect();
        // The server reports the variables of one statement in any order, and a character set would reset its collation.
        variables.sort_by_key(|(name, _)| name.starts_with(b"collation_"));
        for (name, value) in variables {
            let is_number = str::from_utf8(value).is_ok_and(|it| {
                it.starts_with(|c: char| c.is_ascii_digit() || c == '-')
                    && it.parse::<f64>().is_ok()
            });
            let literal = match &value[..] {
                [] if name == b"character_set_results" => "NULL".to_owned(),
                number if is_number => String::from_utf8_lossy(number).into_owned(),
                text => format!(
                    "_utf8mb4 x'{}'",
                    text.iter().map(|byte| format!("{byte:02x}")).collect::<String>()
                ),
            };
            sql.extend([b", @@session.", &name[..], b" = ", literal.as_bytes()].concat());
        }
        sql
    }
}

/// A value that is safe inside SQL without quotes.
fn plain(value: Option<&[u8]>) -> Result<&str, Malformed> {
    let value = value
        .filter(|it| it.iter().all(|byte| byte.is_ascii_alphanumeric() || b"_.+-".contains(byte)));
    str::from_utf8(value.ok_or(Malformed)?).map_err(|_| Malformed)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sql::scan;

    const OK: &[u8] = b"\0\0\0\x02\0\0\0";

    fn after(commands: &[(&str, &[u8])]) -> State {
        let mut state = State::default();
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
        assert!(after(&[("INSERT INTO t VALUES (1)", OK)]).detach().is_ok());
        let changed = b"\0\0\0\x02\x40\0\0\0\x03\x02\x011";
        for command in [
            ("BEGIN", &b"\0\0\0\x03\0\0\0"[..]),
            ("SET @a = 1", changed),
            ("CALL p()", OK),
            ("DO f()", changed),
        ] {
            assert!(after(&[command]).detach().is_err(), "{command:?}");
        }
        let mut released = after(&[("DO GET_LOCK('a', 0)", OK), ("DO RELEASE_LOCK('b')", OK)]);
        assert!(released.unmovable().is_none() && released.detach().is_err());
    }

    #[test]
    fn failed_first_statement_without_autocommit_may_have_begun_a_transaction() {
        let mut state = after(&[("SET autocommit = 0", b"\0\0\0\0\0\0\0")]);
        assert!(!state.is_in_transaction());
        state.end(&Effects::default(), true);
        assert!(state.is_in_transaction() && state.is_uncertain());
    }

    #[test]
    fn insert_id_that_a_crash_has_lost_gives_an_error() {
        let (insert, read) = (b"\0\x01\x07\x02\0\0\0", scan(b"SELECT LAST_INSERT_ID()", true));
        let mut state = after(&[("INSERT INTO t VALUES ()", insert)]);
        state.detach().unwrap();
        assert!(state.admit(&read).is_err());
        state.regain_insert_id();
        assert!(state.admit(&read).is_ok());
    }

    #[test]
    fn savepoint_before_the_first_statement_counts_as_a_transaction() {
        let manual = &b"\0\0\0\0\0\0\0"[..];
        assert!(after(&[("SAVEPOINT a", manual), ("ROLLBACK TO a", manual)]).is_in_transaction());
        assert!(!after(&[("SAVEPOINT a", manual), ("ROLLBACK", manual)]).is_in_transaction());
    }

    #[test]
    fn role_outlasts_a_reset() {
        let mut state = after(&[("CREATE TEMPORARY TABLE t (a INT)", OK), ("SET ROLE NONE", OK)]);
        state.reset();
        assert_eq!(state.unmovable(), Some(Unmovable::Role));
    }
}
