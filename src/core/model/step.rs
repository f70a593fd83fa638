//! The steps of an attempt: the goal of each, and the record of its runs.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use super::{
    Actor, Applied, Closing, DiskLog, Durability, Duties, Endpoint, Findings, GtidSet, Holding,
    HookCall, HookEvent, LinkOptions, Micros, Millis, Obstacle, Publication, Rescue, ServerName,
    Setting, StepId, Suspicion, Task, Term, Vip, WitnessTask,
    rewind::{Rewind, RewindTask, Succession},
};

/// The goal of a step on its target server. If the goal is already met, the step records that and changes nothing.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "kind", rename_all = "snake_case")]
pub enum StepKind {
    /// The replica has nearly caught up with the primary, which is still writable.
    Level {
        /// The primary.
        source: ServerName,
    },
    /// No client can write here, privileged or not. The candidate and the ackers have every committed transaction.
    CloseForWrites {
        /// The server that must have executed every transaction.
        candidate: ServerName,
        /// At least `acks` of these servers must have received every transaction.
        ackers: BTreeSet<ServerName>,
        /// The number of ackers needed.
        acks: u32,
    },
    /// The applications are disconnected from this read-only server.
    CutClients,
    /// Applications can write here again, after an undone switchover.
    Reopen {
        /// Acknowledgements its commits wait for; zero: asynchronous.
        acks: u32,
    },
    /// The receiver is stopped, so this server acknowledges nothing more to its source.
    StopReceiver,
    /// The old primary's mysqld is killed over SSH and cannot restart writable. Its VIPs are dropped.
    Fence {
        /// Addresses to drop.
        vips: Vec<Vip>,
    },
    /// The server has received `target` from `donor`, and its receiver is stopped again.
    CatchUp {
        /// The most advanced replica.
        donor: ServerName,
        /// The transactions to receive.
        target: GtidSet,
    },
    /// The server has executed `target`.
    Apply {
        /// The transactions to execute.
        target: GtidSet,
    },
    /// The binary log of this server, whose mysqld is down, is searched for transactions that the stopped servers have
    /// not received. The step changes nothing.
    ReadLog,
    /// The server has executed the transactions that only a dead server's disk holds.
    Rescue {
        /// The transactions, and their location.
        rescue: Rescue,
    },
    /// The server has no source any more.
    Detach,
    /// The server replicates from `source`, and has applied the transactions that it had received before.
    Follow {
        /// The new source.
        source: ServerName,
        /// Whether the server acknowledges its source's commits.
        acker: bool,
        /// Options for a server that has no replication channel yet. An existing channel keeps its options.
        options: LinkOptions,
    },
    /// Applications can write here: semi-sync source on first, then `read_only` off.
    OpenForWrites {
        /// Acknowledgements a commit waits for; zero: asynchronous.
        acks: u32,
        /// At least `acks` of these servers must report that they are connected.
        ackers: BTreeSet<ServerName>,
        /// Servers that must not read from a revoked server (safety invariant 5).
        recruits: BTreeSet<ServerName>,
    },
    /// Every precondition of [`StepKind::OpenForWrites`] holds, and the first commit will wait for `acks`
    /// acknowledgements. From then on a hook can safely make the server writable.
    MakeReady {
        /// More than zero.
        acks: u32,
        /// At least `acks` of these servers must report that they are connected.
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
    /// A publisher holds this server as the primary.
    Publish {
        /// The name of the [`super::Destination`].
        destination: String,
    },
    /// A proxy sends no new transactions to this primary, and the running ones have ended.
    Drain {
        /// The name of the [`super::Destination`].
        destination: String,
    },
    /// Each `conclave proxy` holds new commands for this primary, and the running transactions have ended.
    Hold {
        /// The longest wait.
        limit_ms: Millis,
    },
    /// The receiver runs again, after an undone attempt.
    ResumeReceiver,
    /// Sessions that wait for lost acknowledgements are released by one more transaction.
    Wake,
    /// The primary's commits no longer keep its ackers out. Waiting commits hold their connections, so `max_connections`
    /// is raised until an acker has logged in, and is then set back.
    MakeRoom,
    /// No application can write here. The order is: disconnect the clients, disable the semi-sync source, set
    /// read-only.
    MakeReadOnly,
    /// Determines for each errant transaction whether it can have been acknowledged, from the record and from this
    /// server's own logs. The step changes nothing.
    Examine {
        /// The errant transactions.
        extra: GtidSet,
        /// The record's evidence about them.
        suspicion: Suspicion,
    },
    /// The errant transactions are copied from the server's binary logs to a directory on its host, and the copy is
    /// read back. Without an `ssh` login, that directory is the leader's.
    SaveExtra {
        /// The errant transactions.
        extra: GtidSet,
        /// The full paths of the binary log files that hold them.
        files: Vec<String>,
    },
    /// The server's data is replaced by a copy of the donor's. The server is read-only and has no source.
    Rebuild {
        /// The primary or a healthy replica.
        donor: ServerName,
        /// The errant transactions that must be gone.
        extra: GtidSet,
    },
    /// Its mysqld is started by its service manager, or else with the command line that the fence has noted.
    StartServer,
    /// Its service manager may start its mysqld again, after an undone attempt that had fenced it.
    Unfence,
    /// Commits here wait for `acks` acknowledgements, without a timeout.
    Arm {
        /// The number of acknowledgements; zero: replication is asynchronous.
        acks: u32,
        /// At least `acks` of these servers must report that they are connected.
        ackers: BTreeSet<ServerName>,
        /// The requester.
        by: Actor,
    },
    /// `server` can no longer acknowledge commits here. Its replication account is locked, its connections are killed,
    /// and every earlier commit is executed.
    LockOut {
        /// The server.
        server: ServerName,
        /// Its account.
        account: String,
    },
    /// `server` may replicate from here again.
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
        /// The requester.
        by: Actor,
    },
    /// The server replicates with this account and this heartbeat period.
    Relink {
        /// The server's own account from now on; `None`: the account is unchanged.
        account: Option<String>,
        /// `SOURCE_HEARTBEAT_PERIOD`, in milliseconds.
        heartbeat_ms: Millis,
        /// The step stops the receiver only while this many other `ackers` acknowledge.
        acks: u32,
        /// The primary's ackers.
        ackers: BTreeSet<ServerName>,
        /// The requester.
        by: Actor,
        /// The channel also gets the managers' current password of that account.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        renews_password: bool,
    },
    /// A replication account exists on this server, and on every server that gets its transactions.
    MakeAccount {
        /// Its name.
        account: String,
        /// This many `ackers` must be seen to acknowledge. While the statement waits for them, no client can log in.
        acks: u32,
        /// The primary's ackers.
        ackers: BTreeSet<ServerName>,
        /// The requester.
        by: Actor,
    },
    /// The scheduled events that ran on the former primary are enabled here.
    TakeDuties {
        /// The former primary's scheduled events.
        duties: Duties,
    },
    /// The server flushes its logs as `level` says.
    Durability {
        /// How often the logs are flushed.
        level: Durability,
    },
    /// An operator's script has run successfully on the leader's host.
    Hook {
        /// The call.
        call: HookCall,
    },
    /// A MariaDB replica applies the primary's transactions, although a local statement has taken one of their numbers.
    Overtake,
    /// A routine's own change is made.
    Task {
        /// The change.
        task: Task,
    },
    /// The target is a binlog witness, and has done this task.
    Witness {
        /// The task.
        #[serde(flatten)]
        task: WitnessTask,
    },
    /// The account of a removed witness, or of a replaced server, is locked through the binlog. No later primary accepts it either.
    LockWitness {
        /// The witness or the server.
        witness: ServerName,
        /// Its replication account.
        account: String,
    },
    /// A step of the rewind of a crashed primary.
    Rewind {
        /// The step.
        #[serde(flatten)]
        task: RewindTask,
    },
    /// Finds out how a mysqld with relaxed flushing has ended. The step changes nothing.
    ExamineCrash {
        /// The process.
        relaxed: super::crash::Relaxed,
    },
}

