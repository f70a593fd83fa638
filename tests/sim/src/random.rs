//! Random runs: faults by chance, then everything is healed and must come right.

use std::{
    collections::BTreeMap,
    sync::atomic::{AtomicU64, Ordering},
};

use conclave_core::model::{
    ClusterDefinition, DeadAckerPolicy, LastAckerPolicy, Millis, Mode, Outcome,
};
use serde::Serialize;

use crate::{
    age::{HOUR, MINUTE, SECOND, WEEK, YEAR},
    fault::Fault,
    rng::Rng,
    run::Run,
    search,
    setup::Setup,
    world::World,
};
use conclave_core::observe::schedule::Load;

/// How long everything may take to come right after the last fault.
const PATIENCE_MS: u64 = 400_000;

/// From this seed on, eight of eleven runs have `adaptive_silence`. The named seeds are lower, and keep their runs.
pub const FIRST_ADAPTIVE: u64 = 100_000;

/// From this seed on, a run may have a past, quiet spans between its faults, and changes of the last-failover interval.
pub const FIRST_AGED: u64 = 1_000_000;

/// The values of `last_failover_minutes` in those runs.
const INTERVALS: [u64; 6] = [0, 1, 2, 5, 60, 480];

/// How the words begin that say what did not come right once everything was healed.
pub const UNSETTLED: &str = "it did not come right";

/// What came of one seed.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Report {
    /// The seed.
    pub seed: u64,
    /// Which invariants were broken, how; and what did not come right.
    pub violations: Vec<String>,
    /// Virtual time.
    pub simulated_us: u64,
    /// The quiet spans, which come on top of that time.
    pub quiet_us: u64,
    /// Faults by kind.
    pub faults: BTreeMap<&'static str, u64>,
    /// Attempts that promoted a server.
    pub promoted: u64,
    /// Attempts that were undone.
    pub aborted: u64,
    /// Attempts that were superseded.
    pub superseded: u64,
    /// Writes that were acknowledged.
    pub acknowledged: u64,
    /// Elections among the managers.
    pub elections: u64,
    /// Entries of the managers' log.
    pub entries: u64,
    /// Status said "protected" before the story's triggers.
    pub was_protected: bool,
    /// The story's operator has followed remedies.
    pub has_remedies: bool,
    /// How long it took to come right after healing.
    pub settled_ms: u64,
}

/// What the seed says to start with.
fn setup(rng: &mut Rng, seed: u64) -> Setup {
    let mode = match rng.below(10) {
        0..7 => Mode::Quorum,
        7 | 8 => Mode::Fenced,
        _ => Mode::BestEffort,
    };
    let (servers, acks) = match rng.below(10) {
        0..6 => (3, 1),
        6..8 => (5, 2),
        8 => (4, 1),
        _ => (5, 1),
    };
    let mut setup = Setup::new(mode, servers, acks).seed(seed);
    setup.managers = if rng.chance(80) { 3 } else { 5 };
    setup.writers = 1;
    setup.write_every_us = rng.range(20, 200) * 1000;
    if rng.chance(30) {
        setup.definition.policy.last_failover_minutes = 1;
    }
    if rng.chance(20) {
        setup.definition.policy.primary_restarted = conclave_core::model::RestartPolicy::Failover;
    }
    if rng.chance(30) {
        setup = setup.prefer(1);
    }
    setup.relay_log_recovery = rng.chance(50);
    if seed % 2 == 1 {
        setup = setup.aged();
    }
    if seed % 7 == 6 {
        setup = setup.published();
    }
    let policy = &mut setup.definition.policy;
    policy.adaptive_silence = seed >= FIRST_ADAPTIVE && seed % 11 < 8;
    if rng.chance(30) {
        (policy.dead_acker, policy.dead_acker_ms) = (DeadAckerPolicy::Drop, Millis(2_000));
    }
    if rng.chance(20) {
        (policy.last_acker, policy.last_acker_ms) = (LastAckerPolicy::Lower, Millis(2_000));
    } else if seed % 4 == 3 {
        (policy.last_acker, policy.last_acker_ms) = (LastAckerPolicy::Failover, Millis(2_000));
    }
    match rng.below(4) {
        0 => setup.hooked(true),
        1 => setup.hooked(false),
        _ => setup,
    }
}

