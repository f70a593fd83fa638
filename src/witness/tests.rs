mod damage;
mod released;

use std::{fs, path::Path};

use conclave_core::model::{
    Epoch, GtidSet, LogPoint, Millis, Term, Token, WitnessDuty, WitnessSource,
};
use proptest::prelude::*;

use crate::{
    store::{Record, Store},
    stream::{Broken, Stream},
};

const UUID: &str = "11111111-1111-1111-1111-111111111111";

fn up_to(last: u64) -> GtidSet {
    if last == 0 { GtidSet::empty() } else { format!("{UUID}:1-{last}").parse().unwrap() }
}

fn token(seq: u64) -> Token {
    Token { epoch: Epoch(1), term: Term(1), seq }
}

fn begin(dir: &Path, limit_bytes: u64) -> Store {
    let source = WitnessSource {
        witness: "w1".into(),
        primary: "db1".into(),
        host: "db1".into(),
        port: 3306,
        identity: UUID.into(),
        epoch: Epoch(1),
        account: "repl_w1".into(),
        heartbeat_ms: Millis(100),
        limit_bytes,
        peers: Vec::new(),
    };
    let record = Record {
        directory: "d".into(),
        id: "d-1".into(),
        token: token(1),
        acknowledges: true,
        source,
        logins: Vec::new(),
        tls_keys: Default::default(),
        is_complete: true,
        is_mariadb: false,
        has_tls: false,
        from: GtidSet::empty(),
        segments: Vec::new(),
    };
    Store::begin(&dir.join("app1"), record).unwrap()
}

/// The bytes that a MySQL 5.7 sends to a semi-sync replica.
struct Primary {
    sent: Vec<u8>,
    position: u32,
    /// For each transaction: its end in `sent`, and in the binlog.
    ends: Vec<(usize, u64)>,
}

impl Primary {
    fn new() -> Self {
        let mut primary = Self { sent: Vec::new(), position: 0, ends: Vec::new() };
        primary.event(4, &[&4_u64.to_le_bytes()[..], b"binlog.000007"].concat());
        primary.position = 4;
        let mut lengths = [0; 38];
        lengths[1] = 13;
        let version = format!("{:\0<50}", "5.7.44-log");
        primary
            .event(15, &[&[4, 0], version.as_bytes(), &[0, 0, 0, 0, 19], &lengths, &[1]].concat());
        primary
    }

    fn event(&mut self, code: u8, body: &[u8]) {
        let length = body.len() as u32 + 23;
        self.position += length;
        let mut event = [
            &[0, 0, 0, 0, code, 1, 0, 0, 0],
            &length.to_le_bytes()[..],
            &self.position.to_le_bytes(),
            &[0, 0],
            body,
        ]
        .concat();
        event.extend(crc32fast::hash(&event).to_le_bytes());
        let packet = [&[0, 0xef, u8::from(code == 16)], &event[..]].concat();
        let empty = packet.len().is_multiple_of(0xff_ffff).then_some(&[][..]);
        for frame in packet.chunks(0xff_ffff).chain(empty) {
            self.sent.extend((frame.len() as u32).to_le_bytes());
            self.sent.extend(frame);
        }
    }

    fn commit(&mut self, row_bytes: usize) {
        let number = self.ends.len() as u64 + 1;
        self.event(33, &[&[1][..], &[0x11; 16], &number.to_le_bytes(), &[2], &[0; 16]].concat());
        self.event(2, &[&[0; 14][..], b"BEGIN"].concat());
        self.event(30, &vec![7; row_bytes]);
        self.event(16, &number.to_le_bytes());
        self.ends.push((self.sent.len(), self.position.into()));
    }

    fn with(count: usize, row_bytes: usize) -> Self {
        let mut primary = Self::new();
        (0..count).for_each(|_| primary.commit(row_bytes));
        primary
    }
}

fn receive(store: &mut Store, bytes: &[u8]) -> Stream {
    let mut stream = Stream::new(true);
    stream.push(bytes, store).unwrap();
    store.sync().unwrap();
    stream
}

