//! The files of the manager inside one process. They lie in `manager_workdir`, by default `/var/tmp`, where hosts remove old files.
//!
//! ```text
//!   DIR/app1.conclave/   lock     held by this process
//!                        tls/     its certificates: only who can read them can tell it anything
//!                        data/    what it agreed with itself; a failover cut short goes on from it
//!                        acting   something is under way that the next process should finish
//!                        epoch    the newest: commands of an earlier life must not outrank it
//! ```
//! The process renews the times of these files, so no clean-up finds them old. If they are removed anyway, the manager goes on with
//! what it has read or opened. Only the next process then cannot finish its failover.

// A clean-up measures a file's age by the wall clock.
#![allow(clippy::disallowed_methods)]

use std::{
    cell::{Cell, RefCell},
    fs::{self, DirBuilder, File},
    io,
    os::unix::fs::{DirBuilderExt, MetadataExt},
    path::{Path, PathBuf},
    time::{Duration, SystemTime},
};

use crate::cli::Failure;

/// A failover that was cut short longer ago is somebody else's by now.
const LEFT_OVER: Duration = Duration::from_secs(600);
/// The deepest directory in which the Raft log creates files.
const BLOBS: &str = "data/log/blobs";

pub(super) struct Folder {
    path: PathBuf,
    lock: RefCell<File>,
    epoch: Cell<Option<u64>>,
}

impl Folder {
    /// Makes or finds the directory, and locks it.
    pub(super) fn open(workdir: &Path, app: &str) -> Result<Self, Failure> {
        let path = dir(workdir, app);
        let shown = path.display();
        fs::create_dir_all(workdir)
            .map_err(|error| Failure::refused(format!("make {}: {error}", workdir.display())))?;
        private(&path).map_err(|error| Failure::refused(format!("use {shown}: {error}")))?;
        let lock = lock(&path).map_err(|error| {
            Failure::refused(match error.kind() {
                io::ErrorKind::WouldBlock => format!(
                    "{app} is looked after by another process on this host, which has locked {shown}. \
                     masterha_check_status shows it, masterha_stop ends it."
                ),
                _ => format!("lock {shown}: {error}"),
            })
        })?;
        let epoch = Cell::new(read_epoch(&path));
        Ok(Self { path, lock: RefCell::new(lock), epoch })
    }

    pub(super) fn path(&self) -> &Path {
        &self.path
    }

    /// Restores what a clean-up has removed, and renews the times of all files.
    pub(super) fn keep(&self) -> io::Result<()> {
        self.restore()?;
        DirBuilder::new().recursive(true).mode(0o700).create(self.path.join(BLOBS))?;
        renew(&self.path)
    }

    /// Makes sure of the directory, the lock and the file with the epoch.
    fn restore(&self) -> io::Result<()> {
        self.path.parent().map_or(Ok(()), fs::create_dir_all)?;
        private(&self.path)?;
        let held = self.lock.borrow().metadata()?.ino();
        if !self.path.join("lock").metadata().is_ok_and(|it| it.ino() == held) {
            self.lock.replace(lock(&self.path)?);
        }
        match self.epoch().filter(|it| read_epoch(&self.path) != Some(*it)) {
            Some(epoch) => fs::write(self.path.join("epoch"), epoch.to_string()),
            None => Ok(()),
        }
    }

    pub(super) fn epoch(&self) -> Option<u64> {
        self.epoch.get()
    }

    /// Keeps the newest epoch: hosts remember it, and refuse whoever comes with an older one.
    pub(super) fn note_epoch(&self, epoch: u64) -> Result<(), Failure> {
        self.epoch.set(Some(epoch));
        let file = self.path.join("epoch");
        self.restore()
            .map_err(|error| Failure::refused(format!("write {}: {error}", file.display())))
    }

    /// Something is under way.
    pub(super) fn is_acting(&self) -> bool {
        self.path.join("acting").exists()
    }

    /// Marks that something is under way that the next process should finish, or that all is over.
    pub(super) fn note_acting(&self, is_acting: bool) {
        let file = self.path.join("acting");
        // It is a hint for the next process; without it that one looks at everything anew.
        let _ = match is_acting {
            true => self.restore().and_then(|()| File::create(&file)).map(drop),
            false => fs::remove_file(&file),
        };
    }
}

fn dir(workdir: &Path, app: &str) -> PathBuf {
    workdir.join(format!("{app}.conclave"))
}

/// An earlier process was killed in the middle of a failover a short while ago.
pub(super) fn is_cut_short(workdir: &Path, app: &str) -> bool {
    let at = fs::metadata(dir(workdir, app).join("acting")).and_then(|about| about.modified());
    at.is_ok_and(|at| at.elapsed().is_ok_and(|age: Duration| age < LEFT_OVER))
}

