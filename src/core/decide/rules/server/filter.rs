//! Replication filters and binary log filters that differ between the servers of a cluster.

use super::member;
use crate::{
    decide::view::ClusterView,
    model::{PromotionRule, ServerDefinition, ServerName},
    state::{ClusterState, Member, Standing},
};

/// Describes how the server's filters differ from those of the other servers.
pub(crate) fn filtered(
    cluster: &ClusterState,
    view: &ClusterView,
    name: &ServerName,
) -> Vec<String> {
    let omitted = omitted(cluster, view, name).map(|it| {
        format!("its replication filters skip transactions that other servers may have ({it})")
    });
    let unlogged = unlogged(cluster, view, name)
        .map(|it| format!("its binlog filters omit transactions that other servers log ({it})"));
    omitted.into_iter().chain(unlogged).collect()
}

/// A replica's replication filters, if it has any.
pub(crate) fn own<'a>(view: &'a ClusterView, name: &ServerName) -> Option<&'a str> {
    Some(view.last_answer(name)?.replica.as_ref()?.filters.as_str()).filter(|it| !it.is_empty())
}

/// The first primary on record that has binlog filters, with these filters. No replica gets the rows that they omit.
pub(crate) fn of_primary<'a>(
    cluster: &'a ClusterState,
    view: &'a ClusterView,
) -> Option<(&'a ServerName, &'a str)> {
    cluster.primary_terms.iter().filter(|primary_term| primary_term.may_be_open).find_map(
        |primary_term| {
            let setup = view.audits.get(&primary_term.primary).and_then(|it| it.setup.as_ref());
            let recorded =
                || cluster.members.get(&primary_term.primary)?.traits.binlog_filters.as_ref();
            let filters = setup.map(|(_, it)| &it.binlog_filters).or_else(recorded)?;
            (!filters.is_empty()).then_some((&primary_term.primary, filters.as_str()))
        },
    )
}

/// A replica's filters (`Replicate_Ignore_DB` and the like), if another member may have the rows that they skip. As
/// primary the replica would lack those rows permanently. So would every server that gets the transactions from it,
/// because the GTIDs are the same. Filters that all observed replicas share count as intended.
/// **Source:** MHA compares filters, too (`check_repl_filter`).
pub(crate) fn omitted<'a>(
    cluster: &ClusterState,
    view: &'a ClusterView,
    name: &ServerName,
) -> Option<&'a str> {
    let filters = |name| Some(view.last_answer(name)?.replica.as_ref()?.filters.as_str());
    let own = own(view, name)?;
    let is_replica = |(other, member): &(&ServerName, &Member)| {
        *other != name && !cluster.is_primary(other) && member.standing == Standing::Member
    };
    let others: Vec<_> = cluster.members.iter().filter(is_replica).collect();
    let mut known = others.iter().filter_map(|(other, _)| filters(other)).peekable();
    // A former primary that is back has every row up to its failover.
    let is_back = |(other, member): (&ServerName, &Member)| {
        !cluster.is_primary(other)
            && matches!(member.standing, Standing::Former { .. })
            && view.answer_if_up(other).is_some()
    };
    let has_rivals = !others.is_empty()
        || cluster.primary_terms.len() > 1
        || cluster.members.iter().any(is_back);
    let is_alone = known.peek().is_none() && has_rivals;
    (is_alone || known.any(|theirs| theirs != own)).then_some(own)
}

/// A replica's binary log filters (`binlog_ignore_db` and the like), if another member that could be promoted has none.
/// Otherwise the filters count as intended.
pub(crate) fn unlogged<'a>(
    cluster: &ClusterState,
    view: &'a ClusterView,
    name: &ServerName,
) -> Option<&'a str> {
    let own = &view.last_answer(name)?.settings.binlog_filters;
    let logs_all = |other: &ServerDefinition| {
        other.promotion != PromotionRule::Never
            && member::is_member(cluster, &other.name)
            && view.answer_if_up(&other.name).is_some_and(|it| {
                it.replica.is_some()
                    && it.can_be_followed()
                    && it.settings.binlog_filters.is_empty()
            })
    };
    (!own.is_empty() && cluster.definition.servers.iter().any(logs_all)).then_some(own)
}

/// Whether the server's own replicas would miss part of the transactions that it has received.
pub(crate) fn is_partial(cluster: &ClusterState, view: &ClusterView, name: &ServerName) -> bool {
    omitted(cluster, view, name).is_some()
        || unlogged(cluster, view, name).is_some()
        || view.last_answer(name).is_some_and(|facts| facts.not_logging().is_some())
}

/// Whether the server is drained and cannot pass on all that it received. No transaction is taken from such a server.
/// Draining it lets an operator continue when neither the dead primary's disk nor this server's relay logs can be read.
pub(crate) fn keeps_to_itself(
    cluster: &ClusterState,
    view: &ClusterView,
    name: &ServerName,
) -> bool {
    cluster.members.get(name).is_some_and(|it| it.left_out.is_some())
        && is_partial(cluster, view, name)
}

/// In `quorum` mode: whether an operator has given up the transactions that only this server received.
pub(crate) fn is_given_up(cluster: &ClusterState, view: &ClusterView, name: &ServerName) -> bool {
    cluster
        .attempt
        .as_ref()
        .is_some_and(|it| it.opening.accepts_loss && it.mode.keeps_every_write())
        && keeps_to_itself(cluster, view, name)
}

/// Whether the transactions that only this server received are better read from the dead primary's disk. The server
/// could pass them on only from its relay logs, which may be purged. Never in `quorum` mode, whose guarantee rests on
/// the received transactions.
pub(crate) fn yields_to_the_disk(
    cluster: &ClusterState,
    view: &ClusterView,
    name: &ServerName,
) -> bool {
    cluster.attempt.as_ref().is_some_and(|attempt| !attempt.mode.keeps_every_write())
        && view.last_answer(name).is_some_and(|facts| !facts.has_no_gtids())
        && is_partial(cluster, view, name)
}
