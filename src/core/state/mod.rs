//! What the group has agreed on: one value, changed only by [`GroupState::apply`].
//!
//! `apply` is pure and re-checks its own guard: every command is a compare-and-set that may be
//! answered with a [`Rejection`]. It touches no server, hook, clock or random number.

mod access;
mod alert;
mod apply;
mod attempt;
mod by_hand;
mod changes;
mod cluster;
mod command;
mod comparison;
mod crash;
mod doubt;
mod formats;
#[cfg(test)]
mod golden;
mod history;
mod identity;
mod inheritance;
mod interval;
mod intervention;
mod invariant;
mod learn;
mod lease;
mod mapping;
mod member;
mod rewind;
mod routine;
mod routine_record;
mod shared;
mod step;
mod successor;
mod table_results;
mod tail;
mod takeover;
#[cfg(test)]
mod tests;
mod witness;

use std::collections::{BTreeMap, BTreeSet};

pub use access::{Access, AccessChange, ApiToken, AuditEntry, Role};
pub use cluster::{ClusterState, Member, Pause, Standing};
pub use command::{Command, Planned, Reply};
pub use identity::PastIdentity;
pub use inheritance::Inheritance;
pub use interval::LastFailover;
pub use learn::HeldDuties;
pub use lease::{Runs, Word};
pub use routine::Amendment;
pub use routine_record::RoutineChange;
use serde::{Deserialize, Serialize};
pub use shared::Shared;
pub use witness::Witness;

use crate::model::{ClusterName, Epoch, Rejection};

/// The replicated state of the group.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct GroupState {
    /// The format that the group has agreed on: of this structure, of the commands in the log, and of
    /// what they mean. It rises once all managers know the next one ([`Command::Upgrade`]), so that
    /// managers of two versions get on, and come to the same state.
    pub format: u32,
    /// The milliseconds by which formats up to 22 have measured every last-failover interval. Only their
    /// [`Command::AdvanceTime`] changes it.
    pub clock_ms: u64,
    /// The clusters that the group looks after.
    pub clusters: BTreeMap<ClusterName, Shared<ClusterState>>,
    /// Clusters it looked after once. The locks and turnstiles of their servers have seen those
    /// epochs: a cluster that gets the name again goes on from there.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub retired: BTreeMap<ClusterName, Retired>,
    /// Tokens, revoked certificates and the audit log.
    #[serde(default = "no_access", skip_serializing_if = "is_no_access")]
    pub access: Shared<Access>,
    /// The ids of the managers that were removed in format 23 or later. Their hosts may return with their data.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub former_managers: BTreeSet<u64>,
}

/// What is remembered of a cluster that was removed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Retired {
    /// Its last epoch.
    pub epoch: Epoch,
    /// Number of the next step.
    pub next_seq: u64,
    /// The routine that has removed it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub purge: Option<Box<crate::model::routine::Routine>>,
}

fn no_access() -> Shared<Access> {
    Access::default().into()
}

fn is_no_access(access: &Shared<Access>) -> bool {
    access.is_empty()
}

impl Default for GroupState {
    fn default() -> Self {
        Self {
            format: Self::OLDEST,
            clock_ms: 0,
            clusters: BTreeMap::new(),
            retired: BTreeMap::new(),
            access: no_access(),
            former_managers: BTreeSet::new(),
        }
    }
}

impl GroupState {
    /// The newest format that this code knows.
    pub const FORMAT: u32 = 23;
    /// From this format on, each cluster has its own measure of the last-failover interval, and an archive of attempts.
    pub const OUTLASTS_QUIET: u32 = 23;
    /// From this format on, the leader records its alerts, and a drain has a reason.
    pub const ALERTS: u32 = 23;
    /// The oldest format in which the managers decide: that of release 0.2.3. In an older one the leader proposes only the upgrade.
    pub const SUPPORTED: u32 = 22;

    /// The format that every group begins with.
    pub const OLDEST: u32 = 1;

    /// Most clusters in one group.
    pub const CLUSTERS: usize = 4096;

    /// The id for a new manager. It is above the present ids, and above those of all former managers.
    pub fn unused_manager_id(&self, present: impl IntoIterator<Item = u64>) -> u64 {
        let all = present.into_iter().chain(self.former_managers.iter().copied());
        all.max().unwrap_or(0).saturating_add(1)
    }

    /// Applies one committed command. `index` and `term` are the log entry's own.
    pub fn apply(&mut self, index: u64, term: u64, command: Command) -> Reply {
        let before = cfg!(debug_assertions).then(|| invariant::Before::of(self, &command));
        let reply = match self.try_apply(index, crate::model::Term(term), command) {
            Ok(reply) => reply,
            Err(rejection) => Reply::Rejected { rejection },
        };
        if let Some(before) = before {
            assert_eq!(before.broken_in(self), [], "entry {index} broke the state");
        }
        reply
    }

    /// Whether the group has reached [`Self::SUPPORTED`].
    pub fn is_supported(&self) -> bool {
        self.format >= Self::SUPPORTED
    }

    /// Every manager of the group knows this command.
    pub fn is_known_to_all(&self, command: &Command) -> bool {
        command.since() <= self.format
    }

    /// Every cluster, with its name.
    pub fn iter(&self) -> impl Iterator<Item = (&ClusterName, &ClusterState)> {
        self.clusters.iter().map(|(name, cluster)| (name, &**cluster))
    }

    /// The cluster of that name; `None`: there is none.
    pub fn get(&self, name: &ClusterName) -> Option<&ClusterState> {
        self.clusters.get(name).map(|cluster| &**cluster)
    }

    /// The cluster of that name.
    ///
    /// # Errors
    /// [`Rejection::NoSuchCluster`].
    pub fn cluster(&self, name: &ClusterName) -> Result<&ClusterState, Rejection> {
        self.get(name).ok_or_else(|| Rejection::NoSuchCluster { cluster: name.to_string() })
    }
}
