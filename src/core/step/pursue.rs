//! Brings a MySQL server to the goal of a step. Each round probes the server, asks [`goal::next`], and acts or
//! waits. The rounds end when the goal is met, cannot be met, or nothing has moved until the deadline.

use std::ops::ControlFlow::{self, Break, Continue};

use super::{
    copy::{self, Failure},
    goal::{self, Next},
    join::{both, either},
    journal::{begin, broken, broken_act, failed_at, is_void, stalled, wrong_identity},
    look::{LOOK, Looks, Others, YOUNG, looks, others},
    pause::{self, Backlog},
    rescue, witness,
};
use crate::{
    decide::StepOrder,
    model::{
        Applied, Applier, Closing, Copier, LogPoint, Micros, Mono, Obstacle, OldData, ReplicaFacts,
        Rescue, ServerFacts, StepEvidence, StepKind, StepOutcome,
    },
    ports::{
        Adjustment, Clock, Done, Hooks, Mysql, Place, PortError, Ports, Remote, Session, SqlAction,
        Trouble,
    },
};

/// Pause between two probes of a replica that waits for the old primary to block writes. That event ends the pause
/// early.
const IDLE: Micros = Micros(100_000);

/// A run that needs more actions than this has met a bug in the goal's rule.
const ACTS: usize = 20;

/// Longest time for listing a server's tables.
const INVENTORY: Micros = Micros(120_000_000);

/// Pause between two questions whether an applier is at work on one long transaction.
const AT_WORK: Micros = Micros(1_000_000);

/// One transaction is waited for during so many of a step's deadlines: an hour by default.
const LONGEST_TRANSACTION: u64 = 360;

/// `Break`: the step has ended.
type Round = ControlFlow<StepOutcome>;

/// One run of a step over a session that holds the server's lock.
struct Pursuit<'a, P: Ports> {
    ports: &'a P,
    order: &'a StepOrder,
    session: <P::Mysql as Mysql>::Session,
    began: Mono,
    /// Extended whenever the server receives or executes transactions.
    deadline: Mono,
    /// The part of this run's history that the goal's rule reads.
    run: goal::Run,
    /// When the last statement ended, or the run began.
    waits_since: Mono,
    /// How many transactions the server had at the last probe, and when that number last grew.
    amount: Option<u64>,
    moved_at: Mono,
    /// The transactions that an `apply` step had left at the last probe.
    backlog: Backlog,
    /// How far the receiver had read its source's binary log at the last probe.
    read_to: Option<LogPoint>,
    /// When this run last asked whether an applier is at work.
    asked_at: Mono,
    /// The server's state as a statement reported it. For a short time it replaces a probe.
    reported: Option<(Mono, ServerFacts)>,
    /// When this run learnt the last transactions of the old primary.
    closed_since: Option<Mono>,
    /// The logs that this run has copied to the server's host.
    carried: Option<rescue::Carried<P>>,
    /// The witness's count of sent bytes, when this run last asked for it.
    sent: Option<u64>,
    /// The probe before this run stopped the applier, until the next probe.
    before_stop: Option<Box<ServerFacts>>,
    /// When a switchover first probed its candidate in this run, and how many transactions that server had executed.
    candidate_at: Option<(Mono, u64)>,
    /// The number of actions before the last probe, if the applier ran at that probe.
    applied_at: Option<usize>,
    /// The host has a folder with a copy of this run that is not in place.
    has_folder: bool,
    /// This run has stopped replication for a copy, and no file has moved since.
    has_stopped_for_copy: bool,
    notes: Notes,
}

/// Evidence that the last probe of a run no longer shows.
#[derive(Default)]
struct Notes {
    /// The acknowledgements that commits waited for at the first probe.
    waited_for: Option<u32>,
    /// When the run began to block writes, and the sessions that it has disconnected.
    closing: Option<(Mono, Vec<String>)>,
    /// The position in the source's binary log at which the server forgot that source.
    left: Option<Applied>,
}

/// The result of one round's probes.
struct Probe {
    /// When the round began.
    now: Mono,
    /// When the probe began. The first probe of a run is older than its round.
    began: Mono,
    facts: ServerFacts,
    others: Others,
}

