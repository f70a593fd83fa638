//! The messages between `conclave proxy` and the managers. The managers store none of them.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use serde::{Deserialize, Serialize};

use super::{Epoch, Listed, Micros, Millis, Mono, ServerKeys, ServerName};

/// The clients that hold a lock on each server, or have just lost one there. A client is a hash of its host and its account.
pub type ClientLocks = BTreeMap<ServerName, BTreeSet<u32>>;

/// A dry run's request that a proxy try its sessions' logins on the candidate.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LoginTrial {
    pub id: u64,
    pub server: Listed,
    /// The connections that the other proxies and the replicas will need there.
    pub other_connections: u64,
}

/// A proxy's state, as it reports it to every manager.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ProxyReport {
    pub name: String,
    /// The version of its program.
    pub version: String,
    /// The primary that it knows.
    pub primary: Option<ServerName>,
    /// The sessions on its writer port and on its reader port.
    pub writers: u64,
    pub readers: u64,
    /// The writers with an open transaction.
    pub transactions: u64,
    /// The writers that a switchover would close, by the state that keeps them on their server.
    pub unmovable: BTreeMap<String, u64>,
    /// The first few of those writers, each with its id, its account, its address and its reason.
    pub unmovable_sessions: Vec<String>,
    /// The further writers that a switchover closes if it finds state in them that cannot be copied.
    pub uncertain: u64,
    pub locks: ClientLocks,
    /// The last [`LoginTrial`] that the counts include. `None`: its version tries no logins.
    pub tried: Option<u64>,
    /// The switchover for which all its movable writers wait between two transactions.
    pub holds: Option<Epoch>,
    /// The last switchover for which its idle writers have left the primary. `None`: its version does not prepare.
    pub prepared: Option<Epoch>,
    /// The first few accounts, each with a driver, whose logins may work only while their password is cached.
    pub cached_logins: Vec<String>,
    /// The servers that have just shown it an unknown TLS key.
    pub unknown_keys: Vec<ServerName>,
    /// The manager must not list the sender, or wait for it: it is a proxy that has stopped, or a beacon.
    pub has_stopped: bool,
}

/// The newest report of each proxy of one cluster, and its time.
#[derive(Clone, Debug, Default)]
pub struct Proxies {
    reports: Arc<BTreeMap<String, (Mono, ProxyReport)>>,
    /// The start of the last dry run, and its candidate.
    trial: Option<(Mono, Listed)>,
}

impl Proxies {
    /// A proxy reports twice a second. A switchover does not wait for one that has been silent for this long.
    const SILENT: Micros = Micros(3_000_000);
    /// Status lists a silent proxy for this long.
    const LISTED: Micros = Micros(600_000_000);
    /// A dry run waits for the proxies' logins for this long.
    const TRIAL: Micros = Micros(3_000_000);
    /// The most proxies of one cluster.
    pub const MOST: usize = 2048;

    /// `false`: the cluster has too many proxies, and the report is ignored.
    pub fn note(&mut self, report: ProxyReport, now: Mono) -> bool {
        let all = Arc::make_mut(&mut self.reports);
        if report.has_stopped {
            all.remove(&report.name);
            return true;
        }
        if !all.contains_key(&report.name) {
            let kept = if all.len() < Self::MOST { Self::LISTED } else { Self::SILENT };
            all.retain(|_, (at, _)| now.since(*at) < kept);
            if all.len() >= Self::MOST {
                return false;
            }
        }
        all.insert(report.name.clone(), (now, report));
        true
    }

    /// The proxies that status lists, each with the length of its silence if it is silent.
    pub fn listed(&self, now: Mono) -> impl Iterator<Item = (&ProxyReport, Option<Micros>)> {
        let aged = self.reports.values().map(move |(at, report)| (report, now.since(*at)));
        aged.filter(|(_, age)| *age < Self::LISTED)
            .map(|(report, age)| (report, (age >= Self::SILENT).then_some(age)))
    }

    /// Whether a proxy is still taking its idle sessions off the primary for this switchover.
    pub(crate) fn are_preparing(&self, epoch: Epoch, now: Mono) -> bool {
        self.live(now).any(|it| it.prepared.is_some_and(|last| last != epoch))
    }

    /// Asks each proxy to try its sessions' logins on this server.
    pub fn begin_trial(&mut self, server: Listed, now: Mono) {
        self.trial = Some((now, server));
    }

