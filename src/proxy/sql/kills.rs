//! Turns MariaDB's `KILL` into `KILL SOFT`. A plain `KILL` ends the wait for a semi-sync acknowledgement, and every commit
//! of the victim's group gets OK. After a soft one they go on waiting.

use super::{Keyword, Token, Tokens};

/// The command with soft kills. `masked` is its text [without trail bytes](super::without_trail_bytes). The definition of a
/// stored program stays as it is.
pub(crate) fn softened(sql: &[u8], masked: &[u8], has_escapes: bool) -> Vec<u8> {
    let mut tokens = Tokens { sql: masked, at: 0, has_escapes, has_hint: false };
    let (mut out, mut copied, mut is_verb) = (Vec::new(), 0, true);
    while let Some(token) = tokens.next() {
        let was_verb = std::mem::replace(&mut is_verb, matches!(token, Token::Sign(b';')));
        let Token::Word(word) = token else { continue };
        // A reserved word is a name only in backticks, or beside a dot.
        let is_name = masked[..tokens.at].ends_with(b"`")
            || masked[..tokens.at - word.len()].trim_ascii_end().ends_with(b".")
            || masked[tokens.at..].starts_with(b".");
        match Keyword::of(word).bytes() {
            b"create" | b"alter" if was_verb => break,
            b"kill" if !is_name => {
                let mut ahead = tokens.clone();
                let kind = match ahead.next() {
                    Some(Token::Word(word)) => Keyword::of(word),
                    _ => Keyword::default(),
                };
                let (start, end, soft) = match kind.bytes() {
                    b"soft" => continue,
                    b"hard" => (ahead.at - 4, ahead.at, "SOFT"),
                    _ => (tokens.at, tokens.at, " SOFT"),
                };
                out.extend_from_slice(&sql[copied..start]);
                out.extend_from_slice(soft.as_bytes());
                (copied, tokens.at) = (end, end);
            }
            _ => {}
        }
    }
    out.extend_from_slice(&sql[copied..]);
    out
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_kill_becomes_soft_and_no_other_text_changes() {
        let of = |sql: &str| String::from_utf8(softened(sql.as_bytes(), sql.as_bytes(), true));
        for (sql, soft) in [
            ("KILL QUERY 7", "KILL SOFT QUERY 7"),
            ("/* a */ kill hard connection 7;", "/* a */ kill SOFT connection 7;"),
            ("DO 1; KILL ?; KILL USER app", "DO 1; KILL SOFT ?; KILL SOFT USER app"),
            ("IF @a THEN KILL(@id); END IF", "IF @a THEN KILL SOFT(@id); END IF"),
        ] {
            assert_eq!(of(sql).unwrap(), soft);
        }
        for sql in [
            "KILL SOFT 7",
            "SELECT 'KILL 7', `kill`, t.kill, @kill FROM t -- KILL 7",
            "CREATE PROCEDURE p() BEGIN DO 1; KILL 7; END",
        ] {
            assert_eq!(of(sql).unwrap(), sql);
        }
    }
}
