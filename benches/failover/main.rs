//! How long is a real cluster without a primary? From the fault to the first acknowledged write on
//! the new one, seen by a client that writes every 2 ms through the address.
//!
//! `cargo bench --bench failover -- --runs 20 --fault kill --json kill.json`
//!
//! Faults: `kill` (SIGKILL to mysqld), `abort` (SIGABRT, as in a crash of mysqld's own), `stop` (SIGSTOP),
//! `poweroff` (the primary's host), `leader`
//! (primary and leading manager in the same instant), `midway` (the leader in the middle of the
//! failover), `backlog` (SIGKILL while both replicas have `--backlog` transactions to apply),
//! `noise` (no fault: 5 % packet loss, delays of up to 50 ms and pauses of up to 3 s on
//! the managers' side for `--minutes`, which must not lead to a failover), `idle` (no fault; with
//! `--guards` also what leases cost).

#![allow(clippy::disallowed_methods)]

mod backlog;
mod pool;

use std::{
    fs,
    path::{Path, PathBuf},
    process::ExitCode,
    time::{Duration, Instant, SystemTime},
};

use anyhow::{Context, bail};
use clap::{Parser, ValueEnum};
use conclave_lab::{
    Group, GroupSpec, Host, Lab, LabSpec, PORT, Process, Signal, Watchdog, Writer, WriterSpec,
    lost_acked, now_us, proxy, sysbench::Sysbench,
};
use serde::Serialize;
use serde_json::Value;

/// Generous: a server that is made new has everything to fetch.
const SOON: Duration = Duration::from_secs(180);

#[derive(Parser)]
struct Args {
    /// How often.
    #[arg(long, default_value_t = 5)]
    runs: usize,
    /// What happens to the primary.
    #[arg(long, value_enum, default_value = "kill")]
    fault: Fault,
    /// Where the figures go; standard output without it.
    #[arg(long)]
    json: Option<PathBuf>,
    /// Length of `noise` and `idle`.
    #[arg(long, default_value_t = 1)]
    minutes: u64,
    /// Every server's host has a guard, in mode `fenced`.
    #[arg(long)]
    guards: bool,
    /// Further policy lines; the last-failover interval is 0 in any case.
    #[arg(long)]
    policy: Vec<String>,
    /// Transactions that the replicas have not applied at the fault `backlog`.
    #[arg(long, default_value_t = 8_000)]
    backlog: u64,
    /// With the fault `backlog`, both replicas use all cores. Otherwise each has a core of its own, in place of a host.
    #[arg(long)]
    shared_cores: bool,
    /// Megabytes that are added to every server's binlog before each fault.
    #[arg(long, default_value_t = 0)]
    binlog_mb: usize,
    /// Before each fault, the primary gets a warm buffer pool of so many gigabytes.
    #[arg(long)]
    pool_gb: Option<u64>,
    /// sysbench's `oltp_write_only` runs with so many threads, from 2 s before each fault.
    #[arg(long)]
    sysbench: Option<u32>,
    /// The round trip among servers and managers at each fault, in milliseconds, as a multiple of 4.
    #[arg(long, default_value_t = 0)]
    round_trip_ms: u64,
    /// A second client writes through `conclave proxy`.
    #[arg(long)]
    proxy: bool,
    /// The client's connect timeout in milliseconds.
    #[arg(long, default_value_t = 100)]
    connect_ms: u64,
    /// The `conclave` program that is measured, if it is not the one that cargo has built.
    #[arg(long, default_value = env!("CARGO_BIN_EXE_conclave"))]
    program: PathBuf,
    /// Another `conclave` program, such as the released one. It plays the same runs in a lab of its own.
    #[arg(long)]
    against: Option<PathBuf>,
    /// Repeats the runs so many times, each time in a new lab. The two programs take turns, so that a change in the
    /// machine's speed affects both.
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u32).range(1..))]
    turns: u32,
    /// The managers' log level. With `debug` or `info,conclave=debug`, the leader's log of each run is printed.
    #[arg(long, default_value = "info")]
    log_level: String,
    /// Given by `cargo bench`.
    #[arg(long, hide = true)]
    bench: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum, Serialize)]
