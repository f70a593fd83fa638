//! What a guard has to know again after its restart, in a file that is gone when the host is: its server
//! goes on meanwhile, and so does its lease.

use std::{fs, io::ErrorKind, path::Path};

use anyhow::Context;
use conclave_core::model::{Charge, Lease, Micros};
use conclave_durable::Draft;
use serde::{Deserialize, Serialize};

/// Written whenever it changes.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Memory {
    /// [`conclave_core::model::Guard::run`].
    pub(super) run: String,
    /// When the lease was asked for that was granted last, since the host was started; and how long it is:
    /// the managers count on that, whatever the next process is told.
    pub(super) asked: Option<(Micros, Lease)>,
    /// What it looks after, once it was told.
    pub(super) charge: Option<Charge>,
    /// It has closed its server, which nobody has opened since.
    pub(super) has_closed: bool,
}

impl Memory {
    /// What an earlier process left; a new run if there was none.
    pub(super) fn load(path: &Path) -> anyhow::Result<Self> {
        match fs::read(path) {
            Ok(text) => serde_json::from_slice(&text).with_context(|| {
                format!("{} cannot be read by this version of conclave", path.display())
            }),
            Err(error) if error.kind() == ErrorKind::NotFound => Self::after(&Self::default()),
            Err(error) => Err(error).with_context(|| format!("read {}", path.display())),
        }
    }

    /// What the next run knows of one that has stopped in order.
    pub(super) fn after(before: &Self) -> anyhow::Result<Self> {
        let random = fs::read_to_string("/proc/sys/kernel/random/uuid");
        let run = random.context("generate an id for this guard process")?.trim().to_owned();
        Ok(Self { run, asked: None, ..before.clone() })
    }

    /// The next process begins anew.
    pub(super) fn forget(&self, path: &Path) -> anyhow::Result<()> {
        match fs::remove_file(path) {
            Err(error) if error.kind() != ErrorKind::NotFound => {
                Err(error).with_context(|| format!("remove {}", path.display()))
            }
            Ok(()) | Err(_) => Ok(()),
        }
    }

    pub(super) fn save(&self, path: &Path) -> anyhow::Result<()> {
        let what = || format!("write {}", path.display());
        if let Some(home) = path.parent() {
            fs::create_dir_all(home).with_context(what)?;
        }
        let draft = Draft::new(path, 0o666).with_context(what)?;
        draft.with(&serde_json::to_vec(self)?).and_then(Draft::rename).with_context(what)
    }
}