/// The fixed facts about one kind of step.
struct Row {
    code: &'static str,
    site: Site,
    /// The stages of an attempt in which it may begin. A step without any is only a repair task.
    stages: &'static [StageName],
}

#[derive(PartialEq)]
enum Site {
    /// The step sends commands to the server's host, over SSH.
    Host,
    /// Every other step.
    Server,
}

/// A [`super::Stage`] without its data.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum StageName {
    Freeze,
    Recover,
    Promote,
    Repoint,
    Undo,
}

impl StepKind {
    /// The replica that this step may make its server replicate from.
    pub(crate) fn donor(&self) -> Option<&ServerName> {
        let Self::CatchUp { donor, target } = self else { return None };
        (!target.is_of_places()).then_some(donor)
    }

    #[rustfmt::skip]
    fn row(&self) -> Row {
        use {Site::*, StageName::*};
        const FORWARD: &[StageName] = &[Freeze, Recover, Promote, Repoint];
        let (code, site, stages): (_, _, &[StageName]) = match self {
            Self::Level { .. } =>          ("level",            Server, &[Freeze]),
            Self::CloseForWrites { .. } => ("close_for_writes", Server, &[Freeze]),
            // These two run on the old primary of a switchover, once the new primary has the VIPs.
            Self::CutClients =>            ("cut_clients",      Server, &[Promote, Repoint]),
            Self::DropVips { .. } =>       ("drop_vips",        Host,   &[Promote, Repoint]),
            Self::Reopen { .. } =>         ("reopen",           Server, &[Undo]),
            Self::StopReceiver =>          ("stop_receiver",    Server, &[Freeze]),
            Self::Fence { .. } =>          ("fence",            Host,   FORWARD),
            Self::CatchUp { .. } =>        ("catch_up",         Server, &[Recover]),
            Self::Apply { .. } =>          ("apply",            Server, &[Recover]),
            Self::ReadLog =>               ("read_log",         Server, &[Freeze]),
            // Replicas without GTIDs get their missing transactions before they are repointed.
            Self::Rescue { .. } =>         ("rescue",           Server, &[Recover, Repoint]),
            Self::Detach =>                ("detach",           Server, &[Promote]),
            // Before the point of no return, only a switchover repoints a replica. See `Attempt::allows`.
            Self::Follow { .. } =>         ("follow",           Server, &[Freeze, Promote, Repoint, Undo]),
            Self::OpenForWrites { .. } =>  ("open_for_writes",  Server, &[Promote]),
            Self::MakeReady { .. } =>      ("make_ready",       Server, &[Promote]),
            Self::TakeVip { .. } =>        ("take_vip",         Host,   &[Promote]),
            Self::Publish { .. } =>        ("publish",          Server, &[Promote, Repoint, Undo]),
            Self::Drain { .. } =>          ("drain",            Server, &[Freeze]),
            Self::Hold { .. } =>           ("hold",             Server, &[Freeze]),
            Self::ResumeReceiver =>        ("resume_receiver",  Server, &[Undo]),
            Self::Witness { task } => match task {
                WitnessTask::Copy { .. } =>        ("copy_binlog",   Server, &[]),
                WitnessTask::Acknowledge { .. } => ("admit_witness", Server, &[Promote, Undo]),
                WitnessTask::Seal { .. } =>        ("seal",          Server, &[Freeze]),
                WitnessTask::Forget =>             ("forget_copy",   Server, &[]),
            },
            Self::LockWitness { .. } =>    ("lock_witness",     Server, &[]),
            Self::Rewind { task } => match task {
                RewindTask::DelayStart { .. } =>     ("delay_start",     Host,   &[]),
                RewindTask::NoteSuccession { .. } => ("note_succession", Server, &[]),
                RewindTask::Prepare { .. } =>        ("prepare_rewind",  Host,   &[]),
                RewindTask::Cut { .. } =>            ("cut_binlog",      Host,   &[]),
                RewindTask::RenewIdentity { .. } =>  ("renew_identity",  Host,   &[]),
            },
            Self::Overtake =>              ("overtake",         Server, &[]),
            Self::Task { task: Task::CommitEmpty(_) } =>  ("commit_empty",  Server, &[]),
            Self::Task { task: Task::SkipUnlogged(_) } => ("skip_unlogged", Server, &[]),
            Self::Task { .. } =>           ("task",             Server, &[]),
            Self::Wake =>                  ("wake",             Server, &[Undo]),
            Self::MakeRoom =>              ("make_room",        Server, &[]),
            Self::TakeDuties { .. } =>     ("take_duties",      Server, &[Repoint]),
            Self::MakeReadOnly =>          ("make_read_only",   Server, &[Freeze]),
            Self::Examine { .. } =>        ("examine",          Server, &[]),
            Self::ExamineCrash { .. } =>   ("examine_crash",    Server, &[]),
            Self::SaveExtra { .. } =>      ("save_extra",       Host,   &[]),
            Self::Rebuild { .. } =>        ("rebuild",          Server, &[]),
            Self::StartServer =>           ("start_server",     Host,   &[]),
            Self::Unfence =>               ("unfence",          Host,   &[Undo]),
            Self::Arm { .. } =>            ("arm",              Server, &[]),
            Self::LockOut { .. } =>        ("lock_out",         Server, &[]),
            Self::LetIn { .. } =>          ("let_in",           Server, &[]),
            Self::Harden { .. } =>         ("harden",           Server, &[Freeze]),
            Self::Relink { .. } =>         ("relink",           Server, &[]),
            Self::MakeAccount { .. } =>    ("make_account",     Server, &[]),
            Self::Durability { level } => {
                let code = match level {
                    Durability::Relaxed => "relax_flushing",
                    Durability::Flushed => "flush_logs",
                    Durability::Full => "restore_flushing",
                };
                (code, Server, &[Recover])
            }
            Self::Hook { call } => {
                let stages: &[StageName] = match call.event {
                    HookEvent::Opened => FORWARD,
                    HookEvent::Closing => &[Freeze],
                    HookEvent::Promoting => &[Promote, Repoint],
                    HookEvent::Published | HookEvent::Finished => &[Repoint],
                    HookEvent::Undone => &[Undo],
                    HookEvent::Alert => &[],
                };
                (if call.mail.is_some() { "mail" } else { "hook" }, Server, stages)
            }
        };
        Row { code, site, stages }
    }

