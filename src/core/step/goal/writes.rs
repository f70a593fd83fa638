//! Goals that make a server writable or read-only, and that enable semi-sync.

use std::collections::{BTreeMap, BTreeSet};

use super::next::{Next, Run};
use crate::{
    decide::StepOrder,
    model::{Applier, GtidSet, Micros, Receiver, ReplicaFacts, ServerFacts, ServerName},
    ports::SqlAction,
};

/// The primary goes on writing, and its look is the later one: a difference that is applied within
/// milliseconds is as level as it gets.
const LEVEL: u64 = 200;

/// What is applied or received in the time that ending writes takes in any case; and what is put up
/// with where that does not come about for `STRICT_FOR`. From then on it is twice as much every `DOUBLES_EVERY`, up
/// to 32 times: clients wait for as long as that takes to be applied, a second at worst, where the
/// deadline would find a candidate under heavy load that never came near.
const NEAR: u64 = 8;

const NEAR_ENOUGH: u64 = 100;

const STRICT_FOR: Micros = Micros(700_000);

const DOUBLES_EVERY: Micros = Micros(500_000);

/// How long statements under way may hold up the end of writes: whoever wants to write waits behind
/// them.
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

/// Whether a primary that is being closed takes no more writes after so many acts of this run, so that what
/// it has executed is final. With `super_read_only` on it is. Servers without that are locked, and the lock
/// ends with its session: whoever comes next takes it anew.
pub fn has_ended_writes(facts: &ServerFacts, acts: usize) -> bool {
    facts.super_read_only && (facts.has_super_read_only() || acts > 0)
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
        // Whoever acknowledges next has to catch up before it can: that is done while writes go on.
        let near = match run.waited.0.checked_sub(STRICT_FOR.0) {
            None => NEAR,
            Some(more) => NEAR_ENOUGH << (more / DOUBLES_EVERY.0).min(5),
        };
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

/// That ends the replicas' connections, too [ran]: they are of no use any more by then.
pub(super) fn cut_clients(facts: &ServerFacts, acts: usize) -> Next {
    // Where nothing keeps them out, they are cut once.
    let is_done = if facts.has_offline_mode() { facts.offline } else { acts > 0 };
    match (facts.super_read_only, is_done) {
        (false, _) => Next::Impossible("it takes writes".into()),
        (true, true) => Next::Met,
        (true, false) => Next::Act(SqlAction::CutClients),
    }
}

/// Nobody is waited for: an acker that is missing is a matter of the policies for that.
pub(super) fn reopen(facts: &ServerFacts, acks: u32) -> Next {
    let semi_sync = facts.semi_sync.as_ref();
    if acks > 0 && !semi_sync.is_some_and(|it| it.is_armed(acks)) {
        return match semi_sync {
            Some(_) => Next::Act(SqlAction::SetSemiSyncSource { on: true, acks }),
            None => Next::Impossible("the semi-sync plugins are not there".into()),
        };
    }
    match (facts.read_only || facts.super_read_only, facts.offline) {
        (true, _) => Next::Act(SqlAction::SetWritable),
        (false, true) => Next::Act(SqlAction::SetOffline { on: false }),
        (false, false) => Next::Met,
    }
}

/// All that has to be so before it takes its first write.
pub(super) fn make_ready(
    order: &StepOrder,
    facts: &ServerFacts,
    seen: &BTreeMap<ServerName, ServerFacts>,
    (acks, ackers, recruits): (u32, &BTreeSet<ServerName>, &BTreeSet<ServerName>),
) -> Next {
    if let Some(name) = recruits.iter().find(|name| reads_from_revoked(order, name, seen)) {
        return Next::Impossible(format!("{name} reads from a revoked server again"));
    }
    if facts.replica_is_running() {
        return Next::Impossible("it still receives from another server".into());
    }
    // A candidate that could not forget its source is opened once its relay log is applied.
    let is_applying =
        |link: &ReplicaFacts| link.applier == Applier::On && !link.is_applied(&facts.executed);
    if !order.is_handover && !order.is_chore && facts.replica.as_ref().is_some_and(is_applying) {
        return Next::Wait;
    }
    if connected(order, seen, ackers) < acks as usize {
        return match facts.offline && facts.super_read_only && !order.is_chore {
            // Its ackers cannot log in.
            true => Next::Act(SqlAction::SetOffline { on: false }),
            false => Next::Wait,
        };
    }
    match &facts.semi_sync {
        _ if acks == 0 => Next::Met,
        Some(semi_sync) if semi_sync.is_armed(acks) && semi_sync.acks == acks => Next::Met,
        Some(_) => Next::Act(SqlAction::SetSemiSyncSource { on: true, acks }),
        None => Next::Impossible("the semi-sync plugins are not there".into()),
    }
}

/// A promotion is done only when a transaction could commit.
pub(super) fn open_for_writes(order: &StepOrder, facts: &ServerFacts) -> Next {
    match (facts.read_only || facts.super_read_only, facts.offline) {
        (true, _) => Next::Act(SqlAction::SetWritable),
        (false, true) => Next::Act(SqlAction::SetOffline { on: false }),
        (false, false) if facts.conditions.is_read_locked && !order.is_chore => Next::Impossible(
            "read_only is off, but a session holds the global read lock (FLUSH TABLES WITH READ LOCK) and \
             blocks every commit; end that session with KILL"
                .into(),
        ),
        (false, false) => Next::Met,
    }
}

/// How many of these servers acknowledge to this one, by their own word.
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

/// The marker's own commit is the proof: acknowledgements are of places in the binary log, so that
/// its own releases whoever waited before it. Who waits in a later look has come since.
pub(super) fn wake(order: &StepOrder, facts: &ServerFacts, acts: usize) -> Next {
    match (facts.is_writable(), acts) {
        (true, 0) => Next::Act(SqlAction::WriteMarker { step: order.record.id }),
        (true, _) | (false, _) => Next::Met,
    }
}

/// The number is set, then a marker is committed under it: as acknowledgements are of places in the
/// binary log, so many servers then hold all that was acknowledged by fewer before (SAFETY section
/// 3). Only then is a higher number agreed on.
pub(super) fn arm(
    order: &StepOrder,
    facts: &ServerFacts,
    seen: &BTreeMap<ServerName, ServerFacts>,
    (acks, ackers): (u32, &BTreeSet<ServerName>),
    acts: usize,
) -> Next {
    if !facts.is_writable() {
        return Next::Impossible("it takes no writes, so nothing of it waits".into());
    }
    let Some(semi_sync) = facts.semi_sync.as_ref().filter(|semi_sync| semi_sync.has_source) else {
        return Next::Impossible("the semi-sync source plugin is not there".into());
    };
    if acks == 0 {
        return match semi_sync.source_enabled {
            true => Next::Act(SqlAction::SetSemiSyncSource { on: false, acks }),
            false => Next::Met,
        };
    }
    let is_set = semi_sync.is_armed(acks) && semi_sync.acks == acks;
    match (acts, is_set) {
        // Writes go on meanwhile, and are no sign that anybody else is about to connect.
        (0, _) if connected(order, seen, ackers) < acks as usize => Next::Settle,
        (0, _) => Next::Act(SqlAction::SetSemiSyncSource { on: true, acks }),
        (1, true) => Next::Act(SqlAction::WriteMarker { step: order.record.id }),
        (_, true) => Next::Met,
        (_, false) => Next::Impossible("somebody else changes its semi-sync settings".into()),
    }
}

/// The next act that takes the power to acknowledge from a server that may have clients: they are
/// cut first, because whoever waits when semi-sync is switched off is answered OK (SAFETY section
/// 3, measured).
pub fn harmless(facts: &ServerFacts) -> Option<SqlAction> {
    let is_source = facts.semi_sync.as_ref().is_some_and(|semi_sync| semi_sync.source_enabled);
    if (is_source || !facts.read_only) && !facts.offline && facts.has_offline_mode() {
        return Some(SqlAction::SetOffline { on: true });
    }
    // Without that, those who are connected are cut as it is made read-only.
    if !facts.read_only && !facts.has_offline_mode() {
        return Some(SqlAction::SetReadOnly);
    }
    if is_source {
        return Some(SqlAction::SetSemiSyncSource { on: false, acks: 0 });
    }
    if !facts.super_read_only {
        return Some(SqlAction::SetReadOnly);
    }
    facts.offline.then_some(SqlAction::SetOffline { on: false })
}
