//! One manager's observations of one cluster.

use std::collections::{BTreeMap, BTreeSet};

use super::{
    applier::Appliers,
    catch_up::CatchUp,
    change,
    hold::Holds,
    interference::Interferences,
    rest,
    surplus::{self, Surplus},
};
use crate::{
    decide::{
        ClusterView,
        rules::{
            detection::{
                hear::{End, Tracker},
                suspect::PingHistory,
            },
            server::{ackers::Attendance, harden, member, vouch::Vouches},
        },
        view::{FRESH, WitnessProbe},
    },
    model::{
        AccountChange, Applier, Attempt, Ballot, Boot, ClusterDefinition, CountedBallot,
        FailoverId, GtidSet, Hearing, ManagerId, MhaScript, Micros, Mono, Observation, Outcome,
        Receiver, Route, ServerDefinition, ServerFacts, ServerName, StepId, StepKind, StepRecord,
        Tally, rewind::RewindTask,
    },
    state::ClusterState,
};

/// How long another manager's suspicion keeps the leader asking for votes.
pub(super) const NUDGE: Micros = Micros(500_000);

#[derive(Default)]
pub(super) struct Watch {
    pub(super) view: ClusterView,
    /// The pings of the primary of that name.
    pub(super) pings: Option<(ServerName, PingHistory)>,
    trackers: BTreeMap<ServerName, Tracker>,
    /// When the first probe ended that showed each witness without its connection to the primary.
    disconnected: BTreeMap<ServerName, Mono>,
    pub(super) vouches: Vouches,
    attendance: Attendance,
    catch_up: CatchUp,
    surplus: Surplus,
    interferences: Interferences,
    appliers: Appliers,
    holds: Holds,
    /// The primary that the observations were last compared with.
    primary: Option<ServerName>,
    /// The leader's newest question, without the answers.
    pub(super) tally: Option<Tally>,
    /// Each manager's newest vote, and when it was asked for.
    pub(super) counted: BTreeMap<ManagerId, (Ballot, Mono)>,
    /// When another manager reported its suspicion, and when that suspicion began.
    pub(super) nudged: Option<(Mono, Mono)>,
    /// When the last secondary check began, and whether it confirmed the outage.
    pub(super) checked: Option<(Mono, bool)>,
    /// The primary's commits wait for acknowledgements, and an acker gives none.
    pub(super) misses_acker: bool,
    record: Option<Record>,
    /// The writer VIP's address, and the UUID of the server that must answer there.
    writer: Option<(String, String)>,
    /// The servers' replication accounts in the last definition.
    accounts: BTreeSet<String>,
    /// The repair tasks on record that may run for long, and that move no VIP.
    lasting: BTreeSet<StepId>,
    /// The tasks of [`is_in_series`] that are on record or still run. Each probe of a VIP outlasts them.
    in_series: BTreeSet<StepId>,
    /// When the last other step ended.
    vips_moved_at: Option<Mono>,
}

/// The replicated record of attempts, as far as a change of it counts as progress.
#[derive(Clone, Copy, PartialEq, Eq)]
struct Record {
    epoch: u64,
    progress: usize,
    is_open: bool,
}

/// Whether a repair task gives no host a VIP, and its runs follow each other faster than a dead VIP can be probed. That holds
/// for the changes of `harden`, and for the further tries of a rewind's preparation, which may wait for disk space.
fn is_in_series(task: &StepRecord) -> bool {
    let is_retried = task.runs.len() > 1 || task.has_failed();
    harden::is_asked_for(&task.goal)
        || is_retried && matches!(task.goal, StepKind::Rewind { task: RewindTask::Prepare { .. } })
}

impl Watch {
    pub(super) fn new(now: Mono) -> Self {
        Self { view: ClusterView { progress_at: now, ..ClusterView::default() }, ..Self::default() }
    }

    pub(super) fn discard_evidence(&mut self, now: Mono) {
        if let Some((_, pings)) = &mut self.pings {
            pings.stall(now);
        }
        self.nudged = None;
        self.discard_votes();
    }

    pub(super) fn discard_votes(&mut self) {
        self.tally = None;
        self.counted.clear();
    }