/// What the servers of a run are.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Kind {
    /// With GTIDs.
    #[default]
    ByGtid,
    /// Without: there is no mode `quorum`, and nothing that needs GTIDs befalls them.
    ByPlace,
    /// With GTIDs, a chain of replicas, and the policy `heal`.
    Chained,
    /// MariaDB in `quorum` mode.
    MariaDb,
    /// Two or three servers with witnesses. Every fifth seed has MariaDB.
    Witnesses,
    /// The stories of [`crate::search`], instead of storms.
    Stories,
    /// `fenced` mode with fence agents.
    FenceAgents,
}

impl Kind {
    fn fit(self, setup: Setup) -> Setup {
        let mode = match setup.definition.mode {
            Mode::Quorum if setup.seed.is_multiple_of(2) => Mode::Fenced,
            Mode::Quorum => Mode::BestEffort,
            mode => mode,
        };
        match self {
            Self::ByGtid | Self::Stories => setup,
            Self::FenceAgents => {
                let definition =
                    ClusterDefinition { mode: Mode::Fenced, ..setup.definition.clone() };
                Setup { definition, ..setup }.with_fence_agents()
            }
            Self::Witnesses => {
                let seed = setup.seed;
                let servers = Setup::new(mode, if seed.is_multiple_of(3) { 3 } else { 2 }, 1)
                    .definition
                    .servers;
                let definition = ClusterDefinition { servers, ..setup.definition.clone() };
                let is_mariadb = seed % 5 == 4;
                Setup { definition, is_mariadb, ..setup }.witnessed().policy(|policy| {
                    policy.heal = !is_mariadb && seed % 7 < 4;
                    if seed % 11 == 10 {
                        policy.witness_limit_mb = 4;
                    }
                })
            }
            Self::MariaDb => {
                let definition =
                    ClusterDefinition { mode: Mode::Quorum, acks: 1, ..setup.definition.clone() };
                Setup { definition, ..setup }.mariadb()
            }
            Self::Chained => {
                let servers = Setup::new(mode, 5, 1).definition.servers;
                let definition = ClusterDefinition { servers, acks: 1, ..setup.definition.clone() };
                Setup { definition, ..setup }.chained().policy(|policy| policy.heal = true)
            }
            Self::ByPlace => {
                let definition = ClusterDefinition { mode, ..setup.definition.clone() };
                Setup { definition, ..setup }.by_place()
            }
        }
    }

    fn knows(self, fault: Fault, setup: &Setup) -> bool {
        let needs_gtids = [
            // Whatever is written there, nobody can tell.
            Fault::ErrantWrite,
            Fault::SwapServer,
            // Of those who acknowledge.
            Fault::Redefine,
        ];
        match self {
            Self::ByGtid | Self::Stories | Self::FenceAgents => true,
            Self::Witnesses => !setup.is_mariadb || !needs_gtids.contains(&fault),
            Self::MariaDb => !needs_gtids.contains(&fault),
            Self::ByPlace => !needs_gtids.contains(&fault),
            // It would make an acker of a server with a source.
            Self::Chained => fault != Fault::Redefine,
        }
    }
}

/// The choices of a run that lets time pass. They have their own stream of chance.
struct Ageing(Rng);

impl Ageing {
    fn interval(&mut self) -> u64 {
        self.0.pick(&INTERVALS).copied().unwrap_or(0)
    }

    fn age(&mut self, run: &mut Run) {
        let interval = run.state().definition.policy.last_failover_minutes * MINUTE;
        let span = match self.0.below(6) {
            // A timer then ends while the managers work, and not during their stall.
            0 | 1 => interval.max(MINUTE) - self.0.range(5, 55) * SECOND,
            2 => HOUR - self.0.range(5, 55) * SECOND,
            3 => self.0.range(HOUR, 12 * HOUR),
            4 => self.0.range(WEEK, 8 * WEEK),
            _ => YEAR,
        };
        // Working managers would not leave for hours what they can do at once.
        if run.comes(15_000, World::is_quiet) {
            let elections = run.world(|world| world.consensus.elections);
            run.pass(2_000);
            if run.world(|world| world.is_quiet() && world.consensus.elections == elections) {
                run.age(span);
            }
        }
    }

    fn before_storm(&mut self, run: &mut Run) {
        for event in [Run::fill_history, Run::fail_over_and_back, Run::undo_a_failover] {
            if self.0.chance(33) {
                event(run);
            }
            if self.0.chance(40) {
                self.age(run);
            }
        }
    }

