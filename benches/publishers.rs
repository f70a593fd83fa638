//! How soon each publisher shows a new primary, and how soon a foreign change is repaired. Prints one line of JSON,
//! and fails if a run exceeds 200 ms or 5 s.
//!
//! `cargo bench --bench publishers -- [--runs N]`, as root. It needs `deploy/install-tools.sh --tests`, and
//! `micromamba` for Consul. ProxySQL is a stand-in.
//!
//! The opening is the start of the last query that finds the new primary read-only. A publisher shows the primary at
//! the end of the first read that returns it. Both err towards a longer time, by up to one pause and one read.

#![allow(clippy::disallowed_methods)]

use std::{
    collections::BTreeMap,
    process::ExitCode,
    sync::atomic::{AtomicBool, Ordering::Relaxed},
    thread::{scope, sleep},
    time::{Duration, Instant},
};

use anyhow::{Context, Result};
use clap::Parser;
use conclave_lab::{
    Group, GroupSpec, Host, Lab, LabSpec,
    publishers::{Bind, Consul, Etcd, Proxysql, Publisher, SECRET, Webhook, secrets, table},
};
use serde_json::{Value, json};

const SHOWN_MS: f64 = 200.0;
const REPAIRED_MS: f64 = 5000.0;
const PATIENCE: Duration = Duration::from_secs(60);
const PAUSE: Duration = Duration::from_millis(10);

#[derive(Parser)]
struct Options {
    /// The number of failovers, of switchovers, and of foreign changes.
    #[arg(long, default_value_t = 10, value_parser = clap::value_parser!(u64).range(1..))]
    runs: u64,
    /// Passed by cargo.
    #[arg(long, hide = true)]
    bench: bool,
}

/// Milliseconds, by publisher.
#[derive(Default)]
struct Times(BTreeMap<String, Vec<f64>>);

impl Times {
    fn add(&mut self, publisher: &dyn Publisher, time: Duration) {
        self.0.entry(publisher.name()).or_default().push(time.as_secs_f64() * 1e3);
    }

    fn worst(&self) -> f64 {
        self.0.values().flatten().copied().fold(0.0, f64::max)
    }

    fn summary(&self) -> Value {
        let spread = |(name, times): (&String, &Vec<f64>)| {
            let mut ms: Vec<u64> = times.iter().map(|ms| ms.ceil() as u64).collect();
            ms.sort_unstable();
            (
                name.clone(),
                json!({ "min": ms[0], "median": ms[ms.len() / 2], "max": ms[ms.len() - 1] }),
            )
        };
        Value::Object(self.0.iter().map(spread).collect())
    }
}

/// When the publisher first gives exactly one of these servers as the primary.
fn shown(publisher: &dyn Publisher, servers: &[Host]) -> Instant {
    let is_shown = || {
        let writers = publisher.writers();
        servers.iter().any(|server| writers == [server.ip().to_string()])
    };
    conclave_lab::wait(
        &format!("{} to show the primary", publisher.name()),
        PATIENCE,
        PAUSE,
        is_shown,
    );
    Instant::now()
}

/// When the server was last read-only; `None`: it did not become writable.
fn opening(server: &Host, is_over: &AtomicBool) -> Option<Instant> {
    let mut session = server.session().expect("log in");
    let (began, mut last) = (Instant::now(), None);
    while began.elapsed() < PATIENCE {
        let (was_over, asked) = (is_over.load(Relaxed), Instant::now());
        if session.sql(PATIENCE, "SELECT @@global.read_only").expect("ask the server")[0][0] == "0"
        {
            return last;
        }
        if was_over {
            break;
        }
        last = Some(asked);
        sleep(PAUSE / 4);
    }
    None
}

struct Bench<'a> {
    lab: &'a Lab,
    group: Group<'a>,
    publishers: &'a [&'a dyn Publisher],
}

