//! What operators define: a database cluster, its servers, rules and thresholds. Replicated, so it
//! names accounts and never holds a secret.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use super::{
    ClusterName, Destination, HookDefinition, HookEvent, Layout, MailDefinition, MhaScript, Millis,
    PublisherDefinition, ServerName,
};

/// The promise a cluster is run under; chosen by the operator, never by default (docs/internals/safety-argument.md).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Mode {
    /// No acknowledged write lost, never two primaries that can acknowledge. Needs semi-sync.
    Quorum,
    /// Never two primaries; needs a confirmed fence of the old one; what no replica had received
    /// may be lost.
    Fenced,
    /// MHA's behaviour: try to fence, go on regardless.
    BestEffort,
}

impl Mode {
    /// As written in definitions and shown to operators.
    pub fn as_str(self) -> &'static str {
        match self {
            Mode::Quorum => "quorum",
            Mode::Fenced => "fenced",
            Mode::BestEffort => "best_effort",
        }
    }
}

/// Whether and how willingly a server is made primary.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum PromotionRule {
    /// Before all others (MHA: `candidate_master`).
    Prefer,
    /// As good as any.
    #[default]
    Allow,
    /// Only if nobody else can.
    Avoid,
    /// Never (MHA: `no_master`); may still be the donor of transactions.
    Never,
}

/// How a ping asks whether a server works.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum PingType {
    /// `SELECT 1` over a standing connection, plus fresh connections.
    #[default]
    Select,
    /// Fresh connections only.
    Connect,
    /// A write over a standing connection, which also notices a full disk or a stalled engine.
    Insert,
}

/// What to do with a primary whose mysqld was restarted and waits read-only.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum RestartPolicy {
    /// Open it for writes again.
    #[default]
    Reopen,
    /// Promote another server.
    Failover,
}

/// What a failover does with the server it promotes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum PromotedPolicy {
    /// Open it for writes.
    #[default]
    Open,
    /// Leave it read-only and pause the cluster: its operators, or scripts of theirs, open it (MHA:
    /// `--skip_disable_read_only`). In mode `quorum` resume the cluster instead: only then do commits wait for
    /// acknowledgements from the first one on.
    LeaveReadOnly,
}

impl PromotedPolicy {
    fn is_usual(&self) -> bool {
        *self == Self::default()
    }
}

/// What to do with an acker that has been dead for long.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum DeadAckerPolicy {
    /// Nothing: as long as it is missing, what it alone may hold stands against a failover.
    #[default]
    Wait,
    /// Lock its replication account on the primary and take it out of the agreed set, as long as
    /// enough others acknowledge.
    Drop,
}

/// What to do when fewer servers acknowledge than a commit waits for, and writes hang.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum LastAckerPolicy {
    /// Nothing: no write is acknowledged that could be lost.
    #[default]
    Wait,
    /// Wait for as many as there are, down to none: writes go on, and the promise is suspended and
    /// shown as such until the ackers are back.
    Lower,
    /// Replace the primary, if managers reach it and its ackers ask it in vain: only its links to them
    /// are cut.
    Failover,
}

/// What to do with a primary that answers and cannot commit.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum StallPolicy {
    /// Report it as critical.
    #[default]
    Wait,
    /// Also fence and replace it, once a majority of the managers has seen that for `stalled_primary_ms`.
    Failover,
}

impl StallPolicy {
    const USUAL_MS: Millis = Millis(10_000);

    fn is_usual(&self) -> bool {
        *self == Self::default()
    }

    fn is_usual_time(millis: &Millis) -> bool {
        *millis == Self::USUAL_MS
    }
}

/// What a failover or switchover does with a replica that has errant transactions.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ErrantPolicy {
    /// Promote it if no clean replica can be promoted, and let it follow the new primary.
    #[default]
    Tolerate,
    /// Neither promote nor repoint it.
    Refuse,
}

impl ErrantPolicy {
    fn is_usual(&self) -> bool {
        *self == Self::default()
    }
}

fn is_yes(value: &bool) -> bool {
    *value
}

fn is_zero(value: &u64) -> bool {
    *value == 0
}

