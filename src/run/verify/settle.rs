//! Reads suspect keys on the primary and on one replica, until each is equal or differs.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use conclave_core::{
    decide::rules::repair::verify::{Dispute, Replica, Ruling},
    model::comparison::{Holder, Omission},
};
use futures::join;

use super::book::{Book, Halt};
use crate::adapters::mysql::compare::{Key, Position, Probe, Reader, Sample, Trouble};

/// A replica without a reported lag gets this many waits of half a second.
const WAITS: u32 = 120;

/// Up to this many keys are read several times in each round. A hot row then shows more of its values.
const FEW: usize = 20;

/// The most rounds of a probe without a time limit.
const STREAMS: u32 = 16;

/// A replica, and its connection.
pub(super) struct Side {
    pub replica: Replica,
    pub reader: Reader,
}

/// A key that differs, with its hash on each server that has it.
pub(super) struct Differing {
    pub key: Key,
    pub ours: Option<u64>,
    pub theirs: Option<u64>,
}

impl Differing {
    pub fn holder(&self) -> Holder {
        match (self.ours, self.theirs) {
            (_, None) => Holder::Primary,
            (None, _) => Holder::Replica,
            _ => Holder::Both,
        }
    }
}

#[derive(Default)]
pub(super) struct Settled {
    pub differing: Vec<Differing>,
    /// The reason why some keys have no ruling.
    pub omission: Option<Omission>,
}

/// The keys whose hashes differ, or that only one sample has.
pub(super) fn suspects(primary: &Sample, replica: &Sample) -> BTreeSet<Key> {
    let changed = primary.iter().filter(|(key, hash)| replica.get(*key) != Some(hash));
    changed
        .chain(replica.iter().filter(|it| !primary.contains_key(it.0)))
        .map(|it| it.0.clone())
        .collect()
}

/// `probe` reads the keys that have no ruling yet. `cost` is the number of bytes that the rate limit counts for each key.
pub(super) async fn settle(
    (book, primary, side): (&mut Book, &mut Reader, &mut Side),
    (keys, dispute): (impl IntoIterator<Item = Key>, Dispute),
    probe: impl Fn(&[Key]) -> Probe,
    cost: u64,
) -> Result<Settled, Halt> {
    let mut open: BTreeMap<Key, Dispute> =
        keys.into_iter().map(|it| (it, dispute.clone())).collect();
    let (mut settled, mut round, mut stalls) = (Settled::default(), 0_u32, 0);
    while !open.is_empty() {
        let keys: Vec<Key> = open.keys().cloned().collect();
        let (probe, times) =
            (probe(&keys), if round >= 3 && keys.len() <= FEW && cost < 100_000 { 8 } else { 1 });
        book.rest(cost * keys.len() as u64).await?;
        // An uneven pause keeps the reads out of step with the application's writes.
        if round >= 2 {
            tokio::time::sleep(Duration::from_millis(
                5 + u64::from(getrandom::u32().unwrap_or(round) % 40),
            ))
            .await;
        }
        let (mut ours, before) = primary.read_at(&probe).await?;
        let (beside, theirs) =
            join!(primary.read(&probe, times), side.reader.read_from(&before, &probe, times));
        ours.extend(beside?);
        let Some((theirs, position)) = caught_up((book, side), theirs, &before, &probe).await?
        else {
            settled.omission = Some(Omission::Delayed);
            break;
        };
        let has_committed = primary.has_committed(&position).await?;
        let (last, after) = primary.read_at(&probe).await?;
        ours.extend(last);
        stalls = if has_committed { 0 } else { stalls + 1 };
        if stalls >= WAITS {
            settled.omission = Some(Omission::KeepsChanging);
            break;
        }
        round += 1;
        if probe.is_streamed && round > STREAMS {
            settled.omission = Some(Omission::KeepsChanging);
            break;
        }
        open.retain(|key, dispute| {
            let values = |samples: &[Sample]| {
                samples.iter().map(|it| it.get(key).copied()).collect::<Vec<_>>()
            };
            let (ours, theirs) = (values(&ours), values(&theirs));
            let is_equal = ours.iter().any(|it| theirs.contains(it));
            let ruling = (has_committed || is_equal)
                .then(|| dispute.round(&ours, &theirs, before == after))
                .flatten();
            match ruling {
                Some(Ruling::Differs) => settled.differing.push(Differing {
                    key: key.clone(),
                    ours: ours[0],
                    theirs: theirs[0],
                }),
                Some(Ruling::Undecided) => settled.omission = Some(Omission::KeepsChanging),
                Some(Ruling::Equal) | None => {}
            }
            ruling.is_none()
        });
    }
    settled.differing.sort_by(|one, other| one.key.cmp(&other.key));
    Ok(settled)
}

type Reads = Option<(Vec<Sample>, Position)>;

/// The replica's reads at or after the primary's position. `None`: the replica is delayed.
async fn caught_up(
    (book, side): (&mut Book, &mut Side),
    first: Result<Reads, Trouble>,
    position: &Position,
    probe: &Probe,
) -> Result<Reads, Halt> {
    let first = first?;
    if first.is_some() || side.replica.is_delayed {
        return Ok(first);
    }
    for _ in 0..WAITS {
        book.rest(0).await?;
        if side.reader.reaches(position).await?
            && let Some(reads) = side.reader.read_from(position, probe, 1).await?
        {
            return Ok(Some(reads));
        }
        // A server without a running applier answers at once.
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    Err(Halt::Behind(side.replica.name.clone()))
}