    /// A stable code. MHA-style log lines and metric labels are also made from it.
    pub fn code(&self) -> &'static str {
        self.row().code
    }

    pub(super) fn may_begin_in(&self, stage: StageName) -> bool {
        self.row().stages.contains(&stage)
    }

    /// Whether the step stops a server's replication threads briefly and starts them again.
    pub fn is_relinking(&self) -> bool {
        matches!(
            self,
            StepKind::Follow { .. }
                | StepKind::Relink { .. }
                | StepKind::Task { task: Task::UseGtid }
        )
    }

    /// Whether the step acts on the host, behind the fencing-token check, and not on the MySQL server.
    pub fn is_remote(&self) -> bool {
        self.row().site == Site::Host
    }

    /// The change that the step makes to the cluster's published addresses.
    pub fn publication(&self) -> Option<Publication<'_>> {
        if let StepKind::TakeVip { vip } = self {
            return Some(Publication::Publish(Endpoint::Vip(vip)));
        }
        let StepKind::DropVips { vips } = self else { return None };
        Some(Publication::Withdraw(vips.iter().map(Endpoint::Vip).collect()))
    }

    /// Whether the step calls a fence agent.
    pub fn powers_off(&self) -> bool {
        self.hook().is_some_and(|call| call.fence_agent.is_some())
    }

    /// Whether the step is a fence that runs only if the fence over SSH does not help.
    pub fn is_fallback(&self) -> bool {
        self.shuts() || self.powers_off()
    }

    /// The step's own time limit, if it calls a script or an agent.
    pub(crate) fn own_deadline(&self) -> Option<super::Millis> {
        let vips = match self {
            StepKind::Hook { call } => return Some(call.deadline_ms),
            StepKind::TakeVip { vip } => std::slice::from_ref(vip),
            StepKind::DropVips { vips } => vips,
            _ => return None,
        };
        vips.iter().filter_map(|vip| Some(vip.agent.as_ref()?.deadline_ms)).max()
    }

    /// The name of the publisher's destination that the step writes to.
    pub fn destination(&self) -> Option<&str> {
        let (StepKind::Publish { destination } | StepKind::Drain { destination }) = self else {
            return None;
        };
        Some(destination)
    }

    /// Whether a switchover must have met the step before any client waits.
    pub(crate) fn precedes_hold(&self) -> bool {
        matches!(self, StepKind::Level { .. } | StepKind::Follow { .. })
    }

    /// Whether the step makes the clients of a proxy wait. It runs once, and a switchover goes on if it fails.
    pub(crate) fn pauses_clients(&self) -> bool {
        matches!(self, StepKind::Drain { .. } | StepKind::Hold { .. })
    }

    /// Whether the step may begin and end after its attempt has ended.
    pub fn outlives_attempt(&self) -> bool {
        self.is_mail() || matches!(self, StepKind::Publish { .. })
    }

    /// Whether the step makes a reachable old primary read-only, now or at its next start.
    pub fn shuts(&self) -> bool {
        matches!(self, StepKind::MakeReadOnly | StepKind::Harden { .. })
    }

    /// Whether the step seals a witness.
    pub(crate) fn seals(&self) -> bool {
        matches!(self, StepKind::Witness { task: WitnessTask::Seal { .. } })
    }

    /// Whether the step makes a witness acknowledge the primary's commits.
    pub(crate) fn admits_witness(&self) -> bool {
        matches!(self, StepKind::Witness { task: WitnessTask::Acknowledge { .. } })
    }

    /// Whether the step makes a replica or a witness follow a primary.
    pub(crate) fn connects(&self) -> bool {
        matches!(self, StepKind::Follow { .. }) || self.admits_witness()
    }

    /// The hook call, if the step is one.
    pub fn hook(&self) -> Option<&HookCall> {
        let StepKind::Hook { call } = self else { return None };
        Some(call)
    }

    /// Whether the step sends the mail about its attempt, after the attempt has ended.
    pub fn is_mail(&self) -> bool {
        self.hook().is_some_and(|call| call.mail.is_some())
    }
}