/// How managers log in to a host.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SshTarget {
    /// Address; usually the server's own.
    pub host: String,
    /// TCP port, 22 by default.
    pub port: u16,
    /// Login name. The key is each manager's own secret.
    pub user: String,
}

/// One database server.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ServerDefinition {
    /// Unique in the cluster.
    pub name: ServerName,
    /// Address that managers and replicas connect to.
    pub host: String,
    /// MySQL port.
    pub port: u16,
    /// Where it stands; replicas in the primary's rack are preferred less for coverage of racks.
    pub rack: String,
    /// Whether it may become primary.
    pub promotion: PromotionRule,
    /// [`Policy::candidate_lag_seconds`] does not count against it (MHA: `check_repl_delay=0`).
    #[serde(default, skip_serializing_if = "super::is_no")]
    pub may_lag: bool,
    /// A failover goes on although nobody has what this replica lacks, and whatever [`Policy::needs_all_replicas`]
    /// says (MHA: `ignore_fail`).
    #[serde(default, skip_serializing_if = "super::is_no")]
    pub may_be_left_behind: bool,
    /// Whether it is to acknowledge semi-synchronous commits.
    pub acker: bool,
    /// Account that this server uses to replicate from any other.
    pub replication_account: String,
    /// Account the managers use on this server; `None`: the cluster's.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub admin_account: Option<String>,
    /// How to reach its host; `None`: no fencing over SSH and no VIPs on this server.
    pub ssh: Option<SshTarget>,
    /// mysqld's data directory on its host. What the managers learn from the running server takes its place;
    /// empty if the definition names none.
    pub data_dir: String,
    /// Where its binary log files are and how their names begin (`log_bin_basename`), for when it
    /// cannot be asked any more; `None`: they are in the data directory, where their index tells. Directories,
    /// each with a `/` at its end and a comma in between: they are in one of these.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub log_bin: Option<String>,
    /// systemd unit to keep from starting when mysqld is killed; `None`: nothing restarts it, or it
    /// boots read-only.
    pub service: Option<String>,
    /// Its host as scripts written for MHA are told of it; `None`: `host`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub script_host: Option<String>,
    /// mysqld's process id file, which MHA's `shutdown_script` is told.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pid_file: Option<String>,
}

/// A host without a server that keeps a copy of the primary's binary log, as `mysqlbinlog --raw --stop-never`
/// writes it: files named as the primary's, and no index. MHA's `[binlogN]`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BinlogServer {
    /// Unique in the cluster, servers included.
    pub name: ServerName,
    /// How to reach it.
    pub ssh: SshTarget,
    /// Directories that may hold the files, each with a `/` at its end and a comma in between.
    pub log_bin: String,
}

impl BinlogServer {
    /// The same for whoever reads files on servers' hosts. Nothing listens there, and its port is 0.
    pub fn as_server(&self) -> ServerDefinition {
        ServerDefinition {
            name: self.name.clone(),
            host: self.ssh.host.clone(),
            port: 0,
            rack: String::new(),
            promotion: PromotionRule::Never,
            acker: false,
            replication_account: String::new(),
            admin_account: None,
            ssh: Some(self.ssh.clone()),
            data_dir: String::new(),
            log_bin: Some(self.log_bin.clone()),
            service: None,
            script_host: None,
            pid_file: None,
            may_lag: false,
            may_be_left_behind: false,
        }
    }
}

impl ServerDefinition {
    /// It stands for a [`BinlogServer`].
    pub fn is_copy(&self) -> bool {
        self.port == 0
    }
}

/// A floating address that moves with a role.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Vip {
    /// IPv4 or IPv6 address without prefix length.
    pub address: String,
    /// Prefix length: 1 to 32 for IPv4, 1 to 128 for IPv6.
    pub prefix: u8,
    /// Interface on the database hosts that carries it.
    pub interface: String,
}

