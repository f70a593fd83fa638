//! What a manager finds out about a server beside its replication: locks, accounts, privileges and files.
//!
//! A look tells how replication stands. An audit tells whether the steps of a failover would work.

use std::{
    collections::{BTreeMap, BTreeSet},
    net::IpAddr,
};

use serde::{Deserialize, Serialize};

use super::{
    AuditKind, GtidSet, Micros, Mono, NontransactionalTables, RouteTrial, ServerName, Traits,
};

/// A lock on a whole server.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum LockKind {
    /// `FLUSH TABLES WITH READ LOCK`: nothing commits.
    GlobalRead,
    /// `LOCK INSTANCE FOR BACKUP`: no DDL runs.
    Backup,
}

/// A lock on a whole server that a session holds.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Lock {
    /// Which lock.
    pub kind: LockKind,
    /// The connection's id and account; `None` without the performance schema.
    pub holder: Option<(u64, String)>,
}

impl Lock {
    /// `connection 7 of backup holds ...`.
    pub fn sentence(&self) -> String {
        let holder =
            self.holder.as_ref().map(|(id, account)| format!("connection {id} of {account}"));
        let lock = match self.kind {
            LockKind::GlobalRead => "the global read lock (FLUSH TABLES WITH READ LOCK)",
            LockKind::Backup => "the backup lock (LOCK INSTANCE FOR BACKUP)",
        };
        format!("{} holds {lock}", holder.as_deref().unwrap_or("a session"))
    }
}

/// Something that keeps a server from committing or applying transactions at this moment.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(tag = "kind", rename_all = "snake_case")]
pub enum Blockage {
    /// A session holds a lock on the whole server.
    Locked { lock: Lock },
    /// A replication thread waits for a lock or for disk space, in this state.
    Applier { state: String },
    /// The oldest commit under way: its connection, and its state in the process list.
    Commit { connection: u64, state: String },
    /// All of `max_connections` are in use.
    Connections,
}

impl Blockage {
    /// Whether it keeps an application from writing.
    pub(crate) fn stops_clients(&self) -> bool {
        self.stops_commits() || *self == Self::Connections
    }

    /// One clause.
    pub fn sentence(&self) -> String {
        match self {
            Blockage::Locked { lock } => lock.sentence(),
            Blockage::Applier { state } => {
                format!("a replication thread is blocked in state \"{state}\"")
            }
            Blockage::Commit { connection, state } => format!(
                "the commit of connection {connection} hangs in state \"{state}\", as on a full or stalled disk, or in a very large transaction"
            ),
            Blockage::Connections => {
                "all of max_connections are in use (Too many connections)".into()
            }
        }
    }
}

/// Whether a manager's password for an account fits the hash in `mysql.user`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Password {
    /// It fits.
    Right,
    /// It does not fit.
    Wrong,
    /// The manager has no password, or cannot compute the plugin's hash.
    Unknown,
}

/// One row of `mysql.user`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Account {
    /// `User`.
    pub user: String,
    /// `Host`, a pattern.
    pub host: String,
    /// It has `REPLICATION SLAVE`.
    pub may_replicate: bool,
    /// `ACCOUNT LOCK`.
    pub is_locked: bool,
    /// `PASSWORD EXPIRE`.
    pub is_expired: bool,
    /// `REQUIRE SSL` or more.
    pub needs_tls: bool,
    /// How this manager's password compares.
    pub password: Password,
}

/// A scheduled event.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Event {
    /// Its database.
    pub schema: String,
    /// Its name.
    pub name: String,
}

/// What a primary does that its replicas do not.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Duties {
    /// The enabled events. A replica disables every event, and does not know which ones were enabled.
    pub events: BTreeSet<Event>,
    /// `event_scheduler` is not OFF. Without events, the record has that only for MariaDB.
    pub runs_scheduler: bool,
    /// Its channels from outside the cluster that are not moved, by [`super::Channel::label`].
    pub channels: BTreeSet<String>,
    /// Those that are moved; see [`super::Policy::moved_channels`].
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub moved: Vec<super::ChannelSettings>,
    /// Outside `quorum` mode, the user has enabled semi-sync on it.
    #[serde(default, skip_serializing_if = "super::is_no")]
    pub has_own_semi_sync: bool,
    /// The number of enabled events for which the record has no room.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub omitted_events: Option<u32>,
}

