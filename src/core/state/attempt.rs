//! The commands that start an attempt, take it through its stages, and end it.

use std::collections::BTreeSet;

use super::{
    ClusterState, LastFailover, Pause, Planned, Reply, Standing,
    apply::{Applied, wrong_stage},
};
use crate::model::{
    Actor, Attempt, Cause, Election, Epoch, FailoverId, GtidSet, Mark, Micros, Opening, Outcome,
    PointOfNoReturn, PrimaryTerm, Refusal, Rejection, Rescue, ServerName, Stage, StepId, StepKind,
    StepRecord, Term,
};

impl ClusterState {
    pub(crate) fn open(
        &mut self,
        expected: Epoch,
        opening: Opening,
        steps: Vec<Planned>,
        clock_ms: u64,
        term: Term,
    ) -> Applied {
        self.same_epoch(expected)?;
        self.is_own()?;
        let refused = |refusal| Err(Rejection::Refused { refusal });
        let Some(primary_term) = self.primary_terms.last() else {
            return refused(Refusal::NoPrimary {
                why: "the managers have not identified a primary yet".into(),
            });
        };
        let old_primary = primary_term.primary.clone();
        let is_superseding =
            matches!(opening.cause, Cause::CandidateLost { .. } | Cause::CandidateReplaced { .. })
                || opening.cause == Cause::Manual && self.attempt.is_some();
        match &self.attempt {
            Some(open) if !may_go_on_with(open, &opening.cause) => {
                return refused(Refusal::AttemptOpen { epoch: open.epoch() });
            }
            Some(_) | None => {}
        }
        if self.attempt.is_none() && is_superseding {
            return Err(Rejection::WrongStage {
                why: "there is no running failover or switchover to supersede".into(),
            });
        }
        // After the point of no return a failover is finished even in a paused cluster: its candidate is the only
        // primary.
        if let (Some(pause), Actor::Group, false) = (&self.pause, &opening.actor, is_superseding) {
            return refused(Refusal::Paused { by: pause.by() });
        }
        let left_ms = self.interval_left_ms(clock_ms);
        if left_ms > 0 && !opening.interval_waived && !is_superseding {
            let minutes = self.definition.policy.last_failover_minutes;
            let left_s = left_ms.div_ceil(1000);
            return refused(Refusal::LastFailoverInterval { left_s, minutes });
        }
        let revokes = self.to_revoke();
        self.epoch = self.next_epoch()?;
        if let Some(mut open) = self.attempt.take() {
            open.outcome = Some(Outcome::Superseded { by: self.epoch });
            self.remember(open);
        }
        let id = FailoverId { cluster: self.definition.name.clone(), epoch: self.epoch };
        self.repairs.clear();
        self.attempt = Some(Attempt {
            id: id.clone(),
            mode: self.definition.mode,
            opening,
            old_primary,
            revokes,
            stage: Stage::Freeze,
            steps: Vec::new(),
            lapsed: BTreeSet::new(),
            marks: vec![Mark { what: "opened".into(), at_us: Some(Micros(0)), term }],
            outcome: None,
        });
        self.plan(steps)?;
        Ok(Reply::Opened { id })
    }

    pub(super) fn elect(
        &mut self,
        epoch: Epoch,
        election: Election,
        steps: Vec<Planned>,
        at_us: Option<Micros>,
        term: Term,
    ) -> Applied {
        if self.members.get(&election.candidate).is_some_and(|it| it.left_out.is_some()) {
            let why = format!("{} has been drained in the meantime", election.candidate);
            return Err(Rejection::NotNow { why });
        }
        // Only a candidate that may lose unflushed rows is replaced, and the replacement must get as much.
        let replaces = self.attempt.as_ref().is_some_and(|attempt| {
            matches!(&attempt.stage, Stage::Recover { election: earlier }
                if self.is_unflushed(&earlier.candidate) && earlier.target.is_subset(&election.target))
        });
        let attempt = self.open_attempt(epoch)?;
        if attempt.stage != Stage::Freeze && !replaces {
            return Err(wrong_stage(attempt, "a candidate can be chosen only in stage freeze"));
        }
        let frozen = attempt.frozen();
        if let Some(other) = election.recruits.iter().find(|name| !frozen.contains_key(*name)) {
            let why = format!("the receiver of {other} was not confirmed as stopped");
            return Err(Rejection::WrongStage { why });
        }
        let sealed = attempt.sealed();
        if let Some(other) = election.sealed.iter().find(|name| !sealed.contains_key(*name)) {
            return Err(Rejection::WrongStage {
                why: format!("witness {other} was not confirmed as sealed"),
            });
        }
        attempt.enter(Stage::Recover { election }, at_us, term);
        self.plan(steps)
    }

