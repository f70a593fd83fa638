//! Proves the relay log of an acker that has not caught up yet (docs/internals/safety-argument.md).
//!
//! A server outside the acker set holds no acknowledged write alone. If the record has its mysqld process of that time, and
//! the same process still runs, it has every transaction that it has acknowledged since.

use super::{member, vouch};
use crate::{
    decide::case::Case,
    model::{Family, Micros, ServerName},
    state::Command,
};

/// The command that notes the process of a future acker, or that ends the note once the usual proof has taken over.
pub(crate) fn record(case: Case<'_>, server: &ServerName) -> Option<Command> {
    let Case { cluster, seen, .. } = case;
    let (member, facts) = cluster.members.get(server).zip(case.facts(server))?;
    let primary_term = cluster.primary_term().filter(|it| {
        it.acks > 0
            && cluster.attempt.is_none()
            && facts.family() == Family::Mysql
            && member::is_itself(cluster, server, facts)
    })?;
    let started_at = match primary_term.ackers.contains(server) {
        true if seen.vouched.contains(server) && vouch::is_older(facts, Micros(0)) => None,
        false if cluster.definition.ackers_of(&primary_term.primary).contains(server) => {
            let is_receiving = facts.semi_sync.as_ref().is_some_and(|it| it.replica_active);
            Some(facts.conditions.started_at.filter(|_| !is_receiving)?)
        }
        true | false => return None,
    };
    (member.entrant != started_at.map(|at| (primary_term.epoch, at))).then(|| {
        Command::NoteEntrant {
            cluster: cluster.definition.name.clone(),
            epoch: cluster.epoch,
            server: server.clone(),
            started_at,
        }
    })
}

/// Whether the noted process still runs.
pub(crate) fn is_intact(case: Case<'_>, server: &ServerName) -> bool {
    let Case { cluster, .. } = case;
    let noted = cluster.members.get(server).and_then(|it| it.entrant);
    noted.zip(cluster.primary_term()).zip(case.facts(server)).is_some_and(
        |((noted, primary_term), facts)| {
            Some(noted) == facts.conditions.started_at.map(|at| (primary_term.epoch, at))
        },
    )
}