impl Duties {
    /// Whether there is nothing to move or to report.
    pub fn is_empty(&self) -> bool {
        self.events.is_empty()
            && self.channels.is_empty()
            && self.moved.is_empty()
            && !self.has_own_semi_sync
            && !self.runs_scheduler
    }
}

/// Where a server's files are on its host.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Files {
    /// The data directory, without a slash at its end.
    pub data_dir: String,
    /// How the names of its binary logs begin; `None` if the host does not have them under that name.
    pub log_bin: Option<String>,
    /// Its process id file; `None` if the host does not have it under that name.
    pub pid_file: Option<String>,
}

/// The part of an audit that changes seldom.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Setup {
    /// Privileges that the managers' account needs and lacks, as `GRANT` names them.
    pub lacking: BTreeSet<String>,
    /// The privileges for a copy that it lacks.
    pub lacking_for_copy: BTreeSet<String>,
    /// The cluster's replication accounts; `None` if the managers may not read them.
    pub accounts: Option<Vec<Account>>,
    /// Those accounts that have a limit on connections or queries.
    pub limited: BTreeSet<String>,
    /// The enabled events and the scheduler, without channels; `None` if the managers may not list events.
    pub duties: Option<Duties>,
    /// `binlog_format` is `STATEMENT`, so its applier refuses row events. `None`: the server has not told.
    pub logs_statements: Option<bool>,
    /// `event_scheduler` is `DISABLED`, which only a restart changes.
    pub is_scheduler_disabled: bool,
    /// See [`Traits::privileged`].
    pub privileged: Option<BTreeSet<String>>,
    /// On a writable MySQL 8: the connected accounts with `SUPER` or `CONNECTION_ADMIN`, also through a role. `None`: the managers may
    /// not read the roles.
    pub privileged_clients: Option<BTreeSet<String>>,
    /// A replica would wait noticeably while the server searches its current binary log file.
    pub has_large_binlog: bool,
    /// The server's binlog filters, as `binlog_do_db = app`; empty: it has none. A probe reads them only on a replica.
    pub binlog_filters: String,
    /// The values of the global variables and the channel options that checks need, by name.
    pub variables: BTreeMap<String, String>,
    /// The authentication plugins that accounts use, and that the server has not loaded.
    pub unloaded_plugins: BTreeSet<String>,
    /// The users that may log in from other hosts; empty: not known.
    pub users: BTreeSet<String>,
    /// On MariaDB: the start of the mysqld that has answered, and its prepared XA transactions.
    pub started_at: Option<u64>,
    pub prepared: BTreeSet<Vec<u8>>,
    /// Those that every audit of that mysqld has found. They may have been prepared before its start.
    pub survivors: BTreeSet<Vec<u8>>,
    /// The replication accounts whose password has changed since a connected replica logged in with them. Only those count
    /// for which this manager's password is wrong.
    pub rotated: BTreeSet<String>,
}

/// The result of trying the logins and privileges that a failover needs on a server, over new connections.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Rehearsal {
    /// Why the managers' account gets no new connection, although open connections work.
    pub refusal: Option<String>,
    /// Whether the server grants each privilege that a harmless statement can test.
    pub privileges: BTreeMap<String, bool>,
    /// The result for each replication account that was tried, or whose password has expired by its age.
    pub logins: BTreeMap<String, Result<(), super::LoginFault>>,
    /// The server's error for each replication account whose login has failed in another way.
    pub errors: BTreeMap<String, String>,
    /// The days left for each password that expires soon; zero: it has expired.
    pub expiring: BTreeMap<String, u64>,
}

/// Why a fence or a VIP move would not work on a server's host.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "kind", rename_all = "snake_case")]
pub enum HostFault {
    /// No mysqld on the host that SSH leads to is this server.
    OtherHost,
    /// mysqld runs in a container, and the definition does not name its data directory on the host.
    DataDirUnknown,
    /// `service` is not the unit that runs this mysqld.
    OtherUnit { unit: String },
    /// The host lacks a program.
    NoProgram { program: String },
    /// The SSH user lacks a capability.
    NoCapability { capability: String },
    /// The VIP's interface is missing or down, or has no carrier.
    NoInterface { interface: String },
    /// IPv6 is disabled on the interface of an IPv6 VIP.
    NoIpv6 { interface: String },
    /// mysqld accepts no connections at an IPv6 VIP.
    NotListeningOnIpv6,
    /// mysqld runs, but a fence's file keeps its unit from starting again.
    Fenced { file: String },
    /// The host cannot wake the clients of a VIP's former host.
    CannotWakeClients { lacks: String },
    /// A VIP's OCF agent is missing, or fails its own checks.
    AddressAgent { why: String },
    /// The file with the host's fencing token is damaged, so the host refuses every command.
    DamagedToken,
    /// A tool fails with the options that a step uses.
    ToolFails { call: String },
}

