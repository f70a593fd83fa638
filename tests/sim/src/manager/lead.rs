//! The loop: refresh, tick, perform. One match performs every move.

use conclave_core::{
    decide::{self, Move, OperatorRequest, StepOrder, case::Case},
    model::{Actor, Epoch, Micros as Span, Mono, Route, StepId, process::Process},
    ports::{Mysql, Place, ProposeError},
    state::{Command, Reply},
    step,
};

use crate::{
    clock::Slot,
    network::Node,
    ports::SimPorts,
    world::{Ctx, World},
};

/// Pause between two ticks while something is going on, and while nothing is.
const TICKS: (u64, u64) = (10_000, 100_000);

impl Ctx {
    pub(super) async fn tick_loop(self, id: u64) {
        loop {
            let (moves, pause) = {
                let mut world = self.world();
                world.refresh(id);
                world.look_at_addresses(id);
                world.look_at_hosts(id);
                let leader = world.managers.get_mut(&id).filter(|it| it.view.term.is_some());
                let mut moves = leader.map_or_else(Vec::new, |leader| {
                    leader.snapshot();
                    decide::tick(&leader.view)
                });
                world.check_rest(id, &moves);
                moves.extend(world.compare(id));
                (moves, world.tick_pause(id))
            };
            for each in moves {
                self.perform(id, each);
            }
            self.sim.sleep(pause).await;
        }
    }

    /// Who was thought of what, where nobody could be promoted.
    fn note_ranking(&self, id: u64) {
        let mut world = self.world();
        let field = world.managers.get(&id).and_then(|manager| {
            let (cluster, seen) = manager.view.cluster(&world.cluster)?;
            let received = cluster.attempt.as_ref()?.received();
            Some(decide::rules::failover::candidate::rank(
                Case { view: &manager.view, cluster, seen },
                &received,
                None,
            ))
        });
        world.note(|_| match field {
            Some(field) => format!("m{id} target {}: {:?}", field.target, field.ranking),
            None => format!("m{id} cannot rank anybody"),
        });
    }

    fn perform(&self, id: u64, each: Move) {
        if let Move::Propose { command } = &each
            && matches!(**command, Command::Undo { .. })
        {
            self.note_ranking(id);
        }
        match each {
            Move::Ask { primary, .. } => self.world().ask(id, &primary),
            Move::Propose { command } => self.propose_once(id, vec![*command]),
            Move::ProposeInTurn { commands } => self.propose_once(id, commands),
            Move::Run { order } => self.run_step(id, *order),
            Move::Survey { place } => self.survey(id, *place),
            Move::AskHost { place } => self.ask_host(id, &place),
            Move::HandOver { to, why } => self.hand_over(id, to.0, &why),
            Move::Say { sentence, answers_request, .. } => {
                let mut world = self.world();
                let name = world.cluster.clone();
                world.note(|_| format!("m{id} says: {sentence}"));
                if let Some(manager) = world.managers.get_mut(&id)
                    && answers_request
                {
                    manager.said.push(sentence);
                    manager.observer.end_request(&name);
                }
            }
        }
    }

    /// One move of the loop is under way at a time; the next tick proposes anew.
    fn propose_once(&self, id: u64, commands: Vec<Command>) {
        let owner = {
            let mut world = self.world();
            let Some(manager) = world.managers.get_mut(&id) else { return };
            if std::mem::replace(&mut manager.is_proposing, true) {
                return;
            }
            manager.owner
        };
        let told: Vec<Slot<()>> = commands.iter().map(|_| Slot::default()).collect();
        for (command, told) in commands.into_iter().zip(told.clone()) {
            let ctx = self.clone();
            self.sim.spawn(owner, async move {
                let code = command.code();
                if let Err(error) = ctx.propose(id, command).await {
                    ctx.world().note(|_| format!("m{id} {code} was not taken: {error}"));
                }
                told.put(());
            });
        }
        let ctx = self.clone();
        self.sim.spawn(owner, async move {
            for told in told {
                told.take().await;
            }
            if let Some(manager) = ctx.world().managers.get_mut(&id) {
                manager.is_proposing = false;
            }
        });
    }

