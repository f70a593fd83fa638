//! Adapts the group's waits to its disks, and makes a leader without a majority leave room for an election.
//!
//! openraft's timeouts are fixed, and its core stands still while it saves a vote. Each manager saves two votes in
//! an election, with two flushes each:
//!
//! ```text
//!   candidate   [own vote]--ask, granted--[elected]--entries-->
//!   voter        [its vote]                                    [leader's vote][entries]
//! ```
//!
//! On slow disks every election timer expires meanwhile. Each election begins with a pre-vote, so a manager that has
//! just saved a vote takes no part in pre-votes until the next step can have ended.
//!
//! Everything here only withholds a message or waits longer for one. Raft's safety depends on neither.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, MutexGuard},
    time::Duration,
};

use openraft::{Instant as _, ServerState};
use tokio::time::Instant;

use crate::{
    Timings,
    store::meter::Meter,
    types::{Metrics, VoteResponse},
};

/// A slower flush lengthens no wait further. A disk that has hung once must not hold up the group for as long again.
const FLUSH_MAX: Duration = Duration::from_secs(1);

/// How much longer a request for a vote waits than openraft's limit. The candidate cannot know whether the voter's
/// disk has just become slow, and openraft ignores an answer that comes after the election.
pub(crate) const VOTE_ALLOWANCE: Duration = FLUSH_MAX.saturating_mul(8);

/// How long another manager's report about its disk counts.
const REPORT_TTL: Duration = Duration::from_secs(10);

/// The shortest turn of a leader without a majority. Status has named the silent followers before the first one ends.
const TURN_MIN: Duration = Duration::from_millis(1_200);

/// The pace of one manager. Cheap to clone.
#[derive(Clone)]
pub struct Pace {
    timings: Timings,
    disk: Meter,
    known: Arc<Mutex<Known>>,
}

#[derive(Default)]
struct Known {
    /// When each manager with a slow disk last reported it, and its time for a flush.
    reports: BTreeMap<u64, (Instant, Duration)>,
    /// While this manager leads and needs other voters: its term, and when it last had a majority.
    majority: Option<(u64, Instant)>,
}

impl Pace {
    pub(crate) fn new(timings: Timings, disk: Meter) -> Self {
        Self { timings, disk, known: Arc::default() }
    }

    fn known(&self) -> MutexGuard<'_, Known> {
        self.known.lock().expect("no panic while held")
    }

    /// Notes what another manager's answer says about its disk. Zero: it is not slow, or the manager does not measure it.
    pub(crate) fn note_report(&self, id: u64, flush: Duration) {
        let reports = &mut self.known().reports;
        match flush.is_zero() {
            true => reports.remove(&id),
            false => reports.insert(id, (Instant::now(), flush)),
        };
    }

    /// The time for a flush of each other manager that has recently reported a slow disk.
    fn reports(&self) -> BTreeMap<u64, Duration> {
        let known = self.known();
        let recent = known.reports.iter().filter(|(_, (at, _))| at.elapsed() < REPORT_TTL);
        recent.map(|(id, (_, flush))| (*id, *flush)).collect()
    }

    /// The same with this manager, whose id is `me`.
    pub(crate) fn slow_disks(&self, me: u64) -> BTreeMap<u64, Duration> {
        self.reports().into_iter().chain(self.disk.slow_flush().map(|flush| (me, flush))).collect()
    }

    /// How much longer a commit may take because of slow disks; zero without them. An entry waits for the batch before
    /// it and for its own, and each may wait for the high-water mark.
    pub(crate) fn allowance(&self) -> Duration {
        let slowest = self.reports().into_values().chain(self.disk.slow_flush()).max();
        slowest.unwrap_or_default().min(FLUSH_MAX) * 4
    }

    /// Turns a granted pre-vote, this manager's or another's, into a refusal while an election may still be under way.
    ///
    /// The wait allows for a round trip, and for a disk of half this one's speed. On a fast disk it ends before the
    /// shortest election timeout.
    pub(crate) fn restrain(&self, answer: VoteResponse) -> VoteResponse {
        let is_electing = self.disk.last_vote().is_some_and(|vote| {
            vote.ended.elapsed() < self.timings.election_min / 2 + vote.took.min(FLUSH_MAX * 2) * 2
        });
        VoteResponse { vote_granted: answer.vote_granted && !is_electing, ..answer }
    }

    /// Notes whether this manager leads, and when it last had a majority. Its election counts as one.
    pub(crate) fn note_metrics(&self, seen: &Metrics) {
        let needs_others = seen.membership_config.membership().voter_ids().any(|id| id != seen.id);
        let (term, majority) = (seen.current_term, &mut self.known().majority);
        *majority = (seen.state == ServerState::Leader && needs_others).then(|| {
            let before = majority.filter(|(held, _)| *held == term);
            let before = before.map_or_else(Instant::now, |(_, at)| at);
            let acked =
                seen.last_quorum_acked.and_then(|at| Instant::now().checked_sub(at.elapsed()));
            (term, acked.map_or(before, |at| at.max(before)))
        });
    }

    /// How long this leader has had no majority, and the length of its turns. It sends in the first turn, is quiet in
    /// the second, and so on.
    ///
    /// A follower that gets heartbeats refuses every vote, so a quiet turn outlasts its lease and its election timeout.
    /// openraft's `quorum_loss_probe_interval` is quiet as soon as the lease has expired. With the default timings, one
    /// late heartbeat would then cost an election.
    fn turns(&self, term: u64) -> Option<(Duration, Duration)> {
        let (_, at) = self.known().majority.filter(|(held, _)| *held == term)?;
        Some((at.elapsed(), TURN_MIN.max(self.timings.election_max * 3) + self.allowance()))
    }

    /// Whether the leader of this term must send its followers nothing now.
    pub(crate) fn is_quiet(&self, term: u64) -> bool {
        self.turns(term).is_some_and(|(age, turn)| age.as_millis() / turn.as_millis() % 2 == 1)
    }

    /// For how much of the last `span` the leader of this term was quiet.
    pub(crate) fn quiet_within(&self, term: u64, span: Duration) -> Duration {
        let Some((age, turn)) = self.turns(term) else { return Duration::ZERO };
        let quiet_until = |age: Duration| {
            let rounds =
                u32::try_from(age.as_millis() / (turn * 2).as_millis()).unwrap_or(u32::MAX);
            turn * rounds + age.saturating_sub(turn * 2 * rounds + turn)
        };
        quiet_until(age).saturating_sub(quiet_until(age.saturating_sub(span)))
    }
}
