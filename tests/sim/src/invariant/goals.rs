//! Invariant 10: steps are goals. What is on record as met was so, what is so already is left alone, and
//! a candidate that gets on is not given up, however long it takes.

use std::collections::{BTreeMap, BTreeSet};

use conclave_core::{
    model::{
        Attempt, Epoch, Receiver, ServerName, Stage, StepId, StepKind, StepRecord, Token,
        WitnessDuty, WitnessTask,
    },
    ports::{Adjustment, SqlAction},
    state::{Command, Reply},
};

use super::{Event, Invariant, goal, of};
use crate::{clock::Micros, network::Ix, witness::Witness, world::World};

/// What became of the goals that somebody is working on.
#[derive(Default)]
pub struct Goals {
    /// Steps that were begun, and whether their goal was met at any moment since.
    begun: BTreeMap<StepId, (ServerName, bool)>,
    /// Whoever found the goal met on getting the lock, and it has been so ever since.
    idle: BTreeMap<Token, Ix>,
    /// The runs that have sent `SET super_read_only`, or MariaDB's `STOP SLAVE IO_THREAD`, since they took the lock.
    closers: BTreeSet<Token>,
    /// How much the candidate has, and since when.
    moved: Option<(u64, Micros)>,
    /// The last epoch during whose attempt the old primary has answered.
    answered_in: Option<Epoch>,
}

/// For how long what was looked at in such a moment may still be acted on.
const LOOKS_CLOSED: Micros = 1_000_000;

/// Failed runs in a row after which a step may be given up.
const TRIES: usize = 3;

impl Goals {
    fn look(&mut self, world: &World) {
        for (step, (target, was_met)) in &mut self.begun {
            if let Some((StepKind::Witness { task }, n)) =
                world.goals.get(step).zip(world.witness_ix(target))
            {
                *was_met |= is_done(&world.witnesses[n], task, *step);
                continue;
            }
            let now = world.goals.get(step).zip(world.ix(target));
            *was_met |= now.and_then(|(goal, ix)| is_met(world, goal, ix)).unwrap_or(true);
        }
        self.idle.retain(|token, ix| is_met_by(world, *token, *ix));
    }

    fn follow_candidate(&mut self, world: &World) {
        let group = world.consensus.newest();
        let attempt = of(&group, &world.cluster).and_then(|cluster| cluster.attempt.as_ref());
        let answers = |it: &&Attempt| {
            world.ix(&it.old_primary).is_some_and(|ix| world.servers[ix].is_serving())
        };
        self.answered_in = attempt.filter(answers).map(Attempt::epoch).or(self.answered_in);
        let candidate = attempt.and_then(|attempt| match &attempt.stage {
            Stage::Recover { election } => world.ix(&election.candidate),
            Stage::Freeze | Stage::Promote { .. } | Stage::Repoint { .. } | Stage::Undo { .. } => {
                None
            }
        });
        self.moved = candidate.map(|ix| {
            let server = &world.servers[ix];
            let amount = server.executed().count() + server.received().count();
            // A restart may discard the relay log, which is no progress.
            match self.moved {
                Some((before, at)) if amount <= before => (amount, at),
                Some(_) | None => (amount, world.sim.now()),
            }
        });
    }

    /// Whether that attempt had a reason to be given up.
    fn judge_undo(&self, world: &World, attempt: &Attempt, budget: Micros) -> Result<(), String> {
        let is_tried_out = attempt.steps.iter().any(|step| failures(step) >= TRIES);
        let Some((_, at)) = self.moved.filter(|_| !is_tried_out) else { return Ok(()) };
        let still = world.sim.now() - at;
        match still < budget / 2 {
            true => Err(format!("{} is given up, {still} us after it got on", attempt.id)),
            false => Ok(()),
        }
    }
}

fn failures(step: &StepRecord) -> usize {
    let ended = step.runs.iter().rev().filter_map(|run| run.outcome.as_ref());
    ended.take_while(|outcome| outcome.evidence().is_none()).count()
}

