//! The data directory of a released program opens, and gives the state that the program had.

use std::fs;

use openraft::{RaftLogReader, storage::RaftStateMachine};
use serde_json::Value;

use crate::{
    fatal::Fatal,
    golden,
    store::{self, Ledger, Opened, floor},
};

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

async fn gives_the_exported_state(commit: &str, format: u32) {
    let dir = golden::unpack(&format!("released/{commit}/manager.tar.gz"));
    let data = dir.path().join("manager");
    let export = fs::read(golden::path(&format!("released/{commit}/export.json"))).unwrap();
    let export: Value = serde_json::from_slice(&export).unwrap();
    floor::as_on_a_copied_disk(&data);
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
