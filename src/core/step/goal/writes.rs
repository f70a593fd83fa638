//! Goals that make a server writable or read-only, and that enable semi-sync.

use std::collections::{BTreeMap, BTreeSet};

use super::next::{Next, Run};
use crate::{
    decide::StepOrder,
    model::{Applier, GtidSet, Micros, Receiver, ReplicaFacts, ServerFacts, ServerName},
    ports::{Adjustment, SqlAction},
};

/// A replica that lacks at most this many transactions counts as caught up. The primary is still writing and is probed
/// later, so a gap always remains. One of this size is applied within milliseconds.
const LEVEL: u64 = 200;

/// Writes are blocked once the candidate and the ackers lack at most `NEAR` transactions. They catch up on those in the
/// time that blocking takes anyway. After `STRICT_FOR` the limit is `NEAR_ENOUGH`, and it doubles every
/// `DOUBLES_EVERY`, up to 32 times that value. Clients wait while the gap is applied, a second at worst. With a fixed
/// limit, a candidate under heavy load might not get close enough before the deadline.
const NEAR: u64 = 8;

const NEAR_ENOUGH: u64 = 100;

const STRICT_FOR: Micros = Micros(700_000);

const DOUBLES_EVERY: Micros = Micros(500_000);

/// How long running statements may delay the blocking of writes. New writes queue behind them meanwhile.
const DRAIN: Micros = Micros(100_000);

pub(super) fn level(facts: &ServerFacts, theirs: Option<&ServerFacts>) -> Next {
    match &facts.replica {
        Some(replica) if replica.receiver != Receiver::Off && replica.applier == Applier::On => {}
        Some(_) | None => return Next::Impossible("it does not replicate".into()),
    }
    let lacks = theirs.map(|theirs| theirs.executed.minus(&facts.executed).about());
    match lacks.is_some_and(|lacks| lacks <= LEVEL) {
        true => Next::Met,
        false => Next::Wait,
    }
}

/// Whether the primary takes no more writes after `acts` actions of this run, so that its executed set is final.
/// Only this run's own statement proves that. `super_read_only` reads `ON` while another session's statement still waits
/// to set it, and that statement may fail. A server without that variable is locked, and the lock ends with its session.
pub fn has_ended_writes(facts: &ServerFacts, acts: usize) -> bool {
    facts.super_read_only && acts > 0
}

pub(super) fn close_for_writes(
    order: &StepOrder,
    facts: &ServerFacts,
    seen: &BTreeMap<ServerName, ServerFacts>,
    (candidate, ackers, acks): (&ServerName, &BTreeSet<ServerName>, u32),
    run: &Run,
) -> Next {
    let here = &order.place.server.name;
    let lacks = |of: &GtidSet| facts.executed.minus(of).about();
    if !has_ended_writes(facts, run.acts) {
        if facts.super_read_only && facts.has_super_read_only() {
            return Next::Act(SqlAction::CloseForWrites { drain: DRAIN });
        }
        // The next ackers must catch up before they can acknowledge. They do so while writes continue.
        let near = match run.waited.0.checked_sub(STRICT_FOR.0) {
            None => NEAR,
            Some(more) => NEAR_ENOUGH << (more / DOUBLES_EVERY.0).min(5),
        };
        // A slow candidate must not keep the clients waiting for more than a second.
        let near = run.candidate_rate.map_or(near, |rate| near.min(rate.max(NEAR)));
        let is_near = |it: &ServerFacts| lacks(&it.received()) <= near;
        let others = ackers.iter().filter(|name| *name != here && *name != candidate);
        let ready = others.clone().filter(|name| seen.get(*name).is_some_and(is_near)).count();
        let is_level = seen.get(candidate).is_some_and(|it| lacks(&it.executed) <= near);
        return match is_level && ready >= (acks as usize).min(others.count()) {
            true => Next::Act(SqlAction::CloseForWrites { drain: DRAIN }),
            false => Next::Wait,
        };
    }
    let is_level = seen.get(candidate).is_some_and(|it| facts.executed.is_subset(&it.executed));
    let holds = |name: &&ServerName| {
        let has = |it: &ServerFacts| facts.executed.is_subset(&it.received());
        *name == here || seen.get(*name).is_some_and(has)
    };
    match is_level && ackers.iter().filter(holds).count() >= acks as usize {
        true => Next::Met,
        false => Next::Wait,
    }
}

/// Disconnects the clients. This also ends the replicas' connections (verified on a real server), which are no longer
/// needed by then.
pub(super) fn cut_clients(facts: &ServerFacts, acts: usize) -> Next {
    // Without `offline_mode` clients can reconnect, so they are disconnected only once.
    let is_done = if facts.has_offline_mode() { facts.offline } else { acts > 0 };
    match (facts.super_read_only, is_done) {
        (false, _) => Next::Impossible("it is writable".into()),
        (true, true) => Next::Met,
        (true, false) => Next::Act(SqlAction::CutClients),
    }
}

