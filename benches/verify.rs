//! Times `conclave verify` beside pt-table-checksum, and measures sysbench's throughput during a pass. Both programs have their defaults.
//!
//! `CONCLAVE_LAB_MYSQL=8.0 cargo bench --bench verify -- --rows 200000`
//!
//! It needs the packages `percona-toolkit` and `sysbench`. Debian 12's pt-table-checksum knows no later release than MySQL 8.0.

// A benchmark measures real time.
#![allow(clippy::disallowed_methods)]

use std::{
    path::PathBuf,
    time::{Duration, Instant},
};

use anyhow::{Context, ensure};
use clap::Parser;
use conclave_lab::{Group, GroupSpec, Host, Lab, LabSpec, sysbench::Sysbench};

const LIMIT: Duration = Duration::from_secs(1800);

#[derive(Parser)]
struct Args {
    /// The rows of the table, which has sysbench's columns. A million rows are about 220 MB.
    #[arg(long, default_value_t = 200_000)]
    rows: u64,
    /// The runs of each program, in turn.
    #[arg(long, default_value_t = 3)]
    rounds: usize,
    /// The length of each run of sysbench; 0: none.
    #[arg(long, default_value_t = 0)]
    sysbench_seconds: u64,
    /// The clients of sysbench.
    #[arg(long, default_value_t = 40)]
    clients: u32,
    /// The round trip between the servers during sysbench in milliseconds, as a multiple of 4.
    #[arg(long, default_value_t = 4)]
    round_trip_ms: u64,
    /// The `conclave` program that is measured, if it is not the one that cargo has built.
    #[arg(long, default_value = env!("CARGO_BIN_EXE_conclave"))]
    program: PathBuf,
    /// Given by `cargo bench`.
    #[arg(long, hide = true)]
    bench: bool,
}

/// The rows bypass the binlog, so the replicas need not apply them.
fn fill(server: &Host, rows: u64) -> anyhow::Result<()> {
    let was_read_only = server.sql_value("SELECT @@super_read_only")?;
    server.sql(
        "SET GLOBAL super_read_only = OFF; SET sql_log_bin = 0; CREATE DATABASE shop;
         CREATE TABLE shop.orders (id INT PRIMARY KEY, k INT NOT NULL, c CHAR(120) NOT NULL, pad CHAR(60) NOT NULL)",
    )?;
    for first in (0..rows).step_by(100_000) {
        server.sql_within(LIMIT, &format!(
            "USE shop; SET sql_log_bin = 0, cte_max_recursion_depth = 100000; INSERT INTO orders \
             WITH RECURSIVE n (i) AS (SELECT {first} + 1 UNION ALL SELECT i + 1 FROM n WHERE i < {}) \
             SELECT i, i * 7, LPAD(i, 119, '31415-'), LPAD(i, 59, '27182-') FROM n",
            rows.min(first + 100_000)
        ))?;
    }
    server.sql_within(LIMIT, &format!("SET sql_log_bin = 0; ANALYZE TABLE shop.orders; SET GLOBAL super_read_only = {was_read_only}"))?;
    Ok(())
}

/// pt-table-checksum is done once the replicas have applied its statements.
fn checksum(servers: &[Host]) -> anyhow::Result<()> {
    let args = [
        "--socket=/run/mysqld/mysqld.sock",
        "--user=root",
        "--databases=shop",
        "--recursion-method=none",
        "--no-version-check",
    ];
    let output = servers[0].run_within(LIMIT, "pt-table-checksum", &args, b"")?;
    ensure!(output.status.success(), "pt-table-checksum has failed: {output:?}");
    let executed = servers[0].sql_value("SELECT @@global.gtid_executed")?;
    servers.iter().try_for_each(|it| {
        it.sql_within(LIMIT, &format!("DO WAIT_FOR_EXECUTED_GTID_SET('{executed}')")).map(drop)
    })?;
    Ok(())
}

fn seconds(work: impl FnOnce() -> anyhow::Result<()>) -> anyhow::Result<f64> {
    let began = Instant::now();
    work().map(|()| began.elapsed().as_secs_f64())
}

fn print(name: &str, mut values: Vec<f64>) {
    println!("{name}: {values:.2?}");
    values.sort_by(f64::total_cmp);
    println!("  median {:.2}", values[values.len() / 2]);
}

fn peak_kb(group: &mut Group<'_>) -> anyhow::Result<String> {
    let leader = group.leader()?.context("no leader")?;
    let status =
        std::fs::read_to_string(format!("/proc/{}/status", group.manager(&leader)?.pid()))?;
    Ok(status.lines().find_map(|it| it.strip_prefix("VmHWM:")).context("no VmHWM")?.trim().into())
}

fn main() -> anyhow::Result<()> {
    let args = Args::parse();
    ensure!(args.rounds > 0, "--rounds must be 1 or more");
    let lab = Lab::up_replicated(LabSpec::with_default_sizes().hardened_by(&args.program)?)?;
    let servers = lab.servers();
    servers.iter().try_for_each(|it| fill(it, args.rows))?;
    let mut group = Group::start_all(&lab, GroupSpec::new(&args.program))?;
    println!("the leader's peak memory before: {}", peak_kb(&mut group)?);

    let (mut ours, mut theirs) = (Vec::new(), Vec::new());
    for _ in 0..args.rounds {
        ours.push(seconds(|| {
            Ok(group.expect("client", &["verify", "app1", "--schema", "shop"]).map(drop)?)
        })?);
        theirs.push(seconds(|| checksum(&servers))?);
    }
    print("conclave verify, seconds", ours);
    print("pt-table-checksum, seconds", theirs);
    println!("the leader's peak memory after: {}", peak_kb(&mut group)?);

    if args.sysbench_seconds > 0 {
        let (sysbench, length) =
            (Sysbench::prepare(&lab, 2, 50_000)?, Duration::from_secs(args.sysbench_seconds));
        // A packet is delayed as it leaves a host, and as it enters one.
        for host in servers.iter().filter(|_| args.round_trip_ms > 0) {
            lab.delay(&host.name(), args.round_trip_ms / 4)?;
        }
        let (mut alone, mut beside) = (Vec::new(), Vec::new());
        let level = || -> anyhow::Result<()> {
            let executed = servers[0].sql_value("SELECT @@global.gtid_executed")?;
            Ok(servers.iter().try_for_each(|it| {
                it.sql_within(LIMIT, &format!("DO WAIT_FOR_EXECUTED_GTID_SET('{executed}')"))
                    .map(drop)
            })?)
        };
        for _ in 0..args.rounds {
            level()?;
            alone.push(sysbench.measure(args.clients, length)?);
            level()?;
            let _command = group.start_cli("m1", &["verify", "app1", "--schema", "shop"])?;
            group.wait_cluster("the pass", LIMIT, |it| it["verify"].is_object())?;
            beside.push(sysbench.measure(args.clients, length)?);
            println!("the pass after that run: {}", group.cluster()?["verify"]);
            group
                .expect("client", &["verify", "app1", "--cancel"])
                .context("the pass has ended before sysbench; raise --rows")?;
        }
        print("sysbench alone, transactions per second", alone);
        print("sysbench beside a pass", beside);
    }
    Ok(())
}
