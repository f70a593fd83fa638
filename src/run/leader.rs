//! Carries values between the decisions and the world: builds the view, asks the core what to do,
//! and does it. Decides nothing. A view has only the clusters that have changed or whose timer is due.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use conclave_core::{
    decide::{self, Move, StepOrder, View, rules::failover::handover},
    model::{ClusterName, ManagerId, Micros, Mono, StepId, StepKind, StepOutcome, Term},
    observe::{Frame, Question, change::Due},
    ports::{Clock, Mysql, Place, PortError, Ports, ProposeError},
    state::{Command, GroupState},
    step,
};
use conclave_raft::{Leadership, Node};
use futures::future::join_all;
use tokio::{
    sync::watch,
    task::{AbortHandle, JoinSet},
    time::timeout,
};

use super::{
    agenda::{Agenda, SOON},
    ballot::Booths,
    changes::changed,
    live::{self, Live},
    ports::{self, World},
    rejected::Rejected,
};
use crate::{adapters::ssh::turnstile::Wait, clock::SystemClock, contain};

/// The most clusters in one tick.
const BATCH: usize = 32;

/// The rule for a transfer of leadership needs all observations. It is applied once in this many times its duration.
const TRANSFER_SHARE: u64 = 20;

/// Pause after a proposal that was not agreed: the next tick would say it again at once.
const UNAGREED: Duration = Duration::from_millis(100);

/// How long a primary may take to say who is busy on it.
const SURVEY: Micros = Micros(1_000_000);

/// How long what is to stand by may take to open.
const STAND_BY: Duration = Duration::from_secs(2);

/// How long a confirmation of leadership may take.
const CONFIRM: Duration = Duration::from_millis(500);

/// The loop of one manager.
pub struct Loop {
    node: Node,
    live: Live,
    booths: Booths,
    world: World,
    /// The agreed state that [`Live`] has been told of: what a tick looks at is not newer, or it
    /// would begin steps of a record that is yet to be noticed, and begin them again then.
    group: Arc<GroupState>,
    /// One proposal at a time for each cluster: the next tick sees what it changed.
    proposing: BTreeSet<Option<ClusterName>>,
    rejected: Rejected,
    tasks: JoinSet<Done>,
    /// Steps under way, to be ended when the record no longer wants them.
    steps: BTreeMap<(ClusterName, StepId), AbortHandle>,
    said: BTreeMap<ClusterName, String>,
    /// Those of this tick.
    questions: Vec<Question>,
    agenda: Agenda,
    /// The clusters in which another manager reaches a route that this one has lost.
    out_of_reach: BTreeSet<ClusterName>,
    /// When the rules for the whole group are due, and when the rule for a transfer of leadership is.
    group_due: Mono,
    transfer_due: Mono,
}

enum Done {
    /// With the codes of the rejected commands.
    Proposed(Option<ClusterName>, Vec<&'static str>),
    Step(ClusterName, StepId),
    Survey,
    StoodBy,
    HandedOver,
}

impl Loop {
    /// A loop that has not begun.
    pub fn new(node: Node, live: Live, booths: Booths, world: World) -> Self {
        Self {
            group: Arc::default(),
            node,
            live,
            booths,
            world,
            proposing: BTreeSet::new(),
            rejected: Rejected::default(),
            tasks: JoinSet::new(),
            steps: BTreeMap::new(),
            said: BTreeMap::new(),
            questions: Vec::new(),
            agenda: Agenda::default(),
            out_of_reach: BTreeSet::new(),
            group_due: Mono::default(),
            transfer_due: Mono::default(),
        }
    }

    /// Runs until `stop` changes.
    pub async fn run(mut self, mut stop: watch::Receiver<bool>) {
        let mut state = self.node.state();
        let mut leadership = self.node.leadership();
        let mut pause = SOON;
        loop {
            tokio::select! {
                () = self.live.wake.notified() => {}
                () = rest(pause) => {}
                _ = leadership.changed() => {}
                changed = state.changed() => if changed.is_err() { break },
                Some(done) = self.tasks.join_next() => self.joined(done),
                _ = stop.changed() => break,
            }
            while let Some(done) = self.tasks.try_join_next() {
                self.joined(done);
            }
            let now = leadership.borrow_and_update().clone();
            self.follow_leadership(&now).await;
            self.absorb(state.borrow_and_update().clone());
            pause = self.tick();
            // Raft, steps and probes get their turn between two batches.
            tokio::task::yield_now().await;
        }
        self.tasks.shutdown().await;
    }