    /// A storm of any pace has about two quiet spans and one new setting.
    fn between_faults(&mut self, run: &mut Run, pace_ms: u64) {
        if self.0.below(20_000) < pace_ms {
            self.age(run);
        }
        if self.0.below(40_000) < pace_ms {
            let minutes = self.interval();
            run.world(|world| world.set_interval(minutes));
        }
    }
}

/// Plays one seed.
pub fn play(seed: u64, kind: Kind, trace: bool) -> (Report, Run) {
    let mut rng = Rng::new(seed ^ 0x5EED);
    let mut setup = kind.fit(setup(&mut rng, seed));
    setup.trace = trace;
    let mut ageing = (seed >= FIRST_AGED).then(|| Ageing(Rng::new(seed ^ 0xA6ED)));
    if let Some(ageing) = &mut ageing {
        setup.definition.policy.last_failover_minutes = ageing.interval();
    }
    let mut run = Run::new(&setup);
    run.world(|world| world.knows_hosts = seed % 4 < 2 || kind == Kind::FenceAgents);
    ageing.iter_mut().for_each(|it| it.before_storm(&mut run));
    let earlier = run.world(|world| world.epoch());
    run.world(|world| {
        world.hook_trouble = (10, 5);
        let began = if ageing.is_some() { world.sim.now() } else { 0 };
        world.trouble_publishers(seed, began + 60_000_000);
        world.scripts_open = seed % 5 < 2;
        world.switches.delay_us = seed % 5 * 2_000_000;
        // As in a group with a thousand clusters.
        if seed % 13 == 12 {
            world.load = Load { is_large: true, stretch_percent: 900, ..Load::default() };
        }
        if setup.definition.mode == Mode::Fenced
            && seed.is_multiple_of(3) == (kind == Kind::FenceAgents)
        {
            world.guard_all();
        }
        let Setup { managers, definition, .. } = &setup;
        let (mode, servers) = (definition.mode, definition.servers.len());
        world.note(|_| format!("seed {seed}: {mode:?}, {servers} servers, {managers} managers"));
    });
    run.pass(rng.range(200, 3_000));
    let mut faults: BTreeMap<&'static str, u64> = BTreeMap::new();
    // Some runs are calm, some are storms; some know all kinds of faults, and some a few only, so
    // that those are not drowned by the others.
    let pace = *rng.pick(&[300, 1_500, 6_000]).unwrap_or(&1_500);
    let share = *rng.pick(&[10, 30, 100]).unwrap_or(&100);
    let kinds = Fault::ALL.into_iter().filter(|_| rng.chance(share));
    let mut kinds: Vec<Fault> = kinds.filter(|fault| kind.knows(*fault, &setup)).collect();
    if kind == Kind::Witnesses {
        kinds.extend(Fault::OF_WITNESSES.into_iter().filter(|_| rng.chance(share.max(30))));
        kinds.push(Fault::KillPrimary);
    }
    let mut end = run.executor.sim().now() + rng.range(20, 60) * 1_000_000;
    while run.executor.sim().now() < end && run.is_sound() {
        let fault = *rng.pick(&kinds).unwrap_or(&Fault::KillPrimary);
        run.world(|world| world.inject(fault));
        *faults.entry(fault.code()).or_default() += 1;
        run.pass(rng.range(pace / 10, pace * 2));
        if let Some(ageing) = &mut ageing {
            let before = run.executor.sim().now();
            ageing.between_faults(&mut run, pace);
            // Waiting takes only half of its time from the storm.
            end += (run.executor.sim().now() - before) / 2;
        }
    }
    run.world(|world| world.heal());
    let healed = run.executor.sim().now();
    let mut settled_ms = PATIENCE_MS;
    let (mut entries, mut waits_until) = (0, healed + 60_000_000);
    while run.is_sound() && run.executor.sim().now() < healed + PATIENCE_MS * 1000 {
        run.pass(500);
        // What was still to come strikes, is healed again, and leaves nothing behind.
        run.world(|world| {
            world.ambush = None;
            world.resume();
            world.undo_power_offs();
            (0..world.servers.len()).for_each(|ix| world.unmask(ix));
            (0..world.witnesses.len()).for_each(|n| world.start_witness(n));
            world.rebuild_quarantined();
            world.return_restored();
            world.unlock_witnesses();
        });
        // The cluster may need a failover that the interval holds up.
        if ageing.is_some() && run.executor.sim().now() > waits_until {
            waits_until += 100_000_000;
            run.age(9 * HOUR);
        }
        let is_calm = run.executor.sim().now() > healed + 40_000_000;
        // Managers that plan something and take it back for ever are not at rest, either.
        let before = std::mem::replace(&mut entries, run.world(|world| world.consensus.entries()));
        if is_calm && entries == before && run.world(|world| world.unsettled()).is_none() {
            settled_ms = (run.executor.sim().now() - healed) / 1000;
            break;
        }
    }
    let report = run.report(seed, faults, settled_ms, earlier);
    (report, run)
}