/// Makes the old primary writable again, without waiting for ackers. The policy for missing ackers handles their
/// absence.
pub(super) fn reopen(facts: &ServerFacts, acks: u32) -> Next {
    let semi_sync = facts.semi_sync.as_ref();
    if acks > 0 && !semi_sync.is_some_and(|it| it.is_armed(acks)) {
        return match semi_sync {
            Some(_) => Next::Act(SqlAction::SetSemiSyncSource { on: true, acks }),
            None => Next::Impossible("the semi-sync plugins are not installed".into()),
        };
    }
    match (facts.read_only || facts.super_read_only, facts.offline) {
        (true, _) => Next::Act(SqlAction::SetWritable),
        (false, true) => Next::Act(SqlAction::SetOffline { on: false }),
        (false, false) => Next::Met,
    }
}

/// Establishes every precondition for the server's first write.
pub(super) fn make_ready(
    order: &StepOrder,
    facts: &ServerFacts,
    seen: &BTreeMap<ServerName, ServerFacts>,
    (acks, ackers, recruits): (u32, &BTreeSet<ServerName>, &BTreeSet<ServerName>),
    of_replicas: usize,
) -> Next {
    if let Some(name) = recruits.iter().find(|name| reads_from_revoked(order, name, seen)) {
        return Next::Impossible(format!("{name} replicates from a replaced primary again"));
    }
    if facts.replica_is_running() {
        return Next::Impossible("it still receives from another server".into());
    }
    // A candidate whose channel could not be removed becomes writable once its relay log is applied.
    let is_applying =
        |link: &ReplicaFacts| link.applier == Applier::On && !link.is_applied(&facts.executed);
    if !order.is_handover && !order.is_repair && facts.replica.as_ref().is_some_and(is_applying) {
        return Next::Wait;
    }
    if connected(order, seen, ackers) < of_replicas {
        return match facts.offline && facts.super_read_only && !order.is_repair {
            // `offline_mode` keeps its ackers from logging in.
            true => Next::Act(SqlAction::SetOffline { on: false }),
            false => Next::Wait,
        };
    }
    match &facts.semi_sync {
        _ if acks == 0 => Next::Met,
        Some(semi_sync) if semi_sync.is_armed(acks) && semi_sync.acks == acks => Next::Met,
        Some(_) => Next::Act(SqlAction::SetSemiSyncSource { on: true, acks }),
        None => Next::Impossible("the semi-sync plugins are not installed".into()),
    }
}

/// A promotion is done only when a transaction could commit.
///
/// A server without `super_read_only` stays read-only under the global read lock, so that it can still be replaced.
pub(super) fn open_for_writes(order: &StepOrder, facts: &ServerFacts) -> Next {
    let is_held =
        order.step_options.is_read_locked && !order.is_repair && !facts.has_super_read_only();
    match (facts.read_only || facts.super_read_only, facts.offline) {
        (true, _) if is_held => Next::Impossible(
            "a session holds the global read lock (FLUSH TABLES WITH READ LOCK) and would block every \
             commit; end that session with KILL"
                .into(),
        ),
        (true, _) => Next::Act(SqlAction::SetWritable),
        (false, true) => Next::Act(SqlAction::SetOffline { on: false }),
        (false, false) if facts.conditions.is_read_locked && !order.is_repair => Next::Impossible(
            "read_only is off, but a session holds the global read lock (FLUSH TABLES WITH READ LOCK) and \
             blocks every commit; end that session with KILL"
                .into(),
        ),
        (false, false) => Next::Met,
    }
}

/// How many of these servers report that they acknowledge this server's commits.
pub(super) fn connected(
    order: &StepOrder,
    seen: &BTreeMap<ServerName, ServerFacts>,
    ackers: &BTreeSet<ServerName>,
) -> usize {
    let here = (order.place.server.host.as_str(), order.place.server.port);
    let facts = ackers.iter().filter_map(|name| seen.get(name));
    facts.filter(|facts| facts.acknowledges_to(here)).count()
}

fn reads_from_revoked(
    order: &StepOrder,
    name: &ServerName,
    seen: &BTreeMap<ServerName, ServerFacts>,
) -> bool {
    let Some(facts) = seen.get(name).filter(|facts| !facts.is_receiver_off()) else {
        return false;
    };
    let Some(replica) = &facts.replica else { return false };
    let revoked = order.revoked.iter().filter_map(|name| order.others.get(name));
    revoked.into_iter().any(|place| {
        (place.server.host.as_str(), place.server.port)
            == (replica.source_host.as_str(), replica.source_port)
    })
}

/// Commits a marker transaction, whose own commit is the proof. An acknowledgement covers the binlog up to a position,
/// so the marker's releases every session that waited before it. A session that waits at a later probe began to wait
/// afterwards.
pub(super) fn wake(order: &StepOrder, facts: &ServerFacts, acts: usize) -> Next {
    match (facts.is_writable(), acts) {
        (true, 0) => Next::Act(SqlAction::WriteMarker { step: order.record.id }),
        (true, _) | (false, _) => Next::Met,
    }
}