/// `first` is a probe that was taken while the step's beginning was committed.
pub(super) async fn pursue<P: Ports>(
    ports: &P,
    order: &StepOrder,
    session: <P::Mysql as Mysql>::Session,
    (began, mut first): (Mono, Option<(Mono, Looks)>),
) -> StepOutcome {
    let now = ports.clock().now();
    let mut pursuit = Pursuit {
        ports,
        order,
        session,
        began,
        deadline: now.plus(order.deadline),
        run: goal::Run { is_held: order.step_options.is_held, ..goal::Run::default() },
        waits_since: now,
        amount: None,
        moved_at: began,
        backlog: Backlog::default(),
        read_to: None,
        asked_at: now,
        reported: None,
        closed_since: None,
        carried: None,
        sent: None,
        before_stop: None,
        candidate_at: None,
        applied_at: order.step_options.was_found_held.then_some(0),
        has_folder: false,
        has_stopped_for_copy: false,
        notes: Notes::default(),
    };
    loop {
        if let Break(outcome) = pursuit.round(first.take()).await {
            pursuit.drop_copy().await;
            pursuit.resume_replication().await;
            return outcome;
        }
    }
}

impl<P: Ports> Pursuit<'_, P> {
    async fn round(&mut self, first: Option<(Mono, Looks)>) -> Round {
        let acknowledging = witness::acknowledging(self.ports, self.order);
        let (probe, acknowledging) = both(self.probe(first), acknowledging).await;
        let probe = probe?;
        self.run.witnesses = acknowledging.len();
        self.check_whole(&probe.facts)?;
        self.note_progress(&probe.facts);
        self.note_hold(&probe.facts);
        self.share_last_writes(&probe.facts);
        self.measure_candidate(&probe);
        self.run.waited = self.now().since(self.waits_since);
        self.run.brought =
            self.carried.as_ref().and_then(rescue::Carried::gtids).or(self.run.brought.take());
        let most = ACTS + self.carried.as_ref().map_or(0, rescue::Carried::acts);
        match goal::next(self.order, &probe.facts, &probe.others, &self.run) {
            Next::Met => Break(self.finish(probe.facts).await),
            Next::Held => {
                let why = goal::hold::HELD.to_owned() + &self.hint();
                Break(failed_at(self.order, Obstacle::Applier, why).at_hold())
            }
            Next::Impossible(why) => {
                Break(failed_at(self.order, Obstacle::Applier, why + &self.hint()))
            }
            Next::Act(_) | Next::Copy | Next::Swap
                if is_void(self.ports, self.order, self.began) =>
            {
                Break(stalled())
            }
            // The probe is from before a stall of this manager, so the next round takes a new one.
            Next::Act(_) | Next::Copy | Next::Swap if self.ports.has_stalled_since(probe.began) => {
                Continue(())
            }
            Next::Copy if goal::rebuild::is_replicating(&probe.facts) => {
                self.stop_for_copy(&probe).await
            }
            Next::Copy => self.copy().await,
            Next::Swap => self.swap().await,
            Next::Act(action) if self.run.acts < most => self.act(action, &probe).await,
            Next::Carry(missing) if self.run.acts < most => self.carry(*missing, &probe).await,
            Next::Carry(_) => Break(StepOutcome::failed(format!(
                "the server still lacks transactions after {most} tries"
            ))),
            Next::Act(action) => {
                let why = format!(
                    "the server is not in the wanted state after {most} changes; the next would be to {action}"
                );
                Break(StepOutcome::failed(why))
            }
            wait @ (Next::Wait | Next::Settle) => self.wait(&wait, &probe).await,
        }
    }

    async fn probe(&mut self, first: Option<(Mono, Looks)>) -> ControlFlow<StepOutcome, Probe> {
        let (ports, order, deadline) = (self.ports, self.order, self.deadline);
        let now = self.now();
        let first = first.filter(|(at, _)| now.since(*at) < YOUNG);
        let reported = self.reported.as_ref().filter(|(at, _)| now.since(*at) < YOUNG);
        let (began, found) = match (first, reported) {
            (Some(first), _) => first,
            (None, Some((_, facts))) => {
                (now, Ok((facts.clone(), others(ports, order, deadline).await)))
            }
            (None, None) => {
                // A probe at the deadline still gets its time, so that the failure names the unmet goal.
                let limits = (deadline.max(now.plus(LOOK)), deadline);
                (now, looks(ports, order, &mut self.session, limits).await)
            }
        };
        let (facts, others) = match found {
            Ok(found) => found,
            Err(error) => return Break(broken(self.run.acts, &error)),
        };
        match wrong_identity(order, &facts) {
            Some(why) => Break(StepOutcome::failed(why)),
            None => Continue(Probe { now, began, facts, others }),
        }
    }

    /// Ends the run if the stop of the applier has committed half of a transaction.
    fn check_whole(&mut self, facts: &ServerFacts) -> Round {
        let torn =
            self.before_stop.take().map(|before| goal::torn(&before, facts)).unwrap_or_default();
        if torn.is_empty() {
            return Continue(());
        }
        let why = format!(
            "it had received only a part of {torn}, and has kept that part: a table such as MyISAM cannot \
             roll back"
        );
        Break(StepOutcome::failed_at(Obstacle::Torn, why))
    }

    /// A server whose host refuses the copy goes on replicating.
    async fn stop_for_copy(&mut self, probe: &Probe) -> Round {
        if self.run.acts >= ACTS {
            return Break(StepOutcome::failed("its replication is started again and again".into()));
        }
        match copy::prepare(self.ports, self.order).await {
            Ok(folder) => self.has_folder = folder.is_some(),
            Err(failure) => return Break(StepOutcome::failed(failure.sentence(self.order))),
        }
        self.deadline = self.now().plus(self.order.deadline);
        // A hook changes the server's own files.
        let is_whole = probe.facts.replica_is_running()
            && !matches!(self.order.step_options.copier, Copier::Hook(_));
        self.has_stopped_for_copy = is_whole;
        self.act(SqlAction::StopReplica, probe).await
    }

    /// A failed copy leaves the server as it was. The next run stops its replication again.
    async fn resume_replication(&mut self) {
        if self.has_stopped_for_copy {
            let deadline = self.now().plus(self.order.deadline);
            drop(self.session.act(&SqlAction::StartReplica, deadline).await);
        }
    }

    /// The server may have ended the idle session during the copy, so the lock is taken again.
    async fn copy(&mut self) -> Round {
        let (ports, order) = (self.ports, self.order);
        let StepKind::Rebuild { donor, .. } = &order.record.goal else { return Continue(()) };
        let Some(donor) = order.others.get(donor) else { return Continue(()) };
        self.check_tables().await?;
        match self.fetch(donor).await {
            Ok(()) => self.run.has_copied = true,
            Err(Failure::CannotKeep(_))
                if order.step_options.old_data == OldData::KeptIfPossible =>
            {
                self.drop_copy().await;
                self.run.overwrites = true;
            }
            Err(failure) => return Break(StepOutcome::failed(failure.sentence(order))),
        }
        match ports.mysql().lock(&order.place, order.token, self.now().plus(order.deadline)).await {
            Ok(session) => self.session = session,
            Err(error) => return Break(StepOutcome::failed(error.to_string())),
        }
        self.deadline = self.now().plus(order.deadline);
        self.run.acts += 1;
        Continue(())
    }

    async fn fetch(&mut self, donor: &Place) -> Result<(), Failure> {
        let (ports, order) = (self.ports, self.order);
        let folder =
            match self.run.overwrites || order.step_options.old_data == OldData::Overwritten {
                true => None,
                false => copy::prepare(ports, order).await?,
            };
        self.has_folder = folder.is_some();
        let (ends, limit) = ((donor, &order.place), self.now().plus(copy::LONGEST));
        match (&order.step_options.copier, folder) {
            (Copier::Hook(name), folder) => {
                if folder.is_some() {
                    copy::keep(ports, order).await?;
                    self.has_folder = false;
                }
                return Ok(ports.hooks().rebuild(name, ends, order.token, limit).await?);
            }
            (Copier::Backup, Some(folder)) => ports.remote().back_up(ends, &folder, limit).await?,
            (Copier::Clone, Some(folder)) => {
                let clone = goal::rebuild::clone(order, donor, Some(folder));
                self.clone_with_progress(&clone, limit).await.map_err(Failure::of_clone)?;
            }
            (_, None) => return Err(Failure::CannotKeep("the host has no folder for it".into())),
        }
        copy::seal(ports, order).await
    }

    async fn drop_copy(&mut self) {
        if std::mem::take(&mut self.has_folder) {
            copy::discard(self.ports, self.order).await;
        }
    }

    /// Hours may have passed since the step began, so the managers agree again that it is still wanted.
    async fn swap(&mut self) -> Round {
        let (ports, order) = (self.ports, self.order);
        self.check_tables().await?;
        if let Err(error) = begin(ports, order).await {
            return Break(StepOutcome::failed(error.to_string()));
        }
        self.has_stopped_for_copy = false;
        if let Err(error) = copy::swap(ports, order).await {
            return Break(StepOutcome::failed(error.to_string()));
        }
        self.has_folder = false;
        Break(StepOutcome::failed_at(
            order.step_options.needs_copy.then_some(Obstacle::Restart),
            "the copy is in place, and mysqld restarts on it".to_owned(),
        ))
    }

    /// Ends a rebuild whose copy would lack the rows of a table.
    async fn check_tables(&mut self) -> Round {
        let order = self.order;
        let StepKind::Rebuild { donor, .. } = &order.record.goal else { return Continue(()) };
        let Some(place) = order.others.get(donor) else {
            return Continue(());
        };
        let tables = self.ports.mysql().inventory(place, self.now().plus(INVENTORY)).await;
        self.deadline = self.now().plus(order.deadline);
        let why = match tables {
            Ok(tables) => goal::rebuild::rows_at_stake(order, (donor, &tables)),
            Err(error) => Some(error.to_string()),
        };
        why.map_or(Continue(()), |why| Break(StepOutcome::failed(why)))
    }

    /// A server that receives or executes transactions gets a new deadline.
    fn note_progress(&mut self, facts: &ServerFacts) {
        let (ports, order) = (self.ports, self.order);
        let amount = facts.executed.count() + facts.received().count();
        let read_to = facts.replica.as_ref().map(|link| link.read_to.clone());
        let has_read = std::mem::replace(&mut self.read_to, read_to.clone())
            .zip(read_to)
            .is_some_and(|(before, now)| now.is_beyond(&before));
        let Some(before) = self.amount.replace(amount) else {
            self.notes.waited_for = acks_waited_for(order, facts);
            self.run.is_applier_held = goal::is_applier_held(order, facts);
            self.run.is_receiver_held = goal::is_receiver_held(order, facts);
            self.run.was_connecting = facts
                .replica
                .as_ref()
                .is_some_and(|it| it.receiver == crate::model::Receiver::Connecting);
            return;
        };
        // One large transaction may take long to arrive from a donor.
        if amount > before || has_read && matches!(order.record.goal, StepKind::CatchUp { .. }) {
            self.run.has_progressed = true;
            self.moved_at = self.now();
            self.deadline = self.moved_at.plus(order.deadline);
            ports.progressed(&order.place.cluster);
            if let StepKind::Rescue { rescue } = &order.record.goal {
                ports.moved(&order.place.cluster, order.record.id, rescue.done(&facts.executed));
            }
        }
    }

    fn note_hold(&mut self, facts: &ServerFacts) {
        let was_applying = self.applied_at == Some(self.run.acts);
        self.run.is_held |= goal::hold::is_shown(self.order, facts, was_applying);
        let applies = facts.replica.as_ref().is_some_and(|link| link.applier == Applier::On);
        self.applied_at = applies.then_some(self.run.acts);
    }

    fn measure_candidate(&mut self, probe: &Probe) {
        let StepKind::CloseForWrites { candidate, .. } = &self.order.record.goal else { return };
        let Some(count) = probe.others.get(candidate).map(|it| it.executed.about()) else {
            return;
        };
        let (since, before) = *self.candidate_at.get_or_insert((probe.now, count));
        let span = Some(probe.now.since(since)).filter(|span| *span >= YOUNG);
        self.run.candidate_rate =
            span.map(|span| count.saturating_sub(before).saturating_mul(1_000_000) / span.0);
    }

    /// In a switchover, the step on the old primary tells the steps on the replicas its last transactions.
    fn share_last_writes(&mut self, facts: &ServerFacts) {
        let (ports, order) = (self.ports, self.order);
        let cluster = &order.place.cluster;
        let closes = matches!(order.record.goal, StepKind::CloseForWrites { .. });
        if closes && goal::has_ended_writes(facts, self.run.acts) {
            ports.closed(cluster, order.record.id, &facts.executed);
        }
        let now = self.now();
        let last = order.last_writes.and_then(|last| ports.closed_with(cluster, last.closing));
        self.run.closed_with =
            last.map(|all| (all, now.since(*self.closed_since.get_or_insert(now))));
    }

    /// Executes a statement, and any statement that may follow it without a probe.
    async fn act(&mut self, action: SqlAction, probe: &Probe) -> Round {
        if goal::rebuild::leads_to_clone(&action) {
            self.check_tables().await?;
        }
        if action == SqlAction::StopApplier && self.order.record.goal != StepKind::Detach {
            self.before_stop = Some(Box::new(probe.facts.clone()));
        }
        let is_long = matches!(action, SqlAction::Clone { .. });
        let limit = if is_long { self.now().plus(copy::LONGEST) } else { self.deadline };
        if matches!(action, SqlAction::CloseForWrites { .. } | SqlAction::CutClients) {
            let now = self.now();
            self.notes.closing.get_or_insert((now, Vec::new()));
        }
        if action == SqlAction::ForgetSource && probe.facts.goes_by_place() {
            self.notes.left = probe.facts.replica.clone().and_then(applied);
        }
        let mut next = Some(action);
        if let Some(SqlAction::EnableEvents { duties }) = &mut next {
            self.refresh_events(duties).await;
        }
        while let Some(action) = next {
            self.execute(&action, limit, &probe.facts).await?;
            let is_fresh = self.now().since(probe.began) < YOUNG;
            next = goal::then(self.order, &probe.facts, &action).filter(|_| is_fresh);
            self.run.last = Some(action);
        }
        self.waits_since = self.now();
        Continue(())
    }

    /// The record of the enabled events is some seconds old. The old primary of a switchover can be asked.
    async fn refresh_events(&mut self, duties: &mut crate::model::Duties) {
        let (ports, order) = (self.ports, self.order);
        let old =
            order.revoked.iter().find_map(|it| order.others.get(it)).filter(|_| order.is_handover);
        if let Some(old) = old
            && let Some(events) = ports.mysql().enabled_events(old, self.now().plus(LOOK)).await
        {
            duties.events = events;
        }
    }

    async fn execute(&mut self, action: &SqlAction, limit: Mono, facts: &ServerFacts) -> Round {
        let (ports, order) = (self.ports, self.order);
        let rolls_back =
            *action == SqlAction::StopApplier && facts.conditions.has_partial_transaction;
        let done = match rolls_back {
            true => self.stop_long_applier().await,
            false if matches!(action, SqlAction::Clone { .. }) => {
                self.clone_with_progress(action, limit).await
            }
            false => self.session.act(action, limit).await,
        };
        let done = match done {
            Ok(done) => done,
            Err(error) => return Break(broken_act(action, &error)),
        };
        if order.step_options.needs_copy && matches!(action, SqlAction::Clone { .. }) {
            let why = "the clone is complete, and mysqld restarts".into();
            return Break(StepOutcome::failed_at(Obstacle::Restart, why));
        }
        if let Some((_, cut)) = &mut self.notes.closing {
            cut.extend(done.cut);
        }
        // Other steps wait for these transactions, and clients wait for those steps.
        if let Some(executed) = done.closed_with {
            ports.closed(&order.place.cluster, order.record.id, &executed);
            let closed =
                ServerFacts { read_only: true, super_read_only: true, executed, ..facts.clone() };
            self.reported = Some((self.now(), closed));
        }
        self.run.acts += 1;
        self.run.has_started |= matches!(
            action,
            SqlAction::StartReplica
                | SqlAction::StartReceiver
                | SqlAction::Adjust { change: Adjustment::StartAtFiltered }
        );
        self.run.has_set_position |= *action == Adjustment::ResumeAtBinlog.into();
        self.run.has_stopped_applier |= *action == SqlAction::StopApplier;
        self.run.has_renewed_password |= matches!(
            action,
            SqlAction::Adjust { change: Adjustment::RenewPassword { .. } }
                | SqlAction::ChangeLink { .. }
        );
        if goal::is_of_promotion(order) {
            ports.progressed(&order.place.cluster);
        }
        Continue(())
    }

    /// Stops an applier that has begun a transaction which it cannot finish. The applier executes the received part and
    /// rolls it back, which takes as long as the part is large. That work counts as progress.
    async fn stop_long_applier(&mut self) -> Result<Done, PortError> {
        let (ports, order, began) = (self.ports, self.order, self.now());
        let limit = began.plus(Micros(order.deadline.0 * LONGEST_TRANSACTION));
        let why = format!("the applier of {} neither works nor stops", order.place.server.name);
        let mut done = Err(PortError::unknown(Trouble::Silent, why));
        let mut deadline = self.deadline;
        let stop = async { done = self.session.act(&SqlAction::StopApplier, limit).await };
        let watch = async {
            while ports.clock().now() < deadline {
                ports.clock().sleep(Micros(AT_WORK.0 / 2)).await;
                let now = ports.clock().now();
                if ports.mysql().is_applying(&order.place, now.plus(LOOK)).await {
                    deadline = now.plus(order.deadline);
                    ports.progressed(&order.place.cluster);
                }
            }
        };
        either(stop, watch).await;
        self.deadline = deadline;
        done
    }

    async fn clone_with_progress(
        &mut self,
        action: &SqlAction,
        limit: Mono,
    ) -> Result<Done, PortError> {
        let (ports, order) = (self.ports, self.order);
        let mut done = Err(PortError::unknown(Trouble::Silent, "the clone has not ended"));
        let watch = async {
            loop {
                ports.clock().sleep(AT_WORK).await;
                if let Some((done, total @ 1..)) =
                    ports.cloned(&order.place, ports.clock().now().plus(LOOK)).await
                {
                    let amount = crate::model::Amount {
                        unit: crate::model::Unit::BytesBrought,
                        done,
                        of: Some(total),
                    };
                    ports.moved(&order.place.cluster, order.record.id, amount);
                }
            }
        };
        either(async { done = self.session.act(action, limit).await }, watch).await;
        done
    }

    /// Copies missing transactions from another host, and starts applying them.
    async fn carry(&mut self, missing: Rescue, probe: &Probe) -> Round {
        if let Some(holder) = &self.order.step_options.holder {
            let fetch = witness::fetch(self.ports, self.order, holder)
                .await
                .map_or_else(Break, Continue)?;
            (self.run.brought, self.deadline) =
                (Some(missing.gtids), self.now().plus(self.order.deadline));
            return self.act(fetch, probe).await;
        }
        let giver = probe.others.get(&missing.from);
        let (session, before) = (&mut self.session, self.carried.take());
        match rescue::carry(self.ports, self.order, session, &probe.facts, (missing, giver), before)
            .await
        {
            Ok(carried) => self.carried = carried,
            Err(outcome) => return Break(outcome),
        }
        self.run.acts += 1;
        self.run.last = Some(SqlAction::ApplyRescued { relay_log: probe.facts.relay_log.clone() });
        self.waits_since = self.now();
        self.deadline = self.waits_since.plus(self.order.deadline);
        Continue(())
    }

    async fn wait(&mut self, wait: &Next, probe: &Probe) -> Round {
        let (ports, order) = (self.ports, self.order);
        let still_for = probe.now.since(self.moved_at.max(self.waits_since));
        if rescue::is_busy(order, &probe.facts, &self.run, still_for)
            || *wait == Next::Wait && self.is_applier_at_work(probe, still_for).await
        {
            self.deadline = probe.now.plus(order.deadline);
            ports.progressed(&order.place.cluster);
        }
        let settled = self.waits_since.plus(order.deadline);
        let limit = if *wait == Next::Settle { self.deadline.min(settled) } else { self.deadline };
        if self.now() >= limit {
            let why = format!("the step made no progress for {}{}", order.deadline, self.hint());
            return Break(StepOutcome::failed(why));
        }
        if let Some(last) = order.last_writes.filter(|_| self.run.closed_with.is_none()) {
            either(
                ports.until_closed(&order.place.cluster, last.closing),
                ports.clock().sleep(IDLE),
            )
            .await;
            self.waits_since = self.now();
            return Continue(());
        }
        let time_left = match &order.record.goal {
            StepKind::Apply { target } => {
                let left = target.beyond(&probe.facts.executed).about();
                self.backlog.time_left(probe.began, left)
            }
            _ => None,
        };
        ports.clock().sleep(pause::usual(self.run.waited, time_left, order.deadline)).await;
        Continue(())
    }

    /// Whether the server, or its donor, executes a long transaction. No position or GTID set moves meanwhile.
    async fn is_applier_at_work(&mut self, probe: &Probe, still_for: Micros) -> bool {
        let (ports, order) = (self.ports, self.order);
        let pause = AT_WORK.min(Micros(order.deadline.0 / 2));
        let is_due = still_for >= pause && probe.now.since(self.asked_at) >= pause;
        if order.is_repair || !is_due || still_for.0 >= order.deadline.0 * LONGEST_TRANSACTION {
            return false;
        }
        self.asked_at = probe.now;
        let sent = witness::sent(ports, order).await;
        if sent.is_some() && std::mem::replace(&mut self.sent, sent) != sent {
            return true;
        }
        let donor = match &order.record.goal {
            StepKind::CatchUp { donor, .. } => order.others.get(donor).zip(probe.others.get(donor)),
            _ => None,
        };
        for (place, facts) in [Some((&order.place, &probe.facts)), donor].into_iter().flatten() {
            if has_work(facts) && ports.mysql().is_applying(place, probe.now.plus(LOOK)).await {
                return true;
            }
        }
        false
    }

    async fn finish(&mut self, mut facts: ServerFacts) -> StepOutcome {
        // A new primary that keeps its source must still tell where its own binary log stands.
        if let Some(own) = facts.own_log().filter(|_| self.order.record.goal == StepKind::Detach) {
            facts.executed = own;
        }
        if let Some(carried) = &self.carried {
            carried.discard(self.ports).await;
        }
        if matches!(self.order.record.goal, StepKind::Rebuild { .. }) {
            copy::conclude(self.ports, self.order).await;
        }
        let Notes { waited_for, closing, left } = std::mem::take(&mut self.notes);
        let evidence = StepEvidence::Server {
            received: facts.received(),
            executed: facts.executed,
            read_only: facts.read_only,
            uptime_seconds: Some(facts.uptime_seconds),
            waited_for,
            closing: closing.map(|(since, cut)| Closing { cut, took_us: self.now().since(since) }),
            applied: facts.replica.and_then(applied).or(left),
        };
        match self.run.acts {
            0 => StepOutcome::FoundDone { evidence },
            1.. => StepOutcome::Done { evidence },
        }
    }

    fn hint(&self) -> String {
        self.carried.as_ref().map_or_else(String::new, rescue::Carried::hint)
    }

    fn now(&self) -> Mono {
        self.ports.clock().now()
    }
}

/// An applier runs, and has not executed all that it was given.
fn has_work(facts: &ServerFacts) -> bool {
    let is_behind =
        |link: &ReplicaFacts| link.applier == Applier::On && !link.is_applied(&facts.executed);
    facts.rescue == Some(Applier::On) || facts.replica.as_ref().is_some_and(is_behind)
}

/// Acknowledgements that a server's commits wait for, if it takes writes at all. A former primary that has committed more than its
/// ackers received has not waited all the time.
fn acks_waited_for(order: &StepOrder, facts: &ServerFacts) -> Option<u32> {
    let own = facts.executed.of_history(&facts.uuid);
    let has_released =
        order.step_options.succession.as_ref().is_some_and(|it| !own.is_subset(&it.received));
    let semi_sync = facts.semi_sync.as_ref().filter(|_| facts.is_writable() && !has_released)?;
    semi_sync.is_armed(1).then_some(semi_sync.acks)
}

/// The replica's applied position in its source's binlog. It is unknown before the first connection to a source.
fn applied(replica: ReplicaFacts) -> Option<Applied> {
    let is_known = !replica.source_uuid.is_empty() && !replica.applied_to.file.is_empty();
    is_known.then_some(Applied { source: replica.source_uuid, to: replica.applied_to })
}
