//! What the beginning and the end of a step change beside its record.

use super::{
    ClusterState, GroupState, Member, Reply, Standing,
    apply::{Applied, wrong_stage},
    formats,
};
use crate::model::{
    Attempt, Durability, GtidSet, HookCall, HookEvent, Micros, Obstacle, PrimaryTerm, Rejection,
    Saved, ServerName, StepEvidence, StepId, StepKind, StepOutcome, StepRecord, StepRun, Term,
    WitnessTask,
};

/// One of [`ClusterState::owed_calls`] is given up after so many runs.
const OWED_TRIES: usize = 3;

impl ClusterState {
    pub(super) fn begin_step(
        &mut self,
        step: StepId,
        index: u64,
        term: Term,
        format: u32,
    ) -> Applied {
        let epoch = self.epoch;
        let is_repair = self.repairs.values().any(|repair| repair.id == step);
        let wrong = |why: String| Rejection::WrongStep { step: step.to_string(), why };
        if step.epoch != epoch {
            return Err(Rejection::WrongEpoch { wanted: step.epoch, found: epoch });
        }
        if let Some(attempt) = &self.attempt
            && let Some(record) = attempt.step(step)
            && !attempt.allows(&record.goal)
        {
            return Err(wrong_stage(attempt, "this step belongs to another stage"));
        }
        let record = self.step_mut(step).ok_or_else(|| wrong("not planned".into()))?;
        if let Some(run) = record.runs.last().filter(|run| run.term > term) {
            return Err(Rejection::StaleTerm { found: term.0, newest: run.term.0 });
        }
        // An acker may be lost again before the candidate is opened, and that restarted: its settings are lost.
        let is_repeatable =
            matches!(record.goal, StepKind::Follow { .. } | StepKind::MakeReady { .. });
        if record.met().is_some() && !is_repeatable {
            return Err(wrong("the step has already succeeded".into()));
        }
        record.runs.push(StepRun {
            term,
            begun: index,
            outcome: None,
            took_us: Micros(0),
            ended_at_us: None,
        });
        if record.runs.len() > StepRecord::RUNS {
            record.runs.remove(0);
        }
        let (target, goal) = (record.target.clone(), record.goal.clone());
        // These tasks may discard the relay log of an acker.
        let may_discard = goal.is_relinking()
            || matches!(goal, StepKind::Follow { .. } | StepKind::Rebuild { .. });
        if is_repair
            && may_discard
            && self.primary_term().is_some_and(|it| it.ackers.contains(&target))
        {
            self.members.get_mut(&target).into_iter().for_each(|it| it.entrant = None);
        }
        if is_repair && matches!(goal, StepKind::Rebuild { .. }) {
            self.close_tail(&target, None);
        }
        if is_repair {
            self.admit_before_enabling(&target, &goal);
            if let StepKind::Witness { task } = &goal {
                self.begin_witness_task(&target, task, step);
            }
        }
        if let Some(member) = self.members.get_mut(&target).filter(|_| is_repair) {
            member.begin_renewal(&goal);
            // The doubt ends with the step, unless the recovery fails.
            member.has_crashed_unflushed |= goal.truncates_by_recovery();
            member.is_half_linked |= goal.is_relinking();
            member.way_back.is_recovering |=
                goal.truncates_by_recovery() && format >= GroupState::OUTLASTS_QUIET;
            member.has_skipped_unlogged |=
                matches!(goal, StepKind::Task { task: crate::model::Task::SkipUnlogged(_) });
            member.way_back.is_copying |=
                matches!(goal, StepKind::Rebuild { .. }) && formats::records_copy(format);
            member.is_half_rebuilt |= matches!(goal, StepKind::Rebuild { .. })
                && self.definition.policy.rebuild_hook.is_some()
                && formats::marks_interrupted_hook(format);
        }
        // A script that is called before it is opened may open it by itself.
        let is_told = |call: &HookCall| call.event == HookEvent::Promoting;
        let may_open = matches!(goal, StepKind::OpenForWrites { .. } | StepKind::Reopen { .. })
            || goal.hook().is_some_and(is_told);
        // A guard from before may be gone by now.
        if let Some(member) = self.members.get_mut(&target).filter(|_| may_open) {
            member.guard = None;
        }
        if matches!(goal, StepKind::OpenForWrites { .. }) || goal.hook().is_some_and(is_told) {
            let opened =
                self.primary_terms.last_mut().filter(|primary_term| primary_term.primary == target);
            opened.into_iter().for_each(|primary_term| primary_term.may_be_open = true);
        }
        Ok(Reply::Ok)
    }

