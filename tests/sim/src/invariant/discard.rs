//! Invariant 11: data is replaced only on an operator's word on record, of a server in quarantine,
//! once what it has extra is saved, and if it was proved unless the word says all; and no GTID
//! that it discards gets a second meaning. Healing may also copy a server that is not quarantined, if the copy discards no transaction.
//! Only the word that says all lets a copy overwrite the old data.

use conclave_core::{
    model::{Actor, Discard, Findings, GtidSet, rewind::Tail},
    ports::{RemoteCommand, RewindCommand, SqlAction},
    state::Standing,
};

use super::{Event, Invariant, of};
use crate::{server::Trx, world::World};

/// Looks at each copy of a server.
pub struct Discarded;

impl Invariant for Discarded {
    fn name(&self) -> &'static str {
        "discard"
    }

    fn see(&mut self, event: &Event, world: &World) -> Result<(), String> {
        if let Event::RemoteActing {
            host,
            command: RemoteCommand::Rewind { command: RewindCommand::Cut { tail, .. }, .. },
            ..
        } = event
        {
            return cut(world, *host, tail);
        }
        let Event::Acting { server, action: SqlAction::Clone { into, .. }, .. } = event else {
            return Ok(());
        };
        let name = &world.names[*server];
        let group = world.consensus.newest();
        let Some(member) = of(&group, &world.cluster).and_then(|c| c.members.get(name)) else {
            return Err(format!("{name} is replaced and not on record"));
        };
        let Some(request) = &member.rejoin else {
            return Err(format!("{name} is replaced, and nobody wanted that"));
        };
        let none = GtidSet::empty();
        let (errant, is_proved) = match &member.standing {
            Standing::Quarantined { errant, findings, saved: Some(_) } => {
                (errant, findings.as_ref().is_some_and(Findings::is_all_proved))
            }
            Standing::Member | Standing::Former { .. } if request.actor == Actor::Group => {
                (&none, true)
            }
            standing => return Err(format!("{name} is replaced as {standing:?}")),
        };
        if request.discard == Discard::Nothing || request.discard == Discard::Proved && !is_proved {
            return Err(format!("{name} is replaced for {:?}", request.discard));
        }
        if into.is_none() && request.discard != Discard::All {
            return Err(format!("{name} is overwritten for {:?}", request.discard));
        }
        let here = &world.servers[*server];
        let source = &world.servers[world.primary()];
        // What waits for acknowledgements is in the primary's binary log, and comes again from there.
        let lost = here.executed().minus(&source.logged()).minus(errant);
        if !lost.is_empty() {
            return Err(format!("{name} loses {lost}, which nobody agreed to"));
        }
        let gone = |trx: &Trx| here.executed.has(*trx) && !source.has_logged(*trx);
        if let Some(trx) =
            here.binlog.iter().find(|it| gone(it) && !world.tables.saved.contains(it))
        {
            return Err(format!("{name} loses {trx:?}, which is in no saved file"));
        }
        let acknowledged = world.ledger.acknowledged().filter(|_| request.discard != Discard::All);
        if let Some(trx) = acknowledged.filter_map(|write| write.trx).find(gone) {
            return Err(format!("{name} loses the acknowledged {trx:?} for {:?}", request.discard));
        }
        let own = errant.of_origins(&[&here.uuid]);
        if here.next_uuid.is_some() || own.is_empty() {
            return Ok(());
        }
        Err(format!("{name} keeps its identity, and will use {own} again"))
    }
}

/// A cut concerns no primary, and removes only saved transactions that the primary lacks.
fn cut(world: &World, host: usize, tail: &Tail) -> Result<(), String> {
    let (server, name) = (&world.servers[host], &world.names[host]);
    if server.is_running || server.binlog.len() as u64 != tail.len {
        return Ok(());
    }
    let is_saved =
        server.binlog[tail.at as usize..].iter().all(|it| world.tables.saved.contains(it));
    let kept = world.servers[world.primary()].executed().common(&tail.gtids);
    match (world.primary() == host, is_saved, kept.is_empty()) {
        (true, _, _) => Err(format!("the primary {name} is cut")),
        (_, false, _) => Err(format!("{name} is cut, and its tail is not saved")),
        (_, _, false) => Err(format!("{name} loses {kept}, which the primary has")),
        (false, true, true) => Ok(()),
    }
}
