//! Keeps a witness on the primary's own host from acknowledging a commit alone. The loss of that host would take both copies.
//!
//! While commits wait for one acknowledgement, such a witness is admitted only after the primary has begun to wait for two.

use std::collections::BTreeSet;

use super::{super::hosts, copy, is_paired};
use crate::{
    decide::case::Case,
    model::{LastAckerPolicy, ServerName, WitnessDuty},
};

/// The witnesses on the host of this server that must not acknowledge alone. A paired witness never does.
pub(crate) fn of(case: Case<'_>, server: &ServerName) -> BTreeSet<ServerName> {
    let definition = &case.cluster.definition;
    let is_due =
        definition.wanted_acks() > 1 && definition.policy.last_acker != LastAckerPolicy::Lower;
    let names = definition.policy.witnesses.iter().map(|it| &it.name);
    names
        .filter(|it| {
            is_due && !is_paired(case.cluster, it) && hosts::is_lost_with(case, server, it)
        })
        .cloned()
        .collect()
}

/// The acknowledgements that the primary's own settings ask for.
pub(crate) fn set_acks(case: Case<'_>) -> u32 {
    let primary = case.cluster.primary().and_then(|it| case.facts(it));
    let semi_sync = primary.and_then(|it| it.semi_sync.as_ref());
    semi_sync.filter(|it| it.source_enabled).map_or(0, |it| it.acks)
}

fn is_admitted(case: Case<'_>, name: &ServerName) -> bool {
    case.cluster.witnesses.get(name).is_some_and(|it| it.is_admitted)
}

/// The witnesses on the primary's host whose admission needs a second acknowledgement first.
pub(crate) fn postponed(case: Case<'_>) -> impl Iterator<Item = ServerName> {
    let primary_term = case
        .cluster
        .primary_term()
        .filter(|it| it.acks == 1 || it.acks == 0 && set_acks(case) == 1);
    let names = primary_term.map(|it| of(case, &it.primary)).unwrap_or_default();
    names.into_iter().filter(move |it| !is_admitted(case, it))
}

/// The witnesses that acknowledge as soon as the primary waits for two acknowledgements.
pub(crate) fn ready(case: Case<'_>) -> BTreeSet<ServerName> {
    let is_ready = |name: &ServerName| {
        let id = case.cluster.witnesses.get(name).and_then(|it| it.copy.as_ref());
        copy(case, name).is_some_and(|it| {
            Some(&it.id) == id && it.duty == WitnessDuty::Copy && it.is_complete && it.is_connected
        })
    };
    postponed(case).filter(is_ready).collect()
}

/// Whether a witness on the primary's host is admitted. Commits must then keep waiting for two acknowledgements.
pub(crate) fn is_counted(case: Case<'_>) -> bool {
    case.cluster.primary().is_some_and(|it| of(case, it).iter().any(|it| is_admitted(case, it)))
}
