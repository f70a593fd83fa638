//! Records the keys that commands have changed, so that an older cluster file does not undo them.

use super::ClusterState;
use crate::model::{ClusterDefinition, KeyChange, Tree};

impl ClusterState {
    /// The most changes on record.
    const CHANGES: usize = 500;

    /// Records the differences between `former` and the definition in force. Only a format with an archive has this record.
    pub(super) fn note_changes(&mut self, former: &ClusterDefinition) {
        if self.archive.is_none() {
            return;
        }
        let (former, version) = (Tree::of(former), self.version);
        for path in former.differences(&Tree::of(&self.definition)) {
            self.changes.push(KeyChange { version, before: former.get(&path).clone(), path });
        }
        while self.changes.len() > Self::CHANGES {
            // The first change of a key has the value of the oldest file.
            let is_repeated =
                |at: &usize| self.changes[..*at].iter().any(|it| it.path == self.changes[*at].path);
            let dropped = (0..self.changes.len()).find(is_repeated).unwrap_or(0);
            self.changes.remove(dropped);
        }
    }

    /// Forgets the changes with these versions and keys.
    pub(super) fn settle_changes(&mut self, settled: &[(u64, Vec<String>)]) {
        self.changes
            .retain(|it| !settled.iter().any(|one| one.0 == it.version && one.1 == it.path));
    }
}
