//! Log files on this host's disk.

use std::{
    collections::BTreeMap,
    fs::{self, File},
    io::{self, Write},
    os::unix::fs::FileExt,
    path::{Path, PathBuf},
    sync::{Arc, Mutex, PoisonError},
};

use conclave_binlog::{
    Chain, Files, LogFile, Need, Sink,
    index::{LARGEST_INDEX, Mismatch, log_name, reconcile},
};
use conclave_durable::Draft;
use thiserror::Error;

/// Why the logs are not to be had.
#[derive(Debug, Error)]
pub enum DiskError {
    /// The operating system says so.
    #[error("{what}: {cause}")]
    Io {
        /// What was tried.
        what: String,
        /// What it said.
        cause: io::Error,
    },
    /// None of the directories has it.
    #[error("cannot find {wanted} in {dirs}")]
    NotFound {
        /// A file, or a kind of file.
        wanted: String,
        /// Where it was looked for.
        dirs: String,
    },
    /// It is not named as servers name their logs.
    #[error("expected a log file name such as binlog.000042, found {found}")]
    NoLogName {
        /// The name.
        found: String,
    },
}

/// A directory of log files. Files that were opened stay readable when the server purges them.
#[derive(Debug)]
pub struct Disk {
    dir: PathBuf,
    open: Mutex<BTreeMap<String, Arc<File>>>,
}

impl Disk {
    /// The files of that directory.
    pub fn new(dir: impl Into<PathBuf>) -> Self {
        Self { dir: dir.into(), open: Mutex::default() }
    }

    /// Where the files are.
    pub fn dir(&self) -> &Path {
        &self.dir
    }

    /// The files whose names begin with `base` and a dot and end in a number, as the index beside
    /// them lists them; without an index, all there are.
    ///
    /// # Errors
    /// The directory, or the index, cannot be read; there is none.
    pub fn chain(&self, base: &str) -> Result<(Chain, Vec<Mismatch>), DiskError> {
        let there = self.list(base)?;
        let index = self.index(base, &there)?;
        let (mut chain, mismatches) = reconcile(&index, &there);
        if chain.files.is_empty() {
            // It is an index of other files.
            chain = reconcile(&names(&there), &there).0;
        }
        match chain.files.is_empty() {
            true => Err(not_found(std::slice::from_ref(&self.dir), &format!("{base}.NUMBER"))),
            false => Ok((chain, mismatches)),
        }
    }

    /// The same, whatever an index says.
    ///
    /// # Errors
    /// The directory cannot be read.
    pub fn chain_without_index(&self, base: &str) -> Result<Chain, DiskError> {
        let there = self.list(base)?;
        Ok(reconcile(&names(&there), &there).0)
    }

    fn list(&self, base: &str) -> Result<Vec<LogFile>, DiskError> {
        let doing = || format!("list {}", self.dir.display());
        let mut there = Vec::new();
        for entry in fs::read_dir(&self.dir).map_err(|cause| io_error(doing(), cause))? {
            let entry = entry.map_err(|cause| io_error(doing(), cause))?;
            let name = entry.file_name().to_string_lossy().into_owned();
            if log_name(&name).is_none_or(|name| name.base != base) {
                continue;
            }
            // Logs may be links to other disks.
            match fs::metadata(entry.path()) {
                Ok(meta) if meta.is_file() => there.push(LogFile { name, len: meta.len() }),
                Ok(_) => {}
                Err(cause) if cause.kind() == io::ErrorKind::NotFound => {}
                Err(cause) => return Err(io_error(format!("look at {name}"), cause)),
            }
        }
        Ok(there)
    }

    fn index(&self, base: &str, there: &[LogFile]) -> Result<Vec<u8>, DiskError> {
        let path = self.dir.join(format!("{base}.index"));
        let is_small = |meta: &fs::Metadata| meta.len() <= LARGEST_INDEX;
        match fs::metadata(&path) {
            Ok(meta) if is_small(&meta) => {
                fs::read(&path).map_err(|cause| io_error(format!("read {}", path.display()), cause))
            }
            Ok(_) | Err(_) => Ok(names(there)),
        }
    }