/// How often `max_connections` is raised in one run. Clients that retry may take the new connections before an acker does.
const RAISES: usize = 4;

/// Raises `max_connections` until commits continue, and then sets it back.
pub(super) fn make_room(order: &StepOrder, facts: &ServerFacts, run: &Run) -> Next {
    let restore = SqlAction::from(Adjustment::RestoreConnections);
    let is_over = run.has_progressed || facts.semi_sync.as_ref().is_none_or(|it| it.waiting == 0);
    let is_restored = run.acts == 0 || run.last.as_ref() == Some(&restore);
    let has_waited = run.waited.0 >= order.deadline.0 / (RAISES as u64 + 1);
    match (is_over, is_restored) {
        (true, true) => Next::Met,
        (true, false) => Next::Act(restore),
        (false, true) if run.acts > 0 => Next::Impossible(
            "no semi-sync replica logged in while max_connections was raised".into(),
        ),
        (false, false) if !has_waited => Next::Wait,
        (false, _) if run.acts < RAISES => Next::Act(Adjustment::RaiseConnections.into()),
        (false, _) => Next::Act(restore),
    }
}

/// Sets the number of acknowledgements, then commits a marker transaction. An acknowledgement covers the binlog up to a
/// position, so that many servers then hold every transaction that fewer had acknowledged before (docs/internals/quorum-requirements.md).
/// Only then is the higher number recorded.
pub(super) fn arm(
    order: &StepOrder,
    facts: &ServerFacts,
    (acks, are_connected): (u32, bool),
    acts: usize,
) -> Next {
    if !facts.is_writable() {
        return Next::Impossible("it is not writable, so no commit is waiting".into());
    }
    let Some(semi_sync) = facts.semi_sync.as_ref().filter(|semi_sync| semi_sync.has_source) else {
        return Next::Impossible("the semi-sync source plugin is not installed".into());
    };
    if acks == 0 {
        return match semi_sync.source_enabled {
            true => Next::Act(SqlAction::SetSemiSyncSource { on: false, acks }),
            false => Next::Met,
        };
    }
    let is_set = semi_sync.is_armed(acks) && semi_sync.acks == acks;
    match (acts, is_set) {
        // Writes continue meanwhile. They are no sign that another acker is about to connect.
        (0, _) if !are_connected => Next::Settle,
        (0, _) => Next::Act(SqlAction::SetSemiSyncSource { on: true, acks }),
        (1, true) => Next::Act(SqlAction::WriteMarker { step: order.record.id }),
        (_, true) => Next::Met,
        (_, false) => {
            Next::Impossible("another client keeps changing its semi-sync settings".into())
        }
    }
}

/// The next action that demotes a server which may have clients. The clients are disconnected first, because a session
/// that waits for an acknowledgement gets OK when semi-sync is switched off (docs/internals/quorum-requirements.md, measured).
pub fn next_demotion(facts: &ServerFacts) -> Option<SqlAction> {
    let is_source = facts.semi_sync.as_ref().is_some_and(|semi_sync| semi_sync.source_enabled);
    if (is_source || !facts.read_only) && !facts.offline && facts.has_offline_mode() {
        return Some(SqlAction::SetOffline { on: true });
    }
    // Without `offline_mode`, the action that makes the server read-only also disconnects its clients.
    if !facts.read_only && !facts.has_offline_mode() {
        return Some(SqlAction::SetReadOnly);
    }
    if is_source {
        let is_waiting = facts.semi_sync.as_ref().is_some_and(|semi_sync| semi_sync.waiting > 0);
        return Some(match facts.has_super_read_only() && facts.super_read_only && !is_waiting {
            true => SqlAction::SetSemiSyncSource { on: false, acks: 0 },
            false => SqlAction::EndWaits,
        });
    }
    let is_closed = facts.read_only
        && facts.conditions.repeats_under_super_read_only
        && facts.replica.is_some();
    if !facts.super_read_only && !is_closed {
        return Some(SqlAction::SetReadOnly);
    }
    facts.offline.then_some(SqlAction::SetOffline { on: false })
}

/// The next action of a guard in `quorum` mode. Semi-sync stays enabled, because the server may still be the primary.
/// `offline_mode` stops reads too. On MariaDB a `KILL` could answer OK to waiting commits, so no client is disconnected. If
/// commits wait there, the statement does not return, and the guard ends mysqld with SIGKILL.
pub fn keep_out(facts: &ServerFacts) -> Option<SqlAction> {
    let action = match facts.has_offline_mode() {
        true => SqlAction::CutClients,
        false => SqlAction::CloseForWrites { drain: crate::model::Micros(u64::MAX) },
    };
    facts.is_writable().then_some(action)
}
