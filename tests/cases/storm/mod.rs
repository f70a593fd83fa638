//! Many clusters on one group lose their primaries in the same moment. The servers are mocks, as no machine
//! holds three hundred real ones. `cargo bench --bench storm` plays it with a hundred clusters, this test with as
//! many as three managers with debug code can look after on two cores.

use std::{fs, path::Path, time::Duration};

use serde_json::Value;

use self::mock::{Mocks, account};
use super::local::{Local, Said, wait};

pub mod mock;
pub mod packet;
mod statement;

/// What is played, and under which conditions.
#[derive(Clone, Copy)]
pub struct Storm {
    pub clusters: usize,
    /// So many of them lose their primary; the others must not notice.
    pub losers: usize,
    /// Lines of each cluster's policy.
    pub policy: &'static str,
    /// More of the managers' configuration.
    pub managers: &'static str,
}

/// What was seen.
pub struct Seen {
    /// From the death of the primaries until each cluster that lost one had another that took writes.
    pub opened: Vec<Duration>,
    /// The longest that a manager did not ping a primary that lived on, before the strike and after it.
    pub unpinged: [Duration; 2],
    pub managers: Vec<Manager>,
}

pub struct Manager {
    /// The most memory that it has had.
    pub memory_mb: u64,
    pub disk_mb: u64,
    /// How often its own loop stood still for longer than `stall_ms`.
    pub stalls: usize,
}

pub fn name(cluster: usize) -> String {
    format!("c{cluster:03}")
}

fn definition(mocks: &Mocks, cluster: usize, policy: &str) -> String {
    let servers = mocks.ports(cluster).into_iter().enumerate().map(|(at, port)| {
        format!(
            "[[server]]\nname = \"db{}\"\nhost = \"127.0.0.1\"\nport = {port}\nrack = \"r{at}\"\n\
             acker = true\nreplication_account = \"{}\"\n",
            at + 1,
            account(at)
        )
    });
    format!(
        "name = \"{}\"\nmode = \"quorum\"\nacks = 1\nadmin_account = \"conclave\"\n{}[policy]\n\
         assume = [\"kill_signal\", \"transactional_tables\"]\n{policy}",
        name(cluster),
        servers.collect::<String>()
    )
}

pub fn clusters(status: &Value) -> impl Iterator<Item = &Value> {
    status["clusters"].as_array().into_iter().flatten()
}

/// Nothing is wrong, and every fault would be answered by a failover. All managers run on the mocks' host, so the loss of that
/// host leaves no majority.
pub fn is_well(cluster: &Value) -> bool {
    let is_empty = |list: &Value| list.as_array().is_some_and(Vec::is_empty);
    let mut faults = cluster["forecasts"].as_array().into_iter().flatten();
    let is_expected = |fault: &Value| {
        let mut refusals = fault["refusals"].as_array().expect("a list").iter();
        refusals.all(|it| fault["code"] == "host" && it["code"] == "gate.no_majority")
    };
    is_empty(&cluster["problems"]) && faults.all(is_expected)
}

pub fn memory_mb(pid: u32) -> u64 {
    let text = fs::read_to_string(format!("/proc/{pid}/status")).expect("it runs");
    let line = text.lines().find_map(|line| line.strip_prefix("VmHWM:")).expect("a peak");
    line.trim().trim_end_matches(" kB").parse::<u64>().expect("a number") / 1024
}

pub fn count_well(status: &Value) -> usize {
    clusters(status).filter(|cluster| is_well(cluster)).count()
}

fn bytes(dir: &Path) -> u64 {
    let entries = fs::read_dir(dir).into_iter().flatten().flatten();
    let size = |entry: fs::DirEntry| match entry.metadata() {
        Ok(about) if about.is_dir() => bytes(&entry.path()),
        Ok(about) => about.len(),
        Err(_) => 0,
    };
    entries.map(size).sum()
}

