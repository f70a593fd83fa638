//! Times the reading commands and the HTTP API's reading routes. Each line has the median and the longest of three calls,
//! and the last call's exit status or HTTP status. Each call opens its own connection.
//!
//! `cargo bench --bench commands -- real mocks`. It needs curl. `CONCLAVE_PROGRAM` names another program.

#![allow(clippy::disallowed_methods, dead_code)]

#[path = "../tests/cases/local.rs"]
mod local;
#[path = "../tests/cases/storm/mod.rs"]
mod storm;

use std::{
    fs,
    process::{Command, Output},
    thread::sleep,
    time::{Duration, Instant},
};

use anyhow::Context;
use clap::{Parser, ValueEnum};
use conclave_lab::{Group, GroupSpec, Lab, LabSpec};
use nix::sys::resource::{Resource, getrlimit, setrlimit};

use self::{
    local::{free_port, program},
    storm::{Storm, mock::Mocks},
};

const SOON: Duration = Duration::from_secs(120);
const CLUSTERS: usize = 100;

/// In these lists, `@` stands for a cluster's name.
const COMMANDS: [&str; 12] = [
    "status",
    "status @",
    "explain @",
    "report",
    "report @",
    "history",
    "history @",
    "audit",
    "cluster list",
    "cluster show @",
    "routine show @",
    "token list",
];
/// The managers ask the servers or their hosts for these.
const PROBING_COMMANDS: [&str; 4] =
    ["check replication @", "check ssh @", "cluster harden @", "switchover @ --dry-run"];
const ROUTES: [&str; 16] = [
    "/",
    "/livez",
    "/readyz",
    "/metrics",
    "/v1/openapi.json",
    "/v1/identity",
    "/v1/status",
    "/v1/audit",
    "/v1/clusters",
    "/v1/clusters/@",
    "/v1/clusters/@/definition",
    "/v1/clusters/@/explain",
    "/v1/clusters/@/reports",
    "/v1/clusters/@/reports/latest",
    "/v1/clusters/@/servers/db2/primary",
    "/v1/clusters/@/servers/db2/replica",
];
const CURL: [&str; 7] =
    ["-s", "--noproxy", "*", "-o", "/dev/null", "-w", "%{http_code} %{time_total}"];

#[derive(Parser)]
struct Args {
    /// The parts to measure.
    #[arg(value_enum, default_values = ["real", "mocks"])]
    parts: Vec<Part>,
    /// The switchovers that fill the history, which keeps 20.
    #[arg(long, default_value_t = 25)]
    switchovers: usize,
    /// The pauses and resumes that fill the audit log, which keeps 1,000.
    #[arg(long, default_value_t = 1000)]
    changes: usize,
    /// Given by `cargo bench`.
    #[arg(long, hide = true)]
    bench: bool,
}

#[derive(Clone, Copy, ValueEnum)]
enum Part {
    /// Three stock servers, with TLS: the set-up, the young cluster, and a full history.
    Real,
    /// 100 clusters of mock servers, without TLS: before and after one failover of each.
    Mocks,
}

/// The duration and the status of one call.
type Timed = anyhow::Result<(Duration, String)>;

fn main() -> anyhow::Result<()> {
    let args = Args::parse();
    args.parts.iter().try_for_each(|part| match part {
        Part::Real => real(&args),
        Part::Mocks => mocks(),
    })
}

