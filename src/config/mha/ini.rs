//! Parses the INI dialect of MHA's files.
//!
//! ```text
//!   [server1]             a block; a name written twice is one block
//!   key = value ; why     the first '=' splits; blank, semicolon, blank begin a comment
//!   # ; in front          a comment
//! ```
//! A `#` further on is part of the value. There are no continued lines, variables or includes.
//! [`crate::input::value`] decides what becomes of invisible characters in a value.

use std::collections::BTreeMap;

use crate::input::{
    MAX_SERVERS, MAX_VALUE_BYTES, Note,
    character::{is_blank, is_odd_space, plain, shortened},
    value,
};

/// One line of a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Line<'t> {
    /// Blank, or a comment.
    Nothing,
    /// The head of a block.
    Block(&'t str),
    /// A key and its value as written, quotes and all.
    Entry(&'t str, &'t str),
    /// None of these.
    Unclear,
}

/// The lines with their ends. As in MHA, a line ends in LF, CR LF, CR CR LF or CR.
pub(super) fn lines(mut rest: &[u8]) -> impl Iterator<Item = &[u8]> {
    std::iter::from_fn(move || {
        let at = rest.iter().position(|byte| b"\r\n".contains(byte)).unwrap_or(rest.len());
        let end = match rest[at..] {
            [b'\r', b'\r', b'\n', ..] => 3,
            [b'\r', b'\n', ..] => 2,
            [_, ..] => 1,
            [] => 0,
        };
        let line = rest.split_off(..at + end)?;
        (!line.is_empty()).then_some(line)
    })
}

/// One of [`lines`], without its end.
pub(super) fn text_of(line: &[u8]) -> String {
    String::from_utf8_lossy(line).trim_end_matches(['\n', '\r']).to_owned()
}

/// Reads one line, without its end.
pub(super) fn read_line(line: &str) -> Line<'_> {
    let text = line.trim_start_matches(is_blank);
    if text.is_empty() || text.starts_with(['#', ';']) {
        return Line::Nothing;
    }
    let text = without_comment(text);
    let head = text.trim_end_matches(is_blank).strip_prefix('[');
    if let Some(name) = head.and_then(|rest| rest.strip_suffix(']')) {
        return Line::Block(name.trim_matches(is_blank));
    }
    match text.split_once('=') {
        Some((key, value)) if !key.is_empty() => {
            Line::Entry(key.trim_end_matches(is_blank), value.trim_ascii())
        }
        Some(_) | None => Line::Unclear,
    }
}

/// Something has to stand behind the semicolon and its blank, or they are part of the value. In a password only
/// ASCII blanks count, because MHA reads the others as part of it.
fn without_comment(line: &str) -> &str {
    let key = line.split('=').next().unwrap_or_default();
    let is_secret = value::is_secret(key.trim_end_matches(is_blank));
    let is_space = |c: char| c.is_ascii_whitespace() || (!is_secret && is_odd_space(c));
    let is_start = |at: &usize| {
        let behind = line[at + 1..].strip_prefix(is_space);
        line[..*at].ends_with(is_space) && behind.is_some_and(|rest| !rest.is_empty())
    };
    let Some(at) = line.match_indices(';').map(|(at, _)| at).find(is_start) else { return line };
    line[..at].trim_end_matches(is_space)
}

/// A value without its quotes. One at the front goes only if there is one at the end.
pub(super) fn unquoted(value: &str) -> &str {
    match value.strip_suffix(['\'', '"']) {
        Some(rest) => rest.strip_prefix(['\'', '"']).unwrap_or(rest),
        None => value,
    }
}

/// A key with its value, and where it was written.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Entry {
    pub(super) key: String,
    /// With its quotes.
    pub(super) value: String,
    pub(super) line: usize,
}

/// One block of a file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Block {
    pub(super) name: String,
    pub(super) line: usize,
    pub(super) entries: Vec<Entry>,
    /// The index of each key's last entry.
    last: BTreeMap<String, usize>,
}

impl Block {
    /// The last one of that key counts.
    pub(super) fn entry(&self, key: &str) -> Option<&Entry> {
        self.last.get(key).map(|at| &self.entries[*at])
    }

    fn push(&mut self, entry: Entry) {
        self.last.insert(entry.key.clone(), self.entries.len());
        self.entries.push(entry);
    }
}

/// A file's blocks in their order, and the lines that belong to none or cannot be read.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Ini {
    pub(super) blocks: Vec<Block>,
    /// Numbers of the lines that say nothing this grammar knows.
    pub(super) unclear: Vec<usize>,
    /// Keys in front of the first block.
    pub(super) homeless: Vec<Entry>,
    /// Values that a user should check.
    pub(super) notes: Vec<Note>,
    /// Limits that the file exceeds.
    pub(super) excesses: Vec<Note>,
    /// The index of each block.
    names: BTreeMap<String, usize>,
}