#[serde(rename_all = "snake_case")]
enum Fault {
    Kill,
    Abort,
    Stop,
    Poweroff,
    Leader,
    Midway,
    Backlog,
    Noise,
    Idle,
}

/// One failover, in milliseconds. The parts add up to the total but for the client's own share.
#[derive(Clone, Debug, Serialize)]
struct Run {
    total_ms: f64,
    /// The total for the proxy's client.
    #[serde(skip_serializing_if = "Option::is_none")]
    proxy_ms: Option<f64>,
    detect_ms: f64,
    verdict_ms: f64,
    freeze_ms: Option<f64>,
    recover_ms: Option<f64>,
    promote_ms: Option<f64>,
    publish_ms: Option<f64>,
    /// The fewest transactions that a replica had not applied at the fault `backlog`.
    #[serde(skip_serializing_if = "Option::is_none")]
    backlog: Option<u64>,
    from: String,
    to: String,
}

/// One line with the median of each figure of these runs.
fn medians(runs: &[Run]) -> String {
    let median = |name: &str, figure: fn(&Run) -> Option<f64>| {
        let mut all: Vec<f64> = runs.iter().filter_map(figure).collect();
        all.sort_by(f64::total_cmp);
        percentile(&all, 0.50).map(|ms| format!("{name} {ms:.0} ms"))
    };
    let figures = [
        median("VIP", |run| Some(run.total_ms)),
        median("proxy", |run| run.proxy_ms),
        median("detect", |run| Some(run.detect_ms)),
        median("vote", |run| Some(run.verdict_ms)),
        median("freeze", |run| run.freeze_ms),
        median("recover", |run| run.recover_ms),
        median("promote", |run| run.promote_ms),
        median("publish", |run| run.publish_ms),
    ];
    figures.into_iter().flatten().collect::<Vec<_>>().join(", ")
}

#[derive(Serialize)]
struct Figures {
    fault: Fault,
    runs: Vec<Run>,
    p50_ms: Option<f64>,
    p99_ms: Option<f64>,
    lost_acked: usize,
    false_failovers: u64,
    minutes: Option<u64>,
    /// Of each manager: largest resident set, share of one core, bytes written a second.
    managers: Vec<Usage>,
    /// The same of each guard.
    guards: Vec<Usage>,
    /// Between each guard and all managers, both ways, with the headers of TCP and IP.
    leases_bytes_per_s: Vec<f64>,
    settings: Value,
    machine: Value,
    /// The figures of the program of `--against`.
    #[serde(skip_serializing_if = "Option::is_none")]
    against: Option<Box<Figures>>,
}

impl Figures {
    /// The figures of all turns together, with their percentiles.
    fn total(turns: Vec<Self>) -> Option<Self> {
        let sum = turns.into_iter().reduce(|mut sum, turn| {
            sum.runs.extend(turn.runs);
            sum.lost_acked += turn.lost_acked;
            sum.false_failovers += turn.false_failovers;
            sum.managers.extend(turn.managers);
            sum.guards.extend(turn.guards);
            sum.leases_bytes_per_s.extend(turn.leases_bytes_per_s);
            sum
        })?;
        let mut totals: Vec<f64> = sum.runs.iter().map(|run| run.total_ms).collect();
        totals.sort_by(f64::total_cmp);
        Some(Self { p50_ms: percentile(&totals, 0.50), p99_ms: percentile(&totals, 0.99), ..sum })
    }
}

#[derive(Clone, Debug, Serialize)]
struct Usage {
    of: String,
    rss_mb: f64,
    cpu_percent: f64,
    written_bytes_per_s: f64,
}

fn main() -> ExitCode {
    match run(&Args::parse()) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("failover: {error:#}");
            ExitCode::FAILURE
        }
    }
}

