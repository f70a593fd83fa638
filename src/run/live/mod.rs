//! Shares one manager's [`Observer`] between its tasks, and wakes the tasks that wait for an observation. The lock
//! is never held across an await.

mod attention;
mod clients;
mod leadership;

pub(super) use self::attention::Bell;

use std::{
    collections::{BTreeMap, BTreeSet, HashMap},
    sync::{Arc, Mutex, MutexGuard},
};

use conclave_core::{
    decide::{ClusterView, OperatorRequest, StepOrder, View, rules::detection::suspect::Ping},
    model::{
        Amount, Audit, Ballot, ClusterName, Family, GtidSet, ManagerId, Micros, Millis, Mono,
        Nonce, Observation, Policy, Progress, Refusal, Route, ServerName, StepId, StepOutcome,
        Survey, Vip, process::Process,
    },
    observe::{
        Frame, Observer, Pinged, Question,
        schedule::{
            Alarms, Load,
            durations::{RECOVERY_CHECK, RECOVERY_CHECK_AGAIN},
        },
    },
    ports::{Clock, Place, PortError, Trouble},
    state::{ClusterState, GroupState},
};
use tokio::sync::{Notify, mpsc, oneshot, watch};

use self::attention::{Bells, Vote};
pub(super) use self::leadership::frame;
use crate::{
    adapters::mysql::MhaLock,
    api::handle::Pacing,
    clock::SystemClock,
    contain::{self, Panic, Unpoisoned},
};

/// The most clusters whose observations are copied while the lock is held.
const COPIED: usize = 32;

/// Shared by all loops of one manager.
#[derive(Clone)]
pub struct Live {
    inner: Arc<Mutex<Inner>>,
    /// Wakes the decision loop.
    pub wake: Arc<Notify>,
}

struct Inner {
    observer: Observer,
    signals: HashMap<ClusterName, Signals>,
    /// The clusters that have changed since the decision loop last asked.
    changed: BTreeSet<ClusterName>,
    wake: Arc<Notify>,
    /// The pace of each manager's probes, and when it was reported.
    pacing: BTreeMap<u64, (Pacing, Mono)>,
}

/// The signals between the tasks of one cluster.
#[derive(Default)]
struct Signals {
    bells: Bells,
    alarms: Alarms,
    vote: Vote,
    /// The primary has refused a ping since its last answer.
    is_refused: bool,
    /// The leader waits for more than the next round of votes, so every poll calls for a decision.
    is_unsettled: bool,
    /// An operator's request waits for polls that begin after this time.
    awaits_polls: Option<Mono>,
    /// The group that has taken the cluster over.
    claimed: Option<String>,
    /// The foreign managers that hold MHA's locks.
    rivals: BTreeMap<MhaLock, String>,
    /// The publishers that refuse this follower's secret.
    denying: BTreeSet<String>,
    /// The passwords and scripts that this manager lacks.
    lacks: BTreeSet<String>,
    /// The new SSH logins that it lacks.
    lacked_logins: BTreeMap<ServerName, String>,
    /// The servers whose TLS key it refuses, each with the reason.
    refused_keys: BTreeMap<ServerName, String>,
    /// The clients of each VIP.
    clients: BTreeMap<String, clients::Clients>,
    requester: Option<Requester>,
    /// The dry runs of a switchover that are waiting.
    dry_runs: usize,
    /// Steps that only wait for their end to be committed.
    acted: BTreeSet<StepId>,
    /// The transactions that the old primary had executed when that step had made it read-only.
    closed: watch::Sender<Option<(StepId, GtidSet)>>,
}

/// The operator who waits for the answer to a request.
struct Requester {
    sentences: mpsc::UnboundedSender<String>,
    refusals: oneshot::Sender<Vec<Refusal>>,
}

impl Inner {
    fn signals(&mut self, cluster: &ClusterName) -> &mut Signals {
        if !self.signals.contains_key(cluster) {
            self.signals.insert(cluster.clone(), Signals::default());
        }
        self.signals.get_mut(cluster).expect("it was just inserted")
    }