impl HostFault {
    /// One clause.
    pub fn sentence(&self) -> String {
        match self {
            HostFault::AddressAgent { why } => format!("the agent of VIP {why}"),
            HostFault::DamagedToken => "its host refuses every command, because its fencing token is damaged".into(),
            HostFault::ToolFails { call } => format!("`{call}` fails on its host, and a step of the managers needs it"),
            HostFault::OtherHost => "its ssh entry leads to a host that does not run this mysqld".into(),
            HostFault::DataDirUnknown => {
                "its mysqld runs in a container, and data_dir does not name its data directory on the host".into()
            }
            HostFault::OtherUnit { unit } => format!("service {unit} is not the unit that runs its mysqld"),
            HostFault::NoProgram { program } => format!("its host lacks the program {program}"),
            HostFault::NoCapability { capability } => format!("its SSH user lacks {capability}"),
            HostFault::NoInterface { interface } => format!("its host has no interface {interface} that is up, and no other one in the VIP's network"),
            HostFault::NoIpv6 { interface } => format!("IPv6 is disabled on its interface {interface}"),
            HostFault::Fenced { file } => format!("the fence {file} would keep its mysqld from starting again"),
            HostFault::CannotWakeClients { lacks } => format!("its host lacks {lacks}, so clients of the VIP may hang after a failover to it"),
HostFault::NotListeningOnIpv6 => "its mysqld does not listen on all IPv6 addresses".into(),
        }
    }
}

/// What a manager has found on a server's host while the server ran.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct HostReport {
    /// The server's files; `None` if they were not found.
    pub files: Option<Files>,
    /// Empty if a fence and a VIP move would work.
    pub faults: Vec<HostFault>,
    /// The traits that the option files, the service manager and the data directory show.
    pub traits: Traits,
    /// The servers that answer this manager, and to which the host cannot connect.
    pub unreachable: BTreeSet<ServerName>,
    /// The servers to which the host's last try to connect had no result.
    pub undecided: BTreeSet<ServerName>,
    /// The last try of the route to each other server and each witness. The two sets above follow from it.
    pub routes: BTreeMap<ServerName, RouteTrial>,
    /// The global addresses of the host's interfaces.
    pub addresses: BTreeSet<IpAddr>,
    /// Whether the `init_file` makes the server writable or starts replication. `None`: the host has not shown such a file.
    pub init_file_takes_role: Option<bool>,
    /// The `server_id` of mysqld's next start, by its option files and its command line.
    pub boot_server_id: Option<u32>,
    /// The epoch of the highest fencing token that the host has stored for the cluster.
    pub token_epoch: super::Epoch,
    /// The size of its InnoDB tables; `None`: the audit has not added them up.
    pub data_bytes: Option<u64>,
    /// The free space beside them.
    pub free_bytes: Option<u64>,
    /// How systemd would have to start its mysqld.
    pub launch: Option<super::Launch>,
    /// unattended-upgrades would upgrade its package.
    pub updates_itself: bool,
    /// It is a clone, and refuses the login in `/etc/mysql/debian.cnf`.
    pub refuses_maintenance: bool,
    /// Its unit would not wait for the managers after a crash.
    pub lacks_delay: bool,
    /// The host lacks a program for a copy with `mariadb-backup`.
    pub lacks_backup_tool: bool,
    /// The number and the bytes of the folders in `DATA_DIR.extra` that are older than a week.
    pub old_saves: Option<(u64, u64)>,
    /// The files that rebuilds have left.
    pub kept_data: Vec<super::KeptData>,
}

impl HostReport {
    /// Replaces the results of the routes.
    pub fn set_routes(&mut self, routes: BTreeMap<ServerName, RouteTrial>) {
        let peers = |is_wanted: fn(&RouteTrial) -> bool| {
            routes.iter().filter(|(_, it)| is_wanted(it)).map(|(peer, _)| peer.clone()).collect()
        };
        self.unreachable = peers(|it| matches!(it, RouteTrial::Missing(_)));
        self.undecided = peers(|it| matches!(it, RouteTrial::Unproved(_)));
        self.routes = routes;
    }
}

