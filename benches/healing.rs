//! Kills the primary again and again under sysbench, with the policy `heal` and without an operator.
//!
//! `cargo bench --bench healing -- --kills 20 --megabytes 5000`
//!
//! `cargo bench --bench healing -- --events switchover,kill,stop --megabytes 10000 --pool-mb 4096`

use std::path::PathBuf;

use anyhow::ensure;
use clap::Parser;
use conclave_lab::{
    GroupSpec,
    healing::{self, Event, Size},
};

#[derive(Parser)]
struct Args {
    /// How many primaries are killed.
    #[arg(long, default_value_t = 20)]
    kills: usize,
    /// Plays these events in place of the kills.
    #[arg(long, value_enum, value_delimiter = ',', conflicts_with = "kills")]
    events: Vec<Event>,
    /// Each server's buffer pool, in megabytes. Before each event, up to three quarters of the primary's become dirty.
    #[arg(long)]
    pool_mb: Option<u32>,
    /// The size of a further table, in megabytes.
    #[arg(long, default_value_t = 50)]
    megabytes: u32,
    /// The `conclave` program that is measured, if it is not the one that cargo has built.
    #[arg(long, default_value = env!("CARGO_BIN_EXE_conclave"))]
    program: PathBuf,
    /// Given by `cargo bench`.
    #[arg(long, hide = true)]
    bench: bool,
}

fn main() -> anyhow::Result<()> {
    let args = Args::parse();
    let events = if args.events.is_empty() { vec![Event::Kill; args.kills] } else { args.events };
    let size = Size { table_mb: args.megabytes, pool_mb: args.pool_mb };
    let played = healing::play_with(GroupSpec::new(&args.program), &events, size)?;
    println!("{}", serde_json::to_string_pretty(&played)?);
    ensure!(played.lost == 0, "{} acknowledged writes were lost", played.lost);
    Ok(())
}
