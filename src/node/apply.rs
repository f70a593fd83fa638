//! Files of events, applied to this host's server by its own programs.
//!
//! ```text
//!   files -> one file, verified -> mysqlbinlog | mysql -> server
//! ```
//! Both programs' ends are seen, and what they complain of: mysqlbinlog ends with success behind a
//! torn end. With GTIDs, applying again what is there already changes nothing. Servers without them, and
//! MariaDB, would execute it again: for these a note in the working directory refuses the same events.

use std::{
    collections::BTreeMap,
    fs,
    io::{self, Read},
    path::{Path, PathBuf},
    process::{Child, Command, Stdio},
};

use mysql_async::{Conn, prelude::Queryable};
use thiserror::Error;

use super::{
    disk::{Disk, DiskError, NewFile, io_error},
    login::Login,
    save,
    tool::{self, ToolError},
};
use crate::binlog::{Chain, Family, FileFault, LogFile, Selection, Sink, Span, head};

/// The most of what a program complained of that is shown.
const COMPLAINT: usize = 4096;
/// What a server's settings have to be meanwhile, if it has them: privileged sessions write, and the events of one
/// statement come as one packet.
const MEANWHILE: [(&str, &str); 2] =
    [("super_read_only", "OFF"), ("max_allowed_packet", "1073741824")];

/// What is to be done.
#[derive(Clone, Debug)]
pub struct Apply {
    /// How to log in.
    pub login: Login,
    /// Where the programs are; `None`: on the path.
    pub bindir: Option<PathBuf>,
    /// Where the one file is made.
    pub workdir: PathBuf,
    /// Apply without writing the binary log.
    pub disable_log_bin: bool,
}

/// Why it was not applied, or not all of it.
#[derive(Debug, Error)]
pub enum ApplyError {
    /// The disk.
    #[error(transparent)]
    Disk(#[from] DiskError),
    /// A file is no file of events, or damaged. Nothing was applied.
    #[error(transparent)]
    Log(#[from] FileFault),
    /// A program is missing. Nothing was applied.
    #[error(transparent)]
    Tool(#[from] ToolError),
    /// Files of two families. Nothing was applied.
    #[error("wanted files of one family of servers, found MySQL's and MariaDB's")]
    Mixed,
    /// The server. Nothing was applied.
    #[error("{what}: {cause}")]
    Sql {
        /// What was tried.
        what: &'static str,
        /// What it said.
        cause: mysql_async::Error,
    },
    /// A program failed: a part may have been applied. The file is kept.
    #[error("{what}; the events are kept in {}", file.display())]
    Failed {
        /// Which, and what it complained of.
        what: String,
        /// The events.
        file: PathBuf,
    },
    /// The server would execute them again. Nothing was applied.
    #[error(
        "these events were given to this server before, and it would execute them again; if it has none \
         of them, remove {} and repeat this", note.display()
    )]
    Twice {
        /// What tells so.
        note: PathBuf,
    },
    /// It was applied, and the server's settings are not as they were.
    #[error("its settings were not put back ({cause}): say {sql}")]
    LeftOpen {
        /// What puts them back.
        sql: String,
        /// Why.
        cause: mysql_async::Error,
    },
}

impl Apply {
    /// Puts the files together and applies them; the file is kept if that fails. Returns its size;
    /// 0: there was nothing.
    ///
    /// # Errors
    /// See [`ApplyError`].
    pub async fn run(&self, files: &[PathBuf], name: &str) -> Result<u64, ApplyError> {
        let to = self.workdir.join(name);
        let Some((family, bytes)) = self.put_together(files, &to).await? else { return Ok(0) };
        let programs = (
            tool::binlog_tool(self.bindir.as_deref(), family)?,
            tool::client(self.bindir.as_deref(), family)?,
        );
        let settings = self.settings().await?;
        let note = self.note(&settings, &to)?;
        if let Some(note) = note.clone().filter(|note| note.exists()) {
            // It is made of files that are still there.
            drop(fs::remove_file(&to));
            return Err(ApplyError::Twice { note });
        }
        let changed = MEANWHILE.into_iter().filter_map(|(name, wanted)| {
            let found = settings.get(name).filter(|found| *found != wanted)?;
            Some((format!("GLOBAL {name} = {wanted}"), format!("GLOBAL {name} = {found}")))
        });
        let (there, back): (Vec<_>, Vec<_>) = changed.unzip();
        let what = "make the server ready";
        self.set(&there).await.map_err(|cause| ApplyError::Sql { what, cause })?;
        let applied = async {
            if let Some(note) = &note {
                NewFile::begin(note)?.finish()?;
            }
            self.pipe(&programs.0, &programs.1, &to).await
        };
        let applied = applied.await;
        let sql = format!("SET {}", back.join(", "));
        self.set(&back).await.map_err(|cause| ApplyError::LeftOpen { sql, cause })?;
        applied?;
        fs::remove_file(&to)
            .map_err(|cause| io_error(format!("remove {}", to.display()), cause))?;
        Ok(bytes)
    }

