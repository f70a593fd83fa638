//! Escapes control characters in text from outside: reasons, racks, names, server errors and hook
//! output. Such text must not move the cursor, change colours or start a line of its own.

use std::io::{self, Write};

use serde::{Serialize, de::DeserializeOwned};
use serde_json::Value;

/// The text on one line, with each control character written as in JSON: `\n`, `\u001b`.
/// Applying it twice changes nothing more.
pub fn safe(text: &str) -> String {
    let mut out = String::with_capacity(text.len());
    for c in text.chars() {
        match c {
            '\n' => out += "\\n",
            '\r' => out += "\\r",
            '\t' => out += "\\t",
            _ if c.is_control() || changes_layout(c) => {
                out += &format!("\\u{:04x}", u32::from(c));
            }
            _ => out.push(c),
        }
    }
    out
}

/// Line and paragraph separators, and the characters that reorder bidirectional text.
fn changes_layout(c: char) -> bool {
    matches!(c, '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}

/// As [`safe`], for text whose line breaks are Conclave's own. JSON keeps its meaning.
pub fn safe_lines(text: &str) -> String {
    text.split('\n').map(safe).collect::<Vec<_>>().join("\n")
}

/// A copy of a document with [`safe`] applied to every string. Each renderer starts with this, so a
/// new field is covered too.
pub(super) fn safe_copy<T: Serialize + DeserializeOwned>(document: &T) -> T {
    fn escape(value: &mut Value) {
        match value {
            Value::String(text) => *text = safe(text),
            Value::Array(items) => items.iter_mut().for_each(escape),
            Value::Object(fields) => fields.values_mut().for_each(escape),
            Value::Null | Value::Bool(_) | Value::Number(_) => {}
        }
    }
    let mut value = serde_json::to_value(document).expect("documents have a JSON form");
    escape(&mut value);
    // The program reads documents from bytes. `from_value` would compile all their types a second time.
    serde_json::from_slice(value.to_string().as_bytes())
        .expect("coded values contain no control characters")
}

/// A writer for logs. Each write is one event, and becomes one line.
#[derive(Debug)]
pub struct SafeLog<W>(pub W);

impl<W: Write> Write for SafeLog<W> {
    fn write(&mut self, event: &[u8]) -> io::Result<usize> {
        let text = String::from_utf8_lossy(event);
        let line = match text.strip_suffix('\n') {
            Some(body) => safe(body) + "\n",
            None => safe(&text),
        };
        self.0.write_all(line.as_bytes())?;
        Ok(event.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.0.flush()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ODD: &str = "a\x1b[2J\r\nb\x07\x7f\u{9b}31m\u{202e}";

    #[test]
    fn control_characters_are_escaped_and_other_text_is_kept() {
        assert_eq!(safe(ODD), r"a\u001b[2J\r\nb\u0007\u007f\u009b31m\u202e");
        assert_eq!(safe(&safe(ODD)), safe(ODD));
        assert_eq!(safe(r#"机房 "é" C:\x"#), r#"机房 "é" C:\x"#);
    }

    #[test]
    fn escaped_json_has_the_same_value() {
        let value = serde_json::json!({ "rack": ODD });
        let text = safe_lines(&format!("{value:#}"));
        assert!(text.is_ascii() && text.lines().count() == 3, "{text}");
        assert_eq!(serde_json::from_str::<Value>(&text).unwrap(), value);
    }

    #[test]
    fn log_event_is_one_line() {
        let mut log = SafeLog(Vec::new());
        log.write_all(b"paused: a\nERROR b\x1b[2J\n").unwrap();
        assert_eq!(log.0, b"paused: a\\nERROR b\\u001b[2J\n");
    }
}