fn lock(dir: &Path) -> io::Result<File> {
    let file = File::options().create(true).append(true).open(dir.join("lock"))?;
    file.try_lock()?;
    Ok(file)
}

fn read_epoch(dir: &Path) -> Option<u64> {
    fs::read_to_string(dir.join("epoch")).ok()?.trim().parse().ok()
}

/// Gives a file, or a directory and all in it, the present time. Cleaners differ in which of a file's times they read.
fn renew(path: &Path) -> io::Result<()> {
    let renewed = path.symlink_metadata().and_then(|about| {
        if about.is_dir() {
            fs::read_dir(path)?.try_for_each(|entry| renew(&entry?.path()))?;
        } else if !about.is_file() {
            return Ok(());
        }
        let now = SystemTime::now();
        File::open(path)?.set_times(fs::FileTimes::new().set_accessed(now).set_modified(now))
    });
    // The Raft log removes files of its own.
    renewed.or_else(absent)
}

pub(super) fn absent(error: io::Error) -> io::Result<()> {
    if error.kind() == io::ErrorKind::NotFound { Ok(()) } else { Err(error) }
}

/// A directory of one's own, in a place where others may write, too.
fn private(dir: &Path) -> io::Result<()> {
    match DirBuilder::new().mode(0o700).create(dir) {
        Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {}
        made => return made,
    }
    let about = dir.symlink_metadata()?;
    let me = nix::unistd::geteuid().as_raw();
    match about.is_dir() && about.uid() == me && about.mode() & 0o077 == 0 {
        true => Ok(()),
        false => Err(io::Error::other(format!(
            "this must be a directory that only user {me} can enter; remove it, or name another \
             manager_workdir"
        ))),
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::{PermissionsExt, symlink};

    use super::*;

    #[test]
    fn a_directory_that_others_can_enter_or_lead_elsewhere_is_not_used() {
        let base = tempfile::tempdir().unwrap();
        let dir = base.path().join("app1.conclave");
        private(&dir).unwrap();
        private(&dir).unwrap();
        fs::set_permissions(&dir, fs::Permissions::from_mode(0o755)).unwrap();
        assert!(private(&dir).is_err());
        let link = base.path().join("link");
        fs::set_permissions(&dir, fs::Permissions::from_mode(0o700)).unwrap();
        symlink(&dir, &link).unwrap();
        assert!(private(&link).is_err());
    }

    fn open(workdir: &Path) -> Option<Folder> {
        Folder::open(workdir, "app1").ok()
    }

    #[test]
    fn no_file_grows_old_and_no_link_is_followed() {
        let base = tempfile::tempdir().unwrap();
        let folder = open(base.path()).unwrap();
        fs::create_dir(folder.path().join("tls")).unwrap();
        let (key, outside) = (folder.path().join("tls/m1.key"), base.path().join("outside"));
        fs::write(&key, "").unwrap();
        fs::write(&outside, "").unwrap();
        symlink(&outside, folder.path().join("link")).unwrap();
        let paths = [folder.path().to_owned(), folder.path().join("tls"), key, outside];
        let long_ago = SystemTime::UNIX_EPOCH;
        let times = fs::FileTimes::new().set_accessed(long_ago).set_modified(long_ago);
        paths.iter().for_each(|it| File::open(it).unwrap().set_times(times).unwrap());
        folder.keep().unwrap();
        let is_new = |it: fs::Metadata| it.atime() > 0 && it.mtime() > 0;
        assert_eq!(paths.map(|it| is_new(it.metadata().unwrap())), [true, true, true, false]);
    }

    #[test]
    fn removed_workdir_gets_its_lock_its_epoch_and_its_directories_back() {
        let base = tempfile::tempdir().unwrap();
        let workdir = base.path().join("mha");
        let folder = open(&workdir).unwrap();
        folder.note_epoch(7).ok().unwrap();
        fs::remove_dir_all(&workdir).unwrap();
        folder.keep().unwrap();
        assert!(open(&workdir).is_none(), "a second process got the lock");
        assert!(folder.path().join(BLOBS).is_dir());
        drop(folder);
        assert_eq!(open(&workdir).unwrap().epoch(), Some(7));
    }

    #[test]
    fn files_of_a_process_that_has_taken_the_lock_meanwhile_are_left_alone() {
        let base = tempfile::tempdir().unwrap();
        let first = open(base.path()).unwrap();
        first.note_epoch(7).ok().unwrap();
        fs::remove_dir_all(first.path()).unwrap();
        let second = open(base.path()).unwrap();
        assert!(first.keep().is_err());
        assert!(!second.path().join("epoch").exists());
        drop(second);
        first.keep().unwrap();
    }
}
