//! Scans SQL for effects on the session that the server does not report. In doubt it finds too much.

mod commits;
mod kills;

use std::{borrow::Cow, ops::Range};

pub(crate) use self::kills::softened;

/// State that the proxy cannot restore on another server.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Unmovable {
    Lock,
    OtherLock,
    LostLock,
    ForeignLock,
    TemporaryTable,
    SqlPrepare,
    Handler,
    Role,
    Variable,
    UnknownState,
    Relayed,
    Login,
    Unlogged,
    RefusedLogin,
    RefusedHost,
    RefusedSetting,
    NoRoom,
    Unreached,
}

impl Unmovable {
    /// The words after "the session has".
    pub(crate) fn words(self) -> &'static str {
        match self {
            Self::Lock => "a lock",
            Self::OtherLock => "a lock on another connection of its client",
            Self::LostLock => "a client that has lost a lock",
            Self::ForeignLock => "a lock of its client behind another proxy",
            Self::TemporaryTable => "a temporary table",
            Self::SqlPrepare => "a statement from PREPARE",
            Self::Handler => "a HANDLER",
            Self::Role => "a role or a resource group",
            Self::Variable => "a variable that cannot be copied",
            Self::UnknownState => "state that the server does not report",
            Self::Login => "a login that the proxy cannot repeat",
            Self::Unlogged => "sql_log_bin = 0",
            Self::Relayed => "a connection that is only relayed",
            Self::RefusedLogin => "a password, account or database that the candidate refuses",
            Self::RefusedHost => "a proxy whose host the candidate refuses",
            Self::RefusedSetting => "a variable or role that the candidate refuses",
            Self::NoRoom => "no free connection on the candidate",
            Self::Unreached => "a login that has not reached the candidate",
        }
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Effects {
    pub(crate) unmovable: Option<Unmovable>,
    /// The calls of `GET_LOCK`, less those of `RELEASE_LOCK`.
    pub(crate) locks: i32,
    pub(crate) takes_lock: bool,
    /// The only result is that of one `GET_LOCK`.
    pub(crate) returns_lock: bool,
    pub(crate) releases_all_locks: bool,
    /// A `SELECT` locks rows until the end of its transaction.
    pub(crate) locks_rows: bool,
    /// A stored procedure runs, whose statements the proxy does not see.
    pub(crate) calls: bool,
    /// A `SELECT`, `DO` or `SET` calls a function that the proxy does not know.
    pub(crate) calls_function: bool,
    /// A statement is neither a read nor a change of the session.
    pub(crate) writes: bool,
    pub(crate) reads_table: bool,
    /// A statement commits the open transaction, if there is one.
    pub(crate) ends_transaction: bool,
    /// A statement other than `SET`, `USE` and `DROP` runs.
    pub(crate) works: bool,
    /// The user variables, as they are written.
    pub(crate) user_variables: Vec<Vec<u8>>,
    /// The session's system variables that get a value.
    pub(crate) assigned: Vec<String>,
    /// A variable changes for one statement only.
    pub(crate) is_passing: bool,
    pub(crate) uses_database: bool,
    pub(crate) begins_transaction: bool,
    /// `Some(true)`: a savepoint is set. `Some(false)`: the transaction ends with its savepoints.
    pub(crate) has_savepoint: Option<bool>,
    /// MariaDB: the sequences that give their next value, and those that give the session's last one before that.
    pub(crate) advanced: Vec<Vec<u8>>,
    pub(crate) read_sequences: Vec<Vec<u8>>,
    /// The server may not report the new values of these system variables.
    pub(crate) unreported: Vec<String>,
    /// The client changes the settings for session tracking.
    pub(crate) changes_tracking: bool,
    /// The first statement reads the row count or the warnings of the previous command.
    pub(crate) reads_previous: bool,
    /// `FOUND_ROWS()` or the warnings are read, which may be those of a much earlier statement.
    pub(crate) reads_found_rows: bool,
    pub(crate) reads_warnings: bool,
    /// A statement renews `FOUND_ROWS()`; a statement renews the warnings on MariaDB too.
    pub(crate) selects: bool,
    pub(crate) uses_table: bool,
    pub(crate) reads_connection_id: bool,
    pub(crate) counts_rows: bool,
    pub(crate) uses_insert_id: bool,
    /// It may set `LAST_INSERT_ID()`, and its reply does not show that.
    pub(crate) sets_insert_id: bool,
    /// The command has the word `KILL`.
    pub(crate) may_kill: bool,
    /// The connection id of a `KILL`, and its bytes.
    pub(crate) kill: Option<(u32, Range<usize>)>,
}

/// These variables hold the result of `SET NAMES`. MySQL does not report the last one.
const NAMES: [&str; 3] = ["character_set_client", "character_set_results", "collation_connection"];

/// A user variable has at most 64 characters of 4 bytes each, and may be quoted.
const LONGEST_NAME: usize = 260;

/// More user variables in one command make the session unmovable.
pub(crate) const MOST_VARIABLES: usize = 256;

#[derive(Clone, Copy, PartialEq)]
enum Token<'a> {
    Word(&'a [u8]),
    UserVariable(&'a [u8]),
    Sign(u8),
}

#[derive(Clone)]
struct Tokens<'a> {
    sql: &'a [u8],
    at: usize,
    has_escapes: bool,
    /// A comment has the hint `SET_VAR`.
    has_hint: bool,
}

fn is_letter(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() || matches!(byte, b'_' | b'$' | 0x80..)
}

impl<'a> Tokens<'a> {
    fn skip_while(&mut self, is_skipped: impl Fn(u8) -> bool) {
        self.at += self.sql[self.at..].iter().take_while(|byte| is_skipped(**byte)).count();
    }