/// The part of an audit that may take long on a large server.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DataReport {
    /// See [`Traits::tables`]. `None`: the managers' account does not see every table.
    pub tables: Option<NontransactionalTables>,
    /// The tables with the engine `BLACKHOLE`. `None`: the audit has not listed the tables.
    pub blackholes: Option<BTreeSet<String>>,
    /// See [`Traits::harmless`].
    pub harmless: Option<GtidSet>,
    /// The part of `harmless` that leaves the server as it was, such as a `FLUSH`.
    pub inert: GtidSet,
    /// The errant transactions that the audit has read, or has failed to read.
    pub examined: GtidSet,
}

/// One manager's audits of one server.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Audit {
    /// When the newest list of blockages was asked for.
    at: Mono,
    /// Those blockages, each with the time since which every audit has found it.
    blockages: BTreeMap<Blockage, Mono>,
    /// A blockage has stopped the clients' writes for long, and each later audit has found one that stops them.
    is_stalled: bool,
    /// The newest setup, and when it was asked for.
    pub setup: Option<(Mono, Setup)>,
    /// The error of the newest audit of the setup, if that audit has failed.
    pub unread: Option<String>,
    /// The newest check of the host.
    pub host: Option<HostReport>,
    /// When that check began.
    pub host_at: Mono,
    /// The newest reading of the server's data, and when it began.
    pub data: Option<(Mono, DataReport)>,
    /// The newest rehearsal. Only the leader makes one.
    pub rehearsal: Rehearsal,
    /// When that rehearsal began.
    pub rehearsed_at: Mono,
    /// The checks of the server's fence agent.
    pub power: Option<super::PowerAudit>,
    /// When the audits began under the present configuration.
    pub begun_at: Mono,
    /// Each audit whose newest run has failed: the start of the first failed run, the time up to the last one, and the error.
    failures: BTreeMap<AuditKind, (Mono, Micros, String)>,
}

impl Audit {
    /// Blockages older than this may have ended.
    pub(crate) const FRESH: Micros = Micros(3_500_000);
    /// Three audits in a row span this time.
    pub(crate) const THRICE: Micros = Micros(1_500_000);
    /// A commit of a gigabyte takes some seconds on a healthy disk.
    const LONG_COMMIT: Micros = Micros(6_000_000);
    /// A stalled server answers audits late or not at all, so a stall outlasts a gap of this length.
    const STALL_GAP: Micros = Micros(15_000_000);

    /// Takes the blockages that were asked for at `at`.
    pub fn record(&mut self, at: Mono, found: impl IntoIterator<Item = Blockage>) {
        let before = std::mem::take(&mut self.blockages);
        let is_unbroken = at.since(self.at) <= Self::FRESH;
        let since = |it: &Blockage| before.get(it).copied().filter(|_| is_unbroken).unwrap_or(at);
        self.blockages = found.into_iter().map(|it| (it.clone(), since(&it))).collect();
        let goes_on = self.is_stalled && at.since(self.at) <= Self::STALL_GAP;
        self.is_stalled = self.blockages.iter().any(|(it, since)| {
            let is_commit = matches!(it, Blockage::Commit { .. });
            let long = if is_commit { Self::LONG_COMMIT } else { Self::THRICE };
            it.stops_clients() && (goes_on || at.since(*since) >= long)
        });
        self.at = at;
        self.succeed(AuditKind::Activity);
    }

    /// The newest blockages of a stall whose end no audit has found, each with its start. A server that does not answer its
    /// probes may be down, so only a fresh audit counts for it.
    pub(crate) fn stall(
        &self,
        now: Mono,
        is_answering: bool,
    ) -> impl Iterator<Item = (&Blockage, &Mono)> {
        let most = if is_answering { Self::STALL_GAP } else { Self::FRESH };
        let goes_on = self.is_stalled && now.since(self.at) <= most;
        self.blockages.iter().filter(move |_| goes_on)
    }

