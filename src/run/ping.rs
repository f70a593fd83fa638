//! Pings a primary over a standing connection and over new ones, and reports a suspicion to the leader.

use std::{pin::pin, time::Duration};

use conclave_core::{
    decide::rules::detection::suspect::Ping,
    model::{ClusterName, MhaHook, MhaScript, Millis, Mono, PingType, Policy, ServerName},
    observe::schedule::{
        Line, Pause, Pings, after_exit_watcher, between_reports,
        durations::{EXIT_WATCHER, REPORT},
    },
    ports::{Clock, Place},
};
use tokio::{sync::watch, time::timeout};

use super::{
    live::Bell,
    probe::{State, Supervisor, target},
};
use crate::{
    adapters::mysql::{PingOutcome, Pinger},
    clock::SystemClock,
    grace,
};

/// Pause between two checks for a missing password.
const PASSWORD: Duration = Duration::from_secs(2);

impl Supervisor {
    /// Pings a primary in two ways at once, and reports trouble.
    pub(super) async fn pings(&self, state: &State, cluster: &ClusterName, primary: &ServerName) {
        let Some((place, policy)) = target(state, cluster, primary) else { return };
        tokio::join!(
            self.standing(&place, &policy),
            self.fresh(&place, &policy),
            self.tell(&place),
            // Boxed, so that their memory is freed if the cluster does not need them.
            Box::pin(self.second(state, &place, &policy)),
            Box::pin(self.host(&place)),
            Box::pin(self.exit_watcher(state, &place, &policy)),
        );
    }

    /// Keeps a watcher on the primary's host, which closes the sockets of an exiting mysqld.
    async fn exit_watcher(&self, state: &State, place: &Place, policy: &Policy) {
        if place.server.ssh.is_none() || policy.watch_only {
            return;
        }
        let (cluster, server) = (&place.cluster, &place.server.name);
        let mut pause = EXIT_WATCHER;
        loop {
            self.pace.routine(pause).await;
            // An audit may have found the data directory meanwhile.
            let Some((place, _)) = target(state, cluster, server) else { return };
            let began = SystemClock.now();
            match Box::pin(self.remote.await_exit(&place)).await {
                None => continue,
                Some(Ok(sockets)) => {
                    tracing::info!(%cluster, %server, sockets, "mysqld is exiting, so its host has closed its sockets");
                }
                Some(Err(error)) => {
                    tracing::debug!(%cluster, %server, %error, "the watcher of mysqld has ended");
                }
            }
            pause = after_exit_watcher(pause, SystemClock.now().since(began));
        }
    }

    /// Sends a keepalive to the host of a suspected primary. A failover does not wait for the fence of a silent host.
    async fn host(&self, place: &Place) {
        if place.server.ssh.is_none() {
            return;
        }
        let mut vote = self.live.bell(&place.cluster, Bell::Vote, SystemClock.now());
        loop {
            self.pace.until(&mut vote).await;
            let Some(answer) = self.remote.keepalive(place) else { continue };
            let (live, cluster, server) =
                (self.live.clone(), place.cluster.clone(), place.server.name.clone());
            // This task ends with the change of the primary, and the keepalive has to outlast it.
            let keepalive = tokio::spawn(async move {
                live.with(&cluster, |seen| {
                    _ = seen.silent_hosts.insert(server.clone(), SystemClock.now())
                });
                answer.await;
                live.with(&cluster, |seen| _ = seen.silent_hosts.remove(&server));
            });
            drop(keepalive.await);
        }
    }

    /// As long as this manager suspects the primary, runs its secondary check, if the cluster has one.
    async fn second(&self, state: &State, place: &Place, policy: &Policy) {
        let cluster = &place.cluster;
        let hook = state.borrow().clusters.get(cluster).and_then(|agreed| {
            let is_it = |mha: MhaHook| mha.script == MhaScript::SecondaryCheck;
            let mut hooks = agreed.definition.hooks.iter();
            hooks.find(|hook| hook.mha.is_some_and(is_it)).cloned()
        });
        let Some(hook) = hook else { return };
        let mut vote = self.live.bell(cluster, Bell::Vote, SystemClock.now());
        loop {
            let began = SystemClock.now();
            let Some(span) = self.live.suspicion(place, began) else {
                self.pace.until(&mut vote).await;
                continue;
            };
            if self.live.has_confirmed(cluster, span, began) {
                self.pace.rest_unless(&mut vote, REPORT).await;
                continue;
            }
            let deadline = began.plus(hook.deadline_ms);
            let end =
                Box::pin(self.hooks.secondary_check(&hook, place, policy.ping, deadline)).await;
            if let Err(error) = &end {
                tracing::error!(%cluster, "secondary check: {error}");
            }
            let is_confirmed = matches!(end, Ok(0));
            self.live.checked(cluster, began, is_confirmed);
            // It logs in to other hosts: not too often.
            self.pace.rest(if is_confirmed { REPORT } else { Millis(1000) }).await;
        }
    }