    pub(super) fn has_open_attempt(&self) -> bool {
        self.record.is_some_and(|record| record.is_open)
    }

    pub(super) fn own_trouble(&self) -> Option<Mono> {
        self.pings.as_ref()?.1.trouble()
    }

    /// When the present suspicion began, by this manager's pings or by another's recent report.
    pub(super) fn trouble(&self, now: Mono) -> Option<Mono> {
        let told = self.nudged.filter(|(at, _)| now.since(*at) < NUDGE).map(|(_, since)| since);
        self.own_trouble().into_iter().chain(told).min()
    }

    /// The cluster has no secondary check, or one that began during this outage has confirmed it.
    pub(super) fn is_confirmed(&self, state: &ClusterState) -> bool {
        let mut hooks = state.definition.hooks.iter().filter_map(|hook| hook.mha);
        let is_asked = hooks.any(|mha| mha.script == MhaScript::SecondaryCheck);
        let since = self.own_trouble().unwrap_or_default();
        !is_asked || self.checked.is_some_and(|(began, confirmed)| confirmed && began >= since)
    }

    /// A replica was receiving at its last probe, and this manager is late with the next one. Its vote would lack that
    /// replica's veto.
    pub(super) fn is_behind(&self, definition: &ClusterDefinition, now: Mono) -> bool {
        let looks = definition.servers.iter().filter_map(|it| self.view.observations.get(&it.name));
        let mut outdated = looks.filter(|look| now.since(look.at) > FRESH);
        outdated.any(|look| {
            let link = look.seen.as_ref().ok().and_then(|facts| facts.replica.as_ref());
            link.is_some_and(|link| link.receiver == Receiver::On)
        })
    }

    /// Records a probe, unless a newer one of that server has ended first. Returns whether it shows a change.
    pub(super) fn record(
        &mut self,
        state: &ClusterState,
        mut look: Observation,
        now: Mono,
    ) -> bool {
        if self.view.observations.get(&look.server).is_some_and(|old| look.at < old.at) {
            return false;
        }
        // The GTIDs of a restored MariaDB server do not name the earlier primaries, so it would never seem to have caught up.
        if let Some(facts) =
            look.seen.as_mut().ok().filter(|it| it.family() == crate::model::Family::MariaDb)
        {
            facts.join(&state.logs());
        }
        self.follow_primary(state);
        let stage = (state.epoch, state.attempt.is_some());
        self.view.stage = match self.view.stage {
            None => Some((stage, Mono::default())),
            Some((known, since)) => Some((stage, if known == stage { since } else { now })),
        };
        self.trackers.entry(look.server.clone()).or_default().record_ended(&look, now);
        self.view.account_changes.probed(&look, state.is_primary(&look.server), now);
        if let Ok(facts) = &look.seen {
            if state.primary() == Some(&look.server) && facts.is_writable() {
                self.view.seen_writable = Some(look.at);
                self.view.writable_start = facts.conditions.started_at.or(self.view.writable_start);
            }
            match facts.is_writable()
                || crate::decide::rules::routing::vip_placement::is_replicating(facts)
            {
                true => _ = self.view.stale_since.remove(&look.server),
                false => _ = self.view.stale_since.entry(look.server.clone()).or_insert(look.at),
            }
            match facts.boot {
                Boot::Open => drop(self.view.start_open.insert(look.server.clone())),
                Boot::ReadOnly => drop(self.view.start_open.remove(&look.server)),
                Boot::Unknown => {}
            }
            self.note_kills(state, &look, facts, now);
        }
        if let Some(primary_term) = state.primary_term() {
            self.vouches.know_witnesses(state.witnesses.values().map(|it| &it.definition));
            self.vouches.know_primary(
                &primary_term.primary,
                member::known_uuid(state, &primary_term.primary),
            );
            self.vouches.know_moves(state);
            self.vouches.record_ended(primary_term, &look, now);
            if let Some(primary) = state.definition.server(&primary_term.primary) {
                self.attendance.record(primary_term, (&primary.host, primary.port), &look);
                self.view.absent = self.attendance.absent();
                self.view.stuck = self.attendance.stuck();
            }
            self.misses_acker = rest::misses_acker(primary_term, &self.view);
        }
        if self.catch_up.record(state, &self.view, &look) {
            self.view.progress_at = now;
        }
        let server = look.server.clone();
        let is_primary = state.primary() == Some(&server)
            && look.seen.as_ref().is_ok_and(|it| member::is_itself(state, &server, it));
        let has_new_surplus = is_primary && self.surplus.record(&mut self.view, &look);
        let has_interference = self.interferences.record((state, &mut self.view), &look, now);
        let has_error = self.appliers.record((state, &mut self.view), &look);
        let has_hold = self.holds.record((state, &mut self.view), &look);
        let before = self.view.replace_probe(look, now);
        let is_news = change::is_news(before, &self.view.observations[&server]);
        self.view.vouched = self.vouches.standing(self.view.observations.values());
        self.view.unarmed = self.vouches.unarmed();
        self.view.committed =
            state.primary().map(|it| self.vouches.committed(it)).unwrap_or_default();
        is_news || has_new_surplus || has_interference || has_error || has_hold
    }

