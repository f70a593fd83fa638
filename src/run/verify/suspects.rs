//! Rules on the suspect keys of a table, and describes the rows that differ.

use std::{
    collections::{BTreeMap, BTreeSet},
    hash::{DefaultHasher, Hash, Hasher},
};

use conclave_core::{
    decide::rules::repair::verify::Dispute,
    model::comparison::{Differences, Found, Holder, Instance, Omission},
};
use futures::join;

use super::{
    book::Halt,
    servers::{Job, Servers},
    settle::{Differing, settle},
};
use crate::adapters::mysql::compare::{Key, Probe, Table, Values};

/// The most keys in one statement.
pub(super) const BATCH: u64 = 500;

/// Beyond this many differing rows of a table, fewer rounds rule on each further key.
const PROVED: u64 = 2000;

/// The suspect keys of each replica, by its index.
pub(super) type Suspects = BTreeMap<usize, BTreeSet<Key>>;

fn fingerprint(row: &Differing) -> u64 {
    let mut hasher = DefaultHasher::new();
    (&row.key, row.theirs).hash(&mut hasher);
    hasher.finish()
}

/// Counts the rows of one key. Returns the columns that a dump has rounded, if nothing else differs.
fn count(
    all: &mut Differences,
    table: &Table,
    row: &Differing,
    values: Option<(&Values, &Values)>,
) -> Vec<String> {
    let (changed, rounded) =
        values.map(|it| table.differing_columns(it.0, it.1)).unwrap_or_default();
    let (ours, theirs) = values.map_or((1, 1), |it| (it.0.rows, it.1.rows));
    let holder = match ours.cmp(&theirs) {
        std::cmp::Ordering::Greater => Holder::Primary,
        std::cmp::Ordering::Less => Holder::Replica,
        std::cmp::Ordering::Equal if changed.is_empty() && !rounded.is_empty() => return rounded,
        std::cmp::Ordering::Equal => row.holder(),
    };
    // A surplus among the rows of one key does not show whether the other rows are equal.
    all.is_lower_bound |= !table.is_unique && row.holder() == Holder::Both;
    let columns = if holder == Holder::Both { changed } else { Vec::new() };
    all.add(
        Instance { key: table.shown(&row.key), holder, columns },
        ours.abs_diff(theirs).max(1),
        fingerprint(row),
    );
    Vec::new()
}

impl Servers<'_> {
    /// After an error the job is unchanged, so that no row is counted twice. `cost` is the bytes of one key's rows.
    pub async fn rule(
        &mut self,
        job: &mut Job,
        (table, cost): (&Table, u64),
        suspects: Suspects,
    ) -> Result<(), Halt> {
        let mut found = Vec::new();
        for (at, keys) in suspects {
            let name = &self.sides[at].replica.name;
            if !job.open.contains(name) {
                continue;
            }
            let mut all = job.rows.get(name).cloned().unwrap_or_default();
            let (before, keys, mut rounded) = (all.total(), Vec::from_iter(keys), BTreeSet::new());
            let mut omission = None;
            for batch in keys.chunks(job.chunk.clamp(1, BATCH) as usize) {
                let dispute =
                    if all.total() < PROVED { Dispute::default() } else { Dispute::brief() };
                let ends = (&mut *self.book, &mut self.primary, &mut self.sides[at]);
                let settled =
                    settle(ends, (batch.to_vec(), dispute), |keys| table.rows_of(keys), 3 * cost)
                        .await?;
                rounded.extend(self.describe(at, table, &settled.differing, &mut all).await?);
                omission = settled.omission.or(omission);
                if omission == Some(Omission::Delayed) {
                    break;
                }
            }
            found.extend((all.total() > before).then_some((at, Found::OtherRows(all))));
            let rounded: Vec<String> = rounded.into_iter().take(Differences::COLUMNS).collect();
            found.extend(
                (!rounded.is_empty()).then_some((at, Found::Omitted(Omission::Rounded(rounded)))),
            );
            found.extend(omission.map(|it| (at, Found::Omitted(it))));
        }
        found.into_iter().for_each(|(at, it)| self.take(job, at, it));
        Ok(())
    }

    /// Compares the rows of a range in groups, because no key names them.
    pub async fn rule_on_groups(
        &mut self,
        job: &mut Job,
        probe: &Probe,
        cost: u64,
    ) -> Result<(), Halt> {
        let (ours, theirs) = self.on_all(job, |it| Box::pin(it.read(probe, 1))).await;
        let (ours, mut found) = (ours?.pop().unwrap_or_default(), Vec::new());
        self.rest(cost).await?;
        for (at, sample) in theirs {
            let groups = super::settle::suspects(&ours, &sample?.pop().unwrap_or_default());
            let cost = cost / groups.len().max(1) as u64;
            let ends = (&mut *self.book, &mut self.primary, &mut self.sides[at]);
            let settled =
                settle(ends, (groups, Dispute::default()), |_| probe.clone(), cost).await?;
            let mut all = job.rows.get(&self.sides[at].replica.name).cloned().unwrap_or_default();
            for group in &settled.differing {
                all.add(
                    Instance { key: String::new(), holder: Holder::Both, columns: Vec::new() },
                    1,
                    fingerprint(group),
                );
                all.is_lower_bound = true;
            }
            found.extend((!settled.differing.is_empty()).then_some((at, Found::OtherRows(all))));
            found.extend(settled.omission.map(|it| (at, Found::Omitted(it))));
        }
        found.into_iter().for_each(|(at, it)| self.take(job, at, it));
        Ok(())
    }

    fn take(&mut self, job: &mut Job, at: usize, found: Found) {
        job.rows.extend(found.rows().map(|it| (self.sides[at].replica.name.clone(), it.clone())));
        job.is_rounded |= matches!(found, Found::Omitted(Omission::Rounded(_)));
        self.report(job, at, found);
    }

    /// Adds these keys to `all`. Returns the rounded columns of the keys that it has left out.
    async fn describe(
        &mut self,
        at: usize,
        table: &Table,
        differing: &[Differing],
        all: &mut Differences,
    ) -> Result<Vec<String>, Halt> {
        let is_read = |it: &Differing| !table.is_unique || it.holder() == Holder::Both;
        let keys: Vec<Key> =
            differing.iter().filter(|it| is_read(it)).map(|it| it.key.clone()).collect();
        let (ours, theirs) = match keys.is_empty() {
            true => Default::default(),
            false => {
                let both = join!(
                    self.primary.values(table, &keys),
                    self.sides[at].reader.values(table, &keys)
                );
                (both.0?, both.1?)
            }
        };
        let none = Values::default();
        let rounded = differing.iter().flat_map(|row| {
            let values =
                (ours.get(&row.key).unwrap_or(&none), theirs.get(&row.key).unwrap_or(&none));
            count(all, table, row, is_read(row).then_some(values))
        });
        Ok(rounded.collect())
    }
}
