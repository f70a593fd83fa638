//! Where a cluster's servers stand: the replicas that replicate from other replicas, and the zones.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::ServerName;

/// The keys `source` and `zone` of each server.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Layout {
    /// The declared source of each server that does not replicate from the primary.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub sources: BTreeMap<ServerName, ServerName>,
    /// The zone of each server that has one.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub zones: BTreeMap<ServerName, String>,
}

impl Layout {
    /// Whether no server has a source or a zone.
    pub fn is_empty(&self) -> bool {
        self.sources.is_empty() && self.zones.is_empty()
    }

    /// The declared source of `server`, then the source of that server, and so on. A circle is cut off.
    pub fn ancestors<'a>(
        &'a self,
        server: &ServerName,
    ) -> impl Iterator<Item = &'a ServerName> + use<'a> {
        let above = std::iter::successors(self.sources.get(server), |it| self.sources.get(*it));
        above.take(self.sources.len())
    }

    /// The declared relays between `server` and `primary`, the nearest one first.
    pub fn relays(&self, server: &ServerName, primary: &ServerName) -> Vec<&ServerName> {
        self.ancestors(server).take_while(|it| server != primary && *it != primary).collect()
    }

    /// Every rule that the layout breaks, each as one sentence.
    pub(super) fn mistakes(&self, is_defined: impl Fn(&ServerName) -> bool) -> Vec<String> {
        let of = |(server, source): (&ServerName, &ServerName)| {
            if !is_defined(source) {
                return Some(format!(
                    "server {server}: source {:?} is not the name of a server in this cluster",
                    source.0
                ));
            }
            self.ancestors(server).any(|it| it == server).then(|| {
                format!(
                    "server {server}: source = \"{source}\" leads back to {server}; remove source \
                     from the server that replicates from the primary"
                )
            })
        };
        self.sources.iter().filter_map(of).collect()
    }
}
