//! The record of an attempt to change the primary: what was known, what was planned, what each
//! step did. Part of the replicated state; the report is computed from it alone.

pub use super::{
    opening::{Actor, Cause, Opening},
    step::{StepEvidence, StepKind, StepOutcome, StepRecord, StepRun},
};

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::{
    ClusterName, DiskLog, Epoch, FailoverId, GtidSet, HookEvent, LinkOptions, Micros, Mode, Rescue,
    ServerName, StepId, Term,
};

/// A server that may acknowledge writes as primary, and what it takes to revoke that.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Regime {
    /// The primary.
    pub primary: ServerName,
    /// The epoch that established it.
    pub epoch: Epoch,
    /// The servers that may acknowledge its commits; never smaller than the real set.
    pub ackers: BTreeSet<ServerName>,
    /// How many acknowledgements a commit needs; never larger than the real number. Zero:
    /// replication is asynchronous.
    pub acks: u32,
    /// What the primary had executed when it was established: acknowledged before its time, so
    /// that no acknowledgement of its own tells who has it.
    pub base: GtidSet,
    /// A step that opens it for writes was begun since it was established. Until then its primary
    /// is read-only and acknowledges nothing of its own, whoever follows it.
    #[serde(default = "yes", skip_serializing_if = "is_yes")]
    pub may_be_open: bool,
    /// Applications were let in since it was established.
    pub is_open: bool,
    /// Members of `ackers` whose receivers an earlier attempt stopped for good.
    pub recruited: BTreeSet<ServerName>,
    /// Set once this regime was covered by an earlier attempt: everything it can have
    /// acknowledged is in here.
    pub closed_with: Option<GtidSet>,
}

/// What an older record does not say is taken for the worse.
fn yes() -> bool {
    true
}

fn is_yes(value: &bool) -> bool {
    *value
}

/// A candidate's place in the ranking, or why it has none.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Ranked {
    /// The server.
    pub server: ServerName,
    /// Reasons against it; empty: eligible.
    pub against: Vec<String>,
    /// Reasons for its place, in the order they were compared.
    pub keys: Vec<String>,
}

/// The choice, made once per epoch and committed before the first step that acts on it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Election {
    /// The new primary.
    pub candidate: ServerName,
    /// Who hands it the transactions it lacks; `None`: it lacks none.
    pub donor: Option<ServerName>,
    /// The union of what the frozen servers received: holds every acknowledged transaction.
    pub target: GtidSet,
    /// Frozen servers whose receivers were read back as stopped.
    pub recruits: BTreeSet<ServerName>,
    /// Servers that will acknowledge the new primary's commits.
    pub ackers: BTreeSet<ServerName>,
    /// How many of them a commit waits for.
    pub acks: u32,
    /// All servers, best first.
    pub ranking: Vec<Ranked>,
    /// What certainly or possibly was lost; empty: nothing that was acknowledged.
    pub loss: String,
    /// What dead servers' disks alone hold, to be executed beside the target.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub rescues: Vec<Rescue>,
    /// The candidate [`super::ServerFacts::is_forgetful`]: the others are brought level before they follow it.
    #[serde(default, skip_serializing_if = "super::is_no")]
    pub levels_all: bool,
    /// Options of the candidate's link, which it is about to forget: it may be the cluster's last one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub link: Option<LinkOptions>,
    /// Errant transactions that do not keep their server from being promoted or from following the candidate.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub errant: BTreeMap<ServerName, GtidSet>,
}

/// Entry 9, the point of no return: committed before the candidate can acknowledge.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct EntryNine {
    /// The election that is carried out.
    pub election: Election,
    /// What the candidate had executed, read back.
    pub executed: GtidSet,
}

/// Where an attempt stands. A stage holds what must be known to be in it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "stage", rename_all = "snake_case")]
pub enum Stage {
    /// Revoking the old primaries and collecting what was received.
    Freeze,
    /// Bringing the candidate level.
    Recover {
        /// The choice.
        election: Election,
    },
    /// Past entry 9: making the candidate primary and publishing it.
    Promote {
        /// Entry 9.
        entry: EntryNine,
    },
    /// The new primary takes writes; the others are brought behind it.
    Repoint {
        /// Entry 9.
        entry: EntryNine,
    },
    /// Before entry 9 and given up: everything is put back.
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

