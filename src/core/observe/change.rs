//! Tells which observations call for a decision, and when a cluster without such observations is due for one.

use crate::decide::rules::failover::first_commit;
use crate::{
    decide::{CALM_ASK, ClusterView, view::WitnessProbe},
    model::{
        Answer, Ballot, Hearing, Micros, Mono, Observation, ServerFacts, WitnessCopy, WitnessFacts,
    },
    state::ClusterState,
};

/// The rules' short timers run out within this time after their cause. Longer ones are checked with each round of
/// votes, until the cluster is at rest.
const SHORT_TIMERS: Micros = Micros(15_000_000);

/// When the leader decides on a cluster again, if nothing changes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Due {
    /// Clients or an operator may be waiting.
    Urgent,
    /// A short timer of the rules may be running.
    Soon,
    /// Only the next round of votes is due, at this time.
    Votes(Mono),
    /// The same, and that round needs no decision while the cluster stays [at rest](super::rest).
    Rest(Mono),
}

/// When the cluster's next decision is due. `asked` is the time of the last request for votes.
pub fn due(cluster: &ClusterState, seen: &ClusterView, asked: Option<Mono>, now: Mono) -> Due {
    let is_asked = seen.is_asked();
    if is_asked || seen.doubt.is_some() || cluster.attempt.is_some() {
        return Due::Urgent;
    }
    let failures = seen.absent.values().chain(seen.lost.values()).chain(&seen.stuck);
    let mut causes = failures.chain(seen.ended.values()).chain(&seen.aborted_at);
    let is_timed = causes.any(|at| now.since(*at) < SHORT_TIMERS)
        || first_commit::is_awaited(cluster, seen)
        || cluster.running_routine().is_some();
    match asked.filter(|_| cluster.primary().is_some()) {
        Some(asked) if !is_timed && seen.running.is_empty() => Due::Votes(asked.plus(CALM_ASK)),
        Some(_) | None => Due::Soon,
    }
}

/// Whether a vote may change a decision. Some rules need fresh votes for a healthy primary, but only after a server
/// has failed or a replica has fallen silent. The polls of a silent replica show no change.
pub(super) fn is_notable(ballot: &Ballot, cluster: &ClusterView, misses_acker: bool) -> bool {
    let reports_fault = ballot.is_restarted || ballot.cannot_commit || ballot.is_unarmed;
    let has_silence = ballot.hearing.values().any(|it| matches!(it, Hearing::Silent { .. }));
    let has_failure = !cluster.lost.is_empty() || misses_acker || has_silence;
    ballot.answer != Answer::Up || reports_fault || has_failure || cluster.stuck.is_some()
}

/// Whether a poll shows more than the traffic of a running server.
pub(super) fn is_news(before: Option<Observation>, after: &Observation) -> bool {
    match (before.map(|look| look.seen), &after.seen) {
        (Some(Ok(before)), Ok(after)) => !differs_by_traffic_only(before, after),
        (Some(Err(_)), Err(_)) => false,
        (_, _) => true,
    }
}

/// Whether a probe shows more than the traffic of a running witness.
pub(super) fn is_witness_news(before: Option<WitnessProbe>, after: WitnessProbe) -> bool {
    let still = |probe: WitnessProbe| {
        let WitnessFacts { directory, token, copy, .. } = probe.seen.ok()?;
        let (holding, position) = Default::default();
        Some((
            directory,
            token,
            copy.map(|it| WitnessCopy { holding, position, bytes: 0, moved_bytes: 0, ..it }),
        ))
    };
    before.map(still) != Some(still(after))
}

/// Completes a brief poll with the sessions and the start-up settings of the last full one. `None`: something has
/// changed, so a full poll is needed.
pub fn complete(mut brief: ServerFacts, full: &ServerFacts) -> Option<ServerFacts> {
    brief.inbound.clone_from(&full.inbound);
    (brief.boot, brief.skips_replica_start) = (full.boot, full.skips_replica_start);
    brief.conditions.is_boot_persisted = full.conditions.is_boot_persisted;
    brief.conditions.is_skip_persisted = full.conditions.is_skip_persisted;
    if let Some((brief, full)) = brief.semi_sync.as_mut().zip(full.semi_sync.as_ref()) {
        brief.connected.clone_from(&full.connected);
    }
    differs_by_traffic_only(full.clone(), &brief).then_some(brief)
}

