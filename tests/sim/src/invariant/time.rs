//! Invariant 12: the last-failover interval lasts its stated time by the world's clock.
//!
//! * No automatic failover opens within the interval, and the leader gives the interval as its reason.
//! * The leader refuses no longer than that, plus a minute for each change of the leader.
//! * No setting brings back an interval that has ended.

use std::collections::BTreeMap;

use conclave_core::{
    decide::rules::failover::request,
    model::{Cause, Outcome, Refusal, Rejection, Term},
    state::{ClusterState, Command, GroupState, Reply},
};

use super::{Event, Invariant, of};
use crate::{
    age::{MINUTE, SECOND},
    clock::{Micros, Owner},
    world::World,
};

/// A leader needs this much undisturbed work to notice a change, and to commit it.
const GRACE: Micros = 5 * SECOND;

/// The interval on the world's clock, and the present leader.
#[derive(Default)]
pub struct Time {
    interval: Option<Interval>,
    /// The term in which a leader works, and since when it has done so without a disturbance or a change of the interval.
    steady: Option<(Term, Micros)>,
    /// The world's clock at the last event.
    seen_at: Micros,
    /// When the leader's refusals were last read.
    asked_at: Micros,
    /// The leader has had its time since the last interval ended.
    is_over: bool,
    /// How many of the operators' orders to end an interval were committed.
    ended_by_order: usize,
}

struct Interval {
    /// The point of no return: its time, and its place in the log.
    began: Micros,
    index: usize,
    /// It holds failovers up. That ends once the stated time has passed, whatever is set afterwards.
    binds: bool,
    /// Its failover has been finished.
    is_complete: bool,
    /// The time that has passed under working leaders, less a minute for each change of the leader.
    led: Micros,
    /// The time that the present leader has not yet been able to record.
    unrecorded: Micros,
    term: Term,
    /// For how long each manager's process has known of the interval.
    known: BTreeMap<Owner, Micros>,
    /// Since when the present leader has been able to tell that the stated time has passed.
    due_since: Option<Micros>,
}

impl Interval {
    /// Counts the time since the last event. `steady_for` is for how long the leader has worked since the last quiet span.
    fn count(&mut self, world: &World, passed: Micros, steady_for: Micros) {
        for manager in world.managers.values() {
            if manager.is_alive && manager.applied >= self.index {
                let known = self.known.get(&manager.owner).map_or(0, |known| known + passed);
                self.known.insert(manager.owner, known);
            }
        }
        let Some(term) = term_of_leader(world) else { return };
        if std::mem::replace(&mut self.term, term) != term {
            (self.led, self.unrecorded) = (self.led.saturating_sub(MINUTE), 0);
            return;
        }
        self.unrecorded += passed;
        // An older format has no command with which this release could record the progress.
        let is_recorded = world.consensus.newest().format >= GroupState::OUTLASTS_QUIET;
        if steady_for >= GRACE && is_recorded {
            self.led += std::mem::take(&mut self.unrecorded);
        }
    }

    /// The time of which the present leader must know.
    fn provable(&self, world: &World) -> Micros {
        let own = world.working_leader().and_then(|id| self.known.get(&world.managers[&id].owner));
        self.led.max(own.copied().unwrap_or(0))
    }
}

fn term_of_leader(world: &World) -> Option<Term> {
    world.consensus.voters[&world.working_leader()?].leads()
}

fn length(cluster: &ClusterState) -> Micros {
    cluster.definition.policy.last_failover_minutes * MINUTE
}

impl Time {
    /// Brings the interval up to date, under the setting that was in force until now.
    fn advance(&mut self, world: &World, length: Micros) {
        let (now, clock) = (world.sim.now(), world.clock());
        let passed = clock - std::mem::replace(&mut self.seen_at, clock);
        let term = term_of_leader(world).filter(|_| !world.network.is_slow_among_managers());
        self.steady.take_if(|(known, _)| Some(*known) != term || passed > SECOND);
        self.steady = self.steady.or(term.map(|term| (term, now)));
        let steady_for = self.steady.map_or(0, |(_, since)| now - since);
        let Some(interval) = &mut self.interval else {
            self.is_over |= steady_for >= GRACE;
            return;
        };
        interval.count(world, passed, steady_for);
        interval.binds &= clock - interval.began < length;
        let is_due = self.steady.is_some() && interval.provable(world) >= length;
        interval.due_since = is_due.then(|| interval.due_since.unwrap_or(now));
        if interval.due_since.is_some_and(|since| steady_for.min(now - since) >= GRACE) {
            (self.interval, self.is_over) = (None, true);
        }
    }

    /// For how long the interval has run, if it still holds failovers up.
    fn running_for(&self, world: &World) -> Option<Micros> {
        self.interval.as_ref().filter(|it| it.binds).map(|it| world.clock() - it.began)
    }

