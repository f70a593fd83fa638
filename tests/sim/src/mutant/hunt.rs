//! The hunt: one copy of the sources is built with all mutants in it. Random seeds must notice each mutant
//! within a bound, or else a fixed scenario must.
//!
//! The copy and its build stay in the target directory.
//! The product as it is comes first and must pass: otherwise a catch means nothing.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs, io,
    path::{Path, PathBuf},
    process::{Child, Command, Output, Stdio},
    sync::mpsc,
    time::Duration,
};

use serde_json::Value;

use super::{
    Mutant, all, root, table,
    weave::{CHOICE, weave},
};
pub use table::{End, Row, heading};

/// How a hunt is made.
#[derive(Clone, Debug)]
pub struct Hunt {
    /// Most seeds for each mutant.
    pub seeds: u64,
    /// Threads.
    pub jobs: usize,
    /// Only mutants whose name contains one of these, comma between them; the product as it is
    /// is not played beforehand then.
    pub only: Option<String>,
    /// The sources; `None`: those that this simulator was built from.
    pub root: Option<PathBuf>,
    /// What the seeds do not notice is not shown to the scenarios.
    pub seeds_only: bool,
    /// The hunt is for the mutants of [`Mutant::by_stories`], instead of the others.
    pub by_stories: bool,
}

/// What is copied.
const PARTS: [&str; 5] =
    ["src/core", "tests/search", "tests/sim/Cargo.toml", "tests/sim/src", "tests/sim/tests"];

/// A mutant that takes longer than this over all its seeds, or over the scenarios, is not judged.
const PATIENCE: Duration = Duration::from_secs(900);

/// Small changes are built quickly; the simulator is still fast enough.
const PROFILE: &str = "[profile.mutant]\ninherits = \"dev\"\nopt-level = 1\ndebug = false\n\
                       incremental = true\noverflow-checks = false\ndebug-assertions = false\n";

/// The name of the product as it is.
pub const NONE: &str = "(none: must survive)";

/// Where a copy is, where it is built, and how many threads play there.
struct Den {
    root: PathBuf,
    work: PathBuf,
    target: PathBuf,
    jobs: usize,
}

/// Hunts all mutants and hands each row over as it comes. True: the product as it is was not
/// noticed, and every mutant was. The stories need to notice only three quarters of their mutants.
///
/// # Errors
/// The sources cannot be copied or built.
pub fn run(hunt: &Hunt, mut show: impl FnMut(&Row)) -> io::Result<bool> {
    let root = hunt.root.clone().unwrap_or_else(root);
    let mutants = all(&root)?;
    let den = Den::new(&root, hunt.jobs)?;
    den.copy(weave(&mutants, &root).map_err(io::Error::other)?)?;
    let built = den.cargo("build", &[]).output()?;
    if !built.status.success() {
        return Err(io::Error::other(last(&built.stderr, 60)));
    }
    let mut judge = |mutant: &Mutant| -> io::Result<Row> {
        let end = den.end(mutant, hunt)?;
        let row = Row { mutant: mutant.name.clone(), breaks: mutant.breaks.clone(), end };
        show(&row);
        Ok(row)
    };
    let unchanged = Mutant { name: NONE.into(), breaks: "nothing".into(), ..Mutant::default() };
    if hunt.only.is_none() && !hunt.by_stories && judge(&unchanged)?.end != End::Survived {
        return Ok(false);
    }
    let rows: Vec<Row> =
        mutants.iter().filter(|it| hunt.wants(it)).map(judge).collect::<io::Result<_>>()?;
    let caught = rows.iter().filter(|it| it.is_caught()).count();
    Ok(if hunt.by_stories { caught * 4 >= rows.len() * 3 } else { caught == rows.len() })
}

impl Hunt {
    fn wants(&self, mutant: &Mutant) -> bool {
        let part_of = |parts: &String| parts.split(',').any(|part| mutant.name.contains(part));
        mutant.by_stories == self.by_stories && self.only.as_ref().is_none_or(part_of)
    }
}

impl Den {
    fn new(root: &Path, jobs: usize) -> io::Result<Self> {
        let exe = std::env::current_exe()?;
        let here = exe.ancestors().nth(2).unwrap_or(Path::new("target")).join("mutants");
        let (work, target) = (here.join("work"), here.join("target"));
        Ok(Self { root: root.to_owned(), work, target, jobs: jobs.max(1) })
    }

