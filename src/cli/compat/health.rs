//! How is an application, in MHA's eleven words? By the file that a manager keeps on its host, or by
//! what the group says.
//!
//! ```text
//!   DIR/app1.master_status.health:  PID <tab> 0:PING_OK <tab> master:host1     modified at each ping
//! ```

// The file's age is what tells whether its writer still lives.
#![allow(clippy::disallowed_methods)]

use std::{
    fs::{self, File},
    io::{self, Write},
    path::{Path, PathBuf},
    time::SystemTime,
};

use super::journal::Journal;
use crate::api::{
    document::{ClusterDocument, StatusDocument},
    kind::Reason,
};

/// MHA's words, with their exit codes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum State {
    PingOk,
    NotRunning,
    PartiallyRunning,
    InitializingMonitor,
    PingFailing,
    PingFailed,
    RetryingMonitor,
    ConfigError,
    TimestampOld,
    FailoverRunning,
    FailoverError,
}

impl State {
    const ALL: [Self; 11] = [
        Self::PingOk,
        Self::NotRunning,
        Self::PartiallyRunning,
        Self::InitializingMonitor,
        Self::PingFailing,
        Self::PingFailed,
        Self::RetryingMonitor,
        Self::ConfigError,
        Self::TimestampOld,
        Self::FailoverRunning,
        Self::FailoverError,
    ];

    /// Exit code of `masterha_check_status`.
    pub(super) fn code(self) -> u8 {
        match self {
            Self::PingOk => 0,
            Self::NotRunning => 2,
            Self::PartiallyRunning => 3,
            Self::InitializingMonitor => 10,
            Self::PingFailing => 20,
            Self::PingFailed => 21,
            Self::RetryingMonitor => 30,
            Self::ConfigError => 31,
            Self::TimestampOld => 32,
            Self::FailoverRunning => 50,
            Self::FailoverError => 51,
        }
    }

    fn name(self) -> &'static str {
        match self {
            Self::PingOk => "PING_OK",
            Self::NotRunning => "NOT_RUNNING",
            Self::PartiallyRunning => "PARTIALLY_RUNNING",
            Self::InitializingMonitor => "INITIALIZING_MONITOR",
            Self::PingFailing => "PING_FAILING",
            Self::PingFailed => "PING_FAILED",
            Self::RetryingMonitor => "RETRYING_MONITOR",
            Self::ConfigError => "CONFIG_ERROR",
            Self::TimestampOld => "TIMESTAMP_OLD",
            Self::FailoverRunning => "FAILOVER_RUNNING",
            Self::FailoverError => "FAILOVER_ERROR",
        }
    }

    /// `0:PING_OK`.
    pub(super) fn word(self) -> String {
        format!("{}:{}", self.code(), self.name())
    }

    fn of_word(word: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|state| state.word() == word)
    }
}

/// How an application is, and what else is known.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Health {
    pub state: State,
    /// Who looks after it, for a bracket; empty: nobody.
    pub by: String,
    /// The primary's host; empty: not known.
    pub master: String,
    /// Where more is to be read; empty: nowhere.
    pub log: String,
    /// Why it is so, each as one line.
    pub notes: Vec<String>,
}

impl Health {
    /// What `masterha_check_status` prints.
    pub(super) fn text(&self, app: &str) -> String {
        let Self { state, by, master, log, notes } = self;
        let word = state.word();
        let who = if by.is_empty() { app.to_owned() } else { format!("{app} ({by})") };
        let of = if master.is_empty() { String::new() } else { format!(" master:{master}") };
        let check = match log.is_empty() {
            true => String::new(),
            false => format!("\nCheck {log} for details."),
        };
        let mut out = match state {
            State::PingOk => {
                let of = if master.is_empty() { of } else { format!(",{of}") };
                format!("{who} is running({word}){of}")
            }
            State::NotRunning => format!("{app} is stopped({word})."),
            State::PartiallyRunning => format!(
                "Main process is not running, but child process is running on {app}({word}). Check ps \
                 output for details and kill it."
            ),
            State::InitializingMonitor => {
                format!("{app} monitoring program is now on initialization phase({word}).{check}")
            }
            State::PingFailing | State::PingFailed => {
                format!("{app} master maybe down({word}).{of}{check}")
            }
            State::RetryingMonitor => {
                format!(
                    "{app} monitoring waits for retrying to monitor master again({word}).{check}"
                )
            }
            State::ConfigError => {
                format!("{app} servers are not correctly configured({word}).{check}")
            }
            State::TimestampOld => {
                format!(
                    "{who} is running, but its last ping is too old({word}). Maybe process hangs?{of}"
                )
            }
            State::FailoverRunning => {
                format!("{app} master is down and failover is running({word}).{of}{check}")
            }
            State::FailoverError => {
                format!("{app} master is down and failover was not successful({word}).{of}{check}")
            }
        };
        for note in notes {
            out += "\n  ";
            out += note;
        }
        out
    }
}

