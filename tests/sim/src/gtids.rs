//! Sets of transactions as the model servers keep them: small, and without text. What managers see
//! is the core's own type.

use conclave_core::model::{
    GtidSet,
    gtid::{Interval, Origin},
};

use crate::{network::Ix, server::Trx};

/// A set of transactions.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Gtids {
    /// Sorted, disjoint, non-adjacent runs by origin.
    runs: Vec<Vec<(u64, u64)>>,
}

impl Gtids {
    /// The transactions of `set` that the servers with these identities have numbered.
    pub fn of(set: &GtidSet, uuids: &[String]) -> Self {
        let runs = |uuid: &String| {
            let found = set.intervals().filter(|(it, _)| **it == origin(uuid));
            found.flat_map(|(_, runs)| runs).map(|it| (it.first, it.last)).collect()
        };
        Self { runs: uuids.iter().map(runs).collect() }
    }

    /// Adds one transaction.
    pub fn add(&mut self, trx: Trx) {
        if self.runs.len() <= trx.origin {
            self.runs.resize(trx.origin + 1, Vec::new());
        }
        let runs = &mut self.runs[trx.origin];
        match runs.last_mut() {
            Some((_, last)) if trx.number == *last + 1 => *last = trx.number,
            Some((_, last)) if trx.number <= *last => insert(runs, trx.number),
            Some(_) | None => runs.push((trx.number, trx.number)),
        }
    }

    /// Whether it holds a transaction.
    pub fn has(&self, trx: Trx) -> bool {
        self.runs.get(trx.origin).is_some_and(|runs| holds(runs, trx.number))
    }

    /// Whether all that it holds of one origin is in another set.
    pub fn is_within(&self, other: &Self, origin: Ix) -> bool {
        let none = Vec::new();
        let theirs = other.runs.get(origin).unwrap_or(&none);
        self.runs.get(origin).is_none_or(|runs| {
            runs.iter().all(|(first, last)| theirs.iter().any(|t| t.0 <= *first && *last <= t.1))
        })
    }

    /// Its transactions, by origin and number.
    pub fn iter(&self) -> impl Iterator<Item = Trx> {
        let runs = self.runs.iter().enumerate();
        runs.flat_map(|(origin, runs)| {
            runs.iter()
                .flat_map(|(first, last)| *first..=*last)
                .map(move |number| Trx { origin, number })
        })
    }

    /// The transaction with the highest number.
    pub fn newest(&self) -> Option<Trx> {
        let last =
            |(origin, runs): (Ix, &Vec<(u64, u64)>)| Some(Trx { origin, number: runs.last()?.1 });
        self.runs.iter().enumerate().filter_map(last).max_by_key(|trx| trx.number)
    }

    /// How many it holds.
    pub fn count(&self) -> u64 {
        self.runs.iter().flatten().map(|(first, last)| last - first + 1).sum()
    }

    /// As the core knows it.
    pub fn set(&self, uuids: &[String]) -> GtidSet {
        let mut set = GtidSet::empty();
        for (runs, uuid) in self.runs.iter().zip(uuids) {
            for (first, last) in runs {
                set.insert(origin(uuid), Interval { first: *first, last: *last });
            }
        }
        set
    }
}

/// The origin of the transactions that the server with this identity numbers.
pub(crate) fn origin(identity: &str) -> Origin {
    match identity.strip_prefix("server_id ").and_then(|id| id.parse().ok()) {
        Some(server) => Origin::Domain { domain: 0, server },
        None => Origin::untagged(identity),
    }
}

impl Extend<Trx> for Gtids {
    fn extend<T: IntoIterator<Item = Trx>>(&mut self, transactions: T) {
        transactions.into_iter().for_each(|trx| self.add(trx));
    }
}

fn holds(runs: &[(u64, u64)], number: u64) -> bool {
    runs.iter().any(|(first, last)| *first <= number && number <= *last)
}

/// Adds a number that is not above the last run.
fn insert(runs: &mut Vec<(u64, u64)>, number: u64) {
    if holds(runs, number) {
        return;
    }
    let at = runs.partition_point(|(first, _)| *first < number);
    runs.insert(at, (number, number));
    if at + 1 < runs.len() && runs[at + 1].0 == number + 1 {
        runs[at].1 = runs.remove(at + 1).1;
    }
    if at > 0 && runs[at - 1].1 + 1 == number {
        runs[at - 1].1 = runs.remove(at).1;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_in_any_order_become_runs() {
        let mut set = Gtids::default();
        for number in [5, 6, 1, 3, 2, 9, 9, 7] {
            set.add(Trx { origin: 1, number });
        }
        assert_eq!(set.runs[1], [(1, 3), (5, 7), (9, 9)]);
        assert!(set.has(Trx { origin: 1, number: 6 }) && !set.has(Trx { origin: 1, number: 4 }));
        assert!(!set.has(Trx { origin: 0, number: 1 }));
    }

    #[test]
    fn part_of_one_origin_is_compared() {
        let [mut small, mut large] = [Gtids::default(), Gtids::default()];
        (1..4).for_each(|number| small.add(Trx { origin: 0, number }));
        (1..9).for_each(|number| large.add(Trx { origin: 0, number }));
        small.add(Trx { origin: 1, number: 1 });
        assert!(small.is_within(&large, 0) && !large.is_within(&small, 0));
        assert!(!small.is_within(&large, 1));
    }
}
