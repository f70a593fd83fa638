//! Does one manager, by its own pings, believe that one primary is alive?
//!
//! *Refused or reset* means the kernel lives and the process is gone: strong evidence, so a few
//! repeats are enough. *Silence* may be lost packets: it needs time. An error that only the living
//! give is an answer. A ping that overlaps a stall of our own loop counts for nothing.
//!
//! With `adaptive_silence`, the time that silence needs follows from the round trips of recent pings.

use crate::{
    decide::rules::server::peak::Peak,
    model::{Answer, Evidence, Micros, Millis, Mono, PingType, Policy},
};

/// Pause between pings of a server that is known to be down.
const SURE: Millis = Millis(100);

/// The shortest adaptive deadline. A primary that pauses for half a second answers within it.
const LEAST_SILENCE: Micros = Micros(700_000);

/// The adaptive deadline is this many times the slowest recent ping.
const ROUND_TRIPS: u64 = 3;

/// The adaptive deadline applies after this many answered pings.
const SAMPLES: u32 = 10;

/// While the primary is healthy, new connections are made at least this many times less often than pings.
pub const FRESH_EVERY: u64 = 10;

/// How one ping ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Ping {
    /// Answered, if only by an error that means "alive".
    Answered,
    /// Refused, reset, or closed by the other side.
    Refused,
    /// Nothing came back by its deadline.
    Silent,
    /// Our own side failed: says nothing about the server.
    Void,
}

/// What this manager remembers of its pings of one server.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PingHistory {
    /// Start of probing, or end of the last stall.
    since: Mono,
    /// When the last answered ping began.
    answered: Option<Mono>,
    /// Refused pings since then that began after it.
    refusals: u32,
    /// Pings since then that ended in silence.
    silences: u32,
    /// Pings since then of any unanswered kind.
    unanswered_since: Option<Mono>,
    /// When our own loop stalled last.
    stalled: Option<Mono>,
    /// When the first silent ping began that is newer than the last answered one.
    silent_since: Option<Mono>,
    /// The durations of recent answered pings, and their number.
    round_trips: Peak,
    samples: u32,
}

impl PingHistory {
    /// Nothing was pinged before `now`.
    pub fn new(now: Mono) -> Self {
        Self {
            since: now,
            answered: None,
            refusals: 0,
            silences: 0,
            unanswered_since: None,
            stalled: None,
            silent_since: None,
            round_trips: Peak::default(),
            samples: 0,
        }
    }

    /// Takes a ping that began at `began` into account.
    pub fn record(&mut self, began: Mono, ping: Ping) {
        if self.stalled.is_some_and(|stalled| began <= stalled) {
            return;
        }
        match ping {
            Ping::Answered => {
                if self.answered.is_none_or(|before| began >= before) {
                    self.answered = Some(began);
                    self.refusals = 0;
                    self.silences = 0;
                    self.unanswered_since = None;
                    self.silent_since = None;
                }
            }
            Ping::Refused => {
                self.refusals = self.refusals.saturating_add(1);
                self.unanswered_since.get_or_insert(began);
            }
            Ping::Silent => {
                self.silences = self.silences.saturating_add(1);
                if self.answered.is_none_or(|answered| began >= answered) {
                    self.silent_since = Some(self.silent_since.map_or(began, |it| it.min(began)));
                }
                self.unanswered_since.get_or_insert(began);
            }
            Ping::Void => {}
        }
    }

    /// Whether a ping was refused since the last answer.
    pub fn is_refused(&self) -> bool {
        self.refusals > 0
    }

    /// Takes the duration of a ping that was answered at `now`.
    pub fn time(&mut self, began: Mono, now: Mono) {
        if self.stalled.is_none_or(|stalled| began > stalled) {
            self.round_trips.record(now.since(began), now);
            self.samples = self.samples.saturating_add(1);
        }
    }

    /// How long a ping may stay unanswered before the vote is down; `None`: only `silence_ms` counts.
    pub fn deadline(&self, policy: &Policy) -> Option<Micros> {
        let derived = LEAST_SILENCE.max(Micros(self.round_trips.longest().0 * ROUND_TRIPS));
        (policy.adaptive_silence && self.samples >= SAMPLES).then_some(derived)
    }

