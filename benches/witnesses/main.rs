//! The cost of witnesses, on real servers.
//!
//! `cargo bench --bench witnesses -- throughput`: beside plain semi-sync and Group Replication.
//!
//! `cargo bench --bench witnesses -- failover`: two servers after `kill -9`.
//!
//! `cargo bench --bench witnesses -- density --clusters 100 --rate 0`: one witness with many clusters.

#![allow(clippy::disallowed_methods)]

mod density;
mod throughput;

use std::{path::PathBuf, time::Duration};

use anyhow::ensure;
use clap::{Parser, Subcommand};
use conclave_lab::{
    Group, GroupSpec, Lab, LabSpec, Witnessing, WriterSpec, lost_acked, now_us, witness::NAMES,
};
use serde_json::{Value, json};

const SOON: Duration = Duration::from_secs(180);

#[derive(Parser)]
struct Args {
    #[command(subcommand)]
    part: Option<Part>,
    /// The `conclave` program that is measured, if it is not the one that cargo has built.
    #[arg(long, global = true, default_value = env!("CARGO_BIN_EXE_conclave"))]
    program: PathBuf,
    /// Runs of each variant.
    #[arg(long, global = true, default_value_t = 3, value_parser = clap::value_parser!(u32).range(1..))]
    runs: u32,
    /// Length of a run.
    #[arg(long, global = true, default_value_t = 10, value_parser = clap::value_parser!(u64).range(1..))]
    seconds: u64,
    /// Leaves Group Replication out of the throughput.
    #[arg(long, global = true)]
    no_group_replication: bool,
    /// Given by `cargo bench`.
    #[arg(long, global = true, hide = true)]
    bench: bool,
}

#[derive(Subcommand)]
enum Part {
    /// sysbench's transactions per second. This is the default.
    Throughput,
    /// The time from `kill -9` to the next acknowledged write.
    Failover,
    /// The processor time and memory of one witness.
    Density {
        #[arg(long, default_value = "100", value_delimiter = ',')]
        clusters: Vec<u32>,
        /// Commits per second in each cluster.
        #[arg(long, default_value_t = 0)]
        rate: u32,
    },
}

fn main() -> anyhow::Result<()> {
    let args = Args::parse();
    let figures = match &args.part {
        None | Some(Part::Throughput) => throughput::compare(&args)?,
        Some(Part::Failover) => {
            let runs =
                (0..args.runs).map(|_| failover(&args)).collect::<anyhow::Result<Vec<f64>>>()?;
            json!({"median_ms": median(&runs), "runs_ms": runs})
        }
        Some(Part::Density { clusters, rate }) => clusters
            .iter()
            .map(|count| density::measure(&args, *count, *rate))
            .collect::<anyhow::Result<Value>>()?,
    };
    println!("{figures:#}");
    Ok(())
}

/// A group with witnesses, once all of them acknowledge.
fn group<'a>(args: &Args, lab: &'a Lab) -> anyhow::Result<Group<'a>> {
    let policy = vec!["needs_sync_relay_log = false".to_owned()];
    let group = Group::start_all(
        lab,
        GroupSpec { policy, witnessing: Witnessing::Mysql, ..GroupSpec::new(&args.program) },
    )?;
    for name in NAMES {
        group.wait_witness(name, "acknowledging", SOON)?;
    }
    group.wait_healthy(SOON)?;
    Ok(group)
}

/// Each run has a new lab, because the old primary would need a rebuild.
fn failover(args: &Args) -> anyhow::Result<f64> {
    let lab = Lab::up_replicated(LabSpec { servers: 2, ..LabSpec::default() })?;
    let _group = group(args, &lab)?;
    let mut writer = lab.write(&WriterSpec::default())?;
    writer.wait_ok_after(now_us() + 3_000_000, SOON)?;
    let killed = now_us();
    lab.host("db1")?.kill_mysqld()?;
    let ms = (writer.wait_ok_after(now_us(), SOON)?.completed_us - killed) as f64 / 1e3;
    ensure!(
        lost_acked(&writer.stop()?, &lab.host("db2")?)?.is_empty(),
        "acknowledged writes are lost"
    );
    eprintln!("{ms:7.0} ms");
    Ok(ms)
}

fn median(values: &[f64]) -> f64 {
    let mut sorted = values.to_vec();
    sorted.sort_by(f64::total_cmp);
    f64::midpoint(sorted[(sorted.len() - 1) / 2], sorted[sorted.len() / 2])
}
