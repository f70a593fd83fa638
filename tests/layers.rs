//! The modules import each other in one direction only.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
    path::{Path, PathBuf},
};

/// Each module, with the modules of its own folder that it names.
type Graph = BTreeMap<String, BTreeSet<String>>;

fn sources(path: &Path, found: &mut Vec<PathBuf>) {
    let name = path.file_name().unwrap().to_string_lossy();
    if name.contains("tests") || ["scene.rs", "fixture.rs", "golden.rs"].contains(&&*name) {
        return;
    }
    if path.is_dir() {
        fs::read_dir(path).unwrap().for_each(|entry| sources(&entry.unwrap().path(), found));
    } else if name.ends_with(".rs") {
        found.push(path.to_owned());
    }
}

/// The first names in the paths that follow `prefix`, for example `a` and `c` in `prefix{a::b, c}`.
fn named_after(code: &str, prefix: &str) -> Vec<String> {
    let word = |text: &str| {
        text.trim_start()
            .chars()
            .take_while(|c| c.is_alphanumeric() || *c == '_')
            .collect::<String>()
    };
    let mut names = Vec::new();
    for rest in code.split(prefix).skip(1) {
        names.push(word(rest));
        let mut depth = 0;
        for (at, letter) in rest.char_indices() {
            depth += i32::from(letter == '{') - i32::from(letter == '}');
            match (depth, letter) {
                (0, _) => break,
                (1, '{' | ',') => names.push(word(&rest[at + 1..])),
                _ => {}
            }
        }
    }
    names
}

/// `path` is the end of the folder's own module path, such as `rules::`.
fn graph(folder: &str, path: &str) -> Graph {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join(folder);
    let mut graph = Graph::new();
    let mut files = Vec::new();
    sources(&folder, &mut files);
    for file in files {
        let inner = file.strip_prefix(&folder).unwrap();
        let top = Path::new(inner.iter().next().unwrap());
        if folder.join(top).join("Cargo.toml").exists() {
            continue;
        }
        let text = fs::read_to_string(&file).unwrap();
        let text = text.split("#[cfg(test)]\nmod tests {").next().unwrap();
        let code: String = text.lines().filter(|line| !line.trim().starts_with("//")).collect();
        let is_top = inner.iter().count() == 1 + usize::from(inner.ends_with("mod.rs"));
        let mut names = named_after(&code, path);
        if is_top {
            names.extend(named_after(&code, "super::"));
        }
        graph.entry(top.file_stem().unwrap().to_string_lossy().into()).or_default().extend(names);
    }
    let modules: BTreeSet<String> = graph.keys().cloned().collect();
    for (module, names) in &mut graph {
        names.retain(|name| name != module && modules.contains(name));
    }
    graph
}

/// The modules that are in a cycle or lead to one.
fn cycles(mut graph: Graph) -> Graph {
    while let Some(leaf) =
        graph.iter().find(|(_, names)| names.is_empty()).map(|(it, _)| it.clone())
    {
        graph.remove(&leaf);
        graph.values_mut().for_each(|names| _ = names.remove(&leaf));
    }
    graph
}

#[test]
fn modules_of_the_program_form_no_cycle_and_only_main_uses_the_command_line() {
    let graph = graph("src", "crate::");
    assert!(graph["run"].contains("api"), "the imports were not found: {graph:?}");
    assert_eq!(graph.iter().find(|(_, names)| names.contains("cli")), None);
    assert_eq!(cycles(graph), Graph::new());
}

#[test]
fn modules_of_the_core_form_no_cycle() {
    let mut graph = graph("src/core", "crate::");
    assert!(graph["step"].contains("decide"), "the imports were not found: {graph:?}");
    graph.remove("lib");
    assert_eq!(cycles(graph), Graph::new());
}

/// The folders of the rules. Each uses only the earlier ones.
const FOLDERS: [&str; 6] = ["server", "detection", "routing", "failover", "repair", "status"];

/// The modules that use a later folder. Remove an entry when its import is gone, and add none.
const EXCEPTIONS: [(&str, &str); 10] = [
    ("detection/successor", "failover/coverage"),
    ("failover/order", "repair/classify"),
    ("failover/switchover", "status/note"),
    ("repair/routine", "status/forecast"),
    ("routing/publisher", "failover/order"),
    ("routing/vip_placement", "failover/postponement"),
    ("server/ackers", "detection/verdict"),
    ("server/history", "failover/order"),
    ("server/no_log_updates", "failover/rescue"),
    ("server/places", "failover/rescue"),
];