    /// Drops the findings about an earlier primary's transactions. The record supplies them while the primary does not answer.
    fn follow_primary(&mut self, state: &ClusterState) {
        if self.primary.as_ref() != state.primary() {
            self.primary = state.primary().cloned();
            (
                self.surplus,
                self.view.surplus,
                self.view.dropped,
                self.view.committed,
                self.view.paired,
                self.view.writable_start,
                self.view.killed_at,
            ) = Default::default();
        }
        let silent = state.primary().filter(|it| self.view.answer_if_up(it).is_none());
        if let Some(lacked) = silent.and_then(|it| state.members.get(it)?.traits.lacked.as_ref()) {
            self.view.dropped = self.view.dropped.union(lacked);
        }
    }

    /// Records a probe of a witness, unless a newer one has ended first. Returns whether it shows a change.
    pub(super) fn record_witness(
        &mut self,
        state: &ClusterState,
        name: &ServerName,
        probe: WitnessProbe,
        now: Mono,
    ) -> bool {
        if self.view.witnesses.get(name).is_some_and(|old| probe.at < old.at) {
            return false;
        }
        if let Some((primary_term, primary)) =
            state.primary_term().zip(state.primary().and_then(|it| state.definition.server(it)))
        {
            let copy = probe.seen.as_ref().ok().and_then(|facts| facts.copy.as_ref());
            let acknowledges =
                copy.is_some_and(|it| it.acknowledges_to((&primary.host, primary.port)));
            self.attendance.note(primary_term, name, acknowledges, probe.at);
            if let Some(copy) = copy.filter(|_| acknowledges) {
                // The position of a witness stays at the end of its last whole transaction. Heartbeats move only a few bytes.
                let read = crate::model::LogPoint {
                    file: String::new(),
                    position: copy.moved_bytes >> 16,
                };
                self.attendance.note_position(name, (&read, &copy.holding.received), probe.at);
            }
            self.view.absent = self.attendance.absent();
            self.misses_acker = rest::misses_acker(primary_term, &self.view);
        }
        self.view.tried(Route::Witness(name.clone()), probe.seen.is_ok(), now);
        if let Ok(facts) = &probe.seen {
            surplus::record_witness(&mut self.view, name, facts);
            match facts.copy.as_ref().is_some_and(|it| it.is_connected) {
                true => _ = self.disconnected.remove(name),
                false => _ = self.disconnected.entry(name.clone()).or_insert(now),
            }
        }
        self.view.note_witness_position(name, &probe);
        let before = self.view.witnesses.insert(name.clone(), probe.clone());
        self.forget_witnesses(state);
        self.note_pairs(state);
        change::is_witness_news(before, probe)
    }

    /// Updates [`ClusterView::paired`].
    fn note_pairs(&mut self, state: &ClusterState) {
        let epoch = state.primary_term().map(|it| it.epoch);
        let copies =
            self.view.witnesses.values().filter_map(|it| it.seen.as_ref().ok()?.copy.as_ref());
        let mut earlier = GtidSet::empty();
        for copy in copies.filter(|it| it.is_paired && Some(it.source.epoch) == epoch) {
            self.view.paired = self.view.paired.union(&earlier.common(&copy.holding.received));
            earlier = earlier.union(&copy.holding.received);
        }
    }

