//! Lets a command ask the managers' rules about servers that no manager watches yet.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use super::{check, filter, problem, upkeep};
use crate::{
    decide::{
        case::Case,
        view::{ClusterView, View},
    },
    model::{
        ClusterDefinition, ClusterName, ManagerId, Mode, Mono, Observation, Problem, ServerFacts,
        ServerName,
    },
    observe::{Frame, Observer},
    state::{ClusterState, GroupState},
};

/// The observations of one round of probes. A slow server makes no other answer look old.
pub fn observations(
    now: Mono,
    answers: impl IntoIterator<Item = (ServerName, Result<ServerFacts, String>)>,
) -> ClusterView {
    let observe =
        |(server, seen): (ServerName, _)| (server.clone(), Observation { server, at: now, seen });
    ClusterView {
        observations: answers.into_iter().map(observe).collect(),
        progress_at: now,
        ..ClusterView::default()
    }
}

/// The view of a lone manager that has just made these observations. It has recorded `primary`, if that is given.
pub fn view(
    definition: ClusterDefinition,
    seen: ClusterView,
    primary: Option<&ServerName>,
) -> View {
    let (name, now) = (definition.name.clone(), seen.progress_at);
    let mut cluster = ClusterState::new(definition);
    if let Some(primary) = primary {
        let base = seen.last_answer(primary).map(|it| it.executed.clone()).unwrap_or_default();
        // Two names for one server are a finding, and must not hide the others.
        cluster.adopt(primary.clone(), base, BTreeMap::new()).ok();
        let identities = seen
            .observations
            .keys()
            .filter_map(|it| Some((it.clone(), seen.last_answer(it)?.uuid.clone())));
        cluster.identify(identities.collect()).ok();
    }
    let clusters = BTreeMap::from([(name.clone(), cluster.into())]);
    let format = GroupState::FORMAT;
    let group = Arc::new(GroupState { format, clusters, ..GroupState::default() });
    let frame = Frame { voters: BTreeSet::from([ManagerId(1)]), format, group, now, wall_ms: 0 };
    let mut view = Observer::new(ManagerId(1), now).empty_view(frame);
    view.clusters.insert(name, seen);
    view
}

/// Records the primary that a manager would find.
///
/// # Errors
/// Why a manager would find none.
pub fn adopt(view: &mut View, name: &ClusterName) -> Result<(), String> {
    let command = upkeep::adoption(Case::of(view, name).ok_or("nothing was defined")?)?;
    Arc::make_mut(&mut view.group).apply(2, 1, command);
    Ok(())
}

/// The findings of the first status in this mode.
pub fn findings(view: &View, name: &ClusterName, mode: Mode) -> Vec<check::Finding> {
    let Some(case) = Case::of(view, name) else { return Vec::new() };
    let mut cluster = case.cluster.clone();
    cluster.definition.mode = mode;
    if let Some(regime) = cluster.regimes.last_mut() {
        let quorum = cluster.definition.ack_quorum(&regime.primary);
        (regime.ackers, regime.acks) = (quorum.ackers.into_owned(), quorum.acks);
    }
    check::findings(Case { cluster: &cluster, ..case })
}

/// The faults of the replication itself, which no setting of `harden` removes. Each is one clause.
pub fn obstacles(view: &View, name: &ClusterName) -> Vec<String> {
    let Some(Case { cluster, seen, .. }) = Case::of(view, name) else { return Vec::new() };
    let problems = problem::list(view, name).into_iter().filter(|it| {
        matches!(
            it,
            Problem::Errant { .. }
                | Problem::ReplicaBroken { .. }
                | Problem::TwoWritable { .. }
                | Problem::SameServer { .. }
        )
    });
    let unlogged = filter::of_primary(cluster, seen)
        .map(|(primary, it)| format!("{primary} logs only some writes: {it}"));
    let replicas = cluster.members.keys().filter(|it| !cluster.is_primary(it));
    let filtered = replicas
        .filter_map(|it| Some(format!("{it} has replication filters: {}", filter::own(seen, it)?)));
    unlogged.into_iter().chain(problems.map(|it| it.sentence())).chain(filtered).collect()
}
