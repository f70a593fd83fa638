//! Enables the former primary's scheduled events on the new one.
//! **Source:** MySQL manual, "Replication of Invoked Features".

use std::collections::BTreeSet;

use conclave_core::model::{Duties, Event, Mono};

use super::{MysqlSession, dialect::audit, fault::Fault, wire::Wire};

impl MysqlSession {
    /// It uses a connection of its own: each statement waits for acknowledgements, and a session that waits for
    /// them cannot be ended, so it must not hold the cluster's lock.
    pub(super) async fn enable_events(
        &mut self,
        duties: &Duties,
        deadline: Mono,
    ) -> Result<(), Fault> {
        let mut wire = Wire::open(self.wire.target(), deadline).await?;
        let sets = wire.run(audit::ASK_EVENTS, deadline).await?;
        let listed = audit::events(sets.first().map_or(&[], Vec::as_slice))
            .map_err(|odd| Fault::Odd(odd.0))?;
        let is_on = sets
            .iter()
            .skip(1)
            .flatten()
            .any(|row| super::reply::Named(row).flag("scheduler").is_ok_and(|it| it));
        // The former primary had these events enabled, and did not run them.
        if !duties.runs_scheduler && is_on {
            wire.run(audit::STOP_SCHEDULER, deadline).await?;
        }
        // A restored server has events enabled that the former primary has run to their end.
        if duties.runs_scheduler
            && !is_on
            && !duties.events.is_empty()
            && duties.omitted_events.is_none()
        {
            for event in
                listed.iter().filter(|it| it.is_enabled && !duties.events.contains(&it.event))
            {
                wire.run(&event.set_context(), deadline).await?;
                wire.run(&event.set_aside(), deadline).await?;
            }
        }
        // One event that cannot be enabled does not keep the others from running.
        let mut outcome = Ok(());
        for event in listed.iter().filter(|it| !it.is_enabled && duties.events.contains(&it.event))
        {
            wire.run(&event.set_context(), deadline).await?;
            outcome = outcome.and(wire.run(&event.enable(), deadline).await.map(drop));
        }
        if duties.runs_scheduler {
            outcome = outcome.and(wire.run(audit::START_SCHEDULER, deadline).await.map(drop));
        }
        wire.close(deadline).await;
        outcome
    }
}

pub(super) async fn enabled(mut wire: Wire, deadline: Mono) -> Option<BTreeSet<Event>> {
    let sets = wire.run(audit::ASK_EVENTS, deadline).await.ok()?;
    wire.close(deadline).await;
    Some(
        audit::events(sets.first()?)
            .ok()?
            .into_iter()
            .filter(|it| it.is_enabled)
            .map(|it| it.event)
            .collect(),
    )
}
