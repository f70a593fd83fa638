//! A simulated manager's pings of the primary, on production's schedule, and its reports to the leader.

use std::pin::pin;

use conclave_core::{
    decide::rules::detection::suspect::Ping,
    model::{Micros, Millis, Mono, PingType, Policy},
    observe::schedule::{Line, Pings, between_reports, durations::NEW_PRIMARY},
    ports::Trouble,
    state::{ClusterState, Shared},
};

use super::alarm::{Bell, Listener};
use crate::{
    clock::Owner,
    network::{Ix, Node},
    server::Watch,
    sql::Answer,
    world::{Ctx, World},
};

/// The pause of a loop whose cluster has no primary yet.
const IDLE: u64 = 50_000;

impl Ctx {
    /// As in production, the loop begins anew with each primary and each definition.
    pub(super) async fn ping_loop(self, id: u64, line: Line) {
        let mut alarm = Listener::new(&self, id, Bell::Alarm);
        loop {
            let target = self.world().ping_target(id);
            let Some((ix, cluster)) = target else {
                self.sim.sleep(IDLE).await;
                continue;
            };
            if line == Line::Standing && cluster.definition.policy.ping == PingType::Connect {
                return;
            }
            if cluster.attempt.is_some() {
                self.sim.sleep(NEW_PRIMARY.0 * 1000).await;
            }
            let mut pings = Pings::new(line);
            let is_same =
                |(now, it): (Ix, Shared<ClusterState>)| now == ix && it.version == cluster.version;
            let mut was_connected = false;
            while self.world().ping_target(id).is_some_and(is_same) {
                let policy = &cluster.definition.policy;
                let began = self.world().manager(id).1;
                let boot = self.world().servers[ix].boot;
                let ping = self.timed_ping((id, ix), policy, &mut pings).await;
                let again = self.world().pinged((id, ix), began, ping, policy);
                let is_lost = was_connected && ping == Ping::Refused;
                was_connected = ping == Ping::Answered;
                let load = self.world().load;
                let Some(pause) = pings.next(policy, (began, is_lost), again, load) else {
                    continue;
                };
                match again.is_none() && pings.watches_connection(began) {
                    true => {
                        _ = self.sim.unless(self.closed(id, ix, boot), alarm.pause(pause)).await;
                    }
                    false => _ = alarm.pause(pause).await,
                }
            }
        }
    }

    /// Ends when the manager learns that the server has closed its connection.
    async fn closed(&self, id: u64, ix: Ix, boot: u64) {
        while self.world().servers[ix].boot == boot {
            self.change([(ix, Watch::State); 2], u64::MAX).await;
        }
        if !self.travel(Node::Host(ix), Node::Manager(id), self.sim.now()).await {
            std::future::pending::<()>().await;
        }
    }

    /// A slow ping has the replicas polled. An overdue one is recorded as silent while it goes on.
    async fn timed_ping(&self, (id, ix): (u64, Ix), policy: &Policy, pings: &mut Pings) -> Ping {
        let (start, began) = (self.sim.now(), self.world().manager(id).1);
        let mut answer = pin!(self.ping(id, ix, start + policy.connect_deadline_ms.0 * 1000));
        if !pings.is_main(policy) {
            return answer.await;
        }
        if let Some(ping) = self.sim.within(start + pings.slow_after(policy).0, &mut answer).await {
            if ping == Ping::Answered {
                pings.answered(Micros(self.sim.now() - start));
            }
            return ping;
        }
        let overdue = self.world().slow_ping((id, ix), policy);
        if let Some(overdue) = overdue {
            if let Some(ping) = self.sim.within(start + overdue.0, &mut answer).await {
                return ping;
            }
            self.world().pinged((id, ix), began, Ping::Silent, policy);
        }
        answer.await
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

    /// Reports this manager's suspicion to the leader, as long as it lasts.
    pub(super) async fn report_loop(self, id: u64) {
        let mut suspicion = Listener::new(&self, id, Bell::Suspicion);
        loop {
            let (age, leader, load) = {
                let mut world = self.world();
                let (name, leader, load) =
                    (world.cluster.clone(), world.consensus.leader(), world.load);
                let (manager, now) = world.manager(id);
                (manager.observer.own_trouble(&name, now), leader, load)
            };
            let Some(age) = age else {
                suspicion.rung().await;
                continue;
            };
            if let Some(leader) = leader.filter(|leader| *leader != id) {
                self.report(id, leader, age);
            }
            self.sim.sleep(between_reports(load).0 * 1000).await;
        }
    }

    fn report(&self, from: u64, to: u64, age: Micros) {
        let ctx = self.clone();
        self.sim.spawn(Owner::WORLD, async move {
            let until = ctx.sim.now() + 1_000_000;
            if !ctx.travel(Node::Manager(from), Node::Manager(to), until).await {
                return;
            }
            let (owner, again) = (ctx.world().managers[&to].owner, ctx.clone());
            ctx.sim.spawn(owner, async move {
                let mut world = again.world();
                let name = world.cluster.clone();
                let (manager, now) = world.manager(to);
                manager.observer.nudged(&name, age, now);
                manager.observer.ask_again(&name);
                manager.bells.reported(now);
            });
        });
    }
}

impl World {
    fn ping_target(&mut self, id: u64) -> Option<(Ix, Shared<ClusterState>)> {
        let cluster = self.known_to(id)?;
        Some((self.ix(cluster.primary()?)?, cluster))
    }

    /// Returns the duration after which the ping is recorded as silent.
    fn slow_ping(&mut self, (id, ix): (u64, Ix), policy: &Policy) -> Option<Micros> {
        let (name, server) = (self.cluster.clone(), self.names[ix].clone());
        let (manager, now) = self.manager(id);
        if manager.bells.alarms.slow_ping(policy, now) {
            manager.bells.ring(Bell::Poll);
        }
        manager.observer.overdue(&name, &server, policy)
    }

    /// Records a ping. Returns the pause until the next one, if that is shorter than usual.
    fn pinged(
        &mut self,
        (id, ix): (u64, Ix),
        began: Mono,
        ping: Ping,
        policy: &Policy,
    ) -> Option<Millis> {
        // In production, the loop of a replaced primary has ended.
        self.ping_target(id).filter(|(primary, _)| *primary == ix)?;
        let (name, server) = (self.cluster.clone(), self.names[ix].clone());
        let (manager, now) = self.manager(id);
        let pinged = manager.observer.pinged(&name, &server, began, (ping, policy), now);
        if pinged.is_suspect && !pinged.was_suspect {
            manager.bells.suspected(now);
        }
        pinged.again
    }
}
