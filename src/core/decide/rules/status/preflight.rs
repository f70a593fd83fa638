//! What would keep a failover from working, beside what [`super::problem`] lists: settings that matter
//! only once a server is promoted or has to follow another one. Looked at before the fact.

use crate::{
    decide::{
        case::Case,
        rules::server::{
            chain,
            check::{self, Effect},
        },
    },
    model::{ServerDefinition, ServerName},
};

/// The replicas that lag more than the caller allows, each with the words after its name.
pub fn lags(case: Case<'_>, lag_s: u64) -> Vec<(ServerName, String)> {
    let lagging = |ServerDefinition { name, .. }: &ServerDefinition| {
        let lag =
            chain::lag(case, name).filter(|it| *it > lag_s && !case.cluster.is_primary(name))?;
        Some((name.clone(), format!("lags {lag} s behind, more than {lag_s} s")))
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
