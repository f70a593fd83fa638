//! The lab with its managers and clients: who is there, and how time passes. What may be done to
//! it is in `deed`, what it has on record in `look`.

mod deed;
mod look;

use std::collections::BTreeMap;
use std::fs;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use anyhow::Context;
use conclave_lab::{
    Group, GroupSpec, Host, Lab, Process, Role, Table, Watchdog, Writer, WriterSpec, lossy::Disk,
    now_us,
};
use conclave_sim::rng::Rng;
use serde_json::Value;

use crate::bank::Workload;
use crate::record::{Action, Aim, Client, Reading, Sighting};
use crate::servers;
use crate::variant::{Mode, Variant};
use crate::world::World;

/// Where a manager's log is, on a disk of its own if it has one.
const DISK: &str = "/srv/conclave";
/// Name of the cluster.
pub const CLUSTER: &str = "app1";
/// The default number of connections that insert through the writer VIP.
pub const CONNECTIONS: u32 = 4;
/// How long anything may take that must come by itself; the machine may be loaded.
pub const SOON: Duration = Duration::from_secs(60);
/// From one look at the record to the next while time passes.
const LOOK: Duration = Duration::from_secs(2);
/// A client that waits for an acknowledgement that does not come gives up after so long. Each
/// leaves a waiting session on the server, whose number is limited.
const OP_DEADLINE: Duration = Duration::from_secs(2);

/// A client and whom it writes to. The writer is gone once its host was.
struct Running {
    aim: Aim,
    writer: Writer,
}

/// The disks of the managers' logs.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Disks {
    /// The machine's, which must not be filled.
    #[default]
    Machine,
    /// Each has one of its own, of so many megabytes.
    Small(u32),
    /// Each has one of its own, which forgets what was not made durable when its host loses power.
    Lossy,
}

/// What the cluster is defined with.
#[derive(Debug, Clone, Default)]
pub struct Terms {
    /// Acknowledgements that each commit needs.
    pub acks: usize,
    /// Further lines of policy.
    pub policy: Vec<String>,
    /// So many of the lab's servers, the last ones, are unknown to the managers.
    pub strangers: usize,
    /// Tables of hooks.
    pub hooks: String,
    /// Where the managers' logs are.
    pub disks: Disks,
    /// Mode `fenced`: commits wait for nobody, and each server has a guard with a watchdog.
    pub is_guarded: bool,
    /// The kind of cluster.
    pub variant: Variant,
}

/// Where a run takes place.
pub struct Stage<'a> {
    /// The hosts.
    pub lab: &'a Lab,
    /// The managers.
    pub group: Group<'a>,
    /// The source of all choices.
    pub rng: Rng,
    /// What was done so far.
    pub actions: Vec<Action>,
    /// What is broken by it.
    pub world: World,
    /// What the cluster is defined with now.
    pub terms: Terms,
    /// What the managers had on record.
    pub sightings: Vec<Sighting>,
    /// Both clocks.
    pub clocks: Vec<Reading>,
    /// When status first named each leader.
    pub leaders: Vec<(u64, String)>,
    /// Servers that the managers should have healed, and did not.
    pub unhealed: Vec<String>,
    /// The bank's clients, while they run.
    pub bank: Option<Workload>,
    proxy: Option<Process>,
    running: Vec<Running>,
    ended: Vec<Client>,
    /// Operators' commands that may still go on.
    asked: Vec<Process>,
    /// The servers' guards with their watchdogs.
    guards: BTreeMap<String, (Watchdog, Process)>,
    /// The managers' lossy disks.
    disks: BTreeMap<String, Disk>,
    /// Packets that the network's faults in force have swallowed before the last change.
    dropped: BTreeMap<String, u64>,
    last_primary: String,
    looked: Instant,
}

