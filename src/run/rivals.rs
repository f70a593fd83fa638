//! Checks whether MHA or another group manages a cluster.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use conclave_core::{
    decide::view::place,
    model::{ClusterName, Millis, ServerFacts, ServerName, Term, Token},
    observe::monitor_lock::{Holder, MonitorLock, Sighting},
    observe::schedule::{
        Pause, Rank, Until,
        durations::{CLAIM_CHECK, LOCK_CHECK, STRETCHED_LOCK_CHECK, UNMARKED_CLAIM_CHECK},
    },
    ports::{Clock, Place, PortError},
    state::{ClusterState, GroupState},
};
use futures::future::join_all;

use super::{
    live::Bell,
    probe::{State, Supervisor, target},
};
use crate::{
    adapters::mysql::{Claim, MhaLock, Sentry},
    clock::SystemClock,
};

impl Supervisor {
    /// Checks MHA's monitor lock on the primary. One manager of the group holds it for all.
    pub(super) async fn rivals(&self, state: &State, cluster: &ClusterName, primary: &ServerName) {
        let Some((place, policy)) = target(state, cluster, primary) else { return };
        let mut sentry = None;
        let mut lock =
            MonitorLock::after(self.live.with_probes(cluster, |seen| seen.rival.clone()));
        loop {
            let Some(agreed) = state.borrow().clusters.get(cluster).cloned() else { return };
            let mut is_awaited = false;
            if self.live.is_taken_over(cluster)
                || agreed.ceded_to.is_some()
                || agreed.definition.policy.watch_only
            {
                // The other manager needs the lock.
                (sentry, lock) = Default::default();
            } else if let Some(sentry) = self.sentry(&mut sentry, &place, MhaLock::Monitor) {
                let found = self
                    .monitor_of_primary(
                        sentry,
                        &place,
                        lock.rival().is_none(),
                        policy.connect_deadline_ms,
                    )
                    .await;
                let (was_awaited, reaches_none) = self.live.with_probes(cluster, |seen| {
                    (seen.awaits_lock_check, seen.contacts.is_empty())
                });
                let others = match (was_awaited || lock.is_contested())
                    && !matches!(found, Sighting::Held(_))
                {
                    true => Box::pin(self.monitors_of_replicas(&agreed)).await,
                    false => Vec::new(),
                };
                lock.record(&found, &others);
                is_awaited =
                    found == Sighting::Down && reaches_none || was_awaited && lock.is_undecided();
            }
            let rival = lock.rival();
            self.live.saw_monitor(
                cluster,
                rival.map(|it| it.session.clone()),
                rival.is_some_and(|it| it.is_group),
            );
            self.live.note_lock_check(cluster, is_awaited, SystemClock.now());
            drop(agreed);
            self.between_lock_checks(cluster, lock.is_contested() || is_awaited).await;
        }
    }

    /// Checks the lock on the primary. With `takes`, this manager takes a free lock.
    async fn monitor_of_primary(
        &self,
        sentry: &mut Sentry,
        place: &Place,
        takes: bool,
        patience: Millis,
    ) -> Sighting {
        // Holding the lock takes a connection. While probes are stretched, only the leader spends one.
        let shares = self.pace.now().is_stretched() && !self.is_leader();
        let _turn = if shares { self.turn(place).await } else { None };
        let deadline = SystemClock.now().plus(patience);
        let holder = match shares {
            true => sentry.look_out_over((&self.mysql, place), deadline).await,
            false => sentry.look_out(takes, deadline).await,
        };
        self.sighting(place, sentry, holder)
    }

    fn sighting(
        &self,
        at: &Place,
        sentry: &Sentry,
        holder: Result<Option<String>, PortError>,
    ) -> Sighting {
        match holder {
            Ok(Some(session)) => {
                Sighting::Held(Holder { session, is_group: sentry.has_found_group() })
            }
            Ok(None) => Sighting::Free,
            Err(error) => {
                tracing::debug!(cluster = %at.cluster, %error, "cannot check MHA's lock");
                let is_up = self
                    .live
                    .with_probes(&at.cluster, |seen| seen.contacts.contains_key(&at.server.name));
                if is_up { Sighting::Missed } else { Sighting::Down }
            }
        }
    }

