//! The steps of an attempt: the goal of each, and the record of its runs.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use super::{
    Actor, Applied, Closing, DiskLog, Duties, Endpoint, Findings, GtidSet, HookCall, LinkOptions,
    Micros, Millis, Obstacle, Publication, Rescue, ServerName, Setting, StepId, Suspicion, Term,
    Vip,
};

/// What a step is to achieve. Steps are goals: met, they are recorded and nothing is done.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "kind", rename_all = "snake_case")]
pub enum StepKind {
    /// It lacks next to nothing of what the primary has executed, while that takes writes.
    Level {
        /// The primary.
        source: ServerName,
    },
    /// Nobody can write here, privileged or not, and what was committed before is on the servers
    /// that need it.
    CloseForWrites {
        /// It must have executed everything.
        candidate: ServerName,
        /// Of these servers `acks` must have received everything.
        ackers: BTreeSet<ServerName>,
        /// How many.
        acks: u32,
    },
    /// The applications' connections are cut, on a server that is closed for writes.
    CutClients,
    /// Applications can write here again, after an undone switchover.
    Reopen {
        /// Acknowledgements its commits wait for; zero: asynchronous.
        acks: u32,
    },
    /// The receiver is stopped, so this server acknowledges nothing more to its source.
    StopReceiver,
    /// mysqld of the old primary is gone over SSH, cannot come back writable, and its VIPs are
    /// dropped.
    Fence {
        /// Addresses to drop.
        vips: Vec<Vip>,
    },
    /// It has received what `target` names, from `donor`, and its receiver is stopped again.
    CatchUp {
        /// The most advanced replica.
        donor: ServerName,
        /// What must be there.
        target: GtidSet,
    },
    /// It has executed what `target` names.
    Apply {
        /// What must be executed.
        target: GtidSet,
    },
    /// It is known which transactions the binary log of this server, whose mysqld does not run, holds
    /// beside what the stopped servers had received. Changes nothing.
    ReadLog,
    /// It has executed what only a dead server's disk holds.
    Rescue {
        /// What, and where it is.
        rescue: Rescue,
    },
    /// It has no source any more.
    Detach,
    /// It replicates from `source`, having applied all it had received before.
    Follow {
        /// The new source.
        source: ServerName,
        /// Whether it is to acknowledge.
        acker: bool,
        /// Options for a server that has no link yet; an existing link keeps its own.
        options: LinkOptions,
    },
    /// Applications can write here: semi-sync source on first, then `read_only` off.
    OpenForWrites {
        /// Acknowledgements a commit waits for; zero: asynchronous.
        acks: u32,
        /// Of these servers at least `acks` must be seen connected, on themselves.
        ackers: BTreeSet<ServerName>,
        /// Servers that must not read from a revoked server (SAFETY invariant 5).
        recruits: BTreeSet<ServerName>,
    },
    /// All that [`StepKind::OpenForWrites`] asks for is there, and its commits will wait for `acks`
    /// acknowledgements from the first on: whoever opens it now does no harm.
    MakeReady {
        /// More than zero.
        acks: u32,
        /// Of these servers at least `acks` must be seen connected, on themselves.
        ackers: BTreeSet<ServerName>,
        /// Servers that must not read from a revoked server.
        recruits: BTreeSet<ServerName>,
    },
    /// The address is on this server's host and announced.
    TakeVip {
        /// The address.
        vip: Vip,
    },
    /// None of the addresses is on this server's host.
    DropVips {
        /// The addresses.
        vips: Vec<Vip>,
    },
    /// The receiver runs again, after an undone attempt.
    ResumeReceiver,
    /// Sessions that wait for lost acknowledgements are released by one more transaction.
    Wake,
    /// No application can write here: clients cut, then semi-sync source off, then read-only.
    MakeReadOnly,
    /// It is known of each transaction that the primary lacks whether it can have been acknowledged,
    /// from the record and from this server's own logs. Changes nothing.
    Examine {
        /// What the primary lacks.
        extra: GtidSet,
        /// What the record says of it.
        suspicion: Suspicion,
    },
    /// What it has extra is copied from its binary logs to a directory of its own host, and the copy
    /// was read back.
    SaveExtra {
        /// What the primary lacks.
        extra: GtidSet,
        /// Binary log files that hold it, by their full paths.
        files: Vec<String>,
    },
    /// It holds a copy of the donor's data instead of its own, read-only and without a source.
    Rebuild {
        /// The primary or a healthy replica.
        donor: ServerName,
        /// What must be gone.
        extra: GtidSet,
    },
    /// Its mysqld is started by its service manager.
    StartServer,
    /// Its service manager may start its mysqld again, after an undone attempt that had fenced it.
    Unfence,
    /// Commits here wait for so many acknowledgements, however long it takes.
    Arm {
        /// How many; zero: none, replication is asynchronous.
        acks: u32,
        /// Of these servers as many must be seen connected, on themselves.
        ackers: BTreeSet<ServerName>,
        /// Who asked for it.
        by: Actor,
    },
    /// That server cannot acknowledge here any more: its replication account is locked, its
    /// connections are ended, and everything committed before is executed.
    LockOut {
        /// The server.
        server: ServerName,
        /// Its account.
        account: String,
    },
    /// That server may replicate from here again.
    LetIn {
        /// The server.
        server: ServerName,
        /// Its account.
        account: String,
    },
    /// These settings are in force, and will be after a restart.
    Harden {
        /// The settings.
        settings: BTreeSet<Setting>,
        /// Who asked for it.
        by: Actor,
    },
    /// It replicates with that account and hears heartbeats so often.
    Relink {
        /// The account, its own from then on; `None`: as it is.
        account: Option<String>,
        /// `SOURCE_HEARTBEAT_PERIOD`, in milliseconds.
        heartbeat_ms: Millis,
        /// Its receiver stops for that only while so many of `ackers` acknowledge without it.
        acks: u32,
        /// Who acknowledges.
        ackers: BTreeSet<ServerName>,
        /// Who asked for it.
        by: Actor,
    },
    /// There is an account that may replicate, on this server and on all that get its transactions.
    MakeAccount {
        /// Its name.
        account: String,
        /// So many of `ackers` must be seen to acknowledge: as long as this waits, nobody can log in.
        acks: u32,
        /// Who acknowledges.
        ackers: BTreeSet<ServerName>,
        /// Who asked for it.
        by: Actor,
    },
    /// The scheduled events that ran on the former primary are enabled here.
    TakeDuties {
        /// What the former primary did.
        duties: Duties,
    },
    /// A script of the operators' own was called and ended well, on the leader's host.
    Hook {
        /// The call.
        call: HookCall,
    },
}

