//! The commands of the Raft log. Imperative, small, and each with what it expects to find.

use std::{collections::BTreeMap, fmt};

use serde::{Deserialize, Serialize};

use super::GroupState;
use crate::model::{
    Actor, ClusterDefinition, ClusterName, Duties, Election, Epoch, FailoverId, Files, FirstCommit,
    GtidSet, Guard, Micros, Opening, Outcome, Rejection, Rejoin, ServerName, StepId, StepKind,
    StepOutcome, Term,
};

/// A step to be added to the record; the state numbers it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Planned {
    /// The server acted on.
    pub target: ServerName,
    /// What is to be achieved.
    pub goal: StepKind,
}

/// A change of the replicated state.
///
/// Tagged from the outside: within an inside tag serde reads no map with numbers for keys, and the
/// tally in an opening has one.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Command {
    /// Put a cluster's definition in, or a new version of it.
    ApplyDefinition {
        /// The definition.
        definition: Box<ClusterDefinition>,
        /// Version it replaces; `None`: whatever there is.
        replaces: Option<u64>,
        /// Who.
        actor: Actor,
    },
    /// Applies an operator's cluster file. Unlike a command's change, it adds nothing to [`super::ClusterState::changes`].
    ApplyFile {
        /// The file, merged with the changes that stay.
        definition: Box<ClusterDefinition>,
        /// The version that it replaces; `None`: any.
        replaces: Option<u64>,
        /// Who.
        actor: Actor,
        /// The version and the key of each change that the file has, or overrides.
        settled: Vec<(u64, Vec<String>)>,
    },
    /// Defines a cluster that a lost group has managed. A cluster that exists keeps its own record.
    Restore {
        /// The definition.
        definition: Box<ClusterDefinition>,
        /// The part of the lost group's record that still counts.
        inheritance: Box<super::Inheritance>,
    },
    /// Look after a cluster no more.
    RemoveCluster {
        /// The cluster.
        cluster: ClusterName,
    },
    /// Go on with a cluster whose former managers are lost, in a later generation of epochs.
    TakeOver {
        /// The cluster.
        cluster: ClusterName,
        /// The first epoch of that generation, higher than all that its servers and hosts have seen.
        epoch: Epoch,
    },
    /// No automatic failover until resumed.
    Pause {
        /// The cluster.
        cluster: ClusterName,
        /// Who.
        actor: Actor,
        /// Why; shown in status.
        reason: String,
    },
    /// Automatic failover again.
    Resume {
        /// The cluster.
        cluster: ClusterName,
    },
    /// The primary was found by looking at the servers.
    Adopt {
        /// The cluster.
        cluster: ClusterName,
        /// The primary.
        primary: ServerName,
        /// What it has executed.
        executed: GtidSet,
        /// Identities of the servers seen.
        uuids: BTreeMap<ServerName, String>,
    },
    /// Identities of servers that were not known yet.
    Identify {
        /// The cluster.
        cluster: ClusterName,
        /// Name to uuid.
        uuids: BTreeMap<ServerName, String>,
    },
    /// Notes where a server's files are on its host.
    LearnFiles {
        /// The cluster.
        cluster: ClusterName,
        /// The server.
        server: ServerName,
        /// Its files.
        files: Files,
    },
    /// Sets [`super::Member::tls_key`].
    RecordKey {
        /// The cluster.
        cluster: ClusterName,
        /// The server.
        server: ServerName,
        /// The value that the decision was made on.
        before: Option<crate::model::ServerKey>,
        /// The new value.
        key: Option<crate::model::ServerKey>,
    },
    /// Notes the newest known traits of a server.
    LearnTraits {
        /// The cluster.
        cluster: ClusterName,
        /// The server.
        server: ServerName,
        /// Its traits.
        traits: Box<crate::model::Traits>,
    },
    /// Notes what the primary does that its replicas do not.
    LearnDuties {
        /// The cluster.
        cluster: ClusterName,
        /// The epoch in which the primary was asked.
        epoch: Epoch,
        /// Its duties.
        duties: Duties,
    },
    /// Open an attempt: epoch `expected` becomes `expected + 1`.
    OpenAttempt {
        /// The cluster.
        cluster: ClusterName,
        /// The epoch that the decision was made in.
        expected: Epoch,
        /// What was known.
        opening: Box<Opening>,
        /// The steps of stage Freeze.
        steps: Vec<Planned>,
    },
    /// A step is about to act; its session holds the lock already.
    BeginStep {
        /// The cluster.
        cluster: ClusterName,
        /// The step.
        step: StepId,
    },
    /// A step ended.
    EndStep {
        /// The cluster.
        cluster: ClusterName,
        /// The step.
        step: StepId,
        /// The term in which this run began.
        begun_in: Term,
        /// How it ended.
        outcome: StepOutcome,
        /// From lock to read-back.
        took_us: Micros,
        /// Since the opening, if this leader saw it.
        at_us: Option<Micros>,
    },
    /// Freeze -> Recover.
    Elect {
        /// The cluster.
        cluster: ClusterName,
        /// The attempt.
        epoch: Epoch,
        /// The choice.
        election: Box<Election>,
        /// The steps of stage Recover.
        steps: Vec<Planned>,
        /// Since the opening.
        at_us: Option<Micros>,
    },
    /// Recover -> Promote; the point of no return.
    PassPointOfNoReturn {
        /// The cluster.
        cluster: ClusterName,
        /// The attempt.
        epoch: Epoch,
        /// What the candidate has executed, read back.
        executed: GtidSet,
        /// The steps of stage Promote.
        steps: Vec<Planned>,
        /// Since the opening.
        at_us: Option<Micros>,
    },
    /// Promote -> Repoint: the new primary takes writes.
    EnterRepoint {
        /// The cluster.
        cluster: ClusterName,
        /// The attempt.
        epoch: Epoch,
        /// The steps of stage Repoint.
        steps: Vec<Planned>,
        /// Since the opening.
        at_us: Option<Micros>,
    },
    /// Freeze or Recover -> Undo.
    Undo {
        /// The cluster.
        cluster: ClusterName,
        /// The attempt.
        epoch: Epoch,
        /// Why.
        why: String,
        /// The steps of stage Undo.
        steps: Vec<Planned>,
        /// Since the opening.
        at_us: Option<Micros>,
    },
    /// The attempt is over.
    CloseAttempt {
        /// The cluster.
        cluster: ClusterName,
        /// The attempt.
        epoch: Epoch,
        /// How it ended.
        outcome: Outcome,
        /// Since the opening.
        at_us: Option<Micros>,
    },
    /// A guard on a server's host is about to be granted a lease, or is none any more.
    Guard {
        /// The cluster.
        cluster: ClusterName,
        /// The server.
        server: ServerName,
        /// The guard; `None`: there is none that its server can be relied on to be closed by.
        guard: Option<Guard>,
        /// With no guard: the run that has stopped, if one said so.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        stopped: Option<String>,
    },
    /// The lease of a server that is revoked has run out: it takes no writes (docs/internals/fence-proofs.md).
    Lapse {
        /// The cluster.
        cluster: ClusterName,
        /// The attempt.
        epoch: Epoch,
        /// The server.
        server: ServerName,
        /// Since the opening.
        at_us: Option<Micros>,
    },
    /// Something to be put right outside an attempt: one step, one per server at a time.
    #[serde(rename = "plan_chore")]
    PlanRepair {
        /// The cluster.
        cluster: ClusterName,
        /// The epoch that the decision was made in.
        epoch: Epoch,
        /// The step.
        planned: Planned,
    },
    /// A repair task that is not running any more, and that nobody needs.
    #[serde(rename = "drop_chore")]
    DropRepair {
        /// The cluster.
        cluster: ClusterName,
        /// The step.
        step: StepId,
    },
    /// A server has transactions that the primary lacks.
    Quarantine {
        /// The cluster.
        cluster: ClusterName,
        /// The epoch that the decision was made in.
        epoch: Epoch,
        /// The server.
        server: ServerName,
        /// The transactions.
        errant: GtidSet,
    },
    /// An operator wants a server back that is no member now.
    Rejoin {
        /// The cluster.
        cluster: ClusterName,
        /// The epoch that the decision was made in.
        epoch: Epoch,
        /// The server.
        server: ServerName,
        /// Who, and what is discarded.
        rejoin: Rejoin,
    },
    /// An operator works on a server, or is done with it.
    LeaveOut {
        /// The cluster.
        cluster: ClusterName,
        /// The server.
        server: ServerName,
        /// Who works on it; `None`: it comes back.
        by: Option<Actor>,
    },
    /// [`Command::LeaveOut`] with a reason.
    Drain {
        /// The cluster.
        cluster: ClusterName,
        /// The server.
        server: ServerName,
        /// Who works on it.
        by: Actor,
        /// Why; shown in status.
        reason: String,
    },
    /// Sets one entry of [`super::ClusterState::alerted`].
    NoteAlert {
        /// The cluster.
        cluster: ClusterName,
        /// The receiver's name.
        receiver: String,
        /// The value that the decision was made on.
        before: Option<crate::model::alert::Alerted>,
        /// The new value.
        alerted: crate::model::alert::Alerted,
    },
    /// Ends an attempt in stage promote. The candidate stays the primary on record.
    Abandon {
        /// The cluster.
        cluster: ClusterName,
        /// The attempt.
        epoch: Epoch,
        /// The reason, for the report.
        why: String,
        /// The time since the attempt began.
        at_us: Option<Micros>,
        /// See [`super::ClusterState::owed_calls`].
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        calls: Vec<crate::model::HookCall>,
    },
    /// Ends the running last-failover interval. The next failover starts a new one.
    EndInterval {
        /// The cluster.
        cluster: ClusterName,
    },
    /// Records the progress of the running last-failover interval.
    NoteInterval {
        /// The cluster.
        cluster: ClusterName,
        /// The failover that has begun the interval.
        epoch: Epoch,
        /// At least this time has passed since its point of no return.
        passed_ms: u64,
    },
    /// Accepts another server under the name of a replica.
    AcceptIdentity {
        /// The cluster.
        cluster: ClusterName,
        /// The name.
        server: ServerName,
        /// The identity of the server that answers now.
        uuid: String,
    },
    /// Adds to [`super::ClusterState::accepted`].
    AcceptErrant {
        /// The cluster.
        cluster: ClusterName,
        /// The epoch that the decision was made in.
        epoch: Epoch,
        /// The transactions.
        errant: GtidSet,
    },
    /// Adds to [`super::Member::tolerated`], and ends the server's quarantine.
    Tolerate {
        /// The cluster.
        cluster: ClusterName,
        /// The epoch that the decision was made in.
        epoch: Epoch,
        /// The server.
        server: ServerName,
        /// The transactions.
        errant: GtidSet,
    },
    /// Records how long the first commit of a new primary waits for its ackers.
    NoteFirstCommit {
        /// The cluster.
        cluster: ClusterName,
        /// The attempt that promoted the primary.
        epoch: Epoch,
        /// The state that a probe has shown.
        state: FirstCommit,
        /// The time of that probe, since the attempt began.
        at_us: Micros,
    },
    /// Sets the end of a pause or a drain.
    Expire {
        /// The cluster.
        cluster: ClusterName,
        /// The drained server; `None`: the pause.
        server: Option<ServerName>,
        /// The end, in milliseconds since 1970.
        at_wall_ms: u64,
    },
    /// Ends the pause and the drains whose time is up.
    EndExpired {
        /// The cluster.
        cluster: ClusterName,
        /// The leader's time, in milliseconds since 1970.
        wall_ms: u64,
    },
    /// Sets [`super::Member::amendment`].
    Amend {
        /// The cluster.
        cluster: ClusterName,
        /// The server.
        server: ServerName,
        /// The new value.
        amendment: Option<super::Amendment>,
    },
    /// Every server has GTIDs now.
    AdoptGtids {
        /// The cluster.
        cluster: ClusterName,
        /// The epoch that the decision was made in.
        epoch: Epoch,
        /// The primary's transactions.
        executed: GtidSet,
    },
    /// Another group manages the cluster. This group changes no server until an operator takes the cluster over.
    Cede {
        /// The cluster.
        cluster: ClusterName,
        /// The epoch that the decision was made in.
        epoch: Epoch,
        /// The other group's session, for people.
        to: String,
    },
    /// Changes the cluster's routine.
    Routine {
        /// The cluster.
        cluster: ClusterName,
        /// The change.
        change: super::RoutineChange,
        /// The leader's time, in milliseconds since 1970.
        wall_ms: u64,
    },
    /// Changes the tokens, the revoked certificates or the audit log.
    Access {
        /// The change.
        change: super::AccessChange,
    },
    /// All managers know this format of the log: what came with it may be used.
    Upgrade {
        /// [`GroupState::format`] from now on.
        format: u32,
    },
    /// Adds to [`GroupState::clock_ms`]. Only logs of formats up to 22 have this command.
    AdvanceTime {
        /// Group time from which it was measured: what waited in a log does not count twice.
        from_ms: u64,
        /// How much; at most an hour at once.
        by_ms: u64,
    },
    /// Sets [`super::Member::aside`].
    SetAside {
        /// The cluster.
        cluster: ClusterName,
        /// The epoch that the decision was made in.
        epoch: Epoch,
        /// The replica.
        server: ServerName,
        /// The change that a person has made; `None`: the server returns to service.
        seen: Option<crate::model::Interference>,
    },
    /// Takes the primary that a person has promoted, and begins the next epoch.
    Readopt {
        /// The cluster.
        cluster: ClusterName,
        /// The epoch that the decision was made in.
        epoch: Epoch,
        /// The new primary.
        primary: ServerName,
        /// Its transactions.
        executed: GtidSet,
    },
    /// Changes the cluster's pass of `conclave verify`.
    Verify {
        /// The cluster.
        cluster: ClusterName,
        /// The change.
        change: crate::model::comparison::PassChange,
        /// The leader's time, in milliseconds since 1970.
        wall_ms: u64,
    },
    /// A server has started with the `server_uuid` that the managers have given to it.
    RenewIdentity {
        /// The cluster.
        cluster: ClusterName,
        /// The server.
        server: ServerName,
        /// Its new identity.
        uuid: String,
    },
    /// Sets [`super::Member::entrant`].
    NoteEntrant {
        /// The cluster.
        cluster: ClusterName,
        /// The epoch that the decision was made in.
        epoch: Epoch,
        /// The server.
        server: ServerName,
        /// The start of its mysqld. `None` ends the note.
        started_at: Option<u64>,
    },
    /// Sets [`super::Member::hold`].
    NoteHold {
        /// The cluster.
        cluster: ClusterName,
        /// The server.
        server: ServerName,
        /// `None` ends the hold.
        hold: Option<crate::model::Hold>,
    },
    /// Adds a reason to the doubt about a server's rows.
    DoubtRows {
        /// The cluster.
        cluster: ClusterName,
        /// The server.
        server: ServerName,
        /// The reason.
        reason: crate::model::MissingRows,
        /// The sign of [`crate::model::MissingRows::Skipped`].
        #[serde(default, skip_serializing_if = "Option::is_none")]
        error: Option<crate::model::ApplierError>,
    },
    /// Sets [`super::Member::relaxed`].
    NoteFlushing {
        /// The cluster.
        cluster: ClusterName,
        /// The server.
        server: ServerName,
        /// The value that the decision was made on.
        before: Option<crate::model::crash::Relaxed>,
        /// The new value.
        relaxed: Option<crate::model::crash::Relaxed>,
    },
}

