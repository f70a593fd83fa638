//! The schedule of the pings of a primary.

use super::{Load, Pause, Rank, Until, durations::*};
use crate::{
    decide::rules::detection::suspect::FRESH_EVERY,
    model::{Micros, Millis, Mono, PingType, Policy},
};

/// Beside a standing connection, new connections are made this many times less often. A TLS login costs the server as
/// much as many pings, and a suspicion ends the pause.
const BESIDE_STANDING: u64 = 5;

/// The connection that a loop of pings uses.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Line {
    /// One that stays open.
    Standing,
    /// A new one for each ping.
    New,
}

/// One loop of pings.
#[derive(Clone, Debug)]
pub struct Pings {
    line: Line,
    reconnected_at: Mono,
    fastest: Option<Micros>,
}

impl Pings {
    /// A loop that has not pinged yet.
    pub fn new(line: Line) -> Self {
        Self { line, reconnected_at: Mono::default(), fastest: None }
    }

    /// Whether this loop's pings measure the primary's silence.
    pub fn is_main(&self, policy: &Policy) -> bool {
        (self.line == Line::New) == (policy.ping == PingType::Connect)
    }

    /// The time after which a ping counts as slow.
    pub fn slow_after(&self, policy: &Policy) -> Micros {
        self.fastest.map_or(policy.connect_deadline_ms.into(), |it| SLOW_PING.plus(it).plus(it))
    }

    /// Notes the duration of an answered ping that was not slow.
    pub fn answered(&mut self, took: Micros) {
        self.fastest = Some(self.fastest.map_or(took, |it| it.min(took)));
    }

    /// Whether the pause after the ping that `began` then ends when the server closes the connection.
    pub fn watches_connection(&self, began: Mono) -> bool {
        self.line == Line::Standing && began.since(self.reconnected_at) >= BETWEEN_RECONNECTS
    }

    /// The pause after a ping; `None`: the next one follows at once. `again` is [`crate::observe::Pinged::again`].
    /// `is_lost`: the ping found its open connection closed.
    pub fn next(
        &mut self,
        policy: &Policy,
        (began, is_lost): (Mono, bool),
        again: Option<Millis>,
        load: Load,
    ) -> Option<Pause> {
        if again.is_some() && is_lost && self.watches_connection(began) {
            self.reconnected_at = began;
            return None;
        }
        let between_new = Millis(policy.ping_interval_ms.0 * FRESH_EVERY);
        if let Some(soon) = again {
            let most = if self.is_main(policy) { CROWDED_PING } else { between_new };
            return Some(Pause::urgent(load.crowded(soon, most), Until::End));
        }
        let (span, rank) = match self.line {
            Line::Standing => {
                // A vote is up only while the last answer is younger than silence_ms.
                let most = STRETCHED_PING.0.min(policy.silence_ms.0 / 4);
                let most = Millis(most * if load.is_making_room { 2 } else { 1 });
                (load.stretched(policy.ping_interval_ms, most), Rank::Needed)
            }
            Line::New if self.is_main(policy) => (between_new, Rank::Needed),
            Line::New => {
                let least = Millis(between_new.0 * BESIDE_STANDING).min(STRETCHED_NEW_CONNECTION);
                (load.stretched_far(between_new, STRETCHED_NEW_CONNECTION).max(least), Rank::Spare)
            }
        };
        Some(Pause::routine(span, rank, Until::Alarm))
    }
}

/// The pause between two reports of a suspicion to the leader.
pub fn between_reports(load: Load) -> Millis {
    load.crowded(REPORT, CROWDED_REPORT).min(CROWDED_REPORT)
}

/// The pause before the next watcher of mysqld's exit. The last one began after `pause`, and has `lasted` so long.
pub fn after_exit_watcher(pause: Millis, lasted: Micros) -> Millis {
    match lasted >= Micros::from(EXIT_WATCHER_IN_VAIN) {
        true => EXIT_WATCHER,
        false => Millis(pause.0 * 2).min(EXIT_WATCHER_IN_VAIN),
    }
}
