//! Tells whether a command whose reply was lost can have committed a write. In doubt it can.

use super::{Keyword, Token, Tokens};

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

/// A write counts inside a transaction too, because its table may not roll back.
pub(crate) fn may_commit(sql: &[u8], has_escapes: bool, is_in_transaction: bool) -> bool {
    let mut tokens = Tokens { sql, at: 0, has_escapes, has_hint: false };
    // The last word, its end, and whether a schema precedes it.
    let (mut verb, mut last) = (None::<Keyword>, (Keyword::default(), 0, false));
    while let Some(token) = tokens.next() {
        let commits = match token {
            Token::Sign(b';') => {
                verb = None;
                false
            }
            Token::Sign(b'(') => {
                let (name, end, has_schema) = last;
                let gap = sql[end..tokens.at - 1].trim_ascii();
                let is_call = verb.is_some() && (gap.is_empty() || gap.starts_with(b"/*"));
                let is_built_in =
                    || !has_schema && BUILT_IN.split(' ').any(|it| it.as_bytes() == name.bytes());
                is_call && !is_built_in()
            }
            Token::Word(word) => {
                let keyword = Keyword::of(word);
                let follows_for = last.0.bytes() == b"for";
                let before = sql[last.1..].trim_ascii_start().strip_prefix(b".");
                let has_schema = before.is_some_and(|it| !it.trim_ascii_start().starts_with(b"*"));
                last = (keyword, tokens.at, has_schema);
                match (verb.get_or_insert(keyword).bytes(), keyword.bytes()) {
                    (b"set", b"password" | b"role" | b"statement") | (b"begin", b"atomic") => true,
                    (b"set", b"autocommit") | (b"begin" | b"start", _) => is_in_transaction,
                    (b"with", b"update" | b"delete") => !follows_for,

                    (
                        b"select" | b"with" | b"table" | b"show" | b"describe" | b"desc"
                        | b"explain",
                        _,
                    ) => false,
                    (b"do" | b"set" | b"use" | b"savepoint" | b"release" | b"rollback", _) => false,
                    _ => true,
                }
            }
            Token::Sign(_) | Token::UserVariable(_) => false,
        };
        if commits {
            return true;
        }
    }
    false
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_reads_and_changes_of_the_session_cannot_have_committed() {
        for (sql, alone, in_transaction) in [
            ("SELECT COUNT(*), t.a * (1 + b) FROM t WHERE a IN (1) AND (b = 'f(')", false, false),
            ("(SELECT 1) UNION (SELECT 2); SET NAMES utf8mb4", false, false),
            ("WITH c AS (SELECT 1) SELECT * FROM c FOR UPDATE", false, false),
            ("WITH c AS (SELECT 1) DELETE FROM t", true, true),
            ("SELECT t.* FROM (SELECT 1) t", false, false),
            ("SELECT next_number ()", true, true),
            ("SELECT shop.`max`(1)", true, true),
            ("SELECT 1; UPDATE t SET a = 1", true, true),
            ("ROLLBACK; DELETE FROM t", true, true),
            ("BEGIN", false, true),
            ("SET autocommit = 1", false, true),
            ("COMMIT", true, true),
            ("CALL p", true, true),
            ("/*!50000 TRUNCATE t */", true, true),
        ] {
            assert_eq!(
                [false, true].map(|it| may_commit(sql.as_bytes(), true, it)),
                [alone, in_transaction],
                "{sql}"
            );
        }
    }
}
