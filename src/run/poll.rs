//! Polls one server: often while its cluster is in trouble, and as seldom as is safe while nothing changes.

use conclave_core::{
    model::{ClusterName, Micros, Millis, Mono, Observation, ServerFacts, ServerName},
    observe::change,
    ports::{Clock, Mysql, Place},
};

use super::{
    live::{Attention, Bell},
    probe::{State, Supervisor, target},
};
use crate::adapters::clock::SystemClock;

/// Polls are this many times more frequent under suspicion, and while a failover may be waiting for them.
const SUSPECTED: u64 = 5;
const AWAITED: u64 = 20;

/// A failover may be waiting for polls in this time after a suspicion began; for longer, if no attempt is open yet.
const YOUNG: Micros = Micros(500_000);
const YOUNG_WITHOUT_ATTEMPT: Micros = Micros(1_500_000);

/// The first pause after a suspicion began. Replicas notice a closed connection within milliseconds.
const FIRST: Millis = Millis(4);

/// The longest stretched pause between two polls of a replica. A poll counts as fresh for 2.5 s.
const STRETCHED_REPLICA: Millis = Millis(2000);

/// The longest stretched pause between two full polls of a primary. Brief ones take place in between.
const STRETCHED_FULL: Millis = Millis(5000);

/// While probes are stretched, a poll asks for start-up settings and privileges this much later.
const STRETCHED_SELDOM: Micros = Micros(55_000_000);

/// An acker counts as intact only while the primary is seen to wait for acknowledgements. So the brief polls are
/// stretched this many times less than other probes, and by no more than an overloaded manager adds to any pause.
const PRIMARY_LAST: u64 = 5;
const PRIMARY_MORE: Millis = Millis(500);

impl Supervisor {
    pub(super) async fn polls(&self, state: &State, cluster: &ClusterName, server: &ServerName) {
        let mut bell = self.live.bell(cluster, Bell::Poll, SystemClock.now());
        // The last full poll, and the time until which brief ones may stand for the next.
        let mut full: Option<(ServerFacts, Mono)> = None;
        // Counts this server among the urgent ones.
        let mut urgency = None;
        let mut is_woken = false;
        loop {
            let Some((place, policy)) = target(state, cluster, server) else { return };
            let is_routine = urgency.is_none() && !is_woken;
            let turn = if is_routine { self.turn(&place).await } else { None };
            let at = SystemClock.now();
            let deadline = self.deadline(&place, &policy, at);
            full.take_if(|(_, until)| *until <= at);
            let seen = self.poll(&place, &mut full, deadline).await;
            drop(turn);
            let group = state.borrow().clone();
            let Some(agreed) = group.clusters.get(cluster) else { return };
            let (calm, is_primary) = (policy.watch_interval_ms, agreed.is_primary(server));
            let lasts = self.pace.stretched(calm, STRETCHED_FULL);
            if is_primary && full.is_none() && lasts > calm {
                let facts = seen.as_ref().ok().filter(|facts| facts.replica.is_none());
                full = facts.map(|facts| (facts.clone(), at.plus(lasts)));
            }
            let look = Observation { server: server.clone(), at, seen };
            let attention = self.live.polled(agreed, look, SystemClock.now());
            let has_attempt = agreed.attempt.is_some();
            drop(group);
            full.take_if(|_| attention != Attention::Unchanged);
            if is_routine && attention == Attention::Unchanged && self.pace.load.is_large() {
                self.mysql.trim(&place);
            }
            let suspected = Millis(calm.0 / SUSPECTED);
            let (pause, is_urgent) = match attention {
                Attention::Suspected(age) if self.is_awaited(age, has_attempt) => {
                    let early = if is_primary { calm } else { FIRST.max(Millis(age.0 / 2000)) };
                    (Millis(calm.0 / AWAITED).min(early), true)
                }
                Attention::Suspected(_) | Attention::Failover => (suspected, true),
                Attention::Vouching => (suspected, false),
                Attention::Unchanged if !is_primary => {
                    (self.pace.stretched(calm, STRETCHED_REPLICA), false)
                }
                Attention::Unchanged => {
                    let most = Millis(calm.0 + PRIMARY_MORE.0);
                    (self.pace.stretched(Millis(calm.0 / PRIMARY_LAST), most).max(calm), false)
                }
                Attention::Usual => (calm, false),
            };
            urgency = is_urgent.then(|| urgency.take().unwrap_or_else(|| self.pace.urgency()));
            match is_urgent {
                true => self.pace.rest_unless(&mut bell, self.pace.crowded(pause, calm)).await,
                false => {
                    is_woken = self.pace.is_woken(&mut bell, pause).await;
                    // Only a routine poll may be brief.
                    full.take_if(|_| is_woken);
                }
            }
        }
    }

    /// Once an attempt is open, only the leader's polls matter to it.
    fn is_awaited(&self, age: Micros, has_attempt: bool) -> bool {
        match has_attempt {
            true => age < YOUNG && self.node.leadership().borrow().is_me,
            false => age < YOUNG_WITHOUT_ATTEMPT,
        }
    }

    /// A brief poll if it agrees with `full`. Otherwise a full poll, and `full` is cleared.
    async fn poll(
        &self,
        place: &Place,
        full: &mut Option<(ServerFacts, Mono)>,
        deadline: Mono,
    ) -> Result<ServerFacts, String> {
        if let Some((known, until)) = full.take() {
            let brief = self.mysql.glimpse(place, deadline).await.map_err(|it| it.to_string())?;
            if let Some(facts) = change::complete(brief, &known) {
                *full = Some((known, until));
                return Ok(facts);
            }
        }
        let grace = if self.pace.is_stretched() { STRETCHED_SELDOM } else { Micros(0) };
        self.mysql.poll(place, grace, deadline).await.map_err(|error| error.to_string())
    }
}
