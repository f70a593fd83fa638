//! Gives a script of MHA's its password arguments, and keeps them out of the process list.
//!
//! The command line has a placeholder for each such argument, and the environment has the argument under that name. A
//! loader exchanges them inside the interpreter, before the script begins.
//!
//! | program | loader |
//! | --- | --- |
//! | Perl | a `BEGIN` block in the option `-M` |
//! | Bash | `BASH_ENV`, which names a pipe |
//! | another shell | `-c`, which then reads the script with `.` |
//! | Conclave under one of MHA's names | [`restored`] |
//!
//! A shell script may pass `"$@"` on, as the text of each imported hook does. Such a command gets the placeholders
//! again, and the loader of its own program.

mod words;

use std::{
    fs::File,
    io::Read,
    os::unix::fs::MetadataExt,
    path::{Path, PathBuf},
};

use self::words::Command;
use crate::adapters::ssh::shell::quote as quoted;

/// A call has at most two passwords.
const PLACEHOLDERS: [&str; 2] = ["CONCLAVE_HIDDEN_1", "CONCLAVE_HIDDEN_2"];

const PERL: &str = r"-Mstrict (); BEGIN { /^CONCLAVE_HIDDEN_\d\z/ and $_ = $ENV{$_} for @ARGV; delete @ENV{grep /^CONCLAVE_HIDDEN_/, keys %ENV} }";

/// The value of `CONCLAVE_LOADER`.
const SHELL: &str = include_str!("loader/load.sh");

const UNSET: &str = "unset CONCLAVE_LOADER CONCLAVE_HIDDEN_1 CONCLAVE_HIDDEN_2";

const SHELLS: [&str; 7] = ["sh", "ash", "bash", "dash", "ksh", "mksh", "zsh"];

/// These commands start no process.
const BUILT_IN: [&str; 14] = [
    ".", ":", "[", "[[", "case", "echo", "false", "for", "getopts", "printf", "set", "source",
    "test", "true",
];

/// These programs keep the environment, and run the command that follows their options.
const PREFIXES: [&str; 7] = ["command", "env", "exec", "nice", "nohup", "stdbuf", "timeout"];

/// With these options, `env` removes the variables that a loader reads.
const CLEARING: [&str; 3] = ["-", "-i", "--ignore-environment"];

/// Linux limits one variable of the environment to 128 KiB, so a longer script cannot be changed.
const LONGEST: usize = 100_000;

/// The most scripts in a chain that pass their arguments on. A script may start itself.
const DEPTH: usize = 4;

/// The start of a script through its loader.
pub(super) struct Launch {
    /// The text for `sh -c`.
    pub(super) text: String,
    pub(super) environment: Vec<(String, String)>,
}

/// A program that has no loader, or the words that name a program which cannot be found out.
pub(super) struct Unloadable(pub(super) String);

type Planned<T> = Result<T, Unloadable>;

/// Starts an executable file in the directory `/`. `path` is the value of `PATH`.
pub(super) fn of_file(file: &Path, path: &str) -> Planned<Launch> {
    let line = format!("exec {} \"$@\"", quoted(&file.to_string_lossy()));
    Planner::new(path, "/".into()).launch(&line)
}

/// Runs a shell text in this process's directory.
pub(super) fn of_text(text: &str, path: &str) -> Planned<Launch> {
    Planner::new(path, std::env::current_dir().unwrap_or_default()).launch(text)
}

fn is_password(argument: &str) -> bool {
    argument.split_once('=').is_some_and(|(name, _)| name.ends_with("master_password"))
}

/// Puts placeholders in place of the password arguments. Returns the variables that hold those arguments.
pub(super) fn hide(arguments: &mut [String]) -> Vec<(String, String)> {
    let passwords = arguments.iter_mut().filter(|argument| is_password(argument));
    let exchange = |(argument, name): (&mut String, &str)| {
        (name.to_owned(), std::mem::replace(argument, name.to_owned()))
    };
    passwords.zip(PLACEHOLDERS).map(exchange).collect()
}

