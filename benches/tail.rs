//! How long does a rescue of a dead primary's log take, and which part of that is ours?
//!
//! `cargo bench --bench tail -- [--transactions N] [--bytes N] [--ours] [--bare] [--json FILE]` has a primary write
//! N transactions (200,000 by default, of 5,000 bytes each) that no replica receives, and kills it. Once
//! its log goes through `mysqlbinlog | mysql`, as a person would do it; once our managers fail over.
//! Both on the same machine, one after the other, with settings that do not wait for disks.
//!
//! What is ours is told by the new primary, not by the managers: it executes from the first commit of each part
//! to the last one, by the times in its binary log. All other time between the kill and the last commit is ours.

#![allow(clippy::disallowed_methods)]

use std::{
    fs,
    path::PathBuf,
    time::{Duration, Instant},
};

use anyhow::Context;
use chrono::{DateTime, Utc};
use clap::Parser;
use conclave_lab::{Group, GroupSpec, Host, Install, Lab, LabSpec};
use serde_json::{Value, json};

/// Generous: a slow machine writes and executes a gigabyte.
const SOON: Duration = Duration::from_secs(900);

#[derive(Parser)]
struct Args {
    /// Transactions that only the dead primary has
    #[arg(long, default_value_t = 200_000)]
    transactions: u64,
    /// Bytes of each
    #[arg(long, default_value_t = 5_000)]
    bytes: u64,
    /// Leave out `mysqlbinlog | mysql`
    #[arg(long)]
    ours: bool,
    /// Nothing is installed on the database hosts
    #[arg(long)]
    bare: bool,
    /// Write the figures here, too
    #[arg(long)]
    json: Option<PathBuf>,
    /// What cargo adds
    #[arg(long, hide = true)]
    bench: bool,
}

fn main() -> anyhow::Result<()> {
    let args = Args::parse();
    let by_hand = if args.ours { None } else { Some(by_hand(&args)?) };
    let ours = ours(&args)?;
    let figures = json!({
        "benchmark": "rescue of a tail that only a dead primary has",
        "transactions": args.transactions,
        "bytes_of_each": args.bytes,
        "installed_on_hosts": !args.bare,
        "mysqlbinlog_to_mysql_s": by_hand,
        "conclave": ours,
    });
    let text = serde_json::to_string_pretty(&figures)?;
    println!("{text}");
    if let Some(path) = args.json {
        fs::write(path, text + "\n")?;
    }
    Ok(())
}

/// A lab whose servers do not wait for their disks.
fn lab(managers: usize) -> anyhow::Result<Lab> {
    let my_cnf = [
        "sync_binlog=0",
        "innodb_flush_log_at_trx_commit=0",
        "sync_relay_log=0",
        "log_error_verbosity=3",
        "innodb_buffer_pool_size=256M",
        "innodb_redo_log_capacity=1G",
    ];
    let my_cnf = my_cnf.map(str::to_owned).to_vec();
    // As servers come.
    let relay_log_recovery = false;
    Ok(Lab::up_replicated(LabSpec { managers, my_cnf, relay_log_recovery, ..LabSpec::default() })?)
}

/// Makes the tail, in four sessions, and kills its server.
fn fill(lab: &Lab, args: &Args) -> anyhow::Result<Host> {
    let db1 = lab.host("db1")?;
    db1.sql("SET GLOBAL rpl_semi_sync_source_enabled = OFF")?;
    for replica in ["db2", "db3"] {
        lab.split("db1", replica)?;
    }
    db1.sql(
        "CREATE TABLE app.tail (id INT AUTO_INCREMENT PRIMARY KEY, b LONGBLOB); \
         CREATE PROCEDURE app.fill(IN n INT, IN size INT) BEGIN DECLARE i INT DEFAULT 0; \
         WHILE i < n DO INSERT INTO app.tail (b) VALUES (REPEAT(CHAR(i % 256), size)); \
         SET i = i + 1; END WHILE; END",
    )?;
    let call = format!("CALL app.fill({}, {})", args.transactions / 4, args.bytes);
    std::thread::scope(|scope| {
        let fill = || db1.sql_within(SOON, &call);
        let all: Vec<_> = (0..4).map(|_| scope.spawn(fill)).collect();
        all.into_iter().try_for_each(|one| one.join().expect("no panic").map(drop))
    })?;
    // All hosts share one disk here: what this one has yet to write would hold up the next.
    db1.run_within(SOON, "sync", &[""; 0], &[])?;
    Ok(db1)
}

/// What people do without a manager, from the dead server's own disk to a replica.
fn by_hand(args: &Args) -> anyhow::Result<f64> {
    let lab = lab(0)?;
    let db1 = fill(&lab, args)?;
    db1.kill_mysqld()?;
    let db2 = lab.host("db2")?;
    db2.sql("STOP REPLICA; SET GLOBAL super_read_only = OFF")?;
    let install = Install::ensure()?;
    let script = format!(
        "{} {}/data/binlog.[0-9]* | {} --no-defaults -uroot -S /run/mysqld/mysqld.sock --binary-mode",
        install.program("mysqlbinlog").display(),
        db1.srv().display(),
        install.program("mysql").display(),
    );
    let began = Instant::now();
    let done = db2.run_within(SOON, "sh", &["-c", &script], &[])?;
    let took = began.elapsed().as_secs_f64();
    anyhow::ensure!(done.status.success(), "{}", String::from_utf8_lossy(&done.stderr));
    is_whole(&db2, args)?;
    Ok(took)
}

