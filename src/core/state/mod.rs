//! What the group has agreed on: one value, changed only by [`GroupState::apply`].
//!
//! `apply` is pure and re-checks its own guard: every command is a compare-and-set that may be
//! answered with a [`Rejection`]. It touches no server, hook, clock or random number.

mod access;
mod apply;
mod attempt;
mod by_hand;
mod cluster;
mod command;
mod comparison;
mod crash;
mod doubt;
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
mod table_results;
mod tail;
mod takeover;
#[cfg(test)]
mod tests;
mod witness;

use std::collections::BTreeMap;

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
        }
    }
}

impl GroupState {
    /// The newest format that this code knows. 2 added [`Command::DropRepair`], 3 failovers that
    /// leave the new primary read-only, and what [`crate::model::ClusterDefinition::is_plain`] looks at, 4
    /// [`crate::model::StepKind::MakeReady`], 5 accounts of the managers that differ between servers,
    /// and position mappings of logs that are remembered late, 6 [`crate::model::BinlogServer`], 7
    /// [`Self::LEAVES_NOBODY_BEHIND`], 8 [`Self::KEEPS_LINK`], 9 [`Self::AUDITS`], 10
    /// [`Self::TOLERATES_ERRANT`], 11 [`Self::HAS_ACCESS`], 12 [`Self::HAS_PUBLISHERS`], 13
    /// [`Self::RELAXES_FLUSHING`], 14 [`Self::CHECKS_PREMISES`], 15 [`Self::HAS_INTERVENTIONS`], 16 [`Self::HAS_ROUTINES`], 17
    /// [`crate::model::StepKind::Hold`] and the policy for clients, 18 binlog witnesses, 19 fence agents, address agents and
    /// the Kubernetes publisher, 20 [`Command::Cede`], [`crate::model::OptionalCheck`] and further traits, 21
    /// [`Self::HEALS_IN_PLACE`], 22 [`Self::RENEWS_IDENTITIES`], 23 [`Self::OUTLASTS_QUIET`].
    pub const FORMAT: u32 = 23;
    /// From this format on, each cluster has its own measure of the last-failover interval, and an archive of attempts.
    pub const OUTLASTS_QUIET: u32 = 23;
    /// From this format on, the record follows a server's change of its `server_uuid`, and its relaxed flushing.
    pub const RENEWS_IDENTITIES: u32 = 22;
    /// The first format that counts the events for which the record has no room.
    pub const COUNTS_OMITTED_EVENTS: u32 = 22;
    /// From this format on, `conclave verify` records a result for each table.
    pub const VERIFIES_BY_TABLE: u32 = 22;
    /// From this format on, an abandoned promotion keeps each drain, and [`Command::AcceptIdentity`] clears every
    /// [`crate::model::MissingRows`].
    pub const HEALS_IN_PLACE: u32 = 21;
    /// The format that came with [`Command::Routine`].
    pub const RECORDS_ROUTINES: u32 = 20;

    /// The format that came with pauses and drains that expire, [`Amendment`], the switch to GTIDs, rotated passwords, and
    /// rebuilds without the clone plugin.
    pub const HAS_ROUTINES: u32 = 16;

    /// The format that came with abandoned and superseded attempts, accepted losses, identities and errant transactions,
    /// former primaries that serve in a failover, and [`crate::model::StepKind::MakeRoom`].
    pub const HAS_INTERVENTIONS: u32 = 15;

    /// The format that came with [`crate::model::Traits`], [`crate::model::Policy::assume`],
    /// [`crate::model::Obstacle::Torn`], and guards in `quorum` mode.
    pub const CHECKS_PREMISES: u32 = 14;

    /// The format that came with failovers that leave the new primary read-only.
    pub const LEAVES_READ_ONLY: u32 = 3;

    /// The format that came with new primaries that are made ready before scripts may open them.
    pub const MAKES_READY: u32 = 4;

    /// The format that came with servers on which the managers use an account of their own.
    pub const HAS_OWN_ACCOUNTS: u32 = 5;

    /// The format that came with position mappings that are remembered once their attempt is over.
    pub const JOINS_LATE: u32 = 5;

    /// The format that came with hosts that keep copies of the binary log.
    pub const HAS_BINLOG_SERVERS: u32 = 6;

    /// The format that came with failovers that are refused for a replica that would be left behind, with draining
    /// that one meanwhile, and with [`crate::model::ClusterDefinition::has_finer_rules`].
    pub const LEAVES_NOBODY_BEHIND: u32 = 7;

    /// The format that came with [`crate::model::Election::link`].
    pub const KEEPS_LINK: u32 = 8;

    /// The format that came with what managers learn from running servers, with the replacement of a stuck
    /// candidate, and with the failover of a primary that cannot commit.
    pub const AUDITS: u32 = 9;

    /// The format that came with [`crate::model::Election::errant`], and with
    /// [`crate::model::ClusterDefinition::has_mha_choices`].
    pub const TOLERATES_ERRANT: u32 = 10;

    /// The format that came with [`Access`].
    pub const HAS_ACCESS: u32 = 11;

    /// The format that came with publishers, IPv6 VIPs, chains, zones and healing.
    pub const HAS_PUBLISHERS: u32 = 12;

    /// The format that came with [`crate::model::Durability`], and with the optional `sync_relay_log`.
    pub const RELAXES_FLUSHING: u32 = 13;

    /// The format that came with [`crate::model::Policy::moved_channels`].
    pub const MOVES_CHANNELS: u32 = 13;

    /// The format that came with [`crate::model::Policy::adaptive_silence`].
    pub const ADAPTS_SILENCE: u32 = 13;

    /// From this format on, a leader that takes an attempt over runs a postponed fence before it ends the attempt,
    /// whatever `fence_patience_ms` is.
    pub const POSTPONES_FENCE: u32 = 15;

    /// The format that every group begins with.
    pub const OLDEST: u32 = 1;

    /// Most clusters in one group.
    pub const CLUSTERS: usize = 4096;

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
