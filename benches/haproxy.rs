//! How much later does a client write again through HAProxy than through the VIP? Prints one line of JSON.
//!
//! `cargo bench --bench haproxy -- --runs 10`. It needs Debian's HAProxy, and uses `deploy/samples/haproxy.cfg`.
//!
//! Two equal clients write every 2 ms during the same failover or switchover, one through each address. Each run
//! compares their first acknowledged writes on the new primary. The benchmark fails if a median difference is above
//! 250 ms, or if an acknowledged write is lost.

#![allow(clippy::disallowed_methods)]

use std::time::Duration;

use anyhow::{Context, ensure};
use clap::Parser;
use conclave_lab::{
    Group, GroupSpec, Lab, LabSpec, Writer, WriterSpec, haproxy, lost_acked, now_us,
};
use serde::Serialize;
use serde_json::{Value, json};

const SOON: Duration = Duration::from_secs(120);
const SAMPLE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/deploy/samples/haproxy.cfg");
const WANTED_MS: f64 = 250.0;

#[derive(Parser)]
struct Args {
    /// The number of failovers, and of switchovers.
    #[arg(long, default_value_t = 10, value_parser = clap::value_parser!(u16).range(1..))]
    runs: u16,
    /// The program to measure.
    #[arg(long, default_value = env!("CARGO_BIN_EXE_conclave"))]
    conclave: String,
    /// Given by `cargo bench`.
    #[arg(long, hide = true)]
    bench: bool,
}

/// Milliseconds from the kill, or from the start of the switchover command.
#[derive(Debug, Serialize)]
struct Run {
    vip_ms: f64,
    haproxy_ms: f64,
    /// From the new primary's opening to the end of the step that moves the VIP.
    publish_ms: Option<f64>,
}

fn main() -> anyhow::Result<()> {
    let args = Args::parse();
    let lab = Lab::up_replicated(LabSpec::default())?;
    let policy = vec!["last_failover_minutes = 0".to_owned()];
    let mut group = Group::start_all(&lab, GroupSpec { policy, ..GroupSpec::new(&args.conclave) })?;
    for name in group.names() {
        haproxy::serve_http(&mut group, &name, "")?;
    }
    let _haproxy = haproxy::start(&lab, &group, SAMPLE.as_ref())?;
    let mut report = json!({"wanted_ms": WANTED_MS});
    let mut worst = f64::MIN;
    for (name, is_kill) in [("kill", true), ("switchover", false)] {
        let runs = (0..args.runs)
            .map(|_| one(&lab, &group, is_kill).inspect(|run| eprintln!("{name}: {run:?}")));
        let runs = runs.collect::<anyhow::Result<Vec<Run>>>()?;
        let mut more: Vec<f64> = runs.iter().map(|run| run.haproxy_ms - run.vip_ms).collect();
        more.sort_by(f64::total_cmp);
        let median = more[more.len() / 2];
        worst = worst.max(median);
        report[name] = json!({"more_median_ms": median, "more_max_ms": more.last(), "runs": runs});
    }
    println!("{report}");
    ensure!(worst <= WANTED_MS, "HAProxy adds a median of {worst} ms");
    Ok(())
}

fn one(lab: &Lab, group: &Group<'_>, is_kill: bool) -> anyhow::Result<Run> {
    let primary =
        |cluster: &Value| anyhow::Ok(lab.host(cluster["primary"].as_str().context("a primary")?)?);
    let old = primary(&group.wait_healthy(SOON)?)?;
    let proxied = WriterSpec { address: haproxy::ADDRESS, ..WriterSpec::default() };
    let mut writers = [lab.write(&WriterSpec::default())?, lab.write(&proxied)?];
    for writer in &mut writers {
        writer.wait_ok_after(0, SOON)?;
    }
    // The pauses differ, so that the faults do not keep step with the checks.
    std::thread::sleep(Duration::from_micros(300_000 + now_us() % 100_000));
    let at = now_us();
    match is_kill {
        true => old.kill_mysqld()?,
        false => drop(group.expect("client", &["switchover", "app1", "--yes"])?),
    }
    let after = now_us();
    for writer in &mut writers {
        writer.wait_ok_after(after, SOON)?;
    }
    let new =
        primary(&group.wait_cluster("the attempt to end", SOON, |it| it["attempt"].is_null())?)?;
    let first_ms = |writer: Writer| {
        let history = writer.stop()?;
        ensure!(lost_acked(&history, &new)?.is_empty(), "an acknowledged write is lost");
        let first = history.acked().find(|op| op.server_id == new.place().server_id());
        Ok(((first.context("a write on the new primary")?.completed_us - at) / 1000) as f64)
    };
    let [vip, proxy] = writers;
    let (vip_ms, haproxy_ms) = (first_ms(vip)?, first_ms(proxy)?);
    let report: Value =
        serde_json::from_str(&group.expect("client", &["report", "app1", "-o", "json"])?)?;
    let times = report["published_at_us"].as_f64().zip(report["writable_at_us"].as_f64());
    if is_kill {
        // The killed primary may hold a transaction that no replica received.
        group.names().iter().try_for_each(|manager| lab.split(manager, &old.name()))?;
        old.rebuild_mysqld(&new)?;
        lab.heal()?;
    }
    Ok(Run {
        vip_ms,
        haproxy_ms,
        publish_ms: times.map(|(published, open)| ((published - open) / 1e3).round()),
    })
}
