//! Scripts of the operators' own, as the world wants them.

use conclave_core::{
    model::{HookEvent, Mono},
    ports::{HookEnd, HookOrder, Hooks, PortError, SqlAction, Trouble},
};

use crate::{ambush::Moment, invariant::Event, ports::SimPorts, world::World};

/// A script that takes its time, and now and then fails or hangs.
impl Hooks for SimPorts {
    async fn call(&self, order: &HookOrder, deadline: Mono) -> Result<HookEnd, PortError> {
        self.moment(Moment::BeforeAct).await?;
        let (fails, hangs) = {
            let mut world = self.ctx.world();
            *world.calls.entry(order.step).or_default() += 1;
            let (fails, hangs) = world.hook_trouble;
            (world.rng.chance(fails), world.rng.chance(hangs))
        };
        if hangs {
            let until = self.until(deadline).saturating_sub(self.ctx.sim.now());
            self.ctx.sim.sleep(until).await;
            return Err(PortError::unknown(Trouble::Silent, "killed at its deadline"));
        }
        if order.call.fence_agent.is_some() && !fails {
            let delay = self.ctx.world().switches.delay_us;
            self.ctx.sim.sleep(delay).await;
            return self.ctx.world().run_fence_agent(self.manager, &order.call.old);
        }
        self.ctx.sim.sleep(20_000).await;
        if fails {
            return Err(PortError::not_done(Trouble::Answered, "exit status 1"));
        }
        let mut world = self.ctx.world();
        if world.scripts_open && order.call.event == HookEvent::Promoting {
            world.open_by_script(order);
        }
        Ok(HookEnd { status: 0, text: "told".into() })
    }
}

impl World {
    /// The new primary is opened by the script that is told of it, as many of MHA's do. [One that is called by a
    /// leader which was overtaken meanwhile is slower than that: nothing of ours could stop it.]
    fn open_by_script(&mut self, order: &HookOrder) {
        let Some(new) = order.new.as_ref().and_then(|new| self.ix(&new.server.name)) else {
            return;
        };
        let group = self.consensus.newest();
        let cluster = group.get(&order.cluster).filter(|it| it.epoch == order.token.epoch);
        let Some(acks) = cluster.and_then(|cluster| Some(cluster.primary_term()?.acks)) else {
            return;
        };
        if !self.servers[new].is_running {
            return;
        }
        self.note(|world| format!("a script opens {}", world.names[new]));
        self.execute(new, &SqlAction::SetWritable);
        self.servers[new].changed();
        self.emit(Event::Opened { server: new, acks });
    }
}