    /// One verified file of several. `None`: none of them has an event.
    ///
    /// # Errors
    /// One is no file of events, is damaged, or of another family.
    pub async fn put_together(
        &self,
        files: &[PathBuf],
        to: &Path,
    ) -> Result<Option<(Family, u64)>, ApplyError> {
        let disk = Disk::new("");
        let mut chain = Chain::default();
        let mut all = Selection::default();
        for path in files {
            let what = || format!("look at {}", path.display());
            let len = fs::metadata(path).map_err(|cause| io_error(what(), cause))?.len();
            let file = LogFile { name: path.display().to_string(), len };
            let head = head(&disk, &file).await?;
            if head.end < len {
                let (file, format) = (chain.files.len(), all.formats.len());
                all.spans.push(Span { file, format, begin: head.end, end: len });
                all.formats.push(head.format);
            }
            chain.files.push(file);
        }
        let mut families = all.formats.iter().map(|format| format.family);
        let Some(family) = families.next() else { return Ok(None) };
        if families.any(|other| other != family) {
            return Err(ApplyError::Mixed);
        }
        let mut file = NewFile::begin(to)?;
        let bytes = save::write(&disk, &chain, &all, &mut file).await?;
        file.finish()?;
        Ok(Some((family, bytes)))
    }

    /// Those of the server's settings that matter here, and that it has.
    async fn settings(&self) -> Result<BTreeMap<String, String>, ApplyError> {
        let sql = |what| move |cause| ApplyError::Sql { what, cause };
        let mut conn = Conn::new(self.login.options()).await.map_err(sql("connect"))?;
        let ask = "SHOW GLOBAL VARIABLES WHERE Variable_name IN \
                   ('super_read_only', 'max_allowed_packet', 'gtid_mode', 'server_id')";
        let rows: Vec<(String, String)> =
            conn.query(ask).await.map_err(sql("read its settings"))?;
        conn.disconnect().await.map_err(sql("log out"))?;
        Ok(rows.into_iter().collect())
    }

    async fn set(&self, assignments: &[String]) -> Result<(), mysql_async::Error> {
        if assignments.is_empty() {
            return Ok(());
        }
        let mut conn = Conn::new(self.login.options()).await?;
        conn.query_drop(format!("SET {}", assignments.join(", "))).await?;
        conn.disconnect().await
    }

    /// The file that is there once this server was given these events; `None`: it passes over what it has.
    fn note(
        &self,
        settings: &BTreeMap<String, String>,
        events: &Path,
    ) -> Result<Option<PathBuf>, DiskError> {
        let setting = |name: &str| settings.get(name).map_or("", String::as_str);
        if setting("gtid_mode") == "ON" {
            return Ok(None);
        }
        let mut sum = crc32c::Crc32cWriter::new(io::sink());
        let read = fs::File::open(events).and_then(|mut file| io::copy(&mut file, &mut sum));
        let bytes = read.map_err(|cause| io_error(format!("read {}", events.display()), cause))?;
        let name =
            format!("conclave-applied.{}.{bytes}-{:08x}", setting("server_id"), sum.crc32c());
        Ok(Some(self.workdir.join(name)))
    }