/// What `apply` answers.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[derive(Default)]
pub enum Reply {
    /// Taken.
    #[default]
    Ok,
    /// Taken; the definition now has this version.
    Version {
        /// That version.
        version: u64,
    },
    /// Taken; the attempt has this name.
    Opened {
        /// That name.
        id: FailoverId,
    },
    /// Not taken; nothing was changed.
    Rejected {
        /// Why.
        rejection: Rejection,
    },
}

impl Command {
    /// The cluster that the command changes; `None`: it changes the group.
    pub fn cluster(&self) -> Option<&ClusterName> {
        match self {
            Command::ApplyDefinition { definition, .. }
            | Command::ApplyFile { definition, .. }
            | Command::Restore { definition, .. } => Some(&definition.name),
            Command::RemoveCluster { cluster }
            | Command::TakeOver { cluster, .. }
            | Command::Pause { cluster, .. }
            | Command::Resume { cluster }
            | Command::Adopt { cluster, .. }
            | Command::Identify { cluster, .. }
            | Command::LearnFiles { cluster, .. }
            | Command::RecordKey { cluster, .. }
            | Command::LearnTraits { cluster, .. }
            | Command::LearnDuties { cluster, .. }
            | Command::OpenAttempt { cluster, .. }
            | Command::BeginStep { cluster, .. }
            | Command::EndStep { cluster, .. }
            | Command::Elect { cluster, .. }
            | Command::PassPointOfNoReturn { cluster, .. }
            | Command::EnterRepoint { cluster, .. }
            | Command::Undo { cluster, .. }
            | Command::CloseAttempt { cluster, .. }
            | Command::Guard { cluster, .. }
            | Command::Lapse { cluster, .. }
            | Command::PlanRepair { cluster, .. }
            | Command::DropRepair { cluster, .. }
            | Command::Quarantine { cluster, .. }
            | Command::Rejoin { cluster, .. }
            | Command::Drain { cluster, .. }
            | Command::NoteAlert { cluster, .. }
            | Command::Abandon { cluster, .. }
            | Command::EndInterval { cluster }
            | Command::NoteInterval { cluster, .. }
            | Command::AcceptIdentity { cluster, .. }
            | Command::AcceptErrant { cluster, .. }
            | Command::Tolerate { cluster, .. }
            | Command::NoteFirstCommit { cluster, .. }
            | Command::Expire { cluster, .. }
            | Command::EndExpired { cluster, .. }
            | Command::Amend { cluster, .. }
            | Command::AdoptGtids { cluster, .. }
            | Command::Cede { cluster, .. }
            | Command::Routine { cluster, .. }
            | Command::SetAside { cluster, .. }
            | Command::Readopt { cluster, .. }
            | Command::Verify { cluster, .. }
            | Command::RenewIdentity { cluster, .. }
            | Command::NoteFlushing { cluster, .. }
            | Command::DoubtRows { cluster, .. }
            | Command::NoteHold { cluster, .. }
            | Command::NoteEntrant { cluster, .. }
            | Command::LeaveOut { cluster, .. } => Some(cluster),
            Command::Access { .. } | Command::Upgrade { .. } | Command::AdvanceTime { .. } => None,
        }
    }