    /// Whether the server has been silent for long enough. A pause between two pings is no silence where it exceeds
    /// the policy's interval, as it does on a manager that stretches its probes.
    fn is_silent(&self, policy: &Policy, span: Micros, now: Mono) -> bool {
        let silence = Micros::from(policy.silence_ms);
        let Some(waited) = self.silent_since.map(|since| now.since(since)) else {
            return span >= silence && self.silences >= 1;
        };
        let pings = if policy.ping == PingType::Connect { FRESH_EVERY } else { 1 };
        let pause = Micros::from(Millis(policy.ping_interval_ms.0 * pings));
        span.min(waited.plus(pause)) >= silence
            || self.deadline(policy).is_some_and(|deadline| waited >= deadline)
    }

    /// Our own loop stalled until `now`: all that was seen before is void.
    pub fn stall(&mut self, now: Mono) {
        *self = Self { stalled: Some(now), ..Self::new(now) };
    }

    /// When the present trouble began; `None`: the last ping was answered.
    pub fn trouble(&self) -> Option<Mono> {
        self.unanswered_since
    }

    /// How soon to ping again, if that should be sooner than in calm. Who is sure asks less often, and often
    /// enough to notice at once that the server is back: a ballot must not rest on an old refusal.
    pub fn again(&self, policy: &Policy, now: Mono) -> Option<Millis> {
        self.trouble()?;
        Some(match self.judge(policy, now).0 {
            Answer::Down => policy.doubt_interval_ms.max(SURE),
            Answer::Up | Answer::Unknown => policy.doubt_interval_ms,
        })
    }

    /// When the last answered ping began.
    pub fn answered(&self) -> Option<Mono> {
        self.answered
    }

