//! Former primaries and quarantined servers on their way back into the cluster.

use super::replica::follow_or_quarantine;
use crate::{
    decide::{
        case::Case,
        rules::{
            repair::{classify, heal, rejoin, rewind},
            server::{
                copy, crash, fitness, identity, member,
                next::{Awaited, Cause, Next},
                saving::{self, Saving},
                start,
            },
        },
    },
    model::{
        Actor, Discard, Findings, GtidSet, Saved, ServerFacts, ServerName, StepKind, StepRecord,
        advice::Goal, process::Life,
    },
    state::{ClusterState, Member, Standing},
};

/// The next step for a former primary that is read-only: drop its VIPs, then make it a replica if it has no errant
/// transactions.
pub(super) fn former(
    case: Case<'_>,
    primary: &ServerName,
    (server, facts): (&ServerName, &ServerFacts),
    vips_dropped: bool,
) -> Next {
    let Case { cluster, .. } = case;
    let has_ssh = cluster.definition.server(server).is_some_and(|s| s.ssh.is_some());
    // One try only. A VIP that cannot be dropped does not keep the server out.
    let was_tried = cluster.repairs.get(server).is_some_and(|repair| {
        matches!(repair.goal, StepKind::Follow { .. }) || repair.has_failed()
    });
    if !vips_dropped && has_ssh && !cluster.vips().is_empty() && !was_tried {
        return Next::Run(StepKind::DropVips { vips: cluster.vips() });
    }
    let can_be_followed = case.facts(primary).is_some_and(|facts| {
        facts.is_writable() || rejoin::may_await_ackers(cluster) && !member::has_lost(case, facts)
    });
    if !can_be_followed {
        return Next::Wait(Awaited::Primary, Goal::Check);
    }
    let is_wanted = is_being_rebuilt(cluster, server)
        || cluster.definition.policy.rejoin && !rejoin::may_hold_replaced_rows(case, server);
    match follow_or_quarantine(case, primary, (server, facts)) {
        Next::Run(_) | Next::Tolerate(_) if !is_wanted => Next::NeedsOperator(Cause::NoRequest),
        // MariaDB fetches the transactions that it has lost, and nothing shows their loss afterwards.
        Next::Run(_) if identity::has_lost_tail(case, server) && facts.can_fetch_its_own() => {
            identity::renewal(case, server)
                .map_or(Next::NeedsOperator(Cause::CopyRefused), Next::Run)
        }
        next => next,
    }
}

/// A server that does not answer. After a request to rejoin, the managers start it: either a fence keeps it down, or it shut down
/// during a rebuild.
pub(super) fn down(case: Case<'_>, (server, member): (&ServerName, &Member)) -> Next {
    let Case { cluster, seen, .. } = case;
    let Some((request, defined)) = member.rejoin.as_ref().zip(cluster.definition.server(server))
    else {
        return match member.standing {
            _ if member.left_out.is_some() => Next::NeedsOperator(Cause::Drained),
            Standing::Former { .. } => match heal::start(case, server) {
                // A request in time saves a copy.
                Next::NeedsOperator(Cause::NoRequest)
                    if rewind::applies(case, server).is_none() =>
                {
                    start::by_host(case, server, Cause::NoRequest)
                }
                next => next,
            },
            _ if seen.observations.get(server).is_none_or(|it| it.seen.is_ok()) => {
                Next::Wait(Awaited::Probe, Goal::Check)
            }
            Standing::Member | Standing::Quarantined { .. } => {
                start::by_host(case, server, Cause::Down)
            }
        };
    };
    let is_host_silent = matches!(seen.logins.get(server), Some(Err(_)));
    let repair = cluster.repairs.get(server);
    // Only the managers can start a server in the middle of a swap. A new leader or a failover may have ended that step.
    if copy::may_be_swapped(case, server)
        && !repair.is_some_and(|it| seen.running.contains_key(&it.id))
    {
        return Next::Run(StepKind::StartServer);
    }
    match repair.map(|repair| &repair.goal) {
        Some(StepKind::Rebuild { .. }) if !repair.is_some_and(StepRecord::has_failed) => {
            return Next::Wait(Awaited::Step, Goal::Copy);
        }
        Some(StepKind::Rebuild { .. } | StepKind::StartServer) => {}
        _ if member.standing != Standing::Member && !request.is_started => {}
        _ if matches!(member.standing, Standing::Former { .. })
            && !is_host_silent
            && defined.ssh.is_some() =>
        {
            return match start::is_to_be_repeated(case, server) {
                true => Next::Run(StepKind::StartServer),
                false
                    if start::life(case, server, seen.ended.values().max())
                        == Some(Life::Ended) =>
                {
                    Next::NeedsOperator(Cause::Down)
                }
                false => Next::Wait(Awaited::Start, Goal::Rejoin),
            };
        }
        _ => return start::by_host(case, server, Cause::Down),
    }
    // Without a service, only a mysqld that a fence has killed can be started.
    let was_killed = request.actor == Actor::Group
        && request.discard == Discard::Nothing
        && defined.ssh.is_some();
    if !was_killed && !member::can_start(defined) {
        return start::by_host(case, server, Cause::Down);
    }
    match rewind::next(case, server) {
        Some(_) if is_host_silent => Next::Wait(Awaited::Host, Goal::Start),
        None if request.actor == Actor::Group && rewind::awaits_other_server(case, server) => {
            Next::Wait(Awaited::OtherServer, Goal::Start)
        }
        goal => Next::Run(goal.unwrap_or(StepKind::StartServer)),
    }
}

