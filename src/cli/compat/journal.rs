//! What happens, line by line, as MHA's log has it: on the screen, or in `manager_log`.
//!
//! ```text
//!   Fri Nov 20 23:57:09 2026 - [info] Ping(SELECT) succeeded, waiting until MySQL doesn't respond..
//!   Fri Nov 20 23:57:21 2026 - [error][switch.rs, ln88] ...
//! ```

use std::{
    fmt::{self, Display},
    fs::File,
    io::{self, Write},
    os::unix::fs::MetadataExt,
    panic::Location,
    path::{Path, PathBuf},
};

use tracing::{Event, Level, Metadata, Subscriber};
use tracing_subscriber::{
    EnvFilter,
    fmt::{FmtContext, FormatEvent, FormatFields, MakeWriter, format::Writer, writer::Tee},
    registry::LookupSpan,
};

use crate::{adapters::hook::SCRIPT_OUTPUT, api::text::SafeLog, config::mha::LogLevel};

/// Where lines go, and which.
#[derive(Clone, Debug)]
pub(super) struct Journal {
    /// `None`: the screen.
    file: Option<PathBuf>,
    level: LogLevel,
}

impl Journal {
    pub(super) fn new(file: Option<PathBuf>, level: LogLevel) -> Self {
        Self { file, level }
    }

    /// The file; `None`: the screen.
    pub(super) fn file(&self) -> Option<&Path> {
        self.file.as_deref()
    }

    pub(super) fn debug(&self, text: impl Display) {
        if matches!(self.level, LogLevel::Debug) {
            self.line("debug", &text);
        }
    }

    pub(super) fn info(&self, text: impl Display) {
        if matches!(self.level, LogLevel::Debug | LogLevel::Info) {
            self.line("info", &text);
        }
    }

    pub(super) fn warning(&self, text: impl Display) {
        if !matches!(self.level, LogLevel::Error) {
            self.line("warning", &text);
        }
    }

    #[track_caller]
    pub(super) fn error(&self, text: impl Display) {
        let at = Location::caller();
        self.line(&format!("error][{}, ln{}", base(at.file()), at.line()), &text);
    }

    /// Lines of their own, such as a drawing or a report.
    pub(super) fn plain(&self, text: impl Display) {
        self.write(&format!("{text}\n"));
    }

    fn line(&self, level: &str, text: &dyn Display) {
        self.write(&format!("{} - [{level}] {text}\n", now()));
    }

    /// Opened for each line, so that the file may be moved away at any time. What cannot be written
    /// there is said on the screen.
    fn write(&self, text: &str) {
        let text = crate::api::text::safe_lines(text);
        let done = self.open().and_then(|mut to| to.write_all(text.as_bytes()));
        if done.is_err() && self.file.is_some() {
            eprint!("{text}");
        }
    }

    fn open(&self) -> io::Result<Box<dyn Write>> {
        match &self.file {
            Some(path) => Ok(Box::new(File::options().create(true).append(true).open(path)?)),
            None => Ok(Box::new(io::stdout())),
        }
    }

    /// Adds the log of the manager inside this process to these lines. The output of scripts goes to the screen and
    /// to `manager_log`, at any level. Once in a process.
    ///
    /// # Errors
    /// A log was begun before.
    pub(super) fn take_over(&self, manager_log: Option<&Path>) -> Result<(), String> {
        let level = match self.level {
            LogLevel::Debug => "debug",
            LogLevel::Info => "info",
            LogLevel::Warning => "warn",
            LogLevel::Error => "error",
        };
        // The libraries' own logs are for their developers.
        let filter = EnvFilter::new(format!(
            "off,conclave={level},conclave_core={level},{SCRIPT_OUTPUT}=info"
        ));
        let log = tracing_subscriber::fmt().with_env_filter(filter).with_ansi(false);
        let outlets = Outlets {
            journal: self.clone(),
            manager_log: Self::new(manager_log.map(Into::into), self.level),
        };
        log.event_format(Lines).with_writer(outlets).try_init().map_err(|error| error.to_string())
    }

    fn writer(&self) -> Box<dyn Write> {
        self.open().unwrap_or_else(|_| Box::new(io::stderr()))
    }

    /// Its lines appear on the standard output, which may have been redirected to its file.
    fn is_screen(&self) -> bool {
        let identity = |path: &Path| path.metadata().map(|it| (it.dev(), it.ino())).ok();
        self.file().is_none_or(|file| {
            identity(file).is_some_and(|it| identity(Path::new("/dev/stdout")) == Some(it))
        })
    }
}

/// Where the events of the manager inside this process are written.
struct Outlets {
    journal: Journal,
    manager_log: Journal,
}

impl<'a> MakeWriter<'a> for Outlets {
    type Writer = Box<dyn Write>;

    fn make_writer(&'a self) -> Box<dyn Write> {
        Box::new(SafeLog(self.journal.writer()))
    }

    fn make_writer_for(&'a self, about: &Metadata<'_>) -> Box<dyn Write> {
        match (about.target() == SCRIPT_OUTPUT, self.manager_log.is_screen()) {
            (false, _) => self.make_writer(),
            (true, true) => Box::new(SafeLog(self.manager_log.writer())),
            (true, false) => Box::new(SafeLog(Tee::new(self.manager_log.writer(), io::stdout()))),
        }
    }
}

/// One event, one line.
struct Lines;

impl<S, N> FormatEvent<S, N> for Lines
where
    S: Subscriber + for<'a> LookupSpan<'a>,
    N: for<'a> FormatFields<'a> + 'static,
{
    fn format_event(
        &self,
        context: &FmtContext<'_, S, N>,
        mut writer: Writer<'_>,
        event: &Event<'_>,
    ) -> fmt::Result {
        let about = event.metadata();
        let level = match *about.level() {
            Level::ERROR => {
                let file = base(about.file().unwrap_or_default());
                format!("error][{file}, ln{}", about.line().unwrap_or_default())
            }
            Level::WARN => "warning".to_owned(),
            Level::INFO => "info".to_owned(),
            Level::DEBUG | Level::TRACE => "debug".to_owned(),
        };
        write!(writer, "{} - [{level}] ", now())?;
        context.format_fields(writer.by_ref(), event)?;
        writeln!(writer)
    }
}

fn base(path: &str) -> &str {
    path.rsplit('/').next().unwrap_or(path)
}

/// The local time, as C's `ctime` has it.
fn now() -> impl Display {
    chrono::Local::now().format("%a %b %e %H:%M:%S %Y")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_have_time_level_and_the_place_of_an_error() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("manager.log");
        let journal = Journal::new(Some(path.clone()), LogLevel::Info);
        journal.debug("not this");
        journal.info("Master is down!");
        journal.error("wrong");
        journal.plain("host1\n +--host2");
        let text = std::fs::read_to_string(path).unwrap();
        let lines: Vec<&str> = text.lines().collect();
        let (time, rest) = lines[0].split_at(24);
        assert_eq!(rest, " - [info] Master is down!");
        assert!(chrono::NaiveDateTime::parse_from_str(time, "%a %b %e %H:%M:%S %Y").is_ok());
        let (place, text) = lines[1][24..].split_once("] ").unwrap();
        assert!(place.starts_with(" - [error][journal.rs, ln"), "{place}");
        assert_eq!(text, "wrong");
        assert_eq!(lines[2..], ["host1", " +--host2"]);
    }
}
