//! When the leader decides on each cluster next. Changes come first, then timers.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use conclave_core::{
    model::{ClusterName, Micros, Mono},
    observe::change::Due,
};

/// Longest pause between two decisions on a cluster whose clients or operator may be waiting.
const URGENT: Micros = Micros(10_000);

/// The same while a short timer of the rules may be running.
pub(super) const SOON: Micros = Micros(250_000);

/// This many urgent clusters are decided at the full rate. More of them share that rate.
const CROWD: u64 = 8;

/// Timers that are not urgent end on multiples of this, so that one message asks for the votes on many clusters.
const GRID: u64 = 50_000;

#[derive(Default)]
pub(super) struct Agenda {
    /// The changed clusters, oldest change first.
    changed: VecDeque<ClusterName>,
    is_changed: BTreeSet<ClusterName>,
    timers: BTreeSet<(Mono, ClusterName)>,
    timer_of: BTreeMap<ClusterName, Mono>,
    urgent: BTreeSet<ClusterName>,
    /// The clusters that were at rest at their last decision, and have not changed since.
    at_rest: BTreeSet<ClusterName>,
}

impl Agenda {
    /// A cluster has changed.
    pub(super) fn add(&mut self, cluster: ClusterName) {
        self.at_rest.remove(&cluster);
        if self.is_changed.insert(cluster.clone()) {
            self.changed.push_back(cluster);
        }
    }

    /// Sets a cluster's timer after a decision.
    pub(super) fn plan(&mut self, cluster: &ClusterName, due: Due, now: Mono) {
        let on_grid = |at: Mono| Mono(at.0.next_multiple_of(GRID));
        let at = match due {
            Due::Urgent => {
                self.urgent.insert(cluster.clone());
                let crowd = (self.urgent.len() as u64).div_ceil(CROWD);
                now.plus(Micros(URGENT.0 * crowd).min(SOON))
            }
            Due::Soon => on_grid(now.plus(SOON).minus(Micros(GRID))),
            Due::Votes(at) | Due::Rest(at) => on_grid(at),
        };
        if !matches!(due, Due::Rest(_)) {
            self.at_rest.remove(cluster);
        } else if !self.at_rest.contains(cluster) {
            self.at_rest.insert(cluster.clone());
        }
        if let Some(old) = self.timer_of.insert(cluster.clone(), at) {
            self.timers.remove(&(old, cluster.clone()));
        }
        self.timers.insert((at, cluster.clone()));
    }

    /// Takes up to `most` clusters that have changed or whose timer is due. Each has no timer until it is planned again.
    pub(super) fn take(&mut self, most: usize, now: Mono) -> Vec<ClusterName> {
        let mut out = Vec::new();
        while out.len() < most {
            let timed = self.timers.first().filter(|(at, _)| *at <= now);
            // Timers get a share, or a stream of changes would keep the other clusters without votes.
            let next = match timed {
                Some((_, name)) if self.changed.is_empty() || out.len() % 4 == 3 => {
                    Some(name.clone())
                }
                Some(_) | None => self.changed.pop_front(),
            };
            let Some(name) = next else { break };
            if timed.is_some_and(|(_, due)| *due == name) && self.is_changed.contains(&name) {
                self.changed.retain(|other| *other != name);
            }
            self.is_changed.remove(&name);
            self.urgent.remove(&name);
            if let Some(at) = self.timer_of.remove(&name) {
                self.timers.remove(&(at, name.clone()));
            }
            out.push(name);
        }
        out
    }

    /// Whether the cluster was at rest at its last decision, and has not changed since.
    pub(super) fn is_at_rest(&self, cluster: &ClusterName) -> bool {
        self.at_rest.contains(cluster)
    }

    /// The time until the next decision; `None`: no cluster has a timer.
    pub(super) fn pause(&self, now: Mono) -> Option<Micros> {
        let timer = self.timers.first().map(|(at, _)| at.since(now));
        if self.changed.is_empty() { timer } else { Some(Micros(0)) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW: Mono = Mono(1_000_000);

    fn names(names: &[&str]) -> Vec<ClusterName> {
        names.iter().map(|name| ClusterName::from(*name)).collect()
    }

    #[test]
    fn unchanged_cluster_is_not_decided_before_its_timer() {
        let mut agenda = Agenda::default();
        let votes = NOW.plus(Micros(2_000_000));
        names(&["a", "b"]).iter().for_each(|name| agenda.plan(name, Due::Votes(votes), NOW));
        assert_eq!(agenda.pause(NOW), Some(Micros(2_000_000)));
        assert_eq!(agenda.take(9, votes.minus(Micros(1))), []);
        agenda.add("b".into());
        agenda.add("b".into());
        assert_eq!(agenda.take(9, NOW), names(&["b"]));
        assert_eq!(agenda.take(9, votes), names(&["a"]));
        assert_eq!(agenda.pause(votes), None);
    }

    #[test]
    fn cluster_stays_at_rest_through_its_timers_until_it_changes() {
        let mut agenda = Agenda::default();
        let all = names(&["a", "b", "c"]);
        all.iter().for_each(|name| agenda.plan(name, Due::Rest(NOW), NOW));
        agenda.add("b".into());
        agenda.plan(&"c".into(), Due::Votes(NOW), NOW);
        let mut due = agenda.take(9, NOW);
        assert_eq!(due, names(&["b", "a", "c"]));
        due.retain(|name| agenda.is_at_rest(name));
        assert_eq!(due, names(&["a"]));
    }

    #[test]
    fn changes_come_first_and_leave_timers_a_share() {
        let mut agenda = Agenda::default();
        names(&["a", "b"]).iter().for_each(|name| agenda.plan(name, Due::Votes(NOW), NOW));
        names(&["z", "y", "x", "w", "a"]).into_iter().for_each(|name| agenda.add(name));
        assert_eq!(agenda.take(4, NOW), names(&["z", "y", "x", "a"]));
        assert_eq!(agenda.take(4, NOW), names(&["w", "b"]));
    }

    #[test]
    fn many_urgent_clusters_share_the_rate_of_a_few() {
        let mut agenda = Agenda::default();
        (0..80).for_each(|it| agenda.plan(&ClusterName(it.to_string()), Due::Urgent, NOW));
        assert_eq!(agenda.take(99, NOW.plus(URGENT)).len(), 8);
        assert_eq!(agenda.take(99, NOW.plus(Micros(URGENT.0 * 10))).len(), 72);
    }
}
