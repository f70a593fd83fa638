//! `conclave node read-tail`, which managers call.

use std::{
    io::{self, Write},
    sync::atomic::{AtomicU64, Ordering},
};

use conclave_binlog::{
    Files, Need,
    tail::{PROTOCOL, Question, Said},
};

use super::{Done, Failure};
use crate::node::disk::Disk;

/// Bytes between two signs of life.
const STRIDE: u64 = 1 << 20;

/// Tell a manager what this host's binary log holds that others lack; changes nothing
#[derive(Debug, clap::Args)]
pub struct Args {
    /// What the manager speaks
    #[arg(long)]
    protocol: u32,
}

/// A disk that tells how much was read of it.
struct Telling(Disk, AtomicU64);

impl Files for Telling {
    async fn read(&self, file: &str, need: Need) -> Result<Vec<u8>, String> {
        let before = self.1.fetch_add(need.len as u64, Ordering::Relaxed);
        if (before + need.len as u64) / STRIDE > before / STRIDE {
            say(&Said::Read(before)).map_err(|error| format!("tell the manager: {error}"))?;
        }
        self.0.read(file, need).await
    }
}

fn say(said: &Said) -> io::Result<()> {
    writeln!(io::stdout(), "{}", serde_json::to_string(said)?)
}

pub(super) async fn run(args: Args) -> Done {
    if args.protocol != PROTOCOL {
        return Err(Failure::usage(format!(
            "expected --protocol {PROTOCOL}, found {}",
            args.protocol
        )));
    }
    let question: Question =
        serde_json::from_reader(io::stdin().lock()).map_err(Failure::refused)?;
    let disk = Telling(Disk::new(&question.dir), AtomicU64::new(0));
    let log = question.answer(&disk).await.map_err(Failure::refused)?;
    say(&Said::Found(log)).map_err(Failure::refused)?;
    Ok(0)
}
