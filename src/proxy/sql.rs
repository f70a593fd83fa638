//! Scans SQL for effects on the session that the server does not report. In doubt it finds too much.

use std::ops::Range;

/// State that the proxy cannot restore on another server.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Unmovable {
    Lock,
    TemporaryTable,
    SqlPrepare,
    Handler,
    Role,
    Variable,
    UnknownState,
    Relayed,
}

impl Unmovable {
    /// The words after "the session has".
    pub(crate) fn words(self) -> &'static str {
        match self {
            Self::Lock => "a lock",
            Self::TemporaryTable => "a temporary table",
            Self::SqlPrepare => "a statement from PREPARE",
            Self::Handler => "a HANDLER",
            Self::Role => "a role or a resource group",
            Self::Variable => "a variable that cannot be copied",
            Self::UnknownState => "state that the server does not report",
            Self::Relayed => "a connection that is only relayed",
        }
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Effects {
    pub(crate) unmovable: Option<Unmovable>,
    /// The calls of `GET_LOCK`, less those of `RELEASE_LOCK`.
    pub(crate) locks: i32,
    pub(crate) takes_lock: bool,
    pub(crate) releases_all_locks: bool,
    /// A stored procedure runs, whose statements the proxy does not see.
    pub(crate) calls: bool,
    /// A statement other than `SET`, `USE` and `DROP` runs.
    pub(crate) works: bool,
    /// The user variables, as they are written.
    pub(crate) user_variables: Vec<Vec<u8>>,
    /// The positions in `user_variables` of those that are read before they are assigned.
    pub(crate) read_variables: Vec<usize>,
    /// `Some(true)`: a savepoint is set. `Some(false)`: the transaction ends with its savepoints.
    pub(crate) has_savepoint: Option<bool>,
    /// MariaDB: a sequence gives its next value, or the session's last one.
    pub(crate) advances_sequence: bool,
    pub(crate) reads_sequence: bool,
    /// The server may not report the new values of these system variables.
    pub(crate) unreported: Vec<String>,
    /// The client changes the settings for session tracking.
    pub(crate) changes_tracking: bool,
    /// The first statement reads the row count or the warnings of the previous command.
    pub(crate) reads_previous: bool,
    pub(crate) counts_rows: bool,
    pub(crate) uses_insert_id: bool,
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
                (b';' | b'=' | b'(', _) => return Some(Token::Sign(first)),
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

/// The effects of a command's statements. `has_escapes`: a backslash escapes a quote.
pub(crate) fn scan(sql: &[u8], has_escapes: bool) -> Effects {
    let (mut out, mut tokens) = (Effects::default(), Tokens { sql, at: 0, has_escapes });
    let (mut verb, mut position, mut is_first) = (Keyword::default(), 0, true);
    let (mut previous, mut assigned, mut sets_names) = (&[][..], Vec::new(), false);
    // `is_prefix`: the words are MariaDB's `SET STATEMENT ... FOR`. `is_into`: the variables follow `INTO`.
    let (mut is_prefix, mut is_into) = (false, false);
    while let Some(token) = tokens.next() {
        match token {
            Token::Sign(b';') => (position, is_first) = (0, false),
            Token::Sign(b'=') if verb.bytes() == b"set" && assigned.len() < MOST_VARIABLES => {
                assigned.push(previous)
            }
            Token::Sign(b'(') => out.note_function(Keyword::of(previous).bytes(), is_first),
            Token::Sign(_) => {}
            Token::UserVariable(name) if out.user_variables.iter().any(|it| it == name) => {}
            Token::UserVariable(name)
                if out.user_variables.len() >= MOST_VARIABLES || name.len() > LONGEST_NAME =>
            {
                out.unmovable = Some(Unmovable::Variable);
            }
            Token::UserVariable(name) => {
                let is_set =
                    verb.bytes() == b"set" && tokens.clone().next() == Some(Token::Sign(b'='));
                let is_target =
                    is_into || is_set || sql[tokens.at..].trim_ascii_start().starts_with(b":=");
                out.read_variables.extend((!is_target).then_some(out.user_variables.len()));
                out.user_variables.push(name.to_vec());
            }
            Token::Word(word) => {
                let keyword = Keyword::of(word);
                if position == 0 {
                    verb = keyword;
                    out.works |= !matches!(verb.bytes(), b"set" | b"use" | b"drop");
                }
                out.note_word((verb.bytes(), position, keyword.bytes()), is_first);
                sets_names |= verb.bytes() == b"set"
                    && matches!(keyword.bytes(), b"names" | b"charset" | b"character");
                if verb.bytes() == b"kill" && position <= 3 && is_first {
                    let id = str::from_utf8(word).ok().and_then(|it| it.parse().ok());
                    out.kill = id
                        .filter(|_| sql[..tokens.at].ends_with(word))
                        .map(|id| (id, tokens.at - word.len()..tokens.at));
                }
                is_into = keyword.bytes() == b"into";
                is_prefix |= (verb.bytes(), position, keyword.bytes()) == (b"set", 1, b"statement");
                if keyword.bytes() == b"value" {
                    out.advances_sequence |= previous.eq_ignore_ascii_case(b"next");
                    out.reads_sequence |= previous.eq_ignore_ascii_case(b"previous");
                }
                (position, is_prefix) = if is_prefix && keyword.bytes() == b"for" {
                    (0, false)
                } else {
                    (position + 1, is_prefix)
                };
            }
        }
        previous = if let Token::Word(word) = token { word } else { &[] };
    }
    out.unreported.extend(NAMES.iter().filter(|_| sets_names).map(|it| (*it).to_owned()));
    if out.changes_tracking {
        let is_name = |word: &&[u8]| {
            !word.is_empty() && word.iter().all(|it| it.is_ascii_alphanumeric() || *it == b'_')
        };
        out.unreported.extend(
            assigned
                .into_iter()
                .filter(is_name)
                .map(|it| String::from_utf8_lossy(it).to_lowercase()),
        );
    }
    out
}

impl Effects {
    fn note_function(&mut self, name: &[u8], is_first: bool) {
        match name {
            b"get_lock" => {
                (self.locks, self.takes_lock) = (self.locks.max(0).saturating_add(1), true)
            }
            b"release_lock" => self.locks = self.locks.saturating_sub(1),
            b"release_all_locks" => (self.locks, self.releases_all_locks) = (0, true),
            b"found_rows" | b"row_count" => self.reads_previous |= is_first,
            b"service_get_read_locks" | b"service_get_write_locks" => {
                self.unmovable = Some(Unmovable::Lock)
            }
            b"nextval" => self.advances_sequence = true,
            b"lastval" => self.reads_sequence = true,
            _ => {}
        }
    }

    /// Notes the word at this position of a statement that begins with `verb`.
    fn note_word(&mut self, (verb, position, word): (&[u8], usize, &[u8]), is_first: bool) {
        match (verb, position, word) {
            (b"call", 0, _) | (b"begin", 2, b"atomic") => self.calls = true,
            (b"prepare" | b"execute", 0, _) => self.unmovable = Some(Unmovable::SqlPrepare),
            (b"savepoint", 0, _) | (b"rollback", 1..=2, b"to") => self.has_savepoint = Some(true),
            (b"commit" | b"rollback", 0, _) => self.has_savepoint = Some(false),
            (b"handler", 0, _) => self.unmovable = Some(Unmovable::Handler),
            (b"create", 1..=3, b"temporary") => self.unmovable = Some(Unmovable::TemporaryTable),
            (b"set", 1, b"role" | b"resource") => self.unmovable = Some(Unmovable::Role),
            (b"flush", _, b"lock" | b"export") | (b"lock", 1, b"instance") | (b"backup", 0, _) => {
                self.unmovable = Some(Unmovable::Lock);
            }
            (b"show", 1..=2, b"warnings" | b"errors")
            | (b"get", 1..=2, b"diagnostics")
            | (_, _, b"warning_count") => {
                self.reads_previous |= is_first;
            }
            (_, _, b"sql_calc_found_rows") => self.counts_rows = true,
            (_, _, b"last_insert_id" | b"identity") => self.uses_insert_id = true,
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
    fn texts_and_comments_have_no_effect_but_executable_comments_do() {
        let plain = Effects { works: true, ..Effects::default() };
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
    fn targets_of_assignments_are_not_read() {
        assert_eq!(
            of("SET @a = @b; SELECT @c := 1, @d = 1 INTO @e, @f; CALL p(@g, @a)").read_variables,
            [1, 3, 6]
        );
        assert_eq!(of(&format!("SELECT @'{}", "x".repeat(999))).user_variables.len(), 0);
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
    fn id_of_a_kill_is_found_with_its_bytes() {
        assert_eq!(of("KILL QUERY 1234;").kill, Some((1234, 11..15)));
        assert_eq!(of("SELECT 1234").kill, None);
    }
}
