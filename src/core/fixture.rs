//! Small whole values for unit tests: a cluster of three in `quorum` mode, its servers as they look
//! when all is well, and an attempt walked through its stages by commands alone.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use crate::{
    decide::{ClusterView, View},
    model::process::{Process, ProcessWatch, Signs},
    model::{
        Actor, Answer, Applier, Attempt, Backing, Ballot, BinlogServer, Boot, Cause,
        ClusterDefinition, CountedBallot, Election, Epoch, Evidence, GtidSet, Guard, Hearing,
        Inbound, Lease, LinkOptions, LogPoint, ManagerId, Micros, Millis, Mode, Mono, Nonce,
        Observation, Obstacle, Opening, Policy, PromotionRule, Receiver, ReplicaFacts, SemiSync,
        ServerDefinition, ServerFacts, ServerName, SshTarget, StepEvidence, StepId, StepOutcome,
        Tally, Term, Vip, WitnessDefinition,
    },
    observe::{Frame, Observer},
    state::{ClusterState, Command, GroupState, Planned, Reply},
};

/// Now, in every view made here.
pub const NOW: Mono = Mono(100_000_000);

/// The term in which commands are applied.
pub const TERM: u64 = 5;

pub fn uuid(server: u64) -> String {
    format!("00000000-0000-0000-0000-{server:012}")
}

/// Transactions 1 to `last` of a server.
pub fn run(server: u64, last: u64) -> GtidSet {
    GtidSet::run(&uuid(server), 1, last)
}

pub fn name(server: u64) -> ServerName {
    ServerName(format!("db{server}"))
}

pub fn names(servers: &[u64]) -> BTreeSet<ServerName> {
    servers.iter().map(|server| name(*server)).collect()
}

pub fn ann() -> Actor {
    Actor::Operator { name: "ann".into() }
}

pub fn vip() -> Vip {
    Vip { address: "10.0.0.100".into(), prefix: 24, interface: "eth0".into(), agent: None }
}

fn server(number: u64) -> ServerDefinition {
    let host = format!("10.0.0.{number}");
    ServerDefinition {
        name: name(number),
        host: host.clone(),
        port: 3306,
        rack: format!("r{number}"),
        promotion: PromotionRule::Allow,
        acker: true,
        replication_account: format!("repl{number}"),
        ssh: Some(SshTarget { host, port: 22, user: "root".into() }),
        data_dir: "/var/lib/mysql".into(),
        log_bin: None,
        service: None,
        script_host: None,
        pid_file: None,
        may_lag: false,
        may_be_left_behind: false,
        admin_account: None,
    }
}

/// `app1`: db1, db2 and so on, one acknowledgement.
pub fn definition(servers: u64) -> ClusterDefinition {
    ClusterDefinition {
        name: "app1".into(),
        mode: Mode::Quorum,
        acks: 1,
        admin_account: "conclave".into(),
        servers: (1..=servers).map(server).collect(),
        binlog_servers: Vec::new(),
        writer: Some(vip()),
        readers: Vec::new(),
        hooks: Vec::new(),
        mail: None,
        policy: Policy { last_failover_minutes: 0, ..Policy::default() },
    }
}

/// `w1`, `w2` and so on. Each one is on the host of the server with the same number.
pub fn witness(number: u64) -> WitnessDefinition {
    WitnessDefinition {
        name: ServerName(format!("w{number}")),
        host: format!("10.0.0.{number}"),
        port: WitnessDefinition::PORT,
        replication_account: format!("repl_w{number}"),
    }
}

/// Two servers and three witnesses, with two acknowledgements.
pub fn witnessed() -> ClusterDefinition {
    let mut definition = ClusterDefinition { acks: 2, ..definition(2) };
    definition.policy.witnesses = (1..=3).map(witness).collect();
    definition
}

/// A host that keeps a copy of the binary log.
pub fn binlog_server() -> BinlogServer {
    let ssh = SshTarget { host: "10.0.0.9".into(), port: 22, user: "root".into() };
    BinlogServer { name: "binlog1".into(), ssh, log_bin: "/binlogs/".into() }
}

