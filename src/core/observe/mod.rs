//! One manager's observations: pings, probes, votes and running steps. The manager and the simulator both feed an
//! [`Observer`], and take their votes and their [`View`] from it.

mod applier;
mod ballot;
mod catch_up;
pub mod change;
mod cluster;
mod hold;
mod interference;
mod leadership;
pub mod monitor_lock;
mod process;
pub mod rest;
pub mod schedule;
mod surplus;
#[cfg(test)]
mod tests;
pub mod unwatched;
pub mod yielding;

use std::{
    collections::{BTreeMap, BTreeSet, HashMap},
    hash::{BuildHasherDefault, DefaultHasher},
    sync::Arc,
};

pub use self::ballot::Question;
use self::{cluster::Watch, leadership::Leadership};
use crate::{
    decide::{
        ClusterView, OperatorRequest, StepOrder, View,
        rules::detection::suspect::{Ping, PingHistory},
        view::{FRESH, WitnessProbe},
    },
    model::{
        ClusterName, FailoverId, ManagerId, Micros, Millis, Mono, Observation, Policy, ServerName,
        StepId, StepKind, StepOutcome, Stopwatches,
    },
    state::{ClusterState, GroupState},
};

/// How often a manager calls [`Observer::beat`]. A longer gap means that its process did not run.
pub const PULSE: Micros = Micros(25_000);

/// The stall that discards observations while no cluster is defined. Otherwise the lowest `stall_ms` counts.
const STALL: Micros = Micros(250_000);

/// How many ended steps are remembered for each cluster.
const ENDED: usize = 256;

/// What a view needs from the Raft log and the clocks.
pub struct Frame {
    /// All Raft voters.
    pub voters: BTreeSet<ManagerId>,
    /// The newest format of the log that all managers are known to read.
    pub format: u32,
    /// The agreed state.
    pub group: Arc<GroupState>,
    /// Now.
    pub now: Mono,
    /// Milliseconds since 1970.
    pub wall_ms: u64,
}

/// What a ping has changed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Pinged {
    /// This manager suspected the primary before the ping.
    pub was_suspect: bool,
    /// It suspects the primary now.
    pub is_suspect: bool,
    /// The pause before the next ping, if it is shorter than usual.
    pub again: Option<Millis>,
}

/// Everything that one manager has observed.
pub struct Observer {
    me: ManagerId,
    beat: Mono,
    stalled: Option<(Mono, Micros)>,
    patience: Micros,
    nonce: u64,
    leadership: Leadership,
    intervals: Stopwatches,
    /// Every probe looks its cluster up here. No result depends on the order, and the hasher has no random key.
    clusters: HashMap<ClusterName, Box<Watch>, BuildHasherDefault<DefaultHasher>>,
}

impl Observer {
    /// A manager that has just started.
    pub fn new(me: ManagerId, now: Mono) -> Self {
        Self {
            me,
            beat: now,
            stalled: None,
            patience: STALL,
            nonce: 0,
            leadership: Leadership::none(now),
            intervals: Stopwatches::default(),
            clusters: HashMap::default(),
        }
    }

    /// The manager whose observations these are.
    pub fn me(&self) -> ManagerId {
        self.me
    }

    /// Notes that the process runs. After a stall it discards all pings and votes, and returns the stall's length.
    /// Every method that records or judges evidence calls this first.
    pub fn beat(&mut self, now: Mono) -> Option<Micros> {
        let stall = self.unnoted_stall(now);
        self.beat = self.beat.max(now);
        let gap = stall?;
        self.stalled = Some((now, gap));
        self.clusters.values_mut().for_each(|watch| watch.discard_evidence(now));
        Some(gap)
    }

    /// The time since the last beat, if it is long enough to be a stall.
    fn unnoted_stall(&self, now: Mono) -> Option<Micros> {
        Some(now.since(self.beat)).filter(|gap| *gap > Micros(PULSE.0 + self.patience.0))
    }

    /// The process has stalled since that time.
    pub fn has_stalled_since(&mut self, since: Mono, now: Mono) -> bool {
        self.beat(now);
        self.sees_stall_since(since, now)
    }

