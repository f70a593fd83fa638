//! Hand-made groups for tests: real states, made by real commands, and views of them.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use conclave_core::{
    decide::{ClusterView, View, view::WitnessProbe},
    model::{
        Actor, Answer, Applier, Ballot, Boot, Cause, Closing, ClusterDefinition, ClusterName,
        CountedBallot, Election, Epoch, Evidence, FailoverId, GtidSet, Hearing, Holding, Inbound,
        LinkOptions, LogPoint, ManagerId, Micros, Millis, Mono, Nonce, Observation, Opening,
        Outcome, Ranked, Receiver, ReplicaFacts, SemiSync, ServerFacts, ServerName, StepEvidence,
        StepId, StepKind, StepOutcome, Switchover, Tally, Term, Vip, WitnessCopy,
        WitnessDefinition, WitnessDuty, WitnessFacts, WitnessSource, WitnessTask,
    },
    state::{Command, GroupState, Planned, Reply},
};
use conclave_raft::{Follower, Leader, MemberNode, Role, Status};

use super::handle::Snapshot;
use crate::config;

const TOO_FEW_STOPPED: &str = "only the receiver(s) of db2 were confirmed as stopped, which is too few to \
                               rule out the loss of committed writes";

/// Identities of db1 to db3.
pub const UUIDS: [&str; 3] = [
    "3e11fa47-71ca-11e1-9e33-c80aa9429561",
    "4f22fa47-71ca-11e1-9e33-c80aa9429562",
    "5a33fa47-71ca-11e1-9e33-c80aa9429563",
];

const NOW: Mono = Mono(1_000_000_000);

/// The cluster of the sample.
pub fn app1() -> ClusterName {
    "app1".into()
}

/// A story: commands with rising index, in a term.
pub struct Story {
    pub group: GroupState,
    index: u64,
    pub term: u64,
}

impl Story {
    /// The sample's cluster, with db1 adopted.
    pub fn adopted() -> Self {
        Self::adopted_with(|_| {})
    }

    /// The same with three admitted witnesses.
    pub fn witnessed() -> Self {
        let mut story = Self::adopted_with(|definition| {
            let witness = |number| WitnessDefinition {
                name: format!("w{number}").as_str().into(),
                host: format!("192.0.2.1{number}"),
                port: WitnessDefinition::PORT,
                replication_account: format!("repl_w{number}"),
            };
            (definition.acks, definition.policy.witnesses) = (2, (1..=3).map(witness).collect());
        });
        let mut cluster = story.group.clusters.remove(&app1()).unwrap().into_inner();
        for (name, witness) in &mut cluster.witnesses {
            (witness.copy, witness.is_admitted) =
                (Some(WitnessTask::copy_id(name.as_str(), 1)), true);
        }
        cluster.primary_terms[0].acks = 2;
        story.group.clusters.insert(app1(), cluster.into());
        story
    }

    /// The sample's cluster after a change of its definition, with db1 adopted.
    pub fn adopted_with(change: impl FnOnce(&mut ClusterDefinition)) -> Self {
        let text = include_str!("../../deploy/samples/app1.toml");
        let mut definition = config::cluster::parse("app1.toml", text).unwrap();
        change(&mut definition);
        let count = definition.servers.len();
        let mut story = Self {
            group: GroupState { format: GroupState::SUPPORTED, ..GroupState::default() },
            index: 1,
            term: 4,
        };
        story.tell(Command::ApplyDefinition {
            definition: Box::new(definition),
            replaces: None,
            actor: alice(),
        });
        let uuids = ["db1", "db2", "db3"].map(ServerName::from).into_iter().zip(UUIDS).take(count);
        story.tell(Command::Adopt {
            executed: GtidSet::run(UUIDS[0], 1, 4000),
            cluster: app1(),
            primary: "db1".into(),
            uuids: uuids.map(|(name, uuid)| (name, uuid.to_owned())).collect(),
        });
        story
    }

    /// Applies a command that must be taken.
    pub fn tell(&mut self, command: Command) -> Reply {
        self.index += 1;
        let code = command.code();
        let reply = self.group.apply(self.index, self.term, command);
        assert!(!matches!(reply, Reply::Rejected { .. }), "{code}: {reply}");
        reply
    }

