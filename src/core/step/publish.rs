//! Writes a listing to one destination: read, confirm, compare-and-set, read back.
//!
//! The read comes *before* a majority confirms that this manager leads in the order's epoch. If a newer leader wrote
//! before the read, the confirmation fails. If it writes after the read, the compare-and-set fails. A failed
//! compare-and-set is therefore never repeated without a new confirmation.

use std::future::Future;

use super::journal::{End, begin, bounded, end};
use crate::{
    decide::StepOrder,
    model::{
        Comparison, Micros, Mono, PublishError, PublishOrder, PublisherFault, Reading, Stamp,
        StepEvidence, StepOutcome,
    },
    ports::{Clock, Destinations, Ports},
};

/// The pause between two counts of a proxy's connections.
const DRAIN_POLL: Micros = Micros(5_000);

/// Compares a destination with the order and repairs it, outside a step. `confirm` is awaited only before a write. It
/// must return whether a majority confirms, from then on, the term and the epoch of the order's token. `None`: it did
/// not, and nothing was written.
pub async fn repair(
    (destinations, clock): (&impl Destinations, &impl Clock),
    order: &PublishOrder,
    confirm: impl Future<Output = bool>,
) -> Option<Comparison> {
    let calls = Calls { destinations, clock, order, end: None };
    let reading = match calls.read().await {
        Ok(reading) => reading,
        Err(error) => return Some(Comparison { difference: None, error: Some(error) }),
    };
    if is_up_to_date(order, &reading) {
        return Some(Comparison { difference: None, error: None });
    }
    if !confirm.await {
        return None;
    }
    let error = calls.replace(&reading).await.err();
    Some(Comparison { difference: reading.difference(), error })
}

/// Runs a step that publishes the primary or drains it. The commit of the step's beginning is the confirmation.
pub(super) async fn run<P: Ports>(ports: &P, step: &StepOrder, began: Mono) -> End {
    let Some(order) = step.publish.as_deref() else {
        if let Err(error) = begin(ports, step).await {
            return End::NotBegun(error);
        }
        let why = "the publisher is no longer in the cluster configuration".into();
        return end(ports, step, began, StepOutcome::failed(why)).await;
    };
    let drain = order.destination.publisher.kind.drain_time().filter(|_| order.listing.is_draining);
    let destinations = ports.destinations();
    let calls = Calls {
        destinations: &destinations,
        clock: ports.clock(),
        order,
        end: drain.map(|time| began.plus(time)),
    };
    let reading = calls.read().await;
    if let Err(error) = begin(ports, step).await {
        return End::NotBegun(error);
    }
    let outcome = match reading {
        Ok(reading) => calls.reach_goal(&reading).await,
        Err(error) => Err(error),
    };
    end(ports, step, began, outcome.unwrap_or_else(|error| failure(order, &error))).await
}

fn failure(order: &PublishOrder, error: &PublishError) -> StepOutcome {
    let why = bounded(&error.fault.sentence(&order.destination.name, &error.why, false));
    match error.fault {
        PublisherFault::Slow => StepOutcome::Unknown { why },
        PublisherFault::Unreachable
        | PublisherFault::Denied
        | PublisherFault::Failed
        | PublisherFault::Drift
        | PublisherFault::Superseded => StepOutcome::failed(why),
    }
}

/// A new leader writes the epoch record even if the entries are right. That voids the pending writes of older leaders.
fn is_up_to_date(order: &PublishOrder, reading: &Reading) -> bool {
    let is_own = |stamp: &Stamp| {
        stamp.cluster == order.cluster
            && (stamp.token.epoch, stamp.token.term) == (order.token.epoch, order.token.term)
    };
    reading.stamp.as_ref().is_some_and(is_own) && !reading.is_due && reading.difference().is_none()
}

/// The epoch record that replaces the one that was read.
fn next_stamp(order: &PublishOrder, reading: &Reading) -> Result<Stamp, PublishError> {
    let PublishOrder { cluster, token, .. } = order;
    match &reading.stamp {
        Some(found) if found.cluster != *cluster => Err(PublisherFault::Superseded
            .because(format!("its epoch record belongs to cluster {:?}", found.cluster.0))),
        Some(found) if found.token > *token => Err(PublisherFault::Superseded.because(format!(
            "its epoch record has the token {}, which is newer than this leader's {token}",
            found.token
        ))),
        found => {
            let write = found.as_ref().map_or(1, |found| found.write.wrapping_add(1));
            Ok(Stamp { cluster: cluster.clone(), token: *token, write })
        }
    }
}

/// The calls for one order.
struct Calls<'a, D, C> {
    destinations: &'a D,
    clock: &'a C,
    order: &'a PublishOrder,
    /// The end of a drain. No call lasts beyond it, because clients are waiting.
    end: Option<Mono>,
}

impl<D: Destinations, C: Clock> Calls<'_, D, C> {
    fn deadline(&self) -> Mono {
        let usual = self.clock.now().plus(self.order.destination.publisher.deadline_ms);
        self.end.map_or(usual, |end| end.min(usual))
    }

    async fn read(&self) -> Result<Reading, PublishError> {
        self.destinations.read(self.order, self.deadline()).await
    }

    async fn replace(&self, reading: &Reading) -> Result<(), PublishError> {
        let stamp = next_stamp(self.order, reading)?;
        self.destinations.write(self.order, reading, &stamp, self.deadline()).await?;
        match self.read().await?.difference() {
            None => Ok(()),
            Some(difference) => Err(PublisherFault::Failed
                .because(format!("it accepted the write, but afterwards {difference}"))),
        }
    }

    async fn reach_goal(&self, reading: &Reading) -> Result<StepOutcome, PublishError> {
        let listing = &self.order.listing;
        let readers: Vec<&str> = listing.readers.iter().map(|it| it.name.as_str()).collect();
        let text = format!("primary {}; readers {}", listing.primary, readers.join(", "));
        let evidence = |text: &str| StepEvidence::Host { text: bounded(text) };
        if !is_up_to_date(self.order, reading) {
            self.replace(reading).await?;
        } else if self.end.is_none() {
            return Ok(StepOutcome::FoundDone { evidence: evidence(&text) });
        }
        let Some(end) = self.end else {
            return Ok(StepOutcome::Done { evidence: evidence(&text) });
        };
        let primary = &listing.primary.name;
        Ok(match self.wait_until_idle(end).await? {
            0 => StepOutcome::Done {
                evidence: evidence(&format!("the proxy uses no connection to {primary}")),
            },
            used => StepOutcome::failed(format!(
                "the proxy still used {used} connection(s) to {primary} after drain_ms; the \
                 switchover continues"
            )),
        })
    }

    /// Returns the last count of connections in use.
    async fn wait_until_idle(&self, end: Mono) -> Result<u64, PublishError> {
        let count = || self.destinations.connections_in_use(self.order, self.deadline());
        let mut used = count().await?;
        while used > 0 && self.clock.now().plus(DRAIN_POLL) < end {
            self.clock.sleep(DRAIN_POLL).await;
            match count().await {
                Ok(now) => used = now,
                // The end of the drain has cut this call short.
                Err(error) if error.fault == PublisherFault::Slow => break,
                Err(error) => return Err(error),
            }
        }
        Ok(used)
    }
}
