//! The coded fields of the documents, as types. The fields themselves are strings, so that a client can still read
//! a document from a newer manager.

use conclave_core::model::Mode;

use super::document::{
    AttemptDocument, BallotDocument, ClusterDocument, FindingDocument, HardenDocument,
    ManagerDocument, ReasonDocument, ReportDocument, ServerDocument, StepDocument, WitnessDocument,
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
            /// Every variant.
            pub const ALL: &[Self] = &[$(Self::$variant,)+];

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
    /// A witness's part in its cluster.
    WitnessState {
        /// It acknowledges the primary's commits, and counts in a failover.
        Acknowledging = "acknowledging",
        /// It fetches a new copy of the binlog, and acknowledges nothing yet.
        Copying = "copying",
        /// A failover or a switchover has sealed it.
        Sealed = "sealed",
        /// It answers, and does not count.
        Stopped = "stopped",
        /// It does not answer.
        Unreachable = "unreachable",
        /// The cluster configuration no longer has it.
        Leaving = "leaving",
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
        /// The new primary is writable, and its commits wait for ackers that are behind.
        AwaitsAckers = "awaits_ackers",
        /// The ackers have caught up.
        Acknowledged = "acknowledged",
        /// The attempt was ended after the point of no return.
        Abandoned = "abandoned",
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
        /// A server executes transactions from a failed server's binlog.
        Rescue = "rescue",
    }
}

coded! {
    /// The refusals and problems that clients tell apart. `conclave explain CODE` describes each one.
    Reason {
        /// The last-failover interval has not ended.
        LastFailoverInterval = "gate.last_failover_interval",
        /// The leader has just stalled.
        LeaderStalled = "gate.leader_stalled",
        /// Too few managers would be left.
        NoMajority = "gate.no_majority",
        /// No leader with a majority has answered.
        NoQuorum = "gate.no_quorum",
        /// An operator must start each failover.
        NotAutomatic = "gate.not_automatic",
        /// An operator has paused failovers.
        Paused = "gate.paused",
        /// The last attempt has just been undone.
        RetryPause = "gate.retry_pause",
        /// A replica has errant transactions.
        Errant = "problem.errant",
        /// The managers know no primary.
        NoPrimary = "problem.no_primary",
        /// Another failover manager watches the primary.
        OtherManager = "problem.other_manager",
        /// Some managers suspect the primary.
        PrimaryDoubtful = "problem.primary_doubtful",
        /// The primary is confirmed down.
        PrimaryDown = "problem.primary_down",
        /// The managers do not reach the primary.
        PrimaryUnreachable = "problem.primary_unreachable",
        /// A replica does not replicate.
        ReplicaBroken = "problem.replica_broken",
        /// A server does not answer.
        ServerUnreachable = "problem.server_unreachable",
        /// More than one server is writable.
        TwoWritable = "problem.two_writable",
        /// Too few ackers are connected, so commits hang.
        LastAckerLost = "problem.last_acker_lost",
        /// No replica can be promoted.
        NoCandidate = "gate.no_candidate",
        /// A new primary would have too few ackers.
        TooFewAckers = "gate.too_few_ackers",
        /// A server lacks a setting that the mode needs.
        Requirement = "gate.requirement",
        /// A witness does not count.
        WitnessDown = "problem.witness_down",
        /// The witnesses have deleted transactions that the replicas lack.
        WitnessGap = "gate.witness_gap",
        /// The managers leave a replica alone after a change by hand.
        SetAside = "problem.set_aside",
        /// Only a copy can fill a server.
        CannotFollow = "problem.cannot_follow",
        /// A crash may have cost a server rows.
        RowsMayBeLost = "problem.rows_may_be_lost",
        NoCoverage = "gate.no_coverage",
        HostUnreachable = "problem.host_unreachable",
        /// The managers cannot take a server back.
        Unhealed = "problem.unhealed",
    }
}

impl ReasonDocument {
    /// Whether it has this code.
    pub fn is(&self, reason: Reason) -> bool {
        self.code == reason.code()
    }
}

impl FindingDocument {
    /// [`FindingDocument::code`] as a type.
    pub fn reason(&self) -> Option<Reason> {
        Reason::of(self.code.as_deref()?)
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

impl WitnessDocument {
    /// Whether the witness is in this state.
    pub fn is(&self, state: WitnessState) -> bool {
        self.state == state.code()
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
        self.pause_reason.as_deref() == Some(reason)
    }
}

impl HardenDocument {
    /// Whether the cluster is in `quorum` mode.
    pub fn is_quorum(&self) -> bool {
        self.mode == Mode::Quorum.as_str()
    }
}

#[cfg(test)]
mod tests {
    use super::Reason;
    use crate::api::catalogue;

    #[test]
    fn every_reason_has_the_code_of_a_refusal_or_problem() {
        let codes: Vec<_> = catalogue::all().iter().map(|entry| entry.code).collect();
        for reason in Reason::ALL {
            assert!(codes.contains(&reason.code()), "{reason:?}");
        }
    }
}
