//! Does the group keep its promises when managers, hosts and links fail in any order?
//!
//! ```text
//!   clients ──> Node (openraft, Machine, MemoryStore) ──> tonic ──> simulated streams ──> tonic ...
//!                └ each host: a tokio runtime of its own on virtual time, and a simulated disk
//! ```
//!
//! Real are openraft with the settings of the product, the node, its network and service, the
//! machine with `apply`, the forming of the group. Simulated are time, wires and disks: the log is
//! the one in memory. TLS is left out.
//!
//! One seed is one run. All is on one thread; a host runs for a millisecond at a time, the hosts in
//! turn, each on its own paused clock; what openraft and the world draw comes from the seed, and
//! openraft's watched values wake in order ([`watch`]). Not from the seed: which of several ready
//! branches tokio's `select!` takes; the group's id; the second after which HTTP/2 forgets a stream
//! that was reset, which is a real one. A frame more or less for that reason changes nothing else
//! ([`net`]): `a_seed_is_a_run` and each tenth seed of a long run compare.

mod check;
mod client;
mod election;
mod flaw;
mod host;
mod net;
mod plan;
pub mod runtime;
mod stream;
mod violation;
mod watch;
mod world;

use std::collections::BTreeMap;

use self::{
    flaw::Flaw,
    plan::Fault,
    violation::Violation,
    world::{COMPACTION, Summary, World},
};
use crate::Timings;

/// What is played.
#[derive(Clone, Debug)]
pub struct Setup {
    pub seed: u64,
    pub managers: u64,
    /// How long things go wrong, in ms.
    pub trouble_ms: u64,
    pub timings: Timings,
    pub flaw: Flaw,
    /// Each fault, and each change of a manager, is printed.
    pub is_told: bool,
}

impl Setup {
    fn new(seed: u64, managers: u64) -> Self {
        let is_told = std::env::var_os("CONCLAVE_GLUE_TRACE").is_some();
        let timings = Timings::default();
        Self { seed, managers, trouble_ms: 12_000, timings, flaw: Flaw::None, is_told }
    }
}

/// Plays a seed: faults and clients, then no more faults, and all must come right.
fn run(setup: &Setup) -> Result<Summary, Violation> {
    let mut world = World::formed(setup)?;
    let end = world.now + setup.trouble_ms;
    let mut next = world.now + 500;
    while world.now < end {
        if world.now >= next {
            world.trouble();
            next = world.now + world.rng.between(100, 1200);
        }
        world.chatter();
        world.step()?;
    }
    world.heal()?;
    world.converge()?;
    Ok(world.summary)
}

/// Plays seeds with three and five managers in turn; what they were together.
fn play(seeds: std::ops::Range<u64>) -> Summary {
    let (mut all, mut failed) = (Summary::default(), vec![]);
    for seed in seeds {
        let setup = Setup::new(seed, if seed % 2 == 0 { 3 } else { 5 });
        match run(&setup) {
            Ok(summary) => {
                if seed % 10 == 9 {
                    assert_repeats(&setup, &summary);
                }
                all.add(&summary);
            }
            Err(violation) => {
                println!("seed {seed} with {} managers: {violation}", setup.managers);
                failed.push(seed);
            }
        }
    }
    assert!(failed.is_empty(), "seeds {failed:?}");
    all
}

/// Three times, as a machine that stands still for a second may change a run.
fn assert_repeats(setup: &Setup, first: &Summary) {
    let mut again = (0..3).map(|_| run(setup).expect("it was well before"));
    assert!(again.any(|again| again == *first), "seed {} is not one run", setup.seed);
}

impl Summary {
    fn add(&mut self, other: &Self) {
        self.simulated_ms += other.simulated_ms;
        self.entries += other.entries;
        self.terms += other.terms;
        self.installed += other.installed;
        let merge = |into: &mut BTreeMap<&'static str, u64>, from: &BTreeMap<&'static str, u64>| {
            from.iter().for_each(|(kind, count)| *into.entry(kind).or_default() += count);
        };
        merge(&mut self.answers, &other.answers);
        merge(&mut self.faults, &other.faults);
    }
}

#[test]
fn random_faults_leave_one_history() {
    let all = play(0..4);
    println!("{all:#?}");
    assert!(all.installed > 0 && all.terms > 8, "too quiet: {all:?}");
}

/// `CONCLAVE_GLUE_SEEDS=0..1000 cargo test --release -p conclave-raft --lib many_seeds -- --ignored
/// --nocapture`
#[test]
#[ignore = "takes as long as it is told to"]
fn many_seeds_leave_one_history() {
    let text = std::env::var("CONCLAVE_GLUE_SEEDS").unwrap_or_else(|_| "0..100".to_owned());
    let ends =
        text.split_once("..").and_then(|(from, to)| Some((from.parse().ok()?, to.parse().ok()?)));
    let (from, to) = ends.expect("wanted CONCLAVE_GLUE_SEEDS=FROM..TO");
    println!("{:#?}", play(from..to));
}

#[test]
fn a_seed_is_a_run() {
    for seed in [1, 2] {
        let setup = Setup { trouble_ms: 3_000, ..Setup::new(seed, 2 * seed + 1) };
        assert_repeats(&setup, &run(&setup).expect("no violation"));
    }
}

#[test]
fn a_manager_that_was_away_for_long_gets_a_snapshot() {
    let mut world = World::formed(&Setup::new(7, 3)).expect("formed");
    let away = if world.leader() == Some(3) { 2 } else { 3 };
    world.strike(&Fault::Kill(away)).expect("no violation");
    let held = world.record.last().unwrap_or(0);
    let wanted = held + COMPACTION.snapshot_after + 2 * COMPACTION.keep;
    while world.record.last() < Some(wanted) {
        world.chatter();
        world.step().expect("no violation");
    }
    world.heal().expect("no violation");
    world.converge().expect("no violation");
    assert_eq!(world.record.installed, 1);
}