    fn running_trial(&self, now: Mono) -> Option<&(Mono, Listed)> {
        self.trial.as_ref().filter(|(began, _)| now.since(*began) < Self::TRIAL)
    }

    /// The request for this proxy, in a cluster with so many replicas.
    pub fn trial_for(&self, proxy: &str, replicas: u64, now: Mono) -> Option<LoginTrial> {
        let (began, server) = self.running_trial(now)?;
        let others: u64 = self.live(now).filter(|it| it.name != proxy).map(|it| it.writers).sum();
        Some(LoginTrial {
            id: began.0,
            server: server.clone(),
            other_connections: others + replicas,
        })
    }

    /// Whether a dry run must wait for a proxy's logins.
    pub fn are_trying(&self, now: Mono) -> bool {
        self.running_trial(now).is_some_and(|(began, _)| {
            self.live(now).any(|it| it.tried.is_some_and(|last| last != began.0))
        })
    }

    /// The locks that all other proxies report.
    pub fn locks_beside(&self, proxy: &str, now: Mono) -> ClientLocks {
        let mut all = ClientLocks::new();
        let others = self.live(now).filter(|it| !it.locks.is_empty() && it.name != proxy);
        for (server, clients) in others.flat_map(|it| &it.locks) {
            all.entry(server.clone()).or_default().extend(clients);
        }
        all
    }

    /// The proxies for which a switchover waits.
    pub fn live(&self, now: Mono) -> impl Iterator<Item = &ProxyReport> {
        self.listed(now).filter_map(|(report, silence)| silence.is_none().then_some(report))
    }
}

/// Orders the routings of all managers. It rises with the replicated state.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct RoutingVersion {
    pub epoch: Epoch,
    /// The progress of that epoch's attempt.
    pub phase: u8,
    pub configuration: u64,
}

/// Whether the primary takes a proxy's commands.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Writes {
    Open,
    /// Running transactions may end, and other commands wait.
    Held,
    /// The primary is lost, or must get no command.
    Closed,
}

/// The servers to which one manager sends a proxy's clients.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Routing {
    pub version: RoutingVersion,
    pub primary: Option<Listed>,
    pub writes: Writes,
    /// The server that is about to take writes.
    pub next: Option<Listed>,
    /// The healthy replicas.
    pub readers: Vec<Listed>,
    /// The servers that do not answer this manager.
    pub lost: Vec<ServerName>,
    /// The last failover that may have lost acknowledged writes.
    #[serde(default)]
    pub last_loss: Option<Epoch>,
    /// The policy's `proxy_hold_ms`.
    #[serde(default)]
    pub hold_ms: u64,
    /// A switchover is about to ask for a hold.
    #[serde(default)]
    pub prepares: bool,
}

/// The modes of MySQL's `--ssl-mode`, the weakest first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ServerTls {
    Disabled,
    Preferred,
    Required,
    VerifyCa,
    VerifyIdentity,
}

/// The ackers of the primary.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct AckerPorts {
    /// The number of acknowledgements that a commit needs.
    pub needed: u32,
    pub servers: Vec<Listed>,
    /// Each has its port for the managers.
    pub witnesses: Vec<Listed>,
}

/// A manager's answer to a proxy.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ProxyAnswer {
    pub routing: Routing,
    /// When a majority last confirmed the manager's state, counted from the arrival of the proxy's call.
    pub confirmed_us: Option<i64>,
    /// The proxy stops this long after the last confirmation; `None`: it keeps its route.
    pub cut_off_ms: Option<Millis>,
    /// A replaced primary can acknowledge nothing, and the operator has set no `cut_off`. A proxy then ignores `cut_off_ms`.
    #[serde(default)]
    pub keeps_route: bool,
    /// A proxy that keeps its route ends it once it reaches too few of these.
    #[serde(default)]
    pub ackers: AckerPorts,
    pub ssl_mode: ServerTls,
    /// The certificates of the servers' authorities, in PEM form.
    pub ssl_ca: String,
    /// The keys that the servers must show, unless an authority verifies them.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub tls_keys: ServerKeys,
    /// All servers of the cluster.
    #[serde(default)]
    pub servers: Vec<Listed>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub trial: Option<LoginTrial>,
    /// The locks that the other proxies report.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub foreign_locks: ClientLocks,
}

/// The names of the user variables on one server.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum UserVariables {
    /// All names, by connection id.
    OfConnections(BTreeMap<u32, Vec<String>>),
    /// Without the performance schema: every name that a stored program has in its text.
    OfPrograms(Vec<String>),
    Unknown,
}
