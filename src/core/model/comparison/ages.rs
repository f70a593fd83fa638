//! A time for each object of a cluster, in a form that does not grow with the number of tables.

use serde::{Deserialize, Serialize};

use super::Object;

/// Each entry gives the time of all objects from its own up to the next entry's. Objects before the first entry have the time zero.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Ages(Vec<(Object, u64)>);

impl Ages {
    /// Beyond this many entries, two neighbours share the older time.
    const ENTRIES: usize = 64;

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub fn of(&self, object: &Object) -> u64 {
        self.0[..self.0.partition_point(|it| it.0 <= *object)].last().map_or(0, |it| it.1)
    }

    pub fn has(&self, object: &Object) -> bool {
        self.of(object) > 0
    }

    /// The earliest time of any object.
    pub fn oldest(&self) -> u64 {
        self.0.iter().map(|it| it.1).fold(self.of(&Object::FIRST), u64::min)
    }

    /// Sets the time of the objects from `from` up to, and without, `until`.
    pub fn set(&mut self, from: &Object, until: Option<&Object>, time: u64) {
        let end = until.map(|it| (it.clone(), self.of(it)));
        self.0.retain(|it| it.0 < *from || until.is_some_and(|end| it.0 > *end));
        self.0.extend([(from.clone(), time)].into_iter().chain(end));
        self.compact();
    }

    /// Gives each object the earlier one of its two times.
    pub fn limit(&mut self, other: &Self) {
        let starts = self.0.iter().chain(&other.0).map(|it| &it.0);
        self.0 = starts.map(|it| (it.clone(), self.of(it).min(other.of(it)))).collect();
        self.compact();
    }

    fn compact(&mut self) {
        self.0.sort();
        self.0.dedup_by_key(|it| it.1);
        while self.0.len() > Self::ENTRIES {
            let distance = |at: &usize| self.0[at - 1].1.abs_diff(self.0[*at].1);
            let at = (1..self.0.len()).min_by_key(distance).unwrap_or(1);
            let (_, time) = self.0.remove(at);
            self.0[at - 1].1 = self.0[at - 1].1.min(time);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::{super::ObjectKind, *};

    fn table(number: u64) -> Object {
        Object { schema: "shop".into(), name: format!("t{number:04}"), kind: ObjectKind::Table }
    }

    #[test]
    fn range_gets_its_time_and_its_neighbours_keep_theirs() {
        let mut ages = Ages::default();
        ages.set(&Object::FIRST, Some(&table(4)), 10);
        assert_eq!(ages.oldest(), 0);
        ages.set(&table(4), None, 20);
        ages.set(&table(2), Some(&table(5)), 30);
        assert_eq!([1, 2, 4, 5].map(|it| ages.of(&table(it))), [10, 30, 30, 20]);
        assert_eq!(ages.oldest(), 10);
        let mut other = Ages::default();
        other.set(&table(3), None, 25);
        ages.limit(&other);
        assert_eq!([1, 2, 4, 5].map(|it| ages.of(&table(it))), [0, 0, 25, 20]);
    }

    #[test]
    fn many_ranges_stay_bounded_and_no_table_becomes_younger() {
        let (mut ages, time) = (Ages::default(), |number: u64| number * 7919 % 101);
        (0..1000).for_each(|it| ages.set(&table(it), Some(&table(it + 1)), time(it)));
        assert!(ages.0.len() <= Ages::ENTRIES);
        assert!((0..1000).all(|it| ages.of(&table(it)) <= time(it)));
    }
}
