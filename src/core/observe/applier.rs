//! Finds the errors of a replica's applier, by comparing its probes. Every manager does so, and keeps its finding until a leader
//! has recorded an error of that server. So a finding outlasts both the error and a change of the leader.

use std::collections::BTreeMap;

use crate::{
    decide::ClusterView,
    model::{Applier, Observation, ServerFacts, ServerName},
    state::ClusterState,
};

/// The record at each server's last answer.
#[derive(Default)]
pub(super) struct Appliers(BTreeMap<ServerName, Answer>);

#[derive(Clone, Copy, PartialEq, Eq)]
struct Answer {
    /// The numbers of the server's recorded errors and of its replacements.
    counts: (u32, u32),
    /// The number of the next step, unless a step may be changing the server.
    next_step: Option<u64>,
}

impl Appliers {
    /// Takes a probe that `seen` does not have yet, and updates [`ClusterView::applier_errors`]. Returns whether it shows an error.
    pub(super) fn record(
        &mut self,
        (state, seen): (&ClusterState, &mut ClusterView),
        look: &Observation,
    ) -> bool {
        let server = &look.server;
        let Some((member, after)) = state.members.get(server).zip(look.seen.as_ref().ok()) else {
            return false;
        };
        let errors = member.doubt.errors;
        seen.applier_errors.retain(|name, known| name != server || *known == errors);
        let is_left_alone = state.attempt.is_none() && !state.repairs.contains_key(server);
        let later = Answer {
            counts: (errors, member.replacements),
            next_step: is_left_alone.then_some(state.next_seq),
        };
        let earlier = self.0.insert(server.clone(), later).zip(seen.last_answer(server));
        let is_found = earlier.is_some_and(|(earlier, before)| {
            let is_by_hand = is_left_alone && earlier == later;
            earlier.counts == later.counts
                && before.uuid == after.uuid
                && !member.way_back.is_copying
                && (shows_error(before, after) || is_by_hand && hides_error(before, after))
        });
        seen.applier_errors.extend(is_found.then(|| (server.clone(), errors)));
        is_found
    }
}

/// Whether the applier has failed, or has gone on after a failure.
fn shows_error(before: &ServerFacts, after: &ServerFacts) -> bool {
    match (before.invites_skip(), after.invites_skip()) {
        (true, true) => before.executed != after.executed,
        (was, is) => was != is,
    }
}

/// Whether an error and its repair may both lie between the probes. MariaDB then has another SQL thread, and has rolled a
/// transaction back. Its `START SLAVE` clears the error, and it has no table with its error log.
fn hides_error(before: &ServerFacts, after: &ServerFacts) -> bool {
    let runs = |it: &ServerFacts| it.replica.as_ref().is_some_and(|it| it.applier == Applier::On);
    let (earlier, later) = (&before.conditions, &after.conditions);
    runs(before)
        && runs(after)
        && before.uptime_seconds <= after.uptime_seconds
        && earlier.applier_ids != later.applier_ids
        && earlier.rollbacks.is_some_and(|it| later.rollbacks > Some(it))
}
