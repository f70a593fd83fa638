//! What a run starts with.

use conclave_core::model::{
    ClusterDefinition, HookDefinition, HookEvent, Hostgroups, MailDefinition, MailTls, Millis,
    Mode, Policy, PromotionRule, PublisherDefinition, PublisherKind, ServerDefinition, SshTarget,
    Vip,
};

use crate::{server::account, witness};

/// What a run starts with; everything else follows from the seed.
#[derive(Clone, Debug)]
pub struct Setup {
    /// The seed.
    pub seed: u64,
    /// How many managers.
    pub managers: u64,
    /// The cluster.
    pub definition: ClusterDefinition,
    /// Clients at the writer address.
    pub writers: u32,
    /// Pause between two writes of a client.
    pub write_every_us: u64,
    /// A restart throws away what was received and not applied.
    pub relay_log_recovery: bool,
    /// For how long the servers had been up when the run begins.
    pub age_us: u64,
    /// `gtid_mode = OFF` on all servers.
    pub goes_by_place: bool,
    /// The servers are MariaDB.
    pub is_mariadb: bool,
    /// The number of running witnesses. The definition may name some of them, now or later.
    pub witnesses: usize,
    /// systemd runs each mysqld, and starts it again after a crash.
    pub has_units: bool,
    /// The newest stored format that all managers know.
    pub format: u32,
    /// Whether readable lines are kept.
    pub trace: bool,
}

impl Setup {
    /// Three managers, and so many servers in one mode.
    pub fn new(mode: Mode, servers: usize, acks: u32) -> Self {
        let policy = Policy { last_failover_minutes: 0, ..Policy::default() };
        let definition = ClusterDefinition {
            name: "app1".into(),
            mode,
            acks,
            admin_account: "conclave".into(),
            servers: (1..=servers).map(server).collect(),
            binlog_servers: Vec::new(),
            writer: Some(vip("10.0.0.100")),
            readers: Vec::new(),
            hooks: Vec::new(),
            mail: None,
            policy,
        };
        Self {
            seed: 1,
            managers: 3,
            definition,
            writers: 2,
            write_every_us: 20_000,
            relay_log_recovery: false,
            age_us: 0,
            goes_by_place: false,
            is_mariadb: false,
            witnesses: 0,
            format: conclave_core::state::GroupState::FORMAT,
            has_units: false,
            trace: false,
        }
    }

    /// With a systemd unit on each host.
    #[must_use]
    pub fn with_units(mut self) -> Self {
        self.definition.servers.iter_mut().for_each(|it| it.service = Some("mysql".into()));
        Self { has_units: true, ..self }
    }

    /// `quorum` mode with the smallest number of servers.
    pub fn quorum() -> Self {
        Self::new(Mode::Quorum, 3, 1)
    }

    /// `quorum` mode with five servers, two of which acknowledge each commit.
    pub fn quorum_of_five() -> Self {
        Self::new(Mode::Quorum, 5, 2)
    }

    /// The cluster is in `quorum` mode and has three witnesses. A fourth one is spare. MariaDB must be chosen before.
    #[must_use]
    pub fn witnessed(mut self) -> Self {
        let definition = &mut self.definition;
        (definition.mode, definition.acks) = (Mode::Quorum, if self.is_mariadb { 1 } else { 2 });
        definition.policy.witnesses = (0..3).map(witness::definition).collect();
        definition.servers.iter_mut().for_each(|server| server.acker = !self.is_mariadb);
        Self { witnesses: 4, ..self }
    }

    /// The last two servers are a chain behind the one before them.
    #[must_use]
    pub fn chained(mut self) -> Self {
        let definition = &mut self.definition;
        for ix in definition.servers.len() - 2..definition.servers.len() {
            definition.servers[ix].acker = false;
            let [server, source] = [ix, ix - 1].map(|ix| definition.servers[ix].name.clone());
            definition.policy.layout.sources.insert(server, source);
        }
        self
    }

    /// Another seed.
    #[must_use]
    pub fn seed(self, seed: u64) -> Self {
        Self { seed, ..self }
    }