    pub(super) fn pass(
        &mut self,
        epoch: Epoch,
        executed: GtidSet,
        steps: Vec<Planned>,
        clock_ms: u64,
        (at_us, term): (Option<Micros>, Term),
    ) -> Applied {
        let candidate = self.attempt.as_ref().and_then(Attempt::replaceable_candidate);
        let is_unflushed = candidate.is_some_and(|name| self.is_unflushed(name));
        let attempt = self.open_attempt(epoch)?;
        let Stage::Recover { election } = &attempt.stage else {
            return Err(wrong_stage(attempt, "the promotion can be decided only in stage recover"));
        };
        if is_unflushed {
            return Err(wrong_stage(attempt, "the candidate's logs were not confirmed as flushed"));
        }
        if !election.target.is_subset(&executed) {
            let why = format!(
                "{} has not executed {}",
                election.candidate,
                election.target.minus(&executed)
            );
            return Err(Rejection::WrongStage { why });
        }
        let lacks = |rescue: &&Rescue| !rescue.gtids.is_subset(&executed);
        let may_lack = |rescue: &Rescue| {
            let step = attempt.rescue_of(rescue);
            !rescue.is_needed && step.is_some_and(StepRecord::has_failed)
        };
        if let Some(rescue) = election.rescues.iter().filter(lacks).find(|it| !may_lack(it)) {
            let why = format!(
                "{} has not executed the transactions recovered from the disk of {}: {}",
                election.candidate,
                rescue.from,
                rescue.gtids.minus(&executed)
            );
            return Err(Rejection::WrongStage { why });
        }
        let entry = PointOfNoReturn { election: election.clone(), executed };
        let mut new = PrimaryTerm {
            paired: BTreeSet::new(),
            primary: entry.election.candidate.clone(),
            epoch,
            ackers: entry.election.ackers.clone(),
            acks: entry.election.acks,
            base: entry.executed.clone(),
            // An operator makes it writable, and no step records that.
            may_be_open: attempt.opening.leaves_read_only,
            is_open: false,
            recruited: BTreeSet::new(),
            closed_with: None,
        };
        let covered = entry.executed.clone();
        let election = entry.election.clone();
        let recruits = &election.recruits | &election.sealed;
        // A switchover says nothing about the primary's health, so it starts no last-failover interval.
        let is_planned = attempt.opening.cause.switchover().is_some();
        attempt.enter(Stage::Promote { entry }, at_us, term);
        self.carry_witnesses(&election, &mut new);
        for primary_term in &mut self.primary_terms {
            primary_term.recruited.extend(recruits.intersection(&primary_term.ackers).cloned());
            primary_term.closed_with.get_or_insert_with(|| covered.clone());
        }
        let ackers = self.members.iter_mut().filter(|(name, _)| election.ackers.contains(*name));
        ackers.for_each(|(_, member)| member.recall());
        self.open_tails(&election);
        // A server may be promoted before it has rejoined.
        self.close_tail(&new.primary, Some(&covered));
        if let Some(member) = self.members.get_mut(&new.primary)
            && member.standing != Standing::Member
        {
            (member.standing, member.cut, member.rejoin) = (Standing::Member, None, None);
        }
        if let Some(member) = self.members.get_mut(&new.primary) {
            // The next repair task sets the delay again.
            member.way_back = Default::default();
        }
        self.primary_terms.push(new);
        if !is_planned {
            self.last_failover = Some(LastFailover::begun(epoch, clock_ms));
        }
        self.plan(steps)
    }

