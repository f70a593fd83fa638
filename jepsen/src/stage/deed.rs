//! What the nemesis does, what is repaired after it, and what proves that it took effect.

use std::fs;
use std::net::Ipv4Addr;
use std::os::unix::fs::PermissionsExt;
use std::path::PathBuf;
use std::process::Output;
use std::time::{Duration, Instant};

use anyhow::{Context, bail};
use conclave_lab::{Host, MYSQL_PORT, Process, Role, Signal, change_source, now_us};

use super::{CLUSTER, DISK, SOON, Stage};
use crate::record::{Action, Deed, HookDoes};
use crate::servers;

/// How often a server is made new before that counts as a failure of the harness.
const REBUILDS: u32 = 3;

/// The script that operators have called.
const HOOK: &str = "operators";

const SMALL: &str = "mkdir -p \"$1\" && mount -t tmpfs -o size=\"$2\"m tmpfs \"$1\"";
/// Prints how many bytes are left.
const FILL: &str = "{ dd if=/dev/zero bs=1M; dd if=/dev/zero bs=1; } >\"$1/filler\" 2>/dev/null
df -B1 --output=avail \"$1\" | tail -n 1";
const FREE: &str = "rm -f \"$1/filler\"";

/// A server's identity.
const UUID: &str = "SELECT @@server_uuid";