    fn show_lacks(&mut self, cluster: &ClusterName) {
        if let Some((seen, signals)) =
            self.observer.seen_mut(cluster).zip(self.signals.get(cluster))
        {
            seen.lacks =
                signals.lacks.iter().chain(signals.lacked_logins.values()).cloned().collect();
            let refused = signals.refused_keys.iter();
            seen.lacks
                .extend(refused.map(|(server, why)| format!("a new login to {server}: {why}")));
        }
    }

    /// Calls for a decision on a cluster.
    fn touch(&mut self, cluster: &ClusterName) {
        if self.changed.insert(cluster.clone()) {
            self.wake.notify_one();
        }
    }

    fn note_panic(&mut self, cluster: &ClusterName, server: Option<&ServerName>, panic: &Panic) {
        let (now, why) = (SystemClock.now(), panic.to_string());
        let panics = &mut self.observer.notes(cluster, now).panics;
        if panics.insert(server.cloned(), (now, why.clone())).is_none_or(|(_, last)| last != why) {
            tracing::error!(%cluster, server = server.map(ServerName::as_str), "internal error: {why}");
        }
    }

    /// Sends the probes out now, unless they were sent a moment ago.
    fn raise_alarm(&mut self, cluster: &ClusterName, now: Mono) {
        let signals = self.signals(cluster);
        if signals.alarms.reported(now) {
            signals.ring_alarm();
        }
    }

    /// A takeover is named before the holder of a lock, because it lasts.
    fn rival(&mut self, cluster: &ClusterName) -> Option<String> {
        let signals = self.signals(cluster);
        signals.claimed.as_ref().or(signals.rivals.values().next()).cloned()
    }
}

impl Live {
    /// Starts without observations.
    pub fn new(me: ManagerId, now: Mono) -> Self {
        let wake = Arc::new(Notify::new());
        let inner = Inner {
            observer: Observer::new(me, now),
            signals: HashMap::new(),
            changed: BTreeSet::new(),
            wake: wake.clone(),
            pacing: BTreeMap::new(),
        };
        Self { inner: Arc::new(Mutex::new(inner)), wake }
    }

