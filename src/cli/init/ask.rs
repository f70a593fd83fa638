//! Questions on the terminal. Without a terminal, a question takes its default or names the missing flag.

use std::{
    io::{IsTerminal, stderr, stdin},
    path::Path,
};

use secrecy::SecretString;

use crate::{cli::Failure, input};

/// The longest password.
const PASSWORD_BYTES: usize = 1024;

/// Standard input and the standard error output are a terminal.
pub(super) fn is_possible() -> bool {
    stdin().is_terminal() && stderr().is_terminal()
}

/// A default for a person. A script gets none, so it must name the value.
pub(super) fn proposal(answer: &str) -> Option<&str> {
    is_possible().then_some(answer)
}

/// Asks until `parse` accepts the answer. An empty answer stands for `default`.
pub(super) fn until_valid<T>(
    question: &str,
    default: Option<&str>,
    flag: &str,
    parse: impl Fn(&str) -> Result<T, String>,
) -> Result<T, Failure> {
    if !is_possible() {
        let missing = || Failure::usage(format!("{flag} is required without a terminal"));
        return parse(default.ok_or_else(missing)?).map_err(Failure::usage);
    }
    loop {
        eprint!("{question}{}: ", default.map(|it| format!(" [{it}]")).unwrap_or_default());
        let mut line = String::new();
        if stdin().read_line(&mut line).unwrap_or(0) == 0 {
            eprintln!();
            return Err(Failure::usage("the question was not answered; nothing was written"));
        }
        match parse(Some(line.trim()).filter(|it| !it.is_empty()).or(default).unwrap_or("")) {
            Ok(answer) => return Ok(answer),
            Err(why) => eprintln!("  {why}"),
        }
    }
}

/// Asks a question whose default is yes.
pub(super) fn yes_or_no(question: &str, flag: &str) -> Result<bool, Failure> {
    until_valid(question, Some("yes"), flag, |answer| match answer {
        "yes" | "y" => Ok(true),
        "no" | "n" => Ok(false),
        _ => Err("answer yes or no".into()),
    })
}

/// The value of a flag, or else the answer to a question.
pub(super) fn unless_given<T>(
    given: Option<T>,
    question: &str,
    default: Option<&str>,
    flag: &str,
    parse: impl Fn(&str) -> Result<T, String>,
) -> Result<T, Failure> {
    given.map_or_else(|| until_valid(question, default, flag, parse), Ok)
}

/// Asks for a password without an echo.
pub(super) fn password(question: &str, flag: &str) -> Result<SecretString, Failure> {
    if !is_possible() {
        return Err(Failure::usage(format!("{flag} is required without a terminal")));
    }
    let answer = rpassword::prompt_password(format!("{question}: "));
    let answer =
        answer.map_err(|error| Failure::usage(format!("cannot read the password: {error}")))?;
    Ok(answer.into())
}

/// Reads a file that holds one password and at most a line end.
pub(super) fn password_file(path: &Path) -> Result<SecretString, Failure> {
    let wrong = |why: &str| Failure::usage(format!("password file {}: {why}", path.display()));
    let password = input::read_password(path).map_err(|error| wrong(&input::reason(&error)))?;
    if password.len() > PASSWORD_BYTES {
        return Err(wrong(&format!("it is longer than {PASSWORD_BYTES} bytes")));
    }
    if password.is_empty() || password.contains(['\r', '\n']) {
        return Err(wrong("it must hold the password as its only line"));
    }
    Ok(password.into())
}
