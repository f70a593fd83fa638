//! How long does a planned switchover of a real cluster keep a client from writing? Seen by one that
//! inserts a row every 2 ms through the address: the longest time without an acknowledged write.
//!
//! `cargo bench --bench switchover -- --runs 20 --json one.json`
//! `cargo bench --bench switchover -- --runs 20 --load 16 --json load.json`
//!
//! `--load` adds that many others, each with transactions of reads, updates and an insert, one after the
//! other without a pause. They stand for other machines: they get what the servers, the managers and the
//! measured client leave of the cores.

#![allow(clippy::disallowed_methods)]

use std::time::{Duration, SystemTime, UNIX_EPOCH};
use std::{
    collections::BTreeMap,
    fs,
    path::{Path, PathBuf},
    process::ExitCode,
};

use anyhow::{Context, bail};
use clap::Parser;
use conclave_lab::{
    Group, GroupSpec, History, Lab, LabSpec, Op, Outcome, Writer, WriterSpec, double, lost_acked,
    now_us,
};
use serde::Serialize;
use serde_json::Value;

const SOON: Duration = Duration::from_secs(120);

/// Two primaries would acknowledge in turns within this time; switchovers are further apart.
const WINDOW: Duration = Duration::from_millis(500);

#[derive(Parser)]
struct Args {
    /// How often.
    #[arg(long, default_value_t = 5)]
    runs: usize,
    /// Clients beside the one that is measured, with transactions of reads and writes.
    #[arg(long, default_value_t = 0)]
    load: u32,
    /// Database hosts where the program is not installed: a shell script is their turnstile.
    #[arg(long)]
    bare: bool,
    /// Where the figures go; standard output without it.
    #[arg(long)]
    json: Option<PathBuf>,
    /// Another build of the program.
    #[arg(long, default_value = env!("CARGO_BIN_EXE_conclave"))]
    program: PathBuf,
    /// Another `conclave` program, such as the released one. It plays the same runs in a lab of its own.
    #[arg(long)]
    against: Option<PathBuf>,
    /// Repeats the runs so many times, each time in a new lab. The two programs take turns.
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u32).range(1..))]
    turns: u32,
    /// Prints each run's report.
    #[arg(long)]
    report: bool,
    /// Given by `cargo bench`.
    #[arg(long, hide = true)]
    bench: bool,
}

#[derive(Clone, Debug, Serialize)]
struct Run {
    /// The longest time without an acknowledged write around the switchover.
    block_ms: f64,
    /// The same as the report has it.
    reported_ms: Option<f64>,
    /// The longest time in which none of the load's transactions was acknowledged.
    load_block_ms: Option<f64>,
    /// From the command to its end.
    whole_ms: f64,
    /// Operations of the measured client that failed or whose outcome it does not know.
    disturbed: usize,
    /// What most of these met.
    disturbed_by: Option<String>,
    from: String,
    to: String,
    /// Why it was undone, if it was: the old primary goes on.
    undone: Option<String>,
}

#[derive(Serialize)]
struct Figures {
    load: u32,
    runs: Vec<Run>,
    /// Of the runs that were not undone.
    p50_ms: Option<f64>,
    p99_ms: Option<f64>,
    undone: usize,
    /// Acknowledged a second, switchovers included: the measured client's writes, the load's
    /// transactions.
    writes_per_s: f64,
    load_per_s: f64,
    lost: usize,
    double: usize,
    /// The figures of the program of `--against`.
    #[serde(skip_serializing_if = "Option::is_none")]
    against: Option<Box<Figures>>,
}

impl Figures {
    /// The figures of all turns together, with their percentiles.
    fn total(turns: Vec<Self>) -> Option<Self> {
        let count = turns.len() as f64;
        let mut sum = turns.into_iter().reduce(|mut sum, turn| {
            sum.runs.extend(turn.runs);
            sum.writes_per_s += turn.writes_per_s;
            sum.load_per_s += turn.load_per_s;
            sum.lost += turn.lost;
            sum.double += turn.double;
            sum
        })?;
        let finished = sum.runs.iter().filter(|run| run.undone.is_none());
        let mut blocks: Vec<f64> = finished.map(|run| run.block_ms).collect();
        blocks.sort_by(f64::total_cmp);
        (sum.p50_ms, sum.p99_ms) = (percentile(&blocks, 0.50), percentile(&blocks, 0.99));
        sum.undone = sum.runs.len() - blocks.len();
        sum.writes_per_s /= count;
        sum.load_per_s /= count;
        Some(sum)
    }
}