impl Stage<'_> {
    /// Does one thing and writes it down. A proof of what the network swallows comes later.
    ///
    /// # Errors
    /// The lab could not do it.
    pub fn perform(&mut self, deed: Deed) -> anyhow::Result<()> {
        let at_us = now_us();
        if matches!(
            deed,
            Deed::Isolate { .. }
                | Deed::Split { .. }
                | Deed::Cut { .. }
                | Deed::Loss { .. }
                | Deed::HealNetwork
        ) {
            self.count_dropped()?;
        }
        let proof = self.carry_out(&deed);
        let proof = proof.with_context(|| format!("{} {}", deed.code(), deed.subject()))?;
        self.world.apply(&deed);
        self.actions.push(Action { at_us, done_us: now_us(), deed, proof });
        Ok(())
    }

    fn carry_out(&mut self, deed: &Deed) -> anyhow::Result<Option<String>> {
        let lab = self.lab;
        let host = |name: &str| lab.host(name);
        let proof = match deed {
            Deed::KillServer { server } => {
                host(server)?.kill_mysqld()?;
                Some("mysqld is gone".to_owned())
            }
            Deed::StopServer { server } => {
                host(server)?.stop_mysqld()?;
                Some("mysqld is in state T".to_owned())
            }
            Deed::ContinueServer { server } => {
                host(server)?.cont_mysqld()?;
                None
            }
            Deed::RestartServer { server, after_ms } => {
                host(server)?.restart_after(Some(Duration::from_millis(*after_ms)))?;
                host(server)?.kill_mysqld()?;
                Some("mysqld is gone, for now".to_owned())
            }
            Deed::StartServer { server } => {
                self.start_server(server)?;
                None
            }
            Deed::PowerOff { host: name } => {
                self.power_off(name)?;
                let lost = self.disks.get(name).map(|disk| disk.waiting());
                let lost =
                    lost.map(|some| format!(", and {some} changes that had not reached its disk"));
                Some(format!("all its processes are gone{}", lost.unwrap_or_default()))
            }
            Deed::PowerOn { host: name } => {
                self.power_on(name)?;
                None
            }
            Deed::KillManager { manager } => {
                self.group.kill(manager)?;
                Some("it is gone".to_owned())
            }
            Deed::StopManager { manager } => {
                self.group.manager(manager)?.signal(Signal::SIGSTOP)?;
                let pid = self.group.manager(manager)?.pid();
                wait_state(pid, 'T')?;
                Some("it is in state T".to_owned())
            }
            Deed::ContinueManager { manager } => {
                self.group.manager(manager)?.signal(Signal::SIGCONT)?;
                None
            }
            Deed::StartManager { manager } => {
                self.group.start(manager)?;
                None
            }
            Deed::Isolate { host } => {
                self.lab.isolate(host)?;
                None
            }
            Deed::Split { a, b } => {
                self.lab.split(a, b)?;
                None
            }
            Deed::Cut { from, to } => {
                self.lab.cut(from, to)?;
                None
            }
            Deed::Loss { host, permille } => {
                self.lab.loss(host, *permille)?;
                None
            }
            Deed::Delay { host, ms } => {
                self.lab.delay(host, *ms)?;
                self.measure_delay(host, *ms)?
            }
            Deed::HealNetwork => {
                self.lab.heal()?;
                for name in self.world.delay.clone().into_keys() {
                    if self.lab.host(&name)?.is_on() {
                        self.lab.delay(&name, 0)?;
                    }
                }
                None
            }
            Deed::KillGuard { server } => {
                self.guard(server)?.kill()?;
                Some("it is gone".into())
            }
            Deed::StopGuard { server } => {
                self.guard(server)?.signal(Signal::SIGSTOP)?;
                let pid = self.guard(server)?.pid();
                wait_state(pid, 'T')?;
                Some("it is in state T".into())
            }
            Deed::Rebuild { server, donor } => {
                let (mut tries, donor) = (REBUILDS, host(donor)?);
                self.end_guard(server)?;
                // Out of the managers' sight: one that is empty and clean they would take in at once.
                self.managers().iter().try_for_each(|manager| lab.split(manager, server))?;
                let (variant, target) = (self.terms.variant, host(server)?);
                let mut rebuilt = servers::rebuild_in_place(variant, &target, &donor);
                // A fence may still kill the server, or the donor may fail.
                while let Err(error) = rebuilt {
                    if tries == 0 {
                        return Err(error);
                    }
                    tries -= 1;
                    rebuilt = match variant.is_mariadb {
                        true => self
                            .start_server(server)
                            .and_then(|()| servers::rebuild_in_place(variant, &target, &donor)),
                        false => target.rebuild_mysqld(&donor).map_err(Into::into),
                    };
                }
                lab.heal()?;
                self.start_guard(server)?;
                None
            }
            Deed::WriteErrant { server } => {
                let id = now_us();
                host(server)?.sql(&format!(
                    "SET GLOBAL super_read_only=OFF; INSERT INTO app.w (id, v) VALUES ({id}, 'x'); \
                     SET GLOBAL super_read_only=ON"
                ))?;
                Some(format!("row {id} is there"))
            }
            Deed::AskFailovers { first, second } => {
                let ask = |manager| self.group.cli(manager, &["failover", CLUSTER, "--yes"]);
                let (one, other) = std::thread::scope(|scope| {
                    let one = scope.spawn(|| ask(first));
                    let other = ask(second);
                    (one.join().expect("asking does not panic"), other)
                });
                let first_line = |output: &Output| {
                    let said = String::from_utf8_lossy(&output.stdout);
                    said.lines().next().unwrap_or("nothing").to_owned()
                };
                Some(format!("answers: {}; {}", first_line(&one?), first_line(&other?)))
            }
            Deed::AskSwitchover { manager, to } => {
                let to = to.iter().flat_map(|server| ["--to", server]);
                let args: Vec<&str> =
                    ["switchover", CLUSTER, "--yes"].into_iter().chain(to).collect();
                self.asked.push(self.group.start_cli(manager, &args)?);
                Some("asked".into())
            }
            Deed::AttachStranger { server, primary } => {
                let source = change_source(server, host(primary)?.ip());
                let on = "SET GLOBAL rpl_semi_sync_replica_enabled = ON";
                host(server)?.sql(&format!("{on}; {source}; START REPLICA"))?;
                let state = "SHOW STATUS LIKE 'Rpl_semi_sync_replica_status'";
                let until = Instant::now() + SOON;
                while host(server)?.sql(state)?.concat().last().is_none_or(|state| state != "ON") {
                    if Instant::now() > until {
                        bail!("{server} does not acknowledge to {primary}");
                    }
                    std::thread::sleep(Duration::from_millis(20));
                }
                Some(format!("it acknowledges to {primary}"))
            }
            Deed::DetachStranger { server } => {
                self.ignore_primary(server)?;
                None
            }
            Deed::SwapServer { server } => {
                let before = host(server)?.sql_value(UUID)?;
                self.restart_as(server, "own.cnf", "auto.cnf")?;
                let found = host(server)?.sql_value(UUID)?;
                (found != before).then(|| format!("{found} answers there"))
            }
            Deed::SwapBack { server } => {
                self.restart_as(server, "auto.cnf", "own.cnf")?;
                None
            }
            Deed::CallHook { on, does } => {
                self.write_hook(*does)?;
                self.terms.hooks =
                    format!("[[hook]]\nname = \"{HOOK}\"\non = [\"{on}\"]\ndeadline_ms = 3000\n");
                self.define()?;
                Some("it is defined".into())
            }
            Deed::WantAcks { acks } => {
                self.terms.acks = *acks;
                self.define()?;
                Some("it is defined".into())
            }
            Deed::FillDisk { manager } => {
                let left = host(manager)?.run("sh", &["-c", FILL, "sh", DISK], &[])?;
                let left = String::from_utf8_lossy(&left.stdout).trim().to_owned();
                (left == "0").then(|| "no byte is left".into())
            }
            Deed::WipeManager { manager } => {
                self.group.wipe(manager)?;
                Some("it is gone, and so is its folder".into())
            }
            Deed::RenewManager { manager } => {
                self.group.renew(manager, SOON)?;
                None
            }
            Deed::FreeDisk { manager } => {
                host(manager)?.run("sh", &["-c", FREE, "sh", DISK], &[])?;
                None
            }
        };
        Ok(proof)
    }

    /// Gives a manager that has not begun a disk of so many megabytes.
    pub(super) fn small_disk(host: &Host, mb: u32) -> anyhow::Result<()> {
        let made = host.run("sh", &["-c", SMALL, "sh", DISK, &mb.to_string()], &[])?;
        match made.status.success() {
            true => Ok(()),
            false => bail!("make a small disk: {}", String::from_utf8_lossy(&made.stderr)),
        }
    }

    fn guard(&mut self, server: &str) -> anyhow::Result<&mut Process> {
        let found = self.guards.get_mut(server).map(|(_, guard)| guard);
        found.with_context(|| format!("{server} has no guard"))
    }

    /// Where servers have guards, this one has one, with a watchdog, from now on.
    pub(super) fn start_guard(&mut self, server: &str) -> anyhow::Result<()> {
        if !self.terms.is_guarded {
            return Ok(());
        }
        let watchdog = self.lab.host(server)?.watchdog()?;
        let device = watchdog.path().display().to_string();
        let args = ["--lease", "10", "--watchdog", &device, "--state-dir", "/srv/guard"];
        let guard = self.group.guard(server, &args)?;
        self.guards.insert(server.to_owned(), (watchdog, guard));
        Ok(())
    }

    /// A guard is told to end, as before maintenance.
    fn end_guard(&mut self, server: &str) -> anyhow::Result<()> {
        if let Some((_, mut guard)) = self.guards.remove(server) {
            guard.signal(Signal::SIGTERM)?;
            guard.wait(SOON)?;
        }
        Ok(())
    }

    /// A server has no source, and acknowledges to nobody.
    pub(super) fn ignore_primary(&self, server: &str) -> anyhow::Result<()> {
        let host = self.lab.host(server)?;
        host.sql(
            "STOP REPLICA; RESET REPLICA ALL; SET GLOBAL rpl_semi_sync_replica_enabled = OFF",
        )?;
        Ok(())
    }

    /// Starts a server again whose identity is put aside under this name, or taken from there.
    fn restart_as(&self, server: &str, to: &str, from: &str) -> anyhow::Result<()> {
        let host = self.lab.host(server)?;
        if host.mysqld_pid()?.is_some() {
            host.kill_mysqld()?;
        }
        let file = |name: &str| host.srv().join("data").join(name);
        fs::rename(file(from), file(to)).context("change its identity")?;
        self.start_server(server)
    }

    /// The operators' script: leaves a line when it is called.
    fn write_hook(&self, does: HookDoes) -> anyhow::Result<()> {
        let (dir, called) = (self.group.hooks_dir(), self.hook_calls());
        let then = match does {
            HookDoes::Hang => "sleep 3600",
            HookDoes::Fail => "exit 1",
        };
        fs::create_dir_all(&dir).context("make the hooks' directory")?;
        let script = dir.join(HOOK);
        let text = format!("#!/bin/sh\necho called >>{}\n{then}\n", called.display());
        fs::write(&script, text).context("write a hook")?;
        fs::set_permissions(&script, fs::Permissions::from_mode(0o755))
            .context("allow to run it")?;
        // Each is to be seen to be called.
        fs::write(&called, "").context("forget its calls")
    }

    /// Where the script says that it was called.
    pub fn hook_calls(&self) -> PathBuf {
        self.group.hooks_dir().join("called")
    }

    /// Cuts the power, and collects meanwhile what are processes of the host and children of ours:
    /// the host is gone only when they are.
    fn power_off(&mut self, name: &str) -> anyhow::Result<()> {
        let host = self.lab.host(name)?;
        std::thread::scope(|scope| {
            let off = scope.spawn(|| host.power_off());
            while !off.is_finished() {
                self.reap();
                if let Ok(manager) = self.group.manager(name) {
                    manager.is_running();
                }
                std::thread::sleep(Duration::from_millis(1));
            }
            off.join().expect("cutting the power does not panic")
        })?;
        self.end_watcher(name)
    }

    /// Starts a server's mysqld, again where a fence kills it meanwhile, until it has answered.
    fn start_server(&self, name: &str) -> anyhow::Result<()> {
        let host = self.lab.host(name)?;
        let until = Instant::now() + SOON;
        loop {
            let Err(error) = host.start_mysqld() else { return Ok(()) };
            if host.mysqld_pid()?.is_some() || Instant::now() > until {
                return Err(error.into());
            }
        }
    }

    fn power_on(&mut self, name: &str) -> anyhow::Result<()> {
        let host = self.lab.host(name)?;
        // A watchdog may have cut its power.
        self.end_watcher(name)?;
        host.power_on(false)?;
        match host.place().role {
            Role::Server => {
                servers::after_boot(self.terms.variant, &host)?;
                self.start_server(name)?;
                self.start_guard(name)?;
                self.start_watcher(name)
            }
            Role::Manager => {
                if let Some(disk) = self.disks.get_mut(name) {
                    *disk = disk.boot(&host, self.rng.below(u64::MAX))?;
                }
                Ok(self.group.start(name)?)
            }
            Role::Client => Ok(()),
        }
    }

    /// How long a connection to the host takes now: the proof of a delay. `None` if it came
    /// sooner than the delay allows.
    fn measure_delay(&self, name: &str, ms: u64) -> anyhow::Result<Option<String>> {
        let host = self.lab.host(name)?;
        let port = match host.place().role {
            Role::Server => MYSQL_PORT,
            Role::Manager | Role::Client => conclave_lab::group::PORT,
        };
        let took = connect(&self.lab.host("client")?, host.ip(), port)?;
        let took = took.filter(|took| took.as_millis() as u64 >= ms);
        Ok(took.map(|took| format!("a connection takes {} ms", took.as_millis())))
    }

    /// Adds what the faults in force have swallowed to their actions' proof. To be called before
    /// the faults change, as the counters begin anew then.
    fn count_dropped(&mut self) -> anyhow::Result<()> {
        for (fault, packets) in self.lab.dropped()? {
            let sum = self.dropped.entry(fault).or_default();
            *sum += packets;
        }
        for action in &mut self.actions {
            let counters = action.deed.counters();
            let packets: u64 = counters.iter().filter_map(|name| self.dropped.get(name)).sum();
            if packets > 0 && action.proof.is_none() {
                action.proof = Some(format!("{packets} packets dropped or more"));
            }
        }
        // The next fault of the same name is to prove itself.
        self.dropped.clear();
        Ok(())
    }

    /// Repairs all that is broken, in an order by chance with pauses in between.
    ///
    /// # Errors
    /// The lab could not.
    pub fn repair(&mut self, pause_ms: u64) -> anyhow::Result<()> {
        for server in self.world.strangers.clone() {
            self.perform(Deed::DetachStranger { server })?;
        }
        let mut names = self.servers();
        names.extend(self.managers());
        names.push(String::new());
        while !names.is_empty() {
            let at = self.rng.below(names.len() as u64) as usize;
            let name = names.swap_remove(at);
            let was_broken = match name.as_str() {
                "" => self.repair_network()?,
                name if name.starts_with("db") => self.repair_server(name)?,
                name => self.repair_manager(name)?,
            };
            if was_broken && pause_ms > 0 {
                let pause = self.between(0, pause_ms);
                self.pass(pause);
            }
        }
        Ok(())
    }

    /// Ends all faults of the network.
    ///
    /// # Errors
    /// The lab could not.
    pub fn repair_network(&mut self) -> anyhow::Result<bool> {
        if self.world.is_network_whole() {
            return Ok(false);
        }
        self.perform(Deed::HealNetwork)?;
        Ok(true)
    }

    /// Gives a server what it lacks: power, a signal to go on, a start. A stopped one may have
    /// been killed by a fence meanwhile.
    ///
    /// # Errors
    /// The lab could not.
    pub fn repair_server(&mut self, name: &str) -> anyhow::Result<bool> {
        let host = self.lab.host(name)?;
        if !host.is_on() {
            self.perform(Deed::PowerOn { host: name.into() })?;
            return Ok(true);
        }
        host.restart_after(None)?;
        if self.world.swapped.contains(name) {
            self.perform(Deed::SwapBack { server: name.into() })?;
            return Ok(true);
        }
        let was_stopped = self.world.stopped.contains(name);
        if was_stopped && host.mysqld_pid()?.is_some() {
            self.perform(Deed::ContinueServer { server: name.into() })?;
        }
        if host.mysqld_pid()?.is_none() {
            self.perform(Deed::StartServer { server: name.into() })?;
            return Ok(true);
        }
        Ok(was_stopped)
    }

    /// Gives a manager what it lacks.
    ///
    /// # Errors
    /// The lab could not.
    pub fn repair_manager(&mut self, name: &str) -> anyhow::Result<bool> {
        if !self.lab.host(name)?.is_on() {
            self.perform(Deed::PowerOn { host: name.into() })?;
            return Ok(true);
        }
        if self.world.wiped.contains(name) {
            self.perform(Deed::RenewManager { manager: name.into() })?;
            return Ok(true);
        }
        if self.world.full.contains(name) {
            self.perform(Deed::FreeDisk { manager: name.into() })?;
        }
        if !self.group.manager(name)?.is_running() {
            self.perform(Deed::StartManager { manager: name.into() })?;
            return Ok(true);
        }
        if self.world.stopped.contains(name) {
            self.perform(Deed::ContinueManager { manager: name.into() })?;
            return Ok(true);
        }
        Ok(false)
    }
}

/// How long a TCP connection from a host takes; `None`: none within 3 s.
fn connect(from: &Host, to: Ipv4Addr, port: u16) -> anyhow::Result<Option<Duration>> {
    let script = format!("exec 3<>/dev/tcp/{to}/{port}");
    let began = Instant::now();
    let output = from.run("timeout", &["3", "bash", "-c", &script], &[])?;
    Ok(output.status.success().then(|| began.elapsed()))
}

/// Waits until a process of this machine is in a state.
fn wait_state(pid: u32, wanted: char) -> anyhow::Result<()> {
    let until = Instant::now() + SOON;
    loop {
        let stat = fs::read_to_string(format!("/proc/{pid}/stat"))?;
        if stat.rsplit(") ").next().and_then(|rest| rest.chars().next()) == Some(wanted) {
            return Ok(());
        }
        if Instant::now() > until {
            bail!("process {pid} did not get into state {wanted}: {stat}");
        }
        std::thread::sleep(Duration::from_micros(200));
    }
}