/// While a statement waits to close a server, it looks closed to everybody else.
fn is_met_by(world: &World, token: Token, ix: Ix) -> bool {
    let closing = world.servers[ix].closing.map_or(Micros::MAX, |at| world.sim.now() - at);
    closing > LOOKS_CLOSED
        && goal(world, token).and_then(|goal| is_met(world, goal, ix)) == Some(true)
}

fn is_done(witness: &Witness, task: &WitnessTask, step: StepId) -> bool {
    let copy = |id: &str| witness.copy.as_ref().filter(|it| it.id == id);
    match task {
        WitnessTask::Copy { directory } => {
            copy(&WitnessTask::copy_id(directory, step.seq)).is_some_and(|it| it.is_complete)
        }
        WitnessTask::Acknowledge { copy: id, .. } => {
            copy(id).is_some_and(|it| it.duty == WitnessDuty::Acknowledge)
        }
        WitnessTask::Seal { copy: id } => copy(id).is_some_and(|it| it.duty == WitnessDuty::Sealed),
        // The files of a witness that does not answer stay.
        WitnessTask::Forget => true,
    }
}

/// Whether nothing is left to do for a goal; `None`: it is not judged here.
fn is_met(world: &World, goal: &StepKind, ix: Ix) -> Option<bool> {
    let (server, host) = (&world.servers[ix], &world.hosts[ix]);
    let link = server.link.as_ref();
    let is_off = link.is_none_or(|link| link.receiver == Receiver::Off);
    let is_open = !server.read_only && !server.super_read_only && !server.offline;
    let waits = |acks: u32| {
        acks == 0
            || server.semi.source
                && server.semi.acks >= acks
                && !server.config.waits_only_with_replicas
                && !server.config.has_short_timeout
    };
    Some(match goal {
        // Without GTIDs it has to execute what it has, or nobody knows that.
        StepKind::StopReceiver if server.goes_by_place => return None,
        StepKind::StopReceiver => {
            let group = world.consensus.newest();
            let was_replaced =
                of(&group, &world.cluster).is_some_and(|it| it.was_replaced(&world.names[ix]));
            is_off && (!was_replaced || is_met(world, &StepKind::MakeReadOnly, ix)?)
        }
        StepKind::CatchUp { target, .. } | StepKind::Apply { target } if target.is_of_places() => {
            return None;
        }
        StepKind::CatchUp { target, .. } => {
            // MariaDB discards the relay log of two stopped threads.
            let is_discarded =
                server.config.is_mariadb && link.is_some_and(|it| it.are_both_stopped());
            let held = if is_discarded { server.executed() } else { server.received() };
            is_off && target.is_subset(&server.as_reported(held)) && server.rescue.is_none()
        }
        StepKind::Apply { target } => target.is_subset(&server.as_reported(server.executed())),
        // Outside `quorum` mode the semi-sync flag is the user's own, and stays.
        StepKind::Detach => {
            let is_counted = of(&world.consensus.newest(), &world.cluster)
                .is_none_or(|it| it.definition.mode == conclave_core::model::Mode::Quorum);
            link.is_none() && !(server.semi.replica && is_counted) && server.rescue.is_none()
        }
        StepKind::CloseForWrites { .. } => server.super_read_only,
        // MariaDB has no `offline_mode`, so its clients may connect again at once.
        StepKind::CutClients if server.config.is_mariadb => return None,
        StepKind::CutClients => server.offline,
        StepKind::OpenForWrites { acks, .. } => {
            is_open && waits(*acks) && (*acks == 0 || server.semi.acks == *acks)
        }
        StepKind::MakeReady { acks, .. } => waits(*acks) && server.semi.acks == *acks,
        StepKind::Reopen { acks } => is_open && waits(*acks),
        StepKind::MakeReadOnly => {
            server.read_only && server.super_read_only && !server.offline && !server.semi.source
        }
        StepKind::TakeVip { vip } => host.vips.contains(&vip.address),
        StepKind::DropVips { vips } => !vips.iter().any(|vip| host.vips.contains(&vip.address)),
        StepKind::Level { .. }
        | StepKind::Fence { .. }
        | StepKind::ReadLog
        | StepKind::Rescue { .. }
        | StepKind::Follow { .. }
        | StepKind::ResumeReceiver
        | StepKind::Wake
        | StepKind::Overtake
        | StepKind::Rewind { .. }
        | StepKind::Task { .. }
        | StepKind::MakeRoom
        | StepKind::Durability { .. }
        | StepKind::TakeDuties { .. }
        | StepKind::Publish { .. }
        | StepKind::Drain { .. }
        | StepKind::Hold { .. }
        | StepKind::Examine { .. }
        | StepKind::SaveExtra { .. }
        | StepKind::Rebuild { .. }
        | StepKind::StartServer
        | StepKind::Unfence
        | StepKind::Arm { .. }
        | StepKind::LockOut { .. }
        | StepKind::LockWitness { .. }
        | StepKind::LetIn { .. }
        | StepKind::Harden { .. }
        | StepKind::Relink { .. }
        | StepKind::MakeAccount { .. }
        | StepKind::Witness { .. }
        | StepKind::ExamineCrash { .. }
        | StepKind::Hook { .. } => return None,
    })
}

