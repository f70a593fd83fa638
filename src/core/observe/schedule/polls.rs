//! The schedule of the polls of one server: often while its cluster is in trouble, and as seldom as is safe while nothing
//! changes.

use super::{Load, Pause, Rank, Until, durations::*};
use crate::{
    model::{Micros, Millis, Mono, Observation, Receiver, ServerFacts},
    observe::{Observer, change},
    state::ClusterState,
};

/// Polls are this many times more frequent under suspicion, and while a failover may be waiting for them.
const SUSPECTED: u64 = 5;
const AWAITED: u64 = 20;

/// An acker counts as intact only while the primary is seen to wait for acknowledgements. So the primary's polls are
/// stretched this many times less than other probes.
const PRIMARY_LAST: u64 = 5;

/// Why a server is polled next.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Attention {
    /// The primary has been suspected for this long.
    Suspected(Micros),
    /// A failover is open. In a switchover the servers are healthy, and its steps poll them.
    Failover,
    /// An acker's relay log is about to be confirmed as intact.
    Vouching,
    /// Something has changed, or is about to.
    Usual,
    /// The next poll can wait. Until then, this one holds a failover up or counts for nothing: its server failed to
    /// answer, is the primary, or receives from its source.
    Unchanged,
}

impl Observer {
    /// Records a poll. Returns whether it shows a change that may call for a decision, and why the server is polled next.
    pub fn polled(
        &mut self,
        state: &ClusterState,
        look: Observation,
        now: Mono,
    ) -> (bool, Attention) {
        let may_wait = look.seen.as_ref().map_or(true, |facts| {
            state.is_primary(&look.server)
                || facts.replica.as_ref().is_some_and(|link| link.receiver == Receiver::On)
        });
        let (cluster, is_news) = (&state.definition.name, self.looked(state, look, now));
        let is_idle = self.seen(cluster).is_some_and(|it| !it.is_asked() && it.running.is_empty());
        let attention = match (self.trouble(cluster, now), &state.attempt) {
            (Some(age), _) => Attention::Suspected(age),
            (None, Some(it)) if it.opening.cause.switchover().is_none() => Attention::Failover,
            (None, _) if self.awaits_vouching(state) => Attention::Vouching,
            (None, None) if !is_news && may_wait && is_idle && state.primary().is_some() => {
                Attention::Unchanged
            }
            (None, _) => Attention::Usual,
        };
        (is_news, attention)
    }
}

/// One manager's loop of polls of one server. Each round calls [`Polls::begin`], [`Polls::saw`] and [`Polls::next`].
#[derive(Clone, Debug, Default)]
pub struct Polls {
    /// The last full poll, and the time until which brief ones may stand for the next.
    full: Option<(Box<ServerFacts>, Mono)>,
    /// The cluster's step number and repair tasks at the last poll.
    steps: Option<(u64, usize)>,
    /// The pause between early polls under suspicion, which doubles; `None`: polls are not urgent.
    early: Option<Millis>,
    is_woken: bool,
    is_primary: bool,
    has_answered: bool,
    /// The server is the primary, and read-only. A vote reports a restart only from a recent poll.
    is_closed: bool,
    is_disconnected: bool,
}

impl Polls {
    /// Whether the cluster was in trouble at the last poll.
    pub fn is_urgent(&self) -> bool {
        self.early.is_some()
    }

    /// Whether neither trouble nor an alarm calls for the next poll.
    pub fn is_routine(&self) -> bool {
        !self.is_urgent() && !self.is_woken
    }

    /// Whether the server is a replica that answered the last poll.
    fn is_witness(&self) -> bool {
        !self.is_primary && self.has_answered
    }

    /// Whether the next poll waits while the manager is congested. A failover needs fresh polls of the replicas that
    /// answer, and their pauses already bound their rate.
    pub fn gives_way(&self) -> bool {
        !(self.is_routine() || self.is_urgent() && self.is_witness())
    }

    /// Begins a poll. Returns whether it may be a brief one.
    pub fn begin(&mut self, cluster: &ClusterState, now: Mono) -> bool {
        // A step may have changed settings that only a full poll reads.
        let steps = Some((cluster.next_seq, cluster.repairs.len()));
        let has_stepped = std::mem::replace(&mut self.steps, steps) != steps;
        self.full.take_if(|(_, until)| *until <= now || has_stepped);
        self.full.is_some()
    }

    /// Whether the start of a failover waits for the next poll. `is_refused`: the primary refuses connections.
    pub fn is_awaited(&self, cluster: &ClusterState, is_refused: bool) -> bool {
        self.is_witness() && !self.is_routine() && is_refused && cluster.attempt.is_none()
    }

