//! One manager process: what it keeps between two ticks, and how it feeds its observer.
//!
//! It decides nothing: [`conclave_core::decide::tick`] does, on the view that is built here.

mod alarm;
mod audit;
mod ballot;
mod lead;
mod life;
mod ping;
mod poll;
mod rest;
mod witness;

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use conclave_core::{
    decide::{ClusterView, View},
    model::{ClusterName, GtidSet, ManagerId, Mono, ServerName, StepId, Term},
    observe::{Frame, Observer, schedule::Line},
    state::{ClusterState, GroupState, Shared},
};

use crate::{
    clock::{Micros, Owner, Sim, Slot},
    world::World,
};

/// A wall clock, for people: hours apart from the others', and one of them runs back.
fn wall(id: u64, now: Mono) -> u64 {
    let (begin, ms) = (1_700_000_000_000 + id * 3_600_000, now.0 / 1000);
    if id == 2 { begin - ms } else { begin + ms }
}

/// One manager.
pub struct Manager {
    /// Its id.
    pub id: u64,
    /// Its present process.
    pub owner: Owner,
    /// The process exists.
    pub is_alive: bool,
    /// Its clock runs ahead of the world's by this.
    pub ahead: Micros,
    /// What decisions look at. Its clusters are filled in at each tick, and only while this manager leads.
    pub view: View,
    /// What it told operators.
    pub said: Vec<String>,
    /// The same observer as a real manager's.
    pub(crate) observer: Observer,
    /// What a primary had executed when that step had closed it for writes.
    pub(crate) closed: Option<(StepId, GtidSet)>,
    bells: alarm::Bells,
    /// How many entries of the log it has taken in.
    pub(crate) applied: usize,
    is_proposing: bool,
    /// The cluster was at rest at the last decision, and nothing has changed that wakes a real leader.
    is_at_rest: bool,
    /// Steps that run here: put in, the slot ends one.
    steps: BTreeMap<StepId, Slot<()>>,
    /// Steps that have acted and only wait for their end to be agreed.
    ending: BTreeSet<StepId>,
}

impl Manager {
    /// The moment of the world's time since which this manager's pings of a server have failed.
    pub fn suspects_since(&self, cluster: &ClusterName, server: &ServerName) -> Option<Micros> {
        Some(self.observer.pings(cluster, server)?.trouble()?.0 - self.ahead)
    }

    /// Whether this manager's process has stalled since that time. Both times are on the manager's clock.
    pub fn has_stalled_since(&self, since: Mono, now: Mono) -> bool {
        self.observer.sees_stall_since(since, now)
    }

    /// A process that has just started.
    pub fn new(id: u64, owner: Owner, ahead: Micros, managers: u64) -> Self {
        let now = Mono(ahead);
        let (mut observer, voters) =
            (Observer::new(ManagerId(id), now), (1..=managers).map(ManagerId).collect());
        let frame =
            Frame { voters, format: GroupState::FORMAT, group: Arc::default(), now, wall_ms: 0 };
        Self {
            id,
            owner,
            is_alive: true,
            ahead,
            view: observer.empty_view(frame),
            said: Vec::new(),
            observer,
            closed: None,
            bells: alarm::Bells::default(),
            applied: 0,
            is_proposing: false,
            is_at_rest: false,
            steps: BTreeMap::new(),
            ending: BTreeSet::new(),
        }
    }

    /// It runs and is not stopped.
    pub fn is_awake(&self, sim: &Sim) -> bool {
        self.is_alive && !sim.is_stopped(self.owner)
    }

    /// A step of this manager moves on.
    pub fn progressed(&mut self, now: Mono) {
        for name in self.view.group.clusters.keys() {
            self.observer.notes(name, now).progress_at = now;
        }
    }

    /// Takes in the time, the replicated state and the leadership.
    fn refresh(
        &mut self,
        now: Mono,
        name: &ClusterName,
        (applied, group): (usize, Arc<GroupState>),
        term: Option<Term>,
    ) {
        self.observer.beat(now);
        (self.view.now, self.view.wall_ms) = (now, wall(self.id, now));
        if applied != self.applied {
            self.applied = applied;
            self.absorb(now, name, group);
        }
        if self.observer.term() != term {
            self.observer.lead(term, now);
            self.is_at_rest = false;
            self.bells.ring(alarm::Bell::Leading);
            self.view = self.observer.empty_view(self.frame());
        }
    }

    fn frame(&self) -> Frame {
        let View { format, now, wall_ms, .. } = self.view;
        Frame {
            voters: self.view.voters.clone(),
            format,
            group: self.view.group.clone(),
            now,
            wall_ms,
        }
    }

    /// Copies the observations into the view.
    fn snapshot(&mut self) {
        self.view = self.observer.view(self.frame());
    }

    fn absorb(&mut self, now: Mono, name: &ClusterName, group: Arc<GroupState>) {
        let was_asked = self.observer.seen(name).is_some_and(|seen| seen.request.is_some());
        let opened = self.observer.agreed(&group, now);
        self.said.extend(opened.iter().filter(|_| was_asked).map(|id| format!("opened {id}")));
        (self.view.group, self.is_at_rest) = (group, false);
        self.end_stray_steps(now, name);
        self.bells.end_rest();
    }

