//! Decides whether this group may change a cluster's servers while MHA or another group may manage them too.

use crate::{
    decide::{
        case::Case,
        view::{ClusterView, Move},
    },
    model::Problem,
    state::{ClusterState, Command},
};

/// The manager outside this group, if one is known.
pub fn rival(case: Case<'_>) -> Option<&String> {
    case.seen.rival.as_ref().or(case.cluster.ceded_to.as_ref())
}

/// Whether repairs may run. Another manager may have made the changes that look like faults.
pub fn may_repair(cluster: &ClusterState, seen: &ClusterView) -> bool {
    is_own(cluster, seen) && !seen.awaits_lock_check
}

/// Whether the managers may work on a server that is down. The check of MHA's lock needs a running server, so that work cannot
/// wait for it. It makes no server writable.
pub(crate) fn is_own(cluster: &ClusterState, seen: &ClusterView) -> bool {
    seen.rival.is_none() && cluster.ceded_to.is_none() && !cluster.definition.policy.watch_only
}

/// Records another group, because its lock ends with each restart or change of the primary. A group that an operator has given the
/// cluster does not cede it. The former group stops once it reads the take-over marker.
pub fn cede(case: Case<'_>) -> Option<Move> {
    let Case { cluster, seen, .. } = case;
    let is_due = seen.is_rival_a_group
        && !cluster.definition.policy.watch_only
        && cluster.ceded_to.is_none()
        && cluster.epoch.generation() == 0;
    let to =
        format!("another Conclave group, last seen as {}", seen.rival.as_ref().filter(|_| is_due)?);
    Some(Move::propose(Command::Cede {
        cluster: cluster.definition.name.clone(),
        epoch: cluster.epoch,
        to,
    }))
}

/// The only problem of a group that a later group has replaced. Its record is out of date, so every other remedy could harm the
/// cluster. A group without a primary on record has never managed the cluster, so the marker may be its predecessor's.
pub(crate) fn replaced(case: Case<'_>) -> Option<Problem> {
    let is_replaced = case.seen.is_taken_over && case.cluster.primary().is_some();
    let who = case.seen.rival.clone().filter(|_| is_replaced)?;
    Some(Problem::Replaced { who })
}
