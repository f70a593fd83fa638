//! Finds the transactions that a replica has passed over. Its lag and its threads look healthy, and it never gets them.

use crate::{
    model::{GtidSet, ServerFacts, ServerName},
    state::ClusterState,
};

/// The transactions of earlier primaries that a MySQL replica lacks, although it has executed later ones of the present primary.
/// A source sends them first, so the replica has skipped them, for example because they have its own `server_id`.
pub(crate) fn of(
    cluster: &ClusterState,
    server: &ServerName,
    facts: &ServerFacts,
) -> Option<GtidSet> {
    let primary_term =
        cluster.primary_term().filter(|it| it.base.is_exact() && !it.base.is_of_places())?;
    let primary = [cluster.members.get(&primary_term.primary)?.uuid.as_deref()?];
    let link =
        facts.replica.as_ref().filter(|it| it.auto_position && !cluster.is_primary(server))?;
    let lacked = primary_term.base.minus(&facts.executed).minus(&link.retrieved);
    let gap = lacked.minus(&lacked.of_origins(&primary));
    (!gap.is_empty() && !facts.executed.of_origins(&primary).is_subset(&primary_term.base))
        .then_some(gap)
}