    /// Takes the setup that was asked for at `began`, unless a newer one is known.
    pub fn record_setup(&mut self, began: Mono, mut setup: Setup) {
        let before = self.setup.as_ref();
        if before.is_some_and(|(other, _)| *other > began) {
            return;
        }
        setup.survivors = match before.filter(|(_, it)| it.started_at == setup.started_at) {
            Some((_, it)) => &it.survivors & &setup.prepared,
            None => setup.prepared.clone(),
        };
        (self.setup, self.unread) = (Some((began, setup)), None);
        self.succeed(AuditKind::Setup);
    }

    pub fn succeed(&mut self, kind: AuditKind) {
        self.failures.remove(&kind);
    }

    /// Notes a failed audit of a server that answers its probes.
    pub fn fail(&mut self, kind: AuditKind, began: Mono, why: String) {
        if kind == AuditKind::Setup {
            self.unread = Some(why.clone());
        }
        let since = self.failures.get(&kind).map_or(began, |it| it.0);
        self.failures.insert(kind, (since, began.since(since), why));
    }

    /// Notes a failed audit that is not repeated.
    pub fn give_up(&mut self, kind: AuditKind, why: String) {
        self.failures.insert(kind, (Mono::default(), Micros::MAX, why));
    }

    /// The newest error of a failing audit, and whether the audit has failed for longer than its patience.
    pub fn failure(&self, kind: AuditKind) -> Option<(&str, bool)> {
        self.failures.get(&kind).map(|(_, span, why)| (why.as_str(), *span >= kind.patience()))
    }

    /// When the last successful audit of this kind began.
    pub(crate) fn read_at(&self, kind: AuditKind) -> Option<Mono> {
        let at = match kind {
            AuditKind::Activity => self.at,
            AuditKind::Setup => self.setup.as_ref()?.0,
            AuditKind::Data => self.data.as_ref()?.0,
            AuditKind::Host => self.host.as_ref().map(|_| self.host_at)?,
            AuditKind::Logins => self.rehearsed_at,
        };
        Some(at).filter(|it| *it != Mono::default())
    }

    /// When the newest list of blockages was asked for.
    pub fn began(&self) -> Mono {
        self.at
    }

    /// The present blockages that audits have found for `span` without a break.
    pub fn lasting(&self, span: Micros, now: Mono) -> impl Iterator<Item = &Blockage> {
        let is_fresh = now.since(self.at) <= Self::FRESH;
        let lasting = self
            .blockages
            .iter()
            .filter(move |(_, since)| is_fresh && self.at.since(**since) >= span);
        lasting.map(|(blockage, _)| blockage)
    }

    /// Whether the host's check found this fault.
    pub fn has(&self, fault: &HostFault) -> bool {
        self.host.as_ref().is_some_and(|host| host.faults.contains(fault))
    }
}

/// Entries of [`Setup::variables`] that are no system variables.
impl Setup {
    /// Whether a MariaDB server has restarted since this audit.
    pub(crate) fn is_of_earlier_start(&self, facts: &super::ServerFacts) -> bool {
        self.started_at.zip(facts.conditions.started_at).is_some_and(|(then, now)| then != now)
    }

    pub const HIGH_BINLOG_NUMBER: &str = "binlog file number above 990000";
    pub const REDO_LOG: &str = "Innodb_redo_log_enabled";
    /// The end of the server's TLS certificate, as the server words it.
    pub const CERTIFICATE_END: &str = "Ssl_server_not_after";
    /// The days until then, if they are at most [`Self::CERTIFICATE_NOTICE`]; zero: the certificate has expired.
    pub const CERTIFICATE_DAYS: &str = "days left of the certificate";
    pub const CERTIFICATE_NOTICE: u64 = 30;
    pub const NAMED_ZONES: &str = "the list of named time zones";
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: Micros = Micros(1_000_000);

    #[test]
    fn blockage_lasts_from_the_first_of_the_audits_that_found_it_in_a_row() {
        let mut audit = Audit::default();
        let count =
            |audit: &Audit, seconds: u64| audit.lasting(SECOND, Mono(seconds * SECOND.0)).count();
        audit.record(Mono(SECOND.0), [Blockage::Connections]);
        assert_eq!(count(&audit, 2), 0, "one audit shows no duration");
        audit.record(Mono(2 * SECOND.0), [Blockage::Connections]);
        assert_eq!([count(&audit, 2), count(&audit, 9)], [1, 0], "an old audit shows nothing");
        audit.record(Mono(9 * SECOND.0), [Blockage::Connections]);
        assert_eq!(count(&audit, 9), 0, "it may have ended between the audits");
    }
}
