//! Repairs of the primary outside a failover: making it writable again, semi-sync, its address and its events.

use crate::{
    decide::{
        case::Case,
        rules::{
            failover::{gate, restarted_primary},
            routing::vip_placement,
            server::{ackers, aside, crash, member},
        },
        view::ClusterView,
    },
    model::{
        HookCall, HookEvent, Outcome, PrimaryTerm, RestartPolicy, ServerFacts, ServerName, StepKind,
    },
    state::ClusterState,
};

/// The repair task that the primary needs.
pub(super) fn primary_goal(case: Case<'_>, facts: &ServerFacts) -> Option<StepKind> {
    let Case { view, cluster, seen } = case;
    let primary_term = cluster.primary_term()?;
    if !primary_term.is_open && facts.read_only && lacks_mapping(cluster, primary_term, facts) {
        return Some(StepKind::Detach);
    }
    let is_to_be_opened = match primary_term.is_open {
        true => member::is_closed_by_restart((cluster, seen), facts, view.now),
        // Its promotion was not completed.
        false => facts.read_only && !facts.offline && !facts.replica_is_running(),
    };
    // If the policy replaces a restarted primary but the gate refuses, make the primary writable again.
    let is_to_be_kept = || match cluster.definition.policy.primary_restarted {
        RestartPolicy::Reopen => true,
        RestartPolicy::Failover => {
            gate::without_keys(case).iter().any(|refusal| !refusal.is_passing())
                || crate::decide::rules::failover::prospect::too_early(case).is_some()
        }
    };
    let yields = crash::yields(case, &primary_term.primary, facts)
        && !restarted_primary::is_hopeless(case, facts);
    let is_to_be_opened = is_to_be_opened
        && !member::has_lost(case, facts)
        && !yields
        && !may_have_successor(case, &primary_term.primary);
    let was_closed = is_left_closed(cluster, seen)
        || (is_closed_by_guard(cluster) || is_being_reopened(cluster))
            && !member::has_lost(case, facts);
    let was_closed = was_closed && !yields;
    if was_closed && !facts.is_writable() && !facts.replica_is_running() {
        return Some(StepKind::Reopen { acks: primary_term.acks });
    }
    if is_to_be_opened && (!primary_term.is_open || is_to_be_kept()) && cluster.pause.is_none() {
        // The primary needs ackers, and one that tries to connect may have been locked out earlier.
        let acks = primary_term.acks.min(ackers::wanted(case));
        let is_short = ackers::present(case) < acks as usize;
        let locked = ackers::let_in(case, &primary_term.primary, facts);
        if let Some(goal) = locked.filter(|_| is_short) {
            return Some(goal);
        }
        return Some(StepKind::OpenForWrites {
            acks,
            ackers: primary_term.ackers.clone(),
            recruits: Default::default(),
        });
    }
    if let Some(goal) = for_ackers(case, facts).filter(|_| facts.is_writable()) {
        return Some(goal);
    }
    cluster.members.get(&primary_term.primary)?;
    let takes = vip_placement::writer_goal(case, facts);
    let duties = cluster.duties_due(&primary_term.primary).filter(|_| facts.is_writable());
    let duties = || duties.map(|duties| StepKind::TakeDuties { duties: duties.clone() });
    let call = cluster.owed_calls.first().filter(|_| facts.is_writable() && primary_term.is_open);
    let takes =
        takes.filter(|_| !call.is_some_and(|it| precedes_vip(cluster, &primary_term.primary, it)));
    takes
        .or(call.map(|call| StepKind::Hook { call: call.clone() }))
        .or_else(duties)
        .or_else(|| is_of_pair(cluster, facts).then_some(StepKind::Detach))
}

/// As in a failover, only the `promoting` hooks come before the writer VIP. A VIP that fails delays no call, and a call that has
/// begun keeps its count of tries.
fn precedes_vip(cluster: &ClusterState, primary: &ServerName, call: &HookCall) -> bool {
    let unmet = cluster.repairs.get(primary).filter(|it| it.met().is_none());
    call.event == HookEvent::Promoting
        || unmet.is_some_and(|it| match &it.goal {
            StepKind::Hook { call: begun } => begun == call,
            StepKind::TakeVip { .. } => it.has_failed(),
            _ => false,
        })
}

/// Whether another server is writable without a source, or has not been probed yet. Another group may have promoted it
/// while these managers were down. A server that no group has promoted is made read-only first.
fn may_have_successor(case: Case<'_>, primary: &ServerName) -> bool {
    case.cluster.members.keys().filter(|name| *name != primary).any(|name| {
        !case.seen.observations.contains_key(name)
            || case.facts(name).is_some_and(|facts| {
                facts.is_writable()
                    && facts.replica.is_none()
                    && !aside::may_stay_writable(case, name, facts)
            })
    })
}

/// Without GTIDs: whether the promotion was interrupted before it recorded the binlog position at which the new primary
/// continues the old primary's log. The new primary may also still have its source.
fn lacks_mapping(cluster: &ClusterState, primary_term: &PrimaryTerm, facts: &ServerFacts) -> bool {
    facts.goes_by_place()
        && primary_term.base.is_of_places()
        && (facts.replica.is_some() && !keeps_source(cluster, facts)
            || !primary_term.base.is_subset(&facts.executed))
}

fn keeps_source(cluster: &ClusterState, facts: &ServerFacts) -> bool {
    let policy = &cluster.definition.policy;
    policy.keep_source || !policy.repoint && facts.goes_by_place()
}

/// Whether the primary replicates from a member, as in a primary-primary pair. While it does, it cannot be told from a
/// replica after a restart.
fn is_of_pair(cluster: &ClusterState, facts: &ServerFacts) -> bool {
    let is_member = facts.replica.as_ref().is_some_and(|link| {
        cluster.definition.server_at(&link.source_host, link.source_port).is_some()
    });
    is_member && facts.is_writable() && cluster.pause.is_none() && !keeps_source(cluster, facts)
}

/// Whether the guard made the primary read-only because its host reached no majority of the managers, and has a lease
/// again.
fn is_closed_by_guard(cluster: &ClusterState) -> bool {
    let guard = cluster.primary().and_then(|name| cluster.members.get(name)?.guard.as_ref());
    guard.is_some_and(|guard| guard.has_closed)
}

/// Whether a task to make the primary writable is unfinished. The task may be the only record of the guard's act: its
/// beginning takes the guard off the record, and so does the guard's stop.
fn is_being_reopened(cluster: &ClusterState) -> bool {
    let task = cluster.primary().and_then(|name| cluster.repairs.get(name));
    cluster.pause.is_none() && task.is_some_and(|task| matches!(task.goal, StepKind::Reopen { .. }))
}

/// Whether an undone switchover failed to make the primary writable again, and it was not seen writable since.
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

/// The task that a writable primary needs because of its replicas' or its witnesses' acknowledgements.
pub fn for_ackers(case: Case<'_>, facts: &ServerFacts) -> Option<StepKind> {
    ackers::goal(case, facts).or_else(|| super::witness::lock_out(case, facts))
}
