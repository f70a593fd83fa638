//! Four real MySQL drivers on the client's host. Their programs are in `tests/lab/drivers`.
//!
//! A program's arguments are the address, the pause between two transactions in milliseconds, and one number for each worker:
//! the seconds for which its transactions sleep on the server. After each transaction it prints the worker, the row's id, the
//! start and the end in milliseconds since 1970, and the error.

use std::fs;
use std::net::Ipv4Addr;
use std::path::PathBuf;
use std::process::Command;
use std::time::SystemTime;

use crate::error::{Context, Result};
use crate::host::Process;
use crate::install::{Install, run};
use crate::lab::Lab;

/// Installs the drivers if they are missing, and returns their folder.
///
/// # Errors
/// A registry cannot be reached.
pub fn install() -> Result<PathBuf> {
    install_by("install.sh", "drivers")
}

fn install_by(script: &str, name: &str) -> Result<PathBuf> {
    let (folder, script) = (
        Install::default_cache().join(name),
        format!("{}/drivers/{script}", env!("CARGO_MANIFEST_DIR")),
    );
    run(&format!("install the {name}"), Command::new(script).arg(&folder))?;
    Ok(folder)
}

/// The command for a class in this folder that uses HikariCP.
fn java(folder: &str, class: &str) -> String {
    let jars = ["HikariCP", "mariadb-java-client", "slf4j-api", "slf4j-nop"]
        .map(|it| format!(":/usr/share/java/{it}.jar"))
        .concat();
    format!("java -XX:TieredStopAtLevel=1 -XX:+UseSerialGC -cp {folder}{jars} {class}")
}

/// Installs four frameworks if they are missing, and returns their names and commands. `frameworks.sh` describes those.
///
/// # Errors
/// Debian's packages cannot be installed.
pub fn frameworks() -> Result<[(&'static str, String); 4]> {
    let folder = install_by("frameworks.sh", "frameworks")?.display().to_string();
    Ok([
        ("WordPress", format!("php {folder}/requests.php")),
        ("Django", format!("/usr/bin/python3 {folder}/requests.py")),
        ("Rails", format!("ruby -W0 {folder}/requests.rb")),
        ("HikariCP", java(&folder, "Requests")),
    ])
}

/// The clock of the drivers' output.
pub fn now_ms() -> u64 {
    SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default().as_millis() as u64
}

/// One transaction of one worker.
#[derive(Clone, Debug)]
pub struct Transaction {
    /// The driver's name, and the worker's number.
    pub worker: (&'static str, usize),
    /// The id of its row in `app.t`.
    pub row: u64,
    /// Its start, by [`now_ms`].
    pub began_ms: u64,
    /// Its end.
    pub ended_ms: u64,
    /// The driver's error; empty: it was committed.
    pub error: String,
}

/// The running drivers. Dropping this kills them.
#[derive(Debug)]
pub struct Drivers(Vec<(&'static str, PathBuf, Process)>);

impl Drivers {
    /// Starts each driver with one worker for each entry of `sleeps`.
    ///
    /// # Errors
    /// The drivers cannot be installed or started.
    pub fn start(lab: &Lab, address: Ipv4Addr, pause_ms: u64, sleeps: &[&str]) -> Result<Self> {
        let folder = install()?.display().to_string();
        let programs = [
            ("PyMySQL", format!("{folder}/python/bin/python {folder}/client.py")),
            ("mysql2", format!("node {folder}/client.js")),
            ("Go", format!("{folder}/client-go")),
            ("HikariCP", java(&folder, "Client")),
        ];
        let start = |(name, program): (&'static str, String)| {
            let log = lab.root().join(format!("{name}-{address}-{}.log", now_ms()));
            let script = format!(
                "exec {program} {address} {pause_ms} {} 2>{}.errors",
                sleeps.join(" "),
                log.display()
            );
            Ok((name, log.clone(), lab.host("client")?.spawn("sh", &["-c", &script], &[], &log)?))
        };
        programs.into_iter().map(start).collect::<Result<_>>().map(Self)
    }

    /// The transactions that have ended so far.
    ///
    /// # Errors
    /// A log cannot be read.
    pub fn transactions(&self) -> Result<Vec<Transaction>> {
        let mut out = Vec::new();
        for (name, log, _) in &self.0 {
            let text = fs::read_to_string(log).context(|| format!("read {}", log.display()))?;
            out.extend(text.split_inclusive('\n').filter_map(|line| {
                let mut words = line.strip_suffix('\n')?.splitn(5, ' ');
                let mut number = || words.next()?.parse::<u64>().ok();
                let (worker, row, began_ms, ended_ms) =
                    (number()? as usize, number()?, number()?, number()?);
                Some(Transaction {
                    worker: (*name, worker),
                    row,
                    began_ms,
                    ended_ms,
                    error: words.next()?.to_owned(),
                })
            }));
        }
        Ok(out)
    }
}
