//! `invariants.md` and `scenarios.md` in `tests` name the tests of each invariant and each
//! scenario. Those tests must exist.

use std::{collections::BTreeSet, fs, path::Path};

use conclave_sim::mutant::root;

/// Paths of all sources and their text in one piece.
fn sources(at: &Path, paths: &mut Vec<String>, text: &mut String) {
    for entry in fs::read_dir(at).unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() {
            sources(&path, paths, text);
        } else if path.extension().is_some_and(|ending| ending == "rs") {
            paths.push(path.display().to_string());
            text.push_str(&fs::read_to_string(&path).unwrap());
        }
    }
}

/// What stands between backticks.
fn quoted(text: &str) -> impl Iterator<Item = &str> {
    text.split('`').skip(1).step_by(2)
}

/// `a/{b,c}.rs` is two paths.
fn expanded(name: &str) -> Vec<String> {
    let parts = name.split_once('{').zip(name.split_once('}'));
    let Some(((head, rest), (_, tail))) = parts else { return vec![name.to_owned()] };
    let inner = rest.split('}').next().unwrap_or_default();
    inner.split(',').map(|each| format!("{head}{each}{tail}")).collect()
}

fn page(name: &str) -> String {
    fs::read_to_string(root().join("tests").join(name)).unwrap()
}

/// The text after **Tests:** in the section of one invariant.
fn tests_of(section: &str) -> &str {
    section.split_once("**Tests:**").map_or("", |(_, tests)| tests)
}

/// The rows of the table of scenarios, without its head.
fn rows(scenarios: &str) -> impl Iterator<Item = &str> {
    scenarios.lines().filter(|line| line.starts_with("| ")).skip(2)
}

fn last_column(row: &str) -> &str {
    row.trim_end_matches(" |").rsplit(" | ").next().unwrap_or_default()
}

/// The names of the tests of all invariants and all scenarios.
fn named() -> BTreeSet<String> {
    let (invariants, scenarios) = (page("invariants.md"), page("scenarios.md"));
    let lists = invariants.split("\n## ").map(tests_of).chain(rows(&scenarios).map(last_column));
    lists.flat_map(quoted).map(ToOwned::to_owned).collect()
}

#[test]
fn every_test_that_safety_names_exists() {
    let root = root();
    let (mut paths, mut text) = (Vec::new(), String::new());
    ["src", "tests"].iter().for_each(|part| sources(&root.join(part), &mut paths, &mut text));
    let exists = |name: &String| {
        let is_file = |path: &String| {
            path.ends_with(&format!("/{name}")) || path.ends_with(&format!("/invariant/{name}.rs"))
        };
        let is_test = match name.strip_suffix("...") {
            Some(start) => text.contains(&format!("fn {start}")),
            None => text.contains(&format!("fn {name}()")),
        };
        is_test || text.contains(&format!("Fault::{name},")) || paths.iter().any(is_file)
    };
    let names: Vec<String> = named().iter().flat_map(|name| expanded(name)).collect();
    let missing: Vec<&String> = names.iter().filter(|name| !exists(name)).collect();
    assert!(missing.is_empty(), "the manual names tests that do not exist: {missing:?}");
    assert!(names.len() > 60, "only {} names were found", names.len());
}

/// Invariant 15 is a limit.
#[test]
fn every_invariant_and_every_scenario_names_what_has_seen_it() {
    let (invariants, scenarios) = (page("invariants.md"), page("scenarios.md"));
    for number in 1..=14 {
        let (_, text) = invariants.split_once(&format!("\n## {number}. ")).unwrap();
        let section = text.split("\n## ").next().unwrap_or_default();
        assert!(quoted(tests_of(section)).count() > 0, "invariant {number} names no test");
    }
    let count = rows(&scenarios).count();
    assert!(count > 40, "only {count} rows were found");
    for row in rows(&scenarios) {
        assert!(quoted(last_column(row)).count() > 0, "this scenario names no test: {row}");
    }
}

#[test]
fn every_checker_is_named_in_safety() {
    let root = root();
    let named = named();
    for entry in fs::read_dir(root.join("tests/sim/src/invariant")).unwrap() {
        let path = entry.unwrap().path();
        let name = path.file_stem().unwrap().to_string_lossy().into_owned();
        assert!(name == "mod" || named.contains(&name), "the manual does not name {name}");
    }
}

#[test]
fn listed_cases_cover_every_invariant_mode_and_kind_of_fault() {
    let list = fs::read_to_string(root().join("tests/cases.txt")).unwrap();
    let cases = list.lines().filter(|line| !line.starts_with('#'));
    let covered: BTreeSet<&str> = cases.flat_map(|line| line.split(' ').skip(2)).collect();
    let invariants = (1..=14).map(|number| format!("invariant:{number}"));
    let modes = ["quorum", "fenced", "best_effort"].map(|mode| format!("mode:{mode}"));
    let faults =
        ["kill", "hang", "power", "partition", "restart", "disk", "replica", "candidate", "leader"];
    let wanted = invariants.chain(modes).chain(faults.map(|fault| format!("fault:{fault}")));
    let missing: Vec<String> = wanted.filter(|it| !covered.contains(it.as_str())).collect();
    assert_eq!(missing, [""; 0], "tests/cases.txt has no case for these");
}
