//! Votes on the primary's health: the leader's question, a manager's answer, and the count.

use std::collections::{BTreeMap, BTreeSet};

use super::{Observer, change};
use crate::{
    decide::{
        rules::{
            server::{member, readiness},
            status::sight,
        },
        view::FRESH,
    },
    model::{
        Answer, Ballot, ClusterName, Epoch, Evidence, Hearing, ManagerId, Micros, Mono, Nonce,
        ServerName, Tally,
    },
    state::ClusterState,
};

/// The oldest probe on which a manager says that the primary has restarted.
const RESTART_PROBE: Micros = Micros(1_000_000);

/// A question to send, made by [`Observer::question`].
#[derive(Clone, Debug)]
pub struct Question {
    /// The cluster.
    pub cluster: ClusterName,
    /// The primary asked about.
    pub primary: ServerName,
    /// The cluster's epoch.
    pub epoch: Epoch,
    /// The nonce.
    pub nonce: Nonce,
    /// When it is sent: ages count from here.
    pub sent: Mono,
    /// The primary is in doubt: each manager that is asked probes it again at once.
    pub is_urgent: bool,
}

impl Observer {
    /// This manager's vote. `state` is `None` if this manager does not know the cluster.
    pub fn ballot(
        &mut self,
        state: Option<&ClusterState>,
        cluster: &ClusterName,
        primary: &ServerName,
        nonce: Nonce,
        now: Mono,
    ) -> Ballot {
        self.beat(now);
        let abstention = Ballot {
            manager: self.me,
            nonce,
            answer: Answer::Unknown,
            evidence: Evidence::NotProbed,
            hearing: BTreeMap::new(),
            vouched: BTreeSet::new(),
            is_restarted: false,
            cannot_commit: false,
            is_unarmed: false,
            unarmed_age: None,
            misses_vip: false,
            sight: None,
            lacks: BTreeSet::new(),
            routes: BTreeSet::new(),
            committed: Default::default(),
        };
        let (Some(state), Some(watch)) = (state, self.clusters.get(cluster)) else {
            return abstention;
        };
        let (seen, policy) = (&watch.view, &state.definition.policy);
        let committed = watch.vouches.committed(primary);
        let sight = Some(sight::own(seen, now));
        let abstention = Ballot { lacks: seen.lacks.clone(), committed, sight, ..abstention };
        if self.stalled.is_some_and(|(at, _)| now.since(at) < Micros::from(policy.stall_ms)) {
            return Ballot { evidence: Evidence::Stalled, ..abstention };
        }
        let pings = watch.pings.as_ref().filter(|(name, _)| name == primary);
        let (answer, evidence) = match pings.map(|(_, pings)| pings.judge(policy, now)) {
            Some((Answer::Down, _)) if !watch.is_confirmed(state) => {
                (Answer::Unknown, Evidence::NotConfirmed)
            }
            Some((Answer::Down, _)) if watch.is_behind(&state.definition, now) => {
                (Answer::Unknown, Evidence::Stalled)
            }
            Some(judged) => judged,
            None => (Answer::Unknown, Evidence::NotProbed),
        };
        let facts = seen.facts(primary, now, RESTART_PROBE);
        // The leader rules out a restart by the acker's uptime, and allows for a probe of this age at most.
        let is_fresh = |acker: &&ServerName| seen.facts(acker, now, FRESH).is_some();
        Ballot {
            answer,
            evidence,
            hearing: watch.signs_of_life(&state.definition, primary, now),
            vouched: seen.vouched.iter().filter(is_fresh).cloned().collect(),
            is_restarted: facts
                .is_some_and(|it| member::is_closed_by_restart((state, seen), it, now)),
            cannot_commit: readiness::votes_to_replace(state, seen, primary, now),
            is_unarmed: seen.unarmed.is_some(),
            unarmed_age: watch.vouches.unarmed_at().map(|at| now.since(at)),
            routes: seen.routes(now),
            misses_vip: state.definition.writer.as_ref().is_some_and(|vip| {
                seen.vip_histories.get(&vip.address).is_some_and(|it| it.is_silent())
            }),
            ..abstention
        }
    }

