//! The documents that managers answer with: JSON over gRPC and HTTP. Each carries
//! `format`; fields are added, never changed, within one format. Times are lengths of time in
//! microseconds (`_us`) or seconds (`_s`) unless they say otherwise.

mod access;
mod action;
mod change;
mod headline;
pub(crate) mod job;
mod proxy;
mod publisher;
mod report;
mod risk;
mod routine;
pub use routine::RoutineDocument;
pub(crate) mod verify;
mod witness;

pub use self::access::{AccessDocument, AuditDocument, AuditLine, RevokedLine, TokenLine};
pub use self::action::ActionDocument;
pub use self::change::ChangeDocument;
pub use self::proxy::ProxyDocument;
pub use self::publisher::PublisherDocument;
pub use self::report::{
    ElectionDocument, HistoryDocument, MailDocument, Moment, ReportDocument, WriteBlockDocument,
};
pub use self::risk::{CheckFinding, RiskDocument};
pub use self::verify::{LastPassDocument, PassDocument};
pub use self::witness::WitnessDocument;
use conclave_core::model::GtidSet;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Version of all documents in this file, and of the requests that ask for them.
pub const FORMAT: u32 = 1;

/// The settings and accounts that a cluster's servers lack for `quorum` mode. The output of `conclave cluster harden`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct HardenDocument {
    /// The version of the document format. Within one version, fields are added but never changed.
    pub format: u32,
    /// The cluster.
    pub cluster: String,
    /// The cluster's mode. Servers are checked only in `quorum` mode.
    pub mode: String,
    /// The number of unmet requirements.
    pub missing: usize,
    /// The number of unmet requirements that `--apply` fixes.
    pub applicable: usize,
    /// Every server.
    pub servers: Vec<HardenServer>,
    /// The steps that this request planned.
    pub planned: Vec<String>,
    /// Lines to keep in every server's configuration file. Each entry of `servers` has that server's own lines.
    pub my_cnf: Vec<String>,
    /// Lines to keep in every server's service unit.
    pub unit: Vec<String>,
}

impl HardenDocument {
    /// The servers whose requirements are unknown: they are unreachable, or a new leader has not probed them yet.
    pub fn unreached(&self) -> impl Iterator<Item = &str> {
        self.servers.iter().filter(|server| !server.is_reached).map(|server| server.name.as_str())
    }

    /// Whether every server was probed and meets all requirements.
    pub fn is_all_there(&self) -> bool {
        self.missing == 0 && self.unreached().next().is_none()
    }
}

/// One server's requirements for `quorum` mode.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct HardenServer {
    /// Its name.
    pub name: String,
    /// Whether the server is the primary.
    pub is_primary: bool,
    /// Whether the server was reached. If not, its unmet requirements are unknown.
    pub is_reached: bool,
    /// The unmet requirements.
    pub missing: Vec<NeedDocument>,
    /// The last requested step, if it has not met its goal.
    pub step: Option<StepDocument>,
    /// Whether that step is still under way.
    pub is_under_way: bool,
    /// All lines to keep in the server's configuration file.
    #[serde(default)]
    pub my_cnf: Vec<String>,
    /// All lines to keep in the server's service unit.
    #[serde(default)]
    pub unit: Vec<String>,
}

/// An unmet requirement.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct NeedDocument {
    /// The requirement.
    pub what: String,
    /// Whether the requirement is known to be unmet. If false, it could not be checked.
    pub is_certain: bool,
    /// The statements that fix it, one per line. A line that begins with `--` is a comment for the operator.
    pub lines: Vec<String>,
    /// Whether `--apply` fixes it.
    pub is_applicable: bool,
    /// `conclave cluster harden --apply` meets it with a file on the host. The call ClusterHarden alone does not.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_on_host: bool,
}

/// A health level for monitoring.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "snake_case")]
pub enum Health {
    /// No problem was found.
    Ok,
    /// An operator should check soon.
    Warning,
    /// An operator should check now.
    Critical,
    /// No manager could be asked.
    Unknown,
}

impl Health {
    /// Exit code of `conclave status`.
    pub fn exit_code(self) -> u8 {
        match self {
            Health::Ok => 0,
            Health::Warning => 1,
            Health::Critical => 2,
            Health::Unknown => 3,
        }
    }
}