/// An argument of this process, or the password argument that it stands for.
pub(crate) fn restored(argument: String) -> String {
    let name = PLACEHOLDERS.into_iter().find(|name| *name == argument);
    name.and_then(|name| std::env::var(name).ok()).unwrap_or(argument)
}

/// The script in which a command stands.
struct Context<'a> {
    /// Its `$0`.
    name: &'a str,
    text: &'a str,
    /// Conclave has made it from a command line of MHA's configuration.
    is_imported: bool,
    depth: usize,
}

struct Planner<'a> {
    path: &'a str,
    /// The directory after the `cd` commands so far.
    dir: PathBuf,
    environment: Vec<(String, String)>,
}

impl<'a> Planner<'a> {
    fn new(path: &'a str, dir: PathBuf) -> Self {
        Self { path, dir, environment: vec![("CONCLAVE_LOADER".into(), SHELL.into())] }
    }

    fn launch(mut self, text: &str) -> Planned<Launch> {
        let changed = self.rewrite(&Context { name: "", text, is_imported: true, depth: 0 })?;
        let text = self.evaluation(changed.unwrap_or_else(|| text.to_owned()));
        Ok(Launch { text, environment: self.environment })
    }

    /// The text for `-c` that runs the loader and then this script.
    fn evaluation(&mut self, script: String) -> String {
        let name = format!("CONCLAVE_SCRIPT_{}", self.environment.len());
        let text = format!("eval \"$CONCLAVE_LOADER\"; eval \"${name}\"");
        self.environment.push((name, script));
        text
    }

    /// The script with a loader in each command that passes its arguments on; `None`: it has no such command.
    fn rewrite(&mut self, script: &Context<'_>) -> Planned<Option<String>> {
        let commands = words::commands(script.text);
        let (mut edits, mut has_moved) = (Vec::new(), false);
        for command in &commands {
            if command.words[0].text == "cd" && !(has_moved && command.is_alternative) {
                let target = command.words.get(1).and_then(|word| word.value(script.name));
                let target = target.map(|it| self.dir.join(it)).filter(|it| it.is_dir());
                has_moved = target.is_some();
                self.dir = target.unwrap_or_else(|| self.dir.clone());
            }
            if !command.passes_arguments() {
                continue;
            }
            // Elsewhere `"$@"` may be the arguments of a function, or a part of the script's own work.
            let is_wrapper = script.is_imported
                || !script.text.contains("master_password")
                    && !script.text.contains("()")
                    && !command.is_indented;
            match self.loader(command, script) {
                Ok(None) => {}
                Ok(Some(edit)) => {
                    edits.extend([(command.words[0].at, "conclave_hidden ".to_owned()), edit]);
                }
                Err(unloadable) if is_wrapper => return Err(unloadable),
                Err(_) => {}
            }
        }
        if edits.is_empty() {
            return Ok(None);
        }
        let mut text = script.text.to_owned();
        edits.iter().rev().for_each(|(at, words)| text.insert_str(*at, words));
        Ok(Some(text))
    }

