//! The version and the checksum of `copy.json`.
//!
//! ```text
//!   {"checksum":"1c291ca3","version":2,"directory":...}
//!                          \_______ CRC-32 ___________/
//! ```
//!
//! Version 1 (commit 6dd8e95) has neither key. That release ignores both, so it also opens a file of version 2.

use serde::{
    Deserialize, Serialize,
    de::{DeserializeOwned, IgnoredAny},
};

const VERSION: u32 = 2;

/// Why a file does not open. No variant quotes the file, because it holds a password.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Fault {
    #[error("is damaged in column {0}")]
    Syntax(usize),
    #[error("does not match its checksum")]
    Checksum,
    #[error("has version {0}, and this program reads versions up to {VERSION}")]
    Newer(u32),
}

#[derive(Deserialize)]
struct Head {
    checksum: Option<IgnoredAny>,
    version: Option<u32>,
}

/// The bytes that precede `rest` in an intact file.
fn checksum_of(rest: &[u8]) -> Vec<u8> {
    format!(r#"{{"checksum":"{:08x}","#, crc32fast::hash(rest)).into_bytes()
}

pub(crate) fn encode(content: &impl Serialize) -> serde_json::Result<Vec<u8>> {
    encode_as(VERSION, content)
}

fn encode_as<T: Serialize>(version: u32, content: &T) -> serde_json::Result<Vec<u8>> {
    #[derive(Serialize)]
    struct Versioned<'a, T> {
        version: u32,
        #[serde(flatten)]
        content: &'a T,
    }
    let object = serde_json::to_vec(&Versioned { version, content })?;
    let after_brace = &object[1..];
    Ok([&checksum_of(after_brace), after_brace].concat())
}

pub(crate) fn decode<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, Fault> {
    let syntax = |error: serde_json::Error| Fault::Syntax(error.column());
    let Head { checksum, version } = serde_json::from_slice(bytes).map_err(syntax)?;
    // Damage to the name of one key must not turn the file into one of version 1.
    if checksum.is_some() || version.is_some() {
        let parts = bytes.split_at_checked(checksum_of(&[]).len());
        parts.filter(|(head, rest)| *head == checksum_of(rest)).ok_or(Fault::Checksum)?;
    }
    match version.filter(|it| *it > VERSION) {
        Some(version) => Err(Fault::Newer(version)),
        None => serde_json::from_slice(bytes).map_err(syntax),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    struct Content {
        epoch: u64,
    }

    #[test]
    fn every_flipped_bit_is_found() {
        let whole = encode(&Content { epoch: 17 }).unwrap();
        assert_eq!(decode(&whole), Ok(Content { epoch: 17 }));
        for bit in 0..whole.len() * 8 {
            let mut bytes = whole.clone();
            bytes[bit / 8] ^= 1 << (bit % 8);
            assert!(decode::<Content>(&bytes).is_err(), "{}", bytes.escape_ascii());
        }
    }

    #[test]
    fn file_of_a_newer_version_is_refused() {
        let bytes = encode_as(VERSION + 1, &Content { epoch: 17 }).unwrap();
        assert_eq!(decode::<Content>(&bytes), Err(Fault::Newer(VERSION + 1)));
    }
}