impl StepKind {
    /// A stable code; also MHA users' log lines and metric labels are made from it.
    pub fn code(&self) -> &'static str {
        match self {
            StepKind::Level { .. } => "level",
            StepKind::CloseForWrites { .. } => "close_for_writes",
            StepKind::CutClients => "cut_clients",
            StepKind::Reopen { .. } => "reopen",
            StepKind::StopReceiver => "stop_receiver",
            StepKind::Fence { .. } => "fence",
            StepKind::CatchUp { .. } => "catch_up",
            StepKind::Apply { .. } => "apply",
            StepKind::ReadLog => "read_log",
            StepKind::Rescue { .. } => "rescue",
            StepKind::Detach => "detach",
            StepKind::Follow { .. } => "follow",
            StepKind::OpenForWrites { .. } => "open_for_writes",
            StepKind::MakeReady { .. } => "make_ready",
            StepKind::TakeVip { .. } => "take_vip",
            StepKind::DropVips { .. } => "drop_vips",
            StepKind::ResumeReceiver => "resume_receiver",
            StepKind::Wake => "wake",
            StepKind::TakeDuties { .. } => "take_duties",
            StepKind::MakeReadOnly => "make_read_only",
            StepKind::Examine { .. } => "examine",
            StepKind::SaveExtra { .. } => "save_extra",
            StepKind::Rebuild { .. } => "rebuild",
            StepKind::StartServer => "start_server",
            StepKind::Unfence => "unfence",
            StepKind::Arm { .. } => "arm",
            StepKind::LockOut { .. } => "lock_out",
            StepKind::LetIn { .. } => "let_in",
            StepKind::Harden { .. } => "harden",
            StepKind::Relink { .. } => "relink",
            StepKind::MakeAccount { .. } => "make_account",
            StepKind::Hook { call } if call.mail.is_some() => "mail",
            StepKind::Hook { .. } => "hook",
        }
    }

    /// Stops a server's replication threads for a moment, to start them again.
    pub fn is_relinking(&self) -> bool {
        matches!(self, StepKind::Follow { .. } | StepKind::Relink { .. })
    }

    /// Acts on the host through its turnstile rather than on the MySQL server.
    pub fn is_remote(&self) -> bool {
        match self {
            StepKind::Fence { .. }
            | StepKind::TakeVip { .. }
            | StepKind::DropVips { .. }
            | StepKind::SaveExtra { .. }
            | StepKind::StartServer
            | StepKind::Unfence => true,
            StepKind::Level { .. }
            | StepKind::CloseForWrites { .. }
            | StepKind::CutClients
            | StepKind::Reopen { .. }
            | StepKind::StopReceiver
            | StepKind::CatchUp { .. }
            | StepKind::Apply { .. }
            | StepKind::ReadLog
            | StepKind::Rescue { .. }
            | StepKind::Detach
            | StepKind::Follow { .. }
            | StepKind::OpenForWrites { .. }
            | StepKind::MakeReady { .. }
            | StepKind::ResumeReceiver
            | StepKind::Wake
            | StepKind::TakeDuties { .. }
            | StepKind::MakeReadOnly
            | StepKind::Examine { .. }
            | StepKind::Rebuild { .. }
            | StepKind::Arm { .. }
            | StepKind::LockOut { .. }
            | StepKind::LetIn { .. }
            | StepKind::Harden { .. }
            | StepKind::Relink { .. }
            | StepKind::MakeAccount { .. }
            | StepKind::Hook { .. } => false,
        }
    }

    /// The change that the step makes to the cluster's published addresses.
    pub fn publication(&self) -> Option<Publication<'_>> {
        if let StepKind::TakeVip { vip } = self {
            return Some(Publication::Publish(Endpoint::Vip(vip)));
        }
        let StepKind::DropVips { vips } = self else { return None };
        Some(Publication::Withdraw(vips.iter().map(Endpoint::Vip).collect()))
    }

    /// It closes an old primary that answers, now or for its next start.
    pub fn shuts(&self) -> bool {
        matches!(self, StepKind::MakeReadOnly | StepKind::Harden { .. })
    }

    /// The call, if it is one of a script.
    pub fn hook(&self) -> Option<&HookCall> {
        let StepKind::Hook { call } = self else { return None };
        Some(call)
    }

    /// Whether it is the mail about its attempt, which follows when that is closed.
    pub fn is_mail(&self) -> bool {
        self.hook().is_some_and(|call| call.mail.is_some())
    }
}

