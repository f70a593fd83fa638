//! Tells a weakness of a forecast from a gap that the next probes close. Only status asks; the gate does not.

use crate::{
    decide::{case::Case, rules::server::check},
    model::{Micros, Receiver, Refusal, ServerName},
};

/// After a change, the managers need two probes and one vote to confirm the ackers. A longer gap is a weakness.
const SETTLING: Micros = Micros(10_000_000);

/// Whether there are refusals, and the next probes or votes would end all of them.
pub(crate) fn are_refusals(case: Case<'_>, refusals: &[Refusal]) -> bool {
    let Case { view, cluster, seen } = case;
    let is_recent = |at| view.now.since(at) < SETTLING;
    let has_changed = is_recent(view.leads_since)
        || is_recent(seen.progress_at)
        || seen.ended.values().copied().any(is_recent);
    let is_back = |name: &ServerName| seen.contacts.get(name).is_some_and(|it| is_recent(it.since));
    let acknowledges = |name: &ServerName| {
        case.facts(name).is_some_and(|facts| {
            facts.replica.as_ref().is_some_and(|it| it.receiver == Receiver::On)
                && facts.semi_sync.as_ref().is_some_and(|it| it.replica_active)
        })
    };
    let lacks_vote =
        seen.tally.as_ref().is_none_or(|it| it.epoch != cluster.epoch || it.ballots.is_empty());
    let is_awaited = |refusal: &Refusal| match refusal {
        Refusal::NoCoverage { reached, restarted, ackers, acks } => {
            let confirmable = restarted
                .iter()
                .filter(|it| acknowledges(it) && (has_changed || is_back(it)))
                .count();
            confirmable > 0 && reached.len() + confirmable + *acks as usize > *ackers
        }
        Refusal::NoMajority { needed, voters, .. } => has_changed && lacks_vote && needed < voters,
        // The leader sees the primary wait for its ackers, and an older vote of another manager does not.
        Refusal::Requirement { server, .. } => {
            has_changed
                && cluster.is_primary(server)
                && seen.unarmed.is_none()
                && seen.tally.as_ref().is_some_and(|it| it.is_unarmed())
        }
        _ => false,
    };
    !refusals.is_empty() && refusals.iter().all(is_awaited)
}

/// Whether there are risks, and each is only a premise whose first audit has not ended.
pub(crate) fn are_risks(case: Case<'_>) -> bool {
    let risks = check::risks(case);
    !risks.is_empty() && risks.iter().all(|it| it.is_awaited)
}
