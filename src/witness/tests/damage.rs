//! A running witness reports a copy that does not open, and keeps its transactions.

use std::{fs, path::Path, sync::Arc};

use conclave_core::model::{WitnessCommand, WitnessFacts};
use futures::future::BoxFuture;

use super::{Primary, begin, receive, token, up_to};
use crate::{Asking, Held, Order, Peers, Probe, Witness, store::Store};

struct NoPeers;

impl Peers for NoPeers {
    fn held<'a>(
        &'a self,
        _: &'a (String, u16),
        _: &'a str,
        _: Asking,
    ) -> BoxFuture<'a, Option<Held>> {
        Box::pin(async { None })
    }
}

async fn start(dir: &Path) -> (Arc<Witness>, WitnessFacts) {
    let contain: crate::Contain = |work| {
        work();
        Ok(())
    };
    let witness = Witness::open(dir, Arc::new(NoPeers), contain).unwrap();
    let facts = witness.probe("app1", Probe::default()).await.unwrap().facts;
    (witness, facts)
}

/// A sealed copy of three transactions. A sealed witness connects to no server.
fn sealed(dir: &Path) -> Store {
    let mut store = begin(dir, 1 << 30);
    receive(&mut store, &Primary::with(3, 40).sent);
    store.seal(token(2)).unwrap();
    store
}

#[tokio::test]
async fn missing_empty_altered_or_unreadable_file_is_reported_as_damage() {
    let harms: [fn(&Path); 4] = [
        |file| fs::remove_file(file).unwrap(),
        |file| fs::write(file, "").unwrap(),
        |file| {
            let mut bytes = fs::read(file).unwrap();
            *bytes.iter_mut().rfind(|it| matches!(it, b'1' | 1)).unwrap() ^= 2;
            fs::write(file, bytes).unwrap();
        },
        |file| fs::remove_file(file).and_then(|()| fs::create_dir(file)).unwrap(),
    ];
    for file in ["copy.json", "seal"] {
        for (number, harm) in harms.iter().enumerate() {
            let dir = tempfile::tempdir().unwrap();
            harm(&sealed(dir.path()).dir.join(file));
            let (_, facts) = start(dir.path()).await;
            assert!(facts.copy.is_none() && facts.damage.is_some(), "{file}, {number}: {facts:?}");
        }
    }
}

#[tokio::test]
async fn intact_copy_and_directory_without_any_copy_are_not_damaged() {
    let dirs = [(); 3].map(|()| tempfile::tempdir().unwrap());
    sealed(dirs[0].path());
    // The process has died before it wrote the first record.
    fs::remove_file(begin(dirs[1].path(), 1 << 30).dir.join("copy.json")).unwrap();
    for (dir, received) in dirs.iter().zip([Some(up_to(3)), None, None]) {
        let (_, facts) = start(dir.path()).await;
        assert_eq!((facts.copy.map(|it| it.holding.received), facts.damage), (received, None));
    }
}

#[tokio::test]
async fn binlog_files_of_a_damaged_copy_outlive_a_new_copy_and_a_removal() {
    for is_removed in [false, true] {
        let dir = tempfile::tempdir().unwrap();
        let store = sealed(dir.path());
        let path = store.dir.join("binlog.000001");
        let binlog = fs::read(&path).unwrap()[..store.bytes() as usize].to_vec();
        fs::write(path, [&binlog[..], &[0; 4096]].concat()).unwrap();
        fs::remove_file(store.dir.join("copy.json")).unwrap();
        let (witness, WitnessFacts { directory, .. }) = start(dir.path()).await;
        let mut source = store.record.source;
        (source.host, source.port) = ("127.0.0.1".into(), 0);
        let command = match is_removed {
            true => WitnessCommand::Forget,
            false => WitnessCommand::Copy { directory, from: up_to(1), saves_beyond: None, source },
        };
        let answer = witness
            .command("app1", Order { token: token(3), command, login: None, tls_keys: None })
            .await;
        assert_eq!(answer.unwrap().facts.damage, None);
        let saved = fs::read_dir(dir.path().join("app1.saved")).unwrap();
        let saved: Vec<_> = saved.map(|it| fs::read(it.unwrap().path()).unwrap()).collect();
        assert_eq!(saved, [binlog]);
    }
}

/// A copy of five transactions in three files.
fn rotated(dir: &Path) -> Store {
    let mut store = begin(dir, 40_000);
    receive(&mut store, &Primary::with(5, 5_000).sent);
    store.note_synced().unwrap();
    store.rewind().unwrap();
    store
}

#[test]
fn file_before_a_gap_is_saved() {
    let dir = tempfile::tempdir().unwrap();
    let copy = rotated(dir.path()).dir;
    let first = fs::read(copy.join("binlog.000001")).unwrap();
    fs::remove_file(copy.join("binlog.000002")).unwrap();
    assert_eq!(Store::open(&copy).unwrap().holding().purged, up_to(4));
    assert_eq!(fs::read(dir.path().join("app1.saved/damaged-d-1.binlog.000001")).unwrap(), first);
}

#[test]
fn shortened_file_is_damage_even_if_the_note_of_the_synced_length_is_altered() {
    for name in ["binlog.000001", "binlog.000003"] {
        let dir = tempfile::tempdir().unwrap();
        let copy = rotated(dir.path()).dir;
        fs::write(copy.join("synced"), [7; 20]).unwrap();
        assert_eq!(Store::open(&copy).unwrap().received, up_to(5));
        let file = fs::File::options().write(true).open(copy.join(name)).unwrap();
        file.set_len(1000).unwrap();
        assert!(Store::open(&copy).is_err(), "{name}");
        assert_eq!(file.metadata().unwrap().len(), 1000);
    }
}
