//! Colours, widths and columns of text for a terminal.

use std::io::{IsTerminal, stdout};

use textwrap::{core::Word, wrap_algorithms::wrap_first_fit};

use super::safe::safe;
use crate::api::{document::ReasonDocument, pb::End};

/// Width that texts are wrapped to, in columns.
pub(crate) const WIDTH: usize = 100;

/// Whether there is colour.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Paint {
    /// Escape sequences.
    Colour,
    /// None.
    Plain,
}

impl Paint {
    /// Colour on a terminal, unless `NO_COLOR` is set.
    pub fn of_stdout() -> Self {
        let wanted = std::env::var_os("NO_COLOR").is_none_or(|value| value.is_empty());
        if wanted && stdout().is_terminal() { Self::Colour } else { Self::Plain }
    }

    pub(crate) fn dress(self, code: &str, text: &str) -> String {
        match self {
            Self::Colour => format!("\x1b[{code}m{text}\x1b[0m"),
            Self::Plain => text.to_owned(),
        }
    }

    pub(crate) fn good(self, text: &str) -> String {
        self.dress("32", text)
    }

    pub(crate) fn odd(self, text: &str) -> String {
        self.dress("33", text)
    }

    pub(crate) fn bad(self, text: &str) -> String {
        self.dress("1;31", text)
    }

    pub(crate) fn strong(self, text: &str) -> String {
        self.dress("1", text)
    }

    pub(crate) fn faint(self, text: &str) -> String {
        self.dress("2", text)
    }
}

/// One line of progress.
pub fn progress(sentence: &str, at_us: Option<u64>, end: End, paint: Paint) -> String {
    let at = at_us.map_or_else(String::new, |us| ms(i64::try_from(us).unwrap_or(i64::MAX)));
    let sentence = &safe(sentence);
    let text = match end {
        End::Unspecified => sentence.clone(),
        End::Promoted => paint.good(sentence),
        End::Refused | End::Aborted | End::Superseded | End::Unrouted => paint.bad(sentence),
    };
    format!("{} {text}", paint.faint(&format!("{at:>10}")))
}

/// A length of time as `12 ms` or `1.20 s`; before zero with its sign.
pub(crate) fn ms(us: i64) -> String {
    let sign = if us < 0 { "-" } else { "" };
    let us = us.unsigned_abs();
    match us {
        0 => "0 ms".into(),
        1..10_000 => format!("{sign}{:.1} ms", us as f64 / 1e3),
        10_000..10_000_000 => format!("{sign}{} ms", us / 1000),
        10_000_000.. => format!("{sign}{:.1} s", us as f64 / 1e6),
    }
}

/// An age, for a bracket.
pub(crate) fn ago(us: u64) -> String {
    format!("{} ago", conclave_core::model::Micros(us))
}

/// Breaks a text at spaces: the first line is put after `first`, the others are indented by
/// `indent` columns. Ends with a line feed.
pub(crate) fn wrap(first: &str, indent: usize, text: &str) -> String {
    let words = words(text);
    let words =
        words.iter().map(|word| Word { word, whitespace: " ", penalty: "", width: width_of(word) });
    let widths = [width_of(first), indent].map(|taken| WIDTH.saturating_sub(taken) as f64);
    let line = |words: &[Word<'_>]| Vec::from_iter(words.iter().map(|it| it.word)).join(" ");
    let lines =
        Vec::from_iter(wrap_first_fit(&Vec::from_iter(words), &widths).into_iter().map(line));
    let text = first.to_owned() + &lines.join(&format!("\n{:indent$}", ""));
    format!("{}\n", text.trim_end())
}

/// The words of a text. A command in backticks counts as one word, so that it can be copied whole.
fn words(text: &str) -> Vec<String> {
    /// A longer span is no command; it may come from a stray backtick.
    const LONGEST: usize = 80;
    let all: Vec<&str> = text.split_whitespace().collect();
    let is_half = |word: &&str| word.matches('`').count() % 2 == 1;
    let mut out = Vec::new();
    let mut rest = &all[..];
    while let [first, after @ ..] = rest {
        let close = is_half(first).then(|| after.iter().position(is_half)).flatten();
        let whole = close.map(|at| at + 2).filter(|n| width_of(&rest[..*n].join(" ")) <= LONGEST);
        let (word, later) = rest.split_at(whole.unwrap_or(1));
        out.push(word.join(" "));
        rest = later;
    }
    out
}

/// A reason and its remedy, each on its own lines; `mark` stands in front.
pub(crate) fn reason(indent: usize, mark: &str, reason: &ReasonDocument) -> String {
    let pad = " ".repeat(indent);
    let text = format!("{}: {}", reason.code, reason.sentence);
    let mut out = wrap(&format!("{pad}{mark}"), indent + 4, &text);
    if !reason.remedy.is_empty() {
        out += &wrap(&format!("{pad}    remedy: "), indent + 12, &reason.remedy);
    }
    out
}

/// Rows with their columns aligned and two spaces between; no spaces at the ends of lines.
pub(crate) fn columns(indent: usize, rows: &[Vec<String>]) -> Vec<String> {
    let count = rows.iter().map(Vec::len).max().unwrap_or(0);
    let width = |column: usize| {
        rows.iter().filter_map(|row| row.get(column)).map(|cell| width_of(cell)).max()
    };
    let widths: Vec<usize> = (0..count).map(|column| width(column).unwrap_or(0)).collect();
    let line = |row: &Vec<String>| {
        let mut out = " ".repeat(indent);
        for (cell, width) in row.iter().zip(&widths).filter(|(_, width)| **width > 0) {
            out += cell;
            out += &" ".repeat(width - width_of(cell) + 2);
        }
        let end = out.trim_end().len();
        out.truncate(end);
        out
    };
    rows.iter().map(line).collect()
}

/// Columns that a text takes: colours take none.
pub(crate) fn width_of(text: &str) -> usize {
    console::measure_text_width(text)
}

/// Cuts a text to a number of columns.
pub(crate) fn cut(text: &str, width: usize) -> String {
    console::truncate_str(text, width, "..").into_owned()
}

/// A text that ends in a long list, without the later items. JSON has the whole text.
pub(super) fn abridged(text: &str) -> String {
    const MOST: usize = 240;
    let Some((end, _)) = text.char_indices().nth(MOST) else { return text.into() };
    let (kept, rest) = text.split_at(text[..end].rfind([' ', ',']).unwrap_or(end));
    let count = rest.split([' ', ',']).filter(|it| !it.is_empty()).count();
    if count < 10 {
        return text.into();
    }
    format!("{} and {count} more (-o json has all)", kept.trim_end_matches(','))
}
