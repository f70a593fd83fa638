//! Many seeds, one of them in readable lines, or the hunt for wrong variants of the product.
//!
//! ```text
//! cargo run --release -p conclave-sim -- --seeds 100000 [--from S] [--jobs N] [--json FILE]
//! cargo run --release -p conclave-sim -- --mutants [--only NAME] [--seeds N] [--json FILE]
//! cargo run -p conclave-sim -- --seed S [--trace]
//! cargo run -p conclave-sim -- --story "quorum; given filter on db2; then kill" [--trace]
//! ```
//! With `--by-place` the servers have no GTIDs. With `--chained` two of five servers form a chain, and healing is on.
//! With `--mariadb` the servers are MariaDB. With `--search` each seed is a story of conditions, a job and triggers.
//! With `--fence-agents` the cluster is in `fenced` mode, and each server has a fence agent.
//! With `--witnesses` two or three servers have binlog witnesses. The stories have witnesses from seed 1000000 on.
//! Quiet spans pass from seed 1000000 on, and in the stories from seed 4000000 on.
//! With `--totals FILE` the same command continues after a stop.

use std::{collections::BTreeMap, hash::Hasher, process::ExitCode, sync::Mutex, time::Instant};

use conclave_search::Story;
use conclave_sim::{
    clock::lock,
    mutant::hunt::{self, Hunt},
    random::{self, Kind, Many, Report},
    search,
};
use serde::{Deserialize, Serialize};

/// A run allocates many small values. The system's allocator took a seventh of its time.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

const USAGE: &str = "\
usage: conclave-sim --seeds N [KIND] [--from S] [--jobs N] [--json FILE] [--totals FILE] [--until-broken] [--with WORD]...
       conclave-sim --seed S [KIND] [--trace]
       conclave-sim --story STORY [--trace]
       conclave-sim --mutants [--search] [--only NAME,...] [--seeds N] [--seeds-only] [--root DIR] [--jobs N] [--json FILE]
KIND is one of --search, --by-place, --chained, --mariadb, --witnesses and --fence-agents.";

/// The flag of each kind of run but the default.
const KINDS: [(&str, Kind); 6] = [
    ("--search", Kind::Stories),
    ("--by-place", Kind::ByPlace),
    ("--chained", Kind::Chained),
    ("--mariadb", Kind::MariaDb),
    ("--witnesses", Kind::Witnesses),
    ("--fence-agents", Kind::FenceAgents),
];

/// Most seeds for each mutant, unless said otherwise.
const MUTANT_SEEDS: u64 = 1000;

/// What was asked for.
#[derive(Debug, Default)]
struct Wanted {
    seeds: Option<u64>,
    from: u64,
    seed: Option<u64>,
    trace: bool,
    kind: Kind,
    story: Option<Story>,
    /// Only the seeds whose stories contain all these words are played.
    with: Vec<String>,
    mutants: bool,
    seeds_only: bool,
    only: Option<String>,
    root: Option<String>,
    until_broken: bool,
    jobs: Option<usize>,
    json: Option<String>,
    totals: Option<String>,
}

fn wanted(arguments: impl Iterator<Item = String>) -> Result<Wanted, String> {
    let mut wanted = Wanted::default();
    let mut arguments = arguments.peekable();
    while let Some(argument) = arguments.next() {
        if let Some((_, kind)) = KINDS.iter().find(|(flag, _)| *flag == argument) {
            wanted.kind = *kind;
            continue;
        }
        let flag = match argument.as_str() {
            "--trace" => Some(&mut wanted.trace),
            "--mutants" => Some(&mut wanted.mutants),
            "--seeds-only" => Some(&mut wanted.seeds_only),
            "--until-broken" => Some(&mut wanted.until_broken),
            _ => None,
        };
        if let Some(flag) = flag {
            *flag = true;
            continue;
        }
        let value = arguments.next().ok_or_else(|| format!("{argument} needs a value"))?;
        let number = || value.parse::<u64>().map_err(|_| format!("{argument}: no number: {value}"));
        match argument.as_str() {
            "--seeds" => wanted.seeds = Some(number()?),
            "--from" => wanted.from = number()?,
            "--seed" => wanted.seed = Some(number()?),
            "--jobs" => wanted.jobs = Some(number()? as usize),
            "--story" => wanted.story = Some(value.parse()?),
            "--with" => wanted.with.push(value),
            "--root" => wanted.root = Some(value),
            "--only" => wanted.only = Some(value),
            "--totals" => wanted.totals = Some(value),
            "--json" => wanted.json = Some(value),
            _ => return Err(format!("unknown argument {argument}")),
        }
    }
    match wanted.with.is_empty() || wanted.kind == Kind::Stories && wanted.totals.is_none() {
        true => Ok(wanted),
        false => Err("--with needs --search, and does not go with --totals".into()),
    }
}

