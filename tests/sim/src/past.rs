//! Gives a young cluster a past. The managers make each attempt themselves, and db1 is the primary again afterwards.

use conclave_core::{
    model::{Actor, Switchover},
    state::{ClusterState, Command},
};

use crate::{network::Ix, run::Run, world::World};

/// The time that one attempt and the repairs after it may take.
const PATIENCE_MS: u64 = 30_000;

impl Run {
    /// Switches between db1 and db2 until the history has dropped its oldest attempts.
    pub fn fill_history(&mut self) {
        for _ in 0..=ClusterState::HISTORY / 2 {
            self.switch_to(1);
            self.switch_to(0);
        }
    }

    /// The primary hangs until a failover opens. The leader stalls before its first step, and the next leader undoes the attempt.
    pub fn undo_a_failover(&mut self) {
        let primary = self.primary_ix();
        self.world(|world| world.hang_server(primary));
        let end = self.ctx.sim.now() + PATIENCE_MS * 1000;
        while !self.world(|world| world.is_failing_over()) && self.ctx.sim.now() < end {
            self.executor.run_until(self.ctx.sim.now() + 100);
        }
        self.world(|world| {
            world.resume_server(primary);
            if let Some(leader) = world.consensus.leader() {
                world.stall_manager(leader, world.managers[&leader].owner, 3_000_000);
            }
        });
        self.pass(3_500);
        self.return_to_db1();
    }

    /// The primary is killed and replaced, which begins a last-failover interval.
    pub fn fail_over_and_back(&mut self) {
        let (primary, epoch) = self.world(|world| (world.primary(), world.epoch()));
        // The managers give a server that has just started the benefit of the doubt.
        self.pass(3_000);
        self.world(|world| world.kill_server(primary));
        self.comes(PATIENCE_MS, |world| world.epoch() > epoch && !world.is_failing_over());
        self.world(|world| world.unmask(primary));
        self.return_to_db1();
    }

    fn return_to_db1(&mut self) {
        self.comes(PATIENCE_MS, |world| world.unsettled().is_none());
        if self.primary_ix() != 0 {
            self.switch_to(0);
        }
    }

    /// The operator repeats a refused switchover.
    fn switch_to(&mut self, ix: Ix) {
        let wanted = self.world(|world| world.names[ix].clone());
        let deadline_ms = Switchover::DEADLINE;
        let plan = Switchover { deadline_ms, leaves_old: false, cuts: false, long_s: None };
        for _ in 0..5 {
            self.submit("ann", |request| {
                (request.wanted, request.switchover) = (Some(wanted.clone()), Some(plan.clone()));
            });
            if self.comes(3_000, |world| world.primary() == ix) {
                break;
            }
        }
        self.comes(PATIENCE_MS, |world| world.unsettled().is_none());
    }
}

impl World {
    /// An operator sets `last_failover_minutes`. The group refuses that during an attempt.
    pub fn set_interval(&mut self, minutes: u64) {
        let Some(state) = self.state() else { return };
        let mut definition = Box::new(state.definition);
        definition.policy.last_failover_minutes = minutes;
        self.note(|_| format!("FAULT last_failover_minutes = {minutes}"));
        let actor = Actor::Operator { name: "ann".into() };
        self.operate(Command::ApplyDefinition { definition, replaces: None, actor });
    }
}