fn main() -> ExitCode {
    match run(&Args::parse()) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("switchover: {error:#}");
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
    let text = serde_json::to_string_pretty(&figures)?;
    match &args.json {
        Some(path) => fs::write(path, text).context("write the figures")?,
        None => println!("{text}"),
    }
    let Figures { lost, double, .. } = figures;
    if lost > 0 || double > 0 {
        bail!("{lost} acknowledged writes lost, {double} acknowledged on two servers in turns");
    }
    Ok(())
}

fn measure(args: &Args, program: &Path) -> anyhow::Result<Figures> {
    let lab = Lab::up_replicated(LabSpec::default())?;
    if !args.bare {
        install(&lab, program)?;
    }
    let log_level = if args.report { "info,conclave=debug" } else { "info" }.to_owned();
    let group = Group::start_all(&lab, GroupSpec { log_level, ..GroupSpec::new(program) })?;
    let mut clients = Clients::start(&lab, args.load)?;
    let mut runs = Vec::new();
    for number in 1..=args.runs {
        let run = one(&group, &mut clients, args.report);
        let run = run.inspect_err(|_| eprintln!("{}", group.last_words()));
        let run = run.with_context(|| format!("run {number}"))?;
        let reported = run.reported_ms.unwrap_or(f64::NAN);
        let undone = run.undone.as_ref().map_or_else(String::new, |why| format!(", undone: {why}"));
        eprintln!(
            "{number:>3}  {:6.0} ms ({reported:.0} reported)  {} -> {}{undone}",
            run.block_ms, run.from, run.to
        );
        runs.push(run);
    }
    group.wait_healthy(SOON)?;
    let histories = clients.stop()?;
    let lost = lost(&lab, &group, &histories)?;
    Ok(Figures {
        load: args.load,
        p50_ms: None,
        p99_ms: None,
        undone: 0,
        runs,
        writes_per_s: histories.first().map_or(0.0, pace),
        load_per_s: histories.get(1).map_or(0.0, pace),
        lost,
        double: double(&histories, WINDOW).len(),
        against: None,
    })
}

/// Puts the program where the managers look for it, in each database host's own mounts.
fn install(lab: &Lab, program: &Path) -> anyhow::Result<()> {
    for host in lab.servers() {
        let install =
            "mount -t tmpfs tmpfs /usr/local/sbin && ln -s \"$0\" /usr/local/sbin/conclave";
        let program = fs::canonicalize(program)?.display().to_string();
        let output = host.run("sh", &["-c", install, &program], b"")?;
        if !output.status.success() {
            bail!("install the program on {}: {output:?}", host.name());
        }
    }
    Ok(())
}

struct Clients {
    measured: Writer,
    load: Option<Writer>,
}

impl Clients {
    fn start(lab: &Lab, load: u32) -> anyhow::Result<Self> {
        // A connection may take its time on a loaded machine; to give it up would take more.
        let patient = WriterSpec {
            op_deadline: Duration::from_secs(2),
            connect_deadline: Duration::from_secs(1),
            ..WriterSpec::default()
        };
        let others = WriterSpec {
            connections: load,
            is_mixed: true,
            is_humble: true,
            interval: Duration::ZERO,
            ..patient.clone()
        };
        let load = if load > 0 { Some(lab.write(&others)?) } else { None };
        let mut clients = Self { measured: lab.write(&patient)?, load };
        clients.wait_ok_after(0)?;
        Ok(clients)
    }

    /// Waits until each was answered something that it asked for after that.
    fn wait_ok_after(&mut self, us: u64) -> anyhow::Result<()> {
        for writer in [Some(&mut self.measured), self.load.as_mut()].into_iter().flatten() {
            writer.wait_ok_after(us, SOON)?;
        }
        Ok(())
    }

    /// The histories: the measured client's is the first.
    fn stop(self) -> anyhow::Result<Vec<History>> {
        let writers = [Some(self.measured), self.load].into_iter().flatten();
        Ok(writers.map(Writer::stop).collect::<Result<_, _>>()?)
    }
}

