//! Decides which servers a crash may have cost rows, although they have the GTIDs (docs/internals/rewind.md).

use super::{
    fitness::{self, Purpose, Unfit},
    member,
};
use crate::{
    decide::case::Case,
    model::{
        Durability, MissingRows, PromotionRule, ServerFacts, ServerName, StepKind,
        crash::{Redo, Relaxed},
    },
    state::Command,
};

/// InnoDB flushes the redo log once a second, so earlier commits are on disk this long after the setting is back.
const SETTLED_S: u64 = 3;

/// A primary in doubt waits for an absent replica for so long after its start. After a power cut the hosts return one by one.
const RETURN_S: u64 = 60;

/// The command that brings a server's record up to its last probe. The record of an ended process stays until it is examined.
pub(crate) fn record(case: Case<'_>, server: &ServerName) -> Option<Command> {
    let Case { cluster, seen, .. } = case;
    let (member, facts) = cluster.members.get(server).zip(seen.last_answer(server))?;
    // The record has a failover's own change of the flushing before that change is made.
    if cluster.definition.policy.watch_only
        || facts.sync_binlog == Durability::MARK
        || !member::is_itself(cluster, server, facts)
    {
        return None;
    }
    let relaxed = match (member.relaxed, Relaxed::of(facts)) {
        (None, now) => now,
        (Some(known), _) if facts.conditions.started_at != Some(known.started_at) => return None,
        (Some(known), Some(now)) => Some(Relaxed {
            redo: known.redo.max(now.redo),
            is_binlog_unsynced: known.is_binlog_unsynced || now.is_binlog_unsynced,
            strict_since: None,
            ..known
        }),
        (Some(known), None) => {
            let since = known.strict_since.unwrap_or(facts.uptime_seconds);
            (facts.uptime_seconds < since + SETTLED_S)
                .then_some(Relaxed { strict_since: Some(since), ..known })
        }
    };
    (relaxed != member.relaxed).then(|| Command::NoteFlushing {
        cluster: cluster.definition.name.clone(),
        server: server.clone(),
        before: member.relaxed,
        relaxed,
    })
}

/// The step that examines the end of a relaxed process, once another process answers. A copy makes that needless.
pub(crate) fn examination(
    case: Case<'_>,
    server: &ServerName,
    facts: &ServerFacts,
) -> Option<StepKind> {
    let Case { cluster, .. } = case;
    let member = cluster.members.get(server).filter(|it| !it.way_back.is_copying)?;
    let started_at = facts.conditions.started_at?;
    let of_failover = || {
        let is_due = fitness::of(case, server).has(Unfit::RestartedUnflushed);
        // The record has no start time of that process, so every crash counts as a power loss.
        is_due.then(|| Relaxed {
            started_at: 0,
            transactions: facts.executed.about(),
            redo: Redo::Written,
            is_binlog_unsynced: true,
            strict_since: None,
        })
    };
    let known = member.relaxed.filter(|it| it.started_at != started_at);
    let relaxed = match (known, of_failover()) {
        (Some(known), Some(own)) => Relaxed { redo: known.redo.max(own.redo), ..known },
        (known, own) => known.or(own)?,
    };
    Some(StepKind::ExamineCrash { relaxed })
}

/// Whether only a copy or a comparison can show that the server has its rows, because of a crash on record.
pub(crate) fn needs_copy(case: Case<'_>, server: &ServerName, facts: &ServerFacts) -> bool {
    let may_lack_binlog =
        case.cluster.members.get(server).is_some_and(|it| it.way_back.may_lack_binlog);
    fitness::recorded(case.cluster, server).has(Unfit::Rows(MissingRows::Crashed))
        || may_lack_binlog && member::has_lost_its_own(case, facts)
}

/// Whether a restarted primary stays read-only, because it may lack rows that a replica has. A failover then replaces it.
pub(crate) fn yields(case: Case<'_>, primary: &ServerName, facts: &ServerFacts) -> bool {
    let Case { cluster, .. } = case;
    let has_rows = |name: &ServerName| {
        let marks = fitness::recorded(cluster, name);
        marks.allows(Purpose::Candidate)
            && !marks.may_have_lost_rows()
            && (case.facts(name).is_some() || facts.uptime_seconds < RETURN_S)
    };
    let mut replicas = cluster.definition.servers.iter().filter(|it| it.name != *primary);
    !facts.is_writable()
        && fitness::of(case, primary).may_have_lost_rows()
        && replicas.any(|it| it.promotion != PromotionRule::Never && has_rows(&it.name))
}

/// Whether the primary runs, and must not become writable again.
pub(crate) fn is_to_be_replaced(case: Case<'_>) -> bool {
    let primary = case.cluster.primary().and_then(|it| Some((it, case.facts(it)?)));
    primary.is_some_and(|(name, facts)| {
        let is_examined =
            || case.cluster.members.keys().all(|it| !fitness::of(case, it).has(Unfit::Unexamined));
        !facts.is_writable() && member::has_lost(case, facts) && !is_probed_as_replica(case, name)
            || yields(case, name, facts) && is_examined()
    })
}

/// Whether the newest probe of the primary began before its promotion had ended. It may show a read-only server that lags.
fn is_probed_as_replica(case: Case<'_>, primary: &ServerName) -> bool {
    let Case { cluster, seen, .. } = case;
    let promotion = cluster.primary_term().and_then(|it| cluster.attempt_of(it.epoch));
    let steps = promotion.into_iter().flat_map(|it| &it.steps).filter(|it| it.target == *primary);
    let ended = steps.filter_map(|it| seen.ended.get(&it.id)).max();
    ended.zip(seen.observations.get(primary)).is_some_and(|(ended, probe)| probe.at < *ended)
}

/// Whether such a primary has its whole binlog, so that a switchover can replace it.
pub(crate) fn may_hand_over(case: Case<'_>) -> bool {
    let primary = case.cluster.primary();
    let primary = primary.and_then(|it| case.cluster.members.get(it).zip(case.facts(it)));
    primary.is_some_and(|(member, facts)| {
        is_to_be_replaced(case)
            && !member.way_back.may_lack_binlog
            && !member::has_lost(case, facts)
    })
}