    /// As [`Observer::has_stalled_since`], but it notes no beat and discards nothing.
    pub fn sees_stall_since(&self, since: Mono, now: Mono) -> bool {
        self.unnoted_stall(now).is_some() || self.stalled.is_some_and(|(at, _)| at >= since)
    }

    /// The plain notes about a cluster; `None`: it has not been observed yet.
    pub fn seen(&self, cluster: &ClusterName) -> Option<&ClusterView> {
        self.clusters.get(cluster).map(|watch| &watch.view)
    }

    /// The same notes, to add one that no rule of the observer depends on.
    pub fn seen_mut(&mut self, cluster: &ClusterName) -> Option<&mut ClusterView> {
        self.clusters.get_mut(cluster).map(|watch| &mut watch.view)
    }

    /// The same, for a note that must be kept before the cluster's definition has arrived.
    pub fn notes(&mut self, cluster: &ClusterName, now: Mono) -> &mut ClusterView {
        &mut self.watch(cluster, now).view
    }

    /// Records a ping of the primary that began at `began`.
    pub fn pinged(
        &mut self,
        cluster: &ClusterName,
        server: &ServerName,
        began: Mono,
        (ping, policy): (Ping, &Policy),
        now: Mono,
    ) -> Pinged {
        let watch = self.watch(cluster, now);
        watch.pings.take_if(|(name, _)| name != server);
        let (_, pings) =
            watch.pings.get_or_insert_with(|| (server.clone(), PingHistory::new(began)));
        let was_suspect = pings.trouble().is_some();
        pings.record(began, ping);
        if ping == Ping::Answered {
            pings.time(began, now);
        }
        Pinged {
            was_suspect,
            is_suspect: pings.trouble().is_some(),
            again: pings.again(policy, now),
        }
    }

    /// For how long this manager or another has suspected the primary.
    pub fn trouble(&mut self, cluster: &ClusterName, now: Mono) -> Option<Micros> {
        self.beat(now);
        self.clusters.get(cluster)?.trouble(now).map(|since| now.since(since))
    }

    /// For how long this manager's own pings have failed.
    pub fn own_trouble(&mut self, cluster: &ClusterName, now: Mono) -> Option<Micros> {
        self.beat(now);
        self.clusters.get(cluster)?.own_trouble().map(|since| now.since(since))
    }

    /// This manager's pings of a server; `None`: it pings another server of the cluster, or none.
    pub fn pings(&self, cluster: &ClusterName, server: &ServerName) -> Option<&PingHistory> {
        let (name, pings) = self.clusters.get(cluster)?.pings.as_ref()?;
        (name == server).then_some(pings)
    }

    /// How long a ping of the primary may be under way before it is recorded as silent: half the adaptive deadline.
    /// The other half is for new connections and polls, which may still clear the primary. `None`: the ping runs to
    /// its own deadline.
    pub fn overdue(
        &self,
        cluster: &ClusterName,
        server: &ServerName,
        policy: &Policy,
    ) -> Option<Micros> {
        Some(Micros(self.pings(cluster, server)?.deadline(policy)?.0 / 2))
    }

    /// Another manager has suspected the primary for `span`.
    pub fn nudged(&mut self, cluster: &ClusterName, span: Micros, now: Mono) {
        self.watch(cluster, now).nudged = Some((now, now.minus(span)));
    }

    /// Records a probe of a server. Returns whether it shows a change that may call for a decision.
    pub fn looked(&mut self, state: &ClusterState, look: Observation, now: Mono) -> bool {
        self.watch(&state.definition.name, now).record(state, look, now)
    }

