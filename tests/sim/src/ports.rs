//! The core's ports, plugged into the simulated world.

use conclave_core::model::rewind::{Miss, Tail};
use conclave_core::{
    model::{
        Amount, ClusterName, DiskLog, GtidSet, Inventory, Known, Micros as Span, Mono, ServerFacts,
        StepId, Survey, Token, Trail,
    },
    ports::{
        Brought, Clock, Consensus, Done, Logs, Mysql, NotBrought, Place, PortError, Ports,
        ProposeError, Remote, RemoteCommand, RescueOrder, Session, SqlAction, Trouble,
    },
    state::{Command, Reply},
};

use crate::{
    ambush::Moment,
    clock::{Micros, Owner},
    network::{Ix, Node},
    sql::{Handle, Held},
    world::Ctx,
};

/// A command that has not begun on its host by then is refused there.
pub(crate) const START: Micros = 2_000_000;

/// Between two looks whether another step of the same manager has told what is waited for.
const LISTEN: Micros = 500;

/// One manager process's way to the outside, for one step.
#[derive(Clone)]
pub struct SimPorts {
    /// The world.
    pub ctx: Ctx,
    /// The manager.
    pub manager: u64,
    /// Its process.
    pub owner: Owner,
    /// Its clock runs ahead of the world's by this.
    pub ahead: Micros,
    /// The step.
    pub step: StepId,
}

impl SimPorts {
    pub(crate) fn until(&self, deadline: Mono) -> Micros {
        deadline.0.saturating_sub(self.ahead)
    }

    fn ix(&self, place: &Place) -> Result<Ix, PortError> {
        let ix = self.ctx.world().ix(&place.server.name);
        ix.ok_or_else(|| PortError::not_done(Trouble::Local, "no such server"))
    }

    pub(crate) async fn moment(&self, moment: Moment) -> Result<(), PortError> {
        self.ctx.moment(self.manager, self.owner, moment, self.step).await
    }
}

impl Ports for SimPorts {
    type Mysql = Self;
    type Remote = Self;
    type Logs = Self;
    type Hooks = Self;
    type Consensus = Self;
    type Clock = Self;

    fn mysql(&self) -> &Self {
        self
    }

    fn remote(&self) -> &Self {
        self
    }

    fn logs(&self) -> &Self {
        self
    }

    fn hooks(&self) -> &Self {
        self
    }

    fn consensus(&self) -> &Self {
        self
    }

    fn clock(&self) -> &Self {
        self
    }

    fn destinations(&self) -> impl conclave_core::ports::Destinations {
        self
    }

    fn witnesses(&self) -> &impl conclave_core::ports::Witnesses {
        self
    }

    async fn booted_at(&self, place: &Place, _: conclave_core::model::Mono) -> Option<u64> {
        self.ctx.sim.sleep(20_000).await;
        let (ix, world) = (self.ix(place).ok()?, self.ctx.world());
        (world.hosts[ix].is_up && world.hosts[ix].has_ssh).then_some(world.hosts[ix].booted)
    }

    async fn save_errant(
        &self,
        (place, _): (&Place, &str),
        wanted: &GtidSet,
    ) -> Result<String, PortError> {
        let ix = self.ix(place)?;
        Mysql::look(self, place, Clock::now(self).plus(Span(START))).await?;
        self.ctx.world().save_errant(ix, wanted);
        let saved = conclave_core::model::Saved { path: "/errant".into(), sha256: "00".repeat(32) };
        Ok(saved.line_of(conclave_core::model::ManagerId(self.manager)))
    }

    async fn read_tail(
        &self,
        place: &Place,
        known: &conclave_core::model::Known,
        _: conclave_core::model::Micros,
    ) -> Result<Result<(Tail, conclave_core::model::Trail), Miss>, PortError> {
        self.ctx.sim.sleep(20_000).await;
        let (ix, world) = (self.ix(place)?, self.ctx.world());
        match world.hosts[ix].is_up && world.hosts[ix].has_disk && !world.servers[ix].is_running {
            true => Ok(world.read_tail(ix, known)),
            false => {
                Err(PortError::not_done(Trouble::Answered, "the host is down, or mysqld runs"))
            }
        }
    }