    /// Begins and ends the step of that number, `at` after the opening.
    fn step(&mut self, seq: u64, outcome: StepOutcome, took: u64, at: Option<u64>) {
        let step = StepId { epoch: self.epoch(), seq };
        self.tell(Command::BeginStep { cluster: app1(), step });
        self.tell(Command::EndStep {
            cluster: app1(),
            step,
            begun_in: Term(self.term),
            outcome,
            took_us: Micros(took),
            at_us: at.map(Micros),
        });
    }

    fn epoch(&self) -> Epoch {
        self.group.clusters[&app1()].epoch
    }

    /// The primary is dead: opened, with the steps of the freeze.
    pub fn opened(&mut self, actor: Actor, cause: Cause) {
        let mut steps =
            vec![plan("db2", StepKind::StopReceiver), plan("db3", StepKind::StopReceiver)];
        steps.push(plan("db1", StepKind::Fence { vips: vec![vip()] }));
        self.tell(Command::OpenAttempt {
            cluster: app1(),
            expected: self.epoch(),
            opening: Box::new(Opening {
                cause,
                interval_waived: actor != Actor::Group,
                leaves_read_only: false,
                actor,
                tally: tally(Answer::Down),
                wanted: None,
                asserted_dead: false,
                detected_us: Micros(113_400),
                verdict_us: Micros(31_000),
                at_ms: 0,
                wall_ms: 1_767_323_045_000,
                accepts_loss: false,
            }),
            steps,
        });
    }

    /// Both receivers are stopped, and the host is fenced.
    pub fn frozen(&mut self) {
        let first = self.group.clusters[&app1()].attempt.as_ref().unwrap().steps[0].id.seq;
        self.step(first, done(4990, 5000), 8_300, Some(9_100));
        self.step(first + 1, done(5000, 5012), 9_900, Some(10_700));
        let text =
            "mysqld 4711 killed\nmysql.service is not started any more\n198.51.100.100 dropped\n";
        let evidence = StepEvidence::Host { text: text.into() };
        self.step(first + 2, StepOutcome::Done { evidence }, 61_000, Some(62_000));
    }

    /// db2 is chosen and brought level.
    pub fn elected(&mut self) {
        let target = GtidSet::run(UUIDS[0], 1, 5012);
        let ranked = |server: &str, against: &[&str], keys: &[&str]| Ranked {
            server: server.into(),
            against: against.iter().map(ToString::to_string).collect(),
            keys: keys.iter().map(ToString::to_string).collect(),
        };
        let election = Election {
            candidate: "db2".into(),
            donor: Some("db3".into()),
            target: target.clone(),
            recruits: names(&["db2", "db3"]),
            ackers: names(&["db3"]),
            acks: 1,
            ranking: vec![
                ranked("db2", &[], &["promotion = allow", "lacks 12 transactions", "rack r2"]),
                ranked("db3", &["promotion = never"], &[]),
            ],
            loss: String::new(),
            rescues: Vec::new(),
            sealed: BTreeSet::new(),
            levels_all: false,
            may_lack_rows: false,
            tails: Default::default(),
            errant: Default::default(),
            link: None,
        };
        let steps = vec![
            plan("db2", StepKind::CatchUp { donor: "db3".into(), target: target.clone() }),
            plan("db2", StepKind::Apply { target }),
        ];
        self.tell(Command::Elect {
            cluster: app1(),
            epoch: self.epoch(),
            election: Box::new(election),
            steps,
            at_us: Some(Micros(62_400)),
        });
        let first = self.last_step() - 1;
        self.step(first, done(4990, 5012), 21_000, Some(84_000));
        self.step(first + 1, done(5012, 5012), 12_000, Some(97_000));
    }

