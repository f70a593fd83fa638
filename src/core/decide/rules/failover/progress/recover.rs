//! The recover stage: the candidate catches up, and the attempt waits for replicas that need relay logs. Also handles a
//! server that cannot get its missing transactions.

use super::Driver;
use crate::{
    decide::{
        rules::{
            failover::{
                candidate, loss,
                order::{TRIES, failures},
                rescue, stage, stuck,
            },
            server::{
                fitness::{self, Unfit},
                places, readiness,
            },
        },
        view::Move,
    },
    model::{
        Cause, Election, Micros, Obstacle, Ranked, Rescue, Retry, StepKind, StepOutcome,
        StepRecord, StepRun,
    },
    state::Planned,
};

/// How long the promotion waits for a replica that may be left behind.
const LEFT_BEHIND: Micros = Micros(10_000_000);

/// The number of tries at a host that refuses at once. With the pauses they take six seconds, which is enough for sshd
/// to restart.
const QUICK_TRIES: usize = 6;

/// A run that fails within this time has not waited for a timeout.
const QUICK: Micros = Micros(1_000_000);

/// Whether a step that fetches transactions has used up its tries.
pub(super) fn is_tried_out(step: &StepRecord) -> bool {
    let is_quick = |run: &StepRun| {
        matches!(&run.outcome, Some(StepOutcome::Failed { obstacle: Some(Obstacle::Origin), .. }))
            && run.took_us < QUICK
    };
    let ended = step.runs.iter().rfind(|run| run.outcome.is_some());
    failures(step) >= if ended.is_some_and(is_quick) { QUICK_TRIES } else { TRIES }
}

