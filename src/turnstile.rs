//! The turnstile on a database host: only the newest actor gets through (safety invariant 6). What
//! `conclave turnstile` does; where it is not installed, a shell script of the same behaviour stands
//! in (`adapters/ssh/turnstile.rs`), over the same files, so that both may be met on one host.
//!
//! ```text
//!   too long on its way? refused
//!   lock the file -> our (epoch, term, sequence) lower than the highest seen? refused
//!                 -> write ours, fsync -> run the command until its deadline -> log a line -> unlock
//! ```
//! There are two homes for the files: where the first takes no writes, the second does. Both are locked
//! and compared, so that one that turns read-only between two actors lets nobody stale in.

// It runs on a database host, a process of its own, and waits for a lock and a child.
#![allow(clippy::disallowed_methods)]

use std::{
    fs::{self, File, OpenOptions},
    io::{self, Write},
    os::unix::process::{CommandExt, ExitStatusExt},
    path::{Path, PathBuf},
    process::{Child, Command, ExitStatus},
    time::{Duration, SystemTime, UNIX_EPOCH},
};

use conclave_core::model::{Epoch, Mono, Term, Token};
use conclave_durable::Draft;
use nix::{
    sys::signal::{Signal, killpg},
    unistd::Pid,
};
use serde::{Deserialize, Serialize};

use crate::clock::{SystemClock, utc};

/// Version of the requests and files that this build can handle. The first knew one home for the files, and
/// so did not compare with the other; the second was told all by arguments.
pub const PROTOCOL: u32 = 3;

/// Where the files are kept, and where they are if that takes no writes.
pub const HOMES: [&str; 2] = ["/var/lib/conclave", "/run/conclave"];

/// The turnstile has seen a higher token; the command was not run.
pub const SUPERSEDED: u32 = 113;
/// Another command held the turnstile all the time; the command was not run.
pub const BUSY: u32 = 114;
/// The turnstile cannot work on this host; the command was not run.
pub const UNUSABLE: u32 = 115;
/// The command was ended at its deadline. As timeout(1) says it.
pub const TIMED_OUT: u32 = 124;

/// Lines of the log are dropped from the front beyond this size.
pub const LOG_BYTES: u64 = 256 * 1024;
/// So many are kept then.
const LOG_LINES: usize = 500;

/// Pause between two looks whether the lock is free, or the command over.
const POLL: Duration = Duration::from_millis(2);
/// Between asking a command to end and ending it.
const GRACE: Duration = Duration::from_secs(1);

/// What a request begins with, and ends with: it is a shell script as well.
const BEGIN: &str = "#conclave ";
const END: &str = "\nmain\n";

/// One command that wants through.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Request {
    /// Where the files are: in the first that takes them, and all count.
    #[serde(skip, default = "homes")]
    pub homes: [PathBuf; 2],
    /// Names the files: actors on one cluster follow each other.
    pub cluster: String,
    /// Who asks.
    pub token: Token,
    /// One line for the log.
    pub what: String,
    /// For waiting and running together.
    pub limit: Duration,
    /// Refused once the host has been up for so many hundredths of a second.
    pub start_by_cs: u64,
    /// What `sh` runs.
    pub body: String,
}

/// Why the command was not run: the sentence to print, and the exit code.
type Refused = (String, u32);

/// Lets the command through, or not; returns the exit code. What it says and what the command prints
/// goes to `out`.
pub fn pass(request: &Request, mut out: File) -> u32 {
    match admit(request).and_then(|(locks, end)| run(request, locks, end, &out)) {
        Ok(code) => code,
        Err((why, code)) => {
            // Nobody may be there to read it any more.
            let _ = writeln!(out, "turnstile: {why}");
            code
        }
    }
}

