//! The guarantees of a cluster, and the evidence for their premises that only a running server can give.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::{Boot, GtidSet, Mode};

/// One half of Conclave's promise.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Guarantee {
    /// A failover loses no acknowledged write.
    NoLostWrite,
    /// Two servers never both acknowledge writes.
    OnePrimary,
}

impl Guarantee {
    /// Both guarantees.
    pub const ALL: &[Guarantee] = &[Guarantee::NoLostWrite, Guarantee::OnePrimary];

    /// The guarantees that a mode gives while all its premises hold.
    pub fn of(mode: Mode) -> &'static [Guarantee] {
        match mode {
            Mode::Quorum => Self::ALL,
            Mode::Fenced => &[Guarantee::OnePrimary],
            Mode::BestEffort => &[],
        }
    }

    /// The stable name in JSON documents.
    pub fn code(self) -> &'static str {
        match self {
            Guarantee::NoLostWrite => "no_lost_write",
            Guarantee::OnePrimary => "one_primary",
        }
    }
}

/// A premise that an operator may vouch for in the cluster file. The word counts only while the managers cannot check
/// the premise.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Assumption {
    /// Every server boots read-only.
    ReadOnlyBoot,
    /// Every server boots without replicating.
    SkipReplicaStart,
    /// Every table of the applications is transactional.
    TransactionalTables,
    /// The service manager stops mysqld with SIGKILL.
    KillSignal,
    /// No application's account can write through `read_only`.
    UnprivilegedApplications,
    /// No `KILL` on a MariaDB primary hits a commit.
    NoKilledCommits,
    /// A load balancer or the driver leads the applications to a new primary.
    ClientRoute,
    /// The agent of each VIP may move its address to every host.
    AddressAgents,
    /// Each server could replicate from each candidate.
    ProvedRoutes,
}

impl Assumption {
    /// Each assumption with its name in the cluster file.
    pub const NAMED: &[(&str, Assumption)] = &[
        ("read_only_boot", Assumption::ReadOnlyBoot),
        ("skip_replica_start", Assumption::SkipReplicaStart),
        ("transactional_tables", Assumption::TransactionalTables),
        ("kill_signal", Assumption::KillSignal),
        ("unprivileged_applications", Assumption::UnprivilegedApplications),
        ("no_killed_commits", Assumption::NoKilledCommits),
        ("client_route", Assumption::ClientRoute),
        ("address_agents", Assumption::AddressAgents),
        ("proved_routes", Assumption::ProvedRoutes),
    ];
}

/// The applications' tables whose engine cannot roll a statement back: for each such engine, the first table's name.
pub type NontransactionalTables = BTreeMap<String, String>;

/// The systemd unit that runs a mysqld.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "kind", rename_all = "snake_case")]
pub enum Supervision {
    /// No service manager runs it.
    None,
    /// A unit runs it.
    Unit {
        /// The unit's name.
        name: String,
        /// `KillSignal`, as systemd prints it.
        kill_signal: String,
        /// The unit has an `ExecStop` command, which runs before the signal is sent.
        has_stop_command: bool,
        /// systemd starts mysqld again after it was killed.
        restarts: bool,
        /// Its main process is not this mysqld, it has `KillMode=none`, or `mysqld_safe` starts mysqld again.
        #[serde(default, skip_serializing_if = "super::is_no")]
        lacks_control: bool,
        /// systemd is older than [`Supervision::OLDEST_SYSTEMD`].
        #[serde(default, skip_serializing_if = "super::is_no")]
        has_old_systemd: bool,
    },
}

impl Supervision {
    /// Older releases ignore a command with the prefix `+`, which the managers' drop-ins use.
    /// **Source:** systemd's NEWS file, "CHANGES WITH 231".
    pub const OLDEST_SYSTEMD: u32 = 231;
}

/// The command line of a running mysqld, and the owner of its data.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Launch {
    pub user: String,
    /// The program is the first.
    pub words: Vec<String>,
}

