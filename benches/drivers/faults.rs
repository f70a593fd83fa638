//! Each fault as the drivers see it. One set of drivers uses the VIP, and another one uses the proxy at the same time.

use std::{collections::BTreeSet, thread::sleep, time::Duration};

use anyhow::ensure;
use conclave_lab::{
    Group, Lab, WRITER_VIP,
    drivers::{Drivers, Transaction, now_ms},
    proxy,
};
use serde_json::{Value, json};

use super::{SOON, await_workers, ensure_none_lost, median, primary, switch_over};

/// The first worker of each driver has short transactions. The others nearly always wait for the server.
const SLEEPS: [&str; 4] = ["0", "0.25", "0.25", "0.25"];
const WORKERS: usize = 4 * SLEEPS.len();

/// A worker counts as hung if it commits no transaction within this time after the new primary is writable.
const HUNG_MS: u64 = 2000;

struct Run {
    errors: usize,
    hung: usize,
    /// The longest time between two commits of a worker with short transactions.
    pause_ms: u64,
}

pub fn measure(lab: &Lab, group: &Group<'_>, runs: usize) -> anyhow::Result<Value> {
    let paths = [
        ("vip", Drivers::start(lab, WRITER_VIP, 50, &SLEEPS)?),
        ("proxy", Drivers::start(lab, proxy::WRITER, 50, &SLEEPS)?),
    ];
    let await_all = || paths.iter().try_for_each(|(_, drivers)| await_workers(drivers, WORKERS));
    let mut report = json!({"runs": runs, "workers": WORKERS});
    for fault in ["switchover", "kill", "host_lost"] {
        let mut found: [Vec<Run>; 2] = Default::default();
        for _ in 0..runs {
            group.restart_until_healthy(SOON)?;
            // The cluster is healthy before a rebuilt replica has caught up.
            lab.await_replicas(&primary(group)?, SOON)?;
            await_all()?;
            let (old, began) = (lab.host(&primary(group)?)?, now_ms());
            match fault {
                "switchover" => drop(switch_over(group)?),
                "kill" => old.kill_mysqld()?,
                _ => old.power_off()?,
            }
            let others: Vec<_> =
                lab.servers().into_iter().filter(|it| it.name() != old.name()).collect();
            while !others.iter().any(|it| {
                it.sql_value("SELECT @@read_only IN ('0', 'OFF')").is_ok_and(|it| it == "1")
            }) {
                ensure!(now_ms() - began < 60_000, "no server has become writable");
                sleep(Duration::from_millis(20));
            }
            let writable = now_ms();
            sleep(Duration::from_millis(HUNG_MS));
            await_all()?;
            for ((path, drivers), found) in paths.iter().zip(&mut found) {
                let all = drivers.transactions()?;
                ensure_none_lost(lab, group, &all)?;
                let run = judge(&all, began, writable);
                eprintln!(
                    "{fault} through the {path}: {} errors, {} hung, pause {} ms",
                    run.errors, run.hung, run.pause_ms
                );
                found.push(run);
            }
            if fault != "switchover" {
                if !old.is_on() {
                    old.power_on(false)?;
                }
                old.rebuild_mysqld(&lab.host(&primary(group)?)?)?;
            }
        }
        for ((path, _), runs) in paths.iter().zip(found) {
            report[fault][path] = json!({
                "median_errors": median(runs.iter().map(|it| it.errors as u64).collect()),
                "hung_workers": runs.iter().map(|it| it.hung).sum::<usize>(),
                "median_pause_ms": median(runs.iter().map(|it| it.pause_ms).collect()),
                "longest_pause_ms": runs.iter().map(|it| it.pause_ms).max(),
            });
        }
    }
    Ok(report)
}

fn judge(all: &[Transaction], began: u64, writable: u64) -> Run {
    let awake: BTreeSet<_> = all
        .iter()
        .filter(|it| it.error.is_empty() && (writable..=writable + HUNG_MS).contains(&it.ended_ms))
        .map(|it| it.worker)
        .collect();
    let commits: Vec<&Transaction> =
        all.iter().filter(|it| it.worker.1 == 0 && it.error.is_empty()).collect();
    let gaps = commits
        .windows(2)
        .filter(|pair| pair[0].worker == pair[1].worker && pair[1].ended_ms >= began);
    Run {
        errors: all.iter().filter(|it| it.ended_ms >= began && !it.error.is_empty()).count(),
        hung: WORKERS - awake.len(),
        pause_ms: gaps.map(|pair| pair[1].ended_ms - pair[0].ended_ms).max().unwrap_or(0),
    }
}
