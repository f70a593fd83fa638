//! Polls one witness of one cluster.

use conclave_core::{
    decide::{
        rules::status::witness::{candidates, executed_by_all},
        view::{WitnessProbe, place},
    },
    model::{ClusterName, ServerName},
    ports::Clock,
};

use super::{
    live::Bell,
    probe::{State, Supervisor},
};
use crate::{adapters::mysql::keys, clock::SystemClock};

impl Supervisor {
    pub(super) async fn witness_polls(
        &self,
        state: &State,
        cluster: &ClusterName,
        name: &ServerName,
    ) {
        let mut bell = self.live.bell(cluster, Bell::Poll, SystemClock.now());
        let mut damage = None;
        // The number of revocations that the witness has got, with its directory and its version at that time.
        let mut told: Option<(usize, String, String)> = None;
        loop {
            let Some(agreed) = state.borrow().clusters.get(cluster).cloned() else { return };
            let Some(place) = place(&agreed, name) else { return };
            let probe = self.is_leader().then(|| {
                self.live.with_probes(cluster, |seen| conclave_witness::Probe {
                    executed_by_all: executed_by_all(&agreed, seen),
                    candidates: Some(candidates(&agreed, seen)),
                    tls_keys: Some(keys::accepted(cluster)),
                    revoked: Vec::new(),
                })
            });
            let mut probe = probe.unwrap_or_default();
            let count = state.borrow().access.revoked.len();
            told.take_if(|it| it.0 != count);
            if told.is_none() {
                probe.revoked = state.borrow().access.revoked.keys().cloned().collect();
            }
            let at = SystemClock.now();
            let deadline = at.plus(agreed.definition.policy.connect_deadline_ms);
            let seen = Box::pin(self.witnesses.poll(&place, probe, deadline)).await;
            let answer =
                seen.as_ref().ok().map(|it| (count, it.directory.clone(), it.version.clone()));
            told = answer.filter(|now| told.as_ref().is_none_or(|before| before == now));
            // The managers may replace a damaged copy within a second, so status alone would not tell an operator.
            if let Some(facts) = seen.as_ref().ok().filter(|it| it.damage != damage) {
                damage.clone_from(&facts.damage);
                if let Some(why) = &damage {
                    tracing::warn!(%cluster, "the copy of witness {name} is damaged: {why}");
                }
            }
            // A running server that the witness cannot use may have a new TLS key.
            if let Some(facts) = seen.as_ref().ok().filter(|_| self.is_leader()) {
                let failed = facts.copy.as_ref().filter(|it| it.fault.is_some());
                for server in
                    failed.map(|it| &it.source.primary).into_iter().chain(&facts.unreachable)
                {
                    if self.live.with_probes(cluster, |seen| seen.answer_if_up(server).is_some()) {
                        self.mysql.check_key(cluster, server);
                    }
                }
            }
            let probe = WitnessProbe { at, seen: seen.map_err(|error| error.to_string()) };
            let Some(agreed) = state.borrow().clusters.get(cluster).cloned() else { return };
            let pause = self.live.probed_witness(&agreed, name, probe, SystemClock.now());
            drop(agreed);
            self.pace.rest_unless(&mut bell, pause).await;
        }
    }
}