    /// The answer to a ballot, at `now`.
    pub fn judge(&self, policy: &Policy, now: Mono) -> (Answer, Evidence) {
        let span = now.since(self.answered.unwrap_or(self.since));
        let silence = Micros::from(policy.silence_ms);
        if self.refusals >= policy.refusals {
            return (Answer::Down, Evidence::Refused { times: self.refusals, span });
        }
        if self.is_silent(policy, span, now) {
            return (Answer::Down, Evidence::Silent { span });
        }
        let is_quiet = self.unanswered_since.is_none();
        match self.answered {
            Some(answered) if is_quiet && span < silence => {
                (Answer::Up, Evidence::Answered { age: now.since(answered) })
            }
            None if self.stalled.is_some() => (Answer::Unknown, Evidence::Stalled),
            None if is_quiet => (Answer::Unknown, Evidence::NotProbed),
            Some(_) | None => {
                (Answer::Unknown, Evidence::Doubtful { refusals: self.refusals, span })
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ms(millis: u64) -> Mono {
        Mono(millis * 1000)
    }

    fn after(pings: &[(u64, Ping)]) -> PingHistory {
        let mut history = PingHistory::new(ms(0));
        for (began, ping) in pings {
            history.record(ms(*began), *ping);
        }
        history
    }

    fn answer(history: &PingHistory, at: u64) -> Answer {
        history.judge(&Policy::default(), ms(at)).0
    }

    #[test]
    fn refusals_below_the_threshold_are_doubt_and_at_it_are_down() {
        let two = [(0, Ping::Answered), (100, Ping::Refused), (120, Ping::Refused)];
        assert_eq!(answer(&after(&two), 130), Answer::Unknown);
        let mut three = two.to_vec();
        three.push((140, Ping::Refused));
        let down = after(&three).judge(&Policy::default(), ms(150));
        let span = Micros(150_000);
        assert_eq!(down, (Answer::Down, Evidence::Refused { times: 3, span }));
    }

    #[test]
    fn who_is_sure_asks_less_often_but_within_a_tenth_of_a_second_however_long_calm_pauses_are() {
        let policy = Policy { ping_interval_ms: Millis(10_000), ..Policy::default() };
        let mut pings = vec![(0, Ping::Answered)];
        assert_eq!(after(&pings).again(&policy, ms(10)), None);
        pings.extend([(100, Ping::Refused), (120, Ping::Refused)]);
        assert_eq!(after(&pings).again(&policy, ms(130)), Some(Millis(20)));
        pings.push((140, Ping::Refused));
        assert_eq!(after(&pings).again(&policy, ms(150)), Some(Millis(100)));
    }

    #[test]
    fn an_answer_between_refusals_starts_the_count_again() {
        let pings =
            [(0, Ping::Refused), (20, Ping::Refused), (40, Ping::Answered), (60, Ping::Refused)];
        assert_eq!(answer(&after(&pings), 70), Answer::Unknown);
    }

    #[test]
    fn silence_is_doubt_until_the_threshold() {
        let pings = [(0, Ping::Answered), (100, Ping::Silent), (600, Ping::Silent)];
        assert_eq!(answer(&after(&pings), 1999), Answer::Unknown);
        assert_eq!(answer(&after(&pings), 2000), Answer::Down);
    }

    fn adaptive() -> Policy {
        Policy { adaptive_silence: true, ..Policy::default() }
    }

    /// Ten pings are answered, the slowest in this time. The ping at 1,000 ms is not.
    fn silent_after(slowest: u64) -> PingHistory {
        let mut history = PingHistory::new(ms(0));
        for began in (0..10).map(|number| number * 100) {
            history.record(ms(began), Ping::Answered);
            history.time(ms(began), ms(began + if began == 0 { slowest } else { 1 }));
        }
        history.record(ms(1000), Ping::Silent);
        history
    }

    fn down_at(history: &PingHistory, policy: &Policy) -> Option<u64> {
        (1000..4000).find(|at| history.judge(policy, ms(*at)).0 == Answer::Down)
    }

    #[test]
    fn adaptive_deadline_grows_with_the_slowest_ping_up_to_silence_ms() {
        assert_eq!(down_at(&silent_after(1), &adaptive()), Some(1700));
        assert_eq!(down_at(&silent_after(400), &adaptive()), Some(2200));
        assert_eq!(down_at(&silent_after(900), &adaptive()), Some(2900));
        assert_eq!(down_at(&silent_after(1), &Policy::default()), Some(2900));
    }

    #[test]
    fn silence_ms_applies_until_enough_pings_were_timed_and_again_after_a_stall() {
        let new = after(&[(900, Ping::Answered), (1000, Ping::Silent)]);
        assert_eq!(down_at(&new, &adaptive()), Some(2900));
        let mut stalled = silent_after(1);
        stalled.stall(ms(1100));
        stalled.record(ms(1101), Ping::Silent);
        assert_eq!(down_at(&stalled, &adaptive()), Some(3100));
    }

    #[test]
    fn one_hanging_connection_is_no_silence_while_a_newer_one_is_answered() {
        let mut history = silent_after(1);
        history.record(ms(1350), Ping::Answered);
        history.record(ms(1000), Ping::Silent);
        assert_eq!(down_at(&history, &adaptive()), Some(3350));
    }

    #[test]
    fn stretched_pause_before_a_ping_is_no_silence() {
        let history = after(&[(500, Ping::Answered), (1000, Ping::Silent)]);
        assert_eq!(down_at(&history, &Policy::default()), Some(2900));
    }

    #[test]
    fn an_old_answer_that_arrives_late_is_not_younger_than_it_is() {
        let pings = [(100, Ping::Answered), (200, Ping::Silent), (50, Ping::Answered)];
        assert_eq!(after(&pings).trouble(), Some(ms(200)));
    }

    #[test]
    fn a_stall_voids_what_was_seen_and_what_was_under_way() {
        let mut history = after(&[(0, Ping::Answered), (10, Ping::Refused), (20, Ping::Refused)]);
        history.stall(ms(500));
        history.record(ms(30), Ping::Refused);
        history.record(ms(490), Ping::Silent);
        assert_eq!(history.judge(&Policy::default(), ms(3000)).1, Evidence::Stalled);
        history.record(ms(510), Ping::Answered);
        assert_eq!(answer(&history, 520), Answer::Up);
    }

    #[test]
    fn a_server_that_never_answered_is_down_only_by_its_own_evidence() {
        assert_eq!(answer(&after(&[]), 10_000), Answer::Unknown);
        assert_eq!(answer(&after(&[(0, Ping::Silent)]), 10_000), Answer::Down);
        assert_eq!(answer(&after(&[(0, Ping::Void)]), 10_000), Answer::Unknown);
    }
}
