//! What would keep a failover from working, beside what [`super::problem`] lists: settings that matter
//! only once a server is promoted or has to follow another one. Looked at before the fact.

use crate::{
    decide::{
        case::Case,
        rules::server::{
            chain,
            check::{self, Effect},
        },
        view::View,
    },
    model::{ClusterName, ServerDefinition, ServerName},
};

/// One such thing.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Finding {
    /// The server.
    pub server: ServerName,
    /// Without it the server is of no use in a failover.
    pub is_serious: bool,
    /// One sentence, after the server's name.
    pub what: String,
    /// What to do about it.
    pub remedy: &'static str,
}

/// Everything found on servers that are reached. Replicas may lag so many seconds.
pub fn list(view: &View, name: &ClusterName, lag_s: u64) -> Vec<Finding> {
    let Some(case) = Case::of(view, name) else { return Vec::new() };
    let advised = advice(case).into_iter().filter_map(|it| {
        let (Effect::Advises(remedy) | Effect::FailsCheck(remedy)) = it.check.effect else {
            return None;
        };
        let is_serious = matches!(it.check.effect, Effect::FailsCheck(_));
        Some(Finding { server: it.server, is_serious, what: it.need.what, remedy })
    });
    advised.chain(lags(view, name, lag_s)).collect()
}

/// The replicas that lag more than the caller allows.
pub fn lags(view: &View, name: &ClusterName, lag_s: u64) -> Vec<Finding> {
    let Some(case) = Case::of(view, name) else { return Vec::new() };
    let lagging = |ServerDefinition { name, .. }: &ServerDefinition| {
        let lag =
            chain::lag(case, name).filter(|it| *it > lag_s && !case.cluster.is_primary(name))?;
        let what = format!("lags {lag} s behind, more than {lag_s} s");
        let remedy = "wait until it has caught up, and find the cause of the lag";
        Some(Finding { server: name.clone(), is_serious: true, what, remedy })
    };
    case.cluster.definition.servers.iter().filter_map(lagging).collect()
}

/// The accounts are left out, because `conclave check replication` reads them again.
pub fn advice(case: Case<'_>) -> Vec<check::Finding> {
    let is_advice = |it: &check::Check| {
        matches!(it.effect, Effect::Advises(_) | Effect::FailsCheck(_))
            && it.code != check::REPLICATION_ACCOUNTS
    };
    let reached =
        case.cluster.definition.servers.iter().filter(|it| case.facts(&it.name).is_some());
    reached.flat_map(|server| check::of_server(case, server, is_advice)).collect()
}
