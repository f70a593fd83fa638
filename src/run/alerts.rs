//! Sends the alerts that [`conclave_core::decide::rules::status::alert`] calls for. The leader records each alert after
//! its delivery, so its successor repeats at most that one. Each receiver has a task of its own.

use std::{collections::BTreeMap, time::Duration};

use conclave_core::{
    decide::rules::{
        routing::listing,
        status::{
            alert::{Contact, News, Watch},
            protection::{Level, Reason},
        },
    },
    model::{
        ClusterName,
        alert::{Alert, Recipient},
    },
    ports::{Clock, ProposeError},
    state::{ClusterState, Command, GroupState},
};
use tokio::{
    task::{AbortHandle, JoinSet},
    time::{Instant, sleep},
};

use super::handle::Office;
use crate::{
    adapters::{hook::HookPort, publisher::PublisherPort},
    api::{
        alert,
        document::{ClusterDocument, StatusDocument},
        handle::ManagerHandle,
        service::Service,
    },
    clock::{SystemClock, wall_ms},
};

/// The shortest and the longest pause between two rounds. A large group's status takes at most a tenth of a core.
const PAUSE: Duration = Duration::from_secs(1);
const LONGEST_PAUSE: Duration = Duration::from_secs(5);

/// The pause after a failed delivery.
const RETRY: Duration = Duration::from_secs(30);

/// The inputs of the loop and its tasks.
#[derive(Clone)]
pub(super) struct Alerts {
    pub(super) service: Service<Office>,
    pub(super) hooks: HookPort,
    pub(super) port: PublisherPort,
}

#[derive(Default)]
struct Memory {
    watches: BTreeMap<ClusterName, Watch>,
    contact: Contact,
    tasks: JoinSet<()>,
    /// The running deliveries, by cluster and receiver. A true flag marks an alert about this manager's contact.
    sending: BTreeMap<(ClusterName, String, bool), (Recipient, AbortHandle)>,
}

/// The clusters of which this group sends alerts.
fn watched(group: &GroupState) -> impl Iterator<Item = &ClusterState> {
    let clusters = group.iter().map(|(_, it)| it).filter(|_| group.format >= GroupState::ALERTS);
    clusters.filter(|it| {
        !it.is_leaving() && it.ceded_to.is_none() && it.definition.recipients().next().is_some()
    })
}

fn document<'a>(status: &'a StatusDocument, of: &ClusterState) -> Option<&'a ClusterDocument> {
    status.clusters.iter().find(|it| it.name == of.definition.name.as_str())
}

fn level(status: &ClusterDocument) -> Level {
    status.protection.as_ref().map_or(Level::Unknown, |it| Level::of(&it.level))
}

impl Alerts {
    /// Runs until it is dropped.
    pub(super) async fn run(self) {
        let mut memory = Memory::default();
        loop {
            let began = Instant::now();
            if let Err(panic) = crate::contain::future(Box::pin(self.round(&mut memory))).await {
                tracing::error!(%panic, "the alerts have an internal error; report it as a bug");
            }
            sleep((began.elapsed() * 10).clamp(PAUSE, LONGEST_PAUSE)).await;
        }
    }

    async fn round(&self, memory: &mut Memory) {
        // A task ends after its record, so the state must be read after this.
        memory.sending.retain(|_, (_, task)| !task.is_finished());
        while memory.tasks.try_join_next().is_some() {}
        let handle = self.service.handle();
        let (group, has_majority) = (handle.group(), self.service.has_leader());
        let leads = has_majority && handle.leader().is_some_and(|it| it.id == handle.me());
        memory.sending.retain(|(name, _, is_of_contact), (to, task)| {
            let is_defined = |it: &ClusterState| it.definition.recipients().any(|it| it == *to);
            let is_kept = (leads || *is_of_contact) && group.get(name).is_some_and(is_defined);
            if !is_kept {
                task.abort();
            }
            is_kept
        });
        let clusters: Vec<&ClusterState> = watched(&group).collect();
        memory.watches.retain(|name, _| leads && group.get(name).is_some());
        if memory.contact.see(SystemClock.now(), has_majority) && !clusters.is_empty() {
            self.tell_contact(memory, &clusters, has_majority).await;
        }
        if leads
            && !clusters.is_empty()
            && let Some(status) = self.service.complete_status().await
        {
            for cluster in clusters {
                if let Some(status) = document(&status, cluster) {
                    self.tell_changes(memory, cluster, status);
                }
            }
        }
    }

