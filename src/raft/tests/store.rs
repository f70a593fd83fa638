//! What the store notices, and how much room it takes.

use std::{
    fs::{self, File},
    os::unix::fs::{FileExt, MetadataExt},
    path::{Path, PathBuf},
    process::Command as Process,
    thread::sleep,
    time::{Duration, Instant},
};

use openraft::{
    EntryPayload, RaftLogReader, RaftSnapshotBuilder,
    entry::RaftEntry,
    storage::{IOFlushed, RaftLogStorage, RaftLogStorageExt, RaftStateMachine},
};
use tempfile::TempDir;

use super::{get, put};
use crate::{
    fatal::Fatal,
    group::GroupId,
    store::{self, Ledger, Opened, StoreError, engine::Kind, high_water, log::LogStore},
    types::{Command, Entry, LogId, State, TypeConfig, Vote},
};

fn at(term: u64, index: u64) -> LogId {
    LogId::new_term_index(term, index)
}

fn entry(term: u64, index: u64) -> Entry {
    let payload = openraft::EntryPayload::Normal(put(&format!("k{index}"), &"v".repeat(150)));
    Entry::new(at(term, index), payload)
}

/// As the directory has it.
fn open(dir: &Path) -> Result<Opened, StoreError> {
    store::open(dir, 1, None, &Fatal::default())
}

/// A new one.
fn made(dir: &Path, kind: Kind) -> Opened {
    store::open(dir, 1, Some(kind), &Fatal::default()).expect("a new store opens")
}

fn opened(dir: &Path) -> Opened {
    if dir.join("LOCK").exists() {
        settle(dir);
    }
    open(dir).expect("the store opens")
}

/// A closed store with a vote in term 3 and `count` entries of term 3.
async fn with_entries(kind: Kind, count: u64) -> TempDir {
    let dir = tempfile::tempdir().expect("a directory");
    let mut log = made(dir.path(), kind).log;
    log.join(GroupId::mint().expect("random bytes"), 1).await.expect("joined");
    log.save_vote(&Vote::new_committed(3, 1)).await.expect("saved");
    for index in 0..count {
        log.blocking_append([entry(3, index)]).await.expect("appended");
    }
    dir
}

/// Waits until the thread of a store that was dropped has let go of its files.
fn settle(dir: &Path) {
    let lock = File::options().write(true).open(dir.join("LOCK")).expect("a lock file");
    lock.lock().expect("locked");
}

/// Opens a closed store's database with sled alone. The threads of sled keep its lock longer than the store's.
fn bare_sled(dir: &Path) -> sled::Db {
    let file = File::options().write(true).open(dir.join("log/db")).expect("a database");
    file.lock().expect("locked");
    file.unlock().expect("unlocked");
    sled::open(dir.join("log")).expect("sled opens")
}

fn copy(from: &Path, to: &Path) {
    let copied = Process::new("cp").arg("-a").arg(from).arg(to).status().expect("cp runs");
    assert!(copied.success());
}

fn error(dir: &Path) -> StoreError {
    match open(dir) {
        Ok(_) => panic!("{} opened, although it should not", dir.display()),
        Err(e) => e,
    }
}

#[tokio::test]
async fn what_was_acknowledged_is_there_after_reopening() {
    for kind in Kind::ALL {
        let dir = with_entries(kind, 40).await;
        let Opened { mut log, machine } = opened(dir.path());
        assert_eq!(log.read_vote().await.expect("read"), Some(Vote::new_committed(3, 1)));
        let entries = log.try_get_log_entries(..).await.expect("read");
        assert_eq!(entries.len(), 40);
        assert_eq!(entries[39].log_id, at(3, 39));
        assert_eq!(machine.applied(), None);
        assert!(!log.is_virgin());
    }
}

#[tokio::test]
async fn a_large_entry_is_cut_into_pieces_and_comes_back_whole() {
    let dir = tempfile::tempdir().expect("a directory");
    let big = "x".repeat(200_000);
    let payload = openraft::EntryPayload::Normal(put("big", &big));
    let mut log = opened(dir.path()).log;
    log.blocking_append([Entry::new(at(1, 0), payload), entry(1, 1)]).await.expect("appended");
    drop(log);
    assert!(!dir.path().join("log/blobs").join("0").exists());
    let mut log = opened(dir.path()).log;
    let entries = log.try_get_log_entries(..).await.expect("read");
    let openraft::EntryPayload::Normal(command) = &entries[0].payload else { panic!("a command") };
    assert_eq!(*command, put("big", &big));
    assert_eq!(entries.len(), 2);
    let blobs = fs::read_dir(dir.path().join("log/blobs")).expect("sled's directory").count();
    assert_eq!(blobs, 0, "sled never fsyncs its blobs");
}

