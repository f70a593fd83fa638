//! Decides whether a row differs, from repeated reads on two servers that keep changing.

use std::collections::BTreeSet;

/// The hash of a row; `None`: the server has no such row.
type Value = Option<u64>;

/// A difference must last for this many rounds. A row that flips between two values can fake a few.
const PROOF: u32 = 12;

/// A round in which the primary has committed nothing counts as this many.
const IDLE: u32 = 6;

const ROUNDS: u32 = 60;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Ruling {
    Equal,
    Differs,
    /// The row has kept changing, and the two servers have never shown the same value in one round.
    Undecided,
}

/// The reads of one row so far.
#[derive(Clone, Debug, Default)]
pub struct Dispute {
    primary: BTreeSet<Value>,
    replica: BTreeSet<Value>,
    /// The two values of the last rounds, and the weight of those rounds.
    streak: Option<((Value, Value), u32)>,
    rounds: u32,
    is_brief: bool,
}

impl Dispute {
    /// For a table that is known to differ in many rows. Its further rows are only counted, so two rounds are enough.
    pub fn brief() -> Self {
        Self { is_brief: true, ..Self::default() }
    }

    /// Takes one round. The replica's reads follow its wait for the transactions of the primary's first read. The primary's
    /// last read follows its wait for those of the replica's reads.
    pub fn round(&mut self, primary: &[Value], replica: &[Value], is_idle: bool) -> Option<Ruling> {
        self.primary.extend(primary);
        self.replica.extend(replica);
        self.rounds += 1;
        if primary.iter().any(|it| replica.contains(it)) {
            return Some(Ruling::Equal);
        }
        let only =
            |all: &[Value]| all.first().copied().filter(|first| all.iter().all(|it| it == first));
        let before = self.streak.take();
        self.streak = only(primary).zip(only(replica)).map(|pair| {
            let earlier = before.filter(|it| it.0 == pair).map_or(0, |it| it.1);
            (pair, earlier + if is_idle || self.is_brief { IDLE } else { 1 })
        });
        match self.streak {
            // A value from another round proves nothing: the row may flip, or the replica's counter may run behind.
            Some((_, PROOF..)) if self.primary.is_disjoint(&self.replica) => Some(Ruling::Differs),
            _ => (self.rounds >= ROUNDS).then_some(Ruling::Undecided),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The ruling and its round. Each round gives the primary's two reads and the replica's read.
    fn ruled(is_idle: bool, reads: impl Fn(u64) -> [Value; 3]) -> (Ruling, u64) {
        let mut dispute = Dispute::default();
        let round = |number| {
            let [first, replica, last] = reads(number);
            Some((dispute.round(&[first, last], &[replica], is_idle)?, number))
        };
        (1..).find_map(round).unwrap()
    }

    #[test]
    fn lasting_mismatch_differs_and_an_idle_primary_proves_it_sooner() {
        assert_eq!(ruled(false, |_| [Some(1), None, Some(1)]), (Ruling::Differs, 12));
        assert_eq!(ruled(true, |_| [Some(1), Some(2), Some(1)]), (Ruling::Differs, 2));
    }

    #[test]
    fn value_from_another_round_proves_neither_equality_nor_a_difference() {
        let flips =
            |round| if round < 11 { [Some(1), None, Some(1)] } else { [None, Some(1), None] };
        assert_eq!(ruled(false, flips), (Ruling::Undecided, 60));
        assert_eq!(ruled(false, |it| [it + 15, it, it + 16].map(Some)), (Ruling::Undecided, 60));
        assert_eq!(ruled(false, |it| [it, 3, it + 1].map(Some)), (Ruling::Equal, 2));
    }

    #[test]
    fn counter_that_never_matches_is_undecided() {
        assert_eq!(
            ruled(false, |it| [3 * it, 3 * it + 1, 3 * it + 2].map(Some)),
            (Ruling::Undecided, 60)
        );
    }
}
