//! Carries values between the decisions and the world: builds the view, asks the core what to do,
//! and does it. Decides nothing.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use conclave_core::{
    decide::{self, Move, StepOrder, View},
    model::{ClusterName, ManagerId, Micros, Mono, StepId, StepKind, StepOutcome, Term},
    ports::{Clock, Mysql, Place, PortError, Ports, ProposeError},
    state::{Command, GroupState},
    step,
};
use futures::future::join_all;
use tokio::{
    sync::watch,
    task::{AbortHandle, JoinSet},
    time::timeout,
};

use super::{
    ballot::Booths,
    live::{Frame, Live, Question},
    ports::{self, World},
};
use crate::{
    adapters::{clock::SystemClock, ssh::turnstile::Wait},
    clock::wall_ms,
    raft::{Leadership, Node},
};

/// Longest pause between two ticks while something is going on, and while nothing is.
const BUSY: Duration = Duration::from_millis(10);
const CALM: Duration = Duration::from_millis(250);

/// With hundreds of clusters in trouble every answer would lead to a tick over all of them: one that takes so
/// long is followed by as long a rest, in which answers gather.
const LONG_TICK: Micros = Micros(2_000);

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
    leading: Option<Leading>,
    /// The agreed state that [`Live`] has been told of: what a tick looks at is not newer, or it
    /// would begin steps of a record that is yet to be noticed, and begin them again then.
    group: Arc<GroupState>,
    /// One proposal at a time for each cluster: the next tick sees what it changed.
    proposing: BTreeSet<Option<ClusterName>>,
    tasks: JoinSet<Done>,
    /// Steps under way, to be ended when the record no longer wants them.
    steps: BTreeMap<(ClusterName, StepId), AbortHandle>,
    said: BTreeMap<ClusterName, String>,
    /// Those of this tick.
    questions: Vec<Question>,
    handed_at: Option<Mono>,
}

/// This manager leads, confirmed by a majority at the beginning of the term.
struct Leading {
    term: Term,
    since: Mono,
    advanced_at: Mono,
    clock_ms: u64,
}

