//! Prepares a TOML text for the parser: removes pasted characters, and keeps every line at its number.

use super::{
    NOT_UTF8, Note,
    character::{is_odd_space, is_zero_width, name},
    value,
};

/// A TOML text without invisible characters between its keys and values.
#[derive(Debug, Default)]
pub struct Cleaned {
    /// The text for the parser, without comments.
    pub text: String,
    /// Values that a user should check.
    pub notes: Vec<Note>,
    /// The first line that cannot be TOML for a reason that the parser would not name.
    pub mistake: Option<Note>,
}

/// Finds the line of a byte offset in logarithmic time.
#[derive(Debug)]
pub struct Lines(Vec<usize>);

impl Lines {
    /// Indexes a text.
    pub fn of(text: &str) -> Self {
        Self(text.match_indices('\n').map(|(at, _)| at).collect())
    }

    /// The line, counted from 1.
    pub fn at(&self, offset: usize) -> usize {
        self.0.partition_point(|end| *end < offset) + 1
    }
}

/// Keys are cut to this length in notes.
const KEY_BYTES: usize = 64;

/// Cleans a text. Comments may be in any encoding.
pub fn clean(text: &str) -> Cleaned {
    let mut out = Cleaned::default();
    let (mut rest, mut line) = (text, 1);
    // The key that the next string belongs to, and the word that may become the next key.
    let (mut key, mut word) = (String::new(), String::new());
    let mut is_in_value = false;
    while let Some(c) = rest.chars().next() {
        let mut length = c.len_utf8();
        match c {
            '#' => length = rest.find(['\r', '\n']).unwrap_or(rest.len()),
            '"' | '\'' => {
                let (quote, inner, end) = string(rest);
                length = quote.len() + inner.len() + end.len();
                let is_key = rest[length..].trim_start_matches([' ', '\t']).starts_with(['=', '.']);
                let owner = if is_in_value && !is_key { key.as_str() } else { "" };
                out.push_string(line, owner, [quote, inner, end]);
                word = inner.chars().take(KEY_BYTES).collect();
                line += inner.matches('\n').count();
            }
            c if is_zero_width(c) => {}
            c if is_odd_space(c) => out.text.push(' '),
            c => {
                out.check(line, c, rest);
                out.text.push(c);
                match c {
                    '=' => (key, is_in_value) = (std::mem::take(&mut word), true),
                    '\n' => {
                        line += 1;
                        word.clear();
                    }
                    '[' if out.text[..out.text.len() - 1].trim_end_matches(' ').ends_with('\n') => {
                        is_in_value = false;
                    }
                    '.' | '{' | ',' => word.clear(),
                    c if c.is_ascii_whitespace() || word.len() >= KEY_BYTES => {}
                    c => word.push(c),
                }
            }
        }
        rest = &rest[length..];
    }
    out
}

impl Cleaned {
    /// `key` is empty for a string that is itself a key or a section's name.
    fn push_string(&mut self, line: usize, key: &str, [quote, inner, end]: [&str; 3]) {
        if inner.contains(char::REPLACEMENT_CHARACTER) {
            self.refuse(line, format!("this line {NOT_UTF8}"));
        }
        let cleaned = value::clean(key, inner);
        self.text.extend([quote, &cleaned.value, end]);
        if !key.is_empty() {
            self.notes.extend(cleaned.notes.into_iter().map(|text| Note { line, text }));
        }
    }

    /// Looks at a character outside strings and comments. It names only characters that word processors and
    /// input methods put in place of TOML's own, because any other may be part of an unquoted password.
    fn check(&mut self, line: usize, c: char, rest: &str) {
        let text = match c {
            _ if self.mistake.is_some() => return,
            char::REPLACEMENT_CHARACTER => format!("this line {NOT_UTF8}"),
            '\r' if !rest.starts_with("\r\n") => {
                "this line has a CR without an LF; save the file with LF or CRLF line ends"
                    .to_owned()
            }
            '`' if rest.starts_with("```") => {
                "this line is a Markdown code fence (```); delete it".to_owned()
            }
            '\u{2018}'..='\u{201F}' | '＂' | '＇' => {
                format!("this line contains {}; use a straight quote (\")", name(c))
            }
            '＝' | '［' | '］' | '，' | '＃' => {
                format!("this line contains {}; use the ASCII character", name(c))
            }
            _ => return,
        };
        self.refuse(line, text);
    }

    fn refuse(&mut self, line: usize, text: String) {
        self.mistake.get_or_insert(Note { line, text });
    }
}

/// Splits the string at the start of `text` into its opening quote, content and closing quote. The closing
/// quote is empty if the string is not closed.
fn string(text: &str) -> (&str, &str, &str) {
    let is_long = text.starts_with("\"\"\"") || text.starts_with("'''");
    let (quote, body) = text.split_at(if is_long { 3 } else { 1 });
    let mut chars = body.char_indices();
    while let Some((at, c)) = chars.next() {
        if c == '\\' && quote.starts_with('"') {
            chars.next();
        } else if c == '\n' && !is_long {
            return (quote, &body[..at], "");
        } else if body[at..].starts_with(quote) {
            // A long string may end in one or two quotes of its own.
            let own = body[at + quote.len()..].chars().take(2).take_while(|next| *next == c);
            let end = if is_long { at + own.count() } else { at };
            return (quote, &body[..end], quote);
        }
    }
    (quote, body, "")
}
