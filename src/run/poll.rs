//! Polls one server, on the core's schedule.

use conclave_core::{
    model::{ClusterName, Mono, Observation, ServerFacts, ServerName},
    observe::schedule::{Attention, Polls, durations::YIELDING_POLL},
    ports::{Clock, Place},
};

use super::{
    live::Bell,
    probe::{State, Supervisor, target},
};
use crate::{
    adapters::mysql::{Poll, Sight},
    clock::SystemClock,
};

impl Supervisor {
    pub(super) async fn polls(&self, state: &State, cluster: &ClusterName, server: &ServerName) {
        let mut bell = self.live.bell(cluster, Bell::Poll, SystemClock.now());
        let mut polls = Polls::default();
        // Counts this server among the urgent ones.
        let mut urgency = None;
        loop {
            while self.polls_yield(state, cluster, server) {
                self.pace.rest(YIELDING_POLL).await;
            }
            let Some((place, policy)) = target(state, cluster, server) else { return };
            if polls.gives_way() {
                self.give_way(cluster).await;
            }
            let is_routine = polls.is_routine();
            let turn = if is_routine { self.turn(&place).await } else { None };
            let at = SystemClock.now();
            let Some(poll) = self.begin_poll(state, cluster, &mut polls, at) else { return };
            let deadline = self.deadline(&place, &policy, at);
            let seen = Box::pin(self.poll(&place, &mut polls, poll, deadline)).await;
            drop(turn);
            let Some(agreed) = state.borrow().clusters.get(cluster).cloned() else { return };
            let look = Observation { server: server.clone(), at, seen };
            let (is_leader, load) = (self.is_leader(), self.pace.now());
            polls.saw(&agreed, &look, is_leader, load);
            let attention = self.live.polled(&agreed, look, load, SystemClock.now());
            let pause = polls.next(&agreed, attention, is_leader, load);
            drop(agreed);
            if is_routine && attention == Attention::Unchanged && load.is_large {
                self.mysql.trim(&place);
            }
            urgency =
                polls.is_urgent().then(|| urgency.take().unwrap_or_else(|| self.pace.urgency()));
            polls.paused(self.pace.pause(pause, &mut bell).await);
        }
    }

    fn polls_yield(&self, state: &State, cluster: &ClusterName, server: &ServerName) -> bool {
        let group = state.borrow().clone();
        group.get(cluster).filter(|agreed| agreed.attempt.is_some()).is_some_and(|agreed| {
            self.live.polls_yield(agreed, (server, self.is_leader()), SystemClock.now())
        })
    }

    /// The kind of the poll that begins `at` that time; `None`: the cluster was removed.
    fn begin_poll(
        &self,
        state: &State,
        cluster: &ClusterName,
        polls: &mut Polls,
        at: Mono,
    ) -> Option<Poll> {
        let (agreed, load) = (state.borrow().clusters.get(cluster).cloned()?, self.pace.now());
        let is_refused = !polls.is_routine() && self.live.is_refused(cluster);
        let is_awaited = polls.is_awaited(&agreed, is_refused);
        Some(Poll {
            sight: if polls.begin(&agreed, at) { Sight::Brief } else { Sight::Whole },
            grace: polls.grace(self.is_leader(), load),
            is_stretched: load.is_stretched(),
            is_patient: polls.is_routine() && load.is_stretched() || self.pace.load.is_congested(),
            is_awaited,
            is_periodic: true,
        })
    }

    /// A brief poll that shows a change is followed by a full one.
    async fn poll(
        &self,
        place: &Place,
        polls: &mut Polls,
        poll: Poll,
        deadline: Mono,
    ) -> Result<ServerFacts, String> {
        let ask = async |poll| {
            self.mysql.poll(place, poll, deadline).await.map_err(|error| error.to_string())
        };
        if poll.sight == Sight::Brief
            && let Some(facts) = polls.complete(ask(poll).await?)
        {
            return Ok(facts);
        }
        ask(Poll { sight: Sight::Whole, ..poll }).await
    }
}
