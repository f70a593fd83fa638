//! What does the log need of the library that keeps it on the disk?
//!
//! An ordered map whose writes can be read at once and become durable with the next flush. Whether its
//! content is whole is not its business: the log's own checksums and its high-water mark tell that.

use std::{fmt, io, path::Path};

use super::{redb::Redb, sled::Sled};

/// Key and value.
pub type Pair = (Vec<u8>, Vec<u8>);

/// Records in the order of their keys.
pub type Records = Box<dyn Iterator<Item = io::Result<Pair>>>;

/// One change of a batch, of which all or nothing survives a crash.
pub enum Change {
    Put(Vec<u8>, Vec<u8>),
    Remove(Vec<u8>),
}

/// An open map. Errors of the kind [`io::ErrorKind::InvalidData`] say that its file is damaged.
pub trait Engine: Send + Sync {
    fn get(&self, key: &[u8]) -> io::Result<Option<Vec<u8>>>;

    /// All from `first` to `last`, both included.
    fn scan(&self, first: &[u8], last: &[u8]) -> io::Result<Records>;

    /// Makes the changes readable. Never waits for the disk.
    fn write(&self, batch: Vec<Change>) -> io::Result<()>;

    /// Makes durable what was written before.
    fn flush(&self) -> io::Result<()>;
}

/// Which library keeps the log. The directory remembers it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Kind {
    #[default]
    Sled,
    Redb,
}

impl Kind {
    /// All of them.
    pub const ALL: [Self; 2] = [Self::Sled, Self::Redb];

    /// As the configuration has it.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Sled => "sled",
            Self::Redb => "redb",
        }
    }

    /// The file that holds the records, in the log's directory.
    #[must_use]
    pub fn file(self) -> &'static str {
        match self {
            Self::Sled => "db",
            Self::Redb => "redb",
        }
    }

    /// Opens the log's directory, or makes it.
    pub(super) fn open(self, dir: &Path) -> io::Result<Box<dyn Engine>> {
        Ok(match self {
            Self::Sled => Box::new(Sled::open(dir)?),
            Self::Redb => Box::new(Redb::open(dir)?),
        })
    }
}

impl fmt::Display for Kind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}
