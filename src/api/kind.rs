//! The coded fields of the documents, as types. The fields themselves are strings, so that a client can still read
//! a document from a newer manager.

use conclave_core::model::Mode;

use super::document::{
    AttemptDocument, ClusterDocument, HardenDocument, ReportDocument, ServerDocument, StepDocument,
};

/// A server's role in its cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    /// The primary.
    Primary,
    /// A replica.
    Replica,
    /// An operator has drained it, and it still acknowledges commits.
    Draining,
    /// An operator has drained it.
    Drained,
    /// A former primary that has not rejoined.
    Former,
    /// It has transactions that the primary lacks.
    Quarantined,
    /// It has no source and is not the primary.
    Alone,
    /// It does not answer.
    Unknown,
}

impl Role {
    /// The value in a document.
    pub fn code(self) -> &'static str {
        match self {
            Self::Primary => "primary",
            Self::Replica => "replica",
            Self::Draining => "draining",
            Self::Drained => "drained",
            Self::Former => "former",
            Self::Quarantined => "quarantined",
            Self::Alone => "alone",
            Self::Unknown => "unknown",
        }
    }

    /// `None`: the value comes from a newer version.
    pub fn of(code: &str) -> Option<Self> {
        [
            Self::Primary,
            Self::Replica,
            Self::Draining,
            Self::Drained,
            Self::Former,
            Self::Quarantined,
            Self::Alone,
            Self::Unknown,
        ]
        .into_iter()
        .find(|it| it.code() == code)
    }
}

/// The state of a step, or of one of its runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StepState {
    /// It has not begun.
    Planned,
    /// It has begun and not ended.
    Running,
    /// It made a change, and the change was read back.
    Done,
    /// No change was needed.
    FoundDone,
    /// Its goal is not met.
    Failed,
    /// Its change could not be read back.
    Unknown,
}

impl StepState {
    /// The value in a document.
    pub fn code(self) -> &'static str {
        match self {
            Self::Planned => "planned",
            Self::Running => "running",
            Self::Done => "done",
            Self::FoundDone => "found_done",
            Self::Failed => "failed",
            Self::Unknown => "unknown",
        }
    }

    /// `None`: the value comes from a newer version.
    pub fn of(code: &str) -> Option<Self> {
        [Self::Planned, Self::Running, Self::Done, Self::FoundDone, Self::Failed, Self::Unknown]
            .into_iter()
            .find(|it| it.code() == code)
    }
}

/// How an attempt ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Ending {
    /// It has not ended.
    Open,
    /// The candidate is the primary.
    Promoted,
    /// It was undone.
    Aborted,
    /// A later attempt took its place.
    Superseded,
}

impl Ending {
    /// The value in a document.
    pub fn code(self) -> &'static str {
        match self {
            Self::Open => "open",
            Self::Promoted => "promoted",
            Self::Aborted => "aborted",
            Self::Superseded => "superseded",
        }
    }

    /// `None`: the value comes from a newer version.
    pub fn of(code: &str) -> Option<Self> {
        [Self::Open, Self::Promoted, Self::Aborted, Self::Superseded]
            .into_iter()
            .find(|it| it.code() == code)
    }
}

/// The goals of steps that clients tell apart.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Goal {
    /// The old primary of a switchover is made read-only.
    CloseForWrites,
    /// The old primary is stopped over SSH.
    Fence,
    /// The candidate is made writable.
    OpenForWrites,
    /// The report is mailed.
    Mail,
}

impl Goal {
    /// The value in a document.
    pub fn code(self) -> &'static str {
        match self {
            Self::CloseForWrites => "close_for_writes",
            Self::Fence => "fence",
            Self::OpenForWrites => "open_for_writes",
            Self::Mail => "mail",
        }
    }

    /// `None`: the value comes from a newer version.
    pub fn of(code: &str) -> Option<Self> {
        [Self::CloseForWrites, Self::Fence, Self::OpenForWrites, Self::Mail]
            .into_iter()
            .find(|it| it.code() == code)
    }
}

impl ServerDocument {
    /// Whether the server has this role.
    pub fn is(&self, role: Role) -> bool {
        self.role == role.code()
    }
}

impl StepDocument {
    /// Whether the step has this goal.
    pub fn is(&self, goal: Goal) -> bool {
        self.goal == goal.code()
    }

    /// [`StepDocument::state`] as a type.
    pub fn step_state(&self) -> Option<StepState> {
        StepState::of(&self.state)
    }
}

impl AttemptDocument {
    /// Whether it is a planned switchover.
    pub fn is_switchover(&self) -> bool {
        self.steps.iter().any(|step| step.is(Goal::CloseForWrites))
    }
}

impl ReportDocument {
    /// Whether it is a planned switchover.
    pub fn is_switchover(&self) -> bool {
        self.steps.iter().any(|step| step.is(Goal::CloseForWrites))
    }

    /// [`ReportDocument::outcome`] as a type.
    pub fn ending(&self) -> Option<Ending> {
        Ending::of(&self.outcome)
    }
}

impl ClusterDocument {
    /// Whether the cluster was paused with exactly this reason.
    pub fn is_paused_for(&self, reason: &str) -> bool {
        match &self.pause_reason {
            Some(given) => given == reason,
            // Managers of version 0.1 send only "NAME (REASON)".
            None => self.paused.as_ref().is_some_and(|by| by.ends_with(&format!(" ({reason})"))),
        }
    }
}

impl HardenDocument {
    /// Whether the cluster is in `quorum` mode.
    pub fn is_quorum(&self) -> bool {
        self.mode == Mode::Quorum.as_str()
    }
}
