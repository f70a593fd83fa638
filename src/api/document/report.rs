//! The report of one failover or switchover.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{BallotDocument, ExtraDocument, RankDocument, StepDocument};

/// The reports on record. The output of `conclave history`.
#[derive(Debug, Serialize, Deserialize)]
pub struct HistoryDocument {
    /// The version of the document format.
    pub format: u32,
    /// The reports. Those of one cluster are listed newest first.
    pub reports: Vec<ReportDocument>,
}

/// The report of one failover or switchover, computed from its record alone. The output of `conclave report`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct ReportDocument {
    /// The version of the document format. Within one version, fields are added but never changed.
    pub format: u32,
    /// Its id.
    pub id: String,
    /// The cluster.
    pub cluster: String,
    /// The attempt's epoch.
    pub epoch: u64,
    /// The cluster's mode when the attempt began.
    pub mode: String,
    /// The primary that the attempt replaces.
    pub old_primary: String,
    /// The promoted server; missing: none, or none yet.
    pub new_primary: Option<String>,
    /// `open`, `promoted`, `aborted` or `superseded`.
    pub outcome: String,
    /// The outcome as a sentence.
    pub outcome_sentence: String,
    /// Whether the attempt was undone in order to try again with another server.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_retried: bool,
    /// The report as a mail in MHA's format; missing for a switchover, which sends no mail.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub mail: Option<MailDocument>,
    /// Servers that do not follow the new primary yet.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub left_behind: Vec<String>,
    /// Why the attempt was started.
    pub cause: String,
    /// The group or the operator that started it.
    pub by: String,
    /// The checks that an operator waived and the facts that an operator asserted, one sentence each.
    pub assertions: Vec<String>,
    /// When the attempt began, in milliseconds since 1970 by the leader's clock.
    pub opened_wall_ms: u64,
    /// Microseconds from the first unanswered ping to the start of the attempt.
    pub detected_us: u64,
    /// Microseconds from the leader's first request for votes to the start of the attempt.
    pub verdict_us: u64,
    /// Microseconds from the start of the attempt until the new primary was writable.
    pub writable_at_us: Option<u64>,
    /// Microseconds from the start of the attempt until the writer address also led to the new primary.
    pub published_at_us: Option<u64>,
    /// The new primary's commits were last seen waiting for ackers that are behind.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub awaits_ackers: bool,
    /// Microseconds from the start of the attempt until the ackers had caught up; missing: they were not behind, or still are.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub acknowledged_at_us: Option<u64>,
    /// Microseconds from the start of the attempt to its end.
    pub ended_at_us: Option<u64>,
    /// Three numbers: the votes for `down`, the votes needed, and all voters.
    pub down: [usize; 3],
    /// Each manager's health vote, with its age.
    pub ballots: Vec<BallotDocument>,
    /// The primaries whose writes had to be stopped, each as a sentence.
    pub revokes: Vec<String>,
    /// The choice of the new primary.
    pub election: Option<ElectionDocument>,
    /// The transactions recovered from witnesses and from dead servers' binlogs, one sentence per recovery.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub rescued: Vec<String>,
    /// Describes the transactions that were or may have been lost.
    pub loss: String,
    /// Whether no acknowledged write is lost for certain.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub is_loss_ruled_out: Option<bool>,
    /// `none`; `not_examined`, while nothing shows that all commits of the old primary have waited for their ackers; `possible`; or
    /// `lost`, if `loss` names transactions.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub loss_form: Option<String>,
    /// How writes were stopped, in a planned switchover.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub write_block: Option<WriteBlockDocument>,
    /// The errant transactions of the replaced primaries that have returned and are quarantined.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub extra: Vec<ExtraDocument>,
    /// The way on which the old primary has returned; missing: it has not, or it needed neither a rewind nor a copy.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub way_back: Option<super::WayBackDocument>,
    /// The steps.
    pub steps: Vec<StepDocument>,
    /// All events in order of time.
    pub timeline: Vec<Moment>,
}

/// A mail about a failover.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct MailDocument {
    /// The subject line.
    pub subject: String,
    /// The body.
    pub body: String,
}

/// The choice of a new primary.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct ElectionDocument {
    /// The server chosen.
    pub candidate: String,
    /// The replica that gave the candidate its missing transactions.
    pub donor: Option<String>,
    /// The transactions that the candidate had to execute before its promotion.
    pub target: String,
    /// Servers whose receivers were read back as stopped.
    pub recruits: Vec<String>,
    /// The servers and witnesses that acknowledge its commits.
    pub ackers: Vec<String>,
    /// How many of them a commit waits for.
    pub acks: u32,
    /// All servers, best first.
    pub ranking: Vec<RankDocument>,
}

/// One event in the timeline of an attempt.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Moment {
    /// Microseconds since the start of the attempt, negative before it; missing: the leader that recorded the event did
    /// not see the attempt begin.
    pub at_us: Option<i64>,
    /// The leader's Raft term.
    pub term: u64,
    /// What happened; one sentence.
    pub what: String,
    /// The code of the stage that begins here, such as `recover`; absent for all other moments.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stage: Option<String>,
}

/// How writes were stopped in a planned switchover.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct WriteBlockDocument {
    /// Microseconds from the statement that blocked writes on the old primary until a primary was writable and had the
    /// writer address; missing: writes are still blocked, or the duration is unknown.
    pub us: Option<u64>,
    /// Whether writes are possible again.
    pub is_over: bool,
    /// Whether the leader that blocked writes was lost. `us` is then an upper bound, and the sessions that this leader
    /// disconnected are not recorded.
    pub is_bound: bool,
    /// The disconnected sessions, one sentence each.
    pub cut: Vec<String>,
}