fn run(args: &Args) -> anyhow::Result<()> {
    let (mut ours, mut theirs) = (Vec::new(), Vec::new());
    for _ in 0..args.turns {
        ours.push(measure(args, &args.program)?);
        if let Some(other) = &args.against {
            theirs.push(measure(args, other)?);
        }
    }
    let mut figures = Figures::total(ours).context("a turn")?;
    figures.against = Figures::total(theirs).map(Box::new);
    eprintln!("medians of {}: {}", args.program.display(), medians(&figures.runs));
    if let Some((other, theirs)) = args.against.as_ref().zip(figures.against.as_ref()) {
        eprintln!("medians of {}: {}", other.display(), medians(&theirs.runs));
    }
    let text = serde_json::to_string_pretty(&figures)?;
    match &args.json {
        Some(path) => fs::write(path, text).context("write the figures")?,
        None => println!("{text}"),
    }
    let Figures { lost_acked, false_failovers, .. } = figures;
    if lost_acked > 0 || false_failovers > 0 {
        bail!("{lost_acked} acknowledged writes lost, {false_failovers} false failovers");
    }
    Ok(())
}

fn measure(args: &Args, program: &Path) -> anyhow::Result<Figures> {
    eprintln!("{}", program.display());
    let has_backlog = args.fault == Fault::Backlog;
    let lab = Lab::up_replicated(if has_backlog {
        LabSpec::with_default_sizes()
    } else {
        LabSpec::default()
    })?;
    let sysbench = args.sysbench.map(|_| Sysbench::prepare(&lab, 2, 10_000)).transpose()?;
    let mut policy = vec!["last_failover_minutes = 0".to_owned()];
    policy.extend(args.policy.iter().cloned());
    let mode = if args.guards { "fenced" } else { "quorum" }.to_owned();
    let spec =
        GroupSpec { policy, mode, log_level: args.log_level.clone(), ..GroupSpec::new(program) };
    let mut group = Group::start_all(&lab, spec)?;
    let connect_deadline = Duration::from_millis(args.connect_ms);
    let client = WriterSpec { connect_deadline, ..WriterSpec::default() };
    let mut writers = vec![lab.write(&client)?];
    let _proxy = args.proxy.then(|| group.proxy(&[])).transpose()?;
    if args.proxy {
        writers.push(lab.write(&WriterSpec { address: proxy::WRITER, ..client })?);
    }
    await_writes(&mut writers)?;
    let mut runs = Vec::new();
    let mut quietly = Quiet::default();
    match args.fault {
        Fault::Noise | Fault::Idle => quietly = quiet(&lab, &mut group, args)?,
        Fault::Kill
        | Fault::Abort
        | Fault::Stop
        | Fault::Poweroff
        | Fault::Leader
        | Fault::Midway
        | Fault::Backlog => {
            for number in 1..=args.runs {
                let run = one(&lab, &mut group, &mut writers, sysbench.as_ref(), args);
                let run = run.inspect_err(|_| eprintln!("{}", group.last_words()));
                let run = run.with_context(|| format!("run {number}"))?;
                let figures = medians(std::slice::from_ref(&run));
                eprintln!("{number:>3}  {} -> {}  {figures}", run.from, run.to);
                runs.push(run);
            }
        }
    }
    let cluster = group.restart_until_healthy(SOON)?;
    let false_failovers = cluster["epoch"].as_u64().unwrap_or(0).saturating_sub(runs.len() as u64);
    let histories = writers.into_iter().map(Writer::stop).collect::<Result<Vec<_>, _>>()?;
    let primary = lab.host(cluster["primary"].as_str().context("a primary")?)?;
    let executed = primary.sql_value("SELECT @@global.gtid_executed")?;
    let mut lost = 0;
    for server in lab.servers() {
        let wait = format!("SELECT WAIT_FOR_EXECUTED_GTID_SET('{executed}', 180)");
        // A server that was made new just now has everything to fetch.
        let waited = server.sql_within(Duration::from_secs(200), &wait)?;
        if waited != [["0"]] {
            bail!("{} did not catch up within 180 s: no verdict ({waited:?})", server.name());
        }
        let mut missing = Vec::new();
        for history in &histories {
            missing.extend(lost_acked(history, &server)?);
        }
        if !missing.is_empty() {
            let (from, to) = (missing[0], missing[missing.len() - 1]);
            let count = missing.len();
            eprintln!("{}: {count} missing, {from} to {to}", server.name());
            eprintln!("{}", group.last_words());
        }
        lost = lost.max(missing.len());
    }
    Ok(Figures {
        fault: args.fault,
        p50_ms: None,
        p99_ms: None,
        runs,
        lost_acked: lost,
        false_failovers,
        minutes: matches!(args.fault, Fault::Noise | Fault::Idle).then_some(args.minutes),
        managers: quietly.managers,
        guards: quietly.guards,
        leases_bytes_per_s: quietly.leases_bytes_per_s,
        settings: settings(&group)?,
        machine: machine(),
        against: None,
    })
}