impl Invariant for Goals {
    fn name(&self) -> &'static str {
        "goals"
    }

    fn see(&mut self, event: &Event, world: &World) -> Result<(), String> {
        match event {
            Event::Locked { server, token } => {
                self.closers.remove(token);
                if is_met_by(world, *token, *server) {
                    self.idle.insert(*token, *server);
                }
                Ok(())
            }
            Event::Acting { server, token, action, .. } => {
                let is_idle = self.idle.contains_key(token) && is_met_by(world, *token, *server);
                let name = &world.names[*server];
                // A probe cannot prove that writes have ended, so each run sends that statement once.
                // On MariaDB the same holds for the stop of a receiver.
                let is_stop =
                    *action == SqlAction::StopReceiver && world.servers[*server].config.is_mariadb;
                let is_proof = (is_stop || matches!(action, SqlAction::CloseForWrites { .. }))
                    && self.closers.insert(*token);
                // A large binlog file would slow the next replicas' first connection down.
                let is_rotation = *action == Adjustment::RotateLog.into();
                match is_idle && !is_proof && !is_rotation {
                    true => Err(format!("{action:?} on {name} by {token}, whose goal was met")),
                    false => Ok(()),
                }
            }
            Event::Acted { .. }
            | Event::RemoteActed
            | Event::WitnessActed { .. }
            | Event::Opened { .. } => {
                self.look(world);
                Ok(())
            }
            Event::Tick => {
                self.look(world);
                self.follow_candidate(world);
                Ok(())
            }
            Event::Committed {
                command: Command::BeginStep { step, .. },
                reply: Reply::Ok,
                state,
                ..
            } => {
                let cluster = of(state, &world.cluster);
                let target = cluster.and_then(|it| Some(it.step(*step)?.target.clone()));
                self.begun.extend(target.map(|target| (*step, (target, false))));
                self.look(world);
                Ok(())
            }
            Event::Committed {
                command: Command::EndStep { step, outcome, .. },
                reply: Reply::Ok,
                ..
            } => {
                self.look(world);
                let ended = self.begun.remove(step);
                match ended.filter(|_| outcome.evidence().is_some()) {
                    Some((target, false)) => {
                        Err(format!("step {step} is on record as met on {target}, and never was"))
                    }
                    Some((_, true)) | None => Ok(()),
                }
            }
            Event::Committed {
                command: command @ Command::Undo { why, .. },
                reply: Reply::Opened { .. },
                before,
                ..
            } => {
                let Some(cluster) = of(before, &world.cluster) else { return Ok(()) };
                let has_answered = self.answered_in == Some(cluster.epoch);
                if why == "the primary answers again" && has_answered
                    || world.orders.contains(command)
                {
                    return Ok(());
                }
                let budget = cluster.definition.policy.progress_budget_ms.0 * 1000;
                let open = cluster.attempt.as_ref();
                let open = open.filter(|open| matches!(open.stage, Stage::Recover { .. }));
                open.map_or(Ok(()), |open| self.judge_undo(world, open, budget))
            }
            Event::Committed { .. } | Event::Acknowledged { .. } | Event::RemoteActing { .. } => {
                Ok(())
            }
        }
    }
}
