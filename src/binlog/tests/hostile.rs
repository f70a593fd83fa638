//! Files of any content: no panic, no more memory than said, and an error or an end with a reason.

use proptest::prelude::*;

use super::{
    exercise::all_of,
    fixture::{golden, walk},
};
use crate::*;

const SEEDS: &[&str] = &[
    "mysql97.000001",
    "mysql97.000002",
    "mysql97.000003",
    "mysql97-anonymous.000001",
    "mysql97-relay.000002",
    "mysql97-relay.000006",
];

fn survived(bytes: &[u8]) {
    let _ = walk(bytes);
    all_of(bytes);
}

proptest! {
    #[test]
    fn damaged_files_are_an_error_or_an_early_end(
        seed in 0..SEEDS.len(),
        cut in any::<prop::sample::Index>(),
        flips in prop::collection::vec((any::<prop::sample::Index>(), any::<u8>()), 0..6),
    ) {
        let mut bytes = golden(SEEDS[seed]);
        bytes.truncate(cut.index(bytes.len() + 1));
        if !bytes.is_empty() {
            for (place, value) in flips {
                let place = place.index(bytes.len());
                bytes[place] = value;
            }
        }
        survived(&bytes);
    }

    #[test]
    fn events_of_any_type_and_body_are_survived(
        code in any::<u8>(),
        body in prop::collection::vec(any::<u8>(), 0..200),
        seed in 0..SEEDS.len(),
    ) {
        let mut bytes = golden(SEEDS[seed]);
        bytes.truncate(127);
        let len = 19 + body.len() as u32;
        let end = bytes.len() as u32 + len;
        bytes.extend([[0; 4].as_slice(), &[code], &[1, 0, 0, 0], &len.to_le_bytes()].concat());
        bytes.extend([&end.to_le_bytes()[..], &[0, 0], &body].concat());
        survived(&bytes);
    }

    #[test]
    fn bytes_that_are_no_log_are_refused(bytes in prop::collection::vec(any::<u8>(), 0..300)) {
        survived(&bytes);
    }
}

#[test]
fn positions_and_lengths_beyond_all_bounds_are_survived() {
    // The source's position in the first rotate event, and a transaction's own length.
    let mut rotated = golden("mysql97-relay.000002");
    rotated[177..185].fill(0xff);
    let mut long = golden("mysql97-relay.000002");
    let length = long[369..448].windows(3).position(|part| part == [0xfc, 0x04, 0x03]).unwrap();
    long[369 + length] = 254;
    long[369 + length + 1..369 + length + 9].fill(0xff);
    for bytes in [rotated, long] {
        survived(&bytes);
    }
}

#[test]
fn a_file_of_another_kind_is_named_as_what_it_is() {
    let fault = |change: fn(&mut Vec<u8>)| {
        let mut bytes = golden("mysql97.000001");
        change(&mut bytes);
        walk(&bytes).expect_err("it is refused")
    };
    assert_eq!(fault(|bytes| bytes[0] = 0xfd), Fault::Encrypted);
    // MariaDB's event says so; made by hand, as the lab's packages lack its key plugin.
    assert_eq!(fault(|bytes| bytes[162] = 164), Fault::EncryptedEvents { at: 158 });
    assert_eq!(fault(|bytes| bytes[8] = 2), Fault::NoFormat { found: 2 });
    assert_eq!(fault(|bytes| bytes.truncate(60)), Fault::NoHead { len: 60 });
    assert_eq!(fault(Vec::clear), Fault::NoHead { len: 0 });
    assert!(matches!(fault(|bytes| bytes[23] = 3), Fault::OldFormat { .. }));
    assert!(matches!(fault(|bytes| bytes[30] ^= 1), Fault::BadChecksum { at: 4, .. }));
    assert!(matches!(fault(|bytes| bytes[..4].fill(b'x')), Fault::NotALog { .. }));
}
