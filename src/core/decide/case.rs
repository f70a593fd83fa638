//! The input of every rule.

use std::collections::BTreeSet;

use super::view::{ClusterView, FRESH, View};
use crate::{
    model::{ClusterName, ServerFacts, ServerName},
    state::ClusterState,
};

/// One cluster at one moment, as one manager knows it.
#[derive(Clone, Copy)]
pub struct Case<'a> {
    /// The group and the time.
    pub view: &'a View,
    /// The cluster's replicated state.
    pub cluster: &'a ClusterState,
    /// This manager's observations of the cluster.
    pub seen: &'a ClusterView,
}

impl<'a> Case<'a> {
    /// `None`: the group has no such cluster.
    pub fn of(view: &'a View, name: &ClusterName) -> Option<Self> {
        view.cluster(name).map(|(cluster, seen)| Self { view, cluster, seen })
    }

    /// The state of a server that answered a recent probe.
    pub fn facts(self, server: &ServerName) -> Option<&'a ServerFacts> {
        self.seen.facts(server, self.view.now, FRESH)
    }

    /// The servers that answered a recent probe.
    pub fn reached(self) -> BTreeSet<ServerName> {
        self.seen.reached(self.view.now, FRESH)
    }
}
