//! The data directory of a released program opens, and gives the state that the program had.

use std::{collections::BTreeMap, fs, path::Path};

use conclave_core::model::{Policy, Rejection};
use openraft::{EntryPayload, RaftLogReader, storage::RaftStateMachine};
use serde_json::Value;

use super::{
    record::record,
    story::{FIRST, TERM},
};
use crate::{
    fatal::Fatal,
    golden,
    store::{self, Ledger, Opened, high_water},
    types::{Command, Reply, State},
};

/// Each released commit, with its format.
const RELEASES: [(&str, u32); 6] = [
    ("ac65961", 8),
    ("20b5d2d", 13),
    ("6dd8e95", 19),
    ("a6fe361", 20),
    ("3d66bb3", 21),
    ("4472b27a", 22),
];

#[tokio::test]
async fn snapshot_and_log_of_format_19_give_the_exported_state() {
    gives_the_exported_state("6dd8e95", 19).await;
}

#[tokio::test]
async fn snapshot_and_log_of_format_20_give_the_exported_state() {
    gives_the_exported_state("a6fe361", 20).await;
}

#[tokio::test]
async fn snapshot_and_log_of_format_21_give_the_exported_state() {
    gives_the_exported_state("3d66bb3", 21).await;
}

#[tokio::test]
async fn snapshot_and_log_of_format_22_give_the_exported_state() {
    gives_the_exported_state("4472b27a", 22).await;
}

async fn gives_the_exported_state(commit: &str, format: u32) {
    let dir = golden::unpack(&format!("released/{commit}/manager.tar.gz"));
    let data = dir.path().join("manager");
    let export = fs::read(golden::path(&format!("released/{commit}/export.json"))).unwrap();
    let export: Value = serde_json::from_slice(&export).unwrap();
    high_water::as_on_a_copied_disk(&data);
    let Opened { mut log, mut machine } = store::open(&data, 1, None, &Fatal::default()).unwrap();
    assert_eq!(export["group"], log.group().unwrap().0.to_string());

    let snapshot = machine.applied().unwrap().index;
    let states = machine.watch();
    let state = || serde_json::to_value(&**states.borrow()).unwrap();
    assert_eq!(state()["format"], format);
    assert_ne!(state(), export["state"], "the failover is only in the log");
    let entries = log.try_get_log_entries(..).await.unwrap().into_iter();
    let later = entries.filter(|it| it.log_id.index > snapshot).map(|it| Ok((it, None)));
    machine.apply(futures::stream::iter(later)).await.unwrap();
    assert_eq!(state(), export["state"]);
}

/// A log without a snapshot, as [`record`] writes it.
struct Recording {
    commands: Vec<Command>,
    /// The state that today's code computes from the log.
    replayed: Value,
    export: Value,
}

impl Recording {
    async fn of_release(commit: &str) -> Self {
        Self::in_folder(&golden::path(&format!("released/{commit}"))).await
    }

    async fn in_folder(folder: &Path) -> Self {
        let dir = golden::unpack(folder.join("commands.tar.gz").to_str().unwrap());
        let data = dir.path().join("manager");
        let export = serde_json::from_slice(&fs::read(dir.path().join("export.json")).unwrap());
        high_water::as_on_a_copied_disk(&data);
        let Opened { mut log, mut machine } =
            store::open(&data, 1, None, &Fatal::default()).unwrap();
        assert_eq!(machine.applied(), None, "the log has no snapshot");
        let entries = log.try_get_log_entries(..).await.unwrap();
        let commands = entries.iter().filter_map(|it| match &it.payload {
            EntryPayload::Normal(command) => Some(command.clone()),
            EntryPayload::Blank | EntryPayload::Membership(_) => None,
        });
        let commands = commands.collect();
        machine
            .apply(futures::stream::iter(entries.into_iter().map(|it| Ok((it, None)))))
            .await
            .unwrap();
        let replayed = serde_json::to_value(&**machine.watch().borrow()).unwrap();
        Self { commands, replayed, export: export.unwrap() }
    }

