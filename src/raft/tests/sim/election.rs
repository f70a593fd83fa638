//! Does a majority of managers that reach each other get a leader that commits, and keep it?
//!
//! `CONCLAVE_ELECTION_SEEDS=N` plays each story with N seeds. `--nocapture` shows how long the elections took.

use std::{collections::BTreeMap, fmt::Debug, sync::atomic::Ordering, time::Duration};

use super::{
    Setup,
    host::Ask,
    plan::{CUT, Fault},
    world::World,
};
use crate::Timings;

/// Time between two proposals, in ms.
const TRY_MS: u64 = 50;

/// A group with the default timings of `manager.toml`.
struct Group {
    world: World,
    /// The first leader, then the others.
    ids: Vec<u64>,
}

impl Group {
    fn new(seed: u64, managers: u64) -> Self {
        let ms = Duration::from_millis;
        let timings = Timings {
            heartbeat: ms(200),
            election_min: ms(250),
            election_max: ms(400),
            ..Timings::default()
        };
        let world = World::formed(&Setup { timings, ..Setup::new(seed, managers) });
        let mut group = Self { world: world.expect("formed"), ids: (1..=managers).collect() };
        // A fault strikes at any moment between two heartbeats.
        let settling = group.world.rng.between(300, 500);
        group.wait(settling);
        let leader = group.world.leader();
        group.ids.sort_by_key(|id| Some(*id) != leader);
        group
    }

    fn wait(&mut self, ms: u64) {
        (0..ms).for_each(|_| self.world.step().expect("no violation"));
    }

    fn strike(&mut self, fault: &Fault) {
        self.world.strike(fault).expect("no violation");
    }

    /// Sets the time of each flush, in the order of `ids`. 0 is a fast disk.
    fn slow_down(&self, flush_ms: &[u64]) {
        for (id, ms) in self.ids.iter().zip(flush_ms) {
            self.world.hosts[id].flush_ms.store(*ms, Ordering::Relaxed);
        }
    }

    /// Cuts every link but these, which are pairs of places in `ids`.
    fn keep_only(&mut self, links: &[(usize, usize)]) {
        let places = 0..self.ids.len();
        let pairs = places.clone().flat_map(|a| places.clone().map(move |b| (a, b)));
        let cut = pairs.filter(|&(a, b)| !links.contains(&(a, b)) && !links.contains(&(b, a)));
        let cut = cut.map(|(a, b)| (self.ids[a], self.ids[b])).collect();
        self.strike(&Fault::Weather("cut", cut, CUT));
    }

    fn count(&self, answer: &str) -> u64 {
        self.world.summary.answers.get(answer).copied().unwrap_or(0)
    }

    /// Proposes to each manager that believes it leads, until an entry is committed. Returns the time that took.
    fn commit(&mut self, limit_ms: u64, story: &impl Debug) -> u64 {
        let (began, answered) = (self.world.now, self.count("answered"));
        while self.count("answered") == answered {
            let (took, seed) = (self.world.now - began, self.world.setup.seed);
            assert!(took < limit_ms, "{story:?}, seed {seed}: {}", self.world.describe());
            for id in self.ids.clone().into_iter().filter(|_| took.is_multiple_of(TRY_MS)) {
                let up = self.world.hosts[&id].up.as_ref();
                let leading = up.filter(|up| up.node.leadership().borrow().is_me);
                let Some(state) = leading.map(|up| up.node.state().borrow().clone()) else {
                    continue;
                };
                let command = self.world.command(&state);
                self.world.ask(id, Ask::Propose(Box::new(command)));
            }
            self.wait(1);
        }
        self.world.now - began
    }

    /// The leader stays in office, commits again, and is confirmed by a majority.
    fn assert_steady(&mut self, story: &impl Debug) {
        let (terms, seed) = (self.world.summary.terms, self.world.setup.seed);
        self.wait(3_000);
        self.commit(2_000, story);
        let (read, leader) = (self.count("read"), self.world.leader().expect("one leads"));
        self.world.ask(leader, Ask::Read);
        self.wait(50);
        assert_eq!(self.count("read"), read + 1, "{story:?}, seed {seed}: not confirmed");
        assert_eq!(self.world.summary.terms, terms, "{story:?}, seed {seed}: another leader");
    }
}

