//! The promote stage, after the point of no return. The candidate goes through the phases of [`Phase`], and
//! the writer VIP moves after them or beside them.

use super::Driver;
use crate::{
    decide::{
        rules::failover::{
            order::{TRIES, failures},
            postponement, stage,
        },
        view::Move,
    },
    model::{
        Election, HookEvent, Micros, Publication, Receiver, ServerFacts, StepKind, StepRecord,
        StepRun,
    },
    state::Command,
};

/// The old primary's VIP is dropped after this time, even if its clients are not disconnected yet.
const CUT_TIME: Micros = Micros(100_000);

/// How far the candidate may go now. A phase also runs the unfinished steps of the phases before it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Phase {
    /// The candidate forgets its source, its ackers connect to it, and the old primary is fenced unless that is postponed.
    Connect,
    /// Semi-sync is enabled on the candidate.
    EnableSemiSync,
    /// The `promoting` hooks are called. A hook may make the candidate writable.
    CallHooks,
    /// The candidate is made writable.
    MakeWritable,
}

struct Promotion<'a> {
    driver: &'a Driver<'a>,
    election: &'a Election,
}

impl Driver<'_> {
    pub(super) fn promote(&self, election: &Election) -> Vec<Move> {
        Promotion { driver: self, election }.next()
    }
}

