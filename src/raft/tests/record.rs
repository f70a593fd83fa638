//! Writes a release's golden log with that release's store, and the state that its `apply` computes.

use std::{collections::BTreeSet, fs, path::Path, process};

use openraft::{
    EntryPayload, Membership,
    entry::RaftEntry,
    storage::{RaftLogStorage, RaftLogStorageExt, RaftStateMachine},
};
use serde_json::json;

use super::story::{self, FIRST, TERM};
use crate::{
    fatal::Fatal,
    store::{self, Ledger, Opened},
    types::{Command, Entry, LogId, MemberNode, Vote},
};

/// The names of all commands, which serde lists when it meets an unknown one.
fn known_commands() -> Vec<String> {
    let error = serde_json::from_str::<Command>(r#"{"?": {}}"#).unwrap_err().to_string();
    error.split('`').skip(3).step_by(2).map(String::from).collect()
}

/// Writes `commands.tar.gz` into `folder`. It holds the data directory `manager`, and `export.json`.
pub async fn record(folder: &Path) {
    let dir = tempfile::tempdir().unwrap();
    let data = dir.path().join("manager");
    let Opened { mut log, mut machine } = store::open(&data, 1, None, &Fatal::default()).unwrap();
    let node = MemberNode { addr: "10.0.0.1:7300".into(), rack: "r1".into() };
    let nodes = std::collections::BTreeMap::from([(1, node)]);
    let members = Membership::new(vec![BTreeSet::from([1])], nodes).unwrap();
    let at = LogId::new_term_index;
    let mut entries = vec![
        Entry::new(at(0, 0), EntryPayload::Membership(members)),
        Entry::new(at(TERM, 1), EntryPayload::Blank),
    ];
    let entry = |(index, command)| Entry::new(at(TERM, index), EntryPayload::Normal(command));
    entries.extend((FIRST..).zip(story::commands()).map(entry));

    log.join("0123456789abcdef0123456789abcdef".parse().unwrap(), 1).await.unwrap();
    log.save_vote(&Vote::new_committed(TERM, 1)).await.unwrap();
    log.save_committed(entries.last().map(|it| it.log_id)).await.unwrap();
    log.blocking_append(entries.clone()).await.unwrap();
    machine
        .apply(futures::stream::iter(entries.into_iter().map(|it| Ok((it, None)))))
        .await
        .unwrap();
    let export = json!({"commands": known_commands(), "state": **machine.watch().borrow()});
    fs::write(dir.path().join("export.json"), format!("{export:#}\n")).unwrap();

    // The store's thread holds the lock until it has closed the log.
    drop(log);
    fs::File::open(data.join("LOCK")).unwrap().lock().unwrap();
    fs::create_dir_all(folder).unwrap();
    let mut tar = process::Command::new("tar");
    tar.arg("-czf").arg(folder.join("commands.tar.gz")).arg("-C").arg(dir.path());
    assert!(tar.args(["manager", "export.json"]).status().unwrap().success());
}
