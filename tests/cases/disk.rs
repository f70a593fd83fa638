//! The power fails while a manager writes its log, at hundreds of moments: nothing that it had
//! acknowledged may be missing afterwards.

use std::{
    fs::File,
    path::Path,
    sync::{
        Mutex,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use conclave_core::model::Actor;
use conclave_lab::lossy::Disk;
use conclave_raft::{
    Fatal, GroupId,
    store::{self, Ledger, Opened, engine::Kind},
    types::{Command, Entry, LogId, Vote},
};
use futures::stream;
use openraft::{
    EntryPayload, RaftLogReader, RaftSnapshotBuilder,
    entry::RaftEntry,
    storage::{RaftLogStorage, RaftLogStorageExt, RaftStateMachine},
};

/// How often the power fails.
const CUTS: u64 = 300;

/// Of the entries that a snapshot holds so many stay in the log.
const KEPT: u64 = 8;

/// What the manager has told others, or relies on itself.
#[derive(Clone, Debug, Default)]
struct Acknowledged {
    vote: Option<Vote>,
    last: Option<LogId>,
    snapshot: Option<LogId>,
}

fn at(term: u64, index: u64) -> LogId {
    LogId::new_term_index(term, index)
}

/// Of a few hundred bytes, now and then of more than a page.
fn entry(id: LogId) -> Entry {
    let length = if id.index.is_multiple_of(7) { 9000 } else { 150 };
    let reason = format!("{id} ").repeat(length / 8);
    let actor = Actor::Operator { name: "alice".into() };
    let command = Command::Pause { cluster: "app1".into(), actor, reason };
    Entry::new(id, EntryPayload::Normal(command))
}

/// Appends, votes, cuts the log's end off, makes snapshots and purges what is in them, until told to
/// stop.
async fn work(dir: &Path, kind: Kind, known: &Mutex<Acknowledged>, is_over: &AtomicBool) {
    let told = |change: &dyn Fn(&mut Acknowledged)| change(&mut known.lock().unwrap());
    let Opened { mut log, mut machine } =
        store::open(dir, 1, Some(kind), &Fatal::default()).unwrap();
    log.join(GroupId::mint().unwrap(), 1).await.unwrap();
    let (mut term, mut next, mut applied) = (1, 0, 0);
    for round in 0_u64.. {
        if is_over.load(Ordering::Relaxed) {
            return;
        }
        if round.is_multiple_of(5) {
            term += 1;
            let vote = Vote::new_committed(term, 1);
            log.save_vote(&vote).await.unwrap();
            told(&|known| known.vote = Some(vote));
        }
        if round % 11 == 10 {
            // As a new leader has it who lacks what was not committed.
            let end = at_end(&mut log, next - 2).await;
            told(&|known| known.last = Some(end));
            log.truncate_after(Some(end)).await.unwrap();
            next -= 1;
        }
        for _ in 0..=round % 4 {
            log.blocking_append([entry(at(term, next))]).await.unwrap();
            told(&|known| known.last = Some(at(term, next)));
            next += 1;
        }
        if round % 9 == 8 {
            // The last ones may be cut off again.
            let committed = next - 2;
            let entries = log.try_get_log_entries(applied..committed).await.unwrap();
            let last = entries.last().map(|entry| entry.log_id);
            let entries = entries.into_iter().map(|entry| Ok((entry, None)));
            machine.apply(stream::iter(entries)).await.unwrap();
            applied = committed;
            machine.get_snapshot_builder().await.build_snapshot().await.unwrap();
            told(&|known| known.snapshot = last);
            let upto = at_end(&mut log, committed.saturating_sub(KEPT)).await;
            log.purge(upto).await.unwrap();
        }
    }
}

/// The id of the entry at that index.
async fn at_end(log: &mut store::log::LogStore, index: u64) -> LogId {
    log.try_get_log_entries(index..=index).await.unwrap()[0].log_id
}

/// What a manager finds that starts on what the power cut left.
async fn check(dir: &Path, known: &Acknowledged, what: &str) {
    let opened = store::open(dir, 1, None, &Fatal::default());
    let Opened { mut log, machine } = opened.unwrap_or_else(|error| panic!("{what}: {error}"));
    let points = log.points();
    assert!(points.vote >= known.vote, "{what}: {known:?}, found {points:?}");
    assert!(
        machine.applied() >= known.snapshot,
        "{what}: {known:?}, found {:?}",
        machine.applied()
    );
    let Some(last) = known.last.filter(|last| Some(*last) > points.purged) else { return };
    let found = log.try_get_log_entries(last.index..=last.index).await.unwrap();
    let json = |entry: &Entry| serde_json::to_string(entry).unwrap();
    assert_eq!(found.first().map(json), Some(json(&entry(last))), "{what}: {known:?}, {points:?}");
    // It goes on.
    let next = points.last.map_or(0, |last| last.index + 1);
    let term = points.vote.map_or(1, |vote| vote.leader_id.term);
    log.blocking_append([entry(at(term, next))]).await.unwrap();
}

/// Waits until the thread of a store that was dropped has let go of its files.
fn settle(dir: &Path) {
    File::options().write(true).open(dir.join("LOCK")).unwrap().lock().unwrap();
}

/// The kernel tells of a failed fsync once, forgets what it could not write, and the next fsync succeeds.
#[test]
fn after_a_failed_fsync_nothing_more_is_acknowledged_though_the_disk_works_again() {
    for kind in Kind::ALL {
        let dir = tempfile::tempdir().unwrap();
        let disk = Disk::new(&dir.path().join("disk")).unwrap();
        let data = disk.path().join("data");
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        let known = runtime.block_on(async {
            let fatal = Fatal::default();
            let Opened { mut log, machine: _ } = store::open(&data, 1, Some(kind), &fatal).unwrap();
            log.join(GroupId::mint().unwrap(), 1).await.unwrap();
            let vote = Vote::new_committed(1, 1);
            log.save_vote(&vote).await.unwrap();
            log.blocking_append([entry(at(1, 0))]).await.unwrap();
            disk.set_broken(true);
            log.blocking_append([entry(at(1, 1))]).await.unwrap_err();
            let reason = fatal.reason().expect("it must stop").to_string();
            assert!(reason.starts_with(&format!("write {}", data.display())), "{reason}");
            disk.set_broken(false);
            log.blocking_append([entry(at(1, 2))]).await.unwrap_err();
            log.save_vote(&Vote::new(2, 1)).await.unwrap_err();
            Acknowledged { vote: Some(vote), last: Some(at(1, 0)), snapshot: None }
        });
        settle(&data);
        let left = disk.cut(&dir.path().join("cut"), 1).unwrap();
        let data = left.path().join("data");
        runtime.block_on(check(&data, &known, &format!("{kind:?}")));
        settle(&data);
    }
}

#[test]
fn nothing_acknowledged_is_missing_when_the_power_fails_at_any_moment() {
    the_power_fails(Kind::Sled);
}

#[test]
fn nothing_acknowledged_to_redb_is_missing_when_the_power_fails_at_any_moment() {
    the_power_fails(Kind::Redb);
}

fn the_power_fails(kind: Kind) {
    let dir = tempfile::tempdir().unwrap();
    let disk = Disk::new(&dir.path().join("disk")).unwrap();
    let data = disk.path().join("data");
    let (known, is_over) = (Mutex::new(Acknowledged::default()), AtomicBool::new(false));
    let runtime = || tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    let failed = std::thread::scope(|scope| {
        let worker = scope.spawn(|| runtime().block_on(work(&data, kind, &known, &is_over)));
        let found = (0..CUTS).find_map(|seed| {
            while known.lock().unwrap().snapshot.is_none() && !worker.is_finished() {
                std::thread::sleep(Duration::from_millis(1));
            }
            let place = dir.path().join(format!("cut-{seed}"));
            // Held, so that nothing is taken back before the power fails.
            let (acknowledged, left) = {
                let known = known.lock().unwrap();
                (known.clone(), disk.cut(&place, seed).unwrap())
            };
            let data = left.path().join("data");
            let checked = std::panic::catch_unwind(|| {
                runtime().block_on(check(&data, &acknowledged, &format!("cut {seed}")));
            });
            settle(&data);
            checked.err()
        });
        is_over.store(true, Ordering::Relaxed);
        worker.join().err().or(found)
    });
    // A disk that somebody uses cannot be taken away.
    settle(&data);
    if let Some(panic) = failed {
        std::panic::resume_unwind(panic);
    }
}
