//! Removes the parts of a definition's text that a dump, a client or a rebuild of a table rewrites.

/// MySQL writes the connection's character set before each text literal of an expression, as in `_utf8mb4'a'`.
pub(super) fn without_introducers(expression: &str) -> String {
    let pieces = expression.split_inclusive('\'').map(|piece| {
        let Some(before) = piece.strip_suffix('\'') else { return piece.to_owned() };
        let before = before.strip_suffix('\\').unwrap_or(before);
        let word = before.trim_end_matches(|it: char| it.is_ascii_alphanumeric());
        let rest =
            word.strip_suffix('_').filter(|it| it.ends_with(['(', ',', ' ']) || it.is_empty());
        let is_charset =
            ["utf8", "latin1", "ascii"].iter().any(|it| before[word.len()..].starts_with(it));
        format!("{}'", rest.filter(|_| is_charset).unwrap_or(before))
    });
    pieces.collect()
}

/// The mysql client before 8.1 drops the comments of a stored program, and changes the spaces around them.
pub(super) fn without_comments(program: &str) -> String {
    let (mut out, mut rest) = (String::new(), program);
    while let Some(first) = rest.chars().next() {
        let until = |end: &str| rest.find(end).map_or(rest.len(), |at| at + end.len());
        let (length, is_kept) = match first {
            '\'' | '"' | '`' => (quoted_length(rest, first), true),
            '#' => (until("\n"), false),
            '-' if rest
                .strip_prefix("--")
                .is_some_and(|it| it.starts_with(char::is_whitespace)) =>
            {
                (until("\n"), false)
            }
            '/' if rest.starts_with("/*") => {
                (until("*/"), rest.starts_with("/*!") || rest.starts_with("/*+"))
            }
            _ => (first.len_utf8(), !first.is_whitespace()),
        };
        out += if is_kept { &rest[..length] } else { "" };
        rest = &rest[length..];
    }
    out
}

/// An applier keeps its own `NO_DIR_IN_CREATE`, and MySQL 8.0 has removed `NO_AUTO_CREATE_USER`.
pub(super) fn portable_modes(sql_mode: &str) -> Vec<&str> {
    let is_kept = |it: &&str| !["", "NO_DIR_IN_CREATE", "NO_AUTO_CREATE_USER"].contains(it);
    sql_mode.split(',').filter(is_kept).collect()
}

fn quoted_length(text: &str, quote: char) -> usize {
    let mut is_escaped = false;
    let end = text.char_indices().skip(1).find(|(_, it)| {
        let is_end = *it == quote && !is_escaped;
        is_escaped = *it == '\\' && quote != '`' && !is_escaped;
        is_end
    });
    end.map_or(text.len(), |(at, _)| at + 1)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn character_set_before_a_literal_is_removed_and_the_literal_is_kept() {
        assert_eq!(without_introducers(r"concat(`a`,_utf8mb4\' \',`b`)"), "concat(`a`,' ',`b`)");
        assert_eq!(without_introducers("(`a` <> _latin1'my_utf8')"), "(`a` <> 'my_utf8')");
    }

    #[test]
    fn comments_are_removed_only_outside_literals() {
        let program = "BEGIN /* it's */ DO 1--1; -- one\n SET @a = 'it\\'s /* # */'; # two\n END";
        assert_eq!(without_comments(program), r"BEGINDO1--1;SET@a='it\'s /* # */';END");
    }
}
