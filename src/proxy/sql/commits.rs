//! Tells whether a command can write, or run a stored program. In doubt it can.

use std::{collections::HashSet, sync::LazyLock};

use super::{Effects, Keyword};

/// The keywords and built-in functions that precede a bracket in ordinary queries. Any other name may be a stored function.
const BUILT_IN: &str = "abs adddate addtime aes_decrypt aes_encrypt against all and any any_value as ascii avg between bin \
    bin_to_uuid binary bit_and bit_count bit_or by case cast ceil ceiling char char_length character_length charset coalesce \
    collation concat concat_ws connection_id conv convert convert_tz cos acos sin asin tan atan atan2 count crc32 curdate \
    current_date current_time current_timestamp current_user curtime database date date_add date_format date_sub datediff \
    datetime day dayname dayofmonth dayofweek dayofyear decimal degrees dense_rank distinct div do else elt except exists exp \
    extract field find_in_set first_value floor format found_rows from from_base64 from_days from_unixtime get_lock greatest \
    group_concat having hex hour if ifnull in index inet_aton inet_ntoa inet6_aton inet6_ntoa instr intersect interval \
    is_free_lock is_used_lock isnull join json_array json_arrayagg json_contains json_contains_path json_extract json_keys \
    json_length json_object json_objectagg json_overlaps json_search json_type json_unquote json_valid json_value key lag \
    last_day last_insert_id last_value lateral lcase lead least left length like ln locate log log10 log2 lower lpad ltrim \
    match max md5 microsecond mid min minute mod month monthname not now ntile nullif octet_length on or over partition pi \
    point position pow power quarter quote radians rand rank regexp regexp_like regexp_replace regexp_substr \
    release_all_locks release_lock repeat replace reverse right rlike round row row_count row_number rpad rtrim schema \
    sec_to_time second select sha1 sha2 sign sleep some soundex sqrt st_astext st_contains st_distance st_distance_sphere \
    st_geomfromtext st_x st_y std stddev str_to_date strcmp subdate substr substring substring_index subtime sum sysdate then \
    time time_format time_to_sec timediff timestamp timestampadd timestampdiff to_base64 to_days trim truncate ucase unhex \
    union unix_timestamp upper user using utc_date utc_time utc_timestamp uuid uuid_short uuid_to_bin variance version week \
    weekday weekofyear when where xor year yearweek";

static NAMES: LazyLock<HashSet<&[u8]>> =
    LazyLock::new(|| BUILT_IN.split(' ').map(str::as_bytes).collect());

/// Whether a bracket may belong to a stored function. `name` is the word before the bracket, or empty. `lead` is the text
/// up to the end of that word, from the token before it. `gap` is the text between the word and the bracket.
pub(super) fn is_stored_function(lead: &[u8], name: &[u8], gap: &[u8]) -> bool {
    let gap = gap.trim_ascii();
    // With `ANSI_QUOTES`, a name can look like a text.
    if gap.ends_with(b"\"") {
        return true;
    }
    let is_call = gap.is_empty()
        || gap.starts_with(b"#")
        || [b"/*", b"*/", b"--"].iter().any(|it| gap.starts_with(*it));
    let after_dot = lead.trim_ascii_start().strip_prefix(b".");
    let has_schema = after_dot.is_some_and(|it| !it.trim_ascii_start().starts_with(b"*"));
    is_call && !name.is_empty() && (has_schema || !NAMES.contains(Keyword::of(name).bytes()))
}

impl Effects {
    /// Notes a word of a statement that begins with `verb`.
    pub(super) fn note_write(&mut self, verb: &[u8], word: &[u8]) {
        match (verb, word) {
            (b"set", b"password" | b"role")
            | (b"begin", b"atomic")
            | (b"with", b"update" | b"delete")
            | (b"select" | b"with", b"outfile" | b"dumpfile") => self.writes = true,
            (b"set", b"autocommit") | (b"begin" | b"start", _) => self.ends_transaction = true,
            (b"select" | b"with" | b"show" | b"do" | b"set", b"from" | b"table")
            | (b"table" | b"describe" | b"desc" | b"explain", _) => self.reads_table = true,
            (b"select" | b"with" | b"show" | b"do" | b"set", _)
            | (b"use" | b"savepoint" | b"release" | b"rollback", _) => {}
            _ => self.writes = true,
        }
    }

    /// Any table may be a view that calls a function, or have a trigger.
    pub(crate) fn may_run_program(&self) -> bool {
        self.writes || self.calls_function || self.reads_table
    }

    /// Whether a client that repeats this command on a new connection could write twice. A write counts inside a
    /// transaction too, because its table may not roll back.
    pub(crate) fn may_commit(&self, is_in_transaction: bool) -> bool {
        self.may_run_program()
            || !self.advanced.is_empty()
            || self.ends_transaction && is_in_transaction
    }
}

#[cfg(test)]
mod tests {
    use crate::sql::scan;

    #[test]
    fn only_statements_without_a_table_or_a_stored_function_cannot_have_committed() {
        for (sql, alone, in_transaction) in [
            ("SELECT SLEEP(1), 2 * (1 + 3) IN (1) AND (4 = 'f(')", false, false),
            ("(SELECT 1) UNION (SELECT 2); SET NAMES utf8mb4", false, false),
            ("SELECT * FROM maybe_a_view", true, true),
            ("SET @a = (SELECT 1 FROM v)", true, true),
            ("TABLE v", true, true),
            ("SELECT next_number ()", true, true),
            ("SELECT shop.`max`(1)", true, true),
            ("SELECT \"next_number\"()", true, true),
            ("SELECT NEXT VALUE FOR s", true, true),
            ("SELECT 1 INTO OUTFILE 'f'", true, true),
            ("SELECT 1; UPDATE t SET a = 1", true, true),
            ("SET STATEMENT a = 1 FOR UPDATE t SET b = 2", true, true),
            ("ROLLBACK; DELETE FROM t", true, true),
            ("BEGIN", false, true),
            ("SET autocommit = 1", false, true),
            ("COMMIT", true, true),
            ("CALL p", true, true),
            ("/*!50000 TRUNCATE t */", true, true),
        ] {
            assert_eq!(
                [false, true].map(|it| scan(sql.as_bytes(), true).may_commit(it)),
                [alone, in_transaction],
                "{sql}"
            );
        }
    }

    #[test]
    fn keywords_and_built_in_functions_are_no_stored_functions() {
        for sql in [
            "SELECT COUNT(*), t.a * (1 + b) FROM t WHERE a IN (1) AND (b = 'f(')",
            "SELECT t.* FROM (SELECT 1) t",
            "INSERT INTO t (a) VALUES (1)",
        ] {
            assert!(!scan(sql.as_bytes(), true).calls_function, "{sql}");
        }
    }
}
