//! Run after run, each with the next seed, and the totals of all of them.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;
use std::time::Duration;

use anyhow::Context;
use serde::{Deserialize, Serialize};

use crate::checker::Verdict;
use crate::ledger::{Entry, Ledger};
use crate::run::{self, Counts, Plan, Results};

/// The totals of many runs.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Totals {
    /// The length of all runs, with their setup.
    pub wall_seconds: u64,
    /// Number of runs by verdict.
    pub runs: BTreeMap<Verdict, u64>,
    /// Seeds of the runs that are not valid, with their verdicts.
    pub seeds: Vec<(u64, Verdict)>,
    /// The numbers of all runs.
    pub counts: Counts,
}

impl Totals {
    /// The totals of these runs.
    pub fn of(entries: &[Entry]) -> Self {
        let mut totals = Self {
            wall_seconds: entries.iter().map(|it| it.wall_seconds).sum(),
            ..Self::default()
        };
        entries.iter().for_each(|entry| totals.take(&entry.results));
        totals
    }

    fn take(&mut self, results: &Results) {
        *self.runs.entry(results.verdict).or_default() += 1;
        if results.verdict != Verdict::Valid {
            self.seeds.push((results.seed, results.verdict));
        }
        self.counts.add(&results.counts);
    }

    /// The worst verdict; *unknown* without a run.
    pub fn verdict(&self) -> Verdict {
        self.runs.keys().max().copied().unwrap_or(Verdict::Unknown)
    }

    /// For people.
    pub fn tell(&self) -> String {
        let runs = self.runs.iter().map(|(verdict, number)| format!("{number} {}", verdict.word()));
        let runs: Vec<String> = runs.collect();
        let mut text = format!("{} s: {}\n", self.wall_seconds, runs.join(", "));
        for (seed, verdict) in &self.seeds {
            text.push_str(&format!("  {} seed {seed}\n", verdict.word()));
        }
        text + &run::tell_counts(&self.counts)
    }
}

/// Runs `plan` again and again, each time with the next seed, until all runs in `out` add up to
/// `length`. The totals are written there after each run. `told` gets the results of each run.
///
/// # Errors
/// The files cannot be written.
pub fn soak(
    plan: &Plan,
    length: Duration,
    out: &Path,
    mut told: impl FnMut(&Results),
) -> anyhow::Result<Totals> {
    let mut ledger = Ledger::open(out)?;
    loop {
        let totals = Totals::of(&ledger.entries);
        let path = out.join("totals.json");
        fs::write(&path, serde_json::to_string_pretty(&totals)?)
            .with_context(|| format!("write {}", path.display()))?;
        if totals.wall_seconds >= length.as_secs() {
            return Ok(totals);
        }
        told(&ledger.play(&Plan { seed: ledger.next_seed(plan.seed), ..plan.clone() })?);
    }
}