impl Wanted {
    fn jobs(&self) -> usize {
        let all = || std::thread::available_parallelism().map_or(1, |jobs| jobs.get());
        self.jobs.unwrap_or_else(all)
    }
}

fn main() -> ExitCode {
    match wanted(std::env::args().skip(1)) {
        Ok(Wanted { story: Some(story), trace, .. }) => tell(&story, trace),
        Ok(Wanted { seed: Some(seed), kind: Kind::Stories, trace, .. }) => {
            tell(&search::story(seed), trace)
        }
        Ok(wanted @ Wanted { seed: Some(seed), .. }) => one(seed, wanted.kind, wanted.trace),
        Ok(wanted @ Wanted { mutants: true, .. }) => mutants(&wanted),
        Ok(wanted @ Wanted { seeds: Some(_), .. }) => many(&wanted),
        Ok(_) => usage("--seeds or --seed is needed"),
        Err(why) => usage(&why),
    }
}

fn usage(why: &str) -> ExitCode {
    eprintln!("{why}\n{USAGE}");
    ExitCode::from(2)
}

/// Plays one seed and prints what happened.
fn one(seed: u64, kind: Kind, trace: bool) -> ExitCode {
    println!("seed {seed}");
    let (report, run) = random::play(seed, kind, trace);
    if trace {
        run.print();
    }
    println!("{report:#?}\n{} polls", run.executor.polls);
    run.world(|world| world.problems().iter().for_each(|problem| println!("problem: {problem:?}")));
    match report.violations.is_empty() {
        true => ExitCode::SUCCESS,
        false => ExitCode::FAILURE,
    }
}

/// Plays a story. If it breaks a statement, the smallest story that does so is printed too.
fn tell(story: &Story, trace: bool) -> ExitCode {
    let (outcome, run) = match search::play(story, trace) {
        Ok(played) => played,
        Err(why) => return usage(&why),
    };
    run.print();
    println!("{story}\n{outcome:#?}");
    run.world(|world| {
        world.problems().iter().for_each(|it| println!("problem: {}", it.sentence()))
    });
    if outcome.violations.is_empty() {
        return ExitCode::SUCCESS;
    }
    let smallest = search::shrink(story, &outcome);
    println!(
        "\n{}\n\nAs a test:\n    holds({:?});",
        smallest.sentences().join("\n"),
        smallest.to_string()
    );
    ExitCode::FAILURE
}

/// The sum of many seeds.
#[derive(Debug, Default, Serialize, Deserialize)]
struct Sum {
    /// Identifies the build and the kind of servers, with `--totals`.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    build: String,
    seeds: u64,
    first_seed: u64,
    violations: Vec<(u64, Vec<String>)>,
    simulated_seconds: f64,
    wall_seconds: f64,
    failovers: u64,
    aborted: u64,
    superseded: u64,
    acknowledged: u64,
    elections: u64,
    most_entries: u64,
    slowest_settled_ms: u64,
    faults: BTreeMap<String, u64>,
    /// The stories in which status said "protected", and those in which the operator followed remedies.
    #[serde(default)]
    protected: u64,
    #[serde(default)]
    with_remedies: u64,
}