    /// The words to insert into a command, and their place; `None`: the command starts no process.
    fn loader(
        &mut self,
        command: &Command<'_>,
        script: &Context<'_>,
    ) -> Planned<Option<(usize, String)>> {
        let first = command.words[0].text;
        if BUILT_IN.contains(&first) || words::defines_function(script.text, first) {
            return Ok(None);
        }
        let values: Vec<_> = command.words.iter().map(|word| word.value(script.name)).collect();
        let is_prefix = |word: &str| {
            PREFIXES.contains(&base_name(word))
                || word.starts_with('-') && !CLEARING.contains(&word)
                || word.trim_end_matches(['s', 'm']).parse::<f32>().is_ok()
                || word.split_once('=').is_some_and(|(name, _)| !name.contains('/'))
        };
        let start = values.iter().position(|it| !it.as_deref().is_some_and(is_prefix));
        let start = start.unwrap_or(0);
        let word = &command.words[start];
        let unloadable = || Unloadable(word.text.to_owned());
        let program = values[start].as_deref().ok_or_else(unloadable)?;
        if is_perl(program) {
            return Ok(Some((word.end(), format!(" {}", quoted(PERL)))));
        }
        if is_shell(program) {
            let rest = values.iter().skip(start + 1).map_while(Option::as_deref);
            let options = shell_options(rest).ok_or_else(unloadable)?;
            let at = start + 1 + options.len();
            let name = values.get(at).and_then(Option::as_deref).ok_or_else(unloadable)?;
            let text = head(&self.dir.join(name)).unwrap_or_default();
            let (before, after) = self.shell(program, &options, (name, &text[..]), script.depth)?;
            // The words before the interpreter and those after its options exclude each other.
            return Ok(Some(match before.is_empty() {
                true => (command.words[at].at, after),
                false => (word.at, before),
            }));
        }
        let Some(file) = self.find(program) else {
            // After a prefix, the word may be the value of an option.
            let is_absolute = program.starts_with('/') && !Path::new(program).is_dir();
            if !script.is_imported {
                // It may be a function from another file, or a program of another host.
                let is_function = start == 0 && !program.contains('/');
                return (is_function || is_absolute).then_some(None).ok_or_else(unloadable);
            }
            // The shell reports a missing program. After another command, it may find one that is unknown here.
            let is_missing = is_absolute || start == 0 && command.is_alone && program != "eval";
            return is_missing.then(|| Some((word.at, String::new()))).ok_or_else(unloadable);
        };
        let unloadable = || Unloadable(file.display().to_string());
        let text = head(&file).ok_or_else(unloadable)?;
        let Some(mut words) = interpreter(&text) else {
            // Conclave's program is its own loader, and the other two read no argument.
            let real = file.canonicalize().unwrap_or_default();
            let is_known = base_name(program) == "masterha_secondary_check"
                || matches!(base_name(&real.to_string_lossy()), "conclave" | "true" | "false");
            return is_known.then(|| Some((word.at, String::new()))).ok_or_else(unloadable);
        };
        let named: Vec<&str> = words.iter().flat_map(|it| it.split_whitespace()).collect();
        let at = named.iter().position(|it| !is_prefix(it)).ok_or_else(unloadable)?;
        let (before, after) = if is_perl(named[at]) {
            (String::new(), format!("{} ", quoted(PERL)))
        } else if is_shell(named[at]) {
            let name =
                if program.contains('/') { program.to_owned() } else { file.display().to_string() };
            self.shell(named[at], &named[at + 1..], (&*name, &text[..]), script.depth)?
        } else {
            return Err(unloadable());
        };
        words.iter_mut().for_each(|word| *word = quoted(word));
        // An interpreter does not search PATH, so the name gets its directory.
        let dir = file.parent().filter(|_| !program.contains('/'));
        let dir = dir.map(|dir| quoted(&format!("{}/", dir.display()))).unwrap_or_default();
        Ok(Some((word.at, format!("{before}{} {after}{dir}", words.join(" ")))))
    }

