//! Samples status and each host side by side, throughout a year.

use std::{
    collections::BTreeMap,
    ops::Range,
    sync::atomic::{AtomicBool, Ordering},
    thread,
    time::Duration,
};

use conclave_lab::{Host, now_us};
use serde_json::Value;

use super::{super::ENTER, hosts::Hosts, words::Said};

/// The time from one sample of status to the next.
const STATUS_PERIOD: Duration = Duration::from_millis(250);

/// The time from one look at a host to the next.
const HOST_PERIOD: Duration = Duration::from_millis(500);

/// What a host says of itself. Conclave has no part in it.
#[derive(Clone, Debug, Default)]
pub struct Look {
    pub is_on: bool,
    /// Its packets reach the operator's host.
    pub is_linked: bool,
    pub has_manager: bool,
    pub has_mysqld: bool,
    /// mysqld answers on its socket.
    pub answers: bool,
    /// It has the managers' account. A new installation lacks it.
    pub has_account: bool,
    pub is_writable: bool,
    pub receives: bool,
    pub applies: bool,
    pub source: String,
}

/// Each value with the time in which it was read.
pub type Series<T> = Vec<(Range<u64>, T)>;

pub struct Record {
    pub status: Series<Said>,
    pub hosts: BTreeMap<String, Series<Look>>,
}

fn look(host: &Host, desk: &Host) -> Look {
    let script = format!(
        "[[ $(timeout 0.5 bash -c ': </dev/tcp/{}/9' 2>&1) != *refused* ]] || echo link: Yes
        ! pgrep -f '^/usr/bin/conclave manager' >/dev/null || echo manager: Yes
        ! pgrep -x 'mysqld|mariadbd' >/dev/null || echo mysqld: Yes
        timeout 1 mysql -Ee \"SELECT IF(CONCAT(@@read_only) IN ('0', 'OFF'), 'Yes', 'No') AS writable, IF(COUNT(*), 'Yes', 'No') AS account FROM mysql.user WHERE user = 'conclave'; SHOW REPLICA STATUS\" || true",
        desk.ip()
    );
    let output = host.run_within(Duration::from_secs(10), "sh", &["-c", ENTER, "sh", &script], b"");
    let text = output.map(|it| String::from_utf8_lossy(&it.stdout).into_owned());
    let text = text.unwrap_or_default().replace("Slave_", "Replica_").replace("Master_", "Source_");
    let values: BTreeMap<_, _> = text.lines().filter_map(|it| it.trim().split_once(": ")).collect();
    let is_yes = |key| values.get(key) == Some(&"Yes");
    Look {
        is_on: host.is_on(),
        is_linked: is_yes("link"),
        has_manager: is_yes("manager"),
        has_mysqld: is_yes("mysqld"),
        answers: values.contains_key("writable"),
        has_account: is_yes("account"),
        is_writable: is_yes("writable"),
        receives: is_yes("Replica_IO_Running"),
        applies: is_yes("Replica_SQL_Running"),
        source: values.get("Source_Host").copied().unwrap_or_default().into(),
    }
}

fn series<T>(is_over: &AtomicBool, period: Duration, read: impl Fn() -> T) -> Series<T> {
    let mut all = Vec::new();
    while !is_over.load(Ordering::Relaxed) {
        let began = now_us();
        let value = read();
        let span = began..now_us();
        thread::sleep(period.saturating_sub(Duration::from_micros(span.end - span.start)));
        all.push((span, value));
    }
    all
}

pub fn watch(hosts: &Hosts, is_over: &AtomicBool) -> Record {
    thread::scope(|scope| {
        let of_host =
            |host| scope.spawn(move || series(is_over, HOST_PERIOD, || look(host, &hosts.desk)));
        let looks: Vec<_> = hosts.managers.iter().map(|it| (it.name(), of_host(it))).collect();
        let status = series(is_over, STATUS_PERIOD, || Said::sampled(&hosts.status()));
        let hosts = looks.into_iter().map(|(name, it)| (name, it.join().unwrap()));
        Record { status, hosts: hosts.collect() }
    })
}

impl Record {
    /// The spans in which status does not say "protected".
    pub fn unprotected(&self) -> Vec<Range<u64>> {
        let runs = self.status.chunk_by(|a, b| a.1.is_protected == b.1.is_protected);
        let runs = runs.filter(|it| !it[0].1.is_protected);
        runs.map(|it| it[0].0.start..it[it.len() - 1].0.end).collect()
    }

    /// The same year, in which status has always shown this cluster.
    pub fn with_status(&self, cluster: &Value) -> Self {
        let status = self.status.iter().map(|it| (it.0.clone(), Said::of(cluster)));
        Self { status: status.collect(), hosts: self.hosts.clone() }
    }
}
