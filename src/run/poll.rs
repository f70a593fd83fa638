//! Polls one server: often while its cluster is in trouble, and as seldom as is safe while nothing changes.

use conclave_core::{
    model::{ClusterName, Micros, Millis, Mono, Observation, Receiver, ServerFacts, ServerName},
    observe::change,
    ports::{Clock, Place},
};

use super::{
    live::{Attention, Bell},
    load::Rank,
    probe::{State, Supervisor, target},
};
use crate::adapters::{
    clock::SystemClock,
    mysql::{Poll, Sight},
};

/// Polls are this many times more frequent under suspicion, and while a failover may be waiting for them.
const SUSPECTED: u64 = 5;
const AWAITED: u64 = 20;

/// A failover may be waiting for polls in this time after a suspicion began; for longer, if no attempt is open yet.
const YOUNG: Micros = Micros(500_000);
const YOUNG_WITHOUT_ATTEMPT: Micros = Micros(1_500_000);

/// The first pause after a suspicion began. Replicas notice a closed connection within milliseconds.
const FIRST: Millis = Millis(2);

/// Pause between two checks whether a poll still has to wait for the steps of a failover.
const YIELD: Millis = Millis(25);

/// The longest stretched pause between two polls of a replica. A poll counts as fresh for 2.5 s.
const STRETCHED_REPLICA: Millis = Millis(2000);

/// The pause between two full polls of an unchanged primary: on the leader, and on a follower or when stretched. Brief
/// polls take place in between.
const FULL: Millis = Millis(2000);
const STRETCHED_FULL: Millis = Millis(5000);

/// A stretched poll, and a follower's poll of a replica, ask for start-up settings and privileges this much later.
const STRETCHED_SELDOM: Micros = Micros(55_000_000);

/// The same for a poll that the start of a failover waits for.
const AWAITED_SELDOM: Micros = Micros(1_000_000);

/// An acker counts as intact only while the primary is seen to wait for acknowledgements. So the brief polls are
/// stretched this many times less than other probes, and by no more than an overloaded manager adds to any pause.
const PRIMARY_LAST: u64 = 5;
const PRIMARY_MORE: Millis = Millis(500);

