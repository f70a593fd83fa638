//! What does a script say? Every line goes to the log, the last ones are kept, and no secret that it
//! was told is in either.

use conclave_core::model::escape;
use secrecy::{ExposeSecret, SecretString};

/// So much of what a script prints is kept.
pub(super) const KEPT: usize = 4096;
/// So many of its lines are logged.
const LOGGED: usize = 200;

/// Hears a script.
pub(super) struct Voice<'a> {
    label: &'a str,
    /// Longest first, so that none is left over in part.
    secrets: Vec<String>,
    /// The line that has not ended yet.
    line: Vec<u8>,
    /// Its front was thrown away, and with it perhaps half a secret.
    is_cut: bool,
    said: String,
    lines: usize,
}

impl<'a> Voice<'a> {
    pub(super) fn new(label: &'a str, secrets: &[SecretString]) -> Self {
        let plain = secrets.iter().map(|secret| secret.expose_secret().to_owned());
        let mut secrets: Vec<String> =
            plain.flat_map(|it| [escape::for_shell(&it), escape::for_script(&it), it]).collect();
        secrets.retain(|secret| !secret.is_empty() && secret != "''");
        secrets.sort_by_key(|secret| std::cmp::Reverse(secret.len()));
        Self { label, secrets, line: Vec::new(), is_cut: false, said: String::new(), lines: 0 }
    }

    pub(super) fn hear(&mut self, chunk: &[u8]) {
        for part in chunk.split_inclusive(|byte| *byte == b'\n') {
            self.line.extend(part);
            if part.ends_with(b"\n") {
                self.end_line();
            } else if self.line.len() > 4 * KEPT {
                self.line.drain(..self.line.len() - 2 * KEPT);
                self.is_cut = true;
            }
        }
    }

    fn end_line(&mut self) {
        let mut line = std::mem::take(&mut self.line);
        if std::mem::take(&mut self.is_cut) {
            let longest = self.secrets.first().map_or(0, String::len);
            line.drain(..longest.min(line.len()));
        }
        let mut text = String::from_utf8_lossy(&line).into_owned();
        for secret in &self.secrets {
            text = text.replace(secret, "***");
        }
        self.lines += 1;
        let shown: String = text.trim_end().chars().take(1000).collect();
        match self.lines {
            ..=LOGGED => tracing::info!("{}: {shown}", self.label),
            n if n == LOGGED + 1 => tracing::info!("{} says more than is logged", self.label),
            _ => {}
        }
        self.said.push_str(&text);
        let from = self.said.len().saturating_sub(KEPT);
        let from = (from..=self.said.len()).find(|at| self.said.is_char_boundary(*at));
        self.said.drain(..from.unwrap_or_default());
    }

    /// The last of what it said.
    pub(super) fn finish(mut self) -> String {
        if !self.line.is_empty() {
            self.end_line();
        }
        self.said.trim().to_owned()
    }
}