    /// Notes the mysqld of a server that is no acker yet, or ends that note.
    pub(super) fn note_entrant(
        &mut self,
        epoch: crate::model::Epoch,
        server: &ServerName,
        started_at: Option<u64>,
    ) -> Applied {
        if epoch != self.epoch {
            return Err(Rejection::WrongEpoch { wanted: epoch, found: self.epoch });
        }
        let outside =
            self.primary_term().filter(|it| !it.ackers.contains(server)).map(|it| it.epoch);
        if started_at.is_some() && outside.is_none() {
            return Err(Rejection::NotNow { why: format!("{server} is an acker already") });
        }
        self.member_mut(server)?.entrant = outside.zip(started_at);
        Ok(Reply::Ok)
    }

    /// The primary term of that primary, if it is the newest one.
    fn primary_term_of(&mut self, primary: &ServerName) -> Option<&mut PrimaryTerm> {
        self.primary_terms.last_mut().filter(|primary_term| primary_term.primary == *primary)
    }

    /// Adding an acker: log, then enable; fewer acknowledgements: log, then set (docs/internals/quorum-requirements.md).
    /// The beginning of the step is the log entry; the step enables and sets. What is locked is
    /// logged beforehand as well, so that it can be undone whatever becomes of the step.
    fn admit_before_enabling(&mut self, target: &ServerName, goal: &StepKind) {
        match goal {
            StepKind::Follow { acker: true, .. } => {
                if let Some(primary_term) = self.primary_terms.last_mut() {
                    primary_term.ackers.insert(target.clone());
                }
            }
            StepKind::LetIn { server, .. } => {
                let is_acker = self.definition.ackers_of(target).contains(server)
                    || self.witnesses.get(server).is_some_and(|it| it.may_acknowledge);
                if let Some(primary_term) = self.primary_term_of(target).filter(|_| is_acker) {
                    primary_term.ackers.insert(server.clone());
                }
            }
            StepKind::Arm { acks, .. } | StepKind::OpenForWrites { acks, .. } => {
                if let Some(primary_term) = self.primary_term_of(target) {
                    primary_term.acks = primary_term.acks.min(*acks);
                }
            }
            StepKind::LockOut { server, .. } => {
                self.locks.entry(target.clone()).or_default().insert(server.clone());
            }
            _ => {}
        }
    }

    /// Removing an acker: disable, then log; more acknowledgements: set, then log. It was read back.
    fn settle_after(&mut self, target: &ServerName, goal: &StepKind, received: &GtidSet) {
        match goal {
            StepKind::Follow { acker: false, source, .. } => {
                self.dismiss(target, source, received);
            }
            StepKind::Arm { acks, .. } => {
                if let Some(primary_term) = self.primary_term_of(target) {
                    primary_term.acks = *acks;
                }
            }
            StepKind::LockOut { server, .. } => {
                // Never fewer than a commit waits for.
                let is_enough = |primary_term: &&mut PrimaryTerm| {
                    primary_term.ackers.len() > primary_term.acks as usize
                };
                if let Some(primary_term) = self.primary_term_of(target).filter(is_enough) {
                    primary_term.ackers.remove(server);
                }
            }
            StepKind::Task { task: crate::model::Task::CommitEmpty(gtids) } => {
                for member in self.members.values_mut() {
                    let own = member.uuid.iter().map(|it| gtids.of_origins(&[it]));
                    member.injected = GtidSet::union_of(own.chain([member.injected.clone()]));
                }
            }
            StepKind::LockWitness { witness, .. } => {
                self.dismiss_witness(witness, &GtidSet::empty())
            }
            StepKind::LetIn { server, .. } => {
                if let Some(locked) = self.locks.get_mut(target) {
                    locked.remove(server);
                }
                self.locks.retain(|_, locked| !locked.is_empty());
            }
            // The definition follows the link, never the other way round: an account that is defined and
            // not used could be locked in vain.
            StepKind::Relink { account: Some(account), .. } => {
                let former = self.definition.clone();
                let mut servers = self.definition.servers.iter_mut();
                let defined = servers.find(|server| server.name == *target);
                if let Some(server) = defined.filter(|it| it.replication_account != *account) {
                    server.replication_account.clone_from(account);
                    self.version += 1;
                    self.note_changes(&former);
                }
            }
            _ => {}
        }
    }