#[test]
fn position_to_acknowledge_is_the_end_of_the_last_complete_transaction() {
    let (dir, primary) = (tempfile::tempdir().unwrap(), Primary::with(3, 40));
    let (mut store, mut stream) = (begin(dir.path(), 1 << 30), Stream::new(true));
    for (at, byte) in primary.sent.iter().enumerate() {
        stream.push(&[*byte], &mut store).unwrap();
        let count = primary.ends.iter().filter(|(end, _)| *end <= at + 1).count();
        let end = count
            .checked_sub(1)
            .map(|it| LogPoint { file: "binlog.000007".into(), position: primary.ends[it].1 });
        assert_eq!(stream.complete, end.unwrap_or_default());
        assert_eq!(store.received, GtidSet::empty(), "nothing is synced yet");
    }
    store.sync().unwrap();
    assert_eq!(store.received, up_to(3));
}

#[test]
fn event_may_end_exactly_with_a_full_frame() {
    let (dir, mut primary) = (tempfile::tempdir().unwrap(), Primary::new());
    [0xff_ffff - 27, 0xff_ffff - 26, 0xff_ffff - 25].into_iter().for_each(|it| primary.commit(it));
    let mut store = begin(dir.path(), 1 << 30);
    assert_eq!(receive(&mut store, &primary.sent).complete.position, primary.ends[2].1);
    assert_eq!(Store::open(&store.dir).unwrap().received, up_to(3));
}

#[test]
fn torn_end_is_cut_off_at_the_last_complete_transaction() {
    let dir = tempfile::tempdir().unwrap();
    let mut store = begin(dir.path(), 1 << 30);
    receive(&mut store, &Primary::with(3, 40).sent);
    store.rewind().unwrap();
    let path = store.record.segments[0].path(&store.dir);
    let whole = fs::read(&path).unwrap();
    let each = 65 + 42 + 63 + 31;
    for missing in (1..each * 2).step_by(7) {
        for filler in [vec![], vec![0xaa; missing], vec![0; 4096]] {
            fs::write(&path, [&whole[..whole.len() - missing], &filler].concat()).unwrap();
            let count = 3 - missing.div_ceil(each);
            assert_eq!(Store::open(&store.dir).unwrap().received, up_to(count as u64));
            assert_eq!(fs::read(&path).unwrap(), whole[..whole.len() - (3 - count) * each]);
        }
    }
}

#[test]
fn sync_keeps_the_files_length_and_zeros_inside_an_unsynced_event_end_the_copy() {
    let (dir, primary) = (tempfile::tempdir().unwrap(), Primary::with(3, 4000));
    let mut store = begin(dir.path(), 1 << 30);
    let (first, rest) = primary.sent.split_at(primary.ends[0].0);
    let mut stream = receive(&mut store, first);
    let (path, synced) = (store.record.segments[0].path(&store.dir), store.bytes() as usize);
    let length = fs::read(&path).unwrap().len();
    stream.push(rest, &mut store).unwrap();
    store.sync().unwrap();
    let mut bytes = fs::read(&path).unwrap();
    assert_eq!(bytes.len(), length);
    bytes[synced + 1024..][..512].fill(0);
    fs::write(&path, bytes).unwrap();
    assert_eq!(Store::open(&store.dir).unwrap().received, up_to(1));
    assert_eq!(fs::read(&path).unwrap().len(), synced);
}

#[test]
fn damage_inside_the_synced_part_is_not_taken_for_a_torn_end() {
    let dir = tempfile::tempdir().unwrap();
    let mut store = begin(dir.path(), 1 << 30);
    receive(&mut store, &Primary::with(10, 40).sent);
    store.note_synced().unwrap();
    let path = store.record.segments[0].path(&store.dir);
    let mut bytes = fs::read(&path).unwrap();
    bytes[1000] ^= 1;
    fs::write(&path, &bytes).unwrap();
    assert!(Store::open(&store.dir).is_err());
    assert_eq!(fs::read(&path).unwrap(), bytes);
}

