//! Invariant 14 for publishers. A manager publishes only a primary that was opened. It never replaces a newer primary
//! with an older one. A publisher that works holds the primary within five seconds.

use std::collections::BTreeMap;

use conclave_core::{
    model::{Epoch, ServerName},
    state::ClusterState,
};

use super::{Event, Invariant, of};
use crate::{
    clock::Micros,
    network::Node,
    publisher::{Condition, Store},
    world::World,
};

const PATIENCE: Micros = 5_000_000;

#[derive(Default)]
pub struct Published {
    /// The primaries that clients could be sent to in each epoch, with the epoch of their promotion.
    opened: BTreeMap<(Epoch, ServerName), Epoch>,
    stores: BTreeMap<String, Watched>,
}

#[derive(Default)]
struct Watched {
    /// How many of the store's writes are checked.
    checked: usize,
    /// The newest promotion that was published, and when it first was.
    newest: (Epoch, Micros),
    /// Since when the store has held this wrong primary for no reason.
    astray: Option<(Micros, Option<String>, usize)>,
}

impl Invariant for Published {
    fn name(&self) -> &'static str {
        "published"
    }

    fn see(&mut self, event: &Event, world: &World) -> Result<(), String> {
        if world.stores.is_empty() {
            return Ok(());
        }
        if let Event::Committed { state, .. } = event {
            of(state, &world.cluster).into_iter().for_each(|cluster| self.note_opening(cluster));
        }
        let group = world.consensus.newest();
        let cluster = of(&group, &world.cluster).filter(|_| matches!(event, Event::Tick));
        let Some(cluster) = cluster else { return Ok(()) };
        for (name, store) in &world.stores {
            let watched = self.stores.entry(name.clone()).or_default();
            let checked = watched.check_writes(store, &self.opened);
            checked
                .and_then(|()| watched.check_value(store, cluster, world))
                .map_err(|how| format!("{name} {how}"))?;
        }
        Ok(())
    }
}

impl Published {
    fn note_opening(&mut self, cluster: &ClusterState) {
        let Some(primary_term) = cluster.primary_term() else { return };
        // No step records that a script has made the primary writable. It stays open in the next attempt.
        let was_open = self.opened.iter().any(|((_, name), promoted)| {
            (name, *promoted) == (&primary_term.primary, primary_term.epoch)
        });
        if primary_term.is_open
            || was_open
            || cluster
                .attempt
                .as_ref()
                .is_none_or(|it| it.opening.leaves_read_only || it.stage.code() == "undo")
        {
            self.opened.insert((cluster.epoch, primary_term.primary.clone()), primary_term.epoch);
        }
    }
}

impl Watched {
    fn check_writes(
        &mut self,
        store: &Store,
        opened: &BTreeMap<(Epoch, ServerName), Epoch>,
    ) -> Result<(), String> {
        for write in &store.writes[std::mem::replace(&mut self.checked, store.writes.len())..] {
            let primary = &write.listing.primary.name;
            let Some(promoted) = opened.get(&(write.token.epoch, primary.clone())) else {
                return Err(format!(
                    "is given {primary}, which is not open in epoch {}",
                    write.token.epoch
                ));
            };
            // No compare-and-set can tell a record that was deleted again from one that never existed.
            let is_undetectable = write.was_empty && write.read_at < self.newest.1;
            if *promoted > self.newest.0 {
                self.newest = (*promoted, write.at);
            } else if *promoted < self.newest.0 && !is_undetectable {
                return Err(format!("is given the stale primary {primary} by {}", write.token));
            }
        }
        Ok(())
    }

    fn check_value(
        &mut self,
        store: &Store,
        cluster: &ClusterState,
        world: &World,
    ) -> Result<(), String> {
        let (held, now) = (store.primary().map(str::to_owned), world.sim.now());
        let is_right = held.as_deref() == cluster.primary().map(ServerName::as_str);
        if is_right || store.condition != Condition::Well || !is_quiet(world, cluster) {
            self.astray = None;
            return Ok(());
        }
        self.astray.take_if(|(_, value, writes)| *value != held || *writes != store.writes.len());
        let (since, ..) = *self.astray.get_or_insert((now, held.clone(), store.writes.len()));
        if now - since <= PATIENCE {
            return Ok(());
        }
        self.astray = None;
        Err(format!("has held {held:?} for {} us", now - since))
    }
}

/// No attempt is open, and every manager runs and reaches the others and the stores quickly.
fn is_quiet(world: &World, cluster: &ClusterState) -> bool {
    let nodes = || world.managers.keys().map(|id| Node::Manager(*id)).chain([Node::Client]);
    let is_near =
        |one| nodes().all(|it| world.network.talk(one, it) && world.network.extra(one, it) == 0);
    cluster.attempt.is_none()
        && world.consensus.leader().is_some()
        && world.managers.values().all(|manager| manager.is_awake(&world.sim))
        && nodes().all(is_near)
}
