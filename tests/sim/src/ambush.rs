//! Faults that strike a manager at a chosen moment of a chosen step (the five moments between the
//! phases of lock, commit, act, read back, commit).

use conclave_core::{
    model::StepId,
    ports::{PortError, Trouble},
};
use serde::{Deserialize, Serialize};

use crate::{
    clock::{Micros, Owner},
    network::Ix,
    world::{Ctx, World},
};

/// A moment within a step.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Moment {
    /// Nothing was done yet.
    BeforeLock,
    /// The lock is held.
    BeforeCommit,
    /// The beginning is in the log.
    BeforeAct,
    /// The act was sent and answered.
    BeforeReadBack,
    /// The goal was read back.
    BeforeClosingCommit,
}

impl Moment {
    /// All of them, in order.
    pub const ALL: [Moment; 5] = [
        Moment::BeforeLock,
        Moment::BeforeCommit,
        Moment::BeforeAct,
        Moment::BeforeReadBack,
        Moment::BeforeClosingCommit,
    ];

    /// The server that is acted on answers next.
    fn is_of_server(self) -> bool {
        match self {
            Moment::BeforeLock | Moment::BeforeAct | Moment::BeforeReadBack => true,
            Moment::BeforeCommit | Moment::BeforeClosingCommit => false,
        }
    }
}

/// What befalls the manager, or what it acts on.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Blow {
    /// The manager is killed and started again after a while.
    Kill,
    /// The manager is stopped for that long, and goes on.
    Stall(Micros),
    /// The step's target is killed: its mysqld, or the witness.
    KillTarget,
    /// mysqld of that server is killed, whatever the step's target is.
    KillServer(Ix),
    /// mysqld of the step's target is stopped for that long, and goes on.
    HangTarget(Micros),
    /// What is said to the target next is refused.
    Refuse,
}

/// A fault that waits for its moment; it strikes once.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Ambush {
    /// The step's code; `None`: any.
    pub step: Option<&'static str>,
    /// The moment.
    pub moment: Moment,
    /// How many such moments to let pass.
    pub skip: u32,
    /// What happens.
    pub blow: Blow,
}

impl Ctx {
    /// Called by the ports at each moment; does not return if the manager is struck.
    ///
    /// # Errors
    /// The server refuses what comes next.
    pub async fn moment(
        &self,
        manager: u64,
        owner: Owner,
        moment: Moment,
        step: StepId,
    ) -> Result<(), PortError> {
        let blow = self.world().strike(manager, owner, moment, step);
        match blow {
            None => Ok(()),
            Some(Blow::Refuse) => {
                Err(PortError::not_done(Trouble::Answered, "error 1105: refused by a test"))
            }
            Some(
                Blow::Kill
                | Blow::Stall(_)
                | Blow::KillTarget
                | Blow::KillServer(_)
                | Blow::HangTarget(_),
            ) => {
                // The blow takes hold when this task gives way.
                self.sim.sleep(1).await;
                Ok(())
            }
        }
    }
}

impl World {
    fn strike(&mut self, manager: u64, owner: Owner, moment: Moment, step: StepId) -> Option<Blow> {
        self.ambush.as_ref()?;
        let group = self.consensus.newest();
        let record = group.clusters.get(&self.cluster).and_then(|cluster| cluster.step(step))?;
        let is_it = |ambush: &&mut Ambush| {
            ambush.moment == moment
                && ambush.step.is_none_or(|code| code == record.goal.code())
                && (ambush.blow != Blow::Refuse || moment.is_of_server())
        };
        let ambush = self.ambush.as_mut().filter(is_it)?;
        if ambush.skip > 0 {
            ambush.skip -= 1;
            return None;
        }
        let blow = ambush.blow;
        self.ambush = None;
        let target = record.target.clone();
        self.note(|_| {
            format!("AMBUSH m{manager} {moment:?} of {} on {target}: {blow:?}", record.goal.code())
        });
        match blow {
            Blow::Kill => {
                self.kill_manager(manager);
                self.start_manager_later(manager, 3_000_000);
            }
            Blow::Stall(span) => self.stall_manager(manager, owner, span),
            Blow::KillTarget => {
                if let Some(ix) = self.ix(&target) {
                    self.kill_server(ix);
                } else if let Some(n) = self.witness_ix(&target) {
                    self.kill_witness(n);
                }
            }
            Blow::KillServer(ix) => self.kill_server(ix),
            Blow::HangTarget(span) => {
                if let Some(ix) = self.ix(&target) {
                    self.hang_server(ix);
                    let millis = span / 1000;
                    self.later(millis, millis, move |world| world.resume_server(ix));
                }
            }
            Blow::Refuse => {}
        }
        Some(blow)
    }
}