/// The locks, with our token written, and when the command's time is over: by a clock that goes on
/// while the host is suspended.
fn admit(request: &Request) -> Result<(Vec<File>, Mono), Refused> {
    let end = SystemClock.after(request.limit);
    let locks = request.locks()?;
    let uptime =
        uptime_cs().map_err(|error| (format!("cannot read the uptime: {error}"), UNUSABLE));
    if uptime? >= request.start_by_cs {
        request.log("late");
        return Err(("the command arrived too late and was refused".into(), BUSY));
    }
    for lock in &locks {
        while lock.try_lock().is_err() {
            if SystemClock.left(end).is_zero() {
                return Err(("another command held the lock until the deadline".into(), BUSY));
            }
            std::thread::sleep(POLL);
        }
    }
    let mut seen = Vec::new();
    for home in &request.homes {
        seen.push(request.seen(home)?);
    }
    let highest = seen.iter().zip(&request.homes).max_by_key(|(seen, _)| **seen);
    if let Some((Some(highest), home)) = highest
        && request.token < *highest
    {
        request.log("refused");
        let why = format!(
            "the command was refused: its fencing token {} is lower than {highest} (stored in {}); if the group of \
             managers was lost and created again, run: conclave cluster take-over {}",
            request.token,
            request.file(home, "").display(),
            request.cluster
        );
        return Err((why, SUPERSEDED));
    }
    request.keep(&seen)?;
    if SystemClock.left(end).is_zero() {
        return Err(("no time is left for the command".into(), BUSY));
    }
    Ok((locks, end))
}

/// Runs the command, which holds the locks for as long as it or a child of it lives.
fn run(request: &Request, locks: Vec<File>, end: Mono, out: &File) -> Result<u32, Refused> {
    let failed = |error: io::Error| (format!("cannot run sh: {error}"), UNUSABLE);
    let copy = |file: Option<&File>| file.unwrap_or(out).try_clone().map_err(failed);
    let mut command = Command::new("sh");
    // The locks come in as standard input and errors, for want of another way to hand files down.
    command.args(["-c", "exec 9<&0 8<&2 2>&1 </dev/null; eval \"$1\"", "sh", &request.body]);
    command.stdin(copy(locks.first())?).stderr(copy(locks.last())?);
    command.stdout(copy(None)?).process_group(0);
    let mut child = command.spawn().map_err(failed)?;
    drop((command, locks));
    let status = match wait(&mut child, end) {
        Some(status) => code(status),
        None => {
            let _ = killpg(Pid::from_raw(child.id().cast_signed()), Signal::SIGTERM);
            if wait(&mut child, SystemClock.after(GRACE)).is_none() {
                let _ = killpg(Pid::from_raw(child.id().cast_signed()), Signal::SIGKILL);
                let _ = child.wait();
            }
            TIMED_OUT
        }
    };
    request.log(&status.to_string());
    Ok(status)
}

fn wait(child: &mut Child, end: Mono) -> Option<ExitStatus> {
    loop {
        match child.try_wait() {
            Ok(Some(status)) => return Some(status),
            Ok(None) if !SystemClock.left(end).is_zero() => std::thread::sleep(POLL),
            Ok(None) | Err(_) => return None,
        }
    }
}

/// As a shell tells it.
fn code(status: ExitStatus) -> u32 {
    let code = status.code().or_else(|| Some(128 + status.signal()?));
    code.and_then(|code| u32::try_from(code).ok()).unwrap_or(255)
}

fn homes() -> [PathBuf; 2] {
    HOMES.map(Into::into)
}

impl Request {
    /// The line that tells all of it.
    pub(crate) fn line(&self) -> String {
        format!("{BEGIN}{}", serde_json::to_string(self).expect("plain data serialises"))
    }

    /// Reads a script that begins with such a line; `None`: it is none, or was cut off.
    pub fn read(script: &str) -> Option<Self> {
        let (line, rest) = script.strip_prefix(BEGIN)?.split_once('\n')?;
        if !rest.ends_with(END) {
            return None;
        }
        serde_json::from_str(line).ok()
    }

    fn file(&self, home: &Path, suffix: &str) -> PathBuf {
        home.join(format!("turnstile.{}{suffix}", self.cluster))
    }

    fn unusable(&self, what: &str, errors: &[io::Error]) -> Refused {
        let files = self.homes.each_ref().map(|home| self.file(home, "").display().to_string());
        let errors: Vec<String> = errors.iter().map(io::Error::to_string).collect();
        let (files, errors) = (files.join(" or "), errors.join("; "));
        (format!("cannot {what} {files}, so nothing was done: {errors}"), UNUSABLE)
    }

