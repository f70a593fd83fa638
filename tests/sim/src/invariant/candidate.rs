//! Invariants 7 and 11: a server is elected only if it is a member, and has nothing of its own that
//! no primary numbered, unless no clean server is eligible.

use conclave_core::{
    model::{Mode, StepKind},
    state::{Command, Reply, Standing},
};

use super::{Event, Invariant, of};
use crate::world::World;

/// Looks at each election.
pub struct Candidate;

impl Invariant for Candidate {
    fn name(&self) -> &'static str {
        "candidate"
    }

    fn see(&mut self, event: &Event, world: &World) -> Result<(), String> {
        let Event::Committed {
            command: Command::Elect { election, .. },
            reply: Reply::Opened { .. },
            before,
            ..
        } = event
        else {
            return Ok(());
        };
        let name = &election.candidate;
        let member = of(before, &world.cluster).and_then(|cluster| cluster.members.get(name));
        let standing = member.map(|member| &member.standing);
        // A server that has not rejoined may be promoted only if it is read-only, and an operator chose it or no member can be.
        let attempt = of(before, &world.cluster).and_then(|cluster| cluster.attempt.as_ref());
        let is_wanted = attempt.is_some_and(|it| it.opening.wanted.as_ref() == Some(name));
        let members = of(before, &world.cluster).map(|cluster| &cluster.members);
        let is_member =
            |server| members.is_some_and(|all| all[server].standing == Standing::Member);
        let is_last_resort = (is_wanted || matches!(standing, Some(Standing::Former { .. })))
            && world.ix(name).is_some_and(|ix| world.servers[ix].read_only)
            && (is_wanted
                || !election
                    .ranking
                    .iter()
                    .any(|it| it.against.is_empty() && is_member(&it.server)));
        if standing != Some(&Standing::Member) && !is_last_resort {
            return Err(format!("{name} is elected, it is {standing:?}"));
        }
        // Errant transactions on record are tolerated while every eligible server has some, or an operator chose.
        let mut eligible = election.ranking.iter().filter(|it| it.against.is_empty());
        let is_needed =
            of(before, &world.cluster).and_then(|it| it.last_closed()).is_some_and(|undone| {
                undone.steps.iter().any(|it| {
                    it.has_failed()
                        && matches!(&it.goal, StepKind::CatchUp { donor, .. } if donor == name)
                })
            });
        let is_chosen = is_wanted
            && (is_needed
                || is_last_resort && standing != Some(&Standing::Member)
                || attempt.is_some_and(|it| it.mode != Mode::Quorum));
        let has_errant = |server| {
            let written = world.servers.iter().flat_map(|it| &it.past_read_only);
            let mut all = world.errant.iter().chain(written).chain(world.tables.deletes.keys());
            world.ix(server).is_some_and(|ix| all.any(|it| world.servers[ix].has_received(*it)))
        };
        if election.errant.contains_key(name)
            && (is_chosen || eligible.all(|it| has_errant(&it.server)))
        {
            return Ok(());
        }
        let Some(ix) = world.ix(name) else { return Ok(()) };
        let mut errant = world.errant.iter().filter(|trx| trx.author() == ix);
        // What has found its way into another server is part of the history.
        let is_alone = |trx: &&_| {
            world.servers.iter().filter(|server| server.has_received(**trx)).count() == 1
        };
        match errant.find(|trx| is_alone(trx)) {
            Some(trx) => Err(format!("{name} is elected with {trx:?} of its own")),
            None => Ok(()),
        }
    }
}