#[tokio::test]
async fn a_truncated_tail_stays_gone_and_is_no_loss() {
    for kind in Kind::ALL {
        let dir = with_entries(kind, 10).await;
        let mut log = opened(dir.path()).log;
        log.truncate_after(Some(at(3, 6))).await.expect("truncated");
        drop(log);
        let mut log = opened(dir.path()).log;
        assert_eq!(log.get_log_state().await.expect("read").last_log_id, Some(at(3, 6)));
        log.blocking_append([entry(4, 7)]).await.expect("appended");
        drop(log);
        let mut log = opened(dir.path()).log;
        assert_eq!(log.get_log_state().await.expect("read").last_log_id, Some(at(4, 7)));
    }
}

#[tokio::test]
async fn a_second_process_is_refused() {
    let dir = with_entries(Kind::Sled, 1).await;
    let _held = opened(dir.path());
    assert!(matches!(error(dir.path()), StoreError::Locked { .. }));
}

#[tokio::test]
async fn another_manager_s_directory_is_refused() {
    let dir = with_entries(Kind::Sled, 1).await;
    let opened = store::open(dir.path(), 2, None, &Fatal::default());
    assert!(matches!(opened.err(), Some(StoreError::WrongManager { stored: 1, wanted: 2, .. })));
}

#[tokio::test]
async fn directory_that_the_other_library_keeps_is_refused_and_opened_without_a_word_on_it() {
    let dir = with_entries(Kind::Redb, 1).await;
    settle(dir.path());
    let opened = store::open(dir.path(), 1, Some(Kind::Sled), &Fatal::default());
    let Err(e) = opened else { panic!("wanted a refusal") };
    assert!(e.to_string().contains("data_engine = \"redb\""), "{e}");
    open(dir.path()).expect("as it is");
}

#[tokio::test]
async fn a_copied_directory_is_refused() {
    let dir = with_entries(Kind::Sled, 5).await;
    settle(dir.path());
    let copies = tempfile::tempdir().expect("a directory");
    let to = copies.path().join("copy");
    copy(dir.path(), &to);
    assert!(matches!(error(&to), StoreError::Copied { .. }));
}

/// What is missing when the log of before `later` is put back under the high-water mark of after it.
async fn rolled_back(kind: Kind, later: impl AsyncFnOnce(&mut LogStore)) -> String {
    let dir = with_entries(kind, 5).await;
    settle(dir.path());
    let copies = tempfile::tempdir().expect("a directory");
    let old = copies.path().join("log");
    copy(&dir.path().join("log"), &old);
    let mut log = opened(dir.path()).log;
    later(&mut log).await;
    drop(log);
    settle(dir.path());
    fs::remove_dir_all(dir.path().join("log")).expect("removed");
    copy(&old, &dir.path().join("log"));
    match error(dir.path()) {
        StoreError::BelowHighWater { found, .. } => found,
        other => panic!("wanted BelowFloor, found {other}"),
    }
}

#[tokio::test]
async fn an_older_log_under_the_same_high_water_is_refused() {
    for kind in Kind::ALL {
        let append = async |log: &mut LogStore| {
            log.blocking_append([entry(3, 5)]).await.expect("appended");
        };
        let found = rolled_back(kind, append).await;
        assert!(found.contains("log entry 4 of"), "{found}");
    }
}

#[tokio::test]
async fn an_older_vote_under_the_same_high_water_is_refused() {
    for kind in Kind::ALL {
        let vote = async |log: &mut LogStore| {
            log.save_vote(&Vote::new(4, 2)).await.expect("saved");
        };
        let found = rolled_back(kind, vote).await;
        assert!(found.contains("vote"), "{found}");
    }
}

#[tokio::test]
async fn an_emptied_log_is_refused_and_so_is_a_missing_high_water() {
    for kind in Kind::ALL {
        let dir = with_entries(kind, 5).await;
        settle(dir.path());
        fs::rename(dir.path().join("log"), dir.path().join("away")).expect("moved");
        assert!(matches!(error(dir.path()), StoreError::BelowHighWater { .. }));
        fs::rename(dir.path().join("away"), dir.path().join("log")).expect("moved");
        opened(dir.path());
        settle(dir.path());
        fs::remove_file(high_water::path(dir.path())).expect("removed");
        assert!(matches!(error(dir.path()), StoreError::Damaged { .. }));
    }
}