    /// Takes note of what is agreed, if it is news.
    fn absorb(&mut self, group: Arc<GroupState>) {
        if !Arc::ptr_eq(&group, &self.group) {
            let changed = changed(&self.group, &group);
            self.live.agreed_on(&group, &changed, SystemClock.now());
            self.end_stray_steps(&group, &changed);
            self.rejected.forget(&changed);
            if group.format != self.group.format {
                group.clusters.keys().for_each(|name| self.agenda.add(name.clone()));
            }
            self.group = group;
        }
    }

    fn joined(&mut self, done: Result<Done, tokio::task::JoinError>) {
        match done {
            Ok(Done::Proposed(cluster, rejected)) => {
                for code in rejected {
                    self.rejected.note((cluster.clone(), code), SystemClock.now());
                }
                self.proposing.remove(&cluster);
                cluster.into_iter().for_each(|cluster| self.agenda.add(cluster));
            }
            Ok(Done::Step(cluster, id)) => {
                self.steps.remove(&(cluster, id));
            }
            Ok(Done::Survey | Done::StoodBy | Done::HandedOver) => {}
            Err(_cancelled) => {}
        }
    }

    /// A new leader acts only once a majority has confirmed it and its state is the newest.
    async fn follow_leadership(&mut self, now: &Leadership) {
        if !now.is_me {
            if self.live.lead(None, SystemClock.now()).is_some() {
                tracing::info!(term = now.term, "this manager is no longer the leader");
            }
            return;
        }
        let term = Term(now.term);
        if self.live.term() == Some(term) {
            return;
        }
        self.live.lead(None, SystemClock.now());
        match timeout(CONFIRM, self.node.confirm_leadership(CONFIRM)).await {
            Ok(Ok(confirmed)) if confirmed == now.term => {
                tracing::info!(term = now.term, "this manager is now the leader");
                self.absorb(self.node.state().borrow().clone());
                let at = SystemClock.now();
                self.live.lead(Some(term), at);
                // Suspected clusters are not kept waiting behind the others.
                for name in self.group.clusters.keys() {
                    match self.live.trouble(name, at) {
                        Some(_) => self.agenda.add(name.clone()),
                        None => self.agenda.plan(name, Due::Votes(Mono::default()), at),
                    }
                }
                self.group_due = at;
            }
            Ok(Ok(_)) | Ok(Err(_)) | Err(_) => {}
        }
    }

    fn frame(&self) -> Frame {
        live::frame(&self.node.status(), self.group.clone())
    }

    /// One tick; returns how long to wait for the next one at most.
    fn tick(&mut self) -> Micros {
        let changed = self.live.take_changed(SystemClock.now());
        if self.live.term().is_none() {
            return SOON;
        }
        changed.into_iter().for_each(|(name, is_urgent)| self.agenda.add_as(name, is_urgent));
        let frame = self.frame();
        let now = frame.now;
        let mut due = self.agenda.take(BATCH, now);
        due.retain(|name| {
            self.out_of_reach.remove(name);
            let waits = self.live.awaits_polls(name, now);
            if waits {
                self.agenda.plan(name, Due::Urgent, now);
            }
            !waits && self.contained(name, |me| me.asks_at_rest(&frame, name)) != Some(true)
        });
        let view = self.live.view_of(frame, &due);
        if now >= self.group_due {
            self.group_due = now.plus(SOON);
            decide::tick_group(&view).into_iter().for_each(|next| self.perform(&view, next));
        }
        let is_busy = |name| self.contained(name, |me| me.decide(&view, name));
        let busy: Vec<Option<bool>> = view.clusters.keys().map(is_busy).collect();
        self.booths.ask(&self.live, std::mem::take(&mut self.questions));
        for ((name, seen), is_busy) in view.clusters.iter().zip(busy) {
            let Some(cluster) = view.group.get(name) else { continue };
            let due = is_busy.and_then(|is_busy| {
                self.contained(name, |me| me.live.decided(&view, (cluster, seen), is_busy))
            });
            self.agenda.plan(name, due.unwrap_or(Due::Soon), now);
            if handover::is_reached_by_others(view.me, seen, now) {
                self.out_of_reach.insert(name.clone());
            }
        }
        self.consider_transfer();
        let now = SystemClock.now();
        self.agenda.pause(now).unwrap_or(SOON).min(self.group_due.since(now))
    }

