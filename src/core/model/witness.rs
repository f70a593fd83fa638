//! A binlog witness: a semi-sync replica that stores only the binlog (docs/internals/witnesses.md).

use std::fmt;

use serde::{Deserialize, Serialize};

use super::{
    Epoch, Family, GtidSet, LogPoint, Millis, PromotionRule, ServerDefinition, ServerFacts,
    ServerName, Token, gtid::server_identity,
};

/// A `[[witness]]` section of a cluster file.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct WitnessDefinition {
    /// Unique in the cluster, servers included.
    pub name: ServerName,
    pub host: String,
    /// The port for the managers. A candidate fetches transactions from the next port.
    pub port: u16,
    pub replication_account: String,
}

impl WitnessDefinition {
    pub const PORT: u16 = 7310;

    /// The number of witnesses of a cluster that has any.
    pub const COUNT: usize = 3;

    /// The `server_id` with which the witness of that name connects. MySQL counts acknowledgements by it.
    pub fn server_id(name: &ServerName) -> u32 {
        0x8000_0000 | (hash(name) >> 33) as u32
    }

    /// Its `server_uuid`.
    pub fn uuid(name: &ServerName) -> String {
        format!("c0c1a7e0-0000-4000-8000-{:012x}", hash(name) >> 16)
    }

    /// The identity under which a primary of that family lists the witness.
    pub fn identity(&self, family: Family) -> String {
        match family {
            Family::Mysql => Self::uuid(&self.name),
            Family::MariaDb => server_identity(Self::server_id(&self.name)),
        }
    }

    /// The port on which it sends its copy to a candidate.
    pub fn mysql_port(&self) -> u16 {
        self.port.saturating_add(1)
    }

    /// The witness as the target of a step.
    pub fn as_server(&self) -> ServerDefinition {
        ServerDefinition {
            promotion: PromotionRule::Never,
            replication_account: self.replication_account.clone(),
            ..ServerDefinition::at(self.name.clone(), &self.host, self.port)
        }
    }
}

/// FNV-1a, and a round that spreads the last byte. A witness's identity must never change between releases.
fn hash(name: &ServerName) -> u64 {
    const PRIME: u64 = 0x0000_0100_0000_01b3;
    let bytes = name.as_str().bytes();
    let sum =
        bytes.fold(0xcbf2_9ce4_8422_2325, |sum: u64, it| (sum ^ u64::from(it)).wrapping_mul(PRIME));
    (sum ^ sum >> 32).wrapping_mul(0x9e37_79b9_7f4a_7c15)
}

/// The goal of a step on a witness.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "task", rename_all = "snake_case")]
pub enum WitnessTask {
    /// The witness has discarded its copy, and has fetched a new one up to the end of the primary's binlog. It acknowledges
    /// nothing yet.
    Copy {
        /// The identity of the witness's directory. A wiped witness refuses the step.
        directory: String,
    },
    /// The witness continues this copy from the primary, and acknowledges its commits.
    Acknowledge { copy: String, is_paired: bool },
    /// The witness has durably stopped acknowledging, and holds this copy.
    Seal { copy: String },
    /// The witness has deleted its files of the cluster, or does not answer.
    Forget,
}

impl WitnessTask {
    /// The identity of the copy that the step with this number begins.
    pub fn copy_id(directory: &str, step: u64) -> String {
        format!("{directory}-{step}")
    }
}

/// The transactions of a copy.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Holding {
    /// Every transaction of the primary up to the durable end of the copy.
    pub received: GtidSet,
    /// The part of `received` that is before the start of the copy.
    pub purged: GtidSet,
}

/// The primary that a witness follows, and the terms on which it does so.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct WitnessSource {
    /// The witness's own name.
    pub witness: ServerName,
    pub primary: ServerName,
    pub host: String,
    pub port: u16,
    /// The primary's identity. The witness refuses another server at that address.
    pub identity: String,
    /// The epoch in which that server became primary.
    pub epoch: Epoch,
    pub account: String,
    pub heartbeat_ms: Millis,
    /// The size at which the witness deletes transactions that a replica may still need.
    pub limit_bytes: u64,
    /// The hosts and ports of the cluster's other witnesses.
    pub peers: Vec<(String, u16)>,
}

