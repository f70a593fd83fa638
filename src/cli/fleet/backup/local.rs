//! The backup and the restore of the manager on this host, for groups without SSH.
//!
//! No call of the API hands out a manager's private key. So such a backup has the files of one manager only, and a restore
//! makes the other managers' files from them.

use std::{
    fs,
    os::unix::fs::MetadataExt,
    path::{Path, PathBuf},
};

use nix::unistd::{Uid, User};

use super::super::{
    files::{self, Pack},
    is_of_group,
};
use crate::{
    api::export::Export,
    cli::{Failure, reach::Reach},
};

/// The manager on this host.
pub(super) struct Own {
    pub address: String,
    pub config: PathBuf,
    pub pack: Pack,
}

/// The configuration files of the managers that run as this user, or as the user of the package. Any other user could have
/// root's backup read files of their choice.
fn running() -> Vec<PathBuf> {
    let packaged = User::from_name("conclave").ok().flatten().map(|it| it.uid);
    let of_entry = |entry: fs::DirEntry| {
        let owner = Uid::from_raw(entry.metadata().ok()?.uid());
        if owner != Uid::current() && Some(owner) != packaged {
            return None;
        }
        let line = fs::read_to_string(entry.path().join("cmdline")).ok()?;
        match line.split('\0').collect::<Vec<_>>()[..] {
            [_, "manager", "--config", file, ..] => Some(PathBuf::from(file)),
            _ => None,
        }
    };
    let all = fs::read_dir("/proc").into_iter().flatten().flatten().filter_map(of_entry);
    all.filter(|it| it.is_absolute()).collect()
}

/// Without the packaged file `given`, the configuration is that of a running manager of this group.
pub(super) fn own(reach: &Reach, export: &Export, given: &Path) -> Result<Own, Failure> {
    let of_config = |config: PathBuf| {
        let (id, pack) = (files::load(&config)?.id.0, files::pack(&config)?);
        match export.managers.get(&id) {
            Some(it) if is_of_group(reach, &pack)? => {
                Ok(Own { address: it.addr.clone(), config, pack })
            }
            _ => Err(Failure::refused(format!(
                "{} is not the file of a manager of this group",
                config.display()
            ))),
        }
    };
    if given.exists() || given != Path::new(files::CONFIG) {
        return of_config(given.into());
    }
    let mut found = Err(Failure::refused("this host has no manager"));
    for config in running() {
        found = found.or_else(|_| of_config(config));
    }
    found
}

/// Refuses the host of another manager, whose `id` the restore would change.
pub(super) fn check_host(config: &Path, ids: [u64; 2]) -> Result<(), Failure> {
    match files::load(config) {
        Ok(found) if !ids.contains(&found.id.0) => Err(Failure::refused(format!(
            "{} belongs to manager {}, so nothing was changed",
            config.display(),
            found.id.0
        ))),
        _ => Ok(()),
    }
}