    /// Makes the moves for one cluster, and returns whether it has work to do. Such a cluster is decided again soon.
    fn decide(&mut self, view: &View, name: &ClusterName) -> bool {
        let moves = decide::tick_one(view, name);
        let is_busy = moves.iter().any(|next| worked_on(next).is_some());
        moves.into_iter().for_each(|next| self.perform(view, next));
        is_busy
    }

    /// Does work for one cluster. A panic becomes a problem of that cluster.
    fn contained<T>(&mut self, name: &ClusterName, work: impl FnOnce(&mut Self) -> T) -> Option<T> {
        contain::call(|| work(self)).inspect_err(|panic| self.live.panicked(name, None, panic)).ok()
    }

    /// Asks for the votes on a cluster at rest, in place of a decision. `false`: the cluster is not at rest.
    fn asks_at_rest(&mut self, frame: &Frame, name: &ClusterName) -> bool {
        let question =
            self.agenda.is_at_rest(name).then(|| self.live.question_at_rest(frame, name));
        let Some(question) = question.flatten() else { return false };
        self.questions.push(question);
        self.agenda.plan(name, Due::Rest(frame.now.plus(decide::CALM_ASK)), frame.now);
        true
    }

    fn consider_transfer(&mut self) {
        let began = SystemClock.now();
        if self.out_of_reach.is_empty() || began < self.transfer_due {
            return;
        }
        let frame = self.frame();
        let view = self.live.view(frame);
        match contain::call(|| handover::next(&view)) {
            Ok(next) => next.into_iter().for_each(|next| self.perform(&view, next)),
            Err(panic) => tracing::error!(%panic, "cannot decide on a transfer of leadership"),
        }
        drop(view);
        self.transfer_due = began.plus(Micros(SystemClock.now().since(began).0 * TRANSFER_SHARE));
    }

    fn perform(&mut self, view: &View, next: Move) {
        match next {
            Move::Ask { cluster, primary } => {
                let Some(state) = view.group.clusters.get(&cluster) else { return };
                let now = SystemClock.now();
                self.questions.push(self.live.question(state, &primary, &view.voters, now));
            }
            Move::Survey { place } => self.survey(*place),
            Move::AskHost { place } => self.ask_host(*place),
            Move::Propose { command } => self.propose(vec![*command]),
            Move::ProposeInTurn { commands } => self.propose(commands),
            Move::Run { order } => self.run_step(*order),
            Move::Say { cluster, sentence, answers_request } => {
                if answers_request {
                    self.live.refuse(
                        &cluster,
                        &sentence,
                        decide::refusals_of_request(view, &cluster),
                    );
                }
                if self.said.get(&cluster) != Some(&sentence) {
                    tracing::info!(%cluster, "{sentence}");
                    self.said.insert(cluster, sentence);
                }
            }
            Move::HandOver { to, why } => self.hand_over(to, &why),
        }
    }

    /// Another manager is made leader. Whatever runs here is taken over by it, as if this one had died.
    fn hand_over(&mut self, to: ManagerId, why: &str) {
        self.live.hand_over(SystemClock.now());
        tracing::info!(%to, "transferring leadership: {why}");
        let node = self.node.clone();
        self.tasks.spawn(async move {
            if let Err(error) = node.transfer_leadership(to.0).await {
                tracing::warn!(%to, %error, "the leadership transfer failed");
            }
            Done::HandedOver
        });
    }