impl Sum {
    fn add(&mut self, report: Report) {
        self.seeds += 1;
        self.simulated_seconds += report.simulated_us as f64 / 1e6;
        self.failovers += report.promoted;
        self.protected += u64::from(report.was_protected);
        self.with_remedies += u64::from(report.has_remedies);
        self.aborted += report.aborted;
        self.superseded += report.superseded;
        self.acknowledged += report.acknowledged;
        self.elections += report.elections;
        self.most_entries = self.most_entries.max(report.entries);
        self.slowest_settled_ms = self.slowest_settled_ms.max(report.settled_ms);
        for (kind, count) in report.faults {
            *self.faults.entry(kind.into()).or_default() += count;
        }
        if !report.violations.is_empty() {
            println!("seed {}: {}", report.seed, report.violations.join("; "));
            self.violations.push((report.seed, report.violations));
        }
    }
}

/// With `--totals`, the totals are saved after this many seeds.
const BATCH: u64 = 200;

fn many(wanted: &Wanted) -> ExitCode {
    let (first, count) = (wanted.from, wanted.seeds.unwrap_or(0));
    println!("seeds {first} to {}", first + count.saturating_sub(1));
    match play(wanted) {
        Ok(sum) => finish(wanted, &sum),
        Err(why) => {
            eprintln!("{why}");
            ExitCode::from(2)
        }
    }
}

/// Plays the seeds that the totals lack, on all processors.
#[allow(clippy::disallowed_methods)] // How long it took is measured on the wall.
fn play(wanted: &Wanted) -> Result<Sum, String> {
    let (first_seed, all) = (wanted.from, wanted.seeds.unwrap_or(0));
    let (kind, jobs, until_broken) = (wanted.kind, wanted.jobs(), wanted.until_broken);
    let (mut sum, batch) = match &wanted.totals {
        Some(path) => (Sum::resume(path, build(wanted)?, first_seed)?, BATCH),
        None => (Sum { first_seed, ..Sum::default() }, all),
    };
    let mut done = sum.seeds;
    while done < all && (!until_broken || sum.violations.is_empty()) {
        let (first, count, began) = (first_seed + done, batch.min(all - done), Instant::now());
        done += count;
        // Totals that are continued must have no gap in their seeds.
        let until_broken = until_broken && wanted.totals.is_none();
        let shared = Mutex::new(&mut sum);
        let is_wanted =
            |seed| wanted.with.iter().all(|word| search::story(seed).to_string().contains(word));
        Many { first, count, kind, jobs, until_broken }
            .play_only(is_wanted, |report| lock(&shared).add(report));
        sum.violations.sort();
        sum.wall_seconds += began.elapsed().as_secs_f64();
        if let Some(path) = &wanted.totals {
            sum.save(path).map_err(|error| format!("write {path}: {error}"))?;
        }
    }
    Ok(sum)
}

/// A checksum of this program, so that totals never mix two versions of the code.
fn build(wanted: &Wanted) -> Result<String, String> {
    let program = std::env::current_exe().and_then(std::fs::read);
    let mut hasher = std::hash::DefaultHasher::new();
    hasher.write(&program.map_err(|error| format!("read this program: {error}"))?);
    let kind = KINDS.iter().find(|(_, kind)| *kind == wanted.kind);
    let kind = kind.map(|(flag, _)| format!(" {flag}")).unwrap_or_default();
    Ok(format!("{:016x}{kind}", hasher.finish()))
}

impl Sum {
    fn resume(path: &str, build: String, first_seed: u64) -> Result<Self, String> {
        let sum: Self = match std::fs::read(path) {
            Ok(bytes) => {
                serde_json::from_slice(&bytes).map_err(|error| format!("read {path}: {error}"))?
            }
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => {
                return Ok(Self { build, first_seed, ..Self::default() });
            }
            Err(error) => return Err(format!("read {path}: {error}")),
        };
        match (&sum.build, sum.first_seed) == (&build, first_seed) {
            true => Ok(sum),
            false => Err(format!(
                "{path} has the totals of another build, or of other --from or --by-place options; name a new file"
            )),
        }
    }

