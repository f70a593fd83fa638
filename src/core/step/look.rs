//! Probes the server of a step, and the other servers that its goal depends on.

use std::collections::BTreeMap;

use super::{
    goal,
    join::{both, together},
};
use crate::{
    decide::StepOrder,
    model::{Micros, Mono, ServerFacts, ServerName, StepKind},
    ports::{Clock, Mysql, PortError, Ports, Session},
};

/// Shortest timeout for a probe.
pub(super) const LOOK: Micros = Micros(1_000_000);

/// An action may follow another action without a new probe only while the last probe is younger than this.
pub(super) const YOUNG: Micros = Micros(500_000);

/// The probes of a step's server and of its witnesses, the other servers that its goal depends on.
pub(super) type Looks = Result<(ServerFacts, BTreeMap<ServerName, ServerFacts>), PortError>;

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
    // Clients are waiting, and a second probe under the same lock would show the same state. The ackers are not locked,
    // so they are probed again. So is a server that is already writable: it may have restarted, and the step would send
    // no statement that reveals this.
    let is_opening = matches!(order.record.goal, StepKind::OpenForWrites { .. });
    if let Some((since, mut facts)) = session.known().filter(|_| is_opening && !order.is_scripted)
        && now.since(since) < YOUNG
        && !facts.is_writable()
    {
        facts.join(&order.logs);
        return Some((since, Ok((facts, witnesses(ports, order, deadline).await))));
    }
    Some((now, looks(ports, order, session, (deadline.max(now.plus(LOOK)), deadline)).await))
}

/// Probes the server and the witnesses, in parallel where the order does not matter. While clients wait for a server to
/// become writable, its ackers are probed again only if it was slow to answer: they must be acknowledging now.
pub(super) async fn looks<P: Ports>(
    ports: &P,
    order: &StepOrder,
    session: &mut <P::Mysql as Mysql>::Session,
    (look_by, deadline): (Mono, Mono),
) -> Looks {
    if goal::are_witnesses_later(&order.record.goal) {
        let mut facts = session.look(look_by).await?;
        facts.join(&order.logs);
        return Ok((facts, witnesses(ports, order, deadline).await));
    }
    let began = ports.clock().now();
    let (facts, seen) = both(session.look(look_by), witnesses(ports, order, deadline)).await;
    let mut facts = facts?;
    facts.join(&order.logs);
    let is_opening = matches!(order.record.goal, StepKind::OpenForWrites { .. });
    if is_opening && ports.clock().now().since(began) >= YOUNG {
        return Ok((facts, witnesses(ports, order, deadline).await));
    }
    Ok((facts, seen))
}

/// Probes all witnesses in parallel. A witness that does not answer counts as not connected, and must not delay the
/// others.
pub(super) async fn witnesses<P: Ports>(
    ports: &P,
    order: &StepOrder,
    deadline: Mono,
) -> BTreeMap<ServerName, ServerFacts> {
    let soon = match order.record.goal {
        // The step cannot act without the donor's answer.
        StepKind::CatchUp { .. } => deadline,
        _ => ports.clock().now().plus(Micros(500_000)).min(deadline),
    };
    let names = goal::witnesses(order).into_iter();
    let known = names.filter_map(|name| Some((order.others.get(&name)?, name)));
    let is_opening = matches!(order.record.goal, StepKind::OpenForWrites { .. });
    let looks = known.map(|(place, name)| async move {
        let looked = match is_opening {
            true => ports.mysql().glimpse(place, soon).await,
            false => ports.mysql().look(place, soon).await,
        };
        let mut facts = looked.ok()?;
        facts.join(&order.logs);
        Some((name, facts))
    });
    together(looks.collect()).await.into_iter().flatten().collect()
}
