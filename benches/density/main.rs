//! What do many clusters of three servers cost one group, with default settings?
//!
//! `cargo bench --bench density -- --clusters 1000 --json FILE`
//!
//! `cargo bench --bench density -- --clusters 10,100,1000 --plot density.svg`
//!
//! `cargo bench --bench density -- --clusters 1000 --overload 250`
//!
//! Three managers and the mock servers share this machine's cores. Every mock primary commits transactions.

#![allow(clippy::disallowed_methods, dead_code)]

#[path = "../../tests/cases/local.rs"]
mod local;
mod overload;
mod plot;
#[path = "../../tests/cases/storm/mod.rs"]
mod storm;

use std::{
    fs,
    ops::Range,
    path::PathBuf,
    process::ExitCode,
    thread::sleep,
    time::{Duration, Instant},
};

use anyhow::{Context, ensure};
use clap::Parser;
use nix::sys::resource::{Resource, getrlimit, setrlimit};
use serde::Serialize;

use self::{
    local::Local,
    storm::{Storm, mock::Mocks},
};

/// The mocks share the cores with the managers, so they should use little of them.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// The clusters that lose their primaries one by one, and at once.
const SINGLES: usize = 5;
const STORM: usize = 100;

/// The mocks' file descriptors for one cluster: three listeners, and the connections of three managers.
const FILES: u64 = 18;

#[derive(Parser)]
struct Args {
    /// The number of clusters. Several numbers are measured in turn, and give a JSON array.
    #[arg(long, default_value = "100", value_delimiter = ',', value_parser = clap::value_parser!(u16).range(2..=4096))]
    clusters: Vec<u16>,
    /// Where the figures go; standard output without it.
    #[arg(long)]
    json: Option<PathBuf>,
    /// Draws the figures into this SVG file.
    #[arg(long)]
    plot: Option<PathBuf>,
    /// For how long the leader's CPU time is measured.
    #[arg(long, default_value_t = 10, value_parser = clap::value_parser!(u64).range(1..))]
    seconds: u64,
    /// Measures an overloaded group, and then its recovery after all but this many clusters are removed.
    #[arg(long, value_name = "KEPT", conflicts_with = "plot")]
    overload: Option<usize>,
    /// In an overloaded group, this many threads compete with the managers for the processors until the recovery.
    #[arg(long, default_value_t = 0, requires = "overload")]
    busy: usize,
    /// Sets `adaptive_silence` in every cluster.
    #[arg(long)]
    adaptive_silence: Option<bool>,
    /// The managers run this program in place of the one that was just built.
    #[arg(long)]
    program: Option<PathBuf>,
    /// Given by `cargo bench`.
    #[arg(long, hide = true)]
    bench: bool,
}

#[derive(Serialize)]
struct Figures {
    clusters: usize,
    /// While all clusters are healthy.
    leader_cpu_cores: f64,
    /// The peak of the whole run.
    leader_rss_mb: u64,
    /// The Raft terms that began after the first one with a leader; 0: there was no election.
    terms: u64,
    /// From the death of one primary until a replica is writable; the median of up to five.
    one_failover_ms: f64,
    /// The same for the last of up to 100 primaries that die at once.
    storm_last_ms: f64,
    /// `conclave status -o json`, from its start to its end; the median of five.
    status_ms: f64,
}

fn main() -> ExitCode {
    match run(&Args::parse()) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("density: {error:#}");
            ExitCode::FAILURE
        }
    }
}

fn run(args: &Args) -> anyhow::Result<()> {
    let (_, limit) = getrlimit(Resource::RLIMIT_NOFILE)?;
    setrlimit(Resource::RLIMIT_NOFILE, limit, limit).context("raise the limit on open files")?;
    let needed = FILES * u64::from(args.clusters.iter().copied().max().unwrap_or(0));
    ensure!(
        needed <= limit,
        "the mocks need {needed} open files, and the limit is {limit}; raise `ulimit -Hn`"
    );
    let counts = args.clusters.iter().map(|count| usize::from(*count));
    if let Some(kept) = args.overload {
        let measured = counts.map(|count| overload::measure(args, count, kept));
        return print(args, &measured.collect::<Result<Vec<_>, _>>()?);
    }
    let all: Vec<Figures> = counts.map(|count| measure(args, count)).collect::<Result<_, _>>()?;
    print(args, &all)?;
    if let Some(path) = &args.plot {
        fs::write(path, plot::svg(&all)).context("write the plot")?;
    }
    Ok(())
}

fn print(args: &Args, all: &[impl Serialize]) -> anyhow::Result<()> {
    let text = match all {
        [one] => serde_json::to_string_pretty(one)?,
        many => serde_json::to_string_pretty(many)?,
    };
    match &args.json {
        Some(path) => fs::write(path, text + "\n").context("write the figures")?,
        None => println!("{text}"),
    }
    Ok(())
}

