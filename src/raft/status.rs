//! How is the group, as this manager sees it? Plain values for `conclave status`.

use std::{collections::BTreeMap, time::Duration};

use openraft::{Instant, ServerState, async_runtime::WatchReceiver};

use super::{
    group::GroupId,
    pace::Pace,
    types::{LogId, MemberNode, Metrics, Raft, State},
};

/// What this manager does in the group.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    /// It leads.
    Leader,
    /// It follows a leader, or waits for one.
    Follower,
    /// It asks for votes.
    Candidate,
    /// It receives the log but has no vote; an empty manager too.
    Learner,
    /// It has stopped.
    Stopped,
}

impl From<ServerState> for Role {
    fn from(state: ServerState) -> Self {
        match state {
            ServerState::Leader => Self::Leader,
            ServerState::Follower => Self::Follower,
            ServerState::Candidate => Self::Candidate,
            ServerState::Learner => Self::Learner,
            ServerState::Shutdown => Self::Stopped,
        }
    }
}

/// Another manager, as the leader sees it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Follower {
    /// The last entry known to be in its log; `None`: nothing known yet.
    pub matched: Option<u64>,
    /// How long ago it answered last; `None`: never in this term.
    pub last_ack: Option<Duration>,
    /// For how much of that time the leader did not call it, to leave room for an election.
    pub uncalled: Duration,
}

/// How the group is. Log positions are indexes; `None`: there is no such entry.
#[derive(Clone, Debug)]
pub struct Status {
    pub id: u64,
    /// `None`: this manager is not part of a group yet.
    pub group: Option<GroupId>,
    pub role: Role,
    pub term: u64,
    pub leader: Option<Leader>,
    pub last_log: Option<u64>,
    pub committed: Option<u64>,
    pub applied: Option<u64>,
    /// The last entry in the snapshot.
    pub snapshot: Option<u64>,
    /// The last entry that was removed from the log.
    pub purged: Option<u64>,
    pub voters: BTreeMap<u64, MemberNode>,
    pub learners: BTreeMap<u64, MemberNode>,
    /// The entry that has made these the members.
    pub members_since: u64,
    /// On the leader only; without the leader itself.
    pub followers: BTreeMap<u64, Follower>,
    /// On the leader only: how long ago a majority had answered.
    pub quorum_ack: Option<Duration>,
    /// Why peers refuse this manager's calls, by their ids.
    pub refusals: BTreeMap<u64, String>,
    /// The newest format of the log that each manager reads, as far as it has answered this one.
    pub formats: BTreeMap<u64, u32>,
    /// The time for a flush of each manager whose disk is slow: this one, and those that have recently answered it.
    pub slow_disks: BTreeMap<u64, Duration>,
    /// Why this manager must stop, if it must.
    pub fatal: Option<String>,
}

impl Status {
    /// As the Raft core says; what peers said is to be added.
    pub(super) fn new(metrics: &Metrics, group: Option<GroupId>, pace: &Pace) -> Self {
        let membership = metrics.membership_config.membership();
        let voter_ids: Vec<u64> = membership.voter_ids().collect();
        let nodes = membership.nodes().map(|(id, node)| (*id, node.clone()));
        let (voters, learners) = nodes.partition(|(id, _)| voter_ids.contains(id));
        let index = |id: Option<LogId>| id.map(|id| id.index);
        Self {
            id: metrics.id,
            group,
            role: metrics.state.into(),
            term: metrics.current_term,
            leader: Leader::of(metrics),
            last_log: metrics.last_log_index,
            committed: index(metrics.local_committed),
            applied: index(metrics.last_applied),
            snapshot: index(metrics.snapshot),
            purged: index(metrics.purged),
            voters,
            learners,
            members_since: index(*metrics.membership_config.log_id()).unwrap_or(0),
            followers: followers(metrics, pace),
            quorum_ack: metrics.last_quorum_acked.map(|at| at.elapsed()),
            refusals: BTreeMap::new(),
            formats: BTreeMap::new(),
            slow_disks: pace.slow_disks(metrics.id),
            fatal: None,
        }
    }

    /// The newest format of the log that all managers of the group are known to read.
    #[must_use]
    pub fn common_format(&self) -> u32 {
        let members = self.voters.keys().chain(self.learners.keys());
        let known = members.map(|id| self.formats.get(id).copied().unwrap_or(State::OLDEST));
        known.min().unwrap_or(State::OLDEST)
    }
}

fn followers(metrics: &Metrics, pace: &Pace) -> BTreeMap<u64, Follower> {
    let Some(replication) = &metrics.replication else { return BTreeMap::new() };
    let heartbeat = metrics.heartbeat.as_ref();
    let others = replication.iter().filter(|(id, _)| **id != metrics.id);
    let seen = others.map(|(id, matched)| {
        let acked = heartbeat.and_then(|beats| beats.get(id).copied().flatten());
        let matched = matched.map(|id| id.index);
        let last_ack = acked.map(|at| at.elapsed());
        let uncalled = pace.quiet_within(metrics.current_term, last_ack.unwrap_or_default());
        (*id, Follower { matched, last_ack, uncalled })
    });
    seen.collect()
}

/// A manager that leads, or is thought to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Leader {
    pub id: u64,
    /// `host:port`; empty while its entry in the membership is not known.
    pub addr: String,
}

impl Leader {
    pub(super) fn of(metrics: &Metrics) -> Option<Self> {
        let id = metrics.current_leader?;
        let node = metrics.membership_config.membership().get_node(&id);
        Some(Self { id, addr: node.map(|node| node.addr.clone()).unwrap_or_default() })
    }
}

/// A copy at once: a held borrow can deadlock the core.
pub(super) fn metrics(raft: &Raft) -> Metrics {
    raft.metrics().borrow_watched().clone()
}