/// The next step for a quarantined server. It rejoins if it has no errant transactions any more: it was rebuilt, or the
/// primary has them now. Otherwise its errant transactions are examined, and then saved to files.
pub(super) fn quarantined(
    case: Case<'_>,
    server: &ServerName,
    (known, findings, saved): (&GtidSet, Option<&Findings>, Option<&Saved>),
    rejoining: Next,
) -> Next {
    let Case { cluster, .. } = case;
    let suspicion = classify::by_all_records(case, server, known);
    let saving = saving::of(case, server, known, saved);
    // Without GTIDs the errant transactions cannot be identified. They stay in the server's own binlog.
    let findings = findings.filter(|_| !known.is_of_places());
    match (rejoining, findings) {
        // A rebuilt server must first drop the replication channel that it copied from its donor.
        (Next::Run(_), Some(_)) if is_being_rebuilt(cluster, server) => rebuild(case, server),
        (Next::Quarantine(errant), _) if !errant.is_subset(known) => Next::Quarantine(errant),
        (Next::Quarantine(_), Some(found)) if saving == Saving::Due => {
            Next::Run(StepKind::SaveExtra { extra: known.clone(), files: found.files.clone() })
        }
        (Next::Quarantine(_), Some(_)) if saving == Saving::Unaudited => {
            Next::Wait(Awaited::Probe, Goal::Examine)
        }
        // The server is examined again once another server has a proof for its transactions.
        (Next::Quarantine(_), Some(found))
            if suspicion.proved.is_subset(&found.proved) || is_being_rebuilt(cluster, server) =>
        {
            rebuild(case, server)
        }
        (Next::Quarantine(_), None) if known.is_of_places() => rebuild(case, server),
        (Next::Quarantine(_), _) => {
            Next::Run(StepKind::Examine { extra: known.clone(), suspicion })
        }
        (next, _) => next,
    }
}

/// The step that rebuilds a server, once its errant transactions are saved and an operator has agreed to discard them.
fn rebuild(case: Case<'_>, server: &ServerName) -> Next {
    let Some(Member { rejoin: Some(request), standing, .. }) = case.cluster.members.get(server)
    else {
        return Next::NeedsOperator(Cause::NoRequest);
    };
    // The manager that has the saved copy may have been lost since the request.
    if let Standing::Quarantined { errant, findings: Some(found), saved: Some(saved) } = standing {
        match saving::of(case, server, errant, Some(saved)) {
            Saving::Done => {}
            Saving::Due => {
                let (extra, files) = (errant.clone(), found.files.clone());
                return Next::Run(StepKind::SaveExtra { extra, files });
            }
            Saving::Unaudited => return Next::Wait(Awaited::Probe, Goal::Examine),
            Saving::Impossible(_) => return Next::NeedsOperator(Cause::CopyRefused),
        }
    }
    if !identity::against_rejoin(case, server, &request.extra).is_empty() {
        return Next::NeedsOperator(Cause::CopyRefused);
    }
    let Some(donor) = rejoin::donor(case, server) else {
        return Next::NeedsOperator(Cause::CopyRefused);
    };
    let copy = || StepKind::Rebuild { donor, extra: request.extra.clone() };
    Next::Run(identity::before_copy(case, server, &request.extra).unwrap_or_else(copy))
}

/// The rebuild of a server that an operator wants back, and that lacks transactions of its own. Replication never returns
/// those.
pub(super) fn second_clone(
    case: Case<'_>,
    server: &ServerName,
    facts: &ServerFacts,
) -> Option<Next> {
    let member = case.cluster.members.get(server)?;
    let request = member.rejoin.as_ref()?;
    let is_under_way = member.way_back.is_copying
        || case
            .cluster
            .repairs
            .get(server)
            .is_some_and(|it| matches!(it.goal, StepKind::Rebuild { .. }));
    // The managers do not replace data that an operator may have restored.
    let needs_copy = match request.actor == Actor::Group && request.extra.is_empty() {
        true => {
            rejoin::has_missed_binlogs(case, facts)
                || member::is_from_old_backup(case, server, facts)
                || fitness::of(case, server).is_half_copied()
                || crash::needs_copy(case, server, facts)
        }
        false => rejoin::needs_copy(case, (server, facts), request.discard),
    };
    let is_due = request.discard != Discard::Nothing && (is_under_way || needs_copy);
    is_due.then(|| rebuild(case, server))
}

fn is_being_rebuilt(cluster: &ClusterState, server: &ServerName) -> bool {
    cluster.members.get(server).is_some_and(|member| member.rejoin.is_some())
}
