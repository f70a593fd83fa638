//! Hides passwords in a script's output.
//!
//! A shell splits a password at blanks, drops its backslashes, or cuts it at a quote. So parts of a password are
//! hidden too: each of its words, and every run of [`RUN`] of its bytes.

use std::collections::BTreeSet;

use conclave_core::model::escape;
use secrecy::{ExposeSecret, SecretString};

/// Shortest run of a password's bytes that is hidden wherever it stands.
const RUN: usize = 6;

/// The byte sequences to hide.
pub(super) struct Mask {
    /// Hidden anywhere.
    runs: BTreeSet<Vec<u8>>,
    /// Hidden unless a letter or digit stands next to them.
    words: BTreeSet<Vec<u8>>,
    /// The longest form of any password, in bytes.
    pub(super) longest: usize,
}

impl Mask {
    pub(super) fn new(secrets: &[SecretString]) -> Self {
        let mut mask = Self { runs: BTreeSet::new(), words: BTreeSet::new(), longest: 0 };
        for plain in secrets.iter().map(ExposeSecret::expose_secret).filter(|it| !it.is_empty()) {
            for form in [escape::for_shell(plain), escape::for_script(plain), plain.to_owned()] {
                mask.longest = mask.longest.max(form.len());
                mask.runs.extend(form.as_bytes().windows(RUN.min(form.len())).map(<[u8]>::to_vec));
            }
            let words = plain.split(|c: char| c.is_whitespace() || "'\"\\$`;&|<>()=#".contains(c));
            mask.words
                .extend(words.filter(|word| word.len() > 1).map(|word| word.as_bytes().to_vec()));
        }
        mask
    }

    /// The line with three stars in place of each hidden part.
    pub(super) fn apply(&self, line: &[u8]) -> String {
        let mut is_hidden = vec![false; line.len()];
        let is_edge = |at: Option<usize>| {
            !at.and_then(|at| line.get(at)).is_some_and(u8::is_ascii_alphanumeric)
        };
        let runs = self.runs.iter().map(|run| (run, false));
        for (part, is_word) in runs.chain(self.words.iter().map(|word| (word, true))) {
            for (at, _) in line.windows(part.len()).enumerate().filter(|(_, found)| found == part) {
                if !is_word || is_edge(at.checked_sub(1)) && is_edge(Some(at + part.len())) {
                    is_hidden[at..at + part.len()].fill(true);
                }
            }
        }
        let mut out = Vec::new();
        for (at, byte) in line.iter().enumerate() {
            match is_hidden[at] {
                false => out.push(*byte),
                true if at == 0 || !is_hidden[at - 1] => out.extend(b"***"),
                true => {}
            }
        }
        String::from_utf8_lossy(&out).into_owned()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn masked(password: &str, line: &str) -> String {
        Mask::new(&[password.to_owned().into()]).apply(line.as_bytes())
    }

    #[test]
    fn parts_of_a_password_are_hidden_however_a_shell_has_cut_it() {
        assert_eq!(masked("open sesame-42", "sh: sesame-42: not found"), "sh:***: not found");
        assert_eq!(masked("open sesame-42", "got open, opening"), "got ***, opening");
        assert_eq!(masked("Zq7$home9x", "using Zq7"), "using ***");
        assert_eq!(masked("correcthorse", "begins with correcth..."), "begins with ***...");
        assert_eq!(masked("first\nsecond", "second"), "***");
        assert_eq!(masked("a$b", r"--password=a\$b"), "--password=***");
    }

    #[test]
    fn empty_password_hides_nothing() {
        assert_eq!(masked("", "--password=''"), "--password=''");
    }
}