/// A group to which commands are applied one after the other.
pub struct Group {
    pub state: GroupState,
    pub index: u64,
    /// All that was proposed.
    pub log: Vec<Command>,
}

impl Group {
    /// Nothing is defined yet.
    pub fn empty() -> Self {
        Self {
            state: GroupState { format: GroupState::SUPPORTED, ..GroupState::default() },
            index: 0,
            log: Vec::new(),
        }
    }

    /// That definition, with db1 adopted as primary.
    pub fn with(definition: ClusterDefinition) -> Self {
        let mut group = Self::empty();
        let uuids = (1..=definition.servers.len() as u64).map(|n| (name(n), uuid(n))).collect();
        let define = Command::ApplyDefinition {
            definition: Box::new(definition),
            replaces: None,
            actor: ann(),
        };
        assert_eq!(group.apply(define), Reply::Version { version: 1 });
        let (cluster, primary, executed) = ("app1".into(), name(1), run(1, 5));
        let adopt = Command::Adopt { cluster, primary, executed, uuids };
        assert_eq!(group.apply(adopt), Reply::Ok);
        group
    }

    /// Three servers, db1 primary.
    pub fn adopted() -> Self {
        Self::with(definition(3))
    }

    pub fn apply(&mut self, command: Command) -> Reply {
        self.apply_in(TERM, command)
    }

    pub fn apply_in(&mut self, term: u64, command: Command) -> Reply {
        self.index += 1;
        self.log.push(command.clone());
        self.state.apply(self.index, term, command)
    }

    pub fn cluster(&self) -> &ClusterState {
        &self.state.clusters[&"app1".into()]
    }

    pub fn cluster_mut(&mut self) -> &mut ClusterState {
        self.state.clusters.get_mut(&"app1".into()).expect("app1 is defined")
    }

    pub fn attempt(&self) -> &Attempt {
        self.cluster().attempt.as_ref().expect("an attempt is open")
    }

    /// Opens an attempt with the steps that tick would plan.
    pub fn open(&mut self) -> Reply {
        let steps = crate::decide::rules::failover::stage::freeze(self.cluster());
        let expected = self.cluster().epoch;
        let opening = Box::new(opening(expected));
        self.apply(Command::OpenAttempt { cluster: "app1".into(), expected, opening, steps })
    }

    /// The steps whose goal has that code.
    pub fn steps(&self, code: &str) -> Vec<StepId> {
        let steps = self.attempt().steps.iter().filter(|step| step.goal.code() == code);
        steps.map(|step| step.id).collect()
    }

    pub fn begin(&mut self, step: StepId) -> Reply {
        self.apply(Command::BeginStep { cluster: "app1".into(), step })
    }

    pub fn end(&mut self, step: StepId, outcome: StepOutcome) -> Reply {
        self.apply(end_step(step, TERM, outcome))
    }

    /// Begins and ends every step of that code with its goal met.
    pub fn meet(&mut self, code: &str, executed: &GtidSet) {
        for step in self.steps(code) {
            assert_eq!(self.begin(step), Reply::Ok);
            assert_eq!(self.end(step, met(executed)), Reply::Ok);
        }
    }

    /// An attempt in stage Recover: db2 is elected, db3 acknowledges.
    pub fn elected() -> Self {
        let mut group = Self::adopted();
        group.open();
        group.meet("stop_receiver", &run(1, 9));
        group.meet("fence", &GtidSet::empty());
        group.elect();
        group
    }

    /// Elects db2, which has everything to apply.
    pub fn elect(&mut self) {
        let election = election();
        let steps = crate::decide::rules::failover::stage::recover(&election, &GtidSet::empty());
        let reply = self.apply(Command::Elect {
            cluster: "app1".into(),
            epoch: Epoch(1),
            election: Box::new(election),
            steps,
            at_us: Some(Micros(10)),
        });
        assert!(matches!(reply, Reply::Opened { .. }), "{reply}");
    }

    /// An attempt past the point of no return.
    pub fn passed() -> Self {
        let mut group = Self::elected();
        group.pass();
        group
    }