/// Plays a story with at least so many seeds. Returns the times that it gives, in rising order.
fn times(seeds: u64, story: &impl Debug, play: impl Fn(u64) -> u64) -> Vec<u64> {
    let asked = std::env::var("CONCLAVE_ELECTION_SEEDS").map(|it| it.parse().expect("a number"));
    let mut times: Vec<u64> = (0..asked.unwrap_or(0).max(seeds)).map(play).collect();
    times.sort_unstable();
    let (median, longest) = (times[times.len() / 2], times[times.len() - 1]);
    println!("{story:?}: median {median} ms, longest {longest} ms");
    times
}

/// Most elections take at most `usual_ms`. `play` gets the seed and a limit that leaves time for split votes.
fn assert_usually_within(usual_ms: u64, story: &impl Debug, play: impl Fn(u64, u64) -> u64) {
    let times = times(2, story, |seed| play(seed, 4 * usual_ms));
    assert!(times[times.len() / 2] <= usual_ms, "{story:?}: {times:?}");
}

/// The leader's host loses its power. Even seeds have the slow disks before that, odd ones from that moment on.
fn replace_leader(flush_ms: &[u64], usual_ms: u64) {
    assert_usually_within(usual_ms, &flush_ms, |seed, limit_ms| {
        let mut group = Group::new(seed, flush_ms.len() as u64);
        if seed % 2 == 0 {
            group.slow_down(flush_ms);
            group.commit(2_000, &flush_ms);
        }
        group.strike(&Fault::PowerCut(group.ids[0]));
        group.slow_down(flush_ms);
        // Answers of the old leader do not count.
        group.wait(10);
        let took = group.commit(limit_ms, &flush_ms);
        group.assert_steady(&flush_ms);
        took
    });
}

#[test]
fn leader_is_replaced_with_flushes_of_100_ms() {
    replace_leader(&[100; 3], 2_500);
    replace_leader(&[100; 5], 2_500);
}

#[test]
fn leader_is_replaced_with_flushes_of_500_ms() {
    replace_leader(&[500; 3], 8_000);
    replace_leader(&[500; 5], 8_000);
}

#[test]
fn leader_is_replaced_with_disks_of_mixed_speeds() {
    for flush_ms in [&[0, 0, 500][..], &[0, 500, 100], &[0, 0, 0, 500, 500], &[0, 500, 100, 250, 0]]
    {
        replace_leader(flush_ms, 6_000);
    }
}

#[test]
fn one_very_slow_disk_does_not_delay_a_fast_majority() {
    replace_leader(&[0, 0, 0, 0, 5_000], 1_500);
}

#[test]
fn leader_on_fast_disks_is_replaced_within_the_lease_and_one_timeout() {
    for managers in [3, 5] {
        let times = times(12, &managers, |seed| {
            let mut group = Group::new(seed, managers);
            group.strike(&Fault::PowerCut(group.ids[0]));
            // A split vote costs one more timeout.
            group.commit(1_700, &managers)
        });
        assert!(times[times.len() / 2] <= 800, "{times:?}");
    }
}

#[test]
fn leader_that_stalls_for_less_than_the_lease_stays() {
    times(4, &"stall", |seed| {
        let mut group = Group::new(seed, 3);
        let terms = group.world.summary.terms;
        group.strike(&Fault::Pause(group.ids[0]));
        group.wait(390);
        group.strike(&Fault::Continue(group.ids[0]));
        let took = group.commit(300, &"stall");
        group.wait(1_000);
        assert_eq!(group.world.summary.terms, terms, "seed {seed}");
        took
    });
}