    /// Reads the leader's refusals as `conclave explain` does, once a second.
    fn ask_leader(&mut self, world: &World, cluster: &ClusterState) -> Result<(), String> {
        let now = world.sim.now();
        let is_steady = self.steady.is_some_and(|(_, since)| now - since >= SECOND);
        let is_due = is_steady && now - self.asked_at >= SECOND && cluster.epoch.0 > 0;
        let Some(leader) = world.working_leader().filter(|_| is_due) else { return Ok(()) };
        let view = &world.managers[&leader].view;
        if view.cluster(&world.cluster).is_none_or(|(known, _)| known.attempt.is_some()) {
            return Ok(());
        }
        self.asked_at = now;
        let refusals = request::refusals(view, &world.cluster, None);
        let refusal = refusals.iter().find(|it| is_of_interval(it));
        match (refusal, self.running_for(world)) {
            (Some(refusal), _) => self.judge_refusal(refusal),
            (None, Some(passed)) => {
                Err(format!("m{leader} knows of no interval {passed} us after the last failover"))
            }
            (None, None) => Ok(()),
        }
    }

    fn judge_refusal(&self, refusal: &Refusal) -> Result<(), String> {
        match self.is_over {
            true => Err(format!("no interval runs, and the leader says: {}", refusal.sentence())),
            false => Ok(()),
        }
    }

    /// An operator may end the interval, and so may a drill and the policy `end_interval_when_healed`.
    fn end_early(&mut self, world: &World, before: &ClusterState) -> Result<(), String> {
        let orders = world.orders.iter().filter(|it| matches!(it, Command::EndInterval { .. }));
        let is_ordered = orders.count() > self.ended_by_order;
        self.ended_by_order += usize::from(is_ordered);
        let may_end = is_ordered
            || before.running_routine().is_some()
            || before.definition.policy.end_interval_when_healed;
        let early = self.running_for(world).filter(|_| !may_end);
        (self.interval, self.steady) = (None, None);
        early.map_or(Ok(()), |passed| Err(format!("the interval is ended after {passed} us")))
    }

    fn committed(
        &mut self,
        world: &World,
        (command, reply): (&Command, &Reply),
        before: &ClusterState,
    ) -> Result<(), String> {
        if before.attempt.is_some() {
            // An open failover may keep the leader from recording the end of the interval.
            self.steady = None;
        }
        match (command, reply) {
            (Command::OpenAttempt { opening, .. }, Reply::Opened { .. }) => {
                // `consent` checks that an operator has waived the interval.
                let is_bound = !opening.interval_waived
                    && !super::restarts_failover(opening, Some(before))
                    && opening.cause.switchover().is_none()
                    && !matches!(
                        opening.cause,
                        Cause::CandidateLost { .. } | Cause::CandidateReplaced { .. }
                    );
                if let Some(passed) = self.running_for(world).filter(|_| is_bound) {
                    return Err(format!("opened {passed} us after the last failover"));
                }
            }
            (_, Reply::Rejected { rejection: Rejection::Refused { refusal } })
                if is_of_interval(refusal) =>
            {
                return self.judge_refusal(refusal);
            }
            // A planned change holds up no failover.
            (Command::PassPointOfNoReturn { .. }, Reply::Opened { .. })
                if before.attempt.iter().all(|it| it.opening.cause.switchover().is_none()) =>
            {
                self.begin(world);
            }
            (Command::EndInterval { .. }, Reply::Ok) => return self.end_early(world, before),
            (Command::CloseAttempt { outcome: Outcome::Promoted { .. }, .. }, Reply::Ok) => {
                self.interval.iter_mut().for_each(|it| it.is_complete = true);
            }
            // A failover that was not finished need not hold up the next one.
            (Command::CloseAttempt { .. } | Command::Abandon { .. }, Reply::Ok) => {
                self.interval.iter_mut().for_each(|it| it.binds &= it.is_complete);
            }
            (Command::RemoveCluster { .. }, Reply::Ok) => self.interval = None,
            _ => {}
        }
        Ok(())
    }

    fn begin(&mut self, world: &World) {
        (self.is_over, self.steady) = (false, None);
        self.interval = Some(Interval {
            began: world.clock(),
            index: world.consensus.entries() as usize,
            binds: true,
            is_complete: false,
            led: 0,
            unrecorded: 0,
            term: term_of_leader(world).unwrap_or(Term(0)),
            known: BTreeMap::new(),
            due_since: None,
        });
    }
}

fn is_of_interval(refusal: &Refusal) -> bool {
    matches!(refusal, Refusal::LastFailoverInterval { .. })
}

impl Invariant for Time {
    fn name(&self) -> &'static str {
        "time"
    }

    fn see(&mut self, event: &Event, world: &World) -> Result<(), String> {
        if let Event::Tick = event {
            let group = world.consensus.newest();
            let Some(cluster) = of(&group, &world.cluster) else { return Ok(()) };
            self.advance(world, length(cluster));
            return self.ask_leader(world, cluster);
        }
        let Event::Committed { command, reply, before, state, .. } = event else { return Ok(()) };
        let real_ms = world.clock() / 1000;
        if state.clock_ms > real_ms {
            return Err(format!("{} ms are counted, {real_ms} ms have passed", state.clock_ms));
        }
        if state.clock_ms < before.clock_ms {
            return Err(format!("{} ms became {} ms", before.clock_ms, state.clock_ms));
        }
        let Some(before) = of(before, &world.cluster) else { return Ok(()) };
        self.advance(world, length(before));
        self.committed(world, (command, reply), before)
    }
}