/// The state that was read back when a step ended.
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
        /// The acknowledgements that the server's commits waited for, without a timeout, at this run's first probe.
        /// `None`: commits did not wait, or the server was read-only.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        waited_for: Option<u32>,
        /// How writes were stopped, if they were.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        closing: Option<Closing>,
        /// The position up to which the server had executed its source's binary log.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        applied: Option<Applied>,
    },
    /// The last lines of the output of the command on the host, limited in size.
    Host {
        /// The text.
        text: String,
    },
    /// The contents of a dead server's binary log.
    Log {
        /// The contents.
        log: DiskLog,
    },
    /// The verdict on a server's errant transactions.
    Examined {
        /// That verdict.
        findings: Findings,
    },
    /// A script succeeded.
    Hook {
        /// The last lines of its output, limited in size.
        text: String,
        /// Its exit status. For an MHA script, 10 means that the script failed and the attempt continues.
        #[serde(default, skip_serializing_if = "is_zero")]
        status: u8,
    },
    /// A witness has stored its seal.
    Sealed {
        /// Its transactions.
        holding: Holding,
    },
    /// The state of a rewind.
    Rewind {
        /// That state.
        rewind: Rewind,
    },
    /// The record of a failover for its old primary.
    Succession {
        /// That record.
        succession: Box<Succession>,
    },
    /// The end of a mysqld with relaxed flushing.
    Ended {
        /// That end.
        ending: super::crash::Ending,
    },
}