/// What was read back when a step ended.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "kind", rename_all = "snake_case")]
pub enum StepEvidence {
    /// Read from the server.
    Server {
        /// `gtid_executed`.
        executed: GtidSet,
        /// Executed or in the relay log.
        received: GtidSet,
        /// `read_only`.
        read_only: bool,
        /// `Uptime`, in seconds.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        uptime_seconds: Option<u64>,
        /// Acknowledgements that its commits waited for, however long it takes, when this run of
        /// the step first looked and it took writes; `None`: they did not, or it took none.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        waited_for: Option<u32>,
        /// How writes were stopped, if they were.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        closing: Option<Closing>,
        /// How far it had executed its source's binary log.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        applied: Option<Applied>,
    },
    /// The last lines of what the command on the host printed; bounded.
    Host {
        /// The text.
        text: String,
    },
    /// What a dead server's binary log holds.
    Log {
        /// That.
        log: DiskLog,
    },
    /// The verdict on a server's extra transactions.
    Examined {
        /// That verdict.
        findings: Findings,
    },
    /// A script ended well.
    Hook {
        /// The last lines of what it printed; bounded.
        text: String,
        /// Its exit status. 10 of a script of MHA's: it did not work, and that holds nothing up.
        #[serde(default, skip_serializing_if = "is_zero")]
        status: u8,
    },
}