/// Thresholds. Everything here can change a decision, hence it is replicated, not local.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Policy {
    /// Whether the group fails over by itself.
    pub automatic: bool,
    /// What a ping does.
    pub ping: PingType,
    /// Pause between pings of a primary that answers. 20 to 10,000 ms.
    pub ping_interval_ms: Millis,
    /// One deadline over TCP, greeting, TLS and authentication of a fresh connection.
    pub connect_deadline_ms: Millis,
    /// Refused connections in a row that mean "the process is gone". 1 to 100.
    pub refusals: u32,
    /// Pause between pings while in doubt.
    pub doubt_interval_ms: Millis,
    /// Silence that means "down". Under 1,500 ms it counts lost packets; 500 is the least allowed.
    pub silence_ms: Millis,
    /// A shorter silence is enough where the observed round trips and heartbeats allow it. A file that does not set
    /// `silence_ms` switches this on.
    #[serde(skip_serializing_if = "super::is_no")]
    pub adaptive_silence: bool,
    /// Oldest ballot that counts.
    pub ballot_age_ms: Millis,
    /// A probe that overlaps a stall of our own loop of this length is void.
    pub stall_ms: Millis,
    /// Pause between full looks at every server.
    pub watch_interval_ms: Millis,
    /// Heartbeat period of the replication links; two of them without movement mean a replica does
    /// not hear its source.
    pub heartbeat_ms: Millis,
    /// Least time between two failovers of this cluster, in minutes (MHA:
    /// `--last_failover_minute`). Counted in replicated time.
    pub last_failover_minutes: u64,
    /// Replicas that apply what is older than this are promoted only if no other one can be, whatever
    /// their rule is; zero: it does not count (MHA: `check_repl_delay`). 0 to 86,400 s.
    pub candidate_lag_seconds: u64,
    /// Of servers with the same rule the first in the definition is promoted, not the one that lacks least (MHA:
    /// `latest_priority=0`).
    #[serde(skip_serializing_if = "super::is_no")]
    pub candidates_in_order: bool,
    /// A replica that leaves out what others have may be promoted, after those of its rule that do not, and filters
    /// stop no switchover (MHA: `check_repl_filter=0`). What it has left out is lost then, so mode `quorum`
    /// does not heed it.
    #[serde(skip_serializing_if = "super::is_no")]
    pub filters_may_differ: bool,
    /// No failover begins while a replica is down or its applier broken, unless it is drained or
    /// [`ServerDefinition::may_be_left_behind`] (MHA: `ignore_fail=0`).
    #[serde(skip_serializing_if = "super::is_no")]
    pub needs_all_replicas: bool,
    /// Longest time for one step's act and read-back.
    pub step_deadline_ms: Millis,
    /// In `quorum` mode: how long promotion waits for the fence, which is not needed for safety.
    pub fence_patience_ms: Millis,
    /// Before entry 9: an attempt without progress for this long is undone.
    pub progress_budget_ms: Millis,
    /// Pause after an undone attempt before the next one opens by itself.
    pub retry_pause_ms: Millis,
    /// What to do with a primary that restarted read-only.
    pub primary_restarted: RestartPolicy,
    /// What a failover does with the server it promotes.
    #[serde(skip_serializing_if = "PromotedPolicy::is_usual")]
    pub promoted: PromotedPolicy,
    /// Whether a clean former primary is made a replica without being asked.
    pub rejoin: bool,
    /// What to do with an acker that has been dead for `dead_acker_ms`.
    pub dead_acker: DeadAckerPolicy,
    /// How long an acker must have been dead.
    pub dead_acker_ms: Millis,
    /// What to do when too few have acknowledged for `last_acker_ms`.
    pub last_acker: LastAckerPolicy,
    /// How long there must have been too few.
    pub last_acker_ms: Millis,
    /// What to do with a primary whose commits hang or whose connections are all in use.
    #[serde(skip_serializing_if = "StallPolicy::is_usual")]
    pub stalled_primary: StallPolicy,
    /// How long that must have lasted.
    #[serde(skip_serializing_if = "StallPolicy::is_usual_time")]
    pub stalled_primary_ms: Millis,
    /// In `fenced` and `best_effort` mode: nobody is promoted without more transactions than these
    /// of the old primary; `None`: however many cannot be rescued.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub max_loss_transactions: Option<u64>,
    /// The same in bytes of its binary log.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub max_loss_bytes: Option<u64>,
    /// What to do with a replica that has errant transactions.
    #[serde(skip_serializing_if = "ErrantPolicy::is_usual")]
    pub errant: ErrantPolicy,
    /// A replica is promoted last if it has applied this many bytes less than another one has received, or stands
    /// in an earlier binary log file (MHA: `check_repl_delay=1`). Zero disables the check.
    #[serde(skip_serializing_if = "is_zero")]
    pub candidate_lag_bytes: u64,
    /// Whether the managers repair servers between failovers. Only mode `best_effort` can do without.
    #[serde(skip_serializing_if = "is_yes")]
    pub repair: bool,
    /// A new primary keeps its replication settings, with both threads stopped (MHA: `skip_reset_slave=1`).
    #[serde(skip_serializing_if = "super::is_no")]
    pub keep_source: bool,
    /// Whether replicas without GTIDs are pointed at the new primary after a failover (MHA: `--skip_change_master`
    /// switches it off).
    #[serde(skip_serializing_if = "is_yes")]
    pub repoint: bool,
    /// A failover also starts the appliers that a person has stopped, as MHA does.
    #[serde(skip_serializing_if = "super::is_no")]
    pub start_appliers: bool,
    /// With GTIDs, a failover is undone if binlog servers are defined and neither they nor the dead primary's disk
    /// can be read (MHA: without `--ignore_binlog_server_error`).
    #[serde(skip_serializing_if = "super::is_no")]
    pub needs_binlog_server: bool,
    /// A failover is undone if its candidate fails to apply a missing transaction. Otherwise another replica is tried.
    #[serde(skip_serializing_if = "super::is_no")]
    pub stop_on_conflict: bool,
    /// The managers start a fenced former primary, and rebuild it if all its errant transactions are proved never
    /// acknowledged.
    #[serde(skip_serializing_if = "super::is_no")]
    pub heal: bool,
    /// A server outside the primary's zone is promoted only if an operator names it.
    #[serde(skip_serializing_if = "super::is_no")]
    pub stay_in_zone: bool,
    /// The candidate is chosen by its expected time to writable, and flushes its logs less often while it applies a
    /// backlog.
    #[serde(skip_serializing_if = "is_yes")]
    pub fast_catch_up: bool,
    /// Mode `quorum` asks for `sync_relay_log = 1` on each acker.
    #[serde(skip_serializing_if = "is_yes")]
    pub needs_sync_relay_log: bool,
    /// The names of the primary's channels from outside the cluster that move to a new primary.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub moved_channels: BTreeSet<String>,
    /// The servers' sources and zones. They are here so that programs can still build a [`ServerDefinition`] from
    /// its fields.
    #[serde(skip_serializing_if = "Layout::is_empty")]
    pub layout: Layout,
    /// The systems in which the primary and the readers are published. They are here for the same reason.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub publishers: Vec<PublisherDefinition>,
}