impl WitnessSource {
    /// MariaDB's identity is a `server_id`, which other clusters use too.
    pub fn is_of_same_server(&self, other: &Self) -> bool {
        self.identity == other.identity
            && (super::gtid::is_server_uuid(&self.identity)
                || (&self.host, self.port) == (&other.host, other.port))
    }
}

/// A leader's order to a witness.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "command", rename_all = "snake_case")]
pub enum WitnessCommand {
    Copy {
        directory: String,
        /// The committed transactions that the new copy leaves out.
        from: GtidSet,
        /// The witness first saves the old copy's transactions that are not among these.
        saves_beyond: Option<GtidSet>,
        source: WitnessSource,
    },
    Acknowledge {
        copy: String,
        source: WitnessSource,
        /// The transactions with which the source became primary. The copy of an earlier primary must have no others.
        base: GtidSet,
    },
    Seal,
    Forget,
}

/// The last order that a witness has stored for a copy.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum WitnessDuty {
    Copy,
    Acknowledge,
    Sealed,
}

/// Why a witness does not receive the binlog.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum WitnessFaultKind {
    /// The primary does not answer.
    Network,
    /// The primary refuses the login.
    Login,
    /// The primary cannot continue the copy: it has purged the next transaction, or lacks one of the copy.
    Refused,
    /// The witness's disk is full, fails or stalls.
    Disk,
    /// The files of its copy do not open.
    Damage,
    /// The primary has no free connection.
    Crowded,
    /// Any other fault of the primary or of its events.
    #[serde(other)]
    Source,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct WitnessFault {
    pub kind: WitnessFaultKind,
    /// One clause, without secrets.
    pub why: String,
}

/// A witness's copy of one cluster's binlog.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct WitnessCopy {
    pub id: String,
    pub source: WitnessSource,
    pub duty: WitnessDuty,
    /// The copy has once reached the end of the primary's binlog.
    pub is_complete: bool,
    /// The primary has accepted the request for its binlog, and has not fallen silent.
    pub is_connected: bool,
    /// The primary is MariaDB, so the witness acknowledges only transactions that a second witness holds too.
    pub is_paired: bool,
    /// Such a second witness answers.
    pub has_peer: bool,
    pub fault: Option<WitnessFault>,
    pub holding: Holding,
    /// The durable end of the copy in the primary's binlog.
    pub position: LogPoint,
    /// The size of its files.
    pub bytes: u64,
    /// The bytes that it has received or sent since the witness started.
    pub moved_bytes: u64,
    /// The asking manager has another password for the account.
    #[serde(default)]
    pub has_other_password: bool,
}

impl WitnessCopy {
    /// Whether the commits of the primary at that address get this witness's acknowledgements.
    pub fn acknowledges_to(&self, (host, port): (&str, u16)) -> bool {
        self.duty == WitnessDuty::Acknowledge
            && self.is_connected
            && (self.has_peer || !self.is_paired)
            && (&*self.source.host, self.source.port) == (host, port)
    }

    /// About how many bytes of this copy a server lacks. Positions tell that within one file of the primary's binlog. The
    /// sizes of its earlier files are unknown, so the missing transactions then count with the copy's average size.
    pub(crate) fn bytes_beyond(&self, server: &ServerFacts) -> u64 {
        let Holding { received, purged } = &self.holding;
        let missing = received.beyond(&server.received()).about();
        if missing == 0 {
            return 0;
        }
        let share =
            self.bytes.saturating_mul(missing) / received.beyond(purged).about().max(missing);
        let link = server.replica.as_ref().filter(|it| it.source_uuid == self.source.identity);
        match link.map(|it| &it.read_to) {
            Some(at) if at.file == self.position.file => {
                self.position.position.saturating_sub(at.position)
            }
            Some(_) | None => share,
        }
    }

    pub fn has_fault(&self, kind: WitnessFaultKind) -> bool {
        self.fault.as_ref().is_some_and(|fault| fault.kind == kind)
    }
}

