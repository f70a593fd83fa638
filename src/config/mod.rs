//! Files to checked values: what a manager is (`manager.toml`), what a cluster is (`app1.toml`),
//! and how to reach the managers (`client.toml`).
//!
//! ```text
//!   text --reader--> sections with lines --manager / cluster / client--> checked value
//!                                   `--> every mistake at once, each with its line
//! ```

mod agent;
pub mod client;
pub mod cluster;
pub(crate) mod difference;
pub mod manager;
pub mod mha;
pub(crate) mod modes;
pub(crate) mod orchestrator;
mod publisher;
mod reader;
#[cfg(test)]
mod reference_tests;
pub(crate) mod setting;
#[cfg(test)]
mod tests;
pub mod witness;
pub(crate) mod writer;

use std::{fmt, io, path::Path};

pub use client::ClientConfig;
pub use manager::{HttpConfig, ManagerConfig};
pub use reader::Mistake;

use crate::{
    input::{self, Limit, MAX_SHOWN, character::shortened, visible},
    tls::TlsFiles,
};

/// Why a file gives no value. Nothing was done with any part of it.
#[derive(Debug, PartialEq, Eq)]
pub struct ConfigError {
    /// The file, as it was named.
    pub file: String,
    /// Everything that is wrong with it; at least one.
    pub mistakes: Vec<Mistake>,
    /// A longer explanation that is printed below the mistakes; empty: none.
    pub advice: String,
}

/// A longer mistake is printed without its middle.
const MISTAKE_CHARACTERS: usize = 800;

impl std::error::Error for ConfigError {}

impl fmt::Display for ConfigError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let file = visible(&self.file);
        let shown = |mistake: &Mistake| visible(&shortened(&mistake.text, MISTAKE_CHARACTERS));
        match &self.mistakes[..] {
            [one] => match one.line {
                Some(line) => write!(f, "{file} line {line}: {}", shown(one))?,
                None => write!(f, "{file}: {}", shown(one))?,
            },
            many => {
                write!(f, "{file} has {} mistakes:", many.len())?;
                for mistake in many.iter().take(MAX_SHOWN) {
                    match mistake.line {
                        Some(line) => write!(f, "\n  line {line}: {}", shown(mistake))?,
                        None => write!(f, "\n  {}", shown(mistake))?,
                    }
                }
                if many.len() > MAX_SHOWN {
                    write!(f, "\n  and {} more", many.len() - MAX_SHOWN)?;
                }
            }
        }
        match self.advice.is_empty() {
            true => Ok(()),
            false => write!(f, "\n\n{}", self.advice),
        }
    }
}

impl ConfigError {
    /// A file that cannot be read.
    pub fn unreadable(file: &Path, error: &io::Error) -> Self {
        let text = input::reason(error);
        Self {
            file: file.display().to_string(),
            mistakes: vec![Mistake { line: None, text }],
            advice: String::new(),
        }
    }
}

/// How an end of a connection proves who it is.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Security {
    /// Mutual TLS.
    Tls(TlsFiles),
    /// Plain text: the file says `insecure = true`.
    Insecure,
}

/// Reads a configuration file as text.
///
/// # Errors
/// The file cannot be read, is too large, or is not text.
pub fn read(file: &Path) -> Result<String, ConfigError> {
    input::read_text(file, Limit::Config).map_err(|error| ConfigError::unreadable(file, &error))
}

/// Reads a TOML file and checks it with `parse`. Also returns the notes on values that a user should check.
///
/// # Errors
/// As for [`read`], or the mistakes that `parse` finds.
pub fn load_with_notes<T>(
    file: &Path,
    parse: impl FnOnce(&str, &str) -> Result<T, ConfigError>,
) -> Result<(T, Vec<String>), ConfigError> {
    let (name, text) = (file.display().to_string(), read(file)?);
    if text.trim().is_empty() {
        let empty = io::Error::new(io::ErrorKind::InvalidData, "the file is empty");
        return Err(ConfigError::unreadable(file, &empty));
    }
    Ok((parse(&name, &text)?, input::show_notes(&name, &input::toml::clean(&text).notes)))
}

/// Whether a text is `host:port`.
pub(crate) fn is_host_port(text: &str) -> bool {
    let Some((host, port)) = text.rsplit_once(':') else { return false };
    !host.is_empty() && port.parse::<u16>().is_ok_and(|port| port > 0)
}
