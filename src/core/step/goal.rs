//! Chooses the next action towards a step's goal from the server's current state. These functions are pure.
//!
//! Steps are goals (safety invariant 10): the same probe shows whether a step is finished and whether it has to act at
//! all. A new leader that repeats a step probes the server to find where the old leader stopped.

pub(super) mod channel;
mod durability;
pub(super) mod hold;
pub(super) mod next;
mod outside;
pub(super) mod rebuild;
mod recover;
mod replication;
mod setup;
mod writes;

pub use self::{
    next::{Next, Run},
    replication::torn,
    replication::{is_applier_held, is_receiver_held},
    writes::{has_ended_writes, keep_out, next_demotion},
};

use std::collections::{BTreeMap, BTreeSet};

use self::{
    durability::{durability, hurried},
    recover::{apply, catch_up, rescue},
    replication::{detach, follow, resume, stop_receiver, stores_position},
    setup::{
        harden, let_in, lock_out, make_account, relink, resume_events, stop_events, take_duties,
    },
    writes::{
        arm, close_for_writes, connected, cut_clients, level, make_ready, make_room,
        open_for_writes, reopen, wake,
    },
};
use super::place;
use crate::{
    decide::StepOrder,
    model::{Conditions, ReplicaFacts, ServerFacts, ServerName, StepKind},
    ports::{Adjustment, SqlAction},
};

/// The other servers that must be probed before this goal can be judged.
pub fn witnesses(order: &StepOrder) -> Vec<ServerName> {
    match &order.record.goal {
        StepKind::Level { source } => vec![source.clone()],
        StepKind::CatchUp { donor, .. } => vec![donor.clone()],
        StepKind::CloseForWrites { candidate, ackers, .. } => {
            let here = &order.place.server.name;
            let others = ackers.iter().filter(|name| *name != candidate && *name != here);
            others.chain([candidate]).cloned().collect()
        }
        StepKind::OpenForWrites { ackers, recruits, acks }
        | StepKind::MakeReady { ackers, recruits, acks } => {
            // The old primary of a switchover is busy rejecting clients. It is not a stopped replica, so it is probed
            // only if its acknowledgements are needed. A binlog witness may fail to write, so it is not relied on.
            let others: BTreeSet<_> = ackers.difference(&order.revoked).cloned().collect();
            let is_enough =
                others.iter().filter(|it| !order.step_options.witnesses.contains_key(*it)).count()
                    >= *acks as usize;
            let ackers = if is_enough { &others } else { ackers };
            ackers.union(recruits).cloned().collect()
        }
        StepKind::Follow { source, .. } => {
            let primary = order.primary.iter().filter(|primary| *primary != source);
            primary.chain([source]).cloned().collect()
        }
        StepKind::Rebuild { donor, .. } => order
            .primary
            .iter()
            .filter(|primary| *primary != donor)
            .chain([donor])
            .cloned()
            .collect(),
        StepKind::Arm { ackers, .. } | StepKind::MakeAccount { ackers, .. } => {
            ackers.iter().cloned().collect()
        }
        StepKind::Relink { ackers, .. } => {
            ackers.iter().filter(|name| **name != order.place.server.name).cloned().collect()
        }
        StepKind::CutClients
        | StepKind::Reopen { .. }
        | StepKind::StopReceiver
        | StepKind::Fence { .. }
        | StepKind::Apply { .. }
        | StepKind::ReadLog
        | StepKind::Rescue { .. }
        | StepKind::Detach
        | StepKind::TakeVip { .. }
        | StepKind::DropVips { .. }
        | StepKind::ResumeReceiver
        | StepKind::Wake
        | StepKind::Overtake
        | StepKind::Task { .. }
        | StepKind::MakeRoom
        | StepKind::Durability { .. }
        | StepKind::TakeDuties { .. }
        | StepKind::Publish { .. }
        | StepKind::Drain { .. }
        | StepKind::Hold { .. }
        | StepKind::MakeReadOnly
        | StepKind::Examine { .. }
        | StepKind::ExamineCrash { .. }
        | StepKind::Rewind { .. }
        | StepKind::SaveExtra { .. }
        | StepKind::StartServer
        | StepKind::Unfence
        | StepKind::LockOut { .. }
        | StepKind::LockWitness { .. }
        | StepKind::LetIn { .. }
        | StepKind::Harden { .. }
        | StepKind::Witness { .. }
        | StepKind::Hook { .. } => Vec::new(),
    }
}

/// Whether the witnesses must be probed after the server itself. A transaction is errant only if a later probe of the
/// source lacks it. Ackers must be acknowledging now, however long the server took to answer.
pub fn are_witnesses_later(goal: &StepKind) -> bool {
    matches!(
        goal,
        StepKind::Follow { .. }
            | StepKind::Arm { .. }
            | StepKind::Relink { .. }
            | StepKind::MakeAccount { .. }
    )
}

