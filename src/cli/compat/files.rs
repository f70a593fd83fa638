//! The files that MHA leaves behind a failover: `app1.failover.complete`, whose age keeps the next one
//! back, and `app1.failover.error`, which does so until somebody takes it away.

// A file's age is measured against the wall clock that wrote it.
#![allow(clippy::disallowed_methods)]

use std::{
    fs::{self, File},
    io,
    path::{Path, PathBuf},
    time::{Duration, SystemTime},
};

/// Where they are.
#[derive(Clone, Debug)]
pub(super) struct Marks {
    complete: PathBuf,
    error: PathBuf,
}

/// Why there is to be no failover now.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Blocker {
    /// One sentence or two.
    pub why: String,
    /// When it is over by itself; `None`: never.
    pub left: Option<Duration>,
}

impl Marks {
    pub(super) fn of(dir: &Path, app: &str) -> Self {
        let file = |what: &str| dir.join(format!("{app}.failover.{what}"));
        Self { complete: file("complete"), error: file("error") }
    }

    /// What they say now. A mark that is old enough is taken away.
    pub(super) fn blocker(&self, minutes: u64) -> io::Result<Option<Blocker>> {
        if self.error.exists() {
            let file = self.error.display();
            let why = format!(
                "The last failover ended in an error, as {file} says. Read the log, fix the cause, remove the file, and start again."
            );
            return Ok(Some(Blocker { why, left: None }));
        }
        let written = match fs::metadata(&self.complete) {
            Ok(about) => about.modified()?,
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            Err(error) => return Err(error),
        };
        let age = SystemTime::now().duration_since(written).unwrap_or_default();
        let interval = Duration::from_secs(minutes.saturating_mul(60));
        if age >= interval {
            fs::remove_file(&self.complete)?;
            return Ok(None);
        }
        let at = chrono::DateTime::<chrono::Local>::from(written).format("%Y/%m/%d %H:%M:%S");
        let file = self.complete.display();
        let why = format!(
            "Last failover was done at {at}. Current time is too early to do failover again. If you \
             want to do failover, manually remove {file} and run this script again."
        );
        Ok(Some(Blocker { why, left: Some(interval - age) }))
    }

    /// Takes both away.
    pub(super) fn clear(&self) -> io::Result<()> {
        for file in [&self.complete, &self.error] {
            match fs::remove_file(file) {
                Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
                Ok(()) | Err(_) => {}
            }
        }
        Ok(())
    }

    /// A failover is over.
    pub(super) fn completed(&self) -> io::Result<()> {
        File::create(&self.complete)?.set_modified(SystemTime::now())
    }

    /// One that had begun was given up.
    pub(super) fn failed(&self) -> io::Result<()> {
        File::create(&self.error).map(drop)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_young_failover_or_a_failed_one_stands_in_the_way() {
        let dir = tempfile::tempdir().unwrap();
        let marks = Marks::of(dir.path(), "app1");
        assert_eq!(marks.blocker(480).unwrap(), None);
        marks.completed().unwrap();
        let found = marks.blocker(480).unwrap().unwrap();
        assert!(found.why.contains("too early to do failover again"), "{}", found.why);
        assert!(found.left.unwrap() > Duration::from_secs(470 * 60));
        // An interval of nothing is over at once, and the mark with it.
        assert_eq!(marks.blocker(0).unwrap(), None);
        assert!(!dir.path().join("app1.failover.complete").exists());
        marks.failed().unwrap();
        assert_eq!(marks.blocker(0).unwrap().unwrap().left, None);
        marks.clear().unwrap();
        marks.clear().unwrap();
        assert_eq!(marks.blocker(480).unwrap(), None);
    }
}
