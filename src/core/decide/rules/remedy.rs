//! Chooses the mildest action that works in a cluster's present state. The texts keep their placeholders `CLUSTER` and `SERVER`.

use super::{ackers, crash, errant, gate, heal, upkeep, verdict};
use crate::{
    decide::{case::Case, view::View},
    model::{ClusterName, Discard, Family, Problem, Refusal, ServerName},
    state::{Member, Standing},
};

/// An action for a refusal.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Remedy {
    /// The refusal ends when this drained server returns to service.
    Undrain(ServerName),
    /// The refusal's own remedy.
    Usual,
    /// Its own remedy, and then its [last resort](Refusal::last_resort).
    OrLastResort,
}

impl Remedy {
    /// The sentences for the operator. `usual` is the refusal's own remedy.
    pub fn text(&self, refusal: &Refusal, usual: &str) -> String {
        match (self, refusal.last_resort()) {
            (Self::Undrain(server), _) => {
                format!(
                    "When {server} may return to service, run `conclave undrain CLUSTER {server}`."
                )
            }
            (Self::OrLastResort, Some(last)) => format!("{usual} {last}"),
            (Self::Usual | Self::OrLastResort, _) => usual.into(),
        }
    }
}

/// The action for a refusal.
pub fn of_refusal(view: &View, name: &ClusterName, refusal: &Refusal) -> Remedy {
    let Some(case) = Case::of(view, name) else { return Remedy::Usual };
    match helpful_undrain(case, refusal) {
        Some(server) => Remedy::Undrain(server.clone()),
        None if is_primary_down(case) => Remedy::OrLastResort,
        None => Remedy::Usual,
    }
}

/// Whether the managers would accept an operator's word that the primary is dead.
fn is_primary_down(case: Case<'_>) -> bool {
    let Case { cluster, seen, .. } = case;
    let Some(primary) = cluster.primary() else {
        let links = || cluster.members.keys().filter_map(|it| case.facts(it)?.replica.as_ref());
        return cluster.definition.servers.iter().any(|server| {
            seen.observations.get(&server.name).is_some_and(|it| it.seen.is_err())
                && links().any(|it| it.follows(server))
        });
    };
    let tally = seen.tally.as_ref().filter(|it| it.primary == *primary);
    let votes = tally.map(|it| verdict::count(it, cluster.epoch, &cluster.definition.policy));
    seen.observations.get(primary).is_some_and(|it| it.seen.is_err())
        && votes.is_none_or(|it| it.up == 0 && it.heard_by.is_empty())
}

/// A drained server without which the refusal would not apply. An undrain that also vouches for rows is not offered.
fn helpful_undrain<'a>(case: Case<'a>, refusal: &Refusal) -> Option<&'a ServerName> {
    let is_of_servers =
        matches!(refusal, Refusal::TooFewAckers { .. } | Refusal::NoCandidate { .. });
    let drained = case.cluster.members.iter().filter(|(name, it)| {
        is_of_servers
            && it.left_out.is_some()
            && it.missing_rows().all(|it| !it.ends_with_drain())
            && case.facts(name).is_some_and(|it| it.read_only)
            && (case.cluster.running_routine().is_none() || is_primary_down(case))
    });
    let drained: Vec<&ServerName> = drained.map(|(name, _)| name).collect();
    let helps = |servers: &[&ServerName]| {
        let mut cluster = case.cluster.clone();
        let returning = cluster.members.iter_mut().filter(|(name, _)| servers.contains(name));
        returning.for_each(|(_, it)| (it.left_out, it.aside) = (None, None));
        let left = gate::feasible(Case { cluster: &cluster, ..case }, gate::Fault::Present, None);
        left.iter().all(|it| it.code() != refusal.code())
    };
    let alone = drained.iter().find(|it| helps(&[it]));
    alone.or_else(|| drained.first().filter(|_| helps(&drained))).copied()
}

