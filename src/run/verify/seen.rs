//! Tells which objects have got their names during a pass. The record has only ranges of names, so it cannot tell that.

use std::{
    collections::{BTreeMap, BTreeSet},
    hash::{DefaultHasher, Hash, Hasher},
};

use conclave_core::model::{
    ServerName,
    comparison::{Absence, Object, Pass, Run},
};

use crate::adapters::mysql::compare::{Listed, Storage};

/// The objects of each server.
pub(super) type Listings = BTreeMap<ServerName, Listed>;

/// The objects as this leader has listed them.
#[derive(Default)]
pub(super) struct Seen {
    last: Listings,
    /// The identities of the tables in each server's first listing.
    first: BTreeMap<ServerName, BTreeSet<String>>,
    /// Each new or replaced object with a replica that has yet to compare it.
    renewed: BTreeSet<(Object, ServerName)>,
}

impl Seen {
    /// Takes new listings. Returns the objects of all servers with their storage on the primary, and the next [`Tally::listing`].
    ///
    /// [`Tally::listing`]: conclave_core::model::comparison::Tally::listing
    pub fn update(&mut self, pass: &Pass, listings: Listings) -> (Listed, u64) {
        let all = listings.values().chain(listings.get(&pass.primary)).flatten();
        let listed: Listed = all.map(|(object, it)| (object.clone(), it.clone())).collect();
        let mut hasher = DefaultHasher::new();
        listed.iter().for_each(|(object, it)| (object.to_string(), &it.identity).hash(&mut hasher));
        let listing = hasher.finish();
        // Identities are comparable only on one server. A new leader has only the hash of the earlier listing.
        let earlier = self.last.get(&pass.primary);
        let is_new = |object: &Object, now: &Storage| match earlier {
            None => pass.tally.listing != listing,
            Some(earlier)
                if listings.get(&pass.primary).is_some_and(|it| it.contains_key(object)) =>
            {
                earlier.get(object).is_none_or(|it| !now.is_still(it))
            }
            Some(_) => !self.last.values().any(|it| it.contains_key(object)),
        };
        let stays = |name: &ServerName| {
            pass.replicas
                .get(name)
                .is_some_and(|it| it.absence.as_ref().is_none_or(Absence::is_passing))
        };
        // A promoted replica may have had yet to compare an object with the old primary.
        let new =
            listed.iter().filter(|it| is_new(it.0, it.1) || self.is_renewed(it.0, &pass.primary));
        for (object, _) in new.collect::<Vec<_>>() {
            let due = pass.replicas.iter().filter(|it| earlier.is_some() || it.1.done.has(object));
            self.renewed.extend(due.map(|it| (object.clone(), it.0.clone())));
        }
        self.renewed.retain(|(object, server)| listed.contains_key(object) && stays(server));
        for (server, own) in listings {
            let tables = own.iter().filter(|it| it.0.has_rows()).flat_map(|it| &it.1.identity);
            self.first.entry(server.clone()).or_insert_with(|| tables.cloned().collect());
            self.last.insert(server, own);
        }
        (listed, if self.renewed.is_empty() { listing } else { 0 })
    }

    pub fn is_renewed(&self, object: &Object, server: &ServerName) -> bool {
        self.renewed.contains(&(object.clone(), server.clone()))
    }

    /// Whether this table of the primary was there at the first listing, under any name.
    pub fn is_old(&self, primary: &ServerName, object: &Object) -> bool {
        let now =
            self.last.get(primary).and_then(|it| it.get(object)).filter(|_| object.has_rows());
        now.zip(self.first.get(primary))
            .is_some_and(|(now, first)| !now.identity.is_disjoint(first))
    }

    /// An interruption drops the results that are not recorded, so their objects stay new until then.
    pub fn forget(&mut self, recorded: &[Run]) {
        self.renewed.retain(|(object, server)| {
            !recorded.iter().any(|it| it.server == *server && it.has(object))
        });
    }
}

#[cfg(test)]
mod tests {
    use conclave_core::model::{
        Actor,
        comparison::{ObjectKind, Part},
    };

    use super::*;

    fn table(name: &str) -> Object {
        Object { schema: "shop".into(), name: name.into(), kind: ObjectKind::Table }
    }

    /// Each server numbers its tables by itself.
    fn listings(tables: [(&str, u32); 2]) -> Listings {
        let of = |server: &str| {
            let storage = |id| Storage { bytes: 0, identity: [format!("{server} {id}")].into() };
            (server.into(), tables.map(|(name, id)| (table(name), storage(id))).into())
        };
        ["db1", "db2", "db3"].map(of).into()
    }

    /// The tables before `m` are done on db3.
    fn pass(primary: &str, listing: u64) -> Pass {
        let mut part = Part::default();
        part.done.set(&Object::FIRST, Some(&table("m")), 1);
        Pass {
            id: 1,
            actor: Actor::Group,
            scope: Default::default(),
            rate: 0,
            primary: primary.into(),
            replicas: [("db3".into(), part)].into(),
            turn: 0,
            cursor: None,
            tally: conclave_core::model::comparison::Tally { listing, ..Default::default() },
            findings: Vec::new(),
            wait: None,
            ended_ms: None,
            error: None,
            is_by_table: true,
            follows_load: false,
            excluded: BTreeSet::new(),
        }
    }

    #[test]
    fn table_that_takes_a_done_name_is_compared_under_a_new_leader_and_a_new_primary() {
        let (before, swapped) = ([("a", 1), ("z", 2)], [("a", 2), ("z", 1)]);
        let mut begun = pass("db1", 0);
        begun.replicas.clear();
        for (tables, is_due) in [(before, false), (swapped, true)] {
            let mut leader = Seen::default();
            let listing = leader.update(&begun, listings(before)).1;
            for (mut seen, primary) in [(leader, "db2"), (Seen::default(), "db1")] {
                seen.update(&pass(primary, listing), listings(tables));
                assert_eq!(seen.is_renewed(&table("a"), &"db3".into()), is_due, "{primary}");
            }
        }
    }
}