enum Done {
    Proposed(Option<ClusterName>),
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
            leading: None,
            proposing: BTreeSet::new(),
            tasks: JoinSet::new(),
            steps: BTreeMap::new(),
            said: BTreeMap::new(),
            questions: Vec::new(),
            handed_at: None,
        }
    }

    /// Runs until `stop` changes.
    pub async fn run(mut self, mut stop: watch::Receiver<bool>) {
        let mut state = self.node.state();
        let mut leadership = self.node.leadership();
        let mut pause = CALM;
        loop {
            tokio::select! {
                () = self.live.wake.notified() => {}
                () = tokio::time::sleep(pause) => {}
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
            let began = SystemClock.now();
            pause = self.tick();
            let took = SystemClock.now().since(began);
            if took >= LONG_TICK {
                SystemClock.sleep(took).await;
            }
        }
        self.tasks.shutdown().await;
    }

    /// Takes note of what is agreed, if it is news.
    fn absorb(&mut self, group: Arc<GroupState>) {
        if !Arc::ptr_eq(&group, &self.group) {
            self.live.agreed(&group, SystemClock.now());
            self.end_stray_steps(&group);
            self.group = group;
        }
    }

    fn joined(&mut self, done: Result<Done, tokio::task::JoinError>) {
        match done {
            Ok(Done::Proposed(cluster)) => {
                self.proposing.remove(&cluster);
            }
            Ok(Done::Step(cluster, id)) => {
                self.steps.remove(&(cluster, id));
            }
            Ok(Done::Survey | Done::StoodBy | Done::HandedOver) => {}
            Err(error) if error.is_cancelled() => {}
            Err(error) => tracing::error!(%error, "a task of the leader panicked"),
        }
    }

    /// A new leader acts only once a majority has confirmed it and its state is the newest.
    async fn follow_leadership(&mut self, now: &Leadership) {
        if !now.is_me {
            if self.leading.take().is_some() {
                tracing::info!(term = now.term, "this manager is no longer the leader");
            }
            return;
        }
        let term = Term(now.term);
        if self.leading.as_ref().is_some_and(|leading| leading.term == term) {
            return;
        }
        self.leading = None;
        match timeout(CONFIRM, self.node.confirm_leadership(CONFIRM)).await {
            Ok(Ok(confirmed)) if confirmed == now.term => {
                tracing::info!(term = now.term, "this manager is now the leader");
                self.absorb(self.node.state().borrow().clone());
                let (at, clock_ms) = (SystemClock.now(), self.group.clock_ms);
                // What moved while another one led was told to that one.
                self.group.clusters.keys().for_each(|cluster| self.live.progressed(cluster, at));
                self.leading = Some(Leading { term, since: at, advanced_at: at, clock_ms });
            }
            Ok(Ok(_)) | Ok(Err(_)) | Err(_) => {}
        }
    }

    /// What decisions may look at, now.
    fn view(&mut self) -> View {
        let now = SystemClock.now();
        let group = self.group.clone();
        let (mut advanced_at, mut leads_since) = (now, now);
        if let Some(leading) = &mut self.leading {
            if leading.clock_ms != group.clock_ms {
                leading.clock_ms = group.clock_ms;
                leading.advanced_at = now;
            }
            (advanced_at, leads_since) = (leading.advanced_at, leading.since);
        }
        let raft = self.node.status();
        let voters = raft.voters.keys().map(|id| ManagerId(*id)).collect();
        let term = self.leading.as_ref().map(|leading| leading.term);
        let (handed_at, wall_ms) = (self.handed_at, wall_ms());
        self.live.view(Frame {
            term,
            voters,
            format: raft.common_format(),
            group,
            now,
            advanced_at,
            leads_since,
            handed_at,
            wall_ms,
        })
    }

    /// One tick; returns how long to wait for the next one at most.
    fn tick(&mut self) -> Duration {
        if self.leading.is_none() {
            return CALM;
        }
        let view = self.view();
        for next in decide::tick(&view) {
            self.perform(&view, next);
        }
        self.booths.ask(&self.live, std::mem::take(&mut self.questions));
        let is_busy = view.clusters.iter().any(|(name, seen)| {
            let open = view.group.clusters.get(name).and_then(|c| c.attempt.as_ref());
            let is_asked = seen.wish.is_some() || seen.is_survey_wanted;
            seen.doubt.is_some() || is_asked || open.is_some()
        });
        if is_busy { BUSY } else { CALM }
    }

    fn perform(&mut self, view: &View, next: Move) {
        match next {
            Move::Ask { cluster, primary } => {
                let Some(state) = view.group.clusters.get(&cluster) else { return };
                let now = SystemClock.now();
                self.questions.push(self.live.question(state, &primary, &view.voters, now));
            }
            Move::Survey { place } => self.survey(*place),
            Move::Propose { command } => self.propose(vec![*command]),
            Move::ProposeInTurn { commands } => self.propose(commands),
            Move::Run { order } => self.run_step(*order),
            Move::Say { cluster, sentence, answers_wish } => {
                if answers_wish {
                    self.live.refuse(&cluster, &sentence, decide::refusals_of_wish(view, &cluster));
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
        self.handed_at = Some(SystemClock.now());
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
            let answer = world.mysql().survey(&place, deadline).await;
            live.surveyed(&place.cluster, began, answer.map_err(|error| error.to_string()));
            Done::Survey
        });
    }

    /// The log gets them in this order: none waits for the one before to be agreed.
    fn propose(&mut self, commands: Vec<Command>) {
        let cluster = commands.first().and_then(Command::cluster).cloned();
        if !self.proposing.insert(cluster.clone()) {
            return;
        }
        let (node, live) = (self.node.clone(), self.live.clone());
        self.tasks.spawn(async move {
            join_all(commands.into_iter().map(|command| propose(&node, command))).await;
            live.wake.notify_one();
            Done::Proposed(cluster)
        });
    }

    fn run_step(&mut self, order: StepOrder) {
        let (cluster, id) = (order.place.cluster.clone(), order.record.id);
        self.live.step_began(&cluster, id, SystemClock.now());
        self.stand_by(&order);
        let (world, live) = (self.world.clone(), self.live.clone());
        let key = (cluster.clone(), id);
        let handle = self.tasks.spawn(async move {
            let (goal, target) = (order.record.goal.code(), order.record.target.clone());
            tracing::info!(%cluster, step = %id, goal, server = %target, "step begins");
            let began = SystemClock.now();
            let end = step::run(&world, &order).await;
            let took = SystemClock.now().since(began);
            let mut left = Vec::new();
            if let step::End::Recorded(outcome) = &end {
                live.step_recorded(&order, outcome, began, SystemClock.now());
                // Within an attempt another server has taken it already.
                if let StepKind::DropVips { vips } = &order.record.goal
                    && order.is_chore
                    && outcome.evidence().is_some()
                {
                    left = live.addresses_left(&order.place, vips);
                }
            }
            log_end(&end, &format!("{cluster} step {id} {goal} on {target}, {took}"));
            live.step_ended(&cluster, id, SystemClock.now());
            live.nobody_at(&cluster, left);
            Done::Step(cluster, id)
        });
        if let Some(former) = self.steps.insert(key, handle) {
            former.abort();
        }
    }

    /// Opens what later steps of a switchover need while nobody waits for it: connections to each server,
    /// and shells on the hosts that hand the address over; the candidate's is looked after once more as
    /// writes end, since it does not stand for long. In a failover the candidate's shell opens while its replication is reset.
    fn stand_by(&mut self, order: &StepOrder) {
        let cluster = self.group.clusters.get(&order.place.cluster);
        let has_writer = cluster.is_some_and(|cluster| cluster.definition.writer.is_some());
        let is_first = matches!(order.record.goal, StepKind::Level { .. });
        let is_candidate = is_first || order.last_writes.is_some_and(|last| last.executed);
        let old = cluster.and_then(|cluster| order.others.get(cluster.primary()?));
        let is_promoted =
            order.record.goal == StepKind::Detach && !order.is_chore && !order.is_handover;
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
        let servers = order.others.values().chain([&order.place]).filter(|_| is_first);
        for place in servers {
            let (world, place) = (self.world.clone(), place.clone());
            self.tasks.spawn(async move {
                let stands = world.mysql().stand_by(&place, SystemClock.after(STAND_BY)).await;
                note_standby(&place, stands)
            });
        }
    }

    /// Ends steps that are no longer in the record: their attempt is over, or their chore was
    /// replaced. A fence that still waits for a dead host must not strike when it comes back. One
    /// that has acted is left to say so: a chore leaves the record with its end.
    fn end_stray_steps(&mut self, group: &GroupState) {
        let live = &self.live;
        self.steps.retain(|(cluster, id), handle| {
            let is_wanted = group.clusters.get(cluster).is_some_and(|c| c.step(*id).is_some());
            let is_kept = is_wanted || live.has_acted(cluster, *id);
            if !is_kept {
                handle.abort();
                live.step_ended(cluster, *id, SystemClock.now());
            }
            is_kept
        });
    }
}

fn note_standby(place: &Place, stands: Result<(), PortError>) -> Done {
    if let Err(error) = stands {
        tracing::debug!(server = %place.server.name, %error, "nothing stands by");
    }
    Done::StoodBy
}

async fn propose(node: &Node, command: Command) {
    let code = command.code();
    tracing::debug!(command = code, "propose");
    match ports::propose(node, command).await {
        Ok(reply) => tracing::info!(command = code, %reply, "agreed"),
        Err(ProposeError::Rejected(rejection)) => {
            tracing::warn!(command = code, %rejection, "rejected");
        }
        Err(
            error @ (ProposeError::NotLeader | ProposeError::NoQuorum | ProposeError::Unknown(_)),
        ) => {
            tracing::warn!(command = code, %error, "not agreed");
            tokio::time::sleep(UNAGREED).await;
        }
    }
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
