//! What managers store and send, by golden files: those of an earlier version have to read it.

use std::collections::{BTreeMap, BTreeSet};

use conclave_core::model::Actor;
use openraft::{EntryPayload, Membership, entry::RaftEntry};
use serde::{Serialize, de::DeserializeOwned};

use super::super::{
    store::record::{self, Assembler},
    types::{
        AppendRequest, AppendResponse, Command, Entry, LogId, MemberNode, SnapshotMeta,
        SnapshotResponse, StoredMembership, TransferRequest, Vote, VoteRequest, VoteResponse,
    },
};

fn at(term: u64, index: u64) -> LogId {
    LogId::new_term_index(term, index)
}

fn membership() -> Membership<u64, MemberNode> {
    let node = |id: u64| {
        let addr = format!("192.0.2.{id}:7300");
        (id, MemberNode { addr, rack: format!("r{id}") })
    };
    let nodes: BTreeMap<u64, MemberNode> = (1..=4).map(node).collect();
    // In the middle of a change there are two sets.
    let voters = [BTreeSet::from([1, 2, 3]), BTreeSet::from([2, 3, 4])];
    Membership::new(voters.to_vec(), nodes).expect("all voters have a node")
}

fn entries() -> Vec<Entry> {
    let actor = Actor::Operator { name: "alice".into() };
    let command = Command::Pause { cluster: "app1".into(), actor, reason: "night shift".into() };
    vec![
        Entry::new(at(7, 41), EntryPayload::Blank),
        Entry::new(at(7, 42), EntryPayload::Membership(membership())),
        Entry::new(at(7, 43), EntryPayload::Normal(command)),
    ]
}

/// A line with its name, once it was read back as the same.
fn line<T: Serialize + DeserializeOwned>(name: &str, value: &T) -> String {
    let text = serde_json::to_string(value).unwrap();
    let read: T = serde_json::from_str(&text).unwrap();
    assert_eq!(serde_json::to_string(&read).unwrap(), text, "{name}");
    format!("{name} {text}\n")
}

#[test]
fn messages_between_managers_are_as_earlier_versions_wrote_them() {
    let vote = Vote::new_committed(7, 2);
    let last = Some(at(7, 43));
    let request = AppendRequest {
        vote,
        prev_log_id: Some(at(6, 40)),
        entries: entries(),
        leader_commit: Some(at(7, 41)),
    };
    let meta = SnapshotMeta {
        last_log_id: last,
        last_membership: StoredMembership::new(Some(at(7, 42)), membership()),
    };
    let text = [
        line("append", &request),
        line("appended", &AppendResponse::Success),
        line("appended", &AppendResponse::PartialSuccess(last)),
        line("appended", &AppendResponse::Conflict),
        line("appended", &AppendResponse::HigherVote(Vote::new(8, 3))),
        line("vote", &VoteRequest::new(Vote::new(8, 3), last)),
        line("voted", &VoteResponse::new(Vote::new(8, 3), last, true)),
        line("snapshot", &meta),
        line("installed", &SnapshotResponse::new(vote)),
        line("transfer", &TransferRequest::new(vote, 3, last)),
    ];
    crate::golden::check("raft/messages_v1.txt", &text.concat());
}

#[test]
fn records_of_the_log_are_as_earlier_versions_wrote_them() {
    let (mut text, mut assembler) = (String::new(), Assembler::default());
    for entry in entries() {
        for (key, value) in record::entry_records(&entry).unwrap() {
            let shown = String::from_utf8_lossy(&value[6..]).into_owned();
            text += &format!("{key:02x?} {:02x?} {shown}\n", &value[..6]);
            let read = assembler.push(&key, &value).unwrap().expect("one piece");
            assert_eq!(record::json(&read), record::json(&entry));
        }
    }
    crate::golden::check("raft/records_v1.txt", &text);
}
