//! A local `FLUSH` or `ANALYZE TABLE` on a MariaDB replica takes the number of the primary's next transaction. So does the `TRUNCATE`
//! that a restarted replica logs for each MEMORY table. The managers let replication pass that number, and then accept the statement.

use crate::{
    decide::{
        case::Case,
        rules::server::{errant, hold, member},
        view::Move,
    },
    model::{Applier, Family, GtidSet, Receiver, ServerFacts, ServerName, StepKind},
    state::Command,
};

/// A replica of the primary, if all its errant transactions were read as such statements.
fn with_inert<'a>(case: Case<'a>, server: &ServerName) -> Option<(&'a ServerFacts, GtidSet)> {
    let Case { cluster, .. } = case;
    let facts = case.facts(server).filter(|it| it.family() == Family::MariaDb && it.read_only)?;
    let primary = cluster.definition.server(cluster.primary()?)?;
    let found = member::errant(case.facts(&primary.name).filter(|it| it.is_writable())?, facts);
    let is_due = !found.is_empty()
        && cluster.pause.is_none()
        && hold::of(cluster, case.seen, server).is_none()
        && cluster.members.get(server)?.left_out.is_none()
        && facts.replica.as_ref()?.follows(primary)
        && !errant::may_change_rows(case, server, &found);
    is_due.then_some((facts, found))
}

/// Whether replication is to pass all errant transactions of this server.
pub(super) fn are_passed(case: Case<'_>, server: &ServerName) -> bool {
    let is_running = |it: &ServerFacts| {
        it.replica_is_running() && it.replica.as_ref().is_some_and(|it| it.applier == Applier::On)
    };
    with_inert(case, server).is_some_and(|(facts, _)| is_running(facts))
}

/// The step for a replica whose applier a restart or the repeated number has stopped. It starts no acker that is not on record.
pub(super) fn replica_goal(case: Case<'_>, server: &ServerName) -> Option<StepKind> {
    let (facts, _) = with_inert(case, server)?;
    let is_stopped = match facts.replica.as_ref()?.applier {
        Applier::On => false,
        Applier::Off => !facts.conditions.were_threads_switched,
        Applier::Broken { code, .. } => code == Applier::OUT_OF_ORDER,
    };
    let may_receive = facts.replica_is_running()
        || !case.cluster.definition.mode.counts_acks()
        || case.cluster.primary_term()?.ackers.contains(server)
        || facts.semi_sync.as_ref().is_none_or(|it| !it.replica_enabled);
    (is_stopped && may_receive).then_some(StepKind::Overtake)
}

/// An idle primary commits a marker, so that the replica has a later transaction.
pub(super) fn primary_goal(case: Case<'_>, primary: &ServerFacts) -> Option<StepKind> {
    let waits = |(facts, found): (&ServerFacts, GtidSet)| {
        !found.is_overtaken_in(&primary.executed.minus(&case.cluster.accepted))
            && facts.replica.as_ref().is_some_and(|it| it.receiver == Receiver::On)
    };
    case.cluster
        .members
        .keys()
        .filter_map(|it| with_inert(case, it))
        .any(waits)
        .then_some(StepKind::Wake)
}

pub(super) fn accept(case: Case<'_>) -> Option<Move> {
    let Case { cluster, .. } = case;
    let mut all = cluster.members.keys().filter_map(|it| with_inert(case, it));
    let (_, errant) = all.find(|(facts, found)| {
        errant::has_replicated_past(cluster, facts, found) && !found.is_subset(&cluster.accepted)
    })?;
    Some(Move::propose(Command::AcceptErrant {
        cluster: cluster.definition.name.clone(),
        epoch: cluster.epoch,
        errant,
    }))
}