    /// Checks the lock on each server that another manager may have promoted.
    async fn monitors_of_replicas(&self, cluster: &ClusterState) -> Vec<Sighting> {
        let deadline = SystemClock.now().plus(cluster.definition.policy.connect_deadline_ms);
        let is_replica = |name: &ServerName| {
            self.live.with_probes(&cluster.definition.name, |seen| {
                seen.answer_if_up(name).is_some_and(|it| it.read_only && it.replica_is_running())
            })
        };
        let others: Vec<&ServerName> = cluster
            .members
            .keys()
            .filter(|name| !cluster.is_primary(name) && !is_replica(name))
            .collect();
        let asked = others.iter().map(|name| async move {
            let (at, mut sentry) = (place(cluster, name)?, None);
            let sentry = self.sentry(&mut sentry, &at, MhaLock::Monitor)?;
            let holder = sentry.look_out_over((&self.mysql, &at), deadline).await;
            Some(self.sighting(&at, sentry, holder.map(|it| Some(format!("{} on {name}", it?)))))
        });
        join_all(asked).await.into_iter().flatten().collect()
    }

    /// The pause is not stretched while a lock has a foreign holder, or the leader suspects the primary. A stretched pause ends
    /// with an alarm, or when this manager becomes the leader.
    async fn between_lock_checks(&self, cluster: &ClusterName, is_held: bool) {
        let (now, was_leader) = (SystemClock.now(), self.is_leader());
        let most = if was_leader { STRETCHED_LOCK_CHECK.0 } else { STRETCHED_LOCK_CHECK.1 };
        let pause = self.pace.now().stretched(LOCK_CHECK, most);
        if is_held || was_leader && self.live.trouble(cluster, now).is_some() {
            return self.pace.ranked(LOCK_CHECK, Rank::Needed).await;
        }
        if pause == LOCK_CHECK {
            return self.pace.routine(LOCK_CHECK).await;
        }
        let (mut leadership, mut alarm) = (self.node.leadership(), self.live.alarm(cluster, now));
        let pause = Pause { span: pause, rank: Some(Rank::Spare), until: Until::Alarm };
        let leads = async { leadership.wait_for(|now| now.is_me).await.is_ok() };
        tokio::select! {
            is_woken = self.pace.pause(pause, &mut alarm) => if is_woken {
                // The polls of a suspected cluster get the idle connections first.
                let rank = if was_leader { Rank::Needed } else { Rank::Spare };
                self.pace.ranked(Millis(LOCK_CHECK.0 / 4), rank).await;
            },
            true = leads, if !was_leader => self.pace.first().await,
        }
    }

    /// Checks whether another group has taken the cluster over. The newest mark on any server counts.
    pub(super) async fn claims(&self, state: &State, cluster: &ClusterName) {
        let mut known: Option<Claim> = None;
        // The generation of a marker that the servers had before this group managed them.
        let mut inherited = 0;
        for round in 0_usize.. {
            let group = state.borrow().clone();
            let Some(agreed) = group.clusters.get(cluster) else { return };
            let patience = agreed.definition.policy.connect_deadline_ms;
            let servers = agreed.definition.servers.iter();
            let mut places: Vec<Place> = servers.filter_map(|it| place(agreed, &it.name)).collect();
            // The mark is replicated, so a manager with stretched probes asks the servers in turn.
            if self.pace.now().is_stretched() && round > 0 && !places.is_empty() {
                places = vec![places.swap_remove(round % places.len())];
            }
            let asked = places.iter().map(|at| async move {
                let _turn = self.turn(at).await;
                self.mysql.claimed(at, SystemClock.now().plus(patience)).await
            });
            let found = join_all(asked).await.into_iter().filter_map(Result::ok).flatten();
            known = known.into_iter().chain(found).max_by_key(|claim| claim.generation);
            if round == 0 && agreed.primary().is_none() {
                inherited = known.as_ref().map_or(0, |claim| claim.generation);
            }
            drop(group);
            // The mark may be this group's own, from a takeover that was agreed meanwhile.
            let group = state.borrow().clone();
            let Some(agreed) = group.clusters.get(cluster) else { return };
            let ours = agreed.epoch.generation();
            // A restored group changes no server before its own take-over, which outdates every marker.
            let other =
                known.as_ref().filter(|it| it.generation > ours && !agreed.awaits_take_over);
            let is_successor = other.is_some_and(|it| {
                it.generation > inherited
                    && self.node.group().is_some_and(|own| own.to_string() != it.group)
            });
            self.live.saw_claim(
                cluster,
                other.map(Claim::to_string),
                is_successor,
                SystemClock.now(),
            );
            let (is_claimed, mut changes) = (other.is_some(), state.clone());
            let is_later = |group: &Arc<GroupState>| {
                group.get(cluster).is_none_or(|it| it.epoch.generation() > ours)
            };
            let takes_over = async { changes.wait_for(is_later).await.is_ok() };
            let is_unmarked =
                self.is_leader() && known.as_ref().map_or(0, |claim| claim.generation) < ours;
            if is_unmarked {
                Box::pin(self.mark(agreed)).await;
            }
            drop(group);
            let pause = if is_unmarked { UNMARKED_CLAIM_CHECK } else { CLAIM_CHECK };
            tokio::select! {
                () = self.pace.routine(pause) => {}
                true = takes_over, if is_claimed => {}
            }
        }
    }

