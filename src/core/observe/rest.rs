//! Tells when a cluster is at rest: no timer of the rules runs in it, so only a change can call for a decision.
//!
//! A rule that waits for time to pass needs a condition here. The simulator reports a rule that acts on a cluster at
//! rest. Such a rule is still at most [`LONGEST`] late.

use std::collections::BTreeMap;

use super::change::{self, Due};
use crate::{
    decide::{
        ClusterView,
        rules::{
            detection::learn,
            failover::mail,
            routing::listing,
            server::{doubt, lease, witness},
        },
        view::FRESH,
    },
    model::{Applier, Hearing, Micros, Mono, PrimaryTerm, Receiver, ServerDefinition, ServerName},
    state::{ClusterState, Member, Standing},
};

/// The leader decides on a cluster at rest this often.
const LONGEST: Micros = Micros(60_000_000);

/// Whether the next round of votes is the first of its minute.
pub(super) fn is_interrupted(seen: &ClusterView, now: Mono) -> bool {
    seen.last_ask.is_some_and(|asked| asked.0 / LONGEST.0 != now.0 / LONGEST.0)
}

/// Whether a decision that finds no work now would find none later either, while nothing changes. `hearing` tells
/// which servers receive from the primary.
pub fn is_at_rest(
    cluster: &ClusterState,
    (seen, hearing): (&ClusterView, &BTreeMap<ServerName, Hearing>),
    leads_since: Mono,
    now: Mono,
) -> bool {
    let Some(primary_term) = cluster.primary_term() else { return false };
    let is_in_place = |server| is_in_place(cluster, seen, (server, &primary_term.primary), now);
    matches!(change::due(cluster, seen, Some(now), now), Due::Votes(_))
        && has_no_work_on_record(cluster)
        && seen.lost.is_empty()
        && seen.stuck.is_none()
        // The note of a new acker's process ends with that process's age, which no poll reports as a change.
        && primary_term.ackers.iter().filter_map(|it| cluster.members.get(it)).all(|it| it.entrant.is_none())
        && !misses_acker(primary_term, seen)
        && !has_silent_acker(primary_term, hearing)
        && cluster.definition.servers.iter().all(is_in_place)
        && cluster.witnesses.keys().all(|name| {
            witness::is_in_place(cluster, seen, name, now)
                && !witness::lacks_import(cluster, seen, name, now)
        })
        && witness::diverged(cluster, seen).is_empty()
        && !lease::has_run_out(cluster, seen, leads_since, now)
        && !learn::awaits_audit(seen, &primary_term.primary, leads_since)
}

/// Whether commits wait for acknowledgements, and an acker gives none.
pub(super) fn misses_acker(primary_term: &PrimaryTerm, seen: &ClusterView) -> bool {
    primary_term.acks > 0 && primary_term.ackers.iter().any(|name| seen.absent.contains_key(name))
}

/// The receiver of such an acker still counts as connected, so its polls show no change.
fn has_silent_acker(primary_term: &PrimaryTerm, hearing: &BTreeMap<ServerName, Hearing>) -> bool {
    primary_term.ackers.iter().any(|name| matches!(hearing.get(name), Some(Hearing::Silent { .. })))
}

fn has_no_work_on_record(cluster: &ClusterState) -> bool {
    let is_settled =
        |member: &Member| member.standing == Standing::Member && member.rejoin.is_none();
    cluster.repairs.is_empty()
        && cluster.running_routine().is_none()
        && cluster.owed_calls.is_empty()
        && !doubt::awaits_pass(cluster)
        && cluster.locks.values().all(|locked| locked.is_empty())
        && cluster.members.values().all(is_settled)
        && listing::pending_steps(cluster).next().is_none()
        && mail::pending_step(cluster).is_none()
}