/// Whether the first probe may run before the step's beginning is committed. Directly after the previous holder of the
/// lock was killed, a writable primary may appear to be read-only.
pub fn may_be_seen_early(goal: &StepKind) -> bool {
    !matches!(
        goal,
        StepKind::CloseForWrites { .. } | StepKind::Examine { .. } | StepKind::ExamineCrash { .. }
    )
}

/// Whether clients wait for this step after the point of no return. Each of its actions counts as progress, so that a
/// distant server is not taken for a stuck one.
pub fn is_of_promotion(order: &StepOrder) -> bool {
    let is_promoted = matches!(
        order.record.goal,
        StepKind::Detach | StepKind::MakeReady { .. } | StepKind::OpenForWrites { .. }
    );
    let follows = matches!(&order.record.goal, StepKind::Follow { source, .. } if !order.revoked.contains(source) && order.primary.as_ref() == Some(source));
    !order.is_repair && order.record.runs.is_empty() && (is_promoted || follows)
}

/// The next action. `seen` holds the witnesses that answered.
pub fn next(
    order: &StepOrder,
    facts: &ServerFacts,
    seen: &BTreeMap<ServerName, ServerFacts>,
    run: &Run,
) -> Next {
    let next = towards_goal(order, facts, seen, run);
    if run.is_held { hold::limit(order, facts, next) } else { next }
}