    /// Takes the lock, and first checks whether this manager has stalled. A stall discards the earlier observations.
    fn lock(&self, now: Mono) -> MutexGuard<'_, Inner> {
        let mut inner = self.held();
        if let Some(gap) = inner.observer.beat(now) {
            tracing::warn!(gap = %gap, "this manager stalled, so it discards old observations");
        }
        inner
    }

    /// Records that this manager's loop is running.
    pub fn beat(&self, now: Mono) {
        drop(self.lock(now));
    }

    /// Records the result of a ping of a primary. Returns the time until the next ping, if that is shorter than usual.
    pub fn pinged(
        &self,
        cluster: &ClusterName,
        server: &ServerName,
        began: Mono,
        (ping, policy): (Ping, &Policy),
        now: Mono,
    ) -> Option<Millis> {
        let mut inner = self.lock(now);
        let Pinged { was_suspect, is_suspect, again } =
            inner.observer.pinged(cluster, server, began, (ping, policy), now);
        let signals = inner.signals(cluster);
        signals.is_refused = is_suspect && (signals.is_refused || ping == Ping::Refused);
        if was_suspect != is_suspect {
            inner.suspicion_changed(cluster, is_suspect, now);
        }
        if is_suspect {
            inner.follow_vote((cluster, server), policy, None, now);
        }
        again
    }

    /// How long the primary has been suspected, by this manager or in another manager's fresh report.
    pub fn trouble(&self, cluster: &ClusterName, now: Mono) -> Option<Micros> {
        self.lock(now).observer.trouble(cluster, now)
    }

    /// How long this manager itself has suspected the primary. It reports this to the other managers.
    pub fn own_trouble(&self, cluster: &ClusterName, now: Mono) -> Option<Micros> {
        self.lock(now).observer.own_trouble(cluster, now)
    }

    /// Records that another manager suspects the primary.
    pub fn nudged(&self, cluster: &ClusterName, span: Micros, now: Mono) {
        let mut inner = self.lock(now);
        inner.observer.nudged(cluster, span, now);
        inner.observer.ask_again(cluster);
        inner.raise_alarm(cluster, now);
        inner.touch(cluster);
    }

    /// Probes at once, because the leader suspects the primary and needs a fresh vote.
    pub fn alarmed(&self, cluster: &ClusterName, now: Mono) {
        let mut inner = self.lock(now);
        if inner.observer.seen(cluster).is_some() {
            inner.raise_alarm(cluster, now);
        }
    }

    /// A channel that changes whenever a suspicion of the cluster's primary begins or is reported.
    pub fn alarm(&self, cluster: &ClusterName, now: Mono) -> watch::Receiver<u64> {
        self.bell(cluster, Bell::Alarm, now)
    }

    /// Records a probe of a server.
    pub fn looked(&self, state: &ClusterState, look: Observation, now: Mono) {
        self.polled(state, look, Load::default(), now);
    }

    /// The audits of a server begin with each definition, which may have corrected the earlier findings on its host.
    pub(super) fn begin_audits(&self, cluster: &ClusterName, server: &ServerName) {
        let mut inner = self.held();
        let now = SystemClock.now();
        let audit = inner.observer.notes(cluster, now).audits.entry(server.clone()).or_default();
        (audit.host, audit.begun_at) = (None, now);
        inner.touch(cluster);
    }

    /// An audit of a server has ended, and `note` puts its findings in.
    pub fn audited(
        &self,
        cluster: &ClusterName,
        server: &ServerName,
        note: impl FnOnce(&mut Audit),
    ) {
        self.change(cluster, |seen| {
            let audit = seen.audits.entry(server.clone()).or_default();
            let (host, setup) = (audit.host.clone(), audit.setup.clone());
            let (data, host_at) = (audit.data.clone().map(|(_, it)| it), audit.host_at);
            let files = |audit: &Audit| audit.host.as_ref().and_then(|host| host.files.clone());
            let before = files(audit);
            note(audit);
            let is_news = audit.host != host
                || audit.host_at != host_at
                    && audit
                        .host
                        .as_ref()
                        .is_some_and(|it| !it.faults.is_empty() || it.lacks_delay)
                || audit.data.as_ref().map(|(_, it)| it) != data.as_ref()
                || audit.setup.as_ref().map(|(_, it)| it) != setup.as_ref().map(|(_, it)| it)
                || audit.lasting(Micros(0), Mono::default()).next().is_some();
            // A failed check for binlog recovery may have used the wrong directory, so it is repeated.
            if files(audit) != before {
                seen.disks.retain(|name, (_, found)| name != server || found.is_ok());
            }
            is_news
        });
    }

    /// Records a panic in the work for a cluster or for one of its servers. A repeated panic is logged once.
    pub(super) fn panicked(
        &self,
        cluster: &ClusterName,
        server: Option<&ServerName>,
        panic: &Panic,
    ) {
        self.held().note_panic(cluster, server, panic);
    }

    /// Reads the observations of one cluster, without a copy.
    pub fn with_probes<T>(&self, cluster: &ClusterName, read: impl FnOnce(&ClusterView) -> T) -> T {
        read(self.held().observer.seen(cluster).unwrap_or(&ClusterView::default()))
    }

    pub(super) fn begin_proxy_trial(
        &self,
        cluster: &ClusterName,
        server: conclave_core::model::Listed,
        now: Mono,
    ) {
        self.held().observer.notes(cluster, now).proxies.begin_trial(server, now);
    }

    /// Notes a proxy's report. `false`: the cluster has too many proxies.
    pub(super) fn saw_proxy(
        &self,
        cluster: &ClusterName,
        report: conclave_core::model::ProxyReport,
        now: Mono,
    ) -> bool {
        let mut inner = self.held();
        let seen = inner.observer.notes(cluster, now);
        let is_taken = seen.proxies.note(report, now);
        // A switchover waits for the proxies' preparation.
        if seen.opened_at.is_some() {
            inner.touch(cluster);
        }
        is_taken
    }

    /// A server's uptime in seconds, if it answered the last probe.
    pub fn uptime(&self, cluster: &ClusterName, server: &ServerName) -> Option<u64> {
        Some(self.held().observer.seen(cluster)?.answer_if_up(server)?.uptime_seconds)
    }

    /// A server's family, MySQL or MariaDB, if it answered the last probe.
    pub fn family(&self, cluster: &ClusterName, server: &ServerName) -> Option<Family> {
        Some(self.held().observer.seen(cluster)?.answer_if_up(server)?.family())
    }

    /// Whether an acker's relay log is about to be confirmed as intact. A failover would be refused until then.
    pub fn awaits_vouching(&self, state: &ClusterState, now: Mono) -> bool {
        self.lock(now).observer.awaits_vouching(state)
    }

    /// Records which server answered at a VIP, in a probe that started at `began`. The probe is ignored if the VIP may
    /// have moved since.
    pub fn saw_vip(
        &self,
        cluster: &ClusterName,
        address: &str,
        began: Mono,
        who: Result<String, String>,
    ) {
        let mut inner = self.held();
        if inner.observer.seen(cluster).is_some_and(|seen| seen.vips.get(address) != Some(&who)) {
            inner.touch(cluster);
        }
        inner.observer.saw_vip(cluster, address, began, who);
    }

    /// Records which foreign manager holds this MHA lock.
    pub fn saw_rival(&self, cluster: &ClusterName, lock: MhaLock, rival: Option<String>) {
        let mut inner = self.held();
        let rivals = &mut inner.signals(cluster).rivals;
        match rival {
            Some(rival) => rivals.insert(lock, rival),
            None => rivals.remove(&lock),
        };
        let rival = inner.rival(cluster);
        if let Some(seen) = inner.observer.seen_mut(cluster).filter(|seen| seen.rival != rival) {
            seen.rival = rival;
            inner.touch(cluster);
        }
    }

    /// Records the foreign holder of MHA's monitor lock, and whether it is a manager of another group.
    pub(super) fn saw_monitor(&self, cluster: &ClusterName, rival: Option<String>, is_group: bool) {
        self.saw_rival(cluster, MhaLock::Monitor, rival);
        self.change(cluster, |seen| {
            std::mem::replace(&mut seen.is_rival_a_group, is_group) != is_group
        });
    }

    /// Records whether repairs wait for a check of that lock.
    pub(super) fn note_lock_check(&self, cluster: &ClusterName, is_awaited: bool, now: Mono) {
        let mut inner = self.lock(now);
        if std::mem::replace(&mut inner.observer.notes(cluster, now).awaits_lock_check, is_awaited)
            != is_awaited
        {
            inner.touch(cluster);
        }
    }

    /// Records the marker of a later generation than this group's. `is_successor`: its group came after this one.
    pub fn saw_claim(
        &self,
        cluster: &ClusterName,
        by: Option<String>,
        is_successor: bool,
        now: Mono,
    ) {
        let mut inner = self.lock(now);
        if std::mem::replace(&mut inner.signals(cluster).claimed, by.clone()) != by {
            inner.touch(cluster);
        }
        inner.observer.notes(cluster, now).rival = inner.rival(cluster);
        inner.observer.notes(cluster, now).is_taken_over = is_successor;
    }

    /// Whether another group has taken the cluster over.
    pub fn is_taken_over(&self, cluster: &ClusterName) -> bool {
        self.held().signals.get(cluster).is_some_and(|it| it.claimed.is_some())
    }

    /// Whether this manager is logged in to a server's host now, or why not.
    pub fn saw_host(
        &self,
        cluster: &ClusterName,
        server: &ServerName,
        login: Result<(), PortError>,
        now: Mono,
    ) {
        self.change(cluster, |seen| {
            match login.as_ref().is_err_and(|it| it.trouble == Trouble::Denied) {
                true => _ = seen.denied_logins.insert(server.clone()),
                false => _ = seen.denied_logins.remove(server),
            }
            let (is_in, login) = (login.is_ok(), login.map_err(|it| it.why));
            seen.tried(Route::Host(server.clone()), is_in, now);
            seen.logins.insert(server.clone(), login).is_none_or(|before| before.is_ok() != is_in)
        });
    }

    /// A check of a server's fence agent has ended.
    pub(super) fn saw_power(
        &self,
        cluster: &ClusterName,
        server: &ServerName,
        audit: conclave_core::model::PowerAudit,
    ) {
        self.change(cluster, |seen| seen.audit_power(server, audit, SystemClock.now()));
    }

    /// Records that a guard may get a lease. Call it before the lease is decided, so that a task which sees the lease
    /// refused from now on also sees this time.
    pub fn may_grant(&self, cluster: &ClusterName, server: &ServerName, now: Mono) {
        self.lock(now).observer.notes(cluster, now).granted.insert(server.clone(), now);
    }

    /// Records the passwords and scripts that this manager lacks for a cluster.
    pub fn lacks(&self, cluster: &ClusterState, lacks: BTreeSet<String>) {
        let (definition, mut inner) = (&cluster.definition, self.held());
        let signals = inner.signals(&definition.name);
        signals.lacks = lacks;
        signals.lacked_logins.retain(|server, _| definition.hosts().any(|it| it == server));
        inner.show_lacks(&definition.name);
    }

    /// Records whether this manager lacks a new SSH login to a server's host. Returns whether that has changed.
    pub(super) fn lacks_login(
        &self,
        cluster: &ClusterName,
        server: &ServerName,
        lack: Option<String>,
    ) -> bool {
        let mut inner = self.held();
        let lacked = &mut inner.signals(cluster).lacked_logins;
        let has_changed = lacked.remove(server).is_some() != lack.is_some();
        lacked.extend(lack.map(|it| (server.clone(), it)));
        inner.show_lacks(cluster);
        has_changed
    }

    /// Records the servers whose TLS key this manager refuses.
    pub(super) fn refuses_keys(
        &self,
        cluster: &ClusterName,
        refused: BTreeMap<ServerName, String>,
    ) {
        let mut inner = self.held();
        let Some(signals) = inner.signals.get_mut(cluster) else { return };
        if signals.refused_keys != refused {
            signals.refused_keys = refused;
            inner.show_lacks(cluster);
        }
    }

    /// Records whether a publisher refuses this follower's secret.
    pub(super) fn publisher_denies(&self, cluster: &ClusterName, publisher: &str, denies: bool) {
        let mut inner = self.held();
        let Some(signals) = inner.signals.get_mut(cluster) else { return };
        match denies {
            true => signals.denying.insert(publisher.to_owned()),
            false => signals.denying.remove(publisher),
        };
    }

    /// The publishers that refuse this follower's secret.
    pub(super) fn denying_publishers(&self, cluster: &ClusterName) -> BTreeSet<String> {
        self.held().signals.get(cluster).map(|it| it.denying.clone()).unwrap_or_default()
    }

    /// Records the result of a secondary check that started at `began`.
    pub fn checked(&self, cluster: &ClusterName, began: Mono, is_confirmed: bool) {
        let mut inner = self.held();
        inner.observer.checked(cluster, began, is_confirmed);
        inner.touch(cluster);
    }

    /// Whether the secondary check has confirmed the suspicion that began `span` ago.
    pub fn has_confirmed(&self, cluster: &ClusterName, span: Micros, now: Mono) -> bool {
        self.lock(now).observer.has_confirmed(cluster, span, now)
    }

    /// Whether a server's host is due for a check of the prerequisites of binlog recovery. The check is rare, and waits
    /// while the primary is suspected or a step is running.
    pub fn wants_inspection(&self, cluster: &ClusterName, server: &ServerName, now: Mono) -> bool {
        self.is_inspection_due(cluster, server, (RECOVERY_CHECK, RECOVERY_CHECK_AGAIN), now)
    }

    /// [`Self::wants_inspection`] with other pauses, after a success and after a failure.
    pub(super) fn is_inspection_due(
        &self,
        cluster: &ClusterName,
        server: &ServerName,
        (usual, again): (Micros, Micros),
        now: Mono,
    ) -> bool {
        let mut inner = self.lock(now);
        let is_calm = inner.observer.trouble(cluster, now).is_none();
        let Some(seen) = inner.observer.seen(cluster) else { return false };
        let last = seen.disks.get(server);
        let is_due = last
            .is_none_or(|(at, found)| now.since(*at) >= if found.is_ok() { usual } else { again });
        is_due && is_calm && seen.running.is_empty()
    }

    /// Records the result of checking a host for binlog recovery.
    pub fn inspected(
        &self,
        cluster: &ClusterName,
        server: &ServerName,
        found: Result<(), String>,
        now: Mono,
    ) {
        self.with(cluster, |seen| {
            seen.disks.insert(server.clone(), (now, found));
        });
    }

    /// This manager's vote on the primary.
    pub fn ballot(
        &self,
        state: Option<&ClusterState>,
        cluster: &ClusterName,
        primary: &ServerName,
        nonce: Nonce,
        now: Mono,
    ) -> Ballot {
        self.lock(now).observer.ballot(state, cluster, primary, nonce, now)
    }

    /// A new request for votes from all voters. The tally restarts if the subject of the vote has changed.
    pub fn question(
        &self,
        state: &ClusterState,
        primary: &ServerName,
        voters: &BTreeSet<ManagerId>,
        now: Mono,
    ) -> Question {
        self.lock(now).observer.question(state, primary, voters, now)
    }

    /// Records a vote that answers this manager's request.
    pub fn counted(&self, question: &Question, ballot: Ballot, now: Mono) {
        let (mut inner, cluster) = (self.lock(now), &question.cluster);
        let is_notable =
            inner.observer.is_notable(cluster, &ballot) || inner.signals(cluster).is_unsettled;
        if inner.observer.counted(question, ballot, now) && is_notable {
            inner.touch(cluster);
        }
    }

    /// A step was begun by this leader.
    pub fn step_began(&self, cluster: &ClusterName, step: StepId, now: Mono) {
        self.with(cluster, |seen| {
            seen.running.insert(step, now);
        });
    }

    /// A step will act no more: its end is being recorded.
    pub fn step_acted(&self, cluster: &ClusterName, step: StepId) {
        self.held().signals(cluster).acted.insert(step);
    }

    /// Whether a step only waits for its end to be recorded.
    pub fn has_acted(&self, cluster: &ClusterName, step: StepId) -> bool {
        self.held().signals.get(cluster).is_some_and(|it| it.acted.contains(&step))
    }

    /// Records that the end of a step was committed. This leader started the step at `began`.
    pub fn step_recorded(&self, order: &StepOrder, outcome: &StepOutcome, began: Mono, now: Mono) {
        self.held().observer.step_recorded(order, outcome, began, now);
    }

    /// A step ended on this leader.
    pub fn step_ended(&self, cluster: &ClusterName, step: StepId, now: Mono) {
        let mut inner = self.held();
        inner.observer.step_ended(cluster, step, now);
        inner.signals(cluster).acted.remove(&step);
        inner.touch(cluster);
    }

    /// The VIPs that a server held and has just dropped. No server holds them now, so they need no probe.
    pub fn addresses_left(&self, from: &Place, vips: &[Vip]) -> Vec<String> {
        let inner = self.held();
        let Some(seen) = inner.observer.seen(&from.cluster) else { return Vec::new() };
        let look = seen.observations.get(&from.server.name);
        let Some(Ok(facts)) = look.map(|look| &look.seen) else { return Vec::new() };
        let was_there = |vip: &&Vip| seen.vips.get(&vip.address) == Some(&Ok(facts.uuid.clone()));
        vips.iter().filter(was_there).map(|vip| vip.address.clone()).collect()
    }

    /// Records, without a probe, that no server answers at these VIPs.
    pub fn nobody_at(&self, cluster: &ClusterName, addresses: Vec<String>) {
        let nobody =
            |address| (address, Err("the server that held the VIP has released it".to_owned()));
        self.with(cluster, |seen| seen.vips.extend(addresses.into_iter().map(nobody)));
        self.held().touch(cluster);
    }

    /// Records that a step has made progress.
    pub fn progressed(&self, cluster: &ClusterName, now: Mono) {
        self.with(cluster, |seen| seen.progress_at = now);
    }

    /// Records how far a step has come. The measurement restarts when the unit changes.
    pub fn moved(&self, cluster: &ClusterName, step: StepId, amount: Amount, now: Mono) {
        self.with(cluster, |seen| {
            seen.progress_at = now;
            let progress = Progress::after(seen.amounts.get(&step), amount, now);
            seen.amounts.insert(step, progress);
        });
    }

    /// Records that a step has made its server read-only, and the transactions that the server had executed.
    pub fn closed(&self, cluster: &ClusterName, step: StepId, executed: &GtidSet) {
        self.held().signals(cluster).closed.send_replace(Some((step, executed.clone())));
    }

    /// The transactions that the step reported to [`Live::closed`].
    pub fn closed_with(&self, cluster: &ClusterName, step: StepId) -> Option<GtidSet> {
        let inner = self.held();
        let told = inner.signals.get(cluster)?.closed.borrow();
        told.as_ref().filter(|(by, _)| *by == step).map(|(_, executed)| executed.clone())
    }

    /// Waits until the step has called [`Live::closed`]. Waits forever if the cluster is removed.
    pub async fn until_closed(&self, cluster: &ClusterName, step: StepId) {
        let mut told = self.held().signals(cluster).closed.subscribe();
        if told.wait_for(|told| told.as_ref().is_some_and(|(by, _)| *by == step)).await.is_err() {
            std::future::pending::<()>().await;
        }
    }

    /// Whether this manager's loop has stalled since that time.
    pub fn has_stalled_since(&self, since: Mono, now: Mono) -> bool {
        self.lock(now).observer.has_stalled_since(since, now)
    }

    /// Submits an operator's request. Sentences go to `answers` until the request is answered.
    ///
    /// # Errors
    /// Another request is waiting.
    pub fn submit(
        &self,
        cluster: &ClusterName,
        request: OperatorRequest,
        answers: mpsc::UnboundedSender<String>,
        now: Mono,
    ) -> Result<(), String> {
        self.request(cluster, request, (answers, oneshot::channel().0), now)
    }

    /// A dry run waits for the list of the primary's busy sessions, until it calls [`Live::surveyed_enough`].
    pub fn want_survey(&self, cluster: &ClusterName) {
        self.count_dry_runs(cluster, 1);
        let mut inner = self.held();
        let signals = inner.signals(cluster);
        // A dry run waits for the audits too.
        if !signals.end_rest() {
            signals.ring_alarm();
        }
        inner.touch(cluster);
    }

    fn count_dry_runs(&self, cluster: &ClusterName, more: isize) {
        let mut inner = self.held();
        let count = &mut inner.signals(cluster).dry_runs;
        *count = count.saturating_add_signed(more);
        let is_wanted = *count > 0;
        if let Some(seen) = inner.observer.seen_mut(cluster) {
            seen.is_survey_wanted = is_wanted;
        }
    }

    /// Records that a session check has begun.
    pub fn survey_began(&self, cluster: &ClusterName, now: Mono) {
        self.with(cluster, |seen| seen.last_survey = Some(now));
    }

    /// Records the result of a session check that started at `began`.
    pub fn surveyed(&self, cluster: &ClusterName, began: Mono, answer: Result<Survey, String>) {
        self.with(cluster, |seen| seen.survey = Some((began, answer)));
        self.held().touch(cluster);
    }

    /// A question to the primary's host begins.
    pub(super) fn asks_host(&self, place: &Place, now: Mono) {
        self.held().observer.asks_host(&place.cluster, &place.server.name, now);
    }

    /// Records the end of the question that began at `began`.
    pub(super) fn host_answered(&self, state: &ClusterState, began: Mono, answer: Option<Process>) {
        self.held().observer.host_answered(state, began, answer, SystemClock.now());
        self.held().touch(&state.definition.name);
    }

    /// Stops the session checks, and keeps the last result.
    pub fn surveyed_enough(&self, cluster: &ClusterName) {
        self.count_dry_runs(cluster, -1);
    }

    /// Whether the session check has a result, and each manager has voted on a request made since `since`.
    pub fn has_survey(&self, cluster: &ClusterName, since: Mono) -> bool {
        let observer = &self.held().observer;
        observer
            .seen(cluster)
            .is_some_and(|seen| seen.survey.as_ref().is_some_and(|(at, _)| *at >= since))
            && observer.have_all_voted(cluster, since)
    }

    /// Answers the operator's request with this sentence.
    pub fn answer_request(&self, cluster: &ClusterName, sentence: &str) {
        self.refuse(cluster, sentence, Vec::new());
    }

    /// Updates the observations that depend on an attempt's record, after the replicated state has changed.
    pub fn agreed(&self, group: &GroupState, now: Mono) {
        let all: Vec<ClusterName> = group.clusters.keys().cloned().collect();
        self.agreed_on(group, &all, now);
    }

    /// [`Live::agreed`], where only these clusters were added, changed or removed.
    pub(super) fn agreed_on(&self, group: &GroupState, changed: &[ClusterName], now: Mono) {
        let mut inner = self.lock(now);
        for name in changed {
            inner.signals(name).state_changed();
            inner.touch(name);
        }
        if inner.signals.len() > group.clusters.len()
            || changed.iter().any(|it| group.get(it).is_none())
        {
            inner.signals.retain(|name, _| group.clusters.contains_key(name));
        }
        for id in inner.observer.agreed_on(group, changed, now) {
            if let Some(requester) = inner.signals(&id.cluster).requester.take() {
                let _ = requester.sentences.send(format!("opened {id}"));
            }
        }
    }

    /// A copy of all observations.
    pub fn view(&self, frame: Frame) -> View {
        let all: Vec<ClusterName> = frame.group.clusters.keys().cloned().collect();
        self.view_of(frame, &all)
    }

    /// A copy of the observations of these clusters.
    pub(super) fn view_of(&self, frame: Frame, clusters: &[ClusterName]) -> View {
        let mut inner = self.lock(frame.now);
        let mut view = inner.observer.empty_view(frame);
        for (count, cluster) in (1..).zip(clusters) {
            // An operator who has gone away must not keep the next one waiting.
            let requester = inner.signals.get_mut(cluster).map(|it| &mut it.requester);
            if requester.and_then(|it| it.take_if(|it| it.sentences.is_closed())).is_some() {
                inner.observer.end_request(cluster);
            }
            if let Err(panic) = contain::call(|| inner.observer.add_to(&mut view, cluster)) {
                inner.note_panic(cluster, None, &panic);
                let panics = inner.observer.notes(cluster, view.now).panics.clone();
                view.clusters.insert(cluster.clone(), ClusterView { panics, ..Default::default() });
            }
            if count % COPIED == 0 {
                drop(inner);
                std::thread::yield_now();
                inner = self.held();
            }
        }
        view
    }

    pub(super) fn with(&self, cluster: &ClusterName, change: impl FnOnce(&mut ClusterView)) {
        if let Some(seen) = self.held().observer.seen_mut(cluster) {
            change(seen);
        }
    }

    /// `change` returns whether it calls for a decision.
    fn change(&self, cluster: &ClusterName, change: impl FnOnce(&mut ClusterView) -> bool) {
        let mut inner = self.held();
        if inner.observer.seen_mut(cluster).is_some_and(change) {
            inner.touch(cluster);
        }
    }

    fn held(&self) -> MutexGuard<'_, Inner> {
        self.inner.lock().unpoisoned()
    }

    /// [`Live::submit`], with a second channel that gets the refusals before the first gets their sentence.
    pub(super) fn request(
        &self,
        cluster: &ClusterName,
        request: OperatorRequest,
        (sentences, refusals): (mpsc::UnboundedSender<String>, oneshot::Sender<Vec<Refusal>>),
        now: Mono,
    ) -> Result<(), String> {
        let mut inner = self.lock(now);
        if inner.observer.notes(cluster, now).request.is_some() {
            return Err(format!("another operator's request for {cluster} is in progress"));
        }
        inner.observer.submit(cluster, request, now);
        let signals = inner.signals(cluster);
        signals.requester = Some(Requester { sentences, refusals });
        signals.awaits_polls = signals.end_rest().then_some(now);
        inner.touch(cluster);
        Ok(())
    }

    /// Refuses the operator's request.
    pub(super) fn refuse(&self, cluster: &ClusterName, sentence: &str, refusals: Vec<Refusal>) {
        let mut inner = self.held();
        inner.observer.end_request(cluster);
        if let Some(requester) = inner.signals(cluster).requester.take() {
            // The operator may have gone away. The answer is in the log too.
            let _ = requester.refusals.send(refusals);
            let _ = requester.sentences.send(sentence.to_owned());
        }
    }
}
