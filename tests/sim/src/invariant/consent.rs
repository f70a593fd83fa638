//! An operator's word on record was really given. Other invariants make exceptions for such a word.

use std::collections::BTreeSet;

use conclave_core::{
    decide::OperatorRequest,
    model::{Cause, Discard, Opening},
    state::{ClusterState, Command, Reply},
};

use super::{Event, Invariant, of};
use crate::world::World;

/// The operators' requests that have opened an attempt, by their place in [`World::requests`].
#[derive(Default)]
pub struct Consent {
    spent: BTreeSet<usize>,
}

impl Consent {
    /// An attempt may take its words over from the attempt that it supersedes. Each request counts once.
    fn judge(&mut self, new: &Opening, before: &ClusterState, world: &World) -> Result<(), String> {
        let old = before.attempt.as_ref().map(|open| &open.opening);
        let is_new = |word: fn(&Opening) -> bool| word(new) && !old.is_some_and(word);
        // The interval holds up neither a switchover nor the completion of a failover.
        let is_bound =
            new.cause.switchover().is_none() && (old.is_none() || new.cause == Cause::PrimaryDown);
        let words = [
            is_new(|it| it.asserted_dead),
            is_new(|it| it.accepts_loss),
            new.interval_waived && is_bound,
        ];
        if !words.contains(&true) {
            return Ok(());
        }
        let gives_all = |request: &OperatorRequest| {
            let given = [request.asserted_dead, request.accepts_loss, request.interval_waived];
            words.into_iter().zip(given).all(|(is_on_record, is_given)| is_given || !is_on_record)
        };
        let mut requests = world.requests.iter().enumerate();
        let found = requests.find(|(at, request)| !self.spent.contains(at) && gives_all(request));
        let (at, _) = found.ok_or_else(|| {
            format!("no operator has asked for [asserted death, loss, waiver] = {words:?}")
        })?;
        self.spent.insert(at);
        Ok(())
    }
}

impl Invariant for Consent {
    fn name(&self) -> &'static str {
        "consent"
    }

    fn see(&mut self, event: &Event, world: &World) -> Result<(), String> {
        let Event::Committed { command, reply, before, .. } = event else { return Ok(()) };
        let Some(before) = of(before, &world.cluster) else { return Ok(()) };
        match (command, reply) {
            (Command::OpenAttempt { opening, .. }, Reply::Opened { .. }) => {
                self.judge(opening, before, world)
            }
            // A routine rebuilds a server on the word of the operator who began it.
            (Command::Rejoin { server, rejoin, .. }, Reply::Ok)
                if rejoin.discard == Discard::All && before.routine.is_none() =>
            {
                let is_given = world.orders.iter().any(|order| {
                    matches!(order, Command::Rejoin { server: named, rejoin: asked, .. }
                        if named == server && asked.discard == Discard::All)
                });
                match is_given {
                    true => Ok(()),
                    false => Err(format!("no operator has asked to discard all rows of {server}")),
                }
            }
            _ => Ok(()),
        }
    }
}