fn towards_goal(
    order: &StepOrder,
    facts: &ServerFacts,
    seen: &BTreeMap<ServerName, ServerFacts>,
    run: &Run,
) -> Next {
    let acts = run.acts;
    // The acknowledgements that replicas must give beside those of the witnesses.
    let of_replicas = |acks: &u32| (*acks as usize).saturating_sub(run.witnesses);
    let by_place = facts.goes_by_place();
    let duties = &order.step_options.duties;
    let moved = &duties.moved;
    let rotate = SqlAction::from(Adjustment::RotateLog);
    let then_act = |next: Next, action: Option<SqlAction>| match next {
        Next::Met => action.map_or(Next::Met, Next::Act),
        next => next,
    };
    match &order.record.goal {
        StepKind::StopReceiver if order.was_replaced && next_demotion(facts).is_some() => {
            next_demotion(facts).map_or(Next::Wait, Next::Act)
        }
        StepKind::StopReceiver if by_place => place::stop_receiver(order, facts, run),
        StepKind::Rescue { rescue } if by_place => place::rescue(facts, rescue, run),
        StepKind::CatchUp { donor, target } if by_place => {
            match place::catch_up(facts, donor, target, run) {
                // Only the donor can report where its relay logs are.
                Next::Carry(_) if !seen.contains_key(donor) => Next::Wait,
                next => next,
            }
        }
        StepKind::Level { .. } if order.step_options.rotates_log && acts == 0 => Next::Act(rotate),
        StepKind::Level { source } => level(facts, seen.get(source)),
        StepKind::CloseForWrites { candidate, ackers, acks } => {
            match outside::stop(facts, moved).or_else(|| stop_events(facts, duties, run)) {
                Some(stop) => Next::Act(stop),
                None => close_for_writes(order, facts, seen, (candidate, ackers, *acks), run),
            }
        }
        StepKind::CutClients => cut_clients(facts, acts),
        StepKind::Reopen { acks } => then_act(
            reopen(facts, *acks),
            outside::start(facts, moved)
                .or_else(|| resume_events(duties, run).filter(|_| !facts.has_super_read_only())),
        ),
        // The earlier the rotation, the likelier that the other replicas have the whole old file. A step that finds the
        // receiver stopped must change nothing.
        StepKind::StopReceiver => {
            let is_due =
                order.step_options.rotates_log && acts > 0 && run.last.as_ref() != Some(&rotate);
            then_act(stop_receiver(order, facts, run), is_due.then_some(rotate))
        }
        StepKind::CatchUp { donor, target } => {
            hurried(order, facts, catch_up(order, facts, (donor, seen.get(donor)), target, run))
        }
        StepKind::Apply { target } => hurried(order, facts, apply(facts, target)),
        // The channel of a failed run may still wait for a witness that does not answer.
        StepKind::Rescue { .. }
            if order.step_options.holder.is_some()
                && order.record.has_failed()
                && acts == 0
                && facts.rescue.is_some() =>
        {
            Next::Act(SqlAction::DropRescued)
        }
        StepKind::Rescue { rescue: wanted } => hurried(order, facts, rescue(facts, wanted, run)),
        StepKind::Durability { level } => durability(order, facts, *level, acts),
        StepKind::Detach => match detach(facts, run) {
            Next::Act(SqlAction::ForgetSource) if order.step_options.keeps_source => Next::Met,
            Next::Act(SqlAction::SetSemiSyncReplica { .. }) if order.step_options.is_uncounted => {
                Next::Met
            }
            next => next,
        },
        // Replication cannot return the rows from before the binlog.
        StepKind::Follow { .. } if facts.conditions.is_emptied => {
            Next::Impossible(Conditions::EMPTIED.into())
        }
        StepKind::Follow { source, acker, options } => {
            let next = follow(order, facts, seen, (source, *acker, options), run);
            // The primary of a switchover that is being undone keeps its channels.
            let is_primary = order.primary.as_ref() == Some(&order.place.server.name);
            then_act(
                next,
                outside::remove(facts, moved).filter(|_| !is_primary).or(stores_position(facts)),
            )
        }
        StepKind::MakeReady { acks, ackers, recruits } => {
            make_ready(order, facts, seen, (*acks, ackers, recruits), of_replicas(acks))
        }
        StepKind::OpenForWrites { acks, ackers, recruits } => {
            match make_ready(order, facts, seen, (*acks, ackers, recruits), of_replicas(acks)) {
                // A primary that has restarted gets its running channels and its scheduler back.
                Next::Met => then_act(
                    open_for_writes(order, facts),
                    outside::start(facts, moved)
                        .or_else(|| resume_events(duties, run))
                        .filter(|_| order.is_repair),
                ),
                next => next,
            }
        }
        StepKind::ResumeReceiver => then_act(resume(order, facts, run), stores_position(facts)),
        StepKind::Overtake => {
            match facts.replica.as_ref().filter(|it| it.applier != crate::model::Applier::On) {
                None => Next::Met,
                Some(_) if acts < 3 => {
                    Next::Act(Adjustment::Overtake { is_strict: facts.gtid_mode }.into())
                }
                Some(link) => channel::applying(link),
            }
        }
        StepKind::Wake => wake(order, facts, acts),
        StepKind::MakeRoom => make_room(order, facts, run),
        StepKind::TakeDuties { duties } => take_duties(facts, duties, run),
        StepKind::MakeReadOnly => next_demotion(facts).map_or(Next::Met, Next::Act),
        StepKind::Arm { acks, ackers, by: _ } => {
            let is_enough = connected(order, seen, ackers) >= of_replicas(acks);
            arm(order, facts, (*acks, is_enough), acts)
        }
        StepKind::LockOut { account, .. } => lock_out(order, facts, account, acts),
        StepKind::LockWitness { account, .. } => setup::lock_witness(order, facts, account, acts),
        StepKind::LetIn { account, .. } => let_in(facts, account, acts),
        StepKind::Harden { settings, .. } => harden(facts, settings, run),
        StepKind::Relink { account, heartbeat_ms, acks, ackers, by: _, renews_password } => {
            let link =
                (account.as_deref(), heartbeat_ms.0, *renews_password && !run.has_renewed_password);
            relink(order, (facts, run), seen, link, (of_replicas(acks) as u32, ackers))
        }
        StepKind::MakeAccount { account, acks, ackers, by: _ } => {
            let is_enough = connected(order, seen, ackers) >= of_replicas(acks);
            make_account(facts, account, is_enough, acts)
        }
        StepKind::Fence { .. }
        | StepKind::TakeVip { .. }
        | StepKind::DropVips { .. }
        | StepKind::SaveExtra { .. }
        | StepKind::StartServer
        | StepKind::Rewind { .. }
        | StepKind::Unfence => {
            Next::Impossible("this step acts on the host, not on the server".into())
        }
        StepKind::Examine { .. } | StepKind::ExamineCrash { .. } | StepKind::ReadLog => {
            Next::Impossible("this step only reads".into())
        }
        StepKind::Rebuild { donor, extra } => {
            rebuild::rebuild(order, (facts, run), seen, (donor, extra))
        }
        StepKind::Publish { .. } | StepKind::Drain { .. } | StepKind::Hold { .. } => {
            Next::Impossible("this step acts on a publisher, not on the server".into())
        }
        StepKind::Witness { .. } => {
            Next::Impossible("this step acts on a witness, not on a server".into())
        }
        StepKind::Task { .. } => Next::Impossible("this step has a runner of its own".into()),
        StepKind::Hook { .. } => Next::Impossible("this step runs a script, not SQL".into()),
    }
}

/// The action that directly follows `done` without another probe, because clients wait for it.
pub fn then(order: &StepOrder, facts: &ServerFacts, done: &SqlAction) -> Option<SqlAction> {
    match (&order.record.goal, done) {
        (
            StepKind::OpenForWrites { .. } | StepKind::Reopen { .. },
            SqlAction::SetSemiSyncSource { on: true, .. },
        ) => (facts.read_only || facts.super_read_only).then_some(SqlAction::SetWritable),
        // Semi-sync is enabled before a receiver is repointed, and the applier still runs.
        (StepKind::Follow { acker: true, .. }, SqlAction::RepointReceiver { .. }) => {
            is_of_promotion(order).then_some(SqlAction::StartReplica)
        }
        (StepKind::Detach, SqlAction::ForgetSource) => {
            let acknowledges = facts.semi_sync.as_ref().is_some_and(|it| it.replica_enabled);
            (acknowledges && !order.step_options.is_uncounted)
                .then_some(SqlAction::SetSemiSyncReplica { on: false })
        }
        _ => None,
    }
}

/// See [`ReplicaFacts::is_fatal`].
pub fn is_fatal(code: u32) -> bool {
    ReplicaFacts::is_fatal(code)
}