impl Default for Policy {
    fn default() -> Self {
        Self {
            automatic: true,
            ping: PingType::Select,
            ping_interval_ms: Millis(100),
            connect_deadline_ms: Millis(1000),
            refusals: 3,
            doubt_interval_ms: Millis(20),
            silence_ms: Millis(2000),
            adaptive_silence: false,
            ballot_age_ms: Millis(1000),
            stall_ms: Millis(250),
            watch_interval_ms: Millis(500),
            heartbeat_ms: Millis(500),
            last_failover_minutes: 480,
            candidate_lag_seconds: 30,
            candidates_in_order: false,
            filters_may_differ: false,
            needs_all_replicas: false,
            step_deadline_ms: Millis(10_000),
            fence_patience_ms: Millis(300),
            progress_budget_ms: Millis(30_000),
            retry_pause_ms: Millis(3000),
            primary_restarted: RestartPolicy::Reopen,
            promoted: PromotedPolicy::Open,
            rejoin: true,
            dead_acker: DeadAckerPolicy::Wait,
            dead_acker_ms: Millis(600_000),
            last_acker: LastAckerPolicy::Wait,
            last_acker_ms: Millis(60_000),
            stalled_primary: StallPolicy::Wait,
            stalled_primary_ms: StallPolicy::USUAL_MS,
            max_loss_transactions: None,
            max_loss_bytes: None,
            errant: ErrantPolicy::Tolerate,
            candidate_lag_bytes: 0,
            repair: true,
            keep_source: false,
            repoint: true,
            start_appliers: false,
            needs_binlog_server: false,
            stop_on_conflict: false,
            heal: false,
            stay_in_zone: false,
            fast_catch_up: true,
            needs_sync_relay_log: true,
            moved_channels: BTreeSet::new(),
            layout: Layout::default(),
            publishers: Vec::new(),
        }
    }
}

