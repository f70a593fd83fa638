//! The rule by which a guard and a proxy stop serving a `quorum` cluster's primary without the managers.
//!
//! A failover stops so many ackers that the old primary can commit nothing. A primary that has its ackers has therefore
//! not been replaced, and one that lacks them loses no write if its clients leave.

use crate::model::{Micros, Mono};

/// An election, or a restart of the managers, ends within this time.
const NO_MAJORITY: Micros = Micros(10_000_000);

/// A restarted receiver connects within this time.
const NO_ACKER: Micros = Micros(5_000_000);

/// The ackers of a primary at one moment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Ackers {
    /// At most this many can acknowledge a commit.
    pub live: u32,
    /// A commit waits for this many.
    pub needed: u32,
}

/// How long the managers and the ackers have been missing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Isolation {
    confirmed_at: Mono,
    /// The first and the last of an unbroken series of counts that found too few ackers.
    too_few: Option<(Mono, Mono)>,
}

impl Isolation {
    /// Begins anew: a majority of the managers has confirmed the server's role, or the process has started.
    pub fn since(confirmed_at: Mono) -> Self {
        Self { confirmed_at, too_few: None }
    }

    /// Notes a count of the ackers. `None` is no evidence, and ends the series.
    pub fn count(&mut self, now: Mono, ackers: Option<Ackers>) {
        let first = self.too_few.map_or(now, |(first, _)| first);
        self.too_few = ackers.filter(|it| it.live < it.needed).map(|_| (first, now));
    }

    /// Whether the primary may have been replaced, so that it must answer no client. Only a count moves the time on, so a
    /// pause of the process proves nothing.
    pub fn is_isolated(&self) -> bool {
        self.too_few.is_some_and(|(first, last)| {
            last.since(first) >= NO_ACKER && last.since(self.confirmed_at) >= NO_MAJORITY
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The first second in which the primary counts as isolated, if it needs two acknowledgements.
    fn isolated_at(live: impl Fn(u64) -> Option<u32>) -> Option<u64> {
        let mut isolation = Isolation::since(Mono(0));
        (1..100).find(|second| {
            let ackers = live(*second).map(|live| Ackers { live, needed: 2 });
            isolation.count(Mono(second * 1_000_000), ackers);
            isolation.is_isolated()
        })
    }

    #[test]
    fn primary_is_isolated_only_after_both_the_managers_and_the_ackers_were_missing_for_a_while() {
        assert_eq!(isolated_at(|_| Some(2)), None);
        assert_eq!(isolated_at(|_| None), None);
        assert_eq!(isolated_at(|_| Some(1)), Some(10), "one witness is on the primary's host");
        assert_eq!(isolated_at(|second| Some(if second < 50 { 3 } else { 0 })), Some(55));
        assert_eq!(isolated_at(|second| Some(if second % 5 == 0 { 2 } else { 0 })), None);
    }
}
