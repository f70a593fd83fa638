//! Former primaries and quarantined servers on their way back into the cluster.

use super::replica::{Wanted, follow_or_quarantine};
use crate::{
    decide::{
        case::Case,
        rules::{classify, member, rejoin},
    },
    model::{Findings, GtidSet, Saved, ServerFacts, ServerName, StepKind, StepRecord},
    state::{ClusterState, Standing},
};

/// A former primary, read-only by now: its addresses gone, then a replica if it is clean.
pub(super) fn former(
    case: Case<'_>,
    primary: &ServerName,
    (server, facts): (&ServerName, &ServerFacts),
    vips_dropped: bool,
) -> Option<Wanted> {
    let Case { cluster, .. } = case;
    let has_ssh = cluster.definition.server(server).is_some_and(|s| s.ssh.is_some());
    // Tried once; what cannot be dropped does not keep the server out.
    let was_tried = cluster
        .chores
        .get(server)
        .is_some_and(|chore| matches!(chore.goal, StepKind::Follow { .. }) || chore.has_failed());
    if !vips_dropped && has_ssh && !cluster.vips().is_empty() && !was_tried {
        return Some(Wanted::Step(StepKind::DropVips { vips: cluster.vips() }));
    }
    // One that restarted may wait for this very server to acknowledge before it is opened again.
    let is_open = cluster.regime().is_some_and(|regime| regime.is_open);
    case.facts(primary)
        .filter(|facts| facts.is_writable() || is_open && !member::has_lost(case, facts))?;
    let wanted = follow_or_quarantine(case, primary, (server, facts))?;
    let is_wanted = cluster.members.get(server).is_some_and(|member| member.rejoin.is_some());
    match (&wanted, cluster.definition.policy.rejoin || is_wanted) {
        (Wanted::Quarantine(_), _) | (Wanted::Step(_), true) => Some(wanted),
        (Wanted::Step(_), false) => None,
    }
}

/// A server that an operator wants back and that does not answer: a fence holds it, or it stopped itself
/// to be rebuilt and nothing has started it again.
pub(super) fn start(cluster: &ClusterState, server: &ServerName) -> Option<Wanted> {
    let defined = cluster.definition.server(server)?;
    let member = cluster.members.get(server)?;
    let wish = member.rejoin.as_ref()?;
    let chore = cluster.chores.get(server);
    let is_down = match chore.map(|chore| &chore.goal) {
        Some(StepKind::Rebuild { .. }) => chore.is_some_and(StepRecord::has_failed),
        Some(StepKind::StartServer) => true,
        Some(_) | None => matches!(member.standing, Standing::Former { .. }) && !wish.is_started,
    };
    (is_down && rejoin::can_start(defined)).then_some(Wanted::Step(StepKind::StartServer))
}

/// A quarantined server: back in if it is clean by now (rebuilt, or its transactions have found
/// their way into the primary); what it has is judged, then copied to files.
pub(super) fn quarantined(
    cluster: &ClusterState,
    server: &ServerName,
    (known, findings, saved): (&GtidSet, Option<&Findings>, Option<&Saved>),
    may: Wanted,
) -> Option<Wanted> {
    let has_ssh = cluster.definition.server(server).is_some_and(|s| s.ssh.is_some());
    // By places nobody tells which transactions these are: they stay where they are, in its own log.
    let findings = findings.filter(|_| !known.is_of_places());
    match (may, findings) {
        // Rebuilt, its donor's source has to be forgotten first.
        (Wanted::Step(_), Some(_)) if is_being_rebuilt(cluster, server) => None,
        (Wanted::Step(goal), _) => Some(Wanted::Step(goal)),
        (Wanted::Quarantine(errant), _) if !errant.is_subset(known) => {
            Some(Wanted::Quarantine(errant))
        }
        (Wanted::Quarantine(_), Some(found)) if saved.is_none() && has_ssh => {
            let (extra, files) = (known.clone(), found.files.clone());
            Some(Wanted::Step(StepKind::SaveExtra { extra, files }))
        }
        (Wanted::Quarantine(_), Some(_)) => None,
        (Wanted::Quarantine(_), None) if known.is_of_places() => None,
        (Wanted::Quarantine(_), None) => {
            let suspicion = classify::by_record(cluster, server, known);
            Some(Wanted::Step(StepKind::Examine { extra: known.clone(), suspicion }))
        }
    }
}

/// An operator has agreed to what is discarded, and it is saved.
pub(super) fn rebuild(case: Case<'_>, server: &ServerName) -> Option<StepKind> {
    let wish = case.cluster.members.get(server)?.rejoin.as_ref()?;
    if !rejoin::holders(case, server, &wish.extra).is_empty() {
        return None;
    }
    let donor = rejoin::donor(case, server)?;
    Some(StepKind::Rebuild { donor, extra: wish.extra.clone() })
}

fn is_being_rebuilt(cluster: &ClusterState, server: &ServerName) -> bool {
    cluster.members.get(server).is_some_and(|member| member.rejoin.is_some())
}
