//! Stops and starts the servers of a story, and their hosts.

use std::{
    thread::{scope, sleep},
    time::{Duration, Instant},
};

use conclave_lab::{Host, Signal};
use conclave_search::Act;

use super::{SOON, Servers, acts::firewall};
use crate::servers;

const RESTART: Duration = Duration::from_millis(500);

impl Servers<'_> {
    pub(super) fn runs(&self, host: &Host) -> bool {
        match self.units.contains_key(&host.name()) {
            true => host.systemctl(&["is-active", "mysql"]).is_ok_and(|it| it == "active"),
            // The host's init does not know a mysqld that the managers have started again.
            false => {
                host.mysqld_pid().is_ok_and(|pid| pid.is_some())
                    || host
                        .run("pgrep", &["-x", "--runstates", "D,R,S,T", "mysqld|mariadbd"], b"")
                        .is_ok_and(|it| it.status.success())
            }
        }
    }

    fn signal(&self, host: &Host, signal: Signal) {
        // A fence may have ended mysqld a moment ago.
        match (self.units.contains_key(&host.name()), signal) {
            (true, _) => drop(host.systemctl(&["kill", "--signal", signal.as_str(), "mysql"])),
            (false, Signal::SIGKILL) => drop(host.kill_mysqld()),
            (false, _) => drop(host.signal_mysqld(signal)),
        }
    }

    pub(super) fn supervise(&mut self, host: &Host) -> anyhow::Result<()> {
        if !self.units.contains_key(&host.name()) {
            self.supervised.insert(host.name());
            host.restart_after(Some(RESTART))?;
        }
        Ok(())
    }

    pub(super) fn switch(&mut self, act: Act, host: &Host) -> anyhow::Result<()> {
        let name = host.name();
        self.faults.destroyed.extend((act == Act::Destroy).then(|| name.clone()));
        match act {
            _ if !host.is_on() => {}
            Act::Kill => self.signal(host, Signal::SIGKILL),
            Act::Stop if self.units.contains_key(&name) => drop(host.systemctl(&["stop", "mysql"])),
            Act::Stop => {
                host.restart_after(None)?;
                self.signal(host, Signal::SIGKILL);
            }
            Act::Start => self.start(host),
            Act::Freeze => {
                self.signal(host, Signal::SIGSTOP);
                self.faults.frozen.insert(name);
            }
            Act::Thaw => {
                self.signal(host, Signal::SIGCONT);
                self.faults.frozen.remove(&name);
            }
            _ => {
                // The host is gone only once this process has collected its systemd.
                let unit = self.units.remove(&name);
                scope(|scope| {
                    unit.into_iter()
                        .for_each(|unit| _ = scope.spawn(|| (sleep(RESTART), drop(unit))));
                    host.power_off()
                })?;
            }
        }
        Ok(())
    }

    /// Waits until mysqld answers. A supervisor or the managers may be starting it too, and a fence may end it again.
    fn start(&self, host: &Host) {
        match self.units.contains_key(&host.name()) {
            true => drop(host.systemctl(&["start", "mysql"])),
            false if !self.runs(host) => drop(host.start_mysqld()),
            false => {}
        }
        let end = Instant::now() + SOON;
        while host.sql_within(RESTART * 4, "DO 1").is_err()
            && self.runs(host)
            && Instant::now() < end
        {
            sleep(RESTART / 10);
        }
        if self.supervised.contains(&host.name()) {
            drop(host.restart_after(Some(RESTART)));
        }
    }

    /// The server takes no connections while it loads the copy.
    pub(super) fn restore(&mut self, host: &Host) -> anyhow::Result<()> {
        let primary = self.host(&self.primary)?;
        if !host.is_on()
            || host.name() == self.primary
            || primary.sql_within(RESTART * 4, "DO 1").is_err()
        {
            return Ok(());
        }
        firewall(host, "restore", Some("tcp dport 3306 reject with tcp reset"))?;
        if self.variant.is_mariadb {
            self.start(host);
            servers::rebuild_in_place(self.variant, host, &primary)?;
            host.kill_mysqld()?;
        } else {
            let identity = format!(
                "[auto]\nserver-uuid=11111111-0000-0000-0000-{:012}\n",
                host.place().number
            );
            std::fs::write(host.srv().join("data/auto.cnf"), identity)?;
            host.rebuild_mysqld(&primary)?;
        }
        firewall(host, "restore", None)?;
        self.start(host);
        Ok(())
    }

    pub(super) fn mend_managers(&mut self) -> anyhow::Result<()> {
        for name in self.group.names() {
            if self.faults.killed_managers.remove(&name) {
                self.group.start(&name)?;
            } else if self.faults.frozen.remove(&name) {
                drop(self.group.manager(&name)?.signal(Signal::SIGCONT));
            }
        }
        Ok(())
    }

    pub(super) fn mend(&mut self) -> anyhow::Result<()> {
        let mut cuts = std::mem::take(&mut self.faults.cuts);
        let is_missing =
            |a: &String, b: &String| self.faults.missing_routes.contains(&(a.clone(), b.clone()));
        cuts.retain(|(a, b)| !is_missing(a, b) && !is_missing(b, a));
        if !cuts.is_empty() {
            self.lab.join(&cuts)?;
        }
        self.mend_managers()?;
        let names = self.names.iter().filter(|name| !self.faults.destroyed.contains(*name));
        let hosts = names.map(|name| self.host(name)).collect::<anyhow::Result<Vec<_>>>()?;
        for host in &hosts {
            if !host.is_on() {
                host.power_on(false)?;
            } else if self.faults.delayed.remove(&host.name()) {
                self.lab.delay(&host.name(), 0)?;
            }
            if self.faults.frozen.contains(&host.name()) {
                self.switch(Act::Thaw, host)?;
            }
        }
        // This takes time, which must not prolong a server's short pause.
        self.mend_witnesses()?;
        for host in hosts.iter().filter(|host| !self.runs(host)) {
            self.start(host);
        }
        Ok(())
    }
}
