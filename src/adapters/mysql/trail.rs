//! Reads a server's own logs over SQL: which binary log files hold what was asked for, how each
//! file ends, and what the error log says of the server's life. A few statements per file, whatever
//! its size.

use conclave_core::model::{FileEnd, GtidSet, LogFile, Mono, Trail};

use super::{
    dialect::{Dialect, Listed},
    fault::Fault,
    reply::Odd,
    wire::Wire,
};
use crate::clock::SystemClock;

/// The wanted transactions are searched in at most so many files, from the newest back. Files without a transaction do not
/// count.
const FILES: usize = 64;

/// Bytes of a stop event, and of a rotate event but for the next file's name; four more with a
/// checksum.
/// **Source:** MySQL internals manual, "Binary Log Event".
const STOP: u64 = 19;
const ROTATE: u64 = 27;
const CHECKSUM: u64 = 4;

/// The server says that no event begins there.
const NO_EVENT: u16 = 1220;

/// The files that were read, from the newest back. Tells how far a proof needs them.
struct Walk<'a> {
    wanted: &'a GtidSet,
    /// Acknowledged transactions. One of them shows that its mysqld process was the primary.
    known: &'a GtidSet,
    files: Vec<LogFile>,
    /// The number of those files that have a transaction.
    filled: usize,
    /// What was logged when the process of the oldest file ended. `None`: it still runs.
    at_its_end: Option<GtidSet>,
}

impl<'a> Walk<'a> {
    fn new(wanted: &'a GtidSet, known: &'a GtidSet) -> Self {
        Self { wanted, known, files: Vec::new(), filled: 0, at_its_end: None }
    }

    /// Whether no older file has a wanted transaction.
    fn has_wanted(&self) -> bool {
        self.files.last().is_some_and(|it| it.previous.common(self.wanted).is_empty())
    }

    /// Takes the next older file. Returns whether the one before it is needed too.
    fn take(&mut self, file: LogFile) -> bool {
        let had_wanted = self.has_wanted();
        let after = self.files.last().map(|it| &it.previous);
        self.filled += usize::from(after != Some(&file.previous));
        if file.end != FileEnd::Rotated {
            self.at_its_end = after.cloned();
        }
        let written = self.at_its_end.as_ref().unwrap_or(self.known).minus(&file.previous);
        let may_find_known = file.end == FileEnd::Rotated
            && written.common(self.known).is_empty()
            && !file.previous.common(self.known).is_empty();
        self.files.push(file);
        match had_wanted {
            true => may_find_known,
            false => self.has_wanted() || self.filled < FILES,
        }
    }
}

pub(super) async fn read(
    wire: &mut Wire,
    dialect: Dialect,
    (wanted, known): (&GtidSet, &GtidSet),
    deadline: Mono,
) -> Result<Trail, Fault> {
    // An idle server may have rotated its binlog any number of times.
    let patience = SystemClock.left(deadline);
    let deadline = || SystemClock.after(patience);
    let sets = wire.run(dialect.list_logs(), deadline()).await?;
    let (listed, is_readable) = dialect.listed_logs(&sets).map_err(odd)?;
    let mut walk = Walk::new(wanted, known);
    for (at, file) in listed.iter().enumerate().rev() {
        let found = match read_file(wire, dialect, (file, listed.get(at + 1)), deadline()).await {
            // The server cannot read the file, which may have been deleted. The trail then begins after it.
            Err(fault) if fault.code().is_some() && walk.has_wanted() => None,
            found => found?,
        };
        if !found.is_some_and(|it| walk.take(it)) {
            break;
        }
    }
    let mut files = walk.files;
    files.reverse();
    let (marks, timed_out_at) = match is_readable {
        false => (None, None),
        true => {
            let sets = wire.run(dialect.log_marks(), deadline()).await?;
            let marks = dialect.marks(&sets).map_err(odd)?;
            ((!marks.is_empty()).then_some(marks), dialect.timed_out_at(&sets))
        }
    };
    Ok(Trail { files, marks, timed_out_at })
}