    /// Records a probe of a witness. Returns whether it shows a change that may call for a decision, and the pause before
    /// the next probe.
    pub fn probed_witness(
        &mut self,
        state: &ClusterState,
        name: &ServerName,
        probe: WitnessProbe,
        now: Mono,
    ) -> (bool, Millis) {
        let (watch, policy) = (self.watch(&state.definition.name, now), &state.definition.policy);
        let answers = probe.seen.is_ok();
        let is_news = watch.record_witness(state, name, probe, now);
        // The gate compares the witness's transactions with the last ones that the primary was seen to commit.
        let is_awaited = watch.trouble(now).is_some_and(|since| now.since(since) < FRESH)
            && state.attempt.is_none();
        let is_changing = state.attempt.is_some()
            || state.repairs.contains_key(name)
            || now.since(watch.view.progress_at) < FRESH;
        let pause = match (answers && is_awaited, answers && (is_changing || is_news)) {
            (true, _) => policy.doubt_interval_ms,
            (false, true) => Millis(100),
            (false, false) => Millis(1000),
        };
        (is_news, pause.min(policy.watch_interval_ms.max(Millis(100))))
    }

    /// Whether the cluster is [at rest](rest::is_at_rest), by the observations as they are. It copies none of them.
    pub fn is_at_rest(&self, state: &ClusterState, now: Mono) -> bool {
        let watch = self.clusters.get(&state.definition.name);
        watch.zip(state.primary()).is_some_and(|(watch, primary)| {
            let hearing = watch.hearing(&state.definition, primary, now);
            watch.trouble(now).is_none()
                && !rest::is_interrupted(&watch.view, now)
                && rest::is_at_rest(state, (&watch.view, &hearing), self.leadership.since, now)
        })
    }

    /// An acker's relay log is about to be known as intact. Until then a failover would be refused.
    pub fn awaits_vouching(&self, state: &ClusterState) -> bool {
        let watch = self.clusters.get(&state.definition.name);
        watch.zip(state.primary_term()).is_some_and(|(watch, primary_term)| {
            let seen = &watch.view;
            // The primary counts a drained replica until that replica's new connection has replaced the old one.
            let is_settling = seen.unarmed.is_some()
                && seen.observations.get(&primary_term.primary).is_some_and(|look| {
                    look.seen.is_ok() && seen.ended.values().any(|at| look.at.since(*at) < FRESH)
                });
            is_settling || watch.vouches.is_awaited(primary_term, seen.observations.values())
        })
    }

    /// Records a secondary check that began at `began`.
    pub fn checked(&mut self, cluster: &ClusterName, began: Mono, is_confirmed: bool) {
        if let Some(watch) = self.clusters.get_mut(cluster) {
            watch.checked = Some((began, is_confirmed));
        }
    }

    /// A secondary check that began within `span` has confirmed the outage.
    pub fn has_confirmed(&self, cluster: &ClusterName, span: Micros, now: Mono) -> bool {
        let checked = self.clusters.get(cluster).and_then(|watch| watch.checked);
        checked.is_some_and(|(began, is_confirmed)| is_confirmed && now.since(began) <= span)
    }

    /// Records the server that answered at an address. No repair rests on the answer if a step may have moved the address
    /// since the probe began.
    pub fn saw_vip(
        &mut self,
        cluster: &ClusterName,
        address: &str,
        began: Mono,
        holder: Result<String, String>,
    ) {
        if let Some(watch) = self.clusters.get_mut(cluster) {
            watch.record_vip(address, began, holder);
        }
    }

    /// The end of a step that this leader began at `began` is committed.
    pub fn step_recorded(
        &mut self,
        order: &StepOrder,
        outcome: &StepOutcome,
        began: Mono,
        now: Mono,
    ) {
        if let Some(watch) = self.clusters.get_mut(&order.place.cluster) {
            watch.vouches.followed(order, outcome, began, now);
            if let (StepKind::TakeVip { vip }, Some(_)) = (&order.record.goal, outcome.evidence()) {
                watch.view.vip_histories.entry(vip.address.clone()).or_default().note_repair(now);
            }
            if let (StepKind::DropVips { vips } | StepKind::Fence { vips }, Some(_)) =
                (&order.record.goal, outcome.evidence())
                && let Some(audit) = watch.view.audits.get_mut(&order.record.target)
                && let Some(host) = &mut audit.host
            {
                host.addresses.retain(|it| vips.iter().all(|vip| vip.address.parse() != Ok(*it)));
            }
        }
    }

