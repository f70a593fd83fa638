//! A story: a cluster, its conditions, a job and triggers. Its one-line form is the input of a test or of a replay.

use std::{fmt, str::FromStr};

use crate::{
    Act, CONDITIONS, Condition, JOBS, Job, LASTING, Operation, PASTS, Past, QUIET, RELEASING,
    Reach, SLOW, TRIGGERS, Trigger, conditions::On,
};

/// A cluster's mode.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mode {
    /// `quorum`.
    Quorum,
    /// `fenced`.
    Fenced,
    /// `best_effort`.
    BestEffort,
}

const MODES: [(&str, Mode); 3] =
    [("quorum", Mode::Quorum), ("fenced", Mode::Fenced), ("best_effort", Mode::BestEffort)];

/// The kind of cluster. It is written as a mode with options, such as `quorum+mariadb+four`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Cluster {
    /// Its mode.
    pub mode: Mode,
    /// The servers run MariaDB instead of MySQL.
    pub is_mariadb: bool,
    /// The policy has `heal = true`.
    pub heals: bool,
    /// It has three binlog witnesses. On MariaDB only they acknowledge.
    pub has_witnesses: bool,
    /// The number of servers, from two to four.
    pub servers: usize,
    /// The release of real servers; `None`: the lab's own. The simulator ignores it.
    pub release: Option<&'static str>,
    /// The application uses `conclave proxy`, and the cluster has no VIP. Only real servers play that.
    pub has_proxy: bool,
    /// systemd runs each mysqld, and each host carries a manager. Only the simulator plays that.
    pub has_units: bool,
    /// A manager runs the previous release, so the group has the previous format. Only the simulator plays that.
    pub is_upgrading: bool,
    /// A DBA runs the first printed remedy at once.
    pub is_obeyed: bool,
}

const MYSQL: &[&str] = &["8.0", "8.4", "9.7"];
const MARIADB: &[&str] = &["10.11", "11.8"];

/// One run of the search.
#[derive(Clone, Debug)]
pub struct Story {
    /// The kind of cluster.
    pub cluster: Cluster,
    /// The source of the simulator's timing.
    pub seed: u64,
    /// What the cluster has been through, in order.
    pub past: Vec<&'static Past>,
    /// Each condition, and the servers that have it.
    pub conditions: Vec<(&'static Condition, Vec<String>)>,
    /// The job, its first server, and the number of stages that are done before the triggers.
    pub job: Option<(&'static Job, String, usize)>,
    /// The command, its server, and the milliseconds for which it runs before the triggers.
    pub operation: Option<(Operation, String, u64)>,
    /// The triggers, in order.
    pub triggers: Vec<&'static Trigger>,
}

impl Cluster {
    /// The servers' names. The first one is the first primary.
    pub fn names(self) -> Vec<String> {
        (1..=self.servers).map(|number| format!("db{number}")).collect()
    }

    fn releases(self) -> &'static [&'static str] {
        if self.is_mariadb { MARIADB } else { MYSQL }
    }

    fn random(below: &mut impl FnMut(u64) -> u64) -> Self {
        let mode = match below(20) {
            0..15 => Mode::Quorum,
            15..18 => Mode::Fenced,
            _ => Mode::BestEffort,
        };
        let is_mariadb = below(10) < 3;
        let servers = match below(10) {
            0..3 if mode != Mode::Quorum => 2,
            9 => 4,
            _ => 3,
        };
        Self {
            mode,
            is_mariadb,
            heals: !is_mariadb && below(4) == 0,
            has_witnesses: false,
            servers,
            release: None,
            has_proxy: false,
            has_units: false,
            is_upgrading: false,
            is_obeyed: false,
        }
    }
}

impl Story {
    /// The story of a seed, for one kind of site. `below` gives a random number below its argument.
    pub fn random(seed: u64, site: Reach, mut below: impl FnMut(u64) -> u64) -> Self {
        if site == Reach::Servers && below(5) < 2 {
            return Self::random_with_witnesses(seed, site, below);
        }
        Self::random_in(Cluster::random(&mut below), seed, site, below)
    }

