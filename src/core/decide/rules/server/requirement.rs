//! Selects the rows of [`super::check::TABLE`] that a switchover and the ranking ask for.

use super::check::{self, Check, Effect, Need, Subject};
use crate::{
    decide::case::Case,
    model::{Mode, ServerDefinition, ServerFacts},
    state::ClusterState,
};

/// The requirements of `quorum` mode for which a switchover is refused. The list is empty if the server is unreachable,
/// or if the cluster has another mode.
pub fn of(case: Case<'_>, server: &ServerDefinition) -> Vec<Need> {
    let facts = case.facts(&server.name).filter(|_| case.cluster.definition.mode.counts_acks());
    let Some(facts) = facts else { return Vec::new() };
    let of_failover = |it: &Check| it.effect == Effect::RefusesFailover;
    let of_switchover = |it: &Check| {
        it.effect == Effect::RefusesSwitchover && !it.modes.contains(&Mode::BestEffort)
    };
    let mut found = check::unmet(Subject::of(case, server, facts), of_failover);
    found.extend(check::unmet(Subject::by_own_answer(case.cluster, server, facts), of_switchover));
    found.sort_by_key(|unmet| check::TABLE.iter().position(|it| it.code == unmet.check.code));
    found.into_iter().map(|it| it.need).collect()
}

/// The privileges that the managers' account lacks, in every mode.
pub fn of_managers(
    cluster: &ClusterState,
    server: &ServerDefinition,
    facts: &ServerFacts,
) -> Option<Need> {
    check::managers_privileges(Subject::by_own_answer(cluster, server, facts))
}
