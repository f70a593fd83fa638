//! Invariant 7, last part: a server has applied all that it received before it is repointed,
//! because a change of source throws received, unapplied events away.

use conclave_core::ports::SqlAction;

use super::{Event, Invariant};
use crate::{server::Trx, world::World};

/// Looks before each change of source.
pub struct Applied;

impl Invariant for Applied {
    fn name(&self) -> &'static str {
        "applied"
    }

    fn see(&mut self, event: &Event, world: &World) -> Result<(), String> {
        let Event::Acting {
            server,
            action: SqlAction::ChangeSource { .. } | SqlAction::ForgetSource,
            ..
        } = event
        else {
            return Ok(());
        };
        let server = &world.servers[*server];
        let Some(link) = &server.link else { return Ok(()) };
        let mut queue = link.queue.iter();
        // An operator may have stopped or broken the applier. The primary must then be able to send the transaction again.
        let is_sent_again = |trx| {
            world.touched.contains(&server.ix) && world.servers[world.primary()].has_logged(trx)
        };
        // A donor has passed on an errant transaction of its own, and still has it.
        let is_errant = |trx: &Trx| {
            world
                .servers
                .get(trx.author())
                .is_some_and(|it| it.past_read_only.contains(trx) && it.has_logged(*trx))
                && trx.author() != world.primary()
        };
        match queue
            .find(|trx| !server.executed.has(**trx) && !is_sent_again(**trx) && !is_errant(trx))
        {
            None => Ok(()),
            Some(trx) => Err(format!("{} throws {trx:?} away", world.names[server.ix])),
        }
    }
}
