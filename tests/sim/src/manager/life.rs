//! A simulated leader's questions to the host of a server that does not answer, on production's schedule.

use conclave_core::{model::process::Life, observe::schedule::durations::START_CHECK};

use crate::{
    network::{Ix, Node},
    world::{Ctx, World},
};

impl Ctx {
    pub(super) async fn life_loop(self, id: u64) {
        loop {
            self.sim.sleep(START_CHECK.0 * 1000).await;
            let mut world = self.world();
            (0..world.servers.len()).for_each(|ix| world.ask_for_life(id, ix));
        }
    }
}

impl World {
    fn ask_for_life(&mut self, id: u64, ix: Ix) {
        let (host, server) = (&self.hosts[ix], &self.servers[ix]);
        let is_supervised = self.has_units || server.config.is_supervised;
        let is_due = is_supervised && !host.is_masked && !server.config.is_stopped;
        let life = if !host.has_ssh || !self.network.talk(Node::Manager(id), Node::Host(ix)) {
            Life::Unknown
        } else if server.is_running {
            Life::Running
        } else if is_due || self.sim.now() < server.config.recovers_until {
            Life::Starting
        } else {
            Life::Ended
        };
        let is_calm = self.known_to(id).is_some_and(|it| it.attempt.is_none());
        let (name, server) = (self.cluster.clone(), self.names[ix].clone());
        let (manager, now) = self.manager(id);
        if matches!(manager.seen(&name).logins.get(&server), Some(Err(_))) {
            manager.seen(&name).lives.remove(&server);
        } else if is_calm
            && manager.view.term.is_some()
            && manager.seen(&name).answer_if_up(&server).is_none()
        {
            manager.seen(&name).lives.insert(server, (now, life));
        }
    }
}