/// The state of the managers and their clusters, with a forecast for each fault. The output of `conclave status`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct StatusDocument {
    /// The version of the document format. Within one version, fields are added but never changed.
    pub format: u32,
    /// The worst health in this document.
    pub health: Health,
    /// The exit code of `conclave status`: 0 for ok, 1 for warning, 2 for critical, 3 for unknown.
    pub exit_code: u8,
    /// The id of the manager that made this document.
    pub seen_by: u64,
    /// Whether the leader answered. Only then are votes, open attempts and forecasts complete.
    pub is_complete: bool,
    /// A notice to read first, such as why the document is incomplete; empty: none.
    pub notice: String,
    /// The answering manager's clock, in milliseconds since 1970; for display only.
    pub wall_ms: u64,
    /// The managers.
    pub group: GroupDocument,
    /// The clusters, or the one asked for.
    pub clusters: Vec<ClusterDocument>,
}

impl StatusDocument {
    /// Why no leader with a majority stands behind this document.
    pub fn lack_of_majority(&self) -> Option<&str> {
        let cause = self.group.headline.as_ref().map(|it| it.cause.as_str());
        (!self.is_complete).then_some(self.notice.as_str()).or(cause)
    }
}

/// The group of managers.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct GroupDocument {
    /// Its id; empty: this manager is in no group yet.
    pub id: String,
    /// The group's health.
    pub health: Health,
    /// The group's problems, one sentence each.
    pub warnings: Vec<String>,
    /// The cause and the remedy if the answering manager has no majority. The cause is also among `warnings`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub headline: Option<Headline>,
    /// The leader, if one is known.
    pub leader: Option<u64>,
    /// The Raft term.
    pub term: u64,
    /// The number of voters that make a majority.
    pub quorum: usize,
    /// The index of the last entry in the answering manager's Raft log.
    pub last_log: Option<u64>,
    /// The index of the last entry that the answering manager knows to be committed.
    pub committed: Option<u64>,
    /// The index of the last entry that the answering manager has applied.
    pub applied: Option<u64>,
    /// Its members, by id.
    pub managers: Vec<ManagerDocument>,
}

/// One manager.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct ManagerDocument {
    /// Its id.
    pub id: u64,
    /// Its rack.
    pub rack: String,
    /// The manager's address, as `host:port`.
    pub address: String,
    /// `leader`, `follower`, `candidate`, `learner`, `stopped`, `silent` (it does not answer the leader) or `unknown`
    /// (only the leader could tell).
    pub role: String,
    /// Whether the manager is a Raft voter.
    pub is_voter: bool,
    /// The index of the last entry known to be in its Raft log.
    pub last_log: Option<u64>,
    /// Microseconds since it last answered the leader; missing: it has not answered, this is unknown, or it is the
    /// leader.
    pub heard_us: Option<u64>,
    /// The URL of its web page; missing: it serves none to other hosts, or this is not known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub page_url: Option<String>,
    /// When its certificate or the authority expires, in seconds since 1970; missing: not known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub certificate_expires_s: Option<u64>,
    /// The factor by which it stretches the pauses between routine probes; missing: it does not, or this is unknown.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub probe_stretch: Option<f64>,
    /// Microseconds by which its routine probes are late although they are stretched; missing: it keeps up.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub probe_delay_us: Option<u64>,
    /// Microseconds that its disk takes to flush the Raft log; missing: less than 50 ms, or this is unknown.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub slow_flush_us: Option<u64>,
}

/// A reason, with its code and its remedy.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct ReasonDocument {
    /// Stable code; `conclave explain CODE` tells more.
    pub code: String,
    /// One sentence.
    pub sentence: String,
    /// What the operator should do; empty: wait.
    pub remedy: String,
    /// The actions in that remedy, in its order.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub actions: Vec<ActionDocument>,
    /// The server that the reason is about; missing: none, or more than one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub server: Option<String>,
    /// The finding at the end of the sentence, for findings that cause both a problem and a refusal.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub finding: Option<String>,
}

/// A problem of a cluster.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct ProblemDocument {
    /// Whether the problem needs an operator or a failover now.
    pub is_critical: bool,
    /// The cause in the cluster's `headline` explains it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_consequence: bool,
    /// The problem's code, description and remedy.
    #[serde(flatten)]
    pub reason: ReasonDocument,
}

