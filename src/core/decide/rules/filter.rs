//! Replication filters and binary log filters that differ between the servers of a cluster.

use super::member;
use crate::{
    decide::view::ClusterView,
    model::{Mode, PromotionRule, ServerDefinition, ServerName},
    state::{ClusterState, Member, Standing},
};

/// How its filters differ from those of others.
pub(super) fn filtered(
    cluster: &ClusterState,
    view: &ClusterView,
    name: &ServerName,
) -> Vec<String> {
    let omitted =
        omitted(cluster, view, name).map(|it| format!("it leaves out what others may have ({it})"));
    let unlogged = unlogged(cluster, view, name)
        .map(|it| format!("it keeps out of its binary log what others log ({it})"));
    omitted.into_iter().chain(unlogged).collect()
}

/// What a replica leaves out (`Replicate_Ignore_DB` and the like) and another member may have: as the
/// primary it would miss it for good, and so would everybody that got it from there, as the GTIDs are the
/// same. Where all that are seen leave out the same it is meant so.
/// **Source:** MHA compares filters, too (`check_repl_filter`).
pub(super) fn omitted<'a>(
    cluster: &ClusterState,
    view: &'a ClusterView,
    name: &ServerName,
) -> Option<&'a str> {
    let filters = |name| Some(view.last_facts(name)?.replica.as_ref()?.filters.as_str());
    let own = filters(name).filter(|own| !own.is_empty())?;
    let is_replica = |(other, member): &(&ServerName, &Member)| {
        *other != name && !cluster.is_primary(other) && member.standing == Standing::Member
    };
    let others: Vec<_> = cluster.members.iter().filter(is_replica).collect();
    let mut known = others.iter().filter_map(|(other, _)| filters(other)).peekable();
    let is_alone = known.peek().is_none() && !others.is_empty();
    (is_alone || known.any(|theirs| theirs != own)).then_some(own)
}

/// What a replica keeps out of its binary log (`binlog_ignore_db` and the like), if another member that could be
/// promoted keeps nothing out. Otherwise it is meant so.
pub(super) fn unlogged<'a>(
    cluster: &ClusterState,
    view: &'a ClusterView,
    name: &ServerName,
) -> Option<&'a str> {
    let own = &view.last_facts(name)?.settings.binlog_filters;
    let logs_all = |other: &ServerDefinition| {
        other.promotion != PromotionRule::Never
            && member::is_member(cluster, &other.name)
            && view.last_facts(&other.name).is_some_and(|it| {
                it.replica.is_some()
                    && it.can_be_followed()
                    && it.settings.binlog_filters.is_empty()
            })
    };
    (!own.is_empty() && cluster.definition.servers.iter().any(logs_all)).then_some(own)
}

/// Whoever replicates from it does not get all that it has received.
pub(super) fn is_partial(cluster: &ClusterState, view: &ClusterView, name: &ServerName) -> bool {
    omitted(cluster, view, name).is_some()
        || unlogged(cluster, view, name).is_some()
        || view.last_facts(name).is_some_and(|facts| facts.not_logging().is_some())
}

/// Nothing is taken from it: draining is an operator's way on, if neither the dead primary's disk nor its relay logs
/// can be read.
pub(super) fn keeps_to_itself(
    cluster: &ClusterState,
    view: &ClusterView,
    name: &ServerName,
) -> bool {
    cluster.members.get(name).is_some_and(|it| it.left_out.is_some())
        && is_partial(cluster, view, name)
}

/// What it alone has received is better taken from the dead primary's disk: it could hand it on only out of relay logs,
/// which may be purged. Not in mode `quorum`, whose promise rests on what was received.
pub(super) fn yields_to_the_disk(
    cluster: &ClusterState,
    view: &ClusterView,
    name: &ServerName,
) -> bool {
    cluster.attempt.as_ref().is_some_and(|attempt| attempt.mode != Mode::Quorum)
        && view.last_facts(name).is_some_and(|facts| !facts.has_no_gtids())
        && is_partial(cluster, view, name)
}