    /// The state after all commands but those with this name.
    fn state_without(&self, code: &str) -> State {
        let mut state = State::default();
        for (index, command) in (FIRST..).zip(&self.commands).filter(|it| it.1.code() != code) {
            state.apply(index, TERM, command.clone());
        }
        state
    }

    /// The recorder's own commands whose absence would not show in the state.
    fn commands_without_effect(&self) -> Vec<&str> {
        let whole = self.state_without("");
        let known = self.export["commands"].as_array().unwrap();
        assert!(known.len() > 20, "{known:?}");
        let codes = known.iter().map(|it| it.as_str().unwrap());
        codes.filter(|it| self.state_without(it) == whole).collect()
    }
}

/// One line for each value that differs.
fn differences(path: &str, wanted: &Value, found: &Value) -> Vec<String> {
    match (wanted, found) {
        (Value::Object(one), Value::Object(other)) => {
            let keys = one.keys().chain(other.keys().filter(|it| !one.contains_key(*it)));
            keys.flat_map(|it| differences(&format!("{path}/{it}"), &wanted[it], &found[it]))
                .collect()
        }
        _ if wanted == found => Vec::new(),
        _ => vec![format!("{path}: the release has {wanted}, and the replay has {found}")],
    }
}

#[tokio::test]
async fn log_of_each_release_gives_the_state_that_the_release_has_computed() {
    for (commit, format) in RELEASES {
        let Recording { replayed, export, .. } = Recording::of_release(commit).await;
        assert_eq!(export["state"]["format"], format);
        assert_eq!(differences(commit, &export["state"], &replayed), [""; 0]);
    }
}

#[tokio::test]
async fn log_of_each_release_shows_an_effect_of_each_command_of_that_release() {
    for (commit, _) in RELEASES {
        assert_eq!(
            Recording::of_release(commit).await.commands_without_effect(),
            [""; 0],
            "{commit}"
        );
    }
}

/// `apply` checks each definition again in a replay. A stricter rule belongs to the service, or to a new format.
#[tokio::test]
async fn no_rule_rejects_a_definition_that_a_release_has_accepted() {
    for (commit, _) in RELEASES {
        let Recording { commands, export, .. } = Recording::of_release(commit).await;
        let mut state = State::default();
        for (index, command) in (FIRST..).zip(commands) {
            let name = command.cluster().map(ToString::to_string).unwrap_or_default();
            if let Reply::Rejected { rejection: Rejection::BadDefinition { mistakes } } =
                state.apply(index, TERM, command)
            {
                let is_stored = export["state"]["clusters"].get(&name).is_some();
                assert!(!is_stored, "a replay drops the cluster {name} of {commit}: {mistakes:?}");
            }
        }
    }
}

/// The value of each policy key that a stored definition leaves out.
fn omitted_keys() -> BTreeMap<&'static str, Value> {
    let policy: Policy = serde_json::from_str("{}").unwrap();
    policy.keys().into_iter().map(|it| (it.name, it.value)).collect()
}

/// A stored definition omits most keys that have their default. A new default belongs into [`Policy::of_empty_file`].
#[test]
fn policy_key_that_a_release_has_omitted_keeps_its_value() {
    let (commit, _) = RELEASES[RELEASES.len() - 1];
    let released = fs::read(golden::path(&format!("released/{commit}/policy.json"))).unwrap();
    let released: BTreeMap<String, Value> = serde_json::from_slice(&released).unwrap();
    let now = omitted_keys();
    for (key, value) in &released {
        assert_eq!(now.get(key.as_str()), Some(value), "stored clusters would change their {key}");
    }
}

/// With `GOLDEN`, it writes a release's files; see tests/golden/released/README.md.
#[tokio::test]
async fn story_shows_an_effect_of_each_command_of_this_version() {
    let dir = tempfile::tempdir().unwrap();
    let folder = std::env::var_os("GOLDEN").map_or(dir.path().to_owned(), Into::into);
    record(&folder).await;
    fs::write(folder.join("policy.json"), format!("{:#}\n", serde_json::json!(omitted_keys())))
        .unwrap();
    let recording = Recording::in_folder(&folder).await;
    assert_eq!(recording.commands_without_effect(), [""; 0], "story.rs needs these commands");
}
