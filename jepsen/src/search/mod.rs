//! A lab of real servers as a site of the search for outages. [`conclave_search`] has the stories and the judge.

mod acts;
mod clients;
mod hosts;
mod operations;
mod sight;
mod witnesses;

use std::{
    collections::{BTreeMap, BTreeSet},
    path::Path,
    time::{Duration, Instant},
};

use anyhow::Context;
use conclave_lab::{Group, GroupSpec, Host, Lab, LabSpec, Process, Session, Witnessing};
use conclave_search::{Act, Mode, Outcome, Reach, Story};
use conclave_sim::rng::Rng;

use self::clients::Clients;
use crate::{
    servers,
    variant::{self, Variant},
};

const SOON: Duration = Duration::from_secs(60);

/// The story of a seed.
pub fn story(seed: u64) -> Story {
    let mut rng = Rng::new(seed);
    Story::random(seed, Reach::Servers, |limit| rng.below(limit))
}

/// The same for a cluster with witnesses.
pub fn story_with_witnesses(seed: u64) -> Story {
    let mut rng = Rng::new(seed);
    Story::random_with_witnesses(seed, Reach::Servers, |limit| rng.below(limit))
}

/// The result of a story on real servers.
#[derive(Debug)]
pub struct Played {
    /// The verdict.
    pub outcome: Outcome,
    /// The acts that a server refused.
    pub notes: Vec<String>,
    /// After a violation: status, the last report, and the end of each manager's log.
    pub evidence: String,
}

/// Plays a story in a lab of its own, with this `conclave` program.
///
/// # Errors
/// The lab has failed, so there is no verdict.
pub fn play(story: &Story, program: &Path) -> anyhow::Result<Played> {
    anyhow::ensure!(story.suits(Reach::Servers), "only the simulator can play this story");
    let mode = match story.cluster.mode {
        Mode::Quorum => variant::Mode::Quorum,
        Mode::Fenced => variant::Mode::Fenced,
        Mode::BestEffort => variant::Mode::BestEffort,
    };
    let Story { cluster, .. } = story;
    let variant = Variant {
        mode,
        is_mariadb: cluster.is_mariadb,
        heals: cluster.heals,
        has_proxy: cluster.has_proxy,
        ..Variant::default()
    };
    let hosts = cluster.servers
        + usize::from(
            story.has(Act::UnknownAcker(true))
                || story.has(Act::Begin(conclave_search::Operation::Add)),
        );
    let spec = LabSpec {
        servers: hosts,
        release: cluster.release.map(Into::into),
        managers: if cluster.has_witnesses { 6 } else { 3 },
        ..LabSpec::default()
    };
    let lab = servers::up_as(variant, spec, 1, program).context("bring the lab up")?;
    let mut site = Servers::new(&lab, story, variant, program).context("start the managers")?;
    let outcome = conclave_search::play(story, &mut site).map_err(anyhow::Error::msg)?;
    site.note_refusal();
    let evidence = if outcome.violations.is_empty() { String::new() } else { site.evidence() };
    Ok(Played { outcome, notes: std::mem::take(&mut site.notes), evidence })
}

struct Servers<'a> {
    lab: &'a Lab,
    group: Group<'a>,
    variant: Variant,
    /// The servers in the cluster file.
    names: Vec<String>,
    /// The primary that status has named last.
    primary: String,
    clients: Clients,
    _proxy: Option<Process>,
    /// The operator's running command.
    terminal: Option<Process>,
    /// The further line of each server in the cluster file, and the number of times that the file was applied.
    lines: BTreeMap<String, &'static str>,
    applied: u64,
    lowers_acks: bool,
    sessions: Vec<(String, Session)>,
    /// The systemd of each host that has one, and the hosts with another supervisor.
    units: BTreeMap<String, Process>,
    supervised: BTreeSet<String>,
    faults: Faults,
    notes: Vec<String>,
}

/// The faults in force.
#[derive(Default)]
struct Faults {
    cuts: Vec<(String, String)>,
    missing_routes: Vec<(String, String)>,
    /// The servers and managers that stand still.
    frozen: BTreeSet<String>,
    killed_managers: BTreeSet<String>,
    retired_manager: Option<String>,
    delayed: BTreeSet<String>,
    destroyed: BTreeSet<String>,
    /// The witnesses whose hosts are lost.
    lost_witnesses: BTreeSet<&'static str>,
    has_closed_port: bool,
}