/// Managers 1, 2 and 3 reach each other. The leader is 0, and has no majority.
fn partition(links: &[(usize, usize)], flush_ms: u64, usual_ms: u64) {
    let story = (links, flush_ms);
    assert_usually_within(usual_ms, &story, |seed, limit_ms| {
        let mut group = Group::new(seed, 5);
        group.slow_down(&[flush_ms; 5]);
        group.keep_only(&[&[(1, 2), (1, 3), (2, 3)], links].concat());
        // With odd seeds, the leader's last follower gets entries that the others lack.
        group.wait(if seed % 2 == 0 { 400 } else { 0 });
        let took = group.commit(limit_ms, &story);
        group.assert_steady(&story);
        took
    });
}

#[test]
fn three_of_five_elect_a_leader_while_the_old_one_reaches_one_of_them() {
    partition(&[(0, 1)], 0, 2_500);
    partition(&[(0, 1), (4, 2)], 0, 2_500);
    partition(&[(0, 1), (4, 1)], 0, 2_500);
    partition(&[(0, 1), (4, 2), (4, 3)], 0, 2_500);
    partition(&[(0, 4), (4, 1)], 0, 2_500);
}

#[test]
fn three_of_five_elect_a_leader_in_a_partial_partition_with_slow_disks() {
    partition(&[(0, 1)], 100, 4_000);
    partition(&[(0, 1)], 500, 10_000);
}

#[test]
fn any_partition_that_leaves_three_of_five_connected_has_a_leader() {
    times(6, &"random links", |seed| {
        let mut group = Group::new(seed, 5);
        let rng = &mut group.world.rng;
        let mut links = vec![(0, 1), (0, 2), (0, 3), (0, 4), (1, 4), (2, 4), (3, 4)];
        links.retain(|_| rng.chance(350));
        links.extend([(1, 2), (1, 3), (2, 3)]);
        group.keep_only(&links);
        let took = group.commit(6_000, &links);
        group.assert_steady(&links);
        took
    });
}

#[test]
fn leader_that_sends_but_receives_nothing_is_replaced() {
    times(2, &"deaf", |seed| {
        let mut group = Group::new(seed, 3);
        let inward = group.ids[1..].iter().map(|from| (*from, group.ids[0])).collect();
        group.strike(&Fault::Weather("deaf", inward, CUT));
        group.commit(4_000, &"deaf")
    });
}

#[test]
fn leader_without_a_majority_knows_who_answers_and_resumes_when_one_returns() {
    let mut group = Group::new(0, 5);
    let (leader, reached, lost) = (group.ids[0], group.ids[1], group.ids[2]);
    for id in group.ids.clone().split_off(2) {
        group.strike(&Fault::Kill(id));
    }
    group.wait(1_000);
    for _ in 0..100 {
        group.wait(50);
        let followers = group.world.hosts[&leader].status().followers;
        let unanswered = |id| followers[id].last_ack.expect("it answered") - followers[id].uncalled;
        assert!(unanswered(&reached) < Duration::from_millis(500), "{followers:?}");
        assert!(unanswered(&lost) > Duration::from_secs(1), "{followers:?}");
    }
    group.strike(&Fault::Start(lost));
    group.commit(2_500, &"return");
}

#[test]
fn leader_knows_each_slow_disk_until_it_is_fast_again() {
    let mut group = Group::new(0, 3);
    let ms = Duration::from_millis;
    let (leader, follower) = (group.ids[0], group.ids[2]);
    for (flush_ms, slow) in [
        ([100, 1, 500], [(leader, ms(100)), (follower, ms(500))].into()),
        ([1, 1, 1], BTreeMap::new()),
    ] {
        group.slow_down(&flush_ms);
        group.commit(1_000, &flush_ms);
        group.wait(1_500);
        assert_eq!(group.world.hosts[&leader].status().slow_disks, slow);
    }
}

#[test]
fn leadership_is_handed_over_on_slow_disks() {
    times(2, &"handover", |seed| {
        let mut group = Group::new(seed, 3);
        group.slow_down(&[500; 3]);
        group.commit(2_000, &"handover");
        group.wait(2_000);
        group.strike(&Fault::HandOver(group.ids[1]));
        group.wait(10);
        let took = group.commit(20_000, &"handover");
        group.assert_steady(&"handover");
        assert_eq!(group.world.leader(), Some(group.ids[1]), "seed {seed}");
        took
    });
}