    /// Past the point of no return, open for writes, db3 behind it, closed.
    pub fn promoted(&mut self) {
        let epoch = self.epoch();
        let open = StepKind::OpenForWrites {
            acks: 1,
            ackers: names(&["db3"]),
            recruits: names(&["db2", "db3"]),
        };
        self.tell(Command::PassPointOfNoReturn {
            cluster: app1(),
            epoch,
            executed: GtidSet::run(UUIDS[0], 1, 5012),
            steps: vec![
                plan("db3", follow("db2")),
                plan("db2", open),
                plan("db2", StepKind::TakeVip { vip: vip() }),
            ],
            at_us: Some(Micros(98_000)),
        });
        let first = self.last_step() - 2;
        self.step(first, done(5012, 5012), 30_000, Some(129_000));
        let evidence = StepEvidence::Server {
            executed: GtidSet::run(UUIDS[0], 1, 5012),
            received: GtidSet::run(UUIDS[0], 1, 5012),
            read_only: false,
            uptime_seconds: None,
            waited_for: None,
            closing: None,
            applied: None,
        };
        self.step(first + 1, StepOutcome::Done { evidence }, 14_000, Some(144_000));
        let evidence = StepEvidence::Host { text: "vip 198.51.100.100 taken on eth0\n".into() };
        self.step(first + 2, StepOutcome::Done { evidence }, 40_000, Some(185_000));
        self.tell(Command::EnterRepoint {
            cluster: app1(),
            epoch,
            steps: Vec::new(),
            at_us: Some(Micros(186_000)),
        });
        self.tell(Command::CloseAttempt {
            cluster: app1(),
            epoch,
            outcome: Outcome::Promoted { left_behind: BTreeSet::new() },
            at_us: Some(Micros(187_500)),
        });
    }

    /// An operator has db1 replaced by db2. If its leader `is_lost` while writes are being ended, the
    /// next one goes on, which saw the opening, too.
    pub fn switched(&mut self, is_lost: bool) {
        let epoch = self.epoch();
        let asked = Switchover {
            deadline_ms: Switchover::DEADLINE,
            leaves_old: false,
            cuts: false,
            long_s: None,
        };
        let close = StepKind::CloseForWrites {
            candidate: "db2".into(),
            ackers: names(&["db1", "db3"]),
            acks: 1,
        };
        self.tell(Command::OpenAttempt {
            cluster: app1(),
            expected: epoch,
            opening: Box::new(Opening {
                cause: Cause::Switchover { plan: asked },
                actor: alice(),
                tally: tally(Answer::Up),
                wanted: Some("db2".into()),
                asserted_dead: false,
                interval_waived: false,
                leaves_read_only: false,
                detected_us: Micros(0),
                verdict_us: Micros(31_000),
                at_ms: 0,
                wall_ms: 1_767_323_045_000,
                accepts_loss: false,
            }),
            steps: vec![
                plan("db2", StepKind::Level { source: "db1".into() }),
                plan("db3", follow("db2")),
                plan("db1", close),
                plan("db2", StepKind::StopReceiver),
            ],
        });
        let first = self.last_step() - 3;
        self.step(first, done(5012, 5012), 8_300, Some(9_100));
        self.step(first + 1, done(5012, 5012), 90_000, Some(100_000));
        let busy = "session 42 of app@10.0.0.9 has had a transaction open for 1 s";
        let ended = |cut: &str| StepOutcome::Done {
            evidence: StepEvidence::Server {
                executed: GtidSet::run(UUIDS[0], 1, 5012),
                received: GtidSet::run(UUIDS[0], 1, 5012),
                read_only: true,
                uptime_seconds: None,
                waited_for: None,
                closing: Some(Closing { cut: vec![cut.into()], took_us: Micros(12_000) }),
                applied: None,
            },
        };
        if is_lost {
            let step = StepId { epoch: self.epoch(), seq: first + 2 };
            self.tell(Command::BeginStep { cluster: app1(), step });
            self.term = 5;
            let StepOutcome::Done { evidence } = done(5012, 5012) else { unreachable!() };
            self.step(first + 2, StepOutcome::FoundDone { evidence }, 3_000, Some(1_600_000));
        } else {
            self.step(first + 2, ended(busy), 20_000, Some(125_000));
        }
        let at = if is_lost { 1_600_000 } else { 125_000 };
        self.step(first + 3, done(5012, 5012), 9_000, Some(at + 1_000));
        let target = GtidSet::run(UUIDS[0], 1, 5012);
        let election = Election {
            candidate: "db2".into(),
            donor: None,
            target: target.clone(),
            recruits: names(&["db2", "db3"]),
            ackers: names(&["db1", "db3"]),
            acks: 1,
            ranking: Vec::new(),
            loss: String::new(),
            rescues: Vec::new(),
            sealed: BTreeSet::new(),
            levels_all: false,
            may_lack_rows: false,
            tails: Default::default(),
            errant: Default::default(),
            link: None,
        };
        let epoch = self.epoch();
        self.tell(Command::Elect {
            cluster: app1(),
            epoch,
            election: Box::new(election),
            steps: Vec::new(),
            at_us: Some(Micros(at + 3_000)),
        });
        let open = StepKind::OpenForWrites {
            acks: 1,
            ackers: names(&["db1", "db3"]),
            recruits: names(&["db2", "db3"]),
        };
        self.tell(Command::PassPointOfNoReturn {
            cluster: app1(),
            epoch,
            executed: target,
            steps: vec![
                plan("db1", StepKind::CutClients),
                plan("db2", open),
                plan("db2", StepKind::TakeVip { vip: vip() }),
                plan("db1", follow("db2")),
            ],
            at_us: Some(Micros(at + 5_000)),
        });
        let first = self.last_step() - 3;
        self.step(first, ended("3 idle session(s) of app"), 14_000, Some(at + 20_000));
        let mut writable = done(5012, 5012);
        if let StepOutcome::Done { evidence: StepEvidence::Server { read_only, .. } } =
            &mut writable
        {
            *read_only = false;
        }
        self.step(first + 1, writable, 14_000, Some(at + 24_000));
        let evidence = StepEvidence::Host { text: "vip 198.51.100.100 taken on eth0\n".into() };
        self.step(first + 2, StepOutcome::Done { evidence }, 30_000, Some(at + 40_000));
        self.step(first + 3, done(5012, 5012), 90_000, Some(at + 120_000));
        self.tell(Command::EnterRepoint {
            cluster: app1(),
            epoch,
            steps: Vec::new(),
            at_us: Some(Micros(at + 121_000)),
        });
        self.tell(Command::CloseAttempt {
            cluster: app1(),
            epoch,
            outcome: Outcome::Promoted { left_behind: BTreeSet::new() },
            at_us: Some(Micros(at + 122_000)),
        });
    }