    /// The oldest format in which the leader may propose this command. A manager that does not know a command stops.
    pub fn since(&self) -> u32 {
        match self {
            // An upgrade itself says that all managers know its format. A guarded primary needs its lease until then.
            Command::Upgrade { .. } | Command::Guard { .. } | Command::Lapse { .. } => {
                GroupState::OLDEST
            }
            Command::ApplyDefinition { definition, .. } => {
                definition.format().max(GroupState::SUPPORTED)
            }
            Command::ApplyFile { definition, .. } => {
                definition.format().max(GroupState::OUTLASTS_QUIET)
            }
            Command::Verify { change, .. } if change.names_more_omissions() => {
                GroupState::OUTLASTS_QUIET
            }
            Command::Routine { change, .. } if change.replaces_host() => GroupState::OUTLASTS_QUIET,
            Command::DoubtRows { .. } | Command::RecordKey { .. } => GroupState::OUTLASTS_QUIET,
            Command::NoteHold { .. } => GroupState::OUTLASTS_QUIET,
            Command::NoteInterval { .. } | Command::Restore { .. } => GroupState::OUTLASTS_QUIET,
            Command::Drain { .. } | Command::NoteAlert { .. } => GroupState::ALERTS,
            Command::OpenAttempt { .. }
            | Command::Elect { .. }
            | Command::DropRepair { .. }
            | Command::LearnDuties { .. }
            | Command::LearnFiles { .. }
            | Command::Access { .. }
            | Command::LearnTraits { .. }
            | Command::Abandon { .. }
            | Command::EndInterval { .. }
            | Command::AcceptIdentity { .. }
            | Command::AcceptErrant { .. }
            | Command::Tolerate { .. }
            | Command::NoteFirstCommit { .. }
            | Command::Expire { .. }
            | Command::EndExpired { .. }
            | Command::Amend { .. }
            | Command::AdoptGtids { .. }
            | Command::Routine { .. }
            | Command::Cede { .. }
            | Command::Verify { .. }
            | Command::SetAside { .. }
            | Command::Readopt { .. }
            | Command::RenewIdentity { .. }
            | Command::NoteFlushing { .. }
            | Command::NoteEntrant { .. }
            | Command::RemoveCluster { .. }
            | Command::TakeOver { .. }
            | Command::Pause { .. }
            | Command::Resume { .. }
            | Command::Adopt { .. }
            | Command::Identify { .. }
            | Command::BeginStep { .. }
            | Command::EndStep { .. }
            | Command::PassPointOfNoReturn { .. }
            | Command::EnterRepoint { .. }
            | Command::Undo { .. }
            | Command::CloseAttempt { .. }
            | Command::PlanRepair { .. }
            | Command::Quarantine { .. }
            | Command::Rejoin { .. }
            | Command::LeaveOut { .. }
            | Command::AdvanceTime { .. } => GroupState::SUPPORTED,
        }
    }