    /// Whether a step with this goal may begin in this stage. One that comes late, from a leader
    /// that was overtaken, must not: nobody would put right again what it does.
    pub fn allows(&self, goal: &StepKind) -> bool {
        let is_forward = !matches!(self, Stage::Undo { .. });
        match goal {
            StepKind::StopReceiver | StepKind::Level { .. } | StepKind::CloseForWrites { .. } => {
                *self == Stage::Freeze
            }
            StepKind::Fence { .. } => is_forward,
            StepKind::ReadLog => *self == Stage::Freeze,
            StepKind::TakeDuties { .. } => matches!(self, Stage::Repoint { .. }),
            StepKind::CatchUp { .. } | StepKind::Apply { .. } => {
                matches!(self, Stage::Recover { .. })
            }
            // Replicas without GTIDs get theirs before they follow the new primary.
            StepKind::Rescue { .. } => {
                matches!(self, Stage::Recover { .. } | Stage::Repoint { .. })
            }
            StepKind::Detach
            | StepKind::MakeReady { .. }
            | StepKind::OpenForWrites { .. }
            | StepKind::TakeVip { .. } => {
                matches!(self, Stage::Promote { .. })
            }
            // By the old primary of a switchover, once the new one has them.
            StepKind::DropVips { .. } | StepKind::CutClients => self.entry_nine().is_some(),
            // Before entry 9 only in a switchover, see [`Attempt::allows`].
            StepKind::Follow { .. } => !matches!(self, Stage::Recover { .. }),
            StepKind::ResumeReceiver
            | StepKind::Wake
            | StepKind::Reopen { .. }
            | StepKind::Unfence => !is_forward,
            StepKind::MakeReadOnly | StepKind::Harden { .. } => *self == Stage::Freeze,
            StepKind::Arm { .. }
            | StepKind::LockOut { .. }
            | StepKind::LetIn { .. }
            | StepKind::Relink { .. }
            | StepKind::MakeAccount { .. }
            | StepKind::Examine { .. }
            | StepKind::SaveExtra { .. }
            | StepKind::Rebuild { .. }
            | StepKind::StartServer => false,
            StepKind::Hook { call } => match call.event {
                HookEvent::Opened => is_forward,
                HookEvent::Closing => *self == Stage::Freeze,
                HookEvent::Promoting => self.entry_nine().is_some(),
                HookEvent::Published | HookEvent::Finished => {
                    matches!(self, Stage::Repoint { .. })
                }
                HookEvent::Undone => !is_forward,
            },
        }
    }

    /// Entry 9, once passed.
    pub fn entry_nine(&self) -> Option<&EntryNine> {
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
    /// Undone before entry 9.
    Aborted {
        /// Why.
        why: String,
        /// Undo steps that could not be completed.
        unfinished: Vec<String>,
    },
    /// The candidate was lost after entry 9; the next epoch goes on.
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
    /// Since the opening, as measured by the leader that proposed it; `None` if that leader did
    /// not see the opening.
    pub at_us: Option<Micros>,
    /// The leader's term.
    pub term: Term,
}

/// One attempt, open or closed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Attempt {
    /// Its name.
    pub id: FailoverId,
    /// The mode it was opened under.
    pub mode: Mode,
    /// What was known at the opening.
    pub opening: Opening,
    /// The primary it replaces.
    pub old_primary: ServerName,
    /// Every regime it must revoke.
    pub revokes: Vec<Regime>,
    /// Where it stands.
    pub stage: Stage,
    /// Planned steps, grown stage by stage.
    pub steps: Vec<StepRecord>,
    /// Servers whose leases have run out since: each is closed by its guard or by its watchdog.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub lapsed: BTreeSet<ServerName>,
    /// Time line.
    pub marks: Vec<Mark>,
    /// How it ended; `None`: open.
    pub outcome: Option<Outcome>,
}

impl Attempt {
    /// The cluster.
    pub fn cluster(&self) -> &ClusterName {
        &self.id.cluster
    }

    /// The epoch.
    pub fn epoch(&self) -> Epoch {
        self.id.epoch
    }