    /// Readable lines are kept.
    #[must_use]
    pub fn traced(self) -> Self {
        Self { trace: true, ..self }
    }

    /// All servers are without GTIDs.
    #[must_use]
    pub fn by_place(self) -> Self {
        Self { goes_by_place: true, ..self }
    }

    /// All servers are MariaDB.
    #[must_use]
    pub fn mariadb(self) -> Self {
        Self { is_mariadb: true, ..self }
    }

    /// The servers have been up for an hour: none of them is taken for just restarted.
    #[must_use]
    pub fn aged(self) -> Self {
        Self { age_us: 3_600_000_000, ..self }
    }

    /// One server is preferred as candidate.
    #[must_use]
    pub fn prefer(mut self, ix: usize) -> Self {
        self.definition.servers[ix].promotion = PromotionRule::Prefer;
        self
    }

    /// A script is called at every moment.
    #[must_use]
    pub fn hooked(mut self, required: bool) -> Self {
        self.definition.hooks.push(HookDefinition {
            name: "script".into(),
            on: HookEvent::ALL.into_iter().filter(|it| *it != HookEvent::Alert).collect(),
            deadline_ms: HookDefinition::DEADLINE,
            required,
            mha: None,
        });
        self
    }

    /// Each server has a fence agent. The managers check the agents only in a world that `knows_hosts`.
    #[must_use]
    pub fn with_fence_agents(mut self) -> Self {
        use conclave_core::model::Agent;
        for server in &self.definition.servers {
            let options = [("plug".to_owned(), server.name.to_string())].into();
            let agent = Agent {
                name: "fence_sim".into(),
                options,
                secrets: Default::default(),
                deadline_ms: Agent::DEADLINE,
            };
            self.definition.policy.fence_agents.insert(server.name.clone(), agent);
        }
        self
    }

    /// Failovers are reported by mail.
    #[must_use]
    pub fn mailed(mut self) -> Self {
        self.definition.mail = Some(MailDefinition {
            to: vec!["dba@example.com".into()],
            from: "conclave@example.com".into(),
            host: "smtp.example.com".into(),
            port: MailDefinition::PORT,
            tls: MailTls::Starttls,
            user: None,
            deadline_ms: MailDefinition::DEADLINE,
        });
        self
    }

    /// The primary is published in `consul`, and in the proxies `proxysql@a` and `proxysql@b`.
    #[must_use]
    pub fn published(mut self) -> Self {
        let publisher = |kind: PublisherKind, addresses: &[&str]| PublisherDefinition {
            name: kind.as_str().into(),
            addresses: addresses.iter().map(|it| (*it).to_owned()).collect(),
            deadline_ms: PublisherDefinition::DEADLINE,
            kind,
            needs_tls: false,
        };
        let groups = Hostgroups {
            user: "conclave".into(),
            writer: 10,
            reader: Some(20),
            drain_ms: Millis(500),
        };
        self.definition.policy.publishers = vec![
            publisher(PublisherKind::Consul { key: "app1".into() }, &["http://consul"]),
            publisher(PublisherKind::Proxysql(groups), &["a", "b"]),
        ];
        self
    }

    /// Another policy.
    #[must_use]
    pub fn policy(mut self, change: impl FnOnce(&mut Policy)) -> Self {
        change(&mut self.definition.policy);
        self
    }
}

fn server(number: usize) -> ServerDefinition {
    let host = format!("10.0.0.{number}");
    ServerDefinition {
        name: format!("db{number}").as_str().into(),
        host: host.clone(),
        port: 3306,
        rack: format!("r{number}"),
        promotion: PromotionRule::Allow,
        acker: true,
        replication_account: account(number - 1),
        ssh: Some(SshTarget { host, port: 22, user: "root".into() }),
        data_dir: "/var/lib/mysql".into(),
        log_bin: None,
        service: Some("mysqld".into()),
        script_host: None,
        pid_file: None,
        may_lag: false,
        may_be_left_behind: true,
        admin_account: None,
    }
}

fn vip(address: &str) -> Vip {
    Vip { address: address.into(), prefix: 24, interface: "eth0".into(), agent: None }
}