/// Many seeds.
#[derive(Clone, Copy, Debug)]
pub struct Many {
    /// The first.
    pub first: u64,
    /// How many.
    pub count: u64,
    /// What their servers are.
    pub kind: Kind,
    /// Threads.
    pub jobs: usize,
    /// No seed is played beyond the first one that something is wrong with.
    pub until_broken: bool,
}

impl Many {
    /// Plays them and hands each report over as it comes.
    pub fn play(&self, take: impl Fn(Report) + Sync) {
        self.play_only(|_| true, take);
    }

    /// [`Many::play`], without the seeds that are not wanted.
    pub fn play_only(&self, is_wanted: impl Fn(u64) -> bool + Sync, take: impl Fn(Report) + Sync) {
        let next = AtomicU64::new(self.first);
        let end = AtomicU64::new(self.first + self.count);
        std::thread::scope(|scope| {
            for _ in 0..self.jobs {
                scope.spawn(|| {
                    loop {
                        let seed = next.fetch_add(1, Ordering::Relaxed);
                        if seed >= end.load(Ordering::Relaxed) {
                            return;
                        }
                        if !is_wanted(seed) {
                            continue;
                        }
                        let report = caught(seed, self.kind);
                        if self.until_broken && !report.violations.is_empty() {
                            end.fetch_min(seed, Ordering::Relaxed);
                        }
                        take(report);
                    }
                });
            }
        });
    }
}

/// A panic is told like a violation, with its seed.
fn caught(seed: u64, kind: Kind) -> Report {
    let played = std::panic::catch_unwind(|| match kind {
        Kind::Stories => search::report(seed),
        _ => play(seed, kind, false).0,
    });
    played.unwrap_or_else(|panic| {
        let text = panic.downcast_ref::<String>().map(String::as_str);
        let text = text.or(panic.downcast_ref::<&str>().copied()).unwrap_or("no text");
        let violations = vec![format!("panic: {text}")];
        Report { seed, violations, ..Report::default() }
    })
}

impl Run {
    fn is_sound(&self) -> bool {
        self.world(|world| world.checker.violations.is_empty())
    }

    /// The attempts up to the epoch `earlier` belong to the run's past, and are not counted.
    fn report(
        &self,
        seed: u64,
        faults: BTreeMap<&'static str, u64>,
        settled_ms: u64,
        earlier: u64,
    ) -> Report {
        self.world(|world| {
            let mut violations = world.checker.violations.clone();
            let restless = || "the managers' log grows and grows".to_owned();
            let why = world
                .unsettled()
                .or_else(|| world.untold())
                .or_else(|| (settled_ms >= PATIENCE_MS).then(restless));
            if let Some(why) = why.filter(|_| violations.is_empty()) {
                violations.push(format!("{UNSETTLED}: {why}"));
            }
            if world.definition.mode == Mode::Quorum && violations.is_empty() {
                violations.extend(crate::invariant::lost(world, world.primary()).err());
            }
            let attempts = world.attempts();
            let ended = |is_so: fn(&Outcome) -> bool| {
                let own = attempts.iter().filter(|it| it.epoch().0 > earlier);
                own.filter(|a| a.outcome.as_ref().is_some_and(is_so)).count() as u64
            };
            Report {
                seed,
                violations,
                simulated_us: world.sim.now(),
                quiet_us: world.quiet,
                faults,
                promoted: ended(|outcome| matches!(outcome, Outcome::Promoted { .. })),
                aborted: ended(|outcome| matches!(outcome, Outcome::Aborted { .. })),
                superseded: ended(|outcome| matches!(outcome, Outcome::Superseded { .. })),
                acknowledged: world.ledger.acknowledged().count() as u64,
                elections: world.consensus.elections,
                entries: world.consensus.entries(),
                settled_ms,
                ..Report::default()
            }
        })
    }
}
