//! Notices a change of the primary's GTID history after which a replica cannot connect again.

use super::{
    ackers,
    fitness::{self, Unfit},
    member,
};
use crate::{
    decide::{case::Case, rules::failover::order},
    model::{GtidSet, MissingRows, Problem, ReplicaFacts, ServerFacts, ServerName, StepKind, Task},
};

/// The transactions that a dump has added to the primary's `gtid_purged`, if the replica lacks no other purged one. No server
/// of the cluster has committed them, so no binlog has them.
pub(crate) fn unlogged(case: Case<'_>, facts: &ServerFacts) -> Option<GtidSet> {
    let primary_term = case.cluster.primary_term()?;
    let primary =
        case.facts(&primary_term.primary).filter(|it| it.has_persist() && !it.has_no_gtids())?;
    let gap = primary.purged.minus(&facts.received());
    let members = case.cluster.members.values().filter_map(|it| it.uuid.as_deref());
    let of_members = GtidSet::union_of(members.map(|it| gap.of_server(it)));
    let known = [of_members, primary_term.base.clone(), primary.received_from_outside()];
    let is_foreign = !gap.is_empty() && known.iter().all(|it| it.common(&gap).is_empty());
    (is_foreign && !facts.has_no_gtids() && !facts.has_nothing_of(primary)).then_some(gap)
}

fn is_refused(facts: &ServerFacts) -> bool {
    let error = facts.replica.as_ref().and_then(|it| it.receiver_error.as_ref());
    !facts.replica_is_running() && error.is_some_and(|(code, _)| ReplicaFacts::is_fatal(*code))
}

/// Lets an acker connect again without those transactions, while too few others are left for a commit. Its rows are then in
/// doubt.
pub(crate) fn skip(case: Case<'_>, server: &ServerName, facts: &ServerFacts) -> Option<StepKind> {
    let Case { cluster, .. } = case;
    let is_due = cluster.primary_term().is_some_and(|it| it.ackers.contains(server))
        && is_refused(facts)
        && ackers::are_too_few(case);
    let goal = StepKind::Task { task: Task::SkipUnlogged(is_due.then(|| unlogged(case, facts))??) };
    let has_failed = cluster
        .repairs
        .get(server)
        .is_some_and(|it| it.goal == goal && order::failures(it) >= order::TRIES);
    (!has_failed).then_some(goal)
}

/// Whether the replica lacks the rows of such transactions.
pub(crate) fn lacks_rows(case: Case<'_>, server: &ServerName) -> bool {
    !case.cluster.is_primary(server)
        && (fitness::of(case, server).has(Unfit::Rows(MissingRows::Unlogged))
            || case.facts(server).is_some_and(|it| unlogged(case, it).is_some()))
}

/// Whether a writable primary has forgotten transactions of its own that a replica has.
pub(crate) fn is_reset(case: Case<'_>) -> bool {
    let Some((primary, facts)) = settled_primary(case) else { return false };
    let has_more = |it: &ServerFacts| {
        // A replica that has stayed connected acknowledges no commit after the reset, so the primary's history stays empty.
        (is_refused(it) || ackers::has_lost_acks(case) && facts.executed.is_empty())
            && !it.received().of_origins(&[&facts.uuid]).is_subset(&facts.executed)
    };
    facts.is_writable()
        && !facts.has_no_gtids()
        && replicas(case, primary).filter_map(|it| case.facts(it)).any(has_more)
}

fn settled_primary(case: Case<'_>) -> Option<(&ServerName, &ServerFacts)> {
    let primary = case.cluster.primary().filter(|_| case.cluster.attempt.is_none())?;
    Some((primary, case.facts(primary)?))
}

fn replicas<'a>(case: Case<'a>, primary: &'a ServerName) -> impl Iterator<Item = &'a ServerName> {
    let Case { cluster, .. } = case;
    cluster.members.keys().filter(move |it| *it != primary && member::is_member(cluster, it))
}

pub(crate) fn problems(case: Case<'_>) -> Vec<Problem> {
    let Some((primary, _)) = settled_primary(case) else { return Vec::new() };
    if is_reset(case) {
        return vec![Problem::HistoryReset { primary: primary.clone() }];
    }
    let replicas = || replicas(case, primary);
    let is_last_copy = replicas().all(|it| lacks_rows(case, it));
    let problem = |server: &ServerName| Problem::UnloggedImport {
        server: server.clone(),
        primary: primary.clone(),
        is_last_copy,
    };
    // After a failover to such a replica, the other ones have all of the new primary's rows.
    let is_whole = !fitness::of(case, primary).has(Unfit::Rows(MissingRows::Unlogged));
    replicas().filter(|it| is_whole && lacks_rows(case, it)).map(problem).collect()
}
