//! The identity that the managers give to a server whose GTIDs they discard (docs/internals/rewind.md). That is MySQL's
//! `server_uuid`, or MariaDB's `server_id`.
//!
//! The new identity is a function of the old one. Every manager therefore recognizes it without a record, at any moment of the
//! change. The function adds a constant, so the number of changes between two identities can be computed too.

use serde::{Deserialize, Serialize};

use super::gtid::server_identity;

/// The step between two `server_id`s of one server. It keeps the last three digits, and is no usual distance between servers.
/// It also keeps the lowest byte, which `UUID_SHORT()` puts into the highest bits of its values.
const ID_STEP: u32 = 7_936_000;

/// The step of a group whose format is below [`KEEPS_LOWEST_BYTE`]. A manager of such a group knows no other step.
const OLD_ID_STEP: u32 = 7_919_000;

const KEEPS_LOWEST_BYTE: u32 = 23;

/// A history with both steps may have so many old ones. More would make the `server_id`s of different servers look related.
const MOST_OLD_STEPS: u32 = 16;

const BITS: u64 = (1 << 48) - 1;

/// An odd number, so the sequence visits all values before it repeats one.
const STEP: u64 = 0x9e37_79b9_7f4b;

/// `STEP * INVERSE` is 1 in 48 bits.
const INVERSE: u64 = {
    let (mut inverse, mut round) = (STEP, 0);
    while round < 5 {
        inverse = inverse.wrapping_mul(2_u64.wrapping_sub(STEP.wrapping_mul(inverse)));
        round += 1;
    }
    inverse & BITS
};

/// UUIDs that are further apart than this belong to different servers.
const MOST_CHANGES: u64 = 1 << 16;

/// The progress of a change on a server whose mysqld still runs with the old identity.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Renewal {
    /// The server's files may have either identity.
    Begun,
    /// The server's files have the new identity, which mysqld reads at its next start.
    Written,
}

/// The first 48 bits, and the rest of the text.
fn split(uuid: &str) -> Option<(u64, &str)> {
    let (high, low, rest) = (uuid.get(..8)?, uuid.get(9..13)?, uuid.get(13..)?);
    let number = u64::from_str_radix(high, 16).ok()? << 16 | u64::from_str_radix(low, 16).ok()?;
    super::gtid::is_server_uuid(uuid).then_some((number, rest))
}

/// The `server_id` in the identity of a MariaDB server.
pub fn server_id(identity: &str) -> Option<u32> {
    identity.strip_prefix("server_id ")?.parse().ok()
}

/// The identity as the server's variable and its value.
pub fn as_variable(identity: &str) -> String {
    if server_id(identity).is_some() { identity.into() } else { format!("server_uuid {identity}") }
}

/// The identity that follows this one in a group of that format. `None`: the managers cannot change this kind of identity.
pub fn successor(uuid: &str, format: u32) -> Option<String> {
    if let Some(id) = server_id(uuid) {
        let step = if format >= KEEPS_LOWEST_BYTE { ID_STEP } else { OLD_ID_STEP };
        return Some(id.wrapping_add(step)).filter(|it| *it != 0).map(server_identity);
    }
    let (number, rest) = split(uuid)?;
    let next = (number + STEP) & BITS;
    Some(format!("{:08x}-{:04x}{rest}", next >> 16, next & 0xffff))
}

/// Whether the managers would give `found` to the server that has `known`.
pub fn is_successor(found: &str, known: &str) -> bool {
    changes(known, found) == Some(1)
}

/// Whether every manager of a group of that format takes `found` for a successor of `known`.
pub fn is_successor_in(format: u32, found: &str, known: &str) -> bool {
    is_successor(found, known)
        && (format >= KEEPS_LOWEST_BYTE || successor(known, format).is_some_and(|it| it == found))
}

/// Whether the managers have replaced `earlier` by `uuid`, in one change or in several.
pub fn precedes(earlier: &str, uuid: &str) -> bool {
    earlier != uuid && leads_to(earlier, uuid)
}

/// Whether `earlier` is `uuid`, or an identity that the same server has had before.
pub fn leads_to(earlier: &str, uuid: &str) -> bool {
    earlier == uuid || changes(earlier, uuid).is_some()
}

/// Whether two identities are those of one server.
pub fn are_related(one: &str, other: &str) -> bool {
    leads_to(one, other) || leads_to(other, one)
}

