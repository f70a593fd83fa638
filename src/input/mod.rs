//! Reads every file that users write. `docs/reference/input.md` describes the result for users.
//!
//! ```text
//!   file --size limit--> bytes --decode--> text --toml / plain / ini--> clean text, notes
//! ```
//! Errors are [`io::Error`]s, so a caller handles a refused file like a missing one. [`reason`] words them.

pub mod character;
mod home;
#[cfg(test)]
mod tests;
pub mod toml;
pub mod value;

use std::{
    borrow::Cow,
    fs::File,
    io::{self, ErrorKind, Read},
    path::Path,
};

pub use character::{quoted, visible};
pub use home::{expand_home, home, user_name};

/// The most servers in one cluster, binlog servers included.
pub const MAX_SERVERS: usize = 1000;

/// The longest value of one key, in bytes. It equals Linux's longest path.
pub const MAX_VALUE_BYTES: usize = 4096;

/// The largest size of one kind of file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Limit {
    /// Configuration, passwords, keys and certificates.
    Config,
    /// `known_hosts`.
    KnownHosts,
    /// The output of `conclave group export`.
    Export,
}

impl Limit {
    /// The limit in MiB.
    pub fn mebibytes(self) -> u64 {
        match self {
            Self::Config => 1,
            Self::KnownHosts => 64,
            Self::Export => 512,
        }
    }

    fn exceeded(self) -> io::Error {
        let kind = match self {
            Self::Config => "a configuration or key file",
            Self::KnownHosts => "a known_hosts file",
            Self::Export => "an export",
        };
        let size = self.mebibytes();
        let text = format!(
            "the file is larger than {size} MiB, the limit for {kind}; check the file name"
        );
        io::Error::new(ErrorKind::FileTooLarge, text)
    }
}

/// A remark on one line of a file. It never quotes a value, because the value may be a password.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Note {
    /// Counted from 1.
    pub line: usize,
    /// One or two sentences.
    pub text: String,
}

impl Note {
    /// The note with its file and line in front.
    pub fn in_file(&self, file: &str) -> String {
        visible(&format!("{file} line {}: {}", self.line, self.text))
    }
}

/// The most notes or mistakes that are printed for one file.
pub const MAX_SHOWN: usize = 30;

/// The first [`MAX_SHOWN`] notes as sentences, and a count of the others.
pub fn show_notes(file: &str, notes: &[Note]) -> Vec<String> {
    let more = notes.len().saturating_sub(MAX_SHOWN);
    let more = (more > 0).then(|| format!("{}: {more} more notes are not shown", visible(file)));
    notes.iter().take(MAX_SHOWN).map(|note| note.in_file(file)).chain(more).collect()
}

/// This many bytes are read first, to refuse a binary file without reading the rest.
const FIRST_BYTES: u64 = 4096;

/// The cause for a line or a value in which [`decode`] has replaced bytes.
pub(crate) const NOT_UTF8: &str = "is not in UTF-8; save the file as UTF-8";

fn refused(text: &str) -> io::Error {
    io::Error::new(ErrorKind::InvalidData, text)
}

/// Decodes UTF-8, or UTF-16 with a byte order mark, and drops the mark. Other bytes become U+FFFD, and the flag says so.
pub(crate) fn decode(bytes: &[u8]) -> (Cow<'_, str>, bool) {
    let (text, _, has_errors) = encoding_rs::UTF_8.decode(bytes);
    (text, has_errors)
}

fn without_nul(text: Cow<'_, str>) -> io::Result<String> {
    match text.contains('\0') {
        false => Ok(text.into_owned()),
        true => Err(refused(
            "the file contains NUL bytes, so it is not text, or it is in UTF-32 or in UTF-16 without a byte order \
             mark; check the file name, or save the file as UTF-8",
        )),
    }
}