/// The expected result if a given fault happened now.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct ForecastDocument {
    /// The fault, as a clause that follows "if".
    pub fault: String,
    /// The fault as a code: `process`, `process_and_leader` or `host`.
    #[serde(default)]
    pub code: String,
    /// The server that would be promoted; missing: none.
    pub to: Option<String>,
    /// The estimated wait of the first commit, for that server's applier and its ackers' receivers; missing: less than 100 ms.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub catch_up_ms: Option<u64>,
    /// The reasons against a failover; empty: the failover would run.
    pub refusals: Vec<ReasonDocument>,
    /// The publishers that do not work now, and would not get the new primary.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub failing_publishers: Vec<String>,
    /// The acknowledged writes that the mode or the candidate's filters do not protect, as words that follow "could lose".
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub possible_loss: Option<String>,
    /// Whether the refusals or the loss last only until a fresh probe, a fresh vote or a first audit ends.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub awaits_probes: bool,
    /// Whether that server is applying one long transaction or DDL statement, whose rest `catch_up_ms` cannot count.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_catch_up_open: bool,
    /// The leader did not answer, so a failover is neither promised nor ruled out.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_unknown: bool,
}

pub use headline::{Headline, ProtectionDocument, Situation, WayBackDocument};

/// One database cluster.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct ClusterDocument {
    /// Its name.
    pub name: String,
    /// The cluster's health, which is that of its worst finding.
    pub health: Health,
    /// The cause that an operator must know first; absent if there is none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub headline: Option<Headline>,
    /// How far the cluster is protected against the failure of its primary.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub protection: Option<ProtectionDocument>,
    /// Whether the policy has `heal = true`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub heals: bool,
    /// The forecast of the primary's way back after a crash; missing: no primary answers, or a failover runs.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub way_back: Option<WayBackDocument>,
    /// When the failover began that has promoted the present primary, in milliseconds since 1970; missing: no failover has.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub failed_over_wall_ms: Option<u64>,
    /// For how many seconds the primary has not answered the leader; missing: it is not down.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub primary_down_s: Option<u64>,
    /// The servers whose first audit by the leader has not ended.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub awaited_audits: Vec<String>,
    /// `quorum`, `fenced` or `best_effort`.
    pub mode: String,
    /// A counter that rises with each failover or switchover attempt.
    pub epoch: u64,
    /// The version of the cluster's configuration.
    pub version: u64,
    /// The current primary.
    pub primary: Option<String>,
    /// The number of replicas and witnesses whose acknowledgement a commit waits for; 0: replication is asynchronous.
    pub acks: u32,
    /// Whether the policy allows automatic failover.
    pub automatic: bool,
    /// The operator who paused the cluster, and the reason; missing: not paused.
    pub paused: Option<String>,
    /// The reason for the pause; missing: not paused.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pause_reason: Option<String>,
    /// The servers in the order of the replication tree: each source comes before its replicas.
    pub servers: Vec<ServerDocument>,
    /// The cluster's binlog witnesses, and those that are being removed.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub witnesses: Vec<WitnessDocument>,
    /// The cluster's VIPs.
    pub vips: Vec<VipDocument>,
    /// The destinations of the cluster's publishers.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub publishers: Vec<PublisherDocument>,
    /// The processes of `conclave proxy` that follow the cluster.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub proxies: Vec<ProxyDocument>,
    /// The managers' newest health votes on the primary; empty: no vote was requested.
    pub ballots: Vec<BallotDocument>,
    /// The cluster's current problems.
    pub problems: Vec<ProblemDocument>,
    /// The premises of the mode's guarantees that are false or could not be checked. Each is also among the problems
    /// while its server answers.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub risks: Vec<RiskDocument>,
    /// The findings of all checks on the servers. `problems`, `risks` and `notes` have the same facts as sentences.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub findings: Vec<CheckFinding>,
    /// The guarantees that hold in spite of `risks`: `no_lost_write` and `one_primary`. Missing if there is no risk:
    /// the mode's guarantees then hold.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub guarantees_left: Option<Vec<String>>,
    /// The limits of the managers' knowledge. They do not change `health`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub notes: Vec<ReasonDocument>,
    /// The running routine, or the last one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub routine: Option<RoutineDocument>,
    /// The running pass of `conclave verify`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub verify: Option<PassDocument>,
    /// The failover or switchover in progress.
    pub attempt: Option<AttemptDocument>,
    /// The last finished failover or switchover.
    pub last_attempt: Option<LastAttemptDocument>,
    /// Seconds left of the last-failover interval; 0: over.
    pub interval_left_s: u64,
    /// The managers end that interval once every server replicates again.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub ends_interval_when_healed: bool,
    /// Whether the report of the failover at `failed_over_wall_ms` rules the loss of an acknowledged write out.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub is_loss_ruled_out: Option<bool>,
    /// The `loss_form` of that report.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub loss_form: Option<String>,
    /// The repair tasks: steps outside a failover or switchover.
    #[serde(rename = "chores")]
    pub repairs: Vec<StepDocument>,
    /// The expected result of each kind of fault, if it happened now. While the primary is down, each describes the present failover.
    pub forecasts: Vec<ForecastDocument>,
}

