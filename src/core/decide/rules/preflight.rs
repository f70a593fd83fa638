//! What would keep a failover from working, beside what [`super::problem`] lists: settings that matter
//! only once a server is promoted or has to follow another one. Looked at before the fact.

use super::{
    check::{self, Effect, Subject},
    filter,
};
use crate::{
    decide::view::{FRESH, View},
    model::{ClusterName, PromotionRule, ServerDefinition, ServerFacts, ServerName},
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
    let Some((cluster, seen)) = view.cluster(name) else { return Vec::new() };
    let facts = |server: &ServerDefinition| seen.facts(&server.name, view.now, FRESH);
    let mut out = Vec::new();
    let mut ids: Vec<(u32, &ServerName)> = Vec::new();
    for server in &cluster.definition.servers {
        let Some(facts) = facts(server) else { continue };
        out.extend(advice(Subject::by_own_answer(cluster, server, facts)));
        if cluster.primary() != Some(&server.name) {
            let omitted = filter::omitted(cluster, seen, &server.name);
            let omitted = omitted.or_else(|| filter::unlogged(cluster, seen, &server.name));
            let omitted = omitted.filter(|_| !cluster.definition.lets_filters_differ());
            out.extend(of_replica(server, facts, omitted, lag_s));
        }
        if let Some((id, other)) = ids.iter().find(|(id, _)| *id == facts.server_id) {
            out.push(Finding {
                server: server.name.clone(),
                is_serious: true,
                what: format!(
                    "has the same server_id as {other} ({id}), so neither can replicate from the \
                     other"
                ),
                remedy: "give each server a server_id of its own",
            });
        }
        ids.push((facts.server_id, &server.name));
    }
    out
}

fn advice(subject: Subject<'_>) -> impl Iterator<Item = Finding> {
    let found = check::unmet(subject, |it| matches!(it.effect, Effect::Advises(_)));
    found.into_iter().filter_map(|it| {
        let Effect::Advises(remedy) = it.check.effect else { return None };
        Some(Finding { server: it.server, is_serious: false, what: it.need.what, remedy })
    })
}

/// `omitted`: its filters, if they differ from those of others.
fn of_replica(
    server: &ServerDefinition,
    facts: &ServerFacts,
    omitted: Option<&str>,
    lag_s: u64,
) -> Vec<Finding> {
    let Some(replica) = &facts.replica else { return Vec::new() };
    let mut out = Vec::new();
    let mut find = |is_so: bool, is_serious: bool, what: String, remedy: &'static str| {
        let finding = Finding { server: server.name.clone(), is_serious, what, remedy };
        out.extend(is_so.then_some(finding));
    };
    if let Some(filters) = omitted {
        find(
            true,
            server.promotion != PromotionRule::Never,
            format!(
                "has filters ({filters}) that other servers do not have; it is not promoted, and \
                 recovering transactions that only it received needs SSH"
            ),
            "remove the filters and repair its rows; or never promote it, and let it keep its relay logs",
        );
    }
    if let Some(lag) = replica.lag_seconds.filter(|lag| *lag > lag_s) {
        let what = format!("lags {lag} s behind, more than {lag_s} s");
        find(true, true, what, "wait until it has caught up, and find the cause of the lag");
    }
    out
}