    /// Skips to the end of a quoted text, whose opening quote is consumed.
    fn skip_quoted(&mut self, quote: u8) {
        while let Some(byte) = self.sql.get(self.at).copied() {
            let is_pair = byte == b'\\' && self.has_escapes && quote != b'`'
                || byte == quote && self.sql.get(self.at + 1) == Some(&quote);
            self.at = self.sql.len().min(self.at + 1 + usize::from(is_pair));
            if byte == quote && !is_pair {
                return;
            }
        }
    }
}

impl<'a> Iterator for Tokens<'a> {
    type Item = Token<'a>;

    fn next(&mut self) -> Option<Token<'a>> {
        loop {
            let (sql, start) = (self.sql, self.at);
            let first = *sql.get(start)?;
            self.at += 1;
            match (first, &sql[self.at..]) {
                (b'\'' | b'"', _) => self.skip_quoted(first),
                (b'`', _) => {
                    self.skip_quoted(first);
                    return Some(Token::Word(sql.get(start + 1..self.at - 1).unwrap_or_default()));
                }
                (b'#', _) | (b'-', [b'-', ..=b' ', ..]) => self.skip_while(|byte| byte != b'\n'),
                // The server executes the text of these comments.
                (b'/', [b'*', b'!', ..] | [b'*', b'M', b'!', ..]) => {
                    self.skip_while(|byte| byte != b'!');
                    self.at += 1;
                    self.skip_while(|byte| byte.is_ascii_digit());
                }
                (b'/', [b'*', rest @ ..]) => {
                    let end = rest.windows(2).position(|pair| pair == b"*/");
                    self.at = end.map_or(sql.len(), |end| self.at + end + 3);
                    self.has_hint |= rest.starts_with(b"+")
                        && sql[start..self.at]
                            .windows(7)
                            .any(|it| it.eq_ignore_ascii_case(b"set_var"));
                }
                (b'@', [b'@', ..]) => self.at += 1,
                (b'@', rest) => {
                    if let [quote @ (b'\'' | b'"' | b'`'), ..] = rest {
                        self.at += 1;
                        self.skip_quoted(*quote);
                    } else {
                        self.skip_while(|byte| is_letter(byte) || byte == b'.');
                    }
                    return Some(Token::UserVariable(&sql[start..self.at]));
                }
                (b';' | b'=' | b'(' | b')' | b',', _) => return Some(Token::Sign(first)),
                _ if is_letter(first) => {
                    self.skip_while(is_letter);
                    return Some(Token::Word(&sql[start..self.at]));
                }
                _ => {}
            }
        }
    }
}

