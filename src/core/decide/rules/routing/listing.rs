//! Decides which primary and which readers the publishers should hold, and when they may be written.

use super::vip_placement;
use crate::{
    decide::{
        rules::server::{
            fitness::{self, Purpose},
            member,
        },
        view::ClusterView,
    },
    model::{
        Applier, Destination, Listed, Listing, PublishOrder, ServerDefinition, Stage, StepKind,
        StepRecord, Term, Token,
    },
    state::ClusterState,
};

/// Whether the primary in force may be published. During an attempt it must have been read back as writable.
pub fn is_open_to_clients(cluster: &ClusterState) -> bool {
    let Some(attempt) = &cluster.attempt else { return true };
    match &attempt.stage {
        Stage::Freeze | Stage::Recover { .. } => false,
        Stage::Promote { .. } => {
            cluster.primary_term().is_some_and(|primary_term| primary_term.is_open)
        }
        Stage::Repoint { .. } => true,
        Stage::Undo { .. } => {
            let is_reopening = |step: &StepRecord| {
                matches!(step.goal, StepKind::Reopen { .. }) && step.met().is_none()
            };
            !attempt.steps.iter().any(is_reopening)
        }
    }
}

/// The steps of the present epoch that publish the primary and have not ended. Each is run once.
pub fn pending_steps(cluster: &ClusterState) -> impl Iterator<Item = &StepRecord> {
    let steps = cluster.attempt_of(cluster.epoch).into_iter().flat_map(|attempt| &attempt.steps);
    steps.filter(|step| matches!(step.goal, StepKind::Publish { .. }) && step.outcome().is_none())
}

/// The order for a step that publishes or drains; `None`: it is another step, or its publisher was removed.
pub fn for_step(
    cluster: &ClusterState,
    seen: &ClusterView,
    step: &StepRecord,
    term: Term,
) -> Option<Box<PublishOrder>> {
    let name = step.goal.destination()?;
    let destination = cluster.definition.destinations().find(|it| it.name == name)?;
    let is_draining = matches!(step.goal, StepKind::Drain { .. });
    Some(Box::new(PublishOrder {
        cluster: cluster.definition.name.clone(),
        destination,
        listing: Listing { is_draining, ..listing(cluster, seen, true)? },
        token: Token { epoch: step.id.epoch, term, seq: step.id.seq },
    }))
}

/// The order with which the leader compares a destination now; `None`: the leader must leave it alone.
pub fn for_repair(
    cluster: &ClusterState,
    seen: &ClusterView,
    destination: &Destination,
    (term, is_suspected): (Term, bool),
) -> Option<PublishOrder> {
    let is_left_to_step =
        pending_steps(cluster).any(|step| step.goal.destination() == Some(&destination.name));
    // A manager that has just started would take every replica for dead.
    let servers = &cluster.definition.servers;
    let are_all_probed = servers.iter().all(|server| seen.observations.contains_key(&server.name));
    if !is_open_to_clients(cluster)
        || is_left_to_step
        || !are_all_probed
        || !crate::decide::rules::server::owner::may_repair(cluster, seen)
    {
        return None;
    }
    Some(PublishOrder {
        cluster: cluster.definition.name.clone(),
        destination: destination.clone(),
        listing: listing(cluster, seen, is_suspected || cluster.attempt.is_some())?,
        token: Token { epoch: cluster.epoch, term, seq: cluster.next_seq },
    })
}

/// The order for an alert from a manager that has published nothing. Its token is lower than that of any write, so a
/// receiver that has a listing keeps it.
pub fn for_alert(
    cluster: &ClusterState,
    seen: &ClusterView,
    destination: &Destination,
) -> Option<PublishOrder> {
    Some(PublishOrder {
        cluster: cluster.definition.name.clone(),
        destination: destination.clone(),
        listing: listing(cluster, seen, true)?,
        token: Token { epoch: crate::model::Epoch(0), term: Term(0), seq: 0 },
    })
}

/// Whether a manager without a majority may still name the primary on its record. The others may have promoted any
/// server that it does not see as read-only.
pub fn is_primary_evident(cluster: &ClusterState, seen: &ClusterView) -> bool {
    cluster.attempt.is_none()
        && cluster.definition.servers.iter().all(|server| {
            seen.answer_if_up(&server.name)
                .is_some_and(|facts| facts.is_writable() == cluster.is_primary(&server.name))
        })
}

/// The readers are the healthy replicas, or the primary if there is none. While the primary is down or changing, no
/// replica can receive. A running applier is then enough, so that reads stay on the replicas.
pub(crate) fn listing(
    cluster: &ClusterState,
    seen: &ClusterView,
    is_changing: bool,
) -> Option<Listing> {
    let primary = cluster.definition.server(cluster.primary()?)?;
    let is_changing = is_changing || seen.answer_if_up(&primary.name).is_none();
    let is_reader = |server: &&ServerDefinition| {
        let name = &server.name;
        let Some((look, facts)) = seen.observations.get(name).zip(seen.answer_if_up(name)) else {
            return false;
        };
        let applies = facts.replica.as_ref().is_some_and(|link| link.applier == Applier::On);
        // A probe from before the end of an attempt shows the receiver that the attempt had stopped.
        let is_excused = is_changing || look.at < seen.progress_at;
        let is_fit = vip_placement::is_replicating(facts)
            && vip_placement::are_relays_replicating(cluster, seen, name)
            || is_excused
                && applies
                && !vip_placement::lags(facts)
                && !crate::decide::rules::server::chain::relays_in_use(cluster, seen, name)
                    .into_iter()
                    .chain([name])
                    .any(|it| vip_placement::is_stale(seen, it));
        is_fit
            && !cluster.is_primary(name)
            && fitness::known(cluster, seen, name).allows(Purpose::Reader)
            && member::is_itself(cluster, name, facts)
    };
    let mut readers: Vec<Listed> =
        cluster.definition.servers.iter().filter(is_reader).map(Listed::from).collect();
    if readers.is_empty() {
        readers.push(primary.into());
    }
    Some(Listing { primary: primary.into(), readers, is_draining: false })
}
