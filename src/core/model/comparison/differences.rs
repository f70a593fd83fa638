//! The differing rows of one table, or the differing parts of one definition.

use serde::{Deserialize, Serialize};

use super::Pass;

/// The servers that have a row or a part.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Holder {
    Primary,
    Replica,
    Both,
}

/// One differing row or part.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Instance {
    /// The row's key, or the part's name.
    pub key: String,
    pub holder: Holder,
    /// The first columns of a row that differ.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub columns: Vec<String>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Differences {
    pub only_primary: u64,
    pub only_replica: u64,
    pub changed: u64,
    /// At most [`Pass::KEYS`].
    pub instances: Vec<Instance>,
    /// Some rows were compared in groups, because no unique key names them. More rows may differ, on either server.
    pub is_lower_bound: bool,
    /// A sum over the replica's side of each difference. Two replicas with the same rows have the same sum.
    pub fingerprint: u64,
    /// All compared replicas, and at least two, differ from the primary in this way.
    pub is_agreed: bool,
}

impl Differences {
    /// The most columns in an [`Instance`].
    pub const COLUMNS: usize = 5;

    pub fn total(&self) -> u64 {
        self.only_primary + self.only_replica + self.changed
    }

    /// Counts rows with one key. A rebuild destroys the rows that only the replica has, so they can claim half of the list.
    pub fn add(&mut self, mut instance: Instance, count: u64, fingerprint: u64) {
        *match instance.holder {
            Holder::Primary => &mut self.only_primary,
            Holder::Replica => &mut self.only_replica,
            Holder::Both => &mut self.changed,
        } += count;
        self.fingerprint = self.fingerprint.wrapping_add(fingerprint);
        instance.columns.truncate(Self::COLUMNS);
        let is_other = |it: &Instance| it.holder != Holder::Replica;
        let others = self.instances.iter().filter(|it| is_other(it)).count();
        if self.instances.len() >= Pass::KEYS
            && !is_other(&instance)
            && others > Pass::KEYS / 2
            && let Some(last) = self.instances.iter().rposition(is_other)
        {
            self.instances.remove(last);
        }
        if self.instances.len() < Pass::KEYS && !instance.key.is_empty() {
            self.instances.push(instance);
        }
    }

    /// The same differences, for a time when the two servers have swapped their roles.
    pub fn reversed(&self) -> Self {
        let mut other = Self {
            only_primary: self.only_replica,
            only_replica: self.only_primary,
            ..self.clone()
        };
        for it in &mut other.instances {
            it.holder = match it.holder {
                Holder::Primary => Holder::Replica,
                Holder::Replica => Holder::Primary,
                Holder::Both => Holder::Both,
            };
        }
        other
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rows_that_only_the_replica_has_are_named_although_they_come_last() {
        let mut all = Differences::default();
        for (holder, id) in (0..200).map(|it| ([Holder::Primary, Holder::Replica][it / 100], it)) {
            all.add(Instance { key: format!("id = {id}"), holder, columns: Vec::new() }, 1, 1);
        }
        let named = all.instances.iter().filter(|it| it.holder == Holder::Replica).count();
        assert_eq!(
            (all.only_primary, all.only_replica, all.instances.len(), named),
            (100, 100, 10, 5)
        );
    }
}
