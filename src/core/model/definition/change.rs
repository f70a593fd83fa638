//! A definition as a tree of keys, and the change of one key.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use super::ClusterDefinition;

/// The lists whose entries have names. In a tree, each is a table by those names.
const NAMED: [&[&str]; 5] = [
    &["servers"],
    &["binlog_servers"],
    &["hooks"],
    &["policy", "witnesses"],
    &["policy", "publishers"],
];

/// The tables that a stored definition leaves out while they are empty.
const OPTIONAL: [&[&str]; 4] = [
    &["policy", "layout"],
    &["policy", "layout", "sources"],
    &["policy", "layout", "zones"],
    &["policy", "fence_agents"],
];

/// A key that a command has changed. The operator's cluster file may still have its former value.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeyChange {
    /// The first version of the configuration that has the change.
    pub version: u64,
    /// The key, such as `["servers", "db2", "rack"]`.
    pub path: Vec<String>,
    /// Its former value; null if it had none.
    pub before: Value,
}

/// The keys of a definition. A key without a value is null.
#[derive(Clone, Debug)]
pub(crate) struct Tree(Value);

impl Tree {
    pub(crate) fn of(definition: &ClusterDefinition) -> Self {
        let mut tree = Self(serde_json::to_value(definition).unwrap_or_default());
        for path in OPTIONAL {
            if tree.get(path).is_null() {
                tree.put(path, Map::new().into());
            }
        }
        for path in NAMED {
            let entries = tree.get(path).as_array().into_iter().flatten();
            let table: Map<_, _> = entries.map(|it| (name(it), it.clone())).collect();
            tree.put(path, table.into());
        }
        tree
    }

    pub(crate) fn get(&self, path: &[impl AsRef<str>]) -> &Value {
        path.iter().fold(&self.0, |value, key| &value[key.as_ref()])
    }

    /// A key below a missing table is not set.
    pub(crate) fn put(&mut self, path: &[impl AsRef<str>], value: Value) {
        let Some((last, above)) = path.split_last() else { return };
        let table = above.iter().try_fold(&mut self.0, |it, key| it.get_mut(key.as_ref()));
        if let Some(table) = table.and_then(Value::as_object_mut) {
            match value {
                Value::Null => table.remove(last.as_ref()),
                value => table.insert(last.as_ref().into(), value),
            };
        }
    }

    /// The keys whose values differ. A table that only one tree has counts as one key.
    pub(crate) fn differences(&self, other: &Self) -> Vec<Vec<String>> {
        let (mut open, mut found) = (vec![Vec::<String>::new()], Vec::new());
        while let Some(path) = open.pop() {
            match (self.get(&path), other.get(&path)) {
                (one, two) if one == two => {}
                (Value::Object(one), Value::Object(two)) => {
                    let keys: BTreeSet<&String> = one.keys().chain(two.keys()).collect();
                    let below = |key: &String| [&path[..], std::slice::from_ref(key)].concat();
                    open.extend(keys.into_iter().rev().map(below));
                }
                (_, _) => found.push(path),
            }
        }
        found
    }

    /// Lists get the order of `first`. An entry that only `second` has follows the entry that it follows there.
    pub(crate) fn definition(
        mut self,
        first: &ClusterDefinition,
        second: &ClusterDefinition,
    ) -> Result<ClusterDefinition, String> {
        let orders = [first, second].map(|it| Self(serde_json::to_value(it).unwrap_or_default()));
        for path in NAMED {
            let [mut order, others] = orders.each_ref().map(|it| {
                it.get(path).as_array().into_iter().flatten().map(name).collect::<Vec<_>>()
            });
            let mut next = 0;
            for other in others {
                match order.iter().position(|it| *it == other) {
                    Some(at) => next = at,
                    None => order.insert(next, other),
                }
                next += 1;
            }
            let table = self.get(path);
            let list: Value = order.iter().filter_map(|it| table.get(it)).cloned().collect();
            self.put(path, list);
        }
        serde_json::from_value(self.0).map_err(|error| error.to_string())
    }
}

fn name(entry: &Value) -> String {
    entry["name"].as_str().unwrap_or_default().into()
}