/// A person's hold on a replica's applier.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct HoldDocument {
    /// The `UNTIL` clause without its GTIDs, which no server shows; missing: a plain stop.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub until: Option<String>,
}

/// One database server.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct ServerDocument {
    /// Its name.
    pub name: String,
    /// `host:port`.
    pub address: String,
    /// Its rack.
    pub rack: String,
    /// The depth in the replication tree; 0: the server has no source in the cluster.
    pub depth: usize,
    /// The name of the server's source, or its address if it is outside the cluster; missing: no source.
    pub source: Option<String>,
    /// `primary`, `replica`, `draining`, `drained`, `former`, `quarantined`, `alone` or `unknown`.
    pub role: String,
    /// Whether a recent probe of the server succeeded.
    pub is_reached: bool,
    /// Microseconds since the newest probe began; missing: never probed.
    pub look_age_us: Option<u64>,
    /// One short phrase: `writable`, `read-only`, `replicates`, `unreachable: ...`.
    pub state: String,
    /// The state without the texts of errors; missing: the state has none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub state_short: Option<String>,
    /// `@@server_uuid`.
    pub uuid: Option<String>,
    /// `@@version`.
    pub server_version: Option<String>,
    /// The release in `@@version`, such as `8.0.36` or `10.11.6-MariaDB`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub release: Option<String>,
    /// Its zone; missing: it has none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub zone: Option<String>,
    /// Its `promotion`: `prefer`, `avoid` or `never`; missing: `allow`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<String>")]
    pub promotion: Option<conclave_core::model::PromotionRule>,
    /// An operator's drain; missing: there is none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub drain: Option<DrainDocument>,
    /// The column TRANSACTIONS of `conclave status`. Replicas with the same transactions have the same text.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub position: Option<String>,
    /// Whether applications can write to the server.
    pub is_writable: Option<bool>,
    /// `@@read_only`.
    pub read_only: Option<bool>,
    /// `@@super_read_only`.
    pub super_read_only: Option<bool>,
    /// The greatest `Seconds_Behind_Source` of the server and its relays; missing: not known, as behind a relay that has stopped.
    pub lag_s: Option<u64>,
    /// `SOURCE_DELAY`, in seconds; missing: the server is no delayed replica.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub delay_s: Option<u64>,
    /// A person has stopped the applier, or has limited it with `UNTIL`. The managers do not start it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub hold: Option<HoldDocument>,
    /// When a drill last verified this server as the primary, in milliseconds since 1970.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub proved_wall_ms: Option<u64>,
    /// Whether the configuration makes the server a semi-sync acker.
    pub is_acker: bool,
    /// `source`, `replica`, `off` or `absent`; missing: not known.
    pub semi_sync: Option<String>,
    /// Sessions that wait for acknowledgements.
    pub waiting_sessions: Option<u32>,
    /// `gtid_executed`.
    pub executed: Option<String>,
    /// `gtid_executed`, shortened to fit on a line.
    pub executed_short: Option<String>,
    /// The primary's transactions that the server has not received; empty set: none.
    pub missing: Option<GtidDocument>,
    /// The server's transactions that the primary lacks.
    pub errant: Option<GtidDocument>,
    /// For a quarantined server: which errant transactions may have been acknowledged.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub extra: Option<ExtraDocument>,
    /// Why the server may lack rows although it has their GTIDs: `half_statement`, `unflushed`, `half_rebuilt`, `filtered`,
    /// `inexact_applier`, `history_replaced`, `unlogged`, `other_rows`, `crashed`, `skipped`, `errant_rows`, `blackhole`,
    /// `left_behind`, `withheld` and `relayed`. A clean pass of `conclave verify` clears them, and so does `conclave server accept`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub missing_rows: Vec<String>,
    /// Its last pass of `conclave verify` over all schemas; missing: it has had none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_pass: Option<LastPassDocument>,
    /// Whether the server still receives from the primary, as the answering manager judges; missing: not judged.
    pub hearing: Option<String>,
}