/// One database cluster as its operators define it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClusterDefinition {
    /// Unique in the group.
    pub name: ClusterName,
    /// The promise.
    pub mode: Mode,
    /// `quorum` mode: how many replicas acknowledge a commit
    /// (`rpl_semi_sync_source_wait_for_replica_count`).
    pub acks: u32,
    /// Account the managers use on each server that names none of its own; passwords are each manager's
    /// own secret.
    pub admin_account: String,
    /// At least two, in the operator's order.
    pub servers: Vec<ServerDefinition>,
    /// Where else the primary's binary log is found when its host is not reached.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub binlog_servers: Vec<BinlogServer>,
    /// Address that follows the primary.
    pub writer: Option<Vip>,
    /// Addresses for reading; each stands on a healthy replica where there is one.
    pub readers: Vec<Vip>,
    /// Scripts that are called during attempts.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub hooks: Vec<HookDefinition>,
    /// Who is told of each failover by mail; `None`: nobody.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub mail: Option<MailDefinition>,
    /// Thresholds.
    pub policy: Policy,
}

impl ClusterDefinition {
    /// The declared source of `server` while `primary` is the primary. `None`: `server` is the primary, or the source
    /// is not defined.
    pub fn source_for(
        &self,
        server: &ServerName,
        primary: &ServerName,
    ) -> Option<&ServerDefinition> {
        let source = self.policy.layout.sources.get(server).unwrap_or(primary);
        self.server(source).filter(|_| server != primary)
    }

    /// The declared relays between `server` and `primary`, the nearest one first.
    pub fn relays_of(&self, server: &ServerName, primary: &ServerName) -> Vec<&ServerDefinition> {
        let names = self.policy.layout.relays(server, primary);
        names.into_iter().filter_map(|name| self.server(name)).collect()
    }

    /// Whether it has chains, zones or healing, which came with [`crate::state::GroupState::HAS_PUBLISHERS`].
    pub fn has_layout_or_healing(&self) -> bool {
        self.policy.heal || self.policy.stay_in_zone || !self.policy.layout.is_empty()
    }

    /// Whether it has settings that came with [`crate::state::GroupState::RELAXES_FLUSHING`].
    pub fn has_flush_choices(&self) -> bool {
        !self.policy.fast_catch_up || !self.policy.needs_sync_relay_log
    }

    /// Whether managers that know only the first formats of the log take it as it is meant.
    pub fn is_plain(&self) -> bool {
        let is_told_more =
            |server: &ServerDefinition| server.script_host.is_some() || server.pid_file.is_some();
        let is_long = |hook: &HookDefinition| hook.name.len() > HookDefinition::OLD_NAME;
        self.policy.promoted == PromotedPolicy::Open
            && !self.servers.iter().any(is_told_more)
            && !self.hooks.iter().any(is_long)
    }

    /// Whether it has rules that came with [`crate::state::GroupState::LEAVES_NOBODY_BEHIND`].
    pub fn has_finer_rules(&self) -> bool {
        self.policy.candidates_in_order
            || self.policy.filters_may_differ
            || self.policy.needs_all_replicas
            || self.servers.iter().any(|server| server.may_lag || server.may_be_left_behind)
    }

    /// Whether it has settings that came with [`crate::state::GroupState::AUDITS`].
    pub fn relies_on_audits(&self) -> bool {
        !self.policy.stalled_primary.is_usual()
            || !StallPolicy::is_usual_time(&self.policy.stalled_primary_ms)
            || self.servers.iter().any(|server| server.ssh.is_some() && server.data_dir.is_empty())
    }

