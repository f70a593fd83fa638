//! Replaces a restarted primary that may lack rows, if the gate refuses a failover.
//!
//! That primary runs, so a switchover gets every transaction from its binlog. It also becomes an acker of its successor.

use super::{gate, prospect, switchover};
use crate::{
    decide::{
        case::Case,
        rules::server::{crash, member},
        view::OperatorRequest,
    },
    model::{Actor, Refusal, ServerFacts},
};

/// A primary that no server can replace takes writes again after this uptime.
const PATIENCE_S: u64 = 15;

/// The switchover that the managers ask for themselves.
pub fn request(case: Case<'_>) -> Option<OperatorRequest> {
    let Case { cluster, seen, .. } = case;
    let is_due = crash::may_hand_over(case)
        && cluster.definition.policy.automatic
        && cluster.pause.is_none()
        && cluster.attempt.is_none()
        && seen.request.is_none()
        && is_failover_refused(case);
    is_due.then(|| OperatorRequest::switchover(Actor::Group, None))
}

fn is_failover_refused(case: Case<'_>) -> bool {
    gate::without_keys(case).iter().any(|it| !it.is_passing())
        || prospect::too_early(case).is_some()
}

/// Whether a primary in doubt has waited in vain, because neither a failover nor a switchover can promote a replica.
pub(crate) fn is_hopeless(case: Case<'_>, primary: &ServerFacts) -> bool {
    let lasts = |it: &Refusal| {
        !it.is_passing()
            && !matches!(
                it,
                Refusal::LastFailoverInterval { .. }
                    | Refusal::NotAutomatic
                    | Refusal::NotSurveyed { .. }
            )
    };
    let request = OperatorRequest::switchover(Actor::Group, None);
    primary.uptime_seconds >= PATIENCE_S
        && !member::has_lost(case, primary)
        && gate::without_keys(case).iter().any(lasts)
        && request
            .switchover
            .iter()
            .any(|plan| switchover::refusals(case, &request, plan).iter().any(lasts))
}