fn changes(from: &str, to: &str) -> Option<u64> {
    if let Some((from, to)) = server_id(from).zip(server_id(to)) {
        let distance = to.wrapping_sub(from);
        let mut old_steps = (0..=MOST_OLD_STEPS).chain([distance / OLD_ID_STEP]);
        return old_steps.find_map(|old| {
            let rest = distance.checked_sub(old * OLD_ID_STEP)?;
            rest.is_multiple_of(ID_STEP).then_some((old + rest / ID_STEP).into())
        });
    }
    if from.get(13..) != to.get(13..) {
        return None;
    }
    let count = split(to)?.0.wrapping_sub(split(from)?.0).wrapping_mul(INVERSE) & BITS;
    (count < MOST_CHANGES).then_some(count)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::GtidSet;

    const UUID: &str = "3e11fa47-71ca-11e1-9e33-c80aa9429562";

    #[test]
    fn successor_is_the_same_in_every_release() {
        for format in [22, 23] {
            assert_eq!(successor(UUID, format).unwrap(), "dc497400-f115-11e1-9e33-c80aa9429562");
        }
        assert_eq!(successor(&server_identity(1), 22), Some(server_identity(7_919_001)));
        assert_eq!(successor(&server_identity(1), 23), Some(server_identity(7_936_001)));
    }

    #[test]
    fn new_server_id_keeps_its_lowest_byte() {
        for first in [1, 103, 167_772_161, u32::MAX - 5] {
            let line = std::iter::successors(Some(server_identity(first)), |it| successor(it, 23));
            assert!(line.take(1000).all(|it| server_id(&it).unwrap() % 256 == first % 256));
        }
    }

    #[test]
    fn history_may_have_both_steps_and_an_older_group_knows_only_its_own() {
        let mut line = vec![server_identity(1)];
        for format in [22, 22, 22, 23, 23] {
            line.push(successor(line.last().unwrap(), format).unwrap());
        }
        for (at, later) in line.iter().enumerate() {
            for (from, earlier) in line.iter().enumerate() {
                assert_eq!(precedes(earlier, later), from < at);
                assert_eq!(is_successor_in(23, later, earlier), from + 1 == at);
                assert_eq!(is_successor_in(22, later, earlier), from + 1 == at && at <= 3);
            }
        }
        assert!(precedes(&line[0], &server_identity(1 + 300 * OLD_ID_STEP)));
    }

    #[test]
    fn earlier_server_ids_belong_to_the_history_of_a_server_and_are_not_skipped_by_it() {
        for first in [1, 167_772_161, u32::MAX - 5] {
            let old = server_identity(first);
            let new = successor(&old, 23).unwrap();
            assert!(is_successor(&new, &old) && !leads_to(&new, &old));
            assert!(leads_to(&old, &successor(&new, 23).unwrap()));
            assert!((1..5000).all(|it| !are_related(&new, &server_identity(first ^ it))));
        }
        let all: GtidSet = "0-1-9,0-2-20,0-7919001-30".parse().unwrap();
        let renewed = server_identity(7_919_001);
        assert_eq!(all.of_history(&renewed).to_string(), "0-1-9,0-7919001-30");
        assert_eq!(all.of_server(&renewed).to_string(), "0-7919001-30");
    }

    #[test]
    fn earlier_uuids_of_a_server_are_recognized_and_those_of_its_neighbours_are_not() {
        let line: Vec<String> =
            std::iter::successors(Some(UUID.to_owned()), |it| successor(it, 23))
                .take(300)
                .collect();
        for (at, uuid) in line.iter().enumerate().skip(1) {
            assert!(leads_to(UUID, uuid) && !leads_to(uuid, UUID) && are_related(uuid, UUID));
            assert_eq!(is_successor(uuid, UUID), at == 1);
        }
        let neighbour = "3e11fa48-71ca-11e1-9e33-c80aa9429562";
        assert!(line.iter().all(|it| !are_related(it, neighbour)));

        let own = GtidSet::run(UUID, 1, 9).union(&GtidSet::run(&line[2], 1, 3));
        let all = own.union(&GtidSet::run(neighbour, 1, 5)).union(&GtidSet::run(&line[3], 1, 1));
        assert_eq!(all.of_server(&line[2]), own);
    }
}