    pub(super) fn end_step(
        &mut self,
        step: StepId,
        begun_in: Term,
        outcome: StepOutcome,
        took_us: Micros,
        at_us: Option<Micros>,
        format: u32,
    ) -> Applied {
        let wrong = |why: &str| Rejection::WrongStep { step: step.to_string(), why: why.into() };
        let is_repair = self.repairs.values().any(|repair| repair.id == step);
        let record = self.step_mut(step).ok_or_else(|| wrong("not planned"))?;
        let run = record.runs.last_mut().ok_or_else(|| wrong("not begun"))?;
        if run.term != begun_in {
            return Err(Rejection::StaleTerm { found: begun_in.0, newest: run.term.0 });
        }
        if run.outcome.is_some() {
            return Err(wrong("ended already"));
        }
        let is_met = outcome.evidence().is_some();
        let received = match outcome.evidence() {
            Some(StepEvidence::Server { received, .. }) => received.clone(),
            Some(
                StepEvidence::Host { .. }
                | StepEvidence::Log { .. }
                | StepEvidence::Examined { .. }
                | StepEvidence::Hook { .. }
                | StepEvidence::Sealed { .. }
                | StepEvidence::Rewind { .. }
                | StepEvidence::Ended { .. }
                | StepEvidence::Succession { .. },
            )
            | None => GtidSet::empty(),
        };
        let evidence = outcome.evidence().cloned();
        run.outcome = Some(outcome);
        run.took_us = took_us;
        run.ended_at_us = at_us;
        let is_torn = run.obstacle() == Some(Obstacle::Torn);
        let is_cloned = run.obstacle() == Some(Obstacle::Restart);
        let runs = record.runs.len();
        let (target, goal) = (record.target.clone(), record.goal.clone());
        let is_rebuilt = is_cloned || is_met && matches!(goal, StepKind::Rebuild { .. });
        if let Some(member) = self.members.get_mut(&target) {
            member.is_torn |= is_torn;
            member.trust_rows(|it| is_cloned && it.needs_copy());
            member.relaxed.take_if(|_| is_rebuilt);
            member.way_back.awaits_copy &=
                !(is_rebuilt || is_met && matches!(goal, StepKind::Follow { .. }));
        }
        if let (StepKind::ExamineCrash { relaxed }, Some(StepEvidence::Ended { ending })) =
            (&goal, &evidence)
        {
            self.note_ending(&target, *relaxed, *ending);
        }
        if is_rebuilt && formats::records_copy(format) {
            self.note_replacement(&target);
        }
        if let (StepKind::Follow { .. }, Some(StepEvidence::Server { executed, .. })) =
            (&goal, &evidence)
        {
            self.close_tail(&target, Some(executed));
        }
        if let Some(evidence) = &evidence {
            self.note_way_back(&target, &goal, evidence);
        }
        if is_met && matches!(goal, StepKind::OpenForWrites { .. }) {
            let open =
                self.primary_terms.last_mut().filter(|primary_term| primary_term.primary == target);
            open.into_iter().for_each(|primary_term| primary_term.is_open = true);
        }
        if let Some(evidence) = evidence.as_ref().filter(|_| goal == StepKind::Detach) {
            self.remember_mapping(&target, evidence);
        }
        if is_met
            && formats::records_witness_source(format)
            && step.epoch == self.epoch
            && matches!(goal, StepKind::Witness { task: WitnessTask::Acknowledge { .. } })
        {
            self.note_witness_source(&target);
        }
        if is_met && matches!(goal, StepKind::TakeDuties { .. }) {
            self.took_duties(&target);
        }
        if let StepKind::Durability { level } = goal
            && let Some(member) = self.members.get_mut(&target).filter(|_| is_met)
        {
            member.is_unflushed = level == Durability::Relaxed;
        }
        if is_repair && (is_met || runs >= OWED_TRIES) {
            self.owed_calls.retain(|it| Some(it) != goal.hook());
        }
        if is_repair && is_met {
            self.repairs.remove(&target);
            self.settle_after(&target, &goal, &received);
            self.note_routines_step(&target, &goal, evidence.as_ref());
            if let (StepKind::Witness { task }, Some(evidence)) = (&goal, &evidence) {
                self.end_witness_task(&target, task, evidence);
            }
            if let Some(member) = self.members.get_mut(&target) {
                if formats::records_renewal(format) {
                    member.follow_renewal(&goal);
                }
                if format >= GroupState::OUTLASTS_QUIET {
                    member.note_numbered();
                }
                member.repair_done(&goal, evidence.as_ref());
            }
            if matches!(goal, StepKind::Examine { .. }) {
                self.note_examined(&target);
            }
        }
        Ok(Reply::Ok)
    }