/// Whether a fresh probe shows the primary writable, or a replica read-only and replicating from its declared source.
fn is_in_place(
    cluster: &ClusterState,
    seen: &ClusterView,
    (server, primary): (&ServerDefinition, &ServerName),
    now: Mono,
) -> bool {
    let Some(facts) = seen.facts(&server.name, now, FRESH) else { return false };
    if server.name == *primary {
        return facts.is_writable();
    }
    let relay = cluster.definition.relays_of(&server.name, primary).into_iter().next();
    let source = relay.or_else(|| cluster.definition.server(primary));
    let replicates = facts.replica.as_ref().zip(source).is_some_and(|(link, source)| {
        link.follows(source) && link.receiver == Receiver::On && link.applier == Applier::On
    });
    replicates && !facts.is_writable()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        fixture::*,
        model::{Audit, Mode, Route, ServerFacts, Setup},
    };

    const LONG_AGO: Mono = Mono(1_000_000);

    fn rests(change: impl FnOnce(&mut ClusterState, &mut ClusterView)) -> bool {
        let mut group = Group::adopted();
        let mut seen = view(&group, healthy()).clusters.into_values().next().unwrap();
        seen.progress_at = LONG_AGO;
        change(group.cluster_mut(), &mut seen);
        is_at_rest(group.cluster(), (&seen, &seen.hearing), LONG_AGO, NOW)
    }

    fn facts(seen: &mut ClusterView, server: u64) -> &mut ServerFacts {
        seen.observations.get_mut(&name(server)).unwrap().seen.as_mut().unwrap()
    }

    #[test]
    fn healthy_cluster_is_at_rest_although_one_replica_is_no_acker() {
        assert!(rests(|_, _| {}));
        assert!(rests(|cluster, seen| {
            cluster.primary_terms.last_mut().unwrap().ackers.remove(&name(3));
            seen.absent.insert(name(3), LONG_AGO);
        }));
    }

    #[test]
    fn old_fault_keeps_a_cluster_from_rest() {
        let faults: [fn(&mut ClusterState, &mut ClusterView); 10] = [
            |_, seen| seen.lost.extend([(Route::Host(name(3)), LONG_AGO)]),
            |_, seen| seen.absent.extend([(name(3), LONG_AGO)]),
            |_, seen| seen.stuck = Some(LONG_AGO),
            |_, seen| seen.hearing.extend([(name(2), Hearing::Silent { age: Micros(1) })]),
            |_, seen| seen.observations.get_mut(&name(2)).unwrap().at = LONG_AGO,
            |_, seen| facts(seen, 1).read_only = true,
            |_, seen| link(facts(seen, 2)).applier = Applier::Off,
            |_, seen| link(facts(seen, 2)).source_host = "10.0.0.3".into(),
            |cluster, _| cluster.locks.extend([(name(1), names(&[3]))]),
            |cluster, _| {
                cluster.members.get_mut(&name(3)).unwrap().standing =
                    Standing::Former { vips_dropped: true };
            },
        ];
        for (number, fault) in faults.into_iter().enumerate() {
            assert!(!rests(fault), "fault {number}");
        }
    }

    #[test]
    fn cluster_does_not_rest_while_the_next_pass_of_verify_is_awaited() {
        assert!(!rests(|cluster, _| {
            cluster.members.get_mut(&name(1)).unwrap().has_crashed_unflushed = true;
        }));
    }

    #[test]
    fn one_round_of_votes_in_each_minute_is_a_decision() {
        let rounds = (0..300).map(|round| NOW.plus(Micros(round * crate::decide::CALM_ASK.0)));
        let decisions = rounds.filter(|asked| {
            let seen = ClusterView { last_ask: Some(*asked), ..Default::default() };
            is_interrupted(&seen, asked.plus(crate::decide::CALM_ASK))
        });
        assert_eq!(decisions.count(), 10);
    }

    #[test]
    fn cluster_rests_only_while_the_guard_of_its_primary_renews_the_lease() {
        let guarded = |granted| {
            rests(|cluster, seen| {
                cluster.definition.mode = Mode::Fenced;
                cluster.members.get_mut(&name(1)).unwrap().guard = Some(guard(true));
                seen.granted.insert(name(1), granted);
            })
        };
        assert!(guarded(NOW));
        assert!(!guarded(LONG_AGO));
    }

    #[test]
    fn cluster_rests_only_after_an_audit_that_is_newer_than_its_last_change() {
        let audited = |at| {
            rests(|_, seen| {
                let mut audit = Audit::default();
                audit.setup = Some((at, Setup::default()));
                seen.audits.insert(name(1), audit);
            })
        };
        assert!(audited(NOW));
        assert!(!audited(Mono(0)));
    }
}
