//! The changes of a replica that only a person makes.

use serde::{Deserialize, Serialize};

/// One such change. A later variant outweighs an earlier one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Interference {
    /// The replica has lost its channel, as by `RESET REPLICA ALL`.
    ChannelRemoved,
    /// The channel has another source, as by `CHANGE REPLICATION SOURCE TO`.
    Redirected,
    /// A running mysqld has lost GTIDs, or has got GTIDs without their transactions.
    HistoryReplaced,
}

impl Interference {
    /// One clause about the server.
    pub fn sentence(self) -> &'static str {
        match self {
            Self::ChannelRemoved => "its replication channel was removed",
            Self::Redirected => "its replication channel was given another source",
            Self::HistoryReplaced => "its GTID history was reset or replaced",
        }
    }
}