/// By what the group says. `master` is the primary's host as the application's file names it.
pub(super) fn of_group(status: &StatusDocument, app: &str, master: String) -> Health {
    let by = match status.group.leader {
        Some(leader) => format!("group led by manager m{leader}"),
        None => "group".to_owned(),
    };
    let log = String::new();
    let found = status.clusters.iter().find(|cluster| cluster.name == app);
    let lack = status.lack_of_majority();
    let Some(cluster) = found.filter(|_| lack.is_none()) else {
        let unknown = "the group does not look after it: conclave cluster apply --conf FILE";
        let note = lack.unwrap_or(unknown).to_owned();
        return Health { state: State::NotRunning, by, master, log, notes: vec![note] };
    };
    let (state, notes) = of_cluster(cluster);
    Health { state, by, master, log, notes }
}

/// One cluster's state, and why.
pub(super) fn of_cluster(cluster: &ClusterDocument) -> (State, Vec<String>) {
    if cluster.forecasts.iter().flat_map(|it| &it.refusals).any(|it| it.is(Reason::NoQuorum)) {
        return (
            State::RetryingMonitor,
            cluster.protection.iter().map(|it| it.why.clone()).collect(),
        );
    }
    match (&cluster.paused, &cluster.attempt) {
        (Some(by), None) => (State::NotRunning, vec![format!("paused by {by}")]),
        (Some(_), Some(_)) | (None, _) => of_primary(cluster),
    }
}

/// The same, whether or not anybody would do something about it.
pub(super) fn of_primary(cluster: &ClusterDocument) -> (State, Vec<String>) {
    let failover = cluster.attempt.as_ref().filter(|attempt| !attempt.is_switchover());
    let problem = |wanted: &[Reason]| {
        let mut reasons = cluster.problems.iter().map(|problem| &problem.reason);
        let found = reasons.find(|it| wanted.iter().any(|reason| it.is(*reason)));
        found.map(|it| it.sentence.clone())
    };
    if let Some(attempt) = failover {
        let note = format!("failover {} is in stage {}", attempt.id, attempt.stage);
        return (State::FailoverRunning, vec![note]);
    }
    if cluster.primary.is_none() {
        let why = problem(&[Reason::NoPrimary]);
        return (State::InitializingMonitor, why.into_iter().collect());
    }
    if let Some(why) = problem(&[Reason::OtherManager]) {
        return (State::ConfigError, vec![why]);
    }
    if let Some(why) = problem(&[Reason::PrimaryDown]) {
        return (State::PingFailed, vec![why]);
    }
    // Who cannot say for sure that it is down, as with a secondary check that fails, says nothing of it.
    let mut servers = cluster.servers.iter();
    let silent =
        servers.find(|server| Some(&server.name) == cluster.primary.as_ref() && !server.is_reached);
    let doubt = problem(&[Reason::PrimaryUnreachable, Reason::PrimaryDoubtful]);
    match doubt.or_else(|| silent.map(|server| format!("{}: {}", server.name, server.state))) {
        Some(why) => (State::PingFailing, vec![why]),
        None => (State::PingOk, Vec::new()),
    }
}

/// The file that a manager keeps while it runs.
#[derive(Clone, Debug)]
pub(super) struct StatusFile {
    path: PathBuf,
}

/// What it says.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Entry {
    pub pid: i32,
    pub state: State,
    pub master: String,
    /// Seconds since it was written or touched.
    pub age_s: u64,
}

impl StatusFile {
    pub(super) fn of(dir: &Path, app: &str) -> Self {
        Self { path: dir.join(format!("{app}.master_status.health")) }
    }

