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

/// Shortest time for a look.
pub(super) const LOOK: Micros = Micros(1_000_000);

/// What an act rests on that follows another one without a look is younger than this.
pub(super) const YOUNG: Micros = Micros(500_000);

/// What was seen of a step's server and of its witnesses.
pub(super) type Looks = Result<(ServerFacts, BTreeMap<ServerName, ServerFacts>), PortError>;

/// The first look, and when it began: clients may wait, so it is taken while the step's beginning is
/// agreed on, under the lock as all others.
pub(super) async fn glance<P: Ports>(
    ports: &P,
    order: &StepOrder,
    session: Option<&mut <P::Mysql as Mysql>::Session>,
) -> Option<(Mono, Looks)> {
    let session = session.filter(|_| goal::may_be_seen_early(&order.record.goal))?;
    let now = ports.clock().now();
    let deadline = now.plus(order.deadline);
    // Clients wait, and under the same lock another look at it would tell the same. Its ackers are held by
    // none: they are looked at again. One that is open already may have been restarted meanwhile, and
    // without an act nothing would tell.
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

/// Looks at the server and at the witnesses, side by side where it does not matter who is seen first.
/// Where clients wait for the opening of a server, its ackers are seen again only if it took long to
/// answer: they must acknowledge now.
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

/// Looks at all of them at once. One that does not answer counts as not connected; it must not hold
/// up the rest.
pub(super) async fn witnesses<P: Ports>(
    ports: &P,
    order: &StepOrder,
    deadline: Mono,
) -> BTreeMap<ServerName, ServerFacts> {
    let soon = match order.record.goal {
        // Nothing can be done without its word.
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