/// Writes about `mb` megabytes of row events on the primary, and waits until the replicas have logged them.
fn fill_binlogs(lab: &Lab, primary: &str, mb: usize) -> anyhow::Result<()> {
    let host = lab.host(primary)?;
    host.sql("CREATE DATABASE IF NOT EXISTS filler; CREATE TABLE IF NOT EXISTS filler.t (b BLOB) ENGINE = BLACKHOLE")?;
    let insert = "INSERT INTO filler.t WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n \
        WHERE i < 1000) SELECT REPEAT('x', 1000) FROM n;";
    host.sql_within(SOON, &insert.repeat(mb))?;
    Ok(lab.await_replicas(primary, SOON)?)
}

/// Waits until each client has made a new write.
fn await_writes(writers: &mut [Writer]) -> anyhow::Result<()> {
    for writer in writers {
        writer.wait_ok_after(now_us(), SOON)?;
    }
    Ok(())
}

/// One fault, its failover, and the way back to three healthy servers. The first writer uses the VIP.
fn one(
    lab: &Lab,
    group: &mut Group<'_>,
    writers: &mut [Writer],
    sysbench: Option<&Sysbench<'_>>,
    args: &Args,
) -> anyhow::Result<Run> {
    let fault = args.fault;
    lab.delay_round_trips(args.round_trip_ms)?;
    let healthy = group.restart_until_healthy(SOON)?;
    let from = healthy["primary"].as_str().context("a primary")?.to_owned();
    let epoch = healthy["epoch"].as_u64().context("an epoch")?;
    let leader = group.leader()?.context("a leader")?;
    let host = lab.host(&from)?;
    let _pool = args.pool_gb.map(|gigabytes| pool::warm(&host, gigabytes)).transpose()?;
    if args.pool_gb.is_some() {
        group.restart_until_healthy(SOON)?;
    }
    await_writes(writers)?;
    // The cluster is healthy before the last primary has caught up. The fault `backlog` measures lagging replicas.
    lab.await_replicas(&from, SOON)?;
    if args.binlog_mb > 0 {
        fill_binlogs(lab, &from, args.binlog_mb)?;
        group.restart_until_healthy(SOON)?;
    }
    let build = || backlog::build(lab, &from, args.backlog, args.shared_cores);
    let backlog = (fault == Fault::Backlog).then(build).transpose()?;
    let load = sysbench.zip(args.sysbench).map(|(it, threads)| it.keep_running(threads, 0));
    let load = load.transpose()?;
    if load.is_some() {
        std::thread::sleep(Duration::from_secs(2));
    }
    let log = group.log(&leader);
    let before = fs::read_to_string(&log)?.len();
    // Time of the fault: the moment before it is injected.
    let (at, wall) = (now_us(), wall_ms());
    match fault {
        Fault::Kill | Fault::Backlog => host.signal_mysqld(Signal::SIGKILL)?,
        Fault::Abort => host.signal_mysqld(Signal::SIGABRT)?,
        Fault::Stop => host.signal_mysqld(Signal::SIGSTOP)?,
        Fault::Poweroff => host.power_off()?,
        Fault::Leader => {
            group.manager(&leader)?.signal(Signal::SIGKILL)?;
            host.signal_mysqld(Signal::SIGKILL)?;
        }
        Fault::Midway => {
            host.signal_mysqld(Signal::SIGKILL)?;
            wait_for_log(&log, before, "goal=\"follow\"")?;
            group.manager(&leader)?.signal(Signal::SIGKILL)?;
        }
        Fault::Noise | Fault::Idle => bail!("no fault to inject"),
    }
    // The old primary may still answer after `at`, and the new one before the old process has ended.
    let mut pauses = Vec::new();
    for writer in writers {
        pauses.push((writer.wait_ok_elsewhere(&host, at, SOON)?.completed_us - at) as f64 / 1e3);
    }
    drop(load);
    if matches!(fault, Fault::Leader | Fault::Midway) {
        group.kill(&leader)?;
        group.start(&leader)?;
    }
    let id = format!("app1-{}", epoch + 1);
    group.wait_cluster("the attempt to close", SOON, |cluster| cluster["attempt"].is_null())?;
    if args.log_level.contains("debug") {
        eprintln!(
            "fault at {wall} ms\n{}",
            &fs::read_to_string(&log)?.get(before..).unwrap_or_default()
        );
    }
    let report: Value =
        serde_json::from_str(&group.expect("client", &["report", &id, "-o", "json"])?)?;
    match fault {
        Fault::Poweroff => host.power_on(true)?,
        Fault::Kill | Fault::Abort | Fault::Leader | Fault::Midway | Fault::Backlog => {
            let has_ended = || host.mysqld_pid().is_ok_and(|pid| pid.is_none());
            conclave_lab::wait("mysqld to end", SOON, Duration::from_millis(20), has_ended);
            host.start_mysqld()?;
        }
        // The managers start a mysqld that their fence has killed.
        Fault::Stop | Fault::Noise | Fault::Idle => {}
    }
    let to = report["new_primary"].as_str().context("a new primary")?.to_owned();
    readmit(group, &host, &lab.host(&to)?, &from)?;
    let proxy_ms = pauses.get(1).copied();
    Ok(Run { backlog, proxy_ms, ..parts(&report, wall, pauses[0], from, to) })
}