fn read(path: &Path, limit: Limit) -> io::Result<Vec<u8>> {
    let most = limit.mebibytes() << 20;
    let mut file = File::open(path)?;
    if file.metadata()?.len() > most {
        return Err(limit.exceeded());
    }
    let mut bytes = Vec::new();
    file.by_ref().take(FIRST_BYTES).read_to_end(&mut bytes)?;
    without_nul(decode(&bytes).0)?;
    // A pipe or a device has no size, and may have no end.
    file.take(most + 1 - bytes.len() as u64).read_to_end(&mut bytes)?;
    if bytes.len() as u64 > most {
        return Err(limit.exceeded());
    }
    Ok(bytes)
}

/// Reads a file or a pipe as text. Bytes that cannot be decoded become U+FFFD, which the parsers accept in comments only.
///
/// # Errors
/// The file cannot be read, is too large, or is not text.
pub fn read_text(path: &Path, limit: Limit) -> io::Result<String> {
    without_nul(decode(&read(path, limit)?).0)
}

/// Reads a file that has no comments, such as an export.
///
/// # Errors
/// As for [`read_text`], or a byte cannot be decoded.
pub fn read_strict(path: &Path, limit: Limit) -> io::Result<String> {
    match decode(&read(path, limit)?) {
        (text, false) => without_nul(text),
        (_, true) => Err(refused("the file is not in UTF-8; save it as UTF-8")),
    }
}

/// Reads a file for a caller that writes it back. UTF-16 becomes UTF-8, and the byte order mark is dropped. Bytes of other
/// encodings, such as comments in GBK, are unchanged.
///
/// # Errors
/// As for [`read_text`].
pub fn read_bytes(path: &Path, limit: Limit) -> io::Result<Vec<u8>> {
    let bytes = read(path, limit)?;
    let text = without_nul(decode(&bytes).0)?;
    Ok(match bytes.as_slice() {
        [0xFF, 0xFE, ..] | [0xFE, 0xFF, ..] => text.into_bytes(),
        [0xEF, 0xBB, 0xBF, rest @ ..] => rest.to_vec(),
        _ => bytes,
    })
}

/// Reads a file in which invisible characters and indentation never have a meaning: a PEM file, an SSH key,
/// `known_hosts` or `~/.ssh/config`.
///
/// # Errors
/// As for [`read_text`].
pub fn read_plain(path: &Path, limit: Limit) -> io::Result<String> {
    let text = read_text(path, limit)?;
    let mut plain = String::with_capacity(text.len());
    for line in text.lines().flat_map(|line| line.trim_end_matches('\r').split('\r')) {
        plain.push_str(character::plain(line).trim_ascii());
        plain.push('\n');
    }
    Ok(plain)
}

/// Reads a file that holds one password. Line ends after the password are dropped.
///
/// # Errors
/// As for [`read_strict`].
pub fn read_password(path: &Path) -> io::Result<String> {
    Ok(read_strict(path, Limit::Config)?.trim_end_matches(['\r', '\n']).to_owned())
}

/// Why a file was not read, as a sentence that follows the file's name.
pub fn reason(error: &io::Error) -> String {
    match error.kind() {
        ErrorKind::NotFound => "there is no such file".to_owned(),
        ErrorKind::PermissionDenied => format!("user {} may not read this file", user_name()),
        ErrorKind::IsADirectory => "this is a directory, not a file".to_owned(),
        ErrorKind::FileTooLarge | ErrorKind::InvalidData => error.to_string(),
        _ => format!("the file cannot be read: {error}"),
    }
}

/// The known key that `word` is probably a misspelling of.
pub fn nearest<'k>(word: &str, known: &[&'k str]) -> Option<&'k str> {
    let word = word.to_lowercase();
    let scored = known.iter().map(|name| (strsim::jaro_winkler(&word, name), *name));
    let best = scored.max_by(|a, b| a.0.total_cmp(&b.0));
    best.filter(|(score, _)| *score > 0.8).map(|(_, name)| name)
}