    /// Whether it has settings that came with [`crate::state::GroupState::TOLERATES_ERRANT`].
    pub fn has_mha_choices(&self) -> bool {
        let policy = &self.policy;
        !policy.errant.is_usual()
            || policy.candidate_lag_bytes > 0
            || !policy.repair
            || policy.keep_source
            || !policy.repoint
            || policy.start_appliers
            || policy.needs_binlog_server
            || policy.stop_on_conflict
    }

    /// Whether [`Policy::filters_may_differ`] is in force.
    pub fn lets_filters_differ(&self) -> bool {
        self.policy.filters_may_differ && self.mode != Mode::Quorum
    }

    /// Whether the managers use other accounts on some servers.
    pub fn has_own_accounts(&self) -> bool {
        self.servers.iter().any(|server| server.admin_account.is_some())
    }

    /// Whether the managers log in with that account anywhere: accounts are replicated.
    pub fn is_for_managers(&self, account: &String) -> bool {
        self.servers.iter().any(|server| self.admin_account_on(server) == account)
    }

    /// Account the managers use on that server.
    pub fn admin_account_on<'a>(&'a self, server: &'a ServerDefinition) -> &'a String {
        server.admin_account.as_ref().unwrap_or(&self.admin_account)
    }

    /// The destinations of all publishers.
    pub fn destinations(&self) -> impl Iterator<Item = Destination> {
        self.policy.publishers.iter().flat_map(PublisherDefinition::destinations)
    }

    /// The server of that name.
    pub fn server(&self, name: &ServerName) -> Option<&ServerDefinition> {
        self.servers.iter().find(|server| server.name == *name)
    }

    /// The names of all that managers log in to over SSH.
    pub fn hosts(&self) -> impl Iterator<Item = &ServerName> {
        let servers = self.servers.iter().filter(|server| server.ssh.is_some());
        servers.map(|it| &it.name).chain(self.binlog_servers.iter().map(|it| &it.name))
    }

    /// The host of that name that keeps a copy of the binary log.
    pub fn binlog_server(&self, name: &ServerName) -> Option<&BinlogServer> {
        self.binlog_servers.iter().find(|host| host.name == *name)
    }

    /// A script whose word proves that the old primary's host has no power.
    pub fn has_power_switch(&self) -> bool {
        self.hooks.iter().any(HookDefinition::is_power_switch)
    }

    /// The server at that address, as replicas name their source.
    pub fn server_at(&self, host: &str, port: u16) -> Option<&ServerDefinition> {
        self.servers.iter().find(|server| server.host == host && server.port == port)
    }

    /// The servers other than `primary` that are to acknowledge its commits.
    pub fn ackers_of(&self, primary: &ServerName) -> BTreeSet<ServerName> {
        let ackers = self.servers.iter().filter(|server| server.acker && server.name != *primary);
        ackers.map(|server| server.name.clone()).collect()
    }

    /// The other servers that log in to replicate with the same account as this one.
    pub fn sharing_account(&self, name: &ServerName) -> Vec<&ServerName> {
        let Some(server) = self.server(name) else { return Vec::new() };
        let others = self.servers.iter().filter(|other| other.name != *name);
        let same = others.filter(|o| o.replication_account == server.replication_account);
        same.map(|other| &other.name).collect()
    }

    /// Every rule that a definition breaks, each as one sentence; empty: it may be applied.
    pub fn mistakes(&self) -> Vec<String> {
        let mut out = Vec::new();
        self.mistakes_of_names(&mut out);
        self.mistakes_of_numbers(&mut out);
        self.mistakes_of_hooks(&mut out);
        self.mistakes_of_layout(&mut out);
        out.extend(PublisherDefinition::mistakes_of(&self.policy.publishers));
        out.extend(self.mail.iter().flat_map(MailDefinition::mistakes));
        out
    }

