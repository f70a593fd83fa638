//! The operations on a cluster's directory that do not need a readable copy.

use std::{
    fs::{self, File},
    io,
    os::unix::fs::DirBuilderExt,
    path::{Path, PathBuf},
};

pub(crate) const RECORD: &str = "copy.json";
pub(crate) const SEAL: &str = "seal";

/// Whether the directory may hold a copy, or the remains of one. An interrupted start of a copy leaves no record, no
/// binlog file and no token in the seal.
pub(crate) fn exists(dir: &Path) -> bool {
    let has_traces = || -> io::Result<bool> {
        Ok(dir.join(RECORD).try_exists()?
            || !binlog_files(dir)?.is_empty()
            || unless_missing(fs::read(dir.join(SEAL)))?.iter().any(|byte| *byte != 0))
    };
    has_traces().unwrap_or_else(|error| error.kind() != io::ErrorKind::NotADirectory)
}

/// The binlog files in a directory, whether or not the record lists them.
pub(crate) fn binlog_files(dir: &Path) -> io::Result<Vec<PathBuf>> {
    let mut entries: Vec<fs::DirEntry> =
        unless_missing(fs::read_dir(dir).and_then(Iterator::collect))?;
    entries.retain(|it| it.file_name().to_string_lossy().starts_with("binlog."));
    Ok(entries.iter().map(fs::DirEntry::path).collect())
}

/// A missing file counts as an empty one. Every other error stays an error.
pub(crate) fn unless_missing<T: Default>(result: io::Result<T>) -> io::Result<T> {
    match result {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(T::default()),
        result => result,
    }
}

/// Deletes a copy. The binlog files go first, so that an interruption leaves a copy that does not open.
pub(crate) fn discard(dir: &Path) -> io::Result<()> {
    if !dir.try_exists()? {
        return Ok(());
    }
    binlog_files(dir)?.iter().try_for_each(fs::remove_file)?;
    File::open(dir)?.sync_all()?;
    fs::remove_dir_all(dir)
}

/// Creates the folder `CLUSTER.saved` durably. Only an operator deletes its files.
pub(crate) fn make_saved(dir: &Path) -> io::Result<PathBuf> {
    let folder = dir.with_extension("saved");
    fs::DirBuilder::new().recursive(true).mode(0o700).create(&folder)?;
    File::open(dir.parent().unwrap_or(dir))?.sync_all()?;
    Ok(folder)
}

/// Moves binlog files whose transactions are not known to that folder. `label` is unique, so no earlier file is replaced.
pub(crate) fn set_aside(dir: &Path, files: &[PathBuf], label: &str) -> io::Result<()> {
    if files.is_empty() {
        return Ok(());
    }
    let folder = make_saved(dir)?;
    for file in files {
        // A file that keeps its zeros still has every transaction.
        drop(crate::tail::cut_zeros(file));
        let name = file.file_name().unwrap_or_default().display();
        fs::rename(file, folder.join(format!("damaged-{label}.{name}")))?;
    }
    tracing::warn!(
        "{} binlog file(s) of a damaged copy are saved in {}",
        files.len(),
        folder.display()
    );
    File::open(folder)?.sync_all()
}
