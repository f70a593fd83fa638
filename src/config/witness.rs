//! `witness.toml`: the addresses and paths of one witness. Its clusters come from the managers.

use std::{net::SocketAddr, path::PathBuf};

use super::{
    ConfigError, Security,
    manager::{self, LogFormat},
    reader,
};

/// A checked `witness.toml`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WitnessConfig {
    /// The address for managers and other witnesses. Candidates connect to the next port.
    pub listen: SocketAddr,
    pub data_dir: PathBuf,
    pub security: Security,
    pub log_format: LogFormat,
    pub log_level: String,
}

impl WitnessConfig {
    /// Checks a text; `file` is its name in errors.
    ///
    /// # Errors
    /// All mistakes at once.
    pub fn parse(file: &str, text: &str) -> Result<Self, ConfigError> {
        reader::parse(file, text, |top| {
            let text = top.need("listen", top.text("listen"));
            let listen =
                text.parse::<SocketAddr>().ok().filter(|it| (1..u16::MAX).contains(&it.port()));
            if !text.is_empty() && listen.is_none() {
                top.blame("listen", format!("listen: expected an address and a port below 65535, such as 0.0.0.0:7310, found {text:?}"));
            }
            let (log_format, log_level) = manager::log(top);
            Self {
                listen: listen.unwrap_or_else(|| SocketAddr::from(([127, 0, 0, 1], 7310))),
                data_dir: top.need("data_dir", manager::directory(top)),
                security: top.security(),
                log_format,
                log_level,
            }
        })
    }
}