/// An operator's drain of a server.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct DrainDocument {
    /// The operator.
    pub by: String,
    /// The reason; empty: none was given.
    pub reason: String,
    /// The end of the drain, in milliseconds since 1970; missing: an operator ends it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ends_wall_ms: Option<u64>,
}

impl DrainDocument {
    /// The words that follow "drained by".
    pub fn words(&self) -> String {
        let reason =
            if self.reason.is_empty() { String::new() } else { format!(" ({})", self.reason) };
        let end = self.ends_wall_ms.map(|it| format!(" until {}", crate::clock::utc(it)));
        format!("{}{reason}{}", self.by, end.unwrap_or_default())
    }
}

/// The errant transactions of a quarantined server.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct ExtraDocument {
    /// The server.
    pub server: String,
    /// All its errant transactions.
    pub gtids: GtidDocument,
    /// Whether the server's logs were read. If false, it is not yet known which transactions may have been
    /// acknowledged.
    pub is_examined: bool,
    /// The transactions that were provably never acknowledged: no client received OK.
    pub proved: GtidDocument,
    /// The other transactions, for which a client may have received OK.
    pub doubts: Vec<DoubtDocument>,
    /// The saved copy of the transactions; missing: not saved yet.
    pub saved: Option<SavedDocument>,
}

/// A copy of a server's errant transactions.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct SavedDocument {
    /// Directory on the server's own host, or on the host of `manager`.
    pub path: String,
    /// The ID of the manager that has the directory, if the server has no `ssh` login.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub manager: Option<u64>,
    /// SHA-256 of its `SHA256SUMS`.
    pub sha256: String,
}

/// Transactions that may have been acknowledged.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct DoubtDocument {
    /// The transactions.
    #[serde(flatten)]
    pub gtids: GtidDocument,
    /// Why an acknowledgement cannot be ruled out, in one sentence.
    pub why: String,
}

/// The plan for returning a server to its cluster. The output of `conclave rejoin`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct RejoinDocument {
    /// The version of the document format. Within one version, fields are added but never changed.
    pub format: u32,
    /// The cluster.
    pub cluster: String,
    /// The server.
    pub server: String,
    /// The reasons against the rejoin, one sentence each; empty: it would run, or has been accepted.
    pub refusals: Vec<String>,
    /// A routine would replace the server's data by a copy.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub rebuilds: bool,
    /// The transactions that would be discarded; missing: none.
    pub extra: Option<ExtraDocument>,
    /// The rows and objects that the copy would remove, as `conclave verify` has last found them; and all old data, if the host cannot keep it.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub removes: Vec<String>,
    /// The steps, each as a sentence.
    pub steps: Vec<String>,
}

/// A set of transactions.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct GtidDocument {
    /// The number of transactions.
    pub count: u64,
    /// Whether `count` is only an upper bound. MariaDB's sequence numbers do not show how many transactions exist.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub at_most: bool,
    /// The set, as text.
    pub set: String,
}

impl GtidDocument {
    /// The size of the set, as text.
    pub fn counted(&self) -> String {
        if let Some(bytes) = self.bytes() {
            return bytes;
        }
        format!("{}{}", if self.at_most { "at most " } else { "" }, self.count)
    }
}

impl GtidDocument {
    /// The size of the set, with its unit.
    pub fn amount(&self) -> String {
        self.bytes().unwrap_or_else(|| format!("{} transaction(s)", self.counted()))
    }

    /// The size in bytes, for a binlog range without GTIDs.
    fn bytes(&self) -> Option<String> {
        let set: GtidSet = self.set.parse().ok()?;
        set.is_of_places().then(|| set.counted())
    }
}