    /// Applies what there is and passes the point of no return.
    pub fn pass(&mut self) {
        self.meet("apply", &run(1, 9));
        let view = ClusterView::default();
        let steps =
            crate::decide::rules::failover::stage::promote(self.cluster(), &view, &election());
        let reply = self.apply(Command::PassPointOfNoReturn {
            cluster: "app1".into(),
            epoch: Epoch(1),
            executed: run(1, 9),
            steps,
            at_us: Some(Micros(20)),
        });
        assert!(matches!(reply, Reply::Opened { .. }), "{reply}");
    }

    /// An attempt whose candidate takes writes.
    pub fn repointing() -> Self {
        let mut group = Self::passed();
        for code in ["detach", "follow", "open_for_writes", "take_vip"] {
            group.meet(code, &run(1, 9));
        }
        let reply = group.apply(Command::EnterRepoint {
            cluster: "app1".into(),
            epoch: Epoch(1),
            steps: Vec::new(),
            at_us: Some(Micros(30)),
        });
        assert!(matches!(reply, Reply::Opened { .. }), "{reply}");
        group
    }

    /// An attempt that is being undone.
    pub fn undoing() -> Self {
        let mut group = Self::adopted();
        group.open();
        group.meet("stop_receiver", &run(1, 9));
        let steps =
            crate::decide::rules::failover::stage::undo(group.cluster(), group.attempt(), "");
        let reply = group.apply(undo(steps));
        assert!(matches!(reply, Reply::Opened { .. }), "{reply}");
        group
    }
}

pub fn undo(steps: Vec<Planned>) -> Command {
    let (cluster, epoch) = ("app1".into(), Epoch(1));
    Command::Undo { cluster, epoch, why: "a test".into(), steps, at_us: None }
}

pub fn end_step(step: StepId, term: u64, outcome: StepOutcome) -> Command {
    Command::EndStep {
        cluster: "app1".into(),
        step,
        begun_in: Term(term),
        outcome,
        took_us: Micros(1000),
        at_us: Some(Micros(5)),
    }
}

pub fn met(executed: &GtidSet) -> StepOutcome {
    let evidence = StepEvidence::Server {
        executed: executed.clone(),
        received: executed.clone(),
        read_only: true,
        uptime_seconds: None,
        waited_for: None,
        closing: None,
        applied: None,
    };
    StepOutcome::Done { evidence }
}

pub fn failed() -> StepOutcome {
    StepOutcome::failed("a test".into())
}

/// A run that failed at that.
pub fn failed_at(obstacle: Obstacle) -> StepOutcome {
    StepOutcome::failed_at(obstacle, "a test".into())
}

/// db2 elected, db3 acknowledges, nothing to catch up.
pub fn election() -> Election {
    Election {
        candidate: name(2),
        donor: None,
        target: run(1, 9),
        recruits: names(&[2, 3]),
        sealed: BTreeSet::new(),
        ackers: names(&[3]),
        acks: 1,
        ranking: Vec::new(),
        loss: String::new(),
        rescues: Vec::new(),
        levels_all: false,
        may_lack_rows: false,
        tails: Default::default(),
        link: None,
        errant: BTreeMap::new(),
    }
}

pub fn opening(epoch: Epoch) -> Opening {
    Opening {
        cause: Cause::PrimaryDown,
        actor: Actor::Group,
        tally: tally(epoch, [Answer::Down, Answer::Down, Answer::Up]),
        wanted: None,
        asserted_dead: false,
        interval_waived: false,
        leaves_read_only: false,
        detected_us: Micros(60_000),
        verdict_us: Micros(1_000),
        at_ms: 0,
        wall_ms: 1_700_000_000_000,
        accepts_loss: false,
    }
}

/// Fresh ballots about db1; both replicas are disconnected from it.
pub fn tally(epoch: Epoch, answers: [Answer; 3]) -> Tally {
    let hearing =
        BTreeMap::from([(name(2), Hearing::Disconnected), (name(3), Hearing::Disconnected)]);
    let ballot = |(id, answer)| {
        let ballot = Ballot {
            manager: ManagerId(id),
            nonce: Nonce(7),
            answer,
            evidence: Evidence::NotProbed,
            hearing: hearing.clone(),
            vouched: names(&[2, 3]),
            is_restarted: false,
            cannot_commit: false,
            committed: Default::default(),
            is_unarmed: false,
            unarmed_age: None,
            misses_vip: false,
            sight: None,
            lacks: Default::default(),
            routes: BTreeSet::new(),
        };
        (ManagerId(id), CountedBallot { ballot, age: Micros(1_000) })
    };
    Tally {
        primary: name(1),
        epoch,
        nonce: Nonce(7),
        voters: (1..=3).map(ManagerId).collect(),
        ballots: (1..).zip(answers).map(ballot).collect(),
    }
}

