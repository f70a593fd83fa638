//! The longest of the durations that were measured recently. Adaptive deadlines are derived from it.

use crate::model::{Micros, Mono};

/// A measurement counts for at least one window, and for at most two while further ones arrive.
const WINDOW: Micros = Micros(30_000_000);

/// The longest recent duration.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Peak {
    began: Mono,
    present: Micros,
    previous: Micros,
}

impl Peak {
    /// Takes a duration that was measured at `now`.
    pub fn record(&mut self, span: Micros, now: Mono) {
        if now.since(self.began) >= WINDOW {
            *self = Self { began: now, present: Micros(0), previous: self.present };
        }
        self.present = self.present.max(span);
    }

    /// Zero before the first measurement.
    pub fn longest(&self) -> Micros {
        self.present.max(self.previous)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_duration_counts_until_the_window_after_its_own_has_ended() {
        let mut peak = Peak::default();
        let mut after = |span, second: u64| {
            peak.record(Micros(span), Mono(second * 1_000_000));
            peak.longest().0
        };
        assert_eq!([after(5, 100), after(900, 129), after(5, 130)], [5, 900, 900]);
        assert_eq!([after(7, 159), after(5, 160)], [900, 7]);
    }
}
