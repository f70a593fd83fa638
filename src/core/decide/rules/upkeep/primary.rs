//! Repairs of the primary outside a failover: making it writable again, semi-sync, its address and its events.

use crate::{
    decide::{
        case::Case,
        rules::{ackers, gate, member, publish},
        view::ClusterView,
    },
    model::{Outcome, Regime, RestartPolicy, ServerFacts, StepKind},
    state::{ClusterState, GroupState},
};

/// What the primary itself needs.
pub(super) fn primary_goal(case: Case<'_>, facts: &ServerFacts) -> Option<StepKind> {
    let Case { view, cluster, seen } = case;
    let regime = cluster.regime()?;
    let is_known = view.group.format >= GroupState::JOINS_LATE;
    if is_known && !regime.is_open && facts.read_only && lacks_joint(cluster, regime, facts) {
        return Some(StepKind::Detach);
    }
    let is_to_be_opened = match regime.is_open {
        true => member::is_restarted(facts, seen.seen_writable, view.now),
        // Its promotion was not completed.
        false => facts.read_only && !facts.offline && !facts.replica_is_running(),
    };
    // One that is to be replaced and cannot be is better opened again than left read-only.
    let is_to_be_kept = || match cluster.definition.policy.primary_restarted {
        RestartPolicy::Reopen => true,
        RestartPolicy::Failover => {
            gate::without_keys(case).iter().any(|refusal| !refusal.is_passing())
        }
    };
    let is_to_be_opened = is_to_be_opened && !member::has_lost(case, facts);
    let was_closed = is_left_closed(cluster, seen) || is_closed_by_guard(case, facts);
    if was_closed && !facts.is_writable() && !facts.replica_is_running() {
        return Some(StepKind::Reopen { acks: regime.acks });
    }
    if is_to_be_opened && (!regime.is_open || is_to_be_kept()) && cluster.pause.is_none() {
        // It waits for ackers, and one that asks for it may have been locked out before.
        let acks = regime.acks.min(ackers::wanted(case));
        let is_short = ackers::present(case) < acks as usize;
        let locked = ackers::let_in(case, &regime.primary, facts);
        if let Some(goal) = locked.filter(|_| is_short) {
            return Some(goal);
        }
        return Some(StepKind::OpenForWrites {
            acks,
            ackers: regime.ackers.clone(),
            recruits: Default::default(),
        });
    }
    if let Some(goal) = ackers::goal(case, facts).filter(|_| facts.is_writable()) {
        return Some(goal);
    }
    cluster.members.get(&regime.primary)?;
    let takes = publish::writer_goal(case, facts);
    let duties = cluster.duties_due(&regime.primary).filter(|_| facts.is_writable());
    let duties = || duties.map(|duties| StepKind::TakeDuties { duties: duties.clone() });
    takes.or_else(duties).or_else(|| is_of_pair(cluster, facts).then_some(StepKind::Detach))
}

/// Without GTIDs: its promotion was cut short before it was on record where its log goes on from the old one's,
/// and perhaps before it forgot its source.
fn lacks_joint(cluster: &ClusterState, regime: &Regime, facts: &ServerFacts) -> bool {
    facts.goes_by_place()
        && regime.base.is_of_places()
        && (facts.replica.is_some() && !keeps_source(cluster, facts)
            || !regime.base.is_subset(&facts.executed))
}

fn keeps_source(cluster: &ClusterState, facts: &ServerFacts) -> bool {
    let policy = &cluster.definition.policy;
    policy.keep_source || !policy.repoint && facts.goes_by_place()
}

/// It replicates from a member, as one of a pair of primaries: as long as it does, nobody could tell it from a
/// replica once it is restarted.
fn is_of_pair(cluster: &ClusterState, facts: &ServerFacts) -> bool {
    let is_member = facts.replica.as_ref().is_some_and(|link| {
        cluster.definition.server_at(&link.source_host, link.source_port).is_some()
    });
    is_member && facts.is_writable() && cluster.pause.is_none() && !keeps_source(cluster, facts)
}

/// Its lease had run out, as no majority of the managers was to be reached from its host; now it has one
/// again.
fn is_closed_by_guard(case: Case<'_>, facts: &ServerFacts) -> bool {
    let Case { cluster, .. } = case;
    let guard = cluster.primary().and_then(|name| cluster.members.get(name)?.guard.as_ref());
    guard.is_some_and(|guard| guard.has_closed) && !member::has_lost(case, facts)
}

/// An undone switchover could not open the primary again, and it was not seen open since.
fn is_left_closed(cluster: &ClusterState, seen: &ClusterView) -> bool {
    let last = cluster.last_closed().filter(|attempt| {
        matches!(attempt.outcome, Some(Outcome::Aborted { .. }))
            && Some(&attempt.old_primary) == cluster.primary()
    });
    let mut steps = last.into_iter().flat_map(|attempt| &attempt.steps);
    let is_unmet = |goal: &StepKind| matches!(goal, StepKind::Reopen { .. });
    steps.any(|step| is_unmet(&step.goal) && step.met().is_none())
        && seen.seen_writable.is_none_or(|at| seen.aborted_at.is_some_and(|undone| at < undone))
}