    fn hand_over(&self, id: u64, to: u64, why: &str) {
        {
            let (mut world, now) = (self.world(), self.sim.now());
            world.note(|_| format!("m{id} hands leadership to m{to}: {why}"));
            let Some(manager) = world.managers.get_mut(&id) else { return };
            manager.observer.hand_over(Mono(now + manager.ahead));
        }
        self.let_lead(id, to);
    }

    fn survey(&self, id: u64, place: Place) {
        let (began, owner, ahead) = {
            let mut world = self.world();
            let (now, name) = (self.sim.now(), world.cluster.clone());
            let Some(manager) = world.managers.get_mut(&id) else { return };
            let began = Mono(now + manager.ahead);
            manager.seen(&name).last_survey = Some(began);
            (began, manager.owner, manager.ahead)
        };
        let step = StepId { epoch: Epoch(0), seq: 0 };
        let ports = SimPorts { ctx: self.clone(), manager: id, owner, ahead, step };
        let ctx = self.clone();
        self.sim.spawn(owner, async move {
            let answer = ports.survey(&place, began.plus(Span(1_000_000))).await;
            let mut world = ctx.world();
            let name = world.cluster.clone();
            if let Some(manager) = world.managers.get_mut(&id) {
                let answer = answer.map_err(|error| error.to_string());
                manager.seen(&name).survey = Some((began, answer));
            }
        });
    }

    fn ask_host(&self, id: u64, place: &Place) {
        let (ix, began, owner) = {
            let mut world = self.world();
            let Some(ix) = world.ix(&place.server.name) else { return };
            let (manager, began) = world.manager(id);
            manager.observer.asks_host(&place.cluster, &place.server.name, began);
            (ix, began, manager.owner)
        };
        let ctx = self.clone();
        self.sim.spawn(owner, async move {
            let (here, there) = (Node::Manager(id), Node::Host(ix));
            let until = ctx.sim.now() + decide::rules::failover::tail::DEADLINE.0;
            let has_ssh = ctx.world().hosts[ix].has_ssh;
            let mut answer = None;
            if has_ssh && ctx.travel(here, there, until).await {
                ctx.sim.sleep(10_000).await;
                answer = Some(ctx.world().process(ix));
                let has_arrived = ctx.travel(there, here, until).await;
                answer = answer.filter(|_| has_arrived);
            }
            let mut world = ctx.world();
            world.note(|world| {
                format!("m{id} hears from the host of {}: {answer:?}", world.names[ix])
            });
            let Some(state) = world.known_to(id) else { return };
            let (manager, now) = world.manager(id);
            manager.observer.host_answered(&state, began, answer, now);
        });
    }

    fn run_step(&self, id: u64, order: StepOrder) {
        let stray: Slot<()> = Slot::default();
        let (step, began, owner, ahead) = {
            let mut world = self.world();
            let (now, name) = (self.sim.now(), world.cluster.clone());
            let Some(manager) = world.managers.get_mut(&id) else { return };
            let began = Mono(now + manager.ahead);
            let step = order.record.id;
            if manager.seen(&name).running.insert(step, began).is_some() {
                return;
            }
            manager.ending.remove(&step);
            if let Some(former) = manager.steps.insert(step, stray.clone()) {
                former.put(());
            }
            (step, began, manager.owner, manager.ahead)
        };
        let ports = SimPorts { ctx: self.clone(), manager: id, owner, ahead, step };
        let ctx = self.clone();
        self.sim.spawn(owner, async move {
            let run = step::run(&ports, &order);
            let Some(end) = ctx.sim.unless(stray.take(), run).await else { return };
            let mut world = ctx.world();
            if let step::End::NotBegun(error) | step::End::NotRecorded(_, error) = &end {
                world.note(|_| format!("m{id} step {step}: {error}"));
            }
            let (now, name) = (ctx.sim.now(), world.cluster.clone());
            let Some(manager) = world.managers.get_mut(&id) else { return };
            let ended = Mono(now + manager.ahead);
            if let step::End::Recorded(outcome) = &end {
                manager.observer.step_recorded(&order, outcome, began, ended);
            }
            manager.ending.remove(&step);
            let seen = manager.seen(&name);
            // A run of an earlier term leaves the newer one's marks alone.
            if seen.running.get(&step) == Some(&began) {
                manager.observer.step_ended(&name, step, ended);
                manager.steps.remove(&step);
            }
        });
    }

