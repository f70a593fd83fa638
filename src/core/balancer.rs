//! Answers a load balancer's checks: is this server the primary, and is that one a usable replica?
//!
//! The primary comes from the replicated state, so every manager names the same server as soon as it has the log entry.
//! A manager's own probe can veto that server. Without a majority, the probe must confirm it.

mod routing;
#[cfg(test)]
mod tests;

use std::fmt;

use crate::{
    decide::{
        ClusterView,
        rules::server::{
            chain,
            fitness::{self, Purpose},
        },
        view::FRESH,
    },
    model::{Applier, Attempt, Micros, Mono, Receiver, ServerFacts, ServerName, Stage, StepKind},
    state::{ClusterState, Standing},
};

/// A state that was confirmed longer ago than this may have missed a whole failover.
pub const CURRENT: Micros = Micros(1_000_000);

/// A leader election or a stall of the managers usually ends within this time.
const PASSING: Micros = Micros(3_000_000);

/// How a manager answers while it reaches no majority.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CutOff {
    /// Every check fails this long after the last confirmation.
    StopAfter(Micros),
    /// The checks follow the last known state, as far as the manager's own probes confirm it.
    Keep,
}

/// One manager's knowledge of one cluster.
#[derive(Clone, Copy)]
pub struct Knowledge<'a> {
    /// The manager's copy of the replicated state.
    pub cluster: &'a ClusterState,
    /// The manager's probes.
    pub seen: &'a ClusterView,
    /// The copy holds every entry that was committed before this time; `None`: a majority has never confirmed it.
    pub confirmed_at: Option<Mono>,
    /// The manager's setting.
    pub cut_off: CutOff,
    /// Another group of managers has taken the cluster over.
    pub is_taken_over: bool,
    /// The present time.
    pub now: Mono,
}

/// Why a check fails.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Failure {
    /// The manager reaches no majority.
    NoMajority,
    /// Another group manages the cluster.
    TakenOver,
    /// Another server is the primary, or the cluster has none.
    NotPrimary,
    /// A failover or a switchover is replacing the primary.
    BeingReplaced,
    /// The primary takes no writes.
    ReadOnly,
    /// The server is the primary, a former primary, quarantined, drained, writable or offline.
    NotReplica,
    /// The server did not answer a recent probe.
    Unreachable,
    /// A server with another UUID answers at the address.
    OtherServer,
    /// A replication thread is stopped, or the source is no member of the cluster.
    NotReplicating,
    /// The replica's lag is above the limit, or unknown.
    Lagging,
}

impl Failure {
    /// A stable code.
    pub fn code(self) -> &'static str {
        match self {
            Self::NoMajority => "no_quorum",
            Self::TakenOver => "taken_over",
            Self::NotPrimary => "not_primary",
            Self::BeingReplaced => "being_replaced",
            Self::ReadOnly => "read_only",
            Self::NotReplica => "not_replica",
            Self::Unreachable => "unreachable",
            Self::OtherServer => "other_server",
            Self::NotReplicating => "not_replicating",
            Self::Lagging => "lagging",
        }
    }
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::NoMajority => "this manager reaches no majority of the managers",
            Self::TakenOver => "another group of managers has taken the cluster over",
            Self::NotPrimary => "the server is not the primary",
            Self::BeingReplaced => "a failover or a switchover is replacing the primary",
            Self::ReadOnly => "the primary is not writable",
            Self::NotReplica => "the server is not a replica in service",
            Self::Unreachable => "this manager cannot reach the server",
            Self::OtherServer => "a different server answers at the server's address",
            Self::NotReplicating => "the server does not replicate from a member of the cluster",
            Self::Lagging => "the replica's lag is above max_lag, or unknown",
        })
    }
}