    pub(super) fn enter_repoint(
        &mut self,
        epoch: Epoch,
        steps: Vec<Planned>,
        at_us: Option<Micros>,
        term: Term,
    ) -> Applied {
        let attempt = self.open_attempt(epoch)?;
        let Stage::Promote { entry } = &attempt.stage else {
            return Err(wrong_stage(attempt, "replicas can be repointed only after the promotion"));
        };
        let open = |step: &&StepRecord| matches!(step.goal, StepKind::OpenForWrites { .. });
        let is_open = attempt.steps.iter().filter(open).any(|step| step.met().is_some());
        if !is_open && !attempt.opening.leaves_read_only {
            return Err(wrong_stage(attempt, "the candidate was not confirmed as writable"));
        }
        let entry = entry.clone();
        attempt.enter(Stage::Repoint { entry }, at_us, term);
        self.plan(steps)
    }

    pub(super) fn undo(
        &mut self,
        epoch: Epoch,
        why: String,
        steps: Vec<Planned>,
        at_us: Option<Micros>,
        term: Term,
    ) -> Applied {
        let attempt = self.open_attempt(epoch)?;
        match attempt.stage {
            Stage::Freeze | Stage::Recover { .. } => {}
            Stage::Promote { .. } | Stage::Repoint { .. } => {
                return Err(wrong_stage(attempt, "it is past the point of no return"));
            }
            Stage::Undo { .. } => return Err(wrong_stage(attempt, "it is already being undone")),
        }
        // Reject the plan if a step began after it was proposed. That step would never be undone.
        let mut begun = attempt.steps.iter().filter(|step| step.may_have_acted());
        if let Some(step) = begun.find(|step| !is_put_back(attempt, step, &steps)) {
            let (code, target) = (step.goal.code(), &step.target);
            let why = format!("{code} may have been done on {target}, and no step reverts it");
            return Err(Rejection::WrongStage { why });
        }
        attempt.enter(Stage::Undo { why }, at_us, term);
        self.plan(steps)
    }

    pub(super) fn close(
        &mut self,
        epoch: Epoch,
        outcome: Outcome,
        at_us: Option<Micros>,
        term: Term,
    ) -> Applied {
        let attempt = self.open_attempt(epoch)?;
        let what = match (&attempt.stage, &outcome) {
            (Stage::Repoint { .. }, Outcome::Promoted { .. }) => "finished",
            (Stage::Undo { .. }, Outcome::Aborted { .. }) => "undone",
            (
                Stage::Freeze
                | Stage::Recover { .. }
                | Stage::Promote { .. }
                | Stage::Repoint { .. }
                | Stage::Undo { .. },
                Outcome::Promoted { .. } | Outcome::Aborted { .. } | Outcome::Superseded { .. },
            ) => return Err(wrong_stage(attempt, "this outcome is not possible in this stage")),
        };
        attempt.marks.push(Mark { what: what.into(), at_us, term });
        attempt.outcome = Some(outcome.clone());
        match &outcome {
            Outcome::Promoted { left_behind } => {
                if attempt.opening.leaves_read_only {
                    let reason = "the new primary was left read-only for its operators".into();
                    let actor = attempt.opening.actor.clone();
                    self.pause.get_or_insert(Pause { actor, reason });
                }
                self.establish(left_behind);
            }
            Outcome::Aborted { .. } | Outcome::Superseded { .. } => {
                // The failover that this attempt was to supersede was not completed. Formats without an archive also end the
                // interval of an earlier failover, after a superseded switchover.
                let mut superseded = self.primary_terms.iter().skip(1);
                let is_older = self.archive.is_none();
                self.last_failover
                    .take_if(|last| superseded.any(|it| is_older || it.epoch == last.epoch));
                self.establish(&BTreeSet::new());
            }
        }
        if let Some(closed) = self.attempt.take() {
            self.remember(closed);
        }
        Ok(Reply::Ok)
    }