impl Bench<'_> {
    /// The primary and the replicas, once the cluster is healthy and every publisher holds the primary.
    fn settled(&self) -> Result<(Host, Vec<Host>)> {
        let cluster = self.group.wait_healthy(PATIENCE)?;
        let primary = self.lab.host(cluster["primary"].as_str().context("no primary")?)?;
        for publisher in self.publishers {
            shown(*publisher, std::slice::from_ref(&primary));
        }
        let replicas = self.lab.servers().into_iter().filter(|it| it.name() != primary.name());
        Ok((primary.clone(), replicas.collect()))
    }

    fn change_primary(
        &self,
        replicas: &[Host],
        times: &mut Times,
        change: impl FnOnce() -> Result<()>,
    ) -> Result<()> {
        let is_over = &AtomicBool::new(false);
        scope(|scope| {
            let openings: Vec<_> =
                replicas.iter().map(|it| scope.spawn(|| opening(it, is_over))).collect();
            let readers: Vec<_> =
                self.publishers.iter().map(|it| scope.spawn(|| shown(*it, replicas))).collect();
            sleep(Duration::from_millis(200));
            change()?;
            let shown: Vec<Instant> =
                readers.into_iter().map(|it| it.join().expect("read")).collect();
            is_over.store(true, Relaxed);
            let opened = openings.into_iter().find_map(|it| it.join().expect("poll"));
            let opened = opened.context("no replica became writable")?;
            self.publishers.iter().zip(shown).for_each(|(it, at)| times.add(*it, at - opened));
            Ok(())
        })
    }

    fn drift(&self, (primary, replicas): &(Host, Vec<Host>), times: &mut Times) {
        let repaired = |publisher: &dyn Publisher| {
            let changed = Instant::now();
            publisher.overwrite(replicas[0].ip());
            shown(publisher, std::slice::from_ref(primary)) - changed
        };
        scope(|scope| {
            let repairs: Vec<_> =
                self.publishers.iter().map(|it| (it, scope.spawn(|| repaired(*it)))).collect();
            repairs
                .into_iter()
                .for_each(|(it, repair)| times.add(*it, repair.join().expect("read")));
        });
    }
}

fn main() -> Result<ExitCode> {
    let Options { runs, .. } = Options::parse();
    let lab = Lab::up_replicated(LabSpec::default())?;
    let (consul, etcd, bind) = (Consul::start(&lab)?, Etcd::start(&lab)?, Bind::start(&lab)?);
    let (proxy, webhook) = (Proxysql::start(&lab, 6032)?, Webhook::start(&lab)?);
    let publishers: [&dyn Publisher; 5] = [&consul, &etcd, &bind, &proxy, &webhook];
    let policy = vec!["last_failover_minutes = 0".into()];
    let group = Group::start_all(
        &lab,
        GroupSpec { policy, ..GroupSpec::new(env!("CARGO_BIN_EXE_conclave")) },
    )?;
    group.set_publisher_secrets(&secrets(&publishers, SECRET))?;
    group.apply_with(&publishers.map(table).concat())?;
    let bench = Bench { lab: &lab, group, publishers: &publishers };

    let [mut failover, mut switchover, mut drift] = [(); 3].map(|()| Times::default());
    for _ in 0..runs {
        let (primary, replicas) = bench.settled()?;
        bench.change_primary(&replicas, &mut failover, || Ok(primary.kill_mysqld()?))?;
        bench.group.wait_cluster("the failover to end", PATIENCE, |it| it["attempt"].is_null())?;
        primary.start_mysqld()?;
        let switch =
            || Ok(bench.group.expect("client", &["switchover", "app1", "--yes"]).map(drop)?);
        bench.change_primary(&bench.settled()?.1, &mut switchover, switch)?;
    }
    let servers = bench.settled()?;
    for run in 0..runs {
        // The pauses differ, so that the changes do not keep step with the comparisons.
        sleep(Duration::from_millis(run * 370 % 1000));
        bench.drift(&servers, &mut drift);
    }
    let is_met =
        failover.worst().max(switchover.worst()) <= SHOWN_MS && drift.worst() <= REPAIRED_MS;
    let result = json!({
        "runs": runs,
        "shown_after_failover_ms": failover.summary(),
        "shown_after_switchover_ms": switchover.summary(),
        "drift_repaired_ms": drift.summary(),
        "limits_ms": { "shown": SHOWN_MS, "repaired": REPAIRED_MS },
        "is_met": is_met,
    });
    println!("{result}");
    Ok(if is_met { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}
