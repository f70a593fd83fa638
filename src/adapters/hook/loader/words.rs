//! Finds the simple commands of a shell script, and their words.

/// A command can follow these words.
const KEYWORDS: [&str; 9] = ["!", "{", "do", "elif", "else", "if", "then", "until", "while"];

/// These words stand for all arguments.
const ARGUMENTS: [&str; 5] = ["\"$@\"", "\"${@}\"", "${1+\"$@\"}", "$@", "$*"];

/// A word as it is written.
pub(super) struct Word<'a> {
    /// Its offset in the script.
    pub(super) at: usize,
    pub(super) text: &'a str,
}

impl Word<'_> {
    pub(super) fn end(&self) -> usize {
        self.at + self.text.len()
    }

    /// The word without its quotes, in the script `name`; `None`: only the shell knows its value.
    pub(super) fn value(&self, name: &str) -> Option<String> {
        let dir = name.rsplit_once('/').map_or(".", |(dir, _)| dir);
        let dirs = ["$(dirname \"$0\")", "$(dirname \"${0}\")", "$(dirname $0)", "`dirname $0`"];
        let known = dirs.into_iter().chain(["${0%/*}"]).map(|word| (word, dir));
        let known = known.chain([("${0}", name), ("$0", name)]);
        let mut text =
            known.fold(self.text.to_owned(), |text, (word, value)| text.replace(word, value));
        if let Some(rest) = text.strip_prefix("~/").or(text.strip_prefix("$HOME/")) {
            text = format!("{}/{rest}", std::env::home_dir()?.display());
        }
        let is_literal = text.starts_with('\'') && text.ends_with('\'');
        if !is_literal && text.contains(['$', '`', '*', '?']) {
            return None;
        }
        shlex::split(&text).filter(|words| words.len() == 1)?.pop()
    }

    fn is_assignment(&self) -> bool {
        let name = self.text.split_once('=').map(|(name, _)| name);
        name.is_some_and(|it| it.chars().all(|c| c.is_ascii_alphanumeric() || c == '_'))
    }
}

/// A simple command.
pub(super) struct Command<'a> {
    /// At least one word. The keywords and assignments before the command's name are left out.
    pub(super) words: Vec<Word<'a>>,
    /// It follows `||`.
    pub(super) is_alternative: bool,
    /// No other command and no assignment precedes it in its line.
    pub(super) is_alone: bool,
    /// Its line begins with white space.
    pub(super) is_indented: bool,
}

impl Command<'_> {
    pub(super) fn passes_arguments(&self) -> bool {
        self.words[1..].iter().any(|word| ARGUMENTS.contains(&word.text))
    }
}

pub(super) fn defines_function(script: &str, name: &str) -> bool {
    script.lines().map(str::trim_start).any(|line| {
        let keyword = line.strip_prefix("function ");
        let rest = keyword.unwrap_or(line).strip_prefix(name);
        rest.is_some_and(|rest| {
            rest.trim_start().starts_with('(')
                || keyword.is_some() && (rest.is_empty() || rest.starts_with([' ', '{']))
        })
    })
}

/// A quote ends with its line at the latest, so an apostrophe in a here-document hides no later command.
pub(super) fn commands(script: &str) -> Vec<Command<'_>> {
    let bytes = script.as_bytes();
    let (mut all, mut words) = (Vec::new(), Vec::new());
    let (mut at, mut line, mut is_alternative, mut is_alone) = (0, 0, false, true);
    while at <= bytes.len() {
        match bytes.get(at).copied().unwrap_or(b'\n') {
            b' ' | b'\t' => at += 1,
            b'\\' if bytes.get(at + 1) == Some(&b'\n') => at += 2,
            b'#' => at += script[at..].find('\n').unwrap_or(bytes.len() - at),
            end @ (b'\n' | b';' | b'&' | b'|' | b'(' | b')') => {
                if !words.is_empty() {
                    let is_indented = script[line..].starts_with([' ', '\t']);
                    let words = std::mem::take(&mut words);
                    all.push(Command { words, is_alternative, is_alone, is_indented });
                }
                at += 1;
                is_alternative = bytes.get(..at).is_some_and(|it| it.ends_with(b"||"));
                // A pattern of `case` is no command.
                is_alone = matches!(end, b'\n' | b')');
                line = if end == b'\n' { at } else { line };
            }
            _ => {
                let word = Word { at, text: &script[at..end_of_word(bytes, at)] };
                at = word.end();
                if words.is_empty() && word.is_assignment() {
                    is_alone = false;
                } else if !words.is_empty() || !KEYWORDS.contains(&word.text) {
                    words.push(word);
                }
            }
        }
    }
    all
}

fn end_of_word(bytes: &[u8], start: usize) -> usize {
    // The characters that close the quotes and substitutions which are open.
    let mut open = Vec::new();
    let mut at = start;
    while let Some(&byte) = bytes.get(at) {
        let before = if at > start { bytes[at - 1] } else { 0 };
        match (open.last().copied(), byte) {
            (_, b'\n') => break,
            (Some(last), _) if last == byte => open.truncate(open.len() - 1),
            (Some(b'\''), _) => {}
            (_, b'\\') => at += 1,
            (_, b'(') if before == b'$' => open.push(b')'),
            (_, b'`' | b'"') | (None | Some(b')' | b'`'), b'\'') => open.push(byte),
            (None, b'&') if matches!(before, b'>' | b'<') => {}
            (None, b' ' | b'\t' | b';' | b'&' | b'|' | b'(' | b')') => break,
            _ => {}
        }
        at += 1;
    }
    at.min(bytes.len())
}