    /// This process wrote it.
    pub(super) fn is_mine(&self) -> bool {
        let pid = std::process::id();
        matches!(self.read(), Ok(Some(entry)) if u32::try_from(entry.pid) == Ok(pid))
    }

    pub(super) fn path(&self) -> &Path {
        &self.path
    }

    /// Replaces what it says; an empty `master` is left out.
    pub(super) fn write(&self, state: State, master: &str) -> io::Result<()> {
        let mut text = format!("{}\t{}", std::process::id(), state.word());
        if !master.is_empty() {
            text += &format!("\tmaster:{master}");
        }
        self.path.parent().map_or(Ok(()), fs::create_dir_all)?;
        let mut file = File::options().create(true).write(true).truncate(false).open(&self.path)?;
        // Whoever reads it holds the lock, too.
        file.lock()?;
        file.set_len(0)?;
        file.write_all(text.as_bytes())
    }

    /// The same; what cannot be written is told.
    pub(super) fn show(&self, state: State, master: &str, journal: &Journal) {
        if let Err(error) = self.write(state, master) {
            journal.warning(format!("write {}: {error}", self.path.display()));
        }
    }

    /// A ping went well.
    pub(super) fn touch(&self) -> io::Result<()> {
        File::options().write(true).open(&self.path)?.set_modified(SystemTime::now())
    }

    /// Reads it; `None`: there is none.
    ///
    /// # Errors
    /// It cannot be read, or says something else.
    pub(super) fn read(&self) -> io::Result<Option<Entry>> {
        let file = match File::open(&self.path) {
            Ok(file) => file,
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            Err(error) => return Err(error),
        };
        file.lock_shared()?;
        let text = io::read_to_string(&file)?;
        let age = SystemTime::now().duration_since(file.metadata()?.modified()?);
        let entry = parse(&text, age.map_or(0, |age| age.as_secs()));
        let odd = || io::Error::other(format!("expected PID, state and master, found {text:?}"));
        entry.map(Some).ok_or_else(odd)
    }

    /// Takes it away, if it is this process's own.
    pub(super) fn remove(&self, journal: &Journal) {
        if self.is_mine()
            && let Err(error) = fs::remove_file(&self.path)
        {
            journal.warning(format!("remove {}: {error}", self.path.display()));
        }
    }
}

fn parse(text: &str, age_s: u64) -> Option<Entry> {
    let mut parts = text.trim_end().split('\t');
    let pid = parts.next()?.parse().ok().filter(|pid| *pid > 1)?;
    let state = State::of_word(parts.next()?)?;
    let master = parts.next().and_then(|part| part.strip_prefix("master:"));
    Some(Entry { pid, state, master: master.unwrap_or_default().to_owned(), age_s })
}

/// How an application is by that file. `processes` are those whose process group is `pid`'s.
pub(super) fn of_file(
    entry: Option<Entry>,
    (is_running, children): (bool, Vec<i32>),
    ping_limit: u64,
    log: String,
) -> Health {
    let Some(entry) = entry else {
        let (by, master) = (String::new(), String::new());
        return Health { state: State::NotRunning, by, master, log: String::new(), notes: vec![] };
    };
    let by = format!("pid:{}", entry.pid);
    let (state, notes) = match (is_running, &children[..]) {
        (false, []) => (State::NotRunning, Vec::new()),
        (false, some) => {
            let pids: Vec<String> = some.iter().map(ToString::to_string).collect();
            (State::PartiallyRunning, vec![format!("child processes: {}", pids.join(", "))])
        }
        (true, _) if entry.state == State::PingOk && entry.age_s > ping_limit => {
            (State::TimestampOld, vec![format!("the last good ping was {} s ago", entry.age_s)])
        }
        (true, _) => (entry.state, Vec::new()),
    };
    Health { state, by, master: entry.master, log, notes }
}

impl Entry {
    /// The process that wrote it is gone, and another one has got its number: that began later.
    pub(super) fn is_of_another(&self) -> bool {
        age_of(self.pid).is_some_and(|age_s| age_s + SLACK_S < self.age_s)
    }
}

/// Both ages are whole seconds, by clocks of their own.
const SLACK_S: u64 = 2;

