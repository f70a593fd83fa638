//! Draws the events of a year. Each event comes at least once.

use proptest::{
    prelude::Rng,
    test_runner::{RngAlgorithm, TestRng},
};

use super::{chores, faults, habits, hosts::Hosts};

const WEEKS: usize = 52;

#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Kind {
    Chore,
    Fault,
    /// The act of a DBA who has forgotten Conclave. It may need one command that status prints.
    Habit,
}

pub type Event = (&'static str, fn(&Hosts));

fn all() -> Vec<(Kind, Event)> {
    let kinds =
        [(Kind::Chore, chores::ALL), (Kind::Fault, faults::ALL), (Kind::Habit, habits::ALL)];
    kinds.into_iter().flat_map(|(kind, events)| events.iter().map(move |it| (kind, *it))).collect()
}

pub fn draw(seed: u64) -> Vec<(Kind, Event)> {
    let mut random = TestRng::from_seed(RngAlgorithm::ChaCha, &seed.to_le_bytes().repeat(4));
    let mut shuffled = |mut events: Vec<(Kind, Event)>| {
        events.sort_by_cached_key(|_| random.next_u64());
        events
    };
    let year = shuffled(all()).into_iter().cycle().take(WEEKS).collect();
    shuffled(year)
}

/// The events of a list with commas, to reproduce a failure.
pub fn named(list: &str) -> Vec<(Kind, Event)> {
    let find = |name| {
        all()
            .into_iter()
            .find(|it| it.1.0 == name)
            .unwrap_or_else(|| panic!("no event is called {name}"))
    };
    list.split(',').map(find).collect()
}
