//! Every code that an operator can see, with its message, cause and remedy: the source of
//! `conclave explain CODE` and of docs/reference/codes.md.

mod page;

use conclave_core::model::{Note, Problem, Refusal};

pub use self::page::page;

/// One code explained.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Entry {
    /// The code.
    pub code: &'static str,
    /// The sentence, with names that stand for any.
    pub sentence: String,
    /// How it comes about.
    pub cause: &'static str,
    /// What to do.
    pub remedy: String,
}

/// Every code, sorted.
pub fn all() -> Vec<Entry> {
    let refusals = Refusal::examples().into_iter().map(|refusal| Entry {
        code: refusal.code(),
        sentence: refusal.sentence(),
        cause: refusal.cause(),
        remedy: refusal.remedy().to_string(),
    });
    let problems = Problem::examples().into_iter().map(|problem| Entry {
        code: problem.code(),
        sentence: problem.sentence(),
        cause: problem.cause(),
        remedy: problem.remedy().to_string(),
    });
    let notes = Note::examples().into_iter().map(|note| Entry {
        code: note.code(),
        sentence: note.sentence(),
        cause: note.cause(),
        remedy: note.remedy().to_string(),
    });
    let mut out: Vec<Entry> = refusals.chain(problems).chain(notes).collect();
    out.sort_by_key(|entry| entry.code);
    out
}

/// The entry of a code, with or without its area: `gate.paused` or `paused`.
pub fn find(code: &str) -> Option<Entry> {
    let is_it = |entry: &Entry| {
        let bare = entry.code.split_once('.').map_or(entry.code, |(_, bare)| bare);
        entry.code == code || bare == code
    };
    all().into_iter().find(is_it)
}