/// A witness's answer about one cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct WitnessFacts {
    /// The version of its program.
    pub version: String,
    /// The random identity of the cluster's directory.
    pub directory: String,
    /// The highest fencing token that it has stored.
    pub token: Option<Token>,
    pub copy: Option<WitnessCopy>,
    /// Why the copy in its directory does not open. Without a copy and without damage, the directory is empty.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub damage: Option<String>,
    /// The free space on its disk.
    pub free_bytes: u64,
    /// The replicas to which it could not connect in two tries in a row.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub unreachable: Vec<ServerName>,
    /// The replicas that have refused its login twice in a row, with their errors.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub refusals: Vec<(ServerName, String)>,
    /// On MariaDB: the addresses of the other witnesses that do not tell it their positions.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub silent_peers: Vec<(String, u16)>,
}

/// The change that an accepted command makes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WitnessChange {
    None,
    /// Discard the copy, and begin the one that the command describes.
    Begin,
    /// Store the command's source, and acknowledge.
    Acknowledge,
    Seal,
    Forget,
}

/// Why a witness refuses a command.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum WitnessRefusal {
    #[error("it has stored the newer fencing token {0}")]
    Superseded(Token),
    #[error("its directory was wiped or replaced")]
    OtherDirectory,
    #[error("it does not hold the complete copy that the managers have on record")]
    OtherCopy,
    #[error("its copy has transactions that the new primary lacks: {0}")]
    Ahead(GtidSet),
}

impl WitnessFacts {
    /// The rule by which a witness accepts commands. The witness and the simulator both use it.
    ///
    /// # Errors
    /// The witness must change nothing.
    pub fn judge(
        &self,
        token: Token,
        command: &WitnessCommand,
    ) -> Result<WitnessChange, WitnessRefusal> {
        let is_sealed = self.copy.as_ref().is_some_and(|it| it.duty == WitnessDuty::Sealed);
        let unseals = is_sealed && *command != WitnessCommand::Seal;
        if let Some(stored) = self.token.filter(|it| token < *it || token == *it && unseals) {
            return Err(WitnessRefusal::Superseded(stored));
        }
        match command {
            WitnessCommand::Copy { directory, .. } if *directory != self.directory => {
                Err(WitnessRefusal::OtherDirectory)
            }
            WitnessCommand::Copy { directory, .. } => {
                let id = WitnessTask::copy_id(directory, token.seq);
                let goes_on =
                    |it: &WitnessCopy| it.id == id && (it.is_complete || it.fault.is_none());
                Ok(if self.copy.as_ref().is_some_and(goes_on) {
                    WitnessChange::None
                } else {
                    WitnessChange::Begin
                })
            }
            WitnessCommand::Acknowledge { copy, source, base } => {
                let found = self.copy.as_ref().filter(|it| it.id == *copy && it.is_complete);
                let found = found.ok_or(WitnessRefusal::OtherCopy)?;
                let ahead = found.holding.received.beyond(base);
                match found.source.epoch == source.epoch || ahead.is_empty() {
                    true => Ok(WitnessChange::Acknowledge),
                    false => Err(WitnessRefusal::Ahead(ahead)),
                }
            }
            WitnessCommand::Seal => Ok(WitnessChange::Seal),
            WitnessCommand::Forget => Ok(WitnessChange::Forget),
        }
    }
}

/// The login with which a candidate fetches transactions from a sealed witness. It ends with the seal.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Ticket {
    pub user: String,
    pub password: String,
    /// The witness has received the binlog over TLS, so the candidate uses TLS too.
    pub has_tls: bool,
    /// The authority of the witness's certificate, in PEM form. The candidate verifies the witness with it.
    #[serde(default)]
    pub authority: Option<String>,
}

impl Ticket {
    /// The file in the candidate's data directory that holds [`Self::authority`].
    pub const AUTHORITY_FILE: &str = "conclave-witness-ca.pem";
}

impl fmt::Debug for Ticket {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Ticket").field("user", &self.user).finish_non_exhaustive()
    }
}