impl<'a> Stage<'a> {
    /// The lab with a group of these managers that looks after its servers on these terms.
    ///
    /// # Errors
    /// The group does not become healthy.
    pub fn set(lab: &'a Lab, program: PathBuf, terms: Terms, rng: Rng) -> anyhow::Result<Self> {
        let mut policy = vec!["last_failover_minutes = 0".to_owned()];
        policy.extend(terms.policy.iter().cloned());
        policy.extend(terms.variant.heals.then(|| "heal = true".to_owned()));
        let mode = terms.variant.mode.as_str().to_owned();
        let spec = GroupSpec { policy, mode, ..GroupSpec::new(program) };
        let managers = lab.hosts().into_iter().filter(|host| host.place().role == Role::Manager);
        let mut disks = BTreeMap::new();
        for host in managers {
            match terms.disks {
                Disks::Machine => {}
                Disks::Small(mb) => Self::small_disk(&host, mb)?,
                Disks::Lossy => {
                    drop(disks.insert(host.name(), Disk::of_host(&host, DISK.as_ref())?))
                }
            }
        }
        let group = Group::form(lab, spec).context("form the group")?;
        let mut stage = Stage {
            terms,
            lab,
            group,
            rng,
            actions: Vec::new(),
            world: World::default(),
            sightings: Vec::new(),
            clocks: Vec::new(),
            leaders: Vec::new(),
            unhealed: Vec::new(),
            bank: None,
            proxy: None,
            running: Vec::new(),
            ended: Vec::new(),
            asked: Vec::new(),
            guards: BTreeMap::new(),
            disks,
            dropped: BTreeMap::new(),
            last_primary: "db1".into(),
            looked: Instant::now(),
        };
        for server in stage.strangers() {
            stage.ignore_primary(&server)?;
        }
        stage.define()?;
        stage.group.wait_healthy(SOON).context("start the group")?;
        stage.servers().iter().try_for_each(|server| stage.start_guard(server))?;
        stage.proxy = stage.terms.variant.has_proxy.then(|| stage.group.proxy(&[])).transpose()?;
        stage.read_clocks();
        Ok(stage)
    }

    /// Applies the cluster's definition on the present terms, again while a loaded machine leaves the
    /// group without a leader.
    ///
    /// # Errors
    /// It is not taken for a minute.
    pub fn define(&self) -> anyhow::Result<()> {
        let acks = format!("acks = {}", self.terms.acks);
        let top = if self.terms.variant.mode == Mode::Quorum { &acks } else { "" };
        let file = self.group.write_cluster(top, &[])?;
        let text = fs::read_to_string(&file).context("read the definition")?;
        let text = servers::definition(self.terms.variant, self.lab, text);
        let is_known = |block: &&str| {
            let strangers = self.strangers();
            !strangers.iter().any(|name| block.contains(&format!("name = \"{name}\"\n")))
        };
        let (servers, rest) = text.split_once("[vip.writer]").context("a writers' address")?;
        let blocks: Vec<&str> = servers.split("[[server]]").filter(is_known).collect();
        let (servers, hooks) = (blocks.join("[[server]]"), &self.terms.hooks);
        let text = format!("{servers}[vip.writer]{rest}{hooks}");
        fs::write(&file, text).context("write the definition")?;
        let (until, file) = (Instant::now() + SOON, file.display().to_string());
        loop {
            match self.group.expect("m1", &["cluster", "apply", &file]) {
                Ok(_) => return Ok(()),
                Err(error) if Instant::now() > until => return Err(error.into()),
                Err(_) => std::thread::sleep(Duration::from_millis(500)),
            }
        }
    }

    /// Starts the bank's transfers and reads.
    pub(crate) fn start_bank(&mut self, seed: u64) -> anyhow::Result<()> {
        self.bank = Some(Workload::start(
            &self.lab.host("db1")?,
            (&self.lab.host("client")?, self.terms.variant.addresses()),
            seed,
        )?);
        Ok(())
    }

