//! What would keep a failover from working, beside what [`super::problem`] lists: settings that matter
//! only once a server is promoted or has to follow another one. Looked at before the fact.

use super::filter;
use crate::{
    decide::view::{FRESH, View},
    model::{ClusterName, Family, PromotionRule, ServerDefinition, ServerFacts, ServerName},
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
        out.extend(of_server(server, facts));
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

fn of_server(server: &ServerDefinition, facts: &ServerFacts) -> Vec<Finding> {
    let mut out = Vec::new();
    let mut find = |is_so: bool, is_serious: bool, what: &str, remedy: &'static str| {
        let found =
            || Finding { server: server.name.clone(), is_serious, what: what.to_owned(), remedy };
        out.extend(is_so.then(found));
    };
    let may_be_promoted = server.promotion != PromotionRule::Never;
    find(
        !facts.log_bin && may_be_promoted,
        false,
        "writes no binary log, so it cannot be promoted",
        "set log_bin in its my.cnf and restart it; or set promotion = \"never\" for it",
    );
    find(
        facts.log_bin && !facts.can_be_followed() && may_be_promoted,
        false,
        "does not log replicated transactions, so no server could replicate from it",
        "set log_replica_updates = ON in its my.cnf and restart it",
    );
    find(
        !facts.gtid_mode && facts.family() == Family::MariaDb,
        false,
        "would not report writes made directly on it as a replica (gtid_strict_mode is OFF)",
        "SET GLOBAL gtid_strict_mode = ON, and in its configuration file",
    );
    out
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
    find(
        !replica.auto_position && !facts.goes_by_place(),
        false,
        "replicates by binlog file and position".into(),
        "CHANGE REPLICATION SOURCE TO SOURCE_AUTO_POSITION = 1 (MariaDB: MASTER_USE_GTID = \
         slave_pos); the first failover does it otherwise",
    );
    if let Some(filters) = omitted {
        find(
            true,
            server.promotion != PromotionRule::Never,
            format!(
                "has filters ({filters}) that other servers do not have; it is not promoted, and \
                 recovering transactions that only it received needs SSH"
            ),
            "remove the filters; or never promote it, and let it keep its relay logs",
        );
    }
    find(
        (facts.goes_by_place() || facts.is_forgetful()) && facts.settings.purges_relay_logs,
        false,
        "purges its relay logs: if the primary's host is lost, it may no longer have the \
         transactions that another replica lacks, and the failover is refused"
            .into(),
        "set relay_log_purge = OFF, and run conclave node purge-relay-logs from cron",
    );
    find(
        facts.goes_by_place() && facts.settings.commits_out_of_order,
        false,
        "commits in a different order than its source: after an error or a kill it may have \
         executed more than it reports"
            .into(),
        "set replica_preserve_commit_order = ON, or use one applier worker",
    );
    if let Some(lag) = replica.lag_seconds.filter(|lag| *lag > lag_s) {
        let what = format!("lags {lag} s behind, more than {lag_s} s");
        find(true, true, what, "wait until it has caught up, and find the cause of the lag");
    }
    out
}