impl Knowledge<'_> {
    /// Whether writers may be sent to this server. At most one server of a cluster passes.
    ///
    /// # Errors
    /// The first reason against it.
    pub fn primary(&self, server: &ServerName) -> Result<(), Failure> {
        self.may_answer()?;
        let primary_term =
            self.cluster.primary_term().filter(|primary_term| primary_term.primary == *server);
        let primary_term = primary_term.ok_or(Failure::NotPrimary)?;
        if self.cluster.attempt.as_ref().is_some_and(closes_primary) {
            return Err(Failure::BeingReplaced);
        }
        let facts = self.seen.facts(server, self.now, FRESH);
        facts.map(|facts| self.is_itself(server, facts)).transpose()?;
        let is_writable = facts.is_some_and(ServerFacts::is_writable);
        // An operator makes the primary writable if the failover left it read-only. No log entry records that.
        let is_open = primary_term.is_open || primary_term.may_be_open && is_writable;
        // A probe from before the end of the last attempt may show the server before its promotion.
        let is_probed_since = self.cluster.attempt.is_none()
            && self.seen.observations.get(server).is_some_and(|it| it.at > self.seen.progress_at);
        if !is_open || is_probed_since && facts.is_some() && !is_writable {
            return Err(Failure::ReadOnly);
        }
        match is_writable || self.is_confirmed_within(CURRENT) {
            true => Ok(()),
            false => Err(Failure::NoMajority),
        }
    }

    /// Whether readers may be sent to this server. `max_lag` is in seconds; `None` accepts any lag.
    ///
    /// # Errors
    /// The first reason against it.
    pub fn replica(&self, server: &ServerName, max_lag: Option<u64>) -> Result<(), Failure> {
        self.may_answer()?;
        let is_in_service = fitness::known(self.cluster, self.seen, server).allows(Purpose::Reader);
        if !is_in_service || self.cluster.is_primary(server) {
            return Err(Failure::NotReplica);
        }
        // A replica reports no lag while its relay has stopped, so each relay must pass too.
        let relays = chain::relays_in_use(self.cluster, self.seen, server);
        relays.into_iter().chain([server]).try_for_each(|it| self.replicates(it, max_lag))
    }

    /// Whether a check should wait before it fails. A short time without a majority is no evidence against a server, and a
    /// failed check makes a load balancer close that server's sessions.
    pub fn is_premature(&self, failure: Failure) -> bool {
        let limit = match self.cut_off {
            CutOff::StopAfter(limit) => limit,
            CutOff::Keep => PASSING,
        };
        failure == Failure::NoMajority && self.is_confirmed_within(limit)
    }

    fn replicates(&self, server: &ServerName, max_lag: Option<u64>) -> Result<(), Failure> {
        let facts = self.seen.facts(server, self.now, FRESH).ok_or(Failure::Unreachable)?;
        self.is_itself(server, facts)?;
        if !facts.read_only || facts.offline {
            return Err(Failure::NotReplica);
        }
        let is_member = |name: &ServerName| {
            self.cluster.members.get(name).is_some_and(|it| it.standing == Standing::Member)
        };
        let servers = &self.cluster.definition.servers;
        let link = facts.replica.as_ref().filter(|link| {
            link.receiver == Receiver::On
                && link.applier == Applier::On
                && servers.iter().any(|source| link.follows(source) && is_member(&source.name))
        });
        let lag = link.ok_or(Failure::NotReplicating)?.lag_seconds;
        match max_lag.is_none_or(|most| lag.is_some_and(|lag| lag <= most)) {
            true => Ok(()),
            false => Err(Failure::Lagging),
        }
    }

    fn may_answer(&self) -> Result<(), Failure> {
        match self.cut_off {
            _ if self.is_taken_over => Err(Failure::TakenOver),
            CutOff::StopAfter(limit) if !self.is_confirmed_within(limit) => {
                Err(Failure::NoMajority)
            }
            CutOff::StopAfter(_) | CutOff::Keep => Ok(()),
        }
    }

    fn is_confirmed_within(&self, limit: Micros) -> bool {
        self.confirmed_at.is_some_and(|at| self.now.since(at) <= limit)
    }

    fn is_itself(&self, server: &ServerName, facts: &ServerFacts) -> Result<(), Failure> {
        let known = self.cluster.members.get(server).and_then(|member| member.uuid.as_ref());
        known.is_none_or(|uuid| *uuid == facts.uuid).then_some(()).ok_or(Failure::OtherServer)
    }
}

/// Whether the attempt keeps the newest primary from taking writes. A switchover lets it write while the candidate
/// catches up. After the point of no return the newest primary is the candidate.
fn closes_primary(attempt: &Attempt) -> bool {
    let mut steps = attempt.steps.iter();
    match attempt.stage {
        Stage::Freeze if attempt.opening.cause.switchover().is_some() => steps
            .any(|it| matches!(it.goal, StepKind::CloseForWrites { .. }) && !it.runs.is_empty()),
        Stage::Freeze | Stage::Recover { .. } => true,
        Stage::Undo { .. } => {
            steps.any(|it| matches!(it.goal, StepKind::Reopen { .. }) && it.met().is_none())
        }
        Stage::Promote { .. } | Stage::Repoint { .. } => false,
    }
}
