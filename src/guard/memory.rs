//! What a guard has to know again after its restart, in a file that is gone when the host is: its server
//! goes on meanwhile, and so does its lease.

use std::{fs, io::ErrorKind, path::Path};

use anyhow::Context;
use conclave_core::{
    guard::quorum::Marks,
    model::{Charge, Lease, Micros},
};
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
    /// [`Marks::has_acted`].
    #[serde(default)]
    pub(super) has_acted: bool,
    /// [`Marks::is_primary`].
    #[serde(default)]
    pub(super) is_primary: bool,
}

impl Memory {
    /// Whether the server is in a `quorum` cluster, and no earlier process has left a lease.
    pub(super) fn is_quorum(&self) -> bool {
        self.asked.is_none() && self.charge.as_ref().is_some_and(|it| it.keeps_waits)
    }

    pub(super) fn marks(&self) -> Marks {
        let Self { is_primary, has_acted, has_closed, .. } = *self;
        Marks { is_primary, has_acted: has_acted || has_closed, has_closed }
    }

    pub(super) fn set_marks(&mut self, marks: Marks) {
        (self.is_primary, self.has_acted, self.has_closed) =
            (marks.is_primary, marks.has_acted, marks.has_closed);
    }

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
