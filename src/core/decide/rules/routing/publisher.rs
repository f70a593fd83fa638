//! Runs the steps that publish a new primary, and lists the problems of publishers.
//!
//! No stage of an attempt waits for these steps. Like the mail, they may end after their attempt. Each is run once, and
//! the leader's continuous comparison takes over from a failed one.

use super::listing;
use crate::{
    decide::{case::Case, rules::failover::order, view::Move},
    model::{Destination, Micros, Problem, PublisherFault, PublisherStatus, StepKind, Term},
    state::ClusterState,
};

/// A repaired drift is shown this long, so that monitoring sees it.
const DRIFT_SHOWN: Micros = Micros(60_000_000);

/// The orders for the steps that publish the primary now.
pub fn next(case: Case<'_>, term: Term) -> Vec<Move> {
    let Case { cluster, .. } = case;
    if cluster.definition.policy.publishers.is_empty() || !listing::is_open_to_clients(cluster) {
        return Vec::new();
    }
    let due = |step| order::due(case, step, term, Micros(0));
    listing::pending_steps(cluster).filter_map(due).collect()
}

/// At most one problem for each destination.
pub fn problems(case: Case<'_>) -> Vec<Problem> {
    let Case { view, cluster, seen } = case;
    let problem = |destination: Destination| {
        let status = seen.publishers.get(&destination.name)?;
        let (fault, why) = match (&status.error, &status.last_drift) {
            (Some(error), _) => (error.fault, error.why.clone()),
            (None, Some((at, difference))) if view.now.since(*at) < DRIFT_SHOWN => {
                (PublisherFault::Drift, format!("{difference}; the managers have repaired it"))
            }
            (None, _) => return None,
        };
        let is_behind = status.error.is_some() && is_behind(cluster, &destination.name, status);
        Some(Problem::Publisher { publisher: destination.name, fault, why, is_behind })
    };
    cluster.definition.destinations().filter_map(problem).collect()
}

/// Whether the primary has changed, and the destination has not confirmed the new one.
fn is_behind(cluster: &ClusterState, name: &str, status: &PublisherStatus) -> bool {
    let Some(primary_term) = cluster.primary_term() else { return false };
    let shown = status.shown.as_ref().map(|(_, listing)| &listing.primary.name);
    let steps =
        cluster.attempt_of(primary_term.epoch).into_iter().flat_map(|attempt| &attempt.steps);
    let mut own = steps.filter(|step| step.goal.destination() == Some(name));
    let published = own.find(|step| matches!(step.goal, StepKind::Publish { .. }));
    shown != Some(&primary_term.primary)
        && published.map_or(shown.is_some(), |step| step.met().is_none())
}
