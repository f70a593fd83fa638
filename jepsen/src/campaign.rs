//! Plays all variants in turn, until the totals of the valid runs reach a goal.

use std::collections::BTreeSet;
use std::fmt::Write;
use std::path::Path;

use anyhow::ensure;

use crate::checker::Verdict;
use crate::ledger::{Entry, Ledger};
use crate::nemesis::Nemesis::{self, *};
use crate::run::{Counts, Plan, Results};
use crate::soak::Totals;
use crate::variant::Variant;

/// The variants of a whole campaign.
pub const VARIANTS: &str = "quorum,fenced,best_effort,quorum+mariadb,fenced+mariadb,best_effort+mariadb,\
                            quorum+production,fenced+production,quorum+heal";

/// Each variant plays those of these that it allows, in turn. Nemeses with short rounds come more often.
const NEMESES: [Nemesis; 11] =
    [Kill, LeaderMidway, PowerOff, Switchover, Mix, Leader, Hang, Kill, Isolate, Guard, Leader];

/// The campaign stops when this many runs of one variant in a row have had no verdict.
const USELESS_RUNS: usize = 3;

/// When the campaign is over.
#[derive(Debug, Clone)]
pub struct Goal {
    /// Failovers that promoted a server. Switchovers do not count.
    pub failovers: u64,
    /// Acknowledged inserts and transfers through the writer VIP.
    pub writes: u64,
    /// Each of these must have a valid run with a failover.
    pub variants: Vec<Variant>,
}

/// Plays runs like `plan` in the folder `out`, and continues from the runs that are there. It stops at the first new
/// violation unless `keeps_going`.
///
/// # Errors
/// The files cannot be written, or a variant gets no verdict again and again.
pub fn play(
    plan: &Plan,
    goal: &Goal,
    out: &Path,
    keeps_going: bool,
    mut told: impl FnMut(&Results, &[Entry]),
) -> anyhow::Result<Vec<Entry>> {
    let mut ledger = Ledger::open(out)?;
    let earlier = ledger.entries.len();
    while let Some((variant, nemesis)) = next(goal, &ledger.entries) {
        let seed = ledger.next_seed(plan.seed);
        let results =
            ledger.play(&Plan { variant, nemesis, name: nemesis.name(), seed, ..plan.clone() })?;
        told(&results, &ledger.entries);
        if results.verdict == Verdict::Violation && !keeps_going {
            break;
        }
        let recent = of(&ledger.entries[earlier..], variant).rev();
        let useless = recent.take_while(|it| it.verdict != Verdict::Valid).count();
        ensure!(
            useless < USELESS_RUNS,
            "{USELESS_RUNS} runs of {variant} in a row were not valid; see {}, or leave it out of --variants",
            out.join(format!("seed-{seed}")).display()
        );
    }
    Ok(ledger.entries)
}

/// The variant with the fewest runs comes next. `None`: the goal is reached.
fn next(goal: &Goal, entries: &[Entry]) -> Option<(Variant, Nemesis)> {
    let all = valid(entries.iter().map(|entry| &entry.results));
    let is_enough = all.failovers >= goal.failovers && all.writes() >= goal.writes;
    let due =
        goal.variants.iter().filter(|it| !is_enough || valid(of(entries, **it)).failovers == 0);
    let variant = due.min_by_key(|it| of(entries, **it).count())?;
    let allowed: Vec<Nemesis> = NEMESES.into_iter().filter(|it| variant.allows(*it)).collect();
    // Each variant starts with another nemesis, so that a short campaign plays many kinds of fault.
    let first = goal.variants.iter().position(|it| it == variant)?;
    Some((*variant, allowed[(first + of(entries, *variant).count()) % allowed.len()]))
}

fn of(entries: &[Entry], variant: Variant) -> impl DoubleEndedIterator<Item = &Results> {
    let name = variant.to_string();
    entries.iter().map(|entry| &entry.results).filter(move |results| results.variant == name)
}

fn valid<'a>(runs: impl Iterator<Item = &'a Results>) -> Counts {
    let mut sum = Counts::default();
    runs.filter(|it| it.verdict == Verdict::Valid).for_each(|it| sum.add(&it.counts));
    sum
}

/// A Markdown table of the variants, followed by the totals of all runs.
pub fn tell(entries: &[Entry]) -> String {
    let mut text = String::from(
        "| variant | valid runs | other runs | failovers | switchovers | acknowledged writes | reads |\n",
    );
    text += "| --- | --- | --- | --- | --- | --- | --- |\n";
    let all = || entries.iter().map(|entry| &entry.results);
    let names: BTreeSet<&str> = all().map(|it| it.variant.as_str()).collect();
    for name in names.into_iter().map(Some).chain([None]) {
        let runs = || all().filter(|it| name.is_none_or(|name| name == it.variant));
        let (sum, good) = (valid(runs()), runs().filter(|it| it.verdict == Verdict::Valid).count());
        let (name, others) = (name.unwrap_or("all"), runs().count() - good);
        writeln!(
            text,
            "| {name} | {good} | {others} | {} | {} | {} | {} |",
            sum.failovers,
            sum.switchovers,
            sum.writes(),
            sum.reads
        )
        .expect("a string takes any text");
    }
    let programs: BTreeSet<&str> = entries.iter().map(|entry| entry.program.as_str()).collect();
    let programs = Vec::from_iter(programs).join(", ");
    format!(
        "{text}\nThe table counts the valid runs only. SHA-256 of the programs tested: {programs}\n\n{}",
        Totals::of(entries).tell()
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ledger::tests::entry;

    #[test]
    fn campaign_ends_when_valid_runs_reach_both_totals_and_cover_every_variant() {
        let variants = ["quorum", "fenced"].map(|it| it.parse().unwrap()).to_vec();
        let goal = Goal { failovers: 10, writes: 200, variants };
        let due = |entries: &[Entry]| next(&goal, entries).map(|(variant, _)| variant.to_string());
        let (quorum, fenced) =
            (entry(1, "quorum", Verdict::Valid, 9), entry(2, "fenced", Verdict::Valid, 1));
        assert_eq!(due(&[]).as_deref(), Some("quorum"));
        assert_eq!(due(&[quorum.clone(), fenced.clone()]), None);
        assert_eq!(
            due(&[quorum.clone(), entry(2, "fenced", Verdict::Unknown, 9)]).as_deref(),
            Some("quorum")
        );
        assert_eq!(
            due(&[quorum.clone(), quorum.clone(), entry(2, "fenced", Verdict::Valid, 0)])
                .as_deref(),
            Some("fenced")
        );
        assert!(next(&Goal { writes: 201, ..goal }, &[quorum, fenced]).is_some());
    }

    #[test]
    fn every_variant_plays_only_nemeses_that_it_allows_and_all_are_played() {
        let variants = VARIANTS.split(',').map(|it| it.parse().unwrap()).collect();
        let goal = Goal { failovers: 100, writes: 0, variants };
        let (mut entries, mut played) = (Vec::new(), Vec::new());
        while let Some((variant, nemesis)) = next(&goal, &entries) {
            assert!(variant.allows(nemesis));
            played.push(nemesis);
            entries.push(entry(1, &variant.to_string(), Verdict::Valid, 1));
        }
        assert!(NEMESES.iter().all(|it| played.contains(it)), "{played:?}");
        let early: BTreeSet<_> = played[..goal.variants.len()].iter().map(|it| it.name()).collect();
        assert!(early.len() >= 5, "the first turn plays only {early:?}");
        assert!(tell(&entries).contains("| all | 100 | 0 | 100 | 0 | 10000 | 0 |"));
    }
}
