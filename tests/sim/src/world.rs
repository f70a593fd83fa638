//! Everything that exists in a run, and the handle that its tasks share.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, MutexGuard, Weak},
};

use conclave_core::{
    decide::OperatorRequest,
    model::{Attempt, ClusterDefinition, ClusterName, ServerName, StepId, StepKind},
    observe::schedule::Load,
    state::{ClusterState, Command},
};

use crate::{
    ambush::Ambush,
    client::Ledger,
    clock::{Micros, Owner, Sim, lock},
    consensus::Consensus,
    guard::Warden,
    host::Host,
    invariant::{Checker, Event},
    manager::Manager,
    network::{Ix, Network},
    places::LogEvent,
    rng::Rng,
    server::{Server, Trx, Wire},
    sql::Held,
    witness::{self, Witness},
};

/// A handle on the world; cheap to clone. Never held locked across an `.await`.
#[derive(Clone)]
pub struct Ctx {
    /// Time and tasks.
    pub sim: Sim,
    world: Arc<Mutex<World>>,
}

impl Ctx {
    /// Makes a world that knows its own handle.
    pub fn new(sim: Sim, make: impl FnOnce(Weak<Mutex<World>>) -> World) -> Self {
        let world = Arc::new_cyclic(|me| Mutex::new(make(me.clone())));
        Self { sim, world }
    }

    /// The world.
    pub fn world(&self) -> MutexGuard<'_, World> {
        lock(&self.world)
    }
}

/// By how much the clocks of two managers differ at the start.
const HOURS: Micros = 5 * 3_600_000_000;

/// One manager's answer that a primary is down.
pub struct DownVote {
    /// The manager that answered.
    pub voter: u64,
    /// The server.
    pub primary: ServerName,
    /// When the leader sent its question, on the world's clock.
    pub asked: Micros,
}

/// The simulated world.
pub struct World {
    /// Time and tasks.
    pub sim: Sim,
    /// Chance.
    pub rng: Rng,
    /// The one cluster that the managers look after.
    pub cluster: ClusterName,
    /// Its definition at the start.
    pub definition: ClusterDefinition,
    /// Names of the servers by their place.
    pub names: Vec<ServerName>,
    /// The servers.
    pub servers: Vec<Server>,
    /// Their hosts.
    pub hosts: Vec<Host>,
    /// Their guards, in runs that have some.
    pub guards: BTreeMap<Ix, Warden>,
    /// The binlog witnesses, whether or not the cluster's configuration has them.
    pub witnesses: Vec<Witness>,
    /// The destinations of publishers, by name.
    pub stores: BTreeMap<String, crate::publisher::Store>,
    /// Wires.
    pub network: Network,
    /// The managers' log.
    pub consensus: Consensus,
    /// The managers.
    pub managers: BTreeMap<u64, Manager>,
    /// What applications wrote and were told.
    pub ledger: Ledger,
    /// How long an application waits for the answer to a write.
    pub client_patience: Micros,
    /// Files on their way from one host to another, by name.
    pub uploads: BTreeMap<String, Vec<LogEvent>>,
    /// Sessions that still hold the lock, as the same process's next step comes soon.
    pub held: BTreeMap<(Owner, Ix), Held>,
    /// Managers look in advance whether they can log in to the hosts, and rely on it.
    pub knows_hosts: bool,
    /// systemd runs each mysqld.
    pub has_units: bool,
    /// No person acts from now on, so the invariant `needless` samples status. The function may falsify each sample.
    pub unattended: Option<fn(&mut conclave_search::Status)>,
    /// Servers that another one stands in for at their address.
    pub away: BTreeMap<Ix, Server>,
    /// What an administrator wrote on replicas.
    pub errant: Vec<Trx>,
    /// The servers on which a story has run an operator's statements.
    pub(crate) touched: std::collections::BTreeSet<Ix>,
    /// The transactions that are no plain inserts.
    pub tables: crate::rows::Tables,
    /// The version of the replication password on the servers, and in the managers' secrets.
    pub passwords: (u32, u32),
    /// The load of the managers' other clusters.
    pub load: Load,
    /// Relay logs keep their applied transactions until they are discarded, as a relay log file that is not yet full does.
    pub keeps_applied: bool,
    /// How often weeks have passed, after which every audit is due.
    pub weeks: u64,
    /// The sum of all quiet spans, by which [`World::clock`] is ahead of the executor's time.
    pub quiet: Micros,
    /// The failovers and switchovers that operators have asked for.
    pub requests: Vec<OperatorRequest>,
    /// The commands that operators have given.
    pub orders: Vec<Command>,
    /// The votes that a primary is down.
    pub down_votes: Vec<DownVote>,
    /// The closed attempts that the cluster's history has dropped.
    pub forgotten: Vec<Attempt>,
    /// A fault that waits for its moment.
    pub ambush: Option<Ambush>,
    /// A statement that one server never completes.
    pub obstacle: Option<crate::obstacle::Obstacle>,
    /// The statements that managers have sent, each with its server; `None`: not wanted.
    pub statements: Option<Vec<(Ix, conclave_core::ports::SqlAction)>>,
    /// The invariants, watching.
    pub checker: Checker,
    /// Readable lines of what happened; `None`: not wanted.
    pub trace: Option<Vec<String>>,
    me: Weak<Mutex<World>>,
    last_number: u64,
    /// Every step that was ever planned, and its goal.
    pub goals: BTreeMap<StepId, StepKind>,
    /// How often scripts were called, by key.
    pub calls: BTreeMap<StepId, u64>,
    /// How many calls in a hundred fail, and how many never end by themselves.
    pub hook_trouble: (u64, u64),
    /// A script that is told of a new primary opens it for writes.
    pub scripts_open: bool,
    /// The hosts' power switches.
    pub switches: crate::power::Switches,
}