#[tokio::test]
async fn one_torn_high_water_record_is_survived_two_are_not() {
    let dir = with_entries(Kind::Sled, 5).await;
    settle(dir.path());
    let file = File::options().write(true).open(high_water::path(dir.path())).expect("a floor");
    file.write_all_at(b"torn", 20).expect("written");
    opened(dir.path());
    settle(dir.path());
    file.write_all_at(b"torn", 20).expect("written");
    file.write_all_at(b"torn", 4096 + 20).expect("written");
    assert!(matches!(error(dir.path()), StoreError::Damaged { .. }));
}

#[tokio::test]
async fn a_flipped_or_missing_byte_never_goes_unnoticed() {
    for kind in Kind::ALL {
        let dir = with_entries(kind, 60).await;
        settle(dir.path());
        let copies = tempfile::tempdir().expect("a directory");
        let good = copies.path().join("log");
        copy(&dir.path().join("log"), &good);
        let size = fs::metadata(good.join(kind.file())).expect("its file").len();
        let (mut noticed, mut harmless) = (0, 0);
        // Fixed steps through the file, 48 places; then four truncations.
        let flips = (0..48).map(|n| (size * n / 48 + 7 * n, None));
        let cuts = (1..5).map(|n| (0, Some(size * n / 5)));
        for (offset, cut) in flips.chain(cuts) {
            fs::remove_dir_all(dir.path().join("log")).expect("removed");
            copy(&good, &dir.path().join("log"));
            let path = dir.path().join("log").join(kind.file());
            let file = File::options().read(true).write(true).open(path).expect("its file");
            match cut {
                Some(length) => file.set_len(length).expect("cut"),
                None => {
                    let mut byte = [0];
                    file.read_exact_at(&mut byte, offset).expect("read");
                    file.write_all_at(&[byte[0] ^ 0x40], offset).expect("written");
                }
            }
            drop(file);
            // Opened in a thread: sled may panic, and leave its lock behind for a moment.
            match open(dir.path()) {
                Err(_) => noticed += 1,
                Ok(Opened { mut log, .. }) => {
                    harmless += 1;
                    let entries = log.try_get_log_entries(..).await.expect("read");
                    let ids: Vec<_> = entries.iter().map(|e| e.log_id).collect();
                    let wanted: Vec<_> = (0..60).map(|index| at(3, index)).collect();
                    assert_eq!(ids, wanted, "offset {offset}, cut {cut:?}");
                    let values = entries
                        .iter()
                        .all(|e| e.to_string() == entry(3, e.log_id.index).to_string());
                    assert!(values, "offset {offset}, cut {cut:?}");
                    assert_eq!(log.points().vote, Some(Vote::new_committed(3, 1)));
                }
            }
        }
        assert!(noticed > 0, "{kind}: {noticed} noticed, {harmless} harmless");
    }
}

/// All files below a directory but those without content.
fn files(dir: &Path) -> Vec<PathBuf> {
    let mut out = vec![];
    for entry in fs::read_dir(dir).expect("a directory") {
        let path = entry.expect("an entry").path();
        match path.is_dir() {
            true => out.extend(files(&path)),
            false if fs::metadata(&path).expect("its length").len() > 0 => out.push(path),
            false => {}
        }
    }
    out
}

#[tokio::test]
async fn a_flipped_bit_in_any_file_is_refused_or_changes_nothing() {
    for kind in Kind::ALL {
        let dir = with_entries(kind, 60).await;
        let Opened { mut log, mut machine } = opened(dir.path());
        let entries = log.try_get_log_entries(..20).await.expect("read");
        let entries = entries.into_iter().map(|entry| Ok((entry, None)));
        machine.apply(futures::stream::iter(entries)).await.expect("applied");
        machine.get_snapshot_builder().await.build_snapshot().await.expect("built");
        drop((log, machine));
        settle(dir.path());
        let copies = tempfile::tempdir().expect("a directory");
        let good = copies.path().join("log");
        copy(&dir.path().join("log"), &good);
        let all = files(dir.path());
        let is_there = |name: &str| all.iter().any(|path| path.ends_with(name));
        let log = format!("log/{}", kind.file());
        assert!(["floor", "snapshot", &log].into_iter().all(is_there), "{all:?}");
        for path in all {
            let whole = fs::read(&path).expect("read");
            for n in 0..16 {
                // Each time another bit of another place.
                let (offset, bit) = (whole.len() * n / 16, 1 << (n % 8));
                let mut flipped = whole.clone();
                flipped[offset] ^= bit;
                // In place: the high-water mark knows its inode.
                fs::write(&path, flipped).expect("written");
                if let Ok(Opened { mut log, machine }) = open(dir.path()) {
                    let what = format!("{}, offset {offset}, bit {bit}", path.display());
                    let entries = log.try_get_log_entries(..).await.expect("read");
                    let ids: Vec<_> = entries.iter().map(|e| e.log_id).collect();
                    assert_eq!(
                        ids,
                        (0..60).map(|index| at(3, index)).collect::<Vec<_>>(),
                        "{what}"
                    );
                    assert_eq!(log.points().vote, Some(Vote::new_committed(3, 1)), "{what}");
                    assert_eq!(machine.applied(), Some(at(3, 19)), "{what}");
                }
                settle(dir.path());
                fs::write(&path, &whole).expect("written");
                // sled may have rewritten what it took for torn.
                fs::remove_dir_all(dir.path().join("log")).expect("removed");
                copy(&good, &dir.path().join("log"));
            }
        }
    }
}