/// Starts the mock servers, and a group that has no clusters yet.
fn start(args: &Args, clusters: usize) -> (Mocks, Storm, Local) {
    let mocks = Mocks::start(clusters, 3);
    mocks.start_writes();
    let policy = match args.adaptive_silence {
        Some(true) => "adaptive_silence = true\n",
        Some(false) => "adaptive_silence = false\n",
        None => "",
    };
    let storm = Storm { clusters, losers: 0, policy, managers: "" };
    let mut local = Local::new();
    if let Some(program) = &args.program {
        local.program.clone_from(program);
    }
    (mocks, storm, storm.group_in(local, |_| ""))
}

fn measure(args: &Args, clusters: usize) -> anyhow::Result<Figures> {
    let (mocks, storm, mut local) = start(args, clusters);
    let first_term = term(&mut local)?;
    storm.add_clusters(&mut local, &mocks);
    let leader = local.wait_leader();
    let pids = [1, 2, 3].map(|id| local.pid(id));
    eprintln!(
        "{clusters} clusters are healthy; manager {leader} leads; the processes are {pids:?}"
    );

    sleep(Duration::from_secs(3));
    let cores =
        cores_during(processes(&local, leader), || sleep(Duration::from_secs(args.seconds)));

    let status_ms = median("status", (0..5).map(|_| status_ms(&mut local)).collect());
    let healthy = storm::count_well(&local.status());
    ensure!(healthy == clusters, "only {healthy} of {clusters} clusters have stayed healthy");
    let singles = SINGLES.min(clusters / 2);
    let single = |cluster| outage_ms(&mocks, cluster..cluster + 1);
    let one_failover_ms = median("one failover", (0..singles).map(single).collect());
    let lost = clusters.min(singles + STORM);
    let storm_last_ms = outage_ms(&mocks, singles..lost);

    // The attempts end, and a mistaken failover would begin.
    sleep(Duration::from_secs(3));
    for cluster in 0..clusters {
        let writable = mocks.writable(cluster);
        let is_right = writable.len() == 1 && (writable[0] != 0) == (cluster < lost);
        ensure!(is_right, "the writable servers of cluster {cluster} are {writable:?}");
    }
    Ok(Figures {
        clusters,
        leader_cpu_cores: (cores[0] * 1e3).round() / 1e3,
        terms: term(&mut local)? - first_term,
        leader_rss_mb: storm::memory_mb(local.pid(leader)),
        one_failover_ms,
        storm_last_ms,
        status_ms,
    })
}

/// The processor use of the leader, a follower and the mocks, in cores.
fn cores_during(pids: [u32; 3], work: impl FnOnce()) -> [f64; 3] {
    let (before, began) = (pids.map(cpu_seconds), Instant::now());
    work();
    let cores = |at: usize| (cpu_seconds(pids[at]) - before[at]) / began.elapsed().as_secs_f64();
    let cores = [0, 1, 2].map(cores);
    eprintln!("cores of the leader, a follower and the mocks: {cores:.3?}");
    cores
}

/// The processes of the leader, a follower and the mocks.
fn processes(local: &Local, leader: u64) -> [u32; 3] {
    [local.pid(leader), local.pid(leader % 3 + 1), std::process::id()]
}

fn term(local: &mut Local) -> anyhow::Result<u64> {
    local.status()["group"]["term"].as_u64().context("status has no term")
}

fn status_ms(local: &mut Local) -> f64 {
    sleep(Duration::from_millis(300));
    let began = Instant::now();
    let said = local.ask(&[1, 2, 3], &["status", "-o", "json"]);
    let took = began.elapsed();
    assert!(said.stdout.contains("\"is_complete\": true"), "no complete status: {}", said.stderr);
    millis(took)
}

/// Kills the primaries of these clusters; returns the longest time without a writable server.
fn outage_ms(mocks: &Mocks, clusters: Range<usize>) -> f64 {
    // The pauses differ, so that the kills do not keep step with the pings.
    sleep(Duration::from_millis(700 + clusters.start as u64 * 37 % 100));
    clusters.clone().for_each(|cluster| mocks.kill(cluster, 0));
    let outages = || clusters.clone().map(|it| mocks.outage(it)).collect::<Option<Vec<_>>>();
    let (limit, pause) = (Duration::from_secs(60), Duration::from_millis(20));
    conclave_lab::wait("new primaries", limit, pause, || outages().is_some());
    millis(outages().into_iter().flatten().max().unwrap_or_default())
}

fn millis(span: Duration) -> f64 {
    (span.as_secs_f64() * 1e4).round() / 10.0
}

fn median(what: &str, mut values: Vec<f64>) -> f64 {
    eprintln!("{what}, ms: {values:?}");
    values.sort_by(f64::total_cmp);
    values[values.len() / 2]
}

/// User and system time of all threads, which Linux counts in hundredths of a second.
fn cpu_seconds(pid: u32) -> f64 {
    let stat = fs::read_to_string(format!("/proc/{pid}/stat")).expect("the process runs");
    let fields = stat.rsplit_once(')').expect("a command name").1.split_whitespace();
    fields.skip(11).take(2).map(|ticks| ticks.parse::<f64>().expect("a number")).sum::<f64>()
        / 100.0
}