impl Driver<'_> {
    /// The steps that catch replicas up from relay logs, where no other source has their missing transactions.
    pub(super) fn levels<'s>(
        &'s self,
        election: &'s Election,
    ) -> impl Iterator<Item = Planned> + 's {
        let behind =
            places::behind_with(self.cluster, self.attempt, election, places::purging(self.seen));
        behind.map(|(name, donor)| {
            let goal = StepKind::CatchUp { donor, target: election.target.clone() };
            Planned { target: name.clone(), goal }
        })
    }

    pub(super) fn recover(&self, election: &Election) -> Vec<Move> {
        let plan = self.attempt.opening.cause.switchover();
        if let Some(why) = plan.and_then(|plan| self.overdue(plan)) {
            return vec![self.give_up(why)];
        }
        if self.is_answering_unfenced() {
            return vec![self.give_up("the primary answers again".into())];
        }
        let gets = |goal: &StepKind| {
            matches!(
                goal,
                StepKind::CatchUp { .. }
                    | StepKind::Apply { .. }
                    | StepKind::Rescue { .. }
                    | StepKind::Durability { .. }
            )
        };
        let open = self.steps(gets).filter(|step| step.met().is_none() && !step.is_skipped());
        let (mine, mut others): (Vec<_>, Vec<_>) =
            open.partition(|step| step.target == election.candidate);
        if let Some(other) = self.replacement(election, &mine) {
            return vec![Move::propose(self.elect(other))];
        }
        if let Some(why) = mine.iter().find_map(|step| self.conflict(step)) {
            return vec![self.give_up(why)];
        }
        let is_torn =
            |step: &StepRecord| step.runs.iter().any(|it| it.obstacle() == Some(Obstacle::Torn));
        if mine.iter().any(|step| is_torn(step) || self.may_do_better(election, step)) {
            return vec![self.give_up(Retry::OtherCandidate.stored(&election.candidate))];
        }
        if let Some(why) = others.iter().find_map(|step| self.stranded(step)) {
            return vec![self.give_up(why)];
        }
        others.retain(|step| self.is_awaited(step));
        let is_given_up = |step: &StepRecord| matches!(&step.goal, StepKind::Rescue { rescue } if self.is_given_up(step, rescue));
        let (abandoned, mine): (Vec<_>, Vec<_>) =
            mine.into_iter().partition(|step| is_given_up(step));
        let Some(step) = mine.into_iter().next() else {
            if let Some(why) = self.released_since(election) {
                return vec![self.give_up(why)];
            }
            if let Some(why) = self.blocked_successor(election) {
                return self.is_stuck().then(|| self.give_up(why)).into_iter().collect();
            }
            return match others.is_empty() || self.is_stuck() {
                true => vec![Move::propose(self.pass(election))],
                false => others.into_iter().filter_map(|step| self.run(step)).collect(),
            };
        };
        // A running binlog recovery ends by its own deadline, and the attempt then continues without it. After an undo,
        // the next attempt would need the dead primary's host again, and that host may be the one that does not answer.
        let is_heard_out = self.seen.running.contains_key(&step.id)
            && matches!(&step.goal, StepKind::Rescue { rescue } if !rescue.is_needed);
        // The wait for an abandoned recovery does not count against the candidate's next step.
        let ends = abandoned.iter().filter_map(|step| self.seen.ended.get(&step.id).copied());
        let is_stuck = self.is_stuck_since(ends.fold(self.seen.progress_at, Ord::max));
        if (is_stuck || is_tried_out(step)) && !is_heard_out {
            let is_rescue = matches!(step.goal, StepKind::Rescue { .. });
            return vec![self.give_up(
                match is_rescue && step.obstacle() == Some(Obstacle::Down) {
                    true => Retry::CandidateDown.stored(&election.candidate),
                    false => format!("{} could not catch up", election.candidate),
                },
            )];
        }
        let fences = self.due_fences();
        // A binlog recovery that uses up its tries is abandoned. It is therefore put off while its server cannot commit,
        // for half of the time after which the attempt would be undone.
        let budget = Micros::from(self.cluster.definition.policy.progress_budget_ms);
        let is_vain = matches!(step.goal, StepKind::Rescue { .. })
            && self.view.now.since(self.seen.progress_at).0 < budget.0 / 2
            && stuck::cannot_commit(self.view, self.seen, &step.target);
        fences
            .chain((!is_vain).then_some(step))
            .chain(others)
            .filter_map(|step| self.run(step))
            .collect()
    }

    /// Why the candidate could not take writes now. The point of no return would let the fence kill a primary that may
    /// be alive.
    pub(super) fn blocked_successor(&self, election: &Election) -> Option<String> {
        let server = Some(&election.candidate).filter(|_| self.is_fence_withheld())?;
        let mut blockages = readiness::blockages(self.seen, server, self.view.now);
        let blockage = blockages.find(|it| it.stops_commits())?;
        Some(format!("{server} could not take writes: {}", blockage.sentence()))
    }

    /// Another candidate for one that restarted while its commits were not flushed. A new attempt could not begin:
    /// the restarted server no longer counts as a copy of the acknowledged writes. This attempt has recorded them.
    fn replacement(&self, election: &Election, open: &[&StepRecord]) -> Option<Election> {
        // A probe may be older than the step that relaxed the flushing, so a step must have noticed the restart too.
        let is_interrupted = open.iter().flat_map(|step| &step.runs).any(|it| it.outcome.is_some());
        let has_restarted = is_interrupted
            && fitness::of(self.case(), &election.candidate).has(Unfit::RestartedUnflushed);
        if !has_restarted || !election.rescues.is_empty() {
            return None;
        }
        let wanted = self.attempt.opening.wanted.as_ref();
        let choice = candidate::Choice { wanted, accepts_loss: self.attempt.opening.accepts_loss };
        let field = candidate::rank_for(self.case(), &self.attempt.received(), choice);
        let mut other =
            stage::elect(self.cluster, self.attempt, &field, false).filter(|other| {
                other.candidate != election.candidate && election.target.is_subset(&other.target)
            })?;
        other.may_lack_rows = loss::may_lack_rows(self.case(), &other);
        other.tails = election.tails.clone();
        other.loss = match self.is_loss_accepted() {
            _ if self.attempt.opening.cause.switchover().is_some() => {
                loss::of_switchover(self.case(), &other)
            }
            true => loss::accepted(self.case(), self.attempt, &other),
            false => loss::describe(self.case(), self.attempt, &other, false),
        };
        Some(other)
    }

    /// Why policy `stop_on_conflict` ends the attempt at this step of the candidate.
    fn conflict(&self, step: &StepRecord) -> Option<String> {
        let is_final = self.cluster.definition.policy.stop_on_conflict
            && step.obstacle() == Some(Obstacle::Applier)
            && is_tried_out(step);
        let why = step.outcome()?.why().filter(|_| is_final)?;
        Some(format!(
            "{} cannot apply the transactions that it lacks: {why}. Repair it, or choose another new primary",
            step.target
        ))
    }

    /// Whether the replica of this step must not be left behind. Only an operator can allow that.
    fn must_come_along(&self, step: &StepRecord) -> bool {
        places::must_come_along(self.cluster, &step.target)
    }

    /// Whether the promotion waits for this replica. Relay logs are deleted when their server is promoted or repointed,
    /// so a replica is awaited while it makes progress with them. Clients are waiting too, so a replica that may be
    /// left behind gets one short try.
    fn is_awaited(&self, step: &StepRecord) -> bool {
        if self.cluster.is_unflushed(&step.target) {
            return false;
        }
        let began = self.seen.running.get(&step.id);
        let is_slow = began.is_some_and(|began| self.view.now.since(*began) >= LEFT_BEHIND);
        match self.must_come_along(step) {
            true => !is_tried_out(step),
            false => !step.has_failed() && !is_slow,
        }
    }

    /// The reason to undo the attempt if a healthy replica could never follow the new primary.
    /// **Source:** MHA refuses, too, unless the slave has `ignore_fail=1`.
    fn stranded(&self, step: &StepRecord) -> Option<String> {
        let StepKind::CatchUp { donor, target } = &step.goal else { return None };
        let (cluster, replica) = (self.attempt.cluster(), &step.target);
        (step.obstacle() == Some(Obstacle::Purged) && self.must_come_along(step)).then(|| {
            let next = places::donor(self.cluster, self.attempt, replica, target);
            if next.is_some_and(|next| places::doubts(self.cluster, &next) == 0) {
                return Retry::OtherDonor.stored(donor);
            }
            format!(
                "{replica} would be left behind: the transactions that it lacks are purged from \
                 the relay logs of {donor}, and the binary log of {} was not read; to continue \
                 without it, run: conclave drain {cluster} {replica} (in MHA's file: \
                 ignore_fail=1)",
                self.attempt.old_primary
            )
        })
    }

    /// Whether a binlog recovery is abandoned: it has used up its tries or its time, and the mode's guarantee does not
    /// depend on it. Its transactions are reported as lost.
    fn is_given_up(&self, step: &StepRecord, rescue: &Rescue) -> bool {
        let is_over = is_tried_out(step) || self.is_stuck() && step.has_failed();
        !rescue.is_needed && step.has_failed() && is_over && !self.may_come_back(step, rescue)
    }

    /// Whether the step's server is down and may be restarting. If it became writable after its return, it would lack
    /// the recovered transactions. A new attempt chooses another server or waits for this one, unless this one went
    /// down in each of the last attempts.
    fn may_come_back(&self, step: &StepRecord, rescue: &Rescue) -> bool {
        step.obstacle() == Some(Obstacle::Down)
            && self.is_followed()
            && self.may_be_read_again(rescue)
            && rescue::failures_on(self.cluster, &step.target) < TRIES
    }

    /// Whether another attempt starts automatically if this one is undone.
    fn is_followed(&self) -> bool {
        matches!(
            self.attempt.opening.cause,
            Cause::PrimaryDown | Cause::AckersLost | Cause::PrimaryStalled
        ) && self.cluster.definition.policy.automatic
            && self.cluster.pause.is_none()
    }

    /// Whether the next attempt can reach the old primary's host, to fence it and to read its binlog. If this attempt
    /// had to use a binlog server instead, the next one might promote no server.
    fn may_be_read_again(&self, rescue: &Rescue) -> bool {
        rescue.from == self.attempt.old_primary
            && !matches!(self.seen.logins.get(&rescue.from), Some(Err(_)))
    }

    /// Whether the candidate has failed for the first time to get this step's transactions, and another eligible server
    /// might succeed.
    fn may_do_better(&self, election: &Election, step: &StepRecord) -> bool {
        let failures = |server| rescue::failures_on(self.cluster, server);
        let is_worth_it = if let StepKind::Rescue { rescue } = &step.goal {
            // A required recovery is tried on every candidate. An optional one is tried on one more.
            let all: usize = election.ranking.iter().map(|it| failures(&it.server)).sum();
            let has_turn = match rescue.is_needed {
                true => is_tried_out(step) && failures(&step.target) == 1,
                false => self.is_given_up(step, rescue) && all == 1,
            };
            has_turn
                && step.obstacle().is_some_and(Obstacle::is_its_own)
                && self.may_be_read_again(rescue)
        } else {
            (election.target.is_of_places() || election.levels_all)
                && is_tried_out(step)
                && failures(&step.target) == 1
        };
        let is_other = |it: &Ranked| it.server != election.candidate && it.against.is_empty();
        is_worth_it && self.is_followed() && election.ranking.iter().any(is_other)
    }
}
