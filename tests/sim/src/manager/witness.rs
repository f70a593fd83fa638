//! A simulated manager's probes of one witness. Production's observer gives the pause between two probes.

use conclave_core::decide::{rules::status::witness::executed_by_all, view::WitnessProbe};

use super::alarm::{Bell, Listener};
use crate::{clock::Micros, world::Ctx};

/// The pause between two looks whether the witness is on record.
const UNKNOWN: Micros = 100_000;

impl Ctx {
    pub(super) async fn witness_loop(self, id: u64, n: usize) {
        let mut alarm = Listener::new(&self, id, Bell::Poll);
        let name = self.world().witnesses[n].definition.name.clone();
        loop {
            let known = self.world().known_to(id);
            let Some(cluster) = known.filter(|it| it.witnesses.contains_key(&name)) else {
                self.sim.sleep(UNKNOWN).await;
                continue;
            };
            let (at, executed) = {
                let mut world = self.world();
                let (manager, now) = world.manager(id);
                let seen = manager.observer.seen(&cluster.definition.name);
                let seen = seen.filter(|_| manager.view.term.is_some());
                (now, seen.and_then(|seen| executed_by_all(&cluster, seen)))
            };
            let until = self.sim.now() + cluster.definition.policy.connect_deadline_ms.0 * 1000;
            let seen =
                self.probe_witness((id, n), executed, until).await.map_err(|it| it.to_string());
            let pause = {
                let mut world = self.world();
                let Some(cluster) = world.known_to(id) else { continue };
                let (manager, now) = world.manager(id);
                let probe = WitnessProbe { at, seen };
                let (is_news, pause) = manager.observer.probed_witness(&cluster, &name, probe, now);
                manager.is_at_rest &= !is_news;
                pause
            };
            self.sim.within(self.sim.now() + pause.0 * 1000, alarm.rung()).await;
        }
    }
}
