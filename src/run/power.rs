//! The harmless check of each server's fence agent. Every manager makes it, because each may lead the next failover.

use conclave_core::{
    model::{Agent, ClusterName, Micros, Mono, Power, PowerAudit, ServerName},
    observe::schedule::audits,
    ports::Clock,
};
use tokio::sync::Semaphore;

use super::probe::{State, Supervisor};
use crate::clock::SystemClock;

/// Each check starts a Python interpreter, so only a few run at once.
static TURNS: Semaphore = Semaphore::const_new(4);

/// The longest wait for the probe that shows whether a server has outlived its agent's "off".
const NEXT_PROBE: Micros = Micros(30_000_000);

impl Supervisor {
    /// A change of the definition starts this loop again.
    pub(super) async fn power_checks(
        &self,
        state: &State,
        cluster: &ClusterName,
        server: &ServerName,
    ) {
        let agent = state
            .borrow()
            .clusters
            .get(cluster)
            .and_then(|it| it.definition.fence_agent(server).cloned());
        let Some(agent) = agent else { return };
        loop {
            let is_usable = Box::pin(self.check_power(cluster, server, &agent)).await;
            let checked = SystemClock.now();
            loop {
                self.pace.routine(audits::inspection_check(self.pace.now())).await;
                let now = SystemClock.now();
                let pause = audits::power(
                    is_usable,
                    self.live.trouble(cluster, now).is_some(),
                    self.pace.now(),
                );
                let was_undone = self
                    .live
                    .with_probes(cluster, |seen| seen.aborted_at.is_some_and(|at| at > checked));
                if was_undone || now >= checked.plus(pause) {
                    break;
                }
            }
        }
    }

    async fn check_power(&self, cluster: &ClusterName, server: &ServerName, agent: &Agent) -> bool {
        let is_suspected = self.live.trouble(cluster, SystemClock.now()).is_some();
        let turn = if is_suspected { None } else { TURNS.acquire().await.ok() };
        let answered = self.live.uptime(cluster, server).is_some();
        let found = self.hooks.power_status(cluster, agent).await;
        drop(turn);
        let is_running = answered
            && found == Ok(Power::Off)
            && self.answers_after(cluster, server, SystemClock.now()).await;
        let before = self.live.with_probes(cluster, |seen| seen.audits.get(server)?.power.clone());
        let audit = PowerAudit::after(before.as_ref(), agent, found, is_running);
        match (before.and_then(|it| it.fault()), audit.fault()) {
            (None, Some(why)) => {
                tracing::warn!("{cluster}: the fence agent of {server} does not work: {why}")
            }
            (Some(_), None) => tracing::info!("{cluster}: the fence agent of {server} works again"),
            (None, None) | (Some(_), Some(_)) => {}
        }
        let is_usable = audit.is_usable();
        self.live.saw_power(cluster, server, audit);
        is_usable
    }

    /// Whether the server answers the first probe that begins after this time.
    async fn answers_after(&self, cluster: &ClusterName, server: &ServerName, at: Mono) -> bool {
        while SystemClock.now().since(at) < NEXT_PROBE {
            let answers = self.live.with_probes(cluster, |seen| {
                seen.observations
                    .get(server)
                    .filter(|look| look.at > at)
                    .map(|look| look.seen.is_ok())
            });
            match answers {
                Some(answers) => return answers,
                None => tokio::time::sleep(std::time::Duration::from_millis(100)).await,
            }
        }
        false
    }
}