    /// The loader of a shell script: the words before its interpreter, and those before its name.
    fn shell(
        &mut self,
        shell: &str,
        options: &[&str],
        (name, text): (&str, &[u8]),
        depth: usize,
    ) -> Planned<(String, String)> {
        let text = str::from_utf8(text).ok().filter(|it| it.len() < LONGEST && depth < DEPTH);
        let text = text.unwrap_or_default();
        // A text under `eval` has no file.
        let text = text.replace("${BASH_SOURCE[0]", "${0").replace("${BASH_SOURCE%", "${0%");
        let text = text.replace("${BASH_SOURCE#", "${0#").replace("${BASH_SOURCE:", "${0:");
        let text = &text.replace("${BASH_SOURCE}", "${0}").replace("$BASH_SOURCE", "${0}");
        let is_imported = text.lines().nth(1).is_some_and(|it| it.ends_with("as MHA called it"));
        let dir = self.dir.clone();
        let changed = self.rewrite(&Context { name, text, is_imported, depth: depth + 1 });
        self.dir = dir;
        let reads_bash_env =
            base_name(shell) == "bash" && !options.iter().any(|it| matches!(*it, "-p" | "--posix"));
        let command = match changed? {
            Some(text) => self.evaluation(text),
            None if reads_bash_env => {
                let start = format!(
                    r#"exec 9< <(printf 'exec 9<&-; BASH_ENV=%q; eval "$CONCLAVE_LOADER"; {UNSET}; [ -z "$BASH_ENV" ] || . "$BASH_ENV"' "${{BASH_ENV-}}"); BASH_ENV=/dev/fd/9 exec "$@""#
                );
                let before = format!("{} -c {} bash ", quoted(shell), quoted(&start));
                return Ok((before, String::new()));
            }
            None => {
                let dir = if name.contains('/') { "" } else { "./" };
                format!("eval \"$CONCLAVE_LOADER\"; {UNSET}; . \"{dir}$0\"")
            }
        };
        Ok((String::new(), format!("-c {} ", quoted(&command))))
    }

    fn find(&self, program: &str) -> Option<PathBuf> {
        let dirs = if program.contains('/') { "" } else { self.path };
        let mut files = dirs.split(':').map(|dir| self.dir.join(dir).join(program));
        files.find(|file| file.metadata().is_ok_and(|it| it.is_file() && it.mode() & 0o111 != 0))
    }
}

fn base_name(program: &str) -> &str {
    program.rsplit('/').next().unwrap_or(program)
}

fn is_perl(program: &str) -> bool {
    let version = base_name(program).strip_prefix("perl");
    version.is_some_and(|it| it.chars().all(|c| c.is_ascii_digit() || c == '.'))
}

fn is_shell(program: &str) -> bool {
    SHELLS.contains(&base_name(program))
}

/// The options among a shell's arguments; `None`: the shell reads no file.
fn shell_options<'a>(arguments: impl Iterator<Item = &'a str>) -> Option<Vec<&'a str>> {
    let mut options: Vec<&str> = Vec::new();
    for word in arguments {
        if !word.starts_with(['-', '+']) && !options.last().is_some_and(|it| it.ends_with('o')) {
            break;
        }
        options.push(word);
    }
    let reads_no_file = |it: &&str| {
        let letters = it.strip_prefix('-').filter(|rest| !rest.starts_with('-'));
        matches!(*it, "-" | "--") || letters.is_some_and(|it| it.contains(['c', 's']))
    };
    (!options.iter().any(reads_no_file)).then_some(options)
}

fn head(file: &Path) -> Option<Vec<u8>> {
    let mut bytes = Vec::new();
    let file = file.is_file().then(|| File::open(file))?.ok()?;
    file.take(LONGEST as u64).read_to_end(&mut bytes).ok()?;
    Some(bytes)
}

/// The words that Linux puts before a script's name: the interpreter, and the rest of the line as one argument. A shell
/// runs a text without that line itself. `None`: the file is no script.
fn interpreter(text: &[u8]) -> Option<Vec<String>> {
    let Some(rest) = text.strip_prefix(b"#!") else {
        return (!text.contains(&0)).then(|| vec!["/bin/sh".to_owned()]);
    };
    let line = String::from_utf8_lossy(rest.split(|byte| *byte == b'\n').next()?);
    let words = line.trim_matches([' ', '\t']).splitn(2, [' ', '\t']).map(str::trim_start);
    // The loader's options must follow.
    Some(words.filter(|word| !matches!(*word, "-" | "--")).map(str::to_owned).collect())
}

#[cfg(test)]
mod tests;
