//! Decides whether `conclave server add` may overwrite a server with a clone.

#[cfg(test)]
mod tests;

use std::{collections::BTreeMap, fmt};

use crate::{
    decide::rules::server::member,
    model::{ClusterDefinition, Family, GtidSet, ServerFacts, ServerName},
};

/// The last clone into a server, from `performance_schema.clone_status`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum LastClone {
    /// The server has never received a clone.
    #[default]
    None,
    /// The clone is running, or waits for mysqld to restart.
    Running,
    /// The clone failed with this message.
    Failed(String),
    /// The clone is complete, and mysqld has restarted on it.
    Completed {
        /// The donor, as `host:port`.
        source: String,
    },
}

/// The server that is to be added.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Newcomer {
    /// Its replication state.
    pub facts: ServerFacts,
    /// Its schemas, without MySQL's own. `None`: the account may not see all of them.
    pub schemas: Option<Vec<String>>,
    /// Its last clone.
    pub last_clone: LastClone,
}

/// The next step for a server that may be added.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Plan {
    /// The server is empty.
    Clone,
    /// An interrupted command has left a complete clone, which can catch up from the primary.
    UseClone,
}

/// A reason against adding the server.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Refusal {
    /// This product has no clone plugin.
    NoClone(String),
    /// The server runs the first version, and the primary the second.
    OtherRelease(String, String),
    /// The server or the cluster has no GTIDs.
    NoGtids,
    /// The server is this member under another address.
    IsMember(ServerName),
    /// This member has the same `server_id`.
    SameServerId(ServerName),
    /// The server has these schemas.
    HasSchemas(Vec<String>),
    /// The account cannot list all schemas.
    SchemasHidden,
    /// The server has executed these transactions of other servers.
    HasTransactions(GtidSet),
    /// The server has a replication channel, or a replica.
    Replicates,
    /// Another clone is writing to the server.
    CloneRunning,
}

impl fmt::Display for Refusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::NoClone(product) => write!(f, "{product} has no clone plugin; set rebuild_hook in [policy], or restore a backup on the server, and add it with conclave cluster apply"),
            Self::OtherRelease(own, wanted) => write!(f, "the server runs {own} and the primary {wanted}; a clone needs the same release series"),
            Self::NoGtids => f.write_str("the server and the primary both need gtid_mode = ON"),
            Self::IsMember(name) => write!(f, "the server is {name}, which is in the cluster already; check --host and --port"),
            Self::SameServerId(name) => write!(f, "the server has the server_id of {name}; give it a unique one"),
            Self::HasSchemas(names) => write!(f, "the server is not empty, and a clone would delete its schemas: {}; drop them yourself if you do not need them", names.join(", ")),
            Self::SchemasHidden => f.write_str("the managers' account cannot list the server's schemas; run the output of conclave grants --all there"),
            Self::HasTransactions(set) => write!(f, "the server is not empty: it has executed transactions of other servers ({set}); initialize its data directory again"),
            Self::Replicates => f.write_str("the server is in use: it has a replication channel or a replica; remove these first"),
            Self::CloneRunning => f.write_str("a clone into the server is running; run the command again after it has ended"),
        }
    }
}

/// `members` are the cluster's servers that answered, with the primary among them.
///
/// # Errors
/// Every reason against adding the server.
pub fn plan(
    definition: &ClusterDefinition,
    primary: &ServerFacts,
    members: &BTreeMap<ServerName, ServerFacts>,
    newcomer: &Newcomer,
) -> Result<Plan, Vec<Refusal>> {
    let facts = &newcomer.facts;
    let member = |is_it: &dyn Fn(&ServerFacts) -> bool| {
        members.iter().find(|(_, it)| is_it(it)).map(|(name, _)| name.clone())
    };
    if let Some(name) = member(&|it| it.uuid == facts.uuid) {
        return Err(vec![Refusal::IsMember(name)]);
    }
    if let Some(old) = [primary, facts].into_iter().find(|it| !it.has_clone()) {
        let product =
            if old.family() == Family::MariaDb { "MariaDB".into() } else { old.product() };
        return Err(vec![Refusal::NoClone(product)]);
    }
    let mut out = Vec::new();
    if facts.release() != primary.release() {
        out.push(Refusal::OtherRelease(facts.version.clone(), primary.version.clone()));
    }
    out.extend((facts.has_no_gtids() || primary.has_no_gtids()).then_some(Refusal::NoGtids));
    out.extend(member(&|it| it.server_id == facts.server_id).map(Refusal::SameServerId));
    let plan =
        if is_unused_clone(definition, primary, newcomer) { Plan::UseClone } else { Plan::Clone };
    if plan == Plan::Clone {
        out.extend(contents(newcomer));
    }
    if out.is_empty() { Ok(plan) } else { Err(out) }
}