/// Evidence about one server that a failover needs after the server has died. Each field may be unknown.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Traits {
    /// Whether the server takes writes after its next start.
    pub boot: Boot,
    /// Whether replication stays stopped at its next start.
    pub skips_replica_start: Option<bool>,
    /// Empty if all tables are transactional.
    pub tables: Option<NontransactionalTables>,
    /// The service manager of its mysqld.
    pub supervision: Option<Supervision>,
    /// On a server that boots without `super_read_only`: the accounts that can write through `read_only`, apart from
    /// the local administrators that the distribution creates.
    pub privileged: Option<BTreeSet<String>>,
    /// The errant transactions that were read in its binary log and change no row.
    pub harmless: Option<GtidSet>,
    /// The variables whose values break a premise. A value that may hold a secret is cut down to its harmful word.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub harmful: Option<BTreeMap<String, String>>,
    /// Its binlog filters, once it has had any.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub binlog_filters: Option<String>,
    /// The transactions that it lacked as the running primary, and that a witness may still hold.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub lacked: Option<GtidSet>,
    /// The start time of the last mysqld that was seen as the writable primary.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub writable_start: Option<u64>,
    /// A time at which its commits waited for acknowledgements, and the ackers had every commit that had not waited. Seconds
    /// since 1970 by the server's clock; zero after its commits were seen not to wait.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub waits_since: Option<u64>,
    /// Its `SOURCE_DELAY`, once it has had one. A rebuild removes its channel.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub delay_seconds: Option<u64>,
    /// It has replicated with filters. Their removal does not bring the skipped rows back.
    #[serde(skip_serializing_if = "super::is_no")]
    pub had_filters: bool,
    /// It has had another setting that lets a replica's rows differ from the primary's.
    #[serde(skip_serializing_if = "super::is_no")]
    pub was_inexact: bool,
    /// MariaDB: whether a `server_id` in the managers' option file would take effect, and on this server alone.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub takes_server_id: Option<bool>,
    /// MySQL: its `server_id`, which is no part of its identity.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub server_id: Option<u32>,
}

impl Traits {
    /// These traits, completed by `older` ones. An unknown value never erases a known one.
    pub fn or(self, older: &Traits) -> Traits {
        Traits {
            boot: if self.boot == Boot::Unknown { older.boot } else { self.boot },
            skips_replica_start: self.skips_replica_start.or(older.skips_replica_start),
            tables: self.tables.or_else(|| older.tables.clone()),
            supervision: self.supervision.or_else(|| older.supervision.clone()),
            privileged: self.privileged.or_else(|| older.privileged.clone()),
            harmless: self.harmless.or_else(|| older.harmless.clone()),
            harmful: self.harmful.or_else(|| older.harmful.clone()),
            binlog_filters: self.binlog_filters.or_else(|| older.binlog_filters.clone()),
            lacked: self.lacked.or_else(|| older.lacked.clone()),
            writable_start: self.writable_start.or(older.writable_start),
            waits_since: self.waits_since.or(older.waits_since),
            delay_seconds: self.delay_seconds.or(older.delay_seconds),
            had_filters: self.had_filters || older.had_filters,
            was_inexact: self.was_inexact || older.was_inexact,
            takes_server_id: self.takes_server_id.or(older.takes_server_id),
            server_id: self.server_id.or(older.server_id),
        }
    }

    /// These traits without the fields that a manager of this format would not store.
    pub(crate) fn storable(mut self, format: u32) -> Traits {
        self.server_id.take_if(|_| format < 23);
        self
    }

    /// Whether systemd is known to start mysqld again after it was killed.
    pub fn is_restarted_by_systemd(&self) -> bool {
        matches!(self.supervision, Some(Supervision::Unit { restarts: true, .. }))
    }

    /// Whether every field is unknown.
    pub fn is_unknown(&self) -> bool {
        *self == Self::default()
    }
}

/// The tables of a donor, for the proof that its copy has all rows.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Inventory {
    /// One table of each other engine than InnoDB, by engine. A clone copies no rows of these.
    pub others: NontransactionalTables,
    /// The managers' account sees every table.
    pub is_complete: bool,
}

/// Why `donor` cannot be cloned while it has this table.
/// **Source:** MySQL manual, "Clone Plugin Limitations".
pub fn not_cloned(donor: &str, table: &str, engine: &str) -> String {
    format!(
        "table {table} on {donor} uses {engine}, and a clone copies the rows of InnoDB tables only; convert \
         such tables with ALTER TABLE ... ENGINE = InnoDB, or restore the server from a backup"
    )
}