    /// Removing an acker: disable, then log. It was read back as disabled; what it may have
    /// acknowledged has to be held by the others from now on.
    fn dismiss(&mut self, server: &ServerName, source: &ServerName, received: &GtidSet) {
        let uuid = self.members.get(source).and_then(|member| member.uuid.clone());
        let primary_term =
            self.primary_terms.last_mut().filter(|primary_term| primary_term.primary == *source);
        if let (Some(primary_term), Some(uuid)) = (primary_term, uuid) {
            // Not logged as an acker, it may have been one all the same: a definition adopted, or
            // a setting made by hand.
            primary_term.ackers.remove(server);
            primary_term.base = primary_term.base.union(&received.of_origins(&[&uuid]));
        }
    }

    fn step_mut(&mut self, id: StepId) -> Option<&mut StepRecord> {
        let planned = self.attempt.iter_mut().flat_map(|attempt| &mut attempt.steps);
        let has_it = |attempt: &Attempt| attempt.steps.iter().any(|step| step.id == id);
        let closed = self.history.iter_mut().filter(|attempt| has_it(attempt));
        let closed = closed.flat_map(|attempt| &mut attempt.steps);
        let late = closed.filter(|step| step.goal.outlives_attempt());
        planned.chain(self.repairs.values_mut()).chain(late).find(|step| step.id == id)
    }
}

impl Member {
    /// What a completed repair task changes about a server.
    fn repair_done(&mut self, goal: &StepKind, evidence: Option<&StepEvidence>) {
        self.is_half_linked &= !goal.is_relinking();
        match goal {
            StepKind::Follow { .. } => {
                (self.standing, self.cut) = (Standing::Member, None);
                self.left_out = self.left_out.take().filter(|_| self.rejoin.is_none());
                self.rejoined = self.rejoin.take().or(self.rejoined.take());
            }
            StepKind::Rebuild { .. } => {
                self.standing = Standing::Former { vips_dropped: true };
                self.trust_rows(|_| true);
                self.tolerated = GtidSet::empty();
            }
            StepKind::MakeReadOnly => {
                if let Some(StepEvidence::Server { waited_for, .. }) = evidence {
                    let waited_for = waited_for.unwrap_or(0);
                    self.cut = Some(self.cut.map_or(waited_for, |least| least.min(waited_for)));
                }
            }
            StepKind::Examine { extra, .. } | StepKind::SaveExtra { extra, .. } => {
                self.looked_into(extra, evidence);
            }
            StepKind::StartServer => {
                self.rejoin.iter_mut().for_each(|rejoin| rejoin.is_started = true);
            }
            StepKind::DropVips { .. } => {
                if let Standing::Former { vips_dropped } = &mut self.standing {
                    *vips_dropped = true;
                }
            }
            _ => {}
        }
    }

    /// The verdict on what it has extra, or where that was copied to; unless it has changed since.
    fn looked_into(&mut self, extra: &GtidSet, evidence: Option<&StepEvidence>) {
        let Standing::Quarantined { errant, findings, saved } = &mut self.standing else { return };
        match evidence.filter(|_| errant == extra) {
            Some(StepEvidence::Examined { findings: found }) => *findings = Some(found.clone()),
            Some(StepEvidence::Host { text }) => *saved = Saved::of(text),
            Some(
                StepEvidence::Server { .. }
                | StepEvidence::Log { .. }
                | StepEvidence::Hook { .. }
                | StepEvidence::Sealed { .. }
                | StepEvidence::Rewind { .. }
                | StepEvidence::Ended { .. }
                | StepEvidence::Succession { .. },
            )
            | None => {}
        }
    }
}
