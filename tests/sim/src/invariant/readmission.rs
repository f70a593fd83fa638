//! Invariant 11, and A of section 3: a server acknowledges only after it is in the logged set, and
//! only if it has nothing that its primary lacks. Excepted are transactions that a person wrote on a replica,
//! if the election has put that replica on record.

use std::collections::BTreeMap;

use conclave_core::{model::StepKind, ports::SqlAction};

use super::{Event, Invariant, goal, of};
use crate::{clock::Micros, server::Trx, world::World};

/// The longest time between a probe and the statement that rests on it. The manager cannot know of a transaction that
/// an operator writes on the server in that time. The step's next probe finds it, and the step fails.
const ON_ITS_WAY: Micros = 2_000_000;

/// Looks at each enabling of an acker.
#[derive(Default)]
pub struct Readmission {
    /// When each transaction was first seen that a person, a privileged client or a restart has written on a replica.
    errant_since: BTreeMap<Trx, Micros>,
}

impl Invariant for Readmission {
    fn name(&self) -> &'static str {
        "readmission"
    }

    fn see(&mut self, event: &Event, world: &World) -> Result<(), String> {
        let now = world.sim.now();
        for trx in world.errant.iter().chain(world.servers.iter().flat_map(|it| &it.past_read_only))
        {
            self.errant_since.entry(*trx).or_insert(now);
        }
        let Event::Acting {
            server, token, action: SqlAction::SetSemiSyncReplica { on: true }, ..
        } = event
        else {
            return Ok(());
        };
        let is_young = |trx| self.errant_since.get(trx).is_some_and(|at| now - *at <= ON_ITS_WAY);
        let group = world.consensus.newest();
        let Some(cluster) = of(&group, &world.cluster) else { return Ok(()) };
        let name = &world.names[*server];
        let Some(wanted @ StepKind::Follow { source, .. }) = goal(world, *token) else {
            return Err(format!("{name} was made an acker by a step that is not on record"));
        };
        // Locked out there, it acknowledges nothing until it is let in, which is logged beforehand.
        let is_locked =
            world.ix(source).is_some_and(|ix| world.servers[ix].locked.contains(server));
        let primary_term =
            cluster.primary_terms.iter().find(|primary_term| primary_term.primary == *source);
        // The candidate of a switchover takes no writes yet: the point of no return logs those that are there.
        let is_ahead = primary_term.is_none()
            && cluster.attempt.as_ref().is_some_and(|attempt| attempt.moves_ahead(wanted));
        if !is_locked
            && !is_ahead
            && !primary_term.is_some_and(|primary_term| primary_term.ackers.contains(name))
        {
            return Err(format!("{name} is made an acker of {source} before it is logged as one"));
        }
        let Some(primary) = world.ix(source).map(|ix| &world.servers[ix]) else { return Ok(()) };
        let mut logged = world.servers[*server].binlog.iter();
        let is_on_record = cluster.election().is_some_and(|it| it.errant.contains_key(name))
            || cluster.members.get(name).is_some_and(|it| !it.tolerated.is_empty());
        let is_tolerated = |trx| is_on_record && self.errant_since.contains_key(trx);
        match logged
            .find(|trx| !primary.has_logged(**trx) && !is_young(*trx) && !is_tolerated(*trx))
        {
            None => Ok(()),
            Some(trx) => Err(format!("{name} is made an acker with {trx:?}, not on {source}")),
        }
    }
}