    /// A connection that the server closes is pinged at once. That ping fails, and the next one connects at once.
    async fn standing(&self, place: &Place, policy: &Policy) {
        if policy.ping == PingType::Connect {
            return;
        }
        let mut alarm = self.live.alarm(&place.cluster, SystemClock.now());
        let mut pinger = self.pinger(place).await;
        let mut pings = Pings::new(Line::Standing);
        loop {
            let (began, was_connected) = (SystemClock.now(), pinger.is_connected());
            let ping = pinger.ping_standing(policy.ping, ping_deadline(&pinger, policy, began));
            let outcome = self.unless_overdue((place, policy), began, &mut pings, ping).await;
            let is_lost = was_connected && matches!(outcome, PingOutcome::Refused { .. });
            let again = self.note(place, policy, (began, &outcome));
            if let Some(pause) = pings.next(policy, (began, is_lost), again, self.pace.now()) {
                tokio::select! {
                    () = self.between_pings(place, pause, &mut alarm) => {}
                    () = pinger.closed(), if again.is_none() && pings.watches_connection(began) => {}
                }
            }
        }
    }

    async fn fresh(&self, place: &Place, policy: &Policy) {
        let mut alarm = self.live.alarm(&place.cluster, SystemClock.now());
        let pinger = self.pinger(place).await;
        let mut pings = Pings::new(Line::New);
        loop {
            let began = SystemClock.now();
            let ping = Box::pin(pinger.ping_fresh(ping_deadline(&pinger, policy, began)));
            let outcome = match pings.is_main(policy) {
                true => self.unless_overdue((place, policy), began, &mut pings, ping).await,
                false => ping.await,
            };
            let again = self.note(place, policy, (began, &outcome));
            if let Some(pause) = pings.next(policy, (began, false), again, self.pace.now()) {
                self.between_pings(place, pause, &mut alarm).await;
            }
        }
    }

    /// A ping that a suspicion calls for gives way on a congested manager.
    async fn between_pings(&self, place: &Place, pause: Pause, alarm: &mut watch::Receiver<u64>) {
        if self.pace.pause(pause, alarm).await || pause.rank.is_none() {
            self.give_way(&place.cluster).await;
        }
    }

    /// Waits for a ping. An overdue one is recorded as silent while it goes on, so a late answer still counts.
    async fn unless_overdue(
        &self,
        (place, policy): (&Place, &Policy),
        began: Mono,
        pings: &mut Pings,
        ping: impl Future<Output = PingOutcome>,
    ) -> PingOutcome {
        let mut ping = pin!(ping);
        if let Ok(outcome) = timeout(pings.slow_after(policy).into(), &mut ping).await {
            if outcome == PingOutcome::Answered {
                pings.answered(SystemClock.now().since(began));
            }
            return outcome;
        }
        let _hanging = self.pace.load.hanging();
        let may_poll = self.pace.load.note_slow();
        let Some(overdue) = self.live.slow_ping((place, policy), may_poll, SystemClock.now())
        else {
            return ping.await;
        };
        let left = SystemClock.left(began.plus(overdue));
        if let Ok(outcome) = grace::timeout(left, &mut ping).await {
            return outcome;
        }
        let silent = PingOutcome::Silent { what: format!("no answer within {overdue}") };
        self.note(place, policy, (began, &silent));
        ping.await
    }

    /// Waits until this manager has a password for the account.
    async fn pinger(&self, place: &Place) -> Pinger {
        let mut said = String::new();
        loop {
            match self.mysql.pinger(place, self.me) {
                Ok(pinger) => return pinger,
                Err(error) => {
                    let why = error.to_string();
                    if why != said {
                        tracing::error!(cluster = %place.cluster, "cannot ping: {why}");
                        said = why;
                    }
                }
            }
            tokio::time::sleep(PASSWORD).await;
        }
    }

    /// Records a ping; returns how soon to ping again, if sooner than usual.
    fn note(
        &self,
        place: &Place,
        policy: &Policy,
        (began, outcome): (Mono, &PingOutcome),
    ) -> Option<Millis> {
        let ping = match outcome {
            PingOutcome::Answered | PingOutcome::AliveError { .. } => Ping::Answered,
            PingOutcome::Refused { .. } => Ping::Refused,
            PingOutcome::Silent { .. } => Ping::Silent,
            PingOutcome::Broken { .. } => Ping::Void,
        };
        let (cluster, server) = (&place.cluster, &place.server.name);
        if ping != Ping::Answered {
            tracing::debug!(%cluster, %server, ?outcome, "ping");
        }
        self.live.pinged(cluster, server, began, (ping, policy), SystemClock.now())
    }

    /// Reports a suspicion when it begins, when this manager's vote allows a failover, and regularly in between.
    async fn tell(&self, place: &Place) {
        let mut vote = self.live.bell(&place.cluster, Bell::Vote, SystemClock.now());
        loop {
            let Some(span) = self.live.suspicion(place, SystemClock.now()) else {
                self.pace.until(&mut vote).await;
                continue;
            };
            Box::pin(self.booths.nudge(&place.cluster, &place.server.name, span)).await;
            self.pace.rest_unless(&mut vote, between_reports(self.pace.now())).await;
        }
    }
}

/// A new connection takes up to ten round trips.
fn ping_deadline(pinger: &Pinger, policy: &Policy, began: Mono) -> Mono {
    began.plus(policy.connect_deadline_ms).plus(pinger.round_trips(10))
}