/// Traffic moves the counters and positions, and adds transactions of the server's source or, without one, its own.
fn differs_by_traffic_only(mut before: ServerFacts, after: &ServerFacts) -> bool {
    if after.uptime_seconds < before.uptime_seconds {
        return false;
    }
    before.uptime_seconds = after.uptime_seconds;
    if before.executed != after.executed {
        let writer = after.replica.as_ref().map_or(&after.uuid, |link| &link.source_uuid);
        before.executed = before.executed.union(&after.executed.of_origins(&[writer]));
    }
    before.log_end.clone_from(&after.log_end);
    before.conditions.rollbacks = after.conditions.rollbacks;
    before.conditions.has_partial_transaction = after.conditions.has_partial_transaction;
    if let Some((before, after)) = before.replica.as_mut().zip(after.replica.as_ref()) {
        before.heartbeats = after.heartbeats;
        before.retrieved.clone_from(&after.retrieved);
        before.read_to.clone_from(&after.read_to);
        before.applied_to.clone_from(&after.applied_to);
    }
    if let Some((before, after)) = before.semi_sync.as_mut().zip(after.semi_sync.as_ref()) {
        before.waiting = after.waiting;
    }
    before == *after
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        fixture::*,
        model::{Boot, Inbound, Receiver, Route},
    };

    fn news(before: ServerFacts, after: ServerFacts) -> bool {
        is_news(Some(look(2, before)), &look(2, after))
    }

    #[test]
    fn replicated_transactions_and_heartbeats_are_no_news() {
        let mut later = replica_facts(2, 1, run(1, 12));
        later.uptime_seconds += 1;
        link(&mut later).heartbeats += 2;
        assert!(!news(replica_facts(2, 1, run(1, 9)), later));
        assert!(!news(primary_facts(1, run(1, 9)), primary_facts(1, run(1, 12))));
        assert!(!is_news(Some(no_look(2)), &no_look(2)));
    }

    #[test]
    fn restart_errant_or_lost_transaction_setting_and_failure_are_news() {
        let changes: [fn(&mut ServerFacts); 5] = [
            |it| it.uptime_seconds -= 1,
            |it| it.executed = it.executed.union(&run(2, 1)),
            |it| it.executed = run(1, 8),
            |it| it.super_read_only = false,
            |it| link(it).receiver = Receiver::Connecting,
        ];
        let before = replica_facts(2, 1, run(1, 9));
        for (number, change) in changes.into_iter().enumerate() {
            let mut after = before.clone();
            change(&mut after);
            assert!(news(before.clone(), after), "change {number}");
        }
        assert!(is_news(Some(look(2, before.clone())), &no_look(2)));
        assert!(is_news(None, &look(2, before)));
    }

    #[test]
    fn brief_poll_stands_for_a_full_one_only_while_no_setting_changes() {
        let inbound = Some(Inbound { dumps: vec!["repl".into()], ..Inbound::default() });
        let full = ServerFacts { inbound, ..primary_facts(1, run(1, 9)) };
        let mut brief =
            ServerFacts { inbound: None, boot: Boot::Unknown, ..primary_facts(1, run(1, 12)) };
        let completed = complete(brief.clone(), &full);
        assert_eq!(completed, Some(ServerFacts { executed: run(1, 12), ..full.clone() }));
        brief.semi_sync.as_mut().unwrap().source_enabled = false;
        assert_eq!(complete(brief, &full), None);
    }

    #[test]
    fn healthy_cluster_is_due_with_its_next_votes_and_a_recent_failure_makes_it_due_soon() {
        let group = Group::adopted();
        let mut seen = ClusterView::default();
        let votes = Due::Votes(NOW.plus(CALM_ASK));
        assert_eq!(due(group.cluster(), &seen, Some(NOW), NOW), votes);
        seen.lost.insert(Route::Server(name(3)), NOW);
        assert_eq!(due(group.cluster(), &seen, Some(NOW), NOW), Due::Soon);
        assert_eq!(due(group.cluster(), &seen, Some(NOW), NOW.plus(SHORT_TIMERS)), votes);
        assert_eq!(due(Group::elected().cluster(), &seen, Some(NOW), NOW), Due::Urgent);
        seen.doubt = Some(Micros(0));
        assert_eq!(due(group.cluster(), &seen, Some(NOW), NOW), Due::Urgent);
    }
}