    /// The same for a cluster with witnesses.
    pub fn random_with_witnesses(
        seed: u64,
        site: Reach,
        mut below: impl FnMut(u64) -> u64,
    ) -> Self {
        let (servers, drawn) = (if below(3) == 0 { 3 } else { 2 }, Cluster::random(&mut below));
        let cluster = Cluster { mode: Mode::Quorum, has_witnesses: true, servers, ..drawn };
        Self::random_in(cluster, seed, site, below)
    }

    /// A story of the standard set-up in which a fault stays, or strikes during healing or maintenance.
    pub fn random_lasting(seed: u64, mut below: impl FnMut(u64) -> u64) -> Self {
        let has_witnesses = below(2) == 0;
        let cluster = Cluster {
            mode: Mode::Quorum,
            is_mariadb: false,
            heals: true,
            has_witnesses,
            servers: if has_witnesses { 2 } else { 3 },
            release: None,
            has_proxy: false,
            has_units: true,
            is_upgrading: below(4) == 0,
            is_obeyed: false,
        };
        let mut pick = |count: usize| below(count as u64) as usize;
        let replica = cluster.names()[1 + pick(cluster.servers - 1)].clone();
        let (mut job, mut operation) = (None, None);
        match pick(6) {
            0 => {
                let it = JOBS.iter().find(|it| it.name == "rolling_restart");
                job = it.map(|it| (it, replica, 1 + pick(it.stages.len())));
            }
            1 => {
                let known = Operation::ALL.into_iter().filter(|it| it.applies(cluster));
                let known: Vec<Operation> =
                    known.filter(|it| it.reach().includes(Reach::Simulator)).collect();
                let it = known[pick(known.len())];
                operation = Some((it, replica, pick(it.millis()) as u64));
            }
            _ => {}
        }
        let triggers = vec![&LASTING[pick(LASTING.len())]];
        Self { cluster, seed, past: Vec::new(), conditions: Vec::new(), job, operation, triggers }
    }

    /// A story of the standard set-up, with or without healing, in which a DBA obeys status.
    pub fn random_obeyed(seed: u64, mut below: impl FnMut(u64) -> u64) -> Self {
        let lasting = Self::random_lasting(seed, &mut below);
        let cluster = Cluster {
            heals: below(3) > 0,
            is_upgrading: false,
            is_obeyed: true,
            ..lasting.cluster
        };
        let usual = TRIGGERS.iter().filter(|it| it.reach == Reach::Both && !it.needs_witnesses());
        let kills_manager =
            |it: &Trigger| it.steps.iter().any(|(_, act)| matches!(act, Act::KillManagers(_)));
        let is_fit =
            |it: &&Trigger| !kills_manager(it) && it.class != crate::triggers::Class::Interruption;
        let tables: [Vec<&Trigger>; 3] = [
            usual.filter(is_fit).collect(),
            LASTING.iter().filter(is_fit).collect(),
            SLOW.iter().collect(),
        ];
        let table = &tables[below(3) as usize];
        let triggers = vec![table[below(table.len() as u64) as usize]];
        Self { cluster, job: None, operation: None, triggers, ..lasting }
    }

    /// A story of any of those kinds, on a cluster with a past. A quiet span may separate its fault from a second one.
    pub fn random_aged(seed: u64, mut below: impl FnMut(u64) -> u64) -> Self {
        let kind = below(6);
        let mut story = match kind {
            0..3 => Self::random(seed, Reach::Simulator, &mut below),
            3 => Self::random_with_witnesses(seed, Reach::Simulator, &mut below),
            4 => Self::random_lasting(seed, &mut below),
            _ => Self::random_obeyed(seed, &mut below),
        };
        story.past = crate::past::random(&mut below);
        if kind < 4 && story.triggers.len() == 1 && below(3) == 0 {
            story.triggers.push(&QUIET[below(QUIET.len() as u64) as usize]);
            story.triggers.extend(TRIGGERS.iter().find(|it| it.name == "kill"));
        }
        story
    }

