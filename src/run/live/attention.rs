//! Tells the probes and the decision loop which clusters need them.

use std::{collections::BTreeMap, sync::Arc};

use conclave_core::{
    decide::{ClusterView, View, view::WitnessProbe},
    model::{Answer, ClusterName, Micros, Millis, Mono, Observation, Policy, ServerName},
    observe::{
        Frame, Question,
        change::{self, Due},
        rest,
        schedule::{Attention, Load},
        yielding,
    },
    ports::Place,
    state::ClusterState,
};
use tokio::sync::{Mutex, watch};

use super::{Inner, Live, Signals};
use crate::api::handle::Pacing;

/// How long an operator's request waits for the polls that it has woken.
const POLLS: Micros = Micros(1_000_000);

/// How long status shows the pace that a manager has reported.
const PACING: Micros = Micros(10_000_000);

/// A signal to the tasks of one cluster.
#[derive(Clone, Copy)]
pub(in crate::run) enum Bell {
    /// A suspicion has begun or was reported, stretched pauses must end, or a dry run waits.
    Alarm,
    /// The same, or a ping is slow.
    Poll,
    /// This manager has begun to suspect the primary, or its vote now allows a failover.
    Vote,
    /// The cluster's replicated state has changed.
    State,
}

#[derive(Default)]
pub(super) struct Bells {
    rings: [watch::Sender<u64>; 4],
    /// The routine probes of each server take turns.
    turns: BTreeMap<ServerName, Arc<Mutex<()>>>,
}

impl Bells {
    fn ring(&self, bell: Bell) {
        self.rings[bell as usize].send_modify(|count| *count += 1);
    }
}

/// The two conditions of a failover, by this manager's probes during a suspicion.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct Vote {
    is_down: bool,
    is_unheard: bool,
}

impl Signals {
    pub(super) fn ring_alarm(&mut self) {
        self.bells.ring(Bell::Alarm);
        self.bells.ring(Bell::Poll);
    }

    /// Ends stretched pauses. Returns whether there were any.
    pub(super) fn end_rest(&mut self) -> bool {
        let was_resting = self.alarms.changed();
        if was_resting {
            self.ring_alarm();
        }
        was_resting
    }

    pub(super) fn poll_now(&mut self) {
        if !self.end_rest() {
            self.bells.ring(Bell::Poll);
        }
    }

    pub(super) fn state_changed(&mut self) {
        self.end_rest();
        self.bells.ring(Bell::State);
    }
}

impl Inner {
    /// This manager has begun or ceased to suspect the primary.
    pub(super) fn suspicion_changed(&mut self, cluster: &ClusterName, is_suspect: bool, now: Mono) {
        self.touch(cluster);
        let signals = self.signals(cluster);
        signals.vote = Vote::default();
        if is_suspect {
            signals.bells.ring(Bell::Vote);
            if signals.alarms.suspected(now) {
                signals.ring_alarm();
            }
        }
    }

    /// Has the leader ask again as soon as this manager's vote allows a failover. `is_unheard`: `None` after a ping.
    pub(super) fn follow_vote(
        &mut self,
        (cluster, primary): (&ClusterName, &ServerName),
        policy: &Policy,
        is_unheard: Option<bool>,
        now: Mono,
    ) {
        let pings = self.observer.pings(cluster, primary);
        let is_down = pings.is_some_and(|pings| pings.judge(policy, now).0 == Answer::Down);
        let signals = self.signals(cluster);
        let vote = Vote { is_down, is_unheard: is_unheard.unwrap_or(signals.vote.is_unheard) };
        if std::mem::replace(&mut signals.vote, vote) != vote && vote.is_down && vote.is_unheard {
            signals.bells.ring(Bell::Vote);
            self.observer.ask_again(cluster);
            self.touch(cluster);
        }
    }
}

impl Live {
    pub(in crate::run) fn bell(
        &self,
        cluster: &ClusterName,
        bell: Bell,
        now: Mono,
    ) -> watch::Receiver<u64> {
        self.lock(now).signals(cluster).bells.rings[bell as usize].subscribe()
    }

    /// Has the servers of a cluster polled now.
    pub(in crate::run) fn poll_now(&self, cluster: &ClusterName) {
        self.held().signals(cluster).poll_now();
    }

    pub(in crate::run) fn turns(&self, place: &Place) -> Arc<Mutex<()>> {
        let mut inner = self.held();
        inner
            .signals(&place.cluster)
            .bells
            .turns
            .entry(place.server.name.clone())
            .or_default()
            .clone()
    }

    /// For how long this manager's pings of this very server have failed.
    pub(in crate::run) fn suspicion(&self, place: &Place, now: Mono) -> Option<Micros> {
        let inner = self.lock(now);
        Some(now.since(inner.observer.pings(&place.cluster, &place.server.name)?.trouble()?))
    }

    /// A ping of the primary is slow. Returns the duration after which it is to be recorded as silent.
    pub(in crate::run) fn slow_ping(
        &self,
        (place, policy): (&Place, &Policy),
        may_poll: bool,
        now: Mono,
    ) -> Option<Micros> {
        let mut inner = self.lock(now);
        let signals = inner.signals(&place.cluster);
        if may_poll && signals.alarms.slow_ping(policy, now) {
            signals.bells.ring(Bell::Poll);
        }
        inner.observer.overdue(&place.cluster, &place.server.name, policy)
    }

