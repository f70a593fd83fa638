//! Remembers the group's managers once they differ from the configured ones.
//!
//! The configuration is never rewritten: it may be read-only, or belong to a tool. A small file beside it, or in a state directory,
//! has the newer list. That file counts only for the configured list from which it was learnt.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
    path::{Path, PathBuf},
    sync::Mutex,
};

use serde::{Deserialize, Serialize};

use crate::{adapters::secrets::stored::digest, api::pb::HelloReply, contain::Unpoisoned};

/// The beginning of each file's name.
pub(super) const PREFIX: &str = "managers-";

/// The lists that this process has heard, by their file's name. They count even if no file can be written.
static HEARD: Mutex<BTreeMap<String, List>> = Mutex::new(BTreeMap::new());

#[derive(Clone, Serialize, Deserialize)]
struct List {
    group: String,
    since: u64,
    managers: Vec<String>,
    /// The configuration has other addresses than the managers advertise. Those may be out of reach, so nothing is learnt.
    #[serde(default)]
    is_fixed: bool,
}

/// The configured managers, and the places for a newer list.
#[derive(Clone)]
pub(super) struct KnownManagers {
    configured: Vec<String>,
    name: String,
    /// Each of these folders gets the file.
    folders: Vec<PathBuf>,
    /// This folder gets it if no other one is writable.
    spare: Option<PathBuf>,
}

impl KnownManagers {
    pub fn new(
        configured: Vec<String>,
        ca: Option<&Path>,
        (folders, spare): (Vec<PathBuf>, Option<PathBuf>),
    ) -> Self {
        let key =
            digest(&format!("{} {}", configured.join(","), ca.unwrap_or(Path::new("")).display()));
        Self { configured, name: format!("{PREFIX}{}.json", &key[..12]), folders, spare }
    }

    fn list(&self) -> Option<List> {
        let read = |folder: &PathBuf| {
            let file = folder.join(&self.name);
            let list: List = serde_json::from_slice(&fs::read(&file).ok()?).ok()?;
            Some((fs::metadata(file).ok()?.modified().ok()?, list))
        };
        let heard = HEARD.lock().unpoisoned().get(&self.name).cloned();
        heard.or_else(|| {
            let stored = self.folders.iter().chain(&self.spare).filter_map(read);
            stored.filter(|(_, it)| !it.managers.is_empty()).max_by_key(|it| it.0).map(|it| it.1)
        })
    }

    /// The group's managers. The configured ones among them come first, in their order.
    pub fn members(&self) -> Vec<String> {
        let Some(List { mut managers, .. }) = self.list() else { return self.configured.clone() };
        let place = |it: &String| self.configured.iter().position(|known| known == it);
        managers.sort_by_key(|it| place(it).unwrap_or(usize::MAX));
        managers
    }

    /// The members, and then the other configured addresses. A restored group may run there.
    pub fn all(&self) -> Vec<String> {
        let members = self.members();
        let rest =
            Vec::from_iter(self.configured.iter().filter(|it| !members.contains(it)).cloned());
        [members, rest].concat()
    }

    /// Notes a configured address at which a manager answers that advertises another one.
    pub fn note_address(&self, address: &str, hello: &HelloReply) {
        let has = |list: &[String]| list.iter().any(|it| it == address);
        let is_alias = hello.is_listed && has(&self.configured) && !has(&hello.managers);
        if is_alias && self.list().is_some_and(|it| !it.is_fixed) {
            let managers = self.configured.clone();
            self.store(List { group: String::new(), since: 0, managers, is_fixed: true });
        }
    }

    /// Takes the list in the greeting of the manager at `address`.
    pub fn note(&self, address: &str, hello: &HelloReply) {
        let HelloReply { group, managers, managers_since: since, .. } = hello;
        let is_newer = match self.list() {
            Some(known) => !known.is_fixed && (known.group != *group || known.since < *since),
            None => BTreeSet::from_iter(managers) != BTreeSet::from_iter(&self.configured),
        };
        if is_newer && !hello.lacks_leader && managers.iter().any(|it| it == address) {
            let (group, managers) = (group.clone(), managers.clone());
            self.store(List { group, since: *since, managers, is_fixed: false });
        }
        self.note_address(address, hello);
    }

    fn store(&self, list: List) {
        let managers = list.managers.clone();
        let text = serde_json::to_vec(&list).unwrap_or_default();
        HEARD.lock().unpoisoned().insert(self.name.clone(), list);
        let write = |folder: &&PathBuf| {
            fs::create_dir_all(folder).is_ok()
                && conclave_durable::replace(&folder.join(&self.name), &text, 0o644, None).is_ok()
        };
        let is_stored =
            self.folders.iter().filter(write).count() > 0 || self.spare.iter().any(|it| write(&it));
        match is_stored {
            true => tracing::info!("the managers are now {}", managers.join(", ")),
            false => tracing::warn!(
                "the managers are now {}; no folder for that list is writable, so put it into the configuration",
                managers.join(", ")
            ),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn hosts(names: &str) -> Vec<String> {
        names.split(' ').map(|it| format!("{it}:7300")).collect()
    }

    /// The first of `names` answers at the address that it advertises.
    fn greet(known: &KnownManagers, since: u64, names: &str) {
        known.note(&hosts(names)[0], &hello(since, names));
    }

    fn hello(since: u64, names: &str) -> HelloReply {
        HelloReply {
            has_group: true,
            is_listed: true,
            group: "g".into(),
            managers: hosts(names),
            managers_since: since,
            ..Default::default()
        }
    }

    /// The only folder is below a file, so nobody can write there.
    fn known(root: &Path, names: &str) -> KnownManagers {
        fs::write(root.join("file"), "").unwrap();
        let places = (vec![root.join("file/etc")], Some(root.join("state")));
        KnownManagers::new(hosts(names), Some(root), places)
    }

    #[test]
    fn newer_list_outlasts_the_process_and_an_older_one_is_ignored() {
        let root = tempfile::tempdir().unwrap();
        let known = known(root.path(), "m3 m2 m1");
        greet(&known, 1, "m1 m2 m3");
        assert!(!root.path().join("state").exists(), "an unchanged list needs no file");
        greet(&known, 9, "m1 m2 m4");
        HEARD.lock().unwrap().remove(&known.name);
        assert_eq!(known.members(), hosts("m2 m1 m4"));
        assert_eq!(known.all(), hosts("m2 m1 m4 m3"));

        greet(&known, 1, "m1 m2 m3");
        known.note("m1:7300", &HelloReply { lacks_leader: true, ..hello(12, "m1 m7 m8") });
        assert_eq!(known.members(), hosts("m2 m1 m4"), "a removed manager has returned");
        greet(&known, 20, "m4 m5 m6");
        assert_eq!(known.members(), hosts("m4 m5 m6"));
    }

    #[test]
    fn edited_configuration_wins_and_other_names_of_the_managers_stay() {
        let root = tempfile::tempdir().unwrap();
        greet(&known(root.path(), "m1 m2 m3"), 9, "m1 m2 m4");
        let edited = known(root.path(), "balancer");
        assert_eq!(edited.all(), hosts("balancer"));
        edited.note("balancer:7300", &hello(9, "m1 m2 m4"));
        assert_eq!(edited.all(), hosts("balancer"));

        let mixed = known(root.path(), "m1 nat2 nat3");
        greet(&mixed, 1, "m1 m2 m3");
        mixed.note_address("nat2:7300", &hello(1, "m1 m2 m3"));
        greet(&mixed, 9, "m1 m2 m4");
        assert_eq!(mixed.members(), hosts("m1 nat2 nat3"));
    }
}
