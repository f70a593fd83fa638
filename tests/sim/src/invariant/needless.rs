//! If an event ends without a person, status has printed no command at any moment of it. A scenario changes the world directly, so
//! it must say that it plays no person.

use conclave_search::Silence;

use super::{Event, Invariant};
use crate::world::World;

/// Samples the leader's status at each tick.
#[derive(Default)]
pub struct Needless(Silence);

impl Invariant for Needless {
    fn name(&self) -> &'static str {
        "needless"
    }

    fn see(&mut self, event: &Event, world: &World) -> Result<(), String> {
        let Some(plant) = world.unattended.filter(|_| matches!(event, Event::Tick)) else {
            return Ok(());
        };
        let Some(mut status) = world.status() else { return Ok(()) };
        plant(&mut status);
        self.0.see(&status, world.sim.now())
    }
}