    /// The simulated servers have no files, accounts or `gtid_mode` that a task could change.
    async fn perform(
        &self,
        (place, _): (&Place, Token),
        task: &conclave_core::model::Task,
        _: Option<<Self::Mysql as Mysql>::Session>,
    ) -> Result<Vec<String>, PortError> {
        self.moment(Moment::BeforeAct).await?;
        self.ctx.sim.sleep(20_000).await;
        let mut world = self.ctx.world();
        match (task, world.ix(&place.server.name)) {
            (conclave_core::model::Task::Crash, Some(ix)) => world.kill_server(ix),
            (conclave_core::model::Task::Unlink, Some(ix)) => world.unlink(ix)?,
            _ => {}
        }
        Ok(Vec::new())
    }

    fn progressed(&self, _: &ClusterName) {
        let now = self.now();
        let mut world = self.ctx.world();
        if let Some(manager) = world.managers.get_mut(&self.manager) {
            manager.progressed(now);
        }
    }

    fn moved(&self, cluster: &ClusterName, _: StepId, _: Amount) {
        self.progressed(cluster);
    }

    fn closed(&self, _: &ClusterName, step: StepId, executed: &GtidSet) {
        let mut world = self.ctx.world();
        if let Some(manager) = world.managers.get_mut(&self.manager) {
            manager.closed = Some((step, executed.clone()));
        }
    }

    fn closed_with(&self, _: &ClusterName, step: StepId) -> Option<GtidSet> {
        let world = self.ctx.world();
        let (by, executed) = world.managers.get(&self.manager)?.closed.as_ref()?;
        (*by == step).then(|| executed.clone())
    }

    async fn until_closed(&self, cluster: &ClusterName, step: StepId) {
        while self.closed_with(cluster, step).is_none() {
            self.ctx.sim.sleep(LISTEN).await;
        }
    }

    fn has_stalled_since(&self, since: Mono) -> bool {
        let now = self.now();
        let mut world = self.ctx.world();
        world
            .managers
            .get_mut(&self.manager)
            .is_some_and(|me| me.observer.has_stalled_since(since, now))
    }
}

impl Clock for SimPorts {
    fn now(&self) -> Mono {
        Mono(self.ctx.sim.now() + self.ahead)
    }

    async fn sleep(&self, span: Span) {
        self.ctx.sim.sleep(span.0).await;
    }
}

impl Consensus for SimPorts {
    async fn propose(&self, command: Command) -> Result<Reply, ProposeError> {
        if let Command::BeginStep { .. } = &command {
            // No server is asked, so none refuses.
            drop(self.moment(Moment::BeforeCommit).await);
        }
        if let Command::EndStep { step, .. } = &command {
            if let Some(manager) = self.ctx.world().managers.get_mut(&self.manager) {
                manager.step_acted(*step);
            }
            drop(self.moment(Moment::BeforeClosingCommit).await);
        }
        self.ctx.propose(self.manager, command).await
    }
}

impl Mysql for SimPorts {
    type Session = SimSession;

    async fn lock(
        &self,
        place: &Place,
        token: Token,
        deadline: Mono,
    ) -> Result<SimSession, PortError> {
        self.moment(Moment::BeforeLock).await?;
        let ix = self.ix(place)?;
        let ports = self.clone();
        if let Some(Held { handle, known }) =
            self.ctx.take_left(self.manager, self.owner, ix, token)
        {
            return Ok(SimSession { ports, handle, has_acted: false, known });
        }
        let handle = self.ctx.lock(self.manager, ix, token, self.until(deadline)).await?;
        Ok(SimSession { ports, handle, has_acted: false, known: None })
    }

    async fn look(&self, place: &Place, deadline: Mono) -> Result<ServerFacts, PortError> {
        let ix = self.ix(place)?;
        self.ctx.look(Node::Manager(self.manager), ix, self.until(deadline)).await
    }

    async fn glimpse(&self, place: &Place, deadline: Mono) -> Result<ServerFacts, PortError> {
        let facts = self.look(place, deadline).await?;
        Ok(ServerFacts { inbound: None, ..facts })
    }

    fn read_back(&self, place: &Place) -> Option<(Mono, ServerFacts)> {
        let key = (self.owner, self.ix(place).ok()?);
        self.ctx.world().held.get(&key)?.known.clone()
    }

    async fn inventory(&self, place: &Place, deadline: Mono) -> Result<Inventory, PortError> {
        self.look(place, deadline).await?;
        Ok(Inventory { is_complete: true, others: self.ctx.world().nontransactional_tables() })
    }

    /// The model's servers have no paths.
    async fn file_variables(
        &self,
        place: &Place,
        deadline: Mono,
    ) -> Result<std::collections::BTreeMap<String, String>, PortError> {
        self.look(place, deadline).await.map(|_| Default::default())
    }

