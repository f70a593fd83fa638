//! Sweeps: many rounds of one kind, of which a run plays some.
//!
//! The choice is the same in every run. `ROUNDS=8` plays all rounds, and `SEED=n` makes another choice.

use std::env;

/// **Source:** SplitMix64, by Steele, Lea and Flood.
#[derive(Debug)]
pub(crate) struct Chance(pub(crate) u64);

impl Chance {
    pub(crate) fn below(&mut self, limit: usize) -> usize {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut z = self.0;
        z = (z ^ (z >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        z = (z ^ (z >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        ((z ^ (z >> 31)) % limit as u64) as usize
    }

    pub(crate) fn is_heads(&mut self) -> bool {
        self.below(2) == 1
    }
}

/// So many of these rounds, or as many as `ROUNDS` says, in their order. Prints the seed of the choice.
pub fn some_of<T>(few: usize, all: impl IntoIterator<Item = T>) -> Vec<T> {
    let seed = given("SEED").unwrap_or(0);
    let rounds = chosen(count(few), all, seed);
    println!("{} round(s), chosen by SEED={seed}", rounds.len());
    rounds
}

/// So many, or what `ROUNDS` says.
pub fn count(few: usize) -> usize {
    given("ROUNDS").map_or(few, |rounds| rounds as usize)
}

fn given(name: &str) -> Option<u64> {
    env::var(name).ok()?.parse().ok()
}

fn chosen<T>(few: usize, all: impl IntoIterator<Item = T>, seed: u64) -> Vec<T> {
    let (mut rounds, mut chance) = (Vec::from_iter(all), Chance(seed));
    while rounds.len() > few.max(1) {
        rounds.remove(chance.below(rounds.len()));
    }
    rounds
}

#[cfg(test)]
mod tests {
    use super::chosen;

    #[test]
    fn every_round_is_played_sooner_or_later_and_a_seed_repeats_the_choice() {
        let mut played = [false; 7];
        for seed in 0..100 {
            let rounds = chosen(2, 0..7, seed);
            assert_eq!(rounds, chosen(2, 0..7, seed));
            assert!(rounds.len() == 2 && rounds[0] < rounds[1], "{rounds:?}");
            rounds.into_iter().for_each(|round| played[round] = true);
        }
        assert_eq!(played, [true; 7]);
        assert_eq!(chosen(99, 0..7, 1), Vec::from_iter(0..7));
        assert_eq!(chosen(0, 0..7, 1).len(), 1);
    }
}
