//! Chooses the rules that answer a request for a failover or a switchover.

use super::{
    gate::{self, Fault},
    replace, switchover,
};
use crate::{
    decide::{
        case::Case,
        view::{View, Wish},
    },
    model::{ClusterName, Refusal},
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
    out
}