#[test]
fn only_the_transactions_that_the_primary_lacks_are_saved() {
    let dir = tempfile::tempdir().unwrap();
    let mut store = begin(dir.path(), 40_000);
    receive(&mut store, &Primary::with(5, 5_000).sent);
    crate::saving::save(&store, &up_to(5)).unwrap();
    assert!(!dir.path().join("app1.saved").exists());
    crate::saving::save(&store, &up_to(3)).unwrap();
    let mut saved = GtidSet::empty();
    for file in fs::read_dir(dir.path().join("app1.saved")).unwrap() {
        crate::store::scan(&file.unwrap().path(), 0, &Default::default(), |gtid, _| {
            crate::events::add(&mut saved, &gtid)
        })
        .unwrap();
    }
    assert_eq!(saved, up_to(5).minus(&up_to(3)));
}

#[test]
fn seal_is_read_back_and_only_a_newer_order_ends_it() {
    let dir = tempfile::tempdir().unwrap();
    let mut store = begin(dir.path(), 1 << 30);
    store.seal(token(5)).unwrap();
    let mut store = Store::open(&store.dir).unwrap();
    assert_eq!((store.duty(), store.token()), (WitnessDuty::Sealed, token(5)));
    store.change(|it| it.token = token(6)).unwrap();
    assert_eq!(Store::open(&store.dir).unwrap().duty(), WitnessDuty::Acknowledge);
}

#[test]
fn copy_with_a_damaged_seal_or_without_its_newest_file_does_not_open() {
    for (file, text) in
        [("seal", Some("x")), ("seal", None), ("copy.json", Some("{")), ("binlog.000001", None)]
    {
        let dir = tempfile::tempdir().unwrap();
        let mut store = begin(dir.path(), 1 << 30);
        receive(&mut store, &Primary::with(1, 40).sent);
        let path = store.dir.join(file);
        text.map_or_else(|| fs::remove_file(&path), |text| fs::write(&path, text)).unwrap();
        assert!(Store::open(&store.dir).is_err(), "{file}");
    }
}

#[test]
fn files_stay_for_a_replica_until_the_limit_is_reached() {
    let dir = tempfile::tempdir().unwrap();
    let (mut store, primary) = (begin(dir.path(), 40_000), Primary::with(20, 5_000));
    let mut stream = receive(&mut store, &primary.sent[..primary.ends[5].0]);
    store.trim(Some(&up_to(1))).unwrap();
    assert_eq!(store.holding().purged, up_to(0));
    stream.push(&primary.sent[primary.ends[5].0..], &mut store).unwrap();
    store.sync().unwrap();
    store.trim(Some(&up_to(1))).unwrap();
    assert!(store.bytes() <= 40_000);
    let holding = Store::open(&store.dir).unwrap().holding();
    assert_eq!((holding.purged, holding.received), (up_to(14), up_to(20)));
}

#[test]
fn disk_that_fills_inside_a_transaction_loses_the_last_closed_file_once_every_replica_has_it() {
    for executed in [None, Some(up_to(0)), Some(up_to(1))] {
        let dir = tempfile::tempdir().unwrap();
        let (mut store, mut primary) = (begin(dir.path(), 40_000), Primary::with(1, 20_000));
        primary.commit(5_000);
        let (first, rest) = primary.sent.split_at(primary.ends[0].0 + 2_000);
        let mut stream = receive(&mut store, first);
        store.trim(executed.as_ref()).unwrap();
        store.make_room_with(1 << 30, 10_000).unwrap();
        assert_eq!(store.holding().purged, up_to(0));
        store.make_room_with(0, 10_000).unwrap();
        let purged = executed.unwrap_or_else(GtidSet::empty);
        assert_eq!((&store.holding().purged, &store.received), (&purged, &up_to(1)));
        stream.push(rest, &mut store).unwrap();
        store.sync().unwrap();
        let holding = Store::open(&store.dir).unwrap().holding();
        assert_eq!((holding.purged, holding.received), (purged, up_to(2)));
    }
}

