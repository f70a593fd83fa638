//! The candidates as they stand before any receiver is stopped.

use super::{candidate, gate, readiness};
use crate::{
    decide::case::Case,
    model::{Refusal, ServerName},
};

pub(super) fn field(case: Case<'_>, wanted: Option<&ServerName>) -> candidate::Field {
    let Case { cluster, .. } = case;
    let mut reached = case.reached();
    reached.retain(|server| !cluster.is_primary(server) || cluster.was_replaced(server));
    let received =
        reached.into_iter().filter_map(|s| Some((s.clone(), case.facts(&s)?.received()))).collect();
    candidate::rank(case, &received, wanted)
}

/// The refusal if the best candidate could not take writes after its promotion.
pub(super) fn not_ready(case: Case<'_>, field: &candidate::Field) -> Option<Refusal> {
    let Case { cluster, .. } = case;
    let server = field.best.clone()?;
    let mut able = case.reached();
    able.retain(|name| !cluster.is_set_apart(name));
    let ackers = gate::ackers_for(cluster, &server, &able, field);
    let hindrances = readiness::of_candidate(case, &server);
    let hindrance = readiness::fatal(hindrances, &ackers, gate::wanted_acks(cluster))?;
    Some(Refusal::NotReady { server, hindrance })
}