    /// An operator's proposal, by way of this manager.
    pub async fn operate(&self, id: u64, command: Command) -> Result<Reply, ProposeError> {
        self.propose(id, command).await
    }
}

impl World {
    /// What a host shows of its mysqld.
    fn process(&self, ix: usize) -> Process {
        let server = &self.servers[ix];
        match server.ends.last() {
            _ if server.is_hung => Process::Stopped,
            _ if server.is_running => Process::Running,
            _ if !self.hosts[ix].has_disk => Process::Gone,
            Some((_, true)) => Process::ShutDown,
            Some((_, false)) | None => Process::Killed,
        }
    }

    /// The manager suspects the primary, or an operator waits for its answer.
    fn is_alert(&mut self, id: u64) -> bool {
        let Some(manager) = self.managers.get_mut(&id) else { return false };
        let now = Mono(self.sim.now() + manager.ahead);
        manager.observer.trouble(&self.cluster, now).is_some()
            || manager.observer.seen(&self.cluster).is_some_and(|seen| seen.request.is_some())
    }

    fn tick_pause(&mut self, id: u64) -> u64 {
        let is_alert = self.is_alert(id);
        let manager = &self.managers[&id];
        let cluster = manager.view.group.clusters.get(&self.cluster);
        let is_busy =
            cluster.is_some_and(|c| c.attempt.is_some() || !c.repairs.is_empty()) || is_alert;
        if is_busy && manager.view.term.is_some() { TICKS.0 } else { TICKS.1 }
    }

    /// Which server answers at each address, as this manager finds it.
    fn look_at_addresses(&mut self, id: u64) {
        let Some(vip) = self.definition.writer.clone() else { return };
        let found = self.answers_at_writer(Node::Manager(id));
        let found = match found {
            Some(ix) if self.servers[ix].is_serving() => Ok(self.servers[ix].uuid.clone()),
            Some(ix) => Err(format!("{} does not answer", self.names[ix])),
            None => Err("nobody answers".into()),
        };
        let name = self.cluster.clone();
        if let Some(manager) = self.managers.get_mut(&id) {
            let before = manager.seen(&name).vips.insert(vip.address, found.clone());
            manager.is_at_rest &= before == Some(found);
        }
    }

    /// Whether this manager could log in to each host now.
    fn look_at_hosts(&mut self, id: u64) {
        if !self.knows_hosts {
            return;
        }
        let name = self.cluster.clone();
        let login = |ix: usize| {
            let is_there =
                self.hosts[ix].has_ssh && self.network.talk(Node::Manager(id), Node::Host(ix));
            let login = if is_there { Ok(()) } else { Err("no answer over SSH".to_owned()) };
            (self.names[ix].clone(), login)
        };
        let logins: Vec<_> = (0..self.hosts.len()).map(login).collect();
        let checks = self.power_checks(id);
        let now = self.sim.now();
        let Some(manager) = self.managers.get_mut(&id) else { return };
        let now = Mono(now + manager.ahead);
        let seen = manager.seen(&name);
        for check in checks {
            check.record(seen, now);
        }
        for (server, login) in logins {
            seen.tried(Route::Host(server.clone()), login.is_ok(), now);
            seen.relogins.insert(server.clone(), now);
            seen.logins.insert(server, login);
        }
    }

    /// An operator asks the leader for a failover.
    pub fn submit(&mut self, operator: &str, request: OperatorRequest) {
        let name = self.cluster.clone();
        let Some(leader) = self.consensus.leader() else { return };
        self.requests.push(request.clone());
        let actor = Actor::Operator { name: operator.into() };
        if let Some(manager) = self.managers.get_mut(&leader) {
            let now = Mono(self.sim.now() + manager.ahead);
            manager.observer.submit(&name, OperatorRequest { actor, ..request }, now);
            manager.bells.end_rest();
        }
    }
}