/// One virtual IP address (VIP).
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct VipDocument {
    /// The address.
    pub address: String,
    /// `writer` or `reader`.
    pub role: String,
    /// The server that answers at the address; missing: none is known.
    pub at: Option<String>,
    /// Why no server is known to answer; empty if one is.
    pub why: String,
}

/// One manager's health vote on the primary.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct BallotDocument {
    /// The manager.
    pub manager: u64,
    /// `up`, `down`, `unknown` or `silent`. A silent manager gave no vote, which counts against a failover.
    pub answer: String,
    /// Microseconds since the leader asked for the vote.
    pub age_us: Option<u64>,
    /// The evidence for the vote.
    pub evidence: String,
    /// How many connections in a row the primary refused; missing: none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub refused_connections: Option<u32>,
    /// The servers that answer this manager over SQL.
    #[serde(default)]
    pub reaches: Vec<String>,
    /// This manager's evidence on whether each replica still receives from the primary.
    pub hearing: Vec<String>,
}

/// A failover or switchover in progress.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct AttemptDocument {
    /// Its id.
    pub id: String,
    /// `freeze`, `recover`, `promote`, `repoint` or `undo`.
    pub stage: String,
    /// Why the attempt was started.
    pub cause: String,
    /// The group or the operator that started it.
    pub by: String,
    /// The server to become primary, once chosen.
    pub candidate: Option<String>,
    /// Its steps so far.
    pub steps: Vec<StepDocument>,
}

/// A summary of a finished failover or switchover.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct LastAttemptDocument {
    /// Its id, for `conclave report ID`.
    pub id: String,
    /// How it ended; one sentence.
    pub outcome: String,
    /// When the attempt began, in milliseconds since 1970 by the leader's clock.
    pub opened_wall_ms: u64,
    /// It was a failover, and no switchover.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_failover: bool,
}

/// One step.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct StepDocument {
    /// Its idempotency key.
    pub id: String,
    /// The server acted on.
    pub target: String,
    /// Stable code of the goal.
    pub goal: String,
    /// The event on which a required hook is called; missing: the step is no required hook.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<String>")]
    pub required_on: Option<conclave_core::model::HookEvent>,
    /// The goal as a sentence.
    pub sentence: String,
    /// `planned`, `running`, `done`, `found_done`, `failed` or `unknown`.
    pub state: String,
    /// Its runs, oldest first.
    pub runs: Vec<RunDocument>,
    /// The progress of a long-running step that is under way.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub progress: Option<ProgressDocument>,
}

/// The progress of a step.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct ProgressDocument {
    /// `bytes_read`, `bytes_brought`, `transactions` or, without GTIDs, `bytes_executed`.
    pub unit: String,
    /// The number of units done.
    pub done: u64,
    /// The total number of units; missing: not known yet.
    pub of: Option<u64>,
    /// The seconds left at the current rate; missing: not known yet.
    pub left_s: Option<u64>,
}

/// One run of a step.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct RunDocument {
    /// The Raft term of the leader that ran it.
    pub term: u64,
    /// The Raft log index of its beginning.
    pub begun: u64,
    /// The state of the run, with the same values as the `state` of a step.
    pub state: String,
    /// Microseconds from taking the lock to verifying the result; missing: the run did not end.
    pub took_us: Option<u64>,
    /// Microseconds from the start of the attempt to the end of the run.
    pub ended_at_us: Option<u64>,
    /// What a failed run met, where a decision or a message depends on it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<String>")]
    pub obstacle: Option<conclave_core::model::Obstacle>,
    /// The state that was read back, or the reason for the failure.
    pub evidence: String,
    /// The error alone; missing: the run did not fail.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
}

/// A server's rank among the candidates.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct RankDocument {
    /// The server.
    pub server: String,
    /// The server's rank, from 1; missing: it cannot be promoted.
    pub place: Option<usize>,
    /// The reasons why it cannot be promoted.
    pub against: Vec<String>,
    /// The reasons for its rank.
    pub keys: Vec<String>,
}

