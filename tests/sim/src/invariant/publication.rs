//! Invariant 14: the writer's address is given to the primary in force only, and comes back to it where
//! nothing is in the way.

use conclave_core::{
    model::{HookEvent, StepKind},
    ports::RemoteCommand,
    state::ClusterState,
};

use super::{Event, Invariant, of};
use crate::{
    clock::Micros,
    network::{Ix, Node},
    world::World,
};

/// Since when the address has led elsewhere for no reason.
#[derive(Default)]
pub struct Publication {
    astray_since: Option<Micros>,
}

/// Long enough for a look, a step that fails, and the next one.
const PATIENCE: Micros = 15_000_000;

impl Invariant for Publication {
    fn name(&self) -> &'static str {
        "publication"
    }

    fn see(&mut self, event: &Event, world: &World) -> Result<(), String> {
        let Some(wanted) = &world.definition.writer else { return Ok(()) };
        let group = world.consensus.newest();
        let Some(cluster) = of(&group, &world.cluster) else { return Ok(()) };
        let Some(primary) = cluster.primary().and_then(|name| world.ix(name)) else {
            return Ok(());
        };
        match event {
            Event::RemoteActing { host, token, command: RemoteCommand::TakeVip { vip, .. } }
                if vip.address == wanted.address =>
            {
                // One of an older epoch is on its way for a moment at most, and is put right.
                match *host == primary || token.epoch < cluster.epoch {
                    true => Ok(()),
                    false => Err(format!("{} is given the address", world.names[*host])),
                }
            }
            Event::Tick => {
                let is_astray = world.answers_at_writer(Node::Client) != Some(primary);
                let now = world.sim.now();
                if !is_astray || !is_quiet(world, cluster, primary) {
                    self.astray_since = None;
                    return Ok(());
                }
                let since = *self.astray_since.get_or_insert(now);
                match now - since > PATIENCE {
                    true => {
                        self.astray_since = None;
                        let name = &world.names[primary];
                        Err(format!("the address has not led to {name} for {} us", now - since))
                    }
                    false => Ok(()),
                }
            }
            Event::RemoteActing { .. }
            | Event::Committed { .. }
            | Event::Locked { .. }
            | Event::Acting { .. }
            | Event::Acted { .. }
            | Event::RemoteActed
            | Event::WitnessActed { .. }
            | Event::Opened { .. }
            | Event::Acknowledged { .. } => Ok(()),
        }
    }
}

/// Nothing goes on, everybody runs, and everybody reaches everybody quickly.
fn is_quiet(world: &World, cluster: &ClusterState, primary: Ix) -> bool {
    let server = &world.servers[primary];
    let managers = world.managers.keys().map(|id| Node::Manager(*id));
    let hosts = (0..world.hosts.len()).map(Node::Host);
    let nodes: Vec<Node> = managers.chain(hosts).chain([Node::Client]).collect();
    let is_near = |one: &Node| {
        let mut others = nodes.iter();
        others.all(|it| world.network.talk(*one, *it) && world.network.extra(*one, *it) == 0)
    };
    // A `promoting` hook that an abandoned failover still owes comes before the address, and the script may hang or fail.
    let awaits_script = world.hook_trouble != (0, 0)
        && cluster.repairs.get(&world.names[primary]).is_some_and(|it| {
            matches!(&it.goal, StepKind::Hook { call } if call.event == HookEvent::Promoting)
                && world.calls.contains_key(&it.id)
        });
    cluster.attempt.is_none()
        && !awaits_script
        && cluster.pause.is_none()
        && server.is_serving()
        && server.is_writable()
        && world.managers.values().all(|manager| manager.is_awake(&world.sim))
        && world.hosts.iter().all(|host| host.is_up && host.has_ssh)
        && nodes.iter().all(is_near)
}
