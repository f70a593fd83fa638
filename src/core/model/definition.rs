//! What operators define: a database cluster, its servers, rules and thresholds. Replicated, so it
//! names accounts and never holds a secret.

mod change;
mod format;
mod key;
mod mistakes;
mod mode;
mod policy;
mod role;

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

pub use self::change::KeyChange;
pub(crate) use self::change::Tree;
pub use self::key::{KeyKind, PolicyKey};
pub use self::mode::Mode;
pub use self::policy::{
    DeadAckerPolicy, ErrantPolicy, LastAckerPolicy, PingType, Policy, PromotedPolicy,
    RestartPolicy, StallPolicy,
};
use super::{
    Agent, ClusterName, Destination, HookDefinition, MailDefinition, PublisherDefinition,
    ServerName,
};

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
            promotion: PromotionRule::Never,
            acker: false,
            ssh: Some(self.ssh.clone()),
            log_bin: Some(self.log_bin.clone()),
            ..ServerDefinition::at(self.name.clone(), &self.ssh.host, 0)
        }
    }
}

impl ServerDefinition {
    /// A server of which only the name and the address are known.
    pub fn at(name: ServerName, host: &str, port: u16) -> Self {
        Self {
            name,
            host: host.into(),
            port,
            rack: String::new(),
            promotion: PromotionRule::Allow,
            acker: true,
            replication_account: String::new(),
            admin_account: None,
            ssh: None,
            data_dir: String::new(),
            log_bin: None,
            service: None,
            script_host: None,
            pid_file: None,
            may_lag: false,
            may_be_left_behind: false,
        }
    }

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
    /// The OCF agent that brings the address to a host; `None`: ARP or neighbour discovery does.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub agent: Option<Box<Agent>>,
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
    /// The accounts with which the other servers would replicate from this one; none if it is never promoted.
    pub fn accounts_to_follow(
        &self,
        server: &ServerDefinition,
    ) -> std::collections::BTreeSet<&str> {
        let others = self
            .servers
            .iter()
            .filter(|it| it.name != server.name && server.promotion != PromotionRule::Never);
        others.map(|it| it.replication_account.as_str()).collect()
    }

    /// This configuration without a server.
    pub(crate) fn without(&self, server: &ServerName) -> Self {
        let mut rest = self.clone();
        rest.servers.retain(|it| it.name != *server);
        rest.policy.layout.sources.remove(server);
        rest.policy.layout.zones.remove(server);
        rest.policy.fence_agents.remove(server);
        rest
    }

    /// Whether two different servers have the same SSH host.
    pub(crate) fn share_a_host(&self, one: &ServerName, other: &ServerName) -> bool {
        let host = |name| self.server(name)?.ssh.as_ref().map(|ssh| (&ssh.host, ssh.port));
        one != other && host(one).is_some() && host(one) == host(other)
    }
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

    /// Whether [`Policy::filters_may_differ`] is in force.
    pub fn lets_filters_differ(&self) -> bool {
        self.policy.filters_may_differ && !self.mode.keeps_every_write()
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
        let all = self.policy.publishers.iter().flat_map(PublisherDefinition::destinations);
        all.map(|destination| destination.among(self.servers.iter().map(|server| &server.name)))
    }

    /// The server of that name.
    pub fn server(&self, name: &ServerName) -> Option<&ServerDefinition> {
        self.servers.iter().find(|server| server.name == *name)
    }

    /// The names of all that managers log in to over SSH.
    pub fn hosts(&self) -> impl Iterator<Item = &ServerName> {
        self.log_holders().map(role::LogHolder::name)
    }

    /// The host of that name that keeps a copy of the binary log.
    pub fn binlog_server(&self, name: &ServerName) -> Option<&BinlogServer> {
        self.binlog_servers.iter().find(|host| host.name == *name)
    }

    /// A script whose word proves that the old primary's host has no power.
    pub fn has_power_switch(&self) -> bool {
        self.hooks.iter().any(HookDefinition::is_power_switch)
    }

    /// The agent that powers off this server's host in a failover. `quorum` mode needs no fence, and calls no agent.
    pub fn fence_agent(&self, server: &ServerName) -> Option<&Agent> {
        self.policy.fence_agents.get(server).filter(|_| !self.mode.counts_acks())
    }

    /// The server at that address, as replicas name their source.
    pub fn server_at(&self, host: &str, port: u16) -> Option<&ServerDefinition> {
        self.servers.iter().find(|server| server.host == host && server.port == port)
    }

    /// With `acks = 1`, the primary and two replicas allow commits without one replica. A failover needs each further acker too.
    pub const ENOUGH_ACKERS: usize = 3;

    /// Whether so many ackers would only make a failover less likely to succeed.
    pub fn are_too_many_ackers(&self, count: usize) -> bool {
        self.mode.counts_acks() && self.acks == 1 && count > Self::ENOUGH_ACKERS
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
}