    /// Makes the copy like the sources, apart from the `changed` files.
    fn copy(&self, mut changed: BTreeMap<String, String>) -> io::Result<()> {
        let mut wanted = BTreeSet::new();
        for part in PARTS {
            files(&self.root.join(part), &mut wanted)?;
        }
        for path in &wanted {
            let relative = path.strip_prefix(&self.root).unwrap_or(path);
            let text = changed.remove(&*relative.to_string_lossy());
            write(&self.work.join(relative), &text.map_or_else(|| fs::read_to_string(path), Ok)?)?;
        }
        let mut found = BTreeSet::new();
        for part in PARTS.iter().filter(|part| self.work.join(part).exists()) {
            files(&self.work.join(part), &mut found)?;
        }
        for path in found {
            let relative = path.strip_prefix(&self.work).unwrap_or(&path);
            if !wanted.contains(&self.root.join(relative)) {
                fs::remove_file(&path)?;
            }
        }
        let manifest = fs::read_to_string(self.root.join("Cargo.toml"))?;
        write(&self.work.join("Cargo.toml"), &workspace(&manifest).map_err(io::Error::other)?)?;
        if !self.work.join("Cargo.lock").exists() {
            fs::copy(self.root.join("Cargo.lock"), self.work.join("Cargo.lock"))?;
        }
        Ok(())
    }

    fn end(&self, mutant: &Mutant, hunt: &Hunt) -> io::Result<End> {
        let kinds = [
            (mutant.by_place, "--by-place"),
            (mutant.witnesses, "--witnesses"),
            (mutant.by_stories, "--search"),
        ];
        let kind: Vec<&str> = kinds.iter().filter(|it| it.0).map(|it| it.1).collect();
        let with: Vec<&str> = mutant.with.iter().flat_map(|word| ["--with", word]).collect();
        let first = if mutant.aged { crate::random::FIRST_AGED } else { 0 }.to_string();
        let end =
            self.play(&mutant.name, &[&kind[..], &with, &["--from", &first]].concat(), hunt)?;
        // A seed that fails without the mutant proves nothing about it.
        if let End::Seed { seed, .. } = end {
            let (from, one) = (seed.to_string(), Hunt { seeds: 1, ..hunt.clone() });
            if self.play(NONE, &[&kind[..], &["--from", &from]].concat(), &one)? != End::Survived {
                return Ok(End::Void { why: format!("seed {seed} also fails without the mutant") });
            }
        }
        if end != End::Survived || hunt.seeds_only || mutant.by_stories {
            return Ok(end);
        }
        let end = self.scenarios(&mutant.name, mutant.scenario.as_slice())?;
        if let End::Scenario { tests } = &end
            && mutant.name != NONE
            && self.scenarios(NONE, tests)? != End::Survived
        {
            return Ok(End::Void { why: "a scenario also fails without the mutant".into() });
        }
        Ok(end)
    }

    /// Plays the scenarios with these names, or all scenarios if there is no name.
    fn scenarios(&self, mutant: &str, names: &[String]) -> io::Result<End> {
        let jobs = format!("--test-threads={}", self.jobs);
        let mut test = vec!["--test", "scenario", "--", "--skip", "random", &jobs];
        test.extend(names.iter().map(String::as_str));
        let mut tests = self.cargo("test", &test);
        tests.env(CHOICE, mutant);
        let child = tests.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn()?;
        let Some(output) = patient(child)? else {
            return Ok(End::Void { why: "the scenarios came to no end".into() });
        };
        Ok(match failed(&String::from_utf8_lossy(&output.stdout)) {
            tests if !tests.is_empty() => End::Scenario { tests },
            _ if output.status.success() => End::Survived,
            _ => End::Void { why: format!("no scenario was judged: {}", last(&output.stderr, 8)) },
        })
    }

    /// Plays random seeds of one kind on the built simulator, until one of them fails.
    fn play(&self, mutant: &str, kind: &[&str], hunt: &Hunt) -> io::Result<End> {
        let sum = self.target.join("sum.json");
        let mut play = Command::new(self.target.join("mutant/conclave-sim"));
        play.args(["--seeds", &hunt.seeds.to_string(), "--jobs", &self.jobs.to_string()]);
        play.env(CHOICE, mutant).args(kind).args(["--until-broken", "--json"]).arg(&sum);
        if patient(play.stdout(Stdio::null()).stderr(Stdio::null()).spawn()?)?.is_none() {
            return Ok(End::Void { why: "the seeds came to no end".into() });
        }
        Ok(caught(&serde_json::from_slice(&fs::read(&sum)?)?).unwrap_or(End::Survived))
    }

    fn cargo(&self, what: &str, more: &[&str]) -> Command {
        let cargo = option_env!("CARGO").unwrap_or("cargo");
        let mut command = Command::new(cargo);
        command.args([what, "--offline", "--profile", "mutant", "-p", "conclave-sim"]).args(more);
        command.current_dir(&self.work).env("CARGO_TARGET_DIR", &self.target);
        command
    }
}

