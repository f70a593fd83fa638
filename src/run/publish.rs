//! The leader's continuous comparison of publishers with the agreed state. Each destination has a task of its own, so a
//! slow one delays no other. A cluster without publishers has no task. A follower only tries its secret.

use std::{collections::BTreeMap, time::Duration};

use conclave_core::{
    decide::rules::routing::listing,
    model::{
        ClusterName, Comparison, Destination, PublishError, PublishOrder, PublisherStatus, Term,
        Token,
    },
    ports::Clock,
    step,
};
use conclave_raft::Node;
use tokio::task::{AbortHandle, JoinSet};

use super::live::Live;
use crate::{adapters::publisher::PublisherPort, clock::SystemClock};

/// How often a task looks for a new listing, and the shortest pause between two searches for new publishers.
const PAUSE: Duration = Duration::from_millis(250);

/// The pause between two trials of a follower's secret.
const TRIAL: Duration = Duration::from_secs(10);

/// How long a confirmation of leadership may take.
const CONFIRM: Duration = Duration::from_secs(1);

/// The inputs of all tasks.
#[derive(Clone)]
pub(super) struct Publishers {
    pub(super) port: PublisherPort,
    pub(super) node: Node,
    pub(super) live: Live,
}

/// The subject of one task.
#[derive(Clone, PartialEq)]
struct Duty {
    cluster: ClusterName,
    destination: Destination,
    term: Term,
    is_leader: bool,
}

impl Publishers {
    /// Keeps one task for each destination. The tasks end with this future.
    pub(super) async fn run(self) {
        let (mut state, mut leadership) = (self.node.state(), self.node.leadership());
        let mut tasks = JoinSet::new();
        let mut running: BTreeMap<(ClusterName, String), (Duty, AbortHandle)> = BTreeMap::new();
        loop {
            let group = state.borrow_and_update().clone();
            let leader = leadership.borrow_and_update().clone();
            let term = Term(leader.term);
            let mut duties = BTreeMap::new();
            for (name, cluster) in group.iter() {
                for destination in cluster.definition.destinations() {
                    let key = (name.clone(), destination.name.clone());
                    duties.insert(
                        key,
                        Duty { cluster: name.clone(), destination, term, is_leader: leader.is_me },
                    );
                }
            }
            drop(group);
            running.retain(|key, (duty, task)| {
                let is_kept = duties.get(key) == Some(duty);
                if !is_kept {
                    task.abort();
                    self.port.forget(&key.0, &key.1);
                    self.live.with(&key.0, |seen| drop(seen.publishers.remove(&key.1)));
                    self.live.publisher_denies(&key.0, &key.1, false);
                }
                is_kept
            });
            for (key, duty) in duties {
                running
                    .entry(key)
                    .or_insert_with(|| (duty.clone(), tasks.spawn(self.clone().watch(duty))));
            }
            while tasks.try_join_next().is_some() {}
            tokio::time::sleep(PAUSE).await;
            let changed = tokio::select! {
                changed = state.changed() => changed,
                changed = leadership.changed() => changed,
            };
            if changed.is_err() {
                return;
            }
        }
    }

    async fn watch(self, duty: Duty) {
        let work = async || match duty.is_leader {
            true => self.compare(&duty).await,
            false => self.try_secret(&duty).await,
        };
        while let Err(panic) = crate::contain::future(Box::pin(work())).await {
            self.live.panicked(&duty.cluster, None, &panic);
            tokio::time::sleep(CONFIRM).await;
        }
    }

    /// A wrong secret would otherwise show only once this manager leads, which may be during a failover.
    async fn try_secret(&self, duty: &Duty) {
        let Duty { cluster, destination, .. } = duty;
        loop {
            let Some(order) = self.order(duty) else {
                tokio::time::sleep(PAUSE).await;
                continue;
            };
            let deadline = SystemClock.now().plus(destination.publisher.deadline_ms);
            let is_denied = self.port.is_denied(&order, deadline).await;
            self.live.publisher_denies(cluster, &destination.name, is_denied);
            self.port.forget(cluster, &destination.name);
            tokio::time::sleep(TRIAL).await;
        }
    }

    async fn compare(&self, duty: &Duty) {
        let mut status = PublisherStatus::default();
        loop {
            if let Some(order) = self.order(duty).filter(|it| status.is_due(it, SystemClock.now()))
            {
                let ports = (&self.port, &SystemClock);
                let confirm = self.confirm(&duty.cluster, order.token);
                if let Some(comparison) = step::publish::repair(ports, &order, confirm).await {
                    record(&mut status, &order, comparison, self.port.omission(&order).await);
                    let name = duty.destination.name.clone();
                    self.live.with(&duty.cluster, |seen| {
                        drop(seen.publishers.insert(name, status.clone()))
                    });
                }
            }
            tokio::time::sleep(PAUSE).await;
        }
    }

    fn order(&self, Duty { cluster, destination, term, .. }: &Duty) -> Option<PublishOrder> {
        let group = self.node.state().borrow().clone();
        let state = group.get(cluster)?;
        let is_suspected = self.live.trouble(cluster, SystemClock.now()).is_some();
        let mut order = None;
        self.live.with(cluster, |seen| {
            order = listing::for_repair(state, seen, destination, (*term, is_suspected));
        });
        order
    }

    /// After a confirmation, this manager's state holds every command that was committed before it.
    async fn confirm(&self, cluster: &ClusterName, token: Token) -> bool {
        self.node.confirm_leadership(CONFIRM).await.is_ok_and(|term| term == token.term.0)
            && self.node.state().borrow().get(cluster).is_some_and(|it| it.epoch == token.epoch)
    }
}

/// Records a comparison, and logs each change of the status. An omission is a problem, but the rest of the listing counts
/// as published.
fn record(
    status: &mut PublisherStatus,
    order: &PublishOrder,
    comparison: Comparison,
    omission: Option<PublishError>,
) {
    let before = status.clone();
    status.record(order, comparison, SystemClock.now());
    status.error = status.error.take().or(omission);
    let (cluster, publisher) = (&order.cluster, &order.destination.name);
    let was = before.error.map(|error| error.fault);
    if let Some(error) = &status.error {
        if was != Some(error.fault) {
            tracing::warn!(%cluster, "{}", error.fault.sentence(publisher, &error.why, false));
        }
    } else if let Some((_, drift)) =
        status.last_drift.as_ref().filter(|_| status.drifts > before.drifts)
    {
        tracing::warn!(%cluster, "publisher {publisher} was changed by another client, and is repaired: {drift}");
    } else if was.is_some() || status.shown != before.shown {
        let readers: Vec<&str> = order.listing.readers.iter().map(|it| it.name.as_str()).collect();
        let (primary, readers) = (&order.listing.primary.name, readers.join(", "));
        tracing::info!(%cluster, "publisher {publisher} holds primary {primary} and readers {readers}");
    }
}