    fn tell_changes(&self, memory: &mut Memory, cluster: &ClusterState, status: &ClusterDocument) {
        let (name, now, wall_ms) = (&cluster.definition.name, SystemClock.now(), wall_ms());
        let down = Reason::PrimaryDown.row().1;
        let is_down = status.protection.as_ref().is_some_and(|it| it.reason == down);
        let watch = memory.watches.entry(name.clone()).or_insert_with(|| Watch::new(now));
        watch.see(now, level(status), is_down);
        for to in cluster.definition.recipients() {
            let (key, before) =
                ((name.clone(), to.name(), false), cluster.alerted.get(&to.name()).copied());
            let due = watch.due(cluster, before, (now, wall_ms));
            let Some((news, alerted)) = due.filter(|_| !memory.sending.contains_key(&key)) else {
                continue;
            };
            // The failover's own step mails its report.
            let news =
                news.filter(|it| !matches!((it, &to), (News::FailedOver(_), Recipient::Mail(_))));
            let serial = before.map_or(wall_ms, |it| it.wall_ms);
            let alert = news.map(|it| alert::of_status(it, (cluster, status), serial, wall_ms));
            let record =
                Command::NoteAlert { cluster: name.clone(), receiver: to.name(), before, alerted };
            let task = memory.tasks.spawn(self.clone().deliver(to.clone(), alert, Some(record)));
            memory.sending.insert(key, (to, task));
        }
    }

    /// Tells that this manager has lost the majority, or the leader's verdict once it has one again.
    async fn tell_contact(&self, memory: &mut Memory, clusters: &[&ClusterState], is_back: bool) {
        let mut alerts = Vec::new();
        if is_back {
            let Some(status) = self.service.complete_status().await else { return };
            for &cluster in clusters {
                let Some(status) = document(&status, cluster) else { continue };
                let news = match level(status) {
                    Level::Checking => return,
                    Level::Full => News::Regained,
                    _ => News::Improved,
                };
                let now = wall_ms();
                alerts.push((cluster, alert::of_status(news, (cluster, status), now, now)));
            }
        } else if self.service.speaks_for_minority().await {
            let me = self.service.handle().me();
            alerts.extend(clusters.iter().map(|it| (*it, alert::of_isolation(it, me, wall_ms()))));
        } else {
            return;
        }
        memory.contact.told();
        for (cluster, alert) in alerts {
            for to in cluster.definition.recipients() {
                let key = (alert.cluster.clone(), to.name(), true);
                let delivery = self.clone().deliver(to.clone(), Some(alert.clone()), None);
                let task = memory.tasks.spawn(delivery);
                // An alert that has not arrived yet must not follow its successor.
                if let Some((_, older)) = memory.sending.insert(key, (to, task)) {
                    older.abort();
                }
            }
        }
    }

    /// Sends the alert, and then commits its record. After a failure, a later round decides again, because the text may no
    /// longer be true. Only the alert about a lost majority stays true until its successor ends this task.
    async fn deliver(self, to: Recipient, alert: Option<Alert>, record: Option<Command>) {
        if let Some(alert) = alert {
            let (cluster, code, receiver) = (&alert.cluster, alert.code, to.name());
            while let Err(why) = self.send(&to, &alert).await {
                tracing::warn!(%cluster, "alert {code} has not reached {receiver}: {why}");
                sleep(RETRY).await;
                if code != News::Isolated.code() {
                    return;
                }
            }
            tracing::info!(%cluster, "alert {code} has reached {receiver}");
        }
        let Some(record) = record else { return };
        while let Err(ProposeError::NoQuorum | ProposeError::Unknown(_)) =
            self.service.handle().propose(record.clone()).await
        {
            sleep(PAUSE).await;
        }
    }

    async fn send(&self, to: &Recipient, alert: &Alert) -> Result<(), String> {
        let handle = self.service.handle();
        match to {
            Recipient::Mail(mail) => self.hooks.mail_alert(mail, alert).await,
            Recipient::Hook(hook) => self.hooks.call_on_alert(hook, alert).await,
            Recipient::Webhook(destination) => {
                let group = handle.group();
                let has_majority = self.service.has_leader();
                let order = handle.with_probes(&alert.cluster, |seen| {
                    let cluster = group.get(&alert.cluster)?;
                    listing::for_alert(cluster, seen, destination)
                        .filter(|_| has_majority || listing::is_primary_evident(cluster, seen))
                });
                let order =
                    order.ok_or("its message names the primary, and this manager cannot tell which server that is")?;
                self.port.alert(&order, alert).await.map_err(|error| error.why)
            }
        }
    }
}