/// A word in lower case. Longer words than any keyword are cut.
#[derive(Clone, Copy, Default)]
struct Keyword([u8; 24], usize);

impl Keyword {
    fn of(word: &[u8]) -> Self {
        let mut out = Self::default();
        out.1 = word.len().min(out.0.len());
        out.0.iter_mut().zip(word).for_each(|(to, from)| *to = from.to_ascii_lowercase());
        out
    }

    fn bytes(&self) -> &[u8] {
        &self.0[..self.1]
    }
}

/// The list of a `SET` statement.
#[derive(Default)]
struct Assignments {
    depth: u32,
    /// The tokens belong to a value, and not to its variable.
    is_in_value: bool,
    /// Whether the last keyword for a scope was `SESSION`. It holds for the following variables too.
    scope: Option<bool>,
    /// The same for a variable that is written with `@@`.
    own_scope: Option<bool>,
}

impl Assignments {
    /// `has_signs`: the token follows `@@`.
    fn note(&mut self, token: Token<'_>, (previous, has_signs): (&[u8], bool), out: &mut Effects) {
        match token {
            Token::Sign(b'(') => self.depth += 1,
            Token::Sign(b')') => self.depth = self.depth.saturating_sub(1),
            Token::Sign(b',') if self.depth == 0 => {
                (self.is_in_value, self.own_scope) = (false, None)
            }
            _ if self.is_in_value => {}
            Token::Sign(_) | Token::UserVariable(_) => {
                self.is_in_value = true;
                if token == Token::Sign(b'=') && self.own_scope.or(self.scope) != Some(false) {
                    out.assign(previous);
                }
            }
            Token::Word(word) => {
                let is_session = self.scope == Some(true);
                let scope = if has_signs { &mut self.own_scope } else { &mut self.scope };
                match Keyword::of(word).bytes() {
                    b"global" | b"persist" | b"persist_only" => *scope = Some(false),
                    b"session" | b"local" => *scope = Some(true),
                    _ if has_signs => *scope = Some(true),
                    b"password" | b"default" => self.is_in_value = true,
                    b"role" | b"resource" | b"authorization" => {
                        out.unmovable = Some(Unmovable::Role)
                    }
                    b"isolation" if is_session => out.assign(b"transaction_isolation"),
                    b"only" | b"write" if is_session => out.assign(b"transaction_read_only"),
                    b"names" | b"charset" | b"character" | b"char" => {
                        NAMES.iter().for_each(|it| out.assign(it.as_bytes()));
                        out.unreported = NAMES.map(str::to_owned).into();
                    }
                    _ => {}
                }
            }
        }
    }
}

/// In these character sets, the second byte of a character can look like a backslash or a backtick.
pub(crate) fn without_trail_bytes<'a>(sql: &'a [u8], charset: &[u8]) -> Cow<'a, [u8]> {
    let is_lead: fn(u8) -> bool = match charset {
        b"gbk" | b"gb18030" | b"big5" => |it| matches!(it, 0x81..=0xfe),
        b"sjis" | b"cp932" => |it| matches!(it, 0x81..=0x9f | 0xe0..=0xfc),
        _ => return sql.into(),
    };
    let mask = |follows_lead: &mut bool, byte: &u8| {
        let is_trail = *follows_lead && *byte >= 0x40;
        *follows_lead = !is_trail && is_lead(*byte);
        Some(if is_trail { 0x80 } else { *byte })
    };
    sql.iter().scan(false, mask).collect()
}

