//! How `quorum` mode differs on MariaDB (docs/internals/safety-argument.md, "On MariaDB").

use crate::{
    model::{ClusterDefinition, Family, ServerFacts, ServerName},
    state::{ClusterState, Standing},
};

/// Why mode `quorum` is refused for older releases of MariaDB.
pub const NO_QUORUM: &str = "this MariaDB cannot run in mode quorum: releases before 10.11.9 and \
    11.4.3 can truncate the binary log of a semi-sync server during crash recovery";

/// Whether crash recovery keeps the binary log of a semi-sync server whole.
/// **Source:** MariaDB, MDEV-33465.
pub fn is_new_enough(facts: &ServerFacts) -> bool {
    matches!(facts.numbers(), (10, 11, 9..)) || facts.numbers() >= (11, 4, 3)
}

/// Why this server cannot take part in a cluster in `quorum` mode. `None`: it can, or the mode is another one.
pub fn no_quorum(definition: &ClusterDefinition, facts: &ServerFacts) -> Option<&'static str> {
    let faults = [
        (!is_new_enough(facts), NO_QUORUM),
        (definition.acks > 1, "MariaDB waits for one acknowledgement only; set acks = 1"),
        (
            facts.not_logging().is_some(),
            "in mode quorum, each MariaDB server needs log_bin and log_slave_updates",
        ),
    ];
    let applies = definition.mode.counts_acks() && facts.family() == Family::MariaDb;
    faults.into_iter().find_map(|(is_so, why)| (applies && is_so).then_some(why))
}

/// Whether a former primary that is still writable must be fenced, because no statement can demote it safely. `KILL`
/// ends the wait for an acknowledgement on MariaDB, and the other commits of the same group would then get OK.
/// `read_only` turns on only after every commit has ended. On a read-only replica, only the applier or a privileged session can begin one.
pub fn must_be_fenced(cluster: &ClusterState, server: &ServerName, facts: &ServerFacts) -> bool {
    let standing = cluster.members.get(server).map(|member| &member.standing);
    let is_former = matches!(standing, Some(Standing::Former { .. }));
    let may_wait = cluster.definition.mode.counts_acks() && facts.is_writable();
    let semi_sync = facts.semi_sync.as_ref().filter(|semi_sync| semi_sync.source_enabled);
    facts.family() == Family::MariaDb
        && is_former
        && !(facts.read_only && facts.replica_is_running())
        && semi_sync.is_some_and(|it| may_wait || it.waiting > 0)
}
