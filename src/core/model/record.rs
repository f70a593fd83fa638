//! The record of a failover or a switchover: its evidence, its plan, and the result of each step. The record is part of
//! the replicated state, and the report is computed from it alone.

pub use super::{
    opening::{Actor, Cause, Opening},
    step::{StepEvidence, StepKind, StepOutcome, StepRecord, StepRun},
};

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::{
    ClusterName, DiskLog, Epoch, FailoverId, GtidSet, Holding, LinkOptions, Micros, Mode, Rescue,
    ServerName, StepId, Term, loss::TailFate, step::StageName,
};

/// A primary that may acknowledge writes, and the ackers that a failover must stop to revoke it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PrimaryTerm {
    /// The primary.
    pub primary: ServerName,
    /// The epoch in which it became primary.
    pub epoch: Epoch,
    /// The servers and witnesses that may acknowledge its commits. This set contains every real acker.
    pub ackers: BTreeSet<ServerName>,
    /// The witnesses that acknowledge a transaction only if a second one of them holds it. MariaDB waits for one
    /// acknowledgement, so its witnesses do that.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub paired: BTreeSet<ServerName>,
    /// How many acknowledgements a commit needs; never larger than the real number. Zero:
    /// replication is asynchronous.
    pub acks: u32,
    /// The transactions that it had executed when it became primary. They were acknowledged under an earlier primary,
    /// so its own acknowledgements do not show which servers have them.
    pub base: GtidSet,
    /// A step that makes the primary writable has begun. Until then the primary is read-only and acknowledges no write
    /// of its own, whichever replicas follow it.
    #[serde(default = "yes", skip_serializing_if = "is_yes")]
    pub may_be_open: bool,
    /// The primary has accepted writes from applications since it became primary.
    pub is_open: bool,
    /// The members of `ackers` whose receivers an earlier attempt stopped permanently.
    pub recruited: BTreeSet<ServerName>,
    /// A set that contains every transaction that this primary can have acknowledged. `None` until an attempt that
    /// revokes the primary passes the point of no return.
    pub closed_with: Option<GtidSet>,
}

/// Older records lack `may_be_open`. The safe assumption is that the primary may be writable.
fn yes() -> bool {
    true
}

fn is_yes(value: &bool) -> bool {
    *value
}

/// A server's rank among the candidates, or the reasons why it cannot be promoted.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Ranked {
    /// The server.
    pub server: ServerName,
    /// Reasons against it; empty: eligible.
    pub against: Vec<String>,
    /// The reasons for its rank, in the order in which they were compared.
    pub keys: Vec<String>,
}

/// The choice of the candidate. It is made once per epoch, and committed before any step acts on it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Election {
    /// The new primary.
    pub candidate: ServerName,
    /// The replica that gives the candidate its missing transactions; `None`: none are missing.
    pub donor: Option<ServerName>,
    /// The union of the transactions that the stopped servers received. It contains every acknowledged transaction.
    pub target: GtidSet,
    /// The servers whose receivers were read back as stopped.
    pub recruits: BTreeSet<ServerName>,
    /// The witnesses that were read back as sealed, and whose transactions the candidate gets.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub sealed: BTreeSet<ServerName>,
    /// The servers and witnesses that will acknowledge the new primary's commits.
    pub ackers: BTreeSet<ServerName>,
    /// How many of them a commit waits for.
    pub acks: u32,
    /// All servers, best first.
    pub ranking: Vec<Ranked>,
    /// Describes the transactions that were or may have been lost; empty: no acknowledged write was lost.
    pub loss: String,
    /// What is known of the last commits of each revoked primary. The managers correct it when that server returns.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub tails: BTreeMap<ServerName, TailFate>,
    /// The transactions that exist only on witnesses or on dead servers' disks. They are executed in addition to `target`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub rescues: Vec<Rescue>,
    /// The candidate does not log replicated transactions ([`super::ServerFacts::logs_no_updates`]), so the other replicas
    /// are caught up before they are repointed.
    #[serde(default, skip_serializing_if = "super::is_no")]
    pub levels_all: bool,
    /// A filter or a setting may have kept rows from the candidate, although it has their GTIDs.
    #[serde(default, skip_serializing_if = "super::is_no")]
    pub may_lack_rows: bool,
    /// The options of the candidate's replication channel. The promotion removes that channel, which may be the last
    /// one in the cluster.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub link: Option<LinkOptions>,
    /// Errant transactions that do not keep their server from being promoted or from following the candidate.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub errant: BTreeMap<ServerName, GtidSet>,
}

