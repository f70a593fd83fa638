//! Files of events, applied to this host's server by its own programs.
//!
//! ```text
//!   files -> one file, verified -> mysqlbinlog | mysql -> server
//! ```
//! Both programs' ends are seen, and what they complain of: mysqlbinlog ends with success behind a
//! torn end. With GTIDs, applying again what is there already changes nothing. Servers without them, and
//! MariaDB, would execute it again: for these a note in the working directory refuses a file that begins as one did
//! that was applied.

use std::{
    collections::BTreeMap,
    fs,
    io::Read,
    path::{Path, PathBuf},
    process::{Child, Command, Stdio},
};

use conclave_binlog::{
    Chain, Family, Fault, FileFault, Files, LogFile, Need, Selection, Sink, Span, head,
};
use mysql_async::{Conn, prelude::Queryable};
use thiserror::Error;

use super::{
    disk::{Disk, DiskError, NewFile, io_error},
    login::Login,
    save,
    tool::{self, ToolError},
};

/// The most of what a program complained of that is shown.
const COMPLAINT: usize = 4096;
/// So many bytes every transaction has; its time, its server and its place in that one's log are among them.
const BEGINNING: usize = 64;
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
    #[error("the files mix MySQL and MariaDB binary logs")]
    Mixed,
    /// The server would execute twice what two of the files hold. Nothing was applied.
    #[error("the files must be consecutive, but {} begins like an earlier one; give only the \
         longer file", file.display())]
    Overlap {
        /// The second one.
        file: PathBuf,
    },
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
        "events of {} were already sent to this server, which would execute them again; if it has \
         none of them, remove {} and run the command again", file.display(), note.display()
    )]
    Twice {
        /// Whose events.
        file: PathBuf,
        /// What tells so.
        note: PathBuf,
    },
    /// It was applied, and the server's settings are not as they were.
    #[error("the server's settings were not restored ({cause}); run {sql}")]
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
        let ready = async {
            let (programs, settings) = (self.programs(family)?, self.settings().await?);
            let notes = self.notes(&settings, files).await?;
            Ok::<_, ApplyError>((programs, settings, notes))
        };
        // It is made of files that are still there.
        let ([reader, client], settings, notes) =
            ready.await.inspect_err(|_| drop(fs::remove_file(&to)))?;
        let changed = MEANWHILE.into_iter().filter_map(|(name, wanted)| {
            let found = settings.get(name).filter(|found| *found != wanted)?;
            Some((format!("GLOBAL {name} = {wanted}"), format!("GLOBAL {name} = {found}")))
        });
        let (there, back): (Vec<_>, Vec<_>) = changed.unzip();
        let what = "prepare the server";
        self.set(&there).await.map_err(|cause| ApplyError::Sql { what, cause })?;
        let applied = async {
            for note in &notes {
                NewFile::begin(note)?.finish()?;
            }
            self.pipe(&reader, &client, &to).await
        };
        let applied = applied.await;
        let sql = format!("SET {}", back.join(", "));
        self.set(&back).await.map_err(|cause| ApplyError::LeftOpen { sql, cause })?;
        applied?;
        fs::remove_file(&to)
            .map_err(|cause| io_error(format!("remove {}", to.display()), cause))?;
        Ok(bytes)
    }

    /// Logs in, and finds the programs that would read and apply events of that family.
    ///
    /// # Errors
    /// One is missing, or the server does not let us in.
    pub async fn check(&self, family: Family) -> Result<[PathBuf; 2], ApplyError> {
        let programs = self.programs(family)?;
        self.settings().await.map(|_| programs)
    }

    fn programs(&self, family: Family) -> Result<[PathBuf; 2], ToolError> {
        let dir = self.bindir.as_deref();
        Ok([tool::binlog_tool(dir, family)?, tool::client(dir, family)?])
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
            let file = log_file(path)?;
            let (head, len) = (head(&disk, &file).await?, file.len);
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
            conn.query(ask).await.map_err(sql("read the server's settings"))?;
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

    /// The notes that are to tell that this server was given these files; none, if it passes over what it has. A file
    /// is known by its beginning: made anew from where the same replica stands, it may go further.
    async fn notes(
        &self,
        settings: &BTreeMap<String, String>,
        files: &[PathBuf],
    ) -> Result<Vec<PathBuf>, ApplyError> {
        let setting = |name: &str| settings.get(name).map_or("", String::as_str);
        let (disk, mut notes) = (Disk::new(""), Vec::new());
        for path in files.iter().filter(|_| setting("gtid_mode") != "ON") {
            let file = log_file(path)?;
            let need = Need { at: head(&disk, &file).await?.end, len: BEGINNING };
            let first = disk
                .read(&file.name, need)
                .await
                .map_err(|why| Fault::Read { why }.of(&file.name))?;
            let name =
                format!("conclave-applied.{}.{:08x}", setting("server_id"), crc32c::crc32c(&first));
            let note = self.workdir.join(name);
            if note.exists() {
                return Err(ApplyError::Twice { file: path.clone(), note });
            }
            if notes.contains(&note) {
                return Err(ApplyError::Overlap { file: path.clone() });
            }
            notes.extend((!first.is_empty()).then_some(note));
        }
        Ok(notes)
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
        // The command holds the pipe open, and must not outlive this: if the client ended, the reader would wait for ever.
        let applying = Command::new(client)
            .arg(format!("--defaults-file={}", section.part().display()))
            .args(["--binary-mode", "--unbuffered", "--max-allowed-packet=1G"])
            .stdin(text)
            .stdout(Stdio::null())
            .stderr(Stdio::piped())
            .spawn();
        let applying = applying.map_err(|error| {
            let _ = (reading.kill(), reading.wait());
            cannot(client, error)
        })?;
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

fn log_file(path: &Path) -> Result<LogFile, DiskError> {
    let name = path.display().to_string();
    let len = fs::metadata(path).map_err(|cause| io_error(format!("look at {name}"), cause))?.len();
    Ok(LogFile { name, len })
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
    fn two_files_that_begin_alike_are_refused_where_there_are_no_gtids() {
        let dir = tempfile::tempdir().unwrap();
        let notes =
            |names: [&str; 2]| now(apply(dir.path()).notes(&BTreeMap::new(), &names.map(golden)));
        assert_eq!(notes(["mysql97.000001", "mysql97.000002"]).unwrap().len(), 2);
        assert!(matches!(notes(["mysql97.000001"; 2]), Err(ApplyError::Overlap { .. })));
    }

    #[test]
    fn client_that_ends_while_much_is_left_to_read_ends_the_reader() {
        use std::os::unix::fs::PermissionsExt;
        let dir = tempfile::tempdir().unwrap();
        let reader = dir.path().join("reader");
        fs::write(&reader, "#!/bin/sh\nexec timeout 60 head -c 9000000 /dev/zero\n").unwrap();
        fs::set_permissions(&reader, PermissionsExt::from_mode(0o755)).unwrap();
        let ended =
            now(apply(dir.path()).pipe(&reader, Path::new("false"), &dir.path().join("all")));
        let said = ended.unwrap_err().to_string();
        assert!(said.contains("SIGPIPE") && said.contains("false ended with"), "{said}");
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