    fn mistakes_of_names(&self, out: &mut Vec<String>) {
        if !is_word(self.name.as_str()) {
            out.push(format!(
                "cluster name {:?}: use 1 to 48 letters, digits, '_' or '-'",
                self.name.0
            ));
        }
        if self.servers.len() < 2 {
            out.push(format!("a cluster needs at least 2 servers, found {}", self.servers.len()));
        }
        let mut names = BTreeSet::new();
        let mut places = BTreeSet::new();
        for server in &self.servers {
            if !is_word(server.name.as_str()) {
                out.push(format!(
                    "server name {:?}: use 1 to 48 letters, digits, '_' or '-'",
                    server.name.0
                ));
            }
            if !names.insert(&server.name) {
                out.push(format!("server {} is defined twice", server.name));
            }
            if !places.insert((&server.host, server.port)) {
                out.push(format!(
                    "server {}: {}:{} is the address of another server, too",
                    server.name, server.host, server.port
                ));
            }
            if server.admin_account.as_deref() == Some("") {
                out.push(format!("server {}: admin_account is empty", server.name));
            }
            if server.host.is_empty() || server.port == 0 {
                out.push(format!("server {}: needs a host and a port above 0", server.name));
            }
            if let Some(base) = server.log_bin.as_ref().filter(|base| !base.starts_with('/')) {
                out.push(format!(
                    "server {}: log_bin {base:?} is not an absolute path",
                    server.name
                ));
            }
            if server.ssh.is_some()
                && !server.data_dir.is_empty()
                && !server.data_dir.starts_with('/')
            {
                out.push(format!(
                    "server {}: data_dir {:?} is not an absolute path; fencing uses it to find \
                     mysqld",
                    server.name, server.data_dir
                ));
            }
        }
        for host in &self.binlog_servers {
            let (name, dirs) = (&host.name, &host.log_bin);
            if !is_word(name.as_str()) || !names.insert(name) {
                out.push(format!(
                    "binlog_server {name}: needs a unique name of 1 to 48 letters, digits, '_' or \
                     '-'"
                ));
            }
            if !dirs.split(',').all(|dir| dir.starts_with('/') && dir.ends_with('/')) {
                out.push(format!(
                    "binlog_server {name}: log_bin: expected a directory such as /var/binlogs/, \
                     found {dirs:?}"
                ));
            }
        }
        if self.servers.iter().all(|server| server.promotion == PromotionRule::Never) {
            out.push(
                "every server has promotion = \"never\", so no server could be promoted".into(),
            );
        }
        out.extend(self.writer.iter().chain(&self.readers).flat_map(Vip::mistakes));
    }

    fn mistakes_of_numbers(&self, out: &mut Vec<String>) {
        let ackers = self.servers.iter().filter(|server| server.acker).count();
        if self.mode == Mode::Quorum && (self.acks == 0 || self.acks as usize >= ackers) {
            out.push(format!(
                "mode quorum with acks = {} needs at least {} servers with acker = true, found \
                 {ackers}: one is the primary, {} acknowledge",
                self.acks,
                self.acks + 1,
                self.acks
            ));
        }
        let policy = &self.policy;
        if !policy.repair && self.mode != Mode::BestEffort {
            out.push(format!("policy repair = false needs mode best_effort: mode {} must make a returning primary read-only", self.mode.as_str()));
        }
        for (is_set, key) in
            [(policy.keep_source, "keep_source = true"), (!policy.repoint, "repoint = false")]
        {
            if is_set && self.mode == Mode::Quorum {
                out.push(format!("policy {key} is not possible in mode quorum: no server may keep a replaced primary as its source"));
            }
        }
        if policy.heal && !(policy.rejoin && policy.repair) {
            out.push("policy heal = true needs rejoin = true and repair = true".into());
        }
        let ranges = [
            ("ping_interval_ms", policy.ping_interval_ms.0, 20, 10_000),
            ("connect_deadline_ms", policy.connect_deadline_ms.0, 50, 60_000),
            ("refusals", u64::from(policy.refusals), 1, 100),
            ("doubt_interval_ms", policy.doubt_interval_ms.0, 5, 1000),
            ("silence_ms", policy.silence_ms.0, 500, 600_000),
            ("ballot_age_ms", policy.ballot_age_ms.0, 50, 10_000),
            ("stall_ms", policy.stall_ms.0, 50, 10_000),
            ("watch_interval_ms", policy.watch_interval_ms.0, 50, 60_000),
            ("heartbeat_ms", policy.heartbeat_ms.0, 50, 60_000),
            ("last_failover_minutes", policy.last_failover_minutes, 0, 525_600),
            ("candidate_lag_seconds", policy.candidate_lag_seconds, 0, 86_400),
            ("candidate_lag_bytes", policy.candidate_lag_bytes, 0, 1 << 40),
            ("step_deadline_ms", policy.step_deadline_ms.0, 500, 3_600_000),
            ("fence_patience_ms", policy.fence_patience_ms.0, 0, 60_000),
            ("progress_budget_ms", policy.progress_budget_ms.0, 1000, 3_600_000),
            ("retry_pause_ms", policy.retry_pause_ms.0, 100, 3_600_000),
            ("dead_acker_ms", policy.dead_acker_ms.0, 1000, 86_400_000),
            ("stalled_primary_ms", policy.stalled_primary_ms.0, 2000, 86_400_000),
            ("last_acker_ms", policy.last_acker_ms.0, 1000, 86_400_000),
        ];
        for (name, found, least, most) in ranges {
            if !(least..=most).contains(&found) {
                out.push(format!("policy {name} = {found}: expected {least} to {most}"));
            }
        }
    }
}