    /// Stable name, for logs.
    pub fn code(&self) -> &'static str {
        match self {
            Command::ApplyDefinition { .. } => "apply_definition",
            Command::ApplyFile { .. } => "apply_file",
            Command::Restore { .. } => "restore",
            Command::RemoveCluster { .. } => "remove_cluster",
            Command::TakeOver { .. } => "take_over",
            Command::Pause { .. } => "pause",
            Command::Resume { .. } => "resume",
            Command::Adopt { .. } => "adopt",
            Command::Identify { .. } => "identify",
            Command::LearnFiles { .. } => "learn_files",
            Command::RecordKey { .. } => "record_key",
            Command::LearnTraits { .. } => "learn_traits",
            Command::LearnDuties { .. } => "learn_duties",
            Command::OpenAttempt { .. } => "open_attempt",
            Command::BeginStep { .. } => "begin_step",
            Command::EndStep { .. } => "end_step",
            Command::Elect { .. } => "elect",
            Command::PassPointOfNoReturn { .. } => "pass_point_of_no_return",
            Command::EnterRepoint { .. } => "enter_repoint",
            Command::Undo { .. } => "undo",
            Command::CloseAttempt { .. } => "close_attempt",
            Command::Guard { .. } => "guard",
            Command::Lapse { .. } => "lapse",
            Command::PlanRepair { .. } => "plan_chore",
            Command::DropRepair { .. } => "drop_chore",
            Command::Quarantine { .. } => "quarantine",
            Command::Rejoin { .. } => "rejoin",
            Command::LeaveOut { .. } => "leave_out",
            Command::Drain { .. } => "drain",
            Command::NoteAlert { .. } => "note_alert",
            Command::Abandon { .. } => "abandon",
            Command::EndInterval { .. } => "end_interval",
            Command::NoteInterval { .. } => "note_interval",
            Command::AcceptIdentity { .. } => "accept_identity",
            Command::AcceptErrant { .. } => "accept_errant",
            Command::Tolerate { .. } => "tolerate",
            Command::NoteFirstCommit { .. } => "note_first_commit",
            Command::Expire { .. } => "expire",
            Command::EndExpired { .. } => "end_expired",
            Command::Amend { .. } => "amend",
            Command::AdoptGtids { .. } => "adopt_gtids",
            Command::Cede { .. } => "cede",
            Command::SetAside { .. } => "set_aside",
            Command::Readopt { .. } => "readopt",
            Command::Verify { .. } => "verify",
            Command::RenewIdentity { .. } => "renew_identity",
            Command::NoteFlushing { .. } => "note_flushing",
            Command::DoubtRows { .. } => "doubt_rows",
            Command::NoteHold { .. } => "note_hold",
            Command::NoteEntrant { .. } => "note_entrant",
            Command::Routine { .. } => "routine",
            Command::Access { .. } => "access",
            Command::Upgrade { .. } => "upgrade",
            Command::AdvanceTime { .. } => "advance_time",
        }
    }
}