    /// Starts [`CONNECTIONS`] connections that insert through the writer VIP. It also starts a watcher on each
    /// server's own host, where no network fault keeps the watcher from trying to commit.
    ///
    /// # Errors
    /// A host is off.
    pub fn start_clients(&mut self) -> anyhow::Result<()> {
        self.start_writers(CONNECTIONS)
    }

    /// As [`Stage::start_clients`], with any number of connections.
    pub(crate) fn start_writers(&mut self, connections: u32) -> anyhow::Result<()> {
        let spec = WriterSpec {
            connections,
            address: self.terms.variant.addresses()[0],
            interval: Duration::from_millis(20),
            op_deadline: OP_DEADLINE,
            connect_deadline: Duration::from_millis(500),
            retry_pause: Duration::from_millis(50),
            ..WriterSpec::default()
        };
        let mut writer = self.lab.write(&spec)?;
        writer.wait_ok_after(0, SOON)?;
        self.running.push(Running { aim: Aim::Address, writer });
        for server in self.servers() {
            self.start_watcher(&server)?;
        }
        Ok(())
    }

    fn start_watcher(&mut self, server: &str) -> anyhow::Result<()> {
        let writer = self.lab.write(&WriterSpec {
            host: server.to_owned(),
            address: self.lab.host(server)?.ip(),
            table: Table::W,
            interval: Duration::from_millis(100),
            op_deadline: OP_DEADLINE,
            connect_deadline: Duration::from_millis(500),
            retry_pause: Duration::from_millis(100),
            ..WriterSpec::default()
        })?;
        let aim = Aim::Server { server: server.to_owned() };
        self.running.push(Running { aim, writer });
        Ok(())
    }

    /// Takes what the watcher of a host saw that loses its power.
    fn end_watcher(&mut self, host: &str) -> anyhow::Result<()> {
        let is_his = |aim: &Aim| matches!(aim, Aim::Server { server } if server == host);
        for at in (0..self.running.len()).rev() {
            if is_his(&self.running[at].aim) {
                let Running { aim, mut writer } = self.running.remove(at);
                // It is gone, so it cannot be asked to end; what it wrote down is all there is.
                let ops = writer.ops()?.to_vec();
                self.ended.push(Client { aim, ops });
            }
        }
        Ok(())
    }

    /// Waits until the clients' writes through the address are acknowledged again.
    ///
    /// # Errors
    /// None was within the limit.
    pub fn writes_again(&mut self, limit: Duration) -> conclave_lab::Result<()> {
        let since = now_us();
        let through = self.running.iter_mut().filter(|running| running.aim == Aim::Address);
        for running in through {
            running.writer.wait_ok_after(since, limit)?;
        }
        Ok(())
    }

    /// Ends all clients and returns what they saw.
    ///
    /// # Errors
    /// One ended by itself.
    pub fn stop_clients(&mut self) -> anyhow::Result<Vec<Client>> {
        for Running { aim, writer } in std::mem::take(&mut self.running) {
            let history = writer.stop().with_context(|| format!("stop the client of {aim:?}"))?;
            self.ended.push(Client { aim, ops: history.ops });
        }
        Ok(std::mem::take(&mut self.ended))
    }

    /// Names of the database hosts that the managers know.
    pub fn servers(&self) -> Vec<String> {
        let hosts = self.lab.servers();
        hosts.iter().take(hosts.len() - self.terms.strangers).map(Host::name).collect()
    }

    /// Names of the others.
    pub fn strangers(&self) -> Vec<String> {
        self.lab.servers().iter().skip(self.servers().len()).map(Host::name).collect()
    }

    /// Names of the managers.
    pub fn managers(&self) -> Vec<String> {
        self.group.names()
    }

    /// The primary by status; the last one known while no manager answers.
    pub fn primary(&mut self) -> String {
        if let Ok(cluster) = self.group.cluster()
            && let Some(primary) = cluster["primary"].as_str()
        {
            self.last_primary = primary.to_owned();
        }
        self.last_primary.clone()
    }

