//! Ballots: each manager's answer about one primary, and the leader's tally of them.
//! Ballots are soft: they age, and stay out of the Raft log except as evidence of a verdict.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::{Epoch, GtidSet, ManagerId, Micros, Nonce, ServerName};

/// What a manager says of the primary.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Answer {
    /// It answers, or answers with an error that only the living give.
    Up,
    /// Its process is gone, or it has been silent for longer than the threshold.
    Down,
    /// In between, or this manager's own clock or loop is in doubt. Counts as not Down.
    Unknown,
}

/// Why a manager answers as it does.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "kind", rename_all = "snake_case")]
pub enum Evidence {
    /// The last ping was answered.
    Answered {
        /// How long ago.
        age: Micros,
    },
    /// Connections are refused or reset: the kernel lives, the process is gone.
    Refused {
        /// How often in a row.
        times: u32,
        /// For how long no ping was answered.
        span: Micros,
    },
    /// Nothing comes back.
    Silent {
        /// For how long no ping was answered.
        span: Micros,
    },
    /// Fewer refusals or less silence than the policy asks for.
    Doubtful {
        /// Refusals in a row.
        refusals: u32,
        /// For how long no ping was answered.
        span: Micros,
    },
    /// It does not reach the primary, but its own secondary check does not say that nobody does.
    NotConfirmed,
    /// This manager's own loop stalled or its clock jumped; what it saw meanwhile is void.
    Stalled,
    /// It has not looked yet.
    NotProbed,
}

/// Whether a replica hears the primary (safety invariant 3b).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "kind", rename_all = "snake_case")]
pub enum Hearing {
    /// Heartbeats or transactions moved this long ago.
    Hears {
        /// Age of the last movement.
        age: Micros,
    },
    /// The receiver is on, but nothing moved for this long. In a vote, it may also be catching up with older events.
    Silent {
        /// Age of the last movement.
        age: Micros,
    },
    /// The receiver is not connected, and not because somebody stopped it.
    Disconnected,
    /// The receiver is stopped or reads from elsewhere; says nothing about the primary.
    NotListening,
    /// The replica could not be reached or not judged.
    Unknown,
}

/// A way from a manager to something that a leader may have to act on.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Route {
    /// To that MySQL server.
    Server(ServerName),
    /// To that server's host, over SSH.
    Host(ServerName),
    /// To that binlog witness.
    Witness(ServerName),
    /// To the power switch of that server's host, through its fence agent.
    Power(ServerName),
}

/// One manager's answer to one nonce.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Ballot {
    /// Who answers.
    pub manager: ManagerId,
    /// The question.
    pub nonce: Nonce,
    /// The answer.
    pub answer: Answer,
    /// Why.
    pub evidence: Evidence,
    /// What this manager knows of the other servers' links to the primary.
    pub hearing: BTreeMap<ServerName, Hearing>,
    /// Ackers that have not restarted since this manager saw them acknowledge and lack nothing.
    pub vouched: BTreeSet<ServerName>,
    /// The server runs and is read-only since a restart younger than our knowledge of it.
    pub is_restarted: bool,
    /// When this manager last saw the primary, its commits did not wait as agreed: who has
    /// acknowledged what tells nothing.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_unarmed: bool,
    /// How long ago the probe ended that showed this. The leader removes it when it counts the vote, so it is never
    /// stored.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unarmed_age: Option<Micros>,
    /// The policy replaces a primary that cannot commit, and this manager has seen that for long enough.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub cannot_commit: bool,
    /// What this manager lacks to look after the cluster: passwords, scripts.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub lacks: BTreeSet<String>,
    /// What this manager reaches. Empty from one that does not tell yet: it is asked for nothing.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub routes: BTreeSet<Route>,
    /// The primary's own transactions that this manager has seen committed.
    #[serde(default, skip_serializing_if = "GtidSet::is_empty")]
    pub committed: GtidSet,
    /// The writer VIP does not answer this manager, although the primary answers at its own address.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub misses_vip: bool,
    /// The leader removes it when it counts the vote, so it is never stored.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sight: Option<Sight>,
}

/// A manager's own access to the servers, for status.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Sight {
    /// The servers and witnesses on the manager's own host.
    pub local: BTreeSet<ServerName>,
    /// The servers whose probes keep failing, each with the age and the error of the newest probe.
    pub failures: BTreeMap<ServerName, (Micros, String)>,
    /// The servers that have only just begun to answer.
    pub returned: BTreeSet<ServerName>,
}

/// A ballot as the leader holds it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CountedBallot {
    /// The ballot.
    pub ballot: Ballot,
    /// Time since the leader sent the nonce.
    pub age: Micros,
}

impl Ballot {
    /// The servers that answer the manager over SQL.
    pub fn reached(&self) -> impl Iterator<Item = &ServerName> {
        self.routes.iter().filter_map(|route| match route {
            Route::Server(name) => Some(name),
            Route::Host(_) | Route::Witness(_) | Route::Power(_) => None,
        })
    }
}

/// The smallest majority of so many voters.
pub fn majority(voters: usize) -> usize {
    voters / 2 + 1
}

impl Tally {
    /// The voters' ballots that are no older than `limit`.
    pub(crate) fn votes(&self, limit: Micros) -> impl Iterator<Item = &Ballot> {
        self.counted().filter(move |counted| counted.age <= limit).map(|counted| &counted.ballot)
    }

    /// The number of [`Self::votes`] that say so.
    pub(crate) fn count(&self, limit: Micros, says: impl Fn(&Ballot) -> bool) -> usize {
        self.votes(limit).filter(|ballot| says(ballot)).count()
    }

    /// Whether a majority of all voters says so. A silent voter counts against.
    pub(crate) fn majority_says(&self, limit: Micros, says: impl Fn(&Ballot) -> bool) -> bool {
        self.count(limit, says) >= majority(self.voters.len())
    }

    /// Whether every voter has answered.
    pub(crate) fn is_complete(&self) -> bool {
        self.count(Micros::MAX, |_| true) == self.voters.len()
    }
    /// Ackers that a ballot no older than `limit` vouches for; nobody, if a manager saw the primary
    /// unarmed. An acker may have restarted since an older one.
    pub fn vouched(&self, limit: Micros) -> impl Iterator<Item = &ServerName> {
        let is_unarmed = self.is_unarmed();
        self.votes(limit).filter(move |_| !is_unarmed).flat_map(|ballot| &ballot.vouched)
    }

    /// Any counted manager saw the primary unarmed when it saw it last, however long ago it said
    /// so.
    pub fn is_unarmed(&self) -> bool {
        self.counted().any(|counted| counted.ballot.is_unarmed)
    }

    /// The primary's own transactions that any counted manager has seen committed.
    pub fn committed(&self) -> GtidSet {
        GtidSet::union_of(self.counted().map(|counted| &counted.ballot.committed))
    }

    fn counted(&self) -> impl Iterator<Item = &CountedBallot> {
        let counted = self.ballots.iter().filter(|(id, _)| self.voters.contains(id));
        counted.map(|(_, counted)| counted)
    }
}

/// The leader's count for one primary in one epoch.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Tally {
    /// The primary asked about.
    pub primary: ServerName,
    /// The cluster's epoch at the time of asking.
    pub epoch: Epoch,
    /// The newest nonce sent.
    pub nonce: Nonce,
    /// All Raft voters: the silent ones count against.
    pub voters: BTreeSet<ManagerId>,
    /// Newest ballot of each manager that answered.
    pub ballots: BTreeMap<ManagerId, CountedBallot>,
}
