//! The coded fields of the documents, as types. The fields themselves are strings, so that a client can still read
//! a document from a newer manager.

use conclave_core::model::Mode;

use super::document::{
    AttemptDocument, BallotDocument, ClusterDocument, HardenDocument, ManagerDocument,
    ReportDocument, ServerDocument, StepDocument,
};

/// Defines an enum whose variants have codes, with the conversions in both directions.
macro_rules! coded {
    ($(#[$doc:meta])* $name:ident { $($(#[$about:meta])* $variant:ident = $code:literal,)+ }) => {
        $(#[$doc])*
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum $name {
            $($(#[$about])* $variant,)+
        }

        impl $name {
            /// The value in a document.
            pub fn code(self) -> &'static str {
                match self {
                    $(Self::$variant => $code,)+
                }
            }

            /// `None`: the value comes from a newer version.
            pub fn of(code: &str) -> Option<Self> {
                match code {
                    $($code => Some(Self::$variant),)+
                    _ => None,
                }
            }
        }
    };
}

coded! {
    /// A server's role in its cluster.
    Role {
        /// The primary.
        Primary = "primary",
        /// A replica.
        Replica = "replica",
        /// An operator has drained it, and it still acknowledges commits.
        Draining = "draining",
        /// An operator has drained it.
        Drained = "drained",
        /// A former primary that has not rejoined.
        Former = "former",
        /// It has transactions that the primary lacks.
        Quarantined = "quarantined",
        /// It has no source and is not the primary.
        Alone = "alone",
        /// It does not answer.
        Unknown = "unknown",
    }
}

coded! {
    /// A server's part in semi-synchronous replication.
    SemiSync {
        /// The plugins are not installed.
        Absent = "absent",
        /// Its commits wait for acknowledgements.
        Source = "source",
        /// It acknowledges its source's commits.
        Replica = "replica",
        /// The plugins are installed and not in use.
        Off = "off",
    }
}

coded! {
    /// A manager's role in its group, as the answering manager knows it.
    ManagerRole {
        /// The Raft leader.
        Leader = "leader",
        /// A voter that follows the leader.
        Follower = "follower",
        /// It asks for votes in an election.
        Candidate = "candidate",
        /// It receives the Raft log and does not vote.
        Learner = "learner",
        /// Its Raft node has stopped.
        Stopped = "stopped",
        /// It does not answer the leader.
        Silent = "silent",
        /// Only the leader knows the roles of other managers.
        Unknown = "unknown",
    }
}

coded! {
    /// A manager's vote on the health of a primary.
    Vote {
        /// The primary answers this manager.
        Up = "up",
        /// The primary does not answer this manager.
        Down = "down",
        /// The manager cannot tell.
        Unknown = "unknown",
    }
}

coded! {
    /// A point in an attempt: its start, the beginning of a stage, or its end.
    Milestone {
        /// The attempt started.
        Opened = "opened",
        /// Writes on the old primary are stopped.
        Freeze = "freeze",
        /// The candidate is brought up to date.
        Recover = "recover",
        /// The candidate becomes the primary.
        Promote = "promote",
        /// The remaining replicas are repointed.
        Repoint = "repoint",
        /// All changes are reverted.
        Undo = "undo",
        /// The attempt ended with a new primary.
        Finished = "finished",
        /// The attempt ended without a new primary.
        Undone = "undone",
    }
}

coded! {
    /// The state of a step, or of one of its runs.
    StepState {
        /// It has not begun.
        Planned = "planned",
        /// It has begun and not ended.
        Running = "running",
        /// It made a change, and the change was read back.
        Done = "done",
        /// No change was needed.
        FoundDone = "found_done",
        /// Its goal is not met.
        Failed = "failed",
        /// Its change could not be read back.
        Unknown = "unknown",
    }
}

coded! {
    /// The unit of a step's progress.
    ProgressUnit {
        /// Bytes of a binlog that were scanned.
        BytesRead = "bytes_read",
        /// Bytes that were copied to another host.
        BytesCopied = "bytes_brought",
        /// Transactions that were applied.
        Transactions = "transactions",
        /// Bytes that were applied, on servers without GTIDs.
        BytesExecuted = "bytes_executed",
    }
}

coded! {
    /// How an attempt ended.
    Ending {
        /// It has not ended.
        Open = "open",
        /// The candidate is the primary.
        Promoted = "promoted",
        /// It was undone.
        Aborted = "aborted",
        /// A later attempt took its place.
        Superseded = "superseded",
    }
}

coded! {
    /// The goals of steps that clients tell apart.
    Goal {
        /// The old primary of a switchover is made read-only.
        CloseForWrites = "close_for_writes",
        /// The old primary is stopped over SSH.
        Fence = "fence",
        /// The candidate is made writable.
        OpenForWrites = "open_for_writes",
        /// The report is mailed.
        Mail = "mail",
    }
}

impl ManagerDocument {
    /// Whether the manager has this role.
    pub fn is(&self, role: ManagerRole) -> bool {
        self.role == role.code()
    }
}

impl BallotDocument {
    /// Whether the manager gave this vote.
    pub fn is(&self, vote: Vote) -> bool {
        self.answer == vote.code()
    }
}

impl ServerDocument {
    /// [`ServerDocument::semi_sync`] as a type.
    pub fn semi_sync_part(&self) -> Option<SemiSync> {
        SemiSync::of(self.semi_sync.as_deref()?)
    }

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
