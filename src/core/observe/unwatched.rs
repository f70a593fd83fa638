//! The view of servers that no manager watches yet. A command asks [`crate::decide::rules::status::assess`] about it.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use super::{Frame, Observer};
use crate::{
    decide::{ClusterView, View},
    model::{ClusterDefinition, ManagerId, Mono, Observation, ServerFacts, ServerName},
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
