//! The certificates that the managers have revoked. The file `revoked.txt` keeps their fingerprints across restarts.

use std::{
    collections::BTreeSet,
    fs, io,
    path::{Path, PathBuf},
    sync::{Arc, Mutex},
    time::Duration,
};

use crate::{directory::unless_missing, lock};

const FILE: &str = "revoked.txt";
const RETRY: Duration = Duration::from_secs(60);

/// A revocation is final, so the set only grows.
#[derive(Clone)]
pub(crate) struct Revoked {
    dir: PathBuf,
    fingerprints: Arc<Mutex<BTreeSet<String>>>,
    /// Only one thread writes the file.
    writing: Arc<Mutex<()>>,
}

impl Revoked {
    pub(crate) fn open(dir: &Path) -> io::Result<Self> {
        let bytes = unless_missing(fs::read(dir.join(FILE)))?;
        let fingerprints = String::from_utf8_lossy(&bytes).lines().map(Into::into).collect();
        let fingerprints = Arc::new(Mutex::new(fingerprints));
        Ok(Self { dir: dir.to_owned(), fingerprints, writing: Arc::default() })
    }

    pub(crate) fn contains(&self, fingerprint: &str) -> bool {
        lock(&self.fingerprints).contains(fingerprint)
    }

    /// The revocations count at once. A thread stores them, so that a full or stalled disk delays no probe.
    pub(crate) fn add(&self, more: Vec<String>) {
        let mut fingerprints = lock(&self.fingerprints);
        let before = fingerprints.len();
        fingerprints.extend(more);
        if fingerprints.len() > before {
            let revoked = self.clone();
            std::thread::spawn(move || {
                while let Err(error) = revoked.store() {
                    tracing::warn!("store the revoked certificates: {error}");
                    std::thread::sleep(RETRY);
                }
            });
        }
    }

    fn store(&self) -> io::Result<()> {
        let _writing = lock(&self.writing);
        let text: String =
            lock(&self.fingerprints).iter().flat_map(|it| [it.as_str(), "\n"]).collect();
        conclave_durable::replace(&self.dir.join(FILE), text.as_bytes(), 0o600, None)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn revocation_outlasts_a_shorter_list_and_a_restart() {
        let dir = tempfile::tempdir().unwrap();
        let revoked = Revoked::open(dir.path()).unwrap();
        revoked.add(vec!["aa".into(), "bb".into()]);
        revoked.add(vec!["bb".into()]);
        revoked.store().unwrap();
        for found in [revoked, Revoked::open(dir.path()).unwrap()] {
            assert_eq!(["aa", "bb", "cc"].map(|it| found.contains(it)), [true, true, false]);
        }
    }
}