fn one(group: &Group<'_>, clients: &mut Clients, is_shown: bool) -> anyhow::Result<Run> {
    let healthy = group.wait_healthy(SOON)?;
    let from = healthy["primary"].as_str().context("a primary")?.to_owned();
    let epoch = healthy["epoch"].as_u64().context("an epoch")?;
    let began = now_us();
    clients.wait_ok_after(began)?;
    let (at, clock) = (now_us(), SystemTime::now());
    let said = group.cli("client", &["switchover", "app1", "--yes"])?;
    let done = now_us();
    clients.wait_ok_after(done)?;
    let id = format!("app1-{}", epoch + 1);
    let report = group.cli("client", &["report", &id, "-o", "json"])?;
    // There is none of a switchover that was refused.
    let report: Value = serde_json::from_slice(&report.stdout).unwrap_or_default();
    let load = clients.load.as_mut().map(Writer::acked).transpose()?;
    let (since, block) = longest_gap(&clients.measured.acked()?, began).context("two writes")?;
    let window = clients.measured.ops()?.iter().filter(|op| op.completed_us >= began);
    let (next, disturbed): (Vec<&Op>, Vec<&Op>) = window.partition(|op| op.outcome == Outcome::Ok);
    if is_shown {
        let ms = |us: u64| (us as f64 - at as f64) / 1e3;
        eprintln!("{}", group.expect("client", &["report", &id])?);
        if let Some(leader) = group.leader()? {
            eprintln!("log of {leader}:\n{}", fs::read_to_string(group.log(&leader))?);
        }
        for op in &disturbed {
            eprintln!("  {:.1} ms: {:?}", ms(op.completed_us), op.error);
        }
        let (from, to) = (ms(since), ms(since + block));
        let first = next.iter().find(|op| op.completed_us == since + block);
        let asked = ms(first.map_or(0, |op| op.invoked_us));
        let second = clock.duration_since(UNIX_EPOCH)?.as_millis() % 60_000;
        eprintln!(
            "no write from {from:.1} to {to:.1} ms after the command, given at {second} ms of the \
             log's minute; the first one after that was asked for at {asked:.1} ms"
        );
    }
    let primary = report["new_primary"].as_str().filter(|_| report["outcome"] == "promoted");
    let why = || match report["outcome_sentence"].as_str() {
        Some(why) => why.to_owned(),
        None => String::from_utf8_lossy(&said.stdout).trim().to_owned(),
    };
    Ok(Run {
        block_ms: block as f64 / 1e3,
        reported_ms: report["write_block"]["us"].as_f64().map(|us| us / 1e3),
        load_block_ms: load.and_then(|ops| longest_gap(&ops, began)).map(|gap| gap.1 as f64 / 1e3),
        whole_ms: (done - at) as f64 / 1e3,
        disturbed: disturbed.len(),
        disturbed_by: most(&disturbed),
        to: primary.unwrap_or(&from).to_owned(),
        undone: primary.is_none().then(why),
        from,
    })
}

/// The error that most of them had.
fn most(ops: &[&Op]) -> Option<String> {
    let mut counts = BTreeMap::<&String, usize>::new();
    ops.iter().filter_map(|op| op.error.as_ref()).for_each(|error| {
        *counts.entry(error).or_default() += 1;
    });
    counts.into_iter().max_by_key(|(_, count)| *count).map(|(error, _)| error.clone())
}

/// When the longest time without an acknowledgement since then began, and how long it was.
fn longest_gap(acked: &[Op], began: u64) -> Option<(u64, u64)> {
    let mut times: Vec<u64> =
        acked.iter().map(|op| op.completed_us).filter(|at| *at >= began).collect();
    times.sort_unstable();
    let gaps = times.windows(2).map(|pair| (pair[0], pair[1] - pair[0]));
    gaps.max_by_key(|(_, gap)| *gap)
}

/// Acknowledged writes that a server lacks once it has caught up.
fn lost(lab: &Lab, group: &Group<'_>, histories: &[History]) -> anyhow::Result<usize> {
    let healthy = group.wait_healthy(SOON)?;
    let primary = lab.host(healthy["primary"].as_str().context("a primary")?)?;
    let executed = primary.sql_value("SELECT @@global.gtid_executed")?;
    let mut most = 0;
    for server in lab.servers() {
        let wait = format!("SELECT WAIT_FOR_EXECUTED_GTID_SET('{executed}', 60)");
        if server.sql_within(SOON, &wait)? != [["0"]] {
            bail!("{} did not catch up within 60 s: no verdict", server.name());
        }
        let mut lost = 0;
        for history in histories {
            lost += lost_acked(history, &server)?.len();
        }
        most = most.max(lost);
    }
    Ok(most)
}

/// Acknowledged operations a second.
fn pace(history: &History) -> f64 {
    let span = history.ops.first().zip(history.ops.last());
    let span = span.map_or(1, |(first, last)| last.completed_us - first.invoked_us);
    history.acked().count() as f64 * 1e6 / span.max(1) as f64
}

/// The value below which this share of the sorted ones lies; the largest for few values.
fn percentile(sorted: &[f64], share: f64) -> Option<f64> {
    let at = ((sorted.len() as f64 * share).ceil() as usize).clamp(1, sorted.len().max(1));
    sorted.get(at - 1).copied()
}