/// The text in place of a problem's own remedy, while the managers do that work or would refuse it.
pub fn of_problem(view: &View, name: &ClusterName, problem: &Problem) -> Option<&'static str> {
    let case = Case::of(view, name)?;
    let Case { cluster, .. } = case;
    if cluster.definition.policy.watch_only && matches!(problem, Problem::MovedByHand { .. }) {
        return Some(
            "If SERVER is the right primary, run `conclave cluster remove CLUSTER`, and apply the cluster file again. Otherwise \
             make SERVER read-only.",
        );
    }
    if matches!(problem, Problem::PrimaryRestarted { .. }) && crash::is_to_be_replaced(case) {
        return Some(
            "SERVER may lack rows, so the managers keep it read-only and promote a replica. If they cannot, they make SERVER \
             writable. If neither happens within a minute, run `conclave failover CLUSTER --ignore-last-failover`.",
        );
    }
    let server = problem.server()?;
    let member = cluster.members.get(server).filter(|it| it.left_out.is_none())?;
    if matches!(problem, Problem::RowsMayBeLost { .. }) {
        return of_doubt(case, server, member);
    }
    let task = cluster.chores.get(server);
    let is_stuck = task.is_some_and(|it| heal::is_failing(case, it))
        || heal::obstacle(case, server).is_some()
        || !super::owner::may_repair(cluster, case.seen);
    let primary = cluster.primary().and_then(|it| case.facts(it)).filter(|_| !is_stuck)?;
    match problem {
        Problem::Errant { .. } if member.standing == Standing::Member => {
            let own = errant::of(primary, case.facts(server)?);
            (own.is_subset(&errant::inert(case, server))
                && errant::injection(case, primary).is_some())
            .then_some("They change no data, and the managers resolve them. No command is needed.")
        }
        Problem::Former { .. }
        | Problem::Rewindable { .. }
        | Problem::Errant { .. }
        | Problem::Unreplicated { .. }
        | Problem::CannotFollow { .. } => {
            let goes_on = cluster.definition.policy.heal
                || cluster.definition.policy.rejoin
                    && matches!(member.standing, Standing::Former { .. });
            let is_at_work = member.rejoin.is_some()
                && !super::rejoin::awaits_consent(case, server)
                && (task.is_some() || case.facts(server).is_some())
                || goes_on
                    && (cluster.attempt.is_some() && case.facts(server).is_some()
                        || upkeep::needs_repair(case, server))
                || goes_on && task.is_some_and(|it| !it.has_failed())
                || cluster.pause.is_none() && heal::is_due(case, server);
            is_at_work.then_some(match case.seen.logins.get(server) {
                Some(Err(_)) => {
                    "The managers take SERVER back when its host answers. No command is needed."
                }
                Some(Ok(())) | None => "The managers are taking SERVER back. No command is needed.",
            })
        }
        Problem::ReplicaBroken { .. } => {
            let facts = case.facts(server).filter(|it| it.family() == Family::Mysql)?;
            let link = facts.replica.as_ref().filter(|it| it.auto_position)?;
            (link.applier.is_cut_short() && primary.purged.is_subset(&facts.executed)).then_some(
                "If a crash has damaged the relay log, run `STOP REPLICA; RESET REPLICA; START REPLICA` on SERVER. It then \
                 fetches those transactions again.",
            )
        }
        Problem::UnloggedImport { .. } | Problem::RowsDiffer { doubted: None, .. } => {
            let is_needed =
                case.facts(server)?.replica_is_running() && ackers::is_indispensable(case, server);
            is_needed.then_some(
                "The primary's commits need the acknowledgements of SERVER, so no copy can replace its data now. Status names \
                 the command once another replica acknowledges.",
            )
        }
        _ => None,
    }
}

/// The text for a server that a crash may have cost rows. `None`: the problem's own remedy.
fn of_doubt(case: Case<'_>, server: &ServerName, member: &Member) -> Option<&'static str> {
    let Case { cluster, .. } = case;
    let is_copied = member.rejoin.as_ref().is_some_and(|it| it.discard != Discard::Nothing);
    if is_copied && heal::obstacle(case, server).is_none() {
        Some("The managers are replacing its data with a copy. No command is needed.")
    } else if cluster.running_pass().is_some() {
        Some("A pass of conclave verify is comparing its rows. Equal rows end this doubt.")
    } else if cluster.is_primary(server) {
        Some(
            "Run `conclave verify CLUSTER`. If the rows differ, switch over to a server that has not crashed. If you have checked \
             the rows yourself, run `conclave server accept CLUSTER SERVER`.",
        )
    } else {
        None
    }
}
