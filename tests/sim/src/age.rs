//! Quiet spans of hours, weeks or a year, which cost no more than a moment.
//!
//! The executor's time does not move, so no timer fires and no connection breaks. The world's clock
//! ([`World::clock`]) moves, and with it the managers' clocks and the servers' uptimes. Each manager sees one stall.

use conclave_core::model::Micros as Span;

use crate::{clock::Micros, run::Run, world::World};

/// A second.
pub const SECOND: Micros = 1_000_000;
/// A minute.
pub const MINUTE: Micros = 60 * SECOND;
/// An hour.
pub const HOUR: Micros = 60 * MINUTE;
/// A week.
pub const WEEK: Micros = 7 * 24 * HOUR;
/// A year.
pub const YEAR: Micros = 365 * 24 * HOUR;

/// [`Run::age`] waits this long for a quiet moment.
const PATIENCE_MS: u64 = 15_000;

/// The managers have new probes and votes this long after their stall.
const RECOVERY_MS: u64 = 3_000;

impl World {
    /// The time since the world began, with all quiet spans.
    pub fn clock(&self) -> Micros {
        self.sim.now() + self.quiet
    }

    /// Whether nothing is under way that a quiet span would cut in two. A lasting fault may be present.
    pub fn is_quiet(&self) -> bool {
        let (Some(leader), Some(state)) = (self.working_leader(), self.state()) else {
            return false;
        };
        let (manager, primary) = (&self.managers[&leader], self.primary());
        // A leader without a grant of its own counts the lease from the start of its term, which does not move.
        let granted = manager.observer.seen(&self.cluster).map(|seen| &seen.granted);
        let granted = granted.and_then(|it| it.get(&self.names[primary]));
        let is_renewed = granted.is_some_and(|at| manager.view.now.since(*at).0 < SECOND);
        let is_idle = |it: &crate::manager::Manager| {
            !it.is_alive || it.observer.seen(&self.cluster).is_none_or(|it| it.running.is_empty())
        };
        state.attempt.is_none()
            && self.managers.values().all(is_idle)
            && (is_renewed || self.guards.is_empty())
    }

    /// Lets a span pass in which nothing happens.
    ///
    /// # Panics
    /// If the world is not [quiet](World::is_quiet).
    pub fn age(&mut self, span: Micros) {
        assert!(self.is_quiet(), "only a quiet world can age");
        self.note(|_| format!("QUIET for {} s", span / SECOND));
        self.quiet += span;
        for server in self.servers.iter_mut().chain(self.away.values_mut()) {
            server.age += span;
        }
        for manager in self.managers.values_mut() {
            manager.ahead += span;
            // The guards have renewed their leases all the time.
            let seen = manager.observer.seen_mut(&self.cluster);
            let granted = seen.into_iter().flat_map(|seen| seen.granted.values_mut());
            granted.for_each(|at| *at = at.plus(Span(span)));
        }
    }
}

impl Run {
    /// Waits for a quiet moment, lets the span pass, and gives the managers a few seconds after their stall. Returns whether
    /// such a moment came.
    pub fn age(&mut self, span: Micros) -> bool {
        let is_quiet = self.comes(PATIENCE_MS, World::is_quiet);
        if is_quiet {
            self.world(|world| world.age(span));
            self.pass(RECOVERY_MS);
        }
        is_quiet
    }
}