fn is_zero(value: &u8) -> bool {
    *value == 0
}

/// How one run of a step ended.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "kind", rename_all = "snake_case")]
pub enum StepOutcome {
    /// The step acted, and the goal was read back.
    Done {
        /// The state that was read back.
        evidence: StepEvidence,
    },
    /// The goal was met before the step acted.
    FoundDone {
        /// The state that was read.
        evidence: StepEvidence,
    },
    /// The goal cannot be met, or was not met by the deadline.
    Failed {
        /// One sentence.
        why: String,
        /// The obstacle that kept a server from getting transactions; `None`: no obstacle that a decision depends on.
        /// Only [`Obstacle::Torn`] and [`Obstacle::Restart`] change the state. They wait for their formats, so managers that do not know this field stay compatible.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        obstacle: Option<Obstacle>,
        /// A person holds the applier. This is no [`Obstacle`], because managers of earlier releases cannot read a new one.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        is_held: bool,
    },
    /// An action was sent, and its effect could not be read back.
    Unknown {
        /// One sentence.
        why: String,
    },
}

impl StepOutcome {
    /// A failure with a reason and no obstacle.
    pub fn failed(why: String) -> Self {
        Self::Failed { why, obstacle: None, is_held: false }
    }

    /// A failure at an obstacle.
    pub fn failed_at(obstacle: impl Into<Option<Obstacle>>, why: String) -> Self {
        Self::Failed { why, obstacle: obstacle.into(), is_held: false }
    }

    /// This failure, with a person's hold as its cause.
    pub(crate) fn at_hold(mut self) -> Self {
        if let Self::Failed { is_held, .. } = &mut self {
            *is_held = true;
        }
        self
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
    /// The Raft log index of the run's beginning. It gives the order of events.
    pub begun: u64,
    /// How it ended; `None`: still running, or its leader was lost.
    pub outcome: Option<StepOutcome>,
    /// From lock to read-back, as measured by the leader.
    pub took_us: Micros,
    /// The time since the attempt began, as measured by the leader that ended the run; `None` if that leader did not
    /// see the attempt begin.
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

    /// Whether the step only saves time, and has failed. The attempt goes on without it.
    pub fn is_skipped(&self) -> bool {
        self.goal == StepKind::Durability { level: Durability::Relaxed } && self.has_failed()
    }

    /// The obstacle on which the last run failed.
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

    /// Whether a run may have changed something. A run that found its goal met has not.
    pub fn may_have_acted(&self) -> bool {
        let found = |run: &StepRun| matches!(run.outcome, Some(StepOutcome::FoundDone { .. }));
        self.runs.len() >= Self::RUNS || self.runs.iter().any(|run| !found(run))
    }

    /// The last run ended without meeting the goal.
    pub fn has_failed(&self) -> bool {
        self.outcome().is_some_and(|outcome| outcome.evidence().is_none())
    }
}
