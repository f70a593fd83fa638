//! Chooses the rules that answer a request for a failover or a switchover.

use super::{
    gate::{self, Fault},
    prospect, readiness, replace, switchover,
};
use crate::{
    decide::{
        case::Case,
        view::{View, Wish},
    },
    model::{ClusterName, Mono, Refusal},
};

/// The reasons not to start an attempt on the current votes, either automatically or on an operator's request.
pub fn refusals(view: &View, name: &ClusterName, wish: Option<&Wish>) -> Vec<Refusal> {
    let Some(case) = Case::of(view, name) else {
        return vec![Refusal::NoPrimary { why: format!("there is no cluster {name}") }];
    };
    let Case { cluster, .. } = case;
    if let Some((wish, plan)) = wish.and_then(|wish| Some((wish, wish.switchover.as_ref()?))) {
        return switchover::refusals(case, wish, plan);
    }
    if let Some(replaced) = wish.and_then(|wish| replace::decide(case, Some(wish))) {
        return replaced.err().unwrap_or_default();
    }
    let mut out = gate::own_doubts(view);
    let mut alive = gate::dead(case, wish);
    if alive.is_empty() && wish.is_none() {
        alive.extend(gate::returned(case));
    }
    out.extend(alive);
    out.extend(gate::agreed(case, wish));
    if cluster.primary().is_some() {
        out.extend(gate::feasible(case, Fault::Present, wish));
    }
    if out.is_empty() && wish.is_none() {
        out.extend(prospect::too_early(case));
    }
    out
}

/// Whether a refusal could rest on a probe or an audit that began before `since`. The operator may have removed its
/// cause just before the request, or the previous switchover may have just ended.
pub fn awaits_probes(view: &View, name: &ClusterName, since: Mono) -> bool {
    Case::of(view, name).is_some_and(|case| {
        case.reached().iter().any(|server| {
            case.seen.observations[server].at < since
                || readiness::is_hindered_by_audit_before(case, server, since)
        })
    })
}
