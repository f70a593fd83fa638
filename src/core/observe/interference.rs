//! Finds a person's changes of a replica, by comparing its probes. A change counts only if no step can have made it.

use std::collections::BTreeMap;

use crate::{
    decide::ClusterView,
    model::{
        Applier, Epoch, Family, Interference, Micros, Mono, Observation, Outcome, ServerFacts,
        ServerName, StepKind,
    },
    state::{ClusterState, Member, Standing},
};

/// The leader records a change at once. Another manager forgets it after this time, because it may have missed the record.
const MEMORY: Micros = Micros(60_000_000);

/// The circumstances of each server's last answer.
#[derive(Default)]
pub(super) struct Interferences(BTreeMap<ServerName, Answer>);

#[derive(Clone, Copy)]
struct Answer {
    began: Mono,
    ended: Mono,
    epoch: Epoch,
    was_left_out: bool,
    /// [`Member::replacements`] at that time.
    replacements: u32,
    work: Work,
}

/// The parts of a server that a step may be changing.
#[derive(Clone, Copy)]
struct Work {
    channel: bool,
    history: bool,
}

impl Work {
    fn of(state: &ClusterState, server: &ServerName, member: &Member) -> Self {
        let goal = state.repairs.get(server).map(|it| &it.goal);
        let history = state.is_primary(server)
            || member.way_back.is_copying
            || member.is_half_rebuilt
            || matches!(goal, Some(StepKind::Rebuild { .. } | StepKind::Task { .. }));
        let channel = history
            || state.attempt.is_some()
            || state.is_leaving()
            || member.is_half_linked
            || member.standing != Standing::Member
            || goal.is_some_and(StepKind::is_relinking);
        Self { channel, history }
    }
}

impl Interferences {
    /// Takes a probe that `seen` does not have yet, and updates [`ClusterView::interferences`]. Returns whether these differ.
    pub(super) fn record(
        &mut self,
        (state, seen): (&ClusterState, &mut ClusterView),
        look: &Observation,
        now: Mono,
    ) -> bool {
        let (server, policy) = (&look.server, &state.definition.policy);
        let before = seen.interferences.remove(server);
        let mut known = before.filter(|(_, at)| now.since(*at) < MEMORY);
        let Some(member) = state.members.get(server) else { return false };
        if let Ok(facts) = &look.seen {
            let answer = Answer {
                began: look.at,
                ended: now,
                epoch: state.epoch,
                was_left_out: member.left_out.is_some(),
                replacements: member.replacements,
                work: Work::of(state, server, member),
            };
            let earlier = self.0.insert(server.clone(), answer).zip(seen.last_answer(server));
            let found = match earlier {
                _ if member.uuid.as_ref() != Some(&facts.uuid) => None,
                Some(earlier) => between((state, server), earlier, (answer, facts)),
                None => at_first_sight(state, answer, facts),
            };
            known = known.max(found.map(|it| (it, now)));
            // The operator's undrain covers all work on the server.
            let has_returned = earlier.is_some_and(|it| it.0.was_left_out) && !answer.was_left_out;
            let is_linked = state.has_own_source(server, facts);
            // A reload, its record and the end of its doubt can all lie between two answers to a follower.
            let is_on_record = earlier.is_some_and(|it| it.0.replacements != answer.replacements)
                && applies(facts);
            known.take_if(|(it, _)| {
                has_returned || is_linked && (*it < Interference::HistoryReplaced || is_on_record)
            });
        }
        let is_repaired = policy.repair && policy.rejoin && !policy.watch_only;
        let is_replica = state.primary().is_some() && !state.is_primary(server);
        known.take_if(|(it, _)| member.allows_for(*it) || !is_repaired || !is_replica);
        seen.interferences.extend(known.map(|it| (server.clone(), it)));
        known != before
    }
}

fn between(
    (state, server): (&ClusterState, &ServerName),
    (earlier, before): (Answer, &ServerFacts),
    (later, after): (Answer, &ServerFacts),
) -> Option<Interference> {
    // Probes that overlap may have been answered in either order.
    if before.uuid != after.uuid || earlier.ended > later.began {
        return None;
    }
    let is_same_process = after.uptime_seconds >= before.uptime_seconds
        && after.uptime_seconds > later.ended.since(earlier.began).0 / 1_000_000 + 1;
    // A power loss takes GTIDs too. So across a restart only a load counts, or a reset: a restart never begins the first binlog.
    let has_new_history = match is_same_process || after.conditions.purged_in_first_binlog {
        true => is_replaced(before, after),
        false => is_loading(after) && after.purged != before.purged,
    };
    let is_ours = earlier.work.history || later.work.history;
    // Only a hook's copy looks like a restore. A person may restore a server whose copy by the managers has failed.
    let is_restored = !is_same_process
        && after.conditions.looks_restored
        && !before.conditions.looks_restored
        && before.not_logging().is_none()
        && !(is_ours && state.definition.policy.rebuild_hook.is_some());
    if has_new_history && !is_ours || is_restored {
        return Some(Interference::HistoryReplaced);
    }
    let has_left = state.has_own_source(server, before)
        && !state.has_own_source(server, after)
        && earlier.epoch == later.epoch;
    (has_left && !earlier.work.channel && !later.work.channel).then(|| of_channel(after))
}

fn of_channel(facts: &ServerFacts) -> Interference {
    match facts.replica.is_none() && facts.conditions.outside_channels.is_empty() {
        true => Interference::ChannelRemoved,
        false => Interference::Redirected,
    }
}

/// `RESET MASTER` leaves a replica's position alone on MariaDB and without GTIDs. A clone has a mark of its own.
fn has_own_history(facts: &ServerFacts) -> bool {
    facts.family() == Family::Mysql && facts.gtid_mode && !facts.conditions.is_emptied
}

/// Whether one mysqld process has lost GTIDs, or has got some by `SET GLOBAL gtid_purged`.
fn is_replaced(before: &ServerFacts, after: &ServerFacts) -> bool {
    let gained = after.purged.minus(&before.purged);
    let is_set_by_hand = after.not_logging().is_none()
        && !gained.is_empty()
        && (after.conditions.purged_in_first_binlog
            || !applies(before) && !applies(after) && !gained.is_subset(&before.received()));
    has_own_history(before)
        && has_own_history(after)
        && (is_set_by_hand || !before.executed.is_subset(&after.executed))
}

/// A change that was made before this manager started. The managers leave no member without a channel.
fn at_first_sight(
    state: &ClusterState,
    answer: Answer,
    facts: &ServerFacts,
) -> Option<Interference> {
    let last = state.last_closed().and_then(|it| it.outcome.as_ref());
    let is_half_undone =
        matches!(last, Some(Outcome::Aborted { unfinished, .. }) if !unfinished.is_empty());
    if answer.work.channel || is_half_undone {
        return None;
    }
    match is_loading(facts) {
        true => Some(Interference::HistoryReplaced),
        false => facts.replica.is_none().then(|| of_channel(facts)),
    }
}

/// Whether the server may be loading a dump: it is writable, does not replicate, and has logged nothing since `gtid_purged`.
fn is_loading(facts: &ServerFacts) -> bool {
    has_own_history(facts)
        && facts.is_writable()
        && !applies(facts)
        && !facts.purged.is_empty()
        && facts.executed.is_subset(&facts.purged)
}

fn applies(facts: &ServerFacts) -> bool {
    facts.replica.as_ref().is_some_and(|link| link.applier == Applier::On)
}