/// A copy with two transactions of 1 MiB in each closed file. Each transaction was synced by itself.
fn copy_of_megabytes(dir: &Path, count: usize) -> Store {
    let (mut store, primary) = (begin(dir, 8 << 20), Primary::with(count, 1 << 20));
    let (mut stream, mut at) = (Stream::new(true), 0);
    for (end, _) in &primary.ends {
        stream.push(&primary.sent[at..*end], &mut store).unwrap();
        store.sync().unwrap();
        at = *end;
    }
    store
}

#[test]
fn only_the_two_newest_files_keep_marks_and_those_name_no_earlier_transaction() {
    let dir = tempfile::tempdir().unwrap();
    let store = copy_of_megabytes(dir.path(), 7);
    let segments = store.record.segments.iter();
    let counts: Vec<Vec<u64>> =
        segments.map(|it| it.marks.iter().map(|(_, before)| before.count()).collect()).collect();
    assert_eq!(counts, [vec![], vec![], vec![1_u64, 2], vec![1]]);
}

#[test]
fn search_from_a_mark_finds_the_same_transactions_as_one_of_the_whole_file() {
    let dir = tempfile::tempdir().unwrap();
    let store = copy_of_megabytes(dir.path(), 5);
    let with_gap = up_to(5).minus(&GtidSet::run(UUID, 3, 3));
    for has in [up_to(1), up_to(2), up_to(3), up_to(5), with_gap] {
        for segment in &store.record.segments {
            let path = segment.path(&store.dir);
            let search = |from: u64| {
                crate::store::missing(&path, from..segment.bytes, &has, &Default::default())
                    .unwrap()
                    .1
            };
            assert_eq!(search(segment.start_for(&has)), search(0), "{has}");
        }
    }
    let middle = &store.record.segments[1];
    assert_eq!(middle.start_for(&up_to(3)), middle.marks[0].0);
}

#[test]
fn event_that_claims_four_gigabytes_is_refused_with_its_packet() {
    let (dir, mut primary) = (tempfile::tempdir().unwrap(), Primary::with(2, 40));
    let length = primary.ends[0].0 + 4 + 3 + 9;
    primary.sent[length..length + 4].fill(0xff);
    let mut store = begin(dir.path(), 1 << 30);
    assert!(matches!(Stream::new(true).push(&primary.sent, &mut store), Err(Broken::Link(_))));
    store.sync().unwrap();
    assert_eq!(store.received, up_to(1));
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 200, failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn damaged_stream_never_counts_a_transaction_that_the_files_lack(at in any::<prop::sample::Index>(), noise in prop::collection::vec(any::<u8>(), 1..40)) {
        let (dir, mut primary) = (tempfile::tempdir().unwrap(), Primary::with(4, 40));
        let at = at.index(primary.sent.len());
        primary.sent.iter_mut().skip(at).zip(noise).for_each(|(byte, noise)| *byte ^= noise);
        let mut store = begin(dir.path(), 1 << 30);
        drop(Stream::new(true).push(&primary.sent, &mut store));
        store.sync().unwrap();
        let intact = primary.ends.iter().filter(|(end, _)| *end <= at).count() as u64;
        prop_assert!(up_to(intact).is_subset(&store.received) && store.received.is_subset(&up_to(4)));
        prop_assert_eq!(Store::open(&store.dir).unwrap().received, store.received);
    }

    #[test]
    fn requested_set_is_read_back(last in 0..1000_u64, is_tagged in any::<bool>()) {
        let tagged: GtidSet = format!("{UUID}:audit:3-5:9").parse().unwrap();
        let set = if is_tagged { up_to(last).union(&tagged) } else { up_to(last) };
        prop_assert_eq!(conclave_binlog::previous_gtids(&conclave_binlog::encode_gtids(&set)), Some(set));
    }
}