/// A killed primary often has one transaction that nobody received: it is quarantined, and made new
/// here as an operator would.
fn readmit(group: &Group<'_>, host: &Host, donor: &Host, name: &str) -> anyhow::Result<()> {
    let role = |cluster: &Value| {
        let servers = cluster["servers"].as_array().into_iter().flatten();
        let mut named = servers.filter(|server| server["name"] == name);
        named.next().and_then(|server| server["role"].as_str()).unwrap_or_default().to_owned()
    };
    let is_judged = |cluster: &Value| matches!(&*role(cluster), "replica" | "quarantined");
    let cluster = group.wait_cluster("the old primary to be judged", SOON, is_judged)?;
    if host.mysqld_pid()?.is_none() {
        restart_as_service(host)?;
    }
    if role(&cluster) == "quarantined" {
        host.rebuild_mysqld(donor)?;
    }
    Ok(())
}

/// Restarts a mysqld that the managers have started. The lab can signal and rebuild only a mysqld that it has started.
fn restart_as_service(host: &Host) -> anyhow::Result<()> {
    let stop = "pid=$(cat /run/mysqld/mysqld.pid); kill $pid; tail -s 0.1 --pid=$pid -f /dev/null";
    let output = host.run_within(SOON, "sh", &["-ec", stop], b"")?;
    if !output.status.success() {
        bail!("stop mysqld on {}: {output:?}", host.name());
    }
    Ok(host.start_mysqld()?)
}

