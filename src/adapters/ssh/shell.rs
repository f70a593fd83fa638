//! Words for a shell: on a host, in a hook's script, or in a command that a user copies.

/// One word for sh, whatever it holds. The shell has no NUL: it is dropped, and no cluster file may contain one.
pub(crate) fn quote(text: &str) -> String {
    shlex::try_quote(&text.replace('\0', "")).unwrap_or_default().into_owned()
}

/// Lines that give shell variables these values.
pub(crate) fn assign(values: &[(&str, &str)]) -> String {
    values
        .iter()
        .fold(String::new(), |all, (name, value)| format!("{all}{name}={}\n", quote(value)))
}
