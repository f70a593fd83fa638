//! The input and the answer of every goal's rule.

use crate::{
    model::{GtidSet, Micros, Rescue, ServerFacts},
    ports::SqlAction,
};

/// What to do after a probe.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Next {
    /// The goal is met.
    Met,
    /// Execute the action, then probe again.
    Act(SqlAction),
    /// Copy the missing transactions from a dead server's host, a replica's host or a witness, apply them, then probe again.
    Carry(Box<Rescue>),
    /// Copy the donor into a folder beside the server's data, or run the rebuild hook, then probe again.
    Copy,
    /// Let that copy and the server's data change places, and restart mysqld.
    Swap,
    /// The server is making progress towards the goal. Probe again.
    Wait,
    /// The goal should be met in a moment. Probe again, but new transactions on the server do not extend the deadline.
    Settle,
    /// The goal cannot be met by acting here.
    Impossible(String),
    /// The goal needs an applier that a person holds.
    Held,
}

/// How far a run of a step has come.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Run {
    /// The number of actions so far.
    pub acts: usize,
    /// The last action.
    pub last: Option<SqlAction>,
    /// The time since the last action, or since the run began.
    pub waited: Micros,
    /// The transactions that the read-only old primary has executed, and how long this run has known them. Set only if
    /// the step waits for [`crate::decide::StepOrder::last_writes`].
    pub closed_with: Option<(GtidSet, Micros)>,
    /// The GTIDs that this run last copied to the server for execution.
    pub brought: Option<GtidSet>,
    /// A person holds the applier, by the order or by a probe of this run. No action may start it.
    pub is_held: bool,
    /// [`super::is_applier_held`], at the first probe of this run.
    pub is_applier_held: bool,
    /// [`super::is_receiver_held`], at the first probe of this run.
    pub is_receiver_held: bool,
    /// The receiver was trying to connect at the first probe of this run.
    pub was_connecting: bool,
    /// This run has stopped the applier.
    pub has_stopped_applier: bool,
    /// This run has started the receiver. Until then, the receiver's last error may be about another source.
    pub has_started: bool,
    /// This run has corrected MariaDB's `gtid_slave_pos`.
    pub has_set_position: bool,
    /// This run has copied the donor to the server's host.
    pub has_copied: bool,
    /// The host has no place for both the old data and a copy, and an operator has allowed to overwrite that data.
    pub overwrites: bool,
    /// This run has stored the replication password.
    pub has_renewed_password: bool,
    /// The server has received or executed a transaction since the first probe of this run.
    pub has_progressed: bool,
    /// The transactions per second that the candidate of a switchover has executed during this run; `None`: the run is too
    /// young to tell.
    pub candidate_rate: Option<u64>,
    /// The number of witnesses among the goal's ackers that acknowledge the primary's commits.
    pub witnesses: usize,
}

impl Run {
    /// Whether a repair task gives the channel the definition's address of its source, because its own address leads nowhere. An
    /// address that drops packets shows no error for a minute.
    pub(crate) fn leaves_alias(&self, is_repair: bool, facts: &ServerFacts) -> bool {
        is_repair
            && (facts.fails_at_alias() || facts.conditions.has_source_alias && self.was_connecting)
    }
}