    /// See [`super::Observer::saw_vip`].
    pub(super) fn record_vip(
        &mut self,
        address: &str,
        began: Mono,
        holder: Result<String, String>,
    ) {
        if self.view.progress_at >= began {
            return;
        }
        // A dead primary explains a dead VIP.
        if self.has_open_attempt()
            || self.primary.as_ref().is_none_or(|it| self.view.answer_if_up(it).is_none())
        {
            self.view.vip_histories.remove(address);
        } else {
            let home = self
                .writer
                .as_ref()
                .filter(|(writer, _)| writer == address)
                .map(|(_, uuid)| uuid.as_str());
            let history = self.view.vip_histories.entry(address.to_owned()).or_default();
            history.record(began, &holder, home);
        }
        let may_move = |it| !self.lasting.contains(it) && !self.in_series.contains(it);
        if !self.view.running.keys().any(may_move) && self.vips_moved_at < Some(began) {
            self.view.vips.insert(address.to_owned(), holder);
        }
    }

    /// Drops the probes of the VIPs, if the step that has ended may have moved one.
    pub(super) fn doubt_vips(&mut self, step: StepId, now: Mono) {
        if !self.in_series.contains(&step) {
            self.vips_moved_at = Some(now);
            self.view.vips.clear();
        }
    }

    /// Drops the audits of the fence agents that have left the definition.
    fn forget_fence_agents(&mut self, definition: &ClusterDefinition) {
        for (name, audit) in &mut self.view.audits {
            let is_current = |it: &crate::model::PowerAudit| {
                definition.fence_agent(name).is_some_and(|agent| agent.has_target_of(&it.agent))
            };
            if audit.power.take_if(|it| !is_current(it)).is_some() {
                self.view.lost.remove(&Route::Power(name.clone()));
            }
        }
    }

    /// Drops the probes of the witnesses that have left the record.
    fn forget_witnesses(&mut self, state: &ClusterState) {
        self.view.witnesses.retain(|name, _| state.witnesses.contains_key(name));
        self.disconnected.retain(|name, _| state.witnesses.contains_key(name));
        self.view.lost.retain(|route, _| !matches!(route, Route::Witness(name) if !state.witnesses.contains_key(name)));
    }

    /// Notes a `KILL` on a MariaDB primary while a commit was waiting that no replica has been seen to receive since.
    /// Other `KILL` statements are routine: a semi-sync replica sends one whenever it stops, and so do the managers' steps.
    fn note_kills(
        &mut self,
        state: &ClusterState,
        look: &Observation,
        facts: &ServerFacts,
        now: Mono,
    ) {
        let Some(before) = self.view.observations.get(&look.server) else { return };
        let Ok(earlier) = &before.seen else { return };
        let kills = earlier.conditions.kills;
        let copy = |name: &ServerName| self.view.witness(name, now)?.copy.as_ref();
        // A returning witness kills its own former connection.
        let returning = state.witnesses.iter().filter(|(name, it)| {
            copy(name).is_none_or(|it| !it.is_connected || it.fault.is_some())
                && earlier
                    .inbound
                    .as_ref()
                    .is_some_and(|all| all.dumps.contains(&it.definition.replication_account))
        });
        let has_risen =
            kills.is_some_and(|it| facts.conditions.kills > Some(it + returning.count() as u64));
        let is_unreceived = || {
            let others = self.view.observations.values().filter(|it| it.server != look.server);
            let mut replicas = others.filter_map(|it| it.seen.as_ref().ok());
            earlier.semi_sync.as_ref().is_some_and(|it| it.waiting > 0)
                && !replicas.any(|it| earlier.executed.is_subset(&it.received()))
                && state
                    .witnesses
                    .keys()
                    .filter_map(copy)
                    .filter(|it| earlier.executed.beyond(&it.holding.received).is_empty())
                    .count()
                    < 2
        };
        if has_risen && state.primary() == Some(&look.server) && is_unreceived() {
            let mut changes = self.view.ended.values().chain([&self.view.progress_at]);
            let is_quiet = state.attempt.is_none() && !state.repairs.contains_key(&look.server);
            if is_quiet && changes.all(|at| *at < before.at) {
                self.view.killed_at = Some(now);
            }
        }
    }