/// Each module of the rules, such as `server/check`, with the modules that its files import.
fn rules() -> Graph {
    let module = |file: &str| file.split('/').skip(2).take(2).collect::<Vec<_>>().join("/");
    let mut graph = Graph::new();
    for (file, imports) in file_graph("src/core/decide/rules", "decide/rules") {
        let me = module(&file);
        let others = imports.iter().map(|it| module(it)).filter(|it| *it != me && it.contains('/'));
        graph.entry(me.clone()).or_default().extend(others);
    }
    graph.retain(|module, _| module.contains('/'));
    graph
}

#[test]
fn rules_form_no_cycle() {
    let graph = rules();
    assert!(graph["failover/progress"].contains("failover/stage"), "no imports: {graph:?}");
    assert_eq!(cycles(graph), Graph::new());
}

#[test]
fn folder_of_the_rules_uses_only_earlier_folders() {
    let rank = |module: &str| {
        let rank = FOLDERS.iter().position(|it| module.split('/').next() == Some(it));
        rank.unwrap_or_else(|| panic!("{module} is in no known folder"))
    };
    let graph = rules();
    let imports = graph.iter().flat_map(|(from, to)| to.iter().map(move |to| (&**from, &**to)));
    let later: Vec<_> = imports.filter(|(from, to)| rank(from) < rank(to)).collect();
    assert_eq!(later, EXCEPTIONS);
}

#[test]
fn adapters_and_the_binlog_crate_form_no_cycle() {
    for (folder, path, (from, to)) in [
        ("src/adapters", "adapters::", ("ssh", "secrets")),
        ("src/adapters/mysql", "mysql::", ("ping", "wire")),
        ("src/adapters/ssh", "ssh::", ("carry", "upload")),
        ("src/binlog", "crate::", ("chain", "walk")),
    ] {
        let graph = graph(folder, path);
        assert!(graph[from].contains(to), "the imports were not found: {graph:?}");
        assert_eq!(cycles(graph), Graph::new(), "in {folder}");
    }
}

/// The paths in `code` that begin with `start`, with their braces multiplied out.
fn paths(code: &str, start: &str) -> Vec<Vec<String>> {
    let mut all = Vec::new();
    for (at, _) in code.match_indices(start) {
        if code[..at].ends_with([':', '$']) {
            continue;
        }
        let (mut open, mut path) = (Vec::new(), vec![String::new()]);
        for letter in code[at..].replacen("::", ":", 200).chars().chain([';']) {
            match letter {
                ':' => path.push(String::new()),
                '{' if path.last().unwrap().is_empty() => open.push(path.clone()),
                ',' | '}' if !open.is_empty() => {
                    all.push(std::mem::replace(&mut path, open.last().unwrap().clone()));
                    open.truncate(open.len() - usize::from(letter == '}'));
                    if open.is_empty() {
                        break;
                    }
                }
                ' ' if !open.is_empty() => {}
                '_' | 'a'..='z' | 'A'..='Z' | '0'..='9' => path.last_mut().unwrap().push(letter),
                _ => {
                    all.push(path);
                    break;
                }
            }
        }
    }
    all
}

/// Each file of a folder, with the files that it imports. A file may take shared types from the modules above it.
fn file_graph(folder: &str, own: &str) -> Graph {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join(folder);
    let mut files = Vec::new();
    sources(&folder, &mut files);
    let module = |file: &Path| {
        let inner = file.strip_prefix(&folder).unwrap().with_extension("");
        format!("{own}/{}", inner.display()).trim_end_matches("/mod").to_owned()
    };
    let modules: BTreeSet<String> = files.iter().map(|it| module(it)).collect();
    let imports = |file: &PathBuf| {
        let (me, text) = (module(file), fs::read_to_string(file).unwrap());
        let text = text.split("#[cfg(test)]\nmod tests {").next().unwrap();
        let code: String = text.lines().filter(|line| !line.trim().starts_with("//")).collect();
        let mut found = BTreeSet::new();
        for path in ["crate::", "super::", "self::"].iter().flat_map(|start| paths(&code, start)) {
            let mut place: Vec<&str> = me.split('/').collect();
            for word in &path {
                match &**word {
                    "crate" => place.clear(),
                    "super" => drop(place.pop()),
                    "self" => {}
                    name => place.push(name),
                }
            }
            let nearest = (1..=place.len()).rev().map(|end| place[..end].join("/"));
            found.extend(nearest.into_iter().find(|it| modules.contains(it)));
        }
        found.extend(
            modules
                .iter()
                .filter(|it| it.rsplit_once('/').is_some_and(|(parent, _)| parent == me))
                .filter(|it| code.contains(&format!(" {}::", it.rsplit('/').next().unwrap())))
                .cloned(),
        );
        found.retain(|it| !format!("{me}/").starts_with(&format!("{it}/")));
        (me, found)
    };
    files.iter().map(imports).collect()
}

