//! Draws the events of a year. Each event comes at least once.

use std::fs;

use proptest::{
    prelude::Rng,
    test_runner::{RngAlgorithm, TestRng},
};

use super::{LIMIT, chores, faults, habits, hosts::Hosts, losses, mishaps, script};

const WEEKS: usize = 52;

#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Kind {
    Chore,
    Fault,
    /// The act of a DBA who has forgotten Conclave. It may need one command that status prints.
    Habit,
    /// A fault that stays until a person replaces the host.
    Loss,
    /// A fault during a chore.
    Mishap,
}

/// A name, the most seconds without writes, and the act.
pub type Event = (&'static str, u64, fn(&Hosts));

#[derive(Clone)]
enum Action {
    Function(fn(&Hosts)),
    Script(String),
}

#[derive(Clone)]
pub struct Entry {
    pub kind: Kind,
    pub name: String,
    /// The most seconds without writes.
    pub bound: u64,
    action: Action,
}

impl Entry {
    /// An event of the year, or the path of a script. A script has a line such as `# kind: chore`,
    /// and may set its bound with a line such as `# seconds without writes: 12`.
    pub fn named(name: &str) -> Self {
        all().into_iter().find(|it| it.name == name).unwrap_or_else(|| {
            let text = fs::read_to_string(name)
                .unwrap_or_else(|error| panic!("{name} is no event and no script: {error}"));
            let kind = match text.lines().find_map(|it| it.strip_prefix("# kind: ")) {
                Some("chore") => Kind::Chore,
                Some("fault") => Kind::Fault,
                Some("habit") => Kind::Habit,
                _ => panic!("{name} needs the line `# kind: chore`, or `fault` or `habit`"),
            };
            let name = name.rsplit('/').next().unwrap().into();
            let bound = text.lines().find_map(|it| it.strip_prefix("# seconds without writes: "));
            let bound = bound.map_or(LIMIT.as_secs(), |it| it.parse().unwrap());
            Self { kind, name, bound, action: Action::Script(text) }
        })
    }

    pub fn play(&self, hosts: &Hosts) {
        match &self.action {
            Action::Function(function) => function(hosts),
            Action::Script(text) => script::play(hosts, text),
        }
    }
}

fn all() -> Vec<Entry> {
    let kinds = [
        (Kind::Chore, chores::ALL),
        (Kind::Fault, faults::ALL),
        (Kind::Habit, habits::ALL),
        (Kind::Loss, losses::ALL),
        (Kind::Mishap, mishaps::ALL),
    ];
    let entries = |(kind, events): (Kind, &'static [Event])| {
        events.iter().map(move |it| Entry {
            kind,
            name: it.0.into(),
            bound: it.1,
            action: Action::Function(it.2),
        })
    };
    kinds.into_iter().flat_map(entries).collect()
}

pub fn draw(seed: u64) -> Vec<Entry> {
    let mut random = TestRng::from_seed(RngAlgorithm::ChaCha, &seed.to_le_bytes().repeat(4));
    let mut shuffled = |mut events: Vec<Entry>| {
        events.sort_by_cached_key(|_| random.next_u64());
        events
    };
    let year = shuffled(all()).into_iter().cycle().take(WEEKS).collect();
    shuffled(year)
}

/// The scripts in a folder beside this file.
pub fn scripts(folder: &str) -> Vec<Entry> {
    let folder = format!("{}/tests/cases/tutorial/year/{folder}", env!("CARGO_MANIFEST_DIR"));
    let mut paths: Vec<_> = fs::read_dir(folder).unwrap().map(|it| it.unwrap().path()).collect();
    paths.sort();
    paths.iter().map(|it| Entry::named(it.to_str().unwrap())).collect()
}