fn is_whole(host: &Host, args: &Args) -> anyhow::Result<()> {
    let found = host.sql_within(SOON, "SELECT COUNT(*) FROM app.tail")?.concat().concat();
    anyhow::ensure!(found == args.transactions.to_string(), "{found} rows on {}", host.name());
    Ok(())
}

fn ours(args: &Args) -> anyhow::Result<Value> {
    let lab = lab(3)?;
    for host in lab.servers().iter().filter(|_| !args.bare) {
        host.install_conclave(env!("CARGO_BIN_EXE_conclave"))?;
    }
    let spec =
        GroupSpec { mode: "fenced".into(), ..GroupSpec::new(env!("CARGO_BIN_EXE_conclave")) };
    let mut group = Group::start_all(&lab, spec)?;
    let db1 = fill(&lab, args)?;
    let leader = group.leader()?.context("a leader")?;
    let pid = group.manager(&leader)?.pid();
    let before = largest_resident(pid)?;
    let killed_us = Utc::now().timestamp_micros();
    db1.kill_mysqld()?;
    let cluster = group.wait_cluster("the failover", SOON, |cluster| {
        // Asking takes processor time from the server.
        std::thread::sleep(Duration::from_secs(2));
        cluster["attempt"].is_null() && cluster["primary"] != "db1"
    })?;
    let new = lab.host(cluster["primary"].as_str().context("a primary")?)?;
    is_whole(&new, args)?;
    let report: Value =
        serde_json::from_str(&group.expect("client", &["report", "app1", "-o", "json"])?)?;
    let took = |goal: &str| {
        let steps = report["steps"].as_array().into_iter().flatten();
        let mut runs = steps.filter(|step| step["goal"] == goal).filter_map(|step| {
            step["runs"].as_array()?.last()?["took_us"].as_f64().map(|us| us / 1e6)
        });
        runs.next()
    };
    let parts = parts(&new)?;
    let seconds = |us: i64| us as f64 / 1e6;
    let executing = seconds(parts.iter().map(|(first, last)| last - first).sum());
    let total = seconds(parts.last().context("a part")?.1 - killed_us);
    let ends = [killed_us].into_iter().chain(parts.iter().map(|(_, last)| *last));
    let waits: Vec<f64> = ends.zip(&parts).map(|(end, (first, _))| seconds(first - end)).collect();
    Ok(json!({
        "total_s": total,
        "executing_s": executing,
        "ours_s": total - executing,
        "ours_percent_of_executing": (total - executing) / executing * 100.0,
        "read_log_s": took("read_log"),
        "rescue_s": took("rescue"),
        "wait_before_each_part_s": waits,
        "leader_largest_resident_mb": [before, largest_resident(pid)?],
    }))
}

/// When a server committed the first and the last transaction of each part, in microseconds of the wall clock.
fn parts(host: &Host) -> anyhow::Result<Vec<(i64, i64)>> {
    let log = fs::read_to_string(host.srv().join("error.log"))?;
    let starts = log.lines().filter(|it| it.contains("channel 'conclave_rescue' initialized"));
    let time =
        |line: &str| DateTime::parse_from_rfc3339(line.split(' ').next().unwrap_or_default());
    let starts = starts.map(|line| Ok(time(line)?.timestamp_micros()));
    let starts: Vec<i64> = starts.collect::<anyhow::Result<_>>()?;
    anyhow::ensure!(!starts.is_empty(), "its error log tells of no rescue");
    let script = format!(
        "{} --base64-output=decode-rows /srv/data/binlog.[0-9]* | \
         sed -n 's/^# immediate_commit_timestamp=\\([0-9]*\\).*/\\1/p'",
        Install::ensure()?.program("mysqlbinlog").display()
    );
    let commits = String::from_utf8(host.run_within(SOON, "sh", &["-c", &script], &[])?.stdout)?;
    let commits: Vec<i64> = commits.lines().map(str::parse).collect::<Result<_, _>>()?;
    let part = |commit: &i64| starts.partition_point(|start| start <= commit);
    let parts = commits.chunk_by(|one, next| part(one) == part(next)).filter(|it| part(&it[0]) > 0);
    Ok(parts.map(|commits| (commits[0], commits[commits.len() - 1])).collect())
}

fn largest_resident(pid: u32) -> anyhow::Result<f64> {
    let status = fs::read_to_string(format!("/proc/{pid}/status"))?;
    let line = status.lines().find_map(|line| line.strip_prefix("VmHWM:"));
    let number = line.and_then(|line| line.split_whitespace().next());
    Ok(number.unwrap_or_default().parse::<f64>()? / 1024.0)
}