    /// By how much the next poll may put off its questions about start-up settings and privileges.
    pub fn grace(&self, is_leader: bool, load: Load) -> Micros {
        // A new leader can ask a replica again, but not a dead primary.
        match load.is_stretched() || self.is_witness() && !is_leader {
            true => STRETCHED_SETTINGS,
            false => Micros(0),
        }
    }

    /// Completes a brief poll. `None`: something has changed, so a full poll must follow at once.
    pub fn complete(&mut self, brief: ServerFacts) -> Option<ServerFacts> {
        let facts = change::complete(brief, &self.full.as_ref()?.0);
        self.full.take_if(|_| facts.is_none());
        facts
    }

    /// Notes the result of the poll.
    pub fn saw(&mut self, cluster: &ClusterState, look: &Observation, is_leader: bool, load: Load) {
        let (calm, facts) = (cluster.definition.policy.watch_interval_ms, look.seen.as_ref().ok());
        (self.is_primary, self.has_answered) = (cluster.is_primary(&look.server), facts.is_some());
        self.is_closed = self.is_primary && facts.is_some_and(|it| !it.is_writable());
        let link = facts.and_then(|facts| facts.replica.as_ref());
        self.is_disconnected = link.is_some_and(|link| link.receiver == Receiver::Connecting);
        self.full.take_if(|_| facts.is_none());
        let least = if is_leader { FULL_POLL } else { STRETCHED_FULL_POLL };
        let lasts = load.stretched(calm, STRETCHED_FULL_POLL).max(least);
        if self.is_primary && link.is_none() && self.full.is_none() && lasts > calm {
            self.full = facts.map(|facts| (Box::new(facts.clone()), look.at.plus(lasts)));
        }
    }

    /// The pause until the next poll.
    pub fn next(
        &mut self,
        cluster: &ClusterState,
        attention: Attention,
        is_leader: bool,
        load: Load,
    ) -> Pause {
        self.full.take_if(|_| attention != Attention::Unchanged);
        let (calm, early) = (cluster.definition.policy.watch_interval_ms, self.early.take());
        let (suspected, early) = (Millis(calm.0 / SUSPECTED), early.unwrap_or(FIRST_POLL));
        let routine = |span| Pause::routine(span, Rank::Needed, Until::Alarm);
        // Once an attempt is open, only the leader's polls matter to it.
        let is_young = |age| match cluster.attempt {
            Some(_) => age < YOUNG_SUSPICION && is_leader,
            None => age < YOUNG_SUSPICION_WITHOUT_ATTEMPT,
        };
        let span = match attention {
            Attention::Vouching => return routine(suspected),
            Attention::Usual => return routine(calm),
            Attention::Unchanged if self.is_closed => return routine(calm),
            Attention::Unchanged => return routine(self.at_rest(calm, is_leader, load)),
            Attention::Suspected(age) if is_young(age) => {
                let usual = Millis(calm.0 / AWAITED);
                if self.is_primary || self.is_disconnected { usual } else { usual.min(early) }
            }
            Attention::Suspected(_) | Attention::Failover => suspected,
        };
        self.early = Some(Millis(early.0 * 2).min(calm));
        if load.is_crowded() {
            // Every report of a suspicion rings an alarm, which would undo the shared rate.
            let most = Millis(calm.0 * if cluster.attempt.is_some() && !is_leader { 2 } else { 1 });
            return Pause::urgent(load.crowded(span, most).min(STRETCHED_POLL), Until::End);
        }
        match self.is_disconnected && span < suspected {
            // The vote has the answer that it waited for, and more polls would only delay the first steps.
            true => Pause::urgent(span, Until::End),
            false => Pause::urgent(load.crowded(span, calm), Until::Alarm),
        }
    }

    /// In a very large group, the leader alone polls the primary more often than the replicas.
    fn at_rest(&self, calm: Millis, is_leader: bool, load: Load) -> Millis {
        let of_primary = |most| load.stretched(Millis(calm.0 / PRIMARY_LAST), most);
        match !self.is_primary || !is_leader && of_primary(STRETCHED_FULL_POLL) > calm {
            true => load.stretched(calm, STRETCHED_POLL),
            false => of_primary(Millis(calm.0 + ADDED_TO_PRIMARY_POLL.0)).max(calm),
        }
    }

    /// Notes whether an alarm has ended the pause. Only a routine poll may be brief.
    pub fn paused(&mut self, is_woken: bool) {
        self.is_woken = is_woken;
        self.full.take_if(|_| is_woken);
    }
}