/// The first seed that something was wrong with.
fn caught(sum: &Value) -> Option<End> {
    let first = sum["violations"].as_array()?.first()?;
    let (seed, how) = (first[0].as_u64()?, first[1][0].as_str()?);
    // "name at time: how"
    let by = how.split([' ', ':']).next().unwrap_or_default();
    let by = if how.starts_with(crate::random::UNSETTLED) { "settled" } else { by };
    let seeds = seed + 1 - sum["first_seed"].as_u64()?;
    let story = first[1].as_array()?.last()?.as_str().filter(|it| it.starts_with("story: "));
    let told = story.unwrap_or(how).split_once(": ").map_or(how, |(_, told)| told);
    Some(End::Seed { seed, seeds, by: by.into(), how: told.into() })
}

/// The tests that failed, by what the test binary says.
fn failed(said: &str) -> Vec<String> {
    let names =
        said.lines().filter_map(|line| line.strip_prefix("test ")?.strip_suffix(" ... FAILED"));
    names.map(ToOwned::to_owned).collect()
}

/// Waits for a process, but not for ever.
fn patient(child: Child) -> io::Result<Option<Output>> {
    let id = child.id();
    let (tell, told) = mpsc::channel();
    let waiting = std::thread::spawn(move || {
        // Nobody listens any more once it took too long.
        drop(tell.send(child.wait_with_output()));
    });
    let output = told.recv_timeout(PATIENCE).ok();
    if output.is_none() {
        Command::new("kill").args(["-9", &id.to_string()]).status()?;
    }
    drop(waiting.join());
    output.transpose()
}

/// The workspace of the copy: the same versions and lints, and only the members that the simulator needs.
fn workspace(manifest: &str) -> Result<String, String> {
    let table: toml::Table = toml::from_str(manifest).map_err(|error| error.to_string())?;
    let workspace = table.get("workspace").and_then(toml::Value::as_table);
    let mut workspace = workspace.ok_or("Cargo.toml has no workspace")?.clone();
    let members =
        ["src/core", "tests/search", "tests/sim"].map(|member| toml::Value::String(member.into()));
    workspace.insert("members".into(), toml::Value::Array(members.to_vec()));
    let mut whole = toml::Table::new();
    whole.insert("workspace".into(), toml::Value::Table(workspace));
    let text = toml::to_string(&whole).map_err(|error| error.to_string())?;
    Ok(format!("{text}\n{PROFILE}"))
}

fn files(at: &Path, found: &mut BTreeSet<PathBuf>) -> io::Result<()> {
    if at.is_file() {
        found.insert(at.to_owned());
        return Ok(());
    }
    for entry in fs::read_dir(at)? {
        files(&entry?.path(), found)?;
    }
    Ok(())
}

/// Writes a file if it is not like that already: what did not change is not built again.
fn write(path: &Path, text: &str) -> io::Result<()> {
    if fs::read_to_string(path).is_ok_and(|found| found == text) {
        return Ok(());
    }
    if let Some(directory) = path.parent() {
        fs::create_dir_all(directory)?;
    }
    fs::write(path, text)
}

fn last(text: &[u8], lines: usize) -> String {
    let text = String::from_utf8_lossy(text);
    let all: Vec<&str> = text.lines().collect();
    all[all.len().saturating_sub(lines)..].join("\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn first_violation_of_the_smallest_seed_is_told() {
        let how = "one_primary at 12.5: db1 and db2 can acknowledge";
        let sum = serde_json::json!({"first_seed": 3, "violations": [[7, [how, "other"]]]});
        let (by, how) = ("one_primary".into(), "db1 and db2 can acknowledge".into());
        assert_eq!(caught(&sum), Some(End::Seed { seed: 7, seeds: 5, by, how }));
        assert_eq!(caught(&serde_json::json!({"first_seed": 0, "violations": []})), None);
    }

    #[test]
    fn failed_tests_are_found_in_what_the_test_binary_says() {
        let said =
            "running 2 tests\ntest leader::a ... ok\ntest fault::b ... FAILED\n\nfailures:\n";
        assert_eq!(failed(said), ["fault::b"]);
    }

    #[test]
    fn workspace_of_the_copy_keeps_versions_and_has_three_members() {
        let made =
            workspace("[workspace]\nmembers = [\"a\"]\n[workspace.package]\nversion = \"1\"\n");
        let made: toml::Table = toml::from_str(&made.unwrap()).unwrap();
        assert_eq!(made["workspace"]["package"]["version"].as_str(), Some("1"));
        assert_eq!(made["workspace"]["members"].as_array().unwrap().len(), 3);
    }
}