    /// A receiver cannot be stopped, the leader is lost, and another one undoes everything.
    pub fn aborted(&mut self) {
        let epoch = self.epoch();
        let first = self.last_step() - 2;
        self.step(first, done(4990, 5000), 8_300, Some(9_100));
        let why = "connect to db3: no answer within 1000 ms".to_owned();
        self.step(first + 1, StepOutcome::failed(why), 1_000_000, Some(1_001_000));
        let step = StepId { epoch, seq: first + 2 };
        self.tell(Command::BeginStep { cluster: app1(), step });
        self.term = 5;
        self.tell(Command::Undo {
            cluster: app1(),
            epoch,
            why: TOO_FEW_STOPPED.into(),
            steps: ["db2", "db3"].map(|server| plan(server, StepKind::ResumeReceiver)).to_vec(),
            at_us: None,
        });
        self.step(self.last_step() - 1, done(5000, 5000), 5_000, None);
        self.step(self.last_step(), done(5000, 5000), 6_000, None);
        self.tell(Command::CloseAttempt {
            cluster: app1(),
            epoch,
            outcome: Outcome::Aborted {
                why: TOO_FEW_STOPPED.into(),
                unfinished: vec!["wake on db1".into()],
            },
            at_us: None,
        });
    }

    fn last_step(&self) -> u64 {
        self.group.clusters[&app1()].next_seq - 1
    }

    /// What the leader, manager 1, sees.
    pub fn seen(&self, cluster: ClusterView) -> Snapshot {
        let raft = raft();
        Snapshot {
            view: View {
                me: ManagerId(1),
                term: Some(Term(self.term)),
                voters: voters(),
                format: self.group.format,
                group: Arc::new(self.group.clone()),
                now: NOW,
                stalled: None,
                intervals: Default::default(),
                leads_since: NOW,
                handed_at: None,
                wall_ms: 1_767_323_100_000,
                clusters: BTreeMap::from([(app1(), cluster)]),
            },
            raft: Status { term: self.term, ..raft },
        }
    }
}

/// An operator.
pub fn alice() -> Actor {
    Actor::Operator { name: "alice".into() }
}