/// The effects of a command's statements. `has_escapes`: a backslash escapes a quote.
pub(crate) fn scan(sql: &[u8], has_escapes: bool) -> Effects {
    let (mut out, mut tokens) =
        (Effects::default(), Tokens { sql, at: 0, has_escapes, has_hint: false });
    let (mut verb, mut position, mut is_first) = (Keyword::default(), 0, true);
    // `is_prefix`: the words are MariaDB's `SET STATEMENT ... FOR`.
    let (mut previous, mut assignments, mut is_prefix) = (&[][..], Assignments::default(), false);
    let (mut is_variable, mut last_word) = (false, &[][..]);
    // The ends of the last two tokens.
    let mut ends = (0, 0);
    while let Some(token) = tokens.next() {
        if verb.bytes() == b"set" && position > 0 && !is_prefix {
            let has_signs = matches!(token, Token::Word(word) if sql[..tokens.at - word.len()].ends_with(b"@@"));
            assignments.note(token, (previous, has_signs), &mut out);
        }
        match token {
            Token::Sign(b';') => {
                (position, is_first, assignments) = (0, false, Assignments::default())
            }
            Token::Sign(b'(') => {
                out.note_function(Keyword::of(previous).bytes(), &tokens, is_first);
                let (lead, gap) = (&sql[ends.0..ends.1], &sql[ends.1..tokens.at - 1]);
                out.calls_function |=
                    matches!(verb.bytes(), b"select" | b"with" | b"show" | b"do" | b"set")
                        && commits::is_stored_function(lead, previous, gap);
            }
            Token::Sign(_) => {}
            Token::UserVariable(name) if out.user_variables.iter().any(|it| it == name) => {}
            Token::UserVariable(name)
                if out.user_variables.len() >= MOST_VARIABLES || name.len() > LONGEST_NAME =>
            {
                out.unmovable = Some(Unmovable::Variable)
            }
            Token::UserVariable(name) => out.user_variables.push(name.to_vec()),
            Token::Word(word) => {
                let keyword = Keyword::of(word);
                if position == 0 {
                    verb = keyword;
                    out.works |= !matches!(verb.bytes(), b"set" | b"use" | b"drop");
                }
                out.note_word((verb.bytes(), position, keyword.bytes()), is_first);
                out.note_write(verb.bytes(), keyword.bytes());
                // Columns can have the names of these variables.
                is_variable = is_variable
                    && matches!(Keyword::of(last_word).bytes(), b"session" | b"local")
                    || sql[..tokens.at]
                        .strip_suffix(b"`")
                        .map_or(&sql[..tokens.at - word.len()], |it| {
                            &it[..it.len().saturating_sub(word.len() + 1)]
                        })
                        .ends_with(b"@@");
                last_word = word;
                if is_variable || verb.bytes() == b"set" {
                    out.note_variable(keyword.bytes(), is_first);
                }
                out.note_sequence((previous, keyword.bytes()), &tokens);
                out.may_kill |= keyword.bytes() == b"kill";
                if verb.bytes() == b"kill" && position <= 3 && is_first {
                    let id = str::from_utf8(word).ok().and_then(|it| it.parse().ok());
                    out.kill = id
                        .filter(|_| sql[..tokens.at].ends_with(word))
                        .map(|id| (id, tokens.at - word.len()..tokens.at));
                }
                is_prefix |= (verb.bytes(), position, keyword.bytes()) == (b"set", 1, b"statement");
                out.is_passing |= is_prefix;
                (position, is_prefix) = if is_prefix && keyword.bytes() == b"for" {
                    (0, false)
                } else {
                    (position + 1, is_prefix)
                };
            }
        }
        previous = if let Token::Word(word) = token { word } else { &[] };
        ends = (ends.1, tokens.at);
    }
    out.is_passing |= tokens.has_hint;
    out.returns_lock = out.locks == 1 && is_lone_lock(Tokens { at: 0, ..tokens });
    if out.changes_tracking {
        out.unreported.clone_from(&out.assigned);
    }
    out
}