fn parts(report: &Value, wall: u64, total_ms: f64, from: String, to: String) -> Run {
    let at = |what: &str| {
        let marks = report["timeline"].as_array().into_iter().flatten();
        let mut of =
            marks.filter(|mark| mark["what"].as_str().is_some_and(|w| w.starts_with(what)));
        of.next().and_then(|mark| mark["at_us"].as_f64()).map(|us| us / 1e3)
    };
    let verdict_ms = report["verdict_us"].as_f64().unwrap_or(0.0) / 1e3;
    let opened = report["opened_wall_ms"].as_u64().unwrap_or(wall).saturating_sub(wall) as f64;
    let after = |what: &str| report[what].as_f64().map(|us| us / 1e3);
    let (writable, published) = (after("writable_at_us"), after("published_at_us"));
    let between = |from: Option<f64>, to: Option<f64>| Some(to? - from?);
    Run {
        total_ms,
        proxy_ms: None,
        detect_ms: (opened - verdict_ms).max(0.0),
        verdict_ms,
        freeze_ms: at("recover: "),
        recover_ms: between(at("recover: "), at("promote: ")),
        promote_ms: between(at("promote: "), writable),
        publish_ms: between(writable, published),
        backlog: None,
        from,
        to,
    }
}

/// What it costs while nothing has to be done.
#[derive(Default)]
struct Quiet {
    managers: Vec<Usage>,
    guards: Vec<Usage>,
    leases_bytes_per_s: Vec<f64>,
}

/// A guard beside a server, and what it says to the managers.
struct Guard {
    host: Host,
    process: Process,
    _watchdog: Watchdog,
}

impl Guard {
    /// Once it has a lease.
    fn start(lab: &Lab, group: &Group<'_>, server: &str) -> anyhow::Result<Self> {
        let host = lab.host(server)?;
        let hook = |chain, port| {
            format!(
                "chain {chain} {{\ntype filter hook {chain} priority 0\n\
                 tcp {port} {PORT} counter name total\n}}\n"
            )
        };
        let (sent, heard) = (hook("output", "dport"), hook("input", "sport"));
        let count = format!("table inet leases {{\ncounter total {{\n}}\n{sent}{heard}}}\n");
        let made = host.run("nft", &["-f", "-"], count.as_bytes())?;
        if !made.status.success() {
            bail!("count bytes on {server}: {}", String::from_utf8_lossy(&made.stderr));
        }
        let watchdog = host.watchdog()?;
        let device = watchdog.path().display().to_string();
        let args = ["--watchdog", &device, "--state-dir", "/srv/guard"];
        let process = group.guard(server, &args)?;
        let until = Instant::now() + SOON;
        while !watchdog.is_armed() {
            if Instant::now() > until {
                bail!("the guard of {server} never had a lease: see {:?}", group.guard_log(server));
            }
            std::thread::sleep(Duration::from_millis(100));
        }
        Ok(Self { host, process, _watchdog: watchdog })
    }

    /// So far.
    fn bytes(&self) -> anyhow::Result<f64> {
        let list = self.host.run("nft", &["-j", "list", "counters"], &[])?;
        let found: Value = serde_json::from_slice(&list.stdout)?;
        let all = found["nftables"].as_array().into_iter().flatten();
        let mut bytes = all.filter_map(|it| it["counter"]["bytes"].as_f64());
        bytes.next().context("a counter")
    }
}

/// Time passes, quietly or not; nothing may happen.
fn quiet(lab: &Lab, group: &mut Group<'_>, args: &Args) -> anyhow::Result<Quiet> {
    let mut guards = Vec::new();
    for server in lab.servers().iter().filter(|_| args.guards) {
        guards.push(Guard::start(lab, group, &server.name())?);
    }
    let mut guarded = Vec::new();
    for guard in &guards {
        guarded.push((Reading::of(guard.process.pid())?, guard.bytes()?));
    }
    let until = Instant::now() + Duration::from_secs(args.minutes * 60);
    let names = group.names();
    let mut before = Vec::new();
    for name in &names {
        before.push(Reading::of(group.manager(name)?.pid())?);
    }
    let began = Instant::now();
    if args.fault == Fault::Noise {
        for name in &names {
            lab.loss(name, 50)?;
        }
    }
    let mut turn = 0usize;
    while Instant::now() < until {
        std::thread::sleep(Duration::from_secs(5));
        if args.fault == Fault::Noise {
            let name = &names[turn % names.len()];
            let pause = Duration::from_millis([200, 600, 1500, 3000][turn % 4]);
            group.manager(name)?.signal(Signal::SIGSTOP)?;
            std::thread::sleep(pause);
            group.manager(name)?.signal(Signal::SIGCONT)?;
            lab.delay(name, [5, 20, 50, 0][turn % 4])?;
            turn += 1;
        }
    }
    let spent = began.elapsed().as_secs_f64();
    let mut found = Quiet::default();
    for (name, before) in names.iter().zip(before) {
        found.managers.push(Reading::of(group.manager(name)?.pid())?.since(&before, name, spent));
    }
    for (guard, (before, bytes)) in guards.iter().zip(guarded) {
        let now = Reading::of(guard.process.pid())?;
        found.guards.push(now.since(&before, &guard.host.name(), spent));
        found.leases_bytes_per_s.push((guard.bytes()? - bytes) / spent);
    }
    lab.heal()?;
    for name in &names {
        if args.fault == Fault::Noise {
            lab.delay(name, 0)?;
        }
    }
    Ok(found)
}

