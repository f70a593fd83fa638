//! The servers about which a request must ask before it can be planned.

use crate::{
    decide::{case::Case, view::View},
    model::{
        ClusterName, Micros, ServerDefinition, ServerName,
        replacement::{Replacement, Successor},
        routine::{Ending, Item, Kind, Routine},
    },
    state::ClusterState,
};

/// The servers that the cluster's last routine has put in place, if it had this request.
pub(super) fn earlier_successors<'a>(
    cluster: &'a ClusterState,
    request: &Replacement,
) -> impl Iterator<Item = &'a Successor> + use<'a> {
    let is_same = |it: &&Routine| matches!(&it.kind, Kind::Replace { request: earlier, .. } if earlier.has_hosts_of(request));
    let last = cluster.routine.as_deref().filter(is_same);
    last.into_iter().flat_map(|it| &it.done).filter_map(|it| match it {
        (Item::Substitute(successor), Ending::Done) => Some(&**successor),
        _ => None,
    })
}

/// The servers of a lost host, and those that a failed replacement of that host has left unfinished.
pub fn lost_servers<'a>(
    cluster: &'a ClusterState,
    request: &Replacement,
) -> Vec<&'a ServerDefinition> {
    let has_failed = cluster.routine.as_ref().is_some_and(|it| it.error.is_some());
    let is_unfinished = |server: &ServerDefinition| {
        has_failed && earlier_successors(cluster, request).any(|it| it.server.name == server.name)
    };
    let servers = cluster.definition.servers.iter();
    servers.filter(|it| request.concerns(it) || is_unfinished(it)).collect()
}

/// Whether a server has answered a moment ago, and its newest probe is late. A refusal may then pass by itself.
pub fn awaits_answer(view: &View, name: &ClusterName) -> bool {
    const MOMENT: Micros = Micros(10_000_000);
    let Some(case) = Case::of(view, name) else { return false };
    let is_late = |server: &ServerName| {
        let answered = case.seen.answered_at.get(server);
        case.facts(server).is_none() && answered.is_some_and(|at| view.now.since(*at) < MOMENT)
    };
    case.cluster.members.keys().any(is_late)
}