impl<'a> Servers<'a> {
    fn new(lab: &'a Lab, story: &Story, variant: Variant, program: &Path) -> anyhow::Result<Self> {
        let names = story.cluster.names();
        let mut units = BTreeMap::new();
        // Its restart would be a fault of its own, so db1 moves to systemd before the managers start.
        if story.has(Act::Systemd) {
            let db1 = lab.host("db1")?;
            units.insert(db1.name(), db1.move_to_systemd()?);
            let is_on = if variant.mode == variant::Mode::Quorum { "ON" } else { "OFF" };
            let open = format!(
                "SET GLOBAL rpl_semi_sync_source_timeout = 4294967295; \
                 SET GLOBAL rpl_semi_sync_source_enabled = {is_on}; SET GLOBAL read_only = OFF"
            );
            db1.sql(&acts::in_dialect(variant, &open))?;
            for replica in &lab.servers()[1..] {
                replica.sql("STOP REPLICA IO_THREAD; START REPLICA IO_THREAD")?;
            }
        }
        if let Some(spare) = lab.servers().get(names.len()) {
            spare.sql("STOP REPLICA")?;
        }
        let policy = variant.heals.then(|| "heal = true".to_owned()).into_iter().collect();
        let witnessing = match (story.cluster.has_witnesses, variant.is_mariadb) {
            (false, _) => Witnessing::Off,
            (true, false) => Witnessing::Mysql,
            (true, true) => Witnessing::MariaDb,
        };
        let spec = GroupSpec {
            mode: variant.mode.as_str().into(),
            policy,
            witnessing,
            ..GroupSpec::new(program)
        };
        let mut site = Self {
            group: Group::form(lab, spec)?,
            clients: Clients::start(lab, &names, variant.has_proxy)?,
            _proxy: None,
            terminal: None,
            lab,
            variant,
            names,
            primary: "db1".into(),
            lines: BTreeMap::new(),
            applied: 0,
            lowers_acks: false,
            sessions: Vec::new(),
            units,
            supervised: BTreeSet::new(),
            faults: Faults::default(),
            notes: Vec::new(),
        };
        for name in site.group.witness_names() {
            site.group.give_witness_a_small_disk(name, witnesses::DISK_MIB)?;
        }
        anyhow::ensure!(site.define()?, "the cluster file was refused: {:?}", site.notes);
        for name in site.group.witness_names() {
            site.group.wait_witness(name, "acknowledging", SOON)?;
        }
        site._proxy = variant.has_proxy.then(|| site.group.proxy(&[])).transpose()?;
        site.group.wait_cluster("waiting for a forecast", SOON, |it| {
            it["forecasts"][1]["to"].is_string()
        })?;
        if story.has(Act::Ssh(false)) {
            site.wait_for_host_audits()?;
        }
        site.wait_for_old_logins()?;
        Ok(site)
    }

    /// A story begins on a cluster that has run for long. The managers compare the times of a replica's login and of a
    /// changed password in whole seconds, so they miss a change within 2 s after the login.
    fn wait_for_old_logins(&self) -> anyhow::Result<()> {
        let ask = "SELECT COUNT(*) FROM information_schema.processlist \
                   WHERE COMMAND LIKE 'Binlog Dump%' AND TIME < 3";
        let primary = self.host(&self.primary)?;
        let deadline = Instant::now() + SOON;
        while primary.sql_value(ask)? != "0" {
            anyhow::ensure!(Instant::now() < deadline, "the replicas keep logging in again");
            std::thread::sleep(Duration::from_millis(100));
        }
        Ok(())
    }

    /// Status gives a forecast before the first audit of each host. A host that refuses SSH that early stays unchecked.
    fn wait_for_host_audits(&self) -> anyhow::Result<()> {
        // Status names an unchecked premise only once the audits have begun.
        std::thread::sleep(acts::AUDITS);
        self.group.wait_cluster("waiting for the audits of the hosts", SOON, |cluster| {
            let mut risks = cluster["risks"].as_array().into_iter().flatten();
            !risks.any(|it| it["check"] == "read_only_boot" && it["is_certain"] == false)
        })?;
        Ok(())
    }

    fn host(&self, name: &str) -> anyhow::Result<Host> {
        Ok(self.lab.host(name)?)
    }

    /// Applies the cluster file. Each version differs, and a new version makes every periodic check due.
    fn define(&mut self) -> anyhow::Result<bool> {
        self.applied += 1;
        let pause = format!("retry_pause_ms = {}", 5_000 + self.applied);
        let lower =
            if self.lowers_acks { "last_acker = \"lower\"\nlast_acker_ms = 1000" } else { "" };
        let file = self.group.write_cluster("", &[&pause, lower])?;
        let mut text = std::fs::read_to_string(&file)?;
        if let Some(spare) =
            text.find(&format!("[[server]]\nname = \"db{}\"", self.names.len() + 1))
        {
            text.replace_range(spare..text.find("[vip.writer]").context("find the VIP")?, "");
        }
        if let (true, Some(vips), Some(policy)) =
            (self.variant.has_proxy, text.find("[vip.writer]"), text.find("[policy]"))
        {
            text.replace_range(vips..policy, "");
        }
        for (server, line) in &self.lines {
            let head = format!("name = \"{server}\"\n");
            text = text.replace(&head, &format!("{head}{line}\n"));
        }
        std::fs::write(&file, text)?;
        let applied = self.command(&["cluster", "apply", &file.display().to_string()]);
        Ok(applied.map_err(|why| self.notes.push(why)).is_ok())
    }

    /// The error is the printed refusal.
    fn command(&self, arguments: &[&str]) -> Result<String, String> {
        let output = self.group.cli("client", arguments).map_err(|error| error.to_string())?;
        let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
        if output.status.success() { Ok(text) } else { Err(text) }
    }

    fn evidence(&self) -> String {
        let printed =
            ["status", "report"].map(|verb| self.command(&[verb, "app1"]).unwrap_or_else(|it| it));
        printed.concat() + &self.group.last_words()
    }
}