struct Reading {
    rss_kb: f64,
    cpu_s: f64,
    written: f64,
}

impl Reading {
    fn of(pid: u32) -> anyhow::Result<Self> {
        let read = |file: &str| fs::read_to_string(format!("/proc/{pid}/{file}"));
        let field = |text: &str, name: &str| {
            let line = text.lines().find(|line| line.starts_with(name));
            let number = line.and_then(|line| line.split_whitespace().nth(1)?.parse().ok());
            number.unwrap_or(0.0)
        };
        let stat = read("stat")?;
        let after = stat.rsplit_once(')').map(|(_, rest)| rest).unwrap_or_default();
        let ticks: Vec<f64> = after.split_whitespace().filter_map(|t| t.parse().ok()).collect();
        // utime and stime, the 14th and 15th fields; the state before them is no number.
        let cpu_s = (ticks.get(10).unwrap_or(&0.0) + ticks.get(11).unwrap_or(&0.0)) / 100.0;
        let rss_kb = field(&read("status")?, "VmRSS:");
        Ok(Self { rss_kb, cpu_s, written: field(&read("io")?, "write_bytes:") })
    }

    fn since(&self, before: &Reading, name: &str, seconds: f64) -> Usage {
        Usage {
            of: name.to_owned(),
            rss_mb: self.rss_kb / 1024.0,
            cpu_percent: (self.cpu_s - before.cpu_s) / seconds * 100.0,
            written_bytes_per_s: (self.written - before.written) / seconds,
        }
    }
}

fn wait_for_log(log: &PathBuf, from: usize, text: &str) -> anyhow::Result<()> {
    let until = Instant::now() + SOON;
    while !fs::read_to_string(log)?.get(from..).is_some_and(|new| new.contains(text)) {
        if Instant::now() > until {
            bail!("the leader's log never showed {text}");
        }
        std::thread::sleep(Duration::from_millis(1));
    }
    Ok(())
}

/// The value below which this share of the sorted ones lies; the largest for few values.
fn percentile(sorted: &[f64], share: f64) -> Option<f64> {
    let at = ((sorted.len() as f64 * share).ceil() as usize).clamp(1, sorted.len().max(1));
    sorted.get(at - 1).copied()
}

fn settings(group: &Group<'_>) -> anyhow::Result<Value> {
    let shown = group.expect("client", &["cluster", "show", "app1", "-o", "json"])?;
    serde_json::from_str(&shown).context("read the definition")
}

fn machine() -> Value {
    let read = |path: &str| fs::read_to_string(path).unwrap_or_default();
    let cpu = read("/proc/cpuinfo");
    let model = cpu.lines().find(|line| line.starts_with("model name"));
    let model = model.and_then(|line| line.split(": ").nth(1)).unwrap_or("unknown");
    let cores = std::thread::available_parallelism().map_or(0, usize::from);
    serde_json::json!({
        "cpu": model,
        "cores": cores,
        "kernel": read("/proc/sys/kernel/osrelease").trim(),
    })
}

fn wall_ms() -> u64 {
    let since = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH);
    since.map_or(0, |since| since.as_millis() as u64)
}