    fn random_in(
        mut cluster: Cluster,
        seed: u64,
        site: Reach,
        mut below: impl FnMut(u64) -> u64,
    ) -> Self {
        let names = cluster.names();
        let mut pick = |count: usize| below(count as u64) as usize;
        if site == Reach::Servers {
            (cluster.release, cluster.has_proxy) =
                (Some(cluster.releases()[pick(cluster.releases().len())]), pick(2) == 0);
        }
        let mut left: Vec<&Condition> =
            CONDITIONS.iter().filter(|it| it.reach.includes(site) && it.applies(cluster)).collect();
        let mut conditions = Vec::new();
        for _ in 0..[0, 1, 1, 2, 2, 2, 3, 3, 3, 3][pick(10)] {
            let condition = left.remove(pick(left.len()));
            let servers = match condition.on {
                On::Primary => &names[..1],
                On::Replica => &names[1..],
                On::Any => &names[..],
            };
            let servers = match pick(3) {
                0 => servers.to_vec(),
                _ => vec![servers[pick(servers.len())].clone()],
            };
            conditions.push((condition, servers));
        }
        let jobs: Vec<&Job> = JOBS.iter().filter(|it| (it.applies)(cluster)).collect();
        let work = pick(5);
        let job = (work == 0).then(|| {
            let job = jobs[pick(jobs.len())];
            (job, names[1 + pick(names.len() - 1)].clone(), 1 + pick(job.stages.len()))
        });
        let operations: Vec<Operation> = Operation::ALL
            .into_iter()
            .filter(|it| it.reach().includes(site) && it.applies(cluster))
            .collect();
        let operation = (work > 2).then(|| {
            let it = operations[pick(operations.len())];
            (it, names[1 + pick(names.len() - 1)].clone(), pick(it.millis()) as u64)
        });
        let known = TRIGGERS
            .iter()
            .filter(|it| operation.is_some() || it.class != crate::triggers::Class::Interruption)
            .filter(|it| it.reach.includes(site));
        let known = known.filter(|it| cluster.has_witnesses || !it.needs_witnesses());
        let weighted: Vec<&Trigger> =
            known.flat_map(|it| std::iter::repeat_n(it, it.weight as usize)).collect();
        let count = match pick(20) {
            0 => 0,
            1..18 => 1,
            _ => 2,
        };
        let triggers = (0..count).map(|_| weighted[pick(weighted.len())]).collect();
        Self { cluster, seed, past: Vec::new(), conditions, job, operation, triggers }
    }

    /// Each condition that a site can perform on such a cluster, alone with one trigger.
    pub fn singles(cluster: Cluster, site: Reach, trigger: &'static Trigger) -> Vec<Self> {
        let alone = |condition: &'static Condition| {
            let server = if condition.on == On::Replica { "db2" } else { "db1" };
            let conditions = vec![(condition, vec![server.to_owned()])];
            Self {
                cluster,
                seed: 1,
                past: Vec::new(),
                conditions,
                job: None,
                operation: None,
                triggers: vec![trigger],
            }
        };
        let all = CONDITIONS.iter().filter(|it| it.reach.includes(site) && it.applies(cluster));
        all.map(alone).collect()
    }

    /// Whether that kind of site can perform every entry.
    pub fn suits(&self, site: Reach) -> bool {
        let conditions = self.conditions.iter().map(|(it, _)| it.reach);
        conditions
            .chain(self.triggers.iter().map(|it| it.reach))
            .chain(self.operation.iter().map(|it| it.0.reach()))
            .chain(self.past.iter().map(|_| Reach::Simulator))
            .chain(self.cluster.has_proxy.then_some(Reach::Servers))
            .chain(
                (self.cluster.has_units || self.cluster.is_upgrading).then_some(Reach::Simulator),
            )
            .all(|it| it.includes(site))
    }