/// `None`: the list lacks the file that has followed this one.
async fn read_file(
    wire: &mut Wire,
    dialect: Dialect,
    (file, next): (&Listed, Option<&Listed>),
    deadline: Mono,
) -> Result<Option<LogFile>, Fault> {
    let sets = wire.run(&dialect.log_head(&file.name), deadline).await?;
    let previous = dialect.previous(&sets).map_err(odd)?;
    let end = match next {
        None => Some(FileEnd::Current),
        Some(next) => end_of(wire, dialect, (file, next), deadline).await?,
    };
    Ok(end.map(|end| LogFile { path: file.path.clone(), previous, end }))
}

/// How a file ends that another one follows. `None`: mysqld has gone on to a file other than `next`.
async fn end_of(
    wire: &mut Wire,
    dialect: Dialect,
    (file, next): (&Listed, &Listed),
    deadline: Mono,
) -> Result<Option<FileEnd>, Fault> {
    let rotate = ROTATE + next.name.len() as u64;
    let ends = [(rotate, "Rotate", FileEnd::Rotated), (STOP, "Stop", FileEnd::Stopped)];
    for (bytes, kind, end) in ends {
        for bytes in [bytes + CHECKSUM, bytes] {
            let Some(at) = file.size.checked_sub(bytes) else { continue };
            match wire.run(&dialect.event_at(&file.name, at), deadline).await {
                Ok(sets) => {
                    let found = dialect.last_event(&sets, file.size).map_err(odd)?;
                    if let Some([_, about]) = found.filter(|it| it[0] == kind) {
                        let names_next = about.starts_with(&format!("{};", next.name));
                        return Ok((end == FileEnd::Stopped || names_next).then_some(end));
                    }
                }
                Err(fault) if fault.code() == Some(NO_EVENT) => {}
                Err(fault) => return Err(fault),
            }
        }
    }
    Ok(Some(FileEnd::Torn))
}

fn odd(odd: Odd) -> Fault {
    Fault::Odd(odd.0)
}

#[cfg(test)]
mod tests {
    use FileEnd::{Current, Rotated, Stopped, Torn};

    use super::*;

    fn run(first: u64, last: u64) -> GtidSet {
        GtidSet::run("3e11fa47-71ca-11e1-9e33-c80aa9429562", first, last)
    }

    /// How many files are read for transaction 10, if those up to 9 were acknowledged. Each file, from the oldest on, has the
    /// last transaction before it and its end.
    fn read(parts: &[&[(u64, FileEnd)]]) -> usize {
        let (wanted, known) = (run(10, 10), run(1, 9));
        let mut walk = Walk::new(&wanted, &known);
        for (before, end) in parts.concat().into_iter().rev() {
            if !walk.take(LogFile { path: String::new(), previous: run(1, before), end }) {
                break;
            }
        }
        walk.files.len()
    }

    const OLD: &[(u64, FileEnd)] = &[(1, Rotated), (2, Rotated)];
    const CRASH: &[(u64, FileEnd)] = &[(9, Torn), (10, Current)];

    #[test]
    fn idle_files_are_read_back_to_an_acknowledged_commit() {
        for rotations in [0, 1, 2, 1000] {
            let idle = vec![(9, Rotated); rotations];
            assert_eq!(read(&[OLD, &[(5, Rotated)], &idle, CRASH]), rotations + 3);
            assert_eq!(read(&[OLD, &[(5, Rotated)], &idle, &[(9, Current)]]), rotations + 2);
        }
        assert_eq!(read(&[OLD, &[(5, Torn), (10, Current)]]), 3);
    }

    #[test]
    fn idle_files_are_read_no_further_than_the_start_of_their_process() {
        for end in [Torn, Stopped] {
            assert_eq!(read(&[OLD, &[(9, end)], &[(9, Rotated); 5], CRASH]), 8);
        }
    }

    #[test]
    fn only_files_with_transactions_count_towards_the_limit() {
        let later = [(10, Rotated); 100];
        assert_eq!(read(&[OLD, &[(5, Torn)], &later, &[(10, Current)]]), 103);
        let later = Vec::from_iter((10..110).map(|before| (before, Rotated)));
        assert_eq!(read(&[OLD, &[(5, Torn)], &later, &[(110, Current)]]), FILES);
    }
}
