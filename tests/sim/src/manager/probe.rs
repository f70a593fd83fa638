//! Pings of the primary and looks at every server, each over this manager's own route.

use std::pin::pin;

use conclave_core::{
    decide::suspect::Ping,
    model::{Mono, Observation},
    observe::yielding,
    ports::Trouble,
};

use crate::{
    clock::Owner,
    network::{Ix, Node},
    sql::Answer,
    world::{Ctx, World},
};

/// Pause between two glances at whether it is time to look.
const GLANCE: u64 = 50_000;

/// One deadline over a whole look.
const LOOK: u64 = 1_000_000;

impl Ctx {
    /// Pings the primary, and reports trouble to the leader.
    pub(super) async fn ping_loop(self, id: u64) {
        loop {
            let target = self.world().ping_target(id);
            let Some((ix, deadline)) = target else {
                self.sim.sleep(GLANCE).await;
                continue;
            };
            let began = self.sim.now();
            let overdue = self.world().overdue(id, ix).filter(|span| *span < deadline);
            let mut answer = pin!(self.ping(id, ix, began + deadline));
            let early = match overdue {
                Some(span) => self.sim.within(began + span, &mut answer).await,
                None => Some((&mut answer).await),
            };
            let ping = match early {
                Some(ping) => ping,
                None => {
                    self.world().pinged(id, ix, began, Ping::Silent);
                    answer.await
                }
            };
            let pause = self.world().pinged(id, ix, began, ping);
            self.sim.sleep(pause).await;
        }
    }

    async fn ping(&self, id: u64, ix: Ix, until: u64) -> Ping {
        let answer = |_: &mut World| Answer::Now(Ok(()));
        match self.request(Node::Manager(id), ix, until, answer).await {
            Ok(()) => Ping::Answered,
            Err(error) => match error.trouble {
                Trouble::Refused => Ping::Refused,
                Trouble::Silent => Ping::Silent,
                Trouble::Denied | Trouble::Superseded | Trouble::Answered => Ping::Answered,
                Trouble::Local => Ping::Void,
            },
        }
    }

    /// Looks at one server now and then, and often while something is going on.
    pub(super) async fn look_loop(self, id: u64, ix: Ix) {
        let stagger = self.world().rng.below(GLANCE);
        self.sim.sleep(stagger).await;
        loop {
            let began = self.sim.now();
            let seen = self.look(Node::Manager(id), ix, began + LOOK).await;
            {
                let mut world = self.world();
                let server = world.names[ix].clone();
                let (name, ahead) = (world.cluster.clone(), world.managers[&id].ahead);
                let seen = seen.map_err(|error| error.to_string());
                let look = Observation { server, at: Mono(began + ahead), seen };
                if let Some(manager) = world.managers.get_mut(&id)
                    && let Some(state) = manager.view.group.get(&name)
                {
                    let is_news =
                        manager.observer.looked(state, look, Mono(self.sim.now() + ahead));
                    manager.is_at_rest &= !is_news;
                }
            }
            loop {
                let pause = GLANCE + self.world().rng.below(5_000);
                self.sim.sleep(pause).await;
                let mut world = self.world();
                if self.sim.now() >= began + world.look_pause(id) && !world.polls_yield(id, ix) {
                    break;
                }
            }
        }
    }

    /// Tells the leader that the primary is in trouble, and since when.
    fn nudge(&self, from: u64, to: u64, age: conclave_core::model::Micros) {
        let ctx = self.clone();
        self.sim.spawn(Owner::WORLD, async move {
            let until = ctx.sim.now() + 1_000_000;
            if !ctx.travel(Node::Manager(from), Node::Manager(to), until).await {
                return;
            }
            let owner = ctx.world().managers[&to].owner;
            let again = ctx.clone();
            ctx.sim.spawn(owner, async move {
                let (now, cluster) = (again.sim.now(), again.world().cluster.clone());
                if let Some(manager) = again.world().managers.get_mut(&to) {
                    let now = Mono(now + manager.ahead);
                    manager.observer.nudged(&cluster, age, now);
                }
            });
        });
    }
}

impl World {
    fn ping_target(&mut self, id: u64) -> Option<(Ix, u64)> {
        self.refresh(id);
        let manager = &self.managers[&id];
        let cluster = manager.view.group.clusters.get(&self.cluster)?;
        let deadline = cluster.definition.policy.connect_deadline_ms.0 * 1000;
        Some((self.ix(cluster.primary()?)?, deadline))
    }

    /// After this time a ping is recorded as silent, while it goes on.
    fn overdue(&self, id: u64, ix: Ix) -> Option<u64> {
        let manager = &self.managers[&id];
        let policy = &manager.view.group.get(&self.cluster)?.definition.policy;
        Some(manager.observer.overdue(&self.cluster, &self.names[ix], policy)?.0)
    }

    /// Records a ping; how long to wait until the next one.
    fn pinged(&mut self, id: u64, ix: Ix, began: u64, ping: Ping) -> u64 {
        self.refresh(id);
        let leader = self.consensus.leader();
        let (now, name) = (self.sim.now(), self.names[ix].clone());
        let Some(manager) = self.managers.get_mut(&id) else { return GLANCE };
        let now = Mono(now + manager.ahead);
        let Some(cluster) = manager.view.group.clusters.get(&self.cluster) else { return GLANCE };
        let policy = &cluster.definition.policy;
        manager.observer.pinged(
            &self.cluster,
            &name,
            Mono(began + manager.ahead),
            (ping, policy),
            now,
        );
        let Some(age) = manager.observer.own_trouble(&self.cluster, now) else {
            return policy.ping_interval_ms.0 * 1000;
        };
        let pause = policy.doubt_interval_ms.0 * 1000;
        if let Some(leader) = leader.filter(|leader| *leader != id) {
            self.ctx().nudge(id, leader, age);
        }
        pause
    }

    /// The manager suspects the primary, or an operator waits for its answer.
    pub(super) fn is_alert(&mut self, id: u64) -> bool {
        let Some(manager) = self.managers.get_mut(&id) else { return false };
        let now = Mono(self.sim.now() + manager.ahead);
        manager.observer.trouble(&self.cluster, now).is_some()
            || manager.observer.seen(&self.cluster).is_some_and(|seen| seen.wish.is_some())
    }

    fn polls_yield(&self, id: u64, ix: Ix) -> bool {
        let manager = &self.managers[&id];
        let now = Mono(self.sim.now() + manager.ahead);
        let poll = (&self.names[ix], self.consensus.leader() == Some(id));
        let known = manager.view.group.get(&self.cluster).zip(manager.observer.seen(&self.cluster));
        known.is_some_and(|(cluster, seen)| yielding::polls_yield(cluster, seen, poll, now))
    }

    /// How long after the beginning of a look the next one begins.
    fn look_pause(&mut self, id: u64) -> u64 {
        let is_busy = self.is_alert(id);
        let manager = &self.managers[&id];
        let Some(cluster) = manager.view.group.clusters.get(&self.cluster) else {
            return 200_000;
        };
        match is_busy || cluster.attempt.is_some() || manager.observer.awaits_vouching(cluster) {
            true => GLANCE,
            false => cluster.definition.policy.watch_interval_ms.0 * 1000,
        }
    }
}