    /// A stop in the middle leaves the previous totals.
    fn save(&self, path: &str) -> std::io::Result<()> {
        let new = format!("{path}.new");
        let file = std::fs::File::create(&new)?;
        serde_json::to_writer_pretty(&file, self)?;
        file.sync_all()?;
        std::fs::rename(new, path)
    }
}

fn finish(wanted: &Wanted, sum: &Sum) -> ExitCode {
    println!(
        "{} seeds, {:.0} simulated seconds in {:.1} s ({:.0} times), {} failovers, {} undone, {} \
         superseded, {} elections, {} writes acknowledged, {} violations",
        sum.seeds,
        sum.simulated_seconds,
        sum.wall_seconds,
        sum.simulated_seconds / sum.wall_seconds.max(1e-9),
        sum.failovers,
        sum.aborted,
        sum.superseded,
        sum.elections,
        sum.acknowledged,
        sum.violations.len()
    );
    if wanted.kind == Kind::Stories {
        println!(
            "{} stories were protected, and {} needed remedies",
            sum.protected, sum.with_remedies
        );
    }
    wanted.end(sum, sum.violations.is_empty())
}

/// Hunts the mutants and prints the table.
#[allow(clippy::disallowed_methods)] // How long it took is measured on the wall.
fn mutants(wanted: &Wanted) -> ExitCode {
    let (seeds, jobs) = (wanted.seeds.unwrap_or(MUTANT_SEEDS), wanted.jobs());
    println!("at most {seeds} seeds each, then the scenarios\n{}", hunt::heading());
    let (began, mut rows) = (Instant::now(), Vec::new());
    let hunt = Hunt {
        seeds,
        jobs,
        only: wanted.only.clone(),
        root: wanted.root.as_ref().map(Into::into),
        seeds_only: wanted.seeds_only,
        by_stories: wanted.kind == Kind::Stories,
    };
    let are_caught = hunt::run(&hunt, |row| {
        println!("{row}");
        rows.push(row.clone());
    });
    // They end in any order.
    rows.sort_by(|one, other| one.mutant.cmp(&other.mutant));
    let caught = rows.iter().filter(|row| row.is_caught()).count();
    let took = began.elapsed().as_secs();
    // The product as it is has a row of its own, unless only some were asked for.
    let wrong = rows.iter().filter(|row| row.mutant != hunt::NONE).count();
    println!("{caught} of {wrong} mutants caught in {took} s");
    match are_caught {
        Ok(are_caught) => wanted.end(&rows, are_caught),
        Err(error) => {
            eprintln!("{error}");
            ExitCode::from(2)
        }
    }
}

impl Wanted {
    /// Writes what was asked for into a file; the exit code says whether all was well.
    fn end(&self, result: &impl Serialize, is_well: bool) -> ExitCode {
        if let Some(path) = &self.json {
            let text = serde_json::to_string_pretty(result).unwrap_or_default();
            if let Err(error) = std::fs::write(path, text) {
                eprintln!("write {path}: {error}");
                return ExitCode::from(2);
            }
        }
        match is_well {
            true => ExitCode::SUCCESS,
            false => ExitCode::FAILURE,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn continued_totals_equal_those_of_one_run_and_refuse_other_options() {
        let path = std::env::temp_dir().join(format!("conclave-sim-totals-{}", std::process::id()));
        let played = |words: &str| play(&wanted(words.split(' ').map(str::to_owned)).unwrap());
        let continued = |words: &str| played(&format!("{words} --totals {}", path.display()));
        let numbers = |sum: Sum| (sum.seeds, sum.acknowledged, sum.faults);
        let (first, second, other) =
            (continued("--seeds 1"), continued("--seeds 2"), continued("--seeds 3 --from 1"));
        let again = continued("--seeds 1");
        std::fs::remove_file(&path).unwrap();
        assert_eq!([first.unwrap().seeds, again.unwrap().seeds], [1, 2]);
        assert_eq!(numbers(second.unwrap()), numbers(played("--seeds 2").unwrap()));
        assert!(other.unwrap_err().contains("name a new file"));
    }
}