    /// A step has ended on this leader.
    pub fn step_ended(&mut self, cluster: &ClusterName, step: StepId, now: Mono) {
        let Some(watch) = self.clusters.get_mut(cluster) else { return };
        watch.doubt_vips(step, now);
        let seen = &mut watch.view;
        seen.running.remove(&step);
        seen.amounts.remove(&step);
        seen.ended.insert(step, now);
        while seen.ended.len() > ENDED {
            seen.ended.pop_first();
        }
    }

    /// Takes an operator's request. Only votes that are asked for from now on count for it.
    pub fn submit(&mut self, cluster: &ClusterName, request: OperatorRequest, now: Mono) {
        let watch = self.watch(cluster, now);
        watch.view.request = Some(request);
        (watch.view.survey, watch.view.last_survey, watch.view.asked_at) = (None, None, None);
        watch.discard_votes();
    }

    /// The operator's request has been refused or withdrawn.
    pub fn end_request(&mut self, cluster: &ClusterName) {
        if let Some(seen) = self.seen_mut(cluster) {
            (seen.request, seen.asked_at) = (None, None);
        }
    }

    /// Takes a new replicated state, and returns the attempts that have started since the last one.
    pub fn agreed(&mut self, group: &GroupState, now: Mono) -> Vec<FailoverId> {
        self.agreed_on(group, group.clusters.keys(), now)
    }

    /// [`Observer::agreed`], where only these clusters were added, changed or removed.
    pub fn agreed_on<'a>(
        &mut self,
        group: &GroupState,
        changed: impl IntoIterator<Item = &'a ClusterName>,
        now: Mono,
    ) -> Vec<FailoverId> {
        self.beat(now);
        let mut started = Vec::new();
        for name in changed {
            let last = group.get(name).and_then(|it| it.last_failover.as_ref());
            self.intervals.follow(
                name,
                last.map(|it| (it.epoch, it.passed_ms(group.clock_ms))),
                now,
            );
            match group.get(name) {
                Some(cluster) => started.extend(self.watch(name, now).follow_record(cluster, now)),
                None => drop(self.clusters.remove(name)),
            }
        }
        // A probe may have ended after its cluster was removed.
        if self.clusters.len() > group.clusters.len() {
            self.clusters.retain(|name, _| group.clusters.contains_key(name));
        }
        let stalls = group.iter().map(|(_, it)| Micros::from(it.definition.policy.stall_ms));
        self.patience = stalls.min().unwrap_or(STALL);
        started
    }

    /// A copy of all observations, for one decision.
    pub fn view(&mut self, frame: Frame) -> View {
        let group = frame.group.clone();
        let mut view = self.empty_view(frame);
        group.clusters.keys().for_each(|name| self.add_to(&mut view, name));
        view
    }

    /// Copies the observations of one cluster into a view.
    pub fn add_to(&mut self, view: &mut View, name: &ClusterName) {
        if let Some(cluster) = view.group.get(name) {
            view.clusters
                .insert(name.clone(), self.watch(name, view.now).snapshot(cluster, view.now));
        }
    }

    /// A view without the observations of any cluster.
    pub fn empty_view(&mut self, frame: Frame) -> View {
        let Frame { voters, format, group, now, wall_ms } = frame;
        self.beat(now);
        View {
            me: self.me,
            term: self.leadership.term,
            voters,
            format,
            group,
            now,
            stalled: self.stalled,
            intervals: self.intervals.clone(),
            leads_since: self.leadership.since,
            handed_at: self.leadership.handed_at,
            wall_ms,
            clusters: BTreeMap::new(),
        }
    }

    fn watch(&mut self, cluster: &ClusterName, now: Mono) -> &mut Watch {
        self.beat(now);
        if !self.clusters.contains_key(cluster) {
            self.clusters.insert(cluster.clone(), Box::new(Watch::new(now)));
        }
        self.clusters.get_mut(cluster).expect("it was just inserted")
    }
}