impl ClusterDefinition {
    fn mistakes_of_layout(&self, out: &mut Vec<String>) {
        let layout = &self.policy.layout;
        out.extend(layout.mistakes(|name| self.server(name).is_some()));
        for ServerDefinition { name, acker, .. } in &self.servers {
            if *acker && self.mode == Mode::Quorum && layout.sources.contains_key(name) {
                out.push(format!(
                    "server {name}: a server with a source cannot acknowledge the primary's commits; \
                     set acker = false"
                ));
            }
            if self.policy.stay_in_zone && !layout.zones.contains_key(name) {
                out.push(format!(
                    "server {name}: policy stay_in_zone needs a zone for each server"
                ));
            }
        }
    }

    fn mistakes_of_hooks(&self, out: &mut Vec<String>) {
        let budget = self.policy.progress_budget_ms;
        let mut names = BTreeSet::new();
        for hook in &self.hooks {
            let name = &hook.name;
            let plain = |c: char| c.is_ascii_alphanumeric() || matches!(c, '_' | '-' | '.');
            let is_short = (1..=HookDefinition::NAME).contains(&name.len());
            if name.starts_with('.') || !is_short || !name.chars().all(plain) {
                out.push(format!(
                    "hook {name:?}: expected a file name of 1 to 80 letters, digits, '_', '-' or \
                     '.'"
                ));
            }
            if !names.insert(name) {
                out.push(format!("hook {name} is defined twice"));
            }
            match &hook.mha {
                None if hook.on.is_empty() => {
                    out.push(format!(
                        "hook {name}: on lists no event, so the hook is never called"
                    ));
                }
                Some(_) if !hook.on.is_empty() => out.push(format!(
                    "hook {name}: set either on or mha, not both; an MHA script is called when \
                     MHA would call it"
                )),
                Some(mha) if mha.is_trusted && mha.script != MhaScript::Shutdown => {
                    let found = mha.script.as_str();
                    out.push(format!(
                        "hook {name}: trusted applies only to mha = \"shutdown\", found {found:?}"
                    ));
                }
                None | Some(_) => {}
            }
            if !(100..=600_000).contains(&hook.deadline_ms.0) {
                let found = hook.deadline_ms.0;
                out.push(format!("hook {name}: deadline_ms = {found}: expected 100 to 600000"));
            }
            let is_early = |event| [false, true].iter().any(|it| hook.is_called(event, *it));
            let is_awaited =
                hook.required && (is_early(HookEvent::Opened) || is_early(HookEvent::Closing));
            if is_awaited && hook.deadline_ms >= budget {
                out.push(format!(
                    "hook {name}: a required hook on opened or closing needs a deadline_ms below \
                     policy progress_budget_ms = {}, or every failover or switchover is undone \
                     while the hook runs",
                    budget.0
                ));
            }
        }
    }
}

/// Names end up in lock names, file names and tokens: a small alphabet.
fn is_word(text: &str) -> bool {
    let plain = |c: char| c.is_ascii_alphanumeric() || matches!(c, '_' | '-');
    (1..=48).contains(&text.len()) && text.chars().all(plain)
}