#[tokio::test]
async fn an_unknown_format_version_is_refused() {
    let dir = with_entries(Kind::Sled, 1).await;
    settle(dir.path());
    {
        let db = bare_sled(dir.path());
        let key = store::record::name_key("format");
        let tree = db.open_tree("raft").expect("the tree opens");
        tree.insert(key.clone(), store::record::seal_json(&key, &99)).expect("inserted");
        db.flush().expect("flushed");
    }
    assert!(matches!(error(dir.path()), StoreError::Version { found: 99, known: 1, .. }));
}

#[tokio::test]
async fn a_snapshot_comes_back_and_a_damaged_one_is_refused() {
    for kind in Kind::ALL {
        let dir = with_entries(kind, 30).await;
        let Opened { mut log, mut machine } = opened(dir.path());
        let entries = log.try_get_log_entries(..20).await.expect("read");
        let entries = entries.into_iter().map(|entry| Ok((entry, None)));
        machine.apply(futures::stream::iter(entries)).await.expect("applied");
        let mut builder = machine.get_snapshot_builder().await;
        builder.build_snapshot().await.expect("built");
        log.purge(at(3, 15)).await.expect("purged");
        log.blocking_append([entry(3, 30)]).await.expect("appended");
        drop((log, machine, builder));

        let Opened { log, machine } = opened(dir.path());
        assert_eq!(machine.applied(), Some(at(3, 19)));
        assert_eq!(get(&machine.watch().borrow(), "k19"), Some("v".repeat(150)));
        assert_eq!(log.points().purged, Some(at(3, 15)));
        drop((log, machine));

        let path = dir.path().join("snapshot");
        let mut bytes = fs::read(&path).expect("a snapshot");
        let middle = bytes.len() / 2;
        bytes[middle] ^= 1;
        fs::write(&path, bytes).expect("written");
        assert!(matches!(error(dir.path()), StoreError::Damaged { .. }));
        fs::remove_file(&path).expect("removed");
        let e = error(dir.path()).to_string();
        assert!(e.contains("the log begins after entry"), "{e}");
    }
}

#[tokio::test]
async fn after_a_reason_to_stop_nothing_is_acknowledged() {
    let dir = tempfile::tempdir().expect("a directory");
    let fatal = Fatal::default();
    let mut log = store::open(dir.path(), 1, None, &fatal).expect("the store opens").log;
    log.blocking_append([entry(1, 0)]).await.expect("appended");
    fatal.raise("the disk is on fire");
    assert!(log.save_vote(&Vote::new(2, 1)).await.is_err());
    assert!(log.append([entry(1, 1)], IOFlushed::<TypeConfig>::noop()).await.is_err());
    assert_eq!(fatal.reason().as_deref(), Some("the disk is on fire"));
}

