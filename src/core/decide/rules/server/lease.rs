//! When the managers may rely on a server's guard (docs/internals/fence-proofs.md); what that does is in
//! [`crate::guard`].

use crate::{
    decide::{
        case::Case,
        view::{ClusterView, Move},
    },
    model::{Guard, Micros, Mono, ServerName},
    state::{ClusterState, Command},
};

/// How long it will take until the lease of a server has surely run out; `None`: nothing is proved by that,
/// as it has no guard or one without a watchdog.
///
/// It counts from the latest moment in which this group can have granted one: when this leader did, or when it
/// began to lead, as a former one cannot have been confirmed by a majority since.
pub fn left(case: Case<'_>, server: &ServerName) -> Option<Micros> {
    let Case { view, seen, .. } = case;
    // In `quorum` mode a guard keeps its lease until the point of no return, and the stopped receivers are the proof.
    let guard = case.cluster.members.get(server)?.guard.as_ref();
    let guard = guard.filter(|it| it.is_proof() && !case.cluster.definition.mode.counts_acks())?;
    Some(over_at(view.leads_since, seen, server, guard).since(view.now))
}

/// It takes no writes, whoever hears it: what cut it off from the managers has had its guard close it.
pub fn is_over(case: Case<'_>, server: &ServerName) -> bool {
    left(case, server) == Some(Micros(0))
}

/// A server has a guard, and that has asked this leader for no lease for so long that it must have closed it.
/// For people: what the group relies on is [`is_over`].
pub fn is_missed(case: Case<'_>, server: &ServerName) -> bool {
    let Case { view, seen, .. } = case;
    let guard = case.cluster.members.get(server).and_then(|member| member.guard.as_ref());
    // It may have asked a former leader until this one began.
    let asked = seen.granted.get(server).copied().unwrap_or_default().max(seen.progress_at);
    view.term.is_some() && guard.is_some_and(|it| asked.plus(it.lease.is_over()) <= view.now)
}

fn over_at(leads_since: Mono, seen: &ClusterView, server: &ServerName, guard: &Guard) -> Mono {
    let granted = seen.granted.get(server).copied().unwrap_or_default();
    granted.max(leads_since).plus(guard.lease.is_over())
}

/// When the lease of the primary's guard ends; `None`: it has no guard.
fn end_of_primary_lease(
    cluster: &ClusterState,
    seen: &ClusterView,
    leads_since: Mono,
) -> Option<Mono> {
    let primary = cluster.primary()?;
    let guard = cluster.members.get(primary)?.guard.as_ref()?;
    Some(over_at(leads_since, seen, primary, guard))
}

/// Whether the primary's lease has run out, so that its next probe may make the leader [`withdraw`] the guard.
pub fn has_run_out(
    cluster: &ClusterState,
    seen: &ClusterView,
    leads_since: Mono,
    now: Mono,
) -> bool {
    end_of_primary_lease(cluster, seen, leads_since).is_some_and(|end| end <= now)
}

/// A primary that takes writes although its lease has run out is guarded by nobody, whatever is on record.
pub fn withdraw(case: Case<'_>) -> Option<Move> {
    let Case { cluster, seen, .. } = case;
    let primary = cluster.primary()?;
    let over = end_of_primary_lease(cluster, seen, case.view.leads_since)?;
    let is_open = case.facts(primary).is_some_and(|facts| facts.is_writable());
    let looked = seen.observations.get(primary)?.at;
    (is_open && looked > over).then(|| Move::Propose {
        command: Box::new(Command::Guard {
            cluster: cluster.definition.name.clone(),
            server: primary.clone(),
            guard: None,
            stopped: None,
        }),
    })
}
