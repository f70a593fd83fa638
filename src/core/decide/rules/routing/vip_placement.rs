//! Decides where the cluster's addresses belong: the writer address on the primary, and each reader address
//! on a healthy replica. Also plans the steps of an attempt that write to publishers.

use crate::{
    decide::{
        case::Case,
        rules::{
            failover::postponement,
            server::{
                chain,
                fitness::{self, Purpose},
                member,
            },
        },
        view::ClusterView,
    },
    model::{Applier, Attempt, Destination, Micros, Receiver, ServerFacts, ServerName, StepKind},
    state::{ClusterState, Planned},
};

/// A replica that lags by more than this gets no reader address.
const READER_LAG_SECONDS: u64 = 30;

/// Reader addresses stay in place for this long after the primary is suspected. The replicas of a dead primary are polled
/// one after the other, so for a moment one of them looks healthier than the rest.
const READER_PATIENCE: Micros = Micros(1_000_000);

/// The step that moves a reader address to or from this server. Each address belongs on a healthy replica, or on the
/// primary if there is none. An address stays on its server while that server qualifies.
pub(crate) fn reader_goal(case: Case<'_>, server: &ServerName) -> Option<StepKind> {
    let Case { cluster, .. } = case;
    cluster.definition.server(server)?.ssh.as_ref()?;
    if case.seen.doubt.is_some_and(|age| age < READER_PATIENCE) {
        return None;
    }
    let homes = reader_homes(case);
    let uuid = member::known_uuid(cluster, server)?;
    for (number, vip) in cluster.definition.readers.iter().enumerate() {
        let home = homes.get(number % homes.len().max(1));
        match case.seen.vips.get(&vip.address) {
            Some(Ok(at)) if at == uuid && !homes.contains(&server) && !homes.is_empty() => {
                return Some(StepKind::DropVips { vips: vec![vip.clone()] });
            }
            Some(Err(_)) if home == Some(&server) => {
                return Some(StepKind::TakeVip { vip: vip.clone() });
            }
            Some(Ok(_) | Err(_)) | None => {}
        }
    }
    None
}

/// Servers that readers may be sent to, in the definition's order.
pub fn reader_homes<'a>(case: Case<'a>) -> Vec<&'a ServerName> {
    let Case { cluster, .. } = case;
    let names = || cluster.definition.servers.iter().map(|server| &server.name);
    let is_member = |name: &&ServerName| fitness::of(case, name).allows(Purpose::Reader);
    let replicates = |name: &&ServerName| {
        case.facts(name).is_some_and(is_replicating)
            && are_relays_replicating(cluster, case.seen, name)
    };
    let primary = cluster.primary();
    let replicas = names().filter(|name| Some(*name) != primary);
    let healthy: Vec<_> = replicas.filter(is_member).filter(replicates).collect();
    if !healthy.is_empty() {
        return healthy;
    }
    let is_open = |name: &&ServerName| case.facts(name).is_some_and(ServerFacts::is_writable);
    names().filter(|name| Some(*name) == primary).filter(is_open).collect()
}

/// A replica reports no lag while its relay has stopped, so every relay above it must replicate too.
pub(crate) fn are_relays_replicating(
    cluster: &ClusterState,
    seen: &ClusterView,
    server: &ServerName,
) -> bool {
    let relays = chain::relays_in_use(cluster, seen, server);
    relays.into_iter().all(|relay| {
        seen.answer_if_up(relay).is_some_and(is_replicating)
            && !fitness::known(cluster, seen, relay).is_half_copied()
    })
}

/// Whether both replication threads run, and the lag is known and small enough for readers.
pub(crate) fn is_replicating(facts: &ServerFacts) -> bool {
    let runs = facts.replica.as_ref().is_some_and(|replica| {
        replica.receiver == Receiver::On
            && replica.applier == Applier::On
            && replica.lag_seconds.is_some()
    });
    runs && !lags(facts)
}

/// Whether a primary has taken writes for too long since the replica last replicated. A stopped receiver shows no lag.
pub(crate) fn is_stale(seen: &ClusterView, server: &ServerName) -> bool {
    seen.stale_since
        .get(server)
        .zip(seen.seen_writable)
        .is_some_and(|(since, written)| written.since(*since).0 / 1_000_000 > READER_LAG_SECONDS)
}

/// Whether the replica is known to lag too much for readers.
pub(crate) fn lags(facts: &ServerFacts) -> bool {
    let lag = facts.replica.as_ref().and_then(|replica| replica.lag_seconds);
    lag.is_some_and(|lag| lag > READER_LAG_SECONDS)
}