    fn survey(&mut self, place: Place) {
        let began = SystemClock.now();
        self.live.survey_began(&place.cluster, began);
        let (world, live) = (self.world.clone(), self.live.clone());
        self.tasks.spawn(async move {
            let deadline = began.plus(SURVEY);
            let answer =
                match contain::future(Box::pin(world.mysql().survey(&place, deadline))).await {
                    Ok(answer) => answer.map_err(|error| error.to_string()),
                    Err(panic) => Err(panic.to_string()),
                };
            live.surveyed(&place.cluster, began, answer);
            Done::Survey
        });
    }

    fn ask_host(&mut self, place: Place) {
        let began = SystemClock.now();
        self.live.asks_host(&place, began);
        let (world, live, node) = (self.world.clone(), self.live.clone(), self.node.clone());
        self.tasks.spawn(async move {
            let asking =
                world.remote().process(&place, began.plus(decide::rules::failover::tail::DEADLINE));
            let answer = contain::future(Box::pin(asking)).await;
            let (cluster, server) = (&place.cluster, &place.server.name);
            tracing::debug!(%cluster, %server, "the host has answered: {:?}", answer.as_ref().ok());
            let group = node.state().borrow().clone();
            if let Some(state) = group.get(cluster) {
                live.host_answered(state, began, answer.ok().and_then(Result::ok));
            }
            Done::Survey
        });
    }

    /// The log gets them in this order: none waits for the one before to be agreed.
    fn propose(&mut self, commands: Vec<Command>) {
        let cluster = commands.first().and_then(Command::cluster).cloned();
        let waits = |it: &Command| {
            self.rejected.must_wait(&(cluster.clone(), it.code()), SystemClock.now())
        };
        if commands.iter().any(waits) || !self.proposing.insert(cluster.clone()) {
            return;
        }
        let (node, live) = (self.node.clone(), self.live.clone());
        self.tasks.spawn(async move {
            let rejected = join_all(commands.into_iter().map(|it| propose(&node, &live, it))).await;
            Done::Proposed(cluster, rejected.into_iter().flatten().collect())
        });
    }

    fn run_step(&mut self, order: StepOrder) {
        let (cluster, id) = (order.place.cluster.clone(), order.record.id);
        self.live.step_began(&cluster, id, SystemClock.now());
        self.stand_by(&order);
        let (world, live) = (self.world.clone(), self.live.clone());
        let key = (cluster.clone(), id);
        let is_in_routine = order.is_repair
            && self.group.get(&cluster).is_some_and(|it| it.running_routine().is_some());
        let handle = self.tasks.spawn(async move {
            let (goal, target) = (order.record.goal.code(), order.record.target.clone());
            tracing::info!(%cluster, step = %id, goal, server = %target, "step begins");
            let began = SystemClock.now();
            let end = match contain::future(Box::pin(step::run(&world, &order))).await {
                Ok(end) => end,
                Err(panic) => {
                    live.panicked(&cluster, Some(&target), &panic);
                    step::abandon(&world, &order, began, panic.to_string()).await
                }
            };
            let took = SystemClock.now().since(began);
            let mut left = Vec::new();
            if let step::End::Recorded(outcome) = &end {
                live.step_recorded(&order, outcome, began, SystemClock.now());
                // Within an attempt another server has taken it already.
                if let StepKind::DropVips { vips } = &order.record.goal
                    && order.is_repair
                    && outcome.evidence().is_some()
                {
                    left = live.addresses_left(&order.place, vips);
                }
            }
            log_end(&end, &format!("{cluster} step {id} {goal} on {target}, {took}"));
            live.step_ended(&cluster, id, SystemClock.now());
            live.nobody_at(&cluster, left);
            // The routine goes on only with probes that began after this step.
            if is_in_routine {
                live.poll_now(&cluster);
            }
            Done::Step(cluster, id)
        });
        if let Some(former) = self.steps.insert(key, handle) {
            former.abort();
        }
    }