    /// A manager that leads; the first one while nobody says who does.
    pub fn leader(&self) -> String {
        self.group.leader().ok().flatten().unwrap_or_else(|| "m1".into())
    }

    /// The servers that are not the primary.
    pub fn others(&self, primary: &str) -> Vec<String> {
        self.servers().into_iter().filter(|server| server != primary).collect()
    }

    /// A moment between two lengths, in milliseconds, by chance.
    pub fn between(&mut self, least_ms: u64, most_ms: u64) -> Duration {
        Duration::from_millis(self.rng.range(least_ms, most_ms))
    }

    /// One of these by chance.
    pub fn pick(&mut self, of: &[String]) -> String {
        self.rng.pick(of).cloned().expect("a choice among some")
    }

    /// Lets time pass, and looks at the record meanwhile.
    pub fn pass(&mut self, length: Duration) {
        let until = Instant::now() + length;
        loop {
            let left = until.saturating_duration_since(Instant::now());
            if left.is_zero() {
                return;
            }
            self.reap();
            if self.looked.elapsed() > LOOK {
                self.look();
                continue;
            }
            std::thread::sleep(left.min(Duration::from_millis(100)));
        }
    }

    /// Lets time pass until the status is as wanted, or the limit.
    pub fn pass_until(&mut self, limit: Duration, is_so: impl Fn(&Value) -> bool) -> bool {
        let until = Instant::now() + limit;
        while Instant::now() < until {
            if self.cluster().is_some_and(|cluster| is_so(&cluster)) {
                self.look();
                return true;
            }
            self.pass(Duration::from_millis(100));
        }
        false
    }

    /// Takes note of processes that ended: a host is without power only when they are gone.
    fn reap(&mut self) {
        for running in &mut self.running {
            running.writer.is_running();
        }
        for process in self.asked.iter_mut().chain(self.guards.values_mut().map(|it| &mut it.1)) {
            process.is_running();
        }
    }

    /// How long each manager's log is now.
    pub fn log_ends(&self) -> BTreeMap<String, usize> {
        let size = |name: &String| fs::metadata(self.group.log(name)).map_or(0, |m| m.len());
        self.managers().into_iter().map(|name| (name.clone(), size(&name) as usize)).collect()
    }

    /// Waits until some manager's log shows, after these places, the beginning of a step with this
    /// goal; returns that manager and the step's target. `None`: not within the limit.
    pub fn wait_step(
        &self,
        from: &BTreeMap<String, usize>,
        goal: &str,
        limit: Duration,
    ) -> Option<(String, String)> {
        let until = Instant::now() + limit;
        while Instant::now() < until {
            for (manager, from) in from {
                let log = fs::read(self.group.log(manager)).unwrap_or_default();
                let new = String::from_utf8_lossy(log.get(*from..).unwrap_or_default());
                if let Some(target) = new.lines().find_map(|line| begun(line, goal)) {
                    return Some((manager.clone(), target));
                }
            }
            std::thread::sleep(Duration::from_millis(2));
        }
        None
    }
}

/// The target of the step that a line of a manager's log shows to begin, if it has this goal.
fn begun(line: &str, goal: &str) -> Option<String> {
    if !line.contains("step begins") || !line.contains(&format!("goal=\"{goal}\"")) {
        return None;
    }
    let target = line.split("server=").nth(1)?.split_whitespace().next()?;
    Some(target.trim_matches('"').to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn beginning_of_a_step_is_found_by_its_goal_with_its_target() {
        let line = "2026-01-01T00:00:00Z  INFO conclave::run::leader: step begins cluster=app1 \
                    step=1.2 goal=\"follow\" server=db3";
        assert_eq!(begun(line, "follow").as_deref(), Some("db3"));
        assert_eq!(begun(line, "detach"), None);
        assert_eq!(begun("INFO follow goal=\"follow\" server=db3", "follow"), None);
    }
}