    /// A new question for all voters. Votes about another primary or epoch are discarded.
    pub fn question(
        &mut self,
        state: &ClusterState,
        primary: &ServerName,
        voters: &BTreeSet<ManagerId>,
        now: Mono,
    ) -> Question {
        self.nonce += 1;
        let (nonce, epoch) = (Nonce(self.nonce), state.epoch);
        let cluster = state.definition.name.clone();
        let watch = self.watch(&cluster, now);
        if !watch.tally.as_ref().is_some_and(|it| it.primary == *primary && it.epoch == epoch) {
            watch.counted.clear();
        }
        let (voters, ballots) = (voters.clone(), BTreeMap::new());
        watch.tally = Some(Tally { primary: primary.clone(), epoch, nonce, voters, ballots });
        watch.view.last_ask = Some(now);
        let is_urgent = watch.trouble(now).is_some();
        if is_urgent || watch.view.request.is_some() {
            watch.view.asked_at.get_or_insert(now);
        }
        Question { cluster, primary: primary.clone(), epoch, nonce, sent: now, is_urgent }
    }

    /// Counts the answer to a question. `false`: the answer is out of date, and was ignored.
    pub fn counted(&mut self, question: &Question, mut ballot: Ballot, now: Mono) -> bool {
        self.beat(now);
        let Some(watch) = self.clusters.get_mut(&question.cluster) else { return false };
        // The other manager cannot probe a dead primary again. Its finding ends here as it would have ended there.
        let found_at = ballot.unarmed_age.take().map(|age| now.minus(age));
        if found_at.is_some_and(|at| watch.vouches.are_all_level_since(at)) {
            ballot.is_unarmed = false;
        }
        let is_current =
            |tally: &Tally| tally.primary == question.primary && tally.epoch == question.epoch;
        let is_newest =
            watch.counted.get(&ballot.manager).is_none_or(|(_, sent)| *sent <= question.sent);
        let counts = watch.tally.as_ref().is_some_and(is_current)
            && ballot.nonce == question.nonce
            && is_newest;
        if counts {
            let (manager, sight) = (ballot.manager, ballot.sight.take());
            watch.view.sights.remove(&manager);
            watch.view.sights.extend(sight.map(|it| (manager, it)));
            watch.counted.insert(ballot.manager, (ballot, question.sent));
        }
        counts
    }

    /// Whether this vote calls for a decision.
    pub fn is_notable(&self, cluster: &ClusterName, ballot: &Ballot) -> bool {
        let watch = self.clusters.get(cluster);
        watch.is_some_and(|watch| change::is_notable(ballot, &watch.view, watch.misses_acker))
    }

    /// Whether a replica still receives from the primary, by this manager's polls.
    pub fn is_heard(&self, state: &ClusterState, now: Mono) -> bool {
        let watch = self.clusters.get(&state.definition.name);
        watch.zip(state.primary()).is_some_and(|(watch, primary)| {
            let hearing = watch.signs_of_life(&state.definition, primary, now);
            hearing.values().any(|heard| matches!(heard, Hearing::Hears { .. }))
        })
    }

    /// Makes the next decision ask for votes, because a manager may have changed its vote. An open attempt asks at its
    /// own pace.
    pub fn ask_again(&mut self, cluster: &ClusterName) {
        if let Some(watch) = self.clusters.get_mut(cluster).filter(|it| !it.has_open_attempt()) {
            watch.view.last_ask = None;
        }
    }

    /// Every voter has answered a question that was sent at `since` or later.
    pub fn have_all_voted(&self, cluster: &ClusterName, since: Mono) -> bool {
        self.clusters.get(cluster).is_some_and(|watch| {
            let fresh = watch.counted.values().filter(|(_, sent)| *sent >= since).count();
            watch.tally.as_ref().is_some_and(|tally| fresh >= tally.voters.len())
        })
    }
}