/// The steps that lead clients to the candidate: through the writer address, and through each publisher.
pub(crate) fn promotion_steps(
    cluster: &ClusterState,
    candidate: &ServerName,
    stepped_down: Option<&ServerName>,
) -> Vec<Planned> {
    let mut steps = writer_steps(cluster, candidate, stepped_down);
    steps.extend(cluster.definition.destinations().map(|it| publish(candidate, it.name)));
    steps
}

/// The steps that drain the primary in each proxy before a switchover blocks writes. A proxy that is known to fail is
/// left out, because the clients of the other proxies would wait for it.
pub(crate) fn drain_steps(
    cluster: &ClusterState,
    seen: &ClusterView,
    primary: &ServerName,
) -> Vec<Planned> {
    let is_drained = |it: &Destination| {
        let fails = seen.publishers.get(&it.name).is_some_and(|status| status.error.is_some());
        it.publisher.kind.drain_time().is_some() && !fails
    };
    let drain = |it: Destination| Planned {
        target: primary.clone(),
        goal: StepKind::Drain { destination: it.name },
    };
    cluster.definition.destinations().filter(is_drained).map(drain).collect()
}

/// The steps that put the primary back into the proxies of an undone switchover.
pub(crate) fn undo_steps(attempt: &Attempt) -> impl Iterator<Item = Planned> {
    attempt.steps.iter().filter_map(|step| {
        let StepKind::Drain { destination } = &step.goal else { return None };
        Some(publish(&step.target, destination.clone()))
    })
}

fn publish(primary: &ServerName, destination: String) -> Planned {
    Planned { target: primary.clone(), goal: StepKind::Publish { destination } }
}

/// The steps that move the writer address to the candidate. `stepped_down` is the old primary of a switchover:
/// no fence has taken the address from it, so it drops the address itself.
fn writer_steps(
    cluster: &ClusterState,
    candidate: &ServerName,
    stepped_down: Option<&ServerName>,
) -> Vec<Planned> {
    let Some(vip) = cluster.definition.writer.clone().filter(|_| can_hold(cluster, candidate))
    else {
        return Vec::new();
    };
    // A candidate may take the address before it is writable, and may have been replaced since.
    let primaries = cluster.primary_terms.iter().map(|primary_term| &primary_term.primary);
    let replaced = primaries.filter(|name| cluster.was_replaced(name));
    let holders =
        stepped_down.into_iter().chain(replaced).chain(postponement::left_unfenced(cluster));
    let holders = holders.filter(|name| can_hold(cluster, name));
    let drop = StepKind::DropVips { vips: vec![vip.clone()] };
    let drops = holders.map(|name| Planned { target: name.clone(), goal: drop.clone() });
    let take = Planned { target: candidate.clone(), goal: StepKind::TakeVip { vip } };
    [take].into_iter().chain(drops).collect()
}

/// The step that brings the writer address back to a writable primary.
pub(crate) fn writer_goal(case: Case<'_>, facts: &ServerFacts) -> Option<StepKind> {
    let Case { cluster, seen, .. } = case;
    let primary = cluster.primary()?;
    // A suspected primary may be dying. The failover then moves the address.
    let vip = cluster
        .definition
        .writer
        .as_ref()
        .filter(|_| !crate::decide::rules::detection::verdict::is_in_doubt(case))?;
    let holder = seen.vips.get(&vip.address)?;
    let is_elsewhere = holder.as_deref().ok() != member::known_uuid(cluster, primary);
    let is_due = is_elsewhere && facts.is_writable() && can_hold(cluster, primary);
    is_due.then(|| StepKind::TakeVip { vip: vip.clone() })
}

/// Whether the former host of a VIP that moves now may have vanished without closing its connections. After a crash of mysqld
/// and in a switchover, that host closes them.
pub fn may_leave_clients_hanging(cluster: &ClusterState, seen: &ClusterView) -> bool {
    match &cluster.attempt {
        Some(Attempt { opening, .. }) => {
            opening.cause.switchover().is_none()
                && !postponement::is_refusing_a_majority(&opening.tally)
        }
        None => seen.observations.values().any(|it| it.seen.is_err()),
    }
}

/// The managers move an address over SSH.
fn can_hold(cluster: &ClusterState, server: &ServerName) -> bool {
    cluster.definition.server(server).is_some_and(|server| server.ssh.is_some())
}