    /// What the servers that read from the old primary no more had received, read back: their
    /// receivers were stopped, or in a switchover put behind the candidate.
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

    /// A replica is put behind the candidate of a switchover while the old primary takes writes.
    pub fn moves_ahead(&self, goal: &StepKind) -> bool {
        let is_switchover = self.opening.cause.switchover().is_some();
        let wanted = self.opening.wanted.as_ref();
        is_switchover && matches!(goal, StepKind::Follow { source, .. } if Some(source) == wanted)
    }

    /// Whether a step with this goal may begin now. Before entry 9 a server may be put behind the
    /// candidate of a switchover while that goes on, and back behind the primary once it is undone.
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

    /// The old primary was read back as closed for writes: what it had executed then.
    pub fn closed(&self) -> Option<&GtidSet> {
        let mut steps = self.steps.iter();
        let closed = steps.find(|step| matches!(step.goal, StepKind::CloseForWrites { .. }))?;
        match closed.met()? {
            StepEvidence::Server { executed, .. } => Some(executed),
            StepEvidence::Host { .. }
            | StepEvidence::Log { .. }
            | StepEvidence::Examined { .. }
            | StepEvidence::Hook { .. } => None,
        }
    }

    /// What was read of dead servers' binary logs.
    pub fn logs(&self) -> BTreeMap<&ServerName, &DiskLog> {
        let reads = self.steps.iter().filter(|step| step.goal == StepKind::ReadLog);
        fn of_read(step: &StepRecord) -> Option<&DiskLog> {
            match step.met() {
                Some(StepEvidence::Log { log }) => Some(log),
                Some(
                    StepEvidence::Server { .. }
                    | StepEvidence::Host { .. }
                    | StepEvidence::Examined { .. }
                    | StepEvidence::Hook { .. },
                )
                | None => None,
            }
        }
        reads.filter_map(|step| Some((&step.target, of_read(step)?))).collect()
    }

    /// The mysqld of that server was seen dead on its host in this attempt.
    pub fn is_fenced(&self, server: &ServerName) -> bool {
        let mut fences =
            self.steps.iter().filter(|step| matches!(step.goal, StepKind::Fence { .. }));
        fences.any(|step| step.target == *server && step.met().is_some())
    }

    /// What a revoked server had executed when this attempt, holding its lock, found it read-only as a replica.
    /// Only a candidate that was replaced, or the old primary of a switchover, is stopped like that.
    pub fn stood_down(&self, server: &ServerName) -> Option<&GtidSet> {
        self.revokes.iter().find(|regime| regime.primary == *server)?;
        match self.frozen().remove(server)? {
            StepEvidence::Server { executed, read_only, .. } => read_only.then_some(executed),
            StepEvidence::Host { .. }
            | StepEvidence::Log { .. }
            | StepEvidence::Examined { .. }
            | StepEvidence::Hook { .. } => None,
        }
    }

    /// That server was closed over SQL in this attempt and read back, and so it will start again: what it
    /// had executed then.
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
            | StepEvidence::Hook { .. } => None,
        }
    }

    /// A script that is trusted has cut the power of that server's host in this attempt.
    pub fn is_powered_off(&self, server: &ServerName) -> bool {
        self.steps.iter().any(|step| {
            let is_off = matches!(step.met(), Some(StepEvidence::Hook { status: 0, .. }));
            let call = step.goal.hook().filter(|call| call.is_power_switch());
            is_off && call.is_some_and(|call| call.old == *server)
        })
    }

    /// The step that brings what that dead server alone has.
    pub fn rescue_of(&self, rescue: &Rescue) -> Option<&StepRecord> {
        self.steps.iter().find(
            |step| matches!(&step.goal, StepKind::Rescue { rescue: it } if it.from == rescue.from),
        )
    }

    /// The candidate, until it has been read back as open for writes. Before the point of no return a switchover
    /// has none: it is undone.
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

    /// The step of that number.
    pub fn step(&self, id: StepId) -> Option<&StepRecord> {
        self.steps.iter().find(|step| step.id == id)
    }

    /// How far it has come: stages entered, and goals met. A step that is tried again and again
    /// brings it no further.
    pub fn progress(&self) -> usize {
        self.marks.len() + self.steps.iter().filter(|step| step.met().is_some()).count()
    }
}
