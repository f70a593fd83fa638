//! Former primaries and quarantined servers on their way back into the cluster.

use super::replica::{Wanted, follow_or_quarantine};
use crate::{
    decide::{
        case::Case,
        rules::{classify, crash, fitness, identity, member, rejoin, rewind},
    },
    model::{
        Actor, Discard, Findings, GtidSet, Saved, ServerFacts, ServerName, StepKind, StepRecord,
    },
    state::{ClusterState, Standing},
};

/// The next step for a former primary that is read-only: drop its VIPs, then make it a replica if it has no errant
/// transactions.
pub(super) fn former(
    case: Case<'_>,
    primary: &ServerName,
    (server, facts): (&ServerName, &ServerFacts),
    vips_dropped: bool,
) -> Option<Wanted> {
    let Case { cluster, .. } = case;
    let has_ssh = cluster.definition.server(server).is_some_and(|s| s.ssh.is_some());
    // One try only. A VIP that cannot be dropped does not keep the server out.
    let was_tried = cluster
        .chores
        .get(server)
        .is_some_and(|chore| matches!(chore.goal, StepKind::Follow { .. }) || chore.has_failed());
    if !vips_dropped && has_ssh && !cluster.vips().is_empty() && !was_tried {
        return Some(Wanted::Step(StepKind::DropVips { vips: cluster.vips() }));
    }
    case.facts(primary).filter(|facts| {
        facts.is_writable() || rejoin::may_await_ackers(cluster) && !member::has_lost(case, facts)
    })?;
    let wanted = follow_or_quarantine(case, primary, (server, facts))?;
    let is_wanted = cluster.members.get(server).is_some_and(|member| member.rejoin.is_some());
    let is_automatic =
        cluster.definition.policy.rejoin && !rejoin::may_hold_replaced_rows(case, server);
    match (&wanted, is_automatic || is_wanted) {
        (Wanted::Quarantine(_), _) | (Wanted::Step(_) | Wanted::Tolerate(_), true) => Some(wanted),
        (Wanted::Step(_) | Wanted::Tolerate(_), false) => None,
    }
}

/// Starts a server that an operator wants to rejoin and that does not answer. Either a fence keeps it down, or it shut
/// down during a rebuild and was not restarted.
pub(super) fn start(case: Case<'_>, server: &ServerName) -> Option<Wanted> {
    let Case { cluster, .. } = case;
    let defined = cluster.definition.server(server)?;
    let member = cluster.members.get(server)?;
    let wish = member.rejoin.as_ref()?;
    let chore = cluster.chores.get(server);
    let is_down = match chore.map(|chore| &chore.goal) {
        Some(StepKind::Rebuild { .. }) => chore.is_some_and(StepRecord::has_failed),
        Some(StepKind::StartServer) => true,
        Some(_) | None => member.standing != Standing::Member && !wish.is_started,
    };
    // Without a service, only a mysqld that a fence has killed can be started.
    let was_killed =
        wish.actor == Actor::Group && wish.discard == Discard::Nothing && defined.ssh.is_some();
    if !is_down || !was_killed && !rejoin::can_start(defined) {
        return None;
    }
    match rewind::next(case, server) {
        Some(_) if matches!(case.seen.logins.get(server), Some(Err(_))) => None,
        goal => Some(Wanted::Step(goal.unwrap_or(StepKind::StartServer))),
    }
}

/// The next step for a quarantined server. It rejoins if it has no errant transactions any more: it was rebuilt, or the
/// primary has them now. Otherwise its errant transactions are examined, and then saved to files.
pub(super) fn quarantined(
    case: Case<'_>,
    server: &ServerName,
    (known, findings, saved): (&GtidSet, Option<&Findings>, Option<&Saved>),
    may: Wanted,
) -> Option<Wanted> {
    let Case { cluster, .. } = case;
    let suspicion = classify::by_all_records(case, server, known);
    let has_ssh = cluster.definition.server(server).is_some_and(|s| s.ssh.is_some());
    // Without GTIDs the errant transactions cannot be identified. They stay in the server's own binlog.
    let findings = findings.filter(|_| !known.is_of_places());
    match (may, findings) {
        // A rebuilt server must first drop the replication channel that it copied from its donor.
        (Wanted::Step(_), Some(_)) if is_being_rebuilt(cluster, server) => None,
        (wanted @ (Wanted::Step(_) | Wanted::Tolerate(_)), _) => Some(wanted),
        (Wanted::Quarantine(errant), _) if !errant.is_subset(known) => {
            Some(Wanted::Quarantine(errant))
        }
        (Wanted::Quarantine(_), Some(found)) if saved.is_none() && has_ssh => {
            let (extra, files) = (known.clone(), found.files.clone());
            Some(Wanted::Step(StepKind::SaveExtra { extra, files }))
        }
        // The server is examined again once another server has a proof for its transactions.
        (Wanted::Quarantine(_), Some(found))
            if suspicion.proved.is_subset(&found.proved) || is_being_rebuilt(cluster, server) =>
        {
            None
        }
        (Wanted::Quarantine(_), None) if known.is_of_places() => None,
        (Wanted::Quarantine(_), _) => {
            Some(Wanted::Step(StepKind::Examine { extra: known.clone(), suspicion }))
        }
    }
}

/// The step that rebuilds a server, once its errant transactions are saved and an operator has agreed to discard them.
pub(super) fn rebuild(case: Case<'_>, server: &ServerName) -> Option<StepKind> {
    let wish = case.cluster.members.get(server)?.rejoin.as_ref()?;
    if !rejoin::holders(case, server, &wish.extra).is_empty() {
        return None;
    }
    let donor = rejoin::donor(case, server)?;
    let copy = || StepKind::Rebuild { donor, extra: wish.extra.clone() };
    Some(identity::before_copy(case, server, &wish.extra).unwrap_or_else(copy))
}

/// The rebuild of a server that an operator wants back, and that lacks transactions of its own. Replication never returns
/// those.
pub(super) fn second_clone(
    case: Case<'_>,
    server: &ServerName,
    facts: &ServerFacts,
) -> Option<Wanted> {
    let member = case.cluster.members.get(server)?;
    let wish = member.rejoin.as_ref()?;
    let is_under_way = member.way_back.is_copying
        || case
            .cluster
            .chores
            .get(server)
            .is_some_and(|it| matches!(it.goal, StepKind::Rebuild { .. }));
    // The managers do not replace data that an operator may have restored.
    let needs_copy = match wish.actor == Actor::Group && wish.extra.is_empty() {
        true => {
            rejoin::has_missed_binlogs(case, facts)
                || fitness::of(case, server).is_half_copied()
                || crash::needs_copy(case, server, facts)
        }
        false => rejoin::needs_copy(case, (server, facts), wish.discard),
    };
    let is_due = wish.discard != Discard::Nothing && (is_under_way || needs_copy);
    is_due.then(|| rebuild(case, server).map(Wanted::Step))?
}

fn is_being_rebuilt(cluster: &ClusterState, server: &ServerName) -> bool {
    cluster.members.get(server).is_some_and(|member| member.rejoin.is_some())
}
