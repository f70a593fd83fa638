//! Quotes names for the SQL that an operator is told to run, so that any name stays text.

/// An account. The statement works with and without `NO_BACKSLASH_ESCAPES`.
pub(crate) fn account(user: &str, host: &str) -> String {
    format!("{}@{}", account_part(user), account_part(host))
}

fn account_part(name: &str) -> String {
    if name.contains(['\'', '\\']) { identifier(name) } else { format!("'{name}'") }
}

/// A table, given as `SCHEMA.TABLE`.
pub(crate) fn table(name: &str) -> String {
    match name.split_once('.') {
        Some((schema, table)) => format!("{}.{}", identifier(schema), identifier(table)),
        None => identifier(name),
    }
}

fn identifier(name: &str) -> String {
    format!("`{}`", name.replace('`', "``"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_stay_text() {
        assert_eq!(table("wp-site.a`; DROP.b"), "`wp-site`.`a``; DROP.b`");
        assert_eq!(account("repl", "%"), "'repl'@'%'");
        assert_eq!(account("o'`\\", "h"), "`o'``\\`@'h'");
    }
}
