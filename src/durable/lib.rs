//! Writes a file so that it is whole after a crash. Every crate of Conclave replaces its files here.

use std::{
    fs::{self, File},
    io::{self, Write},
    os::unix::fs::{MetadataExt, OpenOptionsExt, PermissionsExt, fchown},
    path::{Path, PathBuf},
};

use tempfile::{Builder, NamedTempFile};

/// The next content of a file, in a temporary file beside it. Dropping a draft deletes the temporary file.
#[derive(Debug)]
pub struct Draft {
    part: NamedTempFile,
    target: PathBuf,
}

impl Draft {
    /// For a file with one writer. The draft is `NAME.part`, and takes the place of one that a crash has left.
    /// The umask applies to `mode`.
    pub fn new(target: &Path, mode: u32) -> io::Result<Self> {
        let mut left = target.as_os_str().to_owned();
        left.push(".part");
        fs::remove_file(left).ok();
        Self::open(target, mode, 0)
    }

    /// For a file that several processes may replace at once. The draft has a random name.
    pub fn unique(target: &Path, mode: u32) -> io::Result<Self> {
        Self::open(target, mode, 6)
    }

    fn open(target: &Path, mode: u32, random: usize) -> io::Result<Self> {
        let name = target.file_name().unwrap_or_default();
        let part = Builder::new()
            .prefix(name)
            .rand_bytes(random)
            .suffix(".part")
            .make_in(directory(target), |path| {
                File::options().read(true).write(true).create_new(true).mode(mode).open(path)
            })?;
        Ok(Self { part, target: target.to_owned() })
    }

    /// The temporary file.
    pub fn file(&self) -> &File {
        self.part.as_file()
    }

    /// The temporary file's path.
    pub fn path(&self) -> &Path {
        self.part.path()
    }

    /// Appends `content`.
    pub fn with(self, content: &[u8]) -> io::Result<Self> {
        self.file().write_all(content).map(|()| self)
    }

    /// Syncs the draft, renames it to the target, and syncs the directory.
    pub fn commit(self) -> io::Result<()> {
        let directory = directory(&self.target).to_owned();
        self.file().sync_all()?;
        self.rename()?;
        File::open(directory)?.sync_all()
    }

    /// Renames the draft without waiting for the disk. After a crash of the host, the file may be incomplete.
    pub fn rename(self) -> io::Result<()> {
        self.part.persist(self.target).map(drop).map_err(io::Error::from)
    }
}

fn directory(file: &Path) -> &Path {
    file.parent().filter(|it| *it != Path::new("")).unwrap_or(Path::new("."))
}

/// The former content stays until the new one is durable. The file gets exactly this mode, whatever the umask is, and this
/// user and group.
pub fn replace(
    path: &Path,
    content: &[u8],
    mode: u32,
    owner: Option<(u32, u32)>,
) -> io::Result<()> {
    let draft = Draft::new(path, 0o600)?.with(content)?;
    owner.map(|(user, group)| fchown(draft.file(), Some(user), Some(group))).transpose()?;
    draft.file().set_permissions(fs::Permissions::from_mode(mode))?;
    draft.commit()
}

/// Replaces the content of a user's file. The file keeps its mode, and a symbolic link stays a link. The file also keeps its user
/// and its group, as far as this process may assign them.
pub fn edit(path: &Path, content: &[u8]) -> io::Result<()> {
    let path = path.canonicalize()?;
    let old = path.metadata()?;
    let draft = Draft::unique(&path, 0o600)?.with(content)?;
    fchown(draft.file(), None, Some(old.gid())).ok();
    fchown(draft.file(), Some(old.uid()), None).ok();
    draft.file().set_permissions(old.permissions())?;
    draft.commit()
}

/// Writes a new file with exactly this mode, whatever the umask is. An existing file is an error.
pub fn create(path: &Path, text: &str, mode: u32) -> io::Result<()> {
    let mut file = File::options().write(true).create_new(true).mode(mode).open(path)?;
    file.set_permissions(fs::Permissions::from_mode(mode))?;
    file.write_all(text.as_bytes())?;
    file.sync_all()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn count(dir: &Path) -> usize {
        fs::read_dir(dir).unwrap().count()
    }

    #[test]
    fn file_changes_only_at_the_commit_and_no_draft_stays() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("file");
        fs::write(dir.path().join("file.part"), "left by a crash").unwrap();
        replace(&path, b"old", 0o664, None).unwrap();
        assert_eq!(path.metadata().unwrap().mode() & 0o777, 0o664);
        let [kept, dropped] =
            [b"one", b"two"].map(|text| Draft::unique(&path, 0o600).unwrap().with(text).unwrap());
        drop(dropped);
        assert_eq!(fs::read(&path).unwrap(), b"old");
        kept.commit().unwrap();
        assert_eq!((fs::read(&path).unwrap(), count(dir.path())), (b"one".to_vec(), 1));
    }

    #[test]
    fn edited_file_keeps_its_link_mode_and_owner() {
        let dir = tempfile::tempdir().unwrap();
        let (file, link) = (dir.path().join("file"), dir.path().join("link"));
        create(&file, "old", 0o640).unwrap();
        std::os::unix::fs::symlink(&file, &link).unwrap();
        // Only root may give the file away.
        std::os::unix::fs::chown(&file, Some(1), Some(2)).ok();
        let marks = || file.metadata().map(|it| (it.mode(), it.uid(), it.gid())).unwrap();
        let before = marks();
        edit(&link, b"new").unwrap();
        assert_eq!((fs::read(&file).unwrap(), marks()), (b"new".to_vec(), before));
        assert!(link.is_symlink() && count(dir.path()) == 2);
    }
}
