//! Cleans one value of a configuration file, and says what a user should check in it.
//!
//! An invisible character cannot be part of a host, an account or a keyword, so it is removed there. It can be
//! part of a password or a path, so it stays there. Both cases get a note.

use std::borrow::Cow;

use super::character::{self, is_blank, is_invisible, is_odd_space, name};

/// A value as it is used, and the notes on it.
#[derive(Debug, PartialEq, Eq)]
pub struct Cleaned<'t> {
    /// The value.
    pub value: Cow<'t, str>,
    /// Sentences that name the key and never quote the value.
    pub notes: Vec<String>,
}

/// Whether the key holds a password.
pub fn is_secret(key: &str) -> bool {
    key.ends_with("password") || key.ends_with("passphrase")
}

/// Cleans the value of `key`.
pub fn clean<'t>(key: &str, value: &'t str) -> Cleaned<'t> {
    let mut cleaned = without_invisible(key, value);
    if has_comment(&character::plain(value)) {
        cleaned.notes.push(format!(
            "the value of {key} ends in text that looks like a comment. That text is part of the value; \
             if it is a comment, move it to a line of its own"
        ));
    }
    cleaned
}

fn without_invisible<'t>(key: &str, value: &'t str) -> Cleaned<'t> {
    let is_path = value.trim_start_matches(is_blank).starts_with(['/', '~', '.']);
    if is_secret(key) {
        return Cleaned { value: value.into(), notes: kept(key, value).into_iter().collect() };
    }
    let clean: Cow<'t, str> = match is_path {
        true if value.starts_with(is_invisible) => value.trim_start_matches(is_blank).into(),
        true => value.into(),
        false if value.contains(is_invisible) => name_without_invisible(value).into(),
        false => value.into(),
    };
    let is_gone = |c: &char| is_invisible(*c) && (is_path || !is_joiner(*c) || !clean.contains(*c));
    let gone = (clean != value).then(|| value.chars().find(is_gone)).flatten();
    let gone = gone.map(|c| format!("the value of {key} contains {}, which is ignored", name(c)));
    let stays = is_path.then(|| kept(key, &clean)).flatten();
    Cleaned { notes: gone.into_iter().chain(stays).collect(), value: clean }
}

/// Joiners inside a text are part of its spelling, in Persian and in emoji.
fn is_joiner(c: char) -> bool {
    matches!(c, '\u{200C}' | '\u{200D}')
}

fn name_without_invisible(value: &str) -> String {
    let inner = value.trim_matches(is_blank).chars();
    let kept = inner.filter(|c| is_joiner(*c) || !character::is_zero_width(*c));
    kept.map(|c| if is_odd_space(c) { ' ' } else { c }).collect()
}

/// The note on an invisible character that stays in the value.
fn kept(key: &str, value: &str) -> Option<String> {
    let last = value.chars().next_back().filter(|c| is_invisible(*c)).map(|c| ("ends in", c));
    let (place, c) =
        last.or_else(|| Some(("contains", value.chars().find(|c| is_invisible(*c))?)))?;
    Some(format!(
        "the value of {key} {place} {}. That character is part of the value; delete it if it was pasted \
         by accident",
        name(c)
    ))
}

/// Whether a space is followed by something that starts a comment in another file format.
fn has_comment(value: &str) -> bool {
    let mut words = value.split_ascii_whitespace().skip(1);
    words.any(|word| word == "/*" || ["#", ";", "//"].iter().any(|mark| word.starts_with(mark)))
}