fn is_zero(value: &u8) -> bool {
    *value == 0
}

/// How one run of a step ended.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "kind", rename_all = "snake_case")]
pub enum StepOutcome {
    /// Acted, and the goal was read back.
    Done {
        /// What was read back.
        evidence: StepEvidence,
    },
    /// The goal was met before anything was done.
    FoundDone {
        /// What was read.
        evidence: StepEvidence,
    },
    /// The goal cannot be met, or was not met by the deadline.
    Failed {
        /// One sentence.
        why: String,
        /// What kept a server from getting transactions; `None`: nothing that a decision depends on. Applying a
        /// command never looks at it, so that managers which do not know it get on with those that do.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        obstacle: Option<Obstacle>,
    },
    /// An act was sent and its effect could not be read back.
    Unknown {
        /// One sentence.
        why: String,
    },
}

impl StepOutcome {
    /// A failure that is a sentence and no more.
    pub fn failed(why: String) -> Self {
        Self::Failed { why, obstacle: None }
    }

    /// The evidence that the goal is met, if it is.
    pub fn evidence(&self) -> Option<&StepEvidence> {
        match self {
            StepOutcome::Done { evidence } | StepOutcome::FoundDone { evidence } => Some(evidence),
            StepOutcome::Failed { .. } | StepOutcome::Unknown { .. } => None,
        }
    }

    /// Why the goal is not met, or not known to be.
    pub fn why(&self) -> Option<&str> {
        match self {
            StepOutcome::Failed { why, .. } | StepOutcome::Unknown { why } => Some(why),
            StepOutcome::Done { .. } | StepOutcome::FoundDone { .. } => None,
        }
    }
}

/// One run of a step by one leader.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StepRun {
    /// The leader's term.
    pub term: Term,
    /// Group log index of the beginning: the order of events.
    pub begun: u64,
    /// How it ended; `None`: still running, or its leader was lost.
    pub outcome: Option<StepOutcome>,
    /// From lock to read-back, as measured by the leader.
    pub took_us: Micros,
    /// From the opening of the attempt, as measured by the leader that ended it; `None` if that
    /// leader did not see the opening.
    pub ended_at_us: Option<Micros>,
}

impl StepRun {
    /// What it failed at.
    pub fn obstacle(&self) -> Option<Obstacle> {
        let StepOutcome::Failed { obstacle, .. } = self.outcome.as_ref()? else { return None };
        *obstacle
    }
}

/// A planned step and all its runs.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StepRecord {
    /// Idempotency key.
    pub id: StepId,
    /// The server acted on.
    pub target: ServerName,
    /// The goal.
    pub goal: StepKind,
    /// Its runs, oldest first; the last [`StepRecord::RUNS`] are kept.
    pub runs: Vec<StepRun>,
}

impl StepRecord {
    /// How many runs are kept per step.
    pub const RUNS: usize = 8;

    /// What its last run failed at.
    pub fn obstacle(&self) -> Option<Obstacle> {
        self.runs.last()?.obstacle()
    }

    /// The outcome of the last run, if it ended.
    pub fn outcome(&self) -> Option<&StepOutcome> {
        self.runs.last().and_then(|run| run.outcome.as_ref())
    }

    /// The evidence that the goal was met in the last run.
    pub fn met(&self) -> Option<&StepEvidence> {
        self.outcome().and_then(StepOutcome::evidence)
    }

    /// A run of it may have changed something. One that found its goal met has not.
    pub fn may_have_acted(&self) -> bool {
        let found = |run: &StepRun| matches!(run.outcome, Some(StepOutcome::FoundDone { .. }));
        self.runs.len() >= Self::RUNS || self.runs.iter().any(|run| !found(run))
    }

    /// The last run ended without meeting the goal.
    pub fn has_failed(&self) -> bool {
        self.outcome().is_some_and(|outcome| outcome.evidence().is_none())
    }
}
