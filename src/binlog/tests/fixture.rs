//! Golden files and what their servers say is in them.

use std::path::Path;

pub use super::exercise::{Memory, now};
use crate::*;

/// A file of `tests/golden/binlog`.
pub fn golden(name: &str) -> Vec<u8> {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../tests/golden/binlog").join(name);
    std::fs::read(&path).unwrap_or_else(|error| panic!("read {}: {error}", path.display()))
}

/// What the server says is in it: offset, type and end position of each event.
pub fn said(name: &str) -> Vec<(u64, String, u32)> {
    let text = String::from_utf8(golden(&format!("{name}.events"))).unwrap();
    let fields = text.lines().map(|line| line.split('\t').collect::<Vec<_>>());
    fields.map(|f| (f[0].parse().unwrap(), f[1].to_owned(), f[3].parse().unwrap())).collect()
}

impl Memory {
    pub fn of(names: &[&str]) -> (Self, Chain) {
        Self::with(names.iter().map(|name| ((*name).to_owned(), golden(name))).collect())
    }
}

/// All events of a file, and how it ends.
pub fn walk(bytes: &[u8]) -> Result<(Vec<Event>, Ending), Fault> {
    walk_from(Walk::new(bytes.len() as u64), bytes)
}

pub fn walk_from(mut walk: Walk, bytes: &[u8]) -> Result<(Vec<Event>, Ending), Fault> {
    let mut events = Vec::new();
    loop {
        match walk.step()? {
            Step::Event(event) => events.push(event),
            Step::End(ending) => return Ok((events, ending)),
            Step::Need(need) => {
                assert!(need.at + need.len as u64 <= bytes.len() as u64, "{need:?} is too much");
                walk.feed(need, bytes[need.at as usize..][..need.len].to_vec());
            }
        }
    }
}