impl World {
    /// A world with nothing going on yet.
    pub fn new(
        me: Weak<Mutex<World>>,
        sim: Sim,
        seed: u64,
        definition: ClusterDefinition,
        managers: u64,
    ) -> Self {
        let names: Vec<ServerName> = definition.servers.iter().map(|s| s.name.clone()).collect();
        let uuid = |ix: usize| format!("00000000-0000-0000-0000-{:012}", ix + 1);
        let uuids: Vec<String> = (0..names.len()).map(uuid).collect();
        let server = |(ix, s): (Ix, &conclave_core::model::ServerDefinition)| {
            Server::new(ix, uuids.clone(), (s.host.clone(), s.port))
        };
        let cluster = definition.name.clone();
        let mode = definition.mode;
        Self {
            rng: Rng::new(seed),
            servers: definition.servers.iter().enumerate().map(server).collect(),
            hosts: names.iter().map(|_| Host::default()).collect(),
            guards: BTreeMap::new(),
            witnesses: Vec::new(),
            stores: BTreeMap::new(),
            network: Network::default(),
            consensus: Consensus::new(1..=managers),
            managers: (1..=managers)
                .map(|id| (id, Manager::new(id, sim.process(), id * HOURS, managers)))
                .collect(),
            ledger: Ledger::default(),
            client_patience: 2_000_000,
            uploads: BTreeMap::new(),
            held: BTreeMap::new(),
            knows_hosts: false,
            has_units: false,
            unattended: None,
            away: BTreeMap::new(),
            errant: Vec::new(),
            touched: Default::default(),
            tables: Default::default(),
            passwords: (0, 0),
            load: Load::default(),
            keeps_applied: false,
            weeks: 0,
            quiet: 0,
            requests: Vec::new(),
            orders: Vec::new(),
            down_votes: Vec::new(),
            forgotten: Vec::new(),
            ambush: None,
            obstacle: None,
            statements: None,
            checker: Checker::new(mode),
            trace: None,
            names,
            definition,
            cluster,
            sim,
            me,
            last_number: 0,
            goals: BTreeMap::new(),
            calls: BTreeMap::new(),
            hook_trouble: (0, 0),
            scripts_open: false,
            switches: Default::default(),
        }
    }