impl Supervisor {
    pub(super) async fn polls(&self, state: &State, cluster: &ClusterName, server: &ServerName) {
        let mut bell = self.live.bell(cluster, Bell::Poll, SystemClock.now());
        // The last full poll, and the time until which brief ones may stand for the next.
        let mut full: Option<(Box<ServerFacts>, Mono)> = None;
        // Counts this server among the urgent ones.
        let mut urgency = None;
        let (mut is_woken, mut is_witness) = (false, false);
        // The pause between early polls under suspicion, which doubles.
        let mut early = FIRST;
        let mut known_steps = None;
        loop {
            while self.polls_yield(state, cluster, server) {
                self.pace.rest(YIELD).await;
            }
            let Some((place, policy)) = target(state, cluster, server) else { return };
            let is_routine = urgency.is_none() && !is_woken;
            // A failover needs fresh polls of the replicas that answer, and their pauses already bound their rate.
            if !is_routine && (urgency.is_none() || !is_witness) {
                self.give_way(cluster).await;
            }
            let turn = if is_routine { self.turn(&place).await } else { None };
            let at = SystemClock.now();
            let deadline = self.deadline(&place, &policy, at);
            // A step may have changed settings that only a full poll reads.
            let steps = state.borrow().get(cluster).map(|it| (it.next_seq, it.chores.len()));
            let has_stepped = std::mem::replace(&mut known_steps, steps) != steps;
            full.take_if(|(_, until)| *until <= at || has_stepped);
            let seen =
                Box::pin(self.poll(&place, &mut full, (is_routine, is_witness), deadline)).await;
            drop(turn);
            let group = state.borrow().clone();
            let Some(agreed) = group.clusters.get(cluster) else { return };
            let (calm, is_primary) = (policy.watch_interval_ms, agreed.is_primary(server));
            let least = if self.is_leader() { FULL } else { STRETCHED_FULL };
            let lasts = self.pace.stretched(calm, STRETCHED_FULL).max(least);
            if is_primary && full.is_none() && lasts > calm {
                let facts = seen.as_ref().ok().filter(|facts| facts.replica.is_none());
                full = facts.map(|facts| (Box::new(facts.clone()), at.plus(lasts)));
            }
            is_witness = !is_primary && seen.is_ok();
            let link = seen.as_ref().ok().and_then(|facts| facts.replica.as_ref());
            let is_disconnected = link.is_some_and(|link| link.receiver == Receiver::Connecting);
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
                    let usual = Millis(calm.0 / AWAITED);
                    (if is_primary || is_disconnected { usual } else { usual.min(early) }, true)
                }
                Attention::Suspected(_) | Attention::Failover => (suspected, true),
                Attention::Vouching => (suspected, false),
                Attention::Unchanged if !is_primary || self.may_rely_on_leader(calm) => {
                    (self.pace.stretched(calm, STRETCHED_REPLICA), false)
                }
                Attention::Unchanged => {
                    let most = Millis(calm.0 + PRIMARY_MORE.0);
                    (self.pace.stretched(Millis(calm.0 / PRIMARY_LAST), most).max(calm), false)
                }
                Attention::Usual => (calm, false),
            };
            early = if is_urgent { Millis(early.0 * 2).min(calm) } else { FIRST };
            urgency = is_urgent.then(|| urgency.take().unwrap_or_else(|| self.pace.urgency()));
            match is_urgent {
                // Every report of a suspicion rings the bell, which would undo the shared rate.
                true if self.pace.is_crowded() => {
                    let is_spare = has_attempt && !self.is_leader();
                    let most = Millis(calm.0 * if is_spare { 2 } else { 1 });
                    self.pace.rest(self.pace.crowded(pause, most).min(STRETCHED_REPLICA)).await;
                }
                // The vote has the answer that it waited for, and more polls would only delay the first steps.
                true if is_disconnected && pause < suspected => self.pace.rest(pause).await,
                true => self.pace.rest_unless(&mut bell, self.pace.crowded(pause, calm)).await,
                false => {
                    is_woken = self.pace.is_woken(&mut bell, pause, Rank::Needed).await;
                    // Only a routine poll may be brief.
                    full.take_if(|_| is_woken);
                }
            }
        }
    }

    fn polls_yield(&self, state: &State, cluster: &ClusterName, server: &ServerName) -> bool {
        let group = state.borrow().clone();
        group.get(cluster).filter(|agreed| agreed.attempt.is_some()).is_some_and(|agreed| {
            self.live.polls_yield(agreed, (server, self.is_leader()), SystemClock.now())
        })
    }

    /// In a very large group, the leader alone polls the primary more often than the replicas.
    fn may_rely_on_leader(&self, calm: Millis) -> bool {
        !self.is_leader()
            && self.pace.stretched(Millis(calm.0 / PRIMARY_LAST), STRETCHED_FULL) > calm
    }

    /// Once an attempt is open, only the leader's polls matter to it.
    fn is_awaited(&self, age: Micros, has_attempt: bool) -> bool {
        match has_attempt {
            true => age < YOUNG && self.is_leader(),
            false => age < YOUNG_WITHOUT_ATTEMPT,
        }
    }

    /// Whether the primary refuses connections, and no attempt is open yet.
    fn is_failover_near(&self, cluster: &ClusterName) -> bool {
        self.live.is_refused(cluster)
            && self.node.state().borrow().get(cluster).is_some_and(|it| it.attempt.is_none())
    }

    /// A brief poll if it agrees with `full`. Otherwise a full poll, and `full` is cleared.
    async fn poll(
        &self,
        place: &Place,
        full: &mut Option<(Box<ServerFacts>, Mono)>,
        (is_routine, is_replica): (bool, bool),
        deadline: Mono,
    ) -> Result<ServerFacts, String> {
        let is_stretched = self.pace.is_stretched();
        // A new leader can ask a replica again, but not a dead primary.
        let is_spare = is_replica && !self.is_leader();
        let is_awaited = is_replica && !is_routine && self.is_failover_near(&place.cluster);
        let grace = match (is_stretched || is_spare, is_awaited) {
            (true, _) => STRETCHED_SELDOM,
            (false, true) => AWAITED_SELDOM,
            (false, false) => Micros(0),
        };
        let is_patient = is_routine && is_stretched || self.pace.load.is_congested();
        let poll = |sight| {
            self.mysql.poll(
                place,
                Poll { sight, grace, is_stretched, is_patient, is_awaited },
                deadline,
            )
        };
        if let Some((known, until)) = full.take() {
            let brief = poll(Sight::Brief).await.map_err(|error| error.to_string())?;
            if let Some(facts) = change::complete(brief, &known) {
                *full = Some((known, until));
                return Ok(facts);
            }
        }
        poll(Sight::Whole).await.map_err(|error| error.to_string())
    }
}