    /// Records a poll.
    pub(in crate::run) fn polled(
        &self,
        state: &ClusterState,
        look: Observation,
        load: Load,
        now: Mono,
    ) -> Attention {
        let cluster = &state.definition.name;
        let mut inner = self.lock(now);
        let unarmed = |inner: &Inner| inner.observer.seen(cluster)?.unarmed.clone();
        let before = unarmed(&inner);
        let (is_news, attention) = inner.observer.polled(state, look, now);
        match unarmed(&inner) {
            after if after == before => {}
            Some(why) => tracing::warn!(%cluster, "semi-sync does not protect the primary: {why}"),
            None => tracing::info!(%cluster, "semi-sync protects the primary again"),
        }
        if is_news || inner.signals(cluster).is_unsettled {
            inner.touch(cluster);
        }
        let is_suspected = matches!(attention, Attention::Suspected(_)) && state.attempt.is_none();
        if let Some(primary) = state.primary().filter(|_| is_suspected) {
            let is_unheard = Some(!inner.observer.is_heard(state, now));
            inner.follow_vote((cluster, primary), &state.definition.policy, is_unheard, now);
        }
        inner.signals(cluster).alarms.polled(attention, load);
        attention
    }

    /// Records a probe of a witness. Returns the pause before the next one.
    pub(in crate::run) fn probed_witness(
        &self,
        state: &ClusterState,
        name: &ServerName,
        probe: WitnessProbe,
        now: Mono,
    ) -> Millis {
        let (mut inner, cluster) = (self.lock(now), &state.definition.name);
        let (is_news, pause) = inner.observer.probed_witness(state, name, probe, now);
        if is_news || inner.signals(cluster).is_unsettled {
            inner.touch(cluster);
        }
        pause
    }

    /// Whether the next poll of a server has to wait for the steps of a failover.
    pub(in crate::run) fn polls_yield(
        &self,
        state: &ClusterState,
        (server, is_leader): (&ServerName, bool),
        now: Mono,
    ) -> bool {
        let inner = self.held();
        let seen = inner.observer.seen(&state.definition.name);
        seen.is_some_and(|seen| yielding::polls_yield(state, seen, (server, is_leader), now))
    }

    /// The clusters that have changed since the last call. `true`: its primary is suspected, or an operator waits.
    pub(in crate::run) fn take_changed(&self, now: Mono) -> Vec<(ClusterName, bool)> {
        let Inner { changed, observer, .. } = &mut *self.lock(now);
        let with_urgency = |cluster| {
            let is_asked = observer.seen(&cluster).is_some_and(ClusterView::is_asked);
            let is_urgent = is_asked || observer.trouble(&cluster, now).is_some();
            (cluster, is_urgent)
        };
        std::mem::take(changed).into_iter().map(with_urgency).collect()
    }

    /// Whether an operator's request still waits for polls to replace those from before a stretched pause.
    pub(in crate::run) fn awaits_polls(&self, cluster: &ClusterName, now: Mono) -> bool {
        let inner = self.held();
        let since = inner.signals.get(cluster).and_then(|it| it.awaits_polls);
        let waiting =
            since.filter(|since| now.since(*since) < POLLS).zip(inner.observer.seen(cluster));
        waiting.is_some_and(|(since, seen)| {
            seen.observations.values().any(|look| look.seen.is_ok() && look.at < since)
        })
    }

    /// Whether an operator's request or a dry run waits for an answer.
    pub(in crate::run) fn is_asked(&self, cluster: &ClusterName) -> bool {
        let inner = self.held();
        inner.observer.seen(cluster).is_some_and(|seen| seen.is_asked())
    }

    /// Whether the primary has refused a ping of this manager since its last answer.
    pub(in crate::run) fn is_refused(&self, cluster: &ClusterName) -> bool {
        self.held().signals.get(cluster).is_some_and(|it| it.is_refused)
    }

    /// The leader has decided on a cluster, and found work there if `is_busy`. Returns when the next decision is due.
    pub(in crate::run) fn decided(
        &self,
        view: &View,
        (state, seen): (&ClusterState, &ClusterView),
        is_busy: bool,
    ) -> Due {
        let now = view.now;
        let (mut inner, cluster) = (self.held(), &state.definition.name);
        // The decision may have asked for votes.
        let asked = inner.observer.seen(cluster).and_then(|seen| seen.last_ask);
        let due = match change::due(state, seen, asked, now) {
            Due::Votes(_) if is_busy => Due::Soon,
            Due::Votes(at)
                if rest::is_at_rest(state, (seen, &seen.hearing), view.leads_since, now) =>
            {
                Due::Rest(at)
            }
            due => due,
        };
        inner.signals(cluster).is_unsettled = matches!(due, Due::Urgent | Due::Soon);
        due
    }

    /// The next request for votes on a cluster at rest; `None`: the cluster needs a decision.
    pub(in crate::run) fn question_at_rest(
        &self,
        frame: &Frame,
        cluster: &ClusterName,
    ) -> Option<Question> {
        let (state, now) = (frame.group.get(cluster)?, frame.now);
        let observer = &mut self.lock(now).observer;
        let primary = state.primary().filter(|_| observer.is_at_rest(state, now))?;
        Some(observer.question(state, primary, &frame.voters, now))
    }

    /// Records the pace of a manager's probes.
    pub(in crate::run) fn paced(&self, manager: u64, pacing: Pacing, now: Mono) {
        self.held().pacing.insert(manager, (pacing, now));
    }

    /// The pace of this manager's probes, and of those that it has asked for votes recently.
    pub(in crate::run) fn pacing(&self, now: Mono) -> BTreeMap<u64, Pacing> {
        let inner = self.held();
        let recent = inner.pacing.iter().filter(|(_, (_, at))| now.since(*at) < PACING);
        recent.map(|(manager, (pacing, _))| (*manager, *pacing)).collect()
    }
}
