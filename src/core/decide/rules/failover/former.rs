//! When a server that has not rejoined may still serve in a failover. It normally rejoins behind a running primary, so
//! without these rules it could never help to replace a dead one.

use std::collections::BTreeMap;

use super::rescue;
use crate::{
    decide::{
        case::Case,
        rules::server::{errant, filter, fitness, member},
    },
    model::{ErrantPolicy, GtidSet, ServerFacts, ServerName},
    state::Standing,
};

/// Whether the server may acknowledge the next primary's commits, provided that it has no errant transaction. It is
/// demoted, so its executed transactions are final. An empty server cannot follow before it has got its copy.
pub(crate) fn may_serve(case: Case<'_>, server: &ServerName) -> bool {
    let member = case.cluster.members.get(server);
    let primary = case.cluster.primary().and_then(|it| case.seen.last_answer(it));
    let is_empty =
        case.facts(server).zip(primary).is_some_and(|(it, primary)| it.has_nothing_of(primary));
    member.is_some_and(|it| {
        matches!(it.standing, Standing::Former { .. }) && !(is_empty && it.way_back.awaits_copy)
    }) && case.cluster.definition.policy.rejoin
        && is_demoted(case, server)
}

/// Whether an operator may promote a server that has not rejoined, is quarantined, or has errant transactions that no
/// replica may keep. Every other server must be in one of these states too, must be ruled out by its filters, or must
/// have failed to get this server's transactions.
pub(crate) fn is_last_resort(
    case: Case<'_>,
    (received, errant): (&BTreeMap<ServerName, GtidSet>, &errant::Errant),
    server: &ServerName,
) -> bool {
    let is_out = |name: &ServerName| {
        !member::is_member(case.cluster, name)
            || errant.get(name).is_some_and(|it| !errant::is_tolerable(case, it))
            || name != server
                && !case.cluster.definition.lets_filters_differ()
                && !filter::filtered(case.cluster, case.seen, name).is_empty()
    };
    let others =
        GtidSet::union_of(received.iter().filter(|(name, _)| *name != server).map(|(_, set)| set));
    let known = GtidSet::union_of(errant.get(server).into_iter().chain([&others]));
    let is_sole_holder = rescue::sole_holder(case.cluster).is_some_and(|(_, it)| it == server)
        && received.get(server).is_some_and(|own| !own.is_subset(&known));
    (is_sole_holder || received.keys().all(|it| is_out(it) || case.cluster.is_primary(it)))
        && case.cluster.definition.policy.errant == ErrantPolicy::Tolerate
        && received.contains_key(server)
        && is_demoted(case, server)
}

fn is_demoted(case: Case<'_>, server: &ServerName) -> bool {
    let Case { cluster, .. } = case;
    let is_fit = |facts: &ServerFacts| {
        facts.super_read_only
            && !facts.offline
            && !facts.semi_sync.as_ref().is_some_and(|it| it.source_enabled)
            && !facts.has_no_gtids()
            && member::is_itself(cluster, server, facts)
            && !member::has_lost_its_own(case, facts)
            && !fitness::of(case, server).is_half_copied()
    };
    cluster.attempt.as_ref().is_none_or(|it| it.opening.cause.switchover().is_none())
        && cluster.primary().and_then(|it| case.facts(it)).is_none_or(|it| !it.is_writable())
        && case.facts(server).is_some_and(is_fit)
}

/// Whether such a server may be promoted without a request. Outside `quorum` mode it may lack all writes of the dead primary,
/// once that primary may have been writable.
pub(crate) fn may_be_chosen(case: Case<'_>, received: &BTreeMap<ServerName, GtidSet>) -> bool {
    let has_no_writes =
        case.cluster.primary_term().is_some_and(|primary_term| !primary_term.may_be_open);
    are_all_reached(case, received)
        && (has_no_writes || case.cluster.definition.mode.keeps_every_write())
}

/// The flags with which an operator can promote a server that the managers would not choose.
#[derive(Clone, Copy)]
pub(crate) struct Override {
    /// An unreached server may have more transactions, or may still replicate from this one.
    needs_accepted_loss: bool,
    /// The request has every flag but `--to`.
    pub(crate) is_given: bool,
}

impl Override {
    pub(crate) fn of(
        case: Case<'_>,
        received: &BTreeMap<ServerName, GtidSet>,
        accepts_loss: bool,
    ) -> Self {
        let needs_accepted_loss = !are_all_reached(case, received);
        Self { needs_accepted_loss, is_given: accepts_loss || !needs_accepted_loss }
    }

    /// The end of a reason against the server.
    pub(crate) fn offer(self) -> &'static str {
        match self.needs_accepted_loss {
            true => " (--to with --accept-loss overrides this)",
            false => " (--to overrides this)",
        }
    }
}

fn are_all_reached(case: Case<'_>, received: &BTreeMap<ServerName, GtidSet>) -> bool {
    case.cluster.members.keys().all(|it| received.contains_key(it) || case.cluster.is_primary(it))
}