    /// Whether each other server still receives from the primary.
    pub(super) fn hearing(
        &self,
        definition: &ClusterDefinition,
        primary: &ServerName,
        now: Mono,
    ) -> BTreeMap<ServerName, Hearing> {
        let Some(source) = definition.server(primary) else { return BTreeMap::new() };
        let judge = |server: &ServerDefinition| {
            let look = self.view.observations.get(&server.name);
            // A replica of a relay is no witness of the primary.
            let link =
                self.view.answer_if_up(&server.name).and_then(|facts| facts.replica.as_ref());
            let relays = definition.relays_of(&server.name, primary);
            let is_chained = link.is_some_and(|link| relays.iter().any(|it| link.follows(it)));
            let tracker = self.trackers.get(&server.name).filter(|_| !is_chained);
            let heard = tracker.map(|tracker| tracker.judge(look, source, &definition.policy, now));
            (server.name.clone(), heard.unwrap_or(Hearing::Unknown))
        };
        definition.servers.iter().filter(|server| server.name != *primary).map(judge).collect()
    }

    /// [`Self::hearing`] for a vote. While this manager's pings fail, a replica that only catches up with what the primary
    /// had sent before counts as silent. Repairs use the plain hearing, because such a receiver works.
    pub(super) fn signs_of_life(
        &self,
        definition: &ClusterDefinition,
        primary: &ServerName,
        now: Mono,
    ) -> BTreeMap<ServerName, Hearing> {
        let mut hearing = self.hearing(definition, primary, now);
        let pings =
            self.pings.as_ref().filter(|(name, it)| name == primary && it.trouble().is_some());
        let Some(answered) = pings.and_then(|(_, it)| it.answered()) else { return hearing };
        let mut ends = self.ends_of_replicas(definition, primary, &hearing);
        ends.extend(self.ends_of_witnesses(primary, now));
        let only_catches_up = |name: &ServerName| {
            let (tracker, look) = (self.trackers.get(name)?, self.view.observations.get(name)?);
            let link = look.seen.as_ref().ok()?.replica.as_ref()?;
            Some(ends.iter().any(|end| tracker.only_catches_up((link, look.at), end, answered)))
        };
        for (name, heard) in &mut hearing {
            if matches!(heard, Hearing::Hears { .. }) && only_catches_up(name) == Some(true) {
                *heard = Hearing::Silent { age: now.since(answered) };
            }
        }
        hearing
    }