    /// The files to lock. One that cannot be written any more may be locked by somebody all the same.
    fn locks(&self) -> Result<Vec<File>, Refused> {
        let (mut locks, mut errors) = (Vec::new(), Vec::new());
        for home in &self.homes {
            let path = self.file(home, ".lock");
            let made = fs::create_dir_all(home);
            let lock = made.and_then(|()| OpenOptions::new().create(true).append(true).open(&path));
            match lock.or_else(|error| File::open(&path).map_err(|_| error)) {
                Ok(lock) => locks.push(lock),
                Err(error) => errors.push(error),
            }
        }
        if locks.is_empty() { Err(self.unusable("lock", &errors)) } else { Ok(locks) }
    }

    /// The highest token that came by, as that home knows it.
    fn seen(&self, home: &Path) -> Result<Option<Token>, Refused> {
        let path = self.file(home, "");
        let text = match fs::read_to_string(&path) {
            Ok(text) => text,
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            Err(error) => {
                let why = format!("cannot read {}, so nothing was done: {error}", path.display());
                return Err((why, UNUSABLE));
            }
        };
        if text.is_empty() {
            return Ok(None);
        }
        let numbers: Result<Vec<u64>, _> = text.split_whitespace().map(str::parse).collect();
        match numbers.as_deref() {
            Ok([epoch, term, seq]) => {
                Ok(Some(Token { epoch: Epoch(*epoch), term: Term(*term), seq: *seq }))
            }
            Ok(_) | Err(_) => {
                let why = "is damaged; remove it only if no other manager acts on this host";
                Err((format!("{} {why}", path.display()), UNUSABLE))
            }
        }
    }

    /// Our token is in the first home that takes it, durably, before anything is done under it.
    fn keep(&self, seen: &[Option<Token>]) -> Result<(), Refused> {
        let mut errors = Vec::new();
        for (home, seen) in self.homes.iter().zip(seen) {
            match if *seen == Some(self.token) { Ok(()) } else { self.remember(home) } {
                Ok(()) => return Ok(()),
                Err(error) => errors.push(error),
            }
        }
        Err(self.unusable("write", &errors))
    }

    fn remember(&self, home: &Path) -> io::Result<()> {
        let line = format!("{} {} {}\n", self.token.epoch, self.token.term, self.token.seq);
        Draft::new(&self.file(home, ""), 0o666)?.with(line.as_bytes())?.commit()
    }

    /// A log that cannot be written stops nothing.
    fn log(&self, ending: &str) {
        let at = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_millis();
        let at = utc(u64::try_from(at).unwrap_or_default()).replacen(' ', "T", 1);
        let (at, token) = (at.replace(" UTC", "Z"), self.token);
        let line = format!("{at} {token} {}: {ending}\n", self.what.replace('\n', " "));
        for home in &self.homes {
            let path = self.file(home, ".log");
            let file = OpenOptions::new().create(true).append(true).open(&path);
            if file.and_then(|mut file| file.write_all(line.as_bytes())).is_err() {
                continue;
            }
            if fs::metadata(&path).is_ok_and(|meta| meta.len() > LOG_BYTES) {
                let _ = shorten(&path);
            }
            return;
        }
    }
}

fn shorten(path: &Path) -> io::Result<()> {
    let text = fs::read(path)?;
    let lines: Vec<&[u8]> = text.split_inclusive(|byte| *byte == b'\n').collect();
    let kept = lines[lines.len().saturating_sub(LOG_LINES)..].concat();
    Draft::new(path, 0o666)?.with(&kept)?.rename()
}

/// How long this host has been up, in hundredths of a second.
fn uptime_cs() -> io::Result<u64> {
    let text = fs::read_to_string("/proc/uptime")?;
    let digits: String = text.split(' ').next().unwrap_or_default().replace('.', "");
    digits
        .parse()
        .map_err(|_| io::Error::other(format!("unexpected content in /proc/uptime: {text:?}")))
}

#[cfg(test)]
#[path = "turnstile_tests.rs"]
mod tests;