    /// Ends steps that are no longer in the record: their attempt is over, or their repair task was replaced.
    /// One that has acted is left to say so. As the product's leader does.
    fn end_stray_steps(&mut self, now: Mono, name: &ClusterName) {
        let Some(cluster) = self.view.group.clusters.get(name) else { return };
        let (ending, observer) = (&self.ending, &mut self.observer);
        self.steps.retain(|step, end| {
            let is_kept = cluster.step(*step).is_some() || ending.contains(step);
            if !is_kept {
                end.put(());
                observer.step_ended(name, *step, now);
            }
            is_kept
        });
    }

    /// A step will act no more: its end is being recorded.
    pub(crate) fn step_acted(&mut self, step: StepId) {
        self.ending.insert(step);
    }

    /// Its notes about the cluster.
    pub fn seen(&mut self, name: &ClusterName) -> &mut ClusterView {
        self.observer.notes(name, self.view.now)
    }
}

impl World {
    /// Brings one manager's view up to date with the world's time and its own log.
    pub(crate) fn refresh(&mut self, id: u64) {
        let known = self.consensus.known_to(id);
        let term = self.consensus.voters[&id].leads();
        let (now, name) = (self.sim.now(), self.cluster.clone());
        if let Some(manager) = self.managers.get_mut(&id) {
            manager.refresh(Mono(now + manager.ahead), &name, known, term);
        }
    }

    /// A manager with an up-to-date view, and the time on its clock.
    fn manager(&mut self, id: u64) -> (&mut Manager, Mono) {
        self.refresh(id);
        let manager = self.managers.get_mut(&id).unwrap_or_else(|| unreachable!("no manager {id}"));
        let now = manager.view.now;
        (manager, now)
    }

    /// The cluster as a manager knows it.
    fn known_to(&mut self, id: u64) -> Option<Shared<ClusterState>> {
        self.refresh(id);
        self.managers[&id].view.group.clusters.get(&self.cluster).cloned()
    }

    /// kill -9 of a manager.
    pub fn kill_manager(&mut self, id: u64) {
        self.note(|_| format!("FAULT kill manager {id}"));
        self.leave_group(id);
        if let Some(manager) = self.managers.get_mut(&id) {
            manager.is_alive = false;
            self.sim.kill(manager.owner);
        }
    }

    /// Starts a manager that was killed; it knows what its log says.
    pub fn start_manager(&mut self, id: u64) {
        let voters = self.managers.len() as u64;
        let owner = self.sim.process();
        // Its host may have been started anew, hours ago or just now.
        let ahead = self.quiet + self.rng.below(10 * 3_600_000_000);
        let Some(manager) = self.managers.get_mut(&id).filter(|manager| !manager.is_alive) else {
            return;
        };
        let said = std::mem::take(&mut manager.said);
        let format = manager.view.format;
        *manager = Manager::new(id, owner, ahead, voters);
        manager.view.format = format;
        manager.said = said;
        let now = Mono(self.sim.now() + ahead);
        manager.view.now = now;
        manager.observer = Observer::new(ManagerId(id), now);
        self.note(|_| format!("FAULT manager {id} is started again"));
        self.run_manager(id);
    }

    /// Starts all loops of a manager.
    pub fn run_manager(&mut self, id: u64) {
        let (owner, ctx) = (self.managers[&id].owner, self.ctx());
        for line in [Line::Standing, Line::New] {
            self.sim.spawn(owner, ctx.clone().ping_loop(id, line));
        }
        self.sim.spawn(owner, ctx.clone().report_loop(id));
        self.sim.spawn(owner, ctx.clone().life_loop(id));
        for ix in 0..self.servers.len() {
            self.sim.spawn(owner, ctx.clone().poll_loop(id, ix));
            self.sim.spawn(owner, ctx.clone().audit_loop(id, ix));
        }
        for n in 0..self.witnesses.len() {
            self.sim.spawn(owner, ctx.clone().witness_loop(id, n));
        }
        self.sim.spawn(owner, ctx.tick_loop(id));
        self.watch_publishers(id);
    }

    /// Starts a killed manager after a while, as a service manager does.
    pub fn start_manager_later(&mut self, id: u64, span: Micros) {
        let ctx = self.ctx();
        self.sim.spawn(Owner::WORLD, async move {
            ctx.sim.sleep(span).await;
            ctx.world().start_manager(id);
        });
    }

    /// SIGSTOP of a manager's process, and SIGCONT after a while.
    pub fn stall_manager(&mut self, id: u64, owner: Owner, span: Micros) {
        self.note(|_| format!("FAULT stop manager {id} for {span} us"));
        self.sim.stop(owner);
        let ctx = self.ctx();
        self.sim.spawn(Owner::WORLD, async move {
            ctx.sim.sleep(span).await;
            ctx.world().note(|_| format!("FAULT manager {id} goes on"));
            ctx.sim.resume(owner);
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn manager_reports_a_stall_before_and_after_its_observer_notes_it() {
        let at = |ms: u64| Mono(ms * 1000);
        let mut manager = Manager::new(1, Owner::WORLD, 0, 3);
        assert!(!manager.has_stalled_since(at(0), at(100)));
        assert!(manager.has_stalled_since(at(0), at(1000)));
        manager.observer.beat(at(1000));
        assert!(manager.has_stalled_since(at(0), at(1010)));
        assert!(!manager.has_stalled_since(at(1005), at(1010)));
    }
}