fn real(args: &Args) -> anyhow::Result<()> {
    let lab = Lab::up_replicated(LabSpec::stock())?;
    let (mut group, last_join) = Group::join_all(&lab, GroupSpec::new(program()))?;
    println!("set-up  {:>6} ms  the last join", last_join.as_millis());
    for line in ["cluster harden app1", "cluster harden app1 --apply"] {
        let (took, status) = command(line, |words| Ok(group.cli("client", words)?.status.code()))?;
        println!("set-up  {:>6} ms  {status}  {line}", took.as_millis());
    }

    let (m1, file) = (lab.host("m1")?, group.dir().join("m1.toml"));
    let address = format!("{}:7380", m1.ip());
    fs::write(&file, format!("{}[http]\nlisten = \"{address}\"\n", fs::read_to_string(&file)?))?;
    group.kill("m1")?;
    group.start("m1")?;
    group.wait_healthy(SOON)?;
    let token = group.expect("client", &["token", "create", "bench", "--role", "operator"])?;
    let header = format!("Authorization: Bearer {}", token.trim());
    let ca = group.dir().join("tls/ca.pem").display().to_string();
    let survey = |state: &str| {
        group.wait_healthy(SOON)?;
        time_each(state, "app1", &[&COMMANDS[..], &PROBING_COMMANDS[..]].concat(), |line| {
            command(line, |words| Ok(group.cli("client", words)?.status.code()))
        })?;
        time_each(state, "app1", &ROUTES, |path| {
            let url = format!("https://{address}{path}");
            let more = ["--cacert", ca.as_str(), "-H", "@-", url.as_str()];
            route(&m1.run("curl", &[&CURL[..], &more[..]].concat(), header.as_bytes())?)
        })
    };

    survey("young")?;
    for _ in 0..args.switchovers {
        group.wait_healthy(SOON)?;
        group.expect("client", &["switchover", "app1", "--yes"])?;
    }
    for _ in 0..args.changes / 2 {
        group.expect("client", &["pause", "app1", "--for", "2h", "--reason", "benchmark"])?;
        group.expect("client", &["resume", "app1"])?;
    }
    survey("full")
}

fn mocks() -> anyhow::Result<()> {
    let (_, limit) = getrlimit(Resource::RLIMIT_NOFILE)?;
    setrlimit(Resource::RLIMIT_NOFILE, limit, limit).context("raise the limit on open files")?;
    let (mocks, port) = (Mocks::start(CLUSTERS, 3), free_port());
    let http: &'static str = format!("[http]\nlisten = \"127.0.0.1:{port}\"\n").leak();
    let storm = Storm { clusters: CLUSTERS, losers: CLUSTERS, policy: "", managers: "" };
    let mut local = storm.managers(&mocks, |id| if id == 1 { http } else { "" });
    let mut survey = |state: &str| {
        let cluster = storm::name(0);
        time_each(state, &cluster, &COMMANDS, |line| {
            command(line, |words| Ok(local.ask(&[1, 2, 3], words).code))
        })?;
        time_each(state, &cluster, &ROUTES, |path| {
            let url = format!("http://127.0.0.1:{port}{path}");
            route(&Command::new("curl").args(CURL).arg(url).output()?)
        })
    };

    survey("100 young")?;
    storm.strike(&mocks);
    // The attempts end.
    sleep(Duration::from_secs(3));
    survey("100 failed over")
}

fn time_each(
    state: &str,
    cluster: &str,
    calls: &[&str],
    mut call: impl FnMut(&str) -> Timed,
) -> anyhow::Result<()> {
    for text in calls.iter().map(|it| it.replace('@', cluster)) {
        let (mut times, mut status) = (Vec::new(), String::new());
        for _ in 0..3 {
            sleep(Duration::from_millis(100));
            let timed = call(&text)?;
            times.push(timed.0.as_millis());
            status = timed.1;
        }
        times.sort_unstable();
        println!("{state}  {:>6} ms {:>6} ms  {status:>3}  {text}", times[1], times[2]);
    }
    Ok(())
}

/// Times a command whose words have no spaces. `run` returns its exit status.
fn command(line: &str, run: impl FnOnce(&[&str]) -> anyhow::Result<Option<i32>>) -> Timed {
    let words: Vec<&str> = line.split(' ').collect();
    let began = Instant::now();
    let code = run(&words)?.context("a signal has ended the command")?;
    Ok((began.elapsed(), code.to_string()))
}

/// curl's own measurement, which leaves out the start of curl.
fn route(curl: &Output) -> Timed {
    let text = String::from_utf8_lossy(&curl.stdout);
    let (status, seconds) = text.split_once(' ').with_context(|| format!("read {curl:?}"))?;
    Ok((Duration::from_secs_f64(seconds.parse()?), status.to_owned()))
}
