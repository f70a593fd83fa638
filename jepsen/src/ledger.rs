//! The finished runs of a folder, one line of JSON each. All totals are computed from this file, so they survive a
//! stop at any moment. A run that was interrupted has no line, and is played again.

use std::fs::{self, File};
use std::io::{Read, Write};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Instant;

use anyhow::{Context, ensure};
use serde::{Deserialize, Serialize};

use crate::checker::Verdict;
use crate::run::{self, Plan, Results};

const FILE: &str = "ledger.jsonl";

/// One finished run.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Entry {
    /// The SHA-256 of the `conclave` program.
    pub program: String,
    /// The run's length, with its setup.
    pub wall_seconds: u64,
    /// Its results.
    pub results: Results,
}

/// An open ledger. Only one process can have it open.
#[derive(Debug)]
pub struct Ledger {
    dir: PathBuf,
    file: File,
    /// The runs so far, oldest first.
    pub entries: Vec<Entry>,
}

impl Ledger {
    /// Opens the ledger of a folder, or begins one.
    ///
    /// # Errors
    /// The folder cannot be written, another process uses it, or the file is damaged.
    pub fn open(dir: &Path) -> anyhow::Result<Self> {
        fs::create_dir_all(dir).with_context(|| format!("make {}", dir.display()))?;
        let path = dir.join(FILE);
        let file = File::options().create(true).read(true).append(true).open(&path);
        let mut file = file.with_context(|| format!("open {}", path.display()))?;
        file.try_lock()
            .with_context(|| format!("another process is writing to {}", dir.display()))?;
        let mut bytes = Vec::new();
        file.read_to_end(&mut bytes)?;
        let (entries, length) =
            parse(&bytes).with_context(|| format!("read {}", path.display()))?;
        file.set_len(length as u64)?;
        Ok(Self { dir: dir.to_owned(), file, entries })
    }

    /// Reads a ledger, also while another process writes to it.
    ///
    /// # Errors
    /// The folder has no ledger, or the file is damaged.
    pub fn read(dir: &Path) -> anyhow::Result<Vec<Entry>> {
        let path = dir.join(FILE);
        let read = || parse(&fs::read(&path)?);
        Ok(read().with_context(|| format!("read {}", path.display()))?.0)
    }

    /// Plays a run in the folder `seed-N`, and records it. Only a run that is not valid keeps its history.
    ///
    /// # Errors
    /// The files cannot be written.
    pub fn play(&mut self, plan: &Plan) -> anyhow::Result<Results> {
        let (began, dir) = (Instant::now(), self.dir.join(format!("seed-{}", plan.seed)));
        let program = checksum(&plan.program)?;
        let results = run::run(plan, Some(&dir))?;
        self.add(Entry {
            program,
            wall_seconds: began.elapsed().as_secs(),
            results: results.clone(),
        })?;
        if results.verdict == Verdict::Valid {
            for name in ["record.json", "history.edn"] {
                fs::remove_file(dir.join(name)).with_context(|| format!("remove {name}"))?;
            }
        }
        Ok(results)
    }

    /// The seed after the highest one so far, and at least `first`.
    pub fn next_seed(&self, first: u64) -> u64 {
        self.entries.iter().map(|entry| entry.results.seed + 1).fold(first, u64::max)
    }

    fn add(&mut self, entry: Entry) -> anyhow::Result<()> {
        let line = serde_json::to_string(&entry)? + "\n";
        let written = self.file.write_all(line.as_bytes()).and_then(|()| self.file.sync_all());
        written.with_context(|| format!("write to {}", self.dir.join(FILE).display()))?;
        self.entries.push(entry);
        Ok(())
    }
}

/// The entries, and the length of their lines. A last line without its end was interrupted.
fn parse(bytes: &[u8]) -> anyhow::Result<(Vec<Entry>, usize)> {
    let length = bytes.iter().rposition(|byte| *byte == b'\n').map_or(0, |at| at + 1);
    let entries = serde_json::Deserializer::from_slice(&bytes[..length]).into_iter();
    Ok((entries.collect::<Result<_, _>>()?, length))
}

fn checksum(program: &Path) -> anyhow::Result<String> {
    let output = Command::new("sha256sum").arg(program).output().context("run sha256sum")?;
    ensure!(output.status.success(), "cannot read {}", program.display());
    Ok(String::from_utf8_lossy(&output.stdout).chars().take(64).collect())
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;
    use crate::run::Counts;

    pub(crate) fn entry(seed: u64, variant: &str, verdict: Verdict, failovers: u64) -> Entry {
        let counts = Counts {
            failovers,
            inserts: [("acknowledged".into(), 100)].into(),
            ..Counts::default()
        };
        let results = Results {
            nemesis: "kill".into(),
            variant: variant.into(),
            seed,
            verdict,
            findings: Vec::new(),
            counts,
        };
        Entry { program: "ab".into(), wall_seconds: 60, results }
    }

    #[test]
    fn runs_survive_a_stop_in_the_middle_of_a_line_and_a_second_writer_is_refused() {
        let dir = tempfile::tempdir().unwrap();
        let runs =
            [entry(7, "quorum", Verdict::Violation, 1), entry(8, "fenced", Verdict::Valid, 2)];
        let mut ledger = Ledger::open(dir.path()).unwrap();
        ledger.add(runs[0].clone()).unwrap();
        ledger.file.write_all(b"{\"program\":").unwrap();
        assert!(Ledger::open(dir.path()).unwrap_err().to_string().contains("another process"));
        assert_eq!(Ledger::read(dir.path()).unwrap(), runs[..1]);
        drop(ledger);
        let mut ledger = Ledger::open(dir.path()).unwrap();
        assert_eq!([ledger.next_seed(1), ledger.next_seed(20)], [8, 20]);
        ledger.add(runs[1].clone()).unwrap();
        assert_eq!(Ledger::read(dir.path()).unwrap(), runs);
    }
}
