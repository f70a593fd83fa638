//! Which group is this? A random 128-bit id, minted once by `group init`.

use std::{fmt, fs::File, io, io::Read, str::FromStr};

use serde::{Deserialize, Serialize};

/// The id of a group of managers; printed as 32 hexadecimal digits.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct GroupId([u8; 16]);

/// A text or byte string that is no group id.
#[derive(Debug, thiserror::Error)]
#[error("expected a group ID of 32 hexadecimal digits, found \"{found}\"")]
pub struct NotAGroupId {
    found: String,
}

impl GroupId {
    /// A new random id.
    ///
    /// # Errors
    /// The system's random source cannot be read.
    pub fn mint() -> io::Result<Self> {
        let mut bytes = [0; 16];
        File::open("/dev/urandom")?.read_exact(&mut bytes)?;
        Ok(Self(bytes))
    }

    /// The id as it goes over the wire.
    #[must_use]
    pub fn to_bytes(self) -> Vec<u8> {
        self.0.to_vec()
    }

    /// Reads [`Self::to_bytes`].
    ///
    /// # Errors
    /// Not 16 bytes.
    pub fn from_bytes(bytes: &[u8]) -> Result<Self, NotAGroupId> {
        bytes.try_into().map(Self).map_err(|_| NotAGroupId { found: hex::encode(bytes) })
    }
}

impl fmt::Display for GroupId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&hex::encode(self.0))
    }
}

impl fmt::Debug for GroupId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl FromStr for GroupId {
    type Err = NotAGroupId;

    fn from_str(text: &str) -> Result<Self, NotAGroupId> {
        hex::FromHex::from_hex(text).map(Self).map_err(|_| NotAGroupId { found: text.to_owned() })
    }
}

impl TryFrom<String> for GroupId {
    type Error = NotAGroupId;

    fn try_from(text: String) -> Result<Self, NotAGroupId> {
        text.parse()
    }
}

impl From<GroupId> for String {
    fn from(id: GroupId) -> Self {
        id.to_string()
    }
}
