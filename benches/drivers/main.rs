//! Measures failovers and switchovers with PyMySQL, mysql2, Go's driver and HikariCP, and the cost of `conclave proxy`. Prints
//! one line of JSON for each part.
//!
//! `cargo bench --bench drivers -- faults switchovers cost memory short pool`. It installs the drivers, and needs sysbench and HAProxy.

#![allow(clippy::disallowed_methods)]

mod cost;
mod faults;
mod sessions;

use std::{collections::BTreeSet, time::Duration};

use anyhow::{Context, ensure};
use clap::{Parser, ValueEnum};
use conclave_lab::{
    Group, GroupSpec, Lab, LabSpec,
    drivers::{Drivers, Transaction, now_ms},
    mariadb, proxy,
};
use serde_json::{Value, json};

const SOON: Duration = Duration::from_secs(120);

#[derive(Parser)]
struct Args {
    /// The parts to measure.
    #[arg(value_enum, default_values = ["faults", "switchovers", "cost", "memory", "short", "pool"])]
    parts: Vec<Part>,
    /// The runs of each fault, and of each throughput measurement.
    #[arg(long, default_value_t = 3)]
    runs: usize,
    /// The number of switchovers.
    #[arg(long, default_value_t = 100)]
    switchovers: usize,
    /// Use MariaDB.
    #[arg(long)]
    mariadb: bool,
    /// The program to measure.
    #[arg(long, default_value = env!("CARGO_BIN_EXE_conclave"))]
    conclave: String,
    /// Given by `cargo bench`.
    #[arg(long, hide = true)]
    bench: bool,
}

#[derive(Clone, Copy, ValueEnum)]
enum Part {
    Faults,
    Switchovers,
    Cost,
    Memory,
    Short,
    Pool,
}

fn main() -> anyhow::Result<()> {
    let args = Args::parse();
    for part in &args.parts {
        let mut spec = LabSpec { performance_schema: true, ..LabSpec::with_default_sizes() };
        spec.unset.extend(["sync_relay_log", "innodb_log_buffer_size"].map(String::from));
        let lab =
            if args.mariadb { mariadb::up_semi_sync(spec)? } else { Lab::up_replicated(spec)? };
        let policy = vec!["last_failover_minutes = 0".to_owned()];
        let mut group =
            Group::start_all(&lab, GroupSpec { policy, ..GroupSpec::new(&args.conclave) })?;
        let proxy = group.proxy(&[])?;
        let report = match part {
            Part::Faults => faults::measure(&lab, &group, args.runs)?,
            Part::Switchovers => switchovers(&lab, &group, args.switchovers)?,
            Part::Cost => cost::measure(&lab, &mut group, args.runs)?,
            Part::Memory => sessions::memory(&lab, &group, proxy.pid())?,
            Part::Short => sessions::short(&lab, &mut group, proxy.pid(), args.runs)?,
            Part::Pool => sessions::pool(&lab, &group, args.runs)?,
        };
        println!("{report}");
    }
    Ok(())
}

/// A switchover's pause is the longest transaction that any worker has committed during it.
fn switchovers(lab: &Lab, group: &Group<'_>, count: usize) -> anyhow::Result<Value> {
    let drivers = Drivers::start(lab, proxy::WRITER, 50, &["0", "0"])?;
    await_workers(&drivers, 8)?;
    let mut starts = Vec::new();
    for _ in 0..count {
        starts.push(switch_over(group)?);
        std::thread::sleep(Duration::from_millis(500));
    }
    await_workers(&drivers, 8)?;
    starts.push(now_ms());
    let all = drivers.transactions()?;
    let during = |span: &[u64]| {
        all.iter()
            .filter(|it| it.error.is_empty() && (span[0]..span[1]).contains(&it.ended_ms))
            .map(|it| it.ended_ms - it.began_ms)
            .max()
    };
    let pauses: Vec<u64> = starts.windows(2).filter_map(during).collect();
    let errors: Vec<&str> =
        all.iter().filter(|it| !it.error.is_empty()).map(|it| it.error.as_str()).collect();
    ensure_none_lost(lab, group, &all)?;
    Ok(json!({
        "switchovers": count, "commits": all.len() - errors.len(), "errors": errors.len(), "kinds": BTreeSet::from_iter(errors),
        "longest_pause_ms": pauses.iter().max(), "median_pause_ms": median(pauses),
    }))
}

/// Switches over as soon as the managers allow it. Returns the start of the command that has succeeded.
fn switch_over(group: &Group<'_>) -> anyhow::Result<u64> {
    let first = now_ms();
    loop {
        let (began, output) = (now_ms(), group.cli("client", &["switchover", "app1", "--yes"])?);
        if output.status.success() {
            return Ok(began);
        }
        ensure!(
            began - first < SOON.as_millis() as u64,
            "{}",
            String::from_utf8_lossy(&output.stdout)
        );
    }
}

/// Waits until so many workers have committed a new transaction.
fn await_workers(drivers: &Drivers, count: usize) -> anyhow::Result<()> {
    let since = now_ms();
    loop {
        let all = drivers.transactions()?;
        let working: BTreeSet<_> = all
            .iter()
            .filter(|it| it.began_ms >= since && it.error.is_empty())
            .map(|it| it.worker)
            .collect();
        if working.len() == count {
            return Ok(());
        }
        let error = all.iter().rfind(|it| !it.error.is_empty());
        ensure!(now_ms() - since < 30_000, "only {working:?} commit; the last error is {error:?}");
        std::thread::sleep(Duration::from_millis(200));
    }
}

fn primary(group: &Group<'_>) -> anyhow::Result<String> {
    Ok(group.cluster()?["primary"].as_str().context("the cluster has no primary")?.to_owned())
}

fn ensure_none_lost(lab: &Lab, group: &Group<'_>, all: &[Transaction]) -> anyhow::Result<()> {
    let rows: BTreeSet<String> =
        lab.host(&primary(group)?)?.sql("SELECT id FROM app.t")?.into_iter().flatten().collect();
    let lost = all.iter().find(|it| it.error.is_empty() && !rows.contains(&it.row.to_string()));
    ensure!(lost.is_none(), "a committed transaction is lost: {lost:?}");
    Ok(())
}

fn median(mut values: Vec<u64>) -> Option<u64> {
    values.sort_unstable();
    values.get(values.len() / 2).copied()
}