    /// Whether a condition, the job or the command has this act, for a site that must prepare for it.
    pub fn has(&self, act: Act) -> bool {
        let conditions = self.conditions.iter().map(|(it, _)| it.steps);
        let stages = self.job.iter().flat_map(|(job, ..)| job.stages).map(|(_, steps)| *steps);
        conditions.chain(stages).flatten().any(|(_, it)| *it == act)
            || self.operation.iter().any(|it| Act::Begin(it.0) == act)
    }

    /// The story in sentences, one per line.
    pub fn sentences(&self) -> Vec<String> {
        let Cluster { is_mariadb, servers, .. } = self.cluster;
        let product = if is_mariadb { "MariaDB" } else { "MySQL" };
        let mut out = vec![format!("{servers} {product} servers run as {}.", self.cluster)];
        out.extend(self.past.iter().map(|it| format!("Earlier, {}.", it.tells)));
        for (condition, servers) in &self.conditions {
            let told = servers.iter().map(|server| condition.tells.replace("SERVER", server));
            out.extend(told.map(|it| format!("For weeks, {it}.")));
        }
        if let Some((job, server, done)) = &self.job {
            let stages: Vec<&str> = job.stages[..*done].iter().map(|(tells, _)| *tells).collect();
            out.push(format!("An operator {}.", stages.join(", then ").replace("SERVER", server)));
        }
        out.extend(self.operation.iter().map(|(it, server, millis)| {
            format!("The command {} runs for {millis} ms, with {server} as its server.", it.name())
        }));
        out.extend(self.triggers.iter().map(|it| format!("Then {}.", it.tells)));
        out
    }
}

impl fmt::Display for Cluster {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mode = MODES.iter().filter(|(_, mode)| *mode == self.mode).map(|(name, _)| *name);
        let options = [
            (self.is_mariadb, "mariadb"),
            (self.release.is_some(), self.release.unwrap_or_default()),
            (self.has_proxy, "proxy"),
            (self.heals, "heal"),
            (self.has_units, "units"),
            (self.is_upgrading, "upgrading"),
            (self.is_obeyed, "obeyed"),
            (self.has_witnesses, "witnesses"),
            (self.servers == 2, "two"),
            (self.servers == 4, "four"),
        ];
        let options = options.into_iter().filter_map(|(is_set, word)| is_set.then_some(word));
        f.write_str(&mode.chain(options).collect::<Vec<_>>().join("+"))
    }
}

impl FromStr for Cluster {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let mut words = text.split('+');
        let mode = named(&MODES, words.next().unwrap_or_default(), |(name, _)| name)?.1;
        let mut cluster = Self {
            mode,
            is_mariadb: false,
            heals: false,
            has_witnesses: false,
            servers: 3,
            release: None,
            has_proxy: false,
            has_units: false,
            is_upgrading: false,
            is_obeyed: false,
        };
        for word in words {
            match word {
                "mariadb" => cluster.is_mariadb = true,
                "heal" => cluster.heals = true,
                "obeyed" => cluster.is_obeyed = true,
                "units" => cluster.has_units = true,
                "upgrading" => cluster.is_upgrading = true,
                "witnesses" if mode == Mode::Quorum => cluster.has_witnesses = true,
                "witnesses" => return Err("witnesses need the mode quorum".into()),
                "two" => cluster.servers = 2,
                "four" => cluster.servers = 4,
                "proxy" => cluster.has_proxy = true,
                _ if word.contains('.') => {
                    cluster.release = Some(*named(cluster.releases(), word, |it| it)?)
                }
                _ => {
                    return Err(format!(
                        "unknown option {word:?}; use mariadb, heal, units, upgrading, obeyed, witnesses, two, four, proxy or a release"
                    ));
                }
            }
        }
        Ok(cluster)
    }
}