/// Everything that a clone would destroy. The server's own transactions do not count: they made the managers' account.
/// The reasons why a tool other than the clone plugin must not overwrite the server.
pub fn refusals(
    primary: &ServerFacts,
    members: &BTreeMap<ServerName, ServerFacts>,
    newcomer: &Newcomer,
) -> Vec<Refusal> {
    let facts = &newcomer.facts;
    let namesake = members.iter().find(|(_, it)| it.server_id == facts.server_id);
    let mut out: Vec<Refusal> =
        namesake.map(|(name, _)| Refusal::SameServerId(name.clone())).into_iter().collect();
    if (facts.family(), facts.release()) != (primary.family(), primary.release()) {
        out.push(Refusal::OtherRelease(facts.version.clone(), primary.version.clone()));
    }
    out.extend((facts.has_no_gtids() || primary.has_no_gtids()).then_some(Refusal::NoGtids));
    out.extend(contents(newcomer));
    out
}

fn contents(Newcomer { facts, schemas, last_clone }: &Newcomer) -> Vec<Refusal> {
    let mut out = Vec::new();
    match schemas {
        None => out.push(Refusal::SchemasHidden),
        Some(names) if names.is_empty() => {}
        Some(names) => out.push(Refusal::HasSchemas(names.clone())),
    }
    let foreign = facts.executed.minus(&facts.executed.of_origins(&[&facts.uuid]));
    out.extend(
        (!foreign.is_empty() && facts.gtid_mode).then_some(Refusal::HasTransactions(foreign)),
    );
    let has_channel = facts.replica.is_some() || !facts.conditions.outside_channels.is_empty();
    let has_replica = facts.inbound.as_ref().is_some_and(|it| !it.dumps.is_empty());
    out.extend((has_channel || has_replica).then_some(Refusal::Replicates));
    out.extend((*last_clone == LastClone::Running).then_some(Refusal::CloneRunning));
    out
}

fn is_unused_clone(
    definition: &ClusterDefinition,
    primary: &ServerFacts,
    newcomer: &Newcomer,
) -> bool {
    let Newcomer { facts, last_clone: LastClone::Completed { source }, .. } = newcomer else {
        return false;
    };
    definition.servers.iter().any(|it| *source == format!("{}:{}", it.host, it.port))
        && facts.read_only
        && !facts.replica_is_running()
        && member::errant(primary, facts).is_empty()
        && primary.purged.is_subset(&facts.executed)
}

/// Whether the server holds the cluster's data already, and needs no copy: it is a replica of a member, or was restored from a backup.
pub(crate) fn has_the_data(
    definition: &ClusterDefinition,
    primary: &ServerFacts,
    newcomer: &Newcomer,
) -> bool {
    let Newcomer { facts, schemas, last_clone } = newcomer;
    let source = facts
        .replica
        .as_ref()
        .map(|it| definition.server_at(&it.source_host, it.source_port).is_some());
    let is_restored = !facts.has_no_gtids()
        && !facts.executed.common(&primary.executed).is_empty()
        && primary.purged.is_subset(&facts.executed)
        && schemas.as_ref().is_none_or(|it| !it.is_empty());
    (source == Some(true) && facts.replica_is_running()
        || source != Some(false) && is_restored
        || is_unused_clone(definition, primary, newcomer))
        && (facts.family(), facts.has_no_gtids()) == (primary.family(), primary.has_no_gtids())
        && member::errant(primary, facts).is_empty()
        && facts.conditions.outside_channels.is_empty()
        && !crate::decide::rules::server::fitness::is_emptied(facts)
        && *last_clone != LastClone::Running
}