    async fn pipe(&self, reader: &Path, client: &Path, events: &Path) -> Result<(), ApplyError> {
        let failed = |what: String| ApplyError::Failed { what, file: events.into() };
        // The password goes to nobody's list of processes.
        let options = events.with_extension("cnf");
        let mut section = NewFile::begin(&options)?;
        section.write(self.login.section().as_bytes()).await.map_err(failed)?;
        let mut reading = Command::new(reader);
        reading.arg("--no-defaults").args(self.disable_log_bin.then_some("--disable-log-bin"));
        reading.arg(events).stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped());
        let cannot = |path: &Path, error| failed(format!("run {}: {error}", path.display()));
        let mut reading = reading.spawn().map_err(|error| cannot(reader, error))?;
        let text = reading.stdout.take().map_or_else(Stdio::null, Stdio::from);
        let mut applying = Command::new(client);
        applying.arg(format!("--defaults-file={}", section.part().display()));
        applying.args(["--binary-mode", "--unbuffered", "--max-allowed-packet=1G"]);
        applying.stdin(text).stdout(Stdio::null()).stderr(Stdio::piped());
        let applying = applying.spawn();
        if applying.is_err() {
            let _ = reading.kill();
        }
        let applying = applying.map_err(|error| cannot(client, error));
        let (reading, applying) = match applying {
            Ok(applying) => (reading, applying),
            Err(error) => {
                let _ = reading.wait();
                return Err(error);
            }
        };
        // Each complains into its own pipe; whoever is not heard stands still.
        let ended = std::thread::scope(|scope| {
            let other = scope.spawn(|| hear(client, applying, &["ERROR"]));
            let one = hear(reader, reading, &["ERROR", "WARNING"]);
            [Ok(one), other.join()]
        });
        let mut complaints = Vec::new();
        for ended in ended {
            match ended {
                Ok(Ok(())) => {}
                Ok(Err(complaint)) => complaints.push(complaint),
                Err(_) => complaints.push("a listener panicked".into()),
            }
        }
        match complaints.is_empty() {
            true => Ok(()),
            false => Err(failed(complaints.join("; "))),
        }
    }
}

/// Waits for a program's end, and takes a line that begins with one of those words for a failure. A client warns
/// of how it has logged in, a reader of what it has left out.
fn hear(program: &Path, mut child: Child, words: &[&str]) -> Result<(), String> {
    let mut said = Vec::new();
    if let Some(mut stderr) = child.stderr.take() {
        let _ = stderr.read_to_end(&mut said);
    }
    let said = String::from_utf8_lossy(&said);
    let ended = child.wait().map_err(|error| format!("wait for {}: {error}", program.display()))?;
    let is_odd = |line: &str| words.iter().any(|word| line.to_uppercase().starts_with(word));
    // One that was told to stop by the other's end has nothing of its own to say.
    if ended.success() && !said.lines().any(is_odd) {
        return Ok(());
    }
    let from = said.len().saturating_sub(COMPLAINT);
    let tail = said.get(from..).unwrap_or(&said).trim();
    Err(format!("{} ended with {ended}: {tail}", program.display()))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn golden(name: &str) -> PathBuf {
        Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/golden/binlog").join(name)
    }

    fn now<T>(future: impl Future<Output = T>) -> T {
        tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(future)
    }

    fn apply(workdir: &Path) -> Apply {
        Apply {
            login: Login::default(),
            bindir: None,
            workdir: workdir.into(),
            disable_log_bin: false,
        }
    }

    #[test]
    fn files_become_one_with_one_head() {
        let dir = tempfile::tempdir().unwrap();
        let to = dir.path().join("all");
        let files =
            [golden("mysql97-source-binlog.000001"), golden("mysql97-source-binlog.000002")];
        let (family, bytes) = now(apply(dir.path()).put_together(&files, &to)).unwrap().unwrap();
        assert_eq!(family, Family::MySql);
        let made = fs::read(&to).unwrap();
        let bodies = files.map(|file| fs::read(file).unwrap());
        assert_eq!(made[127..], [&bodies[0][158..], &bodies[1][199..]].concat());
        assert_eq!(made.len() as u64, bytes);
    }

    #[test]
    fn a_torn_file_and_one_of_another_family_are_refused_before_anything_is_applied() {
        let dir = tempfile::tempdir().unwrap();
        let torn = dir.path().join("torn");
        fs::write(&torn, &fs::read(golden("mysql97.000002")).unwrap()[..700]).unwrap();
        let to = dir.path().join("all");
        let put = |files: &[PathBuf]| now(apply(dir.path()).put_together(files, &to));
        assert!(matches!(put(&[torn]), Err(ApplyError::Log(_))));
        let mixed = [golden("mysql97.000001"), golden("mariadb.000001")];
        assert!(matches!(put(&mixed), Err(ApplyError::Mixed)));
        assert!(matches!(put(&[dir.path().join("none")]), Err(ApplyError::Disk(_))));
        assert!(!to.exists());
    }

    #[test]
    fn a_program_that_complains_has_failed_whatever_it_ends_with() {
        let run = |script: &str| {
            let mut command = Command::new("sh");
            command.args(["-c", script]).stderr(Stdio::piped());
            hear(Path::new("sh"), command.spawn().unwrap(), &["WARNING"])
        };
        assert_eq!(run("true"), Ok(()));
        assert_eq!(run("echo a note >&2"), Ok(()));
        assert!(run("exit 3").is_err());
        let torn = run("echo 'WARNING: The range of printed events does not end with' >&2");
        assert!(torn.unwrap_err().contains("does not end with"));
    }
}