impl Storm {
    /// Plays it. Panics if a cluster gets no new primary, or one gets one that had lost none.
    pub fn play(self) -> Seen {
        let mocks = Mocks::start(self.clusters, 3);
        mocks.start_writes();
        let mut local = self.managers(&mocks, |_| self.managers);
        let unpinged = || (self.losers..self.clusters).map(|it| mocks.take_unpinged(it)).max();
        let before = unpinged().unwrap_or_default();
        let opened = self.strike(&mocks);
        let unpinged = [before, unpinged().unwrap_or_default()];
        let status = local.status();
        for (number, cluster) in clusters(&status).enumerate() {
            assert_eq!(cluster["name"], name(number));
            assert_eq!(cluster["epoch"], u64::from(number < self.losers), "{cluster}");
        }
        let manager = |id| Manager {
            memory_mb: memory_mb(local.pid(id)),
            disk_mb: bytes(&local.data_dir(id)) >> 20,
            stalls: local.log(id).matches("stalled, so it discards").count(),
        };
        Seen { opened, unpinged, managers: (1..=3).map(manager).collect() }
    }

    /// Three managers that find all clusters well. `more` gives more of each one's configuration.
    pub fn managers(self, mocks: &Mocks, more: impl Fn(u64) -> &'static str) -> Local {
        let mut local = self.group(more);
        self.add_clusters(&mut local, mocks);
        local
    }

    /// Three managers with a leader, and without clusters.
    pub fn group(self, more: impl Fn(u64) -> &'static str) -> Local {
        self.group_in(Local::new(), more)
    }

    /// [`Storm::group`], with these files and this program.
    pub fn group_in(self, mut local: Local, more: impl Fn(u64) -> &'static str) -> Local {
        let accounts = (0..3).map(account).chain(["conclave".into()]);
        let secrets = accounts.map(|it| format!("[mysql.{it}]\npassword = \"hunter2\"\n"));
        local.file("secrets.toml", &secrets.collect::<String>());
        for id in 1..=3 {
            local.more = more(id);
            local.start(id);
        }
        assert_eq!(local.init(1..=3).code, Some(0));
        local.wait_leader();
        local
    }

    /// Applies the definition of one cluster.
    pub fn apply(self, local: &mut Local, mocks: &Mocks, cluster: usize) -> Said {
        let text = definition(mocks, cluster, self.policy);
        let file = local.file(&format!("{}.toml", name(cluster)), &text);
        local.ask(&[1, 2, 3], &["cluster", "apply", &file])
    }

    /// Applies the definitions, and waits until all clusters are well.
    pub fn add_clusters(self, local: &mut Local, mocks: &Mocks) {
        for cluster in 0..self.clusters {
            let said = self.apply(local, mocks, cluster);
            assert_eq!(said.code, Some(0), "{said:?}");
        }
        // The status of many clusters is work for the managers, too.
        let pause = Duration::from_millis(20.max(self.clusters as u64));
        conclave_lab::wait("all clusters to be well", Duration::from_secs(60), pause, || {
            count_well(&local.status()) == self.clusters
        });
    }

    /// Kills the primaries and waits for new ones.
    pub fn strike(self, mocks: &Mocks) -> Vec<Duration> {
        (0..self.losers).for_each(|cluster| mocks.kill(cluster, 0));
        wait("new primaries that take writes", || {
            (0..self.losers).all(|cluster| mocks.writable(cluster).len() == 1)
        });
        (0..self.losers).filter_map(|cluster| mocks.outage(cluster)).collect()
    }
}

#[test]
fn most_clusters_of_a_group_lose_their_primaries_at_once_and_all_fail_over() {
    let storm = Storm {
        clusters: 20,
        losers: 16,
        policy: "ping_interval_ms = 500\nwatch_interval_ms = 2000\n",
        managers: "[raft]\nheartbeat_ms = 250\nelection_ms = [1500, 3000]\n",
    };
    let seen = storm.play();
    assert_eq!(seen.opened.len(), storm.losers);
    println!("longest pause between two pings, before and after: {:?}", seen.unpinged);
    for Manager { memory_mb, disk_mb, stalls } in seen.managers {
        println!("{memory_mb} MB of memory, {disk_mb} MB on disk, {stalls} stalls");
        assert!(memory_mb < 512 && disk_mb < 64, "a manager keeps too much");
    }
}
