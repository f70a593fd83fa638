//! The secrets that commands give to the managers: generated passwords, and the SSH and TLS files of a further cluster.
//!
//! They are never in the replicated state. Each manager keeps them in its data directory, and the managers compare their
//! copies directly. The entry with the higher version wins.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs, io,
    os::unix::fs::DirBuilderExt,
    path::{Path, PathBuf},
    sync::{Mutex, OnceLock},
};

use conclave_core::model::ClusterName;
use serde::{Deserialize, Serialize};

use crate::contain::Unpoisoned;

/// The folder in a manager's data directory.
pub(crate) const FOLDER: &str = "secrets";
pub(crate) const INDEX: &str = "index.json";

const ROTATED: &str = "/ssh_key/rotated-";

/// The kinds of entries.
#[derive(Clone, Copy)]
pub(crate) enum Name<'a> {
    /// The password of this MySQL account.
    Password(&'a str),
    /// The password that a rotation gives to this account.
    NextPassword(&'a str),
    /// A private key. It belongs to the group, because later clusters use it too.
    SshKey(&'a str),
    /// The private half of this public key, which a rotation has made.
    RotatedSshKey(&'a str),
    KnownHosts,
    /// The host keys of a server that was added later.
    HostKeys(&'a str),
    SslMode,
    SslCa,
    SslCert,
    SslKey,
}

impl Name<'_> {
    pub(crate) fn key(self, cluster: &ClusterName) -> String {
        match self {
            Self::Password(account) => format!("{cluster}/mysql/{account}"),
            Self::NextPassword(account) => format!("{cluster}/next_password/{account}"),
            Self::SshKey(text) => format!("/ssh_key/{}", digest(text)),
            Self::RotatedSshKey(public) => format!("{ROTATED}{}", digest(public)),
            Self::KnownHosts => format!("{cluster}/known_hosts"),
            Self::HostKeys(server) => format!("{cluster}/known_hosts/{server}"),
            Self::SslMode => format!("{cluster}/ssl_mode"),
            Self::SslCa => format!("{cluster}/file/ca"),
            Self::SslCert => format!("{cluster}/file/cert"),
            Self::SslKey => format!("{cluster}/file/key"),
        }
    }
}

/// One secret. It has no `Debug`.
#[derive(Clone, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct Entry {
    pub version: u64,
    /// `None`: the secret was deleted.
    pub value: Option<String>,
    /// The digests of the passwords that this one has replaced. Any other password in a manager's own secrets is an operator's
    /// later change, and wins.
    pub replaces: BTreeSet<String>,
}

pub(crate) type Entries = BTreeMap<String, Entry>;

/// One manager's copy.
#[derive(Default)]
pub(crate) struct Stored {
    /// Empty: the entries are only in memory.
    folder: OnceLock<PathBuf>,
    entries: Mutex<Entries>,
}

pub(crate) fn digest(text: &str) -> String {
    use sha2::Digest;
    hex::encode(sha2::Sha256::digest(text))
}

/// The libraries read these entries from files.
fn is_file(key: &str) -> bool {
    matches!(key.split('/').nth(1), Some("ssh_key" | "file"))
}

impl Stored {
    /// Reads the entries in a manager's data directory, and keeps later ones there.
    pub(crate) fn open(&self, data_dir: &Path) -> Result<(), String> {
        let index = self.folder.get_or_init(|| data_dir.join(FOLDER)).join(INDEX);
        let entries = match fs::read(&index) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
            Err(error) => Err(error.to_string()),
            Ok(bytes) => serde_json::from_slice(&bytes).map_err(|_| "it is damaged".to_owned()),
        };
        let failed = |why| {
            format!(
                "cannot read {}: {why}. If you delete it, the manager gets it from the other managers",
                index.display()
            )
        };
        *self.entries.lock().unpoisoned() = entries.map_err(failed)?;
        Ok(())
    }

    pub(crate) fn entries(&self) -> Entries {
        self.entries.lock().unpoisoned().clone()
    }

    pub(crate) fn entry(&self, key: &str) -> Option<Entry> {
        self.entries.lock().unpoisoned().get(key).cloned()
    }

    pub(crate) fn value(&self, key: &str) -> Option<String> {
        self.entry(key)?.value
    }

    pub(crate) fn file(&self, key: &str) -> Option<PathBuf> {
        self.value(key).and(self.folder.get()).map(|folder| folder.join(digest(key)))
    }

    pub(crate) fn clusters(&self) -> BTreeSet<ClusterName> {
        self.entries
            .lock()
            .unpoisoned()
            .keys()
            .filter_map(|key| Some(key.split_once('/')?.0.into()))
            .collect()
    }

    fn keys_of(&self, kind: &str) -> Vec<String> {
        self.entries
            .lock()
            .unpoisoned()
            .keys()
            .filter(|key| key.split('/').nth(1) == Some(kind))
            .cloned()
            .collect()
    }

    /// The files of the rotations' keys, the newest first, and those of the other keys.
    pub(crate) fn ssh_keys(&self) -> [Vec<PathBuf>; 2] {
        let (mut rotated, others): (Vec<_>, Vec<_>) =
            self.keys_of("ssh_key").into_iter().partition(|key| key.starts_with(ROTATED));
        rotated.sort_by_cached_key(|key| std::cmp::Reverse(self.entry(key).map(|it| it.version)));
        [rotated, others].map(|keys| keys.iter().filter_map(|key| self.file(key)).collect())
    }

    pub(crate) fn known_hosts(&self) -> String {
        self.keys_of("known_hosts")
            .iter()
            .filter_map(|key| self.value(key))
            .flat_map(|it| ["\n".into(), it])
            .collect()
    }

    /// Equal copies have equal summaries.
    pub(crate) fn summary(&self) -> String {
        digest(&serde_json::to_string(&*self.entries.lock().unpoisoned()).unwrap_or_default())
    }

    /// The entry that follows the present one of `key`.
    pub(crate) fn next(&self, key: &str, value: Option<String>, wall_ms: u64) -> Entry {
        let Entry { version, value: old, mut replaces } = self.entry(key).unwrap_or_default();
        replaces.extend(old.as_deref().map(digest));
        replaces.retain(|_| value.is_some());
        Entry { version: wall_ms.max(version + 1), value, replaces }
    }

    /// Takes the entries that are newer, durably. Returns whether there was one.
    pub(crate) fn merge(&self, mut new: Entries) -> Result<bool, String> {
        let mut entries = self.entries.lock().unpoisoned();
        new.retain(|key, entry| entries.get(key).is_none_or(|known| *known < *entry));
        if new.is_empty() {
            return Ok(false);
        }
        let mut all = entries.clone();
        all.extend(new.clone());
        if let Some(folder) = self.folder.get() {
            write(folder, &new, &all)
                .map_err(|error| format!("cannot write to {}: {error}", folder.display()))?;
        }
        *entries = all;
        Ok(true)
    }
}

fn write(folder: &Path, new: &Entries, all: &Entries) -> io::Result<()> {
    fs::DirBuilder::new().recursive(true).mode(0o700).create(folder)?;
    for (key, entry) in new.iter().filter(|(key, _)| is_file(key)) {
        let path = folder.join(digest(key));
        match &entry.value {
            Some(value) => conclave_durable::replace(&path, value.as_bytes(), 0o600, None)?,
            None => drop(fs::remove_file(path)),
        }
    }
    conclave_durable::replace(&folder.join(INDEX), &serde_json::to_vec(all)?, 0o600, None)
}

#[cfg(test)]
mod tests {
    use secrecy::ExposeSecret;

    use super::{super::Secrets, *};

    fn entries(key: &str, entry: Entry) -> Entries {
        [(key.to_owned(), entry)].into()
    }

    #[test]
    fn newer_entry_wins_and_survives_a_restart() {
        let (dir, stored) = (tempfile::tempdir().unwrap(), Stored::default());
        stored.open(dir.path()).unwrap();
        let key = Name::SslCa.key(&"app1".into());
        let first = stored.next(&key, Some("first".into()), 9);
        assert_eq!(stored.merge(entries(&key, first.clone())), Ok(true));
        // The clock of the second writer is behind.
        assert_eq!(
            stored.merge(entries(&key, stored.next(&key, Some("second".into()), 1))),
            Ok(true)
        );
        assert_eq!(stored.merge(entries(&key, first)), Ok(false));

        let again = Stored::default();
        again.open(dir.path()).unwrap();
        assert_eq!(again.summary(), stored.summary());
        let file = again.file(&key).unwrap();
        assert_eq!(fs::read_to_string(&file).unwrap(), "second");
        again.merge(entries(&key, again.next(&key, None, 1))).unwrap();
        assert!(!file.exists() && again.file(&key).is_none());
    }

    #[test]
    fn newest_rotated_key_comes_first_and_the_configured_one_last() {
        let dir = tempfile::tempdir().unwrap();
        let secrets = Secrets::of_text(&"[ssh]\nkey_file = '/own'".into()).unwrap();
        let stored = secrets.stored();
        stored.open(dir.path()).unwrap();
        let [old, new] = ["old", "new"].map(|it| Name::RotatedSshKey(it).key(&"".into()));
        let offered = |key: &str, value: Option<&str>, wall_ms| {
            stored.merge(entries(key, stored.next(key, value.map(Into::into), wall_ms))).unwrap();
            let ssh = secrets.current_ssh();
            let files = ssh.key_file.iter().chain(&ssh.more_key_files);
            Vec::from_iter(files.map(|it| fs::read_to_string(it).unwrap_or("own".into())))
        };
        assert_eq!(offered(&old, Some("old"), 1), ["old", "own"]);
        assert_eq!(offered(&new, Some("new"), 2), ["new", "old", "own"]);
        assert_eq!(offered(&new, None, 3), ["old", "own"]);
    }

    #[test]
    fn secrets_of_each_release_open_whole_and_give_the_password_that_a_witness_had() {
        ["6dd8e95", "a6fe361", "3d66bb3", "4472b27a"].into_iter().for_each(open_whole);
    }

    fn open_whole(commit: &str) {
        let [manager, witness] = ["manager", "witness"]
            .map(|it| crate::golden::unpack(&format!("released/{commit}/{it}.tar.gz")));
        let data = manager.path().join("manager");
        let secrets = Secrets::of_account("other", "unused".into());
        secrets.stored().open(&data).unwrap();
        // Managers of two versions compare their summaries.
        let index = fs::read_to_string(data.join("secrets/index.json")).unwrap();
        assert_eq!(secrets.stored().summary(), digest(&index));

        let copy = fs::read(witness.path().join("witness/app1/copy.json")).unwrap();
        let copy: serde_json::Value = serde_json::from_slice(&copy).unwrap();
        let account = copy["source"]["account"].as_str().unwrap();
        let password = secrets.mysql_password(&"app1".into(), account).unwrap();
        assert_eq!(copy["logins"][0]["password"], password.expose_secret());
    }

    #[test]
    fn rotated_password_replaces_the_configured_one_until_an_operator_changes_that() {
        let cluster = ClusterName::from("app1");
        let (key, entry) = Secrets::of_account("repl", "first".into()).next_password(
            &cluster,
            "repl",
            &"rotated".into(),
        );
        for (configured, wanted) in [("first", "rotated"), ("edited later", "edited later")] {
            let secrets = Secrets::of_account("repl", configured.into());
            secrets.stored().merge(entries(&key, entry.clone())).unwrap();
            assert_eq!(secrets.mysql_password(&cluster, "repl").unwrap().expose_secret(), wanted);
            assert_eq!(
                secrets.mysql_password(&"app2".into(), "repl").unwrap().expose_secret(),
                configured
            );
        }
    }
}