    fn file(&self, name: &str) -> io::Result<Arc<File>> {
        let mut open = self.open.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(file) = open.get(name) {
            return Ok(Arc::clone(file));
        }
        let file = Arc::new(File::open(self.dir.join(name))?);
        open.insert(name.to_owned(), Arc::clone(&file));
        Ok(file)
    }

    fn read_now(&self, name: &str, need: Need) -> io::Result<Vec<u8>> {
        let file = self.file(name)?;
        let mut bytes = vec![0; need.len];
        let mut done = 0;
        while done < bytes.len() {
            match file.read_at(&mut bytes[done..], need.at + done as u64) {
                Ok(0) => break,
                Ok(more) => done += more,
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Err(error) => return Err(error),
            }
        }
        bytes.truncate(done);
        Ok(bytes)
    }
}

impl Files for Disk {
    async fn read(&self, file: &str, need: Need) -> Result<Vec<u8>, String> {
        self.read_now(file, need).map_err(|error| error.to_string())
    }
}

/// An index of all files.
fn names(there: &[LogFile]) -> Vec<u8> {
    there.iter().map(|file| file.name.clone() + "\n").collect::<String>().into_bytes()
}

/// The first of some directories that holds a file.
///
/// # Errors
/// None does.
pub fn find_dir(dirs: &[PathBuf], file: &str) -> Result<PathBuf, DiskError> {
    let is_there = |dir: &&PathBuf| dir.join(file).is_file();
    dirs.iter().find(is_there).cloned().ok_or_else(|| not_found(dirs, file))
}

/// The first of some directories that holds logs of that base name.
///
/// # Errors
/// None does.
pub fn find_logs(dirs: &[PathBuf], base: &str) -> Result<PathBuf, DiskError> {
    let has_some = |dir: &&PathBuf| Disk::new(*dir).list(base).is_ok_and(|logs| !logs.is_empty());
    let wanted = || not_found(dirs, &format!("{base}.NUMBER"));
    dirs.iter().find(has_some).cloned().ok_or_else(wanted)
}

fn not_found(dirs: &[PathBuf], wanted: &str) -> DiskError {
    let dirs: Vec<String> = dirs.iter().map(|dir| dir.display().to_string()).collect();
    DiskError::NotFound { wanted: wanted.into(), dirs: dirs.join(", ") }
}

/// A file that is there under its name only once it is whole and on disk. For its owner's eyes: it
/// holds rows.
#[derive(Debug)]
pub struct NewFile {
    path: PathBuf,
    draft: Draft,
}

impl NewFile {
    /// Begins it, beside its place.
    ///
    /// # Errors
    /// It cannot be made.
    pub fn begin(path: &Path) -> Result<Self, DiskError> {
        let draft = Draft::unique(path, 0o600);
        let draft = draft.map_err(|cause| io_error(format!("make {}", path.display()), cause))?;
        Ok(Self { path: path.into(), draft })
    }

    /// Where it is while it is not whole.
    pub fn part(&self) -> &Path {
        self.draft.path()
    }

    /// Puts it in its place.
    ///
    /// # Errors
    /// It cannot be written to disk or renamed.
    pub fn finish(self) -> Result<(), DiskError> {
        self.draft
            .commit()
            .map_err(|cause| io_error(format!("finish {}", self.path.display()), cause))
    }
}

impl Sink for NewFile {
    async fn write(&mut self, bytes: &[u8]) -> Result<(), String> {
        self.draft.file().write_all(bytes).map_err(|error| error.to_string())
    }
}

pub(super) fn io_error(what: String, cause: io::Error) -> DiskError {
    DiskError::Io { what, cause }
}