/// The attempt of the first epoch as a request or the group opened it.
pub fn first_id() -> FailoverId {
    FailoverId { cluster: app1(), epoch: Epoch(1) }
}

fn plan(target: &str, goal: StepKind) -> Planned {
    Planned { target: target.into(), goal }
}

fn follow(source: &str) -> StepKind {
    StepKind::Follow { source: source.into(), acker: true, options: LinkOptions::default() }
}

fn vip() -> Vip {
    Vip { address: "198.51.100.100".into(), prefix: 24, interface: "eth0".into(), agent: None }
}

fn names(names: &[&str]) -> BTreeSet<ServerName> {
    names.iter().map(|name| ServerName::from(*name)).collect()
}

fn voters() -> BTreeSet<ManagerId> {
    (1..=3).map(ManagerId).collect()
}

fn done(executed: u64, received: u64) -> StepOutcome {
    StepOutcome::Done {
        evidence: StepEvidence::Server {
            executed: GtidSet::run(UUIDS[0], 1, executed),
            received: GtidSet::run(UUIDS[0], 1, received),
            read_only: true,
            uptime_seconds: None,
            waited_for: None,
            closing: None,
            applied: None,
        },
    }
}

/// Ballots on db1, or on whoever is primary; once it does not answer, the third manager is silent.
pub fn tally(answer: Answer) -> Tally {
    let evidence = |id: u64| match (answer, id) {
        (Answer::Up, _) => Evidence::Answered { age: Micros(20_000 * id) },
        (Answer::Down | Answer::Unknown, 1) => {
            Evidence::Refused { times: 3, span: Micros(110_000) }
        }
        (Answer::Down | Answer::Unknown, _) => Evidence::Silent { span: Micros(2_040_000) },
    };
    let ballot = |id: u64| {
        let hearing = [("db2", Hearing::Disconnected), ("db3", Hearing::Unknown)];
        let ballot = Ballot {
            manager: ManagerId(id),
            nonce: Nonce(77),
            committed: Default::default(),
            answer,
            evidence: evidence(id),
            hearing: match answer {
                Answer::Up => BTreeMap::new(),
                Answer::Down | Answer::Unknown => {
                    hearing.into_iter().map(|(name, heard)| (name.into(), heard)).collect()
                }
            },
            vouched: ["db2", "db3"].map(ServerName::from).into(),
            is_restarted: false,
            cannot_commit: false,
            is_unarmed: false,
            unarmed_age: None,
            misses_vip: false,
            sight: None,
            lacks: Default::default(),
            routes: BTreeSet::new(),
        };
        (ManagerId(id), CountedBallot { ballot, age: Micros(15_000 + 400 * id) })
    };
    Tally {
        primary: "db1".into(),
        epoch: Epoch(0),
        nonce: Nonce(77),
        voters: voters(),
        ballots: match answer {
            Answer::Up => (1..=3).map(ballot).collect(),
            Answer::Down | Answer::Unknown => (1..=2).map(ballot).collect(),
        },
    }
}

fn raft() -> Status {
    let node = |id: u64| MemberNode { addr: format!("192.0.2.1{id}:7300"), rack: format!("r{id}") };
    let follower = |ms| Follower {
        matched: Some(119),
        last_ack: Some(Duration::from_millis(ms)),
        uncalled: Duration::ZERO,
    };
    Status {
        id: 1,
        group: Some("0123456789abcdef0123456789abcdef".parse().unwrap()),
        role: Role::Leader,
        term: 4,
        leader: Some(Leader { id: 1, addr: "192.0.2.11:7300".into() }),
        last_log: Some(120),
        committed: Some(120),
        applied: Some(120),
        snapshot: None,
        purged: None,
        voters: (1..=3).map(|id| (id, node(id))).collect(),
        learners: BTreeMap::new(),
        followers: BTreeMap::from([(2, follower(31)), (3, follower(4_200))]),
        quorum_ack: Some(Duration::from_millis(31)),
        refusals: BTreeMap::new(),
        formats: (1..=3).map(|id| (id, GroupState::FORMAT)).collect(),
        members_since: 0,
        slow_disks: BTreeMap::new(),
        fatal: None,
    }
}