/// Why a cluster would or would not fail over, and to which server. The output of `conclave explain CLUSTER`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct ExplainDocument {
    /// The version of the document format. Within one version, fields are added but never changed.
    pub format: u32,
    /// A notice to read first, such as why the document is incomplete; empty: none.
    pub notice: String,
    /// The cluster.
    pub cluster: String,
    /// Its mode.
    pub mode: String,
    /// Its primary.
    pub primary: Option<String>,
    /// All servers, best first.
    pub ranking: Vec<RankDocument>,
    /// Every reason against a failover right now.
    pub refusals: Vec<ReasonDocument>,
    /// The cluster's current problems.
    pub problems: Vec<ProblemDocument>,
    /// Seconds left of the last-failover interval; 0: over.
    #[serde(default)]
    pub interval_left_s: u64,
    /// The errant transactions of quarantined servers.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub extra: Vec<ExtraDocument>,
    /// The managers' newest health votes on the primary.
    pub ballots: Vec<BallotDocument>,
    /// The expected result of each kind of fault, if it happened now.
    pub forecasts: Vec<ForecastDocument>,
}

/// The plan of a failover or a switchover. The output of `--dry-run`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct PlanDocument {
    /// The version of the document format. Within one version, fields are added but never changed.
    pub format: u32,
    /// The cluster.
    pub cluster: String,
    /// The server that would be promoted.
    pub candidate: Option<String>,
    /// Every reason against the plan; empty: it would run.
    pub refusals: Vec<ReasonDocument>,
    /// All servers, best first.
    pub ranking: Vec<RankDocument>,
    /// The stages with their steps, as far as they are known in advance.
    pub stages: Vec<PlannedStage>,
    /// In a switchover: the proxies, with the sessions that they would close.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub proxies: Vec<ProxyDocument>,
}

/// The planned steps of one stage.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct PlannedStage {
    /// Name of the stage.
    pub stage: String,
    /// The steps, one sentence each.
    pub steps: Vec<String>,
}

/// The conditions that would keep a failover from working. The output of `conclave check`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct CheckDocument {
    /// The version of the document format. Within one version, fields are added but never changed.
    pub format: u32,
    /// The cluster.
    pub cluster: String,
    /// The id of the manager that made the check.
    pub manager: u64,
    /// The worst health in this document.
    pub health: Health,
    /// Logins to the servers' hosts that were tried.
    pub logins: Vec<LoginDocument>,
    /// The findings; empty: no problem was found.
    pub findings: Vec<FindingDocument>,
}

/// The result of an SSH login to a host.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct LoginDocument {
    /// The server on that host.
    pub server: String,
    /// `user@host:port`.
    pub login: String,
    /// The manager's private key file; missing: it has none.
    pub key_file: Option<String>,
    /// The type and fingerprint of the host's key; missing: the login failed before the host showed one.
    pub host_key: Option<String>,
    /// The duration of the login, in microseconds.
    pub took_us: u64,
    /// Why it failed; missing: it worked.
    pub trouble: Option<String>,
}

/// A problem that a check has found.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct FindingDocument {
    /// The server; missing: the finding concerns several servers.
    pub server: Option<String>,
    /// Stable code, where there is one.
    pub code: Option<String>,
    /// The severity.
    pub health: Health,
    /// One sentence.
    pub what: String,
    /// What the operator should do; empty: wait.
    pub remedy: String,
}

/// A summary of each cluster. The output of `conclave cluster list`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct ClusterListDocument {
    /// The version of the document format. Within one version, fields are added but never changed.
    pub format: u32,
    /// The clusters.
    pub clusters: Vec<ClusterLine>,
}

/// A summary of one cluster.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct ClusterLine {
    /// Its name.
    pub name: String,
    /// Its mode.
    pub mode: String,
    /// Its epoch.
    pub epoch: u64,
    /// The version of the cluster's configuration.
    pub version: u64,
    /// Its primary.
    pub primary: Option<String>,
    /// How many servers it has.
    pub servers: usize,
    /// Whether it is paused.
    pub is_paused: bool,
}

/// A cluster's current configuration. The output of `conclave cluster show`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct ClusterShowDocument {
    /// The version of the document format. Within one version, fields are added but never changed.
    pub format: u32,
    /// The version of the configuration.
    pub version: u64,
    /// The configuration.
    #[schemars(with = "serde_json::Map<String, serde_json::Value>")]
    pub definition: conclave_core::model::ClusterDefinition,
}
