//! Names the applications' sessions that a plan would end.

use crate::{
    decide::{case::Case, view::View},
    model::{ClusterName, ServerName},
};

/// The accounts with a session on this server, apart from the managers' and the replicas' own.
fn accounts(case: Case<'_>, server: &ServerName) -> Option<String> {
    let definition = &case.cluster.definition;
    let own = definition.replication_accounts();
    let connected = case.facts(server)?.inbound.as_ref()?.connected.iter().map(String::as_str);
    let is_internal = |it: &str| {
        own.contains(it)
            || definition.is_for_managers(&it.into())
            || ["system user", "event_scheduler"].contains(&it)
    };
    let others: Vec<&str> = connected.filter(|it| !is_internal(it)).collect();
    (!others.is_empty()).then(|| others.join(", "))
}

/// The effect of each switchover on the sessions of the primary.
pub(super) fn of_switchover(case: Case<'_>) -> Vec<String> {
    let Case { view, cluster, seen } = case;
    let proxies = seen.proxies.live(view.now).map(|it| {
        let closed: u64 = it.unmovable.values().sum();
        let named = match it.unmovable_sessions.is_empty() {
            true => String::new(),
            false => format!(": {}", it.unmovable_sessions.join("; ")),
        };
        format!(
            "a switchover moves {} session(s) of the proxy {}, and ends {closed}{named}",
            it.writers.saturating_sub(closed),
            it.name
        )
    });
    let vip =
        cluster.definition.writer.as_ref().map(|it| format!(" or through the VIP {}", it.address));
    let direct = cluster.primary().and_then(|it| accounts(case, it)).map(|accounts| {
        format!(
            "a switchover ends each session that reaches the primary directly{}; these accounts are connected: {accounts}",
            vip.unwrap_or_default()
        )
    });
    proxies.chain(direct).collect()
}

/// The effect on the readers of a replica that leaves service.
pub fn of_readers(view: &View, name: &ClusterName, server: &ServerName) -> Option<String> {
    let case = Case::of(view, name)?;
    let Case { cluster, seen, .. } = case;
    let uuid = cluster.members.get(server)?.uuid.as_ref()?;
    let is_here =
        |it: &&crate::model::Vip| matches!(seen.vips.get(&it.address), Some(Ok(at)) if at == uuid);
    let vips = cluster
        .definition
        .readers
        .iter()
        .filter(is_here)
        .map(|it| format!("the VIP {}", it.address));
    let proxies = seen
        .proxies
        .live(view.now)
        .filter(|it| it.readers > 0)
        .map(|it| format!("the proxy {}", it.name));
    let publishers =
        cluster.definition.policy.publishers.iter().map(|it| format!("the publisher {}", it.name));
    let routes: Vec<String> = vips.chain(proxies).chain(publishers).collect();
    let accounts = accounts(case, server).filter(|_| !routes.is_empty())?;
    Some(format!(
        "readers leave {server} on these routes, which may end their sessions: {}; these accounts are connected: {accounts}",
        routes.join(", ")
    ))
}

/// Why the managers must stay: a proxy ends its sessions without them.
pub(super) fn against_removal(case: Case<'_>) -> Vec<String> {
    let (name, primary) =
        (&case.cluster.definition.name, case.cluster.primary().map_or("", ServerName::as_str));
    let refusal = |it: &crate::model::ProxyReport| {
        format!(
            "the proxy {} needs the managers, and has {} session(s); point its applications at {primary}, and run systemctl \
             disable --now conclave-proxy@{name} on its host",
            it.name,
            it.writers + it.readers
        )
    };
    case.seen.proxies.live(case.view.now).map(refusal).collect()
}