#[test]
fn files_of_the_rules_and_of_the_command_line_form_no_cycle() {
    for (folder, own, (from, to)) in [
        ("src/core/decide/rules", "decide/rules", ("repair/tasks/witness", "server/ackers")),
        ("src/cli", "cli", ("fleet/backup", "members")),
    ] {
        let graph = file_graph(folder, own);
        assert!(
            graph[&format!("{own}/{from}")].contains(&format!("{own}/{to}")),
            "the imports were not found: {graph:?}"
        );
        assert_eq!(cycles(graph), Graph::new());
    }
}

/// openraft's `Raft` type names the state machine, and the released function `store::open` returns that machine.
#[test]
fn every_cycle_of_the_raft_crate_passes_through_its_state_machine() {
    let mut graph = graph("src/raft", "crate::");
    assert!(graph["node"].contains("machine"), "the imports were not found: {graph:?}");
    graph.insert("machine".into(), BTreeSet::new());
    assert_eq!(cycles(graph), Graph::new());
}

#[test]
fn dialects_form_no_cycle_and_take_nothing_from_their_parent() {
    let folder = "src/adapters/mysql/dialect";
    let graph = graph(folder, "dialect::");
    assert!(graph["older"].contains("terms"), "the imports were not found: {graph:?}");
    for module in graph.keys().filter(|it| *it != "mod") {
        let file = Path::new(env!("CARGO_MANIFEST_DIR")).join(folder).join(format!("{module}.rs"));
        let text = fs::read_to_string(file).unwrap();
        let mut names = named_after(text.split("#[cfg(test)]").next().unwrap(), "use super::");
        names.retain(|name| !name.is_empty() && name != "super" && !graph.contains_key(name));
        assert_eq!(names, [""; 0], "in {module}");
    }
    assert_eq!(cycles(graph), Graph::new());
}

#[test]
fn service_names_no_transport() {
    let mut files = Vec::new();
    sources(&Path::new(env!("CARGO_MANIFEST_DIR")).join("src/api/service"), &mut files);
    assert!(!files.is_empty());
    files.retain(|file| {
        ["tonic::", "axum::"].iter().any(|name| fs::read_to_string(file).unwrap().contains(name))
    });
    assert_eq!(files, Vec::<PathBuf>::new());
}

#[test]
fn two_modules_that_import_each_other_are_a_cycle() {
    let edge = |from: &str, to: &str| (from.to_owned(), BTreeSet::from([to.to_owned()]));
    let graph = Graph::from([edge("a", "b"), edge("b", "a")]);
    assert_eq!(cycles(graph.clone()), graph);
}

/// The state stores the marks, and the steps restore a server's flushing and finish its clone.
#[test]
fn only_the_rule_of_fitness_reads_the_marks_of_missing_rows() {
    let mut files = Vec::new();
    for folder in
        ["src/core/decide", "src/core/balancer.rs", "src/core/balancer", "src/api", "src/cli"]
    {
        sources(&Path::new(env!("CARGO_MANIFEST_DIR")).join(folder), &mut files);
    }
    let marks = [".is_torn", ".is_half_rebuilt", ".had_filters", ".was_inexact", ".is_emptied"];
    files.retain(|file| marks.iter().any(|mark| fs::read_to_string(file).unwrap().contains(mark)));
    let names: Vec<_> = files.iter().map(|it| it.file_name().unwrap()).collect();
    assert_eq!(names, ["fitness.rs"]);
}