/// `quorum seed 7; given filter on db2 db3; during backup on db2 after 1; then kill`.
impl fmt::Display for Story {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} seed {}", self.cluster, self.seed)?;
        self.past.iter().try_for_each(|it| write!(f, "; after {}", it.name))?;
        for (condition, servers) in &self.conditions {
            write!(f, "; given {} on {}", condition.name, servers.join(" "))?;
        }
        if let Some((job, server, done)) = &self.job {
            write!(f, "; during {} on {server} after {done}", job.name)?;
        }
        if let Some((operation, server, millis)) = &self.operation {
            write!(f, "; while {} on {server} for {millis}", operation.name())?;
        }
        self.triggers.iter().try_for_each(|it| write!(f, "; then {}", it.name))
    }
}

impl FromStr for Story {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let mut parts = text.split(';').map(|part| part.split_whitespace().collect::<Vec<_>>());
        let number = |word: &str| word.parse::<u64>().map_err(|_| format!("{word:?} is no number"));
        let (cluster, seed): (Cluster, _) = match parts.next().unwrap_or_default()[..] {
            [cluster] => (cluster.parse()?, 1),
            [cluster, "seed", seed] => (cluster.parse()?, number(seed)?),
            _ => return Err("a story begins with a mode, as in \"quorum seed 7\"".into()),
        };
        let names = cluster.names();
        let server = |word: &str| named(&names, word, String::as_str).cloned();
        let mut story = Self {
            cluster,
            seed,
            past: Vec::new(),
            conditions: Vec::new(),
            job: None,
            operation: None,
            triggers: Vec::new(),
        };
        for part in parts {
            match part[..] {
                ["after", name] => story.past.push(named(PASTS, name, |it| it.name)?),
                ["given", name, "on", ref servers @ ..] if !servers.is_empty() => {
                    let servers = servers.iter().map(|it| server(it)).collect::<Result<_, _>>()?;
                    story.conditions.push((named(CONDITIONS, name, |it| it.name)?, servers));
                }
                ["during", name, "on", on, "after", done] => {
                    let (job, done) = (named(JOBS, name, |it| it.name)?, number(done)? as usize);
                    if done > job.stages.len() {
                        return Err(format!("{name} has only {} stages", job.stages.len()));
                    }
                    story.job = Some((job, server(on)?, done));
                }
                ["while", name, "on", on, "for", millis] => {
                    story.operation = Some((
                        *named(&Operation::ALL, name, |it| it.name())?,
                        server(on)?,
                        number(millis)?,
                    ));
                }
                ["then", name] => {
                    let all: Vec<&Trigger> = TRIGGERS
                        .iter()
                        .chain(LASTING)
                        .chain(SLOW)
                        .chain(RELEASING)
                        .chain(QUIET)
                        .collect();
                    story.triggers.push(named(&all, name, |it| it.name)?);
                }
                _ => {
                    return Err(format!(
                        "cannot read {:?}; write \"given CONDITION on SERVER\", \"during JOB on SERVER \
                         after STAGES\", \"while COMMAND on SERVER for MILLISECONDS\", \"after PAST\" or \"then TRIGGER\"",
                        part.join(" ")
                    ));
                }
            }
        }
        let steps = story.conditions.iter().map(|(it, _)| it.steps);
        let mut acts = steps.chain(story.triggers.iter().map(|it| it.steps)).flatten();
        if !cluster.has_witnesses && acts.any(|(_, act)| act.fate().is_some()) {
            return Err("a fault of a witness needs the option +witnesses".into());
        }
        Ok(story)
    }
}

fn named<'a, T>(all: &'a [T], word: &str, name: fn(&T) -> &str) -> Result<&'a T, String> {
    all.iter().find(|it| name(it) == word).ok_or_else(|| {
        format!(
            "unknown name {word:?}; use one of {}",
            all.iter().map(name).collect::<Vec<_>>().join(", ")
        )
    })
}