    /// The ends of the replicas that have lost the primary, or that a failover has stopped. A failover discards the slow
    /// replica's buffer, so only replicas count that can pass their transactions on.
    fn ends_of_replicas(
        &self,
        definition: &ClusterDefinition,
        primary: &ServerName,
        hearing: &BTreeMap<ServerName, Hearing>,
    ) -> Vec<End<'_>> {
        let mut ends = Vec::new();
        for (name, heard) in hearing {
            let has_ended = match heard {
                Hearing::Disconnected | Hearing::Silent { .. } => true,
                Hearing::NotListening => self.has_open_attempt(),
                Hearing::Hears { .. } | Hearing::Unknown => false,
            };
            let facts =
                self.view.answer_if_up(name).filter(|it| it.log_bin && it.log_replica_updates);
            let Some(link) = facts.and_then(|it| it.replica.as_ref()) else { continue };
            let is_donor =
                link.applier == Applier::On && link.delay_seconds == 0 && link.filters.is_empty();
            if has_ended
                && is_donor
                && definition.server(primary).is_some_and(|it| link.follows(it))
            {
                ends.extend(
                    self.trackers.get(name).and_then(|it| it.end(link, &definition.policy)),
                );
            }
        }
        ends
    }

    /// The ends of the witnesses that have lost the primary.
    fn ends_of_witnesses(&self, primary: &ServerName, now: Mono) -> Vec<End<'_>> {
        let mut ends = Vec::new();
        for (name, since) in &self.disconnected {
            let copy = self.view.witness(name, now).and_then(|it| it.copy.as_ref());
            if let Some(copy) = copy.filter(|it| it.is_complete && it.source.primary == *primary) {
                let (source, position) = (copy.source.identity.as_str(), &copy.position);
                ends.push(End { source, position, sent_by: *since, lost_by: *since });
            }
        }
        ends
    }

    /// Notes the accounts that a new definition or a repair task changes. Every manager reads that from the replicated
    /// state, so a new leader knows it too.
    fn follow_accounts(&mut self, cluster: &ClusterState, now: Mono) {
        let changes = &mut self.view.account_changes;
        let named = cluster.definition.servers.iter().map(|it| it.replication_account.clone());
        let before = std::mem::replace(&mut self.accounts, named.collect());
        for account in self.accounts.difference(&before).filter(|_| !before.is_empty()) {
            changes.begin(account, AccountChange::Named);
        }
        changes.end_all(now);
        for step in cluster.repairs.values() {
            let Some((account, change)) = AccountChange::of(&step.goal) else { continue };
            if step.has_failed() {
                changes.cancel(account, change);
            } else {
                changes.begin(account, change);
            }
        }
    }

    /// Notes when an attempt starts, makes progress, or is undone. Returns an attempt that has just started.
    pub(super) fn follow_record(
        &mut self,
        cluster: &ClusterState,
        now: Mono,
    ) -> Option<FailoverId> {
        self.forget_witnesses(cluster);
        self.forget_fence_agents(&cluster.definition);
        self.follow_accounts(cluster, now);
        let lasting = cluster.repairs.values().filter(|it| {
            use StepKind::{Examine, Follow, Rebuild, SaveExtra, StartServer};
            matches!(
                it.goal,
                Follow { .. } | Rebuild { .. } | Examine { .. } | SaveExtra { .. } | StartServer
            )
        });
        self.lasting = lasting.map(|it| it.id).collect();
        // A task leaves the record a moment before its run ends.
        self.in_series.retain(|it| self.view.running.contains_key(it));
        self.in_series
            .extend(cluster.repairs.values().filter(|it| is_in_series(it)).map(|it| it.id));
        // An undrain may come before the server's next probe, and the change must not be recorded again then.
        self.view.interferences.retain(|server, (change, _)| {
            cluster.members.get(server).is_some_and(|it| !it.allows_for(*change))
        });
        let home = cluster.primary().and_then(|it| member::known_uuid(cluster, it));
        self.writer = cluster
            .definition
            .writer
            .as_ref()
            .zip(home)
            .map(|(vip, uuid)| (vip.address.clone(), uuid.into()));
        let open = cluster.attempt.as_ref();
        let progress = open.map_or(cluster.history.len(), Attempt::progress);
        let record = Record { epoch: cluster.epoch.0, progress, is_open: open.is_some() };
        let before = self.record.replace(record).filter(|before| *before != record)?;
        self.view.progress_at = now;
        self.view.vips.clear();
        self.view.vip_histories.clear();
        if before.is_open && !record.is_open {
            self.view.opened_at = None;
            let last = cluster.last_closed().and_then(|attempt| attempt.outcome.as_ref());
            if matches!(last, Some(Outcome::Aborted { .. })) {
                self.view.aborted_at = Some(now);
            }
        }
        let started = open.filter(|_| before.epoch < record.epoch)?;
        self.view.opened_at = Some(now);
        self.view.last_opened = Some((started.epoch(), now));
        self.view.running.clear();
        self.view.ended.clear();
        self.view.request = None;
        Some(started.id.clone())
    }

    pub(super) fn snapshot(&mut self, cluster: &ClusterState, now: Mono) -> ClusterView {
        self.follow_primary(cluster);
        let doubt = self.trouble(now).map(|since| now.since(since));
        if doubt.is_none() && self.view.request.is_none() {
            self.view.asked_at = None;
        }
        let aged = |(id, (ballot, sent)): (&ManagerId, &(Ballot, Mono))| {
            (*id, CountedBallot { ballot: ballot.clone(), age: now.since(*sent) })
        };
        let mut view = self.view.clone();
        view.join(&cluster.logs());
        view.doubt = doubt;
        view.tally = self
            .tally
            .clone()
            .map(|tally| Tally { ballots: self.counted.iter().map(aged).collect(), ..tally });
        if let Some(primary) = cluster.primary() {
            view.hearing = self.hearing(&cluster.definition, primary, now);
        }
        view
    }
}
