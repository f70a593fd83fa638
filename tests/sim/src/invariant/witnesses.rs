//! An admitted copy holds every transaction that a witness of that name has acknowledged, also after a wipe. No order takes
//! effect in a directory after an order with a newer fencing token.

use std::collections::BTreeMap;

use conclave_core::model::Token;

use super::{Event, Invariant, of};
use crate::{witness::FIRST, world::World};

/// The newest fencing token that each directory has accepted.
#[derive(Default)]
pub struct Witnesses {
    newest: BTreeMap<String, Token>,
}

impl Invariant for Witnesses {
    fn name(&self) -> &'static str {
        "witnesses"
    }

    fn see(&mut self, event: &Event, world: &World) -> Result<(), String> {
        match event {
            Event::WitnessActed { directory, token } => {
                match self.newest.insert(directory.clone(), *token).filter(|it| it > token) {
                    Some(newest) => Err(format!("{directory} obeys {token} after {newest}")),
                    None => Ok(()),
                }
            }
            Event::Tick => {
                (0..world.witnesses.len()).try_for_each(|n| holds_acknowledged(world, n))
            }
            _ => Ok(()),
        }
    }
}

fn holds_acknowledged(world: &World, n: usize) -> Result<(), String> {
    let (group, witness) = (world.consensus.newest(), &world.witnesses[n]);
    let (name, primary) = (&witness.definition.name, &world.servers[world.primary()]);
    let admitted = of(&group, &world.cluster).and_then(|it| it.witnesses.get(name)?.admitted());
    let copy = witness.copy.as_ref().filter(|it| Some(&it.id) == admitted);
    let index = primary.semi.acked.get(&(FIRST + n)).and_then(|count| count.checked_sub(1));
    match copy.zip(index.and_then(|it| primary.binlog.get(it))) {
        Some((copy, trx)) if !copy.received.has(*trx) => {
            Err(format!("{name} has acknowledged {trx:?}, and its admitted copy lacks it"))
        }
        Some(_) | None => Ok(()),
    }
}