/// The point of no return. It is committed before the candidate can acknowledge a write.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PointOfNoReturn {
    /// The choice of the candidate.
    pub election: Election,
    /// The transactions that the candidate had executed, as read back.
    pub executed: GtidSet,
}

/// The stage of an attempt. Each variant holds the facts that its stage needs.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "stage", rename_all = "snake_case")]
pub enum Stage {
    /// The old primaries are revoked, and the transactions that each replica received are recorded.
    Freeze,
    /// The candidate catches up.
    Recover {
        /// The choice.
        election: Election,
    },
    /// After the point of no return: the candidate becomes primary, and the writer address moves to it.
    Promote {
        /// The point of no return.
        entry: PointOfNoReturn,
    },
    /// The new primary is writable, and the other replicas are repointed to it.
    Repoint {
        /// The point of no return.
        entry: PointOfNoReturn,
    },
    /// The attempt was given up before the point of no return, and its changes are undone.
    Undo {
        /// Why it was given up.
        why: String,
    },
}

impl Stage {
    /// Stable name.
    pub fn code(&self) -> &'static str {
        match self {
            Stage::Freeze => "freeze",
            Stage::Recover { .. } => "recover",
            Stage::Promote { .. } => "promote",
            Stage::Repoint { .. } => "repoint",
            Stage::Undo { .. } => "undo",
        }
    }

    /// Whether a step with this goal may begin in this stage. A late step of a replaced leader must not begin, because
    /// no later step would undo its effect.
    pub fn allows(&self, goal: &StepKind) -> bool {
        goal.may_begin_in(match self {
            Stage::Freeze => StageName::Freeze,
            Stage::Recover { .. } => StageName::Recover,
            Stage::Promote { .. } => StageName::Promote,
            Stage::Repoint { .. } => StageName::Repoint,
            Stage::Undo { .. } => StageName::Undo,
        })
    }

    /// The point of no return, once the attempt has passed it.
    pub fn point_of_no_return(&self) -> Option<&PointOfNoReturn> {
        match self {
            Stage::Promote { entry } | Stage::Repoint { entry } => Some(entry),
            Stage::Freeze | Stage::Recover { .. } | Stage::Undo { .. } => None,
        }
    }
}

/// How an attempt ended.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "kind", rename_all = "snake_case")]
pub enum Outcome {
    /// The candidate is primary.
    Promoted {
        /// Replicas that could not be repointed yet; they are repaired later.
        left_behind: BTreeSet<ServerName>,
    },
    /// The attempt was undone before the point of no return.
    Aborted {
        /// The reason.
        why: String,
        /// Undo steps that could not be completed.
        unfinished: Vec<String>,
    },
    /// The candidate was lost after the point of no return. The attempt of the next epoch continues.
    Superseded {
        /// That epoch.
        by: Epoch,
    },
}

/// When a stage was entered, for the time line.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Mark {
    /// Name of the stage entered, or how the attempt ended.
    pub what: String,
    /// The time since the attempt began, as measured by the leader that proposed this mark; `None` if that leader did
    /// not see the attempt begin.
    pub at_us: Option<Micros>,
    /// The leader's term.
    pub term: Term,
}

