//! Measures the managers' load, a switchover and a failover on a cluster of a given size, with network delay.
//!
//! `cargo bench --bench sizes -- --connections 5000`

#![allow(clippy::disallowed_methods)]

use std::{
    fs,
    path::PathBuf,
    thread,
    time::{Duration, Instant},
};

use anyhow::{Context, ensure};
use clap::Parser;
use conclave_lab::{Group, GroupSpec, Host, Lab, LabSpec, WriterSpec, lost_acked, now_us, sizes};
use serde_json::json;

const SOON: Duration = Duration::from_secs(300);

#[derive(Parser)]
struct Args {
    /// Idle connections to the primary.
    #[arg(long, default_value_t = 0)]
    connections: usize,
    /// Further accounts.
    #[arg(long, default_value_t = 0)]
    accounts: usize,
    /// Further tables.
    #[arg(long, default_value_t = 0)]
    tables: usize,
    /// Database servers.
    #[arg(long, default_value_t = 3)]
    servers: usize,
    /// The round trip between two hosts in milliseconds, as a multiple of 4.
    #[arg(long, default_value_t = 4)]
    round_trip_ms: u64,
    /// The duration of the idle measurement.
    #[arg(long, default_value_t = 30)]
    seconds: u64,
    /// The `conclave` program that is measured.
    #[arg(long, default_value = env!("CARGO_BIN_EXE_conclave"))]
    program: PathBuf,
    /// Prints the leader's debug log of the failover.
    #[arg(long)]
    log: bool,
    /// Given by `cargo bench`.
    #[arg(long, hide = true)]
    bench: bool,
}

fn main() -> anyhow::Result<()> {
    let args = Args::parse();
    let my_cnf = [
        "performance_schema_max_thread_instances=-1",
        "performance_schema_max_metadata_locks=-1",
        "performance_schema_consumer_events_statements_cpu=ON",
        "performance_schema_digests_size=1000",
        "innodb_buffer_pool_size=256M",
        "innodb_redo_log_capacity=128M",
        "max_connections=6000",
        "sync_relay_log=10000",
    ];
    let my_cnf = my_cnf.map(Into::into).into();
    let lab = Lab::up_replicated(LabSpec {
        servers: args.servers,
        performance_schema: true,
        my_cnf,
        ..LabSpec::default()
    })?;
    let (db1, db2, client) = (lab.host("db1")?, lab.host("db2")?, lab.host("client")?);
    sizes::prepare_job(&db1)?;
    sizes::add_accounts(&db1, args.accounts.max(1))?;
    sizes::add_tables(&db1, args.tables)?;
    let log_level = if args.log { "info,conclave=debug" } else { "info" }.into();
    let policy = vec!["heal = true".into()];
    let group =
        Group::start_all(&lab, GroupSpec { policy, log_level, ..GroupSpec::new(&args.program) })?;
    lab.delay_round_trips(args.round_trip_ms)?;

    let crowd = sizes::crowd(&client, &db1, args.connections)?;
    settle(&group)?;
    let (statements, cpu) = load(&db1, Duration::from_secs(args.seconds))?;
    let (rollback, switchover) = switchover(&lab, &group, &db1)?;
    drop(crowd);
    let _crowd = sizes::crowd(&client, &db2, args.connections)?;
    let failover = failover(&lab, &group, &db2, args.log)?;
    let figures = json!({
        "statements_per_minute": statements.round(),
        "statements_cpu_percent": cpu,
        "rollback_ms": rollback.as_millis(),
        "switchover_ms": switchover.as_millis(),
        "failover_ms": failover.as_millis(),
    });
    println!("{figures}");
    Ok(())
}

/// Waits until the audits have seen the present size.
fn settle(group: &Group<'_>) -> anyhow::Result<()> {
    thread::sleep(Duration::from_secs(6));
    group.wait_healthy(SOON)?;
    Ok(())
}

/// The statements per minute on an idle server, and their share of one core in percent.
fn load(server: &Host, span: Duration) -> anyhow::Result<(f64, f64)> {
    const DIGESTS: &str = "performance_schema.events_statements_summary_by_digest";
    server.sql(&format!("TRUNCATE {DIGESTS}"))?;
    thread::sleep(span);
    let sum = |column| {
        anyhow::Ok(
            server.sql_value(&format!("SELECT SUM({column}) FROM {DIGESTS}"))?.parse::<f64>()?,
        )
    };
    let (count, picoseconds) = (sum("COUNT_STAR")?, sum("SUM_CPU_TIME")?);
    let dearest = format!(
        "SELECT COUNT_STAR, SUM_CPU_TIME DIV 1e9, LEFT(DIGEST_TEXT, 100) FROM {DIGESTS} ORDER BY 2 DESC LIMIT 12"
    );
    server.sql(&dearest)?.iter().for_each(|row| eprintln!("{}", row.join("\t")));
    Ok((count * 60.0 / span.as_secs_f64(), picoseconds / 1e10 / span.as_secs_f64()))
}

fn client() -> WriterSpec {
    WriterSpec {
        op_deadline: Duration::from_secs(5),
        connect_deadline: Duration::from_millis(300),
        ..WriterSpec::default()
    }
}

/// The duration of the batch job's rollback, and the longest pause of writes in a switchover that ends this job.
fn switchover(
    lab: &Lab,
    group: &Group<'_>,
    primary: &Host,
) -> anyhow::Result<(Duration, Duration)> {
    let mut session = primary.session()?;
    session.sql(SOON, "BEGIN; UPDATE app.batch SET v = UUID()")?;
    let began = Instant::now();
    session.sql(SOON, "ROLLBACK")?;
    let rollback = began.elapsed();
    thread::scope(|scope| {
        scope.spawn(|| primary.sql_within(SOON, sizes::JOB));
        let began = Instant::now();
        while !sizes::has_job(primary) {
            ensure!(began.elapsed() < SOON, "the batch job does not run");
            thread::sleep(Duration::from_millis(200));
        }
        let mut writer = lab.write(&client())?;
        writer.wait_ok_after(0, SOON)?;
        group.expect("client", &["switchover", "app1", "--to", "db2", "--cut", "--yes"])?;
        writer.wait_ok_after(now_us(), SOON)?;
        Ok((rollback, writer.stop()?.longest_gap()))
    })
}

/// The time from the kill of the primary's mysqld to the first write on the new primary.
fn failover(
    lab: &Lab,
    group: &Group<'_>,
    primary: &Host,
    prints_log: bool,
) -> anyhow::Result<Duration> {
    let mut writer = lab.write(&client())?;
    settle(group)?;
    let log = group.log(&group.leader()?.context("a leader")?);
    let (before, at) = (fs::read_to_string(&log)?.len(), now_us());
    primary.signal_mysqld(conclave_lab::Signal::SIGKILL)?;
    let first = writer.wait_ok_after(now_us(), SOON)?;
    if prints_log {
        eprintln!("{}", &fs::read_to_string(&log)?[before..]);
    }
    let new = lab.host(group.cluster()?["primary"].as_str().context("a primary")?)?;
    ensure!(lost_acked(&writer.stop()?, &new)?.is_empty(), "acknowledged writes are lost");
    Ok(Duration::from_micros(first.completed_us - at))
}