/// Looks at the servers, 120 ms ago.
pub fn looks(looks: Vec<(&str, Result<ServerFacts, String>)>) -> ClusterView {
    let observe = |(name, seen): (&str, Result<ServerFacts, String>)| {
        let server = ServerName::from(name);
        (server.clone(), Observation { server, at: NOW.minus(Micros(120_000)), seen })
    };
    let observations: BTreeMap<_, _> = looks.into_iter().map(observe).collect();
    ClusterView {
        vouched: observations.keys().cloned().collect(),
        lives: observations
            .keys()
            .map(|it| (it.clone(), (NOW, conclave_core::model::process::Life::Ended)))
            .collect(),
        observations,
        seen_writable: Some(NOW),
        ..ClusterView::default()
    }
}

/// A probe of a witness, 100 ms ago.
pub fn probe(seen: Result<WitnessFacts, String>) -> WitnessProbe {
    WitnessProbe { at: NOW.minus(Micros(100_000)), seen }
}

/// A witness of [`Story::witnessed`] that acknowledges the commits of db1.
pub fn witness(name: &str, received: GtidSet) -> WitnessFacts {
    let source = WitnessSource {
        witness: name.into(),
        primary: "db1".into(),
        host: "198.51.100.11".into(),
        port: 3306,
        identity: UUIDS[0].into(),
        epoch: Epoch(0),
        account: format!("repl_{name}"),
        heartbeat_ms: Millis(250),
        limit_bytes: 10 << 30,
        peers: Vec::new(),
    };
    let copy = WitnessCopy {
        id: WitnessTask::copy_id(name, 1),
        source,
        duty: WitnessDuty::Acknowledge,
        is_complete: true,
        is_connected: true,
        is_paired: false,
        has_peer: false,
        fault: None,
        holding: Holding { received, purged: GtidSet::empty() },
        position: LogPoint { file: "binlog.000003".into(), position: 4711 },
        bytes: 3 << 20,
        moved_bytes: 0,
        has_other_password: false,
    };
    WitnessFacts {
        damage: None,
        version: "1.2.3".into(),
        directory: name.into(),
        token: None,
        copy: Some(copy),
        free_bytes: 20 << 30,
        unreachable: Vec::new(),
        refusals: Vec::new(),
        silent_peers: Vec::new(),
    }
}

/// A primary as `quorum` mode wants it.
pub fn primary(uuid: &str, executed: GtidSet) -> ServerFacts {
    ServerFacts {
        uuid: uuid.into(),
        version: "9.7.0".into(),
        server_id: UUIDS.iter().take_while(|it| **it != uuid).count() as u32 + 1,
        uptime_seconds: 86_400,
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
            dumps: vec!["repl_db2".into(), "repl_db3".into()],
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
        relay_log: "/var/lib/mysql/relay".into(),
        semi_sync: Some(SemiSync {
            has_source: true,
            has_replica: true,
            source_enabled: true,
            clients: 2,
            acks: 1,
            timeout_ms: 1_000_000_000_000,
            after_sync: true,
            wait_no_replica: true,
            ..SemiSync::default()
        }),
    }
}

/// A replica of the server at that address.
pub fn replica(uuid: &str, source: &str, executed: GtidSet) -> ServerFacts {
    let retrieved = executed.clone();
    ServerFacts {
        read_only: true,
        super_read_only: true,
        replica: Some(ReplicaFacts {
            account: String::new(),
            source_host: source.into(),
            source_port: 3306,
            source_uuid: String::new(),
            receiver: Receiver::On,
            receiver_error: None,
            applier: Applier::On,
            retrieved,
            read_to: LogPoint { file: "binlog.000003".into(), position: 157 },
            applied_to: LogPoint { file: "binlog.000003".into(), position: 157 },
            is_untold: false,
            lag_seconds: Some(0),
            delay_seconds: 0,
            until: None,
            heartbeats: 7,
            auto_position: true,
            filters: String::new(),
            options: LinkOptions::default(),
        }),
        semi_sync: Some(SemiSync {
            has_source: true,
            has_replica: true,
            replica_enabled: true,
            replica_active: true,
            ..SemiSync::default()
        }),
        ..primary(uuid, executed)
    }
}