    /// Keeps only the newest primary on record. The older ones are revoked permanently. A server that does not
    /// replicate from the new primary must rejoin.
    pub(super) fn establish(&mut self, left_behind: &BTreeSet<ServerName>) {
        let Some(new) = self.primary_terms.pop() else { return };
        self.owed_calls.clear();
        self.compare_with_new_primary(&new.primary);
        let replaced = self.primary_terms.drain(..).map(|primary_term| primary_term.primary);
        let replaced: BTreeSet<_> = replaced.filter(|name| *name != new.primary).collect();
        let followed = self.attempt.iter().flat_map(|attempt| &attempt.steps);
        let is_behind = |step: &&StepRecord| matches!(&step.goal, StepKind::Follow { source, .. } if *source == new.primary);
        let followed = followed.filter(is_behind).filter(|step| step.met().is_some());
        let followed: BTreeSet<_> = followed.map(|step| step.target.clone()).collect();
        let opening = self.attempt.as_ref().map(|attempt| &attempt.opening);
        let left_out = opening.filter(|it| it.cause.switchover().is_some_and(|it| it.leaves_old));
        let left_out = left_out.map(|opening| opening.actor.clone());
        for name in replaced.union(left_behind) {
            let steps = self.attempt.iter().flat_map(|attempt| &attempt.steps);
            let mut fences = steps
                .filter(|step| matches!(step.goal, StepKind::Fence { .. }) && step.target == *name);
            let vips_dropped = fences.any(|step| step.met().is_some());
            let Some(member) = self.members.get_mut(name) else { continue };
            if followed.contains(name) && !left_behind.contains(name) {
                continue;
            }
            member.left_out = left_out.clone().filter(|_| replaced.contains(name));
            member.drain_reason.clear();
            member.aside = None;
            if replaced.contains(name) || member.standing == Standing::Member {
                member.standing = Standing::Former { vips_dropped };
            }
        }
        self.primary_terms.push(new);
    }

    /// Numbers steps and adds them to the open attempt.
    fn plan(&mut self, steps: Vec<Planned>) -> Applied {
        let epoch = self.epoch;
        let Some(attempt) = &mut self.attempt else {
            return Err(Rejection::WrongStage {
                why: "no failover or switchover is running".into(),
            });
        };
        let reply = Reply::Opened { id: attempt.id.clone() };
        for Planned { target, goal } in steps.into_iter().take(Self::STEPS) {
            let id = StepId { epoch, seq: self.next_seq };
            self.next_seq += 1;
            attempt.steps.push(StepRecord { id, target, goal, runs: Vec::new() });
        }
        Ok(reply)
    }
}

impl Attempt {
    fn enter(&mut self, stage: Stage, at_us: Option<Micros>, term: Term) {
        self.marks.push(Mark { what: stage.code().into(), at_us, term });
        self.stage = stage;
    }
}

/// Whether an attempt with this cause may supersede the open one. There are four cases: the candidate was lost after
/// the point of no return; the primary of a switchover died before that point; an operator takes over a failover before
/// that point; a candidate that is not yet writable is replaced.
fn may_go_on_with(open: &Attempt, cause: &Cause) -> bool {
    match cause {
        Cause::CandidateLost { .. } => open.stage.point_of_no_return().is_some(),
        Cause::PrimaryDown => {
            open.stage.point_of_no_return().is_none() && open.opening.cause.switchover().is_some()
        }
        Cause::CandidateReplaced { server, .. } => open.replaceable_candidate() == Some(server),
        Cause::Manual => {
            open.stage.point_of_no_return().is_none() && open.opening.cause.switchover().is_none()
        }
        Cause::PrimaryRestarted
        | Cause::PrimaryStalled
        | Cause::AckersLost
        | Cause::Switchover { .. } => false,
    }
}

/// Whether the steps in `undo` reverse this step of the freeze stage.
fn is_put_back(attempt: &Attempt, step: &StepRecord, undo: &[Planned]) -> bool {
    let is_there = |is_it: &dyn Fn(&StepKind) -> bool| {
        undo.iter().any(|planned| planned.target == step.target && is_it(&planned.goal))
    };
    let is_back = |goal: &StepKind| matches!(goal, StepKind::Follow { source, .. } if *source == attempt.old_primary);
    let goal = &step.goal;
    let is_stopped = *goal == StepKind::StopReceiver;
    let is_closed = matches!(goal, StepKind::CloseForWrites { .. } | StepKind::MakeReadOnly);
    (!is_stopped || is_there(&|goal| *goal == StepKind::ResumeReceiver || is_back(goal)))
        && (!is_closed || is_there(&|goal| matches!(goal, StepKind::Reopen { .. })))
        && (!attempt.moves_ahead(goal) || is_there(&is_back))
        && (!goal.seals() || is_there(&StepKind::admits_witness))
}
