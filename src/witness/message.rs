//! The messages between the managers and a witness.

use conclave_core::model::{
    Epoch, GtidSet, ServerKeys, ServerName, ServerTls, Token, WitnessCommand, WitnessFacts,
    WitnessRefusal,
};
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Probe {
    /// The transactions that every replica has executed.
    pub executed_by_all: Option<GtidSet>,
    /// The running replicas, to which the witness would have to connect after a failover. Only the leader names them.
    pub candidates: Option<Vec<conclave_core::model::Listed>>,
    /// The TLS keys that the servers must show. Only the leader sends them.
    pub tls_keys: Option<ServerKeys>,
    /// The fingerprints of the revoked certificates. A manager sends them when the witness may lack one.
    pub revoked: Vec<String>,
}

/// The secret and the TLS settings with which a witness logs in to the primary.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Login {
    pub password: String,
    pub ssl_mode: ServerTls,
    /// The certificates of the servers' authorities, in PEM form.
    pub ssl_ca: String,
}

impl Login {
    /// Lets a manager compare a witness's login with its own. The directory's identity is the salt.
    pub fn digest(&self, directory: &str) -> String {
        let text = format!("{directory}\0{}\0{:?}\0{}", self.password, self.ssl_mode, self.ssl_ca);
        hex::encode(Sha256::digest(text))
    }
}

#[derive(Clone, Serialize, Deserialize)]
pub struct Order {
    pub token: Token,
    pub command: WitnessCommand,
    /// `None`: the witness keeps its login.
    pub login: Option<Login>,
    /// As in a [`Probe`].
    pub tls_keys: Option<ServerKeys>,
}

#[derive(Clone, Default, Serialize, Deserialize)]
pub struct Answer {
    pub facts: WitnessFacts,
    /// [`Login::digest`] of the newest login.
    pub login: Option<String>,
}

/// A witness's question to another witness of a MariaDB cluster.
#[derive(Clone, Serialize, Deserialize)]
pub struct Asking {
    /// The witness that asks.
    pub witness: ServerName,
    pub epoch: Epoch,
    /// The last answer.
    pub known: Option<Held>,
}

/// The answer to [`Asking`].
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Held {
    /// The durable transactions.
    pub transactions: GtidSet,
    pub is_connected: bool,
}

#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// Nothing was changed.
    #[error(transparent)]
    Refused(#[from] WitnessRefusal),
    #[error("{0}")]
    Failed(String),
}