/// The state of the first commit on a new primary. It is recorded only if the ackers were behind when the primary became
/// writable.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum FirstCommit {
    /// It waits for the ackers to receive earlier transactions.
    Waits,
    /// Enough ackers have received them.
    Acknowledged,
}

impl FirstCommit {
    /// The name of its [`Mark`].
    pub fn code(self) -> &'static str {
        match self {
            FirstCommit::Waits => "awaits_ackers",
            FirstCommit::Acknowledged => "acknowledged",
        }
    }
}

/// One attempt, open or closed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Attempt {
    /// Its name.
    pub id: FailoverId,
    /// The cluster's mode when the attempt began.
    pub mode: Mode,
    /// The cause and the evidence with which the attempt began.
    pub opening: Opening,
    /// The primary it replaces.
    pub old_primary: ServerName,
    /// Every primary that the attempt must revoke, with its ackers.
    pub revokes: Vec<PrimaryTerm>,
    /// The current stage.
    pub stage: Stage,
    /// The planned steps. Each stage adds its own.
    pub steps: Vec<StepRecord>,
    /// The servers whose leases have expired during the attempt. A guard or a watchdog has stopped writes on each.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub lapsed: BTreeSet<ServerName>,
    /// Time line.
    pub marks: Vec<Mark>,
    /// How it ended; `None`: open.
    pub outcome: Option<Outcome>,
}

impl Attempt {
    /// The failed step that was to lead the applications to the new primary. Without a writer VIP, every publisher must have failed.
    pub fn failed_route(&self) -> Option<&StepRecord> {
        let candidate = &self.election()?.candidate;
        let steps = || self.steps.iter().filter(|it| it.target == *candidate);
        let vip = steps().find(|it| matches!(it.goal, StepKind::TakeVip { .. }));
        let mut publishers = steps().filter(|it| matches!(it.goal, StepKind::Publish { .. }));
        let have_all_failed = publishers.clone().all(StepRecord::has_failed);
        vip.or(publishers.next().filter(|_| have_all_failed)).filter(|it| it.has_failed())
    }

    /// The time of the last measured mark, in milliseconds since 1970.
    pub fn ended_ms(&self) -> u64 {
        let took_us = self.marks.iter().filter_map(|mark| Some(mark.at_us?.0)).max();
        self.opening.wall_ms + took_us.unwrap_or(0) / 1000
    }

    /// Whether the attempt was undone less than `span_ms` before `wall_ms`. The leaders' clocks may differ in either direction.
    pub fn was_undone_within(&self, span_ms: u64, wall_ms: u64) -> bool {
        matches!(self.outcome, Some(Outcome::Aborted { .. }))
            && (self.opening.wall_ms.saturating_sub(span_ms)..self.ended_ms() + span_ms)
                .contains(&wall_ms)
    }

    /// The cluster.
    pub fn cluster(&self) -> &ClusterName {
        &self.id.cluster
    }

    /// The epoch.
    pub fn epoch(&self) -> Epoch {
        self.id.epoch
    }

    /// The state, as read back, of each server that no longer receives from the old primary. Its receiver was stopped,
    /// or a switchover repointed it to the candidate.
    pub fn frozen(&self) -> BTreeMap<ServerName, &StepEvidence> {
        let is_off = |step: &&StepRecord| match &step.goal {
            StepKind::StopReceiver => true,
            goal => self.moves_ahead(goal),
        };
        let stopped = self.steps.iter().filter(is_off);
        stopped.filter_map(|step| Some((step.target.clone(), step.met()?))).collect()
    }

    /// The transactions that each server of [`Attempt::frozen`] had received.
    pub fn received(&self) -> BTreeMap<ServerName, GtidSet> {
        let received = |(name, evidence): (ServerName, &StepEvidence)| {
            let StepEvidence::Server { received, .. } = evidence else { return None };
            Some((name, received.clone()))
        };
        self.frozen().into_iter().filter_map(received).collect()
    }