impl fmt::Display for Command {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.code())
    }
}

impl fmt::Display for Reply {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Reply::Ok => f.write_str("ok"),
            Reply::Version { version } => write!(f, "version {version}"),
            Reply::Opened { id } => write!(f, "opened {id}"),
            Reply::Rejected { rejection } => write!(f, "rejected: {rejection}"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::{
        Answer, Ballot, Cause, CountedBallot, Evidence, ManagerId, Nonce, Route, Tally,
    };

    #[test]
    fn opening_with_ballots_comes_back_from_the_log_as_it_went_in() {
        let ballot = Ballot {
            manager: ManagerId(1),
            nonce: Nonce(7),
            answer: Answer::Down,
            evidence: Evidence::Refused { times: 3, span: Micros(5) },
            hearing: BTreeMap::new(),
            vouched: Default::default(),
            is_restarted: false,
            is_unarmed: false,
            unarmed_age: None,
            misses_vip: false,
            sight: None,
            cannot_commit: false,
            committed: Default::default(),
            lacks: Default::default(),
            routes: [Route::Server("db2".into()), Route::Host("db2".into())].into(),
        };
        let counted = CountedBallot { ballot, age: Micros(9) };
        let opening = Opening {
            cause: Cause::PrimaryDown,
            actor: Actor::Group,
            tally: Tally {
                primary: "db1".into(),
                epoch: Epoch(3),
                nonce: Nonce(7),
                voters: [ManagerId(1), ManagerId(2)].into(),
                ballots: [(ManagerId(1), counted)].into(),
            },
            wanted: None,
            asserted_dead: false,
            interval_waived: false,
            leaves_read_only: false,
            detected_us: Micros(1),
            verdict_us: Micros(1),
            at_ms: 0,
            wall_ms: 0,
            accepts_loss: false,
        };
        let command = Command::OpenAttempt {
            cluster: "app1".into(),
            expected: Epoch(3),
            opening: Box::new(opening),
            steps: Vec::new(),
        };
        let text = serde_json::to_string(&command).unwrap();
        assert_eq!(serde_json::from_str::<Command>(&text).unwrap(), command);
    }
}