    /// No session is ever busy for long.
    async fn survey(&self, place: &Place, deadline: Mono) -> Result<Survey, PortError> {
        self.look(place, deadline).await.map(|_| Survey::default())
    }
}

/// A locked connection; closed a moment after it was dropped.
pub struct SimSession {
    ports: SimPorts,
    handle: Handle,
    has_acted: bool,
    known: Option<(Mono, ServerFacts)>,
}

impl Session for SimSession {
    async fn look(&mut self, deadline: Mono) -> Result<ServerFacts, PortError> {
        if self.has_acted {
            self.ports.moment(Moment::BeforeReadBack).await?;
        }
        let until = self.ports.until(deadline);
        let began = self.ports.now();
        self.known = None;
        let facts = self.ports.ctx.look_over(self.ports.manager, self.handle, until).await?;
        self.known = Some((began, facts.clone()));
        Ok(facts)
    }

    async fn glimpse(&mut self, deadline: Mono) -> Result<ServerFacts, PortError> {
        let mut facts = self.look(deadline).await?;
        if !facts.goes_by_place() {
            (facts.inbound, facts.settings) = Default::default();
        }
        Ok(facts)
    }

    fn known(&self) -> Option<(Mono, ServerFacts)> {
        self.known.clone()
    }

    async fn trail(
        &mut self,
        _: &GtidSet,
        _: &GtidSet,
        deadline: Mono,
    ) -> Result<Trail, PortError> {
        let until = self.ports.until(deadline);
        self.ports.ctx.trail_over(self.ports.manager, self.handle, until).await
    }

    async fn act(&mut self, action: &SqlAction, deadline: Mono) -> Result<Done, PortError> {
        self.known = None;
        self.ports.moment(Moment::BeforeAct).await?;
        let until = self.ports.until(deadline);
        let act = self.ports.ctx.act(self.ports.manager, self.handle, action.clone(), until);
        let closed_with = act.await?;
        self.has_acted = true;
        if closed_with.is_some() {
            // What ends writes reads back right behind it: no look follows that could be struck.
            self.ports.moment(Moment::BeforeReadBack).await?;
        }
        Ok(Done { closed_with, ..Done::default() })
    }
}

impl Drop for SimSession {
    fn drop(&mut self) {
        let held = Held { handle: self.handle, known: self.known.take() };
        self.ports.ctx.leave(self.ports.manager, self.ports.owner, held);
    }
}

impl Remote for SimPorts {
    async fn run(
        &self,
        place: &Place,
        token: Token,
        command: &RemoteCommand,
        deadline: Mono,
    ) -> Result<String, PortError> {
        let until = self.until(deadline);
        // Whatever befalls it from here on, the host knows by when the command has to begin.
        let start_by = until.min(self.ctx.sim.now() + START);
        self.moment(Moment::BeforeAct).await?;
        let ix = self.ix(place)?;
        self.ctx.remote(self.manager, ix, token, command.clone(), (start_by, until)).await
    }
}

impl Logs for SimPorts {
    type Ahead = ();

    async fn read(
        &self,
        place: &Place,
        known: &Known,
        patience: Span,
        told: &(dyn Fn(u64) + Send + Sync),
    ) -> Result<DiskLog, PortError> {
        self.moment(Moment::BeforeAct).await?;
        let ix = self.ix(place)?;
        let until = self.ctx.sim.now() + patience.0;
        let log = self.ctx.read_log(self.manager, ix, known.clone(), until).await?;
        told(0);
        Ok(log)
    }

    async fn carry(
        &self,
        order: &RescueOrder,
        _ahead: Option<()>,
        patience: Span,
        told: &(dyn Fn(u64) + Send + Sync),
    ) -> Result<Option<Brought<()>>, NotBrought> {
        self.moment(Moment::BeforeAct).await.map_err(NotBrought::at_host)?;
        let from = self.ix(&order.from).map_err(NotBrought::at_origin)?;
        let ends = (from, self.ix(&order.to).map_err(NotBrought::at_host)?);
        let until = self.ctx.sim.now() + patience.0;
        let brought = self.ctx.carry(self.manager, ends, order, until).await?;
        told(order.rescue.bytes());
        Ok(brought)
    }

    async fn discard(&self, order: &RescueOrder, deadline: Mono) -> Result<(), PortError> {
        let ix = self.ix(&order.to)?;
        let until = self.until(deadline);
        let start_by = until.min(self.ctx.sim.now() + START);
        let command = RemoteCommand::DropKept { prefix: "/data/kept".into() };
        self.ctx.remote(self.manager, ix, order.token, command, (start_by, until)).await.map(drop)
    }
}