#[tokio::test]
async fn disk_use_stays_bounded_over_many_appends() {
    for kind in Kind::ALL {
        const APPENDS: u64 = 20_000;
        const EVERY: u64 = 1000;
        const KEEP: u64 = 200;
        // 1200 entries of about 250 bytes live at a time.
        const BOUND: u64 = 12 << 20;
        let dir = tempfile::tempdir().expect("a directory");
        let Opened { mut log, mut machine } = made(dir.path(), kind);
        let mut most = 0;
        for first in (0..APPENDS).step_by(20) {
            let entries: Vec<_> = (first..first + 20).map(|index| entry(1, index)).collect();
            log.blocking_append(entries.clone()).await.expect("appended");
            let entries = entries.into_iter().map(|mut entry| {
                // The state must not grow: only the log is measured.
                entry.payload = openraft::EntryPayload::Normal(put("one", "value"));
                Ok((entry, None))
            });
            machine.apply(futures::stream::iter(entries)).await.expect("applied");
            let last = first + 19;
            log.save_committed(Some(at(1, last))).await.expect("saved");
            if (last + 1) % EVERY == 0 {
                let mut builder = machine.get_snapshot_builder().await;
                builder.build_snapshot().await.expect("built");
                log.purge(at(1, last - KEEP)).await.expect("purged");
                most = most.max(usage(dir.path()));
            }
        }
        assert!(most < BOUND, "{kind}: {most} bytes on disk, wanted fewer than {BOUND}");
        drop((log, machine));
        let Opened { mut log, machine } = opened(dir.path());
        assert_eq!(machine.applied(), Some(at(1, APPENDS - 1)));
        let kept = log.try_get_log_entries(..).await.expect("read").len() as u64;
        assert_eq!(kept, KEEP);
    }
}

/// The bytes that a directory takes on the disk.
fn usage(dir: &Path) -> u64 {
    let entries = fs::read_dir(dir).expect("a directory");
    let sizes = entries.map(|entry| {
        let path = entry.expect("an entry").path();
        if path.is_dir() {
            usage(&path)
        } else {
            fs::metadata(&path).map_or(0, |meta| meta.blocks() * 512)
        }
    });
    sizes.sum()
}

/// An older version is started on what a newer one has written: nothing is lost, and nothing damaged.
#[tokio::test]
async fn what_a_newer_version_has_written_is_left_to_that_version() {
    let dir = with_entries(Kind::Sled, 3).await;
    settle(dir.path());
    {
        let db = bare_sled(dir.path());
        let key = store::record::log_key(1, 0);
        let tree = db.open_tree("raft").expect("the tree opens");
        let sealed = tree.get(key).expect("read").expect("entry 1");
        let body = store::record::unseal(&key, &sealed).expect("it is sealed").to_vec();
        let (parts, json) = body.split_at(2);
        let json = String::from_utf8(json.to_vec()).expect("it is JSON");
        let json = json.replace(put("k", "v").code(), "unheard_of");
        let sealed = store::record::seal(&key, &[parts, json.as_bytes()].concat());
        tree.insert(key, sealed).expect("inserted");
        db.flush().expect("flushed");
    }
    let e = error(dir.path());
    assert!(matches!(e, StoreError::Newer { .. }), "{e}");
    assert!(!e.to_string().contains("empty directory"), "{e}");
}

#[tokio::test]
async fn format_that_this_program_does_not_know_stops_it_and_is_told() {
    let fatal = Fatal::default();
    let dir = tempfile::tempdir().expect("a directory");
    let Opened { mut machine, .. } = store::open(dir.path(), 1, None, &fatal).expect("it opens");
    let upgrade = |format| Entry::new(at(1, 0), EntryPayload::Normal(Command::Upgrade { format }));
    let apply = |entry: Entry| futures::stream::iter([Ok((entry, None))]);
    machine.apply(apply(upgrade(State::FORMAT))).await.expect("it knows that one");
    machine.apply(apply(upgrade(State::FORMAT + 1))).await.expect_err("it must not go on");
    let reason = fatal.reason().expect("it stops").to_string();
    assert!(reason.contains("run the version of conclave that the other managers run"), "{reason}");
    // The same in a snapshot, whatever else is in there.
    let state = format!("{{\"format\":{},\"clusters\":7}}", State::FORMAT + 1).into_bytes();
    let shelf = dir.path().join("snapshot");
    store::snapshot::write(&shelf, &Default::default(), &state).expect("written");
    drop(machine);
    settle(dir.path());
    assert!(matches!(error(dir.path()), StoreError::Version { .. }));
}

#[test]
fn log_at_rest_measures_its_disk_again() {
    let dir = tempfile::tempdir().expect("a directory");
    let log = opened(dir.path()).log;
    for _ in 0..3 {
        let _flushing = log.meter().flushing();
        sleep(Duration::from_millis(60));
    }
    let (before, began) = (log.meter().slow_flush().expect("it is slow"), Instant::now());
    while log.meter().slow_flush() == Some(before) {
        assert!(began.elapsed() < Duration::from_secs(60), "no new reading");
        sleep(Duration::from_millis(50));
    }
}