    /// The handle on this world.
    pub fn ctx(&self) -> Ctx {
        // The world is only ever reached through a handle, so one exists.
        let world = self.me.upgrade().unwrap_or_else(|| unreachable!("a world without a handle"));
        Ctx { sim: self.sim.clone(), world }
    }

    /// A number that nothing else has.
    pub fn number(&mut self) -> u64 {
        self.last_number += 1;
        self.last_number
    }

    /// Where that server is in the definition.
    pub fn ix(&self, name: &ServerName) -> Option<Ix> {
        self.names.iter().position(|known| known == name)
    }

    /// The connection of each replica and witness, with the number by which its source knows it.
    pub fn wires(&self) -> impl Iterator<Item = (Ix, Wire)> {
        let of_replicas =
            self.servers.iter().filter_map(|it| Some((it.ix, it.link.as_ref()?.wire?)));
        let witnesses = (witness::FIRST..).zip(&self.witnesses);
        of_replicas.chain(witnesses.filter_map(|(client, it)| Some((client, it.wire?))))
    }

    /// The numbers by which a server knows the replicas and the witnesses.
    pub(crate) fn replication_clients(&self) -> impl Iterator<Item = Ix> + use<> {
        (0..self.servers.len()).chain((witness::FIRST..).take(self.witnesses.len()))
    }

    /// The newest agreed state of the cluster.
    pub fn state(&self) -> Option<ClusterState> {
        self.consensus.newest().get(&self.cluster).cloned()
    }

    /// Every attempt on the cluster, oldest first, also those that its history has dropped.
    pub fn attempts(&self) -> Vec<Attempt> {
        let state = self.state();
        let kept = state.iter().flat_map(|it| it.closed().chain(&it.attempt));
        let mut all: Vec<Attempt> = self.forgotten.iter().chain(kept).cloned().collect();
        all.sort_by_key(Attempt::epoch);
        all
    }

    fn look_at<T>(&self, look: impl FnOnce(&ClusterState) -> T) -> Option<T> {
        self.consensus.newest().get(&self.cluster).map(look)
    }

    /// The newest epoch; zero before the first attempt.
    pub fn epoch(&self) -> u64 {
        self.look_at(|cluster| cluster.epoch.0).unwrap_or(0)
    }

    /// An attempt is open.
    pub fn is_failing_over(&self) -> bool {
        self.look_at(|cluster| cluster.attempt.is_some()).unwrap_or(false)
    }

    /// Where the agreed primary is; the first server if there is none.
    pub fn primary(&self) -> Ix {
        let primary = self.look_at(|cluster| self.ix(cluster.primary()?));
        primary.flatten().unwrap_or(0)
    }

    /// Adds a line to the trace, if one is wanted.
    pub fn note(&mut self, line: impl FnOnce(&World) -> String) {
        if self.trace.is_some() {
            let line = format!("{} {}", stamp(self.sim.now()), line(self));
            if let Some(trace) = &mut self.trace {
                trace.push(line);
            }
        }
    }

    /// Shows an event to every invariant.
    pub fn emit(&mut self, event: Event) {
        let mut checker = std::mem::take(&mut self.checker);
        let before = checker.violations.len();
        checker.see(&event, self);
        for violation in &checker.violations[before..] {
            self.note(|_| format!("VIOLATION {violation}"));
        }
        self.checker = checker;
    }
}

/// A moment as `seconds.microseconds`.
pub fn stamp(at: Micros) -> String {
    format!("{:4}.{:06}", at / 1_000_000, at % 1_000_000)
}
