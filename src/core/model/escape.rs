//! How does a password get through a shell, as scripts written for MHA expect it?
//!
//! ```text
//!   it's $5   --for_script-->   it's\ \$5      what a script finds behind --new_master_password=
//!             --for_shell--->  'it'\''s\ \$5'  the same as a word of a command line
//! ```

/// Characters that get a backslash. The single quote is none of them: quoting takes care of it.
const SPECIAL: &str = "\"!#&;\\`|*?~<>^()[]{}$, \n";

/// What a script gets: every special character behind a backslash.
pub fn for_script(value: &str) -> String {
    let mut out = String::new();
    for c in value.chars() {
        if SPECIAL.contains(c) {
            out.push('\\');
        }
        out.push(c);
    }
    out
}

/// The value that [`for_script`] was given.
pub fn from_script(escaped: &str) -> String {
    let mut out = String::new();
    let mut rest = escaped.chars().peekable();
    while let Some(c) = rest.next() {
        match c {
            '\\' => out.extend(rest.next_if(|next| SPECIAL.contains(*next)).or(Some('\\'))),
            c => out.push(c),
        }
    }
    out
}

/// The same as one word of a shell's command line.
pub fn for_shell(value: &str) -> String {
    single_quoted(&for_script(value))
}

/// One word for sh. The core has no library for that; the other crates use `shlex`.
pub(super) fn single_quoted(value: &str) -> String {
    format!("'{}'", value.replace('\'', r"'\''"))
}