    /// Opens shells on the hosts that hand the VIP over, before clients wait for them. A shell does not stay open for long, so
    /// the candidate's is opened again when writes end. In a failover it opens while the candidate's replication is reset.
    fn stand_by(&mut self, order: &StepOrder) {
        let cluster = self.group.clusters.get(&order.place.cluster);
        let has_writer = cluster.is_some_and(|cluster| cluster.definition.writer.is_some());
        let is_first = matches!(order.record.goal, StepKind::Level { .. });
        let is_candidate = is_first || order.last_writes.is_some_and(|last| last.executed);
        let old = cluster.and_then(|cluster| order.others.get(cluster.primary()?));
        let is_promoted =
            order.record.goal == StepKind::Detach && !order.is_repair && !order.is_handover;
        let takes = (is_candidate || is_promoted).then_some((&order.place, Wait::Take));
        let drops = old.filter(|_| is_first).map(|old| (old, Wait::Drop));
        for (place, wait) in takes.into_iter().chain(drops).filter(|_| has_writer) {
            let (world, place) = (self.world.clone(), place.clone());
            self.tasks.spawn(async move {
                let stands =
                    world.remote().stand_by(&place, wait, SystemClock.after(STAND_BY)).await;
                note_standby(&place, stands)
            });
        }
    }

    /// Ends steps that are no longer in the record: their attempt is over, or their repair task was
    /// replaced. A fence that still waits for a dead host must not strike when it comes back. One
    /// that has acted is left to say so: a repair task leaves the record with its end.
    fn end_stray_steps(&mut self, group: &GroupState, changed: &[ClusterName]) {
        let live = &self.live;
        self.steps.retain(|(cluster, id), handle| {
            let is_wanted = changed.binary_search(cluster).is_err()
                || group.clusters.get(cluster).is_some_and(|c| c.step(*id).is_some());
            let is_kept = is_wanted || live.has_acted(cluster, *id);
            if !is_kept {
                handle.abort();
                live.step_ended(cluster, *id, SystemClock.now());
            }
            is_kept
        });
    }
}

/// The cluster whose state or servers a move changes.
fn worked_on(next: &Move) -> Option<&ClusterName> {
    match next {
        Move::Propose { command } => command.cluster(),
        Move::ProposeInTurn { commands } => commands.first()?.cluster(),
        Move::Run { order } => Some(&order.place.cluster),
        Move::Ask { .. }
        | Move::AskHost { .. }
        | Move::Survey { .. }
        | Move::Say { .. }
        | Move::HandOver { .. } => None,
    }
}

/// A timer would round a pause of zero up to a millisecond.
async fn rest(pause: Micros) {
    if pause > Micros(0) {
        SystemClock.sleep(pause).await;
    }
}

fn note_standby(place: &Place, stands: Result<(), PortError>) -> Done {
    if let Err(error) = stands {
        tracing::debug!(server = %place.server.name, %error, "cannot open a connection in advance");
    }
    Done::StoodBy
}

/// Returns the command's code if it was rejected.
async fn propose(node: &Node, live: &Live, command: Command) -> Option<&'static str> {
    let code = command.code();
    tracing::debug!(command = code, "propose");
    match ports::propose_for(node, live, command).await {
        Ok(reply) => tracing::info!(command = code, %reply, "agreed"),
        Err(ProposeError::Rejected(rejection)) => {
            tracing::warn!(command = code, %rejection, "rejected");
            return Some(code);
        }
        Err(
            error @ (ProposeError::NotLeader | ProposeError::NoQuorum | ProposeError::Unknown(_)),
        ) => {
            tracing::warn!(command = code, %error, "not agreed");
            tokio::time::sleep(UNAGREED).await;
        }
    }
    None
}

fn log_end(end: &step::End, what: &str) {
    match end {
        step::End::Recorded(StepOutcome::Done { .. }) => tracing::info!("{what}: done"),
        step::End::Recorded(StepOutcome::FoundDone { .. }) => {
            tracing::info!("{what}: already done");
        }
        step::End::Recorded(StepOutcome::Failed { why, .. }) => tracing::warn!("{what}: {why}"),
        step::End::Recorded(StepOutcome::Unknown { why }) => {
            tracing::warn!("{what}: outcome unknown: {why}");
        }
        step::End::NotBegun(error) => tracing::warn!("{what}: not started: {error}"),
        step::End::NotRecorded(_, error) => tracing::warn!("{what}: not recorded: {error}"),
    }
}