/// Whether the command is `SELECT GET_LOCK(...)` with plain arguments, and at most an alias.
fn is_lone_lock(mut tokens: Tokens<'_>) -> bool {
    let words = |text: &[u8]| -> Vec<String> {
        String::from_utf8_lossy(text)
            .split([' ', '\n', '\t', ';'])
            .filter(|it| !it.is_empty())
            .map(str::to_lowercase)
            .collect()
    };
    tokens.any(|it| it == Token::Sign(b'('))
        && words(&tokens.sql[..tokens.at - 1]) == ["select", "get_lock"]
        && tokens.any(|it| it == Token::Sign(b')'))
        && match &words(&tokens.sql[tokens.at..])[..] {
            [word, _] => word == "as",
            other => other.is_empty(),
        }
}

/// Whether a variable's name needs no quotes.
pub(crate) fn is_plain(name: &[u8]) -> bool {
    (1..=64).contains(&name.len())
        && name.iter().all(|it| it.is_ascii_alphanumeric() || *it == b'_')
}

impl Effects {
    fn assign(&mut self, name: &[u8]) {
        match String::from_utf8_lossy(name).to_lowercase() {
            known if self.assigned.contains(&known) => {}
            new if is_plain(name) && self.assigned.len() < MOST_VARIABLES => {
                self.assigned.push(new)
            }
            _ => self.unmovable = Some(Unmovable::Variable),
        }
    }

    /// Notes `NEXTVAL(s)`, `NEXT VALUE FOR s` and `s.nextval`, and their counterparts for the last value.
    fn note_sequence(&mut self, (previous, word): (&[u8], &[u8]), rest: &Tokens<'_>) {
        let advances = match word {
            b"nextval" => true,
            b"lastval" | b"currval" => false,
            b"value" if previous.eq_ignore_ascii_case(b"next") => true,
            b"value" if previous.eq_ignore_ascii_case(b"previous") => false,
            _ => return,
        };
        let is_qualified =
            rest.sql[..rest.at.saturating_sub(word.len())].trim_ascii_end().ends_with(b".");
        let mut rest = rest.clone();
        let name: Vec<u8> = match rest.next() == Some(Token::Sign(b'(')) || word == b"value" {
            true => rest.sql[rest.at..]
                .trim_ascii_start()
                .iter()
                .copied()
                .take(LONGEST_NAME)
                .filter(|it| *it != b'`')
                .take_while(|it| is_letter(*it) || *it == b'.')
                .collect(),
            false if is_qualified => previous.to_vec(),
            false => return,
        };
        if !self.advanced.contains(&name) {
            let list = if advances { &mut self.advanced } else { &mut self.read_sequences };
            list.extend((list.len() < MOST_VARIABLES).then_some(name));
        }
    }

    fn note_function(&mut self, name: &[u8], rest: &Tokens<'_>, is_first: bool) {
        match name {
            b"get_lock" => {
                (self.locks, self.takes_lock) = (self.locks.max(0).saturating_add(1), true)
            }
            b"release_lock" => self.locks = self.locks.saturating_sub(1),
            b"release_all_locks" => (self.locks, self.releases_all_locks) = (0, true),
            b"found_rows" => {
                self.reads_previous |= is_first;
                self.reads_found_rows |= !self.counts_rows;
            }
            b"last_insert_id" if rest.clone().next() == Some(Token::Sign(b')')) => {
                self.uses_insert_id = true
            }
            b"last_insert_id" => self.sets_insert_id = true,
            b"row_count" => self.reads_previous |= is_first,
            b"connection_id" => self.reads_connection_id = true,
            b"service_get_read_locks" | b"service_get_write_locks" => {
                self.unmovable = Some(Unmovable::Lock)
            }

            _ => {}
        }
    }