/// A primary that takes writes with semi-sync on.
pub fn primary_facts(server: u64, executed: GtidSet) -> ServerFacts {
    ServerFacts {
        uuid: uuid(server),
        version: "9.7.4".into(),
        server_id: server as u32,
        uptime_seconds: 10_000,
        read_only: false,
        super_read_only: false,
        offline: false,
        gtid_mode: true,
        log_bin: true,
        log_replica_updates: true,
        sync_binlog: 1,
        flush_log: 1,
        sync_relay_log: 1,
        stop_timeout_s: Some(31_536_000),
        skips_replica_start: true,
        boot: Boot::ReadOnly,
        inbound: Some(Inbound {
            dumps: vec!["repl2".into(), "repl3".into()],
            connected: BTreeSet::from(["repl2".into(), "repl3".into()]),
            ..Inbound::default()
        }),
        executed,
        purged: GtidSet::empty(),
        replica: None,
        rescue: None,
        conditions: Default::default(),
        rescued_to: None,
        settings: Default::default(),
        log_end: None,
        relay_log: "/data/relay".into(),
        semi_sync: Some(SemiSync {
            has_source: true,
            has_replica: true,
            source_enabled: true,
            acks: 1,
            timeout_ms: 86_400_000,
            after_sync: true,
            wait_no_replica: true,
            ..SemiSync::default()
        }),
    }
}

/// A replica of `source` that acknowledges.
pub fn replica_facts(server: u64, source: u64, executed: GtidSet) -> ServerFacts {
    ServerFacts {
        read_only: true,
        super_read_only: true,
        replica: Some(ReplicaFacts {
            account: format!("repl{server}"),
            source_host: format!("10.0.0.{source}"),
            source_port: 3306,
            source_uuid: uuid(source),
            receiver: Receiver::On,
            receiver_error: None,
            applier: Applier::On,
            retrieved: GtidSet::empty(),
            read_to: LogPoint { file: "binlog.000003".into(), position: 157 },
            applied_to: LogPoint { file: "binlog.000003".into(), position: 157 },
            is_untold: false,
            lag_seconds: Some(0),
            delay_seconds: 0,
            until: None,
            heartbeats: 4,
            auto_position: true,
            filters: String::new(),
            options: LinkOptions::default(),
        }),
        inbound: Some(Inbound::default()),
        semi_sync: Some(SemiSync {
            has_source: true,
            has_replica: true,
            replica_enabled: true,
            replica_active: true,
            ..SemiSync::default()
        }),
        ..primary_facts(server, executed)
    }
}

/// The same server if it were MariaDB's.
pub fn of_mariadb(facts: ServerFacts) -> ServerFacts {
    ServerFacts { version: "11.8.6-MariaDB-log".into(), ..facts }
}

/// The same server on a release of MariaDB that is too old for mode `quorum`.
pub fn of_old_mariadb(facts: ServerFacts) -> ServerFacts {
    ServerFacts { version: "10.6.18-MariaDB-log".into(), ..facts }
}

/// A guard with a lease of 15 s, and a watchdog behind it or nothing.
pub fn guard(is_backed: bool) -> Guard {
    let backing = match is_backed {
        true => Backing::Watchdog { name: "/dev/watchdog".into() },
        false => Backing::Nothing { why: "its guard has no watchdog".into() },
    };
    Guard {
        run: "a".into(),
        lease: Lease(Millis(15_000)),
        backing,
        has_closed: false,
        keeps_waits: false,
    }
}

/// Changes the link of a replica.
pub fn link(facts: &mut ServerFacts) -> &mut ReplicaFacts {
    facts.replica.as_mut().expect("it is a replica")
}

