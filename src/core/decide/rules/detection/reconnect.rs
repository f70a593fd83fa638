//! The end of a network outage can make a failover possible before the votes show that the primary is running.

use crate::{
    decide::{case::Case, view::FRESH},
    model::{Mono, Route, ServerName},
};

/// Whether this manager has regained a server, or the primary's host, within the last [`FRESH`]. The votes may then
/// rest on pings that were sent during the outage. An outage that ended before the current suspicion began does not
/// count. Only an outage of at least [`FRESH`] is recorded, so one unstable route cannot delay a failover for ever.
pub(crate) fn outdates_votes(case: Case<'_>, primary: &ServerName) -> bool {
    let Case { view, seen, .. } = case;
    // The first answered ping ends this manager's suspicion, while the votes of the outage still count.
    let span = seen.doubt.map_or(FRESH, |suspected_for| suspected_for.min(FRESH));
    let is_recent = |at: &Mono| view.now.since(*at) < span;
    let counts = |route: &Route| match route {
        Route::Server(_) | Route::Witness(_) => true,
        Route::Host(server) => server == primary,
        Route::Power(_) => false,
    };
    seen.regained.iter().any(|(route, at)| counts(route) && is_recent(at))
}
