//! Probes the server of a step, and the other servers that its goal depends on.

use std::collections::BTreeMap;

use super::{
    goal,
    join::{both, together},
};
use crate::{
    decide::StepOrder,
    model::{Applier, Micros, Mono, Receiver, ReplicaFacts, ServerFacts, ServerName, StepKind},
    ports::{Clock, Mysql, PortError, Ports, Session},
};

/// Shortest timeout for a probe.
pub(super) const LOOK: Micros = Micros(1_000_000);

/// An action may follow another action without a new probe only while the last probe is younger than this.
pub(super) const YOUNG: Micros = Micros(500_000);

/// An acker that was read back this recently is not probed again before the candidate is made writable.
const JUST_NOW: Micros = Micros(25_000);

/// The probes of the other servers that a step's goal depends on.
pub(super) type Others = BTreeMap<ServerName, ServerFacts>;

/// The probes of a step's server and of its others.
pub(super) type Looks = Result<(ServerFacts, Others), PortError>;

/// The first probe, and the time at which it began. Clients may be waiting, so it runs while the step's beginning is
/// committed. Like every other probe, it runs under the lock.
pub(super) async fn glance<P: Ports>(
    ports: &P,
    order: &StepOrder,
    session: Option<&mut <P::Mysql as Mysql>::Session>,
) -> Option<(Mono, Looks)> {
    let session = session.filter(|_| goal::may_be_seen_early(&order.record.goal))?;
    let now = ports.clock().now();
    let deadline = now.plus(order.deadline);
    // The others are not locked, so they are probed again.
    if let Some((since, mut facts)) = session.known().filter(|_| !order.is_scripted)
        && now.since(since) < YOUNG
        && may_start_from(order, &facts)
    {
        facts.join(&order.logs);
        return Some((since, Ok((facts, others(ports, order, deadline).await))));
    }
    let limits = (deadline.max(now.plus(LOOK)), deadline);
    Some((now, looks(ports, order, session, limits).await))
}

/// Whether a step may start from the previous step's last probe under the same lock. It must still have a statement to
/// send, because only that statement would reveal a restart of the server.
fn may_start_from(order: &StepOrder, facts: &ServerFacts) -> bool {
    let is_frozen = |it: &ReplicaFacts| it.receiver == Receiver::Off && it.applier == Applier::On;
    match order.record.goal {
        StepKind::OpenForWrites { .. } => !facts.is_writable(),
        StepKind::Detach | StepKind::Follow { acker: true, .. } => {
            goal::is_of_promotion(order)
                && !facts.goes_by_place()
                && facts.changes_links()
                && facts.replica.as_ref().is_some_and(is_frozen)
        }
        _ => false,
    }
}

/// Whether clients wait for the step, and its goal needs no fact that a brief probe leaves out.
pub(super) fn is_brief(order: &StepOrder) -> bool {
    let is_awaited = matches!(order.record.goal, StepKind::StopReceiver | StepKind::Apply { .. });
    goal::is_of_promotion(order) || !order.is_repair && is_awaited
}

/// Probes the server and the others, in parallel where the order does not matter. While clients wait for a server to
/// become writable, its ackers are probed again only if it was slow to answer: they must be acknowledging now.
pub(super) async fn looks<P: Ports>(
    ports: &P,
    order: &StepOrder,
    session: &mut <P::Mysql as Mysql>::Session,
    (look_by, deadline): (Mono, Mono),
) -> Looks {
    let own = async {
        match is_brief(order) {
            true => session.glimpse(look_by).await,
            false => session.look(look_by).await,
        }
    };
    if goal::are_witnesses_later(&order.record.goal) {
        let mut facts = own.await?;
        facts.join(&order.logs);
        return Ok((facts, others(ports, order, deadline).await));
    }
    let began = ports.clock().now();
    let (facts, seen) = both(own, others(ports, order, deadline)).await;
    let mut facts = facts?;
    facts.join(&order.logs);
    let is_opening = matches!(order.record.goal, StepKind::OpenForWrites { .. });
    if is_opening && ports.clock().now().since(began) >= YOUNG {
        return Ok((facts, others(ports, order, deadline).await));
    }
    Ok((facts, seen))
}

/// Whether another server's read-back of this age replaces a probe. A receiver rotates its relay log directly after its login,
/// and a probe would wait for that.
pub(super) fn is_new_acker(order: &StepOrder, facts: &ServerFacts, age: Micros) -> bool {
    matches!(order.record.goal, StepKind::OpenForWrites { .. })
        && goal::is_of_promotion(order)
        && !order.is_scripted
        && age < JUST_NOW
        && facts.acknowledges_to((&order.place.server.host, order.place.server.port))
}

/// Probes all others in parallel. A server that does not answer counts as not connected, and must not delay the
/// others.
pub(super) async fn others<P: Ports>(ports: &P, order: &StepOrder, deadline: Mono) -> Others {
    let soon = match order.record.goal {
        // The step cannot act without the donor's answer.
        StepKind::CatchUp { .. } => deadline,
        _ => ports.clock().now().plus(Micros(500_000)).min(deadline),
    };
    let names = goal::witnesses(order).into_iter();
    let known = names.filter_map(|name| Some((order.others.get(&name)?, name)));
    let is_opening = matches!(order.record.goal, StepKind::OpenForWrites { .. });
    let looks = known.map(|(place, name)| async move {
        let known = ports.mysql().read_back(place);
        let known =
            known.filter(|(at, facts)| is_new_acker(order, facts, ports.clock().now().since(*at)));
        let looked = match known {
            Some((_, facts)) => Ok(facts),
            None if is_opening || is_brief(order) => ports.mysql().glimpse(place, soon).await,
            None => ports.mysql().look(place, soon).await,
        };
        let mut facts = looked.ok()?;
        facts.join(&order.logs);
        Some((name, facts))
    });
    together(looks.collect()).await.into_iter().flatten().collect()
}