    /// The transactions of each witness that was read back as sealed, with the copy that is on record.
    pub fn sealed(&self) -> BTreeMap<ServerName, Holding> {
        let holding = |step: &StepRecord| {
            let StepEvidence::Sealed { holding } = step.met()? else { return None };
            Some((step.target.clone(), holding.clone()))
        };
        self.steps.iter().filter_map(holding).collect()
    }

    /// Whether the goal repoints a replica to the candidate of a switchover while the old primary is writable.
    pub fn moves_ahead(&self, goal: &StepKind) -> bool {
        let is_switchover = self.opening.cause.switchover().is_some();
        let wanted = self.opening.wanted.as_ref();
        is_switchover && matches!(goal, StepKind::Follow { source, .. } if Some(source) == wanted)
    }

    /// Whether a step with this goal may begin now. Before the point of no return, a switchover may repoint a replica
    /// to its candidate, and an undo may repoint the replica back to the old primary.
    pub fn allows(&self, goal: &StepKind) -> bool {
        let is_in_place = match (&self.stage, goal) {
            (Stage::Freeze, StepKind::Follow { .. }) => self.moves_ahead(goal),
            (Stage::Undo { .. }, StepKind::Follow { source, .. }) => *source == self.old_primary,
            (
                Stage::Freeze
                | Stage::Recover { .. }
                | Stage::Promote { .. }
                | Stage::Repoint { .. }
                | Stage::Undo { .. },
                _,
            ) => true,
        };
        is_in_place && self.stage.allows(goal)
    }

    /// The transactions that the old primary had executed when it was read back as read-only.
    pub fn closed(&self) -> Option<&GtidSet> {
        let mut steps = self.steps.iter();
        let closed = steps.find(|step| matches!(step.goal, StepKind::CloseForWrites { .. }))?;
        match closed.met()? {
            StepEvidence::Server { executed, .. } => Some(executed),
            StepEvidence::Host { .. }
            | StepEvidence::Log { .. }
            | StepEvidence::Examined { .. }
            | StepEvidence::Hook { .. }
            | StepEvidence::Sealed { .. }
            | StepEvidence::Rewind { .. }
            | StepEvidence::Ended { .. }
            | StepEvidence::Succession { .. } => None,
        }
    }

    /// The results of reading dead servers' binary logs.
    pub fn logs(&self) -> BTreeMap<&ServerName, &DiskLog> {
        let reads = self.steps.iter().filter(|step| step.goal == StepKind::ReadLog);
        fn of_read(step: &StepRecord) -> Option<&DiskLog> {
            match step.met() {
                Some(StepEvidence::Log { log }) => Some(log),
                Some(
                    StepEvidence::Server { .. }
                    | StepEvidence::Host { .. }
                    | StepEvidence::Examined { .. }
                    | StepEvidence::Hook { .. }
                    | StepEvidence::Sealed { .. }
                    | StepEvidence::Rewind { .. }
                    | StepEvidence::Ended { .. }
                    | StepEvidence::Succession { .. },
                )
                | None => None,
            }
        }
        reads.filter_map(|step| Some((&step.target, of_read(step)?))).collect()
    }

    /// Whether a fence of this attempt has confirmed on the host that the server's mysqld is dead.
    pub fn is_fenced(&self, server: &ServerName) -> bool {
        let mut fences =
            self.steps.iter().filter(|step| matches!(step.goal, StepKind::Fence { .. }));
        fences.any(|step| step.target == *server && step.met().is_some())
    }

    /// The transactions that a revoked server had executed when this attempt, holding its lock, found it to be a
    /// read-only replica. This applies only to a replaced candidate and to the old primary of a switchover.
    pub fn stood_down(&self, server: &ServerName) -> Option<&GtidSet> {
        self.revokes.iter().find(|primary_term| primary_term.primary == *server)?;
        match self.frozen().remove(server)? {
            StepEvidence::Server { executed, read_only, .. } => read_only.then_some(executed),
            StepEvidence::Host { .. }
            | StepEvidence::Log { .. }
            | StepEvidence::Examined { .. }
            | StepEvidence::Hook { .. }
            | StepEvidence::Sealed { .. }
            | StepEvidence::Rewind { .. }
            | StepEvidence::Ended { .. }
            | StepEvidence::Succession { .. } => None,
        }
    }