/// How long a process has been there, in seconds; `None`: it is not, or nobody can tell.
/// **Source:** proc_pid_stat(5), `starttime`: hundredths of a second since the host began.
fn age_of(pid: i32) -> Option<u64> {
    let stat = fs::read_to_string(format!("/proc/{pid}/stat")).ok()?;
    let began: u64 = stat.rsplit(')').next()?.split_whitespace().nth(19)?.parse().ok()?;
    let uptime = fs::read_to_string("/proc/uptime").ok()?;
    let uptime: f64 = uptime.split(' ').next()?.parse().ok()?;
    Some((uptime as u64).saturating_sub(began / 100))
}

/// Whether a process runs, and which others its group has.
pub(super) fn processes(pid: i32) -> (bool, Vec<i32>) {
    let numbers = fs::read_dir("/proc").into_iter().flatten().flatten();
    let numbers = numbers.filter_map(|entry| entry.file_name().to_str()?.parse::<i32>().ok());
    let (mut is_running, mut others) = (false, Vec::new());
    for number in numbers {
        let stat = fs::read_to_string(format!("/proc/{number}/stat")).unwrap_or_default();
        // Behind the name in brackets: state, parent, process group.
        let mut rest = stat.rsplit(')').next().unwrap_or_default().split_whitespace();
        let (state, group) = (rest.next(), rest.nth(1).and_then(|group| group.parse().ok()));
        if state.is_none_or(|state| state == "Z") {
            continue;
        }
        match number == pid {
            true => is_running = true,
            false if group == Some(pid) => others.push(number),
            false => {}
        }
    }
    (is_running, others)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn entry(state: State, age_s: u64) -> Entry {
        Entry { pid: 123, state, master: "host1".into(), age_s }
    }

    fn text(state: State, is_running: bool, children: &[i32], age_s: u64) -> (u8, String) {
        let there = (is_running, children.to_vec());
        let health = of_file(Some(entry(state, age_s)), there, 10, "/log/app1.log".into());
        (health.state.code(), health.text("app1"))
    }

    #[test]
    fn each_state_has_its_code_and_its_words() {
        let mut found = String::new();
        for state in State::ALL {
            let (code, said) = text(state, true, &[], 0);
            found += &format!("[{code}]\n{said}\n");
        }
        crate::golden::check("compat/states.txt", &found);
    }

    #[test]
    fn a_manager_that_is_gone_hangs_or_left_children_is_told_apart() {
        let stopped = (2, "app1 is stopped(2:NOT_RUNNING).".to_owned());
        assert_eq!(text(State::PingOk, false, &[], 0), stopped);
        assert_eq!(text(State::PingOk, false, &[124, 125], 0).0, 3);
        assert_eq!(text(State::PingOk, true, &[], 10).0, 0);
        let (code, said) = text(State::PingOk, true, &[], 11);
        assert_eq!(code, 32);
        assert!(said.contains("Maybe process hangs?"), "{said}");
        // Only pings are late: a failover may take its time.
        assert_eq!(text(State::FailoverRunning, true, &[], 99).0, 50);
        let none = of_file(None, (false, vec![]), 10, String::new());
        assert_eq!((none.state.code(), none.text("app1")), stopped);
    }

    #[test]
    fn the_file_reads_back_and_its_age_is_that_of_the_last_ping() {
        let dir = tempfile::tempdir().unwrap();
        let file = StatusFile::of(dir.path(), "app1");
        assert_eq!(file.read().unwrap(), None);
        file.write(State::FailoverRunning, "host1.example").unwrap();
        file.write(State::PingOk, "host1").unwrap();
        let pid = std::process::id();
        let text = fs::read_to_string(file.path()).unwrap();
        assert_eq!(text, format!("{pid}\t0:PING_OK\tmaster:host1"));
        let hour = std::time::Duration::from_secs(3600);
        let hour_ago = SystemTime::now() - hour;
        File::options().write(true).open(file.path()).unwrap().set_modified(hour_ago).unwrap();
        assert!(file.read().unwrap().unwrap().age_s >= 3600);
        file.touch().unwrap();
        assert!(file.read().unwrap().unwrap().age_s < 3600);
        fs::write(file.path(), "0\t0:PING_OK").unwrap();
        assert!(file.read().is_err(), "nobody is to kill process group 0");
    }

    #[test]
    fn this_process_is_found_running() {
        let pid = i32::try_from(std::process::id()).unwrap();
        assert!(processes(pid).0);
        assert_eq!(processes(i32::MAX), (false, vec![]));
    }
}