impl Promotion<'_> {
    fn next(&self) -> Vec<Move> {
        let driver = self.driver;
        let phase = self.phase();
        // A primary that is left read-only counts as writable here, because its operators make it writable.
        let is_left_read_only =
            phase == Phase::MakeWritable && driver.attempt.opening.leaves_read_only;
        let is_open = self.is_opened() || is_left_read_only;
        let is_finished = self.is_published() && (self.is_detached() || !self.is_handover());
        if is_open && is_finished && !self.awaits_postponed_fence() {
            return vec![self.enter_repoint()];
        }
        let mut steps = self.replication_steps(is_open);
        steps.extend(driver.due_fences());
        steps.extend(driver.cuts().filter(|_| self.may_cut_clients(is_open)));
        steps.extend(self.semi_sync_steps().filter(|_| phase >= Phase::EnableSemiSync));
        steps.extend(self.opens().filter(|_| phase == Phase::MakeWritable));
        steps.extend(self.publications().filter(|_| is_open || self.may_publish(phase)));
        steps.extend(driver.drops().filter(|_| self.is_published() && self.are_clients_cut()));

        let mut moves = self.repeats(phase);
        moves.extend(steps.into_iter().filter_map(|step| driver.run(step)));
        moves.extend(driver.call_promoting().filter(|_| phase >= Phase::CallHooks));
        moves
    }

    fn phase(&self) -> Phase {
        if !self.is_connected() {
            Phase::Connect
        } else if !self.is_semi_sync_enabled() {
            Phase::EnableSemiSync
        } else if !self.have_hooks_run() {
            Phase::CallHooks
        } else {
            Phase::MakeWritable
        }
    }

    fn is_connected(&self) -> bool {
        let acknowledges = |step: &&StepRecord| {
            step.met().is_some()
                && !self.is_lost(step)
                && self.election.ackers.contains(&step.target)
        };
        let connected = self.follows().filter(acknowledges).count();
        (self.is_detached() || self.may_detach_later())
            && connected >= self.election.acks as usize
            && (self.driver.fence().is_enough || self.driver.is_fence_postponed())
    }

    fn awaits_postponed_fence(&self) -> bool {
        let Driver { cluster, attempt, .. } = *self.driver;
        postponement::is_possible(cluster, attempt) && !self.driver.fence().is_enough
    }

    /// A restart switches semi-sync off. It is then enabled again, unless every hook has ended.
    fn is_semi_sync_enabled(&self) -> bool {
        let was_reset = !self.is_opening() && self.driver.is_still_ready() == Some(false);
        self.semi_sync_steps().all(|step| step.met().is_some())
            && (!was_reset || self.driver.is_told(&[HookEvent::Promoting]))
    }

    fn have_hooks_run(&self) -> bool {
        let mut calls = self.driver.calls(HookEvent::Promoting);
        self.is_opening() || calls.all(|call| self.driver.has_had_its_time(call))
    }

    /// This leader has begun to make the candidate writable. That step enables semi-sync too, and no step with a
    /// lower number can act on the server after it.
    fn is_opening(&self) -> bool {
        let is_mine = |run: &StepRun| run.term == self.driver.term;
        self.opens().any(|step| step.runs.last().is_some_and(is_mine))
    }

    fn is_opened(&self) -> bool {
        self.opens().any(|step| step.met().is_some())
    }

    /// An address that cannot be moved does not hold up the replicas. A repair task tries it again later.
    fn is_published(&self) -> bool {
        self.publications().all(|step| step.met().is_some() || failures(step) >= TRIES)
    }

    fn is_detached(&self) -> bool {
        self.detaches().all(|step| step.met().is_some() || self.is_left_attached(step))
    }

    /// The old primary is read-only and alive, as in a switchover.
    fn is_handover(&self) -> bool {
        self.driver.attempt.closed().is_some()
    }

    /// Whether the VIP may move before the candidate is writable. In a failover the ackers log in first, because clients
    /// could take all connections. Only `super_read_only` keeps a privileged client from a commit that waits for no acker.
    fn may_publish(&self, phase: Phase) -> bool {
        let facts = self.driver.case().facts(&self.election.candidate);
        self.is_handover()
            || phase == Phase::MakeWritable
                && self.driver.is_fence_postponed()
                && !self.driver.attempt.opening.leaves_read_only
                && facts.is_some_and(|it| it.has_super_read_only() && it.super_read_only)
    }

    /// A read-only old primary sends nothing, so the candidate can forget it after becoming writable. Without
    /// GTIDs that step records the binlog position that the other replicas start from.
    fn may_detach_later(&self) -> bool {
        self.is_handover() && !self.election.target.is_of_places()
    }

    /// The steps that change replication: the candidate's own channel, and the servers that follow it.
    fn replication_steps(&self, is_open: bool) -> Vec<&StepRecord> {
        let needs_old = self.needs_old_primary();
        let may_detach = |step: &&StepRecord| {
            (is_open || !self.may_detach_later()) && !self.is_left_attached(step)
        };
        let may_follow = |step: &&StepRecord| {
            let is_wanted = is_open || needs_old || step.target != self.driver.attempt.old_primary;
            is_wanted && self.driver.may_follow(step, needs_old)
        };
        self.detaches().filter(may_detach).chain(self.follows().filter(may_follow)).collect()
    }

    /// Too few replicas acknowledge without the old primary of a switchover, which is slow to become a replica.
    /// Witnesses are not relied on: one may accept its order, and then fail to write.
    fn needs_old_primary(&self) -> bool {
        let is_other_acker = |step: &&StepRecord| {
            step.target != self.driver.attempt.old_primary
                && self.election.ackers.contains(&step.target)
                && !step.goal.admits_witness()
        };
        self.follows().filter(is_other_acker).count() < self.election.acks as usize
    }

    /// Clients that are disconnected too early find no primary, and retry while the candidate is made writable.
    fn may_cut_clients(&self, is_open: bool) -> bool {
        is_open || self.publications().any(|step| step.met().is_some()) || self.needs_old_primary()
    }

    /// Clients are disconnected before the address is dropped, so that the report can list them. They may hang on
    /// the old primary until then, so the wait is short.
    fn are_clients_cut(&self) -> bool {
        self.driver.cuts().all(|step| {
            let began = self.driver.seen.running.get(&step.id);
            let is_slow = began.is_some_and(|began| self.driver.view.now.since(*began) >= CUT_TIME);
            step.met().is_some() || step.has_failed() || is_slow
        })
    }

    /// Orders for steps whose goal was met and no longer holds.
    fn repeats(&self, phase: Phase) -> Vec<Move> {
        let lost = self.follows().filter(|step| self.is_lost(step));
        let reset = self
            .semi_sync_steps()
            .filter(|step| phase == Phase::EnableSemiSync && step.met().is_some());
        lost.chain(reset).filter_map(|step| self.driver.run_again(step)).collect()
    }

    fn enter_repoint(&self) -> Move {
        let Driver { cluster, seen, attempt, .. } = *self.driver;
        Move::propose(Command::EnterRepoint {
            cluster: attempt.cluster().clone(),
            epoch: attempt.epoch(),
            steps: stage::repoint(cluster, seen, self.election),
            at_us: self.driver.at(),
        })
    }

    /// Whether the candidate's replication channel cannot be removed, while its receiver is stopped. With GTIDs the
    /// candidate can become writable anyway, and a repair task removes the channel later.
    fn is_left_attached(&self, detach: &StepRecord) -> bool {
        let facts = self.driver.case().facts(&detach.target);
        let is_opened = |step: &StepRecord| {
            step.id > detach.id && step.target == detach.target && !step.runs.is_empty()
        };
        failures(detach) >= TRIES
            && !self.driver.seen.running.contains_key(&detach.id)
            && !self.election.target.is_of_places()
            && (facts.is_some_and(ServerFacts::is_receiver_off)
                || self.driver.attempt.steps.iter().any(is_opened))
    }

    /// Whether an acker was read back as replicating from the candidate, and no longer does.
    fn is_lost(&self, step: &StepRecord) -> bool {
        let look = self.driver.seen.observations.get(&step.target);
        let since = self.driver.seen.ended.get(&step.id).copied().unwrap_or_default();
        let source = self.driver.cluster.definition.server(&self.election.candidate);
        let Some((look, source)) = look.filter(|look| look.at >= since).zip(source) else {
            return false;
        };
        let Some(facts) = self.driver.case().facts(&step.target) else { return false };
        let follows = facts.replica.as_ref().is_some_and(|replica| {
            let is_of = replica.follows(source);
            is_of && replica.receiver != Receiver::Off
        });
        !self.is_opened() && step.met().is_some() && look.seen.is_ok() && !follows
    }

    fn detaches(&self) -> impl Iterator<Item = &StepRecord> {
        self.driver.steps(|goal| *goal == StepKind::Detach)
    }

    fn follows(&self) -> impl Iterator<Item = &StepRecord> {
        self.driver.steps(StepKind::connects)
    }

    fn semi_sync_steps(&self) -> impl Iterator<Item = &StepRecord> {
        self.driver.steps(|goal| matches!(goal, StepKind::MakeReady { .. }))
    }

    fn opens(&self) -> impl Iterator<Item = &StepRecord> {
        self.driver.steps(|goal| matches!(goal, StepKind::OpenForWrites { .. }))
    }

    fn publications(&self) -> impl Iterator<Item = &StepRecord> {
        self.driver.steps(|goal| matches!(goal.publication(), Some(Publication::Publish(_))))
    }
}
