//! Words for the shell on a host.

/// One word for sh, whatever it holds. The shell has no NUL: it is dropped, and no cluster file may contain one.
pub(crate) fn quote(text: &str) -> String {
    format!("'{}'", text.replace('\0', "").replace('\'', r"'\''"))
}

/// Lines that give shell variables these values.
pub(crate) fn assign(values: &[(&str, &str)]) -> String {
    values
        .iter()
        .fold(String::new(), |all, (name, value)| format!("{all}{name}={}\n", quote(value)))
}
