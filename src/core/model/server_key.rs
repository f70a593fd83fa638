//! The public key that a MySQL server proves in its TLS handshake.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
    str::FromStr,
};

use serde::{Deserialize, Serialize};

use super::ServerName;

const PREFIX: &str = "SHA256:";

/// The SHA-256 of a public key in DER form. A renewed certificate for the same key has the same value.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct ServerKey(String);

/// The keys that each server may show. A server has two until the leader has recorded its new one.
pub type ServerKeys = BTreeMap<ServerName, BTreeSet<ServerKey>>;

impl ServerKey {
    /// The key with this digest.
    pub fn of(digest: [u8; 32]) -> Self {
        Self(digest.iter().fold(PREFIX.to_owned(), |text, byte| format!("{text}{byte:02x}")))
    }
}

impl FromStr for ServerKey {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let hex = text.strip_prefix(PREFIX).unwrap_or(text);
        match hex.len() == 64 && hex.bytes().all(|it| it.is_ascii_hexdigit()) {
            true => Ok(Self(format!("{PREFIX}{}", hex.to_ascii_lowercase()))),
            false => Err(format!("a TLS key is {PREFIX} and 64 hexadecimal digits")),
        }
    }
}

impl fmt::Display for ServerKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn printed_key_and_the_output_of_sha256sum_are_read_and_a_cut_one_is_refused() {
        let key = ServerKey::of([0xab; 32]);
        assert_eq!(key.to_string().parse(), Ok(key.clone()));
        assert_eq!("AB".repeat(32).parse(), Ok(key));
        assert!("SHA256:abab".parse::<ServerKey>().is_err());
    }
}