impl Ini {
    /// Reads a text.
    pub(super) fn parse(text: &str) -> Self {
        let mut out = Self::default();
        let mut current = None;
        for (line, text) in (1..).zip(lines(text.as_bytes())) {
            match read_line(&text_of(text)) {
                Line::Nothing => {}
                Line::Block(name) => current = Some(out.begin(&plain(name), line)),
                Line::Entry(key, value) => {
                    let entry = out.entry(&plain(key), value, line);
                    match current {
                        Some(at) => out.blocks[at].push(entry),
                        None => out.homeless.push(entry),
                    }
                }
                Line::Unclear => out.unclear.push(line),
            }
        }
        out.limit_servers();
        out
    }

    fn entry(&mut self, key: &str, written: &str, line: usize) -> Entry {
        let shown = shortened(key, 80);
        if written.len() > MAX_VALUE_BYTES {
            let text =
                format!("{shown} has {} bytes; the limit is {MAX_VALUE_BYTES}", written.len());
            self.excesses.push(Note { line, text });
            return Entry { key: key.to_owned(), value: String::new(), line };
        }
        // Blanks outside a pair of quotes are not part of the value, whatever their kind.
        let inner = written.trim_matches(is_blank);
        let quote = ["'", "\""]
            .into_iter()
            .find(|quote| inner.len() > 1 && inner.starts_with(quote) && inner.ends_with(quote));
        let (quote, inner) = quote.map_or(("", written), |it| (it, &inner[1..inner.len() - 1]));
        let cleaned = value::clean(&shown, inner);
        self.notes.extend(cleaned.notes.into_iter().map(|text| Note { line, text }));
        Entry { key: key.to_owned(), value: format!("{quote}{}{quote}", cleaned.value), line }
    }

    fn begin(&mut self, name: &str, line: usize) -> usize {
        *self.names.entry(name.to_owned()).or_insert_with(|| {
            let (name, entries, last) = (name.to_owned(), Vec::new(), BTreeMap::new());
            self.blocks.push(Block { name, line, entries, last });
            self.blocks.len() - 1
        })
    }

    /// Each server costs a name lookup and a connection, so a file with too many keeps only the first.
    fn limit_servers(&mut self) {
        let servers = self.blocks.len() - usize::from(self.names.contains_key("server default"));
        if servers > MAX_SERVERS {
            let text = format!("the file has {servers} servers; the limit is {MAX_SERVERS}");
            self.excesses.push(Note { line: self.blocks[MAX_SERVERS].line, text });
            self.blocks.truncate(2);
            self.names.retain(|_, at| *at < 2);
        }
    }

    /// The block of that name.
    pub(super) fn block(&self, name: &str) -> Option<&Block> {
        self.names.get(name).map(|at| &self.blocks[*at])
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const CLEAN: &str = "[server default]\n# why\nuser = adm ; why\npassword = 'a b'\n\n[server1]\nhostname = db1\n";

    #[test]
    fn lines_end_as_in_mha() {
        for end in ["\r\n", "\r", "\r\r\n"] {
            assert_eq!(Ini::parse(&CLEAN.replace('\n', end)), Ini::parse(CLEAN), "{end:?}");
        }
    }

    #[test]
    fn text_pasted_from_a_web_page_has_the_blocks_of_the_clean_one() {
        let pasted = CLEAN.replace(' ', "\u{A0}").replace("a\u{A0}b", "a b");
        let pasted = format!("\u{FEFF}{}", pasted.replace('\n', "\u{200B}\r\n\u{3000}"));
        let ini = Ini::parse(&pasted);
        assert_eq!((ini.blocks, ini.unclear), (Ini::parse(CLEAN).blocks, vec![]));
    }

    #[test]
    fn password_keeps_a_pasted_ending_and_gets_a_note() {
        for ending in ["\u{A0}", "\u{200B}", "  # old", " //old", " ;old"] {
            let ini = Ini::parse(&format!("[server1]\nrepl_password=secret{ending}\n"));
            assert_eq!(ini.blocks[0].entries[0].value, format!("secret{ending}"));
            let [note] = &ini.notes[..] else { panic!("{ini:?}") };
            assert!(note.line == 2 && !note.text.contains("secret") && !note.text.contains("old"));
        }
    }

    #[test]
    fn limits_allow_their_own_size_and_no_more() {
        let excesses = |servers: usize, bytes: usize| {
            let blocks: String = (0..servers).map(|n| format!("[server{n}]\n")).collect();
            let text = format!("[server default]\nuser={}\n{blocks}", "u".repeat(bytes));
            Ini::parse(&text).excesses.into_iter().map(|note| note.text).collect::<Vec<_>>()
        };
        assert_eq!(excesses(1000, 4096), [""; 0]);
        assert_eq!(
            excesses(1001, 4097),
            [
                "user has 4097 bytes; the limit is 4096",
                "the file has 1001 servers; the limit is 1000"
            ]
        );
    }
}