/// A look that began 100 ms ago.
pub fn look(server: u64, facts: ServerFacts) -> Observation {
    Observation { server: name(server), at: NOW.minus(Millis(100)), seen: Ok(facts) }
}

/// A look that failed.
pub fn no_look(server: u64) -> Observation {
    let seen = Err("connection refused".into());
    Observation { server: name(server), at: NOW.minus(Millis(100)), seen }
}

/// A leader's view of a group, seeing what the looks say.
pub fn view(group: &Group, looks: impl IntoIterator<Item = Observation>) -> View {
    let seen = ClusterView {
        observations: looks.into_iter().map(|look| (look.server.clone(), look)).collect(),
        last_ask: Some(NOW),
        seen_writable: Some(NOW.minus(Millis(5000))),
        vouched: group
            .cluster()
            .primary_terms
            .iter()
            .flat_map(|primary_term| primary_term.ackers.clone())
            .collect(),
        vips: BTreeMap::from([(vip().address, Ok(uuid(1)))]),
        progress_at: NOW,
        lives: ended(),
        process: group.cluster().primary().map(|it| host_says(it, Process::Killed)),
        ..ClusterView::default()
    };
    let mut observer = Observer::new(ManagerId(1), NOW);
    observer.lead(Some(Term(TERM)), NOW);
    let mut view = observer.empty_view(frame(group, NOW));
    view.clusters.insert("app1".into(), seen);
    view
}

/// Each host says that nothing starts its mysqld. That counts for a server that does not answer.
pub fn ended() -> BTreeMap<ServerName, (Mono, crate::model::process::Life)> {
    (1..=9).map(|it| (name(it), (NOW, crate::model::process::Life::Ended))).collect()
}

/// The answer of a server's host, directly after the server's last answer.
pub fn host_says(server: &ServerName, answer: Process) -> ProcessWatch {
    let mut watch = ProcessWatch::new(server.clone(), NOW);
    watch.record(Some(answer), Signs { answered_at: Some(NOW), ..Signs::default() }, NOW);
    watch
}

/// A group of three managers at that time.
pub fn frame(group: &Group, now: Mono) -> Frame {
    Frame {
        voters: (1..=3).map(ManagerId).collect(),
        format: group.state.format,
        group: Arc::new(group.state.clone()),
        now,
        wall_ms: 1_700_000_000_000,
    }
}

/// Three servers as they should be.
pub fn healthy() -> Vec<Observation> {
    vec![
        look(1, primary_facts(1, run(1, 9))),
        look(2, replica_facts(2, 1, run(1, 9))),
        look(3, replica_facts(3, 1, run(1, 9))),
    ]
}

/// db1 is gone; the others lost it.
pub fn bereft() -> Vec<Observation> {
    let mut looks = healthy();
    looks[0] = no_look(1);
    for look in &mut looks[1..] {
        link(look.seen.as_mut().expect("it was reached")).receiver = Receiver::Connecting;
    }
    looks
}

/// Compares a generated table of the manual with `rows`. A comment above the table names its `source`. `REWRITE=1`
/// writes the rows.
pub fn check_table(page: &str, source: &str, rows: impl IntoIterator<Item = String>) {
    let path = format!("{}/../../docs/{page}", env!("CARGO_MANIFEST_DIR"));
    let text = std::fs::read_to_string(&path).unwrap();
    let mut lines: Vec<String> = text.lines().map(str::to_owned).collect();
    let comment =
        lines.iter().position(|it| it.starts_with("<!-- Generated") && it.contains(source));
    // An empty line and the table's two head lines follow the comment.
    let first = comment.unwrap_or_else(|| panic!("{page} has no table from {source}")) + 4;
    let count = lines[first..].iter().take_while(|it| it.starts_with('|')).count();
    lines.splice(first..first + count, rows);
    let wanted = lines.join("\n") + "\n";
    if std::env::var_os("REWRITE").is_some() {
        return std::fs::write(path, wanted).unwrap();
    }
    assert!(
        text == wanted,
        "the table from {source} in {page} is out of date; REWRITE=1 writes it"
    );
}