    /// The transactions that the server had executed when this attempt made it read-only over SQL. `None` unless the
    /// attempt has also read back that the server stays read-only after a restart.
    pub fn shut(&self, server: &ServerName) -> Option<&GtidSet> {
        let mut steps =
            self.steps.iter().filter(|step| step.goal.shuts() && step.target == *server);
        let closed = steps.next()?.met()?;
        let is_lasting = steps.next()?.met().is_some();
        match closed {
            StepEvidence::Server { executed, .. } => Some(executed).filter(|_| is_lasting),
            StepEvidence::Host { .. }
            | StepEvidence::Log { .. }
            | StepEvidence::Examined { .. }
            | StepEvidence::Hook { .. }
            | StepEvidence::Sealed { .. }
            | StepEvidence::Rewind { .. }
            | StepEvidence::Ended { .. }
            | StepEvidence::Succession { .. } => None,
        }
    }

    /// Whether a fence agent or a trusted script has powered off the server's host in this attempt.
    pub fn is_powered_off(&self, server: &ServerName) -> bool {
        self.steps.iter().any(|step| {
            let is_off = matches!(step.met(), Some(StepEvidence::Hook { status: 0, .. }));
            let call = step.goal.hook().filter(|call| call.is_power_switch());
            is_off && call.is_some_and(|call| call.old == *server)
        })
    }

    /// The step that recovers the transactions that only that dead server has.
    pub fn rescue_of(&self, rescue: &Rescue) -> Option<&StepRecord> {
        self.steps.iter().find(
            |step| matches!(&step.goal, StepKind::Rescue { rescue: it } if it.from == rescue.from),
        )
    }

    /// The candidate, until it has been read back as writable. A switchover has none before the point of no return: it
    /// is undone instead.
    pub fn replaceable_candidate(&self) -> Option<&ServerName> {
        let opens = |step: &&StepRecord| matches!(step.goal, StepKind::OpenForWrites { .. });
        let is_open = self.steps.iter().filter(opens).any(|step| step.met().is_some());
        match &self.stage {
            Stage::Recover { election } if self.opening.cause.switchover().is_none() => {
                Some(&election.candidate)
            }
            Stage::Promote { entry } if !is_open => Some(&entry.election.candidate),
            Stage::Freeze
            | Stage::Recover { .. }
            | Stage::Promote { .. }
            | Stage::Repoint { .. }
            | Stage::Undo { .. } => None,
        }
    }

    /// When the new primary's first commit was seen in that state, since the attempt began.
    pub fn first_commit(&self, state: FirstCommit) -> Option<Micros> {
        self.marks.iter().find(|mark| mark.what == state.code())?.at_us
    }

    /// Whether the new primary's first commit was last seen waiting for its ackers.
    pub fn awaits_first_commit(&self) -> bool {
        self.first_commit(FirstCommit::Waits).is_some()
            && self.first_commit(FirstCommit::Acknowledged).is_none()
    }

    /// The step of that number.
    pub fn step(&self, id: StepId) -> Option<&StepRecord> {
        self.steps.iter().find(|step| step.id == id)
    }

    /// The steps that fence an old primary over SSH.
    pub(crate) fn fences(&self) -> impl Iterator<Item = &StepRecord> {
        self.steps.iter().filter(|step| matches!(step.goal, StepKind::Fence { .. }))
    }

    /// The number of stages entered and goals met. Retries of a step do not raise it.
    pub fn progress(&self) -> usize {
        self.marks.len() + self.steps.iter().filter(|step| step.met().is_some()).count()
    }
}
