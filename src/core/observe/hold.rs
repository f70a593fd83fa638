//! Tells a person's stop of an applier from an error, a restart and a step. Every manager does so, and keeps its finding until a
//! leader has recorded it. So a finding outlasts a restart of that mysqld while no manager leads.

use std::collections::BTreeMap;

use crate::{
    decide::{
        ClusterView,
        rules::server::{hold, stopped},
    },
    model::{Applier, Hold, Observation, Outcome, ServerFacts, ServerName, StepKind, Task},
    state::{ClusterState, Member, Standing},
};

/// The circumstances of each server's last answer.
#[derive(Default)]
pub(super) struct Holds(BTreeMap<ServerName, Answer>);

#[derive(Clone, Copy)]
struct Answer {
    /// The number of the next step, unless a step may be stopping the applier.
    next_step: Option<u64>,
    /// A transfer of transactions was unfinished. The next probe may have begun before that step has stopped the applier.
    is_receiving: bool,
    /// An error has stopped the applier, and it has not run since. A change of the source clears the error.
    has_failed: bool,
}

impl Holds {
    /// Takes a probe that `seen` does not have yet, and updates [`ClusterView::holds`]. Returns whether these differ.
    pub(super) fn record(
        &mut self,
        (state, seen): (&ClusterState, &mut ClusterView),
        look: &Observation,
    ) -> bool {
        let server = &look.server;
        let Some((member, after)) = state.members.get(server).zip(look.seen.as_ref().ok()) else {
            return false;
        };
        let (earlier, before) = (self.0.get(server).copied(), seen.last_answer(server));
        let is_receiving = has_unfinished_transfer(state, server);
        let may_stop = is_receiving
            || earlier.is_some_and(|it| it.is_receiving)
            || may_be_stopping(state, server, before.unwrap_or(after));
        let later = Answer {
            next_step: (!may_stop).then_some(state.next_seq),
            is_receiving,
            has_failed: match applier(after) {
                Some(Applier::Broken { .. }) => true,
                Some(Applier::Off) => earlier.is_some_and(|it| it.has_failed),
                Some(Applier::On) | None => false,
            },
        };
        self.0.insert(server.clone(), later);
        let has_own_source = state.has_own_source(server, after);
        let is_left_alone =
            later.next_step.is_some() && earlier.is_none_or(|it| it.next_step == later.next_step);
        let is_by_hand = is_left_alone
            && (before.is_some_and(|it| was_applying(it, after))
                || has_own_source && has_no_unfinished_step(state, member));
        let is_stopped = applier(after) == Some(&Applier::Off)
            && after.conditions.were_threads_switched
            && !later.has_failed;
        // A step uses `UNTIL` only without GTIDs.
        let is_limited = after.until().is_some() && (is_by_hand || !after.goes_by_place());
        let found = match hold::of(state, seen, server) {
            known if member.uuid.as_ref() != Some(&after.uuid) => known.cloned(),
            _ if is_limited => Some(Hold::shown_by(after)),
            Some(known) => Some(known.clone()).filter(|it| !it.has_ended(after)),
            None => (is_stopped && (is_by_hand || stopped::was_found_held(state, server)))
                .then(|| Hold::shown_by(after)),
        };
        let is_unrecorded = |it: &Hold| member.hold.as_ref().is_none_or(|of| of.until != it.until);
        let found = found.filter(is_unrecorded);
        let is_news = seen.holds.remove(server).is_some() != found.is_some();
        seen.holds.extend(found.map(|it| (server.clone(), it)));
        is_news
    }
}

fn applier(facts: &ServerFacts) -> Option<&Applier> {
    facts.replica.as_ref().map(|link| &link.applier)
}

/// Whether the same mysqld ran the applier at the earlier probe, for the same source.
fn was_applying(before: &ServerFacts, after: &ServerFacts) -> bool {
    let source = |it: &ServerFacts| {
        it.replica.as_ref().map(|link| (link.source_host.clone(), link.source_port))
    };
    applier(before) == Some(&Applier::On)
        && source(before) == source(after)
        && before.uptime_seconds <= after.uptime_seconds
        && before.conditions.started_at == after.conditions.started_at
}

/// Whether no step can have left the member's applier stopped.
fn has_no_unfinished_step(state: &ClusterState, member: &Member) -> bool {
    let last = state.last_closed().and_then(|it| it.outcome.as_ref());
    state.attempt.is_none()
        && member.standing == Standing::Member
        && !member.is_half_linked
        && !matches!(last, Some(Outcome::Aborted { unfinished, .. }) if !unfinished.is_empty())
}

/// Whether a step that may stop the applier has yet to give the server its missing transactions.
fn has_unfinished_transfer(state: &ClusterState, server: &ServerName) -> bool {
    let mut steps = state.attempt.iter().flat_map(|it| &it.steps).chain(state.repairs.get(server));
    steps.any(|it| {
        it.target == *server
            && matches!(it.goal, StepKind::CatchUp { .. } | StepKind::Rescue { .. })
            && it.met().is_none()
    })
}

/// Whether the record has another step that may stop the applier of a server in this state.
fn may_be_stopping(state: &ClusterState, server: &ServerName, facts: &ServerFacts) -> bool {
    let keeps_channel = |source: &ServerName| {
        let both = facts.replica.as_ref().zip(state.definition.server(source));
        facts.changes_links()
            && both.is_some_and(|(link, it)| {
                link.follows(it) && link.auto_position && !link.account.is_empty()
            })
    };
    let steps = state.attempt.iter().flat_map(|it| &it.steps).chain(state.repairs.get(server));
    let mut own = steps.filter(|it| it.target == *server);
    state.is_leaving()
        || own.any(|step| match &step.goal {
            StepKind::Follow { source, .. } => !keeps_channel(source),
            StepKind::Relink { .. } => !facts.changes_links(),
            StepKind::StopReceiver => facts.goes_by_place(),
            StepKind::Detach
            | StepKind::ResumeReceiver
            | StepKind::Overtake
            | StepKind::Rebuild { .. }
            | StepKind::Task { task: Task::UseGtid | Task::Unlink } => true,
            _ => false,
        })
}