    /// Writes the take-over marker that the take-over itself could not write, because no server was writable then. The marker
    /// keeps the former group's managers from acting when they return.
    async fn mark(&self, agreed: &ClusterState) {
        let (cluster, raft) = (&agreed.definition.name, self.node.status());
        let primary = agreed
            .primary()
            .filter(|_| agreed.attempt.is_none())
            .and_then(|name| place(agreed, name));
        let Some((primary, group)) = primary.zip(raft.group) else { return };
        let is_ready = self.live.with_probes(cluster, |seen| {
            let facts = seen.answer_if_up(&primary.server.name);
            seen.running.is_empty()
                && seen.stuck.is_none()
                && facts.is_some_and(ServerFacts::is_writable)
        });
        let token = Token { epoch: agreed.epoch, term: Term(raft.term), seq: 0 };
        let deadline = SystemClock.now().plus(CLAIM_CHECK);
        if is_ready
            && let Err(error) =
                self.mysql.claim(&primary, token, &group.to_string(), deadline).await
        {
            tracing::warn!(%cluster, %error, "the take-over marker is not written yet");
            self.pace.routine(CLAIM_CHECK).await;
        }
    }

    /// Checks MHA's failover lock on every server but the primary. The group holds it while an attempt is open.
    pub(super) async fn failovers(&self, state: &State, cluster: &ClusterName) {
        let mut change = self.live.bell(cluster, Bell::State, SystemClock.now());
        let mut sentries: BTreeMap<ServerName, Option<Sentry>> = BTreeMap::new();
        let mut before = BTreeSet::new();
        loop {
            let Some(agreed) = state.borrow().clusters.get(cluster).cloned() else { return };
            let (agreed, is_acting) = (&*agreed, agreed.attempt.is_some());
            let shares = !is_acting && self.pace.load.is_large();
            let patience = agreed.definition.policy.connect_deadline_ms;
            let others = agreed.definition.servers.iter().map(|server| &server.name);
            let others = others.filter(|name| agreed.primary() != Some(*name));
            let others: Vec<Place> = others.filter_map(|name| place(agreed, name)).collect();
            sentries.retain(|name, _| others.iter().any(|other| other.server.name == *name));
            for other in &others {
                let sentry = sentries.entry(other.server.name.clone()).or_default();
                self.sentry(sentry, other, MhaLock::Failover);
            }
            let looks = sentries.iter_mut().filter_map(|(name, sentry)| {
                let sentry = sentry.as_mut()?;
                let place = others.iter().find(|other| other.server.name == *name)?;
                Some(async move {
                    let _turn = if shares { self.turn(place).await } else { None };
                    let deadline = SystemClock.now().plus(patience);
                    let holder = match shares {
                        true => sentry.look_out_over((&self.mysql, place), deadline).await,
                        false => sentry.look_out(is_acting, deadline).await,
                    };
                    // A server that does not answer names no holder.
                    (name, holder.ok().flatten())
                })
            });
            let found = join_all(looks).await;
            let found = found.into_iter().filter_map(|(name, who)| Some((name.clone(), who?)));
            let found: BTreeMap<ServerName, String> = found.collect();
            // The first sighting may be a manager of this group that is taking the lock.
            let rival = found.iter().find(|(name, _)| before.contains(*name));
            let rival = rival
                .map(|(name, who)| format!("{who}, which holds MHA's failover lock on {name}"));
            self.live.saw_rival(cluster, MhaLock::Failover, rival);
            before = found.into_keys().collect();
            // The lock is taken when an attempt starts, and released when it ends.
            let has_attempt = || state.borrow().get(cluster).map(|it| it.attempt.is_some());
            let starts_or_ends = async {
                while has_attempt() == Some(is_acting) {
                    self.pace.until(&mut change).await;
                }
            };
            tokio::select! {
                () = starts_or_ends => {}
                () = self.between_lock_checks(cluster, !before.is_empty()) => {}
            }
        }
    }

    /// The sentry for a lock. It is made once the group has an id.
    fn sentry<'s>(
        &self,
        sentry: &'s mut Option<Sentry>,
        place: &Place,
        lock: MhaLock,
    ) -> Option<&'s mut Sentry> {
        if sentry.is_none()
            && let Some(group) = self.node.status().group
        {
            *sentry = self.mysql.sentry(place, lock, &group.to_string()).ok();
        }
        sentry.as_mut()
    }
}