    fn note_variable(&mut self, name: &[u8], is_first: bool) {
        match name {
            b"warning_count" | b"error_count" => {
                self.reads_warnings |= is_first || !self.uses_table;
                self.reads_previous |= is_first;
            }
            b"last_insert_id" | b"identity" => self.uses_insert_id = true,
            _ => {}
        }
    }

    /// Notes the word at this position of a statement that begins with `verb`.
    fn note_word(&mut self, (verb, position, word): (&[u8], usize, &[u8]), is_first: bool) {
        match (verb, position, word) {
            (b"select" | b"with", 0, _) => self.selects = true,
            (b"insert" | b"update" | b"delete" | b"replace", 0, _) | (b"select", _, b"from") => {
                self.uses_table = true
            }
            (b"select" | b"with", _, b"update" | b"share") => self.locks_rows = true,
            (b"begin" | b"start" | b"xa", 0, _) => self.begins_transaction = true,
            (b"use", 0, _) => self.uses_database = true,
            (
                b"call" | b"if" | b"case" | b"loop" | b"while" | b"repeat" | b"for" | b"declare",
                0,
                _,
            )
            | (b"begin", 2, b"atomic") => self.calls = true,
            (b"prepare" | b"execute", 0, _) => self.unmovable = Some(Unmovable::SqlPrepare),
            (b"savepoint", 0, _) | (b"rollback", 1..=2, b"to") => self.has_savepoint = Some(true),
            (b"commit" | b"rollback", 0, _) => self.has_savepoint = Some(false),
            (b"handler", 0, _) => self.unmovable = Some(Unmovable::Handler),
            (b"create", 1..=3, b"temporary") => self.unmovable = Some(Unmovable::TemporaryTable),

            (b"flush", _, b"lock" | b"export") | (b"lock", 1, b"instance") | (b"backup", 0, _) => {
                self.unmovable = Some(Unmovable::Lock);
            }
            (b"show", 1..=2, b"warnings" | b"errors") | (b"get", 1..=2, b"diagnostics") => {
                self.note_variable(b"warning_count", is_first)
            }
            (b"insert" | b"replace", _, b"returning") => self.sets_insert_id = true,
            (_, _, b"sql_calc_found_rows") => self.counts_rows = true,

            (b"set", ..) if word.starts_with(b"session_track_") => self.changes_tracking = true,
            _ => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn of(sql: &str) -> Effects {
        scan(sql.as_bytes(), true)
    }

    #[test]
    fn column_is_not_the_variable_of_the_same_name() {
        let reads = |sql| (of(sql).reads_warnings, of(sql).uses_insert_id);
        assert_eq!(
            reads(
                "UPDATE session SET error_count = session.error_count + 1, `identity` = last_insert_id"
            ),
            (false, false)
        );
        assert_eq!(reads("SELECT @@error_count, @@SESSION.identity"), (true, true));
        assert_eq!(reads("SELECT @@`warning_count`, LAST_INSERT_ID ()"), (true, true));
    }

    #[test]
    fn texts_and_comments_have_no_effect_but_executable_comments_do() {
        let plain = Effects { works: true, selects: true, ..Effects::default() };
        assert_eq!(
            of("SELECT 'GET_LOCK(\\' @a', \"x\"\"@b\", handler /* CALL @c */ -- @d\n# @e"),
            plain
        );
        assert_eq!(
            of("/*!50000 CREATE TEMPORARY */ TABLE t (a INT)").unmovable,
            Some(Unmovable::TemporaryTable)
        );
        assert!(scan(br"SELECT '\', GET_LOCK ('a', 0)", false).takes_lock);
        assert!(of("DO 5--GET_LOCK('a', 0)").takes_lock);
    }

    #[test]
    fn statements_that_the_server_does_not_report_are_found_in_any_position() {
        for sql in [
            "HANDLER t OPEN",
            "SET ROLE ALL",
            "FLUSH TABLES WITH READ LOCK",
            "LOCK INSTANCE FOR BACKUP",
            "PREPARE s FROM 'x'",
        ] {
            assert!(of(&format!("DO 1; {sql}")).unmovable.is_some(), "{sql}");
        }
        assert_eq!(
            of("SELECT @a := 1, @@sql_mode INTO @`b c`, @a").user_variables,
            [&b"@a"[..], b"@`b c`"]
        );
        assert_eq!(of("DO RELEASE_LOCK('a'), GET_LOCK('b', 0)").locks, 1);
    }

    #[test]
    fn statement_behind_mariadbs_prefix_is_scanned() {
        let found = of("SET STATEMENT max_statement_time = 5 FOR CALL p()");
        assert!(found.calls && found.works);
    }

    #[test]
    fn only_lasting_assignments_to_the_session_count() {
        let sql = "SET a = IF(b = 1, c = 2, 3), @d = e = 1, GLOBAL f = 1, g = 2, @@h := 3, @@global.i = 4, SESSION j = 5; SET STATEMENT k = 1 FOR UPDATE t SET l = 1";
        assert_eq!(of(sql).assigned, ["a", "h", "j"]);
        assert_eq!(of("SET @a = 1, ROLE r").unmovable, Some(Unmovable::Role));
        assert_eq!(of(&format!("SELECT @'{}", "x".repeat(999))).user_variables.len(), 0);
    }

    #[test]
    fn second_byte_of_a_character_escapes_no_quote() {
        assert!(
            scan(&without_trail_bytes(b"DO '\x95\\', GET_LOCK('a', 0)", b"cp932"), true).takes_lock
        );
    }

    #[test]
    fn each_spelling_of_a_sequence_is_found() {
        let found = of("SELECT NEXT VALUE FOR a, LASTVAL(a), b.currval, PREVIOUS VALUE FOR `d`.c");
        assert_eq!(found.read_sequences, [&b"b"[..], b"d.c"]);
    }

    #[test]
    fn only_the_first_statement_reads_the_previous_command() {
        assert!(
            of("SELECT FOUND_ROWS()").reads_previous && of("SHOW COUNT(*) WARNINGS").reads_previous
        );
        assert!(!of("UPDATE t SET a = 1; SELECT ROW_COUNT()").reads_previous);
    }

    #[test]
    fn variables_beside_a_change_of_tracking_are_read_again() {
        let found = of("SET @@session.sql_mode = '', session_track_system_variables = ''");
        assert!(found.changes_tracking && !found.works && found.unreported[0] == "sql_mode");
        assert_eq!(of("SET NAMES utf8mb4 COLLATE utf8mb4_bin").unreported, NAMES);
    }

    #[test]
    fn column_named_currval_and_an_assigned_insert_id_read_no_earlier_value() {
        assert!(of("SELECT currval FROM t").read_sequences.is_empty());
        assert!(!of("UPDATE t SET n = LAST_INSERT_ID(n + 1)").uses_insert_id);
        assert!(
            of("DO LAST_INSERT_ID(7)").sets_insert_id
                && of("INSERT INTO t () VALUES () RETURNING id").sets_insert_id
        );
        assert!(of("SELECT LAST_INSERT_ID( )").uses_insert_id);
    }

    #[test]
    fn result_shows_a_refused_lock_only_if_no_operator_changes_it() {
        assert!(
            of("SELECT GET_LOCK('a)', 0);").returns_lock
                && of("select get_lock(?, ?) AS t0").returns_lock
        );
        for sql in [
            "SELECT !GET_LOCK('a', 0)",
            "SELECT GET_LOCK('a', 0) - 1",
            "SELECT GET_LOCK('a', 0); SELECT 0",
        ] {
            assert!(!of(sql).returns_lock, "{sql}");
        }
    }

    #[test]
    fn id_of_a_kill_is_found_with_its_bytes() {
        assert_eq!(of("KILL QUERY 1234;").kill, Some((1234, 11..15)));
        assert_eq!(of("SELECT 1234").kill, None);
    }
}
